//! Joins with the row that a table had at a tuple's time. Rules after Flink's temporal joins in
//! event time, but that a change of the table which comes too late is reported as such.

use alloc::vec::Vec;

use super::table::refuse;
use super::{Join, Reader, insert, list, remove};
use crate::api::cell::{Cell, CellKind};
use crate::api::component::{Bolt, BoltContext, Outcome};
use crate::api::stream::Declarer;
use crate::api::time::Timer;
use crate::api::tuple::Tuple;
use crate::api::value::Value;
use crate::operators::window::LATE;
use crate::planted::PlantedBug;

/// Joins with the version of a row at a time, see [`Join::as_of`].
#[derive(Clone, Debug)]
pub struct VersionJoin {
    reader: Reader,
}

/// By side, time and fields in the order of their times: the tuples that wait for the watermark,
/// and the versions of the row; of those that the watermark has reached only the newest.
const TUPLES: [Cell; 2] =
    [Cell::new(0, "waiting", CellKind::Value), Cell::new(1, "versions", CellKind::Value)];

impl VersionJoin {
    pub(super) fn new(join: Join) -> VersionJoin {
        VersionJoin { reader: Reader::new(join) }
    }
}

impl Bolt for VersionJoin {
    fn declare(&self, declarer: &mut Declarer) {
        self.reader.declare(declarer);
        TUPLES.into_iter().for_each(|cell| _ = declarer.cell(cell));
        declarer.timers();
        if self.reader.join.kind.keeps(1) {
            refuse(self.reader.join.kind, declarer);
        }
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        for side in self.reader.join.sides(tuple) {
            let one = self.reader.read(tuple, side)?;
            if one.time <= cx.watermark() {
                cx.emit_to(LATE, &self.reader.join.row(&one.key, &[one.time], one.alone(side)));
                continue;
            }
            let entry = [Value::Int(one.time), one.fields];
            cx.update(&TUPLES[side], &mut |cell| insert(cell, entry.clone()));
            cx.set_timer(one.time);
        }
        Ok(())
    }

    fn timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let reached = |of: &[Value]| of[0] <= Value::Int(timer.at);
        let (mut due, mut version) = (Vec::new(), None);
        cx.update(&TUPLES[0], &mut |cell| due = remove::<2>(cell, reached));
        let newest = cx.bug(PlantedBug::NewestVersionJoined);
        cx.update(&TUPLES[1], &mut |cell| {
            let last =
                list(cell).chunks(2).rfind(|of| newest || reached(of)).map(<[Value]>::to_vec);
            let Some(last) = last else { return };
            // A row that is gone needs no version.
            let is_row = list(&last[1]).iter().any(|field| *field != Value::Null);
            remove::<2>(cell, |of| reached(of) && (of[..] != last[..] || !is_row));
            version = Some(last).filter(|_| is_row);
        });
        for one in due.chunks(2) {
            let version = version.as_ref().map(|of| &of[1]);
            if version.is_some() || self.reader.join.kind.keeps(0) {
                let row = self.reader.join.row(timer.key, &[timer.at], [Some(&one[1]), version]);
                cx.emit(&row);
            }
        }
        Ok(())
    }
}
