//! Intermediate topics: those that one `INSERT` of a SQL script writes and another reads. They are
//! filled before the run.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use stormglass_api::component::Record;
use stormglass_api::log::InputLog;
use stormglass_api::value::Value;
use stormglass_format::scenario::{Scenario, TableOrigin};
use stormglass_reference_sql::{final_rows, written_records};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::time::Span;
use stormglass_sql_plan::TableDescription;

/// A topic of a script.
struct ScriptTopic<'a> {
    table: &'a TableDescription,
    is_written: bool,
    partitions: Range<usize>,
}

/// Returns the topics by their storage.
fn topics(scenario: &Scenario) -> BTreeMap<&str, ScriptTopic<'_>> {
    let mut topics = BTreeMap::new();
    for (table, topic) in scenario.script_topics() {
        for place in scenario.topic_places().filter(|place| std::ptr::eq(place.settings, topic)) {
            let is_written = scenario.origin_of(table, topic) == TableOrigin::Inserts;
            let partitions = place.partitions.start.into()..place.partitions.end.into();
            topics.insert(table.storage.as_str(), ScriptTopic { table, is_written, partitions });
        }
    }
    topics
}

impl ScriptTopic<'_> {
    fn records(&self, log: &InputLog) -> Vec<Record> {
        let partitions = log.partitions[self.partitions.clone()].iter();
        let mut records = Vec::from_iter(partitions.flat_map(|partition| partition.records()));
        records.sort_by_key(|record| record.arrival);
        records
    }

    /// Returns the log with these records in the topic. Equal keys share a partition.
    fn replace(&self, log: &InputLog, records: Vec<Record>) -> InputLog {
        let mut by_partition = vec![Vec::new(); self.partitions.len()];
        for (number, record) in (0..).zip(records) {
            let hash = record.key().map_or(number, fingerprint);
            by_partition[(hash % self.partitions.len() as u64) as usize].push(record);
        }
        let mut partitions = log.partitions.to_vec();
        partitions.splice(
            self.partitions.clone(),
            InputLog::new(by_partition).partitions.iter().cloned(),
        );
        let mut repeats = log.repeats.to_vec();
        repeats
            .iter_mut()
            .take(self.partitions.end)
            .skip(self.partitions.start)
            .for_each(Vec::clear);
        InputLog { partitions: partitions.into(), repeats: repeats.into(), ..*log }
    }
}

/// Whether a scenario runs only some of a script's jobs, and these read a table that an `INSERT`
/// writes.
pub(super) fn reads_other_jobs(scenario: &Scenario) -> bool {
    let is_partial =
        scenario.origin.script().is_some_and(|planned| planned.script().options.job.is_some());
    is_partial && topics(scenario).values().any(|topic| topic.is_written)
}

/// Returns the topics that the selected jobs read, taken from the `log` of `all` jobs.
pub(super) fn part_of(scenario: &Scenario, all: &Scenario, log: &InputLog) -> InputLog {
    let (selected, all) = (topics(scenario), topics(all));
    let count = selected.values().map(|topic| topic.partitions.len()).sum();
    let mut partitions = InputLog::new(vec![Vec::new(); count]).partitions.to_vec();
    for (storage, topic) in selected {
        let given = &log.partitions[all[storage].partitions.clone()];
        partitions[topic.partitions]
            .iter_mut()
            .zip(given)
            .for_each(|(to, from)| to.clone_from(from));
    }
    InputLog { is_unbounded: log.is_unbounded, ..InputLog::from_iter(partitions) }
}

/// Fills the topics that inserts write. `epoch` is the time since 1970 at which the run starts.
pub(super) fn fill(scenario: &Scenario, log: InputLog, epoch: Span) -> InputLog {
    fill_repeating(scenario, log, epoch, None)
}

/// As [`fill`]. In the storage that is `repeated`, each third record arrives twice.
pub(crate) fn fill_repeating(
    scenario: &Scenario,
    mut log: InputLog,
    epoch: Span,
    repeated: Option<&str>,
) -> InputLog {
    let Some(script) = scenario.origin.script().map(|parsed| parsed.script()) else { return log };
    if script.intermediate_storages.is_empty() {
        return log;
    }
    let topics = topics(scenario);
    for storage in &script.intermediate_storages {
        let Some(topic) = topics.get(storage.as_str()).filter(|topic| topic.is_written) else {
            continue;
        };
        let records_of = |table: &TableDescription| topics[&*table.storage].records(&log);
        let mut records = written_records(script, topic.table, &records_of, epoch);
        if repeated == Some(storage) {
            records.extend(Vec::from_iter(records.iter().step_by(3).cloned()));
            records.sort_by_key(|record| record.arrival);
        }
        log = topic.replace(&log, records);
    }
    log
}

/// Returns the distinct final rows of a script's sink for the records of a log.
pub(crate) fn rows_of(
    scenario: &Scenario,
    sink: &str,
    log: &InputLog,
    epoch: Span,
) -> BTreeSet<Vec<Value>> {
    let topics = topics(scenario);
    let records_of = |table: &TableDescription| topics[&*table.storage].records(log);
    let script = scenario.origin.script().and_then(|parsed| parsed.script().only(sink));
    script.map(|script| final_rows(&script, &records_of, epoch)).unwrap_or_default()
}
