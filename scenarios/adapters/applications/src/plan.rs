//! The plan of one run: its seed, input arrival and faults. Faults have the same syntax as for
//! other kinds of job.
//!
//! Fault times count from the start of the input. A point is a kind of Kafka request (or of Storm
//! event) that can trigger a fault. A fault `on` a point is injected after the broker has handled
//! that request and before it responds: `break-connections any on produce` loses a response.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use stormglass_kafka_wire::events::BrokerEvent;
use stormglass_runner::fault::FaultKind::{self, *};
use stormglass_runner::fault::ProtocolFault;
use stormglass_sim::settings::{TreeNode, suggest};
use stormglass_sim::time::Span;

use crate::job::{ApplicationJob, MAX_INSTANCES};
use crate::platform::{KAFKA, Platform, STORM};

mod draw;

/// The target that means the first instance to pass the point, or the first that is running.
const ANY: &str = "any";
/// The target that means the broker that serves the request of the point, or else the first.
const BROKER: &str = "broker";
/// The target that means the leading coordinator of Storm.
const COORDINATOR: &str = "coordinator";
/// The target that means the database, the stub or the file that the call of the point goes to.
const SERVICE: &str = "service";
/// The commands: `SIGTERM` and a restart; one more instance; `SIGTERM` without a restart.
pub(crate) const STOP: &str = "stop";
pub(crate) const ADD: &str = "add";
pub(crate) const REMOVE: &str = "remove";
/// The commands that pause an instance beyond its session, transaction or poll timeout.
pub(crate) const EXPIRE_SESSION: &str = "expire-session";
pub(crate) const EXPIRE_TRANSACTION: &str = "expire-transaction";
pub(crate) const EXPIRE_POLL: &str = "expire-poll";
pub const EXPIRIES: [&str; 3] = [EXPIRE_SESSION, EXPIRE_TRANSACTION, EXPIRE_POLL];
/// The command after which Kafka rejects the next batch of an instance for good.
pub(crate) const REJECT: &str = "reject";
/// The Kafka requests that can trigger a fault. The last two are rare, since they need a rebalance.
const POINTS: [&str; 6] = ["produce", "fetch", "commit", "end-transaction", "join", "sync"];
/// The calls that can trigger a fault: a commit of the database, an HTTP request, a write to a
/// file, and any other statement.
pub(crate) const CALL_POINTS: [&str; 4] = ["db-commit", "http", FILE_POINT, "db-query"];
pub(crate) const FILE_POINT: &str = "file";
/// The commands of a service, in the order of [`CallFault`].
const CALL_COMMANDS: [&str; 3] = ["lose-answer", "fail", "break-handle"];
/// The kinds of fault that a broker can have. Its only command is `stop`.
const BROKER_FAULTS: [FaultKind; 4] = [Crash, Isolate, Cut, Command];
/// Maximum time over which an input arrives.
const MAX_INPUT_TIME: Span = Span::hours(1);

/// How the input arrives. Only reference runs use the last two.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Arrival {
    Even,
    /// All at once.
    Burst,
    /// As if a consumer had been down: the first partition of each topic of a group arrives last.
    /// With [`ApplicationPlan::is_in_step`], some records arrive late instead.
    Lagging,
    /// Each record comes two or three times, so that even an average changes. Unless the input
    /// is in step, all of it then comes once more.
    Repeated,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ApplicationPlan {
    /// Seeds the latencies, and in a JVM all other randomness.
    pub seed: u64,
    pub instances: usize,
    pub partitions: u32,
    pub arrival: Arrival,
    /// Whether the wall clock of a JVM is ahead, and instances have other numbers.
    pub is_shifted: bool,
    /// Whether the input is fed in step: each record waits until the application has committed all
    /// earlier ones, so no fault can change their order. A fault's time counts as if the input
    /// arrived evenly.
    pub is_in_step: bool,
    /// The time over which the input arrives, if the job's commit period needs a longer one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub input_millis: Option<u64>,
    /// Whether the input ends with copies of some records in an aborted transaction.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_aborted_input: bool,
    #[serde(serialize_with = "write_faults", deserialize_with = "read_faults")]
    pub faults: Vec<ProtocolFault>,
}

fn write_faults<S: Serializer>(faults: &[ProtocolFault], to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(faults.iter().map(ToString::to_string))
}

