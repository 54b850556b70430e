//! One sentence per finding: which component did what, and what was expected instead.

use std::cmp::Ordering;

use stormglass_api::topology::Component;
use stormglass_api::value::Value;
use stormglass_cluster::observation::RegisterOp;
use stormglass_cluster::observation::fact::Fact;
use stormglass_flink_rules::HazardKind;
use stormglass_runner::difference::{RowDifference, with_copies};
use stormglass_sim::node::NodeId;
use stormglass_verdict::expectations::WrongState;
use stormglass_verdict::finding::{Finding, MessageTemplate, RegisterCall};

use crate::text::difference::{TableDiff, Wording, cells, excerpts};
use crate::text::rows;
use crate::text::words::{Names, amount, count, instant, plural, span, tuple};

/// Maximum number of listed differences from the expected rows.
const MAX_LISTED_ROWS: usize = 10;
/// Maximum number of listed rows of any other finding.
const MAX_EXAMPLES: usize = 3;
const POSITION_NOTE: &str =
    " (for a timer result, the offset is the input position at which the timer fired)";

/// Lists the first rows that a commit has added or removed.
fn committed_rows(commit: &RowDifference<String>) -> Vec<(&'static str, String)> {
    let added = commit.unexpected.iter().map(|row| ("added", row.clone()));
    let removed = commit.missing.iter().map(|row| ("removed", row.clone()));
    let mut lines = Vec::from_iter(added.chain(removed));
    if let more @ 1.. = lines.len().saturating_sub(MAX_EXAMPLES) {
        lines.truncate(MAX_EXAMPLES);
        lines.push(("", format!("… and {}", plural(more as u64, "more row"))));
    }
    lines
}

