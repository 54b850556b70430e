//! The scalar functions.

use std::fmt;

use stormglass_engine::api::value::Value;

use crate::datetime::Unit;
use crate::regex::Regex;
use crate::types::{STRING, SqlType, check_length};
use crate::{cast, datetime, decimal};

/// An argument with its type.
pub(crate) type Argument = (Value, SqlType);

/// A scalar function.
pub(crate) struct Function {
    pub(crate) name: &'static str,
    /// Least and most number of arguments.
    pub(crate) takes: (usize, usize),
    /// Whether one null makes the result null.
    pub(crate) strict: bool,
    /// Whether all arguments are brought to one type before.
    pub(crate) alike: bool,
    /// The type of the result; none if the arguments have wrong types.
    pub(crate) gives: fn(&[SqlType]) -> Option<SqlType>,
    /// The result in that type, or why there is none.
    pub(crate) run: fn(&[Argument], SqlType) -> Result<Value, String>,
}

impl PartialEq for Function {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}
impl fmt::Debug for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

/// The function of this name, in whichever case it is written.
pub(crate) fn find(name: &str) -> Option<&'static Function> {
    FUNCTIONS.iter().find(|function| function.name.eq_ignore_ascii_case(name))
}

/// Names of all functions.
pub(crate) fn names() -> impl Iterator<Item = &'static str> + Clone {
    FUNCTIONS.iter().map(|function| function.name)
}

type Gives = fn(&[SqlType]) -> Option<SqlType>;
type Run = fn(&[Argument], SqlType) -> Result<Value, String>;

const fn strict(name: &'static str, takes: (usize, usize), gives: Gives, run: Run) -> Function {
    Function { name, takes, strict: true, alike: false, gives, run }
}

fn string(args: &[Argument], at: usize) -> &str {
    args.get(at).and_then(|(value, _)| value.as_str()).unwrap_or_default()
}
fn int(args: &[Argument], at: usize) -> i64 {
    args.get(at).and_then(|(value, _)| value.as_int()).unwrap_or_default()
}
fn number(args: &[Argument], at: usize) -> f64 {
    args.get(at).map_or(0.0, |(value, ty)| cast::float(value, *ty))
}

/// Some texts, then integers.
fn texts(count: usize, types: &[SqlType]) -> bool {
    types.iter().enumerate().all(|(at, ty)| if at < count { ty.is_text() } else { ty.is_integer() })
}
const TEXT: Gives = |types| texts(types.len(), types).then_some(STRING);
const TEXT_INT: Gives = |types| texts(1, types).then_some(STRING);
const LENGTH: Gives = |types| texts(types.len(), types).then_some(SqlType::Int);
const FLOAT: Gives = |types| types.iter().all(|ty| ty.is_number()).then_some(SqlType::Double);
const SAME: Gives = |types| types.first().copied().filter(|ty| ty.is_number());
/// Of a decimal, rounding can add a digit. A literal second argument narrows the type.
const ROUNDED: Gives = |types| match types {
    [SqlType::Decimal(digits, scale)] if *scale > 0 => {
        Some(SqlType::Decimal(digits - scale + 1, 0))
    }
    [ty, rest @ ..] if rest.iter().all(|ty| ty.is_integer()) => {
        Some(*ty).filter(|ty| ty.is_number())
    }
    _ => None,
};
const WHOLE: Gives = |types| match types.first()? {
    SqlType::Decimal(digits, _) => Some(SqlType::Decimal(*digits, 0)),
    ty => Some(*ty).filter(|ty| ty.is_number()),
};
const MOMENT: Gives = |types| {
    let fits = types.first()?.is_moment() || types[0] == SqlType::Date;
    fits.then_some(SqlType::BigInt)
};

fn ok(text: impl Into<String>) -> Result<Value, String> {
    let text: String = text.into();
    check_length(text.len())?;
    Ok(text.into())
}

