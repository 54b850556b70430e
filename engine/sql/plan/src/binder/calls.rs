//! Binds calls of built-in functions.

use stormglass_sql_functions::aggregate::Aggregate;
use stormglass_sql_functions::column::Role;
use stormglass_sql_functions::datetime::{DAY, Unit};
use stormglass_sql_functions::expression::{AT_MOST, EQUAL, Expression, Operation};
use stormglass_sql_functions::scalar::{self, ScalarFunction};
use stormglass_sql_functions::types::{Arithmetic, MAX_PRECISION, SqlType};
use stormglass_sql_syntax::{Expr, ExprKind, FunctionCall, SqlResult, TextRange, fail_at};

use super::{Binder, CAST_HELP, UNITS_HELP, fold_constants};

/// Returns the error for a call that has the wrong form. `message` follows the function's name.
fn refuse<T>(name: &str, location: &TextRange, message: &str, help: &str) -> SqlResult<T> {
    fail_at(location, format!("{name} {message}"), help)
}

/// Rejects aggregate calls and their clauses. Where aggregates are allowed, a hook binds them
/// first.
fn check_scalar(name: &str, call: &FunctionCall, location: &TextRange) -> SqlResult {
    let (message, help) = match Aggregate::find(name) {
        Some(_) if call.over.is_some() => {
            ("with OVER is not allowed here", "select it in a subquery, and use its column")
        }
        Some((function, ..)) if function.is_ranking() => ("needs OVER", "add OVER (ORDER BY ...)"),
        Some(_) => (
            "is an aggregate and is not allowed here",
            "aggregates belong in SELECT, HAVING and ORDER BY, and are not nested",
        ),
        None if call.over.is_some() || call.filter.is_some() || call.distinct => {
            ("is not an aggregate function", "remove OVER, FILTER and DISTINCT")
        }
        None => return Ok(()),
    };
    refuse(name, location, message, help)
}

fn as_unit(expr: &Expr) -> Option<Unit> {
    match &expr.kind {
        ExprKind::Name(parts) if parts.len() == 1 => Unit::parse(&parts[0].name),
        _ => None,
    }
}

