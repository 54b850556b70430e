//! Translates Flink options to the equivalent scenario keys.

use stormglass_sim::settings::{SettingsTree, TreeEntry, TreeNode};
use stormglass_sim::time::Span;
use stormglass_sql_plan::FlinkVersion;

use super::table::{self, Effect, FlinkOption};
use super::values::OptionValue::{self, Duration, Flag, Name, Unset, Whole};
use super::{FlinkOptions, GivenOption};

/// A key of a scenario with the value that an option implies.
#[derive(Clone, Debug)]
pub struct ScenarioKey {
    pub option: &'static FlinkOption,
    pub key: &'static str,
    pub value: TreeNode,
}

impl FlinkOptions {
    /// Returns the keys in the order of the table. A later one overrides an earlier one.
    pub fn scenario_keys(&self) -> Vec<ScenarioKey> {
        let mut keys = Vec::new();
        for option in table::OPTIONS {
            let (Effect::Scenario(key) | Effect::Barriers(key)) = option.effect else { continue };
            let value = match option.key {
                // The threshold for failed heartbeats needs a restart strategy, so setting it also
                // sets the default strategy.
                table::RESTART_STRATEGY => [table::RESTART_STRATEGY, table::HEARTBEAT_FAILURES]
                    .iter()
                    .any(|key| self.get(key).is_some())
                    .then(|| self.restart_strategy(true)),
                _ => to_tree(self.scenario_value(option)),
            };
            keys.extend(value.map(|value| ScenarioKey { option, key, value }));
            if option.key == table::CHECKPOINT_MODE && self.is_at_least_once() {
                keys.push(ScenarioKey { option, key: "guarantee", value: "at-least-once".into() });
            }
            // The profile of a whole cluster has the timer `flink` already.
            let timer = self.checkpoint_timer();
            if option.key == table::SCHEDULER && self.has_defaults && timer != "flink" {
                keys.push(ScenarioKey { option, key: "checkpoint.timer", value: timer.into() });
            }
        }
        keys
    }

