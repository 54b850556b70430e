//! The Cassandra client driver, shared by the sink and by lookups.
//!
//! A request goes to one node, which contacts the others. After a timeout it is resent to the next
//! node with the same timestamp. The outcome of the first attempt is unknown, so a request may take
//! effect twice.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::ComponentId;
use stormglass_api::value::Value;
use stormglass_cluster::cluster::deployments::{deployment_of, storage_owner};
use stormglass_cluster::connector::client::ServiceClient;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::table::TableEvent;
use stormglass_sim::hash::fingerprint;
use stormglass_sim::node::NodeId;

use super::message::TableCall;
use super::model::cell::StoredCell;
use super::model::rows::{LatestRows, RowKey};

/// Sends a request after `attempt` earlier ones. Nodes in the worker's zone come first.
pub(super) fn send(call: TableCall, attempt: u32, cx: &mut ServiceClient) {
    let (cluster, worker) = (cx.cluster(), cx.host().me());
    let is_near = |node: &NodeId| cluster.zone_of(*node) == cluster.zone_of(worker);
    let (mut near, far): (Vec<_>, Vec<_>) = cx.nodes().iter().copied().partition(is_near);
    // Start at a node that depends on the worker's machine, to spread the load.
    let first = usize::from(worker.machine.0) % near.len().max(1);
    near.rotate_left(first);
    near.extend(far);
    cx.send_datagram(near[attempt as usize % near.len()], call);
}

/// Timestamps from the worker's wall clock, in microseconds. They increase even if the clock is set
/// back.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ClockTimestamps(i64);

impl ClockTimestamps {
    pub(super) fn next(&mut self, cx: &mut ServiceClient) -> i64 {
        self.0 = (self.0 + 1).max((cx.host().wall_clock().nanos() / 1_000) as i64);
        self.0
    }
}

/// Returns the worker's wall clock in seconds.
pub(super) fn second(cx: &mut ServiceClient) -> i64 {
    (cx.host().wall_clock().nanos() / 1_000_000_000) as i64
}

pub(super) fn encode(values: &[Value]) -> Arc<[u8]> {
    let mut bytes = Vec::new();
    values.iter().for_each(|value| value.encode(&mut bytes));
    Arc::from(bytes)
}

pub(super) fn decode(mut bytes: &[u8]) -> Vec<Value> {
    core::iter::from_fn(|| Value::decode(&mut bytes)).collect()
}

/// Returns the fingerprint of a value; 0 for a tombstone.
pub(super) fn cell_fingerprint(cell: &StoredCell) -> u64 {
    cell.value.as_deref().map_or(0, fingerprint)
}

/// Returns the id under which the nodes store a component's table.
pub(super) fn table_of(component: ComponentId, cx: &ServiceClient) -> ComponentId {
    cx.cluster().deployments.storage_id(deployment_of(cx.id().generation), component)
}

/// Reports an event, with the table id replaced by the component's id.
pub(super) fn observe(mut event: TableEvent, cx: &mut ServiceClient) {
    if let TableEvent::Written { table, .. }
    | TableEvent::Acknowledged { table, .. }
    | TableEvent::Asked { table, .. }
    | TableEvent::Found { table, .. }
    | TableEvent::IncrementSent { table, .. }
    | TableEvent::IncrementAcknowledged { table, .. }
    | TableEvent::CounterAsked { table, .. }
    | TableEvent::CounterRead { table, .. }
    | TableEvent::ConditionalWrite { table, .. }
    | TableEvent::ConditionalAnswer { table, .. } = &mut event
    {
        let topologies_so_far =
            cx.cluster().deployments.topologies().take(deployment_of(cx.id().generation) + 1);
        *table =
            storage_owner(topologies_so_far, *table).expect("a task uses the tables of its job");
    }
    cx.host().observe(Observation::Table(event));
}

/// Reports the start of writes to the checkers.
pub(super) fn observe_written(rows: &LatestRows, cx: &mut ServiceClient) {
    for (stored, cell) in rows.iter() {
        let (RowKey { table, key }, timestamp) = (stored.row, cell.written.timestamp);
        let (task, print) = (cx.id().task, cell_fingerprint(cell));
        observe(TableEvent::Written { task, table, key, timestamp, print }, cx);
    }
}

/// Reports acknowledged writes to the checkers.
pub(super) fn observe_acknowledged(rows: &LatestRows, cx: &mut ServiceClient) {
    for (stored, cell) in rows.iter() {
        let (RowKey { table, key }, timestamp) = (stored.row, cell.written.timestamp);
        observe(TableEvent::Acknowledged { table, key, timestamp }, cx);
    }
}
