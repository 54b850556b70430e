//! Parses a scenario and validates the constraints between its values.
//!
//! Suggested reading order: this file (counts, sizes and durations), `control` (Raft, clocks,
//! failure detector), `recovery` (mechanism, barriers, guarantee), `restart`, `input`, `service`,
//! `fault` with `action`, `target` and `trigger`, `chaos`, `operation`, `alternative` (every
//! combination that a seed may draw) and `topology` (per-component settings). `sample` adds the
//! keys that input files imply.

use stormglass_flink_rules::unsimulated::{RowOrigin, can_bear_on_result};
use stormglass_flink_rules::{DefectKind, HazardKind};
use stormglass_sim::settings::{TreeNode, suggest};
use stormglass_sim::time::Span;
use stormglass_sim::units::{Bandwidth, Share, Size, Text};
use stormglass_topologies::Registry;

use crate::problem::{Diagnostic, InvalidValue, invalid, require_positive};
use crate::scenario::{
    FileReader, InputSource, KeyedStateSettings, Medium, Operation, Override, RecoveryMechanism,
    Scenario, SourceText, StateBackend,
};

mod action;
mod aggregates;
mod alternative;
mod chaos;
mod control;
mod database;
mod fault;
mod files;
mod input;
mod jar;
mod operation;
mod plan;
mod queue;
mod recovery;
mod restart;
pub(crate) mod sample;
mod service;
mod source;
mod table;
mod target;
mod topology;
mod trigger;
mod vertices;
mod wire;

pub use topology::PlanCache;

impl Scenario {
    /// Reads a scenario from TOML.
    ///
    /// # Errors
    /// The first error, with its location in `source_name`.
    pub fn parse(text: &str, source_name: &str) -> Result<Scenario, Diagnostic> {
        Scenario::parse_with(text, source_name, &[] as &[&str])
    }

    /// Reads a scenario from TOML after overriding some of its keys.
    ///
    /// Each setting has the form `key.path=value`. A value that is not valid TOML is taken as a
    /// string (`checkpoint.interval=5s`). Faults are numbered from 1 (`fault.2.at=50%`).
    ///
    /// # Errors
    /// The first error, with its location in `source_name` or in the setting.
    pub fn parse_with(
        text: &str,
        source_name: &str,
        settings: &[impl Into<Override> + Clone],
    ) -> Result<Scenario, Diagnostic> {
        Scenario::parse_after(&SourceText::default(), text, source_name, settings)
    }

    /// As [`Scenario::parse_with`], but takes the parsed script from `earlier` if it is the same.
    ///
    /// # Errors
    /// As [`Scenario::parse_with`].
    pub fn parse_after(
        earlier: &SourceText,
        text: &str,
        source_name: &str,
        settings: &[impl Into<Override> + Clone],
    ) -> Result<Scenario, Diagnostic> {
        Scenario::checked(SourceText::read(text, source_name, settings, earlier)?)
    }

    /// As [`Scenario::parse_with`], but reads the script that the text names and does not hold.
    ///
    /// # Errors
    /// As [`Scenario::parse_with`], or that of `read`.
    pub fn parse_with_script(
        text: &str,
        source_name: &str,
        settings: &[Override],
        read: &FileReader<'_>,
    ) -> Result<Scenario, Diagnostic> {
        let source = SourceText::read_with_script(text, source_name, settings, read)?;
        if source.has_key("topology.jar") {
            let message =
                "a jar runs alone: it is not submitted, and no other job reads its topics";
            return Err(source.error_at_key("topology.jar", message).help("run it by itself"));
        }
        Scenario::checked(source)
    }

    /// As [`Scenario::parse_with_script`], but also loads the jar that the text names.
    ///
    /// # Errors
    /// As [`Scenario::parse_with_script`] and [`Scenario::jar_jobs`].
    pub fn parse_job(
        text: &str,
        source_name: &str,
        settings: &[Override],
        read: &FileReader<'_>,
        registry: &Registry,
    ) -> Result<Scenario, Diagnostic> {
        let source = SourceText::read_with_script(text, source_name, settings, read)?;
        Scenario::checked(crate::jar::implied::add_keys(source, registry)?)
    }

