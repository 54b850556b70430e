//! Verifies that each committed transaction contains exactly the outputs that the oracle computed
//! for it, with the same records, children and values (`output-equals-oracle`), and that all of
//! them finally become visible (`no-loss`).
//!
//! The order within a transaction is free, because a sink can commit it in parts. Where the order
//! decides the final table, the check `whole-input` compares that. An output that becomes visible
//! too early breaks `visible-only-when-complete`.

use std::sync::Arc;

use stormglass_api::ids::{CheckpointId, Child, Generation, Root, TaskId};
use stormglass_verdict::finding::{Finding, TupleId};
use stormglass_verdict::report::Findings;

use crate::dataflow::Dataflow;

/// Identifies a transaction: the sink task, its generation, and the checkpoint that ends it.
pub type TransactionKey = (TaskId, Generation, CheckpointId);

/// One output: its root record, its child number, and the fingerprint of its values.
pub type SinkOutput = (Root, Child, u64);

pub fn tuple_id((root, child, _): SinkOutput) -> TupleId {
    TupleId { root, child }
}

/// A transaction of a completed checkpoint whose outputs are not all visible yet.
#[derive(Clone, Debug)]
struct Transaction {
    key: TransactionKey,
    expected: Arc<Vec<SinkOutput>>,
    /// Number of leading outputs that were published in the expected order.
    matched: usize,
    /// Outputs published from the first mismatch on.
    unmatched: Vec<SinkOutput>,
}

impl Transaction {
    fn missing(&self) -> u64 {
        (self.expected.len() - self.matched - self.unmatched.len()) as u64
    }
}

/// Outputs that became visible before their checkpoint completed.
#[derive(Clone, Debug)]
struct EarlyCommit {
    key: TransactionKey,
    sorted_outputs: Vec<SinkOutput>,
}

impl EarlyCommit {
    fn is_covered_by(&self, (task, generation, checkpoint): TransactionKey) -> bool {
        let (own_task, own_generation, own_checkpoint) = self.key;
        own_task == task && own_generation == generation && own_checkpoint <= checkpoint
    }
}

/// The outputs that are yet to become visible.
#[derive(Clone, Debug, Default)]
pub struct ExpectedOutputs {
    open: Vec<Transaction>,
    early: Vec<EarlyCommit>,
}

impl ExpectedOutputs {
    /// Registers the outputs of a transaction whose checkpoint has completed.
    pub fn expect(&mut self, key: TransactionKey, mut expected: Vec<SinkOutput>) {
        for early in self.early.extract_if(.., |early| early.is_covered_by(key)) {
            expected.retain(|output| early.sorted_outputs.binary_search(output).is_err());
        }
        if !expected.is_empty() {
            let (expected, matched, unmatched) = (Arc::new(expected), 0, Vec::new());
            self.open.push(Transaction { key, expected, matched, unmatched });
        }
    }

    /// Records outputs that are visible before their checkpoint completes, and so are not lost.
    pub fn on_published_early(&mut self, key: TransactionKey, outputs: &[SinkOutput]) {
        let mut sorted_outputs = outputs.to_vec();
        sorted_outputs.sort_unstable();
        self.early.push(EarlyCommit { key, sorted_outputs });
    }

    #[inline]
    fn position(&self, key: TransactionKey) -> Option<usize> {
        self.open.iter().position(|open| open.key == key)
    }

    /// Closes a transaction if it published exactly the expected outputs, in order. Otherwise
    /// returns false, and each output must be passed to [`ExpectedOutputs::check_output`].
    pub fn close_if_equal(&mut self, key: TransactionKey, outputs: &[SinkOutput]) -> bool {
        let at = self.position(key);
        let is_equal = |at: &usize| {
            let open = &self.open[*at];
            open.matched == 0 && open.unmatched.is_empty() && open.expected[..] == *outputs
        };
        at.filter(is_equal).map(|at| self.open.swap_remove(at)).is_some()
    }

    /// Records a published output. Returns a finding if it is unexpected, or if it completes a
    /// transaction whose outputs differ from the expected ones.
    #[inline]
    pub fn check_output(&mut self, key: TransactionKey, output: SinkOutput) -> Option<Finding> {
        let Some(at) = self.position(key) else {
            let (task, _, checkpoint) = key;
            let tuple = tuple_id(output);
            return Some(Finding::OutputUnexpected { task, tuple, checkpoint });
        };
        let open = &mut self.open[at];
        if open.unmatched.is_empty() && open.expected[open.matched] == output {
            open.matched += 1;
        } else {
            open.unmatched.push(output);
        }
        if open.missing() > 0 {
            return None;
        }
        let open = self.open.swap_remove(at);
        (!open.unmatched.is_empty()).then(|| open.difference()).flatten()
    }

    pub(crate) fn drop_checkpoint(&mut self, checkpoint: CheckpointId) {
        self.open.retain(|Transaction { key: (.., id), .. }| *id != checkpoint);
    }
    /// Returns the task, number of missing outputs, and checkpoint of the first open transaction.
    pub fn pending(&self) -> Option<(TaskId, u64, CheckpointId)> {
        self.all_pending().next()
    }
    pub fn all_pending(&self) -> impl Iterator<Item = (TaskId, u64, CheckpointId)> {
        self.open.iter().map(|open| (open.key.0, open.missing(), open.key.2))
    }
    /// Forgets the transactions that nobody has to commit.
    pub fn retain(&mut self, is_due: &dyn Fn(TaskId, CheckpointId) -> bool) {
        self.open.retain(|&Transaction { key: (task, _, id), .. }| is_due(task, id));
    }
    /// Reports the outputs that are still not visible at the end of the run.
    pub fn finish(&self, dataflow: &Dataflow, findings: &mut Findings) {
        for open in &self.open {
            let (task, generation, checkpoint) = open.key;
            let (outputs, first) = (open.missing(), tuple_id(open.first_missing()).root);
            let finding = Finding::OutputsMissing { task, outputs, checkpoint, generation, first };
            findings.report(dataflow.subject(task), finding, []);
        }
    }
}

impl Transaction {
    fn sorted_remainder(&self) -> (Vec<SinkOutput>, Vec<SinkOutput>) {
        let mut expected = self.expected[self.matched..].to_vec();
        let mut actual = self.unmatched.clone();
        expected.sort_unstable();
        actual.sort_unstable();
        (expected, actual)
    }
    fn first_missing(&self) -> SinkOutput {
        let (expected, actual) = self.sorted_remainder();
        let missing = expected.iter().find(|output| actual.binary_search(output).is_err());
        missing.or(expected.first()).copied().unwrap_or((Root(0), Child::ROOT, 0))
    }
    #[cold]
    fn difference(&self) -> Option<Finding> {
        let (expected, actual) = self.sorted_remainder();
        let (oracle_output, engine_output) =
            expected.iter().zip(&actual).find(|(mine, theirs)| mine != theirs)?;
        let (task, _, checkpoint) = self.key;
        let (expected, tuple) = (tuple_id(*oracle_output), tuple_id(*engine_output));
        Some(match tuple == expected {
            true => {
                let ((.., found), (.., expected)) = (*engine_output, *oracle_output);
                Finding::OutputDiffers { task, tuple, checkpoint, found, expected }
            }
            false => Finding::OutputReplaced { task, tuple, checkpoint, expected },
        })
    }
}

#[derive(Clone, Debug)]
pub struct EpochWrites {
    pub task: TaskId,
    /// Each output with the fingerprint of its key.
    pub outputs: Vec<(u64, SinkOutput)>,
    /// Amounts added to the sums of an aggregating sink.
    pub sums: Vec<(u64, i64)>,
}
