//! Links the tuples that a bolt stores under one key to the results that it emits later.
//!
//! The links are exact if the bolt names the timers that a tuple feeds, as windows do. A result of
//! a join is linked to the tuples of each input that share the most values with it. Any other
//! result counts as coming from all tuples that have changed the state since it was last empty.
//!
//! Steps, the actions of tasks, are referred to by their indices in the trace. A tuple feeds a
//! timer if it contributes to the result that the timer emits.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use stormglass_api::ids::{ComponentId, StreamId};
use stormglass_api::time::{END, TimeDomain};
use stormglass_api::value::Value;
use stormglass_cluster::observation::step::{StepKind, TaskStep};
use stormglass_scenarios::trace::difference::shown_values;
use stormglass_scenarios::trace::{MAX_LATER_RESULTS, StepOutline, Trace, is_join};

/// Maximum number of later matches that a tuple in a join is followed to.
const MAX_LATER_MATCHES: usize = 50;
/// Maximum number of steps that are searched for the tuples or results of one step.
const MAX_SEARCHED: usize = 1_000;

/// The steps of a component for one key, as indices in the trace.
#[derive(Debug, Default)]
pub(super) struct KeyHistory {
    pub(super) steps: Vec<usize>,
    /// Built on first use, because most keys are never followed.
    times: OnceCell<StepsByTime>,
}

#[derive(Debug)]
struct StepsByTime {
    /// Time and step of each event-time timer that had an effect.
    timers: BTreeSet<(i64, usize)>,
    /// For each tuple that names its timers: the time of the first timer, the step, and the time
    /// of the last timer. Sorted.
    feeders: Vec<(i64, usize, i64)>,
    /// The longest time from the first to the last timer of a tuple.
    max_span: i64,
}

/// Whether a cell of `state` has a value. For a step with a key, only keyed cells count.
fn has_state(trace: &Trace, step: &TaskStep, state: &[Value]) -> bool {
    let keyed = trace.topology.component_of(step.task).cells.len();
    let cells = if step.key.is_some() { keyed } else { state.len() };
    state.iter().take(cells).any(|value| *value != Value::Null)
}

/// Returns the steps at the first [`MAX_SEARCHED`] indices, each with its index.
fn look_up<'a>(
    trace: &'a Trace,
    indices: impl Iterator<Item = &'a usize>,
) -> impl Iterator<Item = (usize, &'a TaskStep)> {
    indices
        .take(MAX_SEARCHED)
        .filter_map(|step_index| Some((*step_index, trace.step(*step_index)?)))
}

fn input_of(trace: &Trace, step: &TaskStep) -> Option<(ComponentId, StreamId)> {
    let StepKind::Tuple { from, stream, .. } = step.kind else { return None };
    Some((trace.topology.component_of(from).id, stream))
}

/// Returns the number of values of one step's tuple that the tuple of another step has, too.
fn shared_values(trace: &Trace, steps: [usize; 2]) -> usize {
    let [first, mut second] = steps.map(|at| match trace.step(at).map(|step| &step.kind) {
        Some(StepKind::Tuple { from, values, .. }) => {
            shown_values(&trace.topology, trace.topology.component_of(*from), values)
        }
        _ => Vec::new(),
    });
    // The first value in SQL is the kind of the change.
    let values = first.iter().skip(trace.topology.is_sql().into());
    let mut shared = 0;
    for value in values.filter(|value| **value != Value::Null) {
        if let Some(at) = second.iter().position(|other| other == value) {
            second.swap_remove(at);
            shared += 1;
        }
    }
    shared
}

impl KeyHistory {
    fn times(&self, trace: &Trace) -> &StepsByTime {
        self.times.get_or_init(|| {
            let (mut timers, mut feeders) = (Vec::new(), Vec::new());
            for (index, step) in self.steps.iter().filter_map(|at| Some((*at, trace.traced(*at)?)))
            {
                match step.outline {
                    StepOutline::Feeder(first, last) => feeders.push((first, index, last)),
                    StepOutline::Timer(TimeDomain::Event, at)
                        if step.emits || step.changes_state =>
                    {
                        timers.push((at, index));
                    }
                    _ => {}
                }
            }
            feeders.sort();
            let spans = feeders.iter().map(|&(first, _, last)| i64::saturating_sub(last, first));
            let max_span = spans.max().unwrap_or(0);
            StepsByTime { timers: BTreeSet::from_iter(timers), feeders, max_span }
        })
    }

