//! Compares the rows that the sinks of a run publish with the expected ones.
//!
//! There are three references: the tables that the topology computes from the whole input, the
//! expected rows that the scenario supplies, and the records of a topic that another job reads.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::ids::Partition;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::topology::{Component, ComponentKind, Delivery, Topology};
use stormglass_api::value::Value;
use stormglass_cluster::cluster::deployments::first_generation;
use stormglass_cluster::cluster::topics_between_jobs::Isolation;
use stormglass_connectors::kafka::joined::TopicContents;
use stormglass_format::budget::Name;
use stormglass_format::host::Hosting;
use stormglass_format::scenario::{Guarantee, Harm};
use stormglass_inputs::rows::{ExpectedRows, PublishedRow, RowField};
use stormglass_reference_sql::batch_result::ClockRange;
use stormglass_runner::difference::{RowDifference, count_rows, subtract};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::checks::{CheckFacts, CheckKind, Skipped};
use stormglass_verdict::finding::{ClusterFinding, Finding, Subject, Violation};

use super::cluster::{JobRole, SimulatedCluster};
use super::setup::Setup;
use super::termination::Progress;
use crate::checkers::whole_input::RunEnd;
use crate::outcome::record_outcomes::OutcomeRule;
use crate::outcome::results::{DeviationCause, ResultFacts};
use crate::outcome::rows::SinkRows;
use crate::outcome::{RestartFacts, RunOutcome};

/// Compares the tables of the sinks with those that the topology computes from the whole input.
pub(super) fn compare_with_whole_input(
    cluster: &mut SimulatedCluster,
    progress: &Progress,
    are_rows_stranded: bool,
    without_expiry: &dyn Fn() -> Vec<ResultFacts>,
) {
    let is_end_cut_off = progress.is_end_cut_off(cluster);
    let Setup { topology, plan, .. } = &*cluster.setup;
    let visible = cluster.setup.compares_visible_rows().then(|| {
        let observer = cluster.world.watcher();
        let lost = observer.checkers.recovery.lost_transactions();
        observer.rows.as_ref().map_or(Vec::new(), |recorder| recorder.rows_with(&lost))
    });
    let outputs = |sink: &Component| visible_outputs(topology, sink, visible.as_ref()?);
    let recorder = cluster.world.watcher().rows.as_ref().filter(|_| visible.is_some());
    let messages = recorder.map_or(Vec::new(), |recorder| recorder.distinct_messages());
    let distinct_messages = |sink: &Component| visible_outputs(topology, sink, &messages);
    let restarted = cluster.restarts().last().map(RestartFacts::decided);
    let restarted = restarted.or(cluster.setup.old_run().map(|old| old.facts.at));
    let rows_since_restart = |sink: &Component| {
        let sink_rows = visible.iter().flatten().filter(|rows| rows.sink == sink.name);
        let changes = sink_rows.flat_map(|rows| &rows.changes);
        let recent = changes.filter(|change| Some(change.at) >= restarted);
        recent.map(|change| change.row.values.to_vec()).collect()
    };
    // Each start but the first counts as a restart.
    let is_continued = cluster.setup.deployment() > 0;
    let first = u64::from(first_generation(cluster.setup.deployment()).0);
    let clock = clock_range(cluster);
    // An upper bound on the time that can have passed on any wall clock.
    let elapsed = match moves_clock(&cluster.setup) {
        true => Span(u64::MAX),
        // This also covers the drift of clocks, and the run before a savepoint.
        false => cluster.world.now().since(Instant::ZERO) * 2 + cluster.setup.scenario.clock.offset,
    };
    let observer = cluster.world.watcher_mut();
    let generations = u64::from(observer.protocols.generations.generation.0);
    let (kernel_events, late) = (0, 0); // Neither affects `replayed`.
    let lost_outputs = observer.checkers.lost_outputs();
    observer.checkers.compare_tables(&RunEnd {
        is_end_cut_off,
        are_rows_stranded,
        seed: plan.seed,
        lost_outputs,
        restarts: generations.saturating_sub(first).max(is_continued.into()),
        replayed: observer.metrics.flow_facts(kernel_events, late).replayed,
        clock,
        elapsed,
        suspends_expiry: cluster.setup.suspends_expiry,
        is_plan_checked_later: cluster
            .setup
            .next_redeployment()
            .is_some_and(|how| !how.changes_job),
        outputs: &outputs,
        distinct_messages: &distinct_messages,
        rows_since_restart: &rows_since_restart,
        without_expiry,
    });
}

