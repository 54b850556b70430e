//! Replay of producer and consumer steps.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use smol_str::SmolStr;
use stormglass_connectors::kafka::model::assignors::Assignor;
use stormglass_connectors::kafka::model::broker::Topic;
use stormglass_connectors::kafka::model::consumer::{ConsumerSettings, ResetPolicy, TopicConsumer};
use stormglass_connectors::kafka::model::error::TopicError;
use stormglass_connectors::kafka::model::membership::{GroupMember, GroupProtocol, MemberSettings};
use stormglass_connectors::kafka::model::producer::{OutgoingRecord, TopicProducer};
use stormglass_connectors::kafka::model::record::{StoredRecord, TopicPartition, TopicRecord};

use super::replay::{Failure, Replayer, isolation};
use super::step::{CaseError, Step, duration};

impl<'a> Replayer<'a> {
    pub(crate) fn produce(&mut self, step: Step<'a>, at: &TopicPartition) -> Result<(), Failure> {
        let name = step.optional_text("producer").unwrap_or("p");
        let settings = self.producer_settings(name)?;
        let id = settings.transactional_id.clone();
        let mut producer =
            self.producers.remove(name).unwrap_or_else(|| TopicProducer::new(settings));
        let now = self.now;
        let result = match step.text("do")? {
            "send" => self.send(&mut producer, step, at),
            "send_offsets" => self.send_offsets(&mut producer, step, at),
            call => {
                step.check_fields("producer")?;
                let topics = &mut self.topics;
                let done = match call {
                    "init" => producer.init(topics, now),
                    "begin" => producer.begin(),
                    "commit" => producer.commit(topics),
                    "abort" => producer.abort(topics),
                    _ => {
                        producer.close(topics);
                        topics.write_markers(now);
                        // The recorder asks for the state of the transaction.
                        if !id.is_empty() {
                            topics.transaction(&id)?;
                        }
                        return Ok(());
                    }
                };
                // The recorder waits for the markers, too.
                topics.write_markers(now);
                done.map_err(Failure::from)
            }
        };
        self.producers.insert(name, producer);
        result
    }

    fn send(
        &mut self,
        producer: &mut TopicProducer,
        step: Step<'_>,
        at: &TopicPartition,
    ) -> Result<(), Failure> {
        step.check_fields("producer topic partition key value timestamp size records")?;
        let single = [Value::Object(step.0.clone())];
        let records = step.0.get("records").and_then(Value::as_array);
        let mut outgoing = Vec::new();
        for record in records.map_or(&single[..], Vec::as_slice) {
            let record = Step::new(record)?;
            record.check_fields("producer topic partition key value timestamp size")?;
            let timestamp = match record.optional_text("timestamp") {
                Some(relative) => self.now + duration(relative)?,
                None => record.optional_number("timestamp").unwrap_or(self.now),
            };
            let dots = ".".repeat(record.optional_number("size").unwrap_or(0) as usize);
            let value = record.optional_text("value").map(|value| format!("{value}{dots}"));
            let partition = record.optional_number("partition").map(|partition| partition as u32);
            outgoing.push(OutgoingRecord {
                topic: at.topic.clone(),
                partition: partition.or((!self.has_flag("partitioner")).then_some(0)),
                record: TopicRecord::new(
                    timestamp,
                    record.optional_text("key").map(str::as_bytes),
                    value.as_deref().map(str::as_bytes),
                ),
            });
        }
        for sent in producer.send(&mut self.topics, outgoing, self.now)? {
            match sent {
                Ok(sent) => {
                    let mut row = json!({"offset": sent.offset});
                    if self.topics.topic(&at.topic)?.partitions() > 1 {
                        row["partition"] = self.partition_label(sent.partition.partition);
                    }
                    self.output_timed(row, sent.timestamp);
                }
                Err(error) => self.output(json!({"error": error.exception()})),
            }
        }
        Ok(())
    }

    /// Returns a partition's label in the output: its number or, if the partitioner chooses at
    /// random, its rank by first appearance.
    fn partition_label(&mut self, partition: u32) -> Value {
        if !self.has_flag("partitions_by_appearance") {
            return partition.into();
        }
        let known = self.seen_partitions.iter().position(|other| *other == partition);
        let rank = known.unwrap_or_else(|| {
            self.seen_partitions.push(partition);
            self.seen_partitions.len() - 1
        });
        format!("p{rank}").into()
    }

