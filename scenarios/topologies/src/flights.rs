//! Flight delays per airport and per route. A record is a row
//! `departure,origin,destination,delay_minutes,distance_miles`.
//!
//! Malformed rows go to the dead letters, each with the reason.

use std::borrow::Cow;

use stormglass_api::component::csv::{CsvFields, RecordLayout};
use stormglass_api::component::{Bolt, BoltContext, Outcome, Record, Spout, SpoutContext};
use stormglass_api::state::ValueState;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;

/// Number of flights.
pub const COUNT: ValueState = ValueState::new(0, "count");
/// Total delay in minutes.
pub const TOTAL: ValueState = ValueState::new(1, "total");

/// Stream of well-formed flights.
pub const FLIGHTS: &str = "flights";
/// Stream of malformed rows.
pub const DEAD_LETTERS: &str = "dead-letters";

/// Emits each record as an unparsed line.
#[derive(Clone, Debug)]
pub struct LineSpout;

impl Spout for LineSpout {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["line"]);
    }
    fn record_layout(&self) -> Option<RecordLayout> {
        let columns = ["departure", "origin", "destination", "delay_minutes", "distance_miles"];
        Some(RecordLayout::UncheckedColumns(columns.map(String::from).into()))
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        out.emit(&[Value::from(&record.text)]);
        Ok(())
    }
}

/// Parses lines into flights, and sends malformed ones to the dead letters.
#[derive(Clone, Debug)]
pub struct Clean;

impl Bolt for Clean {
    fn declare(&self, declarer: &mut Declarer) {
        declarer
            .named_stream(FLIGHTS, &["origin", "destination", "delay"])
            .named_stream(DEAD_LETTERS, &["line", "reason"]);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let line = &tuple.values[0];
        match Flight::parse(line.as_str().unwrap_or_default()) {
            Ok(Flight { origin, destination, delay }) => {
                cx.emit_to(FLIGHTS, &[origin.into(), destination.into(), Value::Int(delay)]);
            }
            Err(reason) => cx.emit_to(DEAD_LETTERS, &[line.clone(), reason.into()]),
        }
        Ok(())
    }
}

/// The fields of a row that the topology uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Flight<'a> {
    /// Departure airport, as three capital letters.
    pub origin: &'a str,
    /// Arrival airport, as three capital letters.
    pub destination: &'a str,
    /// Delay in minutes; negative if the flight was early.
    pub delay: i64,
}

impl<'a> Flight<'a> {
    /// Parses a row strictly.
    ///
    /// # Errors
    /// If the row is not of the form `2001-01-13T14:56,SAN,SJC,32,418`.
    pub fn parse(row: &'a str) -> Result<Flight<'a>, &'static str> {
        let mut columns = CsvFields::new(row);
        let mut next = || match columns.next().ok_or("fewer than 5 columns")? {
            None => Ok(""),
            Some(Cow::Borrowed(text)) => Ok(text),
            Some(Cow::Owned(_)) => Err("a value contains a quote"),
        };
        let (departure, origin, destination) = (next()?, next()?, next()?);
        let (delay, distance) = (next()?, next()?);
        if columns.next().is_some() {
            return Err("more than 5 columns");
        }
        if !is_timestamp(departure.as_bytes()) {
            return Err("the departure is not a date and time");
        }
        if !is_airport(origin.as_bytes()) || !is_airport(destination.as_bytes()) {
            return Err("an airport is not three capital letters");
        }
        let (sign, minutes) = match delay.strip_prefix('-') {
            Some(minutes) => (-1, minutes),
            None => (1, delay),
        };
        let minutes = parse_number(minutes.as_bytes()).ok_or("the delay is not a number")?;
        parse_number(distance.as_bytes()).ok_or("the distance is not a number")?;
        Ok(Flight { origin, destination, delay: sign * minutes })
    }
}

/// Whether `text` is a date and time of the form `2001-01-13T14:56`.
fn is_timestamp(text: &[u8]) -> bool {
    const FORM: &[u8; 16] = b"0000-00-00T00:00";
    let fits = |(letter, form): (&u8, &u8)| match form {
        b'0' => letter.is_ascii_digit(),
        form => letter == form,
    };
    if text.len() != FORM.len() || !text.iter().zip(FORM).all(fits) {
        return false;
    }
    let two_digits = |at: usize| (text[at] - b'0') * 10 + (text[at + 1] - b'0');
    let (month, day, hour, minute) = (two_digits(5), two_digits(8), two_digits(11), two_digits(14));
    (1..=12).contains(&month) && (1..=31).contains(&day) && hour < 24 && minute < 60
}

fn is_airport(text: &[u8]) -> bool {
    text.len() == 3 && text.iter().all(u8::is_ascii_uppercase)
}

/// Parses a number of one to six digits.
fn parse_number(text: &[u8]) -> Option<i64> {
    if !(1..=6).contains(&text.len()) {
        return None;
    }
    text.iter().try_fold(0, |number, letter| {
        letter.is_ascii_digit().then(|| number * 10 + i64::from(letter - b'0'))
    })
}

/// Adds a delay to the key's count and total.
fn add_delay(delay: &Value, cx: &mut dyn BoltContext) -> (Value, Value) {
    let count = cx.get(COUNT).and_then(Value::as_int).unwrap_or(0) + 1;
    let total = cx.get(TOTAL).and_then(Value::as_int).unwrap_or(0) + delay.as_int().unwrap_or(0);
    let (count, total) = (Value::Int(count), Value::Int(total));
    cx.put(COUNT, count.clone());
    cx.put(TOTAL, total.clone());
    (count, total)
}

/// Emits the number of flights and the total delay per origin.
#[derive(Clone, Debug)]
pub struct ByOrigin;

impl Bolt for ByOrigin {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["origin", "count", "total"]).state(COUNT).state(TOTAL);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let [origin, _, delay] = tuple.values else { return Ok(()) };
        let (count, total) = add_delay(delay, cx);
        cx.emit(&[origin.clone(), count, total]);
        Ok(())
    }
}

/// Emits the number of flights and the total delay per route.
#[derive(Clone, Debug)]
pub struct ByRoute;

impl Bolt for ByRoute {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["origin", "destination", "count", "total"]).state(COUNT).state(TOTAL);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let [origin, destination, delay] = tuple.values else { return Ok(()) };
        let (count, total) = add_delay(delay, cx);
        cx.emit(&[origin.clone(), destination.clone(), count, total]);
        Ok(())
    }
}

/// `flights` -> `clean` -> `by-origin` and `by-route` -> `publish`, and malformed rows to
/// `dead-letters`.
pub fn topology() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("flight-delays");
    builder.spout("flights", LineSpout, 4);
    builder.bolt("clean", Clean, 4).shuffle("flights");
    builder.bolt("by-origin", ByOrigin, 4).fields_stream("clean", FLIGHTS, &["origin"]);
    let route = ["origin", "destination"];
    builder.bolt("by-route", ByRoute, 4).fields_stream("clean", FLIGHTS, &route);
    let publish = builder.sink("publish", 2);
    publish.shuffle("by-origin").key(&["origin"]).shuffle("by-route").key(&route);
    builder.sink("dead-letters", 1).shuffle_stream("clean", DEAD_LETTERS).key(&["line"]);
    builder.commutative();
    builder
}
