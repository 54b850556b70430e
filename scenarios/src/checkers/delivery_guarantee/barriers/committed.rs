//! Verifies, if a service lists its rows, that the table of each transactional sink finally has
//! exactly the committed rows (`output-equals-oracle`). `ExpectedOutputs` compares the committed
//! rows with the oracle's.
//!
//! Does not verify: the order of rows, which a table does not have, or intermediate states.
//! `visible-only-when-complete` and `ExpectedOutputs` judge each commit as it is reported.

use std::sync::Arc;

use stormglass_api::ids::{ComponentId, ServiceId, TaskId};
use stormglass_api::topology::{Component, ComponentKind};
use stormglass_cluster::observation::Observation;
use stormglass_reference::dataflow::Dataflow;
use stormglass_reference::expected_outputs::SinkOutput;
use stormglass_sim::time::Instant;
use stormglass_verdict::finding::Finding;
use stormglass_verdict::report::Findings;

use crate::checkers::delivery_guarantee::mechanism::StoredRows;
use crate::checkers::succession::Renumbering;

#[derive(Clone, Debug)]
struct Commit {
    sink: ComponentId,
    at: Instant,
    fingerprints: Arc<[u64]>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct CommittedRows(Vec<Commit>);

fn sorted(fingerprints: impl Iterator<Item = u64>) -> Vec<u64> {
    let mut all = Vec::from_iter(fingerprints);
    all.sort_unstable();
    all
}

/// Both lists are sorted, and copies count.
fn is_subset(part: &[u64], whole: &[u64]) -> bool {
    let mut rest = whole.iter();
    part.iter().all(|row| rest.any(|other| other == row))
}

fn is_transactional_sink(component: &&Component) -> bool {
    matches!(component.kind, ComponentKind::Sink(how) if how.is_transactional())
}

impl CommittedRows {
    pub(super) fn on_published(
        &mut self,
        dataflow: &Dataflow,
        task: TaskId,
        outputs: &[SinkOutput],
        at: Instant,
    ) {
        if let Some(sink) = dataflow.component(task).filter(|_| !outputs.is_empty()) {
            let fingerprints = outputs.iter().map(|(.., print)| *print).collect();
            self.0.push(Commit { sink: sink.id, at, fingerprints });
        }
    }

    pub(super) fn renumbered(self, numbers: Renumbering<'_>) -> Self {
        let convert = |old: Commit| Some(Commit { sink: numbers.component(old.sink)?, ..old });
        CommittedRows(self.0.into_iter().filter_map(convert).collect())
    }

    fn committed_after(&self, sink: &Component, time: Option<Instant>) -> Vec<u64> {
        let commits = self.0.iter().filter(|it| it.sink == sink.id && Some(it.at) > time);
        sorted(commits.flat_map(|commit| commit.fingerprints.iter().copied()))
    }

    pub(super) fn compare(
        &self,
        dataflow: &Dataflow,
        service: Option<ServiceId>,
        stored: &StoredRows,
        findings: &mut Findings,
    ) {
        let sinks = dataflow.topology.sinks().filter(|sink| sink.service == service);
        for sink in sinks.filter(is_transactional_sink) {
            let is_own = |task| dataflow.component(task).is_some_and(|it| it.id == sink.id);
            let found = sorted(stored.rows.iter().filter_map(|row| match row.observation {
                Observation::RowKept { task, print, .. } if is_own(task) => Some(print),
                _ => None,
            }));
            let all = self.committed_after(sink, None);
            let required = self.committed_after(sink, stored.damaged_until);
            if !is_subset(&required, &found) || !is_subset(&found, &all) {
                let (rows, committed) = (found.len() as u64, all.len() as u64);
                let finding = Finding::CommittedRowsDiffer { component: sink.id, rows, committed };
                findings.report(dataflow.subject_of(sink.id), finding, []);
            }
        }
    }
}
