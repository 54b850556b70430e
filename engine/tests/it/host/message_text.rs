//! Formatting and parsing of messages in dialogues.

use std::sync::Arc;

use stormglass_api::grouping::java;
use stormglass_api::ids::{
    Addressee, Attempt, CheckpointId, Child, Generation, Partition, Root, Sender, StreamId, TaskId,
    Tree,
};
use stormglass_api::tuple::{Batch, Head, OpenBatch};
use stormglass_api::value::Value;
use stormglass_cluster::message::store::Get;
use stormglass_cluster::message::store::PutPacket;
use stormglass_cluster::message::{Credit, Data, Deployment, Message};
use stormglass_cluster::model::assignment::{Assignment, LoadReport, TaskLoad};
use stormglass_cluster::model::checkpoint::{
    Barrier, BarrierAlignment, CheckpointKind, CompletedCheckpoint,
};
use stormglass_cluster::model::files::{Discard, FileId, FileRef, Replicas, SnapshotHandle};
use stormglass_cluster::model::snapshot::Snapshot;
use stormglass_cluster::model::state_transaction::TxState;
use stormglass_cluster::observation::{AbortReason, Observation};
use stormglass_cluster::raft::Term;
use stormglass_sim::node::{DiskOp, Lane, NodeId};
use stormglass_sim::payload::Payload;
use stormglass_sim::time::{Instant, Span};

use super::cluster::{NAMES, address};
use super::permits::permit;
use super::{files, kafka, replicas, topics};

/// Returns the name that dialogues use for a process.
pub(crate) fn node(node: NodeId) -> String {
    let known = NAMES.iter().find(|(_, at)| *at == node);
    known.map_or_else(|| node.to_string(), |(name, _)| (*name).to_string())
}

/// Formats a disk operation.
pub(crate) fn disk(op: &DiskOp) -> String {
    match op {
        DiskOp::Read { file } => format!("read {file}"),
        DiskOp::Write { file, data } => format!("write {file}, {} bytes", data.bytes().len()),
        DiskOp::Append { file, data } => format!("append to {file}, {} bytes", data.bytes().len()),
        DiskOp::Sync { file } => format!("sync {file}"),
        DiskOp::Rename { from, to } => format!("rename {from} to {to}"),
        DiskOp::Remove { file } => format!("remove {file}"),
        DiskOp::SyncDir => "sync names".to_string(),
        DiskOp::List { prefix } => format!("list {prefix}"),
    }
}

/// Formats an observation.
pub(crate) fn observation(observation: &Observation) -> String {
    match observation {
        Observation::Executed { task, from, root, .. } if *from == Sender::BROKER => {
            format!("executed {task} {root}")
        }
        Observation::Executed { task, from, root, .. } => {
            format!("executed {task} {root} from {from}")
        }
        Observation::Raft(point) => format!("replica {}", replicas::point(point)),
        Observation::Applied { index, term, .. } => format!("applied {}/t{}", index.0, term.0),
        other => format!("{other:?}"),
    }
}

pub(crate) fn tuples(batch: &Batch) -> String {
    let tuple = |(_, values): (&Head, &[Value])| {
        let values: Vec<String> = values.iter().map(ToString::to_string).collect();
        values.join("=").replace('"', "")
    };
    let all: Vec<String> = batch.iter().map(tuple).collect();
    match all.len() {
        0 => "nothing".to_string(),
        1..=8 => all.join(" "),
        n => format!("{n} tuples"),
    }
}

fn credits(credits: &[Credit]) -> String {
    let credit = |c: &Credit| format!("{}>{}:{}", c.from, c.to, c.tuples);
    credits.iter().map(credit).collect::<Vec<_>>().join(" ")
}

fn data(data: &Data) -> String {
    let mut text =
        format!("Data {} {}>{}: {}", data.generation, data.from, data.to, tuples(&data.batch));
    if let Some(barrier) = data.barrier {
        text += &format!(", barrier {barrier:?}");
    }
    if !data.credits.is_empty() {
        text += &format!(", credit {}", credits(&data.credits));
    }
    text
}

pub(crate) fn snapshot(data: &Payload) -> String {
    let Some(part) = Snapshot::decode(data) else { return "unreadable".to_string() };
    let keys: u32 = part.groups.iter().map(|group| group.keys).sum();
    let mut fields: Vec<String> = part.positions.iter().map(ToString::to_string).collect();
    if keys > 0 {
        fields.push(format!("{keys} keys"));
    }
    fields.extend(part.operator.iter().flat_map(kafka::committables));
    fields.extend(part.in_flight.iter().map(|flying| {
        format!("in flight {}>{} {}", flying.from, flying.to, tuples(&flying.batch))
    }));
    if fields.is_empty() { "empty".to_string() } else { fields.join(", ") }
}

