//! The `debezium-json` format: Debezium's change events in JSON.

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;

use crate::json::{JsonFormat, find_fields, names_in};
use crate::{DecodedRows, FormatColumn, RowFormat, error, utf8};

/// Flink's `debezium-json` format. A snapshot row (`r`) and a create (`c`) are inserts, an update
/// (`u`) is two rows, and a delete (`d`) is one. A tombstone yields no row, and neither does the
/// text `null`, which represents a tombstone in a file.
///
/// As in `DebeziumJsonDeserializationSchema` of Flink 2.3.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DebeziumJsonFormat {
    /// Whether each event is the field `payload` of an envelope that also has its `schema`.
    pub has_schema: bool,
    /// Rules for the rows `before` and `after`, and for parse errors.
    pub json: JsonFormat,
}

impl DebeziumJsonFormat {
    fn in_envelope(&self, event: String) -> Vec<u8> {
        let envelope = self.has_schema.then(|| format!(r#"{{"schema":null,"payload":{event}}}"#));
        envelope.unwrap_or(event).into_bytes()
    }

    fn parse(&self, columns: &[FormatColumn], json: &str, rows: &mut DecodedRows) -> Outcome {
        if matches!(json.trim(), "" | "null") {
            return Ok(());
        }
        let find = |json| find_fields(json, ["op", "before", "after", "payload"]);
        let [mut op, mut before, mut after, payload] = find(json)?;
        match (self.has_schema, payload) {
            (true, Some("null")) => return Ok(()),
            (true, Some(payload)) => [op, before, after, _] = find(payload)?,
            (true, None) => {
                return error("it has no `payload`; remove 'debezium-json.schema-include'");
            }
            (false, Some(_)) if op.is_none() => {
                return error("it has a `payload`; set 'debezium-json.schema-include' = 'true'");
            }
            (false, _) => {}
        }
        let row = |field: Option<&str>, if_null| match field {
            None | Some("null") => error(if_null),
            Some(json) => self.json.parse_row(columns, json),
        };
        let before = || row(before, "its `before` is null; use REPLICA IDENTITY FULL");
        let after = || row(after, "its `after` is null");
        match op.map(|op| op.trim_matches('"')) {
            Some("r" | "c") => rows.push((RowKind::Insert, after()?)),
            Some("u") => {
                rows.extend([(RowKind::UpdateBefore, before()?), (RowKind::UpdateAfter, after()?)]);
            }
            Some("d") => rows.push((RowKind::Delete, before()?)),
            Some(op) => return error(format!("its `op` is `{op}`, not r, c, u or d")),
            None => return error("it is not a Debezium change event: it has no `op`"),
        }
        Ok(())
    }
}

impl RowFormat for DebeziumJsonFormat {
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

    /// Writes an update as a delete and a create, as Flink does. The envelope has no schema.
    fn encode(
        &self,
        columns: &[FormatColumn],
        kind: RowKind,
        row: &[Value],
    ) -> Outcome<Option<Vec<u8>>> {
        let row = self.json.write_row(columns, row)?;
        let event = match kind.adds() {
            true => format!(r#"{{"before":null,"after":{row},"op":"c"}}"#),
            false => format!(r#"{{"before":{row},"after":null,"op":"d"}}"#),
        };
        Ok(Some(self.in_envelope(event)))
    }

    fn encode_update(
        &self,
        columns: &[FormatColumn],
        old: Option<&[Value]>,
        new: &[Value],
    ) -> Outcome<Option<Vec<u8>>> {
        let old = old.map(|old| self.json.write_row(columns, old)).transpose()?;
        let (old, new) = (old.as_deref().unwrap_or("null"), self.json.write_row(columns, new)?);
        Ok(Some(self.in_envelope(format!(r#"{{"before":{old},"after":{new},"op":"u"}}"#))))
    }

    fn field_names(&self, value: &[u8]) -> Option<Vec<String>> {
        let json = serde_json::from_slice::<serde_json::Value>(value).unwrap_or_default();
        let event = if self.has_schema { &json["payload"] } else { &json };
        Some([names_in(&event["before"]), names_in(&event["after"])].concat())
    }

    fn has_changes(&self) -> bool {
        true
    }
}
