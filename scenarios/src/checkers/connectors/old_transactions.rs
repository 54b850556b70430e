//! Verifies that a restored sink has committed or aborted every transaction that its older
//! generations prepared: in a database, in hidden files or in a table's data files
//! (`service-rules`).
//!
//! Nothing is guaranteed about a zombie's later writes. Kafka's transactions have a timeout, so
//! `reference_runs::timeouts` checks those.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::ids::{CheckpointId, Generation, TaskId};
use stormglass_api::topology::Topology;
use stormglass_cluster::connector::BoundConnector;
use stormglass_cluster::observation::Observation;
use stormglass_connectors::part_files::PartFileSettings;
use stormglass_connectors::postgres::server::PostgresSettings;
use stormglass_connectors::table_format::TableFormatSettings;
use stormglass_reference::dataflow::Dataflow;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;
use stormglass_verdict::excuse::{Effect, Excuse};
use stormglass_verdict::finding::{ClusterFinding, Finding, Invariant, Witness};
use stormglass_verdict::report::CheckedEvent;

use crate::checkers::checker::{Checker, RunDescription};
use crate::checkers::succession::{Renumbering, Succession};
use crate::excuses::damage::is_service_damaged;

pub(crate) const TRANSACTION_LOG_DAMAGED: Excuse = Excuse {
    name: "transaction-log-damaged",
    covers: &[Invariant::ServiceRules],
    rule: "A sink cannot end a prepared transaction that its service has forgotten. This covers \
           only transactions in the service whose disk was damaged.",
    effect: Effect::Permitted(|violation, findings| match violation.finding {
        Finding::Cluster { process, what: ClusterFinding::TransactionLeft { .. } } => {
            is_service_damaged(findings, process, violation.at)
        }
        _ => false,
    }),
};

#[derive(Clone, Debug)]
pub(crate) struct OldTransactionChecker {
    dataflow: Arc<Dataflow>,
    /// Transactions that have not ended, by the task that must end them.
    prepared: BTreeMap<(TaskId, Generation, CheckpointId), Prepared>,
    /// Time at which the coordinators decided to start each generation.
    granted_at: SortedMap<Generation, Instant>,
}

#[derive(Clone, Debug)]
struct Prepared {
    /// The last pre-commit.
    witness: Witness,
    /// The task that has made it, in its own `topology`.
    task: TaskId,
    topology: Arc<Topology>,
}

impl OldTransactionChecker {
    /// Whether `task` is a sink that writes to a database, to part files or to a table format.
    fn is_checked(&self, task: TaskId) -> bool {
        let service = self.dataflow.component(task).and_then(|sink| sink.service);
        service.map(|id| self.dataflow.topology.service(id)).is_some_and(|service| {
            service.is::<PostgresSettings>()
                || service.is::<PartFileSettings>()
                || service.is::<TableFormatSettings>()
        })
    }

    /// Reports the open transactions that `task` had pre-committed before the generation
    /// `restored_in` was granted.
    fn on_restored(&self, task: TaskId, restored_in: Generation, event: &mut CheckedEvent<'_>) {
        let Some(&granted_at) = self.granted_at.get(&restored_in) else { return };
        for (&(writer, generation, _), &Prepared { witness: prepared, .. }) in &self.prepared {
            if writer == task && generation < restored_in && prepared.at < granted_at {
                let sink = self.dataflow.topology.component_of(task).id;
                let finding = ClusterFinding::TransactionLeft { task, generation };
                let subject = self.dataflow.service_subject(sink);
                event.report(subject, finding.for_process(prepared.node), [prepared]);
            }
        }
    }
}

impl Checker for OldTransactionChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::ServiceRules];

    fn new(run: &RunDescription) -> Self {
        OldTransactionChecker {
            dataflow: Arc::clone(&run.dataflow),
            prepared: BTreeMap::new(),
            granted_at: SortedMap::new(),
        }
    }

    fn succeed(&mut self, old: Self, start: &Succession) {
        // A job that starts without state need not know its predecessor's transactions.
        if start.restored.is_none() {
            return;
        }
        // A deployment in between has not restored them, so its parallelism does not matter.
        for ((_, generation, checkpoint), prepared) in old.prepared {
            let numbers = Renumbering { old: &prepared.topology, new: &self.dataflow.topology };
            if let Some(heir) = numbers.task(prepared.task) {
                self.prepared.insert((heir, generation, checkpoint), prepared);
            }
        }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Granted { generation, .. } => {
                self.granted_at.entry(generation).or_insert(event.at);
            }
            Observation::PreCommitted { task, generation, checkpoint, .. }
                if self.is_checked(task) =>
            {
                let topology = Arc::clone(&self.dataflow.topology);
                let prepared = Prepared { witness: **event, task, topology };
                self.prepared.insert((task, generation, checkpoint), prepared);
            }
            Observation::Published { task, generation, checkpoint, .. }
            | Observation::TransactionAborted {
                task,
                generation,
                checkpoint: Some(checkpoint),
                ..
            } => {
                self.prepared.remove(&(task, generation, checkpoint));
            }
            Observation::Restored { task, generation, .. } => {
                self.on_restored(task, generation, event);
            }
            _ => {}
        }
    }
}
