//! Conversion between the records and the rows of a table.
//!
//! The *stored* columns are those in a record's value. The others (`elsewhere`) come from its key
//! or its metadata, or are computed. A `Root` is the position of a record: its partition and
//! offset.

use stormglass_api::component::csv::CsvFields;
use stormglass_api::component::{ComponentError, Outcome, Record};
use stormglass_api::ids::Root;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sim::time::Instant;
use stormglass_sql_functions::cast;
use stormglass_sql_functions::environment::{Environment, FixedEnvironment};
use stormglass_sql_functions::types::SqlType;

use super::Table;
use super::description::{ChangelogMode, ColumnOrigin, TableConnector};
use super::metadata::MetadataColumn;
use super::metadata::path_of;
use super::record_parts::{KIND_COLUMN, KeyPart};
use crate::json::{JsonFormat, find_fields};
use crate::text::TimestampStyle;
use crate::{DecodedRows, FormatColumn, RowFormat, error, print};

/// Parses a row kind such as `+I`.
pub(super) fn kind_named(name: &Value) -> Outcome<RowKind> {
    let name = name.as_str().unwrap_or_default();
    RowKind::named(name).ok_or_else(|| ComponentError(format!("`{name}` is not +I, -U, +U or -D")))
}

pub(super) fn pick(row: &[Value], columns: &[usize]) -> Vec<Value> {
    columns.iter().map(|at| row[*at].clone()).collect()
}

impl Table {
    /// Replaces `rows` by the rows of a record, with all declared columns.
    ///
    /// # Errors
    /// If the record does not match the table's formats or column types, a computed column fails,
    /// or a column that needs a value is null.
    pub fn decode(
        &self,
        record: &Record,
        position: Root,
        environment: &dyn Environment,
        rows: &mut DecodedRows,
    ) -> Outcome {
        rows.clear();
        if let Some(range) = &self.parts.range
            && !range.contains(position, record.timestamp())
        {
            return Ok(());
        }
        let decoded = self.decode_stored(record, rows).and_then(|()| {
            rows.iter_mut().try_for_each(|(kind, row)| {
                for column in self.parts.metadata.iter().filter(|metadata| self.used[metadata.at]) {
                    row[column.at] = column.read(record, position)?;
                }
                self.complete(record, *kind, row, environment)
            })
        });
        decoded.map_err(|why| {
            let cause = self.ignored_error(record).map_or(String::new(), |error| {
                format!("{error}; `ignore-parse-errors` makes that null, and then ")
            });
            ComponentError(format!("a record does not fit table `{}`: {cause}{why}", self.name))
        })
    }

    /// Whether the format alone decides the rows of a record, so that [`Table::scan_row`] applies.
    pub fn has_plain_records(&self) -> bool {
        let parts = &self.parts;
        parts.range.is_none()
            && parts.key.is_none()
            && parts.metadata.is_empty()
            && self.topic_tables.len() <= 1
            && !self.has_kind_column()
            && self.folder_columns().is_empty()
    }

    /// A fast path for [`Table::decode`] outside of a task. See [`RowFormat::scan`].
    #[inline]
    pub fn scan_row(&self, record: &Record, values: &mut Vec<Value>) -> Option<()> {
        let start = values.len();
        // A tombstone and a binary value have no text.
        let text = Some(&*record.text).filter(|text| !text.is_empty())?;
        self.format.scan(&self.stored, text, values)?;
        self.parts.elsewhere.iter().for_each(|at| values.insert(start + at, Value::Null));
        self.complete(record, RowKind::Insert, &mut values[start..], &FixedEnvironment).ok()
    }

    /// Checks that a record can be decoded, and discards its rows.
    ///
    /// # Errors
    /// The error of [`Table::decode`].
    pub fn check_record(&self, record: &Record) -> Outcome {
        self.decode(record, Root(0), &FixedEnvironment, &mut Vec::new())
    }

    /// Whether the table has `ignore-parse-errors`.
    pub fn ignores_errors(&self) -> bool {
        self.parts.strict.is_some()
    }

