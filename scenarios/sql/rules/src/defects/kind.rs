//! Describes a kind of defect: its effect, message, remedy, and the test that detects it.

use stormglass_sql_plan::FlinkVersion;

use super::site::Site;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DefectEffect {
    /// The planner fails.
    Refusal,
    /// The running job fails.
    Failure,
    /// Rows are wrong, which can also fail the job.
    Rows,
    /// A race between tasks makes rows late, in Stormglass's engine too. This never explains a
    /// difference from Flink's result.
    LateRows,
    /// Rows are wrong with this release of a connector or state backend, which runs replace by a
    /// stub. This never explains a difference from Flink's result.
    OfReplaced(&'static str),
    /// Flink is correct, and Stormglass can compute a different value. This never explains a
    /// difference from Flink's result.
    OwnLimit,
}

#[derive(Debug)]
pub struct DefectKind {
    pub name: &'static str,
    pub effect: DefectEffect,
    /// The affected release, 1.20 or 2.3; `Any` for both.
    pub release: FlinkVersion,
    /// The report in Flink's issue tracker, if one is known.
    pub issue: Option<&'static str>,
    /// A part of the error of Flink's planner; empty for other effects.
    pub error: &'static str,
    pub message: &'static str,
    pub remedy: &'static str,
    /// The test: whether the defect can occur at an operator of a query.
    pub(super) is_at: fn(&Site<'_>) -> bool,
}

/// Default field values, which the definitions of kinds fill in with `..WRONG_ROWS`.
pub(super) const WRONG_ROWS: DefectKind = DefectKind {
    name: "",
    effect: DefectEffect::Rows,
    release: FlinkVersion::Any,
    issue: None,
    error: "",
    message: "",
    remedy: "",
    is_at: |_| false,
};
