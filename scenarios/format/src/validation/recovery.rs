//! Checks that the recovery mechanism, the barrier settings and the guarantee are compatible.

use stormglass_cluster::cluster::CheckpointSettings;
use stormglass_cluster::cluster::ReplaySettings;
use stormglass_flink_rules::options::table::INTERRUPTIBLE_TIMERS;
use stormglass_sim::time::Span;

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{
    Alignment, DetectorKind, Guarantee, Operation, RecoveryMechanism, Scenario, StateBackend,
};

/// Minimum interval of the checkpoint spout, as in `CheckpointSpout` of Storm 2.8.
const MIN_SPOUT_INTERVAL: Span = Span::millis(100);

pub(super) fn check(scenario: &Scenario) -> Result<(), InvalidValue> {
    let mechanism = scenario.recovery;
    if scenario.guarantee == Guarantee::AtMostOnce && mechanism != RecoveryMechanism::Acking {
        let message = format!(
            "recovery = \"{}\" replays records, which at-most-once forbids",
            mechanism.name()
        );
        return invalid("guarantee", message, "set recovery = \"acking\"");
    }
    if (scenario.guarantee, mechanism.max_guarantee())
        == (Guarantee::ExactlyOnce, Guarantee::AtLeastOnce)
    {
        let message = format!(
            "recovery = \"{}\" processes some records twice after a failure",
            mechanism.name()
        );
        return invalid("recovery", message, "set guarantee = \"at-least-once\"");
    }
    if !mechanism.takes_checkpoints() {
        check_without_checkpoints(scenario)?;
    }
    if mechanism.uses_acking() {
        check_acking(scenario)?;
    }
    let copies = scenario.active_replication.copies;
    let slots = u32::from(scenario.cluster.slots) * u32::from(scenario.cluster.workers);
    if mechanism == RecoveryMechanism::ActiveReplication && !(1..=slots).contains(&copies.into()) {
        let message = format!("{copies} copies of a task need as many workers; there are {slots}");
        return invalid("active-replication.copies", message, "write at least 1, or add workers");
    }
    // Reject settings that belong to another recovery mechanism.
    let is_unset = [
        (RecoveryMechanism::Acking, scenario.acking == Default::default()),
        (RecoveryMechanism::MicroBatches, scenario.micro_batches == Default::default()),
        (RecoveryMechanism::Changelog, scenario.changelog == Default::default()),
        (RecoveryMechanism::ActiveReplication, scenario.active_replication == Default::default()),
        (RecoveryMechanism::Replay, scenario.replay == Default::default()),
    ];
    let is_used =
        |owner| owner == mechanism || owner == RecoveryMechanism::Acking && mechanism.uses_acking();
    if let Some((owner, _)) = is_unset.iter().find(|(owner, unset)| !is_used(*owner) && !unset) {
        let key = owner.name();
        let message = format!("`{key}` has no effect with recovery = \"{}\"", mechanism.name());
        return invalid(key, message, format!("set recovery = \"{key}\", or remove `{key}`"));
    }
    if mechanism == RecoveryMechanism::Replay {
        check_replay(scenario)?;
    }
    check_stream_group(scenario)?;
    check_barriers(scenario)
}

/// Checks the consumer group of a job with changelogs: there is at most one, and its session
/// settings agree with the cluster's failure detection.
fn check_stream_group(scenario: &Scenario) -> Result<(), InvalidValue> {
    let mut groups = scenario.stream_groups();
    let Some((service, group)) = groups.next() else { return Ok(()) };
    let (path, cluster) = (format!("services.{service}.group"), &scenario.cluster);
    if let Some((other, _)) = groups.next() {
        let message =
            format!("a job with changelogs has one consumer group, but `{other}` declares another");
        return invalid(path, message, "remove one of them");
    }
    if group.assignor.is_some() || group.protocol != Default::default() {
        let message = "with changelogs, `cluster.scheduler` assigns whole tasks";
        return invalid(path, message, "remove `assignor` and `protocol`");
    }
    let key = if cluster.heartbeat_timeout != group.session_timeout {
        "cluster.heartbeat-timeout"
    } else if cluster.heartbeat_interval != group.heartbeat_interval {
        "cluster.heartbeat-interval"
    } else if cluster.detector != DetectorKind::Fixed {
        "cluster.detector"
    } else {
        return Ok(());
    };
    let message = format!("`{key}` contradicts `{path}`, whose sessions detect failures");
    invalid(
        key,
        message,
        "remove it, and set the group's `session-timeout` and `heartbeat-interval`",
    )
}

