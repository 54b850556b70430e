//! The event queue: pops in the order of (time, sequence), cancels in O(1).
//!
//! A calendar queue in three parts. The *open* slots are one small sorted list. The *near* ring has
//! 512 slots of 33 us, which stay unsorted until they are opened. Beyond its 17 ms are five *far*
//! timing wheels of 256 slots, each slot as wide as the whole wheel below it. A far slot cascades
//! into finer slots when it is due, so an event moves once per power of 256 in its distance and
//! never passes through a heap. While few events are queued, as in an idle cluster, all slots are
//! open.
//!
//! Items stay in a slab and do not move with their keys. A popped item stays *parked* under its
//! handle until it is taken, so a timer that waits for a busy lane can still be cancelled.
//! Cancelling removes the key from its slot and leaves no tombstone. Large slots release their
//! memory when they are emptied.
//!
//! Limits, asserted: 2^24 events at a time, 2^40 in a run.

use alloc::vec::Vec;
use core::mem;

use crate::time::Instant;

#[cfg(test)]
mod tests;

/// Base-2 logarithm of the width of a near slot in nanoseconds.
const NEAR_SHIFT: u32 = 15;
const NEAR_SLOTS: u64 = 1 << 9;
/// Number of slots per far wheel.
const FAR_SLOTS: u64 = 1 << 8;
/// Number of far wheels. Together they cover all 64 bits of time.
const WHEELS: usize = 5;
/// While fewer events than this are open, up to `LOOKAHEAD` more slots are opened. Events that are
/// due soon then go straight into the sorted list.
const MIN_OPEN: usize = 4;
const LOOKAHEAD: u64 = 32;
/// All slots are opened when at most this number of events is queued, and closed again above
/// `MAX_OPEN`.
const SPARSE: usize = 128;
const MAX_OPEN: usize = 384;
/// From this number of events within the near ring on, its slots are faster than the sorted list.
const DENSE: usize = 48;
/// Number of open keys that are searched linearly on insertion. Most new events are due this soon.
const LINEAR_SCAN: usize = 10;
/// Highest possible number of a near slot.
const LAST_SLOT: u64 = u64::MAX >> NEAR_SHIFT;
/// Maximum capacity, in keys, that an emptied slot retains.
const RETAINED_CAPACITY: usize = 64;

const CELL_BITS: u32 = 24;
const SEQ_BITS: u32 = 40;
const CELL_MASK: u64 = (1 << CELL_BITS) - 1;
const SEQ_MASK: u64 = (1 << SEQ_BITS) - 1;
const NIL: u32 = u32::MAX;
/// Special values of [`Cell::wheel`]. Otherwise 0 is the near ring or the open list, and `w + 1` is
/// far wheel `w`.
const PARKED: u8 = 0xfe;
const FREE: u8 = 0xff;

const _: () = assert!(NEAR_SHIFT + 9 + 8 * WHEELS as u32 == 64, "the wheels reach the end of time");

/// Handle of a queued or parked item. A generation number detects stale handles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Handle(pub(crate) u64);

impl Handle {
    const fn cell(self) -> usize {
        (self.0 & CELL_MASK) as usize
    }
}

/// An entry of the slab: one item, and the place of its key in the calendar.
#[derive(Clone, Debug)]
struct Cell<T> {
    /// time:64 | sequence:40 | cell:24, as in the calendar.
    key: u128,
    generation: u64,
    /// Position in the calendar slot (not maintained in the open list), or the next free cell if
    /// this one is free.
    index: u32,
    wheel: u8,
    item: Option<T>,
}

