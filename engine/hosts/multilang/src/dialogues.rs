//! The dialogues of all children of a run, and the conclusions from them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::ids::{Root, TaskId};
use stormglass_api::topology::Component;
use stormglass_api::value::Value;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use crate::child::{ChildProgram, Dialogue, Programs};
use crate::function::PythonFile;
use crate::protocol::{Answer, ERROR_PREFIX, Request, Turn, last_lines};

/// Number of turns that a second child repeats, unless it repeats all.
const BRIEF_TURNS: usize = 2_000;
/// Number of turns up to the first tuple.
pub(crate) const FIRST_TURNS: usize = 3;
/// Real time for which a suspected child is watched. The timer of pystorm takes 2 s.
const PATIENCE: Span = Span::millis(2_500);

/// A report of a shell component to the observer of its run.
#[derive(Debug)]
pub struct ChildEvent {
    pub(crate) task: TaskId,
    pub(crate) fact: Fact,
}

#[derive(Debug)]
pub(crate) enum Fact {
    Started(Arc<ChildProgram>),
    Turn(Arc<Turn>),
    /// A real Storm would have ended the worker.
    Defect(String),
    Unanchored(Arc<Vec<Value>>),
    /// A spout has read a record. `unreplayed` has failed earlier.
    Read {
        /// The record, if it carries a new tuple.
        carrier: Option<Root>,
        unreplayed: Option<Arc<Vec<Value>>>,
        /// Number of failed tuples that the spout has not emitted again.
        failed: usize,
    },
}

/// The extent to which a second child is compared with the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecondRun {
    /// The first turns.
    Brief,
    Whole,
    /// The first turns, and a wait for answers outside of a turn.
    Patient,
}

/// One child, from its start until its worker ends or the task moves.
#[derive(Clone, Debug)]
pub(crate) struct Life {
    pub(crate) task: TaskId,
    node: NodeId,
    pub(crate) dialogue: Dialogue,
    /// Virtual time of each turn.
    times: Vec<Instant>,
    defects: BTreeSet<String>,
    /// The tuples that a bolt has emitted without an anchor.
    pub(crate) unanchored: Vec<Arc<Vec<Value>>>,
    /// The record of each new tuple of a spout.
    carriers: Vec<Root>,
    last_taken: Instant,
    pub(crate) unreplayed: Option<Arc<Vec<Value>>>,
    pub(crate) unreplayed_count: usize,
}

impl Life {
    pub(crate) fn turns(&self) -> impl Iterator<Item = &Turn> {
        self.dialogue.turns.iter().map(|turn| &**turn)
    }

    /// Returns the number of tuples that a bolt has neither acked nor failed, and of failed ones.
    fn open_and_failed(&self) -> [usize; 2] {
        let (mut open, mut failed) = (BTreeSet::new(), 0);
        for turn in self.turns() {
            if let Request::Tuple { id, task: 1.., .. } = turn.request {
                open.insert(id.to_string());
            }
            for answer in &turn.answers {
                if let Answer::Ack(id) | Answer::Fail(id) = answer {
                    failed += usize::from(open.remove(id) && matches!(answer, Answer::Fail(_)));
                }
            }
        }
        [open.len(), failed]
    }
}

/// The children of a run. Empty if the job has none.
#[derive(Clone, Debug, Default)]
pub struct ChildJournal {
    lives: Vec<Life>,
    /// Further dialogues that a replay needs: of functions, and of trials.
    pub(crate) others: Vec<Dialogue>,
}

impl ChildJournal {
    pub fn on_event(
        &mut self,
        at: Instant,
        node: NodeId,
        &ChildEvent { task, ref fact }: &ChildEvent,
    ) {
        match (fact, self.lives.iter_mut().rfind(|life| (life.task, life.node) == (task, node))) {
            (Fact::Started(program), _) => self.lives.push(Life {
                task,
                node,
                dialogue: Dialogue { program: Arc::clone(program), turns: Vec::new() },
                times: Vec::new(),
                defects: BTreeSet::new(),
                unanchored: Vec::new(),
                carriers: Vec::new(),
                last_taken: at,
                unreplayed: None,
                unreplayed_count: 0,
            }),
            (Fact::Turn(turn), Some(life)) => {
                life.dialogue.turns.push(Arc::clone(turn));
                life.times.push(at);
            }
            (Fact::Defect(text), Some(life)) => drop(life.defects.insert(text.clone())),
            (Fact::Unanchored(tuple), Some(life)) => life.unanchored.push(Arc::clone(tuple)),
            (Fact::Read { carrier, unreplayed, failed }, Some(life)) => {
                life.unreplayed_count = *failed;
                if let Some(root) = carrier {
                    life.carriers.push(*root);
                    life.last_taken = at;
                }
                life.unreplayed.clone_from(unreplayed);
            }
            (_, None) => unreachable!("a child reports its start first"),
        }
    }

    fn dialogues(&self) -> impl Iterator<Item = &Dialogue> {
        self.lives.iter().map(|life| &life.dialogue).chain(&self.others)
    }

