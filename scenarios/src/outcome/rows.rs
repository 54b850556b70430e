//! The rows that sinks have made visible, and the table that they add up to.
//!
//! They are what readers of the sink's target see, not what the oracle computes: a row that was
//! published twice is there twice. `recorder` collects them.

use std::collections::BTreeMap;

use stormglass_engine::operators::changes::RowKind;
use stormglass_sim::time::Instant;

mod recorder;

pub(crate) use recorder::RowRecorder;
pub use stormglass_format::rows::{ExpectedRows, PublishedRow, RowDifference, RowField};

/// Number of rows of each sink that [`RowRecording::First`] keeps.
pub const FIRST_ROWS: usize = 5;

/// Which of the published rows a run keeps. It changes nothing else.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum RowRecording {
    /// None; then they cost nothing.
    #[default]
    None,
    /// The first [`FIRST_ROWS`] of each sink.
    First,
    /// All.
    All,
}

/// A change that a sink has made visible.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VisibleChange {
    /// When it became visible. Changes from before a savepoint have the times of their own run.
    pub at: Instant,
    /// `+I` for a new row. A stream of changes has its own kinds. In a sink with keys, `+U`
    /// replaces the row of its key, and no `-U` comes before it.
    pub kind: RowKind,
    /// Fingerprint of the key, if the sink writes rows under keys.
    pub key: Option<u64>,
    /// The row.
    pub row: PublishedRow,
}

/// The changes that one sink has made visible.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SinkRows {
    /// Name of the sink; `TOPOLOGY/SINK` if it belongs to a submitted topology.
    pub sink: String,
    /// The fields of all its inputs, each once.
    pub fields: Vec<RowField>,
    /// The changes, in the order in which they became visible.
    pub changes: Vec<VisibleChange>,
    /// Number of the first changes that are from before the savepoint that the run started from.
    pub inherited: usize,
}

impl SinkRows {
    /// The table that the changes add up to: how often it has each row. The number is negative for
    /// a row that was retracted more often than it was added, and never 0.
    pub fn counts(&self) -> BTreeMap<PublishedRow, i64> {
        let mut counts: BTreeMap<PublishedRow, i64> = BTreeMap::new();
        let mut latest: BTreeMap<u64, &VisibleChange> = BTreeMap::new();
        for change in &self.changes {
            match change.key {
                Some(key) => drop(latest.insert(key, change)),
                None => {
                    let by = if change.kind.adds() { 1 } else { -1 };
                    *counts.entry(change.row.clone()).or_default() += by;
                }
            }
        }
        for change in latest.into_values().filter(|change| change.kind.adds()) {
            *counts.entry(change.row.clone()).or_default() += 1;
        }
        counts.retain(|_, times| *times != 0);
        counts
    }

    /// The rows of the table that the changes add up to, sorted by their values.
    pub fn table(&self) -> Vec<PublishedRow> {
        let copies = |(row, times)| std::iter::repeat_n(row, usize::try_from(times).unwrap_or(0));
        self.counts().into_iter().flat_map(copies).collect()
    }

    /// Number of retractions that found no row, because they were published again after a failure.
    pub fn unmatched_retractions(&self) -> u64 {
        self.counts().values().filter(|times| **times < 0).map(|times| times.unsigned_abs()).sum()
    }
}
