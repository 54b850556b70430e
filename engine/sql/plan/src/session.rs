//! The session in which a script's queries are planned: its settings, functions and resolved names.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_sim::time::Span;
use stormglass_sql_syntax::{Ident, SqlResult, TextRange};

use crate::relation::Relation;
use crate::settings::{FlinkVersion, ScriptSettings};

#[derive(Clone, Debug)]
pub struct ResolvedName {
    pub is_qualified: bool,
    pub relation: SqlResult<Arc<Relation>>,
}

#[derive(Clone, Debug, Default)]
pub struct Session {
    pub version: FlinkVersion,
    /// Whether a note can take the place of an error: notes are shown, and no release is chosen.
    pub is_lenient: bool,
    pub settings: ScriptSettings,
    /// See [`crate::Script::qualify_clauses`].
    pub qualify_clauses: RefCell<Vec<(TextRange, usize)>>,
    /// Classes of the user-defined functions, by lower-case name.
    pub functions: BTreeMap<String, String>,
    /// The names of tables and views in the current statement, by their offset.
    pub resolved: BTreeMap<usize, ResolvedName>,
    /// The hints `STATE_TTL` of the current statement, by the offset of their `SELECT`.
    pub state_ttl: BTreeMap<usize, Vec<(Ident, Span)>>,
}
