//! Job lifecycles: up to four deployments, with any way to stop and to start.
//!
//! Each upgrade ends a deployment by a `stop` mode (cancel, savepoint or drain), and starts the
//! next one `from` a checkpoint, a savepoint, the committed offsets or nothing.

use stormglass_api::topology::{Component, Grouping};
use stormglass_format::problem::Diagnostic;

use super::{ENGINE_CASE, SERVICE_CASE, may_restart, scales};
use crate::jobs::draft::{ClusterOption, Draft, Feature, components, options};
use crate::jobs::series::Series;
use crate::jobs::topology::DIRECT_TARGET;

/// Times of the upgrades. The first one or two may be skipped.
const TIMES: [&str; 3] = ["15%..30%", "40%..55%", "60%..80%"];

pub(super) const LIFECYCLE: &[ClusterOption] = options! {
    "one deployment", 1: [],
    "several deployments", 2: [] => draw,
};

// The name of the dimension keys a random stream, so changing it changes the generated jobs.
const ONE: Feature = ("life", LIFECYCLE[0].name);
const SEVERAL: Feature = ("life", LIFECYCLE[1].name);

/// Whether a job that must have several deployments may draw a feature.
pub(crate) fn allows(feature: Feature) -> bool {
    match feature {
        ("run", name) => name == "any faults",
        (SERVICE_CASE | ENGINE_CASE, name) => name == "none",
        ("operation", name) => !matches!(name, "stop" | "upgrade" | "rescale"),
        _ => feature != ONE,
    }
}

/// Rejects a draft that must have several deployments but can no longer get them.
pub(super) fn check_if_required(draft: &Draft<'_>) -> Result<(), Diagnostic> {
    let is_required = (draft.allowed)(SEVERAL) && !(draft.allowed)(ONE);
    if !is_required || draft.scenario.is_none() || draft.has(SEVERAL) || is_possible(draft) {
        return Ok(());
    }
    let message = "`generate = \"lifecycle\"` needs checkpoints, and draws its own upgrades";
    Err(Diagnostic::new("", message.to_string()).help("leave out `recovery` and `operation`"))
}

/// Whether upgrades can be added: the job may restart, takes checkpoints, and has no upgrade yet.
pub(super) fn is_possible(draft: &Draft<'_>) -> bool {
    may_restart(draft)
        && draft.scenario.as_ref().is_some_and(|scenario| {
            scenario.recovery.takes_checkpoints()
                && scenario.operations.iter().all(|spec| !spec.operation.is_upgrade())
        })
}

/// Adds one to three upgrades, and sometimes an early savepoint.
fn draw(draft: &mut Draft<'_>) {
    let has_savepoint = draft.expand("<<no|early>>") == "early";
    if has_savepoint {
        draft.add("operation", "{ at = '5%..10%', savepoint = {} }");
    }
    let mut lifecycle = Lifecycle { has_savepoint, is_savepoint_bypassed: false };
    let left_out = *draft.pick(&[0, 0, 1, 2]);
    for at in &TIMES[left_out..] {
        let stop = draft.expand("<<cancel|cancel|cancel|savepoint|savepoint|drain>>");
        let upgrade = lifecycle.upgrade(draft, &stop);
        draft.add("operation", &format!("{{ at = '{at}', {upgrade} }}"));
    }
}

/// Alternatives for the series of jobs that concentrates on redeployments.
pub(super) const HELD_UP: &[ClusterOption] = options! {
    "rescaled", 5: ["checkpoint.interval = '300ms'"] => draw_held_up,
    "changed", 1: [] => super::upgrade,
};

/// Faults that delay the end of a deployment: a lost commit, which the next deployment must repeat,
/// and any outage at any checkpoint step.
const HOLD_UPS: [&str; 2] = [
    "fault += { on = { event = 'checkpoint-completed', since = '{since}%' }, \
     crash-machine = { down = '500ms..1s', who = '<<{service}|leader>>' } }",
    "fault += { on = { event = 'checkpoint-<<triggered|acked|completed>>', since = '{since}%' }, \
     chance = '70%', <<crash-machine = { down|isolate = { for|pause = { for>> = '500ms..1500ms', \
     who = '<<{service}|worker-of:{sink}|worker|leader>>' } }",
];

/// Adds four upgrades or stops. Most coincide with a process that has failed during a checkpoint.
fn draw_held_up(draft: &mut Draft<'_>) {
    let mut lifecycle = Lifecycle::default();
    for percent in [20, 44, 68, 92] {
        let mut stop = draft.expand("<<cancel|savepoint>>");
        let request = if percent > 90 && draft.between(0, 2) > 0 {
            stop.clear();
            draft.expand("stop-with-savepoint.drain = <<true|false>>")
        } else {
            lifecycle.upgrade(draft, &stop)
        };
        draft.add("operation", &format!("{{ at = '{percent}%', {request} }}"));
        let sinks = components(draft, |component| component.is_sink());
        let sink = draft.pick(&sinks);
        // A cancel takes no checkpoint of its own.
        let since = if stop == "cancel" { percent - 3 } else { percent };
        let fault = draft.pick(&HOLD_UPS).replace("{since}", &since.to_string());
        let service =
            draft.accepted().topology.services.get(sink).map_or("sink-system", |service| service);
        let fault = fault.replace("{service}", service).replace("{sink}", sink);
        draft.try_change(|draft| draft.set_all(&[&fault]));
    }
}

