//! The partial matches of a key, and what an event or the passing of time makes of them.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cell::OnceCell;

use super::automaton::{Automaton, Kind};
use super::{Candidate, Plan, Skip};
use crate::api::component::ComponentError;
use crate::api::value::Value;

/// An event that a partial match holds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Held {
    /// Ascending in the order in which the events were taken.
    pub(super) number: i64,
    pub(super) time: i64,
    pub(super) row: Value,
}

/// A partial or complete match: the state that it has reached, and the events that it has taken,
/// each with its stage.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Partial {
    state: usize,
    path: Vec<(usize, i64)>,
}

impl Partial {
    /// The number of its first event.
    fn begin(&self) -> i64 {
        self.path.first().map_or(i64::MAX, |(_, event)| *event)
    }
    /// What is kept of it: the state, then stage and event in turn.
    fn value(&self) -> Value {
        let path = self.path.iter().flat_map(|(stage, event)| [*stage as i64, *event]);
        let all = [self.state as i64].into_iter().chain(path);
        Value::List(Arc::new(all.map(Value::Int).collect()))
    }
    fn read(value: &Value) -> Partial {
        let numbers: Vec<i64> = list(value).iter().filter_map(Value::as_int).collect();
        let Some((state, path)) = numbers.split_first() else { return Partial::default() };
        let pair = |pair: &[i64]| (pair[0] as usize, pair[1]);
        Partial { state: *state as usize, path: path.chunks_exact(2).map(pair).collect() }
    }
}

/// Matches by their first event. Those that begin with the same one come in the order of a binary
/// heap, as in Flink: with a skip strategy, the first of them wins.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Queue(Vec<Partial>);

impl Queue {
    fn first(&self) -> Option<&Partial> {
        self.0.first()
    }
    fn push(&mut self, one: Partial) {
        self.0.push(one);
        let mut at = self.0.len() - 1;
        while at > 0 && self.0[at].begin() < self.0[(at - 1) / 2].begin() {
            self.0.swap(at, (at - 1) / 2);
            at = (at - 1) / 2;
        }
    }
    fn pop(&mut self) -> Option<Partial> {
        if self.0.is_empty() {
            return None;
        }
        let first = self.0.swap_remove(0);
        self.sink(0);
        Some(first)
    }
    fn retain(&mut self, keep: impl Fn(&Partial) -> bool) {
        let before = self.0.len();
        self.0.retain(keep);
        if self.0.len() < before {
            (0..self.0.len() / 2).rev().for_each(|at| self.sink(at));
        }
    }
    fn sink(&mut self, mut at: usize) {
        loop {
            let begin = |at: usize| self.0.get(at).map_or(i64::MAX, Partial::begin);
            let (left, right) = (2 * at + 1, 2 * at + 2);
            let least = if begin(right) < begin(left) { right } else { left };
            if begin(least) >= begin(at) {
                return;
            }
            self.0.swap(at, least);
            at = least;
        }
    }
}

/// The events of a match by stage; those of a partial one that has timed out, with that time.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Found {
    pub(super) events: Vec<(usize, Value)>,
    pub(super) timed_out: Option<i64>,
}

/// The partial matches of a key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Matcher {
    /// Among them always one that waits for a first event.
    partial: Queue,
    /// Those that wait until no earlier one can become a match, because of the skip strategy.
    complete: Queue,
    /// By number.
    events: Vec<Held>,
}

impl Matcher {
    /// Nothing has been matched yet.
    pub(super) fn new(automaton: &Automaton) -> Matcher {
        let begin = Partial { state: automaton.start, path: Vec::new() };
        Matcher { partial: Queue([begin].into()), complete: Queue::default(), events: Vec::new() }
    }

    /// The contents of a state: events, partial and complete matches. Null if there is none.
    pub(super) fn value(&self) -> Value {
        if self.partial.0.len() == 1 && self.complete.0.is_empty() {
            return Value::Null;
        }
        let event = |of: &Held| [Value::Int(of.number), Value::Int(of.time), of.row.clone()];
        let events = self.events.iter().flat_map(event).collect();
        let matches = |of: &Queue| of.0.iter().map(Partial::value).collect();
        let all: [Vec<Value>; 3] = [events, matches(&self.partial), matches(&self.complete)];
        Value::List(Arc::new(all.into_iter().map(|list| Value::List(Arc::new(list))).collect()))
    }

    pub(super) fn read(value: &Value, automaton: &Automaton) -> Matcher {
        let [events, partial, complete] = list(value) else { return Matcher::new(automaton) };
        let event = |of: &[Value]| Held {
            number: of[0].as_int().unwrap_or(0),
            time: of[1].as_int().unwrap_or(0),
            row: of[2].clone(),
        };
        let matches = |of: &Value| Queue(list(of).iter().map(Partial::read).collect());
        Matcher {
            partial: matches(partial),
            complete: matches(complete),
            events: list(events).chunks_exact(3).map(event).collect(),
        }
    }

    fn event(&self, number: i64) -> &Held {
        let at = self.events.binary_search_by_key(&number, |of| of.number);
        &self.events[at.expect("events are kept as long as matches hold them")]
    }

