//! Joins with the latest row of a table. Modeled on Kafka Streams' `KTable` joins, except that a
//! deletion is emitted only if the row existed.
//!
//! Side 0 is the left input, which is a stream or a table. Side 1 is the right input, which is
//! always a table.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::any::Any;

use super::{Join, JoinKind};
use crate::component::{Bolt, BoltContext, Outcome};
use crate::operators::basic::is_tombstone;
use crate::operators::bugs;
use crate::state::ValueState;
use crate::time::TimeDomain;
use crate::topology::stream::Declarer;
use crate::tuple::Tuple;
use crate::value::Value;

/// Joins with the latest row of a table, see [`Join::look_up`] and [`Join::tables`].
#[derive(Clone, Debug)]
pub struct TableJoin {
    /// The inputs and the join type.
    pub join: Join,
    /// Whether the left input is a table too.
    pub is_table_table: bool,
}

/// The latest row of a key, by side: its time and its fields.
const ROWS: [ValueState; 2] = [ValueState::new(0, "left"), ValueState::new(1, "right")];

impl TableJoin {
    /// Whether this left and right row produce an output row, given the join type.
    fn is_joined(&self, rows: &[Option<Value>; 2]) -> bool {
        match rows.each_ref().map(Option::is_some) {
            [true, false] => self.join.kind.is_outer(0),
            [false, true] => self.join.kind.is_outer(1),
            [true, true] => true,
            [false, false] => false,
        }
    }
}

impl Bolt for TableJoin {
    fn definition(&self) -> Option<&dyn Any> {
        Some(self)
    }

    fn declare(&self, declarer: &mut Declarer) {
        let names = self.join.output_fields(&["time"]);
        declarer.stream(&names.iter().map(|name| name.as_str()).collect::<Vec<_>>());
        self.join.declare_inputs(TimeDomain::Event, declarer);
        declarer.state(ROWS[0]).state(ROWS[1]);
        if !self.is_table_table && self.join.kind.is_outer(1) {
            reject_join_kind(self.join.kind, declarer);
        }
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        for side in self.join.sides(tuple) {
            let input = self.join.read(tuple, side)?;
            let mut rows = ROWS.map(|cell| cx.get(cell).cloned());
            let was_joined = self.is_joined(&rows);
            let has_values = !is_tombstone(input.fields.items());
            let is_table = self.is_table_table || side == 1;
            let row = Value::List(Arc::new([Value::Int(input.time), input.fields].into()));
            // A tombstone deletes the row of a table. In a stream it is an ordinary tuple.
            rows[side] = (has_values || !is_table).then_some(row);
            if is_table {
                cx.put(ROWS[side], rows[side].clone().unwrap_or(Value::Null));
            }
            if self.is_table_table && side == 1 && cx.bug(bugs::RIGHT_CHANGE_NOT_JOINED) {
                continue;
            }
            let times = rows.iter().flatten().filter_map(|row| row.items()[0].as_int());
            let time =
                if self.is_table_table { times.fold(input.time, i64::max) } else { input.time };
            // In a stream-table join, only the stream causes output. In a table-table join both
            // sides do, and a joined row that disappears is emitted as a tombstone.
            if self.is_joined(&rows) && (self.is_table_table || side == 0) {
                let sides = rows.each_ref().map(|row| row.as_ref().map(|row| &row.items()[1]));
                cx.emit(&self.join.output_row(&input.key, &[time], sides));
            } else if was_joined && self.is_table_table {
                cx.emit(&self.join.output_row(&input.key, &[time], [None, None]));
            }
        }
        Ok(())
    }
}

/// Rejects a right or full join with a table: an unmatched table row is not an event, so there is
/// nothing to emit.
pub(super) fn reject_join_kind(kind: JoinKind, declarer: &mut Declarer) {
    declarer
        .refuse(alloc::format!("a {kind:?} join with a table is not supported: use Inner or Left"));
}
