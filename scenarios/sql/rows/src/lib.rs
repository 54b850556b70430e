//! Generates input records for the tables of a SQL script.
//!
//! The rows are chosen to exercise the queries. Join keys match, about half of the rows pass the
//! filters, strings suit the casts and functions that read them, and times fill several windows.
//! Some values are null, some rows are out of order or late, and changelog tables get updates and
//! deletes. Some rows tie with the previous row in all sort keys.
//!
//! `analysis` finds the constraints that the queries put on columns and their parts (`slots`).
//! `values` generates values that meet them, within the options of `datagen` and `faker`, and
//! `patterns` generates strings for regular expressions. [`history`] generates the short change
//! histories that the hazard search uses; they respect the facts and samples in [`user_data`].
//!
//! An *entity* is the number of the thing that a row is about, such as a customer. Rows with the
//! same entity get the same keys in all tables.

use std::collections::BTreeMap;

use serde_json::Value as Json;
use stormglass_api::component::{Outcome, Record};
use stormglass_api::ids::Root;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sim::settings::SettingsError;
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::{TableConnector, TableDescription};
use stormglass_sql_functions::datetime::DAY;
use stormglass_sql_functions::dice::Dice;
use stormglass_sql_functions::environment::FixedEnvironment;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::create_table::datagen::{FieldOptions, generator_rows};
use stormglass_sql_plan::{SCRIPT_EPOCH, Script};

use crate::analysis::{Analysis, TableUse};
use crate::user_data::UserData;
use crate::user_data::fact::{TableFacts, physical_columns, pick};
use crate::values::{RowDraw, ValueSource};

mod analysis;
pub mod history;

mod patterns;
mod slots;
pub mod user_data;
mod values;

