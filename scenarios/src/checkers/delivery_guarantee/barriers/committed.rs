//! Verifies, if a service lists its rows, that the table of each transactional sink finally has
//! exactly the committed rows (`output-equals-oracle`). `ExpectedOutputs` compares the committed
//! rows with the oracle's. If the sink upserts, these are the last of each key, except deletions.
//!
//! Does not verify: the order of rows, which a table does not have, or intermediate states.
//! `visible-only-when-complete` and `ExpectedOutputs` check each commit as it is reported.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::ids::{ComponentId, ServiceId, TaskId};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::topology::{Component, ComponentKind, Topology};
use stormglass_api::value::{Value, fingerprint};
use stormglass_cluster::connector::BoundConnector;
use stormglass_cluster::message::Data;
use stormglass_cluster::observation::Observation;
use stormglass_reference::dataflow::Dataflow;
use stormglass_reference::expected_outputs::SinkOutput;
use stormglass_sim::hash::Mixer;
use stormglass_sim::time::Instant;
use stormglass_verdict::finding::Finding;
use stormglass_verdict::report::Findings;

use crate::checkers::delivery_guarantee::mechanism::StoredRows;
use crate::checkers::succession::Renumbering;

/// Fingerprints of a key and of its new row; the row is `None` for a deletion.
type Upsert = (u64, Option<u64>);

#[derive(Clone, Debug)]
struct Commit {
    sink: ComponentId,
    at: Instant,
    rows: u64,
    checksum: u128,
    /// Empty unless a fault may destroy data: only then is a part of the rows compared.
    fingerprints: Arc<[u64]>,
    /// The rows with a key, which the other fields omit.
    upserts: Arc<[Upsert]>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct CommittedRows {
    commits: Vec<Commit>,
    /// The meaning of each output of the sinks that upsert, by sink and [`identity`].
    upserts: BTreeMap<(u16, u64), Upsert>,
    may_destroy: bool,
}

/// Returns a hash of an output's tuple id and content.
fn identity(&(root, child, print): &SinkOutput) -> u64 {
    let mut mixer = Mixer::new();
    mixer.pair(root.0, child.0.into());
    mixer.word(print);
    mixer.finish64()
}

/// Returns an additive checksum, which depends on duplicates but not on order.
fn checksum(fingerprints: impl Iterator<Item = u64>) -> u128 {
    fingerprints.fold(0, |sum: u128, fingerprint| {
        let mut mixer = Mixer::new();
        mixer.word(fingerprint);
        sum.wrapping_add(mixer.finish())
    })
}

fn sorted(fingerprints: impl Iterator<Item = u64>) -> Vec<u64> {
    let mut list = Vec::from_iter(fingerprints);
    list.sort_unstable();
    list
}

/// Whether `part` is a sub-multiset of `whole`. Both lists must be sorted.
fn is_subset(part: &[u64], whole: &[u64]) -> bool {
    let mut rest = whole.iter();
    part.iter().all(|row| rest.any(|other| other == row))
}

fn is_transactional_sink(component: &&Component) -> bool {
    matches!(component.kind, ComponentKind::Sink(how) if how.is_transactional())
}

impl CommittedRows {
    pub(super) const fn new(may_destroy: bool) -> Self {
        CommittedRows { commits: Vec::new(), upserts: BTreeMap::new(), may_destroy }
    }

    /// Records the key and effect of each tuple sent to an upserting sink, because commits report
    /// only fingerprints.
    pub(super) fn on_batch(&mut self, topology: &Topology, data: &Data) {
        let component = topology.component_of(data.to);
        let merges = |id| topology.service(id).connector().merges_upserts();
        if !component.upserts || !component.service.is_some_and(merges) {
            return;
        }
        for (head, values) in data.batch.iter() {
            let input = component.input(topology.component_of(data.from).id, head.stream);
            let input = &component.inputs[input.expect("a sink receives only its inputs")];
            let key = Vec::from_iter(input.key.iter().map(|at| values[usize::from(*at)].clone()));
            let kind = values.first().and_then(Value::as_str).and_then(RowKind::named);
            let deletes = topology.stream_of(input).fields.has_changes()
                && kind.is_some_and(|kind| !kind.adds());
            let row = fingerprint(values);
            let output = (component.id.0, identity(&(head.root, head.child, row)));
            self.upserts.insert(output, (fingerprint(&key), (!deletes).then_some(row)));
        }
    }