impl Names<'_> {
    /// Describes a checker's finding.
    pub fn finding(&self, finding: &Finding) -> String {
        let task = |id| self.task(id);
        let record = |root| self.topology.record_name(root);
        match finding {
            Finding::RecordsWithoutEffect { component, records, first } => {
                let noun = if self.is_sink(*component) { "sink" } else { "operator" };
                let mut listed: Vec<String> = first.iter().map(|root| record(*root)).collect();
                let more = records.saturating_sub(first.len() as u64);
                if more > 0 {
                    listed.push(format!("and {} more", count(more)));
                }
                format!(
                    "{} lost {}, at partition@offset {}",
                    self.title_with_noun(noun, self.component(*component)),
                    plural(*records, "record"),
                    listed.join(", ")
                )
            }
            Finding::KeyGroupDiffers { task: actor, owner, group, checkpoint, .. }
                if actor != owner =>
            {
                format!(
                    "{} saved key group {group} in checkpoint {}; expected {}, its owner, to do so",
                    task(*actor),
                    checkpoint.0,
                    task(*owner)
                )
            }
            Finding::KeyGroupDiffers { .. }
            | Finding::KeyGroupMissing { .. }
            | Finding::SavedRowDiffers { .. }
                if let Some(wrong) = self.trace.and_then(|trace| trace.wrong_state.as_ref()) =>
            {
                self.wrong_state(wrong)
            }
            Finding::KeyGroupDiffers { task: actor, checkpoint, keys, expected_keys, .. } => {
                let difference = match keys.cmp(expected_keys) {
                    Ordering::Less => "a key is missing",
                    Ordering::Equal => "a key has wrong values",
                    Ordering::Greater => "a key should have no state",
                };
                format!(
                    "{} saved wrong state in checkpoint {}: {difference}",
                    task(*actor),
                    checkpoint.0
                )
            }
            Finding::Raft { replica, what } => self.process_sentence(*replica, what.told()),
            Finding::Cluster { process, what } => self.process_sentence(*process, what.told()),
            Finding::NoOrder { register, start, operations, earlier } => {
                let start = start.map_or(String::new(), |value| format!(" (which held {value})"));
                let earlier = match earlier {
                    0 => String::new(),
                    n => format!(" (after {} earlier ones)", count(*n)),
                };
                let calls: Vec<String> =
                    operations.iter().map(|asked| self.register_call(asked)).collect();
                format!(
                    "no order of these operations on register {register}{start} explains their \
                     answers{earlier}: {}",
                    calls.join("; ")
                )
            }
            Finding::Application { place, what } => format!("{} at {place}", what.name),
            Finding::Harm { warning } => self.serious_warning(warning),
            Finding::Unfinished { what } => self.unfinished_run(what),
            Finding::Submitted { of: submitted, finding } => {
                format!("{}: {}", submitted.name, Names::of_job(submitted).finding(finding))
            }
            Finding::Panicked { message, event, seed, executing } => {
                let origin = match executing {
                    Some((actor, root)) => {
                        format!("{} panicked while executing {}", task(*actor), record(*root))
                    }
                    None => "user code panicked".to_string(),
                };
                format!("{origin}: {message} (event {event} of seed {seed})")
            }
            Finding::AssertionFailed { process, message, event, seed } => {
                let place = process.map_or("the simulator".to_string(), |node| self.node(node));
                format!(
                    "an assertion failed in {place}: {message} (event {event} of seed {seed}); \
                     this is a bug in Stormglass"
                )
            }
            Finding::RowAnomalies { sink, counts, cause, .. } => {
                let cause = cause.as_ref().map_or(String::new(), |cause| format!("; {cause}"));
                let example = self.difference(finding).example();
                let example =
                    example.map_or(String::new(), |rows| format!(". For example: {rows}"));
                format!("{sink} differs from the run without faults: {counts}{cause}{example}")
            }
            Finding::RowsDiffer { sink, file, difference } => {
                let numbers = rows::summarise_difference(difference);
                format!("the table of {sink} differs from `{file}`: {numbers}")
            }
            Finding::FaultsChangeRows { rule, sink, difference, cause } => {
                let counts = difference.counts(0, |_| ());
                format!("{rule}: a failure gives {} {counts}: {cause}", self.title(&sink.0))
            }
            Finding::RowsDependOnMemory { sink, bolts, difference } => format!(
                "{bolts} keeps state in an `Arc` or a `static`, which a crash loses: a new process \
                 gives {sink} {}; keep it in a state cell, such as `ValueState`",
                difference.counts(0, |_| ())
            ),
            Finding::RuleViolated { rule, place, values, lasted, sink, .. } => {
                let place = place.as_ref().map_or(String::new(), |place| format!(" ({place})"));
                let values = values.as_ref().map_or(String::new(), |row| format!(", with {row}"));
                let time =
                    lasted.map_or("until the end".into(), |time| format!("for {}", span(time)));
                format!("`{rule}`{place} is false after a commit to {sink}, {time}{values}")
            }
            Finding::ThresholdUnknown { threshold, why } => {
                let (bound, why) = (threshold.bound(), super::recovery::unknown_reason(*why));
                format!("{} is unknown, threshold {bound}: {why}", threshold.metric)
            }
            Finding::ThresholdMissed { threshold, found } => {
                let found = amount(*found);
                format!("{} is {found}, threshold {}", threshold.metric, threshold.bound())
            }
            other => {
                // All other findings have a message template, whose placeholders are filled from
                // named facts.
                let (template, mut facts) = other.told();
                // Put the formatted rows first, because the first fact of a name fills its
                // placeholder.
                if let Some(rows) = self.difference(other).example() {
                    facts.insert(0, ("example", Fact::Text(rows)));
                }
                let is_unclear = other.element().is_none() && self.may_name_timer_result(&facts);
                self.fill(template, &facts, None) + if is_unclear { POSITION_NOTE } else { "" }
            }
        }
    }

    fn wrong_state(&self, wrong: &WrongState) -> String {
        let texts = [&wrong.found, &wrong.expected].map(|value| match value {
            Value::Null => "nothing".to_string(),
            _ => value.to_string(),
        });
        let [found, expected] = excerpts([&texts[0], &texts[1]]);
        let (task, key) = (self.task(wrong.task), tuple(&wrong.key));
        format!(
            "{task} saved wrong state in checkpoint {}: key {key} has {found} in `{}`; expected \
             {expected}",
            wrong.checkpoint.0, wrong.cell
        )
    }

    /// Returns the wrong rows that a finding gives as an example.
    pub(crate) fn difference(&self, finding: &Finding) -> TableDiff {
        let mut diff = TableDiff::default();
        match finding {
            Finding::TableDiffers { component, example, .. }
            | Finding::FlinkDiffers { component, example, .. }
            | Finding::PlanDiffers { component, example, .. }
            | Finding::ResultRepeated { component, example, .. }
            | Finding::HazardOccurred { component, example, .. } => {
                diff = TableDiff::of_sink(self.script, self.component(*component));
                example.0.iter().for_each(|(row, copies)| diff.add(cells(row), *copies));
            }
            Finding::OperatorDiverged { example, .. } => {
                example
                    .0
                    .iter()
                    .for_each(|(row, copies)| diff.add_text(&row[0].unquoted(), *copies));
            }
            Finding::RowAnomalies { missing, extra, .. } => {
                missing.iter().for_each(|row| diff.add_text(&row.0, -1));
                extra.iter().for_each(|row| diff.add_text(&row.0, 1));
            }
            _ => {}
        }
        if let Finding::HazardOccurred { hazard, .. } = finding
            && hazard.0 == HazardKind::SinkKey.name()
        {
            diff.wording = Wording::Collision;
        }
        diff
    }

    /// Lists the wrong rows that the sentence of a finding leaves out.
    pub(crate) fn wrong_rows(&self, finding: &Finding) -> Vec<(&'static str, String)> {
        let (sink, rows) = match finding {
            Finding::RuleViolated { commit, .. } => return committed_rows(commit),
            Finding::Submitted { finding, .. } => return self.wrong_rows(finding),
            Finding::OperatorDiverged { .. } => return self.difference(finding).first().collect(),
            _ if let Some(listed) = finding.listed_rows() => listed,
            _ => return Vec::new(),
        };
        // The user has a file of the expected rows to correct, but no list of these.
        let is_expectation = matches!(finding, Finding::RowsDiffer { .. });
        let limit = if is_expectation { MAX_LISTED_ROWS } else { MAX_EXAMPLES };
        let [mut wrong, mut repeated] = [Wording::Expectation, Wording::Repetition]
            .map(|wording| TableDiff::of_texts(self.script, &sink.0, wording));
        with_copies(&rows.unexpected).for_each(|(row, copies)| wrong.add_text(row, copies));
        with_copies(&rows.missing).for_each(|(row, copies)| wrong.add_text(row, -copies));
        with_copies(&rows.repeated).for_each(|(row, copies)| repeated.add_text(row, copies));
        [wrong, repeated].iter().flat_map(|diff| diff.lines(limit)).collect()
    }

    /// Whether the facts name a record, and a component that can get results of event-time timers.
    fn may_name_timer_result(&self, facts: &[(&str, Fact)]) -> bool {
        let is_subject = |component: &&Component| {
            facts.iter().any(|(_, fact)| match *fact {
                Fact::Task(task) => component.tasks().any(|component_task| component_task == task),
                Fact::Component(id) => id == component.id,
                _ => false,
            })
        };
        let mut subjects = self.topology.components().iter().filter(is_subject);
        facts.iter().any(|(_, fact)| matches!(fact, Fact::Tuple(..) | Fact::Record(_)))
            && subjects.any(|component| self.follows_event_timers(component))
    }

    /// Whether any component upstream of this one has event-time timers.
    fn follows_event_timers(&self, component: &Component) -> bool {
        component.inputs.iter().map(|input| self.topology.component(input.from)).any(|from| {
            let has_timers = from.timing.timer_slot.and(from.timing.watermark_slot).is_some();
            has_timers || self.follows_event_timers(from)
        })
    }

    /// Fills in a template, prefixed with the name of a process.
    fn process_sentence(&self, process: NodeId, (template, facts): MessageTemplate) -> String {
        format!("{} {}", self.node(process), self.fill(template, &facts, None))
    }

    /// Describes a register call: `client-1 set 7 (operation 12, 10.200 s to 10.300 s)`.
    fn register_call(&self, asked: &RegisterCall) -> String {
        let RegisterCall { operation, call, answer, invoked_at: from, replied_at: until } = *asked;
        let (action, implied_answer) = match call {
            RegisterOp::Read => ("read".to_string(), None),
            RegisterOp::Set(value) => (format!("set {value}"), Some(value)),
            RegisterOp::Add(value) => (format!("added {value}"), None),
            RegisterOp::Swap(from, to) => (format!("swapped {from} for {to}"), Some(to)),
        };
        let got = answer.filter(|answer| Some(*answer) != implied_answer);
        let got = got.map_or(String::new(), |answer| format!(" and got {answer}"));
        let until = match until {
            Some(until) => format!("to {}", instant(until)),
            None => "and never answered".to_string(),
        };
        let (client, number) = (self.node(operation.client), operation.number);
        format!("{client} {action}{got} (operation {number}, {} {until})", instant(from))
    }
}
