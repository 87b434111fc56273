//! Chooses how a query reads its rows, and runs it.
//!
//! A result's *place* is the sort key of its sort fields, followed by its key. Places define the order and the cursors, so neither
//! depends on the index. An index only narrows the rows that are read: every condition is tested on each of them.

use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow};

use rejoin_core::Value;
use rejoin_core::crdt::TableView;
use rejoin_core::engine::Reader;
use rejoin_core::index::IndexSpec;
use rejoin_core::limits::KEY_BYTES;
use rejoin_core::row::{Entry, ReadRows, RowKey, VisitRows};
use rejoin_core::value::{SortField, Span, decode_element, is_cut};
use rejoin_net::replica::Storage;

use super::condition::{Condition, Test, compare};
use crate::{Error, Result};

pub(super) type Rows<'a> = Reader<'a, Storage>;

/// How a query finds its records: see [`TableQuery::plan`](super::TableQuery::plan).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Plan {
    /// The fields of the index that it reads. `None` if it scans the table.
    pub index: Option<Vec<String>>,
    /// Whether records are read in the order of the result, so that a limit ends the reading.
    pub is_ordered: bool,
    /// Whether it reads only records that match.
    pub is_exact: bool,
}

/// What a query asks for.
#[derive(Clone, Debug)]
pub(super) struct Selection {
    pub(super) conditions: Vec<Condition>,
    pub(super) sort: Vec<String>,
}

/// A record that matches.
pub(super) struct Match {
    pub(super) place: Vec<u8>,
    pub(super) key: Value,
    pub(super) record: Value,
}

/// One way to read the rows.
pub(super) struct Access<'a> {
    index: Option<&'a IndexSpec>,
    /// The sort key of the index's leading fields, which must equal given values.
    prefix: Vec<u8>,
    span: Span,
    /// The number of conditions that the span meets.
    narrowed_by: usize,
    /// The number of leading sort fields in whose order the rows come.
    sorted_by: usize,
    is_backwards: bool,
    /// The rows come in the order of their places.
    pub(super) is_ordered: bool,
    pub(super) is_exact: bool,
}

impl Access<'_> {
    /// Whether a limit can end the reading early.
    pub(super) const fn can_stop(&self) -> bool {
        self.is_ordered || self.sorted_by > 0
    }

    pub(super) fn plan(&self) -> Plan {
        // The sign stays only where a name would be misread without it.
        let plain = |field: &String| match field.strip_prefix('+') {
            Some(name) if !name.starts_with(['+', '-']) => name.to_owned(),
            _ => field.clone(),
        };
        let index = self.index.map(|index| index.fields().iter().map(plain).collect());
        Plan { index, is_ordered: self.can_stop(), is_exact: self.is_exact }
    }

    /// Visits the rows from those on that may follow a place.
    pub(super) fn visit(
        &self,
        rows: &Rows<'_>,
        view: &TableView,
        after: &[u8],
        visit: VisitRows<'_>,
    ) -> Result<()> {
        let Some(index) = self.index else {
            // A cursor comes from outside, and may be longer than any key.
            let room = KEY_BYTES - view.object().prefix().len();
            return Ok(rows.scan(view.object(), &after[..after.len().min(room)], visit)?);
        };
        let mask = if self.is_backwards { u8::MAX } else { 0 };
        let resume =
            Span::prefixed(self.prefix.iter().copied().chain(after.iter().map(|byte| byte ^ mask)).collect());
        let mut span = self.span.clone();
        if self.is_backwards {
            span.end = [span.end, resume.end].into_iter().flatten().min();
        } else {
            span.first = span.first.max(resume.first);
        }
        rows.scan_index(index, &span, self.is_backwards, visit)?.ok_or(Error::NoIndex)
    }
}

impl Selection {
    /// The value that a field must equal, if an index can look it up.
    fn fixed(&self, name: &str) -> Option<&Value> {
        self.conditions.iter().find_map(|condition| match &condition.test {
            Test::OneOf(values) if condition.field == name && values.len() == 1 => {
                Some(&values[0]).filter(is_scalar)
            }
            _ => None,
        })
    }

