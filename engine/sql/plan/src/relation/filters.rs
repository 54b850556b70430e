//! Pushes filters towards the tables and into joins, and turns a limited `ROW_NUMBER` into a top-N.

use stormglass_sql_functions::aggregate::Aggregate;
use stormglass_sql_functions::column::Role;
use stormglass_sql_functions::expression::{AT_LEAST, Expression, Node, Operation};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::join::JoinType;
use stormglass_sql_operators::stateless::Step;

use super::upsert_keys::projection;
use super::{Operator, Relation};

impl Relation {
    /// Filters by all `conditions`, pushing them down as far as possible. Conditions on both sides
    /// of an inner join become join conditions.
    pub fn filter(mut self, conditions: Vec<Expression>) -> Relation {
        if conditions.is_empty() {
            return self;
        }
        // The clock and random values are read where the query says, and only once.
        if !conditions.iter().all(Expression::is_deterministic) {
            let (pushed, remaining) =
                conditions.into_iter().partition(Expression::is_deterministic);
            return self.filter(pushed).add_filter(remaining);
        }
        let row = projection(&self);
        match &self.operator {
            Operator::Step(step) if !step.is_deterministic() => self.add_filter(conditions),
            // Inner conditions stay first: they may guard the outer ones against errors.
            Operator::Step(Step::Filter(inner)) => {
                let merged = [inner.clone().conjuncts(), conditions].concat();
                Relation { columns: self.columns, ..self.inputs.remove(0).filter(merged) }
            }
            Operator::Step(step)
                if let Some(row) = &row
                    && !outgrows(&conditions, row) =>
            {
                let conditions = conditions.iter().map(|condition| condition.substitute(row));
                self.inputs.remove(0).filter(conditions.collect()).step(step.clone(), self.columns)
            }
            Operator::Union => {
                let inputs = std::mem::take(&mut self.inputs).into_iter();
                self.inputs = inputs.map(|input| input.filter(conditions.clone())).collect();
                self
            }
            Operator::Join { join_type, as_of: None, .. } if join_type.has_right_columns() => {
                self.push_into_join(conditions)
            }
            Operator::Join { as_of: None, .. } | Operator::Step(Step::Repeat(_)) => {
                let left = self.inputs.remove(0).filter(conditions);
                self.inputs.insert(0, left);
                self
            }
            Operator::Group { keys, total_keys, .. } if total_keys.is_empty() => {
                // Only conditions on plain grouping keys can move below the aggregate.
                let is_result =
                    |at: usize| at >= keys.len() || self.columns[at].role != Role::Plain;
                let (remaining, pushed): (Vec<_>, Vec<_>) = conditions
                    .into_iter()
                    .partition(|condition| condition.reads_column(&is_result));
                let pushed = pushed.iter().map(|condition| condition.remap_columns(&|at| keys[at]));
                self.inputs = vec![self.inputs.remove(0).filter(pushed.collect())];
                self.add_filter(remaining)
            }
            Operator::Over { .. } => self.rewrite_as_top_n(conditions),
            _ => self.add_filter(conditions),
        }
    }

    fn add_filter(self, conditions: Vec<Expression>) -> Relation {
        let columns = self.columns.clone();
        match Expression::conjunction(conditions) {
            Some(condition) => self.step(Step::Filter(condition), columns),
            None => self,
        }
    }

    /// Moves the conditions of `ON` that read one side to that side, unless the join keeps that
    /// side's unmatched rows.
    pub(crate) fn push_join_conditions(&mut self) {
        let Operator::Join { join_type, on, .. } = &mut self.operator else { return };
        let width = self.inputs[0].width();
        for side in (0..2).filter(|side| !join_type.keeps(*side)) {
            let is_pushed = |condition: &mut Expression| {
                let reads =
                    |side: usize| condition.reads_column(&|at| usize::from(at >= width) == side);
                condition.is_deterministic() && reads(side) && !reads(1 - side)
            };
            let pushed = on.extract_if(.., is_pushed);
            let pushed = pushed.map(|condition| condition.remap_columns(&|at| at - side * width));
            let input = self.inputs.remove(side).filter(pushed.collect());
            self.inputs.insert(side, input);
        }
    }

