//! Temporal join: joins a tuple with the row that a table had at the tuple's event time. Modeled on
//! Flink 1.20's `TemporalRowTimeJoinOperator`, except that a late change of the table is reported
//! as late.

use alloc::vec::Vec;
use core::any::Any;

use super::table::reject_join_kind;
use super::{Join, drain_while, insert_sorted};
use crate::component::{Bolt, BoltContext, Outcome};
use crate::operators::basic::is_tombstone;
use crate::operators::bugs;
use crate::operators::window::LATE;
use crate::state::cell::{Cell, CellKind};
use crate::time::Timer;
use crate::topology::stream::Declarer;
use crate::tuple::Tuple;
use crate::value::Value;

/// Joins each tuple with the version of a row that was valid at its event time, see
/// [`Join::as_of`].
#[derive(Clone, Debug)]
pub struct VersionJoin {
    /// The inputs and the join type.
    pub join: Join,
}

/// Buffers of time and fields, sorted by time. Left: tuples that wait for the watermark. Right:
/// versions of the row; of the versions up to the watermark, only the newest is kept.
const BUFFERS: [Cell; 2] =
    [Cell::new(0, "waiting", CellKind::Value), Cell::new(1, "versions", CellKind::Value)];

impl Bolt for VersionJoin {
    fn definition(&self) -> Option<&dyn Any> {
        Some(self)
    }

    fn declare(&self, declarer: &mut Declarer) {
        self.join.declare(declarer);
        BUFFERS.into_iter().for_each(|cell| _ = declarer.cell(cell));
        declarer.timers();
        if self.join.kind.is_outer(1) {
            reject_join_kind(self.join.kind, declarer);
        }
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        for side in self.join.sides(tuple) {
            let input = self.join.read(tuple, side)?;
            if input.time <= cx.watermark() {
                let sides = input.unmatched(side);
                cx.emit_to(LATE, &self.join.output_row(&input.key, &[input.time], sides));
                continue;
            }
            let entry = [Value::Int(input.time), input.fields];
            cx.update(&BUFFERS[side], &mut |cell| insert_sorted(cell, entry.clone()));
            cx.set_timer(input.time);
        }
        Ok(())
    }

    fn on_timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let is_due = |entry: &[Value]| entry[0] <= Value::Int(timer.at);
        let (mut due, mut version) = (Vec::new(), None);
        let [waiting, versions] = &BUFFERS;
        cx.update(waiting, &mut |cell| due = drain_while::<2>(cell, is_due));
        let use_newest = cx.bug(bugs::NEWEST_VERSION_JOINED);
        // Find the version that is valid at the timer's time, and drop the older ones.
        cx.update(versions, &mut |cell| {
            let valid = cell.items().chunks(2).rfind(|entry| use_newest || is_due(entry));
            let Some(valid) = valid.map(<[Value]>::to_vec) else { return };
            // A deleted row needs no version.
            let has_values = !is_tombstone(valid[1].items());
            drain_while::<2>(cell, |entry| {
                is_due(entry) && (entry[..] != valid[..] || !has_values)
            });
            version = has_values.then_some(valid);
        });
        for [_time, fields] in due.as_chunks::<2>().0 {
            let version = version.as_ref().map(|version| &version[1]);
            if version.is_some() || self.join.kind.is_outer(0) {
                let sides = [Some(fields), version];
                cx.emit(&self.join.output_row(timer.key, &[timer.at], sides));
            }
        }
        Ok(())
    }
}
