//! A worker's client for the distributed table, and for lookups in a database.
//!
//! A request goes to one table node, which contacts the others. After a timeout it is resent to the
//! next node with the same timestamp. The outcome of the first attempt is unknown, so a request may
//! take effect twice. A sink's writes are reported in order, with the same messages that the
//! receiver would send.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::hash::fingerprint;
use stormglass_sim::node::Lane;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use crate::api::component::TableUpdate;
use crate::api::value::{self, Value};
use crate::connectors::cassandra::model::cell::{StoredCell, WriteTime};
use crate::connectors::cassandra::model::rows::{LatestRows, RowKey};
use crate::connectors::cassandra::model::settings::TimestampSource;
use crate::message::table::{LookUpAnswer, TableCall, TableReply, TableRequest, TableRequestId};
use crate::message::{Data, Message};
use crate::model::files::TransactionId;
use crate::model::ids::{CheckpointId, ComponentId, TaskId};
use crate::model::sink_output::SinkOutput;
use crate::observation::Observation;
use crate::observation::table::TableEvent;
use crate::task::links::Env;
use crate::task::timer_tokens;

const MAIN: Lane = Lane(0);
/// Interval at which a worker checks for requests that have timed out.
const TIMEOUT_CHECK_INTERVAL: Span = Span::millis(100);

/// The requests of one generation.
#[derive(Clone, Default, Debug)]
pub(crate) struct TableClient {
    /// Number of the last request.
    last_request: u32,
    /// Last timestamp issued, which keeps timestamps increasing if the clock is set back.
    last_timestamp: i64,
    pending: SortedMap<u32, PendingCall>,
    is_timer_set: bool,
}

/// A request that is unanswered, or whose reply waits for those of earlier requests.
#[derive(Clone, Debug)]
struct PendingCall {
    task: TaskId,
    /// The call, the number of attempts, and the time of the next retry. `None` if the request is
    /// answered or needs no reply.
    in_flight: Option<(Arc<TableCall>, usize, Instant)>,
    purpose: Purpose,
}

#[derive(Clone, Debug)]
enum Purpose {
    /// A sink writes outputs, each under its key.
    Write(TransactionId, Vec<(u64, SinkOutput)>),
    /// A sink waits until all its earlier writes are acknowledged.
    Flush(TransactionId, CheckpointId),
    /// A bolt looks up a key.
    LookUp(ComponentId, Vec<Value>),
    /// A bolt adds to a counter.
    Add(ComponentId, Vec<Value>),
    /// A bolt reads a counter.
    Count(ComponentId, Vec<Value>),
    /// A bolt writes a row conditionally, or writes a batch of rows.
    Update(ComponentId, Vec<Value>),
}

impl Purpose {
    const fn is_from_sink(&self) -> bool {
        matches!(self, Purpose::Write(..) | Purpose::Flush(..))
    }
}

/// Writes outputs of a sink, each as the row of its key.
pub(crate) fn write(
    first: TransactionId,
    table: ComponentId,
    keys: &[u64],
    data: &Data,
    env: &mut Env,
) {
    let Some(settings) = env.cluster.table.as_ref().map(|table| table.settings) else { return };
    let seconds = (env.cx.wall_clock().nanos() / 1_000_000_000) as i64;
    let ttl_seconds = settings.time_to_live.map(|lasts| (lasts.as_nanos() / 1_000_000_000) as i64);
    let (mut rows, mut outputs) = (LatestRows::default(), Vec::with_capacity(keys.len()));
    for ((key, (_, values)), output) in keys.iter().zip(data.batch.iter()).zip(data.batch.heads()) {
        let number = i64::from(first.number) + outputs.len() as i64;
        let timestamp = match settings.timestamps {
            TimestampSource::Number => i64::from(first.generation.0) << 32 | number,
            TimestampSource::Clock => next_timestamp(env),
        };
        let written = WriteTime { timestamp, expires: ttl_seconds.map(|lasts| seconds + lasts) };
        let cell = StoredCell { written, value: Some(encode(values)) };
        rows.write(RowKey { table, key: *key }, cell);
        outputs.push((*key, SinkOutput::new(output)));
    }
    observe_writes(&rows, env);
    env.flush_observations();
    let request = Some(TableRequest::Write(rows));
    submit(first.task, request, Purpose::Write(first, outputs), env);
}

