//! Topologies that are submitted to the running cluster.
//!
//! Each has processes of its own, as in Flink's application mode: coordinators, brokers, stores and
//! a receiver on machines of their own, and workers on the worker machines, which all topologies
//! share. (Storm has one coordinator for all topologies, but no worker process runs tasks of two
//! either.) What they share is what fails together: CPU, disk, network card and power of those
//! machines. So the engine needs to know nothing of other topologies, and checkers judge each one
//! as if it were alone.
//!
//! A [`Run`] drives one topology. Those of submitted topologies have no world: they get that of the
//! first one whenever they have something to do. Only the first one injects faults. They strike
//! what all share, or processes of the first topology.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_engine::api::component::Record;
use stormglass_engine::model::log::{InputLog, Repeat};
use stormglass_format::input::Loader;
use stormglass_format::problem::Problem;
use stormglass_format::scenario::{ClusterSettings, Medium, Role, Scenario, SubmissionSpec};
use stormglass_format::{generate, input};
use stormglass_sim::draw::{RandomStream, Rng};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::time::{Instant, Span};
use stormglass_topologies::Registry;

use super::{Run, Setup, upstream};
use crate::checkers::finding::{Finding, Name, Violation, Whose};
use crate::outcome::rows::SinkRows;
use crate::outcome::{RunOutcome, SubmittedFacts, Unjudged, Verdict, Why};
use crate::run::placement::Places;

/// A topology that is submitted to the running cluster.
#[derive(Clone, Debug)]
pub struct Submission {
    /// When.
    pub at: Instant,
    /// The topology, with its input and its operations.
    pub setup: Setup,
}

/// Its run.
#[derive(Clone, Debug)]
pub(super) struct Submitted {
    at: Instant,
    has_begun: bool,
    run: Run,
}

impl Submitted {
    pub(super) fn is_over(&self) -> bool {
        self.has_begun && self.run.over
    }
}

impl Setup {
    /// The same with the topologies that its scenario submits.
    pub(super) fn with_submissions(
        mut self,
        registry: &Registry,
        loader: &Loader<'_>,
    ) -> Result<Setup, Problem> {
        let host = Arc::clone(&self.scenario);
        let times = generate::submissions(&host, self.plan.seed, input::duration(&self.log));
        for (number, (spec, at)) in (1..).zip(host.submissions.iter().zip(times)) {
            let path = format!("submit.{number}.scenario");
            let other = upstream::other(&host, &spec.scenario, &spec.settings, &path, loader)?;
            // With the same seed, equal inputs would be drawn.
            let purpose = [fingerprint(b"submitted"), number];
            let seed = RandomStream::new(self.plan.seed, &purpose).next_u64();
            let other = on_cluster(other.drawn(seed), &host, spec);
            if other.input.medium == Medium::LocalFiles {
                let message = "its input lies in files on the worker machines, which it shares";
                let help = "add `input.medium=topic` to `settings`";
                return Err(host.origin.problem(&path, message).help(help));
            }
            let (beside, after) =
                (upstream::beside(&spec.scenario, loader), at.since(Instant::ZERO));
            let setup = Setup::make(&other, registry, seed, |other, topology| {
                let (log, topic) =
                    upstream::input(other, topology, registry, seed, &beside, &[&host])?;
                let mut plan = generate::plan(other, seed, input::duration(&log))?;
                for operation in &mut plan.operations {
                    operation.at += after;
                }
                plan.faults.clone_from(&self.plan.faults);
                Ok(((later(&log, after), topic), plan))
            })?;
            self.submitted.push(Submission { at, setup: setup.with_expected_rows(&beside)? });
        }
        Ok(self)
    }
}

/// A scenario on the machines of another one, without faults of its own.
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

/// The same records, which arrive later.
fn later(log: &InputLog, by: Span) -> InputLog {
    let record = |of: &Record| Record { arrival: of.arrival + by, text: of.text.clone() };
    let partitions = log.partitions.iter().map(|of| of.records().iter().map(record).collect());
    let repeat = |of: &Repeat| Repeat { at: of.at + by, of: of.of };
    let repeats = log.repeats.iter().map(|of| of.iter().map(repeat).collect());
    let all = InputLog::new(partitions.collect()).with_repeats(repeats.collect());
    InputLog { endless: log.endless, ..all }
}

impl Run {
    /// Makes room for a topology that is submitted later.
    pub(super) fn expect(&mut self, Submission { at, setup }: Submission) {
        let last = self.submitted.last().map_or(&self.places, |last| &last.run.places);
        let machines = self.world.machine_count() as u16;
        let places = Places::new(&setup.scenario).beside(last, machines);
        places.add_machines(&setup.scenario, setup.plan.seed, &mut self.world);
        let run = Run::at(setup, places.clone(), false);
        self.world.watcher_mut().others.push((places, run.world.watcher().clone()));
        self.submitted.push(Submitted { at, has_begun: false, run });
    }

