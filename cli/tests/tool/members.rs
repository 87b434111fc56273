//! A closed space over time: quotas, malicious members, leaving, and who changed what.

use std::time::UNIX_EPOCH;

use serde_json::{Value, json};

use crate::support::{Home, Pair, deletions, rows, wait_for};

fn member(home: &Home, name: &str) -> Value {
    let members = home.ask("members board");
    members.as_array().expect("a list").iter().find(|it| it["name"] == name).cloned().unwrap_or_default()
}

/// Regression: a quota admitted ten times its size, then blocked the member for days although it had deleted everything.
fn a_quota_holds(log_bytes: &str) {
    let Pair { ada, bo, serving } = &Pair::closed();
    ada.ask("quota board bo 100KB");
    let running = bo.serve_in(&[("REJOIN_LOG_BYTES", log_bytes)], &[]);
    bo.piped("import board/m -", rows(0..200, 5000)).fine();
    wait_for("the refusal", || {
        ada.line("status").fine().contains("bo has to wait: its changes exceed its quota")
    });
    assert_eq!(member(ada, "bo")["used"], 0);
    assert!(bo.line("status").fine().contains("over its quota"));
    bo.run(&["sync", "board", &serving.address]).refused(1, "over its quota");
    ada.ask("register put board/r news --confirm 1 --within 50");
    bo.piped("batch board --confirm 1 --within 50", deletions(0..190)).fine();
    assert!((50_000..51_000).contains(&member(ada, "bo")["used"].as_u64().expect("bytes")));
    bo.piped("import board/m -", rows(0..12, 5000)).fine();
    wait_for("the next refusal", || ada.line("peers").fine().contains("quota"));
    ada.ask("quota board bo 1MB");
    wait_for("the rest", || ada.ask("spaces") == bo.ask("spaces"));
    running.stop();
}

#[test]
fn deltas_beyond_a_quota_wait_until_they_fit() {
    a_quota_holds("8000000");
}

#[test]
fn a_snapshot_beyond_a_quota_waits_until_it_fits() {
    a_quota_holds("0");
}

#[test]
fn revoking_as_of_a_time_reverts_later_deletions() {
    let pair @ Pair { ada, bo, .. } = &Pair::closed();
    let cy = Home::empty();
    cy.ask(&format!("join --within 60 {}", ada.line("ticket board").fine()));
    ada.piped("import board/m -", rows(0..500, 5)).fine();
    let token = ada.line("token board").fine();
    bo.ask("set add board/s before");
    pair.meet().fine();
    let time = UNIX_EPOCH.elapsed().expect("a clock").as_millis();
    bo.piped("batch board", deletions(0..300)).fine();
    bo.ask("set add board/s after");
    pair.meet().fine();
    for (flags, objects) in [
        (String::new(), "200\ns\tset\t2"),
        (format!(" --as-of {}", token.trim()), "500"),
        (format!(" --as-of {time}"), "500\ns\tset\t1"),
    ] {
        ada.ask(&format!("revoke board bo{flags}"));
        cy.json(&["sync", "board", &pair.serving.address]);
        assert_eq!(cy.line("ls board").fine(), format!("m\tmap\t{objects}\n"), "{flags}");
    }

    ada.ask("undo board --keep 9");
    ada.ask("register put board/r 1");
    assert!(
        !ada.line("status").fine().contains(" bo,")
            && !ada.line("explain board/r").fine().contains("bo lacks")
    );
    assert!(ada.line("peers").fine().contains("removed from the space\tbo"));
    pair.meet().refused(1, "was removed");
    assert!(bo.line("status").fine().contains("this device was removed"));

    assert!(
        ada.line("adopt board bo --preview")
            .noted("writes 1 row and deletes 300")
            .contains("write\ts\tafter")
    );
    assert_eq!(ada.line("adopt board bo --no-deletions").noted("undo history of 1 change"), "1\n");
    assert_eq!(ada.ask("ls board")[0]["rows"], 500);
}

/// Regression: without a running node the engine had no time yet, so the feed dated revoked rows 1970.
#[test]
fn the_feed_dates_revoked_rows_by_their_removal() {
    let pair = Pair::closed();
    let token = pair.ada.line("token board").fine();
    pair.bo.ask("set add board/s spam");
    pair.meet().fine();
    let Pair { ada, serving, .. } = pair;
    serving.stop();
    let before = ada.ask("feed board");
    ada.ask(&format!("revoke board bo --as-of {}", token.trim()));
    let after = ada.ask(&format!("feed board --since {}", before["cursor"].as_str().expect("a cursor")));
    let [written, revoked] = [before, after].map(|feed| feed["changes"][0]["time"].as_u64().expect("a time"));
    assert!(revoked >= written, "{revoked}");
}

