//! Interval join, modeled on Flink 1.20's `IntervalJoinOperator`.
//!
//! Each tuple is joined with its *partners*, the buffered tuples of the other side within its
//! interval, and is then buffered itself until a timer removes it. Side 0 is the left input, and
//! side 1 the right one.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::any::Any;

use stormglass_sim::time::Span;

use super::{Join, drain_while, insert_sorted};
use crate::component::{Bolt, BoltContext, Outcome};
use crate::operators::bugs;
use crate::operators::window::LATE;
use crate::state::cell::{Cell, CellKind};
use crate::time::Timer;
use crate::topology::stream::Declarer;
use crate::tuple::Tuple;
use crate::value::Value;

/// Joins tuples whose times are within an interval of each other, see [`Join::between`].
#[derive(Clone, Debug)]
pub struct IntervalJoin {
    /// The inputs and the join type.
    pub join: Join,
    /// Minimum of the right tuple's time minus the left one's, in milliseconds.
    pub from: i64,
    /// Maximum of that difference.
    pub to: i64,
    /// Extra time in milliseconds for which tuples stay buffered; 0 by default.
    pub retention: i64,
}

/// Buffered tuples of a key that can still match, per side: time, fields and a "matched" flag,
/// sorted by time.
const BUFFERS: [Cell; 2] =
    [Cell::new(0, "left", CellKind::Value), Cell::new(1, "right", CellKind::Value)];

impl IntervalJoin {
    /// Extends the time for which tuples are buffered. By default, as in Flink, a tuple is dropped
    /// when the watermark reaches the time of its last possible match, although a tuple with
    /// exactly that time is not late yet. With one extra millisecond, rows do not depend on the
    /// order of arrival.
    #[must_use]
    pub const fn retention(mut self, retention: Span) -> Self {
        self.retention = retention.as_millis();
        self
    }

    /// Returns minimum and maximum of a partner's time minus that of a tuple on `side`.
    fn bounds(&self, side: usize) -> (i64, i64) {
        let IntervalJoin { from, to, .. } = *self;
        if side == 0 { (from, to) } else { (to.saturating_neg(), from.saturating_neg()) }
    }

    /// Returns the event time at which a buffered tuple is dropped.
    fn cleanup_time(&self, side: usize, time: i64) -> i64 {
        let (_, upper_bound) = self.bounds(side);
        time.saturating_add(upper_bound.max(0)).saturating_add(self.retention)
    }
}

impl Bolt for IntervalJoin {
    fn definition(&self) -> Option<&dyn Any> {
        Some(self)
    }

    fn declare(&self, declarer: &mut Declarer) {
        self.join.declare(declarer);
        BUFFERS.into_iter().for_each(|cell| _ = declarer.cell(cell));
        declarer.timers().clears_by_timer();
        let IntervalJoin { from, to, .. } = self;
        if from > to {
            declarer.refuse(alloc::format!(
                "`between({from}, {to})` is an empty interval: put the lower bound first"
            ));
        }
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        for side in self.join.sides(tuple) {
            let input = self.join.read(tuple, side)?;
            if input.time < cx.watermark() {
                let sides = input.unmatched(side);
                cx.emit_to(LATE, &self.join.output_row(&input.key, &[input.time], sides));
                continue;
            }
            let (from, to) = self.bounds(side);
            let interval = input.time.saturating_add(from)..=input.time.saturating_add(to);
            let in_interval =
                |time: &Value| time.as_int().is_some_and(|time| interval.contains(&time));
            let buffered = cx.cell(&BUFFERS[1 - side]).map_or(&[][..], Value::items);
            let buffered = buffered.as_chunks::<3>().0.iter();
            let partners: Vec<[Value; 2]> = buffered
                .filter(|[time, ..]| in_interval(time))
                .map(|[time, fields, _]| [time.clone(), fields.clone()])
                .collect();
            // Flag the partners as matched, so that an outer join does not emit them when they
            // expire.
            if !partners.is_empty() && !cx.bug(bugs::PARTNER_NOT_NOTED) {
                cx.update(&BUFFERS[1 - side], &mut |cell| {
                    let Value::List(buffer) = cell else { return };
                    for [time, _, matched] in Arc::make_mut(buffer).as_chunks_mut::<3>().0 {
                        if in_interval(time) {
                            *matched = Value::Bool(true);
                        }
                    }
                });
            }
            let matched = Value::Bool(!partners.is_empty());
            let entry = [Value::Int(input.time), input.fields.clone(), matched];
            cx.update(&BUFFERS[side], &mut |cell| insert_sorted(cell, entry.clone()));
            let drop_early = cx.bug(bugs::PARTNER_DROPPED_EARLY);
            cx.set_timer(if drop_early { input.time } else { self.cleanup_time(side, input.time) });
            for [time, partner_fields] in &partners {
                let sides = if side == 0 {
                    [&input.fields, partner_fields]
                } else {
                    [partner_fields, &input.fields]
                };
                let time = input.time.max(time.as_int().unwrap_or(input.time));
                let row = self.join.output_row(&input.key, &[time], sides.map(Some));
                cx.emit(&row);
            }
        }
        Ok(())
    }

    fn on_timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let drop_early = cx.bug(bugs::PARTNER_DROPPED_EARLY);
        for (side, buffer) in BUFFERS.iter().enumerate() {
            let is_expired = |entry: &[Value]| {
                let time = entry[0].as_int().unwrap_or(0);
                (if drop_early { time } else { self.cleanup_time(side, time) }) <= timer.at
            };
            let mut expired = Vec::new();
            cx.update(buffer, &mut |cell| expired = drain_while::<3>(cell, is_expired));
            for [_, fields, matched] in expired.as_chunks::<3>().0 {
                if *matched == Value::Bool(false) && self.join.kind.is_outer(side) {
                    let sides = if side == 0 { [Some(fields), None] } else { [None, Some(fields)] };
                    cx.emit(&self.join.output_row(timer.key, &[timer.at], sides));
                }
            }
        }
        Ok(())
    }
}
