//! All runs of one job: its reference, its seeds, and the shrinking of a failure.

use stormglass_instances::interface::Instances;
use stormglass_instances::jvm::JvmPool;
use stormglass_instances::processes::ProcessRun;
use stormglass_jvm::row_parts::CLOCK_SHIFT;
use stormglass_runner::fault::{FaultKind, ProtocolFault};
use stormglass_runner::parallel::{self, Next};
use stormglass_runner::shrink::{Search, ShrinkBudget, ShrinkProgress};
use stormglass_runner::signature::Signature;
use stormglass_runner::trial::Failure;

use crate::input::{self, InputRecord};
use crate::job::{EPOCH, Executable, MAX_INSTANCES, ProgramJob};
use crate::judge::{Doubt, JudgedRun};
use crate::outcome::{ProgramOutcome, Standing};
use crate::plan::{Arrival, ProgramPlan};
use crate::reference::{Reference, ReferenceRuns};
use crate::rows::decode;
use crate::run::{Expectation, OnLine, Run};

/// The reason why a job has no reference.
#[derive(Debug)]
pub enum Unprepared {
    /// A mistake of the user, with its place and remedy.
    Invalid(String),
    /// A run without faults has failed.
    Unfit(Box<JudgedRun>),
}

impl From<String> for Unprepared {
    fn from(mistake: String) -> Self {
        Unprepared::Invalid(mistake)
    }
}

/// Starts the instances of a job.
#[derive(Debug)]
struct Launcher {
    input: Vec<InputRecord>,
    /// `None` for a command.
    jvms: Option<JvmPool>,
}

impl Launcher {
    /// The clock starts after the timestamps of the input.
    fn epoch(&self) -> i64 {
        self.input.iter().map(|input| input.record.timestamp).fold(EPOCH, i64::max)
    }

    fn run(
        &self,
        job: &ProgramJob,
        plan: &ProgramPlan,
        expectation: Expectation<'_>,
        on_line: OnLine<'_>,
    ) -> Result<ProgramOutcome, String> {
        let mut instances: Box<dyn Instances> = match (&self.jvms, &job.executable) {
            (Some(jvms), _) => Box::new(
                jvms.begin(plan.seed, self.epoch() + CLOCK_SHIFT * i64::from(plan.is_shifted))?,
            ),
            (None, executable) => {
                let port =
                    if let Executable::Command { port, .. } = executable { *port } else { None };
                Box::new(ProcessRun::begin(MAX_INSTANCES, port, job.effects_file.as_deref())?)
            }
        };
        Ok(Run::new(job, plan, &self.input, &mut *instances, expectation, on_line).complete())
    }

    fn learn(
        &self,
        job: &ProgramJob,
        is_in_step: bool,
        jobs: usize,
        on_line: OnLine<'_>,
    ) -> Result<Reference, Unprepared> {
        let plans = ReferenceRuns::plans(job, is_in_step);
        let run =
            |plan: &ProgramPlan, on_line| self.run(job, plan, &|_| Standing::Unknown, on_line);
        let fit = |outcome: ProgramOutcome| match JudgedRun::of_unfit_reference(&outcome) {
            Some(unfit) => Err(Unprepared::Unfit(Box::new(unfit))),
            None => Ok(outcome),
        };
        // It runs alone: a program that does not connect must not be started again.
        let even = fit(run(&plans[0], on_line)?)?;
        let mut others = Vec::new();
        let other = |index: u64| match &plans[index as usize] {
            // These would equal the first run.
            plan if plan.arrival == Arrival::Lagging && self.input.is_empty() => Ok(even.clone()),
            plan if plan.arrival == Arrival::Burst && is_in_step => Ok(even.clone()),
            plan => run(plan, &|_, _, _| {}),
        };
        parallel::run(&other, jobs, 1..plans.len() as u64, &|_| true, |outcome| {
            others.push(outcome);
            Next::Continue
        })?;
        let [shifted, burst, lagging, doubled] = others.try_into().expect("each plan has run");
        // A backlog is valid input, and few seeds give all of it to one instance.
        let burst = match burst.deliveries.dropouts.len() {
            0 => burst,
            1 if burst.is_complete() => burst,
            _ => fit(burst)?,
        };
        let runs = ReferenceRuns { even, shifted: fit(shifted)?, burst, lagging, doubled };
        let mut reference = Reference::learn(job, runs);
        if reference.needs_single_partition() {
            let single = ProgramPlan { partitions: 1, ..plans[0].clone() };
            let key =
                |input: &InputRecord| decode(input.record.key.as_deref(), &Default::default());
            let keys = Vec::from_iter(self.input.iter().map(key));
            reference.compare_with_single(&run(&single, &|_, _, _| {})?, &keys);
        }
        Ok(reference)
    }
}

/// A job with its reference.
#[derive(Debug)]
pub struct Testbed {
    pub job: ProgramJob,
    pub reference: Reference,
    launcher: Launcher,
}

