//! Binds comparisons and pattern matches (`LIKE`, `SIMILAR TO`).

use stormglass_sql_functions::expression::{AT_LEAST, AT_MOST, EQUAL, Expression, Operation};
use stormglass_sql_functions::scalar;
use stormglass_sql_functions::types::{Arithmetic, SqlType};
use stormglass_sql_syntax::{Expr, SqlResult, TextRange, error_at, fail_at};

use super::{Binder, CAST_HELP, fold_constants, special_calls};

impl Binder<'_> {
    /// Binds a comparison operator. `orders` is its result if `a` is less than, equal to, or
    /// greater than `b`.
    pub(super) fn bind_comparison(
        &self,
        orders: [bool; 3],
        a: &Expr,
        b: &Expr,
        location: &TextRange,
    ) -> SqlResult<Expression> {
        let [if_less, if_equal, if_greater] = orders;
        let is_equality = if_less == if_greater;
        // Row constructors are compared field by field.
        if let Some(equal) = special_calls::equal_fields(a, b)
            && is_equality
        {
            let equal = self.bind_expr(&equal)?;
            return Ok(if if_equal { equal } else { equal.negated() });
        }
        let mut both = vec![self.bind_expr(a)?, self.bind_expr(b)?];
        for (index, other) in [(0, both[1].ty), (1, both[0].ty)] {
            // As in Flink, a string is converted to a time for any comparison, but to a number only
            // for `<`, `<=`, `>` and `>=`.
            if !both[index].ty.is_text() {
                continue;
            } else if is_equality && other.is_number() {
                let message = format!("{other} and {} cannot be compared", both[index].ty);
                let error = Box::new(error_at(location, message, CAST_HELP));
                let text = vec![both[index].clone()];
                both[index] = Expression::call(Operation::TextAsNumber(error), text, other);
                continue;
            }
            let converts = other.is_number() || other.is_timestamp() || other == SqlType::Date;
            if converts && both[index].as_literal().is_none() {
                let cast = Operation::Cast { is_try: is_equality };
                both[index] = Expression::call(cast, vec![both[index].clone()], other);
            }
        }
        let rule = if is_equality { SqlType::equality_type } else { SqlType::comparison_type };
        let both = self.coerce_with(rule, both, location)?;
        if !is_equality && both[0].ty.is_opaque() {
            let message = format!("{} values cannot be ordered", both[0].ty);
            return fail_at(location, message, "convert it to a string first");
        }
        Ok(Expression::predicate(Operation::Compare(orders), both))
    }

    /// Binds the operands of a comparison, and casts them to one type.
    pub(super) fn compare(
        &self,
        operation: Operation,
        a: &Expr,
        b: &Expr,
        location: &TextRange,
    ) -> SqlResult<Expression> {
        let both = vec![self.bind_expr(a)?, self.bind_expr(b)?];
        let rule =
            if operation == EQUAL { SqlType::equality_type } else { SqlType::comparison_type };
        let both = self.coerce_with(rule, both, location)?;
        Ok(Expression::predicate(operation, both))
    }

    pub(super) fn bind_between(
        &self,
        [value, low, high]: &[Expr; 3],
        location: &TextRange,
    ) -> SqlResult<Expression> {
        let at_least = self.compare(AT_LEAST, value, low, location)?;
        let at_most = self.compare(AT_MOST, value, high, location)?;
        Ok(Expression::predicate(Operation::And, vec![at_least, at_most]))
    }

    /// Builds `OVERLAPS` of two periods, each a time and either another time or an interval.
    pub(super) fn build_overlaps(
        &self,
        args: &[Expression],
        location: &TextRange,
    ) -> SqlResult<Expression> {
        let mut times = args.to_vec();
        for index in [1, 3] {
            if matches!(args[index].ty, SqlType::Interval | SqlType::Months) {
                let (start, length) = (args[index - 1].clone(), args[index].clone());
                times[index] = self.build_arithmetic(Arithmetic::Plus, start, length, location)?;
            }
        }
        let times = self.coerce(times, location)?;
        let ty = times[0].ty;
        if !ty.is_time() {
            return fail_at(location, format!("OVERLAPS cannot take {ty}"), CAST_HELP);
        }
        // The ends of a period can be in either order: `end` returns the earlier one for 0, and the
        // later one for 1.
        let end = |period: &[Expression], index: usize| {
            let is_ordered = Expression::predicate(AT_MOST, period.to_vec());
            let args = vec![is_ordered, period[index].clone(), period[1 - index].clone()];
            Expression::call(Operation::Case, args, ty)
        };
        let reaches = |a, b| Expression::predicate(AT_LEAST, vec![end(a, 1), end(b, 0)]);
        let (first, second) = times.split_at(2);
        Ok(Expression::predicate(
            Operation::And,
            vec![reaches(first, second), reaches(second, first)],
        ))
    }

    pub(super) fn bind_in(
        &self,
        operand: &Expr,
        list: &[Expr],
        location: &TextRange,
    ) -> SqlResult<Expression> {
        let equals = |other: &Expr| match special_calls::equal_fields(operand, other) {
            Some(equal) => self.bind_expr(&equal),
            None => self.compare(EQUAL, operand, other, location),
        };
        Ok(Expression::predicate(Operation::Or, list.iter().map(equals).collect::<Result<_, _>>()?))
    }

    pub(super) fn bind_like(&self, args: &[Expr], location: &TextRange) -> SqlResult<Expression> {
        let args = self.bind_all(args)?;
        if let Some(arg) = args.iter().find(|arg| !arg.ty.is_text() && arg.ty != SqlType::Null) {
            return fail_at(location, format!("LIKE cannot take {}", arg.ty), CAST_HELP);
        }
        let typed = args.into_iter().map(|arg| arg.typed_if_null(SqlType::STRING));
        Ok(Expression::predicate(Operation::Like, typed.collect()))
    }

    /// Binds `SIMILAR TO` as `REGEXP` with a translated pattern.
    pub(super) fn bind_similar(
        &self,
        args: &[Expr],
        location: &TextRange,
    ) -> SqlResult<Expression> {
        let mut args = self.bind_all(args)?;
        let regex = self.build_function(&scalar::SIMILAR_PATTERN, args.split_off(1), location)?;
        args.push(fold_constants(regex, location)?);
        self.build_function(&scalar::REGEXP, args, location)
    }
}
