//! The invariants of state: an acked tuple stays in a running total, and a batch counts once.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_format::allowance::FateRule;
use stormglass_sim::time::Span;

use super::account::Account;
use super::mistake::{Mistake, MistakeKind};
use super::trace::{Answer, Emit, StateUpdate, StormEvent, Task, Trace, TupleId};
use crate::job::Guarantee;
use crate::rows::Parts;

/// A batch that has begun within this time before the end is not counted: there is always one.
const BATCH_TIME: Span = Span::secs(5);

/// The numbers in the output of bolts that differ for equal input, and that never fall without
/// faults. The other parts of such a row are its key.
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
    pub(super) fn learn(traces: &[&Trace]) -> RunningTotals {
        let mut totals = RunningTotals::default();
        for trace in traces {
            let inputs = BTreeMap::from_iter(trace.emits().map(|emit| (emit.tuple, &emit.values)));
            let (mut ordinals, mut outputs) = (BTreeMap::new(), BTreeMap::new());
            for emit in trace.emits() {
                let (name, topology) = (trace.topology.component(emit.task), &trace.topology);
                // A window acks a tuple when that leaves its total.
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

    fn of<'a>(&self, trace: &Trace, emit: &'a Emit) -> Vec<(Total<'a>, f64)> {
        let name = trace.topology.component(emit.task).to_string();
        let Some(varying) = self.varying.get(&(name.clone(), emit.stream.clone())) else {
            return Vec::new();
        };
        let (values, key): (Vec<_>, Vec<_>) =
            emit.row().parts(&Parts::new()).into_iter().partition(|(it, _)| varying.contains(it));
        let numbers = values.into_iter().filter_map(|(part, text)| {
            let has_fallen = self.falling.contains(&(name.clone(), part.clone()));
            let number = text.trim_matches('"').parse().ok().filter(|_| !has_fallen)?;
            Some(((emit.task, emit.stream.as_str(), part, key.clone()), number))
        });
        numbers.collect()
    }

    /// Finds the totals that are lower after a restart than they were for an acked tuple of `owed`.
    pub(super) fn find_losses(&self, trace: &Trace, owed: &BTreeSet<TupleId>) -> Vec<Mistake> {
        let mut losses = Vec::new();
        let mut unacked: BTreeMap<_, Vec<&Emit>> = BTreeMap::new();
        let mut levels: BTreeMap<Total<'_>, (f64, &Emit)> = BTreeMap::new();
        for entry in &trace.entries {
            let acked = match &entry.event {
                StormEvent::Emitted(emit) => {
                    for (total, number) in self.of(trace, emit) {
                        if let Some((level, before)) = levels.get(&total)
                            && number < *level
                            && before.tuple.life() < emit.tuple.life()
                        {
                            let bolt = trace.topology.component(emit.task);
                            let evidence = vec![before.values.join(", "), emit.values.join(", ")];
                            losses.push(Mistake::new(MistakeKind::StateInField, bolt, evidence));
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
    promise: Option<Guarantee>,
    account: &mut Account,
) -> Vec<Mistake> {
    let (mut attempts, mut committed) = (BTreeMap::new(), BTreeMap::new());
    // A task's attempt is known by the start of its worker and the index of its entry.
    let (mut finishing, mut last_attempts) = (BTreeMap::new(), BTreeMap::new());
    let mut keys: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (index, entry) in trace.entries.iter().enumerate() {
        match &entry.event {
            // A worker that was cut off is behind its successor.
            StormEvent::Batch(task, txid, _) if committed.get(task) >= Some(txid) => {}
            StormEvent::Batch(task, txid, false) => {
                attempts.entry((task, txid)).or_insert((0, entry.at)).0 += 1
            }
            StormEvent::Batch(task, txid, true) => {
                committed.insert(*task, *txid);
                account.complete += 1;
                account.replayed +=
                    u64::from(attempts.get(&(task, txid)).is_some_and(|it| it.0 > 1));
                attempts.retain(|open, _| open.0 != task || open.1 > txid);
            }
            StormEvent::Finishes(task, txid) => {
                finishing.insert((task, entry.life), index);
                let last = last_attempts.entry((task, txid)).or_default();
                *last = (entry.life, index).max(*last);
            }
            StormEvent::Updated(update @ StateUpdate { task, state, key, .. }) => {
                account.updates += 1;
                let attempt = finishing.get(&(task, entry.life)).copied();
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
    let counted = BTreeSet::from_iter(last_attempts.values().map(|(_, index)| Some(*index)));
    let mut mistakes = Vec::new();
    for ((task, _, key), updates) in keys {
        let updates = updates.iter().map(|(update, attempt)| (*update, counted.contains(attempt)));
        for (kind, values) in check_key(&Vec::from_iter(updates)) {
            let evidence = values.map(|text| format!("{key} -> {text}"));
            mistakes.push(Mistake::new(kind, trace.topology.component(task), evidence.into()));
        }
    }
    mistakes.retain(|mistake| {
        let is_repeat = mistake.kind == MistakeKind::BatchCountedTwice;
        let rule = if is_repeat { FateRule::RepeatedRows } else { FateRule::MissingRows };
        !promise.is_some_and(|guarantee| rule.is_permitted_by(guarantee))
    });
    mistakes
}

fn is_separator(letter: char) -> bool {
    !letter.is_alphanumeric() && !matches!(letter, '-' | '.')
}

/// Rounds the fractions in a text to 12 digits: the last ones of a sum follow its batches.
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
fn is_alike(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(|text| {
        let mut words = Vec::from_iter(rounded(text).split(is_separator).map(String::from));
        words.sort_unstable();
        words
    });
    one == other
}

/// Checks that a key has the last attempt of each batch, which is marked, and no other. A
/// state may skip that if it has applied an equal one. Returns the right and the wrong values.
fn check_key<'a>(updates: &[(&'a StateUpdate, bool)]) -> Vec<(MistakeKind, [&'a str; 2])> {
    let (mut right, mut mistakes) = (updates[0].0.stored.as_deref(), Vec::new());
    let mut failed: Vec<&StateUpdate> = Vec::new();
    for &(update, is_last) in updates {
        if !is_last {
            failed.push(update);
            continue;
        }
        // Any attempt with this result can vouch for it. A maximum, say, survives a second one.
        let attempts = failed.iter().copied().chain([update]);
        let applied =
            attempts.filter(|it| it.stored.is_some() && it.result == update.result).max_by_key(
                |it| (is_alike(&it.partial, &update.partial), it.stored.as_deref() == right),
            );
        let partial = applied.map_or("nothing", |applied| &applied.partial);
        if !is_alike(partial, &update.partial) {
            mistakes.push((MistakeKind::BatchChanged, [update.partial.as_str(), partial]));
        } else if let Some((right, stored)) = right.zip(applied.and_then(|it| it.stored.as_deref()))
            && right != stored
        {
            let kind = match failed.iter().any(|attempt| attempt.result == stored) {
                true => MistakeKind::BatchCountedTwice,
                false => MistakeKind::StateInField,
            };
            mistakes.push((kind, [right, stored]));
        }
        right = Some(&update.result);
        failed.clear();
    }
    mistakes
}
