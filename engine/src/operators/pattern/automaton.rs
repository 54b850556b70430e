//! The automaton of a pattern: states with edges that an event may take.
//!
//! It is built from the last stage to the first. Where a rule may surprise, it is Flink's: a
//! greedy loop keeps what follows it from taking an event that the loop could take; an event that
//! a `not_followed_by` forbids ends all that wait between its neighbours.

use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;

use super::{Contiguity, Stage};

/// What a state means for a partial match that has reached it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    /// It waits for events.
    Waits,
    /// It is complete.
    Complete,
    /// It is complete when its time is over.
    CompleteInTime,
    /// It cannot become a match any more.
    Broken,
}

/// What becomes of an event on an edge.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Action {
    /// It becomes a part of the match.
    Take,
    /// The match waits on.
    Ignore,
    /// The edges of the next state are tried, too.
    Proceed,
}

/// What an event must be for an edge.
#[derive(Clone, Debug)]
enum Guard {
    Any,
    /// It fits a stage.
    Fits(usize),
    /// It ends the loop of a stage.
    Ends(usize),
    Not(Box<Guard>),
    Both(Box<(Guard, Guard)>),
}

impl Guard {
    fn not(self) -> Guard {
        Guard::Not(Box::new(self))
    }
    fn and(self, other: Guard) -> Guard {
        Guard::Both(Box::new((self, other)))
    }
    /// `holds` tests the event for a stage: whether it fits, or with `true` whether it ends it.
    fn allows(&self, holds: &dyn Fn(usize, bool) -> bool) -> bool {
        match self {
            Guard::Any => true,
            Guard::Fits(stage) => holds(*stage, false),
            Guard::Ends(stage) => holds(*stage, true),
            Guard::Not(guard) => !guard.allows(holds),
            Guard::Both(both) => both.0.allows(holds) && both.1.allows(holds),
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
    kind: Kind,
    stage: usize,
    /// A partial match waits here for this time at most after its last event.
    limit: Option<i64>,
    edges: Vec<Edge>,
}

/// The automaton of a pattern.
#[derive(Clone, Debug)]
pub(super) struct Automaton {
    states: Vec<State>,
    /// Where every match begins.
    pub(super) start: usize,
    /// A match must be complete in less than this time after its first event.
    pub(super) within: Option<i64>,
}

impl Automaton {
    pub(super) fn new(stages: &[Stage]) -> Automaton {
        let broken = vec![None; stages.len()];
        let mut builder = Builder { stages, states: Vec::new(), broken, unguarded: None };
        let last = stages.len() - 1;
        let mut next = builder.state(Kind::Complete, last, false);
        let mut within = stages[last].within;
        for at in (0..=last).rev() {
            within = within.into_iter().chain(stages[at].within).min();
            next = match stages[at].contiguity {
                Contiguity::NotNext => builder.not_next(at, next),
                Contiguity::NotFollowedBy => {
                    let ends = builder.states[next].kind == Kind::Complete;
                    let limited = within.is_some() || stages[at].within_step.is_some();
                    if ends && limited { builder.not_followed_by(at) } else { next }
                }
                _ => builder.positive(at, next),
            };
        }
        Automaton { states: builder.states, start: next, within }
    }

    pub(super) fn kind(&self, state: usize) -> Kind {
        self.states[state].kind
    }

    pub(super) fn limit(&self, state: usize) -> Option<i64> {
        self.states[state].limit
    }

    /// Where a partial match can go with an event, in order: the next state, and the stage that
    /// takes the event, if one does.
    pub(super) fn next(
        &self,
        from: usize,
        holds: &dyn Fn(usize, bool) -> bool,
    ) -> Vec<(usize, Option<usize>)> {
        let (mut open, mut next) = (vec![from], Vec::new());
        while let Some(at) = open.pop() {
            for edge in self.states[at].edges.iter().filter(|edge| edge.guard.allows(holds)) {
                match edge.action {
                    Action::Proceed => open.push(edge.to),
                    Action::Ignore if from == self.start => {}
                    Action::Ignore => next.push((edge.to, None)),
                    Action::Take => {
                        next.push((edge.to, Some(self.states[at].stage)));
                        let complete = self.completes(edge.to, holds);
                        next.extend(complete.map(|end| (end, Some(self.states[at].stage))));
                    }
                }
            }
        }
        next
    }

    /// The end, if it can be reached from a state without a further event.
    fn completes(&self, from: usize, holds: &dyn Fn(usize, bool) -> bool) -> Option<usize> {
        let mut open = vec![from];
        while let Some(at) = open.pop() {
            let edges = self.states[at].edges.iter();
            for edge in edges.filter(|edge| edge.action == Action::Proceed) {
                if edge.guard.allows(holds) {
                    if self.states[edge.to].kind == Kind::Complete {
                        return Some(edge.to);
                    }
                    open.push(edge.to);
                }
            }
        }
        None
    }
}

struct Builder<'a> {
    stages: &'a [Stage],
    states: Vec<State>,
    /// By stage that forbids something: where its events lead.
    broken: Vec<Option<usize>>,
    /// The state behind the last greedy loop with an end, and its copy for the event that ends it.
    unguarded: Option<(usize, usize)>,
}

impl Builder<'_> {
    /// Adds a state. One that is `limited` obeys the stage's `within_step`.
    fn state(&mut self, kind: Kind, stage: usize, limited: bool) -> usize {
        // A loop has no such limit, in Flink neither.
        let of = &self.stages[stage];
        let limit = of.within_step.filter(|_| limited && of.times.is_none());
        self.states.push(State { kind, stage, limit, edges: Vec::new() });
        self.states.len() - 1
    }

