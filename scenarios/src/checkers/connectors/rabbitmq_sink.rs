//! Verifies, if sinks publish to a queue, that every message corresponds to a sink input, that a
//! deduplicating queue has no duplicates, and that messages survive restarts
//! (`published-messages`).
//!
//! Does not verify: that sinks publish all their inputs. The acking checker does that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_engine::api::topology::ComponentKind;
use stormglass_engine::connectors::rabbitmq::sink_queue::OutputQueueSettings;
use stormglass_engine::model::ids::{Child, ComponentId, Root};
use stormglass_engine::observation::Observation;
use stormglass_engine::observation::queue::QueueBrokerEvent;
use stormglass_format::scenario::Role;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

use crate::checkers::checker::{CheckedEvent, Checker, Findings, Frequent, RunDescription};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject};
use crate::oracle::dataflow::Dataflow;

/// The tuple from which a message was made.
type Origin = (ComponentId, Root, Child);

/// Tracks the contents of the output queue.
#[derive(Clone, Debug)]
pub(crate) struct OutputQueueChecker {
    dataflow: Arc<Dataflow>,
    /// `None` if sinks do not publish to a queue.
    settings: Option<OutputQueueSettings>,
    sink_inputs: BTreeSet<Origin>,
    /// Number of copies of each message in the queue.
    queued: BTreeMap<Origin, u32>,
    /// Messages that a restarted broker has reported so far.
    recovered: BTreeMap<Origin, u32>,
}

impl Checker for OutputQueueChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::PublishedMessages];
    const READS: &[Frequent] = &[Frequent::Executed];

    fn new(run: &RunDescription) -> Self {
        let (dataflow, settings) = (Arc::clone(&run.dataflow), run.scenario.sink.queue);
        let (queued, recovered) = (BTreeMap::new(), BTreeMap::new());
        OutputQueueChecker { dataflow, settings, sink_inputs: BTreeSet::new(), queued, recovered }
    }

    fn on_executed(&mut self, _: (Instant, NodeId), batch: &[Observation], _: &mut Findings) {
        if self.settings.is_none() {
            return;
        }
        for observation in batch {
            if let Observation::Executed { task, root, child, .. } = *observation
                && let Some(component) = self.dataflow.component(task)
                && matches!(component.kind, ComponentKind::Sink(_))
            {
                self.sink_inputs.insert((component.id, root, child));
            }
        }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        let Some(OutputQueueSettings { remove_duplicates }) = self.settings else { return };
        let (task, root, child, counts) = match event.observation {
            Observation::Appended { task, root, child, .. } => {
                (task, root, child, &mut self.queued)
            }
            Observation::Queue(QueueBrokerEvent::Found { task, root, child }) => {
                (task, root, child, &mut self.recovered)
            }
            Observation::Queue(QueueBrokerEvent::Recovered { .. }) => {
                return self.on_recovered(event);
            }
            _ => return,
        };
        let Some(component) = self.dataflow.component(task) else { return };
        let id = (component.id, root, child);
        let times = counts.entry(id).or_default();
        *times += 1;
        if !self.sink_inputs.contains(&id) {
            report(ClusterFinding::MessageInvented { task, root }, event);
        } else if *times > 1 && remove_duplicates {
            report(ClusterFinding::MessageRepeated { task, root }, event);
        }
    }
}

impl OutputQueueChecker {
    /// Checks for lost messages once a restarted broker has reported all of its messages. It may
    /// also have messages that it had not confirmed.
    fn on_recovered(&mut self, event: &mut CheckedEvent<'_>) {
        let recovered = std::mem::take(&mut self.recovered);
        let is_lost = |(id, times): &(&Origin, &u32)| recovered.get(id).is_none_or(|of| of < times);
        if let Some((&(component, root, _), _)) = self.queued.iter().find(is_lost) {
            report(ClusterFinding::MessageLost { component, root }, event);
        }
        self.queued = recovered;
    }
}

fn report(finding: ClusterFinding, event: &mut CheckedEvent<'_>) {
    event.report(Subject::Role(Role::Receiver), finding.for_process(event.node), []);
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
    use crate::checkers::tests::{conditions_of, with_scenario};

    const SINK: TaskId = TaskId(2);

    /// Returns the first finding for a history in which the sink has received the first of two
    /// records.
    fn first_finding(remove_duplicates: bool, history: &[Observation]) -> Option<Finding> {
        let topology = Arc::new(Registry::default().get("word-count").unwrap().build().unwrap());
        let sink = topology.find("publish").unwrap().first_task;
        let run = with_scenario(conditions_of(&topology, &log(1, 2)), |scenario| {
            scenario.sink.queue = Some(OutputQueueSettings { remove_duplicates });
        });
        let (mut messages, mut findings) = (OutputQueueChecker::new(&run), Findings::default());
        let (from, generation, group) = (TaskId(1).into(), Generation(1), None);
        let (root, child) = (Root::new(Partition(0), 0), Child::ROOT);
        let sink_input = Observation::Executed { task: sink, from, generation, root, child, group };
        messages.on_executed((Instant::ZERO, NodeId::new(1, 1)), &[sink_input], &mut findings);
        for what in history {
            let mut what = *what;
            match &mut what {
                Observation::Appended { task, .. }
                | Observation::Queue(QueueBrokerEvent::Found { task, .. }) => *task = sink,
                _ => {}
            }
            let event = Witness { at: Instant::ZERO, node: NodeId::new(1, 1), observation: what };
            messages.on_observation(&mut findings.begin_event(event));
        }
        findings.violations().first().map(|violation| violation.finding.clone())
    }

    #[test]
    fn a_queue_keeps_what_it_was_given() {
        let (generation, child, print) = (Generation(1), Child::ROOT, 0);
        let root = |offset| Root::new(Partition(0), offset);
        let appended = |offset| {
            let root = root(offset);
            Observation::Appended { task: SINK, generation, root, child, print }
        };
        let survived =
            Observation::Queue(QueueBrokerEvent::Found { task: SINK, root: root(0), child });
        let recovered = |messages| Observation::Queue(QueueBrokerEvent::Recovered { messages });
        let assert_finding = |found: Option<Finding>, name| {
            let name_of = |finding: Finding| match finding {
                Finding::Cluster { what, .. } => what.name(),
                other => other.name(),
            };
            assert_eq!(found.map(name_of), name);
        };
        assert_finding(
            first_finding(false, &[appended(0), appended(0), survived, survived, recovered(2)]),
            None,
        );
        assert_finding(first_finding(true, &[appended(0), survived, recovered(1)]), None);
        assert_finding(first_finding(false, &[appended(1)]), Some("message-invented"));
        assert_finding(first_finding(true, &[appended(0), appended(0)]), Some("message-repeated"));
        assert_finding(first_finding(true, &[survived, survived]), Some("message-repeated"));
        assert_finding(
            first_finding(false, &[appended(0), appended(0), survived, recovered(1)]),
            Some("message-lost"),
        );
        assert_finding(first_finding(false, &[appended(0), recovered(0)]), Some("message-lost"));
    }
}
