//! Finds change events that violate the primary key of their table, on which Flink's plans rely.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::component::Record;
use stormglass_api::ids::Root;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::topology::ReadPartition;
use stormglass_flink_rules::HazardKind;
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::{ChangelogMode, TableConnector};
use stormglass_sql_functions::environment::FixedEnvironment;

use crate::batch_result::Row;
use crate::table_input::physical_columns;

/// The keys of a table whose events do not describe one row.
#[derive(Debug, Default)]
pub(super) struct BrokenKeys {
    /// The first way in which an event breaks a key.
    pub(super) kind: Option<HazardKind>,
    /// Whether a key was inserted while a row from another database or table had it.
    pub(super) spans_shards: bool,
    pub(super) keys: BTreeSet<Row>,
}

impl BrokenKeys {
    pub(super) fn find(table: &Table, input: &[ReadPartition<'_>]) -> BrokenKeys {
        let (mut broken, mut shards) = (BrokenKeys::default(), BTreeMap::new());
        let is_flink_table = table.description.connector != TableConnector::Scenario;
        if table.mode != ChangelogMode::All {
            return broken;
        }
        for partition in input.iter().filter(|partition| partition.spout == table.name) {
            broken.add_unknown_retractions(table, partition);
        }
        if table.key.is_empty() || !is_flink_table && broken.kind.is_none() {
            return broken;
        }
        let partitions = input.iter().filter(|partition| partition.spout == table.name);
        for (record, position) in partitions.flat_map(records) {
            let changes = decode(table, &record, position);
            if let [(RowKind::UpdateBefore, old), (_, new)] = &changes[..]
                && key_of(table, old) != key_of(table, new)
            {
                broken.kind.get_or_insert(HazardKind::KeyChange);
                broken.keys.extend([key_of(table, old), key_of(table, new)]);
            }
            // `shards` holds the live keys. Adding a live key, or retracting an absent one, is a
            // duplicate event.
            for (kind, row) in changes {
                let (key, shard) = (key_of(table, &row), shard_of(table, &row));
                let live = match kind.adds() {
                    true => shards.insert(key.clone(), shard.clone()),
                    false => shards.remove(&key),
                };
                if live.is_some() == kind.adds() {
                    broken.kind.get_or_insert(HazardKind::Duplicates);
                    broken.spans_shards |= live.is_some_and(|other| other != shard);
                    broken.keys.insert(key);
                }
            }
        }
        broken
    }

    /// Adds the keys of the retractions whose row is not in their partition.
    fn add_unknown_retractions(&mut self, table: &Table, partition: &ReadPartition<'_>) {
        let (mut copies, mut known_keys) = (BTreeMap::<Row, u64>::new(), BTreeSet::new());
        for (record, position) in records(partition) {
            let changes = decode(table, &record, position);
            for (kind, row) in &changes {
                let (stored, key) = (stored_values(table, row), key_of(table, row));
                let hazard = match copies.get_mut(&stored) {
                    _ if kind.adds() => {
                        *copies.entry(stored).or_default() += 1;
                        known_keys.insert(key);
                        continue;
                    }
                    Some(0) => HazardKind::Duplicates,
                    Some(count) => {
                        *count -= 1;
                        continue;
                    }
                    None if known_keys.contains(&key) => HazardKind::PartialOldRow,
                    None => HazardKind::UnknownRetraction,
                };
                self.kind.get_or_insert(hazard);
                self.keys.insert(key);
            }
            // Without a primary key, the update of a broken row gives it another key.
            let keys = changes.iter().map(|(_, row)| key_of(table, row));
            if keys.clone().any(|key| self.keys.contains(&key)) {
                self.keys.extend(keys);
            }
        }
    }

    /// Removes from the input all records that change a broken key.
    pub(super) fn remove_from(&self, table: &Table, input: &mut [ReadPartition<'_>]) {
        let is_sound = |(record, position): &(Record, Root)| {
            let changes = decode(table, record, *position);
            changes.iter().all(|(_, row)| !self.keys.contains(&key_of(table, row)))
        };
        for partition in input.iter_mut().filter(|partition| partition.spout == table.name) {
            partition.log = records(partition).filter(is_sound).map(|(record, _)| record).collect();
        }
    }
}

/// Returns the records of a partition with their positions in the topic.
pub(super) fn records(partition: &ReadPartition<'_>) -> impl Iterator<Item = (Record, Root)> {
    partition.log.records().zip((0..).map(|offset| Root::new(partition.in_topic, offset)))
}

/// Returns the changes of a record; none if it is invalid.
pub(super) fn decode(table: &Table, record: &Record, position: Root) -> Vec<(RowKind, Row)> {
    let mut changes = Vec::new();
    let result = table.decode(record, position, &FixedEnvironment, &mut changes);
    if result.is_ok() { changes } else { Vec::new() }
}

fn stored_values(table: &Table, row: &Row) -> Row {
    physical_columns(table).into_iter().map(|at| row[at].clone()).collect()
}

/// Returns the primary key of a row, or all its physical columns if the table has none.
pub(super) fn key_of(table: &Table, row: &Row) -> Row {
    if table.key.is_empty() {
        return stored_values(table, row);
    }
    table.key.iter().map(|at| row[*at].clone()).collect()
}

/// Returns the metadata that names the database, the schema or the table of a change event.
fn shard_of(table: &Table, row: &Row) -> Row {
    (0..row.len()).filter(|at| table.is_shard_column(*at)).map(|at| row[at].clone()).collect()
}
