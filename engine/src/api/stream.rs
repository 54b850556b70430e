//! Streams and their fields, as components declare them.

use alloc::string::String;
use alloc::vec::Vec;
use core::ops::{Bound, RangeBounds};

use smol_str::{SmolStr, format_smolstr};

use crate::api::cell::{Cell, Descriptor};

/// Names of streams over which others write begin like this.
pub(crate) const WRITES: &str = "writes-to-";

/// The stream over which a component writes the state of another one.
pub(crate) fn writes_to(component: &str) -> SmolStr {
    format_smolstr!("{WRITES}{component}")
}

/// Name of the stream that is declared without a name.
pub const DEFAULT_STREAM: &str = "default";

/// Names of the fields of a stream, in order.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Fields(pub Vec<SmolStr>);

impl Fields {
    /// Position of a field.
    pub fn index_of(&self, field: &str) -> Option<usize> {
        self.0.iter().position(|name| name == field)
    }
}

/// A declared output stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stream {
    /// Name, unique within the component.
    pub name: SmolStr,
    /// Fields of its tuples.
    pub fields: Fields,
    /// Whether the emitter chooses the task that receives a tuple.
    pub direct: bool,
}

/// Fields that a bolt reads from some of its inputs.
#[derive(Clone, Debug)]
pub(crate) struct Requirement {
    /// Numbers of the inputs.
    pub(crate) inputs: (Bound<usize>, Bound<usize>),
    pub(crate) fields: Vec<SmolStr>,
    /// Whether the inputs must be grouped by exactly these fields.
    pub(crate) is_key: bool,
}

/// How a bolt uses the tables that sinks write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum TableAccess {
    /// Not at all.
    #[default]
    None,
    /// With [`BoltContext::look_up`](crate::api::component::BoltContext::look_up), which needs a
    /// database or a distributed table.
    LookUps,
    /// With [`BoltContext::update_table`](crate::api::component::BoltContext::update_table), too,
    /// which needs a distributed table.
    Updates,
}

