//! A record is the replay, by rising stamp, of all writes that stand behind its live entries. This holds under wrong clocks and removals.
//!
//! The model keeps every write, and neither covers nor trims any.

use std::collections::{BTreeMap, BTreeSet};

use quickcheck::{Arbitrary, Gen};
use rejoin_core::crdt::{Draft, TableView};
use rejoin_core::laws::{CASES, Lawful, Record, Write, check_laws, violation};
use rejoin_core::row::{DataError, Delta, FieldEdit, Fields, Rows, WriteRows};
use rejoin_core::{Dot, ReplicaId, Timestamp, Value};
use rejoin_testkit::sample_or;

use super::{fields, replica, table};

const PATHS: [&[&str]; 5] = [&["a"], &["b"], &["d"], &["d", "x"], &["d", "y"]];
const MINUTE: u64 = Timestamp::from_millis(60_000).0;

#[derive(Clone, Debug)]
enum Update {
    Insert(Fields),
    Patch(FieldEdit),
    Upsert(FieldEdit),
    Remove,
}

impl Arbitrary for Update {
    fn arbitrary(g: &mut Gen) -> Self {
        let number = Value::from(u32::from(u16::arbitrary(g)));
        // These clocks repeat, so one replica can give two writes one stamp, and the larger value wins. The table compares trimmed
        // values, and the model whole ones. The field `0` is never patched, so both decide by it.
        let nested = Value::Map(fields([("0", number.clone()), ("x", number.clone()), ("y", 1.into())]));
        let path = g.choose(&PATHS).unwrap().iter().map(ToString::to_string).collect();
        let value = g
            .choose(&[None, Some(number.clone()), Some(number.clone()), Some(nested.clone())])
            .unwrap()
            .clone();
        match u8::arbitrary(g) % 10 {
            0 => Self::Remove,
            1 => Self::Insert(fields([("0", nested.clone()), ("a", number), ("d", nested)])),
            2 => Self::Insert(fields([("0", number.clone()), ("b", number)])),
            3 | 4 => Self::Upsert(FieldEdit { path, value }),
            _ => Self::Patch(FieldEdit { path, value }),
        }
    }
}

/// The four clocks of a history: two that nearly agree, one 40 seconds ahead, and one 70 years ahead.
fn time(clock: Timestamp) -> Timestamp {
    Timestamp::from_millis([1_000, 1_001, 41_000, 70 * 365 * 86_400_000][usize::try_from(clock.0).unwrap()])
}

/// The model, without the rule of this number.
struct Without<const RULE: u8>;

const NO_RULE: u8 = 0;
const WRITES_CARRY_THE_RECORD: u8 = 1;
const A_STAMP_BEATS_WHAT_WAS_SEEN: u8 = 2;
const A_FAR_CLOCK_STARTS_AN_EPOCH: u8 = 3;
const A_WRITE_REPLACES_THOSE_BELOW: u8 = 4;
const A_READ_UNITES_ALL_ENTRIES: u8 = 5;
const A_PATCH_CREATES_NOTHING: u8 = 6;
const A_SECOND_WRITE_STAYS_IN_ITS_TICK: u8 = 7;

/// Epoch, time, author and rank.
type Stamp = (u64, u64, ReplicaId, u32);

/// A write that took effect.
struct Made {
    stamp: Stamp,
    edit: FieldEdit,
    /// This write and those that its entry carries.
    behind: BTreeSet<usize>,
}

impl<const RULE: u8> Without<RULE> {
    /// The writes that stand behind the live entries, among the updates in `seen`.
    fn behind(
        record: &Record<'_, Update>,
        made: &BTreeMap<usize, Made>,
        seen: &BTreeSet<usize>,
    ) -> BTreeSet<usize> {
        let kills = |write: &&Write<Update>| {
            seen.contains(&write.id)
                && (made.contains_key(&write.id) || matches!(write.update, Update::Remove))
        };
        let is_live = |id: &&usize| {
            seen.contains(id) && !record.iter().filter(kills).any(|later| later.seen.contains(id))
        };
        let live = made.keys().filter(is_live).rev().take(if RULE == A_READ_UNITES_ALL_ENTRIES {
            1
        } else {
            usize::MAX
        });
        live.flat_map(|id| made[id].behind.clone()).collect()
    }

    fn stamp(write: &Write<Update>, replaced: Option<Stamp>) -> Stamp {
        let now = time(write.clock).0;
        match replaced.filter(|_| RULE != A_STAMP_BEATS_WHAT_WAS_SEEN) {
            None => (0, now, write.replica, 0),
            Some((epoch, at, by, rank))
                if (at, by) == (now, write.replica) && RULE != A_SECOND_WRITE_STAYS_IN_ITS_TICK =>
            {
                (epoch, at, by, rank + 1)
            }
            Some((epoch, at, ..)) if at > now + MINUTE && RULE != A_FAR_CLOCK_STARTS_AN_EPOCH => {
                (epoch + 1, now, write.replica, 0)
            }
            Some((epoch, at, ..)) => (epoch, now.max(at + 1), write.replica, 0),
        }
    }
}

