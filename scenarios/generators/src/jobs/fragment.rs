//! The pieces of SQL that queries and scripts are drawn from.

#[derive(Clone, Copy, PartialEq)]
pub(super) struct Fragment {
    pub(super) name: &'static str,
    pub(super) sql: &'static str,
    /// The hazard that it has by Flink's design, or empty.
    pub(super) hazard: &'static str,
    /// The generator of a table's records. If empty, they are drawn from the declaration.
    pub(super) generator: &'static str,
    pub(super) property: Property,
}

/// A property that decides what a fragment can be combined with.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Property {
    None,
    TakesUpdates,
    DelaysWatermark,
    NoWatermarks,
    Pattern,
    HasKey,
    SkipsOffsets,
}

impl Fragment {
    pub(super) const NONE: Fragment =
        Fragment { name: "", sql: "", hazard: "", generator: "", property: Property::None };
}

/// Builds [`Fragment`]s from `name, field: value => sql;`.
macro_rules! fragments {
    ($($name:literal $(, $field:ident: $value:expr)* => $sql:literal;)*) => {
        &[$(Fragment { name: $name, sql: $sql, $($field: $value,)* ..Fragment::NONE }),*]
    };
}
pub(super) use fragments;
