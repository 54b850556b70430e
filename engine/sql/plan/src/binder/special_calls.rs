//! Binds calls that expand to other operations: field and element access, clock functions, random
//! values, and parsing of instants.
//!
//! Some names here are not SQL functions. The parser represents special syntax as calls with names
//! such as `[]`, `AS BINARY`, `IS JSON` and `RETURNING SCALAR`.

use stormglass_api::value::Value;
use stormglass_sql_functions::environment::Reading;
use stormglass_sql_functions::expression::{Expression, Operation};
use stormglass_sql_functions::scalar::{collections, json, text, time};
use stormglass_sql_functions::types::{Arithmetic, STRING, SqlType};
use stormglass_sql_syntax::{Expr, ExprKind, Ident, SqlResult, TextRange, fail_at};

use super::{Binder, CAST_HELP, fold_constants};

const INSTANT: SqlType = SqlType::TimestampLtz(3);
/// The operator `=`, given as its results for less, equal and greater.
const EQUALS: [bool; 3] = [false, true, false];

/// Returns the function with this name, if it needs no parentheses.
pub(super) fn bare_function(name: &str) -> Option<Expression> {
    Some(Expression::now().cast(match name.to_ascii_uppercase().as_str() {
        "PI" => return Some(Expression::literal(std::f64::consts::PI, SqlType::Double)),
        "UNKNOWN" => return Some(Expression::null(SqlType::Boolean)),
        "CURRENT_TIMESTAMP" => INSTANT,
        "LOCALTIMESTAMP" => SqlType::Timestamp(3),
        "CURRENT_DATE" => SqlType::Date,
        "CURRENT_TIME" | "LOCALTIME" => SqlType::Time(0),
        _ => return None,
    }))
}

/// Builds `row.name`.
pub(super) fn field(row: Expression, name: &Ident) -> SqlResult<Expression> {
    let SqlType::Row(ty) = row.ty else {
        let message = format!("{} has no field `{}`", row.ty, name.name);
        return fail_at(&name.location, message, "only a ROW has fields");
    };
    let position = name.position_in(ty.fields.iter().map(|(name, _)| name.as_str()), "field")?;
    Ok(Expression::call(Operation::Field(position), vec![row], ty.fields[position].1))
}

/// Rewrites `(a, b) = (c, d)` to `a = c AND b = d`, which treats nulls as SQL does.
pub(super) fn equal_fields(a: &Expr, b: &Expr) -> Option<Expr> {
    fn fields(expr: &Expr) -> Option<&[Expr]> {
        match &expr.kind {
            ExprKind::Call(call) if call.name.name.eq_ignore_ascii_case("ROW") => Some(&call.args),
            _ => None,
        }
    }
    let expr = |kind| Expr { kind, location: a.location.start..b.location.end };
    let (a, b) = fields(a).zip(fields(b)).filter(|(a, b)| a.len() == b.len())?;
    let pairs = a.iter().zip(b).map(|(a, b)| Box::new([a.clone(), b.clone()]));
    let equal = pairs.map(|pair| expr(ExprKind::Compare(EQUALS, pair)));
    equal.reduce(|all, next| expr(ExprKind::And(Box::new([all, next]))))
}

