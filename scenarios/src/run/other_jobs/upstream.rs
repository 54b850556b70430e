//! Builds the input of a job, with the job that publishes it if there is one.
//!
//! That *upstream* job is either *joined*, so that it runs in the same simulation as its reader, or
//! *copied*, so that it runs alone first and the reader gets its records. Joining needs a
//! *rehearsal*, a preliminary run that collects the topic's records for the checkers.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use stormglass_api::component::Spout;
use stormglass_api::log::{InputLog, PartitionEnd};
use stormglass_api::topology::{Component, ComponentKind, Delivery, Topology};
use stormglass_cluster::cluster::topics_between_jobs::PublishedTopic;
use stormglass_cluster::connector::BoundConnector;
use stormglass_connectors::kafka::KafkaSettings;
use stormglass_connectors::kafka::model::partitioner::partition_of;
use stormglass_format::plan::{Plan, PlannedAction, PlannedFault, Trigger};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Role;
use stormglass_format::scenario::{
    InputSource, Phase, RecordedPace, RecoveryMechanism, Scenario, TriggerEvent, folder_of,
};
use stormglass_generators::faults;
use stormglass_inputs::file::{InputFile, Loader};
use stormglass_inputs::records;
use stormglass_reference::dataflow::queue_broker_of;
use stormglass_sim::draw::{RandomStream, Rng};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::settings::suggest;
use stormglass_sim::time::{Instant, Span};
use stormglass_topologies::{Registry, topic};
use stormglass_verdict::finding::UserText;

use super::intermediate;
use crate::catalog;
use crate::outcome::TopicFacts;
use crate::run::checks::warnings;
use crate::run::setup::{Setup, Upstream, UpstreamNotes, with_topic};

/// The fields of a [`Setup`] that describe its input.
pub(crate) struct Input {
    pub(crate) log: InputLog,
    pub(crate) published: Option<InputLog>,
    pub(crate) topic: Option<TopicFacts>,
    pub(crate) upstream: Option<Upstream>,
    pub(crate) notes: UpstreamNotes,
    pub(crate) pace: RecordedPace,
}

impl From<InputLog> for Input {
    fn from(log: InputLog) -> Input {
        Input {
            log,
            published: None,
            topic: None,
            upstream: None,
            notes: UpstreamNotes::default(),
            pace: RecordedPace::default(),
        }
    }
}

impl Input {
    pub(crate) fn duration(&self) -> Span {
        self.upstream
            .as_ref()
            .map_or_else(|| records::duration(&self.log), |upstream| upstream.duration)
    }

    /// Generates the fault plan of a seed for this input.
    pub(crate) fn plan(
        &self,
        scenario: &Scenario,
        topology: &Topology,
        seed: u64,
    ) -> Result<Plan, Diagnostic> {
        faults::plan(
            &Scenario { pace: self.pace.clone(), ..scenario.clone() },
            topology,
            seed,
            self.duration(),
        )
    }

    /// Decides whether the upstream job runs in the world of its reader, or alone before it.
    ///
    /// The faults that the scenario draws for the seed count even if the `given` plan lacks them,
    /// so that a shrunk plan runs in the same world.
    pub(crate) fn joined_or_copied(
        mut self,
        scenario: &Scenario,
        topology: &Topology,
        seed: u64,
        given: &[PlannedFault],
    ) -> Input {
        let Some(upstream) = &mut self.upstream else { return self };
        let drawn = faults::plan(scenario, topology, seed, upstream.duration);
        let mut faults = drawn.iter().flat_map(|plan| &plan.faults).chain(given);
        let writer = &upstream.setup.topology;
        let is_queue = !writes_to_kafka(writer, writer.component(upstream.topic.sink));
        if is_queue || needs_own_input(scenario, topology) || faults.any(depends_on_own_input) {
            return self.copied();
        }
        upstream.move_to_cluster_of(scenario);
        self.notes.warnings.extend(warnings::replaced_settings(scenario));
        self
    }

    /// Replaces the upstream job by a copy of its topic.
    pub(crate) fn copied(self) -> Input {
        let Some(copy) = self.upstream.as_ref().map(Upstream::copy) else { return self };
        let fill = |records| with_topic(&self.log, records, PartitionEnd::Known);
        let (log, published) = (fill(copy.records), copy.uncompacted.map(fill));
        Input { log, published, topic: Some(copy.facts), upstream: None, ..self }
    }
}

