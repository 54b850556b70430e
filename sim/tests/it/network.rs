//! Tests that each network fault breaks a protocol that lacks the matching protection, and does not
//! break one that has it.
//!
//! Three small protocols have protections that can be disabled one by one: item transfer over
//! datagrams (`courier`), a feed over connections (`feed`), and a lease among five members
//! (`lease`). Each row names a fault and its protection, and runs over twenty seeds.

use stormglass_sim::fault::{
    Break, Effect, Fault, Impairment, Links, MessageAction, Party, partition,
};
use stormglass_sim::net::{Latency, NetworkSpec};
use stormglass_sim::node::{MachineId, NodeId, Process};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::watch::Watcher;
use stormglass_sim::world::World;

mod courier;
mod feed;
mod lease;

const SEEDS: u64 = 20;

/// Fault with its injection time.
type TimedFault = (Instant, Fault);

/// Result of a run.
struct Verdict {
    /// `Ok` if the outcome is correct, otherwise a description of the error.
    outcome: Result<(), String>,
    /// Whether every fault took effect or, if armed, hit at least once.
    all_hit: bool,
}

/// Runs a protocol with a seed, an optional disabled protection, and faults.
type Protocol<L> = fn(u64, Option<L>, &[TimedFault]) -> Verdict;

/// Runs a world until `until`, injecting the faults on time. Returns whether all of them hit.
fn run_with_faults<P: Process, W: Watcher<P>>(
    world: &mut World<P, W>,
    faults: &[TimedFault],
    until: Instant,
) -> bool {
    let mut effects: Vec<Effect> = Vec::new();
    for (at, fault) in faults {
        world.run_until(*at);
        effects.push(world.inject(fault).expect("the fault fits the world"));
    }
    world.run_until(until);
    effects.iter().all(|effect| match effect.armed {
        Some(id) => effect.messages_lost > 0 || world.armed_hits(id) > 0,
        None => effect.took_effect,
    })
}

/// Asserts that the faults break the unprotected protocol in most seeds, and never break the
/// protected one.
fn check<L: Copy + std::fmt::Debug>(name: &str, run: Protocol<L>, lacks: L, faults: &[TimedFault]) {
    let (mut broken, mut hit) = (0, 0);
    for seed in 0..SEEDS {
        let control = run(seed, Some(lacks), &[]);
        assert_eq!(control.outcome, Ok(()), "{name}: seed {seed} without {lacks:?}, and no fault");
        let protected = run(seed, None, faults);
        assert_eq!(protected.outcome, Ok(()), "{name}: seed {seed}, protected");
        // The protected protocol may never send the message that the fault waits for.
        hit += u64::from(protected.all_hit);
        let unprotected = run(seed, Some(lacks), faults);
        assert!(
            unprotected.all_hit,
            "{name}: seed {seed}: the fault hit nothing without {lacks:?}"
        );
        broken += u64::from(unprotected.outcome.is_err());
    }
    assert!(hit * 4 >= SEEDS * 3, "{name}: the fault hit only {hit} of {SEEDS}");
    assert!(broken * 4 >= SEEDS * 3, "{name}: only {broken} of {SEEDS} are hurt without {lacks:?}");
}

fn ms(n: u64) -> Instant {
    Instant(n * 1_000_000)
}

fn impair(links: Links, weather: Impairment, duration: Span) -> Vec<TimedFault> {
    Vec::from([(ms(20), Fault::Impair { links, impairment: weather, duration })])
}

#[test]
fn impairments_break_a_courier_without_sequencing_or_retransmission() {
    use courier::Lacks::{Checksum, Retransmission, Sequencing, Session};
    let forward = || Links::one(courier::CLIENT.machine, courier::SERVER.machine);
    let (none, duration) = (Impairment::default(), Span::millis(400));
    let third = 300_000;
    let tail = Latency::Pareto { min: Span::millis(1), shape: 80, max: Span::millis(150) };
    let exponential =
        Latency::Exponential { min: Span::ZERO, mean: Span::millis(30), max: Span::millis(150) };
    let rows = [
        ("loss", Retransmission, Impairment { loss_ppm: third, ..none }),
        ("loss in bursts", Retransmission, Impairment { loss_ppm: 600_000, loss_burst: 5, ..none }),
        ("duplication", Sequencing, Impairment { duplicate_ppm: third, ..none }),
        (
            "reordering",
            Sequencing,
            Impairment { reorder_ppm: third, reorder_extra: Span::millis(15), ..none },
        ),
        ("a heavy tail", Sequencing, Impairment { tail_ppm: 1_000_000, tail, ..none }),
        (
            "an exponential tail",
            Sequencing,
            Impairment { tail_ppm: 1_000_000, tail: exponential, ..none },
        ),
        ("a slow link that is not down", Sequencing, Impairment::slow(Span::millis(80))),
        ("a clog", Sequencing, Impairment::clog()),
        ("a bandwidth collapse", Sequencing, Impairment { speed: Some(3_000), ..none }),
        ("corruption", Checksum, Impairment { corrupt_ppm: third, ..none }),
        (
            "old copies",
            Session,
            Impairment { duplicate_ppm: 1_000_000, duplicate_delay: Span::millis(60), ..none },
        ),
    ];
    for (name, lacks, impairment) in rows {
        check(name, courier::run, lacks, &impair(forward(), impairment, duration));
    }
    // Other selectors of the same link, and then the reverse link.
    let (machine, client) = (courier::SERVER.machine, courier::CLIENT.machine);
    let lossy = Impairment { loss_ppm: third, ..none };
    for links in [Links::All, Links::Of(machine), Links::To(machine), Links::From(client)] {
        check("loss", courier::run, Retransmission, &impair(links, lossy, duration));
    }
    let slow = Impairment::slow(Span::millis(80));
    let acknowledgements = Links::one(machine, client);
    check("slow back", courier::run, Sequencing, &impair(acknowledgements, slow, duration));
}

