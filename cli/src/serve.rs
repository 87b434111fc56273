//! `rejoin serve`: runs a node, and prints its addresses and incidents.

use std::collections::{BTreeMap, HashSet};
use std::io::IsTerminal;
use std::path::Path;
use std::time::Duration;

use futures::future::OptionFuture;
use rejoin::core::engine::Event;
use rejoin::net::network::address::{Transport, is_loopback, is_relayed};
use rejoin::net::network::{Capacity, Network};
use rejoin::net::swarm::Certificate;
use rejoin::{Builder, Incident, Multiaddr, Node, Quarantined, Space, What};
use rejoin_demo::StopSignals;
use rejoin_gateway::Gateway;
use serde_json::{Value, json};
use tokio::sync::{Notify, oneshot};

use crate::agreeing::Agreeing;
use crate::arguments::{self, Serve};
use crate::commands::describe_outdated;
use crate::failure::{Failure, LOCK_PAUSE, LOCK_RETRIES, talk, unusable};
use crate::observe::{self, Endpoint};
use crate::outlet::Outlet;
use crate::socket::{self, Socket};
use crate::{escape, phrases};

/// The default listen addresses. Browsers dial the last one.
const EVERYWHERE: [&str; 3] = ["/ip4/0.0.0.0/tcp/0", "/ip4/0.0.0.0/udp/0/quic-v1", "/ip4/0.0.0.0/tcp/0/ws"];
/// How long events wait, so that an address is printed first.
const FIRST: Duration = Duration::from_secs(3);
/// The time between two checks for new incidents.
const LOOK: Duration = Duration::from_millis(500);

/// Warnings about outdated devices that are remembered. After that many, each may be printed again.
const WARNED: usize = 65_536;

/// Spaces that the first line names.
const NAMED: usize = 20;

/// The reader of a node's standard output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reader {
    /// Gets one JSON object per line.
    Program,
    /// Gets sentences.
    Person,
}

/// Runs until SIGINT or SIGTERM.
pub(crate) async fn run(data: &Path, options: &Serve, reader: Reader) -> Result<(), Failure> {
    let builder = arguments::tuned(builder(data, options)?)?;
    let mut signals = signals()?;
    let endpoint = match options.metrics {
        Some(address) => Some(Endpoint::open(address).await?),
        None => None,
    };
    let gateway = open_gateway(&options.http)?;
    let urls = [
        ("metrics", endpoint.as_ref().map(Endpoint::address)),
        ("http", gateway.as_ref().map(|gateway| format!("http://{}", gateway.address()))),
    ];
    let urls =
        urls.into_iter().filter_map(|(event, url)| Some(json!({ "event": event, "addr": url? }))).collect();
    let node = tokio::select! {
        biased;
        _ = signals.received() => return Ok(()),
        node = open(data, &builder) => node?,
    };
    observe::name(&node);
    unusable(&node).iter().for_each(|space| talk(&space.words));
    let agreeing = Agreeing::start(data, &node, &options.agree).await?;
    let mut socket = Socket::open(data)?;
    if reader == Reader::Person {
        print(&greeting(&node.list_spaces().iter().map(|space| space.name.as_str()).collect::<Vec<_>>()));
    }
    let listens = Notify::new();
    let fleet = tokio::spawn(rejoin_fleet::run(node.clone(), arguments::fleet_timing()));
    let (running, stopped) = oneshot::channel::<()>();
    let gateway = OptionFuture::from(gateway.map(|gateway| gateway.serve_until(&node, stopped)));
    let rest = async {
        tokio::select! {
            () = announce(&node, &listens, reader, urls) => {}
            () = answer(endpoint, &node) => {}
            () = tell_events(&node, &listens, reader) => {}
            () = agreeing.watch() => {}
            () = socket.serve(&node) => {}
            _ = signals.received() => {}
        }
        drop(running);
        socket.close().await;
    };
    tokio::join!(gateway, rest);
    fleet.abort();
    agreeing.stop().await;
    node.close().await?;
    Ok(())
}

