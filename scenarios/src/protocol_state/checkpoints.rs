//! Checkpoints under way, task by task.

use std::collections::VecDeque;

use stormglass_engine::api::topology::{ComponentKind, Topology};
use stormglass_engine::model::ids::{CheckpointId, TaskId};
use stormglass_engine::model::state_transaction::TransactionPhase;
use stormglass_engine::observation::acking::Acking;
use stormglass_engine::observation::{CheckpointStep, Observation};
use stormglass_format::scenario::Phase;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;

use crate::outcome::recording::{CheckpointHistory, End, PartHistory};

/// As many checkpoints are remembered: more are never under way at once.
const REMEMBERED: usize = 4;

/// The newest checkpoints, the latest triggered last.
#[derive(Clone, Debug)]
pub(crate) struct Checkpoints {
    rounds: VecDeque<Checkpoint>,
    /// How far each task, from the first on, has come at the beginning: those that owe no part have
    /// nothing left to do.
    first: Vec<Come>,
    /// How many tasks are told of a completion: the sinks. None where stateful bolts commit.
    told: Option<u16>,
    /// All of them, if somebody asked for a recording.
    recording: Option<Recording>,
}

/// What became of each checkpoint, and when.
#[derive(Clone, Debug, Default)]
struct Recording {
    checkpoints: Vec<CheckpointHistory>,
    /// Where a checkpoint is in the list.
    places: SortedMap<CheckpointId, usize>,
}

/// How far a task has come with a checkpoint; it never goes back.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Come {
    /// It has seen no barrier.
    Nowhere,
    /// It has one barrier and waits for others.
    Aligning,
    /// It has taken its part, and its barriers leave.
    Cut,
    /// Its part is on its way to the store.
    Uploading,
    /// Its part is acknowledged.
    Acknowledged,
    /// It was told that the checkpoint is complete.
    Notified,
}

/// One checkpoint.
#[derive(Clone, Debug)]
pub(crate) struct Checkpoint {
    pub(crate) checkpoint: CheckpointId,
    pub(crate) triggered: Instant,
    /// How far each task has come, from the first on.
    come: Vec<Come>,
    /// How many of those that owe a part have come so far and no farther.
    exactly: [u16; Come::Notified as usize + 1],
    complete: bool,
    /// Nothing is to follow.
    over: bool,
    last_cut: Option<TaskId>,
    last_acknowledged: Option<TaskId>,
}

impl Checkpoints {
    pub(crate) fn new(topology: &Topology, acking: bool) -> Checkpoints {
        // Where stateful bolts commit, those with keyed state have something to prepare.
        let first = |task| {
            let component = topology.component_of(task);
            let owes =
                !acking || component.is_keyed() && matches!(component.kind, ComponentKind::Bolt(_));
            if owes { Come::Nowhere } else { Come::Notified }
        };
        let first = (1..=topology.tasks()).map(|task| first(TaskId(task))).collect();
        let sinks =
            topology.components().iter().filter(|c| matches!(c.kind, ComponentKind::Sink(_)));
        let told = sinks.map(|sink| sink.tasks().count() as u16).sum();
        Checkpoints {
            rounds: VecDeque::new(),
            first,
            told: (!acking).then_some(told),
            recording: None,
        }
    }

    /// From now on, all checkpoints are recorded.
    pub(crate) fn record(&mut self) {
        self.recording = Some(Recording::default());
    }

    /// All checkpoints, in the order of their triggers, if they were recorded.
    pub(crate) fn recorded(&self) -> &[CheckpointHistory] {
        self.recording.as_ref().map_or(&[], |recording| &recording.checkpoints)
    }

