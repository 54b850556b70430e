//! The keys of a scenario that follow from the graph of its jar. They are appended to its text, so
//! that a case is read without the jar.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use stormglass_flink_host::graph::{JobGraph, JobSink};
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_flink_rules::options::table::RESTART_STRATEGY;
use stormglass_format::host::ALL_CHAINS;
use stormglass_format::problem::Diagnostic;
use stormglass_format::rate_for;
use stormglass_format::scenario::{
    InputSource, OperationSpec, STAND_IN_KEY, SourceText, first_topic, flink_version, parse_shipped,
};
use stormglass_sim::settings::{SettingsTree, SettingsValue, TreeNode, suggest};
use stormglass_sim::time::Span;
use stormglass_sql_plan::FlinkVersion;

use super::{JobTopic, load_all, release_of, stand_in, topics_of};
use crate::FlinkHost;
use crate::settings::JarSettings;

/// The cluster recovers quickly, so that a short input has room for several failures.
const CLUSTER: &str = r#"
    [cluster]
    workers = 2
    heartbeat-interval = "200ms"
    heartbeat-timeout = "1s"
    monitor-interval = "200ms"
    restart-delay = "200ms"
"#;
const ONE_CRASH: &str = r#"fault = [{ at = "35%..65%", crash = { who = "worker" } }]"#;

const CHECKPOINT_INTERVAL: Span = Span::secs(1);
/// Transaction timeout below which the job's own checkpoint interval is kept, if that is shorter.
const TIGHT_TIMEOUT: Span = Span::secs(10);
/// Time for which Flink, by default, waits for a lost machine.
const FLINK_HEARTBEAT_TIMEOUT: Span = Span::secs(50);

/// Number of records that is assumed for a topic without a file.
const USUAL_RECORDS: u64 = 1_000;
const KAFKA_PARTITIONS: u64 = 2;

/// Loads the jar that a text names, if any, and adds the keys that it implies.
pub(crate) fn add_keys(origin: SourceText, host: &FlinkHost) -> Result<SourceText, Diagnostic> {
    let find = |path: &str| origin.document().and_then(|tree| tree.find(path));
    let Some(jar) = find("topology.jar").filter(|_| !origin.has_keys_of_jar()) else {
        return Ok(origin);
    };
    let locate = |mistake| origin.locate_error(mistake);
    let jar = JarSettings::read(jar).map_err(locate)?;
    let operations = find("operation").map(Vec::<OperationSpec>::read).transpose();
    let jobs = load_all(&jar, &operations.map_err(locate)?.unwrap_or_default(), &origin, host)?;
    let graphs = Vec::from_iter(jobs.iter().map(|job| &job.graph));
    let implied = ImpliedKeys { origin: &origin, jar: &jar, graphs };
    let release = release_of(&jobs[0].flink);
    let Some(text) = origin.hosted_script() else {
        return origin.with_keys_of_jar(implied.all(flink_version(release).unwrap_or_default())?);
    };
    let mut keys = TreeNode::default();
    keys.set("topology.flink-version", release);
    if jar.varies {
        keys.set("draw", implied.draws());
    }
    if origin.with_keys_of_jar(keys.clone())?.script().is_none() {
        keys.set(STAND_IN_KEY, stand_in::script(text, &jobs[0].graph));
    }
    origin.with_keys_of_jar(keys)
}

pub(super) struct ImpliedKeys<'a> {
    pub(super) origin: &'a SourceText,
    pub(super) jar: &'a JarSettings,
    /// The job, and the one to which it is upgraded.
    pub(super) graphs: Vec<&'a JobGraph>,
}

