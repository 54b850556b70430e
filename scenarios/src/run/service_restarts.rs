//! Services that end by themselves: whoever cannot trust his disk any more stops, and his machine's
//! init system starts him again. Whether he can go on then is for him to say; one who ends again
//! and again is named where nothing goes on.

use stormglass_format::scenario::Role;
use stormglass_sim::fault::Fault;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use super::Run;
use super::fault_effects::Endings;
use crate::checkers::pending::Failing;

/// What the init systems of the machines keep running. Workers are left to their supervisors.
const SERVICES: [Role; 7] = [
    Role::Coordinator,
    Role::Broker,
    Role::Store,
    Role::Receiver,
    Role::Supervisor,
    Role::Table,
    Role::Writer,
];

/// One that ended this often after the last fault is taken for one that cannot go on.
const HOPELESS: u32 = 3;

impl Run {
    /// Looks for services that have ended, and starts those again whose time has come.
    pub(super) fn keep_services(&mut self) {
        let turnover = Some(self.world.turnover());
        if self.served == turnover {
            return;
        }
        let now = self.world.now();
        let after = self.setup.scenario.cluster.restart_delay;
        let mut all_up = true;
        for node in SERVICES.iter().flat_map(|role| self.places.all(*role)) {
            all_up &= self.world.is_up(node);
            let known = self.ended.iter().position(|(_, ended)| *ended == node);
            let is_up = self.world.is_up(node) || !self.world.is_machine_up(node.machine);
            match known {
                Some(at) if is_up => drop(self.ended.remove(at)),
                Some(at) if self.ended[at].0 <= now => {
                    self.ended.remove(at);
                    let _ = self.world.inject(&Fault::Start { node });
                }
                None if !is_up && !self.is_struck(node, now) => {
                    self.ended.push((now + after, node));
                    note(&mut self.endings, node, now, self.healed);
                }
                _ => {}
            }
        }
        self.served = turnover.filter(|_| all_up && self.ended.is_empty());
    }

    /// The services that keep the run from finishing, if most of a role exit again and again.
    pub(super) fn failing(&self) -> Option<Failing> {
        let roles = [Role::Broker, Role::Receiver, Role::Store, Role::Coordinator, Role::Table];
        roles.into_iter().find_map(|role| self.failing_of(role))
    }

    fn failing_of(&self, role: Role) -> Option<Failing> {
        let all = self.places.all(role);
        let hopeless = |of: &&Endings| of.times >= HOPELESS && of.last >= self.healed;
        let failing = self.endings.iter().filter(|of| all.contains(&of.node)).filter(hopeless);
        let failing: Vec<&Endings> = failing.collect();
        let (processes, of) = (failing.len(), all.len());
        let node = match failing[..] {
            [one] => Some(one.node),
            _ => None,
        };
        let times = failing.iter().map(|of| of.times).sum();
        (2 * processes > of).then_some(Failing { role, processes, of, node, times })
    }

    /// Whether a fault keeps it down, which says itself for how long.
    fn is_struck(&self, node: NodeId, now: Instant) -> bool {
        let name = self.places.name(node);
        let mut both = self.setup.plan.faults.iter().zip(&self.faults);
        let repaired = self.later.iter().any(|later| later.what == Fault::Start { node });
        repaired
            || both.any(|(planned, state)| {
                let lasting = planned.action.lasting().copied().unwrap_or(Span::ZERO);
                let struck = state.resolved.as_ref().filter(|struck| struck.target == name);
                struck.is_some_and(|struck| struck.at + lasting >= now)
            })
    }
}

/// Takes note of a service that ended by itself, unless faults were still to heal.
fn note(all: &mut Vec<Endings>, node: NodeId, now: Instant, healed: Instant) {
    if now < healed {
        return;
    }
    match all.iter_mut().find(|endings| endings.node == node) {
        // Another fault has struck since: what was before it shows nothing.
        Some(of) if of.last < healed => (of.times, of.last) = (1, now),
        Some(of) => (of.times, of.last) = (of.times + 1, now),
        None => all.push(Endings { node, times: 1, last: now }),
    }
}
