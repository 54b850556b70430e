//! The HDFS source: reads files while they grow.

use stormglass_cluster::connector::client::ClientEvent;
use stormglass_cluster::connector::source::{OffsetCommitter, SourceContext, SourceReader};
use stormglass_cluster::message::acking::Offsets;
use stormglass_cluster::message::fetch::Fetch;
use stormglass_cluster::message::files::FileBlocks;

/// Asks the name node for the blocks with the next records, and downloads them from the stores.
/// With acking, the name node keeps the offsets, as Storm's `HdfsSpout` keeps them in lock files.
#[derive(Clone, Copy, Debug)]
pub(super) struct GrowingFileReader;

impl SourceReader for GrowingFileReader {
    fn fetch(&mut self, fetch: Fetch, cx: &mut SourceContext) {
        cx.send(fetch);
    }

    fn on_event(&mut self, event: ClientEvent<'_>, cx: &mut SourceContext) {
        if let ClientEvent::Reply { message, .. } = event
            && let Some(FileBlocks { blocks, records }) = message.body()
        {
            if blocks.iter().all(|(partition, file)| cx.load_stored_file(*partition, file)) {
                cx.deliver(records.clone());
            }
        } else {
            cx.on_event(event);
        }
    }

    fn committer(&mut self) -> Option<&mut dyn OffsetCommitter> {
        Some(self)
    }
}

impl OffsetCommitter for GrowingFileReader {
    fn request(&mut self, request: Offsets, cx: &mut SourceContext) {
        cx.send(request);
    }
}