/// Sends a sink `PreCommitted`, as the receiver would, once all its writes are acknowledged.
pub(crate) fn flush(writer: TransactionId, checkpoint: CheckpointId, env: &mut Env) {
    submit(writer.task, None, Purpose::Flush(writer, checkpoint), env);
    notify_sink(writer.task, env);
}

/// Looks up a key in the table of a sink.
pub(crate) fn look_up(task: TaskId, table: ComponentId, key: &[Value], env: &mut Env) {
    let row = RowKey { table, key: value::fingerprint(key) };
    let number = env.links.table.last_request + 1;
    env.buffer_observation(Observation::Table(TableEvent::Asked { number, table, key: row.key }));
    submit(task, Some(TableRequest::Read(row.into())), Purpose::LookUp(table, key.to_vec()), env);
}

/// Changes rows of a table for a bolt.
pub(crate) fn update(task: TaskId, table: ComponentId, update: TableUpdate, env: &mut Env) {
    let row = |key: &[Value]| RowKey { table, key: value::fingerprint(key) };
    match update {
        TableUpdate::Add { key, number: 0 } => read_counter(task, table, key, env),
        TableUpdate::Add { key, number } => {
            let request = TableRequest::Add(row(&key), number, 0);
            submit(task, Some(request), Purpose::Add(table, key), env);
        }
        TableUpdate::WriteIf { key, expected, values } => {
            let (row, request) = (row(&key), env.links.table.last_request + 1);
            let (from, to) = (expected.as_deref().map(encode), encode(&values));
            env.buffer_observation(Observation::Table(TableEvent::ConditionalWrite {
                request,
                table,
                key: row.key,
                from: from.as_deref().map_or(0, fingerprint),
                to: fingerprint(&to),
            }));
            let call = TableRequest::WriteIf { row, from, to };
            submit(task, Some(call), Purpose::Update(table, key), env);
        }
        TableUpdate::Batch(batch) => {
            let Some(first) = batch.first().map(|(key, _)| key.clone()) else { return };
            let written = WriteTime { timestamp: next_timestamp(env), expires: None };
            let mut rows = LatestRows::default();
            for (key, values) in batch {
                let cell = StoredCell { written, value: Some(encode(&values)) };
                rows.write(row(&key), cell);
            }
            observe_writes(&rows, env);
            let request = Some(TableRequest::Write(rows));
            submit(task, request, Purpose::Update(table, first), env);
        }
    }
}

/// Reads a counter for a bolt.
fn read_counter(task: TaskId, table: ComponentId, key: Vec<Value>, env: &mut Env) {
    let row = RowKey { table, key: value::fingerprint(&key) };
    let request = env.links.table.last_request + 1;
    env.buffer_observation(Observation::Table(TableEvent::CounterAsked {
        request,
        table,
        key: row.key,
    }));
    submit(task, Some(TableRequest::Read(row.counter())), Purpose::Count(table, key), env);
}

/// Returns the worker's wall clock in microseconds, made strictly increasing.
fn next_timestamp(env: &mut Env) -> i64 {
    let now = (env.cx.wall_clock().nanos() / 1_000) as i64;
    env.links.table.last_timestamp = now.max(env.links.table.last_timestamp + 1);
    env.links.table.last_timestamp
}

fn encode(values: &[Value]) -> Arc<[u8]> {
    let mut bytes = Vec::new();
    values.iter().for_each(|value| value.encode(&mut bytes));
    Arc::from(bytes)
}

/// Reports the start of writes to the checkers.
fn observe_writes(rows: &LatestRows, env: &mut Env) {
    for (stored, cell) in rows.iter() {
        let (RowKey { table, key }, timestamp) = (stored.row, cell.written.timestamp);
        let event = TableEvent::Written { table, key, timestamp, print: cell_fingerprint(cell) };
        env.buffer_observation(Observation::Table(event));
    }
}

