//! Name resolution and type checking: turns syntax trees into typed expressions.

use std::sync::Arc;

use stormglass_sql_functions::cast;
use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::datetime::DAY;
use stormglass_sql_functions::expression::{EQUAL, Expression, Operation, UserCall};
use stormglass_sql_functions::limits::MAX_EXPRESSION_SIZE;
use stormglass_sql_functions::scalar::time::{cuts_time, fine_time_arguments, has_fine_type};
use stormglass_sql_functions::types::{Arithmetic, SqlType};
use stormglass_sql_functions::user_function::UserFunction;
use stormglass_sql_syntax::{
    Expr, ExprKind, Ident, SqlResult, TextRange, WHEN_LIST, error_at, fail_at,
};

use self::literals::{interval_literal, number_literal, typed_literal};

mod calls;
mod comparisons;
mod literals;
mod names;
mod special_calls;

/// The columns visible to an expression, each with the name of its table.
#[derive(Clone, Debug, Default)]
pub struct Scope(pub Vec<(Option<String>, Column)>);

/// Callback that binds context-dependent expressions, such as aggregate calls. Returns `None` to
/// leave an expression to the binder.
pub type BindHook<'a> = dyn Fn(&Expr) -> Option<SqlResult<Expression>> + 'a;

/// Binds the expressions of one clause of a query.
#[derive(Clone, Copy)]
pub struct Binder<'a> {
    pub scope: &'a Scope,
    pub outer: Option<&'a Scope>,
    pub hook: &'a BindHook<'a>,
}

/// Help text for type mismatches.
const CAST_HELP: &str = "use CAST(... AS ...)";

const UNITS_HELP: &str = "units are SECOND, MINUTE, HOUR, DAY, WEEK, MONTH, QUARTER and YEAR";

impl Scope {
    /// Table name of a column that `USING` has merged from both sides of a join.
    pub const MERGED: &str = "";

    /// Returns the scope of these columns, qualified with `table`.
    pub fn new(columns: &[Column], table: Option<&str>) -> Scope {
        Scope(columns.iter().map(|column| (table.map(str::to_string), column.clone())).collect())
    }

    pub fn column(&self, index: usize) -> Expression {
        let (_, column) = &self.0[index];
        Expression::column(index, column.ty)
    }

    /// Returns a binder without an outer query and without a hook.
    pub fn binder(&self) -> Binder<'_> {
        Binder { scope: self, outer: None, hook: &|_| None }
    }

    /// Returns the `USING` column with this name. It hides its two source columns from unqualified
    /// names.
    pub fn merged(&self, name: &str) -> Option<usize> {
        self.0.iter().position(|(qualifier, other)| {
            qualifier.as_deref() == Some(Scope::MERGED) && other.name == name
        })
    }

    /// Returns the index of a column, if it exists. Fails if the name is ambiguous.
    pub fn find(&self, table: Option<&str>, name: &str) -> Result<Option<usize>, String> {
        let is_match = |(qualifier, column): &(Option<String>, Column)| {
            column.name == name && table.is_none_or(|table| qualifier.as_deref() == Some(table))
        };
        if let Some(index) = self.merged(name)
            && table.is_none()
        {
            return Ok(Some(index));
        }
        let mut matches = self.0.iter().enumerate().filter(|(_, column)| is_match(column));
        match (matches.next(), matches.next()) {
            (Some(_), Some(_)) => Err(format!("`{name}` is a column of several tables")),
            (only, _) => Ok(only.map(|(index, _)| index)),
        }
    }
}

