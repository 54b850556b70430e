//! Formatting and parsing of the topic messages of changelog-based recovery.

use std::sync::Arc;

use stormglass_api::ids::ComponentId;
use stormglass_cluster::message::Message;
use stormglass_cluster::message::service::ClientId;
use stormglass_cluster::message::topics::{
    ChangelogRequest, InboxOffset, RetainedTaskState, TaskIncarnation, TaskTransaction, TopicRead,
};
use stormglass_cluster::model::sink_output::{SinkOutput, TransactionRecords};
use stormglass_cluster::model::snapshot::{Increment, Snapshot};

use super::cluster::address;
use super::kafka::client;
use super::message_text::{LineTokens, parse_data, rest, tuples};

/// Formats a topic read, e.g. `Topic g1 t2: 3 durable, begins after 2 batches; from 2: ant=1`.
pub(crate) fn read(ClientId { task, generation, .. }: ClientId, read: &TopicRead) -> String {
    let TopicRead { durable, chunk_size: piece, state, missed, first_batch: first, batches } = read;
    let state = match state {
        Some(state) => format!(", begins after {} batches", state.inbox_offset.batches),
        None if *piece > 0 => format!(", {piece} bytes of its state"),
        None => String::new(),
    };
    let missed = match missed.len() {
        0 => String::new(),
        n => format!(", missed {n} transactions"),
    };
    let batches: Vec<String> = batches.iter().map(|data| tuples(&data.batch)).collect();
    let batches = if batches.is_empty() { "nothing".into() } else { batches.join(" | ") };
    format!("Topic {generation} {task}: {durable} durable{state}{missed}; from {first}: {batches}")
}

pub(crate) fn request(client: ClientId, request: &ChangelogRequest) -> String {
    let ClientId { task, generation, .. } = client;
    match request {
        ChangelogRequest::Commit(transaction) => {
            let TaskTransaction { number, inbox_offset: come, emitted, records, .. } =
                &**transaction;
            let emitted: Vec<String> = emitted
                .iter()
                .map(|data| format!("; for {}: {}", data.to, tuples(&data.batch)))
                .collect();
            let published = match records.outputs.len() {
                0 => String::new(),
                n => format!("; publishes {n}"),
            };
            let batches = come.batches;
            let emitted = emitted.concat();
            format!("Did {task} {generation} #{number} after {batches} batches{emitted}{published}")
        }
        ChangelogRequest::Subscribe { retained: held, standby, .. } => {
            let held = held.map_or(String::new(), |held| format!(" from {}", held.next_batch));
            let standby = if *standby { " as standby" } else { "" };
            format!("Subscribe {task} {generation}{held}{standby}")
        }
        other => format!("{other:?}"),
    }
}

/// Parses one of these messages:
///
/// * `subscribe t2 g1 [on worker-2] [since 1] [from 3]`: a task reads its topics from its offset.
/// * `follow ...`: like `subscribe`, for a standby replica.
/// * `did t1 g1 0 2 t2 ant=1`: transaction 0 of t1, after two batches, with a tuple for t2. The
///   target `t0` publishes the tuple instead.
pub(crate) fn parse(verb: &str, words: &mut LineTokens<'_>, offset: &mut u64) -> Message {
    let (task, generation) = (words.task(), words.generation());
    let node = if words.accept("on") { words.word() } else { "worker-1" };
    let before = if words.accept("since") { words.number().into() } else { 0 };
    let incarnation = TaskIncarnation { node: Some(address(node)), first_transaction: before };
    let request = if verb == "did" {
        let (number, batches) = (words.number().into(), words.number().into());
        let mut emitted = Vec::new();
        let mut records = TransactionRecords::default();
        if words.0.peek().is_some() {
            let line = format!("{generation} {task}>{}", rest(words));
            let data = parse_data(&mut LineTokens::new(&line), offset);
            if data.to.0 == 0 {
                records.outputs.extend(data.batch.heads().map(SinkOutput::new));
            } else {
                emitted.push(Arc::new(data));
            }
        }
        let increment = Some(Increment::default());
        let transaction = TaskTransaction {
            task,
            component: ComponentId(0),
            number,
            incarnation,
            inbox_offset: InboxOffset { batches, tuples: batches },
            emitted,
            records,
            changes: Snapshot { increment, ..Snapshot::default() },
            changed_bytes: 0,
            key_weight: None,
        };
        ChangelogRequest::Commit(Arc::new(transaction))
    } else {
        let held = words.accept("from").then(|| {
            let next = words.number().into();
            RetainedTaskState { incarnation, transactions: next, next_batch: next }
        });
        ChangelogRequest::Subscribe { retained: held, standby: verb == "follow", local: false }
    };
    Message::service(ClientId { is_changelog: true, ..client(task, generation) }, request)
}
