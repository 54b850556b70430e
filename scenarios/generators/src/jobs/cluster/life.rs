//! Lives of a job: up to four deployments, with any way to stop and to start.

use stormglass_api::topology::{Component, Grouping};
use stormglass_format::problem::Diagnostic;

use super::{ENGINE_CASE, SERVICE_CASE, may_restart, scales};
use crate::jobs::draft::{ClusterOption, Draft, Feature, components, options};
use crate::jobs::series::Series;
use crate::jobs::topology::DIRECT_TARGET;

/// Times of the upgrades. Each of the first ones can be left out.
const TIMES: [&str; 3] = ["15%..30%", "40%..55%", "60%..80%"];

pub(super) const LIFE: &[ClusterOption] = options! {
    "one deployment", 1: [],
    "several deployments", 2: [] => draw,
};

const ONE: Feature = ("life", LIFE[0].name);
const SEVERAL: Feature = ("life", LIFE[1].name);

/// Whether a job that must have several deployments may draw a feature.
pub(crate) fn allows(feature: Feature) -> bool {
    match feature {
        ("run", name) => name == "any faults",
        (SERVICE_CASE | ENGINE_CASE, name) => name == "none",
        ("operation", name) => !matches!(name, "stop" | "upgrade" | "rescale"),
        _ => feature != ONE,
    }
}

/// Refuses a draft that must have several deployments, and can no longer get them.
pub(super) fn check_if_required(draft: &Draft<'_>) -> Result<(), Diagnostic> {
    let is_required = (draft.allowed)(SEVERAL) && !(draft.allowed)(ONE);
    if !is_required || draft.scenario.is_none() || draft.has(SEVERAL) || is_possible(draft) {
        return Ok(());
    }
    let message = "`generate = \"life\"` needs checkpoints, and draws its own upgrades";
    Err(Diagnostic::new("", message.to_string()).help("leave out `recovery` and `operation`"))
}

pub(super) fn is_possible(draft: &Draft<'_>) -> bool {
    may_restart(draft)
        && draft.scenario.as_ref().is_some_and(|scenario| {
            scenario.recovery.takes_checkpoints()
                && scenario.operations.iter().all(|spec| !spec.operation.is_upgrade())
        })
}

fn draw(draft: &mut Draft<'_>) {
    let has_savepoint = draft.expand("<<no|early>>") == "early";
    if has_savepoint {
        draft.add("operation", "{ at = '5%..10%', savepoint = {} }");
    }
    let mut life = Life { has_savepoint, is_savepoint_bypassed: false };
    let left_out = *draft.pick(&[0, 0, 1, 2]);
    for at in &TIMES[left_out..] {
        let stop = draft.expand("<<cancel|cancel|cancel|savepoint|savepoint|drain>>");
        let upgrade = life.upgrade(draft, &stop);
        draft.add("operation", &format!("{{ at = '{at}', {upgrade} }}"));
    }
}

pub(super) const HELD_UP: &[ClusterOption] = options! {
    "rescaled", 5: ["checkpoint.interval = '300ms'"] => draw_held_up,
    "changed", 1: [] => super::upgrade,
};

/// A lost commit, which the next deployment must repeat, and any fault at any step.
const HOLD_UPS: [&str; 2] = [
    "fault += { on = { event = 'checkpoint-completed', since = '{since}%' }, \
     crash-machine = { down = '500ms..1s', who = '<<{service}|leader>>' } }",
    "fault += { on = { event = 'checkpoint-<<triggered|acked|completed>>', since = '{since}%' }, \
     chance = '70%', <<crash-machine = { down|isolate = { for|pause = { for>> = '500ms..1500ms', \
     who = '<<{service}|worker-of:{sink}|worker|leader>>' } }",
];

