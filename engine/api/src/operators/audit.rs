//! Events for the audit, which checks each call of a built-in operator against a specification.
//!
//! A bolt is audited if it has a [`definition`](crate::component::Bolt::definition). Its task then
//! calls it through a [`Recorder`](crate::operators::recorder::Recorder), which reports an
//! [`AuditEvent`] per call. Reports have no effect on the run.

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
    /// Every key.
    All,
    /// One key in [`KeySample::ONE_IN`] on average, and the first key of each task.
    Drawn {
        /// Selects which keys are in the sample.
        seed: u64,
    },
}

impl KeySample {
    /// Inverse of the sampling rate of [`KeySample::Drawn`].
    pub const ONE_IN: u64 = 12;

    /// Whether the key with this hash is in the sample.
    #[inline]
    pub fn contains(self, hash: i32) -> bool {
        let KeySample::Drawn { seed } = self else { return true };
        let mut mixer = Mixer::new();
        mixer.pair(seed, hash as u64);
        mixer.finish64() <= u64::MAX / KeySample::ONE_IN
    }
}

/// One step of an audited task, with the task's clocks at that moment.
#[derive(Clone, Debug)]
pub struct AuditEvent {
    /// The audited component.
    pub component: ComponentId,
    /// The task that took the step.
    pub task: TaskId,
    /// Whether this is the first event since the task has started or restored its state.
    pub is_first: bool,
    /// The watermark of the task, in milliseconds.
    pub watermark: i64,
    /// The wall clock of the machine, in nanoseconds.
    pub clock: i64,
    /// The kind of event.
    pub kind: AuditEventKind,
}

/// The kinds of steps that the audit checks.
#[derive(Clone, Debug)]
pub enum AuditEventKind {
    /// A bolt has executed a tuple or a timer.
    Call(Call),
    /// A spout has read a record. The intermediate tuples are its decoded rows.
    Read {
        /// Partition and offset of the record.
        root: Root,
        /// The emissions and reads of the spout and its chained operators.
        effects: Effects,
    },
    /// All timers up to `until` have fired, in the calls before this event.
    TimersFired {
        /// The clock to which the timers belong.
        domain: TimeDomain,
        /// Inclusive upper bound in milliseconds.
        until: i64,
    },
    /// The task has saved its state to a checkpoint or to its changelog.
    Saved {
        /// The checkpoint; `None` for a changelog commit.
        checkpoint: Option<CheckpointId>,
        /// The keys that have state and were accessed since the previous save, in no defined order.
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
    /// Copies a key and computes its fingerprint.
    pub fn new(key: &[Value]) -> Self {
        let values = match key {
            [] | [_] => KeyValues::Short(key.first().cloned()),
            _ => KeyValues::Long(key.into()),
        };
        AuditedKey { hash: fingerprint(key), values }
    }

    /// Returns the fingerprint of the key's values.
    #[inline]
    pub fn fingerprint(&self) -> u64 {
        self.hash
    }

    /// Returns the values of the key fields.
    #[inline]
    pub fn values(&self) -> &[Value] {
        match &self.values {
            KeyValues::Short(value) => value.as_slice(),
            KeyValues::Long(values) => values,
        }
    }
}

/// A key whose state a task has saved.
#[derive(Clone, Debug)]
pub struct SavedKey {
    /// The key; empty for a bolt without keyed state.
    pub key: AuditedKey,
    /// The fingerprint of its state.
    pub state: u64,
}

/// The execution of a tuple or timer.
#[derive(Clone, Debug, Default)]
pub struct Call {
    /// The current key; empty if the bolt has no keyed state.
    pub key: Vec<Value>,
    /// Where the tuple came from; `None` for a timer.
    pub origin: Option<TupleOrigin>,
    /// The tuple's values; meaningless for a timer.
    pub values: Vec<Value>,
    /// The fingerprint of the key's state before the call, if that state comes from a restore.
    pub restored: Option<u64>,
    /// Summary of the key's state after the call.
    pub state: KeyFacts,
    /// The emissions and reads of the bolt during the call.
    pub effects: Effects,
}

/// Summary of a key's state after a call.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct KeyFacts {
    /// Whether the key has state or timers.
    pub has_state: bool,
    /// Whether the key has a pending timer.
    pub has_timers: bool,
    /// Total length of the key's cells that are lists, without its timers.
    pub items: usize,
}

