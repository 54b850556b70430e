//! Known Flink defects in joins.
//!
//! Each entry's `is_at` tests whether the defect can occur at a *site*, which is one operator of a
//! query (`site.part`). If the job's input is known, many tests also check that its rows trigger
//! the defect. `site.omits_before` means that Flink drops the `-U` rows there, because the sink
//! takes upserts.

use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sim::sorted::SortedMap;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_operators::join::JoinType;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::FlinkVersion;
use stormglass_sql_plan::relation::{Operator, Relation, as_equi_join};

use super::input::TimedChange;
use super::kind::{DefectKind, WRONG_ROWS};
use super::site::{Site, pick};

const HIDE_KEY: &str = "hide the key from the planner, as in CONCAT(id, ''), so that the sink \
                        gets a materializer";

pub(super) const DEFECTS: &[DefectKind] = &[
    DefectKind {
        name: "outer-join-upserts",
        issue: Some("FLINK-40681"),
        message: "if a row on the inner side of an outer join is updated and later deleted, an \
                  upsert sink loses the outer row",
        remedy: HIDE_KEY,
        is_at: |site| {
            site.omits_before && padded_sides(site).any(|side| can_delete(&site.input(side)))
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "semi-join-upserts",
        message: "if a row of the subquery of IN or EXISTS is updated and later deleted, an upsert \
                  sink misses the delete",
        remedy: HIDE_KEY,
        is_at: |site| {
            let Operator::Join { join_type, .. } = site.part.operator else { return false };
            site.omits_before && !join_type.has_right_columns() && can_delete(&site.input(1))
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "join-condition-upserts",
        issue: Some("FLINK-38579"),
        message: "if an update or a tombstone makes the condition of a join false, the old row \
                  stays in an upsert sink",
        remedy: HIDE_KEY,
        is_at: |site| {
            let loses_match = |side| can_change_match(site, side) || can_delete(&site.input(side));
            site.omits_before && (0..2).any(|side| has_condition(site, side) && loses_match(side))
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "lookup-join-upserts",
        message: "if an update finds no row in a look-up, or WHERE rejects it, the old row stays \
                  in an upsert sink",
        remedy: HIDE_KEY,
        is_at: lookup_needs_old_rows,
        ..WRONG_ROWS
    },
    DefectKind {
        name: "mini-batch-outer-join",
        message: "if an update changes whether the condition of an outer join holds, the row with \
                  nulls is neither deleted nor inserted",
        remedy: "turn mini-batch off",
        // `MiniBatchStreamingJoinOperator` assumes that both versions have the same matches.
        is_at: |site| {
            site.insert.settings.mini_batch().is_some()
                && !is_multi_join(site)
                && padded_sides(site)
                    .any(|side| has_condition(site, side) && can_change_match(site, side))
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "temporal-join-null-key",
        message: "in a temporal join, a null key matches the version with a null key",
        remedy: "remove null keys from the versions with WHERE, before ROW_NUMBER",
        is_at: matches_null_keys,
        ..WRONG_ROWS
    },
    DefectKind {
        name: "temporal-join-extra-key",
        message: "a temporal join with an equality besides the key can find a replaced version",
        remedy: "write that equality as a >= b AND a <= b",
        is_at: splits_versions,
        ..WRONG_ROWS
    },
    DefectKind {
        name: "multi-join-of-windows",
        release: FlinkVersion::V2_3,
        message: "a multi-join turns a window join into a regular one, which accepts late rows, \
                  emits at once and keeps all rows",
        remedy: "turn 'table.optimizer.multi-join.enabled' off",
        is_at: |site| is_multi_join(site) && is_window_join(site),
        ..WRONG_ROWS
    },
    DefectKind {
        name: "multi-join-mix-up",
        release: FlinkVersion::V2_3,
        message: "the planner confuses two multi-joins whose columns have the same types, and \
                  uses the rows of one for both",
        remedy: "turn 'table.optimizer.multi-join.enabled' off",
        is_at: has_join_of_same_type,
        ..WRONG_ROWS
    },
    DefectKind {
        name: "join-of-window-top-n",
        message: "a regular join keeps one row of a window top-N for each partition and rank, \
                  whatever its window",
        remedy: "write the top-N to a table first, and join that",
        is_at: stores_by_key_without_window,
        ..WRONG_ROWS
    },
    DefectKind {
        name: "subquery-null-match",
        message: "if EXISTS reads an outer column in OR or IS NOT DISTINCT FROM, a row with a null \
                  in that column has no match",
        remedy: "replace the nulls first, with COALESCE",
        is_at: misses_match_of_null,
        ..WRONG_ROWS
    },
];

/// Whether an outer row with a null can match a correlated subquery.
///
/// With `OR`, Flink computes a subquery for the distinct outer values, and joins these back by `=`.
fn misses_match_of_null(site: &Site<'_>) -> bool {
    let Operator::Join {
        join_type: JoinType::Semi | JoinType::Anti, on, is_correlated: true, ..
    } = &site.part.operator
    else {
        return false;
    };
    let outer = site.input(0);
    let can_match_null = |column: &usize| {
        let is_column = |at: usize| at == *column;
        let reads_in_or = |part: &Expression| {
            matches!(part.node, Node::Call(Operation::Or | Operation::IsDistinct, _))
                && part.reads_column(&is_column)
        };
        on.iter().any(|condition| condition.any_part(&reads_in_or))
            && !on.iter().any(|condition| condition.cannot_be(true, &is_column))
            && !outer.is_not_null(&Expression::column(*column, outer.part.columns[*column].ty))
            && !rejects_null(&outer, *column)
    };
    (0..outer.part.width()).filter(can_match_null).any(|column| {
        let Some(others) = site.input(1).changes() else { return true };
        outer.can_emit(|change| {
            change.row[column] == Value::Null
                && others.iter().any(|other| {
                    let joined = [&change.row[..], &other.row[..]].concat();
                    on.iter().all(|condition| condition.holds(&joined).unwrap_or(false))
                })
        })
    })
}

/// Returns the sides of a join that can be padded with nulls.
fn padded_sides(site: &Site<'_>) -> impl Iterator<Item = usize> {
    (0..2).filter(|side| match site.part.operator {
        Operator::Join { join_type, as_of: None, .. } => join_type.keeps(1 - side),
        _ => false,
    })
}

fn can_delete(site: &Site<'_>) -> bool {
    site.traits().is_some_and(|traits| traits.has_updates && traits.has_deletes)
        && site.can_emit(|change| change.kind == RowKind::Delete)
}

/// Whether a join has a non-equi condition that reads `side` and cannot be pushed below the join.
fn has_condition(site: &Site<'_>, side: usize) -> bool {
    let Operator::Join { join_type, on, .. } = &site.part.operator else { return false };
    let width = site.part.inputs[0].width();
    on.iter().any(|condition| {
        let reads = |side| condition.reads_column(&|at| usize::from(at >= width) == side);
        as_equi_join(condition, width).is_none()
            && reads(side)
            && (reads(1 - side) || join_type.keeps(side))
    })
}

/// Whether two versions of a row of one side can differ in the rows that they match.
fn can_change_match(site: &Site<'_>, side: usize) -> bool {
    let (input, on) = (site.input(side), site.expressions());
    let key = site.flink_keys().of(input.part).into_iter().next();
    let Some(key) = key.filter(|_| input.updates()) else { return false };
    let Some(other_side) = site.input(1 - side).changes() else { return true };
    let matches = |row: &[Value], other: &TimedChange| {
        let joined = if side == 0 { [row, &other.row[..]] } else { [&other.row[..], row] }.concat();
        on.iter().all(|condition| condition.holds(&joined).unwrap_or(false))
    };
    can_replace(&input, &|row| pick(row, &key), &|old, new| {
        other_side.iter().any(|other| matches(old, other) != matches(new, other))
    })
}

/// Whether a row can be followed by one with the same `key` that `differs` from it.
fn can_replace(
    site: &Site<'_>,
    key: &dyn Fn(&[Value]) -> Vec<Value>,
    differs: &dyn Fn(&[Value], &[Value]) -> bool,
) -> bool {
    let mut latest = SortedMap::new();
    site.can_emit(|TimedChange { kind, row, .. }| {
        kind.adds() && latest.insert(key(row), row.clone()).is_some_and(|old| differs(&old, row))
    })
}

/// Whether Flink drops `-U` rows at a look-up join, or at a filter above one, although the result
/// depends on them.
fn lookup_needs_old_rows(site: &Site<'_>) -> bool {
    let lookup = match site.part.operator {
        Operator::Step(Step::Filter(_)) => &site.input(0),
        _ => site,
    };
    site.omits_before
        && matches!(lookup.part.operator, Operator::LookupJoin { .. })
        && !site.sound_keys().can_omit_update_before(site.part)
        && site.sound_keys().can_omit_update_before(&site.part.inputs[0])
        && lookup.input(0).can_retract()
}

/// Whether both sides of a temporal join can have a null in the same join key.
///
/// `TemporalRowTimeJoinOperator` lacks the filter for null keys that the other joins have.
fn matches_null_keys(site: &Site<'_>) -> bool {
    let Operator::Join { on, as_of: Some(_), .. } = &site.part.operator else { return false };
    let can_be_null = |side: Site<'_>, key: &Expression| {
        !side.is_not_null(key)
            && !key.as_column().is_some_and(|at| rejects_null(&side, at))
            && side.can_emit(|change| matches!(key.eval(&change.row), Ok(Value::Null)))
    };
    let mut keys = on.iter().filter_map(|on| as_equi_join(on, site.part.inputs[0].width()));
    keys.any(|(left, right, is_null_safe)| {
        !is_null_safe && can_be_null(site.input(1), &right) && can_be_null(site.input(0), &left)
    })
}

/// Whether a filter has removed the rows with a null in a column.
fn rejects_null(site: &Site<'_>, column: usize) -> bool {
    let below = |at: usize| at < site.part.inputs[0].width() && rejects_null(&site.input(0), at);
    match &site.part.operator {
        Operator::Step(Step::Project(row)) => row[column].as_column().is_some_and(below),
        Operator::Step(Step::Filter(test)) if test.cannot_be(true, &|at| at == column) => true,
        Operator::Step(_) | Operator::Rank { .. } => below(column),
        _ => false,
    }
}

/// Whether two versions of a key can differ in another equality of a temporal join.
///
/// Flink stores versions by all equalities, so a new version does not replace one that differs.
fn splits_versions(site: &Site<'_>) -> bool {
    let Operator::Join { on, as_of: Some(as_of), .. } = &site.part.operator else { return false };
    let [keys, other_equalities] = [true, false].map(|is_key| {
        let chosen = (0..on.len()).filter(|at| as_of.keys.contains(at) == is_key);
        let sides = chosen.filter_map(|at| as_equi_join(&on[at], site.part.inputs[0].width()));
        Vec::from_iter(sides.map(|(_, right, _)| right))
    });
    let values = |exprs: &[Expression], row: &[Value]| {
        Vec::from_iter(exprs.iter().flat_map(|expr| expr.eval(row)))
    };
    let differs = |old: &[Value], new: &[Value]| {
        values(&other_equalities, old) != values(&other_equalities, new)
    };
    !other_equalities.is_empty() && can_replace(&site.input(1), &|row| values(&keys, row), &differs)
}

fn is_window_join(site: &Site<'_>) -> bool {
    site.part.windowing(&site.script.job.tables).is_some() && site.only_inserts()
}

/// Whether Flink plans this join as part of a multi-join.
fn is_multi_join(site: &Site<'_>) -> bool {
    use JoinType::{Inner, Left, Right};
    matches!(site.part.operator, Operator::Join { join_type: Inner | Left | Right, .. })
        && site.script.job.version != FlinkVersion::V1_20
        && site.sets("table.optimizer.multi-join.enabled", "true")
        && site.traits().is_some_and(|traits| !traits.follows_watermark || is_window_join(site))
}

/// Whether another multi-join of the query has the same column types.
///
/// `FlinkLogicalMultiJoin` has neither inputs nor conditions in its digest, only its row type.
fn has_join_of_same_type(site: &Site<'_>) -> bool {
    let types = |join: &Site<'_>| {
        let of_side =
            |side: Site<'_>| Vec::from_iter(side.needed.iter().map(|at| side.part.columns[*at].ty));
        [of_side(join.input(0)), of_side(join.input(1))].concat()
    };
    if !is_multi_join(site) {
        return false;
    }
    // When Flink compares the digests, it may have pruned only the columns that the projection
    // directly above a join drops. Try that row type too.
    let mut joins = Site::all(site.script, site.insert, site.needs_input);
    for mut parent in Site::all(site.script, site.insert, site.needs_input) {
        if matches!(parent.part.operator, Operator::Step(Step::Project(_))) {
            parent.needed = (0..parent.part.width()).collect();
            joins.push(parent.below());
        }
    }
    joins.retain(is_multi_join);
    let (this_join, others): (Vec<_>, Vec<_>) =
        joins.iter().partition(|join| join.part == site.part);
    this_join.iter().any(|join| others.iter().any(|other| types(other) == types(join)))
}

/// Whether a regular join reads a window top-N in which two rows can share Flink's unique key.
///
/// Flink's unique key of a window top-N lacks the window, and a join stores its rows by that key.
fn stores_by_key_without_window(site: &Site<'_>) -> bool {
    let Operator::Join { as_of: None, .. } = site.part.operator else { return false };
    let loses_rows = |side: usize| {
        let input = site.input(side);
        let is_window_rank = |part: &Relation| {
            matches!(part.operator, Operator::Rank { .. })
                && part.windowing(&site.script.job.tables).is_some()
        };
        input.part.any(&is_window_rank)
            && input.only_inserts()
            && site.flink_keys().of(input.part).into_iter().any(|key| {
                let mut sound = site.sound_keys().of(input.part).into_iter();
                key.is_subset(&input.needed)
                    && !sound.any(|sound| sound.is_subset(&key))
                    && can_replace(&input, &|row| pick(row, &key), &|_, _| true)
            })
    };
    (0..2).any(loses_rows) && site.traits().is_some_and(|traits| !traits.follows_watermark)
}
