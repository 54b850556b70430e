//! Human-readable formatting of numbers, durations and observations.
//!
//! An observation is an event that a simulated process reports. Its fields are called facts, and
//! each kind of observation has a text template into which `Names` fills them.

use std::borrow::Cow;

use stormglass_api::ids::{ComponentId, Generation, TaskId};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::time::{BEGINNING, END};
use stormglass_api::topology::{ComponentKind, Topology};
use stormglass_api::value::Value;
use stormglass_cluster::cluster::deployments::{deployment_of, first_generation};
use stormglass_cluster::observation::fact::Fact;
use stormglass_cluster::observation::step::{StepKind, TaskStep};
use stormglass_cluster::observation::{Observation, OperationId};
use stormglass_cluster::raft::ReplicaId;
use stormglass_format::scenario::{MetricValue, Role, Scenario, ScenarioScript};
pub use stormglass_harness::text::words::*;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::trace::Trace;
use stormglass_scenarios::trace::difference::shown_values;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;
use stormglass_sql_plan::timestamp_text;
use stormglass_verdict::layout::ClusterLayout;

use crate::page::printable;
use crate::text::script;

/// Formats the value of a metric: `2.300 s`, `12,000`, `981.5/s`.
pub fn amount(amount: MetricValue) -> String {
    match amount {
        MetricValue::Time(time) => span(time),
        MetricValue::Records(records) => count(records),
        MetricValue::Rate(rate) => format!("{}/s", thousandths(rate)),
    }
}

/// Like [`plural`], but writes zero as a word: `no restarts`.
pub(crate) fn plural_or_no(n: u64, singular: &str) -> String {
    if n == 0 { format!("no {singular}s") } else { plural(n, singular) }
}

/// Formats a number of occurrences: `once`, `3 times`.
pub(crate) fn how_often(n: u64) -> String {
    if n == 1 { "once".into() } else { plural(n, "time") }
}

/// Event times in this range are written as dates (1973 to 9999), others as numbers.
pub(super) const DATES: std::ops::RangeInclusive<i64> = 100_000_000_000..=253_402_300_799_999;

/// Formats an event time or a watermark.
pub(crate) fn event_time(time: i64) -> String {
    match time {
        BEGINNING => "none".to_string(),
        END => "end of input".to_string(),
        _ if DATES.contains(&time) => timestamp_text(time),
        _ => time.to_string(),
    }
}

/// Formats the number of a generation: `3`, or after an upgrade `1 of deployment 2`.
pub(crate) fn generation(id: Generation) -> String {
    match deployment_of(id) {
        0 => id.0.to_string(),
        index => format!("{} of deployment {}", id.0 + 1 - first_generation(index).0, index + 1),
    }
}

/// Formats values in parentheses. The kind of a change comes before them: `+I ("storm", 3)`.
pub fn tuple(values: &[Value]) -> String {
    let kind = values.first().and_then(Value::as_str).and_then(RowKind::named);
    let texts = Vec::from_iter(values[usize::from(kind.is_some())..].iter().map(Value::to_string));
    let kind = kind.map_or(String::new(), |kind| format!("{} ", kind.name()));
    format!("{kind}({})", texts.join(", "))
}

/// Resolves the IDs of a run's processes and tasks to names.
#[derive(Clone, Debug)]
pub struct Names<'a> {
    /// The layout of the cluster, which names its processes.
    pub places: ClusterLayout,
    /// The topology, which names components, tasks and partitions.
    pub topology: &'a Topology,
    /// The trace, if there is one, which resolves fingerprints and tuple ids to values.
    pub trace: Option<&'a Trace>,
    /// The script of the topology, whose names and terms replace those of the engine.
    pub script: Option<&'a ScenarioScript>,
}

impl<'a> Names<'a> {
    /// Creates the names for a scenario whose random settings have been chosen. They have no trace.
    pub fn new(scenario: &'a Scenario, topology: &'a Topology) -> Self {
        Names {
            places: ClusterLayout::new(scenario),
            topology,
            trace: None,
            script: scenario.origin.script(),
        }
    }

