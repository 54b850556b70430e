//! Time zones. The rules are compiled in, so they are the same on all machines.

use std::fmt;
use std::sync::PoisonError;

use jiff::Timestamp;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone, TimeZoneDatabase};

use stormglass_sim::sorted::SortedMap;

/// A time zone. Times are in milliseconds since 1970.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Zone(&'static TimeZone);

/// The abbreviations of `ZoneId.SHORT_IDS` that the database lacks.
const SHORT_NAMES: &str = "\
    ACT=Australia/Darwin AET=Australia/Sydney AGT=America/Argentina/Buenos_Aires ART=Africa/Cairo \
    AST=America/Anchorage BET=America/Sao_Paulo BST=Asia/Dhaka CAT=Africa/Harare \
    CNT=America/St_Johns CST=America/Chicago CTT=Asia/Shanghai EAT=Africa/Addis_Ababa \
    ECT=Europe/Paris IET=America/Indiana/Indianapolis IST=Asia/Kolkata JST=Asia/Tokyo \
    MIT=Pacific/Apia NET=Asia/Yerevan NST=Pacific/Auckland PLT=Asia/Karachi PNT=America/Phoenix \
    PRT=America/Puerto_Rico PST=America/Los_Angeles SST=Pacific/Guadalcanal VST=Asia/Ho_Chi_Minh";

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

/// Converts milliseconds to a `jiff` timestamp, clamped to its range.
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

    /// Like [`Zone::find`], but case matters, as for Java's `ZoneId`.
    pub(crate) fn find_exactly(name: &str) -> Option<Zone> {
        let is_exact = |zone: &Zone| {
            zone.0
                .iana_name()
                .is_none_or(|canonical| canonical == name || !canonical.eq_ignore_ascii_case(name))
        };
        Zone::find(name).filter(is_exact)
    }

    /// Returns the zone that Java's `TimeZone` knows by a name. An offset needs the prefix `GMT`.
    pub fn find_legacy(name: &str) -> Option<Zone> {
        let short =
            SHORT_NAMES.split(' ').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
        let is_bare_offset = parse_offset(name.trim_start_matches("UTC")).is_some();
        Zone::find_exactly(short.unwrap_or(name)).filter(|_| !is_bare_offset)
    }

    /// Returns a name that [`Zone::find`] knows.
    pub fn name(self) -> String {
        let offset = || format!("GMT{}", self.0.to_offset(Timestamp::UNIX_EPOCH));
        self.0.iana_name().map_or_else(offset, str::to_string)
    }

    /// Like [`Zone::to_instant`], but a repeated time is the later one, as in `SimpleDateFormat`.
    pub(crate) fn to_later_instant(self, local: i64) -> i64 {
        self.to_instant(local).max(self.last_instant(local))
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

    /// Returns the last instant at which the local time is at most `local`.
    pub(crate) fn last_instant(self, local: i64) -> i64 {
        let instant_with = |offset: Offset| local - i64::from(offset.seconds()) * 1_000;
        match self.offset_of(local) {
            AmbiguousOffset::Unambiguous { offset } => instant_with(offset),
            AmbiguousOffset::Fold { after, .. } => instant_with(after),
            AmbiguousOffset::Gap { after, .. } => {
                let change = self.0.following(timestamp(instant_with(after))).next();
                change.map_or(instant_with(after), |change| change.timestamp().as_millisecond() - 1)
            }
        }
    }

    /// Returns the UTC offset of a local time: two offsets if a clock change skips it (a gap) or
    /// repeats it (a fold).
    fn offset_of(self, local: i64) -> AmbiguousOffset {
        self.0.to_ambiguous_timestamp(Offset::UTC.to_datetime(timestamp(local))).offset()
    }
}

impl fmt::Debug for Zone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.iana_name().unwrap_or("fixed offset"))
    }
}
