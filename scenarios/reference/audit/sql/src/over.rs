//! The specification of `OVER`: each row gets the aggregates of the frame that ends with it.
//!
//! The audit compares each step of a running operator with a `Model`, a plain reimplementation that
//! tracks one key and records the expected output in `cx`. In `edge_cases!`, `new` is the arriving
//! change and `new.kept` the model before it. *Peers* are rows that are equal in the `ORDER BY`.

use std::collections::{BTreeMap, VecDeque};

use smallvec::SmallVec;
use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::time::BEGINNING;
use stormglass_api::value::Value;
use stormglass_audit::edge_cases;
use stormglass_audit::specification::{Due, Rule};
use stormglass_sql_functions::aggregate::{Aggregate, AggregateCall};
use stormglass_sql_operators::bolt::InputChange;
use stormglass_sql_operators::over::{Frame, HEADER, OverTime, OverValue};

use crate::aggregates::{Calls, Group};
use crate::changes::{Row, compare};
use crate::model::{Expectation, Incoming, Model};

/// The rows of a partition so far, in order.
#[derive(Clone, Debug, Default)]
struct Partition {
    rows: i64,
    /// Number of sets of rows that are equal in the order.
    peer_sets: i64,
    /// The rows that `LAG` can reach, newest first.
    recent: VecDeque<Row>,
    /// The rows of a bounded frame, oldest first.
    frame: VecDeque<FrameRow>,
    group: Group,
}

#[derive(Clone, Debug)]
struct FrameRow {
    /// The row number in a frame of `ROWS`, otherwise the time.
    position: i64,
    row: Row,
}

#[derive(Clone, Copy)]
struct OverWindow<'a> {
    calls: Calls<'a>,
    frame: Frame,
}

impl<'a> OverWindow<'a> {
    fn new(list: &'a [AggregateCall], frame: Frame) -> Self {
        let retracts = frame.preceding.is_some() && list.iter().all(retracts_exactly);
        OverWindow { calls: Calls { list, retracts }, frame }
    }

    fn longest_lag(&self) -> usize {
        self.calls.list.iter().fold(0, |longest, call| match call.function {
            Aggregate::Lag(offset) => longest.max(offset),
            _ => longest,
        })
    }
}

/// Whether retracting the oldest row gives the same result as leaving it out.
fn retracts_exactly(call: &AggregateCall) -> bool {
    match call.function {
        Aggregate::Count => true,
        Aggregate::Variance { .. } => false,
        _ => !call.ty.is_float() && !call.distinct,
    }
}

impl Partition {
    /// Appends rows that are equal in the order, and emits them with their results.
    fn append(
        &mut self,
        window: OverWindow<'_>,
        time: i64,
        peers: &[Row],
        emit: &mut dyn FnMut(Row),
    ) -> Outcome {
        let rank = self.rows + 1;
        self.peer_sets += 1;
        if !window.frame.by_rows {
            peers.iter().try_for_each(|row| self.move_frame(window, time, row))?;
        }
        for row in peers {
            self.rows += 1;
            self.recent.truncate(window.longest_lag());
            self.recent.push_front(row.clone());
            if window.frame.by_rows {
                self.move_frame(window, self.rows, row)?;
            }
            emit(self.with_results(row, window.calls, rank)?);
        }
        Ok(())
    }

    /// Adds a row to the frame, and removes the rows that fall out of it.
    fn move_frame(&mut self, window: OverWindow<'_>, position: i64, row: &Row) -> Outcome {
        if let Some(preceding) = window.frame.preceding {
            self.start_frame_at(position.saturating_sub(preceding), window.calls)?;
            self.frame.push_back(FrameRow { position, row: row.clone() });
        }
        self.group.add(window.calls, row, 1)
    }

    /// Removes the rows before `start`: by retracting them if that is exact, and otherwise by
    /// aggregating the remaining rows again.
    fn start_frame_at(&mut self, start: i64, calls: Calls<'_>) -> Outcome {
        let leaving = self.frame.partition_point(|old| old.position < start);
        if leaving == 0 || calls.retracts && !self.group.can_overflow(calls) {
            return self
                .frame
                .drain(..leaving)
                .try_for_each(|old| self.group.add(calls, &old.row, -1));
        }
        self.frame.drain(..leaving);
        self.group = Group::default();
        self.frame.iter().try_for_each(|kept| self.group.add(calls, &kept.row, 1))
    }

    /// Returns the row followed by the result of each call. Ranking functions and `LAG` come from
    /// its position.
    fn with_results(&self, row: &[Value], calls: Calls<'_>, rank: i64) -> Outcome<Row> {
        let mut output = self.group.row_after(row, calls);
        for (index, call) in calls.list.iter().enumerate() {
            let result = match call.function {
                Aggregate::RowNumber => self.rows.into(),
                Aggregate::Rank => rank.into(),
                Aggregate::DenseRank => self.peer_sets.into(),
                Aggregate::Lag(offset) => match self.recent.get(offset) {
                    Some(row) => call.args[0].eval(row)?,
                    None => call.lag_default(row)?,
                },
                _ => continue,
            };
            Row::make_mut(&mut output)[row.len() + index] = result;
        }
        Ok(output)
    }
}

/// `OVER` on an insert-only input, ordered by event time or processing time. Each result is final.
#[derive(Clone, Debug, Default)]
pub(crate) struct ByTime {
    waiting: BTreeMap<i64, SmallVec<Row, 1>>,
    emitted: Partition,
    last_emitted: Option<i64>,
}

