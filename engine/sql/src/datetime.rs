//! Dates and times without a time zone: all times are UTC.

use crate::types::SqlType;

/// Milliseconds per day.
pub(crate) const DAY: i64 = 86_400_000;
/// Maximum distance of a computed time from 1970 in milliseconds: a million years. Sums of such
/// times and intervals cannot overflow.
pub(crate) const MAX_TIME_MS: i64 = 1_000_000 * 365 * DAY;
/// Range of the years 0 to 9999, in milliseconds since 1970.
pub(crate) const FOUR_DIGIT_YEARS: std::ops::Range<i64> = -719_528 * DAY..2_932_897 * DAY;

/// Converts days since 1970 to year, month and day.
pub(crate) fn civil_from_days(day: i64) -> (i64, i64, i64) {
    // Years begin in March here, so that the leap day is the last day.
    let day = day + 719_468;
    let era = day.div_euclid(146_097);
    let day_of_era = day.rem_euclid(146_097);
    let year = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year + year / 4 - year / 100);
    let month = (5 * day_of_year + 2) / 153;
    let first = (153 * month + 2) / 5;
    let month = if month < 10 { month + 3 } else { month - 9 };
    (era * 400 + year + i64::from(month <= 2), month, day_of_year - first + 1)
}

/// Converts a date to days since 1970. Returns `None` for an invalid date.
pub(crate) fn days_from_civil(year: i64, month: i64, day: i64) -> Option<i64> {
    if !(1..=12).contains(&month) || !(1..=31).contains(&day) {
        return None;
    }
    let shifted = year - i64::from(month <= 2);
    let (era, year_of_era) = (shifted.div_euclid(400), shifted.rem_euclid(400));
    let day_of_year = (153 * ((month + 9) % 12) + 2) / 5 + day - 1;
    let days = era * 146_097 + year_of_era * 365 + year_of_era / 4 - year_of_era / 100
        + day_of_year
        - 719_468;
    (civil_from_days(days) == (year, month, day)).then_some(days)
}

/// A calendar field that can be extracted from a timestamp.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Unit {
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
}

impl Unit {
    pub(crate) fn parse(name: &str) -> Option<Unit> {
        let name = name.to_ascii_uppercase();
        Some(match name.strip_suffix('S').unwrap_or(&name) {
            "YEAR" => Unit::Year,
            "QUARTER" => Unit::Quarter,
            "MONTH" => Unit::Month,
            "WEEK" => Unit::Week,
            "DAY" => Unit::DayOfMonth,
            "HOUR" => Unit::Hour,
            "MINUTE" => Unit::Minute,
            "SECOND" => Unit::Second,
            _ => return None,
        })
    }

    /// Returns the length in milliseconds, if it is fixed.
    pub(crate) fn length(self) -> Option<i64> {
        Some(match self {
            Unit::Week => 7 * DAY,
            Unit::DayOfMonth | Unit::DayOfYear | Unit::DayOfWeek => DAY,
            Unit::Hour => 3_600_000,
            Unit::Minute => 60_000,
            Unit::Second => 1_000,
            Unit::Year | Unit::Quarter | Unit::Month => return None,
        })
    }
    /// Returns the length in months, for month-based units.
    pub(crate) fn months(self) -> Option<i64> {
        Some(match self {
            Unit::Year => 12,
            Unit::Quarter => 3,
            Unit::Month => 1,
            _ => return None,
        })
    }

    /// Rounds a timestamp down, or up if `up` is set, to a boundary of this unit. Weeks begin on
    /// Sunday, as in Flink's `FLOOR`.
    pub(crate) fn round(self, timestamp: i64, up: bool) -> Option<i64> {
        let (start, next) = match (self.length(), self.months()) {
            (Some(length), _) => {
                let sunday = if self == Unit::Week { 3 * DAY } else { 0 };
                let start = timestamp - (timestamp - sunday).rem_euclid(length);
                (start, start + length)
            }
            (None, months) => {
                let ((year, month, _), months) =
                    (civil_from_days(timestamp.div_euclid(DAY)), months?);
                let start = days_from_civil(year, month - (month - 1) % months, 1)? * DAY;
                (start, add_months(start, months)?)
            }
        };
        Some(if up && start < timestamp { next } else { start })
    }

