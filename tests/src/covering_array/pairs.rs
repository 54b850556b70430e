//! The dimensions whose alternatives the first seeds combine in pairs.

/// The pairs of one alternative of an `earlier` dimension and one of a `later` dimension.
pub(super) struct PairGroup {
    pub(super) name: &'static str,
    earlier: &'static [&'static str],
    later: &'static [&'static str],
    /// Worth of one pair, relative to those of other groups.
    pub(super) worth: i64,
    /// Whether a missing pair gets a seed of its own.
    pub(super) is_required: bool,
}

/// In the order in which they are drawn.
const CLUSTER: &[&str] = &[
    "job",
    "recovery",
    "medium",
    "sink",
    "sink service",
    "backend",
    "storage",
    "operation",
    "fault",
];

pub(super) const GROUPS: &[PairGroup] = &[
    PairGroup {
        name: "job, mechanism, connectors, state, operation, faults",
        earlier: CLUSTER,
        later: CLUSTER,
        worth: 8,
        is_required: true,
    },
    PairGroup {
        name: "operator and kind of data",
        earlier: &["order"],
        later: &["operator"],
        worth: 4,
        is_required: true,
    },
    PairGroup {
        name: "clause and kind of data or change",
        earlier: &["order", "source"],
        later: &["clause"],
        worth: 4,
        is_required: true,
    },
    PairGroup {
        name: "clause and format of changes",
        earlier: &["source table"],
        later: &["clause on changes"],
        worth: 2,
        is_required: false,
    },
    PairGroup {
        name: "operator or clause, and mechanism, backend or operation",
        earlier: &["operator", "clause"],
        later: &["recovery", "backend", "operation"],
        worth: 1,
        is_required: false,
    },
];

impl PairGroup {
    /// Whether the group pairs two dimensions in this order.
    pub(super) fn joins(&self, earlier: &str, later: &str) -> bool {
        let mut before = self.earlier.iter().take_while(|dimension| **dimension != later);
        before.any(|dimension| *dimension == earlier) && self.later.contains(&later)
    }
}

/// Returns the dimensions of all groups, some more than once.
pub fn paired_dimensions() -> impl Iterator<Item = &'static str> {
    GROUPS.iter().flat_map(|group| group.earlier.iter().chain(group.later)).copied()
}
