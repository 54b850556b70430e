//! Chart data of the HTML page, as compact JSON. Times are whole microseconds since the start of
//! the run. Processes and tasks are indices into their lists. -1 denotes a missing time or index.
//!
//! A *lane* is the row of one process in the timeline. A *witness* is an observation that proves a
//! violation.

use std::collections::BTreeMap;

use serde::Serialize;
use stormglass_api::ids::TaskId;
use stormglass_harness::text::lines::Mark;
use stormglass_scenarios::outcome::recording::{self, CheckpointEnd, RunHistory, TimeSeries};
use stormglass_scenarios::outcome::{FaultOutcome, RunOutcome};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::Witness;

use super::causes::Events;
use super::job::JobData;
use super::player::{
    FaultBandJson, FaultJson, IncarnationJson, ObservationColumns, TimelineData, ViolationJson,
    micros,
};
use crate::summary::Report;
use crate::summary::timeline::{self, TimelineEvent};
use crate::text;
use crate::text::words::{self, Names};

/// Maximum number of observations on a page; the most frequent kinds are thinned out.
const MAX_OBSERVATIONS: usize = 20_000;
/// Minimum margin on each side of the initially visible time range.
const MIN_FOCUS_MARGIN: Span = Span::millis(300);

#[derive(Debug, Serialize)]
pub(super) struct ChartData {
    #[serde(flatten)]
    timeline: TimelineData,
    tasks: Vec<String>,
    /// Per election: the winner, the term, and the times of the election and of the step-down.
    leaders: Vec<(i32, u32, u64, i64)>,
    /// By the number of the fault.
    partitions: BTreeMap<usize, PartitionJson>,
    recoveries: Vec<RecoveryJson>,
    generations: Vec<GenerationJson>,
    checkpoints: Vec<CheckpointJson>,
    series: SeriesColumns,
    job: JobData,
    /// Number of observations omitted from the page.
    #[serde(skip)]
    pub(super) omitted: usize,
}

#[derive(Debug, Serialize)]
struct PartitionJson {
    text: String,
    /// Index of each process's side; null if none of its links is cut.
    sides: Vec<Option<usize>>,
}

#[derive(Debug, Serialize)]
struct RecoveryJson {
    title: String,
    began: u64,
    phases: [u64; 7],
}

#[derive(Debug, Serialize)]
struct GenerationJson {
    id: u32,
    granted: u64,
    running: i64,
    restore: i64,
    /// Index of each task's process.
    tasks: Vec<i32>,
}

#[derive(Debug, Serialize)]
struct CheckpointJson {
    id: u32,
    kind: &'static str,
    generation: u32,
    triggered: u64,
    ended: i64,
    /// Reason for the abort; empty if the checkpoint was not aborted.
    reason: &'static str,
    bytes: u64,
    /// Per task: its index, the times of six steps relative to the trigger, and the size in bytes.
    parts: Vec<[i64; 8]>,
}

/// The time series of the charts, with one value per bucket of `width` microseconds. `again` counts
/// replayed records.
#[derive(Debug, Default, Serialize)]
struct SeriesColumns {
    width: u64,
    arrived: Vec<u64>,
    read: Vec<u64>,
    again: Vec<u64>,
    visible: Vec<u64>,
    p50: Vec<u64>,
    p99: Vec<u64>,
    lag: Vec<u64>,
}

/// The tasks of all deployments, those of the last one first.
struct TaskList<'a> {
    outcome: &'a RunOutcome,
    names: Vec<String>,
}

impl<'a> TaskList<'a> {
    fn new(report: &Report<'a>) -> Self {
        let old = report.outcome.old_topologies.iter().map(|old| &*old.topology);
        let mut names = Vec::new();
        for topology in [report.topology].into_iter().chain(old) {
            let task_names = (1..=topology.tasks()).map(|task| topology.task_name(TaskId(task)));
            let added = Vec::from_iter(task_names.filter(|name| !names.contains(name)));
            names.extend(added);
        }
        TaskList { outcome: report.outcome, names }
    }

