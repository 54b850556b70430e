//! The schema of a database: its tables and publications.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use smol_str::SmolStr;

use super::publication::{ChangeKind, Publication, RowFilter};
use super::table::{ReplicaIdentity, TableId, TableSchema};

/// Tables and publications. Each logged change knows the schema of its time.
#[derive(Clone, Debug, Default)]
pub struct DatabaseSchema {
    /// Its tables.
    pub tables: BTreeMap<TableId, TableSchema>,
    /// Its publications, by name.
    pub publications: BTreeMap<SmolStr, Publication>,
}

/// How a table is published to a reader of several publications.
pub(super) struct Published<'a> {
    /// The table as which it is shown.
    pub(super) as_table: TableId,
    /// The publications that have it as that table.
    pub(super) by: Vec<&'a Publication>,
}

impl Published<'_> {
    /// Whether one of them shows changes of a kind.
    pub(super) fn shows(&self, kind: ChangeKind) -> bool {
        self.by.iter().any(|publication| publication.kinds.contains(&kind))
    }

    /// The conditions on rows with a change of this kind: a row has to meet one of them. None if
    /// all rows are shown.
    pub(super) fn filters(&self, kind: ChangeKind) -> Option<Vec<&RowFilter>> {
        let by = self.by.iter().filter(|publication| publication.kinds.contains(&kind));
        by.map(|publication| publication.entry(self.as_table)?.filter.as_ref()).collect()
    }
}

impl DatabaseSchema {
    /// The number that the next table gets.
    pub fn next_table(&self) -> TableId {
        TableId(self.tables.last_key_value().map_or(0, |(last, _)| last.0 + 1))
    }

    /// A table, and those whose partition it is, from the lowest to the highest.
    fn line(&self, table: TableId) -> Vec<TableId> {
        let parent = |id: &TableId| self.tables.get(id)?.partition_of;
        core::iter::successors(Some(table), parent).collect()
    }

    /// How a publication shows a table: as which table, and how far that is above it.
    fn shown(&self, publication: &Publication, table: TableId) -> Option<(usize, TableId)> {
        let line = self.line(table);
        let has = |id: &TableId| self.tables.get(id).is_some_and(|of| publication.has(*id, of));
        let highest = line.iter().rposition(has)?;
        match publication.via_root {
            true => Some((highest, line[highest])),
            false => (!self.tables[&table].is_partitioned).then_some((0, table)),
        }
    }

    /// How these publications show a table, if any does. The one that shows it as the highest table
    /// wins.
    pub(super) fn published(&self, names: &[SmolStr], table: TableId) -> Option<Published<'_>> {
        let of = names.iter().filter_map(|name| self.publications.get(name));
        let shown: Vec<_> = of.filter_map(|of| Some((self.shown(of, table)?, of))).collect();
        let (highest, as_table) = shown.iter().map(|(shown, _)| *shown).max()?;
        let by = shown.iter().filter(|((level, _), _)| *level == highest).map(|(_, of)| *of);
        Some(Published { as_table, by: by.collect() })
    }

    /// Whether rows of a table may change in this way: a publication that shows it must be able to
    /// say which row it was.
    pub(super) fn allows(&self, id: TableId, kind: ChangeKind) -> bool {
        let table = &self.tables[&id];
        let key = table.identity_key();
        let is_whole = table.identity == ReplicaIdentity::Full;
        let of_key = |column: &usize| key.is_some_and(|key| key.contains(column));
        let allows = |publication: &Publication| {
            let Some((_, shown)) = self.shown(publication, id) else { return true };
            if table.is_unlogged || !publication.kinds.contains(&kind) {
                return true;
            }
            let entry = publication.entry(shown);
            let filter = entry.and_then(|entry| entry.filter.as_ref());
            let listed = entry.and_then(|entry| entry.columns.as_ref());
            let has_filter_columns =
                is_whole || filter.is_none_or(|filter| filter.columns.iter().all(of_key));
            let shows_key = listed.is_none_or(|listed| {
                !is_whole && key.unwrap_or_default().iter().all(|column| listed.contains(column))
            });
            (is_whole || key.is_some()) && has_filter_columns && shows_key
        };
        self.publications.values().all(allows)
    }
}
