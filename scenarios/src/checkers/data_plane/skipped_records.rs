//! Verifies: that the broker calls no record gone whose retention is not over, and that a source
//! gives up only what the broker has called gone (`no-loss`); that what a run cannot finish for the
//! input's sake is named, and proved: a record is gone with the only copy that there was, or a
//! user's spout or bolt fails here, too.
//!
//! Does not verify: an error that comes only in the engine (it is named all the same, and not
//! excused).

use std::cmp::Reverse;
use std::sync::Arc;

use stormglass_engine::api::component::ComponentError;
use stormglass_engine::api::topology::Component;
use stormglass_engine::model::ids::{ComponentId, Partition, Root, TaskId};
use stormglass_engine::model::log::InputLog;
use stormglass_engine::observation::Observation;
use stormglass_engine::observation::detail::Detail;
use stormglass_engine::observation::input::InputEvent;
use stormglass_format::scenario::{Guarantee, Medium, Role, Scenario};
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use crate::checkers::checker::{Checker, Conditions, Inflicted, Seen};
use crate::checkers::finding::{Finding, Invariant, Name, Subject, UserText};
use crate::checkers::pending::Pending;
use crate::oracle::dataflow::Dataflow;
use crate::oracle::order_free::{fails_alone, fails_on_input};
use crate::outcome::{ErrorFacts, Unjudged, Why};

/// Who drops records.
const BROKER: Subject = Subject::Role(Role::Broker);
/// A record that failed so often fails every time.
const EVERY_TIME: u32 = 3;

/// Maximum number of reported errors.
const MOST_ERRORS: usize = 5;
/// Maximum number of characters of a record in a report.
const MOST_CHARACTERS: usize = 100;

/// What of the input nobody can use.
#[derive(Clone, Debug)]
pub(crate) struct PoisonInput {
    dataflow: Arc<Dataflow>,
    scenario: Arc<Scenario>,
    log: InputLog,
    retention: Option<Span>,
    /// Whether the broker was asked to drop records.
    trims: bool,
    clock_ppm: u32,
    /// What was executed last.
    last: Option<(TaskId, Root)>,
    /// The error of the task that is about to fail, and whether it came from a callback.
    reported: Option<(ComponentError, bool)>,
    /// How often a component failed on a record, and its last error.
    failures: SortedMap<(ComponentId, Root), (u32, ComponentError)>,
    /// By component and error.
    repeated: SortedMap<(ComponentId, String), RepeatedError>,
    /// The first error that is known to come every time, and when that was found.
    proved: Option<(Instant, Why)>,
    /// By partition: the first record that was not dropped on request.
    truncated: SortedMap<Partition, u64>,
    /// By partition: the first record that the broker still has, as far as it has said.
    starts: SortedMap<Partition, u64>,
    /// By partition: the record at which a source stopped, and the first one that is there.
    lost: SortedMap<Partition, (Root, u64)>,
}

/// Failures of a component with one error.
#[derive(Clone, Debug)]
struct RepeatedError {
    /// The last record; none if the error comes from timers or their results.
    root: Option<Root>,
    error: ComponentError,
    times: u32,
}

impl Checker for PoisonInput {
    const INVARIANTS: &[Invariant] = &[Invariant::NoLoss];

    fn new(run: &Conditions) -> Self {
        PoisonInput {
            dataflow: Arc::clone(&run.dataflow),
            log: run.log.clone(),
            retention: run.retention,
            scenario: Arc::clone(&run.scenario),
            trims: false,
            reported: None,
            repeated: SortedMap::new(),
            proved: None,
            clock_ppm: run.clock_ppm,
            last: None,
            failures: SortedMap::new(),
            truncated: SortedMap::new(),
            starts: SortedMap::new(),
            lost: SortedMap::new(),
        }
    }

    fn on_fault(&mut self, inflicted: &Inflicted) {
        (self.trims, self.clock_ppm) = (inflicted.trimmed, inflicted.clock_ppm);
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            Observation::Input(input) => self.reported(input, seen),
            Observation::TaskFailed { task, .. } => self.failed(task, seen.at),
            _ => {}
        }
    }

    fn on_detail(&mut self, _: NodeId, detail: &Detail) {
        if let Detail::Error { error, in_callback, .. } = detail {
            self.reported = Some((error.clone(), *in_callback));
        }
    }

    #[inline]
    fn executed(&mut self, all: &[Observation]) {
        if let Some(&Observation::Executed { task, root, .. }) = all.last() {
            self.last = Some((task, root));
        }
    }
}

