//! Checks that recovery mechanism, barriers and guarantee fit each other.

use stormglass_engine::cluster::{
    AckingSettings, ChangelogSettings, MicroBatchSettings, ReplaySettings, ReplicationSettings,
};
use stormglass_sim::time::Span;

use crate::problem::{Wrong, positive, wrong};
use crate::scenario::{
    Alignment, BarrierSettings, Guarantee, Operation, RecoveryMechanism, Scenario, StateBackend,
};

/// Minimum interval of the checkpoint spout, as in Storm.
const SHORTEST: Span = Span::millis(100);

pub(super) fn check(scenario: &Scenario) -> Result<(), Wrong> {
    let mechanism = scenario.recovery;
    if scenario.guarantee == Guarantee::AtMostOnce && mechanism != RecoveryMechanism::Acking {
        let message = format!("recovery = \"{}\" reads records again", mechanism.name());
        return wrong("guarantee", message, "set recovery = \"acking\"");
    }
    if (scenario.guarantee, mechanism.promises())
        == (Guarantee::ExactlyOnce, Guarantee::AtLeastOnce)
    {
        let message = format!(
            "recovery = \"{}\" processes some records twice after a failure",
            mechanism.name()
        );
        return wrong("recovery", message, "set guarantee = \"at-least-once\"");
    }
    if !mechanism.takes_checkpoints() {
        no_checkpoints(scenario)?;
    }
    if mechanism.acks() {
        acking(scenario)?;
    }
    let copies = scenario.active_replication.copies;
    let slots = u32::from(scenario.cluster.slots) * u32::from(scenario.cluster.workers);
    if mechanism == RecoveryMechanism::ActiveReplication && !(1..=slots).contains(&copies.into()) {
        let message = format!("{copies} copies of a task need as many workers; there are {slots}");
        return wrong("active-replication.copies", message, "write at least 1, or add workers");
    }
    let settings = [
        ("acking", mechanism.acks(), scenario.acking == AckingSettings::default()),
        (
            "micro-batches",
            mechanism == RecoveryMechanism::MicroBatches,
            scenario.micro_batches == MicroBatchSettings::default(),
        ),
        (
            "changelog",
            mechanism == RecoveryMechanism::Changelog,
            scenario.changelog == ChangelogSettings::default(),
        ),
        (
            "active-replication",
            mechanism == RecoveryMechanism::ActiveReplication,
            scenario.active_replication == ReplicationSettings::default(),
        ),
        (
            "replay",
            mechanism == RecoveryMechanism::Replay,
            scenario.replay == ReplaySettings::default(),
        ),
    ];
    if let Some((key, ..)) = settings.iter().find(|(_, used, unset)| !used && !unset) {
        let message = format!("`{key}` has no effect with recovery = \"{}\"", mechanism.name());
        return wrong(*key, message, format!("set recovery = \"{key}\", or remove `{key}`"));
    }
    if mechanism == RecoveryMechanism::Replay {
        replay(scenario)?;
    }
    barriers(scenario)
}

fn no_checkpoints(scenario: &Scenario) -> Result<(), Wrong> {
    let mut operations = scenario.operations.iter().map(|spec| &spec.operation);
    let name = scenario.recovery.name();
    if operations.any(|o| matches!(o, Operation::Savepoint {} | Operation::StopWithSavepoint {})) {
        let help = "savepoints need recovery = \"checkpoints\"";
        return wrong("recovery", format!("there are no savepoints with \"{name}\""), help);
    }
    let logs = matches!(
        scenario.recovery,
        RecoveryMechanism::Changelog | RecoveryMechanism::ActiveReplication
    );
    if logs && !scenario.checkpoint.event_time {
        let message = format!(
            "with \"{name}\" a task restarts alone, and those before it do not repeat their \
            watermarks: its windows would never close"
        );
        return wrong(
            "checkpoint.event-time",
            message,
            "remove it, or set recovery = \"checkpoints\"",
        );
    }
    let backend = scenario.state.backend;
    let fits = match backend {
        StateBackend::File => true,
        StateBackend::Log => logs,
        StateBackend::Memory | StateBackend::Embedded | StateBackend::Remote => false,
    };
    let instead = match scenario.recovery {
        RecoveryMechanism::StatefulBolts => "commits whole states to files in the stores",
        _ if logs => "saves state in changelogs",
        _ => "saves no state",
    };
    if !fits {
        let message = format!(
            "backend \"{}\" says how checkpoints save state, but recovery = \"{name}\" {instead}",
            backend.name()
        );
        let help = match logs {
            true => "remove it, or write \"log\" to keep the state on the worker's disk, too",
            false => "remove it, or set recovery = \"checkpoints\"",
        };
        return wrong("state.backend", message, help);
    }
    if scenario.state.incremental {
        let message = format!("only checkpoints are incremental; recovery = \"{name}\" {instead}");
        return wrong("state.incremental", message, "remove it, or set recovery = \"checkpoints\"");
    }
    Ok(())
}

