//! The traits that users implement: [`Spout`], [`Bolt`] and [`CustomStreamGrouping`].
//!
//! **Fields of a component are scratch space.** After a restore, each task starts with a copy of
//! the value that was given to the topology builder, and everything written to fields since then is
//! lost. Data that must survive a failure belongs in declared state, see
//! [`state`](crate::state).

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::any::Any;
use core::fmt;

use smol_str::SmolStr;
use stormglass_sim::time::Instant;

use crate::component::csv::RecordLayout;
use crate::component::hosted::HostedEffects;
use crate::ids::{Partition, Root, TaskId};
use crate::log::RecordRange;
use crate::operators::audit::Effects;
use crate::planted::PlantedBug;
use crate::state::ValueState;
use crate::state::cell::{Cell, Ttl};
use crate::time::{LateKind, TimeDomain, Timer};
use crate::topology::stream::{DEFAULT_STREAM, Declarer, Fields, write_stream_name};
use crate::tuple::{MessageId, Tuple};
use crate::value::Value;

pub mod csv;
pub mod hosted;
pub mod hosted_bolt;
pub mod record;
mod record_text;

pub use record::Record;
pub use record_text::RecordText;

/// An error in a spout or bolt. It stops the worker process, as in Storm; the tuple is replayed
/// after the restart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComponentError(pub String);

impl ComponentError {
    /// Returns the error that [`BoltContext::fail`] causes in modes where it restarts the job.
    #[cold]
    pub fn failed() -> ComponentError {
        ComponentError("it failed the tuple".into())
    }

    /// Returns the error for a record that has `found` in the field of its event time.
    #[cold]
    pub fn no_event_time(field: &str, found: &Value) -> ComponentError {
        ComponentError(alloc::format!(
            "the record has no event time: `{field}` is {found}; give it a time, or leave it out"
        ))
    }
}

impl fmt::Display for ComponentError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Result of executing a record or tuple.
pub type Outcome<T = ()> = Result<T, ComponentError>;

/// Emits tuples; the part of the context that spouts and bolts share.
///
/// Use [`Collector::now`] and [`Collector::random`] in place of the clock and random numbers of the
/// platform: a replay must give the same results.
pub trait Collector {
    /// Emits a tuple on the default stream: one value per declared field.
    fn emit(&mut self, values: &[Value]);
    fn emit_to(&mut self, stream: &str, values: &[Value]);
    /// Emits a tuple on a direct stream to one task. Ignored if that task does not subscribe.
    fn emit_direct(&mut self, task: TaskId, stream: &str, values: &[Value]);
    /// The task that executes this component.
    fn task(&self) -> TaskId;
    /// Reads the monotonic clock of the simulated machine. The result is recorded for the oracle.
    fn now(&mut self) -> Instant;
    /// Reads the wall clock of the simulated machine, in nanoseconds since 1970. The result is
    /// recorded for the oracle. A context with only one clock reads that one.
    fn wall_clock(&mut self) -> i64 {
        self.now().nanos() as i64
    }
    /// Draws a random number. The result is recorded for the oracle.
    fn random(&mut self) -> u64;
    /// Fails the run unless `condition` is true.
    #[track_caller]
    fn always(&mut self, name: &'static str, condition: bool) {
        always(name, condition);
    }
    /// Reports whether a situation is reached. A campaign fails unless some seed reaches it. See
    /// [`Declarer::sometimes`] for a call that may never run.
    fn sometimes(&mut self, name: &'static str, condition: bool) {
        if let Some(host) = self.host() {
            host.report(&Sometimes { name, condition });
        }
    }
    /// Returns the interface for external components; `None` outside of a cluster.
    fn host(&mut self) -> Option<&mut dyn TaskHost> {
        None
    }
}

#[doc(hidden)]
#[track_caller]
pub fn always(name: &str, condition: bool) {
    assert!(condition, "`{name}` must always be true");
}

/// The report of [`Collector::sometimes`].
#[derive(Clone, Copy, Debug)]
pub struct Sometimes {
    pub name: &'static str,
    pub condition: bool,
}

/// Context of a spout while it turns a record into tuples.
pub trait SpoutContext: Collector {
    /// State of the current record's partition; null until it is set. The state is checkpointed,
    /// and moves with the partition to the task that reads it next.
    ///
    /// # Panics
    /// If the spout has not declared it with
    /// [`Declarer::partition_state`](crate::topology::stream::Declarer::partition_state).
    fn state(&mut self) -> &mut Value;
    /// Partition and offset of the current record. The first partition of the topic is 0.
    fn position(&self) -> Root;
    // The effects of the current record, if it is audited.
    #[doc(hidden)]
    fn audited(&mut self) -> Option<&mut Effects> {
        None
    }
    // Only for SQL, see `crate::planted`.
    #[doc(hidden)]
    fn bug(&mut self, _bug: PlantedBug) -> bool {
        false
    }
}