    /// As [`Scenario::parse_with`], for keys that a program has built.
    ///
    /// # Errors
    /// The first error, in `source_name` or with its location in a setting.
    pub fn from_tree(
        tree: TreeNode,
        source_name: &str,
        settings: &[Override],
    ) -> Result<Scenario, Diagnostic> {
        Scenario::checked(SourceText::from_tree(tree, source_name, settings)?)
    }

    /// As [`Scenario::from_tree`], but also loads a script that runs on Flink.
    ///
    /// # Errors
    /// As [`Scenario::from_tree`] and [`Scenario::jar_jobs`].
    pub fn job_from_tree(
        tree: TreeNode,
        source_name: &str,
        settings: &[Override],
        registry: &Registry,
    ) -> Result<Scenario, Diagnostic> {
        let source = SourceText::from_tree(tree, source_name, settings)?;
        Scenario::checked(crate::jar::implied::add_keys(source, registry)?)
    }

    /// Reads a text that a test has validated. This saves the validation of each combination of
    /// its alternatives.
    ///
    /// # Errors
    /// If a key or the type of a value is wrong.
    pub fn parse_tested(text: &str, source_name: &str) -> Result<Scenario, Diagnostic> {
        let source = SourceText::read(text, source_name, &[] as &[&str], &SourceText::default())?;
        Scenario::from_source(source)
    }

    fn checked(source: SourceText) -> Result<Scenario, Diagnostic> {
        let scenario = Scenario::from_source(source)?;
        scenario.check_values()?;
        scenario.check_draws()?;
        Ok(scenario)
    }

    /// Returns a copy with one key overridden, as in [`Scenario::parse_with`]. The keys are read
    /// again, so call this before changing any fields.
    ///
    /// # Errors
    /// If the setting or the resulting scenario is invalid, or if the scenario was built in Rust
    /// (set the field instead).
    pub fn set(&self, setting: &str) -> Result<Scenario, Diagnostic> {
        self.set_all(&[setting])
    }

    /// Returns a copy with several keys overridden.
    ///
    /// # Errors
    /// As [`Scenario::set`].
    pub fn set_all(&self, more: &[impl Into<Override> + Clone]) -> Result<Scenario, Diagnostic> {
        let more = more.iter().cloned().map(Into::into).collect();
        Scenario::checked(self.origin.with_overrides(more)?)
    }

    /// Validates the constraints between the values. A parsed scenario is already validated.
    ///
    /// # Errors
    /// The first violated constraint.
    pub fn check(&self) -> Result<(), Diagnostic> {
        self.check_values()?;
        self.check_unchanged()
    }

    fn check_values(&self) -> Result<(), Diagnostic> {
        check_all(self).map_err(|wrong| self.origin.locate_invalid(wrong))
    }
}

const MAX_BROKERS: u16 = 7;
/// Partitions are numbered with 16 bits, and sums of their numbers must fit, too.
const MAX_PARTITIONS: u32 = 30_000;

fn check_all(scenario: &Scenario) -> Result<(), InvalidValue> {
    check_counts(scenario)?;
    jar::check(scenario)?;
    check_script(scenario)?;
    check_allowed(scenario)?;
    check_rescaled_from(scenario)?;
    check_stores(scenario)?;
    check_timing(scenario)?;
    check_checkpoints(scenario)?;
    check_buffers(scenario)?;
    check_backlog(scenario)?;
    check_scale(scenario)?;
    vertices::check(scenario)?;
    crate::storm_topology::components::check(scenario)?;
    input::check(&scenario.simulated_input(&scenario.input))
        .map_err(|wrong| wrong.under("input"))?;
    check_topics(scenario)?;
    service::check(scenario)?;
    queue::check(scenario)?;
    table::check(scenario)?;
    files::check(scenario)?;
    database::check(scenario)?;
    wire::check(scenario)?;
    check_brokers(scenario)?;
    if scenario.state.incremental && scenario.state.backend == StateBackend::Memory {
        let message = "the backend `memory` does not support incremental checkpoints";
        return invalid("state.incremental", message, "choose `file`, `log` or `embedded`");
    }
    check_remote_state(scenario)?;
    control::check(scenario)?;
    recovery::check(scenario)?;
    scenario.restart_strategy.as_ref().map_or(Ok(()), restart::check)?;
    let storm = scenario.phases.storm;
    if storm.max > Share::percent(100) || storm.min >= storm.max {
        let message = "faults must stop after they start, and at 100% at the latest";
        return invalid("phases.storm", message, "write a range such as \"20%..80%\"");
    }
    for (number, fault) in (1..).zip(&scenario.faults) {
        let locate = |wrong: InvalidValue| wrong.under(&format!("fault.{number}"));
        self::fault::check(scenario, fault).map_err(locate)?;
    }
    for (number, spec) in (1..).zip(&scenario.chaos) {
        let locate = |wrong: InvalidValue| wrong.under(&format!("chaos.{number}"));
        chaos::check(&scenario.cluster, spec).map_err(locate)?;
    }
    operation::check(scenario)
}

