//! Dates and times without a time zone: all times are UTC.

use crate::types::SqlType;

/// Milliseconds of a day.
pub(crate) const DAY: i64 = 86_400_000;
/// Maximum distance of a calculated time from 1970 in milliseconds: a million years. Sums of such
/// times and of intervals cannot overflow.
pub(crate) const FARTHEST: i64 = 1_000_000 * 365 * DAY;
/// Milliseconds of the years 0 to 9999.
pub(crate) const FOUR_DIGIT_YEARS: std::ops::Range<i64> = -719_528 * DAY..2_932_897 * DAY;

/// Year, month and day of a day since 1970.
pub(crate) fn date(day: i64) -> (i64, i64, i64) {
    // Years begin in March here, so that the day that can be missing is the last.
    let day = day + 719_468;
    let era = day.div_euclid(146_097);
    let of_era = day.rem_euclid(146_097);
    let year = (of_era - of_era / 1_460 + of_era / 36_524 - of_era / 146_096) / 365;
    let of_year = of_era - (365 * year + year / 4 - year / 100);
    let month = (5 * of_year + 2) / 153;
    let first = (153 * month + 2) / 5;
    let month = if month < 10 { month + 3 } else { month - 9 };
    (era * 400 + year + i64::from(month <= 2), month, of_year - first + 1)
}

/// The day since 1970 of a date; none if there is no such date.
pub(crate) fn day(year: i64, month: i64, day: i64) -> Option<i64> {
    if !(1..=12).contains(&month) || !(1..=31).contains(&day) {
        return None;
    }
    let shifted = year - i64::from(month <= 2);
    let (era, of_era) = (shifted.div_euclid(400), shifted.rem_euclid(400));
    let of_year = (153 * ((month + 9) % 12) + 2) / 5 + day - 1;
    let found = era * 146_097 + of_era * 365 + of_era / 4 - of_era / 100 + of_year - 719_468;
    (date(found) == (year, month, day)).then_some(found)
}

/// A unit of time that can be taken out of a moment.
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

    /// Its length in milliseconds, if it always has the same.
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
    /// Its number of months, if it has any.
    pub(crate) fn months(self) -> Option<i64> {
        Some(match self {
            Unit::Year => 12,
            Unit::Quarter => 3,
            Unit::Month => 1,
            _ => return None,
        })
    }

    /// Start of the unit that contains a moment, or of the next one if `up` and the moment is no
    /// start. Weeks begin on Sunday, as in Flink's `FLOOR`.
    pub(crate) fn round(self, moment: i64, up: bool) -> Option<i64> {
        let (start, next) = match (self.length(), self.months()) {
            (Some(length), _) => {
                let sunday = if self == Unit::Week { 3 * DAY } else { 0 };
                let start = moment - (moment - sunday).rem_euclid(length);
                (start, start + length)
            }
            (None, months) => {
                let ((year, month, _), months) = (date(moment.div_euclid(DAY)), months?);
                let start = day(year, month - (month - 1) % months, 1)? * DAY;
                (start, add_months(start, months)?)
            }
        };
        Some(if up && start < moment { next } else { start })
    }

    /// Its number at a moment.
    pub(crate) fn of(self, moment: i64) -> i64 {
        let (today, time) = (moment.div_euclid(DAY), moment.rem_euclid(DAY));
        let (year, month, of_month) = date(today);
        let first = |year| day(year, 1, 1).unwrap_or(0);
        match self {
            Unit::Year => year,
            Unit::Quarter => (month + 2) / 3,
            Unit::Month => month,
            Unit::Week => {
                // The week belongs to the year of its Thursday.
                let thursday = today - (today + 3).rem_euclid(7) + 3;
                (thursday - first(date(thursday).0)) / 7 + 1
            }
            Unit::DayOfYear => today - first(year) + 1,
            Unit::DayOfMonth => of_month,
            Unit::DayOfWeek => (today + 4).rem_euclid(7) + 1,
            Unit::Hour => time / 3_600_000,
            Unit::Minute => time / 60_000 % 60,
            Unit::Second => time / 1_000 % 60,
        }
    }
}

/// A moment some months later, on the last day of the month if there is no such day. None if it is
/// beyond [`FARTHEST`].
pub(crate) fn add_months(moment: i64, months: i64) -> Option<i64> {
    let (year, month, of_month) = date(moment.div_euclid(DAY));
    let months = (year * 12 + month - 1).checked_add(months)?;
    let (year, month) = (months.div_euclid(12), months.rem_euclid(12) + 1);
    if year.abs() > FARTHEST / DAY / 366 {
        return None;
    }
    let found = (1..=of_month).rev().find_map(|of_month| day(year, month, of_month))?;
    Some(found * DAY + moment.rem_euclid(DAY))
}