fn part(args: &[Argument], unit: Unit) -> Result<Value, String> {
    let days = if args[0].1 == SqlType::Date { datetime::DAY } else { 1 };
    Ok(unit.of(int(args, 0) * days).into())
}

/// Drops the last digits of a number of units, given their number before and after the point.
type Rounding = fn(i128, u8, u8) -> Option<i128>;

/// Brings a number to as many digits after the point as asked for. A double has the digits with
/// which it is printed.
fn rounded(args: &[Argument], ty: SqlType, rounding: Rounding) -> Result<Value, String> {
    let (places, (value, from)) = (int(args, 1).clamp(-400, 400), &args[0]);
    let (units, scale) = match value {
        Value::Float(number) if !number.is_finite() => return Ok(value.clone()),
        Value::Float(number) => {
            let text = format!("{number:e}");
            let (digits, exponent) = text.split_once('e').unwrap_or((&text, "0"));
            let (units, scale) = decimal::parse(digits).unwrap_or_default();
            (units, i64::from(scale) - exponent.parse().unwrap_or(0))
        }
        value => (decimal::unpack(value), from.exact().map_or(0, |(_, scale)| scale.into())),
    };
    if places >= scale {
        return Ok(cast::cast(value, *from, ty).unwrap_or(Value::Null));
    }
    let dropped = u8::try_from(scale - places).unwrap_or(u8::MAX);
    let units = rounding(units, dropped, 0).unwrap_or(0);
    if ty.is_float() {
        return Ok(cast::from_float(format!("{units}e{}", -places).parse().unwrap_or(0.0), ty));
    }
    // Digits before the point become zeros.
    let zeros = decimal::power(places.clamp(-38, 0).unsigned_abs() as u8);
    let units = zeros.and_then(|zeros| units.checked_mul(zeros));
    Ok(units.map_or(Value::Null, |units| cast::exact(units, places.max(0) as u8, ty)))
}

/// `FLOOR` or `CEIL` of a number.
fn whole(
    args: &[Argument],
    ty: SqlType,
    of_units: Rounding,
    of_float: fn(f64) -> f64,
) -> Result<Value, String> {
    match args[0].0 {
        Value::Float(number) => Ok(of_float(number).into()),
        _ => rounded(args, ty, of_units),
    }
}

fn cut(units: i128, from: u8, to: u8) -> Option<i128> {
    Some(units / decimal::power(from - to)?)
}
fn down(units: i128, from: u8, to: u8) -> Option<i128> {
    Some(units.div_euclid(decimal::power(from - to)?))
}
fn up(units: i128, from: u8, to: u8) -> Option<i128> {
    down(-units, from, to).map(|units| -units)
}

/// `TO_TIMESTAMP_LTZ`: null outside of the years 0 to 9999, as in Flink.
fn from_epoch(args: &[Argument]) -> Result<Value, String> {
    let digits = int(args, 1);
    if !(0..=9).contains(&digits) {
        return Err(format!("the precision of TO_TIMESTAMP_LTZ is 0 to 9, not {digits}"));
    }
    let ms = (i128::from(int(args, 0)) * 1_000).div_euclid(10_i128.pow(digits as u32));
    let ms = i64::try_from(ms).ok().filter(|ms| datetime::FOUR_DIGIT_YEARS.contains(ms));
    Ok(ms.map_or(Value::Null, Value::Int))
}

/// `SPLIT_INDEX`: an empty text has no parts, and an empty separator stands for white space.
fn split_index(args: &[Argument]) -> Result<Value, String> {
    let (text, separator) = (string(args, 0), string(args, 1));
    let at = usize::try_from(int(args, 2)).ok().filter(|_| !text.is_empty());
    let part = at.and_then(|at| match separator {
        "" => text.split(char::is_whitespace).nth(at),
        _ => text.split(separator).nth(at),
    });
    Ok(part.map_or(Value::Null, Value::from))
}

