//! Numbers with units, as written in scenarios: `"2s"`, `"1Gbit/s"`, `"5k/s"`, `"0.1%"`.
//!
//! Every quantity is exact: a value that is not a whole number of nanoseconds, bytes or millionths
//! is rejected, not rounded. All quantities implement [`Text`], which parses and prints them.
//! With serde they are the same strings.
//!
//! `humantime` and `bytesize` need `std`, round, and have neither rates nor shares.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;

use crate::limits::MAX_DAYS;
use crate::settings::suggest;
use crate::time::{Instant, Span};

#[doc(hidden)]
pub mod serde;
mod signed;

pub use crate::serde_as_text;
pub use signed::{Drift, SignedSpan};
pub use stormglass_derive::Names;

/// An error in parsing a quantity or a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnitError {
    /// What is wrong with the text.
    pub message: String,
    /// Suggested fix.
    pub help: String,
}

impl UnitError {
    /// Creates an error from a message and a suggested fix, which may be empty.
    pub fn new(message: impl Into<String>, help: impl Into<String>) -> Self {
        UnitError { message: message.into(), help: help.into() }
    }
}

impl fmt::Display for UnitError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// A value that is written as a string in settings files.
pub trait Text: Sized {
    /// Name of the type for error messages, with its article: `a duration`.
    const WHAT: &'static str;
    /// An example of a valid string.
    const EXAMPLE: &'static str;
    /// A regular expression that every valid string matches; empty for plain numbers.
    const PATTERN: &'static str;
    /// All valid strings, if the type is an enumeration.
    const NAMES: &'static [&'static str] = &[];
    /// Maximum value, if the type accepts integers without a unit.
    const WHOLE: Option<u64> = None;

    /// Parses a string.
    ///
    /// # Errors
    /// If the string is invalid. The error describes the valid form.
    fn parse(text: &str) -> Result<Self, UnitError>;
    /// Formats the value so that [`Text::parse`] reads it back.
    fn print(&self) -> String;
    /// Converts an integer without a unit, if the type accepts one.
    fn from_number(_number: u64) -> Option<Self> {
        None
    }
}

/// A closed range from which each run draws one value; a constant if both ends are equal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Between<T> {
    /// The lower end, inclusive.
    pub min: T,
    /// Invariant: not less than `min`.
    pub max: T,
}

impl<T: Copy> Between<T> {
    /// Creates a range that contains only `value`.
    pub const fn just(value: T) -> Self {
        Between { min: value, max: value }
    }
}
impl Between<u32> {
    /// The range of all `u32` values.
    pub const ANY: Self = Between { min: 0, max: u32::MAX };
}
impl<T: Copy> From<T> for Between<T> {
    fn from(value: T) -> Self {
        Between::just(value)
    }
}

impl<T> From<core::ops::RangeInclusive<T>> for Between<T> {
    fn from(range: core::ops::RangeInclusive<T>) -> Self {
        let (min, max) = range.into_inner();
        Between { min, max }
    }
}

/// An exact rate: a number of records per period.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Rate {
    /// Number of records per period. Invariant: at least 1.
    pub records: u64,
    /// The period: a second, a minute or an hour.
    pub per: Span,
}

impl Rate {
    /// Creates a rate of `records` per virtual second.
    pub const fn per_second(records: u64) -> Self {
        Rate { records, per: Span::secs(1) }
    }
    /// Returns the rate in records per second.
    pub fn as_per_second(self) -> f64 {
        self.records as f64 / self.per.as_secs_f64()
    }
    /// Returns the time that `records` records take at this rate.
    pub fn time_for(self, records: u64) -> Span {
        self.per.scale(records, self.records)
    }
}

/// Bytes per second.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Bandwidth(pub u64);

/// A number of bytes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Size(pub u64);

/// A seed in its text form: decimal, or hexadecimal with the prefix `0x`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seed(pub u64);

impl Text for Seed {
    const WHAT: &'static str = "a seed";
    const EXAMPLE: &'static str = "0x2a";
    const PATTERN: &'static str = "^([0-9]+|0x[0-9a-fA-F]+)$";

