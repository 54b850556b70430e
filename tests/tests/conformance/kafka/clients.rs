//! Steps of producers and consumers.

use serde_json::{Value, json};
use smol_str::SmolStr;
use stormglass_engine::connectors::kafka::model::broker::Topic;
use stormglass_engine::connectors::kafka::model::consumer::{
    ConsumerSettings, ResetPolicy, TopicConsumer,
};
use stormglass_engine::connectors::kafka::model::error::TopicError;
use stormglass_engine::connectors::kafka::model::groups::{GroupMember, GroupProtocol};
use stormglass_engine::connectors::kafka::model::producer::{OutgoingRecord, TopicProducer};
use stormglass_engine::connectors::kafka::model::record::{
    StoredRecord, TopicPartition, TopicRecord,
};

use super::play::{Failure, Play, isolation};
use super::step::{Step, Unknown, duration};

impl<'a> Play<'a> {
    pub(crate) fn produce(&mut self, step: Step<'a>, at: &TopicPartition) -> Result<(), Failure> {
        let name = step.text_of("producer").unwrap_or("p");
        let settings = self.producer(name)?;
        let mut producer =
            self.producers.remove(name).unwrap_or_else(|| TopicProducer::new(settings));
        let now = self.now;
        let done = match step.text("do")? {
            "send" => self.send(&mut producer, step, at),
            "send_offsets" => self.send_offsets(&mut producer, step, at),
            call => {
                step.only("producer")?;
                let topics = &mut self.topics;
                let done = match call {
                    "init" => producer.init(topics, now),
                    "begin" => producer.begin(),
                    "commit" => producer.commit(topics),
                    "abort" => producer.abort(topics),
                    _ => {
                        producer.close(topics);
                        topics.write_markers(now);
                        return Ok(());
                    }
                };
                // The recorder waits for the markers, too.
                topics.write_markers(now);
                done.map_err(Failure::from)
            }
        };
        self.producers.insert(name, producer);
        done
    }

    fn send(
        &mut self,
        producer: &mut TopicProducer,
        step: Step<'_>,
        at: &TopicPartition,
    ) -> Result<(), Failure> {
        step.only("producer topic partition key value timestamp size records")?;
        let one = [Value::Object(step.0.clone())];
        let records = step.0.get("records").and_then(Value::as_array);
        let mut outgoing = Vec::new();
        for record in records.map_or(&one[..], Vec::as_slice) {
            let record = Step::new(record)?;
            record.only("producer topic partition key value timestamp size")?;
            let timestamp = match record.text_of("timestamp") {
                Some(relative) => self.now + duration(relative)?,
                None => record.number_of("timestamp").unwrap_or(self.now),
            };
            let dots = ".".repeat(record.number_of("size").unwrap_or(0) as usize);
            let value = record.text_of("value").map(|value| format!("{value}{dots}"));
            let partition = record.number_of("partition").map(|partition| partition as u32);
            outgoing.push(OutgoingRecord {
                topic: at.topic.clone(),
                partition: partition.or((!self.is("partitioner")).then_some(0)),
                record: TopicRecord::new(
                    timestamp,
                    record.text_of("key").map(str::as_bytes),
                    value.as_deref().map(str::as_bytes),
                ),
            });
        }
        for sent in producer.send(&mut self.topics, outgoing, self.now)? {
            match sent {
                Ok(sent) => {
                    let mut row = json!({"offset": sent.offset});
                    if self.topics.topic(&at.topic)?.partitions() > 1 {
                        row["partition"] = self.shown(sent.partition.partition);
                    }
                    self.timed_row(row, sent.timestamp);
                }
                Err(error) => self.row(json!({"error": error.exception()})),
            }
        }
        Ok(())
    }

    /// A partition's number, or where the partitioner draws it, its place in the order in which
    /// partitions appeared.
    fn shown(&mut self, partition: u32) -> Value {
        if !self.is("partitions_by_appearance") {
            return partition.into();
        }
        let known = self.appeared.iter().position(|one| *one == partition);
        let place = known.unwrap_or_else(|| {
            self.appeared.push(partition);
            self.appeared.len() - 1
        });
        format!("p{place}").into()
    }

