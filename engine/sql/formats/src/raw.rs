//! Flink's `raw` format: the bytes of a record as a single value.

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sql_functions::types::SqlType;

use crate::{DecodedRows, FormatColumn, RowFormat, error, utf8};

/// Flink's `raw` format, for one column. A string is UTF-8, a number is binary and big-endian,
/// bytes stay as they are, and a tombstone is null.
///
/// As in `RawFormatDeserializationSchema` of Flink 2.3.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RawFormat;

impl RawFormat {
    /// Returns the type of the only column, and the size of its values unless they are strings.
    pub(super) fn layout(columns: &[FormatColumn]) -> Outcome<(SqlType, Option<usize>)> {
        let refuse = |what| error(format!("the raw format supports {what}"));
        let [FormatColumn { ty, .. }] = columns else {
            return refuse(format!("one column, not {}", columns.len()));
        };
        let size = match ty {
            ty if ty.is_text() || *ty == SqlType::Bytes => None,
            SqlType::Boolean | SqlType::TinyInt => Some(1),
            SqlType::SmallInt => Some(2),
            SqlType::Int | SqlType::Float => Some(4),
            SqlType::BigInt | SqlType::Double => Some(8),
            _ => return refuse(format!("strings, booleans, integers and floats, but not {ty}")),
        };
        Ok((*ty, size))
    }
}

impl RowFormat for RawFormat {
    fn decode(
        &self,
        columns: &[FormatColumn],
        value: Option<&[u8]>,
        rows: &mut DecodedRows,
    ) -> Outcome {
        let (ty, size) = RawFormat::layout(columns)?;
        let value = match (value, size) {
            (None, _) => Value::Null,
            (Some(bytes), None) if ty == SqlType::Bytes => Value::Bytes(bytes.into()),
            (Some(bytes), None) => Value::from(utf8(bytes)?),
            (Some(bytes), Some(size)) if bytes.len() != size => {
                let length = bytes.len();
                return error(format!("its length is {length}, but {ty} needs {size} bytes"));
            }
            (Some(bytes), Some(_)) => {
                let bits = bytes.iter().fold(0, |bits, byte| bits << 8 | u64::from(*byte));
                match ty {
                    SqlType::Boolean => Value::Bool(bits != 0),
                    SqlType::Float => Value::Float(f32::from_bits(bits as u32).into()),
                    SqlType::Double => Value::Float(f64::from_bits(bits)),
                    _ => Value::Int(ty.wrap(bits as i64)),
                }
            }
        };
        rows.push((RowKind::Insert, vec![value]));
        Ok(())
    }

    fn encode(
        &self,
        columns: &[FormatColumn],
        _: RowKind,
        row: &[Value],
    ) -> Outcome<Option<Vec<u8>>> {
        let (ty, size) = RawFormat::layout(columns)?;
        let bits = match row {
            [Value::Str(text)] => return Ok(Some(text.as_bytes().to_vec())),
            [Value::Bytes(bytes)] => return Ok(Some(bytes.to_vec())),
            [Value::Bool(flag)] => u64::from(*flag),
            [Value::Int(number)] => *number as u64,
            [Value::Float(number)] if ty == SqlType::Float => (*number as f32).to_bits().into(),
            [Value::Float(number)] => number.to_bits(),
            _ => return Ok(None),
        };
        Ok(Some(bits.to_be_bytes()[8 - size.unwrap_or(8)..].to_vec()))
    }
}
