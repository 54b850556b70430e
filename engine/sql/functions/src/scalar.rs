//! The built-in scalar functions. In the function tables, `a` is the arguments and `t` their types.
//!
//! A table entry gives the name, the minimum and maximum number of arguments, a rule for the result
//! type, and the body. A `strict` function returns null for any null argument without being called;
//! a `lenient` one handles nulls itself.

use std::fmt;
use std::sync::Arc;

use smol_str::{SmolStr, StrExt};
use stormglass_api::value::Value;

pub use self::registry::{find, names};
use crate::datetime::pattern::{DatePattern, PatternUse};
use crate::datetime::{self, Unit};
use crate::expression::Expression;
use crate::regex::{self, Regex};
use crate::types::{STRING, SqlType, check_length};
use crate::{cast, decimal};

pub(crate) mod bitmap;
pub mod collections;
pub mod json;
mod printf;
mod registry;
pub mod text;
pub mod time;

/// Maximum number of arguments of a function that builds a collection.
const MANY: usize = 10_000;
pub const DEFAULT_PATTERN: &str = "yyyy-MM-dd HH:mm:ss";
const UNIX_TIMESTAMP: &str = "UNIX_TIMESTAMP";
const VARIANT_ITEM_NAME: &str = "VARIANT[]";

pub type Argument = (Value, SqlType);

pub struct ScalarFunction {
    pub name: &'static str,
    /// Minimum and maximum number of arguments.
    pub arity: (usize, usize),
    /// Whether any null argument makes the result null.
    pub is_strict: bool,
    /// Whether the arguments are first cast to their common type.
    pub coerces_args: bool,
    result_type: TypeRule,
    body: FunctionBody,
}

enum FunctionBody {
    Plain(EvalFn),
    /// Maps one number to a `DOUBLE`.
    Math(fn(f64) -> f64),
    /// Extracts a field of a time or an interval.
    TimeField(Unit),
    /// Compiles the second argument, which is a pattern, or `None` if it is left out.
    WithPattern(CompileFn),
}

/// Computes the result, given the arguments and the result type.
type EvalFn = fn(&[Argument], SqlType) -> Result<Value, String>;
type CompileFn = fn(Option<&str>) -> Result<CompiledFn, String>;
/// Computes the result with a compiled pattern, given all arguments.
type CompiledFn = Arc<dyn Fn(&[Argument]) -> Result<Value, String> + Send + Sync>;

/// A scalar function as bound to one call site.
#[derive(Clone)]
pub struct BoundFunction {
    function: &'static ScalarFunction,
    /// Present if the pattern is the same for all rows, and valid.
    compiled: Option<CompiledFn>,
    is_pattern_variable: bool,
}

impl ScalarFunction {
    const fn new(
        name: &'static str,
        arity: (usize, usize),
        result_type: TypeRule,
        body: FunctionBody,
    ) -> Self {
        ScalarFunction { name, arity, is_strict: true, coerces_args: false, result_type, body }
    }

    /// Returns the argument types and the result type, or `None` if the arguments are invalid.
    /// `NULL` stands for any type that the function accepts.
    pub fn signature(&self, types: &[SqlType]) -> Option<(Vec<SqlType>, SqlType)> {
        const CANDIDATES: [SqlType; 3] = [STRING, SqlType::Int, SqlType::Timestamp(3)];
        // Try all combinations of candidate types for three arguments. Later arguments use the
        // third's type.
        let choices = (0..27).map(|choice| [choice % 3, choice / 3 % 3, choice / 9]);
        let with_choice = |choice: [usize; 3]| {
            let typed = types.iter().enumerate().map(|(index, ty)| match ty {
                SqlType::Null => CANDIDATES[choice[index.min(2)]],
                ty => *ty,
            });
            typed.collect()
        };
        let mut attempts = [types.to_vec()].into_iter().chain(choices.map(with_choice));
        attempts.find_map(|types| (self.result_type)(&types).map(|result| (types, result)))
    }

    /// Whether the function reads the calendar fields of a time, which depend on the zone.
    pub fn reads_local_time(&self) -> bool {
        const NAMES: &str = "DATE_FORMAT YEAR QUARTER MONTH WEEK DAYOFYEAR DAYOFMONTH DAYOFWEEK \
                             ISODOW HOUR MINUTE SECOND ISOYEAR DECADE CENTURY MILLENNIUM";
        NAMES.split(' ').any(|name| name == self.name)
    }

