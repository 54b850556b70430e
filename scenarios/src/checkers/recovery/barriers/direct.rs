//! Verifies, of sinks without transactions: that whatever a completed checkpoint covers was visible
//! before it completed (`no-loss`), in the order and with the values of the oracle
//! (`output-equals-oracle`); that a row never gives way to one of an older generation (`fencing`),
//! and that a receiver which starts again has every row that was visible, or a newer one
//! (`no-loss`); at the end of a run whose input is covered, that the rows are exactly the oracle's
//! last writes (`no-loss` for a key that is missing, `output-equals-oracle` for all else). A write
//! that a restart rolled back stays in the table unless its key is written again. That breaks
//! exactly-once; with at-least-once it is a duplicate.
//!
//! Does not verify: the values of what was visible and then written again after a restore; that a
//! receiver keeps the records of a plain sink, which it passes on.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use stormglass_engine::api::topology::{ComponentKind, Delivery};
use stormglass_engine::model::ids::{CheckpointId, ComponentId, Generation, TaskId};
use stormglass_engine::observation::Observation;
use stormglass_format::scenario::{Guarantee, Scenario};

use super::history::History;
use super::outputs::{Output, tuple};
use super::sums::{Sum, Sums};
use crate::checkers::checker::{Findings, Seen};
use crate::checkers::finding::{Finding, Written};
use crate::oracle::dataflow::Dataflow;

/// The key of an output; 0 if its sink has none.
type Key = u64;

/// What the oracle says that a sink task wrote in an epoch.
#[derive(Clone, Debug)]
pub(crate) struct Due {
    pub(crate) task: TaskId,
    pub(crate) outputs: Vec<(Key, Output)>,
    /// What it added to sums.
    pub(crate) sums: Vec<(Key, i64)>,
}

/// A row of an idempotent sink.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Row {
    generation: Generation,
    sequence: u32,
    print: u64,
}

/// What sinks without transactions have made visible.
#[derive(Clone, Debug, Default)]
pub(crate) struct Direct {
    /// By task: what the newest generation made visible and no completed checkpoint covers.
    written: Vec<VecDeque<(Key, Output)>>,
    /// By component and key.
    rows: BTreeMap<(u16, Key), Row>,
    /// The oracle's last write of each key, with its generation.
    due: BTreeMap<(u16, Key), (Output, Generation)>,
    /// By component and key: fingerprints of the writes that restarts have rolled back.
    rolled_back: BTreeSet<(u16, Key, u64)>,
    exactly_once: bool,
    /// Those of aggregating sinks.
    pub(crate) sums: Sums,
    /// Whether the last write wins, however late it comes: a distributed table has no fence.
    last_wins: bool,
    /// The rows that a receiver which starts again has told so far.
    kept: BTreeSet<(u16, Key)>,
    /// Outputs of plain sinks that became visible and will again, or did before.
    pub(crate) repeated: u64,
}

/// The sinks without transactions, and how each writes.
fn of_component(dataflow: &Dataflow, task: TaskId) -> Option<(u16, Delivery)> {
    let component = dataflow.component(task)?;
    match component.kind {
        ComponentKind::Sink(how) if !how.waits() => Some((component.id.0, how)),
        _ => None,
    }
}

impl Direct {
    /// Nothing is visible yet.
    pub(crate) fn new(dataflow: &Dataflow, scenario: &Scenario) -> Self {
        let written = vec![VecDeque::new(); dataflow.component_of.len()];
        let exactly_once = scenario.guarantee == Guarantee::ExactlyOnce;
        let (sums, last_wins) = (Sums::new(exactly_once), scenario.cluster.table_nodes > 0);
        Direct { written, sums, last_wins, exactly_once, ..Direct::default() }
    }

    /// A new generation: what the old one wrote since the last completed checkpoint comes again.
    pub(crate) fn granted(&mut self, dataflow: &Dataflow) {
        for at in 0..self.written.len() {
            for write in std::mem::take(&mut self.written[at]) {
                self.roll_back(TaskId(at as u16), write, dataflow);
            }
        }
    }

