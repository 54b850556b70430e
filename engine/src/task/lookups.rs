//! Asynchronous lookups of a bolt in an external service: drives the connector's [`AsyncLookup`].
//! See [`lookup`](stormglass_cluster::connector::lookup).
//!
//! Batches stay in the input queue, where each has a sequence number, until all look-ups of their
//! tuples are answered. A look-up that times out is sent again.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::component::{Bolt, LookupRequest};
use stormglass_api::ids::TaskId;
use stormglass_api::topology::Component;
use stormglass_api::topology::stream::{Stream, TableAccess};
use stormglass_api::tuple::{MessageId, Tuple};
use stormglass_cluster::connector::BoundConnector;
use stormglass_cluster::connector::client::ClientEvent;
use stormglass_cluster::connector::lookup::{
    AsyncLookup, LookupContext, LookupSetup, PendingLookup, SentLookups,
};
use stormglass_cluster::message::Data;
use stormglass_sim::sorted::SortedMap;

use super::inputs::Inputs;
use super::links::Env;
use crate::task::states::foreign::ForeignRows;

/// The look-ups of one bolt task in one generation.
#[derive(Clone, Debug)]
pub(crate) struct TaskLookups {
    task: TaskId,
    client: Box<dyn AsyncLookup>,
    capacity: usize,
    /// Whether batches must be executed in order of arrival even across channels. That is so with
    /// changelog-based recovery, where a task reads all its input from one topic.
    is_one_queue: bool,
    last_id: u32,
    /// Sequence number of the next queued batch to inspect.
    next_batch: u64,
    /// Id of the look-up of each tuple, by sequence number of its queued batch.
    batches: SortedMap<u64, Vec<Option<u32>>>,
    /// Look-ups that wait for capacity.
    unsent: VecDeque<PendingLookup>,
    sent: SentLookups,
    /// Answer of each tuple of the batch that is about to be executed.
    current: ForeignRows,
    is_timer_set: bool,
}

impl TaskLookups {
    /// Returns `None` if the bolt makes no look-ups.
    pub(crate) fn new(task: TaskId, component: &Component, env: &mut Env) -> Option<Box<Self>> {
        let service = component.service.filter(|_| component.table != TableAccess::None)?;
        let cluster = env.cluster;
        let setup = LookupSetup { topology: &cluster.topology, component };
        let connector = cluster.topology.service(service).connector();
        let client = env.call(task, |_| {
            let client = connector.lookup(&setup).expect("the scenario was validated");
            assert!(!client.timeout().is_zero(), "the timeout of look-ups is 0");
            client
        });
        Some(Box::new(TaskLookups {
            task,
            client,
            capacity: component.lookup_capacity as usize,
            is_one_queue: cluster.recovery.commit_interval().is_some(),
            last_id: 0,
            next_batch: 0,
            batches: SortedMap::new(),
            unsent: VecDeque::new(),
            sent: SentLookups::default(),
            current: Vec::new(),
            is_timer_set: false,
        }))
    }

    /// Asks the bolt for the requests of newly queued tuples, and sends as many as fit.
    pub(crate) fn request(&mut self, bolt: &mut dyn Bolt, inputs: &Inputs, env: &mut Env) {
        for (number, data) in inputs.queued_from(self.next_batch) {
            let requests = env.call(self.task, |env| requests(bolt, data, env));
            let ids = requests.into_iter().map(|request| {
                let request = Arc::new(request?);
                self.last_id += 1;
                self.unsent.push_back(PendingLookup { id: self.last_id, request, attempt: 0 });
                Some(self.last_id)
            });
            let ids = ids.collect();
            self.batches.insert(number, ids);
            self.next_batch = number + 1;
        }
        while self.sent.pending.len() < self.capacity
            && let Some(lookup) = self.unsent.pop_front()
        {
            self.send(&lookup, env);
        }
        if !self.is_timer_set
            && let Some(due) = self.sent.pending.values().map(|(_, due)| *due).min()
        {
            self.is_timer_set = true;
            let after = due.since(env.cx.now());
            env.service_client(self.task).set_timer(after, 0);
        }
    }