impl Binder<'_> {
    /// Binds a call. Some functions take units or conditions instead of plain values.
    pub(super) fn bind_call(
        &self,
        call: &FunctionCall,
        location: &TextRange,
    ) -> SqlResult<Expression> {
        let name = &call.name.name.to_ascii_uppercase();
        crate::built_in::check_supported(&call.name)?;
        check_scalar(name, call, location)?;
        let unit = |expr, message| {
            as_unit(expr).map_or_else(|| refuse(name, location, message, UNITS_HELP), Ok)
        };
        match (name.as_str(), &call.args[..]) {
            ("CURRENT_WATERMARK", args) => self.bind_current_watermark(args, location),
            ("TIMESTAMPDIFF", [first, from, to]) => {
                let unit = unit(first, "needs a time unit as its first argument")?;
                Ok(timestamp_diff(unit, self.bind_time(name, from)?, self.bind_time(name, to)?))
            }
            ("TIMESTAMPADD", [first, count, time]) => {
                let (unit, count) = (
                    unit(first, "needs a time unit as its first argument")?,
                    self.bind_expr(count)?,
                );
                if !count.ty.is_integer() {
                    let message = format!("adds a whole number, not {}", count.ty);
                    return refuse(name, location, &message, CAST_HELP);
                }
                timestamp_add(unit, count, self.bind_time(name, time)?, location)
            }
            ("TIMESTAMPDIFF" | "TIMESTAMPADD", _) => {
                refuse(name, location, "takes 3 arguments", "write TIMESTAMPDIFF(SECOND, from, to)")
            }
            ("FLOOR" | "CEIL" | "CEILING", [time, to]) => {
                let unit = unit(to, "needs a time unit after TO")?;
                Ok(round_time(self.bind_time(name, time)?, unit, name != "FLOOR"))
            }
            ("IF", [condition, yes, no]) => {
                let condition = self.bind_condition(condition)?;
                let args = vec![condition, self.bind_expr(yes)?, self.bind_expr(no)?];
                self.build_case(args, location)
            }
            (_, args) => self.build_call(name, self.bind_all(args)?, location),
        }
    }

    fn bind_current_watermark(&self, args: &[Expr], location: &TextRange) -> SqlResult<Expression> {
        let watermark_column =
            self.scope.0.iter().rposition(|(_, column)| column.role == Role::Watermark);
        if let ([time], Some(watermark_column)) = (&self.bind_all(args)?[..], watermark_column)
            && self.role(time) == Role::Rowtime
        {
            return Ok(self.scope.column(watermark_column));
        }
        let message = "CURRENT_WATERMARK takes one column: an event time with watermarks";
        let help = "declare WATERMARK FOR it, and call the function in SELECT or WHERE";
        fail_at(location, message, help)
    }

    /// Binds an argument of the function `name` that must be a timestamp, a date or a time.
    fn bind_time(&self, name: &str, expr: &Expr) -> SqlResult<Expression> {
        let bound = self.bind_expr(expr)?;
        if bound.ty.is_time() {
            return Ok(bound);
        }
        let message = format!("takes a TIMESTAMP or a DATE, not {}", bound.ty);
        refuse(name, &expr.location, &message, CAST_HELP)
    }

    /// Builds the call of a function whose arguments are values.
    fn build_call(
        &self,
        name: &str,
        args: Vec<Expression>,
        location: &TextRange,
    ) -> SqlResult<Expression> {
        let wrong_count = format!("has the wrong number of arguments ({})", args.len());
        match (name, &args[..]) {
            ("MOD", [a, b]) => {
                self.build_arithmetic(Arithmetic::Remainder, a.clone(), b.clone(), location)
            }
            ("BETWEEN SYMMETRIC", [_, _, _]) => {
                let args = self.coerce_with(SqlType::comparison_type, args, location)?;
                let at_most = |a: usize, b: usize| {
                    Expression::predicate(AT_MOST, vec![args[a].clone(), args[b].clone()])
                };
                let between = |low, high| {
                    Expression::predicate(Operation::And, vec![at_most(low, 0), at_most(0, high)])
                };
                Ok(Expression::predicate(Operation::Or, vec![between(1, 2), between(2, 1)]))
            }
            ("NULLIF", [value, _]) => {
                let both = self.coerce_with(SqlType::equality_type, args.clone(), location)?;
                let null = Expression::null(SqlType::Null);
                let is_equal = Expression::predicate(EQUAL, both);
                self.build_case(vec![is_equal, null, value.clone()], location)
            }
            ("COALESCE", [_, ..]) | ("IFNULL", [_, _]) => {
                // As in Flink, a date among timestamps makes the result a date.
                let has_date = args.iter().any(|arg| arg.ty == SqlType::Date);
                let narrow = |arg: Expression| match arg.ty {
                    SqlType::Timestamp(_) if has_date => arg.cast(SqlType::Date),
                    _ => arg,
                };
                let args = self.coerce(args.into_iter().map(narrow).collect(), location)?;
                let ty = args[0].ty;
                Ok(Expression::call(Operation::Coalesce, args, ty))
            }
            ("IF", _) => refuse(name, location, &wrong_count, "it takes 3"),
            ("COALESCE", _) => refuse(name, location, &wrong_count, "it takes at least 1"),
            ("MOD" | "NULLIF" | "IFNULL", _) => refuse(name, location, &wrong_count, "it takes 2"),
            _ => match self.build_special_call(name, &args, location)? {
                Some(call) => Ok(call),
                None => self.build_scalar_call(name, args, location),
            },
        }
    }

    pub(super) fn build_scalar_call(
        &self,
        name: &str,
        args: Vec<Expression>,
        location: &TextRange,
    ) -> SqlResult<Expression> {
        let Some(function) = scalar::find(name) else {
            let help = match name {
                "TUMBLE" | "HOP" | "SESSION" | "CUMULATE" => {
                    "write FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(time), INTERVAL '10' SECOND))"
                }
                _ => "check its arguments and position, or run the script on Flink: --flink DIR",
            };
            return fail_at(location, format!("the function {name} is not supported here"), help);
        };
        self.build_function(function, args, location)
    }

    /// Checks and coerces the arguments of a scalar function, and builds its call.
    pub(super) fn build_function(
        &self,
        function: &'static ScalarFunction,
        args: Vec<Expression>,
        location: &TextRange,
    ) -> SqlResult<Expression> {
        let (name, (min, max)) = (function.name, function.arity);
        if !(min..=max).contains(&args.len()) {
            let message = format!("{name} has the wrong number of arguments ({})", args.len());
            let help = match min == max {
                true => format!("it takes {min}"),
                false => format!("it takes {min} to {max}"),
            };
            return fail_at(location, message, help);
        }
        let args = match name {
            "ARRAY" => self.coerce_with(SqlType::operand_type, args, location)?,
            _ if function.coerces_args => self.coerce(args, location)?,
            _ => args,
        };
        let types: Vec<SqlType> = args.iter().map(|arg| arg.ty).collect();
        let Some((arg_types, mut ty)) = function.signature(&types) else {
            let types: Vec<String> = types.iter().map(ToString::to_string).collect();
            let message = format!("{name} cannot take ({})", types.join(", "));
            return fail_at(location, message, CAST_HELP);
        };
        let typed = args.into_iter().zip(arg_types).map(|(arg, ty)| arg.typed_if_null(ty));
        let mut args: Vec<Expression> = typed.collect();
        // Calendar fields are those of the session's zone, so convert an instant to local time
        // first.
        if function.reads_local_time()
            && let SqlType::TimestampLtz(digits) = args[0].ty
        {
            args[0] = args[0].clone().cast(SqlType::Timestamp(digits));
        }
        // A literal second argument narrows the result type of some functions.
        let digits_wanted = args.get(1).and_then(Expression::int_literal);
        match (name, types.first().copied().unwrap_or(SqlType::Null), digits_wanted) {
            ("ROUND" | "TRUNCATE", SqlType::Decimal(digits, scale), Some(places))
                if places < i64::from(scale) =>
            {
                let places = places.max(0) as u8;
                ty = SqlType::Decimal((digits - scale + places + 1).min(MAX_PRECISION), places);
            }
            ("TO_TIMESTAMP_LTZ", _, Some(digits @ 4..=9)) => {
                ty = SqlType::TimestampLtz(digits as u8);
            }
            _ => {}
        }
        Ok(Expression::call(Operation::Function(function.bind(&args)), args, ty))
    }
}

