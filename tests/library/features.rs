//! Devices that lack a feature of a space: release 0.1.0, this version beside a later one, and pages.

use std::time::Duration;

use rejoin::core::row::{Kind, Object, Payload, WriteRows as _};
use rejoin::net::keys::Keys;
use rejoin::net::network::{Network, Settings};
use rejoin::{Feature, Grant, Node, PeerId, Result, Role, Space, What};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

use crate::gateway::Page;
use crate::{PATIENCE, equal, folder, refused, until};

/// Long enough for gossip and for a new stream.
const A_WHILE: Duration = Duration::from_millis(700);

#[derive(Clone, Copy, PartialEq)]
enum Version {
    Released,
    Today,
    Later,
}

/// A device that keeps its data and its keys when it is updated.
struct Device {
    folder: TempDir,
    node: Node,
}

impl Device {
    async fn new(version: Version) -> Result<Self> {
        Self::open(folder(), version).await
    }

    async fn open(folder: TempDir, version: Version) -> Result<Self> {
        let keys = Keys::open(&folder.path().join("device.key"), None).expect("keys");
        let settings = Settings {
            listen: vec!["/ip4/127.0.0.1/tcp/0/ws".parse().expect("an address")],
            is_released: version == Version::Released,
            is_later: version == Version::Later,
            ..Settings::quiet()
        };
        let network = Network::join(keys.transport(), settings).await.expect("a network");
        let node = Node::builder(folder.path()).carried(network).open().await?;
        Ok(Self { folder, node })
    }

    /// Restarts as another version, and returns the space `board`.
    async fn update(self, version: Version) -> Result<(Self, Space)> {
        self.node.close().await?;
        let device = Self::open(self.folder, version).await?;
        let board = device.node.space_named("board")?;
        Ok((device, board))
    }

    async fn join(version: Version, space: &Space) -> Result<(Self, Space)> {
        let device = Self::new(version).await?;
        let ticket = match space.is_closed() {
            true => space.invite(Role::Write, PATIENCE).await?,
            false => space.ticket(Grant::Write).await?,
        };
        let copy = device.node.join(&ticket).await?;
        Ok((device, copy))
    }
}

type Notice = (Option<PeerId>, String, bool);

fn notices(space: &Space) -> Vec<Notice> {
    let outdated = space.outdated().into_iter();
    outdated.map(|it| (it.peer, it.feature.to_string(), it.is_required)).collect()
}

async fn until_told(space: &Space, peer: Option<PeerId>, feature: &str, is_required: bool) {
    let wanted = [(peer, feature.to_owned(), is_required)];
    until(&format!("the notice {wanted:?}"), || notices(space) == wanted).await;
}

fn likes(space: &Space) -> i64 {
    space.counter("likes").get().expect("read")
}

/// The highest presence value of another device.
fn presence(space: &Space) -> Option<u8> {
    space.presence().others().expect("read").iter().map(|it| it.value).max()
}

async fn put_row(space: &Space, kind: u8) -> Result<()> {
    let row = Object::new(Kind(kind), &format!("of-{kind}"))?.row(&[1])?;
    space.batch(|batch| Ok(batch.rows().put(row, Payload::from_slice(&[7]).expect("short"))?)).await
}

/// Declares a feature as a later version would.
async fn declare(space: &Space, name: &str, is_required: bool) -> Result<()> {
    space.map("rejoin/features").put(name.to_owned(), is_required).await
}