    fn edge(&mut self, from: usize, action: Action, to: usize, guard: Guard) {
        self.states[from].edges.push(Edge { action, to, guard });
    }

    /// An event that a stage forbids leads from this state to the end of the partial match.
    fn forbid(&mut self, from: usize, stage: usize) {
        let broken = match self.broken[stage] {
            Some(state) => state,
            None => {
                let state = self.state(Kind::Broken, stage, false);
                self.edge(state, Action::Take, state, Guard::Fits(stage));
                self.broken[stage] = Some(state);
                state
            }
        };
        self.edge(from, Action::Proceed, broken, Guard::Fits(stage));
    }

    /// The `not_followed_by` stages that hold between a stage and the one that it follows.
    fn forbidden_before(&self, at: usize) -> Vec<usize> {
        let is_not = |stage: &Stage| stage.contiguity == Contiguity::NotFollowedBy;
        let skipped = |at: &usize| self.stages[*at].optional || is_not(&self.stages[*at]);
        let all = (0..at).rev().take_while(skipped);
        all.filter(|at| is_not(&self.stages[*at])).collect()
    }

    fn forbid_before(&mut self, state: usize, at: usize) {
        self.forbidden_before(at).into_iter().for_each(|not| self.forbid(state, not));
    }

    /// What the stage behind a loop forbids ends the loop, too.
    fn forbid_behind(&mut self, state: usize, at: usize) {
        let behind = self.stages.get(at + 1).map(|stage| stage.contiguity);
        if behind == Some(Contiguity::NotFollowedBy) {
            self.forbid(state, at + 1);
        }
    }

    fn not_next(&mut self, at: usize, next: usize) -> usize {
        let state = self.state(Kind::Waits, at, true);
        let allowed = Guard::Fits(at).not();
        match self.states[next].kind {
            Kind::Complete => self.edge(state, Action::Ignore, next, allowed),
            _ => self.edge(state, Action::Proceed, next, allowed),
        }
        self.forbid(state, at);
        state
    }

    fn not_followed_by(&mut self, at: usize) -> usize {
        let state = self.state(Kind::CompleteInTime, at, true);
        self.forbid(state, at);
        self.edge(state, Action::Ignore, state, Guard::Fits(at).not());
        state
    }

    /// A stage that takes events.
    fn positive(&mut self, at: usize, next: usize) -> usize {
        let stage = &self.stages[at];
        let open = |guard: Guard| match stage.until {
            Some(_) => Guard::Ends(at).not().and(guard),
            None => guard,
        };
        let take = open(Guard::Fits(at));
        let ignore = |contiguity| match contiguity {
            Contiguity::FollowedBy => Some(Guard::Fits(at).not()),
            Contiguity::FollowedByAny => Some(Guard::Any),
            _ => None,
        };
        let outer = ignore(stage.contiguity);
        let Some((least, most)) = stage.times else {
            let guards = (Guard::Fits(at), outer);
            let state = self.one(at, (next, next), guards, stage.optional);
            self.forbid_before(state, at);
            return state;
        };
        let inner = ignore(stage.inner).map(open);
        let mut last = next;
        if most.is_none() {
            let behind = self.allow(at, next);
            last = self.repeat(at, behind, (take.clone(), inner.clone()));
        } else if stage.greedy && most != Some(least) {
            self.yield_to(next, &take);
        }
        for _ in least..most.unwrap_or(least) {
            last = self.one(at, (last, next), (take.clone(), inner.clone()), true);
            self.forbid_behind(last, at);
        }
        for _ in 1..least {
            last = self.one(at, (last, next), (take.clone(), inner.clone()), false);
            self.forbid_behind(last, at);
        }
        let state = self.one(at, (last, next), (take, outer), stage.optional);
        self.forbid_before(state, at);
        state
    }

