//! The deployments of a job, and what each upgrade does to its state.

use stormglass_format::scenario::{StartFrom, StopMode};
use stormglass_scenarios::outcome::{UpgradeEffect, UpgradeFacts, UpgradedState};

use super::Report;
use crate::report::PagePart;
use crate::text::words::{count, instant, plural, plural_or_no, unless_empty};

/// Number of kept states above which only the JSON lists them.
const MAX_KEPT_STATES: usize = 12;

/// Summarizes the deployment before an upgrade: its verdict, its counts, and how it ended.
fn old_job(upgrade: &UpgradeFacts) -> String {
    let (records, restarts) =
        (plural(upgrade.records, "record"), plural_or_no(upgrade.restarts, "restart"));
    let end = match upgrade.stop {
        _ if !upgrade.has_started => "ended",
        StopMode::Savepoint => "stopped with a savepoint",
        StopMode::Drain => "drained",
        StopMode::Cancel => "cancelled",
    };
    let failure = upgrade.failed_at.map(|at| format!("failed permanently at {}, ", instant(at)));
    let end = failure.unwrap_or_default() + end;
    let (late, at) = (count(upgrade.late), instant(upgrade.stopped_at));
    format!("{}; {records}, {late} late, {restarts}; {end} at {at}", upgrade.verdict)
}

/// Summarizes the deployment after an upgrade: what it started from, and when it caught up.
fn new_job(upgrade: &UpgradeFacts) -> String {
    let from = match (upgrade.savepoint, upgrade.from) {
        _ if upgrade.failed_at.is_some()
            && upgrade.stop != StopMode::Cancel
            && !upgrade.has_started =>
        {
            return "not started: a failed job takes no savepoint; write `stop = \"cancel\"`"
                .into();
        }
        _ if !upgrade.has_started => return "not started".to_string(),
        (None, StartFrom::Nothing) => "nothing".to_string(),
        (None, _) => "nothing, as no checkpoint had completed".to_string(),
        (Some(id), StartFrom::Offsets) => format!("the offsets of checkpoint {id}"),
        (Some(id), _) if upgrade.is_from_savepoint => format!("savepoint {id}"),
        (Some(id), from) => format!("{} {id}", from.name()),
    };
    let (at, id) = (instant(upgrade.at), upgrade.job_id.name());
    let mut text = format!("started at {at} from {from}; {id} job id");
    text.extend(upgrade.reading_at.map(|at| format!("; reading at {}", instant(at))));
    text.extend(upgrade.caught_up_at.map(|at| format!(", caught up at {}", instant(at))));
    text
}

impl Report<'_> {
    pub(super) fn upgrade_sections(&self) -> Vec<PagePart> {
        let (upgrades, mut parts) = (&self.outcome.upgrades, Vec::new());
        for (number, upgrade) in (1..).zip(upgrades) {
            let title =
                if upgrades.len() == 1 { "Upgrade".into() } else { format!("Upgrade {number}") };
            let jobs = vec![("old job", old_job(upgrade)), ("new job", new_job(upgrade))];
            let mut part = PagePart::of_lines(title, jobs);
            let is_kept = |state: &&UpgradedState| state.effect == UpgradeEffect::Kept;
            let kept = upgrade.states.iter().filter(is_kept).count();
            let is_long = kept > MAX_KEPT_STATES;
            if is_long {
                part.line("states", format!("{kept} are kept"));
            }
            for state in upgrade.states.iter().filter(|state| !(is_long && is_kept(state))) {
                let (effect, reason) = (state.effect.name(), unless_empty(": ", &state.reason, ""));
                let text = format!("`{}` of {}: {effect}{reason}", state.state, state.component);
                part.line("states", text);
            }
            parts.push(part);
        }
        parts
    }

    /// Returns the first line for a run whose upgrades cause anomalies that are allowed.
    pub(super) fn allowed_upgrade_anomalies(&self) -> String {
        let states = self.outcome.upgrades.iter().flat_map(|upgrade| &upgrade.states);
        let anomalies = Vec::from_iter(states.filter(|state| state.effect.is_anomaly()));
        let harm = if anomalies.iter().all(|state| state.effect == UpgradeEffect::Repeated) {
            "repeats outputs"
        } else if anomalies
            .iter()
            .any(|state| state.effect == UpgradeEffect::Lost && state.state == "outputs")
        {
            "loses outputs"
        } else {
            "leaves wrong state"
        };
        let otherwise = format!("; otherwise {}", self.weakest_guarantee());
        let scope =
            unless_empty(&otherwise, &super::assumptions::scope(&self.outcome.assumptions), "");
        let claim = format!("the upgrade {harm}, which is allowed{scope}");
        [vec![claim], self.untested_parts(), self.accepted_deviations(), self.caveats()]
            .concat()
            .join("; ")
    }

    /// For a run that passes, lists the terminal failures from which only a redeployment recovered.
    pub(super) fn earlier_failures(&self) -> Option<String> {
        let failures = self.outcome.upgrades.iter().filter_map(|upgrade| upgrade.failed_at);
        let times = Vec::from_iter(failures.map(instant)).join(" and ");
        (!times.is_empty())
            .then(|| format!("the job failed permanently at {times}, and was redeployed"))
    }
}
