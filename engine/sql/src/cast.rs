//! Casts and comparisons of SQL values.

use std::cmp::Ordering;

use ethnum::I256;
use stormglass_engine::api::value::Value;

use crate::types::{MAX_VARCHAR, SqlType};
use crate::{datetime, decimal};

pub(crate) fn can_cast(from: SqlType, to: SqlType) -> bool {
    let is_time = |ty: SqlType| ty.is_timestamp() || matches!(ty, SqlType::Date | SqlType::Time(_));
    let is_number_or_bool = |ty: SqlType| ty.is_number() || ty == SqlType::Boolean;
    from == to
        || from == SqlType::Null
        || from.is_text() && (is_time(to) || is_number_or_bool(to) || to.is_text())
        || to.is_text() && (is_time(from) || is_number_or_bool(from))
        || is_number_or_bool(from) && is_number_or_bool(to)
        || from.is_timestamp() && is_time(to)
        || from == SqlType::Date && to.is_timestamp()
        || matches!((from, to), (SqlType::Time(_), SqlType::Time(_)))
}

/// Converts a number to a double.
pub(crate) fn to_float(value: &Value, ty: SqlType) -> f64 {
    match (value, ty) {
        (Value::Float(number), _) => *number,
        // Going through text rounds only once.
        (_, SqlType::Decimal(_, scale)) => {
            decimal::to_text(decimal::unpack(value), scale).parse().unwrap_or(f64::NAN)
        }
        (Value::Int(number), _) => *number as f64,
        _ => f64::NAN,
    }
}

/// Converts a double to a value of type `ty`.
pub(crate) fn from_float(number: f64, ty: SqlType) -> Value {
    match ty {
        SqlType::BigInt => Value::Int(number as i64),
        ty if ty.is_integer() => Value::Int(ty.wrap(i64::from(number as i32))),
        SqlType::Float => Value::Float(f64::from(number as f32)),
        SqlType::Decimal(..) => {
            let parsed = decimal::parse_wide(&float_text(number));
            parsed.map_or(Value::Null, |(units, scale)| from_exact(units, scale, ty))
        }
        _ => Value::Float(number),
    }
}

/// Converts `units` with this scale to an integer or decimal type. On overflow a decimal becomes
/// null and an integer wraps around.
pub(crate) fn from_exact(units: impl Into<I256>, scale: impl Into<i32>, ty: SqlType) -> Value {
    let (units, scale) = (units.into(), scale.into());
    match ty {
        SqlType::Decimal(digits, to) => decimal::rescale(units, scale, to.into())
            .filter(|units| decimal::fits(*units, digits))
            .map_or(Value::Null, decimal::pack_wide),
        ty => Value::Int(ty.wrap((units / decimal::pow10(scale as u8).unwrap_or(1)).as_i64())),
    }
}

