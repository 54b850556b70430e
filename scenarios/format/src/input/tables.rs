//! Records for the tables of a script: generated ones, and those from files.

use std::collections::BTreeMap;

use stormglass_engine::api::component::Record;
use stormglass_engine::api::csv::CsvFields;
use stormglass_sim::time::{Instant, Span};
use stormglass_sql::{ColumnOrigin, TableDescription};

use super::irregularities::Arrivals;
use crate::problem::Diagnostic;
use crate::scenario::{InputSettings, ScenarioScript};

/// Time in which a job starts and loads the tables that it looks up.
const LOOKUP_LOAD_TIME: Span = Span::secs(1);

/// A table of a script, for which a topic is filled.
#[derive(Clone, Copy)]
pub(super) struct TopicTable<'a> {
    pub(super) script: &'a ScenarioScript,
    pub(super) table: &'a TableDescription,
}

impl<'a> TopicTable<'a> {
    /// Returns the earliest arrival of a stream's records, if the job must load tables for its
    /// look-ups first.
    pub(super) fn start(self) -> Option<Instant> {
        let script = self.script.script();
        let has_lookups = script.sources().iter().any(|table| script.is_looked_up(&table.name));
        let waits = has_lookups && !script.is_looked_up(&self.table.name);
        waits.then_some(Instant(LOOKUP_LOAD_TIME.as_nanos()))
    }

    /// Generates the records. They are spread over the arrivals of `count` records, so that event
    /// time advances in step in all tables.
    pub(super) fn generate(
        self,
        input: &InputSettings,
        count: usize,
        seed: u64,
    ) -> Result<Vec<Record>, Diagnostic> {
        let rows = self.script.script().generate_topic(self.table, seed, count);
        let rows = rows.map_err(|error| self.script.locate(error))?;
        let mut arrivals = Arrivals::new(input.rate, input.burst, seed);
        let arrivals: Vec<u64> = (0..count).map(|_| arrivals.next()).collect();
        let initial = rows.iter().take_while(|row| row.is_initial).count();
        let records = rows.iter().enumerate().map(|(at, row)| {
            let slot = at.checked_sub(initial).map(|at| at * count / (rows.len() - initial));
            let arrival = Instant(slot.map_or(1, |slot| arrivals[slot]));
            let record = Record::from_value(arrival, row.value.as_deref());
            row.key.iter().fold(record.with_timestamp(row.timestamp), |of, key| of.with_key(key))
        });
        Ok(records.collect())
    }

    /// Returns a function that splits a whole row in JSON into key and value, if the table has a
    /// format for keys. A record that has a key already stays as it is.
    pub(super) fn key_splitter(self) -> impl Fn(Record) -> Result<Record, String> + 'a {
        let codec = self.script.script().codec(&self.table.name);
        let codec = codec.filter(|_| self.table.key_format.is_some());
        move |line| {
            let Some(codec) = codec.as_ref().filter(|_| line.key().is_none()) else {
                return Ok(line);
            };
            let mut record = codec.read_line(line.arrival, &line.text).map_err(|why| why.0)?;
            if line.timestamp() != 0 {
                record = record.with_timestamp(line.timestamp());
            }
            let headers = line.headers().iter();
            Ok(headers.fold(record, |record, (name, value)| record.with_header(name, value)))
        }
    }

    /// Returns the physical columns, if the table needs the rows of a CSV file as JSON objects.
    pub(super) fn json_columns(self) -> Option<Vec<String>> {
        let TableDescription { columns, format, key_format, .. } = self.table;
        let is_json = key_format.is_some() || format.as_ref().is_some_and(|of| of.name == "json");
        let physical = columns.iter().filter(|column| column.origin == ColumnOrigin::Physical);
        is_json.then(|| physical.map(|column| column.name.clone()).collect())
    }
}

/// Returns a row of comma-separated values as a JSON object. The format converts the strings.
pub(super) fn json_object(columns: &[String], row: &str) -> String {
    let fields: BTreeMap<_, _> = columns.iter().zip(CsvFields::new(row)).collect();
    serde_json::to_string(&fields).unwrap_or_default()
}
