//! Verifies, if the input is a database's change log, that the sink that copies the tables has the
//! same rows once all changes are applied (`view-equals-tables`). A deleted row is null in all
//! columns but its key.
//!
//! Does not verify: intermediate states of the copy, or that changes arrive in commit order (see
//! `legal-order`).

use std::collections::{BTreeMap, BTreeSet};
use std::iter::repeat;

use stormglass_engine::api::value::{Value, fingerprint};
use stormglass_engine::connectors::postgres::model::record::ChangeRecord;
use stormglass_engine::model::log::InputLog;
use stormglass_engine::observation::Observation;
use stormglass_format::scenario::{Medium, Role};
use stormglass_sim::node::NodeId;

use crate::checkers::checker::{CheckedEvent, Checker, Findings, RunDescription};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject};
use crate::outcome::{CheckKind, Skipped};

/// Map from key fingerprint to row fingerprint.
type Rows = BTreeMap<u64, u64>;

/// Compares the tables of a database with a sink's copy.
#[derive(Clone, Debug)]
pub(crate) struct DatabaseViewChecker {
    receiver: NodeId,
    /// Tasks of the sink that writes the copy.
    writers: BTreeSet<u16>,
    /// Final contents of the tables.
    tables: Rows,
    copy: Rows,
}

/// Returns the rows after applying all changes before the offsets `ends`, including deleted rows.
fn rows_at(log: &InputLog, ends: impl IntoIterator<Item = u64>) -> Rows {
    let mut rows: BTreeMap<Value, Vec<Value>> = BTreeMap::new();
    let partitions = log.partitions.iter().zip(ends);
    for record in partitions.flat_map(|(log, end)| log.records().iter().take(end as usize)) {
        let Some(change) = ChangeRecord::parse(&record.text) else { continue };
        if let Some(deleted_key) = change.old_key
            && let Some(row) = rows.get_mut(&deleted_key)
        {
            row[1..].fill(Value::Null);
        }
        if let Some(key) = change.row.first() {
            rows.insert(key.clone(), change.row);
        }
    }
    rows.values().map(|row| (fingerprint(&row[..1]), fingerprint(row))).collect()
}

impl Checker for DatabaseViewChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::ViewEqualsTables];

    fn new(run: &RunDescription) -> Self {
        let scenario = &run.scenario;
        let view = scenario.database.view.as_ref();
        let view = view.filter(|_| scenario.broker_medium() == Medium::Database);
        let mut components = run.dataflow.topology.components().iter();
        let sink = view.and_then(|view| components.find(|of| of.name == view.as_str()));
        let writers = sink.into_iter().flat_map(|sink| sink.tasks()).map(|task| task.0).collect();
        let tables = if sink.is_some() { rows_at(&run.log, repeat(u64::MAX)) } else { Rows::new() };
        DatabaseViewChecker { receiver: run.receiver, writers, tables, copy: Rows::new() }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        if let Observation::Upserted { task, key, print, .. } = event.observation
            && self.writers.contains(&task.0)
        {
            self.copy.insert(key, print);
        }
    }
}

impl DatabaseViewChecker {
    /// Initializes the copy for a run that starts from a savepoint: the previous job has applied
    /// the changes before these offsets.
    pub(crate) fn inherit(&mut self, log: &InputLog, positions: Vec<u64>) {
        if !self.writers.is_empty() {
            self.copy = rows_at(log, positions);
        }
    }

    /// Compares the copy with the tables at the end of the run. `is_complete` means that all
    /// changes are applied and visible.
    pub(crate) fn compare(&self, is_complete: bool, findings: &mut Findings) {
        if self.writers.is_empty() {
            return;
        }
        findings
            .record_check(CheckKind::View, is_complete.then_some(()).ok_or(Skipped::Unfinished));
        let keys: BTreeSet<&u64> = self.tables.keys().chain(self.copy.keys()).collect();
        let differs = |key: &&&u64| self.tables.get(**key) != self.copy.get(**key);
        let rows = keys.iter().filter(differs).count() as u64;
        if rows > 0 && is_complete {
            let finding = ClusterFinding::ViewDiffers { rows, all: keys.len() as u64 };
            findings.report(Subject::Role(Role::Receiver), finding.for_process(self.receiver), []);
        }
    }
}
