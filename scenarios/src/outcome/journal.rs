//! Journals: the recorded replies and log lines of a run's multilang subprocesses, from which a
//! case replays without them.
//!
//! A *host* runs user code outside the simulator, here the subprocesses of Storm's multilang
//! protocol.

use std::any::Any;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;

use stormglass_api::ids::{Root, TaskId};
use stormglass_api::topology::Component;
use stormglass_sim::time::Instant;

/// The identity of a hosted spout's tuple: its task, and a number that its replays keep.
pub type SpoutTuple = (TaskId, u64);

/// A host's record of its subprocesses in one run.
pub trait Journal: Any + Debug + Send + Sync {
    /// Returns the lines from which a case replays. Each has a key, a space and the subprocess's
    /// reply.
    fn answers(&self) -> Vec<String>;
    /// Returns the log lines, by virtual time.
    fn logs(&self) -> Vec<(Instant, TaskId, &str)>;
    /// Returns the number of failed tuples that a spout never replayed, and an example.
    fn unreplayed(&self, spout: &Component) -> (u64, Option<String>);
    /// Returns the record of each tuple that a bolt has dropped after an error, and that no acker
    /// tracks.
    fn abandoned(&self, bolt: &Component) -> Vec<Root>;
    /// Returns, for each new tuple of a shell spout, the input record under which it was emitted.
    fn carriers(&self, spout: &Component) -> Vec<Root>;
}

/// The journals of a run, and of the other runs on which its outcome depends.
#[derive(Clone, Debug, Default)]
pub struct Journals {
    /// The journal of this run's own job; `None` if it has no subprocesses.
    pub own: Option<Arc<dyn Journal>>,
    /// Further journals that a replay needs, such as those of other jobs and of fault-free runs.
    pub others: Vec<Arc<dyn Journal>>,
}

impl Journals {
    /// Adds all journals of another run to `others`.
    pub fn add_run(&mut self, other: &Journals) {
        self.others.extend(other.own.iter().chain(&other.others).cloned());
    }

    /// Returns the first answer for each key.
    pub fn answers(&self) -> Vec<String> {
        let mut keys = BTreeSet::new();
        let lines = self.own.iter().chain(&self.others).flat_map(|journal| journal.answers());
        lines.filter(|line| keys.insert(line.split(' ').next().map(String::from))).collect()
    }

    /// Returns the log lines of this job's own subprocesses, with their time and task.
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
