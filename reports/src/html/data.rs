//! Data of a page's drawing, as compact JSON. Times are whole microseconds since the start of the
//! run, processes and tasks are places in their lists, and -1 stands for a missing time or place.

use std::collections::BTreeMap;

use serde::Serialize;
use stormglass_engine::model::ids::TaskId;
use stormglass_scenarios::checkers::finding::Witness;
use stormglass_scenarios::outcome::recording::{Chronicle, End, TimeSeries};
use stormglass_scenarios::outcome::{RunOutcome, recording};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use super::causes::Events;
use crate::summary::Report;
use crate::text;
use crate::timeline::{self, TimelineEvent};
use crate::words::{self, Names};

/// Maximum number of observations on a page; the most frequent kinds are thinned out.
const SHOWN: usize = 20_000;
/// Sign of an observation that proves a violation.
const WITNESS: char = '✗';
/// Least time before and after what a page opens with.
const MARGIN: Span = Span::millis(300);

/// Everything that is drawn.
#[derive(Debug, Serialize)]
pub(super) struct Data {
    end: u64,
    nodes: Vec<String>,
    tasks: Vec<String>,
    lives: Vec<Life>,
    faults: Vec<Fault>,
    bands: Vec<Band>,
    recoveries: Vec<RecoveryFacts>,
    violations: Vec<Violated>,
    /// What the page opens with: the time around the first violation, if there is one.
    pub(super) focus: Option<[u64; 2]>,
    /// Place in `story` of the last observation that proves the first violation.
    witness: i64,
    generations: Vec<Generation>,
    checkpoints: Vec<Checkpoint>,
    series: Columns,
    story: Story,
    events: Events,
    /// Number of observations that are left out.
    #[serde(skip)]
    pub(super) left_out: usize,
}

#[derive(Debug, Serialize)]
struct Life {
    node: i32,
    life: u32,
    from: u64,
    until: i64,
}

#[derive(Debug, Serialize)]
struct Fault {
    number: usize,
    at: i64,
    what: String,
    target: String,
    effective: bool,
    effect: String,
}

#[derive(Debug, Serialize)]
struct Band {
    fault: usize,
    node: i32,
    from: u64,
    until: u64,
}

#[derive(Debug, Serialize)]
struct RecoveryFacts {
    title: String,
    began: u64,
    phases: [u64; 5],
}

/// An invariant that was found broken.
#[derive(Debug, Serialize)]
struct Violated {
    at: u64,
    law: &'static str,
}

#[derive(Debug, Serialize)]
struct Generation {
    id: u32,
    granted: u64,
    running: i64,
    restore: i64,
    /// The process of each task.
    tasks: Vec<i32>,
}

#[derive(Debug, Serialize)]
struct Checkpoint {
    id: u32,
    kind: &'static str,
    generation: u32,
    triggered: u64,
    ended: i64,
    /// Why it was aborted; empty if it was not.
    reason: &'static str,
    bytes: u64,
    /// For each task: its place, six times since the trigger, and bytes.
    parts: Vec<[i64; 8]>,
}

#[derive(Debug, Default, Serialize)]
struct Columns {
    width: u64,
    arrived: Vec<u64>,
    read: Vec<u64>,
    again: Vec<u64>,
    visible: Vec<u64>,
    p50: Vec<u64>,
    p99: Vec<u64>,
    lag: Vec<u64>,
}

/// Observations in columns, in the order of time.
#[derive(Debug, Default, Serialize)]
struct Story {
    /// Times, as differences.
    t: Vec<u64>,
    n: Vec<i32>,
    /// Signs, as in the timeline.
    s: String,
    w: Vec<String>,
    /// Places of their events.
    e: Vec<i64>,
}

/// All tasks in order.
fn tasks(report: &Report<'_>) -> impl Iterator<Item = TaskId> + use<> {
    (1..=report.topology.tasks()).map(TaskId)
}

const fn micros(at: Instant) -> u64 {
    at.nanos() / 1_000
}

fn maybe(at: Option<Instant>) -> i64 {
    at.map_or(-1, |at| micros(at) as i64)
}

/// Places of processes in the page's list.
struct Lanes(BTreeMap<NodeId, i32>);

impl Lanes {
    fn place(&self, node: NodeId) -> i32 {
        self.0.get(&node).copied().unwrap_or(-1)
    }
}

