//! The data of a line figure, from which both its lines and its title are made.

use stormglass_studies::sweep::facts::Measure;
use stormglass_studies::sweep::statistics::Summary;

/// One line of a plot.
#[derive(Clone, Debug, PartialEq)]
pub struct Series {
    /// Name of the line; empty if it is the only one.
    pub label: String,
    /// Sample statistics at each x value. Values without samples are omitted.
    pub points: Vec<(f64, Summary)>,
}

/// Returns a point's centre and the low and high end of its band: mean ± 2 standard errors for
/// averaged measures, otherwise p50, p5 and p95.
pub(super) fn centre_and_band(measure: Measure, summary: &Summary) -> (f64, f64, f64) {
    match measure.is_averaged() {
        true => (
            summary.mean,
            (summary.mean - 2.0 * summary.error).max(0.0),
            summary.mean + 2.0 * summary.error,
        ),
        false => (summary.p50, summary.p5, summary.p95),
    }
}

/// The lines of one panel.
#[derive(Clone, Debug, PartialEq)]
pub struct PanelData {
    /// The measure on the y axis.
    pub measure: Measure,
    /// Labels of the panel's points on the third and later axes; may be empty.
    pub facet: String,
    /// One line for each point of the second axis.
    pub series: Vec<Series>,
}