fn check_backlog(Scenario { input, .. }: &Scenario) -> Result<(), InvalidValue> {
    match input.backlog.zip(input.lasting) {
        Some((backlog, lasting)) if backlog > lasting => invalid(
            "input.backlog",
            format!("a backlog of {backlog} is longer than the input of {lasting}"),
            "raise `input.for`, which includes the backlog",
        ),
        _ => Ok(()),
    }
}

fn check_buffers(scenario: &Scenario) -> Result<(), InvalidValue> {
    let Some(buffers) = scenario.buffers() else { return Ok(()) };
    let of_vertices = scenario.topology.vertices.iter().filter_map(|(name, vertex)| {
        Some((format!("topology.vertices.{name}.record-size"), vertex.record_size?))
    });
    let own = [("size", buffers.size), ("record-size", buffers.record_size)];
    let mut sizes = of_vertices.chain(own.map(|(key, size)| (format!("flow.buffers.{key}"), size)));
    sizes.find(|(_, size)| !(1..=1 << 30).contains(&size.0)).map_or(Ok(()), |(path, size)| {
        invalid(path, format!("{} bytes are out of range", size.0), "write 1B to 1GiB")
    })
}

fn check_scale(scenario: &Scenario) -> Result<(), InvalidValue> {
    const MAX_SCALE: u64 = 1_000_000_000;
    match scenario.scale.unwrap_or(scenario.effective_scale()) {
        scale if !(1..=MAX_SCALE).contains(&scale) => invalid(
            "scale",
            format!("a scale of {scale} is out of range"),
            format!("write 1 to {MAX_SCALE}, or shorten the input"),
        ),
        2.. if matches!(scenario.input.source, InputSource::Topic { .. }) => {
            invalid("scale", "the records of another job cannot be scaled", "remove it")
        }
        _ => Ok(()),
    }
}

/// Checks the names in `allow-hazards`. The job need not have a key with dots, so that one list
/// serves many jobs.
fn check_allowed(scenario: &Scenario) -> Result<(), InvalidValue> {
    let has_sql = scenario.origin.script().is_some() || scenario.topology.sql.is_some();
    let has_upgrade = scenario.operations.iter().any(|spec| spec.operation.is_upgrade());
    let defects = DefectKind::all().map(|kind| kind.name).chain([DefectKind::ANY]);
    let hazards = HazardKind::ALL.iter().map(|kind| kind.name());
    let known = Vec::from_iter(hazards.clone().chain(defects));
    for (number, name) in (1..).zip(&scenario.allow_hazards) {
        let is_hazard = known.contains(&name.as_str())
            || HazardKind::of_id(name).is_some_and(|kind| kind != HazardKind::NoCheckpoints);
        if is_hazard && !has_sql && name != HazardKind::NoCheckpoints.name() {
            let help = "name a .sql file, or remove it";
            return invalid("allow-hazards", "`allow-hazards` needs a script", help);
        }
        if is_hazard || name.contains('.') || name.starts_with("unaudited:") {
            continue;
        }
        if name == Operation::UPGRADE_HAZARD && !has_upgrade {
            let message = format!("`{name}` is allowed, but the scenario has no upgrade");
            return invalid(format!("allow-hazards.{number}"), message, "add one, or remove it");
        }
        let inputs = scenario.unsimulated_with(RowOrigin::Given);
        let mut names = Vec::from_iter(hazards.clone());
        names.extend(has_upgrade.then_some(Operation::UPGRADE_HAZARD));
        names.extend(inputs.iter().map(|input| input.name.as_str()));
        if let Some(parsed) = scenario.origin.script() {
            names.extend(parsed.script().functions.keys().map(String::as_str));
        }
        if !names.contains(&name.as_str()) {
            let (path, help) = (format!("allow-hazards.{number}"), suggest(name, names, "hazards"));
            return invalid(path, format!("unknown hazard `{name}`"), help);
        }
    }
    Ok(())
}

