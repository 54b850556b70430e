//! Text timeline of the control plane: one line per event, one column per node, and one symbol per
//! kind of event.
//!
//! ```text
//! line    = time, 2 blanks, columns, 2 blanks, words [, " x" times [" until " time]]
//! time    = seconds since the start of the run, to the millisecond, right-aligned
//! columns = a cell for each node: "." or, in the one that the event happens to, its sign
//! ```
//!
//! Nodes are in machine order: `c` coordinators, `b` broker, `s` stores, `r` sink system, `w`
//! workers. Supervisors (`u`), clients (`q`), query clients (`k`) and the operator (`o`) appear
//! only if they have an event. The legend explains the columns and symbols that occur.
//!
//! Consecutive events with the same node, symbol and text share one line, with a count. Task
//! restores are counted per worker, even if several workers interleave.

use std::collections::BTreeSet;

use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_cluster::observation::input::InputEvent;
use stormglass_cluster::raft::RaftPoint;
use stormglass_format::scenario::Role;
use stormglass_harness::text::lines::Mark;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;
use stormglass_verdict::layout::ClusterLayout;

use crate::page::Style;
use crate::report::PagePart;
use crate::summary::report::Report;
use crate::text::words::{self, Names, count, plural};

#[cfg(test)]
mod tests;

/// Number of entries on a line of the legend, and the width of each one's meaning.
const LEGEND_COLUMNS: usize = 3;
const MEANING_WIDTH: usize = 27;
const EFFECTIVE_FAULT: Mark = Mark("fault", '!', "fault takes effect");
const INEFFECTIVE_FAULT: Mark = Mark("soft", ',', "fault has no effect");
const RESTORED: Mark = Mark("restore", '^', "tasks restored");

/// An observation or fault, as shown in the timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimelineEvent {
    /// Virtual time of the event.
    pub at: Instant,
    /// Node that the event affects; `None` for a fault whose target was no process at the time.
    pub node: Option<NodeId>,
    /// The mark of this kind of event.
    pub mark: Mark,
    /// One line of text, without the time.
    pub description: String,
    /// Number of the simulator event; `None` for a fault.
    pub event: Option<u64>,
}

/// One line of the timeline: an event and its consecutive repetitions.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Line {
    first: TimelineEvent,
    count: u64,
    last_at: Instant,
}

/// Renders the timeline with its legend. The run must have recorded its control events.
pub fn section(report: &Report<'_>) -> PagePart {
    let names = report.names();
    let events = collect_events(report);
    let columns = column_nodes(&names.places, &events);
    let legend = legend(&names, &columns, &events);
    let lines = fold_repeats(events);
    let time_width =
        lines.iter().map(|line| words::instant(line.first.at).len()).max().unwrap_or(0);
    let headings: Vec<String> =
        columns.iter().map(|node| column_heading(&names.places, *node)).collect();
    let mut out = String::new();
    let dim = |text: &str| report.terminal.styled(Style::Dim, text);
    for line in legend.chunks(LEGEND_COLUMNS) {
        out.push_str(&format!("  {}\n", dim(line.join(" ").trim_end())));
    }
    out.push_str(&format!("\n  {:time_width$}  {}\n", "", dim(&headings.join(" "))));
    for line in &lines {
        let cells = columns.iter().zip(&headings).map(|(node, head)| {
            let symbol = if Some(*node) == line.first.node { line.first.mark.1 } else { '.' };
            format!("{symbol:<width$}", width = head.len())
        });
        let cells = cells.collect::<Vec<_>>().join(" ");
        let at = words::instant(line.first.at);
        out.push_str(&format!("  {at:>time_width$}  {cells}  {}\n", line_text(line)));
    }
    PagePart::of_text(format!("Timeline: {}", plural(lines.len() as u64, "line")), out)
}

/// Returns the entries of the legend: the first column of each role, and the marks of the events.
fn legend(names: &Names<'_>, columns: &[NodeId], events: &[TimelineEvent]) -> Vec<String> {
    let mut firsts = columns.to_vec();
    firsts.dedup_by_key(|node| names.places.role_of(*node).map(|(role, _)| role));
    let entry = |key: String, meaning: &str| format!("{key:2} {meaning:MEANING_WIDTH$}");
    let column = |node| entry(column_heading(&names.places, node), &names.node(node));
    let mut entries = Vec::from_iter(firsts.into_iter().map(column));
    // The marks start on a new line, because some have the same letter as a column.
    entries.resize(entries.len().next_multiple_of(LEGEND_COLUMNS), String::new());
    let marks = BTreeSet::from_iter(events.iter().map(|event| event.mark));
    entries.extend(marks.iter().map(|Mark(_, symbol, meaning)| entry(symbol.to_string(), meaning)));
    entries
}

