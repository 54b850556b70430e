//! Warnings about a job: watermarks that stand still, sinks without outputs, and planted bugs that
//! break nothing.

use stormglass_engine::api::topology::{Component, ComponentKind, Input};
use stormglass_engine::node::Node;
use stormglass_engine::operators::pattern::TIMED_OUT;
use stormglass_engine::operators::window::LATE;
use stormglass_format::scenario::Role;
use stormglass_sim::time::Span;
use stormglass_sql::timestamp_text;

use super::Run;
use crate::checkers::finding::Name;
use crate::metrics::event_times::timed_bolts;
use crate::oracle::order_free::event_times;
use crate::outcome::{DEAD_LETTERS, RunOutcome, Verdict, Warning};

/// A partition that holds a watermark for this time is reported.
const STANDSTILL: Span = Span::secs(10);

fn name(component: &Component) -> Name {
    Name(component.name.to_string())
}

impl Run {
    /// Samples event time in the sources.
    pub(super) fn look_at_watermarks(&mut self) {
        let (world, observer) = (&self.world, self.world.watcher());
        let dataflow = &observer.checkers.dataflow;
        if !dataflow.has_timers() {
            return;
        }
        let workers =
            self.places.each(Role::Worker).filter_map(|node| match world.process(node)? {
                Node::Worker(worker) => Some(worker),
                _ => None,
            });
        let newest = observer.protocols.generations.generation;
        let tasks = workers.filter(|of| of.generation() == newest).flat_map(|of| of.source_times());
        self.event_times.sample(world.now(), dataflow, tasks);
    }

    /// The warnings about a run that has its verdict.
    pub(super) fn warnings(&self, outcome: &RunOutcome) -> Vec<Warning> {
        let mut all = Vec::new();
        if self.complete_at.is_some() {
            all.extend(self.silent_sinks(outcome));
            all.extend(self.standing_watermarks());
        }
        let planted = outcome.reached.iter().filter(|_| outcome.verdict == Verdict::Holds);
        all.extend(planted.map(|&(bug, times)| match (Name(bug.to_string()), times) {
            (bug, 0) => Warning::BugNotReached { bug },
            (bug, times) => Warning::BugNotNoticed { bug, times },
        }));
        all
    }

    /// The sinks without outputs, except those for records that could not be used.
    fn silent_sinks(&self, outcome: &RunOutcome) -> Vec<Warning> {
        let (topology, records) = (&self.setup.topology, outcome.flow.records);
        let has_rejects = |input: &Input| {
            let stream = &topology.component(input.from).streams[usize::from(input.stream.0)];
            [LATE, TIMED_OUT].contains(&stream.name.as_str())
        };
        let silent = topology.components().iter().filter(|of| {
            matches!(of.kind, ComponentKind::Sink(_))
                && outcome.published.get(of.name.as_str()) == Some(&0)
                && of.name != DEAD_LETTERS
                && !of.inputs.iter().all(has_rejects)
        });
        silent.map(|sink| Warning::NothingPublished { sink: name(sink), records }).collect()
    }

    /// One warning for each source that holds a watermark at the end, or held one for long.
    fn standing_watermarks(&self) -> Vec<Warning> {
        let (dataflow, log) = (&self.world.watcher().checkers.dataflow, &self.setup.log);
        let (mut all, mut named) = (Vec::new(), Vec::new());
        for component in timed_bolts(dataflow) {
            let last = self.event_times.slowest(dataflow, component).filter(|_| log.endless);
            let stands = last.and_then(|(source, time)| {
                let spouts = dataflow.upstream(component).filter(|of| of.inputs.is_empty());
                let times = spouts.flat_map(|spout| event_times(dataflow, log, spout)).flatten();
                let waiting = times.filter(|of| Some(*of) > time.highest).count() as u64;
                (waiting > 0).then_some((source, time.highest, Ok(waiting)))
            });
            let stood = self.event_times.longest.get(&component.id).filter(|of| of.0 >= STANDSTILL);
            let stood = stood.map(|&(time, source, highest)| (source, highest, Err(time)));
            let found = stands.or(stood).filter(|(source, ..)| !named.contains(source));
            let Some((source @ (spout, partition), highest, extent)) = found else { continue };
            named.push(source);
            let (topic, partition) = dataflow.topology.topic_of(partition);
            let (bolt, topic) = (name(component), Name(topic.to_string()));
            let newest = highest.map(|time| Name(timestamp_text(time)));
            let spout = dataflow.topology.component(spout);
            let (strategy, spout) = (spout.timing.source, name(spout));
            let idles = strategy.is_some_and(|(.., strategy)| strategy.idle.is_some());
            all.push(match extent {
                Ok(waiting) => Warning::WatermarkStands {
                    bolt,
                    waiting,
                    spout,
                    topic,
                    partition,
                    newest,
                    idles,
                },
                Err(time) => {
                    Warning::WatermarkStood { bolt, time, spout, topic, partition, newest, idles }
                }
            });
        }
        all
    }
}
