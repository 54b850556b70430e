//! Looks for state in the fields of bolts where the oracle could not.
//!
//! Under exactly-once checkpoints, the oracle compares a restarted bolt with a copy that has kept
//! its fields. It cannot follow other mechanisms, no copy outlives a redeployment, and a bolt that
//! is declared best-effort may differ from its copy. Nor need a crash come while a field
//! matters. So those runs, and all of the user's own jobs, are executed twice without a cluster:
//! once as they are, and once with bolts that lose their fields before each record. Both must
//! publish the same rows.

use stormglass_api::ids::Root;
use stormglass_api::test_driver::TopologyHarness;
use stormglass_api::topology::{Component, ComponentKind};
use stormglass_format::budget::Name;
use stormglass_format::scenario::{Guarantee, RecoveryMechanism};
use stormglass_verdict::checks::{CheckKind, Skipped, Warning};
use stormglass_verdict::finding::{Finding, Subject};

use super::repetition;
use super::steps::{Read, Schedule, Step, check_runs_alone, orders_of_records};
use crate::run::cluster::SimulatedCluster;
use crate::run::component_name;
use crate::run::setup::Setup;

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
    let is_users_job = setup.fault_free.is_some();
    let is_unchecked =
        |bolt: &&Component| is_users_job || is_redeployed || !has_oracle || bolt.is_best_effort;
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

/// Names the bolts among `upstream` whose fields change the rows, in a job whose recovery restores
/// no state.
pub(crate) fn lost_without_restore(setup: &Setup, upstream: &[&Component]) -> Option<String> {
    if must_keep_state(setup) || !repetition::has_rust_code(setup) {
        return None;
    }
    let suspects = Vec::from_iter(upstream.iter().copied().filter(|bolt| is_suspect(bolt)));
    let Difference { bolts, .. } = find_difference(setup, &suspects).ok()??;
    Some(Vec::from_iter(bolts.iter().map(|bolt| bolt.name.as_str())).join(" and "))
}

/// Warns of a best-effort bolt in a job whose fields nothing checks.
pub(crate) fn unchecked_best_effort(setup: &Setup) -> Option<Warning> {
    let bolt = setup.topology.components().iter().find(|bolt| bolt.is_best_effort)?;
    (!must_keep_state(setup)).then(|| Warning::SettingInapplicable {
        setting: Name(format!("{}.best_effort()", bolt.name)),
        condition: Name("a recovery that restores state, at least once".into()),
    })
}

pub(super) fn must_keep_state(setup: &Setup) -> bool {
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
    check_runs_alone(&setup.topology)?;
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
    let mut schedule = Schedule::new(setup, records);
    for read in records {
        let differs = pair.differs_after(&schedule.before(read))?
            || pair.differs_after(&read.step())?
            || schedule
                .after(read, &pair.jobs[0])
                .map_or(Ok(false), |step| pair.differs_after(&step))?;
        if differs {
            return Ok(Some(difference(Some(read.root))));
        }
    }
    for step in schedule.end(&pair.jobs[0]) {
        if pair.differs_after(&step)? {
            return Ok(Some(difference(None)));
        }
    }
    Ok(None)
}

/// Two executions of a job. In the second, `bolts` lose their fields before each step.
struct Pair<'a> {
    bolts: &'a [&'a Component],
    jobs: [TopologyHarness; 2],
}

impl Pair<'_> {
    fn differs_after(&mut self, step: &Step) -> Result<bool, Skipped> {
        let [kept, lost] = &mut self.jobs;
        self.bolts.iter().for_each(|bolt| lost.reset_fields(bolt.id));
        let rows = step.execute(kept).map_err(|error| Skipped::FailsInOtherOrder { error })?;
        if step.execute(lost) == Ok(rows) {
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