fn line_text(line: &Line) -> String {
    let (first, last) = (words::instant(line.first.at), words::instant(line.last_at));
    let description = &line.first.description;
    match line.count {
        1 => description.clone(),
        n if first == last => format!("{description} x{}", count(n)),
        n => format!("{description} x{} until {last}", count(n)),
    }
}

/// Returns faults and observations in time order. A fault follows the observations at the same
/// instant, because one of them may be its trigger.
pub fn collect_events(report: &Report<'_>) -> Vec<TimelineEvent> {
    let names = report.names();
    let mut faults = fault_events(report, &names);
    faults.sort_by_key(|event| event.at);
    let mut faults = faults.into_iter().peekable();
    let mut events: Vec<TimelineEvent> = Vec::new();
    for (stamp, observation) in &report.outcome.control_events {
        while let Some(fault) = faults.next_if(|fault| fault.at < stamp.time) {
            events.push(fault);
        }
        let names = names.at(report.outcome, stamp.time);
        let (node, description) = describe(stamp.node, observation, &names);
        let (mark, event) = (mark(observation), Some(stamp.event));
        events.push(TimelineEvent { at: stamp.time, node: Some(node), mark, description, event });
    }
    events.extend(faults);
    events
}

/// Merges consecutive equal events into one line. A restore (`^`) merges with any equal line in the
/// current run of restores.
fn fold_repeats(events: Vec<TimelineEvent>) -> Vec<Line> {
    let mut lines: Vec<Line> = Vec::new();
    for entry in events {
        let key = |event: &TimelineEvent| (event.node, event.mark, event.description.clone());
        let is_repeat = |line: &&mut Line| key(&line.first) == key(&entry);
        let mut earlier = lines.iter_mut().rev();
        let existing = match entry.mark {
            RESTORED => earlier.take_while(|line| line.first.mark == RESTORED).find(is_repeat),
            _ => earlier.next().filter(is_repeat),
        };
        match existing {
            Some(line) => {
                line.count += 1;
                line.last_at = entry.at;
            }
            None => lines.push(Line { count: 1, last_at: entry.at, first: entry }),
        }
    }
    lines
}

fn fault_events(report: &Report<'_>, names: &Names<'_>) -> Vec<TimelineEvent> {
    let nodes = all_nodes(&names.places);
    let injected = report.outcome.faults.iter().filter_map(|fault| {
        let at = fault.at?;
        let node = nodes.iter().copied().find(|node| names.node(*node) == fault.target.0);
        let action = fault.planned.action.words();
        let mark = if fault.took_effect { EFFECTIVE_FAULT } else { INEFFECTIVE_FAULT };
        let remark = if node.is_none() { " (no such process)" } else { "" };
        let description = format!("fault {}: {}, {action}{remark}", fault.number, fault.target);
        Some(TimelineEvent { at, node, mark, description, event: None })
    });
    injected.collect()
}

/// Returns the affected node and the description of an observation.
fn describe(observer: NodeId, observation: &Observation, names: &Names<'_>) -> (NodeId, String) {
    use Observation as O;
    let words = match *observation {
        O::WorkerStarted { node, .. }
        | O::Suspected { node, .. }
        | O::ZombieExit { node, .. }
        | O::Fenced { node, .. } => return (node, names.observation(observation)),
        O::InFlight { task, generation, checkpoint, .. } => {
            let task = names.topology.task_name(task);
            format!("{task} saved tuples in flight in {checkpoint} of {generation}")
        }
        O::Restored { generation, checkpoint, .. } => match checkpoint {
            Some(checkpoint) => format!("tasks restored from {checkpoint} in {generation}"),
            None => format!("tasks started with empty state in {generation}"),
        },
        O::Refused { resource, generation, .. } => {
            format!("{} refused {generation}", resource.text())
        }
        _ => names.observation(observation),
    };
    (observer, words)
}

