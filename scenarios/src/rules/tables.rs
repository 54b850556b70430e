//! The sinks and the input of a job as tables, which rules and queries read.

use std::sync::Arc;

use stormglass_api::component::Record;
use stormglass_api::ids::{Partition, Root};
use stormglass_api::log::InputLog;
use stormglass_api::test_driver::TopologyHarness;
use stormglass_api::topology::{Component, Topology};
use stormglass_api::value::{Value, fingerprint};
use stormglass_format::host::Hosting;
use stormglass_format::scenario::Scenario;
use stormglass_inputs::rows::{PublishedRow, RowField, from_json};
use stormglass_reference_sql::StaticTable;
use stormglass_reference_sql::table_input::TableInput;
use stormglass_runner::panics;
use stormglass_sim::time::Instant;
use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::cast::format_value;
use stormglass_sql_plan::ChangelogMode;

use crate::outcome::rows::{SinkRows, VisibleChange};

/// Returns the table that the changes of a sink add up to. Fields that a row lacks are null.
pub fn of_sink(sink: &SinkRows) -> StaticTable {
    of_rows(&sink.sink, &sink.fields, &sink.table())
}

/// Returns a table of rows in which the members of JSON objects are columns.
pub fn of_json_rows(name: &str, rows: impl IntoIterator<Item = PublishedRow>) -> StaticTable {
    let rows = Vec::from_iter(rows.into_iter().map(|row| row.with_json_members()));
    of_rows(name, &RowField::union(&rows), &rows)
}

fn of_rows(name: &str, fields: &[RowField], rows: &[PublishedRow]) -> StaticTable {
    let (columns, types) =
        fields.iter().map(|field| (field.name.clone(), field.sql_type.clone())).unzip();
    let fields: Arc<[RowField]> = fields.into();
    let rows = rows.iter().map(|row| row.with_fields(&fields).values.to_vec()).collect();
    StaticTable { name: name.into(), columns, types, rows }
}

/// The table of a sink, as its readers see it over time.
pub(super) struct GrowingTable {
    all: Vec<VisibleChange>,
    /// The changes so far. Its fields have the types of all rows.
    seen: SinkRows,
}

impl GrowingTable {
    pub(super) fn new(sink: &SinkRows) -> GrowingTable {
        let mut seen = sink.with_json_members();
        let all = std::mem::take(&mut seen.changes);
        let rows = Vec::from_iter(all.iter().map(|change| change.row.clone()));
        let types = of_rows(&seen.sink, &seen.fields, &rows).known_types();
        for (field, ty) in seen.fields.iter_mut().zip(types) {
            field.sql_type = ty;
        }
        seen.read_back = None;
        GrowingTable { all, seen }
    }

    pub(super) fn name(&self) -> &str {
        &self.seen.sink
    }

    pub(super) fn has_types(&self) -> bool {
        !self.all.is_empty() || self.seen.fields.iter().any(|field| field.sql_type.is_some())
    }

    /// Applies the changes up to an instant. Returns whether there were any.
    pub(super) fn advance(&mut self, until: Instant) -> bool {
        let known = self.seen.changes.len();
        let due = self.all[known..].iter().take_while(|change| change.at <= until);
        self.seen.changes.extend(due.cloned());
        self.seen.changes.len() > known
    }

    pub(super) fn visible(&self) -> StaticTable {
        of_sink(&self.seen)
    }
}

/// Returns a table for each input of a job. Those that `is_needed` refuses have no rows.
///
/// A script's table has its final rows. A spout has its tuples, and the topic of a jar its values.
pub fn of_input(
    scenario: &Scenario,
    topology: &Topology,
    log: &InputLog,
    is_needed: &dyn Fn(&str) -> bool,
) -> Vec<StaticTable> {
    let script = scenario.origin.script().map(|parsed| parsed.script());
    let table = |spout: &Component| {
        let is_jar = scenario.hosting() == Hosting::Job;
        let topic = topology.topic_name(Partition(spout.partitions.start));
        let name = if is_jar { topic } else { &spout.name };
        let records = if is_needed(name) { records_of(spout, log) } else { Vec::new() };
        match script.and_then(|script| script.codec(name)) {
            _ if is_jar => of_json_rows(name, records.iter().map(|(_, record)| json_row(record))),
            Some(codec) => of_script_table(codec.0, spout, &records),
            None => of_spout(topology, spout, &records),
        }
    };
    topology.spouts().filter(|spout| !spout.is_external).map(table).collect()
}

/// Returns the records of a spout in the order of their arrival.
fn records_of(spout: &Component, log: &InputLog) -> Vec<(Root, Record)> {
    let mut records = Vec::new();
    let numbered = (0..).zip(log.partitions.iter());
    for (number, partition) in numbered.filter(|(number, _)| spout.partitions.contains(number)) {
        let roots = (0..).map(|offset| Root::new(Partition(number), offset));
        records.extend(roots.zip(partition.records()));
    }
    records.sort_by_key(|(_, record)| record.arrival);
    records
}

fn json_row(record: &Record) -> PublishedRow {
    let cell = |bytes: Option<&[u8]>| {
        let Some(text) = bytes.map(String::from_utf8_lossy) else { return Value::Null };
        serde_json::from_str(&text).map_or_else(|_| (*text).into(), |json| from_json(&json))
    };
    let values = [cell(record.key()), cell(record.value())].into();
    PublishedRow { values, fields: RowField::of_records().into() }
}

/// A record that the spout cannot read has no tuple; the run reports it.
fn of_spout(topology: &Topology, spout: &Component, records: &[(Root, Record)]) -> StaticTable {
    let stream = &spout.streams[spout.default_stream.map_or(0, |stream| stream.0.into())];
    let mut harness = TopologyHarness::new(topology);
    let mut rows = Vec::new();
    for (root, record) in records {
        let read = panics::catch(|| harness.read(&spout.name, *root, record));
        let Ok(Ok((_, tuples))) = read else { continue };
        let own = tuples.into_iter().filter(|tuple| stream.name == tuple.stream);
        rows.extend(own.map(|tuple| tuple.values));
    }
    let columns = stream.fields.0.iter().map(ToString::to_string).collect();
    StaticTable { name: spout.name.to_string(), columns, types: Vec::new(), rows }
}

fn of_script_table(table: &Table, spout: &Component, records: &[(Root, Record)]) -> StaticTable {
    let columns =
        table.columns.iter().map(|column| (column.name.clone(), Some(column.ty.to_string())));
    let fields = RowField::from_columns(columns);
    let shared_fields: Arc<[RowField]> = fields[..].into();
    let mut input = TableInput::default();
    for (root, record) in records {
        // The run reports a record that does not fit.
        _ = input.push_record(table, record, spout.position_of(*root), None);
    }
    let is_keyed = table.mode != ChangelogMode::Insert && !table.key.is_empty();
    let mut changes = Vec::new();
    for mut change in input.changes {
        let key = Vec::from_iter(table.key.iter().map(|at| change.row[*at].clone()));
        for (value, column) in change.row.iter_mut().zip(&table.columns) {
            format_value(value, column.ty);
        }
        let row = PublishedRow { values: change.row.into(), fields: Arc::clone(&shared_fields) };
        let key = is_keyed.then(|| fingerprint(&key));
        changes.push(VisibleChange { at: Instant::ZERO, kind: change.kind, key, row });
    }
    of_sink(&SinkRows { sink: table.name.clone(), fields, changes, ..SinkRows::default() })
}
