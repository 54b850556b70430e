//! Tests of the network model.

use super::*;

fn net() -> (Net, RngRoot) {
    (Net::new(NetworkSpec::uniform(Span(10), Span(20))), RngRoot::new(1))
}

#[test]
fn links_are_made_when_used_and_found_again() {
    let (mut net, rng) = net();
    for from in 0..40u16 {
        for to in (0..40u16).filter(|to| *to != from) {
            let id = net.link(MachineId(from), MachineId(to), &rng);
            assert_eq!(id as usize, net.links.len() - 1);
        }
    }
    for (id, link) in net.links.clone().iter().enumerate() {
        assert_eq!(net.link(link.from, link.to, &rng) as usize, id);
    }
    assert_eq!(net.links.len(), 40 * 39);
}

#[test]
fn a_draw_does_not_depend_on_other_links_nor_on_what_else_is_drawn() {
    let (mut net, rng) = net();
    let (a, b, c) = (MachineId(0), MachineId(1), MachineId(2));
    let link = net.link(a, b, &rng);
    let alone: Vec<Arrivals> = (0..50).map(|_| net.sample_datagram(link)).collect();
    let mut lossy = Net::new(NetworkSpec { loss_ppm: 500_000, ..net.spec.clone() });
    let other = lossy.link(a, c, &rng);
    let link = lossy.link(a, b, &rng);
    let mut lost = 0;
    for flight in alone {
        lossy.sample_datagram(other);
        let now = lossy.sample_datagram(link);
        lost += u32::from(now.first.is_none());
        assert!(now.first.is_none() || now == flight);
    }
    assert!((10..40).contains(&lost), "{lost}");
}

#[test]
fn latencies_fill_their_closed_range() {
    let (mut net, rng) = net();
    let link = net.link(MachineId(0), MachineId(1), &rng);
    let mut seen = [0; 32];
    for _ in 0..10_000 {
        seen[net.sample_datagram(link).first.expect("nothing is lost").0 as usize] += 1;
    }
    assert!(seen[..10].iter().chain(&seen[21..]).all(|&n| n == 0));
    assert!(seen[10..=20].iter().all(|&n| n > 700), "{seen:?}");
}

#[test]
fn a_packet_has_met_every_cut_that_healed_after_it_left() {
    let (mut net, rng) = net();
    let link = net.link(MachineId(0), MachineId(1), &rng);
    let other = net.link(MachineId(1), MachineId(0), &rng);
    assert!(!net.was_cut_since(link, Instant(5)));
    net.cut(link, ArmedId(0));
    net.cut(link, ArmedId(1));
    let mut hits = [0; 2];
    net.count_blocked(link, &mut hits);
    assert_eq!(hits, [1, 1]);
    assert!(net.was_cut_since(link, Instant(5)) && !net.was_cut_since(other, Instant(5)));
    assert!(!net.heal(link, Instant(10)) && net.is_cut(link));
    assert!(net.heal(link, Instant(20)) && !net.is_cut(link));
    assert!(net.was_cut_since(link, Instant(19)) && !net.was_cut_since(link, Instant(20)));
    assert!(!net.was_cut_since(other, Instant(19)));
}

/// Regression test (swarm-time, seed 2035). A message that a clog delayed by four seconds blocked
/// the receiver's NIC for all later messages, which left three coordinators without a leader.
#[test]
fn a_message_that_arrives_later_does_not_hold_up_those_before_it() {
    let ms = |ms: u64| Instant(ms * 1_000_000);
    let mut nic = nic::Nic::new(Some(1_000_000));
    let mut arrives = |at, bytes| nic.receive(ms(0), at, Span::ZERO, bytes, &mut []);
    assert_eq!(arrives(ms(4_000), 2_000), ms(4_002));
    assert_eq!(arrives(ms(10), 2_000), ms(12));
    assert_eq!(arrives(ms(11), 2_000), ms(14), "one by one");
    assert_eq!(arrives(ms(3_999), 3_000), ms(4_004), "before and after the first one");
    assert_eq!(arrives(ms(4_001), 1_000), ms(4_005));
}

#[test]
fn a_packet_takes_longer_from_one_zone_to_another() {
    let spec = NetworkSpec { between_zones: Span(1_000), ..net().0.spec };
    let (mut net, rng) = (Net::new(spec), RngRoot::new(1));
    net.zones = vec![1, 1, 2];
    for (to, longer) in [(1, 0), (2, 1_000)] {
        let link = net.link(MachineId(0), MachineId(to), &rng);
        let times =
            [net.sample_datagram(link).first.expect("nothing is lost"), net.sample_segment(link)];
        assert!(
            times.iter().all(|time| (longer + 10..=longer + 20).contains(&time.0)),
            "{times:?}"
        );
    }
}
