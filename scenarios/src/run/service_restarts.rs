//! Restarts services that exit by themselves. A service exits when it can no longer trust its disk,
//! and its machine's init system restarts it. If the run then stalls, the report names the services
//! that keep exiting.

use stormglass_format::scenario::Role;
use stormglass_sim::fault::Fault;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use super::Run;
use super::fault_effects::ServiceExits;
use crate::checkers::pending::CrashLoop;

/// Roles that the machines' init systems keep running. Workers are restarted by their supervisors.
const SERVICES: [Role; 7] = [
    Role::Coordinator,
    Role::Broker,
    Role::Store,
    Role::Receiver,
    Role::Supervisor,
    Role::Table,
    Role::Writer,
];

/// Number of exits after the last fault from which a service counts as permanently failing.
const CRASH_LOOP_EXITS: u32 = 3;

impl Run {
    /// Finds services that have exited, and restarts those whose delay has passed.
    pub(super) fn restart_services(&mut self) {
        let turnover = Some(self.world.lifecycle_changes());
        if self.all_up_turnover == turnover {
            return;
        }
        let now = self.world.now();
        let delay = self.setup.scenario.cluster.restart_delay;
        let mut all_up = true;
        for node in SERVICES.iter().flat_map(|role| self.layout.nodes(*role)) {
            all_up &= self.world.is_up(node);
            let pending = self.pending_restarts.iter().position(|(_, ended)| *ended == node);
            let is_up = self.world.is_up(node) || !self.world.is_machine_up(node.machine);
            match pending {
                Some(at) if is_up => drop(self.pending_restarts.remove(at)),
                Some(at) if self.pending_restarts[at].0 <= now => {
                    self.pending_restarts.remove(at);
                    let _ = self.world.inject(&Fault::Start { node });
                }
                None if !is_up && !self.is_held_down(node, now) => {
                    self.pending_restarts.push((now + delay, node));
                    count_exit(&mut self.service_exits, node, now, self.healed_at);
                }
                _ => {}
            }
        }
        self.all_up_turnover = turnover.filter(|_| all_up && self.pending_restarts.is_empty());
    }

    /// Returns the services that keep the run from finishing, if a majority of one role keeps
    /// exiting.
    pub(super) fn failing_services(&self) -> Option<CrashLoop> {
        let roles = [Role::Broker, Role::Receiver, Role::Store, Role::Coordinator, Role::Table];
        roles.into_iter().find_map(|role| self.failing_in_role(role))
    }

    fn failing_in_role(&self, role: Role) -> Option<CrashLoop> {
        let all = self.layout.nodes(role);
        let keeps_exiting =
            |of: &&ServiceExits| of.count >= CRASH_LOOP_EXITS && of.last >= self.healed_at;
        let failing =
            self.service_exits.iter().filter(|of| all.contains(&of.node)).filter(keeps_exiting);
        let failing: Vec<&ServiceExits> = failing.collect();
        let (processes, of) = (failing.len(), all.len());
        let node = match failing[..] {
            [one] => Some(one.node),
            _ => None,
        };
        let times = failing.iter().map(|of| of.count).sum();
        (2 * processes > of).then_some(CrashLoop { role, processes, total: of, node, exits: times })
    }

    /// Whether a fault keeps the process down. The fault then determines when it restarts.
    fn is_held_down(&self, node: NodeId, now: Instant) -> bool {
        let name = self.layout.name(node);
        let mut both = self.setup.plan.faults.iter().zip(&self.faults);
        let has_repair =
            self.scheduled_steps.iter().any(|later| later.fault == Fault::Start { node });
        has_repair
            || both.any(|(planned, state)| {
                let lasting = planned.action.lasting().copied().unwrap_or(Span::ZERO);
                let resolved = state.resolved.as_ref().filter(|struck| struck.target == name);
                resolved.is_some_and(|struck| struck.at + lasting >= now)
            })
    }
}

/// Counts an exit of a service, unless a fault is still active.
fn count_exit(exits: &mut Vec<ServiceExits>, node: NodeId, now: Instant, healed: Instant) {
    if now < healed {
        return;
    }
    match exits.iter_mut().find(|endings| endings.node == node) {
        // A fault was active since the last exit, so the count starts again.
        Some(of) if of.last < healed => (of.count, of.last) = (1, now),
        Some(of) => (of.count, of.last) = (of.count + 1, now),
        None => exits.push(ServiceExits { node, count: 1, last: now }),
    }
}
