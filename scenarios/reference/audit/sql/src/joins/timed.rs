//! The specifications of window, interval and temporal joins, which discard rows as time passes.
//!
//! The audit compares each step of a running operator with a `Model`, a plain reimplementation that
//! tracks one key and records the expected output in `cx`. In `edge_cases!`, `new` is the arriving
//! change and `new.kept` the model before it. Side 0 is the left input, and side 1 the right one.

use std::collections::BTreeMap;

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::time::{END, LateKind};
use stormglass_api::value::Value;
use stormglass_audit::edge_cases;
use stormglass_audit::specification::{Due, Rule};
use stormglass_sql_functions::datetime::zone::window_deadline;
use stormglass_sql_operators::bolt::InputChange;
use stormglass_sql_operators::join::interval::{IntervalJoin, PREFIX};
use stormglass_sql_operators::join::temporal::TemporalJoin;
use stormglass_sql_operators::join::{JoinSpec, JoinType, WindowJoin};

use super::{are_partners, joined, padded};
use crate::changes::{Change, Row, concat};
use crate::model::{Expectation, Incoming, Model, OutputOrder};

/// The rows of both sides in one window.
#[derive(Clone, Debug, Default)]
pub(crate) struct Windowed {
    rows: [Vec<Row>; 2],
    closes: Option<i64>,
}

impl Windowed {
    fn partners(&self, spec: &JoinSpec, side: usize, row: &[Value]) -> Outcome<Vec<&Row>> {
        let mut partners = Vec::new();
        for other in &self.rows[1 - side] {
            if are_partners(spec, side, row, other)? {
                partners.push(other);
            }
        }
        Ok(partners)
    }

    fn result(&self, join: &WindowJoin) -> Outcome<Vec<Row>> {
        let mut result = Vec::new();
        for left in &self.rows[0] {
            match (join.join_type, &self.partners(&join.spec, 0, left)?[..]) {
                (JoinType::Semi, [_, ..]) | (JoinType::Anti, []) => result.push(left.clone()),
                (JoinType::Anti, _) => {}
                (JoinType::Left | JoinType::Full, []) => result.push(padded(&join.spec, 0, left)),
                (_, partners) => result.extend(partners.iter().map(|right| concat(left, right))),
            }
        }
        for right in &self.rows[1] {
            if join.join_type.keeps_right() && self.partners(&join.spec, 1, right)?.is_empty() {
                result.push(padded(&join.spec, 1, right));
            }
        }
        Ok(result)
    }
}

impl Incoming<'_, Windowed> {
    fn deadline(&self) -> Option<i64> {
        self.closes(Some(self.settings.window_ends[self.side]), self.settings.zone)
    }
}

impl Model for Windowed {
    type Settings = WindowJoin;
    const ORDER: OutputOrder = OutputOrder::Kinds;

    edge_cases! {
        "window join", new: Incoming<'_, Self>;
        "null keys on both sides" => new.has_null_key() && !new.kept.rows[1 - new.side].is_empty();
        "null value" => new.has_null_value();
        "closed window" => new.is_behind_watermark(new.deadline());
        "window that closes at the watermark" => new.deadline() == Some(new.watermark);
        "duplicate" => new.kept.rows[new.side].iter().any(|old| **old == *new.row);
    }

    fn on_change(
        &mut self,
        join: &WindowJoin,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let end = input.row[join.window_ends[input.side]].as_int();
        let closes = window_deadline(end.unwrap_or(END), join.zone);
        if !cx.report_if_late(closes, input.side) {
            self.closes = Some(closes);
            self.rows[input.side].push(input.row.into());
        }
        Ok(())
    }

    fn on_time(&mut self, join: &WindowJoin, cx: &mut Expectation<'_>) -> Outcome {
        if self.closes.is_some_and(|closes| closes <= cx.watermark) {
            for row in std::mem::take(self).result(join)? {
                cx.emit(RowKind::Insert, row);
            }
        }
        Ok(())
    }

    fn due(&self, _: &WindowJoin) -> Option<Due> {
        self.closes.map(Due::Watermark)
    }

    fn is_empty(&self) -> bool {
        self.closes.is_none()
    }
}

/// An interval join. As in Flink, an old row stays until the next clean-up of its side, or until a
/// row of the other side has seen it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Interval {
    rows: [Vec<IntervalRow>; 2],
    /// Per side: the time after which the next clean-up is due.
    cleanups: [Option<i64>; 2],
}

