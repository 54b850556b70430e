//! Collects the fates of a run. One that nothing accepts is a hazard.

use std::collections::BTreeSet;

use stormglass_api::ids::{Partition, Root};
use stormglass_api::operators::window::LATE;
use stormglass_api::topology::{Component, Topology};
use stormglass_format::budget::Name;
use stormglass_format::scenario::{Guarantee, Scenario};
use stormglass_verdict::checks::{CheckFacts, CheckKind};
use stormglass_verdict::finding::{Finding, Invariant, Subject, UserText, Violation};

use super::cluster::SimulatedCluster;
use super::setup::Setup;
use crate::checkers::Checkers;
use crate::outcome::account::Identity;
use crate::outcome::fates::FateEffect::{Altered, Lost, Repeated};
use crate::outcome::fates::{Acceptance, Fate, FateRule, RecordAccount};
use crate::outcome::results::DeviationCause;
use crate::outcome::{Cause, RunOutcome};

struct Collector<'a> {
    setup: &'a Setup,
    checkers: &'a Checkers,
    outcome: &'a RunOutcome,
    fates: Vec<Fate>,
    /// The records that rules have dropped.
    lost: BTreeSet<Root>,
}

pub(super) fn judge(cluster: &SimulatedCluster, outcome: &mut RunOutcome) {
    let (setup, checkers) = (&*cluster.setup, &cluster.world.watcher().checkers);
    let fates = checkers.destroyed_data();
    let mut collector = Collector { setup, checkers, outcome, fates, lost: BTreeSet::new() };
    let mut records = None;
    // The last deployment accounts for the input of all.
    if setup.next_hand_over().is_none() {
        for spout in setup.topology.spouts() {
            collector.add_parse_errors(spout);
            collector.add_late_records(spout);
            collector.add_removed_records(spout);
        }
        setup.topology.sinks().for_each(|sink| collector.add_query_losses(sink));
        collector.add_effects_of_recovery();
        records = collector.account();
    }
    for fate in collector.fates {
        let among = if fate.among == 0 { outcome.flow.records } else { fate.among };
        outcome.fates.add(&setup.scenario, Fate { among, ..fate });
    }
    outcome.fates.records = records;
    if records.is_some_and(|records| records.unexplained() > 0) && outcome.findings.is_empty() {
        outcome.broken_identities.insert(Identity::RecordsAddUp, outcome.ended.nanos());
    }
    report_refused(outcome);
}

