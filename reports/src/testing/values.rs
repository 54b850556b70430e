//! The parts of a simulation as Rust values: its cluster and its faults. Each becomes
//! keys of a scenario, so a case file records them like any other.

use std::path::Path;
use std::sync::Arc;

use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, Profile, Scenario};
use stormglass_harness::case_file::RUNS_FOLDER;
use stormglass_sim::time::Span;
use stormglass_sim::units::Text;
use stormglass_topologies::Registry;

use super::new_process::{self, test_name};
use super::{Simulation, or_panic};
use crate::files::Files;

/// The scenario of [`Simulation::new`], after its name.
const DEFAULTS: &str = r#"
input = { rate = "100/s", words = { count = 800 } }
fault = [{ at = "20%..80%", crash = { who = "worker" } }]
chaos = [{ systems = {} }, { commit-steps = {} }]
"#;

fn default_text(name: &str) -> String {
    format!("name = {name:?}\ntopology.name = {name:?}{DEFAULTS}")
}

/// Returns the keys that keep a run short, as far as they apply to the scenario. A profile and a
/// consumer group have their own heartbeats.
fn short_intervals(scenario: &Scenario) -> String {
    let mut keys = String::new();
    if scenario.cluster.profile == Profile::Catalog && scenario.stream_groups().count() == 0 {
        keys += "cluster = { heartbeat-interval = \"250ms\", heartbeat-timeout = \"1s\" }\n";
    }
    if scenario.recovery.takes_snapshots() {
        let interval = Cluster::default().checkpoint_interval.print();
        keys += &format!("checkpoint.interval = \"{interval}\"\n");
    }
    keys
}

/// The size and the pace of a simulated cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// Number of machines that run tasks.
    pub workers: u16,
    /// Number of members of the Raft group that coordinates them.
    pub coordinators: u16,
    /// Time between two checkpoints.
    pub checkpoint_interval: Span,
}

impl Default for Cluster {
    fn default() -> Self {
        Cluster { workers: 3, coordinators: 3, checkpoint_interval: Span::millis(500) }
    }
}

/// A fault of one process. [`Simulation::setting`] takes all other kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The effect.
    pub action: Action,
    /// The process that is struck.
    pub target: Target,
    /// The time.
    pub trigger: Trigger,
}

/// The effect of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// The process is killed, and starts again.
    Crash,
    /// A power loss of its machine for this time, which drops all unsynced writes.
    PowerLoss(Span),
    /// A pause of this length, after which the process goes on where it was.
    Pause(Span),
    /// A loss of the network for this time.
    Isolate(Span),
}

/// The process that a fault strikes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// A worker that the seed chooses.
    Worker,
    /// A worker that runs a task of the component with this name.
    WorkerOf(&'static str),
    /// The worker of a sink whose transaction is pre-committed, and not visible yet.
    PreCommittedSink,
    /// The coordinator that leads.
    Leader,
    /// The broker that holds the input.
    Broker,
    /// The store that holds the checkpoints.
    Store,
    /// The system that receives what sinks publish.
    SinkSystem,
}

/// The time of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trigger {
    /// The time at which this percentage of the input has arrived.
    At(u8),
    /// The first start of a phase of a protocol, such as `"committing"`, after this percentage. The
    /// guide's reference lists the phases.
    Phase(&'static str, u8),
}

