//! Looks for state in the fields of bolts where the oracle could not.
//!
//! Under exactly-once checkpoints, the oracle compares a restarted bolt with a copy that has kept
//! its fields. It cannot follow other mechanisms, no copy outlives a redeployment, and a bolt that
//! is declared best-effort may differ from its copy. In those runs the job is executed twice
//! without a cluster: once as it is, and once with bolts that lose their fields before each record.
//! Both must publish the same rows.

use stormglass_api::component::{Outcome, Record};
use stormglass_api::ids::{Partition, Root};
use stormglass_api::log::InputLog;
use stormglass_api::test_driver::TopologyHarness;
use stormglass_api::time::END;
use stormglass_api::topology::stream::TableAccess;
use stormglass_api::topology::{Component, ComponentKind, Topology};
use stormglass_api::value::Value;
use stormglass_format::budget::Name;
use stormglass_format::scenario::{Guarantee, RecoveryMechanism};
use stormglass_sim::sorted::ColdSort;
use stormglass_verdict::checks::{CheckKind, Skipped, Warning};
use stormglass_verdict::finding::{Finding, Subject, UserText};

use super::repetition;
use crate::run::cluster::SimulatedCluster;
use crate::run::setup::Setup;
use crate::run::warnings::component_name;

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
    let bolts = setup.topology.components().iter().filter(|bolt| is_suspect(bolt));
    let suspects = Vec::from_iter(bolts.filter(is_unchecked));
    if suspects.is_empty() || !(is_redeployed || has_faults || !cluster.restarts().is_empty()) {
        return;
    }

    let result = first_with_state(setup, &suspects);
    let checkers = &mut cluster.world.watcher_mut().checkers;
    if let Ok(Some((bolt, root))) = result {
        let subject = Subject::Component(component_name(bolt));
        checkers.report(subject, Finding::StateInField { component: bolt.id, root });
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

/// Returns the first of the bolts whose fields change the rows, and the record that shows it.
fn first_with_state<'a>(
    setup: &Setup,
    bolts: &[&'a Component],
) -> Result<Option<(&'a Component, Root)>, Skipped> {
    let needs_cluster = |component: &&Component| {
        component.is_external || component.tick.is_some() || component.table != TableAccess::None
    };
    if let Some(component) = setup.topology.components().iter().find(needs_cluster) {
        return Err(Skipped::NeedsCluster { component: component_name(component) });
    }
    let mut result = Ok(None);
    // Each alone, to name the cause. Then all together, because one can cover for another.
    for group in bolts.chunks(1).chain((bolts.len() > 1).then_some(bolts)) {
        match first_difference(setup, group) {
            Ok(Some(root)) => return Ok(Some((group[0], root))),
            Ok(None) => {}
            Err(why) => result = Err(why),
        }
    }
    result
}

/// A bolt that acks by hand may hold tuples in its fields, because they are replayed. A subprocess
/// has its own checks.
fn is_suspect(component: &Component) -> bool {
    let ComponentKind::Bolt(bolt) = &component.kind else { return false };
    bolt.may_keep_state_in_fields() && !component.manual_ack && !component.is_external
}

/// Returns the record after which the rows differ, or the last one if only timers show it.
fn first_difference(setup: &Setup, bolts: &[&Component]) -> Result<Option<Root>, Skipped> {
    let mut pair = Pair { bolts, jobs: [(); 2].map(|()| TopologyHarness::new(&setup.topology)) };
    let records = records_by_arrival(&setup.topology, &setup.log);
    let clock = |record: &Record| (record.arrival.nanos() / 1_000_000) as i64;
    for (spout, root, record) in &records {
        let read = |job: &mut TopologyHarness| {
            job.processing_time(clock(record))?;
            job.record_at(&spout.name, *root, record)
        };
        if pair.differs_after(&read)? {
            return Ok(Some(*root));
        }
    }
    let Some((_, last, record)) = records.last() else { return Ok(None) };
    let end_input = |job: &mut TopologyHarness| {
        for spout in setup.topology.spouts() {
            // The watermark of an endless input stays behind, and so may a job that sets timers.
            let latest = job.max_event_time(&spout.name).unwrap_or(i64::MIN);
            job.watermark(&spout.name, if setup.log.is_unbounded { latest } else { END })?;
        }
        job.processing_time(clock(record) + LAST_TIMERS)
    };
    Ok(pair.differs_after(&end_input)?.then_some(*last))
}

/// Two executions of a job. In the second, `bolts` lose their fields before each step.
struct Pair<'a> {
    bolts: &'a [&'a Component],
    jobs: [TopologyHarness; 2],
}

impl Pair<'_> {
    fn differs_after(
        &mut self,
        step: &dyn Fn(&mut TopologyHarness) -> Outcome,
    ) -> Result<bool, Skipped> {
        let [kept, lost] = &mut self.jobs;
        self.bolts.iter().for_each(|bolt| lost.reset_fields(bolt.id));
        step(kept).map_err(|error| Skipped::FailsInOtherOrder { error: UserText(error.0) })?;
        let has_failed = step(lost).is_err();
        if sorted_rows(kept) == sorted_rows(lost) && !has_failed {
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

/// Takes the rows of a step without their order, since timers of equal time can fire in any.
fn sorted_rows(job: &mut TopologyHarness) -> Vec<Vec<Value>> {
    let mut rows = job.take_published();
    rows.cold_sort();
    rows
}

fn records_by_arrival<'a>(
    topology: &'a Topology,
    log: &InputLog,
) -> Vec<(&'a Component, Root, Record)> {
    let mut records = Vec::new();
    for spout in topology.spouts() {
        let partitions = (0..).zip(log.partitions.iter());
        for (number, partition) in
            partitions.filter(|(number, _)| spout.partitions.contains(number))
        {
            for offset in 0..partition.len().min(RECORDS) {
                let root = Root::new(Partition(number), offset);
                records.extend(partition.record(offset).map(|record| (spout, root, record)));
            }
        }
    }
    records.cold_sort_by_key(|(_, _, record)| record.arrival);
    records
}
