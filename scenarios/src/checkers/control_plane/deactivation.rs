//! Verifies: that a topology reads nothing while it is inactive, and executes nothing once it was
//! killed (`inactive`). A generation that starts later must not begin to; one that runs is given
//! some time, in which faults do not count.
//!
//! Does not verify: that a topology reads again once it is activated (progress shows that).

use stormglass_engine::model::ids::{Generation, TaskId};
use stormglass_engine::observation::Observation;
use stormglass_sim::time::{Instant, Span};

use crate::checkers::checker::{Checker, Conditions, Findings, Look, Seen};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject, Witness};

/// Workers stop after this time without faults: what they have asked for or begun they finish.
const PATIENCE: Span = Span::secs(10);

/// Whether the topology may read, as its coordinators decided it.
#[derive(Clone, Debug)]
pub(crate) struct Activity {
    /// The decision that it may not, and the generation that ran then.
    inactive: Option<(Witness, Generation)>,
    killed: Option<Instant>,
    /// What was executed last though it may not be, since the last look.
    executed: Option<(TaskId, Generation)>,
    looked: Instant,
}

impl Checker for Activity {
    const INVARIANTS: &[Invariant] = &[Invariant::Inactive];

    fn new(_: &Conditions) -> Self {
        Activity { inactive: None, killed: None, executed: None, looked: Instant::ZERO }
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            Observation::Activated { generation, active } => {
                self.inactive = (!active).then_some((**seen, generation));
                self.executed = None;
            }
            Observation::Killed { generation } => {
                self.inactive = Some((**seen, generation));
                self.killed = Some(seen.at);
            }
            _ => {}
        }
    }

    #[inline]
    fn executed(&mut self, all: &[Observation]) {
        if self.inactive.is_none() {
            return;
        }
        if let Some(Observation::Executed { task, from, generation, .. }) = all.last()
            && (self.killed.is_some() || *from == TaskId::BROKER)
        {
            self.executed = Some((*task, *generation));
        }
    }

    fn looked(&mut self, look: &Look<'_>, findings: &mut Findings) {
        let before = std::mem::replace(&mut self.looked, look.now);
        let Some((decision, last)) = self.inactive else { return };
        let Some((task, generation)) = self.executed.take() else { return };
        let calm_since = look.all_calm_since.max(decision.at);
        if generation > last || before >= calm_since + PATIENCE {
            let killed = self.killed.is_some();
            let what = ClusterFinding::RunsInactive { task, generation, killed };
            findings.report(Subject::COORDINATOR, what.of(decision.node), [decision]);
        }
    }
}

impl Activity {
    /// Whether the topology may not read.
    pub(crate) fn is_inactive(&self) -> bool {
        self.inactive.is_some()
    }
    /// When the topology was killed, if it was.
    pub(crate) fn killed(&self) -> Option<Instant> {
        self.killed
    }
}
