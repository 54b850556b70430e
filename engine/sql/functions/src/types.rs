//! Flink's SQL types, and the result types of operations. In the rules for decimals, `p1` and `s1`
//! are precision and scale of the first operand, and `p2` and `s2` those of the second.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::PoisonError;

use SqlType::*;

use crate::limits::MAX_STRING_LENGTH;

/// Maximum length of a `VARCHAR`, which is the length of `STRING`.
pub(crate) const MAX_VARCHAR: u32 = i32::MAX as u32;
pub const MAX_PRECISION: u8 = 38;

/// The type of a column or an expression.
///
/// Integers, dates (days since 1970), times and timestamps (milliseconds) are represented as
/// integer values, decimals as the number of units of their last digit (16 big-endian bytes if
/// that exceeds 64 bits), and character types as strings. A row is a list of its fields, an array
/// a list of its elements, and a map a list of `[key, value]` lists with distinct keys.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum SqlType {
    /// Not drawn: only the literal `NULL` has this type, and it is never a key.
    Null,
    Boolean,
    TinyInt,
    SmallInt,
    Int,
    BigInt,
    Float,
    Double,
    /// Precision and scale.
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
    /// `BYTES`, `BINARY` and `VARBINARY`.
    Bytes,
    /// A value of any shape, as its normalized JSON text.
    ///
    /// Not drawn: as a key it is a string.
    Variant,
    /// A set of `INT` values, as a list in the order of unsigned numbers.
    ///
    /// Not drawn: as a key it is an array.
    Bitmap,
    /// Built by [`SqlType::array`].
    Array(&'static SqlType),
    /// Types of keys and values. Built by [`SqlType::map`].
    Map(&'static (SqlType, SqlType)),
    /// Built by [`SqlType::row`].
    Row(&'static RowType),
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct RowType {
    pub fields: Vec<(String, SqlType)>,
}

/// Distinct values that live as long as the process. Interning keeps [`SqlType`] `Copy`.
#[expect(clippy::disallowed_types, reason = "a cache of constants: no run can observe it")]
struct Interner<T: 'static>(std::sync::Mutex<BTreeSet<&'static T>>);

impl<T: Ord> Interner<T> {
    #[expect(clippy::disallowed_types, reason = "as for the type")]
    const fn new() -> Self {
        Interner(std::sync::Mutex::new(BTreeSet::new()))
    }

    fn intern(&self, value: T) -> &'static T {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let interned = known.get(&value).copied().unwrap_or_else(|| Box::leak(Box::new(value)));
        known.insert(interned);
        interned
    }
}

pub const STRING: SqlType = Varchar(MAX_VARCHAR);

/// Rejects a string longer than [`MAX_STRING_LENGTH`].
pub(crate) fn check_length(length: usize) -> Result<(), String> {
    match length > MAX_STRING_LENGTH {
        true => {
            Err(format!("a string of length {length} exceeds the limit of {MAX_STRING_LENGTH}"))
        }
        false => Ok(()),
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Arithmetic {
    Plus,
    Minus,
    Times,
    Divide,
    Remainder,
}

impl SqlType {
    /// Text of any length.
    pub const STRING: SqlType = STRING;

    pub fn array(element: SqlType) -> SqlType {
        static ELEMENTS: Interner<SqlType> = Interner::new();
        Array(ELEMENTS.intern(element))
    }
    pub fn map(key: SqlType, value: SqlType) -> SqlType {
        static ENTRIES: Interner<(SqlType, SqlType)> = Interner::new();
        Map(ENTRIES.intern((key, value)))
    }
    pub fn row(fields: impl IntoIterator<Item = (String, SqlType)>) -> SqlType {
        static ROWS: Interner<RowType> = Interner::new();
        Row(ROWS.intern(RowType { fields: fields.into_iter().collect() }))
    }
    /// Returns the type of an array's elements, or of a row's field with this index.
    pub fn item_type(self, index: usize) -> SqlType {
        match self {
            Array(element) => *element,
            Bitmap => Int,
            Row(row) => row.fields.get(index).map_or(Null, |(_, ty)| *ty),
            _ => Null,
        }
    }
    /// Whether this is a `ROW`, `ARRAY` or `MAP`.
    pub fn is_nested(self) -> bool {
        matches!(self, Array(_) | Map(_) | Row(_))
    }

    /// Returns the types of an array's element, a map's key and value, or a row's fields.
    pub fn parts(self) -> Vec<SqlType> {
        match self {
            Array(element) => vec![*element],
            Map((key, value)) => vec![*key, *value],
            Row(row) => row.fields.iter().map(|(_, ty)| *ty).collect(),
            _ => Vec::new(),
        }
    }

    /// Whether both are arrays, maps, or rows of one length, and each pair of their parts `fits`.
    pub fn parts_fit(self, other: SqlType, fits: fn(SqlType, SqlType) -> bool) -> bool {
        let (parts, other_parts) = (self.parts(), other.parts());
        matches!((self, other), (Array(_), Array(_)) | (Map(_), Map(_)) | (Row(_), Row(_)))
            && parts.len() == other_parts.len()
            && parts.into_iter().zip(other_parts).all(|(a, b)| fits(a, b))
    }
    /// Whether this is or contains a `VARIANT` or a `BITMAP`. Such values cannot be ordered, and no
    /// Flink format can store them.
    pub fn is_opaque(self) -> bool {
        matches!(self, Variant | Bitmap) || self.parts().into_iter().any(SqlType::is_opaque)
    }

    /// Parses a scalar type such as `DECIMAL(10, 2)`.
    pub fn parse(text: &str) -> Option<SqlType> {
        let text = text.trim().to_ascii_uppercase();
        let (name, rest) = text.split_once('(').unwrap_or((&text, ""));
        let numbers: Vec<u32> = rest
            .split([',', ')'])
            .map(str::trim)
            .filter(|number| !number.is_empty())
            .map(|number| number.parse().ok())
            .collect::<Option<_>>()?;
        let max_params = match name.trim() {
            "DECIMAL" | "DEC" | "NUMERIC" => 2,
            "CHAR" | "VARCHAR" | "TIME" | "TIMESTAMP" | "TIMESTAMP_LTZ" => 1,
            "BINARY" | "VARBINARY" => 1,
            _ => 0,
        };
        if numbers.len() > max_params {
            return None;
        }
        let number = |default: u32| numbers.first().copied().unwrap_or(default);
        let fraction = |default| u8::try_from(number(default)).ok().filter(|digits| *digits <= 9);
        let length =
            |default, most| Some(number(default)).filter(|number| (1..=most).contains(number));
        Some(match name.trim() {
            "BOOLEAN" => Boolean,
            "TINYINT" => TinyInt,
            "SMALLINT" => SmallInt,
            "INT" | "INTEGER" => Int,
            "BIGINT" => BigInt,
            "FLOAT" => Float,
            "DOUBLE" | "DOUBLE PRECISION" => Double,
            "DECIMAL" | "DEC" | "NUMERIC" => {
                let (precision, scale) = (number(10), numbers.get(1).copied().unwrap_or(0));
                let fits =
                    (1..=u32::from(MAX_PRECISION)).contains(&precision) && scale <= precision;
                return fits.then_some(Decimal(precision as u8, scale as u8));
            }
            "CHAR" => Char(length(1, MAX_STRING_LENGTH as u32)?),
            "VARCHAR" => Varchar(length(MAX_VARCHAR, MAX_VARCHAR)?),
            "STRING" => STRING,
            "BYTES" | "BINARY" | "VARBINARY" => Bytes,
            "VARIANT" => Variant,
            "BITMAP" => Bitmap,
            "DATE" => Date,
            "TIME" => Time(fraction(0)?),
            "TIMESTAMP" => Timestamp(fraction(6)?),
            "TIMESTAMP_LTZ" => TimestampLtz(fraction(6)?),
            _ => return None,
        })
    }

    #[inline]
    pub fn is_integer(self) -> bool {
        matches!(self, TinyInt | SmallInt | Int | BigInt)
    }
    #[inline]
    pub fn is_float(self) -> bool {
        matches!(self, Float | Double)
    }
    pub fn is_number(self) -> bool {
        self.is_integer() || self.is_float() || matches!(self, Decimal(..))
    }
    #[inline]
    pub fn is_text(self) -> bool {
        matches!(self, Char(_) | Varchar(_))
    }
    /// Whether this is `TIMESTAMP` or `TIMESTAMP_LTZ`.
    #[inline]
    pub fn is_timestamp(self) -> bool {
        matches!(self, Timestamp(_) | TimestampLtz(_))
    }

    /// Whether this is a timestamp, a date or a time of day.
    pub fn is_time(self) -> bool {
        self.is_timestamp() || matches!(self, Date | Time(_))
    }

    /// Returns precision and scale of an integer or decimal type.
    pub(crate) fn precision_scale(self) -> Option<(u8, u8)> {
        Some(match self {
            TinyInt => (3, 0),
            SmallInt => (5, 0),
            Int => (10, 0),
            BigInt => (19, 0),
            Decimal(digits, scale) => (digits, scale),
            _ => return None,
        })
    }

    /// Truncates an integer to the width of the type, like a narrowing cast in Java.
    #[inline]
    pub fn wrap(self, number: i64) -> i64 {
        match self {
            TinyInt => i64::from(number as i8),
            SmallInt => i64::from(number as i16),
            Int => i64::from(number as i32),
            _ => number,
        }
    }

    /// Returns the narrowest type that holds the values of both types. A decimal that would get too
    /// long loses digits after the point.
    pub fn common_type(self, other: SqlType) -> Option<SqlType> {
        Some(match (self, other) {
            (a, b) if a == b => a,
            (Null, ty) | (ty, Null) => ty,
            (a, b) if a.is_integer() && b.is_integer() => {
                if a.precision_scale() > b.precision_scale() { a } else { b }
            }
            (Float, b) | (b, Float) if b.is_integer() => Float,
            (a, b) if a.is_number() && b.is_number() => {
                match (a.precision_scale(), b.precision_scale()) {
                    (Some((p1, s1)), Some((p2, s2))) => {
                        let whole = (p1 - s1).max(p2 - s2);
                        let scale = s1.max(s2).min(MAX_PRECISION - whole);
                        Decimal(whole + scale, scale)
                    }
                    _ => Double,
                }
            }
            (Char(a) | Varchar(a), Char(b) | Varchar(b)) => Varchar(a.max(b)),
            (Time(a), Time(b)) => Time(a.max(b)),
            (Timestamp(a), Timestamp(b)) => Timestamp(a.max(b)),
            (TimestampLtz(a), TimestampLtz(b)) => TimestampLtz(a.max(b)),
            (Timestamp(a), TimestampLtz(b)) | (TimestampLtz(b), Timestamp(a)) => {
                TimestampLtz(a.max(b))
            }
            (Date, moment) | (moment, Date) if moment.is_timestamp() => moment,
            (Array(a), Array(b)) => SqlType::array(a.common_type(*b)?),
            (Map(a), Map(b)) => SqlType::map(a.0.common_type(b.0)?, a.1.common_type(b.1)?),
            (Row(a), Row(b)) if a.fields.len() == b.fields.len() => {
                let pairs = a.fields.iter().zip(&b.fields);
                let fields =
                    pairs.map(|((name, a), (_, b))| Some((name.clone(), a.common_type(*b)?)));
                SqlType::row(fields.collect::<Option<Vec<_>>>()?)
            }
            _ => return None,
        })
    }

    /// Like [`SqlType::common_type`], for arithmetic, `CASE`, `ARRAY` and `UNION`. There Flink
    /// treats `FLOAT` as being as wide as `DOUBLE`, so whichever comes first wins.
    pub fn operand_type(self, other: SqlType) -> Option<SqlType> {
        if (self, other) == (Float, Double) { Some(Float) } else { self.common_type(other) }
    }

    /// Returns the type in which two values are compared. Unlike [`SqlType::common_type`] it loses
    /// no digits, so its precision can exceed [`MAX_PRECISION`].
    pub fn comparison_type(self, other: SqlType) -> Option<SqlType> {
        match (self.common_type(other)?, self.precision_scale(), other.precision_scale()) {
            (Decimal(..), Some((p1, s1)), Some((p2, s2))) => {
                Some(Decimal((p1 - s1).max(p2 - s2) + s1.max(s2), s1.max(s2)))
            }
            (common, ..) => Some(common),
        }
    }

    /// Like [`SqlType::comparison_type`], for `=` and `<>`, where a leading `FLOAT` wins.
    pub fn equality_type(self, other: SqlType) -> Option<SqlType> {
        if self == Float { self.operand_type(other) } else { self.comparison_type(other) }
    }

    /// Returns the result type of an arithmetic operation on two numeric types.
    pub fn arithmetic_type(self, op: Arithmetic, other: SqlType) -> Option<SqlType> {
        if !self.is_number() || !other.is_number() {
            return None;
        }
        let common = self.operand_type(other)?;
        let (Decimal(..), Some((p1, s1)), Some((p2, s2))) =
            (common, self.precision_scale(), other.precision_scale())
        else {
            // A remainder has the type of the divisor.
            return Some(if op == Arithmetic::Remainder { other } else { common });
        };
        let (p1, s1, p2, s2) = (u32::from(p1), u32::from(s1), u32::from(p2), u32::from(s2));
        Some(match op {
            Arithmetic::Plus | Arithmetic::Minus => {
                let scale = s1.max(s2);
                capped_decimal((p1 - s1).max(p2 - s2) + scale + 1, scale)
            }
            Arithmetic::Times => capped_decimal(p1 + p2 + 1, s1 + s2),
            Arithmetic::Divide => {
                let scale = (s1 + p2 + 1).max(6);
                capped_decimal(p1 - s1 + s2 + scale, scale)
            }
            Arithmetic::Remainder => {
                let scale = s1.max(s2);
                capped_decimal((p1 - s1).min(p2 - s2) + scale, scale)
            }
        })
    }
}

/// Returns a `DECIMAL` type with its precision capped at [`MAX_PRECISION`]. Excess digits are taken
/// from the scale, down to a scale of six.
fn capped_decimal(precision: u32, scale: u32) -> SqlType {
    let max = u32::from(MAX_PRECISION);
    if precision <= max {
        return Decimal(precision as u8, scale as u8);
    }
    let integer_digits = precision - scale;
    Decimal(MAX_PRECISION, max.saturating_sub(integer_digits).max(scale.min(6)) as u8)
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
            Varchar(MAX_VARCHAR) => f.write_str("STRING"),
            Varchar(length) => write!(f, "VARCHAR({length})"),
            Date => f.write_str("DATE"),
            Time(digits) => write!(f, "TIME({digits})"),
            Timestamp(digits) => write!(f, "TIMESTAMP({digits})"),
            TimestampLtz(digits) => write!(f, "TIMESTAMP_LTZ({digits})"),
            Interval => f.write_str("INTERVAL SECOND"),
            Months => f.write_str("INTERVAL MONTH"),
            Bytes => f.write_str("BYTES"),
            Variant => f.write_str("VARIANT"),
            Bitmap => f.write_str("BITMAP"),
            Array(element) => write!(f, "ARRAY<{element}>"),
            Map((key, value)) => write!(f, "MAP<{key}, {value}>"),
            Row(row) => {
                let fields = row.fields.iter().map(|(name, ty)| format!("`{name}` {ty}"));
                write!(f, "ROW<{}>", fields.collect::<Vec<_>>().join(", "))
            }
        }
    }
}
