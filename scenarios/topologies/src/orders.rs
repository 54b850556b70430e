//! Copies of a database's tables, kept up to date from the log of its changes.
//!
//! The records are changes of a table of orders, see [`ChangeRecord`]. `changes` turns each into
//! rows that are new or gone: an update that changes the key of a row is both. `view` has the row
//! of each order, and tells what that adds to the sum of a status, or takes from it. `totals` adds
//! up. `known` looks up what the sink `orders` has published of each order so far, if that is asked
//! for: the answers depend on when they come.
//!
//! [`generate`] is an application: orders are opened, paid, moved and sent, and most are deleted.

use stormglass_engine::api::builder::TopologyBuilder;
use stormglass_engine::api::component::{
    Bolt, BoltContext, ComponentError, Outcome, Record, Spout, SpoutContext,
};
use stormglass_engine::api::state::ValueState;
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::tuple::Tuple;
use stormglass_engine::api::value::Value;
use stormglass_engine::connectors::postgres::model::publication::ChangeKind;
use stormglass_engine::connectors::postgres::model::record::ChangeRecord;
use stormglass_engine::model::ids::Root;
use stormglass_sim::hash::Mixer;

use super::rows::KnownRows;

stormglass_sim::settings! {
    /// Who uses the copies.
    pub struct ViewUse {
        /// Whether a bolt looks orders up. It needs acking, and `sink.database` or a distributed
        /// table.
        pub look_ups: bool = false,
    }
}

/// The status and amount of an order.
const ROW: ValueState = ValueState::new(0, "row");
/// Number of orders with a status, and the sum of their amounts.
const TOTAL: ValueState = ValueState::new(0, "total");
/// The stream of what orders add to sums.
const SUMS: &str = "sums";

/// Number of orders of a table that change in turn.
const AT_ONCE: u64 = 40;
/// Number of changes of an order.
const STEPS: u64 = 5;

fn draw(seed: u64, place: Root, number: u64) -> u64 {
    let mut mixer = Mixer::new();
    mixer.pair(seed, u64::from(place.partition().0));
    mixer.word(number);
    mixer.finish64()
}

/// The change at a place of the log of orders. Each partition is a table.
pub fn generate(seed: u64, place: Root) -> Option<String> {
    let offset = place.offset();
    // A transaction has one to seven changes, and the next one the rest of eight.
    let (group, in_group) = (offset / 8, offset % 8);
    let transaction = 2 * group + u64::from(in_group > draw(seed, place, group) % 7);
    let (round, step) = (offset / AT_ONCE / STEPS, offset / AT_ONCE % STEPS);
    let order = round * AT_ONCE + offset % AT_ONCE + 1;
    let drawn = draw(seed, place, order) / 7;
    // Orders of different tables have different numbers. One that moves gets another one.
    let first = (2 * order * 1_000 + u64::from(place.partition().0)) as i64;
    let moved = first + 1_000;
    let amount = (drawn % 500 + 1) as i64;
    let row = |number: i64, status: &str, amount: i64| -> Vec<Value> {
        vec![number.into(), status.into(), amount.into()]
    };
    let (kind, old_key, row) = match step {
        0 => (ChangeKind::Insert, None, row(first, "open", amount)),
        1 => (ChangeKind::Update, None, row(first, "paid", amount)),
        2 => (ChangeKind::Update, Some(first.into()), row(moved, "paid", amount + 5)),
        3 => (ChangeKind::Update, None, row(moved, "sent", amount + 5)),
        _ if drawn.is_multiple_of(4) => (ChangeKind::Update, None, row(moved, "kept", amount)),
        _ => (ChangeKind::Delete, Some(moved.into()), Vec::new()),
    };
    Some(ChangeRecord { transaction, kind, old_key, row }.to_string())
}

/// Turns changes into rows: those that are gone have no status and no amount.
#[derive(Clone, Debug)]
pub struct Changes;

impl Spout for Changes {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["order", "status", "amount"]);
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        let Some(change) = ChangeRecord::read(&record.text) else {
            return Err(ComponentError(format!("`{}` is no change of a row", record.text)));
        };
        if let Some(gone) = change.old_key {
            out.emit(&[gone, Value::Null, Value::Null]);
        }
        if !change.row.is_empty() {
            out.emit(&change.row);
        }
        Ok(())
    }
}

/// Has the row of each order.
#[derive(Clone, Debug)]
pub struct View {
    /// Whether it tells what a row adds to sums.
    pub sums: bool,
}

impl Bolt for View {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["order", "status", "amount"]).state(ROW);
        declarer.named_stream(SUMS, &["status", "orders", "amount"]);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        if !self.sums {
            cx.emit(tuple.values);
            return Ok(());
        }
        let (status, amount) = (&tuple.values[1], &tuple.values[2]);
        let add = |sign: i64, status: &Value, amount: &Value, cx: &mut dyn BoltContext| {
            let amount = sign * amount.as_int().unwrap_or(0);
            cx.emit_to(SUMS, &[status.clone(), sign.into(), amount.into()]);
        };
        if let Some(Value::List(old)) = cx.get(ROW).cloned() {
            add(-1, &old[0], &old[1], cx);
        }
        if *status == Value::Null {
            cx.clear();
        } else {
            cx.put(ROW, Value::List(vec![status.clone(), amount.clone()].into()));
            add(1, status, amount, cx);
        }
        cx.emit(tuple.values);
        Ok(())
    }
}

/// Adds up the orders of each status.
#[derive(Clone, Debug)]
pub struct Totals;

impl Bolt for Totals {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["status", "orders", "amount"]).state(TOTAL);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let old = match cx.get(TOTAL) {
            Some(Value::List(old)) => old.to_vec(),
            _ => vec![Value::Int(0); 2],
        };
        let sums = old.iter().zip(&tuple.values[1..]);
        let sums = sums.map(|(old, new)| old.as_int().unwrap_or(0) + new.as_int().unwrap_or(0));
        let sums: Vec<Value> = sums.map(Value::Int).collect();
        cx.emit(&[tuple.values[0].clone(), sums[0].clone(), sums[1].clone()]);
        cx.put(TOTAL, Value::List(sums.into()));
        Ok(())
    }
}

/// `changes` -> `view` by order -> `orders`, and the sums -> `totals` by status -> `statuses`.
///
/// With look-ups there are no sums, which a replay would count again, but `changes` -> `known` by
/// order -> `seen`.
pub fn topology(settings: &ViewUse) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("order-view");
    builder.spout("changes", Changes, 2);
    builder.bolt("view", View { sums: !settings.look_ups }, 4).fields("changes", &["order"]);
    builder.sink("orders", 2).fields("view", &["order"]).idempotent();
    if settings.look_ups {
        let known = KnownRows { table: "orders", none: Value::Null, waiting: Vec::new() };
        builder.bolt("known", known, 2).fields("changes", &["order"]);
        builder.sink("seen", 1).shuffle("known");
    } else {
        builder.bolt("totals", Totals, 2).fields_stream("view", SUMS, &["status"]);
        builder.sink("statuses", 1).fields("totals", &["status"]).idempotent();
    }
    builder
}
