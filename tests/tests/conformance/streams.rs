//! Compares windows, tables and restarts with Kafka Streams: the results and the dropped records.
//!
//! The engine provides windows, keyed state, timers and event time. Results and state are written
//! to the engine's topics, so the topics determine what survives a failure. Changelogs are not
//! compared, because ours hold snapshots of whole tasks. A restarted window operator resets its
//! event time, as in Kafka Streams; this is not the engine's default.

use std::collections::VecDeque;

use serde_json::{Value as Json, json};
use smol_str::SmolStr;
use stormglass_engine::api::harness::HarnessSnapshot;
use stormglass_engine::api::value::Value;
use stormglass_engine::connectors::kafka::model::broker::Topics;
use stormglass_engine::connectors::kafka::model::log::Isolation;
use stormglass_engine::connectors::kafka::model::producer::{OutgoingRecord, TopicProducer};
use stormglass_engine::connectors::kafka::model::record::{TopicPartition, TopicRecord};
use stormglass_engine::connectors::kafka::model::settings::{
    BrokerSettings, ProducerSettings, TopicSettings,
};
use stormglass_sim::time::Span;

use crate::{Outcome, first_difference};

mod operators;

use operators::{Operator, operators};

/// Kafka Streams keeps closed windows in segments of at least a minute.
const RETENTION: Span = Span::secs(60);

/// A behaviour of Kafka Streams that Stormglass deliberately lacks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Quirk {
    None,
    /// Only the part of the changelog that can hold open windows is restored.
    RestoresOpenWindows,
    /// Punctuations are rescheduled after a restart, and the first fires immediately.
    RepeatsPunctuation,
    /// No window begins before 1970.
    BeginsAtZero,
}

const DEVIATIONS: [(Quirk, &str); 3] = [
    (Quirk::RestoresOpenWindows, "a restored state has all that it had, also of closed windows"),
    (Quirk::RepeatsPunctuation, "a timer that has fired does not fire again after a restart"),
    (Quirk::BeginsAtZero, "windows begin at all multiples of their advance, also before 1970"),
];

/// Whether a case was recorded from Kafka Streams.
pub(crate) fn handles_case(folder: &str, system: &str) -> bool {
    folder == "kafka-streams" || system.starts_with("Apache Kafka Streams ")
}

pub(crate) fn run(case: &Json) -> Outcome {
    let play = |quirk| {
        let open = quirk == Quirk::RestoresOpenWindows;
        let retention = if open { Span::ZERO } else { RETENTION };
        let mut play = Replayer::new(case, operators(&case["parameters"], retention)?, quirk);
        Some(play.run_all().map_or_else(
            |error| Some(format!("  {error}")),
            |()| difference(case, &play.rows, &play.dropped),
        ))
    };
    let difference = match play(Quirk::None) {
        None => return Outcome::NotRun("joins, caches and other operators of Kafka Streams"),
        Some(None) => return Outcome::Equal,
        Some(Some(difference)) => difference,
    };
    let rule = DEVIATIONS.iter().find(|(quirk, _)| play(*quirk) == Some(None));
    rule.map_or(Outcome::Differs(difference), |(_, rule)| Outcome::DiffersByDesign(rule))
}

fn difference(case: &Json, rows: &[Json], dropped: &[usize]) -> Option<String> {
    // Windows that close together are ordered by key in Kafka Streams and by key hash here.
    let sorted = |rows: &[Json]| {
        let mut rows = rows.to_vec();
        if case["parameters"].get("window").is_some() {
            rows.sort_by_key(|row| {
                (row["after"].as_u64(), row["window"][1].as_u64(), row["key"].to_string())
            });
        }
        rows
    };
    let list = |name: &str| case[name].as_array().map_or(&[][..], Vec::as_slice);
    let different = first_difference(list("input"), &sorted(list("output")), &sorted(rows));
    // Kafka Streams also counts records that are late for some of their windows only.
    let has_output = |step: &&Json| list("output").iter().any(|row| row["after"] == **step);
    let recorded: Json = list("dropped").iter().filter(|step| !has_output(step)).cloned().collect();
    let describe_drops = || format!("  dropped\n    recorded {recorded}\n    got      {dropped:?}");
    different.or_else(|| (recorded != json!(dropped)).then(describe_drops))
}

