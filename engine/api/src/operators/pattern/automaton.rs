//! Nondeterministic finite automaton (NFA) of a pattern.
//!
//! The automaton is built from the last stage to the first, as by Flink 1.20's `NFACompiler`. Two
//! surprising rules also come from Flink: a greedy loop prevents the next stage from taking an
//! event that the loop could take, and an event that a `not_followed_by` forbids discards all
//! partial matches waiting between the adjacent stages.
//!
//! A *stage* is one step of the pattern. A *positive* stage adds events to the match; a *negation*
//! (`not_next`, `not_followed_by`) forbids them. States and stages are identified by their indexes.

use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;

use super::{Contiguity, PatternStage};

/// Kind of an automaton state (Flink's `State.StateType`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum StateKind {
    /// The partial match waits for events.
    Normal,
    /// The match is complete.
    Final,
    /// The match completes when its time limit expires.
    Pending,
    /// The partial match is discarded.
    Stop,
}

/// Effect of an edge on the event (Flink's `StateTransitionAction`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Action {
    /// Adds the event to the match.
    Take,
    /// Skips the event; the match keeps waiting.
    Ignore,
    /// Tries the edges of the target state too, without consuming the event.
    Proceed,
}

/// Condition that an event must satisfy to follow an edge.
#[derive(Clone, Debug)]
enum Guard {
    Any,
    /// The event satisfies the condition of this stage.
    Matches(usize),
    /// The event satisfies the `until` condition of this stage.
    Until(usize),
    Not(Box<Guard>),
    And(Box<(Guard, Guard)>),
}

impl Guard {
    fn not(self) -> Guard {
        Guard::Not(Box::new(self))
    }
    fn and(self, other: Guard) -> Guard {
        Guard::And(Box::new((self, other)))
    }
    /// Evaluates the guard. `holds(stage, false)` tests the stage's condition on the event, and
    /// `holds(stage, true)` its `until` condition.
    fn evaluate(&self, holds: &dyn Fn(usize, bool) -> bool) -> bool {
        match self {
            Guard::Any => true,
            Guard::Matches(stage) => holds(*stage, false),
            Guard::Until(stage) => holds(*stage, true),
            Guard::Not(guard) => !guard.evaluate(holds),
            Guard::And(both) => both.0.evaluate(holds) && both.1.evaluate(holds),
        }
    }
}

#[derive(Clone, Debug)]
struct Edge {
    action: Action,
    to: usize,
    guard: Guard,
}

#[derive(Clone, Debug)]
struct State {
    kind: StateKind,
    stage: usize,
    /// Maximum time that a partial match waits here after its last event, in milliseconds.
    step_timeout: Option<i64>,
    edges: Vec<Edge>,
}

#[derive(Clone, Debug)]
pub(super) struct Automaton {
    states: Vec<State>,
    /// Start state of every match.
    pub(super) start: usize,
    /// A match must complete in less than this many milliseconds after its first event.
    pub(super) within: Option<i64>,
}

impl Automaton {
    pub(super) fn new(stages: &[PatternStage]) -> Automaton {
        let stop_states = vec![None; stages.len()];
        let mut builder = Builder { stages, states: Vec::new(), stop_states, until_copy: None };
        let last = stages.len() - 1;
        let mut next = builder.add_state(StateKind::Final, last, false);
        let within = stages.iter().filter_map(|stage| stage.within).min();
        for index in (0..=last).rev() {
            next = match stages[index].contiguity {
                Contiguity::NotNext => builder.add_not_next(index, next),
                Contiguity::NotFollowedBy if index == last => builder.add_not_followed_by(index),
                // In the middle of a pattern, this negation only adds stop edges to the states of
                // adjacent stages.
                Contiguity::NotFollowedBy => next,
                _ => builder.add_positive_stage(index, next),
            };
        }
        Automaton { states: builder.states, start: next, within }
    }

    pub(super) fn kind(&self, state: usize) -> StateKind {
        self.states[state].kind
    }

