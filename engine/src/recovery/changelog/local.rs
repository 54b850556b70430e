//! A task's changelog on its machine's disk, as Kafka Streams and Samza have it: its whole state at
//! some transaction, and what later ones changed. A process that starts again there needs only the
//! rest from the receiver.
//!
//! Only what is durable at the receiver is written, so what lies here is always an earlier state of
//! the task, also if it ran elsewhere since. Nobody waits for the disk: a file that a power loss
//! has torn ends there. (Kafka Streams with exactly-once deletes its local state after a crash,
//! because it holds what was never committed.)

use alloc::format;
use alloc::vec::Vec;

use stormglass_sim::hash::fingerprint;
use stormglass_sim::node::{DiskOp, FileName};
use stormglass_sim::payload::Payload;

use crate::message::topics::{Come, TopicState};
use crate::model::codec::{Decode, Encode};
use crate::model::frame::{Frames, frame};
use crate::model::ids::TaskId;
use crate::names::Probe;
use crate::state::backend::Backend;
use crate::state::changelog::Changelog;
use crate::state::snapshot::Snapshot;
use crate::task::links::Env;

/// It is written anew when the changes are this many times as long as the whole state, which counts
/// for this many bytes at least.
const MOST: u64 = 4;
const LEAST: u64 = 64 << 10;

/// The file of a task.
#[derive(Clone, Debug)]
pub(crate) struct LocalChangelog {
    task: TaskId,
    file: FileName,
    frames: Frames,
    /// Number of the transaction that comes next.
    next: u64,
    /// Bytes of the whole state.
    whole: u64,
}

/// Number of transactions that it covers, how far the task had come, its state or what has changed
/// of it, and what a key weighs.
type Entry = ((u64, Come), (Vec<u8>, Option<u64>));

fn name(task: TaskId) -> FileName {
    format!("changelog/{task}").into()
}

impl LocalChangelog {
    /// Begins the file of a task with its state after this number of transactions. None if tasks
    /// keep nothing on their machine's disk.
    pub(crate) fn begin(
        task: TaskId,
        transactions: u64,
        state: &TopicState,
        env: &mut Env,
    ) -> Option<Self> {
        if !matches!(env.cluster.state.backend, Backend::Log) {
            return None;
        }
        let file = name(task);
        let frames = Frames { file: fingerprint(file.as_bytes()), at: 0 };
        let mut local = LocalChangelog { task, file, frames, next: transactions, whole: 0 };
        let weight = env.cluster.topology.bytes_per_key().map(|size| size.0);
        let data = local.frame(state.come, &state.snapshot, weight);
        local.whole = local.frames.at;
        let (lane, new) = (env.lane(task), FileName::from(format!("{}.new", local.file)));
        let (from, to) = (new.clone(), local.file.clone());
        env.cx.disk(lane, DiskOp::Write { file: new.clone(), data });
        env.cx.disk(lane, DiskOp::Sync { file: new });
        env.cx.disk(lane, DiskOp::Rename { from, to });
        env.cx.disk(lane, DiskOp::SyncDir);
        Some(local)
    }

    /// A transaction of the task is durable.
    pub(crate) fn add(&mut self, number: u64, come: Come, changes: &Snapshot, env: &mut Env) {
        if number != self.next {
            // It has this one already, from the state that it began with.
            return;
        }
        self.next += 1;
        let data = self.frame(come, changes, None);
        env.cx.disk(env.lane(self.task), DiskOp::Append { file: self.file.clone(), data });
        if self.frames.at > MOST * self.whole.max(LEAST)
            && let Some((transactions, state)) = read(self.task, env)
            && let Some(new) = LocalChangelog::begin(self.task, transactions, &state, env)
        {
            *self = new;
        }
    }

    fn frame(&mut self, come: Come, changes: &Snapshot, weight: Option<u64>) -> Payload {
        let changes = changes.encode();
        let (size, bytes) = (changes.size(), changes.bytes().to_vec());
        let rest = size.saturating_sub(bytes.len() as u64);
        let entry: Entry = ((self.next, come), (bytes, weight));
        let frame = self.frames.next(entry.1.0.len() + 64, |out| entry.put(out));
        let length = frame.len() as u64;
        Payload::weighing(frame, length + rest)
    }
}

/// What the machine's disk has of a task that starts: its state after a number of transactions.
pub(crate) fn take(task: TaskId, env: &mut Env) -> Option<(u64, TopicState)> {
    let found = read(task, env);
    if found.is_some() {
        env.cx.probe(Probe::LocalStateTaken);
    }
    found
}

fn read(task: TaskId, env: &mut Env) -> Option<(u64, TopicState)> {
    if !matches!(env.cluster.state.backend, Backend::Log) {
        return None;
    }
    let (file, lane) = (name(task), env.lane(task));
    let disk = env.cx.blocking_disk(lane);
    let mut bytes = alloc::vec![0; disk.len(&file).ok()? as usize];
    disk.read_at(&file, 0, &mut bytes).ok()?;
    let (mut at, mut last, mut changelog) = (0, None, Changelog::default());
    while let Some((place, body, end)) = frame(fingerprint(file.as_bytes()), &bytes, at) {
        let entry = Entry::decode(body).filter(|_| place == at as u64);
        let Some((come, (changes, weight))) = entry else { break };
        let Some(changes) = Snapshot::decode(&Payload::new(changes)) else { break };
        match last {
            None => changelog = Changelog::of(changes, weight),
            Some(_) => changelog.add(&changes, None),
        }
        (last, at) = (Some(come), end);
    }
    let (transactions, come) = last?;
    Some((transactions, TopicState { come, snapshot: changelog.compacted().clone() }))
}
