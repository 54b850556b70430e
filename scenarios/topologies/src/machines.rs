//! Machines: how busy is each of them, and which one suddenly behaves unlike before?
//!
//! A record is the name of a machine that reports its CPU load. How high the load is and when it
//! was measured follows from the record and its arrival: reports come late, each by another time.

use stormglass_engine::api::builder::TopologyBuilder;
use stormglass_engine::api::component::{Bolt, BoltContext, Outcome, Record, Spout, SpoutContext};
use stormglass_engine::api::state::ValueState;
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::time::WatermarkStrategy;
use stormglass_engine::api::tuple::Tuple;
use stormglass_engine::api::value::Value;
use stormglass_engine::operators::window::{AVERAGE, LATE, Window};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::time::Span;

use super::visits::Delays;

stormglass_sim::settings! {
    /// Reports of machines.
    pub struct MachineLoad {
        /// Loads are averaged over this time.
        pub window: Span = Span::secs(5),
        /// A load is unusual if it differs from the moving average by more percentage points.
        pub limit: u32 = 20,
        /// A report arrives after this time at most.
        pub delay: Span = Span::secs(1),
        /// One report of this number arrives up to ten times later.
        pub stragglers: u32 = 100,
        /// How much later than others the watermark expects a report.
        pub disorder: Span = Span::secs(1),
        /// A partition without a report for this time does not hold event time back.
        pub idle: Span = Span::secs(5),
    }
}

/// Emits each record as a report: machine, load in percent, and time.
#[derive(Clone, Debug)]
pub struct Reports {
    delays: Delays,
}

/// A machine gets more or less work after this time, in milliseconds.
const SHIFT: i64 = 10_000;

impl Spout for Reports {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["machine", "load", "time"]);
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        let (draw, time) = self.delays.event(record);
        let machine = fingerprint(record.text.as_bytes());
        let shift = fingerprint(&(machine ^ (time / SHIFT) as u64).to_le_bytes());
        // Most of the time a machine is as busy as ever, and now and then something runs away.
        let work = if shift.is_multiple_of(10) { 50 } else { shift % 5 };
        let load = 5 + machine % 35 + work + (draw >> 40) % 10;
        out.emit(&[Value::from(&record.text), Value::Int(load as i64), time.into()]);
        Ok(())
    }
}

const USUAL: ValueState = ValueState::new(0, "usual");

/// Finds loads that are far from the moving average of their machine, to which each new load
/// contributes a fifth. The average takes them in, too: a change that stays is not unusual for
/// long.
#[derive(Clone, Debug)]
pub struct Unusual {
    limit: f64,
}

impl Bolt for Unusual {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["machine", "window_start", "load", "usual"]).state(USUAL);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let [machine, start, _, _, load] = tuple.values else { return Ok(()) };
        let new = load.as_float().unwrap_or(0.0);
        let usual = cx.get(USUAL).and_then(Value::as_float).unwrap_or(new);
        cx.put(USUAL, (usual + (new - usual) / 5.0).into());
        if (new - usual).abs() > self.limit {
            cx.emit(&[machine.clone(), start.clone(), load.clone(), usual.into()]);
        }
        Ok(())
    }
}

/// `reports` -> `load`, by machine in windows -> `dashboard`, and `unusual` by machine -> `alarms`;
/// what comes too late goes to `late`.
pub fn topology(settings: &MachineLoad) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("machine-load");
    let reports = Reports { delays: Delays::new(settings.delay, settings.stragglers) };
    let strategy = WatermarkStrategy::bounded(settings.disorder).idle_after(settings.idle);
    builder.spout("reports", reports, 2).watermarks("time", strategy);
    let machine = ["machine"];
    let load = Window::tumbling(settings.window).aggregate(&machine, "time", ("load", AVERAGE));
    builder.bolt("load", load, 3).fields("reports", &machine);
    builder.bolt("unusual", Unusual { limit: settings.limit.into() }, 2).fields("load", &machine);
    let row = ["machine", "window_start"];
    builder.sink("dashboard", 2).shuffle("load").key(&row);
    builder.sink("alarms", 1).shuffle("unusual").key(&row);
    builder.sink("late", 1).shuffle_stream("load", LATE).key(&["machine", "time"]);
    builder.commutative_outputs();
    builder
}
