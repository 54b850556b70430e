//! Plays the steps of a case in virtual time.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};
use stormglass_engine::connectors::kafka::model::broker::Topics;
use stormglass_engine::connectors::kafka::model::consumer::TopicConsumer;
use stormglass_engine::connectors::kafka::model::error::TopicError;
use stormglass_engine::connectors::kafka::model::groups::GroupMember;
use stormglass_engine::connectors::kafka::model::log::Isolation;
use stormglass_engine::connectors::kafka::model::producer::TopicProducer;
use stormglass_engine::connectors::kafka::model::record::{
    BatchContent, Marker, TopicPartition, TopicRecord,
};
use stormglass_engine::connectors::kafka::model::settings::{
    BrokerSettings, ProducerSettings, TopicSettings,
};
use stormglass_engine::connectors::kafka::model::transactions::TransactionState;

use super::step::{Step, Unknown, plain};

/// The time at which each case starts, in milliseconds since 1970.
const START: i64 = 1_800_000_000_000;

/// Settings of topics that change how Kafka stores records, not what a client sees.
const NO_EFFECT: [&str; 5] =
    ["compression.type", "file.delete.delay.ms", "flush.ms", "index.interval.bytes", "preallocate"];

/// Why a step did not work.
pub(crate) enum Failure {
    /// As it was to be; the case may expect it.
    Error(TopicError),
    /// The test cannot play the step.
    Unknown(Unknown),
}

impl From<TopicError> for Failure {
    fn from(error: TopicError) -> Self {
        Failure::Error(error)
    }
}

impl From<&str> for Failure {
    fn from(unknown: &str) -> Self {
        Failure::Unknown(unknown.into())
    }
}

impl From<Unknown> for Failure {
    fn from(unknown: Unknown) -> Self {
        Failure::Unknown(unknown)
    }
}

pub(crate) struct Play<'a> {
    pub(crate) topics: Topics,
    pub(crate) now: i64,
    parameters: &'a Value,
    /// The recorder gave topics names of their own; Kafka orders partitions by the whole name.
    prefix: String,
    /// Names of the topics without prefix.
    pub(crate) names: Vec<String>,
    pub(crate) producers: BTreeMap<&'a str, TopicProducer>,
    pub(crate) members: BTreeMap<&'a str, TopicConsumer>,
    pub(crate) remembered: BTreeMap<&'a str, GroupMember>,
    pub(crate) rows: Vec<Value>,
    /// Partitions in the order in which the partitioner chose them.
    pub(crate) appeared: Vec<u32>,
    step: usize,
    /// Milliseconds between two looks for idle producers and groups.
    expiry_check: i64,
}

impl<'a> Play<'a> {
    pub(crate) fn new(case: &'a Value) -> Result<Self, Unknown> {
        let parameters = &case["parameters"];
        let known = ["topics", "producers", "broker", "timestamps", "partitioner"];
        for name in parameters.as_object().into_iter().flat_map(Map::keys) {
            if !known.contains(&name.as_str()) && name != "partitions_by_appearance" {
                return Err(format!("the parameter `{name}` is not known"));
            }
        }
        let (mut broker, mut expiry_check) = (BrokerSettings::default(), 600_000);
        for (name, value) in parameters["broker"].as_object().into_iter().flatten() {
            let value = plain(value);
            match name.as_str() {
                "producer.id.expiration.check.interval.ms"
                | "offsets.retention.check.interval.ms" => {
                    expiry_check = value.parse().map_err(|_| format!("{name}: `{value}`"))?;
                }
                _ => broker.set(name, &value).map_err(|error| format!("{name}: {error}"))?,
            }
        }
        let mut play = Play {
            topics: Topics::new(broker),
            now: START,
            parameters,
            prefix: format!("{}.0.", case["case"].as_str().unwrap_or_default()),
            names: Vec::new(),
            producers: BTreeMap::new(),
            members: BTreeMap::new(),
            remembered: BTreeMap::new(),
            rows: Vec::new(),
            appeared: Vec::new(),
            step: 0,
            expiry_check,
        };
        let default = json!({"t": {}});
        let topics = parameters.get("topics").unwrap_or(&default);
        for (name, values) in topics.as_object().into_iter().flatten() {
            let mut settings = TopicSettings { retention: -1, ..TopicSettings::default() };
            let mut partitions = 1;
            for (name, value) in values.as_object().into_iter().flatten() {
                match (name.as_str(), value.as_u64()) {
                    ("partitions", Some(count)) => partitions = count as u32,
                    _ => set(&mut settings, name, value)?,
                }
            }
            let created = play.topics.create(&play.full(name).into(), partitions, settings, START);
            created.map_err(|error| error.to_string())?;
            play.names.push(name.clone());
        }
        Ok(play)
    }

