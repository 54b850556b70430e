//! What the subprocesses of a run have said.

use std::any::Any;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;

use stormglass_api::ids::{Root, TaskId};
use stormglass_api::topology::Component;
use stormglass_sim::time::Instant;

/// A host's record of its subprocesses in one run.
pub trait Journal: Any + Debug + Send + Sync {
    /// Returns the lines from which a case replays: a key, a space and an answer.
    fn answers(&self) -> Vec<String>;
    /// Returns the log lines, by virtual time.
    fn logs(&self) -> Vec<(Instant, TaskId, &str)>;
    /// Returns the number of failed tuples that a spout has not emitted again, and names one.
    fn unreplayed(&self, spout: &Component) -> (u64, Option<String>);
    /// Returns the record that has carried each new tuple of a spout.
    fn carriers(&self, spout: &Component) -> Vec<Root>;
}

#[derive(Clone, Debug, Default)]
pub struct Journals {
    pub own: Option<Arc<dyn Journal>>,
    /// Further journals that a replay needs, such as those of other jobs and of fault-free runs.
    pub others: Vec<Arc<dyn Journal>>,
}

impl Journals {
    pub fn add_run(&mut self, other: &Journals) {
        self.others.extend(other.own.iter().chain(&other.others).cloned());
    }

    /// Returns the first answer for each key.
    pub fn answers(&self) -> Vec<String> {
        let mut keys = BTreeSet::new();
        let lines = self.own.iter().chain(&self.others).flat_map(|journal| journal.answers());
        lines.filter(|line| keys.insert(line.split(' ').next().map(String::from))).collect()
    }

    pub fn logs(&self) -> Vec<(Instant, TaskId, &str)> {
        self.own.as_ref().map_or(Vec::new(), |own| own.logs())
    }

    pub(crate) fn unreplayed(&self, spout: &Component) -> (u64, Option<String>) {
        self.own.as_ref().map_or((0, None), |own| own.unreplayed(spout))
    }
}

impl PartialEq for Journals {
    fn eq(&self, other: &Self) -> bool {
        self.answers() == other.answers()
    }
}

impl Eq for Journals {}
