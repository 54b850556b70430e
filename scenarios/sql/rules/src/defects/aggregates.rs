//! Known Flink defects in aggregations.
//!
//! Each entry's `is_at` tests whether the defect can occur at a *site*, which is one operator of a
//! query (`site.part`). If the job's input is known, many tests also check that its rows trigger
//! the defect.

use std::collections::BTreeMap;

use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sim::sorted::SortedMap;
use stormglass_sql_functions::aggregate::{Aggregate, AggregateCall};
use stormglass_sql_functions::cast::to_float;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_operators::join::JoinType;
use stormglass_sql_operators::sort::{Order, compare_rows};
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::relation::upsert_keys::{is_constant, projection, source_column};
use stormglass_sql_plan::relation::{Operator, Relation};
use stormglass_sql_plan::{ChangelogMode, FlinkVersion, SqlType};

use super::kind::{DefectEffect, DefectKind, WRONG_ROWS};
use super::rankings::is_taken_for_first_row;
use super::site::{Site, pick};

const NO_SPLIT: &str = "turn 'table.optimizer.distinct-agg.split.enabled' off";

pub(super) const DEFECTS: &[DefectKind] = &[
    DefectKind {
        name: "min-max-without-retraction",
        message: "MIN and MAX keep the values of retracted rows after an outer join of \
                  append-only tables, and in 2.3 after a top-1 or an OVER not ordered by time",
        remedy: "find the value with ROW_NUMBER",
        is_at: keeps_retracted_extreme,
        ..WRONG_ROWS
    },
    DefectKind {
        name: "collect-zero-count",
        message: "with mini-batch, COLLECT keeps a retracted value with a count of 0",
        remedy: "SET 'table.optimizer.agg-phase-strategy' = 'ONE_PHASE'",
        is_at: merges_retractions,
        ..WRONG_ROWS
    },
    DefectKind {
        name: "variance-after-retraction",
        release: FlinkVersion::V2_3,
        message: "after retractions, a variance or standard deviation of equal values can be null",
        remedy: "compute it from SUM and COUNT",
        is_at: rounds_below_zero,
        ..WRONG_ROWS
    },
    DefectKind {
        name: "variance-not-null",
        message: "VAR_SAMP and STDDEV_SAMP of one row are -1 if their argument is NOT NULL",
        remedy: "make the argument nullable, for example with NULLIF",
        is_at: hides_null_variance,
        ..WRONG_ROWS
    },
    DefectKind {
        name: "sum-after-overflow",
        message: "a SUM of decimals becomes null on overflow, and then starts again",
        remedy: "cast the values to a DECIMAL with a smaller scale",
        is_at: overflows,
        ..WRONG_ROWS
    },
    DefectKind {
        name: "over-by-value-copies",
        release: FlinkVersion::V2_3,
        message: "an OVER not ordered by time drops all copies of a row if one is retracted",
        remedy: "select a unique key of the rows, too",
        is_at: retracts_one_copy,
        ..WRONG_ROWS
    },
    DefectKind {
        name: "over-by-value-distinct",
        effect: DefectEffect::Failure,
        release: FlinkVersion::V2_3,
        message: "DISTINCT in an OVER not ordered by time fails the job at the first out-of-order \
                  row",
        remedy: "sort by event time",
        is_at: |site| {
            matches!(site.part.operator, Operator::Over { .. })
                && site.calls().iter().any(|(_, call)| call.distinct)
                && site.updates()
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "split-last-value",
        message: "if an aggregate with DISTINCT is split, LAST_VALUE ignores a value that it has \
                  seen before; with a time to live, FIRST_VALUE drops a value that repeats",
        remedy: NO_SPLIT,
        is_at: |site| {
            let repeats = site.insert.settings.state_ttl.is_some();
            is_split(site)
                && site.calls().iter().any(|(_, call)| {
                    call.function == Aggregate::LastValue
                        || repeats && call.function == Aggregate::FirstValue
                })
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "split-null-result",
        effect: DefectEffect::Failure,
        message: "if an aggregate with DISTINCT is split, MIN or MAX of a NOT NULL time is null \
                  at first, which fails a sink from CREATE TABLE AS",
        remedy: NO_SPLIT,
        is_at: writes_partial_result,
        ..WRONG_ROWS
    },
    DefectKind {
        name: "set-operation-columns",
        message: "EXCEPT ALL and INTERSECT ALL compare only the columns that the outer query \
                  selects",
        remedy: "keep all their columns up to the sink, or remove ALL",
        is_at: projects_before_comparing,
        ..WRONG_ROWS
    },
];

/// How a column changes although Flink assumes that it is constant.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Drift {
    Constant,
    /// Only nulls are replaced, which `MIN` and `MAX` ignore.
    FromNull,
    Any,
}

/// Returns the drift of an expression, given the drifts of its input columns.
fn drift_of(expr: &Expression, columns: &[Drift]) -> Drift {
    let Node::Call(operation, args) = &expr.node else {
        return expr.as_column().map_or(Drift::Constant, |at| columns[at]);
    };
    match (args.iter().map(|arg| drift_of(arg, columns)).max(), operation) {
        (None | Some(Drift::Constant), _) => Drift::Constant,
        (Some(drift), Operation::Arithmetic(_) | Operation::Cast { .. }) => drift,
        (Some(drift), Operation::Function(function)) if function.is_strict() => drift,
        _ => Drift::Any,
    }
}

/// Returns how each column really changes, if Flink's `FlinkRelMdModifiedMonotonicity` considers
/// all of them constant. Returns `None` otherwise.
fn unnoticed_drifts(site: &Site<'_>) -> Option<Vec<Drift>> {
    let for_all_columns = |drift| Some(vec![drift; site.part.width()]);
    if let Some(table) = site.table() {
        return for_all_columns(Drift::Constant).filter(|_| table.mode == ChangelogMode::Insert);
    }
    if let Operator::Over { partition, .. } = &site.part.operator {
        let stable = if site.input(0).updates() { 0 } else { site.part.inputs[0].width() };
        let is_final = !site.updates();
        let drift = |at| match is_final || at < stable || partition.contains(&at) {
            true => Drift::Constant,
            false => Drift::Any,
        };
        return Some((0..site.part.width()).map(drift).collect());
    }
    let inputs = (0..site.part.inputs.len()).map(|side| unnoticed_drifts(&site.input(side)));
    let mut inputs = inputs.collect::<Option<Vec<_>>>()?;
    if let Some(row) = projection(site.part) {
        return Some(row.iter().map(|expr| drift_of(expr, &inputs[0])).collect());
    }
    let columns = 0..site.part.width();
    match &site.part.operator {
        Operator::Step(Step::Filter(condition))
            if drift_of(condition, &inputs[0]) == Drift::Any =>
        {
            for_all_columns(Drift::Any)
        }
        Operator::Step(Step::Windows(..)) | Operator::Join { join_type: JoinType::Anti, .. } => {
            None
        }
        Operator::Step(_) | Operator::LookupJoin { .. } => {
            Some(columns.map(|at| *inputs[0].get(at).unwrap_or(&Drift::Constant)).collect())
        }
        Operator::Union => columns.map(|at| inputs.iter().map(|input| input[at]).max()).collect(),
        Operator::Group { keys, calls, .. } if calls.is_empty() => {
            Some(keys.iter().map(|at| inputs[0][*at]).collect())
        }
        Operator::Join { join_type, .. } => {
            for side in (0..2).filter(|side| join_type.keeps(1 - side) && site.updates()) {
                inputs[side].iter_mut().for_each(|drift| *drift = Drift::FromNull.max(*drift));
            }
            Some(inputs.concat()[columns].to_vec())
        }
        Operator::Rank { partition, .. } if is_taken_for_first_row(site) => {
            // The top-1 has its own warning if it emits no retractions at all.
            let retracts = site.insert.settings.mini_batch().is_some() || site.input(0).updates();
            let drift = |at| if partition.contains(&at) { inputs[0][at] } else { Drift::Any };
            retracts.then(|| columns.map(drift).collect())
        }
        _ => None,
    }
}

/// Whether Flink assumes that all columns are constant, although some are not.
pub(super) fn has_unnoticed_changes(site: &Site<'_>) -> bool {
    unnoticed_drifts(site).is_some_and(|drifts| drifts.contains(&Drift::Any))
}

/// Whether `MIN` or `MAX` reads a column that Flink wrongly considers constant, and its result can
/// have to fall back to a less extreme value.
fn keeps_retracted_extreme(site: &Site<'_>) -> bool {
    let Operator::Group { keys, .. } = &site.part.operator else { return false };
    let mut calls = site.calls();
    calls.retain(|(_, call)| matches!(call.function, Aggregate::Minimum | Aggregate::Maximum));
    let Some(drifts) = calls.first().and_then(|_| unnoticed_drifts(&site.input(0))) else {
        return false;
    };
    let changes_group = keys.iter().any(|at| drifts[*at] != Drift::Constant);
    calls.into_iter().any(|(column, call)| {
        let descending = call.function == Aggregate::Maximum;
        let order = Order { column, ty: call.ty, descending, nulls_first: false };
        (changes_group || call.expressions().any(|expr| drift_of(expr, &drifts) == Drift::Any))
            && site.updates()
            && can_fall_back(site, keys.len(), &[order])
    })
}

/// Whether, after some input step, the latest result of a group sorts behind an earlier result of
/// that group in `order`. True if the rows are unknown.
fn can_fall_back(site: &Site<'_>, key_width: usize, order: &[Order]) -> bool {
    let Some(changes) = site.changes() else { return true };
    // The best and the latest row of each group.
    let mut groups = SortedMap::<&[Value], [&[Value]; 2]>::new();
    changes.chunk_by(|a, b| a.step == b.step).any(|step| {
        for change in step {
            let (key, row) = (&change.row[..key_width], &change.row[..]);
            let best = groups.remove(&key).map_or(row, |[best, _]| best);
            if change.kind != RowKind::Delete {
                let is_better = compare_rows(order, row, best).is_lt();
                groups.insert(key, [if is_better { row } else { best }, row]);
            }
        }
        groups.values().any(|[best, latest]| compare_rows(order, best, latest).is_lt())
    })
}

/// Whether a two-phase mini-batch aggregate computes `COLLECT` over input with retractions.
///
/// `CollectAggFunction.merge` adds the counts of the local phase, and removes no entry.
fn merges_retractions(site: &Site<'_>) -> bool {
    let (settings, calls) = (&site.insert.settings, site.calls());
    let is_collected = |call: &AggregateCall| call.function == Aggregate::Collect && !call.distinct;
    settings.mini_batch().is_some()
        && !settings.is_one_phase
        && calls.iter().any(|(_, call)| is_collected(call))
        && calls.iter().all(|(_, call)| is_collected(call) || call.can_merge())
        && site.input(0).can_retract()
}

/// Whether a `SUM` of wide decimals turns null in the known rows. Hardly any sum overflows, so
/// unknown rows raise no warning.
fn overflows(site: &Site<'_>) -> bool {
    site.calls().into_iter().any(|(at, call)| {
        call.function == Aggregate::Sum
            && matches!(call.args[0].ty, SqlType::Decimal(30.., _))
            && site.changes().unwrap_or_default().windows(2).any(|pair| {
                pair[0].kind == RowKind::UpdateBefore
                    && pair[0].row[at] != Value::Null
                    && pair[1].row[at] == Value::Null
            })
            && !site.input(0).can_retract()
    })
}

/// Whether `SplitAggregateRule` computes each call in buckets of its argument first.
fn is_split(site: &Site<'_>) -> bool {
    matches!(site.part.operator, Operator::Group { .. })
        && site.sets("table.optimizer.distinct-agg.split.enabled", "true")
        && site.calls().iter().any(|(_, call)| call.distinct)
        && !site.calls().iter().any(|(_, call)| call.function.collects())
        && site.updates()
}

/// Whether a split aggregate without mini-batch writes a timestamp, computed from a `NOT NULL`
/// argument, to the sink.
fn writes_partial_result(site: &Site<'_>) -> bool {
    let query = &site.insert.relation;
    let is_written = |column| {
        let mut sources = (0..query.width()).flat_map(|at| query.lineage(at));
        sources.any(|(part, at)| std::ptr::eq(part, site.part) && at == column)
    };
    is_split(site)
        && site.insert.settings.mini_batch().is_none()
        && site.insert.target.is_some()
        && site.calls().into_iter().any(|(at, call)| {
            call.ty.is_timestamp() && site.input(0).is_not_null(&call.args[0]) && is_written(at)
        })
}

/// Returns the columns of a chain of projections and filters, over those of the operator below.
fn composed(part: &Relation) -> Vec<Expression> {
    match (projection(part), &part.operator) {
        (Some(row), _) => {
            let input = composed(&part.inputs[0]);
            row.iter().map(|expr| expr.substitute(&input)).collect()
        }
        (_, Operator::Step(Step::Filter(_))) => composed(&part.inputs[0]),
        _ => Expression::columns(&part.columns),
    }
}

/// Whether a projection above `EXCEPT ALL` or `INTERSECT ALL` drops a column that tells two rows
/// apart.
///
/// Flink moves a projection below each set operation with `ALL`, which is right only for a union.
fn projects_before_comparing(site: &Site<'_>) -> bool {
    let Some(counts) = site.multiset_counts() else { return false };
    let Operator::Group { keys, .. } = &counts.part.operator else { return false };
    let row = composed(site.part);
    let selected = Vec::from_iter(site.needed.iter().map(|at| &row[*at]));
    let mut seen = SortedMap::new();
    !(0..keys.len()).all(|at| selected.iter().any(|expr| source_column(expr) == Some(at)))
        && counts.can_emit(|change| {
            let projected = Vec::from_iter(selected.iter().flat_map(|expr| expr.eval(&change.row)));
            let whole = &change.row[..keys.len()];
            seen.insert(projected, whole.to_vec()).is_some_and(|other| other != whole)
        })
}

/// Whether a sample variance should be null although its type is `NOT NULL`. With `GROUP BY`, Flink
/// gives the result the nullability of the argument.
fn hides_null_variance(site: &Site<'_>) -> bool {
    let Operator::Group { keys, .. } = &site.part.operator else { return false };
    site.calls().into_iter().any(|(at, call)| {
        matches!(call.function, Aggregate::Variance { sample: true, .. })
            && !keys.iter().all(|key| is_constant(&site.part.inputs[0], *key))
            && call.filter.is_none()
            && site.input(0).is_not_null(&call.args[0])
            && site.can_emit(|change| change.row[at] == Value::Null)
    })
}

/// Replays Welford's algorithm on the input to find a negative sum of squares.
///
/// `WelfordM2AggFunction` returns null if a retraction rounds its sum of squares below 0.
fn rounds_below_zero(site: &Site<'_>) -> bool {
    let Operator::Group { keys, .. } = &site.part.operator else { return false };
    site.calls().into_iter().any(|(_, call)| {
        let mut groups = BTreeMap::<Vec<Value>, [f64; 3]>::new();
        matches!(call.function, Aggregate::Variance { .. })
            && site.input(0).updates()
            && site.input(0).can_emit(|change| {
                let value = match call.args[0].eval(&change.row) {
                    Ok(Value::Null) | Err(_) => return false,
                    Ok(value) => to_float(&value, call.args[0].ty),
                };
                let [count, mean, squares] = groups.entry(pick(&change.row, keys)).or_default();
                let weight = if change.kind.adds() { 1.0 } else { -1.0 };
                let distance = weight * (value - *mean);
                *count += weight;
                *mean = if *count > 0.0 { *mean + distance / *count } else { 0.0 };
                *squares = if *count > 0.0 { *squares + distance * (value - *mean) } else { 0.0 };
                *squares < 0.0
            })
    })
}

/// Whether the input of a `RANGE` frame can retract one of several equal rows.
///
/// `NonTimeRangeUnboundedPrecedingFunction` skips each row that equals the retracted one.
fn retracts_one_copy(site: &Site<'_>) -> bool {
    let Operator::Over { frame, .. } = &site.part.operator else { return false };
    let (input, mut copies) = (site.input(0), SortedMap::new());
    !frame.by_rows
        && !site.calls().is_empty()
        && input.updates()
        && !site.sound_keys().of(input.part).iter().any(|key| key.is_subset(&input.needed))
        && input.can_emit(|change| {
            let row = pick(&change.row, &input.needed);
            let before: i64 = copies.get(&row).copied().unwrap_or(0);
            copies.insert(row, before + if change.kind.adds() { 1 } else { -1 });
            !change.kind.adds() && before > 1
        })
}