    pub(super) fn step_timeout(&self, state: usize) -> Option<i64> {
        self.states[state].step_timeout
    }

    /// Returns the transitions from a state for an event, in order: the next state, and the stage
    /// that takes the event, if any. `holds` is as in `Guard::evaluate`.
    pub(super) fn transitions(
        &self,
        from: usize,
        holds: &dyn Fn(usize, bool) -> bool,
    ) -> Vec<(usize, Option<usize>)> {
        let (mut stack, mut successors) = (vec![from], Vec::new());
        while let Some(state) = stack.pop() {
            for edge in self.states[state].edges.iter().filter(|edge| edge.guard.evaluate(holds)) {
                match edge.action {
                    Action::Proceed => stack.push(edge.to),
                    // The matcher always keeps one empty match in the start state.
                    Action::Ignore if from == self.start => {}
                    Action::Ignore => successors.push((edge.to, None)),
                    Action::Take => {
                        successors.push((edge.to, Some(self.states[state].stage)));
                        let final_state = self.reachable_final_state(edge.to, holds);
                        successors
                            .extend(final_state.map(|end| (end, Some(self.states[state].stage))));
                    }
                }
            }
        }
        successors
    }

    /// Returns the final state if it is reachable from `from` without another event.
    fn reachable_final_state(
        &self,
        from: usize,
        holds: &dyn Fn(usize, bool) -> bool,
    ) -> Option<usize> {
        let mut stack = vec![from];
        while let Some(state) = stack.pop() {
            let edges = self.states[state].edges.iter();
            for edge in edges.filter(|edge| edge.action == Action::Proceed) {
                if edge.guard.evaluate(holds) {
                    if self.states[edge.to].kind == StateKind::Final {
                        return Some(edge.to);
                    }
                    stack.push(edge.to);
                }
            }
        }
        None
    }
}

/// Builds the states. In its methods `index` is the index of a stage, and `next` the state after
/// it.
struct Builder<'a> {
    stages: &'a [PatternStage],
    states: Vec<State>,
    /// Stop state of each negated stage, created on first use.
    stop_states: Vec<Option<usize>>,
    /// State after the most recent greedy loop with `until`, and a copy of it without the greedy
    /// guards, for the event that ends the loop.
    until_copy: Option<(usize, usize)>,
}

