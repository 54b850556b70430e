//! Verifies: that an answer to a query which says that it was current was given by an owner of the
//! newest generation granted until then, and is the one that this owner gave; and that a task which
//! reads state of another component gets what an owner of its own generation gave
//! (`current-answers`).
//!
//! Does not verify: that the row is right (the oracle does, when a checkpoint covers what its owner
//! had executed), or that every query is answered.

use std::sync::Arc;

use stormglass_engine::model::ids::Generation;
use stormglass_engine::observation::Observation;
use stormglass_format::scenario::Role;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;

use crate::checkers::checker::{Checker, Conditions, Seen};
use crate::checkers::finding::{Finding, Invariant, Subject, Witness};
use crate::oracle::dataflow::Dataflow;

/// What owners have answered and no client has used yet.
#[derive(Clone, Debug)]
pub(crate) struct Queries {
    dataflow: Arc<Dataflow>,
    newest: Option<(Generation, Witness)>,
    /// By client and question. A network that duplicates a question gets several answers.
    given: SortedMap<(NodeId, u32), Vec<Given>>,
}

/// An answer of an owner.
#[derive(Clone, Copy, Debug)]
struct Given {
    seen: Witness,
    generation: Generation,
    row: u64,
    /// The grant that had come before it and was newer.
    overtaken: Option<(Generation, Witness)>,
}

impl Checker for Queries {
    const INVARIANTS: &[Invariant] = &[Invariant::CurrentAnswers];

    fn new(conditions: &Conditions) -> Self {
        let dataflow = Arc::clone(&conditions.dataflow);
        Queries { dataflow, newest: None, given: SortedMap::new() }
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            Observation::Granted { generation, .. }
                if self.newest.is_none_or(|(newest, _)| newest < generation) =>
            {
                self.newest = Some((generation, **seen));
            }
            Observation::Queried { operation, generation, row, .. } => {
                let overtaken = self.newest.filter(|(newest, _)| *newest > generation);
                let given = Given { seen: **seen, generation, row, overtaken };
                self.given.entry((operation.client, operation.number)).or_default().push(given);
            }
            Observation::QueryAnswered { operation, question, generation, row } => {
                let given = self.given.get(&(operation.client, question)).into_iter().flatten();
                let same = |given: &&Given| (given.generation, given.row) == (generation, row);
                answered(given.into_iter().find(same).copied(), generation, seen);
                self.forget(operation.client);
            }
            Observation::QueryRefused { operation } => self.forget(operation.client),
            Observation::StateRead { task, generation, question, row } => {
                let given = self.given.remove(&(seen.node, question)).unwrap_or_default();
                if !given.iter().any(|given| (given.generation, given.row) == (generation, row)) {
                    let events: Vec<Witness> = given.iter().map(|given| given.seen).collect();
                    let who = self.dataflow.subject(task);
                    seen.report(who, Finding::ReadInvented { task, generation }, events);
                }
            }
            _ => {}
        }
    }
}

impl Queries {
    /// A client has one query at a time: earlier answers are of no use to it.
    fn forget(&mut self, client: NodeId) {
        self.given.retain(|(of, _), _| *of != client);
    }
}

/// A client has an answer; `given` is the owner's, if there is one.
fn answered(given: Option<Given>, generation: Generation, seen: &mut Seen<'_>) {
    let Some(given) = given else {
        let who = Subject::Role(Role::QueryClient);
        return seen.report(who, Finding::ValueInvented { generation }, []);
    };
    if let Some((newer, granted)) = given.overtaken {
        let what = Finding::ValueOutdated { generation, newer };
        seen.report(Subject::COORDINATOR, what, [granted, given.seen]);
    }
}
