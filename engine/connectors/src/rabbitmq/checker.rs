//! Checks the input queues of a RabbitMQ broker. The other checkers do not count a dead letter as
//! lost, so this one verifies that each is justified:
//!
//! * A queue refuses a message if and only if it is full, and never one that it has accepted
//!   before.
//! * It drops its head if and only if that has expired, or the queue is over its limits.
//! * It removes a returned message if and only if that is over the delivery limit.
//! * It delivers its head, with the right number of returns.
//!
//! Does not verify: the order among messages that a quorum queue gets back or drops in one step,
//! and which consumer is next. Neither is guaranteed to jobs; recordings of RabbitMQ test the
//! model.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::any::Any;
use core::ops::Range;

use stormglass_api::ids::{ComponentId, Root};
use stormglass_api::topology::Topology;
use stormglass_cluster::cluster::deployments::storage_owner;
use stormglass_cluster::connector::ServiceChecker;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::queue::QueueBrokerEvent;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

use super::model::settings::QueueSettings;

mod rules;
#[cfg(test)]
mod tests;

pub(super) use rules::{Admission, Offer};
use rules::{QueueRules, RuleViolation};

/// Information for this checker that the broker's ordinary observations lack.
#[derive(Clone, Debug)]
pub(super) enum BrokerReport {
    /// The broker begins to handle an event, at this time of its clock.
    EventBegan {
        now: Instant,
    },
    EventEnded,
    /// A starting broker creates an empty queue.
    Declared {
        spout: ComponentId,
        partitions: Range<u16>,
    },
    Offered {
        spout: ComponentId,
        offer: Offer,
    },
    /// The records that are requeued in this event were nacked by a consumer that stays connected.
    Nacked,
}

#[derive(Clone, Debug)]
struct CheckedQueue {
    /// Storage id of the spout, as in a [`BrokerReport`].
    spout: ComponentId,
    /// Id of the spout in observations; `None` if the current deployment lacks the spout.
    owner: Option<ComponentId>,
    partitions: Range<u16>,
    rules: QueueRules,
}

#[derive(Clone, Debug)]
pub(super) struct QueueChecker {
    /// The topologies of the deployments so far.
    topologies: Vec<Arc<Topology>>,
    settings: QueueSettings,
    queues: Vec<CheckedQueue>,
}

impl QueueChecker {
    pub(super) fn new(topology: &Arc<Topology>, settings: QueueSettings) -> Self {
        QueueChecker { topologies: Vec::from([Arc::clone(topology)]), settings, queues: Vec::new() }
    }

    fn topology(&self) -> &Topology {
        self.topologies.last().expect("there is a deployment")
    }

    /// Maps a spout's storage id, which is stable across deployments, to its id in the current
    /// topology.
    fn owner(&self, spout: ComponentId) -> Option<ComponentId> {
        storage_owner(self.topologies.iter().map(Arc::as_ref), spout)
    }

    /// Applies a check to the queue of a record.
    fn check(
        &mut self,
        spout: ComponentId,
        root: Root,
        check: impl FnOnce(&mut QueueRules) -> Result<(), RuleViolation>,
    ) -> Result<(), RuleViolation> {
        let mut spout_queues = self.queues.iter_mut().filter(|queue| queue.owner == Some(spout));
        let queue = spout_queues.find(|queue| queue.partitions.contains(&root.partition().0));
        queue.map_or(Ok(()), |queue| check(&mut queue.rules))
    }

    fn on_broker_report(&mut self, report: BrokerReport) -> Result<(), RuleViolation> {
        match report {
            BrokerReport::EventBegan { now } => {
                self.queues.iter_mut().for_each(|queue| queue.rules.on_event_began(now));
            }
            BrokerReport::EventEnded => {
                let mut used = self.queues.iter().filter(|queue| queue.owner.is_some());
                used.try_for_each(|queue| queue.rules.on_event_ended())?;
            }
            BrokerReport::Declared { spout, partitions } => {
                let is_same = |queue: &&mut CheckedQueue| {
                    queue.spout == spout && queue.partitions == partitions
                };
                if let Some(queue) = self.queues.iter_mut().find(is_same) {
                    queue.rules.on_restart();
                } else {
                    let (owner, rules) = (self.owner(spout), QueueRules::new(self.settings));
                    self.queues.push(CheckedQueue { spout, owner, partitions, rules });
                }
            }
            BrokerReport::Offered { spout, offer } => {
                let Some(spout) = self.owner(spout) else { return Ok(()) };
                self.check(spout, offer.root, |rules| rules.on_offered(offer))?;
            }
            BrokerReport::Nacked => self.queues.iter_mut().for_each(|queue| queue.rules.on_nack()),
        }
        Ok(())
    }

    fn on_observation(&mut self, event: QueueBrokerEvent) -> Result<(), RuleViolation> {
        match event {
            QueueBrokerEvent::Delivered { task, root, returns, .. } => {
                let spout = self.topology().component_of(task).id;
                self.check(spout, root, |rules| rules.on_delivered(root, returns))
            }
            QueueBrokerEvent::Returned { component, root } => {
                self.check(component, root, |rules| rules.on_returned(root))
            }
            QueueBrokerEvent::Settled { component, root } => {
                self.check(component, root, |rules| rules.on_settled(root))
            }
            QueueBrokerEvent::Died { component, root, reason } => {
                self.check(component, root, |rules| rules.on_died(root, reason))
            }
            _ => Ok(()),
        }
    }
}

impl ServiceChecker for QueueChecker {
    fn on_deployment(&mut self, topology: &Arc<Topology>) {
        self.topologies.push(Arc::clone(topology));
        for queue in &mut self.queues {
            queue.owner = storage_owner(self.topologies.iter().map(Arc::as_ref), queue.spout);
        }
    }

    fn on_report(&mut self, _: Instant, _: NodeId, report: &dyn Any) -> Result<(), String> {
        let result = if let Some(&Observation::Queue(event)) = report.downcast_ref() {
            self.on_observation(event)
        } else if let Some(report) = report.downcast_ref::<BrokerReport>() {
            self.on_broker_report(report.clone())
        } else {
            Ok(())
        };
        result.map_err(|RuleViolation { action, root, objection }| {
            format!("{action} {}, though {objection}", self.topology().record_name(root))
        })
    }
}
