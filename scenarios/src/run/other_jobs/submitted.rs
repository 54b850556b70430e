//! Drives the other jobs in a world: upstream jobs that publish the first job's input, and
//! topologies that are submitted to the running cluster.
//!
//! As in Flink's application mode, each job has its own coordinators and stores, and its own
//! workers on the worker machines that all jobs share. (Storm has one coordinator for all
//! topologies, but also never runs two topologies in one worker.) Equal services are shared too:
//! each of their machines is one server, with one instance per job. The instances share threads,
//! locks, visible rows and last stable offsets, but have their own ports and logs.
//!
//! A process or machine fault affects all instances. `trim`, `rewind`, Debezium faults and
//! single-message faults affect only the instance of the job whose plan has the fault. So does
//! `rot`, except that on a named service the first job picks among the files of all jobs.
//!
//! The [`TopologyRun`] of such a job has an empty world, and borrows the first job's world whenever
//! it has something to do. Each job injects its own faults, and is informed of the other jobs'
//! faults.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

use stormglass_format::budget::Name;
use stormglass_sim::time::Instant;
use stormglass_verdict::checks::Warning;
use stormglass_verdict::finding::FindingTopology;

use crate::outcome::rows::SinkRows;
use crate::outcome::{RunFindings, RunOutcome, SubmittedFacts};
use crate::run::boot;
use crate::run::checks;
use crate::run::cluster::{JobRole, SimulatedCluster};
use crate::run::faults::FaultState;
use crate::run::topology_run::TopologyRun;

/// The runs of the other jobs, in the order of their observers in the first one's world.
#[derive(Clone, Debug, Default)]
pub(crate) struct SubmittedRuns(Vec<SubmittedRun>);

#[derive(Clone, Debug)]
struct SubmittedRun {
    at: Instant,
    has_begun: bool,
    has_ended: bool,
    is_cut_short: bool,
    run: TopologyRun,
}

impl SubmittedRuns {
    /// Adds the machines and the observer of a job that starts at `at`.
    pub(crate) fn add(&mut self, first: &mut SimulatedCluster, at: Instant, run: TopologyRun) {
        let SimulatedCluster { setup, layout, world, .. } = &run.cluster;
        boot::add_machines(layout, &setup.scenario, setup.random_seed(), &mut first.world);
        first.world.watcher_mut().submitted.push(world.watcher().clone());
        self.0.push(SubmittedRun {
            at,
            has_begun: false,
            has_ended: false,
            is_cut_short: false,
            run,
        });
    }