/// Replays a case on an application with one task and a broker.
struct Replayer<'a> {
    steps: &'a [Json],
    quirk: Quirk,
    operators: VecDeque<Operator>,
    topics: Topics,
    producer: TopicProducer,
    transactional: bool,
    /// State snapshots. A changelog record holds an index into this list.
    states: Vec<Vec<HarnessSnapshot>>,
    /// Index of the first uncommitted step.
    committed: usize,
    /// Next offset to read from the output topic.
    output_offset: u64,
    rows: Vec<Json>,
    dropped: Vec<usize>,
}

const OUTPUT: SmolStr = SmolStr::new_static("output");
const CHANGELOG: SmolStr = SmolStr::new_static("changelog");

impl<'a> Replayer<'a> {
    fn new(case: &'a Json, operators: VecDeque<Operator>, quirk: Quirk) -> Self {
        let transactional = case["parameters"]["processing_guarantee"] == "exactly_once_v2";
        let mut topics = Topics::new(BrokerSettings::default());
        for topic in [OUTPUT, CHANGELOG] {
            topics.create(&topic, 1, TopicSettings::default(), 0).expect("it is the first one");
        }
        let id = if transactional { "application" } else { "" };
        let settings = ProducerSettings { transactional_id: id.into(), ..Default::default() };
        let states = vec![operators.iter().map(|of| of.task.snapshot()).collect()];
        Replayer {
            steps: case["input"].as_array().map_or(&[][..], Vec::as_slice),
            quirk,
            operators,
            topics,
            producer: TopicProducer::new(settings),
            transactional,
            states,
            committed: 0,
            output_offset: 0,
            rows: Vec::new(),
            dropped: Vec::new(),
        }
    }

    fn run_all(&mut self) -> Result<(), String> {
        self.begin(true)?;
        let events = || self.steps.iter().filter_map(|step| step["event"].as_str());
        let commits = events().any(|event| event == "commit");
        // Until the application starts, records wait in their topic.
        let mut is_running =
            events().find(|event| ["start", "stop"].contains(event)) != Some("start");
        let mut failed = Vec::new();
        for (number, step) in self.steps.iter().enumerate() {
            match step["event"].as_str() {
                // None of these operators uses the wall clock.
                None if !is_running || step.get("advance_wall_clock_ms").is_some() => {}
                None => {
                    self.process(number)?;
                    let fails = step["value"].as_str().filter(|value| value.starts_with("fail"));
                    if let Some(value) = fails.filter(|value| !failed.contains(value)) {
                        failed.push(value);
                        self.rows.push(json!({"after": number, "error": "IllegalStateException"}));
                        self.fail(number)?;
                    }
                    if !commits {
                        self.commit(number + 1)?;
                    }
                }
                Some("commit") => self.commit(number + 1)?,
                Some("stop") => {
                    self.commit(number + 1)?;
                    is_running = false;
                }
                Some("start") => {
                    self.resume(number)?;
                    self.commit(number + 1)?;
                    is_running = true;
                }
                Some(event) if event.starts_with("restart") => {
                    self.commit(number + 1)?;
                    self.restore()?;
                    if self.quirk == Quirk::RepeatsPunctuation {
                        let times = self.steps[..number].iter().map(|of| of["timestamp"].as_i64());
                        let now = Value::Int(times.max().flatten().unwrap_or_default());
                        let call = (Value::Null, now.as_int().unwrap_or_default(), now);
                        self.send(OUTPUT, &operators::row(&call).to_string())?;
                    }
                }
                Some(event) => return Err(format!("unknown event `{event}`")),
            }
            self.collect_output(number)?;
        }
        Ok(())
    }

    fn begin(&mut self, first: bool) -> Result<(), String> {
        if !self.transactional {
            return Ok(());
        }
        self.topics.write_markers(0);
        let init = if first { self.producer.init(&mut self.topics, 0) } else { Ok(()) };
        init.and_then(|()| self.producer.begin()).map_err(|error| error.to_string())
    }

