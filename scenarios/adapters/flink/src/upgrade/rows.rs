//! Compares the final rows of two versions of a script that both read the whole input.

use std::collections::BTreeSet;

use stormglass_api::value::Value;
use stormglass_reference_sql::batch_result::RowCounts;
use stormglass_runner::difference::RowDifference;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::Script;
use stormglass_sql_plan::physical::facts::PlannedSink;
use stormglass_sql_plan::relation::upsert_keys::{columns_read, projection};
use stormglass_sql_plan::relation::{Operator, Relation};

use super::definitions::PlanComparison;
use super::edits::{SinkPair, source_pairs};
use super::input::{UpgradeInput, places};
use super::on_flink::HostedUpgrade;
use super::version::{JobVersion, RunningJob, final_table};

/// The difference between the old and the new table of a sink, in the columns that both have.
#[derive(Clone, Debug, Default)]
pub struct RowChanges {
    pub columns: Vec<String>,
    /// Number of rows in the old and in the new table.
    pub totals: [usize; 2],
    pub gone: Vec<Vec<Value>>,
    pub added: Vec<Vec<Value>>,
    /// The columns by which old and new rows belong together: the key of the sink or group, or
    /// else those that are unchanged. Empty if there are none.
    pub key: Vec<usize>,
}

#[derive(Clone, Debug)]
pub enum RowComparison {
    /// One entry for each pair of sinks.
    Tables(Vec<RowChanges>),
    /// The errors of the old and of the new job. At least one has failed.
    Failed([Option<String>; 2]),
}

fn project(row: &[Value], columns: &[usize]) -> Vec<Value> {
    columns.iter().map(|at| row[*at].clone()).collect()
}

impl RowChanges {
    pub fn is_empty(&self) -> bool {
        self.gone.is_empty() && self.added.is_empty()
    }

    fn new(names: [Vec<String>; 2], key: Option<&[usize]>, tables: [RowCounts; 2]) -> RowChanges {
        let columns = names[1].iter().filter(|name| names[0].contains(name)).cloned().collect();
        let mut rows = RowChanges { columns, ..RowChanges::default() };
        let index = |items: &[String], name: &String| items.iter().position(|other| other == name);
        let [old, new] = [0, 1].map(|side| {
            let shared = rows.columns.iter().filter_map(|name| index(&names[side], name));
            let shared = Vec::from_iter(shared);
            let copies = tables[side].iter().flat_map(|(row, times)| (0..*times).map(move |_| row));
            Vec::from_iter(copies.map(|row| project(row, &shared)))
        });
        rows.totals = [old.len(), new.len()];
        let difference = RowDifference::between(old, new, Vec::clone);
        rows.added = difference.surplus().cloned().collect();
        rows.added.sort();
        rows.gone = difference.missing;
        let key: Option<Vec<usize>> =
            key.and_then(|key| key.iter().map(|at| index(&rows.columns, &names[1][*at])).collect());
        let is_unique = |key: &Vec<usize>| {
            [&rows.gone, &rows.added].iter().all(|items| {
                BTreeSet::from_iter(items.iter().map(|row| project(row, key))).len() == items.len()
            })
        };
        let key = key.filter(is_unique);
        rows.key = key.unwrap_or_else(|| rows.unchanged_columns());
        rows
    }

    /// Returns the columns that have the same values in the rows that are gone and added.
    fn unchanged_columns(&self) -> Vec<usize> {
        let is_unchanged = |at: &usize| {
            let [old, new] = [&self.gone, &self.added].map(|rows| {
                let mut values = Vec::from_iter(rows.iter().map(|row| &row[*at]));
                values.sort();
                values
            });
            old == new
        };
        (0..self.columns.len()).filter(is_unchanged).collect()
    }
}

/// Returns the columns of a sink that follow from the keys of its last aggregation.
fn group_key(script: &Script, sink: &str) -> Option<Vec<usize>> {
    fn is_key(relation: &Relation, at: usize) -> bool {
        let read_columns = match &relation.operator {
            Operator::Group { keys, .. } => return at < keys.len(),
            Operator::Step(Step::Filter(_)) => Some([at].into()),
            _ => projection(relation).and_then(|row| row.get(at).map(columns_read)),
        };
        let both = relation.inputs.first().zip(read_columns);
        both.is_some_and(|(input, read)| {
            !read.is_empty() && read.iter().all(|at| is_key(input, *at))
        })
    }
    let query = &script.job.inserts.iter().find(|insert| insert.sink == sink)?.relation;
    Some(Vec::from_iter((0..query.width()).filter(|at| is_key(query, *at))))
        .filter(|key| !key.is_empty())
}

