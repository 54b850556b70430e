//! Verifies, where sinks publish to a queue: that it has no message that no tuple gave, none twice
//! if it removes duplicates, and after a restart all that it had before (`published-messages`).
//!
//! Does not verify: that sinks publish all that they are given. That is for the checker of acking.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_engine::api::topology::ComponentKind;
use stormglass_engine::connectors::rabbitmq::sink_queue::OutputQueueSettings;
use stormglass_engine::model::ids::{Child, ComponentId, Root};
use stormglass_engine::observation::Observation;
use stormglass_engine::observation::queue::Queueing;
use stormglass_format::scenario::Role;

use crate::checkers::checker::{Checker, Conditions, Seen};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject};
use crate::oracle::dataflow::Dataflow;

/// The tuple that a message was made of.
type Origin = (ComponentId, Root, Child);

/// The queue.
#[derive(Clone, Debug)]
pub(crate) struct Messages {
    dataflow: Arc<Dataflow>,
    /// None if sinks publish elsewhere.
    settings: Option<OutputQueueSettings>,
    /// What sinks were given.
    given: BTreeSet<Origin>,
    /// What is in the queue, and how often.
    queued: BTreeMap<Origin, u32>,
    /// What a restarted broker has told so far.
    found: BTreeMap<Origin, u32>,
}

impl Checker for Messages {
    const INVARIANTS: &[Invariant] = &[Invariant::PublishedMessages];

    fn new(run: &Conditions) -> Self {
        let (dataflow, settings) = (Arc::clone(&run.dataflow), run.scenario.sink.queue);
        let (queued, found) = (BTreeMap::new(), BTreeMap::new());
        Messages { dataflow, settings, given: BTreeSet::new(), queued, found }
    }

    fn executed(&mut self, all: &[Observation]) {
        if self.settings.is_none() {
            return;
        }
        for one in all {
            if let Observation::Executed { task, root, child, .. } = *one
                && let Some(component) = self.dataflow.component(task)
                && matches!(component.kind, ComponentKind::Sink(_))
            {
                self.given.insert((component.id, root, child));
            }
        }
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        let Some(OutputQueueSettings { remove_duplicates }) = self.settings else { return };
        let (task, root, child, all) = match seen.what {
            Observation::Appended { task, root, child, .. } => {
                (task, root, child, &mut self.queued)
            }
            Observation::Queue(Queueing::Found { task, root, child }) => {
                (task, root, child, &mut self.found)
            }
            Observation::Queue(Queueing::Recovered { .. }) => return self.recovered(seen),
            _ => return,
        };
        let Some(component) = self.dataflow.component(task) else { return };
        let id = (component.id, root, child);
        let times = all.entry(id).or_default();
        *times += 1;
        if !self.given.contains(&id) {
            report(ClusterFinding::MessageInvented { task, root }, seen);
        } else if *times > 1 && remove_duplicates {
            report(ClusterFinding::MessageRepeated { task, root }, seen);
        }
    }
}

impl Messages {
    /// A restarted broker has told of all messages. There may be some that it had not confirmed.
    fn recovered(&mut self, seen: &mut Seen<'_>) {
        let found = std::mem::take(&mut self.found);
        let is_lost = |(id, times): &(&Origin, &u32)| found.get(id).is_none_or(|of| of < times);
        if let Some((&(component, root, _), _)) = self.queued.iter().find(is_lost) {
            report(ClusterFinding::MessageLost { component, root }, seen);
        }
        self.queued = found;
    }
}

fn report(what: ClusterFinding, seen: &mut Seen<'_>) {
    seen.report(Subject::Role(Role::Receiver), what.of(seen.node), []);
}

#[cfg(test)]
mod tests {
    use stormglass_engine::model::ids::{Generation, Partition, TaskId};
    use stormglass_sim::node::NodeId;
    use stormglass_sim::time::Instant;
    use stormglass_topologies::Registry;

    use super::*;
    use crate::checkers::checker::Findings;
    use crate::checkers::finding::{Finding, Witness};
    use crate::checkers::tests::topologies::log;
    use crate::checkers::tests::{conditions_of, with};

    const SINK: TaskId = TaskId(2);

    /// What is found when a sink was given the first of two records.
    fn found(remove_duplicates: bool, history: &[Observation]) -> Option<Finding> {
        let topology = Arc::new(Registry::default().get("word-count").unwrap().build().unwrap());
        let sink = topology.find("publish").unwrap().first_task;
        let run = with(conditions_of(&topology, &log(1, 2)), |scenario| {
            scenario.sink.queue = Some(OutputQueueSettings { remove_duplicates });
        });
        let (mut messages, mut findings) = (Messages::new(&run), Findings::default());
        let (from, generation, group) = (TaskId(1), Generation(1), None);
        let (root, child) = (Root::new(Partition(0), 0), Child::ROOT);
        let given = Observation::Executed { task: sink, from, generation, root, child, group };
        messages.executed(&[given]);
        for what in history {
            let mut what = *what;
            match &mut what {
                Observation::Appended { task, .. }
                | Observation::Queue(Queueing::Found { task, .. }) => *task = sink,
                _ => {}
            }
            let seen = Witness { at: Instant::ZERO, node: NodeId::new(1, 1), what };
            messages.observed(&mut findings.at(seen));
        }
        findings.all().first().map(|violation| violation.finding.clone())
    }

    #[test]
    fn a_queue_keeps_what_it_was_given() {
        let (generation, child, print) = (Generation(1), Child::ROOT, 0);
        let root = |offset| Root::new(Partition(0), offset);
        let appended = |offset| {
            let root = root(offset);
            Observation::Appended { task: SINK, generation, root, child, print }
        };
        let kept = Observation::Queue(Queueing::Found { task: SINK, root: root(0), child });
        let recovered = |messages| Observation::Queue(Queueing::Recovered { messages });
        let is = |found: Option<Finding>, name| {
            let name_of = |finding: Finding| match finding {
                Finding::Cluster { what, .. } => what.name(),
                other => other.name(),
            };
            assert_eq!(found.map(name_of), name);
        };
        is(found(false, &[appended(0), appended(0), kept, kept, recovered(2)]), None);
        is(found(true, &[appended(0), kept, recovered(1)]), None);
        is(found(false, &[appended(1)]), Some("message-invented"));
        is(found(true, &[appended(0), appended(0)]), Some("message-repeated"));
        is(found(true, &[kept, kept]), Some("message-repeated"));
        is(found(false, &[appended(0), appended(0), kept, recovered(1)]), Some("message-lost"));
        is(found(false, &[appended(0), recovered(0)]), Some("message-lost"));
    }
}
