//! Verifies: that each transaction of a sink task shows, once its checkpoint completed, exactly the
//! outputs that the oracle computed for it: same records, same children, same values, same number
//! (`output-equals-oracle`); at the end, that all of them did become visible (`no-loss`).
//!
//! Does not verify: the order of outputs within a transaction, or when they become visible.

use std::sync::Arc;

use stormglass_engine::model::ids::{CheckpointId, Child, Generation, Root, TaskId};

use crate::checkers::checker::Findings;
use crate::checkers::finding::{Finding, TupleId};
use crate::oracle::dataflow::Dataflow;

/// A transaction: the sink task, its generation, and the checkpoint that ends it.
pub(crate) type Name = (TaskId, Generation, CheckpointId);

/// One output: its record, its place below it, and the fingerprint of its values.
pub(crate) type Output = (Root, Child, u64);

/// The tuple of which an output was made.
pub(crate) fn tuple((root, child, _): Output) -> TupleId {
    TupleId { root, child }
}

/// A completed transaction whose outputs are not all visible.
#[derive(Clone, Debug)]
struct Transaction {
    name: Name,
    expected: Arc<Vec<Output>>,
    /// How many came in the expected order.
    matched: usize,
    /// All others, once one came out of order.
    loose: Vec<Output>,
}

impl Transaction {
    fn missing(&self) -> u64 {
        (self.expected.len() - self.matched - self.loose.len()) as u64
    }
}

/// The outputs that are yet to become visible.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outputs {
    open: Vec<Transaction>,
}

impl Outputs {
    /// A transaction completed: these outputs have to become visible.
    pub(crate) fn expect(&mut self, name: Name, expected: Vec<Output>) {
        if !expected.is_empty() {
            let (expected, matched, loose) = (Arc::new(expected), 0, Vec::new());
            self.open.push(Transaction { name, expected, matched, loose });
        }
    }

    /// Where a transaction stands among those that are open.
    #[inline]
    fn position(&self, name: Name) -> Option<usize> {
        self.open.iter().position(|open| open.name == name)
    }

    /// A transaction became visible. Whether its outputs are exactly the expected ones, in their
    /// order; if not, they have to be [looked at](Outputs::published) one by one.
    pub(crate) fn published_as_expected(&mut self, name: Name, outputs: &[Output]) -> bool {
        let at = self.position(name);
        let fits = |at: &usize| {
            let open = &self.open[*at];
            open.matched == 0 && open.loose.is_empty() && open.expected[..] == *outputs
        };
        at.filter(fits).map(|at| self.open.swap_remove(at)).is_some()
    }

    /// An output became visible. Returns what is wrong with it, if anything is.
    #[inline]
    pub(crate) fn published(&mut self, name: Name, output: Output) -> Option<Finding> {
        let Some(at) = self.position(name) else {
            let (task, _, checkpoint) = name;
            let tuple = tuple(output);
            return Some(Finding::OutputUnexpected { task, tuple, checkpoint });
        };
        let open = &mut self.open[at];
        if open.loose.is_empty() && open.expected[open.matched] == output {
            open.matched += 1;
        } else {
            open.loose.push(output);
        }
        if open.missing() > 0 {
            return None;
        }
        let open = self.open.swap_remove(at);
        (!open.loose.is_empty()).then(|| open.difference()).flatten()
    }

    /// A checkpoint is gone, and with it what it would still have made visible.
    pub(crate) fn forget(&mut self, checkpoint: CheckpointId) {
        self.open.retain(|open| open.name.2 != checkpoint);
    }
    /// What is yet to become visible: the first task, how many outputs, and of which checkpoint.
    pub(crate) fn pending(&self) -> Option<(TaskId, u64, CheckpointId)> {
        self.open.first().map(|open| (open.name.0, open.missing(), open.name.2))
    }
    /// At the end: all must be visible.
    pub(crate) fn finish(&self, dataflow: &Dataflow, findings: &mut Findings) {
        for open in &self.open {
            let (task, generation, checkpoint) = open.name;
            let (outputs, first) = (open.missing(), open.first_missing().0);
            let what = Finding::OutputsMissing { task, outputs, checkpoint, generation, first };
            findings.report(dataflow.subject(task), what, []);
        }
    }
}

impl Transaction {
    fn rest(&self) -> (Vec<Output>, Vec<Output>) {
        let mut expected = self.expected[self.matched..].to_vec();
        let mut came = self.loose.clone();
        expected.sort_unstable();
        came.sort_unstable();
        (expected, came)
    }
    fn first_missing(&self) -> Output {
        let (expected, came) = self.rest();
        let missing = expected.iter().find(|output| came.binary_search(output).is_err());
        missing.or(expected.first()).copied().unwrap_or((Root(0), Child::ROOT, 0))
    }
    #[cold]
    fn difference(&self) -> Option<Finding> {
        let (expected, came) = self.rest();
        let (mine, theirs) = expected.iter().zip(&came).find(|(mine, theirs)| mine != theirs)?;
        let (task, _, checkpoint) = self.name;
        let (expected, tuple) = (tuple(*mine), tuple(*theirs));
        Some(match tuple == expected {
            true => {
                let (found, expected) = (theirs.2, mine.2);
                Finding::OutputDiffers { task, tuple, checkpoint, found, expected }
            }
            false => Finding::OutputReplaced { task, tuple, checkpoint, expected },
        })
    }
}