impl Fault {
    /// Returns the fault as an inline table of TOML.
    fn table(&self) -> String {
        let who = match self.target {
            Target::Worker => "worker".into(),
            Target::WorkerOf(component) => format!("worker-of:{component}"),
            Target::PreCommittedSink => "pre-committed-sink".into(),
            Target::Leader => "leader".into(),
            Target::Broker => "broker".into(),
            Target::Store => "store".into(),
            Target::SinkSystem => "sink-system".into(),
        };
        let is_worker =
            matches!(self.target, Target::Worker | Target::WorkerOf(_) | Target::PreCommittedSink);
        let (action, duration) = match self.action {
            // The supervisor of a worker decides when that starts again.
            Action::Crash if is_worker => ("crash", String::new()),
            Action::Crash => ("crash", ", down = '500ms'".into()),
            Action::PowerLoss(time) => ("crash-machine", format!(", down = '{}'", time.print())),
            Action::Pause(time) => ("pause", format!(", for = '{}'", time.print())),
            Action::Isolate(time) => ("isolate", format!(", for = '{}'", time.print())),
        };
        let when = match self.trigger {
            Trigger::At(percent) => format!("at = '{percent}%'"),
            Trigger::Phase(phase, percent) => {
                format!("on = {{ phase = '{phase}', since = '{percent}%' }}")
            }
        };
        format!("{{ {when}, {action} = {{ who = '{who}'{duration} }} }}")
    }
}

impl Simulation {
    /// Simulates a topology without a scenario file, on the default [`Cluster`]. In each seed a
    /// worker crashes, and further faults strike at the steps of checkpoints and commits. Until you
    /// give it an [`input`](Self::input), it reads random words.
    #[track_caller]
    pub fn new(topology: TopologyBuilder) -> Simulation {
        let name = topology.name().to_string();
        let scenario = or_panic(Scenario::parse(&default_text(&name), &name));
        let registry = new_process::enter(Registry::default().with_topology(topology));
        let simulation = Simulation::of(&name, scenario, Files::Folder(".".into()), registry);
        // Several tests can simulate one topology.
        let folder =
            Path::new(RUNS_FOLDER).join(test_name().unwrap_or_default().replace("::", "-"));
        Simulation { owns_topology: true, ..simulation.cases_into(folder) }
            .machines(Cluster::default())
    }

    /// Sets the cluster.
    ///
    /// # Panics
    /// If a number is out of range.
    #[must_use]
    #[track_caller]
    pub fn cluster(self, cluster: Cluster) -> Simulation {
        self.machines(cluster)
            .setting(&format!("checkpoint.interval={}", cluster.checkpoint_interval.print()))
    }

    #[track_caller]
    fn machines(self, cluster: Cluster) -> Simulation {
        self.setting(&format!("cluster.workers={}", cluster.workers))
            .setting(&format!("cluster.coordinators={}", cluster.coordinators))
    }

    /// Replaces all faults.
    ///
    /// # Panics
    /// If a fault is invalid.
    #[must_use]
    #[track_caller]
    pub fn faults(self, faults: &[Fault]) -> Simulation {
        let tables = Vec::from_iter(faults.iter().map(Fault::table)).join(", ");
        self.setting("chaos=[]")
            .setting("phases.faults='0%..100%'")
            .setting(&format!("fault=[{tables}]"))
    }

    /// Changes any key of the scenario, as `--set` does: `"guarantee=at-least-once"`.
    ///
    /// # Panics
    /// If the scenario is invalid with it.
    #[must_use]
    #[track_caller]
    pub fn setting(self, setting: &str) -> Simulation {
        let origin = &self.scenario.origin;
        let (text, earlier) = origin.text_and_settings().expect("it has been parsed from a text");
        let settings = earlier.iter().map(String::as_str).chain([setting]).map(Override::from);
        let settings = Vec::from_iter(settings);
        let read = |name: &str| {
            let file = self.files.load(name).and_then(|file| file.into_text(name));
            file.map_err(|why| Diagnostic::new(name, why))
        };
        let parse = |text: &str| {
            Scenario::parse_job(text, origin.source(), &settings, &read, &self.registry)
        };
        let changed = if self.owns_topology {
            // The settings decide which intervals apply, so a first pass goes without them.
            let text = default_text(&self.name);
            let intervals = short_intervals(parse(&text).as_ref().unwrap_or(&self.scenario));
            parse(&(text + &intervals))
        } else {
            parse(text)
        };
        Simulation { scenario: Arc::new(or_panic(changed)), ..self }
    }
}
