//! The text of `status` and `peers`: how many changes wait, for which peer, since when, and what to do.

use indicatif::DecimalBytes;
use rejoin::net::replica::LACKS_SPACE;
use serde_json::Value;

use super::look::{Look, Tone};
use super::table::table;
use super::values::{items, lines, member, plain, short, since};
use crate::phrases::{are, count, node_is_full};

pub(super) fn status(value: &Value, look: Look) -> String {
    let runs = !items(&value["addresses"]).is_empty();
    let mut lines = Vec::new();
    for space in items(&value["spaces"]) {
        lines.push(sentence(space, runs, look));
        let notices = items(&space["outdated"]).iter().map(|outdated| plain(&outdated["text"]));
        lines.extend(notices.map(|text| look.paint(Tone::Waits, &format!("warning: {text}"))));
    }
    lines.extend(asleep(&value["asleep"], look));
    for space in items(&value["unusable"]) {
        let words = format!("cannot be used: {}", look.visible(plain(&space["error"])));
        lines.push(format!("{}: {}", plain(&space["id"]), look.paint(Tone::Bad, &words)));
    }
    for file in items(&value["quarantined"]) {
        let file = look.visible(plain(file));
        lines.push(format!(
            "set aside as damaged: {file}; run `rejoin salvage {file}` to recover its unsynced changes"
        ));
    }
    if let full @ Value::Object(_) = &value["full"] {
        lines.push(look.paint(Tone::Waits, &node_is_full(number(full, "limit"), number(full, "waiting"))));
    }
    for full in items(&value["full_nodes"]) {
        let words = format!(
            "{} is full: its limit of connected devices is {}. This device waits for its turn, and its changes are safe here",
            short(full),
            number(full, "limit")
        );
        lines.push(look.paint(Tone::Waits, &words));
    }
    if lines.is_empty() {
        return "no space yet: create one with `rejoin new NAME`, or `rejoin join TICKET`".into();
    }
    // Only a terminal gets the table of peers. Scripts use `peers`.
    if look.width.is_some() {
        let of = |space: &Value| {
            let named = |peer: &Value| {
                let mut peer = peer.clone();
                peer["space"] = space["name"].clone();
                peer
            };
            items(&space["peers"]).iter().map(named).collect::<Vec<_>>()
        };
        let all: Vec<Value> = items(&value["spaces"]).iter().flat_map(of).collect();
        if !all.is_empty() {
            lines.push(format!("\n{}", peers(&all, look)));
        }
    }
    lines.join("\n")
}

fn asleep(sum: &Value, look: Look) -> Option<String> {
    let spaces = Some(number(sum, "spaces")).filter(|spaces| *spaces > 0)?;
    let mut parts =
        vec![format!("{} asleep, with {}", are(spaces, "space"), count(number(sum, "rows"), "row"))];
    if let unsynced @ 1.. = number(sum, "unsynced") {
        parts.push(look.paint(Tone::Waits, &format!("{} only on this device", are(unsynced, "change"))));
    }
    if let unindexed @ 1.. = number(sum, "unindexed") {
        parts.push(format!(
            "the rows of {unindexed} are not counted until `rejoin serve --awake N` has read them"
        ));
    }
    Some(format!("{}; `rejoin spaces` lists them", parts.join("; ")))
}

fn number(value: &Value, field: &str) -> u64 {
    value[field].as_u64().unwrap_or(0)
}

