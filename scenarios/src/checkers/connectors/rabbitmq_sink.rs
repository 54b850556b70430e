//! Verifies, if sinks publish to a queue, that every message corresponds to a sink input, that a
//! deduplicating queue drops all duplicates and only those, that the queue has each message that it
//! confirms, and that messages survive restarts (`published-messages`).
//!
//! Equal ids do not prove a duplicate: a sink must have sent one output again, or a source must
//! have read the record again. A replay that gives an id to another result is not detected here.
//!
//! The recovery checkers verify that sinks publish all their inputs (`no-loss`).
//!
//! A tuple is identified by its `root`, the input record that it stems from, and its `child` number
//! within that record's tuple tree.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::ids::{Child, ComponentId, Generation, Root, Sender, TaskId};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::queue::QueueBrokerEvent;
use stormglass_reference::dataflow::{Dataflow, queue_broker_of};
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;
use stormglass_verdict::finding::{ClusterFinding, Invariant};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{Checker, Frequent, RunDescription, ServiceAddresses};
use crate::checkers::succession::{Renumbering, Succession};

/// The tuple from which a message was made.
type Origin = (ComponentId, Root, Child);

#[derive(Clone, Debug)]
pub(crate) struct OutputQueueChecker {
    dataflow: Arc<Dataflow>,
    services: ServiceAddresses,
    /// Sinks that publish to a queue, and whether it removes duplicates.
    sinks: SortedMap<ComponentId, bool>,
    sink_inputs: BTreeSet<Origin>,
    /// Number of copies of each message in the queue.
    queued: BTreeMap<Origin, u32>,
    /// Messages that a restarted broker has reported so far.
    recovered: BTreeMap<Origin, u32>,
    /// Number of times that a source has executed each record, and each tick that precedes it.
    readings: BTreeMap<(Root, ComponentId, Child), usize>,
    /// Tasks and sequence numbers of the outputs that a deduplicating queue merged into one
    /// message. Keyed by generation, because a restore can repeat in-flight tuples without reading
    /// their record again.
    merged: BTreeMap<(Origin, Generation), Vec<(TaskId, u32)>>,
}

impl Checker for OutputQueueChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::PublishedMessages];
    const READS: &[Frequent] = &[Frequent::Executed];

    fn new(run: &RunDescription) -> Self {
        let topology = &run.dataflow.topology;
        let sinks = topology
            .sinks()
            .filter_map(|sink| Some((sink.id, queue_broker_of(topology, sink)?.remove_duplicates)));
        OutputQueueChecker {
            dataflow: Arc::clone(&run.dataflow),
            services: run.services.clone(),
            sinks: sinks.collect(),
            sink_inputs: BTreeSet::new(),
            queued: BTreeMap::new(),
            recovered: BTreeMap::new(),
            readings: BTreeMap::new(),
            merged: BTreeMap::new(),
        }
    }

    fn on_executed(&mut self, _: Instant, _: NodeId, batch: &[Observation], _: &mut Findings) {
        if self.sinks.is_empty() {
            return;
        }
        for observation in batch {
            let Observation::Executed { task, from, root, child, .. } = *observation else {
                continue;
            };
            if let Some((sink, _)) = self.sink_of(task) {
                self.sink_inputs.insert((sink, root, child));
            } else if from == Sender::BROKER
                && let Some(source) = self.dataflow.component(task)
            {
                *self.readings.entry((root, source.id, child)).or_default() += 1;
            }
        }
    }

    fn succeed(&mut self, old: Self, start: &Succession) {
        let numbers = Renumbering { old: &start.old.topology, new: &self.dataflow.topology };
        let origin = |(sink, root, child): Origin| Some((numbers.component(sink)?, root, child));
        let copies = |(message, copies): (Origin, u32)| Some((origin(message)?, copies));
        self.sink_inputs.extend(old.sink_inputs.into_iter().filter_map(origin));
        self.queued.extend(old.queued.into_iter().filter_map(copies));
        self.recovered.extend(old.recovered.into_iter().filter_map(copies));
        self.readings = old.readings;
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        let (task, root, child, is_recovered) = match event.observation {
            _ if self.sinks.is_empty() => return,
            Observation::Appended { task, root, child, .. } => (task, root, child, false),
            Observation::Queue(QueueBrokerEvent::Found { task, root, child, .. }) => {
                (task, root, child, true)
            }
            Observation::Queue(QueueBrokerEvent::Confirmed {
                task,
                generation,
                sequence,
                root,
                child,
                ..
            }) => {
                let component = self.dataflow.topology.component_of(task).id;
                if !self.queued.contains_key(&(component, root, child)) {
                    self.report(component, ClusterFinding::MessageLost { component, root }, event);
                } else if self.sinks.get(&component) == Some(&true) {
                    let outputs =
                        self.merged.entry(((component, root, child), generation)).or_default();
                    if !outputs.contains(&(task, sequence)) {
                        outputs.push((task, sequence));
                    }
                    // The queue merged more outputs than replays can explain, so it dropped a
                    // distinct message.
                    if outputs.len() > self.readings_of(root) {
                        self.report(
                            component,
                            ClusterFinding::MessageDropped { task, root },
                            event,
                        );
                    }
                }
                return;
            }
            Observation::Queue(QueueBrokerEvent::Recovered { .. }) => {
                return self.on_recovered(event);
            }
            _ => return,
        };
        let Some((sink, removes_duplicates)) = self.sink_of(task) else { return };
        let counts = if is_recovered { &mut self.recovered } else { &mut self.queued };
        let times = counts.entry((sink, root, child)).or_default();
        *times += 1;
        let is_repeated = *times > 1 && removes_duplicates;
        if !self.sink_inputs.contains(&(sink, root, child)) {
            self.report(sink, ClusterFinding::MessageInvented { task, root }, event);
        } else if is_repeated {
            self.report(sink, ClusterFinding::MessageRepeated { task, root }, event);
        }
    }
}