fn check_without_checkpoints(scenario: &Scenario) -> Result<(), InvalidValue> {
    let mut operations = scenario.operations.iter().map(|spec| &spec.operation);
    let name = scenario.recovery.name();
    use Operation::{Savepoint, StopWithSavepoint, Upgrade};
    if operations
        .any(|asked| matches!(asked, Savepoint {} | StopWithSavepoint { .. } | Upgrade { .. }))
    {
        let help = "savepoints need recovery = \"checkpoints\"; to rescale this job, write \
            `rebalance.executors` or `rebalance.workers`";
        return invalid("recovery", format!("there are no savepoints with \"{name}\""), help);
    }
    let uses_changelogs = scenario.recovery.uses_changelogs();
    if uses_changelogs && !scenario.checkpoint.event_time {
        let message = format!(
            "with \"{name}\" a task restarts alone, and upstream tasks do not repeat their \
             watermarks: its windows would never close"
        );
        let help = "remove it, or set recovery = \"checkpoints\"";
        return invalid("checkpoint.event-time", message, help);
    }
    let backend = scenario.state.backend;
    let is_supported = match backend {
        StateBackend::File => true,
        StateBackend::Log | StateBackend::Embedded => uses_changelogs,
        StateBackend::Remote => scenario.recovery == RecoveryMechanism::StatefulBolts,
        StateBackend::Memory => false,
    };
    let actual_behavior = match scenario.recovery {
        RecoveryMechanism::StatefulBolts => "commits states to files in the stores",
        _ if uses_changelogs => "saves state in changelogs",
        _ => "saves no state",
    };
    if !is_supported {
        let message = format!(
            "backend \"{}\" needs checkpoints, but recovery = \"{name}\" {actual_behavior}",
            backend.name()
        );
        let help = match uses_changelogs {
            true => "remove it, or write \"log\" or \"embedded\" to keep a copy on the local disk",
            false => "remove it, or set recovery = \"checkpoints\"",
        };
        return invalid("state.backend", message, help);
    }
    if scenario.state.incremental {
        let message =
            format!("only checkpoints are incremental; recovery = \"{name}\" {actual_behavior}");
        let help = "remove it, or set recovery = \"checkpoints\"";
        return invalid("state.incremental", message, help);
    }
    Ok(())
}

fn check_acking(scenario: &Scenario) -> Result<(), InvalidValue> {
    let (acking, interval) = (&scenario.acking, scenario.checkpoint.interval);
    let commits_state = scenario.recovery == RecoveryMechanism::StatefulBolts;
    if commits_state && acking.message_timeout <= interval {
        let message = format!(
            "a timeout of {} is too short: tuples are acked only at checkpoints, every {interval}",
            acking.message_timeout
        );
        let help = "write a timeout of several checkpoint intervals";
        return invalid("acking.message-timeout", message, help);
    }
    let flush = scenario.flow.flush;
    if flush * 10 > acking.message_timeout {
        let message = format!(
            "with a flush delay of {flush} per hop, acks do not arrive within \
             `acking.message-timeout` ({})",
            acking.message_timeout
        );
        return invalid("flow.flush", message, "write at most a tenth of the timeout");
    }
    if commits_state && interval < MIN_SPOUT_INTERVAL {
        let message =
            format!("with stateful bolts the interval must be at least {MIN_SPOUT_INTERVAL}");
        return invalid("checkpoint.interval", message, "");
    }
    Ok(())
}

fn check_replay(scenario: &Scenario) -> Result<(), InvalidValue> {
    let ReplaySettings { window } = scenario.replay;
    match scenario.input.retention {
        Some(retention) if retention.min <= window => {
            let message = format!("the broker drops records before a window of {window} is over");
            invalid("replay.window", message, "write less than `input.retention`")
        }
        _ => Ok(()),
    }
}

fn check_barriers(scenario: &Scenario) -> Result<(), InvalidValue> {
    let CheckpointSettings { mode, alignment, aligned_timeout, .. } = scenario.checkpoint;
    // Flink accepts a script that sets it without unaligned checkpoints.
    let is_implied = scenario
        .origin
        .script()
        .is_some_and(|script| script.options.value(INTERRUPTIBLE_TIMERS).is_true());
    if scenario.checkpoint.interruptible_timers && alignment == Alignment::Aligned && !is_implied {
        let help = "set checkpoint.alignment = \"unaligned\", or remove it";
        let message = "only unaligned barriers interrupt timers";
        return invalid("checkpoint.interruptible-timers", message, help);
    }
    if !scenario.recovery.takes_checkpoints() {
        let path = match (mode, alignment) {
            (Guarantee::ExactlyOnce, Alignment::Aligned) => None,
            (Guarantee::ExactlyOnce, _) => Some("checkpoint.alignment"),
            (Guarantee::AtLeastOnce | Guarantee::AtMostOnce, _) => Some("checkpoint.mode"),
        };
        if let Some(path) = path {
            let help = "remove it, or set recovery = \"checkpoints\"";
            let message = format!("there are no barriers with \"{}\"", scenario.recovery.name());
            return invalid(path, message, help);
        }
    }
    match (mode, alignment) {
        (Guarantee::AtMostOnce, _) => invalid(
            "checkpoint.mode",
            "checkpoints have no at-most-once mode",
            "set checkpoint.mode = \"at-least-once\"",
        ),
        (Guarantee::AtLeastOnce, _) if scenario.guarantee == Guarantee::ExactlyOnce => invalid(
            "checkpoint.mode",
            "at-least-once checkpoints cannot guarantee exactly-once",
            "set guarantee = \"at-least-once\"",
        ),
        (Guarantee::AtLeastOnce, Alignment::Unaligned) => invalid(
            "checkpoint.alignment",
            "at-least-once checkpoints are never unaligned: they block no channels",
            "set checkpoint.mode = \"exactly-once\"",
        ),
        (_, Alignment::Aligned) if !aligned_timeout.is_zero() => invalid(
            "checkpoint.aligned-timeout",
            "`aligned-timeout` has no effect on aligned checkpoints",
            "set checkpoint.alignment = \"unaligned\", or remove it",
        ),
        (_, Alignment::Unaligned) if scenario.checkpoint.max_concurrent > 1 => invalid(
            "checkpoint.max-concurrent",
            "unaligned checkpoints allow only one checkpoint at a time",
            "remove it, or set checkpoint.alignment = \"aligned\"",
        ),
        _ => Ok(()),
    }
}