    pub(crate) fn observed(&mut self, now: Instant, what: &Observation) {
        if let Some(recording) = &mut self.recording {
            recording.observed(now, what);
        }
        match *what {
            Observation::CheckpointTriggered { checkpoint, .. } => self.begin(checkpoint, now),
            Observation::Stepped { step, task, checkpoint, .. } => match step {
                CheckpointStep::Aligning => self.come(checkpoint, task, Come::Aligning),
                CheckpointStep::Uploading => self.come(checkpoint, task, Come::Uploading),
                CheckpointStep::Notified => {
                    self.come(checkpoint, task, Come::Notified);
                    self.end_if_told(checkpoint);
                }
                CheckpointStep::BarrierSent => {}
            },
            Observation::Cut { task, checkpoint, .. } => self.come(checkpoint, task, Come::Cut),
            Observation::CheckpointAcked { checkpoint, task, .. } => {
                self.come(checkpoint, task, Come::Acknowledged);
            }
            Observation::CheckpointCompleted { checkpoint, kind, .. } => {
                if let Some(round) = self.find(checkpoint) {
                    round.complete = true;
                    // Nobody is told of a savepoint.
                    round.over = !kind.publishes();
                }
                self.end_if_told(checkpoint);
            }
            Observation::Acking(Acking::Stepped {
                version,
                phase: TransactionPhase::Committed,
                ..
            }) => {
                if let Some(round) = self.find(version) {
                    round.over = true;
                }
            }
            Observation::CheckpointAborted { checkpoint, .. } => {
                self.rounds.retain(|round| round.checkpoint != checkpoint);
            }
            // A new leader knows of none that waits for acknowledgements.
            Observation::Leads { .. } => {
                self.rounds.retain(|round| round.complete || round.is_acknowledged());
            }
            // What the generation before has begun is over.
            Observation::Granted { .. }
            | Observation::Stopped { .. }
            | Observation::Killed { .. } => self.rounds.clear(),
            _ => {}
        }
    }

    fn begin(&mut self, checkpoint: CheckpointId, triggered: Instant) {
        if self.rounds.len() == REMEMBERED {
            self.rounds.pop_front();
        }
        let mut exactly = [0; Come::Notified as usize + 1];
        exactly[Come::Nowhere as usize] =
            self.first.iter().filter(|come| **come == Come::Nowhere).count() as u16;
        self.rounds.push_back(Checkpoint {
            checkpoint,
            triggered,
            come: self.first.clone(),
            exactly,
            complete: false,
            over: false,
            last_cut: None,
            last_acknowledged: None,
        });
    }

    /// A complete one of which every sink has been told is over.
    fn end_if_told(&mut self, checkpoint: CheckpointId) {
        let told = self.told;
        if let Some(round) = self.find(checkpoint) {
            let notified = round.exactly[Come::Notified as usize];
            round.over |= round.complete && told.is_some_and(|told| notified >= told);
        }
    }

    fn find(&mut self, checkpoint: CheckpointId) -> Option<&mut Checkpoint> {
        self.rounds.iter_mut().rev().find(|round| round.checkpoint == checkpoint)
    }

    fn come(&mut self, checkpoint: CheckpointId, task: TaskId, to: Come) {
        let at = usize::from(task.0) - 1;
        let Some(round) = self.find(checkpoint) else { return };
        let from = round.come[at];
        if to <= from {
            return;
        }
        round.come[at] = to;
        round.exactly[from as usize] -= 1;
        round.exactly[to as usize] += 1;
        if from < Come::Cut && to >= Come::Cut {
            round.last_cut = Some(task);
        }
        if from < Come::Acknowledged && to >= Come::Acknowledged {
            round.last_acknowledged = Some(task);
        }
    }

    /// The newest checkpoint under way.
    pub(crate) fn newest(&self) -> Option<&Checkpoint> {
        self.rounds.back()
    }

    /// A checkpoint, if it is remembered and has not been given up.
    pub(crate) fn get(&self, checkpoint: CheckpointId) -> Option<&Checkpoint> {
        self.rounds.iter().rev().find(|round| round.checkpoint == checkpoint)
    }

    /// Whether a task owes a part.
    pub(crate) fn owes(&self, task: TaskId) -> bool {
        self.first[usize::from(task.0) - 1] == Come::Nowhere
    }

    /// The phase of the newest.
    pub(crate) fn phase(&self) -> Phase {
        self.newest().map_or(Phase::BetweenCheckpoints, Checkpoint::phase)
    }
}

impl Checkpoint {
    /// How many tasks have come so far, or farther.
    fn at_least(&self, come: Come) -> u16 {
        self.exactly[come as usize..].iter().sum()
    }

    /// Whether every part is acknowledged.
    fn is_acknowledged(&self) -> bool {
        self.at_least(Come::Acknowledged) == self.at_least(Come::Nowhere)
    }