    fn send_offsets(
        &mut self,
        producer: &mut TopicProducer,
        step: Step<'a>,
        at: &TopicPartition,
    ) -> Result<(), Failure> {
        step.check_fields("producer topic partition group member remembered offset")?;
        let offset = step.number("offset")?.cast_unsigned();
        let remembered = step.optional_text("remembered").map(|name| self.saved_members.get(name));
        let member = step.optional_text("member").map(|name| self.members.get(name)?.member());
        let group = step.optional_text("group").unwrap_or("g").into();
        let anonymous = GroupMember { group, ..GroupMember::default() };
        let member = remembered.or(member).unwrap_or(Some(&anonymous));
        let member = member.ok_or("there is no such member")?;
        producer.send_offset(&mut self.topics, member, at, offset, self.now)?;
        Ok(())
    }

    pub(crate) fn consume(&mut self, step: Step<'a>, at: &TopicPartition) -> Result<(), Failure> {
        let now = self.now;
        match step.text("do")? {
            "read" => return self.read(step, at),
            "join" => return self.join(step),
            "stall" => drop(self.stalled.insert(step.text("member")?)),
            "go_on" => drop(self.stalled.remove(step.text("member")?)),
            _ => {}
        }
        if ["stall", "go_on", "settle"].contains(&step.text("do")?) {
            return self.settle_group();
        }
        let name = step.text("member")?;
        let mut member = self.members.remove(name).ok_or("there is no such member")?;
        let result = match step.text("do")? {
            end @ ("leave" | "die" | "vanish") => {
                step.check_fields("member")?;
                self.stalled.remove(name);
                member.close(&mut self.topics, end == "leave", now);
                return if end == "vanish" { Ok(()) } else { self.settle_group() };
            }
            "remember" => {
                step.check_fields("member as")?;
                self.saved_members.extend(step.optional_text("as").zip(member.member().cloned()));
                Ok(())
            }
            "commit_offsets" => {
                step.check_fields("member topic partition offset")?;
                let done = match step.optional_number("offset") {
                    Some(offset) => {
                        member.commit_offset(&mut self.topics, at, offset.cast_unsigned(), now)
                    }
                    None => member.commit(&mut self.topics, now),
                };
                done.map_err(Failure::from)
            }
            "position" => {
                step.check_fields("member topic partition")?;
                let position = self.position(&mut member, at, 60_000);
                position
                    .map(|position| self.output(json!({"member": name, "position": position})))
                    .map_err(Failure::from)
            }
            _ => self.poll(&mut member, step),
        };
        self.members.insert(name, member);
        result
    }

    fn join(&mut self, step: Step<'a>) -> Result<(), Failure> {
        step.check_fields(
            "member group protocol isolation reset max auto_commit instance session assignor \
             max_poll_interval",
        )?;
        let name = step.text("member")?;
        let group = step.optional_text("group").unwrap_or("g").into();
        let subscribed: Vec<SmolStr> =
            self.topic_names.iter().map(|name| self.full_name(name).into()).collect();
        let consumer =
            TopicConsumer::subscribe(settings(step)?, group, name.into(), subscribed, self.now);
        self.members.insert(name, consumer);
        self.settle_group()
    }

    /// Lets the members poll until each partition has an owner and nothing has changed for 1.5 s,
    /// at most for 20 s, as the recorder does. Then outputs each member's assignment.
    fn settle_group(&mut self) -> Result<(), Failure> {
        let mut partitions = 0;
        for name in &self.topic_names {
            partitions += self.topics.topic(&self.full_name(name).into())?.partitions() as usize;
        }
        let (end, mut changed_at) = (self.now + 20_000, self.now);
        while self.now < end.min(changed_at + 1_600) {
            let mut owned = BTreeSet::new();
            for name in self.polling_members() {
                let Some(mut member) = self.members.remove(name) else { continue };
                let changes = member.changes.len();
                if let Err(error) = member.update(&mut self.topics, self.now) {
                    member.close(&mut self.topics, true, self.now);
                    self.output(json!({"member": name, "error": error.exception()}));
                    continue;
                }
                changed_at = if member.changes.len() > changes { self.now } else { changed_at };
                owned.extend(member.assignment());
                self.members.insert(name, member);
            }
            if !self.members.is_empty() && owned.len() < partitions {
                changed_at = self.now;
            }
            self.advance(100);
        }
        for name in self.polling_members() {
            let Some(member) = self.members.get_mut(name) else { continue };
            let (owns, changes) = (member.assignment(), std::mem::take(&mut member.changes));
            let names = |all: &[_]| {
                Value::from_iter(all.iter().map(|partition| self.short_name(partition)))
            };
            let mut row = json!({"member": name, "owns": names(&owns)});
            if self.has_flag("events") && !changes.is_empty() {
                let label = |change| format!("{change:?}").to_lowercase();
                let events = changes.iter().map(|(change, all)| json!({label(change): names(all)}));
                row["events"] = events.collect();
            }
            self.output(row);
        }
        Ok(())
    }

