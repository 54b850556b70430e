//! Keyed joins of two inputs, implemented as ordinary bolts. Modeled on Flink and Kafka Streams.
//!
//! | method of [`Join`] | a tuple is joined with |
//! |---|---|
//! | [`in_window`](Join::in_window) | the other input's tuples in the same window |
//! | [`co_group`](Join::co_group) | the same tuples, as one row with two lists |
//! | [`between`](Join::between) | the other input's tuples within a time interval |
//! | [`look_up`](Join::look_up) | the latest row of a table |
//! | [`tables`](Join::tables) | the latest row of a table; both inputs are tables |
//! | [`as_of`](Join::as_of) | the row that a table had at the tuple's time |
//!
//! ```
//! use stormglass_api::test_driver::BoltHarness;
//! use stormglass_api::operators::join::{Join, JoinInput, JoinKind};
//!
//! let ads = JoinInput::new(&["ad"], "time", &["page"]);
//! let clicks = JoinInput::new(&["ad"], "time", &["visitor"]);
//! // A click counts within a minute; an ad without one comes out, too.
//! let join = Join::new(ads, clicks).kind(JoinKind::Left).between(0, 60_000);
//! let fields = ["ad", "time", "page", "visitor"];
//! let mut task = BoltHarness::with_inputs(join, &fields, &["ad"], &[1, 1]);
//! task.execute(0, &["cars".into(), 1_000.into(), "home".into(), 0.into()]).unwrap();
//! task.execute(1, &["cars".into(), 9_000.into(), "".into(), 7.into()]).unwrap();
//! let rows = task.take_emitted();
//! assert_eq!(format!("{:?}", rows[0].values), r#"["cars", 9000, "home", 7]"#);
//! ```
//!
//! The left input is the component's first subscription. An output row consists of the key, the
//! time, and the fields of both inputs; the fields of an unmatched side are null. A field of the
//! right input whose name is taken is renamed to `right_NAME`. Late tuples go to the stream `late`,
//! unjoined. A table without fields has no deletions: each of its tuples is a row.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use smol_str::SmolStr;

use super::basic::project;
use crate::component::ComponentError;
use crate::operators::window::{LATE, Window, event_time};
use crate::time::TimeDomain;
use crate::topology::stream::Declarer;
use crate::tuple::Tuple;
use crate::value::Value;

mod interval;
mod table;
mod temporal;
#[cfg(test)]
mod tests;
mod window;

pub use interval::IntervalJoin;
pub use table::TableJoin;
pub use temporal::VersionJoin;
pub use window::WindowJoin;

/// Fields that a join reads from one input.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JoinInput {
    /// Fields of the join key, by which the input is grouped.
    pub keys: Vec<SmolStr>,
    /// The event-time field, in milliseconds since 1970. Windows in processing time ignore it.
    pub time: SmolStr,
    /// Fields that are copied to the output row.
    pub fields: Vec<SmolStr>,
}

impl JoinInput {
    /// Describes an input. `keys` are the fields by which it is grouped, `time` is the event-time
    /// field, and `fields` are copied to the output row.
    pub fn new(keys: &[&str], time: &str, fields: &[&str]) -> JoinInput {
        let names = |names: &[&str]| names.iter().map(SmolStr::new).collect();
        JoinInput { keys: names(keys), time: SmolStr::new(time), fields: names(fields) }
    }
}

/// Join type: selects which unmatched tuples are emitted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum JoinKind {
    /// Emits no unmatched tuples.
    #[default]
    Inner,
    /// Emits unmatched tuples of the left input.
    Left,
    /// Emits unmatched tuples of the right input.
    Right,
    /// Emits unmatched tuples of both inputs.
    Full,
}

impl JoinKind {
    /// Whether unmatched tuples of `side` (0 is left, 1 is right) are emitted.
    fn is_outer(self, side: usize) -> bool {
        matches!((self, side), (JoinKind::Full, _) | (JoinKind::Left, 0) | (JoinKind::Right, 1))
    }
}

