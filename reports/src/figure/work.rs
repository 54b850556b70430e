//! Useful work against the checkpoint interval, compared with the formulas of Young and Daly and
//! with the exact one.

use serde::Serialize;
use stormglass_scenarios::studies::sweep::Point;
use stormglass_scenarios::studies::sweep::facts::{Measure, SweepFacts};
use stormglass_scenarios::studies::sweep::grid::{GridAxis, Unit};
use stormglass_scenarios::studies::sweep::statistics::{Cubic, Measured, mean};
use stormglass_scenarios::studies::sweep::work::{Assumptions, Compared, compare, fitted};

use super::Seen;
use super::shape::LineShape;
use crate::plot::{Axis, Colour, Dash, Hatch, Layer, Look, Mark, Panel, Plot, quantity};

#[cfg(test)]
mod tests;

/// Useful work, measured and computed.
#[derive(Clone, Debug)]
pub struct MeasuredWork {
    /// Assumptions of the formulas.
    pub assumptions: Assumptions,
    /// Each interval, from the shortest.
    pub compared: Vec<Compared>,
    /// A curve through the measured points, and its maximum in seconds.
    pub fitted: Option<(Cubic, f64)>,
    /// With an adaptive interval, if one was run: share of useful work, its standard error, and the
    /// median interval at the end in seconds.
    pub adaptive: Option<(f64, f64, f64)>,
    /// Overhead at each interval: checkpoints, downtime, replay.
    overhead: Vec<[f64; 3]>,
}

/// [`MeasuredWork`] for programs.
#[derive(Clone, Debug, Serialize)]
pub struct WorkFacts {
    cost_s: f64,
    mtbf_s: f64,
    restart_s: f64,
    young_s: f64,
    daly_s: f64,
    exact_s: f64,
    fitted_s: Option<f64>,
    adaptive: Option<f64>,
    adaptive_interval_s: Option<f64>,
    points: Vec<ToldPoint>,
}

#[derive(Clone, Debug, Serialize)]
struct ToldPoint {
    interval_s: f64,
    failures: u64,
    measured: f64,
    error: f64,
    formula: f64,
    model: f64,
    errors_apart: f64,
    under_way: f64,
    outage: f64,
}

/// Useful work in a sweep over intervals; none if the formulas do not apply to its scenario.
pub fn found(seen: &Seen<'_>) -> Option<MeasuredWork> {
    let assumptions = Assumptions::of(seen.scenario)?;
    let others = vec![0; seen.swept.grid.axes.len() - 1];
    let points: Vec<(f64, &Point)> = seen.swept.along(0, &others);
    let points: Vec<(f64, &Point)> =
        points.into_iter().filter(|(_, point)| !point.runs.is_empty()).collect();
    let compared = compare(assumptions, &points);
    let axis = &seen.swept.grid.axes[0];
    let free = axis.points.iter().position(|point| point.number.is_none());
    let adaptive = free.map(|at| {
        let rest: usize = seen.swept.grid.axes[1..].iter().map(|axis| axis.points.len()).product();
        let point = &seen.swept.points[at * rest];
        let (work, error) = mean(&point.samples(Measure::UsefulWork));
        (work, error, point.summary(Measure::Interval).p50)
    });
    let overhead = points.iter().map(|(_, point)| overhead(assumptions, point)).collect();
    Some(MeasuredWork { fitted: fitted(&compared), assumptions, compared, adaptive, overhead })
}

/// Overhead: checkpoints, downtime, and the rest, which is replay.
fn overhead(assumptions: Assumptions, point: &Point) -> [f64; 3] {
    let over_runs = |of: &dyn Fn(&SweepFacts) -> f64| {
        mean(&point.runs.iter().map(|run| of(&run.facts)).collect::<Vec<_>>()).0
    };
    let ended = |facts: &SweepFacts| facts.ended_ns as f64 / 1e9;
    let checkpoints = over_runs(&|facts| facts.completed as f64 * assumptions.cost / ended(facts));
    let down = over_runs(&|facts| facts.downtime.1 as f64 / 1e9 / ended(facts));
    let missing = 1.0 - mean(&point.samples(Measure::UsefulWork)).0;
    [checkpoints, down, (missing - checkpoints - down).max(0.0)]
}

impl MeasuredWork {
    /// Its form for programs.
    pub fn told(&self) -> WorkFacts {
        let Assumptions { cost, mtbf, restart } = self.assumptions;
        let point = |one: &Compared| ToldPoint {
            interval_s: one.interval,
            failures: one.failures,
            measured: one.measured,
            error: one.error,
            formula: one.formula,
            model: one.model,
            errors_apart: one.errors(),
            under_way: one.gap.under_way,
            outage: one.gap.outage,
        };
        WorkFacts {
            cost_s: cost,
            mtbf_s: mtbf,
            restart_s: restart,
            young_s: self.assumptions.young(),
            daly_s: self.assumptions.daly(),
            exact_s: self.assumptions.best(),
            fitted_s: self.fitted.map(|(_, best)| best),
            adaptive: self.adaptive.map(|(work, ..)| work),
            adaptive_interval_s: self.adaptive.map(|(.., interval)| interval),
            points: self.compared.iter().map(point).collect(),
        }
    }

