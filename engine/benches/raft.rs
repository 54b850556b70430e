//! Benchmark of Raft alone. Run with `cargo bench -p stormglass-engine`.
//!
//! The first part runs in the simulator: replicas with disks, links of half a millisecond, and
//! clients that keep eight batches in flight. The second part delivers messages from a plain queue
//! and measures the receiver's total cost per message. Times are this thread's CPU time, or wall
//! time if that is unavailable.

#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::disallowed_macros,
    reason = "a benchmark reads the machine's clock and prints"
)]

#[path = "../tests/it/raft_host.rs"]
mod raft_host;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant as Clock;

use clock::cpu_time;
use raft_host::{Load, leader, settings, world};
use stormglass_api::planted::BugSwitches;
use stormglass_cluster::raft::{
    Index, Membership, PersistId, Raft, RaftDurableState, RaftMessage, RaftOutput, RaftRole,
    ReplicaId,
};
use stormglass_sim::net::NetworkSpec;
use stormglass_sim::time::{Instant, Span};

mod clock;

/// Number of measurements. The best one is reported.
const SAMPLES: u32 = 5;
const COMMAND_BYTES: usize = 64;
/// Number of batches in flight.
const BATCHES: u64 = 8;

/// Returns entries per CPU second, kernel events per entry, and entries per simulated second.
fn simulated(replicas: u16, batch: u64) -> (f64, f64, f64) {
    let network = NetworkSpec::uniform(Span::micros(500), Span::micros(500));
    let command = [7; COMMAND_BYTES].into();
    let load = Load { batch, outstanding: batch * BATCHES, command, compact_every: 4096 };
    let mut world = world(1, replicas, network, load);
    world.run_until(Instant(1_000_000_000));
    let applied = |world: &_| {
        let (_, node) = leader(world).expect("no faults are injected");
        world.process(node).and_then(|replica| replica.raft()).map_or(0, |raft| raft.applied().0)
    };
    let start = Clock::now();
    let mut best = (0.0, 0.0, 0.0);
    for _ in 0..SAMPLES {
        let (before, events, began) = (applied(&world), world.events(), cpu_time(start));
        let until = world.now() + Span::secs(4);
        world.run_until(until);
        let elapsed = (cpu_time(start) - began).as_secs_f64();
        let entries = (applied(&world) - before) as f64;
        let events = (world.events() - events) as f64;
        if entries / elapsed > best.0 {
            best = (entries / elapsed, events / entries, entries / 4.0);
        }
    }
    best
}

/// Replicas without a simulator: messages pass through a queue, and disk writes complete at once.
struct QueueCluster {
    rafts: Vec<Raft>,
    queue: VecDeque<(ReplicaId, ReplicaId, RaftMessage)>,
    applied: Index,
    received: u64,
    now: Instant,
}

impl QueueCluster {
    fn new(replicas: u16) -> Self {
        let voters: Vec<ReplicaId> = (0..replicas).map(ReplicaId).collect();
        let membership = Membership { voters: voters.clone(), ..Membership::default() };
        let mut out = Vec::new();
        let raft = |id: &ReplicaId| {
            let (durable, switches) = (RaftDurableState::default(), BugSwitches::default());
            let random = u64::from(id.0);
            let now = Instant::ZERO;
            Raft::new(*id, membership.clone(), settings(), durable, switches, random, now, &mut out)
        };
        let rafts = voters.iter().map(raft).collect();
        let queue = VecDeque::new();
        let mut cluster =
            QueueCluster { rafts, queue, applied: Index(0), received: 0, now: Instant::ZERO };
        // Only replica 0 ticks, so it wins the election.
        while !cluster.rafts[0].is_ready_leader() {
            cluster.now = cluster.rafts[0].deadline();
            cluster.step(0, |raft, now, out| raft.tick(now, out));
            cluster.run();
        }
        cluster
    }
    fn step(
        &mut self,
        replica: usize,
        action: impl FnOnce(&mut Raft, Instant, &mut Vec<RaftOutput>),
    ) {
        let mut out = Vec::new();
        action(&mut self.rafts[replica], self.now, &mut out);
        while !out.is_empty() {
            let mut through = PersistId(0);
            for output in std::mem::take(&mut out) {
                match output {
                    RaftOutput::Persist(id, _) => through = id,
                    RaftOutput::Send(to, message) => {
                        self.queue.push_back((ReplicaId(replica as u16), to, message));
                    }
                    RaftOutput::Apply(entry) if replica == 0 => self.applied = entry.index,
                    _ => {}
                }
            }
            if through > PersistId(0) {
                self.rafts[replica].on_persisted(through, self.now, &mut out);
            }
        }
    }
    fn run(&mut self) {
        while let Some((from, to, message)) = self.queue.pop_front() {
            self.received += 1;
            self.step(to.0.into(), |raft, now, out| raft.receive(from, message, now, out));
        }
    }
}

/// Returns nanoseconds per message received, and messages per entry.
fn unsimulated(replicas: u16, batch: usize) -> (f64, f64) {
    let command: Arc<[u8]> = [7; COMMAND_BYTES].into();
    let mut cluster = QueueCluster::new(replicas);
    let start = Clock::now();
    let mut best = (f64::MAX, 0.0);
    for _ in 0..SAMPLES {
        let (began, received, applied) = (cpu_time(start), cluster.received, cluster.applied);
        for _ in 0..40_000 / batch {
            for _ in 0..BATCHES {
                let commands = vec![Arc::clone(&command); batch];
                cluster.step(0, |raft, now, out| {
                    raft.propose(commands, now, out).expect("it leads");
                });
            }
            cluster.run();
            if cluster.rafts[0].last_index().0 % 4096 < batch as u64 * BATCHES {
                for replica in 0..cluster.rafts.len() {
                    cluster.step(replica, |raft, _, out| {
                        raft.compact(raft.applied(), [7; 8].into(), out);
                    });
                }
            }
        }
        assert_eq!(cluster.rafts[0].role(), RaftRole::Leader, "nothing disturbs it");
        let messages = (cluster.received - received) as f64;
        let nanos = (cpu_time(start) - began).as_nanos() as f64 / messages;
        if nanos < best.0 {
            best = (nanos, messages / (cluster.applied.0 - applied.0) as f64);
        }
    }
    best
}

fn main() {
    println!(
        "{:<26} {:>16} {:>13} {:>14}",
        "in the world", "entries/CPU s", "events/entry", "entries/s"
    );
    for replicas in [3, 5] {
        for batch in [1, 64] {
            let (entries, events, rate) = simulated(replicas, batch);
            let name = format!("{replicas} replicas, batch {batch}");
            println!("{name:<26} {entries:>16.0} {events:>13.3} {rate:>14.0}");
        }
    }
    println!("{:<26} {:>16} {:>13}", "by hand", "ns/receive", "messages/entry");
    for replicas in [3, 5] {
        for batch in [1, 64] {
            let (nanos, messages) = unsimulated(replicas, batch);
            let name = format!("{replicas} replicas, batch {batch}");
            println!("{name:<26} {nanos:>16.0} {messages:>13.3}");
        }
    }
}