/// Builder of a join. A method such as [`Join::between`] or [`Join::in_window`] turns it into a
/// bolt.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Join {
    /// The left and the right input.
    pub inputs: [JoinInput; 2],
    /// The join type; inner by default.
    pub kind: JoinKind,
    /// Whether the bolt has a single subscription that serves as both inputs.
    pub is_self_join: bool,
}

impl Join {
    /// An inner join.
    pub fn new(left: JoinInput, right: JoinInput) -> Join {
        Join { inputs: [left, right], kind: JoinKind::Inner, is_self_join: false }
    }
    /// An inner self-join. Each tuple is on both sides, so it can also match itself.
    pub fn with_itself(input: JoinInput) -> Join {
        Join { is_self_join: true, ..Join::new(input.clone(), input) }
    }
    /// Sets the join type.
    #[must_use]
    pub fn kind(self, kind: JoinKind) -> Join {
        Join { kind, ..self }
    }
    /// Joins the tuples of each window when the window fires. Rows include the window's bounds. A
    /// tuple that is late for all its windows is dropped.
    pub fn in_window(self, window: Window) -> WindowJoin {
        WindowJoin::new(self, window, false)
    }
    /// Emits one row per window, with a list of the left tuples and a list of the right tuples. A
    /// tuple is represented by its single field, or by a list of its fields. The join type has no
    /// effect.
    pub fn co_group(self, window: Window) -> WindowJoin {
        WindowJoin::new(self, window, true)
    }
    /// Joins a left tuple with the right tuples that are `from` to `to` milliseconds later,
    /// inclusive (negative: earlier), as soon as both have arrived. A row has the later of the two
    /// times. An unmatched row has the time at which its tuple expired.
    pub fn between(self, from: i64, to: i64) -> IntervalJoin {
        IntervalJoin { join: self, from, to, retention: 0 }
    }
    /// Joins each left tuple, on arrival, with the latest right tuple. A right tuple whose fields
    /// are all null deletes the row of its key. Only inner and left joins are possible.
    pub fn look_up(self) -> TableJoin {
        TableJoin { join: self, is_table_table: false }
    }
    /// Joins two tables into a table. Each change emits the new row, with the later of the two
    /// times. A deletion is emitted as a row whose fields are all null.
    pub fn tables(self) -> TableJoin {
        TableJoin { join: self, is_table_table: true }
    }
    /// Joins each left tuple with the right tuple that was the latest at its time, once the
    /// watermark has reached that time. Among right tuples with the same time, the one with the
    /// greater fields wins. Only inner and left joins are possible.
    pub fn as_of(self) -> VersionJoin {
        VersionJoin { join: self }
    }

    /// Extracts key, event time and fields from a tuple on `side` (0 is left, 1 is right).
    fn read(&self, tuple: &Tuple<'_>, side: usize) -> Result<JoinTuple, ComponentError> {
        let JoinInput { keys, time, fields } = &self.inputs[side];
        let fields = Value::List(Arc::new(project(tuple, fields)?));
        Ok(JoinTuple { key: project(tuple, keys)?, time: event_time(tuple, time)?, fields })
    }

    /// Declares the inputs, and streams for joined and late rows.
    fn declare(&self, declarer: &mut Declarer) {
        let names = self.output_fields(&["time"]);
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        declarer.stream(&names).named_stream(LATE, &names);
        self.declare_inputs(TimeDomain::Event, declarer);
    }

