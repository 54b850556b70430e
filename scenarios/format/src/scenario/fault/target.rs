//! Targets of faults: roles, and names that resolve to a process.

use std::fmt;

use stormglass_sim::settings::suggest;
use stormglass_sim::units::{Names, Text, UnitError};

/// Function of a process in the cluster.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a role", plural = "roles")]
pub enum Role {
    /// Runs tasks. A machine has one worker per slot.
    Worker,
    /// Starts, watches and restarts the workers of its machine.
    Supervisor,
    /// Coordinates the cluster, as a member of the Raft group.
    Coordinator,
    /// Holds the input log. A scenario can have several brokers.
    Broker,
    /// Holds checkpoints. A scenario can have several stores.
    Store,
    /// Receives what sinks publish.
    SinkSystem,
    /// Uses the replicated metadata.
    Client,
    /// Carries out the operations of the scenario, if it has any.
    Operator,
    /// Reads keyed state from outside of the topology.
    QueryClient,
    /// Holds a replica of the distributed table, if there is one.
    Table,
    /// Appends the input to files, if the broker is of the kind "hdfs".
    Writer,
    /// Belongs to a service that the scenario names.
    Service,
}

impl Role {
    /// Whether a cluster has at most one process of this role, so that it needs no number.
    pub const fn is_single(self) -> bool {
        matches!(self, Role::SinkSystem | Role::Operator)
    }
    /// Whether the role is part of the cluster, as opposed to an external user of it.
    pub const fn is_in_cluster(self) -> bool {
        !matches!(self, Role::Client | Role::Operator | Role::QueryClient)
    }
}

/// A process, selected by its role in a protocol at the moment of the fault. The checkpoint is that
/// of the observation that fired the trigger, or else the newest in progress. If several tasks
/// match, the first is selected.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "an actor", plural = "actors")]
pub enum Actor {
    /// The worker of a task that has not seen all barriers yet. If all tasks have, the worker of
    /// the last one.
    HolderOfLastBarrier,
    /// The worker of a task that has not acknowledged the checkpoint, preferably of one that has
    /// not taken its snapshot.
    SlowestToAck,
    /// The worker of the task that acknowledged last.
    LastToAck,
    /// The worker of the sink with the latest transaction that is pre-committed and not visible.
    PreCommittedSink,
    /// The worker of a task that has not restored its state yet while a generation is being
    /// deployed. If all tasks have, the worker of the last one.
    RestoringWorker,
    /// The coordinator that is a candidate in an election, or was elected and is not serving yet.
    Candidate,
    /// The coordinator that was elected and does not serve yet; otherwise the leader.
    NewLeader,
    /// The coordinator that granted its vote last.
    Voter,
}

impl Actor {
    /// Returns the role of the selected process.
    pub const fn role(self) -> Role {
        match self {
            Actor::Candidate | Actor::NewLeader | Actor::Voter => Role::Coordinator,
            _ => Role::Worker,
        }
    }
}

/// The target of a fault: a process. A machine fault affects the machine of that process.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Target {
    /// Any process of a role, drawn by the seed.
    Any(Role),
    /// One process of a role, counted from 1: `worker-2`. A role with a single member uses number
    /// 1, which is not printed.
    Member(Role, u32),
    /// A worker that runs a task of this component when the fault is injected: `worker-of:count`.
    WorkerOf(String),
    /// The leader when the fault is injected, if there is one.
    Leader,
    /// A coordinator other than the current leader. Followers are counted from the leader, or from
    /// the first coordinator if there is no leader. Without a number, the seed draws one.
    Follower(Option<u32>),
    /// The process that has a protocol role when the fault is injected: `holder-of-last-barrier`.
    Actor(Actor),
    /// The supervisor that started a worker: `supervisor-of:pre-committed-sink`.
    SupervisorOf(Box<Target>),
    /// The process whose observation fired the fault's trigger, written `it`.
    Reporter,
    /// The member of a role whose number follows that of `it`, or the first member if `it` has
    /// another role: `other-worker`.
    Other(Role),
    /// A process of a named service, counted from 1: `orders-db-2`. Without a number, the seed
    /// draws one.
    Service(String, Option<u32>),
}

impl Target {
    /// Returns the role of the process, or `None` if it is only known at run time.
    pub const fn role(&self) -> Option<Role> {
        Some(match self {
            Target::Any(role) | Target::Member(role, _) | Target::Other(role) => *role,
            Target::WorkerOf(_) => Role::Worker,
            Target::Leader | Target::Follower(_) => Role::Coordinator,
            Target::Actor(actor) => actor.role(),
            Target::SupervisorOf(_) => Role::Supervisor,
            Target::Service(..) => Role::Service,
            Target::Reporter => return None,
        })
    }

    /// Whether the target is known to be a coordinator before the run.
    pub const fn is_coordinator(&self) -> bool {
        matches!(self.role(), Some(Role::Coordinator))
    }

    /// Whether the target is defined relative to the process that fired the trigger (`it`).
    pub fn needs_reporter(&self) -> bool {
        match self {
            Target::Reporter | Target::Other(_) => true,
            Target::SupervisorOf(inner) => inner.needs_reporter(),
            _ => false,
        }
    }

    /// Returns the component in a `worker-of:` target, also inside `supervisor-of:`.
    pub fn component(&self) -> Option<&str> {
        match self {
            Target::WorkerOf(component) => Some(component),
            Target::SupervisorOf(inner) => inner.component(),
            _ => None,
        }
    }