fn acking(scenario: &Scenario) -> Result<(), Wrong> {
    let (acking, interval) = (&scenario.acking, scenario.checkpoint.interval);
    let commits = scenario.recovery == RecoveryMechanism::StatefulBolts;
    if acking.max_pending == 0 {
        return wrong("acking.max-pending", "`max-pending` must be at least 1", "");
    }
    let spans = [
        ("acking.commit-interval", acking.commit_interval),
        ("acking.message-timeout", acking.message_timeout),
    ];
    positive(&spans, "1s")?;
    if commits && acking.message_timeout <= interval {
        let message = format!(
            "a timeout of {} is too short: trees are acked every {interval}, with the state",
            acking.message_timeout
        );
        let help = "write the time of several checkpoint intervals";
        return wrong("acking.message-timeout", message, help);
    }
    let flush = scenario.flow.flush;
    if flush * 10 > acking.message_timeout {
        let message = format!(
            "tuples and acks that wait {flush} at each step are not back within \
            `acking.message-timeout` ({})",
            acking.message_timeout
        );
        return wrong("flow.flush", message, "write at most a tenth of the timeout");
    }
    if commits && interval < SHORTEST {
        let message = format!("with stateful bolts the interval must be at least {SHORTEST}");
        return wrong("checkpoint.interval", message, "");
    }
    Ok(())
}

fn replay(scenario: &Scenario) -> Result<(), Wrong> {
    let ReplaySettings { window } = scenario.replay;
    if window.is_zero() {
        let help = "set recovery = \"acking\" if no state need come back";
        return wrong("replay.window", "a window of 0 gives no state back", help);
    }
    match scenario.input.retention {
        Some(retention) if retention.min <= window => {
            let message = format!("the broker drops records before a window of {window} is over");
            wrong("replay.window", message, "write less than `input.retention`")
        }
        _ => Ok(()),
    }
}

fn barriers(scenario: &Scenario) -> Result<(), Wrong> {
    let BarrierSettings { mode, alignment, aligned_timeout } = scenario.barriers;
    if !scenario.recovery.takes_checkpoints() {
        let path = match (mode, alignment) {
            (Guarantee::ExactlyOnce, Alignment::Aligned) => None,
            (Guarantee::ExactlyOnce, _) => Some("checkpoint.alignment"),
            (Guarantee::AtLeastOnce | Guarantee::AtMostOnce, _) => Some("checkpoint.mode"),
        };
        if let Some(path) = path {
            let help = "remove it, or set recovery = \"checkpoints\"";
            let message = format!("there are no barriers with \"{}\"", scenario.recovery.name());
            return wrong(path, message, help);
        }
    }
    match (mode, alignment) {
        (Guarantee::AtMostOnce, _) => wrong(
            "checkpoint.mode",
            "a checkpoint does not lose records on purpose",
            "set checkpoint.mode = \"at-least-once\"",
        ),
        (Guarantee::AtLeastOnce, _) if scenario.guarantee == Guarantee::ExactlyOnce => wrong(
            "checkpoint.mode",
            "at-least-once checkpoints cannot guarantee exactly-once",
            "set guarantee = \"at-least-once\"",
        ),
        (Guarantee::AtLeastOnce, Alignment::Unaligned) => wrong(
            "checkpoint.alignment",
            "at-least-once checkpoints are never unaligned: they block no channels",
            "set checkpoint.mode = \"exactly-once\"",
        ),
        (_, Alignment::Aligned) if !aligned_timeout.is_zero() => wrong(
            "checkpoint.aligned-timeout",
            "`aligned-timeout` has no effect on aligned checkpoints",
            "set checkpoint.alignment = \"unaligned\", or remove it",
        ),
        (_, Alignment::Unaligned) if scenario.checkpoint.max_concurrent > 1 => wrong(
            "checkpoint.max-concurrent",
            "unaligned checkpoints allow only one checkpoint at a time",
            "remove it, or set checkpoint.alignment = \"aligned\"",
        ),
        _ => Ok(()),
    }
}
