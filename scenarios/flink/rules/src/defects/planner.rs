//! Valid queries on which Flink's planner fails.

use stormglass_sql::FlinkVersion;
use stormglass_sql::relation::{Operator, Relation};
use stormglass_sql_functions::aggregate::Aggregate;
use stormglass_sql_operators::stateless::Step;

use super::site::Site;
use super::{DefectEffect, DefectKind, WRONG_ROWS};

const REFUSAL: DefectKind = DefectKind { effect: DefectEffect::Refusal, ..WRONG_ROWS };

pub(super) const DEFECTS: &[DefectKind] = &[
    DefectKind {
        name: "qualify-six-columns",
        release: FlinkVersion::V2_3,
        error: "cannot be cast to class java.lang.Comparable",
        message: "the planner fails with a ClassCastException on QUALIFY with six or more \
                  selected columns",
        remedy: "select the row number too, and name its column in QUALIFY",
        // Calcite's `FlatLists` takes a list of more than six expressions to be comparable.
        is_at: |site| {
            let mut clauses = site.script.qualify_clauses.iter();
            clauses.any(|(clause, width)| *width >= 6 && clause.contains(&site.location().start))
        },
        ..REFUSAL
    },
    DefectKind {
        name: "correlated-beside-lateral",
        error: "unexpected correlate variable",
        message: "the planner fails on a correlated subquery together with FOR SYSTEM_TIME AS OF \
                  or UNNEST",
        remedy: "write the subquery as a join, or as IN without columns of the outer query",
        is_at: cannot_decorrelate,
        ..REFUSAL
    },
    DefectKind {
        name: "hop-distinct",
        error: "does not support retraction",
        message: "the planner fails on SUM(DISTINCT ..) and LISTAGG(DISTINCT ..) in HOP",
        remedy: "write GROUP BY HOP(time, slide, size)",
        is_at: retracts_distinct_values,
        ..REFUSAL
    },
];

/// Flink rewrites `IN` and `EXISTS` one by one, and other subqueries for the whole query at once.
/// Both give up at a correlation that has to stay.
fn cannot_decorrelate(site: &Site<'_>) -> bool {
    let Operator::Join { join_type, is_correlated: true, .. } = site.part.operator else {
        return false;
    };
    let stays_correlated = |part: &Relation| match &part.operator {
        Operator::Step(Step::Unnest(unnest)) => unnest.collection.reads_column(&|_| true),
        Operator::Join { as_of: Some(_), .. } | Operator::LookupJoin { .. } => true,
        _ => false,
    };
    let scope = if join_type.has_right_columns() { &site.insert.relation } else { site.part };
    scope.any(&stays_correlated)
}

/// `AggregateUtil` takes the row count that `HOP` needs for a sign of retractions.
fn retracts_distinct_values(site: &Site<'_>) -> bool {
    let cannot_retract = |function| matches!(function, Aggregate::Sum | Aggregate::ListAgg);
    site.sliced_windows().is_some_and(|hop| !hop.is_cumulative && hop.step != hop.size)
        && site.calls().iter().any(|(_, call)| call.distinct && cannot_retract(call.function))
        && site.only_inserts()
        && site.input(0).only_inserts()
}
