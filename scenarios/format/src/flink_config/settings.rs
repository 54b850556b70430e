//! Translation between the options of Flink and the keys of a scenario.

use stormglass_sim::settings::{SettingsValue, TreeNode};
use stormglass_sim::time::Span;
use stormglass_sim::units::Text;

use super::{FlinkBackend, FlinkCheckpoints, FlinkConfig};
use crate::problem::Diagnostic;
use crate::scenario::{Alignment, Scenario, StateBackend};

/// A key of a scenario with the value that an option of Flink implies.
#[derive(Clone, Debug)]
pub struct TranslatedOption {
    /// Current name of the option. If it is not set, the value is its default.
    pub option: String,
    pub key: &'static str,
    pub value: TreeNode,
}

fn translated(option: &str, key: &'static str, value: impl SettingsValue) -> TranslatedOption {
    TranslatedOption { option: option.into(), key, value: value.write() }
}

impl FlinkCheckpoints {
    /// Returns the keys of the table `checkpoint`.
    pub fn translate(&self) -> Vec<TranslatedOption> {
        let mode = if self.is_exactly_once { "exactly-once" } else { "at-least-once" };
        let mut all = Vec::from_iter(
            self.interval.map(|interval| translated("interval", "checkpoint.interval", interval)),
        );
        all.extend([
            translated("timeout", "checkpoint.timeout", self.timeout),
            translated("min-pause", "checkpoint.min-pause", self.min_pause),
            translated(
                "max-concurrent-checkpoints",
                "checkpoint.max-concurrent",
                self.max_concurrent.min(u16::MAX.into()),
            ),
            translated(
                "tolerable-failed-checkpoints",
                "checkpoint.tolerated-failures",
                self.tolerable_failures,
            ),
            translated("mode", "checkpoint.mode", mode.to_string()),
            translated(
                "unaligned.enabled",
                "checkpoint.alignment",
                if self.is_unaligned { Alignment::Unaligned } else { Alignment::Aligned },
            ),
        ]);
        all.extend(self.is_unaligned.then(|| {
            translated(
                "aligned-checkpoint-timeout",
                "checkpoint.aligned-timeout",
                self.aligned_timeout,
            )
        }));
        all.extend(
            (!self.is_exactly_once).then(|| translated("mode", "guarantee", mode.to_string())),
        );
        all.iter_mut().for_each(|setting| setting.option.insert_str(0, "execution.checkpointing."));
        all
    }
}

impl FlinkConfig {
    /// Returns the keys for failure detection, restarts and state. Those of checkpoints come from
    /// [`FlinkCheckpoints::translate`].
    ///
    /// # Errors
    /// If Flink refuses one of the values.
    pub fn translate(&self, backend: FlinkBackend) -> Result<Vec<TranslatedOption>, Diagnostic> {
        let span = |option, key, default| {
            self.duration(option, 0)
                .map(|set| translated(option, key, set.unwrap_or(default).max(Span::millis(1))))
        };
        let flag = |option, key| self.flag(option).map(|set| translated(option, key, set));
        let (calls, failover, scheduler) = (
            "heartbeat.rpc-failure-threshold",
            "jobmanager.execution.failover-strategy",
            "jobmanager.scheduler",
        );
        let (retained, incremental) =
            ("execution.checkpointing.num-retained", "execution.checkpointing.incremental");
        let is_adaptive = self
            .choice(scheduler, &["Default", "Ng", "Adaptive", "AdaptiveBatch"])?
            == Some("Adaptive");
        let strategy = self.choice(failover, &["full", "region"])?.unwrap_or("region");
        // With -1, only the timeout counts.
        let failed_calls = self
            .read(calls, "a whole number", |text| text.parse::<i32>().ok())?
            .map_or(2, |count| {
                u16::try_from(count).ok().filter(|count| *count > 0).unwrap_or(u16::MAX)
            });
        let state = match backend {
            FlinkBackend::HashMap => StateBackend::File,
            FlinkBackend::RocksDb => StateBackend::Embedded,
            FlinkBackend::ForSt => StateBackend::Remote,
        };
        Ok(vec![
            translated("restart-strategy.type", "restart-strategy", self.restart_strategy(true)?),
            span("heartbeat.interval", "cluster.heartbeat-interval", Span::secs(10))?,
            span("heartbeat.timeout", "cluster.heartbeat-timeout", Span::secs(50))?,
            translated(calls, "cluster.heartbeat-failures", failed_calls),
            match is_adaptive {
                true => translated(scheduler, "cluster.failover", "full".to_string()),
                false => translated(failover, "cluster.failover", strategy.to_string()),
            },
            span("execution.buffer-timeout.interval", "flow.flush", Span::millis(100))?,
            translated(
                retained,
                "checkpoint.retained",
                self.count(retained, 0)?.unwrap_or(1).clamp(1, u16::MAX.into()),
            ),
            translated("state.backend.type", "state.backend", state),
            translated(
                incremental,
                "state.incremental",
                backend == FlinkBackend::RocksDb && self.flag(incremental)?,
            ),
            flag("execution.state-recovery.from-local", "state.local-recovery")?,
            flag(
                "execution.checkpointing.unaligned.interruptible-timers.enabled",
                "checkpoint.interruptible-timers",
            )?,
        ])
    }

