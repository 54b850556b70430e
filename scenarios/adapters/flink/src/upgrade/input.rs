//! The input records that the old and the new job of an upgrade read.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::component::Record;
use stormglass_generated_rows::generate_topic;
use stormglass_generated_rows::user_data::UserData;
use stormglass_reference_sql::written_records;
use stormglass_sim::settings::SettingsError;
use stormglass_sim::time::{Instant, Span};
use stormglass_sql_formats::table::description::{TableConnector, TableDescription};
use stormglass_sql_plan::relation::{Operator, Relation};
use stormglass_sql_plan::{SCRIPT_EPOCH, Script};

/// The records of all tables, in order of arrival.
#[derive(Clone, Debug)]
pub struct UpgradeInput {
    /// Each record with its place, the storage location such as `kafka:orders`. Its arrival sets
    /// the wall clock.
    pub records: Vec<(String, Record)>,
    /// Number of records that arrive before the stop.
    pub stop: usize,
    /// Time since 1970 from which arrivals count.
    pub epoch: Span,
    /// The places whose records are those of a sample.
    pub sampled: BTreeSet<String>,
}

/// The records of a table's sample, in order of arrival.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GivenRecords {
    pub records: Vec<Record>,
    /// Time since 1970 from which their arrivals count; `None` if they have no recorded pace.
    pub epoch: Option<Span>,
}

pub(super) fn is_kafka(table: &TableDescription) -> bool {
    use TableConnector::{Kafka, Scenario, UpsertKafka};
    matches!(table.connector, Kafka | UpsertKafka | Scenario)
}

/// Returns the places that a table reads: one per topic.
pub(super) fn places(table: &TableDescription) -> Vec<String> {
    match table.option("topic").filter(|_| is_kafka(table)) {
        Some(topics) => topics.split(';').map(|topic| format!("kafka:{}", topic.trim())).collect(),
        None => vec![table.place.clone()],
    }
}

/// Replaces each table index in a relation by the entry of `tables` at that index.
fn renumber(relation: &mut Relation, tables: &[usize]) {
    if let Operator::Table(at) = &mut relation.operator {
        *at = tables[*at];
    }
    relation.inputs.iter_mut().for_each(|input| renumber(input, tables));
}

/// Returns a script with the queries of both, so that generated rows meet the demands of all.
fn combine(old: &Script, new: &Script) -> Script {
    let (mut combined, mut indices) = (old.clone(), Vec::new());
    for table in &new.job.tables {
        let (tables, description) = (&mut combined.job.tables, &table.description);
        let same = tables.iter().position(|other| {
            (&other.description.place, &other.description.columns, &other.computed, &other.key)
                == (&description.place, &description.columns, &table.computed, &table.key)
        });
        let index = same.unwrap_or(tables.len());
        if same.is_none() {
            tables.push(table.clone());
            tables[index].rename(format!("{} (new)", table.name));
        }
        let used = tables[index].used.iter().zip(&table.used).map(|(a, b)| *a || *b).collect();
        tables[index].watermark = tables[index].watermark.or(table.watermark);
        tables[index].set_used_columns(used);
        indices.push(index);
    }
    for mut insert in new.job.inserts.iter().cloned() {
        renumber(&mut insert.relation, &indices);
        insert.target = insert.target.map(|index| indices[index]);
        combined.job.inserts.push(insert);
    }
    combined
}