/// Gives a table that has moved to another place the same records in both places.
fn with_moved_tables(scripts: [&Script; 2], input: &UpgradeInput) -> UpgradeInput {
    let read =
        scripts.map(|script| BTreeSet::from_iter(script.sources().into_iter().flat_map(places)));
    let mut records = input.records.clone();
    for [old, new] in source_pairs(scripts).into_iter().map(|pair| pair.map(places)) {
        let ([old], [new]) = (&old[..], &new[..]) else { continue };
        if read[1].contains(old) || read[0].contains(new) {
            continue;
        }
        let has_old = records.iter().any(|(place, _)| place == old);
        let (from, to) = if has_old { (old, new) } else { (new, old) };
        for (place, record) in std::mem::take(&mut records) {
            if place == *from {
                records.push((to.clone(), record.clone()));
            }
            if place != *to {
                records.push((place, record));
            }
        }
    }
    UpgradeInput { stop: records.len(), records, sampled: input.sampled.clone(), ..*input }
}

/// Whether the inputs exercise each condition and branch in which the versions of a sink differ.
/// One is exercised if replacing it with a constant changes a row, or fails the job.
pub fn reaches_edits(scripts: [&Script; 2], sink: &SinkPair, inputs: &[UpgradeInput]) -> bool {
    let inputs = scripts.map(|script| {
        let moved = inputs.iter().map(|input| with_moved_tables(scripts, input));
        Vec::from_iter(moved.map(|input| input.with_written_tables(script)))
    });
    let Some(mutants) = PlanComparison::new(scripts).mutants(&sink.names) else { return false };
    mutants.iter().all(|(side, mutant)| {
        let name = &sink.names[*side];
        let pair = [SinkPair { names: [name.clone(), name.clone()], ..sink.clone() }];
        let Some(original) = scripts[*side].only(name) else { return false };
        inputs[*side].iter().any(|input| {
            match compare_rows([&original, mutant], &pair, input, None) {
                Ok(RowComparison::Tables(rows)) => !rows[0].is_empty(),
                Ok(RowComparison::Failed([before, _])) => before.is_none(),
                Err(_) => false,
            }
        })
    })
}

/// Runs both scripts on the input, and compares the tables of the `sinks`.
///
/// # Errors
/// The reason, if a job cannot be run or Stormglass differs from its own reference.
pub fn compare_rows(
    scripts: [&Script; 2],
    sinks: &[SinkPair],
    input: &UpgradeInput,
    hosted: Option<&HostedUpgrade>,
) -> Result<RowComparison, String> {
    let input = with_moved_tables(scripts, input);
    let run = |side: usize| {
        let loaded = hosted.map(|hosted| &hosted.jobs[side]);
        let input =
            if hosted.is_some() { &input } else { &input.with_written_tables(scripts[side]) };
        let version = JobVersion::new(scripts[side], [scripts[side]; 2], loaded)?;
        let mut job = RunningJob::new(&version, input.epoch);
        job.needs_own_state = false;
        let changes = job.finish(input).map_err(|error| error.0);
        let defect = job.violation().map(|why| format!("a defect of Stormglass in {why}"));
        let obstacle = job.host_failure.take().map(|failure| failure.to_string()).or(defect);
        let planned: Vec<PlannedSink> =
            version.sinks.iter().map(|(sink, _)| sink.clone()).collect();
        obstacle.map_or(Ok(changes.map(|changes| (planned, changes))), Err)
    };
    let runs = match [run(0)?, run(1)?] {
        [Ok(old), Ok(new)] => [old, new],
        failed => return Ok(RowComparison::Failed(failed.map(Result::err))),
    };
    let compare = |pair: &SinkPair| {
        let table = |side: usize| {
            let (planned, changes) = &runs[side];
            let sink = planned.iter().find(|sink| sink.name == pair.names[side])?;
            let output =
                scripts[side].outputs().into_iter().find(|output| output.sink == sink.name)?;
            let names = Vec::from_iter(output.columns.into_iter().map(|(name, _)| name));
            let key = sink.upsert_key.clone().or_else(|| group_key(scripts[side], &sink.name));
            Some((names, key, final_table(sink, &[changes])?))
        };
        let ((old_names, _, old), (new_names, key, new)) = (table(0)?, table(1)?);
        Some(RowChanges::new([old_names, new_names], key.as_deref(), [old, new]))
    };
    let tables = sinks.iter().map(|pair| {
        compare(pair).ok_or_else(|| format!("rows of `{}` do not fit its columns", pair.names[1]))
    });
    tables.collect::<Result<_, _>>().map(RowComparison::Tables)
}
