//! Generates the random fault plan of a seed.
//!
//! Each seed first chooses the subset of fault kinds that it uses (Groce et al., Swarm Testing,
//! 2012). Faults tend to follow each other closely, because a system is most vulnerable while it
//! recovers.

use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::{Drift, Share, SignedSpan};

use crate::fault::roster::{Member, Roster, SYNC, WRITE};
use crate::fault::{ALL, FaultBudget, FaultKind, ProtocolFault, Ways};

struct Planner<'a> {
    random: RandomStream,
    roster: &'a Roster,
    budget: &'a FaultBudget,
    /// Length of the fault phase, in milliseconds.
    length: u64,
}

/// Returns faults that start within `duration`, in the order of time.
pub(crate) fn draw(
    seed: u64,
    roster: &Roster,
    budget: &FaultBudget,
    duration: Span,
) -> Vec<ProtocolFault> {
    // Pair each kind with a sign, so that forward and backward clock steps count as two kinds.
    let mut allowed = Vec::new();
    for &kind in &budget.kinds {
        if kind == FaultKind::StepClock {
            if budget.forward_steps {
                allowed.push((kind, 1));
            }
            if budget.backward_steps {
                allowed.push((kind, -1));
            }
        } else if kind != FaultKind::Command || !roster.commands.is_empty() {
            allowed.push((kind, 1));
        }
    }
    if allowed.is_empty() || budget.faults == 0 {
        return Vec::new();
    }
    let random = RandomStream::new(seed, &[fingerprint(b"faults")]);
    let mut planner =
        Planner { random, roster, budget, length: duration.as_millis().max(10) as u64 };
    // Background faults impair the network for a long time. The other kinds are single events.
    let (background, events): (Vec<_>, Vec<_>) =
        allowed.into_iter().partition(|(kind, _)| weight(*kind) == 0);
    let mut faults = Vec::new();
    for (kind, sign) in background {
        if planner.percent(if events.is_empty() { 70 } else { 35 }) {
            faults.extend(planner.fault(kind, sign, None));
        }
    }
    // Choose this seed's subset of the event kinds, and list each as often as its weight.
    let mut kinds = Vec::new();
    while kinds.is_empty() && !events.is_empty() {
        let used = events.iter().filter(|_| planner.percent(50));
        kinds.extend(used.flat_map(|choice| std::iter::repeat_n(*choice, weight(choice.0))));
    }
    let count = planner.random.between(budget.faults.div_ceil(2), budget.faults) as usize;
    let replays = budget.kinds.contains(&FaultKind::DuplicatePackets) && planner.percent(50);
    if !kinds.is_empty() {
        for _ in faults.len()..count {
            let (kind, sign) = planner.pick(&kinds);
            let Some(fault) = planner.fault(kind, sign, faults.last()) else { continue };
            if replays && weight(kind) > 1 && planner.percent(50) {
                faults.extend(planner.replay_into(&fault));
            }
            faults.push(fault);
        }
    }
    faults.truncate(count);
    faults.sort_by_key(|fault| fault.at);
    faults
}

/// Returns the relative frequency of a kind. Kinds with 0 are drawn at most once and last long, as
/// the background of the others.
const fn weight(kind: FaultKind) -> usize {
    use FaultKind::*;
    match kind {
        LosePackets | DuplicatePackets | ReorderPackets => 0,
        Isolate | CrashMachine => 4,
        Crash | Pause | Cut | Command => 2,
        _ => 1,
    }
}