    /// Binds the function to a call site, and compiles its pattern if that is a literal or left
    /// out.
    pub fn bind(&'static self, args: &[Expression]) -> BoundFunction {
        let compiled = match (&self.body, args.get(1).map(Expression::as_literal)) {
            (FunctionBody::WithPattern(compile), None) => compile(None).ok(),
            (FunctionBody::WithPattern(compile), Some(Some(Value::Str(pattern)))) => {
                compile(Some(pattern)).ok()
            }
            _ => None,
        };
        let is_pattern_variable = args.get(1).is_some_and(|arg| arg.as_literal().is_none());
        BoundFunction { function: self, compiled, is_pattern_variable }
    }
}

impl BoundFunction {
    pub fn name(&self) -> &'static str {
        self.function.name
    }

    #[inline]
    pub fn is_strict(&self) -> bool {
        self.function.is_strict
    }

    /// Whether the call still needs the zone of the session as its last argument.
    pub(crate) fn lacks_zone(&self, args: &[Expression]) -> bool {
        self.function.name == UNIX_TIMESTAMP && args.len() == 2
    }

    /// Whether a call fails for every row if it fails with sample values for its non-literal
    /// arguments. Constant folding then reports the error early.
    pub(crate) fn fails_regardless_of_rows(&self, args: &[Expression]) -> bool {
        let are_options_fixed = args.iter().skip(1).all(|arg| arg.as_literal().is_some());
        match self.function.name {
            "JSON_VALUE" | "JSON_QUERY" | "JSON_EXISTS" => {
                self.compiled.is_none() && !self.is_pattern_variable
            }
            "TO_TIMESTAMP_LTZ" | "ENCODE" | "DECODE" | "SHA2" => are_options_fixed,
            VARIANT_ITEM_NAME => false,
            _ => true,
        }
    }

    pub fn eval(&self, args: &[Argument], ty: SqlType) -> Result<Value, String> {
        match (&self.compiled, &self.function.body) {
            (Some(compiled), _) => compiled(args),
            (None, FunctionBody::Plain(eval)) => eval(args, ty),
            (None, FunctionBody::Math(eval)) => Ok(eval(float_arg(args, 0)).into()),
            (None, FunctionBody::TimeField(unit)) => Ok(extract_field(args, *unit).into()),
            (None, FunctionBody::WithPattern(compile)) => {
                match args.get(1).map(|(pattern, _)| pattern.as_str()) {
                    Some(None) => Ok(Value::Null),
                    // As in Flink, a malformed expression in a row matches nothing.
                    Some(Some(pattern))
                        if self.function.name.starts_with("REGEXP")
                            && self.is_pattern_variable
                            && Regex::is_malformed(pattern) =>
                    {
                        Ok(if ty == SqlType::Boolean { false.into() } else { Value::Null })
                    }
                    pattern => compile(pattern.flatten())?(args),
                }
            }
        }
    }
}

impl PartialEq for BoundFunction {
    fn eq(&self, other: &Self) -> bool {
        self.function.name == other.function.name
    }
}
impl fmt::Debug for BoundFunction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.function.name)
    }
}

/// Whether a pattern for times reads an offset from UTC.
pub fn has_offset(pattern: &str) -> bool {
    let pattern = DatePattern::new(pattern, PatternUse::Parse);
    pattern.is_ok_and(|pattern| "XxZ".chars().any(|letter| pattern.has_letter(letter)))
}

/// Returns the result type for these argument types, or `None` if they are invalid.
type TypeRule = fn(&[SqlType]) -> Option<SqlType>;

const fn strict(
    name: &'static str,
    arity: (usize, usize),
    result_type: TypeRule,
    eval: EvalFn,
) -> ScalarFunction {
    ScalarFunction::new(name, arity, result_type, FunctionBody::Plain(eval))
}

/// Declares a function that is also called with null arguments.
const fn lenient(
    name: &'static str,
    arity: (usize, usize),
    result_type: TypeRule,
    eval: EvalFn,
) -> ScalarFunction {
    ScalarFunction { is_strict: false, ..strict(name, arity, result_type, eval) }
}

/// Declares a strict function whose second argument is a pattern to compile.
const fn with_pattern(
    name: &'static str,
    arity: (usize, usize),
    result_type: TypeRule,
    compile: CompileFn,
) -> ScalarFunction {
    ScalarFunction::new(name, arity, result_type, FunctionBody::WithPattern(compile))
}

const fn math(name: &'static str, eval: fn(f64) -> f64) -> ScalarFunction {
    ScalarFunction::new(name, (1, 1), TO_DOUBLE, FunctionBody::Math(eval))
}