    /// Declares the number of inputs, and the key and fields that each must have.
    fn declare_inputs(&self, domain: TimeDomain, declarer: &mut Declarer) {
        let (count, description) = match self.is_self_join {
            true => (1, "1, which it joins with itself"),
            false => (2, "2: first the left input of the join, then the right one"),
        };
        declarer.input_count = Some((count, count, description));
        check_key_lengths(self.inputs.each_ref().map(|input| input.keys.len()), declarer);
        for (side, JoinInput { keys, time, fields }) in self.inputs.iter().enumerate() {
            declarer.input_key(side..=side, keys);
            if domain == TimeDomain::Event {
                declarer.input_fields(side..=side, &[time]);
            }
            declarer.input_fields(side..=side, fields);
        }
    }

    /// Returns the field names of an output row; `times` follow the key.
    fn output_fields(&self, times: &[&str]) -> Vec<String> {
        let [left, right] = &self.inputs;
        let mut names: Vec<String> = left.keys.iter().map(ToString::to_string).collect();
        names.extend(times.iter().map(ToString::to_string));
        names.extend(left.fields.iter().map(ToString::to_string));
        for name in &right.fields {
            let taken = names.iter().any(|other| other == name);
            names.push(if taken { format!("right_{name}") } else { name.to_string() });
        }
        names
    }

    /// Returns the sides that a tuple belongs to: both in a self-join, otherwise that of its input.
    fn sides(&self, tuple: &Tuple<'_>) -> core::ops::Range<usize> {
        if self.is_self_join { 0..2 } else { tuple.input..tuple.input + 1 }
    }

    /// Builds an output row: key, `times`, then the fields of each side, or nulls.
    fn output_row(&self, key: &[Value], times: &[i64], sides: [Option<&Value>; 2]) -> Vec<Value> {
        let mut row = key.to_vec();
        row.extend(times.iter().copied().map(Value::Int));
        for (input, side) in self.inputs.iter().zip(sides) {
            match side {
                Some(fields) => row.extend_from_slice(fields.items()),
                None => row.resize(row.len() + input.fields.len(), Value::Null),
            }
        }
        row
    }
}

/// Refuses a join whose inputs have keys with different numbers of fields.
pub(crate) fn check_key_lengths([left, right]: [usize; 2], declarer: &mut Declarer) {
    if left != right {
        declarer.refuse(format!(
            "the keys of its inputs have {left} and {right} fields, so nothing can match: use the \
             same number of key fields"
        ));
    }
}

/// Key, event time and fields of an input tuple.
struct JoinTuple {
    key: Vec<Value>,
    time: i64,
    /// A `Value::List` of the fields that are copied to the output row.
    fields: Value,
}

impl JoinTuple {
    /// Returns the two sides of a row that has only this tuple, on `side`.
    fn unmatched(&self, side: usize) -> [Option<&Value>; 2] {
        if side == 0 { [Some(&self.fields), None] } else { [None, Some(&self.fields)] }
    }
}

/// Inserts an entry into a list that is sorted by time and fields, so that results do not depend on
/// the order of arrival. The list is flat: each entry is `N` values, time and fields first.
fn insert_sorted<const N: usize>(cell: &mut Value, entry: [Value; N]) {
    if *cell == Value::Null {
        *cell = Value::List(Arc::default());
    }
    let Value::List(entries) = cell else { return };
    let time_and_fields = &entry[..2];
    let later_entries =
        entries.chunks(N).rev().take_while(|other| other[..2] > *time_and_fields).count();
    let index = entries.len() - N * later_entries;
    Arc::make_mut(entries).splice(index..index, entry);
}

/// Removes and returns the leading entries, of `N` values each, for which `is_due` holds.
pub(super) fn drain_while<const N: usize>(
    cell: &mut Value,
    is_due: impl Fn(&[Value]) -> bool,
) -> Vec<Value> {
    let count = cell.items().chunks(N).take_while(|entry| is_due(entry)).count();
    let Value::List(entries) = cell else { return Vec::new() };
    if count == 0 {
        return Vec::new();
    }
    let drained = Arc::make_mut(entries).drain(..count * N).collect();
    if entries.is_empty() {
        *cell = Value::Null;
    }
    drained
}
