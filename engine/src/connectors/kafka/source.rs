//! The reader of a topic of the broker.

use alloc::sync::Arc;

use crate::connector::source::{OffsetCommitter, SourceContext, SourceReader};
use crate::message::Message;
use crate::message::acking::Offsets;
use crate::message::fetch::Fetch;

/// Fetches by offset, and commits offsets to the broker.
#[derive(Clone, Copy, Debug)]
pub struct TopicSource;

impl SourceReader for TopicSource {
    fn fetch(&mut self, fetch: Fetch, cx: &mut SourceContext) {
        cx.send_to_broker(Message::Fetch(Arc::new(fetch)));
    }

    fn committer(&mut self) -> Option<&mut dyn OffsetCommitter> {
        Some(self)
    }
}

impl OffsetCommitter for TopicSource {
    fn request(&mut self, request: Offsets, cx: &mut SourceContext) {
        cx.send_to_broker(Message::CommitOffsets(Arc::new(request)));
    }
}