impl ByTime {
    fn emit(
        &mut self,
        over: &OverTime,
        time: i64,
        peers: &[Row],
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        self.last_emitted = Some(time);
        let window = OverWindow::new(&over.calls.calls, over.frame);
        self.emitted.append(window, time, peers, &mut |row| cx.emit(RowKind::Insert, row))
    }
}

impl Incoming<'_, ByTime> {
    fn time(&self) -> Option<i64> {
        self.row[self.settings.time?].as_int()
    }

    fn range_start(&self) -> Option<i64> {
        let Frame { by_rows, preceding } = self.settings.frame;
        self.time()?.checked_sub(preceding.filter(|_| !by_rows)?)
    }

    fn has_row(&self, time: i64) -> bool {
        self.kept.waiting.contains_key(&time)
            || self.kept.emitted.frame.iter().any(|old| old.position == time)
    }
}

impl Model for ByTime {
    type Settings = OverTime;

    edge_cases! {
        "OVER by time", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "null value" => new.has_null_value();
        "time behind the watermark" => new.is_behind_watermark(new.time());
        "time at the watermark" => new.time() == Some(new.watermark);
        "time of the last emitted row" =>
            new.time().is_some() && new.time() == new.kept.last_emitted;
        "equal times" => new.time().is_some_and(|time| new.kept.waiting.contains_key(&time));
        "row at the start of the range" => new.range_start().is_some_and(|time| new.has_row(time));
        "row 1 ms before the range" => new.range_start().is_some_and(|time| new.has_row(time - 1));
    }

    fn on_change(
        &mut self,
        over: &OverTime,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let last_emitted = self.last_emitted.unwrap_or(BEGINNING);
        let Some(column) = over.time else {
            return self.emit(over, cx.clock_millis().max(last_emitted), &[input.row.into()], cx);
        };
        let Some(time) = input.row[column].as_int() else { return Ok(()) };
        // With a bounded frame, a row is late only if it is not after the last emitted one.
        let late_until = if over.frame.preceding.is_some() { last_emitted } else { cx.watermark };
        if time <= late_until {
            cx.drop_late(0);
            return Ok(());
        }
        self.waiting.entry(time).or_default().push(input.row.into());
        // After a restart has reset the watermark, a row can be accepted after later ones.
        if time <= last_emitted {
            cx.report(Rule::LateRow, 0);
        }
        Ok(())
    }

    fn on_time(&mut self, over: &OverTime, cx: &mut Expectation<'_>) -> Outcome {
        while let Some(first) = self.waiting.first_entry()
            && *first.key() <= cx.watermark
        {
            let (time, peers) = first.remove_entry();
            self.emit(over, time, &peers, cx)?;
        }
        Ok(())
    }

    fn defers_expiry(&self) -> bool {
        !self.waiting.is_empty()
    }

    fn due(&self, _: &OverTime) -> Option<Due> {
        self.waiting.keys().next().copied().map(Due::Watermark)
    }

    fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.last_emitted.is_none()
    }

    /// An emitted row is stored with its time. Counted only when no row waits.
    fn max_state_items(&self, over: &OverTime) -> Option<usize> {
        let rows = self.emitted.frame.len().max(self.emitted.recent.len());
        self.waiting.is_empty().then_some(HEADER + rows * (1 + over.width))
    }
}

/// `OVER` on an updating input, ordered by ordinary columns. Each change recomputes the partition,
/// and the rows that differ are emitted.
#[derive(Clone, Debug, Default)]
pub(crate) struct ByValue {
    rows: Vec<Row>,
    /// The same rows with their results.
    output: Vec<Row>,
}

impl ByValue {
    fn evaluate(&self, over: &OverValue) -> Outcome<Vec<Row>> {
        let frame = Frame { by_rows: over.by_rows, preceding: None };
        let (mut partition, mut output) = (Partition::default(), Vec::new());
        for peers in self.rows.chunk_by(|a, b| compare(&over.order, a, b).is_eq()) {
            let window = OverWindow::new(&over.calls.calls, frame);
            partition.append(window, 0, peers, &mut |row| output.push(row))?;
        }
        Ok(output)
    }
}

impl Model for ByValue {
    type Settings = OverValue;

    edge_cases! {
        "OVER by value", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "null value" => new.has_null_value();
        "retraction" => new.retracts();
        "tie" => new.kind.adds()
            && new.kept.rows.iter().any(|old| compare(&new.settings.order, old, new.row).is_eq());
    }

    fn on_change(
        &mut self,
        over: &OverValue,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let mut before = Vec::from_iter(self.output.iter().cloned().map(Some));
        if input.change.adds() {
            let index =
                self.rows.partition_point(|row| compare(&over.order, row, input.row).is_le());
            self.rows.insert(index, input.row.into());
            before.insert(index, None);
        } else if let Some(index) = self.rows.iter().position(|row| **row == *input.row) {
            self.rows.remove(index);
            cx.replace(before.remove(index), None);
        } else {
            cx.report(Rule::UnknownRetraction, 0);
        }
        self.output = self.evaluate(over)?;
        for (before, after) in before.into_iter().zip(&self.output) {
            match before {
                None => cx.emit(input.change, after.clone()),
                Some(same) if same == *after => {}
                before => cx.replace(before, Some(after.clone())),
            }
        }
        Ok(())
    }

    fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }
}
