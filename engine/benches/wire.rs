//! What messages between workers cost.
//!
//!     cargo bench -p stormglass-engine --bench wire --profile campaign
//!
//! A batch of 250 tuples, each with a word and a number, becomes a frame and a batch again. CPU
//! time of this thread per tuple, the best of several measurements; where the system does not tell
//! it, wall time.

#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::disallowed_macros,
    reason = "a benchmark reads the machine's clock and prints"
)]

use std::hint::black_box;
use std::sync::Arc;
use std::time::{Duration, Instant as Clock};

use stormglass_engine::api::tuple::{Head, OpenBatch};
use stormglass_engine::api::value::Value;
use stormglass_engine::message::{Data, Message};
use stormglass_engine::model::ids::{Child, Generation, Partition, Root, StreamId, TaskId, Tree};
use stormglass_engine::wire::frame::{self, Number};
use stormglass_engine::wire::settings::{Compression, WireProtocol, WireSettings};
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::node::{Lane, NodeId};
use stormglass_sim::time::Instant;

mod clock;

use clock::cpu;

const TUPLES: u32 = 250;
/// Measurements of which the best is taken.
const TIMES: u32 = 7;
/// Minimum duration of a measurement: much longer than the clock's step.
const LONG_ENOUGH: Duration = Duration::from_millis(100);

/// Nanoseconds per tuple.
fn nanos(mut once: impl FnMut()) -> f64 {
    let start = Clock::now();
    let measured = (0..TIMES).map(|_| {
        let (began, mut batches) = (cpu(start), 0);
        loop {
            (0..100).for_each(|_| once());
            batches += 100;
            let taken = cpu(start) - began;
            if taken >= LONG_ENOUGH {
                return taken.as_secs_f64() * 1e9 / f64::from(batches * TUPLES);
            }
        }
    });
    measured.fold(f64::MAX, f64::min)
}

fn message() -> Message {
    let mut draw = RandomStream::new(1, &[]);
    let mut batch = OpenBatch::default();
    for offset in 0..TUPLES.into() {
        let word = draw.below(300);
        let head = Head {
            root: Root::new(Partition(1), 10_000 + offset),
            child: Child::ROOT.step(0),
            hash: (word as i32).wrapping_mul(-1_640_531_527),
            stream: StreamId(0),
            arity: 2,
            tree: Tree::NONE,
        };
        batch.push(head, &[Value::from(&*format!("word-{word}")), Value::Int(word as i64)]);
    }
    Message::Data(Arc::new(Data {
        generation: Generation(3),
        from: TaskId(1),
        to: TaskId(5),
        batch: batch.close(true),
        barrier: None,
        credits: Vec::new(),
        lane: Lane(5),
    }))
}

fn main() {
    let (message, from, key) = (message(), NodeId::new(1, 1), [7; 32]);
    let thrift = |protocol| WireSettings { thrift: Some(protocol), ..WireSettings::default() };
    let compact = thrift(WireProtocol::Compact);
    let all = [
        ("compact", compact),
        ("binary", thrift(WireProtocol::Binary)),
        ("compact, lz4", WireSettings { compression: Compression::Lz4, ..compact }),
        ("compact, zstd", WireSettings { compression: Compression::Zstd, ..compact }),
        ("compact, encrypted", WireSettings { encryption: true, ..compact }),
    ];
    println!(
        "{:<20} {:>11} {:>11} {:>11} {:>11}",
        "ns per tuple", "write", "read", "both", "bytes"
    );
    for (name, settings) in all {
        let write = || {
            let number = Number { life: 1, count: 1 };
            frame::write(&message, Instant(1_000_000_000), &settings, &key, (from, number)).0
        };
        let frame = write();
        let written = nanos(|| {
            black_box(write());
        });
        let read = nanos(|| {
            black_box(frame::read(&frame, &settings, &key, from)).expect("it is sound");
        });
        let bytes = frame.len() as f64 / f64::from(TUPLES);
        println!("{name:<20} {written:>11.1} {read:>11.1} {:>11.1} {bytes:>11.1}", written + read);
    }
}
