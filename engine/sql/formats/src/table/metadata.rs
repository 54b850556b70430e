//! Metadata columns: properties of a record, or of the change event in its value.
//!
//! A `Root` is the position of a record: its partition and offset. A stub is a simplified
//! replacement for an unsupported connector or format.

use stormglass_api::component::{ComponentError, Record};
use stormglass_api::ids::Root;
use stormglass_api::value::Value;
use stormglass_sim::settings::{SettingsError, suggest};
use stormglass_sql_functions::cast;
use stormglass_sql_functions::datetime::zone::Zone;
use stormglass_sql_functions::types::SqlType;

use super::description::{ColumnOrigin, TableConnector, TableDescription};
use crate::json::{JsonFormat, find_fields};
use crate::text::TimestampStyle;

const INSTANT: SqlType = SqlType::TimestampLtz(3);
/// Name of the record header that holds the path of the record's file.
pub(super) const PATH_HEADER: &str = "file.path";

pub(super) fn path_of(record: &Record) -> Option<&str> {
    let (_, path) = record.headers().iter().find(|(name, _)| name == PATH_HEADER)?;
    str::from_utf8(path).ok()
}

/// Where the value of a metadata column comes from.
#[derive(Clone, Debug)]
enum Property {
    Timestamp,
    /// The partition, for a table with this number of topics. See [`TableDescription::topics`].
    Partition(usize),
    Topic(Vec<String>),
    Offset,
    Headers,
    FilePath,
    FileName,
    /// A field of the change event: its path and, for a time, its unit in milliseconds.
    Event(&'static str, i64),
    Constant(Value),
}

/// A column that is declared with `METADATA`.
#[derive(Clone, Debug)]
pub(super) struct MetadataColumn {
    /// Position in the table.
    pub(super) at: usize,
    property: Property,
    /// The type of the property, and that of the column.
    types: (SqlType, SqlType),
    /// The session's time zone, if the property is an instant and the column holds local time.
    zone: Option<Zone>,
}

/// Returns the metadata keys that a table supports, each with its property and type.
fn properties(table: &TableDescription) -> Vec<(String, Property, SqlType)> {
    use Property::{Constant, Event, Headers, Offset, Partition, Timestamp, Topic};
    const STRING: SqlType = SqlType::STRING;
    let (names, map) = (SqlType::array(STRING), |value| SqlType::map(STRING, value));
    let in_events = match table.format.as_ref().map_or("", |format| format.name) {
        _ if table.connector == TableConnector::Cdc => vec![
            ("op_ts", Event("source.ts_ms", 1), INSTANT),
            ("database_name", Event("source.db", 1), STRING),
            ("schema_name", Event("source.schema", 1), STRING),
            ("table_name", Event("source.table", 1), STRING),
        ],
        "debezium-json" => vec![
            ("schema", Event("schema", 1), STRING),
            ("ingestion-timestamp", Event("ts_ms", 1), INSTANT),
            ("source.timestamp", Event("source.ts_ms", 1), INSTANT),
            ("source.database", Event("source.db", 1), STRING),
            ("source.schema", Event("source.schema", 1), STRING),
            ("source.table", Event("source.table", 1), STRING),
            ("source.properties", Event("source", 1), map(STRING)),
        ],
        "canal-json" => vec![
            ("database", Event("database", 1), STRING),
            ("table", Event("table", 1), STRING),
            ("sql-type", Event("sqlType", 1), map(SqlType::Int)),
            ("pk-names", Event("pkNames", 1), names),
            ("ingestion-timestamp", Event("ts", 1), INSTANT),
            ("event-timestamp", Event("es", 1), INSTANT),
        ],
        "maxwell-json" => vec![
            ("database", Event("database", 1), STRING),
            ("table", Event("table", 1), STRING),
            ("primary-key-columns", Event("primary_key_columns", 1), names),
            ("ingestion-timestamp", Event("ts", 1_000), INSTANT),
        ],
        _ => Vec::new(),
    };
    let topics = Vec::from_iter(TableDescription::topics(&table.place).map(String::from));
    let in_records = [
        ("timestamp", Timestamp, INSTANT),
        ("partition", Partition(topics.len()), SqlType::Int),
        ("offset", Offset, SqlType::BigInt),
        ("headers", Headers, map(SqlType::Bytes)),
        ("topic", Topic(topics), STRING),
        ("timestamp-type", Constant("CreateTime".into()), STRING),
        ("leader-epoch", Constant(0.into()), SqlType::Int),
    ];
    let prefix = if table.connector == TableConnector::Cdc { "" } else { "value." };
    let in_events =
        in_events.into_iter().map(|(key, property, ty)| (format!("{prefix}{key}"), property, ty));
    let in_records = in_records.map(|(key, property, ty)| (key.to_string(), property, ty));
    in_records.into_iter().chain(in_events).collect()
}

/// Returns the field of a change event at a path, as it is written.
pub(super) fn event_field<'a>(event: &'a str, path: &str) -> Option<&'a str> {
    let field = |json, name| find_fields(json, [name]).ok()?[0];
    let payload = field(event, "payload").filter(|_| path != "schema");
    path.split('.').try_fold(payload.unwrap_or(event), field)
}

