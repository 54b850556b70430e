//! State invariants of a Storm topology: an acked tuple stays in a running total, and each Trident
//! batch is counted once.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_format::allowance::OutcomeRule;
use stormglass_sim::time::Span;

use super::account::Account;
use super::bug::{TopologyBug, TopologyBugKind};
use super::trace::{Answer, Emit, StateUpdate, StormEvent, Task, Trace, TupleId};
use crate::job::Guarantee;
use crate::rows::Parts;

/// A batch that began within this time before the end is ignored, since one is always in flight.
const BATCH_TIME: Span = Span::secs(5);

/// The running totals in bolt output: numbers that differ for equal input, and never decrease
/// without faults. The other parts of such a row are its key.
#[derive(Clone, Debug, Default)]
pub(super) struct RunningTotals {
    /// The parts that differ for equal input, by component and stream.
    varying: BTreeMap<(String, String), Parts>,
    /// The varying parts that have fallen without a fault, by component.
    falling: BTreeSet<(String, String)>,
}

/// A task, a stream, a part, and the parts that are its key.
type Total<'a> = (Task, &'a str, String, Vec<(String, String)>);

impl RunningTotals {
    /// Finds the running totals in the traces of fault-free runs.
    pub(super) fn learn(traces: &[&Trace]) -> RunningTotals {
        let mut totals = RunningTotals::default();
        // First find the parts (fields) that differ between outputs for equal input.
        for trace in traces {
            let inputs = BTreeMap::from_iter(trace.emits().map(|emit| (emit.tuple, &emit.values)));
            let (mut ordinals, mut outputs) = (BTreeMap::new(), BTreeMap::new());
            for emit in trace.emits() {
                let (name, topology) = (trace.topology.component(emit.task), &trace.topology);
                // A window acks a tuple when the tuple leaves the total.
                let has_totals = !topology.is_trident && !topology.windows.contains(name);
                let Some(input) = inputs.get(&emit.cause).filter(|_| has_totals) else { continue };
                let ordinal = ordinals.entry((emit.task, emit.cause)).or_insert(0);
                *ordinal += 1;
                let parts = emit.row().parts(&Parts::new());
                let first = outputs.entry((emit.task, *input, *ordinal)).or_insert(parts.clone());
                let differing = parts.into_iter().filter(|part| !first.contains(part));
                let known = totals.varying.entry((name.into(), emit.stream.clone())).or_default();
                known.extend(differing.map(|(part, _)| part));
            }
        }
        // Then rule out those that ever decrease.
        for trace in traces {
            let mut last = BTreeMap::new();
            for emit in trace.emits() {
                for (total, number) in totals.of(trace, emit) {
                    if last.insert(total.clone(), number).is_some_and(|before| number < before) {
                        totals
                            .falling
                            .insert((trace.topology.component(emit.task).into(), total.2));
                    }
                }
            }
        }
        totals
    }

    /// Returns the running totals in an emitted tuple, each with its value.
    fn of<'a>(&self, trace: &Trace, emit: &'a Emit) -> Vec<(Total<'a>, f64)> {
        let name = trace.topology.component(emit.task).to_string();
        let Some(varying) = self.varying.get(&(name.clone(), emit.stream.clone())) else {
            return Vec::new();
        };
        let (values, key): (Vec<_>, Vec<_>) = emit
            .row()
            .parts(&Parts::new())
            .into_iter()
            .partition(|(part, _)| varying.contains(part));
        let numbers = values.into_iter().filter_map(|(part, text)| {
            let has_fallen = self.falling.contains(&(name.clone(), part.clone()));
            let number = text.trim_matches('"').parse().ok().filter(|_| !has_fallen)?;
            Some(((emit.task, emit.stream.as_str(), part, key.clone()), number))
        });
        numbers.collect()
    }

    /// Finds the totals that are lower after a restart than they were for an acked tuple of `owed`,
    /// the tuples that must not be lost.
    pub(super) fn find_losses(&self, trace: &Trace, owed: &BTreeSet<TupleId>) -> Vec<TopologyBug> {
        let mut losses = Vec::new();
        // The outputs for each input tuple and task, until that task acks the input.
        let mut unacked: BTreeMap<_, Vec<&Emit>> = BTreeMap::new();
        // The value that each total had for its last acked input, and the output that showed it.
        let mut levels: BTreeMap<Total<'_>, (f64, &Emit)> = BTreeMap::new();
        for entry in &trace.entries {
            let acked = match &entry.event {
                StormEvent::Emitted(emit) => {
                    for (total, number) in self.of(trace, emit) {
                        if let Some((level, before)) = levels.get(&total)
                            && number < *level
                            && before.tuple.incarnation() < emit.tuple.incarnation()
                        {
                            let bolt = trace.topology.component(emit.task);
                            let evidence = vec![before.values.join(", "), emit.values.join(", ")];
                            losses.push(TopologyBug::new(
                                TopologyBugKind::StateInField,
                                bolt,
                                evidence,
                            ));
                        }
                    }
                    unacked.entry((emit.cause, emit.task)).or_default().push(emit);
                    continue;
                }
                StormEvent::Answered(tuple, task, Answer::Acked) if owed.contains(tuple) => {
                    unacked.remove(&(*tuple, *task))
                }
                _ => continue,
            };
            for emit in acked.into_iter().flatten() {
                let totals = self.of(trace, emit).into_iter();
                levels.extend(totals.map(|(total, number)| (total, (number, emit))));
            }
        }
        losses
    }
}

