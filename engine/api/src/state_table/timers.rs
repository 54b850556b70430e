//! Timers of keyed state.
//!
//! The timers of a key are stored in a cell of its row, as one time or an ascending list of times.
//! Event times are integers and processing times are floats. Timers are therefore checkpointed,
//! restored and rescaled like any other state. An index orders them by time and then by key hash,
//! so that the order does not depend on history. The index is rebuilt from the rows on first use
//! after a restore.

use alloc::collections::BinaryHeap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::timer_heap::TimerHeap;
use super::{Key, KeyedState};
use crate::time::{TimeDomain, Timer};
use crate::value::Value;

#[derive(Clone, Debug)]
pub(super) struct Timers {
    slot: u16,
    /// By time domain; `None` until the rows have been scanned.
    index: Option<[TimerQueue; 2]>,
    /// Number of timers that were deleted since the scan.
    deleted: usize,
    /// The event-time timers again, if those of equal time fire in Flink's order.
    heap: Option<TimerHeap>,
}

/// Time and key hash of each timer, as one number. A deleted timer stays until it is the first.
type TimerQueue = BinaryHeap<Reverse<i128>>;

/// Flips the sign bit of the hash, so that its unsigned bits sort as the signed hash does.
fn queue_entry(at: i64, hash: i32) -> Reverse<i128> {
    Reverse(i128::from(at) << 64 | i128::from((hash ^ i32::MIN) as u32))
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

fn times(cell: &Value) -> &[Value] {
    match cell {
        Value::List(times) => times,
        Value::Null => &[],
        time => core::slice::from_ref(time),
    }
}

/// Searches a time like `binary_search`. The first time fires next, and most new ones are last.
#[inline]
fn find_time(cell: &Value, at: &Value) -> Result<usize, usize> {
    match times(cell) {
        [first, ..] if first == at => Ok(0),
        sorted @ [.., last] if last < at => Err(sorted.len()),
        sorted => sorted.binary_search(at),
    }
}

/// Adds a time to a cell or removes it. Returns whether the cell changed.
fn update_times(cell: &mut Value, at: Value, is_set: bool) -> bool {
    let place = match find_time(cell, &at) {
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
            let sorted = if place == 0 { [at, cell.clone()] } else { [cell.clone(), at] };
            *cell = Value::List(Arc::new(Vec::from(sorted)));
        }
        _ => *cell = Value::Null,
    }
    true
}

impl KeyedState {
    /// Stores timers in the cell at `slot`, if given.
    #[must_use]
    pub fn with_timers(mut self, slot: Option<u16>) -> Self {
        self.timers = slot.map(|slot| Timers { slot, index: None, deleted: 0, heap: None });
        self
    }

    /// Lets event-time timers of equal time fire in the order of one task of Flink. That order
    /// depends on history, so only a harness uses it.
    pub(crate) fn with_timer_heap(mut self) -> Self {
        self.timers.iter_mut().for_each(|timers| timers.heap = Some(TimerHeap::default()));
        self
    }

    pub(crate) fn timer_heap(&mut self, domain: TimeDomain) -> Option<&mut TimerHeap> {
        self.timers.as_mut()?.heap.as_mut().filter(|_| domain == TimeDomain::Event)
    }

    /// Removes the heap's first timer at the earliest time. Returns the position of its row.
    fn pop_heap(&mut self, domain: TimeDomain, earliest: i64) -> Option<usize> {
        loop {
            let heap = self.timer_heap(domain)?;
            let (at, hash) = heap.first().filter(|(at, _)| *at <= earliest)?;
            heap.remove((at, hash));
            if let Some(position) = self.timer_owner(&Value::Int(at), hash) {
                return Some(position);
            }
        }
    }

    pub(super) fn timers_cell(&self) -> Option<u16> {
        self.timers.as_ref().map(|timers| timers.slot)
    }

    /// Drops the timer index. Must be called after rows are replaced.
    pub(crate) fn invalidate_timer_index(&mut self) {
        if let Some(timers) = &mut self.timers {
            timers.index = None;
        }
    }

    #[inline]
    pub fn has_timers(&mut self) -> bool {
        self.first_timer(TimeDomain::Event).is_some()
            || self.first_timer(TimeDomain::Processing).is_some()
    }

    /// Planted bug: empties the index, so that the existing timers never fire.
    pub fn lose_timers(&mut self) {
        if let Some(timers) = &mut self.timers {
            timers.index = Some(Default::default());
        }
    }

    /// Planted bug: puts a fired timer back into the current key's row.
    pub fn keep_timer(&mut self, at: i64) {
        if let Some(slot) = self.timers_cell() {
            self.update(slot, &mut |cell| _ = update_times(cell, Value::Int(at), true));
        }
    }

