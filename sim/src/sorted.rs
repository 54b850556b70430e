//! Small ordered maps and sets: sorted vectors with the part of `BTreeMap`'s and `BTreeSet`'s
//! interface that is used.
//!
//! Unlike a `BTreeMap`, which allocates a node per eleven entries, a sorted vector is one
//! allocation, so the many small maps of a world are cheap to clone at a fork. Lookups take
//! O(log n). Inserting takes O(1) after the last key and O(n) elsewhere, and removing takes O(n).
//! Use a B-tree for data that grows with the input, and only there: it compiles to much more code
//! for each type. So does the sort of a slice; see [`ColdSort`].

use alloc::vec::Vec;
use core::borrow::Borrow;
use core::cmp::Ordering;
use core::fmt;

/// Number of entries at the end of a map that a lookup tries first, one by one.
const LAST: usize = 3;
/// Number of entries before the [`LAST`] ones that a lookup searches next.
const NEWEST: usize = 32;

/// An ordered map for few entries, or for keys that arrive in ascending order.
#[derive(Clone, PartialEq, Eq)]
pub struct SortedMap<K, V> {
    /// Invariant: keys ascend, each occurs once.
    entries: Vec<(K, V)>,
}

/// An occupied or vacant entry of a [`SortedMap`].
#[derive(Debug)]
pub struct MapEntry<'a, K, V> {
    entries: &'a mut Vec<(K, V)>,
    key: K,
    /// Index of the key, or its insertion point.
    position: Result<usize, usize>,
}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        SortedMap::new()
    }
}

impl<K, V> SortedMap<K, V> {
    /// Creates an empty map without allocating.
    pub const fn new() -> Self {
        SortedMap { entries: Vec::new() }
    }
    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.entries.len()
    }
    /// Whether the map has no entries.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
    /// Removes all entries, and keeps the allocation.
    pub fn clear(&mut self) {
        self.entries.clear();
    }
    /// The entries in ascending order of their keys.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&K, &V)> + DoubleEndedIterator {
        self.entries.iter().map(|(key, value)| (key, value))
    }
    /// The entries in ascending order of their keys, with mutable values.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.entries.iter_mut().map(|(key, value)| (&*key, value))
    }
    /// The keys in ascending order.
    pub fn keys(&self) -> impl Iterator<Item = &K> {
        self.entries.iter().map(|(key, _)| key)
    }
    /// The values in ascending order of their keys.
    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.entries.iter().map(|(_, value)| value)
    }
    /// The mutable values in ascending order of their keys.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.entries.iter_mut().map(|(_, value)| value)
    }
    /// The values in ascending order of their keys.
    pub fn into_values(self) -> impl Iterator<Item = V> {
        self.entries.into_iter().map(|(_, value)| value)
    }
    /// Keeps only the entries for which `keep` returns true.
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.entries.retain_mut(|(key, value)| keep(key, value));
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    /// Returns the index of a key, or its insertion point.
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<usize, usize>
    where
        K: Borrow<Q>,
    {
        // Most keys are inserted in ascending order, and the last keys are looked up most often.
        let rest = self.entries.len().saturating_sub(LAST);
        for index in (rest..self.entries.len()).rev() {
            match self.entries[index].0.borrow().cmp(key) {
                Ordering::Greater => {}
                Ordering::Equal => return Ok(index),
                Ordering::Less => return Err(index + 1),
            }
        }
        // In a map that grows during a run, most lookups are for recent keys.
        let newest = rest.saturating_sub(NEWEST);
        let from = if newest > 0 && self.entries[newest].0.borrow() <= key { newest } else { 0 };
        let index = self.entries[from..rest].binary_search_by(|(k, _)| k.borrow().cmp(key));
        index.map(|index| from + index).map_err(|index| from + index)
    }
    /// The entries from a key on, in ascending order.
    pub(crate) fn entries_from<Q: Ord + ?Sized>(&self, key: &Q) -> &[(K, V)]
    where
        K: Borrow<Q>,
    {
        let (Ok(from) | Err(from)) = self.find(key);
        &self.entries[from..]
    }
    /// Returns the value of a key, if present.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.find(key).ok().map(|at| &self.entries[at].1)
    }
    /// Returns the mutable value of a key, if present.
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        self.find(key).ok().map(|at| &mut self.entries[at].1)
    }
    /// Whether the map contains a key.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).is_ok()
    }
    /// Returns the values of a range of keys, in order.
    pub fn values_in(&self, keys: core::ops::RangeInclusive<K>) -> impl Iterator<Item = &V> {
        let from = self.entries.partition_point(|(key, _)| key < keys.start());
        self.entries[from..]
            .iter()
            .take_while(move |(key, _)| key <= keys.end())
            .map(|(_, value)| value)
    }

    /// Sets the value of a key and returns the previous one.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find(&key) {
            Ok(at) => Some(core::mem::replace(&mut self.entries[at].1, value)),
            Err(at) => {
                self.entries.insert(at, (key, value));
                None
            }
        }
    }
    /// Removes a key and returns its value.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        self.find(key).ok().map(|at| self.entries.remove(at).1)
    }
    /// Returns the entry of a key, for insertion or update with a single lookup.
    pub fn entry(&mut self, key: K) -> MapEntry<'_, K, V> {
        let position = self.find(&key);
        MapEntry { entries: &mut self.entries, key, position }
    }
}