/// Declares the output streams and states of a component, and what it requires of its inputs.
#[derive(Clone, Debug, Default)]
pub struct Declarer {
    pub(crate) streams: Vec<Stream>,
    pub(crate) cells: Vec<Cell>,
    pub(crate) operator_cells: Vec<Cell>,
    pub(crate) timers: bool,
    pub(crate) processing_timers: bool,
    pub(crate) remembers: bool,
    pub(crate) manual_ack: bool,
    /// Components whose state is read, each with the fields that make the key.
    pub(crate) reads: Vec<(SmolStr, Vec<SmolStr>)>,
    /// Components whose state is written, likewise.
    pub(crate) writes: Vec<(SmolStr, Vec<SmolStr>)>,
    pub(crate) requirements: Vec<Requirement>,
    /// Minimum and maximum number of inputs, and what they are.
    pub(crate) input_count: Option<(usize, usize, &'static str)>,
    pub(crate) table: TableAccess,
    pub(crate) mistake: Option<String>,
}

impl Declarer {
    /// Declares the default stream, with the names of its fields.
    pub fn stream(&mut self, fields: &[&str]) -> &mut Self {
        self.named_stream(DEFAULT_STREAM, fields)
    }
    /// Declares a further stream.
    pub fn named_stream(&mut self, name: &str, fields: &[&str]) -> &mut Self {
        self.push(name, fields, false)
    }
    /// Declares a direct stream, on which the emitter chooses the task that receives a tuple; see
    /// [`Collector::emit_direct`](crate::api::component::Collector::emit_direct).
    pub fn direct_stream(&mut self, name: &str, fields: &[&str]) -> &mut Self {
        self.push(name, fields, true)
    }
    /// Declares a state. Slots are numbered from 0 in the order of declaration.
    #[expect(clippy::needless_pass_by_value, reason = "descriptors are small constants")]
    pub fn state(&mut self, state: impl Descriptor) -> &mut Self {
        let cells = match state.kind.is_keyed() {
            true => &mut self.cells,
            false => &mut self.operator_cells,
        };
        cells.push(*state);
        self
    }
    /// Declares a state that no descriptor describes.
    pub(crate) fn cell(&mut self, cell: Cell) -> &mut Self {
        self.cells.push(cell);
        self
    }
    /// Declares that the bolt sets timers, see [`time`](crate::api::time). Its inputs need a key,
    /// and the spouts above it watermarks.
    pub fn timers(&mut self) -> &mut Self {
        self.timers = true;
        self
    }
    /// Declares that the bolt sets timers in processing time. Its inputs need a key.
    pub fn processing_timers(&mut self) -> &mut Self {
        self.processing_timers = true;
        self
    }
    /// Declares that the spout keeps a state for each partition that it reads, see
    /// [`SpoutContext::state`](crate::api::component::SpoutContext::state).
    pub fn partition_state(&mut self) -> &mut Self {
        self.remembers = true;
        self
    }
    /// Declares that the bolt acks its tuples by itself, perhaps long after it has executed them
    /// (Storm's `IRichBolt`), see [`BoltContext::ack`](crate::api::component::BoltContext::ack).
    /// What it keeps until then may lie in its fields: a tuple that is not acked comes again. This
    /// needs acking; a checkpoint does not wait for such tuples.
    pub fn manual_ack(&mut self) -> &mut Self {
        self.manual_ack = true;
        self
    }
    /// Declares that the bolt uses a table. A scenario that has none is then refused before it
    /// runs.
    pub fn table(&mut self, access: TableAccess) -> &mut Self {
        self.table = self.table.max(access);
        self
    }
    /// Declares that the bolt reads the state that another component has under the key made of
    /// these fields of a tuple, see
    /// [`BoltContext::read`](crate::api::component::BoltContext::read). Tuples without these fields
    /// read nothing.
    pub fn reads(&mut self, component: &str, key: &[&str]) -> &mut Self {
        self.reads.push((SmolStr::new(component), key.iter().map(SmolStr::new).collect()));
        self
    }
    /// Declares that the bolt writes state of another component, whose keys have these fields, see
    /// [`BoltContext::write`](crate::api::component::BoltContext::write). That component must come
    /// behind this one, and needs no other input.
    pub fn writes(&mut self, component: &str, key: &[&str]) -> &mut Self {
        self.writes.push((SmolStr::new(component), key.iter().map(SmolStr::new).collect()));
        let fields: Vec<&str> = key.iter().copied().chain(["state", "value"]).collect();
        self.named_stream(&writes_to(component), &fields)
    }

    /// Declares that the bolt reads these fields from some inputs: `..` stands for all, `1..` for
    /// all but the first subscription. Building the topology fails if an input lacks a field.
    pub fn input_fields(
        &mut self,
        inputs: impl RangeBounds<usize>,
        fields: &[impl AsRef<str>],
    ) -> &mut Self {
        self.require(&inputs, fields, false)
    }
    /// Declares that these fields are the key of the bolt's state. Building the topology fails if
    /// one of these inputs is grouped by other fields, or by the same in another order.
    pub fn input_key(
        &mut self,
        inputs: impl RangeBounds<usize>,
        key: &[impl AsRef<str>],
    ) -> &mut Self {
        self.require(&inputs, key, true)
    }

    fn require(
        &mut self,
        inputs: &impl RangeBounds<usize>,
        fields: &[impl AsRef<str>],
        is_key: bool,
    ) -> &mut Self {
        let inputs = (inputs.start_bound().cloned(), inputs.end_bound().cloned());
        let fields = fields.iter().map(SmolStr::new).collect();
        self.requirements.push(Requirement { inputs, fields, is_key });
        self
    }

    /// Declares that the component cannot work as it was made, and why. Building the topology
    /// fails with this text.
    pub fn refuse(&mut self, mistake: impl Into<String>) -> &mut Self {
        self.mistake.get_or_insert(mistake.into());
        self
    }

    fn push(&mut self, name: &str, fields: &[&str], direct: bool) -> &mut Self {
        let fields = Fields(fields.iter().map(SmolStr::new).collect());
        self.streams.push(Stream { name: SmolStr::new(name), fields, direct });
        self
    }
}
