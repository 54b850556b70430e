//! Collects the record outcomes of a run: which records were lost, altered or duplicated, and why.
//! An outcome that neither the guarantee nor the user allows is a hazard.
//!
//! Each outcome names the rule that caused it, such as parse errors or late rows. The user's own
//! data is treated more strictly than generated data, whose outcomes are always accepted. A `Root`
//! identifies an input record by partition and offset.

use std::collections::BTreeSet;

use stormglass_api::ids::{Partition, Root};
use stormglass_api::operators::window::LATE;
use stormglass_api::topology::{Component, Topology};
use stormglass_engine::identity_bugs::SILENT_LOSS;
use stormglass_format::budget::Name;
use stormglass_format::scenario::{Guarantee, Scenario};
use stormglass_reference_sql::batch_result::Overflow;
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_runner::difference::AnomalyCounts;
use stormglass_sim::time::Instant;
use stormglass_sql_formats::table::overflow::DecimalCheck;
use stormglass_sql_functions::column::Column;
use stormglass_verdict::checks::{CheckFacts, CheckKind};
use stormglass_verdict::finding::{Finding, Invariant, Subject, UserText, Violation};

use crate::checkers::Checkers;
use crate::checkers::delivery_guarantee::lost_records::LostRecords;
use crate::outcome::account::Identity;
use crate::outcome::record_outcomes::OutcomeEffect::{Altered, Lost, Repeated};
use crate::outcome::record_outcomes::{
    Acceptance, NO_ACKERS, OutcomeRule, RecordAccount, RecordOutcome,
};
use crate::outcome::results::{DeviationCause, ResultFacts};
use crate::outcome::{Cause, RunOutcome, Why};
use crate::run::cluster::SimulatedCluster;
use crate::run::setup::Setup;

/// Gathers the record outcomes of one run.
struct Collector<'a> {
    setup: &'a Setup,
    checkers: &'a Checkers,
    outcome: &'a RunOutcome,
    record_outcomes: Vec<RecordOutcome>,
    /// Rules that may have affected records, but whose effect this run cannot count.
    uncounted: Vec<OutcomeRule>,
    /// The records that rules have dropped.
    lost: BTreeSet<Root>,
}

/// Adds the record outcomes to `outcome`, with a hazard for each one that is not accepted. `hosted`
/// are the outcomes that real Flink operators report, each under the name of its operator chain.
pub(super) fn check(
    cluster: &SimulatedCluster,
    hosted: Vec<RecordOutcome>,
    outcome: &mut RunOutcome,
) {
    let (setup, checkers) = (&*cluster.setup, &cluster.world.watcher().checkers);
    if setup.bugs.contains(&SILENT_LOSS) {
        outcome.duplicates.lost = 0;
    }
    let has_resumed = checkers.recovery.has_resumed();
    if has_resumed {
        check_skips(setup, checkers, outcome);
    }
    let (record_outcomes, uncounted, lost) =
        (checkers.destroyed_data(), Vec::new(), BTreeSet::new());
    let mut collector = Collector { setup, checkers, outcome, record_outcomes, uncounted, lost };
    let mut records = None;
    // The last deployment accounts for the input of all deployments.
    if setup.next_redeployment().is_none() {
        for spout in setup.topology.spouts() {
            collector.add_parse_errors(spout);
            collector.add_overflowing_fields(spout);
            collector.add_late_records(spout);
            collector.add_removed_records(spout);
        }
        for record_outcome in hosted {
            let chain =
                setup.topology.find(&record_outcome.place).expect("each chain is a component");
            collector.add(record_outcome, chain, &[chain]);
        }
        for sink in setup.topology.sinks() {
            collector.add_query_losses(sink);
            collector.add_effects_of_late_rows(sink);
            collector.add_reopened_windows(sink);
            collector.add_inexact_results(sink);
        }
        setup.topology.components().iter().for_each(|place| collector.add_failed_tuples(place));
        collector.add_repeated_rows();
        collector.add_lost_state();
        collector.add_reported_losses();
        records = (!has_resumed).then(|| collector.account());
    }
    let Collector { record_outcomes, uncounted, .. } = collector;
    for record_outcome in record_outcomes {
        let among =
            if record_outcome.among == 0 { outcome.flow.records } else { record_outcome.among };
        outcome
            .record_outcomes
            .add(&setup.scenario.allow_hazards, RecordOutcome { among, ..record_outcome });
    }
    outcome.record_outcomes.uncounted.extend(uncounted);
    outcome.record_outcomes.records = records;
    // Records without a known outcome make an otherwise passing run inconclusive.
    if let Some(records @ 1..) = records.map(|records| records.unexplained())
        && outcome.findings.is_empty()
    {
        outcome.violated_identities.insert(Identity::RecordsAddUp, outcome.ended.nanos());
        outcome.findings.mark_inconclusive(Cause::Undecided, Why::RecordsUnaccounted { records });
    }
    for record_outcome in outcome
        .record_outcomes
        .rules
        .iter()
        .filter(|record_outcome| record_outcome.accepted.is_none())
    {
        let violation = refusal(record_outcome, outcome.ended);
        // The run without faults may have reported it.
        if outcome.findings.violations.iter().all(|known| known.finding != violation.finding) {
            outcome.findings.violations.push(violation);
        }
    }
    if let Some(upstream) = &setup.topic {
        outcome.record_outcomes.adopt(&upstream.record_outcomes);
    }
}