fn read_faults<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<ProtocolFault>, D::Error> {
    let lines = Vec::<String>::deserialize(from)?;
    lines.iter().map(|line| parse_fault(line).map_err(serde::de::Error::custom)).collect()
}

/// Reads a fault line of a Kafka application or a Storm topology.
///
/// # Errors
/// As [`read_fault`].
pub fn parse_fault(text: &str) -> Result<ProtocolFault, String> {
    read_fault(&text.into(), &[KAFKA.faults, &[STORM.crash]].concat())
}

/// Reads a `[[fault]]` table or a fault line. `kinds` are those of its platform.
///
/// # Errors
/// If a key or value is invalid, or an application does not support the fault.
pub fn read_fault(written: &TreeNode, kinds: &[FaultKind]) -> Result<ProtocolFault, String> {
    let lacking = BROKER_FAULTS.into_iter().filter(|kind| !kinds.contains(kind));
    let fault = ProtocolFault::read(written, &[kinds, &Vec::from_iter(lacking)].concat())?;
    let text = written.as_text().map_or(fault.to_string(), String::from);
    let check = |whose: &str, word: &str, known: &[&str], plural| match known.contains(&word) {
        true => Ok(()),
        false => Err(format!(
            "fault `{text}`: {whose} has no `{word}`; {}",
            suggest(word, known.to_vec(), plural)
        )),
    };
    if let Some(point) = &fault.point {
        check(
            "an application",
            point,
            &[&POINTS[..], &CALL_POINTS, STORM.points].concat(),
            "points",
        )?;
    }
    check("an application", &fault.peers, &["all"], "peers")?;
    let target = Target::of(&fault);
    if target == Target::Instance(None) {
        check(
            "an application",
            &fault.target,
            &[ANY, "instance-1", "instance-2", BROKER, "broker-1", SERVICE],
            "targets",
        )?;
    }
    let (kinds, commands, whose) = match target {
        Target::Instance(_) => (
            kinds,
            &[STOP, ADD, REMOVE, EXPIRE_SESSION, EXPIRE_TRANSACTION, EXPIRE_POLL, REJECT][..],
            "an instance",
        ),
        Target::Broker(_) => (&BROKER_FAULTS[..], &[STOP][..], "a broker"),
        Target::Coordinator => (&[Crash][..], &[][..], "a coordinator"),
        Target::Service => (&[Pause, Command][..], &CALL_COMMANDS[..], "a service"),
    };
    if target == Target::Service
        && !CALL_POINTS.contains(&fault.point.as_deref().unwrap_or_default())
    {
        return Err(format!("fault `{text}`: name the call with `on`: {}", CALL_POINTS.join(", ")));
    }
    if !kinds.contains(&fault.kind) {
        let known = Vec::from_iter(kinds.iter().map(ToString::to_string)).join(", ");
        return Err(format!(
            "fault `{text}`: {whose} has no `{}`; its faults are {known}",
            fault.kind
        ));
    }
    if fault.kind == Command {
        check(whose, &fault.command, commands, "commands")?;
    }
    Ok(fault)
}

/// The process that a fault names. Numbers count from 0, and `None` is any.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    Instance(Option<usize>),
    Broker(Option<usize>),
    Coordinator,
    Service,
}

/// The ways in which a call to a database, an HTTP service or a file fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CallFault {
    /// An error or a lost connection after the effect.
    LoseAnswer,
    /// An error without an effect.
    Fail,
    /// An error in this call and in each later one on its connection or stream.
    BreakHandle,
    /// A late effect, even if the caller has given up.
    Hang,
}

impl CallFault {
    /// Returns `None` for a fault of anything but a service.
    pub(crate) fn of(fault: &ProtocolFault) -> Option<CallFault> {
        let all = [CallFault::LoseAnswer, CallFault::Fail, CallFault::BreakHandle];
        let index = CALL_COMMANDS.iter().position(|command| *command == fault.command);
        (fault.target == SERVICE).then(|| index.map_or(CallFault::Hang, |index| all[index]))
    }
}

