//! Collects the fates of a run. One that nothing accepts is a hazard.

use std::collections::BTreeSet;

use stormglass_api::ids::{Partition, Root};
use stormglass_api::operators::window::LATE;
use stormglass_api::topology::{Component, Topology};
use stormglass_engine::identity_bugs::SILENT_LOSS;
use stormglass_format::budget::Name;
use stormglass_format::scenario::{Guarantee, Scenario};
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_runner::difference::AnomalyCounts;
use stormglass_sim::time::Instant;
use stormglass_verdict::checks::{CheckFacts, CheckKind};
use stormglass_verdict::finding::{Finding, Invariant, Subject, UserText, Violation};

use super::cluster::SimulatedCluster;
use super::setup::Setup;
use crate::checkers::Checkers;
use crate::outcome::account::Identity;
use crate::outcome::fates::FateEffect::{Altered, Lost, Repeated};
use crate::outcome::fates::{Acceptance, Fate, FateRule, RecordAccount};
use crate::outcome::results::{DeviationCause, ResultFacts};
use crate::outcome::{Cause, RefusedFate, RunOutcome, Why};

struct Collector<'a> {
    setup: &'a Setup,
    checkers: &'a Checkers,
    outcome: &'a RunOutcome,
    fates: Vec<Fate>,
    uncounted: Vec<FateRule>,
    /// The records that rules have dropped.
    lost: BTreeSet<Root>,
}

/// `hosted` are the fates that Flink's operators report, each at its chain.
pub(super) fn judge(cluster: &SimulatedCluster, hosted: Vec<Fate>, outcome: &mut RunOutcome) {
    let (setup, checkers) = (&*cluster.setup, &cluster.world.watcher().checkers);
    if setup.bugs.contains(&SILENT_LOSS) {
        outcome.duplicates.lost = 0;
    }
    let has_resumed = checkers.recovery.has_resumed();
    if has_resumed {
        judge_skips(setup, checkers, outcome);
    }
    let (fates, uncounted, lost) = (checkers.destroyed_data(), Vec::new(), BTreeSet::new());
    let mut collector = Collector { setup, checkers, outcome, fates, uncounted, lost };
    let mut records = None;
    // The last deployment accounts for the input of all.
    if setup.next_hand_over().is_none() {
        for spout in setup.topology.spouts() {
            collector.add_parse_errors(spout);
            collector.add_late_records(spout);
            collector.add_removed_records(spout);
        }
        for fate in hosted {
            let chain = setup.topology.find(&fate.place).expect("each chain is a component");
            collector.add(fate, chain, &[chain]);
        }
        for sink in setup.topology.sinks() {
            collector.add_query_losses(sink);
            collector.add_effects_of_late_rows(sink);
        }
        setup.topology.components().iter().for_each(|place| collector.add_failed_tuples(place));
        collector.add_repeated_rows();
        collector.add_lost_state();
        records = (!has_resumed).then(|| collector.account());
    }
    let Collector { fates, uncounted, .. } = collector;
    for fate in fates {
        let among = if fate.among == 0 { outcome.flow.records } else { fate.among };
        outcome.fates.add(&setup.scenario.allow_hazards, Fate { among, ..fate });
    }
    outcome.fates.uncounted.extend(uncounted);
    outcome.fates.records = records;
    if let Some(records @ 1..) = records.map(|records| records.unexplained())
        && outcome.findings.is_empty()
    {
        outcome.broken_identities.insert(Identity::RecordsAddUp, outcome.ended.nanos());
        outcome.findings.doubt(Cause::Undecided, Why::RecordsWithoutFate { records });
    }
    for fate in outcome.fates.rules.iter().filter(|fate| fate.accepted.is_none()) {
        outcome.findings.refused.push(refusal(&setup.scenario, fate, outcome.ended));
    }
    setup.topic.iter().for_each(|upstream| outcome.fates.adopt(&upstream.fates));
}

