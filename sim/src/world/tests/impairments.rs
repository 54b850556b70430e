//! Tests of link impairments and slow NICs: their effects and their hit counts.

use super::*;
use crate::fault::{FaultError, Impairment, Links};
use crate::net::{CorruptionStats, Latency};
use crate::node::ConnId;

const ALWAYS: u32 = 1_000_000;

/// Sends 100 numbered datagrams to both B and C, one per millisecond.
fn send_hundred(me: &mut Actor, _: Lane, event: Event<Numbered>, cx: Cx<'_>) {
    let number = me.memory.len() as u64;
    if matches!(event, Event::Start | Event::Timer { .. }) && number < 100 {
        me.memory.push(number);
        cx.send(B, numbered(number));
        cx.send(C, numbered(number));
        cx.set_timer(Lane(0), Span::millis(1), 0);
    }
}

fn three_nodes(network: NetworkSpec, a: Script, b: Script) -> TestWorld {
    let mut lab = lab_with(network, a, b);
    lab.boot(C, actor(quiet));
    lab
}

fn jittery_network() -> NetworkSpec {
    NetworkSpec::uniform(Span::micros(100), Span::micros(900))
}

/// Returns the time and text of each event that `node` has seen.
fn arrivals(lab: &TestWorld, node: NodeId) -> Vec<(Instant, String)> {
    let lines = lab.watcher().lines.iter().filter(|(at, _)| at.node == node);
    lines.map(|(at, text)| (at.time, text.clone())).collect()
}

fn impair(lab: &mut TestWorld, links: Links, weather: Impairment, duration: Span) -> ArmedHits {
    let effect = lab.apply_fault(Fault::Impair { links, impairment: weather, duration });
    assert!(effect.took_effect);
    ArmedHits(effect.armed.expect("a weather counts its hits"))
}

struct ArmedHits(crate::fault::ArmedId);
impl ArmedHits {
    fn count(&self, lab: &TestWorld) -> u64 {
        lab.armed_hits(self.0)
    }
}

/// Sends 100 datagrams from A to B over an impaired link. Returns the numbers that B received, the
/// world, and the hit count.
fn run_impaired(network: NetworkSpec, impairment: Impairment) -> (Vec<u64>, TestWorld, u64) {
    let mut lab = three_nodes(network, send_hundred, quiet);
    let hits = impair(&mut lab, Links::one(MA, MB), impairment, Span::secs(1));
    lab.run_until(ms(5_000));
    let count = hits.count(&lab);
    assert_eq!(lab.received(C).len(), 100, "the other link has no weather");
    (lab.received(B), lab, count)
}

#[test]
fn an_impairment_drops_duplicates_and_reorders_at_its_rates() {
    let half = ALWAYS / 2;
    let (received, _, hits) =
        run_impaired(jittery_network(), Impairment { loss_ppm: half, ..Impairment::default() });
    assert!((35..=65).contains(&received.len()));
    assert_eq!(hits, 100 - received.len() as u64);

    let double = Impairment { duplicate_ppm: half, ..Impairment::default() };
    let (received, _, hits) = run_impaired(jittery_network(), double);
    assert!((135..=165).contains(&received.len()));
    assert_eq!(hits, received.len() as u64 - 100);

    let late = Impairment { duplicate_delay: Span::secs(4), ..double };
    let (received, ..) = run_impaired(jittery_network(), late);
    assert!(
        received.iter().rposition(|n| *n < 50).expect("early ones") > 110,
        "old copies come late"
    );

    let reorder =
        Impairment { reorder_ppm: half, reorder_extra: Span::millis(20), ..Impairment::default() };
    let (received, _, hits) = run_impaired(reliable_network(), reorder);
    assert_eq!(received.len(), 100);
    assert!(received.windows(2).filter(|pair| pair[0] > pair[1]).count() > 20);
    assert!((35..=65).contains(&hits));
}

