//! Timers of keyed state.
//!
//! The timers of a key are stored in a cell of its row, as one time or an ascending list of times.
//! Event times are integers and processing times are floats. Timers are therefore checkpointed,
//! restored and rescaled like any other state. An index orders them by time and then by key hash,
//! so that the order does not depend on history. The index is rebuilt from the rows on first use
//! after a restore.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::prefetch::{ListPart, RowPrefetcher};
use super::timer_heap::TimerHeap;
use super::timer_queue::TimerQueue;
use super::{Key, KeyedState};
use crate::time::{TimeDomain, Timer};
use crate::value::{ListPool, Value, clear_row, push_row};

/// The timer index of a task, and the slot of the cell in which each row stores its times.
#[derive(Clone, Debug)]
pub(super) struct Timers {
    slot: u16,
    /// One queue per time domain; `None` until the rows have been scanned. A deleted timer is
    /// removed lazily, when it reaches the front.
    index: Option<[TimerQueue; 2]>,
    /// Number of timers that were deleted since the scan.
    deleted: usize,
    /// A second index of the event-time timers, if ties must fire in Flink's order.
    heap: Option<TimerHeap>,
    pool: ListPool,
    prefetcher: RowPrefetcher,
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

/// Returns the times in a timer cell, in ascending order.
fn times(cell: &Value) -> &[Value] {
    match cell {
        Value::List(times) => times,
        Value::Null => &[],
        time => core::slice::from_ref(time),
    }
}

/// Searches for a time like `binary_search`. Both ends are checked first, because a firing timer is
/// usually the first and a new one is usually the last.
#[inline(always)]
fn find_time(cell: &Value, domain: TimeDomain, at: i64) -> Result<usize, usize> {
    let sorted = times(cell);
    match (domain, sorted) {
        (_, []) => Err(0),
        (TimeDomain::Event, [Value::Int(first), ..]) if *first == at => Ok(0),
        (TimeDomain::Event, [.., Value::Int(last)]) if *last < at => Err(sorted.len()),
        _ => search_time(sorted, domain, at),
    }
}

#[inline(never)]
fn search_time(sorted: &[Value], domain: TimeDomain, at: i64) -> Result<usize, usize> {
    // The end of the list is in the cache, and a scan has only one unpredictable branch.
    let (time, older) = (encode_time(domain, at), sorted.len().saturating_sub(8));
    match (older..sorted.len()).rfind(|place| sorted[*place] <= time) {
        Some(place) if sorted[place] == time => Ok(place),
        Some(place) => Err(place + 1),
        None => sorted[..older].binary_search(&time),
    }
}

/// Adds a time to a cell or removes it. Returns whether the cell changed.
fn update_times(
    cell: &mut Value,
    domain: TimeDomain,
    at: i64,
    is_set: bool,
    pool: &mut ListPool,
) -> bool {
    let place = match find_time(cell, domain, at) {
        Err(place) if is_set => place,
        Ok(place) if !is_set => place,
        _ => return false,
    };
    match cell {
        Value::List(sorted) if is_set => {
            let sorted = Arc::make_mut(sorted);
            sorted.insert(place, Value::Null);
            sorted[place].set(encode_time(domain, at));
        }
        // A single remaining time is stored without a list.
        Value::List(sorted) if sorted.len() == 2 => {
            let (domain, at) = decode_time(&sorted[1 - place]).expect("the list has times");
            pool.release(cell);
            cell.set(encode_time(domain, at));
        }
        Value::List(sorted) => drop(Arc::make_mut(sorted).remove(place)),
        Value::Null => cell.set(encode_time(domain, at)),
        // A second time needs a list: copy the old time twice, then overwrite one copy.
        _ if is_set => {
            let mut list = pool.take();
            let sorted = Arc::make_mut(&mut list);
            (0..2).for_each(|_| cell.push_to(sorted));
            sorted[place].set(encode_time(domain, at));
            cell.set(Value::List(list));
        }
        _ => cell.set(Value::Null),
    }
    true
}

impl KeyedState {
    /// Stores timers in the cell at `slot`, if given.
    #[must_use]
    pub fn with_timers(mut self, slot: Option<u16>) -> Self {
        if let Some(slot) = slot {
            self.check_slot(slot);
        }
        self.timers = slot.map(|slot| Timers {
            slot,
            index: None,
            deleted: 0,
            heap: None,
            pool: ListPool::default(),
            prefetcher: RowPrefetcher::default(),
        });
        self
    }