impl Upstream {
    /// Gives this job and those before it the network, disks and clocks of the reader.
    fn move_to_cluster_of(&mut self, reader: &Scenario) {
        let scenario = Arc::make_mut(&mut self.setup.scenario);
        scenario.network = reader.network.clone();
        scenario.disk = reader.disk.clone();
        scenario.clock = reader.clock.clone();
        // Thresholds describe a run without the faults of the reader.
        scenario.thresholds.clear();
        if let Some(earlier) = &mut self.setup.upstream {
            Arc::make_mut(earlier).move_to_cluster_of(reader);
        }
    }
}

/// Whether a fault acts on the job's own copy of its input, or waits for a phase that follows from
/// its lag, which a rehearsal does not know.
fn depends_on_own_input(fault: &PlannedFault) -> bool {
    let is_by_lag =
        |phase: &Phase| matches!(phase, Phase::Running | Phase::Replay | Phase::CatchUp);
    matches!(fault.action, PlannedAction::Rewind { .. } | PlannedAction::Trim { .. })
        || matches!(&fault.trigger, Trigger::On(on) if on.chain().any(|stage| {
            matches!(&stage.event, TriggerEvent::Entered(phase) if is_by_lag(phase))
                || stage.during.iter().any(is_by_lag)
        }))
}

/// Whether a job needs its input in a service of its own, or before it starts.
fn needs_own_input(scenario: &Scenario, topology: &Topology) -> bool {
    let input = &scenario.input;
    let readers = topology.spouts().filter(|spout| spout.partitions.start == 0);
    let mut services = readers.filter_map(|spout| topology.service(spout.service?).settings());
    services.any(|kafka: &KafkaSettings| kafka.group.is_some())
        || !scenario.cluster.is_kafka(Role::Broker)
        || input.service.is_some()
        || scenario.cluster.brokers > 1
        || !input.keep.is_empty()
        || input.retention.is_some()
        || scenario.recovery == RecoveryMechanism::Replay
        || !scenario.rescaled_from.is_empty()
        || scenario.operations.iter().any(|spec| spec.operation.is_upgrade())
        || scenario.queries.as_ref().is_some_and(|queries| queries.keys.is_empty())
}

fn writes_to_kafka(topology: &Topology, sink: &Component) -> bool {
    sink.service.is_some_and(|id| topology.service(id).is::<KafkaSettings>())
}

/// Builds the input of a seed. `readers` are the scenarios that read a topic of this scenario,
/// directly or indirectly, nearest first.
///
/// # Errors
/// If a file or a scenario is invalid, or the scenarios read each other in a cycle.
pub(crate) fn build_input(
    scenario: &Scenario,
    topology: &Topology,
    registry: &Registry,
    seed: u64,
    loader: &Loader<'_>,
    readers: &[&Scenario],
) -> Result<Input, Diagnostic> {
    if intermediate::reads_other_jobs(scenario) {
        let all = scenario.of_job(0)?.prepared(registry, seed)?;
        let topology = all.initial_topology(registry, None)?;
        let input = build_input(&all, &topology, registry, seed, loader, readers)?;
        return Ok(Input { log: intermediate::part_of(scenario, &all, &input.log), ..input });
    }
    let seed = scenario.offset_seed(seed);
    let (mut log, mut upstream) =
        primary_input(scenario, topology, registry, seed, loader, readers)?;
    for (name, topic) in &scenario.topics {
        let seed = match topic.source {
            // The keys of generated rows meet in joins only if all tables have the same seed.
            InputSource::Rows { .. } => seed,
            _ => RandomStream::new(seed, &[fingerprint(name.as_bytes())]).next_u64(),
        };
        let path = format!("topics.{name}");
        let spouts = spouts_of(topology, log.partitions.len());
        log = log.concat(catch_user_panic(scenario, &path, || {
            records::for_topic(scenario, &path, topic, &spouts, registry, seed, loader)
        })?);
    }
    let (log, pace) = records::keep_pace(scenario, &log, seed)?;
    let log = intermediate::fill(scenario, log, pace.epoch.unwrap_or(scenario.clock_epoch()));
    if let Some(Upstream { duration, .. }) = &mut upstream {
        *duration = records::duration(&log).max(*duration);
    }
    let log = InputLog { is_unbounded: scenario.input.endless, ..log };
    let notes = upstream.as_ref().map(|upstream| UpstreamNotes {
        file_digest: upstream.setup.file_digest(),
        warnings: warnings::of_upstream(upstream),
    });
    Ok(Input { upstream, pace, notes: notes.unwrap_or_default(), ..Input::from(log) })
}

