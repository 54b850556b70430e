//! Compares the table that a sink publishes as changes with the table that the topology's reference
//! computation ([`WholeInput`]) derives from the whole input.
//!
//! The check runs under every recovery mechanism. If the oracle has evaluated the run, the table is
//! built from the oracle's outputs, which other checks compare with the visible outputs. Otherwise
//! it is built from the visible outputs.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use stormglass_api::ids::{Partition, Root};
use stormglass_api::log::InputLog;
use stormglass_api::time::{BEGINNING, LateTuple, WatermarkSource};
use stormglass_api::topology::{
    Component, ComponentKind, Delivery, ReadPartition, SourceKind, TableChecksum, WholeInput,
    WholeRun,
};
use stormglass_api::value::{Value, fingerprint};
use stormglass_flink_rules::HazardKind;
use stormglass_format::budget::Name;
use stormglass_format::scenario::{Guarantee, Scenario};
use stormglass_inputs::rows::RowField;
use stormglass_reference::dataflow::{Dataflow, last_write_wins};
use stormglass_reference::event_time::LateEntry;
use stormglass_reference::order_free::event_times;
use stormglass_reference::results::SinkResults;
use stormglass_verdict::checks::{CheckFacts, CheckKind, Skipped};
use stormglass_verdict::expectations::TableDifference;
use stormglass_verdict::finding::{Finding, OutputRow, UserText};
use stormglass_verdict::report::Findings;

use crate::checkers::checker::RunDescription;
use crate::checkers::delivery_guarantee::mechanism::RecoveryChecker;
use crate::outcome::DuplicateFacts;

pub(super) mod hazards;

/// Compares the tables of the sinks at the end of a run.
#[derive(Clone, Debug)]
pub(crate) struct WholeInputCheck {
    scenario: Arc<Scenario>,
    dataflow: Arc<Dataflow>,
    /// The complete input, including records that compaction has removed.
    input: InputLog,
    is_compacted: bool,
}

/// Facts about a finished run.
pub(crate) struct RunEnd<'a> {
    pub(crate) seed: u64,
    /// Number of generations after the first.
    pub(crate) restarts: u64,
    /// Number of records that were read again.
    pub(crate) replayed: u64,
    /// Returns the visible outputs of a sink; `None` if they were not kept because the oracle has
    /// them.
    pub(crate) outputs: &'a dyn Fn(&Component) -> Option<Vec<Vec<Value>>>,
}

impl WholeInputCheck {
    pub(crate) fn new(run: &RunDescription) -> WholeInputCheck {
        WholeInputCheck {
            scenario: Arc::clone(&run.scenario),
            dataflow: Arc::clone(&run.dataflow),
            input: run.uncompacted.as_ref().unwrap_or(&run.log).clone(),
            is_compacted: run.uncompacted.is_some(),
        }
    }

    /// Compares the table of each sink that has a reference computation, and records for each sink
    /// whether the check ran.
    pub(crate) fn finish(
        &self,
        recovery: &dyn RecoveryChecker,
        late: &[LateEntry],
        end: &RunEnd<'_>,
        findings: &mut Findings,
    ) {
        let topology = &*self.dataflow.topology;
        if topology.whole_input().is_none() {
            return findings.record_check(CheckKind::WholeInput, Err(Skipped::NoReference));
        }
        for sink in topology.sinks() {
            let compare = || match topology.whole_input_of(sink) {
                Some(reference) => self.compare(reference, sink, recovery, late, end, findings),
                None => Err(Skipped::NoReference),
            };
            let compared = catch_unwind(AssertUnwindSafe(compare)).unwrap_or_else(|payload| {
                let check = Name(format!("the `whole_input` check of {}", sink.name));
                let message = UserText::from_panic(&*payload);
                Ok(Some(Finding::CheckPanicked { check, message, seed: end.seed }))
            });
            let result = compared.map(|difference| {
                if let Some(finding) = difference {
                    findings.report(self.dataflow.subject_of(sink.id), finding, []);
                }
            });
            let check = CheckFacts::new(CheckKind::WholeInput, result);
            findings.checks.push(check.with_subject(&sink.name));
        }
    }

