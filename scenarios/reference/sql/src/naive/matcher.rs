//! Finds the matches of a pattern in one partition, for each order of tied rows.
//!
//! Two rules follow Flink rather than the SQL standard: a greedy variable never gives a row back,
//! and a match waits until no attempt that began earlier can complete.
//!
//! Part of the reference evaluator. The input is sorted *lines* (rows that may be optional), in
//! *blocks* whose internal order is unknown. The matcher follows one `State` for each order and
//! each choice of optional lines. A match is *certain* if every state has it, and *possible* if
//! some state does.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use smallvec::SmallVec;
use stormglass_sql_syntax::{Ident, MatchRecognize, SkipTo, Variable};

use super::order::SortedLines;
use crate::line::Truth;

/// Maximum number of states that are followed at once.
const MAX_STATES: usize = 512;

/// The number of rows of each variable, up to the last that has one.
type Counts = SmallVec<usize, 4>;

/// The rows of a match, or of its beginning.
#[derive(Clone, Copy)]
pub(super) struct MatchedRows<'a> {
    /// Indexes of lines.
    pub(super) lines: &'a [usize],
    pub(super) counts: &'a [usize],
}

impl<'a> MatchedRows<'a> {
    pub(super) fn of_variable(self, variable: usize) -> &'a [usize] {
        &self.lines[positions(self.counts, variable)]
    }
}

fn positions(counts: &[usize], variable: usize) -> Range<usize> {
    let start = counts.iter().take(variable).sum();
    start..start + counts.get(variable).unwrap_or(&0)
}

/// Consecutive rows that are a match, or can become one.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Attempt {
    counts: Counts,
    /// Number of rows that were read since its first, including that.
    age: usize,
}

impl Attempt {
    fn with_row_of(&self, variable: usize) -> Attempt {
        let mut counts = self.counts.clone();
        counts.resize(variable + 1, 0);
        counts[variable] += 1;
        Attempt { counts, age: self.age + 1 }
    }
}

fn oldest(attempts: &[Attempt]) -> Option<usize> {
    attempts.iter().map(|attempt| attempt.age).max()
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Match {
    pub(super) lines: Vec<usize>,
    pub(super) counts: Counts,
    /// Whether it has waited for an earlier attempt.
    pub(super) has_waited: bool,
}

#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    /// The lines of the current block that are still to come.
    unread: Vec<usize>,
    partial: Vec<Attempt>,
    complete: Vec<Attempt>,
    /// The lines since the first of the oldest attempt.
    read: Vec<usize>,
}

impl State {
    fn lines_of(&self, attempt: &Attempt) -> &[usize] {
        &self.read[self.read.len() - attempt.age..][..attempt.counts.iter().sum()]
    }
}

/// Each state, with the recent matches that all ways to it have.
type States = BTreeMap<State, BTreeSet<Match>>;

#[derive(Default)]
pub(super) struct Matches {
    pub(super) certain: BTreeSet<Match>,
    /// Includes the certain ones.
    pub(super) possible: BTreeSet<Match>,
    /// Number of rows at the end for which it is unknown whether a match begins with them.
    pub(super) undecided: usize,
}

pub(super) struct Matcher<'a> {
    pub(super) clause: &'a MatchRecognize,
    pub(super) sorted: &'a SortedLines,
    pub(super) time: usize,
    pub(super) within: Option<i64>,
    /// Tests the last of some rows by the definition of its variable.
    pub(super) is_defined: &'a dyn Fn(MatchedRows<'_>) -> Truth,
    pub(super) found: Matches,
}

/// Whether the current line fits the definition of a variable; `None` if that is open.
type Fits<'a> = &'a dyn Fn(usize) -> Option<bool>;

fn is_greedy(variable: &Variable) -> bool {
    !variable.reluctant && variable.max != Some(1) && variable.max != Some(variable.min)
}

