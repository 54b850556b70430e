//! The table that a sink publishes as changes, compared with the one that a topology computes from
//! the whole input at once ([`WholeInput`]).
//!
//! The check runs under every recovery mechanism. Where the oracle has followed the run, the table
//! is made of its outputs, which other checks compare with the visible ones. Otherwise it is made
//! of the visible outputs themselves.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use stormglass_engine::api::time::{BEGINNING, LateTuple};
use stormglass_engine::api::topology::{Component, ReadRecord, WholeInput, WholeRun};
use stormglass_engine::api::value::Value;
use stormglass_engine::model::ids::{Partition, Root};
use stormglass_engine::model::log::InputLog;
use stormglass_format::scenario::{Guarantee, Medium, Scenario};

use super::dataflow::Dataflow;
use super::order_free::event_times;
use super::results::Results;
use crate::checkers::checker::{Conditions, Findings};
use crate::checkers::data_plane::late_tuples::Late;
use crate::checkers::finding::{Finding, Name, OutputRow, UserText};
use crate::checkers::recovery::mechanism::Mechanism;
use crate::outcome::{CheckFacts, CheckKind, DuplicateFacts, Skipped};

/// Compares the tables of the sinks at the end of a run.
#[derive(Clone, Debug)]
pub(crate) struct WholeInputCheck {
    scenario: Arc<Scenario>,
    dataflow: Arc<Dataflow>,
    /// All that was published, also the records that compaction has removed.
    input: InputLog,
    is_compacted: bool,
}

/// The end of a run.
pub(crate) struct RunEnd<'a> {
    pub(crate) seed: u64,
    /// Number of generations after the first, and of records that were read again.
    pub(crate) restarts: u64,
    pub(crate) replayed: u64,
    /// The visible outputs of a sink; none if they were left to the oracle.
    pub(crate) outputs: &'a dyn Fn(&Component) -> Option<Vec<Vec<Value>>>,
}

impl WholeInputCheck {
    pub(crate) fn new(run: &Conditions) -> WholeInputCheck {
        WholeInputCheck {
            scenario: Arc::clone(&run.scenario),
            dataflow: Arc::clone(&run.dataflow),
            input: run.published.as_ref().unwrap_or(&run.log).clone(),
            is_compacted: run.published.is_some(),
        }
    }

    /// Compares each table that the topology computes, and notes for each sink whether it did.
    pub(crate) fn finish(
        &self,
        (recovery, late): (&dyn Mechanism, &[Late]),
        end: &RunEnd<'_>,
        findings: &mut Findings,
    ) {
        let topology = &*self.dataflow.topology;
        let Some(whole) = topology.whole_input() else {
            return findings.note(CheckKind::WholeInput, Err(Skipped::NoReference));
        };
        for sink in topology.sinks() {
            let compare = || match topology.is_computed(sink) {
                true => self.compare(whole, sink, (recovery, late), end),
                false => Err(Skipped::NoReference),
            };
            let found = catch_unwind(AssertUnwindSafe(compare)).unwrap_or_else(|payload| {
                let check = Name(format!("the `whole_input` check of {}", sink.name));
                let message = UserText::of_panic(&*payload);
                Ok(Some(Finding::CheckPanicked { check, message, seed: end.seed }))
            });
            let result = found.map(|found| {
                let subject = || self.dataflow.subject_of(sink.id);
                found.into_iter().for_each(|what| findings.report(subject(), what, []));
            });
            findings.checks.push(CheckFacts::new(CheckKind::WholeInput, result).of(&sink.name));
        }
    }