/// Opens the node. It waits for a short command that holds the data directory, but not for another running node.
async fn open(data: &Path, builder: &Builder) -> Result<Node, Failure> {
    for _ in 0..LOCK_RETRIES {
        match builder.clone().open().await.map_err(Failure::from) {
            Err(failure) if failure.is_locked() && !socket::answers(data).await => {
                tokio::time::sleep(LOCK_PAUSE).await
            }
            outcome => return outcome,
        }
    }
    Ok(builder.clone().open().await?)
}

/// Returns `None` without `--http`.
fn open_gateway(options: &arguments::Http) -> Result<Option<Gateway>, Failure> {
    let Some(wanted) = options.http else { return Ok(None) };
    let cannot = |error| Failure::other(format!("cannot listen on {wanted} for --http: {error}"));
    let gateway = Gateway::bind(wanted).map_err(cannot)?;
    Ok(Some(options.http_connections.into_iter().fold(gateway, Gateway::connections)))
}

/// Serves metrics and health checks, if they are enabled.
async fn answer(endpoint: Option<Endpoint>, node: &Node) {
    match endpoint {
        Some(endpoint) => endpoint.serve(node).await,
        None => std::future::pending().await,
    }
}

fn builder(data: &Path, options: &Serve) -> Result<Builder, Failure> {
    let Serve { listen, announce, peer, no_mdns, tls_cert, tls_key, no_relay, connections, .. } = options;
    let every = EVERYWHERE.map(|address| address.parse().expect("an address"));
    let listen = if listen.is_empty() { every.to_vec() } else { listen.clone() };
    let over_tls = |address: &&Multiaddr| Transport::of(address) == Transport::SecureWebSocket;
    if let (Some(address), None) = (listen.iter().find(over_tls), tls_cert) {
        let words = format!("{address} needs a certificate: --tls-cert FILE and --tls-key FILE");
        return Err(Failure::usage(words));
    }
    let mut builder = Node::builder(data).mdns(!no_mdns).hub(true).relay(!no_relay).listen(listen);
    if let Some(devices) = connections {
        builder = builder.connections(*devices);
    }
    if let Some(spaces) = options.awake {
        builder = builder.awake(spaces);
    }
    for address in announce {
        builder = builder.announce(address.clone());
    }
    builder = options.through.iter().cloned().fold(builder, Builder::through_relay);
    if options.no_through {
        builder = builder.through(false);
    }
    for address in peer {
        builder = builder.peer(address.clone());
    }
    if let (Some(chain), Some(key)) = (tls_cert, tls_key) {
        let both = format!("{} with {}", chain.display(), key.display());
        let unusable = |error| Failure::other(format!("{both}: {error}"));
        let certificate = Certificate::from_files(chain, key).map_err(unusable)?;
        builder = builder.certificate(certificate);
    }
    Ok(builder)
}

/// Runs `work` while other commands can use the node through its socket. Ends with `work`, or on a signal.
pub(crate) async fn beside(
    data: &Path,
    node: &Node,
    work: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    let mut signals = signals()?;
    let mut socket = Socket::open(data)?;
    let outcome = tokio::select! {
        outcome = work => outcome,
        () = socket.serve(node) => Ok(()),
        _ = signals.received() => Ok(()),
    };
    socket.close().await;
    outcome
}

fn signals() -> Result<StopSignals, Failure> {
    StopSignals::listen().map_err(|error| Failure::other(format!("cannot wait for signals: {error}")))
}

impl Reader {
    /// A terminal means a person, unless `--json` was given.
    pub(crate) fn of_output(json: bool) -> Self {
        if !json && std::io::stdout().is_terminal() { Self::Person } else { Self::Program }
    }

    fn tell(self, event: &Value) {
        print(&match self {
            Self::Program => event.to_string(),
            Self::Person => escape::text(in_words(event)),
        });
    }
}

fn print(line: &str) {
    static EVENTS: Outlet = Outlet::new();
    EVENTS.write(std::io::stdout(), line, |lines| json!({ "event": "dropped", "lines": lines }).to_string());
}

/// The first line on a terminal: the node runs, and what to do next.
fn greeting(spaces: &[&str]) -> String {
    let next = match spaces {
        [] => "It has no space yet: `rejoin new NAME` creates one, and `rejoin join TICKET` joins one"
            .to_owned(),
        [first, ..] => format!(
            "It syncs {}: `rejoin status` shows the progress, and `rejoin ticket {first}` invites other devices",
            if spaces.len() > NAMED { format!("{} spaces", spaces.len()) } else { spaces.join(", ") }
        ),
    };
    format!("The node runs until Ctrl-C. {next}. Run these in another terminal.")
}

