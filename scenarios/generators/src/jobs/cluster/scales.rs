//! Draws the buffer and cache sizes of a tiny job, and its time scale: from busy to days between
//! records.
//!
//! A tiny job has few records, so long waits between them are affordable: the simulator skips quiet
//! time, in which only periodic work happens.

use stormglass_format::scenario::StateBackend;

use crate::jobs::connectors::tolerates_silence;
use crate::jobs::draft::{ClusterOption, Draft, components, options};
use crate::jobs::records::{self, RECORD_COUNT};
use crate::jobs::script::GENERATED_SCRIPT;

pub(super) const SIZES: &[ClusterOption] = options! {
    "independent", 1: [] => draw_sizes,
};

/// Size settings. Each is redrawn in half of the jobs that accept it, overriding earlier
/// alternatives.
const SIZE_KEYS: &[&str] = &[
    "flow.batch = <<1|2|5>>",
    "flow.credits = <<1|2|5|16>>",
    "flow.fetch = <<1|3|20>>",
    "cluster.slots = <<1|2>>",
    "checkpoint.max-concurrent = <<1|2|3>>",
    "checkpoint.retained = <<1|2|3>>",
    "acking.max-pending = <<2|5|20>>",
    "state.cache = <<1|3|8>>",
    "state.max-files = <<2|3|5>>",
];

fn draw_sizes(draft: &mut Draft<'_>) {
    // Validation is slow, so leave out the keys of other mechanisms and try the rest at once.
    let scenario = draft.accepted();
    let (has_barriers, has_acks) =
        (scenario.recovery.takes_checkpoints(), scenario.recovery.uses_acking());
    let has_cache = matches!(
        scenario.state.backend,
        StateBackend::Log | StateBackend::Embedded | StateBackend::Remote
    );
    let mut settings = SIZE_KEYS.to_vec();
    settings.retain(|setting| match setting.split_once('.') {
        _ if draft.between(0, 1) == 1 => false,
        Some(("checkpoint", _)) => has_barriers,
        Some(("acking", _)) => has_acks,
        Some(("state", _)) => has_cache,
        _ => true,
    });
    if !draft.try_change(|draft| draft.set_all(&settings)) {
        for setting in settings {
            draft.try_change(|draft| draft.set_all(&[setting]));
        }
    }
}

pub(super) const PAUSES: &[ClusterOption] = options! {
    "until the end", 1: [] => step_clocks,
    "for ever", 1 if tolerates_silence: ["input.endless = true"] => step_clocks,
};

/// Steps wall clocks shortly after a record, while its processing-time timers are pending.
fn step_clocks(draft: &mut Draft<'_>) {
    for bolt in components(draft, |bolt| bolt.timing.has_processing_timers).iter().take(2) {
        for since in [10, 35, 60] {
            let fault = format!(
                "{{ on = {{ event = 'executed', since = '{since}%', nth = '10..200' }}, \
                 step-clock = {{ who = 'worker-of:{bolt}', by = '-400ms..100ms' }} }}"
            );
            draft.try_change(|draft| draft.add("fault", &fault));
        }
    }
}

const HOUR: u64 = 3_600;

/// Time scales. All but "busy" last longer than the five minutes after which a run starts to skip
/// quiet time. "many gaps" exceeds the 256 gaps after which it skips more.
pub(super) const WAITS: &[ClusterOption] = options! {
    "busy", 9: [],
    "quiet", 3, "time-skipped": [] => |draft| spread_records(draft, &[8, 16], &[600, 900]),
    "hours", 2, "time-skipped" if waits_cheaply:
        [] => |draft| spread_records(draft, &[8, 24], &[HOUR, 8 * HOUR]),
    "days", 1, "time-skipped" if waits_cheaply:
        [] => |draft| spread_records(draft, &[48], &[48 * HOUR]),
    "many gaps", 1, "time-skipped" if skips_checkpoints:
        [] => |draft| spread_records(draft, &[360], &[2 * HOUR]),
};

