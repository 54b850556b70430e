//! Limits on what a user's input can make grow.
//!
//! A crate declares its limits with [`limits!`](crate::limits!). The guide's page of limits is
//! generated from these declarations, and each line of that page needs a test.

/// The description of one limit.
#[derive(Clone, Copy, Debug)]
pub struct Limit {
    /// Name of the constant.
    pub name: &'static str,
    /// The largest value that is accepted.
    pub value: u64,
    /// The unit of `value`, in the plural.
    pub unit: &'static str,
    /// The outcome for a larger value.
    pub beyond: Beyond,
    /// The documentation comment of the constant.
    pub description: &'static str,
}

/// The outcome of exceeding a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Beyond {
    /// The command refuses its input before the first run.
    Refused,
    /// The run is inconclusive.
    Inconclusive,
    /// The user's job gets an error.
    JobError,
}

/// Declares a constant for each limit, and `LIMITS`, the list of their descriptions. The
/// documentation comments are written for users.
#[macro_export]
macro_rules! limits {
    ($(
        $(#[doc = $doc:literal])+
        $name:ident: $type:ty = $value:expr, $unit:literal, $beyond:ident;
    )+) => {
        $($(#[doc = $doc])+ pub const $name: $type = $value;)+

        /// The limits of this module.
        pub const LIMITS: &[$crate::limits::Limit] = &[$($crate::limits::Limit {
            name: stringify!($name),
            value: $name as u64,
            unit: $unit,
            beyond: $crate::limits::Beyond::$beyond,
            description: concat!($($doc),+),
        }),+];
    };
}

limits! {
    /// Each duration in a scenario or an option.
    MAX_DAYS: u64 = 3_650, "days", Refused;
}
