//! The types with which an operator tells the job generator which options to draw for it.
//!
//! Durations are multiples of 100 ms, like the timestamps of the records, so that tuples fall
//! exactly on window and interval boundaries.
//!
//! To *draw* a value is to choose it at random. The job generator assembles random jobs for the
//! topology `generated`, and uses each `Property` to combine only operators and values that fit
//! together.

/// A property of an operator, or of a value that is drawn for one of its options.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Property {
    /// Each output depends on one input tuple only. Such a bolt is also listed as `OrderFree`.
    Pure,
    /// Outputs do not depend on the order of tuples, unless an alternative is
    /// [`Property::Ordered`].
    OrderFree,
    /// The alternative makes outputs depend on the order of tuples.
    Ordered,
    /// The bolt emits fields other than key, value and time.
    Wide,
    /// The last field of an output need not be a small integer, so no sink can add it up.
    AnyType,
    /// The bolt emits a retract stream.
    Retracts,
    /// The bolt has the stream `late`.
    HasLate,
    /// The bolt has the stream `odd`.
    HasOdd,
    /// The bolt needs watermarks.
    Timed,
    /// The bolt needs `stages`.
    NeedsStages,
    /// The bolt emits directly to tasks 1 and 2.
    Direct,
    /// The bolt updates a distributed table.
    Remote,
    /// Each input needs a bolt of the kind `shape`.
    Shaped,
    /// The work grows faster than the input, so the bolt may read only from spouts.
    Costly,
    /// The join has one input.
    SelfJoin,
}

/// An option of an operator, with the values to draw.
pub struct DrawnOption {
    /// Name of the option as a dimension of the job generator.
    pub dimension: &'static str,
    /// The values, of which one is drawn.
    pub alternatives: &'static [DrawnValue],
}

/// One alternative of a [`DrawnOption`].
pub struct DrawnValue {
    /// Name of the alternative. It keys a random stream, so changing it changes generated jobs.
    pub name: &'static str,
    /// Relative probability of the alternative.
    pub weight: u64,
    /// The properties that it adds to those of the operator.
    pub properties: &'static [Property],
    /// Keys of the component, in TOML. `<<a|b>>` is a random choice.
    pub keys: &'static str,
    /// Keys of the bolts that shape its inputs.
    pub shape: &'static str,
}

/// Builds a [`DrawnOption`] from its dimension and one row for each [`DrawnValue`]:
///
/// ```text
/// drawn! { "dimension":
///     "name", weight, [properties] => "keys of the component", "optional keys of its shapes";
/// }
/// ```
macro_rules! drawn {
    ($dimension:literal:
     $($name:literal, $weight:literal, [$($property:ident),*]
       => $keys:literal $(, $shape:literal)?;)*) => {
        DrawnOption {
            dimension: $dimension,
            alternatives: &[$($crate::configurable::draws::DrawnValue {
                name: $name,
                weight: $weight,
                properties: &[$($crate::configurable::draws::Property::$property),*],
                keys: $keys,
                shape: concat!($($shape)?),
            }),*],
        }
    };
}
pub(super) use drawn;
