//! The schema of a database: its tables and publications.

use alloc::vec::Vec;

use smol_str::SmolStr;

use stormglass_sim::sorted::SortedMap;

use super::publication::{ChangeKind, Publication, RowFilter};
use super::table::{ReplicaIdentity, TableId, TableSchema};

/// Tables and publications. Each logged change refers to the schema at the time it was made.
#[derive(Clone, Debug, Default)]
pub struct DatabaseSchema {
    /// Table definitions by id.
    pub tables: SortedMap<TableId, TableSchema>,
    /// Publications by name.
    pub publications: SortedMap<SmolStr, Publication>,
}

/// How a table is published to a reader of several publications.
pub(super) struct PublishedRelation<'a> {
    /// Table that changes are published as: the table itself, or an ancestor of a partition.
    pub(super) as_table: TableId,
    /// Publications that publish the table as `as_table`.
    pub(super) publications: Vec<&'a Publication>,
}

impl PublishedRelation<'_> {
    pub(super) fn publishes(&self, kind: ChangeKind) -> bool {
        self.publications.iter().any(|publication| publication.kinds.contains(&kind))
    }

    /// Returns the row filters for this kind of change; a row must pass at least one. Returns
    /// `None` if all rows are published.
    pub(super) fn filters(&self, kind: ChangeKind) -> Option<Vec<&RowFilter>> {
        let matching =
            self.publications.iter().filter(|publication| publication.kinds.contains(&kind));
        matching.map(|publication| publication.entry(self.as_table)?.filter.as_ref()).collect()
    }
}

impl DatabaseSchema {
    /// Returns the id for a new table: one above the highest existing id.
    pub fn next_table(&self) -> TableId {
        TableId(self.tables.iter().next_back().map_or(0, |(last, _)| last.0 + 1))
    }

    /// Returns a table followed by its partitioned ancestors, up to the root.
    fn ancestry(&self, table: TableId) -> Vec<TableId> {
        let parent = |id: &TableId| self.tables.get(id)?.partition_of;
        core::iter::successors(Some(table), parent).collect()
    }

    /// Returns the table that `publication` publishes `table` as, preceded by its number of levels
    /// above `table`.
    fn published_as(&self, publication: &Publication, table: TableId) -> Option<(usize, TableId)> {
        let ancestry = self.ancestry(table);
        let is_included = |id: &TableId| {
            self.tables.get(id).is_some_and(|schema| publication.includes(*id, schema))
        };
        let highest = ancestry.iter().rposition(is_included)?;
        match publication.via_root {
            true => Some((highest, ancestry[highest])),
            false => (!self.tables[&table].is_partitioned).then_some((0, table)),
        }
    }

    /// Returns how the named publications publish a table, if any does. The publications that
    /// publish it as the highest ancestor win.
    pub(super) fn published(
        &self,
        names: &[SmolStr],
        table: TableId,
    ) -> Option<PublishedRelation<'_>> {
        let publications = names.iter().filter_map(|name| self.publications.get(name));
        let targets: Vec<_> = publications
            .filter_map(|publication| Some((self.published_as(publication, table)?, publication)))
            .collect();
        let (highest, as_table) = targets.iter().map(|(target, _)| *target).max()?;
        let winners = targets
            .iter()
            .filter(|((level, _), _)| *level == highest)
            .map(|(_, publication)| *publication);
        Some(PublishedRelation { as_table, publications: winners.collect() })
    }

    /// Whether rows of a table may be updated or deleted (`kind`). Each publication of that change
    /// needs a replica identity that covers its row filter and is covered by its column list.
    pub(super) fn allows_change(&self, id: TableId, kind: ChangeKind) -> bool {
        let table = &self.tables[&id];
        let key = table.identity_key();
        let is_full_identity = table.identity == ReplicaIdentity::Full;
        let is_key_column = |column: &usize| key.is_some_and(|key| key.contains(column));
        let allows = |publication: &Publication| {
            let Some((_, target)) = self.published_as(publication, id) else { return true };
            if table.is_unlogged || !publication.kinds.contains(&kind) {
                return true;
            }
            let entry = publication.entry(target);
            let filter = entry.and_then(|entry| entry.filter.as_ref());
            let listed = entry.and_then(|entry| entry.columns.as_ref());
            let has_filter_columns = is_full_identity
                || filter.is_none_or(|filter| filter.columns.iter().all(is_key_column));
            let publishes_key = listed.is_none_or(|listed| {
                !is_full_identity
                    && key.unwrap_or_default().iter().all(|column| listed.contains(column))
            });
            (is_full_identity || key.is_some()) && has_filter_columns && publishes_key
        };
        self.publications.values().all(allows)
    }
}
