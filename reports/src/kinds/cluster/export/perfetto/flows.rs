//! Flow arrows: from a batch to the batches that it caused, and from a barrier to the tasks that it
//! reached. Each arrow is found by following event causes back from its end.
//!
//! An observation is something that the cluster reports during a simulator event.
//! `Observation::Cut` is the point at which a task takes its snapshot for a checkpoint.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::ids::{CheckpointId, Sender, TaskId};
use stormglass_cluster::observation::{CheckpointStep, Observation, Resource};
use stormglass_harness::export::perfetto::Arrows;
use stormglass_sim::watch::Stamp;
use stormglass_sim::world::causality::CausalLog;

/// Maximum number of causes followed between the ends of an arrow. Timers and busy lanes add events
/// in between.
const MAX_CAUSE_DEPTH: usize = 8;

/// One end of an arrow: a simulator event number, and the observation within that event.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum FlowEndpoint {
    /// A task executed a batch, or the broker served one.
    Batch(u64, Sender),
    BarrierSent(u64, TaskId, CheckpointId),
    BarrierReceived(u64, TaskId, CheckpointId),
}

/// All arrows in a time window, with IDs from 1.
#[derive(Clone, Debug, Default)]
pub(super) struct Flows {
    arrows: BTreeMap<FlowEndpoint, Arrows>,
}

impl Flows {
    pub(super) fn new(causal_log: &CausalLog, observations: &[(Stamp, Observation)]) -> Flows {
        let starts: BTreeSet<FlowEndpoint> = observations
            .iter()
            .filter_map(|(observed_at, observation)| start_point(observed_at.event, observation))
            .collect();
        let mut pairs: BTreeSet<(FlowEndpoint, FlowEndpoint)> = BTreeSet::new();
        for (stamp, observation) in observations {
            if let Some(end) = end_point(stamp.event, observation) {
                pairs.extend(
                    find_start(causal_log, stamp.event, observation, &starts)
                        .map(|begin| (begin, end)),
                );
            }
        }
        let mut flows = Flows::default();
        for (id, (begin, end)) in (1..).zip(pairs) {
            flows.arrows.entry(begin).or_default().outgoing.push(id);
            flows.arrows.entry(end).or_default().incoming.push(id);
        }
        flows
    }

    /// Returns the arrows that start or end at an observation.
    pub(super) fn arrows_at(&self, event: u64, observation: &Observation) -> Arrows {
        let endpoints =
            BTreeSet::from([start_point(event, observation), end_point(event, observation)]);
        let mut merged = Arrows::default();
        for endpoint in endpoints.into_iter().flatten() {
            if let Some(arrows) = self.arrows.get(&endpoint) {
                merged.outgoing.extend(&arrows.outgoing);
                merged.incoming.extend(&arrows.incoming);
            }
        }
        merged
    }
}

/// Returns the endpoint of an observation at which arrows can start.
fn start_point(event: u64, observation: &Observation) -> Option<FlowEndpoint> {
    match *observation {
        Observation::Executed { task, .. } => Some(FlowEndpoint::Batch(event, task.into())),
        Observation::Accepted { resource: Resource::Broker, .. } => {
            Some(FlowEndpoint::Batch(event, Sender::BROKER))
        }
        Observation::Stepped { step: CheckpointStep::BarrierSent, task, checkpoint, .. } => {
            Some(FlowEndpoint::BarrierSent(event, task, checkpoint))
        }
        _ => None,
    }
}

/// Returns the endpoint of an observation at which arrows can end.
fn end_point(event: u64, observation: &Observation) -> Option<FlowEndpoint> {
    match *observation {
        Observation::Executed { task, .. } => Some(FlowEndpoint::Batch(event, task.into())),
        Observation::Cut { task, checkpoint, .. }
        | Observation::Stepped { step: CheckpointStep::Aligning, task, checkpoint, .. } => {
            Some(FlowEndpoint::BarrierReceived(event, task, checkpoint))
        }
        _ => None,
    }
}

/// Finds the start of the arrow that ends at an observation.
fn find_start(
    causal_log: &CausalLog,
    event: u64,
    observation: &Observation,
    starts: &BTreeSet<FlowEndpoint>,
) -> Option<FlowEndpoint> {
    let mut event = event;
    for _ in 0..MAX_CAUSE_DEPTH {
        event = causal_log.get(event)?.cause?;
        let start = match *observation {
            Observation::Executed { from, .. } => starts.get(&FlowEndpoint::Batch(event, from)),
            Observation::Cut { checkpoint, .. } | Observation::Stepped { checkpoint, .. } => {
                let sent = |task, checkpoint| {
                    FlowEndpoint::BarrierSent(event, TaskId(task), CheckpointId(checkpoint))
                };
                // All barriers that were sent in this event.
                let mut barriers = starts.range(sent(0, 0)..=sent(u16::MAX, u32::MAX));
                barriers.find(|endpoint| {
                    matches!(endpoint, FlowEndpoint::BarrierSent(_, _, id) if *id == checkpoint)
                })
            }
            _ => None,
        };
        if let Some(start) = start {
            return Some(*start);
        }
    }
    None
}
