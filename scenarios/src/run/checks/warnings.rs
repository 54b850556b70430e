//! Warnings about a job: stalled watermarks, sinks without output, lookups and settings without
//! effect, columns without values, known Flink bugs, and planted bugs that violate no invariant.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::ids::{Partition, ServiceId};
use stormglass_api::operators::pattern::TIMED_OUT;
use stormglass_api::operators::window::LATE;
use stormglass_api::topology::stream::TableAccess;
use stormglass_api::topology::{Component, ComponentKind, Delivery, Input, Topology};
use stormglass_api::value::Value;
use stormglass_cluster::cluster::SinkSystemSettings;
use stormglass_cluster::connector::BoundConnector;
use stormglass_cluster::observation::Suspicion;
use stormglass_cluster::probes::Probe;
use stormglass_connectors::cassandra::model::settings::TableSettings;
use stormglass_connectors::kafka::{Acks, KafkaSettings};
use stormglass_connectors::postgres::server::PostgresSettings;
use stormglass_flink_rules::{HazardKind, NullCauses};
use stormglass_format::UnusedKeys;
use stormglass_format::allowance::Allowance;
use stormglass_format::allowance::WarningClass;
use stormglass_format::budget::Name;
use stormglass_format::host::Hosting;
use stormglass_format::scenario::{InputSource, Role, Scenario, StartFrom, TableOrigin};
use stormglass_inputs::rows::{NO_ROWS, RowField};
use stormglass_reference::order_free;
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_sim::sorted::SortedSet;
use stormglass_sim::time::{Instant, Span};
use stormglass_sql_plan::{duration_text, is_plausible_time, timestamp_text};
use stormglass_verdict::checks::Warning;
use stormglass_verdict::finding::{Finding, Subject, UserText, Violation};

use crate::metrics::event_times::{EventTimes, event_time_bolts};
use crate::outcome::{Cause, DEAD_LETTERS, InconclusiveReason, RestartFacts, RunOutcome, Why};
use crate::run::cluster::SimulatedCluster;
use crate::run::inspect::{fields, repetition};
use crate::run::setup::{Setup, Upstream, table_input};
use crate::run::termination::Progress;

mod flink_defects;

/// Minimum time that a partition must hold back a watermark to be reported.
const STALL_THRESHOLD: Span = Span::secs(10);
/// The equivalent for an input with a recorded pace: the number of times that other partitions
/// advance.
const STALL_ADVANCES: u64 = 20;
/// Minimum wait for a lock of another job that is reported.
const LOCK_WAIT_THRESHOLD: Span = Span::millis(500);

/// Returns the name of a component, as findings and warnings store it.
pub fn component_name(component: &Component) -> Name {
    Name(component.name.to_string())
}

/// Reports the warnings that are harm as hazards, and those that are gaps as reasons to be
/// inconclusive.
pub(in super::super) fn classify(scenario: &Scenario, outcome: &mut RunOutcome) {
    for warning in &outcome.warnings {
        match warning.class(scenario) {
            WarningClass::Harm => outcome.findings.violations.push(hazard(warning, outcome.ended)),
            WarningClass::Gap if !warning.is_allowed(&scenario.allow_hazards) => {
                outcome.findings.inconclusive_reasons.push(gap(warning));
            }
            WarningClass::Gap | WarningClass::Suspicion | WarningClass::Advice => {}
        }
    }
}

/// Returns a warning as the reason for an inconclusive verdict.
pub(in super::super) fn gap(warning: &Warning) -> InconclusiveReason {
    InconclusiveReason::new(Cause::Undecided, Why::Gap { warning: Box::new(warning.clone()) })
}

/// Returns the violation for a warning that describes harm.
pub(in super::super) fn hazard(warning: &Warning, at: Instant) -> Violation {
    let subject = warning.component().cloned().map_or(Subject::Cluster, Subject::Component);
    let finding = Finding::Harm { warning: Box::new(warning.clone()) };
    Violation { subject, finding, at, events: Vec::new() }
}

/// Samples the event time of the source tasks.
pub(in super::super) fn sample_watermarks(
    event_times: &mut EventTimes,
    cluster: &SimulatedCluster,
) {
    let (world, observer) = (&cluster.world, cluster.world.watcher());
    let dataflow = &observer.checkers.dataflow;
    if !dataflow.has_timers() {
        return;
    }
    let tasks = cluster.current_workers().flat_map(|(_, worker)| worker.source_times());
    event_times.sample(world.now(), dataflow, tasks);
}