/// Whole months from one moment to another. As in Flink, the dates decide, and the time of day only
/// where these months lead exactly to the date of `to`.
pub(crate) fn months_between(from: i64, to: i64) -> Option<i64> {
    let midnight = |moment: i64| moment - moment.rem_euclid(DAY);
    let number = |moment: i64| Unit::Year.of(moment) * 12 + Unit::Month.of(moment);
    let (first, last) = (midnight(from.min(to)), midnight(from.max(to)));
    let months = number(last) - number(first);
    let months = (months - i64::from(add_months(first, months)? > last)) * (to - from).signum();
    let reached = add_months(from, months)?;
    Some(months - i64::from(midnight(reached) == midnight(to) && to < reached))
}

/// A date, a time or a moment as text.
pub(crate) fn text(value: i64, ty: SqlType) -> String {
    let written = |moment: i64, digits: u8| {
        let (year, month, day) = date(moment.div_euclid(DAY));
        format!("{year:04}-{month:02}-{day:02} {}", time(moment.rem_euclid(DAY), digits))
    };
    match ty {
        SqlType::Date => {
            let (year, month, day) = date(value);
            format!("{year:04}-{month:02}-{day:02}")
        }
        SqlType::Time(digits) => time(value, digits),
        SqlType::Timestamp(digits) | SqlType::TimestampLtz(digits) => written(value, digits),
        _ => written(value, 3),
    }
}

fn time(time: i64, digits: u8) -> String {
    let (hour, minute, second) = (time / 3_600_000, time / 60_000 % 60, time / 1_000 % 60);
    let fraction = format!(".{:03}000000", time % 1_000);
    let digits = if digits == 0 { 0 } else { usize::from(digits) + 1 };
    format!("{hour:02}:{minute:02}:{second:02}{}", &fraction[..digits])
}

fn number(text: &str, most: usize) -> Option<i64> {
    let digits = (1..=most).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_digit());
    digits.then(|| text.parse().ok())?
}

/// Reads a date such as `2026-01-31`: the day since 1970. A time behind it is ignored.
pub(crate) fn read_date(text: &str) -> Option<i64> {
    let text = text.trim();
    let mut parts = text.split(' ').next()?.splitn(3, '-');
    let (year, month, of_month) = (parts.next()?, parts.next()?, parts.next()?);
    day(number(year, 4)?, number(month, 2)?, number(of_month, 2)?)
}

/// Reads a time such as `10:00:00.123`: milliseconds. Further digits are cut.
pub(crate) fn read_time(text: &str) -> Option<i64> {
    let (time, fraction) = text.trim().split_once('.').unwrap_or((text.trim(), "0"));
    let mut parts = time.splitn(3, ':');
    let (hour, minute, second) = (parts.next()?, parts.next()?, parts.next()?);
    let (hour, minute, second) = (number(hour, 2)?, number(minute, 2)?, number(second, 2)?);
    number(fraction, 9)?;
    let fraction: i64 = format!("{fraction:0<3}")[..3].parse().ok()?;
    let fits = hour < 24 && minute < 60 && second < 60;
    fits.then_some(((hour * 60 + minute) * 60 + second) * 1_000 + fraction)
}

/// Reads a moment such as `2026-01-31 10:00:00.123`, or a date alone.
pub(crate) fn read_moment(text: &str) -> Option<i64> {
    let text = text.trim();
    let (date, time) = text.split_once(' ').unwrap_or((text, "00:00:00"));
    Some(read_date(date)? * DAY + read_time(time)?)
}

/// A moment in a format of Java's `DateTimeFormatter`; none if it has letters other than those of
/// numbers.
pub(crate) fn format(moment: i64, pattern: &str) -> Option<String> {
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
            'y' | 'u' if width == 2 => Unit::Year.of(moment) % 100,
            'y' | 'u' => Unit::Year.of(moment),
            'M' if width <= 2 => Unit::Month.of(moment),
            'd' => Unit::DayOfMonth.of(moment),
            'D' => Unit::DayOfYear.of(moment),
            'H' => Unit::Hour.of(moment),
            'h' => (Unit::Hour.of(moment) + 11) % 12 + 1,
            'm' => Unit::Minute.of(moment),
            's' => Unit::Second.of(moment),
            'S' => {
                let digits = std::format!("{:03}000000", moment.rem_euclid(1_000));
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
