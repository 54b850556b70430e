//! Property test: an unaligned checkpoint loses no tuple, in whatever order channels deliver.
//!
//! A worker with one counting task and two input channels is driven by hand. Batches keep their
//! order within a channel. The interleaving of channels, task work, credits, barrier timeouts and
//! aborted checkpoints are random. For each channel, the task's snapshot must cover exactly the
//! tuples before the barrier: either executed before the snapshot, or stored as in-flight data.

use std::collections::BTreeMap;

use proptest::prelude::*;
use stormglass_api::ids::TaskId;
use stormglass_cluster::message::Message;
use stormglass_cluster::model::checkpoint::BarrierMode;
use stormglass_cluster::model::snapshot::Snapshot;
use stormglass_cluster::observation::Observation;
use stormglass_sim::node::Event;
use stormglass_sim::time::Span;

use crate::host::Host;
use crate::host::cluster::Variant;
use crate::host::message_text::{LineTokens, parse};

/// Number of checkpoints whose barriers each channel carries.
const CHECKPOINTS: u32 = 4;

/// One step of a random history.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// A batch on channel 0 or 1, with this number of tuples.
    Batch(usize, u32),
    /// The next barrier on channel 0 or 1, and whether it waits before it overtakes.
    Barrier(usize, bool),
    /// The task's thread handles this number of posted messages.
    Work(u32),
    /// Credit for the task's own output.
    Credit(u32),
    /// Time passes, in milliseconds.
    Wait(u64),
    /// The coordinator aborts a checkpoint.
    Abort(u32),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        6 => (0usize..2, 1u32..6).prop_map(|(channel, tuples)| Step::Batch(channel, tuples)),
        3 => (0usize..2, any::<bool>()).prop_map(|(channel, waits)| Step::Barrier(channel, waits)),
        5 => (1u32..4).prop_map(Step::Work),
        2 => (1u32..12).prop_map(Step::Credit),
        1 => (1u64..80).prop_map(Step::Wait),
        1 => (1..=CHECKPOINTS).prop_map(Step::Abort),
    ];
    prop::collection::vec(step, 1..80)
}

/// A worker that runs `count` (t1), fed by t3 and t4 on the other worker.
struct TestWorker {
    host: Host,
    offset: u64,
}

impl TestWorker {
    fn new() -> Self {
        let me = crate::host::cluster::address("worker-1");
        let barriers = BarrierMode::Unaligned { timeout: Span::millis(50) };
        let variant = Variant { credits: 12, barriers, ..Variant::default() };
        let host = Host::new(crate::host::cluster::image("worker-1", &variant), me);
        let mut worker = TestWorker { host, offset: 0 };
        worker.host.event(Default::default(), Event::Start);
        let from = crate::host::cluster::address("coordinator");
        let message = parse(&mut LineTokens::new("leads 1"), &mut worker.offset, &[]);
        worker.host.event(Default::default(), Event::Datagram { from, message });
        worker.open("coordinator");
        worker.deliver("coordinator", "deploy g1 worker-1 worker-2 worker-2 worker-2");
        ["worker-2", "store"].into_iter().for_each(|name| worker.open(name));
        worker.deliver("coordinator", "go g1");
        worker
    }
    fn open(&mut self, name: &str) {
        let peer = crate::host::cluster::address(name);
        let conn = self.host.conn_with(peer);
        self.host.event(Default::default(), Event::Opened { conn, peer });
    }
    fn deliver(&mut self, from: &str, line: &str) {
        let message = parse(&mut LineTokens::new(line), &mut self.offset, &[]);
        let conn = self.host.conn_with(crate::host::cluster::address(from));
        self.host.receive(conn, message);
    }
}

/// Returns the offsets of the in-flight input tuples in a snapshot, by channel.
fn in_flight(part: &Snapshot) -> [Vec<u64>; 2] {
    let mut all = [Vec::new(), Vec::new()];
    for buffered in part.in_flight.iter().filter(|flying| flying.to == TaskId(1)) {
        let offsets = buffered.batch.iter().map(|(head, _)| head.root.offset());
        all[usize::from(buffered.from.0) - 3].extend(offsets);
    }
    all
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn a_part_holds_what_came_before_the_barriers(steps in steps()) {
        let mut bench = TestWorker::new();
        // For each channel: the tuples sent, and the positions of the barriers among them.
        let mut sent = [Vec::new(), Vec::new()];
        let mut barriers = [BTreeMap::new(), BTreeMap::new()];
        let mut aborted = Vec::new();
        let mut steps = steps;
        // Finish with all remaining barriers, and with enough credit and time.
        for channel in 0..2 {
            steps.extend((0..CHECKPOINTS).map(|_| Step::Barrier(channel, false)));
        }
        steps.extend((0..80).flat_map(|_| [Step::Work(9), Step::Credit(12), Step::Wait(60)]));
        for step in steps {
            match step {
                Step::Batch(channel, tuples) => {
                    let first = bench.offset;
                    let words = " word".repeat(tuples as usize);
                    let line = format!("data g1 t{}>t1{words}", channel + 3);
                    sent[channel].extend(first..first + u64::from(tuples));
                    bench.deliver("worker-2", &line);
                }
                Step::Barrier(channel, waits) => {
                    let next = barriers[channel].len() as u32 + 1;
                    if next > CHECKPOINTS {
                        continue;
                    }
                    let how = if waits { "age 10" } else { "overtaking" };
                    barriers[channel].insert(next, sent[channel].len());
                    let from = channel + 3;
                    let line = format!("data g1 t{from}>t1 barrier chk{next} {how}");
                    bench.deliver("worker-2", &line);
                }
                Step::Work(messages) => {
                    (0..messages).for_each(|_| {
                        bench.host.deliver_post();
                    });
                }
                Step::Credit(tuples) => {
                    bench.deliver("worker-2", &format!("credit g1 t1>t2:{tuples}"));
                }
                Step::Wait(millis) => bench.host.wait(Span::millis(millis)),
                Step::Abort(checkpoint) => {
                    bench.deliver("coordinator", &format!("abort chk{checkpoint} g1"));
                    aborted.push(checkpoint);
                }
            }
        }
        // Offsets executed before each snapshot, by channel.
        let (mut done, mut cuts) = ([Vec::new(), Vec::new()], BTreeMap::new());
        for observation in &bench.host.context.observations {
            match observation {
                Observation::Executed { from, root, .. } => {
                    done[usize::from(from.task().expect("from a task").0) - 3].push(root.offset());
                }
                Observation::Cut { task: TaskId(1), checkpoint, .. } => {
                    cuts.insert(checkpoint.0, done.clone());
                }
                _ => {}
            }
        }
        // Every channel kept its order, and no tuple was lost.
        prop_assert_eq!(&done, &sent);
        let mut parts = Vec::new();
        for (_, message) in &bench.host.context.written {
            let Message::Put(put) = message else { continue };
            let part = Snapshot::decode(&put.data).expect("a part can be read");
            let checkpoint = put.id.checkpoint().expect("of a snapshot").0;
            let flying = in_flight(&part);
            for channel in 0..2 {
                let before = &sent[channel][..barriers[channel][&checkpoint]];
                let held = [&cuts[&checkpoint][channel][..], &flying[channel]].concat();
                prop_assert_eq!(held, before, "chk{} t{}", checkpoint, channel + 3);
            }
            parts.push(checkpoint);
        }
        prop_assert!(parts.is_sorted());
        // The last checkpoint is taken unless it was aborted.
        prop_assert!(parts.contains(&CHECKPOINTS) || aborted.contains(&CHECKPOINTS));
    }
}
