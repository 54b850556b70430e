//! Dynamically typed values of tuples and state.
//!
//! Values are copied, compared and encoded for every tuple, so many operations have an inlined fast
//! path for integers, nulls and short strings, and a `_slow` function for the rest. A *fingerprint*
//! is a 64-bit hash of contents. The sizes 1, 5 and 9 are those of the encoding: a tag byte alone,
//! with a 4-byte length, or with an 8-byte number.

use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt;
use core::mem::ManuallyDrop;

use smol_str::SmolStr;
use stormglass_sim::hash::QuickMixer;

use crate::codec::{Decode, Encode, Reader, Sink};

// Tags of the encoding. Values of different kinds are ordered by them.
const NULL_TAG: u8 = 0;
const BOOL_TAG: u8 = 1;
const INT_TAG: u8 = 2;
const FLOAT_TAG: u8 = 3;
const STR_TAG: u8 = 4;
const BYTES_TAG: u8 = 5;
const LIST_TAG: u8 = 6;

/// Length in bytes up to which a string needs no allocation.
const MAX_INLINE_TEXT: usize = 23;

/// One field of a tuple, or one cell of state.
///
/// Equality, order and encoding are total and by contents; floats compare by `total_cmp`.
pub enum Value {
    // Declared first: it shares a byte with the tag, and is recognized faster in this position.
    /// A string; up to 23 bytes are stored inline.
    Str(SmolStr),
    /// A byte string.
    Bytes(Arc<[u8]>),
    /// A list of values. The sole owner may change it in place (`Arc::make_mut`).
    List(Arc<Vec<Value>>),
    // Declared after all kinds that own memory, so that one comparison tells them apart.
    /// No value. In state, null marks an empty cell.
    Null,
    /// A Boolean.
    Bool(bool),
    /// A 64-bit integer (Java's `long`).
    Int(i64),
    /// A 64-bit floating-point number (Java's `double`).
    Float(f64),
}

/// Implemented by hand: the derived version copies a short string in overlapping pieces, which
/// stalls the processor when it reads them back.
impl Clone for Value {
    #[inline(always)]
    fn clone(&self) -> Self {
        match self {
            Value::Str(s) if !s.is_heap_allocated() => Value::Str(s.clone()),
            Value::Int(n) => Value::Int(*n),
            Value::Null => Value::Null,
            other => other.clone_slow(),
        }
    }

    /// Fast if both have the same kind, as two values of one column mostly do.
    #[inline(always)]
    fn clone_from(&mut self, source: &Self) {
        if let (Value::Int(old), Value::Int(new)) = (&mut *self, source) {
            *old = *new;
        } else if !(matches!(self, Value::Null) & matches!(source, Value::Null)) {
            self.clone_from_slow(source);
        }
    }
}

impl Value {
    #[inline(never)]
    fn clone_from_slow(&mut self, source: &Self) {
        match source {
            // The old value needs no destructor call, which would force the copy onto the stack.
            Value::Str(s) if !s.is_heap_allocated() && !self.owns_memory() => {
                core::mem::forget(core::mem::replace(self, Value::Str(s.clone())));
            }
            Value::Int(n) => self.set(rebuilt_int(*n)),
            _ => self.set(source.clone_slow()),
        }
    }

    /// Whether the value needs its destructor.
    #[inline(always)]
    pub fn owns_memory(&self) -> bool {
        matches!(self, Value::Str(s) if s.is_heap_allocated())
            | matches!(self, Value::Bytes(_) | Value::List(_))
    }

    #[inline(never)]
    fn clone_slow(&self) -> Self {
        match self {
            Value::Null => Value::Null,
            Value::Bool(b) => Value::Bool(*b),
            Value::Int(n) => Value::Int(*n),
            Value::Float(x) => Value::Float(*x),
            Value::Str(s) => Value::Str(s.clone()),
            Value::Bytes(b) => Value::Bytes(Arc::clone(b)),
            Value::List(items) => Value::List(Arc::clone(items)),
        }
    }

