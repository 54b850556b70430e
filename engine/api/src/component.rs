//! The traits that users implement: [`Spout`], [`Bolt`] and [`CustomStreamGrouping`].
//!
//! **Fields of a component are scratch space.** After a restore, each task starts with a copy of
//! the value that was given to the topology builder, and everything written to fields since then is
//! lost. Data that must survive a failure belongs in declared state, see
//! [`state`](crate::state).
//!
//! A `Root` identifies a source record by partition and offset. A *cell* is the stored form of one
//! declared state. A *hosted* bolt runs in another process, its host. The *audit* checks calls of
//! built-in operators against their specification.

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

/// Lets `?` pass any error on.
impl<E: core::error::Error> From<E> for ComponentError {
    fn from(error: E) -> Self {
        ComponentError::new(error)
    }
}

impl ComponentError {
    /// Creates an error with this message.
    #[cold]
    pub fn new(message: impl fmt::Display) -> ComponentError {
        ComponentError(alloc::format!("{message}"))
    }

    /// Returns the error that [`BoltContext::fail`] raises under recovery mechanisms that restart
    /// the job for a failed tuple.
    #[cold]
    pub fn failed() -> ComponentError {
        ComponentError("it failed the tuple".into())
    }

    /// Returns the error for a record whose event-time field holds `found` instead of a timestamp.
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
/// Use [`Collector::now`] and [`Collector::random`] instead of the operating system's clock and
/// random numbers. Their results are recorded, so the oracle (the checker that executes the
/// component again to verify state and output) sees the same values.
pub trait Collector {
    /// Emits a tuple on the default stream: one value per declared field.
    fn emit(&mut self, values: &[Value]);
    /// Emits a tuple on a stream that was declared with [`Declarer::named_stream`].
    fn emit_to(&mut self, stream: &str, values: &[Value]);
    /// Emits a tuple on a direct stream to one task. Ignored if that task does not subscribe.
    fn emit_direct(&mut self, task: TaskId, stream: &str, values: &[Value]);
    /// Returns the task that executes this component.
    fn task(&self) -> TaskId;
    /// Reads the monotonic clock of the simulated machine. The result is recorded for the oracle.
    fn now(&mut self) -> Instant;
    /// Reads the wall clock of the simulated machine, in nanoseconds since 1970. The result is
    /// recorded for the oracle. The default implementation reads [`Collector::now`].
    fn wall_clock(&mut self) -> i64 {
        self.now().nanos() as i64
    }
    /// Draws a random number. The result is recorded for the oracle.
    fn random(&mut self) -> u64;
    /// Asserts an invariant of the job. `name` identifies it in the report.
    ///
    /// # Panics
    /// If `condition` is false. The run then ends as *failed*.
    #[track_caller]
    fn always(&mut self, name: &'static str, condition: bool) {
        always(name, condition);
    }
    /// Asserts that `condition` is true at least once in a campaign, which shows that the tests
    /// reach the situation called `name`. If this call itself may never run, also declare the name
    /// with [`Declarer::sometimes`].
    fn sometimes(&mut self, name: &'static str, condition: bool) {
        if let Some(host) = self.host() {
            host.report(&Sometimes { name, condition });
        }
    }
    // Counts values that were made outside of this interface toward the limits of the run.
    #[doc(hidden)]
    fn count_added_items(&mut self, _items: usize) {}
    /// Returns the extended interface that external components use; `None` outside a cluster.
    fn host(&mut self) -> Option<&mut dyn TaskHost> {
        None
    }
}

#[doc(hidden)]
#[track_caller]
pub fn always(name: &str, condition: bool) {
    assert!(condition, "`{name}` must always be true");
}

/// The report that one call of [`Collector::sometimes`] sends to the checkers.
#[derive(Clone, Copy, Debug)]
pub struct Sometimes {
    /// Name of the situation, which identifies it across the runs of a campaign.
    pub name: &'static str,
    /// Whether this call reached the situation.
    pub condition: bool,
}

/// Context of a spout while it turns a record into tuples.
pub trait SpoutContext: Collector {
    /// Returns the state of the current record's partition, which is null until it is set. The
    /// state is checkpointed, and moves with the partition to the task that reads it next.
    ///
    /// # Panics
    /// If the spout has not declared it with
    /// [`Declarer::partition_state`](crate::topology::stream::Declarer::partition_state).
    fn state(&mut self) -> &mut Value;
    /// Returns the partition and offset of the current record. Partitions are numbered from 0
    /// within the spout's topic.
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
    /// Returns the current key's value of a state, or `None` if it is not set.
    ///
    /// # Panics
    /// If the state has a time-to-live: use [`ValueState::get`], which checks whether it has
    /// expired.
    fn get(&self, state: ValueState) -> Option<&Value>;
    /// Sets the value of a state for the current key.
    ///
    /// # Panics
    /// If the bolt has not declared the state, or it has a time-to-live. The run then ends as
    /// *failed* and names the component.
    fn put(&mut self, state: ValueState, value: Value);
    /// Deletes all state of the current key, except its timers.
    fn clear(&mut self);
    /// Returns the stored form of a state for the current key or, for operator and broadcast state,
    /// for this task. Returns `None` if the state is empty.
    fn cell(&self, cell: &Cell) -> Option<&Value>;
    /// Changes the contents of a state in place; null means empty. Calls `change` once.
    ///
    /// # Panics
    /// If the bolt has not declared the state; if it is keyed and the tuple has no key; if it is
    /// broadcast state and the tuple came from an input that is not grouped by `all`.
    fn update(&mut self, cell: &Cell, change: &mut dyn FnMut(&mut Value));
    /// Returns the machine's wall clock in nanoseconds since 1970, which is the write timestamp of
    /// state with a time-to-live. The clock is read at most once per execution, and recorded for
    /// the oracle.
    fn stamp(&mut self) -> i64;
    /// Returns the expiry cutoff for `ttl`: state whose [`BoltContext::stamp`] is at or before it
    /// has expired.
    fn horizon(&mut self, ttl: Ttl) -> i64;
    /// Declares the range of event-time timers whose results will include the current tuple. This
    /// only improves the lineage that `explain` shows, which otherwise lists all records of the
    /// key. A range that ends at [`END`](super::time::END) means the first timer in it that emits a
    /// result, as for a session window.
    fn feeds_timers(&mut self, _times: &dyn Fn() -> core::ops::RangeInclusive<i64>) {}
    /// Sets a timer for the current key, or deletes it if `sets` is false. Prefer
    /// [`BoltContext::set_timer`] and the related methods.
    ///
    /// # Panics
    /// If the bolt has not declared such timers, or the tuple has no key.
    fn change_timer(&mut self, domain: TimeDomain, at: i64, sets: bool);
    /// Sets an event-time timer for the current key, at `at` milliseconds since 1970. The timer
    /// fires once the watermark has reached `at`, but not before the watermark next advances.
    /// Setting it twice has no effect.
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
    /// Returns this task's watermark in milliseconds since 1970. Tuples with an event time up to it
    /// are late.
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
    /// Emits a tuple on a named stream, anchored to the given input tuple or unanchored. With
    /// acking, the anchor's source record is replayed if the new tuple is lost. Emit before you ack
    /// the anchor.
    fn emit_anchored(&mut self, anchor: Option<MessageId>, stream: &str, values: &[Value]);
    /// Emits a tuple that is anchored to several input tuples, such as the result of a join. If it
    /// is lost or fails, the source records of all anchors are replayed.
    fn emit_with_anchors(&mut self, anchors: &[MessageId], stream: &str, values: &[Value]) {
        self.emit_anchored(anchors.first().copied(), stream, values);
    }
    /// Emits a tuple on the default stream without an anchor. With acking it is not tracked and may
    /// be lost; with checkpoints anchors make no difference.
    fn emit_unanchored(&mut self, values: &[Value]) {
        self.emit_anchored(None, DEFAULT_STREAM, values);
    }
    /// Returns the row that the current tuple's [`Bolt::request`] found, or `None` if there is no
    /// such row or there was no request. The result is recorded for the oracle. A tuple that is
    /// replayed after a failure may get a different result.
    fn looked_up(&mut self) -> Option<Vec<Value>> {
        None
    }
    /// Reads another component's keyed state. The key consists of the current tuple's fields that
    /// were named in the declaration. See [`foreign`](crate::state::foreign) for the consistency
    /// guarantees.
    ///
    /// # Panics
    /// If the bolt has not declared it with
    /// [`Declarer::reads`](crate::topology::stream::Declarer::reads), or the tuple lacks the
    /// fields.
    fn read(&mut self, component: &str, _state: ValueState) -> Option<Value> {
        panic!("this context cannot read the state of `{component}`")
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
        assert!(
            state.ttl.is_none(),
            "state `{}` has a TTL: only its owner may write it",
            state.name
        );
        let values: Vec<Value> =
            key.iter().cloned().chain([Value::Int(state.slot.into()), value]).collect();
        self.emit_to(&write_stream_name(component), &values);
    }
    // For SQL only: like `update`, but without a closure. Returns `None` if the cell is empty. The
    // caller must call `count_added_items` after it has grown a list, and `update` after it has
    // emptied the cell.
    #[doc(hidden)]
    fn value_mut(&mut self, state: &ValueState) -> Option<&mut Value>;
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

/// Extended task context for [external](Declarer::external) components, such as multilang bolts.
pub trait TaskHost: BoltContext {
    // Use `Topology::of_host`. The type is erased because topologies depend on components.
    #[doc(hidden)]
    fn any_topology(&self) -> &dyn Any;
    /// Returns the task that emitted the current tuple, or this task if the input is not a tuple.
    fn sender(&self) -> TaskId;
    /// Returns the source record from which the current input derives.
    fn root(&self) -> Root;
    /// Returns the id of the current tuple or record, for use as an anchor.
    fn current(&self) -> MessageId;
    /// Whether an acker tracks the current tuple, so that it times out unless it is acked.
    fn is_tracked(&self) -> bool;
    /// Returns the tasks to which the stream's groupings route a tuple, without emitting it.
    fn choose_tasks(&mut self, stream: &str, values: &[Value]) -> Vec<TaskId>;
    /// Emits a tuple to the given tasks, skipping those that do not subscribe to the stream.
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
    /// Declares the output streams, and partition state if the spout keeps any. Called when the
    /// topology is built.
    fn declare(&self, declarer: &mut Declarer);
    /// Emits the tuples of one record.
    ///
    /// # Errors
    /// An error restarts the worker, which reads the same record again. The run therefore ends, and
    /// the report names the record. Skip records that cannot be parsed, or emit them on a separate
    /// stream.
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome;
    /// Announces the records that will be read next, so that the spout can parse them as a batch.
    /// Partitions are numbered as in [`SpoutContext::position`]. This is only a hint: it is not
    /// called for every record, and it must not affect the emitted tuples.
    fn read_ahead(&mut self, _partition: Partition, _records: &RecordRange) {}
    /// Returns the columns that the spout expects if its records come from a CSV file. By default,
    /// each row is passed on unchanged.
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
    /// Returns the columns that the spout needs but that are empty in all `records`, each with the
    /// likely cause. The report shows them as warnings.
    fn empty_columns(&self, _records: &mut dyn Iterator<Item = Record>) -> Vec<(String, String)> {
        Vec::new()
    }
    /// Called when the tuple tree of a record is complete (at-least-once mode).
    fn ack(&mut self, _root: Root) {}
    /// Called when the tuple tree of a record fails or times out (at-least-once mode).
    fn fail(&mut self, _root: Root) {}
    /// Whether to fail and replay a record even though its tuple tree is complete.
    fn wants_again(&mut self, _root: Root) -> bool {
        false
    }
    /// Called when the topology is deactivated, and when it is activated again.
    fn set_active(&mut self, _is_active: bool) {}
    /// Like [`Bolt::definition`], for built-in operators that are chained to the spout.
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
    /// Declares the output streams, states and timers. Called when the topology is built.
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
    /// Called periodically if the bolt declares [`Declarer::ticks`]. There is no current key.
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
    /// Returns the asynchronous look-up that a tuple needs, if any. The bolt must declare
    /// [`Declarer::table`](crate::topology::stream::Declarer::table), and be bound to a service.
    ///
    /// Called when the tuple arrives. Its execution waits for the result, which
    /// [`BoltContext::looked_up`] returns. At this point only the generation of the tuple's id is
    /// set. Fields of the bolt that this method changes must not influence outputs or state.
    fn request(&mut self, _tuple: &Tuple<'_>) -> Option<LookupRequest> {
        None
    }
    /// Returns the configuration of a built-in operator, which the
    /// [`audit`](crate::operators::audit) uses to check the operator against its specification.
    /// User-defined bolts return `None`.
    fn definition(&self) -> Option<&dyn Any> {
        None
    }
    // Whether the bolt could keep state in fields that no specification describes. The oracle then
    // compares it, after a restart, with a copy that has kept them. An adapter answers for the code
    // that it wraps.
    #[doc(hidden)]
    fn may_keep_state_in_fields(&self) -> bool {
        size_of_val(self) > 0 && self.definition().is_none()
    }
}

/// A request for one row of a table in a service.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LookupRequest {
    /// Name of the table. In a database or a distributed table, a table is named after the
    /// component that writes it, usually an idempotent sink.
    pub table: SmolStr,
    /// Values of the row's key fields.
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

