//! The page: a summary against the goals, then a table for each workload.

use std::fmt::Write;

use crate::Amount;
use crate::goal::{Better, Goal, human};
use crate::machine;
use crate::plan::{Case, Metric, Section};
use crate::run::Outcomes;

impl Goal {
    /// Returns the figure that meets the goal, or `None` if there is nothing to compare with.
    fn bound(self, better: Better, (case, name): (&Case, &str), outcomes: &Outcomes) -> Option<f64> {
        match self {
            Self::None => None,
            Self::Figure(bound) => Some(bound),
            Self::Times(times, of) => Some(times * outcomes.figure(&case.key(), of, name)?),
            Self::Steady(times, label) => {
                let before = outcomes.figure(&case.key_of(label), "rejoin", name)?;
                Some(if better == Better::Less { before * times } else { before / times })
            }
        }
    }

    /// Whether `figure` meets the goal, or `None` if there is nothing to compare with.
    fn is_met(
        self,
        figure: f64,
        better: Better,
        (case, name): (&Case, &str),
        outcomes: &Outcomes,
    ) -> Option<bool> {
        let bound = self.bound(better, (case, name), outcomes)?;
        Some(if better == Better::Less { figure <= bound } else { figure >= bound })
    }
}

const HEAD: &str = "\
# Benchmarks

This page compares rejoin with other libraries, its *peers*. Each runs the same workload in its own process, in one run.
Unless noted, a row has a key of 16 hexadecimal characters and a value of 32 (48 bytes, 24 of entropy).
[Limits and costs](limits.md#costs) has figures for complete nodes.

`cargo xtask bench` generates this page. `--only W5` runs one workload, and `--quick` uses a tenth of the rows.

";

const METHOD: &str = "
Times are CPU time unless noted: the median of up to 21 rounds, in which the libraries take turns. A library gets no new round after six seconds.
The times are accurate to about 30 %.
A virtual machine's speed can vary twofold, so compare times within one row only. The allocator counts the heap.
Ratios also depend on the processor: W1 with 100 rows reached 2.1 x yrs on an AMD EPYC of family 25, and 1.0 x on an Intel Xeon at 2 GHz.
On an EPYC of family 23, W1 with 100 rows and W2 missed their goals by up to 14 %.
On an EPYC of family 25, single rounds of W8 gave 1.7 to 3.0 M writes/s, and those of crdts 1.9 to 3.4 M.
Absolute goals depend on the machine's speed. The merge of W3, the rate of bulk, the time of import and the median of W13 meet their goals only in some runs.
Bytes and messages are exact. Each program verifies its result, by reading all rows back or comparing both replicas.

`rejoin` is the engine with signatures, hashes and its log. `rejoin value` is the same data type without an engine.
";

const BOUNDS: &str = "
## Lower bounds

The sync protocol requires the parts below. Each is measured alone, with the libraries that rejoin uses.
Their sum is the time of an engine that does nothing else. It varies with the machine's speed, so a sum near a goal does not rule that goal out.
Times are milliseconds.

| workload | what | parts | sum | goal | rejoin |
|---|---|---|--:|--:|--:|
";

const MISSING: &str = "
## Features

| | signatures | built-in storage | no tombstones | sync verifies equality | sync sends only differences | history |
|---|---|---|---|---|---|---|
| rejoin | yes, each commit | yes (redb) | yes | yes, by root | yes | no; a bounded log |
| rejoin value | no | no | yes | no | no: a delta lists what is live | no |
| automerge | no (changes are hashed) | no | no, keeps all | by heads | nearly (Bloom filters) | yes |
| yrs | no | no | a range | no | yes, and all deletions | some |
| loro | no | no | no, keeps all | by versions | yes | yes |
| crdts | no | no | yes | no | no: the whole state | no |
| iroh-docs | yes, each entry | yes (redb) | no, an empty entry | by fingerprint | yes | no |
| negentropy | no | no | | by fingerprint | yes, in rounds | no |

The [README of the npm package](../wasm/npm/README.md#size-and-loading) has its size (W10). A mesh of a thousand nodes (W14) is not
measured here.
";

/// Returns the whole page in Markdown.
pub(crate) fn page(sections: &[Section], outcomes: &Outcomes, amount: Amount) -> String {
    let mut page = HEAD.to_owned();
    for fact in machine::facts() {
        let _ = writeln!(page, "* {fact}");
    }
    if outcomes.is_resumed {
        page.push_str("* Measured in several parts on one day, under other load\n");
    }
    if amount == Amount::Quick {
        page.push_str(
            "* **A quick run**: a tenth of the rows, fewer rounds. Goals are those of the full one.\n",
        );
    }
    page.push_str(METHOD);
    page.push_str(&summary(sections, outcomes));
    page.push_str(&lower_bounds(sections, outcomes));
    let pictured = sections.len() > 1;
    for section in sections {
        page.push_str(&table(section, outcomes));
        if let Some((title, file)) = crate::plot::picture(section.id).filter(|_| pictured) {
            let _ = writeln!(page, "\n![{title}]({file})");
        }
    }
    page.push_str(MISSING);
    page
}

/// Returns the peer with the best figure for a metric.
fn best<'a>(case: &'a Case, metric: &Metric, outcomes: &Outcomes) -> Option<(&'a str, f64)> {
    let peers = case.contenders.iter().filter(|contender| !contender.name.starts_with("rejoin"));
    let figures =
        peers.filter_map(|peer| Some((peer.name, outcomes.figure(&case.key(), peer.name, metric.name)?)));
    match metric.better {
        Better::Less => figures.min_by(|a, b| a.1.total_cmp(&b.1)),
        Better::More => figures.max_by(|a, b| a.1.total_cmp(&b.1)),
    }
}

fn verdict(met: Option<bool>) -> &'static str {
    match met {
        Some(true) => "met",
        Some(false) => "**missed**",
        None => "",
    }
}

