//! Verifies reads and replicas of a distributed table or a database:
//!
//! * `acknowledged-rows`: a lookup returns the last write that was acknowledged before it began, or
//!   a later one, if the consistency levels guarantee that. It never returns a value that was not
//!   written.
//! * `replicas-agree`: after some time without faults, each replica of a distributed table has all
//!   acknowledged writes. It never has a value that was not written. An acknowledged write is
//!   on as many disks as its consistency level needs.
//!
//! The last write is the one with the highest timestamp. With timestamps from clocks, it can
//! overwrite writes that happened later; such a table allows that. The sink checkers verify that
//! the rows are those that the topology computes.
//!
//! A database reports its writes like any other sink system. Their generation and sequence number
//! serve as the timestamp.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::ids::{ComponentId, ServiceId};
use stormglass_api::topology::{Component, ServiceBinding};
use stormglass_cluster::connector::BoundConnector;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::table::{TableEvent, requester};
use stormglass_connectors::cassandra::model::cell::StoredCell;
use stormglass_connectors::cassandra::model::quorum::Consistency;
use stormglass_connectors::cassandra::model::rows::{RowKey, StorageKey, StorageKind};
use stormglass_connectors::cassandra::model::settings::TableSettings;
use stormglass_connectors::postgres::server::PostgresSettings;
use stormglass_format::budget::Name;
use stormglass_format::scenario::{Role, Scenario};
use stormglass_reference::dataflow::Dataflow;
use stormglass_sim::hash::fingerprint;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::excuse::{Effect, Excuse};
use stormglass_verdict::finding::{ClusterFinding, Finding, Invariant, Subject};
use stormglass_verdict::report::{CheckedEvent, Findings};

use super::cassandra_sink::output_number;
use crate::checkers::checker::{Checker, ClusterSnapshot, RunDescription, ServiceAddresses};
use crate::checkers::succession::{Renumbering, Succession};
use crate::excuses::damage::is_service_damaged;

pub(crate) const REPLICA_DISK_DAMAGED: Excuse = Excuse {
    name: "replica-disk-damaged",
    covers: &[Invariant::ReplicasAgree],
    rule: "A node of Cassandra that has lost data lacks it until a repair. This covers only the \
           number of copies, in the same table service.",
    effect: Effect::Permitted(|violation, findings| match violation.finding {
        Finding::Cluster { process, what: ClusterFinding::TooFewCopies { .. } } => {
            is_service_damaged(findings, process, violation.at)
        }
        _ => false,
    }),
};

/// Checker of `acknowledged-rows` and `replicas-agree`.
#[derive(Clone, Debug)]
pub(crate) struct TableChecker {
    dataflow: Arc<Dataflow>,
    services: ServiceAddresses,
    /// By component.
    guarantees: Vec<TableGuarantees>,
    /// All writes: row, timestamp and fingerprint of the value.
    written: BTreeSet<(RowKey, i64, u64)>,
    /// By row: timestamp of the last acknowledged write, and the time of the acknowledgement.
    acknowledged: BTreeMap<RowKey, (i64, Instant)>,
    /// By row: minimum timestamp that later lookups must return.
    visible: BTreeMap<RowKey, i64>,
    /// By row of a database: timestamp of the last deletion that was sent.
    deleted: BTreeMap<RowKey, i64>,
    /// Rows with conditional writes, whose timestamps are assigned by the table nodes.
    conditional: BTreeSet<RowKey>,
    /// Minimum timestamp that each pending lookup must return, by worker and request number.
    pending_lookups: BTreeMap<(NodeId, u32), Option<i64>>,
    /// Rows with an acknowledgement since the last snapshot.
    newly_acknowledged: BTreeSet<RowKey>,
}

/// The guarantees of a component's table.
#[derive(Clone, Debug)]
pub(super) struct TableGuarantees {
    pub(super) service: Option<ServiceId>,
    pub(super) subject: Subject,
    is_database: bool,
    /// Whether the consistency levels guarantee that a lookup sees acknowledged writes.
    pub(super) reads_see_writes: bool,
    /// Whether they guarantee that a lookup sees the results of earlier lookups.
    reads_are_monotonic: bool,
    max_replica_lag: Span,
    replicas: usize,
    /// Minimum number of replicas that have a write when it is acknowledged.
    write_copies: usize,
}

