//! Describes workloads: their sizes, contenders and goals.
//!
//! To add a peer: a program in `src/bin/`, its name in [`MAPS`]. To add a workload: a function in the library's
//! `workload`, a section in [`mod@sections`].

mod sections;

pub(crate) use self::sections::sections;
use crate::Amount;
use crate::goal::{Better, Goal};
use crate::parts::Parts;

/// A workload.
pub(crate) struct Section {
    pub(crate) id: &'static str,
    pub(crate) title: &'static str,
    /// Describes the workload, with notes on individual contenders.
    pub(crate) about: &'static str,
    pub(crate) cases: Vec<Case>,
}

/// A workload in one size.
pub(crate) struct Case {
    pub(crate) label: &'static str,
    setting: Setting,
    pub(crate) contenders: Vec<Contender>,
    pub(crate) metrics: Vec<Metric>,
}

/// The numbers of a case.
#[derive(Clone, Copy)]
struct Setting {
    workload: &'static str,
    rows: usize,
    batch: usize,
    changed: usize,
    writes: usize,
    replicas: usize,
    values: &'static str,
}

/// A library or variant, and the program that measures it.
#[derive(Clone)]
pub(crate) struct Contender {
    pub(crate) name: &'static str,
    pub(crate) program: String,
    /// A suffix for the workload's name, which selects a variant.
    form: &'static str,
    log: bool,
}

/// A figure of a case.
pub(crate) struct Metric {
    /// The name in the programs' output.
    pub(crate) name: &'static str,
    /// The label in the report.
    pub(crate) label: &'static str,
    pub(crate) better: Better,
    pub(crate) goal: Goal,
    /// The contender that the goal applies to.
    pub(crate) who: &'static str,
    /// The reason to show if the goal is missed.
    pub(crate) why: &'static str,
    /// What bounds this figure, if it is a time in milliseconds.
    pub(crate) parts: Parts,
}

const BASE: Setting =
    Setting { workload: "W1", rows: 100_000, batch: 100, changed: 0, writes: 0, replicas: 1, values: "hex" };

/// Peers with a map.
const MAPS: [&str; 5] = ["automerge", "yrs", "loro", "crdts", "iroh-docs"];
const OURS: &str = "rejoin";
const ALONE: &str = "rejoin value";
const NO_LOG: &str = "rejoin, no log";
const CLOSED: &str = "rejoin, closed space";
const FILE: &str = "rejoin file";
const MEMORY: &str = "rejoin in memory";

impl Case {
    /// Returns the unique key of this case.
    pub(crate) fn key(&self) -> String {
        self.key_of(self.label)
    }

    /// Returns the key of another case of the same workload.
    pub(crate) fn key_of(&self, label: &str) -> String {
        format!("{} {label}", self.setting.workload)
    }

    /// The command line of a contender.
    pub(crate) fn words(&self, contender: &Contender, amount: Amount) -> Vec<String> {
        let Setting { workload, rows, batch, changed, writes, replicas, values } = self.setting;
        let tenth =
            |number: usize| if amount == Amount::Quick && number > 1000 { number / 10 } else { number };
        vec![
            format!("{workload}{}", contender.form),
            format!("rows={}", tenth(rows)),
            format!("batch={batch}"),
            format!("changed={changed}"),
            format!("writes={}", tenth(writes)),
            format!("replicas={replicas}"),
            format!("values={values}"),
            format!("log={}", u8::from(contender.log)),
        ]
    }
}

fn contender(name: &'static str) -> Contender {
    let program = format!("bench-{name}");
    let (program, form, log) = match name {
        OURS => (program, "", true),
        ALONE => ("bench-rejoin".into(), "-alone", true),
        NO_LOG => ("bench-rejoin".into(), "", false),
        CLOSED => ("bench-rejoin".into(), "-closed", true),
        FILE => ("bench-node".into(), "-file", true),
        _ => (program, "", true),
    };
    Contender { name, program, form, log }
}

fn node(name: &'static str, form: &'static str) -> Contender {
    Contender { name, program: "bench-node".into(), form, log: true }
}

fn with(ours: &[&'static str], peers: &[&'static str]) -> Vec<Contender> {
    ours.iter().chain(peers).map(|name| contender(name)).collect()
}

fn metric(name: &'static str, label: &'static str, better: Better, goal: Goal) -> Metric {
    Metric { name, label, better, goal, who: OURS, why: "", parts: &[] }
}

impl Metric {
    fn of(self, who: &'static str) -> Self {
        Self { who, ..self }
    }

    fn why(self, why: &'static str) -> Self {
        Self { why, ..self }
    }

    fn needs(self, parts: Parts) -> Self {
        Self { parts, ..self }
    }
}
