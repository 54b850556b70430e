//! Canaries: searches that must not catch a bug. If one ends differently than expected, the results
//! for the real bugs cannot be trusted.

use stormglass_connectors::kafka::bugs::VISIBLE_BEFORE_COMPLETE;
use stormglass_verdict::finding::Invariant;

use super::blind_search::BugProgress;
use super::{Bug, BugSite, ExpectedCheck};

/// A search with a known result.
#[derive(Clone, Copy, Debug)]
pub struct Canary {
    pub bug: Bug,
    pub expected: SearchVerdict,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum SearchVerdict {
    /// An expected invariant broke.
    Caught,
    /// Only other invariants broke.
    CaughtByAnother,
    /// The bug was reached, but no invariant broke.
    Missed,
    NotReached,
}

impl BugProgress {
    pub fn verdict(&self) -> SearchVerdict {
        match (&self.caught, &self.caught_by_other) {
            (Some(_), _) => SearchVerdict::Caught,
            (None, Some(_)) => SearchVerdict::CaughtByAnother,
            (None, None) if self.reached > 0 => SearchVerdict::Missed,
            (None, None) => SearchVerdict::NotReached,
        }
    }
}

const fn canary(
    name: &'static str,
    description: &'static str,
    site: BugSite,
    expected: SearchVerdict,
) -> Canary {
    // Most scenarios do not use acking, so this invariant is not expected to break.
    let checker = ExpectedCheck::Invariants(&[Invariant::PatientSpout]);
    let (scenario, source) = ("storm", "a canary");
    let harmless = Some("a canary");
    let bug = Bug { name, source, description, site, scenario, settings: &[], checker, harmless };
    Canary { bug, expected }
}

pub static ALL: &[Canary] = &[
    canary(
        "nothing-planted",
        "the clean engine, taken for a bug",
        BugSite::Nothing,
        SearchVerdict::Missed,
    ),
    canary(
        "wrong-judge",
        "a bug that every world shows, and a judge that has nothing to do with it",
        BugSite::Bug(VISIBLE_BEFORE_COMPLETE),
        SearchVerdict::CaughtByAnother,
    ),
];