impl PoisonInput {
    /// A spout or bolt returned an error on the record that it was executing.
    fn failed(&mut self, task: TaskId, now: Instant) {
        let Some((error, in_callback)) = self.reported.take() else { return };
        let Some((_, root)) = self.last.filter(|(last, _)| *last == task) else { return };
        let dataflow = Arc::clone(&self.dataflow);
        let Some(component) = dataflow.component(task) else { return };
        let times = self.failures.get(&(component.id, root)).map_or(0, |(times, _)| *times);
        self.failures.insert((component.id, root), (times + 1, error.clone()));
        // The results of a timer belong to the record whose watermark happened to reach it.
        let after_timers = dataflow.upstream(component).any(|of| of.timing.timers.is_some());
        let root = Some(root).filter(|root| !in_callback && !after_timers && !root.is_timer());
        let times = self.repeated.get(&(component.id, error.0.clone())).map_or(0, |of| of.times);
        let failure = RepeatedError { root, error, times: times + 1 };
        if self.proved.is_none() && self.is_certain(component, &failure) {
            self.proved = Some((now, self.why(component.id, &failure)));
        }
        self.repeated.insert((component.id, failure.error.0.clone()), failure);
    }

    /// Whether an error is that of the job, and no restart gets past it. Without state, a record
    /// that fails alone always does. With state, the error must have come several times, and the
    /// component must fail outside of the engine, too.
    fn is_certain(&self, component: &Component, failure: &RepeatedError) -> bool {
        let (dataflow, log) = (&self.dataflow, &self.log);
        let same = Some((usize::from(component.id.0), failure.error.clone()));
        let alone = || failure.root.is_some_and(|root| fails_alone(dataflow, log, root) == same);
        if !dataflow.upstream(component).chain([component]).any(Component::has_state) {
            return alone();
        }
        let stuck = failure.root.is_none_or(|root| {
            self.failures.get(&(component.id, root)).is_some_and(|(times, _)| *times >= EVERY_TIME)
        });
        // The whole input is evaluated at most once for each doubling.
        let on_input = || {
            let is_due = failure.times == EVERY_TIME || failure.times.is_power_of_two();
            let is_it = |(at, _): (usize, ComponentError)| at == usize::from(component.id.0);
            is_due && fails_on_input(dataflow, log).is_some_and(is_it)
        };
        failure.times >= EVERY_TIME && (alone() || stuck && on_input())
    }

    fn why(&self, component: ComponentId, failure: &RepeatedError) -> Why {
        let error = UserText::from(&failure.error);
        let Some(root) = failure.root else { return Why::BoltFails { component, error } };
        let (topic, partition) = self.dataflow.topology.topic_of(root.partition());
        let (topic, offset, text) = (Name(topic.to_string()), root.offset(), self.text(root));
        Why::RecordFails { root, component, topic, partition, offset, text: UserText(text), error }
    }

    /// The beginning of a record's text.
    fn text(&self, root: Root) -> String {
        let log = self.log.partitions.get(usize::from(root.partition().0));
        let record = log.and_then(|log| log.records().get(root.offset() as usize));
        record.map_or(String::new(), |of| of.text.chars().take(MOST_CHARACTERS).collect())
    }

    /// The error that ends the run, and its time. The run continues if the scenario has a restart
    /// strategy to show, or if the job can get past a record: at most once, or with a queue, which
    /// can give the record up.
    pub(crate) fn fatal(&self) -> Option<&(Instant, Why)> {
        let Scenario { restart_strategy, guarantee, input, .. } = &*self.scenario;
        self.proved.as_ref().filter(|_| {
            restart_strategy.is_none()
                && *guarantee != Guarantee::AtMostOnce
                && input.medium != Medium::Queue
        })
    }

