//! Validates the faults of a scenario: their times, repetitions, targets and actions.

use stormglass_connectors::kafka::KafkaSettings;
use stormglass_connectors::postgres::debezium::service::DebeziumSettings;
use stormglass_sim::settings::check_range;

use super::target::{check_target, check_time};
use super::{action, control, trigger};
use crate::problem::{InvalidValue, invalid};
use crate::scenario::{ActionKind, FaultSpec, Harm, Role, Scenario, Target, Time, TriggerSpec};

impl Scenario {
    /// Whether one more fault is valid for the cluster. Component names, input media and the wire
    /// format are not checked.
    pub fn accepts_fault(&self, fault: &FaultSpec) -> bool {
        let keeps_lease_safe = || {
            let mut with_fault = self.clone();
            with_fault.faults.push(fault.clone());
            control::check(&with_fault).is_ok()
        };
        check(self, fault).is_ok()
            && (fault.action.kind().harm() != Harm::ClockDrift || keeps_lease_safe())
    }
}

pub(super) fn check(scenario: &Scenario, fault: &FaultSpec) -> Result<(), InvalidValue> {
    match &fault.when {
        TriggerSpec::At(at) => {
            check_time(&scenario.phases, at).map_err(|wrong| wrong.under("at"))?
        }
        TriggerSpec::On(on) => trigger::check(scenario, on)?,
    }
    check_repetition(fault)?;
    check_action(scenario, fault).map_err(|wrong| wrong.under(fault.action.name()))
}

/// Checks the number of faults and the time between them.
fn check_repetition(fault: &FaultSpec) -> Result<(), InvalidValue> {
    let gap = fault.poisson.map(|mean| ("poisson", mean));
    let gap = gap.or(fault.every.map(|every| ("every", every.min)));
    if fault.times.min == 0 || fault.times.min > fault.times.max {
        let help = "to have the fault in some seeds only, add a `chance`";
        return invalid("times", "`times` must be at least 1", help);
    }
    if fault.chance.0 == 0 {
        let help = "remove the fault, or write a share such as \"60%\"";
        return invalid("chance", "`chance` is 0%: this fault never happens", help);
    }
    if fault.poisson.is_some() && fault.when != TriggerSpec::At(Time::FaultPhase) {
        return invalid("poisson", "`poisson` needs `at = \"fault-phase\"`", "");
    }
    if fault.poisson.is_some() && fault.every.is_some() {
        let message = "use either `poisson` or `every`, not both";
        return invalid("poisson", message, "remove one of them");
    }
    match gap {
        None => check_range("times", fault.times, 1..=FaultSpec::MAX_TIMES),
        Some((key, _)) if matches!(fault.when, TriggerSpec::On(_)) => {
            let help = "remove it: each repetition waits for its own event";
            invalid(key, "`every` cannot be combined with `on`", help)
        }
        Some((key, gap)) => check_range(key, gap, FaultSpec::MIN_GAP..),
    }
}

/// Checks the action and its targets.
pub(super) fn check_action(scenario: &Scenario, fault: &FaultSpec) -> Result<(), InvalidValue> {
    let FaultSpec { when, action, target, .. } = fault;
    for (key, end) in fault.endpoints() {
        check_target(scenario, when, end).map_err(|wrong| wrong.under(key))?;
    }
    let role = target.role().unwrap_or(match when {
        TriggerSpec::On(on) => on.role(),
        TriggerSpec::At(_) => Role::Coordinator,
    });
    action::check(&scenario.cluster, action, target, role)?;
    let cluster = &scenario.cluster;
    let service = match target {
        Target::Service(name, _) => name,
        _ => role.name(),
    };
    if action.kind().harm() == Harm::LostChanges
        && cluster.kind_of(service) != DebeziumSettings::KIND
    {
        let help = "target a service of the kind `debezium`";
        return invalid("who", format!("`{target}` is not a database that Debezium reads"), help);
    }
    if matches!(action.kind(), ActionKind::Rewind | ActionKind::Trim) {
        let holds_sole_copy = match target {
            Target::Service(..) => {
                cluster.services[service].nodes == 1
                    && scenario.topic_places().any(|place| place.service == Some(service))
            }
            _ => cluster.brokers == 1,
        };
        if !holds_sole_copy || cluster.kind_of(service) != KafkaSettings::KIND {
            let help = "target a single-node service of the kind `kafka` that stores a topic";
            let message = format!("`{service}` is not a single broker with input records");
            return invalid("who", message, help);
        }
    }
    if scenario.loses_input(action.kind(), role) {
        let help = "remove the fault, or change `input.medium` or `services.broker`";
        return invalid("who", "the input files on that disk would be lost", help);
    }
    match action.to() {
        Some(to) if scenario.cluster.share_machine(target, to) => invalid(
            "to",
            format!("`{target}` and `{to}` run on one machine: they have no link"),
            "",
        ),
        _ => Ok(()),
    }
}
