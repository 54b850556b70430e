//! The rows of aggregating sinks.
//!
//! Verifies, at the end of a run whose input is covered, that each sum has every record
//! (`no-loss`), and if the run claims exactly-once, that none counts twice (`no-duplicate`) and
//! that the sum is the oracle's (`output-equals-oracle`).
//!
//! Does not verify: what the rows are in between; rows of a job that has lost a checkpoint, because
//! its table is ahead of it.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_engine::model::ids::ComponentId;

use crate::checkers::checker::Findings;
use crate::checkers::finding::Finding;
use crate::oracle::dataflow::Dataflow;

/// The component of a row, and the fingerprint of its key.
type Place = (u16, u64);

/// A sum, and the number of records in it.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(crate) struct Sum {
    pub(crate) value: i64,
    pub(crate) records: u64,
}

/// What is visible, and what is due by the last completed checkpoint.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sums {
    /// Whether each record must count once.
    exact: bool,
    visible: BTreeMap<Place, Sum>,
    due: BTreeMap<Place, Sum>,
    /// The receiver has started again: it will say of all rows what they are.
    forgotten: bool,
    /// A checkpoint was lost.
    pub(crate) ahead: bool,
    /// Number of records in rows that a fault has destroyed.
    pub(crate) destroyed: u64,
}

impl Sums {
    pub(crate) fn new(exact: bool) -> Self {
        Sums { exact, ..Sums::default() }
    }

    /// The receiver starts again.
    pub(crate) fn returned(&mut self) {
        self.forgotten = true;
    }

    /// The log of the receiver was destroyed, and all rows with it.
    pub(crate) fn destroy(&mut self) {
        self.destroyed += self.visible.values().map(|sum| sum.records).sum::<u64>();
        self.ahead = true;
    }

    /// A row is visible.
    pub(crate) fn found(&mut self, place: Place, sum: Sum) {
        if std::mem::take(&mut self.forgotten) {
            self.visible.clear();
        }
        self.visible.insert(place, sum);
    }

    /// A completed checkpoint covers a record.
    pub(crate) fn add(&mut self, place: Place, value: i64) {
        let due = self.due.entry(place).or_default();
        (due.value, due.records) = (due.value.wrapping_add(value), due.records + 1);
    }

    /// Each row that there is or should be: what is visible, and what is due.
    fn rows(&self) -> impl Iterator<Item = (Place, Sum, Sum)> {
        let of = |rows: &BTreeMap<Place, Sum>, at| rows.get(at).copied().unwrap_or_default();
        let places: BTreeSet<&Place> = self.visible.keys().chain(self.due.keys()).collect();
        let rows = places.into_iter().filter(|_| !self.ahead);
        rows.map(move |at| (*at, of(&self.visible, at), of(&self.due, at)))
    }

    /// Number of records that count again.
    pub(crate) fn counted_again(&self) -> u64 {
        self.rows().map(|(_, found, due)| found.records.saturating_sub(due.records)).sum()
    }

    /// At the end of a run whose whole input is covered.
    pub(crate) fn finish(&self, dataflow: &Dataflow, findings: &mut Findings) {
        for ((component, key), visible, due) in self.rows() {
            let component = ComponentId(component);
            let (found, expected) = (visible.records, due.records);
            let what = if found < expected {
                Finding::SumIncomplete { component, key, found, expected }
            } else if !self.exact || visible == due {
                continue;
            } else if found > expected {
                Finding::SumCountedAgain { component, key, found, expected }
            } else {
                let (found, expected) = (visible.value, due.value);
                Finding::SumDiffers { component, key, found, expected }
            };
            findings.report(dataflow.subject_of(component), what, []);
        }
    }
}
