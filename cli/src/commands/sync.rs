//! `sync`: one sync with one peer, at a given address or at those of the ticket.

use std::time::Duration;

use futures::future::select_ok;
use rejoin::net::network::FullNode;
use rejoin::{Error, Multiaddr, Node, PeerId, Space};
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
    let address = match address {
        Some(address) => address.clone(),
        None => first_to_answer(node, &space).await?,
    };
    let (begun, mut has_waited) = (Instant::now(), false);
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
            None => return Err(error.into()),
        }
        sleep(ASK_EVERY).await;
    };
    if let Some(words) = super::doctor::lost_tries(&space) {
        answer.note(format!("{words}; `rejoin lost {}` lists them", space.name()));
    }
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

/// Dials all addresses that tickets named for a space. If none answers, it dials some relayed addresses of the space's devices.
async fn first_to_answer(node: &Node, space: &Space) -> Result<Multiaddr, Failure> {
    let network = node.network().ok_or(Error::Offline)?;
    let relayed = space.relayed_peers()?.into_iter().flat_map(|(_, addresses)| addresses).take(RELAYED);
    let dial =
        |address: Multiaddr| Box::pin(async { network.dial(address.clone()).await.map(|_: PeerId| address) });
    let mut failure = None;
    for addresses in [space.known_peers()?, relayed.collect()].into_iter().filter(|all| !all.is_empty()) {
        match select_ok(addresses.into_iter().map(dial)).await {
            Ok((address, _)) => return Ok(address),
            Err(error) => failure = failure.or(Some(error)),
        }
    }
    let Some(error) = failure else {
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
