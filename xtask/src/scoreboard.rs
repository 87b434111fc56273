//! The report of a soak test: the number of cases, the findings, and a bound on the failure rate.
//!
//! N independent cases without a failure bound the failure rate by 3/N, at 95 % confidence. With failures, the bound is the
//! upper confidence limit of a Poisson count.

use std::fmt;
use std::time::Duration;

/// One kind of case. The order is that of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Row {
    Schedules,
    Events,
    SimulatedHours,
    Mixed,
    Seeds,
    Images,
    Flips,
    Executions,
}

impl Row {
    const ALL: [Self; 8] = [
        Self::Schedules,
        Self::Events,
        Self::SimulatedHours,
        Self::Mixed,
        Self::Seeds,
        Self::Images,
        Self::Flips,
        Self::Executions,
    ];

    const fn name(self) -> &'static str {
        match self {
            Self::Schedules => "simulated schedules",
            Self::Events => "simulated events",
            Self::SimulatedHours => "simulated hours",
            Self::Mixed => "schedules with the last release",
            Self::Seeds => "seeds for the property tests",
            Self::Images => "disk images after a power cut",
            Self::Flips => "stores with a flipped bit",
            Self::Executions => "new fuzz inputs",
        }
    }

    /// Whether the cases are statistically independent. Fuzz inputs and the events of one schedule are not.
    const fn is_independent(self) -> bool {
        matches!(self, Self::Schedules | Self::Mixed | Self::Images | Self::Flips)
    }
}

/// The totals and findings of a run.
#[derive(Debug)]
pub(crate) struct Board {
    commit: String,
    date: String,
    pub(crate) time: Duration,
    sums: [u64; Row::ALL.len()],
    findings: Vec<(Row, String)>,
}

impl Board {
    pub(crate) fn new(commit: String, date: String) -> Self {
        Self { commit, date, time: Duration::ZERO, sums: [0; Row::ALL.len()], findings: Vec::new() }
    }

    pub(crate) fn add(&mut self, row: Row, count: u64) {
        self.sums[row as usize] += count;
    }

    pub(crate) fn found(&mut self, row: Row, what: &str) {
        println!("found: {what}");
        self.findings.push((row, what.to_owned()));
    }

    pub(crate) const fn findings(&self) -> usize {
        self.findings.len()
    }
}

impl fmt::Display for Board {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "# Soak report\n")?;
        writeln!(
            out,
            "Copy this table to docs/testing.md. The failure rate is an upper bound at 95 % confidence.\n"
        )?;
        let hours = self.time.as_secs_f64() / 3600.0;
        writeln!(out, "{}, commit {}, {hours:.2} hours.\n", self.date, self.commit)?;
        writeln!(out, "| cases | count | findings | failure rate |\n|---|---|---|---|")?;
        for row in Row::ALL {
            let count = self.sums[row as usize];
            let found = self.findings.iter().filter(|(of, _)| *of == row).count();
            let bound = match (row.is_independent(), count) {
                (true, 1..) => format!("below {:.1e}", upper(found) / f64_of(count)),
                _ => String::new(),
            };
            writeln!(out, "| {} | {} | {found} | {bound} |", row.name(), grouped(count))?;
        }
        for (row, what) in &self.findings {
            write!(out, "\n- {}: {what}", row.name())?;
        }
        if !self.findings.is_empty() {
            writeln!(out)?;
        }
        Ok(())
    }
}

/// Returns the upper 95 % confidence limit for the mean of a Poisson count.
fn upper(found: usize) -> f64 {
    const EXACT: [f64; 6] = [3.0, 4.75, 6.30, 7.76, 9.16, 10.52];
    // Beyond the table, use a slight overestimate.
    EXACT.get(found).copied().unwrap_or_else(|| {
        let found = f64_of(found as u64);
        found + 2.3 * (found + 1.0).sqrt()
    })
}

/// Converts a count, saturating at `u32::MAX`.
fn f64_of(count: u64) -> f64 {
    u32::try_from(count).map_or_else(|_| f64::from(u32::MAX), f64::from)
}

/// Formats a count with a space between thousands.
fn grouped(count: u64) -> String {
    let digits = count.to_string();
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(' ');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_report_lists_totals_and_findings() {
        let mut board = Board::new("abc".into(), "2026-01-02".into());
        board.time = Duration::from_secs(5400);
        board.add(Row::Schedules, 2_000);
        board.add(Row::Schedules, 1_000);
        board.add(Row::Images, 100);
        board.found(Row::Images, "it is wrong");
        let text = board.to_string();
        for line in [
            "2026-01-02, commit abc, 1.50 hours.",
            "| simulated schedules | 3 000 | 0 | below 1.0e-3 |",
            "| disk images after a power cut | 100 | 1 | below 4.8e-2 |",
            "| new fuzz inputs | 0 | 0 |  |",
            "- disk images after a power cut: it is wrong",
        ] {
            assert!(text.lines().any(|there| there == line), "{line} is not in\n{text}");
        }
        assert_eq!(board.findings(), 1);
    }

    #[test]
    fn bounds_rise_and_thousands_are_grouped() {
        assert!((0..50).all(|found| upper(found) < upper(found + 1)));
        assert_eq!([0, 999, 1_000, 12_345_678].map(grouped), ["0", "999", "1 000", "12 345 678"]);
    }
}
