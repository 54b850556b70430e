//! The state of a script that its queries are planned in.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_sim::time::Span;
use stormglass_sql_syntax::{Ident, SqlResult};

use crate::relation::Relation;
use crate::settings::{FlinkVersion, ScriptSettings};

#[derive(Clone, Debug, Default)]
pub struct Session {
    pub version: FlinkVersion,
    /// Whether a note can take the place of a mistake: notes are shown, and no release is chosen.
    pub is_lenient: bool,
    pub settings: ScriptSettings,
    /// Classes of the user-defined functions, by lower-case name.
    pub functions: BTreeMap<String, String>,
    /// For each name of a table in the current statement, by its offset: whether it is qualified,
    /// and the table or view that it refers to.
    pub resolved: BTreeMap<usize, (bool, SqlResult<Arc<Relation>>)>,
    /// The hints `STATE_TTL` of the current statement, by the offset of their `SELECT`.
    pub state_ttl: BTreeMap<usize, Vec<(Ident, Span)>>,
}