    pub(crate) fn phase(&self) -> Phase {
        let owed = self.at_least(Come::Nowhere);
        let acknowledged = self.at_least(Come::Acknowledged);
        if self.over {
            Phase::BetweenCheckpoints
        } else if self.complete {
            Phase::CompletedNotNotified
        } else if acknowledged == owed {
            Phase::AllAcknowledged
        } else if 2 * acknowledged >= owed {
            Phase::HalfAcknowledged
        } else if self.at_least(Come::Cut) == owed {
            Phase::Uploading
        } else if self.exactly[Come::Aligning as usize] > 0 {
            Phase::Aligning
        } else if self.at_least(Come::Cut) > 0 {
            Phase::BarriersTravelling
        } else {
            Phase::Triggered
        }
    }

    /// A task that has not taken its part; if all have, the one that did so last.
    pub(crate) fn holder(&self) -> Option<TaskId> {
        self.without(Come::Cut).next().or(self.last_cut)
    }

    /// A task whose part is not acknowledged; one that has not even taken it, if there is any.
    pub(crate) fn slowest(&self) -> Option<TaskId> {
        self.without(Come::Cut).next().or_else(|| self.without(Come::Acknowledged).next())
    }

    /// The task whose part was acknowledged last.
    pub(crate) fn last_acknowledged(&self) -> Option<TaskId> {
        self.last_acknowledged
    }

    /// The tasks that have not come so far, in order.
    fn without(&self, come: Come) -> impl Iterator<Item = TaskId> {
        let all = (1..).map(TaskId).zip(&self.come);
        all.filter(move |(_, at)| **at < come).map(|(task, _)| task)
    }
}

impl Recording {
    fn observed(&mut self, now: Instant, observation: &Observation) {
        match *observation {
            Observation::CheckpointTriggered { checkpoint, kind, generation } => {
                let place = self.checkpoints.len();
                self.places.entry(checkpoint).or_insert(place);
                let (end, parts) = (None, Vec::new());
                let triggered = now;
                let history =
                    CheckpointHistory { checkpoint, kind, generation, triggered, end, parts };
                self.checkpoints.push(history);
            }
            Observation::CheckpointCompleted { checkpoint, bytes, .. } => {
                self.end(now, checkpoint, End::Completed { bytes });
            }
            Observation::CheckpointAborted { checkpoint, reason, .. } => {
                self.end(now, checkpoint, End::Aborted(reason));
            }
            Observation::Cut { task, checkpoint, .. } => {
                if let Some(part) = self.part(checkpoint, task) {
                    part.cut.get_or_insert(now);
                }
            }
            Observation::Stepped { step, task, checkpoint, .. } => {
                if let Some(part) = self.part(checkpoint, task) {
                    let at = match step {
                        CheckpointStep::BarrierSent => &mut part.sent,
                        CheckpointStep::Aligning => &mut part.aligning,
                        CheckpointStep::Uploading => &mut part.uploading,
                        CheckpointStep::Notified => &mut part.notified,
                    };
                    at.get_or_insert(now);
                }
            }
            Observation::CheckpointAcked { checkpoint, task, bytes, .. } => {
                if let Some(part) = self.part(checkpoint, task) {
                    part.acked.get_or_insert(now);
                    part.bytes = bytes;
                }
            }
            _ => {}
        }
    }

    fn end(&mut self, now: Instant, checkpoint: CheckpointId, end: End) {
        if let Some(at) = self.place(checkpoint) {
            self.checkpoints[at].end.get_or_insert((now, end));
        }
    }

    fn place(&self, checkpoint: CheckpointId) -> Option<usize> {
        // As a rule it is the last one.
        match self.checkpoints.last() {
            Some(last) if last.checkpoint == checkpoint => Some(self.checkpoints.len() - 1),
            _ => self.places.get(&checkpoint).copied(),
        }
    }

    /// What a task did for a checkpoint so far.
    fn part(&mut self, checkpoint: CheckpointId, task: TaskId) -> Option<&mut PartHistory> {
        let at = self.place(checkpoint)?;
        let parts = &mut self.checkpoints[at].parts;
        let at = match parts.binary_search_by_key(&task, |part| part.task) {
            Ok(at) => at,
            Err(at) => {
                parts.insert(at, PartHistory { task, ..PartHistory::default() });
                at
            }
        };
        Some(&mut parts[at])
    }
}