impl Data {
    pub(super) fn new(report: &Report<'_>, chronicle: &Chronicle) -> Data {
        let (outcome, names) = (report.outcome, report.names());
        let mut told = timeline::told(report);
        add_witnesses(&mut told, outcome, &names);
        let nodes = timeline::columns(&names.places, &told);
        let lanes = Lanes((0..).zip(&nodes).map(|(at, node)| (*node, at)).collect());
        let shown = thinned(&told, SHOWN);
        let observed = || shown.iter().filter_map(|told| told.event);
        let events = match &outcome.past {
            Some(past) => Events::behind(past, observed(), |node| lanes.place(node)),
            None => Events::default(),
        };
        Data {
            end: micros(outcome.ended),
            nodes: nodes.iter().map(|node| names.node(*node)).collect(),
            tasks: tasks(report).map(|task| names.topology.task_name(task)).collect(),
            lives: chronicle.lives.iter().map(|life| lanes.life(life)).collect(),
            faults: outcome.faults.iter().map(fault).collect(),
            bands: chronicle.bands.iter().map(|band| lanes.band(band)).collect(),
            recoveries: outcome.recoveries.iter().flat_map(recovery).collect(),
            violations: (outcome.violations().iter())
                .map(|violation| Violated {
                    at: micros(violation.at),
                    law: violation.invariant().name(),
                })
                .collect(),
            focus: focus(outcome),
            witness: (outcome.violations().first())
                .and_then(|violation| violation.events.last())
                .and_then(|last| shown.iter().position(|told| is_witness(told, last)))
                .map_or(-1, |at| at as i64),
            generations: (chronicle.generations.iter())
                .map(|generation| lanes.generation(report, generation))
                .collect(),
            checkpoints: chronicle.checkpoints.iter().map(checkpoint).collect(),
            series: columns(&chronicle.series),
            story: story(&shown, &lanes, &events),
            left_out: told.len() - shown.len(),
            events,
        }
    }

    /// JSON that can stand inside of a script element.
    pub(super) fn json(&self) -> String {
        let json = serde_json::to_string(self).expect("it is plain data");
        json.replace("</", "<\\/").replace("<!--", "<\\u0021--")
    }
}

/// Marks the observations that prove violations, and adds those that the timeline has not.
fn add_witnesses(told: &mut Vec<TimelineEvent>, outcome: &RunOutcome, names: &Names<'_>) {
    for witness in outcome.violations().iter().flat_map(|violation| &violation.events) {
        let (at, node, words) = (witness.at, witness.node, names.observation(&witness.what));
        let same =
            |told: &&mut TimelineEvent| (told.at, told.node, &told.words) == (at, node, &words);
        if let Some(told) = told.iter_mut().find(same) {
            told.sign = WITNESS;
            continue;
        }
        let events = outcome.past.iter().flat_map(|past| past.all());
        let event = events.filter(|(_, event)| event.time == at && event.node == Some(node)).last();
        let event = event.map(|(number, _)| number);
        told.push(TimelineEvent { at, node, sign: WITNESS, words, event });
    }
    told.sort_by_key(|told| told.at);
}

fn is_witness(told: &TimelineEvent, witness: &Witness) -> bool {
    told.sign == WITNESS && (told.at, told.node) == (witness.at, witness.node)
}

/// The time from the last fault before the first violation, or from what proves it, until it was
/// found, with a margin.
fn focus(outcome: &RunOutcome) -> Option<[u64; 2]> {
    let violation = outcome.violations().first()?;
    let proof = violation.events.iter().map(|witness| witness.at).min();
    let proof = proof.map_or(violation.at, |at| at.min(violation.at));
    let faults = outcome.faults.iter().filter(|fault| fault.took_effect);
    let fault = faults.filter_map(|fault| fault.at).filter(|at| *at <= proof).max();
    let (from, to) = (micros(fault.unwrap_or(proof)), micros(violation.at));
    let margin = ((to - from) / 8).max(MARGIN.as_nanos() / 1_000);
    Some([from.saturating_sub(margin), (to + margin).min(micros(outcome.ended))])
}

impl Lanes {
    fn life(&self, life: &recording::Life) -> Life {
        let recording::Life { node, incarnation, from, until } = *life;
        Life { node: self.place(node), life: incarnation, from: micros(from), until: maybe(until) }
    }

    fn band(&self, band: &recording::Band) -> Band {
        let recording::Band { fault, node, from, until } = *band;
        Band { fault, node: self.place(node), from: micros(from), until: micros(until) }
    }

    fn generation(
        &self,
        report: &Report<'_>,
        generation: &recording::GenerationHistory,
    ) -> Generation {
        let of: BTreeMap<_, _> = generation.tasks.iter().copied().collect();
        let place = |task| of.get(&task).map_or(-1, |node| self.place(*node));
        Generation {
            id: generation.generation.0,
            granted: micros(generation.granted),
            running: maybe(generation.running),
            restore: generation.restore.map_or(-1, |id| id.0.into()),
            tasks: tasks(report).map(place).collect(),
        }
    }
}

