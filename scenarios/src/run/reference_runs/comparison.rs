//! Compares the rows of a run with those on which runs without faults agree.
//!
//! The oracles show that the engine has executed each record once, in the order and at the times of
//! the run. They repeat whatever a delay or another order does to the results; this check finds it.
//!
//! Most runs equal the first run without faults. Only a difference is worth further runs, each of
//! which can explain a part of it.

use stormglass_api::ids::Partition;
use stormglass_api::topology::{Component, ComponentKind, Delivery, Topology};
use stormglass_format::allowance::Concern;
use stormglass_format::budget::Name;
use stormglass_format::host::Hosting;
use stormglass_format::scenario::Guarantee;
use stormglass_inputs::rows::PublishedRow;
use stormglass_reference_sql::batch_result::{OpenCause, OpenPart};
use stormglass_runner::difference::RowDifference;
use stormglass_sim::time::Instant;
use stormglass_verdict::checks::{CheckFacts, CheckKind, Skipped, Warning};
use stormglass_verdict::finding::{Finding, Invariant, Subject, UserText, Violation};

use super::fault_free::{FaultFreeRun, RunsOfJob, Schedule};
use super::stable_rows::{SEEDS, StableTable, are_close};
use crate::outcome::RunOutcome;
use crate::outcome::assumptions::Assumed;
use crate::outcome::record_outcomes::{Acceptance, OutcomeEffect, OutcomeRule, RecordOutcome};
use crate::outcome::results::DeviationCause;
use crate::outcome::rows::{RowRecording, SinkRows};
use crate::run::inspect::fields;
use crate::run::{ComponentTable, RecordOptions, Run, Setup};

/// The comparison of one sink.
struct SinkComparison<'a> {
    runs: &'a RunsOfJob<'a>,
    first: &'a FaultFreeRun,
    outcome: &'a RunOutcome,
    sink: &'a Component,
    /// The components from which tuples reach the sink.
    upstream: Vec<&'a Component>,
    rows: SinkRows,
    states: Option<&'a [ComponentTable]>,
}

impl Run {
    /// Compares each sink of an otherwise passing run whose rows no other check has fixed.
    pub(in super::super) fn compare_with_fault_free(
        &self,
        origin: &Setup,
        outcome: &mut RunOutcome,
    ) {
        let is_disturbed = outcome.effective_faults() > 0 || !outcome.restarts.is_empty();
        let is_due = is_disturbed && outcome.findings.is_empty() && !outcome.is_short_trial;
        if !is_due || origin.fault_free.is_none() || !origin.searches_for(Invariant::Hazard) {
            return;
        }
        let dataflow = &self.observer().checkers.dataflow;
        let mut sinks = Vec::from_iter(self.first.cluster.setup.topology.sinks());
        sinks.retain(|sink| is_open(origin, sink, dataflow.upstream(sink), outcome));
        let Some(runs) = RunsOfJob::of(origin).filter(|_| !sinks.is_empty()) else { return };
        let first = self.check_is_comparable(origin).and_then(|()| {
            Some(runs.get(Schedule::FIRST))
                .filter(|run| run.is_comparable)
                .ok_or(Skipped::Unfinished)
        });
        let first = match first {
            Ok(first) => first,
            Err(why) => {
                return outcome.checks.push(CheckFacts::new(CheckKind::StableRows, Err(why)));
            }
        };
        let rows = match sinks.iter().all(|sink| origin.has_all_rows(&sink.name)) {
            true => self.rows(),
            false => all_rows(origin),
        };
        let states = self.tables();
        for sink in sinks {
            let rows = rows.iter().find(|rows| rows.sink == sink.name).expect("all are recorded");
            let comparison = SinkComparison {
                runs: &runs,
                first: &first,
                outcome,
                sink,
                upstream: dataflow.upstream(sink).collect(),
                rows: rows.with_json_members(),
                states: states.as_deref(),
            };
            let result = comparison.compare();
            let cause = result.as_ref().ok().filter(|(_, difference)| !difference.is_empty());
            let cause = cause.map(|_| comparison.cause());
            let result = result.map(|(stable, difference)| {
                if let Some((rule, cause)) = cause {
                    let difference = difference.map(PublishedRow::json);
                    report(origin, outcome, rule, &sink.name, stable.len(), difference, cause);
                }
                // The report on a script already counts the cells that are open.
                if !stable.left_out.is_empty() && !origin.topology.is_sql() {
                    outcome.assume(Assumed::Volatile { sink: stable.sink, parts: stable.left_out });
                }
            });
            if result == Err(Skipped::UnstableRows) {
                outcome.assume(Assumed::UnstableRows { sink: sink.name.to_string() });
            }
            let check = CheckFacts::new(CheckKind::StableRows, result);
            outcome.checks.push(check.with_subject(&sink.name));
        }
    }

