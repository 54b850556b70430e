//! Accumulated sink outputs, for comparisons that ignore the order of records.

use std::collections::{BTreeMap, BTreeSet};

use hashbrown::HashTable;
use stormglass_api::topology::{
    Component, ComponentKind, Delivery, TableChecksum, Topology, WholeInput,
};
use stormglass_api::value::{Value, fingerprint};

/// Results of a sink: the count of each output, or the last write of each key. Outputs and keys are
/// fingerprints.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SinkResults {
    outputs: BTreeMap<u64, u64>,
    /// The table, if the outputs are changes to one.
    rows: RowCounts,
    /// The row of each key, if the outputs are upserts; `None` after a retraction.
    upserted: BTreeMap<Vec<Value>, Option<Vec<Value>>>,
    /// Whether an output has retracted or replaced a row.
    pub has_updates: bool,
    /// If set, it replaces `outputs`.
    pub(super) outputs_checksum: Option<TableChecksum>,
    /// If set, it replaces `rows`.
    pub rows_checksum: Option<TableChecksum>,
}

#[derive(Clone, Debug)]
struct CountedRow {
    values: Vec<Value>,
    hash: u64,
    /// Multiplicity of the row; never zero.
    times: i64,
}

/// A multiset of rows.
#[derive(Clone, Debug, Default)]
struct RowCounts {
    /// Mostly in order of arrival, so that a pass over them reads memory in sequence.
    rows: Vec<CountedRow>,
    positions: HashTable<usize>,
}

impl RowCounts {
    fn get(&self, row: &[Value]) -> i64 {
        let found = self.positions.find(fingerprint(row), |at| self.rows[*at].values == row);
        found.map_or(0, |at| self.rows[*at].times)
    }

    fn add(&mut self, delta: i64, row: &[Value]) {
        let (RowCounts { rows, positions }, hash) = (self, fingerprint(row));
        let entry =
            positions.entry(hash, |index| rows[*index].values == row, |index| rows[*index].hash);
        let entry = entry.or_insert(rows.len());
        let index = *entry.get();
        if index == rows.len() {
            rows.push(CountedRow { values: row.to_vec(), hash, times: 0 });
        }
        rows[index].times += delta;
        if rows[index].times == 0 {
            entry.remove();
            rows.swap_remove(index);
            if let Some(moved) = rows.get(index) {
                let position = positions.find_mut(moved.hash, |old| *old == rows.len());
                *position.expect("each row has a position") = index;
            }
        }
    }
}

impl PartialEq for RowCounts {
    fn eq(&self, other: &Self) -> bool {
        self.rows.len() == other.rows.len()
            && self.rows.iter().all(|row| other.get(&row.values) == row.times)
    }
}

impl SinkResults {
    /// Creates results that keep only checksums, where those suffice for the sink, and so do not
    /// grow.
    pub fn checksums(topology: &Topology, sink: &Component) -> SinkResults {
        let has_checksum = topology.whole_input_of(sink).is_some_and(WholeInput::has_checksum);
        SinkResults {
            outputs_checksum: (!sink.declared_idempotent).then(TableChecksum::default),
            rows_checksum: has_checksum.then(TableChecksum::default),
            ..SinkResults::default()
        }
    }

    /// Adds an output, and returns the key of the entry that it changes.
    ///
    /// A topology's commutativity claim applies to its sinks as it declares them: an idempotent
    /// sink ends with the same rows, and any other sink receives the same outputs. If a scenario
    /// makes a sink idempotent, the last write of a key may therefore depend on the order. If a
    /// scenario makes an idempotent sink plain or transactional, every output may, so none is
    /// recorded.
    pub fn add(&mut self, sink: &Component, key: u64, output: u64) -> Option<u64> {
        if let Some(checksum) = &mut self.outputs_checksum {
            checksum.add(1, output);
            None
        } else if !sink.declared_idempotent {
            *self.outputs.entry(output).or_default() += 1;
            Some(output)
        } else if matches!(sink.kind, ComponentKind::Sink(Delivery::Idempotent)) {
            self.outputs.insert(key, output);
            Some(key)
        } else {
            None
        }
    }

