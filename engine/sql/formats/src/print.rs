//! Formats rows like Flink's `print` connector, which uses Java's `toString`.

use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_functions::{cast, datetime, decimal};

/// Formats a change: `-U[eu, 1, null]`.
pub(crate) fn line(kind: RowKind, types: impl Iterator<Item = SqlType>, row: &[Value]) -> String {
    format!("{}[{}]", kind.name(), join(row.iter().zip(types).map(|(value, ty)| text(value, ty))))
}

fn join(parts: impl Iterator<Item = String>) -> String {
    parts.collect::<Vec<_>>().join(", ")
}

pub(crate) fn text(value: &Value, ty: SqlType) -> String {
    match (value, ty) {
        (Value::Null | Value::Bool(_), _) => value.to_string(),
        (_, SqlType::Decimal(_, scale)) => {
            decimal::to_java_text(decimal::unpack(value), scale.into())
        }
        (Value::Int(time), SqlType::Time(_) | SqlType::Timestamp(_) | SqlType::TimestampLtz(_)) => {
            datetime::to_java_text(*time, ty)
        }
        (Value::Bytes(bytes), SqlType::Bytes) => {
            format!("[{}]", join(bytes.iter().map(|byte| byte.cast_signed().to_string())))
        }
        (_, SqlType::Row(row)) => {
            line(RowKind::Insert, row.fields.iter().map(|(_, ty)| *ty), value.items())
        }
        (_, SqlType::Array(element)) => {
            format!("[{}]", join(value.items().iter().map(|item| text(item, *element))))
        }
        (_, SqlType::Map(&(key_type, value_type))) => {
            let entry =
                |(key, value)| format!("{}={}", text(key, key_type), text(value, value_type));
            format!("{{{}}}", join(cast::entries(value).map(entry)))
        }
        _ => cast::to_text(value, ty),
    }
}