    /// Appends a copy to `values`. Faster than `push`, which would build the copy elsewhere and
    /// stall while it reads the pieces back.
    #[inline(always)]
    pub fn push_to(&self, values: &mut Vec<Value>) {
        if self.push_inline(values).is_none() {
            self.push_slow(values);
        }
    }

    /// Appends a copy and returns its [`Value::inline_size`], if it has one and `values` has room.
    #[inline(always)]
    pub fn push_inline(&self, values: &mut Vec<Value>) -> Option<u64> {
        // Unlike a `match`, this keeps the most frequent kind first.
        let has_room = values.len() != values.capacity();
        if has_room & matches!(self, Value::Int(_))
            && let Value::Int(n) = self
        {
            values.push(rebuilt_int(*n));
            Some(9)
        } else if has_room & matches!(self, Value::Null) {
            values.push(Value::Null);
            Some(1)
        } else if has_room
            && let Value::Str(s) = self
            && !s.is_heap_allocated()
        {
            let size = (s.len() as u64).wrapping_add(5);
            values.push(Value::Str(s.clone()));
            Some(size)
        } else {
            None
        }
    }

    #[inline(never)]
    fn push_slow(&self, values: &mut Vec<Value>) {
        values.push(self.clone());
    }

    /// Assigns `value`; faster than `=`, which always calls the destructor.
    #[inline(always)]
    pub fn set(&mut self, value: Value) {
        // Without a destructor for the case of a panic, the value can stay in registers.
        let value = ManuallyDrop::new(value);
        if self.owns_memory() {
            self.release();
        }
        core::mem::forget(core::mem::replace(self, ManuallyDrop::into_inner(value)));
    }

    /// As [`Value::set`], for a string, which is built in its place.
    #[inline(always)]
    pub fn set_text(&mut self, text: &str) {
        match text.len() {
            ..=MAX_INLINE_TEXT if !self.owns_memory() => {
                core::mem::forget(core::mem::replace(self, Value::Str(SmolStr::new_inline(text))));
            }
            _ => *self = text.into(),
        }
    }

    #[inline(never)]
    fn release(&mut self) {
        *self = Value::Null;
    }

    /// Returns the number if this is a [`Value::Int`]. Floats are not converted.
    #[inline]
    pub fn as_int(&self) -> Option<i64> {
        match self {
            Value::Int(n) => Some(*n),
            _ => None,
        }
    }
    /// Returns the number if this is a [`Value::Float`]. Integers are not converted.
    #[inline]
    pub fn as_float(&self) -> Option<f64> {
        match self {
            Value::Float(x) => Some(*x),
            _ => None,
        }
    }

