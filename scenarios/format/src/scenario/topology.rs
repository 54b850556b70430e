//! Choice of the topology and its parallelism.

use std::collections::BTreeMap;

use stormglass_api::topology::Delivery;
use stormglass_sim::serde_as_tree;
use stormglass_sim::settings::{
    SettingsError, SettingsTree, TreeEntry, TreeForm, TreeNode, settings,
};
use stormglass_sim::time::Span;
use stormglass_sim::units::Names;

use super::topology::component::{ComponentSpec, FunctionSpec};
use super::topology::vertex::Vertex;

pub(super) mod component;
pub(super) mod vertex;

/// The topology to run, and its parallelism.
#[settings]
#[derive(Clone, PartialEq, Debug)]
pub struct TopologyChoice {
    /// Name of the topology: "word-count", "flight-delays", or one of your own. With `sql` or
    /// `vertices`, any name.
    pub name: String,
    /// Settings that the topology defines itself.
    #[setting(default)]
    #[serde(skip_serializing_if = "TopologySettings::is_absent")]
    pub settings: TopologySettings,
    /// Number of tasks by component. Other components keep the number that the topology sets.
    #[setting(default)]
    pub parallelism: BTreeMap<String, u16>,
    /// Number of threads by component, until a `rebalance`. Other components have one per task.
    #[setting(default)]
    pub executors: BTreeMap<String, u16>,
    /// CPU time per tuple, by component. Other components keep the time that the topology sets.
    #[setting(default)]
    pub cpu: BTreeMap<String, Span>,
    /// CPU time for which a snapshot blocks each task, by component.
    #[setting(default)]
    pub snapshot_cpu: BTreeMap<String, Span>,
    /// Delivery mode by sink. Other sinks keep the mode that the topology sets.
    #[setting(default)]
    pub sinks: BTreeMap<String, Delivery>,
    /// Sinks whose tuples replace or delete the row of their key, in transactions. A transactional
    /// table of a script does so if it has a primary key.
    #[setting(default)]
    pub upserts: Vec<String>,
    /// Service by component: the one that a sink writes to, or in which a bolt looks up rows.
    /// Other components use the service that the topology names, or the default one.
    #[setting(default)]
    pub services: BTreeMap<String, String>,
    /// Number of key groups. If absent, the number that the topology sets.
    #[setting(default, range = 1..)]
    pub max_parallelism: Option<u16>,
    /// SQL script that declares tables and ends with a query, which becomes the topology. Each
    /// table is a spout that reads lines of comma-separated values, and the sink is called
    /// `publish`.
    #[setting(default)]
    pub sql: Option<String>,
    /// The query, if `sql` only declares tables.
    #[setting(default)]
    pub query: Option<String>,
    /// File with a whole Flink SQL script, relative to the scenario. The script implies the names,
    /// a topic for each table that it reads, the sinks with their services, the guarantee and the
    /// settings of checkpoints. Keys of the scenario override these.
    #[setting(default)]
    pub script: Option<String>,
    /// Number of a job of the script, from 1. It runs with the jobs that have its checkpoints,
    /// restarts, state backend and parallelism. With 0, all run with the settings of the last.
    #[setting(default, not_drawn = "a generated script has one set of settings")]
    pub job: Option<u16>,
    /// Statements that hold for all records of a table of the script, such as "orders: never
    /// deleted". Generated rows keep to them. `--fact` adds one.
    #[setting(default, not_drawn = "a generated job takes any rows")]
    pub facts: Vec<String>,
    /// The planner and operators that run the script: "stormglass", or "flink" for those of your
    /// installation, with the settings of `jar`. `--flink` sets it.
    #[setting(default, not_drawn = "a generated job starts no program")]
    pub engine: Option<ScriptEngine>,
    /// Release of Flink whose refusals apply to the script: "1.20" or "2.3". An earlier one has
    /// the rules of the next. If absent, a script that either of them takes is accepted.
    #[setting(default)]
    pub flink_version: Option<String>,
    /// Options of Flink that apply to the script unless it sets them, such as
    /// "table.exec.state.ttl" = "1h". `--flink-config` writes them.
    #[setting(default)]
    pub flink_options: BTreeMap<String, String>,
    /// Vertices by name, in place of code. `import flink` writes them for a running job.
    #[setting(default)]
    pub vertices: BTreeMap<String, Vertex>,
    /// Components by name: programs in any language, Kafka spouts and sinks.
    #[setting(default)]
    pub components: BTreeMap<String, ComponentSpec>,
    /// Whether `components` are added to the topology `name`, and replace those with their names.
    #[setting(default = false, structural)]
    pub extends: bool,
    /// Settings of all programs.
    #[setting(default, not_drawn = "a generated job starts no program")]
    #[serde(skip_serializing_if = "TopologySettings::is_absent")]
    pub storm: TopologySettings,
    /// Functions of the script that are written in Python, by name. `--functions` writes them.
    #[setting(default, not_drawn = "a generated job starts no program")]
    pub functions: BTreeMap<String, FunctionSpec>,
    /// A Java job of Flink. It implies the names, a topic for each source, the guarantee and a
    /// small cluster. Keys of the scenario override these. In `parallelism`, "*" stands for all
    /// chains that can be rescaled.
    #[setting(default, not_drawn = "a generated job starts no program")]
    pub jar: Option<TopologySettings>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Names)]
