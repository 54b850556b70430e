//! Looks for state in the fields of bolts where the oracle could not.
//!
//! Under exactly-once checkpoints, the oracle compares a restarted bolt with a copy that has kept
//! its fields. It cannot follow other mechanisms, no copy outlives a redeployment, and a bolt that
//! is declared best-effort may differ from its copy. In those runs the job is executed twice
//! without a cluster: once as it is, and once with bolts that lose their fields before each record.
//! Both must publish the same rows.

use std::panic::{AssertUnwindSafe, catch_unwind};

use stormglass_api::component::{Outcome, Record};
use stormglass_api::ids::{Partition, Root};
use stormglass_api::log::InputLog;
use stormglass_api::test_driver::TopologyHarness;
use stormglass_api::time::END;
use stormglass_api::time::source_watermarks::SourceProgress;
use stormglass_api::topology::stream::TableAccess;
use stormglass_api::topology::{Component, ComponentKind, Topology};
use stormglass_api::value::Value;
use stormglass_format::budget::Name;
use stormglass_format::scenario::{Guarantee, RecoveryMechanism};
use stormglass_sim::sorted::ColdSort;
use stormglass_sim::time::Instant;
use stormglass_verdict::checks::{CheckKind, Skipped, Warning};
use stormglass_verdict::finding::{Finding, Subject, UserText};

use super::repetition;
use crate::run::cluster::SimulatedCluster;
use crate::run::component_name;
use crate::run::setup::Setup;

/// Number of records of each partition that are executed.
const RECORDS: u64 = 5_000;
/// Milliseconds after the last record within which processing-time timers still fire.
const LAST_TIMERS: i64 = 60_000;

/// Reports the first bolt whose fields change the output, if the run can have lost them unnoticed.
pub(crate) fn check(cluster: &mut SimulatedCluster, has_faults: bool) {
    let (setup, checkers) = (&*cluster.setup, &cluster.world.watcher().checkers);
    let applies = must_keep_state(setup) && repetition::has_rust_code(setup);
    if !applies || !checkers.violations().is_empty() {
        return;
    }
    let is_redeployed = setup.old_run().is_some();
    let has_oracle =
        checkers.checks().iter().any(|ran| ran.check == CheckKind::State && ran.skipped.is_none());
    let is_unchecked = |bolt: &&Component| is_redeployed || !has_oracle || bolt.is_best_effort;
    let bolts = setup.topology.in_order().filter(|bolt| is_suspect(bolt));
    let suspects = Vec::from_iter(bolts.filter(is_unchecked));
    if suspects.is_empty() || !(is_redeployed || has_faults || !cluster.restarts().is_empty()) {
        return;
    }

    let result = find_difference(setup, &suspects);
    let checkers = &mut cluster.world.watcher_mut().checkers;
    if let Ok(Some(Difference { bolts, root })) = &result {
        let others = Vec::from_iter(bolts[1..].iter().map(|bolt| bolt.name.as_str()));
        let others = (!others.is_empty()).then(|| Name(others.join(" and ")));
        let finding = Finding::RowsDependOnField { component: bolts[0].id, others, root: *root };
        checkers.report(Subject::Component(component_name(bolts[0])), finding);
    }
    checkers.record_check(CheckKind::StateInFields, result.map(drop));
}

/// Warns of a best-effort bolt in a job whose fields nothing checks.
pub(crate) fn unchecked_best_effort(setup: &Setup) -> Option<Warning> {
    let bolt = setup.topology.components().iter().find(|bolt| bolt.is_best_effort)?;
    (!must_keep_state(setup)).then(|| Warning::SettingInapplicable {
        setting: Name(format!("{}.best_effort()", bolt.name)),
        condition: Name("a recovery that restores state, at least once".into()),
    })
}

fn must_keep_state(setup: &Setup) -> bool {
    // These two restore no state, and a replay fills the fields again.
    !matches!(setup.scenario.recovery, RecoveryMechanism::Acking | RecoveryMechanism::Replay)
        && setup.scenario.guarantee != Guarantee::AtMostOnce
}