fn sentence(space: &Value, runs: bool, look: Look) -> String {
    let name = plain(&space["name"]);
    let (rows, unsynced) = (number(space, "rows"), number(space, "unsynced"));
    let mut parts = Vec::new();
    if number(space, "staged") > 0 {
        let come = count(number(space, "staged"), "row");
        parts.push(format!("received {come} of a bulk sync, which become visible when it is complete"));
    }
    let peers: &Vec<Value> = &items(&space["peers"])
        .iter()
        .filter(|peer| peer["removed"] != true && !only_relays(peer))
        .cloned()
        .collect();
    if let over @ 1.. = number(space, "over_quota") {
        let words = format!(
            "this device is {} over its quota: peers accept more data after it deletes that much",
            DecimalBytes(over)
        );
        parts.push(look.paint(Tone::Waits, &words));
    }
    if space["left"] == true {
        parts.push("this device left it: `rejoin join TICKET` resumes syncing".into());
    } else if space["removed"] == true {
        let words = "this device was removed from it: changes made here no longer sync";
        parts.push(look.paint(Tone::Waits, words));
    } else if space["resigned"] == true {
        let words = format!(
            "this device has ended its membership, and no member has confirmed it: run `rejoin leave {name} --tell ADDRESS`"
        );
        parts.push(look.paint(Tone::Waits, &words));
    } else if space["closed"] == true && space["role"].is_null() {
        let words =
            "not a member: an admin of the space must admit this device, while both run `rejoin serve`";
        parts.push(look.paint(Tone::Waits, words));
    } else if space["joining"].is_object() {
        parts.push(look.paint(Tone::Waits, &joining(&name, space, peers, runs)));
    } else if peers.is_empty() {
        parts.push(alone(&name, rows, unsynced, runs, look));
    } else {
        for peer in peers.iter().filter(|peer| peer["delay"].is_object()) {
            parts.push(look.paint(Tone::Waits, &format!("{} {}", short(peer), standing(peer))));
        }
        parts.extend(waiting(&name, peers, look).filter(|_| number(space, "over_quota") == 0));
        parts.extend(together(peers, rows, look));
        if parts.is_empty() {
            parts.push(look.paint(Tone::Waits, &unproven(&name, peers, rows)));
        }
        if unsynced > 0 {
            let words = format!("{} only on this device", are(unsynced, "change"));
            parts.push(look.paint(Tone::Waits, &words));
        }
    }
    format!("{}: {}", look.paint(Tone::Heading, &name), parts.join("; "))
}

/// Whether a peer is a relay that lacks the space. No change waits for it.
fn only_relays(peer: &Value) -> bool {
    let lacks = peer["connected"] != true || peer["parted"] == LACKS_SPACE;
    peer["relay"] == true && peer["proven_at"].is_null() && lacks
}

/// The space was joined, and its data has not arrived.
fn joining(name: &str, space: &Value, peers: &[Value], runs: bool) -> String {
    let next = match (
        peers.iter().find(|peer| peer["connected"] == true),
        number(&space["joining"], "addresses"),
    ) {
        (Some(peer), _) if peer["parted"].is_string() => format!("{} {}", short(peer), standing(peer)),
        (Some(peer), _) => format!("receiving it from {}", short(peer)),
        (None, 0) => format!(
            "the ticket named no address: run `rejoin serve` on both devices in one network, or `rejoin sync {name} ADDRESS`"
        ),
        (None, _) if runs => "no address of the ticket answers: run `rejoin doctor` for details".into(),
        (None, _) => format!("run `rejoin sync {name}` or `rejoin serve`"),
    };
    format!("joined, and its data has not arrived yet; {next}")
}

/// No peer lacks a change of this device, and none is known to have the same data.
fn unproven(name: &str, peers: &[Value], rows: u64) -> String {
    let rows = count(rows, "row");
    match peers.iter().filter(|peer| peer["connected"] == true).min_by_key(|peer| peer["parted"].is_string())
    {
        Some(peer) if peer["parted"].is_string() => format!("{rows}; {} {}", short(peer), standing(peer)),
        Some(peer) => format!("{rows}; comparing with {}, which may have more", short(peer)),
        None => format!(
            "{rows}; no device is connected, so changes may be missing; bring one online or run `rejoin sync {name} ADDRESS`"
        ),
    }
}

