//! Replays traces of RabbitMQ: publishers and consumers of one queue, and its dead letters.
//!
//! Each consumer has its own channel. This file models the channels: they map delivered messages to
//! delivery tags, and buffer settlements until their transaction commits.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};
use stormglass_api::planted::BugSwitches;
use stormglass_cluster::observation::queue::DeathReason;
use stormglass_connectors::rabbitmq::bugs;
use stormglass_connectors::rabbitmq::model::messages::{
    ConsumerId, DeliveryTag, MessageProperties, Queue, QueueDelivery, QueueEvent,
};
use stormglass_connectors::rabbitmq::model::settings::{QueueKind, QueueOverflow, QueueSettings};
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::{Size, Text};
use stormglass_tests::runs::{scenario, setup};
use stormglass_verdict::finding::Invariant;

use crate::{Outcome, first_difference};

/// Whether a case was recorded from RabbitMQ.
pub(crate) fn handles_case(folder: &str, system: &str) -> bool {
    folder == "brokers" || system.starts_with("RabbitMQ")
}

pub(crate) fn run(case: &Value) -> Outcome {
    run_with(case, BugSwitches::NONE)
}

/// The recordings and the simulated jobs use the same model, so both detect a bug in it.
#[test]
fn a_bug_in_the_model_of_rabbitmq_fails_a_recorded_case_and_a_campaign() {
    let bug = bugs::RETURNED_BEHIND_OTHERS;
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/rabbitmq/queues.json");
    let differs = |case| matches!(run_with(case, BugSwitches::new([bug])), Outcome::Differs(_));
    assert!(crate::cases(&file).iter().any(differs));

    let scenario = scenario("queue", &["input.words.count=300", "input.rate=50/s"]);
    let fails = |seed| {
        let outcome = Setup { bugs: vec![bug], ..setup(&scenario, seed) }.run();
        outcome.violations().iter().any(|violation| violation.invariant() == Invariant::QueueOrder)
    };
    assert!((0..10).any(fails));
}

fn run_with(case: &Value, switches: BugSwitches) -> Outcome {
    if case["queue"]["type"] == "stream" {
        return Outcome::NotRun("streams");
    }
    let steps = case["steps"].as_array().map_or(&[][..], Vec::as_slice);
    let seen = case["seen"].as_array().into_iter().flatten().enumerate();
    let recorded: Vec<Value> = seen.flat_map(|(after, rows)| numbered(after, rows)).collect();
    let mut replay = match QueueReplay::new(&case["queue"], switches) {
        Ok(play) => play,
        Err(unknown) => return Outcome::Differs(format!("  {unknown}")),
    };
    let mut rows = Vec::new();
    for (after, step) in steps.iter().enumerate() {
        match replay.step(step) {
            Ok(new) => rows.extend(numbered(after, &Value::from(new))),
            Err(unknown) => return Outcome::Differs(format!("  {unknown} in {step}")),
        }
    }
    first_difference(steps, &recorded, &rows).map_or(Outcome::Equal, Outcome::Differs)
}

/// Returns the rows of a step, each tagged with the step's number.
fn numbered(after: usize, rows: &Value) -> Vec<Value> {
    let rows = rows.as_array().into_iter().flatten().cloned();
    rows.map(|mut row| {
        row["after"] = json!(after);
        row
    })
    .collect()
}

/// Message body and, for a dead letter, the reason it was dead-lettered.
type Content = (String, Option<DeathReason>);

/// Settlement of a delivered message.
#[derive(Clone, Copy)]
enum SettleAction {
    Acknowledge,
    Requeue,
    Reject,
}

/// A consumer's channel.
struct Channel {
    name: String,
    /// Delivery tag of each unsettled message.
    unacked: BTreeMap<String, DeliveryTag>,
    /// Settlements that wait for the commit, if the channel is transactional.
    transaction: Option<Vec<(SettleAction, DeliveryTag)>>,
}

struct QueueReplay {
    queue: Queue<Content>,
    is_quorum: bool,
    /// Dead-letter queue, if one is configured.
    dead: Option<Queue<Content>>,
    channels: Vec<Channel>,
    now: Instant,
}

