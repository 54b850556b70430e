//! Deterministic stubs for user-defined functions, whose code is not available. A stub invents a
//! result of the function's type from its name and arguments.

use stormglass_api::value::{Value, fingerprint};

use crate::cast::{self, list};
use crate::datetime::DAY;
use crate::types::SqlType;

/// Start of the day that contains the timestamps that stubs generate: 2026-01-01.
const FIRST_TIME: i64 = 20_454 * DAY;

/// Returns the result of a stub: a value of type `ty` that depends only on the name and the
/// arguments. A string result shows the call. A timestamp result is the first timestamp argument,
/// if there is one.
pub(crate) fn eval(name: &str, args: &[(Value, SqlType)], ty: SqlType) -> Value {
    let shown = args.iter().map(|(value, ty)| cast::to_text_or_null(value, *ty));
    let call = format!("{name}({})", shown.collect::<Vec<_>>().join(", "));
    // The shift keeps the hash non-negative.
    let hash = (fingerprint(&[call.as_str().into()]) >> 8) as i64;

    // The arms that do not return choose a value of a simple type, which is then cast to `ty`.
    let (value, value_type) = match ty {
        SqlType::Array(element) => return list([eval(name, args, *element)]),
        SqlType::Map((key, value)) => {
            return list([list([eval(name, args, *key), eval(name, args, *value)])]);
        }
        SqlType::Row(row) => {
            let field = |(field, ty): &(String, _)| eval(&format!("{name}.{field}"), args, *ty);
            return list(row.fields.iter().map(field));
        }
        SqlType::Boolean => return Value::Bool(hash % 2 == 0),
        SqlType::Variant => return (hash % 100).to_string().into(),
        SqlType::Bitmap => return list([Value::Int(hash % 100)]),
        ty if ty.is_number() => (Value::Int(hash % 100), SqlType::Int),
        ty if ty.is_text() || ty == SqlType::Bytes => (call.into(), SqlType::STRING),
        _ => {
            let timestamp = args.iter().find(|(_, ty)| ty.is_timestamp()).cloned();
            timestamp.unwrap_or((Value::Int(FIRST_TIME + hash % DAY), SqlType::Timestamp(3)))
        }
    };
    cast::cast(&value, value_type, ty).unwrap_or(Value::Null)
}
