//! The builder with which a user describes the system under test: processes, settings, faults and
//! checks.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::rc::Rc;

use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::machine::MachineSpec;
use stormglass_sim::net::{Latency, NetworkSpec};
use stormglass_sim::node::NodeId;
use stormglass_sim::settings::suggest;
use stormglass_sim::time::{Instant, Span};

use crate::case::ProtocolCase;
use crate::fault::declared::DeclaredFault;
use crate::fault::roster::{Member, address};
use crate::fault::{FaultBudget, FaultKind, ProtocolFault};
use crate::host::process::Start;
use crate::host::recorder::Recorder;
use crate::host::{Host, Reporter, Started, UserMessage};
use crate::linearizability::Model;
use crate::linearizability::history::{FinalCheck, History};
use crate::outcome::LINEARIZABLE;

/// The wall clocks start on 2026-01-01, so that faults can step them back.
const WALL_CLOCK_START: Span = Span::secs(1_767_225_600);

pub(crate) type Eventually = Box<dyn FnMut(&LiveProcesses) -> Result<(), String>>;

/// A system under test whose messages have the type `M`. The user's function describes a fresh one
/// for each run.
pub struct System<M: UserMessage> {
    /// Length of the fault phase; 10 s by default. Random faults scale with it, so it should be at
    /// least ten times the longest timeout of the protocol.
    pub duration: Span,
    /// Time that clients get to complete an operation after the faults, and that
    /// [`System::eventually`] gets after the load; 60 s by default.
    pub convergence_timeout: Span,
    /// A run with more events fails; two million by default.
    pub max_events: u64,
    /// Limits on the random faults of each seed.
    pub budget: FaultBudget,
    /// The network without faults; by default a message takes 0.2 to 2 ms.
    pub network: NetworkSpec,
    pub(crate) case: ProtocolCase,
    pub(crate) defaults: BTreeMap<String, String>,
    pub(crate) known_bugs: BTreeSet<&'static str>,
    pub(crate) faults: Vec<ProtocolFault>,
    pub(crate) declared: Vec<DeclaredFault>,
    pub(crate) processes: Vec<(MachineSpec, Start<M>)>,
    pub(crate) eventually: Vec<(&'static str, Eventually)>,
    pub(crate) histories: Vec<FinalCheck>,
    pub(crate) recorder: Recorder,
}

/// The handlers of all processes, at an instant when all are up.
pub struct LiveProcesses<'a> {
    pub(crate) handlers: Vec<&'a dyn Any>,
    /// True time.
    pub now: Instant,
}

impl LiveProcesses<'_> {
    /// Returns the handlers of one type, in process order.
    ///
    /// # Panics
    /// If there is none, because the check would pass vacuously.
    #[track_caller]
    pub fn all<H: Any>(&self) -> Vec<&H> {
        let all = Vec::from_iter(self.handlers.iter().filter_map(|handler| handler.downcast_ref()));
        assert!(!all.is_empty(), "no process has the handler `{}`", std::any::type_name::<H>());
        all
    }
}

impl<M: UserMessage> System<M> {
    pub(crate) fn new(case: ProtocolCase) -> Self {
        let (budget, defaults, known_bugs, faults, processes, eventually, histories, recorder) =
            Default::default();
        let network = NetworkSpec::uniform(Span::micros(200), Span::millis(2));
        System {
            duration: Span::secs(10),
            convergence_timeout: Span::secs(60),
            max_events: 2_000_000,
            budget,
            network,
            case,
            defaults,
            known_bugs,
            faults,
            declared: Vec::new(),
            processes,
            eventually,
            histories,
            recorder,
        }
    }

    /// Returns the seed of this run.
    pub fn seed(&self) -> u64 {
        self.case.seed
    }

    /// Adds a process on its own machine. `start` is called on every start and restart; state must
    /// survive a restart only through the disk.
    pub fn server<F, H: Started<M, F>>(
        &mut self,
        name: &'static str,
        start: impl Fn(&mut Host<M>) -> H + 'static,
    ) -> NodeId {
        self.add(name, None, false, Rc::new(move |host| start(host).into_handler()))[0]
    }

