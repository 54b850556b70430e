//! The description of a Flink job: what the user specifies, and the job graph that the JVM reports.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_multilang::Secrets;

use crate::stubs::HostedStub;

/// A jar and the way to call its `main`, or a script.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct JobSpec {
    /// Runs in place of a `main`. The class path then has only its functions and formats.
    pub script: Option<ScriptSpec>,
    /// Absolute paths: the job's jar, then further jars, or folders of jars or classes. A script
    /// in the place of the jar runs with its real connectors.
    pub class_path: Vec<String>,
    /// If absent, the class that the manifest names.
    pub class: Option<String>,
    pub arguments: Vec<String>,
    /// Number of the call of `execute`, from 1. If absent, `main` must make only one.
    pub execution: Option<u32>,
    /// Absolute path of the folder against which the job's relative paths are read.
    pub folder: String,
    /// Options of Flink, as in `config.yaml`.
    pub options: BTreeMap<String, String>,
    /// Maximum number of records to record from a source that is read once, at load time.
    pub max_records: u64,
    /// Names of sources and sinks that are replaced by stubs. Such a source reads lines that the
    /// user supplies, and such a sink only records its input.
    pub replaced: Vec<String>,
    /// Addresses (`host:port`) that the job may connect to, and folders that it may write in.
    pub allowed: Vec<String>,
    /// Absolute path of the statements that fill the embedded database.
    pub database: Option<String>,
    pub stubs: Vec<HostedStub>,
    /// The header or the field by which the stubs count a repeated request once.
    pub idempotency_key: Option<String>,
    /// Whether the user's classes report how they use their input, as a survey needs.
    pub is_watched: bool,
    /// The real values of the secret placeholders in the arguments and the options.
    #[serde(skip)]
    pub secrets: Secrets,
}

/// A Flink SQL script. Its inserts and queries run as one job.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct ScriptSpec {
    pub text: String,
    /// A [`ScriptTable::name`]. If present, the job has only the inserts into this table.
    pub sink: Option<String>,
}

/// The graph of a job. The names of its chains and sinks are unique, and consist of lower-case
/// letters, digits and `-`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct JobGraph {
    pub name: String,
    /// In topological order. Other types refer to chains and sinks by their index.
    pub chains: Vec<Chain>,
    pub sinks: Vec<JobSink>,
    /// `None` if the job enables no checkpoints.
    pub checkpoint_interval_ms: Option<u64>,
    #[serde(default)]
    pub watermark_interval_ms: i64,
    /// The options `restart-strategy.*` that the job sets.
    #[serde(default)]
    pub restart_options: BTreeMap<String, String>,
    /// Static fields that `main` has changed, as `Class.field`.
    pub set_in_main: Vec<String>,
    /// Settings of the job that have no effect here, each as a sentence.
    pub notes: Vec<String>,
    /// Conditions for the delivery guarantee that hold here but that the job does not configure,
    /// each as a clause.
    #[serde(default)]
    pub assumptions: Vec<String>,
    /// The tables that a script reads or writes.
    #[serde(default)]
    pub tables: Vec<ScriptTable>,
}

/// A table as Flink has resolved it. Its records have the form that the SQL engine reads.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct ScriptTable {
    /// Unique, and the topic of its records. As in the SQL engine, it is the declared name with `_`
    /// for special characters, and `-2` for a second table. The result of a query is `publish`.
    pub name: String,
    /// Without catalog and database.
    pub declared_name: String,
    pub columns: Vec<ScriptColumn>,
    /// Indexes of the columns of the primary key.
    pub key: Vec<usize>,
    /// Index of the event-time column, and the watermark's expression.
    pub watermark: Option<(usize, String)>,
    /// The option `connector`, or the type of the table's catalog. Empty if it has neither.
    pub connector: String,
    /// The format of the values, or its substitute.
    pub format: String,
    /// The options after `WITH`, without secrets.
    pub options: BTreeMap<String, String>,
    /// Whether a source has it among its [`JobSource::topics`]. Several sources can.
    pub is_streamed: bool,
    pub is_looked_up: bool,
    /// Whether a sink has it as its [`JobSink::table`]. Several sinks can.
    pub is_written: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct ScriptColumn {
    pub name: String,
    /// As in SQL: `DECIMAL(10, 2) NOT NULL`.
    pub data_type: String,
    /// The key of a metadata column.
    pub metadata: Option<String>,
    /// The expression of a computed column.
    pub expression: Option<String>,
    /// Whether an `INSERT` gives it a value.
    pub is_written: bool,
}

/// Operators that run in one task (Flink's `JobVertex`).
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Chain {
    pub name: String,
    pub parallelism: u16,
    pub max_parallelism: u16,
    /// Whether the job leaves the parallelism to the cluster, or sets it above 1.
    pub is_rescalable: bool,
    /// The head first, and each operator after the one that feeds it.
    pub operators: Vec<ChainedOperator>,
    /// The emitting chain of each input gate. A chain can occur twice.
    pub inputs: Vec<usize>,
    /// Present if `inputs` is empty.
    pub source: Option<JobSource>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct ChainedOperator {
    /// Flink's name, with the user's class if there is one: `Map (CountWords)`.
    pub label: String,
    /// Index of the operator that feeds this one; `None` for the head.
    pub fed_by: Option<usize>,
    pub is_keyed: bool,
    /// The part of the key's type whose hash differs between processes, as a sentence.
    pub unstable_key: Option<String>,
    /// Whether it makes asynchronous calls with a retry strategy.
    #[serde(default)]
    pub retries_calls: bool,
    /// Whether it is the compactor of a `FileSink`.
    #[serde(default)]
    pub compacts_files: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct JobSource {
    pub name: String,
    /// Topics whose records the user gives: those of a `KafkaSource`, the name of a replaced
    /// source, or a [`ScriptTable::name`]. Empty if the source was read once, as `VALUES` is.
    pub topics: Vec<String>,
    /// The elements of a source that was read once, as text. The JVM finds an element by its offset
    /// in a single partition.
    pub recorded: Vec<String>,
    /// Whether the source had more than [`JobSpec::max_records`].
    pub is_truncated: bool,
    /// Whether it starts at the latest offsets, or at automatically committed ones.
    #[serde(default)]
    pub has_moving_start: bool,
    /// Whether the source of a jar has no end on a cluster.
    #[serde(default)]
    pub is_endless: bool,
    /// Whether it is replaced, or is the user's own and was read once.
    #[serde(default)]
    pub is_stub: bool,
    /// Whether a task without a partition stays active and holds the watermark back, as in a
    /// `KafkaSource`.
    #[serde(default)]
    pub awaits_partitions: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct JobSink {
    pub name: String,
    pub chain: usize,
    /// Index of the operator that receives the rows.
    pub operator: usize,
    /// A script's sink is either a Kafka sink or captured.
    pub kind: JobSinkKind,
    /// In a script, the index in [`JobGraph::tables`].
    pub table: Option<usize>,
    /// Present for an exactly-once Kafka sink.
    pub transactions: Option<KafkaSinkTransactions>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct KafkaSinkTransactions {
    pub timeout_ms: u64,
    /// `None` if the connector makes the ids unique itself.
    pub id_prefix: Option<String>,
    /// The entries of `bootstrap.servers`.
    pub servers: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JobSinkKind {
    /// Not started: `collect`, a discarding sink, or one that the user has replaced.
    Captured,
    Printing,
    KafkaExactlyOnce,
    KafkaAtLeastOnce,
    KafkaNoGuarantee,
    /// Runs for real, without a commit.
    Writing,
    /// Runs for real, with its committer.
    Committing,
}
