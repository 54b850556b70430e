//! Lives of a job: up to four deployments, with any way to stop and to start.

use stormglass_api::topology::{Component, Grouping};

use crate::jobs::draft::{ClusterOption, Draft, NO_ERRORS, components, options};

/// Times of the upgrades. Each of the first ones can be left out.
const TIMES: [&str; 3] = ["15%..30%", "40%..55%", "60%..80%"];

pub(super) const LIFE: &[ClusterOption] = options! {
    "one deployment", 1: [],
    "several deployments", 1: [] => draw,
};

pub(super) fn is_possible(draft: &Draft<'_>) -> bool {
    draft.scenario.as_ref().is_some_and(|scenario| {
        scenario.recovery.takes_checkpoints()
            && scenario.operations.iter().all(|spec| !spec.operation.is_upgrade())
    })
}

fn draw(draft: &mut Draft<'_>) {
    let mut has_savepoint = draft.expand("<<no|early>>") == "early";
    if has_savepoint {
        draft.add("operation", "{ at = '5%..10%', savepoint = {} }");
    }
    let left_out = *draft.pick(&[0, 0, 1, 2]);
    for at in &TIMES[left_out..] {
        let stop = draft.expand("<<cancel|cancel|cancel|savepoint|savepoint|drain>>");
        has_savepoint |= stop != "cancel";
        let mut from =
            draft.expand("<<checkpoint|checkpoint|savepoint|savepoint|offsets|nothing>>");
        // Tuples in flight belong to the channels of the old job.
        let has_checkpoint = stop != "cancel" || !draft.sets("checkpoint.alignment");
        if from == "savepoint" && !has_savepoint || from == "checkpoint" && !has_checkpoint {
            from = "nothing".into();
        }
        if from == "offsets"
            || from == "nothing"
            || stop == "drain"
            || stop == "cancel" && from == "savepoint"
        {
            allow_damage(draft);
        }
        let mut keys =
            draft.expand("<<|, job-id = 'same'|, job-id = 'new'>><<||, downtime = '1s'>>");
        for name in components(draft, is_scalable) {
            if draft.between(0, 2) == 0 {
                keys += &format!(", parallelism.{name} = {}", draft.between(1, 4));
            }
        }
        let upgrade = format!("{{ stop = '{stop}', from = '{from}'{keys} }}");
        draft.add("operation", &format!("{{ at = '{at}', upgrade = {upgrade} }}"));
    }
}

/// The boundaries of a range are for one number of tasks.
pub(super) fn is_scalable(component: &Component) -> bool {
    !component.inputs.iter().any(|input| matches!(input.grouping, Grouping::Range { .. }))
}

fn allow_damage(draft: &mut Draft<'_>) {
    if !draft.job.settings.get("allow-hazards").is_some_and(|all| all.contains("'upgrade'")) {
        draft.add("allow-hazards", "'upgrade'");
    }
    // Such an operator also fails on the retraction of a row that its state lacks.
    if draft.fails_on_replays {
        draft.remove_threshold(NO_ERRORS);
    }
}