    /// Returns the items of a list; empty for any other value.
    #[inline]
    pub fn items(&self) -> &[Value] {
        match self {
            Value::List(items) => items,
            _ => &[],
        }
    }
    /// Formats the value like `to_string`, but without quotes around a string.
    pub fn unquoted(&self) -> String {
        self.as_str().map_or_else(|| self.to_string(), String::from)
    }
    /// Returns the text if this is a [`Value::Str`].
    #[inline]
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Value::Str(s) => Some(s),
            _ => None,
        }
    }
    /// The size of the canonical encoding in bytes: 1 for the tag, 4 for any length, the contents.
    #[inline]
    pub fn size(&self) -> u64 {
        match self {
            Value::Str(s) => 5 + s.len() as u64,
            Value::Int(_) => 9,
            Value::Null => 1,
            other => other.size_slow(),
        }
    }

    /// Returns the size of a null, an integer or a short string, which own no heap memory;
    /// otherwise `None`.
    #[inline(always)]
    pub fn inline_size(&self) -> Option<u64> {
        match self {
            Value::Str(s) if !s.is_heap_allocated() => Some(self.size()),
            Value::Int(_) | Value::Null => Some(self.size()),
            _ => None,
        }
    }

    #[inline(never)]
    fn size_slow(&self) -> u64 {
        match self {
            Value::Null => 1,
            Value::Bool(_) => 2,
            Value::Int(_) | Value::Float(_) => 9,
            Value::Str(_) => self.size(),
            Value::Bytes(b) => 5 + b.len() as u64,
            Value::List(items) => 5 + size_of_items(items),
        }
    }

    #[inline(never)]
    fn cmp_slow(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Value::Bool(a), Value::Bool(b)) => a.cmp(b),
            (Value::Int(a), Value::Int(b)) => a.cmp(b),
            (Value::Float(a), Value::Float(b)) => a.total_cmp(b),
            // Most keys differ early, so a byte loop is faster than the library's comparison.
            (Value::Str(a), Value::Str(b)) if a.len() <= 8 => a.bytes().cmp(b.bytes()),
            (Value::Str(a), Value::Str(b)) => a.as_str().cmp(b.as_str()),
            (Value::Bytes(a), Value::Bytes(b)) => a.cmp(b),
            (Value::List(a), Value::List(b)) if Arc::ptr_eq(a, b) => Ordering::Equal,
            (Value::List(a), Value::List(b)) => a.cmp(b),
            _ => self.tag().cmp(&other.tag()),
        }
    }

    const fn tag(&self) -> u8 {
        match self {
            Value::Null => NULL_TAG,
            Value::Bool(_) => BOOL_TAG,
            Value::Int(_) => INT_TAG,
            Value::Float(_) => FLOAT_TAG,
            Value::Str(_) => STR_TAG,
            Value::Bytes(_) => BYTES_TAG,
            Value::List(_) => LIST_TAG,
        }
    }

    /// Appends the canonical encoding: a tag byte, then little-endian contents with 32-bit lengths.
    pub fn encode(&self, out: &mut Vec<u8>) {
        append_encoded([], core::slice::from_ref(self), out);
    }

    /// Decodes one value from the front of `bytes`; `None` if they are not a valid encoding.
    pub fn decode(bytes: &mut &[u8]) -> Option<Value> {
        Value::decode_with(bytes, |value| value)
    }

    /// As [`Value::decode`], but passes the value to `consume` where it is built, which saves a
    /// move.
    #[inline(always)]
    pub(crate) fn decode_with<T>(bytes: &mut &[u8], consume: impl FnOnce(Value) -> T) -> Option<T> {
        let (&tag, rest) = bytes.split_first()?;
        *bytes = rest;
        match tag {
            INT_TAG => Some(consume(Value::Int(i64::from_le_bytes(take_array(bytes)?)))),
            STR_TAG => Some(consume(Value::Str(SmolStr::new(
                core::str::from_utf8(take_bytes(bytes)?).ok()?,
            )))),
            _ => Value::decode_slow(tag, bytes).map(consume),
        }
    }

    fn decode_slow(tag: u8, bytes: &mut &[u8]) -> Option<Value> {
        Some(match tag {
            NULL_TAG => Value::Null,
            BOOL_TAG => Value::Bool(take_array::<1>(bytes)?[0] != 0),
            FLOAT_TAG => Value::Float(f64::from_bits(u64::from_le_bytes(take_array(bytes)?))),
            BYTES_TAG => Value::Bytes(Arc::from(take_bytes(bytes)?)),
            LIST_TAG => {
                let len = u32::from_le_bytes(take_array(bytes)?);
                let items: Option<Vec<Value>> = (0..len).map(|_| Value::decode(bytes)).collect();
                Value::List(Arc::new(items?))
            }
            _ => return None,
        })
    }

    /// Adds the contents to a fingerprint.
    #[inline(always)]
    fn hash_into(&self, hasher: &mut QuickMixer) {
        match self {
            Value::Str(s) => hasher.text(u64::from(STR_TAG), s.as_bytes()),
            Value::Int(n) => hasher.add(u64::from(INT_TAG), *n as u64),
            Value::Null => hasher.add(u64::from(NULL_TAG), 0),
            // Passed by value, so that the caller's hasher can stay in a register.
            other => *hasher = other.hash_slow(*hasher),
        }
    }

    #[inline(never)]
    fn hash_slow(&self, mut hasher: QuickMixer) -> QuickMixer {
        let tag = u64::from(self.tag());
        match self {
            Value::Bool(b) => hasher.add(tag, u64::from(*b)),
            Value::Null | Value::Int(_) | Value::Str(_) => self.hash_into(&mut hasher),
            Value::Float(x) => hasher.add(tag, x.to_bits()),
            Value::Bytes(b) => hasher.text(tag, b),
            Value::List(items) => {
                hasher.add(tag, items.len() as u64);
                items.iter().for_each(|item| item.hash_into(&mut hasher));
            }
        }
        hasher
    }
}