    /// Returns the first error in a record's value that `ignore-parse-errors` hides.
    fn ignored_error(&self, record: &Record) -> Option<ComponentError> {
        let strict = self.parts.strict.as_ref()?;
        let in_line = self.partitioned_path(record).map(|_| self.line_columns().1);
        strict
            .decode(in_line.as_ref().unwrap_or(&self.stored), record.value(), &mut Vec::new())
            .err()
    }

    /// Returns the path of a record's file, if the path holds partition columns.
    #[inline]
    fn partitioned_path<'a>(&self, record: &'a Record) -> Option<&'a str> {
        self.folder_columns().first().and_then(|_| path_of(record))
    }

    /// Returns the metadata columns that a JSON row sets, each with its field.
    fn given_metadata<'a>(
        &'a self,
        line: &'a str,
    ) -> impl Iterator<Item = (&'a MetadataColumn, &'a str)> {
        self.parts.metadata.iter().filter_map(move |column| {
            let name = self.columns[column.at].name.as_str();
            let field = find_fields(line, [name]).ok()?[0]?;
            (field != "null").then_some((column, field))
        })
    }

    /// Appends the rows of a record. Only their physical columns have values.
    #[inline]
    pub(super) fn decode_stored(&self, record: &Record, rows: &mut DecodedRows) -> Outcome {
        if let Some(path) = self.partitioned_path(record) {
            return self.decode_line(path, record, rows);
        }
        let mut value = record.value();
        // If several tables share the topic, the first CSV field names the record's table.
        if self.topic_tables.len() > 1 {
            let mut fields = CsvFields::new(&record.text);
            if fields.next().flatten().as_deref() != Some(self.name.as_str()) {
                return Ok(());
            }
            value = Some(fields.rest().as_bytes());
        }
        // A value that is the record's text is known to be UTF-8, and needs no second check.
        match value == Some(record.text.as_bytes()) {
            true => self.format.decode_text(&self.stored, &record.text, rows)?,
            false => self.format.decode(&self.stored, value, rows)?,
        }
        for (kind, row) in rows.iter_mut() {
            if self.has_kind_column() {
                let name = row.remove(0);
                if name != Value::Null || self.description.connector == TableConnector::Scenario {
                    *kind = kind_named(&name)?;
                }
            }
            row.reserve_exact(self.parts.elsewhere.len());
            self.parts.elsewhere.iter().for_each(|position| row.insert(*position, Value::Null));
        }
        self.parts.key.as_ref().map_or(Ok(()), |part| self.decode_key(part, record, rows))
    }

    /// Adds the columns of a record's key to the rows of its value. A column that both have is
    /// taken from the value.
    fn decode_key(&self, part: &KeyPart, record: &Record, rows: &mut DecodedRows) -> Outcome {
        let mut keys = Vec::new();
        let decoded = part.format.decode(&part.columns, record.key(), &mut keys);
        decoded.map_err(|why| ComponentError(format!("in its key, {why}")))?;
        let is_upsert = self.mode == ChangelogMode::Upsert;
        let Some((_, key)) = keys.pop() else {
            // An upsert table drops a record without a key. Flink does so for other tables too,
            // which is a defect that is not imitated.
            rows.retain(|_| !is_upsert);
            return Ok(());
        };
        let is_tombstone = is_upsert && record.value().is_none();
        if is_tombstone {
            *rows = vec![(RowKind::Delete, vec![Value::Null; self.columns.len()])];
        }
        for (position, value) in part.positions.iter().zip(key) {
            if is_tombstone || self.parts.elsewhere.contains(position) {
                rows.iter_mut().for_each(|(_, row)| row[*position] = value.clone());
            }
        }
        Ok(())
    }

    /// Evaluates the computed columns of a row, and checks those that need a value.
    #[inline]
    fn complete(
        &self,
        record: &Record,
        kind: RowKind,
        row: &mut [Value],
        environment: &dyn Environment,
    ) -> Outcome {
        for column in self.parts.elsewhere.iter().copied().filter(|column| self.used[*column]) {
            if let Some(computed) = &self.computed[column] {
                row[column] = computed.eval_in(row, environment)?;
            }
        }
        // A delete in an upsert table needs only the key.
        let is_tombstone = self.mode == ChangelogMode::Upsert && !kind.adds();
        if let Some(column) = self.required_time().filter(|column| row[*column] == Value::Null) {
            if !is_tombstone {
                return self.refuse_null(column, "its event time", record, row);
            }
            // A time before all others neither advances the watermark nor ends a row version.
            row[column] = Value::Int(0);
        }
        if self.key.is_empty() && self.not_null.is_empty() {
            return Ok(());
        }
        let is_scenario = self.description.connector == TableConnector::Scenario;
        let is_full_row = !is_tombstone && (is_scenario || kind.adds());
        let declared =
            self.not_null.iter().filter(|_| is_full_row).map(|column| (column, "NOT NULL"));
        // The record's key identifies the row, whatever its value contains.
        let key = self.key.iter().filter(|_| self.parts.key.is_none());
        let mut required = key.map(|column| (column, "in the PRIMARY KEY")).chain(declared);
        if let Some((column, rule)) = required.find(|(column, _)| row[**column] == Value::Null) {
            return self.refuse_null(*column, rule, record, row);
        }
        Ok(())
    }

    /// Whether the table's sink writes in a format that the script names, and not in a substitute.
    pub fn writes_records(&self) -> bool {
        let keys = ["format", "value.format", "format.type"];
        let named = keys.into_iter().find_map(|key| self.description.option(key));
        named.zip(self.format_name).is_some_and(|(named, used)| named.eq_ignore_ascii_case(used))
    }

    /// Returns the record that [`Table::decode`] turns into this change. `row` has all declared
    /// columns.
    ///
    /// # Errors
    /// If a format cannot represent the row.
    pub fn encode(&self, kind: RowKind, row: &[Value]) -> Outcome<Record> {
        // The table expresses the kind of a change as a code in one column, so every change is
        // written as an insert.
        if let Some((code_column, codes)) = self.change_codes.as_ref()
            && kind != RowKind::Insert
        {
            // If there are no codes for updates, an update becomes a delete and an insert.
            let same_direction = codes.iter().filter(|(other, _)| other.adds() == kind.adds());
            let code = same_direction.min_by_key(|(other, _)| *other != kind);
            let mut row = row.to_vec();
            row[*code_column] = code.map_or(Value::Null, |(_, code)| code.clone());
            return self.encode(RowKind::Insert, &row);
        }
        let mut stored = pick(row, &self.parts.in_value);
        if self.has_kind_column() {
            stored.insert(0, kind.name().into());
        }
        let has_tombstones = self.mode == ChangelogMode::Upsert && self.parts.key.is_some();
        let value = match has_tombstones && !kind.adds() {
            true => None,
            false => self.format.encode(&self.stored, kind, &stored)?,
        };
        self.record_with(value, kind, row)
    }

    /// Returns the records that a producer writes for an update, with or without the old row.
    ///
    /// # Errors
    /// If a format cannot represent one of the rows.
    pub fn encode_update(&self, old: Option<&[Value]>, new: &[Value]) -> Outcome<Vec<Record>> {
        let stored = |row| pick(row, &self.parts.in_value);
        if let Some(event) =
            self.format.encode_update(&self.stored, old.map(stored).as_deref(), &stored(new))?
        {
            return Ok(vec![self.record_with(Some(event), RowKind::UpdateAfter, new)?]);
        }
        let old = old
            .filter(|_| self.mode == ChangelogMode::All || self.change_codes.is_some())
            .map(|old| self.encode(RowKind::UpdateBefore, old));
        old.into_iter().chain([self.encode(RowKind::UpdateAfter, new)]).collect()
    }

    /// Adds the key and the metadata of a row to its encoded value.
    fn record_with(
        &self,
        mut value: Option<Vec<u8>>,
        kind: RowKind,
        row: &[Value],
    ) -> Outcome<Record> {
        let (metadata, mut fields) = (&self.parts.metadata, serde_json::Value::Null);
        metadata.iter().for_each(|column| column.write_to_event(&row[column.at], &mut fields));
        if let Some(event) = value.as_mut()
            && fields.is_object()
        {
            // Insert the fields before the event's own fields, inside the envelope if there is one.
            let envelope = br#"{"schema":null,"payload":"#;
            let start = if event.starts_with(envelope) { envelope.len() } else { 0 };
            let fields = fields.to_string().into_bytes();
            let unclosed = &fields[..fields.len() - 1];
            event.splice(start..=start, unclosed.iter().copied().chain(*b","));
        }
        let mut record = Record::from_value(Instant::ZERO, value.as_deref());
        if let Some(part) = &self.parts.key
            && let Some(key) =
                part.format.encode(&part.columns, kind, &pick(row, &part.positions))?
        {
            record = record.with_key(&key);
        }
        Ok(metadata.iter().fold(record, |record, column| column.write(&row[column.at], record)))
    }

    /// Returns the record that a sink writes for a change of the written columns.
    ///
    /// # Errors
    /// If a format cannot represent the row.
    pub fn write(&self, kind: RowKind, values: &[Value]) -> Outcome<Record> {
        let written = self.written_columns();
        if self.description.connector == TableConnector::Print {
            let types = written.iter().map(|at| self.columns[*at].ty);
            return Ok(Record::new(Instant::ZERO, print::line(kind, types, values)));
        }
        let mut row = vec![Value::Null; self.columns.len()];
        written.iter().zip(values).for_each(|(at, value)| row[*at] = value.clone());
        let record = match self.folder_columns() {
            [] => self.encode(kind, &row),
            _ => self.encode_line(kind, &row),
        };
        record.map_err(|why| {
            ComponentError(format!("a row cannot be written to table `{}`: {why}", self.name))
        })
    }
}

