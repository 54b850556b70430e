//! Dates and times without a time zone. The `zone` module converts instants to such local times.
//!
//! A timestamp is milliseconds since 1970, a date is days since 1970, and a time is milliseconds
//! since midnight. The hot paths format and parse eight ASCII bytes at a time in a `u64`.

use jiff::Timestamp;
use jiff::civil::{Date, DateTime, Time, date};
use jiff::tz::Offset;
use smol_str::SmolStr;
use stormglass_api::value::Value;

use crate::types::SqlType;

pub mod pattern;
pub mod zone;

/// Milliseconds per day.
pub const DAY: i64 = 86_400_000;
/// Maximum distance of a computed time from 1970 in milliseconds: a million years. Sums of such
/// times and intervals cannot overflow.
pub const MAX_TIME_MS: i64 = 1_000_000 * 365 * DAY;
/// Range of the years 0 to 9999, in milliseconds since 1970.
pub const FOUR_DIGIT_YEARS: std::ops::Range<i64> = -719_528 * DAY..2_932_897 * DAY;

const EPOCH: Date = date(1970, 1, 1);
/// Number of days in 400 years, after which dates and weekdays repeat. `jiff` supports no year
/// after 9999, so dates are mapped into the first such cycle after 1970 before it sees them.
const CYCLE_DAYS: i64 = 146_097;
const CYCLE_MONTHS: i64 = 400 * 12;

/// Converts days since 1970 to the year, and a date that is equal in all other fields.
fn civil_from_days(days: i64) -> (i64, Date) {
    let midnight = Timestamp::constant(days.rem_euclid(CYCLE_DAYS) * 86_400, 0);
    let date = Offset::UTC.to_datetime(midnight).date();
    (i64::from(date.year()) + days.div_euclid(CYCLE_DAYS) * 400, date)
}

/// Converts a date to days since 1970. Returns `None` for an invalid date.
fn days_from_civil(year: i64, month: i8, day: i8) -> Option<i64> {
    let date = Date::new(1970 + (year - 1970).rem_euclid(400) as i16, month, day).ok()?;
    Some(date.duration_since(EPOCH).as_hours() / 24 + (year - 1970).div_euclid(400) * CYCLE_DAYS)
}

/// A calendar field that can be extracted from a timestamp.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Unit {
    Millennium,
    Century,
    Decade,
    Year,
    Quarter,
    Month,
    Week,
    DayOfYear,
    DayOfMonth,
    DayOfWeek,
    Hour,
    Minute,
    Second,
    Millisecond,
}

impl Unit {
    pub fn parse(name: &str) -> Option<Unit> {
        let name = name.to_ascii_uppercase();
        let name = name.strip_prefix("SQL_TSI_").unwrap_or(&name);
        Some(match name.strip_suffix('S').unwrap_or(name) {
            "MILLENNIUM" => Unit::Millennium,
            "CENTURY" => Unit::Century,
            "DECADE" => Unit::Decade,
            "YEAR" => Unit::Year,
            "QUARTER" => Unit::Quarter,
            "MONTH" => Unit::Month,
            "WEEK" => Unit::Week,
            "DAY" => Unit::DayOfMonth,
            "HOUR" => Unit::Hour,
            "MINUTE" => Unit::Minute,
            "SECOND" => Unit::Second,
            "MILLISECOND" => Unit::Millisecond,
            _ => return None,
        })
    }

    /// Returns the length in milliseconds, if it is fixed.
    pub fn length(self) -> Option<i64> {
        Some(match self {
            Unit::Week => 7 * DAY,
            Unit::DayOfMonth | Unit::DayOfYear | Unit::DayOfWeek => DAY,
            Unit::Hour => 3_600_000,
            Unit::Minute => 60_000,
            Unit::Second => 1_000,
            Unit::Millisecond => 1,
            _ => return None,
        })
    }
    /// Returns the length in months, for month-based units.
    pub fn months(self) -> Option<i64> {
        Some(match self {
            Unit::Millennium => 12_000,
            Unit::Century => 1_200,
            Unit::Decade => 120,
            Unit::Year => 12,
            Unit::Quarter => 3,
            Unit::Month => 1,
            _ => return None,
        })
    }

