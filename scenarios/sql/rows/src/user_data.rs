//! What the user knows about the data in a job's tables: stated facts (`fact`) and sample records
//! (`sample`).

use stormglass_api::component::Record;
use stormglass_api::ids::Root;
use stormglass_sim::settings::SettingsError;
use stormglass_sql_plan::job::Job;

pub use self::fact::StatedFact;
use self::fact::TableFacts;
use self::sample::TableSample;
pub use self::sample::{FlawKind, SampleFlaw};

pub(crate) mod fact;
pub(crate) mod sample;

/// Facts and samples by the index of their table. The default has none.
#[derive(Debug, Default)]
pub struct UserData {
    facts: Vec<TableFacts>,
    samples: Vec<Option<TableSample>>,
}

impl UserData {
    pub const NONE: &'static UserData = &UserData { facts: Vec::new(), samples: Vec::new() };

    /// Parses `facts`, and skips those that do not apply to this job, such as facts about another
    /// job's tables.
    pub fn of_facts(job: &Job, facts: &[String]) -> UserData {
        let mut data = UserData::default();
        for fact in facts.iter().flat_map(|text| StatedFact::parse(text)) {
            _ = data.add_fact(job, &fact);
        }
        data
    }

    /// Adds a fact. All facts come before the samples.
    ///
    /// # Errors
    /// If the job lacks the table, the columns or the event time that the fact refers to.
    pub fn add_fact(&mut self, job: &Job, fact: &StatedFact) -> Result<(), SettingsError> {
        self.facts.resize_with(job.tables.len(), TableFacts::default);
        for table_index in fact.tables(job)? {
            self.facts[table_index].add(fact, &job.tables[table_index])?;
        }
        Ok(())
    }

    /// Adds sample records, in their order of arrival, to each table that the job reads from
    /// `storage`. Returns the first flaw of each kind, and the greatest lateness.
    pub fn add_sample(
        &mut self,
        job: &Job,
        storage: &str,
        records: &[(Root, Record)],
    ) -> Vec<SampleFlaw> {
        self.samples.resize_with(job.tables.len(), || None);
        let mut flaws = Vec::new();
        for (table_index, table) in job.tables.iter().enumerate() {
            if table.description.storage == storage && job.is_read(table_index) {
                let sample = TableSample::read(table, self.facts(table_index), records);
                flaws.extend_from_slice(&self.samples[table_index].insert(sample).flaws);
            }
        }
        flaws
    }

    pub(crate) fn facts(&self, table: usize) -> &TableFacts {
        self.facts.get(table).unwrap_or(TableFacts::NONE)
    }

    pub(crate) fn sample(&self, table: usize) -> Option<&TableSample> {
        self.samples.get(table)?.as_ref()
    }

    pub fn flaws(&self, table: usize) -> &[SampleFlaw] {
        self.sample(table).map_or(&[], |sample| &sample.flaws)
    }

    pub fn is_never_deleted(&self, table: usize) -> bool {
        self.facts(table).never_deleted.is_some()
    }

    /// Returns the milliseconds by which a row can be behind others of its partition, if a fact
    /// states them.
    pub fn stated_lateness(&self, table: usize) -> Option<i64> {
        self.facts(table).lateness.as_ref().map(|(millis, _)| *millis)
    }

    /// Returns the lateness that a fact allows, or else that the sample has, or else 0.
    pub fn lateness(&self, table: usize) -> i64 {
        let sampled = self.sample(table).map(|sample| sample.lateness);
        self.stated_lateness(table).or(sampled).unwrap_or(0)
    }
}