    /// An event comes, with its time. Gives back the matches, and whether a new one has begun.
    /// Fails if a condition reads an unknown field or stage, or a value as another type.
    pub(super) fn take(
        &mut self,
        plan: &Plan,
        time: i64,
        row: &Value,
    ) -> Result<(Vec<Found>, bool), ComponentError> {
        let mistake = OnceCell::new();
        let number = self.events.last().map_or(0, |last| last.number + 1);
        let (mut partial, mut complete, mut begins) = (Queue::default(), Queue::default(), false);
        for one in &self.partial.0 {
            let (path, held, row) = (&one.path[..], &self.events[..], list(row));
            let candidate = Candidate { plan, time, row, path, held, mistake: &mistake };
            let holds = |stage: usize, ends: bool| {
                let stage = &plan.stages[stage];
                let test = if ends { stage.until.as_ref() } else { Some(&stage.test) };
                test.is_some_and(|test| (test.0)(&candidate))
            };
            let (mut waiting, mut broken) = (Vec::new(), false);
            for (state, stage) in plan.automaton.next(one.state, &holds) {
                let mut path = path.to_vec();
                path.extend(stage.map(|stage| (stage, number)));
                // A match that began in 1970 or earlier is ended by events alone, as in Flink.
                begins |= one.path.is_empty() && time > 0;
                match plan.automaton.kind(state) {
                    Kind::Complete => complete.push(Partial { state, path }),
                    Kind::Broken => broken = true,
                    _ => waiting.push(Partial { state, path }),
                }
            }
            if !broken {
                waiting.extend(Some(one).filter(|one| one.path.is_empty()).cloned());
                waiting.into_iter().for_each(|next| partial.push(next));
            }
        }
        self.events.push(Held { number, time, row: row.clone() });
        mistake.into_inner().map_or(Ok((self.conclude(partial, complete, plan), begins)), Err)
    }

    /// No event before this time comes any more. Gives back what is complete then, and what has
    /// timed out.
    pub(super) fn advance(&mut self, plan: &Plan, now: i64) -> Vec<Found> {
        let (mut partial, mut complete, mut late) =
            (Queue::default(), Queue::default(), Vec::new());
        for one in core::mem::take(&mut self.partial).0 {
            let end = |event: Option<&(usize, i64)>, limit: Option<i64>| {
                let (since, limit) = (self.event(event?.1).time, limit?);
                // It wraps around as in Java.
                (now.wrapping_sub(since) >= limit).then(|| since.wrapping_add(limit))
            };
            let step = end(one.path.last(), plan.automaton.limit(one.state));
            match step.or_else(|| end(one.path.first(), plan.automaton.within)) {
                None => partial.push(one),
                Some(_) if plan.automaton.kind(one.state) == Kind::CompleteInTime => {
                    complete.push(one);
                }
                timed_out => late.push(Found { timed_out, ..self.found(&one) }),
            }
        }
        let mut found = self.conclude(partial, complete, plan);
        found.extend(late);
        found
    }

    fn found(&self, one: &Partial) -> Found {
        let events = one.path.iter().map(|(stage, event)| (*stage, self.event(*event).row.clone()));
        Found { events: events.collect(), timed_out: None }
    }

    /// Gives back the complete matches that the skip strategy leaves.
    fn conclude(&mut self, mut partial: Queue, complete: Queue, plan: &Plan) -> Vec<Found> {
        complete.0.into_iter().for_each(|one| self.complete.push(one));
        let mut found = Vec::new();
        while let Some(first) = self.complete.first() {
            let earlier = partial.first().is_some_and(|other| other.begin() < first.begin());
            if earlier && plan.skip != Skip::None {
                break;
            }
            let Some(one) = self.complete.pop() else { break };
            // Matches that begin before this event are dropped.
            let mut path = one.path.iter();
            let is = |stage: usize, name: &str| plan.stages[stage].name == name;
            let until = match &plan.skip {
                Skip::None => None,
                Skip::ToNext => Some(one.begin() + 1),
                Skip::PastLast => path.last().map(|(_, event)| event + 1),
                Skip::ToFirst(name) => path.find(|(at, _)| is(*at, name)).map(|of| of.1),
                Skip::ToLast(name) => path.rfind(|(at, _)| is(*at, name)).map(|of| of.1),
            };
            let stays = |other: &Partial| until.is_none_or(|until| other.begin() >= until);
            partial.retain(stays);
            self.complete.retain(stays);
            found.push(self.found(&one));
        }
        self.partial = partial;
        let all = || self.partial.0.iter().chain(&self.complete.0);
        let holds = |event: &Held| all().any(|one| one.path.iter().any(|of| of.1 == event.number));
        let kept: Vec<bool> = self.events.iter().map(holds).collect();
        let mut kept = kept.into_iter();
        self.events.retain(|_| kept.next() == Some(true));
        found
    }
}

/// The items of a list; none of anything else.
pub(super) fn list(value: &Value) -> &[Value] {
    match value {
        Value::List(all) => all,
        _ => &[],
    }
}