impl Target {
    pub fn of(fault: &ProtocolFault) -> Target {
        let number = |prefix| {
            let number: usize = fault.target.strip_prefix(prefix)?.parse().ok()?;
            (1..=MAX_INSTANCES).contains(&number).then(|| number - 1)
        };
        match (fault.target.as_str(), number("broker-")) {
            (COORDINATOR, _) => Target::Coordinator,
            (SERVICE, _) => Target::Service,
            (BROKER, number) | (_, number @ Some(_)) => Target::Broker(number),
            _ => Target::Instance(number("instance-")),
        }
    }
}

/// Returns the point that a request with this effect passes.
pub(crate) fn point(event: &BrokerEvent) -> Option<&'static str> {
    let [produce, fetch, commit, end_transaction, join, sync] = POINTS;
    match event {
        BrokerEvent::Appended { .. } => Some(produce),
        BrokerEvent::Fetched { .. } => Some(fetch),
        BrokerEvent::Committed { .. } => Some(commit),
        BrokerEvent::TransactionEnded { .. } => Some(end_transaction),
        BrokerEvent::Joining { .. } => Some(join),
        BrokerEvent::Synced { .. } => Some(sync),
        _ => None,
    }
}

impl ApplicationPlan {
    /// Returns the plan of a seed without faults.
    pub(crate) fn fault_free(job: &ApplicationJob, seed: u64) -> ApplicationPlan {
        let (instances, partitions) = (job.instances, job.partitions);
        ApplicationPlan {
            seed,
            instances,
            partitions,
            arrival: Arrival::Even,
            is_shifted: false,
            is_in_step: false,
            input_millis: None,
            has_aborted_input: false,
            faults: vec![],
        }
    }

    /// Returns the time over which the input arrives evenly.
    pub fn input_time(&self, job: &ApplicationJob) -> Span {
        self.input_millis.map_or(job.timing().input, Span::millis).min(MAX_INPUT_TIME)
    }

    /// Returns the number of instances of all applications, with those that faults add.
    pub(crate) fn most_instances(&self, job: &ApplicationJob) -> usize {
        let adds = self.faults.iter().filter(|fault| fault.command == ADD).count();
        (job.instances * job.stages() + adds).min(MAX_INSTANCES)
    }

    /// Checks that the reference of the job applies to this plan, which a user may have edited.
    pub(crate) fn check(
        &self,
        job: &ApplicationJob,
        baseline: &ApplicationPlan,
    ) -> Result<(), String> {
        for fault in &self.faults {
            let problem = match Target::of(fault) {
                Target::Instance(Some(number)) if number >= self.most_instances(job) => {
                    Some("there is no such instance; raise --instances")
                }
                Target::Broker(Some(number)) if number >= job.brokers => {
                    Some("there is no such broker; raise --brokers")
                }
                Target::Broker(_) if job.brokers == 1 && matches!(fault.kind, Isolate | Cut) => {
                    Some("a single broker has no followers; raise --brokers")
                }
                Target::Coordinator if job.platform == Platform::Kafka => {
                    Some("only a Storm topology has a `coordinator`; write `broker on commit`")
                }
                _ if fault.point.as_deref() == Some(FILE_POINT) && !job.is_repeatable() => {
                    Some("only the writes of a jar are intercepted")
                }
                _ => None,
            };
            if let Some(problem) = problem {
                return Err(format!("fault `{fault}`: {problem}"));
            }
            // A case is read before the kind of its job is known.
            read_fault(&fault.to_string().into(), job.platform.rules().faults)?;
            if let Some(point) = fault.point.as_deref()
                && STORM.points.contains(&point)
                && !job.platform.rules().points.contains(&point)
            {
                return Err(format!(
                    "fault `{fault}`: only a Storm topology has the point `{point}`"
                ));
            }
        }
        let is_valid = (1..=job.instances).contains(&self.instances)
            && self.partitions == job.partitions
            && self.is_in_step == baseline.is_in_step
            // In real time, each command measures the commit period anew.
            && (self.input_millis == baseline.input_millis || !job.is_repeatable())
            && matches!(self.arrival, Arrival::Even | Arrival::Burst);
        is_valid.then_some(()).ok_or(format!(
            "`plan` must have at most the job's instances, the job's partitions, the arrival \
             `even` or `burst`, `is-in-step` {}, and `input-millis` {}",
            baseline.is_in_step,
            baseline.input_millis.map_or("left out".into(), |millis| millis.to_string())
        ))
    }
}
