//! A lease among five members. At most one may hold it at a time, and it must not stay vacant.

use std::collections::BTreeSet;

use stormglass_sim::hash::Mixer;
use stormglass_sim::machine::MachineSpec;
use stormglass_sim::net::NetworkSpec;
use stormglass_sim::node::{
    Context, Event, Lane, MachineId, Message, NoName, NodeId, Observation, Process, Protocol,
};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::watch::{Stamp, Watch, Watcher};
use stormglass_sim::world::World;

use super::{TimedFault, Verdict, ms, run_with_faults};

pub(crate) const MEMBERS: u16 = 5;

/// Interval at which the holder renews the lease.
const RENEW_INTERVAL: Span = Span::millis(20);
/// Duration of the lease, measured from the request.
const LEASE_TERM: Span = Span::millis(60);
/// Time after a grant during which a member grants to no other member.
const GRANT_TERM: Span = Span::millis(100);

/// Disabled protection, needed only under a network partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lacks {
    /// Majority consent. Without it, a member claims the lease unless it has recently received a
    /// claim from a lower number.
    Majority,
}

#[derive(Clone, Debug)]
enum LeaseMessage {
    Ask(Instant),
    /// Reply to the request made at this time.
    Grant(Instant),
}

impl Message for LeaseMessage {
    fn wire_size(&self) -> u64 {
        64
    }
    fn digest(&self, into: &mut Mixer) {
        match self {
            LeaseMessage::Ask(at) => into.pair(1, at.0),
            LeaseMessage::Grant(at) => into.pair(2, at.0),
        }
    }
}

/// Observation that the reporting member holds the lease until this time.
#[derive(Clone, Copy, Debug)]
struct HeldUntil(Instant);
impl Observation for HeldUntil {
    fn digest(&self, into: &mut Mixer) {
        into.word(self.0.0);
    }
}

#[derive(Clone, Debug)]
struct Member {
    lacks: Option<Lacks>,
    /// Recipient and expiry of this member's last grant.
    last_grant: (NodeId, Instant),
    requested_at: Instant,
    granted: BTreeSet<NodeId>,
    held_until: Instant,
    /// Time of the last claim received from a member with a lower number.
    last_lower_claim: Instant,
}

fn members() -> impl Iterator<Item = NodeId> {
    (0..MEMBERS).map(|machine| NodeId::new(machine, 1))
}

impl Protocol for Member {
    type Message = LeaseMessage;
    type Observation = HeldUntil;
    type Probe = NoName;
    type PlantedBug = NoName;
    type BuggifyPoint = NoName;
    type Site = NoName;
    type Image = Self;
}

impl Process for Member {
    type Protocol = Self;

    fn on_event(&mut self, _: Lane, event: Event<LeaseMessage>, cx: &mut dyn Context<Self>) {
        let (me, now) = (cx.me(), cx.now());
        match event {
            Event::Start => {
                cx.set_timer(Lane(0), RENEW_INTERVAL, 0);
            }
            Event::Timer { .. } if self.lacks == Some(Lacks::Majority) => {
                if now.since(self.last_lower_claim) > LEASE_TERM || me.machine == MachineId(0) {
                    cx.observe(HeldUntil(now + RENEW_INTERVAL));
                    members()
                        .filter(|to| *to != me)
                        .for_each(|to| cx.send(to, LeaseMessage::Ask(now)));
                }
                cx.set_timer(Lane(0), RENEW_INTERVAL, 0);
            }
            Event::Timer { .. } => {
                if self.try_grant(me, now) {
                    (self.requested_at, self.granted) = (now, BTreeSet::from([me]));
                    members()
                        .filter(|to| *to != me)
                        .for_each(|to| cx.send(to, LeaseMessage::Ask(now)));
                }
                let holds = self.held_until > now;
                let wait = if holds {
                    RENEW_INTERVAL
                } else {
                    RENEW_INTERVAL + Span(cx.below(4 * GRANT_TERM.0))
                };
                cx.set_timer(Lane(0), wait, 0);
            }
            Event::Datagram { from, message: LeaseMessage::Ask(at) } => {
                if from.machine < me.machine {
                    self.last_lower_claim = now;
                }
                if self.lacks.is_none() && self.try_grant(from, now) {
                    cx.send(from, LeaseMessage::Grant(at));
                }
            }
            Event::Datagram { from, message: LeaseMessage::Grant(at) }
                if at == self.requested_at =>
            {
                self.granted.insert(from);
                let until = self.requested_at + LEASE_TERM;
                if self.granted.len() * 2 > usize::from(MEMBERS) && until > now.max(self.held_until)
                {
                    self.held_until = until;
                    cx.observe(HeldUntil(until));
                }
            }
            _ => {}
        }
    }
}

impl Member {
    /// Grants the lease to `to` unless a grant to another member is still valid. Returns whether it
    /// did.
    fn try_grant(&mut self, to: NodeId, now: Instant) -> bool {
        let free = self.last_grant.0 == to || self.last_grant.1 <= now;
        if free {
            self.last_grant = (to, now + GRANT_TERM);
        }
        free
    }
}

/// Holder, start and end of each lease.
#[derive(Clone, Debug, Default)]
struct Holders(Vec<(NodeId, Instant, Instant)>);
impl Watcher<Member> for Holders {
    fn on_observation(&mut self, at: Stamp, held: &HeldUntil) -> Watch {
        self.0.push((at.node, at.time, held.0));
        Watch::Continue
    }
}

pub(crate) fn run(seed: u64, lacks: Option<Lacks>, faults: &[TimedFault]) -> Verdict {
    let mut world = World::new(seed, NetworkSpec::default(), Holders::default());
    for node in members() {
        world.add_machine(MachineSpec::default());
        let never = Instant::ZERO;
        let bound = (node, never);
        let granted = BTreeSet::new();
        let member = Member {
            lacks,
            last_grant: bound,
            requested_at: never,
            granted,
            held_until: never,
            last_lower_claim: never,
        };
        world.boot(node, member);
    }
    let hit = run_with_faults(&mut world, faults, ms(4_000));
    let Holders(held) = world.watcher();
    let overlap = held.iter().enumerate().find_map(|(at, lease)| {
        let other = held[..at].iter().rfind(|other| other.0 != lease.0 && other.2 > lease.1)?;
        Some((other, lease))
    });
    let outcome = match overlap {
        Some((one, other)) => Err(format!("two hold it: {one:?} and {other:?}")),
        None => [ms(500)..ms(1_000), ms(1_500)..ms(2_000), ms(3_500)..ms(4_000)]
            .iter()
            .find(|span| !held.iter().any(|(_, from, _)| span.contains(from)))
            .map_or(Ok(()), |span| Err(format!("nobody held it in {span:?}"))),
    };
    Verdict { outcome, all_hit: hit }
}
