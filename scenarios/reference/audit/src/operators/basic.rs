//! The specifications of the bolts without timers, except joins.
//!
//! The audit compares each step of a running bolt with its `BoltModel`, which keeps the `Inputs` of
//! one key and records the expected tuples in `out`. In `edge_cases!`, `new` is the arriving tuple
//! and `new.kept` the inputs before it.

use std::collections::BTreeMap;

use stormglass_api::operators::basic::{
    Deduplicate, Enrich, RunningAggregate, Transform, TransformFn,
};
use stormglass_api::operators::changes::{RowKind, ToRetract, ToUpsert};
use stormglass_api::operators::event_sourcing::{EVENTS, EventSourced};
use stormglass_api::state::cell::UpdateType;
use stormglass_api::topology::stream::DEFAULT_STREAM;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;

use super::aggregates::Totals;
use super::model::{BoltModel, BuiltIn, ExpectedStep, Incoming, Row, field, fields, upserted};
use crate::edge_cases;
use crate::specification::Rule;

impl BuiltIn for Transform {
    edge_cases! {
        "API transform", new: Incoming<'_, Self>;
        "null value" => new.has_null_value();
    }
}

impl BoltModel for Transform {
    type Inputs = ();

    fn on_tuple(&self, (): &mut (), tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>) {
        let rows = match &self.function {
            TransformFn::Filter(keep) => {
                Vec::from_iter(keep(tuple).then(|| fields(tuple, &self.fields)))
            }
            TransformFn::FlatMap(rows) => rows(tuple),
        };
        rows.into_iter().for_each(|row| out.emit(row));
    }
}

impl BuiltIn for Deduplicate {
    edge_cases! {
        "API deduplication", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "duplicate" => new.kept.is_some();
        "duplicate within the time to live" => new.time_left().is_some_and(|nanos| nanos > 0);
        "duplicate after the time to live" => new.time_left().is_some_and(|nanos| nanos <= 0);
    }
}

impl Incoming<'_, Deduplicate> {
    /// Returns the nanoseconds until the key expires.
    fn time_left(&self) -> Option<i64> {
        let (seen_at, ttl) = self.kept.zip(self.bolt.seen.ttl)?;
        Some(seen_at.saturating_add_unsigned(ttl.after.as_nanos()).saturating_sub(self.step.clock))
    }
}

impl BoltModel for Deduplicate {
    /// The wall clock at which the key's time to live began.
    type Inputs = Option<i64>;

    fn on_tuple(&self, seen_at: &mut Self::Inputs, tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>) {
        let (now, ttl) = (out.step.clock, self.seen.ttl);
        let expiry =
            seen_at.zip(ttl).map(|(at, ttl)| at.saturating_add_unsigned(ttl.after.as_nanos()));
        if expiry.is_some_and(|expiry| expiry <= now) {
            out.apply(Rule::Expiry, 0);
            *seen_at = None;
        }
        if seen_at.is_none() {
            out.emit_keyed(DEFAULT_STREAM, fields(tuple, &self.fields));
        }
        if seen_at.is_none() || ttl.is_some_and(|ttl| ttl.since == UpdateType::OnReadAndWrite) {
            *seen_at = Some(now);
        }
    }
}

impl BuiltIn for RunningAggregate {
    edge_cases! {
        "API running aggregate", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "null value" => new.has_null_value();
        "request for a key without values" =>
            new.bolt.request_field.is_some() && new.tuple.input > 0 && new.kept.is_empty();
    }
}

impl BoltModel for RunningAggregate {
    type Inputs = Totals;

    fn on_tuple(&self, totals: &mut Totals, tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>) {
        // With a request field, input 0 only accumulates, and other inputs request the result.
        match &self.request_field {
            None => {
                totals.add(self.aggregate, field(tuple, &self.field));
                out.emit_keyed(DEFAULT_STREAM, [totals.result(self.aggregate)]);
            }
            Some(_) if tuple.input == 0 => totals.add(self.aggregate, field(tuple, &self.field)),
            Some(request) => {
                let result = totals.result(self.aggregate);
                out.emit([&[field(tuple, request)], out.step.key, &[result]].concat());
            }
        }
    }

    fn continues(&self, old: &Self) -> bool {
        self.aggregate.built_in() == old.aggregate.built_in()
    }
}

impl BuiltIn for Enrich {
    edge_cases! {
        "API enrichment", new: Incoming<'_, Self>;
        "null key" => field(new.tuple, &new.bolt.key) == Value::Null;
        "key without a row" => new.tuple.input == 0 && !new.has_row();
        "change of a row" => new.tuple.input > 0 && new.has_row();
        "delete of a row" =>
            new.tuple.input > 0 && new.has_row() && new.is_tombstone(&new.bolt.columns);
    }
}

