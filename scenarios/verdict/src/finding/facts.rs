//! Structured values that appear in findings.

use std::fmt;

use stormglass_api::ids::{CheckpointId, Child, Generation, Root, TaskId};
use stormglass_api::time::END;
use stormglass_api::value::Value;
use stormglass_cluster::observation::fact::{Fact, IsFact};
use stormglass_cluster::observation::{OperationId, RegisterOp};
use stormglass_cluster::raft::{Index, Term};
use stormglass_sim::time::Instant;

use super::UserText;

/// Identity of a tuple: its root record, and its position among the record's descendants.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TupleId {
    /// The input record from which the tuple derives.
    pub root: Root,
    /// Identifies the tuple among the record's descendants; `Child::ROOT` for the record itself.
    pub child: Child,
}

/// Work that has a timeout as its last resort.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[expect(missing_docs, reason = "fields are named after what they hold")]
pub enum OpenWork {
    /// The deployment of a generation's tasks.
    Deployment { generation: Generation },
    /// A checkpoint that has been triggered.
    Checkpoint { checkpoint: CheckpointId },
    /// A sink's transaction in Kafka whose generation has ended, or whose checkpoint is complete.
    Transaction { task: TaskId, generation: Generation, checkpoint: Option<CheckpointId> },
    /// The tuple tree of a record that a source task has read.
    Tree { task: TaskId, root: Root },
}

/// An input of a task. Watermarks and the results of timers have ids as tuples do, but their root
/// is only a position in the input, at which there may be no record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StreamElement {
    /// The id under which the element travels.
    pub id: TupleId,
    /// Whether it is a tuple, a watermark or another signal.
    pub kind: ElementKind,
}

/// The kind of a [`StreamElement`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ElementKind {
    /// A record or a firing of processing-time timers, or a tuple that stems from it.
    Tuple,
    /// A tuple that stems from the timer for this event time.
    TimerResult(i64),
    /// A watermark with this event time, in milliseconds.
    Watermark(i64),
    /// A signal that the sender is idle, or active again.
    Idleness,
    /// A source's report of event time without a record.
    Tick,
    /// An element that the oracle has not computed, in a job with watermarks.
    Unknown,
}

impl From<TupleId> for StreamElement {
    fn from(id: TupleId) -> Self {
        StreamElement { id, kind: ElementKind::Tuple }
    }
}

/// Identifies an entry of the Raft log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LogEntry {
    /// Its position in the log.
    pub index: Index,
    /// The term of the leader that appended it.
    pub term: Term,
}

/// An output that a non-transactional sink wrote.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SinkWrite {
    /// The tuple that was written.
    pub tuple: TupleId,
    /// Fingerprint of its values.
    pub fingerprint: u64,
    /// Fingerprint of the key; 0 if the sink is not keyed.
    pub key: u64,
}