    /// Checks that the run has read the same input with the same job as one without faults does.
    fn check_is_comparable(&self, origin: &Setup) -> Result<(), Skipped> {
        let is_stopped = self.observer().rows.as_ref().is_some_and(|rows| rows.is_stopped);
        if origin.upgrade.is_some() {
            Err(Skipped::Upgraded)
        } else if origin.upstream.is_some() || origin.topic.is_some() {
            let reason =
                UserText("the faults also change the input, which another job writes".into());
            Err(Skipped::Abstained { reason })
        } else if self.first.progress.complete_at.is_none() || is_stopped || origin.log.is_unbounded
        {
            Err(Skipped::Unfinished)
        } else {
            Ok(())
        }
    }
}

/// Repeats a run that has not recorded its rows.
fn all_rows(origin: &Setup) -> Vec<SinkRows> {
    let rows = RowRecording::All;
    let record = RecordOptions { rows, skips_repetitions: true, ..RecordOptions::default() };
    Setup { record, fail_fast: false, fault_free: None, ..origin.clone() }.run().rows
}

/// Whether the other checks leave it open which rows a sink has.
fn is_open<'a>(
    origin: &Setup,
    sink: &Component,
    upstream: impl Iterator<Item = &'a Component>,
    outcome: &RunOutcome,
) -> bool {
    if origin.scenario.hosting() == Hosting::Job {
        // The host has compared the rows, and found that they differ because of the clock.
        let is_own = |assumed: &Assumed| matches!(assumed, Assumed::OpenRows { sink: name, .. } if *name == sink.name);
        return outcome.assumptions.iter().any(is_own);
    }
    if !origin.topology.is_sql() {
        let reference = CheckFacts::new(CheckKind::WholeInput, Ok(())).with_subject(&sink.name);
        return origin.host.is_none() && !outcome.checks.contains(&reference);
    }
    let upstream = Vec::from_iter(upstream);
    let has_timers = upstream.iter().any(|bolt| has_deadlines(bolt));
    let mut causes = openings(outcome, sink).iter().map(|part| part.cause);
    if has_own_rows(origin, &upstream) {
        causes.any(can_change)
    } else {
        // Generated rows have ties and races on purpose, which the user's rows need not have.
        causes.any(|cause| {
            cause == OpenCause::Clock || cause == OpenCause::ProcessingTime && has_timers
        })
    }
}

/// Whether a change of a value that is open for this cause is a change of the result.
const fn can_change(cause: OpenCause) -> bool {
    !matches!(cause, OpenCause::Rounding | OpenCause::Random)
}

fn openings<'a>(outcome: &'a RunOutcome, sink: &Component) -> &'a [OpenPart] {
    let result = outcome.results.iter().find(|result| result.sink == sink.name);
    result.map_or(&[], |result| &result.openings)
}

fn has_own_rows(setup: &Setup, upstream: &[&Component]) -> bool {
    let mut partitions = upstream.iter().flat_map(|component| component.partitions.clone());
    partitions.any(|number| setup.scenario.is_own_partition(Partition(number)))
}

/// Whether a bolt has timers on the wall clock that do more than flush a buffer.
const fn has_deadlines(bolt: &Component) -> bool {
    bolt.timing.has_processing_timers && !bolt.timing.flushes
}

