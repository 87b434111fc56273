//! Commands that report state: sync status, peers, presence, voters, services and store integrity.

use rejoin::core::SpaceId;
use rejoin::{Asleep, Error, Feature, Node, Outdated, Peer, PeerId, Service, Space, Status};
use serde_json::{Value, json};
use tokio::sync::watch;

use super::authors::with_member;
use super::confirm::settle;
use super::features::describe_outdated;
use super::progress::with_progress;
use super::resolve::{self, awake};
use crate::answer::{Answer, Unit};
use crate::arguments::Receipt;
use crate::failure::{DAMAGED, Failure, with_name};

pub(super) fn status(node: &Node, answer: &mut Answer<'_>) {
    let without = |id: SpaceId, why: String| json!({ "id": id.to_string(), "error": why });
    let mut unusable: Vec<Value> =
        node.unusable().into_iter().map(|(id, why)| without(id, with_name(node, &id, &why))).collect();
    let mut spaces = Vec::new();
    for here in awake(node) {
        match space(node, &here) {
            Ok(described) => spaces.push(described),
            // Its store has failed since it was opened.
            Err(error) => unusable.push(without(here.id(), format!("{}: {error}", here.name()))),
        }
    }
    let addresses: Vec<String> = node.addresses().iter().map(ToString::to_string).collect();
    let quarantined: Vec<String> = node.quarantined().iter().map(|file| file.display().to_string()).collect();
    let mut described = json!({
        "id": node.id().to_string(), "addresses": addresses, "spaces": spaces, "unusable": unusable,
        "quarantined": quarantined,
    });
    if node.sleeps() {
        let Asleep { spaces, unindexed, rows, unsynced, .. } = node.asleep();
        described["asleep"] =
            json!({ "spaces": spaces, "unindexed": unindexed, "rows": rows, "unsynced": unsynced });
    }
    if let Some(capacity) = node.network().map(|network| network.capacity().borrow().clone()) {
        if capacity.waiting > 0 {
            described["full"] = json!({ "limit": capacity.limit, "waiting": capacity.waiting });
        }
        if !capacity.full_nodes.is_empty() {
            let full = capacity.full_nodes.iter();
            described["full_nodes"] =
                full.map(|it| json!({ "peer": it.peer.to_string(), "limit": it.limit })).collect();
        }
    }
    answer.say(described);
}

fn space(node: &Node, space: &Space) -> Result<Value, Error> {
    let status = space.status()?;
    let Status { space: id, root, rows, staged, replicas, unsynced, unsynced_since, .. } = status;
    let Status { stats, gossip_in, bytes_in, bytes_out, peers, .. } = status;
    let outdated = space.outdated();
    let mut described = json!({
        "name": space.name(),
        "id": id.to_string(),
        "left": space.is_left()?,
        "closed": space.is_closed(),
        "role": space.role().map(|role| role.to_string()),
        "removed": space.was_removed(),
        "root": root.to_string(),
        "rows": rows,
        "staged": staged,
        "replicas": replicas,
        "unsynced": unsynced,
        "unsynced_since": unsynced_since,
        "bytes_in": bytes_in,
        "bytes_out": bytes_out,
        "gossip_in": gossip_in,
        "gossip_out": stats.gossip_out,
        "gossip_duplicates": stats.gossip_duplicates,
        "repaired_by_sync": stats.deltas_from_sync,
        "bulk_started": stats.bulk_started,
        "bulk_committed": stats.bulk_committed,
        "forks": stats.forks,
        "peers": peers.iter().map(|it| peer(node, space, it, &outdated)).collect::<Vec<_>>(),
    });
    if !outdated.is_empty() {
        described["outdated"] = outdated.iter().map(|it| describe_outdated(space.name(), it)).collect();
    }
    if let required @ [_, ..] = &space.required()?[..] {
        described["requires"] = required.iter().map(Feature::name).collect();
    }
    if space.is_joining()? {
        described["joining"] = json!({ "addresses": space.known_peers()?.len() });
    }
    if space.is_closed() {
        described["resigned"] = (has_resigned(node, space) && !space.was_removed()).into();
        described["over_quota"] = space.over_quota()?.into();
    }
    Ok(described)
}

/// Whether this device's own records say that it is no member any more.
fn has_resigned(node: &Node, space: &Space) -> bool {
    space.former_members().iter().any(|member| member.device == node.device())
}

