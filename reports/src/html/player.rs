//! The page of a run of any protocol: a slider, the processes and the timeline.

use minijinja::value::merge_maps;
use minijinja::{Value, context};
use serde::Serialize;

use super::causes::Events;
use super::document::Document;

const SCRIPTS: [&str; 3] = [
    include_str!("../../web/vendor/uPlot.iife.min.js"),
    include_str!("../../web/player.js"),
    include_str!("../../web/timeline.js"),
];

/// Renders `run.html`, or a template that extends it and brings its own scripts. `data` has the
/// fields of [`TimelineData`], and `values` the texts of the template.
pub(super) fn render(
    document: Document,
    (template, scripts): (&str, &[&str]),
    data: &impl Serialize,
    values: Value,
) -> String {
    let json = serde_json::to_string(data).expect("it is plain data").replace('<', "\\u003c");
    let scripts = SCRIPTS.iter().chain(scripts).map(|of| Value::from_safe_string(of.to_string()));
    let own = context! {
        data => Value::from_safe_string(json),
        scripts => Vec::from_iter(scripts),
        licences => include_str!("../../web/vendor/LICENSES"),
    };
    document.render(template, merge_maps([own, values]))
}

/// The data of `player.js` and `timeline.js`. Times are microseconds since the start of the run,
/// processes are indices in `nodes`, and -1 is a missing time or index.
#[derive(Debug, Serialize)]
pub(super) struct TimelineData {
    pub(super) end: u64,
    pub(super) nodes: Vec<String>,
    pub(super) lives: Vec<IncarnationJson>,
    pub(super) faults: Vec<FaultJson>,
    pub(super) bands: Vec<FaultBandJson>,
    pub(super) violations: Vec<ViolationJson>,
    /// Initially visible time range: the time around the first violation, if there is one.
    pub(super) focus: Option<[u64; 2]>,
    /// Index in `story` of the last observation that proves the first violation.
    pub(super) witness: i64,
    pub(super) story: ObservationColumns,
    pub(super) events: Events,
}

#[derive(Debug, Serialize)]
pub(super) struct IncarnationJson {
    pub(super) node: i32,
    pub(super) life: u32,
    pub(super) from: u64,
    pub(super) until: i64,
}

#[derive(Debug, Serialize)]
pub(super) struct FaultJson {
    pub(super) number: usize,
    pub(super) at: i64,
    pub(super) what: String,
    pub(super) target: String,
    pub(super) effective: bool,
    pub(super) effect: String,
}

#[derive(Debug, Serialize)]
pub(super) struct FaultBandJson {
    pub(super) fault: usize,
    pub(super) node: i32,
    pub(super) from: u64,
    pub(super) until: u64,
}

#[derive(Debug, Serialize)]
pub(super) struct ViolationJson {
    pub(super) at: u64,
    pub(super) law: &'static str,
}

/// Observations in columnar form, in time order.
#[derive(Debug, Default, Serialize)]
pub(super) struct ObservationColumns {
    /// Times, delta-encoded.
    pub(super) t: Vec<u64>,
    /// Process indices.
    pub(super) n: Vec<i32>,
    /// Symbols, as in the text timeline.
    pub(super) s: String,
    /// Descriptions.
    pub(super) w: Vec<String>,
    /// Indices of the simulator events.
    pub(super) e: Vec<i64>,
}