/// Formats a double like Java's `Double.toString`.
fn float_text(number: f64) -> String {
    if !number.is_finite() {
        return if number.is_nan() {
            "NaN"
        } else {
            ["-Infinity", "Infinity"][usize::from(number > 0.0)]
        }
        .into();
    }
    if number == 0.0 || (1e-3..1e7).contains(&number.abs()) {
        return format!("{number:?}");
    }
    let text = format!("{number:e}");
    let (digits, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let point = if digits.contains('.') { "" } else { ".0" };
    format!("{digits}{point}E{exponent}")
}

/// Formats a value as `CAST(... AS STRING)` does.
pub(crate) fn to_text(value: &Value, ty: SqlType) -> String {
    match (value, ty) {
        (Value::Str(text), _) => text.to_string(),
        (Value::Bool(flag), _) => if *flag { "TRUE" } else { "FALSE" }.to_string(),
        (Value::Float(number), SqlType::Float) => {
            let short = format!("{:?}", *number as f32);
            short.parse().map_or(short, float_text)
        }
        (Value::Float(number), _) => float_text(*number),
        (_, SqlType::Decimal(_, scale)) => decimal::to_text(decimal::unpack(value), scale),
        (Value::Int(number), ty) if ty.is_integer() => number.to_string(),
        (Value::Int(number), ty) => datetime::to_text(*number, ty),
        _ => String::new(),
    }
}

/// Parses text as a value of type `ty`. Returns `None` if the text is invalid.
pub(crate) fn parse(text: &str, ty: SqlType) -> Option<Value> {
    let trimmed = text.trim();
    Some(match ty {
        SqlType::Boolean => match trimmed.to_ascii_lowercase().as_str() {
            "t" | "true" | "y" | "yes" | "1" => Value::Bool(true),
            "f" | "false" | "n" | "no" | "0" => Value::Bool(false),
            _ => return None,
        },
        ty if ty.is_integer() => {
            if let Ok(number) = trimmed.parse() {
                return (ty.wrap(number) == number).then_some(Value::Int(number));
            }
            let (whole, fraction) = trimmed.split_once('.')?;
            let number: i64 = whole.parse().ok()?;
            let fits =
                fraction.bytes().all(|byte| byte.is_ascii_digit()) && ty.wrap(number) == number;
            return fits.then_some(Value::Int(number));
        }
        ty if ty.is_float() => from_float(trimmed.parse().ok()?, ty),
        SqlType::Decimal(..) => {
            let (units, scale) = decimal::parse_wide(trimmed)?;
            from_exact(units, scale, ty)
        }
        SqlType::Date => Value::Int(datetime::parse_date(trimmed)?),
        SqlType::Time(_) => Value::Int(datetime::parse_time(trimmed)?),
        ty if ty.is_timestamp() => Value::Int(datetime::parse_timestamp(trimmed)?),
        SqlType::Char(length) => {
            let padded = text.chars().chain(std::iter::repeat(' '));
            Value::from(padded.take(length as usize).collect::<String>())
        }
        SqlType::Varchar(length) if length < MAX_VARCHAR => {
            Value::from(text.chars().take(length as usize).collect::<String>())
        }
        _ => Value::from(text),
    })
}

/// Casts a value. Integers wrap around. Returns `None` if a string cannot be parsed.
pub(crate) fn cast(value: &Value, from: SqlType, to: SqlType) -> Option<Value> {
    Some(match (value, to) {
        (Value::Null, _) => Value::Null,
        (value, to) if from == to => value.clone(),
        (Value::Str(text), to) => match parse(text, to)? {
            Value::Int(time) => Value::Int(to_precision(time, to)),
            // Unlike a number, a string that overflows a decimal is an error in Flink.
            Value::Null => return None,
            other => other,
        },
        (value, to) if to.is_text() => return parse(&to_text(value, from), to),
        (Value::Bool(flag), to) if to.is_float() => Value::Float(u8::from(*flag).into()),
        (Value::Bool(flag), to) => from_exact(i128::from(*flag), 0, to),
        (value, SqlType::Boolean) => Value::Bool(to_float(value, from) != 0.0),
        (Value::Float(number), to) => from_float(*number, to),
        (value, to) if to.is_float() => from_float(to_float(value, from), to),
        (value, to) if to.is_number() => {
            let (_, scale) = from.precision_scale().unwrap_or((0, 0));
            from_exact(decimal::unpack(value), scale, to)
        }
        (Value::Int(moment), to) => {
            let day = datetime::DAY;
            let time = match (from, to) {
                (SqlType::Date, _) => moment * day,
                (_, SqlType::Date) => moment.div_euclid(day),
                (_, SqlType::Time(_)) => moment.rem_euclid(day),
                _ => *moment,
            };
            Value::Int(to_precision(time, to))
        }
        _ => return None,
    })
}

/// Truncates fractional seconds to the precision of a time type.
fn to_precision(time: i64, ty: SqlType) -> i64 {
    match ty {
        SqlType::Time(digits) | SqlType::Timestamp(digits) | SqlType::TimestampLtz(digits) => {
            time - time.rem_euclid(10_i64.pow(3_u32.saturating_sub(digits.into())))
        }
        _ => time,
    }
}

/// Compares two values of type `ty`. Null sorts first.
pub(crate) fn compare(a: &Value, b: &Value, ty: SqlType) -> Ordering {
    match (a, b, ty) {
        (Value::Null, _, _) | (_, Value::Null, _) => a.cmp(b),
        (Value::Float(a), Value::Float(b), _) => a.partial_cmp(b).unwrap_or_else(|| a.total_cmp(b)),
        (a, b, SqlType::Decimal(..)) => decimal::unpack_wide(a).cmp(&decimal::unpack_wide(b)),
        _ => a.cmp(b),
    }
}
