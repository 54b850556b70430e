//! Casts and comparisons of SQL values.
//!
//! A decimal is represented by its `units`, the unscaled integer. `SqlType` describes how the other
//! types are stored in a `Value`.

use std::cmp::Ordering;
use std::sync::Arc;

use ethnum::I256;
use stormglass_api::value::Value;

use crate::types::{MAX_VARCHAR, SqlType};
use crate::{datetime, decimal};

/// Whether `CAST` allows this pair of types.
pub fn can_cast(from: SqlType, to: SqlType) -> bool {
    let is_number_or_bool = |ty: SqlType| ty.is_number() || ty == SqlType::Boolean;
    from == to
        || from.parts_fit(to, can_cast)
        || from == SqlType::Null
        || to.is_text() && (from.is_nested() || matches!(from, SqlType::Bytes | SqlType::Bitmap))
        || to.is_text() && matches!(from, SqlType::Interval | SqlType::Months)
        || from.is_text() && to == SqlType::Bytes
        || from.is_text() && (to.is_time() || is_number_or_bool(to) || to.is_text())
        || to.is_text() && (from.is_time() || is_number_or_bool(from))
        || is_number_or_bool(from) && is_number_or_bool(to)
        || from.is_timestamp() && to.is_time()
        || from.is_time() && to.is_timestamp()
        || matches!((from, to), (SqlType::Time(_), SqlType::Time(_)))
}

/// Builds an array, a row or a map.
pub fn list(items: impl IntoIterator<Item = Value>) -> Value {
    Value::List(Arc::new(items.into_iter().collect()))
}

/// Returns the keys and values of a map.
pub fn entries(map: &Value) -> impl Iterator<Item = (&Value, &Value)> {
    map.items().iter().filter_map(|entry| match entry.items() {
        [key, value] => Some((key, value)),
        _ => None,
    })
}

/// Builds a map. If several entries have the same key, the last value wins.
pub fn map_of(entries: impl IntoIterator<Item = (Value, Value)>) -> Value {
    let mut distinct: Vec<[Value; 2]> = Vec::new();
    for (key, value) in entries {
        match distinct.iter_mut().find(|[known, _]| *known == key) {
            Some([_, old]) => *old = value,
            None => distinct.push([key, value]),
        }
    }
    list(distinct.into_iter().map(list))
}

pub fn to_float(value: &Value, ty: SqlType) -> f64 {
    match (value, ty) {
        (Value::Float(number), _) => *number,
        // Both operands are exact, so the division rounds only once.
        (Value::Int(units), SqlType::Decimal(_, scale @ ..=18))
            if units.unsigned_abs() < 1 << f64::MANTISSA_DIGITS =>
        {
            *units as f64 / 10_i64.pow(scale.into()) as f64
        }
        // Going through text rounds only once.
        (_, SqlType::Decimal(_, scale)) => {
            decimal::to_text(decimal::unpack(value), scale).parse().unwrap_or(f64::NAN)
        }
        (Value::Int(number), _) => *number as f64,
        _ => f64::NAN,
    }
}

/// Converts a double to a numeric type, as a Java cast does. A decimal that overflows becomes null.
pub fn from_float(number: f64, ty: SqlType) -> Value {
    match ty {
        SqlType::BigInt => Value::Int(number as i64),
        ty if ty.is_integer() => Value::Int(ty.wrap(i64::from(number as i32))),
        SqlType::Float => Value::Float(f64::from(number as f32)),
        SqlType::Decimal(..) if number == 0.0 => Value::Int(0),
        SqlType::Decimal(..) => {
            let parsed = decimal::parse_wide(&float_text(number));
            parsed.map_or(Value::Null, |(units, scale)| from_exact(units, scale, ty))
        }
        _ => Value::Float(number),
    }
}

/// Converts `units` with this scale to an integer or decimal type. On overflow a decimal becomes
/// null and an integer wraps around.
pub fn from_exact(units: impl Into<I256>, scale: impl Into<i32>, ty: SqlType) -> Value {
    let (units, scale) = (units.into(), scale.into());
    match ty {
        SqlType::Decimal(19.., to)
            if scale == i32::from(to)
                && let Ok(units) = i64::try_from(units) =>
        {
            Value::Int(units)
        }
        SqlType::Decimal(digits, to) => decimal::rescale(units, scale, to.into())
            .filter(|units| decimal::fits(*units, digits))
            .map_or(Value::Null, decimal::pack_wide),
        ty if scale == 0 => Value::Int(ty.wrap(units.as_i64())),
        ty => Value::Int(ty.wrap((units / decimal::pow10(scale as u8).unwrap_or(1)).as_i64())),
    }
}