    fn send(&mut self, lookup: &PendingLookup, env: &mut Env) {
        let due = env.cx.now() + self.client.timeout();
        self.sent.pending.insert(lookup.id, (lookup.clone(), due));
        self.call(env, |client, cx| client.send(lookup, cx));
    }

    fn call(&mut self, env: &mut Env, call: impl FnOnce(&mut dyn AsyncLookup, &mut LookupContext)) {
        env.call(self.task, |env| {
            let client = env.service_client(self.task);
            call(&mut *self.client, &mut LookupContext { client, sent: &mut self.sent });
        });
    }

    /// Handles an event of the client. [`TaskLookups::request`] must follow.
    pub(crate) fn on_event(&mut self, event: ClientEvent<'_>, env: &mut Env) {
        match event {
            ClientEvent::Reply { message, .. } => {
                self.call(env, |client, cx| client.on_reply(message, cx));
            }
            ClientEvent::Disconnected { .. } => {}
            ClientEvent::Timer(_) => {
                self.is_timer_set = false;
                let now = env.cx.now();
                let mut timed_out = self.sent.pending.clone();
                timed_out.retain(|_, (_, deadline)| *deadline <= now);
                for (lookup, _) in timed_out.into_values() {
                    if self.sent.pending.contains_key(&lookup.id) {
                        self.send(&PendingLookup { attempt: lookup.attempt + 1, ..lookup }, env);
                    }
                }
            }
        }
    }

    pub(crate) fn assert_settled(&self, inputs: &Inputs) {
        let (pending, unsent) = (self.sent.pending.len(), self.unsent.len());
        assert_eq!(pending, self.capacity.min(pending + unsent), "look-ups fill their capacity");
        assert!(pending == 0 || self.is_timer_set, "a pending look-up has a timeout");
        assert!(self.batches.len() <= inputs.queued_batches(), "only queued batches have look-ups");
        assert_eq!(
            self.batches.values().flatten().flatten().count(),
            unsent + pending + self.sent.answers.len(),
            "each request of a queued tuple has one look-up or one answer"
        );
    }

    /// Whether a queued batch has all its answers, and may be executed next.
    pub(crate) fn is_ready(&self, number: u64) -> bool {
        let is_answered = |id| self.sent.answers.contains_key(id);
        (!self.is_one_queue || self.batches.keys().next() == Some(&number))
            && self
                .batches
                .get(&number)
                .is_some_and(|ids| ids.iter().rev().flatten().all(is_answered))
    }

    /// Takes the answers of a batch that is about to be executed.
    pub(crate) fn begin_batch(&mut self, number: u64) {
        assert!(self.is_ready(number), "a batch is executed only with all its answers");
        let ids = self.batches.remove(&number).into_iter().flatten();
        self.current = ids.map(|id| self.sent.answers.remove(&id?).flatten()).collect();
    }

    /// Appends each tuple's lookup result to its `reads` rows of other components' state.
    pub(crate) fn append_answers(&mut self, rows: &ForeignRows, reads: usize) -> ForeignRows {
        let answers = core::mem::take(&mut self.current).into_iter().enumerate();
        answers
            .flat_map(|(tuple, answer)| {
                rows[tuple * reads..][..reads].iter().cloned().chain([answer])
            })
            .collect()
    }
}

/// Returns the request of each tuple of a batch.
fn requests(bolt: &mut dyn Bolt, data: &Data, env: &Env) -> Vec<Option<LookupRequest>> {
    let topology = &env.cluster.topology;
    let (emitter, component) = (topology.component_of(data.from), topology.component_of(data.to));
    let id = MessageId { generation: env.generation, number: 0 };
    let requests = data.batch.iter().map(|(head, values)| {
        let is_tuple = emitter.timing.stream != Some(head.stream);
        let input = component.input(emitter.id, head.stream).filter(|_| is_tuple)?;
        let Stream { fields, name: stream, .. } = &emitter.streams[usize::from(head.stream.0)];
        let (source, root) = (emitter.id, head.root);
        let request = bolt.request(&Tuple { values, fields, source, stream, input, root, id })?;
        assert!(
            request.update.is_none() || component.table == TableAccess::Updates,
            "component `{}` changes a row: declare `.table(TableAccess::Updates)`",
            component.name
        );
        Some(request)
    });
    requests.collect()
}