pub(crate) fn format_message(message: &Message) -> String {
    match message {
        Message::Deploy(deployment) => {
            let Deployment { assignment, restore, .. } = &**deployment;
            let tasks: Vec<String> = assignment.tasks.iter().map(|at| node(*at)).collect();
            let restore = restore.as_ref().map_or("nothing".to_string(), |(completed, _)| {
                format!("{} of {}", completed.checkpoint, completed.generation)
            });
            let generation = assignment.generation;
            format!("Deploy {generation} on {}, restore {restore}", tasks.join(" "))
        }
        Message::Data(frame) => data(frame),
        Message::Credit(granted) => format!("Credit {}", credits(granted)),
        Message::Service(envelope) => kafka::format(envelope),
        Message::Put(put) => files::put(put),
        Message::Get(get) => {
            let Get { id, generation, .. } = &**get;
            format!("Get {id} for {generation}")
        }
        Message::Acknowledge { checkpoint, generation, attempt, part } => {
            let SnapshotHandle { task, state_size: state, .. } = &**part;
            format!("Acknowledge {checkpoint} {generation} {attempt} {task}: {state} bytes")
        }
        Message::Discard(discard) => {
            let keep: Vec<String> = discard.keep.iter().map(ToString::to_string).collect();
            let (up_to, generation) = (discard.up_to, discard.generation);
            format!("Discard up to {up_to} in {generation}, but for {}", keep.join(", "))
        }
        Message::FailureReport { generation, peer, task } => {
            format!(
                "Broken {generation}: {} {}",
                node(*peer),
                task.map_or(String::new(), |t| t.to_string())
            )
        }
        Message::Load(load) => {
            let task = |load: &TaskLoad| format!("{} {} tuples", load.task, load.executed);
            let tasks: Vec<String> = load.tasks.iter().map(task).collect();
            let tasks = if tasks.is_empty() { "nothing".to_string() } else { tasks.join(", ") };
            let LoadReport { generation, number, duration: over, .. } = &**load;
            format!("Load {generation}, number {number}, over {over}: {tasks}")
        }
        other => {
            let text = replicas::format_message(other).or_else(|| files::format_message(other));
            text.unwrap_or_else(|| format!("{other:?}"))
        }
    }
}

/// Tokenizer over the words of a dialogue line.
pub(crate) struct LineTokens<'a>(pub(crate) std::iter::Peekable<std::str::SplitWhitespace<'a>>);

impl<'a> LineTokens<'a> {
    pub(crate) fn new(line: &'a str) -> Self {
        LineTokens(line.split_whitespace().peekable())
    }
    /// Returns the next word. Panics at the end of the line.
    pub(crate) fn word(&mut self) -> &'a str {
        self.0.next().expect("another word")
    }
    /// Consumes the next word if it equals `word`, and returns whether it did.
    pub(crate) fn accept(&mut self, word: &str) -> bool {
        self.0.next_if(|next| *next == word).is_some()
    }
    pub(crate) fn number(&mut self) -> u32 {
        number(self.word())
    }
    pub(crate) fn generation(&mut self) -> Generation {
        Generation(self.number())
    }
    pub(crate) fn checkpoint(&mut self) -> CheckpointId {
        CheckpointId(self.number())
    }
    pub(crate) fn task(&mut self) -> TaskId {
        TaskId(self.number() as u16)
    }
    /// Parses `chk1 g1 t3` as the id of the task's first file. The attempt equals the generation.
    pub(crate) fn file(&mut self) -> FileId {
        let (checkpoint, generation) = (self.checkpoint(), self.generation());
        let (attempt, task) = (Attempt(generation.0), self.task());
        FileId::Snapshot { checkpoint, generation, attempt, task, number: 0 }
    }
    /// Parses a checkpoint id, an optional kind, and an optional `age N` or `overtaking`.
    fn barrier(&mut self) -> Barrier {
        let checkpoint = self.checkpoint();
        let named = CheckpointKind::ALL.iter().find(|kind| self.accept(kind.name()));
        let pace = match self.0.next_if(|word| ["age", "overtaking"].contains(word)) {
            Some("age") => BarrierAlignment::Timed(Span::millis(self.number().into())),
            Some(_) => BarrierAlignment::Unaligned,
            None => BarrierAlignment::Aligned,
        };
        Barrier {
            checkpoint,
            kind: named.copied().unwrap_or_default(),
            base: None,
            alignment: pace,
        }
    }
    fn permit(&mut self) -> stormglass_cluster::model::permit::CommitPermit {
        let checkpoint = self.checkpoint();
        permit(checkpoint, self.generation())
    }
}

