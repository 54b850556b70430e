//! The input of a figure.

use stormglass_format::scenario::Scenario;
use stormglass_studies::sweep::SweepResults;
use stormglass_studies::sweep::grid::GridAxis;

/// The data from which a figure is drawn.
#[derive(Clone, Copy, Debug)]
pub struct FigureInput<'a> {
    /// The results of all runs, by grid cell.
    pub swept: &'a SweepResults,
    /// Scenario of the first cell.
    pub scenario: &'a Scenario,
    /// Footnotes to print below the plot.
    pub notes: &'a [String],
}

/// Returns the axis with a readable name, e.g. `checkpoint interval` for `checkpoint.interval`. An
/// axis with joined keys is named after the first key.
pub(super) fn with_readable_name(axis: &GridAxis) -> GridAxis {
    let key = axis.name.split('+').next().unwrap_or_default();
    let name = match key.contains('.') {
        true => key.trim_start_matches("cluster.").replace(['.', '-'], " "),
        false => key.to_string(),
    };
    GridAxis { name, ..axis.clone() }
}