    /// Returns the size of a network buffer in bytes.
    ///
    /// # Errors
    /// If it is not a size. Units are powers of 1024.
    pub fn segment_bytes(&self) -> Result<u64, Diagnostic> {
        let bytes = self.read(
            "taskmanager.memory.segment-size",
            "a whole number and a unit, such as 32kb",
            |text| {
                let unit = text.trim_start_matches(|letter: char| letter.is_ascii_digit());
                let units =
                    [["", "b", "bytes"], ["k", "kb", "kibibytes"], ["m", "mb", "mebibytes"]];
                let power =
                    units.iter().position(|names| names.contains(&&*unit.trim().to_lowercase()))?;
                text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(1 << (10 * power))
            },
        );
        Ok(bytes?.unwrap_or(32 << 10))
    }
}

/// Returns the options of Flink for the settings on which `advise` decides, with values as
/// `config.yaml` needs them.
pub fn flink_options(scenario: &Scenario) -> Vec<(String, String)> {
    let Scenario { checkpoint, cluster, state, barriers, .. } = scenario;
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
        ("execution.checkpointing.interval", span(checkpoint.interval)),
        ("execution.checkpointing.timeout", span(checkpoint.timeout)),
        ("execution.checkpointing.min-pause", span(checkpoint.min_pause)),
        (
            "execution.checkpointing.max-concurrent-checkpoints",
            checkpoint.max_concurrent.to_string(),
        ),
        ("state.backend.type", backend.into()),
        ("execution.checkpointing.incremental", state.incremental.to_string()),
        (
            "execution.checkpointing.unaligned.enabled",
            (barriers.alignment == Alignment::Unaligned).to_string(),
        ),
        ("execution.state-recovery.from-local", (is_local && state.local_recovery).to_string()),
        ("heartbeat.interval", span(cluster.heartbeat_interval)),
        ("heartbeat.timeout", span(cluster.heartbeat_timeout)),
    ];
    let mut options = Vec::from(options.map(|(option, value)| (option.to_string(), value)));
    let strategy = scenario.restart_strategy.map(|strategy| strategy.write());
    for named in strategy.iter().flat_map(TreeNode::entries) {
        options.push(("restart-strategy.type".into(), named.key.clone()));
        options.extend(named.value.entries().iter().map(|parameter| {
            let duration = parameter.value.as_text().and_then(|text| Span::parse(text).ok());
            (
                format!("restart-strategy.{}.{}", named.key, parameter.key),
                duration.map_or(parameter.value.to_string(), span),
            )
        }));
    }
    options
}
