//! Publications: which changes can be read.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use smol_str::SmolStr;

use super::table::{GeneratedColumn, TableId, TableSchema};
use crate::api::value::Value;

stormglass_sim::names! {
    /// What happened to a row or to a table.
    ChangeKind, "a kind of change", "kinds of changes":
    /// A row is new.
    Insert = "insert",
    /// A row has other values.
    Update = "update",
    /// A row is gone.
    Delete = "delete",
    /// All rows of a table are gone.
    Truncate = "truncate",
}

/// A set of tables whose changes can be read.
#[derive(Clone, Debug)]
pub struct Publication {
    /// All tables, except those of this list.
    pub all_except: Option<Vec<TableId>>,
    /// All tables of these namespaces.
    pub namespaces: Vec<SmolStr>,
    /// These tables.
    pub tables: Vec<PublishedTable>,
    /// Which changes.
    pub kinds: Vec<ChangeKind>,
    /// Changes of a partition are shown as those of the highest table above it that is published.
    pub via_root: bool,
    /// Stored columns whose values follow from others are shown.
    pub with_generated: bool,
}

/// A table of a publication.
#[derive(Clone, Debug)]
pub struct PublishedTable {
    /// The table.
    pub table: TableId,
    /// Which columns; if none, all.
    pub columns: Option<Vec<usize>>,
    /// Which rows; if none, all.
    pub filter: Option<RowFilter>,
}

/// Whether a row with these values is wanted.
type Accepts = dyn Fn(&[Value]) -> bool + Send + Sync;

/// A condition on rows.
#[derive(Clone)]
pub struct RowFilter {
    /// The columns that it looks at.
    pub columns: Vec<usize>,
    /// Whether a row with these values meets it.
    pub accepts: Arc<Accepts>,
}

impl fmt::Debug for RowFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RowFilter").field("columns", &self.columns).finish_non_exhaustive()
    }
}

impl Default for Publication {
    /// Publishes every kind of change, of no table.
    fn default() -> Self {
        use ChangeKind::{Delete, Insert, Truncate, Update};
        Publication {
            all_except: None,
            namespaces: Vec::new(),
            tables: Vec::new(),
            kinds: Vec::from([Insert, Update, Delete, Truncate]),
            via_root: false,
            with_generated: false,
        }
    }
}

impl Publication {
    /// What it says of a table, if it names it.
    pub(super) fn entry(&self, table: TableId) -> Option<&PublishedTable> {
        self.tables.iter().find(|entry| entry.table == table)
    }

    /// Whether it has a table by its name, its namespace, or since it has all.
    pub(super) fn has(&self, id: TableId, table: &TableSchema) -> bool {
        self.all_except.as_ref().is_some_and(|except| !except.contains(&id))
            || self.namespaces.contains(&table.namespace)
            || self.entry(id).is_some()
    }

    /// The columns of a table that it shows.
    pub(super) fn columns(&self, id: TableId, table: &TableSchema) -> Vec<usize> {
        let listed = self.entry(id).and_then(|entry| entry.columns.as_ref());
        let is_shown = |at: &usize| {
            let column = &table.columns[*at];
            let by_default = match column.generated {
                GeneratedColumn::None => true,
                GeneratedColumn::Stored => self.with_generated,
                GeneratedColumn::Virtual => false,
            };
            !column.is_dropped && listed.map_or(by_default, |listed| listed.contains(at))
        };
        (0..table.columns.len()).filter(is_shown).collect()
    }
}
