//! The protocol between the simulator and the Flink JVM. Each request and each answer is one line
//! of JSON, with bytes in Base64.
//!
//! An answer is `{"Ok": ..}`, or `{"Err": ..}` with a [`HostFailure`]. The answers of a session
//! depend only on its requests, whatever the JVM has done before.
//!
//! A session is the series of requests from one `Reset` to the next. A chain is the operators that
//! run in one task (Flink's `JobVertex`), and a gate is one of its input edges.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Deserializer, Serialize};
use stormglass_api::value::Value;

use crate::calls::CallPlan;
use crate::graph::JobSpec;

#[derive(Debug, Serialize)]
#[serde(tag = "request", rename_all = "snake_case")]
pub enum HostRequest<'a> {
    /// Runs `main` and reads the sources. Answered by a [`JobGraph`](crate::graph::JobGraph). The
    /// job stays loaded under the number `job`.
    Load { job: u32, spec: &'a JobSpec },
    /// Ends the session, and drops a job. Answered by null.
    Unload { job: u32 },
    /// Starts a session: drops all tasks, class loaders of workers, snapshots and files. Answered
    /// by null.
    Reset(SessionMode),
    /// Answered by a list with the result of each call, a [`TaskAnswer`] if it succeeds. The list
    /// ends early after a failure, or after a second of real time.
    Tasks { calls: &'a [TaskCall] },
    /// Closes the finished tasks of a bounded job. Answered by a list of [`WrittenFile`].
    Files,
    /// Answered by a list of [`StubRequest`](crate::stubs::StubRequest).
    Requests,
    /// Answered by [`CalledSystems`](crate::calls::CalledSystems).
    Systems,
    /// Answered by candidate samples for each source with topics. A JVM learns from the probes that
    /// a watched job reads, so later answers improve. `unique_id` is the index of the id field,
    /// among those of all sources, whose values must not repeat.
    Samples { job: u32, are_probes: bool, unique_id: Option<usize> },
    /// Compares the snapshots of a savepoint with the operators of another job, by Flink's rules.
    /// `later` are the snapshots of that job. Answered by a list of [`StateMatch`].
    Match { job: u32, snapshots: &'a [u64], later: &'a [u64] },
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct SessionMode {
    /// Otherwise keyed state is on the heap.
    pub uses_rocksdb: bool,
    /// Whether workers see static fields as `main` has left them, as they do in an IDE.
    pub shares_statics_of_main: bool,
    /// Whether answers have a [`TaskTrace`]. A map state is then iterated in the order of its
    /// serialized keys, on both backends.
    pub is_traced: bool,
    /// Whether an attempt stops running code once a later attempt of its subtask has started.
    pub fences_zombies: bool,
    /// Whether periodic watermarks move only at [`TaskAction::Watermark`], and no table becomes
    /// idle. A source then takes records in any order, and ends only at [`TaskAction::End`].
    /// Without splits, it has one watermark for all partitions.
    pub is_stepped: bool,
    /// Whether state TTL ignores the time in [`TaskCall::delay`].
    pub keeps_state: bool,
    pub failed_call: Option<CallPlan>,
}

/// A call of a task. Except at its start, the task first fires the processing-time timers that are
/// due.
#[derive(Clone, Debug, Serialize)]
pub struct TaskCall {
    /// Number of the task's execution attempt, unique in the session.
    pub task: u32,
    /// The wall clock in milliseconds since 1970. It can jump in both directions.
    pub now: i64,
    /// The part of `now` that has passed in outages and pauses.
    pub delay: i64,
    /// Seed of all random numbers that this call draws.
    pub seed: u32,
    #[serde(flatten)]
    pub action: TaskAction,
}

#[derive(Clone, Debug, Serialize)]
#[serde(tag = "action", rename_all = "snake_case")]
pub enum TaskAction {
    /// Creates the task. An earlier attempt of the same subtask on this worker is cancelled.
    Start(TaskDeployment),
    /// Continues a task as if it had been restored perfectly. It keeps its objects and its state,
    /// and loses only what Flink does not restore: its watermark, and randomly drawn ids. It takes
    /// over the channels and splits of the deployment, and from now on skips keys outside its own
    /// key groups. The session must be traced.
    Resume(TaskDeployment),
    /// Gives a record to a source. The source ends with the last record of its splits.
    Read(SourceRecord),
    /// Applies a record to the lookup table that its topic names, unless its offset has been
    /// applied. It can be sent to any task. All tasks of the session see the change, even after a
    /// restore.
    Store(SourceRecord),
    /// Emits the periodic watermarks of a stepped session. Any chain can have a generator.
    Watermark,
    /// Makes a source emit the maximum watermark. It can still read records.
    LastWatermark,
    /// Ends the input of a source in a stepped session, so that its operators finish.
    End,
    /// Delivers [`SentElement::bytes`], from this subtask of the gate's chain.
    Receive {
        gate: usize,
        subtask: u16,
        bytes: String,
    },
    Timer,
    /// Takes a snapshot, which the JVM keeps under the number `snapshot`.
    Snapshot {
        checkpoint: u64,
        snapshot: u64,
    },
    /// Notifies the task of a completed checkpoint. The output comes with a later answer, for which
    /// the task sets a timer.
    Completed {
        checkpoint: u64,
    },
    Aborted {
        checkpoint: u64,
    },
}

#[derive(Clone, Debug, Serialize)]
pub struct TaskDeployment {
    pub job: u32,
    pub chain: usize,
    pub subtask: u16,
    /// By chain.
    pub parallelism: Vec<u16>,
    /// Number of earlier starts of this subtask.
    pub attempt: u32,
    /// Whether an attempt of a later generation has started before this one.
    pub is_superseded: bool,
    /// Number of the worker process. The tasks of a process share static fields.
    pub worker: u32,
    pub restore: RestoreFrom,
    /// The partitions that a source reads.
    pub splits: Vec<SourceSplit>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(tag = "from", rename_all = "snake_case")]
pub enum RestoreFrom {
    Nothing,
    /// The task's own snapshot. Union state needs those of the other subtasks for that checkpoint.
    Checkpoint {
        snapshot: u64,
    },
    /// The snapshots of all tasks of a job, whose parallelism or code may differ.
    Savepoint {
        snapshots: Vec<u64>,
    },
}

/// A partition of a topic. The snapshots have the offset of its next record, which starts at 0.
#[derive(Clone, Debug, Serialize)]
pub struct SourceSplit {
    pub topic: String,
    pub partition: u16,
    /// Number of its records.
    pub end: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct SourceRecord {
    pub topic: String,
    pub partition: u16,
    pub offset: u64,
    /// Milliseconds since 1970.
    pub timestamp: i64,
    pub key: Option<String>,
    pub value: Option<String>,
    /// Each name with its bytes.
    pub headers: Vec<(String, String)>,
}

/// The effects of a call. Empty parts are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct TaskAnswer {
    pub sent: Vec<SentElement>,
    pub rows: Vec<HostedRow>,
    /// Time of the next processing-time timer.
    pub timer: Option<i64>,
    /// Size of a snapshot in bytes.
    pub size: u64,
    /// The shortest time to live in a snapshot, in milliseconds.
    pub ttl: Option<i64>,
    /// Milliseconds from a snapshot to its first keyed processing-time timer.
    pub keyed_timer_in: Option<i64>,
    /// Number of records that operators have dropped as late.
    pub late: u64,
    pub trace: Option<Box<TaskTrace>>,
}

/// A record, a watermark, a change of idleness or the end of the data, on one channel.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct SentElement {
    pub chain: usize,
    pub gate: usize,
    pub subtask: u16,
    pub bytes: String,
    /// A readable form of at most 200 characters.
    pub text: String,
    /// The time of a watermark; the highest one if the channel ends or becomes idle.
    pub watermark: Option<i64>,
}

/// A row that has reached a sink.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(default)]
pub struct HostedRow {
    pub sink: usize,
    /// The key of a Kafka record, or the primary key of a table.
    pub key: Option<String>,
    /// A string as it is, and any other object as JSON.
    pub value: String,
    /// Whether the row is a deletion or the old side of an update.
    pub retracts: bool,
    /// For a script: the row kind, such as `+I`, and the written columns, in the SQL engine's
    /// output form. `key` and `value` hold these columns as JSON.
    #[serde(deserialize_with = "read_fields")]
    pub change: Vec<Value>,
    /// For a script: the row in its table's formats, or the line that `print` writes.
    pub record: Option<Box<WrittenRecord>>,
}

/// A record that the sink of a script writes.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(default)]
pub struct WrittenRecord {
    /// In Base64, as the other bytes are.
    pub key: Option<String>,
    pub value: Option<String>,
    /// Present if a metadata column sets it.
    pub timestamp: Option<i64>,
    pub headers: Vec<(String, String)>,
}

fn read_fields<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Value>, D::Error> {
    let fields = Vec::<serde_json::Value>::deserialize(from)?;
    let values: Option<_> = fields.iter().map(read_field).collect();
    values.ok_or_else(|| serde::de::Error::custom("a field of a row is invalid"))
}

/// Bytes are `{"bytes": ".."}`. A float is `{"float": "1.5"}`, which is read without rounding.
fn read_field(json: &serde_json::Value) -> Option<Value> {
    use serde_json::Value as Json;
    Some(match json {
        Json::Null => Value::Null,
        Json::Bool(flag) => Value::Bool(*flag),
        Json::Number(number) => Value::Int(number.as_i64()?),
        Json::String(text) => text.as_str().into(),
        Json::Array(items) => {
            Value::List(items.iter().map(read_field).collect::<Option<Vec<_>>>()?.into())
        }
        Json::Object(_) => match json["float"].as_str() {
            Some(text) => Value::Float(text.parse().ok()?),
            None => Value::Bytes(BASE64_STANDARD.decode(json["bytes"].as_str()?).ok()?.into()),
        },
    })
}

/// The details of a call, by operator. An operator is given by its index in the chain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct TaskTrace {
    pub outputs: Vec<OperatorOutput>,
    pub uses: Vec<OperatorUse>,
    /// After a start and a resumption.
    pub fields: Vec<OperatorField>,
    /// At a resumption: states that differ after a round trip through their serializer.
    pub altered_states: Vec<OperatorField>,
}

