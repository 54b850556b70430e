//! Measures the state of each operator on generated rows.

use std::collections::BTreeSet;

use stormglass_flink_rules::{StateGrowth, state_growth};
use stormglass_generated_rows::history::HistorySource;
use stormglass_reference_sql::schedule::ScheduleDriver;
use stormglass_sim::settings::SettingsError;
use stormglass_sql_plan::Script;

use super::case::Case;
use super::trial::CheckTrial;

/// Maximum number of records on which state is measured.
pub const STATE_SAMPLE: usize = 120;

/// The state of one operator.
#[derive(Clone, Debug)]
pub struct OperatorSize {
    pub growth: StateGrowth,
    /// Maximum size in bytes while the sample was read.
    pub peak: u64,
    /// Mean size in bytes of a new key with its first entry; `None` if no state outlived a step.
    pub entry: Option<u64>,
}

impl OperatorSize {
    /// Estimates the bytes after `seconds`, if the operator gets `rate` rows per second. Each row
    /// has a new key, until there are `keys`.
    pub fn after(&self, seconds: f64, rate: f64, keys: Option<u64>) -> Option<f64> {
        let StateGrowth { horizon, entries_per_key, has_one_key, .. } = self.growth;
        let seconds =
            horizon.map_or(seconds, |horizon| seconds.min(horizon.as_nanos() as f64 / 1e9));
        let limit = has_one_key.then_some(1).or(keys).zip(entries_per_key);
        let limit = limit.map_or(f64::MAX, |(keys, each)| keys as f64 * each as f64);
        Some((rate * seconds).min(limit).max(1.0) * self.entry? as f64)
    }
}

/// Runs the job on generated rows, and returns the size of each operator with state. If the job
/// fails, the sizes are those before its failure. A batch job keeps no state.
///
/// # Errors
/// If the script has nothing to run, or rows cannot be generated.
pub fn state_sizes(script: &Script) -> Result<Vec<OperatorSize>, SettingsError> {
    if script.job.inserts.iter().all(|insert| insert.settings.is_batch) {
        return Ok(Vec::new());
    }
    let (planned, source) = (script.job.plan("state")?, HistorySource::new(&script.job)?);
    let gaps = [(source.period() / 20).max(1); STATE_SAMPLE];
    let is_crowded = false;
    let events =
        source.draw(0, 30, &gaps, is_crowded).into_iter().map(|event| (event, false)).collect();
    let case = Case { trial: CheckTrial::Changes, seed: 0, events, is_paced: false };
    let input = case.render(script, &source, script.processing_window(), &BTreeSet::new());
    let steps = input.unwrap_or_default().schedule.steps;
    let topology = planned.build()?;
    let mut driver = ScheduleDriver::new(&script.job, &topology);
    let states = state_growth(&planned);
    let mut samples = vec![vec![(0, 0)]; states.len()]; // Keys and bytes, by operator and step.
    for step in steps.iter().filter(|step| step.ended.is_empty()).take(1 + STATE_SAMPLE) {
        if driver.step(step).is_err() {
            break;
        }
        for (state, samples) in states.iter().zip(&mut samples) {
            samples.push(driver.harness.state_size(&state.component));
        }
    }
    // The size of an entry is averaged over the steps in which both the keys and the bytes grew.
    let size = |(growth, samples): (StateGrowth, Vec<(u64, u64)>)| {
        let (mut keys, mut bytes) = (0_u64, 0_u64);
        for (&(old_keys, old_bytes), &(new_keys, new_bytes)) in samples.iter().zip(&samples[1..]) {
            if new_keys > old_keys && new_bytes > old_bytes {
                keys += new_keys - old_keys;
                bytes += new_bytes - old_bytes;
            }
        }
        let peak = samples.iter().map(|(_, bytes)| *bytes).max().unwrap_or(0);
        OperatorSize { growth, peak, entry: bytes.checked_div(keys) }
    };
    Ok(states.into_iter().zip(samples).map(size).collect())
}