/// Generates the records of the topic at `path`. A panic in user code is reported as a scenario
/// error.
fn catch_user_panic(
    scenario: &Scenario,
    path: &str,
    records: impl FnOnce() -> Result<InputLog, Diagnostic>,
) -> Result<InputLog, Diagnostic> {
    catch_unwind(AssertUnwindSafe(records)).unwrap_or_else(|panic| {
        let UserText(message) = UserText::from_panic(&*panic);
        let message = format!("generating the records of `{path}` panicked: {message}");
        let help = "check the topic's generator, and `record_key` of the spouts that read it";
        Err(scenario.origin.error_at_value(path, message).help(help))
    })
}

/// Returns the spouts that read the topic starting at `first_partition`.
fn spouts_of(topology: &Topology, first_partition: usize) -> Vec<&dyn Spout> {
    let starts_there = |spout: &&Component| usize::from(spout.partitions.start) == first_partition;
    let spouts = topology.spouts().filter(starts_there).filter_map(|spout| match &spout.kind {
        ComponentKind::Spout(spout) => Some(&**spout),
        _ => None,
    });
    spouts.collect()
}

/// Builds the topic named `input`. It is empty if another job publishes it.
fn primary_input(
    scenario: &Scenario,
    topology: &Topology,
    registry: &Registry,
    seed: u64,
    loader: &Loader<'_>,
    readers: &[&Scenario],
) -> Result<(InputLog, Option<Upstream>), Diagnostic> {
    let InputSource::Topic { from, sink, isolation, settings, limit, compacted_until } =
        &scenario.input.source
    else {
        let spouts = spouts_of(topology, 0);
        let log = catch_user_panic(scenario, "input", || {
            records::for_topic(scenario, "input", &scenario.input, &spouts, registry, seed, loader)
        })?;
        return Ok((log, None));
    };
    let error_at = |path: &str, message: String, help: String| {
        scenario.origin.error_at_value(&format!("input.topic.{path}"), message).help(help)
    };
    let upstream = load_scenario(scenario, from, settings, "input.topic.from", loader)?;
    let readers = [&[scenario], readers].concat();
    let text =
        |scenario: &Scenario| scenario.origin.text_and_settings().map(|(text, _)| text.to_string());
    if readers.iter().any(|reader| text(reader) == text(&upstream)) {
        let names = readers.iter().rev().map(|reader| reader.origin.source());
        let names = names.chain([from.as_str()]).collect::<Vec<_>>().join(" reads ");
        let help = "give one of them another input, such as `words`".to_string();
        return Err(error_at("from", format!("topics cannot form a cycle: {names}"), help));
    }
    let upstream_loader = relative_loader(from, loader);
    let setup =
        Setup::draw(&upstream, registry, &upstream_loader, seed, &readers)?.with_aimed_operations();
    if setup.upgrade.is_some() {
        let message =
            format!("`{from}` starts from a savepoint, so its topic lacks the earlier records");
        let help = "read a scenario without `rescaled-from` and `upgrade`".to_string();
        return Err(error_at("from", message, help));
    }
    let sink = find_sink(&setup.topology, sink.as_deref())
        .map_err(|(message, help)| error_at("sink", format!("`{from}` {message}"), help))?;
    let is_kafka = writes_to_kafka(&setup.topology, sink);
    let is_queue = queue_broker_of(&setup.topology, sink).is_some();
    let service = sink.service.map(|id| setup.topology.service(id));
    if let Some(service) = service
        && !is_kafka
        && !is_queue
    {
        let message =
            format!("`{}` writes to `{}`, which no other job can read", sink.name, service.name);
        let help = "let it publish to Kafka, or to a queue".to_string();
        return Err(error_at("from", message, help));
    }
    if matches!(sink.kind, ComponentKind::Sink(Delivery::Aggregating)) {
        let message = format!("`{}` is an aggregating sink, so it publishes no records", sink.name);
        return Err(error_at("from", message, "make it a transactional sink".to_string()));
    }
    if compacted_until.is_some() && !is_kafka {
        let message =
            format!("`{}` writes to a queue, and only a topic can be compacted", sink.name);
        return Err(error_at("compacted-until", message, "remove it".to_string()));
    }
    let (duration, partitions) = (setup.input_duration(), scenario.input.partitions);
    let topic = PublishedTopic {
        sink: sink.id,
        partitions,
        isolation: *isolation,
        limit: *limit,
        compacted_until: compacted_until
            .map(|share| Instant::ZERO + duration.scale(share.0.into(), 1_000_000)),
        is_endless: scenario.input.endless,
        format: topic::write,
        partitioner: partition_of,
    };
    let log = InputLog::new(vec![Vec::new(); partitions.into()]);
    Ok((log, Some(Upstream { setup, topic, duration, seal: None })))
}

