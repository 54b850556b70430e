//! The lifecycle of a job: its deployments, which follow each other in one world.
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
use super::savepoint::redeploy;
use super::setup::Setup;
use super::topology_run::TopologyRun;
use crate::outcome::{Cause, RunOutcome, Why};

/// Roles whose machines belong to one deployment.
const REPLACED: [Role; 5] =
    [Role::Coordinator, Role::Supervisor, Role::Client, Role::QueryClient, Role::Operator];

impl Setup {
    /// Returns the setup up to the deployment that runs at `at` in `outcome`, unless it is the
    /// last.
    pub fn old_job_at(&self, at: Instant, outcome: &RunOutcome) -> Option<Setup> {
        let started = outcome.upgrades.iter().filter(|facts| facts.has_started && facts.at <= at);
        let index = started.count();
        (index + 1 < self.upgrade.as_ref()?.topologies.len()).then(|| self.until_deployment(index))
    }

    /// Returns the setup without the deployments after the one with this index.
    pub(super) fn until_deployment(&self, index: usize) -> Setup {
        let mut setup = self.clone();
        if let Some(upgrade) =
            setup.upgrade.as_mut().filter(|upgrade| index + 1 < upgrade.topologies.len())
        {
            upgrade.topologies.truncate(index + 1);
            setup.topology = Arc::clone(&upgrade.topologies[index]);
            setup.expected = Arc::default();
        }
        setup
    }

    /// Narrows the setup of a job, or of one of its deployments, to the deployment at `index`.
    pub(super) fn select_deployment(&mut self, index: usize) {
        let Some(upgrade) = &mut self.upgrade else { return };
        self.plan.operations = upgrade.operations_of(index).to_vec();
        self.topology = Arc::clone(&upgrade.topologies[index]);
        upgrade.old_run.take_if(|_| index == 0);
        (upgrade.index, self.savepoint) = (index, None);
    }
}

impl SimulatedCluster {
    /// Renames the rows' storage table ids to the component ids of the current deployment, and
    /// drops the tables that no component owns.
    pub(super) fn by_component(
        &self,
        mut nodes: Vec<(NodeId, LatestRows)>,
    ) -> Vec<(NodeId, LatestRows)> {
        if self.setup.deployment() > 0 {
            for (_, rows) in nodes.iter_mut() {
                let stored = std::mem::take(rows);
                for (&(mut key), cell) in stored.iter() {
                    let Some(table) = self.world.watcher().storage_owner(key.row.table) else {
                        continue;
                    };
                    key.row.table = table;
                    rows.write(key, cell.clone());
                }
            }
        }
        nodes
    }
}

impl TopologyRun {
    /// Whether the job has ended, and the downtime before its next deployment is over.
    pub(super) fn is_redeployment_due(&self) -> bool {
        let ended = self.progress.stopped_at.zip(self.cluster.setup.next_redeployment());
        ended.is_some_and(|(at, how)| at + how.downtime <= self.cluster.world.now())
            && self.final_metadata().is_some()
    }

    /// Returns the metadata of the leader, once it knows that the job has ended.
    fn final_metadata(&self) -> Option<&Metadata> {
        Some(self.cluster.leader()?.metadata()).filter(|metadata| metadata.is_stopped())
    }

    /// Ends a deployment with its outcome, and starts the next one. If that cannot start, the run
    /// switches to the last deployment without starting it, because the outcome must refer to that
    /// topology.
    pub(super) fn redeploy(&mut self, mut outcome: RunOutcome) {
        let (now, mut next) = (self.cluster.world.now(), Setup::clone(&self.cluster.setup));
        let how = next.next_redeployment().expect("a deployment follows");
        let index = next.deployment() + 1;
        let metadata = self.final_metadata().filter(|_| self.is_redeployment_due());
        let inherited = metadata.map(|metadata| metadata.for_deployment(index));
        if inherited.is_none() {
            outcome.findings.mark_inconclusive(Cause::Undecided, Why::NoSavepoint { error: None });
        }
        next.select_deployment(index);
        let stopped_at = self.progress.stopped_at.unwrap_or(now);
        let faults = self.faults.intervals(&self.cluster);
        redeploy::check(&self.cluster, &faults, &mut next, how, stopped_at, outcome);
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