impl ImpliedKeys<'_> {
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
            keys = keys.concat(parse_shipped(ONE_CRASH));
        }
        Ok(keys)
    }

    fn draws(&self) -> SettingsTree {
        let draws = [self.backends(), self.rescales(), self.buffers(), self.delays()];
        SettingsTree::List(draws.into_iter().flatten().collect())
    }

    /// Returns the shortest transaction timeout of the sinks.
    fn transaction_timeout(&self) -> Option<Span> {
        let own = self.graphs[0].checkpoint_interval_ms.map(Span::millis);
        let sinks = self.graphs.iter().flat_map(|graph| &graph.sinks);
        let timeouts = sinks.filter_map(|sink| Some(sink.transactions.as_ref()?.timeout_ms));
        // The diagnosis reports a timeout within the job's own interval.
        timeouts.min().map(Span::millis).filter(|timeout| own < Some(*timeout))
    }

    /// Returns a fault that outlasts the transactions, if an ordinary failover of Flink can.
    fn outage_of_kafka(&self) -> Option<TreeNode> {
        let timeout = self.transaction_timeout().filter(|it| *it < FLINK_HEARTBEAT_TIMEOUT)?;
        Some(parse_shipped(&format!(
            "on = {{ event = 'checkpoint-completed', nth = '2..3' }}
            chance = '35%'
            isolate = {{ who = 'receiver', for = '{}ms' }}",
            timeout.as_millis()
        )))
    }

    fn set_times(&self, keys: &mut TreeNode) {
        let own = self.graphs[0].checkpoint_interval_ms.map(Span::millis);
        let timeout = self.transaction_timeout();
        let tight = timeout.filter(|timeout| *timeout < TIGHT_TIMEOUT);
        let kept = tight.map(|timeout| own.unwrap_or(Span(timeout.0 / 2)));
        let interval = kept.map_or(CHECKPOINT_INTERVAL, |own| own.min(CHECKPOINT_INTERVAL));
        let is_off = own.is_none() && self.origin.has_flink_profile();
        keys.set("checkpoint.interval", if is_off { Span::ZERO } else { interval });
        if let Some(timeout) = timeout {
            keys.set("sink.transaction-timeout", timeout);
        }
    }

    /// Sets the job's own strategy if checkpoints are off, or the cluster has Flink's times.
    /// Otherwise the job always restarts, so that each fault tests its state.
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

    fn written(&self, path: &str) -> Option<&TreeNode> {
        self.origin.document()?.find(path)
    }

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
            let input = self.written("input").filter(|_| first_topic(topics.keys()) == Some(key));
            let mut tables = input.into_iter().chain(self.written(&format!("topics.{key}")));
            match tables.find_map(Self::count_records) {
                _ if topic.is_recorded() => *keys.child(key) = recorded_keys(topic),
                Some(records) => *keys.child(key) = topic_keys(records, self.partitions(topic)),
                None => _ = missing.insert(topic.name),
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
                "add{options}; each line of a file is the value of a record. The command `survey` \
             writes samples"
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

    /// Returns the draw of the delays at a restore. The rows of an upgrade, and the meaning of a
    /// script, need the clock of the cluster.
    fn delays(&self) -> Option<TreeNode> {
        let key = "topology.jar.restore-delay";
        let delays = ["none", "none", "watermark", "timers", "ttl"];
        let one_of = delays.map(|name| format!("{key} = '{name}'"));
        let is_one_jar = self.graphs.len() == 1 && self.origin.hosted_script().is_none();
        (is_one_jar && !self.origin.has_key(key)).then(|| draw_in_turn("restore-delay", &one_of))
    }

    /// Returns the draw that rescales every third seed. Its nine turns meet each of the backends.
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
        let down = match tasks {
            1 => format!("topology.parallelism.'{all}' = 2\n{}", rescale(1)),
            _ => rescale(tasks - 1),
        };
        let none = || "label = 'none'".to_string();
        let one_of = [rescale(tasks + 1), down, rescale(tasks + 2)].map(|it| [none(), none(), it]);
        Some(draw_in_turn("rescale", one_of.as_flattened()))
    }
}

fn topic_keys(records: u64, partitions: u64) -> TreeNode {
    let mut keys = TreeNode::default();
    keys.set("partitions", partitions);
    keys.set("rate", rate_for(records));
    keys
}

fn recorded_keys(topic: &JobTopic<'_>) -> TreeNode {
    let records = topic.source.recorded.len().max(1) as u64;
    let mut keys = topic_keys(records, 1);
    keys.set("rows.count", records);
    keys
}

fn draw_in_turn(name: &str, alternatives: &[String]) -> TreeNode {
    let one_of = alternatives.iter().map(|keys| parse_shipped(keys));
    let mut draw = TreeNode::default();
    draw.set("name", name);
    draw.set("in-turn", true);
    draw.set("one-of", SettingsTree::List(one_of.collect()));
    draw
}