    /// Adds a group of servers, which are called `NAME-1` and so on.
    pub fn servers<F, H: Started<M, F>>(
        &mut self,
        name: &'static str,
        count: usize,
        start: impl Fn(&mut Host<M>) -> H + 'static,
    ) -> Vec<NodeId> {
        self.add(name, Some(count), false, Rc::new(move |host| start(host).into_handler()))
    }

    /// Adds a group of client processes. Random faults never crash them, but can pause them or
    /// affect their clocks and network.
    pub fn clients<F, H: Started<M, F>>(
        &mut self,
        name: &'static str,
        count: usize,
        start: impl Fn(&mut Host<M>) -> H + 'static,
    ) -> Vec<NodeId> {
        self.add(name, Some(count), true, Rc::new(move |host| start(host).into_handler()))
    }

    fn add(
        &mut self,
        group: &'static str,
        count: Option<usize>,
        is_client: bool,
        start: Start<M>,
    ) -> Vec<NodeId> {
        self.check_new_target(group);
        self.recorder.roster.groups.push(group);
        let first = self.processes.len();
        for number in 1..=count.unwrap_or(1) {
            let name = count.map_or(group.to_string(), |_| format!("{group}-{number}"));
            self.recorder.roster.members.push(Member { name, group, is_client });
            let machine = MachineSpec { wall_offset: WALL_CLOCK_START, ..MachineSpec::default() };
            self.processes.push((machine, start.clone()));
        }
        (first..self.processes.len()).map(address).collect()
    }

    /// Returns the machine of a process: its cores, its disk, and the rate of its clocks.
    pub fn machine(&mut self, process: NodeId) -> &mut MachineSpec {
        &mut self.processes[usize::from(process.machine.0)].0
    }

    fn check_word(&mut self, name: &str) {
        if !name.starts_with(char::is_alphanumeric)
            || name.contains(|c: char| c.is_whitespace() || ",#=".contains(c))
        {
            self.recorder.refuse(format!(
                "`{name}` cannot be a name; write one word, such as `lock-server`"
            ));
        }
    }

    fn check_new_target(&mut self, name: &str) {
        self.check_word(name);
        if self.recorder.roster.names().contains(&name) {
            self.recorder.refuse(format!(
                "`{name}` is already a process, a group or a role; choose another name"
            ));
        }
    }

    /// Declares a setting, and returns its value: one of `choices`, picked by the seed unless the
    /// case fixes it by its `Debug` output. Shrinking prefers the first choice.
    ///
    /// # Panics
    /// If `choices` is empty.
    pub fn setting<T: Clone + Debug>(&mut self, name: &str, choices: &[T]) -> T {
        assert!(!choices.is_empty(), "the setting `{name}` needs a value");
        let texts =
            choices.iter().map(|choice| format!("{choice:?}").trim_matches('"').to_string());
        choices[self.choose(name, &Vec::from_iter(texts))].clone()
    }

    /// Returns the index of a setting's value: the one that the case fixes, or else a random one,
    /// which is stored in the case.
    fn choose(&mut self, name: &str, choices: &[String]) -> usize {
        self.check_word(name);
        self.defaults.insert(name.to_string(), choices[0].clone());
        let drawn = RandomStream::new(self.seed(), &[0, fingerprint(name.as_bytes())])
            .below(choices.len() as u64);
        let value =
            self.case.settings.entry(name.to_string()).or_insert(choices[drawn as usize].clone());
        choices.iter().position(|choice| choice == value).unwrap_or_else(|| {
            let mut values = choices.to_vec();
            values.dedup();
            self.recorder.refuse(format!(
                "the setting `{name}` cannot be `{value}`; its values are {}",
                values.join(", ")
            ));
            0
        })
    }

    /// Declares a planted bug, and returns whether the case enables it. Planted bugs show that the
    /// checks can fail.
    pub fn bug(&mut self, name: &'static str) -> bool {
        self.known_bugs.insert(name);
        self.case.bugs.contains(name)
    }

    /// Adds a [fault](ProtocolFault) to every seed: `crash server at 1s down 200ms`.
    pub fn fault(&mut self, text: &str) {
        match ProtocolFault::parse(text) {
            Ok(fault) => self.faults.push(fault),
            Err(problem) => self.recorder.refuse(problem),
        }
    }

