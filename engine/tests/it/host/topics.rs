//! What tasks and the receiver say about topics, where tasks recover from changelogs.

use std::sync::Arc;

use stormglass_engine::connectors::receiver::log::{Output, TransactionRecords};
use stormglass_engine::message::topics::{Come, Held, TaskLife, TaskTransaction, TopicRead};
use stormglass_engine::message::{Message, Transaction};
use stormglass_engine::model::ids::ComponentId;
use stormglass_engine::state::snapshot::{Increment, Snapshot};
use stormglass_sim::node::Lane;

use super::cluster::address;
use super::speech::{WordsOf, parse_data, rest, tuples};

/// `Topic g1 t2: 3 durable, begins after 2 batches; batches from 2: ant=1`.
pub(crate) fn read(read: &TopicRead) -> String {
    let TopicRead { task, generation, durable, piece, state, missed, first, batches, .. } = read;
    let state = match state {
        Some(state) => format!(", begins after {} batches", state.come.batches),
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

pub(crate) fn transaction(transaction: &Transaction) -> String {
    match transaction {
        Transaction::Task { generation, transaction } => {
            let TaskTransaction { task, number, come, emitted, records, .. } = &**transaction;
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
        Transaction::Subscribe { task, generation, held, standby, .. } => {
            let held = held.map_or(String::new(), |held| format!(" from {}", held.next));
            let standby = if *standby { " as standby" } else { "" };
            format!("Subscribe {task} {generation}{held}{standby}")
        }
        other => format!("{other:?}"),
    }
}

/// `subscribe t2 g1 [on worker-2] [since 1] [from 3]`: a task reads its topics, as far as it has
/// come; `follow`: a standby replica does. `did t1 g1 0 2 t2 ant=1`: its transaction 0, after two
/// batches, with a tuple for another task; `t0` in its place publishes the tuple.
pub(crate) fn parse(verb: &str, words: &mut WordsOf<'_>, offset: &mut u64) -> Message {
    let (task, generation) = (words.task(), words.generation());
    let node = if words.takes("on") { words.word() } else { "worker-1" };
    let before = if words.takes("since") { words.number().into() } else { 0 };
    let life = TaskLife { node: Some(address(node)), before };
    let transaction = if verb == "did" {
        let (number, batches) = (words.number().into(), words.number().into());
        let mut emitted = Vec::new();
        let mut records = TransactionRecords::default();
        if words.0.peek().is_some() {
            let line = format!("{generation} {task}>{}", rest(words));
            let data = parse_data(&mut WordsOf::new(&line), offset);
            if data.to.0 == 0 {
                records.outputs.extend(data.batch.heads().map(Output::new));
            } else {
                emitted.push(Arc::new(data));
            }
        }
        let increment = Some(Increment::default());
        let transaction = TaskTransaction {
            task,
            component: ComponentId(0),
            number,
            life,
            come: Come { batches, tuples: batches },
            emitted,
            records,
            changes: Snapshot { increment, ..Snapshot::default() },
            key_weight: None,
        };
        Transaction::Task { generation, transaction: Arc::new(transaction) }
    } else {
        let held = words.takes("from").then(|| {
            let next = words.number().into();
            Held { life, transactions: next, next }
        });
        let (lane, standby) = (Lane(task.0), verb == "follow");
        Transaction::Subscribe { task, generation, lane, held, standby, local: false }
    };
    Message::Transaction(Arc::new(transaction))
}
