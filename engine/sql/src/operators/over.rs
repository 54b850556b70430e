//! `OVER`: aggregates over the rows up to each row.

use std::cmp::Ordering;

use stormglass_engine::api::component::{ComponentError, Outcome};
use stormglass_engine::api::state::{ListState, ValueState};
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::value::Value;

use super::{Context, RowKind, Work, packed, row};
use crate::aggregate::{Accumulators, Aggregate};
use crate::relation::{Frame, Order, compare};

/// Rows whose time has not come: time and row, one after the other.
const WAITING: ValueState = ValueState::new(0, "waiting");
/// Number of rows and of different times so far, what the aggregates have, times and rows that are
/// still needed, and the last time.
const SEEN: ValueState = ValueState::new(1, "seen");

/// The functions that number rows, or look at one of them, for a row at a place. `peers` are the
/// rows with the same order as this one.
fn ranked(
    calls: &Accumulators,
    results: &mut [Value],
    (rows, groups): (i64, i64),
    earlier: &dyn Fn(usize) -> Option<Value>,
    within: usize,
) -> Result<(), ComponentError> {
    for (call, result) in calls.calls.iter().zip(results) {
        *result = match call.function {
            Aggregate::RowNumber => (rows + within as i64 + 1).into(),
            Aggregate::Rank => (rows + 1).into(),
            Aggregate::DenseRank => (groups + 1).into(),
            Aggregate::Lag(offset) => match earlier(offset) {
                Some(found) => call.of[0].value(row(&found))?,
                None => Value::Null,
            },
            _ => continue,
        };
    }
    Ok(())
}

/// In the order of event time, or of arrival.
#[derive(Clone, Debug)]
pub(crate) struct OverTime {
    pub(crate) time: Option<usize>,
    pub(crate) calls: Accumulators,
    pub(crate) frame: Frame,
}

impl OverTime {
    /// The time up to which rows of the current key are late. As in Flink, a frame of limited
    /// length takes a row behind the watermark unless a later one is out already.
    fn late_until(&self, cx: &mut Context<'_>) -> i64 {
        if self.frame.before.is_none() {
            return cx.now();
        }
        cx.bolt.get(SEEN).and_then(|seen| row(seen).get(4)?.as_int()).unwrap_or(i64::MIN)
    }

    /// Gives out the rows of one time.
    fn give(&self, at: i64, rows: &[Value], cx: &mut Context<'_>) -> Outcome {
        let seen = cx.take(&SEEN);
        let number = |at: usize| seen.get(at).and_then(Value::as_int).unwrap_or(0);
        let list = |at: usize| seen.get(at).map_or(Vec::new(), |value| row(value).to_vec());
        let (count, times, mut states, mut history) = (number(0), number(1), list(2), list(3));
        if states.is_empty() {
            states = self.calls.start();
        }
        let old = history.len();
        history.extend(rows.iter().flat_map(|one| [at.into(), one.clone()]));
        if !self.frame.rows && self.frame.before.is_none() {
            for one in rows {
                self.calls.change(&mut states, row(one), true)?;
            }
        }
        for (within, one) in rows.iter().enumerate() {
            let end = old + 2 * within;
            let mut results = match self.frame {
                Frame { before: None, rows: false } => self.calls.results(&states),
                Frame { before: None, rows: true } => {
                    self.calls.change(&mut states, row(one), true)?;
                    self.calls.results(&states)
                }
                Frame { before: Some(before), rows: by_rows } => {
                    let all = match by_rows {
                        true => &history[end.saturating_sub(2 * before as usize)..end + 2],
                        false => &history[..],
                    };
                    let mut states = self.calls.start();
                    for entry in all.chunks_exact(2) {
                        if by_rows || entry[0] >= Value::Int(at.saturating_sub(before)) {
                            self.calls.change(&mut states, row(&entry[1]), true)?;
                        }
                    }
                    self.calls.results(&states)
                }
            };
            let earlier = |offset: usize| {
                end.checked_sub(2 * offset).and_then(|at| history.get(at + 1).cloned())
            };
            ranked(&self.calls, &mut results, (count, times), &earlier, within)?;
            cx.emit(RowKind::Insert, row(one).iter().cloned().chain(results).collect())?;
        }
        let lags = self.calls.calls.iter().map(|call| match call.function {
            Aggregate::Lag(offset) => offset,
            _ => 0,
        });
        let mut kept = lags.max().unwrap_or(0);
        match self.frame {
            Frame { before: Some(before), rows: true } => kept = kept.max(before as usize),
            Frame { before: Some(before), rows: false } => {
                let oldest = Value::Int(at.saturating_sub(before));
                let near = history.chunks_exact(2).filter(|entry| entry[0] >= oldest).count();
                kept = kept.max(near);
            }
            _ => {}
        }
        history.drain(..history.len().saturating_sub(2 * kept));
        let count = count + rows.len() as i64;
        let seen =
            vec![count.into(), (times + 1).into(), packed(&states), packed(&history), at.into()];
        cx.put(&SEEN, seen);
        Ok(())
    }
}

