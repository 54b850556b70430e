//! Network model: delay, loss, duplication, late messages and cuts.

use stormglass_engine::raft::ReplicaId;
use stormglass_sim::time::{Instant, Span};

use super::super::plan::NetworkModel;
use super::TestRng;

/// Temporary one-way cut between two sets of replicas, given as bit masks.
#[derive(Clone, Copy, Debug)]
struct Cut {
    from: u8,
    to: u8,
    until: Instant,
}

#[derive(Clone, Debug)]
pub(super) struct Network {
    spec: NetworkModel,
    cuts: Vec<Cut>,
    rng: TestRng,
}

fn bit(replica: ReplicaId) -> u8 {
    1 << replica.0
}

impl Network {
    pub(super) fn new(spec: NetworkModel, seed: u64) -> Self {
        Network { spec, cuts: Vec::new(), rng: TestRng::new(seed, 2) }
    }
    /// Returns the arrival times of a message: none if it is lost, two if it is duplicated.
    pub(super) fn arrivals(
        &mut self,
        from: ReplicaId,
        to: ReplicaId,
        now: Instant,
    ) -> impl Iterator<Item = Instant> + use<> {
        let cut = self.is_cut(from, to, now);
        let NetworkModel { delay, loss_ppm, duplicate_ppm, late_ppm, late } = self.spec;
        let rng = &mut self.rng;
        let lost = rng.ppm(loss_ppm) || cut;
        let twice = rng.ppm(duplicate_ppm) && !cut;
        let mut arrival = || {
            let held = if rng.ppm(late_ppm) { rng.span((Span::ZERO, late)) } else { Span(0) };
            now + rng.span(delay) + held
        };
        let first = (!lost).then(&mut arrival);
        let copy = twice.then(&mut arrival);
        first.into_iter().chain(copy)
    }
    pub(super) fn is_cut(&self, from: ReplicaId, to: ReplicaId, now: Instant) -> bool {
        self.cuts
            .iter()
            .any(|cut| cut.until > now && cut.from & bit(from) != 0 && cut.to & bit(to) != 0)
    }
    pub(super) fn cut(&mut self, from: u8, to: u8, now: Instant, until: Instant) {
        self.cuts.retain(|cut| cut.until > now);
        self.cuts.push(Cut { from, to, until });
    }
    pub(super) fn heal(&mut self) {
        self.cuts.clear();
    }
    /// Heals all cuts, and stops losing, duplicating and holding back messages.
    pub(super) fn stop_faults(&mut self) {
        self.heal();
        self.spec = NetworkModel { loss_ppm: 0, duplicate_ppm: 0, late_ppm: 0, ..self.spec };
    }
}
