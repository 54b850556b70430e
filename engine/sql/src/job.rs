//! The logical plan of a whole script: the input of physical planning.

use std::ops::Range;

use crate::catalog::Table;
use crate::relation::Relation;
use crate::settings::{FlinkVersion, ScriptSettings};
pub use crate::syntax::OnConflict;

/// An `INSERT`, or a query without one.
#[derive(Clone, Debug)]
pub(crate) struct Insert {
    /// The query. With a target, its columns are the target's written columns.
    pub(crate) relation: Relation,
    /// Index of the target in [`Job::tables`].
    pub(crate) target: Option<usize>,
    /// Name of the sink. Inserts into the same table share it.
    pub(crate) sink: String,
    pub(crate) on_conflict: Option<OnConflict>,
    /// Whether a query without a target is published as upserts by its upsert key.
    pub(crate) is_keyed: bool,
    /// The settings at this statement.
    pub(crate) settings: ScriptSettings,
    /// Number of the statement, from 1.
    pub(crate) statement: usize,
    pub(crate) location: Range<usize>,
}

/// All inserts of a script, which run as one topology.
#[derive(Clone, Debug, Default)]
pub(crate) struct Job {
    /// All tables that were declared, including those that no insert uses.
    pub(crate) tables: Vec<Table>,
    pub(crate) inserts: Vec<Insert>,
    /// The settings at the last insert.
    pub(crate) settings: ScriptSettings,
    pub(crate) version: FlinkVersion,
}