const fn time_field(name: &'static str, result_type: TypeRule, unit: Unit) -> ScalarFunction {
    ScalarFunction::new(name, (1, 1), result_type, FunctionBody::TimeField(unit))
}

fn string_arg(args: &[Argument], index: usize) -> &str {
    args.get(index).and_then(|(value, _)| value.as_str()).unwrap_or_default()
}
fn int_arg(args: &[Argument], index: usize) -> i64 {
    args.get(index).and_then(|(value, _)| value.as_int()).unwrap_or_default()
}
fn float_arg(args: &[Argument], index: usize) -> f64 {
    args.get(index).map_or(0.0, |(value, ty)| cast::to_float(value, *ty))
}

/// Whether the first `count` types are strings and the rest are integers.
fn texts_then_ints(count: usize, types: &[SqlType]) -> bool {
    types
        .iter()
        .enumerate()
        .all(|(index, ty)| if index < count { ty.is_text() } else { ty.is_integer() })
}
const TEXT_TO_TEXT: TypeRule = |types| texts_then_ints(types.len(), types).then_some(STRING);
const TEXT_INT_TO_TEXT: TypeRule = |types| texts_then_ints(1, types).then_some(STRING);
/// Takes up to two texts, and then integers.
const TEXT_TO_INT: TypeRule = |types| texts_then_ints(2, types).then_some(SqlType::Int);
const TO_DOUBLE: TypeRule =
    |types| types.iter().all(|ty| ty.is_number()).then_some(SqlType::Double);
const SAME_NUMERIC: TypeRule = |types| types.first().copied().filter(|ty| ty.is_number());
/// Result type of `ROUND` and `TRUNCATE`. Rounding a decimal can add a digit. The binder narrows
/// the type if the second argument is a literal.
const ROUNDED: TypeRule = |types| match types {
    [SqlType::Decimal(digits, scale)] if *scale > 0 => {
        Some(SqlType::Decimal(digits - scale + 1, 0))
    }
    [ty, rest @ ..] if rest.iter().all(|ty| ty.is_integer()) => {
        Some(*ty).filter(|ty| ty.is_number())
    }
    _ => None,
};
/// Result type of `FLOOR` and `CEIL`: a decimal loses its fraction.
const SCALE_ZERO: TypeRule = |types| match types.first()? {
    SqlType::Decimal(digits, _) => Some(SqlType::Decimal(*digits, 0)),
    ty => Some(*ty).filter(|ty| ty.is_number()),
};
const TIME_TO_INT: TypeRule = |types| types.first()?.is_time().then_some(SqlType::BigInt);

/// The type rule for the fields that intervals also have.
const MONTHS_TO_INT: TypeRule =
    |t| TIME_TO_INT(t).or((t[0] == SqlType::Months).then_some(SqlType::BigInt));
const DURATION_TO_INT: TypeRule =
    |t| TIME_TO_INT(t).or((t[0] == SqlType::Interval).then_some(SqlType::BigInt));

/// Converts a Java string. An unpaired surrogate becomes `?`.
fn from_utf16(units: impl Iterator<Item = u16>) -> String {
    char::decode_utf16(units).map(|letter| letter.unwrap_or('?')).collect()
}

#[inline(always)]
fn short_text_result(text: SmolStr) -> Result<Value, String> {
    check_length(text.len())?;
    Ok(Value::Str(text))
}

fn text_result(text: impl Into<String>) -> Result<Value, String> {
    let text: String = text.into();
    check_length(text.len())?;
    Ok(text.into())
}

/// Returns the first argument, a date or a time, in milliseconds.
fn milliseconds(args: &[Argument]) -> i64 {
    int_arg(args, 0) * if args[0].1 == SqlType::Date { datetime::DAY } else { 1 }
}

fn extract_field(args: &[Argument], unit: Unit) -> i64 {
    match args[0].1 {
        SqlType::Interval | SqlType::Months => unit.extract_from_interval(int_arg(args, 0)),
        _ => unit.extract(milliseconds(args)),
    }
}

/// Drops this number of digits from the end of an unscaled number.
type Rounding = fn(i128, u8) -> Option<i128>;

