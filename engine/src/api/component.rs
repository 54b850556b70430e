//! The traits that users implement: [`Spout`], [`Bolt`] and [`CustomStreamGrouping`].
//!
//! **Fields of a component are scratch space.** After a restore, each task starts with a copy of
//! the value that was given to the topology builder, and everything written to fields since then is
//! lost. What must survive a failure belongs into declared state, see [`state`](crate::api::state).

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use smol_str::SmolStr;
use stormglass_sim::time::Instant;

use crate::api::cell::{Cell, Ttl};
use crate::api::foreign::StateWrite;
use crate::api::state::ValueState;
use crate::api::stream::{DEFAULT_STREAM, Declarer, Fields, writes_to};
use crate::api::time::{LateKind, TimeDomain, Timer};
use crate::api::tuple::{MessageId, Tuple};
use crate::api::value::Value;
use crate::model::ids::{Root, TaskId};
use crate::planted::PlantedBug;

/// An error in a spout or bolt. It stops the worker process, as in Storm; after the restart the
/// same tuple comes again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComponentError(pub String);

impl ComponentError {
    /// The error of a bolt that has called [`BoltContext::fail`] where that restarts the job.
    #[cold]
    pub fn failed() -> ComponentError {
        ComponentError("it failed the tuple".into())
    }
}

impl fmt::Display for ComponentError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Result of executing a record or tuple.
pub type Outcome = Result<(), ComponentError>;

/// A record of the input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// When the broker received it: virtual time since the start of the run.
    pub arrival: Instant,
    /// Its contents, such as a line of a CSV file.
    pub text: SmolStr,
}

/// Emits tuples; the part of the context that spouts and bolts share.
///
/// Use [`Collector::now`] and [`Collector::random`] in place of the clock and random numbers of the
/// platform: a replay must give the same results.
pub trait Collector {
    /// Emits a tuple on the default stream: one value per declared field.
    fn emit(&mut self, values: &[Value]);
    /// Emits a tuple on a named stream.
    fn emit_to(&mut self, stream: &str, values: &[Value]);
    /// Emits a tuple on a direct stream to one task. Ignored if that task does not subscribe.
    fn emit_direct(&mut self, task: TaskId, stream: &str, values: &[Value]);
    /// The task that executes this component.
    fn task(&self) -> TaskId;
    /// Reads the monotonic clock of the simulated machine. The result is recorded for the oracle.
    fn now(&mut self) -> Instant;
    /// Draws a random number. The result is recorded for the oracle.
    fn random(&mut self) -> u64;
}

/// What a spout sees while it turns a record into tuples.
pub trait SpoutContext: Collector {
    /// The state of the partition that the record is from; null until it is set. It is part of
    /// checkpoints, and goes with the partition to the task that reads it next.
    ///
    /// # Panics
    /// If the spout has not declared it with
    /// [`Declarer::partition_state`](crate::api::stream::Declarer::partition_state).
    fn state(&mut self) -> &mut Value;
}

