//! Runs a pattern's automaton for one key: advances its partial matches on events and watermarks.
//!
//! A *partial match* is an automaton state with a *path*: the events that it has taken so far.
//! Events are stored once, and paths refer to them by number.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cell::OnceCell;

use super::automaton::{Automaton, StateKind};
use super::{Candidate, CompiledPattern, Skip, TakenEvents};
use crate::component::ComponentError;
use crate::value::Value;

/// An event that a partial match refers to.
#[derive(Clone, PartialEq, Eq, Debug)]
struct BufferedEvent {
    /// Ascending in the order in which the events were taken.
    number: i64,
    time: i64,
    row: Value,
}

/// An event that a match has taken: its number, and the stage that took it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Taken {
    stage: usize,
    event: i64,
}

/// A partial or complete match, with the automaton state that it has reached.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct PartialMatch {
    state: usize,
    path: Vec<Taken>,
}

impl PartialMatch {
    /// Number of the first event; `i64::MAX` if there is none yet.
    fn first_event(&self) -> i64 {
        self.path.first().map_or(i64::MAX, |taken| taken.event)
    }
    /// Encodes the match as a list: the state, then alternating stage and event number.
    fn to_value(&self) -> Value {
        let path = self.path.iter().flat_map(|taken| [taken.stage as i64, taken.event]);
        let encoded = [self.state as i64].into_iter().chain(path);
        Value::List(Arc::new(encoded.map(Value::Int).collect()))
    }
    fn from_value(value: &Value) -> PartialMatch {
        let numbers: Vec<i64> = value.items().iter().filter_map(Value::as_int).collect();
        let Some((state, path)) = numbers.split_first() else { return PartialMatch::default() };
        let pair = |&[stage, event]: &[i64; 2]| Taken { stage: stage as usize, event };
        PartialMatch { state: *state as usize, path: path.as_chunks().0.iter().map(pair).collect() }
    }
}

/// Binary min-heap of matches, by first event. Ties are ordered as in the heap that Flink uses,
/// which matters because the first match wins under a skip strategy.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct MatchHeap(Vec<PartialMatch>);

impl MatchHeap {
    fn first(&self) -> Option<&PartialMatch> {
        self.0.first()
    }
    fn push(&mut self, item: PartialMatch) {
        self.0.push(item);
        let mut index = self.0.len() - 1;
        while index > 0 && self.0[index].first_event() < self.0[(index - 1) / 2].first_event() {
            self.0.swap(index, (index - 1) / 2);
            index = (index - 1) / 2;
        }
    }
    fn pop(&mut self) -> Option<PartialMatch> {
        if self.0.is_empty() {
            return None;
        }
        let first = self.0.swap_remove(0);
        self.sift_down(0);
        Some(first)
    }
    fn retain(&mut self, keep: impl Fn(&PartialMatch) -> bool) {
        let before = self.0.len();
        self.0.retain(keep);
        if self.0.len() < before {
            (0..self.0.len() / 2).rev().for_each(|index| self.sift_down(index));
        }
    }
    fn sift_down(&mut self, mut index: usize) {
        loop {
            let first_event =
                |index: usize| self.0.get(index).map_or(i64::MAX, PartialMatch::first_event);
            let (left, right) = (2 * index + 1, 2 * index + 2);
            let smaller = if first_event(right) < first_event(left) { right } else { left };
            if first_event(smaller) >= first_event(index) {
                return;
            }
            self.0.swap(index, smaller);
            index = smaller;
        }
    }
}

/// Events of a match, each with its stage. For a partial match that timed out, also the time at
/// which it did.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct MatchResult {
    pub(super) events: Vec<(usize, Value)>,
    pub(super) timed_out: Option<i64>,
}

/// The matches in progress for one key, and the events that they refer to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Matcher {
    /// Always includes one empty match that waits for a first event.
    partial: MatchHeap,
    /// Complete matches that the skip strategy holds back until no earlier partial match remains.
    complete: MatchHeap,
    /// Sorted by event number.
    events: Vec<BufferedEvent>,
}

