//! Computes the ways in which an event can extend a partial match, directly from the list of
//! stages.
//!
//! Rules that are marked "Flink" do not follow from the description of an option. They are side
//! effects of the automaton that Flink's `NFACompiler` builds.
//!
//! A *stage* is one element of a pattern, such as `next("b").times(2)`. A *goal* is the stage that
//! a partial match is trying to fill, and a *negation* is a `not_followed_by` stage.

use std::cell::OnceCell;
use std::sync::Arc;

use stormglass_api::operators::pattern::{
    Candidate, CompiledPattern, Condition, Contiguity, PatternStage, TakenEvents,
};
use stormglass_api::value::Value;

#[derive(PartialEq, Debug)]
pub(super) struct Event {
    /// Position in the order of matching.
    pub(super) number: u64,
    pub(super) time: i64,
    pub(super) row: Vec<Value>,
}

#[derive(Clone, PartialEq, Debug)]
pub(super) struct Taken {
    pub(super) stage: usize,
    pub(super) event: Arc<Event>,
}

#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct PartialMatch {
    pub(super) taken: Vec<Taken>,
    goal: Goal,
}

/// The stage for which a partial match wants an event.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
struct Goal {
    stage: usize,
    /// Number of events that the stage has.
    count: usize,
    /// Whether the match could have left the stage, but has skipped an event to wait for it.
    is_committed: bool,
    /// The greedy stage before this one. An event that fits it ends the partial match.
    yields_to: Option<usize>,
    /// Flink: `within_step` is lost behind the `until` of a greedy stage.
    follows_until: bool,
}

impl TakenEvents for PartialMatch {
    fn rows(&self, stage: usize) -> Vec<&[Value]> {
        let taken = self.taken.iter().filter(|taken| taken.stage == stage);
        taken.map(|taken| &taken.event.row[..]).collect()
    }
}

impl PartialMatch {
    /// Whether only the absence of an event is missing, so that a timeout completes the match.
    pub(super) fn awaits_absence(&self, stages: &[PatternStage]) -> bool {
        stages[self.goal.stage].contiguity == Contiguity::NotFollowedBy
    }

    /// Returns the maximum time since the last event. Flink: there is none behind an optional stage
    /// that has ended a negation.
    pub(super) fn step_limit(&self, stages: &[PatternStage]) -> Option<i64> {
        let (goal, stage) = (self.goal, &stages[self.goal.stage]);
        let is_lost = goal.is_committed
            || goal.follows_until
            || ends_negation(stages, self.taken.last()?.stage);
        stage.within_step.filter(|_| stage.times.is_none() && !is_lost)
    }
}

/// Returns the `not_followed_by` stages between a stage and the last mandatory one before it.
fn negations_before(stages: &[PatternStage], stage: usize) -> impl Iterator<Item = usize> {
    let mandatory = (0..stage).rev().filter(|index| !stages[*index].optional);
    mandatory.take_while(|index| stages[*index].contiguity == Contiguity::NotFollowedBy)
}

/// Whether a stage is optional and follows a negation.
fn ends_negation(stages: &[PatternStage], stage: usize) -> bool {
    stages[stage].optional && negations_before(stages, stage).next().is_some()
}

fn minimum(stage: &PatternStage) -> usize {
    stage.times.map_or(1, |(minimum, _)| minimum)
}

fn maximum(stage: &PatternStage) -> Option<usize> {
    stage.times.map_or(Some(1), |(_, maximum)| maximum)
}

#[derive(Default)]
pub(super) struct Continuations {
    pub(super) partial: Vec<PartialMatch>,
    pub(super) complete: Vec<PartialMatch>,
}

/// An event that is offered to a partial match.
pub(super) struct Offer<'a> {
    pub(super) pattern: &'a CompiledPattern,
    pub(super) partial: &'a PartialMatch,
    pub(super) event: &'a Arc<Event>,
}

