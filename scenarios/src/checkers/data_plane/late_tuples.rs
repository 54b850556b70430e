//! The tuples that bolts report as late, without those that a replay reports again.

use std::collections::BTreeSet;
use std::sync::Arc;

use stormglass_engine::api::time::{LateKind, LateTuple};
use stormglass_engine::model::ids::{Child, Root, TaskId};

use crate::outcome::LateRecord;

/// A late tuple with its record. Clones of a run share it.
pub(crate) type Late = Arc<(Root, LateTuple)>;

/// The reports of the engine. Where the oracle repeats the run, its own list counts instead: that
/// has nothing of attempts that a failure undid.
#[derive(Clone, Debug, Default)]
pub(crate) struct LateReports {
    known: BTreeSet<(TaskId, (Root, Child, u32))>,
    pub(crate) all: Vec<Late>,
}

impl LateReports {
    pub(crate) fn add(&mut self, task: TaskId, execution: (Root, Child, u32), tuple: &LateTuple) {
        if self.known.insert((task, execution)) {
            self.all.push(Arc::new((execution.0, tuple.clone())));
        }
    }
}

/// The records of late tuples, each once per bolt, and the number of different ones.
pub(crate) fn records(all: &[Late], name: impl Fn(Root) -> String) -> (Vec<LateRecord>, u64) {
    let (mut listed, mut roots, mut records) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
    for (root, tuple) in all.iter().map(|late| &**late) {
        if tuple.kind != LateKind::Note && listed.insert((&tuple.bolt, *root)) {
            roots.insert(*root);
            records.push(LateRecord {
                component: tuple.bolt.to_string(),
                record: name(*root),
                dropped: tuple.kind == LateKind::Dropped,
                time: tuple.time,
                watermark: tuple.watermark,
            });
        }
    }
    (records, roots.len() as u64)
}