/// Checks the keys that need a script, and those that exclude one.
fn check_script(scenario: &Scenario) -> Result<(), InvalidValue> {
    let choice = &scenario.topology;
    let has_script = scenario.origin.script().is_some();
    let has_script_options =
        choice.flink_options.iter().any(|(key, value)| !can_bear_on_result(key, value));
    let keys = [
        ("topology.sql", has_script && choice.sql.is_some()),
        ("topology.query", has_script && choice.query.is_some()),
        ("topology.settings", has_script && !choice.settings.is_absent()),
        ("topology.vertices", has_script && !choice.vertices.is_empty()),
        ("topology.flink-options", !has_script && has_script_options),
        ("topology.functions", !has_script && !choice.functions.is_empty()),
        ("topology.script", !has_script && choice.script.is_some()),
        ("topology.engine", !has_script && choice.engine.is_some()),
        ("topology.flink-version", !has_script && choice.flink_version.is_some()),
    ];
    let Some((key, _)) = keys.iter().find(|(_, is_wrong)| *is_wrong) else { return Ok(()) };
    match has_script {
        true => invalid(*key, format!("`{key}` does not go with `topology.script`"), "remove it"),
        false => invalid(*key, format!("`{key}` needs a script"), "name a .sql file, or remove it"),
    }
}

/// Checks the cache and request limits of keyed state against the state backend.
fn check_remote_state(scenario: &Scenario) -> Result<(), InvalidValue> {
    let (state, default) = (&scenario.state, KeyedStateSettings::default());
    let is_remote = state.backend == StateBackend::Remote;
    if state.cache == Some(0) || state.in_flight == 0 {
        let path = if state.in_flight == 0 { "state.in-flight" } else { "state.cache" };
        return invalid(path, "a task needs room for at least 1 key", "");
    }
    if is_remote && state.incremental {
        let message = "with the backend `remote` every checkpoint is incremental";
        return invalid("state.incremental", message, "remove it");
    }
    let is_log = state.backend == StateBackend::Log && scenario.recovery.takes_checkpoints();
    let path = match (state.cache.is_some(), state.in_flight != default.in_flight) {
        (true, _) if !is_remote && !is_log => "state.cache",
        (_, true) if !is_remote => "state.in-flight",
        _ => return Ok(()),
    };
    let message = format!("no effect with the backend `{}`", state.backend.name());
    invalid(path, message, "set state.backend = \"remote\", or remove it")
}

/// Rejects features that need a single broker if the cluster has several.
fn check_brokers(scenario: &Scenario) -> Result<(), InvalidValue> {
    let brokers = scenario.cluster.brokers;
    if brokers == 1 {
        return Ok(());
    }
    if brokers > MAX_BROKERS {
        let help = format!("write at most {MAX_BROKERS}: each has a copy of the input");
        return invalid("cluster.brokers", format!("{brokers} brokers are too many"), help);
    }
    let message = "this fault needs the input on a single broker";
    queue::reject_offset_faults(scenario, message, "cluster.brokers")
}