/// A calendar queue of items ordered by time.
#[derive(Clone, Debug)]
pub(crate) struct Queue<T> {
    cells: Vec<Cell<T>>,
    free: u32,
    sequence: u64,
    /// Number of queued items, excluding parked ones.
    queued: usize,
    /// Number of queued and parked items.
    live: usize,
    /// Number of the last open near slot. Invariant: near slots are in `(cursor, cursor +
    /// NEAR_SLOTS]`, and far slots of a wheel are in `(c, c + FAR_SLOTS]`, where slot `c` contains
    /// `cursor`.
    cursor: u64,
    /// Keys of the open slots in descending order, so that the next one is last.
    open: Vec<u128>,
    near: Vec<Vec<u128>>,
    /// One bit per slot, set if it has keys; `far_map` is the same for each wheel.
    near_map: [u64; NEAR_SLOTS as usize / 64],
    near_count: usize,
    far: Vec<Vec<u128>>,
    far_map: [[u64; FAR_SLOTS as usize / 64]; WHEELS],
    /// No occupied far slot starts before this near slot; `u64::MAX` if there is none.
    far_next: u64,
    /// Cause of each item, if causes are recorded.
    causes: Option<Causes>,
}

/// Number of the kernel event that added each item.
#[derive(Clone, Debug, Default)]
struct Causes {
    /// Cause that is recorded for new items.
    current: u64,
    by_cell: Vec<u64>,
}

#[inline]
const fn time_of(key: u128) -> u64 {
    (key >> 64) as u64
}
#[inline]
const fn cell_of(key: u128) -> usize {
    (key as u64 & CELL_MASK) as usize
}
#[inline]
fn with_time(key: u128, time: Instant) -> u128 {
    (u128::from(time.0) << 64) | u128::from(key as u64)
}
/// The number of time bits below a slot of far wheel `w`.
const fn far_shift(w: usize) -> u32 {
    NEAR_SHIFT + 9 + 8 * w as u32
}

impl Causes {
    #[cold]
    fn record(&mut self, cell: usize) {
        if self.by_cell.len() <= cell {
            self.by_cell.resize(cell + 1, 0);
        }
        self.by_cell[cell] = self.current;
    }
}

impl<T> Queue<T> {
    pub(crate) fn new() -> Self {
        Queue {
            cells: Vec::new(),
            free: NIL,
            sequence: 0,
            queued: 0,
            live: 0,
            cursor: 0,
            open: Vec::new(),
            near: (0..NEAR_SLOTS).map(|_| Vec::new()).collect(),
            near_map: [0; NEAR_SLOTS as usize / 64],
            near_count: 0,
            far: (0..FAR_SLOTS as usize * WHEELS).map(|_| Vec::new()).collect(),
            far_map: [[0; FAR_SLOTS as usize / 64]; WHEELS],
            far_next: u64::MAX,
            causes: None,
        }
    }

    /// Starts recording a cause for each new item.
    pub(crate) fn record_causes(&mut self) {
        self.causes.get_or_insert_default();
    }

    pub(crate) fn forget_causes(&mut self) {
        self.causes = None;
    }

    /// Sets the cause for items that are added from now on.
    #[inline]
    pub(crate) fn set_current_cause(&mut self, cause: u64) {
        if let Some(causes) = &mut self.causes {
            causes.current = cause;
        }
    }

    /// Returns the cause for new items; zero unless causes are recorded.
    #[inline]
    pub(crate) fn current_cause(&self) -> u64 {
        self.causes.as_ref().map_or(0, |causes| causes.current)
    }

    /// Returns the cause of an item, or zero if none was recorded. Valid until the item's cell is
    /// reused.
    pub(crate) fn cause(&self, handle: Handle) -> u64 {
        let causes = self.causes.as_ref().and_then(|causes| causes.by_cell.get(handle.cell()));
        causes.copied().unwrap_or(0)
    }

    /// Overrides the cause of an item.
    #[inline]
    pub(crate) fn set_cause(&mut self, handle: Handle, cause: u64) {
        if let Some(causes) = &mut self.causes {
            causes.by_cell[handle.cell()] = cause;
        }
    }