/// Checks a job whose restart has skipped records. The sinks are checked by their rows, because no
/// replay repeats all writes of the failed attempt.
fn check_skips(setup: &Setup, checkers: &Checkers, outcome: &mut RunOutcome) {
    let RunOutcome { results, record_outcomes, duplicates, findings, .. } = outcome;
    for sink in setup.topology.sinks() {
        let result = results.iter().find(|result| result.sink == sink.name);
        let Some(ResultFacts { anomalies, losses: Some(_), .. }) = result else {
            let why =
                format!("a restart skipped records, and {} has no reference result", sink.name);
            findings
                .mark_inconclusive(Cause::Undecided, Why::RowsNotComparable { why: UserText(why) });
            continue;
        };
        let repeated = checkers.recovery.effects(sink.id).duplicates;
        let cause = anomalies.map(|_| "a restart resumed from the auto-committed offsets".into());
        let counts = anomalies.unwrap_or(AnomalyCounts { repeated, ..AnomalyCounts::default() });
        let allowed = &setup.scenario.allow_hazards;
        record_outcomes.check_rows(
            allowed,
            &sink.name,
            Some(Guarantee::AtLeastOnce),
            counts,
            cause,
        );
    }
    duplicates.outputs = record_outcomes.count(OutcomeRule::RepeatedRows);
}

/// Builds the hazard for an outcome that was not accepted.
fn refusal(record_outcome: &RecordOutcome, at: Instant) -> Violation {
    let ending = if record_outcome.count == 1 { "" } else { "s" };
    let finding = Finding::OutcomeRefused {
        rule: Name(record_outcome.rule.name().into()),
        count: record_outcome.count,
        effect: Name(format!("{}{ending} {}", record_outcome.rule.unit(), record_outcome.effect)),
        place: Name(record_outcome.place.clone()),
        detail: record_outcome.detail.clone().map(UserText),
    };
    let subject = Subject::Component(Name(record_outcome.place.clone()));
    Violation { subject, finding, at, events: Vec::new() }
}

