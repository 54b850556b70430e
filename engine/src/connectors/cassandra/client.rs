//! What the tasks of a worker ask of the distributed table, or look up in a database.
//!
//! A request goes to one node of the table, which asks the others. If it is not answered in time,
//! the next node is asked: nobody knows whether it had an effect, so it is repeated with the same
//! timestamp, and may have the effect twice. What a sink has written becomes visible in order, as
//! at the receiver; and it hears the same of it as from the receiver.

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
use crate::connectors::receiver::log::Output;
use crate::message::table::{LookUpAnswer, TableCall, TableReply, TableRequest, TableRequestId};
use crate::message::{Data, Message};
use crate::model::files::TransactionId;
use crate::model::ids::{CheckpointId, ComponentId, TaskId};
use crate::observation::Observation;
use crate::observation::table::TableEvent;
use crate::task::links::Env;
use crate::task::timer_tokens;

const MAIN: Lane = Lane(0);
/// How often a worker looks for requests that were not answered in time.
const TICK: Span = Span::millis(100);

/// The requests of one generation.
#[derive(Clone, Default, Debug)]
pub(crate) struct TableClient {
    /// Requests so far.
    number: u32,
    /// The last timestamp: the clock may be set back.
    stamped: i64,
    open: SortedMap<u32, Open>,
    /// A timer is set.
    armed: bool,
}

/// A request that has no answer, or whose answer waits for those of earlier ones.
#[derive(Clone, Debug)]
struct Open {
    task: TaskId,
    /// What is asked, how often it was, and when it is asked again; none of what needs no answer,
    /// or has one.
    asked: Option<(Arc<TableCall>, usize, Instant)>,
    purpose: Purpose,
}

#[derive(Clone, Debug)]
enum Purpose {
    /// A sink writes outputs, each under its key.
    Write(TransactionId, Vec<(u64, Output)>),
    /// A sink waits until all that it has written before is there.
    Flush(TransactionId, CheckpointId),
    /// A bolt looks up what a table has under a key.
    LookUp(ComponentId, Vec<Value>),
    /// A bolt adds to a counter.
    Add(ComponentId, Vec<Value>),
    /// A bolt reads a counter.
    Count(ComponentId, Vec<Value>),
    /// A bolt writes a row if it has a value, or several rows.
    Update(ComponentId, Vec<Value>),
}