impl Binder<'_> {
    /// Returns the role of the column that `expr` refers to; plain for any other expression.
    pub fn role(&self, expr: &Expression) -> Role {
        let column = expr.as_column().and_then(|at| self.scope.0.get(at));
        column.map_or(Role::Plain, |(_, column)| column.role)
    }

    pub fn bind_all(&self, exprs: &[Expr]) -> SqlResult<Vec<Expression>> {
        exprs.iter().map(|expr| self.bind_expr(expr)).collect()
    }

    pub fn bind_expr(&self, expr: &Expr) -> SqlResult<Expression> {
        if let Some(answer) = (self.hook)(expr) {
            return answer;
        }
        let bound = self.bind_syntax(expr)?;
        // `NULLIF`, `BETWEEN` and others repeat an operand, so nesting doubles the size.
        if bound.size() > MAX_EXPRESSION_SIZE {
            let message = format!("this expands to more than {MAX_EXPRESSION_SIZE} terms");
            return fail_at(&expr.location, message, "compute a part of it in a view");
        }
        fold_constants(bound, &expr.location)
    }

    /// Binds an expression by its kind, without the hook and without folding its outermost call.
    fn bind_syntax(&self, expr: &Expr) -> SqlResult<Expression> {
        let location = &expr.location;
        let predicate = |operation, args| Ok(Expression::predicate(operation, args));
        let conditions = |both: &[Expr]| {
            both.iter().map(|operand| self.bind_condition(operand)).collect::<Result<Vec<_>, _>>()
        };
        match &expr.kind {
            ExprKind::Name(parts) => self.bind_name(parts, location),
            ExprKind::Field(row, name) => special_calls::field(self.bind_expr(row)?, name),
            ExprKind::Null => Ok(Expression::null(SqlType::Null)),
            ExprKind::Bool(truth) => Ok(Expression::literal(*truth, SqlType::Boolean)),
            ExprKind::Text(text) => {
                let length = text.chars().count() as u32;
                Ok(Expression::literal(text.as_str(), SqlType::Char(length)))
            }
            ExprKind::Number(text) => number_literal(text, location),
            ExprKind::Typed(ty, text) => typed_literal(*ty, text, location),
            ExprKind::Interval(text, unit) => interval_literal(text, unit, location),
            ExprKind::Not(operand) => Ok(self.bind_condition(operand)?.negated()),
            ExprKind::And(both) => predicate(Operation::And, conditions(&both[..])?),
            ExprKind::Or(both) => predicate(Operation::Or, conditions(&both[..])?),
            ExprKind::IsNull(operand) => {
                predicate(Operation::IsNull, vec![self.bind_expr(operand)?])
            }
            ExprKind::Is(truth, operand) => {
                predicate(Operation::Is(*truth), vec![self.bind_condition(operand)?])
            }
            ExprKind::Compare(orders, both) => {
                self.bind_comparison(*orders, &both[0], &both[1], location)
            }
            ExprKind::IsDistinct(both) => {
                self.compare(Operation::IsDistinct, &both[0], &both[1], location)
            }
            ExprKind::Between(operands) => self.bind_between(operands, location),
            ExprKind::In(operand, list) => self.bind_in(operand, list, location),
            ExprKind::Like(operands) => self.bind_like(operands, location),
            ExprKind::Similar(operands) => self.bind_similar(operands, location),
            ExprKind::Negative(operand) => self.bind_negative(operand, location),
            ExprKind::Arithmetic(op, both) => {
                let (a, b) = (self.bind_expr(&both[0])?, self.bind_expr(&both[1])?);
                self.build_arithmetic(*op, a, b, location)
            }
            ExprKind::Cast { operand, to, is_try } => {
                self.bind_cast(operand, *to, *is_try, location)
            }
            ExprKind::Case { operand, when, otherwise } => {
                self.bind_case(operand.as_deref(), when, otherwise.as_deref(), location)
            }
            ExprKind::Call(function) => self.bind_call(function, location),
            ExprKind::UserCall(name, args, function) => {
                self.bind_user_call(name, args, function.clone())
            }
            ExprKind::InQuery(..) | ExprKind::Exists(_) => {
                let help = "use it in WHERE, combined with other conditions only by AND";
                fail_at(
                    location,
                    "an IN or EXISTS subquery cannot be nested in an expression",
                    help,
                )
            }
            ExprKind::Query(_) => {
                fail_at(location, "a subquery is not allowed here", "use a join instead")
            }
        }
    }

    fn bind_user_call(
        &self,
        name: &Ident,
        args: &[Expr],
        function: Option<Arc<UserFunction>>,
    ) -> SqlResult<Expression> {
        // A user function or its stub accepts any type, so an untyped `NULL` can be a string.
        let args = self.bind_all(args)?.into_iter().map(|arg| arg.typed_if_null(SqlType::STRING));
        let ty = function.as_ref().map_or(SqlType::Null, |function| function.result);
        let call = UserCall { name: name.name.clone(), location: name.location.clone(), function };
        Ok(Expression::call(Operation::Stub(Box::new(call)), args.collect(), ty))
    }

    fn bind_negative(&self, operand: &Expr, location: &TextRange) -> SqlResult<Expression> {
        if let ExprKind::Number(text) = &operand.kind {
            return number_literal(&format!("-{text}"), location);
        }
        let operand = self.bind_expr(operand)?;
        let ty = operand.ty;
        if !(ty.is_number() || matches!(ty, SqlType::Interval | SqlType::Months | SqlType::Null)) {
            return fail_at(location, format!("{ty} cannot be negated"), CAST_HELP);
        }
        Ok(Expression::call(Operation::Negate, vec![operand], ty))
    }

    fn bind_cast(
        &self,
        operand: &Expr,
        to: SqlType,
        is_try: bool,
        location: &TextRange,
    ) -> SqlResult<Expression> {
        let operand = self.bind_expr(operand)?;
        if !cast::can_cast(operand.ty, to) {
            let message = format!("{} cannot be cast to {to}", operand.ty);
            return fail_at(location, message, "cast it to STRING first");
        }
        if operand.ty == SqlType::Null {
            return Ok(operand.cast(to));
        }
        Ok(Expression::call(Operation::Cast { is_try }, vec![operand], to))
    }

    fn bind_case(
        &self,
        operand: Option<&Expr>,
        when: &[(Expr, Expr)],
        otherwise: Option<&Expr>,
        location: &TextRange,
    ) -> SqlResult<Expression> {
        let mut args = Vec::new();
        for (condition, result) in when {
            args.push(match (operand, &condition.kind) {
                (Some(operand), ExprKind::Call(list)) if list.name.name == WHEN_LIST => {
                    self.bind_in(operand, &list.args, location)?
                }
                (Some(operand), _) => self.compare(EQUAL, operand, condition, location)?,
                (None, _) => self.bind_condition(condition)?,
            });
            args.push(self.bind_expr(result)?);
        }
        args.push(match otherwise {
            Some(result) => self.bind_expr(result)?,
            None => Expression::null(SqlType::Null),
        });
        self.build_case(args, location)
    }

    pub fn bind_condition(&self, expr: &Expr) -> SqlResult<Expression> {
        let bound = self.bind_expr(expr)?;
        match bound.ty {
            SqlType::Boolean | SqlType::Null => Ok(bound.cast(SqlType::Boolean)),
            ty => {
                let message = format!("expected a condition, found {ty}");
                fail_at(&expr.location, message, "compare it with something")
            }
        }
    }

    /// Casts expressions to their common type.
    fn coerce(&self, exprs: Vec<Expression>, location: &TextRange) -> SqlResult<Vec<Expression>> {
        self.coerce_with(SqlType::common_type, exprs, location)
    }

    /// Casts expressions to the type that the rule `common_type` gives for all of them.
    fn coerce_with(
        &self,
        common_type: fn(SqlType, SqlType) -> Option<SqlType>,
        exprs: Vec<Expression>,
        location: &TextRange,
    ) -> SqlResult<Vec<Expression>> {
        let mut ty = SqlType::Null;
        // A string literal adopts the type of the other operands.
        let is_text_literal = |expr: &Expression| expr.ty.is_text() && expr.as_literal().is_some();
        let (literals, others): (Vec<_>, Vec<_>) =
            exprs.iter().partition(|expr| is_text_literal(expr));
        for expr in others.iter().chain(&literals) {
            ty = match common_type(ty, expr.ty) {
                Some(ty) => ty,
                None if is_text_literal(expr) && cast::can_cast(expr.ty, ty) => ty,
                None => {
                    let message = format!("{ty} and {} have no common type", expr.ty);
                    return fail_at(location, message, CAST_HELP);
                }
            };
        }
        // Keep the fractional seconds of a literal.
        let ty = match ty {
            SqlType::Timestamp(..3) if !literals.is_empty() => SqlType::Timestamp(3),
            SqlType::TimestampLtz(..3) if !literals.is_empty() => SqlType::TimestampLtz(3),
            ty => ty,
        };
        exprs.into_iter().map(|expr| fold_constants(expr.cast(ty), location)).collect()
    }

    /// Builds a `CASE` from (condition, result) pairs and a final `ELSE` result, casting the
    /// results to their common type.
    fn build_case(&self, args: Vec<Expression>, location: &TextRange) -> SqlResult<Expression> {
        let last = args.len() - 1;
        let is_result = |index: usize| index % 2 == 1 || index == last;
        let results = args.iter().enumerate().filter(|(index, _)| is_result(*index));
        let results = results.map(|(_, expr)| expr.clone()).collect();
        let results = self.coerce_with(SqlType::operand_type, results, location)?;
        let ty = results[0].ty;
        let mut results = results.into_iter();
        let coerced = args.into_iter().enumerate().map(|(index, arg)| match is_result(index) {
            true => results.next().unwrap_or(arg),
            false => arg,
        });
        Ok(Expression::call(Operation::Case, coerced.collect(), ty))
    }

    /// Builds an arithmetic operation on numbers, or on times and intervals.
    fn build_arithmetic(
        &self,
        op: Arithmetic,
        a: Expression,
        b: Expression,
        location: &TextRange,
    ) -> SqlResult<Expression> {
        if op == Arithmetic::Remainder && (a.ty.is_float() || b.ty.is_float()) {
            let message = format!("a remainder needs exact numbers, not {} and {}", a.ty, b.ty);
            return fail_at(location, message, "cast to DECIMAL or BIGINT, as Flink requires");
        }
        let operation = Operation::Arithmetic(op);
        let is_additive = matches!(op, Arithmetic::Plus | Arithmetic::Minus);
        let ty = match (a.ty, b.ty) {
            (SqlType::Null, ty) | (ty, SqlType::Null) => Some(ty),
            (SqlType::Interval, SqlType::Interval) if is_additive => Some(SqlType::Interval),
            (SqlType::Interval, ty) if ty.is_timestamp() && op == Arithmetic::Plus => Some(ty),
            (ty, SqlType::Interval) if ty.is_timestamp() && is_additive => Some(ty),
            (SqlType::Months, SqlType::Months) if is_additive => Some(SqlType::Months),
            (SqlType::Interval | SqlType::Months, ty) if op == Arithmetic::Plus && ty.is_time() => {
                return self.build_arithmetic(op, b, a, location);
            }
            (ty @ SqlType::Time(_), SqlType::Interval | SqlType::Months) if is_additive => {
                return Ok(self
                    .build_arithmetic(op, a.cast(SqlType::Timestamp(3)), b, location)?
                    .cast(ty));
            }
            (SqlType::Date, SqlType::Interval) if is_additive => {
                // Only the whole days of the interval count.
                let parts = vec![b, Expression::literal(DAY, SqlType::BigInt)];
                let divide = Operation::Arithmetic(Arithmetic::Divide);
                let days =
                    fold_constants(Expression::call(divide, parts, SqlType::BigInt), location)?;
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
            let message = format!("this arithmetic is not defined for {} and {}", a.ty, b.ty);
            let help = match a.ty.is_timestamp() && b.ty.is_timestamp() {
                true => "use TIMESTAMPDIFF(SECOND, ..., ...)",
                false => CAST_HELP,
            };
            return fail_at(location, message, help);
        };
        Ok(Expression::call(operation, vec![a.typed_if_null(ty), b.typed_if_null(ty)], ty))
    }
}

/// Folds constants, so that an invalid literal is rejected before the run.
fn fold_constants(expression: Expression, location: &TextRange) -> SqlResult<Expression> {
    let is_constant = |args: &[Expression]| args.iter().all(|arg| arg.as_literal().is_some());
    // Reject a constant time that is finer than milliseconds, which the simulation cannot
    // represent.
    if has_fine_type(&expression)
        && fine_time_arguments(&expression).is_some_and(is_constant)
        && cuts_time(&expression, &[])
    {
        return literals::refuse_fine_time(location);
    }
    let help = "correct this literal: it would fail the job";
    expression.fold_constants().map_err(|error| error_at(location, error.0, help))
}