    /// Number of queued items, excluding parked ones.
    pub(crate) fn len(&self) -> usize {
        self.queued
    }

    /// Iterates over all queued and parked items, in an arbitrary but deterministic order.
    pub(crate) fn items(&self) -> impl Iterator<Item = &T> {
        self.cells.iter().filter_map(|c| c.item.as_ref())
    }

    /// Whether all queued and parked items match `filter`. If all items are in the open list, as in
    /// an idle world, only that list is visited.
    pub(crate) fn all(&self, filter: impl Fn(&T) -> bool) -> bool {
        if self.open.len() < self.live {
            return self.items().all(filter);
        }
        self.open.iter().rev().all(|key| self.cells[cell_of(*key)].item.iter().all(&filter))
    }

    /// Returns the time and handle of each queued item that matches `filter`, in pop order.
    pub(crate) fn find(&self, filter: impl Fn(&T) -> bool) -> Vec<(Instant, Handle)> {
        let queued = self.cells.iter().filter(|c| c.wheel < PARKED);
        let mut found: Vec<&Cell<T>> =
            queued.filter(|c| c.item.as_ref().is_some_and(&filter)).collect();
        found.sort_unstable_by_key(|c| c.key);
        let handle_of = |c: &Cell<T>| Handle((c.generation << CELL_BITS) | cell_of(c.key) as u64);
        found.into_iter().map(|c| (Instant(time_of(c.key)), handle_of(c))).collect()
    }

    /// Like [`Queue::find`] for all items. If all are in the open list, as in an idle world, no
    /// sort is needed.
    pub(crate) fn in_order(&self) -> Vec<(Instant, Handle)> {
        if self.open.len() < self.queued {
            return self.find(|_| true);
        }
        let handle = |cell: usize| Handle((self.cells[cell].generation << CELL_BITS) | cell as u64);
        self.open.iter().rev().map(|key| (Instant(time_of(*key)), handle(cell_of(*key)))).collect()
    }

    /// Size of the slab, which equals the peak number of live items.
    pub(crate) fn cell_count(&self) -> usize {
        self.cells.len()
    }

    /// Total capacity of all slots, in keys.
    #[cfg(test)]
    pub(crate) fn key_capacity(&self) -> usize {
        let slots = self.near.iter().chain(&self.far).chain([&self.open]);
        slots.map(Vec::capacity).sum()
    }

    /// Adds an item. An item that is earlier than the last popped one is popped next.
    #[inline(always)]
    pub(crate) fn push(&mut self, time: Instant, item: T) -> Handle {
        let handle = self.enqueue(time);
        self.fill(handle, item)
    }

    /// Adds an item that is parked from the start.
    pub(crate) fn park(&mut self, item: T) -> Handle {
        let handle = self.allocate(0);
        self.cells[handle.cell()].wheel = PARKED;
        self.fill(handle, item)
    }

    /// Queues an empty cell. The caller stores the item afterwards, so that it is moved only once.
    #[inline(never)]
    fn enqueue(&mut self, time: Instant) -> Handle {
        assert!(self.sequence < SEQ_MASK, "a run has at most 2^40 events");
        self.queued += 1;
        let sort_key = (u128::from(time.0) << 64) | u128::from(self.sequence << CELL_BITS);
        self.sequence += 1;
        let handle = self.allocate(sort_key);
        self.place(sort_key | handle.cell() as u128);
        handle
    }

    #[inline(always)]
    fn fill(&mut self, handle: Handle, item: T) -> Handle {
        // A free cell has no item: there is nothing to drop.
        mem::forget(self.cells[handle.cell()].item.replace(item));
        handle
    }

    /// Takes a cell from the free list.
    #[inline(always)]
    fn allocate(&mut self, sort_key: u128) -> Handle {
        if self.free == NIL {
            self.grow();
        }
        let cell_id = self.free;
        let cell = &mut self.cells[cell_id as usize];
        self.free = cell.index;
        self.live += 1;
        cell.key = sort_key | u128::from(cell_id);
        if let Some(causes) = &mut self.causes {
            causes.record(cell_id as usize);
        }
        Handle((cell.generation << CELL_BITS) | u64::from(cell_id))
    }

