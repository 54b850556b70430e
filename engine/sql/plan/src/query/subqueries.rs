//! Plans `WHERE` and subqueries in expressions, which become joins.

use std::cell::RefCell;

use stormglass_api::value::Value;
use stormglass_sql_functions::expression::{EQUAL, Expression, Node, Operation};
use stormglass_sql_operators::join::JoinType;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_syntax::{
    Expr, ExprKind, Query, SqlResult, TextRange, conjuncts, fail_at, or_use_flink,
};

use super::{Planner, SelectBlock, Subquery, check_uncorrelated};
use crate::binder::{Binder, Scope};
use crate::relation::{Operator, Relation};

/// First placeholder column index for scalar subqueries, whose columns are added later.
const SUBQUERY_BASE: usize = 1 << 33;

/// The scalar subqueries of a clause. Each has two placeholders: for its first and its last column.
#[derive(Default)]
pub(super) struct ScalarSubqueries(RefCell<Vec<Subquery>>);

impl ScalarSubqueries {
    pub(super) fn is_empty(&self) -> bool {
        self.0.borrow().is_empty()
    }

    /// Binds an expression to a placeholder, if it is a subquery.
    pub(super) fn bind(
        &self,
        planner: &Planner<'_>,
        expr: &Expr,
        scope: &Scope,
    ) -> Option<SqlResult<Expression>> {
        let ExprKind::Query(query) = &expr.kind else { return None };
        let subquery = planner.plan_subquery(query, Some(scope));
        Some(subquery.and_then(|subquery| self.add(subquery, &query.location)))
    }

    fn add(&self, subquery: Subquery, location: &TextRange) -> SqlResult<Expression> {
        check_one_column(&subquery, location)?;
        if !subquery.is_single_row {
            let is_user_call = |expression: &Expression| {
                matches!(expression.node, Node::Call(Operation::Stub(_), _))
            };
            let has_user_call = |part: &Relation| match &part.operator {
                Operator::Step(Step::Project(exprs)) => exprs.iter().any(is_user_call),
                _ => false,
            };
            let help = match subquery.relation.any(&has_user_call) {
                true => "a user-defined aggregate needs its code: add --flink DIR --class-path JAR",
                false => "select one aggregate, such as MAX(...), or add LIMIT 1",
            };
            return fail_at(location, "this subquery can return several rows", help);
        }
        let columns = &subquery.relation.columns;
        let (ty, placeholder) = (columns[0].ty, SUBQUERY_BASE + 2 * self.0.borrow().len());
        let mut value = Expression::column(placeholder, ty);
        // The left join yields null without a match, but an aggregate such as `COUNT` has another
        // result for no rows. Substitute that result.
        if let Some(empty) = subquery.empty.as_ref().filter(|empty| empty.value != Value::Null) {
            if empty.has_having {
                let message = "a HAVING that is true for an empty group is not supported here";
                return fail_at(location, message, or_use_flink("use CASE WHEN instead"));
            }
            // The last column is an equi-join key, so it is null only without a match.
            let last = Expression::column(placeholder + 1, columns[columns.len() - 1].ty);
            let is_missing = Expression::predicate(Operation::IsNull, vec![last]);
            let empty = Expression::literal(empty.value.clone(), ty);
            value = Expression::call(Operation::Case, vec![is_missing, empty, value], ty);
        }
        self.0.borrow_mut().push(subquery);
        Ok(value)
    }

    /// Left-joins the subqueries. Also returns the mapping from placeholders to columns.
    pub(super) fn join_to(
        &self,
        mut relation: Relation,
    ) -> (Relation, impl Fn(usize) -> usize + use<>) {
        let mut indices = Vec::new();
        for subquery in self.0.take() {
            indices.push(relation.width());
            relation = join_subquery(relation, subquery, JoinType::Left);
            indices.push(relation.width() - 1);
        }
        (relation, move |at| if at >= SUBQUERY_BASE { indices[at - SUBQUERY_BASE] } else { at })
    }
}

fn reads_subquery(expr: &Expression) -> bool {
    expr.reads_column(&|at| at >= SUBQUERY_BASE)
}

fn check_one_column(subquery: &Subquery, location: &TextRange) -> SqlResult {
    match subquery.width {
        1 => Ok(()),
        width => fail_at(
            location,
            format!("the query selects {width} columns"),
            or_use_flink("select one column"),
        ),
    }
}

/// A condition `IN (query)` or `EXISTS`, possibly negated.
struct SubqueryTest<'a> {
    /// The operand of `IN`.
    operand: Option<Expression>,
    query: &'a Query,
    is_negated: bool,
    location: &'a TextRange,
}

impl<'a> SubqueryTest<'a> {
    /// Binds an `IN (query)` or `EXISTS` condition. Returns `None` for any other condition.
    fn bind(condition: &'a Expr, binder: &Binder<'_>) -> SqlResult<Option<Self>> {
        let (mut test, mut is_negated, location) = (condition, false, &condition.location);
        while let ExprKind::Not(negated) = &test.kind {
            (test, is_negated) = (&**negated, !is_negated);
        }
        let (operand, query) = match &test.kind {
            ExprKind::InQuery(operand, query) => (Some(binder.bind_expr(operand)?), &**query),
            ExprKind::Exists(query) => (None, &**query),
            _ => return Ok(None),
        };
        if let Some(operand) = &operand {
            check_uncorrelated(operand, location)?;
        }
        Ok(Some(SubqueryTest { operand, query, is_negated, location }))
    }

