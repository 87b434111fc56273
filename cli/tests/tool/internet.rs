//! A small internet in network namespaces: two public servers, and two homes with a router and a device each.
//!
//! Only commands that use the network have to run in there. The others reach a running node through its socket file.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use serde_json::Value;

use crate::support::{Home, PATIENCE, program, wait_for};

/// The options of `unshare` for a script whose processes all end with it.
pub(crate) const ALONE: &[&str] =
    &["--map-root-user", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"];

/// Builds the network. Then it runs each line of its input, which prints one line.
const WIRING: &str = r#"
set -eu
mount -t tmpfs tmpfs /run
ip link add name switch type bridge
ip link set switch up
machine() { ip netns add "$1"; ip -n "$1" link set lo up; }
address() { ip -n "$1" address add "$3/24" dev "$2"; ip -n "$1" link set "$2" up; }
public() {
  machine "$1"
  ip link add "to-$1" type veth peer name wan netns "$1"
  ip link set "to-$1" master switch up
  address "$1" wan "198.51.100.$2"
}
home() {
  public "r$1" "$2"
  machine "$1"
  ip -n "r$1" link add name lan type veth peer name eth netns "$1"
  address "r$1" lan "192.168.$2.1"
  address "$1" eth "192.168.$2.2"
  ip -n "$1" route add default via "192.168.$2.1"
  ip netns exec "r$1" sh -c 'echo 1 > /proc/sys/net/ipv4/ip_forward'
  # A router must also drop packets for itself. Otherwise it answers a punch that comes early with a reset.
  ip netns exec "r$1" nft "
    add table ip router
    add chain ip router out { type nat hook postrouting priority 100; }
    add rule ip router out oifname wan meta l4proto { tcp, udp } masquerade $PORTS
    add chain ip router in { type filter hook prerouting priority 0; }
    add rule ip router in iifname wan ct state new drop"
}
public hub 1
public spare 2
home ada 11
home bo 12
echo ready
while read -r line; do eval "$line"; done
"#;

pub(crate) struct Internet {
    shell: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

/// A `rejoin serve` in there.
pub(crate) struct Served {
    pub(crate) home: Home,
    process: String,
}

/// Whether a command works in namespaces of its own. Some systems do not allow unprivileged ones.
pub(crate) fn works_alone(command: &[&str]) -> bool {
    Command::new("unshare").args(ALONE).args(command).output().is_ok_and(|ran| ran.status.success())
}

impl Internet {
    /// `ports` are the options of the routers' `masquerade`. Skips the test if this machine cannot do it.
    pub(crate) fn new(ports: &str) -> Option<Self> {
        if !works_alone(&["sh", "-c", "ip link && nft list ruleset"]) {
            rejoin_testkit::skip("`unshare` cannot make namespaces here, or iproute2 or nftables is missing");
            return None;
        }
        let mut shell = Command::new("unshare");
        shell.args(ALONE).args(["sh", "-c", WIRING]).env("PORTS", ports).env("REJOIN", program());
        let mut shell = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it ran just now");
        let (input, output) = (shell.stdin.take().expect("piped"), shell.stdout.take().expect("piped"));
        let mut internet = Self { shell, input, output: BufReader::new(output) };
        assert_eq!(internet.answer(), "ready");
        Some(internet)
    }

    fn answer(&mut self) -> String {
        let mut line = String::new();
        self.output.read_line(&mut line).expect("text");
        line.trim_end().to_owned()
    }

    fn ask(&mut self, line: &str) -> String {
        writeln!(self.input, "{line}").expect("the shell runs");
        self.answer()
    }

    /// Starts `serve` on a machine, and waits until it listens.
    pub(crate) fn serve(&mut self, machine: &str, home: Home, options: &str) -> Served {
        let (data, said) = (home.data().display(), home.folder().join("said"));
        let serve = format!("ip netns exec {machine} \"$REJOIN\" --data '{data}' serve --no-mdns {options}");
        let process = self.ask(&format!("{serve} > '{}' & echo $!", said.display()));
        let served = Served { home, process };
        served.address("");
        served
    }

    /// Runs a command on a machine where no node runs, and returns its JSON.
    pub(crate) fn run(&mut self, machine: &str, home: &Home, line: &str) -> Value {
        let (data, seconds) = (home.data().display(), PATIENCE.as_secs());
        let command =
            format!("ip netns exec {machine} timeout {seconds} \"$REJOIN\" --data '{data}' --json {line}");
        let said = self.ask(&format!("echo $({command} 2>&1)"));
        serde_json::from_str(&said).unwrap_or_else(|_| panic!("`{line}` says: {said}"))
    }

    /// SIGKILL.
    pub(crate) fn kill(&mut self, served: &Served) {
        let process = &served.process;
        assert_eq!(self.ask(&format!("kill -KILL {process}; wait {process} 2> /dev/null || echo $?")), "137");
    }

    /// Limits what a public machine sends to 50 kB a second.
    pub(crate) fn slow_down(&mut self, machine: &str) {
        let limit =
            format!("tc -n {machine} qdisc add dev wan root tbf rate 400kbit burst 16kb latency 200ms");
        assert_eq!(self.ask(&format!("{limit} && echo slow")), "slow");
    }

    /// The bytes that a public machine has received and sent, with all headers.
    pub(crate) fn bytes(&mut self, machine: &str) -> u64 {
        let link: Value =
            serde_json::from_str(&self.ask(&format!("ip -n {machine} -s -j link show wan"))).expect("JSON");
        ["rx", "tx"].iter().map(|way| link[0]["stats64"][way]["bytes"].as_u64().expect("a count")).sum()
    }
}

impl Drop for Internet {
    fn drop(&mut self) {
        let _ = self.shell.kill();
        let _ = self.shell.wait();
    }
}

impl Served {
    /// Waits until the node prints an address that contains `part`.
    pub(crate) fn address(&self, part: &str) -> String {
        let mut found = None;
        wait_for(&format!("an address with `{part}`"), || {
            let said = std::fs::read_to_string(self.home.folder().join("said")).unwrap_or_default();
            let events = said.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
            found = events
                .filter_map(|event| Some(event["addr"].as_str()?.to_owned()))
                .find(|it| it.contains(part));
            found.is_some()
        });
        found.expect("it was printed")
    }
}