/// Loads the shipped scenario or `.toml` file named `from`. Errors refer to the setting at `path`.
pub(crate) fn load_scenario(
    scenario: &Scenario,
    from: &str,
    settings: &[String],
    path: &str,
    loader: &Loader<'_>,
) -> Result<Scenario, Diagnostic> {
    let error =
        |message: String, help: String| scenario.origin.error_at_value(path, message).help(help);
    let read = |loader: &Loader<'_>, file: &str| {
        let text = loader(file).and_then(|content| content.into_text(file));
        let text = text.map(|text| text.replace("\r\n", "\n"));
        text.map_err(|why| error(why, String::new()))
    };
    let loaded = match from.ends_with(".toml") {
        true => {
            let source = &folder_of(scenario.origin.source()).join(from).display().to_string();
            let settings = &Vec::from_iter(settings.iter().map(Into::into));
            let read_script = |file: &str| read(&relative_loader(from, loader), file);
            Scenario::parse_with_script(&read(loader, from)?, source, settings, &read_script)
        }
        false if catalog::find(from).is_some() => catalog::load(from, settings),
        false => {
            let names = catalog::list().iter().map(|entry| entry.name);
            let message = format!("`{from}` is neither a shipped scenario nor a `.toml` file");
            return Err(error(message, suggest(from, names, "scenarios")));
        }
    };
    let table = path.rsplit_once('.').map_or("", |(table, _)| table);
    loaded.map_err(|problem| match problem.source.as_str() {
        "--set" => Diagnostic { source: format!("{table}.settings"), ..problem },
        _ => problem,
    })
}

/// Returns a loader that resolves file names relative to the scenario `from`.
pub(crate) fn relative_loader<'a>(
    from: &'a str,
    loader: &'a Loader<'a>,
) -> impl Fn(&str) -> Result<InputFile, String> + use<'a> {
    let folder = from.rfind(std::path::is_separator).map_or("", |end| &from[..=end]);
    move |name| match from.ends_with(".toml") {
        true => loader(&format!("{folder}{name}")),
        false => catalog::file(name),
    }
}

/// Returns the sink with this name, or the only sink if no name is given.
/// An error has a message and a help text.
fn find_sink<'a>(
    topology: &'a Topology,
    name: Option<&str>,
) -> Result<&'a Component, (String, String)> {
    let sinks: Vec<&Component> = topology.sinks().collect();
    let names = || sinks.iter().map(|sink| sink.name.as_str());
    match (name, &sinks[..]) {
        (None, [only]) => Ok(only),
        (None, _) => {
            let message = format!("has {} sinks", sinks.len());
            Err((message, format!("name one: {}", names().collect::<Vec<_>>().join(", "))))
        }
        (Some(name), _) => sinks
            .iter()
            .find(|sink| sink.name == name)
            .copied()
            .ok_or_else(|| (format!("has no sink `{name}`"), suggest(name, names(), "sinks"))),
    }
}