impl SinkComparison<'_> {
    /// Returns what was learned about the sink, and the difference that this does not explain.
    fn compare(&self) -> Result<(StableTable, RowDifference<PublishedRow>), Skipped> {
        self.check_guarantee_applies()?;
        let first = self.first.rows.iter().find(|rows| rows.sink == self.sink.name);
        let mut stable = StableTable::new(first.expect("the job is the same"));
        self.leave_out_open_columns(&mut stable)?;
        let [second_seed, other_seeds @ ..] = SEEDS;
        let own_seed = self.runs.setup.plan.seed;
        let lessons: [&dyn Fn(&mut StableTable); 5] = [
            &|stable| stable.learn_from_seed(self.runs, second_seed),
            &|stable| self.leave_out_running_totals(stable),
            &|stable| stable.learn_from_clock(self.runs),
            &|stable| other_seeds.iter().for_each(|seed| stable.learn_from_seed(self.runs, *seed)),
            &|stable| stable.learn_from_seed(self.runs, own_seed),
        ];
        let found = self.rows.table();
        let mut difference = self.forbidden(stable.difference(&found));
        for learn in lessons {
            if difference.is_empty() {
                break;
            }
            learn(&mut stable);
            if stable.is_unstable {
                return Err(Skipped::UnstableRows);
            }
            difference = self.forbidden(stable.difference(&found));
        }
        Ok((stable, difference))
    }

    /// Checks that no accepted loss or repetition explains other rows.
    fn check_guarantee_applies(&self) -> Result<(), Skipped> {
        let RunOutcome { duplicates, record_outcomes, results, .. } = self.outcome;
        let reaching = |harm: &&RecordOutcome| {
            harm.sinks.is_empty() || harm.sinks.iter().any(|sink| *sink == self.sink.name)
        };
        let summary = |harm: &RecordOutcome| (harm.rule, harm.place.clone(), harm.count);
        let harms = record_outcomes.harms().filter(|harm| harm.rule != OutcomeRule::Timing);
        let harms = harms.filter(reaching).map(summary);
        let has_other_harms = harms.ne(self.first.harms.iter().filter(reaching).map(summary));
        let has_state = self.upstream.iter().any(|bolt| bolt.has_state());
        let is_state_altered = has_state && (duplicates.updates > 0 || duplicates.lost > 0);
        // In sums and changelog streams, a duplicate output changes other rows.
        let accumulates = matches!(self.sink.kind, ComponentKind::Sink(Delivery::Aggregating))
            || self.rows.has_retractions();
        let result = results.iter().find(|result| result.sink == self.sink.name);
        let mut deviations = result.iter().flat_map(|result| &result.deviations);
        let deviates = deviations.any(|rows| rows.cause != DeviationCause::RepeatedOutputs);
        if has_other_harms || is_state_altered || deviates || accumulates && duplicates.outputs > 0
        {
            let restarts = self.outcome.restarts.len() as u64;
            return Err(Skipped::EffectsRepeated {
                restarts,
                replayed: self.outcome.flow.replayed,
            });
        }
        result.and_then(|result| result.gap.clone()).map_or(Ok(()), Err)
    }

    /// Leaves out the columns of a query that depend on rounding, or on the order of generated rows.
    fn leave_out_open_columns(&self, stable: &mut StableTable) -> Result<(), Skipped> {
        let has_own_rows = has_own_rows(self.runs.setup, &self.upstream);
        for part in openings(self.outcome, self.sink) {
            let is_compared = match part.cause {
                cause if !can_change(cause) => false,
                OpenCause::Clock => true,
                OpenCause::ProcessingTime
                    if self.upstream.iter().any(|bolt| has_deadlines(bolt)) =>
                {
                    true
                }
                _ => has_own_rows,
            };
            if !is_compared {
                let reason = UserText(part.cause.to_string());
                let column = part.column.ok_or(Skipped::Abstained { reason })?;
                stable.leave_out(&self.rows.fields[column].name);
            }
        }
        Ok(())
    }

    /// Leaves out running totals. Their intermediate values follow the order of the records, so
    /// only the final state of their bolt must be the same.
    fn leave_out_running_totals(&self, stable: &mut StableTable) {
        let topology = &self.runs.setup.topology;
        for bolt in last_stateful_bolts(topology, self.sink) {
            let mut ttls = bolt.cells.iter().filter_map(|cell| cell.ttl).peekable();
            // State with a time to live has the times of its updates.
            let has_times = ttls.peek().is_some();
            let can_expire = ttls.any(|ttl| Instant::ZERO + ttl.after <= self.outcome.ended);
            let [ours, theirs] = [self.states, self.first.states.as_deref()]
                .map(|tables| tables?.iter().find(|table| table.name == bolt.name));
            let is_timeless =
                bolt.timing.timer_slot.is_none() && bolt.tick.is_none() && !can_expire;
            if is_timeless && !bolt.is_hosted() && (has_times || have_same_rows(ours, theirs)) {
                stable.learn_from_repeats(&self.runs.get(Schedule::Twice(bolt.id)));
            }
        }
    }

    /// Removes the differences that the guarantee permits.
    fn forbidden(&self, mut rows: RowDifference<PublishedRow>) -> RowDifference<PublishedRow> {
        let guarantee = self.runs.setup.scenario.guarantee;
        let is_plain = !self.sink.has_transactions() && self.outcome.duplicates.outputs > 0;
        if guarantee == Guarantee::AtLeastOnce || is_plain {
            rows.repeated.clear();
        }
        if guarantee == Guarantee::AtMostOnce {
            rows.missing.clear();
        }
        rows
    }

    /// Returns the likely cause of a difference, and the rule under which it counts.
    fn cause(&self) -> (OutcomeRule, String) {
        let setup = self.runs.setup;
        if let Some(bolts) = fields::lost_without_restore(setup, &self.upstream) {
            let cause = format!("{bolts} keeps state in a field, which a crash loses");
            return (OutcomeRule::LostState, cause);
        }
        let outlasted = self.outcome.warnings.iter().find_map(|warning| match warning {
            Warning::RecoveryOutlastsTtl { bolt, .. } => Some(bolt.0.as_str()),
            _ => None,
        });
        let cells =
            self.upstream.iter().flat_map(|bolt| bolt.cells.iter().map(move |cell| (bolt, cell)));
        let ttls = cells.filter_map(|(bolt, cell)| Some((cell.ttl?.after, &bolt.name, cell.name)));
        let shortest = ttls.filter(|(ttl, ..)| Instant::ZERO + *ttl <= self.outcome.ended).min();
        let with_deadlines = self.upstream.iter().find(|bolt| has_deadlines(bolt));
        let of_host = self.outcome.assumptions.iter().find_map(|assumed| match assumed {
            Assumed::OpenRows { sink, cause } if *sink == self.sink.name => Some(cause.clone()),
            _ => None,
        });
        let parts = openings(self.outcome, self.sink).iter().filter(|part| can_change(part.cause));
        let of_query = parts.max_by_key(|part| part.cause).map(|part| {
            let line = setup.scenario.origin.script().map(|script| script.line(&part.location));
            line.map_or(part.cause.to_string(), |line| format!("{} in line {line}", part.cause))
        });
        let cause = match (shortest, with_deadlines) {
            _ if let Some(cause) = of_host.or(of_query) => cause,
            (Some((ttl, bolt, state)), _)
                if with_deadlines.is_none() || outlasted == Some(bolt) =>
            {
                format!("`{state}` of {bolt} expires after {ttl}, and a recovery delays records")
            }
            (_, Some(Component { name, .. })) => format!(
                "{name} has timers on the wall clock, which goes on while a recovery delays records"
            ),
            _ => "a bolt before it reads the clock, or relies on an order of records from several \
                  partitions or tasks, which a recovery changes"
                .into(),
        };
        (OutcomeRule::Timing, cause)
    }
}