/// An event as a sentence. Rare events stay JSON.
fn in_words(event: &Value) -> String {
    let text = |field: &str| event[field].as_str().unwrap_or_default();
    match text("event") {
        "listening" => {
            let who = if event["page"] == true { "Browsers" } else { "Devices" };
            let address = text("addr").parse().unwrap_or_else(|_| Multiaddr::empty());
            let place = if is_loopback(&address) { " on this machine" } else { "" };
            let way = if is_relayed(&address) { " through a relay" } else { "" };
            format!("{who}{place} reach it{way} at {}", text("addr"))
        }
        "metrics" => format!("Its metrics are at {}", text("addr")),
        "http" => format!("HTTP clients with a token from `rejoin access add` reach it at {}", text("addr")),
        "full" => {
            let [limit, waiting] =
                ["limit", "waiting"].map(|field| event[field].as_u64().unwrap_or_default());
            format!("Warning: {}", phrases::node_is_full(limit, waiting))
        }
        "outdated" => format!("Warning: {}", text("text")),
        "missing-wal" => format!("Warning: {}", missing_wal(text("space"))),
        "refused" => format!("Waiting for a turn at {}: {}", text("peer"), text("why")),
        "quarantined" => format!(
            "The file of {} was damaged ({}). It was moved to {}, and the data is fetched again from peers; run `rejoin doctor` for details.",
            text("space"),
            text("why"),
            text("file")
        ),
        _ => event.to_string(),
    }
}

/// Prints events after the first address, because scripts expect an address in the first line.
async fn tell_events(node: &Node, listens: &Notify, reader: Reader) {
    // The timeout covers a node that cannot listen.
    let _ = tokio::time::timeout(FIRST, listens.notified()).await;
    tokio::join!(tell_incidents(node, reader), tell_full(node, reader));
}

