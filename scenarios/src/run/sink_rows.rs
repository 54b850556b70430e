//! The rows that the sinks of a run publish, and their comparison with the expected ones.

use stormglass_engine::api::topology::{Component, ComponentKind, Delivery};
use stormglass_engine::api::value::Value;
use stormglass_format::input::Loader;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Guarantee, Scenario};

use super::{Run, Setup};
use crate::checkers::finding::{Finding, Name, Subject, Violation};
use crate::oracle::whole_input::RunEnd;
use crate::outcome::rows::{
    ExpectedRows, RowDifference, RowField, RowRecorder, RowRecording, SinkRows,
};
use crate::outcome::{CheckFacts, CheckKind, RunOutcome, Skipped};

impl Setup {
    /// Loads the expected rows that the scenario names.
    pub(super) fn with_expected_rows(self, loader: &Loader<'_>) -> Result<Setup, Diagnostic> {
        let expected = ExpectedRows::load(&self.scenario, &self.topology, loader)?.into();
        Ok(Setup { expected, ..self })
    }

    /// Whether all rows of at least one sink are needed.
    pub(super) fn needs_all_rows(&self) -> bool {
        self.rows == RowRecording::All || !self.expected.is_empty() || self.compares_visible_rows()
    }

    /// Whether visible rows are compared with the whole input, because no oracle computes them.
    fn compares_visible_rows(&self) -> bool {
        let Scenario { recovery, barriers, .. } = &*self.scenario;
        let has_oracle = recovery.takes_checkpoints() && barriers.mode == Guarantee::ExactlyOnce;
        self.topology.whole_input().is_some() && !has_oracle
    }

    /// Creates a recorder of the requested and expected rows; `None` if no rows are needed.
    pub(super) fn row_recorder(&self) -> Option<Box<RowRecorder>> {
        let keeps_first = self.rows >= RowRecording::First;
        if !keeps_first && !self.needs_all_rows() {
            return None;
        }
        let keeps_all = |sink: &str| {
            self.rows == RowRecording::All
                || self.expected.iter().any(|of| of.sink == sink)
                || self.compares_visible_rows()
        };
        let mut recorder = RowRecorder::new(&self.scenario, &self.topology, keeps_first, keeps_all);
        if let Some(savepoint) = self.savepoint.as_ref().filter(|_| self.needs_all_rows()) {
            let rerun = |run: &Setup| Setup { rows: RowRecording::All, ..run.clone() }.run().rows;
            let repeated = self.predecessor.as_deref().map(rerun);
            recorder.inherit(repeated.as_ref().unwrap_or(&savepoint.rows));
        }
        Some(Box::new(recorder))
    }
}

impl Run {
    /// Returns the changes that each sink has made visible so far, as far as [`Setup::rows`]
    /// requests them.
    pub fn rows(&self) -> Vec<SinkRows> {
        self.world.watcher().rows.as_ref().map_or(Vec::new(), |recorder| recorder.rows())
    }

    /// Compares the tables of the sinks with those that the topology computes from the whole input.
    pub(super) fn compare_with_whole_input(&mut self) {
        let Setup { topology, plan, savepoint: from, .. } = &*self.setup;
        let visible = self.setup.compares_visible_rows().then(|| self.rows());
        let outputs = |sink: &Component| {
            let rows = visible.as_ref()?.iter().find(|rows| rows.sink == sink.name)?;
            let has_kinds = sink.inputs.iter().all(|input| RowField::has_changes(topology, input));
            let outputs = rows.changes.iter().map(|change| {
                let is_plain = change.row.fields.first().is_some_and(|of| of.name == "change");
                let kind = (has_kinds && !is_plain).then(|| Value::from(change.kind.name()));
                kind.into_iter().chain(change.row.values.iter().cloned()).collect()
            });
            Some(outputs.collect())
        };
        let observer = self.world.watcher_mut();
        let generations = u64::from(observer.protocols.generations.generation.0);
        observer.checkers.compare_tables(&RunEnd {
            seed: plan.seed,
            restarts: generations.saturating_sub(1).max(from.is_some().into()),
            replayed: observer.metrics.flow_facts(0, 0).replayed,
            outputs: &outputs,
        });
    }

    /// Lists the checks of expected rows as skipped if the verdict was decided before them.
    pub(super) fn add_skipped_row_checks(&self, outcome: &mut RunOutcome) {
        if outcome.checks.iter().all(|of| of.check != CheckKind::ExpectedRows) {
            let skipped = CheckFacts::new(CheckKind::ExpectedRows, Err(Skipped::AlreadyDecided));
            outcome.checks.extend(
                self.setup.expected.iter().map(|of| skipped.clone().with_subject(&of.sink)),
            );
        }
    }

    /// Compares the sinks' tables with the expected rows. Called only if all other invariants hold.
    pub(super) fn check_expected_rows(&self, outcome: &mut RunOutcome) -> Option<Vec<Violation>> {
        let mut violations = Vec::new();
        for expected in self.setup.expected.iter() {
            let result = self.row_difference(expected, outcome).map(|difference| {
                let (sink, file) = (Name(expected.sink.clone()), Name(expected.file.clone()));
                violations.extend(difference.map(|difference| Violation {
                    subject: Subject::Component(sink.clone()),
                    finding: Finding::RowsDiffer { sink, file, difference },
                    at: outcome.ended,
                    events: Vec::new(),
                }));
            });
            outcome.checks.push(
                CheckFacts::new(CheckKind::ExpectedRows, result).with_subject(&expected.sink),
            );
        }
        Some(violations).filter(|all| !all.is_empty())
    }

    /// Returns the difference between a sink's table and the expected one, unless the guarantee
    /// allows it.
    fn row_difference(
        &self,
        expected: &ExpectedRows,
        outcome: &RunOutcome,
    ) -> Result<Option<RowDifference>, Skipped> {
        let recorder = self.world.watcher().rows.as_ref().expect("expected rows are recorded");
        if self.complete_at.is_none() || recorder.is_stopped {
            return Err(Skipped::Unfinished);
        }
        let sink = self.setup.topology.find(&expected.sink).expect("the sink was checked");
        let rows = recorder.rows_of(sink.id).expect("each sink has a recorder");
        let mut difference = expected.compare(&rows.counts());
        let RunOutcome { duplicates, flow, .. } = outcome;
        let guarantee = self.setup.scenario.guarantee;
        // A queue can receive a duplicate over a new connection, without any replay.
        let was_disturbed = flow.replayed > 0 || outcome.effective_faults() > 0;
        let may_repeat =
            guarantee == Guarantee::AtLeastOnce && (was_disturbed || duplicates.outputs > 0);
        if may_repeat {
            difference.repeated.clear();
        }
        if difference == RowDifference::default() {
            return Ok(None);
        }
        // In sums and changelog streams, a duplicate output changes other rows.
        let accumulates = matches!(sink.kind, ComponentKind::Sink(Delivery::Aggregating))
            || rows.changes.iter().any(|change| change.key.is_none() && !change.kind.adds());
        let is_allowed =
            duplicates.updates > 0 || duplicates.lost > 0 || duplicates.outputs > 0 && accumulates;
        match guarantee != Guarantee::ExactlyOnce && is_allowed {
            true => Err(Skipped::EffectsRepeated {
                restarts: outcome.restarts.len() as u64,
                replayed: flow.replayed,
            }),
            false => Ok(Some(difference)),
        }
    }
}
