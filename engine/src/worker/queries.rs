//! Queryable state: a worker answers external queries for the keys that its tasks own in its
//! generation.
//!
//! Queries run on the main thread between executions, so they see all changes of a tuple or none. A
//! worker cannot know whether it is still the owner; the client checks that with the coordinators.
//! A row that is only in the stores is fetched, and kept in memory until the client retries.

use alloc::sync::Arc;

use stormglass_api::grouping::java;
use stormglass_api::value;
use stormglass_api::value::Value;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::Message;
use stormglass_cluster::message::query::Query;
use stormglass_cluster::observation::{Observation, OperationId};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Span;

use super::{MAIN, Worker, spend_on_message};

const QUERY_CPU: Span = Span::micros(5);

impl Worker {
    pub(crate) fn on_query(&mut self, client: NodeId, query: &Query, cx: &mut Cx) {
        spend_on_message(MAIN, QUERY_CPU, cx);
        let generation = self.generation();
        let row = self.row_of(query);
        if row.is_none() {
            self.with_task(query.task, query.generation, cx, |task, env| {
                task.runtime.fetch_row(&query.key, client, env);
                Ok(())
            });
        }
        if let Some(row) = &row {
            let operation = OperationId { client, number: query.number };
            let (hash, key) = (java::deep_hash_code(query.key.iter()), &query.key);
            if let Some((region_index, task_position)) =
                self.task_index(query.task, query.generation)
            {
                self.regions[region_index].tasks[task_position]
                    .runtime
                    .release_row(hash, key, client);
            }
            cx.observe(Observation::Queried {
                operation,
                task: query.task,
                generation,
                hash,
                key: value::fingerprint(key),
                row: value::fingerprint(row),
            });
        }
        cx.send(client, Message::QueryReply { number: query.number, generation, row });
    }

    /// Returns the row, if this worker runs the task in the requested generation.
    fn row_of(&self, query: &Query) -> Option<Arc<[Value]>> {
        let (region_index, task_position) = self.task_index(query.task, query.generation)?;
        let region = Some(&self.regions[region_index]).filter(|region| {
            region.is_running && region.assignment.generation == query.generation
        })?;
        let hash = java::deep_hash_code(query.key.iter());
        region.tasks[task_position].runtime.row(hash, &query.key).map(Arc::from)
    }
}
