//! The cost of a message in a user's protocol. The workload is that of the simulator's example
//! `pingpong`: each node keeps 16 calls of 100 bytes outstanding to random peers.
//!
//!     cargo run --release -p stormglass-runner --example calls -- NODES MESSAGES

#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::disallowed_macros,
    reason = "a benchmark reads its arguments and the real clock, and prints"
)]

use stormglass_runner::case::ProtocolCase;
use stormglass_runner::host::{Handler, Host};
use stormglass_runner::run::Runner;
use stormglass_sim::net::NetworkSpec;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Span;

/// Whether the packet is a reply, and its payload: the caller, the call number, and padding.
type Packet = (bool, Box<[u32; 25]>);

struct Peer {
    nodes: u64,
    calls: [u32; 16],
}

impl Peer {
    fn call(&mut self, caller: usize, host: &mut Host<Packet>) {
        self.calls[caller] += 1;
        let (mut words, pick) = (Box::new([7; 25]), host.below(self.nodes - 1) as u16);
        (words[0], words[1]) = (caller as u32, self.calls[caller]);
        host.send(NodeId::new(pick + u16::from(pick >= host.me().machine.0), 0), (false, words));
    }
}

impl Handler<Packet> for Peer {
    fn on_message(&mut self, from: NodeId, (is_reply, words): Packet, host: &mut Host<Packet>) {
        if !is_reply {
            return host.send(from, (true, words));
        }
        assert_eq!(words[1], self.calls[words[0] as usize], "a reply to the current call");
        self.call(words[0] as usize, host);
    }
}

fn main() {
    let argument = |at, default| {
        std::env::args().nth(at).map_or(default, |arg| arg.parse().expect("a number"))
    };
    let (nodes, messages) = (argument(1, 64), argument(2, 1_000_000));
    let runner = Runner::new(move |system| {
        (system.budget.faults, system.duration, system.max_events) = (0, Span::hours(99), messages);
        system.network = NetworkSpec::uniform(Span::millis(1), Span::millis(10));
        system.servers("peer", nodes as usize, move |host| {
            let mut peer = Peer { nodes, calls: [0; 16] };
            (0..16).for_each(|caller| peer.call(caller, host));
            peer
        });
    });
    let start = std::time::Instant::now();
    let outcome = runner.run(&ProtocolCase::default()).expect("the system is valid");
    assert_eq!(outcome.signature().expect("the run ends at its limit").invariant, "event-limit");
    let nanos = start.elapsed().as_nanos() as f64 / (outcome.events - nodes) as f64;
    println!("{{\"nodes\": {nodes}, \"ns_per_msg\": {nanos:.1}}}");
}
