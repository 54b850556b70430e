//! Types of SQL as Flink has them, and which type an operation gives.

use std::fmt;

/// Length of a `STRING`: it is the longest `VARCHAR`.
pub(crate) const LONGEST: u32 = i32::MAX as u32;
/// Maximum length of a text that a function makes or a `CHAR` is padded to.
const LONGEST_RESULT: usize = 1 << 24;
/// Most digits of a `DECIMAL`.
pub(crate) const DIGITS: u8 = 38;

/// The type of a column or an expression.
///
/// How its values look: integers, dates (days since 1970), times and timestamps (milliseconds) are
/// integers, decimals as in [`decimal`](crate::decimal), texts are strings.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SqlType {
    /// The type of `NULL`.
    Null,
    Boolean,
    TinyInt,
    SmallInt,
    Int,
    BigInt,
    Float,
    Double,
    /// Number of digits, and of those after the point.
    Decimal(u8, u8),
    Char(u32),
    Varchar(u32),
    Date,
    Time(u8),
    Timestamp(u8),
    TimestampLtz(u8),
    /// A duration in milliseconds.
    Interval,
    /// A duration in months.
    Months,
}

use SqlType::*;

pub(crate) const STRING: SqlType = Varchar(LONGEST);

/// Refuses to make a text that is longer than [`LONGEST_RESULT`].
pub(crate) fn check_length(length: usize) -> Result<(), String> {
    match length > LONGEST_RESULT {
        true => Err(format!("a text would have a length of {length}: at most {LONGEST_RESULT}")),
        false => Ok(()),
    }
}

/// An operation on numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Arithmetic {
    Plus,
    Minus,
    Times,
    Divide,
    Remainder,
}

impl SqlType {
    /// Reads a type such as `DECIMAL(10, 2)`.
    pub(crate) fn parse(text: &str) -> Option<SqlType> {
        let text = text.trim().to_ascii_uppercase();
        let (name, rest) = text.split_once('(').unwrap_or((&text, ""));
        let numbers: Vec<u32> = rest
            .split([',', ')'])
            .map(str::trim)
            .filter(|number| !number.is_empty())
            .map(|number| number.parse().ok())
            .collect::<Option<_>>()?;
        let most = match name.trim() {
            "DECIMAL" | "DEC" | "NUMERIC" => 2,
            "CHAR" | "VARCHAR" | "TIME" | "TIMESTAMP" | "TIMESTAMP_LTZ" => 1,
            _ => 0,
        };
        if numbers.len() > most {
            return None;
        }
        let number = |default: u32| numbers.first().copied().unwrap_or(default);
        let fraction = |default| u8::try_from(number(default)).ok().filter(|digits| *digits <= 9);
        let length = |default, most| Some(number(default)).filter(|of| (1..=most).contains(of));
        Some(match name.trim() {
            "BOOLEAN" => Boolean,
            "TINYINT" => TinyInt,
            "SMALLINT" => SmallInt,
            "INT" | "INTEGER" => Int,
            "BIGINT" => BigInt,
            "FLOAT" => Float,
            "DOUBLE" | "DOUBLE PRECISION" => Double,
            "DECIMAL" | "DEC" | "NUMERIC" => {
                let (digits, scale) = (number(10), numbers.get(1).copied().unwrap_or(0));
                let fits = (1..=u32::from(DIGITS)).contains(&digits) && scale <= digits;
                return fits.then_some(Decimal(digits as u8, scale as u8));
            }
            "CHAR" => Char(length(1, LONGEST_RESULT as u32)?),
            "VARCHAR" => Varchar(length(LONGEST, LONGEST)?),
            "STRING" => STRING,
            "DATE" => Date,
            "TIME" => Time(fraction(0)?),
            "TIMESTAMP" => Timestamp(fraction(6)?),
            "TIMESTAMP_LTZ" => TimestampLtz(fraction(6)?),
            _ => return None,
        })
    }

    pub(crate) fn is_integer(self) -> bool {
        matches!(self, TinyInt | SmallInt | Int | BigInt)
    }
    pub(crate) fn is_float(self) -> bool {
        matches!(self, Float | Double)
    }
    pub(crate) fn is_number(self) -> bool {
        self.is_integer() || self.is_float() || matches!(self, Decimal(..))
    }
    pub(crate) fn is_text(self) -> bool {
        matches!(self, Char(_) | Varchar(_))
    }
    /// Whether it is a moment: a timestamp of either kind.
    pub(crate) fn is_moment(self) -> bool {
        matches!(self, Timestamp(_) | TimestampLtz(_))
    }

