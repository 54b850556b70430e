//! Name resolution and type checking: turns syntax trees into typed expressions.

use stormglass_api::value::Value;
use stormglass_sim::settings::{SettingsError, suggest};

use crate::aggregate::Aggregate;
use crate::datetime::{DAY, Unit};
use crate::expression::{EQUAL, Expression, MAX_EXPRESSION_SIZE, Node, Operation, StandInName};
use crate::functions::ScalarFunction;
use crate::relation::{Column, Role};
use crate::syntax::{Expr, ExprKind, FunctionCall, Ident, TextRange, error_at};
use crate::types::{Arithmetic, MAX_PRECISION, SqlType};
use crate::{cast, decimal, functions};

mod special_calls;

/// The columns visible to an expression, each with the name of its table.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scope(pub(crate) Vec<(Option<String>, Column)>);

/// Callback that binds context-dependent expressions, such as aggregate calls. Returns `None` to
/// leave an expression to the binder.
pub(crate) type BindHook<'a> = dyn Fn(&Expr) -> Option<Result<Expression, SettingsError>> + 'a;

/// Binds the expressions of one clause of a query.
#[derive(Clone, Copy)]
pub(crate) struct Binder<'a> {
    pub(crate) scope: &'a Scope,
    /// The columns of the outer query.
    pub(crate) outer: Option<&'a Scope>,
    pub(crate) hook: &'a BindHook<'a>,
}

/// Help text for type mismatches.
const CAST_HELP: &str = "use CAST(... AS ...)";

const UNITS_HELP: &str = "units are SECOND, MINUTE, HOUR, DAY, WEEK, MONTH, QUARTER and YEAR";

/// Maximum length of an interval in years, as in Flink.
const MAX_YEARS: i64 = 10_000;

/// Maximum watermark delay and pattern duration in milliseconds: a hundred years. The engine stores
/// both in nanoseconds.
pub(crate) const MAX_DELAY_MS: i64 = 36_525 * DAY;

impl Scope {
    /// Table name of a column that `USING` has merged from both sides of a join.
    pub(crate) const MERGED: &str = "";

    /// Returns the merged column with this name. Unless a table is named, it hides its sources.
    pub(crate) fn merged(&self, name: &str) -> Option<usize> {
        self.0.iter().position(|(qualifier, other)| {
            qualifier.as_deref() == Some(Scope::MERGED) && other.name == name
        })
    }

    /// Returns the index of a column, if it exists. Fails if the name is ambiguous.
    pub(crate) fn find(&self, table: Option<&str>, name: &str) -> Result<Option<usize>, String> {
        let is_match = |(qualifier, column): &(Option<String>, Column)| {
            column.name == name && table.is_none_or(|table| qualifier.as_deref() == Some(table))
        };
        if let Some(at) = self.merged(name).filter(|_| table.is_none()) {
            return Ok(Some(at));
        }
        let mut found = self.0.iter().enumerate().filter(|(_, column)| is_match(column));
        match (found.next(), found.next()) {
            (Some(_), Some(_)) => Err(format!("`{name}` is a column of several tables")),
            (found, _) => Ok(found.map(|(at, _)| at)),
        }
    }
}