    /// Extracts this field from a timestamp.
    pub(crate) fn extract(self, timestamp: i64) -> i64 {
        let (today, time) = (timestamp.div_euclid(DAY), timestamp.rem_euclid(DAY));
        let (year, month, day_of_month) = civil_from_days(today);
        let january_first = |year| days_from_civil(year, 1, 1).unwrap_or(0);
        match self {
            Unit::Year => year,
            Unit::Quarter => (month + 2) / 3,
            Unit::Month => month,
            Unit::Week => {
                // The week belongs to the year of its Thursday.
                let thursday = today - (today + 3).rem_euclid(7) + 3;
                (thursday - january_first(civil_from_days(thursday).0)) / 7 + 1
            }
            Unit::DayOfYear => today - january_first(year) + 1,
            Unit::DayOfMonth => day_of_month,
            Unit::DayOfWeek => (today + 4).rem_euclid(7) + 1,
            Unit::Hour => time / 3_600_000,
            Unit::Minute => time / 60_000 % 60,
            Unit::Second => time / 1_000 % 60,
        }
    }
}

/// Adds months to a timestamp, clamping to the last day of the month. Returns `None` beyond
/// [`MAX_TIME_MS`].
pub(crate) fn add_months(timestamp: i64, months: i64) -> Option<i64> {
    let (year, month, day_of_month) = civil_from_days(timestamp.div_euclid(DAY));
    let months = (year * 12 + month - 1).checked_add(months)?;
    let (year, month) = (months.div_euclid(12), months.rem_euclid(12) + 1);
    if year.abs() > MAX_TIME_MS / DAY / 366 {
        return None;
    }
    let found =
        (1..=day_of_month).rev().find_map(|of_month| days_from_civil(year, month, of_month))?;
    Some(found * DAY + timestamp.rem_euclid(DAY))
}

/// Returns the number of whole months between two timestamps. As in Flink, the time of day matters
/// only if those months lead exactly to the date of `to`.
pub(crate) fn months_between(from: i64, to: i64) -> Option<i64> {
    let midnight = |moment: i64| moment - moment.rem_euclid(DAY);
    let month_index = |moment: i64| Unit::Year.extract(moment) * 12 + Unit::Month.extract(moment);
    let (first, last) = (midnight(from.min(to)), midnight(from.max(to)));
    let months = month_index(last) - month_index(first);
    let months = (months - i64::from(add_months(first, months)? > last)) * (to - from).signum();
    let reached = add_months(from, months)?;
    Some(months - i64::from(midnight(reached) == midnight(to) && to < reached))
}

/// Formats a date, time or timestamp.
pub(crate) fn to_text(value: i64, ty: SqlType) -> String {
    let timestamp_text = |timestamp: i64, digits: u8| {
        let (year, month, day) = civil_from_days(timestamp.div_euclid(DAY));
        format!("{year:04}-{month:02}-{day:02} {}", time_text(timestamp.rem_euclid(DAY), digits))
    };
    match ty {
        SqlType::Date => {
            let (year, month, day) = civil_from_days(value);
            format!("{year:04}-{month:02}-{day:02}")
        }
        SqlType::Time(digits) => time_text(value, digits),
        SqlType::Timestamp(digits) | SqlType::TimestampLtz(digits) => timestamp_text(value, digits),
        _ => timestamp_text(value, 3),
    }
}

