//! `sync`: one sync with one peer, at a given address or at those of the ticket.

use std::time::Duration;

use futures::future::select_ok;
use futures::stream::{FuturesUnordered, StreamExt};
use rejoin::net::network::FullNode;
use rejoin::net::network::address::{is_loopback, is_public, peer_of};
use rejoin::{Error, Multiaddr, Node, Space};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::progress::with_rows;
use super::resolve;
use crate::answer::Answer;
use crate::failure::Failure;

/// How long the command waits for its turn at a full node, and how often it asks.
const TURN_WITHIN: Duration = Duration::from_secs(120);
const ASK_EVERY: Duration = Duration::from_secs(3);
/// How many relayed addresses it dials.
const RELAYED: usize = 8;

pub(super) async fn sync(
    node: &Node,
    space: &str,
    address: Option<&Multiaddr>,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let space = resolve::space(node, space)?;
    let mut address = match address {
        Some(address) => address.clone(),
        None => first_to_answer(node, &space).await?,
    };
    let (begun, mut has_waited, mut has_asked) = (Instant::now(), false, false);
    let report = loop {
        let error = match with_rows(&space, node.sync(&space, &address), answer).await {
            Ok(report) => break report,
            Err(error) => error,
        };
        match full_node(node, &error).filter(|_| begun.elapsed() < TURN_WITHIN) {
            Some(full) if !std::mem::replace(&mut has_waited, true) => {
                answer.note(format!("waiting for a turn, for at most {} s: {full}", TURN_WITHIN.as_secs()));
            }
            Some(_) => {}
            None if matches!(error, Error::NotInSync { .. }) && !std::mem::replace(&mut has_asked, true) => {
                address = holder(node, &space, &address).await.ok_or(error)?;
                continue;
            }
            None => return Err(error.into()),
        }
        sleep(ASK_EVERY).await;
    };
    // The addresses of a fleet's holders end in their ids. Asking now keeps them current while hubs are replaced.
    if !has_asked && peer_of(&address).is_some() && space.known_peers()?.contains(&address) {
        let _ = rejoin_fleet::locate(node, &space, &address).await;
    }
    if let Some(words) = super::doctor::lost_tries(&space) {
        answer.note(format!("{words}; `rejoin lost {}` lists them", space.name()));
    }
    super::features::note_outdated(&space, answer);
    answer.say(json!({
        "bytes": report.bytes,
        "round_trips": report.round_trips,
        "proof_round_trips": report.proof_round_trips,
        "rows_in": report.rows_in,
        "rows_out": report.rows_out,
        "root": report.root.to_string(),
    }));
    Ok(())
}

/// Asks a hub that has turned this device away for a holder of the space. `None` if it is in no fleet.
async fn holder(node: &Node, space: &Space, hub: &Multiaddr) -> Option<Multiaddr> {
    let (network, holders) = (node.network()?, rejoin_fleet::locate(node, space, hub).await.ok()?);
    let asked = network.dial(hub.clone()).await.ok()?;
    let others = holders.into_iter().filter(|hub| hub.peer != asked).flat_map(|hub| hub.addresses);
    let dials: Vec<_> = others
        .map(|address| Box::pin(async { network.dial(address.clone()).await.map(|_| address) }))
        .collect();
    if dials.is_empty() { None } else { Some(select_ok(dials).await.ok()?.0) }
}

/// Dials all addresses that tickets named for a space. If none answers, it dials some relayed addresses of the space's devices.
async fn first_to_answer(node: &Node, space: &Space) -> Result<Multiaddr, Failure> {
    let network = node.network().ok_or(Error::Offline)?;
    let relayed = space.relayed_peers()?.into_iter().flat_map(|(_, addresses)| addresses).take(RELAYED);
    let dial = |address: Multiaddr| async { (network.dial(address.clone()).await, address) };
    let mut failures = Vec::new();
    for addresses in [space.known_peers()?, relayed.collect()] {
        let mut dials: FuturesUnordered<_> = addresses.into_iter().map(dial).collect();
        while let Some((dialled, address)) = dials.next().await {
            match dialled {
                Ok(_) => return Ok(address),
                Err(error) => failures.push((address, error)),
            }
        }
    }
    // A private address of another network only times out. A public one, and a quick refusal, say more.
    let failure = failures.into_iter().min_by_key(|(address, _)| (!is_public(address), is_loopback(address)));
    let Some((_, error)) = failure else {
        let name = space.name();
        return Err(Failure::usage(format!(
            "no ticket has named an address for {name}: run `rejoin sync {name} ADDRESS` with an address that the other \
             device's `rejoin serve` prints"
        )));
    };
    Err(Error::from(error).into())
}

/// The node that made a sync fail because it has no place.
fn full_node(node: &Node, error: &Error) -> Option<FullNode> {
    let Error::NotInSync { why, .. } = error else { return None };
    node.network()?.capacity().borrow().full_nodes.iter().find(|full| full.to_string() == *why).copied()
}
