//! Searches for on-time rows that reach a filesystem partition after it has been committed.
//!
//! A `Subject` is the part of a script that writes to one sink. A history is a generated sequence
//! of its input rows.

use std::ops::Range;

use stormglass_reference_sql::sink_files::SinkFiles;
use stormglass_sql_formats::table::description::TableConnector;
use stormglass_sql_functions::datetime::DAY;
use stormglass_sql_functions::dice::Dice;
use stormglass_sql_plan::create_table::file_policy::{CommitTrigger, FilePolicy};

use super::case::Case;
use super::subject::Subject;
use super::trial::CheckTrial;

/// Maximum number of histories. Each begins at another instant within its partition.
const HISTORIES: usize = 100;

#[derive(Clone, Debug)]
pub enum CommitFinding {
    /// The file with this path appears after the commit of its partition.
    Early(String),
    Fails(String),
    /// The input names the partitions, and each is committed as soon as it begins.
    NoDelay,
    /// The input names the partitions, so it is unknown whether they outlast the delay.
    UnknownLength,
}

impl Subject<'_> {
    /// Returns a finding for a streaming filesystem sink that commits by partition time. Returns
    /// `None` for other sinks, or if no history shows a problem.
    pub(super) fn check_commits(&self, seeds: &Range<u64>) -> Option<CommitFinding> {
        let (job, target) = (&self.script.job, self.insert().target?);
        let table = self.target().filter(|table| table.connector == TableConnector::Filesystem)?;
        let policy = FilePolicy::of(table).ok()?;
        if policy.trigger != Some(CommitTrigger::PartitionTime) || self.insert().settings.is_batch {
            return None;
        }
        let (written, time_columns) = (job.tables[target].written_columns(), policy.time_columns());
        // If a column that gives the partition's time is not derived from event time, the outcome
        // depends on the real input, so there is nothing to search.
        if (0..written.len()).any(|column| {
            time_columns.contains(&written[column]) && !self.source.follows_event_time(column)
        }) {
            let has_watermark = self.script.sources().iter().any(|table| table.watermark.is_some());
            return Some(match policy.delay {
                0 if has_watermark && !self.sink.relation.uses_event_time() => {
                    CommitFinding::NoDelay
                }
                _ => CommitFinding::UnknownLength,
            });
        }
        seeds.clone().take(HISTORIES).find_map(|seed| {
            let mut dice = Dice::new(seed, &[]);
            // Six gaps between rows, in milliseconds. The first is random, so that the history
            // starts anywhere in a year.
            let mut gaps = [*dice.pick(&[1_000, self.source.period()]); 6];
            gaps[0] = dice.below(365 * DAY as u64) as i64;
            let history = self.source.draw(seed, 1, &gaps, false);
            let events = history.into_iter().map(|event| (event, false)).collect();
            let case = Case { trial: CheckTrial::Changes, seed, events, is_paced: false };
            let schedule = self.render(&case).ok()?.schedule;
            let mut changes = Vec::new();
            for (step, sinks) in self.run_own(&schedule).ok()?.changes.into_iter().enumerate() {
                changes.extend(sinks.into_values().flatten().map(|change| (step, change)));
            }
            let SinkFiles { files, failure } =
                SinkFiles::of(job, target, &schedule.steps, &changes)?;
            match failure {
                Some((_, error)) => Some(CommitFinding::Fails(error.0)),
                None => {
                    Some(CommitFinding::Early(files.into_iter().find(|file| file.is_late)?.path))
                }
            }
        })
    }
}
