//! Sort keys, and the operator that sorts by event time.

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::state::ValueState;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::value::Value;
use stormglass_sql_functions::cast;
use stormglass_sql_functions::types::SqlType;

use crate::bolt::{InputChange, OperatorContext, StreamOperator, pack_row, unpack_row};
use crate::bugs;
use crate::state::SqlCell;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Order {
    pub column: usize,
    pub ty: SqlType,
    pub descending: bool,
    pub nulls_first: bool,
}

/// Compares two rows by their sort keys, with a fast path for a first key that is an integer.
#[inline]
pub fn compare_rows(order: &[Order], a: &[Value], b: &[Value]) -> std::cmp::Ordering {
    if let Some(key) = order.first()
        && let (Value::Int(a), Value::Int(b)) = (&a[key.column], &b[key.column])
        && a != b
    {
        return if key.descending { b.cmp(a) } else { a.cmp(b) };
    }
    compare_all_columns(order, a, b)
}

#[inline(never)]
fn compare_all_columns(order: &[Order], a: &[Value], b: &[Value]) -> std::cmp::Ordering {
    for key in order {
        let (a, b) = (&a[key.column], &b[key.column]);
        if let (Value::Int(a), Value::Int(b)) = (a, b) {
            if a == b {
                continue;
            }
            return if key.descending { b.cmp(a) } else { a.cmp(b) };
        }
        let ordering = match (matches!(a, Value::Null), matches!(b, Value::Null)) {
            (false, false) => {
                let ascending = cast::compare(a, b, key.ty);
                if key.descending { ascending.reverse() } else { ascending }
            }
            (a_is_null, b_is_null) if key.nulls_first => b_is_null.cmp(&a_is_null),
            (a_is_null, b_is_null) => a_is_null.cmp(&b_is_null),
        };
        if ordering.is_ne() {
            return ordering;
        }
    }
    std::cmp::Ordering::Equal
}

/// Rows that wait for the watermark.
const WAITING: ValueState = ValueState::new(0, SqlCell::Waiting.name());
/// Time of the last emitted rows.
const LAST_EMITTED: ValueState = ValueState::new(1, "last");

/// Buffers rows until the watermark reaches their time, and then emits them in order. A row is
/// dropped as late if rows with the same or a later time have been emitted.
#[derive(Clone, PartialEq, Debug)]
pub struct EventTimeSort {
    /// Sort keys. The first is the event time.
    pub order: Vec<Order>,
}

impl StreamOperator for EventTimeSort {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(WAITING).state(LAST_EMITTED).timers();
    }

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let row = input.row;
        let last = cx.bolt.get(LAST_EMITTED).and_then(Value::as_int).unwrap_or(i64::MIN);
        let Some(time) = row[self.order[0].column].as_int() else { return Ok(()) };
        if time <= last {
            cx.drop_late(row, time);
        } else {
            let mut waiting = cx.take_list(&WAITING);
            waiting.push(pack_row(row));
            cx.put_list(&WAITING, waiting);
            cx.set_timer(time);
            cx.feeds_timers(|| [time; 2]);
        }
        Ok(())
    }

    fn on_timer(&self, time: i64, _: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        let is_due = |row: &Value| unpack_row(row)[self.order[0].column] <= Value::Int(time);
        let (mut due, waiting): (Vec<_>, Vec<_>) =
            cx.take_list(&WAITING).into_iter().partition(is_due);
        cx.put_list(&WAITING, waiting);
        cx.bolt.put(LAST_EMITTED, time.into());
        if due.len() > 1 && !cx.bolt.bug(bugs::SORTED_BY_TIME_ONLY) {
            due.sort_by(|a, b| compare_rows(&self.order, unpack_row(a), unpack_row(b)));
        }
        for row in due {
            cx.emit(RowKind::Insert, unpack_row(&row))?;
        }
        Ok(())
    }
}
