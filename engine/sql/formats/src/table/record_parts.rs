//! Builds the formats of a declared table, and assigns each column to the record's key or value.

use std::sync::Arc;

use stormglass_sim::settings::{SettingsError, suggest};
use stormglass_sql_functions::datetime::zone::Zone;
use stormglass_sql_functions::types::SqlType;

use super::Table;
use super::description::{ChangelogMode, ColumnOrigin, TableConnector, TableFormat};
use super::metadata::MetadataColumn;
use super::scan_range::ScanRange;
use crate::options::{build_format, check_columns};
use crate::{FormatColumn, RowFormat};

/// Name of the column that holds the row kind, such as `+I`, if the format cannot express it.
pub(super) const KIND_COLUMN: &str = "row_kind";

/// Where a table's columns are stored in its records.
#[derive(Clone, Debug, Default)]
pub struct RecordParts {
    /// The columns in the value, ascending.
    pub(super) in_value: Vec<usize>,
    /// All other columns, ascending.
    pub(super) elsewhere: Vec<usize>,
    pub(super) key: Option<KeyPart>,
    pub(super) metadata: Vec<MetadataColumn>,
    pub(super) range: Option<ScanRange>,
    /// The format of the values without `ignore-parse-errors`, if the table has that option.
    pub(super) strict: Option<Arc<dyn RowFormat>>,
}

/// The columns in the key of a record.
#[derive(Clone, Debug)]
pub(super) struct KeyPart {
    pub(super) format: Arc<dyn RowFormat>,
    pub(super) columns: Vec<FormatColumn>,
    /// Position of each column in the table.
    pub(super) positions: Vec<usize>,
}

impl Table {
    /// Builds the formats that the description names, and validates their options. `zone` is the
    /// session's time zone, unless it is UTC.
    ///
    /// # Errors
    /// If a format option or key option is unknown or invalid, a format cannot represent the
    /// columns, or a metadata column is invalid.
    pub fn set_formats(&mut self, zone: Option<Zone>) -> Result<(), SettingsError> {
        let table = self.description.clone();
        let is_physical =
            |position: &usize| table.columns[*position].origin == ColumnOrigin::Physical;
        let physical: Vec<usize> = (0..self.columns.len()).filter(is_physical).collect();
        let key =
            table.key_format.as_ref().map(|format| self.key_part(format, &physical)).transpose()?;
        let include = table.option("value.fields-include").map(str::to_ascii_uppercase);
        let left_out = match (include.as_deref(), &key) {
            (Some("EXCEPT_KEY"), Some(key)) => &key.positions[..],
            (None | Some("ALL" | "EXCEPT_KEY"), _) => &[],
            _ => {
                return Err(table.invalid("value.fields-include", "write ALL or EXCEPT_KEY"));
            }
        };
        let is_in_value = |position: &usize| is_physical(position) && !left_out.contains(position);
        let (in_value, elsewhere) = (0..self.columns.len()).partition(is_in_value);
        let metadata = MetadataColumn::all(&table, zone)?;
        let range = ScanRange::of(&table)?;
        self.parts = RecordParts { in_value, elsewhere, key, metadata, range, strict: None };
        if let Some(format) = &table.format {
            (self.format, self.format_name) = (build_format(&table, format)?, Some(format.name));
            // With `ignore-parse-errors`, also build a strict format, to report the errors that the
            // option hides.
            let lenient = format!("{}ignore-parse-errors", format.prefix);
            if table.option(&lenient).is_some_and(|value| value.eq_ignore_ascii_case("true")) {
                let mut strict = (*table).clone();
                strict.options.retain(|option| option.key != lenient);
                self.parts.strict = Some(build_format(&strict, format)?);
            }
        }
        self.stored = self.stored_columns();
        self.check_format(&["format", "value.format"], &self.stored)
    }

    /// Checks that the format that one of these options names can represent the columns.
    fn check_format(&self, keys: &[&str], columns: &[FormatColumn]) -> Result<(), SettingsError> {
        let table = &self.description;
        let named = keys.iter().find_map(|key| Some((*key, table.option(key)?)));
        // A format that replaces an unsupported one accepts all types.
        let (key, name) = named.unwrap_or_default();
        check_columns(name, columns).map_err(|(message, help)| table.error_at(key, &message, help))
    }