    /// Applies `conditions` to the output of a join. Each moves to one input or into `ON`, if that
    /// keeps the result the same, and otherwise stays above the join.
    fn push_into_join(mut self, conditions: Vec<Expression>) -> Relation {
        let Operator::Join { join_type, on, .. } = &mut self.operator else {
            return self.add_filter(conditions);
        };
        let left_width = self.inputs[0].width();
        let (is_left, is_right) = (|at: usize| at < left_width, |at: usize| at >= left_width);
        // A condition that rejects null-padded rows removes that outer side of the join.
        let passes_nulls = |is_null: &dyn Fn(usize) -> bool| {
            let mut known =
                conditions.iter().filter(|condition| !is_search(condition, &conditions));
            !known.any(|condition| condition.cannot_be(true, is_null))
        };
        *join_type = JoinType::keeping(
            join_type.keeps_left() && passes_nulls(&is_right),
            join_type.keeps_right() && passes_nulls(&is_left),
        );
        let (mut left, mut right, mut residual) = (Vec::new(), Vec::new(), Vec::new());
        for condition in conditions {
            match (condition.reads_column(&is_left), condition.reads_column(&is_right)) {
                (true, false) if !join_type.keeps_right() => left.push(condition),
                (false, true) if !join_type.keeps_left() => {
                    right.push(condition.remap_columns(&|at| at - left_width))
                }
                _ if *join_type == JoinType::Inner => on.push(condition),
                _ => residual.push(condition),
            }
        }
        let inputs = std::mem::take(&mut self.inputs).into_iter().zip([left, right]);
        self.inputs = inputs.map(|(input, conditions)| input.filter(conditions)).collect();
        self.add_filter(residual)
    }

    /// Rewrites `ROW_NUMBER` with an upper bound into a top-N.
    fn rewrite_as_top_n(self, conditions: Vec<Expression>) -> Relation {
        let Operator::Over { partition, order, calls, location, view_path, .. } = &self.operator
        else {
            return self.add_filter(conditions);
        };
        let is_row_number = matches!(&calls[..], [call] if call.function == Aggregate::RowNumber);
        let number_column = self.width() - 1;
        let (mut from, mut to, mut residual) = (1, i64::MAX, Vec::new());
        for condition in conditions {
            match row_number_bounds(&condition, number_column).filter(|_| is_row_number) {
                Some((least, most)) => (from, to) = (from.max(least), to.min(most)),
                None => residual.push(condition),
            }
        }
        // Without an upper bound there is no top-N, and the lower bound stays a filter.
        if to == i64::MAX {
            if from > 1 {
                let least = Expression::literal(from, SqlType::BigInt);
                let number_column = Expression::column(number_column, SqlType::BigInt);
                residual.push(Expression::predicate(AT_LEAST, vec![number_column, least]));
            }
            return self.add_filter(residual);
        }
        let operator = Operator::Rank {
            partition: partition.clone(),
            order: order.clone(),
            from,
            to,
            needs_row_number: true,
            is_limit: false,
            location: location.clone(),
            view_path: view_path.clone(),
        };
        Relation { operator, ..self }.add_filter(residual)
    }
}

/// Returns the expression that a condition compares with literals.
fn searched(condition: &Expression) -> Option<&Expression> {
    match &condition.node {
        Node::Call(Operation::Compare(_), args) => args[1].as_literal().map(|_| &args[0]),
        Node::Call(Operation::Or, args) => searched(args.first()?)
            .filter(|first| args.iter().all(|arg| searched(arg) == Some(*first))),
        _ => None,
    }
}

/// Whether `condition`, which is one of `conditions`, becomes a `SEARCH` in Flink, as `BETWEEN` and
/// `IN` do. Its planner does not know that those reject nulls.
fn is_search(condition: &Expression, conditions: &[Expression]) -> bool {
    searched(condition).is_some()
        && (matches!(&condition.node, Node::Call(Operation::Or, args) if args.len() > 1)
            || conditions
                .iter()
                .any(|other| other != condition && searched(other) == searched(condition)))
}

/// Whether a condition would grow too large if the expressions of `row` replaced its columns. Each
/// view in a chain could double its size.
fn outgrows(conditions: &[Expression], row: &[Expression]) -> bool {
    const MAX_GROWN_SIZE: usize = 1000;
    let replaced = |at: usize| row[at].size();
    conditions
        .iter()
        .any(|condition| condition.size_with(&replaced) > condition.size().max(MAX_GROWN_SIZE))
}

/// Returns the inclusive bounds that a comparison with a literal puts on a row number column.
fn row_number_bounds(condition: &Expression, column: usize) -> Option<(i64, i64)> {
    let Node::Call(Operation::Compare(orders), args) = &condition.node else { return None };
    let (a, b) = (&args[0], &args[1]);
    if !a.ty.is_integer() {
        return None;
    }
    let [if_less, if_equal, if_greater] = *orders;
    let (limit, allows_below, allows_above) = match (a.as_column(), b.as_column()) {
        (Some(at), None) if at == column => (b, if_less, if_greater),
        (None, Some(at)) if at == column => (a, if_greater, if_less),
        _ => return None,
    };
    let limit = limit.int_literal()?;
    let least = if allows_below { 1 } else { limit.saturating_add((!if_equal).into()) };
    let most = if allows_above { i64::MAX } else { limit.saturating_sub((!if_equal).into()) };
    (!allows_below || !allows_above).then_some((least, most))
}