/// Puts the recorded rows of `filesystem` tables into files, unless they continue another run.
pub(super) fn add_files(cluster: &SimulatedCluster, progress: &Progress, outcome: &mut RunOutcome) {
    let (setup, recorder) = (&*cluster.setup, cluster.world.watcher().rows.as_ref());
    let Some(log) = recorder.and_then(|recorder| recorder.checkpoints.as_ref()) else { return };
    let Some(parsed) = setup.scenario.origin.script() else { return };
    let (job, is_finished) = (&parsed.script().job, progress.complete_at.is_some());
    for rows in &mut outcome.rows {
        if setup.savepoint.is_none() && setup.deployment() == 0 && setup.has_all_rows(&rows.sink) {
            let sink = setup.topology.find(&rows.sink).expect("rows belong to sinks");
            let upstream = cluster.world.watcher().checkers.dataflow.upstream(sink);
            let mut partitions = upstream.flat_map(|component| component.partitions.clone());
            let has_own_rows = partitions.any(|id| setup.scenario.is_own_partition(Partition(id)));
            outcome.warnings.extend(log.add_files(
                rows,
                job,
                &setup.topology,
                &setup.log,
                is_finished,
                has_own_rows,
            ));
        }
    }
}

fn moves_clock(setup: &Setup) -> bool {
    setup
        .plan
        .faults
        .iter()
        .any(|fault| matches!(fault.action.kind().harm(), Harm::WallClock | Harm::ClockDrift))
}

/// Returns bounds of all readings of wall clocks. `None` if a fault can move a clock, or if another
/// job has set the clocks.
fn clock_range(cluster: &SimulatedCluster) -> Option<ClockRange> {
    let Setup { scenario, .. } = &*cluster.setup;
    let elapsed = cluster.world.now().since(Instant::ZERO);
    let lead = scenario.clock.offset + elapsed.scale(scenario.clock.drift.0.into(), 1_000_000);
    let first = scenario.clock_epoch().as_millis();
    let range = ClockRange { first, last: first + (elapsed + lead).as_millis() + 1 };
    (!moves_clock(&cluster.setup) && cluster.role == JobRole::First).then_some(range)
}

/// Compares each sink's table with its expected rows, unless an earlier finding would explain a
/// difference there.
pub(super) fn check_expected_rows(
    cluster: &SimulatedCluster,
    progress: &Progress,
    outcome: &mut RunOutcome,
) {
    for expected in cluster.setup.expected.iter() {
        let (sink, file) = (Name(expected.sink.clone()), Name(expected.file.clone()));
        let subject = Subject::Component(sink.clone());
        let affects = |earlier: &Violation| earlier.may_affect(&subject, &cluster.setup.topology);
        let is_decided = !outcome.findings.inconclusive_reasons.is_empty()
            || outcome.violations().iter().any(affects);
        let compared = match is_decided {
            true => Err(Skipped::AlreadyDecided),
            false => row_difference(cluster, progress, expected, outcome),
        };
        let result = compared.map(|difference| {
            outcome.findings.violations.extend(difference.map(|difference| Violation {
                subject,
                finding: Finding::RowsDiffer { sink, file, difference },
                at: outcome.ended,
                events: Vec::new(),
            }));
        });
        outcome
            .checks
            .push(CheckFacts::new(CheckKind::ExpectedRows, result).with_subject(&expected.sink));
    }
}