/// Warns of the shortest time to live of a Rust bolt if a restart has delayed records for as long:
/// by its recovery and the time before it that is replayed, or by the downtime of an upgrade. A
/// script has a hazard for it.
fn outlasted_ttl(cluster: &SimulatedCluster, outcome: &RunOutcome) -> Option<Warning> {
    let (setup, inherited_age) = (&cluster.setup, cluster.world.watcher().metrics.inherited_age);
    let delay = |restart: &RestartFacts| {
        let first_replayed = restart.checkpoint_age.unwrap_or(Span::ZERO) + restart.restore;
        let last_replayed = restart.downtime() + restart.replay;
        first_replayed.max(last_replayed)
    };
    let upgrade = setup.old_run().map(|old| &old.facts);
    let upgrade =
        upgrade.filter(|facts| !matches!(facts.from, StartFrom::Offsets | StartFrom::Nothing));
    let upgrade = upgrade.map(|facts| inherited_age.unwrap_or(facts.at.since(facts.stopped_at)));
    let delay = outcome.restarts.iter().map(delay).chain(upgrade).max()?;
    let bolts = setup.topology.components().iter();
    let cells = bolts.flat_map(|bolt| bolt.cells.iter().map(move |cell| (bolt, cell)));
    let ttls = cells.filter_map(|(bolt, cell)| Some((cell.ttl?.after, bolt, cell.name)));
    let (ttl, bolt, state) = ttls.min_by_key(|(ttl, ..)| *ttl)?;
    let (bolt, state) = (component_name(bolt), Name(state.into()));
    let warning = Warning::RecoveryOutlastsTtl { bolt, state, ttl, delay };
    (ttl <= delay && repetition::has_rust_code(setup)).then_some(warning)
}

/// Collects the warnings at the end of a run.
pub(in super::super) fn of_run(
    cluster: &SimulatedCluster,
    progress: &Progress,
    event_times: &EventTimes,
    outcome: &RunOutcome,
) -> Vec<Warning> {
    let mut warnings = Vec::new();
    if progress.complete_at.is_some() {
        warnings.extend(cluster.world.watcher().checkers.recovery.open_transactions());
        warnings.extend(silent_sinks(cluster, outcome));
        let sinks = cluster.setup.topology.sinks();
        warnings.extend(sinks.flat_map(|sink| null_columns(cluster, sink)));
        warnings.extend(stalled_watermarks(cluster, event_times));
    }
    if let Some((age, node)) = cluster.world.watcher().held_back
        && age >= LOCK_WAIT_THRESHOLD
    {
        warnings.push(Warning::HeldBack { service: Name(cluster.layout.name(node)), age });
    }
    if let Some((waited, node)) = cluster.world.watcher().lock_wait
        && waited >= LOCK_WAIT_THRESHOLD
    {
        let service = Name(cluster.layout.name(node));
        if progress.complete_at.is_none() && waited > cluster.setup.scenario.checkpoint.timeout {
            warnings.push(Warning::LockNotReleased { service, waited });
        } else {
            warnings.push(Warning::LockWait { service, waited });
        }
    }
    let setup = &cluster.setup;
    warnings.extend(futile_lookups(&setup.topology));
    warnings.extend(unused_settings(&setup.scenario, &setup.topology));
    warnings.extend(setup.scenario.unused_keys().into_iter().map(unused_keys));
    warnings.extend(inapplicable_settings(&setup.scenario));
    warnings.extend(unused_kafka_settings(setup));
    warnings.extend(missed_steps(&setup.scenario, outcome));
    warnings.extend(setup.upstream_notes.warnings.iter().cloned());
    // Reading the whole input takes longer than a trial, and each campaign has a whole run.
    let reads_input = !progress.is_short_trial;
    if reads_input {
        warnings.extend(setup.sample_warnings());
    }
    // Flink does not report its late records.
    if outcome.flow.late > 0 || setup.scenario.hosting() == Hosting::Script {
        warnings.extend(tight_watermarks(setup));
    }
    if setup.scenario.interval_during_backlog().is_some() {
        let setting = Name("checkpoint.interval-during-backlog".into());
        warnings.push(Warning::BacklogReported { setting });
    }
    warnings.extend(coarse_scale(&setup.scenario, outcome));
    if reads_input {
        warnings.extend(flink_defects::warnings(setup, outcome));
    }
    warnings.extend(unknown_allowed_sinks(&setup.scenario));
    let count = cluster.world.probe_hits(Probe::TransactionExpired);
    if count > 0 && setup.scenario.recovery.uses_changelogs() {
        let timeout = setup.scenario.sink.transaction_timeout;
        warnings.push(Warning::TransactionsExpired { count, timeout });
    }
    // Without an open transaction, only a further run shows whether the outage can do harm.
    let is_suspect =
        count > 0 || !setup.scenario.is_generated_job() && !setup.record.skips_repetitions;
    if is_suspect && setup.scenario.recovery.takes_checkpoints() && outcome.findings.is_empty() {
        let timeout = setup.scenario.sink.transaction_timeout;
        let outages = outcome
            .restarts
            .iter()
            .map(|restart| restart.detection + restart.rescheduling + restart.restore);
        let outage = outages.max().filter(|outage| *outage > timeout);
        warnings
            .extend(outage.map(|outage| Warning::OutageExceedsTransactions { outage, timeout }));
    }
    warnings.extend(outlasted_ttl(cluster, outcome));
    warnings.extend(fields::unchecked_best_effort(setup));
    warnings.extend(ignored_acks(setup));
    let count = cluster.world.watcher().metrics.restarts_for(Suspicion::PollIntervalExceeded);
    if let Some((service, group)) = setup.scenario.stream_groups().next()
        && count > 0
    {
        let (service, interval) = (Name(service.to_string()), group.max_poll_interval);
        warnings.push(Warning::GroupLeft { count, service, interval });
    }
    let planted = outcome.reached.iter().filter(|_| outcome.findings.is_empty());
    warnings.extend(planted.map(|&(bug, times)| match (Name(bug.to_string()), times) {
        (bug, 0) => Warning::BugNotReached { bug },
        (bug, times) => Warning::BugNotNoticed { bug, times },
    }));
    warnings
}

