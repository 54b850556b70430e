//! Patterns of Java's `DateTimeFormatter`, such as `dd MMM yyyy`, in the locale `en_US`.
//!
//! `jiff` cannot read them: its patterns are those of `strftime`, which resolve fields differently.

use std::fmt::Write as _;

use super::zone::parse_offset;
use super::{DAY, Unit, add_months, days_from_civil};

const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
const WEEKDAYS: [&str; 7] =
    ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];

/// The SQL function that uses a pattern, which decides its letters and its rules.
#[derive(Clone, Copy, PartialEq)]
pub enum PatternUse {
    /// `DATE_FORMAT`.
    Format,
    /// `TO_TIMESTAMP`, which parses with `DateTimeFormatter`.
    Parse,
    /// `TO_DATE`, which parses with `SimpleDateFormat`: numbers have any width and carry over, and
    /// the case of names and trailing text do not matter.
    ParseLeniently,
}

enum PatternItem {
    Literal(char),
    /// A letter and the number of its repetitions.
    Field(char, usize),
    /// `[`: the start of an optional part, with the index of its end.
    Optional(usize),
}

pub struct DatePattern {
    items: Vec<PatternItem>,
    is_lenient: bool,
}

/// Returns the names of the values from 1 on, if a field is written as text.
fn names(letter: char, width: usize) -> Option<&'static [&'static str]> {
    match letter {
        'M' | 'L' if width >= 3 => Some(&MONTHS),
        'E' => Some(&WEEKDAYS),
        'a' => Some(&["AM", "PM"]),
        _ => None,
    }
}

fn abbreviate(name: &str, width: usize) -> &str {
    name.get(..3).filter(|_| width < 4).unwrap_or(name)
}

/// Whether a numeric field always has `width` digits.
fn is_fixed(letter: char, width: usize) -> bool {
    match letter {
        'S' => true,
        'D' => width == 3,
        _ => width == 2,
    }
}

/// Checks that a pattern letter is supported for this use, and is not repeated too often.
fn check_field(letter: char, width: usize, usage: PatternUse) -> Result<(), String> {
    let known = match usage {
        PatternUse::Format => "yuYQMLwWdDEeaHkKhmsSAn",
        PatternUse::Parse => "yuYMLdDEaHkKhmsSXxZ",
        PatternUse::ParseLeniently => "yYMLdDEaHkKhmsSXZ",
    };
    let max_width = match letter {
        _ if !known.contains(letter) => {
            return Err(format!(
                "`{letter}` is not one of the supported letters {known}; text needs quotes, as in \
                 ''T'' within a literal"
            ));
        }
        'y' | 'Y' if usage == PatternUse::ParseLeniently && width <= 2 => {
            return Err("in Flink, the century of a short year depends on today's date here; \
                        write yyyy, or use TO_TIMESTAMP"
                .into());
        }
        'y' | 'u' | 'Y' | 'S' => 9,
        'M' | 'L' | 'E' => 4,
        'D' | 'X' | 'x' | 'Z' => 3,
        'a' | 'W' => 1,
        _ => 2,
    };
    match width > max_width {
        true => Err(format!("`{letter}` is repeated {width} times; the maximum is {max_width}")),
        false => Ok(()),
    }
}