    /// Returns the time of the next submission or fault, if any is left.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        let due = |job: &SubmittedRun| {
            if job.has_begun { job.run.faults.next_due() } else { Some(job.at) }
        };
        self.0.iter().filter_map(due).min()
    }

    pub(crate) fn run(&self, index: usize) -> &TopologyRun {
        &self.0[index].run
    }

    pub(crate) fn has_ended(&self, index: usize) -> bool {
        self.0[index].has_ended
    }

    /// Whether a job had lost input at the last sample.
    pub(crate) fn is_cut_short(&self) -> bool {
        self.0.iter().any(|other| other.is_cut_short)
    }

    pub(crate) fn has_open_topic(&self) -> bool {
        self.0.iter().any(|other| other.run.sealer.is_open())
    }

    /// Calls `act` on one run, while that run has the world.
    pub(crate) fn with_run<T>(
        &mut self,
        first: &mut SimulatedCluster,
        index: usize,
        act: impl FnOnce(&mut TopologyRun) -> T,
    ) -> T {
        self.0[index].with_world(first, index, act)
    }

    /// Passes the effects of each job's faults to all other jobs.
    pub(crate) fn share_faults(&mut self, first: &mut TopologyRun) {
        let of_first = std::mem::take(&mut first.cluster.unshared_faults);
        if self.0.is_empty() {
            return;
        }
        let observer = first.cluster.world.watcher_mut();
        for (at, fault) in &of_first {
            observer.submitted.iter_mut().for_each(|other| other.on_fault(*at, fault));
        }
        for (owner, job) in self.0.iter_mut().enumerate() {
            for (at, fault) in std::mem::take(&mut job.run.cluster.unshared_faults) {
                observer.on_fault(at, &fault);
                for (index, other) in observer.submitted.iter_mut().enumerate() {
                    if index != owner {
                        other.on_fault(at, &fault);
                    }
                }
            }
        }
        self.share_fault_states(first);
    }

    /// Tells each job which faults of the others are active, and when the last one heals.
    fn share_fault_states(&mut self, first: &mut TopologyRun) {
        let observer = first.cluster.world.watcher();
        let observers = [observer].into_iter().chain(&observer.submitted);
        let runs = || [&*first].into_iter().chain(self.0.iter().map(|other| &other.run));
        let states_by_job: Vec<Vec<FaultState>> = runs()
            .zip(observers)
            .map(|(run, observer)| run.faults.own_states(run.cluster.own_faults, observer))
            .collect();
        let healed_at = runs().map(|run| run.faults.healed_at).fold(Instant::ZERO, Ord::max);
        let others_than = |job: usize| {
            [states_by_job[..job].concat(), states_by_job[job + 1..].concat()].concat()
        };
        let observer = first.cluster.world.watcher_mut();
        first.faults.follow(others_than(0), &first.cluster.setup.plan, &mut observer.checkers);
        first.faults.healed_at = healed_at;
        for (index, SubmittedRun { run, .. }) in self.0.iter_mut().enumerate() {
            let checkers = &mut observer.submitted[index].checkers;
            run.faults.follow(others_than(index + 1), &run.cluster.setup.plan, checkers);
            run.faults.healed_at = healed_at;
        }
    }

    pub(crate) fn are_over(&self) -> bool {
        self.0.iter().all(|other| other.has_ended)
    }

    /// Starts all processes of the topologies that are due.
    pub(crate) fn submit_due(&mut self, first: &mut SimulatedCluster) {
        for (index, other) in self.0.iter_mut().enumerate() {
            if !other.has_begun && other.at <= first.world.now() {
                other.has_begun = true;
                other.with_world(first, index, |TopologyRun { cluster, inspector, .. }| {
                    cluster.deploy(Default::default());
                    inspector.on_boot(cluster);
                });
            }
        }
    }

    /// Samples and inspects the topologies that have started.
    pub(crate) fn sample(&mut self, first: &mut SimulatedCluster, now: Instant) {
        for (index, other) in self.0.iter_mut().enumerate().filter(|(_, other)| other.has_begun) {
            (other.has_ended, other.is_cut_short) = other.with_world(first, index, |run| {
                run.sample(now);
                (run.is_over(), run.is_cut_short())
            });
        }
    }

    /// Calls `act` on the run of each submitted topology, while that run has the world.
    pub(crate) fn for_each(
        &mut self,
        first: &mut SimulatedCluster,
        mut act: impl FnMut(&mut TopologyRun),
    ) {
        for (index, other) in self.0.iter_mut().enumerate() {
            if other.run.cluster.role == JobRole::Submitted {
                other.with_world(first, index, &mut act);
            }
        }
    }

    /// Calls `act` on the run of each job that has begun, while that run has the world.
    pub(crate) fn for_each_begun(
        &mut self,
        first: &mut SimulatedCluster,
        act: &mut dyn FnMut(&mut TopologyRun),
    ) {
        for (index, other) in self.0.iter_mut().enumerate().filter(|(_, other)| other.has_begun) {
            other.with_world(first, index, &mut *act);
        }
    }

    /// Merges the violations so far into the outcome of a run that ends without final checks.
    pub(crate) fn merge_violations(&self, first: &SimulatedCluster, outcome: &mut RunOutcome) {
        for (other, observer) in self.0.iter().zip(&first.world.watcher().submitted) {
            let violations = observer.checkers.violations().to_vec();
            outcome.findings.adopt(
                RunFindings { violations, ..RunFindings::default() },
                &other.run.cluster.job(),
            );
        }
    }

    /// Runs the final checks of each topology, and merges the results into `outcome`.
    pub(crate) fn final_checks(&mut self, first: &mut SimulatedCluster, outcome: &mut RunOutcome) {
        for (index, other) in self.0.iter_mut().enumerate() {
            let (submitted, killed) = other.with_world(first, index, |run| {
                (checks::of_other_job(run), run.cluster.world.watcher().checkers.killed_at())
            });
            outcome.findings.adopt(submitted.findings.clone(), &other.run.cluster.job());
            for (&name, is_reached) in &submitted.sometimes {
                *outcome.sometimes.entry(name).or_default() |= is_reached;
            }
            outcome.subprocesses.add_run(&submitted.subprocesses);
            outcome.violated_identities.extend(submitted.violated_identities.clone());
            match (other.run.cluster.role, &mut outcome.topic) {
                (JobRole::Submitted, _) => {
                    outcome.record_outcomes.adopt(&submitted.record_outcomes);
                    other.merge_facts(submitted, killed, outcome);
                }
                (_, Some(topic)) if index == 0 && topic.held => topic.set_outcome(&submitted),
                _ => {}
            }
        }
        if !outcome.findings.is_empty() {
            outcome.warnings.retain(|warning| !matches!(warning, Warning::BugNotNoticed { .. }));
        }
    }
}

