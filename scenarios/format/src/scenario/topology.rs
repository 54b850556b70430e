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
    /// Sinks whose tuples transactionally replace or delete the row with their key. A transactional
    /// table of a script does this if it has a primary key.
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
    /// Number of the job to run from the script, counted from 1. Jobs with the same checkpoint,
    /// restart, state backend and parallelism settings run with it. With 0, all jobs run with the
    /// settings of the last one.
    #[setting(default, not_drawn = "a generated script has one set of settings")]
    pub job: Option<u16>,
    /// Facts that hold for all records of a script's table, such as "orders: never deleted".
    /// Generated rows respect them. `--fact` adds one.
    #[setting(default)]
    pub facts: Vec<String>,
    /// The planner and operators that run the script: "stormglass", or "flink" for those of your
    /// installation, with the settings of `jar`. `--flink` sets it.
    #[setting(default, not_drawn = "a generated job starts no subprocess")]
    pub engine: Option<ScriptEngine>,
    /// Flink release whose restrictions apply to the script: "1.20" or "2.3". Earlier releases use
    /// the rules of the next of these two. If absent, a script is accepted if either release
    /// accepts it.
    #[setting(default)]
    pub flink_version: Option<String>,
    /// Flink options that apply to the script unless it sets them, such as "table.exec.state.ttl" =
    /// "1h". `--flink-config` writes them.
    #[setting(default)]
    pub flink_options: BTreeMap<String, String>,
    /// Vertices by name, in place of code. `import flink` writes them for a running job.
    #[setting(default)]
    pub vertices: BTreeMap<String, Vertex>,
    /// Components by name: subprocesses in any language, Kafka spouts and sinks.
    #[setting(default)]
    pub components: BTreeMap<String, ComponentSpec>,
    /// Whether `components` extend the registered topology `name`. They replace its components of
    /// the same name.
    #[setting(default = false, structural)]
    pub extends: bool,
    /// Settings of all subprocesses.
    #[setting(default, not_drawn = "a generated job starts no subprocess")]
    #[serde(skip_serializing_if = "TopologySettings::is_absent")]
    pub storm: TopologySettings,
    /// Functions of the script that are written in Python, by name. `--functions` writes them.
    #[setting(default, not_drawn = "a generated job starts no subprocess")]
    pub functions: BTreeMap<String, FunctionSpec>,
    /// A Flink job written in Java. It implies the names, a topic for each source, the guarantee
    /// and a small cluster. Keys of the scenario override these. In `parallelism`, "*" stands for
    /// all operator chains that can be rescaled.
    #[setting(default, not_drawn = "a generated job starts no subprocess")]
    pub jar: Option<TopologySettings>,
}

/// The engine that plans and executes a SQL script.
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
    /// Whether the scenario makes a sink write by key: idempotently, or with upserts.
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

fn is_same(left: &TreeNode, right: &TreeNode) -> bool {
    let (SettingsTree::Table(left_entries), SettingsTree::Table(right_entries)) =
        (&left.tree, &right.tree)
    else {
        return left.to_string() == right.to_string();
    };
    let has_match = |entry: &TreeEntry| {
        right_entries
            .iter()
            .any(|right| right.key == entry.key && is_same(&right.value, &entry.value))
    };
    left_entries.len() == right_entries.len() && left_entries.iter().all(has_match)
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
