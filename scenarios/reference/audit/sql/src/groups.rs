//! The specification of `GROUP BY` aggregation, with one group per key.
//!
//! The audit compares each step of a running operator with a `Model`, a plain reimplementation that
//! tracks one key and records the expected output in `cx`. In `edge_cases!`, `new` is the arriving
//! change and `new.kept` the model before it.

use std::collections::BTreeMap;

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::time::END;
use stormglass_api::value::{Value, fingerprint};
use stormglass_audit::edge_cases;
use stormglass_audit::specification::{Due, Rule};
use stormglass_sql_functions::datetime::zone::window_deadline;
use stormglass_sql_operators::bolt::InputChange;
use stormglass_sql_operators::group::GroupAggregate;

use crate::aggregates::{Calls, Group, ValueTtl};
use crate::changes::{Row, weight};
use crate::model::{Expectation, Incoming, Model};

/// The number of copies of each row of an aggregate, by fingerprint.
#[derive(Clone, Debug, Default)]
pub(crate) struct LiveRows(BTreeMap<u64, i64>);

impl LiveRows {
    fn copies(&self, row: &[Value]) -> i64 {
        self.0.get(&fingerprint(row)).copied().unwrap_or(0)
    }

    /// Counts a change, and reports a retraction that has no row.
    pub(crate) fn track(
        &mut self,
        calls: Calls<'_>,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) {
        if !calls.retracts {
            return;
        }
        let row = fingerprint(input.row);
        match self.0.remove(&row).unwrap_or(0) + weight(input.change) {
            ..0 => cx.report(Rule::UnknownRetraction, 0),
            0 => {}
            copies => drop(self.0.insert(row, copies)),
        }
    }
}

/// A group that also reports retractions of rows that it does not contain.
#[derive(Clone, Debug, Default)]
pub(crate) struct TrackedGroup {
    pub(crate) group: Group,
    live: LiveRows,
}

impl TrackedGroup {
    pub(crate) fn add(
        &mut self,
        calls: Calls<'_>,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        self.live.track(calls, input, cx);
        self.group.add(calls, input.row, weight(input.change))
    }
}

/// A group whose row is updated with each change.
#[derive(Clone, Debug, Default)]
pub(crate) struct UpdatingGroup {
    group: Group,
    live: LiveRows,
    output: Option<Row>,
}

impl Model for UpdatingGroup {
    type Settings = GroupAggregate;

    edge_cases! {
        "aggregation", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "null value" => new.has_null_value();
        "delete" => new.kind == RowKind::Delete;
        "update" => new.kind == RowKind::UpdateAfter;
        "null in the first row" => new.kept.is_empty() && new.has_null_value();
        "limit of INT" => new.row.contains(&Value::Int(i32::MAX.into()));
        "retraction of a null" => new.retracts() && new.has_null_value();
        "retraction of a duplicate" => new.retracts() && new.kept.live.copies(new.row) > 1;
        "retraction of the last row" => new.retracts() && new.kept.group.rows == 1;
        "retraction without a group" => new.retracts() && new.kept.is_empty();
    }

    fn on_change(
        &mut self,
        aggregate: &GroupAggregate,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let calls = Calls::from(&aggregate.calls);
        self.live.track(calls, input, cx);
        if self.is_empty() && !input.change.adds() && !aggregate.is_two_phase {
            return Ok(());
        }
        let ttl = aggregate.ttl.map(|ttl| ValueTtl { now: cx.clock, deadline: cx.deadline(ttl) });
        if let Some(ttl) = ttl
            && self.group.expire_lists(calls, input.row, weight(input.change), ttl)?
        {
            cx.report(Rule::Expiry, 0);
            // Flink computes the row that it retracts from the state that is left.
            self.output = Some(self.group.row_after(cx.step.key, calls));
        }
        if self.group.add_expiring(
            calls,
            input.row,
            weight(input.change),
            ttl,
            &aggregate.monotonic,
        )? {
            cx.report(Rule::Expiry, 0);
        }
        let before = self.output.take();
        match self.group.rows {
            0 => *self = Self::default(),
            _ => self.output = Some(self.group.row_after(cx.step.key, calls)),
        }
        // With a time to live, an unchanged row is emitted too, because it renews the state of the
        // next operator.
        if before != self.output || ttl.is_some() || aggregate.feeds_variance(input.row)? {
            cx.replace(before, self.output.clone());
        }
        Ok(())
    }

    fn is_empty(&self) -> bool {
        self.output.is_none()
    }
}

/// A group whose key includes a window. Its row is emitted when the window closes.
#[derive(Clone, Debug, Default)]
pub(crate) struct WindowGroup {
    rows: TrackedGroup,
    /// The watermark that closes the window.
    closes: Option<i64>,
}

impl Incoming<'_, WindowGroup> {
    fn deadline(&self) -> Option<i64> {
        self.closes(self.settings.window_end, self.settings.zone)
    }
}

impl Model for WindowGroup {
    type Settings = GroupAggregate;

    edge_cases! {
        "unsliced window", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "null value" => new.has_null_value();
        "closed window" => new.is_behind_watermark(new.deadline());
        "retraction of the last row" => new.retracts() && new.kept.rows.group.rows == 1;
    }

    fn on_change(
        &mut self,
        aggregate: &GroupAggregate,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let end = aggregate.window_end.and_then(|column| input.row[column].as_int());
        let closes = window_deadline(end.unwrap_or(END), aggregate.zone);
        if cx.report_if_late(closes, 0) {
            return Ok(());
        }
        self.closes = Some(closes);
        self.rows.add(Calls::from(&aggregate.calls), input, cx)
    }

    fn on_time(&mut self, aggregate: &GroupAggregate, cx: &mut Expectation<'_>) -> Outcome {
        if self.closes.is_some_and(|closes| closes <= cx.watermark) {
            let group = std::mem::take(self).rows.group;
            if group.rows != 0 {
                cx.emit(
                    RowKind::Insert,
                    group.row_after(cx.step.key, Calls::from(&aggregate.calls)),
                );
            }
        }
        Ok(())
    }

    fn due(&self, _: &GroupAggregate) -> Option<Due> {
        self.closes.map(Due::Watermark)
    }

    fn is_empty(&self) -> bool {
        self.closes.is_none()
    }
}
