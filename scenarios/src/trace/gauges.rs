//! Samples the load, watermark and state size of each component over time, for a trace.

use stormglass_api::ids::{ComponentId, Generation, TaskId};
use stormglass_api::time::BEGINNING;
use stormglass_api::topology::Topology;
use stormglass_cluster::observation::step::{StepKind, TaskStep};
use stormglass_engine::worker::Worker;
use stormglass_sim::time::{Instant, Span};

/// Maximum number of samples. A longer run drops every second one.
const MAX_SAMPLES: usize = 400;

/// The measurements of all components at one time.
#[derive(Clone, Debug)]
pub struct GaugeSample {
    /// Time of the sample.
    pub at: Instant,
    /// By component.
    pub components: Vec<ComponentGauges>,
}

/// The measurements of a component. Counts and times are sums over its tasks since the start.
#[derive(Clone, Copy, Debug, Default)]
pub struct ComponentGauges {
    /// Records or tuples, without watermarks.
    pub received: u64,
    /// Tuples emitted.
    pub emitted: u64,
    /// Time spent on executing tuples.
    pub busy: Span,
    /// Sampled time of waiting for credit.
    pub back_pressured: Span,
    /// The lowest watermark of the tasks that have one.
    pub watermark: Option<i64>,
    /// Simulated bytes of state in memory.
    pub state_bytes: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct GaugeSampler {
    totals: Vec<ComponentGauges>,
    /// By task: the last watermark that it sent.
    sent: Vec<Option<(Generation, i64)>>,
    /// Minimum time between samples.
    interval: Span,
    called_at: Instant,
    pub(super) samples: Vec<GaugeSample>,
}

impl GaugeSampler {
    pub(super) fn new(topology: &Topology) -> GaugeSampler {
        let totals = vec![ComponentGauges::default(); topology.components().len()];
        let samples = vec![GaugeSample { at: Instant::ZERO, components: totals.clone() }];
        let sent = vec![None; usize::from(topology.tasks()) + 1];
        GaugeSampler { totals, sent, interval: Span::nanos(1), called_at: Instant::ZERO, samples }
    }

    pub(super) fn count(&mut self, component: ComponentId, received: u64, emitted: u64) {
        let total = &mut self.totals[usize::from(component.0)];
        total.received += received;
        total.emitted += emitted;
    }

    pub(super) fn on_step(&mut self, topology: &Topology, step: &TaskStep) {
        let has_input = matches!(step.kind, StepKind::Read | StepKind::Tuple { .. });
        self.count(
            topology.component_of(step.task).id,
            has_input.into(),
            step.emitted.len() as u64,
        );
        // Keep the highest watermark of the newest generation.
        if let StepKind::Mark(mark) = &step.kind {
            let sent = &mut self.sent[usize::from(step.task.0)];
            *sent = mark.as_int().map(|time| (step.generation, time)).max(*sent);
        }
    }

    /// Returns the time since the last sample, if the next one is due.
    pub(crate) fn due_after(&self, now: Instant, is_last: bool) -> Option<Span> {
        let waited = now.since(self.samples.last()?.at);
        (waited > Span::ZERO && (waited >= self.interval || is_last)).then_some(waited)
    }

    /// Samples the workers of the newest generation. `is_last` is set at the end of the run.
    pub(crate) fn sample(
        &mut self,
        topology: &Topology,
        now: Instant,
        is_last: bool,
        workers: &[&Worker],
        busy: impl Fn(TaskId) -> Span,
    ) {
        let index = |task| usize::from(topology.component_of(task).id.0);
        let elapsed = now.since(std::mem::replace(&mut self.called_at, now));
        for worker in workers {
            let on_blocked = |task| self.totals[index(task)].back_pressured += elapsed;
            worker.visit_backpressure(on_blocked, |_, _| {});
        }
        let Some(waited) = self.due_after(now, is_last) else { return };
        let mut components = self.totals.clone();
        for task in (1..=topology.tasks()).map(TaskId) {
            components[index(task)].busy += busy(task);
        }
        let last_sent =
            |task: TaskId| self.sent[usize::from(task.0)].map(|(_, watermark)| watermark);
        for worker in workers {
            let sources = worker.source_times().map(|(task, _)| (task, last_sent(task), 0));
            for (task, watermark, bytes) in worker.bolt_gauges().chain(sources) {
                let gauge = &mut components[index(task)];
                gauge.state_bytes += bytes;
                let times = gauge.watermark.into_iter().chain(watermark);
                gauge.watermark = times.filter(|time| *time > BEGINNING).min();
            }
        }
        self.samples.push(GaugeSample { at: now, components });
        if self.samples.len() > MAX_SAMPLES {
            self.samples = self.samples.drain(..).step_by(2).collect();
            self.interval = waited * 2;
        }
    }
}