/// Event time of the first row, unless a filter asks for another: 2026-01-01 00:00:00.
const START: i64 = (SCRIPT_EPOCH.0 / 1_000_000) as i64;
/// Number of windows, or of bursts between the gaps of sessions, that the rows fill.
const PERIODS: i64 = 8;
/// Average number of rows of one entity in a table.
const ROWS_PER_ENTITY: usize = 3;
/// Number of rows that are drawn in search of one on which no expression fails.
const ATTEMPTS: usize = 20;
/// One in this many rows ties with the previous row.
const ROWS_PER_TIE: usize = 8;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GeneratedRecord {
    pub key: Option<Vec<u8>>,
    /// `None` is a tombstone.
    pub value: Option<Vec<u8>>,
    /// Kafka's timestamp, in milliseconds since 1970.
    pub timestamp: i64,
    /// Whether the record exists before the job starts, as those of a look-up table do.
    pub is_initial: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GeneratedTable {
    /// The table's `TableDescription::name`.
    pub table: String,
    pub records: Vec<GeneratedRecord>,
}

/// The event times of all tables.
#[derive(Clone, Copy, Debug)]
struct Timeline {
    start: i64,
    /// Length of one of the [`PERIODS`] in milliseconds.
    period: i64,
    /// Whether the second half of each period has no rows, so that sessions end.
    has_pauses: bool,
}

impl Timeline {
    /// Chooses the start and the period so that the rows suit the job's windows, time filters and
    /// scan ranges.
    fn of(analysis: &Analysis<'_>, tables: &[Table]) -> Timeline {
        let read = tables.iter().zip(&analysis.tables).filter(|(_, usage)| usage.is_scanned);
        let delays = read.clone().filter_map(|(table, _)| Some(table.description.watermark?.1));
        let window = analysis.window.max(analysis.session_gap.saturating_mul(3));
        let period = if window > 0 { window } else { analysis.interval.max(10_000) };
        // The watermark passes at least half of the periods.
        let period = period.max(delays.max().unwrap_or(0) * 2 / PERIODS).min(366 * DAY);
        let slots = &analysis.slots;
        let times = (0..slots.len()).filter(|slot| slots[*slot].is_event_time);
        let bounds = times.flat_map(|slot| &slots.demands(slot).candidates);
        let bounds = bounds.filter(|(_, ty)| ty.is_timestamp()).filter_map(|(at, _)| at.as_int());
        // Each row is in all later steps of a cumulative window, so the rows fill the last ones.
        let start = match analysis.cumulation {
            size if size > period * PERIODS => START - START % size + size - period * PERIODS,
            _ if analysis.compares_with_clock => START - period * PERIODS / 2,
            _ => START,
        };
        // If a filter compares event time with a constant, start two periods before the earliest
        // such constant.
        let start = bounds.min().map_or(start, |bound| bound - 2 * period);
        // Move the start so that most rows lie within the time ranges that the tables scan.
        let limits = |side: usize| {
            read.clone()
                .filter_map(move |(table, _)| table.description.scan_times()[side])
                .map(|time| time.clamp(0, 100 * START))
        };
        let (scan_starts, scan_ends) = (limits(0), limits(1));
        let start = scan_ends.map(|end| end - period * (PERIODS - 1)).fold(start, i64::min);
        let start = scan_starts.fold(start, i64::max);
        Timeline { start, period, has_pauses: analysis.session_gap > 0 }
    }

    /// Returns the event time of the row at `position` among `count` evenly spread rows.
    fn time(&self, position: usize, count: usize) -> i64 {
        let elapsed = (i128::from(self.period * PERIODS) * position as i128 / count as i128) as i64;
        self.start + elapsed - if self.has_pauses { elapsed % self.period / 2 } else { 0 }
    }
}

/// Generates about `count` records for each table that is read, in the table's format. The
/// result depends only on the script and the arguments. Event times rise in step with the
/// position, so all tables are to be fed over the same duration.
///
/// A table has fewer records if its options say so, or if its keys run out.
///
/// # Errors
/// If an option of `datagen` or `faker` is invalid, or a format cannot write a table's rows.
pub fn generate(
    script: &Script,
    seed: u64,
    count: usize,
) -> Result<Vec<GeneratedTable>, SettingsError> {
    generate_where(script, UserData::NONE, seed, count, &|_| true)
}

/// Generates the records of one table as [`generate`] does, within the facts of `data`. Records in
/// JSON also have the fields of the other tables with the same storage.
///
/// # Errors
/// As [`generate`].
pub fn generate_topic(
    script: &Script,
    table: &TableDescription,
    data: &UserData,
    seed: u64,
    count: usize,
) -> Result<Vec<GeneratedRecord>, SettingsError> {
    let has_same_storage = |other: &TableDescription| other.storage == table.storage;
    let mut tables = generate_where(script, data, seed, count, &has_same_storage)?;
    let table_index = tables.iter().position(|other| other.table == table.name);
    let mut records = table_index.map_or(Vec::new(), |at| tables.remove(at).records);
    for other in tables {
        let objects: Vec<Json> = other.records.iter().filter_map(parse).collect();
        for (record, extra_fields) in records.iter_mut().zip(objects.iter().cycle()) {
            if let Some(mut object) = parse(record)
                && add_fields(&mut object, extra_fields)
            {
                record.value = Some(object.to_string().into_bytes());
            }
        }
    }
    Ok(records)
}

/// Generates the records of the scanned tables that `is_wanted` accepts.
fn generate_where(
    script: &Script,
    data: &UserData,
    seed: u64,
    count: usize,
    is_wanted: &dyn Fn(&TableDescription) -> bool,
) -> Result<Vec<GeneratedTable>, SettingsError> {
    let tables = &script.job.tables;
    let analysis = Analysis::of(&script.job);
    let options = read_options(tables, &analysis)?;
    let mut values = ValueSource::new(&analysis.slots, options, seed);
    let timeline = Timeline::of(&analysis, tables);
    let mut generated = Vec::new();
    for (table, usage) in tables.iter().zip(&analysis.tables) {
        if !usage.is_scanned || !is_wanted(&table.description) {
            continue;
        }
        let at = usage.original;
        values.random = Dice::new(seed, &[1, at as u64]);
        let mut writer = TableWriter {
            table,
            usage: &analysis.tables[at],
            facts: data.facts(at),
            identified: BTreeMap::new(),
            values: &mut values,
            timeline,
            count: generator_rows(&table.description)?.map_or(count, |rows| rows.min(count)),
            entities: count.div_ceil(ROWS_PER_ENTITY),
            is_static: usage.is_looked_up,
            has_joined_key: table.description.key.iter().any(|column| {
                usage.slots[*column].is_some_and(|slot| analysis.slots.demands(slot).is_identifier)
            }),
            records: Vec::new(),
        };
        let name = table.description.name.clone();
        writer.write_all().map_err(|why| {
            let message = format!("rows for `{name}` cannot be generated: {why}");
            let help = "give the table a file with its records";
            SettingsError::new(table.description.location.clone(), message, help)
        })?;
        generated.push(GeneratedTable { table: name, records: writer.records });
    }
    Ok(generated)
}

/// Reads the options of each slot that belongs to a `datagen` or `faker` table.
fn read_options(
    tables: &[Table],
    analysis: &Analysis<'_>,
) -> Result<Vec<Option<FieldOptions>>, SettingsError> {
    let mut options = vec![None; analysis.slots.len()];
    for (table, usage) in tables.iter().zip(&analysis.tables) {
        if !usage.is_scanned || table.description.connector != TableConnector::Generator {
            continue;
        }
        let mut pending: Vec<(usize, bool)> =
            usage.slots.iter().flatten().map(|slot| (*slot, true)).collect();
        while let Some((at, is_declared)) = pending.pop() {
            let slot = &analysis.slots[at];
            let field = match is_declared {
                true => FieldOptions::read(&table.description, &slot.path, slot.ty)?,
                false => FieldOptions::default(),
            };
            options[at] = Some(field);
            pending.extend(slot.parts.iter().map(|(_, part)| (*part, slot.ty.is_nested())));
        }
    }
    Ok(options)
}

/// Generates and encodes the records of one table.
struct TableWriter<'a, 'b> {
    table: &'a Table,
    usage: &'a TableUse<'a>,
    facts: &'a TableFacts,
    /// The stored values of each row, by the number of a stated identifier and its values.
    identified: BTreeMap<(usize, Vec<Value>), Vec<Value>>,
    values: &'a mut ValueSource<'b>,
    timeline: Timeline,
    count: usize,
    /// Number of entities, which is the same for all tables.
    entities: usize,
    /// Whether all rows exist before the job starts, and never change.
    is_static: bool,
    has_joined_key: bool,
    records: Vec<GeneratedRecord>,
}

impl TableWriter<'_, '_> {
    fn write_all(&mut self) -> Outcome {
        let description = &self.table.description;
        let is_generator = description.connector == TableConnector::Generator;
        let has_changes = self.table.encodes_changes() && !self.is_static;
        let has_key = !description.key.is_empty();
        // The rows that exist, by key or else by entity.
        let mut live: BTreeMap<Vec<Value>, Vec<Value>> = BTreeMap::new();
        let mut last_key = Vec::new();
        for position in 0..self.count {
            let entity = if self.is_static && !is_generator {
                // One row for each entity, except for some that a look-up does not find.
                let is_missing =
                    position >= self.entities || position > 0 && self.values.chance(10);
                if is_missing && !self.usage.needs_all_keys {
                    continue;
                }
                position as u64
            } else if has_changes || !has_key || self.has_joined_key && !is_generator {
                self.entity(position)
            } else {
                position as u64
            };
            let time = self.timeline.time(position, self.count);
            let time = time - if has_changes || is_generator { 0 } else { self.disorder() };
            let passes = self.values.chance(50);
            let period = self.timeline.period as u64;
            let draw = RowDraw { position, time, period, entity, passes, ..RowDraw::default() };
            let source = RowSource { table: self.table, usage: self.usage };
            let mut row = source.row(self.values, draw, None);
            let key = match has_key {
                true => description.key.iter().map(|at| row[*at].clone()).collect(),
                false => vec![Value::Int(entity as i64)],
            };
            let ties = (position + 1) % ROWS_PER_TIE == 0 && !self.is_static;
            // The rival is the previous row, whose sort keys this row copies. An update must not
            // tie with its own old row, because it might then change nothing.
            let rival = live.get(&last_key).filter(|_| ties && !(has_changes && key == last_key));
            source.tie(self.values, &mut row, rival);
            // A new key is inserted. An existing key is deleted or updated in a changelog, and
            // skipped in any other table.
            match live.get(&key).filter(|_| has_changes || has_key && !is_generator) {
                None if !self.keep_identifiers(&mut row, draw) => continue,
                None => self.write(&[self.table.encode(RowKind::Insert, &row)?], time),
                Some(_) if !has_changes => continue,
                Some(old) if self.values.chance(20) && self.facts.never_deleted.is_none() => {
                    self.write(&[self.table.encode(RowKind::Delete, old)?], time);
                    live.remove(&key);
                    continue;
                }
                Some(old) => {
                    row = source.row(self.values, draw, Some(old));
                    source.tie(self.values, &mut row, rival);
                    if !self.keep_identifiers(&mut row, draw) {
                        continue;
                    }
                    self.write(&self.table.encode_update(Some(old), &row)?, time);
                }
            }
            last_key.clone_from(&key);
            live.insert(key, row);
        }
        Ok(())
    }

    /// Draws other values for the stated identifiers of a row that repeats one, apart from its
    /// primary key. Returns whether the row now keeps to the facts.
    fn keep_identifiers(&mut self, row: &mut [Value], draw: RowDraw) -> bool {
        let (source, facts) = (RowSource { table: self.table, usage: self.usage }, self.facts);
        if facts.identifiers.is_empty() {
            return true;
        }
        let stored = physical_columns(self.table);
        for attempt in 1..=ATTEMPTS {
            let identifiers = Vec::from_iter(
                facts.identifiers.iter().map(|identifier| pick(row, &identifier.0)).enumerate(),
            );
            let values = pick(row, &stored);
            let is_taken =
                |id: &&(usize, _)| self.identified.get(id).is_some_and(|known| *known != values);
            let Some((taken, _)) = identifiers.iter().find(is_taken) else {
                self.identified.extend(identifiers.into_iter().map(|id| (id, values.clone())));
                return true;
            };
            let entity = (attempt * self.count + draw.position) as u64;
            for at in facts.identifiers[*taken].0.iter().filter(|at| !self.table.key.contains(at)) {
                let Some(slot) = self.usage.slots[*at] else { continue };
                row[*at] = self.values.draw(slot, RowDraw { entity, is_key: true, ..draw });
            }
            if source.compute(row).is_err() {
                break;
            }
        }
        false
    }

    /// Draws an entity. Most appear at about the same time in all tables; a few are always active.
    fn entity(&mut self, position: usize) -> u64 {
        if self.values.chance(8) {
            return self.values.random.below(4);
        }
        let current = (position * self.entities / self.count) as u64;
        (current + 1).saturating_sub(self.values.random.below(6))
    }

    /// Draws the number of milliseconds by which a row is out of order. About 2% of the rows exceed
    /// the watermark delay, unless a stated fact limits their lateness.
    fn disorder(&mut self) -> i64 {
        let Some((_, delay)) = self.table.description.watermark else { return 0 };
        let behind = match self.values.random.below(100) {
            0..2 => delay + self.timeline.period,
            2..25 if delay > 0 => self.values.random.below(delay as u64) as i64,
            _ => 0,
        };
        self.facts.lateness.as_ref().map_or(behind, |(stated, _)| behind.min(*stated))
    }

    fn write(&mut self, records: &[Record], timestamp: i64) {
        self.records.extend(records.iter().map(|record| GeneratedRecord {
            key: record.key().map(<[u8]>::to_vec),
            value: record.value().map(<[u8]>::to_vec),
            timestamp: Some(record.timestamp()).filter(|time| *time != 0).unwrap_or(timestamp),
            is_initial: self.is_static,
        }));
    }
}

/// Draws single rows of one table.
struct RowSource<'a> {
    table: &'a Table,
    usage: &'a TableUse<'a>,
}

