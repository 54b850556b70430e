//! Replays the steps of a case in virtual time.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};
use stormglass_cluster::cluster::topics_between_jobs::Isolation;
use stormglass_connectors::kafka::model::broker::Topics;
use stormglass_connectors::kafka::model::consumer::TopicConsumer;
use stormglass_connectors::kafka::model::error::TopicError;
use stormglass_connectors::kafka::model::membership::GroupMember;
use stormglass_connectors::kafka::model::producer::TopicProducer;
use stormglass_connectors::kafka::model::record::{
    BatchContent, Marker, TopicPartition, TopicRecord,
};
use stormglass_connectors::kafka::model::settings::{
    BrokerSettings, ProducerSettings, TopicSettings,
};
use stormglass_connectors::kafka::model::transactions::TransactionState;

use super::step::{CaseError, Step, setting_text};

/// The time at which each case starts, in milliseconds since 1970.
const START: i64 = 1_800_000_000_000;

/// Topic settings that affect only how Kafka stores records and are invisible to clients.
const IGNORED_SETTINGS: [&str; 5] =
    ["compression.type", "file.delete.delay.ms", "flush.ms", "index.interval.bytes", "preallocate"];

/// Reason why a step failed.
pub(crate) enum Failure {
    /// A regular Kafka error, which the case may expect.
    Error(TopicError),
    /// The test does not support the step.
    Unknown(CaseError),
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

impl From<CaseError> for Failure {
    fn from(unknown: CaseError) -> Self {
        Failure::Unknown(unknown)
    }
}

pub(crate) struct Replayer<'a> {
    pub(crate) topics: Topics,
    pub(crate) now: i64,
    parameters: &'a Value,
    /// Prefix that the recorder added to topic names. Kafka orders partitions by the full name.
    prefix: String,
    /// Topic names without the prefix.
    pub(crate) topic_names: Vec<String>,
    pub(crate) producers: BTreeMap<&'a str, TopicProducer>,
    pub(crate) members: BTreeMap<&'a str, TopicConsumer>,
    /// Members that do not poll.
    pub(crate) stalled: BTreeSet<&'a str>,
    pub(crate) saved_members: BTreeMap<&'a str, GroupMember>,
    pub(crate) rows: Vec<Value>,
    /// Partitions in the order in which the partitioner chose them.
    pub(crate) seen_partitions: Vec<u32>,
    step: usize,
    /// Interval in milliseconds between checks for expired producer ids and group offsets.
    expiry_interval: i64,
}

impl<'a> Replayer<'a> {
    pub(crate) fn new(case: &'a Value) -> Result<Self, CaseError> {
        let parameters = &case["parameters"];
        let known = ["topics", "producers", "broker", "timestamps", "partitioner", "events"];
        for name in parameters.as_object().into_iter().flat_map(Map::keys) {
            if !known.contains(&name.as_str()) && name != "partitions_by_appearance" {
                return Err(format!("the parameter `{name}` is not known"));
            }
        }
        let mut broker = BrokerSettings { consumer_session_timeout: 2_000, ..Default::default() };
        let mut expiry_check = 600_000;
        for (name, value) in parameters["broker"].as_object().into_iter().flatten() {
            let value = setting_text(value);
            match name.as_str() {
                "producer.id.expiration.check.interval.ms"
                | "transaction.remove.expired.transaction.cleanup.interval.ms"
                | "offsets.retention.check.interval.ms" => {
                    expiry_check = value.parse().map_err(|_| format!("{name}: `{value}`"))?;
                }
                _ => broker.set(name, &value).map_err(|error| format!("{name}: {error:?}"))?,
            }
        }
        let mut play = Replayer {
            topics: Topics::new(broker),
            now: START,
            parameters,
            prefix: format!("{}.0.", case["case"].as_str().unwrap_or_default()),
            topic_names: Vec::new(),
            producers: BTreeMap::new(),
            members: BTreeMap::new(),
            stalled: BTreeSet::new(),
            saved_members: BTreeMap::new(),
            rows: Vec::new(),
            seen_partitions: Vec::new(),
            step: 0,
            expiry_interval: expiry_check,
        };
        let default = json!({"t": {}});
        let topics = parameters.get("topics").unwrap_or(&default);
        for (name, values) in topics.as_object().into_iter().flatten() {
            let mut settings = TopicSettings { retention: -1, ..TopicSettings::default() };
            let mut partitions = 1;
            for (name, value) in values.as_object().into_iter().flatten() {
                match (name.as_str(), value.as_u64()) {
                    ("partitions", Some(count)) => partitions = count as u32,
                    _ => apply_setting(&mut settings, name, value)?,
                }
            }
            let created =
                play.topics.create(&play.full_name(name).into(), partitions, settings, START);
            created.map_err(TopicError::exception)?;
            play.topic_names.push(name.clone());
        }
        Ok(play)
    }