    #[cold]
    fn grow(&mut self) {
        self.free = self.cells.len() as u32;
        assert!(u64::from(self.free) < CELL_MASK, "at most 2^24 events at a time");
        self.cells.push(Cell { key: 0, generation: 0, index: NIL, wheel: FREE, item: None });
    }

    /// Inserts a key into the slot for its time, and stores the position in its cell.
    #[inline(always)]
    fn place(&mut self, key: u128) {
        let slot = time_of(key) >> NEAR_SHIFT;
        let cell = &mut self.cells[cell_of(key)];
        if slot <= self.cursor {
            cell.wheel = 0;
            self.place_open(key);
        } else if slot - self.cursor <= NEAR_SLOTS {
            let s = (slot % NEAR_SLOTS) as usize;
            cell.wheel = 0;
            cell.index = self.near[s].len() as u32;
            self.near[s].push(key);
            self.near_map[s / 64] |= 1 << (s % 64);
            self.near_count += 1;
        } else {
            self.place_far(key);
        }
    }

    /// Inserts a key into the open list. Returns to the calendar slots if the list has become too
    /// long, or too dense, to insert into quickly.
    #[inline(always)]
    fn place_open(&mut self, key: u128) {
        let earlier = self.insert_open(key);
        let is_near = |next: &u128| (time_of(key) - time_of(*next)) >> NEAR_SHIFT < NEAR_SLOTS;
        if self.open.len() > MAX_OPEN
            || earlier > 2 * DENSE && self.open.last().is_some_and(is_near)
        {
            self.close_later_slots();
        }
    }

    /// Inserts a key into the sorted open list. Returns the number of earlier keys, or 0 if there
    /// are fewer than `LINEAR_SCAN`.
    #[inline(always)]
    fn insert_open(&mut self, key: u128) -> usize {
        let open = &mut self.open;
        if let Some(later) = open.len().checked_sub(LINEAR_SCAN)
            && open[later] < key
        {
            // Comparing only times is faster than comparing whole keys, and few times are equal.
            let mut index = open[..later].partition_point(|&k| time_of(k) > time_of(key));
            while open[index] > key {
                index += 1;
            }
            open.insert(index, key);
            return open.len() - 1 - index;
        }
        let mut index = open.len();
        open.push(key);
        while index > 0 && open[index - 1] < key {
            open[index] = open[index - 1];
            index -= 1;
        }
        open[index] = key;
        0
    }

    /// Inserts a key into the finest far wheel that reaches its time.
    #[inline(never)]
    fn place_far(&mut self, key: u128) {
        for w in 0..WHEELS {
            let shift = far_shift(w);
            let number = time_of(key) >> shift;
            if number - ((self.cursor << NEAR_SHIFT) >> shift) <= FAR_SLOTS {
                let s = (number % FAR_SLOTS) as usize;
                let list = &mut self.far[w * FAR_SLOTS as usize + s];
                let cell = &mut self.cells[cell_of(key)];
                cell.wheel = w as u8 + 1;
                cell.index = list.len() as u32;
                list.push(key);
                self.far_map[w][s / 64] |= 1 << (s % 64);
                self.far_next = self.far_next.min(number << (shift - NEAR_SHIFT));
                return;
            }
        }
        unreachable!("the last wheel reaches the end of time");
    }