impl DatePattern {
    pub fn new(pattern: &str, usage: PatternUse) -> Result<DatePattern, String> {
        let verb = if usage == PatternUse::Format { "write" } else { "read" };
        let refuse = |why: String| format!("cannot {verb} a time as '{pattern}': {why}");
        let (mut items, mut chars, mut is_quoted) = (Vec::new(), pattern.chars().peekable(), false);
        let mut open_parts = Vec::new();
        while let Some(letter) = chars.next() {
            if letter == '\'' && chars.next_if_eq(&'\'').is_none() {
                is_quoted = !is_quoted;
            } else if !is_quoted && letter == '[' && usage == PatternUse::Parse {
                open_parts.push(items.len());
                items.push(PatternItem::Optional(usize::MAX));
            } else if !is_quoted
                && letter == ']'
                && let Some(start) = open_parts.pop()
            {
                items[start] = PatternItem::Optional(items.len());
            } else if !is_quoted && (letter.is_ascii_alphabetic() || "[]{}#".contains(letter)) {
                let width = 1 + std::iter::from_fn(|| chars.next_if_eq(&letter)).count();
                check_field(letter, width, usage).map_err(refuse)?;
                items.push(PatternItem::Field(letter, width));
            } else {
                items.push(PatternItem::Literal(letter));
            }
        }
        match is_quoted {
            true => Err(refuse("a quote is not closed".into())),
            false => Ok(DatePattern { items, is_lenient: usage == PatternUse::ParseLeniently }),
        }
    }

    pub(crate) fn has_letter(&self, letter: char) -> bool {
        self.items
            .iter()
            .any(|item| matches!(item, PatternItem::Field(other, _) if *other == letter))
    }

    pub fn format(&self, timestamp: i64) -> String {
        self.write(|text, letter, width| {
            write_field(text, letter, width, field_value(letter, timestamp))
        })
    }

    /// Formats like `SimpleDateFormat`: `u` is the day of the week, and a long year has no sign.
    pub(crate) fn format_legacy(&self, timestamp: i64) -> String {
        self.write(|text, letter, width| match (letter, field_value(letter, timestamp)) {
            ('u', _) => write_field(text, 'e', width, (field_value('e', timestamp) + 5) % 7 + 1),
            ('y' | 'Y', year) if width > 2 => _ = write!(text, "{year:0width$}"),
            (_, value) => write_field(text, letter, width, value),
        })
    }

    fn write(&self, write_field: impl Fn(&mut String, char, usize)) -> String {
        let mut text = String::new();
        for item in &self.items {
            match *item {
                PatternItem::Literal(letter) => text.push(letter),
                PatternItem::Field(letter, width) => write_field(&mut text, letter, width),
                PatternItem::Optional(_) => {}
            }
        }
        text
    }

    /// Returns `None` if the text does not fit. Missing fields are those of 1970-01-01 00:00.
    pub fn parse(&self, text: &str) -> Option<i64> {
        self.parse_with_offset(text).map(|(local, _)| local)
    }

    /// Also returns the offset from UTC in milliseconds, if the pattern has one.
    pub(crate) fn parse_with_offset(&self, text: &str) -> Option<(i64, Option<i64>)> {
        let fields = self.read_fields(text)?;
        let offset = fields.iter().find(|(letter, _)| *letter == 'X').map(|(_, offset)| *offset);
        Some((self.resolve(&fields)?, offset))
    }

    /// Whether a text matches, but has no year and names a day that does not exist in 1970.
    pub(crate) fn lacks_day(&self, text: &str) -> bool {
        let is_invalid = |fields: &Vec<(char, i64)>| self.resolve(fields).is_none();
        !self.has_letter('y')
            && !self.has_letter('u')
            && self.read_fields(text).filter(is_invalid).is_some_and(|mut fields| {
                fields.retain(|field| !matches!(field, ('d', 29..=31)));
                !is_invalid(&fields)
            })
    }

    /// Matches a text against the pattern, and returns the letter and the value of each field.
    /// Backtracks over optional parts.
    fn read_fields(&self, mut text: &str) -> Option<Vec<(char, i64)>> {
        let (mut fields, mut backtrack_points, mut index) = (Vec::new(), Vec::new(), 0);
        while let Some(item) = self.items.get(index) {
            if let PatternItem::Optional(end) = *item {
                backtrack_points.push((end, text, fields.len()));
            }
            (index, text) = match self.read_item(index, text, &mut fields) {
                Some(rest) => (index + 1, rest),
                None => {
                    // The innermost optional part is absent.
                    let &(end, rest, count) =
                        backtrack_points.iter().rfind(|(end, ..)| *end > index)?;
                    fields.truncate(count);
                    (end, rest)
                }
            };
        }
        (self.is_lenient || text.is_empty()).then_some(fields)
    }

