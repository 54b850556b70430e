//! Shrink passes that remove list elements: faults, forks, buggify points, operations, planted bugs
//! and settings.
//!
//! Each pass derives candidates from `search.best`, the smallest case so far, and accepts the first
//! one that still fails. A fork changes the random draws of a run from a given time on.

use stormglass_format::host::JOB_TABLE;
use stormglass_format::scenario::Operation;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_sim::time::Instant;
use stormglass_verdict::finding::Invariant;

use super::numbers::Topic;
use super::{Candidate, Shrinker};

/// Initial guesses: each keeps only this number of the last faults before the failure.
const LAST_FAULT_COUNTS: [usize; 4] = [1, 2, 3, 5];

/// Forks are tried only while the plan has more faults than this.
const FEW_FAULTS: usize = 3;
/// Number of different forks that are tried in place of each fault.
const FORKS_PER_FAULT: u64 = 32;

/// Settings that are never removed, because they define the claim under test or are left to
/// another pass. A listed table is protected with all its keys.
const PROTECTED_KEYS: [&str; 22] = [
    "name",
    "always",
    "expected-rows",
    "scripts",
    "allow-hazards",
    "topology.script",
    "topology.engine",
    JOB_TABLE,
    "guarantee",
    "assume",
    "limits",
    "recovery",
    "checkpoint.mode",
    "topology.name",
    "topology.sinks",
    "topology.parallelism",
    "cluster.workers",
    "cluster.slots",
    "cluster.coordinators",
    "cluster.stores",
    "store.replication",
    "operation",
];
/// Keys of each topic that are never removed. An input without its limit may be endless.
const PROTECTED_TOPIC_KEYS: [&str; 10] = [
    "rate",
    "for",
    "keep",
    "csv",
    "jsonl",
    "rows",
    "generator",
    "words.count",
    "topic",
    "partitions",
];
/// Tables whose keys depend on each other, and which are therefore removed as a whole.
const ATOMIC_TABLES: [&str; 3] = ["input.burst", "checkpoint.adaptive", "queries"];

/// Returns the candidates in which the operation at `index`, if it is an upgrade, has one key less.
fn with_simpler_upgrade(best: &Candidate, index: usize) -> Vec<Candidate> {
    // Numbers 0 to 4 reset one key of the upgrade each. Higher ones remove one entry of
    // `parallelism`, until none is left.
    let without = |key: usize| {
        let mut next = best.clone();
        let Operation::Upgrade { stop, from, job_id, downtime, parallelism, .. } =
            &mut next.plan.operations[index].operation
        else {
            return None;
        };
        match key {
            0 => parallelism.clear(),
            1 => *downtime = None,
            2 => *job_id = None,
            3 => *from = None,
            4 => *stop = None,
            _ => _ = parallelism.remove(&parallelism.keys().nth(key - 5)?.clone()),
        }
        Some(next)
    };
    (0..).map_while(without).filter(|next| next.plan.operations != best.plan.operations).collect()
}