impl Testbed {
    /// Makes the runs without faults, `jobs` at a time. `on_line` gets the output of the first.
    ///
    /// # Errors
    /// If the job is invalid, or does not work without faults.
    pub fn prepare(
        job: ProgramJob,
        jobs: usize,
        on_line: OnLine<'_>,
    ) -> Result<Testbed, Unprepared> {
        let (input, is_traced) = (input::read(&job.inputs)?, job.platform.rules().is_traced);
        if input.is_empty() && !is_traced {
            return Err("the input has no record; name a file with --input TOPIC=FILE".to_string())?;
        }
        job.check()?;
        if let Some(stray) = input.iter().find(|input| input.partition >= Some(job.partitions)) {
            let (topic, count) = (&stray.topic, job.partitions);
            return Err(format!(
                "a record of `{topic}` names a partition beyond its {count}; raise --partitions"
            ))?;
        }
        let jvms = match &job.executable {
            Executable::Jar { class_path, class, open_folders, .. } => {
                Some(JvmPool::new(class_path, class.as_deref(), open_folders, is_traced)?)
            }
            Executable::Command { .. } => None,
        };
        let launcher = Launcher { input, jvms };
        let mut reference = launcher.learn(&job, false, jobs, on_line)?;
        // In real time, the waits for commits would take many minutes.
        if reference.needs_steps() && job.is_repeatable() && !is_traced {
            match launcher.learn(&job, true, jobs, &|_, _, _| {}) {
                Ok(in_step) if in_step.unstable.len() <= reference.unstable.len() => {
                    reference = in_step;
                }
                // The program does not commit all that it has read, or waits for the clock.
                Ok(_) | Err(Unprepared::Unfit(_)) => {}
                Err(invalid) => return Err(invalid),
            }
        }
        if reference.rules.is_empty() && !is_traced {
            let mut unfit = reference.judge(reference.run.clone());
            unfit.doubt.get_or_insert(Doubt::NoOutput);
            return Err(Unprepared::Unfit(Box::new(unfit)));
        }
        Ok(Testbed { job, reference, launcher })
    }

    pub fn input_records(&self) -> usize {
        self.launcher.input.len()
    }

    /// Returns the plan of a seed. `faults` replace those that it draws.
    pub fn plan(&self, seed: u64, faults: Option<&[ProtocolFault]>) -> ProgramPlan {
        let is_in_step = self.reference.run.plan.is_in_step;
        let calm = ProgramPlan { is_in_step, ..ProgramPlan::calm(&self.job, seed) };
        let mut plan = match faults {
            Some(faults) => ProgramPlan { faults: faults.to_vec(), ..calm },
            None => calm.draw(&self.job, &self.reference.run),
        };
        for fault in &mut plan.faults {
            if fault.kind == FaultKind::Crash {
                fault.kind = self.job.platform.rules().crash;
            }
        }
        plan
    }

    /// # Errors
    /// If the instances cannot be set up.
    pub fn run(&self, plan: &ProgramPlan, on_line: OnLine<'_>) -> Result<JudgedRun, String> {
        let expectation = |so_far: &ProgramOutcome| self.reference.standing(so_far);
        plan.check(&self.job, &self.reference.run.plan)?;
        let mut run =
            self.reference.judge(self.launcher.run(&self.job, plan, &expectation, on_line)?);
        // The real clock has moved on since the reference, and a row may name its minute.
        if let Some(sink) = run.finding.as_ref().and_then(|finding| finding.sink.clone())
            && !(self.job.is_repeatable() || sink.difference.unexpected.is_empty())
        {
            let later = self.launcher.run(
                &self.job,
                &self.reference.run.plan,
                &|_| Standing::Unknown,
                &|_, _, _| {},
            )?;
            let drift = self.reference.drift(&sink.name, &later);
            if later.is_complete() && !drift.is_empty() {
                (run.finding, run.doubt) = (None, Some(Doubt::DependsOnTiming(sink.name, drift)));
            }
        }
        Ok(run)
    }

    /// Returns the smallest run that fails for the same reason, and the number of runs tried.
    pub fn shrink(
        &self,
        failed: &JudgedRun,
        budget: ShrinkBudget,
        on_progress: &mut dyn FnMut(ShrinkProgress) -> Next,
    ) -> (JudgedRun, u64) {
        let mut report = |runs, pass, plan: &ProgramPlan| {
            on_progress(ShrinkProgress { runs, pass, faults: plan.faults.len() })
        };
        let failure =
            SameFailure { testbed: self, signature: failed.signature(), found: Default::default() };
        let mut search = Search::new(failure, failed.outcome.plan.clone(), budget, &mut report);
        search.pass = "faults";
        search.accept_first(vec![ProgramPlan { faults: Vec::new(), ..search.best.clone() }]);
        search.shrink_list(
            |plan| plan.faults.clone(),
            |plan, faults| ProgramPlan { faults: faults.to_vec(), ..plan.clone() },
        );
        search.pass = "instances";
        let best = search.best.clone();
        search.accept_first(
            (1..best.instances)
                .map(|instances| ProgramPlan { instances, ..best.clone() })
                .collect(),
        );
        let found = search.failure.found.into_inner().unwrap_or_default();
        let smallest = found.into_iter().find(|run| run.outcome.plan == search.best);
        (smallest.unwrap_or(failed.clone()), search.runs)
    }
}

#[expect(clippy::disallowed_types, reason = "candidates run in parallel")]
struct SameFailure<'a> {
    testbed: &'a Testbed,
    signature: Option<Signature>,
    /// The runs that have failed, since one in real time may not fail again.
    found: std::sync::Mutex<Vec<JudgedRun>>,
}

impl Failure for SameFailure<'_> {
    type Input = ProgramPlan;

    fn key(&self, plan: &ProgramPlan) -> String {
        format!("{plan:?}")
    }

    fn is_valid(&self, _: &ProgramPlan) -> bool {
        true
    }

    fn is_reproduced(&self, plan: &ProgramPlan) -> bool {
        let run = self.testbed.run(plan, &|_, _, _| {}).ok();
        let Some(run) = run.filter(|run| run.signature() == self.signature) else { return false };
        self.found.lock().map(|mut found| found.push(run)).is_ok()
    }
}
