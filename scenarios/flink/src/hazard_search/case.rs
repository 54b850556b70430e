//! A case is a history with a disturbance. It gives the job its records, and the oracle its tables.

use stormglass_api::component::{ComponentError, Outcome, Record};
use stormglass_api::ids::Root;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_flink_rules::HazardKind;
use stormglass_generated_rows::history::{HistorySource, TableEvent};
use stormglass_sql::relation::determinism::unstable_columns;
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::{ChangelogMode, ColumnOrigin};
use stormglass_sql_functions::environment::FixedEnvironment;
use stormglass_sql_reference::batch::{Row, TableContents, set_arrival};

use super::trial::CheckTrial;
use crate::step_run::{InputStep, StepRecord};

#[derive(Clone, Debug)]
pub(super) struct Case {
    pub(super) trial: CheckTrial,
    pub(super) seed: u64,
    /// Each event, with whether the disturbance concerns it.
    pub(super) events: Vec<(TableEvent, bool)>,
    /// Whether the wall clock is the time of each event. Otherwise a step takes a millisecond.
    pub(super) is_paced: bool,
}

impl Case {
    /// Returns the case without its disturbance.
    pub(super) fn control(&self) -> Case {
        use CheckTrial::{FaultyRecord, LookupChanges, VersionDeletes};
        let is_added = matches!(
            self.trial,
            LookupChanges | VersionDeletes | FaultyRecord(HazardKind::Watermark)
        );
        let events = self.events.iter().filter(|(_, is_marked)| !(is_added && *is_marked));
        Case {
            trial: CheckTrial::Changes,
            seed: self.seed,
            events: events.map(|(event, _)| (event.clone(), false)).collect(),
            is_paced: self.is_paced && self.trial != CheckTrial::Pauses,
        }
    }

    /// Returns the milliseconds from the first to the last event.
    pub(super) fn duration(&self) -> i64 {
        let times = || self.events.iter().map(|(event, _)| event.time);
        times().max().zip(times().min()).map_or(0, |(last, first)| last - first)
    }

    pub(super) fn marked(&self) -> Option<&TableEvent> {
        self.events.iter().find(|(_, is_marked)| *is_marked).map(|(event, _)| event)
    }

    /// Returns the events in the order of their arrival. The changes of one row stay in order.
    fn arrivals(&self) -> Vec<&(TableEvent, bool)> {
        let mut events: Vec<_> = self.events.iter().collect();
        if let Some(HazardKind::ArrivalOrder | HazardKind::LateRows) = self.trial.hazard()
            && let Some(TableEvent { table, id, time, .. }) = self.marked()
        {
            // The stable sort moves the marked event, and later ones of its row, to the end.
            events.sort_by_key(|(other, _)| {
                (&other.table, &other.id) == (table, id) && other.time >= *time
            });
        }
        events
    }

    /// Returns the steps of the job, and the true tables. Step 0 has the initial rows.
    pub(super) fn render(
        &self,
        tables: &[Table],
        source: &HistorySource<'_>,
    ) -> Result<(Vec<InputStep>, Vec<TableContents>), ComponentError> {
        let mut writers: Vec<TopicWriter<'_>> = tables.iter().map(TopicWriter::new).collect();
        let start = self.events.first().map_or(0, |(event, _)| event.time - 1);
        let mut steps = vec![InputStep { clock: start, ..InputStep::default() }];
        for (event, is_marked) in self.arrivals() {
            let crashes = *is_marked && self.trial == CheckTrial::Crash;
            let fault = self.trial.hazard().filter(|_| *is_marked);
            // The lost step is processed after a change that the next step makes to a database.
            let arrival =
                if event.is_initial { 0 } else { 2 * steps.len() + 2 * usize::from(crashes) };
            let mut batches: Vec<Vec<StepRecord>> = Vec::new();
            for at in source.readers(event.table) {
                let records = writers[at].write(event, fault, arrival, crashes)?;
                for (number, record) in records.into_iter().enumerate() {
                    // Faulty records are a step each, so that a watermark can come between.
                    let number = if fault.is_some() && !crashes { number } else { 0 };
                    batches.resize(batches.len().max(number + 1), Vec::new());
                    batches[number].push(record);
                }
            }
            for records in batches {
                let next = steps[steps.len() - 1].clock + 1;
                let clock = if self.is_paced { event.time.max(next) } else { next };
                match event.is_initial {
                    true => steps[0].records.extend(records),
                    false => steps.push(InputStep { clock, records, ended: Vec::new(), crashes }),
                }
            }
        }
        let ends = |(at, table): &(usize, &Table)| {
            let is_stuck =
                self.trial == CheckTrial::QuietTable(*at) && table.idle_timeout.is_none();
            table.watermark.is_some() && !is_stuck
        };
        let ended =
            tables.iter().enumerate().filter(ends).map(|(_, table)| table.name.clone()).collect();
        let clock = steps[steps.len() - 1].clock + 1;
        steps.push(InputStep { clock, ended, ..InputStep::default() });
        Ok((steps, writers.into_iter().map(|writer| writer.contents).collect()))
    }
}