/// Rounds a number to the scale given by the second argument. A double is rounded from its shortest
/// decimal representation.
fn round_to_scale(args: &[Argument], ty: SqlType, rounding: Rounding) -> Result<Value, String> {
    let (places, (value, from)) = (int_arg(args, 1).clamp(-400, 400), &args[0]);
    let (units, scale) = match value {
        Value::Float(number) if !number.is_finite() => {
            return Err(format!("{} cannot be rounded", cast::float_text(*number)));
        }
        Value::Float(number) => {
            let (units, scale) = decimal::parse_wide(&format!("{number:e}")).unwrap_or_default();
            (units.as_i128(), i64::from(scale))
        }
        value => {
            (decimal::unpack(value), from.precision_scale().map_or(0, |(_, scale)| scale.into()))
        }
    };
    if places >= scale {
        return Ok(cast::cast(value, *from, ty).unwrap_or(Value::Null));
    }
    let dropped = u8::try_from(scale - places).unwrap_or(u8::MAX);
    let units = rounding(units, dropped).unwrap_or(0);
    if ty.is_float() {
        return Ok(cast::from_float(format!("{units}e{}", -places).parse().unwrap_or(0.0), ty));
    }
    // A negative scale turns digits before the point into zeros.
    let zeros = decimal::pow10(places.clamp(-38, 0).unsigned_abs() as u8);
    let units = zeros.and_then(|zeros| units.checked_mul(zeros));
    Ok(units.map_or(Value::Null, |units| cast::from_exact(units, places.max(0) as u8, ty)))
}

/// `FLOOR` or `CEIL` of a number.
fn floor_or_ceil(
    args: &[Argument],
    ty: SqlType,
    round_exact: Rounding,
    round_float: fn(f64) -> f64,
) -> Result<Value, String> {
    match args[0].0 {
        Value::Float(number) => Ok(round_float(number).into()),
        _ => round_to_scale(args, ty, round_exact),
    }
}

fn round_units(units: i128, dropped: u8) -> Option<i128> {
    decimal::rescale(units.into(), dropped.into(), 0).map(|units| units.as_i128())
}
fn truncate_units(units: i128, dropped: u8) -> Option<i128> {
    Some(units / decimal::pow10(dropped)?)
}
fn floor_units(units: i128, dropped: u8) -> Option<i128> {
    Some(units.div_euclid(decimal::pow10(dropped)?))
}
fn ceil_units(units: i128, dropped: u8) -> Option<i128> {
    floor_units(-units, dropped).map(|units| -units)
}

/// `SPLIT_INDEX`: an empty string has no parts, and an empty separator means white space.
fn split_index(args: &[Argument]) -> Result<Value, String> {
    let separator: &str = match args[1].0 {
        Value::Int(code @ 1..=255) => &char::from(code as u8).to_string(),
        Value::Int(_) => return Ok(Value::Null),
        _ => string_arg(args, 1),
    };
    let text = string_arg(args, 0);
    let index = usize::try_from(int_arg(args, 2)).ok().filter(|_| !text.is_empty());
    let part = index.and_then(|index| match separator {
        "" => text.split(char::is_whitespace).nth(index),
        _ => text.split(separator).nth(index),
    });
    Ok(part.map_or(Value::Null, Value::from))
}

/// `SUBSTRING`: positions count from 1, or from the end if negative.
fn substring(args: &[Argument], _: SqlType) -> Result<Value, String> {
    let letters: Vec<char> = string_arg(args, 0).chars().collect();
    let (from, count) = (int_arg(args, 1), letters.len() as i64);
    let start = if from > 0 {
        from - 1
    } else if from < 0 {
        count + from
    } else {
        0
    };
    let length = if args.len() > 2 { int_arg(args, 2) } else { count };
    if length < 0 {
        return Ok(Value::Null);
    }
    if start < 0 || start >= count {
        return text_result("");
    }
    let end = start.saturating_add(length).min(count);
    text_result(letters[start as usize..end as usize].iter().collect::<String>())
}

fn trim(args: &[Argument], sides: &[Side]) -> Result<Value, String> {
    let trim_chars = if args.len() > 1 { string_arg(args, 1) } else { " " };
    text_result(sides.iter().fold(string_arg(args, 0), |text, side| match side {
        Side::Left => text.trim_start_matches(|letter| trim_chars.contains(letter)),
        Side::Right => text.trim_end_matches(|letter| trim_chars.contains(letter)),
    }))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Left,
    Right,
}