/// Judges the sinks by their rows, because no replay repeats all writes of a failed attempt.
fn judge_skips(setup: &Setup, checkers: &Checkers, outcome: &mut RunOutcome) {
    let RunOutcome { results, fates, duplicates, findings, .. } = outcome;
    for sink in setup.topology.sinks() {
        let result = results.iter().find(|result| result.sink == sink.name);
        let Some(ResultFacts { damage, losses: Some(_), .. }) = result else {
            let why = format!("a restart has skipped records, and {} has no reference", sink.name);
            findings.doubt(Cause::Undecided, Why::RowsNotComparable { why: UserText(why) });
            continue;
        };
        let repeated = checkers.recovery.effects(sink.id).duplicates;
        let cause = damage.map(|_| "a restart has continued at the auto-committed offsets".into());
        let counts = damage.unwrap_or(AnomalyCounts { repeated, ..AnomalyCounts::default() });
        let allowed = &setup.scenario.allow_hazards;
        fates.judge_rows(allowed, &sink.name, Some(Guarantee::AtLeastOnce), counts, cause);
    }
    duplicates.outputs = fates.count(FateRule::RepeatedRows);
}

fn refusal(scenario: &Scenario, fate: &Fate, at: Instant) -> RefusedFate {
    let ending = if fate.count == 1 { "" } else { "s" };
    let finding = Finding::FateRefused {
        rule: Name(fate.rule.name().into()),
        count: fate.count,
        effect: Name(format!("{}{ending} {}", fate.rule.unit(), fate.effect)),
        place: Name(fate.place.clone()),
        detail: fate.detail.clone().map(UserText),
    };
    let subject = Subject::Component(Name(fate.place.clone()));
    RefusedFate {
        hazard: Violation { subject, finding, at, events: Vec::new() },
        follows_from_input: fate.rule.follows_from_input(),
        has_own_data: scenario.has_own_data(),
    }
}

/// Whether a spout only starts the literal rows of a script.
fn is_internal(scenario: &Scenario, spout: &Component) -> bool {
    scenario.script_topics().iter().any(|(table, _)| table.is_internal && table.name == *spout.name)
}

fn has_late_output(topology: &Topology, bolt: &Component) -> bool {
    let mut inputs = topology.components().iter().flat_map(|reader| &reader.inputs);
    inputs.any(|input| input.from == bolt.id && topology.stream_of(input).name == LATE)
}