/// What the earlier deployments imply for the next upgrade.
#[derive(Default)]
pub(super) struct Lifecycle {
    has_savepoint: bool,
    /// Whether a deployment has started without state since the latest savepoint was taken.
    is_savepoint_bypassed: bool,
}

impl Lifecycle {
    /// Returns the request for the next upgrade, and allows the anomalies that it causes by design.
    pub(super) fn upgrade(&mut self, draft: &mut Draft<'_>, stop: &str) -> String {
        self.has_savepoint |= stop != "cancel";
        let mut from =
            draft.expand("<<checkpoint|checkpoint|savepoint|savepoint|offsets|nothing>>");
        let is_deployment_series = draft.position.series == Series::Deployments;
        if is_deployment_series && draft.between(0, 7) > 0 {
            from = if stop == "cancel" { "checkpoint" } else { "savepoint" }.into();
        }
        // A rewind reads old input again. That is impossible once its segments have expired.
        let rewinds = |from: &str| from == "nothing" || from == "savepoint" && stop == "cancel";
        if from == "savepoint" && !self.has_savepoint {
            from = "nothing".into();
        }
        if rewinds(&from) && draft.has(("medium", "expiring segments")) {
            from = "checkpoint".into();
        }
        if rewinds(&from) || from == "offsets" || stop == "drain" {
            allow_anomalies(draft);
        }
        // A start from offsets, or from a bypassed savepoint, skips records whose transactions are
        // never committed. The job can then no longer be required to write its expected rows.
        self.is_savepoint_bypassed =
            from == "nothing" || self.is_savepoint_bypassed && stop == "cancel";
        if from == "offsets" || from == "savepoint" && self.is_savepoint_bypassed {
            let settings = &mut draft.job.settings;
            settings.retain(|key, rows| !key.starts_with("expected-rows") || rows == "'none'");
        }
        // In-flight tuples of an unaligned checkpoint belong to the old channels, so the
        // parallelism must stay.
        let keeps_tasks =
            stop == "cancel" && from == "checkpoint" && draft.sets("checkpoint.alignment");
        let downtime = if scales::waits(draft) { "2min" } else { "1s" };
        let mut keys = draft.expand("<<|, job-id = 'same'|, job-id = 'new'>>");
        keys += &draft.expand(&format!("<<||, downtime = '{downtime}'>>"));
        for name in components(draft, is_scalable) {
            // Rescale one in three components, or two in three in the deployment series.
            if draft.between(0, 2) <= u64::from(is_deployment_series) && !keeps_tasks {
                let fewest = if name == DIRECT_TARGET { 2 } else { 1 };
                let tasks = match is_deployment_series {
                    true => *draft.pick(&[1, 1, 1, 2, 3, 4, 4]),
                    false => draft.between(1, 4),
                };
                keys += &format!(", parallelism.{name} = {}", tasks.max(fewest));
            }
        }
        format!("upgrade = {{ stop = '{stop}', from = '{from}'{keys} }}")
    }
}

/// Whether a component can be rescaled. The boundaries of a range grouping fit only one number of
/// tasks.
pub(super) fn is_scalable(component: &Component) -> bool {
    !component.inputs.iter().any(|input| matches!(input.grouping, Grouping::Range { .. }))
}

/// Allows upgrade anomalies if the job is cancelled and restarted from a checkpoint. With
/// checkpoints off, it then restarts without state.
pub(super) fn allow_start_without_checkpoint(draft: &mut Draft<'_>) {
    let operations = draft.job.settings.get("operation");
    if operations.is_some_and(|text| text.contains("'cancel', from = 'checkpoint'")) {
        allow_anomalies(draft);
    }
}

fn allow_anomalies(draft: &mut Draft<'_>) {
    if !draft.job.settings.get("allow-hazards").is_some_and(|hazards| hazards.contains("'upgrade'"))
    {
        draft.add("allow-hazards", "'upgrade'");
    }
}

#[cfg(test)]
mod tests {
    use crate::jobs::GeneratedJob;

    #[test]
    fn an_upgrade_keeps_both_targets_of_a_route() {
        let job = GeneratedJob::draw_among(40_023, &super::allows).text();
        assert!(job.contains("parallelism.a-target") && !job.contains("a-target = 1"), "{job}");
    }
}
