//! The page of a run of any protocol: a slider, the processes and the timeline.

use minijinja::value::merge_maps;
use minijinja::{Value, context};
use serde::Serialize;
use stormglass_sim::time::Instant;

use super::causes::Events;
use super::document::Document;

const SCRIPTS: [&str; 3] = [
    include_str!("../../web/vendor/uPlot.iife.min.js"),
    include_str!("../../web/player.js"),
    include_str!("../../web/timeline.js"),
];

/// Renders a template that extends `run.html`, with its own scripts and their licences.
/// `data` has the fields of [`TimelineData`], and `values` the texts of the template.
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
    let own = context! {
        data => Value::from_safe_string(json),
        scripts => Vec::from_iter(scripts),
        licences => licences.to_string() + include_str!("../../web/vendor/LICENSES"),
    };
    document.render(template, merge_maps([own, values]))
}

pub const fn micros(at: Instant) -> u64 {
    at.nanos() / 1_000
}

/// The data of `player.js` and `timeline.js`. Times are microseconds since the start of the run,
/// processes are indices in `nodes`, and -1 is a missing time or index.
#[derive(Debug, Serialize)]
pub struct TimelineData {
    pub end: u64,
    pub nodes: Vec<String>,
    pub lives: Vec<IncarnationJson>,
    pub faults: Vec<FaultJson>,
    pub bands: Vec<FaultBandJson>,
    pub violations: Vec<ViolationJson>,
    /// Initially visible time range: the time around the first violation, if there is one.
    pub focus: Option<[u64; 2]>,
    /// Index in `story` of the last observation that proves the first violation.
    pub witness: i64,
    pub story: ObservationColumns,
    pub events: Events,
}

#[derive(Debug, Serialize)]
pub struct IncarnationJson {
    pub node: i32,
    pub life: u32,
    pub from: u64,
    pub until: i64,
}

#[derive(Debug, Serialize)]
pub struct FaultJson {
    pub number: usize,
    pub at: i64,
    pub what: String,
    pub target: String,
    pub effective: bool,
    pub effect: String,
}

#[derive(Debug, Serialize)]
pub struct FaultBandJson {
    pub fault: usize,
    pub node: i32,
    pub from: u64,
    pub until: u64,
}

#[derive(Debug, Serialize)]
pub struct ViolationJson {
    pub at: u64,
    pub law: String,
}

/// Observations in columnar form, in time order.
#[derive(Debug, Default, Serialize)]
pub struct ObservationColumns {
    /// Times, delta-encoded.
    pub t: Vec<u64>,
    /// Process indices.
    pub n: Vec<i32>,
    /// Symbols, as in the text timeline.
    pub s: String,
    /// Descriptions.
    pub w: Vec<String>,
    /// Indices of the simulator events.
    pub e: Vec<i64>,
}
