//! Flink's periodic checkpoint timer (`CheckpointCoordinator.ScheduledTrigger`).
//!
//! It ticks at a fixed rate. A tick is dropped while any task is not running, and is queued while
//! another checkpoint is in progress. In Flink 2.3, the first tick comes one minimum pause after
//! all tasks run. The first failover stops the timer, and the first task that runs again starts it.
//! Later failovers do not stop it.

use stormglass_cluster::cluster::CheckpointSettings;
use stormglass_cluster::cluster::control::CheckpointTimer;
use stormglass_sim::time::{Instant, Span};

use super::MAX_QUEUED_REQUESTS;

/// State of the timer. Like a new JobManager, a new leader starts with a new timer.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FlinkTimer {
    next_tick: Option<Instant>,
    goal_version: u32,
    has_failed_over: bool,
}

/// Times at which the tasks of a generation started to run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TaskStart {
    /// Time since which the first task runs.
    pub(crate) first: Instant,
    /// Time since which all tasks run.
    pub(crate) all: Instant,
    /// Version of the placement goal. It changes with a rescale, which counts as a fresh start and
    /// not as a failover.
    pub(crate) goal_version: u32,
}

impl FlinkTimer {
    /// Returns the oldest tick that has not triggered a checkpoint, if the job uses this timer.
    pub(super) fn next_tick(&self) -> Option<Instant> {
        self.next_tick
    }

    /// Sets the next tick once all tasks run, skipping the ticks that fell before that time.
    pub(crate) fn on_start(
        &mut self,
        settings: &CheckpointSettings,
        start: TaskStart,
        random: impl FnOnce() -> u64,
    ) {
        let CheckpointSettings { timer, interval, min_pause, .. } = *settings;
        let before_failover = self.next_tick.filter(|_| self.goal_version == start.goal_version);
        let tick = match (timer, before_failover) {
            (CheckpointTimer::FullInterval, _) => return,
            (CheckpointTimer::FlinkRandom, _) => {
                let range = interval.as_nanos().saturating_sub(min_pause.as_nanos());
                start.all + min_pause + Span::nanos(random() % range.max(1))
            }
            (CheckpointTimer::FlinkAdaptive, _) | (_, None) => start.all + min_pause,
            (CheckpointTimer::Flink, Some(tick)) if self.has_failed_over => tick,
            (CheckpointTimer::Flink, Some(_)) => start.first + min_pause,
        };
        let lost_ticks = start.all.since(tick).as_nanos().div_ceil(interval.as_nanos().max(1));
        *self = FlinkTimer {
            next_tick: Some(tick + interval * lost_ticks),
            goal_version: start.goal_version,
            has_failed_over: before_failover.is_some(),
        };
    }

    /// Drops the queued ticks of a running timer, and sets the next.
    pub(super) fn move_to(&mut self, tick: Instant) {
        self.next_tick = self.next_tick.and(Some(tick));
    }

    /// Consumes a tick. If the tick fell within the minimum pause, moves the timer to the end of
    /// the pause.
    pub(super) fn on_trigger(
        &mut self,
        settings: &CheckpointSettings,
        last_completion: Option<Instant>,
        now: Instant,
    ) {
        let Some(mut tick) = self.next_tick else { return };
        if let Some(completion) = last_completion.filter(|time| *time <= tick) {
            tick = tick.max(completion + settings.min_pause);
        }
        let queued = now.since(tick).as_nanos() / settings.interval.as_nanos().max(1);
        let dropped = queued.saturating_sub(MAX_QUEUED_REQUESTS as u64);
        self.next_tick = Some(tick + settings.interval * (1 + dropped));
    }
}
