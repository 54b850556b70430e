//! Collects the tuples that bolts report as late, ignoring repeated reports during replays.
//!
//! A tuple is identified by its `Root`, the input record from which it derives, and its `Child` id
//! among that record's descendants.

use std::collections::BTreeSet;
use std::sync::Arc;

use stormglass_api::ids::{Child, Root, TaskId};
use stormglass_api::time::{LateKind, LateTuple};
use stormglass_reference::event_time::LateEntry;

use crate::outcome::LateRecord;

/// Late tuples as reported by the engine. If the oracle evaluates the run, its own list is used
/// instead, because that list excludes attempts that a failure rolled back.
#[derive(Clone, Debug, Default)]
pub(crate) struct LateReports {
    reported: BTreeSet<(TaskId, (Root, Child, u32))>,
    pub(crate) entries: Vec<LateEntry>,
}

impl LateReports {
    pub(crate) fn add(&mut self, task: TaskId, execution: (Root, Child, u32), tuple: &LateTuple) {
        if self.reported.insert((task, execution)) {
            let (root, ..) = execution;
            self.entries.push(Arc::new((root, tuple.clone())));
        }
    }
}

/// Returns the records with late tuples, once per bolt, and the number of distinct records.
pub(crate) fn late_records(
    entries: &[LateEntry],
    name: impl Fn(Root) -> String,
) -> (Vec<LateRecord>, u64) {
    let (mut listed, mut roots, mut records) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
    for (root, tuple) in entries.iter().map(|late| &**late) {
        if tuple.kind.is_late_tuple() && listed.insert((&tuple.bolt, *root)) {
            roots.insert(*root);
            records.push(LateRecord {
                component: tuple.bolt.to_string(),
                record: name(*root),
                root: *root,
                dropped: tuple.kind == LateKind::Dropped,
                time: tuple.time,
                watermark: tuple.watermark,
            });
        }
    }
    (records, roots.len() as u64)
}