impl<K: Ord, V> core::ops::Index<&K> for SortedMap<K, V> {
    type Output = V;

    fn index(&self, key: &K) -> &V {
        self.get(key).expect("the map has the key")
    }
}

impl<'a, K, V> MapEntry<'a, K, V> {
    pub(crate) fn get(&self) -> Option<&V> {
        self.position.ok().map(|at| &self.entries[at].1)
    }
    pub(crate) fn remove(self) {
        if let Ok(at) = self.position {
            self.entries.remove(at);
        }
    }
    /// Returns the value, first inserting the result of `make` if the entry is vacant.
    pub fn or_insert_with(self, make: impl FnOnce() -> V) -> &'a mut V {
        let at = match self.position {
            Ok(at) => at,
            Err(at) => {
                self.entries.insert(at, (self.key, make()));
                at
            }
        };
        &mut self.entries[at].1
    }
    /// Returns the value, first inserting `value` if the entry is vacant.
    pub fn or_insert(self, value: V) -> &'a mut V {
        self.or_insert_with(|| value)
    }
    /// Returns the value, first inserting the default if the entry is vacant.
    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }
}

impl<K: Ord, V> Extend<(K, V)> for SortedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = SortedMap::new();
        map.extend(entries);
        map
    }
}

impl<K, V> IntoIterator for SortedMap<K, V> {
    type Item = (K, V);
    type IntoIter = alloc::vec::IntoIter<(K, V)>;

    fn into_iter(self) -> Self::IntoIter {
        self.entries.into_iter()
    }
}

impl<K: serde::Serialize, V: serde::Serialize> serde::Serialize for SortedMap<K, V> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SortedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

/// An ordered set for few elements, or for elements that arrive in ascending order. It can be read
/// as a sorted slice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SortedSet<T> {
    /// Invariant: elements ascend, each occurs once.
    elements: Vec<T>,
}

impl<T> Default for SortedSet<T> {
    fn default() -> Self {
        SortedSet::new()
    }
}

impl<T> SortedSet<T> {
    /// Creates an empty set without allocating.
    pub const fn new() -> Self {
        SortedSet { elements: Vec::new() }
    }
    /// Removes all elements, and keeps the allocation.
    pub fn clear(&mut self) {
        self.elements.clear();
    }
}