    /// Pops the next item that is due by `limit`. The item stays parked under the returned handle.
    #[inline(always)]
    pub(crate) fn pop(&mut self, limit: Instant) -> Option<(Instant, Handle)> {
        if self.open.is_empty() && !self.refill(limit.0 >> NEAR_SHIFT) {
            return None;
        }
        let key = *self.open.last().expect("the open slot was filled");
        if time_of(key) > limit.0 {
            return None;
        }
        self.open.pop();
        self.queued -= 1;
        let cell = &mut self.cells[cell_of(key)];
        cell.wheel = PARKED;
        let handle = Handle((cell.generation << CELL_BITS) | cell_of(key) as u64);
        Some((Instant(time_of(key)), handle))
    }

    /// Refills the empty open list with the next events. Returns false if there are none, or if
    /// none was found up to near slot `limit`.
    #[inline(never)]
    fn refill(&mut self, limit: u64) -> bool {
        if self.queued <= SPARSE && self.near_count < DENSE {
            self.open_all();
            return !self.open.is_empty();
        }
        loop {
            let near = self.next_near();
            let next = near.min(self.far_next);
            if next > limit || next == u64::MAX {
                return false;
            }
            if self.far_next <= near {
                self.cascade();
                continue;
            }
            if self.open.capacity() > RETAINED_CAPACITY {
                self.open = Vec::new();
            }
            mem::swap(&mut self.open, &mut self.near[(near % NEAR_SLOTS) as usize]);
            self.mark_opened(near, self.open.len());
            if self.open.len() < MIN_OPEN {
                self.open_more((near + LOOKAHEAD).min(self.far_next - 1));
            }
            if self.open.len() > 1 {
                self.sort_open();
            }
            return true;
        }
    }

    fn sort_open(&mut self) {
        self.open.sort_unstable_by(|a, b| b.cmp(a));
    }

    /// Moves the keys of all slots into the open list, and sets the cursor to `LAST_SLOT`.
    fn open_all(&mut self) {
        if self.cursor == LAST_SLOT {
            return;
        }
        let far = (&mut self.far, self.far_map.as_flattened_mut());
        for (lists, map) in [(&mut self.near, &mut self.near_map[..]), far] {
            for (word, bits) in map.iter_mut().enumerate() {
                while *bits != 0 {
                    let s = 64 * word + bits.trailing_zeros() as usize;
                    *bits &= *bits - 1;
                    self.open.extend(mem::take(&mut lists[s]));
                }
            }
        }
        for &key in &self.open {
            self.cells[cell_of(key)].wheel = 0;
        }
        self.sort_open();
        (self.cursor, self.near_count, self.far_next) = (LAST_SLOT, 0, u64::MAX);
    }

    /// Closes all slots except that of the next event, if all are open.
    #[cold]
    fn close_later_slots(&mut self) {
        let Some(&next) = self.open.last().filter(|_| self.cursor == LAST_SLOT) else { return };
        self.cursor = time_of(next) >> NEAR_SHIFT;
        let later = self.open.partition_point(|&key| time_of(key) >> NEAR_SHIFT > self.cursor);
        let open = self.open.split_off(later);
        for key in mem::replace(&mut self.open, open) {
            self.place(key);
        }
    }

    /// Opens near slots up to `last`, until `MIN_OPEN` events are open.
    fn open_more(&mut self, last: u64) {
        while self.open.len() < MIN_OPEN {
            let near = self.next_near();
            if near > last {
                self.cursor = last;
                return;
            }
            let list = &mut self.near[(near % NEAR_SLOTS) as usize];
            let keys = list.len();
            // A call of `memcpy` costs more than these few keys.
            while let Some(key) = list.pop() {
                self.open.push(key);
            }
            self.mark_opened(near, keys);
        }
    }

    /// Updates the cursor and counters after the keys of a near slot have moved to the open list.
    fn mark_opened(&mut self, slot: u64, keys: usize) {
        let s = (slot % NEAR_SLOTS) as usize;
        self.cursor = slot;
        self.near_map[s / 64] &= !(1 << (s % 64));
        self.near_count -= keys;
    }