    /// Returns the condition on which a row of the subquery matches the operand of `IN`.
    fn matches(&self, operand: &Expression, subquery: &Subquery) -> SqlResult<Expression> {
        check_one_column(subquery, self.location)?;
        let selected = Expression::column(0, subquery.relation.columns[0].ty);
        let Some(ty) = operand.ty.comparison_type(selected.ty) else {
            let message = format!("{} and {} have no common type", operand.ty, selected.ty);
            return fail_at(self.location, message, "use CAST(... AS ...)");
        };
        let outer = operand.transform(&|node, ty| match node {
            Node::Column(at) => Some(Expression::new(Node::Outer(*at), ty)),
            _ => None,
        });
        let is_equal = Expression::predicate(EQUAL, vec![outer.cast(ty), selected.cast(ty)]);
        if !self.is_negated {
            return Ok(is_equal);
        }
        // For `NOT IN`, a null on either side counts as a possible match.
        Ok(Expression::predicate(Operation::Is(false), vec![is_equal]).negated())
    }
}

impl Planner<'_> {
    /// Plans `WHERE`. Returns the correlated conditions separately, without applying them.
    pub(super) fn plan_where(
        &self,
        block: &SelectBlock<'_>,
        relation: Relation,
    ) -> SqlResult<(Relation, Vec<Expression>)> {
        let SelectBlock { select, scope, outer, .. } = *block;
        let Some(filter) = &select.filter else { return Ok((relation, Vec::new())) };
        let subqueries = ScalarSubqueries::default();
        let hook = |expr: &Expr| subqueries.bind(self, expr, scope);
        let binder = Binder { scope, outer, hook: &hook };
        let (mut conditions, mut tests) = (Vec::new(), Vec::new());
        for condition in conjuncts(filter) {
            if let Some(test) =
                SubqueryTest::bind(condition, &Binder { hook: &|_| None, ..binder })?
            {
                tests.push(test);
                continue;
            }
            let bound = binder.bind_condition(condition)?;
            if reads_subquery(&bound) {
                check_uncorrelated(&bound, &condition.location)?;
            }
            conditions.extend(bound.conjuncts());
        }
        let (on, uncorrelated): (Vec<_>, Vec<_>) =
            conditions.into_iter().partition(Expression::is_correlated);
        // Conditions that read a scalar subquery must wait until it is joined.
        let (deferred, plain): (Vec<_>, Vec<_>) =
            uncorrelated.into_iter().partition(reads_subquery);

        let width = relation.width();
        let (joined, new_index) = subqueries.join_to(relation.filter(plain));
        let deferred =
            deferred.iter().map(|condition| condition.remap_columns(&new_index)).collect();
        let mut relation = joined.filter(deferred).truncate(width);
        for test in &tests {
            relation = self.plan_semi_join(relation, scope, test)?;
        }
        Ok((relation, on))
    }

    /// Plans `IN` or `EXISTS` as a semi join, or as an anti join if negated.
    fn plan_semi_join(
        &self,
        relation: Relation,
        scope: &Scope,
        test: &SubqueryTest<'_>,
    ) -> SqlResult<Relation> {
        let mut subquery = self.plan_subquery(test.query, Some(scope))?;
        subquery.relation = self.unsorted(subquery.relation);
        if subquery.empty.is_some() {
            let message = "IN and EXISTS are not supported with a correlated aggregate without \
                           GROUP BY";
            let help = "compare with the query's value: x = (SELECT ...)";
            return fail_at(test.location, message, help);
        }
        if let Some(operand) = &test.operand {
            let condition = test.matches(operand, &subquery)?;
            subquery.on.push(condition);
        }
        let join_type = if test.is_negated { JoinType::Anti } else { JoinType::Semi };
        Ok(join_subquery(relation, subquery, join_type))
    }
}

/// Joins a relation with a subquery on its correlated conditions.
pub(super) fn join_subquery(left: Relation, right: Subquery, join_type: JoinType) -> Relation {
    let width = left.width();
    let on = right.on.iter().map(|condition| {
        condition.transform(&|node, ty| match node {
            Node::Outer(at) => Some(Expression::column(*at, ty)),
            Node::Column(at) => Some(Expression::column(width + at, ty)),
            _ => None,
        })
    });
    let on = on.flat_map(Expression::conjuncts).collect();
    let mut columns = left.columns.clone();
    if join_type.has_right_columns() {
        columns.extend(right.relation.columns.clone());
    }
    let is_correlated = right.is_correlated;
    let operator = Operator::Join {
        join_type,
        on,
        as_of: None,
        is_correlated,
        ttl: [None; 2],
        read: Vec::new(),
        location: 0..0,
    };
    Relation { operator, inputs: vec![left, right.relation], columns }
}

/// Splits an `=` between the outer query and the subquery into its (outer, inner) operands.
pub(super) fn split_correlation(condition: &Expression) -> Option<(&Expression, &Expression)> {
    let Node::Call(EQUAL, args) = &condition.node else { return None };
    let is_outer = |expr: &Expression| !expr.reads_column(&|_| true);
    let both = [(&args[0], &args[1]), (&args[1], &args[0])];
    both.into_iter().find(|(outer, inner)| is_outer(outer) && !inner.is_correlated())
}
