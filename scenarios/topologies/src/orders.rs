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

use serde::{Deserialize, Serialize};
use stormglass_api::component::csv::RecordLayout;
use stormglass_api::component::{Outcome, Record, Spout, SpoutContext};
use stormglass_api::ids::Root;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::{self, DEFAULT_STREAM};
use stormglass_api::typed::{Bolt, Context, Dataflow, Declarer, SideOutput, ValueState};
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

/// A row of the table. A deleted one has no status and no amount.
#[derive(Serialize, Deserialize)]
struct Order {
    order: i64,
    status: Option<String>,
    amount: Option<i64>,
}

/// The number of orders with a status and the sum of their amounts, or a change to both.
#[derive(Serialize, Deserialize)]
struct Sums {
    status: String,
    orders: i64,
    amount: i64,
}

/// The status and amount of an order.
const ROW: ValueState<(String, Option<i64>)> = ValueState::new("row");
const SUMS: SideOutput<Sums> = SideOutput::new("sums");
/// The orders and the amount of a status.
const TOTAL: ValueState<(i64, i64)> = ValueState::new("total");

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
    fn declare(&self, declarer: &mut stream::Declarer) {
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
#[derive(Clone)]
struct View {
    /// Whether to emit the changes to the sums per status.
    emit_sums: bool,
}

impl Bolt for View {
    type Input = Order;
    type Output = Order;

    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(ROW).side_output(SUMS);
    }

    fn execute(&mut self, order: Order, cx: &mut Context<Order>) -> Outcome {
        let change = |sign: i64, (status, amount): (String, Option<i64>)| Sums {
            status,
            orders: sign,
            amount: sign * amount.unwrap_or(0),
        };
        if self.emit_sums {
            if let Some(old) = ROW.get(cx) {
                cx.emit_to(SUMS, change(-1, old));
            }
            match order.status.clone().map(|status| (status, order.amount)) {
                None => cx.clear(),
                Some(new) => {
                    ROW.put(cx, &new);
                    cx.emit_to(SUMS, change(1, new));
                }
            }
        }
        cx.emit(order);
        Ok(())
    }
}

/// Adds up the orders of each status.
#[derive(Clone)]
struct Totals;

impl Bolt for Totals {
    type Input = Sums;
    type Output = Sums;

    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(TOTAL);
    }

    fn execute(&mut self, change: Sums, cx: &mut Context<Sums>) -> Outcome {
        let (orders, amount) = TOTAL.get(cx).unwrap_or_default();
        let (orders, amount) = (orders + change.orders, amount + change.amount);
        cx.emit(Sums { status: change.status, orders, amount });
        TOTAL.put(cx, &(orders, amount));
        Ok(())
    }
}

/// `changes` -> `view` by order -> `orders`, and the sums -> `totals` by status -> `statuses`.
///
/// With look-ups, the sums are left out, because a replay would count them twice. Instead there is
/// `changes` -> `known` by order -> `seen`.
pub fn topology(settings: &ViewUse) -> TopologyBuilder {
    let flow = Dataflow::new("order-view");
    flow.untyped(|builder| _ = builder.spout("changes", Changes, 2));
    let changes = flow.stream::<Order>("changes", DEFAULT_STREAM).fields(&["order"]);
    let view = changes.bolt("view", 4, View { emit_sums: !settings.look_ups });
    view.fields(&["order"]).sink_with("orders", 2, |sink| sink.idempotent());
    if settings.look_ups {
        let known = KnownRows { table: "orders", default_value: Value::Null };
        changes.operator::<(i64, Option<String>)>("known", 2, known).sink("seen", 1);
    } else {
        let totals = view.side_output(SUMS).fields(&["status"]).bolt("totals", 2, Totals);
        totals.fields(&["status"]).sink_with("statuses", 1, |sink| sink.idempotent());
    }
    flow.finish()
}