impl Incoming<'_, Enrich> {
    fn has_row(&self) -> bool {
        self.kept.contains_key(&field(self.tuple, &self.bolt.key))
    }
}

impl BoltModel for Enrich {
    /// The latest columns of each key of the table.
    type Inputs = BTreeMap<Value, Row>;

    fn on_tuple(&self, table: &mut Self::Inputs, tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>) {
        let key = field(tuple, &self.key);
        if tuple.input == 0 {
            let columns = table.get(&key).cloned().unwrap_or(vec![Value::Null; self.columns.len()]);
            out.emit([fields(tuple, &self.fields), columns].concat());
        } else if let Some(columns) = upserted(fields(tuple, &self.columns)) {
            table.insert(key, columns);
        } else {
            table.remove(&key);
        }
    }
}

impl BuiltIn for ToRetract {
    edge_cases! {
        "API conversion to retractions", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "duplicate" => *new.kept == Some(fields(new.tuple, &new.bolt.fields));
        "delete of a row" => new.kept.is_some() && new.is_tombstone(&new.bolt.fields);
        "delete without a row" => new.kept.is_none() && new.is_tombstone(&new.bolt.fields);
    }
}

impl BoltModel for ToRetract {
    type Inputs = Option<Row>;
    const RELEASES_STATE: bool = true;

    fn on_tuple(&self, latest: &mut Self::Inputs, tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>) {
        let before = std::mem::replace(latest, upserted(fields(tuple, &self.fields)));
        let mut emit =
            |kind: &str, row: &Row| out.emit([&[kind.into()], out.step.key, row].concat());
        match (&before, &*latest) {
            (None, Some(new)) => emit("+I", new),
            (Some(old), None) => emit("-D", old),
            (Some(old), Some(new)) if old != new => {
                emit("-U", old);
                emit("+U", new);
            }
            _ => {}
        }
    }
}

fn adds(tuple: &Tuple<'_>) -> bool {
    matches!(field(tuple, RowKind::FIELD).as_str(), Some("+I" | "+U"))
}

impl BuiltIn for ToUpsert {
    edge_cases! {
        "API conversion to upserts", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "second row of a key" => adds(new.tuple) && !new.kept.is_empty();
        "retraction of the last row" => !adds(new.tuple) && new.kept.len() == 1;
        "retraction of one of several rows" => !adds(new.tuple) && new.kept.len() > 1;
    }
}

impl BoltModel for ToUpsert {
    /// The rows that were not retracted, the newest first.
    type Inputs = Vec<Row>;
    const RELEASES_STATE: bool = true;

    fn on_tuple(&self, rows: &mut Self::Inputs, tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>) {
        let (row, visible) = (fields(tuple, &self.fields), rows.first().cloned());
        if adds(tuple) {
            rows.insert(0, row);
        } else if let Some(copy) = rows.iter().position(|other| *other == row) {
            rows.remove(copy);
        } else {
            out.apply(Rule::UnknownRetraction, 0);
        }
        if rows.first() != visible.as_ref() {
            let tombstone = vec![Value::Null; self.fields.len()];
            out.emit_keyed(DEFAULT_STREAM, rows.first().cloned().unwrap_or(tombstone));
        }
    }
}

/// The result of applying each event of a key once, without snapshots.
#[derive(Clone, PartialEq, Debug)]
pub struct AppliedEvents {
    count: i64,
    state: Value,
}

impl Default for AppliedEvents {
    fn default() -> Self {
        AppliedEvents { count: 0, state: Value::Null }
    }
}

impl BuiltIn for EventSourced {
    edge_cases! {
        "API event sourcing", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "command after several events" => new.kept.count > 1;
    }
}

impl BoltModel for EventSourced {
    type Inputs = AppliedEvents;

    fn on_tuple(&self, applied: &mut AppliedEvents, tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>) {
        let events = (self.decide)(&applied.state, tuple.values);
        for event in &events {
            applied.count += 1;
            applied.state = (self.apply)(&applied.state, event);
            out.emit_keyed(EVENTS, [applied.count.into(), event.clone()]);
        }
        if !events.is_empty() {
            out.emit_keyed(DEFAULT_STREAM, [applied.state.clone()]);
        }
    }

    /// With another `apply`, the state depends on the time of the last snapshot.
    fn continues(&self, old: &Self) -> bool {
        std::ptr::fn_addr_eq(self.apply, old.apply)
    }
}