/// Returns the difference between a sink's table and the expected one, unless the guarantee
/// allows it.
fn row_difference(
    cluster: &SimulatedCluster,
    progress: &Progress,
    expected: &ExpectedRows,
    outcome: &RunOutcome,
) -> Result<Option<RowDifference<String>>, Skipped> {
    let recorder = cluster.world.watcher().rows.as_ref().expect("expected rows are recorded");
    if progress.complete_at.is_none()
        || recorder.is_stopped
        || cluster.setup.next_redeployment().is_some()
    {
        return Err(Skipped::Unfinished);
    }
    let sink = cluster.setup.topology.find(&expected.sink).expect("the sink was checked");
    // A generator cannot know which transactions its faults will lose.
    let sinks = match cluster.setup.scenario.generated_files {
        true => recorder.rows_with(&cluster.world.watcher().checkers.recovery.lost_transactions()),
        false => recorder.rows(),
    };
    let rows = sinks.iter().find(|rows| rows.sink == sink.name).expect("each sink has a recorder");
    if expected.are_records() {
        return record_difference(&cluster.setup, rows, expected, outcome);
    }
    let table = read_back(cluster, rows).unwrap_or_else(|| rows.counts());
    let mut difference = expected.compare(&table);
    // If a comparison with the batch result has identified the rows that replays added, accept a
    // table that matches with or without them.
    let compared = CheckFacts::new(CheckKind::WholeInput, Ok(())).with_subject(&expected.sink);
    let result = outcome.results.iter().find(|result| result.sink == expected.sink);
    let result = result.filter(|_| {
        cluster.setup.scenario.hosting() == Hosting::Script || outcome.checks.contains(&compared)
    });
    if let Some(table) = result.and_then(|result| without_repeated_outputs(rows, result)) {
        let remaining = expected.compare(&table);
        return Ok((!difference.is_empty() && !remaining.is_empty()).then_some(remaining));
    }
    let RunOutcome { duplicates, flow, .. } = outcome;
    let guarantee = cluster.setup.scenario.guarantee;
    // A queue can receive a duplicate over a new connection, without any replay.
    let was_disturbed = flow.replayed > 0 || outcome.effective_faults() > 0;
    if OutcomeRule::RepeatedRows.is_permitted_by(guarantee)
        && (was_disturbed || duplicates.outputs > 0)
    {
        difference.repeated.clear();
    }
    if difference.is_empty() {
        return Ok(None);
    }
    // In sums and changelog streams, a duplicate output changes other rows.
    let accumulates =
        matches!(sink.kind, ComponentKind::Sink(Delivery::Aggregating)) || rows.has_retractions();
    let is_allowed =
        duplicates.updates > 0 || duplicates.lost > 0 || duplicates.outputs > 0 && accumulates;
    match guarantee != Guarantee::ExactlyOnce && is_allowed {
        true => Err(Skipped::EffectsRepeated {
            restarts: outcome.restarts.len() as u64,
            replayed: flow.replayed,
        }),
        false => Ok(Some(difference)),
    }
}

/// Returns the difference between the encoded changes of a sink and the expected records. A replay
/// may repeat a record, and a sink with keys may skip one that a later record replaces.
fn record_difference(
    setup: &Setup,
    rows: &SinkRows,
    expected: &ExpectedRows,
    outcome: &RunOutcome,
) -> Result<Option<RowDifference<String>>, Skipped> {
    let encoded = rows.encoded(setup.scenario.origin.script().map(|parsed| parsed.script()));
    // Rows that cannot be encoded are reported as unexpected.
    let changes = &encoded.as_ref().unwrap_or(rows).changes;
    let records = count_rows(changes.iter().map(|change| change.row.clone()));
    let mut difference = RowDifference { repeated: Vec::new(), ..expected.compare(&records) };
    if rows.changes.iter().any(|change| change.key.is_some()) {
        difference.missing.clear();
    }
    let may_lose =
        setup.scenario.guarantee != Guarantee::ExactlyOnce && outcome.duplicates.lost > 0;
    if difference.is_empty() {
        Ok(None)
    } else if may_lose && difference.unexpected.is_empty() {
        let (restarts, replayed) = (outcome.restarts.len() as u64, outcome.flow.replayed);
        Err(Skipped::EffectsRepeated { restarts, replayed })
    } else {
        Ok(Some(difference))
    }
}

