//! Compares the rows of a run with those on which runs without faults agree.
//!
//! The oracles show that the engine has executed each record once, in the order and at the times of
//! the run. They repeat whatever a delay or another order does to the results; this check finds it.
//!
//! Most runs equal the first run without faults. Only a difference is worth further runs, each of
//! which can explain a part of it.

use stormglass_api::ids::Partition;
use stormglass_api::topology::{Component, ComponentKind, Delivery};
use stormglass_format::budget::Name;
use stormglass_format::host::Hosting;
use stormglass_format::scenario::Guarantee;
use stormglass_inputs::rows::PublishedRow;
use stormglass_reference_sql::batch_result::{OpenCause, OpenPart};
use stormglass_runner::difference::RowDifference;
use stormglass_sim::time::Instant;
use stormglass_verdict::checks::{CheckFacts, CheckKind, Skipped, Warning};
use stormglass_verdict::finding::{Finding, Invariant, Subject, UserText, Violation, reaches};

use super::fault_free::{FaultFreeRun, RunsOfJob, Schedule};
use super::running_totals::TotalingBolt;
use super::stable_rows::{SEEDS, StableTable};
use crate::outcome::RunOutcome;
use crate::outcome::assumptions::Assumed;
use crate::outcome::record_outcomes::{Acceptance, OutcomeEffect, OutcomeRule, RecordOutcome};
use crate::outcome::results::DeviationCause;
use crate::outcome::rows::{RowRecording, SinkRows};
use crate::run::inspect::{fields, steps};
use crate::run::{ComponentTable, RecordOptions, Run, Setup};

/// Runs without faults disagree on a few rows if that is at most one in this many.
const ROWS_PER_NOISY_ROW: u64 = 10;
/// A run with faults may then differ in this many times as many rows.
const NOISE_FACTOR: usize = 3;