impl MetadataColumn {
    /// Returns the metadata columns of a table. If a stub does not know a key, a time column gets
    /// the record's timestamp, and a string column gets the key itself.
    pub(super) fn all(
        table: &TableDescription,
        zone: Option<Zone>,
    ) -> Result<Vec<MetadataColumn>, SettingsError> {
        let is_kafka = table.connector.is_kafka();
        let mut columns = Vec::new();
        for (at, column) in table.columns.iter().enumerate() {
            let ColumnOrigin::Metadata { key, .. } = &column.origin else { continue };
            let (known, name, ty) = (properties(table), &column.name, column.ty);
            let (property, from) = match known.iter().find(|(known, ..)| known == key) {
                Some((_, property, from)) => (property.clone(), *from),
                None if is_kafka && table.stubs.is_empty() => {
                    let help = suggest(key, known.iter().map(|(key, ..)| key.as_str()), "keys");
                    let message = format!("`{name}` has the unknown metadata key '{key}'");
                    return Err(SettingsError::new(table.location.clone(), message, help));
                }
                None if key == "file.path" => (Property::FilePath, SqlType::STRING),
                None if key == "file.name" => (Property::FileName, SqlType::STRING),
                None if ty.is_timestamp() => (Property::Timestamp, INSTANT),
                None if ty.is_text() => (Property::Constant(key.as_str().into()), ty),
                None => (Property::Constant(Value::Null), ty),
            };
            // Besides what `CAST` allows, an instant can be read as epoch milliseconds, and maps
            // with string keys are interchangeable.
            let is_text_map = |ty| matches!(ty, SqlType::Map((key, _)) if key.is_text());
            let is_epoch = from == INSTANT && ty == SqlType::BigInt;
            if !(cast::can_cast(from, ty) || is_epoch || is_text_map(from) && is_text_map(ty)) {
                let message = format!("`{name}` is {ty}, but the metadata '{key}' is {from}");
                let help = format!("declare it as {from}");
                return Err(SettingsError::new(table.location.clone(), message, help));
            }
            let is_local = from == INSTANT && !is_epoch && !matches!(ty, SqlType::TimestampLtz(_));
            let types = (if is_epoch { ty } else { from }, ty);
            columns.push(MetadataColumn { at, property, types, zone: zone.filter(|_| is_local) });
        }
        Ok(columns)
    }