/// Copies an integer as a tag and a word. Without the rotation, rustc copies all bytes of the
/// original, and that wide load stalls if the original was just written.
#[inline(always)]
fn rebuilt_int(number: i64) -> Value {
    Value::Int(number.rotate_left(0))
}

/// Appends a new value, which is built in its place. See [`Value::push_to`].
#[inline(always)]
pub fn push_new(values: &mut Vec<Value>, build: impl FnOnce() -> Value) {
    values.extend(core::iter::once_with(build));
}

/// As [`push_new`], for a string.
#[inline]
pub fn push_text(values: &mut Vec<Value>, text: &str) {
    match text.len() {
        ..=MAX_INLINE_TEXT => push_new(values, || Value::Str(SmolStr::new_inline(text))),
        _ => values.push(text.into()),
    }
}

/// Appends a copy of each value of a row. See [`Value::push_to`].
#[inline(always)]
pub fn push_row(values: &mut Vec<Value>, row: &[Value]) {
    values.reserve(row.len());
    for value in row {
        value.push_to(values);
    }
}

/// Compares two rows like `==`, but inline: a call costs more than comparing a short row.
#[inline(always)]
pub fn rows_equal(a: &[Value], b: &[Value]) -> bool {
    if a.len() != b.len() {
        return false;
    }
    for (a, b) in a.iter().zip(b) {
        if a != b {
            return false;
        }
    }
    true
}

/// Removes all values; faster than `clear`, which calls the destructor of each.
#[inline]
pub fn clear_row(values: &mut Vec<Value>) {
    truncate_row(values, 0);
}

/// As [`clear_row`], but keeps the first `len` values.
#[inline]
pub fn truncate_row(values: &mut Vec<Value>, len: usize) {
    while let Some([.., last]) = values.get_mut(len..) {
        if last.owns_memory() {
            last.release();
        }
        core::mem::forget(values.pop());
    }
}

/// As [`clear_row`], for a range of the values.
#[inline]
pub fn remove_values(values: &mut Vec<Value>, range: core::ops::Range<usize>) {
    values[range.clone()].iter_mut().filter(|value| value.owns_memory()).for_each(Value::release);
    values.drain(range).for_each(core::mem::forget);
}

/// Moves past `count` encoded values. Returns `None` if there are fewer.
pub(crate) fn skip_encoded(bytes: &mut &[u8], mut count: u64) -> Option<()> {
    while count > 0 {
        match take_array(bytes)? {
            [NULL_TAG] => {}
            [BOOL_TAG] => _ = take_array::<1>(bytes)?,
            [INT_TAG | FLOAT_TAG] => _ = take_array::<8>(bytes)?,
            [STR_TAG | BYTES_TAG] => _ = take_bytes(bytes)?,
            [LIST_TAG] => count += u64::from(u32::from_le_bytes(take_array(bytes)?)),
            _ => return None,
        }
        count -= 1;
    }
    Some(())
}

/// Starts to load an address into the CPU cache, without waiting. Any address is allowed.
#[inline(always)]
pub fn prefetch<T>(address: *const T) {
    branches::prefetch_read_data::<T, 0>(address);
}

/// Prefetches the reference counts of a list, and the place and number of its items.
#[inline(always)]
pub(crate) fn prefetch_header(list: &Value) {
    if let Value::List(items) = list {
        prefetch_shared(items);
    }
}

#[inline(always)]
fn prefetch_shared(items: &Arc<Vec<Value>>) {
    // The counts precede the vector, and either end may be in another cache line.
    prefetch(Arc::as_ptr(items).wrapping_byte_sub(16));
    prefetch(Arc::as_ptr(items).wrapping_byte_add(16));
}

