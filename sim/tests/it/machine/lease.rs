//! A lease: a server grants it to one client at a time, and the holder acts on a resource. No
//! client may act after a later holder has acted.
//!
//! Protections: monotonic clocks, a margin for clock drift, and a resource that rejects older
//! fencing tokens.

use stormglass_sim::fault::{ClockStep, Fault, Thaw};
use stormglass_sim::machine::MachineSpec;
use stormglass_sim::node::{Event, NodeId};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::world::World;

use super::{
    Cx, EPOCH, Log, MAIN, NamedValue, Plan, Row, TestMessage, Verdict, default_spec, jitter,
    machine, machines, no_faults, node_on,
};

const SERVER: NodeId = node_on(0);
const RESOURCE: NodeId = node_on(3);
/// Duration of a lease.
const TERM: Span = Span::millis(100);
/// Maximum clock drift, in percent.
const MAX_DRIFT: u64 = 20;

#[derive(Clone, Copy, Debug)]
pub(super) struct Config {
    uses_wall_clock: bool,
    allows_for_drift: bool,
    fenced: bool,
}

#[derive(Clone, Debug)]
pub(super) enum Actor {
    Server { config: Config, granted_at: Option<Instant>, token: u64 },
    Client { config: Config, start_delay: Span, token: u64, until: Instant, expired: bool },
    Resource { config: Config, newest: u64 },
}

impl Config {
    fn now(self, cx: &Cx<'_>) -> Instant {
        if self.uses_wall_clock { cx.wall_clock() } else { cx.now() }
    }
    /// Returns the time for which a client considers its lease valid.
    fn term(self) -> Span {
        if self.allows_for_drift { TERM.scale(100 - MAX_DRIFT, 100 + MAX_DRIFT) } else { TERM }
    }
}

impl Actor {
    pub(super) fn on_event(&mut self, event: Event<TestMessage>, cx: &mut Cx<'_>) {
        match (self, event) {
            (
                Actor::Server { config: way, granted_at: lent, token: right },
                Event::Datagram { from, message: TestMessage::Ask(asked) },
            ) => {
                let now = way.now(cx);
                if lent.is_none_or(|lent| now.since(lent) >= TERM) {
                    *lent = Some(now);
                    *right += 1;
                    cx.send(from, TestMessage::Answer(*right, asked));
                }
            }
            (Actor::Client { start_delay: begins, .. }, Event::Start) => {
                cx.set_timer(MAIN, *begins, 0);
            }
            (
                Actor::Client { config: way, token: right, until, .. },
                Event::Datagram { message: TestMessage::Answer(lent, asked), .. },
            ) => {
                (*right, *until) = (lent, Instant(asked) + way.term());
            }
            (
                Actor::Client { config: way, token: right, until, expired: over, .. },
                Event::Timer { .. },
            ) => {
                let now = way.now(cx);
                if *right == 0 {
                    cx.send(SERVER, TestMessage::Ask(now.nanos()));
                } else if now < *until && !*over {
                    cx.spend(MAIN, Span::millis(2));
                    cx.send(RESOURCE, TestMessage::Do(*right, 0));
                } else {
                    *over = true;
                }
                cx.set_timer(MAIN, Span::millis(3), 0);
            }
            (
                Actor::Resource { config: way, newest },
                Event::Datagram { message: TestMessage::Do(right, _), .. },
            ) if right >= *newest || !way.fenced => {
                *newest = right.max(*newest);
                cx.observe(NamedValue("acted", right));
            }
            _ => {}
        }
    }
}

fn cluster(seed: u64, config: Config, spec: fn(u16) -> MachineSpec) -> World<super::Actor, Log> {
    let mut world = machines(seed, 4, spec);
    let client = |begins| Actor::Client {
        config,
        start_delay: Span::millis(begins),
        token: 0,
        until: Instant::ZERO,
        expired: false,
    };
    let actors = [
        Actor::Server { config, granted_at: None, token: 0 },
        client(1),
        client(10),
        Actor::Resource { config, newest: 0 },
    ];
    for (number, actor) in (0..).zip(actors) {
        world.boot(node_on(number), super::Actor::Lease(actor));
    }
    world
}

