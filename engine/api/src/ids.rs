//! Typed identifiers of components, tasks, checkpoints, partitions, records and tuples.
//!
//! As in Storm, an input record and the tuples that derive from it form a *tuple tree*. A `Root`
//! identifies the record, a `Child` one tuple within the tree, and a `Tree` one reading of the
//! record.

use core::fmt;
use core::num::NonZeroU16;

macro_rules! number {
    ($(#[$doc:meta])* $name:ident($inner:ty), $prefix:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        pub struct $name(pub $inner);
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($prefix, "{}"), self.0)
            }
        }
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }
    };
}

number!(
    /// A component of a topology: its position in name order.
    ComponentId(u16),
    "c"
);
number!(
    /// A task: one parallel instance of a component. Numbered from 1 over the components in name
    /// order, as in Storm (`StormCommon.stormTaskInfoImpl`).
    TaskId(u16),
    "t"
);
number!(
    /// A declared output stream: its position among its component's streams.
    StreamId(u16),
    "s"
);
number!(
    /// Number of an assignment of tasks to workers, which also serves as a fencing token. Every
    /// restart or reassignment starts a higher generation; 0 means "none yet".
    Generation(u32),
    "g"
);
number!(
    /// An attempt to execute a task; every deployment of the task is a new one.
    Attempt(u32),
    "a"
);
number!(
    /// A checkpoint. Ids rise and are never used twice, not even by a new coordinator.
    CheckpointId(u32),
    "chk"
);
number!(
    /// A transaction of the checkpoint spout (Storm's txid); 0 is none yet. A transaction that was
    /// rolled back is tried again under the same number.
    Txid(u32),
    "tx"
);
number!(
    /// A key group: the unit in which keyed state is distributed. See
    /// [`KeyGroups`](crate::state::key_groups::KeyGroups).
    KeyGroup(u16),
    "kg"
);
number!(
    /// A service: its position in [`Topology::services`](crate::topology::Topology::services).
    ServiceId(u16),
    "service"
);
number!(
    /// A commit of a service, counted from 1.
    CommitNumber(u32),
    ""
);
number!(
    /// A partition of the input log.
    Partition(u16),
    "p"
);
number!(
    /// Id of a tuple within the tree of its source record, derived from its parent's id by
    /// [`Child::step`].
    Child(u32),
    "."
);

impl TaskId {
    /// Returns the position among all tasks, from 0.
    #[inline(always)]
    pub const fn index(self) -> usize {
        self.0 as usize - 1
    }
}

impl ServiceId {
    /// Returns the position among the topology's services, from 0.
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

impl CommitNumber {
    /// Marks a commit that publishes a whole pre-committed transaction, and so needs no number.
    pub const WHOLE: CommitNumber = CommitNumber(0);
}

/// Id of a tuple tree: the source task and the number of times that it has read the record, packed.
/// A replayed record starts a new tree.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Tree(pub u32);

impl Tree {
    /// No tree: the tuple is not tracked.
    pub const NONE: Tree = Tree(0);

    /// Returns the tree for the `number`-th time (from 1) that a source task reads a record.
    pub const fn new(source: TaskId, number: u16) -> Tree {
        Tree((source.0 as u32) << 16 | number as u32)
    }
    /// Returns the source task that read the record and tracks the tree.
    pub const fn source(self) -> TaskId {
        TaskId((self.0 >> 16) as u16)
    }
    /// Returns how often the source task had read the record when it started this tree, from 1.
    pub const fn number(self) -> u16 {
        self.0 as u16
    }
}

/// Sender of a task's input: another task, or the broker for the records that a spout reads. Takes
/// two bytes, because every execution stores one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sender(Option<NonZeroU16>);

impl Sender {
    /// The sender of input records: the broker, or whichever service the spout reads.
    pub const BROKER: Sender = Sender(None);