/// Returns the mark of an observation, in the text timeline and in the HTML page.
const fn mark(observation: &Observation) -> Mark {
    use Observation as O;
    match observation {
        O::WorkerStarted { .. } | O::ServiceReturned { .. } => Mark("soft", '+', "process starts"),
        O::Suspected { .. }
        | O::LeaderTimedOut { .. }
        | O::SessionExpired { .. }
        | O::Blacklisted { .. } => Mark("ink", '?', "process suspected"),
        O::ZombieExit { .. } => Mark("soft", 'z', "zombie exits"),
        O::Granted { .. } => Mark("restore", 'G', "generation assigned"),
        O::Running { .. } => Mark("restore", 'R', "generation running"),
        O::TaskFailed { .. } => Mark("fault", 'F', "task fails"),
        O::CheckpointTriggered { .. } => Mark("checkpoint", '(', "checkpoint triggered"),
        O::CheckpointCompleted { .. } => Mark("checkpoint", ')', "checkpoint completed"),
        O::CheckpointAborted { .. } => Mark("ink", 'x', "checkpoint aborted"),
        O::IntervalChanged { .. } => Mark("checkpoint", 'i', "interval changes"),
        O::JobFailed { .. } | O::FailureCounted { .. } => Mark("ink", 'f', "generation fails"),
        O::Stopped { .. } | O::Killed { .. } | O::Activated { .. } => {
            Mark("checkpoint", 'S', "job stops or resumes")
        }
        O::Acking(AckingEvent::Stepped { .. }) => Mark("checkpoint", '$', "transaction advances"),
        O::InFlight { .. } => Mark("checkpoint", '~', "in-flight tuples saved"),
        O::Input(
            InputEvent::Trimmed { .. }
            | InputEvent::Lost { .. }
            | InputEvent::ChangesLost { .. }
            | InputEvent::Truncated { .. },
        )
        | O::TransactionExpired { .. }
        | O::TransactionLost { .. } => Mark("fault", '#', "input or output lost"),
        O::Restored { .. } => RESTORED,
        O::Fenced { .. } => Mark("restore", '|', "old generations fenced"),
        O::Refused { .. } => Mark("restore", '-', "old generation refused"),
        O::TransactionAborted { .. } => Mark("restore", 't', "transaction aborted"),
        O::PartitionDrained { .. } => Mark("soft", 'e', "end of a partition"),
        O::Leads { .. } | O::Input(InputEvent::TakenOver { .. }) => {
            Mark("election", 'L', "leader takes over")
        }
        O::Raft(RaftPoint::VoteGranted { .. }) => Mark("election", 'v', "vote granted"),
        O::Raft(RaftPoint::Elected { .. }) => Mark("election", 'E', "leader elected"),
        O::Raft(RaftPoint::SteppedDown { .. }) => Mark("election", 'd', "leader steps down"),
        O::Raft(RaftPoint::Recovered { .. }) => Mark("soft", '<', "Raft log recovered"),
        O::Raft(RaftPoint::MembershipChanged { .. }) => Mark("election", 'm', "membership changes"),
        _ => Mark("soft", 'o', "other event"),
    }
}

/// Returns all processes in column order.
fn all_nodes(places: &ClusterLayout) -> Vec<NodeId> {
    let roles = [
        Role::Coordinator,
        Role::Broker,
        Role::Store,
        Role::SinkSystem,
        Role::Table,
        Role::Service,
        Role::Supervisor,
        Role::Worker,
        Role::Writer,
        Role::Client,
        Role::QueryClient,
        Role::Operator,
    ];
    let members = |role| (1..).map_while(move |number| places.node(role, number));
    roles.into_iter().flat_map(members).collect()
}

/// Returns the processes that get a column, in order.
pub fn column_nodes(places: &ClusterLayout, events: &[TimelineEvent]) -> Vec<NodeId> {
    let seen: BTreeSet<NodeId> = events.iter().filter_map(|event| event.node).collect();
    let optional_roles = [Role::Supervisor, Role::Client, Role::Operator, Role::QueryClient];
    let is_always_shown = |node: &NodeId| {
        places.role_of(*node).is_none_or(|(role, _)| !optional_roles.contains(&role))
    };
    all_nodes(places)
        .into_iter()
        .filter(|node| is_always_shown(node) || seen.contains(node))
        .collect()
}

fn column_heading(places: &ClusterLayout, node: NodeId) -> String {
    let Some((role, number)) = places.role_of(node) else { return node.to_string() };
    let letter = match role {
        Role::Coordinator => 'c',
        Role::Broker => 'b',
        Role::Store => 's',
        Role::SinkSystem => 'r',
        Role::Supervisor => 'u',
        Role::Worker => 'w',
        Role::Client => 'q',
        Role::Operator => 'o',
        Role::QueryClient => 'k',
        Role::Table => 't',
        Role::Writer => 'f',
        Role::Service => 'x',
    };
    match role {
        Role::SinkSystem | Role::Operator => letter.into(),
        Role::Broker | Role::Store if places.node(role, 2).is_none() => letter.into(),
        _ => format!("{letter}{number}"),
    }
}