/// A record that an operator emits, also to a side output, or a row that a sink takes. Committables
/// are left out.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub struct OperatorOutput {
    pub operator: usize,
    /// The current key of the chain's head, if it has one.
    pub key: Option<String>,
    pub text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub struct OperatorUse {
    pub operator: usize,
    pub what: Influence,
}

/// A source of nondeterminism: a reason why the same records can produce different output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Influence {
    /// The user's code reads the clock, or a keyed processing-time timer or a time to live is set.
    Clock,
    /// The user's code draws a random number without a seed.
    Random,
    /// The user's code reads its subtask's index or attempt, or the parallelism.
    Subtask,
    /// Asynchronous calls, which are repeated after a restore.
    AsyncCalls,
    /// Operator state that a rescale redistributes, and that is not empty at a snapshot.
    ListState,
    /// Records are emitted in `snapshotState`. They are a part of the task's next answer.
    AfterBarrier,
    /// A map state on the heap is iterated, or a serializer creates a hash table.
    MapOrder,
    /// The user's code reads the watermark.
    Watermark,
}

/// A field of the user's function, or a static field that it uses.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct OperatorField {
    pub operator: usize,
    /// `Class.field`, or the name of a state.
    pub name: String,
    pub is_static: bool,
    pub text: String,
}

