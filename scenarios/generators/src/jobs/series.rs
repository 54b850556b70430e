//! The series of generated jobs, over which the seeds are distributed round-robin.
//!
//! A *large* job combines many features at random. The jobs of all other series are *tiny*: they
//! have few operators and faults, so that nothing hides the case that they enumerate. They draw
//! everything else from the same dimensions, and have the same checks.
//!
//! A dimension is one aspect of a job, and a `Feature` is a dimension with one of its alternatives,
//! such as `("recovery", "aligned")`. A series fixes some features, excludes others, and changes
//! weights.

use super::choice::{Feature, hash};

mod recoveries;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Series {
    Large,
    /// Each mechanism with each operation at each step.
    Operations,
    /// Each SQL operator that produces a plan property, followed by each operator that relies on
    /// one.
    Plans,
    /// Long waits without any fault.
    Waits,
    /// Long waits with operations and faults.
    DisturbedWaits,
    /// Several deployments in a row, each ending while a checkpoint or commit is held up.
    Deployments,
    /// Bursts of records, with pauses in which timers fire and partitions become idle.
    Pauses,
    /// Many faults in a row, without operations.
    Recoveries,
}

/// Series, each with its number of seeds in one round.
pub(super) type Round = [(Series, u64)];

pub(super) const ALL: &Round = &[
    (Series::Large, 15),
    (Series::Operations, 9),
    (Series::Plans, 3),
    (Series::Waits, 1),
    (Series::DisturbedWaits, 2),
    (Series::Deployments, 5),
    (Series::Pauses, 3),
    (Series::Recoveries, 12),
];
pub(super) const LARGE: &Round = ALL.split_at(1).0;
pub(super) const TINY: &Round = ALL.split_at(1).1;

const FAULT_FREE: Feature = ("run", "long and fault-free");

/// A series, and the number of a job in it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct SeriesPosition {
    pub(super) series: Series,
    pub(super) number: u64,
}

impl SeriesPosition {
    pub(super) fn of_seed(seed: u64, round: &Round) -> SeriesPosition {
        let length: u64 = round.iter().map(|(_, seeds)| seeds).sum();
        let mut place = seed % length;
        for &(series, seeds) in round {
            if place < seeds {
                return SeriesPosition { series, number: seed / length * seeds + place };
            }
            place -= seeds;
        }
        unreachable!("the place is within the round")
    }

    /// Returns the weight of a feature in this job, given its `usual` weight.
    pub(super) fn weight(self, feature: Feature, usual: u64) -> u64 {
        match self.series {
            Series::Recoveries => recoveries::weight(self.number, feature, usual),
            Series::Deployments if feature == ("sink", "transactional") => usual * 3,
            // Prefer jobs that can always rescale, and whose oracle replays each watermark.
            Series::Deployments | Series::Pauses
                if matches!(feature, ("recovery", "aligned") | ("job", "topology")) =>
            {
                usual * 3
            }
            _ => usual,
        }
    }

    /// Returns the seed of the job's choices.
    pub(super) fn key(self) -> u64 {
        match self.series {
            Series::Large => self.number,
            tiny => hash(self.number, tiny as u64),
        }
    }
}

/// The features of a job whose operations come from the enumeration.
const WITH_OPERATIONS: &[Feature] = &[
    ("run", "any faults"),
    ("operation", "none"),
    ("life", "one deployment"),
    ("consensus", "none"),
    ("checkpoints", "on"),
    ("chaos", "none"),
];

/// The features with which each table has exactly one correct result, and many operators are cheap
/// to run.
const EXACT: &[Feature] = &[
    FAULT_FREE,
    ("job", "script"),
    ("recovery", "aligned"),
    ("medium", "as it is"),
    ("arrivals", "even"),
    ("sink", "as it is"),
    ("backend", "file"),
    ("storage", "as it is"),
    ("waits", "busy"),
    ("time to live", "none"),
    ("time zone", "none"),
    ("option of tables", "none"),
];

/// The features with which a job does not wait, or loses its input meanwhile.
const PREVENT_WAITS: &[Feature] = &[
    ("waits", "busy"),
    ("queries", "of state"),
    ("thresholds", "uneven load"),
    // A skip needs a moment without any message in flight.
    ("flow", "slow network"),
    ("flow of unaligned barriers", "slow credits"),
    ("medium", "short retention"),
];

/// The features of a job that is fault-free in most of its pauses.
const WITH_PAUSES: &[Feature] = &[
    ("run", "any faults"),
    ("times", "any"),
    ("pace", "rate"),
    ("operators", "any"),
    ("edge case of a service", "none"),
    ("edge case of the engine", "none"),
    ("other jobs", "none"),
    ("coordinators", "one"),
    ("chaos", "none"),
];

/// The features of a job whose faults come in rounds.
const WITH_RECOVERIES: &[Feature] = &[
    ("operation", "none"),
    ("life", "one deployment"),
    ("edge case of a service", "none"),
    ("edge case of the engine", "none"),
    ("other jobs", "none"),
    ("checkpoints", "on"),
    ("fault", "none"),
    ("chaos", "none"),
];

/// The features with which a job would not last through many recoveries.
const PREVENT_RECOVERIES: &[Feature] = &[
    FAULT_FREE,
    ("execution", "batch"),
    ("medium", "short retention"),
    ("restart", "by failure rate"),
    ("limits", "short transactions"),
    ("limits", "defaults of another engine"),
];

impl Series {
    /// Whether the series' topologies use many kinds of state at once, in parallel tasks.
    pub(super) fn has_all_state(self) -> bool {
        matches!(self, Series::Deployments | Series::Pauses | Series::Recoveries)
    }

    /// Whether a job of this series may have a feature: it must not be excluded, nor contradict a
    /// fixed feature of the same dimension.
    pub(super) fn allows(self, feature: Feature) -> bool {
        let (fixed, excluded): (&[Feature], &[Feature]) = match self {
            Series::Large => (&[], &[("waits", "hours"), ("waits", "days")]),
            Series::Operations => (WITH_OPERATIONS, &[]),
            Series::Plans => (EXACT, &[("execution", "batch")]),
            Series::Waits => (&[FAULT_FREE], PREVENT_WAITS),
            Series::DisturbedWaits => (WITH_OPERATIONS, PREVENT_WAITS),
            Series::Recoveries => (WITH_RECOVERIES, PREVENT_RECOVERIES),
            Series::Deployments => {
                (WITH_OPERATIONS, &[("execution", "batch"), ("times", "one sequence")])
            }
            Series::Pauses => (WITH_PAUSES, &[("execution", "batch"), ("arrivals", "bursts")]),
        };
        let fits =
            |fixed_feature: &Feature| fixed_feature.0 != feature.0 || *fixed_feature == feature;
        fixed.iter().all(fits) && !excluded.contains(&feature)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_thousand_seeds_give_each_series_consecutive_numbers() {
        for first in [0, 7, 123_456, u64::MAX - 1_000] {
            for &(series, seeds) in ALL {
                let positions =
                    (first..first + 1_000).map(|seed| SeriesPosition::of_seed(seed, ALL));
                let own = Vec::from_iter(positions.filter(|position| position.series == series));
                assert_eq!(own.len() as u64, 20 * seeds);
                assert!(own.windows(2).all(|pair| pair[1].number == pair[0].number + 1));
            }
        }
    }
}
