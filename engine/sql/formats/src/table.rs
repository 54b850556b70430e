//! Tables declared by `CREATE TABLE`.

use std::sync::Arc;

use stormglass_api::value::Value;
use stormglass_sim::time::Span;

pub(crate) use crate::description::ChangelogMode;
use crate::description::TableDescription;
use crate::expression::Expression;
use crate::formats::options::exported_csv;
use crate::formats::{FormatColumn, RowFormat};
use crate::relation::{Column, Operator, Relation};

mod connector;
mod declare;
mod formats;
mod initial_rows;
mod metadata;
mod records;
mod scan_range;

pub(crate) use connector::{Declaration, RECORD_KEY, TopicFormats};
pub(crate) use declare::bind_over_columns;
pub use records::TableCodec;

/// A declared table.
#[derive(Clone, Debug)]
pub(crate) struct Table {
    pub(crate) name: String,
    pub(crate) description: Arc<TableDescription>,
    pub(crate) columns: Vec<Column>,
    /// Per column: whether the query reads it. Unused columns are null.
    pub(crate) used: Vec<bool>,
    /// Per column: its expression, or `None` for a physical column.
    pub(crate) computed: Vec<Option<Expression>>,
    /// The event-time column, and the watermark delay in milliseconds.
    pub(crate) watermark: Option<(usize, i64)>,
    pub(crate) key: Vec<usize>,
    /// The columns declared `NOT NULL`. Primary key columns cannot be null either.
    pub(crate) not_null: Vec<usize>,
    pub(crate) mode: ChangelogMode,
    /// Name of the topic; `None` for the scenario's `input`.
    pub(crate) topic: Option<String>,
    /// Time without records after which a partition no longer holds back the watermark.
    pub(crate) idle_timeout: Option<Span>,
    /// Names of all tables without a format that read the topic, if this is one of them. If there
    /// are several, each record begins with one.
    pub(crate) topic_tables: Vec<String>,
    pub(crate) format: Arc<dyn RowFormat>,
    /// `None` if neither the table nor its input names a format.
    pub(crate) format_name: Option<&'static str>,
    /// The columns that the values of the records have.
    pub(crate) stored: Vec<FormatColumn>,
    pub(crate) parts: formats::RecordParts,
    /// Set in a run of a script that looks rows up in this table.
    pub(crate) initial: Option<Arc<InitialRows>>,
}

/// The rows that a look-up table has before the job starts.
#[derive(Debug)]
pub(crate) struct InitialRows {
    pub(crate) rows: Vec<Vec<Value>>,
    /// Whether the input has no other changes, so that each look-up sees exactly these rows.
    pub(crate) is_static: bool,
}

impl Table {
    /// Whether a change replaces the row of its key, whatever old row the record has.
    pub(crate) fn is_normalized(&self, settings: &crate::settings::ScriptSettings) -> bool {
        let may_repeat = settings.cdc_events_duplicate && !self.key.is_empty();
        self.mode == ChangelogMode::Upsert || self.mode == ChangelogMode::All && may_repeat
    }

    /// Returns a table that has only inserts, and neither a key nor a watermark.
    pub(crate) fn with_columns(name: &str, columns: Vec<Column>) -> Table {
        Table {
            name: name.to_string(),
            description: Arc::new(declare::describe(name, &columns)),
            used: vec![true; columns.len()],
            computed: vec![None; columns.len()],
            columns,
            watermark: None,
            key: Vec::new(),
            not_null: Vec::new(),
            mode: ChangelogMode::Insert,
            topic: None,
            idle_timeout: None,
            topic_tables: Vec::new(),
            format: exported_csv(),
            format_name: None,
            stored: Vec::new(),
            parts: formats::RecordParts::default(),
            initial: None,
        }
    }

    /// Changes the name of the table in the topology.
    pub(crate) fn rename(&mut self, name: String) {
        if self.topic.as_ref() == Some(&self.name) {
            self.topic = Some(name.clone());
        }
        Arc::make_mut(&mut self.description).name.clone_from(&name);
        self.name = name;
    }

    /// Returns the scan of this table, which has this index in its job.
    pub(crate) fn scan(&self, index: usize) -> Relation {
        let columns = self.columns.clone();
        Relation { operator: Operator::Table(index), inputs: Vec::new(), columns }
    }

    /// Returns the positions of the columns that an `INSERT` gives values.
    pub(crate) fn written_columns(&self) -> Vec<usize> {
        (0..self.columns.len()).filter(|at| self.description.columns[*at].is_written()).collect()
    }
}
