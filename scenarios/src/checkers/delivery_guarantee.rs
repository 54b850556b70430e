//! Checkers of the delivery guarantee, one for each recovery mechanism.
//!
//! To add a mechanism, implement the trait in `mechanism` in a new module and add it to the list
//! below.

use std::ops::{Deref, DerefMut};

use stormglass_cluster::observation::Observation;
use stormglass_format::scenario;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;
use stormglass_verdict::report::{CheckedEvent, Findings};

use super::checker::RunDescription;

pub(crate) mod acking;
pub(crate) mod barriers;
mod changelog;
pub(crate) mod lost_records;
pub(crate) mod mechanism;
mod message_counts;
mod record_account;
pub(crate) mod record_sets;

use mechanism::RecoveryChecker;

/// Defines the enum of recovery checkers, with one variant per value of the `recovery` setting.
macro_rules! mechanisms {
    ($($setting:ident: $checker:ty,)+) => {
        /// The checker for the run's recovery mechanism.
        #[derive(Clone, Debug)]
        pub(crate) enum Recovery {
            $(#[doc = "See its module."] $setting(Box<$checker>),)+
        }

        // Frequent observations avoid dynamic dispatch.
        impl Recovery {
            /// The invariants that each checker verifies.
            #[cfg(test)]
            pub(crate) const INVARIANTS: &[&[stormglass_verdict::finding::Invariant]] =
                &[$(<$checker>::INVARIANTS,)+];

            pub(crate) fn new(run: &RunDescription) -> Self {
                match run.scenario.recovery {
                    $(scenario::RecoveryMechanism::$setting => {
                        Recovery::$setting(Box::new(<$checker>::new(run)))
                    })+
                }
            }
            #[inline]
            pub(crate) fn on_executed(
                &mut self,
                at: Instant, node: NodeId,
                batch: &[Observation],
                findings: &mut Findings,
            ) {
                match self {
                    $(Recovery::$setting(inner) => inner.on_executed(at, node, batch, findings),)+
                }
            }
            #[inline]
            pub(crate) fn on_staged(&mut self, batch: &[Observation]) {
                match self {
                    $(Recovery::$setting(checker) => checker.on_staged(batch),)+
                }
            }
            #[inline]
            pub(crate) fn on_snapshot_state(
                &mut self,
                at: Instant,
                node: NodeId,
                batch: &[Observation],
            ) {
                match self {
                    $(Recovery::$setting(checker) => checker.on_snapshot_state(at, node, batch),)+
                }
            }
            #[inline]
            pub(crate) fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
                match self {
                    $(Recovery::$setting(checker) => checker.on_observation(event),)+
                }
            }
        }

        impl Deref for Recovery {
            type Target = dyn RecoveryChecker;
            fn deref(&self) -> &Self::Target {
                match self {
                    $(Recovery::$setting(checker) => &**checker,)+
                }
            }
        }
        impl DerefMut for Recovery {
            fn deref_mut(&mut self) -> &mut Self::Target {
                match self {
                    $(Recovery::$setting(checker) => &mut **checker,)+
                }
            }
        }
    };
}

impl Recovery {
    /// Returns the checker of a job that can be deployed several times.
    pub(crate) fn barriers(&self) -> &barriers::BarrierChecker {
        match self {
            Recovery::Checkpoints(checker) | Recovery::MicroBatches(checker) => checker,
            _ => unreachable!("an upgrade needs checkpoints"),
        }
    }

    pub(super) fn barriers_mut(&mut self) -> &mut barriers::BarrierChecker {
        match self {
            Recovery::Checkpoints(checker) | Recovery::MicroBatches(checker) => checker,
            _ => unreachable!("an upgrade needs checkpoints"),
        }
    }
}

mechanisms! {
    Checkpoints: barriers::BarrierChecker,
    MicroBatches: barriers::BarrierChecker,
    StatefulBolts: acking::AckingChecker,
    Acking: acking::AckingChecker,
    Changelog: changelog::ChangelogChecker,
    ActiveReplication: changelog::ChangelogChecker,
    Replay: acking::AckingChecker,
}
