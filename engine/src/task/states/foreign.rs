//! Reads of other components' keyed state.
//!
//! When a batch is next, the task queries the owners of all keys that its tuples read, in parallel
//! and in its own generation. The batch stays queued until all owners have replied, and the task
//! executes no other batch meanwhile. Reads of a key are therefore monotonic, and a checkpoint
//! contains either the tuple or its effects. A query that is refused or not answered is retried.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::{ComponentId, Generation, TaskId};
use stormglass_api::state_table::Key;
use stormglass_api::topology::Component;
use stormglass_api::value;
use stormglass_api::value::Value;
use stormglass_cluster::message::query::Query;
use stormglass_cluster::message::{Data, Message};
use stormglass_cluster::observation::Observation;
use stormglass_sim::node::TimerId;
use stormglass_sim::time::Span;

use crate::clients::query::owner_of;
use crate::task::bugs;
use crate::task::links::Env;
use crate::task::timer_tokens::TaskTimer;

/// Time after which an unanswered query is resent.
const REPLY_TIMEOUT: Span = Span::millis(300);
/// Delay before resending a query that was refused because the owner is not ready or is fetching
/// the row.
const REFUSED_RETRY_DELAY: Span = Span::millis(5);

/// Rows that a batch reads, by tuple and then by declared read; `None` where a tuple reads nothing.
pub(crate) type ForeignRows = Vec<Option<Arc<[Value]>>>;

/// Reads of other components' state by one task in one generation.
#[derive(Clone, Debug, Default)]
pub(crate) struct ForeignReads {
    /// Number of queries created so far; wraps around.
    query_count: u16,
    batch: Option<BatchReads>,
    /// Timer for resending queries.
    timer: Option<TimerId>,
}

/// The next batch and its queries.
#[derive(Clone, Debug)]
struct BatchReads {
    /// Sequence number of the batch in the input queue.
    number: u64,
    queries: Vec<RowQuery>,
    /// Index in `queries`, by tuple and then by declared read.
    query_indexes: Vec<Option<usize>>,
}

/// A query for the row of one key.
#[derive(Clone, Debug)]
struct RowQuery {
    /// Task id in the high 16 bits, and the task's query count in the low 16 bits.
    number: u32,
    component: ComponentId,
    key: Key,
    /// The reply, once received.
    row: Option<Arc<[Value]>>,
}

/// Returns the task that sent the query with this number.
pub(crate) fn querying_task(number: u32) -> TaskId {
    TaskId((number >> 16) as u16)
}

impl ForeignReads {
    /// Returns the sequence number of the batch whose rows are being read.
    pub(crate) fn current_batch(&self) -> Option<u64> {
        self.batch.as_ref().map(|batch| batch.number)
    }

    /// Whether all rows that a batch reads have arrived.
    pub(crate) fn is_ready(&self, number: u64) -> bool {
        let batch = self.batch.as_ref().filter(|batch| batch.number == number);
        batch.is_some_and(|batch| batch.queries.iter().all(|query| query.row.is_some()))
    }

    pub(crate) fn assert_settled(&self) {
        let is_waiting = self.current_batch().is_some_and(|number| !self.is_ready(number));
        assert_eq!(self.timer.is_some(), is_waiting, "exactly the unanswered reads have a timeout");
    }

    /// Starts the queries for the next batch.
    pub(crate) fn begin_batch(
        &mut self,
        number: u64,
        data: &Data,
        task: TaskId,
        component: &Component,
        env: &mut Env,
    ) {
        let emitter = env.component(data.from).id;
        let (mut queries, mut query_indexes): (Vec<RowQuery>, _) = (Vec::new(), Vec::new());
        for (head, values) in data.batch.iter() {
            let input = component.input(emitter, head.stream);
            for read in &component.reads {
                let fields = input.map_or(&[][..], |input| &read.keys[input]);
                let key: Key = fields.iter().map(|at| values[usize::from(*at)].clone()).collect();
                if key.is_empty() {
                    query_indexes.push(None);
                    continue;
                }
                let component = read.component;
                let same = |query: &RowQuery| query.component == component && query.key == key;
                let existing = queries.iter().position(same);
                query_indexes.push(existing.or(Some(queries.len())));
                if existing.is_none() {
                    self.query_count = self.query_count.wrapping_add(1);
                    let number = u32::from(task.0) << 16 | u32::from(self.query_count);
                    queries.push(RowQuery { number, component, key, row: None });
                }
            }
        }
        self.batch = Some(BatchReads { number, queries, query_indexes });
        self.send_queries(task, env);
    }

    /// Sends the unanswered queries, and sets the retry timer.
    pub(crate) fn send_queries(&mut self, task: TaskId, env: &mut Env) {
        let queries = self.batch.iter().flat_map(|batch| &batch.queries);
        let mut has_sent = false;
        for RowQuery { number, component, key, .. } in queries.filter(|query| query.row.is_none()) {
            let (number, generation, key) = (*number, env.generation, key.clone());
            let owner = owner_of(&env.cluster.topology, *component, &key);
            let query = Query { number, task: owner, generation, key };
            env.cx.send(env.assignment.worker_of(owner), Message::Query(Arc::new(query)));
            has_sent = true;
        }
        self.reset_timer(has_sent.then_some(REPLY_TIMEOUT), task, env);
    }

    fn reset_timer(&mut self, after: Option<Span>, task: TaskId, env: &mut Env) {
        if let Some(timer) = self.timer.take() {
            env.cx.cancel_timer(timer);
        }
        self.timer = after.map(|after| env.set_timer(task, after, TaskTimer::Reads));
    }

    /// Handles an owner's reply. A reply without a row is a refusal.
    pub(crate) fn on_reply(
        &mut self,
        task: TaskId,
        number: u32,
        generation: Generation,
        row: Option<Arc<[Value]>>,
        env: &mut Env,
    ) {
        let mut queries = self.batch.iter_mut().flat_map(|batch| &mut batch.queries);
        let outdated = generation < env.generation;
        if outdated && !env.cx.bug(bugs::OLD_OWNER_ANSWERS) {
            return;
        }
        let awaited =
            |query: &&mut RowQuery| query.row.is_none() && (query.number == number || outdated);
        let Some(query) = queries.find(awaited) else { return };
        let Some(row) = row else {
            return self.reset_timer(Some(REFUSED_RETRY_DELAY), task, env);
        };
        let row = value::fingerprint(query.row.insert(row));
        let (generation, question) = (env.generation, query.number);
        env.cx.observe(Observation::StateRead { task, generation, question, row });
        if self.current_batch().is_some_and(|next| self.is_ready(next)) {
            self.reset_timer(None, task, env);
        }
    }

    /// Takes the rows of the batch that is about to be executed.
    pub(crate) fn take(&mut self) -> ForeignRows {
        let Some(BatchReads { queries, query_indexes, .. }) = self.batch.take() else {
            return Vec::new();
        };
        assert!(
            queries.iter().all(|query| query.row.is_some()),
            "a batch is executed only with all rows that it reads"
        );
        query_indexes.iter().map(|index| queries[(*index)?].row.clone()).collect()
    }
}
