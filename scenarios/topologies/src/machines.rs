//! Machine monitoring: average CPU load per machine, with anomaly detection.
//!
//! A record is the name of a machine that reports its CPU load. The load and the event time are
//! derived from a hash of the record and its arrival time. Each report has its own delay, so
//! reports arrive out of order.

use serde::{Deserialize, Serialize};
use stormglass_api::component::{Outcome, Record};
use stormglass_api::operators::window::{AVERAGE, LATE, Window};
use stormglass_api::time::WatermarkStrategy;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::typed::{Bolt, Context, Dataflow, Declarer, ValueState};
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

#[derive(Serialize, Deserialize)]
struct Report {
    machine: String,
    /// In percent.
    load: u64,
    time: i64,
}

/// Interval at which the workload of a machine changes, in milliseconds.
const WORKLOAD_PERIOD_MS: i64 = 10_000;

fn report(record: &Record, delays: &Delays) -> Report {
    let (draw, time) = delays.sample(record);
    let machine = fingerprint(record.text.as_bytes());
    let period_hash = fingerprint(&(machine ^ (time / WORKLOAD_PERIOD_MS) as u64).to_le_bytes());
    // The load is normally steady, and spikes in one of ten periods.
    let work = if period_hash.is_multiple_of(10) { 50 } else { period_hash % 5 };
    let load = 5 + machine % 35 + work + (draw >> 40) % 10;
    Report { machine: record.text.to_string(), load, time }
}

#[derive(Serialize, Deserialize)]
struct Average {
    machine: String,
    window_start: i64,
    load: f64,
}

#[derive(Serialize, Deserialize)]
struct Anomaly {
    machine: String,
    window_start: i64,
    load: f64,
    usual: f64,
}

const MOVING_AVERAGE: ValueState<f64> = ValueState::new("usual");

/// Emits loads that are far from their machine's exponential moving average, in which each new load
/// has a weight of 1/5. Anomalous loads also update the average, so a persistent change soon stops
/// being reported.
#[derive(Clone)]
struct AnomalyDetector {
    limit: f64,
}

impl Bolt for AnomalyDetector {
    type Input = Average;
    type Output = Anomaly;

    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(MOVING_AVERAGE);
    }

    fn execute(&mut self, average: Average, cx: &mut Context<Anomaly>) -> Outcome {
        let Average { machine, window_start, load } = average;
        let usual = MOVING_AVERAGE.get(cx).unwrap_or(load);
        MOVING_AVERAGE.put(cx, &(usual + (load - usual) / 5.0));
        if (load - usual).abs() > self.limit {
            cx.emit(Anomaly { machine, window_start, load, usual });
        }
        Ok(())
    }
}

/// `reports` -> `load`, by machine in windows -> `dashboard`, and `unusual` by machine -> `alarms`.
/// Late reports go to `late`.
pub fn topology(settings: &MachineLoad) -> TopologyBuilder {
    let flow = Dataflow::new("machine-load");
    let delays = Delays::new(settings.delay, settings.stragglers);
    let strategy = WatermarkStrategy::bounded(settings.disorder).idle_after(settings.idle);
    let (machine, row) = (["machine"], ["machine", "window_start"]);
    let average = Window::tumbling(settings.window).aggregate(&machine, "time", ("load", AVERAGE));
    let averages = flow
        .spout_with("reports", 2, move |record| Ok([report(record, &delays)]))
        .watermarks("time", strategy)
        .fields(&machine)
        .operator::<Average>("load", 3, average);
    let detector = AnomalyDetector { limit: settings.limit.into() };
    let anomalies = averages.fields(&machine).bolt("unusual", 2, detector);
    averages.sink_with("dashboard", 2, |sink| sink.key(&row));
    anomalies.sink_with("alarms", 1, |sink| sink.key(&row));
    flow.stream::<Report>("load", LATE).sink_with("late", 1, |sink| sink.key(&["machine", "time"]));
    flow.untyped(|builder| _ = builder.commutative_outputs());
    flow.finish()
}