fn summary(sections: &[Section], outcomes: &Outcomes) -> String {
    let mut text = "\n## Goals\n\n\
        | workload | what | rejoin | best peer | rejoin / best | goal | |\n|---|---|--:|--:|--:|---|---|\n"
        .to_owned();
    let mut reasons: Vec<(&str, String)> = Vec::new();
    for (section, case, metric) in goals(sections) {
        let Some(figure) = outcomes.figure(&case.key(), metric.who, metric.name) else { continue };
        let met = metric.goal.is_met(figure, metric.better, (case, metric.name), outcomes);
        let peer = best(case, metric, outcomes);
        let best = peer.map_or(String::new(), |(name, value)| format!("{name} {}", human(value)));
        let ratio = peer.filter(|peer| peer.1 > 0.0);
        let ratio = ratio.map_or(String::new(), |peer| format!("{} x", human(figure / peer.1)));
        let who = if metric.who == "rejoin" { String::new() } else { format!(" ({})", metric.who) };
        let mut goal = metric.goal.words(metric.better);
        // A goal may name another contender than the best one.
        if let Goal::Times(_, of) = metric.goal
            && peer.is_none_or(|(best, _)| best != of)
            && let Some(other) = outcomes.figure(&case.key(), of, metric.name).filter(|other| *other > 0.0)
        {
            let _ = write!(goal, " (reached: {} x)", human(figure / other));
        }
        let (id, label, case) = (section.id, metric.label, case.label);
        let _ = writeln!(
            text,
            "| {id} | {label}, {case}{who} | {} | {best} | {ratio} | {goal} | {} |",
            human(figure),
            verdict(met)
        );
        if met == Some(false) && !metric.why.is_empty() {
            match reasons.iter_mut().find(|(why, _)| *why == metric.why) {
                Some((_, places)) if places.contains(&format!("{id} {label}")) => {}
                Some((_, places)) => places.push_str(&format!(", {id} {label}")),
                None => reasons.push((metric.why, format!("{id} {label}"))),
            }
        }
    }
    if !reasons.is_empty() {
        text.push_str("\nReasons for the missed goals:\n\n");
    }
    for (why, places) in reasons {
        let _ = writeln!(text, "* {places}: {why}.");
    }
    text
}

fn lower_bounds(sections: &[Section], outcomes: &Outcomes) -> String {
    let rows = goals(sections).filter_map(|(section, case, metric)| {
        let (parts, least) =
            crate::parts::sum(metric.parts, |[case, who, name]| outcomes.figure(case, who, name))?;
        let goal = metric.goal.bound(metric.better, (case, metric.name), outcomes)?;
        let figure = outcomes.figure(&case.key(), metric.who, metric.name)?;
        let times = [least, goal, figure].map(human).join(" | ");
        Some(format!("| {} | {}, {} | {parts} | {times} |\n", section.id, metric.label, case.label))
    });
    let rows: String = rows.collect();
    if rows.is_empty() { rows } else { format!("{BOUNDS}{rows}") }
}

/// Every figure that has a goal.
fn goals(sections: &[Section]) -> impl Iterator<Item = (&Section, &Case, &Metric)> {
    let cases = sections.iter().flat_map(|section| section.cases.iter().map(move |case| (section, case)));
    let all =
        cases.flat_map(|(section, case)| case.metrics.iter().map(move |metric| (section, case, metric)));
    all.filter(|(_, _, metric)| metric.goal != Goal::None)
}

fn table(section: &Section, outcomes: &Outcomes) -> String {
    let mut names: Vec<&str> = Vec::new();
    for contender in section.cases.iter().flat_map(|case| &case.contenders) {
        if !names.contains(&contender.name) {
            names.push(contender.name);
        }
    }
    let mut text = format!("\n## {}: {}\n\n{}\n\n| |", section.id, section.title, section.about);
    names.iter().for_each(|name| text.push_str(&format!(" {name} |")));
    text.push_str(" goal |\n|---|");
    names.iter().for_each(|_| text.push_str("--:|"));
    text.push_str("---|\n");
    for case in &section.cases {
        for (index, metric) in case.metrics.iter().enumerate() {
            // Two contenders can share a goal, and then share a row.
            if case.metrics[..index].iter().any(|before| before.name == metric.name) {
                continue;
            }
            let _ = write!(text, "| {}, {} |", case.label, metric.label);
            let cells = names.iter().map(|name| cell(case, name, metric, outcomes));
            cells.for_each(|cell| text.push_str(&format!(" {cell} |")));
            let _ = writeln!(text, " {} |", metric.goal.words(metric.better));
        }
    }
    text
}

fn cell(case: &Case, name: &str, metric: &Metric, outcomes: &Outcomes) -> String {
    let takes_part = case.contenders.iter().any(|contender| contender.name == name);
    match outcomes.figure(&case.key(), name, metric.name) {
        Some(figure) => human(figure),
        None if takes_part => outcomes.trouble(&case.key(), name).unwrap_or_default().to_owned(),
        None => String::new(),
    }
}
