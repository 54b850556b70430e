//! Parses option values as Flink does.

use stormglass_sim::time::Span;
use stormglass_sql_functions::datetime::zone::Zone;
use stormglass_sql_plan::{FlinkVersion, flink_duration, flink_size, parse_duration};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueType {
    Flag,
    /// Flink rejects a number below `min`. A run caps a number at `cut_to`.
    Whole {
        min: i32,
        cut_to: u32,
    },
    Real,
    /// Flink cuts off fractions of milliseconds.
    Duration {
        min_millis: u64,
    },
    /// Bytes, in units that are powers of 1024.
    Size,
    /// One of these names, in any case.
    Choice(&'static [&'static str]),
    TimeZone,
    RestartStrategy,
    /// The name of a backend, or the class of its factory.
    StateBackend,
    /// The name of a service for high availability, or the class of its factory.
    HighAvailability,
}

#[derive(Clone, Debug, PartialEq)]
pub enum OptionValue {
    /// No value, or one that switches the option off.
    Unset,
    Flag(bool),
    Whole(i64),
    Real(f64),
    Duration(Span),
    /// A time zone, or a choice as a scenario spells it: `at-least-once`, `embedded`.
    Name(String),
}

impl OptionValue {
    pub fn is_true(&self) -> bool {
        *self == OptionValue::Flag(true)
    }

    pub fn is(&self, name: &str) -> bool {
        self.name() == Some(name)
    }

    pub fn name(&self) -> Option<&str> {
        if let OptionValue::Name(name) = self { Some(name) } else { None }
    }

    pub fn positive_span(&self) -> Option<Span> {
        if let OptionValue::Duration(span @ Span(1..)) = self { Some(*span) } else { None }
    }

    pub fn positive_number(&self) -> Option<u64> {
        if let OptionValue::Whole(number @ 1..) = self { Some(*number as u64) } else { None }
    }

    /// Returns the state backend whose name is a part of `text`, such as the name of a Java class.
    pub fn backend_in(text: &str) -> Option<OptionValue> {
        let backends = [
            ("rocksdb", "embedded"),
            ("forst", "remote"),
            ("hashmap", "file"),
            ("filesystem", "file"),
            ("jobmanager", "memory"),
        ];
        let (_, backend) = backends.iter().find(|(name, _)| text.to_lowercase().contains(name))?;
        Some(OptionValue::Name(backend.to_string()))
    }
}

impl ValueType {
    /// Reads a value as a release of Flink does.
    ///
    /// # Errors
    /// The remedy, if the release refuses the value.
    pub fn read(self, text: &str, version: FlinkVersion) -> Result<OptionValue, String> {
        let lower = text.to_lowercase();
        let value = match self {
            ValueType::Flag => lower.parse().ok().map(OptionValue::Flag),
            ValueType::Whole { min, .. } => {
                let number = text.parse::<i32>().ok().filter(|number| *number >= min);
                number.map(|number| OptionValue::Whole(number.into()))
            }
            ValueType::Real => {
                text.parse::<f64>().ok().filter(|number| number.is_finite()).map(OptionValue::Real)
            }
            ValueType::Duration { min_millis } => flink_duration(text, version)
                .map(|span| span.as_millis() as u64)
                .filter(|millis| *millis >= min_millis)
                .map(|millis| OptionValue::Duration(Span::millis(millis))),
            ValueType::Size => flink_size(&lower).map(OptionValue::Whole),
            ValueType::Choice(names) => {
                let is_known = names.iter().any(|name| name.eq_ignore_ascii_case(text));
                is_known.then(|| OptionValue::Name(lower.replace('_', "-")))
            }
            ValueType::TimeZone if text == "default" => Some(OptionValue::Unset),
            ValueType::TimeZone => Zone::find(text).map(|_| OptionValue::Name(text.into())),
            ValueType::RestartStrategy => {
                restart_strategy(&lower).map(|name| OptionValue::Name(name.into()))
            }
            ValueType::HighAvailability => {
                let name = ["none", "zookeeper", "kubernetes"]
                    .into_iter()
                    .find(|name| lower.contains(name));
                name.or(lower.ends_with("factory").then_some("custom"))
                    .map(|name| OptionValue::Name(name.into()))
            }
            ValueType::StateBackend => {
                let backends: &[_] = match version {
                    FlinkVersion::V1_20 => &["hashmap", "rocksdb", "filesystem", "jobmanager"],
                    _ => &["hashmap", "rocksdb", "forst"],
                };
                let is_known = backends.contains(&lower.as_str()) || lower.ends_with("factory");
                OptionValue::backend_in(text).filter(|_| is_known)
            }
        };
        value.ok_or_else(|| format!("write {}", self.expected()))
    }

