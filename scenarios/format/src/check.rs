//! Reads a scenario, and checks what must hold between its values.
//!
//! In reading order: this file (counts, sizes and durations), `control` (Raft, clocks, failure
//! detector), `recovery` (mechanism, barriers, guarantee), `restart`, `input`, `fault` with
//! `action`, `target` and `trigger`, `chaos`, `operation`; `alternative` (every combination that a
//! seed may draw) and `topology` (what a scenario says of its components).

use stormglass_sim::time::Span;

use crate::problem::{Problem, Wrong, positive, wrong};
use crate::scenario::{
    ActionKind, FaultSpec, InputSource, KeyedStateSettings, Medium, Scenario, SourceText,
    StateBackend,
};
use crate::units::{Bandwidth, Share, Size, Text};

mod action;
mod aggregates;
mod alternative;
mod chaos;
mod control;
mod database;
mod fault;
mod files;
mod input;
mod operation;
mod plan;
mod queue;
mod recovery;
mod restart;
mod table;
mod target;
mod topology;
mod trigger;
mod wire;

impl Scenario {
    /// Reads a scenario from TOML.
    ///
    /// # Errors
    /// The first mistake, with its place in `source_name`.
    pub fn parse(text: &str, source_name: &str) -> Result<Scenario, Problem> {
        Scenario::parse_with(text, source_name, &[] as &[&str])
    }

    /// Reads a scenario from TOML after changing some of its keys: each setting is
    /// `key.path=value`, where a value that is no TOML is taken as a string
    /// (`checkpoint.interval=5s`), and faults are numbered from 1 (`fault.2.at=50%`).
    ///
    /// # Errors
    /// The first mistake, with its place in `source_name` or in the setting.
    pub fn parse_with(
        text: &str,
        source_name: &str,
        settings: &[impl AsRef<str>],
    ) -> Result<Scenario, Problem> {
        let scenario = Scenario::of(SourceText::read(text, source_name, settings)?)?;
        scenario.check_values()?;
        scenario.check_draws()?;
        Ok(scenario)
    }

    /// The same scenario with one key set, as [`Scenario::parse_with`] does. It reads the text
    /// again, so call it before you change fields.
    ///
    /// # Errors
    /// If the setting or what follows from it is a mistake, or if the scenario was built in Rust
    /// (set the field instead).
    pub fn set(&self, setting: &str) -> Result<Scenario, Problem> {
        let Some((text, settings)) = self.origin.written() else {
            let message = "a scenario built in Rust has no keys to set: change its fields";
            return Err(Problem::new("", message));
        };
        let settings: Vec<&str> = settings.iter().map(String::as_str).chain([setting]).collect();
        Scenario::parse_with(text, self.origin.source(), &settings)
    }

    /// Checks what must hold between the values; a parsed scenario has been checked.
    ///
    /// # Errors
    /// The first mistake.
    pub fn check(&self) -> Result<(), Problem> {
        self.check_values()?;
        self.check_unchanged()
    }

    fn check_values(&self) -> Result<(), Problem> {
        all(self).map_err(|wrong| self.origin.wrong(wrong))
    }
}

/// Maximum number of brokers.
const MOST_BROKERS: u16 = 7;

fn all(scenario: &Scenario) -> Result<(), Wrong> {
    counts(scenario)?;
    start(scenario)?;
    stores(scenario)?;
    spans(scenario)?;
    checkpoints(scenario)?;
    input::check(&scenario.input).map_err(|wrong| wrong.under("input"))?;
    topics(scenario)?;
    queue::check(scenario)?;
    table::check(scenario)?;
    files::check(scenario)?;
    database::check(scenario)?;
    wire::check(scenario)?;
    brokers(scenario)?;
    if scenario.state.incremental && scenario.state.backend == StateBackend::Memory {
        let message = "the backend `memory` does not support incremental checkpoints";
        return wrong("state.incremental", message, "choose `file`, `log` or `embedded`");
    }
    remote_state(scenario)?;
    control::check(scenario)?;
    recovery::check(scenario)?;
    scenario.restart_strategy.as_ref().map_or(Ok(()), restart::check)?;
    let storm = scenario.phases.storm;
    if storm.max > Share::percent(100) || storm.min >= storm.max {
        let message = "faults must stop after they start, and at 100% at the latest";
        return wrong("phases.storm", message, "write a range such as \"20%..80%\"");
    }
    for (number, fault) in (1..).zip(&scenario.faults) {
        let at = |wrong: Wrong| wrong.under(&format!("fault.{number}"));
        self::fault::check(scenario, fault).map_err(at)?;
    }
    for (number, spec) in (1..).zip(&scenario.chaos) {
        let at = |wrong: Wrong| wrong.under(&format!("chaos.{number}"));
        chaos::check(&scenario.cluster, spec).map_err(at)?;
    }
    operation::check(scenario)
}

