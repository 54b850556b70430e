//! Encodes calls of user-defined functions as JSON, for implementations in other languages.

use std::fmt::Debug;

use serde_json::value::RawValue;
use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::value::Value;
use stormglass_sql_functions::cast;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_functions::user_function::{FunctionCode, UserFunction};

use crate::json::JsonFormat;

/// An implementation of user-defined functions that exchanges JSON. A result must depend only on
/// the function name and the arguments.
pub trait JsonFunctions: Debug + Send + Sync {
    /// Calls the function `name` and returns its result as JSON.
    ///
    /// `arguments` is a JSON array of `[type, value]` pairs. A type is its name, or an array that
    /// holds `ARRAY`, `MAP` or `ROW` followed by the nested types.
    ///
    /// # Errors
    /// Returns a message if the call fails. The message fails the job.
    fn call(&self, name: &str, arguments: &str) -> Result<String, String>;
}

/// Adapts [`JsonFunctions`] to [`FunctionCode`]: encodes the arguments and decodes the result.
#[derive(Debug)]
pub struct JsonCode(pub Box<dyn JsonFunctions>);

impl FunctionCode for JsonCode {
    fn call(&self, function: &UserFunction, args: &[(Value, SqlType)]) -> Outcome<Value> {
        let UserFunction { name, result, .. } = function;
        let format = JsonFormat { has_plain_decimals: true, ..JsonFormat::default() };
        let mut pairs = Vec::new();
        for (value, ty) in args {
            let mut pair = format!("[{},", describe(*ty));
            format.write_value(&mut pair, value, *ty)?;
            pairs.push(pair + "]");
        }
        let json = self.0.call(name, &format!("[{}]", pairs.join(",")));
        let json = json.map_err(|why| ComponentError(format!("function `{name}`: {why}")))?;
        read(&json, *result).ok_or_else(|| {
            ComponentError(format!(
                "function `{name}` returned {json:.100}, which is not a valid {result}"
            ))
        })
    }
}

/// Returns a type in the JSON form that `JsonFunctions::call` documents.
fn describe(ty: SqlType) -> serde_json::Value {
    let name = match ty {
        SqlType::Array(_) => "ARRAY",
        SqlType::Map(_) => "MAP",
        SqlType::Row(_) => "ROW",
        _ => return ty.to_string().into(),
    };
    [name.into()].into_iter().chain(ty.parts().into_iter().map(describe)).collect()
}

/// Reads a result. A row is a list of its fields, or its only field.
fn read(json: &str, ty: SqlType) -> Option<Value> {
    // In JSON, only `null` starts with an `n`.
    match (ty, serde_json::from_str::<Vec<&RawValue>>(json)) {
        (SqlType::Row(row), Ok(items)) if items.len() != row.fields.len() => None,
        (SqlType::Row(_) | SqlType::Array(_), Ok(items)) => {
            let items =
                items.iter().enumerate().map(|(index, item)| read(item.get(), ty.item_type(index)));
            items.collect::<Option<Vec<_>>>().map(cast::list)
        }
        (SqlType::Row(row), _) if row.fields.len() == 1 && !json.starts_with(['{', 'n']) => {
            Some(cast::list([read(json, ty.item_type(0))?]))
        }
        // Reject a fraction for an integer type, and a non-string for a text type.
        _ if ty.is_integer() && json.contains('.')
            || ty.is_text() && !json.starts_with(['"', 'n']) =>
        {
            None
        }
        _ => JsonFormat::default().parse_field(json, ty),
    }
}
