//! The oracle for changelog recovery: re-executes the user's spouts and bolts in the order in which
//! tasks consumed their inputs. Tuples are identified by their id at the receiving component, so
//! routing to tasks is ignored.
//!
//! An id is a *root*, the input record from which the tuple descends, and a *child*, which
//! distinguishes the descendants of one root. An *outlet* connects a stream to one subscriber, and
//! a *feed* is one input of a task. `answers` are the recorded nondeterministic values of an
//! execution.

use std::collections::VecDeque;
use std::sync::Arc;

use smallvec::SmallVec;
use stormglass_api::component::Record;
use stormglass_api::ids::{Child, Root, TaskId};
use stormglass_api::time::BEGINNING;
use stormglass_api::topology::Component;
use stormglass_api::value::Value;
use stormglass_verdict::finding::TupleId;

use crate::dataflow::{Dataflow, hash_fields};
use crate::executor::ComponentState;
use crate::user_code::{RecordedHost, TaskInput, UserCode};

/// User code with its state and its unconsumed output tuples.
#[derive(Clone, Debug)]
pub struct ChangelogOracle {
    dataflow: Arc<Dataflow>,
    /// By task.
    code: Vec<UserCode>,
    states: Vec<ComponentState>,
    /// By receiving component, then partition: tuples that are not consumed yet.
    sent: Vec<Vec<PendingTuples>>,
    /// Whether results cannot be predicted, because they depend on time, randomness or custom
    /// groupings, or because user code failed.
    pub is_disabled: bool,
}

/// Unconsumed tuples of one partition, by record offset starting at `first`.
#[derive(Clone, Debug, Default)]
struct PendingTuples {
    first: u64,
    records: VecDeque<SmallVec<EmittedTuple, 1>>,
}

#[derive(Clone, Debug)]
struct EmittedTuple {
    child: Child,
    /// Position of the receiver's subscription.
    input: u16,
    values: Arc<[Value]>,
}

impl PendingTuples {
    fn add(&mut self, offset: u64, tuple: EmittedTuple) {
        if self.records.is_empty() {
            self.first = offset;
        }
        while offset < self.first {
            self.records.push_front(SmallVec::new());
            self.first -= 1;
        }
        let index = (offset - self.first) as usize;
        if index >= self.records.len() {
            self.records.resize(index + 1, SmallVec::new());
        }
        self.records[index].push(tuple);
    }
}