    /// Rounds a timestamp down, or up if `up` is set, to a boundary of this unit. Weeks begin on
    /// Sunday, as in Flink's `FLOOR`.
    pub fn round(self, timestamp: i64, up: bool) -> Option<i64> {
        let (start, next) = match (self.length(), self.months()) {
            (Some(length), _) => {
                // 1970 began on a Thursday.
                let sunday = if self == Unit::Week { 3 * DAY } else { 0 };
                let start = timestamp - (timestamp - sunday).rem_euclid(length);
                (start, start + length)
            }
            (None, months) => {
                let ((year, date), months) = (civil_from_days(timestamp.div_euclid(DAY)), months?);
                let month = date.month() - (date.month() - 1) % months.min(12) as i8;
                // Centuries begin with the year 1, decades with the year 0.
                let year = year - (year - i64::from(months > 120)).rem_euclid((months / 12).max(1));
                let start = days_from_civil(year, month, 1)? * DAY;
                (start, add_months(start, months)?)
            }
        };
        Some(if up && start < timestamp { next } else { start })
    }

    /// Extracts this field from a timestamp.
    pub fn extract(self, timestamp: i64) -> i64 {
        let time = timestamp.rem_euclid(DAY);
        let year = || civil_from_days(timestamp.div_euclid(DAY)).0;
        let date = || civil_from_days(timestamp.div_euclid(DAY)).1;
        match self {
            Unit::Millennium => (year() + 999) / 1_000,
            Unit::Century => (year() + 99) / 100,
            Unit::Decade => year() / 10,
            Unit::Year => year(),
            Unit::Quarter => i64::from(date().month() + 2) / 3,
            Unit::Month => date().month().into(),
            Unit::Week => date().iso_week_date().week().into(),
            Unit::DayOfYear => date().day_of_year().into(),
            Unit::DayOfMonth => date().day().into(),
            Unit::DayOfWeek => date().weekday().to_sunday_one_offset().into(),
            Unit::Hour => time / 3_600_000,
            Unit::Minute => time / 60_000 % 60,
            Unit::Second => time / 1_000 % 60,
            Unit::Millisecond => time % 1_000,
        }
    }

    /// Extracts this field from an interval, which counts months or milliseconds as the unit does.
    pub(crate) fn extract_from_interval(self, length: i64) -> i64 {
        match self {
            Unit::Quarter => (length % 12 - 1) / 3 + 1,
            Unit::Month => length % 12,
            Unit::Hour | Unit::Minute | Unit::Second | Unit::Millisecond => {
                self.extract(length.saturating_abs()) * length.signum()
            }
            _ => length / self.months().or(self.length()).unwrap_or(1),
        }
    }
}

/// Adds months to a timestamp, clamping to the last day of the month. Returns `None` beyond
/// [`MAX_TIME_MS`].
pub(crate) fn add_months(timestamp: i64, months: i64) -> Option<i64> {
    let (year, date) = civil_from_days(timestamp.div_euclid(DAY));
    let (year, months) =
        (year + months.div_euclid(CYCLE_MONTHS) * 400, months.rem_euclid(CYCLE_MONTHS));
    let later = date.checked_add(jiff::Span::new().months(months)).ok()?;
    let year = year + i64::from(later.year() - date.year());
    if year.abs() > MAX_TIME_MS / DAY / 366 {
        return None;
    }
    Some(days_from_civil(year, later.month(), later.day())? * DAY + timestamp.rem_euclid(DAY))
}

/// Returns the number of whole months between two timestamps. As in Flink, the time of day matters
/// only if those months lead exactly to the date of `to`.
pub(crate) fn months_between(from: i64, to: i64) -> Option<i64> {
    let midnight = |moment: i64| moment - moment.rem_euclid(DAY);
    let month_index = |moment: i64| Unit::Year.extract(moment) * 12 + Unit::Month.extract(moment);
    let (first, last) = (midnight(from.min(to)), midnight(from.max(to)));
    let calendar_months = month_index(last) - month_index(first);
    let overshoots = add_months(first, calendar_months)? > last;
    let months = (calendar_months - i64::from(overshoots)) * (to - from).signum();
    let reached = add_months(from, months)?;
    let ends_earlier_in_day = midnight(reached) == midnight(to) && to < reached;
    Some(months - i64::from(ends_earlier_in_day))
}

/// Formats a date, time or timestamp.
pub fn to_text(value: i64, ty: SqlType) -> SmolStr {
    let days = if matches!(ty, SqlType::Date) { value } else { value.div_euclid(DAY) };
    let time = value.rem_euclid(DAY) as u32;
    MinuteText::new(days, time / 60_000).complete(time % 60_000, ty)
}

