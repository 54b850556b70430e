//! Machine monitoring: average CPU load per machine, with anomaly detection.
//!
//! A record is the name of a machine that reports its CPU load. The load and the event time are
//! derived from a hash of the record and its arrival time. Each report has its own delay, so
//! reports arrive out of order.

use stormglass_api::component::{Bolt, BoltContext, Outcome, Record, Spout, SpoutContext};
use stormglass_api::operators::window::{AVERAGE, LATE, Window};
use stormglass_api::state::ValueState;
use stormglass_api::time::WatermarkStrategy;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_sim::hash::fingerprint;
use stormglass_sim::settings::settings;
use stormglass_sim::time::Span;

use super::visits::Delays;

/// Load reports of machines.
#[settings]
#[derive(Clone, PartialEq, Debug)]
pub struct MachineLoad {
    /// Loads are averaged over this time.
    #[setting(default = Span::secs(5))]
    pub window: Span,
    /// Maximum deviation from the moving average, in percentage points. A load that deviates more
    /// is unusual.
    #[setting(default = 20, draw = "1|5")]
    pub limit: u32,
    /// Maximum delay of a report, except for stragglers.
    #[setting(default = Span::secs(1), draw = "'300ms'")]
    pub delay: Span,
    /// One in this many reports is a straggler, with up to ten times the delay.
    #[setting(default = 100, draw = "5|20")]
    pub stragglers: u32,
    /// Out-of-orderness of reports that the watermark allows for.
    #[setting(default = Span::secs(1), draw = "'100ms'|'500ms'")]
    pub disorder: Span,
    /// A partition without a report for this time does not hold event time back.
    #[setting(default = Span::secs(5), draw = "'200ms'|'1s'")]
    pub idle: Span,
}

/// Emits each record as a report: machine, load in percent, and time.
#[derive(Clone, Debug)]
pub struct Reports {
    delays: Delays,
}

/// Interval at which the workload of a machine changes, in milliseconds.
const WORKLOAD_PERIOD_MS: i64 = 10_000;

impl Spout for Reports {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["machine", "load", "time"]);
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        let (draw, time) = self.delays.sample(record);
        let machine = fingerprint(record.text.as_bytes());
        let period_hash =
            fingerprint(&(machine ^ (time / WORKLOAD_PERIOD_MS) as u64).to_le_bytes());
        // The load is normally steady, and spikes in one of ten periods.
        let work = if period_hash.is_multiple_of(10) { 50 } else { period_hash % 5 };
        let load = 5 + machine % 35 + work + (draw >> 40) % 10;
        out.emit(&[Value::from(&record.text), Value::Int(load as i64), time.into()]);
        Ok(())
    }
}

const MOVING_AVERAGE: ValueState = ValueState::new(0, "usual");

/// Emits loads that are far from their machine's exponential moving average, in which each new load
/// has a weight of 1/5. Anomalous loads also update the average, so a persistent change soon stops
/// being reported.
#[derive(Clone, Debug)]
pub struct AnomalyDetector {
    limit: f64,
}

impl Bolt for AnomalyDetector {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["machine", "window_start", "load", "usual"]).state(MOVING_AVERAGE);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let [machine, start, _, _, load] = tuple.values else { return Ok(()) };
        let new = load.as_float().unwrap_or(0.0);
        let usual = cx.get(MOVING_AVERAGE).and_then(Value::as_float).unwrap_or(new);
        cx.put(MOVING_AVERAGE, (usual + (new - usual) / 5.0).into());
        if (new - usual).abs() > self.limit {
            cx.emit(&[machine.clone(), start.clone(), load.clone(), usual.into()]);
        }
        Ok(())
    }
}

/// `reports` -> `load`, by machine in windows -> `dashboard`, and `unusual` by machine -> `alarms`.
/// Late reports go to `late`.
pub fn topology(settings: &MachineLoad) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("machine-load");
    let reports = Reports { delays: Delays::new(settings.delay, settings.stragglers) };
    let strategy = WatermarkStrategy::bounded(settings.disorder).idle_after(settings.idle);
    builder.spout("reports", reports, 2).watermarks("time", strategy);
    let machine = ["machine"];
    let load = Window::tumbling(settings.window).aggregate(&machine, "time", ("load", AVERAGE));
    builder.bolt("load", load, 3).fields("reports", &machine);
    builder
        .bolt("unusual", AnomalyDetector { limit: settings.limit.into() }, 2)
        .fields("load", &machine);
    let row = ["machine", "window_start"];
    builder.sink("dashboard", 2).shuffle("load").key(&row);
    builder.sink("alarms", 1).shuffle("unusual").key(&row);
    builder.sink("late", 1).shuffle_stream("load", LATE).key(&["machine", "time"]);
    builder.commutative_outputs();
    builder
}
