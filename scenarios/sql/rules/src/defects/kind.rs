//! The description of a defect.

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
    /// A race between tasks makes rows late, also in our engine. This excuses no difference.
    LateRows,
    /// Rows are wrong with this release of a connector or a backend, which no run uses. This
    /// excuses no difference.
    OfReplaced(&'static str),
    /// Flink is right, and Stormglass can give another value. This excuses no difference.
    OwnLimit,
}

#[derive(Debug)]
pub struct DefectKind {
    pub name: &'static str,
    pub effect: DefectEffect,
    /// The release that has the defect, of 1.20 and 2.3; `Any` for both.
    pub release: FlinkVersion,
    /// The report in Flink's issue tracker, if one is known.
    pub issue: Option<&'static str>,
    /// A part of the error of Flink's planner; empty for other effects.
    pub error: &'static str,
    pub message: &'static str,
    pub remedy: &'static str,
    pub(super) is_at: fn(&Site<'_>) -> bool,
}

/// The defaults of a kind.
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
