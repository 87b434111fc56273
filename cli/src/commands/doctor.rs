//! The checks of `doctor` that need a node. [`crate::doctor`] checks the data directory.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rejoin::core::SpaceId;
use rejoin::core::engine::Event;
use rejoin::core::limits::CLOCK_AHEAD_MS;
use rejoin::core::row::ReadRows;
use rejoin::net::network::address::{Transport, is_loopback, is_relayed, peer_of, relay_of};
use rejoin::{Author, Error, Multiaddr, Node, Space, What};
use serde_json::json;

use super::check::Check;
use super::resolve::awake;
use crate::answer::Answer;
use crate::failure::with_name;
use crate::phrases::{are, count, span};

/// Larger stores are not verified, so that `doctor` does not take minutes.
const ROWS: u64 = 200_000;
/// How long to wait for known addresses to answer.
const PATIENCE: Duration = Duration::from_secs(5);

/// How long to wait for a connected node's notice that it is full.
const NOTICE: Duration = Duration::from_secs(1);

/// What is wrong, and what to do.
pub(super) const KEY_CHANGED: [&str; 2] = [
    "device.key was deleted or changed while this node runs",
    "run `rejoin protect` or `rejoin protect --off` before it stops: that writes the key again",
];

pub(super) fn lost_tries(space: &Space) -> Option<String> {
    let lost = space.lost_tries().ok().filter(|lost| !lost.is_empty())?.len() as u64;
    Some(format!(
        "{} lost in {}: devices used one --once key for different acts",
        count(lost, "act"),
        space.name()
    ))
}

pub(super) async fn doctor(node: &Node, answer: &mut Answer<'_>) {
    let mut checks = Vec::new();
    for space in awake(node) {
        checks.push(store(&space).await);
        let name = space.name();
        checks.extend(lost_tries(&space).map(|found| {
            Check::wrong(
                "once",
                found,
                &format!("`rejoin lost {name}` lists them, and --forget clears the list"),
            )
        }));
        let outdated = space.outdated();
        for outdated in outdated.iter().filter(|outdated| outdated.is_required) {
            checks.push(Check::wrong(
                "versions",
                outdated.describe(name),
                "sync resumes by itself after the update",
            ));
        }
        if space.role().is_none() && space.genesis().ok().flatten().is_some() {
            let found =
                format!("{name} was created with another device key, and this one has no rights there");
            checks.push(Check::wrong(
                "owner",
                found,
                "put the owner's device.key back, or get an invitation from an admin",
            ));
        }
    }
    if !node.is_key_intact() {
        checks.push(Check::wrong("key", KEY_CHANGED[0].into(), KEY_CHANGED[1]));
    }
    checks.extend(node.unusable().iter().map(|(id, why)| unusable(node, id, why)));
    for file in node.quarantined() {
        let fix = "after a sync, run `rejoin salvage FILE` to recover its unsynced changes";
        checks.push(Check::wrong("set aside", format!("{} was found damaged", file.display()), fix));
    }
    if let asleep @ 1.. = node.asleep().spaces as u64 {
        let found = format!("{} asleep and not checked; run `rejoin verify` for that", are(asleep, "space"));
        checks.push(Check::fine("sleeping spaces", found));
    }
    checks.push(clock(node));
    checks.push(addresses(node));
    checks.push(peers(node).await);
    checks.extend(places(node));
    for (relay, why) in node.network().iter().flat_map(|network| network.refusing_relays()) {
        checks.push(Check::wrong("relay", format!("{relay} does not lead to this device"), why));
    }
    answer.say(json!({ "version": env!("CARGO_PKG_VERSION"), "checks": checks }));
}

fn unusable(node: &Node, id: &SpaceId, why: &Error) -> Check {
    let fix = match node.is_damaged(id) {
        true => {
            "run `rejoin serve`, which sets a damaged file aside and fetches the data from peers, or `rejoin restore` a backup"
        }
        false => "fix this cause, and keep the file: no damage was found",
    };
    Check::wrong(&format!("store {id}"), with_name(node, id, why), fix)
}

