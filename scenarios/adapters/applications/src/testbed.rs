//! Tests one application: makes its reference runs, runs its seeds, and shrinks failures.
//!
//! The reference runs are fault-free. They give the expected rows, and show which fields can be
//! compared.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use stormglass_instances::interface::Instances;
use stormglass_instances::jvm::{EmbeddedSetup, JvmPool};
use stormglass_instances::processes::ProcessRun;
use stormglass_jvm::row_parts::CLOCK_SHIFT;
use stormglass_runner::fault::{FaultKind, ProtocolFault};
use stormglass_runner::parallel::{self, Next};
use stormglass_runner::shrink::{Search, ShrinkBudget, ShrinkProgress};
use stormglass_runner::signature::Signature;
use stormglass_runner::trial::Failure;
use stormglass_scenarios::excuses::comparison::UnstableSink;
use stormglass_services::postgres::Postgres;
use stormglass_verdict::decision::RunFindings;

use crate::checker::{CheckedRun, InconclusiveKind};
use crate::input::{self, InputRecord};
use crate::job::{ApplicationJob, EPOCH, Executable};
use crate::ledger::Ledger;
use crate::outcome::{ApplicationOutcome, Standing};
use crate::plan::{ApplicationPlan, Arrival, Target};
use crate::reference::{Reference, ReferenceRuns, is_clean};
use crate::run::{Expectation, OnLine, Run};
use crate::storm::trace::Trace;

/// The reason why a job has no reference.
#[derive(Debug)]
pub enum Unprepared {
    /// A user error, with its place and remedy.
    Invalid(String),
    /// A run without faults has failed.
    Unfit(Box<CheckedRun>),
}

impl From<String> for Unprepared {
    fn from(error: String) -> Self {
        Unprepared::Invalid(error)
    }
}

/// A reference run in the form in which it is cached, with the parts that a case file omits.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StoredRun {
    outcome: ApplicationOutcome,
    points: BTreeSet<String>,
    trace: Option<Trace>,
}

/// The reference runs of earlier commands, and the listeners for new ones.
pub struct Preparation<'a> {
    /// These runs are not repeated. They must be of the same job, files and build.
    pub stored: &'a [StoredRun],
    /// Is called after each new run.
    pub on_run: &'a (dyn Fn(StoredRun) + Sync),
    /// Gets the output of the first run.
    pub on_line: OnLine<'a>,
}

/// Starts the instances of a job.
#[derive(Debug)]
struct Launcher {
    input: Vec<InputRecord>,
    /// `None` for a command.
    jvms: Option<JvmPool>,
    #[expect(clippy::disallowed_types, reason = "parallel runs share it")]
    postgres: std::sync::OnceLock<Result<Postgres, String>>,
}

impl Launcher {
    fn postgres(&self, job: &ApplicationJob) -> Result<&Postgres, String> {
        let (file, sql) = job.services.database.clone().unwrap_or_default();
        self.postgres.get_or_init(|| Postgres::create(&file, &sql)).as_ref().map_err(String::clone)
    }

    /// Returns the wall clock at the start of a run, which is no earlier than any input timestamp.
    fn epoch(&self) -> i64 {
        self.input.iter().map(|input| input.record.timestamp).fold(EPOCH, i64::max)
    }

    fn run(
        &self,
        job: &ApplicationJob,
        plan: &ApplicationPlan,
        expectation: Expectation<'_>,
        on_line: OnLine<'_>,
    ) -> Result<ApplicationOutcome, String> {
        let mut instances: Box<dyn Instances> = match (&self.jvms, &job.executable) {
            (Some(jvms), _) => Box::new(
                jvms.begin(plan.seed, self.epoch() + CLOCK_SHIFT * i64::from(plan.is_shifted))?,
            ),
            (None, executable) => {
                let ports = match executable {
                    Executable::Command { ports, .. } => &ports[..],
                    Executable::Jar { .. } => &[],
                };
                Box::new(ProcessRun::begin(
                    plan.most_instances(job),
                    job.endpoints().len(),
                    ports,
                    job.effects_file.as_deref(),
                )?)
            }
        };
        let postgres = || self.postgres(job);
        let run =
            Run::new(job, plan, &self.input, &mut *instances, &postgres, expectation, on_line);
        Ok(run.complete())
    }