    pub(crate) fn run_all(mut self, steps: &'a [Value]) -> Result<Vec<Value>, CaseError> {
        for (number, value) in steps.iter().enumerate() {
            self.step = number;
            match self.run(Step::new(value)?) {
                Ok(()) => {}
                Err(Failure::Error(error)) => self.output(json!({"error": error.exception()})),
                Err(Failure::Unknown(what)) => return Err(format!("step {number}: {what}")),
            }
            self.advance(5);
        }
        Ok(self.rows)
    }

    pub(crate) fn full_name(&self, topic: &str) -> String {
        format!("{}{topic}", self.prefix)
    }

    pub(crate) fn has_flag(&self, parameter: &str) -> bool {
        self.parameters[parameter] == true
    }

    pub(crate) fn short_name(&self, partition: &TopicPartition) -> String {
        format!("{}-{}", &partition.topic[self.prefix.len()..], partition.partition)
    }

    /// Adds a row of output for the current step.
    pub(crate) fn output(&mut self, mut row: Value) {
        row["after"] = self.step.into();
        self.rows.push(row);
    }

    /// Formats a timestamp as the recorder does: times close to the start of the case become "now".
    pub(crate) fn format_time(&self, time: i64) -> Value {
        match time - START {
            -1_000..600_000 => "now".into(),
            _ => time.into(),
        }
    }

    /// Advances virtual time and runs the broker's periodic tasks at the intervals that the
    /// recorder configured.
    pub(crate) fn advance(&mut self, ms: i64) {
        let end = self.now + ms;
        while self.now < end {
            self.now = end.min((self.now / 100 + 1) * 100);
            let due = |interval| self.now % interval == 0;
            if due(100) {
                self.topics.abort_expired_transactions(self.now);
                for member in self.members.values_mut() {
                    member.heartbeat(&mut self.topics, self.now);
                }
                self.topics.expire_members(self.now);
            }
            if due(200) {
                self.topics.compact(self.now);
            }
            if due(300) {
                self.topics.apply_retention(self.now);
            }
            if due(self.expiry_interval) {
                self.topics.forget_expired(self.now);
            }
        }
    }

    /// Waits until retention and compaction have not changed the partition for two seconds.
    fn settle_log(&mut self, partition: &TopicPartition) -> Result<(), TopicError> {
        let (mut before, mut stable_rounds) = (Vec::new(), 0);
        while stable_rounds < 20 {
            self.advance(100);
            let segments = self.topics.log(partition)?.segments().iter();
            let current: Vec<_> =
                segments.map(|segment| (segment.base, segment.batches.clone())).collect();
            stable_rounds = if current == before { stable_rounds + 1 } else { 0 };
            before = current;
        }
        Ok(())
    }

    pub(crate) fn producer_settings(&self, name: &str) -> Result<ProducerSettings, CaseError> {
        let mut settings = ProducerSettings::default();
        for (name, value) in self.parameters["producers"][name].as_object().into_iter().flatten() {
            if !["linger.ms", "compression.type"].contains(&name.as_str()) {
                let set = settings.set(name, &setting_text(value));
                set.map_err(|_| format!("the producer's setting `{name}` is not known"))?;
            }
        }
        Ok(settings)
    }