/// A table that the job has written, or a file whose name is not hidden.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct WrittenFile {
    pub path: String,
    /// The sink whose writer or committer has written it.
    pub sink: Option<usize>,
    /// The rows that its format's reader gives; `None` if no reader gives any.
    pub lines: Option<Vec<String>>,
    /// The exception of that reader.
    pub failure: Option<String>,
    /// Whether a commit has written it, or given it its name.
    pub is_committed: bool,
    pub is_table: bool,
}

/// The restore status of one state of an operator in an upgrade.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct StateMatch {
    /// Label of the operator.
    pub operator: String,
    pub state: String,
    pub status: RestoreStatus,
    /// Flink's id of the operator.
    pub id: String,
    /// Each key and each value as the job reads it.
    pub contents: Vec<String>,
    pub reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RestoreStatus {
    Kept,
    /// No operator of the new job has the id: Flink refuses the savepoint, unless told to skip it.
    Unclaimed,
    /// The new operator fails when it restores or reads the state.
    Incompatible,
    /// The new operator never registers the state.
    Unused,
    /// The new operator may register the state while it runs, but has not done so.
    Unknown,
    /// A state of the new job that starts empty.
    New,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct HostFailure {
    pub kind: HostFailureKind,
    /// Label of the operator, if one was running.
    pub operator: Option<String>,
    /// The name of the source or sink that the operator is a part of.
    pub connector: Option<String>,
    /// Place, value, rule and remedy, in a few lines.
    pub message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HostFailureKind {
    /// An exception, which fails the task as in Flink. All other kinds end the session.
    Exception,
    /// Flink refuses a script. The message is the root cause, after the name of its class.
    Refused(ScriptRefusal),
    /// A connection, a write outside of the run's folder, a process or a thread.
    Forbidden,
    /// A feature of Flink that the host does not cover.
    Unsupported,
    /// The JVM has ended, has not answered in time, or could not be started.
    Lost,
    /// The same requests got different answers.
    NotRepeatable,
    /// The host has a bug.
    Internal,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct ScriptRefusal {
    /// Number of the statement, from 1. It is 0 if the script has neither an insert nor a query.
    pub statement: usize,
    /// The line on which the statement begins, from 1.
    pub line: usize,
    pub phase: RefusalPhase,
    /// Whether the planner has failed, as with a `ClassCastException` or with code that does not
    /// compile. Otherwise the statement breaks a rule that Flink states.
    pub is_internal: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RefusalPhase {
    Parse,
    /// Validation, optimization or code generation.
    Plan,
}

impl HostFailure {
    pub(crate) fn new(kind: HostFailureKind, message: String) -> HostFailure {
        HostFailure { kind, operator: None, connector: None, message }
    }
}

impl std::fmt::Display for HostFailure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if let Some(operator) = &self.operator {
            write!(f, "{operator}: ")?;
        }
        f.write_str(&self.message)
    }
}
