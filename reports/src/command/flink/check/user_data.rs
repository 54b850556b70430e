//! Reads the user's facts and samples for `check`, and describes problems in the samples.
//!
//! A *fact* is a statement about all records of a table, given with `--fact`. A *sample* is a file
//! of real records, and a *flaw* is a record in it that contradicts a fact or the table's
//! definition. A `Root` identifies a record by partition and offset.

use std::sync::Arc;

use stormglass_api::component::Record;
use stormglass_api::ids::{Partition, Root};
use stormglass_flink::hazard_search::{FlawKind, SampleFlaw, StatedFact, UserData};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{InputSource, Pace, Scenario};
use stormglass_scenarios::run::Setup;
use stormglass_sql_plan::{Script, duration_text};
use stormglass_topologies::Registry;

use crate::files::Files;
use crate::text::words::{Names, plural};

/// The parsed facts and samples, and the texts about them for the report.
#[derive(Default)]
pub(super) struct GivenData {
    pub(super) data: UserData,
    pub(super) facts: Vec<String>,
    /// The size and the table of each sample, in words.
    pub(super) samples: Vec<String>,
    pub(super) warnings: Vec<String>,
    /// The prepared run that reads the samples, if there are any.
    pub(super) setup: Option<Setup>,
}

/// Returns the records of the topic of a table in their order of arrival.
pub(crate) fn records_of(setup: &Setup, table: &str) -> Vec<(Root, Record)> {
    let scenario = &setup.scenario;
    let topic = scenario.topics.get(table).unwrap_or(&scenario.input);
    let places = scenario.topic_places().filter(|place| std::ptr::eq(place.settings, topic));
    let mut records = Vec::new();
    for (number, partition) in (0..).zip(places.flat_map(|place| place.partitions)) {
        let positions = (0..).map(|offset| Root::new(Partition(number), offset));
        records.extend(positions.zip(setup.log.partitions[usize::from(partition)].records()));
    }
    records.sort_by_key(|(_, record)| record.arrival);
    records
}

/// Returns the line of each record, if a file is text with one record per line.
fn lines_of(files: &Files, source: &InputSource, records: usize) -> Option<Vec<usize>> {
    let file = source.file()?;
    let text = files.load(file).ok()?.into_text(file).ok()?;
    let filled = (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty());
    let header = usize::from(matches!(source, InputSource::Csv { .. }));
    Some(Vec::from_iter(filled.skip(header).map(|(number, _)| number)))
        .filter(|lines| lines.len() == records)
}

/// Describes a flaw without the values of its rows.
fn flaw_text(flaw: &SampleFlaw, place: &dyn Fn(Root) -> String) -> String {
    let (record, earlier) = (place(flaw.position), place(flaw.earlier));
    match &flaw.kind {
        FlawKind::Unreadable(why) => format!("{record}: {why}"),
        FlawKind::Deletes => format!("{record} deletes a row"),
        FlawKind::Differs(column) if flaw.position == flaw.earlier => {
            format!("{record} changes `{column}`")
        }
        FlawKind::Differs(column) => format!("{record} differs from {earlier} in `{column}`"),
        FlawKind::Late(millis) => {
            let limit = if flaw.fact.is_none() { ", more than the WATERMARK allows" } else { "" };
            format!("{record} is {} behind {earlier}{limit}", duration_text(*millis))
        }
        FlawKind::SplitKey => format!(
            "{record} has the key of {earlier} in another partition, so either can be read last; \
             partition the topic by the PRIMARY KEY"
        ),
        FlawKind::RepeatedKey => format!("{record} inserts the PRIMARY KEY of {earlier} again"),
        FlawKind::PartialOldRow => format!("the old row in {record} lacks values of {earlier}"),
        FlawKind::KeyChange => format!("{record} changes a PRIMARY KEY"),
        FlawKind::UnknownOldRow => format!(
            "{record} retracts a row that the sample does not have; if the topic lacks it too, add \
             --try unknown-retraction,duplicates"
        ),
    }
}

impl GivenData {
    pub(super) fn of_facts(script: &Script, scenario: &Scenario) -> Result<Self, Diagnostic> {
        let mut given = GivenData { facts: scenario.topology.facts.clone(), ..Default::default() };
        for (number, text) in (1..).zip(&given.facts) {
            let added =
                StatedFact::parse(text).and_then(|fact| given.data.add_fact(&script.job, &fact));
            // If only one job of the script is selected, the fact may be about a table of another
            // job, so the error is ignored.
            if let Err(error) = added
                && scenario.topology.job.is_none()
            {
                let key = format!("topology.facts.{number}");
                return Err(scenario.origin.error_at_value(&key, error.message).help(error.help));
            }
        }
        Ok(given)
    }

    /// Reads the files of the tables as `run` does. One that contradicts a fact is an error.
    pub(super) fn add_samples(
        &mut self,
        script: &Script,
        scenario: &Scenario,
        files: &Files,
        registry: &Registry,
        seed: u64,
    ) -> Result<(), Diagnostic> {
        let topics = scenario.script_topics();
        if topics.iter().all(|(_, topic)| topic.source.file().is_none()) {
            return Ok(());
        }
        let read =
            |scenario| Setup::new(&Arc::new(scenario), registry, &|name| files.load(name), seed);
        let setup = read(scenario.clone())?;
        let names = Names::new(&setup.scenario, &setup.topology);
        self.warnings.extend(setup.sample_warnings().iter().map(|warning| names.warning(warning)));
        for (table, topic) in topics {
            let Some(file) = topic.source.file() else { continue };
            let mut records = records_of(&setup, &table.name);
            let size = plural(records.len() as u64, "record");
            self.samples.push(format!("{size} of {}", table.name));
            let flaws = self.data.add_sample(&script.job, &table.storage, &records);
            if flaws.is_empty() {
                continue;
            }
            if topic.partitions > 1 {
                // To find line numbers, read the sample again at an even rate: the records of all
                // partitions then arrive in the order of the file.
                let mut even = scenario.clone();
                even.input.pace = Pace::Rate;
                even.topics.values_mut().for_each(|topic| topic.pace = Pace::Rate);
                records = records_of(&read(even)?, &table.name);
            }
            let lines = lines_of(files, &topic.source, records.len());
            let place = |position: Root| {
                let index = records.iter().position(|(other, _)| *other == position).unwrap_or(0);
                let line = lines.as_ref().and_then(|lines| lines.get(index));
                line.map_or(format!("record {}", index + 1), |line| format!("line {line}"))
            };
            for flaw in &flaws {
                let text = flaw_text(flaw, &place);
                if let Some(fact) = &flaw.fact {
                    let message = format!("{text}, which contradicts the fact `{fact}`");
                    return Err(Diagnostic::new(file, message).help("correct or remove the fact"));
                } else if matches!(flaw.kind, FlawKind::Unreadable(_)) {
                    return Err(Diagnostic::new(file, text).help("correct the record or the table"));
                }
                let warning = format!("{file}: {text}");
                if !self.warnings.contains(&warning) {
                    self.warnings.push(warning);
                }
            }
        }
        self.setup = Some(setup);
        Ok(())
    }
}