impl Offer<'_> {
    /// Returns all partial and complete matches that result from taking or skipping the event.
    pub(super) fn continuations(&self) -> Continuations {
        let (mut continuations, mut is_forbidden) = (Continuations::default(), false);
        for goal in self.reachable(self.partial.goal) {
            let Some(stage) = self.pattern.stages.get(goal.stage) else { break };
            match stage.contiguity {
                Contiguity::NotNext | Contiguity::NotFollowedBy if self.fits(goal.stage) => {
                    is_forbidden = true
                }
                Contiguity::NotNext if goal.stage + 1 == self.pattern.stages.len() => {
                    continuations.complete.push(self.partial.clone());
                }
                Contiguity::NotNext => {}
                Contiguity::NotFollowedBy => continuations.partial.push(self.waiting_for(goal)),
                _ => {
                    is_forbidden |= self.is_forbidden(goal);
                    self.take(goal, &mut continuations);
                    continuations.partial.extend(self.skip(goal));
                }
            }
        }
        // Flink: a forbidden event can still complete a match.
        if is_forbidden {
            continuations.partial.clear();
        }
        continuations
    }

    /// A condition that fails stops the bolt, so there is no step to audit.
    fn holds(&self, condition: &Condition) -> bool {
        let (Event { time, row, .. }, error) = (&**self.event, OnceCell::new());
        condition.holds(&Candidate::new(self.pattern, *time, row, self.partial, &error))
    }

    fn fits(&self, stage: usize) -> bool {
        self.holds(&self.pattern.stages[stage].condition)
    }

    fn ends_loop(&self, stage: usize) -> bool {
        self.pattern.stages[stage].until.as_ref().is_some_and(|until| self.holds(until))
    }

    fn is_end(&self, goal: Goal) -> bool {
        goal.stage == self.pattern.stages.len()
    }

    /// Returns `first`, and the later goals that need no event in between.
    fn reachable(&self, first: Goal) -> impl Iterator<Item = Goal> {
        let is_open = |goal: &Goal| {
            self.is_end(*goal) || !goal.yields_to.is_some_and(|greedy| self.fits(greedy))
        };
        std::iter::successors(Some(first).filter(is_open), move |goal| {
            self.can_leave(*goal).then(|| self.goal_after(*goal)).filter(is_open)
        })
    }

    /// Whether the match may move past the stage of `goal` without taking another event.
    fn can_leave(&self, goal: Goal) -> bool {
        let stages = &self.pattern.stages;
        stages.get(goal.stage).is_some_and(|stage| match stage.contiguity {
            Contiguity::NotNext => goal.stage + 1 < stages.len() && !self.fits(goal.stage),
            _ if goal.is_committed => false,
            _ => goal.count >= minimum(stage) || stage.optional && goal.count == 0,
        })
    }

    /// Returns the goal that follows `left`. Negations are passed over unless they end the pattern,
    /// because `is_forbidden` checks them.
    fn goal_after(&self, left: Goal) -> Goal {
        let (stages, stage) = (&self.pattern.stages, &self.pattern.stages[left.stage]);
        let mut next = left.stage + 1;
        while next + 1 < stages.len() && stages[next].contiguity == Contiguity::NotFollowedBy {
            next += 1;
        }
        let is_greedy = stage.greedy
            && match maximum(stage) {
                Some(maximum) => maximum > minimum(stage),
                // Flink: an optional loop behind a negation is greedy only once it has an event.
                None => left.count > 0 || !ends_negation(stages, left.stage),
            };
        let follows_until = is_greedy && self.ends_loop(left.stage);
        let yields_to = (is_greedy && !follows_until).then_some(left.stage);
        Goal { stage: next, yields_to, follows_until, ..Goal::default() }
    }

    /// Whether a `not_followed_by` next to the goal forbids the event.
    fn is_forbidden(&self, goal: Goal) -> bool {
        let stages = &self.pattern.stages;
        let mut before = negations_before(stages, goal.stage);
        if goal.is_committed && (goal.count == 0 || maximum(&stages[goal.stage]).is_some()) {
            // Flink: these hold again while a match waits for an optional event, except in a loop.
            before.any(|negation| self.fits(negation))
        } else if goal.count == 0 {
            let last_taken = self.partial.taken.last().map(|taken| taken.stage);
            before.any(|negation| Some(negation) > last_taken && self.fits(negation))
        } else {
            let following = stages.get(goal.stage + 1).map(|stage| stage.contiguity);
            following == Some(Contiguity::NotFollowedBy) && self.fits(goal.stage + 1)
        }
    }

    /// Adds the matches that result from taking the event for `goal`, if it fits.
    fn take(&self, goal: Goal, continuations: &mut Continuations) {
        if self.ends_loop(goal.stage) || !self.fits(goal.stage) {
            return;
        }
        let more = Goal { stage: goal.stage, count: goal.count + 1, ..Goal::default() };
        let is_full = Some(more.count) == maximum(&self.pattern.stages[goal.stage]);
        let mut longer = self.waiting_for(if is_full { self.goal_after(more) } else { more });
        longer.taken.push(Taken { stage: goal.stage, event: Arc::clone(self.event) });
        // Flink: the event that was just taken decides whether the other stages can be left out.
        if self.reachable(longer.goal).any(|goal| self.is_end(goal)) {
            continuations.complete.push(longer.clone());
        }
        if !self.is_end(longer.goal) {
            continuations.partial.push(longer);
        }
    }

    /// Returns the match that lets the event pass, if the contiguity allows that.
    fn skip(&self, goal: Goal) -> Option<PartialMatch> {
        let stage = &self.pattern.stages[goal.stage];
        let can_skip = match if goal.count == 0 { stage.contiguity } else { stage.inner_contiguity }
        {
            _ if self.partial.taken.is_empty() || goal.count > 0 && self.ends_loop(goal.stage) => {
                false
            }
            Contiguity::FollowedBy => !self.fits(goal.stage),
            Contiguity::FollowedByAny => true,
            _ => false,
        };
        let committed = Goal { is_committed: true, yields_to: None, ..goal };
        can_skip.then(|| self.waiting_for(if self.can_leave(goal) { committed } else { goal }))
    }

    fn waiting_for(&self, goal: Goal) -> PartialMatch {
        PartialMatch { taken: self.partial.taken.clone(), goal }
    }
}