impl IsFact for TupleId {
    const FORM: &'static str = "text";
    fn fact(&self) -> Fact {
        match self.child {
            Child::ROOT => self.root.fact(),
            child => Fact::Tuple(self.root, child),
        }
    }
}
impl IsFact for StreamElement {
    const FORM: &'static str = "text";
    fn fact(&self) -> Fact {
        let phrase = |text: &str, fact| Fact::Phrase(vec![Fact::Text(text.into()), fact]);
        match self.kind {
            ElementKind::Tuple => self.id.fact(),
            ElementKind::TimerResult(at) => {
                phrase("a result of the timer for ", Fact::EventTime(at))
            }
            ElementKind::Watermark(END) => Fact::Text("the final watermark".into()),
            ElementKind::Watermark(time) => phrase("watermark ", Fact::EventTime(time)),
            ElementKind::Idleness => Fact::Text("a change of idleness".into()),
            ElementKind::Tick => {
                phrase("a report of event time for ", self.id.root.partition().fact())
            }
            ElementKind::Unknown => Fact::Text("an unexpected tuple or watermark".into()),
        }
    }
}
impl IsFact for OpenWork {
    const FORM: &'static str = "text";
    fn fact(&self) -> Fact {
        let text = |text: &str| Fact::Text(text.into());
        Fact::Phrase(match *self {
            OpenWork::Deployment { generation } => {
                vec![text("the deployment of generation "), Fact::Number(generation.0.into())]
            }
            OpenWork::Checkpoint { checkpoint } => {
                vec![text("checkpoint "), Fact::Number(checkpoint.0.into())]
            }
            OpenWork::Transaction { task, generation, .. } => {
                let generation = Fact::Number(generation.0.into());
                vec![text("a transaction of "), task.fact(), text(" in generation "), generation]
            }
            OpenWork::Tree { task, root } => {
                vec![text("the tuple tree of "), root.fact(), text(" at "), task.fact()]
            }
        })
    }
}
impl fmt::Display for LogEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "entry {} of term {}", self.index.0, self.term.0)
    }
}
impl IsFact for SinkWrite {
    const FORM: &'static str = "text";
    fn fact(&self) -> Fact {
        Fact::Phrase(vec![
            Fact::Values(self.fingerprint),
            Fact::Text(" of ".into()),
            self.tuple.root.fact(),
        ])
    }
}
fn comma_separated(values: &[Value]) -> String {
    values.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
impl fmt::Display for StateRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "key {} has {}", comma_separated(&self.key), comma_separated(&self.cells))
    }
}
impl fmt::Display for OutputRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "({})", comma_separated(&self.0))
    }
}
impl IsFact for OrderViolation {
    const FORM: &'static str = "text";
    fn fact(&self) -> Fact {
        let text = |text: &str| Fact::Text(text.to_string());
        let but = |next: Fact, rest| Fact::Phrase(vec![text("but "), next, text(rest)]);
        match self {
            OrderViolation::ForeignPartition => text("which is in none of its partitions"),
            OrderViolation::NextRecord(root) => but(root.fact(), " was next"),
            OrderViolation::NextTuple(next) => but(next.fact(), " was next on the channel"),
            OrderViolation::NoChannel => text("which does not send to it"),
            OrderViolation::NothingSent => text("from which nothing more was due"),
        }
    }
}
impl fmt::Display for MissingStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            MissingStep::Snapshot => "a snapshot",
            MissingStep::Acknowledgement => "the acknowledgement",
        })
    }
}

/// Implements `IsFact` through `Display`.
macro_rules! texts {
    ($($ty:ty)*) => {$(
        impl IsFact for $ty {
            const FORM: &'static str = "text";
            fn fact(&self) -> Fact {
                Fact::Text(self.to_string())
            }
        }
    )*};
}
texts!(LogEntry StateRow OutputRow MissingStep UserText);

/// The state of one key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StateRow {
    /// The values of the key.
    pub key: Vec<Value>,
    /// The value of each state cell, in slot order.
    pub cells: Vec<Value>,
}

/// The values of an output.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OutputRow(pub Vec<Value>);

/// The first rows in which a table differs, each with its number of extra (positive) or missing
/// (negative) copies.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct WrongRows(pub Vec<(Vec<Value>, i64)>);

impl WrongRows {
    const MAX_ROWS: usize = 1_000;

    /// Keeps the first 1,000 of the differing rows.
    pub fn new<'a>(rows: impl IntoIterator<Item = (&'a Vec<Value>, &'a i64)>) -> WrongRows {
        let first = rows.into_iter().take(Self::MAX_ROWS);
        WrongRows(first.map(|(row, copies)| (row.clone(), *copies)).collect())
    }
}

/// A report fills in the rows, because it knows their columns.
impl IsFact for WrongRows {
    const FORM: &'static str = "text";
    fn fact(&self) -> Fact {
        Fact::Missing
    }
}

/// An operation on a register of the metadata, as its client saw it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RegisterCall {
    /// The client, and its number for the operation.
    pub operation: OperationId,
    /// The requested read or write.
    pub call: RegisterOp,
    /// The returned value; `None` if there was no reply.
    pub answer: Option<u64>,
    /// Time at which the client sent the request.
    pub invoked_at: Instant,
    /// Time of the reply; `None` if there was none.
    pub replied_at: Option<Instant>,
}

/// Reason why a task was not allowed to execute an input at that point.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OrderViolation {
    /// The input is not a record of the task's partitions.
    ForeignPartition,
    /// Another record was next in its partition.
    NextRecord(Root),
    /// Another tuple was next on the channel.
    NextTuple(StreamElement),
    /// The sender has no channel to the task.
    NoChannel,
    /// In the oracle, the sender had sent nothing more.
    NothingSent,
}

/// The step that a task omitted for a completed checkpoint.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MissingStep {
    /// The task took no snapshot.
    Snapshot,
    /// The task did not acknowledge its snapshot.
    Acknowledgement,
}
