//! Checks hinted handoff directly, because anti-entropy repair would mask its bugs:
//!
//! * A node sends a replica a hint for a row if and only if a write or hint of that row has timed
//!   out.
//! * It remembers a write until all replicas have confirmed it or it has timed out, and no longer.
//!
//! A *hint* is a write that the coordinating node sends again to a replica that has not confirmed
//! it. A node sends its hints on a periodic timer, the *tick*.

use alloc::string::String;
use alloc::vec::Vec;
use core::any::Any;

use stormglass_cluster::connector::ServiceChecker;
use stormglass_cluster::model::files::Replicas;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use super::message::TableRequestId;
use super::model::rows::StorageKey;

/// Report of a node about the writes that it coordinates. Times are on its clock.
#[derive(Debug)]
pub(super) enum HandoffReport {
    Started,
    Sent(TableRequestId, SentWrite),
    Replied {
        request: TableRequestId,
        replica: u16,
    },
    /// A tick has begun. All writes until the end of the tick are hints.
    TickBegan {
        now: Instant,
    },
    TickEnded {
        pending_writes: usize,
    },
}

#[derive(Clone, Debug)]
pub(super) struct SentWrite {
    pub(super) at: Instant,
    pub(super) keys: Vec<StorageKey>,
    pub(super) unconfirmed: Replicas,
}

/// The replicas that lack each row.
type MissingRows = SortedMap<StorageKey, Replicas>;

impl SentWrite {
    fn add_to(&self, missing: &mut MissingRows) {
        for key in &self.keys {
            let replicas = missing.entry(*key).or_default();
            *replicas = replicas.union(self.unconfirmed);
        }
    }
}

/// The hints that the current tick must send, and those that it has sent.
#[derive(Clone, Debug, Default)]
struct TickHints {
    due: MissingRows,
    sent: MissingRows,
}

/// The checker's view of the writes that one node coordinates.
#[derive(Clone, Debug, Default)]
struct CoordinatedWrites {
    pending: SortedMap<TableRequestId, SentWrite>,
    tick: Option<TickHints>,
}

impl CoordinatedWrites {
    fn on_report(&mut self, report: &HandoffReport, timeout: Span) -> Result<(), &'static str> {
        match report {
            HandoffReport::Started => *self = CoordinatedWrites::default(),
            HandoffReport::Sent(request, write) => {
                if let Some(hints) = &mut self.tick {
                    write.add_to(&mut hints.sent);
                }
                self.pending.insert(*request, write.clone());
            }
            HandoffReport::Replied { request, replica } => {
                if let Some(write) = self.pending.get_mut(request) {
                    write.unconfirmed = write.unconfirmed.without(*replica);
                }
            }
            HandoffReport::TickBegan { now } => self.begin_tick(*now, timeout),
            HandoffReport::TickEnded { pending_writes } => return self.end_tick(*pending_writes),
        }
        Ok(())
    }

    /// Forgets the confirmed writes, and turns those that have timed out into due hints.
    fn begin_tick(&mut self, now: Instant, timeout: Span) {
        let hints = self.tick.insert(TickHints::default());
        let has_timed_out = |write: &SentWrite| now.since(write.at) >= timeout;
        self.pending.retain(|_, write| write.unconfirmed.count() > 0);
        for write in self.pending.values().filter(|write| has_timed_out(write)) {
            write.add_to(&mut hints.due);
        }
        self.pending.retain(|_, write| !has_timed_out(write));
    }

    fn end_tick(&mut self, pending_writes: usize) -> Result<(), &'static str> {
        if self.tick.take().is_some_and(|hints| hints.due != hints.sent) {
            Err("has a node whose hints do not match its timed-out writes")
        } else if pending_writes != self.pending.len() {
            Err("has a node whose pending writes do not match its unconfirmed writes")
        } else {
            Ok(())
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct HandoffChecker {
    timeout: Span,
    nodes: SortedMap<NodeId, CoordinatedWrites>,
}

impl HandoffChecker {
    pub(super) const fn new(timeout: Span) -> Self {
        HandoffChecker { timeout, nodes: SortedMap::new() }
    }
}

impl ServiceChecker for HandoffChecker {
    fn on_report(&mut self, _: Instant, node: NodeId, report: &dyn Any) -> Result<(), String> {
        let Some(report) = report.downcast_ref::<HandoffReport>() else { return Ok(()) };
        self.nodes.entry(node).or_default().on_report(report, self.timeout).map_err(String::from)
    }
}

#[cfg(test)]
mod tests {
    use stormglass_api::ids::ComponentId;

    use super::*;
    use crate::cassandra::model::rows::RowKey;

    const TIMEOUT: Span = Span::secs(1);

    fn send(writes: &mut CoordinatedWrites, number: u32, replica: u16) {
        let keys = Vec::from([StorageKey::from(RowKey { table: ComponentId(0), key: 0 })]);
        let write = SentWrite { at: Instant::ZERO, keys, unconfirmed: Replicas::one(replica) };
        let report = HandoffReport::Sent(TableRequestId { epoch: 1, number }, write);
        writes.on_report(&report, TIMEOUT).unwrap();
    }

    #[test]
    fn exactly_the_silent_replica_gets_a_hint() {
        let mut writes = CoordinatedWrites::default();
        send(&mut writes, 1, 2);
        writes.begin_tick(Instant::ZERO + TIMEOUT, TIMEOUT);
        assert!(writes.clone().end_tick(0).is_err());
        send(&mut writes, 2, 2);
        assert!(writes.clone().end_tick(1).is_ok() && writes.clone().end_tick(2).is_err());
        send(&mut writes, 3, 0);
        assert!(writes.end_tick(2).is_err());
    }
}