/// Prefetches consecutive values, up to where the CPU's own prefetching takes over.
#[inline(always)]
pub fn prefetch_values<T>(values: &[T]) {
    prefetch_object(values);
}

/// As [`prefetch_values`], for the bytes of any object. Its pointers are not followed.
#[inline(always)]
#[expect(clippy::disallowed_methods, reason = "the address is only a hint for the cache")]
pub fn prefetch_object<T: ?Sized>(object: &T) {
    let start = core::ptr::from_ref(object).cast::<u8>();
    let (last, mut offset) = (size_of_val(object).clamp(1, 2_048) - 1, 0);
    while offset < last {
        prefetch(start.wrapping_add(offset));
        offset += 64;
    }
    prefetch(start.wrapping_add(last));
}

/// A free list of short lists. Unlike newly allocated memory, they are probably in the CPU cache.
#[derive(Debug, Default)]
pub struct ListPool(Vec<Arc<Vec<Value>>>);

/// A clone starts empty.
impl Clone for ListPool {
    fn clone(&self) -> Self {
        ListPool::default()
    }
}

impl ListPool {
    const MAX_LISTS: usize = 512;
    const MAX_CAPACITY: usize = 32;

    /// Returns an empty list.
    #[inline]
    pub fn take(&mut self) -> Arc<Vec<Value>> {
        // Prefetch for later calls: the header of the fifth list from the end, and the buffer of
        // the third.
        if let [.., later, _, next, _, _] = &self.0[..] {
            prefetch_shared(later);
            let last = (next.capacity() * size_of::<Value>()).saturating_sub(1);
            for offset in [0, 64, 128, 191] {
                prefetch(next.as_ptr().wrapping_byte_add(last.min(offset)));
            }
        }
        self.0.pop().unwrap_or_default()
    }

    /// Sets a value to null, and keeps its memory if it is a list.
    pub fn release(&mut self, value: &mut Value) {
        if let Value::List(mut list) = core::mem::replace(value, Value::Null)
            && self.0.len() < Self::MAX_LISTS
            && list.capacity() <= Self::MAX_CAPACITY
            && let Some(items) = Arc::get_mut(&mut list)
        {
            clear_row(items);
            self.0.push(list);
        }
    }
}

/// Returns the encoded size of the items. Counting runs of integers is cheaper than matching on
/// each item.
fn size_of_items(mut items: &[Value]) -> u64 {
    let mut size = 0;
    while let Some(leading_ints) = items.iter().position(|item| !matches!(item, Value::Int(_))) {
        size += 9 * leading_ints as u64 + items[leading_ints].size();
        items = &items[leading_ints + 1..];
    }
    size + 9 * items.len() as u64
}

/// The fingerprint of a row of values.
#[inline(always)]
pub fn fingerprint(values: &[Value]) -> u64 {
    let mut hasher = QuickMixer::new(0);
    for value in values {
        value.hash_into(&mut hasher);
    }
    hasher.finish()
}

/// Returns an order-preserving prefix of a key: a key with a lower rank is lower. Sorting by rank
/// first avoids reading most keys.
#[inline]
pub fn rank(key: &[Value]) -> u32 {
    // Ranks follow the order of kinds: clamped integers use 0 to 2^30, and strings the upper half,
    // by their first 31 bits.
    const INT_LIMIT: i64 = 1 << 29;
    match key.first() {
        None | Some(Value::Null | Value::Bool(_)) => 0,
        Some(Value::Int(n)) => (INT_LIMIT + (*n).clamp(-INT_LIMIT, INT_LIMIT)) as u32,
        Some(Value::Float(_)) => 2 * INT_LIMIT as u32,
        Some(Value::Str(s)) => {
            let bytes = s.as_bytes();
            let zero_padded = || core::array::from_fn(|at| bytes.get(at).copied().unwrap_or(0));
            1 << 31
                | u32::from_be_bytes(bytes.first_chunk().copied().unwrap_or_else(zero_padded)) >> 1
        }
        Some(Value::Bytes(_) | Value::List(_)) => u32::MAX,
    }
}

