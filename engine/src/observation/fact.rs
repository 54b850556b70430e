//! What observations say, for programs that know no kind of them: names, descriptions and values.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use stormglass_sim::node::NodeId;
use stormglass_sim::time::Span;

use super::{Call, OperationId};
use crate::model::ids::{
    Attempt, CheckpointId, Child, ComponentId, Generation, KeyGroup, Partition, Root, TaskId, Txid,
};
use crate::raft::{Index, ReplicaId, Term};

/// A kind of observation.
#[derive(Clone, Copy, Debug)]
pub struct ObservationKind {
    /// Its name, in kebab-case.
    pub name: &'static str,
    /// Its description, a sentence without a full stop.
    pub says: &'static str,
    /// What people read: a template with its facts in braces.
    ///
    /// `{fact}` stands for its value, `{fact|else}` for one that may be missing, `{fact:text|else}`
    /// for a text with the value in the place of `*`, or its number in that of `#`. A number may
    /// count something (`{keys:key}`), be a size (`{bytes:byte}`), a fingerprint (`{print:x}`) or
    /// have separators (`{records:,}`); a flag chooses one of two texts, and `{timeout:=}` is a
    /// duration as it was set. Of an operation `{operation:by}` is who asks, and
    /// `{operation:number}` which one it is. An empty value takes the space behind it along.
    pub text: &'static str,
    /// Its facts, in order.
    pub facts: &'static [FactKind],
}

/// A fact of a kind of observation.
#[derive(Clone, Copy, Debug)]
pub struct FactKind {
    /// Its name.
    pub name: &'static str,
    /// The name of its form.
    pub form: &'static str,
    /// Whether it may be missing.
    pub optional: bool,
    /// All its values, if they are words.
    pub words: &'static [&'static str],
}

/// A type of facts.
pub trait IsFact {
    /// The name of the form.
    const FORM: &'static str;
    /// Whether a fact may be missing.
    const OPTIONAL: bool = false;
    /// All values, if they are words.
    const WORDS: &'static [&'static str] = &[];
    /// The value.
    fn fact(&self) -> Fact;
}

/// 64 bits without a unit: a fingerprint, or the value of a register.
#[derive(Clone, Copy, Debug)]
pub struct Hex(pub u64);

/// The value of a fact.
#[derive(Clone, PartialEq, Eq, Debug)]
#[allow(missing_docs, reason = "each is named after its type")]
pub enum Fact {
    Missing,
    /// Its name and its text.
    Word(&'static str, &'static str),
    Text(String),
    Number(u64),
    /// 64 bits without a unit.
    Hex(u64),
    /// A number, and how people write it: 3 is `chk3`.
    Id(u64, String),
    Flag(bool),
    Duration(Span),
    Task(TaskId),
    Component(ComponentId),
    Partition(Partition),
    Record(Root),
    /// Parts of a text, in order.
    Phrase(Vec<Fact>),
    Processes(Vec<NodeId>),
    Replica(ReplicaId),
    Operation(OperationId),
}

macro_rules! facts {
    ($($of:ty: $form:literal, |$it:ident| $fact:expr;)*) => {$(
        impl IsFact for $of {
            const FORM: &'static str = $form;
            fn fact(&self) -> Fact {
                let $it = self;
                $fact
            }
        }
    )*};
}

facts! {
    TaskId: "task", |of| Fact::Task(*of);
    ComponentId: "component", |of| Fact::Component(*of);
    NodeId: "process", |of| Fact::Processes([*of].into());
    Generation: "generation", |of| Fact::Id(of.0.into(), of.to_string());
    Attempt: "attempt", |of| Fact::Id(of.0.into(), of.to_string());
    CheckpointId: "checkpoint", |of| Fact::Id(of.0.into(), of.to_string());
    Txid: "transaction", |of| Fact::Id(of.0.into(), of.to_string());
    KeyGroup: "group", |of| Fact::Id(of.0.into(), of.to_string());
    Partition: "partition", |of| Fact::Partition(*of);
    Root: "record", |of| Fact::Record(*of);
    Child: "place", |of| Fact::Number(of.0.into());
    Hex: "print", |of| Fact::Hex(of.0);
    u64: "number", |of| Fact::Number(*of);
    u32: "count", |of| Fact::Number((*of).into());
    u16: "few", |of| Fact::Number((*of).into());
    i64: "sum", |of| Fact::Text(of.to_string());
    i32: "hash", |of| Fact::Number(u64::from(*of as u32));
    bool: "flag", |of| Fact::Flag(*of);
    Span: "duration", |of| Fact::Duration(*of);
    Term: "term", |of| Fact::Number(of.0.into());
    Index: "index", |of| Fact::Number(of.0);
    ReplicaId: "replica", |of| Fact::Replica(*of);
    OperationId: "operation", |of| Fact::Operation(*of);
    Call: "call", |of| Fact::Text(match of {
        Call::Read => "read".into(),
        Call::Set(value) => format!("set {value}"),
        Call::Add(value) => format!("add {value}"),
        Call::Swap(from, to) => format!("swap {from} for {to}"),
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

/// None is missing.
impl IsFact for Vec<NodeId> {
    const FORM: &'static str = "processes";
    fn fact(&self) -> Fact {
        if self.is_empty() { Fact::Missing } else { Fact::Processes(self.clone()) }
    }
}

/// Enums whose names are facts.
macro_rules! words {
    ($($of:ty = $form:literal)*) => {$(
        impl IsFact for $of {
            const FORM: &'static str = $form;
            const WORDS: &'static [&'static str] = <$of>::NAMES;
            fn fact(&self) -> Fact {
                Fact::Word(self.name(), self.text())
            }
        }
    )*};
}

words! {
    super::Resource = "resource"
    super::Suspicion = "suspicion"
    super::AbortReason = "abort"
    super::CheckpointStep = "step"
    super::acking::Versioning = "versioning"
    crate::model::checkpoint::CheckpointKind = "purpose"
    crate::connectors::rabbitmq::model::messages::DeathReason = "death"
    crate::model::state_transaction::TransactionPhase = "phase"
    crate::wire::settings::WireFault = "wire-fault"
}