    /// The sending task; `None` for the broker.
    #[inline(always)]
    pub fn task(self) -> Option<TaskId> {
        self.0.map(|task| TaskId(task.get()))
    }
}

impl From<TaskId> for Sender {
    #[inline(always)]
    fn from(task: TaskId) -> Sender {
        Sender(NonZeroU16::new(task.0))
    }
}

impl fmt::Display for Sender {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.task() {
            Some(task) => fmt::Display::fmt(&task, f),
            None => f.write_str("broker"),
        }
    }
}
impl fmt::Debug for Sender {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The tasks of a worker to which a message is addressed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Addressee {
    /// Every task that handles this kind of message. The worker posts a copy to each.
    AllTasks,
    /// A single task.
    Task(TaskId),
}

/// Sender of a checkpoint tuple, or of an event time for watermark alignment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ControlSender {
    /// The coordinator, which also runs the checkpoint spout.
    Coordinator,
    /// A task of the job.
    Task(TaskId),
}

impl Child {
    /// Id of the source record itself, at the root of its tuple tree.
    pub const ROOT: Child = Child(0);

    /// Id of a source task's `number`-th tick: an execution without a record, which reports event
    /// time before the next record is read.
    pub const fn tick(number: u32) -> Child {
        Child(1 << 31 | number)
    }
    /// Id of a source task's `number`-th tick, if it reports the end of a sealed partition.
    pub const fn end_tick(number: u32) -> Child {
        Child(3 << 30 | number)
    }
    /// Whether this is the id of a tick. Only meaningful for the input of a source task.
    pub const fn is_tick(self) -> bool {
        self.0 >> 31 == 1
    }

    /// Returns the id of the `index`-th tuple emitted while this one was executed, counted over all
    /// streams. Ids are distinct in trees two levels deep with fan-outs below 2^14, because small
    /// multiples of 2^32 divided by the golden ratio stay that far apart. Beyond that they collide
    /// like a 32-bit hash.
    #[inline]
    pub const fn step(self, index: u32) -> Child {
        Child(self.0.wrapping_mul(0x9e37_79b1).wrapping_add(index).wrapping_add(1))
    }
    /// Returns the id of this tuple at a subscriber, so that tuples of one record differ if they
    /// reach a component by different paths. `input` is the subscriber's first subscription to the
    /// emitter. `copy` is the index of the receiving task if several may get the tuple, and 0
    /// otherwise.
    #[inline(always)]
    pub const fn via(self, input: u16, copy: u16) -> Child {
        let input = (input as u32).wrapping_mul(0x85eb_ca6b);
        Child(self.0.wrapping_add(input).wrapping_add((copy as u32).wrapping_mul(0xc2b2_ae35)))
    }
}

/// A record of the input log, packed: 16 bits of partition, 48 bits of offset.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Root(pub u64);

impl Root {
    /// The record at `offset` of `partition`.
    ///
    /// # Panics
    /// If the offset needs more than 48 bits.
    #[inline]
    pub const fn new(partition: Partition, offset: u64) -> Root {
        assert!(offset < 1 << 48, "an offset has 48 bits");
        Root(((partition.0 as u64) << 48) | offset)
    }
    /// Returns the pseudo record for a task's `number`-th firing of processing-time timers in a
    /// generation.
    pub const fn timer(generation: Generation, number: u32) -> Root {
        Root((u16::MAX as u64) << 48 | (generation.0 as u64 & 0xffff) << 32 | number as u64)
    }
    /// Whether this is the pseudo record of a timer firing.
    #[inline]
    pub const fn is_timer(self) -> bool {
        self.0 >> 48 == u16::MAX as u64
    }
    /// Returns the record's partition, numbered over all topics of the input.
    #[inline]
    pub const fn partition(self) -> Partition {
        Partition((self.0 >> 48) as u16)
    }
    /// Returns the record's offset within its partition, from 0.
    #[inline]
    pub const fn offset(self) -> u64 {
        self.0 & ((1 << 48) - 1)
    }
}
impl fmt::Display for Root {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.is_timer() {
            true => write!(f, "timer-{}", self.offset() as u32),
            false => write!(f, "{}@{}", self.partition(), self.offset()),
        }
    }
}
impl fmt::Debug for Root {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