    pub(crate) fn all(mut self, steps: &'a [Value]) -> Result<Vec<Value>, Unknown> {
        for (number, value) in steps.iter().enumerate() {
            self.step = number;
            match self.run(Step::new(value)?) {
                Ok(()) => {}
                Err(Failure::Error(error)) => self.row(json!({"error": error.exception()})),
                Err(Failure::Unknown(what)) => return Err(format!("step {number}: {what}")),
            }
            self.pass(5);
        }
        Ok(self.rows)
    }

    pub(crate) fn full(&self, topic: &str) -> String {
        format!("{}{topic}", self.prefix)
    }

    pub(crate) fn is(&self, parameter: &str) -> bool {
        self.parameters[parameter] == true
    }

    pub(crate) fn short(&self, partition: &TopicPartition) -> String {
        format!("{}-{}", &partition.topic[self.prefix.len()..], partition.partition)
    }

    /// Adds a row of output for the current step.
    pub(crate) fn row(&mut self, mut row: Value) {
        row["after"] = self.step.into();
        self.rows.push(row);
    }

    /// A timestamp as the recorder shows it.
    pub(crate) fn time(&self, time: i64) -> Value {
        match time - START {
            -1_000..600_000 => "now".into(),
            _ => time.into(),
        }
    }

    /// Lets time pass, and the broker do what it does periodically. Intervals are the recorder's.
    pub(crate) fn pass(&mut self, ms: i64) {
        let end = self.now + ms;
        while self.now < end {
            self.now = end.min((self.now / 100 + 1) * 100);
            let due = |interval| self.now % interval == 0;
            if due(100) {
                self.topics.abort_expired_transactions(self.now);
            }
            if due(200) {
                self.topics.compact(self.now);
            }
            if due(300) {
                self.topics.apply_retention(self.now);
            }
            if due(self.expiry_check) {
                self.topics.forget_expired(self.now);
            }
        }
    }

    /// Waits until retention and compaction have left the partition alone for two seconds.
    fn settle_log(&mut self, partition: &TopicPartition) -> Result<(), TopicError> {
        let (mut before, mut same) = (Vec::new(), 0);
        while same < 20 {
            self.pass(100);
            let segments = self.topics.log(partition)?.segments().iter();
            let now: Vec<_> = segments.map(|one| (one.base, one.batches.clone())).collect();
            same = if now == before { same + 1 } else { 0 };
            before = now;
        }
        Ok(())
    }

    pub(crate) fn producer(&self, name: &str) -> Result<ProducerSettings, Unknown> {
        let mut settings = ProducerSettings::default();
        for (name, value) in self.parameters["producers"][name].as_object().into_iter().flatten() {
            if !["linger.ms", "compression.type"].contains(&name.as_str()) {
                let set = settings.set(name, &plain(value));
                set.map_err(|_| format!("the producer's setting `{name}` is not known"))?;
            }
        }
        Ok(settings)
    }