/// Whether long waits are cheap to simulate. Several coordinators exchange heartbeats, and the
/// short timers of object stores and Cassandra interrupt each skip.
fn waits_cheaply(draft: &Draft<'_>) -> bool {
    draft.has(("coordinators", "one"))
        && !draft.sets("store.objects")
        && !draft.job.settings.values().any(|value| value.contains("'cassandra'"))
}

fn skips_checkpoints(draft: &Draft<'_>) -> bool {
    draft.is_tiny() && waits_cheaply(draft) && !draft.sets("recovery")
}

/// Removes the keys that would prevent a run from skipping quiet time. After hours of clock drift,
/// the arrival of one record spans minutes. A buggify point can fire at each record, and each
/// restart is followed by a minute without skips. Knobs and an adaptive interval can leave no
/// moment without a request or a checkpoint.
pub(super) fn allow_skips(draft: &mut Draft<'_>) {
    if waits(draft) {
        draft.job.settings.remove("network.loss");
        draft.job.settings.remove("phases.skip-quiet");
        if !draft.has(("waits", "quiet")) {
            let keys = ["clock.drift", "network.between-zones", "buggify", "random-knobs"];
            draft.job.settings.retain(|key, _| {
                !keys.contains(&key.as_str()) && !key.starts_with("checkpoint.adaptive")
            });
        }
    }
}

/// Whether a job has drawn its own topics, and has little to do between their records.
pub(super) fn can_wait(draft: &Draft<'_>) -> bool {
    !draft.has(("job", "shipped"))
        && !draft.has(("thresholds", "uneven load"))
        && draft.job.settings.keys().any(|key| key.ends_with(RECORD_COUNT))
        && !["queries", "expected-rows"].iter().any(|key| draft.sets(key))
}

/// Whether the job has drawn any time scale other than "busy".
pub(super) fn waits(draft: &Draft<'_>) -> bool {
    WAITS[1..].iter().any(|scale| draft.has(("waits", scale.name)))
}

/// Text replacements that lengthen timers, so that they fire in the middle of a wait.
const LONGER_TIMERS: &[(&str, &str)] = &[
    ("by = 'idle'", "by = 'long-idle'"),
    ("'300 ms'", "'30 s'"),
    ("'700 ms'", "'20 s'"),
    ("pt, INTERVAL '0.", "pt, INTERVAL '2"),
    ("x.pt + INTERVAL '0.", "x.pt + INTERVAL '2"),
];

/// Gives each topic one of `counts` records over one of the durations in `seconds`, and lengthens
/// the timers of the job to match.
fn spread_records(draft: &mut Draft<'_>, counts: &[u64], seconds: &[u64]) {
    let (keys, seconds) = (Vec::from_iter(draft.job.settings.keys().cloned()), draft.pick(seconds));
    for topic in keys.iter().filter_map(|key| key.strip_suffix(RECORD_COUNT)) {
        let count = draft.pick(counts);
        records::set_size(draft, topic, *count, *seconds);
    }
    draft.set("checkpoint.interval", "'1s'");
    // Limits the real time that a job takes if it never skips.
    draft.set("limits.events", 3_000_000);
    for key in ["topology.settings.components", &format!("scripts.{GENERATED_SCRIPT}")] {
        let Some(text) = draft.job.settings.get_mut(key) else { continue };
        for (short, long) in LONGER_TIMERS {
            *text = text.replace(short, long);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::jobs::series::Series;
    use crate::jobs::{GeneratedJob, Recipe};

    #[test]
    #[ignore = "slow: many seeds"]
    fn each_longer_timer_occurs() {
        let mut missing = super::LONGER_TIMERS.to_vec();
        for seed in 0..2_000 {
            let job =
                GeneratedJob::try_draw(&Recipe::fresh(seed), &[(Series::Waits, 1)], &|_| true, &[]);
            let text = job.unwrap().text();
            missing.retain(|(_, long)| !text.contains(long));
            if missing.is_empty() {
                return;
            }
        }
        panic!("{missing:?}");
    }
}