/// Returns a task's snapshot metadata with one file. The attempt equals the generation.
pub(crate) fn part(
    checkpoint: CheckpointId,
    generation: Generation,
    task: TaskId,
    saved: &[Arc<PutPacket>],
) -> Arc<SnapshotHandle> {
    let attempt = Attempt(generation.0);
    let id = FileId::Snapshot { checkpoint, generation, attempt, task, number: 0 };
    let checksum = saved.iter().find(|put| put.id == id).map_or(0, |put| put.checksum);
    let file = FileRef { id, bytes: 10, checksum, replicas: Replicas::one(0) };
    let (state, stopped) = (10, Span::ZERO);
    Arc::new(SnapshotHandle {
        task,
        state_size: state,
        pause: stopped,
        inline: None,
        files: vec![file],
    })
}

/// Parses the number at the end of a name such as `g7` or `chk2`.
pub(crate) fn number(name: &str) -> u32 {
    let digits = name.trim_start_matches(|c: char| c.is_ascii_alphabetic());
    digits.parse().unwrap_or_else(|_| panic!("`{name}` is not a number"))
}

fn channel(name: &str) -> (TaskId, TaskId) {
    let (from, to) = name.split_once('>').expect("from>to");
    (TaskId(number(from) as u16), TaskId(number(to) as u16))
}

fn credit(generation: Generation, word: &str) -> Credit {
    let (name, tuples) = word.split_once(':').expect("from>to:tuples");
    let (from, to) = channel(name);
    Credit { generation, from, to, tuples: number(tuples) }
}

/// Parses a data message. Each word is a tuple (`ant` or `ant=2`), and `x*3` repeats `x` three
/// times.
pub(crate) fn parse_data(words: &mut LineTokens<'_>, offset: &mut u64) -> Data {
    let generation = words.generation();
    let (from, to) = channel(words.word());
    let mut batch = OpenBatch::default();
    let (mut barrier, mut credits) = (None, Vec::new());
    while let Some(word) = words.0.next() {
        if word == "barrier" {
            barrier = Some(words.barrier());
            continue;
        } else if word == "credit" {
            credits.push(credit(generation, words.word()));
            continue;
        }
        let (word, times) = word.split_once('*').map_or((word, 1), |(w, n)| (w, number(n)));
        let values: Vec<Value> = match word.split_once('=') {
            Some((word, n)) => vec![word.into(), Value::Int(number(n).into())],
            None => vec![word.into()],
        };
        for _ in 0..times {
            let (root, child) = (Root::new(Partition(0), *offset), Child::ROOT.step(0));
            let hash = java::deep_hash_code(values[..1].iter());
            let arity = values.len() as u16;
            let (stream, tree) = (StreamId(0), Tree::NONE);
            batch.push(Head { root, child, hash, stream, arity, tree }, &values);
            *offset += 1;
        }
    }
    Data { generation, from, to, batch: batch.close(false), barrier, credits, lane: Lane(to.0) }
}

