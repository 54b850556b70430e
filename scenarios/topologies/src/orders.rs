//! Change data capture: materialized views of database tables, updated from the change log.
//!
//! The records are changes to a table of orders, as [`ChangeRecord`]s or as Debezium's events.
//! `changes` turns each into upserts and deletions; an update of a row's key yields both. `view`
//! stores the row of each order and emits the resulting changes to the sums per status. `totals`
//! adds these up. The optional `known` looks up the row that the sink `orders` has published for
//! each order so far, so its results depend on timing.
//!
//! [`generate`] simulates the application: orders are opened, paid, renumbered and sent, and most
//! are then deleted.

use stormglass_api::component::csv::RecordLayout;
use stormglass_api::component::{Bolt, BoltContext, Outcome, Record, Spout, SpoutContext};
use stormglass_api::ids::Root;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::state::ValueState;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_connectors::postgres::model::publication::ChangeKind;
use stormglass_connectors::postgres::model::record::ChangeRecord;
use stormglass_sim::hash::Mixer;
use stormglass_sim::settings::settings;
use stormglass_sql_formats::debezium::DebeziumJsonFormat;
use stormglass_sql_formats::{FormatColumn, RowFormat, SqlType};

use super::rows::KnownRows;

/// Settings of the `order-view` topology.
#[settings]
#[derive(Clone, PartialEq, Debug)]
pub struct ViewUse {
    /// Whether a bolt looks orders up. It needs a database or a distributed table.
    #[setting(default = false, structural)]
    pub look_ups: bool,
}

/// The status and amount of an order.
const ROW: ValueState = ValueState::new(0, "row");
/// Number of orders with a status, and the sum of their amounts.
const TOTAL: ValueState = ValueState::new(0, "total");
/// Stream of changes to the sums per status.
const SUMS: &str = "sums";

/// Number of orders per table whose changes are interleaved.
const CONCURRENT_ORDERS: u64 = 40;
const CHANGES_PER_ORDER: u64 = 5;

/// Returns a pseudo-random number that depends only on the seed, the partition and `number`.
fn draw(seed: u64, position: Root, number: u64) -> u64 {
    let mut hasher = Mixer::new();
    hasher.pair(seed, u64::from(position.partition().0));
    hasher.word(number);
    hasher.finish64()
}

/// Generates the change at a position of the orders' change log. Each partition is one table.
pub fn generate(seed: u64, position: Root) -> Option<String> {
    let offset = position.offset();
    // Each group of eight changes is split into two transactions at a random point.
    let (group, in_group) = (offset / 8, offset % 8);
    let transaction = 2 * group + u64::from(in_group > draw(seed, position, group) % 7);
    // A round takes `CONCURRENT_ORDERS` orders through all their changes, one step at a time.
    let round = offset / CONCURRENT_ORDERS / CHANGES_PER_ORDER;
    let step = offset / CONCURRENT_ORDERS % CHANGES_PER_ORDER;
    let order = round * CONCURRENT_ORDERS + offset % CONCURRENT_ORDERS + 1;
    let hash = draw(seed, position, order) / 7;
    // Order numbers are unique across tables. Step 2 gives an order a new number.
    let first_key = (2 * order * 1_000 + u64::from(position.partition().0)) as i64;
    let new_key = first_key + 1_000;
    let amount = (hash % 500 + 1) as i64;
    let row = |number: i64, status: &str, amount: i64| -> Vec<Value> {
        vec![number.into(), status.into(), amount.into()]
    };
    let (kind, old_key, row) = match step {
        0 => (ChangeKind::Insert, None, row(first_key, "open", amount)),
        1 => (ChangeKind::Update, None, row(first_key, "paid", amount)),
        2 => (ChangeKind::Update, Some(first_key.into()), row(new_key, "paid", amount + 5)),
        3 => (ChangeKind::Update, None, row(new_key, "sent", amount + 5)),
        _ if hash.is_multiple_of(4) => (ChangeKind::Update, None, row(new_key, "kept", amount)),
        _ => (ChangeKind::Delete, Some(new_key.into()), Vec::new()),
    };
    Some(ChangeRecord { transaction, kind, old_key, row }.to_string())
}

fn columns() -> [FormatColumn; 3] {
    [("id", SqlType::BigInt), ("status", SqlType::STRING), ("amount", SqlType::BigInt)]
        .map(|(name, ty)| FormatColumn::new(name, ty))
}

/// Turns changes into rows. A deleted row has a null status and amount.
#[derive(Clone, Debug)]
pub struct Changes;

impl Spout for Changes {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["order", "status", "amount"]);
    }
    fn record_layout(&self) -> Option<RecordLayout> {
        Some(RecordLayout::UncheckedColumns(columns().map(|column| column.name).into()))
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        // Any other record is decoded as a Debezium event.
        let Some(change) = ChangeRecord::parse(&record.text) else {
            let mut rows = Vec::new();
            DebeziumJsonFormat::default().decode(&columns(), record.value(), &mut rows)?;
            for (kind, row) in rows {
                match kind {
                    RowKind::UpdateBefore => {}
                    RowKind::Delete => out.emit(&[row[0].clone(), Value::Null, Value::Null]),
                    RowKind::Insert | RowKind::UpdateAfter => out.emit(&row),
                }
            }
            return Ok(());
        };
        if let Some(deleted_key) = change.old_key {
            out.emit(&[deleted_key, Value::Null, Value::Null]);
        }
        if !change.row.is_empty() {
            out.emit(&change.row);
        }
        Ok(())
    }
}

/// Stores the row of each order.
#[derive(Clone, Debug)]
pub struct View {
    /// Whether to emit the changes to the sums per status.
    pub emit_sums: bool,
}

impl Bolt for View {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["order", "status", "amount"]).state(ROW);
        declarer.named_stream(SUMS, &["status", "orders", "amount"]);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        if !self.emit_sums {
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
/// With look-ups, the sums are left out, because a replay would count them twice. Instead there is
/// `changes` -> `known` by order -> `seen`.
pub fn topology(settings: &ViewUse) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("order-view");
    builder.spout("changes", Changes, 2);
    builder.bolt("view", View { emit_sums: !settings.look_ups }, 4).fields("changes", &["order"]);
    builder.sink("orders", 2).fields("view", &["order"]).idempotent();
    if settings.look_ups {
        let known = KnownRows { table: "orders", default_value: Value::Null };
        builder.bolt("known", known, 2).fields("changes", &["order"]);
        builder.sink("seen", 1).shuffle("known");
    } else {
        builder.bolt("totals", Totals, 2).fields_stream("view", SUMS, &["status"]);
        builder.sink("statuses", 1).fields("totals", &["status"]).idempotent();
    }
    builder
}