/// Bolts whose fields change the job's rows.
struct Difference<'a> {
    bolts: Vec<&'a Component>,
    /// The last record before the first row that differs; `None` at the end of the input.
    root: Option<Root>,
}

/// Looks for a bolt whose fields change the rows, and then for several that do so together.
fn find_difference<'a>(
    setup: &Setup,
    suspects: &[&'a Component],
) -> Result<Option<Difference<'a>>, Skipped> {
    let needs_cluster = |component: &&Component| {
        component.is_external || component.tick.is_some() || component.table != TableAccess::None
    };
    if let Some(component) = setup.topology.components().iter().find(needs_cluster) {
        return Err(Skipped::NeedsCluster { component: component_name(component) });
    }
    let mut result = Ok(None);
    for records in &orders_of_records(&setup.topology, &setup.log) {
        for bolts in suspects.chunks(1).chain((suspects.len() > 1).then_some(suspects)) {
            match compare(setup, records, bolts) {
                Ok(Some(found)) => return Ok(Some(without_bystanders(setup, records, found))),
                Ok(None) => {}
                Err(why) => result = Err(why),
            }
        }
    }
    result
}

/// Removes each bolt whose fields the difference does not need.
fn without_bystanders<'a>(
    setup: &Setup,
    records: &[Read],
    mut difference: Difference<'a>,
) -> Difference<'a> {
    for bolt in difference.bolts.clone() {
        let mut others = difference.bolts.clone();
        others.retain(|other| other.id != bolt.id);
        if others.len() > 1
            && let Ok(Some(smaller)) = compare(setup, records, &others)
        {
            difference = smaller;
        }
    }
    difference
}

/// A bolt that acks by hand may hold tuples in its fields, because they are replayed. A subprocess
/// has its own checks.
fn is_suspect(component: &Component) -> bool {
    let ComponentKind::Bolt(bolt) = &component.kind else { return false };
    bolt.may_keep_state_in_fields() && !component.manual_ack && !component.is_external
}

/// Executes the job with and without the fields of all `bolts`, until its rows differ.
fn compare<'a>(
    setup: &Setup,
    records: &[Read],
    bolts: &[&'a Component],
) -> Result<Option<Difference<'a>>, Skipped> {
    let difference = |root| Difference { bolts: bolts.to_vec(), root };
    let mut pair = Pair { bolts, jobs: [(); 2].map(|()| TopologyHarness::new(&setup.topology)) };
    let mut sources = vec![SourceProgress::default(); setup.topology.components().len()];
    for spout in setup.topology.spouts() {
        let first =
            records.iter().filter(|read| read.spout.id == spout.id && read.root.offset() == 0);
        let first = Vec::from_iter(first.map(|read| read.root));
        sources[usize::from(spout.id.0)].init_partitions(&first, |_| false);
    }
    let mut now = 0;
    for Read { spout, root, record, at } in records {
        now = (at.nanos() / 1_000_000) as i64;
        let mut differs = pair.differs_after(Step::Timers, &|job| job.processing_time(now))?
            || pair
                .differs_after(Step::Record, &|job| job.record_at(&spout.name, *root, record))?;
        // Timers fire between the records, which then see the fields that those have set.
        if !differs && let Some(source) = spout.timing.source {
            let progress = &mut sources[usize::from(spout.id.0)];
            progress.on_record(root.partition(), pair.jobs[0].last_event_time(&spout.name), false);
            let watermark = progress.min_watermark(source.strategy.disorder.as_millis());
            differs =
                pair.differs_after(Step::Timers, &|job| job.watermark(&spout.name, watermark))?;
        }
        if differs {
            return Ok(Some(difference(Some(*root))));
        }
    }
    let end_input = |job: &mut TopologyHarness| {
        for spout in setup.topology.spouts() {
            // The watermark of an endless input stays behind, and so may a job that sets timers.
            let latest = job.max_event_time(&spout.name).unwrap_or(i64::MIN);
            job.watermark(&spout.name, if setup.log.is_unbounded { latest } else { END })?;
        }
        job.processing_time(now + LAST_TIMERS)
    };
    Ok(pair.differs_after(Step::Timers, &end_input)?.then(|| difference(None)))
}