/// Gives a bolt access to its state and output while it executes a tuple.
///
/// Keyed state has one value per key. The key of a tuple consists of the fields by which the input
/// is grouped.
///
/// [`BoltContext::get`], [`BoltContext::put`] and [`BoltContext::clear`] are for a [`ValueState`]
/// without time-to-live. All other kinds of state have methods of their own, see
/// [`state`](crate::api::state); the remaining methods here exist for them.
pub trait BoltContext: Collector {
    /// The value of a state for the current key.
    ///
    /// # Panics
    /// If the state has a time-to-live: use [`ValueState::get`], which checks whether it has
    /// expired.
    fn get(&self, state: ValueState) -> Option<&Value>;
    /// Sets the value of a state for the current key.
    ///
    /// # Panics
    /// If the bolt has not declared the state, or it has a time-to-live. The run then ends as
    /// *broken* and names the component.
    fn put(&mut self, state: ValueState, value: Value);
    /// Deletes all state of the current key. Its timers stay.
    fn clear(&mut self);
    /// Contents of a state of the current key or, for operator and broadcast state, of this task.
    fn cell(&self, cell: &Cell) -> Option<&Value>;
    /// Changes the contents of a state in place; null means none. Calls `change` once.
    ///
    /// # Panics
    /// If the bolt has not declared the state; if it is keyed and the tuple has no key; if it is
    /// broadcast state and the tuple came from an input that is not grouped by `all`.
    fn update(&mut self, cell: &Cell, change: &mut dyn FnMut(&mut Value));
    /// Wall clock of the machine in nanoseconds, stored with contents that expire. It is read at
    /// most once per execution, and recorded for the oracle.
    fn stamp(&mut self) -> i64;
    /// The latest [`BoltContext::stamp`] that has expired.
    fn horizon(&mut self, ttl: Ttl) -> i64;
    /// Sets a timer for the current key, or deletes it. See the methods below.
    ///
    /// # Panics
    /// If the bolt has not declared such timers, or the tuple has no key.
    fn change_timer(&mut self, domain: TimeDomain, at: i64, sets: bool);
    /// Sets a timer for the current key, in event time. It is called once the watermark has reached
    /// it, at the earliest when that rises next. Setting it again changes nothing.
    ///
    /// # Panics
    /// If the bolt has not declared timers, or the tuple has no key.
    fn set_timer(&mut self, at: i64) {
        self.change_timer(TimeDomain::Event, at, true);
    }
    /// Deletes a timer of the current key, if there is one at this time.
    ///
    /// # Panics
    /// As [`BoltContext::set_timer`].
    fn delete_timer(&mut self, at: i64) {
        self.change_timer(TimeDomain::Event, at, false);
    }
    /// Sets a timer for the current key by the wall clock of the machine, in milliseconds since
    /// 1970: the present is [`BoltContext::stamp`]` / 1_000_000`. After a restart, timers whose
    /// time has passed are called at once.
    ///
    /// # Panics
    /// If the bolt has not declared timers in processing time, or the tuple has no key.
    fn set_processing_timer(&mut self, at: i64) {
        self.change_timer(TimeDomain::Processing, at, true);
    }
    /// Deletes a timer of the current key, if there is one at this time.
    ///
    /// # Panics
    /// As [`BoltContext::set_processing_timer`].
    fn delete_processing_timer(&mut self, at: i64) {
        self.change_timer(TimeDomain::Processing, at, false);
    }
    /// The watermark of this task: tuples with a time up to it are late.
    fn watermark(&self) -> i64;
    /// Reports a tuple that came too late: the run counts and lists it. A bolt with timers need not
    /// call this for tuples that it emits on the stream [`LATE`](crate::operators::window::LATE).
    fn late(&mut self, _kind: LateKind, _time: i64, _values: &[Value]) {}
    /// Acks a tuple. Needed in bolts that declare
    /// [`Declarer::manual_ack`](crate::api::stream::Declarer::manual_ack); tuples of all others are
    /// acked when `execute` returns. Ignored if the tuple was acked or failed before, or if the job
    /// has restarted since: then its record is read again.
    fn ack(&mut self, tuple: MessageId);
    /// Fails a tuple: its record is read again at once. With checkpoints this is an error of the
    /// bolt, from which the job restarts; with a guarantee of at-most-once the tuple is dropped.
    fn fail(&mut self, tuple: MessageId);
    /// Emits a tuple on a named stream, anchored to another tuple than the one that is executed, or
    /// to none. The record of an anchor is read again if the tuple is lost. Emit before you ack the
    /// anchor.
    fn emit_anchored(&mut self, anchor: Option<MessageId>, stream: &str, values: &[Value]);
    /// Emits a tuple on the default stream without an anchor: with acking it may be lost. With
    /// checkpoints it is like any other.
    fn emit_unanchored(&mut self, values: &[Value]) {
        self.emit_anchored(None, DEFAULT_STREAM, values);
    }
    /// Looks a row of a table up: the last output that the idempotent sink `table` has written
    /// under this key. The answer comes later, to [`Bolt::found`]; none comes if the job restarts
    /// before. So a bolt keeps the tuple open with
    /// [`Declarer::manual_ack`](crate::api::stream::Declarer::manual_ack), and is given it again.
    ///
    /// The table lies in a database (`sink.database`) or is distributed (`cluster.table-nodes`).
    /// In a database, a look-up finds every write that was visible when it began, or a later one of
    /// the same key, and nothing that a crash could take back. Two look-ups may see different
    /// moments, and one that is repeated after a failure may find another row. In a distributed
    /// table the same holds if the consistency levels of writes and look-ups overlap.
    ///
    /// # Panics
    /// If the cluster has no such table. With [`Declarer::table`], such a scenario is refused.
    fn look_up(&mut self, table: &str, _key: &[Value]) {
        panic!("there is no table here in which a row of `{table}` could be looked up")
    }
    /// Changes rows of the distributed table, see [`TableUpdate`]. [`Bolt::found`] is called when
    /// it is done, with what it says of the (first) row; not if the job restarts before. So a bolt
    /// keeps the tuple open, as for [`BoltContext::look_up`].
    ///
    /// # Panics
    /// As [`BoltContext::look_up`].
    fn update_table(&mut self, table: &str, _update: TableUpdate) {
        panic!("there is no distributed table here in which `{table}` could be changed")
    }
    /// The value of a state of another component, for the key that the tuple has there. It is
    /// current: see [`foreign`](crate::api::foreign) for what that means.
    ///
    /// # Panics
    /// If the bolt has not declared it with
    /// [`Declarer::reads`](crate::api::stream::Declarer::reads), or the tuple lacks the fields.
    fn read(&mut self, component: &str, _state: ValueState) -> Option<Value> {
        panic!("there is no state of `{component}` here that could be read")
    }
    /// Writes to a state of another component. Its [`Bolt::written`] decides what becomes of the
    /// value: by default it takes the place of the old one. The write counts as often as a tuple
    /// that is emitted here: exactly once with checkpoints.
    ///
    /// # Panics
    /// If the bolt has not declared it with
    /// [`Declarer::writes`](crate::api::stream::Declarer::writes), or the state has a time-to-live.
    fn write(&mut self, component: &str, key: &[Value], state: ValueState, value: Value) {
        assert!(state.ttl.is_none(), "state `{}` expires: only its owner writes it", state.name);
        let values: Vec<Value> =
            key.iter().cloned().chain([Value::Int(state.slot.into()), value]).collect();
        self.emit_to(&writes_to(component), &values);
    }
    /// Whether a planted bug acts here. Only bolts that come with the engine ask.
    fn bug(&mut self, _bug: PlantedBug) -> bool {
        false
    }
}

