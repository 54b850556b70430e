//! Human-readable formatting of numbers, durations and observations.

use std::collections::BTreeSet;

use stormglass_engine::api::topology::{ComponentKind, Topology};
use stormglass_engine::api::value::Value;
use stormglass_engine::model::ids::{ComponentId, TaskId};
use stormglass_engine::observation::fact::Fact;
use stormglass_engine::observation::step::StepKind;
use stormglass_engine::observation::{Observation, OperationId};
use stormglass_engine::operators::changes::RowKind;
use stormglass_engine::raft::ReplicaId;
use stormglass_format::scenario::{MetricValue, Role};
use stormglass_scenarios::run::placement::ClusterLayout;
use stormglass_scenarios::trace::Trace;
use stormglass_scenarios::trace::difference::shown_values;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use crate::page::printable;

#[cfg(test)]
mod tests;

/// Formats a number with thousands separators: `20,000`.
pub fn count(n: u64) -> String {
    let digits = n.to_string();
    let mut out = String::with_capacity(digits.len() + digits.len() / 3);
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

/// Formats a count with its noun: `1 record`, `3 records`, `3 batches`.
pub fn plural(n: u64, singular: &str) -> String {
    let ending = match n {
        1 => "",
        _ if singular.ends_with("ch") => "es",
        _ => "s",
    };
    format!("{} {singular}{ending}", count(n))
}

/// Formats a share to a tenth of a percent: `96.2%`. `0%` and `100%` are exact, never the result of
/// rounding.
pub fn percent(part: u64, whole: u64) -> String {
    match part {
        0 => "0%".to_string(),
        part if part == whole => "100%".to_string(),
        part => {
            let whole = u128::from(whole.max(1));
            let tenths = (u128::from(part) * 1_000 + whole / 2) / whole;
            let tenths = tenths.clamp(1, 999);
            format!("{}.{}%", tenths / 10, tenths % 10)
        }
    }
}

/// Formats a duration with three to four digits: `1.006 s`, `16.9 ms`, `850 us`.
pub fn span(span: Span) -> String {
    match span.as_nanos() {
        0 => "0".to_string(),
        n if n >= LONG_TIME.as_nanos() => {
            clock_time(n.saturating_add(500_000_000) / 1_000_000_000 * 1_000, 0)
        }
        n if n >= 99_999_500_000 => decimal(n, 1_000_000_000, 1, "s"),
        n if n >= 999_950_000 => decimal(n, 1_000_000_000, 3, "s"),
        n if n >= 999_500 => decimal(n, 1_000_000, 1, "ms"),
        n if n >= 1_000 => decimal(n, 1_000, 0, "us"),
        n => format!("{n} ns"),
    }
}

/// Formats a time since the start of the run, to the millisecond.
pub fn instant(at: Instant) -> String {
    match at.nanos() {
        n if n >= LONG_TIME.as_nanos() => clock_time(n / 1_000_000 + n / 500_000 % 2, 3),
        n => decimal(n, 1_000_000_000, 3, "s"),
    }
}

/// Times from this one on are written in minutes and hours.
const LONG_TIME: Span = Span::secs(600);

/// Formats milliseconds as `1 h 2 min 59.571 s`, without the parts that are zero.
fn clock_time(millis: u64, digits: u32) -> String {
    let (hours, minutes, rest) = (millis / 3_600_000, millis / 60_000 % 60, millis % 60_000);
    let parts = [
        (hours, decimal(hours, 1, 0, "h")),
        (minutes, format!("{minutes} min")),
        (rest, decimal(rest, 1_000, digits, "s")),
    ];
    Vec::from_iter(parts.into_iter().filter(|of| of.0 > 0).map(|of| of.1)).join(" ")
}

/// Formats a size: `812 B`, `41.2 kB`. Exact multiples of a unit have no decimals: `4 MB`.
pub fn bytes(n: u64) -> String {
    match n {
        n if n >= 1_000_000_000 && n % 1_000_000_000 == 0 => {
            format!("{} GB", count(n / 1_000_000_000))
        }
        n if n >= 1_000_000 && n % 1_000_000 == 0 => format!("{} MB", n / 1_000_000),
        n if n >= 1_000 && n % 1_000 == 0 => format!("{} kB", n / 1_000),
        n if n >= 999_950_000 => decimal(n, 1_000_000_000, 2, "GB"),
        n if n >= 999_950 => decimal(n, 1_000_000, 1, "MB"),
        n if n >= 1_000 => decimal(n, 1_000, 1, "kB"),
        n => format!("{n} B"),
    }
}

/// Formats a number given in thousandths, with one decimal: `1,000.0`.
pub fn thousandths(n: u64) -> String {
    let tenths = (u128::from(n) + 50) / 100;
    let whole = u64::try_from(tenths / 10).unwrap_or(u64::MAX);
    format!("{}.{}", count(whole), tenths % 10)
}

/// Formats the value of a metric: `2.300 s`, `12,000`, `981.5/s`.
pub fn amount(amount: MetricValue) -> String {
    match amount {
        MetricValue::Time(time) => span(time),
        MetricValue::Records(records) => count(records),
        MetricValue::Rate(rate) => format!("{}/s", thousandths(rate)),
    }
}

/// Formats values in parentheses. The kind of a change comes before them: `+I ("storm", 3)`.
pub fn tuple(values: &[Value]) -> String {
    let kind = values.first().and_then(Value::as_str).and_then(RowKind::named);
    let texts = Vec::from_iter(values[usize::from(kind.is_some())..].iter().map(Value::to_string));
    format!("{}({})", kind.map_or(String::new(), |of| format!("{} ", of.name())), texts.join(", "))
}

/// Formats `n / unit`, rounded to `digits` decimals and followed by `name`.
fn decimal(n: u64, unit: u64, digits: u32, name: &str) -> String {
    let scale = 10u128.pow(digits);
    let scaled = (u128::from(n) * scale + u128::from(unit) / 2) / u128::from(unit);
    let whole = count(u64::try_from(scaled / scale).unwrap_or(u64::MAX));
    match digits {
        0 => format!("{whole} {name}"),
        _ => format!("{whole}.{:0width$} {name}", scaled % scale, width = digits as usize),
    }
}

/// Resolves the IDs of a run's processes and tasks to names.
#[derive(Clone, Debug)]
pub struct Names<'a> {
    pub places: ClusterLayout,
    pub topology: &'a Topology,
    /// Gives the values behind fingerprints and ids of tuples.
    pub trace: Option<&'a Trace>,
}