impl UpgradeInput {
    /// Keeps the pace of samples, and spreads all other records over the same time. A table whose
    /// `place` is not `given` gets about `count` generated records within the `facts`. The stop
    /// comes a little after the middle, inside a window of generated rows.
    ///
    /// # Errors
    /// As `stormglass_generated_rows::generate`.
    pub fn generate(
        [old, new]: [&Script; 2],
        given: &BTreeMap<String, GivenRecords>,
        facts: &[String],
        seed: u64,
        count: usize,
    ) -> Result<UpgradeInput, SettingsError> {
        let combined = combine(old, new);
        let data = UserData::of_facts(&combined.job, facts);
        // The input lasts eight windows. The limit of about a year prevents an overflow.
        let window = combined.processing_window().unwrap_or(Span::secs(1)).min(Span::secs(1 << 25));
        let epoch = given.values().filter_map(|given| given.epoch).min().unwrap_or(SCRIPT_EPOCH);
        let paced =
            |given: &GivenRecords, record: &Record| Some(record.arrival + (given.epoch? - epoch));
        // The rows of a database arrive first, and must not move the stop there.
        let sources = combined.sources();
        let is_stream = |place: &String| {
            sources
                .iter()
                .any(|table| table.place == *place && table.connector != TableConnector::Jdbc)
        };
        let streams = given.iter().filter(|(place, _)| is_stream(place)).map(|(_, given)| given);
        let mut arrivals =
            Vec::from_iter(streams.flat_map(|given| {
                given.records.iter().filter_map(move |record| paced(given, record))
            }));
        arrivals.sort();
        let total_nanos = arrivals.last().map_or(window.0 * 8, |last| last.nanos());
        let mut records: Vec<(String, Record)> = Vec::new();
        for table in combined.sources() {
            let mut places = places(table);
            places.retain(|place| records.iter().all(|(filled, _)| filled != place));
            let mut table_records = Vec::new();
            if let Some(given) = given.get(&table.place) {
                let is_initial = combined.is_looked_up(&table.name);
                table_records.extend(given.records.iter().map(|record| {
                    (record.clone(), is_initial.then_some(Instant::ZERO).or(paced(given, record)))
                }));
            } else {
                for row in generate_topic(&combined, table, &data, seed, count)? {
                    let record = Record::from_value(Instant::ZERO, row.value.as_deref());
                    let record = row.key.iter().fold(record, |record, key| record.with_key(key));
                    table_records.push((
                        record.with_timestamp(row.timestamp),
                        row.is_initial.then_some(Instant::ZERO),
                    ));
                }
            }
            let gap = total_nanos / table_records.len().max(1) as u64;
            for ((at, (record, arrival)), place) in
                (0..).zip(table_records).zip(places.iter().cycle())
            {
                let arrival = arrival.unwrap_or(Instant(gap * at + gap / 2));
                records.push((place.clone(), record.arriving_at(arrival)));
            }
        }
        records.sort_by_key(|(_, record)| record.arrival);
        let stop_time = arrivals
            .get(arrivals.len() * 55 / 100)
            .copied()
            .unwrap_or(Instant(total_nanos / 100 * 55));
        let stop = records.partition_point(|(_, record)| record.arrival < stop_time);
        Ok(UpgradeInput { records, stop, epoch, sampled: given.keys().cloned().collect() })
    }

    /// Returns an input without a stop in which each intermediate table, one that the script both
    /// writes and reads, holds the records that the script writes to it. Samples are kept.
    pub(super) fn with_written_tables(&self, script: &Script) -> UpgradeInput {
        let mut records = self.records.clone();
        for storage in &script.intermediate_storages {
            let reader = script.sources().into_iter().find(|table| table.storage == *storage);
            let Some(reader) = reader.filter(|reader| !self.sampled.contains(&reader.place)) else {
                continue;
            };
            let ([place], Some(_)) = (&places(reader)[..], script.job.writers(storage).next())
            else {
                continue;
            };
            let records_of = |table: &TableDescription| {
                let places = places(table);
                let table_records = records.iter().filter(|(place, _)| places.contains(place));
                table_records.map(|(_, record)| record.clone()).collect()
            };
            let written = written_records(script, reader, &records_of, self.epoch);
            records.retain(|(other, _)| other != place);
            records.extend(written.into_iter().map(|record| (place.clone(), record)));
            records.sort_by_key(|(_, record)| record.arrival);
        }
        UpgradeInput { stop: records.len(), records, sampled: self.sampled.clone(), ..*self }
    }

    /// Returns the number of records of a place before the stop.
    pub(super) fn position(&self, place: &str) -> usize {
        self.records[..self.stop].iter().filter(|(other, _)| other == place).count()
    }
}