fn time_text(time: i64, digits: u8) -> String {
    let (hour, minute, second) = (time / 3_600_000, time / 60_000 % 60, time / 1_000 % 60);
    let fraction = format!(".{:03}000000", time % 1_000);
    let digits = if digits == 0 { 0 } else { usize::from(digits) + 1 };
    format!("{hour:02}:{minute:02}:{second:02}{}", &fraction[..digits])
}

fn parse_digits(text: &str, max_len: usize) -> Option<i64> {
    let digits = (1..=max_len).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_digit());
    digits.then(|| text.parse().ok())?
}

/// Parses a date such as `2026-01-31` into days since 1970. A trailing time is ignored.
pub(crate) fn parse_date(text: &str) -> Option<i64> {
    let text = text.trim();
    let mut parts = text.split(' ').next()?.splitn(3, '-');
    let (year, month, day_of_month) = (parts.next()?, parts.next()?, parts.next()?);
    days_from_civil(parse_digits(year, 4)?, parse_digits(month, 2)?, parse_digits(day_of_month, 2)?)
}

/// Parses a time such as `10:00:00.123` into milliseconds. Further digits are truncated.
pub(crate) fn parse_time(text: &str) -> Option<i64> {
    let (time, fraction) = text.trim().split_once('.').unwrap_or((text.trim(), "0"));
    let mut parts = time.splitn(3, ':');
    let (hour, minute, second) = (parts.next()?, parts.next()?, parts.next()?);
    let (hour, minute, second) =
        (parse_digits(hour, 2)?, parse_digits(minute, 2)?, parse_digits(second, 2)?);
    parse_digits(fraction, 9)?;
    let fraction: i64 = format!("{fraction:0<3}")[..3].parse().ok()?;
    let is_valid = hour < 24 && minute < 60 && second < 60;
    is_valid.then_some(((hour * 60 + minute) * 60 + second) * 1_000 + fraction)
}

/// Parses a timestamp such as `2026-01-31 10:00:00.123`, or a date alone.
pub(crate) fn parse_timestamp(text: &str) -> Option<i64> {
    let text = text.trim();
    let (date, time) = text.split_once(' ').unwrap_or((text, "00:00:00"));
    Some(parse_date(date)? * DAY + parse_time(time)?)
}

/// Formats a timestamp with a pattern of Java's `DateTimeFormatter`. Returns `None` if the pattern
/// is invalid or has non-numeric fields.
pub(crate) fn format(timestamp: i64, pattern: &str) -> Option<String> {
    let (mut result, mut rest) = (String::new(), pattern);
    while let Some(letter) = rest.chars().next() {
        if let Some(quoted) = rest.strip_prefix('\'') {
            let end = quoted.find('\'')?;
            result += if end == 0 { "'" } else { &quoted[..end] };
            rest = &quoted[end + 1..];
            continue;
        }
        let width = rest.chars().take_while(|other| *other == letter).count();
        let number = match letter {
            'y' | 'u' if width == 2 => Unit::Year.extract(timestamp) % 100,
            'y' | 'u' => Unit::Year.extract(timestamp),
            'M' if width <= 2 => Unit::Month.extract(timestamp),
            'd' => Unit::DayOfMonth.extract(timestamp),
            'D' => Unit::DayOfYear.extract(timestamp),
            'H' => Unit::Hour.extract(timestamp),
            'h' => (Unit::Hour.extract(timestamp) + 11) % 12 + 1,
            'm' => Unit::Minute.extract(timestamp),
            's' => Unit::Second.extract(timestamp),
            'S' => {
                let digits = std::format!("{:03}000000", timestamp.rem_euclid(1_000));
                result += digits.get(..width)?;
                rest = &rest[width..];
                continue;
            }
            letter if letter.is_ascii_alphabetic() => return None,
            other => {
                result.push(other);
                rest = &rest[other.len_utf8()..];
                continue;
            }
        };
        // Java writes at most 19 digits.
        if width > 19 {
            return None;
        }
        result += &std::format!("{number:0width$}");
        rest = &rest[width..];
    }
    Some(result)
}
