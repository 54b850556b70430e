//! The interface between the auditor and the specification of an operator.
//!
//! The auditor checks each step of a running operator against a specification, which is a simple
//! model of one of its keys.

use std::any::Any;
use std::fmt::Debug;

use stormglass_api::ids::Root;
use stormglass_api::operators::audit::Effects;
use stormglass_api::time::LateKind;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_sim::units::Names;

use crate::edge_case::EdgeCaseProbe;

/// The reason why an operator is called.
#[derive(Clone, Copy, Debug)]
pub enum Cause<'a> {
    Tuple(&'a Tuple<'a>),
    /// A spout has read this record.
    Record(Root),
    /// The watermark has advanced. All event-time timers that it fires for a key are one step.
    Watermark,
    /// A round of processing-time timers, or a flush. All timers of a key are one step.
    Clock,
}

/// One call of an operator for one key, as it really happened.
#[derive(Clone, Copy, Debug)]
pub struct Step<'a> {
    /// Empty if the bolt has no keyed state.
    pub key: &'a [Value],
    pub cause: Cause<'a>,
    /// The watermark of the task in milliseconds. A restart can set it back.
    pub watermark: i64,
    /// The wall clock of the machine in nanoseconds, whether or not the operator has read it.
    pub clock: i64,
    pub effects: &'a Effects,
    /// `None` unless edge cases are counted.
    pub probe: Option<&'a EdgeCaseProbe>,
}

impl Step<'_> {
    /// # Errors
    /// If the operator has reported other late tuples than these.
    #[inline]
    pub fn check_late_reports(&self, expected: &[LateKind]) -> Result<(), Mismatch> {
        let actual = &self.effects.late[..];
        if actual == expected {
            return Ok(());
        }
        Err(Mismatch::LateReports { expected: expected.to_vec(), actual: actual.to_vec() })
    }
}

/// Naive code that keeps the inputs of one key, and computes the operator's output from them.
///
/// The auditor clones the initial value for each key, and clones a key when its state is saved.
/// Settings and rows therefore belong in an `Arc`. Two histories that leave the operator in the
/// same state must lead to the same outputs here.
pub trait Specification: SpecificationClone + Any + Debug + Send + Sync {
    /// Takes the input of a step, and compares its effects with the expected ones. Appends to
    /// `rules` each rule that may have changed this or later output.
    ///
    /// # Errors
    /// If the operator has emitted something else than it should.
    fn check(&mut self, step: &Step<'_>, rules: &mut Vec<AppliedRule>) -> Result<(), Mismatch>;

    fn status(&self) -> KeyStatus;

    /// Forgets what Flink keeps only in memory.
    fn clear_cache(&mut self) {}

    /// Takes over the inputs of a key from its specification in the job before an upgrade. Returns
    /// false if the operator has changed so that they mean nothing here.
    fn adopt(&mut self, _old: &dyn Any) -> bool {
        false
    }
}

stormglass_api::cloneable!(pub Specification: SpecificationClone);

/// What a [`Specification`] requires of the operator between two steps.
#[derive(Clone, Copy, Debug)]
pub struct KeyStatus {
    /// The next time at which the key has output or forgets inputs. The auditor calls `check` when
    /// that time is reached, even if the operator has no timer.
    pub due: Option<Due>,
    /// Whether no input of the key can matter any more, so that the auditor forgets it.
    pub is_empty: bool,
    /// Whether the operator must have no state for an empty key, once its timers have fired.
    pub releases_state: bool,
    /// The [items](stormglass_api::operators::audit::KeyFacts::items) that suffice for the inputs
    /// that can still matter. Old inputs of a busy key may show in no output.
    pub max_state_items: Option<usize>,
}

impl KeyStatus {
    pub const EMPTY: KeyStatus =
        KeyStatus { due: None, is_empty: true, releases_state: false, max_state_items: None };
}

/// A time in milliseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Due {
    Watermark(i64),
    Clock(i64),
}

/// The difference between a step and its specification.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Mismatch {
    /// The output, as people read it.
    Rows { expected: Vec<Vec<Value>>, actual: Vec<Vec<Value>> },
    /// The late-record reports differ. A run counts late records from them, and uses them to
    /// explain differing rows.
    LateReports { expected: Vec<LateKind>, actual: Vec<LateKind> },
    /// The key has more state than its timers and the inputs that can still matter need.
    LeftoverState,
}

/// A rule of the real engine by which a result can differ from the batch result of its query.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Names)]
pub enum Rule {
    /// An input has met state whose time to live had passed.
    Expiry,
    /// An input behind the watermark was dropped, or has missed some of its windows or partners.
    LateRow,
    /// A version of a table has arrived behind the watermark, so rows can have joined a stale one.
    LateVersion,
    /// A retraction has found no row.
    UnknownRetraction,
    /// Different rows were live under a key that the plan assumes to be unique.
    KeyConflict,
    /// The `NOT NULL` enforcer has dropped a change.
    DroppedChange,
}

/// A rule that applied to one input of an operator.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct AppliedRule {
    pub rule: Rule,
    /// The operator's input: 0 is the left or only one.
    pub side: u8,
}
