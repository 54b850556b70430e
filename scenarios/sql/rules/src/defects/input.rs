//! The interface through which a defect's test inspects the input of a job.

use stormglass_api::component::Record;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sql_plan::job::Insert;
use stormglass_sql_plan::relation::Relation;

/// The known input of a job.
pub trait DefectInput {
    /// Returns the correct changes of a part of a query; `None` if it fails or has too many.
    fn changes(&self, insert: &Insert, part: &Relation) -> Option<Vec<TimedChange>>;
    fn records(&self, table: &str) -> Vec<&Record>;
}

#[derive(Clone, Debug)]
pub struct TimedChange {
    pub kind: RowKind,
    pub row: Vec<Value>,
    /// Index of the step of the input that causes the change.
    pub step: usize,
    /// The lowest watermark of the tables below, before that step.
    pub watermark: i64,
}
