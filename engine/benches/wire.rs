//! Benchmark of encoding and decoding messages between workers.
//!
//!     cargo bench -p stormglass-engine --bench wire
//!
//! A batch of 250 tuples, each with a word and a number, is encoded as a frame and decoded again.
//! Reports the best of several measurements, in CPU time of this thread per tuple (wall time if
//! that is unavailable).

#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::disallowed_macros,
    reason = "a benchmark reads the machine's clock and prints"
)]

use std::hint::black_box;
use std::sync::Arc;
use std::time::{Duration, Instant as Clock};

use stormglass_api::ids::{Child, Generation, Partition, Root, StreamId, TaskId, Tree};
use stormglass_api::tuple::{Head, OpenBatch};
use stormglass_api::value::Value;
use stormglass_cluster::cluster::wire::{Compression, WireProtocol, WireSettings};
use stormglass_cluster::message::{Data, Message};
use stormglass_engine::wire::frame::{self, FrameId};
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::node::{Lane, NodeId};
use stormglass_sim::time::Instant;

mod clock;

use clock::cpu_time;

const TUPLES: u32 = 250;
/// Number of measurements. The best one is reported.
const SAMPLES: u32 = 7;
/// Minimum duration of a measurement, far above the clock's resolution.
const MIN_DURATION: Duration = Duration::from_millis(100);

fn nanos_per_tuple(mut operation: impl FnMut()) -> f64 {
    let start = Clock::now();
    let measured = (0..SAMPLES).map(|_| {
        let (began, mut batches) = (cpu_time(start), 0);
        loop {
            (0..100).for_each(|_| operation());
            batches += 100;
            let elapsed = cpu_time(start) - began;
            if elapsed >= MIN_DURATION {
                return elapsed.as_secs_f64() * 1e9 / f64::from(batches * TUPLES);
            }
        }
    });
    measured.fold(f64::MAX, f64::min)
}

fn message() -> Message {
    let mut rng = RandomStream::new(1, &[]);
    let mut batch = OpenBatch::default();
    for offset in 0..TUPLES.into() {
        let word = rng.below(300);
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
            let number = FrameId { incarnation: 1, count: 1 };
            frame::write(&message, Instant(1_000_000_000), &settings, &key, from, number).0
        };
        let frame = write();
        let written = nanos_per_tuple(|| {
            black_box(write());
        });
        let read = nanos_per_tuple(|| {
            black_box(frame::read(&frame, &settings, &key, from)).expect("it is sound");
        });
        let bytes = frame.len() as f64 / f64::from(TUPLES);
        println!("{name:<20} {written:>11.1} {read:>11.1} {:>11.1} {bytes:>11.1}", written + read);
    }
}
