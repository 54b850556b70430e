//! The steps of built-in operators, as a host of bolts reports them for the audit.
//!
//! A bolt is audited if it has a [`definition`](crate::component::Bolt::definition). The host calls
//! it through a [`Recorder`](crate::operators::recorder::Recorder), which reports each
//! [`AuditEvent`]. Reports have no effect on the run.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use smol_str::SmolStr;
use stormglass_sim::hash::Mixer;

use crate::ids::{CheckpointId, ComponentId, Root, TaskId};
use crate::time::{LateKind, TimeDomain};
use crate::topology::stream::DEFAULT_STREAM;
use crate::value::{Value, fingerprint};

/// The keys that are audited.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeySample {
    All,
    /// One key in [`KeySample::ONE_IN`] on average, and the first key of each task.
    Drawn {
        seed: u64,
    },
}

impl KeySample {
    pub const ONE_IN: u64 = 12;

    /// Whether the key with this hash is drawn.
    #[inline]
    pub fn contains(self, hash: i32) -> bool {
        let KeySample::Drawn { seed } = self else { return true };
        let mut mixer = Mixer::new();
        mixer.pair(seed, hash as u64);
        mixer.finish64() <= u64::MAX / KeySample::ONE_IN
    }
}

#[derive(Clone, Debug)]
pub struct AuditEvent {
    pub component: ComponentId,
    pub task: TaskId,
    /// Whether this is the first event since the task has started or restored its state.
    pub is_first: bool,
    /// The watermark of the task, in milliseconds.
    pub watermark: i64,
    /// The wall clock of the machine, in nanoseconds.
    pub clock: i64,
    pub kind: AuditEventKind,
}

#[derive(Clone, Debug)]
pub enum AuditEventKind {
    Call(Call),
    /// A spout has read a record. The intermediate tuples are its decoded rows.
    Read {
        root: Root,
        effects: Effects,
    },
    /// All timers up to `until` have fired, in the calls before this event.
    TimersFired {
        domain: TimeDomain,
        until: i64,
    },
    /// The task has saved its state, for a checkpoint or else to its changelog. `keys` are those
    /// with state that were called since the last time, in no defined order.
    Saved {
        checkpoint: Option<CheckpointId>,
        keys: Vec<SavedKey>,
    },
}

/// A key and its fingerprint, by which the recorder and the auditor find it.
#[derive(Clone, Debug)]
pub struct AuditedKey {
    hash: u64,
    values: KeyValues,
}

/// Most keys have at most one value, and need no allocation.
#[derive(Clone, Debug)]
enum KeyValues {
    Short(Option<Value>),
    Long(Arc<[Value]>),
}

impl AuditedKey {
    pub fn new(key: &[Value]) -> Self {
        let values = match key {
            [] | [_] => KeyValues::Short(key.first().cloned()),
            _ => KeyValues::Long(key.into()),
        };
        AuditedKey { hash: fingerprint(key), values }
    }

    #[inline]
    pub fn fingerprint(&self) -> u64 {
        self.hash
    }

    #[inline]
    pub fn values(&self) -> &[Value] {
        match &self.values {
            KeyValues::Short(value) => value.as_slice(),
            KeyValues::Long(values) => values,
        }
    }
}

#[derive(Clone, Debug)]
pub struct SavedKey {
    pub key: AuditedKey,
    /// The fingerprint of its state.
    pub state: u64,
}

/// The execution of a tuple or timer.
#[derive(Clone, Debug, Default)]
pub struct Call {
    /// Empty if the bolt has no keyed state.
    pub key: Vec<Value>,
    /// `None` for a timer.
    pub origin: Option<TupleOrigin>,
    /// Meaningless for a timer.
    pub values: Vec<Value>,
    /// The fingerprint of the key's state before the call, if that state comes from a restore.
    pub restored: Option<u64>,
    pub state: KeyFacts,
    pub effects: Effects,
}

/// The facts about a key's state after a call.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct KeyFacts {
    /// Whether the key has state or timers.
    pub has_state: bool,
    pub has_timers: bool,
    /// Total length of the key's cells that are lists, without its timers.
    pub items: usize,
}

#[derive(Clone, Copy, Debug)]
pub struct TupleOrigin {
    /// Index of the bolt's subscription.
    pub input: usize,
    pub root: Root,
}

/// An answer that a bolt has got from its context.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reading {
    /// Nanoseconds, from `wall_clock` or `stamp`.
    WallClock(i64),
    Random(u64),
    /// The answer of `looked_up`.
    LookUp(Option<Vec<Value>>),
    /// The answer of `read`, and the component that was asked.
    State(SmolStr, Option<Value>),
}

/// Everything that a bolt has emitted and read in one step, in order.
#[derive(Clone, Debug, Default)]
pub struct Effects {
    /// Values after the first `used` are left from earlier steps, to be overwritten.
    values: Vec<Value>,
    used: usize,
    /// False only if none of the values needs its destructor.
    may_own_memory: bool,
    /// The place of each tuple in `values`.
    emitted: Vec<Range<usize>>,
    /// The stream of each emitted tuple, up to the last that is not on the default one.
    streams: Vec<SmolStr>,
    intermediate: Vec<Range<usize>>,
    pub readings: Vec<Reading>,
    /// The reports of late tuples. Tuples on the stream for late ones need none.
    pub late: Vec<LateKind>,
}