    fn commit(&mut self, up_to: usize) -> Result<(), String> {
        self.committed = up_to;
        if self.transactional {
            self.producer.commit(&mut self.topics).map_err(|error| error.to_string())?;
        }
        self.begin(false)
    }

    /// Aborts the transaction of a task that failed at step `number`, and resumes with a new task.
    fn fail(&mut self, number: usize) -> Result<(), String> {
        if self.transactional {
            self.producer.abort(&mut self.topics).map_err(|error| error.to_string())?;
        }
        self.begin(false)?;
        self.resume(number)
    }

    /// Restores from the changelog and reprocesses the uncommitted records up to step `number`.
    fn resume(&mut self, number: usize) -> Result<(), String> {
        self.restore()?;
        let uncommitted = self.committed..=number;
        uncommitted
            .filter(|at| self.steps[*at]["event"].is_null())
            .try_for_each(|at| self.process(at))
    }

    fn send(&mut self, topic: SmolStr, value: &str) -> Result<(), String> {
        let record = TopicRecord::new(0, None, Some(value.as_bytes()));
        let record = OutgoingRecord { topic, partition: Some(0), record };
        let sent = self.producer.send(&mut self.topics, vec![record], 0);
        let sent = sent.and_then(|results| results.into_iter().collect::<Result<Vec<_>, _>>());
        sent.map(|_| ()).map_err(|error| error.to_string())
    }

    /// Returns the committed values of a topic from offset `from`, and the next offset.
    fn fetch(&self, topic: SmolStr, from: u64) -> Result<(Vec<String>, u64), String> {
        let log = self.topics.log(&TopicPartition { topic, partition: 0 });
        let fetched = log.and_then(|log| log.fetch(from, Isolation::ReadCommitted, u64::MAX));
        let (records, next) = fetched.map_err(|error| error.to_string())?;
        let text = |value: &[u8]| String::from_utf8_lossy(value).into_owned();
        let values = records.iter().filter_map(|of| of.record.value.as_deref().map(text));
        Ok((values.collect(), next))
    }

    /// Restores the operators from the last state in the changelog.
    fn restore(&mut self) -> Result<(), String> {
        let (values, _) = self.fetch(CHANGELOG, 0)?;
        let last = values.last().and_then(|number| number.parse::<usize>().ok()).unwrap_or(0);
        for (operator, state) in self.operators.iter_mut().zip(&self.states[last]) {
            operator.task.restore(state, operator.keeps_time);
        }
        Ok(())
    }

    /// Collects the new records of the output topic.
    fn collect_output(&mut self, number: usize) -> Result<(), String> {
        let (values, next) = self.fetch(OUTPUT, self.output_offset)?;
        self.output_offset = next;
        for value in values {
            let mut row: Json = serde_json::from_str(&value).map_err(|error| error.to_string())?;
            row["after"] = json!(number);
            let begins = row["window"][0].as_i64().unwrap_or_default();
            if begins >= 0 || self.quirk != Quirk::BeginsAtZero {
                self.rows.push(row);
            }
        }
        Ok(())
    }

    /// Passes the record of a step through all operators.
    fn process(&mut self, number: usize) -> Result<(), String> {
        let step = &self.steps[number];
        let time = step["timestamp"].as_i64().ok_or_else(|| format!("unknown step {step}"))?;
        let value = match &step["value"] {
            Json::Null => Value::Null,
            Json::String(text) => Value::from(text.as_str()),
            number => Value::Int(number.as_i64().unwrap_or_default()),
        };
        let Some(key) = step["key"].as_str() else {
            self.dropped.push(number);
            return Ok(());
        };
        let mut tuples = vec![(Value::from(key), time, value)];
        for operator in &mut self.operators {
            let mut next = Vec::new();
            for tuple in tuples {
                match operator.process(tuple)? {
                    Some(results) => next.extend(results),
                    None => self.dropped.push(number),
                }
            }
            tuples = next;
        }
        self.states.push(self.operators.iter().map(|of| of.task.snapshot()).collect());
        self.send(CHANGELOG, &(self.states.len() - 1).to_string())?;
        tuples.iter().try_for_each(|tuple| self.send(OUTPUT, &operators::row(tuple).to_string()))
    }
}
