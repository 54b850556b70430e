//! Checks the targets and times of faults.

use stormglass_sim::settings::Ranges;
use stormglass_sim::units::{Between, Text};

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{Phases, Role, Scenario, Target, Time, TriggerSpec, unknown_name};

/// Checks that `time` is a valid range and, if relative, within the phase in which faults are
/// injected.
pub(super) fn check_time(phases: &Phases, time: &Time) -> Result<(), InvalidValue> {
    let Between { min, max } = phases.faults;
    match time {
        Time::At(span) => span.check_ranges(),
        Time::Share(share) if !(min <= share.min && share.min <= share.max && share.max <= max) => {
            let (from, to) = (min.print(), max.print());
            let message =
                format!("faults are injected only from {from} to {to} of the input's duration");
            invalid("", message, "move it, or set `phases.faults`")
        }
        _ => Ok(()),
    }
}

/// Checks that the target exists in every seed.
pub(super) fn check_target(
    scenario: &Scenario,
    when: &TriggerSpec,
    target: &Target,
) -> Result<(), InvalidValue> {
    let cluster = &scenario.cluster;
    match target {
        target if target.needs_reporter() => check_reporter(scenario, when, target),
        Target::Any(Role::Operator) | Target::Member(Role::Operator, _)
            if scenario.operations.is_empty() =>
        {
            let message = "there is no operator: the scenario has no operations";
            invalid("", message, "add an `[[operation]]`")
        }
        Target::Member(Role::Operator, 1) => Ok(()),
        Target::Any(Role::Operator) | Target::Member(Role::Operator, _) => {
            invalid("", "there is only one operator", "write \"operator\"")
        }
        Target::Any(Role::Client) if cluster.clients == 0 => {
            invalid("", "there is no client", "set `cluster.clients`")
        }
        Target::Any(Role::Service) | Target::Member(Role::Service, _)
            if cluster.members(Role::Service) == 0 =>
        {
            invalid("", "there is no named service", "add a `[services.NAME]` table")
        }
        Target::Service(name, number) => {
            let Some(service) = cluster.services.get(name) else {
                let services = cluster.services.keys().map(String::as_str);
                let error = unknown_name(&target.to_string(), name, services);
                return invalid("", error.message, error.help);
            };
            if number.is_some_and(|number| number > service.nodes.into()) {
                let message = format!("`{target}` does not exist: `nodes` is {}", service.nodes);
                return invalid("", message, format!("raise `services.{name}.nodes`"));
            }
            Ok(())
        }
        Target::SupervisorOf(inner) => check_target(scenario, when, inner),
        Target::Follower(_) if cluster.coordinators.max < 2 => {
            let message = "there is no follower: the cluster has one coordinator";
            invalid("", message, "raise `cluster.coordinators`")
        }
        Target::Follower(Some(number)) if *number >= cluster.coordinators.max.into() => {
            let followers = cluster.coordinators.max - 1;
            let message =
                format!("`{target}` does not exist: the last follower is number {followers}");
            invalid("", message, format!("write `follower-1` to `follower-{followers}`"))
        }
        Target::Member(role, number) => check_member(scenario, *role, *number),
        _ => Ok(()),
    }
}

/// Checks a target that refers to `it`, the process whose observation fires the trigger.
fn check_reporter(
    scenario: &Scenario,
    when: &TriggerSpec,
    target: &Target,
) -> Result<(), InvalidValue> {
    match (when, target) {
        (TriggerSpec::At(_), _) => {
            let message =
                "`it` is the process whose observation fires a trigger, and this fault has none";
            invalid("", message, "add a trigger: `on = { event = .. }`")
        }
        (TriggerSpec::On(on), _) if on.is_phase() => {
            let message = "a phase has no `it`: it is not entered by a process";
            invalid("", message, "name a process, such as \"leader\"")
        }
        (_, Target::SupervisorOf(inner)) => check_target(scenario, when, inner),
        (_, Target::Other(role)) if scenario.cluster.members(*role) < 2 => {
            invalid("", format!("there is no other {role}"), format!("raise `cluster.{role}s`"))
        }
        _ => Ok(()),
    }
}

fn check_member(scenario: &Scenario, role: Role, number: u32) -> Result<(), InvalidValue> {
    let cluster = &scenario.cluster;
    let members = cluster.members(role);
    let varies = role == Role::Coordinator && cluster.coordinators.max > cluster.coordinators.min;
    match members {
        _ if (1..=members).contains(&number) => Ok(()),
        _ if varies => invalid(
            "",
            format!("`{role}-{number}` does not exist in every seed: some have {members}"),
            format!("write `{role}` for any of them, or raise `cluster.{role}s`"),
        ),
        0 => invalid("", format!("there is no {role}"), format!("set `cluster.{role}s`")),
        1 => invalid("", format!("there is only one {role}"), format!("write \"{role}\"")),
        _ => invalid(
            "",
            format!("`{role}-{number}` does not exist: the cluster has {members} {role}s"),
            format!("write `{role}-1` to `{role}-{members}`"),
        ),
    }
}
