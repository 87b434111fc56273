//! Devices find each other on one network, without an address or by a host name. They run in network namespaces.

use std::process::Command;
use std::time::Duration;

use crate::internet::{ALONE, works_alone};
use crate::support::{Home, PATIENCE};

const MACHINES: &str = r#"
set -eu
mount -t tmpfs tmpfs /run
ip netns add other
ip link add here type veth peer name there netns other
ip address add 10.9.0.1/24 dev here
ip link set here up
ip -n other address add 10.9.0.2/24 dev there
ip -n other link set there up

here() { "$REJOIN" --data "$FOLDER/here" "$@"; }
there() { ip netns exec other "$REJOIN" --data "$FOLDER/there" "$@"; }

ticket=$(here new board | tail -n 1)
here counter add board/likes 3 > "$FOLDER/said"
there join "$ticket" > "$FOLDER/said"
export REJOIN_LOG=libp2p_mdns=info
for side in here there; do $side serve --log text > "$FOLDER/said-$side" 2> "$FOLDER/log-$side" & done
until [ "$(there counter get board/likes)" = 3 ]; do sleep 0.1; done
there counter add board/likes 4 > "$FOLDER/said"
until [ "$(here counter get board/likes)" = 7 ]; do sleep 0.1; done
echo met
"#;

/// Two pairs of devices. The switch connects the pairs only after each pair has synced.
const PAIRS: &str = r#"
set -eu
mount -t tmpfs tmpfs /run
ip link add name switch up type bridge
on() { name=$1; shift; ip netns exec "n${name#?}" "$REJOIN" --data "$FOLDER/$name" "$@"; }
wait_for() { until [ "$(on "$1" counter get board/likes)" = "$2" ]; do sleep 0.2; done; }

for n in 1 2; do
  ip netns add "n$n"
  ip link add "port$n" up type veth peer name eth netns "n$n"
  ip -n "n$n" address add "10.9.0.$n/24" dev eth
  ip -n "n$n" link set eth up
  ip -n "n$n" link set lo up
done
ticket=$(on a1 new board | tail -n 1)
for name in b1 a2 b2; do on $name join "$ticket" > "$FOLDER/said"; done
for n in 1 2; do on "a$n" counter add board/likes $n > "$FOLDER/said"; done
for name in a1 b1 a2 b2; do
  on $name serve > "$FOLDER/said-$name" &
  until [ -s "$FOLDER/said-$name" ]; do sleep 0.1; done
done
for n in 1 2; do wait_for "b$n" $n; done
for n in 1 2; do ip link set "port$n" master switch; done
wait_for b1 3
echo met
"#;

/// A device starts without a name server. The name of its hubs becomes known later; one hub has TCP, the other WebSocket.
/// The name's first IP address is silent for TCP, and refuses WebSocket.
const NAMES: &str = r#"
set -eu
ip link set lo up
export RESOLV_MULTI=on
for file in resolv.conf hosts; do
  echo > "$FOLDER/$file"
  mount --bind "$FOLDER/$file" "/etc/$file"
done
on() { name=$1; shift; "$REJOIN" --data "$FOLDER/$name" "$@"; }
serve() {
  name=$1; shift
  "$REJOIN" --data "$FOLDER/$name" serve --no-mdns "$@" > "$FOLDER/said-$name" &
  until [ -s "$FOLDER/said-$name" ]; do kill -0 $!; sleep 0.1; done
}

ticket=$(on laptop new board | tail -n 1)
for name in tcp ws; do
  on $name join "$ticket" > "$FOLDER/said"
  on $name counter add board/likes 1 > "$FOLDER/said"
done
serve laptop --peer /dns4/hub.test/tcp/7001 --peer /dns/hub.test/tcp/7002/ws
on laptop sync board /dns4/hub.test/tcp/7001 2>&1 | grep -q "cannot find the host hub.test"
serve silent --listen /ip4/127.0.0.2/tcp/7001
kill -STOP $!
serve tcp --listen /ip4/127.0.0.3/tcp/7001
serve ws --listen /ip4/127.0.0.3/tcp/7002/ws
printf '%s hub.test\n' 127.0.0.2 127.0.0.3 127.0.0.4 > "$FOLDER/hosts"
until [ "$(on laptop counter get board/likes)" = 2 ]; do sleep 0.1; done
echo met
"#;

