//! Flight delays per airport and per route. A record is a row
//! `departure,origin,destination,delay_minutes,distance_miles`.
//!
//! Malformed rows go to the dead letters, each with the reason.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use stormglass_api::component::csv::{CsvFields, RecordLayout};
use stormglass_api::component::{Outcome, Record, Spout, SpoutContext};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::{self, DEFAULT_STREAM};
use stormglass_api::typed::{
    Bolt, Context, Data, Dataflow, Declarer, SideOutput, Stream, ValueState,
};
use stormglass_api::value::Value;

/// Number of flights.
const COUNT: ValueState<u64> = ValueState::new("count");
/// Total delay in minutes.
const TOTAL: ValueState<i64> = ValueState::new("total");

const DEAD_LETTERS: SideOutput<Malformed> = SideOutput::new("dead-letters");

#[derive(Serialize, Deserialize)]
struct Malformed {
    line: String,
    reason: String,
}

/// Emits each record as an unparsed line.
#[derive(Clone, Debug)]
struct LineSpout;

impl Spout for LineSpout {
    fn declare(&self, declarer: &mut stream::Declarer) {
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
#[derive(Clone)]
struct Clean;

impl Bolt for Clean {
    type Input = String;
    type Output = Flight;

    fn declare(&self, declarer: &mut Declarer) {
        declarer.side_output(DEAD_LETTERS);
    }

    fn execute(&mut self, line: String, cx: &mut Context<Flight>) -> Outcome {
        match Flight::parse(&line) {
            Ok(flight) => cx.emit(flight),
            Err(reason) => cx.emit_to(DEAD_LETTERS, Malformed { line, reason: reason.into() }),
        }
        Ok(())
    }
}

/// Adds `flights` -> `clean`, each with this many tasks.
pub(crate) fn flights(flow: &Dataflow, tasks: u16) -> Stream<'_, Flight> {
    flow.untyped(|builder| _ = builder.spout("flights", LineSpout, tasks));
    flow.stream("flights", DEFAULT_STREAM).bolt("clean", tasks, Clean)
}

/// The fields of a row that the topology uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Flight {
    /// Departure airport, as three capital letters.
    pub origin: String,
    /// Arrival airport, as three capital letters.
    pub destination: String,
    /// Delay in minutes; negative if the flight was early.
    pub delay: i64,
}

impl Flight {
    /// Parses a row strictly.
    ///
    /// # Errors
    /// If the row is not of the form `2001-01-13T14:56,SAN,SJC,32,418`.
    pub fn parse(row: &str) -> Result<Flight, &'static str> {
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
        Ok(Flight { origin: origin.into(), destination: destination.into(), delay: sign * minutes })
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

#[derive(Serialize, Deserialize)]
struct OfOrigin {
    origin: String,
    count: u64,
    total: i64,
}

#[derive(Serialize, Deserialize)]
struct OfRoute {
    origin: String,
    destination: String,
    count: u64,
    total: i64,
}

/// Counts the flights of each key and adds up their delays. Its function makes the result.
struct Delays<T>(fn(Flight, u64, i64) -> T);

impl<T> Clone for Delays<T> {
    fn clone(&self) -> Self {
        Delays(self.0)
    }
}

impl<T: Data> Bolt for Delays<T> {
    type Input = Flight;
    type Output = T;

    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(COUNT).state(TOTAL);
    }

    fn execute(&mut self, flight: Flight, cx: &mut Context<T>) -> Outcome {
        let count = COUNT.get(cx).unwrap_or(0) + 1;
        let total = TOTAL.get(cx).unwrap_or(0) + flight.delay;
        COUNT.put(cx, &count);
        TOTAL.put(cx, &total);
        cx.emit((self.0)(flight, count, total));
        Ok(())
    }
}

/// `flights` -> `clean` -> `by-origin` and `by-route` -> `publish`, and malformed rows to
/// `dead-letters`.
pub fn topology() -> TopologyBuilder {
    let flow = Dataflow::new("flight-delays");
    let (flights, route) = (flights(&flow, 4), ["origin", "destination"]);
    let of_origin = |Flight { origin, .. }, count, total| OfOrigin { origin, count, total };
    let of_route = |Flight { origin, destination, .. }, count, total| OfRoute {
        origin,
        destination,
        count,
        total,
    };
    let by_origin = flights.fields(&["origin"]).bolt("by-origin", 4, Delays(of_origin));
    flights.fields(&route).bolt("by-route", 4, Delays(of_route));
    by_origin.sink_with("publish", 2, |sink| sink.key(&["origin"]).shuffle("by-route").key(&route));
    flights.side_output(DEAD_LETTERS).sink_with("dead-letters", 1, |sink| sink.key(&["line"]));
    flow.untyped(|builder| _ = builder.commutative());
    flow.finish()
}
