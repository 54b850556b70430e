//! The result of comparing each SQL sink with the batch result of its query.
//!
//! A *cell* is one value of a result row. It is *open* if the query allows more than one value for
//! it.

use serde::{Serialize, Serializer};
use stormglass_reference_sql::batch_result::{OpenPart, QueryLosses, RowCounts};
pub use stormglass_reference_sql::run_oracle::deviations::{Deviation, DeviationCause};
use stormglass_runner::difference::AnomalyCounts;
use stormglass_verdict::checks::Skipped;

/// The comparison of one SQL sink's table with the batch result of its query.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ResultFacts {
    /// Name of the sink.
    pub sink: String,
    /// Number of cells that were compared, including the open ones.
    pub cells: u64,
    /// Number of cells for which the query allows more than one value.
    pub open_cells: u64,
    /// The columns and rows that the query leaves open, with the causes.
    #[serde(skip)]
    pub(crate) openings: Vec<OpenPart>,
    /// The reason why the rows of some records were left out, or allowed to have any value.
    #[serde(skip)]
    pub gap: Option<Skipped>,
    /// The differing rows, by cause. Empty if readers of the sink see the batch result.
    #[serde(rename = "differing_rows", serialize_with = "count_by_cause")]
    pub deviations: Vec<Deviation>,
    /// What the query itself loses, for example by overflowing sums; `None` if it was not
    /// evaluated.
    #[serde(skip)]
    pub(crate) losses: Option<QueryLosses>,
    /// The losses that the user's own data has without the generated tables.
    #[serde(skip)]
    pub(crate) own_losses: QueryLosses,
    /// The table, if its query has open cells and a time to live.
    #[serde(skip)]
    pub(crate) open_table: Option<RowCounts>,
    /// Counts of missing, changed and repeated rows, if a restart has skipped records.
    #[serde(skip)]
    pub(crate) anomalies: Option<AnomalyCounts>,
}

fn count_by_cause<S: Serializer>(deviations: &[Deviation], to: S) -> Result<S::Ok, S::Error> {
    to.collect_map(deviations.iter().map(|deviation| (deviation.cause.name(), deviation.count)))
}