    /// Returns the `checkpoint.timer` of the release and its scheduler.
    pub fn checkpoint_timer(&self) -> &'static str {
        match self.version {
            FlinkVersion::V1_20 => "flink-random",
            _ if self.is_adaptive() => "flink-adaptive",
            _ => "flink",
        }
    }

    /// Returns the option to blame for an invalid key of a scenario: the one that sets the key, or
    /// else one that does not fit the key's default.
    pub fn source_of(&self, key: &str) -> Option<&GivenOption> {
        let sets_key = |option: &FlinkOption| match option.effect {
            Effect::Scenario(candidate) | Effect::Barriers(candidate) => candidate == key,
            _ => option.key == key,
        };
        let candidate = self.effective().filter(|given| sets_key(given.option)).last();
        candidate.or_else(|| match table::OPTIONS.iter().find(|option| sets_key(option))?.key {
            table::HEARTBEAT_TIMEOUT => self.get(table::HEARTBEAT_INTERVAL),
            table::MAX_BACKOFF => self.get(table::INITIAL_BACKOFF),
            _ => None,
        })
    }

    /// Returns the value for an option's scenario key, adjusted for the other options. `Unset`
    /// leaves the key alone.
    fn scenario_value(&self, option: &'static FlinkOption) -> OptionValue {
        let has_heartbeats = [table::HEARTBEAT_INTERVAL, table::HEARTBEAT_TIMEOUT]
            .iter()
            .any(|key| self.get(key).is_some());
        match (option.key, option.values.cut(self.value(option.key))) {
            // If only one of the two is set, use Flink's default for the other, because the
            // scenario's default might not fit it.
            (table::HEARTBEAT_INTERVAL | table::HEARTBEAT_TIMEOUT, Unset) if has_heartbeats => {
                GivenOption::default_of(option).map_or(Unset, |default| default.value)
            }
            // The adaptive scheduler always restarts the whole job.
            (table::SCHEDULER, _) if self.is_adaptive() => Name("full".into()),
            (table::SCHEDULER, _) => Unset,
            (table::SCHEDULER_MODE, value) if self.is_adaptive() => Flag(value.is("reactive")),
            (table::SESSION_TIMEOUT | table::LEASE_DURATION, _) if self.is_void(option) => Unset,
            (key, _) if key.starts_with("jobmanager.adaptive-") && !self.is_adaptive() => Unset,
            // Flink 1.20 grows as soon as it has cooled down.
            (table::SCALE_UP_WAIT, _) if self.version == FlinkVersion::V1_20 => {
                Duration(Span::ZERO)
            }
            (table::LEASE_DURATION, Unset) => Duration(Span::secs(15)),
            (_, Unset) => Unset,
            (table::HIGH_AVAILABILITY, value) => Flag(!value.is("none")),
            (table::CHECKPOINT_INTERVAL, _) => self.checkpoint_interval().map_or(Unset, Duration),
            (table::MAX_CONCURRENT, _) if self.is_unaligned() => Whole(1),
            (table::UNALIGNED, _) if self.is_unaligned() => Name("unaligned".into()),
            (table::UNALIGNED, _) => Name("aligned".into()),
            (table::ALIGNED_TIMEOUT, _) if !self.is_unaligned() => Unset,
            (table::SEGMENT_SIZE, Whole(bytes)) => Name(format!("{bytes}B")),
            (table::RETAINED, Whole(0)) => Whole(1),
            // With -1, only the timeout counts.
            (table::HEARTBEAT_FAILURES, Whole(..=0)) => Whole(u16::MAX.into()),
            (
                table::HEARTBEAT_INTERVAL | table::HEARTBEAT_TIMEOUT | table::BUFFER_TIMEOUT,
                Duration(span),
            ) => Duration(span.max(Span::millis(1))),
            // A remote backend needs no key to be incremental.
            (table::INCREMENTAL, _) if !self.value(table::STATE_BACKEND).is("embedded") => {
                Flag(false)
            }
            (_, value) => value,
        }
    }

    /// Returns the time between checkpoints, if they are on. Flink 2 raises it to at least the
    /// minimum pause.
    pub fn checkpoint_interval(&self) -> Option<Span> {
        let pause = self.min_pause().filter(|_| self.version != FlinkVersion::V1_20);
        Some(self.value(table::CHECKPOINT_INTERVAL).positive_span()?.max(pause.unwrap_or_default()))
    }

    /// Whether a stream takes no checkpoints: its interval is 0, or its known cluster sets none.
    pub fn are_checkpoints_off(&self) -> bool {
        (self.has_defaults || self.get(table::CHECKPOINT_INTERVAL).is_some())
            && self.checkpoint_interval().is_none()
            && !self.value(table::RUNTIME_MODE).is("batch")
    }

    pub fn min_pause(&self) -> Option<Span> {
        self.value(table::MIN_PAUSE).positive_span()
    }

    /// Returns the restart strategy. Its parameters count only if its type is named.
    pub fn restart_strategy(&self, has_checkpoints: bool) -> TreeNode {
        let default = if has_checkpoints { "exponential-delay" } else { "none" };
        let name = self.value(table::RESTART_STRATEGY).name().unwrap_or(default);
        let parameters = self.effective().filter_map(|GivenOption { option, value, .. }| {
            let Effect::RestartParameter(_) = option.effect else { return None };
            Some(TreeEntry::new(option.key.rsplit('.').next()?, to_tree(option.values.cut(value))?))
        });
        TreeNode::table(vec![TreeEntry::new(name, TreeNode::table(parameters.collect()))])
    }
}

fn to_tree(value: OptionValue) -> Option<TreeNode> {
    Some(match value {
        Unset => return None,
        Flag(flag) => flag.into(),
        Whole(number) => SettingsTree::Whole(number.into()).into(),
        OptionValue::Real(number) => SettingsTree::Real(number).into(),
        Duration(span) => span.into(),
        Name(name) => name.into(),
    })
}
