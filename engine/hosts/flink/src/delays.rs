//! Time that passes around a restore, and so decides what the restored tasks meet first.
//!
//! It passes only on the clock of the operators. So its length can follow from the state that is
//! restored, and no timeout of the cluster or of Kafka runs out.

use std::collections::BTreeMap;

use stormglass_api::ids::Generation;
use stormglass_sim::time::Span;
use stormglass_sim::units::Names;

use crate::protocol::{RestoreFrom, TaskAction, TaskDeployment};
use crate::session::Session;

/// Longer timers and times to live are not awaited.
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
    /// By the first generation that sees them. The clock of an old attempt does not jump.
    passed: BTreeMap<Generation, i64>,
    /// Number of records that each attempt of a source has read.
    reads: BTreeMap<u32, u64>,
}

impl Delays {
    pub(crate) fn new(kind: RestoreDelay) -> Delays {
        Delays { kind, ..Delays::default() }
    }

    pub(crate) fn seen_by(&self, generation: Generation) -> i64 {
        self.passed.range(..=generation).map(|(_, delay)| delay).sum()
    }

    /// Lets the time pass that comes before an action of a task.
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

    fn outage(&self, deployment: &TaskDeployment, session: &Session) -> Option<i64> {
        let RestoreFrom::Checkpoint { snapshot } = deployment.restore else { return None };
        let restored = session.turns[snapshot as usize].checkpoint();
        let snapshots = session.turns.iter().filter(|turn| turn.checkpoint() == restored);
        let waits = snapshots.flat_map(|turn| &turn.answer).filter_map(|answer| match self.kind {
            RestoreDelay::Timers => answer.keyed_timer_in,
            RestoreDelay::Ttl => answer.ttl,
            RestoreDelay::None | RestoreDelay::Watermark => None,
        });
        waits.filter(|wait| (1..=LONGEST_OUTAGE_MS).contains(wait)).max()
    }

    fn silence(&mut self, task: u32, session: &Session) -> Option<i64> {
        let reads = self.reads.entry(task).or_default();
        *reads += 1;
        let is_restored = !matches!(session.deployment(task).restore, RestoreFrom::Nothing);
        let interval = session.job().graph.watermark_interval_ms;
        // A timer fires when its millisecond is over.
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