    /// Returns the later steps whose results can include the tuple of a step.
    pub(super) fn results_of(&self, trace: &Trace, index: usize) -> Vec<usize> {
        let Some(step) = trace.step(index) else { return Vec::new() };
        let Some(input) = input_of(trace, step) else { return Vec::new() };
        if let Some(times) = &step.feeds {
            return self.timers_fed(trace, times, index);
        }
        let is_join = is_join(trace, step);
        if !step.changes_state() || !is_join && !step.emitted.is_empty() {
            return Vec::new();
        }
        let later = &self.steps[self.steps.partition_point(|step_index| *step_index <= index)..];
        let mut results = Vec::new();
        for (step_index, later_step) in look_up(trace, later.iter()) {
            if !has_state(trace, later_step, &later_step.before) {
                break;
            }
            let has_result =
                !later_step.emitted.is_empty() || !has_state(trace, later_step, &later_step.after);
            // A join matches a tuple only with those of the other inputs.
            if has_result && !(is_join && input_of(trace, later_step) == Some(input)) {
                results.push(step_index);
            }
            if results.len() == if is_join { MAX_LATER_MATCHES } else { MAX_LATER_RESULTS } {
                break;
            }
        }
        results
    }

    /// Returns the steps after `index` in which timers of these times fire. A range without an end
    /// stands for its first timer.
    fn timers_fed(&self, trace: &Trace, times: &RangeInclusive<i64>, index: usize) -> Vec<usize> {
        let later = self
            .times(trace)
            .timers
            .range((*times.start(), 0)..)
            .filter(|(_, step_index)| *step_index > index);
        let last = match *times.end() {
            END => later.clone().next().map_or(END, |(time, _)| *time),
            end => end,
        };
        later.take_while(|(time, _)| *time <= last).map(|(_, step_index)| *step_index).collect()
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
            (StepKind::Timer { domain: TimeDomain::Event, at }, _)
                if !self.times(trace).feeders.is_empty() =>
            {
                return self.feeders_of(trace, *at, index, limit);
            }
            // A late tuple fires its window again.
            (_, Some(times)) if !step.emitted.is_empty() => {
                return self.feeders_of(trace, *times.start(), index, limit);
            }
            (_, Some(_)) => return Vec::new(),
            _ => {}
        }
        // Go back to the step that found the state empty.
        let earlier = &self.steps[..self.steps.partition_point(|at| *at < index)];
        let mut stored = Vec::new();
        for (at, earlier_step) in look_up(trace, earlier.iter().rev()) {
            if let Some(input) = input_of(trace, earlier_step)
                && earlier_step.changes_state()
            {
                stored.push((at, input));
            }
            if !has_state(trace, earlier_step, &earlier_step.before) {
                break;
            }
        }
        let Some(result) = result.filter(|_| is_join(trace, step)) else {
            return stored.iter().take(limit).map(|(at, _)| *at).collect();
        };
        // Of each other input, take the tuples that share the most values with the result.
        stored.retain(|(_, input)| Some(*input) != input_of(trace, step));
        let score = |(at, input)| (shared_values(trace, [at, result]), at, input);
        let mut scored = Vec::from_iter(stored.into_iter().map(score));
        scored.sort();
        // The map keeps the last score of each input, which is the highest.
        let best = BTreeMap::from_iter(scored.iter().map(|(score, _, input)| (*input, *score)));
        scored.retain(|(score, _, input)| best[input] == *score);
        scored.iter().rev().take(limit).map(|(_, at, _)| *at).collect()
    }

    /// Returns at most `limit` steps before `index` whose tuples feed the timer of `time`.
    fn feeders_of(&self, trace: &Trace, time: i64, index: usize, limit: usize) -> Vec<usize> {
        let StepsByTime { timers, feeders, max_span } = self.times(trace);
        let previous_timer = timers.range(..(time, 0)).next_back().map(|(time, _)| *time);
        // A range without an end feeds only the first timer after its start. Any other range that
        // includes `time` starts at most `max_span` before it.
        let is_in_reach = |(first, _, last): &&(i64, usize, i64)| {
            if *last == END {
                Some(*first) > previous_timer
            } else {
                time.saturating_sub(*first) <= *max_span
            }
        };
        let started = &feeders[..feeders.partition_point(|(first, ..)| *first <= time)];
        let earlier = started.iter().rev().filter(|(_, step_index, _)| *step_index < index);
        // The last timers are not sorted: a late tuple feeds fewer windows than its neighbours.
        let feeding = earlier.take_while(is_in_reach).filter(|(.., last)| *last >= time);
        feeding.take(limit).map(|(_, step_index, _)| *step_index).collect()
    }
}
