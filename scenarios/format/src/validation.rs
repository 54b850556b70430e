//! Parses a scenario and validates the constraints between its values.
//!
//! The range of a single value is declared at its key.
//!
//! Suggested reading order: this file (job, topics, stores and timeouts), `control` (Raft, clocks,
//! failure detector), `recovery` (mechanism, barriers, guarantee), `input`, `service`,
//! `fault` with `action`, `target` and `trigger`, `chaos`, `operation`, `alternative` (every
//! combination that a seed may draw) and `topology` (per-component settings). `sample` adds the
//! keys that input files imply, and `unused_keys` finds those without effect.

use std::sync::Arc;

use stormglass_cluster::cluster::control::MIN_PERIOD;
use stormglass_cluster::cluster::control::RestartStrategy;
use stormglass_flink_rules::unsimulated::{RowOrigin, can_bear_on_result};
use stormglass_flink_rules::{DefectKind, HazardKind};
use stormglass_sim::settings::Ranges;
use stormglass_sim::settings::check_range;
use stormglass_sim::settings::{TreeNode, suggest};
use stormglass_sim::units::Share;
use stormglass_topologies::Registry;

use crate::allowance::Concern;
use crate::allowance::{Allowance, OutcomeRule};
use crate::host::{Hosting, JOB_TABLE, JobLoader};
use crate::limits::{MAX_PARTITIONS, MAX_WORKER_PROCESSES};
use crate::problem::{Diagnostic, InvalidValue, invalid};
use crate::scenario::Role;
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
mod hosted;
mod input;
mod operation;
mod plan;
mod queue;
mod recovery;
pub(crate) mod sample;
mod service;
mod source;
mod table;
mod target;
mod topology;
mod trigger;
mod unsimulated;
pub(crate) mod unused_keys;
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

    /// As [`Scenario::parse_with`], but loads the script with `read` if the text does not embed it.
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
        if source.has_key(JOB_TABLE) {
            let message =
                "a jar runs alone: it cannot be submitted, and no other job can read its topics";
            return Err(source.error_at_key(JOB_TABLE, message).help("run it by itself"));
        }
        Scenario::checked(source)
    }

    /// As [`Scenario::parse_with_script`], but also loads the jar that the text names.
    ///
    /// # Errors
    /// As [`Scenario::parse_with_script`] and [`JobLoader`].
    pub fn parse_job(
        text: &str,
        source_name: &str,
        settings: &[Override],
        read: &FileReader<'_>,
        registry: &Registry,
    ) -> Result<Scenario, Diagnostic> {
        let source = SourceText::read_with_script(text, source_name, settings, read)?;
        Scenario::loaded(source, registry)
    }

    /// As [`Scenario::parse_with`], for keys built in code.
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
    /// As [`Scenario::from_tree`] and [`JobLoader`].
    pub fn job_from_tree(
        tree: TreeNode,
        source_name: &str,
        settings: &[Override],
        registry: &Registry,
    ) -> Result<Scenario, Diagnostic> {
        let source = SourceText::from_tree(tree, source_name, settings)?;
        Scenario::loaded(source, registry)
    }

    /// Reads a text without validating it, which saves checking every combination of its
    /// alternatives. Use it only for texts that a test validates.
    ///
    /// # Errors
    /// If a key or the type of a value is wrong.
    pub fn parse_tested(text: &str, source_name: &str) -> Result<Scenario, Diagnostic> {
        let source = SourceText::read(text, source_name, &[] as &[&str], &SourceText::default())?;
        Scenario::from_source(source)
    }

    /// Like `checked`, but first lets the registered job loaders add the keys that a jar or a
    /// script on Flink implies, and lets the job's loader validate it too.
    fn loaded(mut source: SourceText, registry: &Registry) -> Result<Scenario, Diagnostic> {
        for host in registry.hosts::<Arc<dyn JobLoader>>() {
            source = host.add_implied_keys(source)?;
        }
        let scenario = Scenario::from_source(source)?;
        let host = scenario.loader(registry)?;
        host.map_or(Ok(()), |host| host.validate(&scenario))?;
        scenario.check_values()?;
        scenario.check_draws(host)?;
        Ok(scenario)
    }

    /// Reads the values of a text, and validates them for every combination of alternatives.
    fn checked(source: SourceText) -> Result<Scenario, Diagnostic> {
        let scenario = Scenario::from_source(source)?;
        scenario.check_values()?;
        scenario.check_draws(None)?;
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

fn check_all(scenario: &Scenario) -> Result<(), InvalidValue> {
    scenario.check_ranges()?;
    check_job_kind(scenario)?;
    hosted::check(scenario)?;
    check_script(scenario)?;
    check_allowed(scenario)?;
    check_rescaled_from(scenario)?;
    check_machines(scenario)?;
    check_timing(scenario)?;
    check_checkpoints(scenario)?;
    check_backlog(scenario)?;
    check_scale(scenario)?;
    vertices::check(scenario)?;
    crate::storm_topology::components::check(scenario)?;
    input::check(&scenario.simulated_input(&scenario.input))
        .map_err(|wrong| wrong.under("input"))?;
    check_topics(scenario)?;
    service::check(scenario)?;
    database::check(scenario)?;
    wire::check(scenario)?;
    if scenario.state.incremental && scenario.state.backend == StateBackend::Memory {
        let message = "the backend `memory` does not support incremental checkpoints";
        return invalid("state.incremental", message, "choose `file`, `log` or `embedded`");
    }
    check_remote_state(scenario)?;
    control::check(scenario)?;
    recovery::check(scenario)?;
    let fault_phase = scenario.phases.faults;
    if fault_phase.max > Share::percent(100) || fault_phase.min >= fault_phase.max {
        let message = "faults must stop after they start, and at 100% at the latest";
        return invalid("phases.faults", message, "write a range such as \"20%..80%\"");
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
    match input.backlog.zip(input.duration) {
        Some((backlog, duration)) if backlog > duration => invalid(
            "input.backlog",
            format!("a backlog of {backlog} is longer than the input of {duration}"),
            "raise `input.for`, which includes the backlog",
        ),
        _ => Ok(()),
    }
}

fn check_scale(scenario: &Scenario) -> Result<(), InvalidValue> {
    const MAX_SCALE: u64 = 1_000_000_000;
    let scale = scenario.scale.unwrap_or(scenario.effective_scale());
    if scale > 1 && matches!(scenario.input.source, InputSource::Topic { .. }) {
        return invalid("scale", "the records of another job cannot be scaled", "remove it");
    }
    check_range("scale", scale, 1..=MAX_SCALE)
}

/// Checks the names in `allow-hazards`. Dotted setting names need not occur in the job, so that one
/// list can serve many jobs.
fn check_allowed(scenario: &Scenario) -> Result<(), InvalidValue> {
    let has_sql = scenario.origin.script().is_some() || scenario.topology.sql.is_some();
    let has_upgrade = scenario.operations.iter().any(|spec| spec.operation.is_upgrade());
    let defects =
        DefectKind::all().map(|kind| kind.name).chain([DefectKind::ANY, Scenario::FLINK_REFUSAL]);
    let hazards = HazardKind::ALL.iter().map(|kind| kind.name());
    let known = Vec::from_iter(hazards.clone().chain(defects));
    for (number, name) in (1..).zip(&scenario.allow_hazards) {
        if let Some(allowance) = Allowance::parse(name) {
            if allowance.maximum(0).is_none() {
                let message = format!("the limit of `{name}` is neither a count nor a share");
                return invalid(format!("allow-hazards.{number}"), message, "write =3 or =0.5%");
            }
            continue;
        }
        let is_hazard = known.contains(&name.as_str())
            || HazardKind::of_id(name).is_some_and(|kind| kind != HazardKind::NoCheckpoints);
        let is_concern = Concern::parse(name).is_some();
        let fits_job = has_sql || scenario.hosting() == Hosting::Job && is_concern;
        if is_hazard && !fits_job && name != HazardKind::NoCheckpoints.name() {
            let help = "name a .sql file, or remove it";
            return invalid("allow-hazards", "`allow-hazards` needs a script", help);
        }
        // The name can be that of an input of another job.
        let is_partial = scenario.topology.job.is_some();
        let is_known = is_hazard || is_concern || name.starts_with("unaudited:");
        if is_known || is_partial || name.contains('.') {
            continue;
        }
        if name == Operation::UPGRADE_HAZARD && !has_upgrade {
            let message = format!("`{name}` is allowed, but the scenario has no upgrade");
            return invalid(format!("allow-hazards.{number}"), message, "add one, or remove it");
        }
        // Any other name must be an outcome rule, or an unsimulated setting or function of the job.
        let inputs = scenario.unsimulated_with(RowOrigin::Given);
        let mut names = Vec::from_iter(hazards.clone());
        let rules = OutcomeRule::ALL.iter().map(|rule| rule.name());
        names.extend(rules.filter(|rule| !known.contains(rule)));
        names.extend(Concern::NAMES.iter().filter(|concern| !known.contains(concern)));
        if has_upgrade {
            names.push(Operation::UPGRADE_HAZARD);
        }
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

/// Checks that a single key defines the job.
fn check_job_kind(scenario: &Scenario) -> Result<(), InvalidValue> {
    let choice = &scenario.topology;
    let mut keys = vec![
        (JOB_TABLE, scenario.hosting() == Hosting::Job),
        ("topology.script", choice.script.is_some()),
        ("topology.vertices", !choice.vertices.is_empty()),
        ("topology.sql", choice.sql.is_some()),
        ("topology.query", choice.query.is_some() && choice.sql.is_none()),
        ("topology.components", !choice.components.is_empty()),
        ("topology.settings", !choice.settings.is_absent() && choice.components.is_empty()),
    ];
    keys.retain(|(_, is_set)| *is_set);
    let [(first, _), (second, _), ..] = keys[..] else { return Ok(()) };
    invalid(second, format!("`{second}` cannot be combined with `{first}`"), "remove it")
}

/// Checks the keys that need a script.
fn check_script(scenario: &Scenario) -> Result<(), InvalidValue> {
    if scenario.origin.script().is_some() {
        return Ok(());
    }
    let choice = &scenario.topology;
    let has_script_options =
        choice.flink_options.iter().any(|(key, value)| !can_bear_on_result(key, value));
    let keys = [
        ("topology.flink-options", has_script_options),
        ("topology.functions", !choice.functions.is_empty()),
        ("topology.script", choice.script.is_some()),
        ("topology.engine", choice.engine.is_some()),
        ("topology.flink-version", choice.flink_version.is_some()),
    ];
    let Some((key, _)) = keys.iter().find(|(_, is_set)| *is_set) else { return Ok(()) };
    invalid(*key, format!("`{key}` needs a script"), "name a .sql file, or remove it")
}

/// Checks the cache and request limits of keyed state against the state backend.
fn check_remote_state(scenario: &Scenario) -> Result<(), InvalidValue> {
    let (state, default) = (&scenario.state, KeyedStateSettings::default());
    let is_remote = state.backend == StateBackend::Remote;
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
            let help = format!("remove it: `input.{key}` applies to all topics");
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
    let reads_kafka =
        scenario.topic_in(Medium::Topic).is_some() && scenario.cluster.is_kafka(Role::Broker);
    if !reads_kafka && scenario.input.retention.is_some() {
        let help = "remove `retention`, or `medium` and `services.broker`";
        return invalid("input.retention", "only a Kafka topic has a retention", help);
    }
    source::check_places(scenario)
}

/// Checks that `rescaled-from` can add its upgrade.
fn check_rescaled_from(scenario: &Scenario) -> Result<(), InvalidValue> {
    if scenario.rescaled_from.is_empty() || !scenario.recovery.takes_checkpoints() {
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
    Ok(())
}

fn check_machines(scenario: &Scenario) -> Result<(), InvalidValue> {
    let processes = scenario.cluster.members(Role::Worker);
    if processes > MAX_WORKER_PROCESSES {
        let message = format!("the workers have {processes} slots in all");
        return invalid("cluster.slots", message, format!("write at most {MAX_WORKER_PROCESSES}"));
    }
    let (stores, replication) = (scenario.cluster.stores, scenario.store.replication);
    if replication > stores {
        let message = format!("replication {replication} exceeds the number of stores ({stores})");
        return invalid("store.replication", message, "raise `cluster.stores`");
    }
    if scenario.store.objects.is_some() && stores > 1 {
        let message = "an object store is a single service";
        return invalid("cluster.stores", message, "write 1, or remove `store.objects`");
    }
    let (racks, zones) = (scenario.cluster.racks, scenario.cluster.zones);
    if zones > racks {
        let message = format!("{zones} zones need at least {zones} racks; there are {racks}");
        return invalid("cluster.zones", message, "raise `cluster.racks`");
    }
    Ok(())
}

fn check_timing(scenario: &Scenario) -> Result<(), InvalidValue> {
    let Scenario { cluster, checkpoint, .. } = scenario;
    if !checkpoint.are_off() {
        check_range("checkpoint.interval", checkpoint.interval, MIN_PERIOD..)?;
    }
    if let Some(RestartStrategy::ExponentialDelay { initial_backoff, max_backoff, .. }) =
        scenario.restart_strategy
    {
        check_range("max-backoff", max_backoff, initial_backoff..)
            .map_err(|wrong| wrong.under("restart-strategy.exponential-delay"))?;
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
        let message =
            format!("a timeout of {timeout} is too short: heartbeats are {interval} apart");
        let help = "write a timeout of several heartbeat intervals";
        return invalid("cluster.heartbeat-timeout", message, help);
    }
    Ok(())
}

/// Checks that the transaction timeout covers a checkpoint interval, and the range of an adaptive
/// interval.
fn check_checkpoints(scenario: &Scenario) -> Result<(), InvalidValue> {
    let (interval, timeout) = (scenario.checkpoint.interval, scenario.sink.transaction_timeout);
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
    check_range("checkpoint.adaptive.max", adaptive.max, adaptive.min..)
}
