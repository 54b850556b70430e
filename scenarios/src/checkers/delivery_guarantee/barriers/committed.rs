//! Verifies, if a service lists its rows, that the table of each transactional sink finally has
//! exactly the committed rows (`output-equals-oracle`). `ExpectedOutputs` compares the committed
//! rows with the oracle's.
//!
//! Does not verify: the order of rows, or intermediate states.

use stormglass_api::ids::{ComponentId, ServiceId, TaskId};
use stormglass_api::topology::{Component, ComponentKind};
use stormglass_cluster::observation::Observation;
use stormglass_reference::dataflow::Dataflow;
use stormglass_reference::expected_outputs::SinkOutput;
use stormglass_sim::sorted::SortedMap;
use stormglass_verdict::finding::{Finding, Witness};
use stormglass_verdict::report::Findings;

/// Order-independent digest of rows: their number, and the sum of their fingerprints.
type RowDigest = (u64, u64);

/// Digest of the rows that each transactional sink has committed.
#[derive(Clone, Debug, Default)]
pub(super) struct CommittedRows(SortedMap<ComponentId, RowDigest>);

fn add_row((rows, sum): &mut RowDigest, fingerprint: u64) {
    *rows += 1;
    *sum = sum.wrapping_add(fingerprint);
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
    ) {
        if let Some(component) = dataflow.component(task) {
            let rows = self.0.entry(component.id).or_default();
            outputs.iter().for_each(|(.., print)| add_row(rows, *print));
        }
    }

    pub(super) fn compare(
        &self,
        dataflow: &Dataflow,
        service: Option<ServiceId>,
        rows: &[Witness],
        findings: &mut Findings,
    ) {
        let mut tables: SortedMap<ComponentId, RowDigest> = SortedMap::new();
        for row in rows {
            let Observation::RowKept { task, print, .. } = row.observation else { continue };
            if let Some(component) = dataflow.component(task) {
                add_row(tables.entry(component.id).or_default(), print);
            }
        }
        let sinks = dataflow.topology.sinks().filter(|sink| sink.service == service);
        for sink in sinks.filter(is_transactional_sink) {
            let digest_in =
                |digests: &SortedMap<ComponentId, RowDigest>| digests.get(&sink.id).copied();
            let found = digest_in(&tables).unwrap_or_default();
            let expected = digest_in(&self.0).unwrap_or_default();
            if found != expected {
                let (component, (rows, _), (committed, _)) = (sink.id, found, expected);
                let finding = Finding::CommittedRowsDiffer { component, rows, committed };
                findings.report(dataflow.subject_of(component), finding, []);
            }
        }
    }
}
