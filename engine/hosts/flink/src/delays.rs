//! Extra time that passes around a restore. It decides whether restored tasks first see a record, a
//! watermark, a timer or expired state.
//!
//! It passes only on the operators' clock. So its length can depend on the restored state, and no
//! cluster or Kafka timeout expires.

use std::collections::BTreeMap;

use stormglass_api::ids::Generation;
use stormglass_sim::time::Span;
use stormglass_sim::units::Names;

use crate::protocol::{RestoreFrom, TaskAction, TaskDeployment};
use crate::session::Session;

/// The longest outage. Timers and TTLs beyond it are not waited for.
pub(crate) const LONGEST_OUTAGE_MS: i64 = 3_600_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Names)]
#[names(what = "a delay at a restore", plural = "delays")]
pub enum RestoreDelay {
    /// Restored sources read their backlog at once.
    #[default]
    None,
    /// Each restored source waits for its periodic watermark after its first record.
    Watermark,
    /// One outage lasts until each task with keyed processing-time timers has one that is due.
    Timers,
    /// One outage lasts for the shortest time to live of each task.
    Ttl,
}

/// The delays of one run, in milliseconds.
#[derive(Clone, Debug, Default)]
pub(crate) struct Delays {
    kind: RestoreDelay,
    /// The delays by the first generation that sees them. An old attempt's clock does not jump.
    passed: BTreeMap<Generation, i64>,
    /// Number of records that each attempt of a source has read.
    reads: BTreeMap<u32, u64>,
}

impl Delays {
    pub(crate) fn new(kind: RestoreDelay) -> Delays {
        Delays { kind, ..Delays::default() }
    }

    /// Returns the total delay on the clock of the tasks of a generation (one task assignment).
    pub(crate) fn seen_by(&self, generation: Generation) -> i64 {
        self.passed.range(..=generation).map(|(_, delay)| delay).sum()
    }

    /// Advances the clock by the delay that precedes a task's action.
    pub(crate) fn wait_before(
        &mut self,
        action: &TaskAction,
        task: u32,
        generation: Generation,
        session: &mut Session,
    ) {
        let delay = match action {
            TaskAction::Start(deployment) if session.delay == 0 => self.outage(deployment, session),
            TaskAction::Read(_) if self.kind == RestoreDelay::Watermark => {
                self.silence(task, session)
            }
            _ => None,
        };
        if let Some(delay) = delay {
            *self.passed.entry(generation).or_default() += delay;
            session.delay += delay;
        }
    }

    /// Returns the outage before a restore from a checkpoint: the longest timer wait or TTL that
    /// its snapshots report, ignoring those above `LONGEST_OUTAGE_MS`.
    fn outage(&self, deployment: &TaskDeployment, session: &Session) -> Option<i64> {
        let RestoreFrom::Checkpoint { snapshot } = deployment.restore else { return None };
        let restored = session.exchanges[snapshot as usize].checkpoint();
        let snapshots =
            session.exchanges.iter().filter(|exchange| exchange.checkpoint() == restored);
        let waits =
            snapshots.flat_map(|exchange| &exchange.answer).filter_map(|answer| match self.kind {
                RestoreDelay::Timers => answer.keyed_timer_in,
                RestoreDelay::Ttl => answer.ttl,
                RestoreDelay::None | RestoreDelay::Watermark => None,
            });
        waits.filter(|wait| (1..=LONGEST_OUTAGE_MS).contains(wait)).max()
    }

    /// Counts a read of a source. Before the second read of a restored source, returns the pause in
    /// which its periodic watermark fires.
    fn silence(&mut self, task: u32, session: &Session) -> Option<i64> {
        let reads = self.reads.entry(task).or_default();
        *reads += 1;
        let is_restored = !matches!(session.deployment(task).restore, RestoreFrom::Nothing);
        let interval = session.job().graph.watermark_interval_ms;
        // A timer fires 1 ms after its timestamp, as in `ProcessingTimeServiceUtil` of Flink 1.20
        // and 2.3.
        (is_restored && *reads == 2 && interval > 0).then_some(interval + 1)
    }

    /// Describes the delays of a session, if it has any.
    pub(crate) fn describe(&self, session: &Session) -> Option<String> {
        let outage = format!("an outage of {}", Span::millis(session.delay as u64));
        let event = match self.kind {
            _ if session.delay == 0 => return None,
            RestoreDelay::Timers => format!("{outage}, so that timers fire before any record"),
            RestoreDelay::Ttl => format!("{outage}, in which state expires"),
            _ => "a watermark interval after the first record of each restored source".into(),
        };
        Some(format!("this run has {event} (topology.jar.restore-delay)"))
    }
}
