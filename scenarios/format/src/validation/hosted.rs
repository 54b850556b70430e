//! Rejects settings that are not supported for a job that runs on Flink's own operators.

use crate::host::Hosting;
use crate::problem::{InvalidValue, invalid};
use crate::scenario::{ActionKind, Role};
use crate::scenario::{
    Alignment, Guarantee, InputSource, Medium, RecoveryMechanism, Scenario, StateBackend,
    TopicPlace,
};
use stormglass_connectors::rabbitmq::RabbitMqSettings;

pub(super) fn check(scenario: &Scenario) -> Result<(), InvalidValue> {
    let Scenario { topology, checkpoint, .. } = scenario;
    if !scenario.hosting().is_complete() {
        return Ok(());
    }
    // `Hosting::Job` is a jar; the other case is a SQL script that Flink plans.
    let is_job = scenario.hosting() == Hosting::Job;
    let functions = [("topology.functions", !topology.functions.is_empty())];
    refuse("", &functions, "it takes Java functions from `--class-path`")?;
    let other_jobs = [
        ("topology.max-parallelism", topology.max_parallelism.is_some()),
        ("topology.services", !topology.services.is_empty() && is_job),
        ("services.broker", !scenario.cluster.is_kafka(Role::Broker)),
        ("services.sink-system", scenario.cluster.kind_of("sink-system") == RabbitMqSettings::KIND),
    ];
    refuse("", &other_jobs, "its code defines the job and its sinks")?;
    let other_recovery = [
        ("recovery", scenario.recovery != RecoveryMechanism::Checkpoints),
        ("checkpoint.mode", checkpoint.mode != Guarantee::ExactlyOnce),
        ("checkpoint.alignment", checkpoint.alignment != Alignment::Aligned),
    ];
    refuse("", &other_recovery, "it recovers only from aligned exactly-once checkpoints")?;
    let other_state = [
        ("state.backend", scenario.state.backend == StateBackend::Remote),
        ("queries", scenario.queries.is_some()),
    ];
    refuse("", &other_state, "its state is kept in `topology.jar.backend`")?;
    refuse("", &[("submit", !scenario.submissions.is_empty())], "it runs alone on its cluster")?;
    scenario.topic_places().try_for_each(|place| check_topic(&place, is_job))?;
    for (number, fault) in (1..).zip(&scenario.faults) {
        if matches!(fault.action.kind(), ActionKind::Rewind | ActionKind::Trim) {
            return invalid(format!("fault.{number}"), "a jar reads each offset once", "remove it");
        }
    }
    Ok(())
}

fn check_topic(place: &TopicPlace<'_>, is_job: bool) -> Result<(), InvalidValue> {
    let (table, topic) = (place.path(""), place.settings);
    let other_places = [
        ("service", topic.service.is_some()),
        ("medium", topic.medium.is_some_and(|medium| medium != Medium::Topic)),
    ];
    refuse(&table, &other_places, "it reads only topics of the broker")?;
    let open_inputs = [
        ("topic", matches!(topic.source, InputSource::Topic { .. })),
        ("endless", topic.endless),
        ("retention", topic.retention.is_some()),
        ("repeats", topic.repeats.is_some()),
    ];
    refuse(&table, &open_inputs, "its checks need a complete, fixed input")?;
    let is_recorded = is_job && matches!(topic.source, InputSource::Rows { .. });
    let changes = [
        ("partitions", is_recorded && topic.partitions != 1),
        ("poison", is_recorded && topic.poison.is_some()),
    ];
    refuse(&table, &changes, "this source is replayed as it was read")
}

/// Refuses the first key that is used. `table` is empty, or ends with a dot.
fn refuse(table: &str, keys: &[(&str, bool)], reason: &str) -> Result<(), InvalidValue> {
    let Some((key, _)) = keys.iter().find(|(_, is_used)| *is_used) else { return Ok(()) };
    let message = format!("`{table}{key}` is not supported for a job on Flink: {reason}");
    invalid(format!("{table}{key}"), message, "remove it")
}