/// As [`from_exact`] for `a / b` with this scale. `b` is not 0.
pub fn from_quotient(a: i128, b: i128, scale: i32, ty: SqlType) -> Value {
    // Fast path. The general case first rounds the quotient to 38 digits, which cannot change the
    // result for operands of 64 bits.
    if let SqlType::Decimal(_, to) = ty
        && let Some(factor) = u8::try_from(i32::from(to) - scale).ok().and_then(decimal::pow10)
        && let Some(Ok(dividend)) = a.checked_mul(factor).map(|a| u64::try_from(a.unsigned_abs()))
        && let Ok(divisor) = u64::try_from(b.unsigned_abs())
    {
        let (whole, rest) = (i128::from(dividend / divisor), dividend % divisor);
        let rounded = whole + i128::from(rest >= divisor - rest);
        return from_exact(if (a < 0) == (b < 0) { rounded } else { -rounded }, to, ty);
    }
    let (units, shift) = decimal::divide(a, b);
    from_exact(units, shift + scale, ty)
}

/// Formats a double like Java's `Double.toString`.
pub(crate) fn float_text(number: f64) -> String {
    whole_float_text(number, f64::MANTISSA_DIGITS)
        .unwrap_or_else(|| tie_to_even(shortest_text(number), number))
}

/// Formats a float that exceeds its mantissa and fits a `long`. Java 17 writes more of its digits
/// than are needed: it only rounds off those below a quarter of the distance to the next float.
fn whole_float_text(number: f64, mantissa_bits: u32) -> Option<String> {
    let whole = number.abs() as u64;
    // Floats are 2^(excess + 1) apart here. `unit` is the largest power of ten up to a quarter of
    // that, and at least 1.
    let excess = whole.checked_ilog2().filter(|bits| *bits < 63)?.checked_sub(mantissa_bits)?;
    let unit = 10_u64.pow((1_u64 << excess.saturating_sub(1)).ilog10());
    let rounded = i128::from((whole + unit / 2) / unit * unit) * number.signum() as i128;
    Some(java_exponent(&format!("{rounded:e}")))
}

/// Formats a number with the fewest digits that identify it, in Java's notation.
fn shortest_text(number: f64) -> String {
    if !number.is_finite() {
        return number.to_string().replace("inf", "Infinity");
    }
    if number == 0.0 || (1e-3..1e7).contains(&number.abs()) {
        return format!("{number:?}");
    }
    java_exponent(&format!("{number:e}"))
}

/// Corrects the shortest text of a number that lies halfway between two candidates: for 0.625, Rust
/// picks 0.63 and Java 0.62. Just below a power of two, floats are denser, so the lower candidate
/// would denote a different float.
fn tie_to_even(mut text: String, number: f64) -> String {
    let (digits, exponent) = text.split_once('E').unwrap_or((&text, "0"));
    let (end, point) = (digits.len(), digits.find('.').unwrap_or(0));
    // A tie has exactly `places` decimal places, one more than the text shows. A float has as many
    // binary as decimal places, so a tie times 2^places is an odd integer.
    let places = (end - point) as i32 - exponent.parse::<i32>().unwrap_or(0);
    if digits.ends_with('3') && places > 1 {
        let units = libm::ldexp(number.abs(), places);
        if units > 1.0 && units % 2.0 == 1.0 {
            text.replace_range(end - 1..end, "2");
        }
    }
    text
}

/// Rewrites `1e7` as `1.0E7`.
fn java_exponent(text: &str) -> String {
    let (digits, exponent) = text.split_once('e').unwrap_or((text, "0"));
    let point = if digits.contains('.') { "" } else { ".0" };
    format!("{digits}{point}E{exponent}")
}

/// Formats an element or a field.
pub fn to_text_or_null(value: &Value, ty: SqlType) -> String {
    if *value == Value::Null { "NULL".into() } else { to_text(value, ty) }
}

/// Formats an array as `[1, 2]`, a row as `(1, 2)` and a map as `{a=1, b=2}`.
fn nested_text(value: &Value, ty: SqlType) -> String {
    let text = to_text_or_null;
    let (parts, open, close): (Vec<String>, _, _) = match ty {
        SqlType::Map(&(key_type, value_type)) => {
            let entry =
                |(key, value)| format!("{}={}", text(key, key_type), text(value, value_type));
            (entries(value).map(entry).collect(), '{', '}')
        }
        _ => {
            let parts = value.items().iter().enumerate();
            let parts = parts.map(|(index, item)| text(item, ty.item_type(index))).collect();
            if matches!(ty, SqlType::Row(_)) { (parts, '(', ')') } else { (parts, '[', ']') }
        }
    };
    format!("{open}{}{close}", parts.join(", "))
}

