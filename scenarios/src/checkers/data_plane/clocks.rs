//! Verifies the timing of processing-time timers and idle timeouts, in a stable period. The oracle
//! cannot check these: it accepts them as they are observed.
//!
//! * A bolt with an idle thread and room for its output fires its due timers (`no-stall`).
//! * A partition becomes idle after its timeout (`no-stall`), and not before (`legal-order`).

use stormglass_api::ids::{Partition, TaskId};
use stormglass_cluster::observation::Observation;
use stormglass_engine::worker::quiet::IdlenessStatus;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{Checker, ClusterSnapshot, RunDescription};
use crate::checkers::deadlines::Deadlines;

const MAX_TIMER_LAG: Span = Span::secs(2);

#[derive(Clone, Debug, Default)]
pub(crate) struct ClockChecker {
    deadlines: Deadlines,
    last_snapshot: Instant,
    /// For each due timer, the time of the first cluster snapshot that showed it as due.
    timers: SortedMap<(NodeId, TaskId, i64), Instant>,
    partitions: SortedMap<(NodeId, TaskId, Partition), Silence>,
}

/// A period in which a source task has read no record from a partition.
#[derive(Clone, Copy, Debug)]
struct Silence {
    /// The latest status, or the first one after the timeout.
    status: IdlenessStatus,
    /// Bounds of the time of the last record.
    earliest: Option<Instant>,
    latest: Instant,
}

impl Checker for ClockChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::NoStall, Invariant::LegalOrder];

    fn new(run: &RunDescription) -> Self {
        ClockChecker { deadlines: Deadlines::new(run), ..Self::default() }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        if let Observation::Granted { .. } | Observation::Restored { .. } = event.observation {
            *self = ClockChecker { deadlines: self.deadlines, ..Self::default() };
        }
    }

    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        // The state is rebuilt from each snapshot. The previous state counts only if no fault has
        // intervened.
        let (now, mut before) = (snapshot.now, std::mem::take(self));
        self.deadlines = before.deadlines;
        if before.last_snapshot <= snapshot.stable_since {
            before = Self::default();
        }
        self.last_snapshot = now;
        let mut report = |finding: ClusterFinding, node| {
            findings.report(Subject::Cluster, finding.for_process(node), []);
        };
        for &timer @ (node, task, _) in &snapshot.due_timers {
            let since = before.timers.get(&timer).copied().unwrap_or(now);
            self.timers.insert(timer, since);
            if now >= since + MAX_TIMER_LAG {
                report(ClusterFinding::TimerOverdue { task, waited: now.since(since) }, node);
            }
        }
        for &(node, status) in &snapshot.idleness {
            let IdlenessStatus { task, time, timeout, .. } = status;
            let key = (node, task, time.partition);
            let known =
                before.partitions.get(&key).filter(|known| known.status.rounds <= status.rounds);
            let mut silence =
                known.copied().unwrap_or(Silence { status, earliest: None, latest: now });
            // The partition was read since the last snapshot, so a new silence begins. Its lower
            // bound is known only if event time has advanced.
            if silence.status.next != status.next {
                let has_record = silence.status.time.highest < time.highest;
                (silence.earliest, silence.latest) =
                    (has_record.then_some(before.last_snapshot), now);
            }
            // The margin is a fifth, unless clocks drift further.
            let early = timeout.scale(4, 5).min(self.deadlines.shortest(timeout));
            let late = timeout.scale(6, 5).max(self.deadlines.longest(timeout));
            // After the timeout, the task still needs fetch replies to mark the partition as idle.
            // `rounds` counts them per partition, and two more rounds must suffice.
            if before.last_snapshot < silence.latest + late {
                silence.status = status;
            } else if !time.is_idle && status.rounds > silence.status.rounds + 1 {
                report(
                    ClusterFinding::IdleTooLate { task, waited: now.since(silence.latest) },
                    node,
                );
            }
            if let Some(at) = silence.earliest.filter(|at| time.is_idle && now < *at + early) {
                report(ClusterFinding::IdleTooEarly { task, waited: now.since(at) }, node);
            }
            self.partitions.insert(key, silence);
        }
    }
}
