//! The rows of a table, found by the hashes of their keys.

use stormglass_engine::api::value::Value;

/// The slot that leads nowhere.
const NOWHERE: u32 = 0;
/// Minimum number of slots.
const FEWEST: usize = 8;

/// Rows in the order in which they came. So frequent keys lie side by side, whatever their groups
/// are, and looking one up reads little memory.
#[derive(Clone, Debug, Default)]
pub(super) struct Rows {
    /// Of each row the key, then the cells; nulls fill up what is shorter than others.
    values: Vec<Value>,
    /// How many values each row has there.
    width: usize,
    heads: Vec<Head>,
    /// A row is in the first free slot from the one on that the low bits of its [`mixed`] hash
    /// name. The slot has one more than the row's number in those bits, and the hash in the others.
    /// A power of two, at most half of them taken; none without rows.
    slots: Vec<u32>,
}

/// What there is to know of a row besides its values.
#[derive(Clone, Copy, Debug)]
pub(super) struct Head {
    pub(super) hash: i32,
    pub(super) group: u16,
    /// Number of values in the key.
    key: u16,
}

/// Neighbouring keys have neighbouring hashes: in the product all bits depend on all.
#[inline(always)]
fn mixed(hash: i32) -> usize {
    (u64::from(hash as u32).wrapping_mul(0xd6e8_feb8_6659_fd93) >> 32) as usize
}

/// Reads each line of the processor's cache that a list lies in.
#[inline(always)]
fn touch<T>(all: &[T], read: impl Fn(&T) -> bool) {
    let lines = all.iter().step_by(64 / size_of::<T>());
    std::hint::black_box(lines.fold(false, |sum, one| sum ^ read(one)));
}

impl Rows {
    /// Number of rows.
    pub(super) fn len(&self) -> usize {
        self.heads.len()
    }

    #[inline(always)]
    pub(super) fn head(&self, at: usize) -> Head {
        self.heads[at]
    }
    /// The key of a row, and what follows it: its cells, then perhaps nulls.
    #[inline(always)]
    pub(super) fn row(&self, at: usize) -> (&[Value], &[Value]) {
        self.values[at * self.width..][..self.width].split_at(self.heads[at].key.into())
    }
    /// What follows the key of a row, which has `key` values.
    #[inline(always)]
    pub(super) fn after_key(&mut self, at: usize, key: usize) -> &mut [Value] {
        &mut self.values[at * self.width + key..]
    }

    /// The number of a key's row.
    #[inline(always)]
    pub(super) fn find(&self, hash: i32, key: &[Value]) -> Option<usize> {
        let (mask, mixed) = (self.slots.len().checked_sub(1)?, mixed(hash));
        let mut slot = mixed & mask;
        loop {
            let link = self.slots[slot] as usize;
            if link == NOWHERE as usize {
                return None;
            }
            if link ^ mixed <= mask {
                let at = (link & mask).wrapping_sub(1);
                let is_it = match key {
                    [one] => {
                        self.values[at.wrapping_mul(self.width)] == *one && self.heads[at].key == 1
                    }
                    all => self.row(at).0 == all,
                };
                if is_it {
                    return Some(at);
                }
            }
            slot = (slot + 1) & mask;
        }
    }

    /// Reads the first row that a search for each of these hashes would meet. If they are many for
    /// the table it reads all of it: memory delivers faster in order.
    #[inline(always)]
    pub(super) fn prefetch(&self, searches: usize, hashes: impl Iterator<Item = i32>) {
        let Some(mask) = self.slots.len().checked_sub(1) else { return };
        if self.values.len() <= 8 * searches {
            touch(&self.slots, |slot| *slot == NOWHERE);
            touch(&self.heads, |head| head.key == 0);
            return touch(&self.values, |value| matches!(value, Value::Null));
        }
        let mut nulls = false;
        for hash in hashes {
            let at = (self.slots[mixed(hash) & mask] as usize & mask).saturating_sub(1);
            let first = at.wrapping_mul(self.width);
            if let Some([key, .., cell]) = self.values.get(first..first.wrapping_add(self.width)) {
                nulls ^= matches!(key, Value::Null) ^ matches!(cell, Value::Null);
            }
        }
        std::hint::black_box(nulls);
    }

