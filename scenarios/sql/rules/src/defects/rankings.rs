//! Known Flink defects in top-N queries.
//!
//! Each entry's `is_at` tests whether the defect can occur at a *site*, which is one operator of a
//! query (`site.part`). If the job's input is known, many tests also check that its rows trigger
//! the defect.

use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sim::sorted::SortedMap;
use stormglass_sql_functions::column::Role;
use stormglass_sql_operators::rank::RankStrategy;
use stormglass_sql_operators::sort::{Order, compare_rows};
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::FlinkVersion;
use stormglass_sql_plan::physical::rank_strategy;
use stormglass_sql_plan::relation::Operator;
use stormglass_sql_plan::relation::changelog_mode::Monotonicity;
use stormglass_sql_plan::relation::upsert_keys::{
    ColumnSet, UpsertKeys, is_constant, projection, source_column,
};

use super::aggregates::has_unnoticed_changes;
use super::kind::{DefectKind, WRONG_ROWS};
use super::site::{Site, pick};

pub(super) const DEFECTS: &[DefectKind] = &[
    DefectKind {
        name: "top-1-without-retraction",
        release: FlinkVersion::V2_3,
        issue: Some("FLINK-39966"),
        message: "a top-1 that sorts ascending or by several keys does not retract the row that \
                  loses the first place",
        remedy: "keep the order, but write it as one descending expression, such as `-x DESC`",
        is_at: |site| {
            is_taken_for_first_row(site)
                && site.insert.settings.mini_batch().is_none()
                && !site.omits_before
                && site.input(0).only_inserts()
                && site.can_retract()
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "top-1-stale-leader",
        message: "a top-1 over aggregates ignores an update of the leader that keeps its sort key",
        remedy: "add COUNT(*) DESC as the last sort key",
        is_at: ignores_update_of_leader,
        ..WRONG_ROWS
    },
    DefectKind {
        name: "top-n-offset",
        message: "a top-N that begins after rank 1 misses the update or delete of a row that has \
                  moved, if state is on the heap",
        remedy: "SET 'state.backend.type' = 'rocksdb'",
        is_at: misses_retraction,
        ..WRONG_ROWS
    },
    DefectKind {
        name: "top-n-sink-key",
        message: "if the sink has the key of the ranked rows, a row that leaves a numbered top-N \
                  stays, and one that moves can be deleted",
        remedy: "make the partition and the row number the key of the sink",
        is_at: relies_on_key_of_input,
        ..WRONG_ROWS
    },
    DefectKind {
        name: "top-n-latest-processed",
        message: "a top-N by descending processing time keeps the first rows, unless it is a \
                  top-1 of inserts",
        remedy: "sort by a time in the rows",
        // The column of a processing time is null, so all rows tie.
        is_at: |site| {
            let Operator::Rank { order, to, is_limit: false, .. } = &site.part.operator else {
                return false;
            };
            let is_clock = |by: &Order| site.part.columns[by.column].role == Role::Proctime;
            order.iter().any(|by| by.descending && is_clock(by))
                && (*to > 1 || order.len() > 1 || site.input(0).updates())
                && site.can_retract()
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "top-n-without-retraction",
        release: FlinkVersion::V2_3,
        message: "a top-N of rows with a key keeps those that a top-1 or an OVER not ordered by \
                  time retracts",
        remedy: "write the rows to a table first, and rank them from there",
        is_at: |site| {
            let Operator::Rank { partition, .. } = &site.part.operator else { return false };
            let input = site.input(0);
            has_key_with(&input, partition) && has_unnoticed_changes(&input) && input.can_retract()
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "top-n-by-primary-key",
        message: "a top-N that sorts upserts by their primary key keeps deleted rows, and such a \
                  top-1 also misses updates",
        remedy: "add another column as the last sort key",
        is_at: sorts_by_key_of_upserts,
        ..WRONG_ROWS
    },
];

/// Whether a column is a part of the key of a `ChangelogNormalize` below.
fn is_normalized_key(site: &Site<'_>, column: usize) -> bool {
    if let Some(table) = site.table() {
        return site.insert.settings.normalizes(table) && table.key.contains(&column);
    }
    let source = match &site.part.operator {
        // Flink 2.3 runs a filter inside the normalization.
        Operator::Step(Step::Filter(test)) => {
            let reads_value = test.reads_column(&|at| !is_normalized_key(&site.input(0), at));
            (site.script.job.version != FlinkVersion::V1_20 || !reads_value).then_some(column)
        }
        _ => projection(site.part).and_then(|row| source_column(&row[column])),
    };
    source.is_some_and(|at| is_normalized_key(&site.input(0), at))
}

/// Whether a top-N sorts only by the key of a `ChangelogNormalize`. Flink assumes that such a key
/// is constant, and chooses `UpdateFastStrategy`, which does not handle deletes.
fn sorts_by_key_of_upserts(site: &Site<'_>) -> bool {
    let Operator::Rank { partition, order, to, .. } = &site.part.operator else { return false };
    let input = site.input(0);
    !order.is_empty()
        && order.iter().all(|sort_key| is_normalized_key(&input, sort_key.column))
        && has_key_with(&input, partition)
        && site.can_retract()
        && input
            .can_emit(|change| change.kind == RowKind::Delete || *to == 1 && !change.kind.adds())
}

/// Whether Flink knows an upsert key that contains the columns of a partition.
fn has_key_with(site: &Site<'_>, partition: &[usize]) -> bool {
    let has_partition = |key: &ColumnSet| {
        partition.iter().all(|at| key.contains(at) || is_constant(site.part, *at))
    };
    site.flink_keys().of(site.part).iter().any(has_partition)
}

/// Whether `RankUtil.isDeduplication` mistakes a top-1 over ordinary columns for a first-row
/// deduplication.
pub(super) fn is_taken_for_first_row(site: &Site<'_>) -> bool {
    let Operator::Rank { to: 1, is_limit: false, order, .. } = &site.part.operator else {
        return false;
    };
    let is_time = |sort_key: &Order| {
        matches!(site.part.columns[sort_key.column].role, Role::Rowtime | Role::Proctime)
    };
    site.script.job.version != FlinkVersion::V1_20
        && !matches!(&order[..], [sort_key] if sort_key.descending || is_time(sort_key))
}

/// Returns the trends of the input's columns, if Flink chooses `UpdateFastStrategy`.
fn trends_if_rows_only_rise(site: &Site<'_>) -> Option<Vec<Monotonicity>> {
    let Operator::Rank { partition, order, .. } = &site.part.operator else { return None };
    let input = site.input(0).traits().filter(|input| input.has_updates)?;
    let strategy = rank_strategy(&site.part.inputs[0], &input, partition, order);
    (strategy != RankStrategy::Retract).then_some(input.monotonicity)
}

/// Whether the first row of a top-1 can change in a needed column while its sort key stays the
/// same.
///
/// `FastTop1Function` takes a row only if its sort key is better than the leader's.
fn ignores_update_of_leader(site: &Site<'_>) -> bool {
    let Operator::Rank { to: 1, order, .. } = &site.part.operator else { return false };
    let Some(trends) = trends_if_rows_only_rise(site) else { return false };
    let can_change_alone = |at: &usize| {
        trends.get(*at).is_some_and(|trend| *trend != Monotonicity::Constant)
            && order.iter().all(|sort_key| sort_key.column != *at)
    };
    // Most counts rise with each update, so only known rows raise a warning for them.
    let is_by_count = order.iter().any(|sort_key| trends[sort_key.column] == Monotonicity::Count);
    site.needed.iter().any(can_change_alone)
        && site.changes().map_or(!is_by_count, |changes| {
            changes.iter().zip(changes.iter().skip(1)).any(|(old, new)| {
                !old.kind.adds()
                    && compare_rows(order, &old.row, &new.row).is_eq()
                    && pick(&old.row, &site.needed) != pick(&new.row, &site.needed)
            })
        })
}

/// Whether a top-N that starts after rank 1 can receive the retraction of a row that it has moved.
///
/// Without a row number, `RetractableTopNFunction` sets the kind of a stored row to emit it. The
/// row's retraction then no longer equals it. Other backends than the heap hand out copies.
fn misses_retraction(site: &Site<'_>) -> bool {
    let Operator::Rank { partition, order, from, to, .. } = &site.part.operator else {
        return false;
    };
    let is_off_heap = site.has_backend("rocksdb") || site.has_backend("forst");
    if *from == 1 || is_off_heap || is_numbered(site) || !site.input(0).updates() {
        return false;
    }
    // The sorted rows of each partition, each with whether it has been emitted as an update.
    let mut partitions = SortedMap::<Vec<Value>, Vec<(Vec<Value>, bool)>>::new();
    trends_if_rows_only_rise(site).is_none()
        && site.input(0).can_emit(|change| {
            let rows = partitions.entry(pick(&change.row, partition)).or_default();
            let (at, end) = if change.kind.adds() {
                let at =
                    rows.partition_point(|(row, _)| compare_rows(order, row, &change.row).is_le());
                rows.insert(at, (change.row.clone(), false));
                (at, if rows.len() > *to as usize { *to as usize + 1 } else { rows.len() - 1 })
            } else {
                let Some(at) = rows.iter().position(|(row, _)| *row == change.row) else {
                    return false;
                };
                if rows.remove(at).1 {
                    return true;
                }
                (at, *to as usize)
            };
            // Mark the rows that this change shifts within the emitted range. A row that rises out
            // of the range is emitted, too.
            let first = at.max(*from as usize - 1 - usize::from(!change.kind.adds()));
            let moved = rows.iter_mut().take(end).skip(first);
            moved.for_each(|(_, is_changed)| *is_changed |= at < *to as usize);
            false
        })
}

/// Whether Flink's operator emits the row number. It replaces a constant one by a literal.
fn is_numbered(site: &Site<'_>) -> bool {
    matches!(site.part.operator, Operator::Rank { from, to, .. } if from < to)
        && site.needed.contains(&(site.part.width() - 1))
}

/// Whether the sink's key contains an upsert key that Flink derives for this top-N, but no valid
/// one.
///
/// Flink keeps the upsert keys of the input, although the updates of this top-N are by rank.
fn relies_on_key_of_input(site: &Site<'_>) -> bool {
    let Operator::Rank { from, .. } = site.part.operator else { return false };
    let Some(sink_key) = site.sink_key() else { return false };
    let fits = |keys: UpsertKeys<'_>| {
        keys.of(&site.insert.relation).iter().any(|key| key.is_subset(&sink_key))
    };
    (from > 1 || is_numbered(site))
        && fits(site.flink_keys())
        && !fits(site.sound_keys())
        && site.updates()
        && site.can_emit(|change| change.kind == RowKind::UpdateBefore)
}
