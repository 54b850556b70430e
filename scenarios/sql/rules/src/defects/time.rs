//! Known Flink defects in event-time operators.
//!
//! Each entry's `is_at` tests whether the defect can occur at a *site*, which is one operator of a
//! query (`site.part`). If the job's input is known, many tests also check that its rows trigger
//! the defect.

use stormglass_sim::sorted::SortedMap;
use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::aggregate::Aggregate;
use stormglass_sql_functions::column::Role;
use stormglass_sql_functions::datetime::DAY;
use stormglass_sql_functions::datetime::zone::Zone;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_operators::over::Frame;
use stormglass_sql_operators::pattern::{MatchExpr, MatchSelector};
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::relation::Operator;
use stormglass_sql_plan::{FlinkVersion, OnConflict, SCRIPT_EPOCH};

use super::input::TimedChange;
use super::kind::{DefectEffect, DefectKind, WRONG_ROWS};
use super::site::{Site, pick};
use crate::hazards::is_bounded;

pub(super) const DEFECTS: &[DefectKind] = &[
    DefectKind {
        name: "range-over-late-row",
        message: "OVER with a bounded RANGE accepts a late row after it has cleared the key's \
                  state, and computes it without its frame, or drops it because of an old timer",
        remedy: "remove late rows first, with CURRENT_WATERMARK",
        is_at: |site| takes_late_row(site) || drops_late_row(site),
        ..WRONG_ROWS
    },
    DefectKind {
        name: "over-equal-times",
        message: "for rows with equal times, RANK and DENSE_RANK count them all, and LAG can \
                  return a row's own value",
        remedy: "make the times of a partition unique, or use ROW_NUMBER or MATCH_RECOGNIZE",
        is_at: ranks_ties,
        ..WRONG_ROWS
    },
    DefectKind {
        name: "conflict-stale-row",
        release: FlinkVersion::V2_3,
        message: "ON CONFLICT DO NOTHING keeps a retracted row if several new rows of its key \
                  arrive before the same watermark",
        remedy: "write ON CONFLICT DO DEDUPLICATE",
        is_at: keeps_retracted_row,
        ..WRONG_ROWS
    },
    DefectKind {
        name: "match-not-null",
        message: "if LAST or FIRST of a NOT NULL column finds no row, IS NULL is false and a \
                  number is -1",
        remedy: "make the column nullable before MATCH_RECOGNIZE, for example with NULLIF",
        is_at: navigates_to_no_row,
        ..WRONG_ROWS
    },
    // `TimeWindowUtil.getNextTriggerWatermark` misses the end of such a window. Its buffered rows
    // are then flushed after it has fired.
    DefectKind {
        name: "window-zone",
        message: "in a zone without daylight saving time whose offset is not a multiple of a \
                  window's step, the window loses the rows since the last checkpoint",
        remedy: "use a TIMESTAMP in local time as the event time",
        is_at: |site| {
            site.sliced_windows().is_some_and(|windows| {
                let [winter, summer] = windows.zone.map_or([0, 0], zone_offsets);
                winter == summer && winter % windows.step != 0 && follows_watermark(site)
            })
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "window-offset",
        release: FlinkVersion::V1_20,
        message: "a window with an offset loses the rows since the last checkpoint",
        remedy: "shift the event time in a computed column instead",
        is_at: |site| {
            site.sliced_windows().is_some_and(|windows| windows.offset % windows.step != 0)
                && follows_watermark(site)
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "ended-and-idle",
        issue: Some("FLINK-38477"),
        message: "if one source has ended and the others are idle, event time jumps to its end, \
                  and all further rows are late",
        remedy: "remove the idle timeout, or keep the source running ('source.monitor-interval')",
        is_at: ends_event_time,
        ..WRONG_ROWS
    },
    DefectKind {
        name: "idle-race",
        effect: DefectEffect::LateRows,
        message: "when idle sources resume, the first upstream task to become active advances the \
                  watermark alone, and on-time rows from the other tasks are dropped as late",
        remedy: "remove the idle timeout of the busiest table, raise it above that table's \
                 longest pause, or use a parallelism of 1",
        is_at: |site| {
            site.insert.settings.parallelism != Some(1)
                && awaits_watermark(site)
                && reads_waking_tasks(site)
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "window-of-null-time",
        effect: DefectEffect::Failure,
        message: "a time that an outer join can set to null counts as event time, and the first \
                  null fails a window",
        remedy: "use the time of the other side",
        is_at: reads_padded_time,
        ..WRONG_ROWS
    },
    DefectKind {
        name: "window-heap-timers",
        release: FlinkVersion::V1_20,
        message: "with state in RocksDB and timers on the heap, a window aggregate loses keys",
        remedy: "leave 'state.backend.rocksdb.timer-service.factory' at ROCKSDB",
        is_at: |site| {
            site.sets("state.backend.rocksdb.timer-service.factory", "heap")
                && site.has_backend("rocksdb")
                && site.sliced_windows().is_some()
        },
        ..WRONG_ROWS
    },
];

/// Returns the offsets of a zone in January and in July, in milliseconds.
pub(super) fn zone_offsets(zone: Zone) -> [i64; 2] {
    let january = SCRIPT_EPOCH.as_millis();
    [january, january + 181 * DAY].map(|instant| zone.to_local(instant) - instant)
}

fn follows_watermark(site: &Site<'_>) -> bool {
    site.traits().is_some_and(|traits| traits.follows_watermark)
}

/// Returns the partition, the time column and the frame of an `OVER` with a range of event time.
fn range_over<'a>(site: &Site<'a>) -> Option<(&'a [usize], usize, Frame)> {
    let Operator::Over { partition, order, frame, .. } = &site.part.operator else { return None };
    let time = order.first()?.column;
    let is_range = !frame.by_rows && site.part.columns[time].role == Role::Rowtime;
    (is_range && !site.calls().is_empty() && site.only_inserts())
        .then_some((partition, time, *frame))
}

/// Whether a bounded `RANGE` frame can receive a late row after the state of its key has been
/// cleared.
///
/// `RowTimeRangeBoundedPrecedingFunction` finds late rows by a state that its timer clears.
fn takes_late_row(site: &Site<'_>) -> bool {
    let Some((partition, time, Frame { preceding: Some(range), .. })) = range_over(site) else {
        return false;
    };
    // Per key: the highest time so far, and the time up to which its frames have been cleared.
    let mut latest = SortedMap::new();
    !site.part.any(&|part| part.operator == Operator::CurrentWatermark)
        && site.input(0).can_emit(|change| {
            let (key, time) = (pick(&change.row, partition), change.row[time].as_int());
            let (before, cleared): (Option<i64>, Option<i64>) =
                latest.get(&key).copied().unwrap_or_default();
            let reach = before.map(|before| before + range);
            // A newer row does not bring the frame back. Once emitted, it makes this row late.
            let cleared = if reach < Some(change.watermark) {
                reach
            } else {
                cleared.filter(|_| before > Some(change.watermark))
            };
            latest.insert(key, (time.max(before), cleared));
            time <= cleared
        })
}

/// Whether a bounded `RANGE` frame can drop a late row only because of a cleanup timer.
///
/// A cleanup timer that a later one has replaced still fires, and counts as an emitted row.
fn drops_late_row(site: &Site<'_>) -> bool {
    let Some((partition, time, Frame { preceding: Some(range), .. })) = range_over(site) else {
        return false;
    };
    // Per key: the times of its rows and of its cleanup timers, which lie 1.5 ranges after a row.
    let mut keys = std::collections::BTreeMap::<_, (Vec<i64>, Vec<i64>)>::new();
    !site.part.any(&|part| part.operator == Operator::CurrentWatermark)
        && site.input(0).can_emit(|change| {
            let Some(time) = change.row[time].as_int() else { return false };
            let (times, timers) = keys.entry(pick(&change.row, partition)).or_default();
            if timers.last().is_some_and(|cleanup| *cleanup <= change.watermark) {
                timers.clear();
            }
            let makes_late = |at: &i64| (time..=change.watermark).contains(at);
            let is_dropped = timers.iter().any(makes_late) && !times.iter().any(makes_late);
            times.push(time);
            if timers.last().is_none_or(|cleanup| *cleanup <= time + range) {
                timers.push(time + range + range / 2 + 1);
            }
            is_dropped
        })
}

/// Whether `RANK`, `DENSE_RANK` or `LAG` can see two rows of a partition with the same time.
///
/// Flink adds all rows of one time before it emits the first.
fn ranks_ties(site: &Site<'_>) -> bool {
    use Aggregate::{DenseRank, Lag, Rank};
    let Some((partition, time, _)) = range_over(site) else { return false };
    let (mut seen, columns) = (SortedMap::new(), [partition, &[time]].concat());
    site.calls().iter().any(|(_, call)| matches!(call.function, Rank | DenseRank | Lag(_)))
        && site.can_emit(|change| seen.insert(pick(&change.row, &columns), ()).is_some())
}

/// Whether, under `ON CONFLICT DO NOTHING`, the written row of a key can be retracted while several
/// new rows of that key arrive.
///
/// At a conflict, `WatermarkCompactingSinkMaterializer` assumes that the written row is still live.
fn keeps_retracted_row(site: &Site<'_>) -> bool {
    let is_at_sink = site.insert.on_conflict == Some(OnConflict::Nothing)
        && std::ptr::eq(site.part, &site.insert.relation);
    let Some(key) = site.sink_key().filter(|_| is_at_sink && site.updates()) else { return false };
    if site.sound_keys().of(site.part).into_iter().any(|unique| unique.is_subset(&key)) {
        return false;
    }
    let Some(mut changes) = site.changes() else { return true };
    // With mini-batch, watermarks can follow the clock, so one may or may not end a step.
    let is_batched = site.insert.settings.mini_batch().is_some();
    let is_same_round = |a: &TimedChange, b: &TimedChange| {
        a.watermark == b.watermark && (!is_batched || a.step == b.step)
    };
    // Replay each key in rounds. A round is the changes between two watermarks.
    changes.sort_by_cached_key(|change| pick(&change.row, &key));
    changes.chunk_by(|a, b| pick(&a.row, &key) == pick(&b.row, &key)).any(|of_key| {
        let mut live = Vec::<&TimedChange>::new();
        of_key.chunk_by(is_same_round).any(|round| {
            let written = live.first().copied();
            if !is_batched {
                live.truncate(1);
            }
            for change in round {
                if change.kind.adds() {
                    live.push(change);
                } else if let Some(at) = live.iter().position(|old| old.row == change.row) {
                    live.remove(at);
                }
            }
            written.is_some_and(|old| {
                live.iter().all(|new| new.row != old.row)
                    && live.iter().filter(|new| new.step > old.step).count() > 1
            })
        })
    })
}

/// Whether `FIRST` or `LAST` of a `NOT NULL` value can find no row in `MATCH_RECOGNIZE`.
///
/// Calcite gives a navigation the type of its column, and the planner removes tests for null.
fn navigates_to_no_row(site: &Site<'_>) -> bool {
    let Operator::Match(pattern, _) = &site.part.operator else { return false };
    let input = site.input(0);
    let reads_no_row = |expr: &MatchExpr, part: &Expression| {
        part.reads_column(&|at| {
            let reference = at.checked_sub(input.part.width()).and_then(|at| expr.refs.get(at));
            reference.is_some_and(|reference| match &reference.selector {
                MatchSelector::First(offset, value) | MatchSelector::Last(offset, value) => {
                    let min_matches = reference.variable.map_or(1, |at| pattern.stages[at].times.0);
                    (*offset > 0 || min_matches == 0) && input.is_not_null(value)
                }
                _ => false,
            })
        })
    };
    let tests_for_null = |expr: &MatchExpr| {
        expr.expression.any_part(&|part| {
            matches!(part.node, Node::Call(Operation::IsNull | Operation::Coalesce, _))
                && reads_no_row(expr, part)
        })
    };
    // With another condition, Flink can find a match where there is none.
    pattern.stages.iter().flat_map(|stage| &stage.condition).any(tests_for_null)
        && input.can_emit(|_| true)
        || pattern.measures.iter().any(|expr| reads_no_row(expr, &expr.expression))
            && site.can_emit(|_| true)
}

/// Whether a union or join has a bounded input, and all its other inputs can become idle.
///
/// An input that has ended counts as active, with the highest watermark.
fn ends_event_time(site: &Site<'_>) -> bool {
    let all_tables = |side: usize, test: fn(&Table) -> bool| {
        let scanned = site.part.inputs[side].scanned_tables();
        let mut tables = scanned.iter().map(|at| &site.script.job.tables[*at]);
        !scanned.is_empty() && tables.all(|table| table.watermark.is_some() && test(table))
    };
    let (ended, others): (Vec<_>, Vec<_>) = (0..site.part.inputs.len())
        .partition(|side| all_tables(*side, |table| is_bounded(&table.description)));
    matches!(site.part.operator, Operator::Union | Operator::Join { .. })
        && !ended.is_empty()
        && !others.is_empty()
        && others.iter().all(|side| all_tables(*side, |table| table.idle_timeout.is_some()))
        && follows_watermark(site)
}

/// Whether the operator keeps rows until the watermark passes them.
fn awaits_watermark(site: &Site<'_>) -> bool {
    let is_rowtime = |at: usize| site.part.inputs[0].columns[at].role == Role::Rowtime;
    let can_wait = match &site.part.operator {
        Operator::Join { .. } | Operator::Group { .. } | Operator::Match(..) => true,
        Operator::Over { order, .. } | Operator::Rank { order, .. } | Operator::Sort(order) => {
            site.part.windowing(&site.script.job.tables).is_some()
                || order.first().is_some_and(|by| is_rowtime(by.column)) && site.only_inserts()
        }
        _ => false,
    };
    can_wait && follows_watermark(site)
}

/// Whether an operator below keeps rows in several tasks that can all be idle.
/// `StatusWatermarkValve` does not wait for a channel whose status `ACTIVE` is still on its way.
fn reads_waking_tasks(site: &Site<'_>) -> bool {
    (0..site.part.inputs.len()).map(|side| site.input(side)).any(|input| {
        input.part.can_be_idle(&site.script.job.tables)
            && !input.part.is_global_in_time()
            && awaits_watermark(&input)
            || reads_waking_tasks(&input)
    })
}

/// Whether a window reads an event time that an outer join below can set to null.
fn reads_padded_time(site: &Site<'_>) -> bool {
    let (Operator::Step(Step::Windows(time, _)) | Operator::Sessions { time, .. }) =
        site.part.operator
    else {
        return false;
    };
    let is_padded = site.part.inputs[0].lineage(time).any(|(part, at)| match part.operator {
        Operator::Join { join_type, .. } => {
            join_type.keeps(usize::from(at < part.inputs[0].width()))
        }
        _ => false,
    });
    is_padded
        && site.part.inputs[0].columns[time].role == Role::Rowtime
        && site.input(0).can_emit(|change| change.row[time].as_int().is_none())
}
