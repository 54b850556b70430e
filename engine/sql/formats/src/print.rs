//! Rows as Flink's `print` connector shows them, which is by Java's `toString`.

use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_functions::{cast, decimal};

/// Formats a change: `-U[eu, 1, null]`.
pub(crate) fn line(kind: RowKind, types: impl Iterator<Item = SqlType>, row: &[Value]) -> String {
    format!("{}[{}]", kind.name(), join(row.iter().zip(types).map(|(value, ty)| text(value, ty))))
}

fn join(parts: impl Iterator<Item = String>) -> String {
    parts.collect::<Vec<_>>().join(", ")
}

fn text(value: &Value, ty: SqlType) -> String {
    // Java leaves out a fraction of zero and, in local times, seconds of zero.
    let short = |ty| {
        let text = cast::to_text(value, ty).replace(' ', "T");
        text.strip_suffix(".000").unwrap_or(&text).to_string()
    };
    let local = |ty| short(ty).strip_suffix(":00").map_or_else(|| short(ty), str::to_string);
    match (value, ty) {
        (Value::Null | Value::Bool(_), _) => value.to_string(),
        (_, SqlType::Decimal(_, scale)) => {
            decimal::to_java_text(decimal::unpack(value), scale.into())
        }
        (_, SqlType::Time(_)) => local(SqlType::Time(3)),
        (_, SqlType::Timestamp(_)) => local(SqlType::Timestamp(3)),
        (_, SqlType::TimestampLtz(_)) => short(SqlType::Timestamp(3)) + "Z",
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
