//! Audits one task, from its start or restore until the next one.
//!
//! Each key in use has a *specification*, a model that checks the steps of that key, and is
//! addressed by a `Slot`. A *round* is the timers that one advance of time fires. They are checked
//! together, so that a missing one is noticed. A *version* is a copy of a specification that is
//! saved with a snapshot, for a later restore.

use std::collections::{BTreeSet, VecDeque};

use hashbrown::HashTable;
use stormglass_api::ids::CheckpointId;
use stormglass_api::operators::audit::{AuditedKey, Call, Effects, KeyFacts, SavedKey};
use stormglass_api::time::TimeDomain;
use stormglass_api::value::{Value, compare_keys, fingerprint, rows_equal};

use super::versions::{StateId, VersionId, Versions};
use crate::specification::{AppliedRule, Due, KeyStatus, Mismatch, Rule, Specification, Step};

/// Number of a task's last changelog transactions that can fail to commit.
const OPEN_TRANSACTIONS: usize = 64;

/// The index of a live key in [`TaskAudit::keys`].
pub(super) type Slot = usize;

#[derive(Clone, Debug)]
struct LiveKey {
    key: AuditedKey,
    /// `None` if the inputs behind the key's restored state are unknown.
    specification: Option<Box<dyn Specification>>,
    /// The version that was last saved.
    version: Option<VersionId>,
    /// The operator's state.
    state: KeyFacts,
    /// The key's entry in [`TaskAudit::due`].
    due: Option<Due>,
    /// The index of its effects in the current round.
    fired: Option<usize>,
}

/// One snapshot of the task's state, and the versions that it makes obsolete once it is final.
#[derive(Clone, Debug)]
struct Save {
    checkpoint: Option<CheckpointId>,
    replaced: Vec<VersionId>,
}

/// The keys whose timers have fired in a round, or should have.
#[derive(Clone, Debug, Default)]
struct Round {
    slots: Vec<Slot>,
    /// One for each slot, and empty ones from earlier rounds.
    effects: Vec<Effects>,
}

