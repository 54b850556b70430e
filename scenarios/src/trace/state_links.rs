//! Links the tuples that a bolt stores under one key to the results that it emits later.
//!
//! The links are exact if the bolt names the timers that a tuple feeds, as windows do. A result of
//! a join is linked to the tuples of each input that share the most values with it. Any other
//! result counts as coming from all tuples that have changed the state since it was last empty.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::ids::{ComponentId, StreamId};
use stormglass_api::time::{END, TimeDomain};
use stormglass_api::value::Value;
use stormglass_engine::observation::step::{StepKind, TaskStep};

use super::Trace;
use super::difference::shown_values;

/// Maximum number of later results that a stored tuple is followed to, unless it is in a join.
pub(super) const MAX_LATER_RESULTS: usize = 3;
/// Maximum number of later matches that a tuple in a join is followed to.
const MAX_LATER_MATCHES: usize = 50;
/// Maximum number of steps that are searched for the tuples or results of one step.
const MAX_SEARCHED: usize = 1_000;

/// The steps of a component for one key, as indices in the trace.
#[derive(Debug, Default)]
pub(super) struct KeyHistory {
    pub(super) steps: Vec<usize>,
    /// The event-time timers that had an effect, with their times.
    timers: BTreeSet<(i64, usize)>,
    /// The tuples that name their timers, with the time of the first.
    feeders: BTreeSet<(i64, usize)>,
}

fn has_state(trace: &Trace, step: &TaskStep, state: &[Value]) -> bool {
    let keyed = trace.topology.component_of(step.task).cells.len();
    state
        .iter()
        .take(if step.key.is_some() { keyed } else { state.len() })
        .any(|value| *value != Value::Null)
}

fn input_of(trace: &Trace, step: &TaskStep) -> Option<(ComponentId, StreamId)> {
    let StepKind::Tuple { from, stream, .. } = step.kind else { return None };
    Some((trace.topology.component_of(from).id, stream))
}

/// Whether a bolt keeps the tuples of several inputs apart, unlike an aggregate over a union.
pub(super) fn is_join(trace: &Trace, step: &TaskStep) -> bool {
    let bolt = trace.topology.component_of(step.task);
    let cells = bolt.cells.iter().filter(|cell| Some(cell.slot) != bolt.timing.timer_slot);
    cells.count() > 1 && bolt.inputs.iter().filter(|input| !input.key.is_empty()).count() > 1
}

/// Returns the number of values of one step's tuple that the tuple of another step has, too.
fn shared_values(trace: &Trace, steps: [usize; 2]) -> usize {
    let [first, mut rest] = steps.map(|at| match trace.step(at).map(|step| &step.kind) {
        Some(StepKind::Tuple { from, values, .. }) => {
            shown_values(&trace.topology, trace.topology.component_of(*from), values)
        }
        _ => Vec::new(),
    });
    // The first value in SQL is the kind of the change.
    let own =
        first.iter().skip(trace.topology.is_sql().into()).filter(|value| **value != Value::Null);
    own.filter(|value| {
        rest.iter().position(|other| other == *value).map(|at| rest.swap_remove(at)).is_some()
    })
    .count()
}

impl KeyHistory {
    pub(super) fn push(&mut self, index: usize, step: &TaskStep) {
        self.steps.push(index);
        self.feeders.extend(step.feeds.as_ref().map(|times| (*times.start(), index)));
        if let StepKind::Timer { domain: TimeDomain::Event, at } = step.kind
            && (!step.emitted.is_empty() || step.changes_state())
        {
            self.timers.insert((at, index));
        }
    }

