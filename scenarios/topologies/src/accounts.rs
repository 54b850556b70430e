//! Event-sourced account balances, and a materialized view of them.
//!
//! A record is the name of an account. A hash of the record and its arrival time selects a deposit,
//! a withdrawal or the closing of the account. `accounts` rejects overdrafts and publishes each new
//! balance. A null balance means that the account was closed.
//!
//! `balances` maintains a view of the topic that `accounts` publishes. The topic may be compacted.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stormglass_api::component::Record;
use stormglass_api::operators::changes::{RowKind, ToRetract};
use stormglass_api::operators::event_sourcing::{EVENTS, EventSourced};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::{ReadRecord, WholeInput, WholeRun};
use stormglass_api::typed::Dataflow;
use stormglass_api::value::Value;
use stormglass_sim::hash::fingerprint;

use super::topic::{self, TopicSpout};

#[derive(Serialize, Deserialize)]
struct Payment {
    account: String,
    /// An amount of 0 closes the account.
    amount: i64,
}

fn payment(record: &Record) -> Payment {
    let hash = fingerprint(record.text.as_bytes()) ^ record.arrival.nanos();
    let drawn = fingerprint(&hash.to_le_bytes());
    let amount = if drawn.is_multiple_of(20) { 0 } else { (drawn >> 8) as i64 % 200 - 100 };
    Payment { account: record.text.to_string(), amount }
}

/// Event that closes an account. All other events are amounts.
const CLOSED: &str = "closed";

/// Returns the events of a payment: none for an overdraft, or for closing an account that is not
/// open.
fn decide(balance: &Value, payment: &[Value]) -> Vec<Value> {
    match payment[1].as_int().unwrap_or(0) {
        0 if *balance == Value::Null => Vec::new(),
        0 => vec![CLOSED.into()],
        amount if balance.as_int().unwrap_or(0) + amount < 0 => Vec::new(),
        amount => vec![amount.into()],
    }
}

/// Returns the balance after an event; null after `CLOSED`.
fn apply(balance: &Value, event: &Value) -> Value {
    let amount = event.as_int();
    amount.map_or(Value::Null, |amount| Value::Int(balance.as_int().unwrap_or(0) + amount))
}

/// `payments` -> `accounts` by account -> `publish`, and the events to `journal`.
pub fn topology() -> TopologyBuilder {
    let flow = Dataflow::new("accounts");
    flow.spout_with("payments", 2, |record| Ok([payment(record)]));
    let mut builder = flow.finish();
    let accounts = EventSourced::new(&["account"], "balance", decide, apply).snapshot_every(10);
    builder.bolt("accounts", accounts, 3).fields("payments", &["account"]);
    // One task publishes all balances of an account, so that they stay in order.
    builder.sink("publish", 2).fields("accounts", &["account"]).key(&["account"]);
    builder.sink("journal", 1).fields_stream("accounts", EVENTS, &["account"]);
    builder
}

/// Oracle that computes the last balance of each account in the topic.
#[derive(Debug)]
struct LastBalances;

impl WholeInput for LastBalances {
    fn change<'a>(&self, output: &'a [Value]) -> (i64, &'a [Value]) {
        RowKind::count(output)
    }
    fn rows(&self, input: &[ReadRecord<'_>]) -> Option<Vec<Vec<Value>>> {
        let mut last = BTreeMap::new();
        for read in input {
            let row = topic::read(&read.record.text).ok()?;
            last.insert(row[0].clone(), row);
        }
        Some(last.into_values().filter(|row| row[1] != Value::Null).collect())
    }
    fn table(&self, run: &WholeRun<'_>) -> Result<Vec<Vec<Value>>, String> {
        if !run.in_order {
            return Err("a queue does not keep the order of an account's balances".to_string());
        }
        run.with_records(|input| self.rows(input))
            .ok_or_else(|| "a record is not a row".to_string())
    }
}

/// `balances` -> `view` by account -> `publish`, as changes.
pub fn view() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("balances");
    builder.spout("balances", TopicSpout(&["account", "balance"]), 2);
    let view = ToRetract::new(&["account"], &["balance"]);
    builder.bolt("view", view, 3).fields("balances", &["account"]);
    builder.sink("publish", 1).shuffle("view");
    builder.whole_input(Arc::new(LastBalances));
    builder
}
