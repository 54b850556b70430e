//! Tests that scalar functions of literals return the values recorded from Flink, and that fast
//! paths agree with the general code.
//!
//! Only recorded expressions that need no parser or planner are used, so these tests build quickly.
//! The crate `stormglass-reference-sql` tests all of them.

use proptest::prelude::*;
use proptest::sample::select;
use regex_lite::Regex;
use stormglass_api::value::Value;
use stormglass_sql_functions::aggregate::{Accumulators, Aggregate, AggregateCall};
use stormglass_sql_functions::expression::{Expression, Operation, eval_arithmetic};
use stormglass_sql_functions::types::{Arithmetic, SqlType};
use stormglass_sql_functions::{FLINK_EXPRESSIONS, cast, datetime, decimal, scalar};

const LITERAL: &str = r"(?:TIMESTAMP |DATE )?'(?:[^']|'')*'|-?\d{1,9}\b";

/// Functions whose calls the planner rewrites.
const REWRITTEN: &str = "UNIX_TIMESTAMP FROM_UNIXTIME TO_TIMESTAMP_LTZ";

fn literal(text: &str) -> Expression {
    let Some((prefix, quoted)) = text.split_once('\'') else {
        return Expression::literal(text.parse::<i64>().unwrap(), SqlType::Int);
    };
    let text = quoted[..quoted.len() - 1].replace("''", "'");
    let ty = match prefix {
        "DATE " => SqlType::Date,
        "TIMESTAMP " => SqlType::Timestamp(3),
        _ => return Expression::literal(text.as_str(), SqlType::Char(text.chars().count() as u32)),
    };
    Expression::literal(cast::parse(&text, ty).unwrap(), ty)
}

/// Returns the result as text, or `None` if the function does not accept these arguments without a
/// cast.
fn call(name: &str, args: Vec<Expression>) -> Option<String> {
    let function = scalar::find(name).filter(|function| !function.coerces_args)?;
    if !(function.arity.0..=function.arity.1).contains(&args.len()) {
        return None;
    }
    let (_, ty) = function.signature(&Vec::from_iter(args.iter().map(|arg| arg.ty)))?;
    let result = Expression::call(Operation::Function(function.bind(&args)), args, ty).eval(&[]);
    Some(match result {
        Ok(value) => cast::to_text_or_null(&value, ty),
        Err(error) => format!("error: {}", error.0),
    })
}

#[test]
fn calls_with_literals_have_the_values_of_flink() {
    let literals = Regex::new(LITERAL).unwrap();
    let plain_call = format!(r"^(\w+)\(((?:{LITERAL})(?:, (?:{LITERAL}))*)\) => (.*)$");
    let plain_call = Regex::new(&plain_call).unwrap();
    let (mut compared, mut wrong) = (0, Vec::new());
    for parts in FLINK_EXPRESSIONS.lines().filter_map(|line| plain_call.captures(line)) {
        let (line, [name, args, expected]) = parts.extract();
        if REWRITTEN.split(' ').any(|other| other == name) {
            continue;
        }
        let args = literals.find_iter(args).map(|found| literal(found.as_str())).collect();
        let Some(found) = call(name, args) else { continue };
        let is_right = match (expected.strip_prefix("error: "), found.strip_prefix("error: ")) {
            (Some(part), Some(message)) => message.contains(part),
            _ => found == expected,
        };
        compared += 1;
        if !is_right {
            wrong.push(format!("{line}, not {found}"));
        }
    }
    assert!(wrong.is_empty(), "of {compared}:\n{}", wrong.join("\n"));
    assert!(compared >= 200, "only {compared} calls were compared");
}

fn words() -> impl Strategy<Value = i64> {
    let edges = select(vec![i64::MIN, i64::MAX, 127, -128, 999, 1_000, -99_999, 1 << 31]);
    prop_oneof![-3_i64..4, edges, (any::<i64>(), 0..64).prop_map(|(word, shift)| word >> shift)]
}