/// The input and the source record of a tuple.
#[derive(Clone, Copy, Debug)]
pub struct TupleOrigin {
    /// Index of the bolt's subscription.
    pub input: usize,
    /// The source record from which the tuple derives.
    pub root: Root,
}

/// A value that a bolt has read from its context, which the specification cannot compute.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reading {
    /// Nanoseconds, from `wall_clock` or `stamp`.
    WallClock(i64),
    /// The result of `random`.
    Random(u64),
    /// The result of `looked_up`.
    LookUp(Option<Vec<Value>>),
    /// The component passed to `read`, and the result.
    State(SmolStr, Option<Value>),
}

/// Everything that a bolt has emitted and read in one step, in order.
#[derive(Clone, Debug, Default)]
pub struct Effects {
    /// The values of all recorded tuples, concatenated. Only the first `used` are valid; the rest
    /// are left over from earlier steps, and will be overwritten.
    values: Vec<Value>,
    used: usize,
    /// False only if none of the values needs its destructor.
    may_own_memory: bool,
    /// The range of each emitted tuple in `values`.
    emitted: Vec<Range<usize>>,
    /// The stream of each emitted tuple, up to the last that is not on the default one.
    streams: Vec<SmolStr>,
    /// The range in `values` of each tuple that was passed to chained operators.
    intermediate: Vec<Range<usize>>,
    /// The values that were read from the context, in order.
    pub readings: Vec<Reading>,
    /// The late tuples that were reported explicitly. Tuples on the `late` stream are not listed.
    pub late: Vec<LateKind>,
}

impl Effects {
    /// The emitted tuples, each with the name of its stream.
    #[inline]
    pub fn emitted(&self) -> impl ExactSizeIterator<Item = (&str, &[Value])> + Clone {
        self.emitted.iter().enumerate().map(|(index, range)| {
            (
                self.streams.get(index).map_or(DEFAULT_STREAM, SmolStr::as_str),
                &self.values[range.clone()],
            )
        })
    }

    /// Returns the values of the `index`-th emitted tuple, or `None` if there are fewer.
    #[inline]
    pub fn emitted_at(&self, index: usize) -> Option<&[Value]> {
        Some(&self.values[self.emitted.get(index)?.clone()])
    }

    /// Returns the tuples that were recorded by [`Effects::push_intermediate`].
    #[inline]
    pub fn intermediate(&self) -> impl ExactSizeIterator<Item = &[Value]> + Clone {
        self.intermediate.iter().map(|range| &self.values[range.clone()])
    }

    /// Returns the `index`-th intermediate tuple, or `None` if there are fewer.
    #[inline]
    pub fn intermediate_at(&self, index: usize) -> Option<&[Value]> {
        Some(&self.values[self.intermediate.get(index)?.clone()])
    }

    /// Records a tuple that an operator passes to its chained operators: `kind`, followed by `row`.
    pub fn push_intermediate(&mut self, kind: Value, row: &[Value]) {
        let start = self.used;
        self.push_values(core::slice::from_ref(&kind));
        self.push_values(row);
        self.intermediate.push(start..self.used);
    }

    /// Records an emitted tuple.
    #[inline]
    pub fn push_emitted(&mut self, stream: &str, values: &[Value]) {
        let start = self.used;
        self.push_values(values);
        if stream != DEFAULT_STREAM {
            self.name_next_streams(&[stream.into()]);
        }
        self.emitted.push(start..self.used);
    }

    /// Records the streams of the tuples that are added next. Earlier tuples without an entry get
    /// the default stream.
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
            // Integers are the most frequent values. Unlike a `match`, an `if` tests for them
            // first.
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
        let moved = |range: &Range<usize>| offset + range.start..offset + range.end;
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

    /// Removes all effects, but keeps the buffers for the next step.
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
