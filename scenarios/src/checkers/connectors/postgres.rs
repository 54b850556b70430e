//! Verifies, where the input is the log of a database: that a sink with a copy of its tables has
//! their rows when all changes are applied (`view-equals-tables`). A row that is gone is null in
//! all columns but its key.
//!
//! Does not verify: what the copy is in between, or that changes come in the order of commits (see
//! `legal-order`).

use std::collections::{BTreeMap, BTreeSet};
use std::iter::repeat;

use stormglass_engine::api::value::{Value, fingerprint};
use stormglass_engine::connectors::postgres::model::record::ChangeRecord;
use stormglass_engine::model::log::InputLog;
use stormglass_engine::observation::Observation;
use stormglass_format::scenario::{Medium, Role};
use stormglass_sim::node::NodeId;

use crate::checkers::checker::{Checker, Conditions, Findings, Seen};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject};
use crate::outcome::{CheckKind, Skipped};

/// Rows by their keys, both as fingerprints.
type Rows = BTreeMap<u64, u64>;

/// The tables and their copy.
#[derive(Clone, Debug)]
pub(crate) struct Databases {
    receiver: NodeId,
    /// Tasks of the sink with the copy.
    writers: BTreeSet<u16>,
    /// What the tables hold in the end.
    tables: Rows,
    copy: Rows,
}

/// The rows of the tables after the changes before these offsets, including those that are gone.
fn tables(log: &InputLog, ends: impl IntoIterator<Item = u64>) -> Rows {
    let mut rows: BTreeMap<Value, Vec<Value>> = BTreeMap::new();
    let partitions = log.partitions.iter().zip(ends);
    for record in partitions.flat_map(|(log, end)| log.records().iter().take(end as usize)) {
        let Some(change) = ChangeRecord::read(&record.text) else { continue };
        if let Some(gone) = change.old_key
            && let Some(row) = rows.get_mut(&gone)
        {
            row[1..].fill(Value::Null);
        }
        if let Some(key) = change.row.first() {
            rows.insert(key.clone(), change.row);
        }
    }
    rows.values().map(|row| (fingerprint(&row[..1]), fingerprint(row))).collect()
}

impl Checker for Databases {
    const INVARIANTS: &[Invariant] = &[Invariant::ViewEqualsTables];

    fn new(run: &Conditions) -> Self {
        let scenario = &run.scenario;
        let view = scenario.database.view.as_ref();
        let view = view.filter(|_| scenario.input.medium == Medium::Database);
        let mut components = run.dataflow.topology.components().iter();
        let sink = view.and_then(|view| components.find(|of| of.name == view.as_str()));
        let writers = sink.into_iter().flat_map(|sink| sink.tasks()).map(|task| task.0).collect();
        let tables = if sink.is_some() { tables(&run.log, repeat(u64::MAX)) } else { Rows::new() };
        Databases { receiver: run.receiver, writers, tables, copy: Rows::new() }
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        if let Observation::Upserted { task, key, print, .. } = seen.what
            && self.writers.contains(&task.0)
        {
            self.copy.insert(key, print);
        }
    }
}

impl Databases {
    /// The run starts from a savepoint with these offsets: the job before has copied the changes up
    /// to them.
    pub(crate) fn inherit(&mut self, log: &InputLog, positions: Vec<u64>) {
        if !self.writers.is_empty() {
            self.copy = tables(log, positions);
        }
    }

    /// The end of the run. `is_complete` if all changes are applied, and their effects are visible.
    pub(crate) fn compare(&self, is_complete: bool, findings: &mut Findings) {
        if self.writers.is_empty() {
            return;
        }
        findings.note(CheckKind::View, is_complete.then_some(()).ok_or(Skipped::Unfinished));
        let keys: BTreeSet<&u64> = self.tables.keys().chain(self.copy.keys()).collect();
        let differs = |key: &&&u64| self.tables.get(**key) != self.copy.get(**key);
        let rows = keys.iter().filter(differs).count() as u64;
        if rows > 0 && is_complete {
            let what = ClusterFinding::ViewDiffers { rows, all: keys.len() as u64 };
            findings.report(Subject::Role(Role::Receiver), what.of(self.receiver), []);
        }
    }
}