/// Parses a message. `saved` holds the packets uploaded so far.
pub(crate) fn parse(
    words: &mut LineTokens<'_>,
    offset: &mut u64,
    saved: &[Arc<PutPacket>],
) -> Message {
    match words.word() {
        "register" => {
            let incarnation = words.number();
            let generation = words.0.next_if(|w| w.starts_with('g')).map_or(0, number);
            let (generation, running) = (Generation(generation), words.accept("running"));
            Message::Register { incarnation, generation, running }
        }
        "standing" => {
            let generation = words.generation();
            Message::CurrentGeneration { generation, assigned: words.accept("assigned") }
        }
        "heartbeat" => {
            let generation = words.0.next_if(|w| w.starts_with('g')).map_or(0, number);
            let (generation, dismissed) = (Generation(generation), Generation(0));
            Message::Heartbeat { generation, dismissed, sent: Instant::ZERO }
        }
        "supervising" => Message::SupervisorHeartbeat { sent: Instant::ZERO },
        "leads" => Message::Leader { term: Term(words.number()) },
        "load" => load(words),
        "raft" => replicas::parse_raft(words),
        "ask" => replicas::parse_ask(words),
        "answer" => replicas::parse_answer(words),
        "elsewhere" => replicas::parse_elsewhere(words),
        "deploy" => {
            let generation = words.generation();
            let mut deployment = Vec::new();
            while let Some(name) = words.0.next_if(|word| *word != "restore") {
                deployment.push(address(name));
            }
            let restore = words.accept("restore").then(|| {
                let permit = words.permit();
                let (checkpoint, generation) = (permit.checkpoint(), permit.generation());
                let attempt = permit.attempt();
                let tasks = (1..=deployment.len() as u16).map(TaskId);
                let parts = tasks.map(|task| part(checkpoint, generation, task, saved)).collect();
                let (kind, ran) = (CheckpointKind::Checkpoint, Span::ZERO);
                let completed = CompletedCheckpoint {
                    checkpoint,
                    kind,
                    generation,
                    attempt,
                    parts,
                    running_time: ran,
                };
                (Arc::new(completed), permit)
            });
            let mut workers: Vec<(NodeId, u32)> = deployment.iter().map(|at| (*at, 1)).collect();
            workers.sort();
            workers.dedup();
            let attempt = Attempt(generation.0);
            let assignment = Arc::new(Assignment {
                generation,
                attempt,
                goal_version: 0,
                workers,
                executors: (1..=deployment.len() as u16).map(TaskId).collect(),
                tasks: deployment,
            });
            let transaction = TxState::INITIAL;
            Message::Deploy(Arc::new(Deployment {
                assignment,
                restore,
                transaction,
                spared: Default::default(),
            }))
        }
        "deployed" => Message::Deployed { generation: words.generation() },
        "restoring" => Message::Restoring { generation: words.generation() },
        "go" => Message::StartSources { generation: words.generation() },
        "broken" => {
            let (generation, peer) = (words.generation(), address(words.word()));
            let task = words.0.next().map(|task| TaskId(number(task) as u16));
            Message::FailureReport { generation, peer, task }
        }
        "cancel" => Message::Cancel { generation: words.generation(), spared: Default::default() },
        "trigger" => {
            let (barrier, generation) = (words.barrier(), words.generation());
            Message::Trigger { barrier, generation, to: Addressee::AllTasks }
        }
        "abort" => {
            let (checkpoint, generation) = (words.checkpoint(), words.generation());
            let (latest, to) = (None, Addressee::AllTasks);
            Message::AbortCheckpoint { checkpoint, latest, generation, to }
        }
        "decline" => {
            let (checkpoint, generation) = (words.checkpoint(), words.generation());
            let (task, attempt, reason) = (words.task(), Attempt(generation.0), AbortReason::Io);
            Message::Decline { checkpoint, generation, task, attempt, reason }
        }
        "finished" => {
            let (checkpoint, generation) = (words.checkpoint(), words.generation());
            Message::SinkFinished { checkpoint, generation, task: words.task() }
        }
        "complete" => Message::Complete { permit: words.permit(), to: Addressee::AllTasks },
        "ack" => {
            let (checkpoint, generation) = (words.checkpoint(), words.generation());
            let part = part(checkpoint, generation, words.task(), saved);
            let attempt = words.0.next().map_or(generation.0, number);
            let attempt = Attempt(attempt);
            Message::Acknowledge { checkpoint, generation, attempt, part }
        }
        "fence" => Message::Fence { generation: words.generation(), spared: Default::default() },
        "raised" => Message::FenceRaised { generation: words.generation() },
        "stale" => {
            Message::StaleGeneration { generation: words.generation(), spared: Default::default() }
        }
        "data" => Message::Data(Arc::new(parse_data(words, offset))),
        "credit" => {
            let generation = words.generation();
            Message::Credit(Arc::new([credit(generation, words.word())]))
        }
        verb @ ("put" | "puttaken" | "putdone" | "get" | "getdone" | "inventory" | "flawed"
        | "copy" | "copied" | "unreadable") => files::parse(verb, words, saved),
        verb @ ("subscribe" | "follow" | "did") => topics::parse(verb, words, offset),
        "discard" => {
            let (up_to, generation) = (words.checkpoint(), words.generation());
            let mut keep = Vec::new();
            while words.accept("keep") {
                keep.push(words.file());
            }
            Message::Discard(Arc::new(Discard { up_to, keep, generation }))
        }
        verb => kafka::parse(verb, words, offset),
    }
}

/// Parses `load g1 2 t1:300 t3:50`: report number 2, over 5 s, with each task's CPU milliseconds.
fn load(words: &mut LineTokens<'_>) -> Message {
    let (generation, count) = (words.generation(), words.number());
    let task = |word: &str| {
        let (task, cpu) = word.split_once(':').expect("task:milliseconds");
        let cpu = Span::millis(number(cpu).into());
        TaskLoad { task: TaskId(number(task) as u16), executed: 1, cpu }
    };
    let tasks = words.0.by_ref().map(task).collect();
    Message::Load(Arc::new(LoadReport {
        generation,
        number: count,
        duration: Span::secs(5),
        tasks,
    }))
}

pub(crate) fn rest(words: &mut LineTokens<'_>) -> String {
    words.0.by_ref().collect::<Vec<_>>().join(" ")
}