/// Sets or clears this device's presence if asked, and lists that of the others.
pub(super) fn here(
    node: &Node,
    name: &str,
    set: Option<&str>,
    clear: bool,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let presence = resolve::space(node, name)?.presence::<rejoin::Value>();
    if let Some(word) = set {
        presence.set(&resolve::value(word)?)?;
    }
    if clear {
        presence.clear()?;
    }
    let others = presence.others()?.into_iter().map(|here| {
        let seconds = here.age.as_millis() as f64 / 1000.0;
        json!({ "device": here.device.to_string(), "value": here.value, "seconds": seconds })
    });
    answer.say(others.collect());
    Ok(())
}

fn peer(node: &Node, space: &Space, peer: &Peer, outdated: &[Outdated]) -> Value {
    let mut described = json!({
        "peer": peer.peer.to_string(),
        "addr": peer.address.as_ref().map(ToString::to_string),
        "connected": peer.online,
        "relayed": peer.is_relayed(),
        "relay": node.network().is_some_and(|network| network.relays().contains(&peer.peer)),
        "since": peer.since,
        "seen_by": peer.seen_by,
        "seen_at": peer.seen_at,
        "keeps": peer.keeps,
        "in_sync": peer.in_sync,
        "proven_at": peer.proven_at,
        "behind": peer.behind,
        "delay": peer.delay.map(|delay| json!({ "until": delay.until, "why": delay.why.to_string() })),
        "parted": peer.parted,
    });
    let lacks = outdated.iter().filter(|it| it.peer == Some(peer.peer));
    if lacks.clone().next().is_some() {
        described["outdated"] = lacks.map(|it| describe_outdated(space.name(), it)).collect();
    }
    with_member(space, &peer.peer, described)
}

pub(super) fn peers(node: &Node, answer: &mut Answer<'_>) {
    let mut all = Vec::new();
    for space in awake(node) {
        // A space with a failed store has no peers. `status` reports the failure.
        let Ok(status) = space.status() else { continue };
        let outdated = space.outdated();
        for mut described in status.peers.iter().map(|it| peer(node, &space, it, &outdated)) {
            described["space"] = space.name().into();
            all.push(described);
        }
    }
    answer.say(all.into());
}

/// Lists the voters, after setting them if `peers` or `none` is given.
pub(super) async fn voters(
    node: &Node,
    space: &str,
    (peers, none): (&[PeerId], bool),
    receipt: Receipt,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let space = resolve::space(node, space)?;
    if none || !peers.is_empty() {
        settle(space.set_voters(peers), receipt, answer).await?;
    }
    answer.say(space.voters()?.iter().map(ToString::to_string).collect());
    Ok(())
}

pub(super) fn services(node: &Node, space: &str, name: &str, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let found = resolve::space(node, space)?.services().discover(name).get()?;
    let service = |service: Service| json!({ "address": service.address, "peer": service.peer.to_string() });
    answer.say(found.into_iter().map(service).collect());
    Ok(())
}

pub(super) async fn verify(node: &Node, space: Option<&str>, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let mut found = Vec::new();
    if !node.is_key_intact() {
        answer.note(super::doctor::KEY_CHANGED.join("; "));
        answer.bad_news(DAMAGED);
    }
    let one = space.map(|space| resolve::space(node, space)).transpose()?;
    let all = space.is_none().then(|| node.each_space().filter_map(|(_, space)| space.ok()));
    for space in one.into_iter().chain(all.into_iter().flatten()) {
        let (tell, told) = watch::channel(None);
        let work = space.verify_telling(move |done, of| _ = tell.send_replace(Some((done, of))));
        let outcome = with_progress(work, told, Unit::Rows, answer).await;
        let (id, sound) = (space.id().to_string(), outcome.is_ok());
        // A temporary read error is not damage either.
        if let Err(error) = &outcome {
            answer.bad_news(Failure::from(error).code);
        }
        let error = outcome.err().map(|error| error.to_string());
        found.push(json!({ "name": space.name(), "id": id, "sound": sound, "error": error }));
    }
    // Only now, because a sleeping space shows its damage when it wakes.
    let unusable = node.unusable().into_iter().filter(|_| space.is_none()).map(|(id, why)| {
        // The code depends on the cause: a store of a newer version is not damaged.
        answer.bad_news(Failure::from(why.as_ref()).code);
        json!({ "name": null, "id": id.to_string(), "sound": false, "error": why.to_string() })
    });
    found.splice(..0, unusable);
    answer.say(found.into());
    Ok(())
}
