//! Compares the metrics of the real job with those of its simulated model.

use serde::Serialize;
use stormglass_studies::failover::TriedSettings;

use super::job::{FlinkJob, FlinkVertex, ImportWarning};

/// Largest difference in the share of busy time that needs no warning.
const MAX_BUSY_DIFFERENCE: f64 = 0.05;

/// A figure of both jobs; `None` where it is unknown.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Compared<T> {
    pub real: Option<T>,
    pub simulated: Option<T>,
}

#[derive(Debug, Serialize)]
pub struct VertexComparison<'a> {
    pub name: &'a str,
    pub tasks: u16,
    /// Mean share of the time.
    pub busy: Compared<f64>,
    pub busiest_task: Compared<f64>,
    pub records_per_s: Compared<f64>,
}

#[derive(Debug)]
pub struct JobComparison<'a> {
    pub vertices: Vec<VertexComparison<'a>>,
    /// The vertex with the busiest task.
    pub bottleneck: Compared<&'a str>,
    /// Duration of a checkpoint, in seconds.
    pub checkpoint: Compared<f64>,
    pub warnings: Vec<ImportWarning>,
}

impl<'a> JobComparison<'a> {
    pub fn new(job: &'a FlinkJob<'_>, simulated: &TriedSettings) -> JobComparison<'a> {
        let steady = simulated.steady.as_ref().ok();
        let flows = steady.map(|steady| steady.scenario.vertex_flows()).unwrap_or_default();
        // Simulated busy shares are in parts per million, and throughputs in thousandths. One
        // simulated record can stand for many real ones, hence `scale`.
        let compare = |real: &'a FlinkVertex<'_>| {
            let mut components = steady.iter().flat_map(|steady| &steady.components);
            let facts = components.find(|facts| facts.component == real.name);
            VertexComparison {
                name: &real.name,
                tasks: real.tasks,
                busy: Compared {
                    real: real.busy.map(|[mean, _]| mean),
                    simulated: facts.map(|facts| facts.all.busy as f64 / 1e6),
                },
                busiest_task: Compared {
                    real: real.busy.map(|[_, highest]| highest),
                    simulated: facts.map(|facts| facts.busiest as f64 / 1e6),
                },
                records_per_s: Compared {
                    real: Some(real.rate_in),
                    simulated: facts.map(|facts| {
                        facts.all.throughput as f64 / 1e3 * flows[real.name.as_str()].scale()
                    }),
                },
            }
        };
        let vertices: Vec<_> = job.vertices.iter().map(compare).collect();
        let loads = vertices.iter().filter_map(|row| Some((row.name, row.busiest_task.simulated?)));
        JobComparison {
            bottleneck: Compared {
                real: job.bottleneck().map(|vertex| vertex.name.as_str()),
                simulated: loads.max_by(|(_, a), (_, b)| a.total_cmp(b)).map(|(name, _)| name),
            },
            checkpoint: Compared {
                real: job.median("end_to_end_duration").map(|millis| millis / 1e3),
                simulated: steady.map(|steady| steady.checkpoint),
            },
            warnings: warnings(job, &vertices),
            vertices,
        }
    }
}

fn warnings(job: &FlinkJob<'_>, vertices: &[VertexComparison<'_>]) -> Vec<ImportWarning> {
    let mut warnings = job.warnings.clone();
    if job.get("/checkpoints/config")["state_changelog_enabled"] == true {
        warnings.push(ImportWarning::NotSimulated("state changelog"));
    }
    let differs =
        |share: &Compared<f64>| Some((share.real? - share.simulated?).abs() > MAX_BUSY_DIFFERENCE);
    for vertex in vertices.iter().filter(|vertex| vertex.records_per_s.real > Some(0.0)) {
        let name = vertex.name.to_string();
        warnings.extend(match (differs(&vertex.busiest_task), differs(&vertex.busy)) {
            (None, _) => Some(ImportWarning::LoadUnknown(name)),
            (Some(true), _) => Some(ImportWarning::LoadDiffers(name)),
            (_, Some(true)) => Some(ImportWarning::MeanLoadDiffers(name)),
            _ => None,
        });
    }
    warnings
}
