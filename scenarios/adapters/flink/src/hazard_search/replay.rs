//! Replays the saved input (the case) with which `check` found a hazard, and records what each step
//! does.
//!
//! A `Subject` is the part of a script that writes to one sink. It is `hosted` if it runs on a real
//! Flink. A `Rule` is a behaviour, such as state expiry, that can make rows differ from the batch
//! result.

use stormglass_audit::specification::Rule;
use stormglass_flink_rules::{HazardKind, StateGrowth};
use stormglass_reference_sql::batch_result::Row;
use stormglass_reference_sql::schedule::{BoltRule, Schedule, ScheduleDriver};
use stormglass_sql_plan::Script;

use super::finding::{CheckCase, CheckFinding};
use super::on_flink::FlinkScript;
use super::subject::{Subject, Void};

/// The effects of one step of a case.
#[derive(Clone, Debug)]
pub struct StepEffects {
    /// The rules that act at an operator for the first time.
    pub rules: Vec<(StateGrowth, Rule)>,
    /// The changes that become visible in the sink.
    pub changes: Vec<Row>,
}

impl Subject<'_> {
    /// Runs `schedule` and returns the effects of each step. On a real Flink, rules cannot be
    /// observed.
    fn effects(&self, schedule: &Schedule) -> Vec<StepEffects> {
        if let Some(hosted) = self.hosted {
            let steps = self.run_hosted(hosted, schedule).unwrap_or_default().changes.into_iter();
            let changes = steps.map(|step| step.into_values().flatten().collect());
            return changes.map(|changes| StepEffects { rules: Vec::new(), changes }).collect();
        }
        let mut driver = ScheduleDriver::new(&self.script.job, &self.topology);
        if let Some(seed) = schedule.race {
            driver.harness.race(seed);
        }
        let at_operator = |rule: BoltRule| {
            let operator = self.operators.iter().find(|state| state.component == rule.bolt)?;
            Some((operator.clone(), rule.applied.rule))
        };
        let effects = schedule.steps.iter().map_while(|step| {
            let earlier_rules = driver.rules();
            let changes = driver.step(step).ok()?.into_values().flatten().collect();
            let new_rules = driver.rules().into_iter().filter(|rule| !earlier_rules.contains(rule));
            Some(StepEffects { rules: new_rules.filter_map(at_operator).collect(), changes })
        });
        effects.collect()
    }
}

impl CheckCase {
    /// Returns the finding, and the effects of each step. `kind` is the recorded hazard. With
    /// `flink`, the case runs there. Returns `None` if the rows are right.
    ///
    /// # Errors
    /// The reason why the case cannot be compared.
    pub fn replay(
        &self,
        script: &Script,
        flink: Option<&FlinkScript<'_>>,
        kind: Option<HazardKind>,
    ) -> Result<Option<(CheckFinding, Vec<StepEffects>)>, String> {
        if let Some(flink) = flink {
            let (script, hosted) = flink.part(&self.sink)?;
            let subject =
                flink.subject(&script, &hosted, self.basis).map_err(|error| error.message)?;
            return self.replay_with(&subject, kind);
        }
        let sink = &self.sink;
        let script = script.only(sink).ok_or(format!("the script has no sink `{sink}`"))?;
        let subject = Subject::new(&script).map_err(|error| error.message)?;
        self.replay_with(&subject, kind)
    }

    fn replay_with(
        &self,
        subject: &Subject<'_>,
        kind: Option<HazardKind>,
    ) -> Result<Option<(CheckFinding, Vec<StepEffects>)>, String> {
        let undisturbed = || Ok(self.undisturbed.clone());
        match subject.compare_inputs(self.trial, self.disturbed.clone(), &undisturbed) {
            Ok(comparison) if comparison.is_wrong() => {
                let finding = subject.finding(self.clone(), comparison, kind);
                Ok(Some((finding, subject.effects(&self.disturbed.schedule))))
            }
            Ok(_) => Ok(None),
            Err(Void::Obstacle(why)) => Err(why),
            Err(Void::Unfit) => Err("rows are late, or wrong without the disturbance".into()),
            Err(Void::Fails(error)) => Err(format!("the job fails: {error}")),
            Err(Void::NoBatchResult(why)) => Err(why.to_string()),
        }
    }
}
