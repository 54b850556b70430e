//! Turns the rows of a CSV file into records in the format of their table.

use std::borrow::Cow;
use std::collections::BTreeMap;

use stormglass_api::component::Record;
use stormglass_api::component::csv::{CsvFields, RecordLayout};
use stormglass_format::problem::Diagnostic;
use stormglass_sql_plan::{ColumnOrigin, SqlType};

use super::json::JsonWriter;
use super::options::{csv_delimiter, has_json};
use super::reader::SampleReader;
use crate::file::csv::{CsvFile, CsvParser};
use crate::file::{Batch, Chunk, RecordParser};

/// The words that databases and data frames write for a null.
const NULL_WORDS: [&str; 3] = ["\\N", "NULL", "null"];

/// The name of a column, and its type if it is a physical column of a table.
type Column = (String, Option<SqlType>);

pub(super) struct SampleCsvParser<'a> {
    csv: CsvParser<'a>,
    reader: SampleReader<'a>,
    writer: JsonWriter<'a>,
    /// The columns, if each row becomes a JSON object.
    json_columns: Option<Vec<Column>>,
}

impl<'a> SampleCsvParser<'a> {
    pub(super) fn new(reader: SampleReader<'a>) -> Result<Self, Diagnostic> {
        let SampleReader { sample, readers, named, is_lenient, is_by_position, .. } = reader;
        let mut layouts = readers.iter().filter_map(|spout| spout.record_layout());
        let mut layout = layouts.next();
        if layouts.any(|other| Some(other) != layout) {
            let message =
                format!("the spouts that read `{}` expect different columns", sample.name);
            let help = "give them the same `record_layout`, or a topic each";
            return Err(Diagnostic::new("", message).help(help));
        }
        if let (None, Some(codec)) = (&layout, reader.codec()) {
            let names = codec.0.stored.iter().map(|column| column.name.clone());
            layout = Some(RecordLayout::UncheckedColumns(names.collect()));
        }
        let delimiter = csv_delimiter(sample.table);
        let csv = CsvParser {
            name: sample.name,
            layout,
            delimiter,
            named,
            is_lenient,
            is_by_position,
            columns: None,
        };
        let writer = JsonWriter::new(sample.table, "value");
        Ok(SampleCsvParser { csv, reader, writer, json_columns: None })
    }

    /// Returns the columns of the JSON objects, if the job needs such. A table has its physical
    /// columns, and the metadata columns in the `header`.
    fn json_columns(&self, header: Vec<String>) -> Option<Vec<Column>> {
        if self.reader.is_for_avro {
            return Some(header.into_iter().map(|name| (name, None)).collect());
        }
        let table = self.reader.sample.table.filter(|table| has_json(table))?;
        let columns = table.columns.iter().filter_map(|column| match column.origin {
            ColumnOrigin::Physical => Some((column.name.clone(), Some(column.ty))),
            ColumnOrigin::Metadata { .. } if header.contains(&column.name) => {
                Some((column.name.clone(), None))
            }
            _ => None,
        });
        Some(columns.collect())
    }

    /// Converts a row to an object of strings, which the format converts to the columns' types.
    fn convert(&self, columns: &[Column], row: &mut Record) -> Result<(), String> {
        let mut fields: BTreeMap<_, Option<Cow<'_, str>>> = BTreeMap::new();
        let mut cells = CsvFields::new(&row.text);
        for (name, ty) in columns {
            let is_quoted = cells.rest().starts_with('"');
            let Some(mut cell) = cells.next() else { break };
            if let Some(text) = &mut cell {
                let may_be_null = !is_quoted && NULL_WORDS.contains(&&**text);
                let fits = ty.is_none_or(|ty| self.writer.respell(text, ty).is_some());
                if may_be_null && !self.reader.is_lenient {
                    return Err(format!(
                        "`{name}` is `{text}`, which may be a null or a text; a text needs quotes"
                    ));
                }
                if let Some(ty) = ty.filter(|_| !fits && !self.reader.is_lenient) {
                    return Err(format!("`{name}` is {ty}, not `{text}`"));
                }
            }
            fields.insert(name, cell);
        }
        row.text = serde_json::to_string(&fields).unwrap_or_default().into();
        *row = match self.reader.codec().filter(|codec| codec.0.format.has_changes()) {
            Some(codec) => codec.read_row(row.arrival, &row.text).map_err(|why| why.0)?,
            None => (self.reader.read_line)(row.clone())?,
        };
        Ok(())
    }
}

impl RecordParser for SampleCsvParser<'_> {
    fn parse(
        &mut self,
        chunk: Chunk<'_>,
        limit: usize,
        batch: &mut Batch,
    ) -> Result<usize, Diagnostic> {
        if self.csv.columns.is_none() {
            // An empty topic does not even need a header.
            if self.reader.may_be_empty && chunk.text.trim().is_empty() {
                return Ok(chunk.text.len());
            }
            let file = CsvFile::new(self.csv.name, chunk.text)?;
            self.json_columns = self.json_columns(file.header().values());
            if self.csv.layout.is_none() && self.reader.may_be_empty && !self.reader.is_by_position
            {
                self.csv.follow_header(&file)?;
                // A key column or a schema fails without the header's names.
                let uses_names = self.reader.is_for_avro || !self.reader.named.names().is_empty();
                if !uses_names && !self.reader.is_lenient {
                    file.check_unlike_rows()?;
                }
            }
            if let Some(columns) = &self.json_columns {
                let names = columns.iter().map(|(name, _)| name.clone());
                self.csv.layout = Some(RecordLayout::Columns(names.collect()));
                self.csv.delimiter = b',';
            }
        }
        let used = self.csv.parse(chunk, limit, batch)?;
        let codec = self.reader.codec();
        let scanner = codec.filter(|codec| codec.0.has_plain_records());
        let mut values = Vec::new();
        for (row, line) in batch.records.iter_mut().zip(&batch.lines) {
            let error = |why| {
                let help = "correct the value, or leave it empty for NULL";
                self.reader.sample.error(why, help).at(chunk.locate_line(*line))
            };
            if let Some(columns) = &self.json_columns {
                self.convert(columns, row).map_err(error)?;
            }
            if self.reader.is_lenient {
                continue;
            }
            // Scanning is the fast way to accept a row. Only the check can say what is wrong.
            values.clear();
            if scanner.is_none_or(|codec| codec.0.scan_row(row, &mut values).is_none()) {
                self.reader.check(row).map_err(error)?;
            }
        }
        Ok(used)
    }
}