/// Formats a value as `CAST(... AS STRING)` does.
pub fn to_text(value: &Value, ty: SqlType) -> String {
    match (value, ty) {
        (Value::Str(text), _) => text.to_string(),
        (Value::Bool(flag), _) => if *flag { "TRUE" } else { "FALSE" }.to_string(),
        (Value::Float(number), SqlType::Float) => {
            let short = format!("{:?}", *number as f32);
            whole_float_text(*number, f32::MANTISSA_DIGITS)
                .unwrap_or_else(|| tie_to_even(short.parse().map_or(short, shortest_text), *number))
        }
        (Value::Float(number), _) => float_text(*number),
        (_, SqlType::Decimal(_, scale)) => decimal::to_text(decimal::unpack(value), scale),
        (Value::Int(number), ty) if ty.is_integer() => number.to_string(),
        (Value::Int(length), SqlType::Interval | SqlType::Months) => {
            datetime::interval_text(*length, ty)
        }
        (Value::Int(number), ty) => datetime::to_text(*number, ty).into(),
        (Value::Bytes(bytes), _) => String::from_utf8_lossy(bytes).into_owned(),
        (Value::List(members), SqlType::Bitmap) => {
            let unsigned = members.iter().filter_map(Value::as_int).map(|member| member as u32);
            format!("{{{}}}", Vec::from_iter(unsigned.map(|member| member.to_string())).join(","))
        }
        (Value::List(_), ty) => nested_text(value, ty),
        (Value::Null, _) => String::new(),
    }
}

/// Parses text as a value of type `ty`. Returns `None` if the text is invalid.
pub fn parse(text: &str, ty: SqlType) -> Option<Value> {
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
            let number: i64 =
                if matches!(whole, "" | "+" | "-") { 0 } else { whole.parse().ok()? };
            let fits =
                fraction.bytes().all(|byte| byte.is_ascii_digit()) && ty.wrap(number) == number;
            return fits.then_some(Value::Int(number));
        }
        ty if ty.is_float() => from_float(parse_double(trimmed)?, ty),
        SqlType::Decimal(..) => {
            let (units, scale) = decimal::parse_wide(trimmed)?;
            from_exact(units, scale, ty)
        }
        SqlType::Date => Value::Int(datetime::parse_date(trimmed)?),
        SqlType::Time(_) => Value::Int(datetime::parse_time(trimmed)?),
        ty if ty.is_timestamp() => Value::Int(datetime::parse_timestamp(trimmed)?),
        SqlType::Bytes => Value::Bytes(text.as_bytes().into()),
        SqlType::Array(_) | SqlType::Map(_) | SqlType::Row(_) | SqlType::Bitmap => return None,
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

/// Parses a number that may end in a letter for its type, as in Java: `1.5d`.
pub(crate) fn parse_double(text: &str) -> Option<f64> {
    let number = text.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(text);
    let is_name = text.ends_with("NaN") || text.ends_with("Infinity");
    number.parse().ok().filter(|_| is_name || !number.ends_with(char::is_alphabetic))
}

/// Parses the additional strings that `CAST` accepts in Flink 2.3: dates and times without their
/// last parts, 30 February, and short decimals that end in one other character, such as `5k`.
pub(crate) fn parse_incomplete(text: &str, ty: SqlType) -> Option<Value> {
    let completed = |rest: &&str| parse(&format!("{text}{rest}"), ty);
    match ty {
        SqlType::Date => ["-1", "-1-1"].iter().find_map(completed),
        SqlType::Time(_) => [":0", ":0:0"].iter().find_map(completed),
        ty if ty.is_timestamp() => datetime::parse_loose_timestamp(text, false).map(Value::Int),
        SqlType::Decimal(..=18, _) if text.len() < 18 && !matches!(text, "+" | "-") => {
            let number =
                text.strip_suffix(|last: char| last.is_ascii() && !last.is_ascii_digit())?;
            let has_two_points = text.ends_with('.') && number.contains('.');
            parse(if number.is_empty() { "0" } else { number }, ty)
                .filter(|_| !has_two_points && !number.ends_with(' '))
        }
        _ => None,
    }
}

