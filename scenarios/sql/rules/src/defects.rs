//! Known Flink defects. Stormglass computes the correct result, and warns if a job could trigger
//! one on Flink. Only the races between tasks also occur in Stormglass's engine.
//!
//! Each `kind` of defect has a test that runs on every operator (`site`) of a query. The test first
//! looks at the plan, the defect's *shape*. If the `input` is known, it also checks whether the
//! operator's rows can trigger the defect.

use std::cell::Cell;
use std::fmt;
use std::ops::Range;

use stormglass_sql_plan::{FlinkVersion, Script};

pub use self::input::{DefectInput, TimedChange};
pub use self::kind::{DefectEffect, DefectKind};
pub use self::limits::fine_times_of;
use self::site::Site;

mod aggregates;
mod connectors;
mod functions;
mod input;
mod joins;
mod kind;
mod limits;
mod planner;
mod rankings;
mod records;
mod site;
pub mod stubs;
mod time;
mod values;

impl DefectKind {
    /// The name with which `--allow` accepts all kinds of defects, except Stormglass's own
    /// limitations.
    pub const ANY: &str = "flink-defects";

    pub fn all() -> impl Iterator<Item = &'static DefectKind> {
        let operators = [rankings::DEFECTS, joins::DEFECTS, aggregates::DEFECTS, time::DEFECTS];
        let others = [
            functions::DEFECTS,
            values::DEFECTS,
            records::DEFECTS,
            connectors::BACKEND_DEFECTS,
            planner::DEFECTS,
            limits::LIMITS,
        ];
        let connectors = stubs::STUBS.iter().map(|stub| stub.defects);
        operators.into_iter().chain(others).chain(connectors).flatten()
    }

    pub fn is_limit(&self) -> bool {
        self.effect == DefectEffect::OwnLimit
    }

    pub fn is_allowed(&self, names: &[String]) -> bool {
        names.iter().any(|name| name == Self::ANY && !self.is_limit() || name == self.name)
    }

    pub fn releases(&self) -> &'static str {
        match self.release {
            FlinkVersion::Any => "1.20 and 2.3",
            FlinkVersion::V1_20 => "1.20",
            FlinkVersion::V2_3 => "2.3",
        }
    }

    /// Whether this release has the defect. A script without a release is assumed to target the
    /// latest.
    fn affects(&self, version: FlinkVersion) -> bool {
        self.release == FlinkVersion::Any
            || (self.release == FlinkVersion::V1_20) == (version == FlinkVersion::V1_20)
    }
}

impl PartialEq for DefectKind {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl fmt::Display for DefectKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let DefectKind { name, message, remedy, .. } = self;
        if self.is_limit() {
            return write!(f, "a limitation of Stormglass ({name}): {message}. Remedy: {remedy}");
        }
        let issue = self.issue.map_or(String::new(), |issue| format!(", {issue}"));
        let part = match self.effect {
            DefectEffect::OfReplaced(part) => part.into(),
            _ => format!("Flink {}", self.releases()),
        };
        write!(f, "a defect of {part} ({name}{issue}): {message}. Remedy: {remedy}")
    }
}

#[derive(Clone, PartialEq, Debug)]
pub struct FlinkDefect {
    pub kind: &'static DefectKind,
    pub sink: String,
    /// Byte range in the script.
    pub location: Range<usize>,
}

/// Returns the known Flink defects that the job's plan could trigger.
pub fn flink_defects(script: &Script) -> Vec<FlinkDefect> {
    find_defects(script, &[None])
}

/// Returns the defects that one of `inputs` can trigger. For an unknown input, the plan alone
/// decides. Known inputs also show the defects that any job can meet with unusual records. They may
/// differ only in how the records of their tables are interleaved. An unknown input must come
/// first.
pub fn find_defects(script: &Script, inputs: &[Option<&dyn DefectInput>]) -> Vec<FlinkDefect> {
    find_kinds(script, inputs, &Vec::from_iter(DefectKind::all()))
}

/// Like [`find_defects`], for some kinds only.
pub fn find_kinds(
    script: &Script,
    inputs: &[Option<&dyn DefectInput>],
    kinds: &[&'static DefectKind],
) -> Vec<FlinkDefect> {
    let (mut defects, needs_input) = (Vec::new(), Cell::new(true));
    let inserts = script.job.inserts.iter();
    for mut site in inserts.flat_map(|insert| Site::all(script, insert, &needs_input)) {
        for kind in kinds.iter().copied().filter(|kind| kind.affects(script.job.version)) {
            // A test sets `needs_input` when it looks at the input. If it did not, its result is
            // the same for all inputs, so the remaining ones are skipped.
            needs_input.set(true);
            let is_found = inputs.iter().take_while(|_| needs_input.take()).any(|input| {
                site.known = *input;
                (kind.is_at)(&site)
            });
            if !is_found {
                continue;
            }
            let (sink, location) = (site.insert.sink.clone(), site.location().clone());
            let defect = FlinkDefect { kind, sink, location };
            if !defects.contains(&defect) {
                defects.push(defect);
            }
        }
    }
    defects
}