async fn store(space: &Space) -> Check {
    let name = space.name();
    let what = format!("store of {name}");
    if space.has_lost_file() {
        let found =
            "its file was deleted, moved or replaced, so the next start will not find the newest changes";
        let fix = format!(
            "run `rejoin backup {name} FILE` before the node stops; then move any replacement out of spaces/, and restore the backup"
        );
        return Check::wrong(&what, found.into(), &fix);
    }
    let failed = space.past_incidents().into_iter().rev().find_map(|it| match it.what {
        What::Engine(Event::StoreFailed { error }) => Some(error),
        _ => None,
    });
    let fix = "fix the cause, and restart `rejoin serve`";
    if let Some(error) = failed {
        return Check::wrong(&what, format!("a change was not written: {error}"), fix);
    }
    let rows = match space.status() {
        Ok(status) => status.rows,
        Err(error) => return Check::wrong(&what, error.to_string(), fix),
    };
    if rows > ROWS {
        return Check::fine(
            &what,
            format!("{}, not verified; run `rejoin verify {name}` for that", count(rows, "row")),
        );
    }
    match space.verify().await {
        Ok(()) => Check::fine(&what, format!("{}, verified", count(rows, "row"))),
        Err(error) => Check::wrong(
            &what,
            error.to_string(),
            "stop the programs that use it and run `rejoin serve`, which sets the file aside and fetches the data from peers",
        ),
    }
}

/// Names the devices whose latest change is dated in the future. Older changes do not count: the clock may be right by now.
fn clock(node: &Node) -> Check {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_secs());
    // A store that cannot be read has a check of its own.
    let all: Vec<(Author, u64)> =
        awake(node).iter().flat_map(|space| latest(space).unwrap_or_default()).collect();
    let ahead = all.iter().filter(|(_, millis)| millis.saturating_sub(CLOCK_AHEAD_MS) / 1000 > now);
    let ahead: Vec<String> = ahead
        .map(|(author, millis)| {
            format!("the latest change of {} is dated {} ahead", called(author), span(millis / 1000 - now))
        })
        .collect();
    if !ahead.is_empty() {
        return Check::wrong(
            "clock",
            ahead.join(", "),
            "compare the clocks of your devices, and set the wrong one; its next write clears this",
        );
    }
    Check::fine(
        "clock",
        match all.iter().all(|(author, _)| author.is_here) {
            true => "no change of another device to compare it with".into(),
            false => "no device's latest change is dated later than now".into(),
        },
    )
}

fn called(author: &Author) -> String {
    let id = author.device.map_or_else(|| author.replica.to_string(), |device| device.to_string());
    let name = author.name.clone().filter(|name| !name.is_empty());
    if author.is_here { "this device".into() } else { name.unwrap_or_else(|| format!("device {}", &id[..8])) }
}

/// Each author with the time of its latest live entry, among its last few changes.
fn latest(space: &Space) -> Result<Vec<(Author, u64)>, Error> {
    let (snapshot, mut rows, mut found) = (space.snapshot()?, BTreeMap::new(), Vec::new());
    let earlier = space.version()?.iter().map(|(replica, seq)| (replica, seq.saturating_sub(1000))).collect();
    snapshot.rows().visit_since(&earlier, &mut |key, dot| _ = rows.insert(dot.replica, key.clone()))?;
    for (replica, key) in rows {
        if let Some(entry) = snapshot.rows().entries(&key)?.iter().find(|entry| entry.dot.replica == replica)
        {
            found.push((space.author_of(&replica)?, entry.timestamp().millis()));
        }
    }
    Ok(found)
}

