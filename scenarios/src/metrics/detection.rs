//! Suspicions: who was rightly suspected, and how late.
//!
//! A suspicion is right if the life of the process that took part in the newest generation is over,
//! or the process stands still, or no packet passes between it and whoever suspects it, in one
//! direction at least. Slow links and lost packets are no excuse.

use stormglass_engine::observation::{Observation, Suspicion};
use stormglass_sim::fault::{Fault, Links, Weather};
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::watch::Stamp;

use super::histogram::Histogram;
use crate::outcome::DetectionFacts;

/// Who lives and can be reached, and who was suspected.
#[derive(Clone, Debug, Default)]
pub(super) struct Detection {
    workers: SortedMap<NodeId, Worker>,
    pauses: Vec<Pause>,
    cuts: Vec<Cut>,
    fresh: Vec<Fresh>,
    suspicions: u64,
    wrong: u64,
    delay: Histogram,
}

/// A suspicion since the last look.
#[derive(Clone, Copy, Debug)]
struct Fresh {
    at: Instant,
    node: NodeId,
    reason: Suspicion,
    /// When the suspect's life began.
    started: Instant,
    /// Since when it could not answer, as far as that was known.
    trouble: Option<Instant>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Worker {
    up: bool,
    started: Instant,
    /// When the life ended that takes part in the newest generation, or would.
    ended: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
struct Pause {
    node: NodeId,
    from: Instant,
    until: Instant,
}

#[derive(Clone, Debug)]
struct Cut {
    links: Links,
    from: Instant,
    until: Instant,
}

impl Detection {
    pub(super) fn observed(&mut self, at: Stamp, observation: &Observation) {
        match *observation {
            Observation::WorkerStarted { node, .. } => {
                let worker = self.workers.entry(node).or_default();
                if worker.up {
                    // It ended without a word.
                    worker.ended.get_or_insert(at.time);
                }
                worker.up = true;
                worker.started = at.time;
            }
            Observation::Granted { .. } => {
                let up = self.workers.values_mut().filter(|worker| worker.up);
                up.for_each(|worker| worker.ended = None);
            }
            Observation::ZombieExit { node, .. } => self.ended(at.time, |of| of == node),
            Observation::TaskFailed { .. } => self.ended(at.time, |of| of == at.node),
            Observation::Suspected { node, reason } => self.suspected(at, node, reason),
            _ => {}
        }
    }

    fn ended(&mut self, now: Instant, who: impl Fn(NodeId) -> bool) {
        for (_, worker) in self.workers.iter_mut().filter(|(node, _)| who(**node)) {
            if worker.up {
                worker.up = false;
                worker.ended.get_or_insert(now);
            }
        }
    }

    /// A fault strikes.
    pub(super) fn injected(&mut self, now: Instant, fault: &Fault) {
        match fault {
            Fault::Crash { node } => self.ended(now, |of| of == *node),
            Fault::CrashMachine { machine } => self.ended(now, |of| of.machine == *machine),
            Fault::Pause { node, duration } => self.still(now, *node, *duration),
            Fault::Weather { links, weather: Weather { speed: Some(0), .. }, duration }
            | Fault::Cut { links, duration } => {
                self.cuts.retain(|cut| cut.until > now);
                let links = links.clone();
                self.cuts.push(Cut { links, from: now, until: now + *duration });
            }
            _ => {}
        }
    }

    /// A process does not answer, from now on for so long.
    fn still(&mut self, now: Instant, node: NodeId, duration: Span) {
        self.pauses.retain(|pause| pause.until > now);
        self.pauses.push(Pause { node, from: now, until: now + duration });
    }

    fn suspected(&mut self, at: Stamp, node: NodeId, reason: Suspicion) {
        let started = self.workers.get(&node).map_or(Instant::ZERO, |worker| worker.started);
        let trouble = self.trouble(at, node);
        self.fresh.push(Fresh { at: at.time, node, reason, started, trouble });
    }

    /// Who was suspected since the last look.
    pub(super) fn suspects(&self) -> impl Iterator<Item = NodeId> {
        self.fresh.iter().map(|fresh| fresh.node)
    }

    /// Judges the suspicions since the last look, with the instants at which processes died last.
    pub(super) fn look(&mut self, died: impl Fn(NodeId) -> Option<Instant>) {
        for Fresh { at, node, reason, started, trouble } in std::mem::take(&mut self.fresh) {
            self.suspicions += 1;
            let died = died(node).filter(|died| *died >= started && *died <= at);
            if let Some(since) = died.into_iter().chain(trouble).min() {
                self.delay.add(at.since(since).as_nanos());
            } else if !matches!(reason, Suspicion::Reincarnated | Suspicion::TaskFailed) {
                self.wrong += 1;
            }
        }
    }

    /// Since when a process cannot answer whoever suspects it.
    fn trouble(&self, at: Stamp, node: NodeId) -> Option<Instant> {
        let ended = self.workers.get(&node).and_then(|worker| worker.ended);
        let still = |pause: &&Pause| pause.node == node && pause.until > at.time;
        let (one, other) = (node.machine, at.node.machine);
        let apart = |cut: &&Cut| {
            let there = cut.links.covers(one, other);
            let back = cut.links.covers(other, one);
            cut.until > at.time && (there || back)
        };
        let paused = self.pauses.iter().filter(still).map(|pause| pause.from).min();
        let cut = self.cuts.iter().filter(apart).map(|cut| cut.from).min();
        [ended, paused, cut].into_iter().flatten().min()
    }

    pub(super) fn facts(&self) -> DetectionFacts {
        DetectionFacts {
            suspicions: self.suspicions,
            wrong: self.wrong,
            delay: self.delay.quantiles(),
        }
    }
}