    /// Returns the names of the deployment that ran at a time.
    pub fn at<'b>(&'b self, outcome: &'b RunOutcome, time: Instant) -> Cow<'b, Names<'b>> {
        match outcome.old_topology_at(time) {
            Some(topology) => Cow::Owned(Names { topology, trace: None, ..self.clone() }),
            None => Cow::Borrowed(self),
        }
    }

    /// Returns the name of a process: `worker-2`.
    pub fn node(&self, node: NodeId) -> String {
        self.places.name(node)
    }

    /// Returns the display name of a task: `count[2]`, or `join[2] in line 80`.
    pub fn task(&self, task: TaskId) -> String {
        let exists = (1..=self.topology.tasks()).contains(&task.0);
        let component = exists.then(|| self.topology.component_of(task));
        let operator = component.and_then(|component| {
            self.script_operator(&component.name, Some(task.0 - component.first_task.0))
        });
        operator.unwrap_or_else(|| self.task_id(task))
    }

    /// Returns the display name of a component: `count`, or `the join in line 80`.
    pub fn title(&self, component: &str) -> String {
        let operator = self.script_operator(component, None);
        let part = operator.or_else(|| script::bare_query(self.script?, component));
        part.map_or_else(|| component.to_string(), |part| format!("the {part}"))
    }

    /// Like [`Self::title`], but a bare name follows its `noun`: "sink `publish`".
    pub(crate) fn title_with_noun(&self, noun: &str, component: &str) -> String {
        let title = self.title(component);
        if title == component { format!("{noun} `{title}`") } else { title }
    }

    pub(crate) fn script_operator(&self, component: &str, task: Option<u16>) -> Option<String> {
        let parsed = self.script?;
        let is_bolt = matches!(self.topology.find(component)?.kind, ComponentKind::Bolt(_));
        let name = script::operator(parsed, component, task).filter(|_| is_bolt)?;
        let others = self.topology.in_order().map(|other| other.name.as_str());
        let column = script::column_if_ambiguous(parsed, component, others);
        Some(name + &column.map(|column| format!(", column {column}")).unwrap_or_default())
    }

    /// Replaces engine terms by SQL terms if the job is a script. `text` must not contain the
    /// user's names or data.
    pub fn terms(&self, text: &str) -> String {
        if self.script.is_some() { script::in_sql_terms(text) } else { text.to_string() }
    }

    /// Returns the name of a task in the topology: `count[2]`. A buggy engine may refer to a task
    /// that does not exist, which gives `task 77`.
    fn task_id(&self, task: TaskId) -> String {
        match (1..=self.topology.tasks()).contains(&task.0) {
            true => self.topology.task_name(task),
            false => format!("task {}", task.0),
        }
    }

    /// Returns the name of a component in the topology. See [`Names::title`] for its display name.
    pub fn component(&self, component: ComponentId) -> &str {
        &self.topology.component(component).name
    }

    /// Whether the component is a sink.
    pub fn is_sink(&self, id: ComponentId) -> bool {
        self.topology.component(id).is_sink()
    }

    /// Describes an observation briefly, without its process and time.
    pub fn observation(&self, observation: &Observation) -> String {
        let mut facts = Vec::new();
        observation.facts(&mut |name, fact| facts.push((name, fact)));
        self.fill(observation.kind().text, &facts, None)
    }

    /// Describes an observation that is shown next to the name of `observer`, without repeating
    /// that name. Checkpoints and generations are written out.
    pub fn observation_in_words(&self, observer: NodeId, observation: &Observation) -> String {
        let (mut facts, mut kinds) = (Vec::new(), observation.kind().facts.iter());
        observation.facts(&mut |name, fact| {
            let fact = match (kinds.next().map_or("", |kind| kind.form), fact) {
                (_, Fact::Generation(Generation(0))) => Fact::Id(0, "no generation".to_string()),
                (_, Fact::Generation(id)) => {
                    Fact::Id(id.0.into(), format!("generation {}", generation(id)))
                }
                ("checkpoint", Fact::Id(n, _)) if name == "version" => {
                    Fact::Id(n, format!("version {n}"))
                }
                (form @ ("checkpoint" | "transaction"), Fact::Id(n, _)) => {
                    Fact::Id(n, format!("{form} {n}"))
                }
                ("group", Fact::Id(n, _)) => Fact::Id(n, format!("key group {n}")),
                (_, fact) => fact,
            };
            facts.push((name, fact));
        });
        self.fill(observation.kind().text, &facts, Some(observer)).replace(" of no generation", "")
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
        out += &self.terms(pieces.next().unwrap_or_default());
        while let (Some(placeholder), Some(text)) = (pieces.next(), pieces.next()) {
            let (hole, fallback) = placeholder.split_once('|').unwrap_or((placeholder, ""));
            let (name, spec) = hole.split_once(':').unwrap_or((hole, ""));
            let (_, fact) = facts.iter().find(|(known, _)| *known == name).expect("a test has it");
            let subject = match fact {
                Fact::Processes(nodes) => nodes.first().copied(),
                Fact::Operation(OperationId { client, .. }) => Some(*client),
                _ => None,
            };
            let repeats_observer = out.is_empty() && observer.is_some() && subject == observer;
            let value = if repeats_observer {
                String::new()
            } else {
                self.format_fact(fact, &self.terms(spec), &self.terms(fallback))
            };
            out += &value;
            out += &self.terms(if value.is_empty() { text.trim_start() } else { text });
        }
        out
    }

    /// Formats a fact by its placeholder. In `spec`, `*` stands for the default text, `#` for the
    /// number, `=` for a duration and `@` for traced values. An unknown `spec` is a noun to count.
    fn format_fact(&self, fact: &Fact, spec: &str, fallback: &str) -> String {
        let number = match fact {
            Fact::Missing => return fallback.to_string(),
            Fact::Flag(flag) => return if *flag { spec } else { fallback }.to_string(),
            Fact::Operation(operation) if spec == "by" => return self.node(operation.client),
            Fact::Operation(operation) => operation.number.into(),
            Fact::Number(n) | Fact::Hex(n) | Fact::Id(n, _) => *n,
            Fact::Partition(partition) => partition.0.into(),
            _ => 0,
        };
        match (spec, fact) {
            ("", _) => self.format_for_people(fact),
            (_, Fact::Generation(id)) if spec.contains('#') => spec.replace('#', &generation(*id)),
            ("number", _) => number.to_string(),
            ("root", Fact::Tuple(root, _) | Fact::Record(root)) => self.topology.record_name(*root),
            _ if spec.contains('@') => self
                .values(number)
                .map_or_else(|| fallback.to_string(), |text| spec.replace('@', &text)),
            (",", _) => count(number),
            (_, Fact::Duration(time)) if spec.contains('=') => spec.replace('=', &time.to_string()),
            ("byte", _) => bytes(number),
            ("time", _) => how_often(number),
            ("ppm", _) => format!("{}%", thousandths(number / 10)),
            ("milli", _) => thousandths(number),
            _ if spec.contains('*') => spec.replace('*', &self.format_for_people(fact)),
            _ if spec.contains('#') => spec.replace('#', &number.to_string()),
            _ => plural(number, spec),
        }
    }

    /// Formats the tuple with this fingerprint, if the trace recorded it.
    fn values(&self, fingerprint: u64) -> Option<String> {
        self.trace?.values_of(fingerprint).map(|values| tuple(values))
    }

    /// Formats a fact whose placeholder specifies no format.
    fn format_for_people(&self, fact: &Fact) -> String {
        match fact {
            Fact::Task(task) => self.task(*task),
            Fact::Component(component) => self.title(self.component(*component)),
            Fact::Phrase(parts) => parts.iter().map(|part| self.format_for_people(part)).collect(),
            _ => self.format_default(fact),
        }
    }

    /// Formats a fact with the names of the topology, as exports have it.
    pub(crate) fn format_default(&self, fact: &Fact) -> String {
        match fact {
            Fact::Missing | Fact::Flag(_) => String::new(),
            Fact::Word(_, text) => text.to_string(),
            Fact::Text(text) | Fact::Id(_, text) => printable(text),
            Fact::Number(n) | Fact::Hex(n) => n.to_string(),
            Fact::Generation(id) => id.to_string(),
            Fact::Duration(time) => span(*time),
            Fact::EventTime(time) => event_time(*time),
            Fact::Task(task) => self.task_id(*task),
            Fact::Component(component) => self.component(*component).to_string(),
            Fact::Partition(partition) => self.topology.partition_name(*partition),
            Fact::Record(root) => self.topology.record_name(*root),
            Fact::Values(fingerprint) => {
                self.values(*fingerprint).unwrap_or_else(|| "a row".to_string())
            }
            Fact::Tuple(root, child) => {
                let text = self.traced_tuple(|step| step.input == (*root, *child));
                format!(
                    "{} of {}",
                    text.unwrap_or_else(|| self.terms("a tuple")),
                    self.topology.record_name(*root)
                )
            }
            Fact::Phrase(parts) => parts.iter().map(|part| self.format_default(part)).collect(),
            Fact::Processes(nodes) => {
                nodes.iter().map(|node| self.node(*node)).collect::<Vec<_>>().join(" and ")
            }
            Fact::Replica(id) => self.replica(*id),
            Fact::Operation(operation) => {
                format!("{} of {}", operation.number, self.node(operation.client))
            }
        }
    }

    /// Formats the input of the selected steps, unless they differ in it: tuples of different
    /// components or attempts can have the same id.
    fn traced_tuple(&self, is_selected: impl Fn(&TaskStep) -> bool) -> Option<String> {
        let steps = self.trace?.steps().filter(|(_, step)| is_selected(step));
        let mut texts = steps.filter_map(|(_, step)| {
            let StepKind::Tuple { from, values, .. } = &step.kind else { return None };
            Some(tuple(&shown_values(self.topology, self.topology.component_of(*from), values)))
        });
        texts.next().filter(|first| texts.all(|other| other == *first))
    }

    /// Returns the name of the coordinator that runs a Raft replica.
    pub(crate) fn replica(&self, ReplicaId(number): ReplicaId) -> String {
        let node = self.places.node(Role::Coordinator, u32::from(number) + 1);
        node.map_or_else(|| format!("coordinator-{}", number + 1), |node| self.node(node))
    }
}