impl TableGuarantees {
    /// Returns the guarantees by component.
    pub(super) fn all(run: &RunDescription) -> Vec<TableGuarantees> {
        let RunDescription { dataflow, scenario, .. } = run;
        let guarantees = |component: &Component| {
            let service = component.service.map(|id| dataflow.topology.service(id));
            let is_database = service.is_some_and(ServiceBinding::is::<PostgresSettings>);
            let table = service
                .and_then(|service| Some((service.settings::<TableSettings>()?, service.nodes)));
            // Whether the replicas that answer at `level` must overlap those of a read (R + W > N).
            // A database always qualifies.
            let overlaps_reads = |level: fn(&TableSettings) -> Consistency| {
                table.map_or(is_database, |(table, nodes)| {
                    let replies = |level| min_replies(level, nodes.into(), scenario);
                    replies(level(table)) + replies(table.read) > usize::from(nodes)
                })
            };
            let is_named = |service: &&ServiceBinding| !Role::NAMES.contains(&&*service.name);
            let role = if is_database { Role::SinkSystem } else { Role::Table };
            TableGuarantees {
                service: component.service,
                subject: service.filter(is_named).map_or(Subject::Role(role), |service| {
                    Subject::Service(Name(service.name.to_string()))
                }),
                is_database,
                replicas: table.map_or(0, |(_, nodes)| nodes.into()),
                write_copies: table
                    .map_or(0, |(table, nodes)| min_replies(table.write, nodes.into(), scenario)),
                reads_see_writes: overlaps_reads(|table| table.write),
                reads_are_monotonic: overlaps_reads(|table| table.read),
                max_replica_lag: service
                    .map_or(Span::ZERO, |service| max_replica_lag(service, scenario)),
            }
        };
        dataflow.topology.components().iter().map(guarantees).collect()
    }
}

/// Returns the maximum time for which a replica may lack a write without faults. In that time it
/// receives a hinted handoff, or runs a repair with each other node in turn. 0 unless the service
/// is a distributed table.
pub(crate) fn max_replica_lag(service: &ServiceBinding, scenario: &Scenario) -> Span {
    service.settings().map_or(Span::ZERO, |table: &TableSettings| {
        let round = table.repair_interval + scenario.disk.sync * 4;
        table.timeout + round * (u64::from(service.nodes) + 1) + Span::secs(1)
    })
}

/// Returns a lower bound on the number of replicas that satisfy a consistency level.
fn min_replies(level: Consistency, nodes: usize, scenario: &Scenario) -> usize {
    match level {
        Consistency::One => 1,
        Consistency::LocalQuorum if scenario.cluster.zones > 1 => 1,
        Consistency::Quorum | Consistency::LocalQuorum => (nodes + 1).div_ceil(2),
        Consistency::All => nodes,
    }
}

