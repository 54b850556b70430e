//! The records that a recovery mechanism has lost.

use stormglass_api::ids::{ComponentId, Root};
use stormglass_reference::dataflow::Dataflow;
use stormglass_verdict::finding::Finding;
use stormglass_verdict::report::Findings;

/// The committed records that have no effect in a component.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct LostRecords {
    pub(crate) component: ComponentId,
    pub(crate) roots: Vec<Root>,
}

impl LostRecords {
    /// Reports them, if there are any. The finding lists only a few, so all go into the evidence.
    pub(crate) fn report(self, dataflow: &Dataflow, findings: &mut Findings) {
        const MAX_LISTED_RECORDS: usize = 5;
        if self.roots.is_empty() {
            return;
        }
        let finding = Finding::RecordsWithoutEffect {
            component: self.component,
            records: self.roots.len() as u64,
            first: self.roots.iter().take(MAX_LISTED_RECORDS).copied().collect(),
        };
        findings.report(dataflow.subject_of(self.component), finding, []);
        findings.reported.evidence.add(self);
    }
}
