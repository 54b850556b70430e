//! Creates the [`Setup`] of a run from a scenario: input, fault plan, expected rows, submitted
//! topologies, and the savepoint of `rescaled-from`.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::component::Record;
use stormglass_api::ids::ServiceId;
use stormglass_api::log::{InputLog, ProducerRetry};
use stormglass_api::topology::Topology;
use stormglass_cluster::connector::BoundConnector;
use stormglass_format::plan::Plan;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{ClusterSettings, InputSource, Medium, Scenario, SubmissionSpec};
use stormglass_generators::{DrawScenario, faults};
use stormglass_inputs::file::Loader;
use stormglass_inputs::records;
use stormglass_inputs::rows::ExpectedRows;
use stormglass_sim::draw::{RandomStream, Rng};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Share;
use stormglass_topologies::Registry;

use super::Run;
use super::other_jobs::upstream::{self, Input};
use super::setup::{RecordOptions, Setup, Submission, UpgradeSetup, table_input};
use crate::run::savepoint::{Savepoint, stop_halfway};

impl Setup {
    /// Generates the input and the fault plan for a seed.
    ///
    /// # Errors
    /// If the scenario is invalid, or refers to something that does not exist.
    pub fn new(
        scenario: &Arc<Scenario>,
        registry: &Registry,
        loader: &Loader<'_>,
        seed: u64,
    ) -> Result<Setup, Diagnostic> {
        Setup::draw(scenario, registry, loader, seed, &[])?.with_submissions(registry, loader)
    }

    /// Like [`Setup::new`], without submissions, for a job whose topic `readers` read.
    pub(super) fn draw(
        scenario: &Scenario,
        registry: &Registry,
        loader: &Loader<'_>,
        seed: u64,
        readers: &[&Scenario],
    ) -> Result<Setup, Diagnostic> {
        Setup::build(scenario, registry, seed, |scenario, topology| {
            let input = upstream::build_input(scenario, topology, registry, seed, loader, readers)?;
            let input = input.joined_or_copied(scenario, topology, seed, &[]);
            let plan = faults::plan(scenario, seed, input.duration())?;
            Ok((input, plan))
        })?
        .with_expected_rows(loader)
    }

    /// Creates a run that continues from the savepoint of another run, on the same input. The
    /// scenario may change the parallelism.
    ///
    /// # Errors
    /// As [`Setup::new`], or if the topology or its key groups differ from the savepoint's, or
    /// if the scenario expects rows and the savepoint lacks those that were published before it.
    pub fn from_savepoint(
        scenario: &Arc<Scenario>,
        registry: &Registry,
        loader: &Loader<'_>,
        seed: u64,
        savepoint: &Arc<Savepoint>,
    ) -> Result<Setup, Diagnostic> {
        let setup = Setup::build(scenario, registry, seed, |scenario, _| {
            let log = savepoint.log.clone();
            let plan = faults::plan(scenario, seed, records::duration(&log))?;
            Ok((Input::from(log), plan))
        })?;
        if setup.upgrade.is_some() {
            let message = "a job that starts from a savepoint cannot be upgraded again";
            let help = "change the number of tasks with `upgrade.parallelism`";
            return Err(scenario.origin.error_at_value("operation", message).help(help));
        }
        savepoint.check_compatible(&setup.scenario, &setup.topology)?;
        let setup = Setup { savepoint: Some(Arc::clone(savepoint)), predecessor: None, ..setup };
        let setup = setup.with_expected_rows(loader)?;
        setup.expected.iter().try_for_each(|expected| savepoint.check_has_rows(&expected.sink))?;
        setup.with_submissions(registry, loader)
    }