/// What concerns the rows that a task has of remote state.
fn remote_state(scenario: &Scenario) -> Result<(), Wrong> {
    let (state, default) = (&scenario.state, KeyedStateSettings::default());
    let is_remote = state.backend == StateBackend::Remote;
    if state.cache == Some(0) || state.in_flight == 0 {
        let path = if state.in_flight == 0 { "state.in-flight" } else { "state.cache" };
        return wrong(path, "a task needs room for at least 1 key", "");
    }
    if is_remote && state.incremental {
        let message = "with the backend `remote` every checkpoint is incremental";
        return wrong("state.incremental", message, "remove it");
    }
    let is_log = state.backend == StateBackend::Log && scenario.recovery.takes_checkpoints();
    let path = match (state.cache.is_some(), state.in_flight != default.in_flight) {
        (true, _) if !is_remote && !is_log => "state.cache",
        (_, true) if !is_remote => "state.in-flight",
        _ => return Ok(()),
    };
    let message = format!("no effect with the backend `{}`", state.backend.name());
    wrong(path, message, "set state.backend = \"remote\", or remove it")
}

/// What several brokers cannot do.
fn brokers(scenario: &Scenario) -> Result<(), Wrong> {
    let brokers = scenario.cluster.brokers;
    if brokers == 1 {
        return Ok(());
    }
    if brokers > MOST_BROKERS {
        let help = format!("write at most {MOST_BROKERS}: each has a copy of the input");
        return wrong("cluster.brokers", format!("{brokers} brokers are too many"), help);
    }
    if scenario.recovery.acks() {
        let help = "remove it, or set recovery = \"checkpoints\"";
        let message = "with acking, one broker keeps the positions of sources";
        return wrong("cluster.brokers", message, help);
    }
    let one =
        |fault: &FaultSpec| matches!(fault.action.kind(), ActionKind::Rewind | ActionKind::Trim);
    if let Some(at) = scenario.faults.iter().position(one) {
        let message = "this fault needs the input on a single broker";
        return wrong(format!("fault.{}", at + 1), message, "remove it, or `cluster.brokers`");
    }
    Ok(())
}

/// The further topics, and what they share with the input.
fn topics(scenario: &Scenario) -> Result<(), Wrong> {
    let mut partitions = u32::from(scenario.input.partitions);
    for (name, topic) in &scenario.topics {
        let at = |wrong: Wrong| wrong.under(&format!("topics.{name}"));
        input::check(topic).map_err(at)?;
        partitions += u32::from(topic.partitions);
        let of_all = [
            ("endless", topic.endless),
            ("medium", topic.medium != Medium::Topic),
            ("retention", topic.retention.is_some()),
        ];
        if let Some((key, _)) = of_all.iter().find(|(_, set)| *set) {
            let help = format!("write `input.{key}`: it holds for all topics");
            return wrong(*key, format!("`{key}` cannot be set for one topic"), help).map_err(at);
        }
        if let InputSource::Topic { .. } = topic.source {
            let help = "write it as `input`, and the other source here";
            let message = "only `input` can read what another scenario publishes";
            return wrong("topic", message, help).map_err(at);
        }
        if name == "input" {
            let help = "give it another name";
            return wrong("", "`input` is the name of the first topic", help).map_err(at);
        }
    }
    if partitions > u32::from(u16::MAX) {
        let message = format!("{partitions} partitions are too many");
        return wrong("topics", message, format!("the topics may have {} in all", u16::MAX));
    }
    if scenario.input.medium != Medium::Topic && scenario.input.retention.is_some() {
        let help = "remove `retention`, or `medium`";
        return wrong("input.retention", "only a topic of the broker has a retention", help);
    }
    Ok(())
}

