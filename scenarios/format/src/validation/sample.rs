//! Derives scenario keys from sample files: the number of partitions and, for a jar, the input
//! rate.

use std::path::{Component, Path};

use stormglass_sim::settings::TreeNode;
use stormglass_sql_plan::{TableConnector, TableDescription};

use crate::problem::Diagnostic;
use crate::scenario::{InputSettings, InputSource, Scenario, first_topic};

/// The size of a sample file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SampleSize {
    /// Number of records. A script's table does not need the count, so its file counts as one
    /// record unless it names partitions.
    pub records: u64,
    /// The highest partition that a record names, plus one. `None` if no record names a partition.
    pub partitions: Option<u16>,
}

/// Measures a file for a table. Returns `None` if it is missing, or can be read only once.
pub type SampleMeter<'a> = dyn Fn(&str, Option<&TableDescription>) -> Option<SampleSize> + 'a;

impl Scenario {
    /// Adds the keys that the input files imply. A case keeps them in its text.
    ///
    /// # Errors
    /// If they contradict other keys.
    pub fn with_samples(self, measure: &SampleMeter<'_>) -> Result<Scenario, Diagnostic> {
        let keys = implied_keys(&self, measure);
        self.origin.with_keys_of_samples(keys)?.map_or(Ok(self), Scenario::checked)
    }
}

/// Returns the keys of each topic that has a sample, under its name.
fn implied_keys(scenario: &Scenario, measure: &SampleMeter<'_>) -> TreeNode {
    let mut keys = TreeNode::default();
    if scenario.origin.script().is_some() {
        for (table, topic) in scenario.script_topics() {
            let Some(file) = topic.source.file().or_else(|| own_path(scenario, table, topic))
            else {
                continue;
            };
            let is_named = topic.source.file().is_some();
            if let Some(size) =
                measure(file, Some(table)).filter(|size| is_named || size.records > 0)
            {
                set_partitions(&mut keys, &table.name, size);
                if !is_named {
                    keys.child(&table.name).set("jsonl.file", file);
                }
            }
        }
        return keys;
    }
    let names = scenario.origin.topics_of_jar();
    for name in &names {
        let is_first = first_topic(names.iter()) == Some(name);
        let topic = if is_first { Some(&scenario.input) } else { scenario.topics.get(name) };
        if let Some(InputSource::Csv { file, limit, .. } | InputSource::Jsonl { file, limit, .. }) =
            topic.map(|topic| &topic.source)
            && let Some(size) = measure(file, None)
        {
            let records = size.records.min(limit.unwrap_or(u64::MAX));
            keys.child(name).set("rate", rate_for(records));
            set_partitions(&mut keys, name, size);
        }
    }
    keys
}

fn set_partitions(keys: &mut TreeNode, topic: &str, size: SampleSize) {
    if let Some(partitions) = size.partitions {
        keys.child(topic).set("partitions", u64::from(partitions));
    }
}

/// Returns the `path` of a `filesystem` table that has no explicit input, if the path is below the
/// scenario's folder. Any other path refers to the real cluster.
fn own_path<'a>(
    scenario: &Scenario,
    table: &'a TableDescription,
    topic: &InputSettings,
) -> Option<&'a str> {
    let path = table.option("path").filter(|_| table.connector == TableConnector::Filesystem)?;
    let path = path.trim_start_matches("./").trim_end_matches('/');
    let is_below = Path::new(path).components().all(|part| matches!(part, Component::Normal(_)));
    let written = scenario.origin.as_written();
    let is_given = !matches!(topic.source, InputSource::Rows { .. })
        || written.has_key(&format!("topics.{}.rows", table.name))
        || written.has_key("input.rows") && std::ptr::eq(topic, &scenario.input);
    (is_below && !path.is_empty() && !is_given).then_some(path)
}

/// Returns the default rate of a topic with this number of records, for a job without a script.
pub fn rate_for(records: u64) -> String {
    const INPUT_SECONDS: u64 = 6;
    /// Number of records above which the input takes longer.
    const MAX_RECORDS_IN_TIME: u64 = 6_000;
    format!("{}/min", records.clamp(1, MAX_RECORDS_IN_TIME) * 60 / INPUT_SECONDS)
}
