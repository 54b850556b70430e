//! Records the dialogues (requests and answers) of all subprocesses of a run, and derives logs,
//! warnings and determinism checks from them.
//!
//! An exchange is one request with its answers. A spout subprocess makes up its own tuples, so the
//! records of its input topic only pace it: each record *carries* at most one tuple, and is acked
//! or failed with it. A `Root` identifies such a record.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::ids::{Root, TaskId};
use stormglass_api::topology::Component;
use stormglass_api::value::Value;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use crate::function::PythonFile;
use crate::protocol::{Answer, ERROR_PREFIX, Exchange, Request, last_lines};
use crate::subprocess::{Dialogue, ExternalProgram, Programs};

/// Number of exchanges that a second subprocess repeats, unless it repeats all.
const BRIEF_EXCHANGES: usize = 2_000;
/// Number of exchanges up to the first tuple.
pub(crate) const FIRST_EXCHANGES: usize = 3;
/// Real time to wait for unsolicited answers from a subprocess. pystorm's timer fires after 2 s.
const LATE_ANSWER_TIMEOUT: Span = Span::millis(2_500);

/// An event that a shell component reports to the run's observer.
#[derive(Debug)]
pub struct SubprocessEvent {
    pub(crate) task: TaskId,
    pub(crate) fact: Fact,
}

impl SubprocessEvent {
    /// Returns the record that a spout has read, with the task and number of the tuple on it.
    pub fn carried_tuple(&self) -> Option<(Root, (TaskId, u64))> {
        let Fact::Read { root, tuple, .. } = self.fact else { return None };
        Some((root, (self.task, tuple?)))
    }
}

#[derive(Debug)]
pub(crate) enum Fact {
    Started(Arc<ExternalProgram>),
    Exchange(Arc<Exchange>),
    /// An emission for which a real Storm would have ended the worker.
    Defect(String),
    Unanchored(Arc<Vec<Value>>),
    /// A bolt has answered a tuple that no acker tracks with nothing but an error.
    Raised {
        id: u64,
        root: Root,
    },
    /// A spout has read a record. `unreplayed` is the first failed tuple that it has not emitted
    /// again.
    Read {
        root: Root,
        /// The number of the tuple that the record carries, which a replay keeps.
        tuple: Option<u64>,
        /// Whether it carries a tuple that is not a replay.
        is_new: bool,
        unreplayed: Option<Arc<Vec<Value>>>,
        /// Number of failed tuples that the spout has not emitted again.
        failed: usize,
    },
}

/// How much of a dialogue a second subprocess repeats, to check determinism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecondRun {
    /// The first exchanges.
    Brief,
    Whole,
    /// The first exchanges, and a wait for answers that come without a request.
    Extended,
}

/// One subprocess, from its start until its worker ends or the task moves.
#[derive(Clone, Debug)]
pub(crate) struct Incarnation {
    pub(crate) task: TaskId,
    node: NodeId,
    pub(crate) dialogue: Dialogue,
    /// Virtual time of each exchange.
    times: Vec<Instant>,
    defects: BTreeSet<String>,
    /// The tuples that a bolt has emitted without an anchor.
    pub(crate) unanchored: Vec<Arc<Vec<Value>>>,
    /// The records of [`Fact::Raised`], by the id of their tuple.
    raised: BTreeMap<String, Root>,
    /// The input record that carried each new tuple of a spout.
    carriers: Vec<Root>,
    /// The time of the spout's last new tuple.
    last_taken: Instant,
    pub(crate) unreplayed: Option<Arc<Vec<Value>>>,
    pub(crate) unreplayed_count: usize,
}

impl Incarnation {
    pub(crate) fn exchanges(&self) -> impl Iterator<Item = &Exchange> {
        self.dialogue.exchanges.iter().map(|exchange| &**exchange)
    }

    /// Returns the number of tuples that a bolt has neither acked nor failed, and of failed ones.
    fn open_and_failed(&self) -> [usize; 2] {
        let (mut open, mut failed) = (BTreeSet::new(), 0);
        for exchange in self.exchanges() {
            if let Request::Tuple { id, task: 1.., .. } = exchange.request {
                open.insert(id.to_string());
            }
            for answer in &exchange.answers {
                if let Answer::Ack(id) | Answer::Fail(id) = answer {
                    failed += usize::from(open.remove(id) && matches!(answer, Answer::Fail(_)));
                }
            }
        }
        [open.len(), failed]
    }
}