/// Gives conditions access to the events of one partial match.
#[derive(Debug)]
struct MatchEvents<'a> {
    matcher: &'a Matcher,
    path: &'a [Taken],
}

impl TakenEvents for MatchEvents<'_> {
    fn rows(&self, stage: usize) -> Vec<&[Value]> {
        let taken = self.path.iter().filter(|taken| taken.stage == stage);
        taken.map(|taken| self.matcher.event(taken.event).row.items()).collect()
    }
}

impl Matcher {
    /// Creates a matcher without any events.
    pub(super) fn new(automaton: &Automaton) -> Matcher {
        let empty = PartialMatch { state: automaton.start, path: Vec::new() };
        Matcher {
            partial: MatchHeap([empty].into()),
            complete: MatchHeap::default(),
            events: Vec::new(),
        }
    }

    /// Encodes events, partial matches and complete matches as cell contents. Null if there are no
    /// matches.
    pub(super) fn to_value(&self) -> Value {
        if self.partial.0.len() == 1 && self.complete.0.is_empty() {
            return Value::Null;
        }
        let event = |event: &BufferedEvent| {
            [Value::Int(event.number), Value::Int(event.time), event.row.clone()]
        };
        let events = self.events.iter().flat_map(event).collect();
        let matches = |heap: &MatchHeap| heap.0.iter().map(PartialMatch::to_value).collect();
        let lists: [Vec<Value>; 3] = [events, matches(&self.partial), matches(&self.complete)];
        Value::List(Arc::new(lists.into_iter().map(|list| Value::List(Arc::new(list))).collect()))
    }

    /// Returns the number of events in all partial matches, which can grow exponentially.
    pub(super) fn taken_events(&self) -> usize {
        self.partial.0.iter().map(|partial| partial.path.len()).sum()
    }

    pub(super) fn from_value(value: &Value, automaton: &Automaton) -> Matcher {
        let [events, partial, complete] = value.items() else { return Matcher::new(automaton) };
        let event = |[number, time, row]: &[Value; 3]| BufferedEvent {
            number: number.as_int().unwrap_or(0),
            time: time.as_int().unwrap_or(0),
            row: row.clone(),
        };
        let matches =
            |value: &Value| MatchHeap(value.items().iter().map(PartialMatch::from_value).collect());
        Matcher {
            partial: matches(partial),
            complete: matches(complete),
            events: events.items().as_chunks().0.iter().map(event).collect(),
        }
    }

    fn event(&self, number: i64) -> &BufferedEvent {
        let index = self.events.binary_search_by_key(&number, |event| event.number);
        &self.events[index.expect("events are kept as long as matches hold them")]
    }

    /// Processes an event. Returns the completed matches, and whether a new match has started.
    /// Fails if a condition reads an unknown field or stage, or a value of the wrong type.
    pub(super) fn on_event(
        &mut self,
        plan: &CompiledPattern,
        time: i64,
        row: &Value,
    ) -> Result<(Vec<MatchResult>, bool), ComponentError> {
        let error = OnceCell::new();
        let number = self.events.last().map_or(0, |last| last.number + 1);
        let (mut partial, mut complete, mut started) =
            (MatchHeap::default(), MatchHeap::default(), false);
        for current in &self.partial.0 {
            let taken = MatchEvents { matcher: self, path: &current.path };
            let candidate = Candidate::new(plan, time, row.items(), &taken, &error);
            let holds = |stage: usize, is_until: bool| {
                let stage = &plan.stages[stage];
                let condition =
                    if is_until { stage.until.as_ref() } else { Some(&stage.condition) };
                condition.is_some_and(|condition| condition.holds(&candidate))
            };
            let (mut waiting, mut stopped) = (Vec::new(), false);
            for (state, stage) in plan.automaton.transitions(current.state, &holds) {
                let mut path = current.path.clone();
                path.extend(stage.map(|stage| Taken { stage, event: number }));
                // As in Flink, a match that starts at time 0 or earlier sets no timeout timer.
                started |= current.path.is_empty() && time > 0;
                match plan.automaton.kind(state) {
                    StateKind::Final => complete.push(PartialMatch { state, path }),
                    StateKind::Stop => stopped = true,
                    _ => waiting.push(PartialMatch { state, path }),
                }
            }
            // A stop state discards all successors of this match. The empty match stays, so that
            // any later event can start a match.
            if !stopped {
                waiting.extend(Some(current).filter(|partial| partial.path.is_empty()).cloned());
                waiting.into_iter().for_each(|next| partial.push(next));
            }
        }
        self.events.push(BufferedEvent { number, time, row: row.clone() });
        let results = self.apply_skip_strategy(partial, complete, plan);
        error.into_inner().map_or(Ok((results, started)), Err)
    }