/// Formats a series of timestamps, most of which share their minute with the previous one.
#[derive(Clone, Debug, Default)]
pub struct TimestampFormatter {
    /// Minutes since 1970, and their text.
    last: Option<(i64, MinuteText)>,
}

impl TimestampFormatter {
    /// As [`to_text`] for `TIMESTAMP(digits)`, but overwrites `text`.
    pub fn format(&mut self, time: i64, digits: u8, text: &mut Value) {
        let minutes = time.div_euclid(60_000);
        self.last.take_if(|(last, _)| *last != minutes);
        let (_, start) = self.last.get_or_insert_with(|| {
            (minutes, MinuteText::new(time.div_euclid(DAY), time.rem_euclid(DAY) as u32 / 60_000))
        });
        let millis = time.rem_euclid(60_000) as u32;
        // Fast path for the usual form, `2026-01-31 10:00:00.000`, which has 23 bytes.
        if digits == 3 && (0..=9_999).contains(&start.year) {
            let bytes = start.bytes(millis);
            return text
                .set_text(&str::from_utf8(bytes.as_flattened()).expect("digits are ASCII")[..23]);
        }
        text.set(Value::Str(start.complete(millis, SqlType::Timestamp(digits))));
    }
}

/// The text `2026-01-31 10:00` as machine words: loading a word that was just stored byte by byte
/// would stall the processor.
#[derive(Clone, Debug)]
struct MinuteText {
    year: i64,
    words: [u64; 2],
}

impl MinuteText {
    fn new(days: i64, minute: u32) -> Self {
        let (year, date) = civil_from_days(days);
        let short_year = year as u32 % 10_000;
        let words = [
            u64::from_le_bytes(*b"0000-00-")
                | two_digits(short_year / 100, 0)
                | two_digits(short_year % 100, 2)
                | two_digits(date.month() as u32, 5),
            u64::from_le_bytes(*b"00 00:00")
                | two_digits(date.day() as u32, 0)
                | two_digits(minute / 60, 3)
                | two_digits(minute % 60, 6),
        ];
        MinuteText { year, words }
    }

    /// Returns the 32 bytes of the whole text: this minute, followed by the seconds with twelve
    /// decimal places.
    #[inline(always)]
    fn bytes(&self, millis: u32) -> [[u8; 8]; 4] {
        let second = u64::from_le_bytes(*b":00.0000")
            | two_digits(millis / 1_000, 1)
            | two_digits(millis / 10 % 100, 4)
            | two_digits(millis % 10, 5);
        let [month, minute] = self.words;
        [month, minute, second, u64::from_le_bytes(*b"00000000")].map(u64::to_le_bytes)
    }

    /// Returns the text of the time that is `millis` into the minute.
    #[inline(always)]
    fn complete(&self, millis: u32, ty: SqlType) -> SmolStr {
        // Length of the part of `text` that the type shows.
        let end = match ty {
            SqlType::Date => 10,
            SqlType::Time(digits) | SqlType::Timestamp(digits) | SqlType::TimestampLtz(digits) => {
                19 + usize::from(digits > 0) + usize::from(digits)
            }
            _ => 23,
        };
        let (year, bytes) = (self.year, self.bytes(millis));
        let text = &str::from_utf8(bytes.as_flattened()).expect("digits are ASCII")[..end];
        match (ty, year) {
            (SqlType::Time(_), _) => text[11..].into(),
            // The same as the next arm, but a copy of constant length is inlined.
            (_, 0..=9_999) if end == 23 => SmolStr::new_inline(&text[..23]),
            (_, 0..=9_999) => text.into(),
            _ => format!("{year:04}{}", &text[4..]).into(),
        }
    }
}

/// Formats a time or a timestamp like Java's `toString`, which leaves out a fraction of zero and,
/// in local times, seconds of zero.
pub fn to_java_text(value: i64, ty: SqlType) -> String {
    let precise = if ty.is_timestamp() { SqlType::Timestamp(3) } else { SqlType::Time(3) };
    let text = to_text(value, precise).replace(' ', "T");
    let text = text.strip_suffix(".000").unwrap_or(&text);
    match ty {
        SqlType::TimestampLtz(_) => format!("{text}Z"),
        _ => text.strip_suffix(":00").unwrap_or(text).into(),
    }
}