    /// Its table, and whether the formula holds.
    pub fn page(&self) -> String {
        let mut out = "   interval  failures  useful work   error  formula      diff  corrected\n"
            .to_string();
        for one in &self.compared {
            out += &format!(
                "{:>11}  {:>8}  {:>11.4}  {:>6.4}  {:>7.4}  {:>8}  {:>9.4}\n",
                time(one.interval),
                one.failures,
                one.measured,
                one.error,
                one.formula,
                format!("{:.1} se", one.errors()),
                one.explained(),
            );
        }
        if let Some((work, error, interval)) = self.adaptive {
            let at = format!("ends at {}", time(interval));
            out += &format!("{:>11}  {:>8}  {work:>11.4}  {error:>6.4}  {at}\n", "adaptive", "");
        }
        out + "\n" + &self.verdict() + "\n"
    }

    /// Whether the measurements agree with the formula and its optimum; otherwise the difference
    /// and its causes.
    pub fn verdict(&self) -> String {
        let far = self.compared.iter().filter(|one| one.errors() > 3.0).count();
        let widest = self.compared.iter().map(|one| one.error).fold(0.0, f64::max);
        let most = |of: &dyn Fn(&Compared) -> f64| self.compared.iter().map(of).fold(0.0, f64::max);
        let agrees = match far {
            0 => format!(
                "Measurements agree with the exact formula within 3 standard errors (max {}).",
                percent(widest)
            ),
            far => format!(
                "Measurements differ from the exact formula by more than 3 standard errors at \
                 {far} of {} intervals (max {}). Up to {} is work done during checkpoints, up to \
                 {} is downtime beyond the restart.",
                self.compared.len(),
                percent(most(&|one| (one.measured - one.formula).abs())),
                percent(most(&|one| one.gap.under_way)),
                percent(most(&|one| one.gap.outage)),
            ),
        };
        let exact = self.assumptions.best();
        let optimum = match self.fitted {
            Some((_, best)) => format!(
                " Best interval: {} measured, {} computed ({} apart).",
                time(best),
                time(exact),
                percent((best / exact - 1.0).abs())
            ),
            None => String::new(),
        };
        agrees + &optimum
    }
}

fn time(seconds: f64) -> String {
    quantity(seconds, Unit::Seconds)
}
fn percent(share: f64) -> String {
    quantity(share, Unit::Share)
}

/// The plot.
pub fn plot(seen: &Seen<'_>) -> Plot {
    let axis = &super::in_words(&seen.swept.grid.axes[0]);
    let Some(found) = found(seen) else {
        return super::lines::plot(seen, &[Measure::UsefulWork], None);
    };
    let Assumptions { cost, mtbf, restart } = found.assumptions;
    let subtitle = format!(
        "Scenario {}: a checkpoint blocks its task for {}; the worker crashes every {} on average \
         and restarts in {}. Bars: 2 standard errors. {}",
        seen.scenario.name,
        time(cost),
        time(mtbf),
        time(restart),
        found.verdict(),
    );
    Plot {
        title: title(&found),
        subtitle,
        legend: Vec::new(),
        panels: vec![work(axis, &found), missing(axis, &found)],
        columns: 2,
        notes: seen.notes.to_vec(),
    }
}

fn intervals(axis: &GridAxis, found: &MeasuredWork) -> Axis {
    let numbers = || found.compared.iter().map(|one| one.interval);
    Axis::around(&axis.name, axis.unit, true, numbers())
}