    /// Returns the stored run of a plan without faults, or else makes it.
    fn reference_run(
        &self,
        job: &ApplicationJob,
        plan: &ApplicationPlan,
        preparation: &Preparation<'_>,
    ) -> Result<ApplicationOutcome, String> {
        if let Some(run) = preparation.stored.iter().find(|run| run.outcome.plan == *plan) {
            let StoredRun { outcome, points, trace } = run.clone();
            return Ok(ApplicationOutcome { points, trace, ..outcome });
        }
        let outcome = self.run(job, plan, &|_| Standing::Unknown, preparation.on_line)?;
        if let Some(Err(error)) = self.postgres.get() {
            return Err(error.clone());
        }
        let mut stored = outcome.clone();
        let (points, trace) = (std::mem::take(&mut stored.points), stored.trace.take());
        (preparation.on_run)(StoredRun { outcome: stored, points, trace });
        Ok(outcome)
    }

    /// Makes the reference runs, `jobs` at a time, and learns the reference from them. With
    /// `is_in_step`, each input record waits until the earlier ones are committed.
    fn learn(
        &self,
        job: &ApplicationJob,
        is_in_step: bool,
        jobs: usize,
        preparation: &Preparation<'_>,
    ) -> Result<Reference, Unprepared> {
        let mut plans = ReferenceRuns::plans(job, is_in_step, None);
        let silent = Preparation { on_line: &|_, _, _| {}, ..*preparation };
        let require_fit =
            |outcome: ApplicationOutcome| match CheckedRun::of_unfit_reference(&outcome) {
                Some(unfit) => Err(Unprepared::Unfit(Box::new(unfit))),
                None => Ok(outcome),
            };
        // The first plan runs before the others: an application that does not connect must not be
        // started again.
        let mut even = require_fit(self.reference_run(job, &plans[0], preparation)?)?;
        if let Some(millis) = longer_input(job, &even) {
            let longer = ReferenceRuns::plans(job, is_in_step, Some(millis));
            let run = self.reference_run(job, &longer[0], &silent)?;
            // At a slower pace, a window can hold its tuples until they time out.
            if is_clean(&run) && !run.trace.iter().any(Trace::has_failures) {
                (plans, even) = (longer, run);
            }
        }
        let mut others = Vec::new();
        let run_other = |index: u64| match &plans[index as usize] {
            // These would equal the first run.
            plan if plan.arrival == Arrival::Lagging && self.input.is_empty() => Ok(even.clone()),
            plan if plan.arrival != Arrival::Even && job.only_produces() => Ok(even.clone()),
            plan if plan.arrival == Arrival::Burst && is_in_step => Ok(even.clone()),
            plan => self.reference_run(job, plan, &silent),
        };
        parallel::run(&run_other, jobs, 1..plans.len() as u64, &|_| true, |outcome| {
            others.push(outcome);
            Next::Continue
        })?;
        let [shifted, burst, lagging, doubled] = others.try_into().expect("each plan has run");
        // Report a rebalance loop under a burst here: a backlog is valid input, but few seeds would
        // give all of it to one instance.
        let burst = match burst.deliveries.dropouts.len() {
            0 => burst,
            1 if burst.is_complete() => burst,
            _ => require_fit(burst)?,
        };
        if let Some(mut unfit) = CheckedRun::of_unfit_reference(&shifted) {
            if unfit.inconclusive() == Some(&InconclusiveKind::NoOutput) {
                let rows = even.sinks.values().map(Vec::len).sum();
                let reason = InconclusiveKind::StateOutlivesRun { rows };
                unfit.findings.inconclusive_reasons = vec![reason.into()];
            }
            return Err(Unprepared::Unfit(Box::new(unfit)));
        }
        let runs = ReferenceRuns { even, shifted, burst, lagging, doubled };
        let mut reference = Reference::learn(job, runs);
        let input = input::rows(&job.inputs, &self.input);
        reference.link(&input);
        if reference.needs_single_partition() {
            let single = ApplicationPlan { partitions: 1, ..plans[0].clone() };
            let keys = Vec::from_iter(input.into_iter().map(|record| record.key));
            reference.compare_with_single(&self.reference_run(job, &single, &silent)?, &keys);
        }
        Ok(reference)
    }
}

/// Returns the milliseconds in which the input spans three commits, if that of a run without faults
/// spans fewer than two. A restart would otherwise replay everything, and hide what was lost.
fn longer_input(job: &ApplicationJob, run: &ApplicationOutcome) -> Option<u64> {
    const MAX_FACTOR: u64 = 5;
    let (period, input) = (Ledger::of(run).commit_period()?, job.timing().input);
    // A multiple of the usual time, so that runs in real time agree on it.
    let factor = (period * 3).as_nanos().div_ceil(input.as_nanos()).min(MAX_FACTOR);
    (period.scale(7, 4) > input && !run.plan.is_in_step)
        .then_some((input * factor).as_millis() as u64)
}

