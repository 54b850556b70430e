//! The interface for components whose code runs outside of the simulation, such as in a child
//! process. They declare [`Declarer::external`](crate::api::stream::Declarer::external).

use alloc::vec::Vec;
use core::any::Any;

use crate::api::component::BoltContext;
use crate::api::topology::Topology;
use crate::api::tuple::MessageId;
use crate::api::value::Value;
use crate::model::ids::{Root, TaskId};

/// A task of a cluster, see [`Collector::host`](crate::api::component::Collector::host).
pub trait TaskHost: BoltContext {
    fn topology(&self) -> &Topology;
    /// The task that has emitted the current tuple; this task if the input is no tuple.
    fn sender(&self) -> TaskId;
    /// The record at the root of the current input.
    fn root(&self) -> Root;
    /// The current tuple or record, as an anchor.
    fn current(&self) -> MessageId;
    /// Applies the groupings of a stream to a tuple, without emitting it.
    fn choose_tasks(&mut self, stream: &str, values: &[Value]) -> Vec<TaskId>;
    /// Emits a tuple to those of the tasks that subscribe to the stream.
    fn emit_to_tasks(
        &mut self,
        tasks: Vec<TaskId>,
        anchors: &[MessageId],
        stream: &str,
        values: &[Value],
    );
    /// Passes a report to the observer of the run. It has no effect on the run.
    fn report(&mut self, report: &dyn Any);
}
