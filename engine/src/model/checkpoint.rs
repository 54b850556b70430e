//! Checkpoints: what flows through the topology for one, and what is left when it is complete.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::ops::Range;

use stormglass_derive::Words;
use stormglass_sim::time::Span;

use crate::model::codec::{Decode, Encode};
use crate::model::files::{FileId, Part};
use crate::model::ids::{Attempt, CheckpointId, ComponentId, Generation};

/// What a checkpoint is for.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug, Encode, Decode, Words,
)]
pub enum CheckpointKind {
    /// To recover from failures. The next ones may share its files.
    #[default]
    #[text = ""]
    Checkpoint,
    /// An operator's: whole, aligned, with files of its own that nothing deletes. Sinks learn
    /// nothing of its completion, so it makes nothing visible by itself.
    Savepoint,
    /// A savepoint after which the job ends: sources stop at its barrier, and sinks commit when it
    /// is complete.
    #[text = "stop-with-savepoint"]
    StopWithSavepoint,
}

impl CheckpointKind {
    /// Whether an operator asked for it.
    #[must_use]
    pub const fn is_savepoint(self) -> bool {
        !matches!(self, CheckpointKind::Checkpoint)
    }
    /// Whether the job ends with it.
    #[must_use]
    pub const fn stops(self) -> bool {
        matches!(self, CheckpointKind::StopWithSavepoint)
    }
    /// Whether tasks are told of its completion (Flink: all but plain savepoints).
    #[must_use]
    pub const fn publishes(self) -> bool {
        !matches!(self, CheckpointKind::Savepoint)
    }
}

/// Whether a barrier waits for the data before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug, Encode, Decode)]
pub enum Pace {
    /// It does, however long that takes.
    #[default]
    Waits,
    /// It does for a while: this is how long the checkpoint has lasted, without time on links. Each
    /// process measures its own share, so no two clocks are compared.
    Lasts(Span),
    /// It overtakes the data, which becomes part of the checkpoint.
    Overtakes,
}

impl Pace {
    /// That of a barrier at the source where its checkpoint starts. Savepoints are aligned.
    pub const fn of(barriers: Barriers, kind: CheckpointKind) -> Pace {
        match barriers {
            _ if kind.is_savepoint() => Pace::Waits,
            Barriers::Tracked | Barriers::Aligned => Pace::Waits,
            Barriers::Unaligned { timeout } if timeout.is_zero() => Pace::Overtakes,
            Barriers::Unaligned { .. } => Pace::Lasts(Span::ZERO),
        }
    }
}

/// What sources insert for a checkpoint, and bolts pass on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[hot]
pub struct Barrier {
    /// The checkpoint.
    pub checkpoint: CheckpointId,
    /// What it is for.
    pub kind: CheckpointKind,
    /// The checkpoint whose files tasks may name again instead of writing the same anew: the latest
    /// complete one that is no savepoint, when this one was triggered.
    pub base: Option<CheckpointId>,
    /// Whether it waits: the sources say so.
    pub pace: Pace,
}

impl fmt::Debug for Barrier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.checkpoint)?;
        if self.kind.is_savepoint() {
            write!(f, " {}", self.kind.name())?;
        }
        self.base.map_or(Ok(()), |base| write!(f, " on {base}"))?;
        match self.pace {
            Pace::Waits => Ok(()),
            Pace::Lasts(span) => write!(f, " lasting {span}"),
            Pace::Overtakes => write!(f, " overtaking"),
        }
    }
}

impl Barrier {}

/// What a task does when barriers arrive on its channels: modes and alignment of Flink.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Barriers {
    /// At-least-once: no channel waits, and the cut is taken when all have delivered the barrier.
    /// What came behind it on the faster ones is in the state, and comes again after a restore.
    Tracked,
    /// Exactly-once: a channel waits behind its barrier until all have delivered it.
    Aligned,
    /// Exactly-once: a barrier that has been under way for `timeout` overtakes data, which becomes
    /// part of the checkpoint. With 0 it overtakes from the start.
    Unaligned {
        /// From the trigger.
        timeout: Span,
    },
}

impl Barriers {
    /// Whether a barrier may overtake data: then what arrives must not queue where nobody sees it.
    pub const fn may_overtake(self) -> bool {
        matches!(self, Barriers::Unaligned { .. })
    }
}

/// A completed checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Completed {
    /// Its id.
    pub checkpoint: CheckpointId,
    /// What it is for.
    pub kind: CheckpointKind,
    /// The generation that took it.
    pub generation: Generation,
    /// The execution attempt that took it.
    pub attempt: Attempt,
    /// What its tasks keep; the first entry is task 1's.
    pub parts: Vec<Arc<Part>>,
    /// How long the generation had run since the metadata was told last.
    pub ran: Span,
}

impl Completed {
    /// Logical size of all its state in bytes.
    pub fn bytes(&self) -> u64 {
        self.parts.iter().map(|part| part.state).sum()
    }
    /// For how long it stopped the task that it stopped longest.
    pub fn stopped(&self) -> Span {
        self.parts.iter().map(|part| part.stopped).max().unwrap_or_default()
    }
    /// The files that it needs.
    pub fn files(&self) -> impl Iterator<Item = FileId> {
        self.parts.iter().flat_map(|part| part.files.iter().map(|file| file.id))
    }
}

/// A savepoint of an earlier job of the same topology.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Origin {
    /// It. All of its parts are inline.
    pub completed: Arc<Completed>,
    /// Which of its parts are of each component, in the order of components.
    pub shape: Vec<Range<u16>>,
}

impl Origin {
    /// The parts of a component.
    pub fn parts_of(&self, component: ComponentId) -> &[Arc<Part>] {
        let Range { start, end } = self.shape[usize::from(component.0)].clone();
        &self.completed.parts[usize::from(start)..usize::from(end)]
    }
}
