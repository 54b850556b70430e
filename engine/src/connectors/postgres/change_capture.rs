//! Change data capture: a log whose records are the changes of a [database](crate::database).
//!
//! A simulated application has one table per partition. It executes each transaction once all of
//! its statements have arrived. It rolls some transactions back first and then repeats them.
//! Readers receive changes in commit order, as soon as each commit is durable.
//!
//! The application's workload is part of the process image, and the disk stores how much of it is
//! committed. After a crash the database recovers to that point, and the application repeats the
//! rest.

use alloc::collections::VecDeque;
use alloc::string::ToString;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::Range;

use smol_str::{SmolStr, format_smolstr};
use stormglass_sim::node::{DiskError, DiskReply, DiskTicket, Lane, TimerId};
use stormglass_sim::time::{Instant, Span};

use crate::api::component::Record;
use crate::connectors::postgres::bugs;
use crate::connectors::postgres::model::changes::{ChangeEvent, ChangeReader, OldRow, RowChange};
use crate::connectors::postgres::model::log::ChangeLog;
use crate::connectors::postgres::model::publication::{ChangeKind, Publication, PublishedTable};
use crate::connectors::postgres::model::record::ChangeRecord;
use crate::connectors::postgres::model::rows::DatabaseTransaction;
use crate::connectors::postgres::model::table::{ColumnSchema, TableId, TableSchema};
use crate::connectors::postgres::model::transactions::{Database, DatabaseError};
use crate::model::ids::Partition;
use crate::model::log::{InputLog, PartitionLog};
use crate::observation::Observation;
use crate::observation::input::InputEvent;
use crate::protocol::Cx;
use crate::services::durable_value::{DurableValue, UnknownDiskState};

/// Time window in which commits are grouped into one write.
const LINGER: Span = Span::millis(20);
/// One in this number of transactions is rolled back before it is repeated.
const ROLLBACK_EVERY: u64 = 8;

/// The source database and its readable changes.
#[derive(Clone, Debug)]
pub(crate) struct ChangeCapture {
    /// Workload of the application.
    plan: InputLog,
    database: Database,
    tables: Vec<CapturedTable>,
    /// Number of planned records whose commit is durable, by partition.
    durable: DurableValue<Vec<u64>>,
    timer: Option<TimerId>,
    /// Whether the readable offsets have been reported since the process started.
    has_reported: bool,
}

/// A table and the progress of its change stream.
#[derive(Clone, Debug)]
struct CapturedTable {
    id: TableId,
    reader: ChangeReader,
    /// Number of planned records that are committed.
    committed: u64,
    /// Number of change records that the commits have produced.
    records: u64,
    /// Values of `committed` and `records` after each commit that is not durable yet.
    pending_commits: VecDeque<(u64, u64)>,
    readable: u64,
    /// All change records, if they differ from the plan.
    actual_records: Option<Vec<Record>>,
}

impl ChangeCapture {
    /// Creates a database with one table for each partition of the plan.
    pub(crate) fn new(plan: InputLog) -> Self {
        let (mut database, mut tables) = (Database::default(), Vec::new());
        let created = database.change_schema(None, |schema| {
            for (number, log) in (0..).zip(plan.partitions.iter()) {
                let id = TableId(number);
                let name = format_smolstr!("{number}");
                let mut changes =
                    log.records().iter().map(|record| ChangeRecord::parse(&record.text));
                let columns = changes.find_map(|change| change.filter(|of| !of.row.is_empty()));
                let columns = (0..columns.map_or(1, |change| change.row.len()))
                    .map(|column| ColumnSchema::new(&column.to_string()));
                schema.tables.insert(
                    id,
                    TableSchema {
                        name: name.clone(),
                        columns: columns.collect(),
                        unique_keys: vec![vec![0]],
                        primary_key: Some(0),
                        ..TableSchema::default()
                    },
                );
                let published = vec![PublishedTable { table: id, columns: None, filter: None }];
                let publication = Publication { tables: published, ..Publication::default() };
                schema.publications.insert(name.clone(), publication);
                tables.push(CapturedTable {
                    id,
                    reader: ChangeReader::new(&[name], false, 0),
                    committed: 0,
                    records: 0,
                    pending_commits: VecDeque::new(),
                    readable: 0,
                    actual_records: None,
                });
            }
        });
        assert_eq!(created, Ok(()));
        let durable = DurableValue::new("broker/commits", "broker/commits.new");
        ChangeCapture { plan, database, tables, durable, timer: None, has_reported: false }
    }