/// `LPAD` and `RPAD`. Lengths count UTF-16 units, as in Java.
fn pad(args: &[Argument], side: Side) -> Result<Value, String> {
    let (text, length, fill) = (string_arg(args, 0), int_arg(args, 1), string_arg(args, 2));
    let Ok(length) = usize::try_from(length) else { return Ok(Value::Null) };
    let missing = length.saturating_sub(text.encode_utf16().count());
    if fill.is_empty() {
        return Ok(Value::Null);
    }
    check_length(length)?;
    let padding = from_utf16(fill.encode_utf16().cycle().take(missing));
    let truncated = from_utf16(text.encode_utf16().take(length));
    text_result(if side == Side::Left { padding + &truncated } else { truncated + &padding })
}

/// Returns the first position of `needle` from `start` on, or 0. Positions count from 1.
fn position(needle: &str, haystack: &str, start: i64) -> i64 {
    if needle.is_empty() {
        return 1;
    }
    let skipped = start.max(1) - 1;
    let rest = haystack.char_indices().nth(skipped as usize).map_or("", |(at, _)| &haystack[at..]);
    rest.find(needle).map_or(0, |at| skipped + rest[..at].chars().count() as i64 + 1)
}

fn locate(args: &[Argument], _: SqlType) -> Result<Value, String> {
    Ok(position(string_arg(args, 0), string_arg(args, 1), int_arg(args, 2)).into())
}

/// `INSTR(text, needle, start, occurrence)`. A negative start searches backwards from the end.
fn instr(args: &[Argument], _: SqlType) -> Result<Value, String> {
    let [start, occurrence] = [2, 3].map(|at| if at < args.len() { int_arg(args, at) } else { 1 });
    if occurrence < 1 {
        return Err(format!("INSTR counts occurrences from 1, not from {occurrence}"));
    }
    // Search backwards by reversing both strings. The position is mirrored back at the end.
    let [text, needle] = [0, 1].map(|at| match start {
        ..0 => string_arg(args, at).chars().rev().collect(),
        _ => string_arg(args, at).to_string(),
    });
    let next = |last: i64, _| Some(position(&needle, &text, last + 1)).filter(|at| *at > 0);
    let [length, width] = [&text, &needle].map(|part| part.chars().count() as i64);
    let found = (0..occurrence.min(length + 1)).try_fold(start.saturating_abs() - 1, next);
    Ok(Value::Int(match (found, start) {
        (Some(at), 1..) => at,
        (Some(at), ..=-1) => length + 2 - at - width,
        _ => 0,
    }))
}

fn date_format(pattern: Option<&str>) -> Result<CompiledFn, String> {
    let pattern = DatePattern::new(pattern.unwrap_or_default(), PatternUse::Format)?;
    let input_pattern = DatePattern::new(DEFAULT_PATTERN, PatternUse::ParseLeniently)?;
    Ok(Arc::new(move |args| {
        // For a string, Flink uses `SimpleDateFormat`, and reads a date and whole seconds.
        let text = match &args[0].0 {
            Value::Str(text) => input_pattern.parse(text).map(|time| pattern.format_legacy(time)),
            value => value.as_int().map(|time| pattern.format(time)),
        };
        Ok(text.map_or(Value::Null, Value::from))
    }))
}

/// `TO_TIMESTAMP`: as in Flink, a text that does not fit the pattern is tried as a SQL timestamp.
fn to_timestamp(pattern: Option<&str>) -> Result<CompiledFn, String> {
    let pattern =
        pattern.map(|pattern| DatePattern::new(pattern, PatternUse::Parse)).transpose()?;
    let default = DatePattern::new(DEFAULT_PATTERN, PatternUse::Parse)?;
    Ok(Arc::new(move |args| {
        let text = string_arg(args, 0);
        let as_sql = || datetime::parse_loose_timestamp(text, pattern.is_some());
        let moment = match &pattern {
            Some(pattern) if pattern.lacks_day(text) => None,
            Some(pattern) => pattern.parse(text).or_else(as_sql),
            None => as_sql().or_else(|| default.parse(text)),
        };
        Ok(moment.map_or(Value::Null, Value::Int))
    }))
}

/// `TO_DATE`: null for a text that does not fit the pattern, where Flink overflows to 5471-09-27.
fn to_date(pattern: Option<&str>) -> Result<CompiledFn, String> {
    let pattern =
        pattern.map(|pattern| DatePattern::new(pattern, PatternUse::ParseLeniently)).transpose()?;
    Ok(Arc::new(move |args| {
        let text = string_arg(args, 0);
        let days = match &pattern {
            Some(pattern) => pattern.parse(text).map(|ms| ms.div_euclid(datetime::DAY)),
            // A missing day or month is the first one.
            None => datetime::parse_date(text)
                .or_else(|| cast::parse_incomplete(text, SqlType::Date)?.as_int()),
        };
        Ok(days.map_or(Value::Null, Value::Int))
    }))
}

