//! Formats the lineage of records. `difference` and `changelog` describe what is wrong.
//!
//! A *lineage* is the path of some input records through the job, taken from the trace of a run. A
//! *step* is one action of a task, such as reading a record, executing a tuple or firing a timer. A
//! `Root` identifies an input record, and a *cell* is one named value of a task's state, at a
//! numbered *slot*.

use std::fmt::Write;
use std::ops::RangeInclusive;

use stormglass_api::ids::{CheckpointId, Root, StreamId, TaskId};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::time::{LateKind, TimeDomain};
use stormglass_api::topology::{Component, HIDDEN_FIELD};
use stormglass_api::value::Value;
use stormglass_cluster::model::state_transaction::TransactionPhase;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_cluster::observation::queue::QueueBrokerEvent;
use stormglass_cluster::observation::step::{HeldUse, SnapshotScope, StepKind, TaskStep};
use stormglass_format::scenario::RecoveryMechanism;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::trace::{Concern, StepOutline, Trace, TraceEvent, shown_key};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;
use stormglass_studies::failure::explain::messages;
use stormglass_studies::failure::explain::record_lineage::{
    LineageEvent, LineageFinder, RecordLineage,
};
use stormglass_verdict::finding::Violation;

use crate::page::printable;
use crate::summary::report::Report;
use crate::text::recovery::restart_reason;
use crate::text::words::{self, DATES, Names, count, event_time, plural};

mod changelog;
pub(crate) mod difference;

use stormglass_harness::text::lines::LineKind;
pub(crate) use stormglass_harness::text::lines::{EventLine, render};

/// Maximum number of characters of a record, a tuple or a cell of state.
const MAX_TEXT: usize = 400;
/// Maximum number of tuples that are listed for a step.
const MAX_EMITTED: usize = 8;
const MONTH_MILLIS: i64 = 31 * 86_400_000;

/// Turns the events in the trace of one deployment into lines of text.
pub(crate) struct LineageWriter<'a> {
    pub(crate) finder: LineageFinder<'a>,
    pub(crate) trace: &'a Trace,
    outcome: &'a RunOutcome,
    names: Names<'a>,
    /// Integers without a declared type count as event times if they are near the watermarks.
    event_times: Option<RangeInclusive<i64>>,
    /// Whether steps show the contents of state. SQL operators pack theirs into numbers.
    shows_state: bool,
    /// Whether each task has a single replica, which rolls back only to checkpoints.
    has_one_history: bool,
}

/// Cuts a long text short, and makes control characters and repeated spaces visible.
pub(crate) fn shortened(text: &str) -> String {
    let cut = (text.len() > MAX_TEXT).then(|| text.char_indices().nth(MAX_TEXT)).flatten();
    let shown = cut.map_or_else(|| printable(text), |(end, _)| printable(&text[..end]) + "…");
    if shown.contains("  ") { shown.replace("  ", "␣␣") } else { shown }
}