    /// Returns the index in `names` of a task of the deployment that ran at time `at`.
    fn index_of(&self, task: TaskId, at: Instant) -> usize {
        let old = self.outcome.old_topology_at(at).map(|topology| topology.task_name(task));
        let index = old.and_then(|old| self.names.iter().position(|name| *name == old));
        index.unwrap_or(usize::from(task.0) - 1)
    }
}

fn optional_micros(at: Option<Instant>) -> i64 {
    at.map_or(-1, |at| micros(at) as i64)
}

/// Index of each process in the page's list.
struct Lanes(BTreeMap<NodeId, i32>);

impl Lanes {
    fn index_of(&self, node: NodeId) -> i32 {
        self.0.get(&node).copied().unwrap_or(-1)
    }
}

impl ChartData {
    pub(super) fn new(report: &Report<'_>, history: &RunHistory, job: JobData) -> ChartData {
        let (outcome, names) = (report.outcome, report.names());
        let mut entries = timeline::collect_events(report);
        add_witnesses(&mut entries, outcome, &names);
        let nodes = timeline::column_nodes(&names.places, &entries);
        let lanes = Lanes((0..).zip(&nodes).map(|(index, node)| (*node, index)).collect());
        let shown = thin_out(&entries, MAX_OBSERVATIONS);
        let observed = || shown.iter().filter_map(|entry| entry.event);
        let events = match &outcome.causes {
            Some(past) => Events::with_causes(past, observed(), |node| lanes.index_of(node)),
            None => Events::default(),
        };
        let timeline = TimelineData {
            end: micros(outcome.ended),
            nodes: nodes.iter().map(|node| names.node(*node)).collect(),
            incarnations: history
                .lifetimes
                .iter()
                .map(|lifetime| lanes.incarnation(lifetime))
                .collect(),
            faults: outcome.faults.iter().map(fault).collect(),
            bands: history.faults.iter().map(|band| lanes.band(band)).collect(),
            violations: (outcome.violations().iter())
                .map(|violation| ViolationJson {
                    at: micros(violation.at),
                    invariant: violation.invariant().name().to_string(),
                })
                .collect(),
            focus: focus_range(outcome),
            witness: (outcome.violations().first())
                .and_then(|violation| violation.events.last())
                .and_then(|last| shown.iter().position(|entry| is_witness(entry, last)))
                .map_or(-1, |index| index as i64),
            history: observation_columns(&shown, &lanes, &events),
            events,
        };
        let tasks = TaskList::new(report);
        let leaders = outcome.leaders.terms.iter().map(|led| {
            let until = optional_micros(led.stepped_down);
            (lanes.index_of(led.node), led.term.0, micros(led.elected), until)
        });
        ChartData {
            timeline,
            leaders: leaders.collect(),
            partitions: (outcome.faults.iter())
                .filter(|fault| !fault.partition.is_empty())
                .map(|fault| (fault.number, partition(report, fault, &nodes)))
                .collect(),
            recoveries: outcome
                .recoveries
                .iter()
                .flat_map(|recovery| recovery_stages(report, recovery))
                .collect(),
            generations: (history.generations.iter())
                .map(|generation| lanes.generation(&tasks, generation))
                .collect(),
            checkpoints: history
                .checkpoints
                .iter()
                .map(|entry| checkpoint(&tasks, entry))
                .collect(),
            tasks: tasks.names,
            series: series_columns(&history.series),
            omitted: entries.len() - shown.len(),
            job,
        }
    }
}

/// Marks the observations that prove violations, and adds any that the timeline lacks.
fn add_witnesses(entries: &mut Vec<TimelineEvent>, outcome: &RunOutcome, names: &Names<'_>) {
    for witness in outcome.violations().iter().flat_map(|violation| &violation.events) {
        let Witness { at, node, observation, .. } = *witness;
        let description = names.at(outcome, at).observation(&observation);
        let is_same = |entry: &&mut TimelineEvent| {
            (entry.at, entry.node, &entry.description) == (at, Some(node), &description)
        };
        if let Some(entry) = entries.iter_mut().find(is_same) {
            entry.mark = Mark::WITNESS;
            continue;
        }
        let events = outcome.causes.iter().flat_map(|past| past.all());
        let event = events.filter(|(_, event)| event.time == at && event.node == Some(node)).last();
        let event = event.map(|(number, _)| number);
        entries.push(TimelineEvent {
            at,
            node: Some(node),
            mark: Mark::WITNESS,
            description,
            event,
        });
    }
    entries.sort_by_key(|entry| entry.at);
}