impl Binder<'_> {
    /// Binds a column, which may follow its table and be followed by fields.
    fn bind_name(
        &self,
        parts: &[Ident],
        location: &TextRange,
    ) -> Result<Expression, SettingsError> {
        let columns = || self.scope.0.iter().chain(self.outer.iter().flat_map(|outer| &outer.0));
        let is_column = |at: usize| {
            let table = at.checked_sub(1).map(|before| &parts[before].name);
            columns().any(|(qualifier, column)| {
                column.name == parts[at].name
                    && table.is_none_or(|table| qualifier.as_ref() == Some(table))
                    && (at + 1 == parts.len() || matches!(column.ty, SqlType::Row(_)))
            })
        };
        let column = [1, 0].into_iter().find(|at| *at < parts.len() && is_column(*at));
        let (name, fields) = parts.split_at(column.map_or(parts.len(), |at| at + 1));
        fields.iter().try_fold(self.bind_column(name, location)?, special_calls::field)
    }

    fn bind_column(
        &self,
        parts: &[Ident],
        location: &TextRange,
    ) -> Result<Expression, SettingsError> {
        let [qualifiers @ .., last] = parts else {
            return Err(error_at(location, "a name is missing", "write the name of a column"));
        };
        if qualifiers.len() > 1 {
            let message = "a column has one name before it: that of its table";
            return Err(error_at(location, message, format!("write TABLE.{}", last.name)));
        }
        let (last, table) = (&last.name, qualifiers.last().map(|table| table.name.as_str()));
        let find = |scope: &Scope| {
            let help = format!("name the table, too: TABLE.{last}");
            scope.find(table, last).map_err(|why| error_at(location, why, help))
        };
        if let Some(at) = find(self.scope)? {
            return Ok(Expression::column(at, self.scope.0[at].1.ty));
        }
        if let Some(outer) = self.outer
            && let Some(at) = find(outer)?
        {
            return Ok(Expression::new(Node::Outer(at), outer.0[at].1.ty));
        }
        if let Some(clock) = special_calls::clock_function(last).filter(|_| table.is_none()) {
            return Ok(clock);
        }
        // As in Flink, a field of a `ROW` column is found without the name of that column.
        let mut fields = self.scope.0.iter().enumerate().filter_map(|(at, (qualifier, column))| {
            let field = special_calls::field(Expression::column(at, column.ty), parts.last()?);
            field.ok().filter(|_| table.is_none() || qualifier.as_deref() == table)
        });
        if let (Some(field), None) = (fields.next(), fields.next()) {
            return Ok(field);
        }
        let columns = self.scope.0.iter().chain(self.outer.iter().flat_map(|outer| &outer.0));
        let mut tables: Vec<&str> = columns.filter_map(|(table, _)| table.as_deref()).collect();
        tables.dedup();
        if let Some(table) = table.filter(|table| !tables.contains(table)) {
            let help = match tables.is_empty() {
                true => format!("write `{last}` alone"),
                false => suggest(table, tables, "tables"),
            };
            return Err(error_at(location, format!("there is no table `{table}` here"), help));
        }
        let in_table = |(qualifier, _): &&(Option<String>, Column)| {
            table.is_none() || qualifier.as_deref() == table
        };
        let names = self.scope.0.iter().filter(in_table).map(|(_, column)| column.name.as_str());
        let names: Vec<&str> = names.filter(|name| !name.is_empty()).collect();
        let help = suggest(last, names, "columns");
        Err(error_at(location, format!("unknown column `{last}`"), help))
    }

    /// Returns the role of the column that `expr` refers to; plain for any other expression.
    pub(crate) fn role(&self, expr: &Expression) -> Role {
        let column = expr.as_column().and_then(|at| self.scope.0.get(at));
        column.map_or(Role::Plain, |(_, column)| column.role)
    }

    fn bind_all(&self, all: &[Expr]) -> Result<Vec<Expression>, SettingsError> {
        all.iter().map(|expr| self.bind_expr(expr)).collect()
    }

    /// Binds an expression.
    pub(crate) fn bind_expr(&self, expr: &Expr) -> Result<Expression, SettingsError> {
        match (self.hook)(expr) {
            Some(answer) => answer,
            None => {
                let bound = self.bind_syntax(expr)?;
                // `NULLIF`, `BETWEEN` and others repeat an operand, so nesting doubles the size.
                if bound.size() > MAX_EXPRESSION_SIZE {
                    let message = format!("this expands to more than {MAX_EXPRESSION_SIZE} terms");
                    return Err(error_at(
                        &expr.location,
                        message,
                        "compute a part of it in a view",
                    ));
                }
                fold_constants(bound, &expr.location)
            }
        }
    }

    fn bind_syntax(&self, expr: &Expr) -> Result<Expression, SettingsError> {
        let location = &expr.location;
        let predicate = |operation, args| Ok(Expression::predicate(operation, args));
        match &expr.kind {
            ExprKind::Name(parts) => self.bind_name(parts, location),
            ExprKind::Field(row, name) => special_calls::field(self.bind_expr(row)?, name),
            ExprKind::UserCall(name, args, code) => {
                let stand_in =
                    Operation::StandIn(StandInName(Box::new(name.clone()), code.clone()));
                // A stand-in takes any type.
                let args =
                    self.bind_all(args)?.into_iter().map(|arg| arg.typed_if_null(SqlType::STRING));
                Ok(Expression::call(
                    stand_in,
                    args.collect(),
                    code.as_ref().map_or(SqlType::Null, |code| code.result),
                ))
            }
            ExprKind::Typed(SqlType::Bytes, digits) => match functions::text::from_hex(digits) {
                Some(bytes) => Ok(Expression::literal(Value::Bytes(bytes.into()), SqlType::Bytes)),
                None => {
                    let help = "write two hexadecimal digits per byte";
                    Err(error_at(location, format!("'{digits}' is no BYTES"), help))
                }
            },
            ExprKind::Null => Ok(Expression::literal(Value::Null, SqlType::Null)),
            ExprKind::Bool(is) => Ok(Expression::literal(*is, SqlType::Boolean)),
            ExprKind::Text(text) => {
                let length = text.chars().count() as u32;
                Ok(Expression::literal(text.as_str(), SqlType::Char(length)))
            }
            ExprKind::Number(text) => number_literal(text, location),
            ExprKind::Typed(ty, text) => match cast::parse(text, *ty) {
                Some(value) => Ok(Expression::literal(value, *ty)),
                None => {
                    let help = "write 2026-01-31, 12:30:00 or 2026-01-31 12:30:00";
                    Err(error_at(location, format!("'{text}' is no {ty}"), help))
                }
            },
            ExprKind::Interval(text, unit) => interval_literal(text, unit, location),
            ExprKind::Not(operand) => {
                predicate(Operation::Not, vec![self.bind_condition(operand)?])
            }
            ExprKind::Negative(operand) => {
                if let ExprKind::Number(text) = &operand.kind {
                    return number_literal(&format!("-{text}"), location);
                }
                let operand = self.bind_expr(operand)?;
                let ty = operand.ty;
                let is_interval = matches!(ty, SqlType::Interval | SqlType::Months);
                if !(ty.is_number() || is_interval || ty == SqlType::Null) {
                    return Err(error_at(location, format!("{ty} has no sign"), CAST_HELP));
                }
                Ok(Expression::call(Operation::Negate, vec![operand], ty))
            }
            ExprKind::And(operands) | ExprKind::Or(operands) => {
                let is_and = matches!(expr.kind, ExprKind::And(_));
                let operation = if is_and { Operation::And } else { Operation::Or };
                predicate(
                    operation,
                    vec![self.bind_condition(&operands[0])?, self.bind_condition(&operands[1])?],
                )
            }
            ExprKind::Compare(orders, both) => {
                self.bind_comparison(*orders, &both[0], &both[1], location)
            }
            ExprKind::IsDistinct(both) => predicate(
                Operation::IsDistinct,
                self.bind_coerced(&[&both[0], &both[1]], location)?,
            ),
            ExprKind::Arithmetic(op, both) => self.build_arithmetic(
                *op,
                self.bind_expr(&both[0])?,
                self.bind_expr(&both[1])?,
                location,
            ),
            ExprKind::IsNull(operand) => {
                predicate(Operation::IsNull, vec![self.bind_expr(operand)?])
            }
            ExprKind::Is(what, operand) => {
                predicate(Operation::Is(*what), vec![self.bind_condition(operand)?])
            }
            ExprKind::Like(all) => {
                let args = self.bind_all(all)?;
                match args.iter().find(|arg| !arg.ty.is_text() && arg.ty != SqlType::Null) {
                    Some(arg) => {
                        Err(error_at(location, format!("LIKE cannot take {}", arg.ty), CAST_HELP))
                    }
                    None => {
                        let typed = |arg: Expression| arg.typed_if_null(SqlType::STRING);
                        predicate(Operation::Like, args.into_iter().map(typed).collect())
                    }
                }
            }
            ExprKind::Similar(all) => {
                let mut args = self.bind_all(all)?;
                let pattern = args.split_off(1);
                let regex = self.build_function(&functions::SIMILAR_PATTERN, pattern, location)?;
                args.push(fold_constants(regex, location)?);
                self.build_function(&functions::REGEXP, args, location)
            }
            ExprKind::Between(all) => {
                let [value, low, high] = &**all;
                let at_least = Operation::Compare([false, true, true]);
                let at_most = Operation::Compare([true, true, false]);
                let both = vec![
                    Expression::predicate(at_least, self.bind_coerced(&[value, low], location)?),
                    Expression::predicate(at_most, self.bind_coerced(&[value, high], location)?),
                ];
                predicate(Operation::And, both)
            }
            ExprKind::In(operand, list) => {
                let equals = |other: &Expr| match special_calls::equal_fields(operand, other) {
                    Some(equal) => self.bind_expr(&equal),
                    None => predicate(EQUAL, self.bind_coerced(&[operand, other], location)?),
                };
                let all = list.iter().map(equals).collect::<Result<Vec<_>, SettingsError>>()?;
                predicate(Operation::Or, all)
            }
            ExprKind::InQuery(..) | ExprKind::Exists(_) => {
                let help = "connect it with others by AND, in WHERE";
                Err(error_at(location, "IN and EXISTS with a query have to stand alone", help))
            }
            ExprKind::Query(_) => {
                let help = "join the query instead";
                Err(error_at(location, "a query is no value here", help))
            }
            ExprKind::Cast { operand, to, is_try: tries } => {
                let operand = self.bind_expr(operand)?;
                if !cast::can_cast(operand.ty, *to) {
                    let message = format!("{} cannot become {to}", operand.ty);
                    return Err(error_at(location, message, "cast it to STRING first"));
                }
                if operand.ty == SqlType::Null {
                    return Ok(operand.cast(*to));
                }
                Ok(Expression::call(Operation::Cast { is_try: *tries }, vec![operand], *to))
            }
            ExprKind::Case { operand, when, otherwise: other } => {
                let mut args = Vec::new();
                for (condition, result) in when {
                    args.push(match operand {
                        Some(operand) => Expression::predicate(
                            EQUAL,
                            self.bind_coerced(&[operand, condition], location)?,
                        ),
                        None => self.bind_condition(condition)?,
                    });
                    args.push(self.bind_expr(result)?);
                }
                args.push(match other {
                    Some(otherwise) => self.bind_expr(otherwise)?,
                    None => Expression::literal(Value::Null, SqlType::Null),
                });
                self.build_case(args, location)
            }
            ExprKind::Call(function) => self.bind_call(function, location),
        }
    }

    /// Binds a boolean expression.
    pub(crate) fn bind_condition(&self, expr: &Expr) -> Result<Expression, SettingsError> {
        let bound = self.bind_expr(expr)?;
        match bound.ty {
            SqlType::Boolean | SqlType::Null => Ok(bound.cast(SqlType::Boolean)),
            ty => {
                let message = format!("expected a condition, found {ty}");
                Err(error_at(&expr.location, message, "compare it with something"))
            }
        }
    }

    fn bind_comparison(
        &self,
        orders: [bool; 3],
        a: &Expr,
        b: &Expr,
        location: &TextRange,
    ) -> Result<Expression, SettingsError> {
        let is_equality = orders[0] == orders[2];
        if let Some(equal) = special_calls::equal_fields(a, b).filter(|_| is_equality) {
            let equal = self.bind_expr(&equal)?;
            return Ok(if orders[1] {
                equal
            } else {
                Expression::predicate(Operation::Not, vec![equal])
            });
        }
        let mut both = vec![self.bind_expr(a)?, self.bind_expr(b)?];
        for (at, other) in [(0, both[1].ty), (1, both[0].ty)] {
            // As in Flink, a text is converted to a time, but to a number only for an order.
            if !both[at].ty.is_text() {
                continue;
            } else if is_equality && other.is_number() {
                let message = format!("{other} and {} cannot be equal", both[at].ty);
                let mistake = StandInName(
                    Box::new(Ident { name: message, location: location.clone() }),
                    None,
                );
                both[at] = Expression::call(
                    Operation::TextAsNumber(mistake),
                    vec![both[at].clone()],
                    other,
                );
                continue;
            }
            let converts = other.is_number() || other.is_timestamp() || other == SqlType::Date;
            if converts && both[at].as_literal().is_none() {
                both[at] = both[at].clone().cast(other);
            }
        }
        let both = self.coerce_with(SqlType::comparison_type, both, location)?;
        Ok(Expression::predicate(Operation::Compare(orders), both))
    }

    /// Binds the operands of a comparison and casts them to one type.
    fn bind_coerced(
        &self,
        exprs: &[&Expr],
        location: &TextRange,
    ) -> Result<Vec<Expression>, SettingsError> {
        let all = exprs.iter().map(|expr| self.bind_expr(expr)).collect::<Result<Vec<_>, _>>()?;
        self.coerce_with(SqlType::comparison_type, all, location)
    }

    /// Casts expressions to their common type.
    fn coerce(
        &self,
        exprs: Vec<Expression>,
        location: &TextRange,
    ) -> Result<Vec<Expression>, SettingsError> {
        self.coerce_with(SqlType::common_type, exprs, location)
    }

    fn coerce_with(
        &self,
        common_type: fn(SqlType, SqlType) -> Option<SqlType>,
        exprs: Vec<Expression>,
        location: &TextRange,
    ) -> Result<Vec<Expression>, SettingsError> {
        let mut ty = SqlType::Null;
        // A string literal adopts the type of the other operands.
        let is_text_literal = |expr: &Expression| expr.ty.is_text() && expr.as_literal().is_some();
        for expr in exprs
            .iter()
            .filter(|expr| !is_text_literal(expr))
            .chain(exprs.iter().filter(|expr| is_text_literal(expr)))
        {
            ty = match common_type(ty, expr.ty) {
                Some(ty) => ty,
                None if is_text_literal(expr) && cast::can_cast(expr.ty, ty) => ty,
                None => {
                    let message = format!("{ty} and {} have no common type", expr.ty);
                    return Err(error_at(location, message, CAST_HELP));
                }
            };
        }
        // Keep the fractional seconds of a literal.
        let ty = match ty {
            SqlType::Timestamp(..3) if exprs.iter().any(is_text_literal) => SqlType::Timestamp(3),
            SqlType::TimestampLtz(..3) if exprs.iter().any(is_text_literal) => {
                SqlType::TimestampLtz(3)
            }
            ty => ty,
        };
        exprs.into_iter().map(|expr| fold_constants(expr.cast(ty), location)).collect()
    }

    /// Builds a `CASE` from (condition, result) pairs and a final `ELSE` result, casting the
    /// results to their common type.
    fn build_case(
        &self,
        args: Vec<Expression>,
        location: &TextRange,
    ) -> Result<Expression, SettingsError> {
        let last = args.len() - 1;
        let is_result = |at: usize| at % 2 == 1 || at == last;
        let results = args.iter().enumerate().filter(|(at, _)| is_result(*at));
        let results = self.coerce(results.map(|(_, expr)| expr.clone()).collect(), location)?;
        let ty = results[0].ty;
        let mut results = results.into_iter();
        let all = args.into_iter().enumerate().map(|(at, arg)| match is_result(at) {
            true => results.next().unwrap_or(arg),
            false => arg,
        });
        Ok(Expression::call(Operation::Case, all.collect(), ty))
    }

    fn build_arithmetic(
        &self,
        op: Arithmetic,
        a: Expression,
        b: Expression,
        location: &TextRange,
    ) -> Result<Expression, SettingsError> {
        let operation = Operation::Arithmetic(op);
        let is_additive = matches!(op, Arithmetic::Plus | Arithmetic::Minus);
        let ty = match (a.ty, b.ty) {
            (SqlType::Null, ty) | (ty, SqlType::Null) => Some(ty),
            (SqlType::Interval, SqlType::Interval) if is_additive => Some(SqlType::Interval),
            (SqlType::Interval, ty) if ty.is_timestamp() && op == Arithmetic::Plus => Some(ty),
            (ty, SqlType::Interval) if ty.is_timestamp() && is_additive => Some(ty),
            (SqlType::Date, SqlType::Interval) if is_additive => {
                let days = b.as_literal().and_then(Value::as_int).filter(|ms| ms % DAY == 0);
                let Some(ms) = days else {
                    let help = "cast the date to TIMESTAMP(3)";
                    return Err(error_at(location, "a date has whole days", help));
                };
                let days = Expression::literal(ms / DAY, SqlType::Interval);
                return Ok(Expression::call(operation, vec![a, days], SqlType::Date));
            }
            (ty, SqlType::Months) if is_additive && (ty.is_timestamp() || ty == SqlType::Date) => {
                let months = match op {
                    Arithmetic::Plus => b,
                    _ => Expression::call(Operation::Negate, vec![b], SqlType::Months),
                };
                return Ok(Expression::call(Operation::AddMonths, vec![a, months], ty));
            }
            (ty @ (SqlType::Interval | SqlType::Months), count)
            | (count, ty @ (SqlType::Interval | SqlType::Months))
                if count.is_integer() && op == Arithmetic::Times =>
            {
                Some(ty)
            }
            (a, b) => a.arithmetic_type(op, b),
        };
        let Some(ty) = ty else {
            let message = format!("{} and {} cannot be calculated with", a.ty, b.ty);
            let help = match a.ty.is_timestamp() && b.ty.is_timestamp() {
                true => "use TIMESTAMPDIFF(SECOND, ..., ...)",
                false => CAST_HELP,
            };
            return Err(error_at(location, message, help));
        };
        Ok(Expression::call(operation, vec![a.typed_if_null(ty), b.typed_if_null(ty)], ty))
    }

    fn bind_call(
        &self,
        call: &FunctionCall,
        location: &TextRange,
    ) -> Result<Expression, SettingsError> {
        let name = call.name.name.to_ascii_uppercase();
        let refuse =
            |message: &str, help: &str| Err(error_at(location, format!("{name} {message}"), help));
        if let Some((function, ..)) = Aggregate::find(&name) {
            return match (&call.over, function.is_ranking()) {
                (Some(_), _) => refuse(
                    "with OVER cannot stand here",
                    "select it in a query below, and use its column",
                ),
                (None, true) => refuse("needs OVER", "add OVER (ORDER BY ...)"),
                (None, false) => refuse(
                    "is an aggregate and cannot stand here",
                    "aggregates stand in SELECT, HAVING and ORDER BY, and are not nested",
                ),
            };
        }
        if call.over.is_some() || call.filter.is_some() || call.distinct {
            return refuse("is not an aggregate function", "remove OVER, FILTER and DISTINCT");
        }
        if name == "CURRENT_WATERMARK" {
            let at = self.scope.0.iter().rposition(|(_, column)| column.role == Role::Watermark);
            return match (&self.bind_all(&call.args)?[..], at) {
                ([time], Some(at)) if self.role(time) == Role::Rowtime => {
                    Ok(Expression::column(at, self.scope.0[at].1.ty))
                }
                _ => refuse(
                    "takes one column: an event time with watermarks",
                    "declare WATERMARK FOR it, and call the function in SELECT or WHERE",
                ),
            };
        }
        let unit = |arg: &Expr| match &arg.kind {
            ExprKind::Name(parts) if parts.len() == 1 => Unit::parse(&parts[0].name),
            _ => None,
        };
        let bind_time = |expr: &Expr| {
            let bound = self.bind_expr(expr)?;
            match bound.ty.is_timestamp() || bound.ty == SqlType::Date {
                true => Ok(bound),
                false => {
                    let message = format!("{name} takes a TIMESTAMP or a DATE, not {}", bound.ty);
                    Err(error_at(&expr.location, message, CAST_HELP))
                }
            }
        };
        match (name.as_str(), &call.args[..]) {
            ("TIMESTAMPDIFF" | "TIMESTAMPADD", [unit_arg, a, b]) => {
                let Some(unit) = unit(unit_arg) else {
                    return refuse("begins with a unit", UNITS_HELP);
                };
                if name == "TIMESTAMPDIFF" {
                    return Ok(timestamp_diff(unit, bind_time(a)?, bind_time(b)?));
                }
                let count = self.bind_expr(a)?;
                if !count.ty.is_integer() {
                    return refuse(&format!("adds a whole number, not {}", count.ty), CAST_HELP);
                }
                return timestamp_add(unit, count, bind_time(b)?, location);
            }
            ("TIMESTAMPDIFF" | "TIMESTAMPADD", _) => {
                return refuse("takes 3 arguments", "write TIMESTAMPDIFF(SECOND, from, to)");
            }
            ("FLOOR" | "CEIL" | "CEILING", [time, to]) => {
                let Some(unit) = unit(to) else {
                    return refuse("rounds a time to a unit", UNITS_HELP);
                };
                let time = bind_time(time)?;
                let (ty, round) = (time.ty, Operation::RoundTime { unit, up: name != "FLOOR" });
                let time =
                    if ty == SqlType::Date { time.cast(SqlType::Timestamp(3)) } else { time };
                let timestamp_type = time.ty;
                return Ok(Expression::call(round, vec![time], timestamp_type).cast(ty));
            }
            ("IF", [condition, yes, no]) => {
                let all = vec![
                    self.bind_condition(condition)?,
                    self.bind_expr(yes)?,
                    self.bind_expr(no)?,
                ];
                return self.build_case(all, location);
            }
            _ => {}
        }
        let args = self.bind_all(&call.args)?;
        let null = || Expression::literal(Value::Null, SqlType::Null);
        match (name.as_str(), &args[..]) {
            ("MOD", [a, b]) => {
                self.build_arithmetic(Arithmetic::Remainder, a.clone(), b.clone(), location)
            }
            ("NULLIF", [a, b]) => {
                let same = Expression::predicate(
                    EQUAL,
                    self.coerce_with(
                        SqlType::comparison_type,
                        vec![a.clone(), b.clone()],
                        location,
                    )?,
                );
                self.build_case(vec![same, null(), a.clone()], location)
            }
            ("COALESCE", [_, ..]) | ("IFNULL", [_, _]) => {
                let all = self.coerce(args, location)?;
                let ty = all[0].ty;
                Ok(Expression::call(Operation::Coalesce, all, ty))
            }
            ("MOD" | "IF" | "NULLIF" | "IFNULL" | "COALESCE", _) => {
                let takes = match name.as_str() {
                    "IF" => "it takes 3",
                    "COALESCE" => "it takes at least 1",
                    _ => "it takes 2",
                };
                refuse(&format!("has {} arguments", args.len()), takes)
            }
            _ => match self.build_special_call(&name, &args, location)? {
                Some(call) => Ok(call),
                None => self.build_scalar_call(&name, args, location),
            },
        }
    }

    /// Resolves a scalar function.
    fn build_scalar_call(
        &self,
        name: &str,
        args: Vec<Expression>,
        location: &TextRange,
    ) -> Result<Expression, SettingsError> {
        let Some(function) = functions::find(name) else {
            let help = match name {
                "TUMBLE" | "HOP" | "SESSION" | "CUMULATE" => {
                    "write FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(time), INTERVAL '10' SECOND))"
                        .into()
                }
                _ => {
                    let known = suggest(name, functions::names(), "functions");
                    format!("{known} (a user-defined function needs CREATE FUNCTION)")
                }
            };
            return Err(error_at(location, format!("the function {name} is not supported"), help));
        };
        self.build_function(function, args, location)
    }

    /// Checks the arguments of a scalar function.
    fn build_function(
        &self,
        function: &'static ScalarFunction,
        args: Vec<Expression>,
        location: &TextRange,
    ) -> Result<Expression, SettingsError> {
        let (name, (min, max)) = (function.name, function.arity);
        if !(min..=max).contains(&args.len()) {
            let message = format!("{name} has {} arguments", args.len());
            let help = match min == max {
                true => format!("it takes {min}"),
                false => format!("it takes {min} to {max}"),
            };
            return Err(error_at(location, message, help));
        }
        let all = if function.coerces_args { self.coerce(args, location)? } else { args };
        let types: Vec<SqlType> = all.iter().map(|arg| arg.ty).collect();
        let Some((taken, mut ty)) = function.signature(&types) else {
            let types: Vec<String> = types.iter().map(ToString::to_string).collect();
            let message = format!("{name} cannot take ({})", types.join(", "));
            return Err(error_at(location, message, CAST_HELP));
        };
        let typed = all.into_iter().zip(taken).map(|(arg, ty)| arg.typed_if_null(ty));
        let mut all: Vec<Expression> = typed.collect();
        if function.reads_local_time()
            && let SqlType::TimestampLtz(digits) = all[0].ty
        {
            all[0] = all[0].clone().cast(SqlType::Timestamp(digits));
        }
        let digits_wanted = all.get(1).and_then(Expression::as_literal).and_then(Value::as_int);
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
        Ok(Expression::call(Operation::Function(function.bind(&all)), all, ty))
    }
}