    /// Returns the number of the next occupied near slot, or `u64::MAX`.
    #[inline]
    fn next_near(&self) -> u64 {
        if self.near_count == 0 {
            return u64::MAX;
        }
        self.cursor + 1 + first_set(&self.near_map, ((self.cursor + 1) % NEAR_SLOTS) as usize)
    }

    /// Redistributes the far slots that start at `far_next` to finer slots, and updates `far_next`.
    fn cascade(&mut self) {
        assert!(self.far_next > self.cursor, "far slots lie ahead");
        let start = self.far_next << NEAR_SHIFT;
        self.cursor = self.far_next - 1;
        for w in (0..WHEELS).rev() {
            let shift = far_shift(w);
            let number = start >> shift;
            let s = (number % FAR_SLOTS) as usize;
            let occupied = self.far_map[w][s / 64] >> (s % 64) & 1 == 1;
            if number << shift != start || !occupied {
                continue;
            }
            self.far_map[w][s / 64] &= !(1 << (s % 64));
            let mut list = mem::take(&mut self.far[w * FAR_SLOTS as usize + s]);
            assert!(list.iter().all(|&k| time_of(k) >> shift == number), "one lap at a time");
            for key in list.drain(..) {
                self.place(key);
            }
            if list.capacity() <= RETAINED_CAPACITY {
                self.far[w * FAR_SLOTS as usize + s] = list;
            }
        }
        self.update_far_next();
    }

    fn update_far_next(&mut self) {
        self.far_next = u64::MAX;
        for (w, map) in self.far_map.iter().enumerate() {
            if map.iter().any(|&m| m != 0) {
                let shift = far_shift(w);
                let from = ((self.cursor << NEAR_SHIFT) >> shift) + 1;
                let number = from + first_set(map, (from % FAR_SLOTS) as usize);
                self.far_next = self.far_next.min(number << (shift - NEAR_SHIFT));
            }
        }
    }

    /// Returns the item of a handle, whether queued or parked.
    #[inline]
    pub(crate) fn get(&self, handle: Handle) -> Option<&T> {
        let cell = self.cells.get(handle.cell())?;
        if cell.generation != handle.0 >> CELL_BITS {
            return None;
        }
        cell.item.as_ref()
    }

    /// Removes a parked item. Returns `None` if it was cancelled or is still queued.
    #[inline(always)]
    pub(crate) fn take(&mut self, handle: Handle) -> Option<T> {
        let cell_id = handle.cell();
        let cell = self.cells.get_mut(cell_id)?;
        if cell.generation != handle.0 >> CELL_BITS || cell.wheel != PARKED {
            return None;
        }
        self.release(cell_id)
    }

    /// Removes a parked item and returns the result of `extract`, which saves one move. The rest of
    /// the item is leaked, so it must own nothing.
    ///
    /// # Panics
    /// If the handle is stale.
    #[inline(always)]
    pub(crate) fn take_with<R>(&mut self, handle: Handle, extract: impl FnOnce(&mut T) -> R) -> R {
        let cell_id = handle.cell();
        let cell = &mut self.cells[cell_id];
        assert!(cell.generation == handle.0 >> CELL_BITS && cell.wheel == PARKED, "it is parked");
        cell.generation += 1;
        cell.wheel = FREE;
        cell.index = self.free;
        self.free = cell_id as u32;
        self.live -= 1;
        let part = extract(cell.item.as_mut().expect("a parked cell has an item"));
        mem::forget(cell.item.take());
        part
    }

    /// Removes an item, whether queued or parked. Returns `None` if the handle is stale.
    pub(crate) fn cancel(&mut self, handle: Handle) -> Option<T> {
        self.take(handle).or_else(|| self.remove_queued(handle))
    }

    /// Removes a queued item. Returns `None` if it has already been popped.
    pub(crate) fn remove_queued(&mut self, handle: Handle) -> Option<T> {
        self.remove_key(handle).and_then(|key| self.release(cell_of(key)))
    }