/// Warns about sinks of a script that ask for fewer acknowledgements than their brokers give.
fn ignored_acks(Setup { scenario, topology, .. }: &Setup) -> Vec<Warning> {
    let outputs = scenario.origin.script().into_iter().flat_map(|parsed| parsed.script().outputs());
    let warning = |sink: &str, acks: &str| {
        let service = topology.service(topology.find(sink)?.service?);
        let is_replicated = scenario.cluster.services.get(&*service.name)?.nodes > 1;
        let waits_for_all =
            service.settings::<KafkaSettings>()?.acks == KafkaSettings::default().acks;
        (is_replicated && waits_for_all && acks == "1").then(|| Warning::SettingInapplicable {
            setting: Name("properties.acks".into()),
            condition: Name(format!("`services.{}.acks = 1`, which can lose rows", service.name)),
        })
    };
    outputs
        .filter_map(|output| warning(output.sink, output.target?.option("properties.acks")?))
        .collect()
}

/// Warns about operations that missed the protocol step with which they were meant to coincide.
fn missed_steps(scenario: &Scenario, outcome: &RunOutcome) -> Vec<Warning> {
    let planned = outcome.aimed.iter();
    let mut met = Vec::from_iter(
        planned.filter_map(|planned| Some((&planned.operation, planned.step.as_ref()?.event))),
    );
    let mut warnings = Vec::new();
    for (number, spec) in (1..).zip(&scenario.operations) {
        let Some(on) = &spec.on else { continue };
        match met.iter().position(|other| *other == (&spec.operation, on.event)) {
            Some(index) => _ = met.remove(index),
            None => warnings.push(Warning::SettingInapplicable {
                setting: Name(format!("operation.{number}.on")),
                condition: Name(format!(
                    "a matching `{}` during the input, and a request that is sent in time for it",
                    on.event_name()
                )),
            }),
        }
    }
    warnings
}

/// Warns if channels were often full, and held over twice as much as their buffers.
fn coarse_scale(scenario: &Scenario, outcome: &RunOutcome) -> Option<Warning> {
    const OFTEN_PPM: u64 = 100_000;
    let (scale, fitting) = (outcome.input.scale?, scenario.scale_of_buffers()?);
    let were_full = outcome.components.iter().any(|facts| facts.all.back_pressured > OFTEN_PPM);
    (were_full && scale / 2 > fitting).then_some(Warning::CoarseScale { scale, fitting })
}

