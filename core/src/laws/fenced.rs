//! The model of a fenced value.

use quickcheck::{Arbitrary, Gen};

use super::models::tested;
use super::{Lawful, Record};
use crate::crdt::FencedView;
use crate::row::{Rows, WriteRows};
use crate::value::Value;

/// An update of a [`FencedView`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FencedUpdate {
    /// The writer's token.
    pub token: u8,
    /// The value.
    pub value: u8,
}

impl Arbitrary for FencedUpdate {
    fn arbitrary(g: &mut Gen) -> Self {
        Self { token: u8::arbitrary(g) % 5, value: u8::arbitrary(g) }
    }
}

/// Among the writes with the highest token that no other such write had seen, the one of the largest rank.
impl Lawful for FencedView {
    type Update = FencedUpdate;
    type Read = Option<(u64, Value)>;

    fn update<W: WriteRows>(rows: &mut W, update: &FencedUpdate) -> Result<(), W::Error> {
        tested::<Self>().put(rows, update.token.into(), i64::from(update.value)).map(drop)
    }

    fn read(rows: &Rows) -> Self::Read {
        tested::<Self>().get(rows).expect("the path is short")
    }

    fn expected(record: &Record<'_, FencedUpdate>) -> Self::Read {
        let highest = record.iter().map(|write| write.update.token).max()?;
        let counts = |update: &FencedUpdate| update.token == highest;
        let unseen = record.iter().filter(|write| counts(&write.update) && !record.is_seen_by(write, counts));
        let newest = unseen.max_by_key(|write| write.rank())?;
        Some((highest.into(), Value::Int(newest.update.value.into())))
    }
}