    /// Returns the difference between a sink's table and the reference table, if there is one.
    /// Sets `needs_tables` instead if only checksums are known to differ.
    fn compare(
        &self,
        reference: &dyn WholeInput,
        sink: &Component,
        recovery: &dyn RecoveryChecker,
        late: &[LateEntry],
        end: &RunEnd<'_>,
        findings: &mut Findings,
    ) -> Result<Option<Finding>, Skipped> {
        self.check_table_is_final(recovery, end)?;
        let (oracle, mut visible, mut is_exact) =
            (recovery.oracle_results(), SinkResults::default(), true);
        if oracle.is_none() {
            let outputs = (end.outputs)(sink).ok_or(Skipped::AfterViolation)?;
            let changes = || outputs.iter().map(|output| reference.change(output));
            is_exact = self.is_exact(recovery, end);
            // Without state and retractions, repeated records can only repeat rows.
            if !is_exact && (self.has_state() || changes().any(|(delta, _)| delta < 0)) {
                let RunEnd { restarts, replayed, .. } = *end;
                return Err(Skipped::EffectsRepeated { restarts, replayed });
            }
            outputs.iter().for_each(|output| visible.apply_output(reference, output));
        }
        let found = oracle.map_or(&visible, |oracle| &oracle.results[usize::from(sink.id.0)]);
        let input = self.partitions(recovery, late);
        let late: Vec<&LateTuple> = late.iter().map(|late| &late.1).collect();
        let mut spouts = self.dataflow.topology.spouts();
        let in_order = spouts.all(|spout| spout.source.kind != SourceKind::SharedQueue);
        let run = WholeRun { sink: &sink.name, input: &input, in_order, late: &late };
        let abstained = |why| Skipped::Abstained { reason: UserText(why) };
        let defined = reference.by_definition(&run).and_then(|rows| {
            let result = rows.as_ref().map(drop).map_err(|why| abstained(why.clone()));
            let check = CheckFacts::new(CheckKind::Definition, result);
            findings.checks.push(check.with_subject(&sink.name));
            rows.ok()
        });
        if let Some(checksum) = found.rows_checksum {
            if let Some(rows) = &defined {
                let mut expected = TableChecksum::default();
                rows.iter().for_each(|row| expected.add(1, fingerprint(row)));
                findings.needs_tables |= expected != checksum;
            }
            findings.needs_tables |= reference.checksum(&run).map_err(abstained)? != checksum;
            return Ok(None);
        }
        let agrees = |rows: &[Vec<Value>]| self.wrong_rows(rows, found, is_exact).is_empty();
        // The sink must agree with both tables. A difference from `table` is reported first.
        let rows = match (reference.table(&run), defined) {
            (Ok(rows), Some(_)) if !agrees(&rows) => Ok(rows),
            (Ok(_), Some(defined)) if !agrees(&defined) => {
                let wrong = self.wrong_rows(&defined, found, is_exact);
                keep_difference(findings, sink, &wrong, &defined, found);
                let (rows, example) = (wrong.len() as u64, wrong.into_iter().next().map(OutputRow));
                return Ok(Some(Finding::DefinitionDiffers { component: sink.id, rows, example }));
            }
            (_, Some(defined)) => Ok(defined),
            (rows, None) => rows,
        };
        let mut wrong = match &rows {
            Ok(rows) => self.wrong_rows(rows, found, is_exact),
            Err(_) if is_exact && !reference.has_checksum() => {
                reference.wrong_rows(&run, &found.counts())
            }
            Err(_) => Vec::new(),
        };
        if oracle.is_none()
            && reference.upsert_key().is_none()
            && let Ok(rows) = &rows
        {
            self.remove_overwritten(sink, rows, found, &mut wrong);
        }
        keep_difference(findings, sink, &wrong, rows.as_deref().unwrap_or_default(), found);
        if let Some(expected) = &mut findings.expected
            && let Some(whole) = self.dataflow.topology.whole_input()
            && is_exact
            && rows.is_ok()
        {
            let table = |bolt: &Component| Some((bolt.id, whole.table_of(&bolt.name, &run)?));
            expected.stages.extend(self.dataflow.upstream(sink).filter_map(table));
        }
        // Rows that failed attempts left in an upsert sink are unknown to the oracle.
        let is_replay = wrong.is_empty() && oracle.is_some() && end.restarts > 0;
        if is_replay
            && self.keeps_lost_writes(sink)
            && let Some(outputs) = (end.outputs)(sink)
        {
            let mut visible = SinkResults::default();
            outputs.iter().for_each(|output| visible.apply_output(reference, output));
            wrong.extend(found.differing_rows(&visible).into_iter().map(<[Value]>::to_vec));
            keep_difference(findings, sink, &wrong, rows.as_deref().unwrap_or_default(), &visible);
        }
        if wrong.is_empty() {
            return rows.map(|_| None).map_err(abstained);
        }
        let mut hazards = reference.hazards(&run);
        hazards.retain(|hazard| (hazard.name == HazardKind::Recovery.name()) == is_replay);
        // A row with a wrong value counts once, although one row is missing and one is surplus.
        let count = match reference.upsert_key() {
            Some(key) => {
                let keys = wrong.iter().map(|row| Vec::from_iter(key.iter().map(|at| &row[*at])));
                BTreeSet::from_iter(keys).len()
            }
            None => {
                let surplus = wrong.iter().filter(|row| found.multiplicity(row) > 0).count();
                surplus.max(wrong.len() - surplus)
            }
        };
        hazards::finding(&self.scenario, sink, &wrong, count, &hazards).map(Some)
    }

