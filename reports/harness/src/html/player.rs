//! The interactive HTML report of one run: a time slider, the process states and the timeline.
//! Defines the JSON that its scripts read.

use std::collections::BTreeSet;

use minijinja::value::merge_maps;
use minijinja::{Value, context};
use serde::Serialize;
use stormglass_sim::time::Instant;

use super::causes::Events;
use super::document::Document;
use crate::text::lines::Mark;

const SCRIPTS: [&str; 3] = [
    include_str!("../../web/vendor/uPlot.iife.min.js"),
    include_str!("../../web/player.js"),
    include_str!("../../web/timeline.js"),
];

/// Renders a template that extends `run.html`, adding `scripts` and their `licences`. `data` must
/// contain the fields of [`TimelineData`]; `values` are the template variables.
pub fn render(
    document: Document,
    template: &str,
    scripts: &[&str],
    licences: &str,
    data: &impl Serialize,
    values: Value,
) -> String {
    // The escape keeps a `</script>` in the data from ending its element.
    let json = serde_json::to_string(data).expect("it is plain data").replace('<', "\\u003c");
    let scripts =
        SCRIPTS.iter().chain(scripts).map(|script| Value::from_safe_string(script.to_string()));
    let player_values = context! {
        data => Value::from_safe_string(json),
        scripts => Vec::from_iter(scripts),
        licences => licences.to_string() + include_str!("../../web/vendor/LICENSES"),
    };
    document.render(template, merge_maps([player_values, values]))
}

/// Converts a time to microseconds, the unit of the scripts.
pub const fn micros(at: Instant) -> u64 {
    at.nanos() / 1_000
}

/// The data of `player.js` and `timeline.js`. Times are microseconds since the start of the run,
/// processes are indices in `nodes`, and -1 is a missing time or index.
#[derive(Debug, Serialize)]
pub struct TimelineData {
    /// Time at which the timeline ends.
    pub end: u64,
    /// Names of the processes.
    pub nodes: Vec<String>,
    /// The periods in which each process was up.
    pub incarnations: Vec<IncarnationJson>,
    /// The planned faults.
    pub faults: Vec<FaultJson>,
    /// The periods in which faults were active.
    pub bands: Vec<FaultBandJson>,
    /// The invariant violations.
    pub violations: Vec<ViolationJson>,
    /// Initially visible time range: the time around the first violation, if there is one.
    pub focus: Option<[u64; 2]>,
    /// Index in `history` of the last observation that proves the first violation.
    pub witness: i64,
    /// The observations to draw.
    pub history: ObservationColumns,
    /// The simulator events that caused the observations.
    pub events: Events,
}

/// One incarnation of a process, from its start to its end.
#[derive(Debug, Serialize)]
pub struct IncarnationJson {
    /// Index of the process.
    pub node: i32,
    /// Incarnation number, counted from 1.
    pub number: u32,
    /// Start time.
    pub from: u64,
    /// End time; -1 if the process is still up when the run ends.
    pub until: i64,
}

/// A planned fault and its effect.
#[derive(Debug, Serialize)]
pub struct FaultJson {
    /// Number of the fault in the plan, counted from 1.
    pub number: usize,
    /// Injection time; -1 if the fault was never injected.
    pub at: i64,
    /// The kind of fault, as text.
    pub what: String,
    /// The target, as text.
    pub target: String,
    /// Whether the fault took effect.
    pub effective: bool,
    /// A longer description of the fault or its effect.
    pub effect: String,
}

/// A period in which a fault affects a process, drawn as a band.
#[derive(Debug, Serialize)]
pub struct FaultBandJson {
    /// Number of the fault.
    pub fault: usize,
    /// Index of the process; -1 for all.
    pub node: i32,
    /// Start time.
    pub from: u64,
    /// End time.
    pub until: u64,
}

/// A marker for an invariant violation.
#[derive(Debug, Serialize)]
pub struct ViolationJson {
    /// Time at which the violation was detected.
    pub at: u64,
    /// Name of the invariant.
    pub invariant: String,
}

/// Observations in columnar form, in time order.
#[derive(Debug, Default, Serialize)]
pub struct ObservationColumns {
    /// Times, delta-encoded.
    t: Vec<u64>,
    /// Process indices.
    n: Vec<i32>,
    /// Symbols, as in the text timeline.
    s: String,
    /// Descriptions.
    w: Vec<String>,
    /// Indices of the simulator events.
    e: Vec<i64>,
    /// The marks that occur, for their colours and the legend.
    marks: BTreeSet<Mark>,
    /// Time of the last observation.
    #[serde(skip)]
    pub(super) last: u64,
}

impl ObservationColumns {
    /// Appends an observation. `node` and `event` are indices in the [`TimelineData`].
    pub fn push(&mut self, at: Instant, node: i32, mark: Mark, description: &str, event: i64) {
        self.t.push(micros(at) - self.last);
        self.last = micros(at);
        self.n.push(node);
        self.s.push(mark.1);
        self.w.push(description.into());
        self.e.push(event);
        self.marks.insert(mark);
    }
}