    /// Builds the key's format and columns. `physical` lists the positions of the table's physical
    /// columns.
    fn key_part(&self, format: &TableFormat, physical: &[usize]) -> Result<KeyPart, SettingsError> {
        let table = &self.description;
        let name_of = |index: &usize| self.columns[*index].name.as_str();
        let position = |name: &str| {
            physical.iter().copied().find(|index| name_of(index) == name.trim()).ok_or_else(|| {
                let help = suggest(name, physical.iter().map(name_of), "physical columns");
                table.invalid("key.fields", help)
            })
        };
        let positions = match (table.connector, table.option("key.fields")) {
            (TableConnector::UpsertKafka, _) => self.key.clone(),
            (_, Some(names)) => names.split(';').map(position).collect::<Result<_, _>>()?,
            (_, None) => {
                let message = "`key.format` is given without `key.fields`";
                let help = "list the columns of the key: 'key.fields' = 'a;b'";
                return Err(table.error_at("key.format", message, help));
            }
        };
        let prefix = table.option("key.fields-prefix").unwrap_or_default();
        let include = table.option("value.fields-include").unwrap_or_default();
        if !prefix.is_empty() && !include.eq_ignore_ascii_case("EXCEPT_KEY") {
            let help = "a prefix needs 'value.fields-include' = 'EXCEPT_KEY'";
            return Err(table.invalid("key.fields-prefix", help));
        }
        let column = |index: &usize| match name_of(index).strip_prefix(prefix) {
            Some(name) => Ok(FormatColumn::new(name, self.columns[*index].ty)),
            None => {
                let help = format!("the key's column `{}` must begin with it", name_of(index));
                Err(table.invalid("key.fields-prefix", help))
            }
        };
        let columns = positions.iter().map(column).collect::<Result<Vec<_>, _>>()?;
        self.check_format(&["key.format"], &columns)?;
        Ok(KeyPart { format: build_format(table, format)?, columns, positions })
    }

    /// Whether the first stored column holds the row kind.
    pub(crate) fn has_kind_column(&self) -> bool {
        self.mode != ChangelogMode::Insert && !self.format.has_changes() && self.parts.key.is_none()
    }

    /// Returns the columns that the value format reads and writes: the row kind, if needed, and
    /// those in the value.
    fn stored_columns(&self) -> Vec<FormatColumn> {
        let kind = self.has_kind_column().then(|| FormatColumn::new(KIND_COLUMN, SqlType::STRING));
        // Flink's Kafka source converts all fields, so a bad one fails even if it is not used.
        let reads_all = self.description.connector == TableConnector::Kafka;
        let column = |position: &usize| FormatColumn {
            is_read: self.used[*position] || reads_all,
            ..FormatColumn::new(&self.columns[*position].name, self.columns[*position].ty)
        };
        kind.into_iter().chain(self.parts.in_value.iter().map(column)).collect()
    }

    /// Returns the column that must have an event time even if the query needs no watermark.
    #[inline]
    pub(super) fn required_time(&self) -> Option<usize> {
        let table = &self.description;
        table.watermark.filter(|_| table.connector != TableConnector::Scenario).map(|(at, _)| at)
    }

    /// Sets [`Table::used`] and [`Table::stored`], given for each column whether a query reads it.
    /// Also keeps the columns needed for keys, constraints, event time, computed columns and
    /// retractions.
    pub fn set_used_columns(&mut self, mut used: Vec<bool>) {
        let times = self.watermark.map(|(time, _)| time).into_iter().chain(self.required_time());
        self.key
            .iter()
            .chain(&self.not_null)
            .copied()
            .chain(times)
            .for_each(|position| used[position] = true);
        // Computed columns and retractions need the stored row. But unread metadata would make a
        // retraction differ from its row, so Flink prunes it.
        let is_computed = |(needed, computed): (&bool, &Option<_>)| *needed && computed.is_some();
        if self.mode != ChangelogMode::Insert || used.iter().zip(&self.computed).any(is_computed) {
            let is_metadata =
                |position| self.parts.metadata.iter().any(|metadata| metadata.at == position);
            for (position, is_used) in used.iter_mut().enumerate() {
                *is_used |= self.computed[position].is_none() && !is_metadata(position);
            }
        }
        self.used = self.with_operands(used);
        self.stored = self.stored_columns();
    }

    /// Sets [`Table::irrelevant`], given for each column whether it can change a result.
    pub fn set_relevant_columns(&mut self, relevant: Vec<bool>) {
        let relevant = self.with_operands(relevant);
        self.irrelevant = (0..relevant.len()).filter(|at| !relevant[*at]).collect();
    }

    /// Whether a metadata column can change a result.
    pub fn needs_metadata(&self) -> bool {
        self.parts.metadata.iter().any(|metadata| !self.irrelevant.contains(&metadata.at))
    }

    /// Also marks the columns from which the marked columns are computed.
    fn with_operands(&self, mut marked: Vec<bool>) -> Vec<bool> {
        for (position, computed) in self.computed.iter().enumerate().rev() {
            let Some(computed) = computed.as_ref().filter(|_| marked[position]) else { continue };
            for (other, is_marked) in marked.iter_mut().enumerate() {
                *is_marked |= computed.any_part(&|part| part.as_column() == Some(other));
            }
        }
        marked
    }
}