    /// Returns the target's name without a number: `worker`, `leader`.
    pub fn kind(&self) -> String {
        match self {
            Target::Member(role, _) => role.to_string(),
            Target::Follower(_) => "follower".to_string(),
            Target::Service(name, _) => name.clone(),
            Target::SupervisorOf(inner) => format!("supervisor-of:{}", inner.kind()),
            other => other.to_string(),
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Any(role) => write!(f, "{role}"),
            Target::Member(role, _) if role.is_single() => write!(f, "{role}"),
            Target::Member(role, number) => write!(f, "{role}-{number}"),
            Target::WorkerOf(component) => write!(f, "worker-of:{component}"),
            Target::Leader => f.write_str("leader"),
            Target::Follower(None) => f.write_str("follower"),
            Target::Follower(Some(number)) => write!(f, "follower-{number}"),
            Target::Actor(actor) => f.write_str(actor.name()),
            Target::SupervisorOf(inner) => write!(f, "supervisor-of:{inner}"),
            Target::Reporter => f.write_str("it"),
            Target::Other(role) => write!(f, "other-{role}"),
            Target::Service(name, None) => f.write_str(name),
            Target::Service(name, Some(number)) => write!(f, "{name}-{number}"),
        }
    }
}

impl Text for Target {
    const WHAT: &'static str = "a target";
    const EXAMPLE: &'static str = "worker-2";
    const PATTERN: &'static str = "^(supervisor-of:)?(worker-of:.+|[a-z][a-z0-9-]*)$";

    fn parse(text: &str) -> Result<Self, UnitError> {
        if let Some(component) = text.strip_prefix("worker-of:") {
            return match component {
                "" => Err(UnitError::new(
                    "`worker-of:` names no component",
                    "name one, such as \"worker-of:count\"",
                )),
                component => Ok(Target::WorkerOf(component.to_string())),
            };
        }
        if let Some(inner) = text.strip_prefix("supervisor-of:") {
            let worker = Target::parse(inner)?;
            return match worker.role() {
                Some(Role::Worker) | None => Ok(Target::SupervisorOf(Box::new(worker))),
                Some(Role::Service) => Err(unknown_name(inner, &worker.kind(), [])),
                Some(_) => Err(UnitError::new(
                    format!("`{worker}` has no supervisor"),
                    "name a worker, such as \"supervisor-of:worker-2\"",
                )),
            };
        }
        if let Some(actor) = Actor::ALL.iter().find(|actor| actor.name() == text) {
            return Ok(Target::Actor(*actor));
        }
        if let Some(name) = text.strip_prefix("other-") {
            return parse_other(text, name);
        }
        match text {
            "leader" => return Ok(Target::Leader),
            "follower" => return Ok(Target::Follower(None)),
            "it" => return Ok(Target::Reporter),
            _ => {}
        }
        let (name, number) = match text.rsplit_once('-') {
            Some((name, digits)) if digits.bytes().all(|b| b.is_ascii_digit()) => {
                (name, digits.parse::<u32>().ok())
            }
            _ => (text, None),
        };
        let has_number = name.len() < text.len();
        let role = Role::ALL.iter().copied().find(|role| role.name() == name);
        match (role, number) {
            (Some(role), None) if !has_number && role.is_single() => Ok(Target::Member(role, 1)),
            (Some(role), None) if !has_number => Ok(Target::Any(role)),
            (Some(role), Some(number)) if number > 0 => Ok(Target::Member(role, number)),
            (None, Some(number)) if name == "follower" && number > 0 => {
                Ok(Target::Follower(Some(number)))
            }
            (None, _) if name == "leader" && has_number => {
                let message = format!("`{text}` does not exist: there is at most one leader");
                Err(UnitError::new(message, "write \"leader\""))
            }
            (None, _) if name != "follower" && !is_service_name(name) => {
                Err(unknown_name(text, name, []))
            }
            // The scenario decides whether the service exists.
            (None, None | Some(1..)) if number.is_some() == has_number => {
                Ok(Target::Service(name.to_string(), number))
            }
            _ => {
                let message = format!("`{text}` does not exist: numbering starts at 1");
                Err(UnitError::new(message, format!("write `{name}-1`")))
            }
        }
    }
    fn print(&self) -> String {
        self.to_string()
    }
}
stormglass_sim::serde_as_text!(Target);

/// Whether a name is made of lowercase letters, digits and hyphens, and begins with a letter.
fn is_service_name(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    name.starts_with(|c: char| c.is_ascii_lowercase()) && name.chars().all(is_allowed)
}

/// Returns the error for the target `text`, whose `name` is neither a role nor one of `services`.
pub(crate) fn unknown_name<'a>(
    text: &str,
    name: &str,
    services: impl IntoIterator<Item = &'a str>,
) -> UnitError {
    let services: Vec<&str> = services.into_iter().collect();
    let what = if services.is_empty() { "role" } else { "role or service" };
    let others = ["leader", "follower", "it", "worker-of:", "supervisor-of:"];
    let names = Role::NAMES.iter().chain(&services).chain(Actor::NAMES).copied().chain(others);
    let message = format!("`{text}` does not exist: there is no {what} `{name}`");
    UnitError::new(message, suggest(name, names, "roles"))
}

/// Parses `other-ROLE`.
fn parse_other(text: &str, name: &str) -> Result<Target, UnitError> {
    let role = Role::ALL.iter().copied().find(|role| role.name() == name);
    match role {
        Some(role) if role.is_single() => {
            let message = format!("`{text}` does not exist: there is only one {role}");
            Err(UnitError::new(message, format!("write \"{role}\"")))
        }
        Some(role) => Ok(Target::Other(role)),
        None => {
            let message = format!("`{text}` does not exist: there is no role `{name}`");
            Err(UnitError::new(message, suggest(name, Role::NAMES.iter().copied(), "roles")))
        }
    }
}
