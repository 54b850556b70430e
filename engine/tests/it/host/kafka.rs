//! Formatting and parsing of the messages between Kafka and its sources and sinks.
//!
//! `t2/g1#3` is a transaction of t2 that checkpoint 3 is the first to cover. For `append` and
//! `upsert`, 3 is the sequence number of the first record.
//!
//! ```text
//! fetch|keep|positions g1 t3 p0@2          records g1 t3 p0@0..3
//! write|append|upsert t2/g1#1 ant=1        expired t2 g1
//! precommit t2/g1#1 chk1 [ant=1]           flushed t2 g1 chk1
//! flush t2 g1 chk1                         busy t2 g1
//! commit t2 g1 chk1 TRANSACTIONS           committed t2 g1 chk1 [LOST TRANSACTIONS]
//! recover t2 g2 TRANSACTIONS               recovered t2 g2
//! ```

use std::sync::Arc;

use stormglass_api::codec::Decode;
use stormglass_api::ids::{CheckpointId, ComponentId, Generation, Partition, TaskId};
use stormglass_api::topology::Delivery;
use stormglass_api::value::fingerprint;
use stormglass_cluster::connector::sink::{Committable, SinkBatch, SinkProgress};
use stormglass_cluster::message::Message;
use stormglass_cluster::message::acking::{Offsets, OffsetsRequest};
use stormglass_cluster::message::fetch::{Fetch, Records};
use stormglass_cluster::message::service::{ClientId, Envelope};
use stormglass_connectors::kafka::sink::{
    LostTransaction, SinkReply, SinkRequest, TransactionalId,
};
use stormglass_sim::node::Lane;
use stormglass_sim::payload::Payload;
use stormglass_sim::time::Span;

use super::cluster::log;
use super::message_text::{LineTokens, number, parse_data, rest, tuples};
use super::topics;

fn list<T>(all: &[T], text: impl Fn(&T) -> String) -> String {
    if all.is_empty() { "nothing".into() } else { Vec::from_iter(all.iter().map(text)).join(" ") }
}

fn id(id: &TransactionalId) -> String {
    format!("{}/{}#{}", id.task, id.generation, id.checkpoint.0)
}

/// Formats the transactions in the snapshot of a sink.
pub(crate) fn committables(state: &Payload) -> Vec<String> {
    let all = Vec::<Committable>::decode(state.bytes()).expect("only sinks have operator state");
    all.iter()
        .map(|committable| format!("{} ends {}", id(&committable.value()), committable.checkpoint))
        .collect()
}

pub(crate) fn format(envelope: &Envelope) -> String {
    let client @ ClientId { task, generation, .. } = envelope.client;
    let offset = |(partition, at): &(Partition, u64)| format!("{partition}@{at}");
    if let Some(Fetch { from, .. }) = envelope.body() {
        format!("Fetch {generation} {task} from {}", list(from, offset))
    } else if let Some(Records { ranges, .. }) = envelope.body() {
        let ranges = list(ranges, |(partition, from, to)| format!("{partition}@{from}..{to}"));
        format!("Records {generation} {task}: {ranges}")
    } else if let Some(Offsets { request, positions, .. }) = envelope.body() {
        let label = if *request == OffsetsRequest::Commit { "Kept" } else { "Positions" };
        format!("{label} {generation} {task}: {}", list(positions, offset))
    } else if let Some(request) = envelope.body() {
        sink_request(client, request)
    } else if let Some(SinkReply { progress, lost }) = envelope.body() {
        let progress = progress.map_or("Expired".into(), |progress| format!("{progress:?}"));
        let lost =
            lost.iter().map(|LostTransaction { id: transaction, checkpoint, records, age }| {
                format!(
                    ", lost {} ends {checkpoint}: {records} records, {age} old",
                    id(transaction)
                )
            });
        format!("{progress} {task} {generation}{}", lost.collect::<String>())
    } else if let Some(progress) = envelope.body::<SinkProgress>() {
        format!("{progress:?}")
    } else if let Some(request) = envelope.body() {
        topics::request(client, request)
    } else if let Some(read) = envelope.body() {
        topics::read(client, read)
    } else {
        // The type of the messages between brokers is private.
        let has_snapshot = format!("{envelope:?}").contains("StateSnapshot");
        format!("Replication{}", if has_snapshot { " with a snapshot" } else { "" })
    }
}