/// The subprocesses of a run. Empty if the job has none.
#[derive(Clone, Debug, Default)]
pub struct SubprocessJournal {
    incarnations: Vec<Incarnation>,
    /// Other dialogues that a replay needs: those of SQL functions and of root-cause trials.
    pub(crate) others: Vec<Dialogue>,
}

impl SubprocessJournal {
    pub fn on_event(
        &mut self,
        at: Instant,
        node: NodeId,
        &SubprocessEvent { task, ref fact }: &SubprocessEvent,
    ) {
        match (
            fact,
            self.incarnations
                .iter_mut()
                .rfind(|incarnation| (incarnation.task, incarnation.node) == (task, node)),
        ) {
            (Fact::Started(program), _) => self.incarnations.push(Incarnation {
                task,
                node,
                dialogue: Dialogue { program: Arc::clone(program), exchanges: Vec::new() },
                times: Vec::new(),
                defects: BTreeSet::new(),
                unanchored: Vec::new(),
                raised: BTreeMap::new(),
                carriers: Vec::new(),
                last_taken: at,
                unreplayed: None,
                unreplayed_count: 0,
            }),
            (Fact::Exchange(exchange), Some(incarnation)) => {
                incarnation.dialogue.exchanges.push(Arc::clone(exchange));
                incarnation.times.push(at);
                for answer in &exchange.answers {
                    if let Answer::Ack(id) | Answer::Fail(id) = answer {
                        incarnation.raised.remove(id);
                    }
                }
            }
            (Fact::Raised { id, root }, Some(incarnation)) => {
                incarnation.raised.insert(id.to_string(), *root);
            }
            (Fact::Defect(text), Some(incarnation)) => {
                incarnation.defects.insert(text.clone());
            }
            (Fact::Unanchored(tuple), Some(incarnation)) => {
                incarnation.unanchored.push(Arc::clone(tuple))
            }
            (Fact::Read { root, is_new, unreplayed, failed, .. }, Some(incarnation)) => {
                incarnation.unreplayed_count = *failed;
                if *is_new {
                    incarnation.carriers.push(*root);
                    incarnation.last_taken = at;
                }
                incarnation.unreplayed.clone_from(unreplayed);
            }
            (_, None) => unreachable!("a subprocess reports its start first"),
        }
    }

    fn dialogues(&self) -> impl Iterator<Item = &Dialogue> {
        self.incarnations.iter().map(|incarnation| &incarnation.dialogue).chain(&self.others)
    }

    /// Adds the dialogue of a file of Python functions: its calls so far, and their results.
    pub fn add_calls(&mut self, file: &PythonFile) {
        self.others.push(file.dialogue());
    }

    /// Returns one line for each exchange, for [`Programs::recorded`].
    pub fn answers(&self) -> Vec<String> {
        let exchanges = self.dialogues().flat_map(Dialogue::recording);
        exchanges.map(|(key, json)| format!("{key} {json}")).collect()
    }

    /// Returns the logs and the standard error of all spouts and bolts, by virtual time.
    pub fn logs(&self) -> Vec<(Instant, TaskId, &str)> {
        let mut logs = Vec::new();
        for incarnation in &self.incarnations {
            for (exchange, at) in incarnation.exchanges().zip(&incarnation.times) {
                logs.extend(
                    exchange.logs.iter().map(|text| (*at, incarnation.task, text.as_str())),
                );
            }
        }
        logs.sort_by_key(|(at, ..)| *at);
        logs
    }

    pub(crate) fn incarnations_of(
        &self,
        component: &Component,
    ) -> impl Iterator<Item = &Incarnation> + Clone {
        self.incarnations
            .iter()
            .filter(|incarnation| component.tasks().any(|task| task == incarnation.task))
    }

    /// Returns the latest subprocess of each task of a component.
    pub(crate) fn last_incarnations(
        &self,
        component: &Component,
    ) -> impl Iterator<Item = &Incarnation> {
        BTreeMap::from_iter(
            self.incarnations_of(component).map(|incarnation| (incarnation.task, incarnation)),
        )
        .into_values()
    }

