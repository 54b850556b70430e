//! The records that both jobs of an upgrade read.

use std::collections::BTreeMap;

use stormglass_api::component::Record;
use stormglass_generated_rows::generate_topic;
use stormglass_sim::settings::SettingsError;
use stormglass_sim::time::{Instant, Span};
use stormglass_sql::Script;
use stormglass_sql::relation::{Operator, Relation};
use stormglass_sql_formats::table::description::{TableConnector, TableDescription};

/// The records of all tables, in order of arrival.
#[derive(Clone, Debug, Default)]
pub struct UpgradeInput {
    /// Each record with its place, such as `kafka:orders`. Its arrival sets the wall clock.
    pub records: Vec<(String, Record)>,
    /// Number of records that arrive before the stop.
    pub stop: usize,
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

fn renumber(relation: &mut Relation, tables: &[usize]) {
    if let Operator::Table(at) = &mut relation.operator {
        *at = tables[*at];
    }
    relation.inputs.iter_mut().for_each(|input| renumber(input, tables));
}

/// Returns a script with the queries of both, so that generated rows meet the demands of all.
fn combine(old: &Script, new: &Script) -> Script {
    let (mut both, mut indices) = (old.clone(), Vec::new());
    for table in &new.job.tables {
        let (tables, own) = (&mut both.job.tables, &table.description);
        let same = tables.iter().position(|other| {
            (&other.description.place, &other.description.columns, &other.computed, &other.key)
                == (&own.place, &own.columns, &table.computed, &table.key)
        });
        let at = same.unwrap_or(tables.len());
        if same.is_none() {
            tables.push(table.clone());
            tables[at].rename(format!("{} (new)", table.name));
        }
        let used = tables[at].used.iter().zip(&table.used).map(|(a, b)| *a || *b).collect();
        tables[at].watermark = tables[at].watermark.or(table.watermark);
        tables[at].set_used_columns(used);
        indices.push(at);
    }
    for mut insert in new.job.inserts.iter().cloned() {
        renumber(&mut insert.relation, &indices);
        insert.target = insert.target.map(|at| indices[at]);
        both.job.inserts.push(insert);
    }
    both
}

impl UpgradeInput {
    /// Spreads the records of all tables over the same time. A table whose `place` is not `given`
    /// gets about `count` generated records. The stop comes a little after the middle, inside a
    /// window of generated rows.
    ///
    /// # Errors
    /// As `stormglass_generated_rows::generate`.
    pub fn generate(
        [old, new]: [&Script; 2],
        given: &BTreeMap<String, Vec<Record>>,
        seed: u64,
        count: usize,
    ) -> Result<UpgradeInput, SettingsError> {
        let combined = combine(old, new);
        // The input lasts eight windows. The limit of about a year prevents an overflow.
        let window = combined.processing_window().unwrap_or(Span::secs(1)).min(Span::secs(1 << 25));
        let total_nanos = window.0 * 8;
        let mut records: Vec<(String, Record)> = Vec::new();
        for table in combined.sources() {
            let mut places = places(table);
            places.retain(|place| records.iter().all(|(filled, _)| filled != place));
            let mut table_records = Vec::new();
            if let Some(given) = given.get(&table.place) {
                let is_initial = combined.is_looked_up(&table.name);
                table_records.extend(given.iter().map(|record| (record.clone(), is_initial)));
            } else {
                for row in generate_topic(&combined, table, seed, count)? {
                    let record = Record::from_value(Instant::ZERO, row.value.as_deref());
                    let record = row.key.iter().fold(record, |record, key| record.with_key(key));
                    table_records.push((record.with_timestamp(row.timestamp), row.is_initial));
                }
            }
            let gap = total_nanos / table_records.len().max(1) as u64;
            for ((at, (record, is_initial)), place) in
                (0..).zip(table_records).zip(places.iter().cycle())
            {
                let time = Span::nanos(if is_initial { 0 } else { gap * at + gap / 2 });
                records.push((place.clone(), record.arriving_at(Instant::ZERO + time)));
            }
        }
        records.sort_by_key(|(_, record)| record.arrival);
        let stop_time = Instant::ZERO + Span::nanos(total_nanos / 100 * 55);
        let stop = records.partition_point(|(_, record)| record.arrival < stop_time);
        Ok(UpgradeInput { records, stop })
    }

    /// Returns the number of records of a place before the stop.
    pub(super) fn position(&self, place: &str) -> usize {
        self.records[..self.stop].iter().filter(|(other, _)| other == place).count()
    }
}