impl Collector<'_> {
    /// Whether tuples of `from` reach `to`, or both are the same.
    fn reaches(&self, from: &Component, to: &Component) -> bool {
        from.id == to.id || self.checkers.dataflow.upstream(to).any(|other| other.id == from.id)
    }

    /// Returns the partitions from which records reach a component.
    fn partitions(&self, place: &Component) -> BTreeSet<u16> {
        let Setup { scenario, topology, .. } = self.setup;
        let spouts = topology.spouts().filter(|spout| self.reaches(spout, place));
        let read = spouts.filter(|spout| !is_internal(scenario, spout));
        read.flat_map(|spout| spout.partitions.clone()).collect()
    }

    fn is_own(&self, partition: u16) -> bool {
        let scenario = &self.setup.scenario;
        scenario.is_own_data(scenario.place_of(Partition(partition)).settings)
    }

    fn has_own_data(&self, place: &Component) -> bool {
        self.partitions(place).into_iter().any(|partition| self.is_own(partition))
    }

    /// Adds a fate of the data of `origin`. It bears on the sinks behind the `actors`.
    fn add(&mut self, fate: Fate, origin: &Component, actors: &[&Component]) {
        let logs = origin.partitions.clone().map(|at| &self.setup.log.partitions[usize::from(at)]);
        let fate = Fate { among: logs.map(|log| log.len()).sum(), ..fate };
        self.add_as(fate, self.has_own_data(origin), actors);
    }

    /// Adds a fate of the user's own data, or else of generated data.
    fn add_as(&mut self, mut fate: Fate, is_own: bool, actors: &[&Component]) {
        if fate.count == 0 {
            return;
        }
        let is_reached = |sink: &&Component| actors.iter().any(|actor| self.reaches(actor, sink));
        let sinks = Vec::from_iter(self.setup.topology.sinks().filter(is_reached));
        let has_expected_rows = |sink: &&Component| {
            let check = CheckFacts::new(CheckKind::ExpectedRows, Ok(())).with_subject(&sink.name);
            let mut broken = self.outcome.violations().iter().map(Violation::invariant);
            self.outcome.checks.contains(&check) && broken.all(|it| it != Invariant::ExpectedRows)
        };
        let open = sinks.iter().filter(|sink| !has_expected_rows(sink));
        fate.sinks = open.map(|sink| sink.name.to_string()).collect();
        if !is_own {
            fate.accepted.get_or_insert(Acceptance::Generated);
        } else if fate.sinks.is_empty() && !sinks.is_empty() {
            fate.accepted.get_or_insert(Acceptance::Expected);
        }
        self.fates.push(fate);
    }

    fn add_parse_errors(&mut self, spout: &Component) {
        let Setup { scenario, topology, log, .. } = self.setup;
        let codec = scenario.origin.script().and_then(|origin| origin.script().codec(&spout.name));
        let Some(codec) = codec.filter(|codec| codec.can_ignore()) else { return };
        let [mut dropped, mut nulled] =
            [Lost, Altered].map(|effect| Fate::new(FateRule::ParseErrors, effect, &spout.name, 0));
        for partition in spout.partitions.clone() {
            for (offset, record) in (0..).zip(log.partitions[usize::from(partition)].records()) {
                let Some((error, is_dropped)) = codec.ignored_error(&record) else { continue };
                let root = Root::new(Partition(partition), offset);
                let fate = if is_dropped { &mut dropped } else { &mut nulled };
                fate.count += 1;
                fate.detail
                    .get_or_insert_with(|| format!("in {}, {error}", topology.record_name(root)));
                self.lost.extend(is_dropped.then_some(root));
            }
        }
        self.add(dropped, spout, &[spout]);
        self.add(nulled, spout, &[spout]);
    }

    fn add_late_records(&mut self, spout: &Component) {
        let (topology, outcome) = (&*self.setup.topology, self.outcome);
        let (mut records, mut bolts) = (BTreeSet::new(), Vec::new());
        for bolt in topology.components() {
            let late =
                outcome.late.iter().filter(|late| late.dropped && late.component == bolt.name);
            let own = late.filter(|late| spout.partitions.contains(&late.root.partition().0));
            let mut own = Vec::from_iter(own.map(|late| late.root));
            own.retain(|root| !self.checkers.recovery.was_on_time(bolt.id, *root));
            if !own.is_empty() && self.reaches(spout, bolt) && !has_late_output(topology, bolt) {
                records.extend(own);
                bolts.push(bolt);
            }
        }
        let mut fate = Fate::new(FateRule::LateRows, Lost, &spout.name, records.len() as u64);
        fate.detail =
            records.first().map(|root| format!("the first is {}", topology.record_name(*root)));
        self.add(fate, spout, &bolts);
        self.lost.extend(records);
    }

    fn add_removed_records(&mut self, spout: &Component) {
        let removed = self.checkers.recovery.removed_records(spout);
        // A queue also lacks the records of a destroyed checkpoint, which have their fate.
        let destroyed = self.fates.iter().filter(|fate| fate.rule == FateRule::DestroyedCheckpoint);
        let count = (removed.len() as u64).saturating_sub(destroyed.map(|fate| fate.count).sum());
        self.add(Fate::new(FateRule::DeadLetters, Lost, &spout.name, count), spout, &[spout]);
        self.lost.extend(removed);
    }

    fn add_query_losses(&mut self, sink: &Component) {
        let Checkers { dataflow, audit, .. } = self.checkers;
        let oracle = JobOracle::of(&self.setup.topology).and_then(|job| job.sink(&sink.name));
        let Some(oracle) = oracle else { return };
        let result = self.outcome.results.iter().find(|result| result.sink == sink.name);
        let Some(ResultFacts { losses: Some(losses), own_losses, .. }) = result else {
            self.uncounted.extend(oracle.can_wrap_sums().then_some(FateRule::WrappedSums));
            self.uncounted.extend(oracle.can_drop_nulls().then_some(FateRule::NotNull));
            return;
        };
        let mut sums = Fate::new(FateRule::WrappedSums, Altered, &sink.name, losses.wrapped_sums);
        let first = self.setup.scenario.origin.script().zip(losses.first_sum.as_ref());
        sums.detail = first.map(|(script, (location, sum))| {
            let place = script.place(location);
            format!("the SUM in {place} is {sum}; CAST its argument to a wider type")
        });
        self.add_as(Fate { among: losses.sums, ..sums }, own_losses.wrapped_sums > 0, &[sink]);
        let nulls = Fate::new(FateRule::NotNull, Lost, &sink.name, losses.null_rows);
        self.add_as(nulls, own_losses.null_rows > 0, &[sink]);
        for enforcer in dataflow.upstream(sink).filter(|_| losses.null_rows > 0) {
            // Behind keyed state, a row is the result of many records.
            if !dataflow.upstream(enforcer).chain([enforcer]).any(Component::is_keyed) {
                self.lost.extend(audit.dropped_records(enforcer.id));
            }
        }
    }

    /// Joins use some late rows, and Flink reports none. Only the result shows their effect.
    fn add_effects_of_late_rows(&mut self, sink: &Component) {
        let (dataflow, outcome) = (&self.checkers.dataflow, self.outcome);
        let mut late = Vec::from_iter(&outcome.late);
        late.retain(|late| dataflow.upstream(sink).any(|bolt| late.component == bolt.name));
        if late.iter().any(|late| late.dropped) {
            return;
        }
        let results = outcome.results.iter().filter(|result| result.sink == sink.name);
        let deviations = results.flat_map(|result| &result.deviations);
        let changed = deviations.filter(|it| it.cause == DeviationCause::LateRows);
        let rows = changed.map(|deviation| deviation.count).sum();
        // Without reports, a late row can be from any partition.
        let mut origins = self.partitions(sink);
        origins.retain(|at| late.is_empty() || late.iter().any(|it| it.root.partition().0 == *at));
        let is_own = origins.into_iter().any(|partition| self.is_own(partition));
        self.add_as(Fate::new(FateRule::LateRows, Altered, &sink.name, rows), is_own, &[sink]);
    }

    /// Returns the acceptance of a loss by a failure.
    fn permitted_loss(&self) -> Option<Acceptance> {
        (self.setup.scenario.guarantee == Guarantee::AtMostOnce).then_some(Acceptance::Guarantee)
    }

    fn add_failed_tuples(&mut self, place: &Component) {
        let (topology, outcome) = (&*self.setup.topology, self.outcome);
        let (mut tuples, mut detail) = outcome.children.unreplayed(place);
        for (task, root) in &self.checkers.failed_tuples {
            if topology.component_of(*task).id == place.id {
                tuples += 1;
                detail.get_or_insert_with(|| "it fails tuples that have no id or anchor".into());
                self.lost.insert(*root);
            }
        }
        // With faults, they come from the run without them, and the rows show any further loss.
        if outcome.skipped(CheckKind::SameRows).is_none() && !outcome.checked(CheckKind::SameRows) {
            let fate = Fate::new(FateRule::FailedTuples, Lost, &place.name, tuples);
            let is_own = topology.externals().next().is_some() || self.has_own_data(place);
            self.add_as(Fate { detail, accepted: self.permitted_loss(), ..fate }, is_own, &[place]);
        }
    }

    /// Adds a fate that is known only for all sinks together.
    fn add_to_job(&mut self, mut fate: Fate) {
        let topology = &*self.setup.topology;
        let sinks = Vec::from_iter(topology.sinks());
        if let [only] = sinks[..] {
            fate.place = only.name.to_string();
        }
        self.add_as(fate, sinks.iter().any(|sink| self.has_own_data(sink)), &sinks);
    }

    /// Adds the repeats that the checker of the recovery has counted in place of a violation.
    fn add_repeated_rows(&mut self) {
        let (topology, outcome) = (&*self.setup.topology, self.outcome);
        let is_duplicate = |it: &Violation| it.invariant() == Invariant::NoDuplicate;
        if outcome.fates.has(Repeated) || outcome.violations().iter().any(is_duplicate) {
            return;
        }
        let repeats = |place: &str, rows| Fate {
            accepted: Some(Acceptance::Guarantee),
            ..Fate::new(FateRule::RepeatedRows, Repeated, place, rows)
        };
        let mut others = outcome.duplicates.outputs;
        for sink in topology.sinks().filter(|_| topology.sinks().count() > 1) {
            let rows = self.checkers.recovery.effects(sink.id).duplicates.min(others);
            self.fates.push(repeats(&sink.name, rows));
            others -= rows;
        }
        self.add_to_job(repeats(topology.name(), others));
    }

    fn add_lost_state(&mut self) {
        let (topology, outcome) = (&*self.setup.topology, self.outcome);
        if outcome.checked(CheckKind::SameRows) {
            // The rows themselves have shown any loss.
            return;
        }
        let lost = Fate::new(FateRule::LostState, Lost, topology.name(), outcome.duplicates.lost);
        self.add_to_job(Fate { accepted: self.permitted_loss(), ..lost });
        if self.checkers.recovery.has_untracked_tuples()
            && (outcome.effective_faults() > 0 || !outcome.restarts.is_empty())
            && !outcome.checked(CheckKind::WholeInput)
            && !outcome.checked(CheckKind::ExpectedRows)
        {
            self.uncounted.push(FateRule::MissingRows);
        }
    }

    /// Sorts the records. A tuple of a child spout has the fate of the record that carries it.
    fn account(&self) -> RecordAccount {
        let Setup { scenario, topology, log, .. } = self.setup;
        let Checkers { dataflow, recovery, .. } = self.checkers;
        let spouts = topology.spouts().filter(|spout| !is_internal(scenario, spout));
        let (mut account, mut seen) = (RecordAccount::default(), BTreeSet::new());
        for spout in spouts {
            for id in spout.partitions.clone().filter(|id| spout.is_external || seen.insert(*id)) {
                let end = Root::new(Partition(id), log.partitions[usize::from(id)].len());
                let records = 0..if spout.is_external { 0 } else { end.offset() };
                let tuples = self.outcome.children.own.iter().flat_map(|own| own.carriers(spout));
                let tuples = tuples.filter(|root| root.partition().0 == id).map(Root::offset);
                account.add_partition(
                    dataflow,
                    &**recovery,
                    end,
                    records.chain(tuples),
                    &self.lost,
                );
            }
            // The record of a tuple that is not replayed is read again: empty, or with another.
            let (mut unreplayed, _) = self.outcome.children.unreplayed(spout);
            for count in [&mut account.filtered, &mut account.used] {
                let lost = unreplayed.min(*count);
                *count -= lost;
                unreplayed -= lost;
                account.lost += lost;
            }
        }
        if scenario.guarantee == Guarantee::AtMostOnce {
            account.lost += account.unexplained().min(self.outcome.duplicates.lost);
        }
        // The broker has dropped records that the job still waits for.
        let expired = self.fates.iter().filter(|fate| fate.rule == FateRule::Retention);
        let expired = account.pending.min(expired.map(|fate| fate.count).sum());
        RecordAccount {
            pending: account.pending - expired,
            lost: account.lost + expired,
            ..account
        }
    }
}