/// Adds a state after dropping the lines that no attempt needs. If an equal state exists, only the
/// matches that both have are kept.
fn add_state(states: &mut States, mut state: State, matches: BTreeSet<Match>) {
    let needed = oldest(&state.partial).max(oldest(&state.complete)).unwrap_or(0);
    state.read.drain(..state.read.len() - needed);
    states.entry(state).and_modify(|known| *known = &*known & &matches).or_insert(matches);
}

/// Methods return `None` if a condition or a time is open, or if there are too many states.
impl Matcher<'_> {
    pub(super) fn run(mut self) -> Matches {
        let mut states = States::from([Default::default()]);
        for block in &self.sorted.blocks {
            let pending = states.keys().map(|state| state.read.len()).max().unwrap_or(0);
            let Some(next) = self.read_block(states, block.range.clone().collect()) else {
                self.found.undecided = pending + self.sorted.lines.len() - block.range.start;
                return self.found;
            };
            states = next;
            self.settle(&mut states);
        }
        // At the end of the input, partial attempts time out, which releases the matches that wait
        // for them.
        if self.within.is_some() {
            for (state, matches) in std::mem::take(&mut states) {
                if self.may_never_expire(&state) {
                    add_state(&mut states, state.clone(), matches.clone());
                }
                self.release(State { partial: Vec::new(), ..state }, matches, &[], &mut states);
            }
            self.settle(&mut states);
        }
        self.found
    }

    /// Whether an attempt has begun at time 0 or earlier. In Flink it has no timer, and its age
    /// overflows at the final watermark. Only another timer at an earlier watermark can end it.
    fn may_never_expire(&self, state: &State) -> bool {
        oldest(&state.partial).is_some_and(|age| {
            let first = &self.sorted.lines[state.read[state.read.len() - age]];
            first.cells[self.time].as_int().is_some_and(|time| time <= 0)
        })
    }

    /// Moves the matches that all states have to the certain ones.
    fn settle(&mut self, states: &mut States) {
        let common = states.values().cloned().reduce(|a, b| &a & &b).unwrap_or_default();
        states.values_mut().for_each(|matches| *matches = &*matches - &common);
        self.found.certain.extend(common);
    }

    /// Reads the lines of a block in every order, and each optional one both as present and as
    /// absent.
    fn read_block(&mut self, before: States, unread: Vec<usize>) -> Option<States> {
        let mut states = States::new();
        for (mut state, matches) in before {
            state.unread.clone_from(&unread);
            self.expire(&mut state)?;
            self.release(state, matches, &[], &mut states);
        }
        for _ in &unread {
            for (state, matches) in std::mem::take(&mut states) {
                for next in 0..state.unread.len() {
                    let mut state = state.clone();
                    let line = state.unread.remove(next);
                    if !self.sorted.lines[line].is_certain() {
                        add_state(&mut states, state.clone(), matches.clone());
                    }
                    let completed = self.read(&mut state, line)?;
                    self.release(state, matches.clone(), &completed, &mut states);
                    (states.len() <= MAX_STATES).then_some(())?;
                }
            }
        }
        Some(states)
    }

    /// Removes the attempts that are too old for the unread lines.
    fn expire(&self, state: &mut State) -> Option<()> {
        let Some(within) = self.within else { return Some(()) };
        let time = |line: usize| self.sorted.lines[line].cells[self.time].as_int();
        let now = state.unread.iter().map(|line| time(*line)).min()??;
        state.partial.retain(|attempt| {
            time(state.read[state.read.len() - attempt.age]) > Some(now - within)
        });
        Some(())
    }

    /// Offers a line to all attempts and to a new one. Returns those that it completes.
    fn read(&self, state: &mut State, line: usize) -> Option<Vec<Attempt>> {
        let (pattern, mut completed) = (&self.clause.pattern, Vec::new());
        state.complete.iter_mut().for_each(|attempt| attempt.age += 1);
        state.read.push(line);
        for before in std::mem::take(&mut state.partial).into_iter().chain([Attempt::default()]) {
            let fits = |variable| {
                let longer = before.with_row_of(variable);
                let truth = (self.is_defined)(MatchedRows {
                    lines: state.lines_of(&longer),
                    counts: &longer.counts,
                });
                truth.uncertainty().is_none().then_some(truth == Truth::Yes)
            };
            let mut partial = Vec::new();
            for variable in self.takers(&before, &fits)? {
                let attempt = before.with_row_of(variable);
                let count = attempt.counts[variable];
                if count >= pattern[variable].min && self.can_end(variable, &fits)? {
                    completed.push(attempt.clone());
                }
                if variable + 1 < pattern.len() || Some(count) != pattern[variable].max {
                    partial.push(attempt);
                }
            }
            state.partial.extend(partial);
        }
        state.complete.extend(completed.clone());
        Some(completed)
    }

    /// Returns the variables that can take the next line of an attempt.
    fn takers(&self, attempt: &Attempt, fits: Fits<'_>) -> Option<Vec<usize>> {
        let (current, mut takers) = (attempt.counts.len().saturating_sub(1), Vec::new());
        for (variable, quantifier) in self.clause.pattern.iter().enumerate().skip(current) {
            let count = positions(&attempt.counts, variable).len();
            let has_room = Some(count) != quantifier.max;
            let fits = (has_room || is_greedy(quantifier)) && fits(variable)?;
            if fits && has_room {
                takers.push(variable);
            }
            if count < quantifier.min || fits && is_greedy(quantifier) {
                break;
            }
        }
        Some(takers)
    }

    /// Whether a match can end with a variable: later ones are optional, and no greedy one fits.
    fn can_end(&self, last: usize, fits: Fits<'_>) -> Option<bool> {
        let pattern = &self.clause.pattern;
        let is_last = pattern[last + 1..].iter().all(|later| later.min == 0);
        let mut greedy = (last..pattern.len()).filter(|at| is_greedy(&pattern[*at]));
        greedy.try_fold(is_last, |can_end, variable| Some(can_end && !fits(variable)?))
    }

    /// Reports the complete attempts that wait for no other, and adds the resulting states. Of
    /// those that begin with the same row, any can be first. `fresh` ones have just completed.
    fn release(
        &mut self,
        state: State,
        matches: BTreeSet<Match>,
        fresh: &[Attempt],
        states: &mut States,
    ) {
        let mut pending = States::from([(state, matches)]);
        while let Some((state, matches)) = pending.pop_last() {
            let Some(age) =
                oldest(&state.complete).filter(|age| Some(*age) >= oldest(&state.partial))
            else {
                add_state(states, state, matches);
                continue;
            };
            for index in (0..state.complete.len()).filter(|index| state.complete[*index].age == age)
            {
                let (mut state, mut matches) = (state.clone(), matches.clone());
                let attempt = state.complete.remove(index);
                let max_age = age - self.skipped(&attempt.counts);
                state.partial.retain(|other| other.age <= max_age);
                state.complete.retain(|other| other.age <= max_age);
                let (lines, has_waited) =
                    (state.lines_of(&attempt).to_vec(), !fresh.contains(&attempt));
                let found = Match { lines, counts: attempt.counts, has_waited };
                self.found.possible.insert(found.clone());
                matches.insert(found);
                add_state(&mut pending, state, matches);
            }
        }
    }

    /// Returns the number of rows of a match with which no other match may begin.
    fn skipped(&self, counts: &[usize]) -> usize {
        let rows = |to: &Ident| {
            let variable = self.clause.pattern.iter().position(|known| known.name.name == to.name);
            variable.map_or(0..0, |variable| positions(counts, variable))
        };
        match &self.clause.skip {
            SkipTo::NextRow => 1,
            SkipTo::PastLastRow => counts.iter().sum(),
            SkipTo::First(to) => rows(to).next().unwrap_or(0),
            SkipTo::Last(to) => rows(to).next_back().unwrap_or(0),
        }
    }
}
