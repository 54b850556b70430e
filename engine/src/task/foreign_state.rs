//! What a task reads of other components' state.
//!
//! When a batch is next, the owners of the keys that its tuples read are asked, all at once, each
//! in the generation of this task. The batch waits in the queue of its channel until all have
//! answered, and the task executes no other one meanwhile: so reads of a key never go back, and a
//! checkpoint has either the tuple or what it did. An owner that refuses or is silent is asked
//! again.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::TimerId;
use stormglass_sim::time::Span;

use super::links::Env;
use super::timer_tokens;
use crate::api::topology::Component;
use crate::api::value::{self, Value};
use crate::clients::query::{Query, owner_of};
use crate::message::{Data, Message};
use crate::model::ids::{ComponentId, Generation, TaskId};
use crate::observation::Observation;
use crate::planted::PlantedBug;
use crate::state::Key;

/// An owner that has not answered after this is asked again.
const RETRY: Span = Span::millis(300);
/// One that has refused, because it is not ready or fetches the row, is asked again after this.
const PAUSE: Span = Span::millis(5);

/// The rows that a batch needs: by tuple, then by declaration; none where a tuple reads nothing.
pub(crate) type FoundRows = Vec<Option<Arc<[Value]>>>;

/// The questions of one task in one generation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reads {
    /// Number of questions so far.
    asked: u16,
    batch: Option<Expected>,
    /// When owners are asked again.
    timer: Option<TimerId>,
}

/// The batch that is next.
#[derive(Clone, Debug)]
struct Expected {
    /// Its number in the queue.
    number: u64,
    questions: Vec<Question>,
    /// By tuple and declaration, which question it needs.
    needs: Vec<Option<usize>>,
}

/// What is the row of this key?
#[derive(Clone, Debug)]
struct Question {
    /// The task, and which of its questions this is.
    number: u32,
    component: ComponentId,
    key: Key,
    /// The answer.
    row: Option<Arc<[Value]>>,
}

/// Whose question this is.
pub(crate) fn asked_by(question: u32) -> TaskId {
    TaskId((question >> 16) as u16)
}

impl Reads {
    /// The number of the batch that is next.
    pub(crate) fn next(&self) -> Option<u64> {
        self.batch.as_ref().map(|batch| batch.number)
    }

    /// Whether everything is here that a batch reads.
    pub(crate) fn is_ready(&self, number: u64) -> bool {
        let batch = self.batch.as_ref().filter(|batch| batch.number == number);
        batch.is_some_and(|batch| batch.questions.iter().all(|question| question.row.is_some()))
    }

    /// This batch is next.
    pub(crate) fn expect(
        &mut self,
        (number, data): (u64, &Data),
        (task, component): (TaskId, &Component),
        env: &mut Env,
    ) {
        let emitter = env.cluster.topology.component_of(data.from).id;
        let (mut questions, mut needs): (Vec<Question>, _) = (Vec::new(), Vec::new());
        for (head, values) in data.batch.iter() {
            let input = component.input(emitter, head.stream);
            for read in &component.reads {
                let fields = input.map_or(&[][..], |input| &read.keys[input]);
                let key: Key = fields.iter().map(|at| values[usize::from(*at)].clone()).collect();
                if key.is_empty() {
                    needs.push(None);
                    continue;
                }
                let component = read.component;
                let same = |of: &Question| of.component == component && of.key == key;
                let known = questions.iter().position(same);
                needs.push(known.or(Some(questions.len())));
                if known.is_none() {
                    self.asked = self.asked.wrapping_add(1);
                    let number = u32::from(task.0) << 16 | u32::from(self.asked);
                    questions.push(Question { number, component, key, row: None });
                }
            }
        }
        self.batch = Some(Expected { number, questions, needs });
        self.ask(task, env);
    }

    /// Asks the owners that have not answered.
    pub(crate) fn ask(&mut self, task: TaskId, env: &mut Env) {
        let open = self.batch.iter().flat_map(|batch| &batch.questions);
        let mut asked = false;
        for Question { number, component, key, .. } in open.filter(|of| of.row.is_none()) {
            let (number, generation, key) = (*number, env.generation, key.clone());
            let owner = owner_of(&env.cluster.topology, *component, &key);
            let query = Query { number, task: owner, generation, key };
            env.cx.send(env.assignment.worker_of(owner), Message::Query(Arc::new(query)));
            asked = true;
        }
        self.wait(asked.then_some(RETRY), task, env);
    }

    fn wait(&mut self, after: Option<Span>, task: TaskId, env: &mut Env) {
        if let Some(timer) = self.timer.take() {
            env.cx.cancel_timer(timer);
        }
        let token = timer_tokens::reads(task, env.generation);
        self.timer = after.map(|after| env.cx.set_timer(env.lane(task), after, token));
    }

    /// An owner has answered; without a row it refused.
    pub(crate) fn answered(
        &mut self,
        task: TaskId,
        (number, generation): (u32, Generation),
        row: Option<Arc<[Value]>>,
        env: &mut Env,
    ) {
        let mut open = self.batch.iter_mut().flat_map(|batch| &mut batch.questions);
        let outdated = generation < env.generation;
        if outdated && !env.cx.bug(PlantedBug::OldOwnerAnswers) {
            return;
        }
        let awaited = |of: &&mut Question| of.row.is_none() && (of.number == number || outdated);
        let Some(question) = open.find(awaited) else { return };
        let Some(row) = row else {
            return self.wait(Some(PAUSE), task, env);
        };
        let (generation, number, print) =
            (env.generation, question.number, value::fingerprint(&row));
        question.row = Some(row);
        env.cx.observe(Observation::StateRead { task, generation, question: number, row: print });
        if self.next().is_some_and(|next| self.is_ready(next)) {
            self.wait(None, task, env);
        }
    }

    /// The batch is executed now: what it reads.
    pub(crate) fn take(&mut self) -> FoundRows {
        let Some(Expected { questions, needs, .. }) = self.batch.take() else { return Vec::new() };
        needs.iter().map(|need| questions[(*need)?].row.clone()).collect()
    }
}
