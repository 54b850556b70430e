//! The bolt that looks for a pattern: it keeps events until the watermark has reached them.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use smol_str::SmolStr;

use super::matcher::{Found, Matcher, list};
use super::{Contiguity, Plan, TIMED_OUT};
use crate::api::cell::{Cell, CellKind};
use crate::api::component::{Bolt, BoltContext, Outcome};
use crate::api::stream::Declarer;
use crate::api::time::Timer;
use crate::api::tuple::Tuple;
use crate::api::value::Value;
use crate::operators::window::{LATE, event_time, place};
use crate::planted::PlantedBug;

/// A bolt that looks for a pattern, see [`Pattern::detect`](super::Pattern::detect).
#[derive(Clone, Debug)]
pub struct PatternBolt {
    plan: Arc<Plan>,
    mistake: Option<String>,
    keys: Vec<SmolStr>,
    time: SmolStr,
    /// Where key, time and fields are in the tuples, by input; looked up at its first one.
    places: Vec<Vec<usize>>,
}

/// Events of a key that the watermark has not reached: time and fields of each, by time.
const WAITING: Cell = Cell::new(0, "waiting", CellKind::Value);
/// The partial matches of a key.
const MATCHES: Cell = Cell::new(1, "matches", CellKind::Value);

impl PatternBolt {
    pub(super) fn new(
        plan: Arc<Plan>,
        mistake: Option<String>,
        keys: &[&str],
        time: &str,
    ) -> PatternBolt {
        let keys = keys.iter().map(SmolStr::new).collect();
        PatternBolt { plan, mistake, keys, time: SmolStr::new(time), places: Vec::new() }
    }

    /// The stages that take events.
    fn taking(&self) -> impl Iterator<Item = usize> {
        let not = [Contiguity::NotNext, Contiguity::NotFollowedBy];
        let stages = self.plan.stages.iter().enumerate();
        stages.filter(move |(_, stage)| !not.contains(&stage.contiguity)).map(|(at, _)| at)
    }

    fn emit(&self, found: Vec<Found>, time: i64, key: &[Value], cx: &mut dyn BoltContext) {
        for one in found {
            let event = |row: &Value| match list(row) {
                [field] => field.clone(),
                _ => row.clone(),
            };
            let stage = |at: usize| {
                let events = one.events.iter().filter(|(of, _)| *of == at);
                Value::List(Arc::new(events.map(|(_, row)| event(row)).collect()))
            };
            let time = Value::Int(one.timed_out.unwrap_or(time));
            let row: Vec<Value> =
                key.iter().cloned().chain([time]).chain(self.taking().map(stage)).collect();
            match one.timed_out {
                Some(_) => cx.emit_to(TIMED_OUT, &row),
                None => cx.emit(&row),
            }
        }
    }
}

impl Bolt for PatternBolt {
    fn declare(&self, declarer: &mut Declarer) {
        self.mistake.iter().for_each(|mistake| _ = declarer.refuse(mistake.as_str()));
        let keys: Vec<&str> = self.keys.iter().map(SmolStr::as_str).collect();
        let stages = self.taking().map(|at| self.plan.stages[at].name.as_str());
        let found: Vec<&str> = keys.iter().copied().chain(["match_time"]).chain(stages).collect();
        let fields = self.plan.fields.iter().map(SmolStr::as_str);
        let late: Vec<&str> = keys.iter().copied().chain(["time"]).chain(fields).collect();
        declarer.stream(&found).named_stream(TIMED_OUT, &found).named_stream(LATE, &late);
        declarer.cell(WAITING).cell(MATCHES).timers();
        declarer.input_key(.., &self.keys).input_fields(.., &[&self.time]);
        declarer.input_fields(.., &self.plan.fields);
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        self.places.resize(self.places.len().max(tuple.input + 1), Vec::new());
        let places = &mut self.places[tuple.input];
        if places.is_empty() {
            let names = self.keys.iter().chain([&self.time]).chain(&self.plan.fields);
            *places = names.map(|name| place(tuple.fields, name)).collect::<Result<_, _>>()?;
        }
        let value = |at: &usize| tuple.values[*at].clone();
        let (keys, places) = places.split_at(self.keys.len());
        let time = event_time(&tuple.values[places[0]], &self.time)?;
        if time <= cx.watermark() {
            let late: Vec<Value> = keys.iter().chain(places).map(value).collect();
            cx.emit_to(LATE, &late);
            return Ok(());
        }
        let row = Value::List(Arc::new(places[1..].iter().map(value).collect()));
        let unsorted = cx.bug(PlantedBug::PatternByArrival);
        cx.update(&WAITING, &mut |cell| {
            if *cell == Value::Null {
                *cell = Value::List(Arc::default());
            }
            let Value::List(all) = cell else { return };
            let comes_before = |other: &[Value]| {
                let (other, row) = ((&other[0], &other[1]), (&Value::Int(time), &row));
                unsorted || if self.plan.sorted { other <= row } else { other.0 <= row.0 }
            };
            let after = all.chunks(2).rev().take_while(|other| !comes_before(other)).count();
            let at = all.len() - 2 * after;
            Arc::make_mut(all).splice(at..at, [Value::Int(time), row.clone()]);
        });
        cx.set_timer(time);
        Ok(())
    }

    fn timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let (now, plan) = (cx.watermark(), Arc::clone(&self.plan));
        let mut due = Vec::new();
        cx.update(&WAITING, &mut |cell| {
            let Value::List(all) = cell else { return };
            let reached = |of: &&[Value]| of[0].as_int().is_some_and(|time| time <= now);
            let count = all.chunks(2).take_while(reached).count();
            due = Arc::make_mut(all).drain(..2 * count).collect();
            if all.is_empty() {
                *cell = Value::Null;
            }
        });
        let before = cx.cell(&MATCHES).cloned().unwrap_or(Value::Null);
        let mut matcher = Matcher::read(&before, &plan.automaton);
        let (mut last, mut begins) = (None, false);
        for event in due.chunks(2) {
            let time = event[0].as_int().unwrap_or(now);
            if last != Some(time) && !cx.bug(PlantedBug::PatternOutlivesItsTime) {
                self.emit(matcher.advance(&plan, time), time, timer.key, cx);
            }
            last = Some(time);
            let (found, begun) = matcher.take(&plan, time, &event[1])?;
            begins |= begun;
            if let Some(within) = plan.automaton.within.filter(|_| begins) {
                cx.set_timer(time.saturating_add(within));
            }
            self.emit(found, time, timer.key, cx);
        }
        self.emit(matcher.advance(&plan, now), now, timer.key, cx);
        let after = matcher.value();
        if after != before {
            cx.update(&MATCHES, &mut |cell| *cell = after.clone());
        }
        Ok(())
    }
}