impl<const RULE: u8> Lawful for Without<RULE> {
    type Update = Update;
    type Read = Option<Fields>;

    fn update<W: WriteRows>(rows: &mut W, update: &Update) -> Result<(), W::Error> {
        let (view, key): (TableView, Value) = (table("t"), "k".into());
        match update.clone() {
            Update::Insert(fields) => view.insert(rows, &key, fields),
            Update::Patch(edit) => view.patch(rows, &key, vec![edit]).map(drop),
            Update::Upsert(edit) => view.upsert(rows, &key, vec![edit]),
            Update::Remove => view.remove(rows, &key),
        }
    }

    fn read(rows: &Rows) -> Option<Fields> {
        table("t").get(rows, &"k".into()).unwrap()
    }

    fn transact(
        rows: &mut Rows,
        author: ReplicaId,
        clock: Timestamp,
        updates: &[Update],
    ) -> Result<Option<Delta>, DataError> {
        let author = replica(usize::from(author.as_bytes()[15]));
        let mut draft =
            Draft::new(rows, Dot::new(author, rows.version_vector().seq(&author) + 1), time(clock));
        updates.iter().try_for_each(|update| Self::update(&mut draft, update))?;
        let writes = draft.into_writes();
        if writes.rows.is_empty() { Ok(None) } else { Ok(Some(rows.commit(author, time(clock), writes)?)) }
    }

    fn expected(record: &Record<'_, Update>) -> Option<Fields> {
        let mut made = BTreeMap::<usize, Made>::new();
        for write in record.iter() {
            let mut behind = Self::behind(record, &made, &write.seen);
            let edit = match write.update.clone() {
                Update::Remove => continue,
                Update::Patch(_) if behind.is_empty() && RULE != A_PATCH_CREATES_NOTHING => continue,
                Update::Insert(all) => FieldEdit { path: Vec::new(), value: Some(Value::Map(all)) },
                Update::Patch(edit) | Update::Upsert(edit) => edit,
            };
            let is_related =
                |other: &&Made| other.edit.path.iter().zip(&edit.path).all(|(one, other)| one == other);
            let stamp = Self::stamp(
                write,
                behind.iter().map(|id| &made[id]).filter(is_related).map(|it| it.stamp).max(),
            );
            if RULE == WRITES_CARRY_THE_RECORD {
                behind.clear();
            }
            behind.insert(write.id);
            made.insert(write.id, Made { stamp, edit, behind });
        }
        let behind = Self::behind(record, &made, &record.iter().map(|write| write.id).collect());
        let mut writes: Vec<&Made> = behind.iter().map(|id| &made[id]).collect();
        writes.sort_by_key(|it| (it.stamp, it.edit.path.len(), &it.edit.value));
        if RULE == A_WRITE_REPLACES_THOSE_BELOW {
            writes.sort_by_key(|it| it.edit.path.len());
        }
        let replayed = writes.iter().fold(None, |whole, it| put(whole, &it.edit.path, &it.edit.value));
        replayed.and_then(|whole| whole.as_map().cloned())
    }
}

fn put(whole: Option<Value>, path: &[String], value: &Option<Value>) -> Option<Value> {
    let Some((name, below)) = path.split_first() else { return value.clone() };
    let mut fields = whole.and_then(|whole| whole.as_map().cloned()).unwrap_or_default();
    let inner = put(fields.remove(name), below, value);
    fields.extend(inner.map(|inner| (name.clone(), inner)));
    Some(Value::Map(fields))
}

#[test]
fn a_table_obeys_the_laws_and_equals_a_replay() {
    check_laws::<Without<NO_RULE>>();
    violation::<Without<NO_RULE>>(CASES..sample_or(1, 50) * CASES)
        .unwrap_or_else(|report| panic!("{report}"));
}

#[test]
fn the_histories_depend_on_each_rule() {
    fn is_caught<const RULE: u8>() {
        let report =
            violation::<Without<RULE>>(0..CASES).expect_err(&format!("rule {RULE} makes no difference"));
        assert!(report.contains("'meaning'"), "{report}");
    }
    is_caught::<WRITES_CARRY_THE_RECORD>();
    is_caught::<A_STAMP_BEATS_WHAT_WAS_SEEN>();
    is_caught::<A_FAR_CLOCK_STARTS_AN_EPOCH>();
    is_caught::<A_WRITE_REPLACES_THOSE_BELOW>();
    is_caught::<A_READ_UNITES_ALL_ENTRIES>();
    is_caught::<A_PATCH_CREATES_NOTHING>();
    is_caught::<A_SECOND_WRITE_STAYS_IN_ITS_TICK>();
}