#[names(what = "an engine", plural = "engines")]
pub enum ScriptEngine {
    /// The built-in SQL engine, which needs no Java.
    Stormglass,
    /// An installation of Flink, hosted by a JVM.
    Flink,
}

/// The part of a job that a host executes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Hosting {
    /// The job is Rust code, or SQL on the built-in engine.
    None,
    /// Some spouts, bolts or SQL functions are subprocesses.
    Subprocesses,
    /// Another engine plans and executes the SQL script.
    Script,
    /// The user's compiled code defines and executes all operators.
    Job,
}

impl Hosting {
    /// Whether the host executes all operators, so that none is built in.
    pub fn is_complete(self) -> bool {
        matches!(self, Hosting::Script | Hosting::Job)
    }
}

impl TopologyChoice {
    /// Whether the scenario makes a sink write rows under keys.
    pub fn writes_by_key(&self, sink: &str) -> bool {
        self.sinks.get(sink) == Some(&Delivery::Idempotent)
            || self.upserts.iter().any(|name| name == sink)
    }
}

/// Unparsed settings of a registered topology or a host, which reads this table. Equality ignores
/// source locations and the order of keys.
#[derive(Clone, Debug, Default)]
pub struct TopologySettings(pub TreeNode);

impl PartialEq for TopologySettings {
    fn eq(&self, other: &Self) -> bool {
        is_same(&self.0, &other.0)
    }
}

fn is_same(one: &TreeNode, other: &TreeNode) -> bool {
    let (SettingsTree::Table(ours), SettingsTree::Table(theirs)) = (&one.tree, &other.tree) else {
        return one.to_string() == other.to_string();
    };
    let has_match = |entry: &TreeEntry| {
        theirs.iter().any(|other| other.key == entry.key && is_same(&other.value, &entry.value))
    };
    ours.len() == theirs.len() && ours.iter().all(has_match)
}
impl Eq for TopologySettings {}

impl TopologySettings {
    /// Whether no key is set.
    pub fn is_absent(&self) -> bool {
        self.0.entries().is_empty()
    }
}

impl TreeForm for TopologySettings {
    fn read_tree(from: &TreeNode) -> Result<Self, SettingsError> {
        from.as_table().map(|_| TopologySettings(from.clone()))
    }
    fn write_tree(&self) -> TreeNode {
        self.0.clone()
    }
}
serde_as_tree!(TopologySettings, schema = TreeNode::json_schema);
