//! The audit of one task, from its start or restore to the next.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use hashbrown::HashTable;
use stormglass_api::ids::CheckpointId;
use stormglass_api::operators::audit::{Call, Effects, SavedKey};
use stormglass_api::state_table::Key;
use stormglass_api::time::TimeDomain;
use stormglass_api::value::{Value, fingerprint};

use super::versions::{StateId, VersionId, Versions};
use crate::specification::{AppliedRule, Mismatch, Rule, Specification, Step};

/// Number of a task's last changelog transactions that can fail to commit.
const OPEN_TRANSACTIONS: usize = 64;

#[derive(Clone, Debug)]
struct LiveKey {
    key: Key,
    /// `None` if the inputs behind the key's restored state are unknown.
    specification: Option<Box<dyn Specification>>,
    /// The version that was last saved.
    version: Option<VersionId>,
    /// Whether the operator has state for the key.
    has_state: bool,
    has_timers: bool,
    state_items: usize,
    /// The key's entries in [`TaskAudit::due`].
    due: [Option<i64>; 2],
}

/// A saving of the task's state, and the versions that it makes obsolete once it is final.
#[derive(Clone, Debug)]
struct Save {
    checkpoint: Option<CheckpointId>,
    replaced: Vec<VersionId>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct TaskAudit {
    keys: HashTable<LiveKey>,
    /// The keys by the time at which they are due, in event time and in processing time.
    due: [BTreeSet<(i64, Key)>; 2],
    /// The effects of the timers that have fired in the current round.
    fired: BTreeMap<Key, Effects>,
    /// The versions that the next saving replaces.
    replaced: Vec<VersionId>,
    saves: VecDeque<Save>,
}

impl TaskAudit {
    pub(super) fn awaits_clock(&self) -> bool {
        let [_, by_clock] = &self.due;
        !by_clock.is_empty()
    }

    pub(super) fn first_due_watermark(&self) -> Option<i64> {
        let [by_watermark, _] = &self.due;
        by_watermark.first().map(|(time, _)| *time)
    }

    /// Makes the key of a call live. Returns whether its inputs so far are known.
    pub(super) fn admit(
        &mut self,
        call: &Call,
        initial: &dyn Specification,
        versions: &Versions,
    ) -> bool {
        let hash = fingerprint(&call.key);
        let new_key = || {
            let specification = match call.restored {
                Some(state) => versions.restore(StateId { key: hash, state }),
                None => Some(initial.clone_box()),
            };
            let key = call.key.clone();
            LiveKey {
                key,
                specification,
                version: None,
                has_state: true,
                has_timers: false,
                state_items: 0,
                due: [None; 2],
            }
        };
        let entry = self.keys.entry(hash, |live| live.key == call.key, |it| fingerprint(&it.key));
        let live = entry.or_insert_with(new_key).into_mut();
        live.has_state = call.has_state;
        live.has_timers = call.has_timers;
        live.state_items = call.state_items;
        live.specification.is_some()
    }

    /// Keeps the effects of a timer until the end of its round.
    pub(super) fn on_timer(&mut self, call: &Call) {
        self.fired.entry(call.key.clone()).or_default().append(&call.effects);
    }

    /// Ends a round of timers. Returns the effects for each key that has fired or should have.
    pub(super) fn end_round(&mut self, domain: TimeDomain, until: i64) -> BTreeMap<Key, Effects> {
        let mut fired = std::mem::take(&mut self.fired);
        let due = &self.due[usize::from(domain == TimeDomain::Processing)];
        for (_, key) in due.iter().take_while(|(at, _)| *at <= until) {
            if !fired.contains_key(key) {
                fired.insert(key.clone(), Effects::default());
            }
        }
        fired
    }

    /// Returns the rules for late inputs that a step would apply. The key stays unchanged.
    pub(super) fn late_rules(&self, step: &Step<'_>) -> Vec<AppliedRule> {
        let mut rules = Vec::new();
        let live = self.keys.find(fingerprint(step.key), |live| live.key == step.key);
        if let Some(mut copy) = live.and_then(|live| live.specification.clone()) {
            // The step has not happened, so a mismatch means nothing.
            _ = copy.check(step, &mut rules);
        }
        rules.retain(|applied| matches!(applied.rule, Rule::LateRow | Rule::LateVersion));
        rules
    }

    /// Checks a step of a live key, and forgets the key if nothing is left of it.
    pub(super) fn check(
        &mut self,
        step: &Step<'_>,
        rules: &mut Vec<AppliedRule>,
    ) -> Result<(), Mismatch> {
        let entry = self.keys.find_entry(fingerprint(step.key), |live| live.key == step.key);
        let mut entry = entry.expect("the key is live");
        let live = entry.get_mut();
        let (mut due, mut is_empty) = ([None; 2], true);
        if let Some(specification) = &mut live.specification {
            specification.check(step, rules)?;
            if specification.max_state_items().is_some_and(|max| live.state_items > max) {
                return Err(Mismatch::LeftoverState);
            }
            is_empty = specification.is_empty();
            if !is_empty {
                due = [specification.due_watermark(), specification.due_clock()];
            } else if live.has_state && !live.has_timers && specification.releases_state() {
                return Err(Mismatch::LeftoverState);
            }
        }
        for ((index, old), new) in self.due.iter_mut().zip(live.due).zip(due) {
            reschedule(index, step.key, old, new);
        }
        live.due = due;
        if !live.has_state {
            self.replaced.extend(live.version.take());
            // The empty key of a bolt without state is kept, because the next tuple has it, too.
            if is_empty && !step.key.is_empty() {
                entry.remove();
            }
        }
        Ok(())
    }

    pub(super) fn on_saved(
        &mut self,
        checkpoint: Option<CheckpointId>,
        keys: &[SavedKey],
        versions: &mut Versions,
    ) {
        let mut replaced = std::mem::take(&mut self.replaced);
        for saved in keys {
            let id = StateId { key: fingerprint(&saved.key), state: saved.state };
            if let Some(live) = self.keys.find_mut(id.key, |live| live.key == saved.key)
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
        if let Some(at) = self.saves.iter().position(|save| save.checkpoint == Some(oldest)) {
            self.forget_replaced(at + 1, versions);
        }
    }

    fn forget_replaced(&mut self, saves: usize, versions: &mut Versions) {
        let replaced = self.saves.drain(..saves).flat_map(|save| save.replaced);
        replaced.for_each(|version| versions.forget(version));
    }
}

fn reschedule(index: &mut BTreeSet<(i64, Key)>, key: &[Value], old: Option<i64>, new: Option<i64>) {
    if old == new {
        return;
    }
    if let Some(old) = old {
        index.remove(&(old, key.to_vec()));
    }
    index.extend(new.map(|at| (at, key.to_vec())));
}
