//! Simulates the processing time of tuples: CPU time, and the external call that each tuple makes.
//!
//! A blocking call makes the task's thread sleep. With asynchronous calls it sleeps only while the
//! maximum number is in flight, as in `AsyncWaitOperator` of Flink 1.20. A tuple is executed at
//! once, and the channels *hold* its results until its call and all earlier ones have ended. An
//! unaligned barrier saves held results as in-flight data, where Flink saves the inputs.

use alloc::collections::VecDeque;

use stormglass_api::topology::calls::Calls;
use stormglass_cluster::observation::detail::Spent;
use stormglass_sim::time::{Instant, Span};

use super::Outbox;
use crate::task::links::Env;
use crate::task::timer_tokens::TaskTimer;

/// The asynchronous calls of a task.
#[derive(Clone, Debug, Default)]
pub(super) struct PendingCalls {
    /// End of each call in flight, ascending.
    ends: VecDeque<Instant>,
    /// Expiry times of the pending timers, ascending. There is one timer for the calls of each
    /// batch.
    timers: VecDeque<Instant>,
    /// Time that the thread has reached, including its sleep.
    reached: Instant,
}

impl PendingCalls {
    /// Returns the time until which new results are held, if they are.
    pub(super) fn last_end(&self) -> Option<Instant> {
        self.timers.back().copied().filter(|end| *end > self.reached)
    }

    /// Starts a call when fewer than `capacity` are in flight.
    fn start(&mut self, duration: Span, capacity: usize) {
        while let Some(&first) = self.ends.front()
            && (first <= self.reached || self.ends.len() >= capacity)
        {
            self.reached = self.reached.max(first);
            self.ends.pop_front();
        }
        let end = self.reached + duration;
        self.ends.insert(self.ends.partition_point(|other| *other <= end), end);
    }
}

/// Draws from a power function distribution. It is uniform if the mean is in the middle of the
/// range, and has a long tail if the mean is near the minimum.
fn draw_duration(calls: &Calls, env: &mut Env) -> Span {
    let (min, max) = (calls.time.min, calls.time.max);
    if calls.mean <= min {
        return min;
    }
    let exponent = (max - calls.mean).as_secs_f64() / (calls.mean - min).as_secs_f64();
    let uniform = env.cx.random() as f64 / u64::MAX as f64;
    min + Span::nanos(((max - min).as_nanos() as f64 * libm::pow(uniform, exponent)) as u64)
}

impl Outbox {
    /// Charges the processing time of the tuples that the task is about to execute.
    pub(crate) fn spend_on_tuples(&mut self, tuples: u64, env: &mut Env) {
        let component = env.component(self.task);
        let calls = component.calls.as_ref().filter(|_| tuples > 0);
        let sleep = calls.map(|calls| self.start_calls(calls, tuples, env));
        env.spend_cpu(self.task, component.cpu, tuples);
        let time = component.cpu * tuples + sleep.unwrap_or_default();
        env.report_time(self.task, Spent::Work { tuples }, time);
        if let Some(sleep) = sleep {
            env.cx.sleep(env.lane(self.task), sleep);
        }
    }

    /// Returns the time for which the calls block the thread.
    #[cold]
    fn start_calls(&mut self, calls: &Calls, tuples: u64, env: &mut Env) -> Span {
        let Some(capacity) = calls.in_flight else {
            return (0..tuples).fold(Span::ZERO, |sum, _| sum + draw_duration(calls, env));
        };
        let (pending, now) = (&mut self.calls, env.cx.now());
        let cpu = env.cx.work_time(env.component(self.task).cpu);
        pending.reached = pending.reached.max(now);
        for _ in 0..tuples {
            pending.reached += cpu;
            let duration = draw_duration(calls, env);
            pending.start(env.cx.work_time(duration), capacity as usize);
        }
        let end = *pending.ends.back().expect("a call has just started");
        pending.timers.push_back(end);
        env.set_timer(self.task, end.since(now), TaskTimer::Calls);
        pending.reached.since(now + cpu * tuples) * env.cx.speed()
    }

    /// Handles the completion of a batch's calls. The caller must then call [`Outbox::resume`].
    pub(crate) fn on_calls_ended(&mut self) {
        let end = self.calls.timers.pop_front().expect("each timer has its time");
        self.calls.reached = self.calls.reached.max(end);
        self.release_results();
    }

    /// Sends the results of completed calls without waiting for their timer, which may be queued
    /// behind a lot of input.
    pub(super) fn send_results(&mut self, env: &mut Env) {
        if !self.calls.timers.is_empty() && !self.is_stalled() {
            self.release_results();
            self.resume(env);
        }
    }

    /// Stops holding the queued batches whose calls have ended.
    fn release_results(&mut self) {
        for channel in &mut self.channels {
            while channel.held.front().is_some_and(|end| *end <= self.calls.reached) {
                // A released batch is still queued, so its channel now counts as stalled.
                self.stalled_channels += u16::from(!channel.is_stalled());
                channel.held.pop_front();
            }
        }
    }
}