/// Folds constants, so that an invalid literal is rejected before the run.
fn fold_constants(
    expression: Expression,
    location: &TextRange,
) -> Result<Expression, SettingsError> {
    let help = "correct the value that is written here: it would fail the job";
    expression.fold_constants().map_err(|error| error_at(location, error.0, help))
}

/// Builds `TIMESTAMPDIFF`.
fn timestamp_diff(unit: Unit, from: Expression, to: Expression) -> Expression {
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
) -> Result<Expression, SettingsError> {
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

/// Binds a numeric literal with the narrowest type that holds it.
fn number_literal(text: &str, location: &TextRange) -> Result<Expression, SettingsError> {
    let invalid = |help: &str| Err(error_at(location, format!("`{text}` is no number"), help));
    if text.contains(['e', 'E']) {
        return match text.parse::<f64>() {
            Ok(number) if number.is_finite() => Ok(Expression::literal(number, SqlType::Double)),
            _ => invalid("a DOUBLE has one point, and is at most 1.7e308"),
        };
    }
    // A leading zero counts as a digit.
    let digits = text.bytes().filter(u8::is_ascii_digit).count();
    let Some((units, scale)) = decimal::parse(text).filter(|_| digits <= MAX_PRECISION.into())
    else {
        return invalid("a number has at most 38 digits and one point");
    };
    let ty = match (i32::try_from(units), i64::try_from(units)) {
        (Ok(_), _) if scale == 0 => SqlType::Int,
        (_, Ok(_)) if scale == 0 => SqlType::BigInt,
        _ => SqlType::Decimal(digits as u8, scale),
    };
    Ok(Expression::literal(decimal::pack(units), ty))
}

fn interval_literal(
    text: &str,
    name: &Ident,
    location: &TextRange,
) -> Result<Expression, SettingsError> {
    let Some((units, scale)) = decimal::parse(text) else {
        let help = "write a number and a unit, such as INTERVAL '10' SECOND";
        return Err(error_at(location, format!("'{text}' is no number"), help));
    };
    let Some(unit) = Unit::parse(&name.name) else {
        return Err(error_at(
            &name.location,
            format!("`{}` is no unit of time", name.name),
            UNITS_HELP,
        ));
    };
    let (length, ty, max, smallest) = match (unit.length(), unit.months()) {
        (Some(length), _) => (length, SqlType::Interval, MAX_YEARS * 366 * DAY, "milliseconds"),
        (None, months) => (months.unwrap_or(1), SqlType::Months, MAX_YEARS * 12, "months"),
    };
    let divisor = decimal::pow10(scale).unwrap_or(i128::MAX);
    let scaled = units.checked_mul(length.into());
    let Some(all) = scaled.filter(|all| (all / divisor).unsigned_abs() <= max as u128) else {
        let message = format!("the interval of {text} {} is too long", name.name);
        return Err(error_at(location, message, format!("write at most {MAX_YEARS} years")));
    };
    if all % divisor != 0 {
        let message = format!("{text} {} is no whole number of {smallest}", name.name);
        return Err(error_at(location, message, "write fewer digits after the point"));
    }
    Ok(Expression::literal((all / divisor) as i64, ty))
}
