//! Converts values to and from text by the rules that Flink's formats share, which are stricter
//! than `CAST`. Source: `TimeFormats` and `JsonParserToRowDataConverters` in Flink.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use stormglass_api::value::Value;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_functions::{cast, datetime, decimal};

/// How a format writes timestamps.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum TimestampStyle {
    /// `2026-01-31 10:00:00`.
    #[default]
    Sql,
    /// ISO 8601: `2026-01-31T10:00:00`.
    Iso,
    /// Reads both styles, and a UTC offset. No Flink format does this.
    Any,
}

impl TimestampStyle {
    /// Returns the letter between date and time.
    pub(crate) fn separator(self) -> char {
        if self == TimestampStyle::Iso { 'T' } else { ' ' }
    }
}

/// Parses a scalar value. Returns `None` if the text does not fit the type.
pub(super) fn parse(text: &str, ty: SqlType, style: TimestampStyle) -> Option<Value> {
    Some(match ty {
        ty if ty.is_text() => Value::from(text),
        SqlType::Boolean => Value::Bool(text.trim().eq_ignore_ascii_case("true")),
        ty if ty.is_integer() => {
            Value::Int(text.trim().parse().ok().filter(|number| ty.wrap(*number) == *number)?)
        }
        ty if ty.is_number() => cast::parse(text, ty)?,
        SqlType::Date if text.len() == "yyyy-MM-dd".len() => {
            Value::Int(datetime::parse_date(text)?)
        }
        SqlType::Time(_) => Value::Int(parse_time(text)?),
        ty if ty.is_timestamp() && style == TimestampStyle::Any => {
            Value::Int(datetime::timestamp_millis(text)?)
        }
        SqlType::Timestamp(_) => Value::Int(parse_timestamp(text, style)?),
        SqlType::TimestampLtz(_) => Value::Int(parse_timestamp(text.strip_suffix('Z')?, style)?),
        SqlType::Bytes => Value::Bytes(BASE64_STANDARD.decode(text).ok()?.into()),
        _ => return None,
    })
}

/// Parses `HH:mm:ss` with an optional fraction.
fn parse_time(text: &str) -> Option<i64> {
    let has_all_digits = text.find('.').unwrap_or(text.len()) == "HH:mm:ss".len();
    datetime::parse_time(text).filter(|_| has_all_digits)
}

fn parse_timestamp(text: &str, style: TimestampStyle) -> Option<i64> {
    if style == TimestampStyle::Sql
        && let Some(time) = datetime::parse_padded_timestamp(text.as_bytes())
    {
        return Some(time);
    }
    let (date, time) = text.split_at_checked("yyyy-MM-dd".len())?;
    let time = time.strip_prefix(style.separator())?;
    let (days, time) = match (style, time) {
        (TimestampStyle::Iso, time) if time.len() == "HH:mm".len() => {
            (datetime::parse_date(date)?, parse_time(&format!("{time}:00"))?)
        }
        (TimestampStyle::Iso, time) => (datetime::parse_date(date)?, parse_time(time)?),
        (_, "24:00:00") => (parse_clamped_date(date)?, datetime::DAY),
        (_, time) => (parse_clamped_date(date)?, parse_time(time)?),
    };
    Some(days * datetime::DAY + time)
}

/// Parses a date like Java's `ResolverStyle.SMART`: 30 February is the last day of February.
fn parse_clamped_date(text: &str) -> Option<i64> {
    datetime::parse_date(text).or_else(|| {
        let (month, day) = text.rsplit_once('-')?;
        let day = day.parse::<u8>().ok().filter(|day| *day <= 31)?;
        (28..day).rev().find_map(|day| datetime::parse_date(&format!("{month}-{day}")))
    })
}

/// Returns a hint for a string that cannot be parsed as a timestamp of this type.
pub(super) fn hint(ty: SqlType, style: TimestampStyle) -> String {
    let separator = style.separator();
    let zone = match ty {
        SqlType::Timestamp(_) => "",
        SqlType::TimestampLtz(_) => "Z",
        _ => return String::new(),
    };
    format!("; this format expects `2026-01-31{separator}10:00:00{zone}`")
}

/// Formats a value that is not null.
pub(super) fn write(value: &Value, ty: SqlType, style: TimestampStyle) -> String {
    if let (Value::Bytes(bytes), SqlType::Bytes) = (value, ty) {
        return BASE64_STANDARD.encode(bytes);
    }
    let text = match ty {
        SqlType::Time(_) => cast::to_text(value, SqlType::Time(3)),
        ty if ty.is_timestamp() => cast::to_text(value, SqlType::Timestamp(3)),
        SqlType::Boolean => return value.to_string(),
        _ => return cast::to_text(value, ty),
    };
    // Only times and timestamps get here. Drop the trailing zeros of their fraction.
    let text = text.trim_end_matches('0').trim_end_matches('.');
    let zone = if matches!(ty, SqlType::TimestampLtz(_)) { "Z" } else { "" };
    text.replace(' ', &style.separator().to_string()) + zone
}

/// Formats a decimal that has a fraction without trailing zeros: 100.00 is `100`.
pub(super) fn trimmed_decimal(value: &Value, ty: SqlType) -> String {
    write(value, ty, TimestampStyle::Sql).trim_end_matches('0').trim_end_matches('.').to_string()
}

/// Formats a decimal like Java's `BigDecimal.stripTrailingZeros().toString()`: 100.00 is `1E+2`.
pub(super) fn shortest_decimal(value: &Value, scale: u8) -> String {
    let (mut units, mut scale) = (decimal::unpack(value), i32::from(scale));
    if units == 0 {
        return "0".into();
    }
    while units % 10 == 0 {
        (units, scale) = (units / 10, scale - 1);
    }
    decimal::to_java_text(units, scale)
}