    /// Advances time to `now`; no earlier event will arrive. Returns the matches that complete or
    /// time out as a result.
    pub(super) fn advance_time(&mut self, plan: &CompiledPattern, now: i64) -> Vec<MatchResult> {
        let (mut partial, mut complete, mut expired) =
            (MatchHeap::default(), MatchHeap::default(), Vec::new());
        for current in core::mem::take(&mut self.partial).0 {
            let expired_at = |taken: Option<&Taken>, limit: Option<i64>| {
                let (since, limit) = (self.event(taken?.event).time, limit?);
                // Arithmetic wraps as in Java.
                (now.wrapping_sub(since) >= limit).then(|| since.wrapping_add(limit))
            };
            let step_expiry =
                expired_at(current.path.last(), plan.automaton.step_timeout(current.state));
            // A pending match ends with an absence, so the expiry completes it. Other matches time
            // out.
            match step_expiry.or_else(|| expired_at(current.path.first(), plan.automaton.within)) {
                None => partial.push(current),
                Some(_) if plan.automaton.kind(current.state) == StateKind::Pending => {
                    complete.push(current);
                }
                timed_out => expired.push(MatchResult { timed_out, ..self.match_result(&current) }),
            }
        }
        let mut results = self.apply_skip_strategy(partial, complete, plan);
        results.extend(expired);
        results
    }

    fn match_result(&self, matched: &PartialMatch) -> MatchResult {
        let events =
            matched.path.iter().map(|taken| (taken.stage, self.event(taken.event).row.clone()));
        MatchResult { events: events.collect(), timed_out: None }
    }

    /// Returns the complete matches that the skip strategy lets through, stores the remaining
    /// matches, and drops unreferenced events.
    fn apply_skip_strategy(
        &mut self,
        mut partial: MatchHeap,
        complete: MatchHeap,
        plan: &CompiledPattern,
    ) -> Vec<MatchResult> {
        complete.0.into_iter().for_each(|matched| self.complete.push(matched));
        let mut results = Vec::new();
        while let Some(first) = self.complete.first() {
            let has_earlier =
                partial.first().is_some_and(|other| other.first_event() < first.first_event());
            if has_earlier && plan.skip != Skip::None {
                break;
            }
            let Some(matched) = self.complete.pop() else { break };
            // Matches that begin before this event are dropped.
            let mut path = matched.path.iter();
            let name_of = |taken: &Taken| &plan.stages[taken.stage].name;
            let skip_to = match &plan.skip {
                Skip::None => None,
                Skip::ToNext => Some(matched.first_event() + 1),
                Skip::PastLast => path.last().map(|taken| taken.event + 1),
                Skip::ToFirst(name) => {
                    path.find(|step| name_of(step) == name).map(|step| step.event)
                }
                Skip::ToLast(name) => {
                    path.rfind(|step| name_of(step) == name).map(|step| step.event)
                }
            };
            let survives =
                |other: &PartialMatch| skip_to.is_none_or(|until| other.first_event() >= until);
            partial.retain(survives);
            self.complete.retain(survives);
            results.push(self.match_result(&matched));
        }
        self.partial = partial;
        let remaining = || self.partial.0.iter().chain(&self.complete.0);
        let is_referenced = |event: &BufferedEvent| {
            remaining().any(|partial| partial.path.iter().any(|step| step.event == event.number))
        };
        self.events.retain(is_referenced);
        results
    }
}
