//! Computes the records that a script's inserts write, as input for the inserts that read those
//! tables.

use std::collections::BTreeSet;

use stormglass_api::component::{Outcome, Record};
use stormglass_api::ids::Root;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sim::time::{Instant, Span};
use stormglass_sql_formats::table::{Table, TableCodec};
use stormglass_sql_functions::cast;
use stormglass_sql_plan::{ChangelogMode, Script, TableConnector, TableDescription};

use crate::schedule::{InputStep, ScheduleDriver, StepRecord, visible_table};
use crate::with_reference;

/// Arrival of the rows that exist before a job starts.
const AT_START: Instant = Instant(1);

/// Runs the writers of a table without faults, and returns the records that `reader` gets: each
/// once, in order, at the time of the record that has caused it.
///
/// `records_of` returns the input of the writers. Arrivals count from `epoch`, the time since 1970.
pub fn written_records(
    script: &Script,
    reader: &TableDescription,
    records_of: &dyn Fn(&TableDescription) -> Vec<Record>,
    epoch: Span,
) -> Vec<Record> {
    let sinks = BTreeSet::from_iter(script.job.writers(&reader.storage).map(|insert| &insert.sink));
    let mut records = Vec::new();
    for writer in sinks.into_iter().filter_map(|sink| script.only(sink)) {
        let changes = published(&writer, records_of, epoch);
        records.extend(stored(script, &writer, reader, changes, epoch));
    }
    records.sort_by_key(|record| record.arrival);
    records
}

/// Runs a script with one sink without faults, and returns its distinct final rows.
pub fn final_rows(
    script: &Script,
    records_of: &dyn Fn(&TableDescription) -> Vec<Record>,
    epoch: Span,
) -> BTreeSet<Vec<Value>> {
    let table = final_table(script, &published(script, records_of, epoch));
    table.into_iter().filter(|(_, copies)| *copies > 0).map(|(row, _)| row).collect()
}

/// Adds up the changes of a script with one sink.
fn final_table(script: &Script, changes: &[(Instant, Vec<Value>)]) -> Vec<(Vec<Value>, i64)> {
    let mut key = Vec::new();
    if let Some(target) = script.job.inserts[0].target.map(|at| &script.job.tables[at]) {
        let written = target.written_columns();
        key.extend((0..written.len()).filter(|at| target.key.contains(&written[*at])));
    }
    let key = Some(&key[..]).filter(|key| !key.is_empty());
    visible_table(changes.iter().map(|(_, change)| change), key).into_iter().collect()
}

/// Runs a script with one sink, and returns the changes with their times. A failure ends them; the
/// run then reports it.
fn published(
    script: &Script,
    records_of: &dyn Fn(&TableDescription) -> Vec<Record>,
    epoch: Span,
) -> Vec<(Instant, Vec<Value>)> {
    let planned = script.plan("writer").map(|planned| with_reference(planned).build());
    let Ok(Ok(topology)) = planned else { return Vec::new() };
    let mut input = Vec::new();
    for table in script.sources() {
        input.extend((0..).zip(records_of(table)).map(|(offset, record)| StepRecord {
            table: table.name.clone(),
            position: Root(offset),
            record,
        }));
    }
    input.sort_by_key(|step| (step.record.arrival, !script.is_looked_up(&step.table)));
    let last = input.last().map_or(AT_START, |step| step.record.arrival);
    let clock = |arrival: Instant| (epoch + arrival.since(Instant::ZERO)).as_millis();
    let steps = input.into_iter().map(|read| {
        let arrival = read.record.arrival;
        (arrival, InputStep { clock: clock(arrival), records: vec![read], ..InputStep::default() })
    });
    let end = InputStep {
        clock: clock(last + script.processing_window().unwrap_or_default()),
        ended: script.job.tables.iter().map(|table| table.name.clone()).collect(),
        ..InputStep::default()
    };
    let (mut driver, mut changes) = (ScheduleDriver::without_audit(&script.job, &topology), vec![]);
    for (arrival, step) in steps.chain([(last, end)]) {
        let Ok(sinks) = driver.step(&step) else { break };
        changes.extend(sinks.into_values().flatten().map(|change| (arrival, change)));
    }
    changes
}

/// Converts the changes of `writer`, the part of `script` that writes one sink, to the records that
/// `reader` gets. A database and a table that is only looked up have the final rows from the start.
fn stored(
    script: &Script,
    writer: &Script,
    reader: &TableDescription,
    mut changes: Vec<(Instant, Vec<Value>)>,
    epoch: Span,
) -> Vec<Record> {
    let target = writer.job.inserts[0].target.map(|at| &writer.job.tables[at]);
    let Some((target, TableCodec(table))) = target.zip(script.codec(&reader.name)) else {
        return Vec::new();
    };
    if reader.connector == TableConnector::Jdbc || script.is_looked_up(&reader.name) {
        let rows = final_table(writer, &changes).into_iter();
        let copies = |(row, times): (Vec<Value>, i64)| {
            vec![
                (AT_START, [vec![RowKind::Insert.name().into()], row].concat());
                times.max(0) as usize
            ]
        };
        changes = rows.flat_map(copies).collect();
    }
    let record = |(at, change): (Instant, Vec<Value>)| {
        let (kind, values) = TableCodec(target).change(&change).ok()?;
        let record = match reader.connector.is_kafka() && target.writes_records() {
            true => target.write(kind, &values).ok()?,
            false if table.mode == ChangelogMode::Insert && !kind.adds() => return None,
            false => by_names(target, table, kind, &values).ok()?,
        };
        let now = (epoch + at.since(Instant::ZERO)).as_millis();
        let timestamp = record.producer_timestamp().unwrap_or(now);
        Some(record.with_timestamp(timestamp).arriving_at(at))
    };
    changes.into_iter().filter_map(record).collect()
}

/// Returns the record of a storage whose bytes are not simulated. Columns are matched by name.
fn by_names(writer: &Table, reader: &Table, kind: RowKind, values: &[Value]) -> Outcome<Record> {
    let mut row = vec![Value::Null; reader.columns.len()];
    for (from, value) in writer.written_columns().iter().map(|at| &writer.columns[*at]).zip(values)
    {
        let mut columns = reader.columns.iter().zip(&mut row);
        if let Some((to, cell)) = columns.find(|(to, _)| to.name.eq_ignore_ascii_case(&from.name))
            && cast::can_cast(from.ty, to.ty)
        {
            *cell = cast::cast(value, from.ty, to.ty).unwrap_or(Value::Null);
        }
    }
    reader.encode(kind, &row)
}