/// Two devices sync over a cable. Both also join a wireless network, and then the cable is pulled.
const SECOND_NETWORK: &str = r#"
found() {
  for side in here there; do
    until [ "$(grep -c "discovered peer.*/$1" "$FOLDER/log-$side")" -ge "$2" ]; do sleep 0.1; done
  done
}
found 10.9.0 3
ip link add air up type veth peer name air netns other
ip -n other link set air up
ip address add 10.9.1.1/24 dev air
ip -n other address add 10.9.1.2/24 dev air
found 10.9.1 3
ip link delete here
there counter add board/likes 1 > "$FOLDER/said"
until [ "$(here counter get board/likes)" = 8 ]; do sleep 0.2; done
"#;

/// A device has the networks of some containers, and gets its real address last.
const CONTAINERS: &str = r#"
set -eu
mount -t tmpfs tmpfs /run
for n in 17 18 19; do
  ip link add "inner$n" up type bridge
  ip address add "172.$n.0.9/16" dev "inner$n"
done
"$REJOIN" --data "$FOLDER/inviter" new board > "$FOLDER/said"
"$REJOIN" --data "$FOLDER/inviter" serve --no-mdns > "$FOLDER/served" &
until [ -s "$FOLDER/served" ]; do sleep 0.1; done
ip netns add guest
ip link add eth up type veth peer name eth netns guest
ip -n guest link set eth up
ip -n guest address add 192.168.1.3/24 dev eth
ip address add 192.168.1.2/24 dev eth
ip route add default via 192.168.1.1
until "$REJOIN" --data "$FOLDER/inviter" --json status | grep -q 192.168.1.2; do sleep 0.1; done
ticket=$("$REJOIN" --data "$FOLDER/inviter" ticket board)
ip netns exec guest "$REJOIN" --data "$FOLDER/guest" join --wait --within 30 "$ticket" > "$FOLDER/said"
"$REJOIN" --data "$FOLDER/inviter" fleet begin --name first > "$FOLDER/said"
"$REJOIN" --data "$FOLDER/inviter" --json fleet status | grep -q 192.168.1.2
echo met
"#;

fn check_meeting(script: &str) {
    check_meeting_within(script, PATIENCE);
}

fn check_meeting_within(script: &str, time: Duration) {
    if !works_alone(&["ip", "link"]) {
        return rejoin_testkit::skip("`unshare` cannot make namespaces here, or `ip` (iproute2) is missing");
    }
    let home = Home::empty();
    let mut machines = Command::new("timeout");
    // `unshare` ignores the usual signal.
    machines.arg("--signal=KILL");
    machines.arg(time.as_secs().to_string()).arg("unshare").args(ALONE).args(["sh", "-c", script]);
    machines.env("REJOIN", env!("CARGO_BIN_EXE_rejoin")).env("FOLDER", home.folder());
    let output = machines.output().expect("runs");
    assert_eq!(String::from_utf8_lossy(&output.stdout), "met\n", "{output:?}");
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn devices_on_one_network_find_each_other_without_an_address() {
    check_meeting(MACHINES);
}

/// Regression: the addresses of a second network were dropped while the peer was connected, and never found again.
#[test]
fn devices_move_to_their_second_network_when_the_first_is_gone() {
    // Two searches, the dead link and a failed dial may take ten seconds each.
    check_meeting_within(&[MACHINES, SECOND_NETWORK].concat(), 2 * PATIENCE);
}

/// Regression: a ticket named the first addresses that the system had reported, such as those of Docker's bridges.
#[test]
fn tickets_and_fleets_name_the_network_of_the_default_route() {
    check_meeting(CONTAINERS);
}

/// Regression: a device that had found any other device searched again only after five minutes. Until then, it did not find the
/// devices that it had missed.
#[test]
fn devices_that_have_missed_each_other_search_again() {
    check_meeting(PAIRS);
}

/// Regression: a node did not start if no name server was set, as on a laptop without a network. A running node never read the
/// settings again.
#[test]
fn a_device_that_starts_offline_finds_its_hubs_by_name_later() {
    check_meeting(NAMES);
}
