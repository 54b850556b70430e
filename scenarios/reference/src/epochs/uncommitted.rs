//! Checks the reads that no checkpoint will cover, because the job was killed. Sinks without
//! transactions have already published their effects.
//!
//! A `Root` identifies an input record by partition and offset. The `History` lists what each task
//! has processed; an entry with `Child::ROOT` is the read of a record itself.

use stormglass_api::ids::{Child, Root, TaskId};
use stormglass_api::topology::SourceKind;
use stormglass_verdict::finding::{ElementKind, Finding, OrderViolation, StreamElement};
use stormglass_verdict::report::Findings;

use super::Oracle;
use crate::history::History;

impl Oracle {
    /// Reports a record of a log that a spout has skipped since the last completed checkpoint.
    pub fn check_uncommitted_reads(&self, history: &History, findings: &mut Findings) {
        let spouts = self.dataflow.topology.spouts();
        for spout in spouts.filter(|spout| spout.source.kind == SourceKind::Log) {
            spout.tasks().for_each(|task| self.report_first_gap(task, history, findings));
        }
    }

    /// Follows a spout task's reads, and reports the first offset that it skipped although the
    /// record was not removed.
    fn report_first_gap(&self, task: TaskId, history: &History, findings: &mut Findings) {
        let Some(task_history) = history.task(task) else { return };
        let spout = usize::from(self.dataflow.topology.component_of(task).id.0);
        let mut positions = self.positions[spout].clone();
        let entries = task_history.entries.until(u64::MAX).flatten();
        for entry in entries.filter(|entry| entry.child == Child::ROOT) {
            let (partition, offset) = (entry.root.partition(), entry.root.offset());
            let Some(next_offset) = positions.get_mut(usize::from(partition.0)) else { continue };
            let mut gap = (*next_offset..offset).map(|skipped| Root::new(partition, skipped));
            if let Some(skipped) = gap.find(|root| !self.removed[spout].contains(root)) {
                let finding = Finding::OutOfOrder {
                    task,
                    tuple: StreamElement { id: entry.tuple(), kind: ElementKind::Tuple },
                    from: entry.from,
                    generation: history.generation(),
                    why: OrderViolation::NextRecord(skipped),
                };
                let witness = history.witness(task, entry);
                return findings.report(self.dataflow.subject(task), finding, [witness]);
            }
            *next_offset = (*next_offset).max(offset + 1);
        }
    }
}
