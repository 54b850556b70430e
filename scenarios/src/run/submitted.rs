//! Topologies that are submitted to the running cluster.
//!
//! As in Flink's application mode, each has its own coordinators and stores, and its own workers on
//! the worker machines that all topologies share. (Storm has one coordinator for all topologies,
//! but also never runs two topologies in one worker.) Equal services are shared, too: each of their
//! machines runs an instance for each topology, and a fault of one instance strikes all of them. So
//! the engine knows nothing of other topologies, and each is checked as if it were alone.
//!
//! The [`TopologyRun`] of a submitted topology has an empty world, and borrows the first topology's
//! world whenever it has something to do. Faults target shared machines or processes of the first
//! topology.

use std::sync::Arc;

use stormglass_format::budget::Name;
use stormglass_sim::time::Instant;

use super::cluster::SimulatedCluster;
use super::conclusion;
use super::setup::{Setup, Submission};
use super::topology_run::TopologyRun;
use crate::checkers::finding::{Finding, FindingTopology, Violation};
use crate::outcome::rows::SinkRows;
use crate::outcome::{RunOutcome, SubmittedFacts, Unjudged, Verdict, Why};
use crate::run::placement::ClusterLayout;

/// The runs of the submitted topologies, in the order of their observers in the first one's world.
#[derive(Clone, Debug, Default)]
pub(super) struct SubmittedRuns(Vec<SubmittedRun>);

#[derive(Clone, Debug)]
struct SubmittedRun {
    /// Time of submission.
    at: Instant,
    has_begun: bool,
    has_ended: bool,
    run: TopologyRun,
}

impl SubmittedRuns {
    /// Adds the machines and the observer of a topology that is submitted later.
    pub(super) fn add(
        &mut self,
        first: &mut SimulatedCluster,
        Submission { at, setup }: Submission,
    ) {
        let earlier = [&*first].into_iter().chain(self.0.iter().map(|other| &other.run.cluster));
        let earlier: Vec<_> = earlier.map(|of| (&of.layout, &*of.setup.topology)).collect();
        let machines = first.world.machine_count() as u16;
        let layout = ClusterLayout::joining(&setup.scenario, &setup.topology, &earlier, machines);
        layout.add_machines(&setup.scenario, setup.plan.seed, &mut first.world);
        let run = TopologyRun::new(setup, layout.clone(), false);
        first.world.watcher_mut().submitted.push((layout, run.cluster.world.watcher().clone()));
        self.0.push(SubmittedRun {
            at,
            has_begun: false,
            has_ended: run.has_failed_upstream(),
            run,
        });
    }

    /// Returns the time of the next submission, if any is left.
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.0.iter().filter(|other| !other.has_begun).map(|other| other.at).min()
    }

    pub(super) fn are_over(&self) -> bool {
        self.0.iter().all(|other| other.has_begun && other.has_ended)
    }

    /// Starts all processes of the topologies that are due.
    pub(super) fn submit_due(&mut self, first: &mut SimulatedCluster) {
        for (index, other) in self.0.iter_mut().enumerate() {
            if !other.has_begun && other.at <= first.world.now() {
                other.has_begun = true;
                other.with_world(first, index, |TopologyRun { cluster, inspector, .. }| {
                    let Setup { scenario, topology, log, plan, .. } = &*cluster.setup;
                    cluster.layout.boot(scenario, topology, log, plan, None, &mut cluster.world);
                    inspector.on_boot(cluster);
                });
            }
        }
    }

    /// Samples and inspects the topologies that have started.
    pub(super) fn sample(&mut self, first: &mut TopologyRun, now: Instant) {
        for (index, other) in self.0.iter_mut().enumerate().filter(|(_, other)| other.has_begun) {
            other.run.faults.follow(&first.faults);
            other.has_ended = other.with_world(&mut first.cluster, index, |run| {
                run.sample(now);
                run.is_over()
            });
        }
    }

    /// Handles the checkpoint events that the observers have queued.
    pub(super) fn drain_storage_events(&mut self, first: &mut SimulatedCluster) {
        for (index, other) in self.0.iter_mut().enumerate() {
            if !first.world.watcher().submitted[index].1.storage_events.is_empty() {
                other.with_world(first, index, TopologyRun::drain_storage_events);
            }
        }
    }

    /// Calls `act` on the run of each topology, while that run has the world.
    pub(super) fn for_each(
        &mut self,
        first: &mut SimulatedCluster,
        mut act: impl FnMut(&mut TopologyRun),
    ) {
        for (index, other) in self.0.iter_mut().enumerate() {
            other.with_world(first, index, &mut act);
        }
    }

    /// Runs the final checks of each topology, and merges the results into `outcome`.
    pub(super) fn final_checks(&mut self, first: &mut SimulatedCluster, outcome: &mut RunOutcome) {
        for (index, other) in self.0.iter_mut().enumerate() {
            let (submitted, killed) = other.with_world(first, index, |run| {
                (conclusion::final_checks(run), run.cluster.world.watcher().checkers.killed_at())
            });
            other.merge(submitted, killed, outcome);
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
        std::mem::swap(
            &mut world.watcher_mut().submitted[index].1,
            run.cluster.world.watcher_mut(),
        );
        world.swap(&mut run.cluster.world);
        let done = act(run);
        world.swap(&mut run.cluster.world);
        std::mem::swap(
            &mut world.watcher_mut().submitted[index].1,
            run.cluster.world.watcher_mut(),
        );
        done
    }

    /// Adds the outcome of this topology to that of the first.
    fn merge(&self, submitted: RunOutcome, killed: Option<Instant>, outcome: &mut RunOutcome) {
        let SubmittedRun { at, run, .. } = self;
        let name = run.cluster.setup.topology.name();
        // A topology can be submitted several times; number the later submissions.
        let prefix = match outcome.submitted.iter().filter(|of| of.topology == name).count() {
            0 => name.to_string(),
            earlier => format!("{name}-{}", earlier + 1),
        };
        let named = |rows: SinkRows| SinkRows { sink: format!("{prefix}/{}", rows.sink), ..rows };
        outcome.rows.extend(submitted.rows.into_iter().map(named));
        // List only skipped checks: one that ran here would seem to cover the first topology.
        for facts in submitted.checks.into_iter().filter(|facts| facts.skipped.is_some()) {
            let part = facts.subject.as_ref().map_or(String::new(), |of| format!("/{of}"));
            outcome.checks.push(facts.with_subject(&format!("{prefix}{part}")));
        }
        outcome.warnings.extend(submitted.warnings.into_iter().map(|of| of.in_topology(&prefix)));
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
                let (places, topology) =
                    (run.cluster.layout.clone(), Arc::clone(&run.cluster.setup.topology));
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
