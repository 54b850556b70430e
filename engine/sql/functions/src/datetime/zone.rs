//! Time zones. The rules are compiled in, so they are the same on all machines.

use std::fmt;
use std::sync::PoisonError;

use jiff::Timestamp;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone, TimeZoneDatabase};

use stormglass_sim::sorted::SortedMap;

/// A time zone. Times are in milliseconds since 1970.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Zone(&'static TimeZone);

/// Parses `Z`, `+02`, `+0200`, `+2:00` or `+02:00` to seconds.
pub(crate) fn parse_offset(text: &str) -> Option<i32> {
    let (sign, rest) = match text.split_at_checked(1)? {
        ("Z", "") => return Some(0),
        ("+", rest) => (1, rest),
        ("-", rest) => (-1, rest),
        _ => return None,
    };
    let compact = || rest.split_at_checked(2).filter(|_| rest.len() == 4);
    let (hours, minutes) = rest.split_once(':').or_else(compact).unwrap_or((rest, "0"));
    let (hours, minutes) = (super::parse_digits(hours, 2)?, super::parse_digits(minutes, 2)?);
    (hours <= 18 && minutes < 60).then_some(sign * (hours * 3_600 + minutes * 60) as i32)
}

fn timestamp(milliseconds: i64) -> Timestamp {
    let limit = if milliseconds < 0 { Timestamp::MIN } else { Timestamp::MAX };
    Timestamp::from_millisecond(milliseconds).unwrap_or(limit)
}

/// Returns the watermark that completes a window, given its end in the local time of `zone`.
#[inline]
pub fn window_deadline(end: i64, zone: Option<Zone>) -> i64 {
    zone.map_or(end - 1, |zone| zone.last_instant(end - 1))
}

impl Zone {
    /// Returns the zone with a name such as `Europe/Berlin`, `UTC` or `GMT+08:00`.
    #[expect(clippy::disallowed_types, reason = "a cache of constants: no run can observe it")]
    pub fn find(name: &str) -> Option<Zone> {
        static KNOWN: std::sync::Mutex<SortedMap<String, Zone>> =
            std::sync::Mutex::new(SortedMap::new());
        let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(zone) = known.get(name) {
            return Some(*zone);
        }
        let offset = name.strip_prefix("GMT").or(name.strip_prefix("UTC")).unwrap_or(name);
        let rules = match parse_offset(offset) {
            Some(seconds) => TimeZone::fixed(Offset::from_seconds(seconds).ok()?),
            None => TimeZoneDatabase::bundled().get(name).ok()?,
        };
        let zone = Zone(Box::leak(Box::new(rules)));
        known.insert(name.to_string(), zone);
        Some(zone)
    }

    /// Converts an instant to the time that clocks show in this zone.
    pub fn to_local(self, instant: i64) -> i64 {
        instant + i64::from(self.0.to_offset(timestamp(instant)).seconds()) * 1_000
    }

    /// Converts a local time to an instant. As in Java, a time that is skipped or repeated has the
    /// offset from before the change.
    pub fn to_instant(self, local: i64) -> i64 {
        let (AmbiguousOffset::Unambiguous { offset }
        | AmbiguousOffset::Gap { before: offset, .. }
        | AmbiguousOffset::Fold { before: offset, .. }) = self.offset_of(local);
        local - i64::from(offset.seconds()) * 1_000
    }

    /// Returns the last instant at which clocks show `local` or an earlier time.
    pub(crate) fn last_instant(self, local: i64) -> i64 {
        let with = |offset: Offset| local - i64::from(offset.seconds()) * 1_000;
        match self.offset_of(local) {
            AmbiguousOffset::Unambiguous { offset } => with(offset),
            AmbiguousOffset::Fold { after, .. } => with(after),
            AmbiguousOffset::Gap { after, .. } => {
                let change = self.0.following(timestamp(with(after))).next();
                change.map_or(with(after), |change| change.timestamp().as_millisecond() - 1)
            }
        }
    }

    fn offset_of(self, local: i64) -> AmbiguousOffset {
        self.0.to_ambiguous_timestamp(Offset::UTC.to_datetime(timestamp(local))).offset()
    }
}

impl fmt::Debug for Zone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.iana_name().unwrap_or("fixed offset"))
    }
}