/// A part of a text. Places are counted from 1, or from the end if below 0.
fn substring(args: &[Argument]) -> Result<Value, String> {
    let letters: Vec<char> = string(args, 0).chars().collect();
    let (from, count) = (int(args, 1), letters.len() as i64);
    let start = if from > 0 {
        from - 1
    } else if from < 0 {
        count + from
    } else {
        0
    };
    let length = if args.len() > 2 { int(args, 2) } else { count };
    if length < 0 {
        return Ok(Value::Null);
    }
    if start < 0 || start >= count {
        return ok("");
    }
    let end = start.saturating_add(length).min(count);
    ok(letters[start as usize..end as usize].iter().collect::<String>())
}

fn trimmed(args: &[Argument], left: bool, right: bool) -> Result<Value, String> {
    let of = if args.len() > 1 { string(args, 1) } else { " " };
    let mut text = string(args, 0);
    if left {
        text = text.trim_start_matches(|letter| of.contains(letter));
    }
    if right {
        text = text.trim_end_matches(|letter| of.contains(letter));
    }
    ok(text)
}

fn padded(args: &[Argument], left: bool) -> Result<Value, String> {
    let (text, length, with) = (string(args, 0), int(args, 1), string(args, 2));
    let Ok(length) = usize::try_from(length) else { return Ok(Value::Null) };
    let missing = length.saturating_sub(text.chars().count());
    if with.is_empty() {
        return Ok(Value::Null);
    }
    check_length(length)?;
    let padding: String = with.chars().cycle().take(missing).collect();
    let cut: String = text.chars().take(length).collect();
    ok(if left { padding + &cut } else { cut + &padding })
}

/// Where a text is in another one, from 1; 0 if it is not.
fn position(what: &str, within: &str) -> Result<Value, String> {
    let found = within.find(what).map_or(0, |at| within[..at].chars().count() as i64 + 1);
    Ok(found.into())
}

/// The pattern that is the second argument.
fn regex(args: &[Argument]) -> Result<Regex, String> {
    let pattern = string(args, 1);
    Regex::read(pattern).map_err(|why| format!("'{pattern}' is no regular expression: {why}"))
}

/// The largest argument if `sign` is 1, the smallest if it is -1.
fn extreme(args: &[Argument], sign: i32) -> Result<Value, String> {
    let best = args.iter().max_by(|(a, ty), (b, _)| {
        let order = cast::compare(a, b, *ty);
        if sign > 0 { order } else { order.reverse() }
    });
    Ok(best.map_or(Value::Null, |(value, _)| value.clone()))
}

const ALIKE: Gives = |types| types.first().copied();