    /// Lets event-time timers of equal time fire in the order of one task of Flink. That order
    /// depends on history, so only a harness uses it.
    pub(crate) fn with_timer_heap(mut self) -> Self {
        if let Some(timers) = &mut self.timers {
            timers.heap = Some(TimerHeap::default());
        }
        self
    }

    pub(crate) fn timer_heap(&mut self, domain: TimeDomain) -> Option<&mut TimerHeap> {
        self.timers.as_mut()?.heap.as_mut().filter(|_| domain == TimeDomain::Event)
    }

    /// Removes the heap's first timer that is due by `earliest` and still exists. Returns the
    /// position of its row.
    fn pop_heap(&mut self, domain: TimeDomain, earliest: i64) -> Option<usize> {
        loop {
            let heap = self.timer_heap(domain)?;
            let (at, hash) = heap.first().filter(|(at, _)| *at <= earliest)?;
            heap.remove((at, hash));
            if let Some(position) = self.timer_owner(domain, at, hash) {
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

    /// Whether any key has a pending timer in either time domain.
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
        self.update_timer_cell(TimeDomain::Event, at, true);
    }

    /// Adds a time to the current key's cell or removes it. Returns whether the cell changed.
    fn update_timer_cell(&mut self, domain: TimeDomain, at: i64, is_set: bool) -> bool {
        if self.timers.is_none() || !is_set && self.position.is_none() {
            return false;
        }
        let position = self.begin_write();
        let Timers { slot, pool, .. } = self.timers.as_mut().expect("timers are declared");
        let cell = self.rows.cell_mut(position, *slot);
        let has_changed = update_times(cell, domain, at, is_set, pool);
        if matches!(cell, Value::Null) {
            self.remove_if_empty(position);
        }
        has_changed
    }

    /// Returns the position of the lowest key with this hash that has a timer at this time.
    #[inline]
    fn timer_owner(&self, domain: TimeDomain, at: i64, hash: i32) -> Option<usize> {
        let (slot, rows) = (self.timers_cell()?, &self.rows);
        let mut owner = None;
        for position in rows.with_hash(hash) {
            if find_time(rows.cell(position, slot), domain, at).is_ok()
                && owner.is_none_or(|other| rows.key(position) < rows.key(other))
            {
                owner = Some(position);
            }
        }
        owner
    }

    /// Sets or deletes a timer of the current key. Returns false if no timers are declared.
    pub fn change_timer(&mut self, domain: TimeDomain, at: i64, is_set: bool) -> bool {
        if self.timers.is_none() {
            return false;
        }
        let hash = self.position.map_or(self.hash, |position| self.rows.hash(position));
        let has_changed = self.update_timer_cell(domain, at, is_set);
        if has_changed && let Some(heap) = self.timer_heap(domain) {
            if is_set { heap.insert((at, hash)) } else { heap.remove((at, hash)) }
        }
        if has_changed && let Some(Timers { index: Some(index), deleted, .. }) = &mut self.timers {
            match is_set {
                true => index[domain as usize].push(at, hash),
                false => *deleted += 1,
            }
            // Rebuilding the index drops the deleted timers, at amortized constant cost.
            if *deleted > 1_000 + self.rows.len() + (index[0].len() + index[1].len()) / 2 {
                self.invalidate_timer_index();
            }
        }
        true
    }

    /// Returns the time of the earliest pending timer in milliseconds, or `None` if there is none.
    #[inline]
    pub fn first_timer(&mut self, domain: TimeDomain) -> Option<i64> {
        self.due_timer(domain, i64::MAX).map(|(at, _)| at)
    }

    /// Returns the earliest processing-time timer of the first 200 rows, without the index.
    pub fn sample_processing_timer(&self) -> Option<i64> {
        let slot = self.timers_cell()?;
        let sampled = (0..self.rows.len().min(200)).flat_map(|at| times(self.rows.cell(at, slot)));
        let processing =
            sampled.filter_map(decode_time).filter(|time| time.0 == TimeDomain::Processing);
        processing.map(|(_, at)| at).min()
    }

    /// Removes the earliest timer in a time domain if it is due by `until`, and makes its key
    /// current. Returns its time, and writes its key to `key`.
    pub fn pop_timer(&mut self, domain: TimeDomain, until: i64, key: &mut Key) -> Option<i64> {
        let (at, mut position) = self.due_timer(domain, until)?;
        if let Some(heap) = self.timer_heap(domain) {
            heap.flush(until);
        }
        let first_in_heap = self.pop_heap(domain, at);
        let Timers { index, prefetcher, .. } = self.timers.as_mut()?;
        let queue = &mut index.as_mut()?[domain as usize];
        // If the heap chooses the timer, its queue entry becomes stale and is dropped later.
        match first_in_heap {
            Some(first) => position = first,
            None => queue.pop(),
        }
        if let Some(hashes) = queue.take_upcoming(until) {
            self.rows.prefetch_with(prefetcher, ListPart::All, hashes);
        }
        prefetcher.advance(self.rows.flat());
        clear_row(key);
        push_row(key, self.rows.key(position));
        (self.position, self.is_change_noted) = (Some(position), false);
        self.current_group = self.rows.group(position);
        self.update_timer_cell(domain, at, false);
        Some(at)
    }

    /// Returns the row of a timer's key as it was before [`KeyedState::pop_timer`] returned it.
    pub(crate) fn row_before(&self, popped: &Timer<'_>) -> Option<Vec<Value>> {
        let mut row = self.row(popped.key).unwrap_or_default().to_vec();
        row.resize(self.cells.into(), Value::Null);
        let cell = &mut row[usize::from(self.timers_cell()?)];
        update_times(cell, popped.domain, popped.at, true, &mut ListPool::default());
        Some(row)
    }

    /// Returns the earliest timer up to `until`: its time, and the position of its row.
    fn due_timer(&mut self, domain: TimeDomain, until: i64) -> Option<(i64, usize)> {
        loop {
            let (at, hash) = self.timer_queue(domain)?.first(until)?;
            if let Some(position) = self.timer_owner(domain, at, hash) {
                return Some((at, position));
            }
            // No row has this timer any more, so drop the stale index entry.
            self.timer_queue(domain)?.pop();
            self.timers.as_mut()?.prefetcher.advance(self.rows.flat());
        }
    }

    #[inline(always)]
    fn timer_queue(&mut self, domain: TimeDomain) -> Option<&mut TimerQueue> {
        if self.timers.as_ref()?.index.is_none() {
            self.scan_timers();
        }
        Some(&mut self.timers.as_mut()?.index.as_mut()?[domain as usize])
    }

    /// Rebuilds the index from the rows.
    #[cold]
    fn scan_timers(&mut self) {
        let (Some(timers), rows) = (&mut self.timers, &self.rows) else { return };
        let index = timers.index.insert(Default::default());
        for position in 0..rows.len() {
            let times = times(rows.cell(position, timers.slot));
            for (domain, at) in times.iter().filter_map(decode_time) {
                index[domain as usize].push(at, rows.hash(position));
            }
        }
        timers.deleted = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_found_as_by_binary_search() {
        for len in 0..12 {
            let cell = Value::List(Arc::new((0..len).map(|at| Value::Int(2 * at)).collect()));
            for at in -1..=2 * len {
                let expected = times(&cell).binary_search(&at.into());
                assert_eq!(find_time(&cell, TimeDomain::Event, at), expected);
            }
        }
    }
}
