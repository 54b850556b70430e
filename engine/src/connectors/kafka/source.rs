//! The reader of an input topic.

use stormglass_sim::node::NodeId;

use super::bugs;
use crate::connector::client::ClientEvent;
use crate::connector::source::{OffsetCommitter, SourceContext, SourceReader};
use crate::message::acking::Offsets;
use crate::message::fetch::Fetch;

/// Fetches by offset, and commits offsets. After a lost connection, it tries the next broker.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TopicSource {
    lost_connections: usize,
}

impl TopicSource {
    fn broker(&self, cx: &mut SourceContext) -> NodeId {
        let first = usize::from(cx.host().me().machine.0);
        cx.nodes()[(first + self.lost_connections) % cx.nodes().len()]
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
