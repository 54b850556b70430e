//! The [`Declarer`], through which a component declares its streams, state, timers and required
//! inputs.

use alloc::string::String;
use alloc::vec::Vec;
use core::num::NonZeroU32;
use core::ops::{Bound, RangeBounds};

use smol_str::{SmolStr, format_smolstr};
use stormglass_sim::time::Span;

use crate::state::cell::{Cell, Descriptor};
use crate::time::Timing;

/// Name of the field that holds the kind of change in a stream of table changes.
pub(crate) const CHANGE_FIELD: &str = "change";

/// Name prefix of the streams that carry writes to another component's state.
pub(crate) const WRITE_STREAM_PREFIX: &str = "writes-to-";

/// Returns the name of the internal stream that carries writes to the state of `component`.
pub fn write_stream_name(component: &str) -> SmolStr {
    format_smolstr!("{WRITE_STREAM_PREFIX}{component}")
}

/// Name of the stream that is declared without a name.
pub const DEFAULT_STREAM: &str = "default";

/// Names of the fields of a stream, in order.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Fields(pub Vec<SmolStr>);

impl Fields {
    /// Returns the position of the field with this name, or `None` if there is none.
    pub fn index_of(&self, field: &str) -> Option<usize> {
        self.0.iter().position(|name| name == field)
    }

    /// Whether the tuples are changes of a table: their first field holds the kind of change.
    pub fn has_changes(&self) -> bool {
        self.0.first().is_some_and(|name| name == CHANGE_FIELD)
    }
}

/// An output stream of a component.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stream {
    /// Name, unique within the component.
    pub name: SmolStr,
    /// Names of the tuples' fields.
    pub fields: Fields,
    /// Whether the emitter chooses the task that receives a tuple.
    pub direct: bool,
}

/// Fields that a bolt reads from some of its inputs.
#[derive(Clone, Debug)]
pub(crate) struct Requirement {
    /// Range of input indexes.
    pub(crate) inputs: (Bound<usize>, Bound<usize>),
    pub(crate) fields: Vec<SmolStr>,
    /// Whether the inputs must be grouped by exactly these fields.
    pub(crate) is_key: bool,
}

/// Access of a bolt to the tables of its service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum TableAccess {
    /// The bolt makes no look-ups.
    #[default]
    None,
    /// Reads rows: see [`Bolt::request`](crate::component::Bolt::request).
    LookUps,
    /// Also changes them, which needs a distributed table.
    Updates,
}