/// No peer has connected since the space was opened.
fn alone(name: &str, rows: u64, unsynced: u64, runs: bool, look: Look) -> String {
    let serve = if runs { "" } else { "run `rejoin serve`, and " };
    let invite = format!("{serve}invite other devices with `rejoin ticket {name}`");
    match (unsynced, rows) {
        (0, 0) => format!("empty; {invite}"),
        (0, _) => {
            let next = if runs { "no peer is connected" } else { "run `rejoin serve` to stay in sync" };
            format!("{}, and no change is only on this device; {next}", count(rows, "row"))
        }
        _ => {
            let waits = format!("{} only on this device", are(unsynced, "change"));
            format!(
                "{}, and no peer has connected since this node started; {invite}",
                look.paint(Tone::Waits, &waits)
            )
        }
    }
}

/// Names the peer that lacks the most changes, and what to do.
fn waiting(name: &str, peers: &[Value], look: Look) -> Option<String> {
    let lacks =
        |peer: &&Value| peer["in_sync"] != true && number(peer, "behind") > 0 && peer["delay"].is_null();
    let most = peers.iter().filter(lacks).max_by_key(|peer| number(peer, "behind"))?;
    let others = peers.iter().filter(lacks).count() - 1;
    let others = if others == 0 { String::new() } else { format!(" and {}", count(others as u64, "other")) };
    let (behind, who) = (number(most, "behind"), short(most));
    let verb = if behind == 1 { "waits" } else { "wait" };
    let changes = count(behind, "change");
    if most["connected"] == true && most["parted"].is_string() {
        return Some(
            look.paint(Tone::Waits, &format!("{changes} {verb} for {who}{others}, which {}", standing(most))),
        );
    }
    if most["connected"] == true {
        return Some(look.paint(Tone::Waits, &format!("{changes} on the way to {who}{others}")));
    }
    let words = format!("{changes} {verb} for {who}{others}, offline{}", lasting(most));
    let words = look.paint(Tone::Waits, &words);
    Some(format!("{words}; bring it online or run `rejoin sync {name} ADDRESS`"))
}

/// Names the peers that have all changes of this device.
fn together(peers: &[Value], rows: u64, look: Look) -> Option<String> {
    let was_in_sync = |peer: &&Value| {
        peer["connected"] != true && peer["proven_at"].is_u64() && number(peer, "behind") == 0
    };
    let mut same: Vec<&Value> = peers.iter().filter(|peer| peer["in_sync"] == true).collect();
    if same.is_empty() && peers.iter().all(|peer| peer["connected"] != true) {
        same = peers.iter().filter(was_in_sync).collect();
    }
    let first = same.iter().max_by_key(|peer| (peer["connected"] == true, number(peer, "proven_at")))?;
    let who = match same.len() {
        1 => short(first),
        all => format!("{} and {}", short(first), count(all as u64 - 1, "other")),
    };
    let proven =
        first["proven_at"].as_u64().map_or_else(String::new, |at| format!(", proven {} ago", since(at)));
    let rows = count(rows, "row");
    let way = match same.iter().filter(|peer| peer["relayed"] == true).count() {
        0 => String::new(),
        all if all == same.len() => " through a relay".into(),
        some => format!(" ({some} through a relay)"),
    };
    Some(match first["connected"] == true {
        true => look.paint(Tone::Good, &format!("{rows} in sync with {who}{way}{proven}")),
        false => format!(
            "{rows}, last synced with {who}, offline{}{proven}; newer changes may be missing",
            lasting(first)
        ),
    })
}