    /// The numbers of all rows with this hash.
    pub(super) fn with_hash(&self, hash: i32) -> impl Iterator<Item = usize> {
        let slots = self.slots.len();
        let links = (0..slots).map(move |n| self.slots[(mixed(hash) % slots + n) % slots]);
        let rows = links.take_while(|link| *link != NOWHERE).map(|link| self.linked(link));
        rows.filter(move |at| self.heads[*at].hash == hash)
    }

    /// Adds a row whose key is not there, and takes its cells out of these.
    pub(super) fn insert(&mut self, (hash, group): (i32, u16), key: &[Value], cells: &mut [Value]) {
        let (at, end) = (self.len(), key.len() + cells.len());
        if end > self.width {
            self.widen(end);
        }
        self.values.extend_from_slice(key);
        let cells = cells.iter_mut().map(|cell| std::mem::replace(cell, Value::Null));
        self.values.extend(cells);
        if end < self.width {
            self.values.resize((at + 1) * self.width, Value::Null);
        }
        self.heads.push(Head { hash, group, key: key.len() as u16 });
        match self.slots.len() < 2 * self.len() {
            true => self.index(),
            false => self.lead(at),
        }
    }

    /// Gives all rows more room.
    #[cold]
    fn widen(&mut self, width: usize) {
        let mut old = std::mem::take(&mut self.values).into_iter();
        for row in 1..=self.len() {
            self.values.extend(old.by_ref().take(self.width));
            self.values.resize(row * width, Value::Null);
        }
        self.width = width;
    }

    fn mask(&self) -> usize {
        self.slots.len() - 1
    }
    /// The slot that the hash of a row names.
    fn home(&self, at: usize) -> usize {
        mixed(self.heads[at].hash) & self.mask()
    }
    /// What a slot has of a row.
    fn link(&self, at: usize) -> u32 {
        (mixed(self.heads[at].hash) & !self.mask() | (at + 1)) as u32
    }
    fn linked(&self, link: u32) -> usize {
        (link as usize & self.mask()) - 1
    }

    fn lead(&mut self, at: usize) {
        let mut slot = self.home(at);
        while self.slots[slot] != NOWHERE {
            slot = (slot + 1) & self.mask();
        }
        self.slots[slot] = self.link(at);
    }

    fn index(&mut self) {
        self.slots = vec![NOWHERE; (2 * self.len()).next_power_of_two().max(FEWEST)];
        (0..self.len()).for_each(|at| self.lead(at));
    }

    /// Removes a row. The last one gets its number.
    pub(super) fn remove(&mut self, at: usize) {
        let mask = self.mask();
        let mut hole = self.slot_of(at);
        let mut next = (hole + 1) & mask;
        // What lies behind it moves up, but not before the slot that its hash names.
        while self.slots[next] != NOWHERE {
            let home = self.home(self.linked(self.slots[next]));
            if next.wrapping_sub(home) & mask >= next.wrapping_sub(hole) & mask {
                self.slots[hole] = self.slots[next];
                hole = next;
            }
            next = (next + 1) & mask;
        }
        self.slots[hole] = NOWHERE;
        let last = self.len() - 1;
        let moved = (at < last).then(|| self.slot_of(last));
        for value in 0..self.width {
            self.values.swap(at * self.width + value, last * self.width + value);
        }
        self.values.truncate(last * self.width);
        self.heads.swap_remove(at);
        if let Some(slot) = moved {
            self.slots[slot] = self.link(at);
        }
    }

    /// The slot that leads to a row.
    fn slot_of(&self, at: usize) -> usize {
        let mut slot = self.home(at);
        while self.slots[slot] != self.link(at) {
            slot = (slot + 1) & self.mask();
        }
        slot
    }
}
