//! Fragments: the named, weighted pieces of SQL from which random scripts are assembled.

use super::draft::Draft;

#[derive(Clone, Copy, PartialEq)]
pub(super) struct Fragment {
    pub(super) name: &'static str,
    pub(super) sql: &'static str,
    pub(super) weight: u64,
    /// A `SET` statement that must precede the fragment's insert, or empty.
    pub(super) setting: &'static str,
    /// The hazard that the fragment has by Flink's design, or empty.
    pub(super) hazard: &'static str,
    /// The generator of a table's records. If empty, they are drawn from the declaration.
    pub(super) generator: &'static str,
    pub(super) property: Property,
}

/// A property that decides what a fragment can be combined with.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Property {
    None,
    /// The fragment already has `ON CONFLICT`, or reads a table without watermarks.
    NoConflictClause,
    /// The fragment needs watermarks, which the constant rows of a view in batch mode lack.
    NeedsWatermarks,
    /// A column differs between a row and its retraction, so queries must not see it.
    UnstableMetadata,
    /// The fragment puts the script into batch mode.
    Batch,
    /// The fragment cannot be used in batch mode.
    StreamingOnly,
    /// The fragment declares a function instead of a table.
    Function,
    /// The fragment sets a time zone, so sources use a `TIMESTAMP_LTZ` event time.
    LocalTime,
    /// The source does not start at the first offset of its topic.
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

    /// Chooses one of the fragments by weight. `dimension` names the choice, and `draft` is the job
    /// being generated.
    pub(super) fn draw(draft: &mut Draft<'_>, dimension: &'static str, fragments: &[Self]) -> Self {
        if let [only] = fragments {
            return *only;
        }
        let fragments =
            fragments.iter().map(|fragment| (fragment.name, fragment.weight, *fragment));
        draft.weighted(dimension, &Vec::from_iter(fragments))
    }
}

/// Builds [`Fragment`]s from `name, field: value => sql;`.
macro_rules! fragments {
    ($($name:literal $(, $field:ident: $value:expr)* => $sql:literal;)*) => {
        &[$(Fragment { name: $name, sql: $sql, $($field: $value,)* ..Fragment::NONE }),*]
    };
}
pub(super) use fragments;