#[test]
fn each_kind_since_the_release_is_a_known_feature() {
    for (kind, name) in Kind::KNOWN.into_iter().filter(|(kind, _)| *kind > Kind::QUEUE) {
        let feature = Feature::of_kind(kind).expect("a feature");
        assert!(Feature::known().any(|known| *known == feature) && feature.name() == name, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_hub_passes_a_table_on_and_is_named_once() -> Result<()> {
    let hub = Device::new(Version::Released).await?;
    let there = hub.node.create("board").await?;
    let (_ada, board) = Device::join(Version::Today, &there).await?;
    let (_bo, copy) = Device::join(Version::Today, &there).await?;
    put_row(&board, 255).await?;
    equal(&board, &copy).await;
    assert_eq!(notices(&board), [], "an app's own kind is no feature");

    let mut incidents = copy.incidents();
    assert_eq!(incidents.next().await, Some(Vec::new()));
    let tasks = board.table::<Value>("tasks");
    tasks.insert("t1", json!({ "title": "Ship" })).await?;
    let told = timeout(PATIENCE, incidents.next()).await.expect("an event").expect("open");
    let What::Outdated(outdated) = &told[0].what else { panic!("{told:?}") };
    assert_eq!((outdated.peer, &outdated.feature), (Some(hub.node.id()), &Feature::Table));
    until_told(&board, Some(hub.node.id()), "table", false).await;

    tasks.clear().await?;
    until("the notice ends with the last record", || notices(&copy).is_empty()).await;
    tasks.insert("t2", json!({ "title": "Paint" })).await?;
    until_told(&copy, Some(hub.node.id()), "table", false).await;
    assert_eq!(incidents.get()?, told);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn data_of_a_later_version_syncs_and_both_sides_name_this_device() -> Result<()> {
    let later = Device::new(Version::Later).await?;
    let there = later.node.create("board").await?;
    put_row(&there, 40).await?;
    declare(&there, "marks", false).await?;
    let (ada, board) = Device::join(Version::Today, &there).await?;
    equal(&there, &board).await;
    let of = |peer| ["marks", "kind-40"].map(|feature| (peer, feature.to_owned(), false));
    until("both are told", || notices(&board) == of(None) && notices(&there) == of(Some(ada.node.id())))
        .await;

    later.node.close().await?;
    let (_ada, board) = ada.update(Version::Today).await?;
    assert_eq!(notices(&board), of(None), "it needs no peer to know that");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_requirement_cuts_a_released_device_off_until_its_update() -> Result<()> {
    for is_closed in [false, true] {
        let ada = Device::new(Version::Today).await?;
        let board =
            if is_closed { ada.node.create_closed("board").await? } else { ada.node.create("board").await? };
        let (bo, copy) = Device::join(Version::Today, &board).await?;
        // This device gets the requirement from a peer, and must not pass it on.
        copy.joined(PATIENCE).await?;
        let (old, behind) = Device::join(Version::Released, &board).await?;
        behind.joined(PATIENCE).await?;
        old.node.network().expect("online").keep(bo.node.addresses()[0].clone());
        until("all are connected", || {
            copy.peers().get().expect("read").iter().filter(|it| it.in_sync).count() == 2
        })
        .await;
        board.presence().set(&1_u8)?;
        behind.presence().set(&1_u8)?;
        until("gossip works", || presence(&behind) == Some(1) && presence(&board) == Some(1)).await;

        board.require(Feature::Text).await?;
        board.counter("likes").add(1).await?;
        for space in [&board, &copy] {
            until_told(space, Some(old.node.id()), "text", true).await;
        }
        behind.counter("likes").add(10).await?;
        board.presence().set(&2_u8)?;
        behind.presence().set(&3_u8)?;
        until("the others go on", || likes(&copy) == 1 && presence(&copy) >= Some(2)).await;
        refused(
            ada.node.sync(&board, &old.node.addresses()[0]).await,
            "`text`: update rejoin on that device",
        );
        assert!(old.node.sync(&behind, &ada.node.addresses()[0]).await.is_err());
        sleep(A_WHILE).await;
        assert_eq!(([&board, &copy, &behind].map(likes), behind.required()?), ([1, 1, 10], Vec::new()));
        assert!(presence(&behind) < Some(2) && presence(&board) < Some(3), "no gossip crosses");
        if is_closed {
            board.rename_member(&old.node.device(), "Cy").await?;
            let outdated = board.outdated().remove(0);
            assert_eq!((outdated.name.as_deref(), outdated.device), (Some("Cy"), Some(old.node.device())));
        }

        let (_old, updated) = old.update(Version::Today).await?;
        until("nothing is lost", || [&board, &copy, &updated].map(likes) == [11; 3]).await;
        assert_eq!((notices(&board), updated.required()?), (Vec::new(), vec![Feature::Text]));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn sync_resumes_when_a_requirement_is_taken_back() -> Result<()> {
    let ada = Device::new(Version::Today).await?;
    let board = ada.node.create("board").await?;
    refused(
        board.require(Feature::Later("txet".into())).await,
        "no feature `txet`: it has table, fenced, text",
    );
    board.require(Feature::Table).await?;
    put_row(&board, Kind::FENCED.0).await?;
    let (old, behind) = Device::join(Version::Released, &board).await?;
    until_told(&board, Some(old.node.id()), "table", true).await;
    assert_eq!(behind.status()?.rows, 0);
    board.counter("likes").add(1).await?;
    board.stop_requiring(Feature::Table).await?;
    until("it syncs", || likes(&behind) == 1).await;
    until_told(&board, Some(old.node.id()), "fenced", false).await;

    // The same between this version and a later one.
    let (_later, there) = Device::join(Version::Later, &board).await?;
    there.joined(PATIENCE).await?;
    declare(&there, "moves", true).await?;
    let own = |space: &Space| notices(space).iter().filter(|(peer, ..)| peer.is_none()).count();
    until("this device is told", || own(&board) == 1).await;
    there.map::<String, bool>("rejoin/features").remove("moves").await?;
    until("the notice ends", || own(&board) == 0).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_requirement_of_a_later_version_stops_this_one_and_names_it() -> Result<()> {
    let later = Device::new(Version::Later).await?;
    let there = later.node.create("board").await?;
    let (ada, board) = Device::join(Version::Today, &there).await?;
    board.joined(PATIENCE).await?;
    declare(&there, "moves", true).await?;
    there.counter("likes").add(1).await?;
    until_told(&board, None, "moves", true).await;
    until_told(&there, Some(ada.node.id()), "moves", true).await;
    board.counter("likes").add(10).await?;
    refused(ada.node.sync(&board, &later.node.addresses()[0]).await, "`moves`: update rejoin on this device");
    assert_eq!([&there, &board].map(likes), [1, 10]);

    let (ada, board) = ada.update(Version::Later).await?;
    until("nothing is lost", || [&there, &board].map(likes) == [11; 2]).await;
    assert_eq!((notices(&there), notices(&board)), (Vec::new(), Vec::new()));

    // After a downgrade, this version holds the requirement itself, and syncs with no device.
    let (ada, board) = ada.update(Version::Today).await?;
    assert_eq!(notices(&board), [(None, "moves".to_owned(), true)]);
    refused(board.stop_requiring(Feature::Later("moves".into())).await, "no feature `moves`");
    let (bo, copy) = Device::join(Version::Today, &board).await?;
    refused(
        timeout(PATIENCE, copy.joined(9 * PATIENCE)).await.expect("it does not wait"),
        "this device needs an update",
    );
    refused(bo.node.sync(&copy, &ada.node.addresses()[0]).await, "`moves`: update rejoin on this device");
    assert_eq!((likes(&copy), notices(&copy)), (0, notices(&board)));
    Ok(())
}

/// A device replayed the log up to a requirement that was long taken back, and refused the peer that had the rest.
#[tokio::test(flavor = "multi_thread")]
async fn a_replay_passes_a_requirement_that_was_taken_back() -> Result<()> {
    let later = Device::new(Version::Later).await?;
    let there = later.node.create("board").await?;
    let (ada, board) = Device::join(Version::Today, &there).await?;
    board.joined(PATIENCE).await?;
    declare(&there, "moves", true).await?;
    // Enough for several frames.
    for key in 0..40_u8 {
        there.map("noise").put(key, "x".repeat(20_000)).await?;
    }
    there.map::<String, bool>("rejoin/features").remove("moves").await?;
    ada.node.sync(&board, &later.node.addresses()[0]).await?;
    assert_eq!((board.root()?, board.status()?.stats.bulk_started), (there.root()?, 0));
    Ok(())
}

/// A new stream interrupted a replay after the requirement and before its removal. The device then refused every peer for ever.
#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_replay_continues_past_the_requirement() -> Result<()> {
    let later = Device::new(Version::Later).await?;
    let there = later.node.create("board").await?;
    let (_ada, board) = Device::join(Version::Today, &there).await?;
    board.joined(PATIENCE).await?;
    // On a busy machine, a replay may end before the interruption.
    for letter in ["a", "b", "c", "d", "e"] {
        board.set_isolated(true).await?;
        declare(&there, "moves", true).await?;
        for key in 0..30_u8 {
            there.map("noise").put(key, letter.repeat(200_000)).await?;
        }
        there.map::<String, bool>("rejoin/features").remove("moves").await?;
        board.set_isolated(false).await?;
        until("the replay begins", || notices(&board).len() == 1 || board.root().ok() == there.root().ok())
            .await;
        board.set_isolated(true).await?;
        sleep(A_WHILE).await;
        let is_between = !board.required()?.is_empty();
        board.set_isolated(false).await?;
        equal(&there, &board).await;
        if is_between {
            return Ok(());
        }
    }
    panic!("no replay was interrupted between the two writes");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_keeps_its_data_from_a_released_hub_in_both_directions() -> Result<()> {
    let hub = Device::new(Version::Released).await?;
    let there = hub.node.create("board").await?;
    let page = Page::open().await;
    let board = page.join(&there.ticket(Grant::Write).await?).await;
    board.table::<Value>("tasks").insert("t1", json!({})).await?;
    equal(&there, &board).await;
    until_told(&board, Some(hub.node.id()), "table", false).await;
    board.presence().set(&1_u8)?;
    until("gossip works", || presence(&there) == Some(1)).await;

    board.require(Feature::Table).await?;
    board.presence().set(&2_u8)?;
    board.counter("likes").add(1).await?;
    there.counter("likes").add(10).await?;
    until_told(&board, Some(hub.node.id()), "table", true).await;
    // The page opens streams by itself, and the hub opens this one.
    let address = format!("/p2p/{}", page.node.id()).parse().expect("an address");
    refused(hub.node.sync(&there, &address).await, "requires the feature `table`");
    sleep(A_WHILE).await;
    assert_eq!(([&board, &there].map(likes), there.required()?), ([1, 10], Vec::new()));
    assert!(presence(&there) < Some(2), "no gossip crosses");
    page.close().await;
    Ok(())
}

/// A bridge negotiates no protocol, and its gossip takes another way once the space requires a feature.
#[tokio::test]
async fn bridged_devices_go_on_with_a_requirement() -> Result<()> {
    let net = rejoin::testing::network(2).await?;
    let spaces = net.create("board").await?;
    let [board, copy] = [&spaces[0], &spaces[1]];
    board.require(Feature::Text).await?;
    net.heal_all();
    net.settle(&spaces).await?;
    board.presence().set(&7_u8)?;
    until("presence arrives", || presence(copy) == Some(7)).await;
    assert_eq!(
        (copy.required()?, notices(board), notices(copy)),
        (vec![Feature::Text], Vec::new(), Vec::new())
    );
    net.close().await
}
