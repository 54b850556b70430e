//! Timers of keyed state.
//!
//! The timers of a key lie in a cell of its row: a time, or a list of several, ascending. A time is
//! an integer in event time and a float in processing time. So they are saved, restored and spread
//! anew like any other state. An index has them in the order of time; those of one time in the
//! order of the hashes of their keys, so that it does not depend on history. It is made of the rows
//! when it is needed first after a restore.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Key, KeyedState};
use crate::api::time::TimeDomain;
use crate::api::value::Value;
use crate::grouping::java;

/// The timers of a task.
#[derive(Clone, Debug)]
pub(super) struct Timers {
    slot: u16,
    /// Times, each with the hash of the key; none until the rows have been looked through.
    due: Option<BTreeSet<(TimeDomain, i64, i32)>>,
}

/// A time as it lies in a cell.
const fn value(domain: TimeDomain, at: i64) -> Value {
    match domain {
        TimeDomain::Event => Value::Int(at),
        TimeDomain::Processing => Value::Float(at as f64),
    }
}

fn read(value: &Value) -> Option<(TimeDomain, i64)> {
    match value {
        Value::Int(at) => Some((TimeDomain::Event, *at)),
        Value::Float(at) => Some((TimeDomain::Processing, *at as i64)),
        _ => None,
    }
}

/// The times in a cell.
fn times(cell: &Value) -> &[Value] {
    match cell {
        Value::List(times) => times,
        Value::Null => &[],
        time => core::slice::from_ref(time),
    }
}

/// Adds a time to a cell, or takes it out. False if it was there already, or was not.
fn change(cell: &mut Value, at: Value, adds: bool) -> bool {
    let mut all: Vec<Value> = times(cell).to_vec();
    let found = all.binary_search(&at);
    match found {
        Err(place) if adds => all.insert(place, at),
        Ok(place) if !adds => drop(all.remove(place)),
        _ => return false,
    }
    *cell = match all.len() {
        0 => Value::Null,
        1 => all.remove(0),
        _ => Value::List(Arc::new(all)),
    };
    true
}

impl KeyedState {
    /// Keeps timers in this cell.
    #[must_use]
    pub fn with_timers(mut self, slot: Option<u16>) -> Self {
        self.timers = slot.map(|slot| Timers { slot, due: None });
        self
    }

    /// The cell that holds the timers of a key.
    pub(super) fn timers_cell(&self) -> Option<u16> {
        self.timers.as_ref().map(|timers| timers.slot)
    }

    /// Rows were replaced: the index has to be made again.
    pub(super) fn forget_timers(&mut self) {
        if let Some(timers) = &mut self.timers {
            timers.due = None;
        }
    }

    /// Whether there is a timer.
    pub fn has_timers(&mut self) -> bool {
        self.index_timers();
        let due = self.timers.as_ref().and_then(|timers| timers.due.as_ref());
        due.is_some_and(|due| !due.is_empty())
    }

    /// A planted bug: none of the timers that there are will ever be found.
    pub(crate) fn lose_timers(&mut self) {
        if let Some(timers) = &mut self.timers {
            timers.due = Some(BTreeSet::new());
        }
    }

    /// A planted bug: a timer stays in the current key's row, though it was taken.
    pub(crate) fn keep_timer(&mut self, at: i64) {
        if let Some(slot) = self.timers_cell() {
            self.update(slot, &mut |cell| _ = change(cell, Value::Int(at), true));
        }
    }

    /// The position of the first key with this hash that has a timer at this time.
    fn holder(&self, at: &Value, hash: i32) -> Option<usize> {
        let (slot, rows) = (self.timers_cell()?, &self.rows);
        let holds = |position: &usize| times(rows.cell(*position, slot)).contains(at);
        rows.with_hash(hash).filter(holds).min_by_key(|position| rows.key(*position))
    }

    /// Sets a timer of the current key, or deletes it. False if no timers are declared.
    pub fn change_timer(&mut self, domain: TimeDomain, at: i64, adds: bool) -> bool {
        let Some(slot) = self.timers_cell() else { return false };
        self.index_timers();
        let key = self.position.map(|position| self.rows.key(position));
        let hash = java::deep_hash_code(key.unwrap_or(&self.key).iter());
        let time = value(domain, at);
        self.update(slot, &mut |cell| _ = change(cell, time.clone(), adds));
        let held = self.holder(&time, hash).is_some();
        if let Some(Timers { due: Some(due), .. }) = &mut self.timers {
            match held {
                true => due.insert((domain, at, hash)),
                false => due.remove(&(domain, at, hash)),
            };
        }
        true
    }

    /// The time of the first timer by a clock.
    pub fn first_timer(&mut self, domain: TimeDomain) -> Option<i64> {
        self.index_timers();
        let due = self.timers.as_ref()?.due.as_ref()?;
        let first = due.range((domain, i64::MIN, i32::MIN)..).next()?;
        (first.0 == domain).then_some(first.1)
    }

    /// Takes the first timer by a clock up to a time, and makes its key the current one.
    pub fn next_timer(&mut self, domain: TimeDomain, until: i64) -> Option<(i64, Key)> {
        self.index_timers();
        loop {
            let due = self.timers.as_ref()?.due.as_ref()?;
            let first = *due.range((domain, i64::MIN, i32::MIN)..).next()?;
            let (of, at, hash) = first;
            if of != domain || at > until {
                return None;
            }
            let holder = self.holder(&value(domain, at), hash);
            if let Some(position) = holder {
                let key = self.rows.key(position).to_vec();
                self.select(hash, &key);
                self.change_timer(domain, at, false);
                return Some((at, key));
            }
            self.timers.as_mut()?.due.as_mut()?.remove(&first);
        }
    }

    fn index_timers(&mut self) {
        let Some(Timers { slot, due: due @ None }) = &mut self.timers else { return };
        let rows = self.rows.entries();
        *due = Some(
            rows.flat_map(|(_, key, row)| {
                let all = times(&row[usize::from(*slot)]).iter().filter_map(read);
                all.map(|(domain, at)| (domain, at, java::deep_hash_code(key.iter())))
            })
            .collect(),
        );
    }
}
