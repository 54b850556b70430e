//! Creates the [`Setup`] of a run from a scenario: input, fault plan, expected rows and submitted
//! topologies.
//!
//! To draw a scenario is to resolve its random choices for a seed. A submission is a further job
//! that is submitted to the cluster while the first one runs.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::component::Record;
use stormglass_api::ids::ServiceId;
use stormglass_api::log::{InputLog, ProducerRetry};
use stormglass_api::topology::Topology;
use stormglass_cluster::connector::BoundConnector;
use stormglass_format::host::Hosting;
use stormglass_format::plan::Plan;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{
    ClusterSettings, InputSource, Medium, Operation, Scenario, SubmissionSpec,
};
use stormglass_generators::{DrawScenario, faults};
use stormglass_inputs::file::Loader;
use stormglass_inputs::records;
use stormglass_inputs::rows::ExpectedRows;
use stormglass_sim::draw::{RandomStream, Rng};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::time::{Instant, Span};
use stormglass_topologies::Registry;

use super::host::Host;
use super::other_jobs::upstream::{self, Input};
use super::setup::{RecordOptions, Setup, Submission, UpgradeSetup, table_input};
use super::{FaultFreeRuns, NewProcess, Trunk};
use crate::rules::{self, Always};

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
        if scenario.phases.trials == Some(true) {
            return Ok(Trunk::new(scenario, registry, loader, &[])?.setup_of(seed));
        }
        Setup::draw(scenario, registry, loader, seed, &[])?
            .with_scale_references(registry, loader)?
            .with_submissions(registry, loader)
            .map(Setup::with_aimed_operations)
    }

    /// Like [`Setup::new`], without submissions, for a job whose output topic is read by the jobs
    /// in `readers`.
    pub(super) fn draw(
        scenario: &Scenario,
        registry: &Registry,
        loader: &Loader<'_>,
        seed: u64,
        readers: &[&Scenario],
    ) -> Result<Setup, Diagnostic> {
        let mut duration = Span::ZERO;
        let setup = Setup::build(scenario, registry, seed, |scenario, topology| {
            let input = upstream::build_input(scenario, topology, registry, seed, loader, readers)?;
            let input = input.joined_or_copied(scenario, topology, seed, &[]);
            duration = input.duration();
            let plan = input.plan(scenario, topology, seed)?;
            Ok((input, plan))
        })?;
        let repetitions = faults::repetition_counts(&setup.scenario, seed, duration);
        Setup { repetitions, ..setup }.with_expectations(loader)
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
        if (scenario.operations.is_empty() || has_upgrade) && scenario.rescaled_from.is_empty() {
            scenario.operations = plan.operation_specs();
        }
        Setup::build(&scenario, registry, plan.seed, |scenario, topology| {
            let input =
                upstream::build_input(scenario, topology, registry, plan.seed, loader, &[])?;
            Ok((input.joined_or_copied(scenario, topology, plan.seed, &plan.faults), plan))
        })?
        .with_expectations(loader)?
        .with_scale_references(registry, loader)?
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
        let mut scenario = scenario.try_drawn(seed)?.prepared(registry, seed)?;
        let rescale = take_rescale(&mut scenario, registry)?;
        let topology = scenario.initial_topology(registry, None)?;
        let (Input { mut log, published, topic, upstream, notes, pace }, mut plan) =
            input(&scenario, &topology)?;
        scenario.pace = pace;
        if let Some(parallelism) = rescale {
            let rescale = Operation::rescale(parallelism, scenario.recovery);
            let mut planned = plan.operations.iter().map(|planned| &planned.operation);
            // A saved plan already contains the rescale.
            if !planned.any(|operation| operation.is_upgrade() || *operation == rescale) {
                plan.add_rescale(rescale, scenario.pace.busy.middle(records::duration(&log)));
            }
            scenario.operations = plan.operation_specs();
        }
        let scenario = Arc::new(scenario);
        log = records::kept_subset(&scenario, log)?;
        for (id, service) in (0..).map(ServiceId).zip(topology.services()) {
            log = service.connector().derive_input(&topology, id, log).map_err(|why| {
                Diagnostic::new(scenario.origin.source(), format!("`{}`: {why}", service.name))
            })?;
        }
        // The look-up tables of a script get their initial rows before the job starts. The topology
        // is then built again with those rows.
        let loaded = scenario.origin.script().and_then(|parsed| {
            parsed.script().with_initial_rows(scenario.clock_epoch(), |table| {
                let (source, records) = table_input(&scenario, &topology, &log, table)?;
                // Another job publishes its rows during the run.
                (!matches!(source, InputSource::Topic { .. })).then(|| records.collect())
            })
        });
        let mut topology = match &loaded {
            Some(script) => scenario.initial_topology(registry, Some(script))?,
            // Hosted operators get the start of the clock with their topology.
            None if scenario.hosting() == Hosting::Job && scenario.pace.epoch.is_some() => {
                scenario.initial_topology(registry, None)?
            }
            None => topology,
        };
        let mut topologies = scenario.upgraded_topologies(registry, loaded.as_ref())?;
        // With upgrades, `topology` becomes that of the last deployment, and `topologies` lists all
        // of them, the initial one first.
        let upgrade = topologies.last().cloned().map(|last| {
            topologies.insert(0, std::mem::replace(&mut topology, last));
            let operations = plan.operations.clone();
            UpgradeSetup { topologies, operations, index: 0, old_run: None }
        });
        let host = registry.hosts::<Arc<dyn Host>>().find(|host| host.accepts(scenario.hosting()));
        // Shipped and generated jobs test the engine, and many depend on time on purpose.
        let is_own_code = registry.is_own(&scenario.topology.name) && !topology.is_sql();
        let mut scenario = scenario;
        if let Some(epoch) = scenario.pace.epoch.filter(|_| is_own_code) {
            // The user's code can compare the clock with the time of a record.
            Arc::make_mut(&mut scenario).clock_shift = epoch;
        }
        let is_own_job = (is_own_code || topology.is_sql() || scenario.hosting() == Hosting::Job)
            && !scenario.is_generated_job();
        let fault_free = registry.hosts::<Arc<FaultFreeRuns>>().next().filter(|_| is_own_job);
        let new_process = registry.hosts::<Arc<dyn NewProcess>>().next();
        let new_process = new_process.filter(|_| is_own_code && fault_free.is_some());
        Ok(Setup {
            scenario,
            topology,
            log,
            published,
            topic,
            upstream: upstream.map(Arc::new),
            upstream_notes: notes,
            plan,
            repetitions: Vec::new(),
            bugs: Vec::new(),
            record: RecordOptions::default(),
            focus: Default::default(),
            expected: Arc::default(),
            has_always_rules: false,
            fault_free: fault_free.cloned(),
            new_process: new_process.cloned(),
            fail_fast: false,
            leading: None,
            savepoint: None,
            upgrade,
            host: host.cloned(),
            suspends_expiry: false,
            scale_references: Vec::new(),
            submitted: Vec::new(),
        })
    }

    /// Adds the user's own expectations: the expected rows of sinks, and the rules on commits.
    pub(super) fn with_expectations(self, loader: &Loader<'_>) -> Result<Setup, Diagnostic> {
        let mut expected = ExpectedRows::load(&self.scenario, &self.topology, loader)?;
        expected.extend(rules::expected::of_job(&self)?);
        let has_always_rules = !Always::of_job(&self.scenario, &self.topology).is_empty();
        Ok(Setup { expected: expected.into(), has_always_rules, ..self })
    }

    /// If a scaled job asks for reference runs, adds two setups without faults and operations: one
    /// at its scale and one at half of it.
    fn with_scale_references(
        mut self,
        registry: &Registry,
        loader: &Loader<'_>,
    ) -> Result<Setup, Diagnostic> {
        let scale = self.scenario.effective_scale();
        if self.scenario.reference_runs && scale > 1 {
            let mut fault_free =
                Scenario { reference_runs: false, ..Scenario::clone(&self.scenario) };
            fault_free.thresholds.clear();
            for scale in [scale, scale / 2] {
                fault_free.scale = Some(scale);
                let mut reference =
                    Setup::draw(&fault_free, registry, loader, self.plan.seed, &[])?;
                reference.plan.operations.clear();
                Arc::make_mut(&mut reference.scenario).operations.clear();
                if let Some(upgrade) = reference.upgrade.take() {
                    reference.topology = Arc::clone(&upgrade.topologies[0]);
                }
                self.scale_references.push(reference.without_faults());
            }
        }
        Ok(self)
    }

    /// Adds a setup for each submitted job. Its input and operations are delayed until its
    /// submission.
    fn with_submissions(
        mut self,
        registry: &Registry,
        loader: &Loader<'_>,
    ) -> Result<Setup, Diagnostic> {
        let main_scenario = Arc::clone(&self.scenario);
        let times = faults::submission_times(&main_scenario, self.plan.seed, self.input_duration());
        for (number, (spec, at)) in (1..).zip(main_scenario.submissions.iter().zip(times)) {
            let path = format!("submit.{number}.scenario");
            let submitted = upstream::load_scenario(
                &main_scenario,
                &spec.scenario,
                &spec.settings,
                &path,
                loader,
            )?;
            // Derive a separate seed; the same seed would generate equal inputs.
            let purpose = [fingerprint(b"submitted"), number];
            let seed = RandomStream::new(self.random_seed(), &purpose).next_u64();
            let submitted = on_cluster(submitted.try_drawn(seed)?, &main_scenario, spec);
            if submitted.operations.iter().any(|spec| spec.operation.is_upgrade()) {
                let problem = main_scenario
                    .origin
                    .error_at_value(&path, "a submitted job cannot be upgraded");
                return Err(problem.help("upgrade it in a scenario of its own"));
            }
            if submitted.topic_in(Medium::LocalFiles).is_some() {
                let message = "a submitted job cannot read local files, because it shares the \
                               worker machines";
                let help = "add `input.medium=topic` to `settings`";
                return Err(main_scenario.origin.error_at_value(&path, message).help(help));
            }
            let loader = upstream::relative_loader(&spec.scenario, loader);
            let delay = at.since(Instant::ZERO);
            let setup = Setup::build(&submitted, registry, seed, |submitted, topology| {
                let input = upstream::build_input(
                    submitted,
                    topology,
                    registry,
                    seed,
                    &loader,
                    &[&main_scenario],
                )?;
                let input = input.copied();
                let mut plan = input.plan(submitted, topology, seed)?;
                let Input { log, published, topic, notes, .. } = input;
                for operation in &mut plan.operations {
                    operation.at += delay;
                }
                let (log, published) =
                    (delayed(&log, delay), published.map(|log| delayed(&log, delay)));
                Ok((Input { published, topic, notes, ..Input::from(log) }, plan))
            })?;
            self.submitted.push(Submission { at, setup: setup.with_expectations(&loader)? });
        }
        Ok(self)
    }
}