impl Effects {
    /// The emitted tuples, each with the name of its stream.
    #[inline]
    pub fn emitted(&self) -> impl ExactSizeIterator<Item = (&str, &[Value])> + Clone {
        self.emitted.iter().enumerate().map(|(at, place)| {
            (
                self.streams.get(at).map_or(DEFAULT_STREAM, SmolStr::as_str),
                &self.values[place.clone()],
            )
        })
    }

    #[inline]
    pub fn emitted_at(&self, index: usize) -> Option<&[Value]> {
        Some(&self.values[self.emitted.get(index)?.clone()])
    }

    /// The tuples of [`Effects::push_intermediate`].
    #[inline]
    pub fn intermediate(&self) -> impl ExactSizeIterator<Item = &[Value]> + Clone {
        self.intermediate.iter().map(|place| &self.values[place.clone()])
    }

    #[inline]
    pub fn intermediate_at(&self, index: usize) -> Option<&[Value]> {
        Some(&self.values[self.intermediate.get(index)?.clone()])
    }

    /// Records a tuple that an operator passes to the steps that are chained to it.
    pub fn push_intermediate(&mut self, kind: Value, row: &[Value]) {
        let start = self.used;
        self.push_values(core::slice::from_ref(&kind));
        self.push_values(row);
        self.intermediate.push(start..self.used);
    }

    #[inline]
    pub fn push_emitted(&mut self, stream: &str, values: &[Value]) {
        let start = self.used;
        self.push_values(values);
        if stream != DEFAULT_STREAM {
            self.name_next_streams(&[stream.into()]);
        }
        self.emitted.push(start..self.used);
    }

    fn name_next_streams(&mut self, streams: &[SmolStr]) {
        self.streams.resize(self.emitted.len(), SmolStr::new_static(DEFAULT_STREAM));
        self.streams.extend_from_slice(streams);
    }

    #[inline(always)]
    fn push_values(&mut self, values: &[Value]) {
        let end = self.used + values.len();
        if self.values.len() < end {
            self.values.resize(end, Value::Null);
        }
        for (old, new) in self.values[self.used..end].iter_mut().zip(values) {
            // Unlike a `match`, this keeps the most frequent kind first.
            if let (Value::Int(old), Value::Int(new)) = (&mut *old, new) {
                *old = *new;
            } else if !(matches!(old, Value::Null) & matches!(new, Value::Null)) {
                self.may_own_memory |= new.owns_memory();
                old.clone_from(new);
            }
        }
        self.used = end;
    }

    /// Adds the effects of a later call.
    pub fn append(&mut self, later: &Effects) {
        let offset = self.used;
        let moved = |place: &Range<usize>| offset + place.start..offset + place.end;
        self.push_values(&later.values[..later.used]);
        if !later.streams.is_empty() {
            self.name_next_streams(&later.streams);
        }
        self.emitted.extend(later.emitted.iter().map(moved));
        self.intermediate.extend(later.intermediate.iter().map(moved));
        self.readings.extend_from_slice(&later.readings);
        self.late.extend_from_slice(&later.late);
    }

    /// Whether the step has emitted, read and reported nothing.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.emitted.is_empty()
            && self.intermediate.is_empty()
            && self.readings.is_empty()
            && self.late.is_empty()
    }

    #[inline]
    pub fn clear(&mut self) {
        if !self.is_empty() {
            self.clear_slow();
        }
    }

    fn clear_slow(&mut self) {
        if core::mem::take(&mut self.may_own_memory) {
            let owners = self.values[..self.used].iter_mut().filter(|value| value.owns_memory());
            owners.for_each(|value| *value = Value::Null);
        }
        self.used = 0;
        self.streams.clear();
        self.emitted.clear();
        self.intermediate.clear();
        self.readings.clear();
        self.late.clear();
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn appended_effects_keep_their_streams_and_release_their_values(
            calls in prop::collection::vec(prop::collection::vec(any::<[bool; 2]>(), 0..4), 0..4),
        ) {
            let list = Arc::new(Vec::new());
            let rows = [[Value::Int(1)], [Value::List(Arc::clone(&list))]];
            let tuple = |&[is_named, is_list]: &[bool; 2]| {
                (if is_named { "late" } else { DEFAULT_STREAM }, &rows[usize::from(is_list)][..])
            };
            let (mut all, mut last) = (Effects::default(), Effects::default());
            for call in &calls {
                call.iter().map(tuple).for_each(|(stream, row)| last.push_emitted(stream, row));
                all.append(&last);
                last.clear();
            }
            prop_assert!(all.emitted().eq(calls.iter().flatten().map(tuple)));
            all.clear();
            prop_assert_eq!(Arc::strong_count(&list), 2);
        }
    }
}