    /// Returns the column's value for the record at `position`.
    pub(super) fn read(&self, record: &Record, position: Root) -> Result<Value, ComponentError> {
        let (from, to) = self.types;
        let partition = usize::from(position.partition().0);
        let mut value = match &self.property {
            Property::Timestamp => record.timestamp().into(),
            Property::Partition(topics) => ((partition / topics) as i64).into(),
            Property::Topic(topics) => topics[partition % topics.len()].as_str().into(),
            Property::Offset => position.offset().cast_signed().into(),
            Property::Headers => cast::map_of(record.headers().iter().map(|(name, value)| {
                (name.as_str().into(), Value::Bytes(value.as_slice().into()))
            })),
            Property::Event(path, unit) => {
                let ty = if from == INSTANT { SqlType::BigInt } else { from };
                let field = event_field(&record.text, path);
                match field.and_then(|json| JsonFormat::default().parse_field(json, ty)) {
                    Some(Value::Int(time)) => time.saturating_mul(*unit).into(),
                    other => other.unwrap_or(Value::Null),
                }
            }
            Property::FilePath => path_of(record).unwrap_or("file.path").into(),
            Property::FileName => path_of(record)
                .and_then(|path| path.rsplit('/').next())
                .unwrap_or("file.name")
                .into(),
            Property::Constant(value) => value.clone(),
        };
        if let (Value::Int(time), Some(zone)) = (&mut value, self.zone) {
            *time = zone.to_local(*time);
        }
        cast::cast(&value, from, to)
            .ok_or_else(|| ComponentError(format!("its metadata {value} is not a valid {to}")))
    }

    /// Returns the value of the property for a value of the column, unless it is null.
    fn property_value(&self, value: &Value) -> Option<Value> {
        let (property_type, column_type) = self.types;
        match (cast::cast(value, column_type, property_type)?, self.zone) {
            (Value::Null, _) => None,
            (Value::Int(time), Some(zone)) => Some(zone.to_instant(time).into()),
            (value, _) => Some(value),
        }
    }

    /// Returns the option by which a CDC source selects this property, if it is the name of the
    /// database, schema or table of a row.
    pub(super) fn shard_option(&self) -> Option<&'static str> {
        match self.property {
            Property::Event("source.db" | "database", _) => Some("database-name"),
            Property::Event("source.schema", _) => Some("schema-name"),
            Property::Event("source.table" | "table", _) => Some("table-name"),
            _ => None,
        }
    }

    /// Whether a producer chooses the value, so that [`MetadataColumn::write`] can set it.
    pub(super) fn is_writable(&self) -> bool {
        matches!(self.property, Property::Timestamp | Property::Headers)
    }

    /// Whether the value comes from the producer's record, and not from the broker or the source.
    pub(super) fn is_from_producer(&self) -> bool {
        self.is_writable() || matches!(self.property, Property::Event(..))
    }

    /// Converts a field of a JSON input line. A time can be in SQL or ISO 8601 form, or
    /// milliseconds.
    pub(super) fn parse(&self, json: &str) -> Option<Value> {
        let (property_type, column_type) = self.types;
        let parse = |timestamps| {
            JsonFormat { timestamps, ..JsonFormat::default() }.parse_field(json, column_type)
        };
        parse(TimestampStyle::Sql).or_else(|| parse(TimestampStyle::Iso)).or_else(|| {
            let time = json.parse().ok().filter(|time| {
                stormglass_sql_functions::datetime::FOUR_DIGIT_YEARS.contains(time)
            })?;
            let time = self.zone.map_or(time, |zone| zone.to_local(time));
            (property_type == INSTANT).then(|| cast::cast(&time.into(), INSTANT, column_type))?
        })
    }

    /// Sets the timestamp or the headers of a record, if this column has them.
    pub(super) fn write(&self, value: &Value, record: Record) -> Record {
        match (&self.property, self.property_value(value)) {
            (Property::Timestamp, Some(Value::Int(time))) => record.with_timestamp(time),
            (Property::Headers, Some(map)) => {
                cast::entries(&map).fold(record, |record, entry| match entry {
                    (Value::Str(name), Value::Bytes(value)) => record.with_header(name, value),
                    _ => record,
                })
            }
            _ => record,
        }
    }

    /// Sets a field of a change event, if this column is a time or a string in it.
    pub(super) fn write_to_event(&self, value: &Value, event: &mut serde_json::Value) {
        let Property::Event(path, unit) = self.property else { return };
        let value = match self.property_value(value) {
            Some(Value::Int(time)) => (time / unit).into(),
            Some(Value::Str(text)) => text.as_str().into(),
            _ => return,
        };
        *path.split('.').fold(event, |object, name| &mut object[name]) = value;
    }
}