impl Shrinker<'_> {
    /// Tries the faults of a trial in an ordinary run, in which a smaller input does not move them
    /// into skipped time or past the trial's start.
    pub(super) fn leave_trunk(&mut self) {
        let mut next = self.search.best.clone();
        if next.plan.trial.take().is_some() {
            self.search.accept_first(vec![next]);
        }
    }

    /// Tries quick guesses before delta debugging: no faults, the last few that took effect before
    /// the failure, and all that did.
    pub(super) fn guess_faults(&mut self, outcome: &RunOutcome) {
        let Some(violation) = outcome.violations().first() else { return };
        let effective = outcome.own_faults().filter(|fault| fault.took_effect);
        let injected = effective.filter_map(|fault| Some((fault.at?, fault.number - 1)));
        let mut before = Vec::from_iter(injected.filter(|(at, _)| *at <= violation.at));
        before.sort_unstable();
        let guess = |last: usize| {
            let mut numbers: Vec<usize> = before.iter().rev().take(last).map(|(_, n)| *n).collect();
            numbers.sort_unstable();
            self.search.best.with_faults(&numbers)
        };
        let mut guesses = vec![guess(0)];
        guesses.extend(
            LAST_FAULT_COUNTS.iter().filter(|last| **last < before.len()).map(|last| guess(*last)),
        );
        guesses.push(guess(before.len()));
        self.search.accept_first(guesses);
    }

    pub(super) fn shrink_faults(&mut self) {
        self.shrink_field(|candidate| &mut candidate.plan.faults);
    }

    /// Tries to remove each fault while forking the random draws at its time. Some faults only seem
    /// necessary because they shift the timing of the others.
    pub(super) fn replace_faults_with_forks(&mut self) {
        while self.search.best.plan.faults.len() > FEW_FAULTS {
            let best = self.search.best.clone();
            let indices = 0..best.plan.faults.len();
            let candidates = indices.clone().flat_map(|removed| {
                let remaining = Vec::from_iter(indices.clone().filter(|index| *index != removed));
                let at = best.plan.faults[removed].at().unwrap_or(Instant::ZERO);
                let without = best.with_faults(&remaining);
                (1..=FORKS_PER_FAULT).map(move |n| without.with_fork(at, n))
            });
            if self.search.accept_first(candidates.collect()).is_none() {
                return;
            }
            self.shrink_faults();
        }
    }

    pub(super) fn shrink_operations(&mut self) {
        self.search.shrink_list(
            |candidate| candidate.plan.operations.clone(),
            |candidate, remaining| {
                let mut next = candidate.clone();
                next.plan.operations = remaining.to_vec();
                if remaining.is_empty() {
                    // No operations remain, so remove them from the scenario too.
                    next.text.remove("operation");
                }
                next
            },
        );
        for index in 0..self.search.best.plan.operations.len() {
            loop {
                let simpler = with_simpler_upgrade(&self.search.best, index);
                if self.search.accept_first(simpler).is_none() {
                    break;
                }
            }
        }
    }

    /// Removes elements from the list that `field` selects.
    pub(super) fn shrink_field<T: Clone>(&mut self, field: fn(&mut Candidate) -> &mut Vec<T>) {
        self.search.shrink_list(
            |candidate| field(&mut candidate.clone()).clone(),
            |candidate, remaining| {
                let mut next = candidate.clone();
                *field(&mut next) = remaining.to_vec();
                next
            },
        );
    }

    /// Removes the settings whose defaults also reproduce the failure.
    pub(super) fn shrink_settings(&mut self) {
        let progress = self.search.failure.reason.invariant == Invariant::Progress;
        let topics = self.topics();
        let is_protected = |path: &str| {
            let is_topic_key = |topic: &Topic| {
                PROTECTED_TOPIC_KEYS
                    .iter()
                    .any(|key| is_within(path, &format!("{}.{key}", topic.key)))
            };
            // `phases.recovery` is the recovery deadline that the progress invariant checks.
            let mut protected = PROTECTED_KEYS.iter().chain(progress.then_some(&"phases.recovery"));
            protected.any(|kept| is_within(path, kept)) || topics.iter().any(is_topic_key)
        };
        let removal_unit = |path: String| {
            let table = ATOMIC_TABLES.iter().find(|table| is_within(&path, table));
            table.map_or(path.clone(), |table| table.to_string())
        };
        let removable = |candidate: &Candidate| {
            let paths = candidate.text.paths().into_iter().filter(|path| !is_protected(path));
            let mut paths: Vec<String> = paths.map(removal_unit).collect();
            paths.dedup();
            paths
        };
        self.search.shrink_list(removable, |candidate, remaining| {
            let mut next = candidate.clone();
            let removed = removable(candidate).into_iter().filter(|path| !remaining.contains(path));
            removed.for_each(|path| next.text.remove(&path));
            next
        });
    }
}

/// Whether `path` equals `table` or is nested in it.
fn is_within(path: &str, table: &str) -> bool {
    path.strip_prefix(table).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}
