//! Transfers the observer's state from one deployment of a job to the next.
//!
//! Services outlive a deployment, and keep reporting its rows and transactions under its old task
//! ids.

use std::sync::Arc;

use stormglass_api::ids::{ComponentId, Generation, TaskId};
use stormglass_cluster::cluster::deployments::{deployment_of, storage_owner};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_cluster::observation::files::FileEvent;
use stormglass_cluster::observation::queue::QueueBrokerEvent;
use stormglass_sim::watch::{Stamp, Watch};
use stormglass_verdict::finding::Witness;

use super::RunObserver;
use crate::checkers::succession::{Renumbering, Succession};

/// Returns the task and generation of the client that a service reports on.
fn client_of(observation: &mut Observation) -> Option<(&mut TaskId, Generation)> {
    match observation {
        Observation::Staged { task, generation, .. }
        | Observation::PreCommitted { task, generation, .. }
        | Observation::Published { task, generation, .. }
        | Observation::TransactionAborted { task, generation, .. }
        | Observation::TransactionExpired { task, generation, .. }
        | Observation::TransactionLost { task, generation, .. }
        | Observation::Appended { task, generation, .. }
        | Observation::Upserted { task, generation, .. }
        | Observation::RowKept { task, generation, .. }
        | Observation::Accepted { task, generation, .. }
        | Observation::Refused { task, generation, .. }
        | Observation::Files(FileEvent::SlowedDown { task, generation })
        | Observation::Queue(
            QueueBrokerEvent::Delivered { task, generation, .. }
            | QueueBrokerEvent::Found { task, generation, .. }
            | QueueBrokerEvent::Confirmed { task, generation, .. },
        ) => Some((task, *generation)),
        _ => None,
    }
}

fn is_of_transaction(observation: &Observation) -> bool {
    use Observation::{
        PreCommitted, Published, Staged, TransactionAborted, TransactionExpired, TransactionLost,
    };
    matches!(
        observation,
        Staged { .. }
            | PreCommitted { .. }
            | Published { .. }
            | TransactionAborted { .. }
            | TransactionExpired { .. }
            | TransactionLost { .. }
    )
}

impl RunObserver {
    /// Inherits the previous deployment's triggers, measurements, rows and checker state.
    pub(crate) fn succeed(&mut self, old: RunObserver, start: &Succession) {
        self.checkers.succeed(old.checkers, start);
        self.metrics.succeed(old.metrics, start.at);
        self.protocols.leadership.changes = old.protocols.leadership.changes;
        if let Some((rows, earlier)) = self.rows.as_mut().zip(old.rows) {
            rows.succeed(*earlier);
        }
        (self.triggers, self.count, self.counts) = (old.triggers, old.count, old.counts);
        (self.fired, self.effective_requests) = (old.fired, old.effective_requests);
        (self.buffered, self.queue, self.submitted) = (old.buffered, old.queue, old.submitted);
        (self.earlier, self.control_events) = (old.earlier, old.control_events);
        (self.batches, self.steps) = (old.batches, old.steps);
        self.request_times = old.request_times;
        self.earlier.push(old.topology);
        self.arm_triggers();
    }

    /// Returns the component that has the queue or table with this id, unless it was removed.
    pub(crate) fn storage_owner(&self, storage: ComponentId) -> Option<ComponentId> {
        storage_owner(self.earlier.iter().chain([&self.topology]).map(Arc::as_ref), storage)
    }

    /// Replaces the id of a queue with that of the spout that now reads it. Returns `None` if an
    /// upgrade has removed that spout.
    pub(super) fn with_current_spout(&self, mut observation: Observation) -> Option<Observation> {
        if let Observation::Queue(
            QueueBrokerEvent::Returned { component, .. }
            | QueueBrokerEvent::Settled { component, .. }
            | QueueBrokerEvent::Acknowledged { component, .. }
            | QueueBrokerEvent::Died { component, .. },
        )
        | Observation::Acking(AckingEvent::Kept { component, .. }) = &mut observation
        {
            *component = self.storage_owner(*component)?;
        }
        Some(observation)
    }

    /// Returns the earlier deployment that an observation is about, if any.
    #[inline]
    pub(super) fn earlier_deployment(&self, observation: &Observation) -> Option<usize> {
        if self.earlier.is_empty() {
            return None;
        }
        // Each deployment has its own sums. Before this one has executed anything, a sum must be
        // from the previous one.
        if matches!(observation, Observation::Aggregated { .. }) && self.last_executed.is_none() {
            return Some(self.earlier.len() - 1);
        }
        let deployment = deployment_of(client_of(&mut { *observation })?.1);
        (deployment < self.earlier.len()).then_some(deployment)
    }

    /// Replaces a task of an earlier deployment with its successor. Returns `None` if an upgrade
    /// has removed its component.
    pub(crate) fn renumbered(&self, mut observation: Observation) -> Option<Observation> {
        if let Some(deployment) = self.earlier_deployment(&observation) {
            let (task, _) = client_of(&mut observation)?;
            let (old, writer) = (&*self.earlier[deployment], *task);
            for new in self.earlier[deployment..].iter().chain([&self.topology]).map(Arc::as_ref) {
                *task = Renumbering { old, new }.task(writer)?;
            }
        }
        Some(observation)
    }

    /// Handles an observation that a service reports about the earlier `deployment`. Its effects
    /// are attributed to the task that has succeeded the original one.
    #[cold]
    pub(super) fn on_earlier(&mut self, deployment: usize, at: Stamp, old: &Observation) -> Watch {
        let Some(mut renumbered) = self.renumbered(*old) else { return Watch::Continue };
        self.count += 1;
        if let Some(buffered) = &mut self.buffered {
            buffered.push((at, renumbered));
        }
        if !is_of_transaction(old) {
            return self.on_infrequent(at, &renumbered);
        }
        let heir = *client_of(&mut renumbered).expect("a transaction has a writer").0;
        let witness = Witness { at: at.time, node: at.node, observation: *old };
        let visible = self.checkers.on_earlier_transaction(deployment, witness, heir, renumbered);
        let (roots, is_transaction) =
            (Vec::from_iter(visible.iter().map(|(root, ..)| *root)), true);
        self.metrics.on_visible(at.time, heir, &roots, is_transaction);
        if let (Some(rows), Observation::Published { checkpoint, .. }) = (&mut self.rows, *old) {
            rows.add_transaction(at.time, heir, checkpoint, &visible);
        }
        let may_enter_phase = false;
        self.count_and_fire(at, &renumbered, may_enter_phase)
    }
}
