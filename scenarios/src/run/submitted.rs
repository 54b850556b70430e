//! Topologies that are submitted to the running cluster.
//!
//! As in Flink's application mode, each has its own processes: coordinators, brokers, stores and a
//! receiver on separate machines, and workers on the worker machines that all topologies share.
//! (Storm has one coordinator for all topologies, but also never runs two topologies in one
//! worker.) Topologies share only the CPU, disk, network card and power of those machines. So the
//! engine knows nothing of other topologies, and each is checked as if it were alone.
//!
//! A [`Run`] drives one topology. The run of a submitted topology has an empty world, and borrows
//! the first run's world whenever it has something to do. Only the first run injects faults, which
//! target shared machines or processes of the first topology.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_engine::api::component::Record;
use stormglass_engine::model::log::{InputLog, ProducerRetry};
use stormglass_format::input::Loader;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{ClusterSettings, Medium, Role, Scenario, SubmissionSpec};
use stormglass_format::{generate, input};
use stormglass_sim::draw::{RandomStream, Rng};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::time::{Instant, Span};
use stormglass_topologies::Registry;

use super::{Run, Setup, upstream};
use crate::checkers::finding::{Finding, FindingTopology, Name, Violation};
use crate::outcome::rows::SinkRows;
use crate::outcome::{RunOutcome, SubmittedFacts, Unjudged, Verdict, Why};
use crate::run::placement::ClusterLayout;

/// A topology that is submitted to the running cluster.
#[derive(Clone, Debug)]
pub struct Submission {
    /// Time of submission.
    pub at: Instant,
    /// The topology, with its input and its operations.
    pub setup: Setup,
}

/// The run of a submitted topology.
#[derive(Clone, Debug)]
pub(super) struct SubmittedRun {
    at: Instant,
    has_begun: bool,
    run: Run,
}

impl SubmittedRun {
    pub(super) fn is_over(&self) -> bool {
        self.has_begun && self.run.has_ended
    }
}

impl Setup {
    /// Adds the topologies that the scenario submits.
    pub(super) fn with_submissions(
        mut self,
        registry: &Registry,
        loader: &Loader<'_>,
    ) -> Result<Setup, Diagnostic> {
        let host = Arc::clone(&self.scenario);
        let times = generate::submission_times(&host, self.plan.seed, input::duration(&self.log));
        for (number, (spec, at)) in (1..).zip(host.submissions.iter().zip(times)) {
            let path = format!("submit.{number}.scenario");
            let other =
                upstream::load_scenario(&host, &spec.scenario, &spec.settings, &path, loader)?;
            // Derive a separate seed; the same seed would generate equal inputs.
            let purpose = [fingerprint(b"submitted"), number];
            let seed = RandomStream::new(self.plan.seed, &purpose).next_u64();
            let other = on_cluster(other.drawn(seed), &host, spec);
            if other.input.medium == Medium::LocalFiles {
                let message = "its input lies in files on the worker machines, which it shares";
                let help = "add `input.medium=topic` to `settings`";
                return Err(host.origin.error_at_value(&path, message).help(help));
            }
            let (other_loader, delay) =
                (upstream::relative_loader(&spec.scenario, loader), at.since(Instant::ZERO));
            let setup = Setup::build(&other, registry, seed, |other, topology| {
                let (log, topic) = upstream::build_input(
                    other,
                    topology,
                    registry,
                    seed,
                    &other_loader,
                    &[&host],
                )?;
                let mut plan = generate::plan(other, seed, input::duration(&log))?;
                for operation in &mut plan.operations {
                    operation.at += delay;
                }
                plan.faults.clone_from(&self.plan.faults);
                Ok(((delayed(&log, delay), topic), plan))
            })?;
            self.submitted.push(Submission { at, setup: setup.with_expected_rows(&other_loader)? });
        }
        Ok(self)
    }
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

/// Returns the same records with all arrivals delayed by `by`.
fn delayed(log: &InputLog, by: Span) -> InputLog {
    let record = |of: &Record| Record { arrival: of.arrival + by, text: of.text.clone() };
    let partitions = log.partitions.iter().map(|of| of.records().iter().map(record).collect());
    let repeat = |of: &ProducerRetry| ProducerRetry { at: of.at + by, offset: of.offset };
    let repeats = log.repeats.iter().map(|of| of.iter().map(repeat).collect());
    let all = InputLog::new(partitions.collect()).with_repeats(repeats.collect());
    InputLog { is_unbounded: log.is_unbounded, ..all }
}

impl Run {
    /// Adds the machines and the observer of a topology that is submitted later.
    pub(super) fn prepare_submission(&mut self, Submission { at, setup }: Submission) {
        let last = self.submitted.last().map_or(&self.layout, |last| &last.run.layout);
        let machines = self.world.machine_count() as u16;
        let layout = ClusterLayout::new(&setup.scenario).sharing_workers(last, machines);
        layout.add_machines(&setup.scenario, setup.plan.seed, &mut self.world);
        let run = Run::with_layout(setup, layout.clone(), false);
        self.world.watcher_mut().submitted.push((layout, run.world.watcher().clone()));
        self.submitted.push(SubmittedRun { at, has_begun: false, run });
    }

