//! The life of a job: its deployments, which follow each other in one world.
//!
//! Each operation `upgrade` ends one deployment. After the downtime, the next one gets new
//! coordinators and workers. Services, stores and faults continue.

use std::sync::Arc;

use stormglass_connectors::cassandra::model::rows::LatestRows;
use stormglass_engine::coordinator::metadata::Metadata;
use stormglass_format::scenario::Role;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

use super::cluster::SimulatedCluster;
use super::savepoint::hand_over;
use super::setup::Setup;
use super::topology_run::TopologyRun;
use crate::outcome::{Cause, RunOutcome, Why};

/// Roles whose machines belong to one deployment.
const REPLACED: [Role; 5] =
    [Role::Coordinator, Role::Supervisor, Role::Client, Role::QueryClient, Role::Operator];

impl Setup {
    /// Returns the life up to the deployment that runs at `at` in `outcome`, unless it is the last.
    pub fn old_job_at(&self, at: Instant, outcome: &RunOutcome) -> Option<Setup> {
        let started = outcome.upgrades.iter().filter(|facts| facts.has_started && facts.at <= at);
        let index = started.count();
        (index + 1 < self.upgrade.as_ref()?.topologies.len()).then(|| self.until_deployment(index))
    }

    /// Returns the life without the deployments after the one with this index.
    pub(super) fn until_deployment(&self, index: usize) -> Setup {
        let mut setup = self.clone();
        if let Some(life) = setup.upgrade.as_mut().filter(|life| index + 1 < life.topologies.len())
        {
            life.topologies.truncate(index + 1);
            setup.topology = Arc::clone(&life.topologies[index]);
            setup.expected = Arc::default();
        }
        setup
    }

    /// Narrows the setup of a life, or of one of its deployments, to the deployment at `index`.
    pub(super) fn select_deployment(&mut self, index: usize) {
        let Some(life) = &mut self.upgrade else { return };
        self.plan.operations = life.operations_of(index).to_vec();
        self.topology = Arc::clone(&life.topologies[index]);
        life.old_run.take_if(|_| index == 0);
        (life.index, self.savepoint) = (index, None);
    }
}

impl SimulatedCluster {
    /// Replaces the ids of tables by those of their components, and drops the other tables.
    pub(super) fn by_component(
        &self,
        mut nodes: Vec<(NodeId, LatestRows)>,
    ) -> Vec<(NodeId, LatestRows)> {
        for (_, rows) in nodes.iter_mut().filter(|_| self.setup.deployment() > 0) {
            let stored = std::mem::take(rows);
            for (&(mut key), cell) in stored.iter() {
                let Some(table) = self.world.watcher().storage_owner(key.row.table) else {
                    continue;
                };
                key.row.table = table;
                rows.write(key, cell.clone());
            }
        }
        nodes
    }
}

impl TopologyRun {
    /// Whether the job has ended, and the downtime before its next deployment is over.
    pub(super) fn is_hand_over_due(&self) -> bool {
        let ended = self.progress.stopped_at.zip(self.cluster.setup.next_hand_over());
        ended.is_some_and(|(at, how)| at + how.downtime <= self.cluster.world.now())
            && self.final_metadata().is_some()
    }

    /// Returns the metadata of the leader, once it knows that the job has ended.
    fn final_metadata(&self) -> Option<&Metadata> {
        Some(self.cluster.leader()?.metadata()).filter(|metadata| metadata.is_stopped())
    }

    /// Ends a deployment with its outcome, and starts the next one. If that cannot start, the run
    /// becomes an empty one of the last deployment, to whose topology its outcome must refer.
    pub(super) fn hand_over(&mut self, mut outcome: RunOutcome) {
        let (now, mut next) = (self.cluster.world.now(), Setup::clone(&self.cluster.setup));
        let how = next.next_hand_over().expect("a deployment follows");
        let index = next.deployment() + 1;
        let metadata = self.final_metadata().filter(|_| self.is_hand_over_due());
        let inherited = metadata.map(|metadata| metadata.for_deployment(index));
        // The last deployment decides the doubts about the whole life.
        outcome.findings.doubts.retain(|doubt| doubt.cause != Cause::Vacuous);
        outcome.findings.decide();
        outcome.findings.doubts.retain(|doubt| doubt.cause != Cause::NotSimulated);
        if inherited.is_none() {
            outcome.findings.doubt(Cause::Undecided, Why::NoSavepoint { error: None });
        }
        outcome.decide();
        next.select_deployment(index);
        let stopped_at = self.progress.stopped_at.unwrap_or(now);
        let faults = self.faults.intervals(&self.cluster);
        hand_over::judge(&self.cluster, &faults, &mut next, how, stopped_at, outcome);
        let inherited = inherited.filter(|_| !next.cannot_start());
        if inherited.is_none() {
            next.select_deployment(next.deployments().0.len() - 1);
        }
        self.replace_job(next);
        let Some(inherited) = inherited else { return };
        let cluster = &mut self.cluster;
        for machine in REPLACED.iter().flat_map(|role| cluster.layout.machines_of(*role)) {
            cluster.world.clear_machine(machine);
        }
        cluster.deploy(inherited);
    }
}
