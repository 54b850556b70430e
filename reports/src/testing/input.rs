//! The input of a simulation as Rust values. It becomes a file of the scenario, so a case file has
//! a copy of it.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::typed::{self, Data};
use stormglass_sim::settings::TreeKey;
use stormglass_studies::failure::case::Lines;

use super::Simulation;
use crate::files::Files;

/// The time over which records without event times arrive.
const INPUT_SECONDS: usize = 8;
/// The shortest span of event times that is a pace. A shorter one leaves no time for faults.
const MIN_SPAN_MILLIS: i64 = 1_000;

/// A topic whose records a test has given.
#[derive(Clone, Debug)]
pub(super) struct GivenTopic {
    /// The key of its settings.
    key: String,
    records: usize,
    /// The field with the event time, and the milliseconds from its first to its latest value.
    times: Option<(String, i64)>,
}

impl GivenTopic {
    fn setting(&self, keeps_pace: bool) -> String {
        let GivenTopic { key, records, times } = self;
        let rate = format!("rate = '{}/min', partitions = 2", records * 60 / INPUT_SECONDS);
        let file = format!("file = {:?}", format!("{key}.jsonl"));
        match times.as_ref().filter(|_| keeps_pace) {
            Some((field, _)) => format!(
                "{key}={{ {rate}, pace = 'recorded', jsonl = {{ {file}, timestamp = {field:?} }} }}"
            ),
            None => format!("{key}={{ {rate}, jsonl = {{ {file} }} }}"),
        }
    }
}

/// Returns the milliseconds from the first line to the latest, if each has the field.
fn span_of(lines: &str, field: &str) -> Option<i64> {
    let time = |line| serde_json::from_str::<serde_json::Value>(line).ok()?.get(field)?.as_i64();
    let times: Vec<i64> = lines.lines().map(time).collect::<Option<_>>()?;
    let span = times.iter().max()? - times[0];
    times.iter().all(|time| *time >= 0).then_some(span)
}

impl Simulation {
    /// Sets the input. If its spout has watermarks on a field of the records, they arrive at the
    /// pace of their event times, provided that these span a second. Otherwise they arrive at even
    /// intervals, the last one after about eight seconds.
    ///
    /// Two partitions take turns, so the order is not that of the slice. A spout with a parser of
    /// its own gets a string of one line as it is, and all else as JSON.
    ///
    /// # Panics
    /// If there is no record, or JSON cannot represent one.
    #[must_use]
    #[track_caller]
    pub fn input<T: Data>(self, records: &[T]) -> Simulation {
        self.records(None, records)
    }

    /// As [`input`](Self::input), for a topic that a spout `reads`.
    #[must_use]
    #[track_caller]
    pub fn topic<T: Data>(self, name: &str, records: &[T]) -> Simulation {
        self.records(Some(name), records)
    }

    #[track_caller]
    fn records<T: Data>(mut self, topic: Option<&str>, records: &[T]) -> Simulation {
        let key = topic.map_or("input".into(), |name| format!("topics.{}", TreeKey(name)));
        assert!(!records.is_empty(), "`{key}` needs at least one record");
        let mut text = String::new();
        for record in records {
            text += &typed::to_line(record).unwrap_or_else(|error| panic!("`{key}`: {error}"));
            text += "\n";
        }
        let topology = self.registry.get(&self.scenario.topology.name);
        let field = topology.as_ref().and_then(|topology| topology.time_field(topic));
        let times = field.and_then(|field| Some((field.to_string(), span_of(&text, field)?)));
        let copies = Arc::new(BTreeMap::from([(format!("{key}.jsonl"), Lines(text))]));
        self.files = Files::Copies(copies, Box::new(self.files));

        // All topics have one clock, so a new one can change the pace of the others.
        let kept_pace = self.keeps_pace();
        self.topics.retain(|earlier| earlier.key != key);
        self.topics.push(GivenTopic { key, records: records.len(), times });
        let keeps_pace = self.keeps_pace();
        let changed = if keeps_pace == kept_pace { 1 } else { self.topics.len() };
        for topic in self.topics.clone().iter().rev().take(changed) {
            self = self.setting(&topic.setting(keeps_pace));
        }
        self
    }

    fn keeps_pace(&self) -> bool {
        let mut spans = self.topics.iter().filter_map(|topic| topic.times.as_ref());
        spans.any(|(_, span)| *span >= MIN_SPAN_MILLIS)
    }
}