/// Warns about fields in input files that the script's tables ignore.
fn ignored_input(Setup { scenario, topology, log, .. }: &Setup) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for spout in topology.spouts() {
        let codec = scenario.origin.script().and_then(|origin| origin.script().codec(&spout.name));
        let Some(codec) = codec else { continue };
        let Some((source, records)) = table_input(scenario, topology, log, &spout.name) else {
            continue;
        };
        let Some(file) = source.file().filter(|_| codec.can_ignore()) else { continue };
        let mut columns = SortedSet::new();
        for (record, position) in records {
            columns.extend(codec.ignored_metadata(&record, position));
        }
        warnings.extend(columns.into_iter().map(|column| Warning::MetadataIgnored {
            table: component_name(spout),
            column: Name(column.into()),
            place: Name(file.into()),
        }));
    }
    warnings
}

impl Setup {
    /// Returns the warnings about input records that do not fit their tables.
    pub fn sample_warnings(&self) -> Vec<Warning> {
        let unused = self.scenario.pace.unused_times.iter().cloned();
        let unused =
            unused.map(|(table, records)| Warning::UnusedTimes { table: Name(table), records });
        [empty_columns(self), unused.collect(), misread_times(self), ignored_input(self)].concat()
    }
}

/// Returns the columns of a table that are null in all its records, each with the likely cause.
fn columns_without_values(setup: &Setup, table: &str) -> Vec<(String, String)> {
    let Setup { scenario, topology, log, .. } = setup;
    match topology.find(table).zip(table_input(scenario, topology, log, table)) {
        Some((Component { kind: ComponentKind::Spout(spout), .. }, (_, records))) => {
            spout.empty_columns(&mut records.map(|(record, _)| record))
        }
        _ => Vec::new(),
    }
}

/// Returns the columns that the script's own inserts write to the storage of a source table, or
/// `None` if its records have another origin.
fn written_columns<'a>(scenario: &'a Scenario, table: &str) -> Option<Vec<&'a str>> {
    let script = scenario.origin.script()?.script();
    let (table, _) = scenario.script_topics().into_iter().find(|(other, topic)| {
        other.name == table && scenario.origin_of(other, topic) == TableOrigin::Inserts
    })?;
    let writers = script.all_inserts.iter().filter(|insert| {
        insert.target.is_some_and(|at| script.job.tables[at].description.storage == table.storage)
    });
    let columns = writers.flat_map(|insert| &insert.relation.columns);
    Some(Vec::from_iter(BTreeSet::from_iter(columns.map(|column| column.name.as_str()))))
}

/// Warns about columns for which the input supplies no value.
fn empty_columns(setup: &Setup) -> Vec<Warning> {
    let (Setup { scenario, topology, .. }, mut warnings) = (setup, Vec::new());
    for component in topology.spouts().filter(|spout| !spout.partitions.is_empty()) {
        let partition = Partition(component.partitions.start);
        let source = &scenario.place_of(partition).settings.source;
        let written = written_columns(scenario, &component.name);
        let place = match (source.file(), &written) {
            (Some(file), _) => file.to_string(),
            (_, Some(written)) => format!("its writer, whose columns are {}", written.join(", ")),
            _ if matches!(source, InputSource::Rows { .. }) => continue,
            _ => format!("topic {}", topology.topic_of(partition).0),
        };
        for (column, cause) in columns_without_values(setup, &component.name) {
            // The writer's nulls are reported at its sink, unless they are intended.
            if written.iter().flatten().any(|name| *name == column) {
                continue;
            }
            warnings.push(Warning::EmptyColumn {
                table: component_name(component),
                column: Name(column),
                place: Name(place.clone()),
                cause: UserText(cause),
            });
        }
    }
    warnings
}

