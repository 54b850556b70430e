//! A configuration of Flink, read as Flink reads it, and the keys of a scenario that it stands for.
//!
//! The rules are those of Flink 2.3.0 and 1.20.3, recorded in `tests/golden/flink-config`. `files`
//! loads keys and values, this file reads typed options, and `settings` translates them.

use std::cell::RefCell;
use std::collections::BTreeSet;

use stormglass_protocol::cluster::control::RestartStrategy;
use stormglass_sim::time::Span;
use stormglass_sql::{FlinkVersion, flink_duration};

use crate::problem::Diagnostic;
use crate::yaml::error_at;

mod files;
mod settings;

pub use settings::{TranslatedOption, flink_options};

/// The file of Flink 1, which is read line by line.
const OLD_FILE: &str = "flink-conf.yaml";
/// Prefixes of keys that plugins read, or that end with a name of the user's choice.
const OPEN_PREFIXES: &str = "\
    containerized. env. external-resource. flink.hadoop. flink.yarn. fs. gs. \
    high-availability. job.autoscaler. kubernetes. metrics. pipeline.global-job-parameters. \
    presto. python. s3. s3a. security. sql-client. sql-gateway. state.backend.forst.metrics. \
    state.backend.rocksdb.metrics. table.catalog-store. table.exec.emit. traces. yarn.";

/// Keys and values of a configuration.
#[derive(Clone, Debug)]
pub struct FlinkConfig {
    source: String,
    version: FlinkVersion,
    entries: files::Entries,
    /// Lines of an old file that are not `key: value`.
    pub skipped_lines: Vec<usize>,
    /// The keys whose values have been read.
    used: RefCell<BTreeSet<String>>,
}

/// The checkpoints of a job, as its job graph has them.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct FlinkCheckpoints {
    /// `None` if checkpoints are off.
    pub interval: Option<Span>,
    pub timeout: Span,
    pub min_pause: Span,
    pub max_concurrent: u32,
    pub is_exactly_once: bool,
    pub is_unaligned: bool,
    pub aligned_timeout: Span,
    pub tolerable_failures: u32,
}

/// A state backend of Flink.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlinkBackend {
    HashMap,
    RocksDb,
    ForSt,
}

/// The reason why a key has no effect on a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnusedKey {
    /// Flink has no such option.
    Unknown,
    /// Only the other release of Flink has it.
    OtherRelease,
    /// Flink prefers this name of the option, which is set, too.
    Replaced(&'static str),
    /// Flink reads it only if `restart-strategy.type` names its strategy.
    OtherStrategy,
    NotSimulated,
}

/// Returns the names of each option of a release, in the order in which Flink tries them.
fn options(version: FlinkVersion) -> impl Iterator<Item = std::str::Split<'static, char>> + Clone {
    let own = if version == FlinkVersion::V1_20 { "1 " } else { "2 " };
    let lines = include_str!("flink_config/options.txt").lines();
    lines.filter_map(move |line| {
        Some(line.strip_prefix("* ").or(line.strip_prefix(own))?.split(' '))
    })
}

