//! Searches for small inputs and faults with which a script gives other rows than it means.
//!
//! Each sink is checked on its own. `search` draws a `case` for each `trial` and seed. The
//! `subject` runs it with the audited operators of a real run, and compares the sink with its
//! `reference`. A wrong case is shrunk to a `finding`, on which `remedies` are tried, and which
//! `replay` runs again. `state` measures operators. `verdict` judges the script by all sinks.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use stormglass_flink_rules::{HazardKind, PlanHazard, script_hazards};
use stormglass_sim::settings::SettingsError;
use stormglass_sql::Script;
use stormglass_sql_reference::meaning::{OpenCause, OpenPart};

use self::case::Case;
pub use self::case::CaseInput;
use self::finding::Blame;
pub use self::finding::{CheckCase, CheckFinding, TriedRemedy};
pub use self::recording::{recorded_case, text_of};
use self::reference::depends_on_order;
pub use self::replay::StepEffects;
pub use self::state::{OperatorSize, STATE_SAMPLE, state_sizes};
use self::subject::{Comparison, Subject, Void};
pub use self::trial::CheckTrial;
pub use self::verdict::{CheckVerdict, CheckWarning, judge};

mod case;
mod finding;
mod recording;
mod reference;
mod remedies;
mod replay;
mod search;
mod state;
mod subject;
mod trial;
mod verdict;

/// Number of wrong cases of a trial and a cause that are shrunk, in search of the smallest.
const SHRUNK_CASES: usize = 6;
/// Steps and changes per seed after which a trial ends early. Long sliding windows reach it.
const WORK_PER_SEED: usize = 400;
/// Maximum number of further seeds for a trial that has compared no case.
const EXTRA_SEEDS: usize = 1_000;
/// Number of seeds for which one case of replays in another order stands, with its several crashes.
const SEEDS_PER_REPLAY_CASE: usize = 3;

#[derive(Clone, Debug, Default)]
pub struct SinkCheck {
    pub sink: String,
    /// At most one finding for each kind of cause.
    pub findings: Vec<CheckFinding>,
    /// The trials that were made, each with the number of cases that were compared and had rows.
    pub tried: Vec<(CheckTrial, u64)>,
    /// The trials that apply to the sink, but were not asked for.
    pub assumed: Vec<CheckTrial>,
    /// The reasons why undisturbed cases had no expected rows, each with the number of cases.
    pub undetermined: BTreeMap<String, u64>,
    /// The trials in which the job has failed, each with its first error and the number of cases.
    pub failures: Vec<(CheckTrial, String, u64)>,
    /// The hazards that the plan allows, of the kinds that no case has shown.
    pub unshown: Vec<PlanHazard>,
    /// The reasons why the query left values of undisturbed cases open, with the number of cases.
    pub open: BTreeMap<OpenCause, u64>,
    /// The first operator that left a result to the order of its rows.
    order_dependence: Option<OpenPart>,
}

/// Checks each sink. `text` is that of the script. The trials of the hazards that are `asked`
/// for are made although nearly every job fails them. `on_trial` is called before each trial.
///
/// # Errors
/// If rows cannot be generated.
pub fn search_hazards(
    script: &Script,
    text: &str,
    seeds: &Range<u64>,
    asked: &[HazardKind],
    on_trial: &dyn Fn(&str, CheckTrial),
) -> Result<Vec<SinkCheck>, SettingsError> {
    let mut checks: Vec<SinkCheck> = Vec::new();
    for insert in &script.job.inserts {
        let is_new = checks.iter().all(|check| check.sink != insert.sink);
        let Some(script) = script.only(&insert.sink).filter(|_| is_new) else { continue };
        let subject = Subject::new(&script)?;
        let mut check = SinkCheck { sink: insert.sink.clone(), ..SinkCheck::default() };
        for (trial, is_default) in subject.trials() {
            if is_default || trial.hazard().is_some_and(|kind| asked.contains(&kind)) {
                on_trial(&insert.sink, trial);
                check.add_trial(&subject, text, trial, seeds);
            } else {
                check.assumed.push(trial);
            }
        }
        let shown: Vec<_> = check.findings.iter().filter_map(CheckFinding::kind).collect();
        let is_resolved = |hazard: &PlanHazard| {
            hazard.is_lookup
                && hazard.kind == HazardKind::NonDeterministic
                && insert.settings.try_resolve
        };
        check.unshown = script_hazards(&script);
        check.unshown.extend(check.order_dependence.iter().map(|part| subject.order_hazard(part)));
        check.unshown.retain(|hazard| !shown.contains(&hazard.kind) && !is_resolved(hazard));
        checks.push(check);
    }
    Ok(checks)
}