fn addresses(node: &Node) -> Check {
    let (relayed, own): (Vec<_>, Vec<_>) = node.addresses().into_iter().partition(is_relayed);
    if own.is_empty() {
        return Check::fine(
            "addresses",
            "no node is listening; run `rejoin serve` so that other devices can reach this one".into(),
        );
    }
    let transports: Vec<Transport> = own.iter().map(Transport::of).collect();
    let name = |transport: &Transport| match transport {
        Transport::SecureWebSocket => "secure websocket",
        Transport::WebSocket => "websocket",
        Transport::WebRtc => "webrtc",
        Transport::Quic => "quic",
        _ => "tcp",
    };
    let mut kinds: Vec<&str> = transports.iter().map(name).collect();
    kinds.sort_unstable();
    kinds.dedup();
    let reach = if own.iter().all(is_loopback) { ", for this machine only" } else { "" };
    let pages = match transports.iter().any(|transport| transport.is_for_pages()) {
        true if transports.contains(&Transport::SecureWebSocket) => "browsers can connect",
        true => "browsers can connect from pages served over HTTP",
        false => "browsers cannot connect: `rejoin serve --listen /ip4/0.0.0.0/tcp/7000/ws` allows that",
    };
    let relays = match relayed.iter().filter_map(|it| peer_of(&relay_of(it)?)).collect::<BTreeSet<_>>().len()
    {
        0 => String::new(),
        relays => format!("; other networks reach it through {}", count(relays as u64, "relay")),
    };
    Check::fine("addresses", format!("listens on {}{reach}; {pages}{relays}", kinds.join(", ")))
}

fn places(node: &Node) -> Option<Check> {
    let capacity = node.network()?.capacity().borrow().clone();
    let found = format!(
        "this node is full: its limit of connected devices is {}, and {} wait",
        capacity.limit, capacity.waiting
    );
    let fix = "start it with a higher `--connections N`; each device also needs an open file (`ulimit -n`)";
    (capacity.waiting > 0).then(|| Check::wrong("places", found, fix))
}

/// Checks that the addresses from tickets and options answer. Other peers may have dialled this device.
async fn peers(node: &Node) -> Check {
    let Some(network) = node.network() else {
        return Check::fine("peers", "the node was opened without a network".into());
    };
    let mut known: Vec<Multiaddr> = Vec::new();
    let mut here = BTreeSet::new();
    for space in awake(node).into_iter().filter(|space| !space.is_left().unwrap_or(false)) {
        known.extend(space.known_peers().unwrap_or_default());
    }
    let mut kept = network.kept();
    let has_answer = |address: &Multiaddr, kept: &[rejoin::net::network::Kept]| {
        kept.iter().any(|it| it.address == *address && (it.connected || it.failures > 0))
    };
    let all_answered = kept.wait_for(|kept| {
        known.iter().all(|address| has_answer(address, kept))
            && kept.iter().all(|it| it.connected || it.failures > 0)
    });
    // An address that has not answered by then counts as offline.
    let _ = tokio::time::timeout(PATIENCE, all_answered).await;
    // A full node accepts the connection before it sends its notice.
    let (mut capacity, is_proven) = (network.capacity(), |space: &Space| {
        space.status().is_ok_and(|it| it.peers.iter().any(|it| it.in_sync))
    });
    if kept.borrow().iter().any(|it| it.connected) && !awake(node).iter().any(is_proven) {
        let _ =
            tokio::time::timeout(NOTICE, capacity.wait_for(|capacity| !capacity.full_nodes.is_empty())).await;
    }
    if let Some(full) = capacity.borrow().full_nodes.first() {
        return Check::wrong(
            "peers",
            full.to_string(),
            "keep `rejoin serve` running: this device gets its turn",
        );
    }
    let kept = kept.borrow().clone();
    for space in awake(node) {
        let peers = space.status().map(|status| status.peers).unwrap_or_default();
        here.extend(peers.into_iter().filter(|peer| peer.online).map(|peer| peer.peer));
    }
    let (reached, all) = (kept.iter().filter(|it| it.connected).count(), kept.len());
    if all > 0 && reached == 0 && here.is_empty() {
        let why = kept.iter().find_map(|it| Some(format!(" ({}: {})", it.address, it.error.as_ref()?)));
        let found = match all {
            1 => "the only known address does not answer".to_owned(),
            _ => format!("none of {all} known addresses answers"),
        } + &why.unwrap_or_default();
        return Check::wrong("peers", found, "start `rejoin serve` there, or join again with a new ticket");
    }
    Check::fine(
        "peers",
        match (all, here.len()) {
            (0, 0) => "none known: `rejoin ticket SPACE` invites other devices".into(),
            (0, here) => format!("{here} connected"),
            (_, here) => format!("{here} connected; {reached} of {all} known addresses answer"),
        },
    )
}
