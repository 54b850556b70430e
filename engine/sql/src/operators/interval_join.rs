//! Interval join.

use stormglass_engine::api::component::Outcome;
use stormglass_engine::api::state::ValueState;
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::time::{END, LateKind};
use stormglass_engine::api::value::Value;

use super::join::JoinSpec;
use super::{OperatorContext, RowKind, StreamOperator, pack_row, unpack_row};
use crate::late::LateRow;

/// Buffered rows of each side, as a flat list of (time, row, has matched) triples.
const ROWS: [ValueState; 2] = [ValueState::new(0, "left"), ValueState::new(1, "right")];
/// Time of each side's next cleanup timer; null if none is set.
const CLEANUP_TIMERS: ValueState = ValueState::new(2, "cleaned");

/// Joins rows with equal keys whose times are within given bounds.
#[derive(Clone, Debug)]
pub(crate) struct IntervalJoin {
    pub(crate) spec: JoinSpec,
    pub(crate) outer: [bool; 2],
    /// The event-time column of each side; `None` for processing time.
    pub(crate) times: Option<[usize; 2]>,
    /// Per side: the milliseconds by which a matching row of the other side can be later.
    pub(crate) upper_bounds: [i64; 2],
}

impl IntervalJoin {
    /// Returns the watermark. In processing time, that is the previous millisecond.
    fn watermark(&self, cx: &mut OperatorContext<'_>) -> i64 {
        if self.times.is_some() { cx.watermark() } else { cx.processing_time() - 1 }
    }

    /// Returns the time up to which rows of a side can no longer match.
    fn expired_until(&self, side: usize, watermark: i64) -> i64 {
        if watermark == END {
            END
        } else {
            watermark.saturating_sub(self.upper_bounds[side]).saturating_sub(1)
        }
    }

    /// Sets the cleanup timer of a side for the expiry of a row with this time.
    fn schedule_cleanup(&self, side: usize, time: i64, cx: &mut OperatorContext<'_>) {
        let at = time + self.upper_bounds[side] + 1 + i64::from(self.times.is_none());
        match self.times {
            Some(_) => cx.set_timer(at),
            None => cx.bolt.set_processing_timer(at),
        }
        cx.update_list(&CLEANUP_TIMERS, |timers| {
            timers.resize(2, Value::Null);
            timers[side] = at.into();
        });
    }
}

impl StreamOperator for IntervalJoin {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(ROWS[0]).state(ROWS[1]).state(CLEANUP_TIMERS);
        match self.times {
            Some(_) => declarer.timers(),
            None => declarer.processing_timers(),
        };
    }

    fn on_row(
        &self,
        side: usize,
        _: RowKind,
        input: &[Value],
        cx: &mut OperatorContext<'_>,
    ) -> Outcome {
        let (spec, other, watermark) = (&self.spec, 1 - side, self.watermark(cx));
        let time =
            self.times.map_or_else(|| Some(watermark + 1), |times| input[times[side]].as_int());
        let Some(time) = time else { return Ok(()) };
        let (from, to) = (time - self.upper_bounds[other], time + self.upper_bounds[side]);
        let (mut has_match, mut kept) = (false, 0);
        // Matches that are also behind the watermark. Similar rows may have expired already.
        let mut old_matches = Vec::new();
        let expired = self.expired_until(other, watermark);
        let mut results = Vec::new();
        // The list changes in place: one that is taken and put back counts as new memory.
        cx.update_list(&ROWS[other], |buffered| -> Outcome {
            for start in (0..buffered.len()).step_by(3) {
                let entry = &buffered[start..start + 3];
                let at = entry[0].as_int().unwrap_or(0);
                let (candidate, mut joined) =
                    (|| unpack_row(&entry[1]), entry[2] == Value::Bool(true));
                if (from..=to).contains(&at)
                    && spec.can_match(side, input)
                    && spec.matches(side, input, candidate())?
                {
                    (has_match, joined) = (true, true);
                    old_matches.extend(
                        (time <= watermark && at <= watermark).then(|| candidate().to_vec()),
                    );
                    results.push(spec.concat(side, input, Some(candidate())));
                }
                if at > expired {
                    buffered[start + 2] = joined.into();
                    if kept < start {
                        (0..3).for_each(|at| buffered.swap(kept + at, start + at));
                    }
                    kept += 3;
                } else if self.outer[other] && !joined {
                    results.push(spec.concat(other, candidate(), None));
                }
            }
            buffered.truncate(kept);
            Ok(())
        })?;
        results.into_iter().try_for_each(|row| cx.emit(RowKind::Insert, row))?;
        if let Some(times) = self.times.filter(|_| time <= watermark) {
            let has_effect = has_match || watermark < to || self.outer[side];
            let kind = if has_effect { LateKind::Processed } else { LateKind::Dropped };
            // With such bounds, a row can expire before the watermark has reached it.
            let matches =
                Some(old_matches).filter(|_| self.upper_bounds[other] >= 0 || watermark >= to);
            let late = LateRow::new(kind, side, RowKind::Insert, input);
            LateRow { matches, other_time_column: times[other], ..late }.report(time, cx);
        }
        if watermark < to {
            let is_first = cx.update_list(&ROWS[side], |buffered| {
                buffered.extend([time.into(), pack_row(input), has_match.into()]);
                buffered.len() == 3
            });
            if is_first {
                self.schedule_cleanup(side, time, cx);
            }
        } else if self.outer[side] && !has_match {
            cx.emit(RowKind::Insert, spec.concat(side, input, None))?;
        }
        Ok(())
    }

    fn on_timer(&self, at: i64, _: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        for side in 0..2 {
            if cx.list(&CLEANUP_TIMERS).get(side) != Some(&Value::Int(at)) {
                continue;
            }
            cx.update_list(&CLEANUP_TIMERS, |timers| {
                timers[side] = Value::Null;
                if timers.iter().all(|timer| *timer == Value::Null) {
                    timers.clear();
                }
            });
            let expired = self.expired_until(side, self.watermark(cx));
            let (mut unmatched, mut first) = (Vec::new(), None);
            cx.update_list(&ROWS[side], |buffered| {
                let mut kept = 0;
                for start in (0..buffered.len()).step_by(3) {
                    let time = buffered[start].as_int().unwrap_or(0);
                    if time > expired {
                        first = Some(first.map_or(time, |first: i64| first.min(time)));
                        (0..3).for_each(|at| buffered.swap(kept + at, start + at));
                        kept += 3;
                    } else if self.outer[side] && buffered[start + 2] != Value::Bool(true) {
                        unmatched.push(self.spec.concat(
                            side,
                            unpack_row(&buffered[start + 1]),
                            None,
                        ));
                    }
                }
                buffered.truncate(kept);
            });
            unmatched.into_iter().try_for_each(|row| cx.emit(RowKind::Insert, row))?;
            if let Some(first) = first {
                self.schedule_cleanup(side, first, cx);
            }
        }
        Ok(())
    }
}
