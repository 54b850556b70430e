//! The terms in which an operator tells the generator of jobs what to draw for it.
//!
//! Spans are multiples of 100 ms, as the times of the records are. So tuples meet their edges.

/// Each output depends on one input tuple only.
pub const PURE: u32 = 1 | ORDER_FREE;
/// Outputs do not depend on the order of tuples, unless an alternative is [`ORDERED`].
pub const ORDER_FREE: u32 = 1 << 1;
/// The alternative makes outputs depend on the order of tuples.
pub const ORDERED: u32 = 1 << 2;
/// The bolt emits fields other than key, value and time.
pub const WIDE: u32 = 1 << 3;
/// The last field of an output need not be a small integer, so no sink can add it up.
pub const ANY_TYPE: u32 = 1 << 4;
/// The bolt emits a retract stream.
pub const RETRACTS: u32 = 1 << 5;
/// The bolt has the stream `late`.
pub const HAS_LATE: u32 = 1 << 6;
/// The bolt has the stream `odd`.
pub const HAS_ODD: u32 = 1 << 7;
/// The bolt needs watermarks.
pub const TIMED: u32 = 1 << 8;
/// The bolt needs `stages`.
pub const PATTERN: u32 = 1 << 9;
/// The bolt emits directly to tasks 1 and 2.
pub const DIRECT: u32 = 1 << 10;
/// The bolt updates a distributed table.
pub const REMOTE: u32 = 1 << 11;
/// Each input needs a bolt of the kind `shape`.
pub const SHAPED: u32 = 1 << 12;
/// The work grows faster than the input, so the bolt reads only spouts.
pub const COSTLY: u32 = 1 << 13;
/// The join has one input.
pub const SELF_JOIN: u32 = 1 << 14;

/// An option of an operator, with the values to draw.
pub struct DrawnOption {
    pub dimension: &'static str,
    pub alternatives: &'static [DrawnValue],
}

pub struct DrawnValue {
    pub name: &'static str,
    pub weight: u64,
    /// The properties that it adds to those of the operator.
    pub is: u32,
    /// Keys of the component, in TOML. `<<a|b>>` is a random choice.
    pub keys: &'static str,
    /// Keys of the bolts that shape its inputs.
    pub shape: &'static str,
}

/// Builds a [`DrawnOption`] from a dimension, and rows `name, weight, properties => keys, shape;`.
macro_rules! drawn {
    ($dimension:literal:
     $($name:literal, $weight:literal, $is:expr => $keys:literal $(, $shape:literal)?;)*) => {
        DrawnOption {
            dimension: $dimension,
            alternatives: &[$($crate::configurable::draws::DrawnValue {
                name: $name,
                weight: $weight,
                is: $is,
                keys: $keys,
                shape: concat!($($shape)?),
            }),*],
        }
    };
}
pub(super) use drawn;