    /// The sort fields that can differ between results.
    pub(super) fn order(&self) -> Vec<SortField<'_>> {
        self.sort
            .iter()
            .map(|text| SortField::parse(text))
            .filter(|by| self.fixed(by.name).is_none())
            .collect()
    }

    /// The record in a row, if it matches.
    pub(super) fn matching(
        &self,
        view: &TableView,
        order: &[SortField<'_>],
        row: &RowKey,
        entries: &[Entry],
    ) -> Option<Match> {
        let record = Value::Map(view.read(entries)?.into_fields());
        if !self.conditions.iter().all(|condition| condition.holds(&record)) {
            return None;
        }
        let mut place = SortField::key(order.iter().copied(), &record);
        place.extend(row.element());
        Some(Match { place, key: decode_element(row.element()).ok()?, record })
    }

    /// The best way to read the first `most` results.
    pub(super) fn access<'a>(&self, rows: &'a Rows<'_>, view: &TableView, most: usize) -> Access<'a> {
        let scan = Access {
            index: None,
            prefix: Vec::new(),
            span: Span::prefixed(Vec::new()),
            narrowed_by: 0,
            sorted_by: 0,
            is_backwards: false,
            is_ordered: self.order().is_empty(),
            is_exact: self.conditions.is_empty(),
        };
        // Reading a whole table through an index is slower than a scan.
        let merit = |it: &Access<'_>| {
            (it.narrowed_by, most < usize::MAX && it.can_stop(), it.index.is_none(), it.is_ordered)
        };
        self.indexed(rows, view)
            .fold(scan, |best, other| if merit(&other) > merit(&best) { other } else { best })
    }

    /// The ways to read through each index of the table.
    fn indexed<'a>(&self, rows: &'a Rows<'_>, view: &TableView) -> impl Iterator<Item = Access<'a>> {
        rows.indexes().filter_map(|index| {
            let fields = index.order_of(view.object())?;
            // An index has the stored fields, and a step may compute others.
            let is_stale =
                fields.iter().any(|by| by.name.split('/').next().is_some_and(|name| view.computes(name)));
            (!is_stale).then(|| self.through(index, &fields))
        })
    }

    fn through<'a>(&self, index: &'a IndexSpec, mut fields: &[SortField<'_>]) -> Access<'a> {
        let (mut prefix, mut used, mut names) = (Vec::new(), Vec::new(), Vec::new());
        while let Some((by, rest)) = fields.split_first()
            && let Some(value) = self.fixed(by.name)
        {
            by.push(&mut prefix, value);
            if !names.contains(&by.name) {
                names.push(by.name);
                used.push(value.clone());
            }
            fields = rest;
        }
        let range = fields.first().and_then(|by| self.range(*by, &prefix));
        let (span, ends) = range.unwrap_or_else(|| (Span::prefixed(prefix.clone()), Vec::new()));
        let is_one_type = ends.windows(2).all(|ends| compare(&ends[0], &ends[1]).is_some());
        used.extend(ends);
        let order = self.order();
        let is_backwards = fields.first().zip(order.first()).is_some_and(|(has, wanted)| {
            has.name == wanted.name && has.is_descending != wanted.is_descending
        });
        let agree = |(has, wanted): &(&SortField<'_>, &SortField<'_>)| {
            has.name == wanted.name && (has.is_descending != wanted.is_descending) == is_backwards
        };
        Access {
            index: Some(index),
            prefix,
            span,
            narrowed_by: used.len(),
            sorted_by: fields.iter().zip(&order).take_while(agree).count(),
            is_backwards,
            is_ordered: fields == order,
            is_exact: used.len() == self.conditions.len() && is_one_type && !used.iter().any(is_cut),
        }
    }

    /// The span of the conditions on the index's next field, and their operands.
    fn range(&self, by: SortField<'_>, prefix: &[u8]) -> Option<(Span, Vec<Value>)> {
        let (mut from, mut to) = (Bound::Unbounded, Bound::Unbounded);
        for condition in self.conditions.iter().filter(|condition| condition.field == by.name) {
            match &condition.test {
                Test::Starting(text) => return Some((by.starting(prefix, text), condition.operands())),
                _ if !condition.operands().iter().all(|value| is_scalar(&value)) => {}
                Test::From(bound) => from = bound.as_ref(),
                Test::To(bound) => to = bound.as_ref(),
                _ => {}
            }
        }
        let end = |bound: Bound<&Value>| match bound {
            Bound::Included(end) | Bound::Excluded(end) => Some(end.clone()),
            Bound::Unbounded => None,
        };
        let ends: Vec<Value> = [from, to].into_iter().filter_map(end).collect();
        (!ends.is_empty()).then(|| (by.between(prefix, from, to), ends))
    }

    /// The first `most` results after a place, by their places. `take` converts a match, or leaves it out.
    pub(super) fn run<R>(
        &self,
        rows: &Rows<'_>,
        view: &TableView,
        (after, most): (Option<&[u8]>, usize),
        take: &mut dyn FnMut(&RowKey, &Match) -> Option<R>,
    ) -> Result<BTreeMap<Vec<u8>, R>> {
        let (access, order, mut found) =
            (self.access(rows, view, most), self.order(), BTreeMap::<Vec<u8>, R>::new());
        if most == 0 {
            return Ok(found);
        }
        // The part of a place that is in the order of the rows.
        let sorted = |place: &[u8]| match access.is_ordered {
            true => place.len(),
            false => SortField::length(order[..access.sorted_by].iter().copied(), place).unwrap_or(0),
        };
        access.visit(
            rows,
            view,
            after.map_or(&[], |after| &after[..sorted(after)]),
            &mut |row, entries| {
                let Some(it) =
                    self.matching(view, &order, row, entries).filter(|it| Some(&it.place[..]) > after)
                else {
                    return ControlFlow::Continue(());
                };
                if let Some((last, _)) =
                    found.last_key_value().filter(|(last, _)| found.len() == most && it.place > **last)
                {
                    let is_tied = it.place[..sorted(&it.place)] == last[..sorted(last)];
                    return if is_tied { ControlFlow::Continue(()) } else { ControlFlow::Break(()) };
                }
                found.extend(take(row, &it).map(|taken| (it.place, taken)));
                if found.len() > most {
                    found.pop_last();
                }
                if access.is_ordered && found.len() == most {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            },
        )?;
        Ok(found)
    }

    /// Counts the matches. It reads no rows if an index meets all conditions.
    pub(super) fn count(&self, rows: &Rows<'_>, view: &TableView) -> Result<usize> {
        if let Some(Access { index: Some(index), span, .. }) = self.indexed(rows, view).find(|it| it.is_exact)
        {
            return rows.count_index(index, &span)?.ok_or(Error::NoIndex);
        }
        let mut count = 0;
        self.access(rows, view, usize::MAX).visit(rows, view, &[], &mut |row, entries| {
            count += usize::from(self.matching(view, &[], row, entries).is_some());
            ControlFlow::Continue(())
        })?;
        Ok(count)
    }
}

/// Lists and maps have no meaningful order in an index.
const fn is_scalar(value: &&Value) -> bool {
    !matches!(value, Value::List(_) | Value::Map(_))
}