/// Two executions of a job. In the second, `bolts` lose their fields before each step.
struct Pair<'a> {
    bolts: &'a [&'a Component],
    jobs: [TopologyHarness; 2],
}

#[derive(Clone, Copy, PartialEq)]
enum Step {
    Record,
    /// Timers of equal time can fire in any order, so that of their rows is not compared.
    Timers,
}

impl Pair<'_> {
    fn differs_after(
        &mut self,
        step: Step,
        execute: &dyn Fn(&mut TopologyHarness) -> Outcome,
    ) -> Result<bool, Skipped> {
        let [kept, lost] = &mut self.jobs;
        self.bolts.iter().for_each(|bolt| lost.reset_fields(bolt.id));
        let rows_of = |job: &mut TopologyHarness| {
            let result = catch_unwind(AssertUnwindSafe(|| execute(job)));
            let result = result.map_err(|payload| UserText::from_panic(&*payload))?;
            result.map_err(|error| UserText(error.0))?;
            Ok(take_rows_by_sink(job, step))
        };
        let rows = rows_of(kept).map_err(|error| Skipped::FailsInOtherOrder { error })?;
        if rows_of(lost) == Ok(rows) {
            return Ok(false);
        }
        // A cache may draw a random number when it is filled, which shifts all later ones.
        let draws = |job: &TopologyHarness, bolt: &Component| job.random_draws(bolt.id);
        match self.bolts.iter().find(|bolt| draws(kept, bolt) != draws(lost, bolt)) {
            Some(bolt) => Err(Skipped::DrawsDiffer { bolt: component_name(bolt) }),
            None => Ok(true),
        }
    }
}

fn take_rows_by_sink(job: &mut TopologyHarness, step: Step) -> Vec<Vec<Vec<Value>>> {
    let sinks = Vec::from_iter(job.topology().sinks().map(|sink| sink.name.clone()));
    let mut tables = Vec::from_iter(sinks.iter().map(|sink| job.take_published_by(sink)));
    if step == Step::Timers {
        tables.iter_mut().for_each(|rows| rows.cold_sort());
    }
    tables
}

/// A record, and where and when it is read.
#[derive(Clone)]
struct Read<'a> {
    spout: &'a Component,
    root: Root,
    record: Record,
    at: Instant,
}

/// Returns the records by their arrival. If there are several partitions, it also returns them as a
/// job can catch up after a long downtime: one partition after another, from either end.
fn orders_of_records<'a>(topology: &'a Topology, log: &InputLog) -> Vec<Vec<Read<'a>>> {
    let mut partitions = Vec::new();
    for spout in topology.spouts() {
        let numbered = (0..).zip(log.partitions.iter());
        for (number, partition) in numbered.filter(|(number, _)| spout.partitions.contains(number))
        {
            let read = |offset| {
                let (root, record) =
                    (Root::new(Partition(number), offset), partition.record(offset)?);
                Some(Read { spout, root, at: record.arrival, record })
            };
            partitions.push(Vec::from_iter((0..partition.len().min(RECORDS)).filter_map(read)));
        }
    }
    let mut by_arrival = partitions.concat();
    by_arrival.cold_sort_by_key(|read| read.at);
    let end = by_arrival.last().map_or(Instant::ZERO, |read| read.at);
    let mut orders = vec![by_arrival];

    // Watermark alignment keeps the partitions together.
    let mut sources = topology.spouts().filter_map(|spout| spout.timing.source);
    if partitions.len() > 1 && sources.all(|source| source.strategy.drift.is_none()) {
        partitions.iter_mut().flatten().for_each(|read| read.at = end);
        orders.push(partitions.concat());
        partitions.reverse();
        orders.push(partitions.concat());
    }
    orders
}
