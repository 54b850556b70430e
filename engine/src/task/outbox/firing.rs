//! Simulates the time that a task spends firing timers. Each timer costs the CPU time of a tuple.
//!
//! All due timers are called at once, and their CPU time is then spent in slices. Meanwhile the
//! task executes no input, and its channels hold the results. A barrier that interrupts this saves
//! the results as in-flight data, where Flink saves the timers that have not fired (FLIP-443).

use stormglass_cluster::observation::detail::Spent;

use super::Outbox;
use crate::task::links::{Env, tuples_per_slice};

impl Outbox {
    /// Starts to charge the CPU time of the timers that a batch or the clock has fired, if any.
    pub(crate) fn on_timers_fired(&mut self, timers: u64, env: &mut Env) {
        self.has_timer_results = timers > 0;
        if timers > 0 {
            self.firing_timers += timers;
            self.spend_timer_slice(env);
        }
    }

    /// Spends the CPU time of the next slice of fired timers.
    pub(crate) fn spend_timer_slice(&mut self, env: &mut Env) {
        let cpu = env.component(self.task).cpu;
        let slice = self.firing_timers.min(tuples_per_slice(cpu, u32::MAX).into());
        self.firing_timers -= slice;
        env.spend_cpu(self.task, cpu, slice);
        env.report_time(self.task, Spent::Work { tuples: 0 }, cpu * slice);
    }

    pub(crate) fn is_firing(&self) -> bool {
        self.firing_timers > 0
    }

    /// Whether an unaligned barrier must wait for timers. One batch of their results may be left
    /// without credit, as with Flink's overdraft buffers.
    pub(crate) fn holds_barriers(&self, env: &Env) -> bool {
        let queued =
            self.channels.iter().flat_map(|channel| &channel.queue).map(|data| data.batch.len());
        self.has_timer_results
            && !env.cluster.checkpoint.interruptible_timers
            && (self.is_firing() || queued.sum::<usize>() > env.cluster.flow.batch as usize)
    }
}