    /// Returns the time of the next submission.
    pub(super) fn next_submission(&self) -> Instant {
        let waiting = self.submitted.iter().filter(|other| !other.has_begun);
        waiting.map(|other| other.at).min().unwrap_or(Instant::FAR)
    }

    /// Submits the topologies that are due.
    pub(super) fn submit_due(&mut self) {
        let (now, next_sample) = (self.world.now(), self.next_sample);
        for at in 0..self.submitted.len() {
            let other = &mut self.submitted[at];
            if !other.has_begun && other.at <= now {
                other.has_begun = true;
                self.with_submitted(at, |run| run.boot(next_sample));
            }
        }
    }

    /// Starts all processes of this run's topology.
    fn boot(&mut self, next_sample: Instant) {
        let (now, setup) = (self.world.now(), Arc::clone(&self.setup));
        let Setup { scenario, topology, log, plan, .. } = &*setup;
        self.layout.boot(scenario, topology, log, plan, None, &mut self.world);
        for node in Role::ALL.iter().flat_map(|role| self.layout.nodes(*role)) {
            self.disturbed.insert(node, now);
        }
        (self.disturbed_until, self.next_inspection, self.next_sample) = (now, now, next_sample);
    }

    /// Samples and inspects the submitted topologies that have started.
    pub(super) fn sample_submitted(&mut self) {
        for at in 0..self.submitted.len() {
            if self.submitted[at].has_begun {
                let (faults, healed) = (self.faults.clone(), self.healed_at);
                self.with_submitted(at, |run| {
                    (run.faults, run.healed_at) = (faults, healed);
                    run.run_due();
                    run.has_ended = run.is_over();
                });
            }
        }
    }

    /// Handles the queued checkpoint events of the submitted topologies.
    pub(super) fn drain_submitted_events(&mut self) {
        for at in 0..self.submitted.len() {
            let events =
                std::mem::take(&mut self.world.watcher_mut().submitted[at].1.storage_events);
            if !events.is_empty() {
                self.with_submitted(at, |run| {
                    events.into_iter().for_each(|what| run.on_storage_event(what))
                });
            }
        }
    }

    /// Runs the final checks of the submitted topologies, and merges the results into `outcome`.
    pub(super) fn check_submitted(&mut self, outcome: &mut RunOutcome) {
        for at in 0..self.submitted.len() {
            let (submitted, killed) = self.with_submitted(at, |run| {
                (run.final_checks(), run.world.watcher().checkers.killed_at())
            });
            let SubmittedRun { at, run, .. } = &self.submitted[at];
            let name = run.setup.topology.name();
            // A topology can be submitted several times; number the later submissions.
            let prefix = match outcome.submitted.iter().filter(|of| of.topology == name).count() {
                0 => name.to_string(),
                earlier => format!("{name}-{}", earlier + 1),
            };
            let named =
                |rows: SinkRows| SinkRows { sink: format!("{prefix}/{}", rows.sink), ..rows };
            outcome.rows.extend(submitted.rows.into_iter().map(named));
            // List only skipped checks: one that ran here would seem to cover the first topology.
            for facts in submitted.checks.into_iter().filter(|facts| facts.skipped.is_some()) {
                let part = facts.subject.as_ref().map_or(String::new(), |of| format!("/{of}"));
                outcome.checks.push(facts.with_subject(&format!("{prefix}{part}")));
            }
            outcome
                .warnings
                .extend(submitted.warnings.into_iter().map(|of| of.in_topology(&prefix)));
            outcome.submitted.push(SubmittedFacts {
                topology: name.to_string(),
                at: *at,
                killed,
                records: submitted.flow.records,
                late: submitted.late,
                restarts: submitted.restarts.len(),
                verdict: submitted.verdict.summary(),
            });
            let name = Name(name.to_string());
            let summary = Name(submitted.verdict.summary());
            match submitted.verdict {
                Verdict::Broken { violations } => {
                    let (places, topology) = (run.layout.clone(), Arc::clone(&run.setup.topology));
                    let owner = FindingTopology { name, places, topology };
                    let found = violations.into_iter().map(|violation| Violation {
                        finding: Finding::Submitted {
                            of: owner.clone(),
                            finding: Box::new(violation.finding),
                        },
                        events: Vec::new(),
                        ..violation
                    });
                    match &mut outcome.verdict {
                        Verdict::Broken { violations } => violations.extend(found),
                        verdict => *verdict = Verdict::Broken { violations: found.collect() },
                    }
                }
                Verdict::CouldNotJudge(unjudged) if outcome.verdict == Verdict::Holds => {
                    let why = Why::SubmittedUnjudged { topology: name, verdict: summary };
                    let unjudged = Unjudged { why, ..unjudged };
                    outcome.verdict = Verdict::CouldNotJudge(unjudged);
                }
                _ => {}
            }
        }
    }

    /// Lends the world to the run of a submitted topology, and calls `act` on that run.
    pub(super) fn with_submitted<T>(&mut self, at: usize, act: impl FnOnce(&mut Run) -> T) -> T {
        let Run { world, submitted, .. } = self;
        let run = &mut submitted[at].run;
        std::mem::swap(&mut world.watcher_mut().submitted[at].1, run.world.watcher_mut());
        world.swap(&mut run.world);
        let done = act(run);
        world.swap(&mut run.world);
        std::mem::swap(&mut world.watcher_mut().submitted[at].1, run.world.watcher_mut());
        done
    }
}