#[test]
fn losses_come_in_runs_where_that_is_asked_for() {
    let impairment = Impairment { loss_ppm: 300_000, loss_burst: 10, ..Impairment::default() };
    let (received, _, hits) = run_impaired(reliable_network(), impairment);
    assert_eq!(hits, 100 - received.len() as u64);
    assert!((10..=60).contains(&hits) && hits.is_multiple_of(10), "{hits}");
    assert!((0..10u64).all(|run| {
        let count = received.iter().filter(|n| **n / 10 == run).count();
        count == 0 || count == 10
    }));
}

#[test]
fn a_tail_delays_some_packets_a_lot() {
    let tail = Latency::Pareto { min: Span::millis(1), shape: 100, max: Span::millis(500) };
    let (_, lab, hits) = run_impaired(
        reliable_network(),
        Impairment { tail_ppm: ALWAYS, tail, ..Impairment::default() },
    );
    assert_eq!(hits, 100);
    let mut delays: Vec<u64> = Vec::new();
    for (at, text) in arrivals(&lab, B).iter().skip(1) {
        let number: u64 = text.split("message: ").nth(1).expect("a datagram")[..]
            .trim_end_matches(" }")
            .parse()
            .expect("a number");
        delays.push(at.since(ms(number + 1)).0);
    }
    delays.sort_unstable();
    assert!(delays[0] >= 1_000_000 && (1_500_000..3_000_000).contains(&delays[50]), "{delays:?}");
    assert!(delays[98] > 20_000_000 && delays[99] <= 500_000_000, "{delays:?}");
    let (links, duration) = (Links::All, Span::secs(1));
    let tail = Latency::Pareto { min: Span::ZERO, shape: 100, max: Span::millis(500) };
    let impairment = Impairment { tail_ppm: 1, tail, ..Impairment::default() };
    let fault = Fault::Impair { links, impairment, duration };
    assert_eq!(
        three_nodes(reliable_network(), quiet, quiet).inject(&fault),
        Err(FaultError::InvalidLatency)
    );
}

#[test]
fn checksums_find_flipped_bits_and_without_them_they_arrive() {
    let impairment = Impairment { corrupt_ppm: ALWAYS / 2, ..Impairment::default() };
    let (received, lab, hits) = run_impaired(reliable_network(), impairment);
    assert_eq!(hits, 100 - received.len() as u64);
    assert!((35..=65).contains(&hits));
    assert_eq!(lab.corrupted(), CorruptionStats { detected: hits, delivered: 0 });
    let unchecked = NetworkSpec { checksums: false, ..reliable_network() };
    let (received, lab, hits) = run_impaired(unchecked.clone(), impairment);
    let wrong = received.iter().filter(|n| **n >= 128).count() as u64;
    let CorruptionStats { detected: noticed, delivered } = lab.corrupted();
    assert_eq!(noticed + delivered, hits);
    assert!((delivered / 2..=delivered).contains(&wrong), "most bits are high ones");
    assert_eq!(received.len() as u64, 100 - noticed, "what makes no sense is dropped");
    assert!(noticed > 5 && delivered > 5);
    // Corruption can also be a property of the whole network.
    let mut lab =
        three_nodes(NetworkSpec { corrupt_ppm: ALWAYS, ..unchecked }, send_hundred, quiet);
    lab.run_until(ms(500));
    assert_eq!(lab.corrupted().detected + lab.corrupted().delivered, 200);
}

#[test]
fn impairments_add_up_and_expire() {
    let mut lab = three_nodes(reliable_network(), send_hundred, quiet);
    let (slow, lossy) = (Impairment::slow(Span::millis(3)), Span::millis(50));
    let first = impair(&mut lab, Links::From(MA), slow, Span::millis(20));
    let two = impair(&mut lab, Links::To(MB), slow, Span::millis(10));
    let half = Impairment { loss_ppm: ALWAYS / 2, ..Impairment::default() };
    lab.run_until(Instant(39_500_000));
    let (three, four) = (
        impair(&mut lab, Links::Of(MB), half, lossy),
        impair(&mut lab, Links::one(MA, MB), half, lossy),
    );
    lab.run_until(ms(500));
    let at = |node, nth: usize| arrivals(&lab, node)[nth + 1].0;
    assert_eq!((at(B, 0), at(C, 0)), (ms(7), ms(4)));
    assert_eq!(arrivals(&lab, C)[100].0, ms(100));
    assert_eq!((first.count(&lab), two.count(&lab)), (40, 10));
    assert_eq!(lab.received(B).len(), 50, "two halves are a whole");
    assert_eq!(three.count(&lab) + four.count(&lab), 50);
    assert!(three.count(&lab) > 10 && four.count(&lab) > 10);
}

