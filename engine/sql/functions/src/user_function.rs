//! User-defined functions whose implementation is available.

use std::fmt::Debug;
use std::sync::Arc;

use stormglass_api::component::Outcome;
use stormglass_api::value::Value;

use crate::stub;
use crate::types::SqlType;

/// An implementation of user-defined functions. A result must depend only on the function name and
/// the arguments.
pub trait FunctionCode: Debug + Send + Sync {
    /// Returns a value of the function's result type.
    ///
    /// # Errors
    /// If the call fails the job.
    fn call(&self, function: &UserFunction, args: &[(Value, SqlType)]) -> Outcome<Value>;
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
    pub fn eval(&self, args: &[(Value, SqlType)]) -> Outcome<Value> {
        match &self.code {
            Some(code) => code.call(self, args),
            None => Ok(stub::eval(&self.name, args, self.result)),
        }
    }
}
