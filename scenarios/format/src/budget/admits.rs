//! Checks whether one more fault keeps a plan within the fault budget.
//!
//! The budget is the set of faults that a cluster must survive, such as the loss of a minority of
//! its coordinators.

use std::collections::BTreeSet;
use std::fmt;

use stormglass_connectors::cassandra::model::quorum::Consistency;
use stormglass_connectors::cassandra::model::settings::TableSettings;
use stormglass_sim::time::Span;
use stormglass_sim::units::Drift;

use super::table::{BudgetCell, BudgetGuarantee, Service, cell};
use crate::plan::{Plan, PlannedAction, PlannedFault, Trigger};
use crate::scenario::{Harm, Operation, Role, Scenario, Target};

/// Reason why a fault would exceed the budget of a plan.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BudgetExceeded {
    /// Effect of the rejected fault.
    pub harm: Harm,
    /// Role of the process that the fault would hit.
    pub role: Role,
    /// Guarantee that would remain after the fault.
    pub guarantee: BudgetGuarantee,
    /// Explanation for the user.
    pub reason: String,
}

impl fmt::Display for BudgetExceeded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

/// Checks that the cluster must still tolerate `plan` after `candidate` is added.
///
/// `scenario` must be the one drawn for the plan's seed (`DrawScenario::drawn`). A target that is
/// resolved at run time (a leader, `it`) counts as a different process each time. A fault with an
/// event trigger is assumed to coincide with every other fault.
///
/// # Errors
/// If the fault would exceed the budget.
pub fn check_budget(
    scenario: &Scenario,
    plan: &Plan,
    candidate: &PlannedFault,
) -> Result<(), BudgetExceeded> {
    let harm = candidate.action.kind().harm();
    if !scenario.cluster.survives_coordinator() && may_end_session(scenario, candidate) {
        let reason = "without high availability the job ends with its JobManager".to_string();
        let (role, guarantee) = (Role::Coordinator, BudgetGuarantee::MayStop);
        return Err(BudgetExceeded { harm, role, guarantee, reason });
    }
    for &role in target_roles(candidate) {
        let has_replicas = has_enough_replicas(scenario, plan, candidate, role);
        let BudgetCell { guarantee, reason } =
            cell(harm, Service::for_role(role, scenario), has_replicas);
        if guarantee != BudgetGuarantee::Outside
            && scenario.loses_input(candidate.action.kind(), role)
        {
            let reason = "the input is stored on that disk".to_string();
            return Err(BudgetExceeded { harm, role, guarantee: BudgetGuarantee::MayStop, reason });
        }
        if guarantee != BudgetGuarantee::Survives {
            return Err(BudgetExceeded { harm, role, guarantee, reason: reason.to_string() });
        }
        if role == Role::Coordinator {
            check_lease_drift(scenario, plan, candidate)?;
        }
    }
    Ok(())
}

/// Whether a fault can end a coordinator's process, which also exits when its disk fails, or can
/// depose it for longer than its session.
fn may_end_session(scenario: &Scenario, fault: &PlannedFault) -> bool {
    let is_harmless = scenario.cluster.coordinators.max == 1
        && matches!(fault.action.kind().harm(), Harm::Delay | Harm::WallClock | Harm::ClockDrift);
    matches!(fault.action, PlannedAction::PowerLoss { .. })
        || !is_harmless && target_roles(fault).contains(&Role::Coordinator)
}

/// Returns the roles that the fault's target may have.
fn target_roles(fault: &PlannedFault) -> &'static [Role] {
    let only = |role: Role| std::slice::from_ref(&Role::ALL[role as usize]);
    match (fault.target.role(), &fault.trigger) {
        (Some(role), _) => only(role),
        (None, Trigger::On(on)) if on.is_io() => only(on.role()),
        (None, Trigger::On(on)) => match on.role() {
            role @ (Role::Worker | Role::Client | Role::Coordinator) => only(role),
            // Events that several services report.
            _ => &[Role::Broker, Role::Store, Role::SinkSystem],
        },
        (None, Trigger::At(_)) => only(Role::Coordinator),
    }
}