    /// Returns the rows whose numbers differ by more than the guarantee allows.
    fn wrong_rows(
        &self,
        rows: &[Vec<Value>],
        found: &SinkResults,
        is_exact: bool,
    ) -> Vec<Vec<Value>> {
        let mut expected = SinkResults::default();
        rows.iter().for_each(|row| expected.apply_change(1, row));
        let mut differing = expected.differing_rows(found);
        if !is_exact {
            let may_lose = self.scenario.guarantee == Guarantee::AtMostOnce;
            differing.retain(|row| match (expected.multiplicity(row), found.multiplicity(row)) {
                (0, _) => true,
                (expected, found) if may_lose => found > expected,
                (expected, found) => found < expected,
            });
        }
        differing.into_iter().map(<[Value]>::to_vec).collect()
    }

    /// Accepts a missing row if a distributed table has shown another row of its key. There the
    /// later timestamp wins, so a write need never be visible.
    fn remove_overwritten(
        &self,
        sink: &Component,
        expected: &[Vec<Value>],
        found: &SinkResults,
        wrong: &mut Vec<Vec<Value>>,
    ) {
        let (topology, input) = (&self.dataflow.topology, &sink.inputs[0]);
        if last_write_wins(topology, sink) && !RowField::has_changes(topology, input) {
            let key = |row: &Vec<Value>| {
                Vec::from_iter(input.key.iter().map(|at| row.get(usize::from(*at)).cloned()))
            };
            let visible = BTreeSet::from_iter(found.counts().keys().map(key));
            let copies =
                |row: &Vec<Value>| expected.iter().filter(|other| *other == row).count() as i64;
            wrong.retain(|row| {
                found.multiplicity(row) > copies(row) || !visible.contains(&key(row))
            });
        }
    }

    /// Whether this is an upsert sink of a script, whose visible rows must end as the oracle's.
    fn keeps_lost_writes(&self, sink: &Component) -> bool {
        matches!(sink.kind, ComponentKind::Sink(Delivery::Idempotent))
            && self.scenario.origin.script().is_some()
            && !self.follows_timers(sink)
    }

    /// Whether timers can send rows to a component after the last checkpoint, where the oracle
    /// stops.
    fn follows_timers(&self, component: &Component) -> bool {
        let mut inputs =
            component.inputs.iter().map(|input| self.dataflow.topology.component(input.from));
        component.timing.has_processing_timers && !component.timing.flushes
            || inputs.any(|input| self.follows_timers(input))
    }

    /// Checks that the job has published its final table, and returns the reason to skip otherwise.
    fn check_table_is_final(
        &self,
        recovery: &dyn RecoveryChecker,
        end: &RunEnd<'_>,
    ) -> Result<(), Skipped> {
        let components = self.dataflow.topology.components();
        let has_event_time =
            components.iter().any(|component| component.timing.watermark_slot.is_some());
        if !recovery.has_finished() {
            Err(Skipped::Unfinished)
        } else if recovery.is_upgraded() {
            Err(Skipped::Upgraded)
        } else if recovery.has_removed_input() {
            Err(Skipped::InputRemoved)
        } else if has_event_time && self.input.is_unbounded {
            Err(Skipped::Endless)
        } else if has_event_time && self.is_compacted {
            Err(Skipped::Compacted)
        } else if !recovery.reopened_windows().is_empty() {
            Err(Skipped::Reopened)
        } else if end.restarts > 0 && !self.scenario.checkpoint.event_time && self.can_be_late() {
            Err(Skipped::EventTimeLost)
        } else {
            Ok(())
        }
    }