/// Useful work.
fn work(axis: &GridAxis, found: &MeasuredWork) -> Panel {
    let x = intervals(axis, found);
    let mut layers = Vec::new();
    const STEPS: u32 = 120;
    let at = |step: u32| x.from * libm::pow(x.to / x.from, f64::from(step) / f64::from(STEPS));
    let formula = (0..=STEPS).map(|step| (at(step), found.assumptions.useful_work(at(step))));
    layers.push(Layer::Line {
        points: formula.collect(),
        look: Look::line(Colour::Muted, Dash::Solid),
        label: "exact formula".to_string(),
    });
    let explains = found.compared.iter().any(|one| one.formula - one.explained() > 0.01);
    if explains {
        let points = found.compared.iter().map(|one| (one.interval, one.explained()));
        let look = Look::line(Colour::Purple, Dash::Dots);
        let label = "corrected formula".to_string();
        layers.push(Layer::Line { points: points.collect(), look, label });
    }
    if let Some((work, ..)) = found.adaptive {
        let look = Look::line(Colour::Green, Dash::Long);
        layers.push(Layer::Across { y: work, look, label: "adaptive".to_string() });
    }
    let mut uprights = vec![
        (found.assumptions.young(), "Young", Colour::Vermillion, Dash::Short),
        (found.assumptions.daly(), "Daly", Colour::Purple, Dash::Long),
        (found.assumptions.best(), "exact", Colour::Muted, Dash::Solid),
    ];
    if let Some((_, best)) = found.fitted {
        uprights.push((best, "best measured", Colour::Blue, Dash::Dots));
    }
    for (x, name, colour, dash) in uprights {
        let label = format!("{name} {}", time(x));
        layers.push(Layer::Upright { x, look: Look::line(colour, dash), label });
    }
    let measured = found.compared.iter().map(|one| {
        (one.interval, one.measured, one.measured - 2.0 * one.error, one.measured + 2.0 * one.error)
    });
    let look = Look::new(Colour::Blue, Dash::Solid, Mark::Circle, Hatch::Plain);
    let label = "measured".to_string();
    layers.push(Layer::Marks { points: measured.collect(), look, label });
    let heights: Vec<f64> = layers.iter().flat_map(Layer::heights).collect();
    let low = heights.iter().copied().fold(1.0, f64::min);
    let high = heights.iter().copied().fold(0.0, f64::max);
    let room = (high - low).max(0.02) * 0.08;
    let label = "share of the task's CPU time".to_string();
    let y = Axis { label, unit: Unit::Share, log: false, from: low - room, to: high + room };
    Panel { title: "Useful work".to_string(), x, y, layers }
}

/// The overhead.
fn missing(axis: &GridAxis, found: &MeasuredWork) -> Panel {
    let parts = [
        ("checkpoints", Colour::Vermillion, Hatch::Rising),
        ("downtime", Colour::Orange, Hatch::Crossed),
        ("replay", Colour::Sky, Hatch::Falling),
    ];
    let mut layers = Vec::new();
    for (at, (name, colour, hatch)) in parts.into_iter().enumerate() {
        let points = found.compared.iter().zip(&found.overhead).map(|(one, overhead)| {
            let below: f64 = overhead[..at].iter().sum();
            (one.interval, below, below + overhead[at])
        });
        let look = Look::new(colour, Dash::Solid, Mark::None, hatch);
        layers.push(Layer::Bars { points: points.collect(), look, label: name.to_string() });
    }
    let mut x = intervals(axis, found);
    if let [first, .., last] = &found.compared[..] {
        let steps = (found.compared.len() - 1) as f64;
        let half = libm::pow(last.interval / first.interval, 0.5 / steps);
        (x.from, x.to) = (first.interval / half, last.interval * half);
    }
    let heights = layers.iter().flat_map(Layer::heights);
    let y = Axis::around("share of the task's CPU time", Unit::Share, false, heights);
    Panel { title: "Overhead".to_string(), x, y, layers }
}

/// The interval with the most useful work.
pub fn title(found: &MeasuredWork) -> String {
    // Shares near 1 are distinguished by what is missing.
    let loss =
        |one: &Compared| Measured { x: one.interval, y: 1.0 - one.measured, error: one.error };
    let line: Vec<Measured> = found.compared.iter().map(loss).collect();
    let (Some(first), Some(last)) = (line.first(), line.last()) else {
        return "No data".to_string();
    };
    let end = line.len() - 1;
    match LineShape::of(&line) {
        LineShape::Flat => format!(
            "Between {} and {} the checkpoint interval makes no measurable difference",
            time(first.x),
            time(last.x)
        ),
        LineShape::Slope { from: 0, .. } if first.y < last.y => format!(
            "Useful work is highest at the shortest interval, {}: failures cost more than \
             checkpoints",
            time(first.x)
        ),
        LineShape::Slope { to, .. } if to == end && first.y > last.y => format!(
            "Useful work is highest at the longest interval, {}: checkpoints cost more than \
             failures",
            time(last.x)
        ),
        LineShape::Slope { from, .. } if first.y < last.y => {
            format!("Useful work is highest up to a checkpoint interval of {}", time(line[from].x))
        }
        LineShape::Slope { to, .. } => {
            format!("Useful work is highest from a checkpoint interval of {} on", time(line[to].x))
        }
        LineShape::Peak(_) => {
            let best = if first.y < last.y { first } else { last };
            format!("Useful work is highest at a checkpoint interval of {}", time(best.x))
        }
        LineShape::Valley(at) | LineShape::Uneven { low: at, .. } => {
            let best = found.fitted.map_or(line[at].x, |(_, best)| best);
            format!("Useful work is highest at a checkpoint interval of {}", time(best))
        }
    }
}