fn counts(scenario: &Scenario) -> Result<(), Wrong> {
    let Scenario { cluster, checkpoint, store, flow, .. } = scenario;
    let key_groups = scenario.topology.max_parallelism.unwrap_or(1);
    let (kept, concurrent) = (checkpoint.retained, checkpoint.max_concurrent);
    let counts: [(&str, u64, &str); 16] = [
        ("topology.max-parallelism", key_groups.into(), "a topology needs at least 1 key group"),
        ("cluster.workers", cluster.workers.into(), "a cluster needs at least 1 worker"),
        ("cluster.slots", cluster.slots.into(), "a machine needs at least 1 slot"),
        ("cluster.cores", cluster.cores.into(), "a machine needs at least 1 core"),
        ("cluster.racks", cluster.racks.into(), "`cluster.racks` must be at least 1"),
        ("cluster.zones", cluster.zones.into(), "`cluster.zones` must be at least 1"),
        ("checkpoint.retained", kept.into(), "at least 1 checkpoint must be kept to restore from"),
        (
            "checkpoint.max-concurrent",
            concurrent.into(),
            "at least 1 checkpoint must be allowed to be under way",
        ),
        ("cluster.stores", cluster.stores.into(), "a cluster needs at least 1 store"),
        ("cluster.brokers", cluster.brokers.into(), "a cluster needs at least 1 broker"),
        ("store.replication", store.replication.into(), "a file needs at least 1 store"),
        ("store.packet", store.packet.0, "a packet needs at least 1 byte"),
        ("flow.batch", flow.batch.into(), "a batch needs room for at least 1 tuple"),
        ("flow.credits", flow.credits.into(), "a channel needs at least 1 credit"),
        ("flow.fetch", flow.fetch.into(), "a source must fetch at least 1 record"),
        ("disk.bandwidth", scenario.disk.bandwidth.0, "a disk needs some bandwidth"),
    ];
    if let Some((path, _, message)) = counts.iter().find(|(_, count, _)| *count == 0) {
        return wrong(*path, *message, "");
    }
    let most: [(&str, u64, u64); 4] = [
        ("cluster.workers", cluster.workers.into(), 10_000),
        ("cluster.clients", cluster.clients.into(), 10_000),
        ("cluster.slots", cluster.slots.into(), 1_000),
        ("cluster.cores", cluster.cores.into(), 1_000),
    ];
    if let Some((path, count, most)) = most.iter().find(|(_, count, most)| count > most) {
        return wrong(*path, format!("{count} are too many"), format!("write at most {most}"));
    }
    let (racks, zones) = (cluster.racks, cluster.zones);
    if zones > racks {
        let message = format!("{zones} zones need at least {zones} racks; there are {racks}");
        return wrong("cluster.zones", message, "raise `cluster.racks`");
    }
    let network = &scenario.network;
    for (path, bandwidth) in [
        ("network.bandwidth", network.bandwidth),
        ("network.worker-bandwidth", network.worker_bandwidth),
    ] {
        if bandwidth == Some(Bandwidth(0)) {
            return wrong(path, "a link needs some bandwidth", "remove it for unlimited bandwidth");
        }
    }
    Ok(())
}

/// Maximum number of stores. Each is one bit in the set of a file's holders.
const MOST_STORES: u16 = 64;

/// Only a checkpoint can be restored by other numbers of tasks.
fn start(scenario: &Scenario) -> Result<(), Wrong> {
    if scenario.rescaled_from.is_empty() || scenario.recovery.takes_checkpoints() {
        return Ok(());
    }
    let message =
        format!("there is no savepoint to start from with \"{}\"", scenario.recovery.name());
    wrong("rescaled-from", message, "remove it, or write recovery = \"checkpoints\"")
}

fn stores(scenario: &Scenario) -> Result<(), Wrong> {
    let (stores, replication) = (scenario.cluster.stores, scenario.store.replication);
    if stores > MOST_STORES {
        let help = format!("at most {MOST_STORES} stores are supported");
        return wrong("cluster.stores", format!("{stores} stores are too many"), help);
    }
    if replication > stores {
        let message = format!("replication {replication} exceeds the number of stores ({stores})");
        return wrong("store.replication", message, "raise `cluster.stores`");
    }
    let Some(objects) = &scenario.store.objects else { return Ok(()) };
    if stores > 1 {
        let message = "an object store is a single service";
        return wrong("cluster.stores", message, "write 1, or remove `store.objects`");
    }
    positive(&[("store.objects.abandoned-after", objects.abandoned_after)], "60s")
}

/// Connections need some round trips to open.
const LEAST_PATIENCE: Span = Span::millis(100);
/// What the control plane sends must fit: it is dropped otherwise.
const LEAST_BUFFER: Size = Size(4 << 10);
/// Maximum loss of a network at all times.
const MOST_LOSS: Share = Share::percent(30);
/// What happens again and again does so no more often than this.
const SHORTEST: Span = Span::micros(100);