/// Checks the additional topics, which inherit some settings from `input`.
fn check_topics(scenario: &Scenario) -> Result<(), InvalidValue> {
    let mut partitions = u32::from(scenario.input.partitions);
    for (name, topic) in &scenario.topics {
        let locate = |wrong: InvalidValue| wrong.under(&format!("topics.{name}"));
        input::check(&scenario.simulated_input(topic)).map_err(locate)?;
        partitions += u32::from(topic.partitions);
        let writes_endless = scenario.origin.has_key(&format!("topics.{name}.endless"));
        let sets_endless = topic.endless || writes_endless && scenario.input.endless;
        let shared_keys = [
            ("endless", sets_endless),
            ("retention", topic.retention.is_some()),
            ("backlog", topic.backlog.is_some()),
        ];
        if let Some((key, _)) = shared_keys.iter().find(|(_, set)| *set) {
            let help = format!("remove it: `input.{key}` holds for all topics");
            return invalid(*key, format!("`{key}` cannot be set for one topic"), help)
                .map_err(locate);
        }
        if let InputSource::Topic { .. } = topic.source {
            let help = "write it as `input`, and the other source here";
            let message = "only `input` can read what another scenario publishes";
            return invalid("topic", message, help).map_err(locate);
        }
        if name == "input" {
            let help = "give it another name";
            return invalid("", "`input` is the name of the first topic", help).map_err(locate);
        }
    }
    if partitions > MAX_PARTITIONS {
        let message = format!("{partitions} partitions are too many");
        let path = if scenario.topics.is_empty() { "input.partitions" } else { "topics" };
        return invalid(path, message, format!("the topics may have {MAX_PARTITIONS} in all"));
    }
    if scenario.topic_in(Medium::Topic).is_none() && scenario.input.retention.is_some() {
        let help = "remove `retention`, or `medium`";
        return invalid("input.retention", "only a topic of the broker has a retention", help);
    }
    source::check_places(scenario)
}

fn check_counts(scenario: &Scenario) -> Result<(), InvalidValue> {
    let Scenario { cluster, checkpoint, store, flow, .. } = scenario;
    let key_groups = scenario.topology.max_parallelism.unwrap_or(1);
    let (retained, concurrent) = (checkpoint.retained, checkpoint.max_concurrent);
    let counts: [(&str, u64, &str); 16] = [
        ("topology.max-parallelism", key_groups.into(), "a topology needs at least 1 key group"),
        ("cluster.workers", cluster.workers.into(), "a cluster needs at least 1 worker"),
        ("cluster.slots", cluster.slots.into(), "a machine needs at least 1 slot"),
        ("cluster.cores", cluster.cores.into(), "a machine needs at least 1 core"),
        ("cluster.racks", cluster.racks.into(), "`cluster.racks` must be at least 1"),
        ("cluster.zones", cluster.zones.into(), "`cluster.zones` must be at least 1"),
        (
            "checkpoint.retained",
            retained.into(),
            "at least 1 checkpoint must be kept to restore from",
        ),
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
        return invalid(*path, *message, "");
    }
    let limits: [(&str, u64, u64); 5] = [
        ("changelog.standby-replicas", scenario.changelog.standby_replicas.into(), 100),
        ("cluster.workers", cluster.workers.into(), 10_000),
        ("cluster.clients", cluster.clients.into(), 10_000),
        ("cluster.slots", cluster.slots.into(), 1_000),
        ("cluster.cores", cluster.cores.into(), 1_000),
    ];
    if let Some((path, count, most)) = limits.iter().find(|(_, count, most)| count > most) {
        return invalid(*path, format!("{count} are too many"), format!("write at most {most}"));
    }
    if let Some(size) = scenario.state.bytes_per_key.filter(|size| size.0 > 1_000_000_000_000) {
        let message = format!("{} bytes are too many for one key", size.0);
        return invalid("state.bytes-per-key", message, "write at most 1TB");
    }
    let (racks, zones) = (cluster.racks, cluster.zones);
    if zones > racks {
        let message = format!("{zones} zones need at least {zones} racks; there are {racks}");
        return invalid("cluster.zones", message, "raise `cluster.racks`");
    }
    let network = &scenario.network;
    for (path, bandwidth) in [
        ("network.bandwidth", network.bandwidth),
        ("network.worker-bandwidth", network.worker_bandwidth),
    ] {
        if bandwidth == Some(Bandwidth(0)) {
            let message = "a link needs some bandwidth";
            return invalid(path, message, "remove it for unlimited bandwidth");
        }
    }
    Ok(())
}