/// A source of tuples: turns each input record into tuples.
///
/// The engine fetches records and keeps track of offsets. A spout receives the records of a
/// partition in order, and some of them again after a restore.
///
/// Fields are scratch space that is lost at a restore. What must survive belongs into the state of
/// the partition, see [`SpoutContext::state`].
pub trait Spout: SpoutClone + fmt::Debug + Send + Sync {
    /// Declares the output streams.
    fn declare(&self, declarer: &mut Declarer);
    /// Emits the tuples of one record.
    ///
    /// # Errors
    /// An error restarts the worker, which then reads the record again, so the run ends and names
    /// the record. Skip records that cannot be parsed, or emit them on a stream of their own.
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome;
    /// The key that a producer would give a record with this text, if its order matters. Records of
    /// a file or a generator with the same key go to the same partition. By default there is none,
    /// and records go to the partitions in turn.
    fn record_key(&self, _text: &str) -> Option<Vec<Value>> {
        None
    }
    /// The tuple tree of a record is complete (at-least-once mode).
    fn ack(&mut self, _root: Root) {}
    /// The tuple tree of a record failed or timed out (at-least-once mode).
    fn fail(&mut self, _root: Root) {}
}

/// A processing step: receives tuples, keeps state, emits tuples.
///
/// **Fields are scratch space that is lost at a restore.** A count in a field starts again at its
/// initial value after a crash, so results become wrong. Declare state in [`Bolt::declare`], and
/// read and write it through the context:
///
/// ```
/// # use stormglass_engine::api::component::{Bolt, BoltContext, Outcome};
/// # use stormglass_engine::api::{state::ValueState, stream::Declarer, tuple::Tuple, value::Value};
/// const COUNT: ValueState = ValueState::new(0, "count");
///
/// #[derive(Clone, Debug)]
/// struct Count;
///
/// impl Bolt for Count {
///     fn declare(&self, declarer: &mut Declarer) {
///         declarer.stream(&["word", "count"]).state(COUNT);
///     }
///     fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
///         let count = cx.get(COUNT).and_then(Value::as_int).unwrap_or(0) + 1;
///         cx.put(COUNT, count.into());
///         cx.emit(&[tuple.values[0].clone(), count.into()]);
///         Ok(())
///     }
/// }
/// ```
pub trait Bolt: BoltClone + fmt::Debug + Send + Sync {
    /// Declares the output streams and the states.
    fn declare(&self, declarer: &mut Declarer);
    /// Called before the first tuple, and again after each restart.
    fn prepare(&mut self, _task: TaskId) {}
    /// Executes one tuple.
    ///
    /// # Errors
    /// An error restarts the worker, and the tuple comes again.
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome;
    /// Called when the time of a timer has come. The timer's key is the current one.
    ///
    /// # Errors
    /// As [`Bolt::execute`].
    fn timer(&mut self, _timer: &Timer<'_>, _cx: &mut dyn BoltContext) -> Outcome {
        Ok(())
    }
    /// Called when another component has written to a state of this one, see
    /// [`BoltContext::write`]. The key is the current one, and tuples can be emitted. Override it
    /// to merge the value with the old one.
    ///
    /// # Errors
    /// As [`Bolt::execute`].
    fn written(&mut self, write: &StateWrite<'_>, cx: &mut dyn BoltContext) -> Outcome {
        cx.update(write.state, &mut |value| *value = write.value.clone());
        Ok(())
    }
    /// Called with the answer to [`BoltContext::look_up`] or [`BoltContext::update_table`]. No key
    /// is the current one: what the bolt has to remember of its tuples until then belongs into
    /// fields.
    ///
    /// # Errors
    /// As [`Bolt::execute`].
    fn found(&mut self, _row: &FoundRow<'_>, _cx: &mut dyn BoltContext) -> Outcome {
        Ok(())
    }
}