    fn polling_members(&self) -> Vec<&'a str> {
        self.members.keys().copied().filter(|name| !self.stalled.contains(name)).collect()
    }

    /// Returns a consumer's next offset. Like Kafka's client, waits up to `timeout` milliseconds
    /// until it is known.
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
                None => self.advance(100),
            }
        }
    }

    /// Calls `poll` once, which waits up to 0.1 s for records.
    fn poll_once(
        &mut self,
        consumer: &mut TopicConsumer,
    ) -> Result<Vec<(TopicPartition, StoredRecord)>, TopicError> {
        let polled = consumer.poll(&mut self.topics, self.now)?;
        self.advance(if polled.is_empty() { 100 } else { 1 });
        Ok(polled)
    }

    fn read(&mut self, step: Step<'_>, at: &TopicPartition) -> Result<(), Failure> {
        step.check_fields("topic partition from reset isolation max protocol")?;
        let from = step.optional_number("from").map(i64::cast_unsigned);
        let mut reader = TopicConsumer::assign(settings(step)?, [(at.clone(), from)]);
        let (start, end) = (self.now, self.topics.log(at)?.range(isolation(step)?).end);
        while self.now < start + 500
            || self.position(&mut reader, at, 5_000)? < end && self.now < start + 10_000
        {
            for record in self.poll_once(&mut reader)? {
                self.output_consumed(&record, None);
            }
        }
        let position = self.position(&mut reader, at, 5_000)?;
        self.output(json!({"position": position}));
        Ok(())
    }

    fn poll(&mut self, member: &mut TopicConsumer, step: Step<'_>) -> Result<(), Failure> {
        step.check_fields("member ms once")?;
        let (start, ms, once) = (self.now, step.optional_number("ms"), step.has_flag("once"));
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
            self.output_consumed(&record, step.optional_text("member"));
        }
        Ok(())
    }

    fn output_consumed(
        &mut self,
        (partition, stored): &(TopicPartition, StoredRecord),
        member: Option<&str>,
    ) {
        let mut row = json!({"offset": stored.offset});
        if let Some(member) = member {
            row["member"] = member.into();
        }
        if self.topic_names.len() > 1 {
            let name = self.short_name(partition);
            row["topic"] = name.rsplit_once('-').map_or("", |(topic, _)| topic).into();
        }
        if self.topics.topic(&partition.topic).map_or(1, Topic::partitions) > 1 {
            row["partition"] = partition.partition.into();
        }
        self.output_record(row, &stored.record);
    }
}

/// Reads the consumer settings of a step. The defaults are the recorder's, which differ from
/// Kafka's.
fn settings(step: Step<'_>) -> Result<ConsumerSettings, CaseError> {
    let reset = match step.optional_text("reset") {
        None | Some("earliest") => ResetPolicy::Earliest,
        Some("latest") => ResetPolicy::Latest,
        Some("none") => ResetPolicy::None,
        Some(other) => {
            let by = other.strip_prefix("by_duration:").map(duration);
            ResetPolicy::ByDuration(by.ok_or(format!("the policy `{other}` is not known"))??)
        }
    };
    let protocol = match step.optional_text("protocol") {
        None | Some("classic") => GroupProtocol::Classic,
        Some("consumer") => GroupProtocol::Consumer,
        Some(other) => return Err(format!("the protocol `{other}` is not known")),
    };
    let mut member = MemberSettings {
        protocol,
        instance: step.optional_text("instance").map(SmolStr::from),
        session_timeout: step.optional_number("session").unwrap_or(2_000),
        max_poll_interval: step.optional_number("max_poll_interval").unwrap_or(300_000),
        ..MemberSettings::default()
    };
    if let Some(classes) = step.optional_text("assignor") {
        let assignor = |class: &str| match class.rsplit('.').next().unwrap_or(class) {
            "RangeAssignor" => Ok(Assignor::Range),
            "RoundRobinAssignor" => Ok(Assignor::RoundRobin),
            "StickyAssignor" => Ok(Assignor::Sticky),
            "CooperativeStickyAssignor" => Ok(Assignor::CooperativeSticky),
            other => Err(format!("the assignor `{other}` is not known")),
        };
        member.assignors = classes.split(',').map(assignor).collect::<Result<_, _>>()?;
    }
    Ok(ConsumerSettings {
        isolation: isolation(step)?,
        reset,
        max_poll_records: step.optional_number("max").map_or(500, |max| max as usize),
        auto_commit: step.has_flag("auto_commit").then_some(5_000),
        member,
    })
}