impl RowSource<'_> {
    /// Draws a row with all declared columns. An update keeps the key, the shard and some values of
    /// `old`.
    fn row(
        &self,
        values: &mut ValueSource<'_>,
        draw: RowDraw,
        old: Option<&[Value]>,
    ) -> Vec<Value> {
        let mut row = Vec::new();
        for attempt in 0..ATTEMPTS {
            // All values that pass the filters may make the row fail, so the second half of the
            // attempts ignores the filters.
            let draw = RowDraw { passes: draw.passes && attempt < ATTEMPTS / 2, ..draw };
            row.clear();
            for (at, slot) in self.usage.slots.iter().enumerate() {
                let is_key = self.table.description.key.contains(&at);
                let is_shard = self.table.is_shard_column(at);
                row.push(match (*slot, old) {
                    (None, _) => Value::Null,
                    (Some(_), Some(old)) if is_key || is_shard => old[at].clone(),
                    (Some(slot), _) if is_shard => {
                        values.shard(slot, draw, self.table.shard_pattern(at))
                    }
                    (Some(slot), Some(old)) if values.keeps(slot) => old[at].clone(),
                    // The last attempt avoids nulls: nearly every row of a wide table has one,
                    // which CSV cannot read.
                    (Some(slot), _) if attempt + 1 == ATTEMPTS => {
                        let mut drawn =
                            (0..ATTEMPTS).map(|_| values.draw(slot, RowDraw { is_key, ..draw }));
                        drawn.find(|value| *value != Value::Null).unwrap_or(Value::Null)
                    }
                    (Some(slot), _) => values.draw(slot, RowDraw { is_key, ..draw }),
                });
            }
            if self.compute(&mut row).is_ok() {
                break;
            }
        }
        row
    }

    /// Gives a row the sort keys of its rival, except for its primary key and its shard.
    fn tie(&self, values: &ValueSource<'_>, row: &mut Vec<Value>, rival: Option<&Vec<Value>>) {
        let Some(rival) = rival else { return };
        let mut tied = row.clone();
        for (at, slot) in self.usage.slots.iter().enumerate() {
            let is_fixed =
                self.table.description.key.contains(&at) || self.table.is_shard_column(at);
            if !is_fixed && slot.is_some_and(|slot| values.can_tie(slot)) {
                tied[at] = rival[at].clone();
            }
        }
        if tied != *row && self.compute(&mut tied).is_ok() {
            *row = tied;
        }
    }

    /// Fills the computed columns. Fails if the format cannot read the row back, as CSV cannot read
    /// a null number, or if an expression fails that follows a scan of the table.
    fn compute(&self, row: &mut [Value]) -> Outcome {
        for (at, computed) in self.table.computed.iter().enumerate() {
            if let Some(computed) = computed.as_ref().filter(|expr| expr.is_deterministic()) {
                row[at] = computed.eval(row)?;
            }
        }
        let record = self.table.encode(RowKind::Insert, row)?;
        self.table.decode(&record, Root(0), &FixedEnvironment, &mut Vec::new())?;
        self.usage.steps.iter().try_for_each(|steps| try_steps(steps, row.to_vec()))
    }
}

