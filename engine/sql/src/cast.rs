//! Values from one type to another, and in order.

use std::cmp::Ordering;

use stormglass_engine::api::value::Value;

use crate::types::{LONGEST, SqlType};
use crate::{datetime, decimal};

/// Whether values of a type can become those of another.
pub(crate) fn is_possible(from: SqlType, to: SqlType) -> bool {
    let is_time = |ty: SqlType| ty.is_moment() || matches!(ty, SqlType::Date | SqlType::Time(_));
    let is_plain = |ty: SqlType| ty.is_number() || ty == SqlType::Boolean;
    from == to
        || from == SqlType::Null
        || from.is_text() && (is_time(to) || is_plain(to) || to.is_text())
        || to.is_text() && (is_time(from) || is_plain(from))
        || is_plain(from) && is_plain(to)
        || from.is_moment() && is_time(to)
        || from == SqlType::Date && to.is_moment()
        || matches!((from, to), (SqlType::Time(_), SqlType::Time(_)))
}

/// A number as a double.
pub(crate) fn float(value: &Value, ty: SqlType) -> f64 {
    match (value, ty) {
        (Value::Float(number), _) => *number,
        // Reading the text rounds only once.
        (_, SqlType::Decimal(_, scale)) => {
            decimal::text(decimal::unpack(value), scale).parse().unwrap_or(f64::NAN)
        }
        (Value::Int(number), _) => *number as f64,
        _ => f64::NAN,
    }
}

/// A double as a value of a type.
pub(crate) fn from_float(number: f64, ty: SqlType) -> Value {
    match ty {
        SqlType::BigInt => Value::Int(number as i64),
        ty if ty.is_integer() => Value::Int(ty.wrap(i64::from(number as i32))),
        SqlType::Float => Value::Float(f64::from(number as f32)),
        SqlType::Decimal(..) => {
            // Smaller numbers are 0 at any scale.
            let number = if number.abs() < 1e-40 { 0.0 } else { number };
            let read = decimal::parse(&float_text(number));
            read.map_or(Value::Null, |(units, scale)| exact(units, scale, ty))
        }
        _ => Value::Float(number),
    }
}

/// An exact number as a value of an exact type. A decimal that does not fit is null, an integer
/// wraps around.
pub(crate) fn exact(units: i128, scale: u8, ty: SqlType) -> Value {
    match ty {
        SqlType::Decimal(digits, to) => {
            let units = decimal::rescale(units, scale, to);
            units.filter(|units| decimal::fits(*units, digits)).map_or(Value::Null, decimal::pack)
        }
        ty => Value::Int(ty.wrap((units / decimal::power(scale).unwrap_or(1)) as i64)),
    }
}

/// A double as Java writes it.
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

/// A value as a text.
pub(crate) fn text(value: &Value, ty: SqlType) -> String {
    match (value, ty) {
        (Value::Str(text), _) => text.to_string(),
        (Value::Bool(flag), _) => if *flag { "TRUE" } else { "FALSE" }.to_string(),
        (Value::Float(number), SqlType::Float) => {
            let short = format!("{:?}", *number as f32);
            short.parse().map_or(short, float_text)
        }
        (Value::Float(number), _) => float_text(*number),
        (_, SqlType::Decimal(_, scale)) => decimal::text(decimal::unpack(value), scale),
        (Value::Int(number), ty) if ty.is_integer() => number.to_string(),
        (Value::Int(number), ty) => datetime::text(*number, ty),
        _ => String::new(),
    }
}

/// Reads a text; none if it is no value of the type.
pub(crate) fn read(text: &str, ty: SqlType) -> Option<Value> {
    let plain = text.trim();
    Some(match ty {
        SqlType::Boolean => match plain.to_ascii_lowercase().as_str() {
            "t" | "true" | "y" | "yes" | "1" => Value::Bool(true),
            "f" | "false" | "n" | "no" | "0" => Value::Bool(false),
            _ => return None,
        },
        ty if ty.is_integer() => {
            let (whole, rest) = plain.split_once('.').unwrap_or((plain, ""));
            let number: i64 = whole.parse().ok()?;
            let fits = rest.bytes().all(|byte| byte.is_ascii_digit()) && ty.wrap(number) == number;
            return fits.then_some(Value::Int(number));
        }
        ty if ty.is_float() => from_float(plain.parse().ok()?, ty),
        SqlType::Decimal(..) => {
            let (units, scale) = decimal::parse(plain)?;
            exact(units, scale, ty)
        }
        SqlType::Date => Value::Int(datetime::read_date(plain)?),
        SqlType::Time(_) => Value::Int(datetime::read_time(plain)?),
        ty if ty.is_moment() => Value::Int(datetime::read_moment(plain)?),
        SqlType::Char(length) => {
            let padded = text.chars().chain(std::iter::repeat(' '));
            Value::from(padded.take(length as usize).collect::<String>())
        }
        SqlType::Varchar(length) if length < LONGEST => {
            Value::from(text.chars().take(length as usize).collect::<String>())
        }
        _ => Value::from(text),
    })
}

/// The value in another type. Numbers wrap around, and texts have to fit: none if one does not.
pub(crate) fn cast(value: &Value, from: SqlType, to: SqlType) -> Option<Value> {
    Some(match (value, to) {
        (Value::Null, _) => Value::Null,
        (value, to) if from == to => value.clone(),
        (Value::Str(text), to) => match read(text, to)? {
            Value::Int(time) => Value::Int(to_precision(time, to)),
            other => other,
        },
        (value, to) if to.is_text() => return read(&text(value, from), to),
        (Value::Bool(flag), to) if to.is_float() => Value::Float(u8::from(*flag).into()),
        (Value::Bool(flag), to) => exact(i128::from(*flag), 0, to),
        (value, SqlType::Boolean) => Value::Bool(float(value, from) != 0.0),
        (Value::Float(number), to) => from_float(*number, to),
        (value, to) if to.is_float() => from_float(float(value, from), to),
        (value, to) if to.is_number() => {
            let (_, scale) = from.exact().unwrap_or((0, 0));
            exact(decimal::unpack(value), scale, to)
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

/// Cuts the digits of a second that a type of times does not have.
fn to_precision(time: i64, ty: SqlType) -> i64 {
    match ty {
        SqlType::Time(digits) | SqlType::Timestamp(digits) | SqlType::TimestampLtz(digits) => {
            time - time.rem_euclid(10_i64.pow(3_u32.saturating_sub(digits.into())))
        }
        _ => time,
    }
}

/// The order of two values of a type; null is the smallest.
pub(crate) fn compare(a: &Value, b: &Value, ty: SqlType) -> Ordering {
    match (a, b, ty) {
        (Value::Null, _, _) | (_, Value::Null, _) => a.cmp(b),
        (Value::Float(a), Value::Float(b), _) => a.partial_cmp(b).unwrap_or_else(|| a.total_cmp(b)),
        (a, b, SqlType::Decimal(..)) => decimal::unpack(a).cmp(&decimal::unpack(b)),
        _ => a.cmp(b),
    }
}