impl<T: Ord> SortedSet<T> {
    /// Whether the set contains an element. Takes O(log n).
    pub fn contains(&self, element: &T) -> bool {
        self.elements.binary_search(element).is_ok()
    }
    /// Adds an element. Returns false if it was already present.
    pub fn insert(&mut self, element: T) -> bool {
        let at = match self.elements.last() {
            Some(last) if *last >= element => self.elements.binary_search(&element),
            _ => Err(self.elements.len()),
        };
        at.map_err(|at| self.elements.insert(at, element)).is_err()
    }
    /// Removes an element. Returns false if it was not present.
    pub fn remove(&mut self, element: &T) -> bool {
        self.elements.binary_search(element).map(|at| self.elements.remove(at)).is_ok()
    }
    /// Removes and returns the first element.
    pub fn pop_first(&mut self) -> Option<T> {
        (!self.elements.is_empty()).then(|| self.elements.remove(0))
    }
    /// Keeps only the elements for which `keep` returns true.
    pub fn retain(&mut self, keep: impl FnMut(&T) -> bool) {
        self.elements.retain(keep);
    }
}

impl<T> core::ops::Deref for SortedSet<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.elements
    }
}

/// Returns the elements in ascending order, without duplicates.
pub fn ascending<T: Ord>(elements: impl IntoIterator<Item = T>) -> Vec<T> {
    elements.into_iter().collect::<SortedSet<T>>().elements
}

impl<T> IntoIterator for SortedSet<T> {
    type Item = T;
    type IntoIter = alloc::vec::IntoIter<T>;

    fn into_iter(self) -> Self::IntoIter {
        self.elements.into_iter()
    }
}

impl<T: Ord> Extend<T> for SortedSet<T> {
    fn extend<I: IntoIterator<Item = T>>(&mut self, elements: I) {
        for element in elements {
            self.insert(element);
        }
    }
}

impl<T: Ord> FromIterator<T> for SortedSet<T> {
    fn from_iter<I: IntoIterator<Item = T>>(elements: I) -> Self {
        let mut set = SortedSet::new();
        set.extend(elements);
        set
    }
}

/// Stable sorts for code that does not run for each tuple. They share one compiled copy of the
/// standard library's sort, at the price of an allocation and of an indirect call per comparison.
pub trait ColdSort<T> {
    /// Sorts with a comparator, like `slice::sort_by`.
    fn cold_sort_by(&mut self, compare: impl Fn(&T, &T) -> Ordering);

    /// Sorts by a key, like `slice::sort_by_key`.
    fn cold_sort_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        self.cold_sort_by(|a, b| key(a).cmp(&key(b)));
    }

    /// Sorts in ascending order, like `slice::sort`.
    fn cold_sort(&mut self)
    where
        T: Ord,
    {
        self.cold_sort_by(T::cmp);
    }
}

impl<T> ColdSort<T> for [T] {
    fn cold_sort_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        let mut targets = sorted_positions(self.len(), &|a, b| compare(&self[a], &self[b]));
        for index in 0..targets.len() {
            // Each swap moves one element to its final position.
            while targets[index] != index {
                let target = targets[index];
                self.swap(index, target);
                targets.swap(index, target);
            }
        }
    }
}

/// Returns for each index the position of its element after a stable sort, or nothing if the
/// elements are in order.
#[inline(never)]
fn sorted_positions(len: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    if (1..len).all(|at| compare(at - 1, at).is_le()) {
        return Vec::new();
    }
    let mut order: Vec<usize> = (0..len).collect();
    order.sort_by(|a, b| compare(*a, *b));
    let mut positions = alloc::vec![0; len];
    for (position, index) in order.into_iter().enumerate() {
        positions[index] = position;
    }
    positions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lookup_equals_a_binary_search() {
        for len in 0..2 * NEWEST {
            let map: SortedMap<usize, ()> = (0..len).map(|at| (2 * at + 1, ())).collect();
            for key in 0..=2 * len {
                assert_eq!(map.find(&key), map.entries.binary_search(&(key, ())));
            }
        }
    }
}