fn spans(scenario: &Scenario) -> Result<(), Wrong> {
    let Scenario { cluster, checkpoint, network, .. } = scenario;
    let spans = [
        ("cluster.heartbeat-interval", cluster.heartbeat_interval),
        ("cluster.heartbeat-timeout", cluster.heartbeat_timeout),
        ("cluster.monitor-interval", cluster.monitor_interval),
        ("cluster.worker-start-timeout", cluster.worker_start_timeout),
        ("cluster.deploy-timeout", cluster.deploy_timeout),
        ("checkpoint.interval", checkpoint.interval),
        ("checkpoint.timeout", checkpoint.timeout),
        ("store.lost-after", scenario.store.lost_after),
        ("flow.flush", scenario.flow.flush),
        ("flow.poll", scenario.flow.poll),
        ("network.patience", network.patience),
        ("network.keepalive", network.keepalive),
    ];
    positive(&spans, "1s")?;
    let periods = [
        ("cluster.heartbeat-interval", cluster.heartbeat_interval),
        ("cluster.monitor-interval", cluster.monitor_interval),
        ("raft.heartbeat", scenario.raft.heartbeat),
        ("checkpoint.interval", checkpoint.interval),
        ("flow.poll", scenario.flow.poll),
    ];
    if let Some((path, period)) =
        periods.iter().find(|(_, period)| !period.is_zero() && *period < SHORTEST)
    {
        let message = format!("{period} is too short: the run would do nothing else");
        return wrong(*path, message, format!("write at least {SHORTEST}"));
    }
    if network.send_buffer < LEAST_BUFFER {
        let message = "coordinators and workers need room for a few messages of their own";
        return wrong(
            "network.send-buffer",
            message,
            format!("write at least {}", LEAST_BUFFER.print()),
        );
    }
    if network.patience < LEAST_PATIENCE {
        let message = format!("a connection that waits {} ends by itself", network.patience);
        return wrong("network.patience", message, format!("write at least {LEAST_PATIENCE}"));
    }
    // Files of state take several operations, and a restore several files.
    let most = checkpoint.timeout.min(cluster.deploy_timeout).scale(1, 40);
    let disk = &scenario.disk;
    let slow = [("disk.latency", disk.latency), ("disk.sync", disk.sync)];
    if let Some((path, takes)) = slow.iter().find(|(_, takes)| *takes > most) {
        let message = format!(
            "with {takes} for each operation no state is saved or restored within \
            `checkpoint.timeout` ({}) and `cluster.deploy-timeout` ({})",
            checkpoint.timeout, cluster.deploy_timeout
        );
        return wrong(*path, message, format!("write at most {most}, or raise the timeouts"));
    }
    let (interval, timeout) = (cluster.heartbeat_interval, cluster.heartbeat_timeout);
    if timeout <= interval {
        let message = format!(
            "a timeout of {timeout} suspects every worker: heartbeats are {interval} apart"
        );
        return wrong("cluster.heartbeat-timeout", message, "write the time of several heartbeats");
    }
    if network.latency.min > network.latency.max {
        return wrong("network.latency", "the range ends before it begins", "");
    }
    if network.loss > MOST_LOSS {
        let message = format!("no connection lives with a loss of {}", network.loss.print());
        return wrong("network.loss", message, format!("write at most {}", MOST_LOSS.print()));
    }
    if network.duplicate > Share::percent(100) {
        return wrong("network.duplicate", "a share is at most 100%", "");
    }
    Ok(())
}

/// Checks the range of an adaptive interval, and that transactions outlive one.
fn checkpoints(scenario: &Scenario) -> Result<(), Wrong> {
    let (interval, timeout) = (scenario.checkpoint.interval, scenario.sink.transaction_timeout);
    positive(&[("sink.transaction-timeout", timeout)], "15min")?;
    if scenario.recovery.takes_checkpoints() && timeout < interval {
        let message = format!(
            "transactions time out after {timeout}, before a checkpoint can commit them: \
            `checkpoint.interval` is {interval}"
        );
        let help = "write a timeout longer than the interval, a checkpoint and a failover together";
        return wrong("sink.transaction-timeout", message, help);
    }
    let Some(adaptive) = &scenario.checkpoint.adaptive else { return Ok(()) };
    positive(&[("checkpoint.adaptive.min", adaptive.min)], "1s")?;
    if adaptive.min > adaptive.max {
        let message = format!("`max` must be at least `min` ({})", adaptive.min);
        return wrong("checkpoint.adaptive.max", message, "");
    }
    if adaptive.hysteresis.0 > 1_000_000 {
        let path = "checkpoint.adaptive.hysteresis";
        return wrong(path, "a share is at most 100%", "10% is common");
    }
    Ok(())
}
