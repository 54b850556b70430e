//! Interval join: buffers the rows of both sides until the watermark shows that they can no longer
//! match. `side` is 0 for the left input and 1 for the right. An outer join *keeps* a side: it
//! emits that side's unmatched rows, padded with nulls, when they expire.

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::state::ValueState;
use stormglass_api::time::{END, LateKind};
use stormglass_api::topology::stream::Declarer;
use stormglass_api::value::{Value, push_new, push_row, truncate_row};

use super::{JoinSpec, JoinType};
use crate::bolt::{InputChange, OperatorContext, StreamOperator};
use crate::bugs;
use crate::state::SqlCell;

/// Buffered rows of each side, in one list: for each its time, whether it has matched, and its
/// values.
const ROWS: &[ValueState; 2] = &[
    ValueState::new(0, SqlCell::LeftBuffer.name()),
    ValueState::new(1, SqlCell::RightBuffer.name()),
];
/// Number of values in `ROWS` before those of each row.
pub const PREFIX: usize = 2;
/// Time of each side's next cleanup timer; null if none is set.
const CLEANUP_TIMERS: &[ValueState; 2] =
    &[ValueState::new(2, SqlCell::LeftCleanup.name()), ValueState::new(3, "right-cleanup")];

/// Joins rows with equal keys whose times are within given bounds.
///
/// As in `TimeIntervalJoin` of Flink 2.3.
#[derive(Clone, PartialEq, Debug)]
pub struct IntervalJoin {
    pub spec: JoinSpec,
    pub join_type: JoinType,
    /// The event-time column of each side; `None` for processing time.
    pub times: Option<[usize; 2]>,
    /// Per side: the milliseconds by which a matching row of the other side can be later.
    pub upper_bounds: [i64; 2],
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
        // In processing time, the watermark is a millisecond behind the clock.
        let at = time + self.upper_bounds[side] + 1 + i64::from(self.times.is_none());
        match self.times {
            Some(_) => cx.set_timer(at),
            None => cx.bolt.set_processing_timer(at),
        }
        cx.bolt.put(CLEANUP_TIMERS[side], at.into());
    }

    /// Calls `visit` with the time and values of each buffered row of a side; `visit` appends its
    /// output and returns whether the row has matched. Then removes the rows up to `expired`, emits
    /// all output, and returns the earliest remaining time.
    #[inline]
    fn sweep(
        &self,
        side: usize,
        expired: i64,
        cx: &mut OperatorContext<'_>,
        mut visit: impl FnMut(i64, &[Value], &mut Vec<Value>) -> Outcome<bool>,
    ) -> Outcome<Option<i64>> {
        if cx.list(&ROWS[side]).is_empty() {
            return Ok(None);
        }
        let (stride, mut earliest) = (PREFIX + self.spec.widths[side], None);
        cx.with_buffer(|cx, output| {
            cx.try_update_list(&ROWS[side], |buffered| {
                // Compact the list in place: move each row that remains down to `kept_end`.
                let (mut kept_end, mut start) = (0, 0);
                while let (before, rest) = buffered.split_at_mut(start)
                    && let Some([Value::Int(time), Value::Bool(has_matched), row @ ..]) =
                        rest.get_mut(..stride)
                {
                    *has_matched |= visit(*time, row, output)?;
                    if *time > expired {
                        earliest = Some(earliest.unwrap_or(*time).min(*time));
                        if kept_end < start {
                            before[kept_end..kept_end + stride]
                                .swap_with_slice(&mut rest[..stride]);
                        }
                        kept_end += stride;
                    } else if self.join_type.keeps(side) && !*has_matched {
                        self.spec.push_both(side, row, None, output);
                    }
                    start += stride;
                }
                assert_eq!(start, buffered.len(), "all rows of a state have the same columns");
                truncate_row(buffered, kept_end);
                Ok(())
            })?;
            cx.insert_all(output, self.spec.widths[0] + self.spec.widths[1])
        })?;
        Ok(earliest)
    }
}

impl StreamOperator for IntervalJoin {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(ROWS[0]).state(ROWS[1]).state(CLEANUP_TIMERS[0]).state(CLEANUP_TIMERS[1]);
        if self.times.is_some() {
            declarer.delay_watermarks(self.upper_bounds.into_iter().fold(0, i64::max));
        }
        match self.times {
            Some(_) => declarer.timers().clears_by_timer(),
            None => declarer.processing_timers(),
        };
    }

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let InputChange { side, row, .. } = input;
        let (spec, other, watermark) = (&self.spec, 1 - side, self.watermark(cx));
        let time =
            self.times.map_or_else(|| Some(watermark + 1), |times| row[times[side]].as_int());
        let Some(time) = time else {
            if self.join_type.keeps(side) {
                cx.emit(RowKind::Insert, &spec.concat(side, row, None))?;
            }
            return Ok(());
        };
        // The times that a matching row of the other side can have.
        let (from, to) = (time - self.upper_bounds[other], time + self.upper_bounds[side]);
        let (mut has_match, can_match) = (false, spec.can_match(side, row));
        let expired = self.expired_until(other, watermark);
        self.sweep(other, expired, cx, |candidate_time, candidate, output| {
            let matches = can_match
                && (from..=to).contains(&candidate_time)
                && spec.matches(side, row, candidate, output)?;
            if matches {
                has_match = true;
                spec.push_both(side, row, Some(candidate), output);
            }
            Ok(matches)
        })?;
        if self.times.is_some() && time <= watermark {
            let has_effect = has_match || watermark < to || self.join_type.keeps(side);
            let kind = if has_effect { LateKind::Processed } else { LateKind::Dropped };
            cx.bolt.late(kind, time, row);
        }
        // Buffer the row if a match can still arrive. Otherwise its result is final.
        if watermark < to {
            let has_match = has_match && !cx.bolt.bug(bugs::EARLIER_PARTNER_FORGOTTEN);
            let is_first = cx.update_list(&ROWS[side], |buffered| {
                buffered.reserve(PREFIX + row.len());
                push_new(buffered, || Value::Int(time));
                push_new(buffered, || Value::Bool(has_match));
                push_row(buffered, row);
                buffered.len() == PREFIX + row.len()
            });
            if is_first {
                self.schedule_cleanup(side, time, cx);
            }
        } else if self.join_type.keeps(side) && !has_match {
            cx.emit(RowKind::Insert, &spec.concat(side, row, None))?;
        }
        Ok(())
    }

    fn on_timer(&self, at: i64, _: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        for (side, timer) in CLEANUP_TIMERS.iter().enumerate() {
            if cx.bolt.cell(timer).and_then(Value::as_int) != Some(at) {
                continue;
            }
            let expired = self.expired_until(side, self.watermark(cx));
            match self.sweep(side, expired, cx, |_, _, _| Ok(false))? {
                Some(earliest) => self.schedule_cleanup(side, earliest, cx),
                None => cx.unset(timer),
            }
        }
        Ok(())
    }
}