    /// Adds the results of the calls so far.
    pub fn add_calls(&mut self, file: &PythonFile) {
        self.others.push(file.dialogue());
    }

    /// Returns one line for each turn, for [`Programs::recorded`].
    pub fn answers(&self) -> Vec<String> {
        let turns = self.dialogues().flat_map(Dialogue::recording);
        turns.map(|(key, json)| format!("{key} {json}")).collect()
    }

    /// Returns the logs and the standard error of all spouts and bolts, by virtual time.
    pub fn logs(&self) -> Vec<(Instant, TaskId, &str)> {
        let mut logs = Vec::new();
        for life in &self.lives {
            for (turn, at) in life.turns().zip(&life.times) {
                logs.extend(turn.logs.iter().map(|text| (*at, life.task, text.as_str())));
            }
        }
        logs.sort_by_key(|(at, ..)| *at);
        logs
    }

    pub(crate) fn lives_of(&self, component: &Component) -> impl Iterator<Item = &Life> + Clone {
        self.lives.iter().filter(|life| component.tasks().any(|task| task == life.task))
    }

    pub(crate) fn last_lives(&self, component: &Component) -> impl Iterator<Item = &Life> {
        BTreeMap::from_iter(self.lives_of(component).map(|life| (life.task, life))).into_values()
    }

    /// Repeats a dialogue of a component with a second child: one that has failed, or the longest.
    ///
    /// # Errors
    /// If that child answers differently, or outside of its turn.
    pub fn verify(&self, component: &Component, extent: SecondRun) -> Result<(), String> {
        let dialogues = self.lives_of(component).map(|life| &life.dialogue);
        let chosen = dialogues.max_by_key(|dialogue| {
            let has_failed = dialogue.turns.last().is_some_and(|turn| turn.failure().is_some());
            (has_failed, dialogue.turns.len())
        });
        let can_start =
            |dialogue: &&Dialogue| matches!(dialogue.program.programs, Programs::Allowed(_));
        let Some(dialogue) = chosen.filter(can_start) else { return Ok(()) };
        let is_mute = dialogue.turns.iter().all(|turn| turn.answers.is_empty());
        let result = match extent {
            _ if is_mute && self.unacked(component).is_some() => {
                dialogue.verify(BRIEF_TURNS, dialogue.program.timeout)
            }
            SecondRun::Brief => dialogue.verify(BRIEF_TURNS, Span::millis(2)),
            SecondRun::Whole => dialogue.verify(usize::MAX, Span::millis(2)),
            SecondRun::Patient => dialogue.verify(BRIEF_TURNS, PATIENCE),
        };
        // Late answers also look like different ones.
        let may_answer_late =
            dialogue.turns.get(FIRST_TURNS - 1).is_some_and(|turn| turn.answers.is_empty());
        if result.is_err() && may_answer_late {
            dialogue.verify(FIRST_TURNS, PATIENCE)?;
        }
        result
    }

    /// Describes the tuples that the last children of a bolt have not acked.
    pub fn unacked(&self, component: &Component) -> Option<String> {
        let (mut open, mut failed) = (0, 0);
        for [more_open, more_failed] in self.last_lives(component).map(Life::open_and_failed) {
            (open, failed) = (open + more_open, failed + more_failed);
        }
        let mut logs =
            self.last_lives(component).flat_map(|life| life.turns()).flat_map(|turn| &turn.logs);
        let error = logs.find_map(|text| text.strip_prefix(ERROR_PREFIX)).map(last_lines);
        let parts = [
            (open > 0).then(|| format!("it has neither acked nor failed {open} of its tuples")),
            (failed > 0).then(|| format!("it has failed {failed} of its tuples")),
            error.map(|error| format!("its first error:\n{error}")),
        ];
        Some(parts.into_iter().flatten().collect::<Vec<_>>().join("; "))
            .filter(|text| !text.is_empty())
    }

    /// Returns the emissions that a real Storm would not survive.
    pub fn defects(&self, component: &Component) -> BTreeSet<String> {
        self.lives_of(component).flat_map(|life| life.defects.clone()).collect()
    }

    /// Returns the number of new tuples of a spout's last children, and the time of the last one.
    pub fn taken(&self, spout: &Component) -> (u64, Instant) {
        let taken =
            self.last_lives(spout).map(|life| (life.carriers.len() as u64, life.last_taken));
        taken.fold((0, Instant::ZERO), |(sum, last), (count, at)| (sum + count, last.max(at)))
    }

    /// Returns the record that has carried each of those tuples.
    pub fn carriers(&self, spout: &Component) -> impl Iterator<Item = Root> {
        self.last_lives(spout).flat_map(|life| life.carriers.iter().copied())
    }

    /// Returns the number of new tuples of all spouts so far.
    pub fn progress(&self) -> u64 {
        self.lives.iter().map(|life| life.carriers.len() as u64).sum()
    }
}