fn verdict(log: &Log) -> Verdict {
    let acted = log.numbers("acted");
    if let Some(pair) = acted.windows(2).find(|pair| pair[1] < pair[0]) {
        return Verdict::Wrong(format!("{} acted after {}", pair[1], pair[0]));
    }
    if acted.contains(&1) && acted.contains(&2) { Verdict::Right } else { Verdict::Stopped }
}

const PLAIN: Config = Config { uses_wall_clock: false, allows_for_drift: false, fenced: false };

fn by_clock(seed: u64, protected: bool) -> World<super::Actor, Log> {
    cluster(seed, Config { uses_wall_clock: !protected, ..PLAIN }, default_spec)
}

fn by_bound(seed: u64, protected: bool) -> World<super::Actor, Log> {
    cluster(seed, Config { allows_for_drift: protected, ..PLAIN }, default_spec)
}

/// The first client's clock runs slow from the start.
#[test]
fn a_machine_has_a_clock_of_its_own_rate() {
    let slow = |number| MachineSpec {
        clock_ppm: if number == 1 { -150_000 } else { 0 },
        ..MachineSpec::default()
    };
    for seed in 0..super::SEEDS {
        for (bounded, right) in [(false, false), (true, true)] {
            let mut world = cluster(seed, Config { allows_for_drift: bounded, ..PLAIN }, slow);
            world.run_until(Instant(1_000_000_000));
            assert_eq!(verdict(world.watcher()) == Verdict::Right, right, "{bounded}, {seed}");
        }
    }
}

fn by_fence(seed: u64, protected: bool) -> World<super::Actor, Log> {
    cluster(seed, Config { fenced: protected, ..PLAIN }, default_spec)
}

/// Schedules `fault` for a time at which the first client holds the lease.
fn during_lease(seed: u64, fault: Fault) -> Plan {
    Vec::from([(20_000 + jitter(seed), fault)])
}

pub(super) fn rows() -> Vec<Row> {
    let row = |name, world, plan| Row {
        name,
        world,
        base_plan: no_faults,
        plan,
        verdict,
        min_failures: super::SEEDS,
        may_stop: false,
    };
    let at_work = |name, plan| Row { min_failures: 5, ..row(name, by_fence, plan) };
    Vec::from([
        row("a client's wall clock is stepped back", by_clock, |seed| {
            let step = ClockStep::Back(Span::millis(50));
            during_lease(seed, Fault::StepClock { machine: machine(1), step })
        }),
        row("the server's wall clock is stepped forward", by_clock, |seed| {
            let step = ClockStep::Forward(Span::millis(500));
            during_lease(seed, Fault::StepClock { machine: machine(0), step })
        }),
        row("a client's wall clock is set", by_clock, |seed| {
            let offset = ClockStep::Forward(EPOCH - Span::millis(50));
            during_lease(seed, Fault::SetClock { machine: machine(1), offset })
        }),
        row("a client's wall clock stands still and jumps", by_clock, |seed| {
            let (machine, duration) = (machine(1), Span::millis(150));
            during_lease(seed, Fault::FreezeClock { machine, duration, then: Thaw::Jumps })
        }),
        row("a client's wall clock stands still and resumes", by_clock, |seed| {
            let (machine, duration) = (machine(1), Span::millis(50));
            during_lease(seed, Fault::FreezeClock { machine, duration, then: Thaw::Resumes })
        }),
        row("a client's wall clock is smeared", by_clock, |seed| {
            let (step, duration) = (ClockStep::Back(Span::millis(60)), Span::millis(80));
            during_lease(seed, Fault::SmearClock { machine: machine(1), step, duration })
        }),
        row("the server's wall clock strobes", by_clock, |seed| {
            let (delta, period) = (Span::millis(500), Span::millis(10));
            let (machine, duration) = (machine(0), Span::millis(60));
            during_lease(seed, Fault::StrobeClock { machine, delta, period, duration })
        }),
        row("a client's clocks run slow", by_bound, |seed| {
            let (machine, duration) = (machine(1), Span::secs(1));
            during_lease(seed, Fault::DriftClock { machine, ppm: -190_000, duration })
        }),
        at_work("a client is paused at work", |seed| {
            let (node, duration) = (node_on(1), Span::millis(150));
            during_lease(seed, Fault::Pause { node, duration })
        }),
        at_work("a client's machine is slow", |seed| {
            let (machine, duration) = (machine(1), Span::millis(50));
            during_lease(seed, Fault::SlowCpu { machine, factor_percent: 10_000, duration })
        }),
    ])
}