/// Maximum number of stores. Each is one bit in the set of a file's holders.
const MAX_STORES: u16 = 64;

/// Checks that `rescaled-from` is only used with checkpoints, since rescaling needs a savepoint.
fn check_rescaled_from(scenario: &Scenario) -> Result<(), InvalidValue> {
    if scenario.rescaled_from.is_empty() {
        return Ok(());
    }
    if scenario.operations.iter().any(|spec| spec.operation.is_upgrade()) {
        let help = "write `upgrade.parallelism` instead of `rescaled-from`";
        return invalid("rescaled-from", "the job has upgrades already", help);
    }
    if !scenario.submissions.is_empty() {
        let message = "a rescale replaces the workers that submitted topologies share";
        return invalid("rescaled-from", message, "remove `submit`");
    }
    if scenario.recovery.takes_checkpoints() {
        return Ok(());
    }
    let message =
        format!("there is no savepoint to start from with \"{}\"", scenario.recovery.name());
    invalid("rescaled-from", message, "remove it, or write recovery = \"checkpoints\"")
}

fn check_stores(scenario: &Scenario) -> Result<(), InvalidValue> {
    let (stores, replication) = (scenario.cluster.stores, scenario.store.replication);
    if stores > MAX_STORES {
        let help = format!("at most {MAX_STORES} stores are supported");
        return invalid("cluster.stores", format!("{stores} stores are too many"), help);
    }
    if replication > stores {
        let message = format!("replication {replication} exceeds the number of stores ({stores})");
        return invalid("store.replication", message, "raise `cluster.stores`");
    }
    let Some(objects) = &scenario.store.objects else { return Ok(()) };
    if stores > 1 {
        let message = "an object store is a single service";
        return invalid("cluster.stores", message, "write 1, or remove `store.objects`");
    }
    require_positive(&[("store.objects.abandoned-after", objects.abandoned_after)], "60s")
}

/// Minimum of `network.patience`. Opening a connection takes several round trips.
const MIN_PATIENCE: Span = Span::millis(100);
/// Minimum send buffer size. Control messages that do not fit are dropped.
const MIN_SEND_BUFFER: Size = Size(4 << 10);
/// Maximum baseline packet loss of the network.
const MAX_LOSS: Share = Share::percent(30);
/// Minimum period of heartbeats, polls and other recurring activities.
const MIN_PERIOD: Span = Span::micros(100);

