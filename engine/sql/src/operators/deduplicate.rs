//! One row of each key: the first or the latest.

use stormglass_engine::api::component::Outcome;
use stormglass_engine::api::state::ValueState;
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::value::Value;
use stormglass_engine::planted::PlantedBug;

use super::{Context, RowKind, Work, packed, row};

const ROW: ValueState = ValueState::new(0, "row");

/// The row that is there once its first row is out.
const OUT: Value = Value::Bool(true);

/// The latest row of each key.
#[derive(Clone, Debug)]
pub(crate) struct Latest {
    /// The column with the time that decides; without one it is the order of arrival.
    pub(crate) time: Option<usize>,
}

impl Work for Latest {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(ROW);
    }

    fn change(&self, _: usize, change: RowKind, one: &[Value], cx: &mut Context<'_>) -> Outcome {
        let before = cx.bolt.get(ROW).cloned().filter(|before| *before != Value::Null);
        if !change.adds() {
            if let Some(before) = before.filter(|_| change == RowKind::Delete) {
                cx.bolt.put(ROW, Value::Null);
                cx.emit(RowKind::Delete, row(&before).to_vec())?;
            }
            return Ok(());
        }
        let Some(before) = before else {
            cx.bolt.put(ROW, packed(one));
            return cx.emit(RowKind::Insert, one.to_vec());
        };
        let stays = match self.time {
            Some(at) => row(&before)[at] > one[at],
            None => row(&before) == one,
        };
        if stays {
            return Ok(());
        }
        cx.bolt.put(ROW, packed(one));
        cx.emit(RowKind::UpdateBefore, row(&before).to_vec())?;
        cx.emit(RowKind::UpdateAfter, one.to_vec())
    }
}

/// The first row of each key. By event time it comes out when no earlier one can come any more.
#[derive(Clone, Debug)]
pub(crate) struct First {
    pub(crate) time: Option<usize>,
}

impl Work for First {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(ROW);
        if self.time.is_some() {
            declarer.timers();
        }
    }

    fn change(&self, _: usize, _: RowKind, one: &[Value], cx: &mut Context<'_>) -> Outcome {
        let before = cx.bolt.get(ROW).cloned().filter(|before| *before != Value::Null);
        let time = self.time.and_then(|column| one[column].as_int());
        if let Some(time) = time.filter(|time| *time < cx.now()) {
            cx.drop_late(0, RowKind::Insert, one, time);
            return Ok(());
        }
        if before == Some(OUT) {
            return Ok(());
        }
        let Some(column) = self.time else {
            cx.bolt.put(ROW, OUT);
            return cx.emit(RowKind::Insert, one.to_vec());
        };
        let Some(time) = time else { return Ok(()) };
        if let Some(before) = before.as_ref().and_then(|before| row(before)[column].as_int()) {
            if before <= time || cx.bolt.bug(PlantedBug::FirstRowByArrival) {
                return Ok(());
            }
            cx.delete_timer(before);
        }
        cx.bolt.put(ROW, packed(one));
        cx.set_timer(time);
        Ok(())
    }

    fn time(&self, _: i64, _: &[Value], cx: &mut Context<'_>) -> Outcome {
        let first = cx.bolt.get(ROW).cloned().unwrap_or(OUT);
        cx.bolt.put(ROW, OUT);
        if first == OUT { Ok(()) } else { cx.emit(RowKind::Insert, row(&first).to_vec()) }
    }
}