/// The input of one execution.
#[derive(Clone, Copy)]
enum ExecutionInput<'a> {
    Record(&'a Record),
    Tuple(&'a TaskInput<'a>, &'a [Value]),
}

impl ChangelogOracle {
    /// Creates an oracle with empty state, for an input with this many partitions.
    pub fn new(dataflow: &Arc<Dataflow>, partitions: usize) -> Self {
        let topology = &dataflow.topology;
        let components = topology.components();
        let mut code = vec![UserCode::Sink];
        for component in components {
            code.extend(component.tasks().map(|task| UserCode::new(component, task)));
        }
        let uses_time = |c: &Component| {
            c.timing.source.is_some()
                || c.timing.watermark_slot.is_some()
                || c.timing.timer_slot.is_some()
        };
        ChangelogOracle {
            code,
            states: ComponentState::all(topology),
            sent: vec![vec![PendingTuples::default(); partitions]; components.len()],
            // Its copies of the bolts keep their fields through a restart.
            is_disabled: components.iter().any(|c| uses_time(c) || c.is_best_effort),
            dataflow: Arc::clone(dataflow),
        }
    }

    /// Runs the spout on a record that a source task has committed.
    pub fn run_spout(&mut self, task: TaskId, root: Root, record: &Record) {
        self.execute(
            task,
            TupleId { root, child: Child::ROOT },
            ExecutionInput::Record(record),
            &[],
        );
    }

    /// Runs a bolt on the tuples that a task has committed. Each comes with the nondeterministic
    /// values that were recorded for it. Returns the first tuple that was never sent.
    pub fn run_bolt(
        &mut self,
        task: TaskId,
        tuples: impl Iterator<Item = (TupleId, VecDeque<u64>)>,
    ) -> Option<TupleId> {
        let dataflow = Arc::clone(&self.dataflow);
        let component = dataflow.topology.component_of(task);
        let feeds = TaskInput::all(&dataflow.topology, component);
        let mut never_sent = None;
        for (tuple, answers) in tuples {
            let Some(EmittedTuple { input, values, .. }) = self.take(component, tuple) else {
                never_sent = never_sent.or((!self.is_disabled).then_some(tuple));
                continue;
            };
            self.execute(
                task,
                tuple,
                ExecutionInput::Tuple(&feeds[usize::from(input)], &values),
                &Vec::from(answers),
            );
        }
        never_sent
    }

    /// Executes an input. Numbers the emitted tuples in order, and queues them for subscribers.
    fn execute(&mut self, task: TaskId, id: TupleId, input: ExecutionInput<'_>, answers: &[u64]) {
        let component = self.dataflow.topology.component_of(task);
        let routing = &self.dataflow.routing[usize::from(component.id.0)];
        let mut number = 0;
        let send = |stream: Option<u16>, direct: Option<TaskId>, values: &[Value]| {
            let Some(stream) = stream else { return };
            for outlet in routing.outlets.iter().filter(|outlet| outlet.stream == stream) {
                let pending =
                    &mut self.sent[usize::from(outlet.to)][usize::from(id.root.partition().0)];
                let copies = outlet.copies(direct);
                self.is_disabled |= copies.is_none();
                for copy in 0..copies.unwrap_or(0) {
                    let child = outlet.child_at(id.child.step(number), copy);
                    let tuple = EmittedTuple { child, input: outlet.input, values: values.into() };
                    pending.add(id.root.offset(), tuple);
                }
            }
            number += 1;
        };
        let nondet_values = Some(answers);
        let mut out =
            RecordedHost { component, routing, task, watermark: BEGINNING, nondet_values, send };
        let state = &mut self.states[usize::from(component.id.0)];
        let outcome = match (&mut self.code[usize::from(task.0)], input) {
            (UserCode::Spout(spout), ExecutionInput::Record(record)) => {
                spout.next(record, &mut state.read(id.root, &mut out))
            }
            (UserCode::Bolt(bolt), ExecutionInput::Tuple(feed, values)) => {
                let (tuple, hash) =
                    (feed.tuple(id.root, values), hash_fields(values, feed.key_fields));
                let mut task = state.task(task.0 - component.first_task.0, bolt.as_mut());
                task.on_tuple(feed, hash, values, &mut out, |bolt, cx, _| bolt.execute(&tuple, cx))
            }
            _ => Ok(()),
        };
        self.is_disabled |= outcome.is_err() || out.nondet_values.is_none();
    }

    /// Consumes a tuple at a sink and returns its values; `None` if it was never sent.
    pub fn publish(&mut self, sink: &Component, tuple: TupleId) -> Option<Arc<[Value]>> {
        Some(self.take(sink, tuple)?.values)
    }

    /// Removes and returns a tuple that was sent to `receiver`; `None` if there is none.
    fn take(
        &mut self,
        receiver: &Component,
        TupleId { root, child }: TupleId,
    ) -> Option<EmittedTuple> {
        let sent = &mut self.sent[usize::from(receiver.id.0)];
        let pending = sent.get_mut(usize::from(root.partition().0))?;
        let at = root.offset().checked_sub(pending.first)? as usize;
        let tuples = pending.records.get_mut(at)?;
        let at = tuples.iter().position(|sent| sent.child == child)?;
        let taken = tuples.swap_remove(at);
        while pending.records.front().is_some_and(SmallVec::is_empty) {
            pending.records.pop_front();
            pending.first += 1;
        }
        Some(taken)
    }
}
