//! Splits a script into its jobs, and finds where the rows of each table come from.

use stormglass_flink_rules::{CopiedKey, copied_keys};
use stormglass_sql_plan::TableDescription;
use stormglass_sql_plan::physical::facts::PlannedSink;

use crate::host::Hosting;
use crate::problem::Diagnostic;
use crate::scenario::{InputSettings, InputSource, Override, Scenario};

/// The source of the records of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableOrigin<'a> {
    /// The sample file with this name.
    Sample(&'a str),
    /// The script's own inserts into the same storage.
    Inserts,
    /// Generated rows.
    Generator,
}

impl Scenario {
    /// Returns the override that selects a job, together with the jobs that share its cluster
    /// settings. 0 selects all jobs.
    pub fn job_setting(job: usize) -> Override {
        Override::new("topology.job", job as u64)
    }

    /// Returns one scenario for each group of jobs with the same cluster settings, unless the
    /// scenario selects a job. A scenario from a file is never split, because its services and
    /// faults describe one run.
    ///
    /// # Errors
    /// If the keys of the scenario contradict the settings of a job.
    pub fn split_jobs(&self) -> Result<Vec<Scenario>, Diagnostic> {
        let is_bare_script = self.topology.script.as_deref() == Some(self.origin.source());
        let can_split =
            is_bare_script && self.hosting() != Hosting::Script && self.topology.job.is_none();
        let parsed = self.origin.script().filter(|_| can_split);
        match parsed.map(|parsed| parsed.job_groups()).filter(|groups| groups.len() > 1) {
            Some(groups) => groups.into_iter().map(|job| self.of_job(job)).collect(),
            None => Ok(vec![self.clone()]),
        }
    }

    /// Returns the scenario with [another job](Self::job_setting).
    ///
    /// # Errors
    /// As [`Self::split_jobs`].
    pub fn of_job(&self, job: usize) -> Result<Scenario, Diagnostic> {
        self.set_all(&[Self::job_setting(job)])
    }

    /// Returns the origin of the records of one of [`Self::script_topics`]. A sample file or an
    /// explicit row count takes precedence over inserts.
    pub fn origin_of<'a>(
        &self,
        table: &TableDescription,
        topic: &'a InputSettings,
    ) -> TableOrigin<'a> {
        if let Some(file) = topic.source.file() {
            return TableOrigin::Sample(file);
        }
        let planned = self.origin.script().filter(|parsed| parsed.unplanned.is_none());
        let has_count = || {
            let written = self.origin.as_written();
            written.has_key(&format!("topics.{}.rows.count", table.name))
                || written.has_key("input.rows.count") && std::ptr::eq(topic, &self.input)
        };
        let is_written = matches!(topic.source, InputSource::Rows { .. })
            && planned.is_some_and(|planned| {
                planned.script().intermediate_storages.contains(&table.storage)
            })
            && !has_count();
        if is_written { TableOrigin::Inserts } else { TableOrigin::Generator }
    }

    /// Returns the source keys that must be unique for the sink's key to be unique, if generated
    /// rows can violate that. Collisions under such a key are not reported as a hazard.
    pub fn assumed_keys(&self, sink: &PlannedSink) -> Vec<CopiedKey> {
        let Some((parsed, key)) = self.origin.script().zip(sink.upsert_key.as_ref()) else {
            return Vec::new();
        };
        let (tables, topics) = (&parsed.script().job.tables, self.script_topics());
        let topics = topics.iter().filter(|(table, _)| !table.is_internal);
        let origins = topics.map(|(table, topic)| (&table.storage, self.origin_of(table, topic)));
        let origins = Vec::from_iter(origins);
        let any_origin = |predicate: fn(&TableOrigin<'_>) -> bool| {
            origins.iter().any(|origin| predicate(&origin.1))
        };
        let has_only_samples = any_origin(|origin| matches!(origin, TableOrigin::Sample(_)))
            && !any_origin(|origin| *origin == TableOrigin::Generator);
        let is_sampled = |copied: &CopiedKey| {
            let storage = &tables[copied.table].description.storage;
            origins
                .iter()
                .any(|origin| origin.0 == storage && matches!(origin.1, TableOrigin::Sample(_)))
        };
        let keys = copied_keys(&sink.relation, key, parsed.script());
        if has_only_samples || keys.iter().all(is_sampled) { Vec::new() } else { keys }
    }
}