/// Gives a bolt access to its state and output while it executes a tuple.
///
/// Keyed state has one value per key. The key of a tuple consists of the fields by which the input
/// is grouped.
///
/// [`BoltContext::get`], [`BoltContext::put`] and [`BoltContext::clear`] are for a [`ValueState`]
/// without time-to-live. All other kinds of state have methods of their own, see
/// [`state`](crate::state); the remaining methods here exist for them.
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
    /// Deletes all state of the current key, except its timers.
    fn clear(&mut self);
    /// Contents of a state of the current key or, for operator and broadcast state, of this task.
    fn cell(&self, cell: &Cell) -> Option<&Value>;
    /// Changes the contents of a state in place; null means empty. Calls `change` once.
    ///
    /// # Panics
    /// If the bolt has not declared the state; if it is keyed and the tuple has no key; if it is
    /// broadcast state and the tuple came from an input that is not grouped by `all`.
    fn update(&mut self, cell: &Cell, change: &mut dyn FnMut(&mut Value));
    /// Wall clock of the machine in nanoseconds, stored with state that has a time-to-live. The
    /// clock is read at most once per execution, and recorded for the oracle.
    fn stamp(&mut self) -> i64;
    /// Returns the latest [`BoltContext::stamp`] that has expired under `ttl`.
    fn horizon(&mut self, ttl: Ttl) -> i64;
    /// Names the event-time timers whose results include the current tuple. This only tells
    /// explanations which records a row comes from; without it they list all records of the key.
    /// A range up to [`END`](super::time::END) means the first of them that emits, as in a session.
    fn feeds_timers(&mut self, _times: &dyn Fn() -> core::ops::RangeInclusive<i64>) {}
    /// Sets or deletes a timer for the current key. Prefer [`BoltContext::set_timer`] and its
    /// siblings.
    ///
    /// # Panics
    /// If the bolt has not declared such timers, or the tuple has no key.
    fn change_timer(&mut self, domain: TimeDomain, at: i64, sets: bool);
    /// Sets an event-time timer for the current key. The timer fires once the watermark has reached
    /// `at`, but not before the watermark next advances. Setting it twice has no effect.
    ///
    /// # Panics
    /// If the bolt has not declared timers, or the tuple has no key.
    fn set_timer(&mut self, at: i64) {
        self.change_timer(TimeDomain::Event, at, true);
    }
    /// Deletes the current key's event-time timer at `at`, if there is one.
    ///
    /// # Panics
    /// As [`BoltContext::set_timer`].
    fn delete_timer(&mut self, at: i64) {
        self.change_timer(TimeDomain::Event, at, false);
    }
    /// Sets a processing-time timer for the current key. `at` is the machine's wall clock in
    /// milliseconds since 1970; the current time is [`BoltContext::stamp`]` / 1_000_000`. After a
    /// restart, overdue timers fire immediately.
    ///
    /// # Panics
    /// If the bolt has not declared timers in processing time, or the tuple has no key.
    fn set_processing_timer(&mut self, at: i64) {
        self.change_timer(TimeDomain::Processing, at, true);
    }
    /// Deletes the current key's processing-time timer at `at`, if there is one.
    ///
    /// # Panics
    /// As [`BoltContext::set_processing_timer`].
    fn delete_processing_timer(&mut self, at: i64) {
        self.change_timer(TimeDomain::Processing, at, false);
    }
    /// The watermark of this task: tuples with a time up to it are late.
    fn watermark(&self) -> i64;
    /// Reports a late tuple, which the run counts and lists. A bolt with timers need not call this
    /// for tuples that it emits on the stream [`LATE`](crate::operators::window::LATE).
    fn late(&mut self, _kind: LateKind, _time: i64, _values: &[Value]) {}
    /// Acks a tuple. Needed in bolts that declare
    /// [`Declarer::manual_ack`](crate::topology::stream::Declarer::manual_ack); other bolts ack
    /// when `execute` returns. Ignored if the tuple was already acked or failed, or if the job has
    /// restarted since, in which case its record is replayed.
    fn ack(&mut self, tuple: MessageId);
    /// Fails a tuple: its record is replayed immediately. With checkpoints this is a bolt error,
    /// which restarts the job. With at-most-once the tuple is dropped.
    fn fail(&mut self, tuple: MessageId);
    /// Emits a tuple on a named stream with an explicit anchor, or with none. If the tuple is lost,
    /// the anchor's record is replayed. Emit before you ack the anchor.
    fn emit_anchored(&mut self, anchor: Option<MessageId>, stream: &str, values: &[Value]);
    /// Emits a tuple with any number of anchors, as a join or a batch does. If it is lost or fails,
    /// the records of all of them are replayed.
    fn emit_with_anchors(&mut self, anchors: &[MessageId], stream: &str, values: &[Value]) {
        self.emit_anchored(anchors.first().copied(), stream, values);
    }
    /// Emits a tuple on the default stream without an anchor: with acking it may be lost. With
    /// checkpoints it is like any other.
    fn emit_unanchored(&mut self, values: &[Value]) {
        self.emit_anchored(None, DEFAULT_STREAM, values);
    }
    /// Returns the answer to the current tuple's [`Bolt::request`]: the values of a row, or `None`
    /// if there is no row or no request. The answer is recorded for the oracle. A tuple that is
    /// replayed after a failure may get another one.
    fn looked_up(&mut self) -> Option<Vec<Value>> {
        None
    }
    /// Reads a state of another component, under the key that the declared fields of the tuple
    /// form. See [`foreign`](crate::state::foreign) for the consistency guarantees.
    ///
    /// # Panics
    /// If the bolt has not declared it with
    /// [`Declarer::reads`](crate::topology::stream::Declarer::reads), or the tuple lacks the
    /// fields.
    fn read(&mut self, component: &str, _state: ValueState) -> Option<Value> {
        panic!("there is no state of `{component}` here that could be read")
    }
    /// Writes to a state of another component. The owner's [`Bolt::on_write`] applies the value; by
    /// default it replaces the old one. The write has the delivery guarantee of an emitted tuple:
    /// exactly once with checkpoints.
    ///
    /// # Panics
    /// If the bolt has not declared it with
    /// [`Declarer::writes`](crate::topology::stream::Declarer::writes), or the state has a
    /// time-to-live.
    fn write(&mut self, component: &str, key: &[Value], state: ValueState, value: Value) {
        assert!(state.ttl.is_none(), "state `{}` expires: only its owner writes it", state.name);
        let values: Vec<Value> =
            key.iter().cloned().chain([Value::Int(state.slot.into()), value]).collect();
        self.emit_to(&write_stream_name(component), &values);
    }
    // Only for SQL: as `update` without a closure, or `None` if the cell is empty. The caller
    // reports a longer list by `count_added_items`, and a cell that it has emptied by an `update`.
    #[doc(hidden)]
    fn value_mut(&mut self, state: &ValueState) -> Option<&mut Value>;
    #[doc(hidden)]
    fn count_added_items(&mut self, _items: usize) {}
    // Only for `hosted`: passes a tuple, or else the task's current event, to the host.
    #[doc(hidden)]
    fn call_host(&mut self, _tuple: Option<&Tuple<'_>>) -> Outcome<Arc<HostedEffects>> {
        Err(ComponentError("a hosted bolt runs only in a cluster".into()))
    }
    // The effects of the current call, if it is audited.
    #[doc(hidden)]
    fn audited(&mut self) -> Option<&mut Effects> {
        None
    }
    // Only for the built-in operators and SQL, see `crate::planted`.
    #[doc(hidden)]
    fn bug(&mut self, _bug: PlantedBug) -> bool {
        false
    }
}

