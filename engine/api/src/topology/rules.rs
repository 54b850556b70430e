//! The user's own rules about the rows of a job, as closures over typed records.
//!
//! ```
//! use stormglass_api::typed::Dataflow;
//!
//! let flow = Dataflow::new("doubles");
//! flow.spout::<i64>("numbers", 1).map("double", 2, |number| 2 * number).sink("doubles", 1);
//! flow.always("even", |seen| seen.rows::<i64>("doubles").all(|number| number % 2 == 0));
//! flow.expect("doubles", |input| input.of::<i64>().into_iter().map(|number| 2 * number));
//! assert_eq!(flow.finish().build().unwrap().rules().always.len(), 1);
//! ```

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::{self, Vec};
use core::any::{TypeId, type_name};
use core::fmt;
use core::panic::Location;

use smol_str::SmolStr;

use super::typed::record::{Data, from_row};
use crate::component::Outcome;
use crate::value::Value;

/// A condition on the rows that readers can see.
pub type Condition = dyn Fn(&Seen<'_>) -> bool + Send + Sync;
/// A function from the input to the final rows of a sink.
pub type Model = dyn Fn(&JobInput<'_>) -> Outcome<ModelRows> + Send + Sync;

/// The rules of a topology.
#[derive(Clone, Debug, Default)]
pub struct Rules {
    /// The conditions that must hold after each commit.
    pub always: Vec<Rule<Condition>>,
    /// The models, each named after its sink.
    pub expected: Vec<Rule<Model>>,
    /// The record type of each typed spout.
    pub spout_types: Vec<(TypeId, SmolStr)>,
}

/// A closure of the user, with its name and its place in the source.
pub struct Rule<F: ?Sized> {
    /// The name in reports.
    pub name: SmolStr,
    /// The call that has added the rule.
    pub place: &'static Location<'static>,
    /// The closure, which must be deterministic.
    pub function: Arc<F>,
}

impl<F: ?Sized> Clone for Rule<F> {
    fn clone(&self) -> Self {
        Rule { name: self.name.clone(), place: self.place, function: Arc::clone(&self.function) }
    }
}

impl<F: ?Sized> fmt::Debug for Rule<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` at {}", self.name, self.place)
    }
}

/// The result of a [`Model`].
#[derive(Clone, Debug)]
pub struct ModelRows {
    /// The names of the fields of the record type.
    pub fields: Vec<SmolStr>,
    /// The rows, in any order.
    pub rows: Vec<Vec<Value>>,
}

/// The rows of a sink or a spout, before they get a type.
#[derive(Clone, Copy, Debug)]
pub struct UntypedRows<'a> {
    /// The name of the component.
    pub name: &'a str,
    /// The names of the fields.
    pub fields: &'a [String],
    /// The rows, each with a value for every field.
    pub rows: &'a [Vec<Value>],
}

/// The rows that readers of the sinks can see at one instant.
#[derive(Clone, Copy, Debug)]
pub struct Seen<'a> {
    sinks: &'a [UntypedRows<'a>],
    input: JobInput<'a>,
}

/// The whole input of a run, as its spouts emit it.
#[derive(Clone, Copy, Debug)]
pub struct JobInput<'a> {
    spouts: &'a [UntypedRows<'a>],
    spout_types: &'a [(TypeId, SmolStr)],
}

impl<'a> Seen<'a> {
    #[doc(hidden)]
    pub const fn new(sinks: &'a [UntypedRows<'a>], input: JobInput<'a>) -> Self {
        Seen { sinks, input }
    }

    /// Returns the visible rows of a sink, sorted by their fields. Rows that were retracted or
    /// replaced by key are gone.
    ///
    /// # Panics
    /// If there is no such sink, or a row is no `T`. The run reports that as an error of the rule.
    #[track_caller]
    pub fn rows<T: Data>(&self, sink: &str) -> vec::IntoIter<T> {
        records(self.sinks, sink, "sink").into_iter()
    }

    /// Returns the whole input, including the records that have not arrived yet.
    pub const fn input(&self) -> JobInput<'a> {
        self.input
    }
}

impl<'a> JobInput<'a> {
    #[doc(hidden)]
    pub fn new(spouts: &'a [UntypedRows<'a>], rules: &'a Rules) -> Self {
        JobInput { spouts, spout_types: &rules.spout_types }
    }

    /// Returns the records of the only spout of this type, in the order of their arrival.
    ///
    /// # Panics
    /// If no spout has this type, or several have.
    #[track_caller]
    pub fn of<T: Data>(&self) -> Vec<T> {
        let spouts = self.spout_types.iter().filter(|(id, _)| *id == TypeId::of::<T>());
        let spouts = Vec::from_iter(spouts.map(|(_, name)| name));
        let [spout] = spouts[..] else {
            let count = spouts.len();
            let record = type_name::<T>();
            panic!("{count} spouts read a `{record}`; name one with `of_spout`")
        };
        self.of_spout(spout)
    }

    /// Returns the records of a spout, in the order of their arrival.
    ///
    /// # Panics
    /// If there is no such spout, or a record is no `T`.
    #[track_caller]
    pub fn of_spout<T: Data>(&self, spout: &str) -> Vec<T> {
        records(self.spouts, spout, "spout")
    }
}

#[track_caller]
fn records<T: Data>(tables: &[UntypedRows<'_>], name: &str, noun: &str) -> Vec<T> {
    let Some(table) = tables.iter().find(|table| table.name == name) else {
        let names = Vec::from_iter(tables.iter().map(|table| table.name)).join("`, `");
        panic!("the topology has no {noun} `{name}`, only `{names}`")
    };
    let fields = Vec::from_iter(table.fields.iter().map(SmolStr::new));
    match table.rows.iter().map(|row| from_row(&fields, row)).collect() {
        Ok(records) => records,
        Err(error) => panic!("{noun} `{name}`: {error}"),
    }
}