impl Names<'_> {
    /// Returns the name of a process: `worker-2`.
    pub fn node(&self, node: NodeId) -> String {
        self.places.name(node)
    }

    /// Returns the name of a task: `count[2]`. A buggy engine may refer to a task that does not
    /// exist, which gives `task 77`.
    pub fn task(&self, task: TaskId) -> String {
        match (1..=self.topology.tasks()).contains(&task.0) {
            true => self.topology.task_name(task),
            false => format!("task {}", task.0),
        }
    }

    /// Returns the name of a component.
    pub fn component(&self, component: ComponentId) -> &str {
        &self.topology.component(component).name
    }

    pub fn is_sink(&self, id: ComponentId) -> bool {
        matches!(self.topology.component(id).kind, ComponentKind::Sink(_))
    }

    /// Describes an observation briefly, without its process and time.
    pub fn observation(&self, observation: &Observation) -> String {
        self.describe(observation, None)
    }

    /// Describes an observation that is shown next to the name of `observer`, without repeating
    /// that name.
    pub fn observation_by(&self, observer: NodeId, observation: &Observation) -> String {
        self.describe(observation, Some(observer))
    }

    /// As [`Names::observation_by`], with checkpoints and generations written out.
    pub fn observation_in_words(&self, observer: NodeId, observation: &Observation) -> String {
        let (mut facts, mut kinds) = (Vec::new(), observation.kind().facts.iter());
        observation.facts(&mut |name, fact| {
            let fact = match (kinds.next().map_or("", |of| of.form), fact) {
                ("generation", Fact::Id(0, _)) => Fact::Id(0, "no generation".to_string()),
                ("checkpoint", Fact::Id(n, _)) if name == "version" => {
                    Fact::Id(n, format!("version {n}"))
                }
                (form @ ("generation" | "checkpoint" | "transaction"), Fact::Id(n, _)) => {
                    Fact::Id(n, format!("{form} {n}"))
                }
                ("group", Fact::Id(n, _)) => Fact::Id(n, format!("key group {n}")),
                (_, fact) => fact,
            };
            facts.push((name, fact));
        });
        self.fill(observation.kind().text, &facts, Some(observer)).replace(" of no generation", "")
    }

    fn describe(&self, observation: &Observation, observer: Option<NodeId>) -> String {
        let mut facts = Vec::new();
        observation.facts(&mut |name, fact| facts.push((name, fact)));
        self.fill(observation.kind().text, &facts, observer)
    }

    /// Fills in the `{name:format|fallback}` placeholders of a template. Omits a leading process
    /// name if it is `observer`.
    pub(crate) fn fill(
        &self,
        template: &str,
        facts: &[(&str, Fact)],
        observer: Option<NodeId>,
    ) -> String {
        let (mut out, mut pieces) = (String::new(), template.split(['{', '}']));
        out += pieces.next().unwrap_or_default();
        while let (Some(placeholder), Some(text)) = (pieces.next(), pieces.next()) {
            let (hole, fallback) = placeholder.split_once('|').unwrap_or((placeholder, ""));
            let (name, spec) = hole.split_once(':').unwrap_or((hole, ""));
            let (_, fact) = facts.iter().find(|(one, _)| *one == name).expect("a test has it");
            let subject = match fact {
                Fact::Processes(nodes) => nodes.first().copied(),
                Fact::Operation(OperationId { client, .. }) => Some(*client),
                _ => None,
            };
            let repeats_observer = out.is_empty() && observer.is_some() && subject == observer;
            let value = if repeats_observer {
                String::new()
            } else {
                self.format_fact(fact, spec, fallback)
            };
            out += &value;
            out += if value.is_empty() { text.trim_start() } else { text };
        }
        out
    }

    fn format_fact(&self, fact: &Fact, spec: &str, fallback: &str) -> String {
        let number = match fact {
            Fact::Missing => return fallback.to_string(),
            Fact::Flag(flag) => return if *flag { spec } else { fallback }.to_string(),
            Fact::Operation(of) if spec == "by" => return self.node(of.client),
            Fact::Operation(of) => of.number.into(),
            Fact::Number(n) | Fact::Hex(n) | Fact::Id(n, _) => *n,
            Fact::Partition(partition) => partition.0.into(),
            _ => 0,
        };
        match (spec, fact) {
            ("", _) => self.format_default(fact),
            ("number", _) => number.to_string(),
            ("root", Fact::Tuple(root, _) | Fact::Record(root)) => self.topology.record_name(*root),
            _ if spec.contains('@') => self
                .values(number)
                .map_or_else(|| fallback.to_string(), |of| spec.replace('@', &of)),
            (",", _) => count(number),
            (_, Fact::Duration(time)) if spec.contains('=') => spec.replace('=', &time.to_string()),
            ("byte", _) => bytes(number),
            ("ppm", _) => format!("{}%", thousandths(number / 10)),
            ("milli", _) => thousandths(number),
            _ if spec.contains('*') => spec.replace('*', &self.format_default(fact)),
            _ if spec.contains('#') => spec.replace('#', &number.to_string()),
            _ => plural(number, spec),
        }
    }

    fn values(&self, fingerprint: u64) -> Option<String> {
        self.trace?.values.get(&fingerprint).map(|values| tuple(values))
    }

    /// Formats a fact whose placeholder specifies no format.
    pub(crate) fn format_default(&self, fact: &Fact) -> String {
        match fact {
            Fact::Missing | Fact::Flag(_) => String::new(),
            Fact::Word(_, text) => text.to_string(),
            Fact::Text(text) | Fact::Id(_, text) => printable(text),
            Fact::Number(n) | Fact::Hex(n) => n.to_string(),
            Fact::Duration(time) => span(*time),
            Fact::Task(task) => self.task(*task),
            Fact::Component(component) => self.component(*component).to_string(),
            Fact::Partition(partition) => self.topology.partition_name(*partition),
            Fact::Record(root) => self.topology.record_name(*root),
            Fact::Values(of) => self.values(*of).unwrap_or_else(|| "a row".to_string()),
            Fact::Tuple(root, child) => {
                let steps = self.trace.into_iter().flat_map(Trace::steps);
                let texts =
                    steps.filter(|(_, of)| of.input == (*root, *child)).filter_map(|(_, step)| {
                        match &step.kind {
                            StepKind::Tuple { from, values, .. } => Some(tuple(&shown_values(
                                self.topology,
                                self.topology.component_of(*from),
                                values,
                            ))),
                            _ => None,
                        }
                    });
                // Tuples of different components or attempts can have the same id.
                let mut texts = BTreeSet::from_iter(texts);
                let text = texts
                    .pop_first()
                    .filter(|_| texts.is_empty())
                    .unwrap_or_else(|| "a tuple".to_string());
                format!("{text} of {}", self.topology.record_name(*root))
            }
            Fact::Phrase(parts) => parts.iter().map(|part| self.format_default(part)).collect(),
            Fact::Processes(nodes) => {
                nodes.iter().map(|node| self.node(*node)).collect::<Vec<_>>().join(" and ")
            }
            Fact::Replica(id) => self.replica(*id),
            Fact::Operation(of) => format!("{} of {}", of.number, self.node(of.client)),
        }
    }

    /// Returns the name of the coordinator that runs a Raft replica.
    pub(crate) fn replica(&self, ReplicaId(number): ReplicaId) -> String {
        let node = self.places.node(Role::Coordinator, u32::from(number) + 1);
        node.map_or_else(|| format!("coordinator-{}", number + 1), |node| self.node(node))
    }
}