impl QueueReplay {
    fn new(arguments: &Value, switches: BugSwitches) -> Result<Self, String> {
        let mut settings = QueueSettings::default();
        let (mut max_priority, mut dead) = (0, None);
        for (key, value) in arguments.as_object().into_iter().flatten() {
            let number = value.as_u64();
            let text = value.as_str().unwrap_or_default();
            let failed = |_| format!("the queue has {key} = {value}");
            match key.as_str() {
                "type" => settings.kind = QueueKind::parse(text).map_err(failed)?,
                "dead-letters" => {
                    dead = (*value == true).then(|| Queue::new(QueueSettings::default()))
                }
                "x-single-active-consumer" => settings.single_active_consumer = *value == true,
                "x-max-length" => settings.max_length = number.map(|n| n as u32),
                "x-max-length-bytes" => settings.max_bytes = number.map(Size),
                "x-overflow" => settings.overflow = QueueOverflow::parse(text).map_err(failed)?,
                "x-message-ttl" => settings.message_ttl = number.map(Span::millis),
                "x-delivery-limit" => settings.delivery_limit = number.map(|n| n as u32),
                "x-max-priority" => max_priority = number.unwrap_or_default() as u8,
                _ => return Err(format!("the queue has {key} = {value}")),
            }
        }
        Ok(QueueReplay {
            queue: Queue::new(settings).with_priorities(max_priority).with_bugs(switches),
            is_quorum: settings.kind == QueueKind::Quorum,
            dead,
            channels: Vec::new(),
            now: Instant::ZERO,
        })
    }

    /// Executes a step and returns the rows that it causes, ordered by consumer.
    fn step(&mut self, step: &Value) -> Result<Vec<Value>, String> {
        let mut rows = Vec::new();
        let now = self.now;
        match step["do"].as_str().unwrap_or_default() {
            "publish" => rows.extend(self.publish(step)),
            "consume" => {
                let id = self.open(step);
                let prefetch = step["prefetch"].as_u64().filter(|n| *n > 0).map(|n| n as u32);
                let priority = step["priority"].as_i64().unwrap_or_default() as i32;
                self.queue.consume(id, prefetch, priority, now);
            }
            "cancel" => self.queue.cancel(self.channel(step)?, now),
            "die" => {
                // The consumer may have several channels, if it cancelled and subscribed again.
                while let Ok(id) = self.channel(step) {
                    self.channels[id.0 as usize].unacked.clear();
                    self.channels[id.0 as usize].name.clear();
                    self.queue.leave(&[id], now);
                }
            }
            // Prefetch applies only to later consumers.
            "prefetch" => {}
            "ack" => self.settle(step, SettleAction::Acknowledge)?,
            "nack" | "reject" if step["requeue"] == true => {
                self.settle(step, SettleAction::Requeue)?
            }
            "nack" | "reject" => self.settle(step, SettleAction::Reject)?,
            "recover" => {
                let id = self.channel(step)?;
                let held = std::mem::take(&mut self.channels[id.0 as usize].unacked);
                let held: Vec<DeliveryTag> = held.into_values().collect();
                self.queue.requeue(id, &held, now);
            }
            "tx-select" => {
                let id = self.channel(step)?;
                self.channels[id.0 as usize].transaction.get_or_insert_default();
            }
            "tx-commit" => {
                let id = self.channel(step)?;
                let pending = &mut self.channels[id.0 as usize].transaction;
                for (how, tag) in pending.replace(Vec::new()).unwrap_or_default() {
                    self.settle_now(id, how, tag);
                }
            }
            "tx-rollback" => {
                let id = self.channel(step)?;
                self.channels[id.0 as usize].transaction = Some(Vec::new());
            }
            "wait" => self.now = now + Span::millis(step["ms"].as_u64().unwrap_or_default()),
            "get-all" => {
                while let Some(QueueDelivery { message, requeues: returns }) = self.get(step) {
                    let mut row = json!({"message": message.0, "redelivered": returns > 0});
                    if let Some(reason) = message.1 {
                        row["died-of"] = json!(name(reason));
                    } else if self.is_quorum {
                        row["delivery-count"] = json!(returns);
                    }
                    rows.push(row);
                }
            }
            _ => return Err("an unknown step".into()),
        }
        self.queue.expire(self.now);
        let mut delivered = self.take_events();
        delivered.sort_by_key(|(id, _)| *id);
        rows.extend(delivered.into_iter().map(|(_, row)| row));
        Ok(rows)
    }