/// A row that a table has.
struct LiveRow {
    id: Row,
    written: Row,
    /// The row as the job can read it, with its metadata.
    read: Option<Row>,
}

/// Turns the events of a table into records, and keeps the contents that they mean.
struct TopicWriter<'a> {
    table: &'a Table,
    live: Vec<LiveRow>,
    offset: u64,
    contents: TableContents,
}

impl<'a> TopicWriter<'a> {
    fn new(table: &'a Table) -> Self {
        let contents = TableContents {
            changes: (table.mode != ChangelogMode::Insert).then(Vec::new),
            is_single_partition: true,
            unstable: unstable_columns(table),
            has_arrivals: true,
            snapshots: vec![(0, Vec::new())],
            ..TableContents::default()
        };
        TopicWriter { table, live: Vec::new(), offset: 0, contents }
    }

    /// Returns the records of an event; none if it changes nothing.
    fn write(
        &mut self,
        event: &TableEvent,
        fault: Option<HazardKind>,
        arrival: usize,
        is_replayed: bool,
    ) -> Result<Vec<StepRecord>, ComponentError> {
        let own = self.live.iter().position(|row| row.id == event.id);
        let changes_nothing = match own {
            Some(at) => !event.deletes && self.live[at].written == event.row,
            None => event.deletes,
        };
        if changes_nothing {
            return Ok(Vec::new());
        }
        let moved = self.live.len().checked_sub(1).filter(|_| fault == Some(HazardKind::KeyChange));
        let old = own.or(moved).map(|at| self.live.remove(at));
        let mut records = Vec::new();
        for record in self.records(event, old.as_ref().map(|old| &old.written[..]), fault)? {
            let (table, position) = (self.table.name.clone(), Root(self.offset));
            records.push(StepRecord { table, position, record: stamped(record, event) });
            self.offset += 1;
        }
        self.contents.retracted.extend(old.and_then(|old| old.read));
        self.apply(event, !records.is_empty(), arrival + usize::from(!is_replayed))?;
        let TableContents { rows, snapshots, .. } = &mut self.contents;
        *rows = self.live.iter().filter_map(|row| row.read.clone()).collect();
        snapshots.retain(|(since, _)| *since < arrival as i64);
        snapshots.push((arrival as i64, rows.clone()));
        Ok(records)
    }

    /// Applies an event to the contents. A row that is not in the topic is not expected.
    fn apply(&mut self, event: &TableEvent, is_sent: bool, arrival: usize) -> Outcome {
        let record = stamped(self.table.encode(RowKind::Insert, &event.row)?, event);
        let (position, mut rows) = (Root(self.offset.saturating_sub(1)), Vec::new());
        self.table.decode(&record, position, &FixedEnvironment, &mut rows)?;
        let mut read = rows.pop().map(|(_, row)| row).filter(|_| is_sent);
        read.iter_mut().for_each(|row| set_arrival(row, &self.table.columns, arrival));
        if let Some(changes) = &mut self.contents.changes {
            let kind = if event.deletes { RowKind::Delete } else { RowKind::Insert };
            changes.extend(read.clone().map(|row| (kind, row)));
        }
        if !event.deletes {
            self.live.push(LiveRow { id: event.id.clone(), written: event.row.clone(), read });
        }
        Ok(())
    }

    fn records(
        &self,
        event: &TableEvent,
        old: Option<&[Value]>,
        fault: Option<HazardKind>,
    ) -> Result<Vec<Record>, ComponentError> {
        let (table, new) = (self.table, &event.row);
        // Without a declared key, the first column stands for that of the database.
        let is_key = |at: usize| table.key.contains(&at) || table.key.is_empty() && at == 0;
        let retracted = |(at, value): (usize, &Value)| match table.description.columns[at].origin {
            ColumnOrigin::Physical if fault == Some(HazardKind::PartialOldRow) && !is_key(at) => {
                Value::Null
            }
            ColumnOrigin::Physical => value.clone(),
            _ => new[at].clone(),
        };
        let old: Option<Row> = old.map(|old| old.iter().enumerate().map(retracted).collect());
        let records = match (&old, fault) {
            (None, Some(HazardKind::UnknownRetraction)) => Vec::new(),
            (None, _) => vec![table.encode(RowKind::Insert, new)?],
            (Some(old), _) if event.deletes => vec![table.encode(RowKind::Delete, old)?],
            (Some(old), Some(HazardKind::Disorder)) => {
                vec![table.encode(RowKind::Insert, new)?, table.encode(RowKind::Delete, old)?]
            }
            (Some(_), Some(HazardKind::LostUpdate)) => table.encode_update(None, new)?,
            (Some(old), _) => table.encode_update(Some(old), new)?,
        };
        let copies = if fault == Some(HazardKind::Duplicates) { 2 } else { 1 };
        Ok(vec![records; copies].concat())
    }
}

/// Gives a record the time of its event, unless a column has set its timestamp.
pub(super) fn stamped(record: Record, event: &TableEvent) -> Record {
    if record.timestamp() == 0 { record.with_timestamp(event.time) } else { record }
}
