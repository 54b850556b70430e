//! Components and functions that are subprocesses, and the wiring between components.

use std::collections::BTreeMap;

use stormglass_api::topology::stream::DEFAULT_STREAM;
use stormglass_sim::settings::settings;
use stormglass_sim::units::Names;

use super::TopologySettings;

/// A component of `topology.components`. A spout reads the topic with its name, or else `input`. A
/// stream that nothing reads goes to the sink NAME-out, or NAME-STREAM.
#[settings]
#[derive(Clone, PartialEq, Debug)]
pub struct ComponentSpec {
    /// A "bolt" or a "spout" that speaks Storm's multilang protocol; a "kafka-spout", which emits
    /// topic, partition, offset, key and value; or a "sink".
    #[setting(default = ComponentRole::Bolt)]
    #[setting(structural)]
    #[setting(not_drawn = "a generated job starts no subprocess")]
    #[setting(values = "bolt|spout")]
    pub kind: ComponentRole,
    /// The executable and its arguments.
    #[setting(default, not_drawn = "a generated job starts no subprocess")]
    pub command: Vec<String>,
    /// Number of tasks. Each is a process.
    #[setting(default = 1)]
    pub tasks: u16,
    /// Fields of the default stream.
    #[setting(default, not_drawn = "a generated job starts no subprocess")]
    pub fields: Vec<String>,
    /// Fields of further streams, by name.
    #[setting(default, not_drawn = "a generated job starts no subprocess")]
    pub streams: BTreeMap<String, Vec<String>>,
    /// The streams that it reads.
    #[setting(default)]
    pub inputs: Vec<ComponentInput>,
    /// Fields that identify a row of the component's results. Only the last row of each key is
    /// compared.
    #[setting(default)]
    pub key: Vec<String>,
    /// Further environment variables of the subprocess.
    #[setting(default, not_drawn = "a generated job starts no subprocess")]
    pub env: BTreeMap<String, String>,
    /// Settings that override `topology.storm.conf`.
    #[setting(default)]
    #[serde(skip_serializing_if = "TopologySettings::is_absent")]
    pub conf: TopologySettings,
}

/// The kind of a component of `topology.components`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Names)]
#[names(what = "a kind of component", plural = "kinds")]
pub enum ComponentRole {
    /// A subprocess that receives tuples.
    Bolt,
    /// A subprocess that is asked for one tuple per record of its topic.
    Spout,
    /// Emits the records of its topic.
    KafkaSpout,
    /// Publishes each tuple at once.
    Sink,
}

impl ComponentRole {
    /// Whether the component runs as a multilang subprocess.
    pub const fn is_subprocess(self) -> bool {
        matches!(self, ComponentRole::Bolt | ComponentRole::Spout)
    }
    /// Whether the component is a source, which has no inputs.
    pub const fn is_spout(self) -> bool {
        matches!(self, ComponentRole::Spout | ComponentRole::KafkaSpout)
    }
}

/// A subscription to a stream.
#[settings]
#[derive(Clone, PartialEq, Debug)]
pub struct ComponentInput {
    /// The emitting component.
    pub from: String,
    /// Name of the stream.
    #[setting(default = DEFAULT_STREAM.to_string())]
    pub stream: String,
    /// One of "shuffle", "fields", "all", "global", "direct", "local-or-shuffle", "none" and
    /// "partial-key".
    #[setting(default = StormGrouping::Shuffle)]
    #[setting(not_drawn = "it needs a subprocess that names the task")]
    #[setting(values = "direct")]
    pub grouping: StormGrouping,
    /// The fields of "fields" and "partial-key".
    #[setting(default)]
    pub fields: Vec<String>,
}

/// A Storm stream grouping, which distributes the tuples of a stream over a component's tasks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Names)]
#[names(what = "a grouping", plural = "groupings")]
pub enum StormGrouping {
    /// Round robin.
    Shuffle,
    /// By the hash of fields.
    Fields,
    /// To every task.
    All,
    /// To the first task.
    Global,
    /// To the task that the emitter names.
    Direct,
    /// Round robin within the worker, if it has a target.
    LocalOrShuffle,
    /// To a random task.
    None,
    /// To one of two tasks for each key.
    PartialKey,
}

/// A function of a script that is written in Python.
#[settings]
#[derive(Clone, PartialEq, Debug)]
pub struct FunctionSpec {
    /// The Python file, relative to the scenario.
    pub file: String,
    /// SQL type of the result. That of a table function is `ARRAY<ROW<...>>`.
    pub returns: String,
}
