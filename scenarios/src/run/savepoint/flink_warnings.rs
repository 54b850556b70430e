//! Warns about ways to stop and start a job in which real Flink would lose, hide, duplicate or
//! partly write more rows than the simulation does.

use stormglass_api::topology::{Component, SourceKind};
use stormglass_cluster::connector::BoundConnector;
use stormglass_connectors::part_files::PartFileSettings;
use stormglass_format::budget::Name;
use stormglass_format::host::Hosting;
use stormglass_format::scenario::{Operation, Role};
use stormglass_sql_plan::TableConnector;
use stormglass_sql_plan::create_table::file_policy::FilePolicy;
use stormglass_verdict::checks::Warning;

use super::start_effects::{JobStart, is_transactional};
use crate::run::setup::Setup;

/// Returns the warnings for a start from the latest savepoint.
pub(crate) fn of_savepoint(setup: &Setup, start: &JobStart<'_>) -> Vec<Warning> {
    let (has_restarted, mut warnings) = (start.saved.has_restarted_behind_savepoint, Vec::new());
    for sink in committing_sinks(setup) {
        let is_outdated = has_restarted || start.total(sink, JobStart::repeated) > 0;
        if is_outdated && keeps_files_open(setup, sink) {
            warnings.push(Warning::OpenFileChanged { sink: name(sink) });
        } else if has_restarted {
            warnings.push(Warning::FailoverBehindSavepoint { sink: name(sink) });
        }
    }
    // The claim mode is usually an option of the command that submits a job.
    let is_flink_job =
        setup.scenario.origin.script().is_some() || setup.scenario.hosting() == Hosting::Job;
    if is_flink_job && start.saved.is_savepoint_subsumed {
        warnings.push(Warning::SavepointClaimed);
    }
    warnings
}

/// Returns the warnings for a start from offsets or from nothing.
pub(crate) fn of_empty_state(
    setup: &Setup,
    start: &JobStart<'_>,
    was_drained: bool,
) -> Vec<Warning> {
    let mut warnings = other_start_positions(setup);
    let broker = setup.topology.find_service(Role::Broker.name());
    for spout in setup.topology.spouts() {
        let records = start.offsets.records_since(&start.saved.surely_committed, spout);
        if records > 0 && spout.service == broker && matches!(spout.source.kind, SourceKind::Log) {
            warnings.push(Warning::OffsetsNotCommitted { source: name(spout), records });
        }
    }
    if !was_drained && start.skips_records() {
        let sinks = sinks_with_hidden_rows(setup).into_iter();
        warnings.extend(sinks.map(|sink| Warning::OpenFileAbandoned { sink }));
    }
    warnings
}

/// Returns the warnings for the operation that has ended a deployment before the end of its input.
pub(crate) fn of_stop(setup: &Setup) -> Vec<Warning> {
    let operations = || setup.plan.operations.iter().map(|planned| &planned.operation);
    if operations().any(Operation::drains) {
        let retrying = setup.hosted_operators().unwrap_or_default().retrying.into_iter().map(Name);
        retrying.map(|operator| Warning::RetriesEnded { operator }).collect()
    } else if setup.next_redeployment().is_none() {
        let sinks = sinks_with_hidden_rows(setup).into_iter();
        sinks.map(|sink| Warning::OpenFileHidden { sink }).collect()
    } else {
        Vec::new()
    }
}

/// Names the Kafka sources whose own options choose another start than the operation.
fn other_start_positions(setup: &Setup) -> Vec<Warning> {
    let has_offsets = setup.savepoint.is_some();
    let simulated = if has_offsets { "group-offsets" } else { "earliest-offset" };
    let tables =
        setup.scenario.origin.script().map_or(Vec::new(), |planned| planned.script().sources());
    let mut sources = Vec::new();
    for table in tables {
        let mode = match table.connector {
            TableConnector::Kafka => table.option("scan.startup.mode").unwrap_or("group-offsets"),
            TableConnector::UpsertKafka => "earliest-offset",
            _ => continue,
        };
        let mode = mode.to_ascii_lowercase();
        let is_fixed = matches!(&*mode, "specific-offsets" | "timestamp");
        // A start from nothing is compatible with a fixed start position.
        if mode != simulated && (has_offsets || !is_fixed) {
            sources.push((table.name.clone(), format!("'{mode}'")));
        }
    }
    let hosted = setup.hosted_operators().filter(|_| !has_offsets);
    for source in hosted.unwrap_or_default().with_moving_start {
        sources.push((source, "its latest or committed offsets".into()));
    }
    let warn = |(source, position)| Warning::StartsElsewhere {
        source: Name(source),
        position: Name(position),
        has_offsets,
    };
    sources.into_iter().map(warn).collect()
}

/// Returns the sinks that keep rows of a completed checkpoint in open or uncompacted files.
fn sinks_with_hidden_rows(setup: &Setup) -> Vec<Name> {
    let sinks = committing_sinks(setup).filter(|sink| {
        keeps_files_open(setup, sink) || has_policy(setup, sink, |policy| policy.compacts)
    });
    let compacting = setup.hosted_operators().unwrap_or_default().compacting;
    sinks.map(name).chain(compacting.into_iter().map(Name)).collect()
}

fn keeps_files_open(setup: &Setup, sink: &Component) -> bool {
    has_policy(setup, sink, |policy| !policy.rolls_at_checkpoints)
        || sink.service.is_some_and(|id| setup.topology.service(id).is::<PartFileSettings>())
}

/// Whether a sink writes a `filesystem` table whose file policy satisfies `predicate`.
fn has_policy(setup: &Setup, sink: &Component, predicate: fn(&FilePolicy<'_>) -> bool) -> bool {
    let outputs =
        setup.scenario.origin.script().map_or(Vec::new(), |planned| planned.script().outputs());
    let sink_outputs = outputs.iter().filter(|output| output.sink == sink.name.as_str());
    sink_outputs.filter_map(|output| output.target).any(|table| {
        table.connector == TableConnector::Filesystem
            && FilePolicy::of(table).is_ok_and(|policy| predicate(&policy))
    })
}

fn committing_sinks(setup: &Setup) -> impl Iterator<Item = &Component> {
    setup.topology.sinks().filter(|sink| is_transactional(sink))
}

fn name(sink: &Component) -> Name {
    Name(sink.name.to_string())
}
