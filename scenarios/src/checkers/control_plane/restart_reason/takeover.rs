//! Decides whether a newly elected leader had a reason to restart the job, instead of adopting the
//! running generation.

use stormglass_api::ids::Generation;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::detail::Detail;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedSet;
use stormglass_sim::time::Span;
use stormglass_verdict::finding::Witness;

#[derive(Clone, Debug, Default)]
pub(super) struct Takeover {
    generation: Generation,
    workers: u16,
    /// Workers whose current process has started the tasks of the generation.
    started: SortedSet<NodeId>,
    /// Newest generation that has failed, lost a connection, kept tasks running through a partial
    /// restart, or begun to stop.
    unadoptable: Generation,
    /// Start of a leader that has not yet triggered a checkpoint in the generation.
    new_leader: Option<Witness>,
}

impl Takeover {
    pub(super) fn on_detail(&mut self, node: NodeId, detail: &Detail) {
        match *detail {
            Detail::TasksStarted { generation } if generation == self.generation => {
                _ = self.started.insert(node)
            }
            Detail::TasksDisconnected { generation } => self.rule_out(generation),
            _ => {}
        }
    }

    pub(super) fn on_observation(&mut self, event: &Witness) {
        match event.observation {
            Observation::Granted { generation, workers, .. } => {
                *self = Takeover {
                    generation,
                    workers,
                    unadoptable: self.unadoptable,
                    ..Self::default()
                };
            }
            Observation::Leads { .. } => self.new_leader = Some(*event),
            Observation::WorkerStarted { node, .. } => _ = self.started.remove(&node),
            Observation::Spared { generation, .. }
            | Observation::FailureCounted { generation, .. } => self.rule_out(generation),
            Observation::CheckpointTriggered { generation, kind, .. } => {
                self.new_leader = None;
                if kind.stops_job() {
                    self.rule_out(generation);
                }
            }
            _ => {}
        }
    }

    /// Notes that a new leader need not adopt `generation` or an older one.
    fn rule_out(&mut self, generation: Generation) {
        self.unadoptable = self.unadoptable.max(generation);
    }

    /// Whether the change of leader explains a `grant`. A new leader waits at least `timeout` for
    /// the workers to register.
    pub(super) fn explains(&self, grant: &Witness, timeout: Span) -> bool {
        let Some(leads) = self.new_leader else { return false };
        // The restart is unexplained only if all workers still ran the generation, and the leader
        // decided before its wait could time out, so that all of them must have registered.
        let is_intact =
            self.unadoptable < self.generation && self.started.len() == usize::from(self.workers);
        let have_registered = leads.node == grant.node && grant.at.since(leads.at) < timeout;
        !(is_intact && have_registered)
    }
}