fn is_witness(entry: &TimelineEvent, witness: &Witness) -> bool {
    entry.mark == Mark::WITNESS && (entry.at, entry.node) == (witness.at, Some(witness.node))
}

/// Returns the time range to show for the first violation, with a margin. The range starts at the
/// last effective fault before the earliest evidence, or else at that evidence, and ends at the
/// violation.
fn focus_range(outcome: &RunOutcome) -> Option<[u64; 2]> {
    let violation = outcome.violations().first()?;
    let proof = violation.events.iter().map(|witness| witness.at).min();
    let proof = proof.map_or(violation.at, |at| at.min(violation.at));
    let faults = outcome.faults.iter().filter(|fault| fault.took_effect);
    let fault = faults.filter_map(|fault| fault.at).filter(|at| *at <= proof).max();
    let (from, to) = (micros(fault.unwrap_or(proof)), micros(violation.at));
    let margin = ((to - from) / 8).max(MIN_FOCUS_MARGIN.as_nanos() / 1_000);
    Some([from.saturating_sub(margin), (to + margin).min(micros(outcome.ended))])
}

impl Lanes {
    fn incarnation(&self, lifetime: &recording::ProcessLifetime) -> IncarnationJson {
        let recording::ProcessLifetime { node, incarnation, from, until } = *lifetime;
        IncarnationJson {
            node: self.index_of(node),
            number: incarnation,
            from: micros(from),
            until: optional_micros(until),
        }
    }

    fn band(&self, band: &recording::FaultInterval) -> FaultBandJson {
        let recording::FaultInterval { fault, node, from, until } = *band;
        FaultBandJson { fault, node: self.index_of(node), from: micros(from), until: micros(until) }
    }

    fn generation(
        &self,
        tasks: &TaskList<'_>,
        generation: &recording::GenerationHistory,
    ) -> GenerationJson {
        let placed = generation
            .tasks
            .iter()
            .map(|(task, node)| (tasks.index_of(*task, generation.granted), *node));
        let nodes: BTreeMap<_, _> = placed.collect();
        let node_index = |task| nodes.get(&task).map_or(-1, |node| self.index_of(*node));
        GenerationJson {
            id: generation.generation.0,
            granted: micros(generation.granted),
            running: optional_micros(generation.running),
            restore: generation.restore.map_or(-1, |id| id.0.into()),
            tasks: (0..tasks.names.len()).map(node_index).collect(),
        }
    }
}

fn fault_effect(fault: &FaultOutcome) -> String {
    match (fault.at, fault.took_effect) {
        (None, _) => "not triggered".to_string(),
        (_, false) => "no effect".to_string(),
        (_, true) => {
            let mut words = format!("{} in flight", words::plural(fault.in_flight, "record"));
            if fault.messages_lost > 0 {
                let messages = words::plural(fault.messages_lost, "message");
                words += &format!(", {messages} lost or delayed");
            }
            words
        }
    }
}

fn partition(report: &Report<'_>, fault: &FaultOutcome, nodes: &[NodeId]) -> PartitionJson {
    let sides = text::partition::sides(fault);
    let side_of = |node: &NodeId| sides.keys().position(|side| side.contains(&node.machine));
    let text = text::partition::describe(report, fault);
    PartitionJson { text, sides: nodes.iter().map(side_of).collect() }
}

fn fault(fault: &FaultOutcome) -> FaultJson {
    FaultJson {
        number: fault.number,
        at: optional_micros(fault.at),
        what: fault.planned.action.words(),
        target: fault.target.to_string(),
        effective: fault.took_effect,
        effect: fault_effect(fault),
    }
}