/// Prints the incidents of all spaces, including spaces that are added later.
async fn tell_incidents(node: &Node, reader: Reader) {
    let (mut told, mut warned) = (BTreeMap::new(), HashSet::new());
    loop {
        // A space that has slept numbers its incidents from 0 again.
        let mut before = std::mem::take(&mut told);
        for space in node.open_spaces() {
            let seen: &mut u64 = told.entry(space.id()).or_insert(before.remove(&space.id()).unwrap_or(0));
            for Incident { number, what } in space.past_incidents() {
                if number >= *seen {
                    *seen = number + 1;
                    // A space reports a device again each time it wakes.
                    if let What::Outdated(it) = &what
                        && !warned.insert((space.id(), it.peer, it.feature.to_string(), it.is_required))
                    {
                        continue;
                    }
                    reader.tell(&describe(space.name(), &what));
                }
            }
        }
        if warned.len() > WARNED {
            warned.clear();
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Prints when this node is full, or is turned away by a full one. Repeats that at most once a minute.
async fn tell_full(node: &Node, reader: Reader) {
    if let Some(mut capacity) = node.network().map(Network::capacity) {
        let is_full = |now: &Capacity| now.waiting > 0 || !now.full_nodes.is_empty();
        while let Ok(now) = capacity.wait_for(is_full).await.map(|now| now.clone()) {
            if now.waiting > 0 {
                reader.tell(&json!({ "event": "full", "limit": now.limit, "waiting": now.waiting }));
            }
            for full in now.full_nodes {
                let (peer, why) = (full.peer.to_string(), full.to_string());
                reader.tell(&json!({ "event": "refused", "peer": peer, "limit": full.limit, "why": why }));
            }
            tokio::time::sleep(Duration::from_secs(60)).await;
        }
    }
    std::future::pending().await
}

/// The incidents that a short command must report, as sentences.
pub(crate) fn incidents(spaces: &[Space]) -> Vec<String> {
    let mut said = Vec::new();
    for space in spaces {
        let (name, incidents) = (space.name(), space.past_incidents());
        let lacks_wal = incidents.iter().any(|incident| matches!(incident.what, What::MissingWal));
        let intact = if lacks_wal { "" } else { "its data is intact, and " };
        for Incident { what, .. } in incidents {
            match what {
                What::Engine(Event::NewIncarnation { .. }) => said.push(format!(
                    "the store of {name} was moved or restored, so it is a copy: {intact}it writes under a new id from now on"
                )),
                What::Engine(Event::Fork { replica }) => said.push(format!(
                    "two copies of {name} wrote under the id {replica}: the conflicts are resolved, and \
                     `rejoin lost {name}` lists the writes that lost"
                )),
                What::MissingWal => said.push(missing_wal(name)),
                _ => {}
            }
        }
    }
    said
}

fn missing_wal(space: &str) -> String {
    format!(
        "the store of {space} was copied or moved without its .wal file, so it may lack its newest writes: \
         copy both files again, or sync with another device"
    )
}

fn describe(space: &str, what: &What) -> Value {
    match what {
        What::Quarantined(Quarantined { file, why, unsynced }) => json!({
            "event": "quarantined", "space": space, "file": file.display().to_string(), "why": why,
            "unsynced": unsynced,
        }),
        What::Engine(Event::NewIncarnation { old }) => {
            json!({ "event": "new-id", "space": space, "old": old.to_string() })
        }
        What::Engine(Event::Fork { replica }) => {
            json!({ "event": "fork", "space": space, "replica": replica.to_string() })
        }
        What::Engine(Event::Renamed { old, new }) => {
            json!({
                "event": "renamed", "space": space, "old": old.replica.to_string(), "after": old.seq,
                "new": new.to_string(),
            })
        }
        What::Engine(Event::StoreFailed { error }) => {
            json!({ "event": "store-failed", "space": space, "error": error.to_string() })
        }
        What::Engine(Event::Lost { error, .. }) => {
            json!({ "event": "lost", "space": space, "error": error.to_string() })
        }
        What::Engine(Event::Held { removed, .. }) => {
            json!({ "event": "held", "space": space, "removed": removed })
        }
        What::Outdated(outdated) => {
            let mut event = describe_outdated(space, outdated);
            (event["event"], event["space"]) = ("outdated".into(), space.into());
            event
        }
        What::MissingWal => json!({ "event": "missing-wal", "space": space }),
        What::Engine(Event::Diverged { .. }) => json!({ "event": "diverged", "space": space }),
        other => json!({ "event": "other", "space": space, "what": format!("{other:?}") }),
    }
}

/// Prints each new listen address, and after the first one the events in `urls`.
async fn announce(node: &Node, listens: &Notify, reader: Reader, mut urls: Vec<Value>) {
    let Some(network) = node.network() else { return };
    let mut listening = network.listening();
    let mut told: Vec<Multiaddr> = Vec::new();
    loop {
        let now = listening.borrow_and_update().clone();
        for address in now.iter().filter(|address| !told.contains(address)) {
            let page = Transport::of(address).is_for_pages();
            let address = if is_relayed(address) {
                address.to_string()
            } else {
                format!("{address}/p2p/{}", node.id())
            };
            reader.tell(&json!({ "event": "listening", "addr": address, "page": page }));
            listens.notify_one();
        }
        if !now.is_empty() {
            urls.drain(..).for_each(|event| reader.tell(&event));
        }
        told = now;
        if listening.changed().await.is_err() {
            // The network has stopped. The signal that stopped it ends `run`.
            std::future::pending::<()>().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_sentences_on_a_terminal() {
        let said = greeting(&["board", "plans"]);
        assert!(
            said.contains("until Ctrl-C") && said.contains("syncs board, plans: `rejoin status`"),
            "{said}"
        );
        assert!(greeting(&[]).contains("`rejoin new NAME` creates one"));
        let page = json!({ "event": "listening", "addr": "/ip4/10.0.0.1/tcp/7/ws", "page": true });
        assert_eq!(in_words(&page), "Browsers reach it at /ip4/10.0.0.1/tcp/7/ws");
        let near = json!({ "event": "listening", "addr": "/ip4/127.0.0.1/tcp/7", "page": false });
        assert_eq!(in_words(&near), "Devices on this machine reach it at /ip4/127.0.0.1/tcp/7");
        let rare = json!({ "event": "diverged", "space": "board" });
        assert_eq!(in_words(&rare), rare.to_string(), "rare events stay JSON");
    }
}
