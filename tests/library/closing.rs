//! Calls that are running while their node closes.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use rejoin::core::id::SpaceId;
use rejoin::{Error, Grant, Multiaddr, Node, PeerId, Quorum, Restore, Result, Role, Scope, Space, Ticket};
use rejoin_testkit::sample_or;
use tokio::time::{sleep, timeout};

use crate::reopening::offline;
use crate::{PATIENCE, folder, node};

/// Longer than the test waits, so only the close can end a call in time.
const LONG: Duration = Duration::from_secs(600);

struct App {
    node: Node,
    board: Space,
    team: Space,
    /// The ticket and the address of the peer's board.
    peer: (Ticket, Multiaddr),
    folder: PathBuf,
    /// The increments that were reported as saved.
    saved: AtomicI64,
}

impl App {
    /// Joins a space that no peer has.
    async fn unreachable(&self) -> Result<Space> {
        self.node.join(&Ticket::new(SpaceId([7; 32]), "far", [])).await
    }
}

type Call = (&'static str, for<'a> fn(&'a App) -> BoxFuture<'a, Result<()>>);

macro_rules! calls {
    ($app:ident: $($name:literal => $call:expr,)*) => {
        &[$(($name, |$app| Box::pin(async move { let _ = $call; Ok(()) }))),*]
    };
}

const CALLS: &[Call] = calls! { app:
    "write" => app.board.counter("n").add(1).await.map(|_| app.saved.fetch_add(1, Ordering::Relaxed))?,
    "confirmed" => app.board.counter("m").add(1).confirmed(2, LONG).await?,
    "majority" => {
        let voters = [app.node.id(), PeerId::random()];
        app.board.set_voters(&voters).confirmed_by(Quorum::Majority, LONG).await?
    },
    "held" => app.board.held(2).await?,
    "held write" => app.board.counter("m").add(1).held(2).await?,
    "saved" => (app.board.counter("m").add(1).detach()?, app.board.saved().await?),
    "let_in" => app.unreachable().await?.let_in(LONG).await?,
    "settled" => app.board.settled().await?,
    "read_from" => app.board.read_from(2, LONG).await?,
    "joined" => app.unreachable().await?.joined(LONG).await?,
    "sync" => app.node.sync(&app.board, &app.peer.1).await?,
    "join" => app.node.join(&app.peer.0).await?,
    "pause" => (app.node.pause().await?, app.node.resume().await?),
    "ticket" => app.board.ticket(Grant::Write).await?,
    "invite" => app.team.invite(Role::Write, LONG).await?,
    "verify" => app.board.verify().await?,
    "feed" => (app.board.feed(Scope::Space, None).await?.next().await?, app.board.drop_feed().await?),
    "undo" => (app.board.keep_undo(5).await?, app.board.keep_undo(0).await?),
    "index" => app.board.map::<u8, crate::Task>("tasks").index(&["done"]).await?.drop().await?,
    "rename" => (app.node.rename(&app.team, "crew").await?, app.node.rename(&app.team, "team").await?),
    "create" => app.node.forget(&app.node.create("new").await?, true).await?,
    "create_closed" => app.node.forget(&app.node.create_closed("new").await?, true).await?,
    "purge" => app.node.purge(&app.node.space_named("team")?).await?,
    "leave" => app.node.leave(&app.node.join(&app.peer.0).await?).await?,
    "backup" => app.board.backup(app.folder.join("backup")).await?,
    "backup_all" => app.node.backup_all(app.folder.join("backup"), true, |_| {}).await?,
    "restore" => {
        let (file, new) = (app.folder.join("backup"), app.node.create("new").await?);
        app.node.backup_replacing(std::slice::from_ref(&new), &file, |_| {}).await?;
        app.node.forget(&new, true).await?;
        app.node.forget(&app.node.restore(&file, Restore::default(), |_| {}).await?[0].0, true).await?
    },
};

/// Repeats a call until it fails, and closes the node after `delay`. Returns that failure.
async fn race((name, call): Call, peer: (Ticket, Multiaddr), delay: Duration) -> Result<Error> {
    let home = folder();
    let node = node(&home).await;
    let (board, team) = (node.join(&peer.0).await?, node.create_closed("team").await?);
    board.counter("m").add(1).await?;
    let app = Arc::new(App { node, board, team, peer, folder: home.path().into(), saved: 0.into() });
    let running = Arc::clone(&app);
    let calling = tokio::spawn(async move {
        loop {
            if let Err(error) = call(&running).await {
                return error;
            }
            tokio::task::yield_now().await;
        }
    });
    sleep(delay).await;
    timeout(PATIENCE, app.node.close()).await.expect(name)?;
    let reopened = offline(&home).await?;
    let error = timeout(PATIENCE, calling).await.expect(name).expect(name);
    assert!(reopened.unusable().is_empty(), "{name}: {:?}", reopened.unusable());
    assert!(reopened.space_named("board")?.counter("n").get()? >= app.saved.load(Ordering::Relaxed));
    reopened.close().await.map(|()| error)
}

/// Regression: `held` reported a saved change as lost, so an app would write it again. Other calls reported that their
/// time limit had passed, and that a retry might succeed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_call_ends_and_says_that_the_node_is_closed() -> Result<()> {
    let mut wrong = Vec::new();
    for round in 0..sample_or(1, 30) {
        let away = folder();
        let peer = node(&away).await;
        let ticket = peer.create("board").await?.ticket(Grant::Write).await?;
        let delay = Duration::from_millis((30 + round * 7) % 60);
        for call in CALLS {
            let error = race(*call, (ticket.clone(), peer.addresses()[0].clone()), delay).await?;
            let is_right = match &error {
                // This error tells the app that the change is kept.
                Error::NotConfirmed { after, .. } => *after < LONG,
                Error::Lost(_) => false,
                error => error.is_node_closed(),
            };
            wrong.extend((!is_right).then(|| format!("{}: {error}", call.0)));
        }
        peer.close().await?;
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    Ok(())
}

/// Regression: the error invited a retry, which cannot succeed with the old handle.
#[tokio::test]
async fn a_sync_whose_space_is_forgotten_says_that_it_is_closed() -> Result<()> {
    let (home, away) = (folder(), folder());
    let (ada, bo) = (node(&home).await, node(&away).await);
    let board = ada.join(&bo.create("board").await?.ticket(Grant::Write).await?).await?;
    let address = bo.addresses().remove(0);
    let mut syncing = Box::pin(ada.sync(&board, &address));
    assert!((&mut syncing).now_or_never().is_none(), "it waits for the dial");
    ada.forget(&board, true).await?;
    let error = timeout(PATIENCE, syncing).await.expect("it ends").expect_err("the space is gone");
    assert!(error.is_node_closed(), "{error}");
    ada.close().await.and(bo.close().await)
}
