//! Accumulated sink outputs, for comparisons that ignore the order of records.

use std::collections::{BTreeMap, BTreeSet};

use smallvec::SmallVec;
use stormglass_api::topology::{
    Component, ComponentKind, Delivery, TableChecksum, Topology, WholeInput,
};
use stormglass_api::value::{Value, fingerprint};

/// Results of a sink: the count of each output, or the last write of each key. Outputs and keys are
/// fingerprints.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SinkResults {
    outputs: BTreeMap<u64, u64>,
    /// Rows by their fingerprint, if the outputs are changes to a table.
    rows: BTreeMap<u64, SmallVec<[CountedRow; 1]>>,
    /// The row of each key, if the outputs are upserts; `None` after a retraction.
    upserted: BTreeMap<Vec<Value>, Option<Vec<Value>>>,
    /// Whether an output has retracted or replaced a row.
    pub has_updates: bool,
    /// If set, it takes the place of `outputs`.
    pub(super) outputs_checksum: Option<TableChecksum>,
    /// If set, it takes the place of `rows`.
    pub rows_checksum: Option<TableChecksum>,
}

/// A row and its multiplicity, which is not zero.
type CountedRow = (Vec<Value>, i64);

impl SinkResults {
    /// Creates results that do not grow, as far as checksums suffice for the sink.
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
    /// makes a sink idempotent, the last write of a key may therefore depend on the order. In the
    /// opposite case, every output may.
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

    /// Applies an output to the table, as the change that it is to `reference`.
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
        let key = fingerprint(row);
        let rows = self.rows.entry(key).or_default();
        match rows.iter_mut().find(|(other, _)| other == row) {
            Some((_, times)) => *times += delta,
            None => rows.push((row.to_vec(), delta)),
        }
        rows.retain(|(_, times)| *times != 0);
        if rows.is_empty() {
            self.rows.remove(&key);
        }
    }
    /// Returns the rows whose multiplicities differ between the two tables.
    pub fn differing_rows<'a>(&'a self, other: &'a SinkResults) -> BTreeSet<&'a [Value]> {
        if self.rows == other.rows {
            return BTreeSet::new();
        }
        let rows = self.rows.values().chain(other.rows.values()).flatten().map(|(row, _)| &row[..]);
        rows.filter(|row| self.multiplicity(row) != other.multiplicity(row)).collect()
    }
    /// Returns each row with its multiplicity, not sorted.
    pub fn rows(&self) -> impl Iterator<Item = (&Vec<Value>, i64)> {
        self.rows.values().flatten().map(|(row, times)| (row, *times))
    }

    /// Returns the multiplicity of each row.
    pub fn counts(&self) -> BTreeMap<Vec<Value>, i64> {
        self.rows.values().flatten().cloned().collect()
    }

    /// Returns the upsert keys whose last change is a retraction.
    pub fn deleted_keys(&self) -> BTreeSet<Vec<Value>> {
        self.upserted.iter().filter(|(_, row)| row.is_none()).map(|(key, _)| key.clone()).collect()
    }

    pub fn multiplicity(&self, row: &[Value]) -> i64 {
        let mut rows = self.rows.get(&fingerprint(row)).into_iter().flatten();
        rows.find(|(other, _)| other == row).map_or(0, |(_, times)| *times)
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
