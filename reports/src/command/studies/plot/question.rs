//! Adapts a shipped figure to the user's job: its axes, settings and faults.
//!
//! A shipped figure (a `Preset`) is a sweep that was written for a built-in scenario. Each of its
//! axes has a `JobAxis`, which says how its points translate to another job.

use std::ops::Range;
use std::sync::Arc;

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, RecoveryMechanism, Scenario};
use stormglass_sim::time::Span;
use stormglass_studies::failover::{FailoverStudy, peak_load, with_fault};
use stormglass_studies::sweep::Sweep;
use stormglass_studies::sweep::grid::{Grid, GridPoint, Unit};
use stormglass_studies::sweep::variant::Variant;
use stormglass_studies::trade_off;

use crate::command::studies::failure::describe_duration;
use crate::figure::{JobAxis, Preset};
use crate::plot::quantity;

/// Minimum input duration of a run without an injected failure, in checkpoint intervals.
const INTERVALS: f64 = 6.0;

/// Returns the sweep, and adds what it assumes or leaves out to `notes`.
pub(super) fn sweep(
    preset: &Preset,
    study: &FailoverStudy<'_>,
    job: &Scenario,
    mtbf: Span,
    seeds: Range<u64>,
    notes: &mut Vec<(&'static str, String)>,
) -> Result<Sweep, Diagnostic> {
    let refusal = |why: &str| {
        Diagnostic::new("--figure", format!("`{}` does not apply to this job: {why}", preset.name))
    };
    if let Some(key) = &preset.job.needs
        && (!job.origin.has_key(key) || !job.topology.vertices.is_empty())
    {
        return Err(refusal(&format!("it needs a job with code that sets `{key}`")));
    }
    let base = job.set_all(&preset.job.set).map_err(|problem| refusal(&problem.message))?;
    let mut grid = Grid { axes: Vec::new() };
    for (mut axis, declared) in preset.grid(&[])?.axes.into_iter().zip(&preset.vary) {
        match declared.job {
            JobAxis::Omitted => continue,
            JobAxis::Interval => axis = study.intervals(job, mtbf)?,
            _ => {}
        }
        let (middle, mut reason) = (axis.points[axis.points.len() / 2].number, String::new());
        // Keep the points that give a valid job, and note why the others are left out.
        for mut point in std::mem::take(&mut axis.points) {
            let adapted = adapt(&mut point, declared.job, middle, study, &base);
            match adapted.and_then(|()| base.set_all(&point.settings)?.topology(study.registry)) {
                Ok(_) => axis.points.push(point),
                Err(problem) => {
                    notes.push(("left out", format!("{}: {}.", point.label, problem.message)));
                    reason = problem.message;
                }
            }
        }
        if axis.points.len() < 2 {
            return Err(refusal(&reason));
        }
        grid.axes.push(axis);
    }
    let mut sweep = Sweep::new(&base, grid, seeds)?;
    sweep.recovery_time = preset.draw.needs_recovery_time();
    if sweep.recovery_time {
        let (noun, duration) =
            (study.failure.kind.noun(), describe_duration(&study.failure, &base));
        notes.push(("simulated", format!("One {noun} in each run. {duration}")));
    }
    notes.extend(preset.job.note.clone().map(|note| ("simulated", note)));
    if let Some(seconds) = preset.job.seconds {
        for cell in &mut sweep.cells {
            let input = seconds.max(INTERVALS * trade_off::interval(&cell.scenario));
            let fault_free = with_fault(&cell.scenario, input, None)?;
            cell.scenario = Arc::new(fault_free.set_all(preset.job.faults.as_slice())?);
        }
    }
    Ok(sweep)
}

/// Translates a grid point into equivalent settings for the job. `middle` is the value at the
/// middle of the axis.
fn adapt(
    point: &mut GridPoint,
    kind: JobAxis,
    middle: Option<f64>,
    study: &FailoverStudy<'_>,
    job: &Scenario,
) -> Result<(), Diagnostic> {
    let number = point.number.unwrap_or_default();
    match kind {
        JobAxis::Same | JobAxis::Omitted | JobAxis::Interval => {}
        JobAxis::Load => point.settings = at_load(job, number)?,
        JobAxis::SpareCapacity => point.settings = at_load(job, 1.0 / (1.0 + number))?,
        // Scale the state of all vertices, so that the middle of the axis is the job's own size.
        JobAxis::State => {
            let mut total = 0.0;
            point.settings.clear();
            for (name, vertex) in &job.topology.vertices {
                let bytes = libm::ceil(vertex.state.0 as f64 * number / middle.unwrap_or(number));
                let key = ["topology", "vertices", name, "state"];
                point.settings.push(Override::at(&key, format!("{bytes}B")));
                total += bytes;
            }
            if total == 0.0 {
                return Err(Diagnostic::new("", "it has no state"));
            }
            (point.label, point.number) = (quantity(total, Unit::Bytes), Some(total));
        }
        JobAxis::Sink => {
            point.settings.clear();
            for sink in study.topology(job)?.sinks() {
                let key = ["topology", "sinks", &*sink.name];
                point.settings.push(Override::at(&key, point.label.as_str()));
            }
        }
        JobAxis::Mechanism => {
            let name = point.settings[0].text_value();
            let mechanism = RecoveryMechanism::ALL.iter().find(|known| known.name() == name);
            let mechanism = *mechanism.expect("the first setting is `recovery`");
            let variant = Variant::recovery(job, mechanism, study.registry)?.scenario;
            let [old, new] =
                [job, &*variant].map(|job| job.origin.text_and_settings().unwrap_or_default().1);
            // Prepend the settings that the variant adds to those of the job.
            point.settings.splice(..0, new[old.len()..].iter().map(Override::from));
        }
    }
    Ok(())
}

/// Returns the input rates at which the bottleneck of the job has this load.
fn at_load(job: &Scenario, load: f64) -> Result<Vec<Override>, Diagnostic> {
    if peak_load(job) == 0.0 {
        return Err(Diagnostic::new("", "its records take no time, so it has no load"));
    }
    let topics = job.topics.iter().map(|(name, topic)| (vec!["topics", name, "rate"], topic));
    let rates = topics.chain([(vec!["input", "rate"], &job.input)]).map(|(key, topic)| {
        let per_hour = libm::ceil(topic.rate.as_per_second() * 3_600.0 * load / peak_load(job));
        Override::at(&key, format!("{per_hour}/h"))
    });
    Ok(rates.collect())
}