/// Returns whether enough members of `role` stay intact: a quorum of coordinators at all times, one
/// store per file until the file is re-replicated, and one table node per write.
fn has_enough_replicas(
    scenario: &Scenario,
    plan: &Plan,
    candidate: &PlannedFault,
    role: Role,
) -> bool {
    let tolerated = match role {
        Role::Coordinator => min_voters(scenario).saturating_sub(1) / 2,
        Role::Store => u32::from(scenario.store.replication.saturating_sub(1)),
        Role::Table => table_copies(scenario).saturating_sub(1),
        _ => 0,
    };
    let overlaps = |fault: &&PlannedFault| {
        let destroys = fault.action.destroys();
        let is_close = role != Role::Store || within_repair_time(scenario, fault, candidate);
        destroys && is_close && target_roles(fault).contains(&role)
    };
    // Count the distinct members that may be destroyed. An unresolved target counts as a new one.
    let (mut known, mut unknown) = (BTreeSet::new(), 0);
    for fault in plan.faults.iter().filter(overlaps).chain([candidate]) {
        match fault.target {
            Target::Member(_, number) => drop(known.insert(number)),
            Target::Any(_) if scenario.cluster.members(role) == 1 => drop(known.insert(1)),
            _ => unknown += 1,
        }
    }
    known.len() as u32 + unknown <= tolerated
}

/// Returns the number of table nodes that store each acknowledged write.
fn table_copies(scenario: &Scenario) -> u32 {
    let (nodes, zones) = (scenario.cluster.members(Role::Table) as u16, scenario.cluster.zones);
    let level = scenario.cluster.settings_of::<TableSettings>(Role::Table).write;
    let nodes = if level == Consistency::LocalQuorum { nodes / zones } else { nodes };
    level.needed(nodes.into()) as u32
}

/// Returns the smallest number of voting coordinators during the run. Operations may shrink the set
/// of voters.
fn min_voters(scenario: &Scenario) -> u32 {
    let voters = scenario.operations.iter().filter_map(|spec| match &spec.operation {
        Operation::Coordinators { voters, .. } => Some(voters.len() as u32),
        _ => None,
    });
    voters.chain([scenario.cluster.coordinators.min.into()]).min().unwrap_or_default()
}

/// Returns whether data destroyed by one fault may still be missing when the other is injected.
fn within_repair_time(scenario: &Scenario, first: &PlannedFault, second: &PlannedFault) -> bool {
    let (Trigger::At(first), Trigger::At(second)) = (&first.trigger, &second.trigger) else {
        return true;
    };
    let gap = (*first).max(*second).since((*first).min(*second));
    // Bit rot is found when a replica is verified, or becomes irrelevant after later checkpoints.
    // Incremental files may be needed forever, and verifying many of them is slow. The input is
    // never verified or re-replicated.
    let stores_hold_input = scenario.stores_input_on(Role::Store);
    stores_hold_input || scenario.state.incremental || gap < repair_time(scenario)
}

/// Returns the time needed to repair destroyed data if no other fault occurs. The loss is detected,
/// the files are re-replicated, and later checkpoints replace the affected ones.
fn repair_time(scenario: &Scenario) -> Span {
    let checkpoint = &scenario.checkpoint;
    let replaced =
        (checkpoint.interval + checkpoint.timeout) * (u64::from(checkpoint.retained) + 1);
    replaced + scenario.store.lost_after + scenario.network.to_services().tcp_timeout
}

/// Checks that the coordinators' clocks stay within the drift bound that a Raft lease assumes.
fn check_lease_drift(
    scenario: &Scenario,
    plan: &Plan,
    candidate: &PlannedFault,
) -> Result<(), BudgetExceeded> {
    let drift = |fault: &PlannedFault| match fault.action {
        PlannedAction::DriftClock { by: Drift(ppm), .. } => Some(i64::from(ppm)),
        _ => None,
    };
    if drift(candidate).is_none() || !scenario.raft.lease {
        return Ok(());
    }
    let coordinator_faults =
        plan.faults.iter().filter(|fault| target_roles(fault).contains(&Role::Coordinator));
    let drifts: Vec<i64> = coordinator_faults.chain([candidate]).filter_map(drift).collect();
    let least = drifts.iter().copied().fold(0, i64::min);
    let most = drifts.iter().copied().fold(0, i64::max);
    let spread = most - least + 2 * i64::from(scenario.clock.drift.0);
    let bound = scenario.raft.drift_bound.0;
    if spread <= i64::from(bound) {
        return Ok(());
    }
    let why = format!(
        "a lease tolerates a clock drift of {bound} ppm, but the clocks drift by {spread} ppm"
    );
    let (harm, role) = (Harm::ClockDrift, Role::Coordinator);
    Err(BudgetExceeded { harm, role, guarantee: BudgetGuarantee::Outside, reason: why })
}
