//! A table declared by `CREATE TABLE`, and the conversion between its records and its rows.
//!
//! [`description`] is its public view. `record_parts` and `metadata` place its columns in a record,
//! and `records` decodes and encodes them. `scan_range` limits what a scan reads, and
//! `initial_rows` fills a look-up table before the job starts. [`files`] handles the partitions of
//! a `filesystem` table. `sample` inspects a user's records for timestamps and for columns that do
//! not match the data.

use std::sync::Arc;

use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sim::time::Span;
use stormglass_sql_functions::column::Column;
use stormglass_sql_functions::expression::Expression;

use self::description::{ChangelogMode, TableDescription};
pub use self::records::TableCodec;
pub use self::sample::is_plausible_time;
use crate::options::exported_csv;
use crate::{FormatColumn, RowFormat};

pub mod description;
pub mod files;
mod initial_rows;
mod metadata;
pub mod overflow;
mod plain_rows;
mod record_parts;
mod records;
mod sample;
mod scan_range;

/// A declared table as the planner has adapted it to one job. It converts between records and rows.
#[derive(Clone, Debug)]
pub struct Table {
    /// Name of the table in the topology; the same as [`TableDescription::name`].
    pub name: String,
    /// The table as it was declared, with its connector and options.
    pub description: Arc<TableDescription>,
    /// All declared columns in order, including computed and metadata columns.
    pub columns: Vec<Column>,
    /// Per column: whether the query reads it. Unused columns are null.
    pub used: Vec<bool>,
    /// The columns that affect no result. An upsert that changes only these is not forwarded.
    pub irrelevant: Vec<usize>,
    /// Per column: its expression, or `None` for a physical column.
    pub computed: Vec<Option<Expression>>,
    /// The event-time column, and the watermark delay in milliseconds.
    pub watermark: Option<(usize, i64)>,
    /// Indices of the primary key columns; empty if there is no primary key.
    pub key: Vec<usize>,
    /// The columns declared `NOT NULL`. Primary key columns cannot be null either.
    pub not_null: Vec<usize>,
    /// The kinds of changes that the job reads from the table.
    pub mode: ChangelogMode,
    /// For `FROM_CHANGELOG`: the column that holds the operation code, and the code of each row
    /// kind.
    pub change_codes: Option<(usize, Vec<(RowKind, Value)>)>,
    /// Name of the topic; `None` for the scenario's `input`.
    pub topic: Option<String>,
    /// Time without records after which a partition no longer holds back the watermark.
    pub idle_timeout: Option<Span>,
    /// If this table has no format: the names of all such tables that read its topic. If there are
    /// several, each record begins with the name of its table.
    pub topic_tables: Vec<String>,
    /// The format of record values. Defaults to CSV as databases export it.
    pub format: Arc<dyn RowFormat>,
    /// `None` if neither the table nor its input names a format.
    pub format_name: Option<&'static str>,
    /// The columns that are stored in record values.
    pub stored: Vec<FormatColumn>,
    /// Which columns are in the key, the value and the metadata of a record.
    pub parts: record_parts::RecordParts,
    /// The rows that exist before the job starts. Set when a script uses this as a look-up table.
    pub initial: Option<Arc<InitialRows>>,
}

/// The rows that a look-up table has before the job starts.
#[derive(Debug)]
pub struct InitialRows {
    /// The rows, each with all declared columns.
    pub rows: Vec<Vec<Value>>,
    /// Whether the input has no other changes, so that each look-up sees exactly these rows.
    pub is_static: bool,
}

impl Table {
    /// Returns the key of the source option that restricts the values of a shard column.
    fn shard_option(&self, column: usize) -> Option<&'static str> {
        self.parts.metadata.iter().find(|metadata| metadata.at == column)?.shard_option()
    }

    /// Whether a column holds the name of the database, schema or table that a change comes from.
    pub fn is_shard_column(&self, column: usize) -> bool {
        self.shard_option(column).is_some()
    }

    /// Returns the regular expression that the source's options set for the values of a shard
    /// column.
    pub fn shard_pattern(&self, column: usize) -> Option<&str> {
        self.description.option(self.shard_option(column)?)
    }

    /// Returns a table that has only inserts, and neither a key nor a watermark.
    pub fn with_columns(name: &str, columns: Vec<Column>) -> Table {
        Table {
            name: name.to_string(),
            description: Arc::new(TableDescription::plain(name, &columns)),
            used: vec![true; columns.len()],
            irrelevant: Vec::new(),
            computed: vec![None; columns.len()],
            columns,
            watermark: None,
            key: Vec::new(),
            not_null: Vec::new(),
            mode: ChangelogMode::Insert,
            change_codes: None,
            topic: None,
            idle_timeout: None,
            topic_tables: Vec::new(),
            format: exported_csv(),
            format_name: None,
            stored: Vec::new(),
            parts: record_parts::RecordParts::default(),
            initial: None,
        }
    }

    /// Whether [`Table::encode`] can write updates and deletes.
    pub fn encodes_changes(&self) -> bool {
        self.mode != ChangelogMode::Insert || self.change_codes.is_some()
    }

    /// Changes the name of the table in the topology.
    pub fn rename(&mut self, name: String) {
        if self.topic.as_ref() == Some(&self.name) {
            self.topic = Some(name.clone());
        }
        Arc::make_mut(&mut self.description).name.clone_from(&name);
        self.name = name;
    }

    /// Returns the positions of the columns that an `INSERT` writes.
    pub fn written_columns(&self) -> Vec<usize> {
        (0..self.columns.len())
            .filter(|column| self.description.columns[*column].is_written())
            .collect()
    }
}
