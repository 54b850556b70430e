//! Accumulated sink outputs, for comparisons that ignore the order of records.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_engine::api::topology::{Component, ComponentKind, Delivery};
use stormglass_engine::api::value::Value;

/// Results of a sink: the count of each output, or the last write of each key. Outputs and keys are
/// fingerprints.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct SinkResults {
    outputs: BTreeMap<u64, u64>,
    /// Multiplicity of each row, if the outputs are changes to a table.
    rows: BTreeMap<Vec<Value>, i64>,
}

impl SinkResults {
    /// Adds an output, and returns the key of the entry that it changes.
    ///
    /// A topology's commutativity claim applies to its sinks as it declares them: an idempotent
    /// sink ends with the same rows, and any other sink receives the same outputs. If a scenario
    /// makes a sink idempotent, the last write of a key may therefore depend on the order. In the
    /// opposite case, every output may.
    pub(crate) fn add(&mut self, sink: &Component, key: u64, output: u64) -> Option<u64> {
        if !sink.declared_idempotent {
            *self.outputs.entry(output).or_default() += 1;
            Some(output)
        } else if matches!(sink.kind, ComponentKind::Sink(Delivery::Idempotent)) {
            self.outputs.insert(key, output);
            Some(key)
        } else {
            None
        }
    }

    /// Applies a table change: adds `delta` to the multiplicity of `row`.
    pub(crate) fn apply_change(&mut self, (delta, row): (i64, &[Value])) {
        let times = match self.rows.get_mut(row) {
            Some(times) => times,
            None => self.rows.entry(row.to_vec()).or_default(),
        };
        *times += delta;
        if *times == 0 {
            self.rows.remove(row);
        }
    }
    /// Returns the rows whose multiplicities differ between the two tables.
    pub(crate) fn differing_rows<'a>(&'a self, other: &'a SinkResults) -> BTreeSet<&'a [Value]> {
        let all = self.rows.keys().chain(other.rows.keys()).map(Vec::as_slice);
        all.filter(|row| self.rows.get(*row) != other.rows.get(*row)).collect()
    }
    pub(crate) fn multiplicity(&self, row: &[Value]) -> i64 {
        self.rows.get(row).copied().unwrap_or(0)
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
        let differs = |(at, value): &(&u64, &u64)| other.outputs.get(at) != Some(value);
        self.outputs.iter().filter(differs).map(|(at, _)| *at)
    }
}