    fn send_offsets(
        &mut self,
        producer: &mut TopicProducer,
        step: Step<'a>,
        at: &TopicPartition,
    ) -> Result<(), Failure> {
        step.only("producer topic partition group member remembered offset")?;
        let offset = step.number("offset")?.cast_unsigned();
        let remembered = step.text_of("remembered").map(|name| self.remembered.get(name));
        let member = step.text_of("member").map(|name| self.members.get(name)?.member.as_ref());
        let group = step.text_of("group").unwrap_or("g").into();
        let nobody = GroupMember { group, name: SmolStr::default(), generation: 0 };
        let member = remembered.or(member).unwrap_or(Some(&nobody));
        let member = member.ok_or("there is no such member")?;
        producer.send_offset(&mut self.topics, member, (at, offset), self.now)?;
        Ok(())
    }

    pub(crate) fn consume(&mut self, step: Step<'a>, at: &TopicPartition) -> Result<(), Failure> {
        let now = self.now;
        match step.text("do")? {
            "read" => return self.read(step, at),
            "join" => return self.join(step),
            _ => {}
        }
        let name = step.text("member")?;
        let mut member = self.members.remove(name).ok_or("there is no such member")?;
        let done = match step.text("do")? {
            "leave" => {
                step.only("member")?;
                member.close(&mut self.topics, now);
                self.settle();
                return Ok(());
            }
            "remember" => {
                step.only("member as")?;
                self.remembered.extend(step.text_of("as").zip(member.member.clone()));
                Ok(())
            }
            "commit_offsets" => {
                step.only("member topic partition offset")?;
                let done = match step.number_of("offset") {
                    Some(offset) => {
                        member.commit_offset(&mut self.topics, (at, offset.cast_unsigned()), now)
                    }
                    None => member.commit(&mut self.topics, now),
                };
                done.map_err(Failure::from)
            }
            "position" => {
                step.only("member topic partition")?;
                let position = self.position(&mut member, at, 60_000);
                position
                    .map(|position| self.row(json!({"member": name, "position": position})))
                    .map_err(Failure::from)
            }
            _ => self.poll(&mut member, step),
        };
        self.members.insert(name, member);
        done
    }

    fn join(&mut self, step: Step<'a>) -> Result<(), Failure> {
        step.only("member group protocol isolation reset max auto_commit")?;
        let name = step.text("member")?;
        let group = step.text_of("group").unwrap_or("g").into();
        let all: Vec<SmolStr> = self.names.iter().map(|name| self.full(name).into()).collect();
        let (settings, now) = (settings(step)?, self.now);
        let names = (&group, &name.into());
        let member = TopicConsumer::join(settings, &mut self.topics, names, &all, now);
        self.members.insert(name, member);
        self.settle();
        Ok(())
    }

    /// Lets the members take over their partitions for as long as the recorder does, and shows who
    /// has which.
    fn settle(&mut self) {
        for _ in 0..16 {
            for (name, mut member) in std::mem::take(&mut self.members) {
                match member.update(&mut self.topics, self.now) {
                    Ok(()) => {
                        self.members.insert(name, member);
                    }
                    Err(error) => {
                        member.close(&mut self.topics, self.now);
                        self.row(json!({"member": name, "error": error.exception()}));
                    }
                }
            }
            self.pass(100);
        }
        let assignments = self.members.iter().map(|(name, member)| {
            let owns = member.assignment().iter().map(|one| self.short(one)).collect::<Vec<_>>();
            json!({"member": name, "owns": owns})
        });
        for row in assignments.collect::<Vec<_>>() {
            self.row(row);
        }
    }

    /// The next offset of a consumer, which waits for it as Kafka's client does.
    fn position(
        &mut self,
        consumer: &mut TopicConsumer,
        at: &TopicPartition,
        timeout: i64,
    ) -> Result<u64, TopicError> {
        let end = self.now + timeout;
        loop {
            consumer.update(&mut self.topics, self.now)?;
            match consumer.position(at) {
                Some(position) => return Ok(position),
                None if self.now >= end => return Err(TopicError::Timeout),
                None => self.pass(100),
            }
        }
    }