/// Draws and runs the case of a seed, if it has one.
fn try_seed(
    subject: &Subject<'_>,
    trial: CheckTrial,
    seed: u64,
) -> Option<(Result<Comparison, Void>, Case)> {
    let mut cases =
        subject.draw(trial, seed).into_iter().map(|case| (subject.compare(&case), case));
    let (result, case) = cases.next()?;
    // Histories with ties are rare, so each of their events is moved in turn.
    let has_ties =
        |first: &Comparison| first.openings.iter().any(depends_on_order) && !first.is_wrong();
    if trial == CheckTrial::Reordering && result.as_ref().is_ok_and(has_ties) {
        let wrong = cases.find(|(other, _)| other.as_ref().is_ok_and(Comparison::is_wrong));
        return wrong.or(Some((result, case)));
    }
    Some((result, case))
}

impl SinkCheck {
    /// Returns the number of cases that were compared and had rows.
    pub fn cases(&self) -> u64 {
        self.tried.iter().map(|(_, cases)| cases).sum()
    }

    fn add_trial(
        &mut self,
        subject: &Subject<'_>,
        text: &str,
        trial: CheckTrial,
        seeds: &Range<u64>,
    ) {
        let (seed_count, _) = seeds.size_hint();
        let budget = WORK_PER_SEED.saturating_mul(seed_count.max(100));
        let (mut compared, mut wrong, mut blames) = (0, Vec::new(), Vec::<Option<Blame>>::new());
        subject.work.set(0);
        let wanted = match trial {
            CheckTrial::ReplayOrder => seed_count.div_ceil(SEEDS_PER_REPLAY_CASE),
            _ => seed_count,
        };
        for (drawn, seed) in (seeds.start..u64::MAX).enumerate() {
            let extra = if compared == 0 && self.can_compare() { EXTRA_SEEDS } else { 0 };
            if drawn >= wanted.saturating_add(extra) || subject.work.get() >= budget {
                break;
            }
            let Some((result, case)) = try_seed(subject, trial, seed) else { continue };
            match result {
                Ok(comparison) => {
                    compared += u64::from(!comparison.found.is_empty() || comparison.is_wrong());
                    self.note_openings(trial, &comparison.openings);
                    let blame = comparison.is_wrong().then(|| subject.blame(&case, &comparison));
                    let alike = blames.iter().filter(|other| **other == blame).count();
                    if blame.is_some() && alike < SHRUNK_CASES {
                        blames.push(blame);
                        wrong.push((case, comparison));
                    }
                }
                Err(void) => self.note_void(trial, void),
            }
        }
        self.tried.push((trial, compared));
        self.add_findings(subject, text, wrong, budget);
    }

    /// Whether an earlier trial has compared a case, or the first has met no obstacle so far.
    fn can_compare(&self) -> bool {
        match self.tried.is_empty() {
            true => self.failures.is_empty() && self.undetermined.is_empty(),
            false => self.cases() > 0,
        }
    }

    fn note_void(&mut self, trial: CheckTrial, void: Void) {
        match void {
            Void::Fails(error) => match self.failures.last_mut() {
                Some((last, _, cases)) if *last == trial => *cases += 1,
                Some((CheckTrial::Changes, ..)) => {} // It fails even without a disturbance.
                _ => self.failures.push((trial, error.0, 1)),
            },
            _ if trial != CheckTrial::Changes => {}
            Void::NoMeaning(why) => *self.undetermined.entry(why.to_string()).or_default() += 1,
            Void::Unfit => *self.undetermined.entry("rows were late".into()).or_default() += 1,
        }
    }

    fn note_openings(&mut self, trial: CheckTrial, openings: &[OpenPart]) {
        if trial == CheckTrial::Changes {
            for cause in BTreeSet::from_iter(openings.iter().map(|part| part.cause)) {
                *self.open.entry(cause).or_default() += 1;
            }
        }
        if matches!(trial, CheckTrial::Changes | CheckTrial::Reordering)
            && self.order_dependence.is_none()
        {
            self.order_dependence = openings.iter().find(|part| depends_on_order(part)).cloned();
        }
    }

    /// Shrinks wrong cases within a `budget` of work, and keeps the smallest of each new kind.
    fn add_findings(
        &mut self,
        subject: &Subject<'_>,
        text: &str,
        mut wrong: Vec<(Case, Comparison)>,
        budget: usize,
    ) {
        subject.work.set(0);
        let has_time = || subject.work.get() < budget;
        wrong.sort_by_key(|(case, _)| case.events.len());
        let mut shrunk: Vec<_> = wrong
            .into_iter()
            .map(|(case, comparison)| subject.shrink(case, comparison, &has_time))
            .collect();
        shrunk.sort_by_key(|(case, _)| (case.events.len(), case.is_paced, case.duration()));
        for (case, comparison) in shrunk {
            let is_new = |new| self.findings.iter().all(|old| old.blame() != new);
            if is_new(subject.blame(&case, &comparison)) {
                let finding = Some(subject.explain(text, &case, comparison))
                    .filter(|finding| is_new(finding.blame()));
                self.findings.extend(finding);
            }
        }
    }
}
