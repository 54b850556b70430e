//! One sentence for each finding: who, what, and what was expected instead.

use stormglass_engine::observation::Call;
use stormglass_scenarios::checkers::finding::{Finding, RegisterCall, Sentence};
use stormglass_sim::node::NodeId;

use crate::rows;
use crate::words::{Names, amount, count, instant, plural};

impl Names<'_> {
    /// What a checker found.
    pub fn finding(&self, finding: &Finding) -> String {
        let task = |id| self.task(id);
        let record = |root| self.topology.record_name(root);
        match finding {
            Finding::RecordsWithoutEffect { component, records, first } => {
                let verb = if self.is_sink(*component) { "published" } else { "processed" };
                let mut named: Vec<String> = first.iter().map(|root| record(*root)).collect();
                let more = records.saturating_sub(first.len() as u64);
                named.extend((more > 0).then(|| format!("{} more", count(more))));
                format!(
                    "{} never {verb} {} that will not be read again: {}",
                    self.component(*component),
                    plural(*records, "record"),
                    named.join(", ")
                )
            }
            Finding::KeyGroupDiffers { task: by, owner, group, checkpoint, .. } if by != owner => {
                format!(
                    "{} saved key group {group} in checkpoint {}; expected {}, its owner, to do so",
                    task(*by),
                    checkpoint.0,
                    task(*owner)
                )
            }
            Finding::KeyGroupDiffers {
                task: by,
                group,
                checkpoint,
                keys,
                found,
                expected_keys,
                expected,
                ..
            } => format!(
                "{} saved a wrong key group {group} in checkpoint {}: {} with fingerprint \
                 {found:016x}, expected {} with {expected:016x}",
                task(*by),
                checkpoint.0,
                plural((*keys).into(), "key"),
                plural((*expected_keys).into(), "key")
            ),
            Finding::Raft { replica, what } => self.of_process(*replica, what.told()),
            Finding::Cluster { process, what } => self.of_process(*process, what.told()),
            Finding::NoOrder { register, start, operations, earlier } => {
                let start = start.map_or(String::new(), |value| format!(" (which held {value})"));
                let earlier = match earlier {
                    0 => String::new(),
                    n => format!(" (after {} earlier ones)", count(*n)),
                };
                let all: Vec<String> = operations.iter().map(|asked| self.asked(asked)).collect();
                format!(
                    "no order of these operations on register {register}{start} explains their \
                     answers{earlier}: {}",
                    all.join("; ")
                )
            }
            Finding::Unfinished { what } => self.standstill(what),
            Finding::Submitted { of, finding } => {
                let names = Names { places: of.places.clone(), topology: &of.topology };
                format!("{}: {}", of.name, names.finding(finding))
            }
            Finding::Panicked { message, event, seed, executing } => {
                let place = match executing {
                    Some((by, root)) => {
                        format!("{} panicked while executing {}", task(*by), record(*root))
                    }
                    None => "the engine panicked".to_string(),
                };
                format!("{place}: {message} (event {event} of seed {seed})")
            }
            Finding::RowsDiffer { sink, file, difference } => {
                let numbers = rows::difference_in_numbers(difference);
                format!("the table of {sink} differs from `{file}`: {numbers}")
            }
            Finding::ThresholdUnknown { threshold, why } => {
                let (bound, why) = (threshold.bound(), super::recovery::unknown(*why));
                format!("{} is unknown, threshold {bound}: {why}", threshold.metric)
            }
            Finding::ThresholdMissed { threshold, found } => {
                let found = amount(*found);
                format!("{} is {found}, threshold {}", threshold.metric, threshold.bound())
            }
            other => {
                let (template, facts) = other.told();
                self.fill(template, &facts, None)
            }
        }
    }

    /// What a process did.
    fn of_process(&self, process: NodeId, (template, facts): Sentence) -> String {
        format!("{} {}", self.node(process), self.fill(template, &facts, None))
    }

    /// `client-1 set 7 (operation 12, 10.200 s to 10.300 s)`.
    fn asked(&self, asked: &RegisterCall) -> String {
        let RegisterCall { operation, call, answer, from, until } = *asked;
        let (what, plain) = match call {
            Call::Read => ("read".to_string(), None),
            Call::Set(value) => (format!("set {value}"), Some(value)),
            Call::Add(value) => (format!("added {value}"), None),
            Call::Swap(from, to) => (format!("swapped {from} for {to}"), Some(to)),
        };
        let got = answer.filter(|answer| Some(*answer) != plain);
        let got = got.map_or(String::new(), |answer| format!(" and got {answer}"));
        let until = match until {
            Some(until) => format!("to {}", instant(until)),
            None => "and never answered".to_string(),
        };
        let (client, number) = (self.node(operation.client), operation.number);
        format!("{client} {what}{got} (operation {number}, {} {until})", instant(from))
    }
}
