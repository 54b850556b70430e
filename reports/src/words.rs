//! Numbers, durations and observations as people read them.

use stormglass_engine::api::topology::{ComponentKind, Topology};
use stormglass_engine::model::ids::{ComponentId, TaskId};
use stormglass_engine::observation::fact::Fact;
use stormglass_engine::observation::{Observation, OperationId};
use stormglass_engine::raft::ReplicaId;
use stormglass_format::scenario::{Amount, Role};
use stormglass_scenarios::run::placement::Places;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use crate::page::printable;

#[cfg(test)]
mod tests;

/// A number with separators: `20,000`.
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

/// `1 record`, `3 records`, `3 batches`.
pub fn plural(n: u64, one: &str) -> String {
    let ending = match n {
        1 => "",
        _ if one.ends_with("ch") => "es",
        _ => "s",
    };
    format!("{} {one}{ending}", count(n))
}

/// A share of a whole to the tenth of a percent: `96.2%`. `100%` is all of it and
/// `0%` none of it, never nearly so.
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

/// A duration in three to four digits: `1.006 s`, `16.9 ms`, `850 us`.
pub fn span(span: Span) -> String {
    match span.as_nanos() {
        0 => "0".to_string(),
        n if n >= 99_999_500_000 => decimal(n, 1_000_000_000, 1, "s"),
        n if n >= 999_950_000 => decimal(n, 1_000_000_000, 3, "s"),
        n if n >= 999_500 => decimal(n, 1_000_000, 1, "ms"),
        n if n >= 1_000 => decimal(n, 1_000, 0, "us"),
        n => format!("{n} ns"),
    }
}

/// A point in time: seconds since the start of the run, to the millisecond.
pub fn instant(at: Instant) -> String {
    decimal(at.nanos(), 1_000_000_000, 3, "s")
}

/// A number of bytes: `812 B`, `41.2 kB`; `4 MB` if it is that exactly.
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

/// A number given in thousandths, with one digit after the point: `1,000.0`.
pub fn thousandths(n: u64) -> String {
    let tenths = (u128::from(n) + 50) / 100;
    let whole = u64::try_from(tenths / 10).unwrap_or(u64::MAX);
    format!("{}.{}", count(whole), tenths % 10)
}

/// The value of a metric: `2.300 s`, `12,000`, `981.5/s`.
pub fn amount(amount: Amount) -> String {
    match amount {
        Amount::Time(time) => span(time),
        Amount::Records(records) => count(records),
        Amount::Rate(rate) => format!("{}/s", thousandths(rate)),
    }
}

/// `n / unit` with so many digits after the point, rounded.
fn decimal(n: u64, unit: u64, digits: u32, name: &str) -> String {
    let scale = 10u128.pow(digits);
    let scaled = (u128::from(n) * scale + u128::from(unit) / 2) / u128::from(unit);
    let whole = count(u64::try_from(scaled / scale).unwrap_or(u64::MAX));
    match digits {
        0 => format!("{whole} {name}"),
        _ => format!("{whole}.{:0width$} {name}", scaled % scale, width = digits as usize),
    }
}

/// The names of processes and tasks in a run.
#[derive(Clone, Debug)]
pub struct Names<'a> {
    /// The processes.
    pub places: Places,
    /// The tasks.
    pub topology: &'a Topology,
}

impl Names<'_> {
    /// A process: `worker-2`.
    pub fn node(&self, node: NodeId) -> String {
        self.places.name(node)
    }

    /// A task: `count[2]`. A broken engine may name one that does not exist: `task 77`.
    pub fn task(&self, task: TaskId) -> String {
        match task.0 <= self.topology.tasks() {
            true => self.topology.task_name(task),
            false => format!("task {}", task.0),
        }
    }

    /// A component.
    pub fn component(&self, component: ComponentId) -> &str {
        &self.topology.component(component).name
    }

    /// Whether a component is a sink.
    pub fn is_sink(&self, id: ComponentId) -> bool {
        matches!(self.topology.component(id).kind, ComponentKind::Sink(_))
    }

    /// An observation in a few words, without its process and time.
    pub fn observation(&self, what: &Observation) -> String {
        self.tell(what, None)
    }

    /// The same beside the name of the process that made it, which is not repeated.
    pub fn observation_by(&self, by: NodeId, what: &Observation) -> String {
        self.tell(what, Some(by))
    }

    fn tell(&self, what: &Observation, by: Option<NodeId>) -> String {
        let mut facts = Vec::new();
        what.facts(&mut |name, fact| facts.push((name, fact)));
        self.fill(what.kind().text, &facts, by)
    }

    /// Fills in a template; the process at its beginning is left out if it is `by`.
    pub(crate) fn fill(
        &self,
        template: &str,
        facts: &[(&str, Fact)],
        by: Option<NodeId>,
    ) -> String {
        let (mut out, mut pieces) = (String::new(), template.split(['{', '}']));
        out += pieces.next().unwrap_or_default();
        while let (Some(hole), Some(text)) = (pieces.next(), pieces.next()) {
            let (hole, other) = hole.split_once('|').unwrap_or((hole, ""));
            let (name, how) = hole.split_once(':').unwrap_or((hole, ""));
            let (_, fact) = facts.iter().find(|(one, _)| *one == name).expect("a test has it");
            let about = match fact {
                Fact::Processes(one) => one.first().copied(),
                Fact::Operation(OperationId { client, .. }) => Some(*client),
                _ => None,
            };
            let repeats = out.is_empty() && by.is_some() && about == by;
            let value = if repeats { String::new() } else { self.fact(fact, how, other) };
            out += &value;
            out += if value.is_empty() { text.trim_start() } else { text };
        }
        out
    }

    fn fact(&self, fact: &Fact, how: &str, other: &str) -> String {
        let number = match fact {
            Fact::Missing => return other.to_string(),
            Fact::Flag(flag) => return if *flag { how } else { other }.to_string(),
            Fact::Operation(of) if how == "by" => return self.node(of.client),
            Fact::Operation(of) => of.number.into(),
            Fact::Number(n) | Fact::Hex(n) | Fact::Id(n, _) => *n,
            Fact::Partition(partition) => partition.0.into(),
            _ => 0,
        };
        match (how, fact) {
            ("", _) => self.usual(fact),
            ("number", _) => number.to_string(),
            ("x", _) => format!("{number:016x}"),
            (",", _) => count(number),
            (_, Fact::Duration(time)) if how.contains('=') => how.replace('=', &time.to_string()),
            ("byte", _) => bytes(number),
            ("ppm", _) => format!("{}%", thousandths(number / 10)),
            ("milli", _) => thousandths(number),
            _ if how.contains('*') => how.replace('*', &self.usual(fact)),
            _ if how.contains('#') => how.replace('#', &number.to_string()),
            _ => plural(number, how),
        }
    }

    /// A fact as it is written without further wishes.
    pub(crate) fn usual(&self, fact: &Fact) -> String {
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
            Fact::Phrase(parts) => parts.iter().map(|part| self.usual(part)).collect(),
            Fact::Processes(all) => {
                all.iter().map(|node| self.node(*node)).collect::<Vec<_>>().join(" and ")
            }
            Fact::Replica(id) => self.replica(*id),
            Fact::Operation(of) => format!("{} of {}", of.number, self.node(of.client)),
        }
    }

    /// A coordinator, by its number among them.
    pub(crate) fn replica(&self, ReplicaId(number): ReplicaId) -> String {
        let node = self.places.node(Role::Coordinator, u32::from(number) + 1);
        node.map_or_else(|| format!("coordinator-{}", number + 1), |node| self.node(node))
    }
}
