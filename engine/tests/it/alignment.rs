//! Barrier alignment is correct for any interleaving of a task's channels.
//!
//! The test drives a worker with one counting task and two channels. Batches keep their order
//! within a channel. The interleaving, the arrival of credit and the aborted checkpoints are
//! random.

use std::collections::BTreeMap;

use proptest::prelude::*;
use stormglass_api::ids::TaskId;
use stormglass_cluster::observation::Observation;
use stormglass_sim::time::Span;

use crate::host::Host;
use crate::host::cluster::Variant;
use crate::host::message_text::{LineTokens, parse};

/// Number of checkpoints whose barriers each channel carries.
const CHECKPOINTS: u32 = 4;

/// One step of a generated history.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// A batch: the channel (0 or 1), the number of tuples, and whether the next barrier follows.
    Batch(usize, u32, bool),
    /// Credit for the task's own output.
    Credit(u32),
    /// The coordinator aborts a checkpoint.
    Abort(u32),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        6 => (0usize..2, 0u32..6, prop::bool::weighted(0.3)).prop_map(|(channel, tuples, barrier)| {
            Step::Batch(channel, tuples, barrier)
        }),
        2 => (1u32..12).prop_map(Step::Credit),
        1 => (1..=CHECKPOINTS).prop_map(Step::Abort),
    ];
    prop::collection::vec(step, 1..60)
}

/// A worker that runs `count` (t1), fed by t3 and t4 on the other worker.
struct Fixture {
    host: Host,
    offset: u64,
    log: Vec<Observation>,
}

impl Fixture {
    fn new() -> Self {
        let me = crate::host::cluster::address("worker-1");
        let variant = Variant { credits: 12, ..Variant::default() };
        let host = Host::new(crate::host::cluster::image("worker-1", &variant), me);
        let mut fixture = Fixture { host, offset: 0, log: Vec::new() };
        fixture.host.event(Default::default(), stormglass_sim::node::Event::Start);
        fixture.announce_leader("coordinator");
        fixture.open("coordinator");
        fixture.deliver("coordinator", "deploy g1 worker-1 worker-2 worker-2 worker-2");
        ["worker-2", "store"].into_iter().for_each(|name| fixture.open(name));
        fixture.deliver("coordinator", "go g1");
        fixture
    }
    fn announce_leader(&mut self, name: &str) {
        let from = crate::host::cluster::address(name);
        let message = parse(&mut LineTokens::new("leads 1"), &mut self.offset, &[]);
        let leads = stormglass_sim::node::Event::Datagram { from, message };
        self.host.event(Default::default(), leads);
    }
    fn open(&mut self, name: &str) {
        let peer = crate::host::cluster::address(name);
        let conn = self.host.conn_with(peer);
        let opened = stormglass_sim::node::Event::Opened { conn, peer };
        self.host.event(Default::default(), opened);
    }
    fn deliver(&mut self, from: &str, line: &str) {
        let message = parse(&mut LineTokens::new(line), &mut self.offset, &[]);
        let conn = self.host.conn_with(crate::host::cluster::address(from));
        self.host.receive(conn, message);
        while self.host.deliver_post() {}
        self.log.append(&mut self.host.context.observations);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn no_tuple_passes_its_barrier(steps in steps()) {
        let mut bench = Fixture::new();
        // For each channel: the tuples sent, and the positions of its barriers among them.
        let mut sent = [Vec::new(), Vec::new()];
        let mut barriers = [BTreeMap::new(), BTreeMap::new()];
        let mut aborted = Vec::new();
        let mut steps = steps;
        // Finally deliver all barriers and enough credit.
        for channel in 0..2 {
            steps.extend((0..CHECKPOINTS).map(|_| Step::Batch(channel, 1, true)));
        }
        steps.extend((0..80).map(|_| Step::Credit(12)));
        for step in steps {
            match step {
                Step::Batch(channel, tuples, barrier) => {
                    let first = bench.offset;
                    let mut line = format!("data g1 t{}>t1", channel + 3);
                    (0..tuples).for_each(|_| line += " word");
                    let next = barriers[channel].len() as u32 + 1;
                    if barrier && next <= CHECKPOINTS {
                        line += &format!(" barrier chk{next}");
                    }
                    sent[channel].extend(first..first + u64::from(tuples));
                    if barrier && next <= CHECKPOINTS {
                        barriers[channel].insert(next, sent[channel].len());
                    }
                    bench.deliver("worker-2", &line);
                }
                Step::Credit(tuples) => {
                    bench.deliver("worker-2", &format!("credit g1 t1>t2:{tuples}"));
                    bench.host.wait(Span::millis(50));
                    bench.log.append(&mut bench.host.context.observations);
                }
                Step::Abort(checkpoint) => {
                    bench.deliver("coordinator", &format!("abort chk{checkpoint} g1"));
                    aborted.push(checkpoint);
                }
            }
        }
        let mut done = [Vec::new(), Vec::new()];
        let mut cuts = Vec::new();
        for observation in &bench.log {
            match observation {
                Observation::Executed { from, root, .. } => {
                    done[usize::from(from.task().expect("from a task").0) - 3].push(root.offset());
                }
                Observation::Cut { task: TaskId(1), checkpoint, .. } => {
                    // The snapshot covers exactly the tuples before the barriers.
                    for channel in 0..2 {
                        let before = barriers[channel][&checkpoint.0];
                        let executed = done[channel].len();
                        prop_assert_eq!(executed, before, "{} t{}", checkpoint, channel + 3);
                    }
                    cuts.push(checkpoint.0);
                }
                _ => {}
            }
        }
        // Every channel kept its order, and no tuple was lost.
        prop_assert_eq!(&done, &sent);
        prop_assert!(cuts.is_sorted());
        // The last checkpoint is taken unless it was aborted.
        prop_assert!(cuts.contains(&CHECKPOINTS) || aborted.contains(&CHECKPOINTS));
        if aborted.is_empty() {
            let none_overtaken = cuts.len() == CHECKPOINTS as usize;
            prop_assert!(none_overtaken, "cuts {:?}", cuts);
        }
    }
}
