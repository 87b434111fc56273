//! Parses the values of options: sizes, times, kinds and encodings.

use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use encoding_rs::Encoding;
use jiff::civil::{DateTime, Time};
use jiff::{Timestamp, ZonedDateTime};
use rejoin::core::row::Kind;
use rejoin::net::network::address::is_relayed;
use rejoin::{Multiaddr, PeerId, Token};

/// A number and its unit.
fn quantity(text: &str, units: &[(&str, u64)]) -> Option<u64> {
    let part = |(unit, size): &(&str, u64)| text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(*size);
    units.iter().find_map(part)
}

pub(super) fn time(text: &str) -> Result<Duration, String> {
    let seconds = quantity(text, &[("s", 1), ("m", 60), ("h", 60 * 60), ("d", 24 * 60 * 60)]);
    seconds.map(Duration::from_secs).ok_or_else(|| "write a time such as 30m, 12h or 7d".into())
}

pub(super) fn bytes(text: &str) -> Result<u64, String> {
    quantity(text, &[("KB", 1000), ("MB", 1_000_000), ("GB", 1_000_000_000)])
        .ok_or_else(|| "write a size such as 500KB, 100MB or 2GB".into())
}

pub(crate) fn peer_id(text: &str) -> Result<PeerId, String> {
    // The first twelve characters of an id parse as another id. Whole ids have at least 34 bytes.
    let whole = text.parse().ok().filter(|id: &PeerId| id.to_bytes().len() >= 34);
    whole.ok_or_else(|| "it is not the whole id of a device: `rejoin init` prints it there".into())
}

pub(super) fn token(text: &str) -> Result<Token, String> {
    text.parse().map_err(|_| "it is not a token: `rejoin token SPACE` prints one".into())
}

pub(super) fn relay(text: &str) -> Result<Multiaddr, String> {
    let address = text.parse().map_err(|error| {
        format!("{error}; write an address that the relay's `rejoin serve` prints, such as /dns4/hub.example.org/tcp/7000")
    })?;
    if is_relayed(&address) {
        return Err(
            "that address leads through a relay: name the relay itself, the part before /p2p-circuit".into(),
        );
    }
    Ok(address)
}

/// A point in the history of a space: a time, or a token or cursor.
#[derive(Clone, Copy, Debug)]
pub(crate) enum When<T> {
    Time(SystemTime),
    Mark(T),
}

pub(super) fn when<T: FromStr>(text: &str, mark: &str) -> Result<When<T>, String> {
    let found =
        text.parse().ok().map(When::Mark).or_else(|| moment(text, &ZonedDateTime::now()).map(When::Time));
    match found {
        Some(When::Time(time)) if time > SystemTime::now() + Duration::from_secs(60) => {
            Err("that time is in the future".into())
        }
        found => found.ok_or_else(|| {
            format!("it is neither a {mark} nor a time such as 2h, yesterday, 14:30 or 2026-12-24T18:00")
        }),
    }
}

/// A time without an offset is local.
fn moment(text: &str, now: &ZonedDateTime) -> Option<SystemTime> {
    if let Ok(ago) = time(text.trim_end_matches(" ago")) {
        return SystemTime::try_from(now).ok()?.checked_sub(ago);
    }
    let local = match (text, text.parse(), text.parse::<Timestamp>()) {
        // As `date +%s` and the JSON of commands print it.
        (_, Ok(seconds), _) if text.len() == 10 => return Some(UNIX_EPOCH + Duration::from_secs(seconds)),
        (_, Ok(millis), _) => return (text.len() == 13).then(|| UNIX_EPOCH + Duration::from_millis(millis)),
        (.., Ok(exact)) => return exact.try_into().ok(),
        ("now", ..) => return now.try_into().ok(),
        ("today", ..) => now.date().into(),
        ("yesterday", ..) => now.date().yesterday().ok()?.into(),
        _ => text
            .parse::<DateTime>()
            .or_else(|_| text.parse::<Time>().map(|time| now.date().to_datetime(time)))
            .ok()?,
    };
    local.to_zoned_datetime(now.time_zone().clone()).ok()?.try_into().ok()
}

pub(crate) fn kind(text: &str) -> Result<Kind, String> {
    let kinds = || Kind::KNOWN.into_iter().filter(|(kind, _)| *kind != Kind::ONCE);
    let unknown =
        || format!("a kind is one of {}", kinds().map(|(_, name)| name).collect::<Vec<_>>().join(", "));
    kinds().find(|(_, name)| *name == text).map(|(kind, _)| kind).ok_or_else(unknown)
}

pub(super) fn encoding(text: &str) -> Result<&'static Encoding, String> {
    Encoding::for_label_no_replacement(text.as_bytes())
        .ok_or_else(|| "name an encoding such as windows-1250, macintosh or shift_jis".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_local_unless_they_have_an_offset() {
        let now: ZonedDateTime = "2026-12-25T10:00+02:00[+02:00]".parse().unwrap();
        for (text, hours) in [
            ("2h", 2),
            ("1d ago", 24),
            ("today", 10),
            ("yesterday", 34),
            ("09:00", 1),
            ("2026-12-24", 34),
            ("2026-12-25 07:00", 3),
            ("2026-12-25T07:00:00Z", 1),
            ("1798182000", 1),
            ("1798182000000", 1),
        ] {
            assert_eq!(
                moment(text, &now),
                Some(SystemTime::try_from(&now).unwrap() - Duration::from_secs(hours * 3600)),
                "{text}"
            );
        }
        assert_eq!([moment("12", &now), moment("01/02/2026", &now)], [None; 2]);
    }
}
