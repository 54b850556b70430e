//! Tests that byte streams preserve order, and split and coalesce writes as TCP does.

use std::collections::BTreeMap;

use stormglass_harness::prelude::*;

/// Bytes per write. Each stream has four writes, whose bytes count from 0.
const FRAME: u8 = 10;

struct Writer(NodeId);
impl Handler<()> for Writer {
    fn on_timer(&mut self, _: u64, host: &mut Host<()>) {
        let stream = host.connect(self.0);
        Vec::from_iter(0..4 * FRAME)
            .chunks(FRAME.into())
            .for_each(|frame| host.write(stream, frame).unwrap());
        host.close(stream);
        host.set_timer(Span::millis(100), 0);
    }
}

struct Reader(BTreeMap<ConnId, Vec<u8>>);
impl Handler<()> for Reader {
    fn on_stream(&mut self, stream: ConnId, event: StreamEvent, host: &mut Host<()>) {
        let read = self.0.entry(stream).or_default();
        if let StreamEvent::Data(bytes) = &event {
            host.sometimes("split", bytes.len() < FRAME.into());
            host.sometimes("joined", bytes.len() > FRAME.into());
            read.extend(bytes);
        }
        host.always("in-order", read.iter().copied().eq(0..read.len() as u8));
        if event == StreamEvent::Closed(CloseReason::Closed) {
            host.always("complete", read.len() == usize::from(4 * FRAME));
            host.complete("stream");
        }
    }
}

#[test]
fn all_bytes_arrive_in_any_pieces_before_the_close() {
    let describe = |system: &mut System<()>| {
        let reader = system.server("reader", |_| Reader(BTreeMap::new()));
        system.server("writer", move |host| {
            host.set_timer(Span::ZERO, 0);
            Writer(reader)
        });
        ["split", "joined"].into_iter().for_each(|name| system.sometimes(name));
    };
    Harness::new("streams", describe).assert_passes(0..200);
}