impl Binder<'_> {
    /// Expands a call to other operations. Returns `None` if it is an ordinary function call.
    pub(super) fn build_special_call(
        &self,
        name: &str,
        args: &[Expression],
        location: &TextRange,
    ) -> SqlResult<Option<Expression>> {
        let call = |name: &str, args: Vec<Expression>| {
            fold_constants(self.build_scalar_call(name, args, location)?, location)
        };
        // A `Reading` is a value from the environment of the run, such as a random number.
        let read = |reading, ty| Expression::call(Operation::Read(reading), Vec::new(), ty);
        let function =
            |function, args: &[Expression]| self.build_function(function, args.to_vec(), location);
        let default_pattern = || Expression::literal(time::DEFAULT_PATTERN, STRING);
        Ok(Some(match (name, args) {
            ("NOW" | "PROCTIME" | "CURRENT_ROW_TIMESTAMP", []) => Expression::now(),
            ("UUID", []) => read(Reading::Uuid, SqlType::Char(36)),
            ("RAND", []) => read(Reading::Rand, SqlType::Double),
            ("RAND_INTEGER", [bound]) if bound.ty.is_integer() => {
                let rand = read(Reading::Rand, SqlType::Double);
                self.build_arithmetic(Arithmetic::Times, rand, bound.clone(), location)?
                    .cast(SqlType::Int)
            }
            ("RAND", [_]) | ("RAND_INTEGER", [_, _]) => {
                let help =
                    "random numbers come from the seed of the run: remove it, or add --flink";
                return fail_at(location, format!("{name} with a seed is not supported"), help);
            }
            ("UNIX_TIMESTAMP", []) => call("EPOCH", vec![Expression::now()])?,
            ("UNIX_TIMESTAMP", _) => {
                let mut args = args.to_vec();
                args.resize_with(args.len().max(2), default_pattern);
                let seconds =
                    call("EPOCH", vec![function(&time::PARSE_INSTANT_LENIENTLY, &args)?])?;
                // A null argument gives NULL, but a string that does not match the pattern gives
                // the smallest BIGINT.
                let literal = |value: Value| Expression::literal(value, SqlType::BigInt);
                let is_null = |arg| Expression::predicate(Operation::IsNull, vec![arg]);
                let has_null =
                    Expression::predicate(Operation::Or, args.into_iter().map(is_null).collect());
                let choices = vec![seconds, literal(i64::MIN.into())];
                let seconds_or_min =
                    Expression::call(Operation::Coalesce, choices, SqlType::BigInt);
                self.build_case(vec![has_null, literal(Value::Null), seconds_or_min], location)?
            }
            ("TO_TIMESTAMP_LTZ", [text, ..]) if text.ty.is_text() => {
                let pattern = args.get(1).and_then(Expression::as_literal).and_then(Value::as_str);
                let ty = SqlType::TimestampLtz(pattern.map_or(3, time::pattern_precision));
                Expression { ty, ..function(&time::PARSE_INSTANT, args)? }
            }
            ("FROM_UNIXTIME", [seconds, pattern @ ..]) if pattern.len() < 2 => {
                if !seconds.ty.is_number() && seconds.ty != SqlType::Null {
                    let message = format!("{name} takes a number of seconds, not {}", seconds.ty);
                    return fail_at(location, message, CAST_HELP);
                }
                let whole = seconds.clone().cast(SqlType::BigInt);
                let pattern = pattern.first().cloned().unwrap_or_else(default_pattern);
                function(
                    &time::FORMAT_LEGACY,
                    &[function(&time::FROM_SECONDS, &[whole])?, pattern],
                )?
            }
            ("TRANSLATE3", _) => call("TRANSLATE", args.to_vec())?,
            // `PRINT` only returns its value here. Flink also writes it to the output of the
            // worker.
            ("PRINT", [label, value]) if label.ty.is_text() => value.clone(),
            ("OVERLAPS", [_, _, _, _]) => self.build_overlaps(args, location)?,
            ("MAP", [_, _, ..]) if args.len().is_multiple_of(2) => {
                let every_other = |from: usize| args[from..].iter().step_by(2).cloned().collect();
                let arrays = vec![call("ARRAY", every_other(0))?, call("ARRAY", every_other(1))?];
                call("MAP_FROM_ARRAYS", arrays)?
            }
            ("MAP", _) => {
                let help = "write MAP[key, value, key, value]";
                return fail_at(
                    location,
                    format!("MAP has the wrong number of arguments ({})", args.len()),
                    help,
                );
            }
            ("[]", [collection, index]) => {
                self.build_item(collection.clone(), index.clone(), location)?
            }
            // `CAST(.. AS BINARY(n))` truncates or pads to n bytes, and `VARBINARY(n)` only
            // truncates.
            ("AS VARBINARY", [bytes]) => bytes.clone(),
            ("AS BINARY" | "AS VARBINARY", [bytes, length @ ..]) => {
                let length =
                    length.first().cloned().unwrap_or(Expression::literal(1_i64, SqlType::Int));
                let pads = Expression::literal(name == "AS BINARY", SqlType::Boolean);
                function(&text::FIT_BYTES, &[bytes.clone(), length, pads])?
            }
            ("IS JSON", _) => function(&json::IS_JSON, args)?,
            // The `RETURNING` clauses of `JSON_VALUE` and `JSON_QUERY`.
            ("RETURNING SCALAR", _) => function(&json::RETURNED, args)?,
            ("RETURNING ARRAY", _) => function(&json::JSON_ELEMENTS, args)?,
            (
                "ARRAY_CONTAINS" | "ARRAY_POSITION" | "ARRAY_APPEND" | "ARRAY_PREPEND"
                | "ARRAY_REMOVE",
                [array @ Expression { ty: SqlType::Array(element), .. }, value],
            ) => {
                let value = self.coerce_against(value.clone(), **element, location)?;
                call(name, vec![array.clone().cast(SqlType::array(value.ty)), value])?
            }
            (_, []) => return Ok(bare_function(name)),
            _ => return Ok(None),
        }))
    }

    /// Casts `value` to the common type of its own type and `ty`.
    fn coerce_against(
        &self,
        value: Expression,
        ty: SqlType,
        location: &TextRange,
    ) -> SqlResult<Expression> {
        // `coerce` works on expressions, so a dummy column represents `ty`.
        Ok(self.coerce(vec![Expression::column(0, ty), value], location)?.remove(1))
    }

    /// Converts the arguments of `PERCENTILE(value, percentages, frequency)` to the two that its
    /// accumulator takes: the value, in a row with the frequency if there is one, and the
    /// percentages.
    pub(crate) fn percentile_arguments(
        &self,
        mut args: Vec<Expression>,
        location: &TextRange,
    ) -> SqlResult<Vec<Expression>> {
        let percentages = args.remove(1);
        let ty = match percentages.ty {
            SqlType::Array(element) if element.is_number() => SqlType::array(SqlType::Double),
            ty if ty.is_number() => SqlType::Double,
            ty => return fail_at(location, format!("a percentage cannot be {ty}"), CAST_HELP),
        };
        let fractions = fold_constants(percentages.cast(ty), location)?;
        let is_fraction = |value: &Value| matches!(value, Value::Float(0.0..=1.0));
        let is_valid = fractions.as_literal().is_some_and(|value| match value {
            Value::List(all) => all.iter().all(is_fraction),
            one => is_fraction(one),
        });
        if !is_valid {
            let help = "write PERCENTILE(column, 0.95) or PERCENTILE(column, ARRAY[0.5, 0.95])";
            return fail_at(location, "PERCENTILE takes fixed percentages from 0 to 1", help);
        }
        let value = match args.get(1).map(|frequency| frequency.ty) {
            None => args.remove(0),
            Some(ty) if ty.is_integer() => self.build_scalar_call("ROW", args, location)?,
            Some(ty) => {
                return fail_at(
                    location,
                    format!("the frequency must be an integer, not {ty}"),
                    CAST_HELP,
                );
            }
        };
        Ok(vec![value, fractions])
    }

    /// Builds `array[position]`, `map[key]` or `row['field']`.
    fn build_item(
        &self,
        collection: Expression,
        index: Expression,
        location: &TextRange,
    ) -> SqlResult<Expression> {
        // An undeclared user function is replaced by a stub whose result has no type. Treat an
        // untyped operand as a map or an array of strings, depending on the index.
        let collection = collection.typed_if_null(if index.ty.is_text() {
            SqlType::map(STRING, STRING)
        } else {
            SqlType::array(STRING)
        });
        let args = match (collection.ty, index.as_literal()) {
            (SqlType::Row(_), Some(Value::Str(name))) => {
                return field(collection, &Ident::new(name, location));
            }
            (SqlType::Variant, None) if index.ty.is_text() => {
                return fail_at(
                    location,
                    "the key of a VARIANT must be a literal",
                    "write ['name']",
                );
            }
            (SqlType::Variant, _) => {
                return self.build_function(&json::VARIANT_ITEM, vec![collection, index], location);
            }
            (SqlType::Array(_), Some(Value::Int(..1))) => {
                let help = "the first element is [1]";
                return fail_at(location, "positions in an array count from 1", help);
            }
            (SqlType::Map((key, value)), _) => {
                let index = self.coerce_against(index, *key, location)?;
                match key.is_text() && index.ty.is_text() {
                    true => vec![collection, index],
                    false => vec![collection.cast(SqlType::map(index.ty, *value)), index],
                }
            }
            _ => vec![collection, index],
        };
        self.build_function(&collections::ITEM, args, location)
    }
}