#[derive(Clone, Debug)]
struct IntervalRow {
    row: Row,
    time: i64,
    /// The latest time that a matching row of the other side can have.
    reach: i64,
    has_partner: bool,
}

/// Returns the latest time that has passed: the watermark, or the previous millisecond in
/// processing time.
fn passed_time(join: &IntervalJoin, cx: &Expectation<'_>) -> i64 {
    if join.times.is_some() { cx.watermark } else { cx.clock_millis() - 1 }
}

impl IntervalRow {
    /// Reports the row if it is late. It counts as dropped if it cannot appear in any result.
    fn report_if_late(&self, join: &IntervalJoin, side: usize, cx: &mut Expectation<'_>) {
        let passed = passed_time(join, cx);
        if self.time <= passed {
            let is_used = self.has_partner || self.reach > passed || join.join_type.keeps(side);
            cx.report(Rule::LateRow, side);
            cx.late.push(if is_used { LateKind::Processed } else { LateKind::Dropped });
        }
    }

    /// Discards the row. An outer join first emits it padded with nulls if it never matched.
    fn retire(self, join: &IntervalJoin, side: usize, cx: &mut Expectation<'_>) {
        if join.join_type.keeps(side) && !self.has_partner {
            cx.emit(RowKind::Insert, padded(&join.spec, side, &self.row));
        }
    }
}

impl Interval {
    fn clean_up(&mut self, join: &IntervalJoin, side: usize, cx: &mut Expectation<'_>) {
        let passed = passed_time(join, cx);
        for old in self.rows[side].extract_if(.., |row| row.reach < passed) {
            old.retire(join, side, cx);
        }
        if self.rows[side].is_empty() {
            self.cleanups[side] = None;
        }
    }
}

impl Incoming<'_, Interval> {
    fn time(&self) -> Option<i64> {
        self.row[self.settings.times?[self.side]].as_int()
    }

    /// Whether the other side has a row exactly `distance` milliseconds after this one.
    fn meets_at(&self, distance: i64) -> bool {
        let time = self.time().map(|time| time + distance);
        self.kept.rows[1 - self.side].iter().any(|other| Some(other.time) == time)
    }
}

impl Model for Interval {
    type Settings = IntervalJoin;
    const ORDER: OutputOrder = OutputOrder::Kinds;

    edge_cases! {
        "interval join", new: Incoming<'_, Self>;
        "null keys on both sides" => new.has_null_key() && !new.kept.rows[1 - new.side].is_empty();
        "null value" => new.has_null_value();
        "time behind the watermark" => new.is_behind_watermark(new.time());
        "time at the watermark" => new.time() == Some(new.watermark);
        "row at the lower bound" => new.meets_at(-new.settings.upper_bounds[1 - new.side]);
        "row at the upper bound" => new.meets_at(new.settings.upper_bounds[new.side]);
        "row 1 ms below the bounds" => new.meets_at(-new.settings.upper_bounds[1 - new.side] - 1);
        "row 1 ms above the bounds" => new.meets_at(new.settings.upper_bounds[new.side] + 1);
    }

    fn on_change(
        &mut self,
        join: &IntervalJoin,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let InputChange { side, row, .. } = input;
        let time = match join.times {
            Some(columns) => row[columns[side]].as_int(),
            None => Some(cx.clock_millis()),
        };
        let Some(time) = time else {
            if join.join_type.keeps(side) {
                cx.emit(RowKind::Insert, padded(&join.spec, side, row));
            }
            return Ok(());
        };
        let reach = time + join.upper_bounds[side];
        let mut new = IntervalRow { row: row.into(), time, reach, has_partner: false };
        for other in &mut self.rows[1 - side] {
            let is_near = other.time <= new.reach && new.time <= other.reach;
            if is_near && are_partners(&join.spec, side, row, &other.row)? {
                (new.has_partner, other.has_partner) = (true, true);
                cx.emit(RowKind::Insert, joined(side, row, &other.row));
            }
        }
        new.report_if_late(join, side, cx);
        self.clean_up(join, 1 - side, cx);
        if reach <= passed_time(join, cx) {
            new.retire(join, side, cx);
        } else {
            self.cleanups[side].get_or_insert(reach);
            self.rows[side].push(new);
        }
        Ok(())
    }