/// Builds `FLOOR` or `CEIL` of a time. A date is rounded as a timestamp.
fn round_time(time: Expression, unit: Unit, up: bool) -> Expression {
    let ty = time.ty;
    let time = if ty.is_timestamp() { time } else { time.cast(SqlType::Timestamp(3)) };
    let rounded_type = time.ty;
    Expression::call(Operation::RoundTime { unit, up }, vec![time], rounded_type).cast(ty)
}

/// Builds `TIMESTAMPDIFF`: the difference in milliseconds or months, divided by the unit's length.
fn timestamp_diff(unit: Unit, from: Expression, to: Expression) -> Expression {
    if unit == Unit::Millisecond {
        // As in Flink, only whole seconds count.
        let factors = vec![
            timestamp_diff(Unit::Second, from, to),
            Expression::literal(1_000_i64, SqlType::Int),
        ];
        return Expression::call(Operation::Arithmetic(Arithmetic::Times), factors, SqlType::Int);
    }
    let ty = match (from.ty, to.ty, unit.length()) {
        (SqlType::TimestampLtz(_), SqlType::TimestampLtz(_), Some(_)) => SqlType::TimestampLtz(3),
        _ => SqlType::Timestamp(3),
    };
    let (from, to) = (from.cast(ty), to.cast(ty));
    let (operation, args, length) = match unit.length() {
        Some(length) => (Operation::Arithmetic(Arithmetic::Minus), vec![to, from], length),
        None => (Operation::MonthsBetween, vec![from, to], unit.months().unwrap_or(1)),
    };
    let between = Expression::call(operation, args, SqlType::BigInt);
    let parts = vec![between, Expression::literal(length, SqlType::BigInt)];
    Expression::call(Operation::Arithmetic(Arithmetic::Divide), parts, SqlType::Int)
}

/// Builds `TIMESTAMPADD`. A date becomes a timestamp if the unit is shorter than a day.
fn timestamp_add(
    unit: Unit,
    count: Expression,
    mut time: Expression,
    location: &TextRange,
) -> SqlResult<Expression> {
    if let ty @ SqlType::Time(_) = time.ty {
        return Ok(timestamp_add(unit, count, time.cast(SqlType::Timestamp(3)), location)?.cast(ty));
    }
    let plus = Operation::Arithmetic(Arithmetic::Plus);
    let (operation, length, ty) = match (unit.length(), time.ty) {
        (None, _) => (Operation::AddMonths, unit.months().unwrap_or(1), SqlType::Months),
        (Some(length), SqlType::Date) if length >= DAY => (plus, length / DAY, SqlType::Interval),
        (Some(length), ty) => {
            time = time.cast(if ty == SqlType::Date { SqlType::Timestamp(6) } else { ty });
            (plus, length, SqlType::Interval)
        }
    };
    let factors = vec![count, Expression::literal(length, SqlType::BigInt)];
    let offset = Expression::call(Operation::Arithmetic(Arithmetic::Times), factors, ty);
    let ty = time.ty;
    Ok(Expression::call(operation, vec![time, fold_constants(offset, location)?], ty))
}