    /// The difference between the tables of a sink, if there is one.
    fn compare(
        &self,
        whole: &dyn WholeInput,
        sink: &Component,
        (recovery, late): (&dyn Mechanism, &[Late]),
        end: &RunEnd<'_>,
    ) -> Result<Option<Finding>, Skipped> {
        self.has_final_table(recovery, end)?;
        let (evaluated, mut visible, mut is_exact) =
            (recovery.evaluated(), Results::default(), true);
        if evaluated.is_none() {
            let outputs = (end.outputs)(sink).ok_or(Skipped::AfterViolation)?;
            let changes = || outputs.iter().map(|output| whole.change(output));
            is_exact = self.is_exact(recovery, end);
            // Without state and retractions, repeated records can only repeat rows.
            if !is_exact && (self.has_state() || changes().any(|(by, _)| by < 0)) {
                let RunEnd { restarts, replayed, .. } = *end;
                return Err(Skipped::EffectsRepeated { restarts, replayed });
            }
            changes().for_each(|change| visible.change(change));
        }
        let found = evaluated.map_or(&visible, |of| &of.results[usize::from(sink.id.0)]);
        let input = self.read(recovery, late);
        let late: Vec<&LateTuple> = late.iter().map(|late| &late.1).collect();
        let in_order = self.scenario.input.medium != Medium::Queue;
        let rows =
            whole.table(&WholeRun { sink: &sink.name, input: &input, in_order, late: &late });
        let rows = rows.map_err(|reason| Skipped::Abstained { reason: UserText(reason) })?;
        let mut expected = Results::default();
        rows.iter().for_each(|row| expected.change((1, row)));
        let mut wrong = expected.wrong_rows(found);
        if !is_exact {
            let may_lose = self.scenario.guarantee == Guarantee::AtMostOnce;
            wrong.retain(|row| match (expected.times(row), found.times(row)) {
                (0, _) => true,
                (expected, found) if may_lose => found > expected,
                (expected, found) => found < expected,
            });
        }
        let example = wrong.first().map(|row| OutputRow(row.to_vec()));
        let rows = wrong.len() as u64;
        Ok((rows > 0).then_some(Finding::TableDiffers { component: sink.id, rows, example }))
    }

    /// Whether the job has published all that it makes of its input.
    fn has_final_table(&self, recovery: &dyn Mechanism, end: &RunEnd<'_>) -> Result<(), Skipped> {
        let components = self.dataflow.topology.components();
        let has_event_time = components.iter().any(|of| of.timing.clock.is_some());
        if !recovery.has_finished() {
            Err(Skipped::Unfinished)
        } else if has_event_time && self.input.endless {
            Err(Skipped::Endless)
        } else if has_event_time && self.is_compacted {
            Err(Skipped::Compacted)
        } else if !recovery.reopened().is_empty() {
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
            let Some((.., strategy)) = spout.timing.source else { return false };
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

    /// Whether each record had its effect once: because the scenario claims that, or because
    /// nothing happened in this run that could repeat or lose an effect.
    fn is_exact(&self, recovery: &dyn Mechanism, end: &RunEnd<'_>) -> bool {
        let has_changelogs =
            !self.scenario.recovery.acks() && !self.scenario.recovery.takes_checkpoints();
        has_changelogs
            || (end.restarts, end.replayed) == (0, 0)
                && recovery.duplicates() == DuplicateFacts::default()
    }

    fn has_state(&self) -> bool {
        self.dataflow.topology.components().iter().any(Component::has_state)
    }

    /// The records of each spout, with the watermarks that they met.
    fn read(&self, recovery: &dyn Mechanism, late: &[Late]) -> Vec<ReadRecord<'_>> {
        let topology = &*self.dataflow.topology;
        let is_spout = |component: &Component| component.inputs.is_empty();
        // What comes later depends on bolts: it is as late as they are slow.
        let first_bolts = topology.components().iter().filter(|component| {
            component.inputs.iter().any(|input| is_spout(topology.component(input.from)))
        });
        let mut met: BTreeMap<Root, i64> = BTreeMap::new();
        for bolt in first_bolts {
            let evaluated = recovery.evaluated().map(|of| &of.watermarks[usize::from(bolt.id.0)]);
            let reported = late.iter().filter(|late| late.1.bolt == bolt.name);
            let reported = reported.map(|late| (late.0, late.1.watermark));
            let evaluated = evaluated.into_iter().flatten().map(|met| (met.root, met.watermark));
            for (root, watermark) in evaluated.chain(reported) {
                let highest = met.entry(root).or_insert(BEGINNING);
                *highest = (*highest).max(watermark);
            }
        }
        let mut all = Vec::new();
        for spout in topology.components().iter().filter(|of| is_spout(of)) {
            let partitions = (0..=u16::MAX).zip(self.input.partitions.iter());
            for (at, log) in partitions.filter(|(at, _)| spout.partitions.contains(at)) {
                let partition = Partition(at);
                all.extend((0..).zip(log.records()).map(|(offset, record)| ReadRecord {
                    spout: &spout.name,
                    partition,
                    record,
                    watermark: met.get(&Root::new(partition, offset)).copied().unwrap_or(BEGINNING),
                }));
            }
        }
        all
    }
}