    /// A state that takes one event, and is then at `after`. If it may be left out, it leads to
    /// `past`, too.
    fn one(
        &mut self,
        at: usize,
        (after, past): (usize, usize),
        (take, ignore): (Guard, Option<Guard>),
        optional: bool,
    ) -> usize {
        let state = self.state(Kind::Waits, at, true);
        let after = self.allow(at, after);
        self.edge(state, Action::Take, after, take.clone());
        if optional {
            self.leave(state, at, past);
        }
        if let Some(ignore) = ignore {
            let mut waits = state;
            if optional {
                // Who waits for this stage does not leave it out any more.
                waits = self.state(Kind::Waits, at, false);
                self.edge(waits, Action::Take, after, take);
                self.edge(waits, Action::Ignore, waits, ignore.clone());
                self.forbid_before(waits, at);
            }
            self.edge(state, Action::Ignore, waits, ignore);
        }
        state
    }

    /// A state that takes any number of events.
    fn repeat(&mut self, at: usize, next: usize, (take, ignore): (Guard, Option<Guard>)) -> usize {
        let state = self.state(Kind::Waits, at, true);
        if self.stages[at].greedy && self.stages[at].until.is_some() {
            self.unguarded = Some((next, self.copy(next)));
        }
        self.leave(state, at, next);
        if self.stages[at].greedy {
            self.yield_to(next, &Guard::Fits(at));
        }
        self.edge(state, Action::Take, state, take.clone());
        self.forbid_behind(state, at);
        if let Some(ignore) = ignore {
            let waits = self.state(Kind::Waits, at, false);
            self.edge(waits, Action::Take, state, take);
            self.edge(waits, Action::Ignore, waits, ignore.clone());
            self.edge(state, Action::Ignore, waits, ignore);
            self.forbid_behind(waits, at);
        }
        state
    }

    /// Leads from a stage to what is behind it without an event. The event that ends a greedy loop
    /// is for the next stage, whatever it is.
    fn leave(&mut self, state: usize, at: usize, next: usize) {
        match self.unguarded.filter(|(of, _)| *of == next && self.stages[at].greedy) {
            Some((_, copy)) => {
                self.edge(state, Action::Proceed, copy, Guard::Ends(at));
                self.edge(state, Action::Proceed, next, Guard::Ends(at).not());
            }
            None => self.edge(state, Action::Proceed, next, Guard::Any),
        }
    }

    /// No edge of a state is for an event that a greedy stage before it can take.
    fn yield_to(&mut self, state: usize, take: &Guard) {
        for edge in &mut self.states[state].edges {
            let guard = core::mem::replace(&mut edge.guard, Guard::Any);
            edge.guard = guard.and(take.clone().not());
        }
    }

    /// A state with the same edges; those to itself lead to the copy.
    fn copy(&mut self, of: usize) -> usize {
        let (kind, stage) = (self.states[of].kind, self.states[of].stage);
        let copy = self.state(kind, stage, false);
        let mut edges = self.states[of].edges.clone();
        edges.iter_mut().filter(|edge| edge.to == of).for_each(|edge| edge.to = copy);
        self.states[copy].edges = edges;
        copy
    }

    /// The state behind an optional stage that has taken an event: what is forbidden before that
    /// stage is allowed from there on.
    fn allow(&mut self, at: usize, next: usize) -> usize {
        let before = self.forbidden_before(at);
        if before.is_empty() || !self.stages[at].optional {
            return next;
        }
        let copy = self.copy(next);
        let broken: Vec<usize> = before.iter().filter_map(|not| self.broken[*not]).collect();
        let mut edges = core::mem::take(&mut self.states[copy].edges);
        edges.retain(|edge| edge.action != Action::Proceed || !broken.contains(&edge.to));
        for edge in edges.iter_mut().filter(|edge| edge.action == Action::Proceed) {
            if self.states[edge.to].kind != Kind::Broken {
                edge.to = self.allow(at, edge.to);
            }
        }
        self.states[copy].edges = edges;
        copy
    }
}