    fn parse(text: &str) -> Result<Self, UnitError> {
        let number = match text.strip_prefix("0x") {
            Some(digits) if !digits.starts_with('+') => u64::from_str_radix(digits, 16).ok(),
            None if !text.starts_with('+') => text.parse().ok(),
            _ => None,
        };
        number.map(Seed).ok_or_else(|| {
            let message = format!("`{text}` is not a seed");
            UnitError::new(message, "write a number below 2^64, such as 7 or 0x2a")
        })
    }
    fn print(&self) -> String {
        self.0.to_string()
    }
    fn from_number(number: u64) -> Option<Self> {
        Some(Seed(number))
    }
}

/// A fraction in parts per million.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Share(pub u32);

impl Share {
    /// Creates a share of `n` percent.
    pub const fn percent(n: u32) -> Self {
        Share(n * 10_000)
    }
}

const TIME: &[(&str, u128)] = &[
    ("ns", 1),
    ("us", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("min", 60_000_000_000),
    ("h", 3_600_000_000_000),
    ("d", 86_400_000_000_000),
];
/// Factors in bits per second.
const BANDWIDTH: &[(&str, u128)] = &[
    ("bit/s", 1),
    ("kbit/s", 1_000),
    ("Mbit/s", 1_000_000),
    ("Gbit/s", 1_000_000_000),
    ("B/s", 8),
    ("kB/s", 8_000),
    ("MB/s", 8_000_000),
    ("GB/s", 8_000_000_000),
    ("KiB/s", 8 << 10),
    ("MiB/s", 8 << 20),
    ("GiB/s", 8 << 30),
];
const SIZE: &[(&str, u128)] = &[
    ("B", 1),
    ("kB", 1_000),
    ("MB", 1_000_000),
    ("GB", 1_000_000_000),
    ("TB", 1_000_000_000_000),
    ("KiB", 1 << 10),
    ("MiB", 1 << 20),
    ("GiB", 1 << 30),
    ("TiB", 1 << 40),
];
/// Factors in records per hour.
const RATE: &[(&str, u128)] = &[
    ("/s", 3_600),
    ("k/s", 3_600_000),
    ("M/s", 3_600_000_000),
    ("/min", 60),
    ("k/min", 60_000),
    ("/h", 1),
    ("k/h", 1_000),
];
const SHARE: &[(&str, u128)] = &[("%", 10_000), ("ppm", 1)];

/// Parses a decimal number with a unit, and returns exactly `number * factor(unit) / divisor`.
fn parse_quantity<T: Text>(
    text: &str,
    units: &[(&str, u128)],
    divisor: u128,
    base_unit: &str,
) -> Result<u64, UnitError> {
    let names = || units.iter().map(|(name, _)| *name);
    let usage = || {
        let names: Vec<&str> = names().collect();
        format!("write {} such as \"{}\"; units are {}", T::WHAT, T::EXAMPLE, names.join(", "))
    };
    let invalid = |message: String| UnitError::new(message, usage());
    let text = text.trim();
    let unit_at = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = (&text[..unit_at], text[unit_at..].trim_start());
    let (whole, decimals) = number.split_once('.').unwrap_or((number, ""));
    let digits = |part: &str| part.bytes().all(|b| b.is_ascii_digit());
    let bad_point = number.contains('.') && decimals.is_empty();
    if whole.is_empty() || bad_point || !digits(whole) || !digits(decimals) {
        return Err(invalid(format!("`{text}` is not {}", T::WHAT)));
    }
    if unit.is_empty() {
        return Err(invalid(format!("`{text}` has no unit")));
    }
    let Some((_, factor)) = units.iter().find(|(name, _)| *name == unit) else {
        let message = format!("`{unit}` is not a unit of {}", T::WHAT.trim_start_matches("a "));
        // Suggest only units that differ in case: bits and bytes have similar names but different
        // values.
        let near = names().find(|name| name.eq_ignore_ascii_case(unit));
        let help = near.map_or_else(usage, |near| format!("did you mean `{near}`?"));
        return Err(UnitError::new(message, help));
    };
    let too_large = || invalid(format!("`{text}` is too large"));
    if whole.len() + decimals.len() > 20 {
        return Err(too_large());
    }
    let mantissa: u128 = format!("{whole}{decimals}").parse().map_err(|_| too_large())?;
    let denominator = divisor * 10u128.pow(decimals.len() as u32);
    let numerator = mantissa * factor;
    if !numerator.is_multiple_of(denominator) {
        return Err(invalid(format!("`{text}` is not a whole number of {base_unit}")));
    }
    u64::try_from(numerator / denominator).map_err(|_| too_large())
}

/// Formats `value` in the largest unit that divides it.
fn in_units(value: u64, units: &[(&str, u128)]) -> String {
    let value = u128::from(value);
    let fits = units.iter().filter(|(_, factor)| value % factor == 0 && value >= *factor);
    match fits.max_by_key(|(_, factor)| *factor) {
        Some((name, factor)) => format!("{}{name}", value / factor),
        None => format!("{value}{}", units[0].0),
    }
}

/// Maximum duration that the parser accepts.
const MAX_SPAN: Span = Span::secs(MAX_DAYS * 86_400);

impl Text for Span {
    const WHAT: &'static str = "a duration";
    const EXAMPLE: &'static str = "2s";
    const PATTERN: &'static str = r"^[0-9]+(\.[0-9]+)? *(ns|us|ms|s|m|min|h|d)$";

    fn parse(text: &str) -> Result<Self, UnitError> {
        let span = parse_quantity::<Self>(text, TIME, 1, "nanoseconds").map(Span::nanos)?;
        match span > MAX_SPAN {
            true => Err(UnitError::new(
                format!("`{text}` is too long for a run"),
                format!("write at most \"{MAX_DAYS}d\""),
            )),
            false => Ok(span),
        }
    }
    fn print(&self) -> String {
        self.to_string()
    }
}

/// The time since the start of the run.
impl Text for Instant {
    const WHAT: &'static str = Span::WHAT;
    const EXAMPLE: &'static str = Span::EXAMPLE;
    const PATTERN: &'static str = Span::PATTERN;

    fn parse(text: &str) -> Result<Self, UnitError> {
        Span::parse(text).map(|since| Instant::ZERO + since)
    }
    fn print(&self) -> String {
        self.since(Instant::ZERO).print()
    }
}

impl Text for Bandwidth {
    const WHAT: &'static str = "a bandwidth";
    const EXAMPLE: &'static str = "1Gbit/s";
    const PATTERN: &'static str = r"^[0-9]+(\.[0-9]+)? *([kMG]?bit/s|[kMG]?B/s|[KMG]iB/s)$";

    fn parse(text: &str) -> Result<Self, UnitError> {
        parse_quantity::<Self>(text, BANDWIDTH, 8, "bytes per second").map(Bandwidth)
    }
    fn print(&self) -> String {
        in_units(self.0, &[("B/s", 1), ("kB/s", 1_000), ("MB/s", 1_000_000)])
    }
}

impl Text for Size {
    const WHAT: &'static str = "a size";
    const EXAMPLE: &'static str = "64MiB";
    const PATTERN: &'static str = r"^[0-9]+(\.[0-9]+)? *([kMGT]?B|[KMGT]iB)$";

    fn parse(text: &str) -> Result<Self, UnitError> {
        parse_quantity::<Self>(text, SIZE, 1, "bytes").map(Size)
    }
    fn print(&self) -> String {
        in_units(self.0, SIZE)
    }
}

impl Text for Rate {
    const WHAT: &'static str = "a rate";
    const EXAMPLE: &'static str = "200/s";
    const PATTERN: &'static str = r"^[0-9]+(\.[0-9]+)? *([kM]?/s|k?/min|k?/h)$";

    fn parse(text: &str) -> Result<Self, UnitError> {
        match parse_quantity::<Self>(text, RATE, 1, "records per hour")? {
            0 => Err(UnitError::new(
                format!("`{text}` is a rate of 0: no record would ever arrive"),
                "write a rate above zero, such as \"200/s\"",
            )),
            n if n % 3_600 == 0 => Ok(Rate::per_second(n / 3_600)),
            n if n % 60 == 0 => Ok(Rate { records: n / 60, per: Span::secs(60) }),
            n => Ok(Rate { records: n, per: Span::secs(3_600) }),
        }
    }
    fn print(&self) -> String {
        let unit = match self.per.as_nanos() / 1_000_000_000 {
            3_600 => "h",
            60 => "min",
            _ => "s",
        };
        format!("{}/{unit}", self.records)
    }
}

impl Text for Share {
    const WHAT: &'static str = "a share";
    const EXAMPLE: &'static str = "0.1%";
    const PATTERN: &'static str = r"^[0-9]+(\.[0-9]+)? *(%|ppm)$";

    fn parse(text: &str) -> Result<Self, UnitError> {
        let ppm = parse_quantity::<Self>(text, SHARE, 1, "millionths")?;
        match u32::try_from(ppm) {
            Ok(ppm) if ppm <= 1_000_000 => Ok(Share(ppm)),
            _ => Err(UnitError::new(format!("`{text}` is over 100%"), "write at most \"100%\"")),
        }
    }
    fn print(&self) -> String {
        let (whole, rest) = (self.0 / 10_000, self.0 % 10_000);
        match rest {
            0 => format!("{whole}%"),
            rest => format!("{}%", format!("{whole}.{rest:04}").trim_end_matches('0')),
        }
    }
}

/// Implements [`Text`] for integer types. Quoted numbers are accepted too, because fault plans
/// contain them.
macro_rules! whole {
    ($($number:ident)*) => {$(
        impl Text for $number {
            const WHAT: &'static str = "a whole number";
            const EXAMPLE: &'static str = "7";
            const PATTERN: &'static str = "";
            const WHOLE: Option<u64> = Some($number::MAX as u64);

            fn parse(text: &str) -> Result<Self, UnitError> {
                text.trim().parse().map_err(|_| {
                    let most = $number::MAX;
                    let message = format!("`{text}` is not a whole number from 0 to {most}");
                    UnitError::new(message, "write digits, such as 7")
                })
            }
            fn print(&self) -> String {
                self.to_string()
            }
            fn from_number(number: u64) -> Option<Self> {
                $number::try_from(number).ok()
            }
        }
    )*};
}
whole!(u16 u32 u64);

impl Text for f64 {
    const WHAT: &'static str = "a number";
    const EXAMPLE: &'static str = "1.5";
    const PATTERN: &'static str = "";
    fn parse(text: &str) -> Result<Self, UnitError> {
        text.parse().map_err(|_| UnitError::new(format!("`{text}` is not a number"), ""))
    }
    fn print(&self) -> String {
        self.to_string()
    }
}

/// Any string without control characters, except newline and tab.
impl Text for String {
    const WHAT: &'static str = "a text";
    const EXAMPLE: &'static str = "";
    const PATTERN: &'static str = "^";

    fn parse(text: &str) -> Result<Self, UnitError> {
        // Control characters could move the cursor or change colours in a terminal.
        match text.chars().find(|c| c.is_control() && !"\n\t".contains(*c)) {
            Some(control) => Err(UnitError::new(
                format!("the text has the control character {}", control.escape_unicode()),
                "remove it",
            )),
            None => Ok(text.to_string()),
        }
    }
    fn print(&self) -> String {
        self.clone()
    }
}

impl<T: Text + Copy + PartialOrd> Text for Between<T> {
    const WHAT: &'static str = T::WHAT;
    const EXAMPLE: &'static str = T::EXAMPLE;
    const PATTERN: &'static str = r"^[+-]?[0-9][^.]*(\.[^.]+)?(\.\.[+-]?[0-9].*)?$";
    const WHOLE: Option<u64> = T::WHOLE;

    fn parse(text: &str) -> Result<Self, UnitError> {
        let Some((min, max)) = text.split_once("..") else {
            return T::parse(text).map(Between::just);
        };
        let (min, max) = (T::parse(min)?, T::parse(max)?);
        if min > max {
            return Err(UnitError::new(
                format!("the range `{text}` ends before it begins"),
                format!("write \"{}..{}\"", max.print(), min.print()),
            ));
        }
        Ok(Between { min, max })
    }
    fn print(&self) -> String {
        let (min, max) = (self.min.print(), self.max.print());
        if min == max { min } else { format!("{min}..{max}") }
    }
    fn from_number(number: u64) -> Option<Self> {
        T::from_number(number).map(Between::just)
    }
}

/// Returns the index of `text` in `names`. `what` and `plural` are the nouns for the error, such as
/// `a scope` and `scopes`.
///
/// # Errors
/// If `text` is none of the names. The error suggests the nearest one.
pub fn find_name(text: &str, names: &[&str], what: &str, plural: &str) -> Result<usize, UnitError> {
    names.iter().position(|name| *name == text).ok_or_else(|| {
        let help = suggest(text, names.iter().copied(), plural);
        UnitError::new(format!("`{text}` is not {what}"), help)
    })
}