    pub(crate) fn start(&mut self, cx: &mut Cx) {
        self.durable.start(cx);
    }

    /// Whether the durable commit counts have been loaded.
    pub(crate) const fn is_ready(&self) -> bool {
        self.durable.is_ready()
    }

    /// Returns the number of readable records in a partition.
    pub(crate) fn readable(&self, partition: Partition) -> u64 {
        self.tables[usize::from(partition.0)].readable
    }

    pub(crate) fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: Result<&DiskReply, &DiskError>,
        cx: &mut Cx,
    ) -> Result<(), UnknownDiskState> {
        self.durable.on_disk(ticket, result, cx).map(|_| ())
    }

    /// Handles a timer. Returns false if it belongs to another component.
    pub(crate) fn on_timer(&mut self, timer: TimerId) -> bool {
        self.timer.take_if(|own| *own == timer).is_some()
    }

    /// Executes the transactions that have arrived and persists their commits. Returns the new log
    /// if its records differ from the plan.
    pub(crate) fn advance(&mut self, cx: &mut Cx) -> Option<InputLog> {
        if !self.is_ready() {
            return None;
        }
        let (now, mut differs) = (cx.elapsed(), false);
        let plan = self.plan.clone();
        for (at, plan) in plan.partitions.iter().enumerate() {
            let arrived = plan.end_at(now);
            while let Some(to) = transaction_end(plan, self.tables[at].committed, arrived) {
                differs |= self.execute_transaction(at, plan, self.tables[at].committed..to, cx);
            }
            self.publish(at, cx);
        }
        self.has_reported = true;
        let committed: Vec<u64> = self.tables.iter().map(|table| table.committed).collect();
        if !self.durable.is_writing() && *self.durable.get() != committed && !committed.is_empty() {
            self.durable.write(committed, cx);
        }
        let next =
            |table: &CapturedTable| (Partition(table.id.0 as u16), self.plan_end(table, now));
        let next: Vec<(Partition, u64)> = self.tables.iter().map(next).collect();
        if self.timer.is_none()
            && let Some(next) = self.plan.next_arrival(&next, now)
        {
            self.timer = Some(cx.set_timer(Lane(0), next.max(LINGER), u64::MAX));
        }
        differs.then(|| self.log())
    }

    /// Returns the number of planned records that have arrived.
    fn plan_end(&self, table: &CapturedTable, now: Instant) -> u64 {
        self.plan.partitions[table.id.0 as usize].end_after(table.committed, now)
    }

    /// Makes the changes of durable commits readable.
    fn publish(&mut self, at: usize, cx: &mut Cx) {
        let table = &mut self.tables[at];
        let mut durable = self.durable.get().get(at).copied().unwrap_or_default();
        let has_unsynced =
            table.pending_commits.back().is_some_and(|(committed, _)| *committed > durable);
        if has_unsynced && self.has_reported && cx.bug(bugs::READ_BEFORE_COMMIT) {
            durable = u64::MAX;
        }
        let before = table.readable;
        while let Some((_, records)) = table.pending_commits.pop_front_if(|(of, _)| *of <= durable)
        {
            table.readable = records;
        }
        let (partition, epoch, end) = (Partition(at as u16), cx.incarnation(), table.readable);
        if !self.has_reported && epoch > 1 {
            cx.observe(Observation::Input(InputEvent::TakenOver { partition, epoch, end }));
        } else if end > before {
            cx.observe(Observation::Input(InputEvent::Committed { partition, epoch, end }));
        }
    }

    /// Executes one transaction. Returns true if the table's records differ from the plan.
    fn execute_transaction(
        &mut self,
        at: usize,
        plan: &PartitionLog,
        offsets: Range<u64>,
        cx: &mut Cx,
    ) -> bool {
        let planned = &plan.records()[offsets.start as usize..offsets.end as usize];
        let changes = planned.iter().map(|record| ChangeRecord::parse(&record.text));
        let changes: Option<Vec<ChangeRecord>> = changes.collect();
        let (mut texts, number) = (Vec::new(), changes.iter().flatten().next());
        let number = number.map_or(0, |change| change.transaction);
        if let Some(changes) = &changes {
            if number % ROLLBACK_EVERY == 0 {
                let txn = self.database.begin();
                let result = self.execute_statements(at, txn, changes);
                if result.is_ok() && cx.bug(bugs::UNDONE_CHANGES_READ) {
                    let mut copy = self.database.clone();
                    if copy.commit(txn).is_ok() {
                        let mut reader = self.tables[at].reader.clone();
                        texts = read_changes(&mut reader, copy.log(), number, cx);
                    }
                }
                self.database.roll_back(txn);
            }
            let txn = self.database.begin();
            if self.execute_statements(at, txn, changes).is_ok()
                && self.database.commit(txn).is_ok()
            {
                texts.extend(read_changes(
                    &mut self.tables[at].reader,
                    self.database.log(),
                    number,
                    cx,
                ));
            } else {
                self.database.roll_back(txn);
            }
        }
        if texts.is_empty() {
            // Pass on records that are not row changes or that the table rejects.
            texts = planned.iter().map(|record| record.text.clone()).collect();
        }
        let table = &mut self.tables[at];
        let is_planned = texts.iter().eq(planned.iter().map(|record| &record.text));
        if !is_planned && table.actual_records.is_none() {
            table.actual_records = Some(plan.records()[..offsets.start as usize].to_vec());
        }
        table.records += texts.len() as u64;
        table.committed = offsets.end;
        table.pending_commits.push_back((offsets.end, table.records));
        let Some(actual) = &mut table.actual_records else { return false };
        let arrival = planned.last().map_or(cx.elapsed(), |record| record.arrival);
        actual.extend(texts.into_iter().map(|text| Record::new(arrival, text)));
        true
    }

    fn execute_statements(
        &mut self,
        at: usize,
        txn: DatabaseTransaction,
        changes: &[ChangeRecord],
    ) -> Result<(), DatabaseError> {
        let id = self.tables[at].id;
        for ChangeRecord { kind, old_key, row, .. } in changes {
            self.database.execute(txn, |statement| {
                if *kind == ChangeKind::Insert {
                    return statement.insert(id, row.clone()).map(|_| ());
                }
                let key = old_key.as_ref().or(row.first()).cloned();
                let found = statement.find(id, 0, &Vec::from_iter(key))?;
                let found = found.ok_or(DatabaseError::Unknown)?;
                if *kind == ChangeKind::Delete {
                    return statement.delete(id, found);
                }
                let set: Vec<_> = row.iter().cloned().enumerate().collect();
                statement.update(id, found, &set).map(|_| ())
            })?;
        }
        Ok(())
    }

    /// Returns the records produced so far, followed by those that are still planned.
    fn log(&self) -> InputLog {
        let table_records =
            |(table, plan): (&CapturedTable, &PartitionLog)| match &table.actual_records {
                None => plan.records().to_vec(),
                Some(other) => [other, &plan.records()[table.committed as usize..]].concat(),
            };
        let all = self.tables.iter().zip(self.plan.partitions.iter()).map(table_records);
        InputLog { is_unbounded: self.plan.is_unbounded, ..InputLog::new(all.collect()) }
    }
}