    /// One call of `poll`, which waits up to 0.1 s for records.
    fn poll_once(
        &mut self,
        consumer: &mut TopicConsumer,
    ) -> Result<Vec<(TopicPartition, StoredRecord)>, TopicError> {
        let polled = consumer.poll(&mut self.topics, self.now)?;
        self.pass(if polled.is_empty() { 100 } else { 1 });
        Ok(polled)
    }

    fn read(&mut self, step: Step<'_>, at: &TopicPartition) -> Result<(), Failure> {
        step.only("topic partition from reset isolation max protocol")?;
        let from = step.number_of("from").map(i64::cast_unsigned);
        let mut reader = TopicConsumer::assign(settings(step)?, [(at.clone(), from)]);
        let (start, end) = (self.now, self.topics.log(at)?.range(isolation(step)?).end);
        while self.now < start + 500
            || self.position(&mut reader, at, 5_000)? < end && self.now < start + 10_000
        {
            for record in self.poll_once(&mut reader)? {
                self.show(&record, None);
            }
        }
        let position = self.position(&mut reader, at, 5_000)?;
        self.row(json!({"position": position}));
        Ok(())
    }

    fn poll(&mut self, member: &mut TopicConsumer, step: Step<'_>) -> Result<(), Failure> {
        step.only("member ms once")?;
        let (start, ms, once) = (self.now, step.number_of("ms"), step.is("once"));
        let isolation = member.settings.isolation;
        let mut ends = Vec::new();
        for partition in member.assignment() {
            let end = self.topics.log(&partition)?.range(isolation).end;
            ends.push((partition, end));
        }
        let mut seen = Vec::new();
        'poll: while self.now < start + ms.unwrap_or(10_000) {
            seen.extend(self.poll_once(member)?);
            if once && !seen.is_empty() {
                break;
            }
            if ms.is_none() && self.now > start + 500 {
                for (partition, end) in &ends {
                    if self.position(member, partition, 60_000)? < *end {
                        continue 'poll;
                    }
                }
                break;
            }
        }
        if !once {
            seen.sort_by(|(a, first), (b, second)| (a, first.offset).cmp(&(b, second.offset)));
        }
        for record in seen {
            self.show(&record, step.text_of("member"));
        }
        Ok(())
    }

    fn show(&mut self, (partition, stored): &(TopicPartition, StoredRecord), member: Option<&str>) {
        let mut row = json!({"offset": stored.offset});
        if let Some(member) = member {
            row["member"] = member.into();
        }
        if self.names.len() > 1 {
            let name = self.short(partition);
            row["topic"] = name.rsplit_once('-').map_or("", |(topic, _)| topic).into();
        }
        if self.topics.topic(&partition.topic).map_or(1, Topic::partitions) > 1 {
            row["partition"] = partition.partition.into();
        }
        self.record_row(row, &stored.record);
    }
}

/// Settings of a consumer. The recorder's defaults are not Kafka's.
fn settings(step: Step<'_>) -> Result<ConsumerSettings, Unknown> {
    let reset = match step.text_of("reset") {
        None | Some("earliest") => ResetPolicy::Earliest,
        Some("latest") => ResetPolicy::Latest,
        Some("none") => ResetPolicy::None,
        Some(other) => {
            let by = other.strip_prefix("by_duration:").map(duration);
            ResetPolicy::ByDuration(by.ok_or(format!("the policy `{other}` is not known"))??)
        }
    };
    let protocol = match step.text_of("protocol") {
        None | Some("classic") => GroupProtocol::Classic,
        Some("consumer") => GroupProtocol::Consumer,
        Some(other) => return Err(format!("the protocol `{other}` is not known")),
    };
    Ok(ConsumerSettings {
        isolation: isolation(step)?,
        reset,
        max_poll_records: step.number_of("max").map_or(500, |max| max as usize),
        auto_commit: step.is("auto_commit").then_some(5_000),
        protocol,
    })
}
