//! The results of a run in a test: rows to assert on, and the text for a snapshot.

use std::fmt;
use std::ops::Deref;

use stormglass_format::problem::suggest;
use stormglass_format::scenario::Guarantee;
use stormglass_scenarios::outcome::Verdict;
use stormglass_scenarios::outcome::rows::{PublishedRow, RowField, SinkRows, VisibleChange};
use stormglass_sim::hash::fingerprint;

use super::TestRun;
use crate::page::Terminal;
use crate::rows;
use crate::words::{count, plural};

/// Maximum number of rows of a sink that a snapshot lists. A fingerprint covers the others.
const LISTED: usize = 50;

/// The table of a sink, sorted by its values: a slice of [`PublishedRow`].
///
/// It equals an array of texts that have the values of each row, separated by commas:
///
/// ```
/// use stormglass::prelude::*;
///
/// let run = Simulation::set("word-count", &["input.words.count=2000"]).run(7);
/// let rows = run.rows("publish");
/// assert_eq!(rows.len(), 2_000);
/// assert_eq!(rows.filter(|row| row.int("count") <= 2).select(&["count"]).distinct(), ["1", "2"]);
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Rows {
    fields: Vec<RowField>,
    rows: Vec<PublishedRow>,
}

impl Rows {
    /// The rows with only these fields, sorted again.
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

    /// The rows for which `keep` holds.
    #[must_use]
    pub fn filter(&self, keep: impl Fn(&PublishedRow) -> bool) -> Rows {
        let rows = self.rows.iter().filter(|row| keep(row)).cloned().collect();
        Rows { fields: self.fields.clone(), rows }
    }

    /// Each row once: the result of an at-least-once sink without its duplicates.
    #[must_use]
    pub fn distinct(&self) -> Rows {
        let mut distinct = self.clone();
        distinct.rows.dedup();
        distinct
    }

    /// The sum of a field with integers.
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

impl<const N: usize> PartialEq<[&str; N]> for Rows {
    fn eq(&self, other: &[&str; N]) -> bool {
        self.rows == other
    }
}

/// A table with a heading.
impl fmt::Display for Rows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&rows::table(&self.fields, &self.rows, 0, Terminal::NONE))
    }
}

/// The array of texts that the rows equal.
impl fmt::Debug for Rows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(&self.rows).finish()
    }
}

impl TestRun {
    /// The table of a sink at the end of the run: all rows that it made visible, duplicates
    /// included, without those that were retracted or replaced under their key.
    ///
    /// # Panics
    /// If the topology has no such sink.
    #[track_caller]
    pub fn rows(&self, sink: &str) -> Rows {
        let sink = self.sink(sink);
        Rows { fields: sink.fields.clone(), rows: sink.table() }
    }

    /// The changes that a sink made visible, in order, each with its time and its kind.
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

    /// The results for a snapshot: the verdict and the table of each sink.
    ///
    /// Times, faults, workers, tasks and the digest are left out. So are duplicates, where the
    /// guarantee allows them: their number depends on the instant of a fault. Of a long table the
    /// first rows are listed, and a fingerprint covers all.
    pub fn redacted(&self) -> String {
        let verdict = match &self.outcome.verdict {
            Verdict::Holds => format!("holds: {}", self.guarantee.name()),
            other => other.words(),
        };
        let mut out =
            format!("{verdict}\ninput: {}\n", plural(self.outcome.input.records, "record"));
        for sink in &self.outcome.rows {
            let (all, unit) = match self.guarantee {
                Guarantee::ExactlyOnce => (self.rows(&sink.sink), "row"),
                _ => (self.rows(&sink.sink).distinct(), "distinct row"),
            };
            out += &format!("\n{}: {}\n", sink.sink, plural(all.len() as u64, unit));
            let (listed, others) = all.split_at(all.len().min(LISTED));
            if !listed.is_empty() {
                out += &rows::table(&all.fields, listed, 2, Terminal::NONE);
            }
            if !others.is_empty() {
                let lines: String = all.iter().map(PublishedRow::json).collect();
                let (more, print) = (count(others.len() as u64), fingerprint(lines.as_bytes()));
                out += &format!("  and {more} more; fingerprint of all rows: {print:016x}\n");
            }
        }
        out
    }
}