    fn run(&mut self, step: Step<'a>) -> Result<(), Failure> {
        let topic = step.text_of("topic").unwrap_or(&self.names[0]).to_owned();
        let partition = step.number_of("partition").unwrap_or(0) as u32;
        let at = TopicPartition { topic: self.full(&topic).into(), partition };
        let now = self.now;
        match step.text("do")? {
            "send" | "init" | "begin" | "commit" | "abort" | "close" | "send_offsets" => {
                return self.produce(step, &at);
            }
            "read" | "join" | "leave" | "remember" | "poll" | "commit_offsets" | "position" => {
                return self.consume(step, &at);
            }
            "transaction" => {
                step.only("producer")?;
                let settings = self.producer(step.text_of("producer").unwrap_or("p"))?;
                let (state, epoch) = self.topics.transaction(&settings.transactional_id)?;
                let state = match state {
                    TransactionState::Empty => "Empty",
                    TransactionState::Ongoing => "Ongoing",
                    TransactionState::Complete(Marker::Commit) => "CompleteCommit",
                    TransactionState::Complete(Marker::Abort) => "CompleteAbort",
                };
                self.row(json!({"state": state, "epoch": epoch}));
            }
            "offsets" => {
                step.only("topic partition")?;
                let log = self.topics.log(&at)?;
                let stable = log.range(Isolation::ReadCommitted).end;
                let all = log.range(Isolation::ReadUncommitted);
                self.row(json!({"beginning": all.start, "end_read_uncommitted": all.end,
                    "end_read_committed": stable}));
            }
            "find_time" => {
                step.only("topic partition timestamp isolation")?;
                let isolation = isolation(step)?;
                let log = self.topics.log(&at)?;
                let found = log.find_time(step.number("timestamp")?, isolation);
                self.row(match found {
                    Some((offset, time)) => json!({"found": offset, "timestamp": self.time(time)}),
                    None => json!({"found": null}),
                });
            }
            "find_latest_timestamp" => {
                step.only("topic partition")?;
                let found = self.topics.log(&at)?.find_newest();
                let (offset, time) = found.map_or((-1, -1), |(offset, time)| (offset as i64, time));
                self.row(json!({"found": offset, "timestamp": self.time(time)}));
            }
            "delete_records" => {
                step.only("topic partition before")?;
                let before = u64::try_from(step.number("before")?).ok();
                let beginning = self.topics.delete_records(&at, before)?;
                self.row(json!({"beginning": beginning}));
            }
            "log" => {
                step.only("topic partition")?;
                self.log(&at)?;
            }
            "wait" => {
                step.only("topic partition ms")?;
                match step.number_of("ms") {
                    Some(ms) => self.pass(ms),
                    None => self.settle_log(&at)?,
                }
            }
            "configure" => {
                step.only("topic set")?;
                let settings = &mut self.topics.topic_mut(&at.topic)?.settings;
                for (name, value) in step.0["set"].as_object().into_iter().flatten() {
                    set(settings, name, value)?;
                }
            }
            "partitions" => {
                step.only("topic count")?;
                self.topics.add_partitions(&at.topic, step.number("count")? as u32, now)?;
            }
            "create_again" => {
                step.only("topic")?;
                let partitions = self.topics.topic(&at.topic)?.partitions();
                self.topics.delete(&at.topic)?;
                let settings = TopicSettings { retention: -1, ..TopicSettings::default() };
                self.topics.create(&at.topic, partitions, settings, now)?;
            }
            "committed" => {
                step.only("group")?;
                let group = step.text_of("group").unwrap_or("g").into();
                let group = self.topics.group(&group).into_iter();
                let offsets = group.flat_map(|group| group.offsets());
                let all = offsets.map(|(at, offset)| (self.short(at), Value::from(offset)));
                let row = Value::Object(all.collect());
                self.row(row);
            }
            what => return Err(format!("the step `{what}` is not known").into()),
        }
        Ok(())
    }

    fn log(&mut self, partition: &TopicPartition) -> Result<(), TopicError> {
        for segment in self.topics.log(partition)?.segments().to_vec() {
            let base = segment.base;
            for batch in &segment.batches {
                if batch.is_empty() {
                    let range = [batch.first, batch.last];
                    self.row(json!({"segment": base, "empty_batch": range}));
                }
                if let BatchContent::Control(Some(marker)) = batch.content {
                    let marker = if marker == Marker::Commit { "commit" } else { "abort" };
                    let row = json!({"segment": base, "offset": batch.last, "marker": marker});
                    self.timed_row(row, batch.timestamp);
                }
                for stored in batch.records() {
                    let row = json!({"segment": base, "offset": stored.offset});
                    self.record_row(row, &stored.record);
                }
            }
            if segment.batches.is_empty() {
                self.row(json!({"segment": base, "empty": true}));
            }
        }
        Ok(())
    }

    /// A row that ends with a record. The recorder removes the dots that fill a value up.
    pub(crate) fn record_row(&mut self, mut row: Value, record: &TopicRecord) {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if let Some(key) = &record.key {
            row["key"] = text(key).into();
        }
        let value = record.value.as_ref().map(|value| text(value).trim_end_matches('.').to_owned());
        row["value"] = value.into();
        self.timed_row(row, record.timestamp);
    }

    pub(crate) fn timed_row(&mut self, mut row: Value, time: i64) {
        if self.is("timestamps") {
            row["timestamp"] = self.time(time);
        }
        self.row(row);
    }
}

pub(crate) fn isolation(step: Step<'_>) -> Result<Isolation, Unknown> {
    match step.text_of("isolation") {
        None | Some("read_uncommitted") => Ok(Isolation::ReadUncommitted),
        Some("read_committed") => Ok(Isolation::ReadCommitted),
        Some(other) => Err(format!("the isolation level `{other}` is not known")),
    }
}

fn set(settings: &mut TopicSettings, name: &str, value: &Value) -> Result<(), Unknown> {
    match settings.set(name, &plain(value)) {
        Err(_) if !NO_EFFECT.contains(&name) => Err(format!("`{name}` = {value} is not known")),
        _ => Ok(()),
    }
}
