//! Pattern detection bolt: buffers events until the watermark reaches them.
//!
//! Each event sets a timer at its time. When a timer fires, the events that are due go to the
//! matcher in time order.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::any::Any;

use smol_str::SmolStr;

use super::matcher::{MatchResult, Matcher};
use super::{CompiledPattern, Contiguity, TIMED_OUT};
use crate::component::{Bolt, BoltContext, Outcome};
use crate::operators::bugs;
use crate::operators::join::drain_while;
use crate::operators::window::{LATE, event_time};
use crate::state::cell::{Cell, CellKind};
use crate::state::update_items;
use crate::time::{TimeDomain, Timer};
use crate::topology::stream::Declarer;
use crate::tuple::Tuple;
use crate::value::Value;

/// Memory for one event of a partial match, in values, as measured. The matcher, the old and the
/// new state, the audit and a snapshot each have a copy.
const VALUES_PER_EVENT: usize = 16;

/// A bolt that detects a pattern, see [`Pattern::detect`](super::Pattern::detect).
#[derive(Clone, Debug)]
pub struct PatternBolt {
    /// Whether events are ordered by event time (the default) or by processing time.
    pub domain: TimeDomain,
    /// The pattern to detect.
    pub plan: Arc<CompiledPattern>,
    /// The reason why the pattern is invalid, which is reported when the topology is built.
    error: Option<String>,
    /// Fields by which the input is grouped.
    pub keys: Vec<SmolStr>,
    /// The event-time field.
    pub time: SmolStr,
    /// Positions of key, time and fields, per input; resolved at the input's first tuple.
    positions: Vec<Vec<usize>>,
}

/// Events of a key that the watermark has not reached: time and fields of each, by time.
const WAITING: Cell = Cell::new(0, "waiting", CellKind::Value);
/// The partial matches of a key.
const MATCHES: Cell = Cell::new(1, "matches", CellKind::Value);

impl PatternBolt {
    /// Matches events in the order of their arrival, on the machine's clock. That clock replaces
    /// the time field, and no event is late.
    #[must_use]
    pub fn processing_time(self) -> PatternBolt {
        PatternBolt { domain: TimeDomain::Processing, ..self }
    }

    pub(super) fn new(
        plan: Arc<CompiledPattern>,
        error: Option<String>,
        keys: &[&str],
        time: &str,
    ) -> PatternBolt {
        let keys = keys.iter().map(SmolStr::new).collect();
        PatternBolt {
            domain: TimeDomain::Event,
            plan,
            error,
            keys,
            time: SmolStr::new(time),
            positions: Vec::new(),
        }
    }

    /// Returns the indexes of the stages that take events, which excludes negations.
    fn positive_stages(&self) -> impl Iterator<Item = usize> {
        let negations = [Contiguity::NotNext, Contiguity::NotFollowedBy];
        let stages = self.plan.stages.iter().enumerate();
        stages
            .filter(move |(_, stage)| !negations.contains(&stage.contiguity))
            .map(|(index, _)| index)
    }

    /// Emits one row per match: the key, the time, and the events of each positive stage.
    fn emit(&self, matches: Vec<MatchResult>, time: i64, key: &[Value], cx: &mut dyn BoltContext) {
        for matched in matches {
            let event = |row: &Value| match row.items() {
                [field] => field.clone(),
                _ => row.clone(),
            };
            let stage = |index: usize| {
                let events = matched.events.iter().filter(|(stage, _)| *stage == index);
                Value::List(Arc::new(events.map(|(_, row)| event(row)).collect()))
            };
            let time = Value::Int(matched.timed_out.unwrap_or(time));
            let stages = self.positive_stages().map(stage);
            let row: Vec<Value> = key.iter().cloned().chain([time]).chain(stages).collect();
            match matched.timed_out {
                Some(_) => cx.emit_to(TIMED_OUT, &row),
                None => cx.emit(&row),
            }
        }
    }
}

impl Bolt for PatternBolt {
    fn definition(&self) -> Option<&dyn Any> {
        Some(self)
    }