    /// Records a commit of `outputs` by a sink task.
    pub(super) fn on_published(
        &mut self,
        dataflow: &Dataflow,
        task: TaskId,
        outputs: &[SinkOutput],
        at: Instant,
    ) {
        if let Some(sink) = dataflow.component(task)
            && !outputs.is_empty()
        {
            let upsert = |output| self.upserts.get(&(sink.id.0, identity(output))).copied();
            let upserts: Arc<[Upsert]> = outputs.iter().map_while(upsert).collect();
            let outputs = &outputs[upserts.len()..];
            let prints = outputs.iter().map(|(.., print)| *print);
            let (rows, checksum) = (outputs.len() as u64, checksum(prints.clone()));
            let fingerprints = if self.may_destroy { prints.collect() } else { Arc::default() };
            self.commits.push(Commit { sink: sink.id, at, rows, checksum, fingerprints, upserts });
        }
    }

    pub(super) fn renumbered(self, numbers: Renumbering<'_>) -> Self {
        let convert = |old: Commit| Some(Commit { sink: numbers.component(old.sink)?, ..old });
        let commits = self.commits.into_iter().filter_map(convert).collect();
        CommittedRows { commits, upserts: numbers.rows(self.upserts), ..self }
    }

    /// Returns the sorted fingerprints of the rows left by the commits after `time`. Rows without a
    /// key are included only if `may_destroy` is set.
    fn committed_after(&self, sink: &Component, time: Option<Instant>) -> Vec<u64> {
        let commits =
            self.commits.iter().filter(|commit| commit.sink == sink.id && Some(commit.at) > time);
        let mut latest = BTreeMap::new();
        latest.extend(commits.clone().flat_map(|commit| commit.upserts.iter().copied()));
        let inserted = commits.flat_map(|commit| commit.fingerprints.iter().copied());
        sorted(inserted.chain(latest.into_values().flatten()))
    }

    /// Compares the stored rows of each transactional sink of `service` with its commits.
    pub(super) fn compare(
        &self,
        dataflow: &Dataflow,
        service: Option<ServiceId>,
        stored: &StoredRows,
        findings: &mut Findings,
    ) {
        let sinks = dataflow.topology.sinks().filter(|sink| sink.service == service);
        for sink in sinks.filter(is_transactional_sink) {
            let is_sink_task =
                |task| dataflow.component(task).is_some_and(|component| component.id == sink.id);
            let stored_rows = sorted(stored.rows.iter().filter_map(|row| match row.observation {
                Observation::RowKept { task, print, .. } if is_sink_task(task) => Some(print),
                _ => None,
            }));
            let commits = self.commits.iter().filter(|commit| commit.sink == sink.id);
            let rows = stored_rows.len() as u64;
            let mut committed_rows = self.committed_after(sink, None);
            let mut committed = committed_rows.len() as u64;
            // If faults may destroy data, the table must contain all commits after the last loss,
            // and only committed rows. Otherwise its row count and checksum must match exactly.
            let is_right = if self.may_destroy {
                if stored.data_lost_until.is_some() {
                    // The loss of a commit brings back the rows that it has replaced.
                    let upserts = commits.flat_map(|commit| commit.upserts.iter());
                    committed_rows =
                        sorted(upserts.filter_map(|(_, row)| *row).chain(committed_rows));
                }
                is_subset(&self.committed_after(sink, stored.data_lost_until), &stored_rows)
                    && is_subset(&stored_rows, &committed_rows)
            } else {
                committed += commits.clone().map(|commit| commit.rows).sum::<u64>();
                let upserted = checksum(committed_rows.into_iter());
                let expected =
                    commits.map(|commit| commit.checksum).fold(upserted, u128::wrapping_add);
                rows == committed && checksum(stored_rows.into_iter()) == expected
            };
            if !is_right {
                let finding = Finding::CommittedRowsDiffer { component: sink.id, rows, committed };
                findings.report(dataflow.subject_of(sink.id), finding, []);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksums_add_up_in_any_order_and_tell_other_rows_apart() {
        let sum = |rows: &[u64]| checksum(rows.iter().copied());
        assert_eq!(sum(&[3, 1]).wrapping_add(sum(&[2])), sum(&[1, 2, 3]));
        assert_ne!(sum(&[1, 4]), sum(&[2, 3]));
        assert_ne!(sum(&[1, 1]), sum(&[2, 2]));
    }
}