    /// Broker or source report that records are gone.
    fn reported(&mut self, input: InputEvent, seen: &mut Seen<'_>) {
        match input {
            InputEvent::Trimmed { partition, start, .. } => {
                let known = self.starts.entry(partition).or_default();
                *known = start.max(*known);
                let over = self.over(partition, seen.at);
                if start > over {
                    let what = Finding::DroppedEarly { root: Root::new(partition, over) };
                    seen.report(BROKER, what, []);
                }
            }
            InputEvent::Truncated { partition, start, .. } if self.trims => {
                let known = self.truncated.entry(partition).or_default();
                *known = start.max(*known);
            }
            InputEvent::Truncated { .. } => {
                seen.report(BROKER, Finding::DroppedUnasked, []);
            }
            InputEvent::Rewound { .. }
            | InputEvent::TakenOver { .. }
            | InputEvent::Committed { .. } => {}
            InputEvent::Lost { next, start, .. } => {
                let known = self.starts.get(&next.partition()).copied().unwrap_or(0);
                if start > known || next.offset() >= start {
                    let who = Subject::Role(Role::Worker);
                    seen.report(who, Finding::SkippedRecord { root: next }, []);
                } else {
                    self.lost.insert(next.partition(), (next, start));
                }
            }
        }
    }

    /// The first record of a partition whose retention cannot be over.
    fn over(&self, partition: Partition, now: Instant) -> u64 {
        let truncated = self.truncated.get(&partition).copied().unwrap_or(0);
        let Some(retention) = self.retention else { return truncated };
        // The broker's clock may be fast by so much.
        let slack = Span::nanos(now.nanos()).scale(self.clock_ppm.into(), 1_000_000);
        let log = &self.log.partitions[usize::from(partition.0)];
        match (now + slack).nanos().checked_sub(retention.as_nanos()) {
            Some(before) => log.end_at(Instant(before)).max(truncated),
            None => truncated,
        }
    }

    /// What keeps the run from finishing. `passed` tells how far completed checkpoints have come in
    /// a partition.
    pub(crate) fn pending(&self, passed: impl Fn(Partition) -> u64) -> Option<Pending> {
        if let Some(&(next, start)) = self.lost.values().find(|(next, _)| is_next(*next, &passed)) {
            return Some(Pending::RecordsGone { next, records: start - next.offset() });
        }
        let ((component, root), times) = self.failing()?;
        Some(Pending::RecordFails { root, component, times })
    }

    /// The records on which a component returned an error, the most frequent first.
    pub(crate) fn errors(&self) -> Vec<ErrorFacts> {
        let mut all: Vec<_> = self.failures.iter().collect();
        all.sort_by_key(|(_, (times, _))| Reverse(*times));
        all.truncate(MOST_ERRORS);
        let facts = all.into_iter().map(|(&(component, root), (times, error))| ErrorFacts {
            component: self.dataflow.topology.component(component).name.to_string(),
            record: self.dataflow.topology.record_name(root),
            text: self.text(root),
            error: error.0.clone(),
            times: (*times).into(),
        });
        facts.collect()
    }

    /// The record that fails every time, and how often it did.
    fn failing(&self) -> Option<((ComponentId, Root), u64)> {
        let often = self.failures.iter().filter(|(_, (times, _))| *times >= EVERY_TIME);
        let most = often.max_by_key(|(_, (times, _))| *times);
        most.map(|(which, (times, _))| (*which, u64::from(*times)))
    }

    /// Why the run cannot be finished, if that is proved.
    pub(crate) fn proof(&self, passed: impl Fn(Partition) -> u64) -> Option<Unjudged> {
        if let Some(&(next, start)) = self.lost.values().find(|(next, _)| is_next(*next, &passed)) {
            let last = Root::new(next.partition(), start - 1);
            let on_request = self.truncated.get(&next.partition()) >= Some(&start);
            let retention = self.retention.filter(|_| !on_request);
            let why = Why::RecordsGone { first: next, last, retention };
            return Some(Unjudged::beyond(why, Vec::new()));
        }
        let repeats = self.repeated.values().any(|failure| failure.times >= EVERY_TIME);
        self.proved.clone().filter(|_| repeats).map(|(_, why)| Unjudged::failed(why))
    }
}

/// Whether completed checkpoints end where a source stopped, or before.
fn is_next(next: Root, passed: impl Fn(Partition) -> u64) -> bool {
    passed(next.partition()) <= next.offset()
}