#[test]
fn a_narrow_link_queues_and_is_wide_again_afterwards() {
    // 100 bytes per ms are sent and 50 pass, for 40 ms: 20 datagrams pass, then 20 at once.
    let narrow = Impairment { speed: Some(50_000), ..Impairment::default() };
    let mut lab = three_nodes(reliable_network(), send_hundred, quiet);
    let hits = impair(&mut lab, Links::one(MA, MB), narrow, Span::millis(40));
    lab.run_until(ms(500));
    assert_eq!(lab.received(B), (0..100).collect::<Vec<_>>());
    let seen = arrivals(&lab, B);
    assert_eq!((seen[1].0, seen[2].0, seen[20].0), (ms(3), ms(5), ms(41)));
    assert!(seen[21..=40].iter().all(|s| s.0 == ms(41)), "what had waited");
    assert_eq!((seen[41].0, hits.count(&lab)), (ms(41), 40));
    assert_eq!(seen[42].0, ms(42));
}

#[test]
fn a_clog_holds_everything_until_its_end_and_can_be_lifted_for_what_follows() {
    let mut lab = three_nodes(reliable_network(), send_hundred, quiet);
    impair(&mut lab, Links::Of(MB), Impairment::clog(), Span::millis(30));
    lab.run_until(Instant(9_500_000));
    assert!(lab.apply_fault(Fault::Heal { links: Links::one(MA, MB) }).took_effect);
    assert!(!lab.apply_fault(Fault::Heal { links: Links::one(MA, MB) }).took_effect);
    lab.run_until(ms(500));
    let seen = arrivals(&lab, B);
    assert!(seen[1..=90].windows(2).all(|w| w[0].0 <= w[1].0));
    // The first ten datagrams stay held. The eleventh passes at once.
    let early = seen.iter().filter(|s| s.0 < ms(31)).count() - 1;
    assert_eq!((early, seen[1].0), (20, ms(11)));
    let held: Vec<_> = seen.iter().filter(|s| s.0 == ms(31)).collect();
    assert_eq!(held.len(), 11, "ten that were held and the one that is due");
}

#[test]
fn healing_ends_cuts_before_their_time_and_once() {
    let mut lab = three_nodes(reliable_network(), send_hundred, quiet);
    lab.cut(MA, MB, true, Span::millis(50));
    lab.cut(MA, MB, false, Span::millis(30));
    lab.run_until(Instant(9_500_000));
    assert!(lab.apply_fault(Fault::Heal { links: Links::All }).took_effect);
    lab.run_until(Instant(19_500_000));
    assert_eq!(lab.received(B).first(), Some(&10));
    // A new cut is not healed when the earlier cuts expire.
    lab.cut(MA, MB, false, Span::millis(60));
    lab.run_until(ms(500));
    assert_eq!(lab.received(B), (10..19).chain(80..100).collect::<Vec<_>>());
}