    /// Applies an output to the table. `reference` interprets it as a table change.
    pub fn apply_output(&mut self, reference: &dyn WholeInput, output: &[Value]) {
        let (delta, row) = reference.change(output);
        self.has_updates |= delta < 0;
        if let Some(checksum) = &mut self.rows_checksum {
            return checksum.add(delta, fingerprint(row));
        }
        let Some(key) = reference.upsert_key() else { return self.apply_change(delta, row) };
        let key: Vec<Value> = key.iter().map(|column| row[*column].clone()).collect();
        if let Some(replaced) =
            self.upserted.insert(key, (delta > 0).then(|| row.to_vec())).flatten()
        {
            self.has_updates |= replaced != row;
            self.apply_change(-1, &replaced);
        }
        if delta > 0 {
            self.apply_change(1, row);
        }
    }

    /// Applies a table change: adds `delta` to the multiplicity of `row`.
    pub fn apply_change(&mut self, delta: i64, row: &[Value]) {
        self.rows.add(delta, row);
    }
    /// Whether the two tables are equal.
    pub fn has_rows_of(&self, other: &SinkResults) -> bool {
        self.rows == other.rows
    }
    /// Returns each row with its multiplicity, not sorted.
    pub fn rows(&self) -> impl Iterator<Item = (&Vec<Value>, i64)> {
        self.rows.rows.iter().map(|row| (&row.values, row.times))
    }

    /// Returns the multiplicity of each row.
    pub fn counts(&self) -> BTreeMap<Vec<Value>, i64> {
        self.rows().map(|(row, times)| (row.clone(), times)).collect()
    }

    /// Returns the upsert keys whose last change is a retraction.
    pub fn deleted_keys(&self) -> BTreeSet<Vec<Value>> {
        self.upserted.iter().filter(|(_, row)| row.is_none()).map(|(key, _)| key.clone()).collect()
    }

    /// Drops the expected outputs that a run has not emitted because it had no final watermark. The
    /// outputs that it did emit must be among the rest. In an idempotent sink, a pending write can
    /// replace any value.
    pub(crate) fn drop_pending(&mut self, of_run: &SinkResults, sink: &Component) {
        self.outputs.retain(|key, expected| {
            let Some(&so_far) = of_run.outputs.get(key) else { return false };
            *expected = if sink.declared_idempotent { so_far } else { so_far.min(*expected) };
            true
        });
    }

    pub(crate) fn clear_outputs(&mut self) {
        self.outputs.clear();
    }

    pub(crate) fn has_outputs_of(&self, other: &SinkResults) -> bool {
        self.outputs_checksum == other.outputs_checksum && self.outputs == other.outputs
    }
    /// Returns the number of entries that are missing or different in `other`.
    pub(crate) fn missing_in(&self, other: &SinkResults) -> u64 {
        self.differing(other).count() as u64
    }
    /// Returns the key of the first entry that is missing or different in `other`.
    pub(crate) fn first_missing_in(&self, other: &SinkResults) -> Option<u64> {
        self.differing(other).next()
    }

    fn differing<'a>(&'a self, other: &'a SinkResults) -> impl Iterator<Item = u64> + 'a {
        let differs = |(key, value): &(&u64, &u64)| other.outputs.get(key) != Some(value);
        self.outputs.iter().filter(differs).map(|(key, _)| *key)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_table_is_the_sum_of_its_changes_in_any_order(
            changes in vec((-1..2_i64, 0..12_i64), 0..80),
        ) {
            let [mut table, mut reversed]: [SinkResults; 2] = Default::default();
            let mut sums = BTreeMap::new();
            for &(delta, n) in &changes {
                table.apply_change(delta, &[n.into()]);
                *sums.entry(vec![Value::Int(n)]).or_insert(0) += delta;
            }
            sums.retain(|_, times| *times != 0);
            prop_assert_eq!(table.counts(), sums);
            changes.iter().rev().for_each(|&(delta, n)| reversed.apply_change(delta, &[n.into()]));
            prop_assert_eq!(&table, &reversed);
            reversed.apply_change(1, &[Value::Int(0)]);
            prop_assert!(!table.has_rows_of(&reversed));
        }
    }
}
