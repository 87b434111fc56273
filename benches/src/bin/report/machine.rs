//! Describes the hardware and the library versions of a run.

use std::process::Command;

/// The lock file, for the versions of the measured libraries.
const LOCK: &str = include_str!("../../../Cargo.lock");
const LORO: &str = include_str!("../../../loro/Cargo.toml");
const PEERS: [&str; 6] = ["automerge", "crdts", "diamond-types", "iroh-docs", "negentropy", "yrs"];
const BESIDES: [&str; 2] = ["redb", "libp2p"];

/// Lines of a list in Markdown.
pub(crate) fn facts() -> Vec<String> {
    let peers: Vec<String> = PEERS.iter().map(|peer| format!("{peer} {}", version(peer))).collect();
    let besides: Vec<String> = BESIDES.iter().map(|name| format!("{name} {}", version(name))).collect();
    vec![
        format!("Machine: {} cores, {}", cores(), processor()),
        format!("Date: {}, {}", output("date", &["-u", "+%Y-%m-%d"]), output("rustc", &["--version"])),
        format!("Peers: {}, loro {}", peers.join(", "), loro()),
        format!("Baselines: {}", besides.join(", ")),
    ]
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

fn processor() -> String {
    let text = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let field = |name: &str| {
        text.lines()
            .find_map(|line| line.strip_prefix(name))
            .map(|rest| rest.trim_start_matches([':', ' ', '\t']))
    };
    // Virtual machines report one name for several generations.
    let family = field("cpu family").map(|family| format!(" (family {family})"));
    format!("{}{}", field("model name").unwrap_or("unknown"), family.unwrap_or_default())
}

fn output(program: &str, words: &[&str]) -> String {
    let output = Command::new(program).args(words).output();
    output.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned()).unwrap_or_default()
}

/// The newest, if the lock file has several.
fn version(package: &str) -> &'static str {
    let start = format!("name = \"{package}\"\nversion = \"");
    LOCK.rsplit_once(&start).and_then(|(_, rest)| rest.split('"').next()).unwrap_or("?")
}

fn loro() -> &'static str {
    LORO.split_once("loro = \"=").and_then(|(_, rest)| rest.split('"').next()).unwrap_or("?")
}