/// Returns the table of a SQL sink without the copies of rows or changes that replays have added.
/// `None` if these cannot be told from the other rows.
fn without_repeated_outputs(
    rows: &SinkRows,
    result: &ResultFacts,
) -> Option<BTreeMap<PublishedRow, i64>> {
    let (mut table, fields) = (rows.counts(), Arc::from(&rows.fields[..]));
    // A duplicate change alters other rows. The changes of a removed record are not duplicates.
    let repeats_changes = rows.has_retractions() && result.gap != Some(Skipped::InputRemoved);
    for deviation in &result.deviations {
        match deviation.cause {
            DeviationCause::InexactProcessing => return None,
            DeviationCause::RepeatedOutputs => {
                for (values, surplus) in &deviation.rows {
                    let row =
                        PublishedRow { values: values[..].into(), fields: Arc::clone(&fields) };
                    let copies = table.entry(row).or_default();
                    let repeats = (*copies - 1).min(*surplus).max(0);
                    *copies -= if repeats_changes { *surplus } else { repeats };
                }
            }
            _ => {}
        }
    }
    Some(table)
}

/// Returns the published changes of a sink as tuples. If its input is a changelog, each tuple
/// starts with its row kind.
fn visible_outputs(
    topology: &Topology,
    sink: &Component,
    sinks: &[SinkRows],
) -> Option<Vec<Vec<Value>>> {
    let rows = sinks.iter().find(|rows| rows.sink == sink.name)?;
    let has_kinds = sink.inputs.iter().all(|input| RowField::has_changes(topology, input));
    let outputs = rows.changes.iter().map(|change| {
        let is_plain = change.row.fields.first().is_some_and(|field| field.name == RowKind::FIELD);
        let kind = (has_kinds && !is_plain).then(|| Value::from(change.kind.name()));
        kind.into_iter().chain(change.row.values.iter().cloned()).collect()
    });
    Some(outputs.collect())
}

/// Compares the records of a topic that another job reads with the outputs that its sink has made
/// visible in transactions. The reader's checks take those records for granted.
pub(super) fn compare_with_topic(
    cluster: &mut SimulatedCluster,
    broker: NodeId,
    contents: &TopicContents,
) {
    let (Some(topic), topology) = (cluster.layout.shared_topics.published, &cluster.setup.topology)
    else {
        return;
    };
    let sink = topology.component(topic.sink);

    if !sink.has_transactions() || cluster.setup.scenario.recovery.uses_acking() {
        return;
    }
    let Some(outputs) = visible_outputs(topology, sink, &cluster.rows()) else { return };
    let expected = count_rows(outputs.iter().map(|output| (topic.format)(output)));
    let records = contents.uncompacted.as_ref().unwrap_or(&contents.records).iter().flatten();
    let surplus = subtract(&count_rows(records.map(|record| record.text.to_string())), &expected);
    // Timers can publish after the seal.
    let dataflow = &cluster.world.watcher().checkers.dataflow;
    let has_timers = dataflow.upstream(sink).any(|bolt| bolt.timing.has_processing_timers);
    let may_lack = topic.limit.is_some() || topic.is_endless || has_timers;
    // A negative surplus means missing records. Extra records are wrong only for a `read_committed`
    // reader.
    let is_wrong = |extra: &&i64| {
        if **extra < 0 { !may_lack } else { topic.isolation == Isolation::ReadCommitted }
    };
    let records = surplus.values().filter(is_wrong).map(|extra| extra.unsigned_abs()).sum();
    if records > 0 {
        let finding =
            ClusterFinding::TopicDiffers { sink: topic.sink, records }.for_process(broker);
        let subject = Subject::Component(Name(sink.name.to_string()));
        cluster.world.watcher_mut().checkers.report(subject, finding);
    }
}

/// Returns the count of each row in the table of a sink, if a real connector writes it.
pub(super) fn read_back(
    cluster: &SimulatedCluster,
    rows: &SinkRows,
) -> Option<BTreeMap<PublishedRow, i64>> {
    let texts = cluster.world.watcher().host.as_ref()?.table(&rows.sink)?;
    Some(count_rows(texts.iter().map(|text| PublishedRow {
        values: [text.as_str().into()].into(),
        fields: rows.fields.clone().into(),
    })))
}
