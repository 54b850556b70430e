//! What sinks make visible in all, of topologies that declare it independent of the order of
//! records.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_engine::api::topology::{Component, ComponentKind, Delivery};
use stormglass_engine::api::value::Value;

/// The results of a sink: how often each output was published, or the last write of each key.
/// Outputs and keys are fingerprints.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Results {
    outputs: BTreeMap<u64, u64>,
    /// Where outputs are changes of a table: how often it has each row.
    rows: BTreeMap<Vec<Value>, i64>,
}

impl Results {
    /// Adds an output with its key, and returns the entry that it changes.
    ///
    /// A topology declares what holds of its sinks as they are written: an idempotent one ends with
    /// the same rows, any other gets the same outputs. If a scenario makes a sink idempotent, the
    /// last write of a key may thus depend on the order; in the opposite case, every output may.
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

    /// A change of a table: a row, and by how much the number of such rows changes.
    pub(crate) fn change(&mut self, (by, row): (i64, &[Value])) {
        let times = match self.rows.get_mut(row) {
            Some(times) => times,
            None => self.rows.entry(row.to_vec()).or_default(),
        };
        *times += by;
        if *times == 0 {
            self.rows.remove(row);
        }
    }
    /// The rows that one table has more often than the other.
    pub(crate) fn wrong_rows<'a>(&'a self, other: &'a Results) -> BTreeSet<&'a [Value]> {
        let all = self.rows.keys().chain(other.rows.keys()).map(Vec::as_slice);
        all.filter(|row| self.rows.get(*row) != other.rows.get(*row)).collect()
    }
    /// How often the table has a row.
    pub(crate) fn times(&self, row: &[Value]) -> i64 {
        self.rows.get(row).copied().unwrap_or(0)
    }

    /// How many entries are missing or different in others.
    pub(crate) fn missing_in(&self, other: &Results) -> u64 {
        self.differing(other).count() as u64
    }
    /// The first of them.
    pub(crate) fn first_missing_in(&self, other: &Results) -> Option<u64> {
        self.differing(other).next()
    }

    fn differing<'a>(&'a self, other: &'a Results) -> impl Iterator<Item = u64> + 'a {
        let differs = |(at, value): &(&u64, &u64)| other.outputs.get(at) != Some(value);
        self.outputs.iter().filter(differs).map(|(at, _)| *at)
    }
}