/// Reads a value back from the form in which a sink publishes it.
fn from_published(value: &Value, ty: SqlType) -> Option<Value> {
    match (value, ty) {
        (Value::Str(_), _) if ty.is_text() => Some(value.clone()),
        (Value::Str(text), SqlType::TimestampLtz(_)) => cast::parse(text.strip_suffix('Z')?, ty),
        (Value::Str(text), _) => cast::parse(text, ty),
        (Value::Float(number), _) => Some(cast::from_float(*number, ty)),
        (Value::List(items), _) => {
            let item = |(index, item): (usize, &Value)| match ty {
                SqlType::Map((key, value)) => {
                    let pair = item.items().iter().zip([*key, *value]);
                    let pair = pair.map(|(part, ty)| from_published(part, ty));
                    pair.collect::<Option<Vec<_>>>().map(cast::list)
                }
                _ => from_published(item, ty.item_type(index)),
            };
            items.iter().enumerate().map(item).collect::<Option<Vec<_>>>().map(cast::list)
        }
        _ => Some(value.clone()),
    }
}

/// Builds the records of a table, in its formats.
#[derive(Clone, Copy, Debug)]
pub struct TableCodec<'a>(pub &'a Table);

impl TableCodec<'_> {
    /// Returns the record for a tuple that the table's sink has published. The record of the
    /// connector `print` is its line: `+I[eu, 1]`.
    ///
    /// # Errors
    /// If the tuple is not one of this sink, or the format cannot represent a value.
    pub fn write(&self, tuple: &[Value]) -> Outcome<Record> {
        let (kind, values) = self.change(tuple)?;
        self.0.write(kind, &values)
    }

    /// Returns the kind and the written columns of a tuple that the table's sink has published.
    ///
    /// # Errors
    /// If the tuple is not one of this sink.
    pub fn change(&self, tuple: &[Value]) -> Outcome<(RowKind, Vec<Value>)> {
        let (table, written) = (self.0, self.0.written_columns());
        let kind = kind_named(tuple.first().unwrap_or(&Value::Null))?;
        let mut values = Vec::new();
        for (position, value) in written.iter().zip(&tuple[1..]) {
            let (name, ty) = (&table.columns[*position].name, table.columns[*position].ty);
            let mismatch = || ComponentError(format!("`{name}` is {ty}, not {value}"));
            values.push(from_published(value, ty).ok_or_else(mismatch)?);
        }
        Ok((kind, values))
    }

    /// Returns the name and the value of each folder of a tuple that the sink has published.
    pub fn partition_of(&self, tuple: &[Value]) -> Vec<(&str, String)> {
        let mut row = vec![Value::Null; self.0.columns.len()];
        for (at, value) in self.0.written_columns().into_iter().zip(&tuple[1..]) {
            row[at] = from_published(value, self.0.columns[at].ty).unwrap_or(Value::Null);
        }
        self.0.partition_of(&row)
    }

    /// Returns the first error in a record's value that `ignore-parse-errors` hides, and whether
    /// the record is dropped. If it is kept, its bad fields are null.
    pub fn ignored_error(&self, record: &Record) -> Option<(ComponentError, bool)> {
        let (error, mut rows) = (self.0.ignored_error(record)?, Vec::new());
        self.0.decode_stored(record, &mut rows).ok()?;
        Some((error, rows.is_empty()))
    }

    /// Whether any record can have an ignored error or ignored metadata.
    pub fn can_ignore(&self) -> bool {
        self.0.parts.strict.is_some() || !self.0.parts.metadata.is_empty()
    }

    /// Returns the metadata columns whose value differs from the record's field of the same name.
    pub fn ignored_metadata(&self, record: &Record, position: Root) -> Vec<&str> {
        let given = self.0.given_metadata(&record.text).filter(|(column, field)| {
            self.0.format_name == Some("json")
                && column.parse(field) != column.read(record, position).ok()
        });
        given.map(|(column, _)| self.0.columns[column.at].name.as_str()).collect()
    }

    /// Returns the record with this value. In the format `json`, fields with the names of metadata
    /// columns set its timestamp and headers.
    pub fn read_value(&self, arrival: Instant, line: &str) -> Record {
        let given = self.0.given_metadata(line).filter(|_| self.0.format_name == Some("json"));
        given.fold(Record::new(arrival, line), |record, (column, field)| {
            column.write(&column.parse(field).unwrap_or(Value::Null), record)
        })
    }

    /// Returns the record for a line of a file. The line is the record's value, unless the table
    /// has a key format: it is then the whole row in JSON, and `"row_kind": "-D"` makes a delete.
    ///
    /// # Errors
    /// If the line does not fit the columns of a table with a key format.
    pub fn read_line(&self, arrival: Instant, line: &str) -> Outcome<Record> {
        let table = self.0;
        if table.parts.key.is_none() || table.format.has_changes() {
            return Ok(self.read_value(arrival, line));
        }
        if let Some((column, _)) =
            table.given_metadata(line).find(|(metadata, _)| !metadata.is_writable())
        {
            let name = &table.columns[column.at].name;
            return error(format!("`{name}` is metadata that the broker sets: remove the field"));
        }
        let columns = table.description.columns.iter().map(|column| FormatColumn {
            is_read: column.origin != ColumnOrigin::Computed,
            ..FormatColumn::new(&column.name, column.ty)
        });
        let kind = FormatColumn::new(KIND_COLUMN, SqlType::STRING);
        let (columns, mut rows) = (columns.chain([kind]).collect::<Vec<_>>(), Vec::new());
        let mut options = table.description.options.iter();
        let is_iso = options.any(|option| option.value == "ISO-8601");
        let timestamps = if is_iso { TimestampStyle::Iso } else { TimestampStyle::Sql };
        let format = JsonFormat { timestamps, ..JsonFormat::default() };
        format.decode(&columns, Some(line.as_bytes()), &mut rows)?;
        let [(_, row)] = &mut rows[..] else {
            return error("it is not one JSON object");
        };
        let table = table.keep_overflows(&format, &columns, line, row)?;
        let name = row.pop().filter(|name| *name != Value::Null);
        let kind = name.map_or(Ok(RowKind::Insert), |name| kind_named(&name))?;
        Ok(table.encode(kind, row)?.arriving_at(arrival))
    }
}
