//! The bytes of a record. docs/format.md describes them.
//!
//! The stamps come first, and the writes follow in the order of their paths. So a reader checks and unites records in one pass.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{FieldEdit, Stamp, StampedEdit, StampedRecord};
use crate::clock::Timestamp;
use crate::codec::number;
use crate::error::CodecError;
use crate::limits::{RECORD_WRITES, VALUE_DEPTH};
use crate::row::Payload;
use crate::value::{Value, ValueError, push_value, take_value};

/// The format of a record whose stamps all have rank 0.
const PLAIN: u8 = 1;
const RANKED: u8 = 2;
/// Stands in place of the value of a removed field. No value has this tag.
const REMOVED: u8 = 0xff;

impl StampedRecord {
    /// Refuses more than [`RECORD_WRITES`] writes.
    pub(crate) fn check_writes(count: usize) -> Result<(), ValueError> {
        if count <= RECORD_WRITES {
            return Ok(());
        }
        Err(ValueError::Custom(format!(
            "a record keeps at most {RECORD_WRITES} separately changed fields, removed ones included; write the map \
             that holds them as one field, or keep them in a set or a table of their own"
        )))
    }

    /// The payload that holds this record.
    ///
    /// # Errors
    /// The record is too long or too deep, or has more than [`RECORD_WRITES`] writes.
    pub fn encode(mut self) -> Result<Payload, ValueError> {
        Self::check_writes(self.writes.len())?;
        self.trim();
        let mut stamps: Vec<Stamp> = Vec::new();
        for write in &self.writes {
            if let Err(at) = stamps.binary_search(&write.stamp) {
                stamps.insert(at, write.stamp);
            }
        }
        let mut bytes = Vec::with_capacity(256);
        push_stamps(&mut bytes, &stamps);
        for StampedEdit { stamp, edit: FieldEdit { path, value } } in &self.writes {
            if path.len() > VALUE_DEPTH {
                return Err(ValueError::TooDeep);
            }
            number::push(&mut bytes, stamps.partition_point(|other| other < stamp) as u64);
            number::push(&mut bytes, path.len() as u64);
            path.iter().for_each(|name| number::push_sized(&mut bytes, name.as_bytes()));
            match value {
                Some(value) => push_value(&mut bytes, value, path.len())?,
                None => bytes.push(REMOVED),
            }
        }
        Payload::from_slice(&bytes).ok_or(ValueError::TooLong)
    }

    /// Reads a payload. It is safe on untrusted bytes.
    pub fn decode(payload: &[u8]) -> Result<Self, ValueError> {
        let mut rest = payload;
        let (stamps, mut writes) = (take_stamps(&mut rest)?, Vec::<StampedEdit>::new());
        while !rest.is_empty() {
            let stamp = *stamps.get(number::take_length(&mut rest)?).ok_or(CodecError::Malformed)?;
            let path = take_path(&mut rest)?;
            let value = match rest.strip_prefix(&[REMOVED]) {
                Some(after) => {
                    rest = after;
                    None
                }
                None => Some(take_value(&mut rest, path.len())?),
            };
            let is_in_order = writes.last().is_none_or(|last| last.edit.path < path);
            let is_record = !path.is_empty() || matches!(value, Some(Value::Map(_)));
            if !is_in_order || !is_record || writes.len() == RECORD_WRITES {
                return Err(CodecError::Malformed.into());
            }
            writes.push(StampedEdit { stamp, edit: FieldEdit { path, value } });
        }
        Ok(if writes.len() > 1 { Self::without_covered(writes) } else { Self { writes } })
    }
}

fn push_stamps(bytes: &mut Vec<u8>, stamps: &[Stamp]) {
    let is_ranked = stamps.iter().any(|stamp| stamp.rank > 0);
    bytes.push(if is_ranked { RANKED } else { PLAIN });
    number::push(bytes, stamps.len() as u64);
    let mut last: Option<&Stamp> = None;
    for stamp in stamps {
        number::push(bytes, stamp.epoch - last.map_or(0, |last| last.epoch));
        match last {
            Some(last) => number::push(bytes, number::difference(last.time.0, stamp.time.0)),
            None => bytes.extend(stamp.time.0.to_le_bytes()),
        }
        bytes.extend(stamp.author);
        if is_ranked {
            number::push(bytes, stamp.rank.into());
        }
        last = Some(stamp);
    }
}

fn take_stamps(rest: &mut &[u8]) -> Result<Vec<Stamp>, CodecError> {
    let [format @ (PLAIN | RANKED)] = take_array(rest)? else { return Err(CodecError::Malformed) };
    let (count, mut stamps) = (number::take_length(rest)?, Vec::<Stamp>::new());
    if count > RECORD_WRITES {
        return Err(CodecError::Malformed);
    }
    for _ in 0..count {
        let rise = number::take(rest)?;
        let (epoch, time) = match stamps.last() {
            Some(last) => (last.epoch.checked_add(rise), number::apart(last.time.0, number::take(rest)?)),
            None => (Some(rise), u64::from_le_bytes(take_array(rest)?)),
        };
        let epoch = epoch.ok_or(CodecError::Malformed)?;
        let author = take_array(rest)?;
        let rank = if format == RANKED { number::take(rest)? } else { 0 };
        let rank = rank.try_into().map_err(|_| CodecError::Malformed)?;
        stamps.push(Stamp { epoch, time: Timestamp(time), author, rank });
    }
    Ok(stamps)
}

fn take_path(rest: &mut &[u8]) -> Result<Vec<String>, CodecError> {
    let count = number::take_length(rest)?;
    if count > VALUE_DEPTH {
        return Err(CodecError::Malformed);
    }
    let take_name = |_| {
        let length = number::take_length(rest)?;
        let name = rest.split_off(..length).ok_or(CodecError::Malformed)?;
        core::str::from_utf8(name).map(String::from).map_err(|_| CodecError::Malformed)
    };
    (0..count).map(take_name).collect()
}

fn take_array<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N], CodecError> {
    let (array, after) = rest.split_first_chunk().ok_or(CodecError::Malformed)?;
    *rest = after;
    Ok(*array)
}