    /// A visible write will never be covered by a checkpoint.
    fn roll_back(&mut self, task: TaskId, (key, (.., print)): (Key, Output), dataflow: &Dataflow) {
        match of_component(dataflow, task) {
            Some((_, how)) if how.repeats() => self.repeated += 1,
            Some((component, Delivery::Idempotent)) => {
                self.rolled_back.insert((component, key, print));
            }
            _ => {}
        }
    }

    /// Something became visible, or was found again.
    pub(crate) fn observed(
        &mut self,
        dataflow: &Dataflow,
        newest: Generation,
        seen: &mut Seen<'_>,
    ) {
        match seen.what {
            Observation::Appended { task, generation, root, child, print } => {
                self.wrote(task, generation == newest, (0, (root, child, print)), dataflow);
            }
            Observation::Upserted { task, generation, sequence, key, root, child, print } => {
                self.wrote(task, generation == newest, (key, (root, child, print)), dataflow);
                let row = Row { generation, sequence, print };
                self.row(dataflow, task, key, row, seen);
            }
            Observation::Aggregated { task, key, value, records } => {
                let Some((component, _)) = of_component(dataflow, task) else { return };
                self.sums.found((component, key), Sum { value, records });
            }
            Observation::ServiceReturned { .. } => self.sums.returned(),
            Observation::RowKept { task, generation, sequence, key, print } => {
                let Some((component, _)) = of_component(dataflow, task) else { return };
                let row = Row { generation, sequence, print };
                let known = self.rows.insert((component, key), row);
                self.kept.insert((component, key));
                let older =
                    |known: &Row| (known.generation, known.sequence) > (generation, sequence);
                if known.is_some_and(|known| older(&known)) {
                    seen.report(dataflow.subject(task), Finding::RowReverted { task, key }, []);
                }
            }
            Observation::RowsKept { .. } => {
                let kept = std::mem::take(&mut self.kept);
                if let Some(&(component, key)) = self.rows.keys().find(|row| !kept.contains(row)) {
                    let component = ComponentId(component);
                    let (who, what) =
                        (dataflow.subject_of(component), Finding::RowForgotten { component, key });
                    seen.report(who, what, []);
                }
            }
            _ => {}
        }
    }

    fn wrote(&mut self, task: TaskId, newest: bool, write: (Key, Output), dataflow: &Dataflow) {
        match self.written.get_mut(usize::from(task.0)) {
            Some(written) if newest => written.push_back(write),
            // A generation that is over wrote what the new one writes, too.
            _ => self.roll_back(task, write, dataflow),
        }
    }

    fn row(&mut self, dataflow: &Dataflow, task: TaskId, key: Key, row: Row, seen: &mut Seen<'_>) {
        let Some((component, _)) = of_component(dataflow, task) else { return };
        let known = self.rows.get(&(component, key)).copied();
        let loses = |known: Row| {
            (known.generation, known.sequence) > (row.generation, row.sequence) && self.last_wins
        };
        if known.is_some_and(loses) {
            return;
        }
        self.rows.insert((component, key), row);
        if let Some(known) = known.filter(|known| known.generation > row.generation) {
            let (generation, newer) = (row.generation, known.generation);
            let what = Finding::RowOverwritten { task, key, generation, newer };
            seen.report(dataflow.subject(task), what, []);
        }
    }

    /// A checkpoint completed: what it covers must be visible. Gives back what is, by task.
    pub(crate) fn complete(
        &mut self,
        dataflow: &Dataflow,
        checkpoint: CheckpointId,
        history: &History,
        findings: &mut Findings,
    ) -> Vec<Due> {
        let mut covered = Vec::new();
        for task in (1..=dataflow.topology.tasks()).map(TaskId) {
            if of_component(dataflow, task).is_none() {
                continue;
            }
            let Some(of_task) = history.task(task) else { continue };
            let Some(mark) = of_task.mark(checkpoint) else { continue };
            // A sink makes one output of each input.
            let due: usize = of_task.entries.until(mark.entries).map(<[_]>::len).sum();
            let written = &mut self.written[usize::from(task.0)];
            let visible = due.min(written.len());
            if visible < due {
                let outputs = (due - visible) as u64;
                let what = Finding::OutputsLate { task, outputs, checkpoint };
                findings.report(
                    dataflow.subject(task),
                    what,
                    history.cut_witness(task, checkpoint),
                );
            }
            let outputs = written.drain(..visible).collect();
            covered.push(Due { task, outputs, sums: Vec::new() });
        }
        covered
    }