/// Extends the prefix of [`rank`], to order large integers and strings with a common prefix.
pub(crate) fn subrank(key: &[Value]) -> u64 {
    match key.first() {
        None | Some(Value::Null | Value::Bool(_)) => 0,
        Some(Value::Int(n)) => (n ^ i64::MIN) as u64,
        // The rank lacks one bit of the fourth byte.
        Some(Value::Str(s)) => {
            (3..11).fold(0, |word, at| word << 8 | u64::from(*s.as_bytes().get(at).unwrap_or(&0)))
        }
        Some(Value::Float(_) | Value::Bytes(_) | Value::List(_)) => u64::MAX,
    }
}

/// Compares two keys as slices, with a fast path for single-value keys.
#[inline]
pub fn compare_keys(a: &[Value], b: &[Value]) -> Ordering {
    match (a, b) {
        ([a], [b]) => a.cmp(b),
        _ => a.cmp(b),
    }
}

/// Length of an encoded number. [`write_items`] needs this much room before any item.
const WORD_LEN: usize = 9;

/// Writes `head` and the encoding of each value to `buffer` from `start` on, and returns their end.
/// The buffer grows as needed. Faster than appending, which stores a length for each value.
#[inline(always)]
pub fn encode_at<const N: usize>(
    head: [u8; N],
    values: &[Value],
    buffer: &mut Vec<u8>,
    start: usize,
) -> usize {
    loop {
        if let Some((first, room)) = buffer[start..].split_first_chunk_mut::<N>()
            && let Some(unused) = write_items(values, room).map(|rest| rest.len())
        {
            *first = head;
            return buffer.len() - unused;
        }
        // The buffer was too short. Grow it, with room for some more rows, and try again.
        buffer.resize(start + N + size_of_items(values) as usize + 64 * WORD_LEN, 0);
    }
}

/// Encodes values at the start of `room`. Returns the unused part of `room`, or `None` if it is too
/// short.
#[inline(never)]
fn write_items<'a>(mut items: &[Value], mut room: &'a mut [u8]) -> Option<&'a mut [u8]> {
    while let [item, rest @ ..] = items {
        items = rest;
        let [tag, word @ ..] = room.first_chunk_mut::<WORD_LEN>()?;
        if let Value::Int(n) = item {
            (*tag, *word) = (INT_TAG, n.to_le_bytes());
            room = &mut room[WORD_LEN..];
            continue;
        }
        *tag = NULL_TAG;
        room = match item {
            Value::Null => &mut room[1..],
            Value::List(nested) => {
                if let (Some(next), Some(later)) = (items.get(5), items.get(11)) {
                    prefetch_header(later);
                    prefetch_values(next.items());
                }
                // Only the low 4 bytes of the length count; the items overwrite the rest of the
                // word.
                (*tag, *word) = (LIST_TAG, (nested.len() as u64).to_le_bytes());
                write_items(nested, &mut room[5..])?
            }
            other => write_other(other, room)?,
        };
    }
    Some(room)
}

/// Encodes a Boolean, float, string or byte string, with the same result as `write_items`.
#[inline(never)]
fn write_other<'a>(item: &Value, room: &'a mut [u8]) -> Option<&'a mut [u8]> {
    let [tag, word @ ..] = room.first_chunk_mut::<WORD_LEN>()?;
    if let Value::Bool(b) = item {
        (*tag, word[0]) = (BOOL_TAG, u8::from(*b));
        return Some(&mut room[2..]);
    }
    *tag = item.tag();
    let bytes = match item {
        Value::Str(s) => s.as_bytes(),
        Value::Bytes(b) => &b[..],
        float => {
            *word = float.as_float().expect("no other kind is left").to_le_bytes();
            return Some(&mut room[WORD_LEN..]);
        }
    };
    *word = (bytes.len() as u64).to_le_bytes();
    let (contents, rest) = room[5..].split_at_mut_checked(bytes.len())?;
    contents.copy_from_slice(bytes);
    Some(rest)
}

