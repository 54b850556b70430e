//! The result of comparing each SQL sink with the meaning of its query.

use serde::{Serialize, Serializer};
use stormglass_reference_sql::meaning::{QueryLosses, RowCounts};
pub use stormglass_reference_sql::run_oracle::deviations::{Deviation, DeviationCause};
use stormglass_runner::difference::AnomalyCounts;
use stormglass_verdict::checks::Skipped;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ResultFacts {
    pub sink: String,
    /// Number of cells that were compared, including the open ones.
    pub cells: u64,
    /// Number of cells for which the query allows more than one value.
    pub open_cells: u64,
    /// The reason why the rows of some records were left out or open.
    #[serde(skip)]
    pub gap: Option<Skipped>,
    /// Empty if a reader of the sink sees what the query means.
    #[serde(rename = "differing_rows", serialize_with = "count_by_cause")]
    pub deviations: Vec<Deviation>,
    /// `None` if the query was not evaluated.
    #[serde(skip)]
    pub(crate) losses: Option<QueryLosses>,
    /// The losses that the user's own data has without the generated tables.
    #[serde(skip)]
    pub(crate) own_losses: QueryLosses,
    /// The table, if its query has open cells and a time to live.
    #[serde(skip)]
    pub(crate) open_table: Option<RowCounts>,
    /// Set if a restart has skipped records.
    #[serde(skip)]
    pub(crate) damage: Option<AnomalyCounts>,
}

fn count_by_cause<S: Serializer>(deviations: &[Deviation], to: S) -> Result<S::Ok, S::Error> {
    to.collect_map(deviations.iter().map(|deviation| (deviation.cause.name(), deviation.count)))
}