    /// Returns the later steps whose results can include the tuple of a step.
    pub(super) fn results_of(&self, trace: &Trace, index: usize) -> Vec<usize> {
        let Some(step) = trace.step(index).filter(|step| input_of(trace, step).is_some()) else {
            return Vec::new();
        };
        if let Some(times) = &step.feeds {
            let later = self.timers.range((*times.start(), 0)..).filter(|timer| timer.1 > index);
            let last = if *times.end() == END {
                later.clone().next().map_or(END, |timer| timer.0)
            } else {
                *times.end()
            };
            return later.take_while(|timer| timer.0 <= last).map(|timer| timer.1).collect();
        }
        let limit = match is_join(trace, step) {
            _ if !step.changes_state() => 0,
            true => MAX_LATER_MATCHES,
            false => MAX_LATER_RESULTS * usize::from(step.emitted.is_empty()),
        };
        let later =
            self.steps[self.steps.partition_point(|at| *at <= index)..].iter().take(MAX_SEARCHED);
        let later = later
            .filter_map(|at| Some((*at, trace.step(*at)?)))
            .take_while(|(_, other)| has_state(trace, other, &other.before));
        let results = later.filter(|(_, other)| {
            !other.emitted.is_empty() || !has_state(trace, other, &other.after)
        });
        results
            .filter(|(_, other)| {
                !is_join(trace, step) || input_of(trace, other) != input_of(trace, step)
            })
            .take(limit)
            .map(|entry| entry.0)
            .collect()
    }

    /// Whether the tuple of the step `stored` is in `result`, which executes a tuple of the later
    /// step `index`.
    pub(super) fn is_in(&self, trace: &Trace, stored: usize, index: usize, result: usize) -> bool {
        !trace.step(stored).is_some_and(|step| step.feeds.is_none() && is_join(trace, step))
            || self.tuples_behind(trace, index, Some(result), MAX_SEARCHED).contains(&stored)
    }

    /// Returns at most `limit` earlier steps whose tuples a step has used, latest first. `result`
    /// is the step that executes the emitted tuple in question.
    pub(super) fn tuples_behind(
        &self,
        trace: &Trace,
        index: usize,
        result: Option<usize>,
        limit: usize,
    ) -> Vec<usize> {
        // A timer has left the state when it fires, and may have been all of it.
        let uses_state = |step: &&TaskStep| {
            has_state(trace, step, &step.before)
                || matches!(step.kind, StepKind::Timer { .. }) && step.held.is_empty()
        };
        let Some(step) = trace.step(index).filter(uses_state) else {
            return Vec::new();
        };
        match (&step.kind, &step.feeds) {
            (StepKind::Timer { domain: TimeDomain::Event, at }, _) if !self.feeders.is_empty() => {
                return self.feeders_of(trace, *at, index, limit);
            }
            // A late tuple fires its window again.
            (_, Some(times)) if !step.emitted.is_empty() => {
                return self.feeders_of(trace, *times.start(), index, limit);
            }
            (_, Some(_)) => return Vec::new(),
            _ => {}
        }
        let earlier = self.steps[..self.steps.partition_point(|at| *at < index)].iter().rev();
        let mut is_alive = true;
        let earlier = earlier.take(MAX_SEARCHED).filter_map(|at| Some((*at, trace.step(*at)?)));
        let earlier = earlier.take_while(|(_, other)| {
            std::mem::replace(&mut is_alive, has_state(trace, other, &other.before))
        });
        let stored = earlier
            .filter(|(_, other)| other.changes_state())
            .filter_map(|(at, other)| Some((at, input_of(trace, other)?)));
        let Some(result) = result.filter(|_| is_join(trace, step)) else {
            return stored.take(limit).map(|entry| entry.0).collect();
        };
        let others = stored.filter(|entry| Some(entry.1) != input_of(trace, step));
        let mut scored = Vec::from_iter(
            others.map(|(at, input)| (shared_values(trace, [at, result]), at, input)),
        );
        scored.sort();
        let best = BTreeMap::from_iter(scored.iter().map(|(score, _, input)| (*input, *score)));
        scored
            .iter()
            .rev()
            .filter(|(score, _, input)| best[input] == *score)
            .take(limit)
            .map(|entry| entry.1)
            .collect()
    }

    fn feeders_of(&self, trace: &Trace, time: i64, index: usize, limit: usize) -> Vec<usize> {
        let previous = self.timers.range(..(time, 0)).next_back().map(|timer| timer.0);
        let reaches = |(first, at): &&(i64, usize)| match trace
            .step(*at)
            .and_then(|step| step.feeds.as_ref())
            .map(|times| *times.end())
        {
            Some(END) => Some(*first) > previous,
            last => last >= Some(time),
        };
        let feeders =
            self.feeders.range(..=(time, usize::MAX)).rev().filter(|feeder| feeder.1 < index);
        feeders.take_while(reaches).take(limit).map(|feeder| feeder.1).collect()
    }
}