/// Records arrive this many times as slowly to show whether a job reads the clock.
const SLOWDOWN: u64 = 1_000;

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
            // The report on a script counts its open cells, and its text shows those of a function.
            let is_race =
                |part: &OpenPart| can_change(part.cause) && part.cause != OpenCause::Clock;
            let is_surprising = !origin.topology.is_sql()
                || has_own_rows(origin, &comparison.upstream)
                    && openings(outcome, sink).iter().any(is_race);
            let cause = result.as_ref().ok().filter(|(_, difference)| !difference.is_empty());
            let cause = cause.map(|_| comparison.cause());
            let result = result.map(|(stable, difference)| {
                if let Some((rule, cause)) = cause {
                    let difference = difference.map(PublishedRow::json);
                    report(origin, outcome, rule, &sink.name, stable.len(), difference, cause);
                }
                if !stable.left_out.is_empty() && is_surprising {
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
        let is_own = |assumed: &Assumed| match assumed {
            Assumed::OpenRows { sink: name, .. } => *name == sink.name,
            _ => false,
        };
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

pub(super) fn openings<'a>(outcome: &'a RunOutcome, sink: &Component) -> &'a [OpenPart] {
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
        let whole = stable.clone();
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
            difference = if stable.is_unstable {
                RowDifference::default()
            } else {
                self.forbidden(stable.difference(&found))
            };
        }
        let has_learned = stable.is_unstable || stable.left_out != whole.left_out;
        if difference.is_empty() && has_learned {
            difference = self.difference_beyond_noise(whole, &found);
        }
        if difference.is_empty() && stable.is_unstable {
            return Err(Skipped::UnstableRows);
        }
        if difference.is_empty() {
            difference = self.difference_of_last_values(&stable);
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

    /// Leaves out the columns of a query that depend on rounding, or on the order of generated
    /// rows.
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

    /// Leaves out running totals, unless the faults have changed the final state of their bolt.
    fn leave_out_running_totals(&self, stable: &mut StableTable) {
        for bolt in TotalingBolt::all_before(self.runs, self.sink) {
            if bolt.is_timeless(self.outcome.ended)
                && (bolt.has_same_state(self.states) || bolt.has_volatile_state())
            {
                bolt.leave_out_totals(stable, &self.rows.added_rows());
            }
        }
    }

    /// If runs without faults disagree on only a few rows, returns a far larger difference. A race
    /// for those few must not excuse all others.
    fn difference_beyond_noise(
        &self,
        mut table: StableTable,
        found: &[PublishedRow],
    ) -> RowDifference<PublishedRow> {
        let size =
            |rows: &RowDifference<PublishedRow>| rows.missing.len().max(rows.surplus().count());
        let noise = |table: &StableTable, seed| {
            size(&table.difference(&self.runs.get(Schedule::Seed(seed)).table(&table.sink)))
        };
        self.leave_out_running_totals(&mut table);
        if self.forbidden(table.difference(found)).is_empty() {
            return RowDifference::default();
        }
        table.learn_from_clock(self.runs);
        let most = SEEDS.iter().map(|seed| noise(&table, *seed)).max().unwrap_or(0);
        let difference = self.forbidden(table.difference(found));
        let is_quiet = most as u64 * ROWS_PER_NOISY_ROW <= table.len();
        if is_quiet && size(&difference) > NOISE_FACTOR * (most + 1) {
            difference
        } else {
            RowDifference::default()
        }
    }

    /// Compares the last values of the fields that are left out, if a bolt ends with other state.
    fn difference_of_last_values(&self, stable: &StableTable) -> RowDifference<PublishedRow> {
        let mut difference = RowDifference::default();
        let rows = self.rows.added_rows();
        let is_query = self.runs.setup.topology.is_sql();
        let may_lose = self.runs.setup.scenario.guarantee == Guarantee::AtMostOnce;
        if stable.left_out.is_empty() || is_query || may_lose {
            return difference;
        }
        let bolts = TotalingBolt::all_before(self.runs, self.sink);
        for bolt in bolts.iter().filter(|bolt| !bolt.has_same_state(self.states)) {
            for name in &stable.left_out {
                let unreached = bolt.unreached(name, &rows);
                if unreached.is_empty() || bolt.last_values(name).is_empty() {
                    continue;
                }
                let key = |row: &PublishedRow| row.values[..row.values.len() - 1].to_vec();
                let is_wrong =
                    |row: &PublishedRow| unreached.iter().any(|due| key(due) == key(row));
                difference
                    .unexpected
                    .extend(bolt.last_rows(&rows, name).into_iter().filter(is_wrong));
                difference.missing.extend(unreached);
            }
        }
        difference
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
            _ => self.clock_or_order(),
        };
        (OutcomeRule::Timing, cause)
    }

    fn clock_or_order(&self) -> String {
        let setup = self.runs.setup;
        let names = |bolts: Vec<&Component>| {
            let names = Vec::from_iter(bolts.iter().map(|bolt| bolt.name.as_str()));
            if names.is_empty() { "the job".into() } else { names.join(" or ") }
        };
        let order = "relies on an order of records from several partitions or tasks, which a \
                     recovery changes";
        let mut bolts = self.upstream.clone();
        bolts.retain(|bolt| matches!(bolt.kind, ComponentKind::Bolt(_)));
        let [on_time, slow] = [1, SLOWDOWN].map(|pace| steps::rows_of(setup, self.sink, 0, pace));
        match on_time.zip(slow).map(|(on_time, slow)| on_time != slow) {
            Some(true) => {
                format!(
                    "{} reads the clock, which goes on while a recovery delays records",
                    names(bolts)
                )
            }
            Some(false) => {
                bolts.retain(|bolt| bolt.has_state());
                format!("{} {order}", names(bolts))
            }
            None => format!("{} reads the clock, or {order}", names(bolts)),
        }
    }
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
        let Warning::RecoveryOutlastsTtl { bolt, .. } = warning else { return false };
        let to = setup.topology.find(sink).expect("the job has its sink");
        warning.is_allowed(allowed) && reaches(&setup.topology, &bolt.0, to)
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
        let rule = Name(rule.name().into());
        let sink = Name(sink.into());
        let cause = UserText(cause);
        let subject = Subject::Component(sink.clone());
        let finding = Finding::FaultsChangeRows { rule, sink, difference, cause };
        let violation = Violation { subject, finding, at: outcome.ended, events: Vec::new() };
        outcome.findings.violations.push(violation);
    }
}
