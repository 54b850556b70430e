//! Finds the matches of a pattern in one partition, for each order of tied rows.
//!
//! Two rules are Flink's and not the standard's: a greedy variable never gives a row back, and a
//! match waits until no attempt that began earlier can complete.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_sql_syntax::{MatchRecognize, SkipTo, Variable};

use super::order::SortedLines;
use crate::line::Truth;

/// Maximum number of states that are followed at once.
const MAX_STATES: usize = 512;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Taken {
    pub(super) line: usize,
    pub(super) variable: usize,
}

/// Consecutive rows that are a match, or the beginning of one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Attempt {
    pub(super) rows: Vec<Taken>,
    /// Number of rows since its first, including that.
    age: usize,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Match {
    pub(super) rows: Vec<Taken>,
    /// Whether it has waited for an earlier attempt.
    pub(super) has_waited: bool,
}

#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    /// The lines of the current block that are still to come.
    unread: Vec<usize>,
    partial: Vec<Attempt>,
    complete: Vec<Attempt>,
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
    pub(super) is_defined: &'a dyn Fn(&[Taken]) -> Truth,
    pub(super) found: Matches,
}

fn is_greedy(variable: &Variable) -> bool {
    !variable.reluctant && variable.max != Some(1) && variable.max != Some(variable.min)
}

fn add_state(states: &mut States, state: State, matches: BTreeSet<Match>) {
    states.entry(state).and_modify(|known| *known = &*known & &matches).or_insert(matches);
}

/// Methods return `None` if a condition or a time is open, or if there are too many states.
impl Matcher<'_> {
    pub(super) fn run(mut self) -> Matches {
        let mut states = States::from([Default::default()]);
        for block in &self.sorted.blocks {
            let attempts =
                states.keys().flat_map(|state| state.partial.iter().chain(&state.complete));
            let pending = attempts.map(|attempt| attempt.age).max().unwrap_or(0);
            let Some(next) = self.read_block(states, block.range.clone().collect()) else {
                self.found.undecided = pending + self.sorted.lines.len() - block.range.start;
                return self.found;
            };
            states = next;
            self.settle(&mut states);
        }
        if self.within.is_some() {
            for (state, matches) in std::mem::take(&mut states) {
                self.release(State { partial: Vec::new(), ..state }, matches, &[], &mut states);
            }
            self.settle(&mut states);
        }
        self.found
    }

    /// Makes the matches certain that all states have.
    fn settle(&mut self, states: &mut States) {
        let common = states.values().cloned().reduce(|a, b| &a & &b).unwrap_or_default();
        states.values_mut().for_each(|matches| *matches = &*matches - &common);
        self.found.certain.extend(common);
    }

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
        state.partial.retain(|attempt| time(attempt.rows[0].line) > Some(now - within));
        Some(())
    }

    /// Offers a line to all attempts and to a new one. Returns those that it completes.
    fn read(&self, state: &mut State, line: usize) -> Option<Vec<Attempt>> {
        let (pattern, mut completed) = (&self.clause.pattern, Vec::new());
        state.complete.iter_mut().for_each(|attempt| attempt.age += 1);
        let earlier = std::mem::take(&mut state.partial).into_iter().map(|attempt| attempt.rows);
        for rows in earlier.chain([Vec::new()]) {
            for variable in self.takers(&rows, line)? {
                let longer = [&rows[..], &[Taken { line, variable }]].concat();
                let count = longer.iter().filter(|row| row.variable == variable).count();
                let attempt = Attempt { age: longer.len(), rows: longer };
                if count >= pattern[variable].min
                    && self.can_end(&rows, Taken { line, variable })?
                {
                    completed.push(attempt.clone());
                }
                if variable + 1 < pattern.len() || Some(count) != pattern[variable].max {
                    state.partial.push(attempt);
                }
            }
        }
        state.complete.extend(completed.clone());
        Some(completed)
    }

    fn fits(&self, rows: &[Taken], next: Taken) -> Option<bool> {
        let truth = (self.is_defined)(&[rows, &[next]].concat());
        truth.doubt().is_none().then_some(truth == Truth::Yes)
    }

    /// Returns the variables that can take a line after these rows.
    fn takers(&self, rows: &[Taken], line: usize) -> Option<Vec<usize>> {
        let (current, mut takers) = (rows.last().map_or(0, |row| row.variable), Vec::new());
        for (variable, quantifier) in self.clause.pattern.iter().enumerate().skip(current) {
            let count = rows.iter().filter(|row| row.variable == variable).count();
            let has_room = Some(count) != quantifier.max;
            let fits =
                (has_room || is_greedy(quantifier)) && self.fits(rows, Taken { line, variable })?;
            takers.extend((fits && has_room).then_some(variable));
            if count < quantifier.min || fits && is_greedy(quantifier) {
                break;
            }
        }
        Some(takers)
    }

    /// Whether a match can end with `last`: later variables are optional, and no greedy one fits.
    fn can_end(&self, rows: &[Taken], last: Taken) -> Option<bool> {
        let pattern = &self.clause.pattern;
        if pattern[last.variable + 1..].iter().any(|later| later.min > 0) {
            return Some(false);
        }
        let mut greedy = (last.variable..pattern.len()).filter(|at| is_greedy(&pattern[*at]));
        greedy.try_fold(true, |can_end, variable| {
            Some(can_end && !self.fits(rows, Taken { variable, ..last })?)
        })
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
            let oldest = |attempts: &[Attempt]| attempts.iter().map(|attempt| attempt.age).max();
            let Some(age) =
                oldest(&state.complete).filter(|age| Some(*age) >= oldest(&state.partial))
            else {
                add_state(states, state, matches);
                continue;
            };
            for at in (0..state.complete.len()).filter(|at| state.complete[*at].age == age) {
                let (mut state, mut matches) = (state.clone(), matches.clone());
                let attempt = state.complete.remove(at);
                let max_age = age - self.skipped(&attempt.rows);
                state.partial.retain(|other| other.age <= max_age);
                state.complete.retain(|other| other.age <= max_age);
                let found = Match { has_waited: !fresh.contains(&attempt), rows: attempt.rows };
                self.found.possible.insert(found.clone());
                matches.insert(found);
                add_state(&mut pending, state, matches);
            }
        }
    }

    /// Returns the number of rows of a match with which no other match may begin.
    fn skipped(&self, rows: &[Taken]) -> usize {
        let name = |row: &Taken| &self.clause.pattern[row.variable].name.name;
        match &self.clause.skip {
            SkipTo::NextRow => 1,
            SkipTo::PastLastRow => rows.len(),
            SkipTo::First(to) => rows.iter().position(|row| *name(row) == to.name).unwrap_or(0),
            SkipTo::Last(to) => rows.iter().rposition(|row| *name(row) == to.name).unwrap_or(0),
        }
    }
}
