//! Verifies that each committed transaction contains exactly the outputs that the oracle computed
//! for it, with the same records, children and values (`output-equals-oracle`), and that all of
//! them finally become visible (`no-loss`).
//!
//! An output is identified by its *root*, the input record from which it descends, and its *child*
//! number among the descendants of that record. The *oracle* computes the expected outputs without
//! a cluster. A *generation* is one numbered assignment of tasks to workers.
//!
//! The order within a transaction is free, because a sink can commit it in parts. Where the order
//! decides the final table, the check `whole-input` compares that. An output that becomes visible
//! too early violates `visible-only-when-complete`.

use std::sync::Arc;

use stormglass_api::ids::{CheckpointId, Child, Generation, Root, TaskId};
use stormglass_verdict::finding::{Finding, TupleId};
use stormglass_verdict::report::Findings;

use crate::dataflow::Dataflow;

/// Identifies a transaction: the sink task, its generation, and the checkpoint that ends it.
pub type TransactionKey = (TaskId, Generation, CheckpointId);

/// One output: its root record, its child number, and the fingerprint of its values.
pub type SinkOutput = (Root, Child, u64);

/// Returns the id of the tuple that an output came from.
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
    /// Returns the number of outputs that are yet to be published.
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
    /// Whether the given transaction is of the same task and generation, and ends no earlier.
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
        let Some(index) = self.position(key) else { return false };
        let open = &self.open[index];
        let is_equal =
            open.matched == 0 && open.unmatched.is_empty() && open.expected[..] == *outputs;
        if is_equal {
            self.open.swap_remove(index);
        }
        is_equal
    }

    /// Records a published output. Returns a finding if it is unexpected, or if it completes a
    /// transaction whose outputs differ from the expected ones.
    #[inline]
    pub fn check_output(&mut self, key: TransactionKey, output: SinkOutput) -> Option<Finding> {
        let Some(index) = self.position(key) else {
            let (task, _, checkpoint) = key;
            let tuple = tuple_id(output);
            return Some(Finding::OutputUnexpected { task, tuple, checkpoint });
        };
        let open = &mut self.open[index];
        if open.unmatched.is_empty() && open.expected[open.matched] == output {
            open.matched += 1;
        } else {
            open.unmatched.push(output);
        }
        if open.missing() > 0 {
            return None;
        }
        let open = self.open.swap_remove(index);
        (!open.unmatched.is_empty()).then(|| open.difference()).flatten()
    }

    pub(crate) fn drop_checkpoint(&mut self, checkpoint: CheckpointId) {
        self.open.retain(|Transaction { key: (.., id), .. }| *id != checkpoint);
    }
    /// Returns the task, number of missing outputs, and checkpoint of the first open transaction.
    pub fn pending(&self) -> Option<(TaskId, u64, CheckpointId)> {
        self.all_pending().next()
    }
    /// Like [`ExpectedOutputs::pending`], for all open transactions.
    pub fn all_pending(&self) -> impl Iterator<Item = (TaskId, u64, CheckpointId)> {
        self.open.iter().map(|open| (open.key.0, open.missing(), open.key.2))
    }
    /// Keeps only the transactions that must still be committed, according to `is_due`.
    pub fn retain(&mut self, is_due: &dyn Fn(TaskId, CheckpointId) -> bool) {
        self.open.retain(|&Transaction { key: (task, _, id), .. }| is_due(task, id));
    }
    /// Reports the outputs that are still not visible at the end of the run. The subject of each
    /// finding, which it blames, is the sink's component.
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
    /// Returns the expected and the published outputs after the matched prefix, both sorted.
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
    /// Describes the first difference between the expected and the published outputs. Returns
    /// `None` if they differ only in order.
    #[cold]
    fn difference(&self) -> Option<Finding> {
        let (oracle_outputs, engine_outputs) = self.sorted_remainder();
        let (oracle_output, engine_output) =
            oracle_outputs.iter().zip(&engine_outputs).find(|(oracle, engine)| oracle != engine)?;
        let (task, _, checkpoint) = self.key;
        let (expected_tuple, tuple) = (tuple_id(*oracle_output), tuple_id(*engine_output));
        Some(if tuple == expected_tuple {
            // The tuple is the right one, so the fingerprints of its values differ.
            let ((.., found), (.., expected)) = (*engine_output, *oracle_output);
            Finding::OutputDiffers { task, tuple, checkpoint, found, expected }
        } else {
            Finding::OutputReplaced { task, tuple, checkpoint, expected: expected_tuple }
        })
    }
}

/// The writes that one task of a non-transactional sink must make in an epoch, the interval
/// between two checkpoints.
#[derive(Clone, Debug)]
pub struct EpochWrites {
    /// The sink task.
    pub task: TaskId,
    /// Pairs of the fingerprint of a key (0 unless the sink is idempotent) and an output.
    pub outputs: Vec<(u64, SinkOutput)>,
    /// For an aggregating sink: pairs of the fingerprint of a key and an amount added to its sum.
    pub sums: Vec<(u64, i64)>,
}