/// A task of a cluster, for components that are [external](Declarer::external).
pub trait TaskHost: BoltContext {
    // Read by `Topology::of_host`: a topology knows its components, and not the reverse.
    #[doc(hidden)]
    fn any_topology(&self) -> &dyn Any;
    /// The task that has emitted the current tuple; this task if the input is no tuple.
    fn sender(&self) -> TaskId;
    /// The record at the root of the current input.
    fn root(&self) -> Root;
    /// The current tuple or record, as an anchor.
    fn current(&self) -> MessageId;
    /// Applies the groupings of a stream to a tuple, without emitting it.
    fn choose_tasks(&mut self, stream: &str, values: &[Value]) -> Vec<TaskId>;
    /// Emits a tuple to those of the tasks that subscribe to the stream.
    fn emit_to_tasks(
        &mut self,
        tasks: Vec<TaskId>,
        anchors: &[MessageId],
        stream: &str,
        values: &[Value],
    );
    /// Passes a report to the observer of the run. It has no effect on the run.
    fn report(&mut self, report: &dyn Any);
}

/// A source of tuples: turns each input record into tuples.
///
/// The engine fetches records and keeps track of offsets. A spout receives the records of a
/// partition in order, and some of them again after a restore.
///
/// Fields are scratch space that is lost at a restore. Data that must survive belongs in the
/// partition's state, see [`SpoutContext::state`].
pub trait Spout: SpoutClone + fmt::Debug + Send + Sync {
    fn declare(&self, declarer: &mut Declarer);
    /// Emits the tuples of one record.
    ///
    /// # Errors
    /// An error restarts the worker, which then reads the record again, so the run ends and names
    /// the record. Skip records that cannot be parsed, or emit them on a stream of their own.
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome;
    /// Announces records that are read next, so that the spout can parse them as a batch. The
    /// partition counts as in [`SpoutContext::position`]. This is only a hint, which not all
    /// records get: it must not change the tuples of any.
    fn read_ahead(&mut self, _partition: Partition, _records: &RecordRange) {}
    /// Returns the fields that the spout expects if its records come from a CSV file. By default,
    /// a record is a row as the file has it.
    fn record_layout(&self) -> Option<RecordLayout> {
        None
    }
    /// Returns the producer's key for a record with this text, if record order matters. Records of
    /// a file or a generator with the same key go to the same partition. By default there is no
    /// key, and records are distributed round robin.
    fn record_key(&self, _text: &str) -> Option<Vec<Value>> {
        None
    }
    /// Checks a line of a JSON file before the run. By default, any line is accepted.
    ///
    /// # Errors
    /// If the spout cannot read the record. The error is reported with file and line.
    fn check_record(&self, _record: &Record) -> Outcome {
        Ok(())
    }
    /// Returns each column that is needed and has no value in any of the records, with the likely
    /// cause. The report warns about these.
    fn empty_columns(&self, _records: &mut dyn Iterator<Item = Record>) -> Vec<(String, String)> {
        Vec::new()
    }
    /// Called when the tuple tree of a record is complete (at-least-once mode).
    fn ack(&mut self, _root: Root) {}
    /// Called when the tuple tree of a record fails or times out (at-least-once mode).
    fn fail(&mut self, _root: Root) {}
    /// Whether a record whose tuple tree is complete is to fail, and so be read again.
    fn wants_again(&mut self, _root: Root) -> bool {
        false
    }
    /// Called when the topology is deactivated, and when it is activated again.
    fn set_active(&mut self, _is_active: bool) {}
    /// As [`Bolt::definition`], for built-in steps that are chained to the spout.
    fn definition(&self) -> Option<&dyn Any> {
        None
    }
}