    /// Reads a value of a script. Public scripts also spell values in ways that Flink refuses, name
    /// the backends of vendors, and switch options off with 0 or -1.
    pub(super) fn read_leniently(self, text: &str) -> Result<OptionValue, String> {
        self.read(text, FlinkVersion::Any).or_else(|remedy| match self {
            ValueType::Choice(_) => self.read(&text.replace('-', "_"), FlinkVersion::Any),
            ValueType::Whole { .. } => match text.parse() {
                Ok(number @ 1..) => Ok(OptionValue::Whole(number)),
                Ok(0 | -1) => Ok(OptionValue::Unset),
                Ok(_) => Err(remedy),
                Err(_) => Err("write a whole number".into()),
            },
            ValueType::Duration { .. } if text == "-1" => Ok(OptionValue::Unset),
            ValueType::Duration { .. } => match parse_duration(text) {
                Some(Span::ZERO) => Ok(OptionValue::Unset),
                Some(span) => Ok(OptionValue::Duration(span)),
                None => Err("write a duration such as '30 s'".into()),
            },
            ValueType::StateBackend if is_other_backend(&text.to_lowercase()) => {
                Ok(OptionValue::backend_in(text).unwrap_or(OptionValue::Unset))
            }
            _ => Err(remedy),
        })
    }

    /// Returns the value that a run uses, capped at the limit of the simulation.
    pub(super) fn cut(self, value: &OptionValue) -> OptionValue {
        match (self, value) {
            (ValueType::Whole { cut_to, .. }, OptionValue::Whole(number)) => {
                OptionValue::Whole((*number).min(cut_to.into()))
            }
            _ => value.clone(),
        }
    }

    /// Describes the valid values.
    pub fn expected(self) -> String {
        match self {
            ValueType::Flag => "true or false".into(),
            ValueType::Whole { min: i32::MIN, .. } => "a whole number".into(),
            ValueType::Whole { min, .. } => format!("a whole number from {min} to {}", i32::MAX),
            ValueType::Real => "a number".into(),
            ValueType::Duration { min_millis } => format!(
                "a whole number and one unit, such as `1500 ms`, and at least {min_millis} ms"
            ),
            ValueType::Size => "a whole number and a unit, such as 32kb".into(),
            ValueType::Choice(names) => format!("one of {}", names.join(", ")),
            ValueType::TimeZone => "a zone such as 'Europe/Berlin', 'UTC' or 'GMT+08:00'".into(),
            ValueType::RestartStrategy => {
                "none, fixed-delay, failure-rate or exponential-delay".into()
            }
            ValueType::HighAvailability => "NONE, ZOOKEEPER or KUBERNETES".into(),
            ValueType::StateBackend => "hashmap, rocksdb or forst".into(),
        }
    }
}

/// Whether this is a Java class, or a backend of Flink 1 or of a vendor.
fn is_other_backend(name: &str) -> bool {
    name.contains('.')
        || name.ends_with("backend")
        || ["filesystem", "jobmanager", "gemini"].contains(&name)
}

fn restart_strategy(text: &str) -> Option<&'static str> {
    Some(match &*text.replace('-', "") {
        "none" | "off" | "disable" => "none",
        "fixeddelay" => "fixed-delay",
        "failurerate" => "failure-rate",
        "exponentialdelay" => "exponential-delay",
        _ => return None,
    })
}
