//! Scalar functions of literals have the values that Flink gave them.
//!
//! These are the recorded expressions that need no parser and no planner, so that a change of a
//! function is tested at once. The crate `stormglass-sql-reference` tests all of them.

use regex_lite::Regex;
use stormglass_sql_functions::expression::{Expression, Operation};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_functions::{FLINK_EXPRESSIONS, cast, scalar};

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

/// Returns the result as text, or `None` if the function does not take these arguments as they are.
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
        wrong.extend((!is_right).then(|| format!("{line}, not {found}")));
    }
    assert!(wrong.is_empty(), "of {compared}:\n{}", wrong.join("\n"));
    assert!(compared >= 200, "only {compared} calls were compared");
}
