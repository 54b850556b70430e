//! User-defined functions whose code is given. Arguments and results travel as JSON.

use std::fmt::Debug;
use std::sync::Arc;

use serde_json::value::RawValue;
use stormglass_api::component::ComponentError;
use stormglass_api::value::Value;

use crate::formats::json::JsonFormat;
use crate::types::SqlType;
use crate::{cast, stand_in};

/// Code that computes functions. A result must depend only on the name and the arguments.
pub trait FunctionCode: Debug + Send + Sync {
    /// Returns the result as JSON. `arguments` is a JSON list of pairs of a type and a value. A
    /// type is its name, or a list of `ARRAY`, `MAP` or `ROW` and the types of the parts.
    ///
    /// # Errors
    /// A message that fails the job.
    fn call(&self, name: &str, arguments: &str) -> Result<String, String>;
}

/// A scalar or table function.
#[derive(Clone, Debug)]
pub struct UserFunction {
    /// Name in the script, or the last part of the class in its `CREATE FUNCTION`.
    pub name: String,
    /// Type of the result; for a table function, an array of rows.
    pub result: SqlType,
    /// `None` while the script is only planned.
    pub code: Option<Arc<dyn FunctionCode>>,
}

impl UserFunction {
    pub(crate) fn eval(&self, args: &[(Value, SqlType)]) -> Result<Value, ComponentError> {
        let UserFunction { name, result, code } = self;
        let Some(code) = code else { return Ok(stand_in::eval(name, args, *result)) };
        let (mut pairs, format) =
            (Vec::new(), JsonFormat { has_plain_decimals: true, ..JsonFormat::default() });
        for (value, ty) in args {
            let mut pair = format!("[{},", describe(*ty));
            format.write_value(&mut pair, value, *ty)?;
            pairs.push(pair + "]");
        }
        let json = code.call(name, &format!("[{}]", pairs.join(",")));
        let json = json.map_err(|why| ComponentError(format!("function `{name}`: {why}")))?;
        read(&json, *result).ok_or_else(|| {
            ComponentError(format!(
                "function `{name}` has returned {json:.100}, which is no {result}"
            ))
        })
    }
}

fn describe(ty: SqlType) -> serde_json::Value {
    let (name, parts) = match ty {
        SqlType::Array(element) => ("ARRAY", vec![*element]),
        SqlType::Map((key, value)) => ("MAP", vec![*key, *value]),
        SqlType::Row(row) => ("ROW", row.fields.iter().map(|(_, ty)| *ty).collect()),
        _ => return ty.to_string().into(),
    };
    [name.into()].into_iter().chain(parts.into_iter().map(describe)).collect()
}

/// Reads a result. A row is a list of its fields, or its only field.
fn read(json: &str, ty: SqlType) -> Option<Value> {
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
