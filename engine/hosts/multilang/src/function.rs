//! Calls SQL user-defined functions in a Python file. The subprocess is `functions.py`, which loads
//! the file.

#![allow(clippy::disallowed_types, reason = "the order of pure calls has no effect on a run")]

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use serde_json::value::RawValue;

use crate::fork_server::lock;
use crate::protocol::{Answer, Exchange, Request, last_lines};
use crate::subprocess::{Dialogue, ExternalProgram, Subprocess};
use crate::values::quoted;

/// A Python file with functions. They must be pure: each distinct call is sent once.
#[derive(Debug)]
pub struct PythonFile {
    name: String,
    calls: Mutex<Calls>,
}

#[derive(Debug)]
struct Calls {
    subprocess: Subprocess,
    /// The answer to each call so far, by the call's JSON.
    known: BTreeMap<String, Arc<Exchange>>,
}

impl PythonFile {
    /// The interpreter, which is looked up in `PATH`.
    pub const INTERPRETER: &str = "python3";

    /// Prepares the file that is the last word of `program`. Nothing starts before the first call.
    pub fn new(mut program: ExternalProgram) -> PythonFile {
        let name = program.command.pop().unwrap_or_default();
        program.command.extend(["-c", include_str!("functions.py"), &name].map(String::from));
        let calls =
            Calls { subprocess: Subprocess::new(Arc::new(program)), known: BTreeMap::new() };
        PythonFile { name, calls: Mutex::new(calls) }
    }

    pub(crate) fn dialogue(&self) -> Dialogue {
        lock(&self.calls).subprocess.dialogue.clone()
    }

    /// Returns the SQL type of each function that declares one. That of a table function is an
    /// array of rows.
    ///
    /// # Errors
    /// If the file cannot be loaded.
    pub fn result_types(&self) -> Result<BTreeMap<String, String>, String> {
        // A call without a name asks for the types.
        serde_json::from_str(&self.call("", "[]")?).map_err(|error| error.to_string())
    }

    /// Calls a function, and returns its result as JSON. `arguments` is a JSON list of pairs of a
    /// type and a value. A type is its name in SQL, or a list of `ARRAY`, `MAP` or `ROW` and the
    /// types of the parts.
    ///
    /// # Errors
    /// If the function raises an exception, does not return, or gives two results for one call.
    pub fn call(&self, name: &str, arguments: &str) -> Result<String, String> {
        let Calls { subprocess, known } = &mut *lock(&self.calls);
        let file = quoted(&self.name);
        if known.is_empty() {
            subprocess.ask(Request::Handshake(format!("\"file\":{file}")));
        }
        let call =
            format!("{{\"file\":{file},\"name\":{},\"arguments\":{arguments}}}", quoted(name));
        let exchange = known
            .entry(call)
            .or_insert_with_key(|call| subprocess.ask(Request::Call(call.clone())));
        // A result comes on the default stream, and an error on a named one.
        match &exchange.answers[..] {
            [Answer::Emit(result)] if result.stream.is_none() => {
                serde_json::from_str::<[&RawValue; 1]>(&result.tuple)
                    .map(|[json]| json.get().into())
                    .map_err(|error| error.to_string())
            }
            [Answer::Emit(error)] => Err(last_lines(
                &serde_json::from_str::<Vec<String>>(&error.tuple).unwrap_or_default().concat(),
            )),
            _ => Err(exchange
                .failure()
                .map_or("the subprocess has given no result".into(), |why| why.message())),
        }
    }
}
