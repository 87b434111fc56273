//! The metrics of a node, in the text format of Prometheus.
//!
//! Values are read on request. The only label is `space`, the first eight digits of the space's id. The full id would
//! let a reader join, and labels by key, user or peer would create too many series. Times are timestamps and not ages,
//! so an alert keeps firing when a node stops answering.

use std::fmt::Write;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use super::catalog::Phase;
use crate::{Asleep, Node, Peer, Space, Status};

/// A node whose spaces sleep has one series for all of them if it has more than this many.
const LABELLED: usize = 1000;
const ALL: &str = "all";

/// The Prometheus type of a metric.
#[derive(Clone, Copy)]
enum Type {
    Counter,
    Gauge,
}

use Type::{Counter, Gauge};

/// Name, type, help text and the function that reads the value. `None` produces no sample.
type Metric<T> = (&'static str, Type, &'static str, fn(&T) -> Option<f64>);

/// The figures of a space, or of many sleeping ones. An awake space has no `status` if its store cannot be read.
#[derive(Default)]
struct Figures {
    label: String,
    status: Option<Status>,
    asleep: Option<Asleep>,
    incidents: u64,
}

/// Counts that outlast the sleep of a space, so that sums never go down.
#[derive(Default)]
pub(super) struct Totals {
    wakes: AtomicU64,
    /// The sum for each of [`OF_SPACES`] when spaces fell asleep. Only those of counters are read.
    sums: Mutex<[f64; OF_SPACES.len()]>,
}

impl Totals {
    pub(super) fn count_wake(&self) {
        self.wakes.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn add(&self, status: &Status, incidents: u64) {
        let figures = Figures { status: Some(status.clone()), incidents, ..Figures::default() };
        for (sum, (.., value)) in
            self.sums.lock().unwrap_or_else(PoisonError::into_inner).iter_mut().zip(OF_SPACES)
        {
            *sum += value(&figures).unwrap_or_default();
        }
    }
}

#[rustfmt::skip]
const OF_SPACES: &[Metric<Figures>] = &[
    ("rejoin_store_failed", Gauge, "1 when the store of the space cannot be read or written any more.",
        |figures| Some(f64::from(u8::from(figures.status.is_none() && figures.asleep.is_none())))),
    ("rejoin_commit_failures_total", Counter, "Commits that failed on the disk. Their changes are lost, and the writers got an error.",
        |figures| of(figures, |status| status.stats.commits_failed)),
    ("rejoin_incidents_total", Counter, "Events that an operator may want to know about; `rejoin serve` prints each.",
        |figures| whole(figures.incidents)),
    ("rejoin_rows", Gauge, "Live rows.",
        |figures| of(figures, |status| status.rows).or_else(|| whole(figures.asleep?.rows))),
    ("rejoin_staged_rows", Gauge, "Rows that an unfinished bulk sync has fetched; they stay invisible until it ends.",
        |figures| of(figures, |status| status.staged)),
    ("rejoin_unsynced_changes", Gauge, "Changes of this device that no other one is known to have on its disk.",
        |figures| of(figures, |status| status.unsynced).or_else(|| whole(figures.asleep?.unsynced))),
    ("rejoin_unsynced_since_timestamp_seconds", Gauge, "When the oldest of those changes was made; missing when there is none.",
        |figures| figures.status.as_ref().map_or_else(|| figures.asleep?.unsynced_since, |status| status.unsynced_since).map(seconds)),
    ("rejoin_peers_connected", Gauge, "Devices with this space that are connected.",
        |figures| peers(figures, |peer| peer.online)),
    ("rejoin_peers_in_sync", Gauge, "Connected devices that are proven to hold the same data.",
        |figures| peers(figures, |peer| peer.online && peer.in_sync)),
    ("rejoin_peers_missing", Gauge, "Devices that keep this space, were in sync since the node started, and are now connected to no reachable peer.",
        |figures| peers(figures, |peer| peer.keeps && !peer.online && peer.proven_at.is_some() && peer.seen_by == 0)),
    ("rejoin_proven_timestamp_seconds", Gauge, "When another device last proved that it holds the same data; missing before the first time.",
        |figures| figures.status.as_ref()?.peers.iter().filter_map(|peer| peer.proven_at).max().map(seconds)),
    ("rejoin_written_changes_total", Counter, "Changes made here.",
        |figures| of(figures, |status| status.stats.writes)),
    ("rejoin_received_changes_total", Counter, "Changes received from peers as deltas.",
        |figures| of(figures, |status| status.stats.deltas_from_sync + status.stats.deltas_from_gossip)),
    ("rejoin_bulk_syncs_total", Counter, "Bulk syncs received because this device was too far behind for deltas.",
        |figures| of(figures, |status| status.stats.bulk_committed)),
    ("rejoin_received_bytes_total", Counter, "Bytes received for this space, without encryption overhead.",
        |figures| of(figures, |status| status.bytes_in)),
    ("rejoin_sent_bytes_total", Counter, "Bytes sent for this space, without encryption overhead.",
        |figures| of(figures, |status| status.bytes_out)),
];

#[rustfmt::skip]
const OF_NODE: &[Metric<Node>] = &[
    ("rejoin_spaces", Gauge, "Spaces of this node that can be used.",
        |node| whole((node.open_spaces().len() + node.asleep().spaces) as u64)),
    ("rejoin_sleeping_spaces", Gauge, "Spaces whose stores are closed until they are used; missing unless spaces sleep.",
        |node| node.sleeps().then(|| node.asleep().spaces as f64)),
    ("rejoin_unindexed_spaces", Gauge, "Sleeping spaces that the index lacks, and that wait for their turn to be read.",
        |node| node.sleeps().then(|| node.asleep().unindexed as f64)),
    ("rejoin_wakes_total", Counter, "Stores that were opened for a sleeping space.",
        |node| node.sleeps().then(|| node.0.stores.totals.wakes.load(Ordering::Relaxed) as f64)),
    ("rejoin_unusable_spaces", Gauge, "Spaces of this node whose files could not be opened.",
        |node| whole(node.unusable().len() as u64)),
    ("rejoin_quarantined_files", Gauge, "Damaged files in quarantine; `rejoin salvage` reads what they hold.",
        |node| whole(node.quarantined().len() as u64)),
    ("rejoin_devices_limit", Gauge, "How many devices that dial in may be connected at a time.",
        |node| whole(node.network()?.capacity().borrow().limit as u64)),
    ("rejoin_devices_connected", Gauge, "Devices that have dialled in and have a place.",
        |node| whole(node.network()?.capacity().borrow().connected as u64)),
    ("rejoin_devices_waiting", Gauge, "Devices that wait for their turn because the node is full.",
        |node| whole(node.network()?.capacity().borrow().waiting as u64)),
];

impl Node {
    /// Returns the metrics of `rejoin serve --metrics` in the text format of Prometheus, for your own `/metrics` route.
    ///
    /// All names start with `rejoin_`, so the text can be appended to other metrics. [`Space::status`] has the figures
    /// as numbers.
    pub fn metrics(&self) -> String {
        // Read first: a space that falls asleep now must not count twice.
        let earlier = *self.0.stores.totals.sums.lock().unwrap_or_else(PoisonError::into_inner);
        let awake = if self.sleeps() { self.open_spaces() } else { self.spaces() };
        let mut spaces: Vec<Figures> = awake.iter().map(figures).collect();
        let is_summed = self.sleeps() && self.space_count() > LABELLED;
        if is_summed {
            spaces.push(Figures { asleep: Some(self.asleep()), ..Figures::default() });
        } else {
            spaces.extend(self.figures_of_sleepers());
        }
        drop(awake);
        let mut text = String::new();
        for ((name, kind, help, value), earlier) in OF_SPACES.iter().zip(earlier) {
            let mut lines: Vec<_> =
                spaces.iter().filter_map(|figures| Some((&*figures.label, value(figures)?))).collect();
            if is_summed {
                let values = lines.iter().map(|(_, value)| *value);
                let all = match kind {
                    Counter => Some(values.sum::<f64>() + earlier),
                    Gauge if name.ends_with("_timestamp_seconds") => values.reduce(f64::min),
                    Gauge => Some(values.fold(0.0, |sum, value| sum + value)),
                };
                lines = all.map(|all| (ALL, all)).into_iter().collect();
            }
            let lines = lines.into_iter().map(|(label, value)| (format!("{{space=\"{label}\"}}"), value));
            metric(&mut text, (name, *kind, help), lines);
        }
        for (name, kind, help, value) in OF_NODE {
            metric(
                &mut text,
                (name, *kind, help),
                value(self).map(|value| (String::new(), value)).into_iter(),
            );
        }
        text
    }