/// A job with its reference.
#[derive(Debug)]
pub struct Testbed {
    pub job: ApplicationJob,
    pub reference: Reference,
    launcher: Launcher,
}

impl Testbed {
    /// Makes the runs without faults, `jobs` at a time.
    ///
    /// # Errors
    /// If the job is invalid, or does not work without faults.
    pub fn prepare(
        job: ApplicationJob,
        jobs: usize,
        preparation: &Preparation<'_>,
    ) -> Result<Testbed, Unprepared> {
        let (input, is_traced) = (input::read(&job.inputs)?, job.platform.rules().is_traced);
        job.check()?;
        if let Some(stray) = input.iter().find(|input| input.partition >= Some(job.partitions)) {
            let (topic, count) = (&stray.topic, job.partitions);
            return Err(format!(
                "a record of `{topic}` names a partition beyond the topic's {count}; raise \
                 --partitions"
            )
            .into());
        }
        let embedded = EmbeddedSetup {
            schema: job.services.database.as_ref().map_or("", |(_, sql)| sql),
            replaces_postgres: job.services.embeds_postgres,
        };
        let jvms = match &job.executable {
            Executable::Jar { class_path, class, open_folders, jvm_options, .. } => {
                Some(JvmPool::new(
                    class_path,
                    class.as_deref(),
                    open_folders,
                    jvm_options,
                    is_traced,
                    embedded,
                )?)
            }
            Executable::Command { .. } => None,
        };
        let launcher = Launcher { input, jvms, postgres: Default::default() };
        // The file of a jar may be for another database, which only its driver shows.
        if job.services.database.is_some() && !job.is_repeatable() {
            launcher.postgres(&job)?;
        }
        let mut reference = launcher.learn(&job, false, jobs, preparation)?;
        // If the output depends on the input order, learn again with the input in step. This needs
        // virtual time: in real time, the waits for commits would take many minutes.
        if reference.needs_steps() && job.is_repeatable() && !is_traced && !job.only_produces() {
            let silent = Preparation { on_line: &|_, _, _| {}, ..*preparation };
            match launcher.learn(&job, true, jobs, &silent) {
                Ok(in_step) if in_step.unstable.len() <= reference.unstable.len() => {
                    reference = in_step;
                }
                // The application does not commit everything that it has read, or it waits for the
                // clock.
                Ok(_) | Err(Unprepared::Unfit(_)) => {}
                Err(invalid) => return Err(invalid),
            }
        }
        if reference.rules.is_empty() && !is_traced {
            let mut unfit = reference.check(reference.run.clone());
            unfit.findings.inconclusive_reasons.push(InconclusiveKind::NoOutput.into());
            return Err(Unprepared::Unfit(Box::new(unfit)));
        }
        Ok(Testbed { job, reference, launcher })
    }

    /// Returns the files that the JVMs of a jar have read or looked for so far.
    pub fn read_files(&self) -> BTreeSet<String> {
        self.launcher.jvms.as_ref().map(|jvms| jvms.read_files().clone()).unwrap_or_default()
    }

    pub fn input_records(&self) -> usize {
        self.launcher.input.len()
    }

    /// Returns the plan of a seed. `faults` replace those that it draws.
    pub fn plan(&self, seed: u64, faults: Option<&[ProtocolFault]>) -> ApplicationPlan {
        let ApplicationPlan { is_in_step, input_millis, .. } = self.reference.run.plan;
        let has_aborted_input = self.job.has_aborted_input;
        let fault_free = ApplicationPlan {
            is_in_step,
            input_millis,
            has_aborted_input,
            ..ApplicationPlan::fault_free(&self.job, seed)
        };
        let mut plan = match faults {
            Some(faults) => ApplicationPlan { faults: faults.to_vec(), ..fault_free },
            None => fault_free.draw(&self.job, &self.reference.run),
        };
        for fault in &mut plan.faults {
            if fault.kind == FaultKind::Crash && matches!(Target::of(fault), Target::Instance(_)) {
                fault.kind = self.job.platform.rules().crash;
            }
        }
        plan
    }

    /// # Errors
    /// If the instances cannot be set up, or a rule of the user cannot be evaluated.
    pub fn run(&self, plan: &ApplicationPlan, on_line: OnLine<'_>) -> Result<CheckedRun, String> {
        let expectation = |so_far: &ApplicationOutcome| self.reference.standing(so_far);
        plan.check(&self.job, &self.reference.run.plan)?;
        self.check(self.launcher.run(&self.job, plan, &expectation, on_line)?)
    }