    /// Repeats a dialogue of a component with a second subprocess: one that has failed, or the
    /// longest.
    ///
    /// # Errors
    /// If that subprocess answers differently, or without a request.
    pub fn verify(&self, component: &Component, extent: SecondRun) -> Result<(), String> {
        let dialogues = self.incarnations_of(component).map(|incarnation| &incarnation.dialogue);
        let chosen = dialogues.max_by_key(|dialogue| {
            let has_failed =
                dialogue.exchanges.last().is_some_and(|exchange| exchange.failure().is_some());
            (has_failed, dialogue.exchanges.len())
        });
        let can_start =
            |dialogue: &&Dialogue| matches!(dialogue.program.programs, Programs::Allowed(_));
        let Some(dialogue) = chosen.filter(can_start) else { return Ok(()) };
        // A bolt that has never answered may answer late, so it gets the whole timeout.
        let is_mute = dialogue.exchanges.iter().all(|exchange| exchange.answers.is_empty());
        let result = match extent {
            _ if is_mute && self.unacked(component).is_some() => {
                dialogue.verify(BRIEF_EXCHANGES, dialogue.program.timeout)
            }
            SecondRun::Brief => dialogue.verify(BRIEF_EXCHANGES, Span::millis(2)),
            SecondRun::Whole => dialogue.verify(usize::MAX, Span::millis(2)),
            SecondRun::Extended => dialogue.verify(BRIEF_EXCHANGES, LATE_ANSWER_TIMEOUT),
        };
        // A late answer also shows up as a different answer. If the first tuple got none, wait for
        // one, so that the error names the real problem.
        let may_answer_late = dialogue
            .exchanges
            .get(FIRST_EXCHANGES - 1)
            .is_some_and(|exchange| exchange.answers.is_empty());
        if result.is_err() && may_answer_late {
            dialogue.verify(FIRST_EXCHANGES, LATE_ANSWER_TIMEOUT)?;
        }
        result
    }

    /// Describes the tuples that the last subprocesses of a bolt have not acked.
    pub fn unacked(&self, component: &Component) -> Option<String> {
        let (mut open, mut failed) = (0, 0);
        for [more_open, more_failed] in
            self.last_incarnations(component).map(Incarnation::open_and_failed)
        {
            (open, failed) = (open + more_open, failed + more_failed);
        }
        let mut logs = self
            .last_incarnations(component)
            .flat_map(|incarnation| incarnation.exchanges())
            .flat_map(|exchange| &exchange.logs);
        let error = logs.find_map(|text| text.strip_prefix(ERROR_PREFIX)).map(last_lines);
        let parts = [
            (open > 0).then(|| format!("it has neither acked nor failed {open} of its tuples")),
            (failed > 0).then(|| format!("it has failed {failed} of its tuples")),
            error.map(|error| format!("its first error:\n{error}")),
        ];
        Some(parts.into_iter().flatten().collect::<Vec<_>>().join("; "))
            .filter(|text| !text.is_empty())
    }

    /// Returns the record of each untracked tuple on which a bolt has reported an error, and that
    /// it has neither acked nor failed since. No timeout replays these.
    pub fn abandoned(&self, bolt: &Component) -> impl Iterator<Item = Root> {
        self.incarnations_of(bolt).flat_map(|incarnation| incarnation.raised.values().copied())
    }

    /// Returns the emissions that would crash a real Storm worker.
    pub fn defects(&self, component: &Component) -> BTreeSet<String> {
        self.incarnations_of(component)
            .flat_map(|incarnation| incarnation.defects.clone())
            .collect()
    }

    /// Returns the number of new tuples of a spout's last subprocesses, and the time of the last
    /// one.
    pub fn taken(&self, spout: &Component) -> (u64, Instant) {
        let taken = self
            .last_incarnations(spout)
            .map(|incarnation| (incarnation.carriers.len() as u64, incarnation.last_taken));
        taken.fold((0, Instant::ZERO), |(sum, last), (count, at)| (sum + count, last.max(at)))
    }

    /// Returns the record that has carried each new tuple of a spout's last subprocesses.
    pub fn carriers(&self, spout: &Component) -> impl Iterator<Item = Root> {
        self.last_incarnations(spout).flat_map(|incarnation| incarnation.carriers.iter().copied())
    }

    /// Returns the number of new tuples of all spouts so far.
    pub fn progress(&self) -> u64 {
        self.incarnations.iter().map(|incarnation| incarnation.carriers.len() as u64).sum()
    }
}