/// Extracts a group of the first match, or without a third argument the whole match.
fn regexp_extract(pattern: Option<&str>) -> Result<CompiledFn, String> {
    let regex = Regex::with_positions(pattern.unwrap_or_default())?;
    Ok(Arc::new(move |args| {
        Ok(regex.extract(string_arg(args, 0), int_arg(args, 2))?.map_or(Value::Null, Value::from))
    }))
}

/// Translates the pattern and the optional escape character of `SIMILAR TO` for [`REGEXP`].
pub const SIMILAR_PATTERN: ScalarFunction = strict("SIMILAR TO", (1, 2), TEXT_TO_TEXT, |a, _| {
    let escape = a.get(1).map(|_| regex::escape_character(string_arg(a, 1))).transpose()?;
    text_result(regex::from_similar(string_arg(a, 0), escape)?)
});

pub const REGEXP: ScalarFunction = with_pattern(
    "REGEXP",
    (2, 2),
    |t| texts_then_ints(2, t).then_some(SqlType::Boolean),
    |pattern| {
        let regex = Regex::new(pattern.unwrap_or_default())?;
        Ok(Arc::new(move |a| Ok(regex.is_match(string_arg(a, 0))?.into())))
    },
);

/// The largest argument if `sign` is 1, the smallest if it is -1.
fn extreme(args: &[Argument], sign: i32) -> Result<Value, String> {
    let best = args.iter().max_by(|(a, ty), (b, _)| {
        let order = cast::compare(a, b, *ty);
        if sign > 0 { order } else { order.reverse() }
    });
    Ok(best.map_or(Value::Null, |(value, _)| value.clone()))
}

const FIRST_ARG_TYPE: TypeRule = |types| types.first().copied();