/// One line per peer: tab-separated for a pipe, with the state as text, and a table for a terminal.
pub(super) fn peers(all: &[Value], look: Look) -> String {
    const FIELDS: [&str; 6] = ["space", "peer", "addr", "connected", "in_sync", "behind"];
    if look.width.is_none() {
        let cells = |peer: &Value| FIELDS.map(|field| plain(&peer[field])).join("\t");
        let named = |peer: &Value| {
            member(peer).map(|name| format!("\t{name}\t{}", plain(&peer["device"]))).unwrap_or_default()
        };
        return lines(&Value::from(all), |peer| {
            format!("{}\t{}{}", cells(peer), standing_and_features(peer), named(peer))
        });
    }
    let row = |peer: &Value| {
        let way = if peer["relayed"] == true { "relayed" } else { "direct" };
        vec![
            plain(&peer["space"]),
            short(peer),
            standing_and_features(peer),
            way.into(),
            plain(&peer["addr"]),
        ]
    };
    let rows: Vec<Vec<String>> = all.iter().map(row).collect();
    let headings = ["space", "peer", "state", "way", "address"].map(str::to_owned);
    if rows.is_empty() { look.paint(Tone::Quiet, "none") } else { table(look, &headings, &rows) }
}

/// The state of one peer, and the features whose data it cannot show.
fn standing_and_features(peer: &Value) -> String {
    let lacks = items(&peer["outdated"]).iter().filter(|outdated| outdated["required"] != true);
    match &lacks.map(|outdated| format!("`{}`", plain(&outdated["feature"]))).collect::<Vec<_>>()[..] {
        [] => standing(peer),
        lacks => format!("{}; lacks {}: update rejoin there", standing(peer), lacks.join(", ")),
    }
}

/// The state of one peer. If other peers still see an offline peer, only the connection to it is broken.
fn standing(peer: &Value) -> String {
    let (behind, seen_by) = (number(peer, "behind"), number(peer, "seen_by"));
    if peer["removed"] == true {
        return "removed from the space".into();
    }
    if only_relays(peer) && peer["connected"] == true {
        return "a relay that does not hold this space".into();
    }
    if let Some(why) = peer["delay"]["why"].as_str() {
        return format!("has to wait: {why}");
    }
    let ago = |field: &str| peer[field].as_u64().map(since);
    let changes = count(behind, "change");
    let mut words = match (peer["connected"] == true, peer["in_sync"] == true) {
        (true, true) => {
            return ago("proven_at")
                .map_or_else(|| "in sync".into(), |proven| format!("in sync, proven {proven} ago"));
        }
        (true, false) if peer["parted"].is_string() => {
            return format!("does not sync: {}", plain(&peer["parted"]));
        }
        (true, false) if behind > 0 => return format!("{changes} on the way"),
        (true, false) => return "connected".into(),
        (false, _) => ago("since")
            .map_or_else(|| "not seen by you".into(), |gone| format!("not seen by you for {gone}")),
    };
    if let Some(seen) = ago("seen_at").filter(|_| seen_by > 0) {
        words.push_str(&format!(", seen by {} {seen} ago", count(seen_by, "other")));
    }
    if behind > 0 {
        words.push_str(&format!("; {changes} {} for it", if behind == 1 { "waits" } else { "wait" }));
    }
    words
}