    /// Publishes messages one by one. Returns a row with the refused messages, if any.
    fn publish(&mut self, step: &Value) -> Option<Value> {
        let mut refused = Vec::new();
        for (at, message) in step["messages"].as_array().into_iter().flatten().enumerate() {
            let message = message.as_str().unwrap_or_default().to_string();
            let properties = MessageProperties {
                priority: step["priorities"][at].as_u64().unwrap_or_default() as u8,
                ttl: step["expires-ms"][at].as_u64().map(Span::millis),
                size: message.len() as u64,
                requeues: 0,
            };
            if !self.queue.publish((message.clone(), None), properties, self.now) {
                refused.push(message);
            }
        }
        (!refused.is_empty()).then(|| json!({"refused": refused}))
    }

    fn get(&mut self, step: &Value) -> Option<QueueDelivery<Content>> {
        match &mut self.dead {
            Some(dead) if step["queue"] == "dead" => dead.get(self.now),
            _ => {
                let message = self.queue.get(self.now);
                self.take_events();
                message
            }
        }
    }

    /// Passes deliveries to their channels and moves dead letters. Returns one row per delivery.
    fn take_events(&mut self) -> Vec<(ConsumerId, Value)> {
        let mut rows = Vec::new();
        for event in self.queue.take_events() {
            match event {
                QueueEvent::Delivered(
                    id,
                    tag,
                    QueueDelivery { message: (message, _), requeues: returns },
                ) => {
                    let channel = &mut self.channels[id.0 as usize];
                    let name = &channel.name;
                    let mut row =
                        json!({"consumer": name, "message": message, "redelivered": returns > 0});
                    if self.is_quorum && returns > 0 {
                        row["delivery-count"] = json!(returns);
                    }
                    channel.unacked.insert(message, tag);
                    rows.push((id, row));
                }
                QueueEvent::BugReached(_) => {}
                QueueEvent::DeadLettered((message, before), reason) => {
                    if let Some(dead) = &mut self.dead {
                        let reason = before.unwrap_or(reason);
                        let properties = MessageProperties::default();
                        dead.publish((message, Some(reason)), properties, self.now);
                    }
                }
            }
        }
        rows
    }

    fn open(&mut self, step: &Value) -> ConsumerId {
        let name = step["consumer"].as_str().unwrap_or_default().to_string();
        self.channels.push(Channel { name, unacked: BTreeMap::new(), transaction: None });
        ConsumerId(self.channels.len() as u32 - 1)
    }

    /// Returns the channel of the step's consumer, preferring one that holds the step's message.
    fn channel(&self, step: &Value) -> Result<ConsumerId, String> {
        let name = step["consumer"].as_str().unwrap_or_default();
        let message = step["message"].as_str().unwrap_or_default();
        let candidates =
            self.channels.iter().enumerate().filter(|(_, channel)| channel.name == name);
        let best =
            candidates.max_by_key(|(at, channel)| (channel.unacked.contains_key(message), *at));
        let id = best.map(|(at, _)| ConsumerId(at as u32));
        id.ok_or_else(|| "there is no such consumer".into())
    }

    /// Settles a message, at once or at the commit of the channel's transaction.
    fn settle(&mut self, step: &Value, how: SettleAction) -> Result<(), String> {
        let id = self.channel(step)?;
        let channel = &mut self.channels[id.0 as usize];
        let message = step["message"].as_str().unwrap_or_default();
        let tag = *channel.unacked.get(message).ok_or("the consumer does not hold that message")?;
        match &mut channel.transaction {
            Some(transaction) => transaction.push((how, tag)),
            None => self.settle_now(id, how, tag),
        }
        Ok(())
    }

    fn settle_now(&mut self, id: ConsumerId, how: SettleAction, tag: DeliveryTag) {
        self.channels[id.0 as usize].unacked.retain(|_, held| *held != tag);
        match how {
            SettleAction::Acknowledge => self.queue.acknowledge(id, &[tag], self.now),
            SettleAction::Requeue => self.queue.requeue(id, &[tag], self.now),
            SettleAction::Reject => self.queue.reject(id, &[tag], self.now),
        }
    }
}

/// Returns the reason as spelled in a dead letter's header.
fn name(reason: DeathReason) -> &'static str {
    match reason {
        DeathReason::Rejected => "rejected",
        DeathReason::Expired => "expired",
        DeathReason::MaxLength => "maxlen",
        DeathReason::DeliveryLimit => "delivery_limit",
    }
}
