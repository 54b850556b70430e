//! The functions of a Python file, for SQL. The child is `functions.py`, which loads the file.

#![allow(clippy::disallowed_types, reason = "the order of pure calls has no effect on a run")]

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use serde_json::value::RawValue;

use crate::child::{Child, ChildProgram, Dialogue};
use crate::fork_server::lock;
use crate::protocol::{Answer, Request, Turn, last_lines};
use crate::values::quoted;

/// A Python file with functions. They must be pure: each distinct call is sent once.
#[derive(Debug)]
pub struct PythonFile {
    name: String,
    calls: Mutex<Calls>,
}

#[derive(Debug)]
struct Calls {
    child: Child,
    known: BTreeMap<String, Arc<Turn>>,
}

impl PythonFile {
    /// The interpreter, which is looked up in `PATH`.
    pub const INTERPRETER: &str = "python3";

    /// Prepares the file that is the last word of `program`. Nothing starts before the first call.
    pub fn new(mut program: ChildProgram) -> PythonFile {
        let name = program.command.pop().unwrap_or_default();
        program.command.extend(["-c", include_str!("functions.py"), &name].map(String::from));
        let calls = Calls { child: Child::new(Arc::new(program)), known: BTreeMap::new() };
        PythonFile { name, calls: Mutex::new(calls) }
    }

    pub(crate) fn dialogue(&self) -> Dialogue {
        lock(&self.calls).child.dialogue.clone()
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
        let Calls { child, known } = &mut *lock(&self.calls);
        let file = quoted(&self.name);
        if known.is_empty() {
            child.ask(Request::Handshake(format!("\"file\":{file}")));
        }
        let call =
            format!("{{\"file\":{file},\"name\":{},\"arguments\":{arguments}}}", quoted(name));
        let turn =
            known.entry(call).or_insert_with_key(|call| child.ask(Request::Call(call.clone())));
        // A result comes on the default stream, and an error on a named one.
        match &turn.answers[..] {
            [Answer::Emit(result)] if result.stream.is_none() => {
                serde_json::from_str::<[&RawValue; 1]>(&result.tuple)
                    .map(|[json]| json.get().into())
                    .map_err(|error| error.to_string())
            }
            [Answer::Emit(error)] => Err(last_lines(
                &serde_json::from_str::<Vec<String>>(&error.tuple).unwrap_or_default().concat(),
            )),
            _ => Err(turn
                .failure()
                .map_or("the child has given no result".into(), |why| why.message())),
        }
    }
}
