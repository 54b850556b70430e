//! Reflection for observations: names, descriptions and field values, for generic tools such as
//! exporters.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use stormglass_api::ids::{
    Attempt, CheckpointId, Child, CommitNumber, ComponentId, Generation, KeyGroup, Partition, Root,
    Sender, TaskId, Txid,
};
pub use stormglass_derive::{Facts, IsFact};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Span;

use super::{OperationId, RegisterOp};
use crate::raft::{Index, ReplicaId, Term};

#[derive(Clone, Copy, Debug)]
pub struct ObservationKind {
    /// Name in kebab-case.
    pub name: &'static str,
    /// Description: one sentence without a full stop.
    pub says: &'static str,
    /// Template for the text that users read, with facts in braces.
    ///
    /// * `{fact}`: the value.
    /// * `{fact|else}`: the value, or `else` if it is missing.
    /// * `{fact:text|else}`: `text`, with `*` replaced by the value and `#` by its number.
    /// * `{keys:key}`: a count with its noun.
    /// * `{bytes:byte}`, `{records:,}`: a size, a number with separators.
    /// * `{key:text|else}`: `text`, with `@` replaced by the values behind a fingerprint if the run
    ///   is traced.
    /// * `{tuple:root}`: the record of a tuple.
    /// * `{flag:yes|no}`: one of two texts.
    /// * `{timeout:=}`: a duration as it was configured.
    /// * `{operation:by}`, `{operation:number}`: the client and the number of an operation.
    ///
    /// An empty value also removes the space after it.
    pub text: &'static str,
    pub facts: &'static [FactKind],
}

/// Description of one field ("fact") of an observation.
#[derive(Clone, Copy, Debug)]
pub struct FactKind {
    pub name: &'static str,
    /// Name of the field's type, such as `task` or `duration`.
    pub form: &'static str,
    /// Whether the value may be missing.
    pub optional: bool,
    /// All possible values if the type is an enum; otherwise empty.
    pub words: &'static [&'static str],
}

/// A type that can be a field of an observation.
pub trait IsFact {
    /// Name of the type in schemas, such as `task` or `duration`.
    const FORM: &'static str;
    const OPTIONAL: bool = false;
    /// All possible values if the type is an enum; otherwise empty.
    const WORDS: &'static [&'static str] = &[];
    fn fact(&self) -> Fact;
}

/// 64 bits without a unit: a fingerprint, or the value of a register.
#[derive(Clone, Copy, Debug)]
pub struct Hex(pub u64);

#[derive(Clone, PartialEq, Eq, Debug)]
#[allow(missing_docs, reason = "each is named after its type")]
pub enum Fact {
    Missing,
    /// An enum variant: its name and its display text.
    Word(&'static str, &'static str),
    Text(String),
    Number(u64),
    /// 64 bits without a unit.
    Hex(u64),
    /// An id as a number and as users see it, such as 3 and `chk3`.
    Id(u64, String),
    Flag(bool),
    Duration(Span),
    EventTime(i64),
    Task(TaskId),
    Generation(Generation),
    Component(ComponentId),
    Partition(Partition),
    Record(Root),
    /// A tuple that stems from a record.
    Tuple(Root, Child),
    /// A fingerprint of values or of a key.
    Values(u64),
    /// Parts of a text, in order.
    Phrase(Vec<Fact>),
    Processes(Vec<NodeId>),
    Replica(ReplicaId),
    Operation(OperationId),
}

macro_rules! facts {
    ($($ty:ty: $form:literal, |$it:ident| $fact:expr;)*) => {$(
        impl IsFact for $ty {
            const FORM: &'static str = $form;
            fn fact(&self) -> Fact {
                let $it = self;
                $fact
            }
        }
    )*};
}

facts! {
    TaskId: "task", |task| Fact::Task(*task);
    Sender: "task", |from| from.task().map_or_else(|| Fact::Text(from.to_string()), Fact::Task);
    ComponentId: "component", |component| Fact::Component(*component);
    NodeId: "process", |node| Fact::Processes([*node].into());
    Generation: "generation", |id| Fact::Generation(*id);
    Attempt: "attempt", |id| Fact::Id(id.0.into(), id.to_string());
    CheckpointId: "checkpoint", |id| Fact::Id(id.0.into(), id.to_string());
    Txid: "transaction", |id| Fact::Id(id.0.into(), id.to_string());
    KeyGroup: "group", |id| Fact::Id(id.0.into(), id.to_string());
    Partition: "partition", |partition| Fact::Partition(*partition);
    Root: "record", |root| Fact::Record(*root);
    Child: "place", |value| Fact::Number(value.0.into());
    Hex: "print", |value| Fact::Hex(value.0);
    u64: "number", |value| Fact::Number(*value);
    u32: "count", |value| Fact::Number((*value).into());
    CommitNumber: "count", |value| Fact::Number(value.0.into());
    u16: "few", |value| Fact::Number((*value).into());
    i64: "sum", |value| Fact::Text(value.to_string());
    i32: "hash", |value| Fact::Number(u64::from(*value as u32));
    bool: "flag", |flag| Fact::Flag(*flag);
    Span: "duration", |span| Fact::Duration(*span);
    Term: "term", |value| Fact::Number(value.0.into());
    Index: "index", |value| Fact::Number(value.0);
    ReplicaId: "replica", |replica| Fact::Replica(*replica);
    OperationId: "operation", |operation| Fact::Operation(*operation);
    RegisterOp: "call", |operation| Fact::Text(match operation {
        RegisterOp::Read => "read".into(),
        RegisterOp::Set(value) => format!("set {value}"),
        RegisterOp::Add(value) => format!("add {value}"),
        RegisterOp::Swap(from, to) => format!("swap {from} for {to}"),
    });
}

impl<T: IsFact> IsFact for Option<T> {
    const FORM: &'static str = T::FORM;
    const OPTIONAL: bool = true;
    const WORDS: &'static [&'static str] = T::WORDS;
    fn fact(&self) -> Fact {
        self.as_ref().map_or(Fact::Missing, IsFact::fact)
    }
}

/// An empty list counts as missing.
impl IsFact for Vec<NodeId> {
    const FORM: &'static str = "processes";
    fn fact(&self) -> Fact {
        if self.is_empty() { Fact::Missing } else { Fact::Processes(self.clone()) }
    }
}