/// Changes the scenario so that the job starts with the parallelism of `rescaled-from`. Returns the
/// parallelism to which it is then rescaled, by component.
fn take_rescale(
    scenario: &mut Scenario,
    registry: &Registry,
) -> Result<Option<BTreeMap<String, u16>>, Diagnostic> {
    if scenario.rescaled_from.is_empty() {
        return Ok(None);
    }
    let topology = scenario.initial_topology(registry, None)?;
    scenario.keep_topic_places();
    scenario.keep_state_parts();
    let before = std::mem::take(&mut scenario.rescaled_from);
    // A key that names no component applies to all chains of a jar.
    let is_for_all = before.keys().any(|name| topology.find(name).is_none());
    let changed = topology
        .components()
        .iter()
        .filter(|component| is_for_all || before.contains_key(component.name.as_str()));
    let mut after = BTreeMap::from_iter(
        changed.map(|component| (component.name.to_string(), component.parallelism)),
    );
    if scenario.recovery.takes_checkpoints() {
        scenario.topology.parallelism.extend(before);
    } else {
        after.extend(scenario.topology.executors.clone());
        scenario.topology.executors.extend(before);
    }
    Ok(Some(after))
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

/// Returns the log with all arrivals and producer retries postponed by `delay`.
fn delayed(log: &InputLog, delay: Span) -> InputLog {
    let record = |record: Record| record.arriving_at(record.arrival + delay);
    let partitions =
        log.partitions.iter().map(|partition| partition.records().map(record).collect());
    let repeat =
        |retry: &ProducerRetry| ProducerRetry { at: retry.at + delay, offset: retry.offset };
    let repeats = log.repeats.iter().map(|retries| retries.iter().map(repeat).collect());
    let shifted = InputLog::new(partitions.collect()).with_repeats(repeats.collect());
    InputLog { is_unbounded: log.is_unbounded, ..shifted }
}
