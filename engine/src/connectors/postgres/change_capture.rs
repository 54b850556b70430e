//! A log whose records are the changes of a [database](crate::connectors::postgres::model).
//!
//! An application has a table for each partition. It executes statements as they arrive, and
//! commits when it has all of a transaction. Some transactions it undoes first, and does them
//! again. Readers get the changes in the order of commits, each as soon as its commit is durable.
//!
//! What the application does is part of the process's image. The disk has how much of that is
//! committed. After a crash the database has as much, and the application does the rest again.

use alloc::collections::VecDeque;
use alloc::string::ToString;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::Range;

use smol_str::{SmolStr, format_smolstr};
use stormglass_sim::node::{DiskError, DiskReply, DiskTicket, Lane, TimerId};
use stormglass_sim::time::{Instant, Span};

use crate::api::component::Record;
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
use crate::planted::PlantedBug;
use crate::protocol::Cx;
use crate::services::durable_value::{KeptValue, Unknown};

/// Commits of this time are written together.
const LINGER: Span = Span::millis(20);
/// One of this number of transactions is undone first.
const UNDONE: u64 = 8;

/// The database, and what can be read of it.
#[derive(Clone, Debug)]
pub(crate) struct Changes {
    /// What the application does.
    plan: InputLog,
    database: Database,
    tables: Vec<Published>,
    /// By partition: how much of the plan is committed, as far as that is durable.
    durable: KeptValue<Vec<u64>>,
    timer: Option<TimerId>,
    /// Whether it has told since its start how much there is.
    told: bool,
}

/// A table, and its changes.
#[derive(Clone, Debug)]
struct Published {
    id: TableId,
    reader: ChangeReader,
    /// How much of the plan is committed.
    committed: u64,
    /// Number of records that this has caused.
    records: u64,
    /// These numbers after each commit that is not durable.
    commits: VecDeque<(u64, u64)>,
    readable: u64,
    /// All records, if they differ from the plan.
    other: Option<Vec<Record>>,
}

impl Changes {
    /// An application that does this.
    pub(crate) fn new(plan: InputLog) -> Self {
        let (mut database, mut tables) = (Database::default(), Vec::new());
        let created = database.change_schema(None, |schema| {
            for (number, log) in (0..).zip(plan.partitions.iter()) {
                let id = TableId(number);
                let name = format_smolstr!("{number}");
                let mut changes =
                    log.records().iter().map(|record| ChangeRecord::read(&record.text));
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
                tables.push(Published {
                    id,
                    reader: ChangeReader::new(&[name], false, 0),
                    committed: 0,
                    records: 0,
                    commits: VecDeque::new(),
                    readable: 0,
                    other: None,
                });
            }
        });
        assert_eq!(created, Ok(()));
        let durable = KeptValue::new("broker/commits", "broker/commits.new");
        Changes { plan, database, tables, durable, timer: None, told: false }
    }

    pub(crate) fn start(&mut self, cx: &mut Cx) {
        self.durable.start(cx);
    }

    /// Whether it knows what is durable.
    pub(crate) const fn is_ready(&self) -> bool {
        self.durable.is_ready()
    }

    /// How many records of a partition can be read.
    pub(crate) fn readable(&self, partition: Partition) -> u64 {
        self.tables[usize::from(partition.0)].readable
    }