    /// Reads the item with this index, and returns the rest of the text.
    fn read_item<'a>(
        &self,
        index: usize,
        text: &'a str,
        fields: &mut Vec<(char, i64)>,
    ) -> Option<&'a str> {
        let (letter, (value, length)) = match self.items[index] {
            PatternItem::Optional(_) => return Some(text),
            PatternItem::Literal(letter) => return text.strip_prefix(letter),
            PatternItem::Field('X' | 'x' | 'Z', _) => {
                let is_part = |byte: &u8| byte.is_ascii_digit() || *byte == b':';
                let length = 1 + text.bytes().skip(1).take_while(is_part).count();
                ('X', (i64::from(parse_offset(text.get(..length)?)?) * 1_000, length))
            }
            PatternItem::Field(letter, width) => match names(letter, width) {
                Some(names) => (letter, self.read_name(text, names, width)?),
                None => (letter, self.read_number(text, letter, width, &self.items[index + 1..])?),
            },
        };
        fields.push((letter, value));
        Some(&text[length..])
    }

    /// Returns the value and the length of the name at the start of `text`.
    fn read_name(&self, text: &str, names: &[&str], width: usize) -> Option<(i64, usize)> {
        let starts = |name: &&str| match text.get(..name.len()) {
            Some(start) if self.is_lenient => start.eq_ignore_ascii_case(name),
            start => start == Some(name),
        };
        let widths = if self.is_lenient { [4, 3] } else { [width; 2] };
        (1..).zip(names).find_map(|(value, name)| {
            let matched = widths.map(|width| abbreviate(name, width)).into_iter().find(starts)?;
            Some((value, matched.len()))
        })
    }

    /// Returns the value and the length of the number at the start of `text`.
    fn read_number(
        &self,
        text: &str,
        letter: char,
        width: usize,
        following: &[PatternItem],
    ) -> Option<(i64, usize)> {
        let digits = text.bytes().take_while(u8::is_ascii_digit).count();
        // The widths of the numeric fields that follow without a separator, as in `yyyyMMdd`.
        let mut adjacent = following.iter().map_while(|item| match *item {
            PatternItem::Field(letter, width) if names(letter, width).is_none() => {
                (self.is_lenient || is_fixed(letter, width)).then_some(width)
            }
            _ => None,
        });
        let length = match self.is_lenient {
            true => adjacent.next().map_or(digits, |_| width.min(digits)),
            false if is_fixed(letter, width) => width,
            // Adjacent fields of fixed width get their digits first.
            false => digits.saturating_sub(adjacent.sum()).max(width),
        };
        if length > digits.min(9) || !self.is_lenient && width >= 4 && length > width {
            return None;
        }
        let number: i64 = text[..length].parse().ok()?;
        let value = match letter {
            'y' | 'u' if width == 2 => 2000 + number,
            'S' if !self.is_lenient => number * 1_000 / 10_i64.pow(length as u32),
            _ => number,
        };
        Some((value, length))
    }

    /// Combines parsed fields into a timestamp.
    fn resolve(&self, fields: &[(char, i64)]) -> Option<i64> {
        let get = |letters: &str| {
            fields.iter().find(|(letter, _)| letters.contains(*letter)).map(|(_, value)| *value)
        };
        // Without AM or PM, Flink's TO_TIMESTAMP drops an hour from 1 to 12.
        let half_day = get("a").map(|half| half - 1).or(self.is_lenient.then_some(0));
        let clock_hour = get("hK").zip(half_day).map(|(hour, half)| hour % 12 + 12 * half);
        let hour = get("H").or(get("k").map(|hour| hour % 24)).or(clock_hour).unwrap_or(0);
        let [minute, second, milli] = ["m", "s", "S"].map(|letter| get(letter).unwrap_or(0));
        let time = ((hour * 60 + minute) * 60 + second) * 1_000 + milli;
        let (year, month, day) = (get("yu"), get("ML"), get("d"));
        let new_year = days_from_civil(year.unwrap_or(1970), 1, 1)? * DAY;
        let date = match (get("D"), month.unwrap_or(1) - 1, day.unwrap_or(1) - 1) {
            // `SimpleDateFormat` reads a week-based year as its first week. `DateTimeFormatter`
            // ignores it.
            _ if self.is_lenient && get("Y").is_some() => {
                let sunday = Unit::Week.round(days_from_civil(get("Y")?, 1, 1)? * DAY, false)?;
                sunday + (get("E").unwrap_or(1) - 1) * DAY
            }
            (Some(day), ..) => new_year + (day - 1) * DAY,
            (None, months, days) if self.is_lenient => add_months(new_year, months)? + days * DAY,
            // The 31st of a shorter month is its last day.
            (None, months, days) => add_months(new_year + days * DAY, months)?,
        };
        // In strict parsing each field must be in range, and agree with the resolved date.
        let is_valid = |&(letter, value): &(char, i64)| match letter {
            'd' if year.is_none() => field_value('d', date) == value,
            'd' => (1..=31).contains(&value),
            'H' => value < 24 || time == DAY,
            'k' => value <= 24,
            'h' => value <= 12,
            'K' => value < 12,
            'm' | 's' => value < 60,
            'E' if year.is_none() || day.or(get("D")).is_none() => true,
            'a' | 'S' | 'X' | 'Y' => true,
            _ => field_value(letter, date) == value,
        };
        (self.is_lenient || fields.iter().all(is_valid)).then_some(date + time)
    }
}

