//! Joins with the latest row of a table. Rules after Kafka Streams' joins with a `KTable`, but that
//! a row is deleted only if there was one.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Join, JoinKind, Reader, list};
use crate::api::component::{Bolt, BoltContext, Outcome};
use crate::api::state::ValueState;
use crate::api::stream::Declarer;
use crate::api::tuple::Tuple;
use crate::api::value::Value;

/// Joins with the latest row of a table, see [`Join::look_up`] and [`Join::tables`].
#[derive(Clone, Debug)]
pub struct TableJoin {
    reader: Reader,
    /// The left input is a table, too.
    both: bool,
}

/// The latest row of a key, by side: its time and its fields.
const ROWS: [ValueState; 2] = [ValueState::new(0, "left"), ValueState::new(1, "right")];

impl TableJoin {
    pub(super) fn new(join: Join, both: bool) -> TableJoin {
        TableJoin { reader: Reader::new(join), both }
    }

    /// Whether there is a row of these two.
    fn is_joined(&self, rows: &[Option<Value>; 2]) -> bool {
        match rows.each_ref().map(Option::is_some) {
            [true, false] => self.reader.join.kind.keeps(0),
            [false, true] => self.reader.join.kind.keeps(1),
            [both, _] => both,
        }
    }
}

impl Bolt for TableJoin {
    fn declare(&self, declarer: &mut Declarer) {
        let names = self.reader.join.names(&["time"]);
        declarer.stream(&names.iter().map(|name| name.as_str()).collect::<Vec<_>>());
        self.reader.join.declare_inputs(declarer);
        declarer.state(ROWS[0]).state(ROWS[1]);
        if !self.both && self.reader.join.kind.keeps(1) {
            refuse(self.reader.join.kind, declarer);
        }
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        for side in self.reader.join.sides(tuple) {
            let one = self.reader.read(tuple, side)?;
            let mut rows = ROWS.map(|of| cx.get(of).cloned());
            let before = self.is_joined(&rows);
            let is_row = list(&one.fields).iter().any(|field| *field != Value::Null);
            let is_table = self.both || side == 1;
            let row = Value::List(Arc::new([Value::Int(one.time), one.fields].into()));
            rows[side] = Some(row).filter(|_| is_row || !is_table);
            if is_table {
                cx.put(ROWS[side], rows[side].clone().unwrap_or(Value::Null));
            }
            let times = rows.iter().flatten().filter_map(|row| list(row)[0].as_int());
            let time = if self.both { times.fold(one.time, i64::max) } else { one.time };
            if self.is_joined(&rows) && (self.both || side == 0) {
                let both = rows.each_ref().map(|row| row.as_ref().map(|row| &list(row)[1]));
                cx.emit(&self.reader.join.row(&one.key, &[time], both));
            } else if before && self.both {
                cx.emit(&self.reader.join.row(&one.key, &[time], [None, None]));
            }
        }
        Ok(())
    }
}

/// A row of a table that finds no partner is no event: there is nothing that could come out.
pub(super) fn refuse(kind: JoinKind, declarer: &mut Declarer) {
    declarer.refuse(alloc::format!(
        "its join with a table is of the kind {kind:?}: only Inner and Left are possible"
    ));
}