#[test]
fn a_network_with_checksums_needs_none_above() {
    let lacks = Some(courier::Lacks::Checksum);
    let corrupting = Impairment { corrupt_ppm: 300_000, ..Impairment::default() };
    let faults = impair(Links::All, corrupting, Span::millis(400));
    for seed in 0..SEEDS {
        let verdict = courier::run_over(NetworkSpec::default(), seed, lacks, &faults);
        assert_eq!((verdict.outcome, verdict.all_hit), (Ok(()), true), "seed {seed}");
    }
}

#[test]
fn throttled_nics_and_cuts_hurt_a_courier() {
    use courier::Lacks::{Retransmission, Sequencing};
    let (client, server) = (courier::CLIENT.machine, courier::SERVER.machine);
    for machine in [client, server] {
        let slow = Fault::SlowNic { machine, speed: 3_000, duration: Span::millis(400) };
        check("a throttled NIC", courier::run, Sequencing, &[(ms(20), slow)]);
    }
    let duration = Span::millis(60);
    for links in [partition::one_way(&[client], &[server]), Links::Of(server)] {
        check("a cut", courier::run, Retransmission, &[(ms(20), Fault::Cut { links, duration })]);
    }
    // Without the early heal, even the protected courier would not finish.
    let links = || Links::Of(server);
    let cut = Fault::Cut { links: links(), duration: Span::secs(3_600) };
    let healed = [(ms(20), cut), (ms(80), Fault::Heal { links: links() })];
    check("a cut that is healed", courier::run, Retransmission, &healed);
}

#[test]
fn one_message_is_enough() {
    use courier::Lacks::{Checksum, Retransmission, Sequencing, Session};
    let (from, to) = (courier::CLIENT, courier::SERVER);
    let rows = [
        ("one lost", Retransmission, 7, MessageAction::Drop),
        ("one doubled", Sequencing, 7, MessageAction::Duplicate),
        ("one late", Sequencing, 7, MessageAction::Delay(Span::millis(30))),
        ("one answer lost", Sequencing, 7, MessageAction::LoseReply),
        ("one corrupted", Checksum, 7, MessageAction::Corrupt(5)),
        ("one replayed", Session, 18, MessageAction::Replay(Span::millis(35))),
    ];
    for (name, lacks, nth, action) in rows {
        let fault = Fault::Message { from, to, nth, action };
        check(name, courier::run, lacks, &[(ms(0), fault)]);
    }
}

#[test]
fn broken_connections_hurt_a_feed() {
    use feed::Lacks::{KeepAlive, Reconnection, Resumption};
    let node = |node: NodeId| Party::Node(node);
    let (source, reader) = (node(feed::SOURCE), node(feed::READER));
    let rows = [
        ("a reset", Reconnection, source, reader, Break::Reset),
        (
            "a reset between machines",
            Resumption,
            Party::Machine(MachineId(0)),
            reader,
            Break::Reset,
        ),
        ("a source that forgot", KeepAlive, source, reader, Break::HalfOpen),
        ("a reader that lost it", Reconnection, reader, source, Break::HalfOpen),
        ("silence", KeepAlive, source, reader, Break::Silent),
    ];
    for (name, lacks, one, other, how) in rows {
        check(name, feed::run, lacks, &[(ms(100), Fault::Break { one, other, how })]);
    }
}

#[test]
fn partitions_of_every_shape_split_a_lease_without_majority() {
    let all: Vec<MachineId> = (0..lease::MEMBERS).map(MachineId).collect();
    let rows = [
        ("two sides", partition::symmetric(&all[..2], &all[2..])),
        ("one way", partition::one_way(&all[..1], &all[1..])),
        ("a minority", partition::minority(&all)),
        ("one alone", partition::isolate(MachineId(0), &all)),
        ("a bridge", partition::bridge(&all[..3], MachineId(2), &all[2..])),
        ("a ring of majorities", partition::majorities_ring(&all)),
        ("one that only hears", Links::From(MachineId(0))),
    ];
    for (name, links) in rows {
        let cut = Fault::Cut { links, duration: Span::secs(1) };
        check(name, lease::run, lease::Lacks::Majority, &[(ms(1_000), cut)]);
    }
    // Swizzled clogging: nodes are clogged one after another and released in a different order.
    let clog = |machine: u16, at: u64, duration| {
        let links = Links::Of(MachineId(machine));
        (
            ms(at),
            Fault::Impair {
                links,
                impairment: Impairment::clog(),
                duration: Span::millis(duration),
            },
        )
    };
    let swizzle =
        [clog(2, 900, 700), clog(0, 1_000, 400), clog(4, 1_100, 200), clog(1, 1_200, 500)];
    check("swizzled clogs", lease::run, lease::Lacks::Majority, &swizzle);
}