/// A processing step: receives tuples, keeps state, emits tuples.
///
/// **Fields are scratch space that is lost at a restore.** A count in a field starts again at its
/// initial value after a crash, so results become wrong. Declare state in [`Bolt::declare`], and
/// read and write it through the context:
///
/// ```
/// # use stormglass_api::component::{Bolt, BoltContext, Outcome};
/// # use stormglass_api::state::ValueState;
/// # use stormglass_api::topology::stream::Declarer;
/// # use stormglass_api::tuple::Tuple;
/// # use stormglass_api::value::Value;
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
    /// An error restarts the worker, and the tuple is replayed.
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome;
    /// Called when a timer fires. The timer's key is the current key.
    ///
    /// # Errors
    /// As [`Bolt::execute`].
    fn on_timer(&mut self, _timer: &Timer<'_>, _cx: &mut dyn BoltContext) -> Outcome {
        Ok(())
    }
    /// Called at the period of [`Declarer::ticks`]. There is no current key.
    ///
    /// # Errors
    /// As [`Bolt::execute`].
    fn on_tick(&mut self, _cx: &mut dyn BoltContext) -> Outcome {
        Ok(())
    }
    /// Called after each deployment of a bolt that is external or has ticks.
    ///
    /// # Errors
    /// As [`Bolt::execute`].
    fn on_start(&mut self, _cx: &mut dyn BoltContext) -> Outcome {
        Ok(())
    }
    /// Called when another component has written to a state of this bolt, see
    /// [`BoltContext::write`]. The written key is the current key, and tuples can be emitted.
    /// Override this method to merge the value with the old one.
    ///
    /// # Errors
    /// As [`Bolt::execute`].
    fn on_write(&mut self, write: &StateWrite<'_>, cx: &mut dyn BoltContext) -> Outcome {
        cx.update(write.state, &mut |value| *value = write.value.clone());
        Ok(())
    }
    /// Returns the look-up that a tuple needs. The bolt must declare
    /// [`Declarer::table`](crate::topology::stream::Declarer::table), and have a service.
    ///
    /// Called when the tuple arrives, ahead of its execution, which waits for the answer: see
    /// [`BoltContext::looked_up`]. Of the tuple's id, only the generation is set at this point.
    /// Fields that this method changes must not influence outputs or state.
    fn request(&mut self, _tuple: &Tuple<'_>) -> Option<LookupRequest> {
        None
    }
    /// Returns the settings of a built-in operator, from which the audit derives its specification.
    /// A user's bolt has none.
    fn definition(&self) -> Option<&dyn Any> {
        None
    }
}