fn parse(record: &GeneratedRecord) -> Option<Json> {
    serde_json::from_slice(record.value.as_ref()?).ok()
}

/// Adds the fields that an object lacks, at any depth. Returns whether there were any.
fn add_fields(object: &mut Json, more: &Json) -> bool {
    let (Json::Object(object), Json::Object(more)) = (object, more) else { return false };
    let mut is_changed = false;
    for (name, value) in more {
        is_changed |= match object.get_mut(name) {
            Some(existing) => add_fields(existing, value),
            None => object.insert(name.clone(), value.clone()).is_none(),
        };
    }
    is_changed
}

/// Evaluates steps up to the first that emits other than one row, or that needs a running job.
fn try_steps(steps: &[&Step], mut row: Vec<Value>) -> Outcome {
    for step in steps {
        match step {
            Step::Filter(condition) if condition.is_deterministic() && condition.holds(&row)? => {}
            Step::Project(exprs) | Step::Extend(exprs)
                if exprs.iter().all(|expr| expr.is_deterministic()) =>
            {
                let values =
                    exprs.iter().map(|expr| expr.eval(&row)).collect::<Result<Vec<_>, _>>()?;
                if let Step::Project(_) = step {
                    row.clear();
                }
                row.extend(values);
            }
            _ => break,
        }
    }
    Ok(())
}
