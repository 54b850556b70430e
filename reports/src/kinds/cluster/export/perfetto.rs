//! A trace for Perfetto, in its native format: <https://ui.perfetto.dev> opens it.
//!
//! Each cluster process is a trace process, with one track for its incarnations, one for its
//! events, and one per task. Task tracks show batches of tuples as slices, sized by the topology's
//! CPU cost, and the task's checkpoint phases. The trace process `cluster` shows faults, recovery
//! phases, generations, checkpoints and counters. Flow arrows lead from a batch to the batches that
//! it caused, and from a barrier to the tasks that it reached. Arrows are derived from the causes
//! of simulator events.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use stormglass_api::ids::TaskId;
use stormglass_cluster::observation::Observation;
use stormglass_harness::export::perfetto::{Slice, Tracks};
use stormglass_scenarios::outcome::recording::{CheckpointEnd, RunHistory};
use stormglass_scenarios::outcome::{RecoveryFacts, RunOutcome};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::watch::Stamp;

use crate::summary::PHASES;
use crate::text::facts;
use crate::text::words::{self, Names};

mod flows;

use flows::Flows;

/// The data from which a trace is built.
pub struct TraceInput<'a> {
    /// Outcome of the run, with its recorded history and event causes.
    pub outcome: &'a RunOutcome,
    /// Resolves process and task ids to names.
    pub names: &'a Names<'a>,
    /// Observations in `window`.
    pub observations: &'a [(Stamp, Observation)],
    /// The range of virtual time to export. Slices are clipped to it.
    pub window: Range<Instant>,
}

/// Minimum duration of a batch slice, for components without CPU cost.
const MIN_BATCH_DURATION: Span = Span::micros(1);

/// Returns the trace, encoded as Perfetto's `Trace` protobuf message.
pub fn trace(input: &TraceInput<'_>) -> Vec<u8> {
    let mut tracks = Tracks::new(input.window.clone());
    let empty = RunHistory::default();
    let history = input.outcome.recording.as_ref().unwrap_or(&empty);
    add_cluster_tracks(input, history, &mut tracks);
    let nodes: BTreeSet<NodeId> = (history.lifetimes.iter().map(|lifetime| lifetime.node))
        .chain(input.observations.iter().map(|(at, _)| at.node))
        .collect();
    for node in nodes {
        tracks.ensure_process(&input.names.node(node));
        for process_run in history.lifetimes.iter().filter(|lifetime| lifetime.node == node) {
            let until = process_run.until.unwrap_or(input.outcome.ended);
            let name = format!("process {}", process_run.incarnation);
            tracks.add_clipped(&input.names.node(node), "runs", process_run.from..until, name);
        }
    }
    add_checkpoint_tracks(input, history, &mut tracks);
    let flows = input.outcome.causes.as_deref().map(|past| Flows::new(past, input.observations));
    add_observations(input, flows.as_ref(), &mut tracks);
    tracks.into_bytes()
}

/// Adds the cluster-wide tracks: faults, recovery, generations, checkpoints and counters.
fn add_cluster_tracks(input: &TraceInput<'_>, history: &RunHistory, tracks: &mut Tracks) {
    const CLUSTER: &str = "cluster";
    let outcome = input.outcome;
    tracks.ensure_process(CLUSTER);
    for band in &history.faults {
        let fault = &outcome.faults[band.fault - 1];
        let action = fault.planned.action.words();
        let name = format!("{}: {}, {action}", fault.number, fault.target);
        let track = format!("fault {}", fault.number);
        tracks.add_clipped(CLUSTER, &track, band.from..band.until, name);
    }
    let phases = outcome.recoveries.iter().flat_map(RecoveryFacts::intervals);
    for (phase, from, length) in phases.filter(|(.., length)| !length.is_zero()) {
        let (name, _) = PHASES[phase];
        tracks.add_clipped(CLUSTER, "recovery", from..from + length, name.to_string());
    }
    for (index, generation) in history.generations.iter().enumerate() {
        let next = history.generations.get(index + 1).map_or(outcome.ended, |next| next.granted);
        let name = generation.generation.to_string();
        tracks.add_clipped(CLUSTER, "generations", generation.granted..next, name);
    }
    for checkpoint in &history.checkpoints {
        let (end, name) = match checkpoint.end {
            Some((at, CheckpointEnd::Completed { .. })) => (at, checkpoint.checkpoint.to_string()),
            Some((at, CheckpointEnd::Aborted(why))) => {
                (at, format!("{} aborted: {}", checkpoint.checkpoint, why.text()))
            }
            None => (outcome.ended, format!("{} in progress", checkpoint.checkpoint)),
        };
        // Two checkpoints may overlap, so alternate between two tracks.
        let track = format!("checkpoints {}", checkpoint.checkpoint.0 % 2 + 1);
        tracks.add_clipped(CLUSTER, &track, checkpoint.triggered..end, name);
    }
    let series = &history.series;
    for (index, bucket) in (0..).zip(&series.buckets) {
        let time = Instant::ZERO + series.width * index;
        if input.window.contains(&time) {
            let rate = |n: u64| n * 1_000_000_000 / series.width.as_nanos();
            let read = rate(bucket.read + bucket.replayed);
            tracks.add_counter_value(CLUSTER, "read", "records/s", time, read);
            tracks.add_counter_value(CLUSTER, "visible", "outputs/s", time, rate(bucket.visible));
            tracks.add_counter_value(CLUSTER, "lag", "records", time, bucket.lag);
        }
    }
}

