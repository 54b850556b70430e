use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use stormglass_api::codec::Decode;
use stormglass_api::ids::{CheckpointId, Child, Generation, Root, StreamId, TaskId, Tree};
use stormglass_api::tuple::{Head, OpenBatch};
use stormglass_api::value::Value;
use stormglass_cluster::cluster::wire::{Compression, WireFault, WireProtocol, WireSettings};
use stormglass_cluster::message::acking::{Ack, Acks};
use stormglass_cluster::message::{Credit, Data, Message};
use stormglass_cluster::model::checkpoint::{Barrier, BarrierAlignment, CheckpointKind};
use stormglass_sim::node::{Lane, NodeId};
use stormglass_sim::time::Instant;

use super::frame::{self, FrameId};

const FROM: NodeId = NodeId::new(3, 1);
const KEY: [u8; 32] = [9; 32];
const NUMBER: FrameId = FrameId { incarnation: 2, count: 77 };

fn all_settings() -> Vec<WireSettings> {
    let mut all = Vec::new();
    for protocol in WireProtocol::ALL {
        for compression in Compression::ALL {
            for encryption in [false, true] {
                let (thrift, compression) = (Some(*protocol), *compression);
                all.push(WireSettings { thrift, compression, encryption });
            }
        }
    }
    all
}

/// Builds a batch with every kind of value, for a bolt or a sink.
fn data(to_bolt: bool) -> Data {
    let list = Value::List(Arc::new(vec![Value::Null, Value::from("x"), Value::Int(-1)]));
    let rows: [&[Value]; 5] = [
        &[Value::from("word"), Value::Int(i64::MIN)],
        &[Value::Bool(true), Value::Bool(false), Value::Null],
        &[Value::Float(-0.5), Value::Bytes(Arc::from([0_u8, 255].as_slice()))],
        &[list, Value::from("a string that is too long to be kept in its place")],
        &[],
    ];
    let mut batch = OpenBatch::default();
    for (at, values) in (0..).zip(rows.iter().cycle().take(40)) {
        let head = Head {
            root: Root(u64::MAX - at),
            child: Child((at as u32).wrapping_mul(0x9e37_79b1)),
            hash: -(at as i32),
            stream: StreamId(at as u16 % 3),
            arity: values.len() as u16,
            tree: Tree(at as u32 % 2 * u32::MAX),
        };
        batch.push(head, values);
    }
    let (checkpoint, kind) = (CheckpointId(4), CheckpointKind::Savepoint);
    let credit = Credit { generation: Generation(9), from: TaskId(1), to: TaskId(2), tuples: 300 };
    Data {
        generation: Generation(9),
        from: TaskId(1),
        to: TaskId(u16::MAX),
        batch: batch.close(to_bolt),
        barrier: Some(Barrier {
            checkpoint,
            kind,
            base: None,
            alignment: BarrierAlignment::Unaligned,
        }),
        credits: vec![credit; 2],
        lane: Lane(7),
    }
}

fn encode_frame(message: &Message, settings: &WireSettings) -> Vec<u8> {
    frame::write(message, Instant(1_234_567), settings, &KEY, FROM, NUMBER).0
}

#[test]
fn what_is_written_is_read() {
    for settings in all_settings() {
        let read = |message: &Message| {
            let frame = encode_frame(message, &settings);
            let (number, message, _) = frame::read(&frame, &settings, &KEY, FROM).unwrap();
            assert_eq!(number, NUMBER);
            message
        };
        for data in [data(true), data(false)] {
            let Message::Data(decoded) = read(&Message::Data(Arc::new(data.clone()))) else {
                panic!("it was data")
            };
            assert_eq!(*decoded, data, "{settings:?}");
            assert_eq!(decoded.batch.fingerprint(), data.batch.fingerprint());
            assert_eq!(decoded.batch.size(), data.batch.size());
        }
        let credits: Arc<[Credit]> = data(true).credits.into();
        let Message::Credit(decoded) = read(&Message::Credit(credits.clone())) else {
            panic!("it was credit")
        };
        assert_eq!(decoded, credits);
        let ack = Ack { root: Root(5), tree: Tree(6), edges: None };
        let (generation, to, lane) = (Generation(1), TaskId(2), Lane(2));
        let acks = Acks { generation, to, lane, acks: vec![ack; 3] };
        let bytes = acks.encode();
        let Message::Acks(decoded) = read(&Message::Acks(Arc::new(acks))) else {
            panic!("it was acks")
        };
        assert_eq!(decoded.encode(), bytes);
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_corrupt_messages_are_refused() {
    for settings in all_settings() {
        let frame = encode_frame(&Message::Data(Arc::new(data(true))), &settings);
        let fault = |frame: &[u8]| frame::read(frame, &settings, &KEY, FROM).err();
        for bit in (0..8 * frame.len()).step_by(5) {
            let mut flipped = frame.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            let expected = match bit / 8 {
                0..4 => WireFault::Truncated,
                4 => WireFault::Version,
                _ => WireFault::Corrupt,
            };
            assert_eq!(fault(&flipped), Some(expected), "bit {bit}, {settings:?}");
        }
        for end in 0..frame.len() {
            assert_eq!(fault(&frame[..end]), Some(WireFault::Truncated));
        }
        let other = frame::read(&frame, &settings, &KEY, NodeId::new(4, 1)).err();
        assert_eq!(other, settings.encryption.then_some(WireFault::Corrupt), "of another sender");
    }
}

#[test]
fn only_a_frame_without_encryption_shows_its_text() {
    let (to_bolt, text) = (true, b"too long to be kept");
    let message = Message::Data(Arc::new(data(to_bolt)));
    for settings in all_settings() {
        let settings = WireSettings { compression: Compression::None, ..settings };
        let frame = encode_frame(&message, &settings);
        assert_eq!(frame.windows(text.len()).any(|bytes| bytes == text), !settings.encryption);
    }
}