/// Returns a record's transaction id, or `None` if it is not a change record.
fn transaction_id(record: &Record) -> Option<u64> {
    record.text.split(',').next()?.parse().ok()
}

/// Returns the end offset of the transaction that starts at `from`, if all of it has arrived.
fn transaction_end(plan: &PartitionLog, from: u64, arrived: u64) -> Option<u64> {
    let mut rest = plan.records()[from as usize..].iter();
    let first = transaction_id(rest.next()?);
    let others =
        rest.take_while(|record| first.is_some() && transaction_id(record) == first).count();
    let end = from + 1 + others as u64;
    (end <= arrived).then_some(end)
}

/// Reads the new changes and formats them as record texts.
fn read_changes(
    reader: &mut ChangeReader,
    log: &ChangeLog,
    transaction: u64,
    cx: &mut Cx,
) -> Vec<SmolStr> {
    let mut texts = Vec::new();
    for event in reader.read(log) {
        let ChangeEvent::Row(RowChange { kind, old, new, .. }) = event else { continue };
        let mut old_key = old.and_then(|old| match old {
            OldRow::Key(values) | OldRow::Whole(values) => values.into_iter().next(),
        });
        if kind == ChangeKind::Update && old_key.is_some() && cx.bug(bugs::OLD_KEY_MISSING) {
            old_key = None;
        }
        let row = new.into_iter().flatten().collect();
        texts.push(format_smolstr!("{}", ChangeRecord { transaction, kind, old_key, row }));
    }
    texts
}