/// Warns about times in input files that the script seems to misread, such as seconds taken for
/// milliseconds.
fn misread_times(Setup { scenario, topology, log, .. }: &Setup) -> Vec<Warning> {
    let Some(parsed) = scenario.origin.script() else { return Vec::new() };
    let (job, mut warnings) = (&parsed.script().job, Vec::new());
    for name in parsed.script().sources().into_iter().map(|table| &table.name) {
        let input = table_input(scenario, topology, log, name);
        let input = input.filter(|(source, _)| source.file().is_some());
        let Some(((_, records), codec)) = input.zip(parsed.script().codec(name)) else { continue };
        let mut records = records.map(|(record, _)| record).peekable();
        let first = records.peek().map_or(0, |record| record.timestamp());
        let mut misread = codec.0.misread_times(&job.expressions_over(name), &mut records);
        if misread.is_empty() && is_plausible_time(first.saturating_mul(1_000)) {
            let error = "1,000 times too small: record timestamps are in milliseconds";
            misread.insert(("timestamp", error.into()));
        }
        warnings.extend(misread.into_iter().map(|(column, error)| Warning::MisreadTime {
            table: Name(name.clone()),
            column: Name(column.into()),
            error: UserText(error),
        }));
    }
    warnings
}

/// Warns about files in which a partition is more out of order than the table's watermark allows.
fn tight_watermarks(Setup { scenario, topology, log, .. }: &Setup) -> Vec<Warning> {
    let warning = |spout: &Component| {
        let table = scenario.origin.script()?.script().codec(&spout.name)?.0;
        let (column, delay) = table.watermark?;
        let (source, input) = table_input(scenario, topology, log, &spout.name)?;
        source.file()?;
        let (mut newest, mut records, mut disorder) = (i64::MIN, 0, 0);
        for (record, position) in input {
            if position.offset() == 0 {
                newest = i64::MIN;
            }
            if let Some(time) = table.added_row(&record).and_then(|row| row[column].as_int()) {
                newest = newest.max(time);
                records += u64::from(newest.saturating_sub(time) > delay);
                disorder = disorder.max(newest.saturating_sub(time));
            }
        }
        let [delay, disorder] = [delay, disorder].map(|millis| Name(duration_text(millis)));
        let table = component_name(spout);
        (records > 0).then_some(Warning::TightWatermark { table, delay, records, disorder })
    };
    topology.spouts().filter_map(warning).collect()
}

/// Warns about look-ups in a table that starts empty, and to which no component writes.
fn futile_lookups(topology: &Topology) -> Vec<Warning> {
    let writes = |component: &&Component| {
        component.table == TableAccess::Updates
            || matches!(component.kind, ComponentKind::Sink(Delivery::Idempotent))
    };
    let warning = |bolt: &Component| {
        let service = topology.service(bolt.service?);
        let mut writers = topology.components().iter().filter(writes);
        let is_empty = (service.is::<TableSettings>() || service.is::<PostgresSettings>())
            && writers.all(|writer| writer.service != bolt.service);
        let service = Name(service.name.to_string());
        is_empty.then(|| Warning::NothingToLookUp { bolt: component_name(bolt), service })
    };
    let bolts =
        topology.components().iter().filter(|component| component.table == TableAccess::LookUps);
    bolts.filter_map(warning).collect()
}

/// Warns about settings of the sink system that have no effect, except those of `random-knobs`.
fn unused_settings(scenario: &Scenario, topology: &Topology) -> Vec<Warning> {
    let (sink, default) = (&scenario.sink, SinkSystemSettings::default());
    let mut services = topology.components().iter().filter_map(|component| component.service);
    let is_used = services.any(|service| topology.service(service).name == Role::SinkSystem.name());
    let is_kafka = |id| topology.service(id).is::<KafkaSettings>();
    let has_kafka = topology.sinks().filter_map(|sink| sink.service).any(is_kafka);
    if has_kafka || is_used && scenario.cluster.kind_of("sink-system") != "postgres" {
        return Vec::new();
    }
    let settings = [
        ("sink.service", sink.service != default.service),
        ("sink.rewrite-after", sets_rewrite_after(scenario)),
    ];
    let unused = settings.into_iter().filter(|(_, is_unused)| *is_unused);
    let warning = |setting: &str| Warning::SettingUnused {
        setting: Name(setting.to_string()),
        is_database: is_used,
    };
    unused.map(|(setting, _)| warning(setting)).collect()
}

fn unused_keys(UnusedKeys { mut keys, condition }: UnusedKeys) -> Warning {
    let (setting, mut condition) = (Name(keys.remove(0)), condition.to_string());
    if !keys.is_empty() {
        condition += &format!("; the same goes for `{}`", keys.join("` or `"));
    }
    Warning::SettingInapplicable { setting, condition: Name(condition) }
}