/// Adds four ends of deployments. Most meet a process that has stopped at a step of a checkpoint.
fn draw_held_up(draft: &mut Draft<'_>) {
    let mut life = Life::default();
    for percent in [20, 44, 68, 92] {
        let mut stop = draft.expand("<<cancel|savepoint>>");
        let request = if percent > 90 && draft.between(0, 2) > 0 {
            stop.clear();
            draft.expand("stop-with-savepoint.drain = <<true|false>>")
        } else {
            life.upgrade(draft, &stop)
        };
        draft.add("operation", &format!("{{ at = '{percent}%', {request} }}"));
        let sinks = components(draft, |component| component.is_sink());
        let sink = draft.pick(&sinks);
        // A cancel takes no checkpoint of its own.
        let since = if stop == "cancel" { percent - 3 } else { percent };
        let fault = draft.pick(&HOLD_UPS).replace("{since}", &since.to_string());
        let service = draft.accepted().topology.services.get(sink).map_or("receiver", |it| it);
        let fault = fault.replace("{service}", service).replace("{sink}", sink);
        draft.try_change(|draft| draft.set_all(&[&fault]));
    }
}

/// The effect of the deployments so far on the next start.
#[derive(Default)]
pub(super) struct Life {
    has_savepoint: bool,
    is_savepoint_bypassed: bool,
}

impl Life {
    /// Returns the request for the next upgrade, and allows the damage that it does by design.
    pub(super) fn upgrade(&mut self, draft: &mut Draft<'_>, stop: &str) -> String {
        self.has_savepoint |= stop != "cancel";
        let mut from =
            draft.expand("<<checkpoint|checkpoint|savepoint|savepoint|offsets|nothing>>");
        let is_long_life = draft.turn.series == Series::Lives;
        if is_long_life && draft.between(0, 7) > 0 {
            from = if stop == "cancel" { "checkpoint" } else { "savepoint" }.into();
        }
        let rewinds = |from: &str| from == "nothing" || from == "savepoint" && stop == "cancel";
        if from == "savepoint" && !self.has_savepoint {
            from = "nothing".into();
        }
        if rewinds(&from) && draft.has(("medium", "expiring segments")) {
            from = "checkpoint".into();
        }
        if rewinds(&from) || from == "offsets" || stop == "drain" {
            allow_damage(draft);
        }
        // These starts skip records whose transactions nobody commits.
        self.is_savepoint_bypassed =
            from == "nothing" || self.is_savepoint_bypassed && stop == "cancel";
        if from == "offsets" || from == "savepoint" && self.is_savepoint_bypassed {
            let settings = &mut draft.job.settings;
            settings.retain(|key, rows| !key.starts_with("expected-rows") || rows == "'none'");
        }
        // Tuples in flight belong to the channels between the old tasks.
        let keeps_tasks =
            stop == "cancel" && from == "checkpoint" && draft.sets("checkpoint.alignment");
        let downtime = if scales::waits(draft) { "2min" } else { "1s" };
        let mut keys = draft.expand("<<|, job-id = 'same'|, job-id = 'new'>>");
        keys += &draft.expand(&format!("<<||, downtime = '{downtime}'>>"));
        for name in components(draft, is_scalable) {
            if draft.between(0, 2) <= u64::from(is_long_life) && !keeps_tasks {
                let fewest = if name == DIRECT_TARGET { 2 } else { 1 };
                let tasks = match is_long_life {
                    true => *draft.pick(&[1, 1, 1, 2, 3, 4, 4]),
                    false => draft.between(1, 4),
                };
                keys += &format!(", parallelism.{name} = {}", tasks.max(fewest));
            }
        }
        format!("upgrade = {{ stop = '{stop}', from = '{from}'{keys} }}")
    }
}

/// The boundaries of a range are for one number of tasks.
pub(super) fn is_scalable(component: &Component) -> bool {
    !component.inputs.iter().any(|input| matches!(input.grouping, Grouping::Range { .. }))
}

/// With checkpoints off, a start from a checkpoint after a cancel can be one from nothing.
pub(super) fn allow_start_without_checkpoint(draft: &mut Draft<'_>) {
    let operations = draft.job.settings.get("operation");
    if operations.is_some_and(|all| all.contains("'cancel', from = 'checkpoint'")) {
        allow_damage(draft);
    }
}

fn allow_damage(draft: &mut Draft<'_>) {
    if !draft.job.settings.get("allow-hazards").is_some_and(|all| all.contains("'upgrade'")) {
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
