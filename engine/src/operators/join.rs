//! Joins of two inputs by key: ordinary bolts. Rules after Flink and Kafka Streams.
//!
//! | method of [`Join`] | a tuple finds |
//! |---|---|
//! | [`in_window`](Join::in_window) | those of the other input in the same window |
//! | [`co_group`](Join::co_group) | the same, as one row with two lists |
//! | [`between`](Join::between) | those of the other input whose times are near its own |
//! | [`look_up`](Join::look_up) | the latest row of a table |
//! | [`tables`](Join::tables) | the latest row of a table; both inputs are tables |
//! | [`as_of`](Join::as_of) | the row that a table had at the tuple's time |
//!
//! ```
//! use stormglass_engine::api::harness::BoltHarness;
//! use stormglass_engine::operators::join::{Join, JoinInput, JoinKind};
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
//! The left input is the one that the component subscribes to first. A row consists of the key, the
//! time, and the fields of both inputs; those of a missing partner are null. A field of the right
//! input whose name is taken is called `right_NAME`. What comes too late goes alone to the stream
//! `late`.

use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use alloc::{format, vec};

use smol_str::SmolStr;

use crate::api::component::ComponentError;
use crate::api::stream::Declarer;
use crate::api::tuple::Tuple;
use crate::api::value::Value;
use crate::operators::window::{LATE, Window, event_time, place};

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

/// What a join reads of an input.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JoinInput {
    keys: Vec<SmolStr>,
    time: SmolStr,
    fields: Vec<SmolStr>,
}

impl JoinInput {
    /// `keys` are the fields by which the input is grouped, `time` the one with the event time, and
    /// `fields` those that become part of a row.
    pub fn new(keys: &[&str], time: &str, fields: &[&str]) -> JoinInput {
        let names = |all: &[&str]| all.iter().map(SmolStr::new).collect();
        JoinInput { keys: names(keys), time: SmolStr::new(time), fields: names(fields) }
    }
}

/// Which tuples come out without a partner.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum JoinKind {
    /// None.
    #[default]
    Inner,
    /// Those of the left input.
    Left,
    /// Those of the right input.
    Right,
    /// Those of both.
    Full,
}

impl JoinKind {
    /// Whether tuples of an input come out alone.
    fn keeps(self, side: usize) -> bool {
        matches!((self, side), (JoinKind::Full, _) | (JoinKind::Left, 0) | (JoinKind::Right, 1))
    }
}

/// A join of two inputs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Join {
    inputs: [JoinInput; 2],
    kind: JoinKind,
    with_itself: bool,
}

impl Join {
    /// An inner join.
    pub fn new(left: JoinInput, right: JoinInput) -> Join {
        Join { inputs: [left, right], kind: JoinKind::Inner, with_itself: false }
    }
    /// An inner join of an input with itself: each tuple is on both sides, also of itself.
    pub fn with_itself(input: JoinInput) -> Join {
        Join { with_itself: true, ..Join::new(input.clone(), input) }
    }
    /// Sets which tuples come out without a partner.
    #[must_use]
    pub fn kind(self, kind: JoinKind) -> Join {
        Join { kind, ..self }
    }
    /// Joins the tuples of each window when it gives out its result, with its bounds. A tuple that
    /// is late for all its windows is dropped.
    pub fn in_window(self, window: Window) -> WindowJoin {
        WindowJoin::new(self, window, false)
    }
    /// One row for each window, with a list of the left tuples and one of the right ones. A tuple
    /// is its fields, as a list if there are several. The kind of join has no effect.
    pub fn co_group(self, window: Window) -> WindowJoin {
        WindowJoin::new(self, window, true)
    }
    /// Joins a left tuple with the right ones that are at least `from` and at most `to`
    /// milliseconds later (below 0: earlier), as soon as both have come. The row has the later time
    /// of the two; one without a partner the time at which none can come any more.
    pub fn between(self, from: i64, to: i64) -> IntervalJoin {
        IntervalJoin::new(self, (from, to))
    }
    /// Joins each left tuple, when it comes, with the latest right one. A right tuple whose fields
    /// are all null deletes the row of its key. Only inner and left joins are possible.
    pub fn look_up(self) -> TableJoin {
        TableJoin::new(self, false)
    }
    /// Both inputs are tables, and so is the output: each change gives the new row, with the later
    /// time of the two, or one whose fields are all null when it is gone.
    pub fn tables(self) -> TableJoin {
        TableJoin::new(self, true)
    }
    /// Joins each left tuple with the right one that was the latest at its time, once the watermark
    /// has reached it. Of two with the same time, the one with the greater fields counts. Only
    /// inner and left joins are possible.
    pub fn as_of(self) -> VersionJoin {
        VersionJoin::new(self)
    }