impl Work for OverTime {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(WAITING).state(SEEN);
        if self.time.is_some() {
            declarer.timers();
        }
    }

    fn change(&self, _: usize, _: RowKind, one: &[Value], cx: &mut Context<'_>) -> Outcome {
        let Some(column) = self.time else { return self.give(0, &[packed(one)], cx) };
        let Some(time) = one[column].as_int() else { return Ok(()) };
        if time <= self.late_until(cx) {
            cx.drop_late(0, RowKind::Insert, one, time);
        } else {
            let mut waiting = cx.take(&WAITING);
            waiting.extend([time.into(), packed(one)]);
            cx.put(&WAITING, waiting);
            cx.set_timer(time);
        }
        Ok(())
    }

    fn time(&self, at: i64, _: &[Value], cx: &mut Context<'_>) -> Outcome {
        let (mut due, mut waiting) = (Vec::new(), Vec::new());
        for entry in cx.take(&WAITING).chunks_exact(2) {
            match entry[0] == Value::Int(at) {
                true => due.push(entry[1].clone()),
                false => waiting.extend_from_slice(entry),
            }
        }
        cx.put(&WAITING, waiting);
        if due.is_empty() { Ok(()) } else { self.give(at, &due, cx) }
    }
}

const ROWS: ListState = ListState::new(0, "rows");

/// In the order of values: a new row changes the results of those behind it.
#[derive(Clone, Debug)]
pub(crate) struct OverValue {
    pub(crate) order: Vec<Order>,
    pub(crate) calls: Accumulators,
    /// Whether rows of equal order have results of their own.
    pub(crate) rows: bool,
}

impl OverValue {
    /// The results of all rows.
    fn results(&self, rows: &[Value]) -> Result<Vec<Vec<Value>>, ComponentError> {
        let (mut states, mut all, mut groups) = (self.calls.start(), Vec::new(), 0);
        let is_equal = |a: &Value, b: &Value| compare(&self.order, row(a), row(b)).is_eq();
        for peers in rows.chunk_by(is_equal) {
            let start = all.len();
            if !self.rows {
                for one in peers {
                    self.calls.change(&mut states, row(one), true)?;
                }
            }
            for (within, one) in peers.iter().enumerate() {
                if self.rows {
                    self.calls.change(&mut states, row(one), true)?;
                }
                let mut results = self.calls.results(&states);
                let earlier =
                    |offset: usize| rows.get((start + within).checked_sub(offset)?).cloned();
                ranked(&self.calls, &mut results, (start as i64, groups), &earlier, within)?;
                all.push(results);
            }
            groups += 1;
        }
        Ok(all)
    }
}

impl Work for OverValue {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(ROWS);
    }

    fn change(&self, _: usize, change: RowKind, one: &[Value], cx: &mut Context<'_>) -> Outcome {
        let mut rows = cx.take(&ROWS);
        let before = self.results(&rows)?;
        let (mut old, mut is) = (Vec::new(), None);
        if change.adds() {
            let behind = |other: &Value| compare(&self.order, row(other), one) != Ordering::Greater;
            let at = rows.partition_point(behind);
            rows.insert(at, packed(one));
            is = Some(at);
            old.extend(before);
            old.insert(at, Vec::new());
        } else if let Some(at) = rows.iter().position(|other| row(other) == one) {
            rows.remove(at);
            old.extend(before);
            let results = old.remove(at);
            cx.emit(RowKind::Delete, [one, &results].concat())?;
        } else {
            cx.put(&ROWS, rows);
            return Ok(());
        }
        let after = self.results(&rows)?;
        for (at, (old, new)) in old.iter().zip(&after).enumerate() {
            let one = row(&rows[at]);
            if is == Some(at) {
                cx.emit(change, [one, new].concat())?;
            } else if old != new {
                cx.emit(RowKind::UpdateBefore, [one, old].concat())?;
                cx.emit(RowKind::UpdateAfter, [one, new].concat())?;
            }
        }
        cx.put(&ROWS, rows);
        Ok(())
    }
}