    /// Returns the position of the lowest key with this hash that has a timer at this time.
    fn timer_owner(&self, at: &Value, hash: i32) -> Option<usize> {
        let (slot, rows) = (self.timers_cell()?, &self.rows);
        let has_timer = |position: &usize| find_time(rows.cell(*position, slot), at).is_ok();
        rows.with_hash(hash).filter(has_timer).min_by_key(|position| rows.key(*position))
    }

    /// Sets or deletes a timer of the current key. Returns false if no timers are declared.
    pub fn change_timer(&mut self, domain: TimeDomain, at: i64, is_set: bool) -> bool {
        let Some(slot) = self.timers_cell() else { return false };
        let hash = self.position.map_or(self.hash, |position| self.rows.hash(position));
        let mut has_changed = false;
        self.update(slot, &mut |cell| {
            has_changed = update_times(cell, encode_time(domain, at), is_set)
        });
        if has_changed && let Some(heap) = self.timer_heap(domain) {
            if is_set { heap.insert((at, hash)) } else { heap.remove((at, hash)) }
        }
        if has_changed && let Some(Timers { index: Some(index), deleted, .. }) = &mut self.timers {
            match is_set {
                true => index[domain as usize].push(queue_entry(at, hash)),
                false => *deleted += 1,
            }
            // A new scan drops the deleted timers, at a constant cost for each.
            if *deleted > 1_000 + self.rows.len() + (index[0].len() + index[1].len()) / 2 {
                self.invalidate_timer_index();
            }
        }
        true
    }

    #[inline]
    pub fn first_timer(&mut self, domain: TimeDomain) -> Option<i64> {
        self.due_timer(domain, i64::MAX).map(|(at, _)| at)
    }

    /// Removes the earliest timer in a time domain if it is due by `until`, and makes its key
    /// current.
    pub fn pop_timer(&mut self, domain: TimeDomain, until: i64) -> Option<(i64, Key)> {
        let (at, mut position) = self.due_timer(domain, until)?;
        self.timer_heap(domain).into_iter().for_each(|heap| heap.flush(until));
        match self.pop_heap(domain, at) {
            Some(first) => position = first,
            None => _ = self.timer_queue(domain)?.pop(),
        }
        let key = self.rows.key(position).to_vec();
        self.select(self.rows.hash(position), &key);
        self.update(self.timers_cell()?, &mut |cell| {
            _ = update_times(cell, encode_time(domain, at), false)
        });
        Some((at, key))
    }

    /// Returns the row of a timer's key as it was before [`KeyedState::pop_timer`] returned it.
    pub(crate) fn row_before(&self, popped: &Timer<'_>) -> Option<Vec<Value>> {
        let mut row = self.row(popped.key).unwrap_or_default().to_vec();
        row.resize(self.cells.into(), Value::Null);
        let time = encode_time(popped.domain, popped.at);
        update_times(&mut row[usize::from(self.timers_cell()?)], time, true);
        Some(row)
    }

    /// Loads the rows of most event-time timers up to `until` into the CPU cache.
    pub fn prefetch_timers(&self, until: i64) {
        if let Some(Timers { index: Some(index), .. }) = &self.timers
            && self.rows.has_many_lists()
        {
            let (queue, last) = (&index[TimeDomain::Event as usize], queue_entry(until, i32::MAX));
            // Entries are reversed, so `>=` means "not later". Early ones are near the heap's top.
            let limit = if queue.peek() >= Some(&last) { 512 } else { 0 };
            let due = queue.iter().take(limit).filter(|timer| **timer >= last);
            self.prefetch(due.map(|Reverse(entry)| *entry as i32 ^ i32::MIN));
        }
    }

    /// Returns the earliest timer up to `until`: its time, and the position of its row.
    fn due_timer(&mut self, domain: TimeDomain, until: i64) -> Option<(i64, usize)> {
        loop {
            let Reverse(first) = *self.timer_queue(domain)?.peek()?;
            let (at, hash) = ((first >> 64) as i64, first as i32 ^ i32::MIN);
            if at > until {
                return None;
            }
            if let Some(position) = self.timer_owner(&encode_time(domain, at), hash) {
                return Some((at, position));
            }
            self.timer_queue(domain)?.pop();
        }
    }

    fn timer_queue(&mut self, domain: TimeDomain) -> Option<&mut TimerQueue> {
        let (Timers { slot, index, deleted, .. }, rows) = (self.timers.as_mut()?, &self.rows);
        let scan = || {
            let mut index = <[TimerQueue; 2]>::default();
            for position in 0..rows.len() {
                for (domain, at) in times(rows.cell(position, *slot)).iter().filter_map(decode_time)
                {
                    index[domain as usize].push(queue_entry(at, rows.hash(position)));
                }
            }
            *deleted = 0;
            index
        };
        Some(&mut index.get_or_insert_with(scan)[domain as usize])
    }
}
