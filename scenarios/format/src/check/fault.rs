//! Checks faults.

use super::target::{reach, time};
use super::{action, trigger};
use crate::problem::{Wrong, wrong};
use crate::scenario::{FaultSpec, Role, Scenario, Time, When};

pub(super) fn check(scenario: &Scenario, fault: &FaultSpec) -> Result<(), Wrong> {
    match &fault.when {
        When::At(at) => time(&scenario.phases, at).map_err(|wrong| wrong.under("at"))?,
        When::On(on) => trigger::check(scenario, fault, on)?,
    }
    often(fault)?;
    struck(scenario, fault).map_err(|wrong| wrong.under(fault.action.name()))
}

/// Checks the number of faults and the time between them.
fn often(fault: &FaultSpec) -> Result<(), Wrong> {
    let most = FaultSpec::MOST_TIMES;
    let gap = fault.poisson.map(|mean| ("poisson", mean));
    let gap = gap.or(fault.every.map(|every| ("every", every.min)));
    if fault.times.min == 0 || fault.times.min > fault.times.max {
        let help = "to have the fault in some seeds only, add a `chance`";
        return wrong("times", "`times` must be at least 1", help);
    }
    if fault.chance.0 == 0 {
        let help = "remove the fault, or write a share such as \"60%\"";
        return wrong("chance", "`chance` is 0%: this fault never happens", help);
    }
    if fault.poisson.is_some() && fault.when != When::At(Time::Storm) {
        return wrong("poisson", "`poisson` needs `at = \"storm\"`", "");
    }
    if fault.poisson.is_some() && fault.every.is_some() {
        return wrong("poisson", "use either `poisson` or `every`, not both", "remove one of them");
    }
    match gap {
        None if fault.times.max > most => {
            wrong("times", format!("`times` must be at most {most}"), "")
        }
        Some((key, gap)) if gap < FaultSpec::LEAST_APART => {
            let least = FaultSpec::LEAST_APART;
            wrong(key, format!("the time between two faults must be at least {least}"), "")
        }
        Some((key, _)) if matches!(fault.when, When::On(_)) => {
            let help = "remove it: each time waits for an event of its own";
            wrong(key, "`every` cannot be combined with `on`", help)
        }
        _ => Ok(()),
    }
}

/// Checks the action and its targets.
pub(super) fn struck(scenario: &Scenario, fault: &FaultSpec) -> Result<(), Wrong> {
    let FaultSpec { when, action, target, .. } = fault;
    for (key, end) in fault.ends() {
        reach(scenario, when, end).map_err(|wrong| wrong.under(key))?;
    }
    let role = target.role().unwrap_or(match when {
        When::On(on) => on.role(),
        When::At(_) => Role::Coordinator,
    });
    action::check(&scenario.cluster, action, target, role)?;
    if scenario.input.medium.is_lost_by(action.kind(), role) {
        let help = "remove the fault, or `input.medium`";
        return wrong("who", "the input lies in files on that disk, and would be lost", help);
    }
    match action.to() {
        Some(to) if scenario.cluster.share_machine(target, to) => {
            wrong("to", format!("`{target}` and `{to}` run on one machine: they have no link"), "")
        }
        _ => Ok(()),
    }
}