/// Appends `head` and the encoding of each value.
#[inline]
pub(crate) fn append_encoded<const N: usize>(head: [u8; N], values: &[Value], out: &mut Vec<u8>) {
    let start = out.len();
    out.resize(start + N + size_of_items(values) as usize + WORD_LEN, 0);
    let end = encode_at(head, values, out, start);
    out.truncate(end);
}

fn take_array<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (head, rest) = bytes.split_first_chunk::<N>()?;
    *bytes = rest;
    Some(*head)
}

fn take_bytes<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = u32::from_le_bytes(take_array(bytes)?) as usize;
    let (head, rest) = bytes.split_at_checked(len)?;
    *bytes = rest;
    Some(head)
}

/// Encodes the canonical form, or only the fingerprint, as the sink requires.
impl Encode for Value {
    fn put(&self, to: &mut impl Sink) {
        to.bulk(|| fingerprint(core::slice::from_ref(self)), |out| self.encode(out));
    }
}
impl Decode for Value {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        Value::decode(&mut reader.0)
    }
}

impl Ord for Value {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Value::Int(a), Value::Int(b)) => a.cmp(b),
            _ => self.cmp_slow(other),
        }
    }
}
impl PartialOrd for Value {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
impl PartialEq for Value {
    /// Consistent with `cmp`.
    #[inline(always)]
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Value::Int(a), Value::Int(b)) => a == b,
            (Value::Str(a), Value::Str(b)) => a == b,
            (Value::Null, value) | (value, Value::Null) => matches!(value, Value::Null),
            (Value::Bool(a), Value::Bool(b)) => a == b,
            _ => self.cmp_slow(other) == Ordering::Equal,
        }
    }
}
impl Eq for Value {}

/// First character of a [`Value::json`]. Unicode reserves it for such internal use.
const JSON_MARK: char = '\u{fdd0}';

impl Value {
    /// Wraps JSON that no other variant can represent, such as an object, in a string with a marker
    /// character.
    pub fn json(json: &str) -> Value {
        alloc::format!("{JSON_MARK}{json}").into()
    }
    /// Returns the JSON of a [`Value::json`].
    pub fn as_json(&self) -> Option<&str> {
        self.as_str()?.strip_prefix(JSON_MARK)
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            _ if let Some(json) = self.as_json() => f.write_str(json),
            Value::Null => f.write_str("null"),
            Value::Bool(b) => write!(f, "{b}"),
            Value::Int(n) => write!(f, "{n}"),
            Value::Float(x) => write!(f, "{x:?}"),
            Value::Str(s) => write!(f, "{:?}", s.as_str()),
            Value::Bytes(b) => write!(f, "{} bytes", b.len()),
            Value::List(items) => f.debug_list().entries(items.iter()).finish(),
        }
    }
}
impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl From<i64> for Value {
    #[inline]
    fn from(n: i64) -> Self {
        Value::Int(n)
    }
}
impl From<bool> for Value {
    #[inline]
    fn from(b: bool) -> Self {
        Value::Bool(b)
    }
}
impl From<f64> for Value {
    fn from(x: f64) -> Self {
        Value::Float(x)
    }
}
impl From<&str> for Value {
    #[inline]
    fn from(s: &str) -> Self {
        match s.len() {
            // `new` moves a short string several times, and stalls each time.
            ..=MAX_INLINE_TEXT => Value::Str(SmolStr::new_inline(s)),
            _ => Value::Str(SmolStr::new(s)),
        }
    }
}
impl From<&SmolStr> for Value {
    /// Implemented by hand like [`Value::clone`], for the same reason.
    #[inline(always)]
    fn from(s: &SmolStr) -> Self {
        #[inline(never)]
        fn from_heap(s: &SmolStr) -> Value {
            Value::Str(s.clone())
        }
        if s.is_heap_allocated() { from_heap(s) } else { Value::Str(s.clone()) }
    }
}
/// Lets the compiler suggest `.into()` where a `String` is passed instead of a value.
impl From<String> for Value {
    fn from(s: String) -> Self {
        Value::Str(SmolStr::from(s))
    }
}
