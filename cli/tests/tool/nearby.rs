//! Devices on one network find each other with a ticket that has no address. Each device runs in its own network namespace.

use std::process::Command;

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
here serve > "$FOLDER/said-here" &
there serve > "$FOLDER/said-there" &
until [ "$(there counter get board/likes)" = 3 ]; do sleep 0.1; done
there counter add board/likes 4 > "$FOLDER/said"
until [ "$(here counter get board/likes)" = 7 ]; do sleep 0.1; done
echo met
"#;

#[test]
fn devices_on_one_network_find_each_other_without_an_address() {
    if !works_alone(&["ip", "link"]) {
        return rejoin_testkit::skip("`unshare` cannot make namespaces here, or `ip` (iproute2) is missing");
    }
    let home = Home::empty();
    let mut machines = Command::new("timeout");
    machines.arg(PATIENCE.as_secs().to_string()).arg("unshare").args(ALONE).args(["sh", "-c", MACHINES]);
    machines.env("REJOIN", env!("CARGO_BIN_EXE_rejoin")).env("FOLDER", home.folder());
    let output = machines.output().expect("runs");
    assert_eq!(String::from_utf8_lossy(&output.stdout), "met\n", "{output:?}");
}
