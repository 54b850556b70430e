//! Compares a sink with the exact rows that the [`WholeInput`] of a Rust topology computes.
//!
//! The topology's author supplies this reference, which computes a sink's table directly from all
//! input records. *Gaps* are the parts of the input that the job did not process: removed records,
//! and event time beyond its last watermark.

use std::collections::BTreeSet;

use stormglass_api::topology::{Component, TableChecksum, Topology, WholeInput, WholeRun};
use stormglass_api::value::{Value, fingerprint};
use stormglass_inputs::rows::RowField;
use stormglass_reference::dataflow::last_write_wins;
use stormglass_reference_sql::batch_result::RowCounts;
use stormglass_reference_sql::run_oracle::comparison::Processing;
use stormglass_reference_sql::table_input::{InputGaps, Removal};
use stormglass_runner::difference::{count_rows, subtract};
use stormglass_verdict::checks::Skipped;
use stormglass_verdict::finding::{Finding, WrongRows};
use stormglass_verdict::report::Findings;

use super::finished_run::{FinishedRun, RunEnd, abstained, keep_difference};
use crate::outcome::results::ResultFacts;

/// Reports the wrong rows of a sink. Sets `needs_tables` instead if only checksums are known.
pub(super) fn check_sink(
    run: &FinishedRun<'_>,
    sink: &Component,
    results: &mut Vec<ResultFacts>,
    findings: &mut Findings,
) -> Result<(), Skipped> {
    let topology = &*run.dataflow.topology;
    let reference = topology.whole_input_of(sink).ok_or(Skipped::NoReference)?;
    run.check_table_is_final(sink)?;
    if run.recovery.has_stopped_before_timers(sink) {
        return Err(Skipped::Unfinished);
    }
    let gaps = run.gaps(sink);
    // Exact rows cannot describe records that may or may not have taken effect.
    if let Some(why) = run.cause_of(&gaps)
        && run.removal(sink) == Removal::PerhapsRead
    {
        return Err(why);
    }
    if run.dataflow.upstream(sink).any(|bolt| run.has_lost_event_time(bolt)) {
        return Err(Skipped::EventTimeLost);
    }
    // Prefer a table in which each record has taken effect exactly once: the oracle's, or a queue's
    // without its repeated messages. Otherwise use what readers see.
    let (committed, visible) = (run.oracle_table(sink), run.visible_table(reference, sink));
    let deduplicated = run.deduplicated_table(reference, sink);
    let exact = committed.or(deduplicated.as_ref());
    let table = exact.or(visible.as_ref()).ok_or(Skipped::AlreadyDecided)?;
    let processing = exact.map_or(run.processing(sink, table), |_| Processing::ExactlyOnce);
    if processing == Processing::Inexact {
        let RunEnd { restarts, replayed, .. } = *run.end;
        return Err(Skipped::EffectsRepeated { restarts, replayed });
    }
    let rows = expected_rows(run, reference, sink, &gaps)?;
    results.extend(run.cause_of(&gaps).map(|gap| ResultFacts {
        sink: sink.name.to_string(),
        gap: Some(gap),
        ..ResultFacts::default()
    }));
    if let Some(checksum) = table.rows_checksum {
        let mut expected = TableChecksum::default();
        rows.iter().for_each(|row| expected.add(1, fingerprint(row)));
        findings.needs_tables |= expected != checksum;
        return Ok(());
    }
    let actual = table.counts();
    let mut wrong = wrong_rows(rows, &actual, processing);
    if committed.is_none() && reference.upsert_key().is_none() {
        remove_overwritten(topology, sink, &actual, &mut wrong);
    }
    if gaps.watermark.is_some() {
        // Rows that wait for event time are pending, and can replace those of a table with updates.
        let can_change = table.has_updates
            || reference.upsert_key().is_some()
            || RowField::has_changes(topology, &sink.inputs[0]);
        let differing = wrong.len();
        wrong.retain(|_, surplus| *surplus > 0 && !can_change);
        let open_cells = (differing - wrong.len()) as u64;
        let (sink, cells) = (sink.name.to_string(), actual.len() as u64 + open_cells);
        results.push(ResultFacts { sink, cells, open_cells, ..ResultFacts::default() });
    }
    if !wrong.is_empty() {
        keep_difference(findings, sink, &wrong, &actual);
        let (rows, example) = (wrong.len() as u64, WrongRows::new(&wrong));
        let finding = Finding::TableDiffers { component: sink.id, rows, example };
        findings.report(run.dataflow.subject_of(sink.id), finding, []);
    }
    Ok(())
}

/// Returns the rows that the reference computes, without the records that `gaps` lists as removed.
fn expected_rows(
    run: &FinishedRun<'_>,
    reference: &dyn WholeInput,
    sink: &Component,
    gaps: &InputGaps,
) -> Result<Vec<Vec<Value>>, Skipped> {
    let (input, in_order) = (&run.partitions(), run.is_in_order());
    let late = &Vec::from_iter(run.late.iter().map(|entry| &entry.1));
    let whole = WholeRun { sink: &sink.name, input, in_order, late };
    let rows = reference.table(&whole).map_err(abstained)?;
    let Some(why) = run.cause_of(gaps).filter(|_| !gaps.is_empty()) else { return Ok(rows) };
    whole.with_records(|records| {
        let read =
            records.iter().filter(|record| gaps.removal(record.spout, record.position).is_none());
        reference.rows(&Vec::from_iter(read.copied())).ok_or_else(|| why.clone())
    })
}

/// Returns the surplus of each row whose count differs by more than the guarantee allows.
fn wrong_rows(expected: Vec<Vec<Value>>, actual: &RowCounts, processing: Processing) -> RowCounts {
    let mut wrong = subtract(actual, &count_rows(expected));
    wrong.retain(|row, surplus| match processing {
        Processing::RepeatsRows => *surplus < 0 || actual.get(row) == Some(surplus),
        Processing::LosesRows => *surplus > 0,
        Processing::ExactlyOnce | Processing::Inexact => true,
    });
    wrong
}

/// Accepts a missing row if a distributed table has shown another row of its key. There the later
/// timestamp wins, so a write need never be visible.
fn remove_overwritten(
    topology: &Topology,
    sink: &Component,
    actual: &RowCounts,
    wrong: &mut RowCounts,
) {
    let input = &sink.inputs[0];
    if last_write_wins(topology, sink) && !RowField::has_changes(topology, input) {
        let key = |row: &Vec<Value>| {
            Vec::from_iter(input.key.iter().map(|at| row.get(usize::from(*at)).cloned()))
        };
        let visible = BTreeSet::from_iter(actual.keys().map(key));
        wrong.retain(|row, surplus| *surplus > 0 || !visible.contains(&key(row)));
    }
}