fn check_timing(scenario: &Scenario) -> Result<(), InvalidValue> {
    let Scenario { cluster, checkpoint, network, .. } = scenario;
    let spans = [
        ("cluster.heartbeat-interval", cluster.heartbeat_interval),
        ("cluster.heartbeat-timeout", cluster.heartbeat_timeout),
        ("cluster.monitor-interval", cluster.monitor_interval),
        ("cluster.worker-start-timeout", cluster.worker_start_timeout),
        ("cluster.deploy-timeout", cluster.deploy_timeout),
        ("checkpoint.timeout", checkpoint.timeout),
        ("store.lost-after", scenario.store.lost_after),
        ("flow.flush", scenario.flow.flush),
        ("flow.poll", scenario.flow.poll),
        ("network.patience", network.patience),
        ("network.keepalive", network.keepalive),
    ];
    require_positive(&spans, "1s")?;
    let periods = [
        ("cluster.heartbeat-interval", cluster.heartbeat_interval),
        ("cluster.monitor-interval", cluster.monitor_interval),
        ("raft.heartbeat", scenario.raft.heartbeat),
        ("checkpoint.interval", checkpoint.interval),
        ("flow.poll", scenario.flow.poll),
    ];
    if let Some((path, period)) =
        periods.iter().find(|(_, period)| !period.is_zero() && *period < MIN_PERIOD)
    {
        let message = format!("{period} is too short: the run would do nothing else");
        return invalid(*path, message, format!("write at least {MIN_PERIOD}"));
    }
    if network.send_buffer < MIN_SEND_BUFFER {
        let message = "coordinators and workers need room for a few messages of their own";
        let help = format!("write at least {}", MIN_SEND_BUFFER.print());
        return invalid("network.send-buffer", message, help);
    }
    if network.patience < MIN_PATIENCE {
        let message = format!("a connection that waits {} ends by itself", network.patience);
        return invalid("network.patience", message, format!("write at least {MIN_PATIENCE}"));
    }
    // A state file takes several disk operations, and a restore reads several files.
    let max_latency = checkpoint.timeout.min(cluster.deploy_timeout).scale(1, 40);
    let disk = &scenario.disk;
    let latencies = [("disk.latency", disk.latency), ("disk.sync", disk.sync)];
    if let Some((path, takes)) = latencies.iter().find(|(_, takes)| *takes > max_latency) {
        let message = format!(
            "with {takes} for each operation no state is saved or restored within \
            `checkpoint.timeout` ({}) and `cluster.deploy-timeout` ({})",
            checkpoint.timeout, cluster.deploy_timeout
        );
        let help = format!("write at most {max_latency}, or raise the timeouts");
        return invalid(*path, message, help);
    }
    let (interval, timeout) = (cluster.heartbeat_interval, cluster.heartbeat_timeout);
    if timeout <= interval {
        let message = format!(
            "a timeout of {timeout} suspects every worker: heartbeats are {interval} apart"
        );
        let help = "write the time of several heartbeats";
        return invalid("cluster.heartbeat-timeout", message, help);
    }
    if network.latency.min > network.latency.max {
        return invalid("network.latency", "the range ends before it begins", "");
    }
    if network.loss > MAX_LOSS {
        let message = format!("no connection lives with a loss of {}", network.loss.print());
        return invalid("network.loss", message, format!("write at most {}", MAX_LOSS.print()));
    }
    if network.duplicate > Share::percent(100) {
        return invalid("network.duplicate", "a share is at most 100%", "");
    }
    Ok(())
}

/// Checks that the transaction timeout covers a checkpoint interval, and the range of an adaptive
/// interval.
fn check_checkpoints(scenario: &Scenario) -> Result<(), InvalidValue> {
    let (interval, timeout) = (scenario.checkpoint.interval, scenario.sink.transaction_timeout);
    require_positive(&[("sink.transaction-timeout", timeout)], "15min")?;
    if scenario.recovery.takes_checkpoints() && timeout < interval {
        let message = format!(
            "transactions time out after {timeout}, before a checkpoint can commit them: \
            `checkpoint.interval` is {interval}"
        );
        let help = "write a timeout longer than the interval, a checkpoint and a failover together";
        return invalid("sink.transaction-timeout", message, help);
    }
    let commit_interval = scenario.changelog.commit_interval;
    if scenario.recovery == RecoveryMechanism::Changelog && timeout <= commit_interval {
        let message = format!(
            "transactions time out after {timeout}, before their commit: \
            `changelog.commit-interval` is {commit_interval}"
        );
        return invalid("sink.transaction-timeout", message, "write a longer timeout");
    }
    if scenario.checkpoint.are_off() && scenario.recovery != RecoveryMechanism::Checkpoints {
        let message = format!("recovery = \"{}\" cannot be turned off", scenario.recovery.name());
        return invalid("checkpoint.interval", message, "write a duration such as \"1s\"");
    }
    let Some(adaptive) = &scenario.checkpoint.adaptive else { return Ok(()) };
    if scenario.checkpoint.are_off() {
        let message = "an interval of 0 turns checkpoints off, so it cannot adapt";
        return invalid("checkpoint.interval", message, "write the interval to start with");
    }
    require_positive(&[("checkpoint.adaptive.min", adaptive.min)], "1s")?;
    if adaptive.min > adaptive.max {
        let message = format!("`max` must be at least `min` ({})", adaptive.min);
        return invalid("checkpoint.adaptive.max", message, "");
    }
    if adaptive.hysteresis.0 > 1_000_000 {
        let path = "checkpoint.adaptive.hysteresis";
        return invalid(path, "a share is at most 100%", "10% is common");
    }
    Ok(())
}