const FUNCTIONS: &[ScalarFunction] = &[
    strict("CHAR_LENGTH", (1, 1), TEXT_TO_INT, |a, _| {
        Ok((string_arg(a, 0).chars().count() as i64).into())
    }),
    strict("CHARACTER_LENGTH", (1, 1), TEXT_TO_INT, |a, _| {
        Ok((string_arg(a, 0).chars().count() as i64).into())
    }),
    strict("UPPER", (1, 1), TEXT_TO_TEXT, |a, _| match string_arg(a, 0) {
        text if text.is_ascii() => short_text_result(text.to_ascii_uppercase_smolstr()),
        text => text_result(text.to_uppercase()),
    }),
    strict("LOWER", (1, 1), TEXT_TO_TEXT, |a, _| match string_arg(a, 0) {
        text if text.is_ascii() => short_text_result(text.to_ascii_lowercase_smolstr()),
        text => text_result(text.to_lowercase()),
    }),
    strict("CONCAT", (1, 99), TEXT_TO_TEXT, |a, _| {
        text_result((0..a.len()).map(|at| string_arg(a, at)).collect::<String>())
    }),
    lenient("CONCAT_WS", (1, 99), TEXT_TO_TEXT, |a, _| {
        if a[0].0 == Value::Null {
            return Ok(Value::Null);
        }
        let parts: Vec<&str> = a[1..].iter().filter_map(|(value, _)| value.as_str()).collect();
        text_result(parts.join(string_arg(a, 0)))
    }),
    strict("SUBSTRING", (2, 3), TEXT_INT_TO_TEXT, substring),
    strict("SUBSTR", (2, 3), TEXT_INT_TO_TEXT, substring),
    strict("LEFT", (2, 2), TEXT_INT_TO_TEXT, |a, _| {
        text_result(
            string_arg(a, 0).chars().take(int_arg(a, 1).max(0) as usize).collect::<String>(),
        )
    }),
    strict("RIGHT", (2, 2), TEXT_INT_TO_TEXT, |a, _| {
        let text = string_arg(a, 0);
        let count = text.chars().count().saturating_sub(int_arg(a, 1).max(0) as usize);
        text_result(text.chars().skip(count).collect::<String>())
    }),
    strict("TRIM", (1, 2), TEXT_TO_TEXT, |a, _| trim(a, &[Side::Left, Side::Right])),
    strict("BTRIM", (1, 2), TEXT_TO_TEXT, |a, _| trim(a, &[Side::Left, Side::Right])),
    strict("LTRIM", (1, 2), TEXT_TO_TEXT, |a, _| trim(a, &[Side::Left])),
    strict("RTRIM", (1, 2), TEXT_TO_TEXT, |a, _| trim(a, &[Side::Right])),
    REGEXP,
    with_pattern(
        "REGEXP_EXTRACT",
        (2, 3),
        |t| texts_then_ints(2, t).then_some(STRING),
        regexp_extract,
    ),
    with_pattern(
        "REGEXP_EXTRACT_ALL",
        (2, 3),
        |t| texts_then_ints(2, t).then(|| SqlType::array(STRING)),
        |pattern| {
            let regex = Regex::with_positions(pattern.unwrap_or_default())?;
            Ok(Arc::new(move |a| {
                let group = if a.len() > 2 { int_arg(a, 2) } else { 1 };
                let Some(matches) = regex.extract_all(string_arg(a, 0), group)? else {
                    return Ok(Value::Null);
                };
                Ok(cast::list(
                    matches.into_iter().map(|item| item.map_or(Value::Null, Value::from)),
                ))
            }))
        },
    ),
    with_pattern("REGEXP_COUNT", (2, 2), TEXT_TO_INT, |pattern| {
        let regex = Regex::with_positions(pattern.unwrap_or_default())?;
        Ok(Arc::new(move |a| {
            Ok(regex
                .extract_all(string_arg(a, 0), 0)?
                .map_or(0, |matches| matches.len() as i64)
                .into())
        }))
    }),
    with_pattern("REGEXP_INSTR", (2, 2), TEXT_TO_INT, |pattern| {
        let regex = Regex::with_positions(pattern.unwrap_or_default())?;
        Ok(Arc::new(move |a| Ok(regex.position(string_arg(a, 0))?.into())))
    }),
    with_pattern("REGEXP_SUBSTR", (2, 2), TEXT_TO_TEXT, regexp_extract),
    with_pattern("REGEXP_REPLACE", (3, 3), TEXT_TO_TEXT, |pattern| {
        let regex = Regex::with_positions(pattern.unwrap_or_default())?;
        Ok(Arc::new(move |a| text_result(regex.replace(string_arg(a, 0), string_arg(a, 2))?)))
    }),
    strict("REPLACE", (3, 3), TEXT_TO_TEXT, |a, _| {
        let (text, old, new) = (string_arg(a, 0), string_arg(a, 1), string_arg(a, 2));
        check_length(text.matches(old).count().saturating_mul(new.len()))?;
        text_result(text.replace(old, new))
    }),
    strict("REVERSE", (1, 1), TEXT_TO_TEXT, |a, _| {
        text_result(string_arg(a, 0).chars().rev().collect::<String>())
    }),
    strict("REPEAT", (2, 2), TEXT_INT_TO_TEXT, |a, _| {
        let (text, times) = (string_arg(a, 0), usize::try_from(int_arg(a, 1)).unwrap_or(0));
        check_length(text.len().saturating_mul(times))?;
        text_result(text.repeat(times))
    }),
    strict(
        "LPAD",
        (3, 3),
        |t| (texts_then_ints(1, &t[..2]) && t[2].is_text()).then_some(STRING),
        |a, _| pad(a, Side::Left),
    ),
    strict(
        "RPAD",
        (3, 3),
        |t| (texts_then_ints(1, &t[..2]) && t[2].is_text()).then_some(STRING),
        |a, _| pad(a, Side::Right),
    ),
    strict(
        "SPLIT_INDEX",
        (3, 3),
        |t| (texts_then_ints(2, t) || texts_then_ints(1, t)).then_some(STRING),
        |a, _| split_index(a),
    ),
    strict("POSITION", (2, 3), TEXT_TO_INT, locate),
    strict("LOCATE", (2, 3), TEXT_TO_INT, locate),
    strict("INSTR", (2, 4), TEXT_TO_INT, instr),
    lenient(
        "PRINTF",
        (1, MANY),
        |t| {
            // For the other types, Java would print an object address.
            let is_plain = |ty: &SqlType| !ty.is_nested() && *ty != SqlType::Bytes;
            (t[0].is_text() && t.iter().all(is_plain)).then_some(STRING)
        },
        printf::printf,
    ),
    strict("ABS", (1, 1), SAME_NUMERIC, |a, ty| {
        Ok(match &a[0].0 {
            Value::Float(number) => number.abs().into(),
            value if ty.is_integer() => ty.wrap(value.as_int().unwrap_or(0).wrapping_abs()).into(),
            value => decimal::pack(decimal::unpack(value).abs()),
        })
    }),
    strict("SIGN", (1, 1), SAME_NUMERIC, |a, ty| {
        let (value, from) = &a[0];
        if matches!(value, Value::Float(number) if number.is_nan()) {
            return Ok(value.clone());
        }
        let sign = cast::compare(value, &cast::from_float(0.0, *from), *from) as i8;
        Ok(cast::from_float(f64::from(sign), ty))
    }),
    math("SQRT", f64::sqrt),
    math("EXP", libm::exp),
    math("LN", libm::log),
    math("LOG10", libm::log10),
    math("LOG2", |number| libm::log(number) / std::f64::consts::LN_2),
    strict("LOG", (1, 2), TO_DOUBLE, |a, _| {
        let log_of_base = if a.len() > 1 { libm::log(float_arg(a, 0)) } else { 1.0 };
        Ok((libm::log(float_arg(a, a.len() - 1)) / log_of_base).into())
    }),
    math("SIN", libm::sin),
    math("COS", libm::cos),
    math("COT", |angle| 1.0 / libm::tan(angle)),
    math("TAN", libm::tan),
    math("ASIN", libm::asin),
    math("ACOS", libm::acos),
    math("ATAN", libm::atan),
    math("SINH", libm::sinh),
    math("COSH", libm::cosh),
    math("TANH", libm::tanh),
    strict("ATAN2", (2, 2), TO_DOUBLE, |a, _| {
        Ok(libm::atan2(float_arg(a, 0), float_arg(a, 1)).into())
    }),
    math("DEGREES", f64::to_degrees),
    math("RADIANS", f64::to_radians),
    strict("PI", (0, 0), TO_DOUBLE, |_, _| Ok(std::f64::consts::PI.into())),
    strict("E", (0, 0), TO_DOUBLE, |_, _| Ok(std::f64::consts::E.into())),
    strict("POWER", (2, 2), TO_DOUBLE, |a, _| {
        let (base, exponent) = (float_arg(a, 0), float_arg(a, 1));
        let is_undefined = base.abs() == 1.0 && !exponent.is_finite();
        Ok(Value::Float(if is_undefined { f64::NAN } else { libm::pow(base, exponent) }))
    }),
    strict("ROUND", (1, 2), ROUNDED, |a, ty| round_to_scale(a, ty, round_units)),
    strict("TRUNCATE", (1, 2), ROUNDED, |a, ty| round_to_scale(a, ty, truncate_units)),
    strict("FLOOR", (1, 1), SCALE_ZERO, |a, ty| floor_or_ceil(a, ty, floor_units, f64::floor)),
    strict("CEIL", (1, 1), SCALE_ZERO, |a, ty| floor_or_ceil(a, ty, ceil_units, f64::ceil)),
    strict("CEILING", (1, 1), SCALE_ZERO, |a, ty| floor_or_ceil(a, ty, ceil_units, f64::ceil)),
    ScalarFunction {
        coerces_args: true,
        ..strict("GREATEST", (1, 99), FIRST_ARG_TYPE, |a, _| extreme(a, 1))
    },
    ScalarFunction {
        coerces_args: true,
        ..strict("LEAST", (1, 99), FIRST_ARG_TYPE, |a, _| extreme(a, -1))
    },
    time_field("YEAR", MONTHS_TO_INT, Unit::Year),
    time_field("QUARTER", MONTHS_TO_INT, Unit::Quarter),
    time_field("MONTH", MONTHS_TO_INT, Unit::Month),
    time_field("WEEK", TIME_TO_INT, Unit::Week),
    time_field("DAYOFYEAR", TIME_TO_INT, Unit::DayOfYear),
    time_field("DAYOFMONTH", DURATION_TO_INT, Unit::DayOfMonth),
    time_field("DAYOFWEEK", TIME_TO_INT, Unit::DayOfWeek),
    time_field("HOUR", DURATION_TO_INT, Unit::Hour),
    time_field("MINUTE", DURATION_TO_INT, Unit::Minute),
    time_field("SECOND", DURATION_TO_INT, Unit::Second),
    with_pattern(
        "DATE_FORMAT",
        (2, 2),
        |t| ((t[0].is_timestamp() || t[0].is_text()) && t[1].is_text()).then_some(STRING),
        date_format,
    ),
    with_pattern(
        "TO_TIMESTAMP",
        (1, 2),
        |t| texts_then_ints(2, t).then_some(SqlType::Timestamp(3)),
        to_timestamp,
    ),
    with_pattern("TO_DATE", (1, 2), |t| texts_then_ints(2, t).then_some(SqlType::Date), to_date),
];
