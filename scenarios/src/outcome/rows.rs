//! The rows that sinks have made visible, and the table that they add up to.
//!
//! These are the rows that readers of the sink's target see, not those that the oracle computes: a
//! row that was published twice appears twice. `recorder` collects them, with values from the
//! `executed` tuples. `files` assigns the rows of a `filesystem` table to its files.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_inputs::rows::{PublishedRow, RowField};
use stormglass_reference_sql::sink_files::VisibleFile;
use stormglass_runner::difference::add_up;
use stormglass_sim::time::Instant;
use stormglass_sql_plan::Script;

mod executed;
mod files;
mod recorder;

pub(crate) use recorder::{LostTransaction, RowRecorder};

/// Number of rows of each sink that [`RowRecording::First`] keeps.
pub const FIRST_ROWS: usize = 5;

/// Selects the published rows that a run keeps. It has no effect on the run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum RowRecording {
    /// No rows, at no cost.
    #[default]
    None,
    /// The first [`FIRST_ROWS`] of each sink.
    First,
    /// All rows of each sink.
    All,
}

/// One change to a sink's table, as readers see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VisibleChange {
    /// Time at which it became visible. Changes from before a savepoint have the times of their own
    /// run.
    pub at: Instant,
    /// `+I` for a new row; a changelog stream supplies its own kinds. In a keyed sink, `+U`
    /// replaces the row of its key without a preceding `-U`.
    pub kind: RowKind,
    /// Fingerprint of the key, if the sink writes rows under keys.
    pub key: Option<u64>,
    /// The row that is added, replaced or retracted.
    pub row: PublishedRow,
}

/// The state of a component: a row for each key.
#[derive(Clone, Debug, PartialEq)]
pub struct ComponentTable {
    /// Name of the component.
    pub name: String,
    /// Names of the columns: those of the key, then those of the states.
    pub columns: Vec<String>,
    /// The rows, in the order of their keys.
    pub rows: Vec<Vec<Value>>,
}

/// The changes that one sink has made visible.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SinkRows {
    /// Name of the sink; `TOPOLOGY/SINK` if it belongs to a submitted topology.
    pub sink: String,
    /// The fields of all its inputs, each once.
    pub fields: Vec<RowField>,
    /// The changes, in the order in which they became visible.
    pub changes: Vec<VisibleChange>,
    /// Whether the run has stopped recording them, after the first [`FIRST_ROWS`].
    pub is_truncated: bool,
    /// The visible files of a `filesystem` table, each with the time of its commit.
    pub files: Option<Vec<(Instant, VisibleFile)>>,
    /// The rows read back from the table that a real connector wrote. If set, they are used instead
    /// of the table that `changes` add up to.
    pub read_back: Option<BTreeMap<PublishedRow, i64>>,
}

impl SinkRows {
    /// Returns the changes as the keys and values of their records.
    ///
    /// # Errors
    /// If the sink is not a table of a SQL script, or its format cannot encode a row.
    pub fn encoded(&self, script: Option<&Script>) -> Result<SinkRows, String> {
        let mut rows = self.clone();
        let codec = script.and_then(|script| {
            let output = script.outputs().into_iter().find(|output| output.sink == rows.sink)?;
            script.codec(&output.target?.name)
        });
        let codec = codec.ok_or("it is not a table of a SQL script")?;
        rows.fields = RowField::of_records();
        let fields: Arc<[RowField]> = rows.fields.clone().into();
        let shown =
            |bytes: &[u8]| str::from_utf8(bytes).map_or(Value::Bytes(bytes.into()), Value::from);
        for change in &mut rows.changes {
            let tuple = [&[change.kind.name().into()], &change.row.values[..]].concat();
            let record = codec.write(&tuple).map_err(|why| why.0)?;
            let values =
                [record.key(), record.value()].map(|bytes| bytes.map_or(Value::Null, shown));
            change.row = PublishedRow { values: values.into(), fields: fields.clone() };
        }
        Ok(rows)
    }

    /// Returns the changes with [`PublishedRow::with_json_members`].
    #[must_use]
    pub fn with_json_members(&self) -> SinkRows {
        let mut rows = self.clone();
        for change in &mut rows.changes {
            change.row = change.row.with_json_members();
        }
        if rows.changes != self.changes {
            rows.fields = RowField::union(rows.changes.iter().map(|change| &change.row));
        }
        rows
    }

    /// Returns the multiplicity of each row in the table that the changes add up to. It is never 0,
    /// and negative for a row that was retracted more often than added.
    pub fn counts(&self) -> BTreeMap<PublishedRow, i64> {
        if let Some(table) = &self.read_back {
            return table.clone();
        }
        let keyed = self.changes.iter().filter_map(|change| Some((change.key?, change)));
        let latest = BTreeMap::from_iter(keyed).into_values().filter(|change| change.kind.adds());
        let changes = self.changes.iter().filter(|change| change.key.is_none()).chain(latest);
        add_up(changes.map(|change| (change.row.clone(), if change.kind.adds() { 1 } else { -1 })))
    }

    /// Returns the rows that the changes add, in their order.
    pub(crate) fn added_rows(&self) -> Vec<PublishedRow> {
        let added = self.changes.iter().filter(|change| change.kind.adds());
        added.map(|change| change.row.clone()).collect()
    }

    /// Whether a change removes a row that has no key, so that repeating it alters the table.
    pub(crate) fn has_retractions(&self) -> bool {
        self.changes.iter().any(|change| change.key.is_none() && !change.kind.adds())
    }

    fn only_appends(&self) -> bool {
        self.read_back.is_none()
            && self.changes.iter().all(|change| change.key.is_none() && change.kind.adds())
    }

    /// Returns the rows of the table that the changes add up to, sorted by their values.
    pub fn table(&self) -> Vec<PublishedRow> {
        if self.only_appends() {
            let mut rows = Vec::from_iter(self.changes.iter().map(|change| change.row.clone()));
            rows.sort();
            return rows;
        }
        let copies = |(row, times)| std::iter::repeat_n(row, usize::try_from(times).unwrap_or(0));
        self.counts().into_iter().flat_map(copies).collect()
    }

    /// Returns the number of retractions that matched no row, because they were published again
    /// after a failure.
    pub fn unmatched_retractions(&self) -> u64 {
        if self.only_appends() {
            return 0;
        }
        self.counts().values().filter(|times| **times < 0).map(|times| times.unsigned_abs()).sum()
    }
}