/// Returns the stages of a recovery.
fn recovery_stages(
    report: &Report<'_>,
    recovery: &stormglass_scenarios::outcome::RecoveryFacts,
) -> Vec<RecoveryJson> {
    let time = text::recovery::format_time(recovery.time()).unwrap_or_default();
    let title = format!(
        "recovery time {time}; {}",
        text::recovery::restarts_note(recovery, report.outcome)
    );
    let beginnings =
        recovery.intervals().filter(|(phase, ..)| *phase == 0).map(|(_, from, _)| from);
    let stage = |(began, phases): (Instant, &[Span; 7])| RecoveryJson {
        title: title.clone(),
        began: micros(began),
        phases: phases.map(|span| span.as_nanos() / 1_000),
    };
    beginnings.zip(&recovery.stages).map(stage).collect()
}

fn checkpoint(tasks: &TaskList<'_>, history: &recording::CheckpointHistory) -> CheckpointJson {
    let since = |at: Option<Instant>| {
        at.map_or(-1, |at| (at.since(history.triggered).as_nanos() / 1_000) as i64)
    };
    let part = |part: &recording::TaskCheckpointHistory| {
        [
            tasks.index_of(part.task, history.triggered) as i64,
            since(part.aligning),
            since(part.snapshot),
            since(part.barriers_sent),
            since(part.uploading),
            since(part.acked),
            since(part.notified),
            part.bytes as i64,
        ]
    };
    let (reason, bytes) = match history.end {
        Some((_, CheckpointEnd::Completed { bytes })) => ("", bytes),
        Some((_, CheckpointEnd::Aborted(reason))) => (reason.text(), 0),
        None => ("", 0),
    };
    CheckpointJson {
        id: history.checkpoint.0,
        kind: history.kind.name(),
        generation: history.generation.0,
        triggered: micros(history.triggered),
        ended: optional_micros(history.end.map(|(at, _)| at)),
        reason,
        bytes,
        parts: history.parts.iter().map(part).collect(),
    }
}

fn series_columns(series: &TimeSeries) -> SeriesColumns {
    let column = |value: fn(&recording::Bucket) -> u64| series.buckets.iter().map(value).collect();
    SeriesColumns {
        width: series.width.as_nanos() / 1_000,
        arrived: column(|bucket| bucket.arrived),
        read: column(|bucket| bucket.read),
        again: column(|bucket| bucket.replayed),
        visible: column(|bucket| bucket.visible),
        p50: column(|bucket| bucket.latency.p50.as_nanos() / 1_000),
        p99: column(|bucket| bucket.latency.p99.as_nanos() / 1_000),
        lag: column(|bucket| bucket.lag),
    }
}

fn observation_columns(
    shown: &[&TimelineEvent],
    lanes: &Lanes,
    events: &Events,
) -> ObservationColumns {
    let mut columns = ObservationColumns::default();
    for entry in shown {
        let node = entry.node.map_or(0, |node| lanes.index_of(node));
        let event = entry.event.map_or(-1, |event| events.index_of(event));
        columns.push(entry.at, node, entry.mark, &entry.description, event);
    }
    columns
}

/// Selects at most `limit` observations: all of the rare kinds, and the first ones of the frequent
/// kinds.
pub(super) fn thin_out(entries: &[TimelineEvent], limit: usize) -> Vec<&TimelineEvent> {
    let mut counts: BTreeMap<Mark, usize> = BTreeMap::new();
    entries.iter().for_each(|entry| *counts.entry(entry.mark).or_default() += 1);
    let mut by_count: Vec<(usize, Mark)> = counts.iter().map(|(mark, n)| (*n, *mark)).collect();
    by_count.sort_unstable();
    let (mut remaining, mut kinds) = (limit, by_count.len());
    let mut quotas: BTreeMap<Mark, usize> = BTreeMap::new();
    // Rarest first: a kind that needs less than its even share leaves the rest to the others.
    for (count, mark) in by_count {
        let quota = count.min(remaining.div_ceil(kinds));
        quotas.insert(mark, quota);
        remaining -= quota;
        kinds -= 1;
    }
    let keep = |entry: &&TimelineEvent| match quotas.get_mut(&entry.mark) {
        Some(quota) if *quota > 0 => {
            *quota -= 1;
            true
        }
        _ => false,
    };
    entries.iter().filter(keep).collect()
}