fn floats() -> impl Strategy<Value = f64> {
    let edges = select(vec![0.0, -0.0, 0.1, 1.0, 1e300, f64::INFINITY, f64::NAN]);
    prop_oneof![edges, -9.0..9.0]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn a_timestamp_is_the_same_with_its_numbers_in_other_places(
        date in "[0-9]{4}-[01][0-9]-[0-3][0-9]",
        time in "[ T][0-2][0-9]:[0-6][0-9][:.][0-6][0-9x]([.][0-9]{2,4})?",
    ) {
        let parse = |indent| datetime::parse_timestamp(&format!("{indent}{date}{time}"));
        prop_assert_eq!(parse(""), parse(" "));
    }

    #[test]
    fn a_sum_of_doubles_is_that_of_the_interpreter(
        terms in prop::collection::vec((floats(), any::<bool>()), 1..6),
    ) {
        let (ty, mut state, mut sum) = (SqlType::Double, [Value::Null], Value::Float(0.0));
        let call = AggregateCall::new(Aggregate::Sum, Expression::column(0, ty), ty);
        let calls = Accumulators { calls: [call].into(), has_retractions: true };
        for (term, adds) in terms {
            let op = if adds { Arithmetic::Plus } else { Arithmetic::Minus };
            sum = eval_arithmetic(op, &sum, ty, &term.into(), ty, ty).unwrap();
            calls.update(&mut state, &[term.into()], adds).unwrap();
            prop_assert_eq!(state[0].items()[1].to_string(), sum.to_string());
        }
    }

    #[test]
    fn merged_counts_and_extremes_are_those_of_all_rows(
        parts in prop::array::uniform3(prop::collection::vec(any::<Option<i64>>(), 0..3)),
        has_retractions in any::<bool>(),
    ) {
        let ty = SqlType::BigInt;
        let calls = [Aggregate::Count, Aggregate::Minimum, Aggregate::Maximum]
            .map(|function| AggregateCall::new(function, Expression::column(0, ty), ty));
        let calls = Accumulators { calls: calls.into(), has_retractions };
        let value = |number: Option<i64>| number.map_or(Value::Null, Value::Int);
        let mut merged = calls.initial_states();
        for part in &parts {
            let mut states = calls.initial_states();
            part.iter().for_each(|n| calls.update(&mut states, &[value(*n)], true).unwrap());
            calls.merge(&mut merged, &states).unwrap();
        }
        let all = || parts.iter().flatten().flatten().copied();
        let expected = [Some(all().count() as i64), all().min(), all().max()].map(value);
        prop_assert_eq!(calls.results(&merged), expected);
    }

    #[test]
    fn short_quotients_are_rounded_as_long_ones(
        a in words(),
        b in words().prop_filter("a divisor", |b| *b != 0),
        scale in -2_i32..4,
        (digits, to) in select(vec![(5, 2), (19, 0), (38, 6)]),
    ) {
        let ty = SqlType::Decimal(digits, to);
        let (units, shift) = decimal::divide(a.into(), b.into());
        let expected = cast::from_exact(units, shift + scale, ty);
        prop_assert_eq!(cast::from_quotient(a.into(), b.into(), scale, ty), expected);
    }

    #[test]
    fn a_series_of_timestamps_has_the_texts_of_single_ones(start in words(), digits in 0_u8..10) {
        let (mut formatter, mut text) = (datetime::TimestampFormatter::default(), Value::Null);
        for step in [0, 1, -1, 59_999, 60_000, datetime::DAY + 60_000] {
            let time = start % datetime::MAX_TIME_MS + step;
            formatter.format(time, digits, &mut text);
            let expected = Value::Str(datetime::to_text(time, SqlType::Timestamp(digits)));
            prop_assert_eq!(&text, &expected);
        }
    }

    #[test]
    fn short_decimals_convert_as_their_text_does(units in words(), scale in 0_u8..24) {
        let (mut value, ty) = (Value::Int(units), SqlType::Decimal(38, scale));
        let text = cast::to_text(&value, ty);
        prop_assert_eq!(Ok(cast::to_float(&value, ty)), text.parse::<f64>());
        cast::format_value(&mut value, ty);
        prop_assert_eq!(value, Value::from(text));
    }
}

#[test]
fn padded_timestamps_equal_general_ones() {
    use stormglass_sql_functions::datetime::{parse_padded_timestamp, parse_timestamp};

    for year in (1968..2102).chain([0, 9999]) {
        for (month, day) in (0..14).flat_map(|month| (0..33).map(move |day| (month, day))) {
            let time = ["23:59:58.123", "09:07:00", "10:00:59.009"][day % 3];
            let text = format!("{year:04}-{month:02}-{day:02} {time}");
            // Only the general parser accepts a space.
            let expected = parse_timestamp(&format!(" {text}"));
            assert_eq!(parse_padded_timestamp(text.as_bytes()), expected, "{text}");
        }
    }
}
