//! Verifies: that the broker calls no record gone whose retention is not over, and that a source
//! gives up only what the broker has called gone (`no-loss`); that what a run cannot finish for the
//! input's sake is named, and proved: a record is gone with the only copy that there was, or a
//! user's spout or bolt fails on it here, too.
//!
//! Does not verify: what fails for what lies in state (it is named all the same, and not excused).

use std::cmp::Reverse;
use std::sync::Arc;

use stormglass_engine::model::ids::{ComponentId, Partition, Root, TaskId};
use stormglass_engine::model::log::InputLog;
use stormglass_engine::observation::Observation;
use stormglass_engine::observation::input::InputEvent;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use super::checker::{Checker, Conditions, Seen};
use super::evaluation::dataflow::Dataflow;
use super::evaluation::order_free::fails_alone;
use super::finding::{Finding, Invariant, Subject, UserText};
use super::pending::Pending;
use crate::outcome::{ErrorFacts, Why};
use crate::scenario::Role;

/// Who drops records.
const BROKER: Subject = Subject::Role(Role::Broker);
/// A record that failed so often fails every time.
const EVERY_TIME: u32 = 3;

/// Maximum number of reported errors.
const MOST_ERRORS: usize = 5;

/// What of the input nobody can use.
#[derive(Clone, Debug)]
pub(crate) struct PoisonInput {
    dataflow: Arc<Dataflow>,
    log: InputLog,
    retention: Option<Span>,
    /// Whether the broker is asked to drop records.
    trims: bool,
    clock_ppm: u32,
    /// What was executed last.
    last: Option<(TaskId, Root)>,
    /// How often a component failed on a record.
    failures: SortedMap<(ComponentId, Root), u32>,
    /// By partition: the first record that was not dropped on request.
    truncated: SortedMap<Partition, u64>,
    /// By partition: the first record that the broker still has, as far as it has said.
    starts: SortedMap<Partition, u64>,
    /// By partition: the record at which a source stopped, and the first one that is there.
    lost: SortedMap<Partition, (Root, u64)>,
}

impl Checker for PoisonInput {
    const INVARIANTS: &[Invariant] = &[Invariant::NoLoss];

    fn new(run: &Conditions) -> Self {
        PoisonInput {
            dataflow: Arc::clone(&run.dataflow),
            log: run.log.clone(),
            retention: run.retention,
            trims: run.trims,
            clock_ppm: run.clock_ppm,
            last: None,
            failures: SortedMap::new(),
            truncated: SortedMap::new(),
            starts: SortedMap::new(),
            lost: SortedMap::new(),
        }
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            Observation::Input(input) => self.reported(input, seen),
            Observation::TaskFailed { task, .. } => self.failed(task),
            _ => {}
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
    fn failed(&mut self, task: TaskId) {
        let Some((_, root)) = self.last.filter(|(last, _)| *last == task) else { return };
        let Some(component) = self.dataflow.component(task) else { return };
        *self.failures.entry((component.id, root)).or_default() += 1;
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
        all.sort_by_key(|(_, times)| Reverse(**times));
        all.truncate(MOST_ERRORS);
        let facts = |(&(component, root), &times): (&(ComponentId, Root), &u32)| {
            let alone = fails_alone(&self.dataflow, &self.log, root);
            let error = alone.filter(|(at, _)| *at == usize::from(component.0));
            let log = self.log.partitions.get(usize::from(root.partition().0));
            let record = log.and_then(|log| log.records().get(root.offset() as usize));
            ErrorFacts {
                component: self.dataflow.topology.component(component).name.to_string(),
                record: self.dataflow.topology.record_name(root),
                text: record.map_or(String::new(), |of| of.text.chars().take(60).collect()),
                error: error.map(|(_, error)| error.0),
                times: times.into(),
            }
        };
        all.into_iter().map(facts).collect()
    }

    /// The record that fails every time, and how often it did.
    fn failing(&self) -> Option<((ComponentId, Root), u64)> {
        let often = self.failures.iter().filter(|(_, times)| **times >= EVERY_TIME);
        let most = often.max_by_key(|(_, times)| **times);
        most.map(|(which, times)| (*which, u64::from(*times)))
    }

    /// Why the run cannot be finished, if that is proved.
    pub(crate) fn proof(&self, passed: impl Fn(Partition) -> u64) -> Option<Why> {
        if let Some(&(next, start)) = self.lost.values().find(|(next, _)| is_next(*next, &passed)) {
            let last = Root::new(next.partition(), start - 1);
            let on_request = self.truncated.get(&next.partition()) >= Some(&start);
            let retention = self.retention.filter(|_| !on_request);
            return Some(Why::RecordsGone { first: next, last, retention });
        }
        let ((component, root), times) = self.failing()?;
        let (at, error) = fails_alone(&self.dataflow, &self.log, root)?;
        let error = UserText::from(&error);
        let here = at == usize::from(component.0);
        here.then_some(Why::RecordFails { root, component, times, error })
    }
}

/// Whether completed checkpoints end where a source stopped, or before.
fn is_next(next: Root, passed: impl Fn(Partition) -> u64) -> bool {
    passed(next.partition()) <= next.offset()
}