#[test]
fn an_impairment_shifts_no_random_draws() {
    let network = NetworkSpec { loss_ppm: 100_000, duplicate_ppm: 100_000, ..jittery_network() };
    let sender = |me: &mut Actor, lane: Lane, event: Event<Numbered>, cx: Cx<'_>| {
        send_hundred(me, lane, event, cx);
    };
    let plain = {
        let mut lab = three_nodes(network.clone(), sender, send_hundred);
        lab.run_until(ms(2_000));
        lab
    };
    let tail =
        Latency::Exponential { min: Span::ZERO, mean: Span::millis(1), max: Span::millis(9) };
    let impairment = Impairment {
        extra_latency: Span::micros(50),
        tail_ppm: 200_000,
        tail,
        loss_ppm: 300_000,
        duplicate_ppm: 300_000,
        reorder_ppm: 300_000,
        reorder_extra: Span::millis(3),
        corrupt_ppm: 100_000,
        ..Impairment::default()
    };
    let mut lab = three_nodes(network.clone(), sender, send_hundred);
    let hits = impair(&mut lab, Links::one(MA, MB), impairment, Span::millis(50));
    lab.run_until(ms(2_000));
    assert!(hits.count(&lab) > 30);
    let from = |lab: &TestWorld, node, sender: &str| -> Vec<_> {
        arrivals(lab, node).into_iter().filter(|s| s.1.contains(sender)).collect()
    };
    // Links A->C and B->C deliver the same packets, to the nanosecond.
    assert_eq!(from(&plain, C, "m0:0"), from(&lab, C, "m0:0"));
    assert_eq!(from(&plain, C, "m1:0"), from(&lab, C, "m1:0"));
    // On link A->B, packets sent after the impairment keep their random draws.
    let after = |lab: &TestWorld| -> Vec<_> {
        let mut all = from(lab, B, "m0:0");
        all.retain(|s| s.0 > ms(65));
        all
    };
    assert_eq!(after(&plain), after(&lab));
    assert_ne!(from(&plain, B, "m0:0"), from(&lab, B, "m0:0"));
    // A second impairment does not change the decisions of the first.
    let loss = Impairment { loss_ppm: 300_000, ..Impairment::default() };
    let received = |second: Option<Impairment>| {
        let mut lab = three_nodes(network.clone(), sender, quiet);
        impair(&mut lab, Links::one(MA, MB), loss, Span::secs(1));
        if let Some(second) = second {
            impair(&mut lab, Links::one(MA, MB), second, Span::secs(1));
        }
        lab.run_until(ms(2_000));
        lab.received(B)
    };
    let (alone, slow) = (received(None), received(Some(Impairment::slow(Span::millis(7)))));
    assert_eq!(alone, slow);
    let more = received(Some(loss));
    assert!(more.len() < alone.len() - 10 && more.iter().all(|n| alone.contains(n)));
}

#[test]
fn a_throttled_nic_serves_all_its_links_and_recovers() {
    let mut lab = three_nodes(reliable_network(), send_hundred, quiet);
    // A sends 200 bytes per ms, and 100 pass, for 40 ms.
    let slow = Fault::SlowNic { machine: MA, speed: 100_000, duration: Span::millis(40) };
    let effect = lab.apply_fault(slow);
    assert!(effect.took_effect);
    lab.run_until(ms(500));
    let (b, c) = (arrivals(&lab, B), arrivals(&lab, C));
    assert_eq!((b[1].0, c[1].0, b[2].0, c[2].0), (ms(2), ms(3), ms(4), ms(5)));
    assert_eq!((b[20].0, c[20].0, b[40].0, b[60].0), (ms(40), ms(41), ms(41), ms(60)));
    let hits = lab.armed_hits(effect.armed.expect("it counts"));
    assert_eq!(hits, 40, "messages that began to pass while it was narrow");
}

/// Writes 100 numbers to B over a connection, one per millisecond.
fn write_hundred(me: &mut Actor, _: Lane, event: Event<Numbered>, cx: Cx<'_>) {
    match event {
        Event::Start => {
            me.memory.push(cx.connect(B).0);
            cx.set_timer(Lane(0), Span::millis(3), 0);
        }
        Event::Timer { .. } if me.memory.len() <= 100 => {
            let number = me.memory.len() as u64 - 1;
            me.memory.push(number);
            assert!(cx.write(ConnId(me.memory[0]), numbered(number)).is_ok());
            cx.set_timer(Lane(0), Span::millis(1), 0);
        }
        _ => {}
    }
}