    fn declare(&self, declarer: &mut Declarer) {
        if let Some(error) = &self.error {
            _ = declarer.refuse(error.as_str());
        }
        let keys: Vec<&str> = self.keys.iter().map(SmolStr::as_str).collect();
        let stages = self.positive_stages().map(|index| self.plan.stages[index].name.as_str());
        let match_fields: Vec<&str> =
            keys.iter().copied().chain(["match_time"]).chain(stages).collect();
        let fields = self.plan.fields.iter().map(SmolStr::as_str);
        let late_fields: Vec<&str> = keys.iter().copied().chain(["time"]).chain(fields).collect();
        declarer
            .stream(&match_fields)
            .named_stream(TIMED_OUT, &match_fields)
            .named_stream(LATE, &late_fields);
        declarer.cell(WAITING).cell(MATCHES);
        match self.domain {
            TimeDomain::Event => declarer.timers(),
            TimeDomain::Processing => declarer.processing_timers(),
        };
        declarer.input_key(.., &self.keys).input_fields(.., &[&self.time]);
        declarer.input_fields(.., &self.plan.fields);
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        self.positions.resize(self.positions.len().max(tuple.input + 1), Vec::new());
        let positions = &mut self.positions[tuple.input];
        if positions.is_empty() {
            let names = self.keys.iter().chain([&self.time]).chain(&self.plan.fields);
            *positions = names
                .map(|name| tuple.fields.index_of(name).expect("the topology has checked it"))
                .collect();
        }
        let value = |index: &usize| tuple.values[*index].clone();
        let (keys, rest) = positions.split_at(self.keys.len());
        let (time_position, stored) = (rest[0], &rest[1..]);
        let is_event_time = self.domain == TimeDomain::Event;
        let time = match is_event_time {
            true => event_time(tuple, &self.time)?,
            false => cx.stamp() / 1_000_000,
        };
        if is_event_time && time <= cx.watermark() {
            let late: Vec<Value> = keys.iter().chain(rest).map(value).collect();
            cx.emit_to(LATE, &late);
            return Ok(());
        }
        // In processing time, the clock replaces the stored value of the time field.
        let field =
            |index: &usize| if *index == time_position { time.into() } else { value(index) };
        let row = Value::List(Arc::new(stored.iter().map(field).collect()));
        let keeps_arrival_order = cx.bug(bugs::PATTERN_BY_ARRIVAL);
        update_items(&WAITING, cx, &mut |buffer| {
            let comes_before = |other: &[Value]| {
                let (other_time, other_row) = (&other[0], &other[1]);
                match self.plan.sorted {
                    _ if keeps_arrival_order => true,
                    true => (other_time, other_row) <= (&Value::Int(time), &row),
                    false => *other_time <= Value::Int(time),
                }
            };
            // Keep the buffer sorted. Search from the end, where most events belong.
            let later_events =
                buffer.chunks(2).rev().take_while(|other| !comes_before(other)).count();
            let index = buffer.len() - 2 * later_events;
            buffer.splice(index..index, [Value::Int(time), row.clone()]);
        });
        cx.change_timer(self.domain, time, true);
        Ok(())
    }

    fn on_timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let now = match self.domain {
            TimeDomain::Event => cx.watermark(),
            TimeDomain::Processing => cx.stamp() / 1_000_000,
        };
        let plan = Arc::clone(&self.plan);
        let mut due = Vec::new();
        let is_due = |entry: &[Value]| entry[0].as_int().is_some_and(|time| time <= now);
        cx.update(&WAITING, &mut |cell| due = drain_while::<2>(cell, is_due));
        let before = cx.cell(&MATCHES).cloned().unwrap_or(Value::Null);
        let mut matcher = Matcher::from_value(&before, &plan.automaton);
        let (mut last_time, mut any_started) = (None, false);
        for [time, row] in due.as_chunks::<2>().0 {
            let time = time.as_int().unwrap_or(now);
            // Expire partial matches before the first event of each timestamp.
            if last_time != Some(time) && !cx.bug(bugs::PATTERN_OUTLIVES_ITS_TIME) {
                self.emit(matcher.advance_time(&plan, time), time, timer.key, cx);
            }
            last_time = Some(time);
            let taken = matcher.taken_events();
            let (matches, started) = matcher.on_event(&plan, time, row)?;
            cx.count_added_items(VALUES_PER_EVENT * matcher.taken_events().saturating_sub(taken));
            any_started |= started;
            // Set a timer, so that a partial match times out even if no further event arrives.
            if let Some(within) = plan.automaton.within
                && any_started
            {
                cx.change_timer(self.domain, time.saturating_add(within), true);
            }
            self.emit(matches, time, timer.key, cx);
        }
        self.emit(matcher.advance_time(&plan, now), now, timer.key, cx);
        let after = matcher.to_value();
        if after != before {
            cx.update(&MATCHES, &mut |cell| *cell = after.clone());
        }
        Ok(())
    }
}
