//! A bolt's lookups and updates in Cassandra.
//!
//! A look-up sees every write that was acknowledged before it began, if the consistency levels
//! overlap.
//!
//! Requests and answers are also reported as `TableEvent`s, from which the checkers verify that
//! guarantee.

use alloc::vec::Vec;

use stormglass_api::component::TableUpdate;
use stormglass_api::value;
use stormglass_api::value::Value;
use stormglass_cluster::connector::lookup::{AsyncLookup, LookupContext, PendingLookup};
use stormglass_cluster::message::service::Envelope;
use stormglass_cluster::observation::table::{TableEvent, request_number};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;

use super::driver::{self, ClockTimestamps, cell_fingerprint, decode, encode, observe};
use super::message::{TableCall, TableReply, TableRequest, TableRequestId};
use super::model::cell::{StoredCell, WriteTime};
use super::model::rows::{LatestRows, RowKey};

/// Number of attempts of a conditional write. Further attempts would mostly add contention.
const CONDITIONAL_ATTEMPTS: u32 = 2;

/// The look-ups of one bolt task in one generation.
#[derive(Clone, Debug)]
pub(super) struct RowLookup {
    timeout: Span,
    timestamps: ClockTimestamps,
    /// Current request of each pending look-up. An increment has a second step, which reads.
    calls: SortedMap<u32, TableCall>,
}

/// Returns the row of a look-up, and its number in observations.
fn identify(lookup: &PendingLookup, cx: &LookupContext) -> (RowKey, u32) {
    let table = driver::table_of(cx.table(&lookup.request), cx);
    let row = RowKey { table, key: value::fingerprint(&lookup.request.key) };
    (row, request_number(cx.id().task, lookup.id))
}

/// Returns a row's values at wall-clock time `second`, unless it is deleted or expired. Asserts
/// that they are those of its last write, which is all that the checkers see.
fn live_row(rows: &LatestRows, row: RowKey, second: i64) -> Option<Vec<Value>> {
    let values = rows.value(row, second).as_deref().map(decode);
    let last = rows.get(row).filter(|cell| cell.written.expires.is_none_or(|end| second < end));
    let written = last.and_then(|cell| cell.value.clone());
    assert!(values.as_deref().map(encode) == written, "a row has its last write until it expires");
    values
}

impl RowLookup {
    pub(super) fn new(timeout: Span) -> Self {
        RowLookup { timeout, timestamps: ClockTimestamps::default(), calls: SortedMap::new() }
    }

    /// Builds and reports the request for one step of a lookup. `update` is the change that remains
    /// to be made.
    fn begin(
        &mut self,
        lookup: &PendingLookup,
        step: u32,
        update: Option<&TableUpdate>,
        cx: &mut LookupContext,
    ) {
        let (row @ RowKey { table, key }, request) = identify(lookup, cx);
        let operation = match update {
            None => {
                observe(TableEvent::Asked { number: request, table, key }, cx);
                TableRequest::Read(row.into())
            }
            Some(TableUpdate::Add(0)) => {
                observe(TableEvent::CounterAsked { request, table, key }, cx);
                TableRequest::Read(row.counter())
            }
            Some(TableUpdate::Add(number)) => TableRequest::Add(row, *number, 0),
            Some(TableUpdate::WriteIf { expected, values }) => {
                let (expected, new) = (expected.as_deref().map(encode), encode(values));
                let (from, to) = (expected.as_deref().map_or(0, fingerprint), fingerprint(&new));
                observe(TableEvent::ConditionalWrite { request, table, key, from, to }, cx);
                TableRequest::WriteIf { row, from: expected, to: new }
            }
            Some(TableUpdate::Batch(batch)) => {
                let written = WriteTime { timestamp: self.timestamps.next(cx), expires: None };
                let mut rows = LatestRows::default();
                for (key, values) in batch {
                    let cell = StoredCell { written, value: Some(encode(values)) };
                    rows.write(RowKey { table, key: value::fingerprint(key) }, cell);
                }
                driver::observe_written(&rows, cx);
                TableRequest::Write(rows)
            }
        };
        let request = TableRequestId { epoch: step, number: lookup.id };
        self.calls.insert(lookup.id, TableCall { request, operation });
    }

    /// Sends or resends a look-up's current request. Each attempt of an increment is reported,
    /// because each may take effect.
    fn send_call(&self, lookup: &PendingLookup, cx: &mut LookupContext) {
        let mut call = self.calls[&lookup.id].clone();
        if let TableRequest::Add(RowKey { table, key }, number, attempt) = &mut call.operation {
            *attempt = lookup.attempt;
            observe(TableEvent::IncrementSent { table: *table, key: *key, number: *number }, cx);
        }
        driver::send(call, lookup.attempt, cx);
    }
}

impl AsyncLookup for RowLookup {
    fn send(&mut self, lookup: &PendingLookup, cx: &mut LookupContext) {
        let update = lookup.request.update.as_ref();
        if lookup.attempt == 0 {
            self.begin(lookup, 0, update, cx);
        }
        if lookup.attempt >= CONDITIONAL_ATTEMPTS
            && matches!(update, Some(TableUpdate::WriteIf { .. }))
        {
            self.calls.remove(&lookup.id);
            return cx.complete(lookup.id, None);
        }
        self.send_call(lookup, cx);
    }

    fn on_reply(&mut self, message: &Envelope, cx: &mut LookupContext) {
        let Some(TableReply { request: id, rows }) = message.body() else { return };
        let is_awaited = self.calls.get(&id.number).is_some_and(|call| call.request == *id);
        let Some(lookup) = cx.pending(id.number).filter(|_| is_awaited) else { return };
        let Some(call) = self.calls.remove(&lookup.id) else { return };
        let (row @ RowKey { table, key }, request) = identify(&lookup, cx);
        // Report the reply, and convert it to the look-up's result.
        let answer = match call.operation {
            TableRequest::Add(_, number, _) => {
                observe(TableEvent::IncrementAcknowledged { table, key, number }, cx);
                // Step 1 reads the counter, which is expressed as adding 0.
                self.begin(&lookup, 1, Some(&TableUpdate::Add(0)), cx);
                return self.send_call(&lookup, cx);
            }
            TableRequest::Read(read) if read == row.counter() => {
                let value = rows.sum(row);
                observe(TableEvent::CounterRead { request, table, key, value }, cx);
                Some(Vec::from([Value::Int(value)]))
            }
            TableRequest::WriteIf { .. } => {
                let value = rows.get(row).map_or(0, cell_fingerprint);
                observe(TableEvent::ConditionalAnswer { request, table, key, value }, cx);
                live_row(rows, row, 0)
            }
            TableRequest::Write(written) => {
                driver::observe_acknowledged(&written, cx);
                live_row(&written, row, 0)
            }
            _ => {
                let timestamp = rows.get(row).map(|cell| cell.written.timestamp);
                let print = rows.get(row).map_or(0, cell_fingerprint);
                observe(TableEvent::Found { number: request, table, key, timestamp, print }, cx);
                live_row(rows, row, driver::second(cx))
            }
        };
        cx.complete(lookup.id, answer);
    }

    fn timeout(&self) -> Span {
        self.timeout
    }
}
