//! The stored form of a step in a trace.
//!
//! A report shows only a few steps of a brief trace, so steps are stored as bytes and decoded on
//! first use. The fields by which steps are indexed and searched need no decoding.
//!
//! A *step* is one action of a task, such as reading a record, processing a tuple or firing a
//! timer.

#![expect(clippy::disallowed_types, reason = "a cache of a pure function: no run can observe it")]

use std::borrow::Cow;
use std::sync::OnceLock;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{Root, TaskId};
use stormglass_api::time::TimeDomain;
use stormglass_cluster::observation::step::{StepKind, TaskStep};

/// A [`StepKind`] without values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepOutline {
    /// A spout reads a record.
    Read,
    /// A tuple that contributes to timers, such as those of its windows, with the times of the
    /// first and the last.
    Feeder(i64, i64),
    /// A timer fires at this time, in milliseconds since 1970.
    Timer(TimeDomain, i64),
    /// A task sends this watermark.
    Watermark(i64),
    /// A task takes a snapshot.
    Snapshot,
    /// Any other step.
    Other,
}

/// A step in a trace, whose values are decoded on demand.
#[derive(Debug)]
pub struct TracedStep {
    /// The task that took the step.
    pub task: TaskId,
    /// The input record to which the step belongs.
    pub root: Root,
    /// The kind of the step.
    pub outline: StepOutline,
    /// An index in [`Trace::keys`](super::Trace::keys).
    pub key: Option<u32>,
    /// Whether the step emitted a tuple.
    pub emits: bool,
    /// Whether the step changed state.
    pub changes_state: bool,
    /// Whether its tuple was reported as late.
    pub is_late: bool,
    /// Whether the step holds its tuple, or acts on held ones.
    pub has_held_tuples: bool,
    /// Empty if `whole` was set from the start.
    encoded: Box<[u8]>,
    whole: OnceLock<Box<TaskStep>>,
}

impl TracedStep {
    /// Stores a step as bytes. `buffer` is scratch space.
    pub(super) fn encoded(step: &TaskStep, key: Option<u32>, buffer: &mut Vec<u8>) -> Self {
        buffer.clear();
        step.put(buffer);
        TracedStep { encoded: buffer[..].into(), ..Self::facts_of(step, key) }
    }

    /// Stores a step that is likely to be read.
    pub(super) fn whole(mut step: TaskStep, key: Option<u32>) -> Self {
        // An unchanged cell needs only one copy of its lists.
        for (after, before) in step.after.iter_mut().zip(&step.before) {
            if after == before {
                after.clone_from(before);
            }
        }
        let facts = Self::facts_of(&step, key);
        TracedStep { whole: Box::new(step).into(), ..facts }
    }

    /// Returns a step that has only the searchable fields, and neither bytes nor values.
    fn facts_of(step: &TaskStep, key: Option<u32>) -> Self {
        let outline = match (&step.kind, &step.feeds) {
            (StepKind::Read, _) => StepOutline::Read,
            (StepKind::Timer { domain, at }, _) => StepOutline::Timer(*domain, *at),
            (StepKind::Snapshot { .. }, _) => StepOutline::Snapshot,
            (StepKind::Mark(mark), _) => {
                mark.as_int().map_or(StepOutline::Other, StepOutline::Watermark)
            }
            (_, Some(times)) => StepOutline::Feeder(*times.start(), *times.end()),
            (_, None) => StepOutline::Other,
        };
        TracedStep {
            task: step.task,
            root: step.root(),
            outline,
            key,
            emits: !step.emitted.is_empty(),
            changes_state: step.changes_state(),
            is_late: step.late.is_some(),
            has_held_tuples: step.is_held || !step.held.is_empty(),
            encoded: Box::default(),
            whole: OnceLock::new(),
        }
    }

    /// Returns the step with its values, and keeps it decoded.
    pub fn get(&self) -> &TaskStep {
        self.whole.get_or_init(|| Box::new(self.decode()))
    }

    /// As [`TracedStep::get`], for a step that is read once.
    pub(super) fn peek(&self) -> Cow<'_, TaskStep> {
        self.whole.get().map_or_else(|| Cow::Owned(self.decode()), |step| Cow::Borrowed(&**step))
    }

    fn decode(&self) -> TaskStep {
        TaskStep::decode(&self.encoded).expect("the bytes are those of a step")
    }
}

impl PartialEq for TracedStep {
    fn eq(&self, other: &Self) -> bool {
        self.peek() == other.peek()
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use stormglass_api::ids::{CheckpointId, Child, Generation, StreamId};
    use stormglass_api::time::LateKind::{Dropped, ExpiredState, Note, Processed};
    use stormglass_api::value::Value;
    use stormglass_cluster::observation::step::{HeldUse, SnapshotScope};

    use super::*;

    fn values() -> impl Strategy<Value = Vec<Value>> {
        let value = (0..5, any::<i64>()).prop_map(|(kind, number)| match kind {
            0 => Value::Null,
            1 => Value::Int(number),
            2 => Value::Float(f64::from_bits(number as u64)),
            3 => number.to_string().into(),
            _ => Value::List(vec![Value::Bool(number > 0)].into()),
        });
        vec(value, 3)
    }

    proptest! {
        #[test]
        fn an_encoded_step_equals_a_whole_one(
            row in values(),
            after in values(),
            time in any::<Option<i64>>(),
            late in proptest::sample::select(vec![Dropped, Processed, Note, ExpiredState(255)]),
        ) {
            let (from, stream) = (TaskId(1), StreamId(2));
            let rows = time.map(|_| vec![(row.clone(), after.clone())]);
            let (checkpoint, scope) = (CheckpointId(3), SnapshotScope::Changed);
            for kind in [
                StepKind::Read,
                StepKind::Tuple { from, stream, values: row.clone() },
                StepKind::Timer { domain: TimeDomain::Processing, at: -1 },
                StepKind::Advance { from, mark: row[0].clone() },
                StepKind::Mark(row[0].clone()),
                StepKind::Snapshot { checkpoint, scope, rows },
            ] {
                let step = TaskStep {
                    key: time.map(|_| row.clone()),
                    before: row.clone(),
                    after: after.clone(),
                    emitted: vec![(stream, after.clone())],
                    feeds: time.map(|time| time..=i64::MAX),
                    late: time.map(|time| (late, time)),
                    looked_up: time.map(|_| row[1].clone()),
                    held: vec![(Root(4), HeldUse::Acked)],
                    ..TaskStep::new(TaskId(5), Generation(6), (Root(7), Child(8)), kind)
                };
                let encoded = TracedStep::encoded(&step, None, &mut vec![9]);
                assert_eq!(encoded, TracedStep::whole(step.clone(), None));
                assert_eq!(encoded.get(), &step);
            }
        }
    }
}