    /// Whether a record can be behind a watermark: because it is out of order by more than its
    /// spout allows, or because its partition can become idle.
    fn can_be_late(&self) -> bool {
        self.dataflow.topology.components().iter().any(|spout| {
            let Some(WatermarkSource { strategy, .. }) = spout.timing.source else { return false };
            let has_late = |times: &Vec<i64>| {
                let mut highest = BEGINNING;
                times.iter().any(|time| {
                    highest = highest.max(*time);
                    *time < highest.saturating_sub(strategy.disorder.as_millis())
                })
            };
            strategy.idle.is_some()
                || event_times(&self.dataflow, &self.input, spout).iter().any(has_late)
        })
    }

    /// Whether each record took effect exactly once: because the recovery mechanism uses
    /// changelogs, or because nothing in this run could have repeated or lost an effect.
    fn is_exact(&self, recovery: &dyn RecoveryChecker, end: &RunEnd<'_>) -> bool {
        let has_changelogs =
            !self.scenario.recovery.uses_acking() && !self.scenario.recovery.takes_checkpoints();
        has_changelogs
            || (end.restarts, end.replayed) == (0, 0)
                && recovery.duplicates() == DuplicateFacts::default()
    }

    fn has_state(&self) -> bool {
        self.dataflow.topology.components().iter().any(Component::has_state)
    }

    /// Returns the partitions of each spout, with the watermarks that their records saw.
    fn partitions(
        &self,
        recovery: &dyn RecoveryChecker,
        late: &[LateEntry],
    ) -> Vec<ReadPartition<'_>> {
        let watermarks = self.watermarks_seen(recovery, late);
        let mut read = Vec::new();
        for spout in self.dataflow.topology.components().iter().filter(|c| c.inputs.is_empty()) {
            let partitions = (0..=u16::MAX).zip(self.input.partitions.iter());
            for (id, log) in partitions.filter(|(id, _)| spout.partitions.contains(id)) {
                read.push(ReadPartition {
                    spout: &spout.name,
                    partition: Partition(id),
                    in_topic: spout.position_of(Root::new(Partition(id), 0)).partition(),
                    log: log.clone(),
                    watermarks: watermarks[usize::from(id)].clone(),
                });
            }
        }
        read
    }

    /// Returns the highest watermark that each record saw, by partition and offset. Only bolts next
    /// to spouts count: further downstream, watermarks depend on the speed of bolts.
    fn watermarks_seen(&self, recovery: &dyn RecoveryChecker, late: &[LateEntry]) -> Vec<Vec<i64>> {
        let topology = &*self.dataflow.topology;
        let mut watermarks = vec![Vec::new(); self.input.partitions.len()];
        if !topology.whole_input().is_some_and(|oracle| oracle.reads_watermarks()) {
            return watermarks;
        }
        let mut raise = |root: Root, watermark: i64| {
            let (partition, offset) = (usize::from(root.partition().0), root.offset() as usize);
            if let Some(highest) = watermarks.get_mut(partition).filter(|_| !root.is_timer()) {
                highest.resize(highest.len().max(offset + 1), BEGINNING);
                highest[offset] = highest[offset].max(watermark);
            }
        };
        for bolt in topology.components() {
            if !bolt.inputs.iter().any(|input| topology.component(input.from).inputs.is_empty()) {
                continue;
            }
            if let Some(results) = recovery.oracle_results() {
                for seen in &results.watermarks[usize::from(bolt.id.0)] {
                    raise(seen.root, seen.watermark);
                }
            }
            let entries = late.iter().map(|entry| &**entry);
            for (root, tuple) in entries.filter(|(_, tuple)| tuple.bolt == bolt.name) {
                raise(*root, tuple.watermark);
            }
        }
        watermarks
    }
}

/// Keeps the expected and the actual count of each wrong row, if a trace needs them.
fn keep_difference(
    findings: &mut Findings,
    sink: &Component,
    wrong: &[Vec<Value>],
    rows: &[Vec<Value>],
    found: &SinkResults,
) {
    let Some(kept) = findings.expected.as_mut().filter(|_| !wrong.is_empty()) else { return };
    let mut expected = SinkResults::default();
    rows.iter().for_each(|row| expected.apply_change(1, row));
    let copies =
        |row: &Vec<Value>| (row.clone(), [expected.multiplicity(row), found.multiplicity(row)]);
    kept.sinks.push(TableDifference::new(sink.id, wrong.iter().map(copies)));
}
