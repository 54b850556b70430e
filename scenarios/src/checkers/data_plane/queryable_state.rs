//! Verifies `current-answers`:
//!
//! * A query result that claims to be current equals the reply of an owner in the newest generation
//!   granted at that time.
//! * A task that reads another component's state receives the reply of an owner in its own
//!   generation.
//!
//! Does not verify: that the row is correct (the oracle does, once a checkpoint covers the owner's
//! executions), or that every query receives a reply. A client has no such guarantee; a task that
//! waits forever violates `progress`.
//!
//! An *owner* is the task that holds the state of the queried key. A generation is *granted* when
//! the coordinators decide to start it.

use std::sync::Arc;

use stormglass_api::ids::Generation;
use stormglass_cluster::observation::Observation;
use stormglass_format::scenario::Role;
use stormglass_reference::dataflow::Dataflow;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_verdict::finding::{Finding, Invariant, Subject, Witness};
use stormglass_verdict::report::CheckedEvent;

use crate::checkers::checker::{Checker, RunDescription};

/// Matches the results that clients receive with the replies that owners sent.
#[derive(Clone, Debug)]
pub(crate) struct QueryChecker {
    dataflow: Arc<Dataflow>,
    newest: Option<(Generation, Witness)>,
    /// Unconsumed replies, by client and request number. A duplicated request has several replies.
    replies: SortedMap<(NodeId, u32), Vec<OwnerReply>>,
}

/// A reply sent by the task that owns a key.
#[derive(Clone, Copy, Debug)]
struct OwnerReply {
    witness: Witness,
    generation: Generation,
    row: u64,
    /// Grant of a newer generation that preceded the reply, if there was one.
    newer_grant: Option<(Generation, Witness)>,
}

impl Checker for QueryChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::CurrentAnswers];

    fn new(run: &RunDescription) -> Self {
        let dataflow = Arc::clone(&run.dataflow);
        QueryChecker { dataflow, newest: None, replies: SortedMap::new() }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Granted { generation, .. }
                if self.newest.is_none_or(|(newest, _)| newest < generation) =>
            {
                self.newest = Some((generation, **event));
            }
            Observation::Queried { operation, generation, row, .. } => {
                let newer_grant = self.newest.filter(|(newest, _)| *newest > generation);
                let reply = OwnerReply { witness: **event, generation, row, newer_grant };
                self.replies.entry((operation.client, operation.number)).or_default().push(reply);
            }
            Observation::QueryAnswered { operation, question, generation, row } => {
                let mut replies =
                    self.replies.get(&(operation.client, question)).into_iter().flatten();
                let is_match =
                    |reply: &&OwnerReply| (reply.generation, reply.row) == (generation, row);
                check_result(replies.find(is_match).copied(), generation, event);
                self.drop_replies(operation.client);
            }
            Observation::QueryRefused { operation } => self.drop_replies(operation.client),
            Observation::StateRead { task, generation, question, row } => {
                let replies = self.replies.remove(&(event.node, question)).unwrap_or_default();
                if !replies.iter().any(|reply| (reply.generation, reply.row) == (generation, row)) {
                    let events: Vec<Witness> = replies.iter().map(|reply| reply.witness).collect();
                    let subject = self.dataflow.subject(task);
                    event.report(subject, Finding::ReadInvented { task, generation }, events);
                }
            }
            _ => {}
        }
    }
}

impl QueryChecker {
    /// Drops the replies to a client. A client has only one query in progress at a time.
    fn drop_replies(&mut self, client: NodeId) {
        self.replies.retain(|(other, _), _| *other != client);
    }
}

/// Checks a result that a client received against the matching reply of the owner, if any.
fn check_result(reply: Option<OwnerReply>, generation: Generation, event: &mut CheckedEvent<'_>) {
    let Some(reply) = reply else {
        let subject = Subject::Role(Role::QueryClient);
        return event.report(subject, Finding::ValueInvented { generation }, []);
    };
    if let Some((newer, granted)) = reply.newer_grant {
        let finding = Finding::ValueOutdated { generation, newer };
        event.report(Subject::COORDINATOR, finding, [granted, reply.witness]);
    }
}
