//! Converts the settings of a scenario to Flink options, for `advise`.

use stormglass_flink_rules::options::table;
use stormglass_format::scenario::{Alignment, Scenario, StateBackend};
use stormglass_sim::settings::{SettingsValue, TreeEntry, TreeNode};
use stormglass_sim::time::Span;
use stormglass_sim::units::Text;

/// Returns the options of Flink for the settings on which `advise` decides, with values as
/// `config.yaml` needs them.
pub fn advised_options(scenario: &Scenario) -> Vec<(String, String)> {
    let Scenario { checkpoint, cluster, state, .. } = scenario;
    // Formats a duration in the largest unit that represents its milliseconds exactly.
    let span = |span: Span| match span.as_millis() {
        millis if millis % 60_000 == 0 && millis > 0 => format!("{} min", millis / 60_000),
        millis if millis % 1_000 == 0 => format!("{} s", millis / 1_000),
        millis => format!("{millis} ms"),
    };
    let is_local = matches!(state.backend, StateBackend::Log | StateBackend::Embedded);
    let backend = match state.backend {
        StateBackend::Remote => "forst",
        _ if is_local || state.incremental => "rocksdb",
        _ => "hashmap",
    };
    let options = [
        (table::CHECKPOINT_INTERVAL, span(checkpoint.interval)),
        (table::CHECKPOINT_TIMEOUT, span(checkpoint.timeout)),
        (table::MIN_PAUSE, span(checkpoint.min_pause)),
        (table::MAX_CONCURRENT, checkpoint.max_concurrent.to_string()),
        (table::STATE_BACKEND, backend.into()),
        (table::INCREMENTAL, state.incremental.to_string()),
        (table::UNALIGNED, (checkpoint.alignment == Alignment::Unaligned).to_string()),
        (table::LOCAL_RECOVERY, (is_local && state.local_recovery).to_string()),
        (table::HEARTBEAT_INTERVAL, span(cluster.heartbeat_interval)),
        (table::HEARTBEAT_TIMEOUT, span(cluster.heartbeat_timeout)),
    ];
    let mut options = Vec::from(options.map(|(option, value)| (option.to_string(), value)));
    let strategy = scenario.restart_strategy.map(|strategy| strategy.write());
    for named in strategy.iter().flat_map(TreeNode::entries) {
        options.push((table::RESTART_STRATEGY.into(), named.key.clone()));
        for TreeEntry { key, value, .. } in named.value.entries() {
            let duration = value.as_text().and_then(|text| Span::parse(text).ok());
            let value = duration.map_or(value.to_string(), span);
            options.push((format!("restart-strategy.{}.{key}", named.key), value));
        }
    }
    options
}