impl SubmittedRun {
    /// Lends the first topology's world to this run, and calls `act` on the run.
    fn with_world<T>(
        &mut self,
        first: &mut SimulatedCluster,
        index: usize,
        act: impl FnOnce(&mut TopologyRun) -> T,
    ) -> T {
        let (world, run) = (&mut first.world, &mut self.run);
        world.watcher_mut().swap_with_submitted(index);
        std::mem::swap(world, &mut run.cluster.world);
        let result = catch_unwind(AssertUnwindSafe(|| act(run)));
        std::mem::swap(world, &mut run.cluster.world);
        world.watcher_mut().swap_with_submitted(index);
        result.unwrap_or_else(|panic| resume_unwind(panic))
    }

    /// Adds the facts of a submitted topology to the outcome of the first.
    fn merge_facts(
        &self,
        submitted: RunOutcome,
        killed: Option<Instant>,
        outcome: &mut RunOutcome,
    ) {
        let SubmittedRun { at, run, .. } = self;
        let verdict = submitted.summary();
        let name = run.cluster.setup.topology.name();
        // A topology can be submitted several times; number the later submissions.
        let prefix = match outcome.submitted.iter().filter(|job| job.topology == name).count() {
            0 => name.to_string(),
            earlier => format!("{name}-{}", earlier + 1),
        };
        submitted.assumptions_as(&prefix).into_iter().for_each(|assumed| outcome.assume(assumed));
        let named = |rows: SinkRows| SinkRows { sink: format!("{prefix}/{}", rows.sink), ..rows };
        outcome.rows.extend(submitted.rows.into_iter().map(named));
        for mut result in submitted.results {
            result.sink = format!("{prefix}/{}", result.sink);
            outcome.results.push(result);
        }
        // List only skipped checks: one that ran here would seem to cover the first topology.
        for facts in submitted.checks.into_iter().filter(|facts| facts.skipped.is_some()) {
            let part =
                facts.subject.as_ref().map_or(String::new(), |subject| format!("/{subject}"));
            outcome.checks.push(facts.with_subject(&format!("{prefix}{part}")));
        }
        outcome
            .warnings
            .extend(submitted.warnings.into_iter().map(|warning| warning.in_topology(&prefix)));
        outcome.submitted.push(SubmittedFacts {
            topology: name.to_string(),
            at: *at,
            killed,
            records: submitted.flow.records,
            late: submitted.late,
            restarts: submitted.restarts.len(),
            verdict,
        });
    }
}

impl SimulatedCluster {
    /// Returns the names that another job's report needs to describe this job's findings.
    pub(super) fn job(&self) -> FindingTopology {
        let topology = Arc::clone(&self.setup.topology);
        FindingTopology {
            name: Name(topology.name().into()),
            places: self.layout.clone(),
            topology,
        }
    }
}
