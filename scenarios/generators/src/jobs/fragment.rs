//! The pieces of SQL that scripts are drawn from.

use super::draft::Draft;

#[derive(Clone, Copy, PartialEq)]
pub(super) struct Fragment {
    pub(super) name: &'static str,
    pub(super) sql: &'static str,
    pub(super) weight: u64,
    /// A `SET` statement that it needs before its insert, or empty.
    pub(super) setting: &'static str,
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
    /// It has `ON CONFLICT` already, or reads a table without watermarks.
    NoConflictClause,
    /// It refuses the constant rows that a view can have in batch mode.
    NeedsWatermarks,
    /// A column differs between a row and its retraction, so queries must not see it.
    UnstableMetadata,
    Batch,
    StreamingOnly,
    Function,
    LocalTime,
    SkipsOffsets,
}

impl Fragment {
    pub(super) const NONE: Fragment = Fragment {
        name: "",
        sql: "",
        weight: 1,
        setting: "",
        hazard: "",
        generator: "",
        property: Property::None,
    };

    pub(super) fn draw(draft: &mut Draft<'_>, dimension: &'static str, all: &[Self]) -> Self {
        if let [only] = all {
            return *only;
        }
        let all = all.iter().map(|fragment| (fragment.name, fragment.weight, *fragment));
        draft.weighted(dimension, &Vec::from_iter(all))
    }
}

/// Builds [`Fragment`]s from `name, field: value => sql;`.
macro_rules! fragments {
    ($($name:literal $(, $field:ident: $value:expr)* => $sql:literal;)*) => {
        &[$(Fragment { name: $name, sql: $sql, $($field: $value,)* ..Fragment::NONE }),*]
    };
}
pub(super) use fragments;
