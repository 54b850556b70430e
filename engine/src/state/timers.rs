//! Timers of keyed state.
//!
//! The timers of a key are stored in a cell of its row, as one time or an ascending list of times.
//! Event times are integers and processing times are floats. Timers are therefore checkpointed,
//! restored and rescaled like any other state. An index orders them by time and then by key hash,
//! so that the order does not depend on history. The index is rebuilt from the rows on first use
//! after a restore.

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
    /// Time and key hash of each timer; `None` until the rows have been scanned.
    index: Option<BTreeSet<(TimeDomain, i64, i32)>>,
}

const fn encode_time(domain: TimeDomain, at: i64) -> Value {
    match domain {
        TimeDomain::Event => Value::Int(at),
        TimeDomain::Processing => Value::Float(at as f64),
    }
}

fn decode_time(value: &Value) -> Option<(TimeDomain, i64)> {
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

/// Adds a time to a cell or removes it. Returns whether the cell changed.
fn update_times(cell: &mut Value, at: Value, is_set: bool) -> bool {
    let place = match times(cell).binary_search(&at) {
        Err(place) if is_set => place,
        Ok(place) if !is_set => place,
        _ => return false,
    };
    match cell {
        Value::List(sorted) if is_set => Arc::make_mut(sorted).insert(place, at),
        Value::List(sorted) if sorted.len() == 2 => *cell = sorted[1 - place].clone(),
        Value::List(sorted) => drop(Arc::make_mut(sorted).remove(place)),
        Value::Null => *cell = at,
        _ if is_set => {
            let mut sorted = Vec::from([cell.clone()]);
            sorted.insert(place, at);
            *cell = Value::List(Arc::new(sorted));
        }
        _ => *cell = Value::Null,
    }
    true
}

impl KeyedState {
    /// Stores timers in the cell at `slot`, if given.
    #[must_use]
    pub fn with_timers(mut self, slot: Option<u16>) -> Self {
        self.timers = slot.map(|slot| Timers { slot, index: None });
        self
    }

    /// The cell that holds the timers of a key.
    pub(super) fn timers_cell(&self) -> Option<u16> {
        self.timers.as_ref().map(|timers| timers.slot)
    }

    /// Drops the timer index. Must be called after rows are replaced.
    pub(crate) fn invalidate_timer_index(&mut self) {
        if let Some(timers) = &mut self.timers {
            timers.index = None;
        }
    }

    pub fn has_timers(&mut self) -> bool {
        self.index_timers();
        let index = self.timers.as_ref().and_then(|timers| timers.index.as_ref());
        index.is_some_and(|due| !due.is_empty())
    }

    /// Planted bug: empties the index, so that the existing timers never fire.
    pub(crate) fn lose_timers(&mut self) {
        if let Some(timers) = &mut self.timers {
            timers.index = Some(BTreeSet::new());
        }
    }

    /// Planted bug: puts a fired timer back into the current key's row.
    pub(crate) fn keep_timer(&mut self, at: i64) {
        if let Some(slot) = self.timers_cell() {
            self.update(slot, &mut |cell| _ = update_times(cell, Value::Int(at), true));
        }
    }

    /// Returns the position of the lowest key with this hash that has a timer at this time.
    fn timer_owner(&self, at: &Value, hash: i32) -> Option<usize> {
        let (slot, rows) = (self.timers_cell()?, &self.rows);
        let has_timer = |position: &usize| times(rows.cell(*position, slot)).contains(at);
        rows.with_hash(hash).filter(has_timer).min_by_key(|position| rows.key(*position))
    }

    /// Sets or deletes a timer of the current key. Returns false if no timers are declared.
    pub fn change_timer(&mut self, domain: TimeDomain, at: i64, is_set: bool) -> bool {
        let Some(slot) = self.timers_cell() else { return false };
        self.index_timers();
        let key = self.position.map(|position| self.rows.key(position));
        let hash = java::deep_hash_code(key.unwrap_or(&self.key).iter());
        let time = encode_time(domain, at);
        self.update(slot, &mut |cell| _ = update_times(cell, time.clone(), is_set));
        let has_owner = self.timer_owner(&time, hash).is_some();
        if let Some(Timers { index: Some(index), .. }) = &mut self.timers {
            match has_owner {
                true => index.insert((domain, at, hash)),
                false => index.remove(&(domain, at, hash)),
            };
        }
        true
    }

    /// Returns the time of the earliest timer in a time domain.
    pub fn first_timer(&mut self, domain: TimeDomain) -> Option<i64> {
        self.index_timers();
        let index = self.timers.as_ref()?.index.as_ref()?;
        let first = index.range((domain, i64::MIN, i32::MIN)..).next()?;
        (first.0 == domain).then_some(first.1)
    }

    /// Removes the earliest timer in a time domain if it is due by `until`, and makes its key
    /// current.
    pub fn pop_timer(&mut self, domain: TimeDomain, until: i64) -> Option<(i64, Key)> {
        self.index_timers();
        loop {
            let index = self.timers.as_ref()?.index.as_ref()?;
            let first = *index.range((domain, i64::MIN, i32::MIN)..).next()?;
            let (timer_domain, at, hash) = first;
            if timer_domain != domain || at > until {
                return None;
            }
            let owner = self.timer_owner(&encode_time(domain, at), hash);
            if let Some(position) = owner {
                let key = self.rows.key(position).to_vec();
                self.select(hash, &key);
                self.change_timer(domain, at, false);
                return Some((at, key));
            }
            self.timers.as_mut()?.index.as_mut()?.remove(&first);
        }
    }

    fn index_timers(&mut self) {
        let Some(Timers { slot, index: due @ None }) = &mut self.timers else { return };
        let rows = self.rows.entries();
        *due = Some(
            rows.flat_map(|(_, key, row)| {
                let all = times(&row[usize::from(*slot)]).iter().filter_map(decode_time);
                all.map(|(domain, at)| (domain, at, java::deep_hash_code(key.iter())))
            })
            .collect(),
        );
    }
}
