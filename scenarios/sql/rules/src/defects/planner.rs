//! Valid queries on which Flink's planner fails.
//!
//! Each entry's `is_at` tests whether the defect can occur at a *site*, which is one operator of a
//! query (`site.part`). `error` is a part of Flink's error message.

use stormglass_sql_functions::aggregate::Aggregate;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::FlinkVersion;
use stormglass_sql_plan::relation::upsert_keys::ColumnSet;
use stormglass_sql_plan::relation::{Operator, Relation};

use super::kind::{DefectEffect, DefectKind, WRONG_ROWS};
use super::site::Site;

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
    DefectKind {
        name: "window-of-window-time",
        error: "getWindowColumns",
        message: "the planner fails on a window aggregate over the rows of another window function",
        remedy: "write the outer window as GROUP BY TUMBLE(time, size), HOP or SESSION",
        is_at: aggregates_windowed_rows,
        ..REFUSAL
    },
    DefectKind {
        name: "row-number-condition",
        error: "can only be ordered",
        message: "the planner does not recognize a top-N if a later condition on its row number \
                  is not a bound",
        remedy: "compare the row number only with constants, by <, <=, =, >= or >",
        is_at: filters_row_number,
        ..REFUSAL
    },
    DefectKind {
        name: "session-key-twice",
        error: "IllegalArgumentException",
        message: "the planner fails if the key of SESSION is selected twice before a join, or \
                  after EXCEPT ALL or INTERSECT ALL",
        remedy: "select the key once",
        is_at: |site| match site.part.operator {
            Operator::Join { .. } => (0..2).map(|side| site.input(side)).any(|input| {
                input.part.windowing(&site.script.job.tables).is_some()
                    && repeats_session_key(&input)
            }),
            _ => site.multiset_counts().is_some() && repeats_session_key(site),
        },
        ..REFUSAL
    },
];

/// Whether a correlated subquery meets a temporal join, a look-up join or `UNNEST`.
///
/// Flink rewrites `IN` and `EXISTS` without `OR` one by one, and other subqueries for the whole
/// query at once. Both give up at a correlation that has to stay.
fn cannot_decorrelate(site: &Site<'_>) -> bool {
    let Operator::Join { join_type, is_correlated: true, .. } = site.part.operator else {
        return false;
    };
    let stays_correlated = |part: &Relation| match &part.operator {
        Operator::Step(Step::Unnest(unnest)) => unnest.collection.reads_column(&|_| true),
        Operator::Join { as_of: Some(_), .. } | Operator::LookupJoin { .. } => true,
        _ => false,
    };
    let is_or = |part: &Expression| {
        matches!(part.node, Node::Call(Operation::Or | Operation::IsDistinct, _))
    };
    let has_or = site.expressions().iter().any(|condition| condition.any_part(&is_or));
    let scope =
        if join_type.has_right_columns() || has_or { &site.insert.relation } else { site.part };
    scope.any(&stays_correlated)
}

/// Whether an append-only `HOP` aggregate has a `SUM` or `LISTAGG` with `DISTINCT`.
///
/// `AggregateUtil` mistakes the row count that `HOP` needs for a sign of retractions.
fn retracts_distinct_values(site: &Site<'_>) -> bool {
    let cannot_retract = |function| matches!(function, Aggregate::Sum | Aggregate::ListAgg);
    site.sliced_windows().is_some_and(|hop| !hop.is_cumulative && hop.step != hop.size)
        && site.calls().iter().any(|(_, call)| call.distinct && cannot_retract(call.function))
        && site.only_inserts()
        && site.input(0).only_inserts()
}

/// Whether a window aggregate reads the rows of another window function without using both of its
/// bounds.
///
/// `PullUpWindowTableFunctionIntoWindowAggregateRule` matches a second time, and then expects the
/// bounds of the inner windows.
fn aggregates_windowed_rows(site: &Site<'_>) -> bool {
    let is_function = |site: &Site<'_>| match &site.part.operator {
        Operator::Step(Step::Windows(_, windows)) => !windows.in_group_by,
        other => matches!(other, Operator::Sessions { in_group_by: false, .. }),
    };
    if !matches!(site.part.operator, Operator::Group { .. }) || !is_function(&site.below()) {
        return false;
    }
    // A window function appends `window_start`, `window_end` and `window_time`, so the bounds are
    // the third and second columns from the end.
    let inner = site.below().below();
    is_function(&inner)
        && ![3, 2].iter().all(|back| inner.needed.contains(&(inner.part.width() - back)))
        && site.only_inserts()
}

/// Whether a filter above a top-N has a condition on the row number that is not a simple bound.
///
/// Flink merges the filters first. It then plans an `OVER`, which takes one ascending sort key.
fn filters_row_number(site: &Site<'_>) -> bool {
    let Operator::Step(Step::Filter(condition)) = &site.part.operator else { return false };
    let ranking = site.below().part;
    let Operator::Rank { order, from, to, .. } = &ranking.operator else { return false };
    let is_number = |at| {
        let mut copies = site.part.lineage(at);
        copies.any(|(part, at)| std::ptr::eq(part, ranking) && at + 1 == part.width())
    };
    // `holds` gives the result for less, equal and greater, so the excluded comparison is `<>`.
    let is_harmless = |conjunct: &Expression| match &conjunct.node {
        Node::Call(Operation::Compare(holds), args) if *holds != [true, false, true] => {
            args.iter().any(|arg| arg.as_literal().is_some())
                && args.iter().any(|arg| arg.as_column().is_some())
        }
        Node::Call(Operation::Not, args) => {
            matches!(args[0].node, Node::Call(Operation::IsNull, _))
        }
        _ => false,
    };
    let mut conjuncts = condition.clone().conjuncts().into_iter();
    from < to
        && !matches!(order[..], [sort_key] if !sort_key.descending)
        && conjuncts.any(|conjunct| conjunct.reads_column(&is_number) && !is_harmless(&conjunct))
        && !site.insert.settings.is_batch
}

/// Whether two needed columns are copies of the same `SESSION` partition key.
/// `FlinkRelMdWindowProperties` asserts that a projection has each such key once.
fn repeats_session_key(site: &Site<'_>) -> bool {
    let mut keys = ColumnSet::new();
    site.needed.iter().any(|column| {
        let key = site.part.lineage(*column).find(|(part, at)| match &part.operator {
            Operator::Sessions { partition, in_group_by: false, .. } => partition.contains(at),
            _ => false,
        });
        key.is_some_and(|(_, at)| !keys.insert(at))
    })
}