#[test]
fn a_member_that_left_offline_can_send_its_removal_later() {
    for (first, state, rows) in
        [("leave board", "left it", 1), ("revoke board bo", "ended its membership", 0)]
    {
        let Pair { ada, bo, serving } = &Pair::closed();
        bo.ask("register put board/r last");
        bo.line(first).noted("leave board --tell ADDRESS");
        assert!(bo.line("status").fine().contains(state));
        bo.json(&["leave", "board", "--tell", &serving.address]);
        assert_eq!((member(ada, "bo"), &ada.ask("spaces")[0]["rows"]), (Value::Null, &json!(rows)));
    }
}

/// Regression: `leave --tell` failed if its own sync was the first to report the removal.
#[test]
fn a_member_that_was_removed_can_still_leave() {
    let Pair { ada, bo, serving } = &Pair::closed();
    ada.ask("revoke board bo");
    bo.json(&["leave", "board", "--tell", &serving.address]);
}

#[test]
fn output_names_members_and_invitations_can_be_cancelled() {
    let pair @ Pair { ada, bo, .. } = &Pair::closed();
    for line in ["log append board/g hello", "map put board/m k 1", "map rm board/m k"] {
        bo.ask(line);
    }
    bo.line("rename board here Eve").refused(1, "may not");
    bo.ask(&format!(
        "map put board/rejoin/names {} Eve",
        member(bo, "here")["device"].as_str().expect("a key")
    ));
    ada.ask("rename board bo Bodo");
    pair.meet().fine();
    assert_eq!(
        (member(ada, "Eve"), &member(bo, "Bodo")["device"]),
        (Value::Null, &ada.ask("peers")[0]["device"])
    );
    assert!(ada.line("log ls board/g").fine().ends_with("\tBodo\thello\n"));
    assert!(ada.line("feed board --since yesterday").fine().contains("m\tk\t1\t-\tBodo\t1"));
    ada.ask("map put board/m early 1");
    let time = UNIX_EPOCH.elapsed().expect("a clock").as_millis() + 1;
    ada.ask("diff Bodo");
    ada.ask("map put board/m late 1");
    assert!(ada.line(&format!("feed board --since {time}")).fine().starts_with("m\tlate\t-\t1\there\t"));

    let ticket = ada.line("ticket board --role read").fine();
    assert_eq!(ada.ask("invitations board")[0]["role"], "read");
    assert_eq!(ada.ask(&format!("invitations board --cancel {ticket}")), json!([]));
    let late = Home::empty();
    assert_eq!(late.run(&["join", &ticket, "--within", "0"]).code, 3);
    late.refused(&["sync", "board", &pair.serving.address], 1, "invitation");
}

/// Regression: the first twelve characters of an id were read as the whole id of another peer.
#[test]
fn voters_stay_when_listed_and_go_with_none() {
    let (home, voter) = (Home::with_space("board"), rejoin::PeerId::random().to_string());
    home.ask(&format!("voters board {voter}"));
    assert_eq!(home.ask("voters board"), json!([voter]));
    home.ask("voters board --none");
    assert_eq!(home.ask("voters board"), json!([]));
}

#[test]
fn a_peer_and_an_invitation_are_found_by_a_part_of_their_ids() {
    let pair @ Pair { ada, bo, .. } = &Pair::closed();
    // `join` ends with Bo's side of the handshake. Ada knows his device once her side has ended too.
    pair.meet().fine();
    let peer = ada.ask("peers")[0].take();
    let [id, key] = ["peer", "device"].map(|field| peer[field].as_str().expect("a text"));
    let end = &id[id.len() - 6..];
    for word in [&id[..12], end, &format!("12D3..{end}"), &key[..4]] {
        assert_eq!(ada.ask(&format!("diff {word}"))[0]["peer"], id, "{word}");
    }
    for word in [&key[..3], "nobody", &format!("0000..{end}")] {
        ada.line(&format!("diff {word}")).refused(2, "names no known peer");
    }
    assert!(ada.line(&format!("voters board {}", &id[..12])).err.contains("not the whole id"));
    bo.line("diff here").refused(1, "no peer has connected");

    ada.line("ticket board").fine();
    let invitation = ada.ask("invitations board")[0]["id"].take();
    let cancel = |part: &str| ada.line(&format!("--json invitations board --cancel {part}"));
    let invitation = invitation.as_str().expect("an id");
    for wrong in [&invitation[..7], "00000000"] {
        cancel(wrong).refused(2, "not an open invitation");
    }
    assert_eq!(cancel(&invitation[..8]).json(), json!([]));

    ada.ask("revoke board bo");
    ada.ask("register put board/r 1");
    let explained = ada.ask(&format!("explain board/r --peer {id}"));
    assert_eq!(explained[0]["rows"][0]["live"][0]["peers"][0]["state"], "removed");
    bo.line("forget board board").noted("still list this device");
}