fn submit(task: TaskId, body: Option<TableRequest>, purpose: Purpose, env: &mut Env) {
    env.links.table.last_request += 1;
    let number = env.links.table.last_request;
    let in_flight = body.map(|what| {
        let request = TableRequestId { epoch: env.generation.0, number };
        (Arc::new(TableCall { request, operation: what }), 0, Instant::ZERO)
    });
    env.links.table.pending.insert(number, PendingCall { task, in_flight, purpose });
    send(number, env);
    if !core::mem::replace(&mut env.links.table.is_timer_set, true) {
        env.cx.set_timer(MAIN, TIMEOUT_CHECK_INTERVAL, timer_tokens::table(env.generation));
    }
}

/// Sends a pending request to the next node.
fn send(number: u32, env: &mut Env) {
    let pending = env.links.table.pending.get_mut(&number);
    if let Some((call, tries, retry_at)) = pending.and_then(|open| open.in_flight.as_mut())
        && let Some((node, timeout)) = env.cluster.lookup_target(env.cx.me(), *tries)
    {
        if let TableRequest::Add(row, number, _) = call.operation {
            let what = TableRequest::Add(row, number, *tries as u32);
            *call = Arc::new(TableCall { request: call.request, operation: what });
        }
        env.cx.send(node, Message::TableCall(Arc::clone(call)));
        *tries += 1;
        *retry_at = env.cx.now() + timeout;
        if let TableRequest::Add(RowKey { table, key }, number, _) = call.operation {
            let event = TableEvent::IncrementSent { table, key, number };
            env.buffer_observation(Observation::Table(event));
        }
    }
    // Reply and timer handlers also call this, and make unbuffered observations afterwards.
    env.flush_observations();
}

/// Resends the requests that have timed out.
pub(crate) fn retry_timed_out(env: &mut Env) {
    let now = env.cx.now();
    let is_late =
        |open: &PendingCall| open.in_flight.as_ref().is_some_and(|(.., again)| *again <= now);
    let pending = env.links.table.pending.iter();
    let late: Vec<u32> =
        pending.filter(|(_, open)| is_late(open)).map(|(number, _)| *number).collect();
    late.into_iter().for_each(|number| send(number, env));
    env.links.table.is_timer_set = !env.links.table.pending.is_empty();
    if env.links.table.is_timer_set {
        env.cx.set_timer(MAIN, TIMEOUT_CHECK_INTERVAL, timer_tokens::table(env.generation));
    }
}

/// Handles a reply from the table.
pub(crate) fn on_reply(reply: &TableReply, env: &mut Env) {
    let TableRequestId { epoch: life, number } = reply.request;
    let pending = env.links.table.pending.get_mut(&number).filter(|_| life == env.generation.0);
    let Some(open) = pending else { return };
    let Some((call, ..)) = open.in_flight.take() else { return };
    let task = open.task;
    if !open.purpose.is_from_sink() {
        let pending = env.links.table.pending.remove(&number);
        return pending
            .into_iter()
            .for_each(|of| complete_bolt_request(number, of, &call.operation, &reply.rows, env));
    }
    observe_acknowledged(&call.operation, env);
    notify_sink(task, env);
}

/// Reports acknowledged writes to the checkers.
fn observe_acknowledged(request: &TableRequest, env: &mut Env) {
    let TableRequest::Write(rows) = request else { return };
    for (stored, cell) in rows.iter() {
        let (RowKey { table, key }, timestamp) = (stored.row, cell.written.timestamp);
        let event = TableEvent::Acknowledged { table, key, timestamp };
        env.cx.observe(Observation::Table(event));
    }
}