impl OutputQueueChecker {
    fn sink_of(&self, task: TaskId) -> Option<(ComponentId, bool)> {
        let sink = self.dataflow.component(task)?.id;
        Some((sink, *self.sinks.get(&sink)?))
    }

    /// Returns the maximum number of times that a tuple of a record's tree can have been emitted.
    fn readings_of(&self, root: Root) -> usize {
        let readings = self.readings.range((root, ComponentId(0), Child::ROOT)..);
        let of_root = readings.take_while(|((read, ..), _)| *read == root);
        of_root.map(|(_, times)| *times).max().unwrap_or(1)
    }

    /// Checks for lost messages once a restarted broker has reported all of its messages. It may
    /// also have messages that it had not confirmed.
    fn on_recovered(&mut self, event: &mut CheckedEvent<'_>) {
        let recovered = std::mem::take(&mut self.recovered);
        let broker = self.services.service_of(event.node);
        let is_here =
            |(sink, ..): &Origin| self.dataflow.topology.component(*sink).service == broker;
        let is_lost = |(id, times): &(&Origin, &u32)| {
            is_here(id) && recovered.get(id).is_none_or(|count| count < times)
        };
        if let Some((&(component, root, _), _)) = self.queued.iter().find(is_lost) {
            self.report(component, ClusterFinding::MessageLost { component, root }, event);
        }
        self.queued.extend(recovered);
    }

    fn report(&self, sink: ComponentId, finding: ClusterFinding, event: &mut CheckedEvent<'_>) {
        event.report(self.dataflow.service_subject(sink), finding.for_process(event.node), []);
    }
}

#[cfg(test)]
mod tests {
    use stormglass_api::ids::Partition;
    use stormglass_sim::node::NodeId;
    use stormglass_sim::time::Instant;

    use super::*;
    use crate::checkers::tests::with_settings;
    use stormglass_verdict::finding::{Finding, Witness};
    use stormglass_verdict::report::Findings;

    const SINK: TaskId = TaskId(2);

    /// Returns the first finding for a history in which the sink has received the first of two
    /// records.
    fn first_finding(remove_duplicates: bool, history: &[Observation]) -> Option<Finding> {
        let queue = format!(
            "services.sink-system={{ kind='rabbitmq', remove-duplicates={remove_duplicates} }}"
        );
        let run = with_settings(&["recovery=acking", "guarantee=at-least-once", &queue], 2);
        let sink = run.dataflow.topology.find("publish").unwrap().first_task;
        let (mut messages, mut findings) = (OutputQueueChecker::new(&run), Findings::default());
        let (from, generation, group) = (TaskId(1).into(), Generation(1), None);
        let (root, child) = (Root::new(Partition(0), 0), Child::ROOT);
        let sink_input = Observation::Executed { task: sink, from, generation, root, child, group };
        messages.on_executed(Instant::ZERO, NodeId::new(1, 1), &[sink_input], &mut findings);
        for observed in history {
            let mut observed = *observed;
            match &mut observed {
                Observation::Appended { task, .. }
                | Observation::Queue(
                    QueueBrokerEvent::Found { task, .. } | QueueBrokerEvent::Confirmed { task, .. },
                ) => *task = sink,
                Observation::Executed { .. } => {
                    messages.on_executed(
                        Instant::ZERO,
                        NodeId::new(1, 1),
                        &[observed],
                        &mut findings,
                    );
                }
                _ => {}
            }
            let event =
                Witness { at: Instant::ZERO, node: NodeId::new(1, 1), observation: observed };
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
        let survived = Observation::Queue(QueueBrokerEvent::Found {
            task: SINK,
            generation,
            root: root(0),
            child,
        });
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

        let (task, from, root) = (TaskId(1), Sender::BROKER, root(0));
        let [read, tick] = [child, Child::tick(1)].map(|child| Observation::Executed {
            task,
            from,
            generation,
            root,
            child,
            group: None,
        });
        let confirmed = |generation, sequence| {
            let (task, generation) = (SINK, Generation(generation));
            Observation::Queue(QueueBrokerEvent::Confirmed {
                task,
                generation,
                sequence,
                root,
                child,
                print,
            })
        };
        for (later, expected) in [
            ([tick, confirmed(1, 1)], Some("message-dropped")),
            ([tick, confirmed(1, 0)], None),
            ([tick, confirmed(2, 1)], None),
            ([read, confirmed(1, 1)], None),
        ] {
            let history = [read, appended(0), confirmed(1, 0), later[0], later[1]];
            assert_finding(first_finding(true, &history), expected);
        }
    }
}