    /// Creates a request that changes the row. Checkpoints do not cover the change, so a replayed
    /// tuple applies it again.
    pub fn update(table: &str, key: &[Value], update: TableUpdate) -> Self {
        LookupRequest { update: Some(update), ..LookupRequest::row(table, key) }
    }
}

/// A change of rows in a distributed table, as in Cassandra. A request that times out is retried,
/// even though it may have taken effect.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TableUpdate {
    /// Adds to a counter and returns its value; adding 0 only reads it. A retried request may count
    /// twice. Counters and ordinary rows have separate key spaces.
    Add(i64),
    /// Writes the row if it has the expected values (compare-and-set, Cassandra's `IF`); the answer
    /// is the row afterwards, or `None` after two timeouts. All conditional writes of a row are
    /// totally ordered. Include something unique in each write: the answer then shows whether it
    /// took effect, and a retry cannot apply it twice. Do not mix with other writes of the row.
    WriteIf {
        /// Values that the row must have; `None` if the row must not exist.
        expected: Option<Vec<Value>>,
        /// New values of the row.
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
    /// The state that was written.
    pub state: &'a Cell,
    /// The value that the other component sent.
    pub value: &'a Value,
}

/// Context of a custom grouping: the emitting task and its subscriber.
#[derive(Clone, Copy, Debug)]
pub struct GroupingContext<'a> {
    /// The task that emits.
    pub task: TaskId,
    /// The subscribing component.
    pub target: &'a str,
    /// Field names of the stream that is routed.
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
    /// Returns the names of the key fields if this grouping partitions by key with a custom hash.
    /// The default is `None`.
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
            /// Returns a boxed copy of the value.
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