/// Formats an interval: `+1 02:00:00.000`, or `-2-06` for years and months.
pub(crate) fn interval_text(value: i64, ty: SqlType) -> String {
    let (sign, length) = (if value < 0 { '-' } else { '+' }, value.saturating_abs());
    match ty {
        SqlType::Months => format!("{sign}{}-{:02}", length / 12, length % 12),
        _ => format!("{sign}{} {}", length / DAY, to_text(length % DAY, SqlType::Time(3))),
    }
}

/// Returns the two digits of a number below 100 as bytes of a machine word, starting at byte `at`.
#[inline(always)]
fn two_digits(number: u32, at: u32) -> u64 {
    u64::from((number / 10) | ((number % 10) << 8)) << (8 * at)
}

/// Parses the usual forms of a timestamp: `2026-01-31 10:00:00`, with or without milliseconds.
#[inline]
pub fn parse_padded_timestamp(text: &[u8]) -> Option<i64> {
    const HIGH_BITS: u64 = u64::from_le_bytes([0x80; 8]);
    /// Checks that each of eight bytes lies between `lowest` and `highest`. Returns the two-digit
    /// number that begins at each byte.
    #[inline(always)]
    fn pairs(text: &[u8], lowest: &[u8; 8], highest: &[u8; 8]) -> Option<[u8; 8]> {
        let lowest = u64::from_le_bytes(*lowest);
        // The XOR turns each digit into its value, and each correct separator into 0. Adding `room`
        // sets the high bit of any byte above its maximum.
        let digits = u64::from_le_bytes(*text.first_chunk()?) ^ lowest;
        let room = !HIGH_BITS - (u64::from_le_bytes(*highest) ^ lowest);
        let is_valid = (digits.wrapping_add(room) | digits) & HIGH_BITS == 0;
        is_valid.then_some(digits.wrapping_mul(10).wrapping_add(digits >> 8).to_le_bytes())
    }
    let (head, rest) = text.split_first_chunk::<19>()?;
    let [century, ..] = pairs(head, b"0000-00-", b"9999-19-")?;
    let [year, _, _, month, _, _, day, _] = pairs(&head[2..], b"00-00-00", b"99-19-39")?;
    let [hour, _, _, minute, _, _, second, _] = pairs(&head[11..], b"00:00:00", b"29:59:59")?;
    if head[10] != b' ' || hour > 23 {
        return None;
    }
    let millis = match rest {
        [b'.', _, _, last] => {
            let [.., hundredths, _, _] = pairs(&text[15..], b"0:00.000", b"9:59.999")?;
            i64::from(hundredths) * 10 + i64::from(last & 0xf)
        }
        [] => 0,
        _ => return None,
    };
    let days = plain_days(u32::from(century) * 100 + u32::from(year), month, day)?;
    let seconds = (i64::from(hour) * 60 + i64::from(minute)) * 60 + i64::from(second);
    Some(days * DAY + seconds * 1_000 + millis)
}

/// A fast path for [`days_from_civil`], for four-digit years.
#[inline(always)]
fn plain_days(year: u32, month: u8, day: u8) -> Option<i64> {
    const MONTH_STARTS: [u16; 13] = [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334, 365];
    let &[start, end] = MONTH_STARTS.get(usize::from(month).checked_sub(1)?..)?.first_chunk()?;
    // In these years every fourth is a leap year. Other years, 29 February and invalid dates take
    // the general path.
    if !(1970..2100).contains(&year) || !(1..=end - start).contains(&u16::from(day)) {
        return days_from_civil(year.into(), month as i8, day as i8);
    }
    let leap_days = (year - 1969 + u32::from(month > 2)) / 4;
    Some(((year - 1970) * 365 + leap_days + u32::from(start) + u32::from(day) - 1).into())
}

/// Parses 1 to `max_len` ASCII digits, without a sign.
#[inline]
fn parse_digits(text: &str, max_len: usize) -> Option<i64> {
    let digit = |byte: u8| byte.is_ascii_digit().then(|| i64::from(byte - b'0'));
    let mut digits = Some(text).filter(|text| (1..=max_len).contains(&text.len()))?.bytes();
    digits.try_fold(0, |number, byte| Some(number * 10 + digit(byte)?))
}

/// Splits a text at the first occurrence of an ASCII character. On a few bytes this is several
/// times as fast as `str::split_once`.
#[inline]
fn split(text: &str, separator: u8) -> Option<(&str, &str)> {
    let index = text.bytes().position(|byte| byte == separator)?;
    Some((&text[..index], &text[index + 1..]))
}