/// A request for one row of a table in a service.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LookupRequest {
    /// Name of the table. In a database or a distributed table, that is the component that writes
    /// it, usually an idempotent sink.
    pub table: SmolStr,
    pub key: Vec<Value>,
    /// Change to make first, if the bolt declares
    /// [`TableAccess::Updates`](crate::topology::stream::TableAccess::Updates).
    pub update: Option<TableUpdate>,
}

impl LookupRequest {
    /// Creates a request that only reads.
    pub fn row(table: &str, key: &[Value]) -> Self {
        LookupRequest { table: table.into(), key: key.to_vec(), update: None }
    }

    /// Creates a request that changes the row. The change is no part of any checkpoint: a replayed
    /// tuple makes it again.
    pub fn update(table: &str, key: &[Value], update: TableUpdate) -> Self {
        LookupRequest { update: Some(update), ..LookupRequest::row(table, key) }
    }
}

/// A change of rows in a distributed table, as in Cassandra. A request that times out is retried,
/// even though it may have taken effect.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TableUpdate {
    /// Adds to a counter; the answer is its value. A retried request may count twice. With 0 the
    /// counter is only read. Counters and other rows do not share keys.
    Add(i64),
    /// Writes the row if it has the expected values (compare-and-set, Cassandra's `IF`); the answer
    /// is the row afterwards, or `None` after two timeouts. All conditional writes of a row are
    /// totally ordered. Include something unique in each write: the answer then shows whether it
    /// took effect, and a retry cannot apply it twice. Do not mix with other writes of the row.
    WriteIf {
        /// Values that the row must have; `None` if the row must not exist.
        expected: Option<Vec<Value>>,
        values: Vec<Value>,
    },
    /// Writes `(key, values)` rows atomically: eventually all or none are applied, unless a later
    /// write overwrites one. Writes are ordered by the worker's clock. The answer is the written
    /// row of the request's key.
    Batch(Vec<(Vec<Value>, Vec<Value>)>),
}

/// A write by another component to a state of this bolt; see [`Bolt::on_write`].
#[derive(Clone, Copy, Debug)]
pub struct StateWrite<'a> {
    /// Written key, which is also the current key.
    pub key: &'a [Value],
    pub state: &'a Cell,
    pub value: &'a Value,
}

/// Context of a custom grouping: the emitting task and its subscriber.
#[derive(Clone, Copy, Debug)]
pub struct GroupingContext<'a> {
    /// The task that emits.
    pub task: TaskId,
    /// The subscribing component.
    pub target: &'a str,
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
    /// Returns the targets of a tuple that `task` emits: at least one, each at most once. To drop
    /// tuples, use a bolt.
    fn choose_tasks(&mut self, task: TaskId, values: &[Value]) -> Vec<TaskId>;
    /// Returns the fields, if this is a fields grouping with a hash of its own.
    fn grouped_fields(&self) -> Option<&[String]> {
        None
    }
}

/// Declares the supertrait `$clone` of `$object`, which makes boxed trait objects cloneable.
#[doc(hidden)]
#[macro_export]
macro_rules! cloneable {
    ($visibility:vis $object:ident: $clone:ident) => {
        /// Cloning behind the trait object; implemented for every `Clone` type.
        $visibility trait $clone {
            fn clone_box(&self) -> alloc::boxed::Box<dyn $object>;
        }
        impl<T: $object + Clone + 'static> $clone for T {
            fn clone_box(&self) -> alloc::boxed::Box<dyn $object> {
                alloc::boxed::Box::new(self.clone())
            }
        }
        impl Clone for alloc::boxed::Box<dyn $object> {
            fn clone(&self) -> Self {
                (**self).clone_box()
            }
        }
    };
}

cloneable!(pub CustomStreamGrouping: CustomStreamGroupingClone);
cloneable!(pub Spout: SpoutClone);
cloneable!(pub Bolt: BoltClone);