fn fault(fault: &stormglass_scenarios::outcome::FaultOutcome) -> Fault {
    let effect = match (fault.at, fault.took_effect) {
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
    };
    Fault {
        number: fault.number,
        at: maybe(fault.at),
        what: fault.planned.action.words(),
        target: fault.target.to_string(),
        effective: fault.took_effect,
        effect,
    }
}

/// The stages of a recovery, one for each of its restarts.
fn recovery(recovery: &stormglass_scenarios::outcome::RecoveryFacts) -> Vec<RecoveryFacts> {
    let time = text::recovery::time(recovery.time()).unwrap_or_default();
    let title = format!("recovery time {time}; {}", text::recovery::note(recovery));
    let beginnings = recovery.course().filter(|(phase, ..)| *phase == 0).map(|(_, from, _)| from);
    let stage = |(began, phases): (Instant, &[Span; 5])| RecoveryFacts {
        title: title.clone(),
        began: micros(began),
        phases: phases.map(|span| span.as_nanos() / 1_000),
    };
    beginnings.zip(&recovery.stages).map(stage).collect()
}

fn checkpoint(history: &recording::CheckpointHistory) -> Checkpoint {
    let since = |at: Option<Instant>| {
        at.map_or(-1, |at| (at.since(history.triggered).as_nanos() / 1_000) as i64)
    };
    let part = |part: &recording::PartHistory| {
        let steps = [part.aligning, part.cut, part.sent, part.uploading, part.acked, part.notified];
        let [aligning, cut, sent, uploading, acked, notified] = steps.map(since);
        let task = i64::from(part.task.0) - 1;
        [task, aligning, cut, sent, uploading, acked, notified, part.bytes as i64]
    };
    let (reason, bytes) = match history.end {
        Some((_, End::Completed { bytes })) => ("", bytes),
        Some((_, End::Aborted(reason))) => (reason.text(), 0),
        None => ("", 0),
    };
    Checkpoint {
        id: history.checkpoint.0,
        kind: history.kind.name(),
        generation: history.generation.0,
        triggered: micros(history.triggered),
        ended: maybe(history.end.map(|(at, _)| at)),
        reason,
        bytes,
        parts: history.parts.iter().map(part).collect(),
    }
}

fn columns(series: &TimeSeries) -> Columns {
    let micros = |span: Span| span.as_nanos() / 1_000;
    let mut columns = Columns { width: micros(series.width), ..Columns::default() };
    for bucket in &series.buckets {
        columns.arrived.push(bucket.arrived);
        columns.read.push(bucket.read);
        columns.again.push(bucket.again);
        columns.visible.push(bucket.visible);
        columns.p50.push(micros(bucket.latency.p50));
        columns.p99.push(micros(bucket.latency.p99));
        columns.lag.push(bucket.lag);
    }
    columns
}

fn story(shown: &[&TimelineEvent], lanes: &Lanes, events: &Events) -> Story {
    let mut story = Story::default();
    let mut last = 0;
    for told in shown {
        let t = micros(told.at);
        story.t.push(t - last);
        story.n.push(lanes.place(told.node));
        story.s.push(told.sign);
        story.w.push(told.words.clone());
        story.e.push(told.event.map_or(-1, |event| events.place(event)));
        last = t;
    }
    story
}

/// At most `most` observations: all of the rare kinds, and the first ones of the frequent kinds.
pub(super) fn thinned(told: &[TimelineEvent], most: usize) -> Vec<&TimelineEvent> {
    let mut counts: BTreeMap<char, usize> = BTreeMap::new();
    told.iter().for_each(|told| *counts.entry(told.sign).or_default() += 1);
    let mut by_count: Vec<(usize, char)> = counts.iter().map(|(sign, n)| (*n, *sign)).collect();
    by_count.sort_unstable();
    let (mut room, mut kinds) = (most, by_count.len());
    let mut left: BTreeMap<char, usize> = BTreeMap::new();
    for (count, sign) in by_count {
        let share = count.min(room.div_ceil(kinds));
        left.insert(sign, share);
        room -= share;
        kinds -= 1;
    }
    let keep = |told: &&TimelineEvent| match left.get_mut(&told.sign) {
        Some(left) if *left > 0 => {
            *left -= 1;
            true
        }
        _ => false,
    };
    told.iter().filter(keep).collect()
}