/// Declares the output streams and states of a component, and its requirements on its inputs.
#[derive(Clone, Debug, Default)]
pub struct Declarer {
    pub(crate) streams: Vec<Stream>,
    /// Keyed states, by slot.
    pub(crate) cells: Vec<Cell>,
    /// Operator and broadcast states, by slot.
    pub(crate) operator_cells: Vec<Cell>,
    pub(crate) has_event_timers: bool,
    pub(crate) timing: Timing,
    pub(crate) has_partition_state: bool,
    pub(crate) manual_ack: bool,
    pub(crate) tick: Option<Span>,
    pub(crate) is_external: bool,
    pub(crate) sometimes: Vec<&'static str>,
    /// For a bolt that runs in another process: that process's description of it.
    pub(crate) host: Option<alloc::sync::Arc<dyn core::any::Any + Send + Sync>>,
    /// Components whose state is read, each with its key fields.
    pub(crate) reads: Vec<(SmolStr, Vec<SmolStr>)>,
    /// Components whose state is written, each with its key fields.
    pub(crate) writes: Vec<(SmolStr, Vec<SmolStr>)>,
    pub(crate) requirements: Vec<Requirement>,
    /// Minimum and maximum number of inputs, and their description for the error message.
    pub(crate) input_count: Option<(usize, usize, &'static str)>,
    pub(crate) table: TableAccess,
    pub(crate) lookup_capacity: Option<NonZeroU32>,
    pub(crate) error: Option<String>,
}

impl Declarer {
    /// Declares the default stream, with the names of its fields.
    pub fn stream(&mut self, fields: &[&str]) -> &mut Self {
        self.named_stream(DEFAULT_STREAM, fields)
    }
    /// Declares an additional stream with its field names; see
    /// [`Collector::emit_to`](crate::component::Collector::emit_to).
    pub fn named_stream(&mut self, name: &str, fields: &[&str]) -> &mut Self {
        self.push_stream(name, fields, false)
    }
    /// Declares a direct stream, on which the emitter chooses the task that receives a tuple; see
    /// [`Collector::emit_direct`](crate::component::Collector::emit_direct).
    pub fn direct_stream(&mut self, name: &str, fields: &[&str]) -> &mut Self {
        self.push_stream(name, fields, true)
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
    /// Declares a [`sometimes`](crate::component::Collector::sometimes) assertion, so that a
    /// campaign also fails if the call never runs.
    ///
    /// Not drawn: the demand is for many seeds of one job, but each seed draws another job.
    pub fn sometimes(&mut self, name: &'static str) -> &mut Self {
        self.sometimes.push(name);
        self
    }
    /// Returns the slot of the next keyed state, for a bolt that adds states to those of another.
    pub fn next_slot(&self) -> u16 {
        self.cells.len() as u16
    }
    /// Declares a keyed state from a raw [`Cell`], without a descriptor.
    pub(crate) fn cell(&mut self, cell: Cell) -> &mut Self {
        self.cells.push(cell);
        self
    }
    /// Declares that the bolt sets event-time timers, see [`time`](crate::time). Its inputs
    /// need a key, and the upstream spouts must emit watermarks.
    pub fn timers(&mut self) -> &mut Self {
        self.has_event_timers = true;
        self
    }
    /// Declares that the bolt sets timers in processing time. Its inputs need a key.
    pub fn processing_timers(&mut self) -> &mut Self {
        self.timing.has_processing_timers = true;
        self
    }
    /// Declares timers in processing time that flush a buffer, as in Flink's mini-batches: all
    /// timers of a task fire when the first is due, and before each snapshot. Without barriers
    /// they fire after each message of tuples. A timer must not set another one.
    pub fn flush_timers(&mut self) -> &mut Self {
        self.timing.flushes = true;
        self.processing_timers()
    }
    /// Declares that timers clear all keyed state of the bolt, as those of windows do. A key that
    /// has state but no timer at the end of a run is then a leak, and violates `memory-released`.
    pub fn clears_by_timer(&mut self) -> &mut Self {
        self.timing.clears_by_timer = true;
        self
    }
    /// Keeps the bolt's own watermark across a restart that resets event time, as Flink's
    /// `WindowAggOperator` does.
    pub fn save_watermark(&mut self) {
        self.timing.saves_watermark = true;
    }
    /// Delays the watermarks that the bolt forwards by `millis` milliseconds. Use this if the bolt
    /// emits tuples that are older than its own watermark.
    pub fn delay_watermarks(&mut self, millis: i64) {
        self.timing.watermark_delay = millis;
    }
    /// Declares that the spout keeps a state for each partition that it reads, see
    /// [`SpoutContext::state`](crate::component::SpoutContext::state).
    pub fn partition_state(&mut self) -> &mut Self {
        self.has_partition_state = true;
        self
    }
    /// Declares that the bolt acks its tuples itself, possibly long after executing them (Storm's
    /// `IRichBolt`), see [`BoltContext::ack`](crate::component::BoltContext::ack). Pending
    /// tuples may be kept in fields, because a tuple that is not acked is replayed. Requires
    /// acking; a checkpoint does not wait for pending tuples.
    pub fn manual_ack(&mut self) -> &mut Self {
        self.manual_ack = true;
        self
    }
    /// Declares that each task of the bolt is called at this period (Storm's tick tuples), see
    /// [`Bolt::on_tick`](crate::component::Bolt::on_tick). Requires acking.
    pub fn ticks(&mut self, period: Span) -> &mut Self {
        self.tick = Some(period);
        if period.is_zero() { self.refuse("its ticks have a period of 0") } else { self }
    }
    /// Declares that the component's code runs outside the simulation, so checkers cannot execute
    /// it again. Its first error ends the run. An external spout keeps its position only in memory,
    /// and reads all records again after a restart. Requires acking.
    ///
    /// Not drawn: a generated job starts no subprocess.
    pub fn external(&mut self) -> &mut Self {
        self.is_external = true;
        self
    }
    /// Declares that the bolt makes look-ups. The scenario must then bind it to a service.
    pub fn table(&mut self, access: TableAccess) -> &mut Self {
        self.table = self.table.max(access);
        self
    }
    /// Sets the maximum number of unanswered look-ups of a task. The default is 100, as in Flink.
    pub fn lookup_capacity(&mut self, capacity: u32) -> &mut Self {
        self.lookup_capacity = NonZeroU32::new(capacity);
        match capacity {
            0 => self.refuse("its look-up capacity is 0: the minimum is 1"),
            _ => self,
        }
    }
    /// Declares that the bolt reads another component's state, under the key formed by the `key`
    /// fields of a tuple, see [`BoltContext::read`](crate::component::BoltContext::read).
    /// Tuples without these fields read nothing.
    pub fn reads(&mut self, component: &str, key: &[&str]) -> &mut Self {
        self.reads.push((SmolStr::new(component), key.iter().map(SmolStr::new).collect()));
        self
    }
    /// Declares that the bolt writes state of another component, whose keys have these fields, see
    /// [`BoltContext::write`](crate::component::BoltContext::write). That component must be
    /// downstream of this one, and needs no other input.
    pub fn writes(&mut self, component: &str, key: &[&str]) -> &mut Self {
        self.writes.push((SmolStr::new(component), key.iter().map(SmolStr::new).collect()));
        let fields: Vec<&str> = key.iter().copied().chain(["state", "value"]).collect();
        self.named_stream(&write_stream_name(component), &fields)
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

    /// Declares that the component is misconfigured. Building the topology fails with `message`.
    ///
    /// Not drawn: a generated job is valid.
    pub fn refuse(&mut self, message: impl Into<String>) -> &mut Self {
        self.error.get_or_insert(message.into());
        self
    }

    fn push_stream(&mut self, name: &str, fields: &[&str], direct: bool) -> &mut Self {
        let fields = Fields(fields.iter().map(SmolStr::new).collect());
        self.streams.push(Stream { name: SmolStr::new(name), fields, direct });
        self
    }
}