/// Returns the field of a timestamp that a pattern letter stands for. Named values count from 1.
fn field_value(letter: char, timestamp: i64) -> i64 {
    let get = |unit: Unit| unit.extract(timestamp);
    // A week begins on Sunday and belongs to the year of its Saturday.
    let of_saturday = |unit: Unit| unit.extract(timestamp + (7 - get(Unit::DayOfWeek)) * DAY);
    match letter {
        // The year of the era: the year 0 is 1 BC.
        'y' => get(Unit::Year).max(1 - get(Unit::Year)),
        'u' => get(Unit::Year),
        'Y' => of_saturday(Unit::Year),
        'w' => (of_saturday(Unit::DayOfYear) + 6) / 7,
        'Q' => get(Unit::Quarter),
        'M' | 'L' => get(Unit::Month),
        'd' => get(Unit::DayOfMonth),
        'D' => get(Unit::DayOfYear),
        'E' | 'e' => get(Unit::DayOfWeek),
        'W' => (get(Unit::DayOfMonth) - get(Unit::DayOfWeek) + 13) / 7,
        'A' => timestamp.rem_euclid(DAY),
        'n' => get(Unit::Millisecond) * 1_000_000,
        'a' => get(Unit::Hour) / 12 + 1,
        'H' => get(Unit::Hour),
        'k' => (get(Unit::Hour) + 23) % 24 + 1,
        'K' => get(Unit::Hour) % 12,
        'h' => (get(Unit::Hour) + 11) % 12 + 1,
        'm' => get(Unit::Minute),
        's' => get(Unit::Second),
        _ => timestamp.rem_euclid(1_000),
    }
}

fn write_field(text: &mut String, letter: char, width: usize, value: i64) {
    if let Some(names) = names(letter, width) {
        return text.push_str(abbreviate(names[value as usize - 1], width));
    }
    let (sign, digits) = match letter {
        'S' => ("", value * 10_i64.pow(width as u32) / 1_000),
        'y' | 'u' | 'Y' if width == 2 => ("", value.abs() % 100),
        _ if value < 0 => ("-", -value),
        _ if width >= 4 && value >= 10_i64.pow(width as u32) => ("+", value),
        _ => ("", value),
    };
    _ = write!(text, "{sign}{digits:0width$}");
}