/// Adds a violation for each fate that is not accepted, unless a graver finding can explain it.
fn report_refused(outcome: &mut RunOutcome) {
    let findings = &mut outcome.findings;
    let is_grave =
        |it: &Violation| !matches!(it.invariant(), Invariant::Hazard | Invariant::Threshold);
    if findings.violations.iter().any(is_grave)
        || findings.doubts.iter().any(|doubt| doubt.cause != Cause::Vacuous)
    {
        return;
    }
    for fate in outcome.fates.rules.iter().filter(|fate| fate.accepted.is_none()) {
        let ending = if fate.count == 1 { "" } else { "s" };
        let finding = Finding::FateRefused {
            rule: Name(fate.rule.name().into()),
            count: fate.count,
            effect: Name(format!("{}{ending} {}", fate.rule.unit(), fate.effect)),
            place: Name(fate.place.clone()),
            detail: fate.detail.clone().map(UserText),
        };
        if findings.violations.iter().all(|known| known.finding != finding) {
            let (subject, at) = (Subject::Component(Name(fate.place.clone())), outcome.ended);
            findings.violations.push(Violation { subject, finding, at, events: Vec::new() });
        }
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

    /// Whether all input of a component is from the user's files, and was not damaged on purpose.
    fn has_own_data(&self, place: &Component) -> bool {
        let Setup { scenario, topology, .. } = self.setup;
        let spouts = topology.spouts().filter(|spout| self.reaches(spout, place));
        let read = spouts.filter(|spout| !is_internal(scenario, spout));
        let mut partitions = read.flat_map(|spout| spout.partitions.clone()).peekable();
        partitions.peek().is_some()
            && partitions.all(|partition| {
                let input = scenario.place_of(Partition(partition)).settings;
                input.source.file().is_some() && input.poison.is_none()
            })
    }

    /// Adds a fate of the data of `origin`. It bears on the sinks behind the `actors`.
    fn add(&mut self, mut fate: Fate, origin: &Component, actors: &[&Component]) {
        if fate.count == 0 {
            return;
        }
        let Setup { scenario, topology, .. } = self.setup;
        let is_reached = |sink: &&Component| actors.iter().any(|actor| self.reaches(actor, sink));
        let mut open = Vec::from_iter(topology.sinks().filter(is_reached));
        open.retain(|sink| !scenario.allows(&format!("{}:{}", fate.rule, sink.name)));
        let has_expected_rows = |sink: &&Component| {
            let check = CheckFacts::new(CheckKind::ExpectedRows, Ok(())).with_subject(&sink.name);
            let mut broken = self.outcome.violations().iter().map(Violation::invariant);
            self.outcome.checks.contains(&check) && broken.all(|it| it != Invariant::ExpectedRows)
        };
        if !self.has_own_data(origin) {
            fate.accepted = Some(Acceptance::Generated);
        } else if open.is_empty() {
            fate.accepted = Some(Acceptance::Allowed);
        } else if open.iter().all(has_expected_rows) {
            fate.accepted = Some(Acceptance::Expected);
        }
        let logs = origin.partitions.clone().map(|at| &self.setup.log.partitions[usize::from(at)]);
        self.fates.push(Fate { among: logs.map(|log| log.len()).sum(), ..fate });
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
            let own = Vec::from_iter(own.map(|late| late.root));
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
        let mut results = self.outcome.results.iter();
        let Some(result) = results.find(|result| result.sink == sink.name) else { return };
        let losses = &result.losses;
        let mut sums = Fate::new(FateRule::WrappedSums, Altered, &sink.name, losses.wrapped_sums);
        let first = self.setup.scenario.origin.script().zip(losses.first_sum.as_ref());
        sums.detail = first.map(|(script, (location, sum))| {
            let place = script.place(location);
            format!("the SUM in {place} is {sum}; CAST its argument to a wider type")
        });
        self.add(sums, sink, &[sink]);
        self.add(Fate::new(FateRule::NotNull, Lost, &sink.name, losses.null_rows), sink, &[sink]);
        // Joins use some late rows, and Flink reports none. Only the result shows their effect.
        let has_dropped = |bolt: &Component| {
            self.outcome.late.iter().any(|late| late.dropped && late.component == bolt.name)
        };
        if !self.checkers.dataflow.upstream(sink).any(has_dropped) {
            let late = result.deviations.iter().filter(|it| it.cause == DeviationCause::LateRows);
            let rows = late.map(|deviation| deviation.count).sum();
            self.add(Fate::new(FateRule::LateRows, Altered, &sink.name, rows), sink, &[sink]);
        }
    }

    /// Adds the effects that the checker of the recovery has counted in place of a violation.
    fn add_effects_of_recovery(&mut self) {
        let (Setup { scenario, topology, .. }, outcome) = (self.setup, self.outcome);
        let (sinks, accepted) = (Vec::from_iter(topology.sinks()), Some(Acceptance::Guarantee));
        let place = if let [only] = sinks[..] { only.name.as_str() } else { topology.name() };
        let is_duplicate = |it: &Violation| it.invariant() == Invariant::NoDuplicate;
        if !outcome.fates.has(Repeated) && !outcome.violations().iter().any(is_duplicate) {
            let rows = outcome.duplicates.outputs;
            self.fates.push(Fate {
                accepted,
                ..Fate::new(FateRule::RepeatedRows, Repeated, place, rows)
            });
        }
        if outcome.checked(CheckKind::SameRows) {
            // The rows themselves have shown any loss.
            return;
        }
        let lost = Fate::new(FateRule::LostState, Lost, place, outcome.duplicates.lost);
        if scenario.guarantee == Guarantee::AtMostOnce {
            self.fates.push(Fate { accepted, ..lost });
        } else if let Some(sink) = sinks.iter().max_by_key(|sink| self.has_own_data(sink)) {
            self.add(lost, sink, &sinks);
        }
    }

    fn account(&self) -> Option<RecordAccount> {
        let Setup { scenario, topology, log, .. } = self.setup;
        if topology.spouts().any(|spout| spout.is_external) {
            return None;
        }
        let Checkers { dataflow, recovery, .. } = self.checkers;
        let spouts = topology.spouts().filter(|spout| !is_internal(scenario, spout));
        let mut account = RecordAccount::default();
        for partition in BTreeSet::from_iter(spouts.flat_map(|spout| spout.partitions.clone())) {
            let end = Root::new(Partition(partition), log.partitions[usize::from(partition)].len());
            account.add_partition(dataflow, &**recovery, end, &self.lost);
        }
        if scenario.guarantee == Guarantee::AtMostOnce {
            account.lost += account.unexplained().min(self.outcome.duplicates.lost);
        }
        Some(account)
    }
}