/// Whether a spout only triggers the `VALUES` rows of a script.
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
        self.setup.scenario.is_own_partition(Partition(partition))
    }

    fn has_own_data(&self, place: &Component) -> bool {
        self.partitions(place).into_iter().any(|partition| self.is_own(partition))
    }

    /// Adds an outcome for the data of `origin`. It affects the sinks downstream of the `actors`.
    fn add(&mut self, record_outcome: RecordOutcome, origin: &Component, actors: &[&Component]) {
        let logs = origin
            .partitions
            .clone()
            .map(|partition| &self.setup.log.partitions[usize::from(partition)]);
        let record_outcome =
            RecordOutcome { among: logs.map(|log| log.len()).sum(), ..record_outcome };
        self.add_as(record_outcome, self.has_own_data(origin), actors);
    }

    /// Adds an outcome, for the user's own data if `is_own`. It is accepted if the data is
    /// generated, or if all affected sinks have published their expected rows.
    fn add_as(&mut self, mut record_outcome: RecordOutcome, is_own: bool, actors: &[&Component]) {
        if record_outcome.count == 0 {
            return;
        }
        let is_reached = |sink: &&Component| actors.iter().any(|actor| self.reaches(actor, sink));
        let sinks = Vec::from_iter(self.setup.topology.sinks().filter(is_reached));
        let has_expected_rows = |sink: &&Component| {
            let check = CheckFacts::new(CheckKind::ExpectedRows, Ok(())).with_subject(&sink.name);
            let mut violated = self.outcome.violations().iter().map(Violation::invariant);
            // A query over the input can share the loss, and need not have all columns.
            let mut files = self.setup.expected.iter().filter(|rows| !rows.are_computed());
            self.outcome.checks.contains(&check)
                && files.any(|rows| rows.sink == sink.name)
                && violated.all(|invariant| invariant != Invariant::ExpectedRows)
        };
        let unverified = sinks.iter().filter(|sink| !has_expected_rows(sink));
        record_outcome.sinks = unverified.map(|sink| sink.name.to_string()).collect();
        if !is_own {
            record_outcome.accepted.get_or_insert(Acceptance::Generated);
        } else if record_outcome.sinks.is_empty() && !sinks.is_empty() {
            record_outcome.accepted.get_or_insert(Acceptance::Expected);
        }
        self.record_outcomes.push(record_outcome);
    }

    fn add_parse_errors(&mut self, spout: &Component) {
        let Setup { scenario, topology, log, .. } = self.setup;
        let codec = scenario.origin.script().and_then(|origin| origin.script().codec(&spout.name));
        let Some(codec) = codec.filter(|codec| codec.can_ignore()) else { return };
        let [mut dropped, mut nulled] = [Lost, Altered]
            .map(|effect| RecordOutcome::new(OutcomeRule::ParseErrors, effect, &spout.name, 0));
        for partition in spout.partitions.clone() {
            for (offset, record) in (0..).zip(log.partitions[usize::from(partition)].records()) {
                let Some((error, is_dropped)) = codec.ignored_error(&record) else { continue };
                let root = Root::new(Partition(partition), offset);
                let record_outcome = if is_dropped { &mut dropped } else { &mut nulled };
                record_outcome.count += 1;
                record_outcome
                    .detail
                    .get_or_insert_with(|| format!("in {}, {error}", topology.record_name(root)));
                if is_dropped {
                    self.lost.insert(root);
                }
            }
        }
        self.add(dropped, spout, &[spout]);
        self.add(nulled, spout, &[spout]);
    }

    /// Adds the user's records with a decimal that is too large for its column.
    fn add_overflowing_fields(&mut self, spout: &Component) {
        let Setup { scenario, topology, log, .. } = self.setup;
        let codec = scenario.origin.script().and_then(|origin| origin.script().codec(&spout.name));
        let Some(check) = codec.and_then(|codec| DecimalCheck::of(codec.0)) else { return };
        let mut nulled = RecordOutcome::new(OutcomeRule::Overflow, Altered, &spout.name, 0);
        for partition in spout.partitions.clone().filter(|partition| self.is_own(*partition)) {
            for (offset, record) in (0..).zip(log.partitions[usize::from(partition)].records()) {
                let Some(Column { name, ty, .. }) = check.overflow(&record) else { continue };
                nulled.count += 1;
                nulled.detail.get_or_insert_with(|| {
                    let record = topology.record_name(Root::new(Partition(partition), offset));
                    format!("in {record}, `{name}` does not fit {ty}, and is null; widen it")
                });
            }
        }
        self.add(nulled, spout, &[spout]);
    }

    /// Adds the records of a spout that bolts have dropped as late, unless a late output received
    /// them.
    fn add_late_records(&mut self, spout: &Component) {
        let (topology, outcome) = (&*self.setup.topology, self.outcome);
        let (mut records, mut bolts) = (BTreeSet::new(), Vec::new());
        for bolt in topology.components() {
            let late =
                outcome.late.iter().filter(|late| late.dropped && late.component == bolt.name);
            let dropped = late.filter(|late| spout.partitions.contains(&late.root.partition().0));
            let mut dropped = Vec::from_iter(dropped.map(|late| late.root));
            dropped.retain(|root| !self.checkers.recovery.was_on_time(bolt.id, *root));
            if !dropped.is_empty() && self.reaches(spout, bolt) && !has_late_output(topology, bolt)
            {
                records.extend(dropped);
                bolts.push(bolt);
            }
        }
        let mut record_outcome =
            RecordOutcome::new(OutcomeRule::LateRows, Lost, &spout.name, records.len() as u64);
        record_outcome.detail =
            records.first().map(|root| format!("the first is {}", topology.record_name(*root)));
        self.add(record_outcome, spout, &bolts);
        self.lost.extend(records);
    }

    fn add_removed_records(&mut self, spout: &Component) {
        let removed = self.checkers.recovery.removed_records(spout);
        // A queue also lacks the records of a destroyed checkpoint, which are already accounted
        // for.
        let destroyed = self
            .record_outcomes
            .iter()
            .filter(|record_outcome| record_outcome.rule == OutcomeRule::DestroyedCheckpoint);
        let count = (removed.len() as u64)
            .saturating_sub(destroyed.map(|record_outcome| record_outcome.count).sum());
        self.add(
            RecordOutcome::new(OutcomeRule::DeadLetters, Lost, &spout.name, count),
            spout,
            &[spout],
        );
        self.lost.extend(removed);
    }

    /// Adds the numbers that overflowed and the rows that a `NOT NULL` constraint dropped in the
    /// query of a SQL sink.
    fn add_query_losses(&mut self, sink: &Component) {
        let Checkers { dataflow, audit, .. } = self.checkers;
        let oracle = JobOracle::of(&self.setup.topology).and_then(|job| job.sink(&sink.name));
        let Some(oracle) = oracle else { return };
        let result = self.outcome.results.iter().find(|result| result.sink == sink.name);
        let Some(ResultFacts { losses: Some(losses), own_losses, .. }) = result else {
            if oracle.can_wrap_sums() {
                self.uncounted.push(OutcomeRule::WrappedSums);
            }
            if oracle.can_drop_nulls() {
                self.uncounted.push(OutcomeRule::NotNull);
            }
            return;
        };
        let mut sums =
            RecordOutcome::new(OutcomeRule::WrappedSums, Altered, &sink.name, losses.wrapped_sums);
        let script = self.setup.scenario.origin.script();
        sums.detail = script.zip(losses.first_sum.as_ref()).map(|(script, (location, problem))| {
            format!("the sum in {} {problem}", script.place(location))
        });
        self.add_as(
            RecordOutcome { among: losses.sums, ..sums },
            own_losses.wrapped_sums > 0,
            &[sink],
        );
        if own_losses.has_unknown_wraps {
            self.uncounted.push(OutcomeRule::WrappedSums);
        }
        if let Some((rows, Overflow { location, problem })) = own_losses.overflowed_rows.clone() {
            let place = script.map(|script| format!("in {}, ", script.place(&location)));
            let detail = Some(format!("{}{problem}; widen that type", place.unwrap_or_default()));
            let altered = RecordOutcome::new(OutcomeRule::Overflow, Altered, &sink.name, rows);
            let is_own = !own_losses.overflow_needs_generated_rows;
            self.add_as(
                RecordOutcome { detail, among: losses.rows.max(rows), ..altered },
                is_own,
                &[sink],
            );
        }
        let nulls = RecordOutcome::new(OutcomeRule::NotNull, Lost, &sink.name, losses.null_rows);
        self.add_as(nulls, own_losses.null_rows > 0, &[sink]);
        if losses.null_rows > 0 {
            for enforcer in dataflow.upstream(sink) {
                // Downstream of keyed state, a row is the result of many records.
                if !dataflow.upstream(enforcer).chain([enforcer]).any(Component::is_keyed) {
                    self.lost.extend(audit.dropped_records(enforcer.id));
                }
            }
        }
    }

    /// Adds the rows of a sink that late input has changed. Joins use some late rows instead of
    /// dropping them, and Flink does not report late rows, so only the result shows their effect.
    fn add_effects_of_late_rows(&mut self, sink: &Component) {
        let (dataflow, outcome) = (&self.checkers.dataflow, self.outcome);
        let mut late = Vec::from_iter(&outcome.late);
        late.retain(|late| dataflow.upstream(sink).any(|bolt| late.component == bolt.name));
        if late.iter().any(|late| late.dropped) {
            return;
        }
        let rows = self.differing_rows(sink, &DeviationCause::LateRows);
        // Without reports, a late row can be from any partition.
        let mut origins = self.partitions(sink);
        origins.retain(|late_partition| {
            late.is_empty()
                || late.iter().any(|record| record.root.partition().0 == *late_partition)
        });
        let is_own = origins.into_iter().any(|partition| self.is_own(partition));
        self.add_as(
            RecordOutcome::new(OutcomeRule::LateRows, Altered, &sink.name, rows),
            is_own,
            &[sink],
        );
    }

    fn add_reopened_windows(&mut self, sink: &Component) {
        let rows = self.differing_rows(sink, &DeviationCause::ReopenedWindows);
        let remedy = "its operator forgets the watermark at a restart; a window table function \
                      such as TUMBLE(TABLE ..) does not";
        let repeated = RecordOutcome::new(OutcomeRule::ReopenedWindows, Repeated, &sink.name, rows);
        let repeated = RecordOutcome { detail: Some(remedy.into()), ..repeated };
        self.add_as(repeated, self.has_own_data(sink), &[sink]);
    }

    /// Returns the number of rows in which a sink differs from its batch result for a cause.
    /// Adds the wrong results of a script that has chosen at-least-once checkpoints. Its readers
    /// can remove a repeated row, but cannot correct a sum.
    fn add_inexact_results(&mut self, sink: &Component) {
        let script = self.setup.scenario.origin.script();
        let has_state = self.checkers.dataflow.upstream(sink).any(Component::is_keyed);
        if !has_state || !script.is_some_and(|script| script.has_at_least_once_job()) {
            return;
        }
        let rows = self.differing_rows(sink, &DeviationCause::InexactProcessing);
        let detail = "after a restore, state counts records twice; set \
                      'execution.checkpointing.mode' = 'EXACTLY_ONCE'";
        let changed = RecordOutcome::new(OutcomeRule::ChangedRows, Altered, &sink.name, rows);
        let is_own = self.partitions(sink).into_iter().any(|partition| self.is_own(partition));
        self.add_as(RecordOutcome { detail: Some(detail.into()), ..changed }, is_own, &[sink]);
    }

    fn differing_rows(&self, sink: &Component, cause: &DeviationCause) -> u64 {
        let results = self.outcome.results.iter().filter(|result| result.sink == sink.name);
        let deviations = results.flat_map(|result| &result.deviations);
        deviations.filter(|rows| rows.cause == *cause).map(|rows| rows.count).sum()
    }

    /// Counts the records that a violation calls lost as lost, so that both numbers agree.
    fn add_reported_losses(&mut self) {
        for violation in self.outcome.violations() {
            let Finding::RecordsWithoutEffect { component, .. } = violation.finding else {
                continue;
            };
            let losses = self.outcome.findings.evidence.all::<LostRecords>();
            let own = losses.filter(|lost| lost.component == component);
            self.lost.extend(own.flat_map(|lost| &lost.roots));
        }
    }

    /// Returns the reason why a loss through a failure is acceptable, if it is.
    fn permitted_loss(&self) -> Option<Acceptance> {
        (self.setup.scenario.guarantee == Guarantee::AtMostOnce).then_some(Acceptance::Guarantee)
    }

    fn add_failed_tuples(&mut self, place: &Component) {
        let (topology, outcome) = (&*self.setup.topology, self.outcome);
        let (mut tuples, mut detail) = outcome.subprocesses.unreplayed(place);
        for (task, root) in &self.checkers.failed_tuples {
            if topology.component_of(*task).id == place.id {
                tuples += 1;
                detail.get_or_insert_with(|| match self.permitted_loss() {
                    Some(_) => format!("it fails tuples, and {NO_ACKERS}"),
                    None => "it fails tuples that have no id or anchor".into(),
                });
                self.lost.insert(*root);
            }
        }
        for root in outcome.subprocesses.own.iter().flat_map(|own| own.abandoned(place)) {
            tuples += 1;
            detail.get_or_insert_with(|| "it raises errors on tuples that no acker tracks".into());
            self.lost.insert(root);
        }
        // With faults, the failed tuples are taken from the fault-free run, and the comparison of
        // rows shows any further loss.
        if outcome.skipped(CheckKind::SameRows).is_none() && !outcome.checked(CheckKind::SameRows) {
            let record_outcome =
                RecordOutcome::new(OutcomeRule::FailedTuples, Lost, &place.name, tuples);
            let is_own = topology.externals().next().is_some() || self.has_own_data(place);
            self.add_as(
                RecordOutcome { detail, accepted: self.permitted_loss(), ..record_outcome },
                is_own,
                &[place],
            );
        }
    }

    /// Adds an outcome that is known only for all sinks together.
    fn add_to_job(&mut self, mut record_outcome: RecordOutcome) {
        let topology = &*self.setup.topology;
        let sinks = Vec::from_iter(topology.sinks());
        if let [only] = sinks[..] {
            record_outcome.place = only.name.to_string();
        }
        self.add_as(record_outcome, sinks.iter().any(|sink| self.has_own_data(sink)), &sinks);
    }

    /// Adds the duplicates that the recovery checker has counted instead of reporting a violation.
    fn add_repeated_rows(&mut self) {
        let (topology, outcome) = (&*self.setup.topology, self.outcome);
        let is_duplicate = |violation: &Violation| violation.invariant() == Invariant::NoDuplicate;
        if outcome.record_outcomes.has(Repeated) || outcome.violations().iter().any(is_duplicate) {
            return;
        }
        let repeats = |place: &str, rows| RecordOutcome {
            accepted: Some(Acceptance::Guarantee),
            ..RecordOutcome::new(OutcomeRule::RepeatedRows, Repeated, place, rows)
        };
        let mut others = outcome.duplicates.outputs;
        if topology.sinks().count() > 1 {
            for sink in topology.sinks() {
                let rows = self.checkers.recovery.effects(sink.id).duplicates.min(others);
                self.record_outcomes.push(repeats(&sink.name, rows));
                others -= rows;
            }
        }
        self.add_to_job(repeats(topology.name(), others));
    }

    fn add_lost_state(&mut self) {
        let (topology, outcome) = (&*self.setup.topology, self.outcome);
        if outcome.checked(CheckKind::SameRows) {
            // The rows themselves have shown any loss.
            return;
        }
        let lost = RecordOutcome::new(
            OutcomeRule::LostState,
            Lost,
            topology.name(),
            outcome.duplicates.lost,
        );
        self.add_to_job(RecordOutcome { accepted: self.permitted_loss(), ..lost });
        // A failure can lose untracked tuples unnoticed, unless the rows were compared with a
        // reference.
        if self.checkers.recovery.has_untracked_tuples()
            && (outcome.effective_faults() > 0 || !outcome.restarts.is_empty())
            && !outcome.checked(CheckKind::WholeInput)
            && !outcome.checked(CheckKind::ExpectedRows)
        {
            self.uncounted.push(OutcomeRule::MissingRows);
        }
    }

    /// Classifies the records by outcome. A shell spout's tuple has the outcome of the record under
    /// which it was emitted.
    fn account(&self) -> RecordAccount {
        let Setup { scenario, topology, log, .. } = self.setup;
        let Checkers { dataflow, recovery, .. } = self.checkers;
        let spouts = topology.spouts().filter(|spout| !is_internal(scenario, spout));
        let (mut account, mut seen) = (RecordAccount::default(), BTreeSet::new());
        for spout in spouts {
            for id in spout.partitions.clone().filter(|id| spout.is_external || seen.insert(*id)) {
                let end = Root::new(Partition(id), log.partitions[usize::from(id)].len());
                let records = 0..if spout.is_external { 0 } else { end.offset() };
                let tuples =
                    self.outcome.subprocesses.own.iter().flat_map(|own| own.carriers(spout));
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
            let (mut unreplayed, _) = self.outcome.subprocesses.unreplayed(spout);
            for count in [&mut account.filtered, &mut account.used] {
                let lost = unreplayed.min(*count);
                *count -= lost;
                unreplayed -= lost;
                account.lost += lost;
            }
        }
        if self.setup.hosted_operators().is_some() {
            // A chain of Flink that emits nothing for a record may hold it, as a local aggregate
            // does.
            account.used += std::mem::take(&mut account.filtered);
        }
        if scenario.guarantee == Guarantee::AtMostOnce {
            account.lost += account.unexplained().min(self.outcome.duplicates.lost);
        }
        // The broker has dropped records that the job still waits for.
        let expired = self
            .record_outcomes
            .iter()
            .filter(|record_outcome| record_outcome.rule == OutcomeRule::Retention);
        let expired = account.pending.min(expired.map(|record_outcome| record_outcome.count).sum());
        RecordAccount {
            pending: account.pending - expired,
            lost: account.lost + expired,
            ..account
        }
    }
}
