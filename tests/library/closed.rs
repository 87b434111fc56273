//! Closed spaces: a non-member receives nothing, and a removed member receives nothing new.

use std::assert_matches;
use std::time::Duration;

use rejoin::core::members::Refused;
use rejoin::core::members::gate::Refusal;
use rejoin::{Error, Grant, Node, Role, Space, Ticket};
use tempfile::TempDir;

use crate::{PATIENCE, equal, folder, refused, until};

const HOUR: Duration = Duration::from_secs(3600);

async fn device(folder: &TempDir, name: &str) -> Node {
    let listen = "/ip4/127.0.0.1/tcp/0".parse().expect("an address");
    let path = folder.path().join(name);
    Node::builder(path).mdns(false).called(name).listen([listen]).open().await.expect("opens")
}

/// Joins with a ticket and waits until the device is admitted.
async fn join(node: &Node, ticket: &Ticket) -> Space {
    let space = node.join(ticket).await.expect("a ticket");
    space.let_in(PATIENCE).await.expect("let in");
    space
}

fn names(space: &Space) -> Vec<(String, Role)> {
    let members = space.members().get().expect("known");
    members.into_iter().map(|member| (member.name, member.role)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_members_can_access_a_closed_space() {
    let folder = folder();
    let (ada, bo, cy) =
        (device(&folder, "ada").await, device(&folder, "bo").await, device(&folder, "cy").await);
    let board = ada.create_closed("board").await.expect("begun");
    board.set::<String>("tags").insert("red".into()).await.expect("the owner writes");
    assert_matches!(board.ticket(Grant::Write).await, Err(Error::Closed(_)));

    let ticket = board.invite(Role::Write, HOUR).await.expect("the owner invites");
    let here = join(&bo, &ticket).await;
    here.set::<String>("tags").insert("blue".into()).await.expect("a writer writes");
    equal(&board, &here).await;
    assert_eq!(board.set::<String>("tags").len().expect("read"), 2);

    // An invitation works only once.
    let late = cy.join(&ticket).await.expect("a ticket");
    let turned_away = late.let_in(Duration::from_secs(3)).await;
    assert_matches!(turned_away, Err(Error::NotLetIn { why: Some(Refusal::Used), .. }));
    assert_eq!(late.role(), None);
    assert!(late.objects().expect("read").is_empty(), "nothing came");
    assert_matches!(late.counter("likes").add(1).await, Err(Error::NotAllowed));

    let ticket = board.invite(Role::Read, HOUR).await.expect("the owner invites");
    let reader = join(&cy, &ticket).await;
    equal(&board, &reader).await;
    assert_eq!(reader.set::<String>("tags").len().expect("read"), 2, "a reader reads");
    assert_matches!(reader.counter("likes").add(1).await, Err(Error::NotAllowed));
    assert_matches!(reader.invite(Role::Read, HOUR).await, Err(Error::Members(Refused::NotAllowed)));
    let all = [("ada", Role::Admin), ("bo", Role::Write), ("cy", Role::Read)];
    until("all know of all", || {
        [&board, &here, &reader].iter().all(|space| {
            let mut known = names(space);
            known.sort();
            known == all.map(|(name, role)| (name.to_owned(), role))
        })
    })
    .await;

    // The members survive a restart.
    ada.close().await.expect("closed");
    let ada = device(&folder, "ada").await;
    let board = ada.space_named("board").expect("it is there");
    assert_eq!((board.role(), names(&board).len()), (Some(Role::Admin), 3));
    for node in [ada, bo, cy] {
        node.close().await.expect("closed");
    }
}

/// The keys and signatures of both devices take more than 200 bytes. They are sent only in the first session.
#[tokio::test(flavor = "multi_thread")]
async fn members_that_have_met_skip_the_full_handshake() {
    let folder = folder();
    let (ada, bo) = (device(&folder, "ada").await, device(&folder, "bo").await);
    let board = ada.create_closed("board").await.expect("begun");
    let here = join(&bo, &board.invite(Role::Write, HOUR).await.expect("the owner invites")).await;
    board.counter("likes").add(1).await.expect("the owner writes");
    equal(&board, &here).await;
    let again = bo.sync(&here, &ada.addresses()[0]).await.expect("in sync").bytes;
    assert!(again < 150, "{again} bytes");

    // After a restart, Ada's node no longer knows the peer and asks for the full handshake once.
    ada.close().await.expect("closed");
    let ada = device(&folder, "ada").await;
    let board = ada.space_named("board").expect("it is there");
    board.counter("likes").add(1).await.expect("the owner writes");
    bo.sync(&here, &ada.addresses()[0]).await.expect("in sync");
    assert_eq!(here.counter("likes").get().expect("read"), 2);
    let again = bo.sync(&here, &ada.addresses()[0]).await.expect("in sync").bytes;
    assert!(again < 150, "{again} bytes");
    ada.close().await.expect("closed");
    bo.close().await.expect("closed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_member_stops_syncing_and_keeps_its_local_data() {
    let folder = folder();
    let (ada, bo) = (device(&folder, "ada").await, device(&folder, "bo").await);
    let board = ada.create_closed("board").await.expect("begun");
    let ticket = board.invite(Role::Write, HOUR).await.expect("the owner invites");
    let here = join(&bo, &ticket).await;
    here.counter("likes").add(1).await.expect("a writer writes");
    equal(&board, &here).await;

    let members = board.members().get().expect("known");
    let gone = members.iter().find(|member| member.name == "bo").expect("a member");
    board.remove_member(&gone.device).await.expect("the owner is above");
    board.counter("likes").add(10).await.expect("the owner writes");
    until("they part", || board.status().is_ok_and(|status| status.peers.iter().all(|peer| !peer.in_sync)))
        .await;
    here.counter("likes").add(100).await.expect("it does not know yet");
    let outcome = bo.sync(&here, &ada.addresses()[0]).await.expect_err("it was removed");
    assert!(outcome.to_string().contains("was removed"), "{outcome}");
    assert_eq!(board.counter("likes").get().expect("read"), 11);
    assert_eq!(here.counter("likes").get().expect("read"), 101, "the removed device keeps its local data");
    ada.close().await.expect("closed");
    bo.close().await.expect("closed");
}

/// Regression: a device had its role a moment before its engine knew, so the first write after `let_in` could fail.
#[tokio::test(flavor = "multi_thread")]
async fn a_device_may_write_as_soon_as_it_has_its_role() -> rejoin::Result<()> {
    let net = rejoin::testing::network(2).await?;
    for round in 0..rejoin_testkit::sample_or(20, 100) {
        let board = net.nodes()[0].create_closed(&round.to_string()).await?;
        let ticket = board.invite(Role::Write, PATIENCE).await?;
        net.cut_all();
        let copy = net.nodes()[1].join(&ticket).await?;
        let writing = tokio::task::spawn_blocking(move || {
            // The moment is too short for a waiting task.
            let start = std::time::Instant::now();
            while copy.role().is_none() && start.elapsed() < PATIENCE {}
            copy.counter("likes").add(1).detach()
        });
        net.heal_all();
        writing.await.expect("no panic")?;
    }
    net.close().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_writer_renames_only_itself_and_a_name_is_one_short_line() -> rejoin::Result<()> {
    let net = rejoin::testing::network(2).await?;
    let (boards, [owner, writer]) =
        (net.create_closed("board").await?, [0, 1].map(|at| net.nodes()[at].device()));
    let name_of = |device| {
        let members = boards[0].members().get().expect("known");
        members.into_iter().find(|member| member.device == device).expect("a member").name
    };
    let first_names = [owner, writer].map(name_of);
    let bad_names = ["", "two\nlines", &"a".repeat(65)];
    for name in bad_names {
        refused(boards[1].rename_member(&writer, name).await, "one line of 1 to 64 bytes");
    }
    let outcome = boards[1].rename_member(&owner, "Eve").await;
    assert_matches!(outcome, Err(Error::Members(Refused::NotAllowed)));
    // A changed program can write the rows of names directly.
    let rows = boards[1].map::<String, String>("rejoin/names");
    rows.put(owner.to_string(), "Eve".into()).await?;
    for name in bad_names {
        rows.put(writer.to_string(), name.into()).await?;
        net.settle(&boards).await?;
        assert_eq!([owner, writer].map(name_of), first_names);
    }
    let mut members = boards[0].members();
    members.next().await;
    boards[1].rename_member(&writer, "Bo").await?;
    let renamed =
        async { while members.next().await.expect("open").iter().all(|member| member.name != "Bo") {} };
    tokio::time::timeout(PATIENCE, renamed).await.expect("a watch shows the name");
    net.close().await
}

/// The entries of a snapshot carry no signatures of their authors, so a reader could forge them.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_takes_no_snapshot_from_a_reader() -> rejoin::Result<()> {
    // Without a log, each sync needs a snapshot.
    let open =
        || Node::memory_builder().listen(["/ip4/127.0.0.1/tcp/0".parse().unwrap()]).log_bytes(0).open();
    let (ada, bo, cy) = (open().await?, open().await?, open().await?);
    let board = ada.create_closed("board").await?;
    let reader = join(&bo, &board.invite(Role::Read, HOUR).await?).await;
    let writer = join(&cy, &board.invite(Role::Write, HOUR).await?).await;
    cy.pause().await?;
    board.counter("likes").add(1).await?;
    equal(&board, &reader).await;
    ada.pause().await?;
    cy.resume().await?;
    let synced = tokio::time::timeout(Duration::from_secs(1), cy.sync(&writer, &bo.addresses()[0])).await;
    assert_eq!(writer.counter("likes").get()?, 0, "{synced:?}");
    ada.resume().await?;
    equal(&board, &writer).await;
    Ok(())
}