    /// Creates a run with a given plan, for example one that was loaded, edited or shrunk. The plan
    /// supplies the seed.
    ///
    /// # Errors
    /// As [`Setup::new`], or if the plan is for another scenario.
    pub fn with_plan(
        scenario: &Arc<Scenario>,
        registry: &Registry,
        loader: &Loader<'_>,
        plan: Plan,
    ) -> Result<Setup, Diagnostic> {
        if plan.scenario != scenario.name {
            let message =
                format!("the plan is for `{}`, not for `{}`", plan.scenario, scenario.name);
            return Err(Diagnostic::new("", message));
        }
        scenario.check()?;
        let mut scenario = scenario.try_drawn(plan.seed)?;
        // The cluster has an operator only if the scenario lists operations.
        // The plan also decides whether and how the job is upgraded.
        let has_upgrade = scenario.operations.iter().any(|spec| spec.operation.is_upgrade())
            || plan.operations.iter().any(|spec| spec.operation.is_upgrade());
        if scenario.operations.is_empty() || has_upgrade {
            scenario.operations = plan.operation_specs();
        }
        Setup::build(&scenario, registry, plan.seed, |scenario, topology| {
            let input =
                upstream::build_input(scenario, topology, registry, plan.seed, loader, &[])?;
            Ok((input.joined_or_copied(scenario, topology, plan.seed, &plan.faults), plan))
        })?
        .with_expected_rows(loader)?
        .with_submissions(registry, loader)
    }

    /// Draws the scenario's random choices for the seed, and calls `input` to create its input and
    /// plan.
    pub(super) fn build(
        scenario: &Scenario,
        registry: &Registry,
        seed: u64,
        input: impl FnOnce(&Scenario, &Topology) -> Result<(Input, Plan), Diagnostic>,
    ) -> Result<Setup, Diagnostic> {
        scenario.check()?;
        let scenario =
            Arc::new(scenario.try_drawn(seed)?.with_programs(registry.programs(), seed)?);
        let topology = scenario.initial_topology(registry, None)?;
        let (Input { mut log, published, topic, upstream, notes }, plan) =
            input(&scenario, &topology)?;
        for (id, service) in (0..).map(ServiceId).zip(topology.services()) {
            log = service.connector().derive_input(&topology, id, log).map_err(|why| {
                Diagnostic::new(scenario.origin.source(), format!("`{}`: {why}", service.name))
            })?;
        }
        let loaded = scenario.origin.script().and_then(|parsed| {
            parsed.script().with_initial_rows(|table| {
                let (source, records) = table_input(&scenario, &topology, &log, table)?;
                // Another job publishes its rows during the run.
                (!matches!(source, InputSource::Topic { .. })).then(|| records.collect())
            })
        });
        let mut topology = match &loaded {
            Some(script) => scenario.initial_topology(registry, Some(script))?,
            None => topology,
        };
        let (savepoint, predecessor) = match scenario.rescaled_from.is_empty() {
            true => (None, None),
            false => predecessor(&scenario, registry, &log, seed)?.unzip(),
        };
        let mut topologies = scenario.upgraded_topologies(registry, loaded.as_ref())?;
        let upgrade = topologies.last().cloned().map(|last| {
            topologies.insert(0, std::mem::replace(&mut topology, last));
            let operations = plan.operations.clone();
            UpgradeSetup { topologies, operations, index: 0, old_run: None }
        });
        Ok(Setup {
            scenario,
            topology,
            log,
            published,
            topic,
            upstream: upstream.map(Arc::new),
            upstream_notes: notes,
            plan,
            bugs: Vec::new(),
            record: RecordOptions::default(),
            focus: Default::default(),
            expected: Arc::default(),
            fail_fast: false,
            savepoint,
            predecessor,
            upgrade,
            lasting_job: None,
            submitted: Vec::new(),
        })
    }

    pub(super) fn with_expected_rows(self, loader: &Loader<'_>) -> Result<Setup, Diagnostic> {
        let expected = ExpectedRows::load(&self.scenario, &self.topology, loader)?.into();
        Ok(Setup { expected, ..self })
    }