/// Returns the bolts with state whose tuples reach a component only through bolts without.
fn last_stateful_bolts<'a>(topology: &'a Topology, to: &Component) -> Vec<&'a Component> {
    let mut bolts = Vec::new();
    for from in to.inputs.iter().map(|input| topology.component(input.from)) {
        match from.kind {
            ComponentKind::Bolt(_) if from.has_state() => bolts.push(from),
            _ => bolts.extend(last_stateful_bolts(topology, from)),
        }
    }
    bolts
}

/// Whether two final states are equal, apart from the rounding of floats, or are unknown.
fn have_same_rows(one: Option<&ComponentTable>, other: Option<&ComponentTable>) -> bool {
    one.zip(other).is_none_or(|(one, other)| are_close(&one.rows.concat(), &other.rows.concat()))
}

/// Records the wrong rows of a sink under a rule, with a hazard unless that is accepted.
pub(in super::super) fn report(
    setup: &Setup,
    outcome: &mut RunOutcome,
    rule: OutcomeRule,
    sink: &str,
    expected: u64,
    difference: RowDifference<String>,
    cause: String,
) {
    let allowed = &setup.scenario.allow_hazards;
    let accepts_ttl = outcome.warnings.iter().any(|warning| {
        warning.allowance() == Some(Concern::RecoveryOutlastsTtl.name())
            && warning.is_allowed(allowed)
    });
    let accepted = match rule {
        OutcomeRule::Timing => accepts_ttl.then_some(Acceptance::Allowed),
        _ => (setup.scenario.guarantee == Guarantee::AtMostOnce).then_some(Acceptance::Guarantee),
    };
    let counts = difference.counts(expected, |_| ());
    let count = counts.missing + counts.changed + counts.repeated;
    let wrong_rows = RecordOutcome {
        among: expected,
        sinks: vec![sink.into()],
        detail: Some(cause.clone()),
        accepted,
        ..RecordOutcome::new(rule, OutcomeEffect::Altered, sink, count)
    };
    if !outcome.record_outcomes.add(allowed, wrong_rows) {
        let (rule, sink, cause) = (Name(rule.name().into()), Name(sink.into()), UserText(cause));
        let subject = Subject::Component(sink.clone());
        let finding = Finding::FaultsChangeRows { rule, sink, difference, cause };
        let violation = Violation { subject, finding, at: outcome.ended, events: Vec::new() };
        outcome.findings.violations.push(violation);
    }
}
