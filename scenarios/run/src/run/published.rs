//! The rows that the sinks of a run publish, and their comparison with the expected ones.

use super::{Run, Setup};
use crate::checkers::finding::{Finding, Name, Subject, Violation};
use crate::input::Loader;
use crate::outcome::RunOutcome;
use crate::problem::Problem;
use crate::rows::{ExpectedRows, RowDifference, RowRecorder, RowRecording, SinkRows};
use crate::scenario::Guarantee;

impl Setup {
    /// The same with the expected rows that its scenario names.
    pub(super) fn with_expected_rows(self, loader: &Loader<'_>) -> Result<Setup, Problem> {
        let expected = ExpectedRows::of(&self.scenario, &self.topology, loader)?.into();
        Ok(Setup { expected, ..self })
    }

    /// Whether all rows of at least one sink are needed.
    pub(super) fn needs_all_rows(&self) -> bool {
        self.rows == RowRecording::All || !self.expected.is_empty()
    }

    /// A recorder of the rows that are asked for or expected; none if there are none.
    pub(super) fn row_recorder(&self) -> Option<Box<RowRecorder>> {
        let first = self.rows >= RowRecording::First;
        if !first && self.expected.is_empty() {
            return None;
        }
        let whole = |sink: &str| {
            self.rows == RowRecording::All || self.expected.iter().any(|of| of.sink == sink)
        };
        let mut recorder = RowRecorder::new(&self.scenario, &self.topology, first, whole);
        if let Some(savepoint) = self.from.as_ref().filter(|_| self.needs_all_rows()) {
            recorder.inherit(&savepoint.rows());
        }
        Some(Box::new(recorder))
    }
}

impl Run {
    /// The changes that each sink has made visible so far, as far as [`Setup::rows`] asks for them.
    pub fn rows(&self) -> Vec<SinkRows> {
        self.world.watcher().rows.as_ref().map_or(Vec::new(), |recorder| recorder.rows())
    }

    /// Compares the tables of a run in which all other invariants hold with the expected ones.
    pub(super) fn check_expected_rows(&self, outcome: &mut RunOutcome) -> Option<Vec<Violation>> {
        let recorder =
            self.world.watcher().rows.as_ref().filter(|_| !self.setup.expected.is_empty())?;
        if self.complete_at.is_none() || recorder.is_stopped {
            return None;
        }
        let (all, mut violations) = (self.rows(), Vec::new());
        for expected in self.setup.expected.iter() {
            let rows = all.iter().find(|rows| rows.sink == expected.sink)?;
            let mut difference = expected.compare(&rows.counts());
            if self.setup.scenario.guarantee != Guarantee::ExactlyOnce {
                let duplicates = outcome.duplicates;
                if duplicates.outputs > 0 {
                    difference.repeated.clear();
                }
                let retracts = rows.changes.iter().any(|of| of.key.is_none() && !of.kind.adds());
                if duplicates.updates > 0
                    || duplicates.lost > 0
                    || duplicates.outputs > 0 && retracts
                {
                    continue;
                }
            }
            if difference != RowDifference::default() {
                let (sink, file) = (Name(expected.sink.clone()), Name(expected.file.clone()));
                violations.push(Violation {
                    subject: Subject::Component(sink.clone()),
                    finding: Finding::RowsDiffer { sink, file, difference },
                    at: outcome.ended,
                    events: Vec::new(),
                });
            }
        }
        Some(violations).filter(|all| !all.is_empty())
    }
}
