//! What findings are about, where a number or a name is not enough.

use std::fmt;

use stormglass_engine::api::value::Value;
use stormglass_engine::model::ids::{Child, Root};
use stormglass_engine::observation::fact::{Fact, IsFact};
use stormglass_engine::observation::{Call, OperationId};
use stormglass_engine::raft::{Index, Term};
use stormglass_sim::time::Instant;

use super::UserText;

/// A tuple: its record, and its place among the record's descendants.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TupleId {
    /// The record.
    pub root: Root,
    /// The place.
    pub child: Child,
}

/// An entry of a Raft log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LogEntry {
    /// Its index.
    pub index: Index,
    /// The term of the leader that appended it.
    pub term: Term,
}

/// An output that a sink without transactions wrote.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Written {
    /// The tuple that it was made of.
    pub tuple: TupleId,
    /// The fingerprint of its values.
    pub fingerprint: u64,
    /// The fingerprint of its key; 0 if its sink has none.
    pub key: u64,
}

impl IsFact for TupleId {
    const FORM: &'static str = "text";
    fn fact(&self) -> Fact {
        match self.child {
            Child::ROOT => self.root.fact(),
            Child(n) => Fact::Phrase(vec![self.root.fact(), Fact::Text(format!(" (child {n})"))]),
        }
    }
}
impl fmt::Display for LogEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "entry {} of term {}", self.index.0, self.term.0)
    }
}
impl IsFact for Written {
    const FORM: &'static str = "text";
    fn fact(&self) -> Fact {
        let Written { tuple, fingerprint, key } = self;
        let values = format!(" with key {key:016x} and fingerprint {fingerprint:016x}");
        Fact::Phrase(vec![tuple.fact(), Fact::Text(values)])
    }
}
fn listed(values: &[Value]) -> String {
    values.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
impl fmt::Display for StateRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "key {} has {}", listed(&self.key), listed(&self.cells))
    }
}
impl fmt::Display for OutputRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "({})", listed(&self.0))
    }
}
impl IsFact for Disorder {
    const FORM: &'static str = "text";
    fn fact(&self) -> Fact {
        let text = |text: &str| Fact::Text(text.to_string());
        let but = |next: Fact, rest| Fact::Phrase(vec![text("but "), next, text(rest)]);
        match self {
            Disorder::ForeignPartition => text("which is in none of its partitions"),
            Disorder::NextRecord(root) => but(root.fact(), " was next"),
            Disorder::NextTuple(next) => but(next.fact(), " was next on the channel"),
            Disorder::NoChannel => text("which does not send to it"),
            Disorder::NothingSent => text("which had not sent it"),
        }
    }
}
impl fmt::Display for Omission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Omission::Snapshot => "a snapshot",
            Omission::Acknowledgement => "the acknowledgement",
        })
    }
}

/// Facts that are texts already.
macro_rules! texts {
    ($($of:ty)*) => {$(
        impl IsFact for $of {
            const FORM: &'static str = "text";
            fn fact(&self) -> Fact {
                Fact::Text(self.to_string())
            }
        }
    )*};
}
texts!(LogEntry StateRow OutputRow Omission UserText);

/// A key with its state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StateRow {
    /// The key.
    pub key: Vec<Value>,
    /// Its state, cell by cell.
    pub cells: Vec<Value>,
}

/// The values of an output.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OutputRow(pub Vec<Value>);

/// An operation on a register of the metadata, as its client saw it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RegisterCall {
    /// Which.
    pub operation: OperationId,
    /// What was asked.
    pub call: Call,
    /// The answer; none if there was none.
    pub answer: Option<u64>,
    /// When it was asked.
    pub from: Instant,
    /// When it was answered.
    pub until: Option<Instant>,
}

/// Why a task may not have executed an input when it did.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Disorder {
    /// It is no record of the partitions that the task reads.
    ForeignPartition,
    /// Another record was next in its partition.
    NextRecord(Root),
    /// Another tuple was next on the channel.
    NextTuple(TupleId),
    /// The sender has no channel to the task.
    NoChannel,
    /// The sender had sent nothing more.
    NothingSent,
}

/// What a task has not done for a checkpoint that completed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Omission {
    /// It has taken no snapshot.
    Snapshot,
    /// It has not acknowledged its snapshot.
    Acknowledgement,
}
