//! Calls of user-defined functions in JSON, for code in other languages.

use std::fmt::Debug;

use serde_json::value::RawValue;
use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::value::Value;
use stormglass_sql_functions::cast;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_functions::user_function::{FunctionCode, UserFunction};

use crate::json::JsonFormat;

/// Code that computes functions. A result must depend only on the name and the arguments.
pub trait JsonFunctions: Debug + Send + Sync {
    /// Returns the result as JSON. `arguments` is a JSON list of pairs of a type and a value. A
    /// type is its name, or a list of `ARRAY`, `MAP` or `ROW` and the types of the parts.
    ///
    /// # Errors
    /// A message that fails the job.
    fn call(&self, name: &str, arguments: &str) -> Result<String, String>;
}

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
                "function `{name}` has returned {json:.100}, which is no {result}"
            ))
        })
    }
}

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
    // Only `null` starts with an `n`.
    match (ty, serde_json::from_str::<Vec<&RawValue>>(json)) {
        (SqlType::Row(row), Ok(items)) if items.len() != row.fields.len() => None,
        (SqlType::Row(_) | SqlType::Array(_), Ok(items)) => {
            let items =
                items.iter().enumerate().map(|(at, item)| read(item.get(), ty.item_type(at)));
            items.collect::<Option<Vec<_>>>().map(cast::list)
        }
        (SqlType::Row(row), _) if row.fields.len() == 1 && !json.starts_with(['{', 'n']) => {
            Some(cast::list([read(json, ty.item_type(0))?]))
        }
        _ if ty.is_integer() && json.contains('.')
            || ty.is_text() && !json.starts_with(['"', 'n']) =>
        {
            None
        }
        _ => JsonFormat::default().parse_field(json, ty),
    }
}