/// Handles the reply to a bolt's request.
fn complete_bolt_request(
    number: u32,
    pending: PendingCall,
    request: &TableRequest,
    rows: &LatestRows,
    env: &mut Env,
) {
    let task = pending.task;
    match pending.purpose {
        Purpose::LookUp(table, key) => complete_lookup(number, (task, table, key), rows, env),
        Purpose::Add(table, key) => {
            if let TableRequest::Add(RowKey { key, .. }, number, _) = *request {
                let event = TableEvent::IncrementAcknowledged { table, key, number };
                env.cx.observe(Observation::Table(event));
            }
            read_counter(task, table, key, env);
        }
        Purpose::Count(table, key) => {
            let row = value::fingerprint(&key);
            let value = rows.sum(RowKey { table, key: row });
            let event = TableEvent::CounterRead { request: number, table, key: row, value };
            env.cx.observe(Observation::Table(event));
            post_reply((task, table, key), Some(Vec::from([Value::Int(value)])), env);
        }
        Purpose::Update(table, key) => {
            observe_acknowledged(request, env);
            let row = RowKey { table, key: value::fingerprint(&key) };
            let written = match request {
                TableRequest::Write(written) => written,
                _ => rows,
            };
            let bytes = written.get(row).and_then(|cell| cell.value.as_deref());
            if let TableRequest::WriteIf { .. } = request {
                env.cx.observe(Observation::Table(TableEvent::ConditionalAnswer {
                    request: number,
                    table,
                    key: row.key,
                    value: bytes.map_or(0, fingerprint),
                }));
            }
            post_reply((task, table, key), bytes.map(decode), env);
        }
        Purpose::Write(..) | Purpose::Flush(..) => {}
    }
}

fn decode(mut bytes: &[u8]) -> Vec<Value> {
    core::iter::from_fn(|| Value::decode(&mut bytes)).collect()
}

/// Posts a reply to a task, which passes it to its bolt.
fn post_reply(
    (task, table, key): (TaskId, ComponentId, Vec<Value>),
    values: Option<Vec<Value>>,
    env: &mut Env,
) {
    let answer = LookUpAnswer { task, generation: env.generation, table, key, values };
    env.cx.post(env.lane(task), Message::LookUpAnswer(Arc::new(answer)));
}

/// Reports the result of a lookup to the checkers, and posts it to the task.
fn complete_lookup(
    number: u32,
    (task, table, key): (TaskId, ComponentId, Vec<Value>),
    rows: &LatestRows,
    env: &mut Env,
) {
    let row = RowKey { table, key: value::fingerprint(&key) };
    let cell = rows.get(row);
    let seconds = (env.cx.wall_clock().nanos() / 1_000_000_000) as i64;
    let values = rows.value(row, seconds).as_deref().map(decode);
    env.cx.observe(Observation::Table(TableEvent::Found {
        number,
        table,
        key: row.key,
        timestamp: cell.map(|cell| cell.written.timestamp),
        print: match &values {
            // A database reports its writes with the same fingerprints as other receivers.
            Some(values) if env.cluster.table.is_none() => value::fingerprint(values),
            _ => cell.map_or(0, cell_fingerprint),
        },
    }));
    post_reply((task, table, key), values, env);
}

/// Notifies a sink of its acknowledged writes and flushes, in request order.
fn notify_sink(task: TaskId, env: &mut Env) {
    let is_next =
        |(_, open): &(&u32, &PendingCall)| open.task == task && open.purpose.is_from_sink();
    let lane = env.lane(task);
    loop {
        let next = env.links.table.pending.iter().find(is_next);
        let next = next.filter(|(_, next)| next.in_flight.is_none()).map(|(number, _)| *number);
        let next = next.and_then(|number| env.links.table.pending.remove(&number));
        let Some(PendingCall { purpose, .. }) = next else { return };
        match purpose {
            Purpose::Write(first, outputs) => {
                let tuples = outputs.len() as u32;
                for (sequence, (key, SinkOutput { root, child, fingerprint: print })) in
                    (first.number..).zip(outputs)
                {
                    let generation = first.generation;
                    env.cx.observe(Observation::Upserted {
                        task,
                        generation,
                        sequence,
                        key,
                        root,
                        child,
                        print,
                    });
                }
                let taken = Message::RecordsAccepted { task, generation: first.generation, tuples };
                env.cx.post(lane, taken);
            }
            Purpose::Flush(id, checkpoint) => {
                env.cx.post(lane, Message::PreCommitted { id, checkpoint });
            }
            _ => {}
        }
    }
}

fn cell_fingerprint(cell: &StoredCell) -> u64 {
    cell.value.as_deref().map_or(0, fingerprint)
}