/// Adds Trident's batches to the account, and checks the updates of each key.
pub(super) fn settle_batches(
    trace: &Trace,
    guarantee: Option<Guarantee>,
    account: &mut Account,
) -> Vec<TopologyBug> {
    let (mut attempts, mut committed) = (BTreeMap::new(), BTreeMap::new());
    // A task's attempt is identified by its worker's incarnation and the index of its entry.
    let (mut finishing, mut last_attempts) = (BTreeMap::new(), BTreeMap::new());
    let mut keys: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (index, entry) in trace.entries.iter().enumerate() {
        match &entry.event {
            // Ignore a batch that is already committed: a partitioned worker lags its successor.
            StormEvent::Batch(task, txid, _) if committed.get(task) >= Some(txid) => {}
            StormEvent::Batch(task, txid, false) => {
                attempts.entry((task, txid)).or_insert((0, entry.at)).0 += 1
            }
            StormEvent::Batch(task, txid, true) => {
                committed.insert(*task, *txid);
                account.complete += 1;
                account.replayed +=
                    u64::from(attempts.get(&(task, txid)).is_some_and(|attempt| attempt.0 > 1));
                attempts.retain(|open, _| open.0 != task || open.1 > txid);
            }
            StormEvent::Finishes(task, txid) => {
                finishing.insert((task, entry.incarnation), index);
                let last = last_attempts.entry((task, txid)).or_default();
                *last = (entry.incarnation, index).max(*last);
            }
            StormEvent::Updated(update @ StateUpdate { task, state, key, .. }) => {
                account.updates += 1;
                let attempt = finishing.get(&(task, entry.incarnation)).copied();
                keys.entry((*task, state, key)).or_default().push((update, attempt));
            }
            _ => {}
        }
    }
    for (_, began) in attempts.into_values() {
        if trace.until.since(began) > BATCH_TIME {
            *account.pending.entry("Trident".into()).or_default() += 1;
        }
    }
    let final_attempts = BTreeSet::from_iter(last_attempts.values().map(|(_, index)| Some(*index)));
    let mut bugs = Vec::new();
    for ((task, _, key), updates) in keys {
        let updates =
            updates.iter().map(|(update, attempt)| (*update, final_attempts.contains(attempt)));
        for (kind, values) in check_key(&Vec::from_iter(updates)) {
            let evidence = values.map(|text| format!("{key} -> {text}"));
            bugs.push(TopologyBug::new(kind, trace.topology.component(task), evidence.into()));
        }
    }
    bugs.retain(|bug| {
        let is_repeat = bug.kind == TopologyBugKind::BatchCountedTwice;
        let rule = if is_repeat { OutcomeRule::RepeatedRows } else { OutcomeRule::MissingRows };
        !guarantee.is_some_and(|guarantee| rule.is_permitted_by(guarantee))
    });
    bugs
}

fn is_separator(letter: char) -> bool {
    !letter.is_alphanumeric() && !matches!(letter, '-' | '.')
}

/// Rounds the fractions in a text to 12 digits, since the last digits of a sum depend on batching.
pub(super) fn rounded(text: &str) -> String {
    let round = |piece: &str| {
        let word = piece.trim_end_matches(is_separator);
        let fraction: f64 = word.parse().ok().filter(|_| word.contains('.'))?;
        let short: f64 = format!("{fraction:.11e}").parse().ok()?;
        Some(format!("{short}{}", &piece[word.len()..]))
    };
    text.split_inclusive(is_separator).map(|piece| round(piece).unwrap_or(piece.into())).collect()
}

/// Whether two aggregates can differ only by the order of their tuples.
fn is_alike(left: &str, right: &str) -> bool {
    let [left, right] = [left, right].map(|text| {
        let mut words = Vec::from_iter(rounded(text).split(is_separator).map(String::from));
        words.sort_unstable();
        words
    });
    left == right
}

/// Checks that a key reflects only the last attempt of each batch, which is marked `true`. A state
/// may skip that attempt if it has applied an equal one. Returns the expected and the actual values
/// of each bug.
fn check_key<'a>(updates: &[(&'a StateUpdate, bool)]) -> Vec<(TopologyBugKind, [&'a str; 2])> {
    let (mut expected, mut bugs) = (updates[0].0.stored.as_deref(), Vec::new());
    let mut failed: Vec<&StateUpdate> = Vec::new();
    for &(update, is_last) in updates {
        if !is_last {
            failed.push(update);
            continue;
        }
        // Any attempt with this result is acceptable. A maximum, for example, is idempotent.
        let attempts = failed.iter().copied().chain([update]);
        let applied = attempts
            .filter(|attempt| attempt.stored.is_some() && attempt.result == update.result)
            .max_by_key(|attempt| {
                (is_alike(&attempt.partial, &update.partial), attempt.stored.as_deref() == expected)
            });
        let partial = applied.map_or("nothing", |applied| &applied.partial);
        if !is_alike(partial, &update.partial) {
            bugs.push((TopologyBugKind::BatchChanged, [update.partial.as_str(), partial]));
        } else if let Some((expected, stored)) =
            expected.zip(applied.and_then(|attempt| attempt.stored.as_deref()))
            && expected != stored
        {
            let kind = match failed.iter().any(|attempt| attempt.result == stored) {
                true => TopologyBugKind::BatchCountedTwice,
                false => TopologyBugKind::StateInField,
            };
            bugs.push((kind, [expected, stored]));
        }
        expected = Some(&update.result);
        failed.clear();
    }
    bugs
}
