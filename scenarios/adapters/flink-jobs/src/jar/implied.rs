//! Derives scenario keys from the job graph of a jar. They are appended to the scenario's text, so
//! that a case can be read without the jar.
//!
//! The derived keys are defaults, which the user's own keys override. A *draw* is a list of
//! alternative settings, of which each seed uses one. Draws are added only if `topology.jar.varies`
//! is set, as in a campaign.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use stormglass_flink_host::graph::{JobGraph, JobSink};
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_flink_rules::options::table::RESTART_STRATEGY;
use stormglass_format::host::ALL_CHAINS;
use stormglass_format::problem::Diagnostic;
use stormglass_format::rate_for;
use stormglass_format::scenario::{
    InputSource, OperationSpec, STUB_KEY, SourceText, first_topic, flink_version, parse_shipped,
};
use stormglass_sim::settings::{SettingsTree, SettingsValue, TreeNode, suggest};
use stormglass_sim::time::Span;
use stormglass_sql_plan::FlinkVersion;

use super::{JobTopic, load_all, release_of, stub, topics_of};
use crate::FlinkHost;
use crate::settings::JarSettings;

/// Cluster settings with fast recovery, so that several failures fit into a short input.
const CLUSTER: &str = r#"
    [cluster]
    workers = 2
    heartbeat-interval = "200ms"
    heartbeat-timeout = "1s"
    monitor-interval = "200ms"
    restart-delay = "200ms"
"#;
/// The fault plan for a jar that is run without a scenario file.
const ONE_CRASH: &str = r#"fault = [{ at = "35%..65%", crash = { who = "worker" } }]"#;

/// The checkpoint interval that normally replaces the job's own.
const CHECKPOINT_INTERVAL: Span = Span::secs(1);
/// With a transaction timeout below this, the checkpoint interval may be shorter than
/// `CHECKPOINT_INTERVAL`; see `set_times`.
const TIGHT_TIMEOUT: Span = Span::secs(10);
/// Flink's default `heartbeat.timeout` (`HeartbeatManagerOptions` of Flink 1.20 and 2.3): how long
/// it waits for a lost machine.
const FLINK_HEARTBEAT_TIMEOUT: Span = Span::secs(50);

/// Number of records that is assumed for a topic without a file.
const USUAL_RECORDS: u64 = 1_000;
const KAFKA_PARTITIONS: u64 = 2;

/// Loads the jar that a scenario names, and adds the keys that it implies. Returns the scenario
/// unchanged if it names no jar or already has these keys.
pub(crate) fn add_keys(origin: SourceText, host: &FlinkHost) -> Result<SourceText, Diagnostic> {
    let find = |path: &str| origin.document().and_then(|tree| tree.find(path));
    let Some(jar) = find("topology.jar").filter(|_| !origin.has_keys_of_jar()) else {
        return Ok(origin);
    };
    let locate = |error| origin.locate_error(error);
    let jar = JarSettings::read(jar).map_err(locate)?;
    let operations = find("operation").map(Vec::<OperationSpec>::read).transpose();
    let jobs = load_all(&jar, &operations.map_err(locate)?.unwrap_or_default(), &origin, host)?;
    let graphs = Vec::from_iter(jobs.iter().map(|job| &job.graph));
    let implied = ImpliedKeys { origin: &origin, jar: &jar, graphs };
    let release = release_of(&jobs[0].flink);
    let keys = match origin.hosted_script() {
        None => implied.all(flink_version(release).unwrap_or_default())?,
        Some(script) => implied.for_script(script, release)?,
    };
    origin.with_keys_of_jar(keys)
}

/// The inputs from which the keys are derived.
pub(super) struct ImpliedKeys<'a> {
    pub(super) origin: &'a SourceText,
    pub(super) jar: &'a JarSettings,
    /// The graph of the job, followed by those of the jobs to which it is upgraded.
    pub(super) graphs: Vec<&'a JobGraph>,
}