    /// Digits and scale of a number that is exact.
    pub(crate) fn exact(self) -> Option<(u8, u8)> {
        Some(match self {
            TinyInt => (3, 0),
            SmallInt => (5, 0),
            Int => (10, 0),
            BigInt => (19, 0),
            Decimal(digits, scale) => (digits, scale),
            _ => return None,
        })
    }

    /// An integer cut to the width of the type, as Java does.
    pub(crate) fn wrap(self, number: i64) -> i64 {
        match self {
            TinyInt => i64::from(number as i8),
            SmallInt => i64::from(number as i16),
            Int => i64::from(number as i32),
            _ => number,
        }
    }

    /// The narrowest type that holds the values of both.
    pub(crate) fn common(self, other: SqlType) -> Option<SqlType> {
        Some(match (self, other) {
            (a, b) if a == b => a,
            (Null, one) | (one, Null) => one,
            (a, b) if a.is_integer() && b.is_integer() => {
                if a.exact() > b.exact() {
                    a
                } else {
                    b
                }
            }
            (Float, b) | (b, Float) if b.is_integer() => Float,
            (a, b) if a.is_number() && b.is_number() => match (a.exact(), b.exact()) {
                (Some((p, s)), Some((q, t))) => {
                    let scale = s.max(t);
                    fitted(u32::from((p - s).max(q - t)) + u32::from(scale), scale.into())
                }
                _ => Double,
            },
            (Char(a) | Varchar(a), Char(b) | Varchar(b)) => Varchar(a.max(b)),
            (Time(a), Time(b)) => Time(a.max(b)),
            (Timestamp(a), Timestamp(b)) => Timestamp(a.max(b)),
            (TimestampLtz(a), TimestampLtz(b)) => TimestampLtz(a.max(b)),
            (Timestamp(a), TimestampLtz(b)) | (TimestampLtz(b), Timestamp(a)) => {
                TimestampLtz(a.max(b))
            }
            (Date, moment) | (moment, Date) if moment.is_moment() => moment,
            _ => return None,
        })
    }

    /// The type of an operation on two numbers.
    pub(crate) fn arithmetic(self, op: Arithmetic, other: SqlType) -> Option<SqlType> {
        if !self.is_number() || !other.is_number() {
            return None;
        }
        let both = self.common(other)?;
        let (Decimal(..), Some((p, s)), Some((q, t))) = (both, self.exact(), other.exact()) else {
            // The remainder is as small as the divisor.
            return Some(if op == Arithmetic::Remainder { other } else { both });
        };
        let (p, s, q, t) = (u32::from(p), u32::from(s), u32::from(q), u32::from(t));
        Some(match op {
            Arithmetic::Plus | Arithmetic::Minus => {
                let scale = s.max(t);
                fitted((p - s).max(q - t) + scale + 1, scale)
            }
            Arithmetic::Times => fitted(p + q + 1, s + t),
            Arithmetic::Divide => {
                let scale = (s + q + 1).max(6);
                fitted(p - s + t + scale, scale)
            }
            Arithmetic::Remainder => {
                let scale = s.max(t);
                fitted((p - s).min(q - t) + scale, scale)
            }
        })
    }
}

/// A `DECIMAL` with this many digits. If there are too many, those after the point go first, down
/// to six.
fn fitted(digits: u32, scale: u32) -> SqlType {
    let most = u32::from(DIGITS);
    if digits <= most {
        return Decimal(digits as u8, scale as u8);
    }
    let whole = digits - scale;
    Decimal(DIGITS, most.saturating_sub(whole).max(scale.min(6)) as u8)
}

impl fmt::Display for SqlType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Null => f.write_str("NULL"),
            Boolean => f.write_str("BOOLEAN"),
            TinyInt => f.write_str("TINYINT"),
            SmallInt => f.write_str("SMALLINT"),
            Int => f.write_str("INT"),
            BigInt => f.write_str("BIGINT"),
            Float => f.write_str("FLOAT"),
            Double => f.write_str("DOUBLE"),
            Decimal(digits, scale) => write!(f, "DECIMAL({digits}, {scale})"),
            Char(length) => write!(f, "CHAR({length})"),
            Varchar(LONGEST) => f.write_str("STRING"),
            Varchar(length) => write!(f, "VARCHAR({length})"),
            Date => f.write_str("DATE"),
            Time(digits) => write!(f, "TIME({digits})"),
            Timestamp(digits) => write!(f, "TIMESTAMP({digits})"),
            TimestampLtz(digits) => write!(f, "TIMESTAMP_LTZ({digits})"),
            Interval => f.write_str("INTERVAL SECOND"),
            Months => f.write_str("INTERVAL MONTH"),
        }
    }
}
