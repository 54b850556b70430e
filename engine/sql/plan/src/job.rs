//! The logical plan of a whole script: the input of physical planning.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use crate::catalog::Table;
use crate::relation::Relation;
use crate::settings::{FlinkVersion, ScriptSettings};
pub use crate::syntax::OnConflict;
use crate::syntax::{Ident, Query};

#[derive(Debug)]
pub(crate) struct WrittenQuery {
    pub(crate) query: Query,
    /// The tables and views that it reads, by the position of their name in the script.
    pub(crate) sources: BTreeMap<usize, WrittenSource>,
}

#[derive(Clone, Debug)]
pub(crate) enum WrittenSource {
    /// Index in [`Job::tables`].
    Table(usize),
    /// The query of a view, and the names that it gives to the columns.
    View(Arc<WrittenQuery>, Vec<Ident>),
}

/// An `INSERT`, or a query without one.
#[derive(Clone, Debug)]
pub(crate) struct Insert {
    /// The query. With a target, its columns are the target's written columns.
    pub(crate) relation: Relation,
    /// The query as it is written, if the sink takes its columns in their order.
    pub(crate) written: Option<Arc<WrittenQuery>>,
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