    fn on_time(&mut self, join: &IntervalJoin, cx: &mut Expectation<'_>) -> Outcome {
        for side in 0..2 {
            if self.cleanups[side].is_some_and(|time| time < passed_time(join, cx)) {
                self.clean_up(join, side, cx);
                self.cleanups[side] = self.rows[side].iter().map(|row| row.reach).min();
            }
        }
        Ok(())
    }

    fn due(&self, join: &IntervalJoin) -> Option<Due> {
        let passed = self.cleanups.iter().flatten().min()? + 1;
        Some(if join.times.is_some() { Due::Watermark(passed) } else { Due::Clock(passed + 1) })
    }

    fn is_empty(&self) -> bool {
        self.rows.iter().all(Vec::is_empty)
    }

    fn max_state_items(&self, join: &IntervalJoin) -> Option<usize> {
        let items = |side: usize| self.rows[side].len() * (PREFIX + join.spec.widths[side]);
        join.times.map(|_| items(0) + items(1))
    }
}

/// A join with the version that was valid at the time of each left row.
#[derive(Clone, Debug, Default)]
pub(crate) struct Temporal {
    /// In the order of arrival.
    waiting: Vec<Probe>,
    /// By the start of their validity. `None` is a delete.
    versions: BTreeMap<i64, Option<Row>>,
    due: Option<i64>,
}

/// A left change that waits until the watermark reaches its time.
#[derive(Clone, Debug)]
struct Probe {
    time: i64,
    change: Change,
}

impl Incoming<'_, Temporal> {
    fn time(&self) -> Option<i64> {
        self.row[self.settings.times[self.side]].as_int()
    }

    fn ties_with_version(&self) -> bool {
        self.time().is_some_and(|time| self.kept.versions.contains_key(&time))
    }
}

impl Model for Temporal {
    type Settings = TemporalJoin;

    edge_cases! {
        "temporal join", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "time behind the watermark" => new.is_behind_watermark(new.time());
        "time at the watermark" => new.time() == Some(new.watermark);
        "late version" => new.side == 1 && new.kind.adds() && new.is_behind_watermark(new.time());
        "delete of a version" => new.side == 1 && new.kind == RowKind::Delete;
        "row at the time of a version" => new.side == 0 && new.ties_with_version();
        "versions with equal times" => new.side == 1 && new.kind.adds() && new.ties_with_version();
    }

    fn on_change(
        &mut self,
        join: &TemporalJoin,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let Some(time) = input.row[join.times[input.side]].as_int() else {
            if input.side == 0 && join.outer {
                cx.emit(input.change, padded(&join.spec, 0, input.row));
            }
            return Ok(());
        };
        match (input.side, input.change) {
            (0, _) => self.waiting.push(Probe { time, change: input.into() }),
            (_, RowKind::UpdateBefore) => return Ok(()),
            (_, kind) => drop(self.versions.insert(time, kind.adds().then(|| input.row.into()))),
        }
        if time <= cx.watermark {
            cx.report([Rule::LateRow, Rule::LateVersion][input.side], input.side);
            cx.late.push(LateKind::Processed);
        }
        self.due = Some(self.due.unwrap_or(END).min(time));
        Ok(())
    }

    fn on_time(&mut self, join: &TemporalJoin, cx: &mut Expectation<'_>) -> Outcome {
        let watermark = cx.watermark;
        for Probe { time, change } in self.waiting.extract_if(.., |probe| probe.time <= watermark) {
            match self.versions.range(..=time).next_back() {
                Some((_, Some(version))) if are_partners(&join.spec, 0, &change.row, version)? => {
                    cx.emit(change.kind, concat(&change.row, version));
                }
                _ if join.outer => cx.emit(change.kind, padded(&join.spec, 0, &change.row)),
                _ => {}
            }
        }
        // Drop the versions before the one that is valid at the watermark.
        if let Some((&valid_since, _)) = self.versions.range(..=watermark).next_back() {
            self.versions = self.versions.split_off(&valid_since);
        }
        self.due = self.waiting.iter().map(|probe| probe.time).min();
        Ok(())
    }

    fn due(&self, _: &TemporalJoin) -> Option<Due> {
        self.due.map(Due::Watermark)
    }

    fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.versions.is_empty()
    }

    /// Each change is stored as its time, its kind and its row.
    fn max_state_items(&self, _: &TemporalJoin) -> Option<usize> {
        Some(3 * (self.waiting.len() + self.versions.len()))
    }
}