impl FlinkConfig {
    /// Returns the files that a release looks for in its folder, in order.
    pub const fn file_names(version: FlinkVersion) -> &'static [&'static str] {
        match version {
            FlinkVersion::V1_20 => &[OLD_FILE, "config.yaml"],
            FlinkVersion::V2_3 => &["config.yaml"],
            FlinkVersion::Any => &["config.yaml", OLD_FILE],
        }
    }

    /// Loads the file with the path `source`. Without a release, `flink-conf.yaml` is read as 1.20
    /// reads it, and any other file as 2.3 does.
    ///
    /// # Errors
    /// If Flink would not start with this file.
    pub fn parse(text: &str, source: &str, version: FlinkVersion) -> Result<Self, Diagnostic> {
        let ((entries, skipped_lines), version) = match (source.ends_with(OLD_FILE), version) {
            (true, FlinkVersion::V2_3) => {
                return Err(Diagnostic::new(source, "Flink 2 reads only config.yaml")
                    .help("choose the release 1.20"));
            }
            (true, _) => (files::read_lines(text), FlinkVersion::V1_20),
            (false, _) => ((files::read_yaml(text, source)?, Vec::new()), version),
        };
        Ok(FlinkConfig {
            source: source.into(),
            version,
            entries,
            skipped_lines,
            used: RefCell::default(),
        })
    }

    /// Creates the configuration that a running cluster reports.
    pub fn from_pairs(
        pairs: impl IntoIterator<Item = (String, String)>,
        source: &str,
        version: FlinkVersion,
    ) -> Self {
        let entries = pairs.into_iter().map(|(key, value)| (key, (value, 0))).collect();
        FlinkConfig {
            source: source.into(),
            version,
            entries,
            skipped_lines: Vec::new(),
            used: RefCell::default(),
        }
    }

    /// Returns all keys and values as they are loaded. These can be secrets.
    pub fn loaded(&self) -> impl Iterator<Item = (&str, &str)> {
        self.entries.iter().map(|(key, (value, _))| (key.as_str(), value.as_str()))
    }

    /// Returns the name under which an option is set: its own, or else an old one.
    pub fn written_key(&self, option: &str) -> Option<&'static str> {
        let mut names = options(self.version).find(|names| names.clone().next() == Some(option))?;
        names.find(|name| self.entries.contains_key(*name))
    }

    /// Returns the keys that have not been read, each with the reason.
    pub fn unused_keys(&self) -> Vec<(&str, UnusedKey)> {
        let reason = |key: &str| {
            let option_in = |version| {
                options(version).find(|names| names.clone().any(|name| name == key))?.next()
            };
            match option_in(self.version).and_then(|option| self.written_key(option)) {
                Some(preferred) if preferred != key => UnusedKey::Replaced(preferred),
                Some(_) if key.starts_with("restart-strategy.") && key.matches('.').count() > 1 => {
                    UnusedKey::OtherStrategy
                }
                Some(_) => UnusedKey::NotSimulated,
                None if option_in(FlinkVersion::V1_20)
                    .or(option_in(FlinkVersion::V2_3))
                    .is_some() =>
                {
                    UnusedKey::OtherRelease
                }
                None if OPEN_PREFIXES.split(' ').any(|prefix| key.starts_with(prefix)) => {
                    UnusedKey::NotSimulated
                }
                None => UnusedKey::Unknown,
            }
        };
        let keys = self.entries.keys().filter(|key| !self.used.borrow().contains(*key));
        keys.map(|key| (key.as_str(), reason(key))).collect()
    }

    /// Reads an option, if it is set.
    ///
    /// # Errors
    /// If `parse` refuses the value. `expected` completes the remedy "write ...".
    pub fn read<T>(
        &self,
        option: &str,
        expected: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, Diagnostic> {
        let Some(key) = self.written_key(option) else { return Ok(None) };
        self.used.borrow_mut().insert(key.into());
        let (value, line) = &self.entries[key];
        parse(value).map(Some).ok_or_else(|| {
            let message = format!("Flink refuses `{key}: {value}`");
            let problem = if *line == 0 {
                Diagnostic::new(&self.source, message)
            } else {
                error_at(&self.source, *line, message)
            };
            problem.help(format!("write {expected}"))
        })
    }

    /// Reads an option with a fixed set of values, which may be in any case.
    ///
    /// # Errors
    /// If the value is none of them.
    pub fn choice(
        &self,
        option: &str,
        values: &[&'static str],
    ) -> Result<Option<&'static str>, Diagnostic> {
        self.read(option, &values.join(" or "), |text| {
            values.iter().copied().find(|value| value.eq_ignore_ascii_case(text))
        })
    }

    fn flag(&self, option: &str) -> Result<bool, Diagnostic> {
        Ok(self.choice(option, &["true", "false"])? == Some("true"))
    }

    fn count(&self, option: &str, min: u32) -> Result<Option<u32>, Diagnostic> {
        let range = min..=i32::MAX as u32;
        self.read(option, &format!("a whole number from {min} to {}", range.end()), |text| {
            text.parse().ok().filter(|number| range.contains(number))
        })
    }

    /// Reads a duration of at least `min` milliseconds. Flink cuts off fractions of these.
    fn duration(&self, option: &str, min: u64) -> Result<Option<Span>, Diagnostic> {
        let expected =
            format!("a whole number and one unit, such as `1500 ms`, and at least {min} ms");
        self.read(option, &expected, |text| {
            Some(flink_duration(text, self.version)?.as_millis() as u64)
                .filter(|millis| *millis >= min)
                .map(Span::millis)
        })
    }

    /// Returns the settings of checkpoints.
    ///
    /// # Errors
    /// If Flink would not build a job with them.
    pub fn checkpoints(&self) -> Result<FlinkCheckpoints, Diagnostic> {
        let key = |name: &str| format!("execution.checkpointing.{name}");
        let min_pause = self.duration(&key("min-pause"), 0)?.unwrap_or_default();
        let shortest = if self.version == FlinkVersion::V1_20 { Span::ZERO } else { min_pause };
        let is_exactly_once =
            self.choice(&key("mode"), &["EXACTLY_ONCE", "AT_LEAST_ONCE"])? != Some("AT_LEAST_ONCE");
        let is_unaligned = self.flag(&key("unaligned.enabled"))? && is_exactly_once;
        let (interval, concurrent) =
            (self.duration(&key("interval"), 10)?, key("max-concurrent-checkpoints"));
        if is_unaligned && interval.is_some() {
            self.read(&concurrent, "1 with unaligned checkpoints", |text| {
                (text == "1").then_some(())
            })?;
        }
        Ok(FlinkCheckpoints {
            interval: interval.map(|interval| interval.max(shortest)),
            timeout: self.duration(&key("timeout"), 10)?.unwrap_or(Span::mins(10)),
            min_pause,
            max_concurrent: self.count(&concurrent, 1)?.unwrap_or(1),
            is_exactly_once,
            is_unaligned,
            aligned_timeout: self
                .duration(&key("aligned-checkpoint-timeout"), 0)?
                .unwrap_or_default(),
            tolerable_failures: self.count(&key("tolerable-failed-checkpoints"), 0)?.unwrap_or(0),
        })
    }

    /// Returns the restart strategy. Its parameters count only if its type is named.
    ///
    /// # Errors
    /// If the type or a parameter is invalid.
    pub fn restart_strategy(&self, has_checkpoints: bool) -> Result<RestartStrategy, Diagnostic> {
        let expected = "none, fixed-delay, failure-rate or exponential-delay";
        let named =
            self.read("restart-strategy.type", expected, stormglass_sql::restart_strategy_name)?;
        let name = named.unwrap_or(if has_checkpoints { "exponential-delay" } else { "none" });
        let mut strategy =
            RestartStrategy::blank_of(name).expect("the names are those of scenarios");
        let key = |parameter: &str| format!("restart-strategy.{name}.{parameter}");
        let span = |parameter, to: &mut Span| {
            self.duration(&key(parameter), 0).map(|set| *to = set.unwrap_or(*to))
        };
        let count = |parameter, to: &mut u32| {
            self.count(&key(parameter), 0).map(|set| *to = set.unwrap_or(*to))
        };
        let real = |parameter, to: &mut f64| {
            self.read(&key(parameter), "a number", |text| text.parse().ok())
                .map(|set| *to = set.unwrap_or(*to))
        };
        match &mut strategy {
            _ if named.is_none() => {}
            RestartStrategy::NoRestart {} => {}
            RestartStrategy::FixedDelay { attempts, delay } => {
                count("attempts", attempts)?;
                span("delay", delay)?;
            }
            RestartStrategy::FailureRate {
                max_failures_per_interval,
                failure_rate_interval,
                delay,
            } => {
                count("max-failures-per-interval", max_failures_per_interval)?;
                span("failure-rate-interval", failure_rate_interval)?;
                span("delay", delay)?;
            }
            RestartStrategy::ExponentialDelay {
                initial_backoff,
                max_backoff,
                backoff_multiplier,
                jitter_factor,
                reset_backoff_threshold,
                attempts_before_reset_backoff,
            } => {
                span("initial-backoff", initial_backoff)?;
                span("max-backoff", max_backoff)?;
                real("backoff-multiplier", backoff_multiplier)?;
                real("jitter-factor", jitter_factor)?;
                span("reset-backoff-threshold", reset_backoff_threshold)?;
                *attempts_before_reset_backoff =
                    self.count(&key("attempts-before-reset-backoff"), 1)?;
            }
        }
        Ok(strategy)
    }

    /// Returns the state backend.
    ///
    /// # Errors
    /// If the release has none with this name or factory.
    pub fn state_backend(&self) -> Result<FlinkBackend, Diagnostic> {
        let backend = self.read("state.backend.type", "hashmap, rocksdb or forst", |text| {
            match &*text.to_lowercase() {
                "filesystem" | "jobmanager" if self.version == FlinkVersion::V1_20 => {
                    Some(FlinkBackend::HashMap)
                }
                "forst" if self.version == FlinkVersion::V1_20 => None,
                name if ["hashmap", "rocksdb", "forst"].contains(&name)
                    || name.ends_with("factory") =>
                {
                    FlinkBackend::of_class(name)
                }
                _ => None,
            }
        });
        Ok(backend?.unwrap_or(FlinkBackend::HashMap))
    }
}

impl FlinkBackend {
    /// Returns the backend whose name is a part of the name of a Java class.
    pub fn of_class(class: &str) -> Option<FlinkBackend> {
        let names = [
            ("hashmap", FlinkBackend::HashMap),
            ("rocksdb", FlinkBackend::RocksDb),
            ("forst", FlinkBackend::ForSt),
        ];
        names.iter().find(|(name, _)| class.to_lowercase().contains(name)).map(|entry| entry.1)
    }
}
