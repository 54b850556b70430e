//! Verifies, if the input is a database's change log, that the sink that copies the tables has the
//! same rows once all changes are applied (`view-equals-tables`). A deleted row is null in all
//! columns but its key; if it was deleted before the snapshot, it is absent.
//!
//! Intermediate rows of the copy are outputs (`output-equals-oracle`). The connector's checker
//! verifies the events and their order (`service-rules`), and `legal-order` how they are read.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::ids::{Generation, Partition, ServiceId};
use stormglass_api::log::InputLog;
use stormglass_api::value::{Value, fingerprint};
use stormglass_cluster::cluster::deployments::deployment_of;
use stormglass_cluster::connector::BoundConnector;
use stormglass_cluster::observation::Observation;
use stormglass_connectors::postgres::debezium::service::{DebeziumSettings, is_read_from};
use stormglass_connectors::postgres::model::record::ChangeRecord;
use stormglass_format::scenario::Role;
use stormglass_reference::dataflow::last_write_wins;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::{ColdSort, SortedSet};
use stormglass_verdict::checks::{CheckKind, Skipped};
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{Checker, RunDescription};
use crate::checkers::succession::Succession;

/// Compares the tables of each database with a sink's copy.
#[derive(Clone, Debug)]
pub(crate) struct DatabaseViewChecker {
    sink_system: NodeId,
    views: Vec<View>,
    deployment: usize,
    /// The last deployment whose start left stale rows in the copy. That anomaly is reported
    /// separately, so the copy is compared as if it had been correct at that start.
    first_compared: usize,
}

/// The tables of one database and their copy. Keys and rows are fingerprints.
#[derive(Clone, Debug)]
struct View {
    /// Tasks of the sink that writes the copy.
    writers: SortedSet<u16>,
    /// The partition of each table, and the names of its columns.
    partitions: Vec<(usize, Vec<String>)>,
    /// Final contents of the tables, and whether each row is deleted.
    tables: BTreeMap<u64, (u64, bool)>,
    copy: BTreeMap<u64, u64>,
    /// If the last write wins: the generation and sequence number of each row of the copy.
    versions: Option<BTreeMap<u64, (Generation, u32)>>,
}

/// Computes the final tables by applying the source's changes to a map. Returns, by key
/// fingerprint, the fingerprint of the row and whether it is deleted. The first column is the key.
fn final_rows(log: &InputLog, partitions: &[(usize, Vec<String>)]) -> BTreeMap<u64, (u64, bool)> {
    let mut rows: BTreeMap<Value, (Vec<Value>, bool)> = BTreeMap::new();
    for record in partitions.iter().flat_map(|(at, _)| log.partitions[*at].origin().records()) {
        let Some(change) = ChangeRecord::parse(&record.text) else { continue };
        if let Some((row, is_deleted)) = change.old_key.and_then(|key| rows.get_mut(&key)) {
            row[1..].fill(Value::Null);
            *is_deleted = true;
        }
        if let Some(key) = change.row.first() {
            rows.insert(key.clone(), (change.row, false));
        }
    }
    rows.values().map(|(row, gone)| (fingerprint(&row[..1]), (fingerprint(row), *gone))).collect()
}

/// Returns the row that the copy has after a change event.
fn copied_row(event: &str, columns: &[String]) -> Option<Vec<Value>> {
    let event: serde_json::Value = serde_json::from_str(event).ok()?;
    let row = event["after"].as_object().or(event["before"].as_object())?;
    let mut fields: Vec<_> = row.iter().collect();
    fields.cold_sort_by_key(|(name, _)| columns.iter().position(|column| column == *name));
    let value = |(index, (_, json)): (usize, (_, &serde_json::Value))| match json.as_str() {
        // A deletion keeps only the key.
        _ if index > 0 && event["after"].is_null() => Value::Null,
        Some(text) => text.into(),
        None => json.as_i64().map_or(Value::Null, Value::Int),
    };
    Some(fields.into_iter().enumerate().map(value).collect())
}

impl Checker for DatabaseViewChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::ViewEqualsTables];

    fn new(run: &RunDescription) -> Self {
        let topology = &run.dataflow.topology;
        let views = (0..).map(ServiceId).zip(topology.services()).filter_map(|(id, service)| {
            let name = service.settings::<DebeziumSettings>()?.view.as_ref()?;
            let sink = topology.sinks().find(|sink| sink.name == name.as_str())?;
            let inputs = (0..run.log.partitions.len() as u16).map(Partition);
            let captured = inputs.filter(|partition| is_read_from(topology, id, *partition));
            let table = |partition: Partition| {
                (usize::from(partition.0), topology.record_columns(partition).unwrap_or_default())
            };
            let partitions: Vec<_> = captured.map(table).collect();
            let writers = sink.tasks().map(|task| task.0).collect();
            let tables = final_rows(&run.log, &partitions);
            let versions = last_write_wins(topology, sink).then(BTreeMap::new);
            Some(View { writers, partitions, tables, copy: BTreeMap::new(), versions })
        });
        DatabaseViewChecker {
            sink_system: run.sink_system,
            views: views.collect(),
            deployment: 0,
            first_compared: 0,
        }
    }

    fn succeed(&mut self, old: Self, start: &Succession) {
        (self.deployment, self.first_compared) = (old.deployment + 1, old.first_compared);
        if start.outdates_rows {
            self.first_compared = self.deployment;
            return;
        }
        for (view, old) in self.views.iter_mut().zip(old.views) {
            (view.copy, view.versions) = (old.copy, old.versions);
        }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        if let Observation::Upserted { task, generation, sequence, key, print, .. } =
            event.observation
            && deployment_of(generation) >= self.first_compared
        {
            for view in self.views.iter_mut().filter(|view| view.writers.contains(&task.0)) {
                if let Some(versions) = &mut view.versions {
                    if versions.get(&key) > Some(&(generation, sequence)) {
                        continue;
                    }
                    versions.insert(key, (generation, sequence));
                }
                view.copy.insert(key, print);
            }
        }
    }
}

impl DatabaseViewChecker {
    /// Initializes the copy for a run that starts from a savepoint: the previous job has applied
    /// the events before these offsets.
    pub(crate) fn inherit(&mut self, log: &InputLog, positions: Vec<u64>) {
        for View { partitions, copy, .. } in &mut self.views {
            for (table, columns) in partitions {
                let events = log.partitions[*table].records().take(positions[*table] as usize);
                let rows = events.filter_map(|event| copied_row(&event.text, columns));
                copy.extend(rows.map(|row| (fingerprint(&row[..1]), fingerprint(&row))));
            }
        }
    }

    /// Compares the copy with the tables at the end of the run. `is_complete` means that all
    /// changes are applied and visible.
    pub(crate) fn compare(&self, is_complete: bool, findings: &mut Findings) {
        for View { tables, copy, .. } in &self.views {
            let result = is_complete.then_some(()).ok_or(Skipped::Unfinished);
            findings.record_check(CheckKind::View, result);
            let keys: BTreeSet<&u64> = tables.keys().chain(copy.keys()).collect();
            let differs = |key: &&&u64| match (tables.get(**key), copy.get(**key)) {
                (Some((_, is_deleted)), None) => !is_deleted,
                (row, copied) => row.map(|(row, _)| row) != copied,
            };
            let rows = keys.iter().filter(differs).count() as u64;
            if rows > 0 && is_complete {
                let finding = ClusterFinding::ViewDiffers { rows, all: keys.len() as u64 };
                let subject = Subject::Role(Role::SinkSystem);
                findings.report(subject, finding.for_process(self.sink_system), []);
            }
        }
    }
}