fn inapplicable_settings(scenario: &Scenario) -> impl Iterator<Item = Warning> {
    let mut redeployments =
        scenario.operations.iter().filter_map(|spec| spec.operation.redeployment());
    let lacks_state = redeployments.any(|how| {
        how.ignores_unclaimed && matches!(how.from, StartFrom::Offsets | StartFrom::Nothing)
    });
    let lacks_wait = scenario
        .topology
        .vertices
        .iter()
        .any(|(_, vertex)| vertex.ordered && vertex.wait.is_none());
    let settings = [
        (lacks_state, "ignore-unclaimed-state", "a start from a savepoint or checkpoint"),
        (lacks_wait, "ordered", "`wait`"),
    ];
    settings.into_iter().filter(|(is_unmet, ..)| *is_unmet).map(|(_, setting, condition)| {
        Warning::SettingInapplicable {
            setting: Name(setting.into()),
            condition: Name(condition.into()),
        }
    })
}

/// Warns about hazards that are allowed for a sink that the job does not have. This is not an
/// error, because one list serves all jobs and versions of a project.
fn unknown_allowed_sinks(scenario: &Scenario) -> Vec<Warning> {
    let Some(parsed) = scenario.origin.script() else { return Vec::new() };
    let warning = |id: &String| {
        let allowed_place = Allowance::parse(id).and_then(|allowance| allowance.place);
        if allowed_place.is_some_and(|table| parsed.script().codec(table).is_some()) {
            return None;
        }
        let sink =
            allowed_place.or_else(|| Some(HazardKind::of_id(id).and(id.split_once(':'))?.1))?;
        let is_unknown = parsed.script().job.inserts.iter().all(|insert| insert.sink != sink);
        is_unknown.then(|| Warning::SettingInapplicable {
            setting: Name(format!("allow {id}")),
            condition: Name(format!("a sink named `{sink}`")),
        })
    };
    scenario.allow_hazards.iter().filter_map(warning).collect()
}

fn sets_rewrite_after(scenario: &Scenario) -> bool {
    scenario.sink.rewrite_after != SinkSystemSettings::default().rewrite_after
        && !scenario.drew.contains_key("rewrite-after")
}

/// Warns about brokers or a consumer group without spouts, and about partitions without sinks.
fn unused_kafka_settings(Setup { topology, scenario, .. }: &Setup) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for (id, service) in (0..).map(ServiceId).zip(topology.services()) {
        let kafka: Option<&KafkaSettings> = service.settings();
        let Some(kafka) = kafka else { continue };
        let warning = |key: &str, is_for_spouts: bool| Warning::KafkaSettingUnused {
            setting: Name(format!("services.{}.{key}", service.name)),
            is_for_spouts,
        };
        let is_unread = topology.spouts().all(|spout| spout.service != Some(id));
        if service.name == Role::Broker.name() && service.nodes > 1 && is_unread {
            let setting = Name("cluster.brokers".to_string());
            warnings.push(Warning::KafkaSettingUnused { setting, is_for_spouts: true });
        }
        if kafka.group.is_some() && is_unread && scenario.stream_groups().next().is_none() {
            warnings.push(warning("group", true));
        }
        if topology.sinks().all(|sink| sink.service != Some(id)) {
            warnings.extend(kafka.partitions.map(|_| warning("partitions", false)));
            warnings.extend((kafka.acks != Acks::All).then(|| warning("acks", false)));
        }
    }
    warnings
}

/// Warns about settings that have no effect because another job reads the topic of this one.
pub(in super::super) fn of_upstream(upstream: &Upstream) -> Vec<Warning> {
    let Setup { scenario, topology, upstream_notes, .. } = &upstream.setup;
    let warning = |setting: String, is_of_topic: bool| Warning::UpstreamSettingUnused {
        setting: Name(setting),
        is_of_topic,
    };
    let mut warnings = upstream_notes.warnings.clone();
    if !scenario.submissions.is_empty() {
        warnings.push(warning("submit".to_string(), false));
    }
    let Some(id) = topology.component(upstream.topic.sink).service else { return warnings };
    let service = topology.service(id);
    let kafka: Option<&KafkaSettings> = service.settings();
    let is_only_sink = topology.sinks().filter(|sink| sink.service == Some(id)).count() == 1;
    let partitions = kafka.and_then(|kafka| kafka.partitions).filter(|_| is_only_sink);
    if partitions.is_some_and(|count| count != upstream.topic.partitions) {
        warnings.push(warning(format!("services.{}.partitions", service.name), true));
    }
    if kafka.is_some() && sets_rewrite_after(scenario) {
        warnings.push(warning("sink.rewrite-after".to_string(), true));
    }
    warnings
}