fn sink_request(ClientId { task, generation, .. }: ClientId, request: &SinkRequest) -> String {
    let records = |batches: &[SinkBatch]| list(batches, |batch| tuples(&batch.data.batch));
    match request {
        SinkRequest::Produce(batches, _) => {
            let first @ SinkBatch { first_sequence: at, keys, .. } = &batches[0];
            let head = match first.delivery {
                Delivery::Plain => format!("Append {task}/{generation}#{at}"),
                Delivery::Idempotent => {
                    format!("Upsert {task}/{generation}#{at}, {} keys", keys.len())
                }
                _ => format!("Write {}", id(&TransactionalId::of(first))),
            };
            format!("{head}: {}", records(batches))
        }
        SinkRequest::PreCommit(transaction, checkpoint, batches) => {
            format!("PreCommit {} ends {checkpoint}: {}", id(transaction), records(batches))
        }
        SinkRequest::Flush(checkpoint) => format!("Flush {task} {generation} for {checkpoint}"),
        SinkRequest::Commit(checkpoint, ids) => {
            format!("Commit {task} {generation}: {} by {checkpoint}", list(ids, id))
        }
        SinkRequest::Recover(ids) => format!("Recover {task} {generation}: {}", list(ids, id)),
        SinkRequest::Aggregate(..) => format!("{request:?}"),
    }
}

pub(crate) const fn client(task: TaskId, generation: Generation) -> ClientId {
    ClientId { task, generation, lane: Lane(task.0), is_changelog: false }
}

fn transaction(name: &str) -> TransactionalId {
    let [task, generation, checkpoint] = Vec::from_iter(name.split(['/', '#']).map(number))[..]
    else {
        panic!("`{name}` is not task/generation#number")
    };
    let (task, generation) = (TaskId(task as u16), Generation(generation));
    TransactionalId { task, generation, checkpoint: CheckpointId(checkpoint) }
}

pub(crate) fn parse(verb: &str, words: &mut LineTokens<'_>, offset: &mut u64) -> Message {
    match verb {
        "fetch" | "keep" | "positions" | "records" => return parse_source(verb, words),
        "write" | "precommit" | "append" | "upsert" => return parse_write(verb, words, offset),
        _ => {}
    }
    let client = client(words.task(), words.generation());
    let has_checkpoint = words.0.peek().is_some_and(|word| word.starts_with("chk"));
    let checkpoint = if has_checkpoint { words.checkpoint() } else { CheckpointId(0) };
    let ids: Vec<_> = words.0.by_ref().map(transaction).collect();
    let progress = match verb {
        "flush" => return Message::service(client, SinkRequest::Flush(checkpoint)),
        "commit" => return Message::service(client, SinkRequest::Commit(checkpoint, ids)),
        "recover" => return Message::service(client, SinkRequest::Recover(ids)),
        "flushed" => Some(SinkProgress::Flushed(checkpoint)),
        "committed" => Some(SinkProgress::Committed(checkpoint)),
        "recovered" => Some(SinkProgress::Opened),
        "busy" => Some(SinkProgress::CommitRefused),
        "expired" => None,
        _ => panic!("no message is called `{verb}`"),
    };
    let lost = |id| LostTransaction { id, checkpoint, records: 3, age: Span::secs(20) };
    Message::service(client, SinkReply { progress, lost: ids.into_iter().map(lost).collect() })
}

fn parse_source(verb: &str, words: &mut LineTokens<'_>) -> Message {
    let (generation, task) = (words.generation(), words.task());
    let client @ ClientId { lane, .. } = client(task, generation);
    let ranges = words.0.by_ref().map(|word| {
        let (partition, range) = word.split_once('@').expect("partition@offset");
        let (from, to) = range.split_once("..").unwrap_or((range, range));
        (Partition(number(partition) as u16), u64::from(number(from)), u64::from(number(to)))
    });
    if verb == "records" {
        let (ranges, trimmed) = (ranges.collect(), Vec::new());
        return Message::service(
            client,
            Records { task, generation, log: log(), ranges, trimmed, lane },
        );
    }
    let from = ranges.map(|(partition, from, _)| (partition, from)).collect();
    let request = match verb {
        "fetch" => {
            return Message::service(client, Fetch { task, generation, from, limit: 3, lane });
        }
        "keep" => OffsetsRequest::Commit,
        _ => OffsetsRequest::Committed,
    };
    // `words` is the last component by name.
    let (component, positions) = (ComponentId(2), from);
    Message::service(client, Offsets { task, generation, component, positions, request, lane })
}

fn parse_write(verb: &str, words: &mut LineTokens<'_>, offset: &mut u64) -> Message {
    let id @ TransactionalId { task, generation, checkpoint } = transaction(words.word());
    let end = (verb == "precommit").then(|| words.checkpoint());
    let line = format!("{generation} t1>{task} {}", rest(words));
    let data = Arc::new(parse_data(&mut LineTokens::new(&line), offset));
    let batches = vec![SinkBatch {
        keys: data.batch.iter().map(|(_, values)| fingerprint(&values[..1])).collect(),
        data,
        generation,
        checkpoint,
        first_sequence: checkpoint.0,
        delivery: match verb {
            "append" => Delivery::Plain,
            "upsert" => Delivery::Idempotent,
            _ => Delivery::Transactional,
        },
        has_changes: false,
    }];
    let request = match end {
        Some(end) => SinkRequest::PreCommit(id, end, batches),
        None => SinkRequest::Produce(batches, 0),
    };
    Message::service(client(task, generation), request)
}