/// Adds a track per task with its alignment and upload phase in each checkpoint.
fn add_checkpoint_tracks(input: &TraceInput<'_>, history: &RunHistory, tracks: &mut Tracks) {
    for checkpoint in &history.checkpoints {
        let granted =
            history.generations.iter().find(|grant| grant.generation == checkpoint.generation);
        let Some(granted) = granted else { continue };
        let nodes: BTreeMap<TaskId, NodeId> = granted.tasks.iter().copied().collect();
        let end = checkpoint.end.map_or(input.outcome.ended, |(at, _)| at);
        let names = input.names.at(input.outcome, checkpoint.triggered);
        for part in &checkpoint.parts {
            let Some(node) = nodes.get(&part.task) else { continue };
            let (process, id) = (input.names.node(*node), checkpoint.checkpoint);
            let track = format!("{} checkpoints", names.topology.task_name(part.task));
            if let Some(from) = part.aligning {
                let until = part.snapshot.unwrap_or(end);
                tracks.add_clipped(&process, &track, from..until, format!("{id} alignment"));
            }
            if let Some(from) = part.snapshot {
                let until = part.acked.unwrap_or(end);
                tracks.add_clipped(&process, &track, from..until, format!("{id} upload"));
            }
        }
    }
}

/// Adds batches of tuples as slices and other observations as instants, with their flow arrows.
fn add_observations(input: &TraceInput<'_>, flows: Option<&Flows>, tracks: &mut Tracks) {
    let mut rest = input.observations;
    // End of each task's last batch, so that batches do not overlap.
    let mut busy_until: BTreeMap<TaskId, Instant> = BTreeMap::new();
    while let Some(((stamp, observation), _)) = rest.split_first() {
        let names = input.names.at(input.outcome, stamp.time);
        let process = names.node(stamp.node);
        let arrows =
            flows.map(|flows| flows.arrows_at(stamp.event, observation)).unwrap_or_default();
        let Observation::Executed { task, .. } = *observation else {
            let mut slice =
                Slice::instant(stamp.time, facts::name(observation).to_string(), arrows);
            slice.annotations = facts::facts(observation, &names);
            let track = match task_of(observation) {
                Some(task) => names.topology.task_name(task),
                None => "events".to_string(),
            };
            tracks.add(&process, &track, slice);
            rest = &rest[1..];
            continue;
        };
        // All tuples that a task executes in one simulator event form a batch.
        let in_batch = |(other, observation): &&(Stamp, Observation)| {
            let other_task = match observation {
                Observation::Executed { task, .. } => Some(*task),
                Observation::Ended { task, .. } | Observation::Answered { task, .. } => Some(*task),
                _ => None,
            };
            (other.event, other.node, other_task) == (stamp.event, stamp.node, Some(task))
        };
        let length = rest.iter().take_while(in_batch).count();
        let (batch, after) = rest.split_at(length);
        rest = after;
        let is_tuple = |(_, observation): &&(Stamp, Observation)| {
            matches!(observation, Observation::Executed { .. })
        };
        let tuples = batch.iter().filter(is_tuple).count() as u64;
        let time_per_tuple = names.topology.component_of(task).busy_time();
        let duration = (time_per_tuple * tuples).max(MIN_BATCH_DURATION);
        let from = stamp.time.max(busy_until.get(&task).copied().unwrap_or(Instant::ZERO));
        busy_until.insert(task, from + duration);
        let mut slice = Slice::instant(from, words::plural(tuples, "tuple"), arrows);
        slice.until = Some(from + duration);
        slice.annotations = facts::facts(observation, &names);
        tracks.add(&process, &names.topology.task_name(task), slice);
    }
}

fn task_of(observation: &Observation) -> Option<TaskId> {
    match *observation {
        Observation::Cut { task, .. }
        | Observation::Stepped { task, .. }
        | Observation::Restored { task, .. }
        | Observation::TaskFailed { task, .. }
        | Observation::Ended { task, .. }
        | Observation::Answered { task, .. }
        | Observation::Position { task, .. }
        | Observation::GroupCut { task, .. }
        | Observation::OperatorCut { task, .. }
        | Observation::RowSaved { task, .. }
        | Observation::InFlight { task, .. } => Some(task),
        _ => None,
    }
}
