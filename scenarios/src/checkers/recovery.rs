//! The checker halves of the recovery mechanisms.
//!
//! `mechanism` has the interface. To add a mechanism, add a module that implements it, and a line
//! to the list below.

use std::ops::{Deref, DerefMut};

use stormglass_engine::observation::Observation;
use stormglass_format::scenario;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

use super::checker::{Conditions, Findings, Seen};

pub(crate) mod acking;
pub(crate) mod barriers;
mod changelog;
pub(crate) mod mechanism;
pub(crate) mod record_sets;

use mechanism::Mechanism;

/// Lists the mechanisms, by the setting that chooses them.
macro_rules! mechanisms {
    ($($setting:ident: $half:ty,)+) => {
        /// Checks a run by the mechanism that it recovers by.
        #[derive(Clone, Debug)]
        pub(crate) enum Recovery {
            $(#[doc = "See its module."] $setting(Box<$half>),)+
        }

        // What is observed most takes no dynamic dispatch.
        impl Recovery {
            /// The invariants of each.
            #[cfg(test)]
            pub(crate) const INVARIANTS: &[&[super::finding::Invariant]] =
                &[$(<$half>::INVARIANTS,)+];

            pub(crate) fn new(run: &Conditions) -> Self {
                match run.scenario.recovery {
                    $(scenario::RecoveryMechanism::$setting => {
                        Recovery::$setting(Box::new(<$half>::new(run)))
                    })+
                }
            }
            #[inline]
            pub(crate) fn executed(
                &mut self,
                at: (Instant, NodeId),
                all: &[Observation],
                findings: &mut Findings,
            ) {
                match self {
                    $(Recovery::$setting(half) => half.executed(at, all, findings),)+
                }
            }
            #[inline]
            pub(crate) fn staged(&mut self, all: &[Observation]) {
                match self {
                    $(Recovery::$setting(half) => half.staged(all),)+
                }
            }
            #[inline]
            pub(crate) fn cut(&mut self, at: (Instant, NodeId), all: &[Observation]) {
                match self {
                    $(Recovery::$setting(half) => half.cut(at, all),)+
                }
            }
            #[inline]
            pub(crate) fn observed(&mut self, seen: &mut Seen<'_>) {
                match self {
                    $(Recovery::$setting(half) => half.observed(seen),)+
                }
            }
        }

        impl Deref for Recovery {
            type Target = dyn Mechanism;
            fn deref(&self) -> &Self::Target {
                match self {
                    $(Recovery::$setting(half) => &**half,)+
                }
            }
        }
        impl DerefMut for Recovery {
            fn deref_mut(&mut self) -> &mut Self::Target {
                match self {
                    $(Recovery::$setting(half) => &mut **half,)+
                }
            }
        }
    };
}

mechanisms! {
    Checkpoints: barriers::Barriers,
    MicroBatches: barriers::Barriers,
    StatefulBolts: acking::StatefulBolts,
    Acking: acking::StatefulBolts,
    Changelog: changelog::Changelog,
    ActiveReplication: changelog::Changelog,
    Replay: acking::StatefulBolts,
}