/// Writes 100 messages over an impaired connection. Returns the numbers that B received, the last
/// arrival time, the world, and the hit count.
fn run_impaired_conn(
    network: NetworkSpec,
    impairment: Impairment,
) -> (Vec<u64>, Instant, TestWorld, u64) {
    let mut lab = lab_with(network, write_hundred, quiet);
    lab.run_until(Instant(2_500_000));
    let hits = impair(&mut lab, Links::one(MA, MB), impairment, Span::millis(50));
    lab.run_until(ms(60_000));
    let (last, count) = (arrivals(&lab, B).last().expect("it started").0, hits.count(&lab));
    (lab.received(B), last, lab, count)
}

#[test]
fn impaired_connections_deliver_late_but_lose_nothing() {
    let expected: Vec<u64> = (0..100).collect();
    let none = Impairment::default();
    let tail =
        Latency::Exponential { min: Span::millis(1), mean: Span::millis(50), max: Span::secs(1) };
    for (impairment, late) in [
        (Impairment { loss_ppm: 300_000, ..none }, true),
        (Impairment { loss_ppm: 300_000, loss_burst: 8, ..none }, true),
        // The first retransmission is sent after the impairment ends.
        (Impairment { loss_ppm: ALWAYS, ..none }, true),
        (Impairment { corrupt_ppm: 300_000, ..none }, true),
        (Impairment { tail_ppm: 300_000, tail, ..none }, true),
        (Impairment::slow(Span::millis(400)), true),
        (Impairment::clog(), false),
        (Impairment { speed: Some(10_000), ..none }, false),
    ] {
        let (received, last, _, hits) = run_impaired_conn(reliable_network(), impairment);
        assert_eq!(received, expected, "{impairment:?}");
        assert!(hits >= 10 && (last > ms(103)) == late, "{impairment:?}: {hits} hits, {last}");
        assert!(last < ms(700), "{impairment:?}: {last}");
    }
    let doubled = Impairment { duplicate_ppm: ALWAYS, reorder_ppm: ALWAYS, ..none };
    let strange = Impairment { reorder_extra: Span::secs(1), ..doubled };
    let (received, last, _, hits) = run_impaired_conn(reliable_network(), strange);
    assert_eq!(
        (received, last, hits),
        (expected, ms(103), 0),
        "connections drop copies, keep order"
    );
}

#[test]
fn flipped_bits_reach_a_reader_only_without_checksums() {
    let impairment = Impairment { corrupt_ppm: ALWAYS / 2, ..Impairment::default() };
    let (received, _, lab, _) = run_impaired_conn(reliable_network(), impairment);
    assert_eq!((received.len(), lab.corrupted().delivered), (100, 0));
    assert!(lab.corrupted().detected > 10);
    let (received, _, lab, hits) =
        run_impaired_conn(NetworkSpec { checksums: false, ..reliable_network() }, impairment);
    let wrong = received.iter().zip(0..).filter(|(heard, number)| *heard != number).count() as u64;
    assert_eq!((received.len(), lab.corrupted().delivered), (100, wrong));
    assert!(wrong > 5 && lab.corrupted().detected > 5);
    assert!(hits >= wrong + lab.corrupted().detected);
}

#[test]
fn a_network_may_have_a_heavy_tail_itself() {
    let latency = Latency::Pareto { min: Span::micros(500), shape: 100, max: Span::millis(200) };
    let mut lab = three_nodes(NetworkSpec { latency, ..reliable_network() }, send_hundred, quiet);
    lab.run_until(ms(1_000));
    let received = lab.received(B);
    assert_eq!(received.len(), 100);
    assert!(received.windows(2).any(|pair| pair[0] > pair[1]), "some are overtaken");
    assert!(arrivals(&lab, B).iter().skip(1).all(|s| s.0 >= Instant(500_000)));
    assert!(!Latency::Pareto { min: Span::ZERO, shape: 100, max: Span::ZERO }.is_valid());
}