    /// When a topology is submitted next.
    pub(super) fn next_submission(&self) -> Instant {
        let waiting = self.submitted.iter().filter(|other| !other.has_begun);
        waiting.map(|other| other.at).min().unwrap_or(Instant::FAR)
    }

    /// Submits the topologies whose time has come.
    pub(super) fn submit(&mut self) {
        let (now, next_sample) = (self.world.now(), self.next_sample);
        for at in 0..self.submitted.len() {
            let other = &mut self.submitted[at];
            if !other.has_begun && other.at <= now {
                other.has_begun = true;
                self.with_submitted(at, |run| run.begin(next_sample));
            }
        }
    }

    /// Starts all processes of its topology.
    fn begin(&mut self, next_sample: Instant) {
        let (now, setup) = (self.world.now(), Arc::clone(&self.setup));
        let Setup { scenario, topology, log, plan, .. } = &*setup;
        self.places.boot(scenario, topology, log, plan, None, &mut self.world);
        for node in Role::ALL.iter().flat_map(|role| self.places.all(*role)) {
            self.disturbed.insert(node, now);
        }
        (self.disturbed_until, self.next_look, self.next_sample) = (now, now, next_sample);
    }

    /// Looks at the submitted topologies as at the first one.
    pub(super) fn look_at_submitted(&mut self) {
        for at in 0..self.submitted.len() {
            if self.submitted[at].has_begun {
                let (faults, healed) = (self.faults.clone(), self.healed);
                self.with_submitted(at, |run| {
                    (run.faults, run.healed) = (faults, healed);
                    run.due();
                    run.over = run.is_over();
                });
            }
        }
    }

    /// Takes note of what became of their checkpoints.
    pub(super) fn note_submitted(&mut self) {
        for at in 0..self.submitted.len() {
            let durable = std::mem::take(&mut self.world.watcher_mut().others[at].1.durable);
            if !durable.is_empty() {
                self.with_submitted(at, |run| durable.into_iter().for_each(|what| run.noted(what)));
            }
        }
    }

    /// Judges the submitted topologies. What was found goes to the outcome of the first one.
    pub(super) fn judge_submitted(&mut self, outcome: &mut RunOutcome) {
        for at in 0..self.submitted.len() {
            let (of, killed) =
                self.with_submitted(at, |run| (run.judge(), run.world.watcher().checkers.killed()));
            let Submitted { at, run, .. } = &self.submitted[at];
            let name = run.setup.topology.name();
            // The same topology can be submitted several times.
            let prefix = match outcome.submitted.iter().filter(|of| of.topology == name).count() {
                0 => name.to_string(),
                earlier => format!("{name}-{}", earlier + 1),
            };
            let named =
                |rows: SinkRows| SinkRows { sink: format!("{prefix}/{}", rows.sink), ..rows };
            outcome.rows.extend(of.rows.into_iter().map(named));
            // A check that ran here says nothing about the first topology.
            for facts in of.checks.into_iter().filter(|facts| facts.skipped.is_some()) {
                let part = facts.subject.as_ref().map_or(String::new(), |of| format!("/{of}"));
                outcome.checks.push(facts.of(&format!("{prefix}{part}")));
            }
            outcome.warnings.extend(of.warnings.into_iter().map(|of| of.within(&prefix)));
            outcome.submitted.push(SubmittedFacts {
                topology: name.to_string(),
                at: *at,
                killed,
                records: of.flow.records,
                late: of.late,
                restarts: of.restarts.len(),
                verdict: of.verdict.words(),
            });
            let name = Name(name.to_string());
            let words = Name(of.verdict.words());
            match of.verdict {
                Verdict::Broken { violations } => {
                    let (places, topology) = (run.places.clone(), Arc::clone(&run.setup.topology));
                    let whose = Whose { name, places, topology };
                    let found = violations.into_iter().map(|violation| Violation {
                        finding: Finding::Submitted {
                            of: whose.clone(),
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
                    let why = Why::SubmittedUnjudged { topology: name, verdict: words };
                    let unjudged = Unjudged { why, ..unjudged };
                    outcome.verdict = Verdict::CouldNotJudge(unjudged);
                }
                _ => {}
            }
        }
    }

    /// Lets the run of a submitted topology do something in the world.
    pub(super) fn with_submitted<T>(&mut self, at: usize, act: impl FnOnce(&mut Run) -> T) -> T {
        let Run { world, submitted, .. } = self;
        let run = &mut submitted[at].run;
        std::mem::swap(&mut world.watcher_mut().others[at].1, run.world.watcher_mut());
        world.swap(&mut run.world);
        let done = act(run);
        world.swap(&mut run.world);
        std::mem::swap(&mut world.watcher_mut().others[at].1, run.world.watcher_mut());
        done
    }
}