impl Purpose {
    const fn is_of_sink(&self) -> bool {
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
    let lasts = settings.time_to_live.map(|lasts| (lasts.as_nanos() / 1_000_000_000) as i64);
    let (mut rows, mut outputs) = (LatestRows::default(), Vec::with_capacity(keys.len()));
    for ((key, (_, values)), output) in keys.iter().zip(data.batch.iter()).zip(data.batch.heads()) {
        let number = i64::from(first.number) + outputs.len() as i64;
        let timestamp = match settings.timestamps {
            TimestampSource::Number => i64::from(first.generation.0) << 32 | number,
            TimestampSource::Clock => stamp(env),
        };
        let written = WriteTime { timestamp, expires: lasts.map(|lasts| seconds + lasts) };
        let cell = StoredCell { written, value: Some(encode(values)) };
        rows.write(RowKey { table, key: *key }, cell);
        outputs.push((*key, Output::new(output)));
    }
    begun(&rows, env);
    env.tell();
    let what = Some(TableRequest::Write(rows));
    ask(first.task, what, Purpose::Write(first, outputs), env);
}

/// Has a sink told, as the receiver does, when all that it has written is there.
pub(crate) fn flush(writer: TransactionId, checkpoint: CheckpointId, env: &mut Env) {
    ask(writer.task, None, Purpose::Flush(writer, checkpoint), env);
    settle(writer.task, env);
}

/// Looks up what the table of a sink has under a key.
pub(crate) fn look_up(task: TaskId, table: ComponentId, key: &[Value], env: &mut Env) {
    let row = RowKey { table, key: value::fingerprint(key) };
    let number = env.links.table.number + 1;
    env.note(Observation::Table(TableEvent::Asked { number, table, key: row.key }));
    ask(task, Some(TableRequest::Read(row)), Purpose::LookUp(table, key.to_vec()), env);
}

/// Changes rows of a table for a bolt.
pub(crate) fn update(task: TaskId, table: ComponentId, update: TableUpdate, env: &mut Env) {
    let row = |key: &[Value]| RowKey { table, key: value::fingerprint(key) };
    match update {
        TableUpdate::Add { key, number: 0 } => count(task, table, key, env),
        TableUpdate::Add { key, number } => {
            let what = TableRequest::Add(row(&key), number, 0);
            ask(task, Some(what), Purpose::Add(table, key), env);
        }
        TableUpdate::WriteIf { key, expected, values } => {
            let (row, request) = (row(&key), env.links.table.number + 1);
            let (from, to) = (expected.as_deref().map(encode), encode(&values));
            env.note(Observation::Table(TableEvent::ConditionalWrite {
                request,
                table,
                key: row.key,
                from: from.as_deref().map_or(0, fingerprint),
                to: fingerprint(&to),
            }));
            let what = TableRequest::WriteIf { row, from, to };
            ask(task, Some(what), Purpose::Update(table, key), env);
        }
        TableUpdate::Batch(batch) => {
            let Some(first) = batch.first().map(|(key, _)| key.clone()) else { return };
            let written = WriteTime { timestamp: stamp(env), expires: None };
            let mut rows = LatestRows::default();
            for (key, values) in batch {
                let cell = StoredCell { written, value: Some(encode(&values)) };
                rows.write(row(&key), cell);
            }
            begun(&rows, env);
            let what = Some(TableRequest::Write(rows));
            ask(task, what, Purpose::Update(table, first), env);
        }
    }
}

/// Reads a counter for a bolt.
fn count(task: TaskId, table: ComponentId, key: Vec<Value>, env: &mut Env) {
    let row = RowKey { table, key: value::fingerprint(&key) };
    let request = env.links.table.number + 1;
    env.note(Observation::Table(TableEvent::CounterAsked { request, table, key: row.key }));
    ask(task, Some(TableRequest::Read(row.shares())), Purpose::Count(table, key), env);
}

/// The time of the worker's clock in microseconds, later than the last one.
fn stamp(env: &mut Env) -> i64 {
    let now = (env.cx.wall_clock().nanos() / 1_000) as i64;
    env.links.table.stamped = now.max(env.links.table.stamped + 1);
    env.links.table.stamped
}

fn encode(values: &[Value]) -> Arc<[u8]> {
    let mut bytes = Vec::new();
    values.iter().for_each(|value| value.encode(&mut bytes));
    Arc::from(bytes)
}

/// Rows begin to be written.
fn begun(rows: &LatestRows, env: &mut Env) {
    for (RowKey { table, key }, cell) in rows.iter() {
        let (table, key, timestamp) = (*table, *key, cell.written.timestamp);
        let event = TableEvent::Written { table, key, timestamp, print: print(cell) };
        env.note(Observation::Table(event));
    }
}

fn ask(task: TaskId, what: Option<TableRequest>, purpose: Purpose, env: &mut Env) {
    env.links.table.number += 1;
    let number = env.links.table.number;
    let asked = what.map(|what| {
        let request = TableRequestId { life: env.generation.0, number };
        (Arc::new(TableCall { request, what }), 0, Instant::ZERO)
    });
    env.links.table.open.insert(number, Open { task, asked, purpose });
    send(number, env);
    if !core::mem::replace(&mut env.links.table.armed, true) {
        env.cx.set_timer(MAIN, TICK, timer_tokens::table(env.generation));
    }
}

/// Asks the next node.
fn send(number: u32, env: &mut Env) {
    let open = env.links.table.open.get_mut(&number);
    if let Some((call, tries, again)) = open.and_then(|open| open.asked.as_mut())
        && let Some((node, timeout)) = env.cluster.row_at(env.cx.me(), *tries)
    {
        if let TableRequest::Add(row, number, _) = call.what {
            let what = TableRequest::Add(row, number, *tries as u32);
            *call = Arc::new(TableCall { request: call.request, what });
        }
        env.cx.send(node, Message::TableCall(Arc::clone(call)));
        *tries += 1;
        *again = env.cx.now() + timeout;
        if let TableRequest::Add(RowKey { table, key }, number, _) = call.what {
            let event = TableEvent::IncrementSent { table, key, number };
            env.note(Observation::Table(event));
        }
    }
    // Answers and timers ask, too, and observe other things later.
    env.tell();
}

/// Asks again what was not answered in time.
pub(crate) fn repeat(env: &mut Env) {
    let now = env.cx.now();
    let is_late = |open: &Open| open.asked.as_ref().is_some_and(|(.., again)| *again <= now);
    let open = env.links.table.open.iter();
    let late: Vec<u32> =
        open.filter(|(_, open)| is_late(open)).map(|(number, _)| *number).collect();
    late.into_iter().for_each(|number| send(number, env));
    env.links.table.armed = !env.links.table.open.is_empty();
    if env.links.table.armed {
        env.cx.set_timer(MAIN, TICK, timer_tokens::table(env.generation));
    }
}

/// The table has answered.
pub(crate) fn answered(reply: &TableReply, env: &mut Env) {
    let TableRequestId { life, number } = reply.request;
    let open = env.links.table.open.get_mut(&number).filter(|_| life == env.generation.0);
    let Some(open) = open else { return };
    let Some((call, ..)) = open.asked.take() else { return };
    let task = open.task;
    if !open.purpose.is_of_sink() {
        let open = env.links.table.open.remove(&number);
        return open.into_iter().for_each(|of| done(number, of, &call.what, &reply.rows, env));
    }
    acknowledged(&call.what, env);
    settle(task, env);
}

/// Tells that what was written counts.
fn acknowledged(what: &TableRequest, env: &mut Env) {
    let TableRequest::Write(rows) = what else { return };
    for (RowKey { table, key }, cell) in rows.iter() {
        let (table, key, timestamp) = (*table, *key, cell.written.timestamp);
        let event = TableEvent::Acknowledged { table, key, timestamp };
        env.cx.observe(Observation::Table(event));
    }
}

/// A bolt's request is answered.
fn done(number: u32, open: Open, what: &TableRequest, rows: &LatestRows, env: &mut Env) {
    let task = open.task;
    match open.purpose {
        Purpose::LookUp(table, key) => found(number, (task, table, key), rows, env),
        Purpose::Add(table, key) => {
            if let TableRequest::Add(RowKey { key, .. }, number, _) = *what {
                let event = TableEvent::IncrementAcknowledged { table, key, number };
                env.cx.observe(Observation::Table(event));
            }
            count(task, table, key, env);
        }
        Purpose::Count(table, key) => {
            let (row, value) = (value::fingerprint(&key), rows.sum());
            let event = TableEvent::CounterRead { request: number, table, key: row, value };
            env.cx.observe(Observation::Table(event));
            hand_over((task, table, key), Some(Vec::from([Value::Int(value)])), env);
        }
        Purpose::Update(table, key) => {
            acknowledged(what, env);
            let row = RowKey { table, key: value::fingerprint(&key) };
            let written = match what {
                TableRequest::Write(written) => written,
                _ => rows,
            };
            let bytes = written.get(&row).and_then(|cell| cell.value.as_deref());
            if let TableRequest::WriteIf { .. } = what {
                env.cx.observe(Observation::Table(TableEvent::ConditionalAnswer {
                    request: number,
                    table,
                    key: row.key,
                    value: bytes.map_or(0, fingerprint),
                }));
            }
            hand_over((task, table, key), bytes.map(decode), env);
        }
        Purpose::Write(..) | Purpose::Flush(..) => {}
    }
}

fn decode(mut bytes: &[u8]) -> Vec<Value> {
    core::iter::from_fn(|| Value::decode(&mut bytes)).collect()
}

/// Has a task call its bolt with an answer.
fn hand_over(
    (task, table, key): (TaskId, ComponentId, Vec<Value>),
    values: Option<Vec<Value>>,
    env: &mut Env,
) {
    let answer = LookUpAnswer { task, generation: env.generation, table, key, values };
    env.cx.post(env.lane(task), Message::LookUpAnswer(Arc::new(answer)));
}

/// Hands a bolt the row that it has looked up.
fn found(
    number: u32,
    (task, table, key): (TaskId, ComponentId, Vec<Value>),
    rows: &LatestRows,
    env: &mut Env,
) {
    let row = RowKey { table, key: value::fingerprint(&key) };
    let cell = rows.get(&row);
    let seconds = (env.cx.wall_clock().nanos() / 1_000_000_000) as i64;
    let values = cell.and_then(|cell| cell.read(seconds)).map(decode);
    env.cx.observe(Observation::Table(TableEvent::Found {
        number,
        table,
        key: row.key,
        timestamp: cell.map(|cell| cell.written.timestamp),
        print: match &values {
            // A database tells its writes as other receivers do.
            Some(values) if env.cluster.table.is_none() => value::fingerprint(values),
            _ => cell.map_or(0, print),
        },
    }));
    hand_over((task, table, key), values, env);
}

/// Tells a sink what is there of all that it has written, in order.
fn settle(task: TaskId, env: &mut Env) {
    let is_next = |(_, open): &(&u32, &Open)| open.task == task && open.purpose.is_of_sink();
    let lane = env.lane(task);
    loop {
        let next = env.links.table.open.iter().find(is_next);
        let next = next.filter(|(_, next)| next.asked.is_none()).map(|(number, _)| *number);
        let next = next.and_then(|number| env.links.table.open.remove(&number));
        let Some(Open { purpose, .. }) = next else { return };
        match purpose {
            Purpose::Write(first, outputs) => {
                let tuples = outputs.len() as u32;
                for (sequence, (key, Output { root, child, print })) in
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
                let taken = Message::Taken { task, generation: first.generation, tuples };
                env.cx.post(lane, taken);
            }
            Purpose::Flush(id, checkpoint) => {
                env.cx.post(lane, Message::PreCommitted { id, checkpoint });
            }
            _ => {}
        }
    }
}

fn print(cell: &StoredCell) -> u64 {
    cell.value.as_deref().map_or(0, fingerprint)
}