    /// Makes every link deliver in order, by fixing the latency and disabling random reordering and
    /// duplication.
    pub fn ordered_links(&mut self) {
        let min = self.network.latency.shortest();
        self.network.latency = Latency::Uniform { min, max: min };
        self.budget.without(&[FaultKind::DuplicatePackets, FaultKind::ReorderPackets]);
    }

    /// Declares a role, such as `leader`. Half of the random faults target the holder of a role.
    pub fn role(&mut self, name: &'static str) {
        self.check_new_target(name);
        self.sometimes(name);
        self.recorder.roster.roles.push((name, Vec::new()));
    }

    /// Declares a point in the code at which faults can be injected, in addition to `send`, `write`
    /// and `sync`.
    pub fn point(&mut self, name: &'static str) {
        self.check_word(name);
        self.sometimes(name);
        self.recorder.roster.points.push(name);
    }

    /// Declares an operator command, which is generated and shrunk like a fault. A campaign in
    /// which no process receives it is inconclusive.
    pub fn command(&mut self, target: &'static str, command: &'static str) {
        self.check_word(command);
        self.recorder.roster.commands.push((target, command));
    }

    /// Declares a situation that at least one seed of each campaign must reach. Roles and points
    /// are declared this way implicitly.
    pub fn sometimes(&mut self, name: &'static str) {
        self.recorder.counts.sometimes.insert(name, 0);
    }

    /// Adds a check that sees all observations of type `O`, in the order of true time.
    pub fn monitor<O: Any>(
        &mut self,
        name: &'static str,
        mut check: impl FnMut(&O, Reporter) -> Result<(), String> + 'static,
    ) {
        self.recorder.counts.checks.insert(name, 0);
        self.recorder.monitors.push((
            name,
            Box::new(move |observation, by| Some(check(observation.downcast_ref()?, by))),
        ));
    }

    /// Adds a check that must pass at some time after the faults and the load have stopped.
    pub fn eventually(
        &mut self,
        name: &'static str,
        check: impl FnMut(&LiveProcesses) -> Result<(), String> + 'static,
    ) {
        self.eventually.push((name, Box::new(check)));
    }

    /// Returns an empty history, whose operations must be linearizable with `model` as the initial
    /// state.
    pub fn history<S: Model>(&mut self, model: S) -> History<S> {
        let (history, check) = History::new(model);
        self.recorder.counts.checks.insert(LINEARIZABLE, 0);
        self.histories.push(check);
        history
    }

    /// Generates the settings and faults that the case leaves unspecified, and validates the names
    /// in it.
    pub(crate) fn complete_case(&mut self) -> Result<(), String> {
        let stops_early =
            !self.eventually.is_empty() && self.setting("load-stops-early", &[false, false, true]);
        self.recorder.error.take().map_or(Ok(()), Err)?;
        if self.processes.is_empty() {
            return Err("the system has no process; call `system.server`".to_string());
        }
        if let Some(bug) = self.case.bugs.iter().find(|bug| !self.known_bugs.contains(bug.as_str()))
        {
            let help = suggest(bug, self.known_bugs.iter().copied(), "planted bugs");
            return Err(format!("`{bug}` is not a planted bug; {help}"));
        }
        self.case.settings.retain(|name, _| self.defaults.contains_key(name));
        let roster = &self.recorder.roster;
        if let Some(name) = self.budget.spared.iter().find(|name| !roster.groups.contains(name)) {
            return Err(format!("the budget spares `{name}`, which is not a group"));
        }
        let faults = self.case.faults.get_or_insert_with(|| {
            self.declared = DeclaredFault::all(roster, &self.budget, &self.faults);
            let drawn =
                crate::fault::plan::draw(self.case.seed, roster, &self.budget, self.duration);
            [std::mem::take(&mut self.faults), drawn].concat()
        });
        // If the load stops early, it stops in the middle of the last fault.
        let middles = faults.iter().map(|fault| fault.at + fault.duration.scale(1, 2));
        self.recorder.load_stops = middles.max().filter(|_| stops_early);
        faults.iter().try_for_each(|fault| {
            roster.check(fault).map_err(|problem| format!("fault `{fault}`: {problem}"))
        })
    }
}