/// Casts a value. Integers wrap around. Returns `None` if a string cannot be parsed.
pub fn cast(value: &Value, from: SqlType, to: SqlType) -> Option<Value> {
    Some(match (value, to) {
        (Value::Null, _) => Value::Null,
        (value, to) if from == to => value.clone(),
        (_, SqlType::Variant | SqlType::Bitmap) => return None,
        (Value::Str(text), SqlType::Boolean) if text.trim() != text => return None,
        (Value::Str(text), to) => {
            match parse(text, to).or_else(|| parse_incomplete(text.trim(), to))? {
                Value::Int(time) => Value::Int(to_precision(time, to)),
                // Unlike a number, a string that overflows a decimal is an error in Flink.
                Value::Null => return None,
                other => other,
            }
        }
        (_, to) if to.is_text() && matches!(from, SqlType::Time(1..)) => {
            // Unlike that of a timestamp, the fraction of a time loses its trailing zeros.
            let text = to_text(value, from);
            return parse(&text[..text.trim_end_matches('0').len().max("00:00:00.0".len())], to);
        }
        (value, to) if to.is_text() => return parse(&to_text(value, from), to),
        (Value::List(_), SqlType::Map(&(to_key, to_value))) => {
            let SqlType::Map(&(from_key, from_value)) = from else { return None };
            let entry = |(key, value)| {
                Some((cast(key, from_key, to_key)?, cast(value, from_value, to_value)?))
            };
            map_of(entries(value).map(entry).collect::<Option<Vec<_>>>()?)
        }
        (Value::List(items), to) => {
            let item = |(index, item)| cast(item, from.item_type(index), to.item_type(index));
            list(items.iter().enumerate().map(item).collect::<Option<Vec<_>>>()?)
        }
        (Value::Bool(flag), to) if to.is_float() => Value::Float(u8::from(*flag).into()),
        (Value::Bool(flag), to) => from_exact(i128::from(*flag), 0, to),
        (value, SqlType::Boolean) => Value::Bool(to_float(value, from) != 0.0),
        (Value::Float(number), SqlType::Decimal(..)) if !number.is_finite() => return None,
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
#[inline(always)]
pub fn compare(a: &Value, b: &Value, ty: SqlType) -> Ordering {
    match (a, b) {
        (Value::Int(a), Value::Int(b)) => a.cmp(b),
        _ => compare_slow(a, b, ty),
    }
}

fn compare_slow(a: &Value, b: &Value, ty: SqlType) -> Ordering {
    match (a, b, ty) {
        (Value::Null, _, _) | (_, Value::Null, _) => a.cmp(b),
        (Value::Float(a), Value::Float(b), _) => a.partial_cmp(b).unwrap_or_else(|| a.total_cmp(b)),
        (a, b, SqlType::Decimal(..)) => decimal::unpack_wide(a).cmp(&decimal::unpack_wide(b)),
        (Value::List(a), Value::List(b), ty) => compare_nested(a, b, ty),
        _ => a.cmp(b),
    }
}

/// Compares element by element. The order of a map's entries is ignored.
#[cold]
fn compare_nested(a: &[Value], b: &[Value], ty: SqlType) -> Ordering {
    if let SqlType::Map(_) = ty {
        let [mut a, mut b] = [a, b].map(<[Value]>::to_vec);
        a.sort();
        b.sort();
        return a.cmp(&b);
    }
    let mut orders =
        a.iter().zip(b).enumerate().map(|(index, (a, b))| compare(a, b, ty.item_type(index)));
    orders.find(|order| order.is_ne()).unwrap_or(a.len().cmp(&b.len()))
}

/// Formats a value for display. Decimals and times become strings.
pub fn format_value(value: &mut Value, ty: SqlType) {
    match (&*value, ty) {
        (&Value::Int(time), SqlType::Timestamp(_) | SqlType::Date | SqlType::Time(_)) => {
            value.set(Value::Str(datetime::to_text(time, ty)));
        }
        (&Value::Int(units), SqlType::Decimal(_, scale)) => {
            decimal::write_short_text(units, scale, value)
                .unwrap_or_else(|| format_other(value, ty));
        }
        _ => format_other(value, ty),
    }
}

/// The slow path of `format_value`.
#[inline(never)]
fn format_other(value: &mut Value, ty: SqlType) {
    *value = match &*value {
        Value::Float(number) if !number.is_finite() => to_text(value, ty).into(),
        Value::Float(_) if ty == SqlType::Float => {
            to_text(value, ty).parse().map_or(Value::Null, Value::Float)
        }
        Value::List(items) => list(items.iter().enumerate().map(|(index, item)| {
            let mut item = item.clone();
            match (ty, &mut item) {
                (SqlType::Map((key, value)), Value::List(entry)) => {
                    let parts = Arc::make_mut(entry).iter_mut().zip([key, value]);
                    parts.for_each(|(part, ty)| format_value(part, *ty));
                }
                (_, item) => format_value(item, ty.item_type(index)),
            }
            item
        })),
        Value::Int(_) | Value::Bytes(_) if !ty.is_integer() && ty != SqlType::Bytes => {
            let zone = if matches!(ty, SqlType::TimestampLtz(_)) { "Z" } else { "" };
            Value::from(to_text(value, ty) + zone)
        }
        _ => return,
    };
}
