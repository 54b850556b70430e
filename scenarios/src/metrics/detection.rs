//! Accuracy and delay of the failure detector.
//!
//! A suspicion is correct if the suspect's incarnation in the newest generation has ended, if the
//! suspect is paused, or if the link between it and the suspecting coordinator is cut in at least
//! one direction. Slow links and packet loss do not justify a suspicion. A restart or a failed task
//! that the worker reports itself is never a false suspicion. A restart onto the slots of a worker
//! that is already known to be lost is no new suspicion.

use stormglass_cluster::observation::{Observation, Suspicion};
use stormglass_sim::fault::{Fault, Impairment, Links};
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;
use stormglass_sim::watch::Stamp;

use super::histogram::Histogram;
use crate::outcome::DetectionFacts;

/// Tracks which workers are alive and reachable, and classifies suspicions.
#[derive(Clone, Debug, Default)]
pub(crate) struct DetectionMetrics {
    workers: SortedMap<NodeId, WorkerLiveness>,
    pauses: Vec<Pause>,
    link_cuts: Vec<LinkCut>,
    unclassified: Vec<NewSuspicion>,
    last_grant: Option<Instant>,
    suspicions: u64,
    false_suspicions: u64,
    delay: Histogram,
}

/// A suspicion raised since the last sample.
#[derive(Clone, Copy, Debug)]
struct NewSuspicion {
    at: Instant,
    node: NodeId,
    reason: Suspicion,
    /// Start of the suspect's current incarnation.
    started: Instant,
    /// Time since which the suspect was known to be unable to respond.
    unreachable_since: Option<Instant>,
}

#[derive(Clone, Copy, Debug, Default)]
struct WorkerLiveness {
    is_up: bool,
    /// Whether the worker was suspected since the job last ran.
    is_suspected: bool,
    started: Instant,
    /// End of the incarnation that was up when the newest generation was granted.
    ended: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
struct Pause {
    node: NodeId,
    from: Instant,
    until: Instant,
}

#[derive(Clone, Debug)]
struct LinkCut {
    links: Links,
    from: Instant,
    until: Instant,
}

impl DetectionMetrics {
    /// Forgets the processes of a deployment that has ended.
    pub(super) fn without_workers(self) -> Self {
        DetectionMetrics { workers: SortedMap::new(), pauses: Vec::new(), ..self }
    }

    pub(super) fn on_observation(&mut self, at: Stamp, observation: &Observation) {
        match *observation {
            Observation::WorkerStarted { node, .. } => {
                let worker = self.workers.entry(node).or_default();
                if worker.is_up {
                    // The previous incarnation ended without a report.
                    worker.ended.get_or_insert(at.time);
                }
                worker.is_up = true;
                worker.started = at.time;
            }
            Observation::Granted { .. } => {
                let up = self.workers.values_mut().filter(|worker| worker.is_up);
                up.for_each(|worker| worker.ended = None);
                self.last_grant = Some(at.time);
            }
            Observation::Running { .. } => {
                self.workers.values_mut().for_each(|worker| worker.is_suspected = false)
            }
            Observation::ZombieExit { node, .. } => self.mark_ended(at.time, |other| other == node),
            Observation::TaskFailed { .. } => self.mark_ended(at.time, |other| other == at.node),
            Observation::Suspected { node, reason } => self.on_suspicion(at, node, reason),
            _ => {}
        }
    }

    fn mark_ended(&mut self, now: Instant, is_affected: impl Fn(NodeId) -> bool) {
        for (_, worker) in self.workers.iter_mut().filter(|(node, _)| is_affected(**node)) {
            if worker.is_up {
                worker.is_up = false;
                worker.ended.get_or_insert(now);
            }
        }
    }

    pub(super) fn on_fault(&mut self, now: Instant, fault: &Fault) {
        match fault {
            Fault::Crash { node } => self.mark_ended(now, |other| other == *node),
            Fault::CrashMachine { machine } => {
                self.mark_ended(now, |other| other.machine == *machine)
            }
            Fault::Pause { node, duration } => {
                self.pauses.retain(|pause| pause.until > now);
                self.pauses.push(Pause { node: *node, from: now, until: now + *duration });
            }
            Fault::Impair { links, impairment: Impairment { speed: Some(0), .. }, duration }
            | Fault::Cut { links, duration } => {
                self.link_cuts.retain(|cut| cut.until > now);
                let links = links.clone();
                self.link_cuts.push(LinkCut { links, from: now, until: now + *duration });
            }
            _ => {}
        }
    }

    fn on_suspicion(&mut self, at: Stamp, node: NodeId, reason: Suspicion) {
        let worker = self.workers.entry(node).or_default();
        if std::mem::replace(&mut worker.is_suspected, true) && self.last_grant == Some(at.time) {
            return;
        }
        let started = worker.started;
        let unreachable_since = self.unreachable_since(at, node);
        let suspicion = NewSuspicion { at: at.time, node, reason, started, unreachable_since };
        self.unclassified.push(suspicion);
    }

    /// Returns the processes suspected since the last sample.
    pub(crate) fn suspects(&self) -> impl Iterator<Item = NodeId> {
        self.unclassified.iter().map(|suspicion| suspicion.node)
    }

    /// Classifies the suspicions since the last sample. A crash is not observed, so `last_crash`
    /// returns its time.
    pub(super) fn classify(&mut self, last_crash: impl Fn(NodeId) -> Option<Instant>) {
        for NewSuspicion { at, node, reason, started, unreachable_since } in
            std::mem::take(&mut self.unclassified)
        {
            self.suspicions += 1;
            let crashed = last_crash(node).filter(|time| (started..=at).contains(time));
            if let Some(since) = crashed.into_iter().chain(unreachable_since).min() {
                self.delay.add(at.since(since).as_nanos());
            } else if !matches!(
                reason,
                Suspicion::Reincarnated
                    | Suspicion::TaskFailed
                    | Suspicion::Shutdown
                    | Suspicion::LeaderTimedOut
                    | Suspicion::PollIntervalExceeded
            ) {
                self.false_suspicions += 1;
            }
        }
    }

    /// Returns the time since which `node` cannot respond to the process that suspects it.
    fn unreachable_since(&self, at: Stamp, node: NodeId) -> Option<Instant> {
        let ended = self.workers.get(&node).and_then(|worker| worker.ended);
        let is_paused = |pause: &&Pause| pause.node == node && pause.until > at.time;
        let (suspect, observer) = (node.machine, at.node.machine);
        let separates = |cut: &&LinkCut| {
            let there = cut.links.covers(suspect, observer);
            let back = cut.links.covers(observer, suspect);
            cut.until > at.time && (there || back)
        };
        let paused = self.pauses.iter().filter(is_paused).map(|pause| pause.from).min();
        let cut = self.link_cuts.iter().filter(separates).map(|cut| cut.from).min();
        [ended, paused, cut].into_iter().flatten().min()
    }

    pub(crate) fn facts(&self) -> DetectionFacts {
        DetectionFacts {
            suspicions: self.suspicions,
            wrong: self.false_suspicions,
            delay: self.delay.quantiles(),
        }
    }
}