    fn run(&mut self, step: Step<'a>) -> Result<(), Failure> {
        let topic = step.optional_text("topic").unwrap_or(&self.topic_names[0]).to_owned();
        let partition = step.optional_number("partition").unwrap_or(0) as u32;
        let at = TopicPartition { topic: self.full_name(&topic).into(), partition };
        let now = self.now;
        match step.text("do")? {
            "send" | "init" | "begin" | "commit" | "abort" | "close" | "send_offsets" => {
                return self.produce(step, &at);
            }
            "read" | "join" | "leave" | "die" | "vanish" | "stall" | "go_on" | "settle"
            | "remember" | "poll" | "commit_offsets" | "position" => {
                return self.consume(step, &at);
            }
            "transaction" => {
                step.check_fields("producer")?;
                let settings =
                    self.producer_settings(step.optional_text("producer").unwrap_or("p"))?;
                let (state, epoch) = self.topics.transaction(&settings.transactional_id)?;
                let state = match state {
                    TransactionState::Empty => "Empty",
                    TransactionState::Ongoing => "Ongoing",
                    TransactionState::Complete(Marker::Commit) => "CompleteCommit",
                    TransactionState::Complete(Marker::Abort) => "CompleteAbort",
                };
                self.output(json!({"state": state, "epoch": epoch}));
            }
            "offsets" => {
                step.check_fields("topic partition")?;
                let log = self.topics.log(&at)?;
                let stable = log.range(Isolation::ReadCommitted).end;
                let all = log.range(Isolation::ReadUncommitted);
                self.output(json!({"beginning": all.start, "end_read_uncommitted": all.end,
                    "end_read_committed": stable}));
            }
            "find_time" => {
                step.check_fields("topic partition timestamp isolation")?;
                let isolation = isolation(step)?;
                let log = self.topics.log(&at)?;
                let found = log.offset_for_time(step.number("timestamp")?, isolation);
                self.output(match found {
                    Some((offset, time)) => {
                        json!({"found": offset, "timestamp": self.format_time(time)})
                    }
                    None => json!({"found": null}),
                });
            }
            "find_latest_timestamp" => {
                step.check_fields("topic partition")?;
                let found = self.topics.log(&at)?.offset_of_max_timestamp();
                let (offset, time) = found.map_or((-1, -1), |(offset, time)| (offset as i64, time));
                self.output(json!({"found": offset, "timestamp": self.format_time(time)}));
            }
            "delete_records" => {
                step.check_fields("topic partition before")?;
                let before = u64::try_from(step.number("before")?).ok();
                let beginning = self.topics.delete_records(&at, before)?;
                self.output(json!({"beginning": beginning}));
            }
            "log" => {
                step.check_fields("topic partition")?;
                self.dump_log(&at)?;
            }
            "wait" => {
                step.check_fields("topic partition ms")?;
                match step.optional_number("ms") {
                    Some(ms) => self.advance(ms),
                    None => self.settle_log(&at)?,
                }
            }
            "configure" => {
                step.check_fields("topic set")?;
                let settings = &mut self.topics.topic_mut(&at.topic)?.settings;
                for (name, value) in step.0["set"].as_object().into_iter().flatten() {
                    apply_setting(settings, name, value)?;
                }
            }
            "partitions" => {
                step.check_fields("topic count")?;
                self.topics.add_partitions(&at.topic, step.number("count")? as u32, now)?;
            }
            "create_again" => {
                step.check_fields("topic")?;
                let partitions = self.topics.topic(&at.topic)?.partitions();
                self.topics.delete(&at.topic)?;
                let settings = TopicSettings { retention: -1, ..TopicSettings::default() };
                self.topics.create(&at.topic, partitions, settings, now)?;
            }
            "committed" => {
                step.check_fields("group")?;
                let group = step.optional_text("group").unwrap_or("g").into();
                let group = self.topics.group(&group).into_iter();
                let offsets = group.flat_map(|group| group.offsets());
                let all = offsets.map(|(at, offset)| (self.short_name(at), Value::from(offset)));
                let row = Value::Object(all.collect());
                self.output(row);
            }
            what => return Err(format!("the step `{what}` is not known").into()),
        }
        Ok(())
    }

    fn dump_log(&mut self, partition: &TopicPartition) -> Result<(), TopicError> {
        for segment in self.topics.log(partition)?.segments().to_vec() {
            let base = segment.base;
            for batch in &segment.batches {
                if batch.is_empty() {
                    let range = [batch.base_offset, batch.last_offset];
                    self.output(json!({"segment": base, "empty_batch": range}));
                }
                if let BatchContent::Control(Some(marker)) = batch.content {
                    let marker = if marker == Marker::Commit { "commit" } else { "abort" };
                    let row =
                        json!({"segment": base, "offset": batch.last_offset, "marker": marker});
                    self.output_timed(row, batch.max_timestamp);
                }
                for stored in batch.records().iter() {
                    let row = json!({"segment": base, "offset": stored.offset});
                    self.output_record(row, &stored.record);
                }
            }
            if segment.batches.is_empty() {
                self.output(json!({"segment": base, "empty": true}));
            }
        }
        Ok(())
    }

    /// Outputs a row with the fields of a record added. Strips the dots that pad the value, as the
    /// recorder does.
    pub(crate) fn output_record(&mut self, mut row: Value, record: &TopicRecord) {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if let Some(key) = &record.key {
            row["key"] = text(key).into();
        }
        let value = record.value.as_ref().map(|value| text(value).trim_end_matches('.').to_owned());
        row["value"] = value.into();
        self.output_timed(row, record.timestamp);
    }

    pub(crate) fn output_timed(&mut self, mut row: Value, time: i64) {
        if self.has_flag("timestamps") {
            row["timestamp"] = self.format_time(time);
        }
        self.output(row);
    }
}

pub(crate) fn isolation(step: Step<'_>) -> Result<Isolation, CaseError> {
    match step.optional_text("isolation") {
        None | Some("read_uncommitted") => Ok(Isolation::ReadUncommitted),
        Some("read_committed") => Ok(Isolation::ReadCommitted),
        Some(other) => Err(format!("the isolation level `{other}` is not known")),
    }
}

fn apply_setting(settings: &mut TopicSettings, name: &str, value: &Value) -> Result<(), CaseError> {
    match settings.set(name, &setting_text(value)) {
        Err(_) if !IGNORED_SETTINGS.contains(&name) => {
            Err(format!("`{name}` = {value} is not known"))
        }
        _ => Ok(()),
    }
}
