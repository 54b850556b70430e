//! The `canal-json` and `maxwell-json` formats: change events from MySQL's binary log.

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;

use crate::json::{JsonFormat, elements, find_fields, find_first_fields};
use crate::{DecodedRows, FormatColumn, RowFormat, error, utf8};

/// Flink's formats `canal-json` and `maxwell-json`. An event has the new values in `data`; an
/// update also has the old values of the columns that changed in `old`.
///
/// As in `CanalJsonDeserializationSchema` and `MaxwellJsonDeserializationSchema` of Flink 2.3.
#[derive(Clone, Debug, Default)]
pub struct BinlogJsonFormat {
    /// Whether `data` and `old` are arrays of rows, and `type` is in upper case.
    pub is_canal: bool,
    /// Patterns for the names of the database and of the table. Other events are skipped.
    pub(super) includes: [Option<regex_lite::Regex>; 2],
    /// Rules for the rows, and for parse errors.
    pub json: JsonFormat,
}

impl BinlogJsonFormat {
    /// Returns the JSON rows in a `data` or `old` field: an array for Canal, a single one for
    /// Maxwell.
    fn objects<'a>(&self, json: Option<&'a str>) -> Outcome<Vec<&'a str>> {
        Ok(match json.filter(|json| *json != "null") {
            Some(json) if self.is_canal => elements(json)?.collect(),
            json => json.into_iter().collect(),
        })
    }

    /// Returns the row before an update: the new row, with the columns in `old` replaced.
    fn old_row(&self, columns: &[FormatColumn], old: &str, new: &[Value]) -> Outcome<Vec<Value>> {
        let names = columns.iter().map(|column| column.name.as_str());
        let changed = find_first_fields(old, names, usize::MAX)?;
        let values = self.json.parse_row(columns, old)?.into_iter().zip(new).zip(changed);
        Ok(values.map(|((old, new), field)| field.map_or_else(|| new.clone(), |_| old)).collect())
    }

    fn parse(&self, columns: &[FormatColumn], json: &str, rows: &mut DecodedRows) -> Outcome {
        if matches!(json.trim(), "" | "null") {
            return Ok(());
        }
        let [database, table, kind, data, old] =
            find_fields(json, ["database", "table", "type", "data", "old"])?;
        let [database, table, kind] =
            [database, table, kind].map(|field| field.unwrap_or_default().trim_matches('"'));
        for (pattern, name) in self.includes.iter().zip([database, table]) {
            if pattern.as_ref().is_some_and(|pattern| !pattern.is_match(name)) {
                return Ok(());
            }
        }
        let kind = match (self.is_canal, kind) {
            (true, "INSERT") | (false, "insert") => RowKind::Insert,
            (true, "UPDATE") | (false, "update") => RowKind::UpdateAfter,
            (true, "DELETE") | (false, "delete") => RowKind::Delete,
            (true, "CREATE") => return Ok(()),
            (_, "") => return error("it is not a change event: it has no `type`"),
            (_, other) => {
                return error(format!("its `type` is `{other}`, not insert, update or delete"));
            }
        };
        if data.is_none_or(|data| data == "null") {
            return error("its `data` is null");
        }
        let mut olds = self.objects(old)?.into_iter();
        for data in self.objects(data)? {
            let row = self.json.parse_row(columns, data)?;
            if kind == RowKind::UpdateAfter {
                let Some(old) = olds.next() else { return error("its update has no `old`") };
                rows.push((RowKind::UpdateBefore, self.old_row(columns, old, &row)?));
            }
            rows.push((kind, row));
        }
        Ok(())
    }
}

impl RowFormat for BinlogJsonFormat {
    fn decode(
        &self,
        columns: &[FormatColumn],
        value: Option<&[u8]>,
        rows: &mut DecodedRows,
    ) -> Outcome {
        let parsed =
            utf8(value.unwrap_or_default()).and_then(|json| self.parse(columns, json, rows));
        if self.json.ignore_parse_errors { Ok(()) } else { parsed }
    }

    /// Writes an update as a delete and an insert, as Flink does.
    fn encode(
        &self,
        columns: &[FormatColumn],
        kind: RowKind,
        row: &[Value],
    ) -> Outcome<Option<Vec<u8>>> {
        let row = self.json.write_row(columns, row)?;
        let kind = if kind.adds() { "insert" } else { "delete" };
        let event = match self.is_canal {
            true => format!(r#"{{"data":[{row}],"type":"{}"}}"#, kind.to_uppercase()),
            false => format!(r#"{{"data":{row},"type":"{kind}"}}"#),
        };
        Ok(Some(event.into_bytes()))
    }

    fn encode_update(
        &self,
        columns: &[FormatColumn],
        old: Option<&[Value]>,
        new: &[Value],
    ) -> Outcome<Option<Vec<u8>>> {
        let old = old.map(|old| self.json.write_row(columns, old)).transpose()?;
        let (old, new) = (old.as_deref().unwrap_or("null"), self.json.write_row(columns, new)?);
        let event = match self.is_canal {
            true => format!(r#"{{"data":[{new}],"old":[{old}],"type":"UPDATE"}}"#),
            false => format!(r#"{{"data":{new},"old":{old},"type":"update"}}"#),
        };
        Ok(Some(event.into_bytes()))
    }

    fn has_changes(&self) -> bool {
        true
    }
}