const FUNCTIONS: &[Function] = &[
    strict("CHAR_LENGTH", (1, 1), LENGTH, |a, _| Ok((string(a, 0).chars().count() as i64).into())),
    strict("CHARACTER_LENGTH", (1, 1), LENGTH, |a, _| {
        Ok((string(a, 0).chars().count() as i64).into())
    }),
    strict("UPPER", (1, 1), TEXT, |a, _| ok(string(a, 0).to_uppercase())),
    strict("LOWER", (1, 1), TEXT, |a, _| ok(string(a, 0).to_lowercase())),
    strict("CONCAT", (1, 99), TEXT, |a, _| {
        ok((0..a.len()).map(|at| string(a, at)).collect::<String>())
    }),
    Function {
        strict: false,
        ..strict("CONCAT_WS", (1, 99), TEXT, |a, _| {
            if a[0].0 == Value::Null {
                return Ok(Value::Null);
            }
            let parts: Vec<&str> = a[1..].iter().filter_map(|(value, _)| value.as_str()).collect();
            ok(parts.join(string(a, 0)))
        })
    },
    strict("SUBSTRING", (2, 3), TEXT_INT, |a, _| substring(a)),
    strict("SUBSTR", (2, 3), TEXT_INT, |a, _| substring(a)),
    strict("LEFT", (2, 2), TEXT_INT, |a, _| {
        ok(string(a, 0).chars().take(int(a, 1).max(0) as usize).collect::<String>())
    }),
    strict("RIGHT", (2, 2), TEXT_INT, |a, _| {
        let text = string(a, 0);
        let count = text.chars().count().saturating_sub(int(a, 1).max(0) as usize);
        ok(text.chars().skip(count).collect::<String>())
    }),
    strict("TRIM", (1, 2), TEXT, |a, _| trimmed(a, true, true)),
    strict("BTRIM", (1, 2), TEXT, |a, _| trimmed(a, true, true)),
    strict("LTRIM", (1, 2), TEXT, |a, _| trimmed(a, true, false)),
    strict("RTRIM", (1, 2), TEXT, |a, _| trimmed(a, false, true)),
    strict(
        "REGEXP",
        (2, 2),
        |t| texts(2, t).then_some(SqlType::Boolean),
        |a, _| Ok(regex(a)?.matches(string(a, 0))?.into()),
    ),
    strict(
        "REGEXP_EXTRACT",
        (2, 3),
        |t| texts(2, t).then_some(STRING),
        |a, _| {
            let group = usize::try_from(int(a, 2)).unwrap_or(usize::MAX);
            let found = regex(a)?.extract(string(a, 0), group)?;
            Ok(found.map_or(Value::Null, Value::from))
        },
    ),
    strict("REGEXP_REPLACE", (3, 3), TEXT, |a, _| {
        ok(regex(a)?.replace(string(a, 0), string(a, 2))?)
    }),
    strict("REPLACE", (3, 3), TEXT, |a, _| {
        let (text, old, new) = (string(a, 0), string(a, 1), string(a, 2));
        check_length(text.matches(old).count().saturating_mul(new.len()))?;
        ok(text.replace(old, new))
    }),
    strict("REVERSE", (1, 1), TEXT, |a, _| ok(string(a, 0).chars().rev().collect::<String>())),
    strict("REPEAT", (2, 2), TEXT_INT, |a, _| {
        let (text, times) = (string(a, 0), usize::try_from(int(a, 1)).unwrap_or(0));
        check_length(text.len().saturating_mul(times))?;
        ok(text.repeat(times))
    }),
    strict(
        "LPAD",
        (3, 3),
        |t| (texts(1, &t[..2]) && t[2].is_text()).then_some(STRING),
        |a, _| padded(a, true),
    ),
    strict(
        "RPAD",
        (3, 3),
        |t| (texts(1, &t[..2]) && t[2].is_text()).then_some(STRING),
        |a, _| padded(a, false),
    ),
    strict("SPLIT_INDEX", (3, 3), |t| texts(2, t).then_some(STRING), |a, _| split_index(a)),
    strict("POSITION", (2, 2), LENGTH, |a, _| position(string(a, 0), string(a, 1))),
    strict("LOCATE", (2, 2), LENGTH, |a, _| position(string(a, 0), string(a, 1))),
    strict("INSTR", (2, 2), LENGTH, |a, _| position(string(a, 1), string(a, 0))),
    strict("ABS", (1, 1), SAME, |a, ty| {
        Ok(match &a[0].0 {
            Value::Float(number) => number.abs().into(),
            value if ty.is_integer() => ty.wrap(value.as_int().unwrap_or(0).wrapping_abs()).into(),
            value => decimal::pack(decimal::unpack(value).abs()),
        })
    }),
    strict("SIGN", (1, 1), SAME, |a, ty| {
        let (value, from) = &a[0];
        if matches!(value, Value::Float(number) if number.is_nan()) {
            return Ok(value.clone());
        }
        let sign = cast::compare(value, &cast::from_float(0.0, *from), *from) as i8;
        Ok(cast::from_float(f64::from(sign), ty))
    }),
    strict("SQRT", (1, 1), FLOAT, |a, _| Ok(number(a, 0).sqrt().into())),
    strict("EXP", (1, 1), FLOAT, |a, _| Ok(libm::exp(number(a, 0)).into())),
    strict("LN", (1, 1), FLOAT, |a, _| Ok(libm::log(number(a, 0)).into())),
    strict("LOG10", (1, 1), FLOAT, |a, _| Ok(libm::log10(number(a, 0)).into())),
    strict("LOG2", (1, 1), FLOAT, |a, _| Ok(libm::log2(number(a, 0)).into())),
    strict("POWER", (2, 2), FLOAT, |a, _| Ok(libm::pow(number(a, 0), number(a, 1)).into())),
    strict("ROUND", (1, 2), ROUNDED, |a, ty| rounded(a, ty, decimal::rescale)),
    strict("TRUNCATE", (1, 2), ROUNDED, |a, ty| rounded(a, ty, cut)),
    strict("FLOOR", (1, 1), WHOLE, |a, ty| whole(a, ty, down, f64::floor)),
    strict("CEIL", (1, 1), WHOLE, |a, ty| whole(a, ty, up, f64::ceil)),
    strict("CEILING", (1, 1), WHOLE, |a, ty| whole(a, ty, up, f64::ceil)),
    Function { alike: true, ..strict("GREATEST", (1, 99), ALIKE, |a, _| extreme(a, 1)) },
    Function { alike: true, ..strict("LEAST", (1, 99), ALIKE, |a, _| extreme(a, -1)) },
    strict("YEAR", (1, 1), MOMENT, |a, _| part(a, Unit::Year)),
    strict("QUARTER", (1, 1), MOMENT, |a, _| part(a, Unit::Quarter)),
    strict("MONTH", (1, 1), MOMENT, |a, _| part(a, Unit::Month)),
    strict("WEEK", (1, 1), MOMENT, |a, _| part(a, Unit::Week)),
    strict("DAYOFYEAR", (1, 1), MOMENT, |a, _| part(a, Unit::DayOfYear)),
    strict("DAYOFMONTH", (1, 1), MOMENT, |a, _| part(a, Unit::DayOfMonth)),
    strict("DAYOFWEEK", (1, 1), MOMENT, |a, _| part(a, Unit::DayOfWeek)),
    strict("HOUR", (1, 1), MOMENT, |a, _| part(a, Unit::Hour)),
    strict("MINUTE", (1, 1), MOMENT, |a, _| part(a, Unit::Minute)),
    strict("SECOND", (1, 1), MOMENT, |a, _| part(a, Unit::Second)),
    strict(
        "DATE_FORMAT",
        (2, 2),
        |t| ((t[0].is_moment() || t[0].is_text()) && t[1].is_text()).then_some(STRING),
        |a, _| {
            let moment = match &a[0].0 {
                Value::Str(text) => datetime::read_moment(text),
                value => value.as_int(),
            };
            let pattern = string(a, 1);
            let Some(text) = datetime::format(moment.unwrap_or(0), pattern) else {
                let known = "it knows the letters yMdDHhmsS";
                return Err(format!("DATE_FORMAT cannot write '{pattern}': {known}"));
            };
            Ok(moment.map_or(Value::Null, |_| text.into()))
        },
    ),
    strict(
        "TO_TIMESTAMP",
        (1, 1),
        |t| t[0].is_text().then_some(SqlType::Timestamp(3)),
        |a, _| Ok(datetime::read_moment(string(a, 0)).map_or(Value::Null, Value::Int)),
    ),
    strict(
        "TO_DATE",
        (1, 1),
        |t| t[0].is_text().then_some(SqlType::Date),
        |a, _| Ok(datetime::read_date(string(a, 0)).map_or(Value::Null, Value::Int)),
    ),
    strict(
        "TO_TIMESTAMP_LTZ",
        (2, 2),
        |t| t.iter().all(|ty| ty.is_integer()).then_some(SqlType::TimestampLtz(3)),
        |a, _| from_epoch(a),
    ),
];
