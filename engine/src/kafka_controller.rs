//! Kafka's controller, whose part the leading coordinator plays (KRaft, KIP-631).
//!
//! A broker whose heartbeats stop for its session timeout is *fenced*: it leaves all in-sync sets,
//! and its partitions get new leaders. Nothing else moves a leader. A restarted broker gets a new
//! session only when its old one has expired (`DUPLICATE_BROKER_REGISTRATION`).
//!
//! Each change by the controller begins a new leader epoch, so that within an epoch only the leader
//! changes the in-sync set.

use alloc::vec::Vec;

use stormglass_api::ids::Partition;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::Message;
use stormglass_cluster::message::controller::{BrokerHeartbeat, NewEpochs};
use stormglass_cluster::message::service::ClientId;
use stormglass_cluster::model::command::{Command, LeaderAndIsr};
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::{SortedMap, SortedSet};
use stormglass_sim::time::{Instant, Span};

use crate::coordinator::bugs;
use crate::coordinator::env::Env;
use crate::coordinator::metadata::Metadata;

/// Maximum time by which sessions age between two heartbeats of any brokers of a service. A longer
/// silence of all is skipped quiet time, or a fault of this coordinator that Kafka would not have.
const MAX_AGING: Span = Span::secs(1);

/// The controller's volatile state. A new controller gives each broker a whole session.
#[derive(Clone, Debug, Default)]
pub(crate) struct KafkaController {
    services: SortedMap<u16, Sessions>,
    /// Partitions with a proposed change that is not applied yet.
    proposed: SortedSet<Partition>,
}

#[derive(Clone, Debug, Default)]
struct Sessions {
    /// The clock by which the sessions age, and the time at which it last advanced.
    clock: Instant,
    advanced_at: Instant,
    /// The address, incarnation and last heartbeat of each broker that was heard.
    brokers: SortedMap<u16, (NodeId, u32, Instant)>,
    /// Bit mask of the brokers whose sessions have not expired.
    unfenced: u16,
}

impl KafkaController {
    /// Renews the sender's session, and fences the brokers whose sessions have expired. Without a
    /// heartbeat no broker could take over, so this needs no timer.
    pub(crate) fn on_heartbeat(&mut self, from: NodeId, beat: &BrokerHeartbeat, env: &mut Env) {
        let sessions = self.services.entry(beat.service).or_default();
        sessions.clock += env.cx.now().since(sessions.advanced_at).min(MAX_AGING);
        sessions.advanced_at = env.cx.now();
        let renewed = (from, beat.incarnation, sessions.clock);
        let session = sessions.brokers.entry(beat.broker).or_insert(renewed);
        let (_, incarnation, _) = *session;
        if incarnation == beat.incarnation {
            *session = renewed;
        }
        sessions.unfenced = 0;
        for broker in 0..env.cluster().services[usize::from(beat.service)].len() as u16 {
            let heard_at = sessions.brokers.get(&broker).map_or(Instant::ZERO, |(.., at)| *at);
            if sessions.clock.since(heard_at) <= beat.session_timeout
                || env.cx.bug(bugs::BROKER_NEVER_FENCED)
            {
                sessions.unfenced |= 1 << broker;
            }
        }
        let (sender, mut newer) = (1 << beat.broker, Vec::new());
        for &(partition, epoch, resigns) in &beat.partitions {
            let Some(current) = env.metadata().leadership(partition) else { continue };
            if epoch < Some(current.epoch) {
                newer.push((partition, current));
            }
            let resigning = if resigns && epoch == Some(current.epoch) { sender } else { 0 };
            if let Some(new) = elect(current, sessions.unfenced, resigning, env.cx)
                && self.proposed.insert(partition)
            {
                env.propose(Command::AlterPartition { partition, expected: Some(current), new });
            }
        }
        // A broker without epochs waits for this answer, even if no partition has a leader yet.
        let is_informed =
            newer.is_empty() && beat.partitions.iter().all(|(_, epoch, _)| epoch.is_some());
        if incarnation < beat.incarnation && sessions.unfenced & sender == 0 {
            sessions.brokers.insert(beat.broker, renewed);
        } else if incarnation == beat.incarnation && !is_informed {
            env.cx.send(from, Message::service(ClientId::SERVICE, NewEpochs(incarnation, newer)));
        }
    }

    /// Tells the brokers with a session the outcome of a change that this controller has proposed.
    pub(crate) fn on_applied(&mut self, partition: Partition, metadata: &Metadata, cx: &mut Cx) {
        self.proposed.remove(&partition);
        let change = Vec::from_iter(metadata.leadership(partition).map(|new| (partition, new)));
        for Sessions { brokers, unfenced, .. } in self.services.values() {
            for (broker, &(node, incarnation, _)) in brokers.iter() {
                if unfenced >> broker & 1 == 1 {
                    let epochs = NewEpochs(incarnation, change.clone());
                    cx.send(node, Message::service(ClientId::SERVICE, epochs));
                }
            }
        }
    }
}

/// Returns the leadership without fenced and resigning brokers, if it changes. A resigning broker
/// without a successor leads again, in a new epoch.
fn elect(
    current: LeaderAndIsr,
    unfenced: u16,
    resigning: u16,
    cx: &mut Cx,
) -> Option<LeaderAndIsr> {
    let (eligible, outsiders) = (unfenced & !resigning, unfenced & !current.in_sync);
    if (current.in_sync & eligible) >> current.leader & 1 == 0
        && outsiders != 0
        && cx.bug(bugs::UNCLEAN_ELECTION)
    {
        return current.elect_from(outsiders);
    }
    match current.in_sync & eligible {
        0 => current.elect_from(resigning),
        _ => current.without_others(eligible),
    }
}
