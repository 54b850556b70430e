//! Records for the tables of a script: generated ones, and those from files.

use stormglass_api::component::{Record, Spout};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{InputSettings, Scenario, ScenarioScript};
use stormglass_generated_rows::generate_topic;
use stormglass_generated_rows::user_data::UserData;
use stormglass_sim::time::Instant;
use stormglass_sql_plan::{SCRIPT_EPOCH, TableCodec, TableConnector, TableDescription, is_hidden};

use super::irregularities::Arrivals;
use super::sample::{Sample, has_plain_rows};
use super::stored;
use crate::file::Loader;

/// A table of a script, for which a topic is filled.
#[derive(Clone, Copy)]
pub(crate) struct TopicTable<'a> {
    pub(super) script: &'a ScenarioScript,
    pub(super) table: &'a TableDescription,
    facts: &'a [String],
    stored_rows: Option<&'a str>,
}

impl<'a> TopicTable<'a> {
    /// Returns the table that reads the topic whose settings are under `key`.
    pub(super) fn at(scenario: &'a Scenario, key: &str) -> Option<Self> {
        let script = scenario.origin.script()?;
        let facts = &scenario.topology.facts;
        let stored_rows = scenario.stored_rows.as_deref();
        Some(TopicTable { script, table: script.table_at(key)?, facts, stored_rows })
    }

    /// Returns the stored rows of the table, or else generates them.
    pub(super) fn rows(
        self,
        input: &InputSettings,
        count: usize,
        seed: u64,
        loader: &Loader<'_>,
    ) -> Result<Vec<Record>, Diagnostic> {
        let stored = self.stored_rows.map(|file| stored::read(self, file, loader)).transpose()?;
        match stored {
            Some(records) if !records.is_empty() => Ok(records),
            _ => self.generate(input, count, seed),
        }
    }

    /// Generates the records. They are spread over the arrivals of `count` records, so that event
    /// time advances in step in all tables.
    fn generate(
        self,
        input: &InputSettings,
        count: usize,
        seed: u64,
    ) -> Result<Vec<Record>, Diagnostic> {
        let script = self.script.script();
        let data = UserData::of_facts(&script.job, self.facts);
        let rows = generate_topic(script, self.table, &data, seed, count);
        let rows = rows.map_err(|error| self.script.locate(error))?;
        let mut arrivals = Arrivals::new(input.rate, input.burst, seed);
        let arrivals: Vec<u64> = (0..count).map(|_| arrivals.next()).collect();
        let initial = rows.iter().take_while(|row| row.is_initial).count();
        let records = rows.iter().enumerate().map(|(index, row)| {
            // The rows after the initial ones are spread evenly over the `count` arrival times.
            let arrival_index =
                index.checked_sub(initial).map(|index| index * count / (rows.len() - initial));
            // Initial rows arrive after 1 ns, because `distribute` takes 0 for no arrival time.
            let arrival = Instant(arrival_index.map_or(1, |arrival_index| arrivals[arrival_index]));
            let record = Record::from_value(arrival, row.value.as_deref());
            row.key
                .iter()
                .fold(record.with_timestamp(row.timestamp), |record, key| record.with_key(key))
        });
        Ok(records.collect())
    }

    pub(super) fn codec(self) -> Option<TableCodec<'a>> {
        self.script.script().codec(&self.table.name)
    }

    pub(super) fn has_files(self) -> bool {
        self.table.connector == TableConnector::Filesystem
    }

    /// Reads the files at or below a `path` in the folder of the table, sorted by name.
    pub(super) fn read_files(
        self,
        folder: &str,
        path: &str,
        readers: &[&dyn Spout],
        loader: &Loader<'_>,
    ) -> Result<Vec<Record>, Diagnostic> {
        let (name, mut records) = (format!("{folder}{path}"), Vec::new());
        let error = |why: String| Diagnostic::new("", why);
        let file = loader(&name).map_err(error)?;
        if let Some(entries) = &file.entries {
            for entry in entries.iter().filter(|entry| !is_hidden(entry)) {
                records.extend(self.read_files(
                    folder,
                    &format!("{path}/{entry}"),
                    readers,
                    loader,
                )?);
            }
        } else if let Some(codec) = self.codec() {
            let text = Sample { name: &name, is_csv: false, table: Some(self.table), loader }
                .text(file)?;
            records = codec.0.file_records(path.trim_start_matches('/'), &text);
            for (number, record) in (1..).zip(&records) {
                let checked = readers.iter().try_for_each(|spout| spout.check_record(record));
                checked.map_err(|why| error(format!("row {number} of `{name}`: {why}")))?;
            }
        }
        Ok(records)
    }

    /// Returns a function that turns a line of a file into a record. It splits a whole row in JSON
    /// into key and value, and moves the values of metadata columns to the record. If the line
    /// already has a key or a timestamp, that takes precedence.
    pub(super) fn line_reader(
        self,
        file: &str,
    ) -> impl Fn(Record) -> Result<Record, String> + use<'a> {
        let has_plain_rows = has_plain_rows(file);
        let codec = self.codec();
        move |line| {
            let Some(codec) = codec else { return Ok(line) };
            let mut record = match line.key() {
                key if has_plain_rows => {
                    let record = codec.read_row(line.arrival, &line.text).map_err(|why| why.0)?;
                    key.into_iter().fold(record, |record, key| record.with_key(key))
                }
                Some(key) => codec.read_value(line.arrival, &line.text).with_key(key),
                None => codec.read_line(line.arrival, &line.text).map_err(|why| why.0)?,
            };
            if let Some(timestamp) = line.producer_timestamp() {
                record = record.with_timestamp(timestamp);
            }
            let headers = line.headers().iter();
            Ok(headers.fold(record, |record, (name, value)| record.with_header(name, value)))
        }
    }
}

/// Gives a record without a timestamp its arrival time, on the script's wall clock.
pub(super) fn stamped(record: Record, arrival: Instant) -> Record {
    match record.producer_timestamp() {
        Some(_) => record,
        None => record.with_timestamp((SCRIPT_EPOCH + arrival.since(Instant::ZERO)).as_millis()),
    }
}