/// Parses a date such as `2026-01-31` into days since 1970. A trailing time is ignored.
pub fn parse_date(text: &str) -> Option<i64> {
    let text = text.trim();
    let (year, rest) = split(split(text, b' ').map_or(text, |(date, _)| date), b'-')?;
    let (month, day_of_month) = split(rest, b'-')?;
    let (month, day_of_month) = (parse_digits(month, 2)?, parse_digits(day_of_month, 2)?);
    days_from_civil(parse_digits(year, 4)?, month as i8, day_of_month as i8)
}

/// Parses a time such as `10:00:00.123` into milliseconds. Further digits are truncated.
pub fn parse_time(text: &str) -> Option<i64> {
    let text = text.trim();
    let (time, fraction) = split(text, b'.').unwrap_or((text, "0"));
    let (hour, rest) = split(time, b':')?;
    let (minute, second) = split(rest, b':')?;
    let (hour, minute, second) =
        (parse_digits(hour, 2)?, parse_digits(minute, 2)?, parse_digits(second, 2)?);
    let fraction = parse_digits(fraction, 9)? * 1_000 / 10_i64.pow(fraction.len() as u32);
    let is_valid = hour < 24 && minute < 60 && second < 60;
    is_valid.then_some(((hour * 60 + minute) * 60 + second) * 1_000 + fraction)
}

/// Finds the times in a text that are finer than milliseconds. Returns the millisecond of the
/// minute and the further digits of each: 5123 and `4` for `03:04:05.12340`.
pub fn fine_times(text: &str) -> impl Iterator<Item = (i64, &str)> {
    text.split(':').skip(1).filter_map(|part| {
        let (second, rest) = part.split_once('.')?;
        let fraction = &rest[..rest.bytes().take_while(u8::is_ascii_digit).count()];
        let (millis, further) = fraction.trim_end_matches('0').split_at_checked(3)?;
        let time = parse_digits(second, 2)? * 1_000 + parse_digits(millis, 3)?;
        (!further.is_empty()).then_some((time, further))
    })
}

/// Parses a timestamp such as `2026-01-31 10:00:00.123`, or a date alone.
pub fn parse_timestamp(text: &str) -> Option<i64> {
    if let Some(time) = parse_padded_timestamp(text.as_bytes()) {
        return Some(time);
    }
    let text = text.trim();
    let (date, time) = split(text, b' ').unwrap_or((text, "00:00:00"));
    Some(parse_date(date)? * DAY + parse_time(time)?)
}

/// Like [`parse_timestamp`], but accepts days up to 31 in every month. A day past the end of the
/// month rolls over into the next month if `carries` is set, and is clamped otherwise.
pub(crate) fn parse_loose_timestamp(text: &str, carries: bool) -> Option<i64> {
    parse_timestamp(text).or_else(|| {
        let (year, rest) = split(text, b'-')?;
        let (month, rest) = split(rest, b'-')?;
        let months = parse_digits(month, 2).filter(|month| (1..=12).contains(month))? - 1;
        let in_january = parse_timestamp(&format!("{year}-1-{rest}"))?;
        let start = if carries { Unit::Month.round(in_january, false)? } else { in_january };
        Some(add_months(start, months)? + in_january - start)
    })
}

/// Parses a timestamp of ISO 8601 such as `2026-01-31T10:00`. One with an offset becomes UTC.
pub fn parse_iso_timestamp(text: &str) -> Option<i64> {
    let since_1970 = match text.parse::<Timestamp>() {
        Ok(instant) => instant.as_duration(),
        Err(_) => text.parse::<DateTime>().ok()?.duration_since(EPOCH.to_datetime(Time::MIN)),
    };
    i64::try_from(since_1970.as_nanos().div_euclid(1_000_000)).ok()
}

/// Formats an event time as a SQL timestamp: `2026-01-31 12:00:00.000`.
pub fn timestamp_text(milliseconds: i64) -> String {
    crate::cast::to_text(&milliseconds.into(), SqlType::Timestamp(3))
}

/// Parses a timestamp of SQL or ISO 8601 to milliseconds since 1970. Without an offset it is UTC.
pub fn timestamp_millis(text: &str) -> Option<i64> {
    parse_timestamp(text).or_else(|| parse_iso_timestamp(text))
}

/// Maximum watermark delay and pattern duration in milliseconds: a hundred years. The engine stores
/// both in nanoseconds.
pub const MAX_DELAY_MS: i64 = 36_525 * DAY;