    /// Moves a queued item to another time, keeping its handle and sequence number. Returns false
    /// if it has already been popped.
    pub(crate) fn reschedule(&mut self, handle: Handle, time: Instant) -> bool {
        let Some(key) = self.remove_key(handle) else { return false };
        let key = with_time(key, time);
        self.cells[cell_of(key)].key = key;
        self.queued += 1;
        self.place(key);
        true
    }

    /// Like [`Queue::reschedule`] for many items, which must be queued.
    pub(crate) fn reschedule_all(&mut self, moves: impl Iterator<Item = (Handle, Instant)>) {
        let is_all_open = self.cursor == LAST_SLOT;
        for (handle, time) in moves {
            let cell = &mut self.cells[handle.cell()];
            let is_queued = cell.generation == handle.0 >> CELL_BITS && cell.wheel < PARKED;
            assert!(is_queued, "only a queued item is moved");
            if is_all_open {
                cell.key = with_time(cell.key, time);
            } else {
                self.reschedule(handle, time);
            }
        }
        if is_all_open {
            // Most items keep their order, so each is inserted near the end.
            let empty = Vec::with_capacity(self.open.capacity());
            for key in mem::replace(&mut self.open, empty) {
                self.insert_open(self.cells[cell_of(key)].key);
            }
        }
    }

    /// Removes the key of a queued item from the calendar.
    fn remove_key(&mut self, handle: Handle) -> Option<u128> {
        let cell_id = handle.cell();
        let cell = self.cells.get(cell_id)?;
        if cell.generation != handle.0 >> CELL_BITS || cell.wheel == PARKED {
            return None;
        }
        let (key, wheel, index) = (cell.key, cell.wheel as usize, cell.index as usize);
        self.queued -= 1;
        if wheel == 0 && time_of(key) >> NEAR_SHIFT <= self.cursor {
            let open_index = self.open.partition_point(|&k| k > key);
            assert!(self.open[open_index] == key, "an open key is in the open slot");
            self.open.remove(open_index);
            return Some(key);
        }
        let (list, map, s) = if wheel == 0 {
            let s = (time_of(key) >> NEAR_SHIFT) as usize % NEAR_SLOTS as usize;
            self.near_count -= 1;
            (&mut self.near[s], &mut self.near_map[s / 64], s)
        } else {
            let w = wheel - 1;
            let s = (time_of(key) >> far_shift(w)) as usize % FAR_SLOTS as usize;
            (&mut self.far[w * FAR_SLOTS as usize + s], &mut self.far_map[w][s / 64], s)
        };
        assert!(list[index] == key, "a cell knows where its key is");
        list.swap_remove(index);
        if let Some(&moved) = list.get(index) {
            self.cells[cell_of(moved)].index = index as u32;
        }
        if list.is_empty() {
            *map &= !(1 << (s % 64));
            if list.capacity() > RETAINED_CAPACITY {
                *list = Vec::new();
            }
        }
        Some(key)
    }

    #[inline(always)]
    fn release(&mut self, cell_id: usize) -> Option<T> {
        let cell = &mut self.cells[cell_id];
        cell.generation += 1;
        cell.wheel = FREE;
        cell.index = self.free;
        self.free = cell_id as u32;
        self.live -= 1;
        cell.item.take()
    }
}

/// Returns the distance from `from` to the first set bit at or after it, wrapping around. At least
/// one bit must be set.
#[inline]
fn first_set(map: &[u64], from: usize) -> u64 {
    let (word, bit) = (from / 64, from % 64);
    let first = map[word] >> bit;
    if first != 0 {
        return u64::from(first.trailing_zeros());
    }
    let mut distance = 64 - bit as u64;
    for k in 1..=map.len() {
        let m = map[(word + k) % map.len()];
        if m != 0 {
            return distance + u64::from(m.trailing_zeros());
        }
        distance += 64;
    }
    unreachable!("an empty map is not searched");
}