impl Builder<'_> {
    /// Adds a state. With `limited`, the state obeys the stage's `within_step`.
    fn add_state(&mut self, kind: StateKind, stage: usize, limited: bool) -> usize {
        // As in Flink, a loop has no step timeout.
        let definition = &self.stages[stage];
        let step_timeout = definition.within_step.filter(|_| limited && definition.times.is_none());
        self.states.push(State { kind, stage, step_timeout, edges: Vec::new() });
        self.states.len() - 1
    }

    fn add_edge(&mut self, from: usize, action: Action, to: usize, guard: Guard) {
        self.states[from].edges.push(Edge { action, to, guard });
    }

    /// Adds an edge from `from` to the stop state, for events that the negated `stage` forbids.
    fn add_stop_edge(&mut self, from: usize, stage: usize) {
        let stop_state = match self.stop_states[stage] {
            Some(state) => state,
            None => {
                let state = self.add_state(StateKind::Stop, stage, false);
                self.add_edge(state, Action::Take, state, Guard::Matches(stage));
                self.stop_states[stage] = Some(state);
                state
            }
        };
        self.add_edge(from, Action::Proceed, stop_state, Guard::Matches(stage));
    }

    /// Returns the `not_followed_by` stages between stage `index` and the previous mandatory stage.
    fn negations_before(&self, index: usize) -> Vec<usize> {
        let is_negation = |stage: &PatternStage| stage.contiguity == Contiguity::NotFollowedBy;
        let is_skippable =
            |index: &usize| self.stages[*index].optional || is_negation(&self.stages[*index]);
        let preceding = (0..index).rev().take_while(is_skippable);
        preceding.filter(|index| is_negation(&self.stages[*index])).collect()
    }

    /// Adds a stop edge to `state` for each negation that `negations_before` returns.
    fn add_stops_before(&mut self, state: usize, index: usize) {
        self.negations_before(index)
            .into_iter()
            .for_each(|negation| self.add_stop_edge(state, negation));
    }

    /// Adds a stop edge to a loop state if the next stage is a `not_followed_by`.
    fn add_stop_after(&mut self, state: usize, index: usize) {
        let following = self.stages.get(index + 1).map(|stage| stage.contiguity);
        if following == Some(Contiguity::NotFollowedBy) {
            self.add_stop_edge(state, index + 1);
        }
    }

    /// Adds the state of a `not_next` stage, which lets a match continue only if the next event
    /// does not match the stage.
    fn add_not_next(&mut self, index: usize, next: usize) -> usize {
        let state = self.add_state(StateKind::Normal, index, true);
        let allowed = Guard::Matches(index).not();
        match self.states[next].kind {
            StateKind::Final => self.add_edge(state, Action::Ignore, next, allowed),
            _ => self.add_edge(state, Action::Proceed, next, allowed),
        }
        self.add_stop_edge(state, index);
        state
    }

    /// Adds the state of a final `not_followed_by` stage, in which a match waits for its time
    /// limit.
    fn add_not_followed_by(&mut self, index: usize) -> usize {
        let state = self.add_state(StateKind::Pending, index, true);
        self.add_stop_edge(state, index);
        self.add_edge(state, Action::Ignore, state, Guard::Matches(index).not());
        state
    }

    /// Adds the states of a stage that takes events. Returns the entry state.
    fn add_positive_stage(&mut self, index: usize, next: usize) -> usize {
        let stage = &self.stages[index];
        let with_until = |guard: Guard| match stage.until {
            Some(_) => Guard::Until(index).not().and(guard),
            None => guard,
        };
        let take = with_until(Guard::Matches(index));
        // The guard for events that may be skipped; strict contiguity skips none.
        let ignore = |contiguity| match contiguity {
            Contiguity::FollowedBy => Some(Guard::Matches(index).not()),
            Contiguity::FollowedByAny => Some(Guard::Any),
            _ => None,
        };
        let ignore_before = ignore(stage.contiguity);
        let Some((min, max)) = stage.times else {
            let state = self.add_singleton(
                index,
                next,
                next,
                Guard::Matches(index),
                ignore_before,
                stage.optional,
            );
            self.add_stops_before(state, index);
            return state;
        };
        let ignore_between = ignore(stage.inner_contiguity).map(with_until);
        // Build the repetitions backwards: a loop or the optional ones, then the mandatory ones,
        // then the first.
        let mut last = next;
        if max.is_none() {
            let exit = self.without_negations(index, next);
            last = self.add_loop(index, exit, take.clone(), ignore_between.clone());
        } else if stage.greedy && max != Some(min) {
            self.exclude_greedy(next, &take);
        }
        for _ in min..max.unwrap_or(min) {
            last =
                self.add_singleton(index, last, next, take.clone(), ignore_between.clone(), true);
            self.add_stop_after(last, index);
        }
        for _ in 1..min {
            last =
                self.add_singleton(index, last, next, take.clone(), ignore_between.clone(), false);
            self.add_stop_after(last, index);
        }
        let state = self.add_singleton(index, last, next, take, ignore_before, stage.optional);
        self.add_stops_before(state, index);
        state
    }

    /// Adds a state that takes one event and moves to `after`. If `optional`, the state also
    /// proceeds to `skip_to` without an event.
    fn add_singleton(
        &mut self,
        index: usize,
        after: usize,
        skip_to: usize,
        take: Guard,
        ignore: Option<Guard>,
        optional: bool,
    ) -> usize {
        let state = self.add_state(StateKind::Normal, index, true);
        let after = self.without_negations(index, after);
        self.add_edge(state, Action::Take, after, take.clone());
        if optional {
            self.add_proceed_edges(state, index, skip_to);
        }
        if let Some(ignore) = ignore {
            let mut ignore_state = state;
            if optional {
                // A match that waits for this stage can no longer skip it.
                ignore_state = self.add_state(StateKind::Normal, index, false);
                self.add_edge(ignore_state, Action::Take, after, take);
                self.add_edge(ignore_state, Action::Ignore, ignore_state, ignore.clone());
                self.add_stops_before(ignore_state, index);
            }
            self.add_edge(state, Action::Ignore, ignore_state, ignore);
        }
        state
    }

    /// Adds a state that takes any number of events.
    fn add_loop(&mut self, index: usize, next: usize, take: Guard, ignore: Option<Guard>) -> usize {
        let state = self.add_state(StateKind::Normal, index, true);
        if self.stages[index].greedy && self.stages[index].until.is_some() {
            self.until_copy = Some((next, self.copy_state(next)));
        }
        self.add_proceed_edges(state, index, next);
        if self.stages[index].greedy {
            self.exclude_greedy(next, &Guard::Matches(index));
        }
        self.add_edge(state, Action::Take, state, take.clone());
        self.add_stop_after(state, index);
        if let Some(ignore) = ignore {
            let ignore_state = self.add_state(StateKind::Normal, index, false);
            self.add_edge(ignore_state, Action::Take, state, take);
            self.add_edge(ignore_state, Action::Ignore, ignore_state, ignore.clone());
            self.add_edge(state, Action::Ignore, ignore_state, ignore);
            self.add_stop_after(ignore_state, index);
        }
        state
    }

    /// Adds the edges that leave stage `index` without consuming an event. The event that ends a
    /// greedy loop is offered to the next stage even if the loop could take it.
    fn add_proceed_edges(&mut self, state: usize, index: usize, next: usize) {
        match self.until_copy.filter(|(target, _)| *target == next && self.stages[index].greedy) {
            Some((_, copy)) => {
                self.add_edge(state, Action::Proceed, copy, Guard::Until(index));
                self.add_edge(state, Action::Proceed, next, Guard::Until(index).not());
            }
            None => self.add_edge(state, Action::Proceed, next, Guard::Any),
        }
    }

    /// Restricts all edges of a state to events that the preceding greedy stage cannot `take`.
    fn exclude_greedy(&mut self, state: usize, take: &Guard) {
        for edge in &mut self.states[state].edges {
            let guard = core::mem::replace(&mut edge.guard, Guard::Any);
            edge.guard = guard.and(take.clone().not());
        }
    }

    /// Copies a state with its edges; self-loops lead to the copy.
    fn copy_state(&mut self, original: usize) -> usize {
        let (kind, stage) = (self.states[original].kind, self.states[original].stage);
        let copy = self.add_state(kind, stage, false);
        let mut edges = self.states[original].edges.clone();
        edges.iter_mut().filter(|edge| edge.to == original).for_each(|edge| edge.to = copy);
        self.states[copy].edges = edges;
        copy
    }

    /// Returns the state to enter after optional stage `index` has taken an event: `next`, or a
    /// copy without the stop edges of the negations before that stage.
    fn without_negations(&mut self, index: usize, next: usize) -> usize {
        let negations = self.negations_before(index);
        if negations.is_empty() || !self.stages[index].optional {
            return next;
        }
        let copy = self.copy_state(next);
        let stop_states: Vec<usize> =
            negations.iter().filter_map(|negation| self.stop_states[*negation]).collect();
        let mut edges = core::mem::take(&mut self.states[copy].edges);
        edges.retain(|edge| edge.action != Action::Proceed || !stop_states.contains(&edge.to));
        for edge in edges.iter_mut().filter(|edge| edge.action == Action::Proceed) {
            if self.states[edge.to].kind != StateKind::Stop {
                edge.to = self.without_negations(index, edge.to);
            }
        }
        self.states[copy].edges = edges;
        copy
    }
}