    /// Declares the inputs, with their keys and fields.
    fn declare_inputs(&self, declarer: &mut Declarer) {
        declarer.input_count = Some(match self.with_itself {
            true => (1, 1, "1, which it joins with itself"),
            false => (2, 2, "2: first the left input of the join, then the right one"),
        });
        let [left, right] = self.inputs.each_ref().map(|input| input.keys.len());
        if left != right {
            declarer.refuse(format!(
                "the keys of its inputs have {left} and {right} fields, so no tuple has a partner: \
                 give both the same number"
            ));
        }
        for (side, JoinInput { keys, time, fields }) in self.inputs.iter().enumerate() {
            declarer.input_key(side..=side, keys);
            declarer.input_fields(side..=side, &[time]).input_fields(side..=side, fields);
        }
    }

    /// Names of the fields of a row.
    fn names(&self, times: &[&str]) -> Vec<String> {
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

    /// The sides of a tuple.
    fn sides(&self, tuple: &Tuple<'_>) -> core::ops::Range<usize> {
        if self.with_itself { 0..2 } else { tuple.input..tuple.input + 1 }
    }

    /// A row; `times` come after the key.
    fn row(&self, key: &[Value], times: &[i64], both: [Option<&Value>; 2]) -> Vec<Value> {
        let mut row = key.to_vec();
        row.extend(times.iter().copied().map(Value::Int));
        for (input, one) in self.inputs.iter().zip(both) {
            match one {
                Some(fields) => row.extend_from_slice(list(fields)),
                None => row.resize(row.len() + input.fields.len(), Value::Null),
            }
        }
        row
    }
}

/// A tuple of one of the inputs.
struct Joined {
    key: Vec<Value>,
    time: i64,
    /// The list of its fields.
    fields: Value,
}

/// Reads the tuples of both inputs.
#[derive(Clone, Debug)]
struct Reader {
    join: Join,
    /// Where key, time and fields are, by input; looked up at the first tuple.
    places: [Vec<usize>; 2],
}

impl Reader {
    fn new(join: Join) -> Reader {
        Reader { join, places: [vec![], vec![]] }
    }

    fn read(&mut self, tuple: &Tuple<'_>, side: usize) -> Result<Joined, ComponentError> {
        let JoinInput { keys, time, fields } = &self.join.inputs[side];
        let places = &mut self.places[side];
        if places.is_empty() {
            let names = keys.iter().chain([time]).chain(fields);
            *places = names.map(|name| place(tuple.fields, name)).collect::<Result<_, _>>()?;
        }
        let values = |places: &[usize]| places.iter().map(|at| tuple.values[*at].clone()).collect();
        let (key, rest) = places.split_at(keys.len());
        let time = event_time(&tuple.values[rest[0]], time)?;
        Ok(Joined { key: values(key), time, fields: Value::List(Arc::new(values(&rest[1..]))) })
    }

    /// Declares rows, and those of late tuples.
    fn declare(&self, declarer: &mut Declarer) {
        let names = self.join.names(&["time"]);
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        declarer.stream(&names).named_stream(LATE, &names);
        self.join.declare_inputs(declarer);
    }
}

impl Joined {
    /// The two sides of a row without a partner.
    fn alone(&self, side: usize) -> [Option<&Value>; 2] {
        if side == 0 { [Some(&self.fields), None] } else { [None, Some(&self.fields)] }
    }
}

/// The items of a list; none of anything else.
fn list(value: &Value) -> &[Value] {
    match value {
        Value::List(all) => all,
        _ => &[],
    }
}

/// Inserts an entry into a list that is sorted by time and fields, so that results do not depend on
/// the order of arrival.
fn insert<const N: usize>(cell: &mut Value, entry: [Value; N]) {
    if *cell == Value::Null {
        *cell = Value::List(Arc::default());
    }
    let Value::List(all) = cell else { return };
    let later = all.chunks(N).rev().take_while(|other| other[..2] > entry[..2]).count();
    let at = all.len() - N * later;
    Arc::make_mut(all).splice(at..at, entry);
}

/// Takes the first entries out of a list, as long as `is_over` holds for them.
fn remove<const N: usize>(cell: &mut Value, is_over: impl Fn(&[Value]) -> bool) -> Vec<Value> {
    let over = list(cell).chunks(N).take_while(|of| is_over(of)).count();
    let Value::List(all) = cell else { return Vec::new() };
    if over == 0 {
        return Vec::new();
    }
    let over = Arc::make_mut(all).drain(..over * N).collect();
    if all.is_empty() {
        *cell = Value::Null;
    }
    over
}
