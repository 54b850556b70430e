//! Results of a run in a test: rows to assert on, and text for a snapshot.

use std::fmt;
use std::ops::Deref;

use stormglass_api::typed::{self, Data};
use stormglass_inputs::rows::{PublishedRow, RowField};
use stormglass_scenarios::outcome::rows::{SinkRows, VisibleChange};
use stormglass_sim::settings::suggest;

use super::TestRun;
use crate::page::Terminal;
use crate::report::PagePart;
use crate::summary::snapshot;
use crate::text::difference::{TableDiff, surplus_lines};
use crate::text::rows;

/// Table of a sink, sorted by value. Dereferences to a slice of [`PublishedRow`].
///
/// ```
/// use stormglass::prelude::*;
///
/// let run = Simulation::set("word-count", &["input.words.count=2000"]).run(7);
/// let rows = run.rows("publish");
/// assert_eq!(rows.len(), 2_000);
/// rows.filter(|row| row.int("count") <= 2).select(&["count"]).distinct().assert_eq(&["1", "2"]);
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Rows {
    fields: Vec<RowField>,
    rows: Vec<PublishedRow>,
}

impl Rows {
    /// Compares the rows with one string for each, in any order: `"bern, 1"`.
    ///
    /// # Panics
    /// If they differ, with the rows and columns that do.
    #[track_caller]
    pub fn assert_eq(&self, expected: &[&str]) {
        let texts = Vec::from_iter(self.rows.iter().map(ToString::to_string));
        let columns = self.fields.iter().map(|field| field.name.clone()).collect();
        let mut diff = TableDiff { columns, ..TableDiff::default() };
        for (row, copies) in
            surplus_lines(expected, &Vec::from_iter(texts.iter().map(String::as_str)))
        {
            diff.add(row.split(", ").map(String::from).collect(), copies);
        }
        let text = PagePart::of_lines("The rows differ", diff.lines(expected.len() + 1))
            .text(Terminal::NONE);
        assert!(text.is_empty(), "{text}");
    }

    /// Returns the rows with only these fields, sorted again.
    ///
    /// # Panics
    /// If the sink has no such field.
    #[must_use]
    #[track_caller]
    pub fn select(&self, fields: &[&str]) -> Rows {
        let mut selected = Rows { fields: Vec::new(), rows: Vec::new() };
        for name in fields {
            selected.fields.push(self.field(name).clone());
        }
        selected.rows.extend(self.rows.iter().map(|row| row.select(fields)));
        selected.rows.sort();
        selected
    }

    /// Returns the rows for which `keep` is true, in the same order.
    #[must_use]
    pub fn filter(&self, keep: impl Fn(&PublishedRow) -> bool) -> Rows {
        let rows = self.rows.iter().filter(|row| keep(row)).cloned().collect();
        Rows { fields: self.fields.clone(), rows }
    }

    /// Returns the rows without duplicates, e.g. to check the result of an at-least-once sink.
    #[must_use]
    pub fn distinct(&self) -> Rows {
        let mut distinct = self.clone();
        distinct.rows.dedup();
        distinct
    }

    /// Sums an integer field.
    ///
    /// # Panics
    /// If the sink has no such field, or a row has another kind of value in it.
    #[track_caller]
    pub fn sum(&self, field: &str) -> i64 {
        let field = self.field(field);
        self.rows.iter().map(|row| row.int(&field.name)).sum()
    }

    #[track_caller]
    fn field(&self, name: &str) -> &RowField {
        let Some(field) = self.fields.iter().find(|field| field.name == name) else {
            let names = self.fields.iter().map(|field| field.name.as_str());
            panic!("the rows have no field `{name}`: {}", suggest(name, names, "fields"))
        };
        field
    }
}

impl Deref for Rows {
    type Target = [PublishedRow];

    fn deref(&self) -> &[PublishedRow] {
        &self.rows
    }
}

impl<'a> IntoIterator for &'a Rows {
    type Item = &'a PublishedRow;
    type IntoIter = std::slice::Iter<'a, PublishedRow>;

    fn into_iter(self) -> Self::IntoIter {
        self.rows.iter()
    }
}

/// Formats the rows as a table with a header.
impl fmt::Display for Rows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&rows::table(&self.fields, &self.rows, 0, Terminal::NONE))
    }
}

/// Formats the rows as the array of strings that [`Rows::assert_eq`] takes.
impl fmt::Debug for Rows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(&self.rows).finish()
    }
}

impl TestRun {
    /// Returns the table of a sink at the end of the run: all rows that it made visible, including
    /// duplicates, except those that were retracted or replaced by key.
    ///
    /// # Panics
    /// If the topology has no such sink.
    #[track_caller]
    pub fn rows(&self, sink: &str) -> Rows {
        let sink = self.sink(sink);
        Rows { fields: sink.fields.clone(), rows: sink.table() }
    }

    /// Returns the [`rows`](Self::rows) of a sink as records, sorted by their fields (a variant
    /// by its name). The fields of a struct are found by their names.
    ///
    /// # Panics
    /// If the run has failed or not finished, the topology has no such sink, or a row is no `T`.
    #[track_caller]
    pub fn records<T: Data>(&self, sink: &str) -> Vec<T> {
        assert!(
            self.outcome.passes_or_is_vacuous(),
            "the run has not passed\n\n{}",
            self.shrunk_report()
        );
        let (rows, mut records) = (self.rows(sink), Vec::new());
        let fields = Vec::from_iter(rows.fields.iter().map(|field| field.name.as_str().into()));
        for row in &rows {
            match typed::from_row(&fields, &row.values) {
                Ok(record) => records.push(record),
                Err(error) => panic!("sink `{sink}`: {error}"),
            }
        }
        records
    }

    /// Returns the changes that a sink made visible, in order, each with its time and kind.
    ///
    /// # Panics
    /// If the topology has no such sink.
    #[track_caller]
    pub fn changes(&self, sink: &str) -> &[VisibleChange] {
        &self.sink(sink).changes
    }

    #[track_caller]
    fn sink(&self, name: &str) -> &SinkRows {
        let Some(sink) = self.outcome.rows_of(name) else {
            let names = self.outcome.rows.iter().map(|rows| rows.sink.as_str());
            panic!("the topology has no sink `{name}`: {}", suggest(name, names, "sinks"))
        };
        sink
    }

    /// Returns the rows of all sinks as text: sorted, one per line, as JSON. They are those on
    /// which runs without faults agree, so they change only with the job's behaviour.
    ///
    /// # Panics
    /// If the run has violated an invariant, which these rows would not show.
    #[track_caller]
    pub fn rows_snapshot(&self) -> String {
        let has_failed = !self.outcome.violations().is_empty();
        assert!(!has_failed, "the run has not passed\n\n{}", self.shrunk_report());
        snapshot::stable_rows(&self.setup, &self.outcome)
    }

    /// Returns the text that `run --history` prints: each fault, election, restart and recovery in
    /// order, with rounded durations, then the restored checkpoints and the verdict.
    pub fn history_snapshot(&self) -> &str {
        &self.history
    }
}