fn lasting(peer: &Value) -> String {
    peer["since"].as_u64().map_or_else(String::new, |at| format!(" for {}", since(at)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn ago(seconds: u64) -> u64 {
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).expect("after 1970");
        u64::try_from(now.as_millis()).expect("in this age") - seconds * 1000
    }

    fn of(space: Value) -> String {
        status(&json!({ "spaces": [space] }), Look::default())
    }

    #[test]
    fn status_names_count_peer_duration_and_fix() {
        let away = json!({ "peer": "12D3KooWabcdefgh", "connected": false, "in_sync": false, "behind": 3, "since": ago(725) });
        let space = json!({ "name": "board", "rows": 5, "unsynced": 1, "peers": [away] });
        assert_eq!(
            of(space),
            "board: 3 changes wait for 12D3..cdefgh, offline for 12 min; bring it online or run `rejoin sync board ADDRESS`; \
             1 change is only on this device"
        );
        let here = json!({ "peer": "12D3KooWabcdefgh", "connected": true, "in_sync": true, "behind": 0, "proven_at": ago(9000) });
        let slow = json!({ "peer": "12D3KooWabcdefgi", "connected": true, "in_sync": false, "behind": 1 });
        assert_eq!(
            of(json!({ "name": "board", "rows": 1, "unsynced": 0, "peers": [here, slow] })),
            "board: 1 change on the way to 12D3..cdefgi; 1 row in sync with 12D3..cdefgh, proven 2 h ago"
        );
    }

    /// Regression: a device that lacked data printed `board: ` and nothing else.
    #[test]
    fn every_state_has_words_and_only_a_connected_peer_is_in_sync() {
        for bits in 0..1 << 14 {
            let bit = |number: u32| bits >> number & 1 == 1;
            let peer = json!({
                "peer": "12D3KooWabcdefgh", "connected": bit(0), "in_sync": bit(0) && bit(1), "behind": u8::from(bit(2)),
                "parted": bit(3).then_some("no member"), "proven_at": bit(4).then(|| ago(5)), "removed": bit(5),
                "delay": bit(6).then(|| json!({ "why": "the disk is full" })),
            });
            let space = json!({
                "name": "board", "rows": u8::from(bit(7)), "unsynced": u8::from(bit(8)), "staged": u8::from(bit(9)),
                "joining": bit(10).then(|| json!({ "addresses": u8::from(bit(7)) })), "over_quota": u8::from(bit(11)),
                "peers": if bit(12) { vec![peer.clone()] } else { Vec::new() },
            });
            let words = sentence(&space, bit(13), Look::default());
            assert!(words.len() > "board: ".len() + 20 && !words.contains("null"), "{words}: {space}");
            assert!(bit(0) || !words.contains("in sync with"), "{words}: {space}");
            assert!(!bit(10) || !words.contains("rejoin ticket"), "a joiner has nothing to give: {words}");
            assert!(!standing(&peer).is_empty());
        }
    }

    #[test]
    fn an_offline_peer_may_be_seen_by_others() {
        let peer = json!({ "peer": "12D3KooWabcdefgh", "connected": false, "behind": 0, "since": ago(20), "seen_by": 2, "seen_at": ago(1) });
        assert_eq!(standing(&peer), "not seen by you for 20 s, seen by 2 others 1 s ago");
        let alone =
            json!({ "connected": false, "behind": 1, "since": ago(20), "seen_by": 0, "seen_at": null });
        assert_eq!(standing(&alone), "not seen by you for 20 s; 1 change waits for it");
        let here =
            json!({ "connected": true, "in_sync": true, "behind": 0, "since": ago(20), "proven_at": ago(2) });
        assert_eq!(standing(&here), "in sync, proven 2 s ago");
        let costly =
            json!({ "connected": true, "delay": { "why": "the disk here is nearly full", "until": null } });
        assert_eq!(standing(&costly), "has to wait: the disk here is nearly full");
        let refuses = json!({ "connected": true, "in_sync": false, "behind": 2, "parted": "no member" });
        assert_eq!(standing(&refuses), "does not sync: no member");
        let words = of(
            json!({ "name": "ours", "rows": 2, "closed": true, "role": null, "removed": true, "peers": [] }),
        );
        assert_eq!(words, "ours: this device was removed from it: changes made here no longer sync");
    }

    #[test]
    fn an_unshared_space_suggests_an_invitation() {
        let new = json!({ "name": "board", "rows": 0, "unsynced": 0, "peers": [] });
        let words = of(new);
        assert!(words.contains("run `rejoin serve`") && words.contains("`rejoin ticket board`"), "{words}");
        let only_here = of(json!({ "name": "board", "rows": 2, "unsynced": 2, "peers": [] }));
        assert!(
            only_here.starts_with("board: 2 changes are only on this device, and no peer"),
            "{only_here}"
        );
        assert!(status(&json!({ "spaces": [] }), Look::default()).contains("rejoin new"));
    }
}