impl ImpliedKeys<'_> {
    /// Returns all keys for a user's jar: cluster, topics, guarantee, checkpoints and faults.
    pub(super) fn all(&self, version: FlinkVersion) -> Result<TreeNode, Diagnostic> {
        let mut keys = parse_shipped(CLUSTER);
        let name = Path::new(&self.jar.file).file_stem().unwrap_or_default().to_string_lossy();
        keys.set("name", &*name);
        keys.set("topology.name", &*name);
        keys.set("topics", self.topics()?);
        let mut sinks = self.graphs.iter().flat_map(|graph| &graph.sinks);
        if sinks.any(JobSink::is_at_least_once) {
            keys.set("guarantee", "at-least-once");
        }
        self.set_times(&mut keys);
        self.set_restart_strategy(&mut keys)?;
        keys.set("checkpoint.timer", FlinkOptions::new(version).checkpoint_timer());
        if self.jar.varies {
            keys.set("draw", self.draws());
            keys = keys.concat(parse_shipped(include_str!("faults.toml")));
            if let SettingsTree::List(faults) = &mut keys.child("fault").tree {
                faults.extend(self.outage_of_kafka());
            }
        } else if self.origin.source() == self.jar.file {
            // The scenario is named after the jar, so the user ran the jar without a scenario file.
            keys = keys.concat(parse_shipped(ONE_CRASH));
        }
        Ok(keys)
    }

    /// Returns the keys for a SQL script that runs on Flink. If Stormglass cannot plan the script
    /// itself, they include a stub script that declares the same tables.
    fn for_script(&self, script: &str, release: &'static str) -> Result<TreeNode, Diagnostic> {
        let mut keys = TreeNode::default();
        keys.set("topology.flink-version", release);
        if self.jar.varies {
            keys.set("draw", self.draws());
        }
        if self.origin.with_keys_of_jar(keys.clone())?.script().is_none() {
            keys.set(STUB_KEY, stub::script(script, self.graphs[0]));
        }
        Ok(keys)
    }

    fn draws(&self) -> SettingsTree {
        let draws =
            [self.backends(), self.rescales(), self.buffers(), self.delays(), self.failed_calls()];
        SettingsTree::List(draws.into_iter().flatten().collect())
    }

    /// Returns the checkpoint interval that the job itself configures, if any.
    fn job_interval(&self) -> Option<Span> {
        self.graphs[0].checkpoint_interval_ms.map(Span::millis)
    }

    /// Returns the shortest transaction timeout of the sinks. Returns `None` if there is none, or
    /// if it does not exceed the job's own checkpoint interval, which the diagnosis reports
    /// instead.
    fn transaction_timeout(&self) -> Option<Span> {
        let job_interval = self.job_interval();
        let sinks = self.graphs.iter().flat_map(|graph| &graph.sinks);
        let timeouts = sinks.filter_map(|sink| Some(sink.transactions.as_ref()?.timeout_ms));
        let shortest = timeouts.min().map(Span::millis)?;
        job_interval.is_none_or(|interval| interval < shortest).then_some(shortest)
    }

    /// Returns a Kafka outage that lasts as long as the transaction timeout, but only if an
    /// ordinary Flink failover can take that long too.
    fn outage_of_kafka(&self) -> Option<TreeNode> {
        let timeout =
            self.transaction_timeout().filter(|timeout| *timeout < FLINK_HEARTBEAT_TIMEOUT)?;
        Some(parse_shipped(&format!(
            "on = {{ event = 'checkpoint-completed', nth = '2..3' }}
            chance = '35%'
            isolate = {{ who = 'sink-system', for = '{}ms' }}",
            timeout.as_millis()
        )))
    }

    /// Sets the checkpoint interval and the transaction timeout.
    fn set_times(&self, keys: &mut TreeNode) {
        let job_interval = self.job_interval();
        let timeout = self.transaction_timeout();
        let interval = match timeout {
            // A checkpoint must commit each transaction before it times out.
            Some(timeout) if timeout < TIGHT_TIMEOUT => {
                job_interval.unwrap_or(Span(timeout.0 / 2)).min(CHECKPOINT_INTERVAL)
            }
            _ => CHECKPOINT_INTERVAL,
        };
        // With Flink's defaults, a job that configures no interval takes no checkpoints.
        let is_off = job_interval.is_none() && self.origin.has_flink_profile();
        keys.set("checkpoint.interval", if is_off { Span::ZERO } else { interval });
        if let Some(timeout) = timeout {
            keys.set("sink.transaction-timeout", timeout);
        }
    }

    /// Sets the job's own restart strategy if checkpoints are off, or if the cluster uses Flink's
    /// timing. Otherwise the job always restarts, so that each fault tests its state.
    fn set_restart_strategy(&self, keys: &mut TreeNode) -> Result<(), Diagnostic> {
        let interval = self.written("checkpoint.interval").and_then(|node| Span::read(node).ok());
        let applies = interval == Some(Span::ZERO) || self.origin.has_flink_profile();
        if !applies || self.origin.has_key("restart-strategy") {
            return Ok(());
        }
        let mut options = FlinkOptions::default();
        for (key, text) in &self.graphs[0].restart_options {
            options.set(key, text).map_err(|remedy| {
                let message = format!("the job's option `{key}` cannot be `{text}`");
                Diagnostic::new(self.origin.source(), message).help(remedy)
            })?;
        }
        if options.get(RESTART_STRATEGY).is_some() {
            keys.set("restart-strategy", options.restart_strategy(true));
        }
        Ok(())
    }

    /// Returns the value at `path` in the scenario, before the jar's keys are added.
    fn written(&self, path: &str) -> Option<&TreeNode> {
        self.origin.document()?.find(path)
    }

    /// Returns the settings of each topic that the job reads. Fails if the scenario describes
    /// another topic, or supplies no records for one of these.
    fn topics(&self) -> Result<TreeNode, Diagnostic> {
        let topics = self.graphs.iter().flat_map(|graph| topics_of(graph));
        let topics = BTreeMap::from_iter(topics.map(|topic| (topic.key(), topic)));
        let mut given = self.written("topics").into_iter().flat_map(TreeNode::entries);
        if let Some(unknown) = given.find(|entry| !topics.contains_key(&entry.key)) {
            let message = format!("the job reads no topic `{}`", unknown.key);
            let help = suggest(&unknown.key, topics.keys().map(String::as_str), "topics");
            let path = format!("topics.{}", unknown.key);
            return Err(self.origin.error_at_key(&path, message).help(help));
        }
        let (mut keys, mut missing) = (TreeNode::default(), BTreeSet::new());
        for (key, topic) in &topics {
            // The records of the first topic may also be given in the scenario's `input`.
            let input = self.written("input").filter(|_| first_topic(topics.keys()) == Some(key));
            let mut tables = input.into_iter().chain(self.written(&format!("topics.{key}")));
            let records = tables.find_map(Self::count_records);
            if topic.is_recorded() {
                *keys.child(key) = recorded_keys(topic);
            } else if let Some(records) = records {
                *keys.child(key) = topic_keys(records, self.partitions(topic));
            } else {
                missing.insert(topic.name);
            }
        }
        if missing.is_empty() { Ok(keys) } else { Err(self.lacks_records(&missing)) }
    }

    /// Returns the number of records in a topic as it is written; `None` if it has no source.
    fn count_records(topic: &TreeNode) -> Option<u64> {
        let source = InputSource::NAMES.iter().find_map(|name| topic.find(name))?;
        let limits = ["count", "limit"].map(|key| u64::read(source.find(key)?).ok());
        Some(limits.into_iter().flatten().min().unwrap_or(USUAL_RECORDS))
    }

    fn partitions(&self, topic: &JobTopic<'_>) -> u64 {
        if self.jar.replace.contains(&topic.source.name) { 1 } else { KAFKA_PARTITIONS }
    }

    fn lacks_records(&self, topics: &BTreeSet<&str>) -> Diagnostic {
        let names = Vec::from_iter(topics.iter().map(|name| format!("`{name}`"))).join(", ");
        let options = String::from_iter(topics.iter().map(|name| format!(" --input {name}=FILE")));
        Diagnostic::new(self.origin.source(), format!("the job needs the records of {names}")).help(
            format!(
                "add{options}; each line of a file is the value of a record. The command `import \
                 jar` writes samples"
            ),
        )
    }

    /// Returns the draw that gives RocksDB to every fourth seed.
    fn backends(&self) -> Option<TreeNode> {
        let backends = ["heap", "rocksdb", "heap", "heap"];
        let one_of = backends.map(|name| format!("topology.jar.backend = '{name}'"));
        let is_chosen = self.origin.as_written().has_key("topology.jar.backend");
        (!is_chosen).then(|| draw_in_turn("backend", &one_of))
    }

    /// Returns the draw that gives Flink's default to six of seven seeds.
    fn buffers(&self) -> Option<TreeNode> {
        let key = "topology.jar.buffer-timeout";
        let one_of = [100, 100, 100, 25, 100, 100, 100].map(|ms| format!("{key} = '{ms}ms'"));
        (!self.origin.has_key(key)).then(|| draw_in_turn("buffer-timeout", &one_of))
    }

    /// Returns the draw of the restore delay. There is none for an upgrade or a script, whose
    /// expected rows need the cluster's clock.
    fn delays(&self) -> Option<TreeNode> {
        let key = "topology.jar.restore-delay";
        let delays = ["none", "none", "watermark", "timers", "ttl"];
        let one_of = delays.map(|name| format!("{key} = '{name}'"));
        self.may_draw(key).then(|| draw_in_turn("restore-delay", &one_of))
    }

    /// Returns the draw of the failed call. Its 11 alternatives meet each of the other draws.
    fn failed_calls(&self) -> Option<TreeNode> {
        let key = "topology.jar.failed-call";
        let failures =
            "none fail lose-answer none break-handle hang none fail hang lose-answer none";
        let one_of = Vec::from_iter(failures.split(' ').map(|name| format!("{key} = '{name}'")));
        self.may_draw(key).then(|| draw_in_turn("failed-call", &one_of))
    }

    /// Whether the job is a single jar, and the scenario leaves this key open.
    fn may_draw(&self, key: &str) -> bool {
        self.graphs.len() == 1 && self.origin.hosted_script().is_none() && !self.origin.has_key(key)
    }

    /// Returns the draw that rescales every third seed. With nine alternatives, each is combined
    /// with each state backend.
    fn rescales(&self) -> Option<TreeNode> {
        let decided = ["operation", "rescaled-from", "topology.parallelism"];
        if decided.iter().any(|key| self.origin.has_key(key)) {
            return None;
        }
        let chains = self.graphs[0].chains.iter().filter(|chain| chain.is_rescalable);
        let tasks = u32::from(chains.map(|chain| chain.parallelism).max()?);
        let all = ALL_CHAINS;
        let rescale = |to: u32| {
            format!(
                "label = 'to {to}'
                operation = [{{ at = '25%..50%', upgrade.parallelism.'{all}' = {to} }}]"
            )
        };
        // A job with one task cannot scale down, so it starts with two.
        let down = match tasks {
            1 => format!("topology.parallelism.'{all}' = 2\n{}", rescale(1)),
            _ => rescale(tasks - 1),
        };
        let none = || "label = 'none'".to_string();
        let one_of =
            [rescale(tasks + 1), down, rescale(tasks + 2)].map(|action| [none(), none(), action]);
        Some(draw_in_turn("rescale", one_of.as_flattened()))
    }
}

fn topic_keys(records: u64, partitions: u64) -> TreeNode {
    let mut keys = TreeNode::default();
    keys.set("partitions", partitions);
    keys.set("rate", rate_for(records));
    keys
}

/// Returns the keys for a source other than Kafka, whose elements were recorded when the job was
/// loaded.
fn recorded_keys(topic: &JobTopic<'_>) -> TreeNode {
    let records = topic.source.recorded.len().max(1) as u64;
    let mut keys = topic_keys(records, 1);
    keys.set("rows.count", records);
    keys
}

/// Returns a draw whose alternatives consecutive seeds use in turn.
fn draw_in_turn(name: &str, alternatives: &[String]) -> TreeNode {
    let one_of = alternatives.iter().map(|keys| parse_shipped(keys));
    let mut draw = TreeNode::default();
    draw.set("name", name);
    draw.set("in-turn", true);
    draw.set("one-of", SettingsTree::List(one_of.collect()));
    draw
}
