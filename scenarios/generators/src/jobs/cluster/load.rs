//! Load patterns for jobs that recover many times in a row.
//!
//! Each entry of an `options!` table is one alternative: its name, its weight, optionally the edge
//! case that it should reach and a condition, and then the scenario settings that it applies.
//! `<<a|b>>` is a random choice between texts. A `Draft` is the job being generated.

use crate::jobs::draft::{ClusterOption, Draft, components, options};
use crate::jobs::records::{self, RECORD_COUNT};

pub(super) const LOAD: &[ClusterOption] = options! {
    "light", 6: [] => |draft| set_duration(draft, 30),
    "completions fail", 0: [
        "fault += { on = { event = 'checkpoint-acked', left = 1, since = 'fault-phase' }, times = \
         6, crash.who = 'worker' }",
    ] => |draft| set_duration(draft, 20),
    "congested", 1 if has_no_message_timeout: [
        "flow.batch = <<1|2>>", "flow.credits = <<2|3>>", "network.latency = '1ms..9ms'",
    ] => congest,
    "elections", 0: [
        "cluster.coordinators = <<3|3|5>>",
        "cluster.clients = <<1|2|3>>",
        "raft.snapshot-after = <<1|2|4|12>>",
        "raft.chunk = '<<200B|64KiB>>'",
        "fault += { at = '5%', every = '400ms..1500ms', times = 12, <<isolate = { for|isolate = \
         { ways = 'out', for|crash-machine = { down>> = '100ms..800ms', who = 'leader' } }",
        "fault += { at = '5%', every = '400ms..1500ms', times = 12, <<isolate = { for|stall-disk \
         = { for|crash-machine = { down>> = '100ms..800ms', who = 'follower' } }",
        "fault += { on = { event = 'raft-<<compacted|snapshot-installed|truncated|vote-granted>>', \
         since = 'fault-phase' }, times = 4, crash-machine = { who = 'it', down = '1ms..50ms' } }",
    ] => |draft| set_duration(draft, 12),
};

fn has_no_message_timeout(draft: &Draft<'_>) -> bool {
    !draft.sets("acking")
}

/// Slows down every component that has inputs, to cause back-pressure.
fn congest(draft: &mut Draft<'_>) {
    set_duration(draft, 15);
    for name in components(draft, |component| !component.inputs.is_empty()) {
        draft.set_all(&[&format!("topology.cpu.{name} = '<<1|3|10>>ms'")]);
    }
}

/// Spreads a small input over `seconds`, allows faults during nearly all of it, and makes restarts
/// fast.
fn set_duration(draft: &mut Draft<'_>, seconds: u64) {
    draft.set_all(&["phases.faults = '5%..100%'", "cluster.restart-delay = '<<10ms|200ms>>'"]);
    let keys = Vec::from_iter(draft.job.settings.keys().cloned());
    let topics = Vec::from_iter(keys.iter().filter_map(|key| key.strip_suffix(RECORD_COUNT)));
    for topic in &topics {
        records::set_size(draft, topic, 60 + 100 / topics.len() as u64, seconds);
    }
    if draft.sets("input.words") {
        draft.set_all(&["input.rate = '20/s'", &format!("input.words.count = {}", 20 * seconds)]);
    }
}