    /// Compares what a completed checkpoint covers with what the oracle says.
    pub(crate) fn compare(
        &mut self,
        dataflow: &Dataflow,
        visible: &[Due],
        (due, generation): (Vec<Due>, Generation),
        findings: &mut Findings,
    ) {
        for Due { task, outputs, sums } in due {
            let Some((component, how)) = of_component(dataflow, task) else { continue };
            let of_task = visible.iter().find(|visible| visible.task == task);
            let theirs = of_task.map_or(&[][..], |visible| &visible.outputs);
            let other = theirs.iter().zip(&outputs).find(|(theirs, mine)| theirs != mine);
            if let Some((theirs, mine)) = other {
                let written = |&(key, output): &(Key, Output)| Written {
                    tuple: tuple(output),
                    fingerprint: output.2,
                    key,
                };
                let (found, expected) = (written(theirs), written(mine));
                let what = Finding::WriteDiffers { task, found, expected };
                findings.report(dataflow.subject(task), what, []);
            }
            sums.iter().for_each(|(key, value)| self.sums.add((component, *key), *value));
            if how == Delivery::Idempotent {
                let row = |(key, mine)| ((component, key), (mine, generation));
                self.due.extend(outputs.into_iter().map(row));
            }
        }
    }

    /// Whether a row is from a write that was rolled back, and later than the oracle's last one.
    fn is_rolled_back(&self, (component, key): (u16, Key), row: &Row) -> bool {
        let is_later = |(due, generation): &(Output, Generation)| {
            due.2 != row.print && *generation <= row.generation
        };
        self.rolled_back.contains(&(component, key, row.print))
            && self.due.get(&(component, key)).is_none_or(is_later)
    }

    /// The rows that only a write which was rolled back accounts for.
    pub(crate) fn stale(&self) -> impl Iterator<Item = (&(u16, Key), &Row)> {
        self.rows.iter().filter(|(key, row)| self.is_rolled_back(**key, row))
    }

    /// At the end of a run whose whole input is covered: the rows are the oracle's.
    pub(crate) fn finish(&self, dataflow: &Dataflow, findings: &mut Findings) {
        self.sums.finish(dataflow, findings);
        // Timers in processing time write on after the last checkpoint, which the oracle has seen.
        let mut ahead = BTreeSet::new();
        let has_timers = dataflow.topology.components().iter().any(|of| of.timing.processing);
        for (task, written) in (0..=u16::MAX).map(TaskId).zip(&self.written).filter(|_| has_timers)
        {
            let Some((component, _)) = of_component(dataflow, task) else { continue };
            ahead.extend(written.iter().map(|(key, (.., print))| ((component, *key), *print)));
        }
        let is_explained =
            |key, row: &Row| self.is_rolled_back(key, row) || ahead.contains(&(key, row.print));
        let stale = self
            .stale()
            .find(|(key, row)| self.exactly_once && !ahead.contains(&(**key, row.print)));
        if let Some((&(component, key), row)) = stale {
            let (component, generation) = (ComponentId(component), row.generation);
            let what = Finding::RowRolledBack { component, key, generation };
            findings.report(dataflow.subject_of(component), what, []);
        }
        for (&(component, key), &((root, _, expected), _)) in &self.due {
            let row = self.rows.get(&(component, key));
            if row.is_some_and(|row| is_explained((component, key), row)) {
                continue;
            }
            let component = ComponentId(component);
            let what = match row {
                None => Finding::RowMissing { component, key, root },
                Some(&Row { generation, print: found, .. }) if found != expected => {
                    Finding::RowDiffers { component, key, generation, found, expected, root }
                }
                Some(_) => continue,
            };
            findings.report(dataflow.subject_of(component), what, []);
        }
        let stranger = self
            .rows
            .iter()
            .find(|(key, row)| !self.due.contains_key(key) && !is_explained(**key, row));
        if let Some((&(component, key), row)) = stranger {
            let (component, generation) = (ComponentId(component), row.generation);
            let what = Finding::RowUnexpected { component, key, generation };
            findings.report(dataflow.subject_of(component), what, []);
        }
    }
}