    /// Decides the verdict on a run.
    ///
    /// # Errors
    /// As [`Testbed::run`].
    pub fn check(&self, outcome: ApplicationOutcome) -> Result<CheckedRun, String> {
        let mut checks = self.reference.checks(&outcome);
        self.reference.check_rules(&self.job, &self.launcher.input, &outcome, &mut checks)?;
        if !self.job.is_repeatable() {
            for drift in self.drifts(&checks.findings)? {
                checks.findings.evidence.add(drift);
            }
        }
        Ok(CheckedRun::decide(outcome, checks))
    }

    /// Makes another run without faults if a sink has unexpected rows: the real clock has advanced
    /// since the reference runs, and a row may contain the minute.
    fn drifts(&self, findings: &RunFindings) -> Result<Vec<UnstableSink>, String> {
        let wrong = findings.violations.iter().filter_map(|found| found.finding.wrong_rows());
        let suspects = Vec::from_iter(wrong.filter(|(_, rows)| rows.changed > 0));
        if suspects.is_empty() {
            return Ok(Vec::new());
        }
        let plan = &self.reference.run.plan;
        let later = self.launcher.run(&self.job, plan, &|_| Standing::Unknown, &|_, _, _| {})?;
        let mut drifts = Vec::new();
        for (sink, _) in suspects {
            let parts = self.reference.drift(&sink.0, &later);
            if later.is_complete() && !parts.is_empty() {
                let reason = InconclusiveKind::DependsOnTiming(sink.0.clone(), parts).into();
                drifts.push(UnstableSink { sink: sink.clone(), loses_rows: false, reason });
            }
        }
        Ok(drifts)
    }

    /// Returns the smallest run that fails for the same reason, and the number of runs tried.
    pub fn shrink(
        &self,
        failed: &CheckedRun,
        budget: ShrinkBudget,
        on_progress: &mut dyn FnMut(ShrinkProgress) -> Next,
    ) -> (CheckedRun, u64) {
        let mut report = |runs, pass, plan: &ApplicationPlan| {
            on_progress(ShrinkProgress { runs, pass, faults: plan.faults.len() })
        };
        let failure =
            SameFailure { testbed: self, signature: failed.signature(), found: Default::default() };
        let mut search = Search::new(failure, failed.outcome.plan.clone(), budget, &mut report);
        search.pass = "faults";
        search.accept_first(vec![ApplicationPlan { faults: Vec::new(), ..search.best.clone() }]);
        search.shrink_list(
            |plan| plan.faults.clone(),
            |plan, faults| ApplicationPlan { faults: faults.to_vec(), ..plan.clone() },
        );
        search.pass = "input";
        if search.best.has_aborted_input {
            search.accept_first(vec![ApplicationPlan {
                has_aborted_input: false,
                ..search.best.clone()
            }]);
        }
        search.pass = "instances";
        let best = search.best.clone();
        search.accept_first(
            (1..best.instances)
                .filter(|_| !self.job.only_produces())
                .map(|instances| ApplicationPlan { instances, ..best.clone() })
                .collect(),
        );
        let failed_runs = search.failure.found.into_inner().unwrap_or_default();
        let smallest = failed_runs.into_iter().find(|run| run.outcome.plan == search.best);
        (smallest.unwrap_or(failed.clone()), search.runs)
    }
}

/// The shrinker's test: whether a plan fails with the same signature as the original run.
#[expect(clippy::disallowed_types, reason = "candidates run in parallel")]
struct SameFailure<'a> {
    testbed: &'a Testbed,
    signature: Option<Signature>,
    /// The failed runs, which are kept because a real-time run may not fail again.
    found: std::sync::Mutex<Vec<CheckedRun>>,
}

impl Failure for SameFailure<'_> {
    type Input = ApplicationPlan;

    fn key(&self, plan: &ApplicationPlan) -> String {
        format!("{plan:?}")
    }

    fn is_valid(&self, _: &ApplicationPlan) -> bool {
        true
    }

    fn is_reproduced(&self, plan: &ApplicationPlan) -> bool {
        let Ok(mut run) = self.testbed.run(plan, &|_, _, _| {}) else { return false };
        if let Some(signature) = &self.signature {
            run.lead_with(signature);
        }
        run.signature() == self.signature
            && self.found.lock().map(|mut found| found.push(run)).is_ok()
    }
}
