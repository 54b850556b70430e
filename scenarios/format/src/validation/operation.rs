//! Checks operations, and that their order is the same in every seed.

use super::trigger;
use crate::host::Hosting;
use crate::problem::{InvalidValue, invalid};
use crate::scenario::{Operation, OperationSpec, RecoveryMechanism, Role, Scenario, Target};
use stormglass_sim::settings::Ranges;
use stormglass_sim::settings::check_range;

pub(super) fn check(scenario: &Scenario) -> Result<(), InvalidValue> {
    for (number, spec) in (1..).zip(&scenario.operations) {
        let OperationSpec { at, operation, .. } = spec;
        let path = format!("operation.{number}");
        at.ordering_range(scenario.phases.faults)
            .check_ranges()
            .map_err(|wrong| wrong.under("at").under(&path))?;
        if let Some(on) = &spec.on {
            trigger::check(scenario, on).map_err(|wrong| wrong.under(&path))?;
        }
        let locate = |wrong: InvalidValue| wrong.under(operation.name()).under(&path);
        check_request(scenario, spec).map_err(locate)?;
    }
    for (number, job) in (1..).zip(&scenario.submissions) {
        if let Some(at) = job.operations.iter().position(|spec| spec.on.is_some()) {
            let path = format!("submit.{number}.operation.{}.on", at + 1);
            return invalid(path, "a submitted job has no triggers", "remove `on`");
        }
    }
    let supervisors = scenario.operations.iter().filter_map(|spec| spec.operation.supervisor());
    supervisors.into_iter().try_for_each(|number| check_join_order(scenario, number))
}

pub(super) fn check_request(scenario: &Scenario, spec: &OperationSpec) -> Result<(), InvalidValue> {
    let cluster = &scenario.cluster;
    match &spec.operation {
        Operation::Rebalance { workers: None, executors } if executors.is_empty() => {
            invalid("", "the rebalance changes nothing", "write `workers = 8`")
        }
        Operation::Rebalance { workers, executors } => {
            for (component, count) in executors {
                check_range(&format!("executors.{component}"), *count, 1..)?;
            }
            let Some(workers) = *workers else { return Ok(()) };
            check_range("workers", u32::from(workers), 1..=cluster.members(Role::Worker))
        }
        Operation::Leave { who } | Operation::Join { who } => {
            let supervisors = cluster.members(Role::Supervisor);
            match who {
                Target::Member(Role::Supervisor, number) if *number <= supervisors => Ok(()),
                Target::Member(Role::Supervisor, _) => invalid(
                    "who",
                    format!("`{who}` does not exist: the last supervisor is number {supervisors}"),
                    "raise `cluster.workers`, which includes supervisors that join later",
                ),
                _ => {
                    let message = format!("`{who}` is not a supervisor with a number");
                    invalid("who", message, "write a name such as \"supervisor-3\"")
                }
            }
        }
        Operation::Transfer {} if cluster.coordinators.max < 2 => {
            let message = "there is no other coordinator that could lead";
            invalid("", message, "raise `cluster.coordinators`")
        }
        Operation::StopWithSavepoint { .. } if !is_last(scenario, spec) => {
            let message = "other operations may come after the job has stopped";
            invalid("", message, "move it after all other operations")
        }
        Operation::Upgrade { name, settings, sql, query, jar, .. } => {
            let changes_job =
                name.is_some() || sql.is_some() || query.is_some() || !settings.is_absent();
            let has_sql = sql.is_some() || scenario.topology.sql.is_some() && name.is_none();
            let earlier =
                scenario.operations.iter().take_while(|other| !std::ptr::eq(*other, spec));
            let mut earlier = earlier.filter(|other| other.operation.is_upgrade());
            if !earlier.all(|other| always_precedes(scenario, other, spec)) {
                let help = "list them in order, at times of one kind (percent or seconds) that do \
                            not overlap";
                invalid("", "the upgrade may come before an earlier one in the list", help)
            } else if !scenario.submissions.is_empty() {
                let message = "an upgrade replaces the workers that submitted topologies share";
                invalid("", message, "remove `submit`")
            } else if changes_job && scenario.topology.script.is_some() {
                let help =
                    "compare two scripts with `stormglass review old.sql new.sql --savepoint-only`";
                invalid("", "only the parallelism of a script can change", help)
            } else if changes_job && scenario.hosting() == Hosting::Job {
                invalid("", "a jar can only be upgraded to another jar", "write `upgrade.jar`")
            } else if jar.is_some() && scenario.hosting() != Hosting::Job {
                invalid("jar", "only a jar can be upgraded to a jar", "remove it")
            } else if query.is_some() && !has_sql {
                invalid("query", "the query has no tables", "declare them in `upgrade.sql`")
            } else {
                Ok(())
            }
        }
        Operation::Kill {} if !is_last(scenario, spec) => {
            let message = "other operations may come after the topology was killed";
            invalid("", message, "move it after all other operations")
        }
        Operation::Deactivate {} if scenario.recovery == RecoveryMechanism::MicroBatches => {
            let message = "a deactivated spout would not finish its batch";
            invalid("", message, "use another `recovery`")
        }
        Operation::Deactivate {} if !is_ended_later(scenario, spec) => {
            let message = "the topology may remain inactive for ever: its input is never processed";
            invalid("", message, "add a later operation `activate = {}` or `kill = {}`")
        }
        Operation::Transfer {}
        | Operation::Savepoint {}
        | Operation::StopWithSavepoint { .. }
        | Operation::Deactivate {}
        | Operation::Activate {}
        | Operation::Kill {} => Ok(()),
        Operation::Coordinators { voters, learners } => check_members(scenario, voters, learners),
    }
}