    pub(crate) fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: Result<&DiskReply, &DiskError>,
        cx: &mut Cx,
    ) -> Result<(), Unknown> {
        self.durable.on_disk(ticket, result, cx).map(|_| ())
    }

    /// A timer fired. False if it is somebody else's.
    pub(crate) fn rang(&mut self, timer: TimerId) -> bool {
        self.timer.take_if(|own| *own == timer).is_some()
    }

    /// Executes what has arrived, and has its commits written down. Returns the log if its records
    /// are not what they were to be.
    pub(crate) fn advance(&mut self, cx: &mut Cx) -> Option<InputLog> {
        if !self.is_ready() {
            return None;
        }
        let (now, mut differs) = (cx.elapsed(), false);
        let plan = self.plan.clone();
        for (at, plan) in plan.partitions.iter().enumerate() {
            let arrived = plan.end_at(now);
            while let Some(to) = transaction_end(plan, self.tables[at].committed, arrived) {
                differs |= self.transaction(at, plan, self.tables[at].committed..to, cx);
            }
            self.publish(at, cx);
        }
        self.told = true;
        let committed: Vec<u64> = self.tables.iter().map(|table| table.committed).collect();
        if !self.durable.is_writing() && *self.durable.get() != committed && !committed.is_empty() {
            self.durable.write(committed, cx);
        }
        let next = |table: &Published| (Partition(table.id.0 as u16), self.plan_end(table, now));
        let next: Vec<(Partition, u64)> = self.tables.iter().map(next).collect();
        if self.timer.is_none()
            && let Some(next) = self.plan.next_arrival(&next, now)
        {
            self.timer = Some(cx.set_timer(Lane(0), next.max(LINGER), u64::MAX));
        }
        differs.then(|| self.log())
    }

    /// How much of the plan has arrived.
    fn plan_end(&self, table: &Published, now: Instant) -> u64 {
        self.plan.partitions[table.id.0 as usize].end_after(table.committed, now)
    }

    /// What can be read now that could not be read before.
    fn publish(&mut self, at: usize, cx: &mut Cx) {
        let table = &mut self.tables[at];
        let mut durable = self.durable.get().get(at).copied().unwrap_or_default();
        let is_open = table.commits.back().is_some_and(|(committed, _)| *committed > durable);
        if is_open && self.told && cx.bug(PlantedBug::ReadBeforeCommit) {
            durable = u64::MAX;
        }
        let before = table.readable;
        while let Some((_, records)) = table.commits.pop_front_if(|(of, _)| *of <= durable) {
            table.readable = records;
        }
        let (partition, epoch, end) = (Partition(at as u16), cx.incarnation(), table.readable);
        if !self.told && epoch > 1 {
            cx.observe(Observation::Input(InputEvent::TakenOver { partition, epoch, end }));
        } else if end > before {
            cx.observe(Observation::Input(InputEvent::Committed { partition, epoch, end }));
        }
    }

    /// Does a transaction. True if its records are not those of the plan.
    fn transaction(
        &mut self,
        at: usize,
        plan: &PartitionLog,
        part: Range<u64>,
        cx: &mut Cx,
    ) -> bool {
        let planned = &plan.records()[part.start as usize..part.end as usize];
        let changes = planned.iter().map(|record| ChangeRecord::read(&record.text));
        let changes: Option<Vec<ChangeRecord>> = changes.collect();
        let (mut texts, number) = (Vec::new(), changes.iter().flatten().next());
        let number = number.map_or(0, |change| change.transaction);
        if let Some(changes) = &changes {
            if number % UNDONE == 0 {
                let by = self.database.begin();
                let done = self.statements(at, by, changes);
                if done.is_ok() && cx.bug(PlantedBug::UndoneChangesRead) {
                    let mut other = self.database.clone();
                    if other.commit(by).is_ok() {
                        let mut reader = self.tables[at].reader.clone();
                        texts = read(&mut reader, other.log(), number, cx);
                    }
                }
                self.database.roll_back(by);
            }
            let by = self.database.begin();
            if self.statements(at, by, changes).is_ok() && self.database.commit(by).is_ok() {
                texts.extend(read(&mut self.tables[at].reader, self.database.log(), number, cx));
            } else {
                self.database.roll_back(by);
            }
        }
        if texts.is_empty() {
            // It is no change of a row, or the table refuses it: others may know what it is.
            texts = planned.iter().map(|record| record.text.clone()).collect();
        }
        let table = &mut self.tables[at];
        let is_planned = texts.iter().eq(planned.iter().map(|record| &record.text));
        if !is_planned && table.other.is_none() {
            table.other = Some(plan.records()[..part.start as usize].to_vec());
        }
        table.records += texts.len() as u64;
        table.committed = part.end;
        table.commits.push_back((part.end, table.records));
        let Some(other) = &mut table.other else { return false };
        let arrival = planned.last().map_or(cx.elapsed(), |record| record.arrival);
        other.extend(texts.into_iter().map(|text| Record { arrival, text }));
        true
    }

    fn statements(
        &mut self,
        at: usize,
        by: DatabaseTransaction,
        changes: &[ChangeRecord],
    ) -> Result<(), DatabaseError> {
        let id = self.tables[at].id;
        for ChangeRecord { kind, old_key, row, .. } in changes {
            self.database.execute(by, |statement| {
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

    /// The records that there are, and those that the application will cause.
    fn log(&self) -> InputLog {
        let of_table = |(table, plan): (&Published, &PartitionLog)| match &table.other {
            None => plan.records().to_vec(),
            Some(other) => [other, &plan.records()[table.committed as usize..]].concat(),
        };
        let all = self.tables.iter().zip(self.plan.partitions.iter()).map(of_table);
        InputLog { endless: self.plan.endless, ..InputLog::new(all.collect()) }
    }
}

/// The transaction of a record; none if it is no change.
fn transaction(record: &Record) -> Option<u64> {
    record.text.split(',').next()?.parse().ok()
}

/// Where the transaction ends that begins at a place, if all of it has arrived.
fn transaction_end(plan: &PartitionLog, from: u64, arrived: u64) -> Option<u64> {
    let mut rest = plan.records()[from as usize..].iter();
    let first = transaction(rest.next()?);
    let others = rest.take_while(|record| first.is_some() && transaction(record) == first).count();
    let end = from + 1 + others as u64;
    (end <= arrived).then_some(end)
}

/// The texts of new changes.
fn read(reader: &mut ChangeReader, log: &ChangeLog, transaction: u64, cx: &mut Cx) -> Vec<SmolStr> {
    let mut texts = Vec::new();
    for event in reader.read(log) {
        let ChangeEvent::Row(RowChange { kind, old, new, .. }) = event else { continue };
        let mut old_key = old.and_then(|old| match old {
            OldRow::Key(values) | OldRow::Whole(values) => values.into_iter().next(),
        });
        if kind == ChangeKind::Update && old_key.is_some() && cx.bug(PlantedBug::OldKeyMissing) {
            old_key = None;
        }
        let row = new.into_iter().flatten().collect();
        texts.push(format_smolstr!("{}", ChangeRecord { transaction, kind, old_key, row }));
    }
    texts
}