/// Warns about the `input.topic.settings` that the reader's own settings replace in a shared world.
pub(in super::super) fn replaced_settings(reader: &Scenario) -> Vec<Warning> {
    let InputSource::Topic { settings, .. } = &reader.input.source else { return Vec::new() };
    let keys = settings.iter().filter_map(|setting| Some(setting.split_once('=')?.0.trim()));
    keys.filter(|key| matches!(key.split('.').next(), Some("network" | "disk" | "clock")))
        .map(|key| Warning::UpstreamSettingUnused {
            setting: Name(key.to_string()),
            is_of_topic: false,
        })
        .collect()
}

/// Warns about sinks without output, except sinks for late, timed-out or dead-letter records.
fn silent_sinks(cluster: &SimulatedCluster, outcome: &RunOutcome) -> Vec<Warning> {
    let (topology, records) = (&cluster.setup.topology, outcome.flow.records);
    let is_reject_stream = |input: &Input| {
        let stream = topology.stream_of(input);
        [LATE, TIMED_OUT].contains(&stream.name.as_str())
    };
    let expected = &cluster.setup.scenario.expected_rows;
    let old = cluster.setup.old_run().filter(|old| old.facts.states.is_empty());
    let silent = topology.sinks().filter(|sink| {
        outcome.published.get(sink.name.as_str()) == Some(&0)
            // A rescaled job may have published all its rows before.
            && old.is_none_or(|old| old.outcome.published.get(sink.name.as_str()) <= Some(&0))
            && sink.name != DEAD_LETTERS
            && expected.get(sink.name.as_str()).is_none_or(|rows| rows != NO_ROWS)
            && !sink.inputs.iter().all(is_reject_stream)
    });
    silent.map(|sink| Warning::NothingPublished { sink: component_name(sink), records }).collect()
}

/// Returns the columns that are null in every row of a sink's final table, with their indices. A
/// run that keeps no such table has none.
fn null_fields(cluster: &SimulatedCluster, sink: &Component) -> Option<Vec<(usize, RowField)>> {
    let (setup, observer) = (&cluster.setup, cluster.world.watcher());
    let visible;
    let (rows, fields): (Vec<&[Value]>, _) = if setup.has_all_rows(&sink.name) {
        let recorded = observer.rows.as_ref()?.rows_of(sink.id)?;
        // The last change usually shows that there is no need to build the table.
        let last = recorded.changes.last()?;
        if last.kind.adds() && !last.row.values.contains(&Value::Null) {
            return None;
        }
        visible = recorded.table();
        (visible.iter().map(|row| &row.values[..]).collect(), recorded.fields.clone())
    } else {
        let oracle = observer.checkers.recovery.oracle_results();
        let table = &oracle.filter(|_| setup.topology.is_sql())?.results[usize::from(sink.id.0)];
        // The first field is the kind of the change.
        let fields = RowField::for_input(&setup.topology, &sink.inputs[0]).split_off(1);
        (table.rows().map(|(row, _)| &row[..]).collect(), fields)
    };
    let is_null = |at: usize| rows.iter().all(|row| row.get(at) == Some(&Value::Null));
    (!rows.is_empty()).then(|| (0..).zip(fields).filter(|(at, _)| is_null(*at)).collect())
}

/// Returns the likely cause of a null column, or `None` if the query asks for null or only passes
/// on an empty column of its input, which has its own warning.
fn cause_of_nulls(setup: &Setup, sink: &Component, column: usize) -> Option<String> {
    const UNKNOWN: &str = "the cause is not known";
    let Some(JobOracle { job, .. }) = JobOracle::of(&setup.topology) else {
        return Some(UNKNOWN.into());
    };
    let causes = NullCauses::new(job, &sink.name, column);
    let is_empty = |(table, column): (usize, usize)| {
        let (table, name) = (&job.tables[table].name, &job.tables[table].columns[column].name);
        let empty = columns_without_values(setup, table);
        empty.iter().any(|(path, _)| path.split('.').next() == Some(name))
    };
    if causes.is_intended() || causes.sources.into_iter().any(is_empty) {
        return None;
    }
    Some(match causes.steps.is_empty() {
        true => UNKNOWN.into(),
        false => format!("probably {}", Vec::from_iter(causes.steps).join(", or ")),
    })
}

