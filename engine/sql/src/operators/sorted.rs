//! Rows that wait for event time: in order, and in sessions.

use stormglass_engine::api::component::Outcome;
use stormglass_engine::api::state::ValueState;
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::time::LateKind;
use stormglass_engine::api::value::Value;

use super::{Context, RowKind, Work, coded, kind_of, packed, row};
use crate::late::LateRow;
use crate::relation::{Order, compare};

/// Rows whose time has not come.
const WAITING: ValueState = ValueState::new(0, "waiting");
/// The last time whose rows are out.
const LAST: ValueState = ValueState::new(1, "last");

/// Gives out rows in the order of event time.
#[derive(Clone, Debug)]
pub(crate) struct Sorting {
    /// The first column is the event time.
    pub(crate) order: Vec<Order>,
}

impl Work for Sorting {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(WAITING).state(LAST).timers();
    }

    fn change(&self, _: usize, _: RowKind, one: &[Value], cx: &mut Context<'_>) -> Outcome {
        let last = cx.bolt.get(LAST).and_then(Value::as_int).unwrap_or(i64::MIN);
        let Some(time) = one[self.order[0].column].as_int() else { return Ok(()) };
        if time <= last {
            cx.drop_late(0, RowKind::Insert, one, time);
        } else {
            let mut waiting = cx.take(&WAITING);
            waiting.push(packed(one));
            cx.put(&WAITING, waiting);
            cx.set_timer(time);
        }
        Ok(())
    }

    fn time(&self, at: i64, _: &[Value], cx: &mut Context<'_>) -> Outcome {
        let is_due = |one: &Value| row(one)[self.order[0].column] <= Value::Int(at);
        let (mut due, waiting): (Vec<_>, Vec<_>) = cx.take(&WAITING).into_iter().partition(is_due);
        cx.put(&WAITING, waiting);
        cx.bolt.put(LAST, at.into());
        due.sort_by(|a, b| compare(&self.order, row(a), row(b)));
        for one in due {
            cx.emit(RowKind::Insert, row(&one).to_vec())?;
        }
        Ok(())
    }
}

/// Gives out the rows of each session when it is over, with its start, end and time.
#[derive(Clone, Debug)]
pub(crate) struct Sessions {
    pub(crate) time: usize,
    pub(crate) gap: i64,
}

/// Start, end and rows of each open session, one after the other. A row is behind its kind.
const OPEN: ValueState = ValueState::new(0, "open");

impl Work for Sessions {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(OPEN).timers();
    }

    fn change(&self, _: usize, change: RowKind, one: &[Value], cx: &mut Context<'_>) -> Outcome {
        let Some(time) = one[self.time].as_int() else { return Ok(()) };
        let (mut start, mut end, mut rows) = (time, time + self.gap, Vec::new());
        let (all, mut open) = (cx.take(&OPEN), Vec::new());
        let mut ended = Vec::new();
        for session in all.chunks_exact(3) {
            let (from, to) = (session[0].as_int().unwrap_or(0), session[1].as_int().unwrap_or(0));
            // Sessions that touch are one.
            if from <= time + self.gap && to >= time {
                (start, end) = (start.min(from), end.max(to));
                rows.extend_from_slice(row(&session[2]));
                ended.push(to - 1);
            } else {
                open.extend_from_slice(session);
            }
        }
        if end - 1 <= cx.now() {
            cx.put(&OPEN, all);
            cx.drop_late(0, change, one, time);
            return Ok(());
        }
        if time <= cx.now() {
            // It cannot join sessions that are over.
            LateRow::new(LateKind::Note, 0, change, one).report(time, cx);
        }
        rows.extend([coded(change), packed(one)]);
        open.extend([start.into(), end.into(), packed(&rows)]);
        cx.put(&OPEN, open);
        ended.into_iter().for_each(|timer| cx.delete_timer(timer));
        cx.set_timer(end - 1);
        Ok(())
    }

    fn time(&self, at: i64, _: &[Value], cx: &mut Context<'_>) -> Outcome {
        let mut open = Vec::new();
        for session in cx.take(&OPEN).chunks_exact(3) {
            if session[1] > Value::Int(at + 1) {
                open.extend_from_slice(session);
                continue;
            }
            let end = session[1].as_int().unwrap_or(0);
            for of in row(&session[2]).chunks_exact(2) {
                let mut one = row(&of[1]).to_vec();
                one.extend([session[0].clone(), end.into(), (end - 1).into()]);
                cx.emit(kind_of(&of[0]), one)?;
            }
        }
        cx.put(&OPEN, open);
        Ok(())
    }
}