impl<'a> LineageWriter<'a> {
    /// Creates a writer for the last deployment. Returns `None` if the run was not traced.
    pub(crate) fn new(report: &'a Report<'a>, shows_all: bool) -> Option<LineageWriter<'a>> {
        Some(LineageWriter::of_trace(report.outcome.trace.as_deref()?, report, shows_all))
    }

    /// Creates a writer for each traced deployment, oldest first.
    pub(crate) fn by_deployment(report: &'a Report<'a>, shows_all: bool) -> Vec<LineageWriter<'a>> {
        let traces = report.outcome.trace.iter().flat_map(|last| last.deployments());
        traces.map(|trace| LineageWriter::of_trace(trace, report, shows_all)).collect()
    }

    fn of_trace(trace: &'a Trace, report: &'a Report<'a>, shows_all: bool) -> LineageWriter<'a> {
        let names = Names { topology: &trace.topology, trace: Some(trace), ..report.names() };
        let finder = LineageFinder::in_trace(trace, report.outcome, names.places.clone());
        let times =
            Vec::from_iter(trace.traced_steps().filter_map(|(_, step)| match step.outline {
                StepOutline::Watermark(at) | StepOutline::Timer(_, at) => Some(at),
                _ => None,
            }));
        let dates = times.iter().filter(|at| DATES.contains(*at));
        let ends = dates.clone().min().zip(dates.max());
        let event_times = ends.map(|(min, max)| min - MONTH_MILLIS..=max + MONTH_MILLIS);
        let shows_state = shows_all || !trace.topology.is_sql();
        let has_one_history = report.scenario.recovery == RecoveryMechanism::Checkpoints;
        LineageWriter {
            finder,
            trace,
            outcome: report.outcome,
            names,
            event_times,
            shows_state,
            has_one_history,
        }
    }

    /// Returns the key and the value of a record as text.
    pub(crate) fn record_text(&self, root: Root) -> String {
        let Some(record) = self.trace.record(root) else { return String::new() };
        let text = |bytes| {
            str::from_utf8(bytes).map_or_else(|_| plural(bytes.len() as u64, "byte"), shortened)
        };
        let value = record.value().map_or("a tombstone".to_string(), text);
        record.key().map(|key| format!("key {}, {value}", text(key))).unwrap_or(value)
    }

    fn value(&self, value: &Value) -> String {
        match (value, &self.event_times) {
            (Value::Int(time), Some(times)) if times.contains(time) => event_time(*time),
            (Value::List(items), _) => format!("[{}]", self.values(items)),
            _ => value.to_string(),
        }
    }

    fn values(&self, values: &[Value]) -> String {
        Vec::from_iter(values.iter().map(|value| self.value(value))).join(", ")
    }

    /// Formats a tuple that a component emits, with the names of its fields or without.
    fn tuple(
        &self,
        from: &Component,
        stream: StreamId,
        values: &[Value],
        has_names: bool,
    ) -> String {
        let (mut kind, mut text, mut separator) = (None, String::with_capacity(MAX_TEXT), "");
        let fields = &from.streams[usize::from(stream.0)].fields.0;
        let oracle = self.trace.topology.whole_input();
        for (position, (field, raw)) in fields.iter().zip(values).enumerate() {
            let label = oracle.and_then(|job| job.label(&from.name, position, raw));
            let (name, value) =
                label.as_ref().map_or((field.as_str(), raw), |label| (label.0, &label.1));
            if (position, name) == (0, RowKind::FIELD)
                && let Some(change) = value.as_str().and_then(RowKind::named)
            {
                kind = Some(change.name());
            } else if name != HIDDEN_FIELD {
                text += std::mem::replace(&mut separator, ", ");
                if has_names && !name.is_empty() {
                    text.extend([name, "="]);
                }
                match label {
                    Some(_) => _ = write!(text, "{value}"),
                    None => text += &self.value(raw),
                }
            }
        }
        let opening = if kind.is_some() { " (" } else { "(" };
        [kind.unwrap_or_default(), opening, &shortened(&text), ")"].concat()
    }

    fn key(&self, step: &TaskStep, key: &[Value]) -> String {
        format!("({})", shortened(&self.values(&shown_key(&self.trace.topology, step, key))))
    }

    fn cell_names(&self, step: &TaskStep) -> impl Iterator<Item = &'static str> {
        let component = self.trace.topology.component_of(step.task);
        let cells = (0..).zip(component.cells.iter().chain(&component.operator_cells));
        let timer_slot = component.timing.timer_slot;
        cells.map(move |(slot, cell)| if Some(slot) == timer_slot { "timers" } else { cell.name })
    }

    fn cell(&self, state: &[Value], slot: usize) -> String {
        let value = state.get(slot).filter(|value| **value != Value::Null);
        value.map_or("empty".to_string(), |value| shortened(&self.value(value)))
    }

    /// Returns the name and the contents of each cell of a state.
    fn cells(&self, step: &TaskStep, state: &[Value]) -> Vec<(&'static str, String)> {
        self.cell_names(step).zip((0..).map(|slot| self.cell(state, slot))).collect()
    }

    fn emitted(&self, step: &TaskStep) -> String {
        let component = self.trace.topology.component_of(step.task);
        let mut tuples = Vec::new();
        for (index, (stream, values)) in step.emitted.iter().take(MAX_EMITTED).enumerate() {
            let is_new_stream = index == 0 || step.emitted[index - 1].0 != *stream;
            let mut text = self.tuple(component, *stream, values, is_new_stream);
            if component.default_stream != Some(*stream) {
                text += &format!(" on stream `{}`", component.streams[usize::from(stream.0)].name);
            }
            tuples.push(text);
        }
        if step.emitted.len() > MAX_EMITTED {
            tuples.push(format!("and {} more", count((step.emitted.len() - MAX_EMITTED) as u64)));
        }
        if tuples.is_empty() { "nothing".to_string() } else { tuples.join(", ") }
    }

    /// Describes the input that triggered a step. `index` is the step's position in the trace, if
    /// it has one.
    fn occasion(&self, step: &TaskStep, index: Option<usize>) -> String {
        let (topology, lineage) = (&self.trace.topology, &self.finder.lineage);
        let record = || topology.record_name(step.root());
        match &step.kind {
            StepKind::Read => {
                let same_spout = |read: &usize| {
                    self.trace.traced(*read).is_some_and(|other| {
                        topology.component_of(other.task).id == topology.component_of(step.task).id
                    })
                };
                let is_reread =
                    lineage.readings(step.root()).filter(same_spout).any(|read| Some(read) < index);
                ["reads ", &record(), if is_reread { " again" } else { "" }].concat()
            }
            StepKind::Tuple { from, stream, values } => {
                let is_sink = self.names.is_sink(topology.component_of(step.task).id);
                let verb = if is_sink { "writes" } else { "executes" };
                let first = index.and_then(|at| self.trace.step(lineage.path_to(at).last()?));
                let origin = match first {
                    Some(first) if first.kind == StepKind::Read => ["of ", &record()].concat(),
                    _ => format!("from {}", self.names.task(*from)),
                };
                let tuple = self.tuple(topology.component_of(*from), *stream, values, false);
                [verb, &tuple, &origin].join(" ")
            }
            StepKind::Timer { domain, at } => {
                let key = self.key(step, step.key.as_deref().unwrap_or_default());
                match domain {
                    TimeDomain::Event => format!(
                        "fires timer {} of key {key} at watermark {}",
                        event_time(*at),
                        event_time(step.watermark)
                    ),
                    TimeDomain::Processing => format!("fires a processing-time timer of key {key}"),
                }
            }
            StepKind::Advance { from, mark } => format!(
                "advances its watermark to {} when {} {}",
                event_time(step.watermark),
                self.names.task(*from),
                mark_text(mark)
            ),
            StepKind::Mark(mark) => mark_text(mark),
            StepKind::Snapshot { checkpoint, scope: SnapshotScope::Restored, .. } => {
                format!("reads version {} of its state", checkpoint.0)
            }
            StepKind::Snapshot { checkpoint, .. } => {
                format!("takes its snapshot for checkpoint {}", checkpoint.0)
            }
        }
    }

    /// Describes each cell that a step has written. A short list of timers is always shown in full.
    fn state_changes(&self, step: &TaskStep) -> Vec<String> {
        let timer_slot = self.trace.topology.component_of(step.task).timing.timer_slot;
        let mut changes = Vec::new();
        for (slot, name) in self.cell_names(step).enumerate() {
            if !step.changes_cell(slot) {
                continue;
            }
            let can_show = self.shows_state || timer_slot.map(usize::from) == Some(slot);
            let text = |state| if can_show { self.cell(state, slot) } else { String::new() };
            let (old, new) = (text(&step.before[..]), text(&step.after[..]));
            changes.push(if old != new && (self.shows_state || new.len() < 80) {
                format!("{name}: {old} → {new}")
            } else if step.after.get(slot).is_none_or(|value| *value == Value::Null) {
                format!("clears state `{name}`")
            } else {
                format!("updates state `{name}`")
            });
        }
        changes
    }

    /// Describes a step with its effects.
    fn step(&self, step: &TaskStep, index: Option<usize>) -> String {
        let occasion = self.occasion(step, index);
        let component = self.trace.topology.component_of(step.task);
        let has_input =
            matches!(step.kind, StepKind::Read | StepKind::Tuple { .. } | StepKind::Timer { .. });
        if !has_input || component.is_sink() {
            return occasion;
        }
        let mut parts = vec![occasion];
        if index.is_some_and(|position| self.finder.lineage.finds_state_gone(position)) {
            parts.push("its earlier state is lost".to_string());
        }
        parts.extend(step.looked_up.as_ref().map(|row| match row {
            Value::List(row) => format!("its look-up finds {}", shortened(&words::tuple(row))),
            _ => "its look-up finds no row".to_string(),
        }));
        parts.extend(step.late.map(|(kind, time)| {
            let verb = match kind {
                LateKind::Dropped if step.feeds.is_some() => "finds it late for some windows",
                LateKind::Dropped => "drops it as late",
                _ => "finds it late",
            };
            format!(
                "{verb}: its timestamp or window end is {}, and the watermark is {}",
                event_time(time),
                event_time(step.watermark)
            )
        }));
        parts.extend(self.state_changes(step));
        parts.push(format!("emits {}", self.emitted(step)));
        if index.is_some_and(|position| self.finder.lineage.is_cut_off(position)) {
            parts.push("no task ever receives this".to_string());
        }
        if step.is_failed {
            parts.push("fails the tuple".to_string());
        }
        if step.is_held {
            parts.push("holds the tuple without an ack".to_string());
        }
        parts.extend(step.held.iter().take(MAX_EMITTED).map(|(root, act)| {
            let verb = match act {
                HeldUse::Anchored => "anchors to",
                HeldUse::Acked => "acks",
                HeldUse::Failed => "fails",
            };
            format!("{verb} the held tuple of {}", self.trace.topology.record_name(*root))
        }));
        parts.join("; ")
    }

    /// Returns the place and the text of an observation.
    fn observation(&self, node: NodeId, observation: &Observation) -> (String, String) {
        use Observation as O;
        let name = |id| self.names.task(id);
        let record = |root| self.trace.topology.record_name(root);
        let rows = |count: u32, task| format!("{} of {}", plural(count.into(), "row"), name(task));
        let text = match *observation {
            O::Position { task, checkpoint, next, .. } => {
                let (id, next) = (checkpoint.0, record(next));
                return (name(task), format!("saves its next offset, {next}, in checkpoint {id}"));
            }
            O::Cut { task, checkpoint, .. } => {
                return (name(task), format!("saves its state in checkpoint {}", checkpoint.0));
            }
            O::CheckpointCompleted { checkpoint, kind, .. } => format!(
                "checkpoint {} completes{}",
                checkpoint.0,
                if kind.is_savepoint() { " as a savepoint" } else { "" }
            ),
            O::CheckpointAborted { checkpoint, reason, .. } => {
                format!("checkpoint {} is aborted: {}", checkpoint.0, reason.text())
            }
            O::PreCommitted { task, checkpoint, records, .. } => {
                format!("pre-commits {} for checkpoint {}", rows(records, task), checkpoint.0)
            }
            O::Published { task, checkpoint, records, .. } => {
                format!("publishes {} for checkpoint {}", rows(records, task), checkpoint.0)
            }
            O::TransactionAborted { task, checkpoint, records, .. } => match checkpoint {
                Some(id) => format!("discards {} for checkpoint {}", rows(records, task), id.0),
                None => format!("discards {} in an open transaction", rows(records, task)),
            },
            O::Appended { task, print, .. } | O::Upserted { task, print, .. } => {
                let values = self.trace.values_of(print);
                let row = values.map_or("a row".into(), |values| shortened(&words::tuple(values)));
                format!("publishes {row} of {}", name(task))
            }
            O::Granted { generation, restore, .. } => {
                let restart =
                    self.outcome.restarts.iter().find(|restart| restart.generation == generation.0);
                let from = match restore {
                    Some(checkpoint) => format!(" from checkpoint {}", checkpoint.0),
                    None if self.outcome.checkpoints.triggered > 0 => {
                        " without a checkpoint".to_string()
                    }
                    None => String::new(),
                };
                let reason = restart
                    .map_or(String::new(), |restart| format!(" ({})", restart_reason(restart)));
                format!(
                    "restarts the job{from}, as generation {}{reason}",
                    words::generation(generation)
                )
            }
            O::Queue(QueueBrokerEvent::Delivered { task, root, returns, .. }) => format!(
                "delivers {} to {}{}",
                record(root),
                name(task),
                if returns > 0 { " again" } else { "" }
            ),
            O::Queue(QueueBrokerEvent::Settled { root, .. }) => {
                format!("gets the acknowledgement of {}", record(root))
            }
            O::Queue(QueueBrokerEvent::Acknowledged { root, .. }) => {
                format!("removes {} from its queue permanently", record(root))
            }
            O::Acking(AckingEvent::Failed { task, root, timed_out, .. }) => {
                let result = if timed_out { "timed out" } else { "failed" };
                return (name(task), format!("counts {} as {result}", record(root)));
            }
            // After a rollback, the previous transaction is the committed one again.
            O::Acking(AckingEvent::Stepped {
                phase: TransactionPhase::Committed, version, ..
            }) if !self.has_begun_commit(version) => {
                format!("has rolled back version {}", version.0)
            }
            O::ServiceReturned { .. } => "starts again from its disk".to_string(),
            O::Acking(AckingEvent::Kept { component, next }) => format!(
                "considers all records before {} processed by {}",
                record(next),
                self.names.title(self.names.component(component))
            ),
            O::Acking(AckingEvent::Acked { task, root, .. }) => {
                return (name(task), format!("gets the ack of {}", record(root)));
            }
            O::Acking(AckingEvent::Committed { task, tuples, .. }) => format!(
                "commits state and outputs of {}, with its input position after {}",
                name(task),
                plural(tuples, &self.names.terms("tuple"))
            ),
            _ => self.names.observation_in_words(node, observation),
        };
        (self.names.node(node), text)
    }

    /// Whether the trace shows that the commit of this state version began.
    fn has_begun_commit(&self, version: CheckpointId) -> bool {
        self.finder.lineage.observations(Concern::Checkpoint(version)).iter().any(|index| {
            let TraceEvent::Observed(Observation::Acking(event)) = self.trace.entries[*index].event
            else {
                return false;
            };
            matches!(event, AckingEvent::Stepped { phase: TransactionPhase::Committing, .. })
        })
    }

    /// Returns the target of a fault, and a text that names the fault and the tasks that ran there.
    fn fault(&self, at: Instant, index: usize) -> (String, String) {
        let fault = &self.outcome.faults[index];
        let runs_on_target = |task: &TaskId| {
            let restores = self.finder.lineage.observations(Concern::Restores(*task));
            let mut starts = restores.iter().map(|index| &self.trace.entries[*index]);
            let last_start = starts.rfind(|start| start.at <= at);
            last_start.is_some_and(|start| self.names.node(start.node) == fault.target.0)
        };
        let tasks = (1..=self.trace.topology.tasks()).map(TaskId).filter(runs_on_target);
        let names = Vec::from_iter(tasks.map(|task| self.names.task(task))).join(", ");
        let tasks = words::unless_empty("; affected tasks: ", &shortened(&names), "");
        let text = format!("fault {}: {}{tasks}", fault.number, fault.planned.action.words());
        (fault.target.0.clone(), text)
    }

    /// Describes one event of a lineage.
    pub(crate) fn line(&self, (at, event): (Instant, LineageEvent)) -> EventLine {
        let topology = &self.trace.topology;
        let (kind, (place, text)) = match event {
            LineageEvent::Arrived(root) => {
                let mut text =
                    format!("{} arrives: {}", topology.record_name(root), self.record_text(root));
                if self.finder.lineage.readings(root).next().is_none() {
                    text += match self.trace {
                        Trace { ends_at: Some(_), .. } => {
                            "; its steps exceed the trace's memory limit"
                        }
                        _ if self.trace.is_resumed || !self.outcome.upgrades.is_empty() => {
                            "; this deployment does not read it"
                        }
                        _ => "; no source ever reads it",
                    };
                }
                (LineKind::Data, (topology.topic_name(root.partition()).to_string(), text))
            }
            LineageEvent::Fault(index) => (LineKind::Fault, self.fault(at, index)),
            LineageEvent::Operation(index) => {
                let request = self.outcome.plan.operations[index].operation.describe();
                (LineKind::Control, ("user".to_string(), format!("requests: {request}")))
            }
            LineageEvent::Entry(index) => match &self.trace.entries[index].event {
                TraceEvent::Step(step, _) => {
                    let (place, text) =
                        (self.names.task(step.task), self.step(step.get(), Some(index)));
                    let divergence = self.trace.divergence.as_ref();
                    match divergence.is_some_and(|divergence| divergence.found == Some(index)) {
                        true => (LineKind::Wrong, (place, text + " ← the first difference")),
                        false => (LineKind::Data, (place, text)),
                    }
                }
                TraceEvent::Error(error) => {
                    let place = self.trace.step(index - 1).map(|step| self.names.task(step.task));
                    let text = format!("fails: {}", shortened(error));
                    (LineKind::Fault, (place.unwrap_or_default(), text))
                }
                TraceEvent::Observed(observation) => {
                    let (place, mut text) =
                        self.observation(self.trace.entries[index].node, observation);
                    if let Observation::Acking(AckingEvent::Failed { root, .. }) = *observation
                        && self.trace.full_at.is_none()
                        && self.finder.lineage.readings(root).all(|read| read < index)
                    {
                        text += "; never reads it again";
                    }
                    (LineKind::Control, (place, text))
                }
            },
        };
        EventLine { at_ns: at.nanos(), place, text, kind }
    }

    pub(crate) fn lines(&self, lineage: &RecordLineage) -> Vec<EventLine> {
        lineage.events.iter().map(|event| self.line(*event)).collect()
    }

    /// Returns the requests and replies of a sink that bear on a violation.
    pub(crate) fn messages(
        &self,
        violation: &Violation,
        lineage: &RecordLineage,
    ) -> Vec<EventLine> {
        let related = messages::around(&self.finder, violation, lineage).into_iter();
        let lines = related.map(|(at, message)| EventLine {
            at_ns: at.nanos(),
            place: self.names.task(message.envelope.client.task),
            text: shortened(&messages::in_words(message)),
            kind: LineKind::Data,
        });
        lines.collect()
    }

    /// Returns a heading for a lineage: `Lineage of p0@3`.
    pub(crate) fn title(&self, lineage: &RecordLineage) -> String {
        let number = lineage.records.len() as u64;
        let caveat = match (lineage.is_guess, self.trace.is_resumed) {
            _ if number == 0 => "",
            (true, _) => " (best guess)",
            (_, true) => ", since the savepoint",
            _ => "",
        };
        let title = match (lineage.records.first(), lineage.has_more) {
            (None, _) if self.trace.full_at.is_some() => {
                "Steps whose records exceed the trace's memory limit".to_string()
            }
            (None, _) if lineage.events.is_empty() => {
                "No record of this run is known to lead here".to_string()
            }
            (None, _) => "Steps without a record of this run".to_string(),
            (Some(root), false) if number == 1 => {
                format!("Lineage of {}", self.trace.topology.record_name(*root))
            }
            (_, false) => format!("Lineage of {}", plural(number, "record")),
            (_, true) => format!("Lineage of the last {}", plural(number, "record")),
        };
        match self.outcome.old_topologies.get(self.trace.earlier.len()) {
            Some(old) => format!("{title}{caveat}, {}", old.name.0),
            None => title + caveat,
        }
    }
}

fn mark_text(mark: &Value) -> String {
    match mark {
        Value::Int(time) => format!("sends watermark {}", event_time(*time)),
        Value::Bool(true) => "reports that it is active".to_string(),
        _ => "reports that it is idle".to_string(),
    }
}