    fn with_submissions(
        mut self,
        registry: &Registry,
        loader: &Loader<'_>,
    ) -> Result<Setup, Diagnostic> {
        let host = Arc::clone(&self.scenario);
        let times = faults::submission_times(&host, self.plan.seed, self.input_duration());
        for (number, (spec, at)) in (1..).zip(host.submissions.iter().zip(times)) {
            let path = format!("submit.{number}.scenario");
            let other =
                upstream::load_scenario(&host, &spec.scenario, &spec.settings, &path, loader)?;
            // Derive a separate seed; the same seed would generate equal inputs.
            let purpose = [fingerprint(b"submitted"), number];
            let seed = RandomStream::new(self.plan.seed, &purpose).next_u64();
            let other = on_cluster(other.try_drawn(seed)?, &host, spec);
            if other.operations.iter().any(|spec| spec.operation.is_upgrade()) {
                let problem = host.origin.error_at_value(&path, "a submitted job has no upgrade");
                return Err(problem.help("upgrade it in a scenario of its own"));
            }
            if other.topic_in(Medium::LocalFiles).is_some() {
                let message = "its input lies in files on the worker machines, which it shares";
                let help = "add `input.medium=topic` to `settings`";
                return Err(host.origin.error_at_value(&path, message).help(help));
            }
            let loader = upstream::relative_loader(&spec.scenario, loader);
            let delay = at.since(Instant::ZERO);
            let setup = Setup::build(&other, registry, seed, |other, topology| {
                let input =
                    upstream::build_input(other, topology, registry, seed, &loader, &[&host])?;
                let Input { log, published, topic, notes, .. } = input.copied();
                let mut plan = faults::plan(other, seed, records::duration(&log))?;
                for operation in &mut plan.operations {
                    operation.at += delay;
                }
                let (log, published) =
                    (delayed(&log, delay), published.map(|log| delayed(&log, delay)));
                Ok((Input { log, published, topic, upstream: None, notes }, plan))
            })?;
            self.submitted.push(Submission { at, setup: setup.with_expected_rows(&loader)? });
        }
        Ok(self)
    }
}

/// A savepoint, and the run that took it.
type Predecessor = (Arc<Savepoint>, Arc<Setup>);

/// Runs the job without faults at the parallelism of `rescaled-from`, and stops it with a savepoint
/// when half of the input has arrived. Returns the savepoint and that run's setup, or `None` if the
/// job was too overloaded to stop.
fn predecessor(
    scenario: &Scenario,
    registry: &Registry,
    log: &InputLog,
    seed: u64,
) -> Result<Option<Predecessor>, Diagnostic> {
    let mut fault_free = stop_halfway(scenario);
    fault_free.topology.parallelism.extend(std::mem::take(&mut fault_free.rescaled_from));
    (fault_free.faults, fault_free.chaos, fault_free.queries) = (Vec::new(), Vec::new(), None);
    fault_free.rare_events = Share(0);
    // The scenario's checkpoint timeout must not make this savepoint fail.
    fault_free.checkpoint.timeout = fault_free.checkpoint.timeout.max(Span::secs(10));
    let setup = Setup::build(&fault_free, registry, seed, |calm, _| {
        let plan = faults::plan(calm, seed, records::duration(log))?;
        Ok((Input::from(log.clone()), plan))
    })?;
    let (_, savepoint) = Run::new(setup.clone()).finish_with_savepoint();
    Ok(savepoint.map(|savepoint| (savepoint, Arc::new(setup))))
}

/// Adapts a scenario to run on the machines of `host`, without faults of its own.
fn on_cluster(other: Scenario, host: &Scenario, spec: &SubmissionSpec) -> Scenario {
    Scenario {
        cluster: ClusterSettings { workers: host.cluster.workers, ..other.cluster },
        network: host.network.clone(),
        disk: host.disk.clone(),
        clock: host.clock.clone(),
        operations: spec.operations.clone(),
        rescaled_from: BTreeMap::new(),
        faults: Vec::new(),
        chaos: Vec::new(),
        submissions: Vec::new(),
        ..other
    }
}

fn delayed(log: &InputLog, by: Span) -> InputLog {
    let record = |record: Record| record.arriving_at(record.arrival + by);
    let partitions =
        log.partitions.iter().map(|partition| partition.records().map(record).collect());
    let repeat = |retry: &ProducerRetry| ProducerRetry { at: retry.at + by, offset: retry.offset };
    let repeats = log.repeats.iter().map(|retries| retries.iter().map(repeat).collect());
    let shifted = InputLog::new(partitions.collect()).with_repeats(repeats.collect());
    InputLog { is_unbounded: log.is_unbounded, ..shifted }
}