/// A change of rows in a distributed table, as in Cassandra. A request that is not answered in time
/// is repeated, though it may have had its effect.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TableUpdate {
    /// Adds to a counter; the answer has its value. If the request is repeated, the number may
    /// count twice. Counters and other rows do not share keys.
    Add {
        /// The key.
        key: Vec<Value>,
        /// The number. With 0 the counter is only read.
        number: i64,
    },
    /// Writes a row if it has the expected values (`IF`); the answer has its values after that. All
    /// such writes of a row have one order. Give each something unique: then the answer tells
    /// whether this one had its effect, and a repeated one cannot have it twice. Write such a row
    /// in no other way.
    WriteIf {
        /// The key.
        key: Vec<Value>,
        /// What the row must have; none if it must not be there.
        expected: Option<Vec<Value>>,
        /// The new values.
        values: Vec<Value>,
    },
    /// Writes rows, each with its key: in the end all of them or none, unless a later write takes
    /// the place of one. The clock of the worker says which write is later.
    Batch(Vec<(Vec<Value>, Vec<Value>)>),
}

/// What a table has under a key.
#[derive(Clone, Copy, Debug)]
pub struct FoundRow<'a> {
    /// The sink that writes the table.
    pub table: &'a str,
    /// The key that was looked up.
    pub key: &'a [Value],
    /// The values of the row; none if it is not there, or has expired.
    pub values: Option<&'a [Value]>,
}

/// Context of a custom grouping: the emitting task and its subscriber.
#[derive(Clone, Copy, Debug)]
pub struct GroupingContext<'a> {
    /// The task that emits.
    pub task: TaskId,
    /// The subscribing component.
    pub target: &'a str,
    /// The fields of the stream.
    pub fields: &'a Fields,
    /// Target tasks in the same worker as the emitting task, ascending.
    pub local_targets: &'a [TaskId],
}

/// A user-defined grouping (Storm's `CustomStreamGrouping`).
///
/// Each emitting task has a copy per subscription. Fields are scratch space: after a restart the
/// copy is again the value given to the topology builder. The choice must depend only on that
/// value, the arguments, and earlier tuples, because the oracle repeats it.
pub trait CustomStreamGrouping: CustomStreamGroupingClone + fmt::Debug + Send + Sync {
    /// Called before the first tuple, and again after each restart. Targets are ascending.
    fn prepare(&mut self, context: &GroupingContext<'_>, stream: &str, targets: &[TaskId]);
    /// The targets of a tuple that `task` emits: at least one, each at most once. To drop tuples,
    /// use a bolt.
    fn choose_tasks(&mut self, task: TaskId, values: &[Value]) -> Vec<TaskId>;
}

/// Cloning behind the trait object; implemented for every `Clone` grouping.
pub trait CustomStreamGroupingClone {
    /// A boxed copy.
    fn clone_box(&self) -> Box<dyn CustomStreamGrouping>;
}
impl<T: CustomStreamGrouping + Clone + 'static> CustomStreamGroupingClone for T {
    fn clone_box(&self) -> Box<dyn CustomStreamGrouping> {
        Box::new(self.clone())
    }
}
impl Clone for Box<dyn CustomStreamGrouping> {
    fn clone(&self) -> Self {
        (**self).clone_box()
    }
}

/// Cloning behind the trait object; implemented for every `Clone` spout.
pub trait SpoutClone {
    /// A boxed copy.
    fn clone_box(&self) -> Box<dyn Spout>;
}
impl<T: Spout + Clone + 'static> SpoutClone for T {
    fn clone_box(&self) -> Box<dyn Spout> {
        Box::new(self.clone())
    }
}
impl Clone for Box<dyn Spout> {
    fn clone(&self) -> Self {
        (**self).clone_box()
    }
}

/// Cloning behind the trait object; implemented for every `Clone` bolt.
pub trait BoltClone {
    /// A boxed copy.
    fn clone_box(&self) -> Box<dyn Bolt>;
}
impl<T: Bolt + Clone + 'static> BoltClone for T {
    fn clone_box(&self) -> Box<dyn Bolt> {
        Box::new(self.clone())
    }
}
impl Clone for Box<dyn Bolt> {
    fn clone(&self) -> Self {
        (**self).clone_box()
    }
}
