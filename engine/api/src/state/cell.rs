//! Declared states: name, kind, version, time-to-live and migrations.
//!
//! A *cell* is the storage of one declared state: a single `Value` per key or per task, in which
//! lists and maps are flat lists.

use core::fmt;
use core::ops::Deref;

use stormglass_sim::time::Span;
use stormglass_sim::units::Names;

use crate::codec::{Decode, Encode};
use crate::value::Value;

/// Kind of a state.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Encode, Decode, Names)]
pub enum CellKind {
    /// One value.
    Value,
    /// A list.
    List,
    /// A map.
    Map,
    /// A value that combines all added values.
    Reducing,
    /// An accumulator with a result computed from it.
    Aggregating,
    /// A user-defined state.
    #[name = "user-defined"]
    User,
    /// A list that belongs to a task.
    #[name = "operator list"]
    OperatorList,
    /// A map with the same contents in every task.
    Broadcast,
}

impl CellKind {
    /// Whether there is one value per key; otherwise there is one per task.
    #[inline]
    pub const fn is_keyed(self) -> bool {
        !matches!(self, CellKind::OperatorList | CellKind::Broadcast)
    }
    /// Number of values per element of the stored list, without the write timestamp. 0 if the cell
    /// is a single value.
    const fn stride(self) -> usize {
        match self {
            CellKind::List | CellKind::OperatorList => 1,
            CellKind::Map | CellKind::Broadcast => 2,
            _ => 0,
        }
    }
}

impl fmt::Display for CellKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Which accesses renew a time-to-live (Flink's `StateTtlConfig.UpdateType`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum UpdateType {
    /// Only writes renew the time-to-live.
    OnCreateAndWrite,
    /// Reads renew it too.
    OnReadAndWrite,
}

/// Time-to-live of a value, of an element of a list, or of an entry of a map.
///
/// Contents written at `t` expire at `t + after` by the wall clock of the machine that executes the
/// task, as in Flink. If that clock jumps, contents expire earlier or later.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ttl {
    /// Duration until contents expire.
    pub after: Span,
    /// Accesses that restart the duration.
    pub since: UpdateType,
}

impl Ttl {
    /// Expires `after` the last write.
    pub const fn new(after: Span) -> Self {
        Ttl { after, since: UpdateType::OnCreateAndWrite }
    }
    /// Expires `after` the last write or read.
    pub const fn since_read(after: Span) -> Self {
        Ttl { after, since: UpdateType::OnReadAndWrite }
    }
}

/// Converts state of an older version to the declared version. It applies to the value, to each
/// element of a list, or to the value of each entry of a map.
#[derive(Clone, Copy, Debug)]
pub struct Migration {
    /// The stored version that this migration converts.
    pub from: u16,
    /// Converts a value directly from that version to the declared one.
    pub change: Change,
}

/// Converts a value of an older version.
pub type Change = fn(Value) -> Value;

/// Untyped description of a state. Every state descriptor, such as `ValueState`, dereferences to
/// it.
#[derive(Clone, Copy, Debug)]
pub struct Cell {
    /// Position in the order of declaration, from 0. Keyed states are counted separately from
    /// operator and broadcast states.
    pub slot: u16,
    /// Name, which identifies the state in checkpoints.
    pub name: &'static str,
    /// Kind of the state, which determines its scope and its stored form.
    pub kind: CellKind,
    /// Version of the contents. Default 1.
    pub version: u16,
    /// Time-to-live. By default contents do not expire.
    pub ttl: Option<Ttl>,
    /// Simulated size in bytes of a value, element or entry, including its key. By default the size
    /// of the encoding.
    pub weight: Option<u32>,
    /// Older versions that can be restored.
    pub migrations: &'static [Migration],
}

impl Cell {
    pub(crate) const fn new(slot: u16, name: &'static str, kind: CellKind) -> Self {
        let (version, ttl, weight) = (1, None, None);
        Cell { slot, name, kind, version, ttl, weight, migrations: &[] }
    }

    /// Number of values per element of the stored list, including the write timestamp.
    pub fn stride(&self) -> usize {
        self.kind.stride() + usize::from(self.ttl.is_some())
    }

    /// Simulated size of the contents in bytes.
    pub(crate) fn size(&self, contents: &Value) -> u64 {
        match (self.weight, contents) {
            (_, Value::Null) => 0,
            (None, contents) => contents.size(),
            (Some(weight), Value::List(items)) if self.kind.stride() > 0 => {
                u64::from(weight) * (items.len() / self.stride()) as u64
            }
            (Some(weight), _) => weight.into(),
        }
    }

    /// Converts contents of an older version.
    pub(crate) fn migrate(&self, contents: Value, change: Change) -> Value {
        let element_len = match (self.kind.stride(), self.ttl) {
            (0, None) => return if contents == Value::Null { contents } else { change(contents) },
            // A single value follows its timestamp.
            (0, Some(_)) => 2,
            _ => self.stride(),
        };
        let Value::List(mut items) = contents else { return contents };
        for element in alloc::sync::Arc::make_mut(&mut items).chunks_exact_mut(element_len) {
            let value = &mut element[element_len - 1];
            *value = change(core::mem::replace(value, Value::Null));
        }
        Value::List(items)
    }
}

/// A state of any kind, as passed to [`Declarer::state`](crate::topology::stream::Declarer::state).
pub trait Descriptor: Deref<Target = Cell> {}
