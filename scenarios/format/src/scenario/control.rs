//! The settings of the control plane: clocks and the failure detector.

use stormglass_sim::settings::settings;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Names, Share};

/// Failure detector for workers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a detector", plural = "detectors")]
pub enum DetectorKind {
    /// A fixed timeout: `cluster.heartbeat-timeout`.
    Fixed,
    /// The phi-accrual detector, which rates a gap by the heartbeats so far (Hayashibara et al.
    /// 2004): `cluster.phi-threshold`.
    Phi,
}

/// The clocks of the machines.
#[settings]
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClockSettings {
    /// Maximum rate error of a machine's clocks, faster or slower than true time; drawn for
    /// each machine.
    #[setting(default = Share(0), draw = "'2%'", range = Share(0)..=Share::percent(50))]
    pub drift: Share,
    /// Maximum time by which a machine's wall clock is ahead of true time at the start; drawn
    /// for each machine.
    #[setting(default = Span::ZERO, draw = "'1s'")]
    pub offset: Span,
}