    fn figures_of_sleepers(&self) -> Vec<Figures> {
        let catalog = self.0.stores.catalog();
        let asleep = catalog.slots().filter(|(_, slot)| slot.phase == Phase::Asleep);
        let figures = asleep.filter_map(|(id, slot)| {
            let asleep = Some(Asleep::of(slot.record.as_ref()?));
            Some(Figures { label: format!("{id:?}"), asleep, ..Figures::default() })
        });
        figures.collect()
    }
}

fn metric(
    text: &mut String,
    (name, kind, help): (&str, Type, &str),
    lines: impl Iterator<Item = (String, f64)>,
) {
    let kind = match kind {
        Counter => "counter",
        Gauge => "gauge",
    };
    // Writing to a `String` cannot fail.
    let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}");
    for (labels, value) in lines {
        let _ = writeln!(text, "{name}{labels} {value}");
    }
}

fn figures(space: &Space) -> Figures {
    Figures {
        label: format!("{:?}", space.id()),
        status: space.status().ok(),
        asleep: None,
        incidents: space.incident_count(),
    }
}

impl Space {
    pub(super) fn incident_count(&self) -> u64 {
        self.past_incidents().last().map_or(0, |incident| incident.number + 1)
    }
}

fn of(figures: &Figures, value: impl FnOnce(&Status) -> u64) -> Option<f64> {
    whole(value(figures.status.as_ref()?))
}

fn peers(figures: &Figures, counts: impl Fn(&&Peer) -> bool) -> Option<f64> {
    whole(figures.status.as_ref()?.peers.iter().filter(counts).count() as u64)
}

/// Exact up to 2^53, the precision of Prometheus.
fn whole(value: u64) -> Option<f64> {
    Some(value as f64)
}

fn seconds(millis: u64) -> f64 {
    millis as f64 / 1000.0
}
