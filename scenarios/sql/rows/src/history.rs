//! Generates short change histories for all tables of a job, in which a few entities change often.
//!
//! `facts` adjusts a history to the facts that the user has stated about the data, and `excerpts`
//! builds histories from the user's samples.
//!
//! A *history* is a list of inserts, updates and deletes, which the hazard search feeds to a job.
//! An *entity* is the number of the thing that a row is about, such as a customer: rows with the
//! same entity get the same keys, and so meet in joins. To *draw* is to generate from a seed.

use stormglass_api::ids::Partition;
use stormglass_api::value::Value;
use stormglass_sim::settings::SettingsError;
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::TableConnector;
use stormglass_sql_plan::create_table::datagen::{FieldOptions, generator_rows};
use stormglass_sql_plan::job::Job;

use self::excerpts::SampleIndex;
use crate::analysis::Analysis;
use crate::user_data::UserData;
use crate::values::{RowDraw, ValueSource};
use crate::{ATTEMPTS, RowSource, Timeline, read_options};

mod excerpts;
mod facts;

/// An operation on a table. Any subset of a history with its [required](HistorySource::requires)
/// events is a valid history.
#[derive(Clone, Debug)]
pub struct TableEvent {
    pub table: usize,
    /// Identity of the row that is inserted, replaced or deleted.
    pub id: Vec<Value>,
    /// The new row. For a delete, only its times and metadata count.
    pub row: Vec<Value>,
    pub deletes: bool,
    /// Milliseconds since 1970.
    pub time: i64,
    /// Whether the row exists before the job starts.
    pub is_initial: bool,
    /// Set for a row of a sample.
    pub partition: Option<Partition>,
}

impl TableEvent {
    pub fn has_row_of(&self, other: &TableEvent) -> bool {
        (self.table, &self.id) == (other.table, &other.id)
    }

    fn has_row_among(&self, others: &[TableEvent]) -> bool {
        others.iter().any(|other| self.has_row_of(other))
    }
}

/// Generates histories for the tables of one job.
pub struct HistorySource<'a> {
    job: &'a Job,
    analysis: Analysis<'a>,
    options: Vec<Option<FieldOptions>>,
    timeline: Timeline,
    /// Per table: the number of rows after which its generator ends.
    limits: Vec<Option<usize>>,
    data: &'a UserData,
    sample: SampleIndex,
}

impl<'a> HistorySource<'a> {
    pub fn new(job: &'a Job) -> Result<Self, SettingsError> {
        let analysis = Analysis::of(job);
        let options = read_options(&job.tables, &analysis)?;
        let limit = |table: &Table| generator_rows(&table.description).ok().flatten();
        let limits = job.tables.iter().map(limit).collect();
        Ok(HistorySource {
            job,
            limits,
            timeline: Timeline::of(&analysis, &job.tables),
            analysis,
            options,
            data: UserData::NONE,
            sample: SampleIndex::default(),
        })
    }

