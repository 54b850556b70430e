//! Publications: which changes can be read.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use smol_str::SmolStr;
use stormglass_api::value::Value;
use stormglass_sim::units::Names;

use super::table::{GeneratedColumn, TableId, TableSchema};

/// Kind of change to a row or a table.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a kind of change", plural = "kinds of changes")]
pub enum ChangeKind {
    /// A row is inserted.
    Insert,
    /// A row is updated.
    Update,
    /// A row is deleted.
    Delete,
    /// All rows of a table are deleted.
    Truncate,
}

/// A set of tables whose changes can be read.
#[derive(Clone, Debug)]
pub struct Publication {
    /// If set, all tables are published except the listed ones.
    pub all_except: Option<Vec<TableId>>,
    /// Namespaces whose tables are all published.
    pub namespaces: Vec<SmolStr>,
    /// Tables that are published by name.
    pub tables: Vec<PublishedTable>,
    /// Kinds of changes that are published (the `publish` parameter).
    pub kinds: Vec<ChangeKind>,
    /// Whether a partition's changes are published as those of its topmost published ancestor
    /// (`publish_via_partition_root`).
    pub via_root: bool,
    /// Whether stored generated columns are published (`publish_generated_columns`).
    pub with_generated: bool,
}

/// A table that a publication lists by name, with its column list and row filter.
#[derive(Clone, Debug)]
pub struct PublishedTable {
    /// Id of the table.
    pub table: TableId,
    /// Published columns; `None` for all.
    pub columns: Option<Vec<usize>>,
    /// Filter for the published rows; `None` for all.
    pub filter: Option<RowFilter>,
}

type RowPredicate = dyn Fn(&[Value]) -> bool + Send + Sync;

/// The `WHERE` condition of a published table.
#[derive(Clone)]
pub struct RowFilter {
    /// Columns that the condition reads.
    pub columns: Vec<usize>,
    /// Returns whether a row with these values meets the condition.
    pub accepts: Arc<RowPredicate>,
}

impl fmt::Debug for RowFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RowFilter").field("columns", &self.columns).finish_non_exhaustive()
    }
}

impl Default for Publication {
    /// Publishes every kind of change, of no table.
    fn default() -> Self {
        Publication {
            all_except: None,
            namespaces: Vec::new(),
            tables: Vec::new(),
            kinds: ChangeKind::ALL.to_vec(),
            via_root: false,
            with_generated: false,
        }
    }
}

impl Publication {
    /// Returns the entry for a table that is published by name.
    pub(super) fn entry(&self, table: TableId) -> Option<&PublishedTable> {
        self.tables.iter().find(|entry| entry.table == table)
    }

    /// Whether the table is published by name, by namespace, or as one of all tables.
    pub(super) fn includes(&self, id: TableId, table: &TableSchema) -> bool {
        self.all_except.as_ref().is_some_and(|except| !except.contains(&id))
            || self.namespaces.contains(&table.namespace)
            || self.entry(id).is_some()
    }

    /// Returns the indexes of a table's published columns.
    pub(super) fn columns(&self, id: TableId, table: &TableSchema) -> Vec<usize> {
        let listed = self.entry(id).and_then(|entry| entry.columns.as_ref());
        let is_published = |index: &usize| {
            let column = &table.columns[*index];
            let by_default = match column.generated {
                GeneratedColumn::None => true,
                GeneratedColumn::Stored => self.with_generated,
                GeneratedColumn::Virtual => false,
            };
            !column.is_dropped && listed.map_or(by_default, |listed| listed.contains(index))
        };
        (0..table.columns.len()).filter(is_published).collect()
    }
}