impl Planner<'_> {
    /// Returns true with a probability of `chance` percent.
    fn percent(&mut self, chance: u64) -> bool {
        self.random.below(100) < chance
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.random.below(items.len() as u64) as usize]
    }

    /// Draws up to `max` milliseconds. A protocol's timeouts are unknown, so half of the draws are
    /// spread over three orders of magnitude.
    fn span(&mut self, max: u64) -> Span {
        let max = if self.percent(50) { max } else { max >> self.random.below(10) };
        Span::millis(self.random.between(1, max.max(1)))
    }

    /// Generates one fault. Returns `None` if the kind has no possible target. `sign` is the
    /// direction of a clock step.
    fn fault(
        &mut self,
        kind: FaultKind,
        sign: i64,
        previous: Option<&ProtocolFault>,
    ) -> Option<ProtocolFault> {
        use FaultKind::*;
        let (roster, length) = (self.roster, self.length);
        let strikes_clients = kind.has_peers() || matches!(kind, Pause | StepClock | DriftClock);
        let is_client = strikes_clients && self.percent(35);
        let is_target =
            |member: &Member| kind.reaches_spared() || !self.budget.spared.contains(&member.group);
        // The chosen candidates (clients or servers), and the other side as a fallback if there are
        // none.
        let candidates = [is_client, !is_client && strikes_clients].map(|is_client| {
            roster.select(|member| member.is_client == is_client && is_target(member))
        });
        let member = &roster.members[self.pick(candidates.iter().find(|list| !list.is_empty())?)];
        let mut fault = ProtocolFault::new(kind, &member.name);
        fault.at = Instant::ZERO + Span::millis(self.random.below(length * 4 / 5));
        // Often start shortly after the beginning or the end of the previous fault.
        if let Some(previous) = previous
            && self.percent(40)
        {
            let after = self.pick(&[Span::ZERO, previous.duration]) + self.span(length / 20);
            if previous.at.0 + after.0 < Span::millis(length * 9 / 10).0 {
                fault.at = previous.at + after;
            }
        }
        let is_at_start = self.percent(8);
        if is_at_start {
            fault.at = Instant::ZERO;
        } else if !roster.roles.is_empty() && self.percent(50) {
            fault.target =
                self.pick(&Vec::from_iter(roster.roles.iter().map(|(name, _)| *name))).to_string();
        }
        let (mut duration, shift) = (self.span(length * 2 / 5), self.span(length / 2));
        match kind {
            Crash | CrashMachine if self.percent(15) => fault.target = member.group.to_string(),
            Isolate | Cut => self.choose_links(&mut fault, member),
            LosePackets | DuplicatePackets | ReorderPackets => {
                match self.random.below(3) {
                    0 => fault.target = ALL.to_string(),
                    1 => std::mem::swap(&mut fault.target, &mut fault.peers),
                    _ => {}
                }
                fault.at = Instant::ZERO + Span::millis(self.random.below(length / 4));
                duration = Span::millis(self.random.between(length / 4, length));
            }
            StepClock => fault.step = SignedSpan(sign * self.pick(&[1, 1, 100]) * shift.0 as i64),
            Command => {
                let (target, command) = self.pick(&roster.commands);
                (fault.target, fault.command) = (target.to_string(), command.to_string());
            }
            _ => {}
        }
        // Let some crashes and pauses wait for a point in the code, such as a send or a sync.
        if (kind.kills() || kind == Pause) && (is_at_start || self.percent(50)) {
            let mut points = roster.all_points();
            points.retain(|point| !member.is_client || ![WRITE, SYNC].contains(point));
            fault.point = Some(self.pick(&points).to_string());
            fault.nth = self.random.between(1, 4);
        }
        for key in kind.keys() {
            match *key {
                "for" | "down" => {
                    fault.duration = duration.min(Span::millis(length) - Span(fault.at.0))
                }
                "ways" | "symmetric" => fault.ways = Ways::Out,
                "late" => fault.late = shift,
                "by" if kind == DriftClock => fault.drift = Drift(self.pick(&[10_000, 100_000])),
                "share" => fault.share = Share::percent(self.pick(&[2, 10, 25, 50])),
                _ => {}
            }
        }
        Some(fault)
    }

    /// Duplicates the last messages to a fault's target, so that they arrive again during the fault
    /// or soon after. A stale message does most harm to a process that has missed a change or lost
    /// its memory.
    fn replay_into(&mut self, fault: &ProtocolFault) -> Option<ProtocolFault> {
        let duration = Span::millis(self.random.between(1, self.length / 10));
        let end = fault.duration.as_millis() as u64;
        let begin = if fault.kind.kills() { end } else { 0 };
        Some(ProtocolFault {
            peers: fault.target.clone(),
            at: Instant(fault.at.0.checked_sub(duration.0)?),
            duration,
            ways: Ways::Out,
            share: Share::percent(100),
            after: duration + Span::millis(self.random.between(begin, end + self.length / 50)),
            ..ProtocolFault::new(FaultKind::DuplicatePackets, ALL)
        })
    }

    /// Chooses both sides of a partition or cut. Clients often reach both.
    fn choose_links(&mut self, fault: &mut ProtocolFault, member: &Member) {
        let roster = self.roster;
        let is_peer = |other: &Member| !other.is_client && other.name != member.name;
        let servers = Vec::from_iter(roster.members.iter().filter(|other| is_peer(other)));
        if !servers.is_empty() {
            let other = self.pick(&servers);
            fault.peers = self.pick(&[ALL, other.group, other.group, &other.name]).to_string();
            if servers.len() > 2 && fault.peers != other.name {
                for server in servers.iter() {
                    if self.percent(20) {
                        fault.target += &format!(",{}", server.name);
                    }
                }
            }
        }
        if fault.kind == FaultKind::Cut && self.percent(50) {
            // Reverse the direction: the peers, without the targets, become the senders.
            let rest = fault.target.split(',').map(|name| format!(",-{name}"));
            let senders = fault.peers.clone() + &String::from_iter(rest);
            fault.peers = std::mem::replace(&mut fault.target, senders);
        }
    }
}
