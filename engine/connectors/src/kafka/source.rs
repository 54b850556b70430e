//! The Kafka source readers: one for input topics, and one for a topic that [another
//! job](super::joined) writes.

use alloc::boxed::Box;
use alloc::vec::Vec;

use stormglass_api::codec::Encode;
use stormglass_api::ids::TaskId;
use stormglass_cluster::connector::client::ClientEvent;
use stormglass_cluster::connector::source::{OffsetCommitter, SourceContext, SourceReader};
use stormglass_cluster::message::acking::Offsets;
use stormglass_cluster::message::fetch::Fetch;
use stormglass_cluster::message::service::MessageBody;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Span;

use super::bugs;

/// Fetches by offset, and commits offsets. After a lost connection, it tries the next broker.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TopicSource {
    lost_connections: usize,
}

impl TopicSource {
    fn broker(&self, cx: &mut SourceContext) -> NodeId {
        // Begin at the broker that at first leads the task's first partition.
        let task = cx.id().task;
        let first = usize::from(task.0 - cx.cluster().topology.component_of(task).first_task.0);
        cx.choose_node(cx.nodes(), first, self.lost_connections)
    }
}

impl SourceReader for TopicSource {
    fn fetch(&mut self, fetch: Fetch, cx: &mut SourceContext) {
        let broker = self.broker(cx);
        cx.send_to(broker, fetch);
    }

    fn on_event(&mut self, event: ClientEvent<'_>, cx: &mut SourceContext) {
        if let ClientEvent::Disconnected { .. } = event {
            self.lost_connections += 1;
            if cx.host().bug(bugs::FETCH_AWAITED_FOREVER) {
                return;
            }
        }
        cx.on_event(event);
    }

    fn committer(&mut self) -> Option<&mut dyn OffsetCommitter> {
        Some(self)
    }
}

impl OffsetCommitter for TopicSource {
    fn request(&mut self, request: Offsets, cx: &mut SourceContext) {
        let broker = self.broker(cx);
        cx.send_to(broker, request);
    }
}

/// A fetch from a task of another job.
#[derive(Debug, Encode)]
pub(super) struct JoinedFetch {
    pub(super) fetch: Fetch,
    pub(super) max_wait: Span,
}

impl MessageBody for JoinedFetch {
    fn size(&self) -> u64 {
        MessageBody::size(&self.fetch)
    }
}

/// Fetches from the brokers of another job. After a lost connection, it tries the next one.
#[derive(Clone, Debug)]
pub(crate) struct JoinedSource {
    brokers: Vec<NodeId>,
    first: usize,
    lost_connections: usize,
    /// The reader of the spout's own service, which keeps the offsets.
    own: Box<dyn SourceReader>,
}

impl JoinedSource {
    pub(crate) fn new(brokers: &[NodeId], task: TaskId, own: Box<dyn SourceReader>) -> Self {
        JoinedSource { brokers: brokers.to_vec(), first: task.0.into(), lost_connections: 0, own }
    }
}

impl SourceReader for JoinedSource {
    fn fetch(&mut self, fetch: Fetch, cx: &mut SourceContext) {
        let max_wait = cx.cluster().recovery.fetch_wait();
        let broker = cx.choose_node(&self.brokers, self.first, self.lost_connections);
        cx.send_to(broker, JoinedFetch { fetch, max_wait });
    }

    fn on_event(&mut self, event: ClientEvent<'_>, cx: &mut SourceContext) {
        match event {
            ClientEvent::Disconnected { from } if self.brokers.contains(&from) => {
                self.lost_connections += 1;
                cx.retry();
            }
            ClientEvent::Reply { from, .. } if self.brokers.contains(&from) => cx.on_event(event),
            _ => self.own.on_event(event, cx),
        }
    }

    fn committer(&mut self) -> Option<&mut dyn OffsetCommitter> {
        self.own.committer()
    }
}