/// Whether an operation comes after all others in every seed.
fn is_last(scenario: &Scenario, last: &OperationSpec) -> bool {
    let mut others = scenario.operations.iter().filter(|spec| !std::ptr::eq(*spec, last));
    others.all(|spec| always_precedes(scenario, spec, last))
}

/// Whether `first` comes no later than `second` in every seed. Absolute times and percentages
/// cannot be compared.
fn always_precedes(scenario: &Scenario, first: &OperationSpec, second: &OperationSpec) -> bool {
    let fault_phase = scenario.phases.faults;
    first.at.is_absolute() == second.at.is_absolute()
        && first.at.ordering_range(fault_phase).max <= second.at.ordering_range(fault_phase).min
}

/// Whether the topology is activated or killed after an operation in every seed.
fn is_ended_later(scenario: &Scenario, first: &OperationSpec) -> bool {
    scenario.operations.iter().any(|spec| {
        matches!(spec.operation, Operation::Activate {} | Operation::Kill {})
            && always_precedes(scenario, first, spec)
    })
}

/// Checks that the new Raft group has a voter, and lists only existing coordinators, each once.
fn check_members(
    scenario: &Scenario,
    voters: &[u16],
    learners: &[u16],
) -> Result<(), InvalidValue> {
    if voters.is_empty() {
        return invalid("voters", "`voters` must not be empty", "");
    }
    let coordinators = scenario.cluster.coordinators.min;
    let voters = voters.iter().map(|number| ("voters", number));
    let mut seen = Vec::new();
    for (key, number) in voters.chain(learners.iter().map(|number| ("learners", number))) {
        if !(1..=coordinators).contains(number) {
            let message =
                format!("coordinator {number} does not exist: every seed has 1 to {coordinators}");
            return invalid(key, message, "");
        }
        if seen.contains(&number) {
            return invalid(key, format!("coordinator {number} is listed twice"), "");
        }
        seen.push(number);
    }
    Ok(())
}

/// Checks that a supervisor alternates between joining and leaving, in the same order in every
/// seed.
fn check_join_order(scenario: &Scenario, supervisor: u32) -> Result<(), InvalidValue> {
    let fault_phase = scenario.phases.faults;
    let numbered = (1..).zip(&scenario.operations);
    let mut changes: Vec<(usize, &OperationSpec)> =
        numbered.filter(|(_, spec)| spec.operation.supervisor() == Some(supervisor)).collect();
    changes.sort_by_key(|(_, spec)| spec.at.ordering_range(fault_phase).min);
    for pair in changes.windows(2) {
        let [(_, before), (number, after)] = pair else { continue };
        let path = format!("operation.{number}.at");
        if before.at.is_absolute() != after.at.is_absolute()
            || after.at.ordering_range(fault_phase).min <= before.at.ordering_range(fault_phase).max
        {
            let message = format!(
                "join and leave of supervisor-{supervisor} overlap: their order is undefined"
            );
            let help = "write times of one kind (percent or seconds) that do not overlap";
            return invalid(path, message, help);
        }
        let name = after.operation.name();
        if before.operation.name() == name {
            let message = format!("supervisor-{supervisor} would {name} twice in a row");
            return invalid(path, message, "alternate between `join` and `leave`");
        }
    }
    Ok(())
}