impl Checker for TableChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::AcknowledgedRows, Invariant::ReplicasAgree];

    fn new(run: &RunDescription) -> Self {
        TableChecker {
            dataflow: Arc::clone(&run.dataflow),
            services: run.services.clone(),
            guarantees: TableGuarantees::all(run),
            deleted: BTreeMap::new(),
            written: BTreeSet::new(),
            acknowledged: BTreeMap::new(),
            visible: BTreeMap::new(),
            conditional: BTreeSet::new(),
            pending_lookups: BTreeMap::new(),
            newly_acknowledged: BTreeSet::new(),
        }
    }

    fn succeed(&mut self, old: Self, start: &Succession) {
        let numbers = Renumbering { old: &start.old.topology, new: &self.dataflow.topology };
        self.acknowledged = numbers.table_rows(old.acknowledged);
        self.visible = numbers.table_rows(old.visible);
        self.deleted = numbers.table_rows(old.deleted);
        self.conditional.extend(old.conditional.iter().filter_map(|row| numbers.table_row(*row)));
        let write = |(row, timestamp, value)| Some((numbers.table_row(row)?, timestamp, value));
        self.written.extend(old.written.into_iter().filter_map(write));
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        self.on_database_row(&event.observation);
        let Observation::Table(table_event) = event.observation else { return };
        match table_event {
            TableEvent::Written { table, key, timestamp, print, .. } => {
                self.written.insert((RowKey { table, key }, timestamp, print));
            }
            TableEvent::Acknowledged { table, key, timestamp } => {
                let row = RowKey { table, key };
                if self.acknowledged.get(&row).is_none_or(|(last, _)| *last < timestamp) {
                    self.acknowledged.insert(row, (timestamp, event.at));
                    self.newly_acknowledged.insert(row);
                }
                if self.guarantees_of(table).reads_see_writes {
                    self.mark_visible(row, timestamp);
                }
            }
            TableEvent::ConditionalWrite { table, key, .. } => {
                self.conditional.insert(RowKey { table, key });
            }
            TableEvent::Asked { number, table, key } => {
                // Another service than the writer's has none of the rows.
                let service = self
                    .dataflow
                    .component(requester(number))
                    .and_then(|component| component.service);
                let visible = self.visible.get(&RowKey { table, key }).copied();
                let min_timestamp =
                    visible.filter(|_| service == self.guarantees_of(table).service);
                self.pending_lookups.insert((event.node, number), min_timestamp);
            }
            TableEvent::Found { number, table, key, timestamp, print } => {
                let row = RowKey { table, key };
                let subject = self.guarantees_of(table).subject.clone();
                let min_timestamp = self.pending_lookups.remove(&(event.node, number)).flatten();
                // A lookup that finds no row counts as having seen the last deletion.
                if timestamp.or(self.deleted.get(&row).copied()) < min_timestamp {
                    let finding = ClusterFinding::StaleRow { table, key }.for_process(event.node);
                    event.report(subject.clone(), finding, []);
                }
                let Some(timestamp) = timestamp else { return };
                if !self.written.contains(&(row, timestamp, print)) {
                    let finding =
                        ClusterFinding::UnwrittenRow { table, key }.for_process(event.node);
                    event.report(subject, finding, []);
                }
                if self.guarantees_of(table).reads_are_monotonic {
                    self.mark_visible(row, timestamp);
                }
            }
            _ => {}
        }
    }

    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        for row in std::mem::take(&mut self.newly_acknowledged) {
            self.check_copies(row, snapshot, findings);
        }
        let value_fingerprint = |cell: &StoredCell| cell.value.as_deref().map_or(0, fingerprint);
        // Each replica must have caught up with the acknowledged writes, and hold no unknown value.
        for (node, rows) in &snapshot.tables {
            let service = self.services.service_of(*node);
            for (row, (timestamp, at)) in &self.acknowledged {
                let guarantees = self.guarantees_of(row.table);
                let waited = snapshot.now.since((*at).max(snapshot.stable_since));
                let stored = rows.get(*row).map(|cell| cell.written.timestamp);
                if guarantees.service == service
                    && waited >= guarantees.max_replica_lag
                    && stored < Some(*timestamp)
                {
                    let RowKey { table, key } = *row;
                    let finding =
                        ClusterFinding::RowNotReplicated { table, key, waited }.for_process(*node);
                    findings.report(self.guarantees_of(table).subject.clone(), finding, []);
                }
            }
            let is_unknown = |(StorageKey { kind, row }, cell): &(&StorageKey, &StoredCell)| {
                let write = (*row, cell.written.timestamp, value_fingerprint(cell));
                *kind == StorageKind::Row
                    && !self.conditional.contains(row)
                    && !self.written.contains(&write)
            };
            if let Some((stored, _)) = rows.iter().find(is_unknown) {
                let RowKey { table, key } = stored.row;
                let finding = ClusterFinding::RowInvented { table, key }.for_process(*node);
                findings.report(self.guarantees_of(table).subject.clone(), finding, []);
            }
        }
    }
}

impl TableChecker {
    fn guarantees_of(&self, table: ComponentId) -> &TableGuarantees {
        &self.guarantees[usize::from(table.0)]
    }

    /// Checks that enough replicas can have the last acknowledged write of a row.
    fn check_copies(&self, row: RowKey, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        let (guarantees, (timestamp, _)) = (self.guarantees_of(row.table), self.acknowledged[&row]);
        // A node without rows may still be reading them.
        let mut lacking = snapshot.tables.iter().filter(|(node, rows)| {
            self.services.service_of(*node) == guarantees.service
                && !rows.is_empty()
                && rows.get(row).is_none_or(|cell| cell.written.timestamp < timestamp)
        });
        // At most `replicas - write_copies` replicas may lack the write, so one more is a
        // violation.
        if let Some((node, _)) = lacking.nth(guarantees.replicas - guarantees.write_copies) {
            let (RowKey { table, key }, needed) = (row, guarantees.write_copies as u64);
            let finding = ClusterFinding::TooFewCopies { table, key, needed };
            findings.report(guarantees.subject.clone(), finding.for_process(*node), []);
        }
    }

    /// Records a row that a database reports as written or as recovered, or is asked to delete.
    fn on_database_row(&mut self, observation: &Observation) {
        let (Observation::Upserted { task, generation, sequence, key, print, .. }
        | Observation::RowKept { task, generation, sequence, key, print }
        | Observation::Table(TableEvent::Deleting { task, generation, sequence, key, print })) =
            *observation
        else {
            return;
        };
        let table = self.dataflow.component(task).map(|component| component.id);
        let Some(table) = table.filter(|id| self.guarantees_of(*id).is_database) else { return };
        let row = RowKey { table, key };
        let timestamp = output_number(generation, sequence);
        if matches!(observation, Observation::Table(_)) {
            let last = self.deleted.entry(row).or_insert(timestamp);
            *last = timestamp.max(*last);
        } else {
            self.written.insert((row, timestamp, print));
            self.mark_visible(row, timestamp);
        }
    }

    /// Requires later lookups to return this write or a newer one.
    fn mark_visible(&mut self, row: RowKey, timestamp: i64) {
        let last = self.visible.entry(row).or_insert(timestamp);
        *last = timestamp.max(*last);
    }
}