impl Round {
    /// Adds a key unless it is there, and returns its effects so far.
    fn join(&mut self, slot: Slot, live: &mut LiveKey) -> &mut Effects {
        let index = *live.fired.get_or_insert_with(|| {
            self.slots.push(slot);
            self.slots.len() - 1
        });
        if index == self.effects.len() {
            self.effects.push(Effects::default());
        }
        &mut self.effects[index]
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct TaskAudit {
    keys: Vec<LiveKey>,
    /// The slots in use, by the fingerprints of their keys.
    slots: HashTable<Slot>,
    free_slots: Vec<Slot>,
    /// Tried first, because an operator with one key is audited for each tuple.
    last_admitted: Option<Slot>,
    /// The keys by the time at which they are due, in event time and in processing time.
    due: [BTreeSet<(i64, Slot)>; 2],
    /// The first time of `due` in event time, which is read after each tuple.
    first_due_watermark: Option<i64>,
    round: Round,
    /// The versions that the next snapshot replaces.
    replaced: Vec<VersionId>,
    saves: VecDeque<Save>,
}

impl TaskAudit {
    pub(super) fn first_due_watermark(&self) -> Option<i64> {
        self.first_due_watermark
    }

    #[inline(always)]
    pub(super) fn find(&self, key: &[Value]) -> Option<Slot> {
        match self.last_admitted {
            Some(slot) if rows_equal(self.keys[slot].key.values(), key) => Some(slot),
            _ => self.search(key),
        }
    }

    #[inline(never)]
    fn search(&self, key: &[Value]) -> Option<Slot> {
        self.slots.find(fingerprint(key), |slot| self.keys[*slot].key.values() == key).copied()
    }

    /// Returns the slot of a call's key, adding the key if it is new, and records the operator's
    /// state for it.
    #[inline(always)]
    pub(super) fn admit(
        &mut self,
        call: &Call,
        initial: &dyn Specification,
        versions: &Versions,
    ) -> Slot {
        let slot = self.find(&call.key).unwrap_or_else(|| self.insert(call, initial, versions));
        let live = &mut self.keys[slot];
        self.last_admitted = Some(slot);
        live.state = call.state;
        slot
    }

    #[inline(never)]
    fn insert(&mut self, call: &Call, initial: &dyn Specification, versions: &Versions) -> Slot {
        let key = AuditedKey::new(&call.key);
        let specification = match call.restored {
            Some(state) => versions.restore(StateId { key: key.fingerprint(), state }),
            None => Some(initial.clone_box()),
        };
        let (hash, slot) = (key.fingerprint(), self.free_slots.pop().unwrap_or(self.keys.len()));
        let live = LiveKey {
            key,
            specification,
            version: None,
            state: call.state,
            due: None,
            fired: None,
        };
        match self.keys.get_mut(slot) {
            Some(free) => *free = live,
            None => self.keys.push(live),
        }
        self.slots.insert_unique(hash, slot, |slot| self.keys[*slot].key.fingerprint());
        slot
    }

    fn remove(&mut self, slot: Slot) {
        let live = &mut self.keys[slot];
        assert!(live.fired.is_none(), "a round of timers ends before the next tuple");
        live.specification = None;
        let entry = self.slots.find_entry(live.key.fingerprint(), |other| *other == slot);
        entry.expect("the key is live").remove();
        self.free_slots.push(slot);
        self.last_admitted = None;
    }

    /// Whether the inputs of a key so far are known.
    pub(super) fn is_known(&self, slot: Slot) -> bool {
        self.keys[slot].specification.is_some()
    }

    /// Keeps the effects of a timer until the end of its round.
    pub(super) fn on_timer(&mut self, slot: Slot, effects: &Effects) {
        self.round.join(slot, &mut self.keys[slot]).append(effects);
    }

    /// Ends a round of timers: checks each key that has fired or should have, in the order of keys.
    pub(super) fn end_round<E>(
        &mut self,
        domain: TimeDomain,
        until: i64,
        mut check: impl FnMut(&mut Self, Slot, &[Value], &Effects) -> Result<(), E>,
    ) -> Result<(), E> {
        let due = &self.due[usize::from(domain == TimeDomain::Processing)];
        for (_, slot) in due.iter().take_while(|(time, _)| *time <= until) {
            self.round.join(*slot, &mut self.keys[*slot]);
        }
        if self.round.slots.is_empty() {
            return Ok(());
        }
        let mut round = std::mem::take(&mut self.round);
        let key_of = |slot: &Slot| self.keys[*slot].key.values();
        round.slots.sort_unstable_by(|a, b| compare_keys(key_of(a), key_of(b)));
        for &slot in &round.slots {
            let live = &mut self.keys[slot];
            let effects = &mut round.effects[live.fired.take().expect("it has joined the round")];
            let key = live.key.clone();
            check(self, slot, key.values(), effects)?;
            effects.clear();
        }
        round.slots.clear();
        self.round = round;
        Ok(())
    }

    /// Returns the rules for late inputs that a step would apply. The key stays unchanged.
    pub(super) fn late_rules(&self, slot: Slot, step: &Step<'_>) -> Vec<AppliedRule> {
        let mut rules = Vec::new();
        if let Some(mut copy) = self.keys[slot].specification.clone() {
            // The step has not happened, so a mismatch means nothing.
            _ = copy.check(step, &mut rules);
        }
        rules.retain(|applied| matches!(applied.rule, Rule::LateRow | Rule::LateVersion));
        rules
    }

    /// Checks a step of a live key, and forgets the key if nothing is left of it.
    #[inline(always)]
    pub(super) fn check(
        &mut self,
        slot: Slot,
        step: &Step<'_>,
        rules: &mut Vec<AppliedRule>,
    ) -> Result<(), Mismatch> {
        let live = &mut self.keys[slot];
        let KeyStatus { due, is_empty, releases_state, max_state_items } =
            match &mut live.specification {
                Some(specification) => {
                    specification.check(step, rules)?;
                    specification.status()
                }
                None => KeyStatus::EMPTY,
            };
        // The operator leaks state if it stores more than the specification allows, or keeps state
        // for a finished key without a timer to clear it.
        if max_state_items.is_some_and(|max| live.state.items > max)
            || is_empty && releases_state && live.state.has_state && !live.state.has_timers
        {
            return Err(Mismatch::LeftoverState);
        }
        let due = due.filter(|_| !is_empty);
        if due != live.due {
            reschedule(&mut self.due, slot, std::mem::replace(&mut live.due, due), due);
            let [by_watermark, _] = &self.due;
            self.first_due_watermark = by_watermark.first().map(|(time, _)| *time);
        }
        if !live.state.has_state {
            self.replaced.extend(live.version.take());
            // The empty key of a bolt without state is kept, because the next tuple has it, too.
            if is_empty && !step.key.is_empty() {
                self.remove(slot);
            }
        }
        Ok(())
    }

    /// Saves a version for each key in a snapshot, and queues the versions that these replace. A
    /// changelog transaction has no `checkpoint`.
    pub(super) fn on_saved(
        &mut self,
        checkpoint: Option<CheckpointId>,
        keys: &[SavedKey],
        versions: &mut Versions,
    ) {
        let mut replaced = std::mem::take(&mut self.replaced);
        for saved in keys {
            let id = StateId { key: saved.key.fingerprint(), state: saved.state };
            if let Some(slot) = self.find(saved.key.values())
                && let live = &mut self.keys[slot]
                && let Some(specification) = &live.specification
            {
                replaced.extend(live.version.replace(versions.save(id, &**specification)));
            }
        }
        if checkpoint.is_some() || !replaced.is_empty() {
            self.saves.push_back(Save { checkpoint, replaced });
        }
        if checkpoint.is_none() && self.saves.len() > OPEN_TRANSACTIONS {
            self.forget_replaced(1, versions);
        }
    }

    /// Forgets the versions that the task had replaced when it took part in a checkpoint.
    pub(super) fn forget_before(&mut self, oldest: CheckpointId, versions: &mut Versions) {
        if let Some(index) = self.saves.iter().position(|save| save.checkpoint == Some(oldest)) {
            self.forget_replaced(index + 1, versions);
        }
    }

    fn forget_replaced(&mut self, saves: usize, versions: &mut Versions) {
        self.saves.drain(..saves).for_each(|save| versions.forget(&save.replaced));
    }
}

/// Moves a key from its `old` due time to its `new` one.
fn reschedule(
    index: &mut [BTreeSet<(i64, Slot)>; 2],
    slot: Slot,
    old: Option<Due>,
    new: Option<Due>,
) {
    let place = |due| match due {
        Due::Watermark(time) => (0, time),
        Due::Clock(time) => (1, time),
    };
    if let Some((domain, time)) = old.map(place) {
        index[domain].remove(&(time, slot));
    }
    if let Some((domain, time)) = new.map(place) {
        index[domain].insert((time, slot));
    }
}
