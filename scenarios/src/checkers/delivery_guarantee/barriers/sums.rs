//! Checks the rows of aggregating sinks.
//!
//! Verifies, once checkpoints cover the whole input, that each sum includes every record
//! (`no-loss`). If the run claims exactly-once, also verifies that no record counts twice
//! (`no-duplicate`) and that the sum equals the oracle's (`output-equals-oracle`).
//!
//! A record can stay in a sum if a queue dead-letters it before its batch is repeated. A sink may
//! count as many surplus records as it has written tuples of such records.
//!
//! Does not verify: intermediate values, or the rows of a job that has lost a checkpoint. Neither
//! is guaranteed: the table can then be ahead of the job's state.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::ids::{Child, ComponentId, Root};
use stormglass_reference::dataflow::Dataflow;
use stormglass_verdict::finding::Finding;
use stormglass_verdict::report::Findings;

/// The component of a row, and the fingerprint of its key.
type SumKey = (u16, u64);

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(crate) struct Sum {
    pub(crate) value: i64,
    pub(crate) records: u64,
}

/// Visible sums, and the sums expected as of the last completed checkpoint.
#[derive(Clone, Debug, Default)]
pub(crate) struct SumChecker {
    exactly_once: bool,
    visible: BTreeMap<SumKey, Sum>,
    expected: BTreeMap<SumKey, Sum>,
    /// The visible sums at the last completed checkpoint, if timers can write after it.
    covered: Option<BTreeMap<SumKey, Sum>>,
    /// The tuples, by sink, that were written in attempts that failed.
    rolled_back: BTreeSet<(u16, Root, Child)>,
    /// Whether the sink system has restarted and is about to report all its rows again.
    expects_reload: bool,
    /// Whether the sums cannot be compared, because a checkpoint or the sink system's log was lost.
    pub(crate) is_incomparable: bool,
    /// Number of records in rows that a fault has destroyed.
    pub(crate) destroyed_records: u64,
}

impl SumChecker {
    pub(crate) fn new(exactly_once: bool) -> Self {
        SumChecker { exactly_once, ..SumChecker::default() }
    }

    /// Keeps the sums at a completed checkpoint, because timers can raise them after the last one.
    pub(crate) fn keep_covered(&mut self) {
        self.covered = Some(self.visible.clone());
    }

    pub(crate) fn on_rolled_back(&mut self, sink: u16, root: Root, child: Child) {
        self.rolled_back.insert((sink, root, child));
    }

    pub(crate) fn on_sink_system_restarted(&mut self) {
        self.expects_reload = true;
    }

    /// Handles the destruction of the sink system's log, which holds all rows.
    pub(crate) fn on_log_destroyed(&mut self) {
        self.destroyed_records += self.visible.values().map(|sum| sum.records).sum::<u64>();
        self.is_incomparable = true;
    }

    pub(crate) fn set_visible(&mut self, key: SumKey, sum: Sum) {
        if std::mem::take(&mut self.expects_reload) {
            self.visible.clear();
        }
        self.visible.insert(key, sum);
    }

    /// Adds a record that a completed checkpoint covers to the expected sum.
    pub(crate) fn add_expected(&mut self, key: SumKey, value: i64) {
        let expected = self.expected.entry(key).or_default();
        expected.value = expected.value.wrapping_add(value);
        expected.records += 1;
    }

    /// Returns the visible and the expected sum of each row that exists or should exist.
    fn rows(&self) -> impl Iterator<Item = (SumKey, Sum, Sum)> {
        let sum_in = |rows: &BTreeMap<SumKey, Sum>, key| rows.get(key).copied().unwrap_or_default();
        let keys: BTreeSet<&SumKey> = self.visible.keys().chain(self.expected.keys()).collect();
        let rows = keys.into_iter().filter(|_| !self.is_incomparable);
        rows.map(move |key| {
            let visible = sum_in(&self.visible, key);
            let covered = self.covered.as_ref().map(|rows| sum_in(rows, key));
            let expected = sum_in(&self.expected, key);
            // A sum that was correct at the last checkpoint and has grown since, through timers,
            // counts as correct.
            let is_ahead = covered == Some(expected) && visible.records > expected.records;
            (*key, if is_ahead { expected } else { visible }, expected)
        })
    }

    /// Returns the number of records that the sums include more than once.
    pub(crate) fn duplicates(&self) -> u64 {
        self.rows()
            .map(|(_, visible, expected)| visible.records.saturating_sub(expected.records))
            .sum()
    }

    /// Compares the sums. Call this at the end, if checkpoints cover the whole input.
    /// `removed` has the records that no replay can repeat, by component.
    pub(crate) fn finish(
        &self,
        dataflow: &Dataflow,
        removed: &[BTreeSet<Root>],
        findings: &mut Findings,
    ) {
        // By sink: the number of surplus records that it may count, because it wrote them in a
        // failed attempt and a queue has since removed them.
        let mut dead_tuples = vec![0; dataflow.topology.components().len()];
        for (sink, root, _) in &self.rolled_back {
            let is_dead = removed.iter().any(|records| records.contains(root));
            dead_tuples[usize::from(*sink)] += u64::from(is_dead);
        }
        for ((component, key), visible, oracle_sum) in self.rows() {
            let dead = &mut dead_tuples[usize::from(component)];
            let component = ComponentId(component);
            let (found, expected) = (visible.records, oracle_sum.records);
            let finding = if found < expected {
                Finding::SumIncomplete { component, key, found, expected }
            } else if !self.exactly_once || visible == oracle_sum {
                continue;
            } else if (1..=*dead).contains(&(found - expected)) {
                *dead -= found - expected;
                continue;
            } else if found > expected {
                Finding::SumCountedAgain { component, key, found, expected }
            } else {
                let (found, expected) = (visible.value, oracle_sum.value);
                Finding::SumDiffers { component, key, found, expected }
            };
            findings.report(dataflow.subject_of(component), finding, []);
        }
    }
}