    pub fn data(&self) -> &'a UserData {
        self.data
    }

    /// Returns the tables that have events; only one of those that read the same rows.
    fn tables(&self) -> impl Iterator<Item = usize> {
        (0..self.job.tables.len()).filter(|table| self.readers(*table).next() == Some(*table))
    }

    fn is_database(&self, table: usize) -> bool {
        self.job.tables[table].description.connector == TableConnector::Jdbc
    }

    fn has_initial_rows(&self, table: usize) -> bool {
        self.analysis.tables[table].is_looked_up || self.is_database(table)
    }

    /// Whether the job sees changes of a table after it has started. A scan of a database does not.
    fn has_later_changes(&self, table: usize) -> bool {
        self.analysis.tables[table].is_looked_up || !self.is_database(table)
    }

    /// Returns the milliseconds from the start of a history to the end of its second period.
    pub fn time_to_window_end(&self) -> i64 {
        2 * self.period() - self.timeline.start.rem_euclid(self.period())
    }

    /// Records that the text of a query compares the columns named `column` with `operand`, a
    /// literal or another column. This fits the rows to a query that has no plan.
    pub fn guess_comparison(&mut self, column: &str, operand: &str) {
        self.analysis.guess_comparison(column, operand);
    }

    /// Returns the length of the job's windows or intervals in milliseconds.
    pub fn period(&self) -> i64 {
        self.timeline.period
    }

    /// Whether a query makes or reads a `VARIANT`.
    pub fn has_variants(&self) -> bool {
        self.analysis.has_variants
    }

    /// Whether all inserts compute a written column from no other input than event time.
    pub fn follows_event_time(&self, column: usize) -> bool {
        let Analysis { slots, outputs, .. } = &self.analysis;
        let mut read = outputs.iter().filter_map(|row| row.get(column)).flatten();
        read.all(|slot| slots.any(*slot, &|part| slots[part].is_event_time))
    }

    /// Whether each history has this event: the only row of a generator, which starts `VALUES`.
    pub fn requires(&self, event: &TableEvent) -> bool {
        self.limits[event.table] == Some(1)
    }

    /// Whether the job can read more than one row, apart from look-ups.
    pub fn streams_several_rows(&self) -> bool {
        let limits = self.streamed().map(|at| self.limits[at].unwrap_or(usize::MAX));
        limits.fold(0, usize::saturating_add) > 1
    }

    /// Whether all rows that the job scans exist before it starts.
    pub fn streams_only_databases(&self) -> bool {
        self.streamed().all(|at| self.is_database(at))
    }

    /// Returns the tables that are streamed; only one of those that read the same rows.
    fn streamed(&self) -> impl Iterator<Item = usize> {
        (0..self.job.tables.len()).filter(|table| {
            self.readers(*table).find(|reader| self.job.is_streamed(*reader)) == Some(*table)
        })
    }

    /// Returns the tables that read the same rows as `table`, including itself.
    pub fn readers(&self, table: usize) -> impl Iterator<Item = usize> {
        let uses = &self.analysis.tables;
        (0..uses.len()).filter(move |reader| {
            uses[*reader].is_scanned && uses[*reader].original == uses[table].original
        })
    }

    /// Draws a history: the initial rows, and then at most one event after each of the `gaps`,
    /// which are in milliseconds. A crowded history has few different values and many nulls.
    pub fn draw(
        &self,
        seed: u64,
        entities: u64,
        gaps: &[i64],
        is_crowded: bool,
    ) -> Vec<TableEvent> {
        let mut values = ValueSource::new(&self.analysis.slots, self.options.clone(), seed);
        values.is_crowded = is_crowded;
        let tables = Vec::from_iter(self.tables());
        let (mut events, mut time) = (Vec::new(), self.timeline.start);
        for table in tables.iter().copied() {
            if self.has_initial_rows(table) {
                for entity in 0..entities {
                    let event = self.event(&mut values, &events, table, entity, time);
                    let event = event.filter(|event| !event.deletes && values.chance(90));
                    events.extend(event.map(|event| TableEvent { is_initial: true, ..event }));
                }
            }
        }
        // A generator of a single row emits it at the start.
        for table in tables.iter().copied().filter(|at| self.limits[*at] == Some(1)) {
            events.extend(self.event(&mut values, &events, table, 0, time));
        }
        // Joins of several tables have few rows unless all entities exist from the beginning.
        let is_filled = tables.len() > 1 && values.chance(40);
        let has_key =
            |at: &usize| !self.job.tables[*at].key.is_empty() && !self.has_initial_rows(*at);
        for table in tables.iter().copied().filter(|at| is_filled && has_key(at)) {
            for entity in 0..entities.min(3) {
                time += gaps.iter().min().unwrap_or(&1);
                events.extend(self.event(&mut values, &events, table, entity, time));
            }
        }
        for gap in gaps {
            time += gap;
            let table = *values.random.pick(&tables);
            let entity = values.random.below(entities);
            if self.has_later_changes(table) {
                events.extend(self.event(&mut values, &events, table, entity, time));
            }
        }
        events
    }

    /// Draws the insert of an entity that no history has.
    pub fn stranger(&self, table: usize, time: i64) -> Option<TableEvent> {
        let mut values = ValueSource::new(&self.analysis.slots, self.options.clone(), 0);
        // The number lies beyond the few entities of a history, and differs between tables.
        let unused_entity = 70 + 5 * table as u64;
        let event = self.event(&mut values, &[], table, unused_entity, time)?;
        Some(TableEvent { id: vec![Value::Null], ..event })
    }

    /// Draws the insert of a row with the key of `event` in another shard, if the table has shards.
    pub fn duplicate_key(&self, event: &TableEvent) -> Option<TableEvent> {
        let table = &self.job.tables[event.table];
        let mut values = ValueSource::new(&self.analysis.slots, self.options.clone(), 0);
        let mut others = (0..ATTEMPTS as u64)
            .filter_map(|entity| self.event(&mut values, &[], event.table, entity, event.time));
        let mut duplicate = others.find(|other| {
            let mut shard = (0..event.row.len()).filter(|at| table.is_shard_column(*at));
            shard.any(|at| other.row[at] != event.row[at] && !table.key.contains(&at))
        })?;
        table.key.iter().for_each(|at| duplicate.row[*at] = event.row[*at].clone());
        Some(TableEvent { id: vec![Value::Null], ..duplicate })
    }

    /// Draws an event. Returns `None` if a generator has ended, or if it would repeat the key of a
    /// table without updates.
    fn event(
        &self,
        values: &mut ValueSource<'_>,
        earlier: &[TableEvent],
        table_index: usize,
        entity: u64,
        time: i64,
    ) -> Option<TableEvent> {
        let (table, uses) = (&self.job.tables[table_index], &self.analysis.tables);
        let earlier: Vec<&TableEvent> =
            earlier.iter().filter(|other| other.table == table_index).collect();
        if self.limits[table_index].is_some_and(|limit| earlier.len() >= limit) {
            return None;
        }
        let has_changes = table.encodes_changes();
        let draw = RowDraw {
            position: earlier.len(),
            time,
            period: self.period() as u64,
            entity,
            passes: values.chance(85),
            ..RowDraw::default()
        };
        let source = RowSource { table, usage: &uses[uses[table_index].original] };
        let mut row = source.row(values, draw, None);
        // Without a primary key, a changelog identifies a row by its entity, and in an append-only
        // table each row is new.
        let id = match table.key.is_empty() {
            true if has_changes => vec![Value::Int(entity as i64)],
            true => vec![Value::Int(earlier.len() as i64)],
            false => table.key.iter().map(|at| row[*at].clone()).collect(),
        };
        let old = earlier.iter().rfind(|other| other.id == id).filter(|other| !other.deletes);
        // Copy some values from another row or from the old version. This produces ties, and rows
        // that collide under one sink key.
        let other =
            (!earlier.is_empty() && values.chance(40)).then(|| values.random.pick(&earlier));
        if let Some(mut model) = other.or(old).map(|other| other.row.clone()) {
            table.key.iter().for_each(|at| model[*at] = row[*at].clone());
            row = source.row(values, draw, Some(&model));
        }
        // Sometimes keep the primary key but refer to another entity, so that an update moves the
        // row to another join key.
        if !table.key.is_empty() && values.chance(35) {
            let moved = RowDraw { entity: values.random.below(3), ..draw };
            let mut model = source.row(values, moved, None);
            table.key.iter().for_each(|at| model[*at] = row[*at].clone());
            row = source.row(values, moved, Some(&model));
        }
        // A row never moves to another database or table.
        if let Some(first) = earlier.iter().find(|other| other.id == id) {
            for at in (0..row.len()).filter(|at| table.is_shard_column(*at)) {
                row[at] = first.row[at].clone();
            }
        }
        let deletes = old.is_some() && values.chance(40);
        let event = TableEvent {
            table: table_index,
            id,
            row,
            deletes,
            time,
            is_initial: false,
            partition: None,
        };
        (has_changes || old.is_none()).then_some(event)
    }
}