/// Warns about the columns of a sink that are null in every row, once for each cause.
fn null_columns(cluster: &SimulatedCluster, sink: &Component) -> Vec<Warning> {
    let (setup, scenario) = (&*cluster.setup, &cluster.setup.scenario);
    // Expected rows say which nulls are right. The fields of a jar's records are not its columns,
    // and without a plan a literal `NULL` cannot be recognized.
    if scenario.expected_rows.contains_key(sink.name.as_str())
        || scenario.generated_files
        || scenario.hosting() == Hosting::Job
        || scenario.origin.script().is_some_and(|parsed| parsed.unplanned.is_some())
    {
        return Vec::new();
    }
    let mut by_cause = BTreeMap::<String, Vec<String>>::new();
    for (at, field) in null_fields(cluster, sink).into_iter().flatten() {
        if let Some(cause) = cause_of_nulls(setup, sink, at) {
            by_cause.entry(cause).or_default().push(format!("`{}`", field.name));
        }
    }
    let warning = |(cause, columns): (String, Vec<String>)| Warning::NullColumns {
        sink: component_name(sink),
        columns: Name(columns.join(", ")),
        is_generated: setup.topology.is_sql() && !scenario.has_own_data(),
        cause: UserText(cause),
    };
    by_cause.into_iter().map(warning).collect()
}

/// The extent of a watermark stall: the number of records that still wait, or its duration.
enum Stall {
    Current { waiting: u64 },
    Past(Span),
}

/// Returns one warning per source partition that holds back a watermark at the end of the run,
/// or did so for at least [`STALL_THRESHOLD`].
fn stalled_watermarks(cluster: &SimulatedCluster, event_times: &EventTimes) -> Vec<Warning> {
    let (dataflow, log) = (&cluster.world.watcher().checkers.dataflow, &cluster.setup.log);
    let (mut warnings, mut reported) = (Vec::new(), Vec::new());
    let idles = |spout| {
        let source = dataflow.topology.component(spout).timing.source;
        source.is_some_and(|source| source.strategy.idle.is_some())
    };
    for component in event_time_bolts(dataflow) {
        let last = event_times.slowest(dataflow, component).filter(|_| log.is_unbounded);
        let current_stall = last.and_then(|(source, time)| {
            let spouts = dataflow.upstream(component).filter(|source| source.inputs.is_empty());
            let times =
                spouts.flat_map(|spout| order_free::event_times(dataflow, log, spout)).flatten();
            let waiting = times.filter(|later| Some(*later) > time.highest).count() as u64;
            (waiting > 0).then_some((source, time.highest, Stall::Current { waiting }))
        });
        let longest = event_times.longest_stalls.get(&component.id);
        let past_stall = longest.and_then(|stall| {
            let time = match cluster.setup.scenario.pace.epoch {
                None => Some(stall.length).filter(|length| *length >= STALL_THRESHOLD),
                // Pauses are usual in a sample, and an idle timeout says how long they may be.
                Some(_) => (stall.advances >= STALL_ADVANCES && !idles(stall.source.0))
                    .then_some(stall.with_pauses),
            };
            Some((stall.source, stall.highest_time, Stall::Past(time?)))
        });
        let stall = current_stall.or(past_stall).filter(|(source, ..)| !reported.contains(source));
        let Some((source @ (spout, partition), highest, extent)) = stall else { continue };
        reported.push(source);
        let (topic, partition) = dataflow.topology.topic_of(partition);
        let (bolt, topic) = (component_name(component), Name(topic.to_string()));
        let newest = highest.map(|time| Name(timestamp_text(time)));
        let (idles, spout) = (idles(spout), component_name(dataflow.topology.component(spout)));
        warnings.push(match extent {
            Stall::Current { waiting } => {
                Warning::WatermarkStands { bolt, waiting, spout, topic, partition, newest, idles }
            }
            Stall::Past(time) => {
                Warning::WatermarkStood { bolt, time, spout, topic, partition, newest, idles }
            }
        });
    }
    warnings
}
