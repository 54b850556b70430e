//! The lifecycle of instances: starts, exits and restarts, and their membership in groups.
//!
//! An instance is one process of the application, and each start of it is a new incarnation.

use stormglass_instances::folder::RunFolder;
use stormglass_instances::interface::{InstanceCommand, Launch};
use stormglass_kafka_wire::clients::{Client, Lease};
use stormglass_kafka_wire::events::{BrokerEvent, ProducerKind};
use stormglass_runner::fault::FaultKind;
use stormglass_sim::time::{Instant, Span};

use super::{Action, Run};
use crate::job::{Executable, MAX_INSTANCES};
use crate::network::Side;
use crate::outcome::{ApplicationEvent, Ending, SESSION_EXPIRED};
use crate::quiet::is_changelog;

pub(super) const RESTART_DELAY: Span = Span::secs(1);
/// Number of failures of an instance without progress in between, after which it stays down.
const MAX_FAILURES: u32 = 5;
/// Number of times that a stalled run continues, because a rebalance waits for a hung member.
const MAX_ENDED_REBALANCES: u32 = 2;
/// In real time, a killed member's group session expires after this time, whatever its session
/// timeout is.
const SHORT_SESSION: Span = Span::secs(2);
/// The same for a killed producer's transaction. A successor has time to find it open.
const SHORT_TRANSACTION: Span = Span::secs(6);
/// The words in the reason with which the Java client leaves a group after `max.poll.interval.ms`.
const POLL_TIMEOUT: &str = "poll timeout";

/// Names and their values.
type Pairs = Vec<(String, String)>;

/// The part of a platform that starts its processes, and starts them again.
pub(super) trait Supervisor {
    fn launch(&self, run: &mut Run<'_>);
    fn on_start(&self, _run: &mut Run<'_>, _instance: usize) {}
    fn on_exit(&self, run: &mut Run<'_>, instance: usize, status: Option<i32>);
    /// Called after the fault with this index in the plan has been injected into an instance.
    fn on_fault(&self, run: &mut Run<'_>, fault: usize, instance: usize);
    /// Whether faults can target an instance.
    fn is_target(&self, _instance: usize) -> bool {
        true
    }
    /// Whether the processes are ready for the input.
    fn is_up(&self, run: &Run<'_>) -> bool;
    /// Returns the ending of a run whose input and faults are over, if it is done.
    fn ending(&self, run: &mut Run<'_>) -> Option<Ending>;
}

/// Starts each instance at once, and again after it has ended, as a container runtime does.
pub(super) struct KafkaSupervisor;

impl Supervisor for KafkaSupervisor {
    fn launch(&self, run: &mut Run<'_>) {
        for instance in 0..run.first_instances() {
            run.start(instance, false);
        }
    }

    fn on_start(&self, run: &mut Run<'_>, instance: usize) {
        run.note(Some(instance), ApplicationEvent::Started);
    }

    fn on_exit(&self, run: &mut Run<'_>, instance: usize, status: Option<i32>) {
        run.on_exit(instance, status);
    }

    fn on_fault(&self, run: &mut Run<'_>, fault: usize, instance: usize) {
        let fault = &run.plan.faults[fault];
        if fault.kind == FaultKind::Crash {
            run.kill(instance, Some(fault.duration), false);
        }
    }

    fn is_up(&self, run: &Run<'_>) -> bool {
        run.states[..run.first_instances()].iter().all(|state| !state.connections.is_empty())
    }

    fn ending(&self, run: &mut Run<'_>) -> Option<Ending> {
        let (now, standing) = (run.now(), || run.standing());
        let ending =
            run.progress.ending(run.job, &run.broker, (now, run.wall_clock()), standing)?;
        // Another member may have done the work of a stuck one, which gets time to return.
        let stuck = run.stuck_instance().filter(|_| ending == Ending::Quiet);
        if stuck.is_some() && run.progress.stalled_for(now) < run.job.timing().progress_timeout {
            return None;
        }
        run.record.deliveries.stuck_instance = stuck;
        Some(ending)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum InstanceStatus {
    #[default]
    Unused,
    Running,
    /// The time between `SIGTERM` and the exit.
    Stopping {
        returns: bool,
    },
    Restarting,
    Gone,
}

#[derive(Clone, Debug, Default)]
pub(super) struct InstanceState {
    pub(super) status: InstanceStatus,
    pub(super) incarnation: u32,
    /// The connections of this incarnation, including closed ones.
    pub(super) connections: Vec<u64>,
    pub(super) has_connected: bool,
    /// Whether a fault has ended it, or is about to, and it has not started again.
    pub(super) is_struck: bool,
    /// The fault that has paused it.
    pub(super) pause: Option<usize>,
    /// Until then, a timeout can be the effect of a fault.
    pub(super) disturbed_until: Instant,
    /// The group that it has left, and why, until it joins that again.
    dropout: Option<(String, String)>,
    /// Whether it has left a group after its poll timeout, and has not joined one since.
    has_missed_poll: bool,
    /// Whether this incarnation has been a member of a group.
    has_joined: bool,
    /// Whether its session has expired, and it has not joined again.
    is_zombie: bool,
    failures: u32,
    failed_at: Instant,
}

impl Run<'_> {
    /// Returns the number of instances of all applications that start with the run.
    pub(super) fn first_instances(&self) -> usize {
        self.plan.instances * self.job.stages()
    }

    /// Returns the identity of an instance's latest process.
    pub(super) fn client(&self, instance: usize) -> Client {
        Client { instance, incarnation: self.states[instance].incarnation }
    }

    pub(super) fn is_running(&self, client: Client) -> bool {
        client == self.client(client.instance)
            && self.states[client.instance].status == InstanceStatus::Running
    }

    /// Returns the placeholders and the variables by which an instance finds its servers and files.
    fn environment(&self, instance: usize) -> (Pairs, Pairs) {
        let (folder, port) =
            (self.instances.folder(), |endpoint| self.instances.port(instance, endpoint));
        let number = instance + 1 + if self.plan.is_shifted { MAX_INSTANCES } else { 0 };
        let (kafka, database) = (port(0), port(self.job.brokers + 1).to_string());
        let url = format!("postgresql://app@127.0.0.1:{database}/app");
        let (mut placeholders, mut variables) = (Pairs::new(), Pairs::new());
        for (mark, name, value) in [
            ("{broker}", "KAFKA_BOOTSTRAP_SERVERS", format!("127.0.0.1:{kafka}")),
            ("{registry}", "SCHEMA_REGISTRY_URL", format!("http://127.0.0.1:{kafka}")),
            ("{instance}", "STORMGLASS_INSTANCE", number.to_string()),
            ("{disk}", "STORMGLASS_DISK", folder.path(&RunFolder::disk(instance))),
            ("{effects}", "STORMGLASS_EFFECTS", folder.path(self.job.effects_path())),
            ("{files}", "STORMGLASS_FILES", folder.path(".")),
        ] {
            placeholders.push((mark.into(), value.clone()));
            variables.push((name.into(), value));
        }
        placeholders.push(("{database}".into(), url.clone()));
        placeholders.push(("{database-port}".into(), database.clone()));
        let stub_url = |index| format!("http://127.0.0.1:{}", port(self.job.brokers + 2 + index));
        for (index, stub) in self.job.services.stubs.iter().enumerate() {
            placeholders.push((format!("{{{}}}", stub.address), stub_url(index)));
        }
        // A jar needs none of these, because each of its addresses is routed.
        if !self.job.is_repeatable() {
            let mut set = |name: &str, value: &str| variables.push((name.into(), value.into()));
            set("PYTHONUNBUFFERED", "1");
            set("DATABASE_URL", &url);
            set("PGHOST", "127.0.0.1");
            set("PGPORT", &database);
            if !self.job.services.stubs.is_empty() {
                ["http_proxy", "HTTP_PROXY"].into_iter().for_each(|name| set(name, &stub_url(0)));
                ["no_proxy", "NO_PROXY"].into_iter().for_each(|name| set(name, "127.0.0.1"));
            }
        }
        (placeholders, variables)
    }

    /// Returns the arguments, environment and settings of an instance, with placeholders such as
    /// `{broker}` filled in.
    fn launch(&self, instance: usize) -> Launch {
        let (placeholders, mut variables) = self.environment(instance);
        let fill = |text: &str| {
            placeholders
                .iter()
                .fold(text.to_string(), |text, (mark, value)| text.replace(mark, value))
        };
        let filled = |(name, value): (&String, &String)| (name.clone(), fill(value));
        let mut secrets = self.job.secrets.clone();
        for (name, value) in &self.job.variables {
            variables.push((name.clone(), secrets.reveal(&fill(value))));
        }
        let next = (instance % self.job.stages()).checked_sub(1).map(|stage| &self.job.next[stage]);
        match &self.job.executable {
            Executable::Command { line, .. } => Launch {
                arguments: vec![fill(next.unwrap_or(line))],
                variables,
                ..Launch::default()
            },
            Executable::Jar { arguments, settings, properties, .. } => {
                let mut defaults =
                    vec![("state.dir", "{disk}"), ("security.protocol", "PLAINTEXT")];
                // With input in step, a commit follows each record, so a longer interval is only
                // idle time.
                if self.plan.is_in_step {
                    defaults.extend([
                        ("commit.interval.ms", "1000"),
                        ("auto.commit.interval.ms", "1000"),
                    ]);
                }
                let defaults =
                    defaults.into_iter().map(|(name, value)| (name.to_string(), fill(value)));
                let settings = defaults.chain(settings.iter().map(filled)).collect();
                let properties = properties.iter().map(filled);
                let mut words: Vec<String> = match next {
                    Some(line) => line.split_whitespace().map(fill).collect(),
                    None => arguments.iter().map(|word| fill(word)).collect(),
                };
                Launch {
                    class: (next.is_some() && !words.is_empty()).then(|| words.remove(0)),
                    arguments: words,
                    variables,
                    settings,
                    properties: properties.chain(self.storm_properties(instance)).collect(),
                }
            }
        }
    }

    pub(super) fn start(&mut self, instance: usize, loses_disk: bool) {
        if let Err(error) = self.instances.folder().prepare_disk(instance, loses_disk) {
            self.ending = Some(Ending::Failed(format!("a disk cannot be prepared: {error}")));
            return;
        }
        let state = &mut self.states[instance];
        (state.status, state.incarnation) = (InstanceStatus::Running, state.incarnation + 1);
        (state.is_struck, state.has_joined, state.is_zombie) = (false, false, false);
        self.progress.rebalanced = self.now();
        self.supervisor.on_start(self, instance);
        self.instances.execute(InstanceCommand::Start(instance, self.launch(instance)));
    }

    /// Ends an instance. What it has written still arrives.
    pub(super) fn kill(&mut self, instance: usize, restart_after: Option<Span>, loses_disk: bool) {
        self.instances.execute(InstanceCommand::Kill(instance));
        let state = &mut self.states[instance];
        state.status =
            if restart_after.is_some() { InstanceStatus::Restarting } else { InstanceStatus::Gone };
        (state.pause, state.dropout, state.has_missed_poll) = (None, None, false);
        state.is_struck &= restart_after.is_some();
        for connection in std::mem::take(&mut state.connections) {
            self.network.send(Side::Instance(instance), connection, None);
        }
        if let Some(delay) = restart_after {
            self.schedule(delay.max(Span::millis(1)), Action::Start { instance, loses_disk });
        }
        if !self.job.is_repeatable() {
            let client = self.client(instance);
            self.schedule(SHORT_SESSION, Action::Expire { client, transactions: false });
            self.schedule(SHORT_TRANSACTION, Action::Expire { client, transactions: true });
        }
    }

    /// Kills an instance at the end of its grace period, unless it has restarted since.
    pub(super) fn kill_late(&mut self, instance: usize, incarnation: u32) {
        if self.states[instance].incarnation == incarnation {
            self.on_exit(instance, None);
        }
    }

    /// Expires the transactions of a killed process, or its sessions except static ones.
    pub(super) fn expire_killed(&mut self, client: Client, transactions: bool) {
        for open in self.broker.leases() {
            let is_transaction = matches!(open.lease, Lease::Transaction { .. });
            if open.client == Some(client) && is_transaction == transactions && !open.is_static {
                self.expire(&open.lease);
            }
        }
    }

    pub(super) fn expire(&mut self, lease: &Lease) {
        let event = self.broker.expire(lease, self.wall_clock());
        self.on_broker_event(event, None, None);
    }

    /// Whether the application may be waiting for one of the broker's timeouts: that of a process
    /// that has ended, or of a transaction that has been open since the last progress.
    pub(super) fn awaits_timeout(&self) -> bool {
        let is_same_transaction = self.progress.transacted <= self.progress.advanced;
        self.broker.leases().iter().any(|open| {
            open.client.is_some_and(|client| !self.is_running(client))
                || is_same_transaction && matches!(open.lease, Lease::Transaction { .. })
        })
    }

    /// Expires the members for which a rebalance waits, as their poll timeout would in the end.
    /// Returns whether there were any. The others then get time to finish the input.
    pub(super) fn end_rebalances(&mut self) -> bool {
        let awaited =
            Vec::from_iter(self.broker.leases().into_iter().filter(|open| open.is_awaited));
        if awaited.is_empty() || self.ended_rebalances == MAX_ENDED_REBALANCES {
            return false;
        }
        awaited.iter().for_each(|open| self.expire(&open.lease));
        self.ended_rebalances += 1;
        (self.progress.waited, self.planned_until) = (self.now(), self.now());
        true
    }

    /// Returns a running instance that has missed its poll timeout after a fault, and has no group.
    pub(super) fn stuck_instance(&self) -> Option<usize> {
        self.record.faults().next()?;
        (0..MAX_INSTANCES).find(|instance| {
            let client = self.client(*instance);
            self.states[*instance].has_missed_poll
                && self.is_running(client)
                && !self.is_member(client)
        })
    }

    fn is_member(&self, client: Client) -> bool {
        self.broker.leases().iter().any(|open| open.client == Some(client))
    }

    /// Restarts a process that has left its groups for good, as a liveness probe would. Kafka
    /// Streams does that after a rejected write, and its JVM need not exit.
    pub(super) fn probe_liveness(&mut self, client: Client) {
        let state = &self.states[client.instance];
        let has_left =
            state.has_joined && !self.is_member(client) && self.now() > state.disturbed_until;
        if self.is_running(client) && has_left {
            self.note(Some(client.instance), ApplicationEvent::Unresponsive);
            self.states[client.instance].is_struck = true;
            self.kill(client.instance, Some(RESTART_DELAY), false);
        }
    }

    /// Starts an instance again, as a supervisor would, unless it has never connected, or has
    /// produced all that it has.
    pub(super) fn on_exit(&mut self, instance: usize, status: Option<i32>) {
        let now = self.now();
        let state = &mut self.states[instance];
        let returns = match state.status {
            InstanceStatus::Stopping { returns } => returns,
            InstanceStatus::Running if status == Some(0) && self.job.only_produces() => false,
            InstanceStatus::Running => {
                // A static member is refused until the session of its predecessor has expired.
                let has_to_wait = !state.has_joined && self.progress.waited > state.failed_at;
                let has_progressed = self.progress.advanced > state.failed_at || has_to_wait;
                state.failures = if has_progressed { 1 } else { state.failures + 1 };
                state.failed_at = now;
                state.has_connected && state.failures < MAX_FAILURES
            }
            _ => return,
        };
        self.note(Some(instance), ApplicationEvent::Exited { status });
        self.kill(instance, returns.then_some(RESTART_DELAY), false);
        if !self.has_reached_kafka() && !self.has_instances() {
            self.ending.get_or_insert(Ending::Unconnected);
        } else if self.job.only_produces() && self.states[instance].failures >= MAX_FAILURES {
            // Without an input, nothing else shows that its work is not done.
            self.ending = Some(Ending::Stalled);
        }
    }

    /// Whether an instance runs, or will.
    pub(super) fn has_instances(&self) -> bool {
        self.states
            .iter()
            .any(|state| !matches!(state.status, InstanceStatus::Unused | InstanceStatus::Gone))
    }

    /// Keeps track of the members that drop out of their group. Returns the instance that an event
    /// is about.
    pub(super) fn on_membership(
        &mut self,
        event: &BrokerEvent,
        sender: Option<usize>,
    ) -> Option<usize> {
        let (client, group, reason) = match event {
            BrokerEvent::Joining { group, .. } => {
                self.states[sender?].has_missed_poll = false;
                let dropout = self.states[sender?].dropout.take_if(|(left, _)| left == group);
                self.record.deliveries.dropouts.extend(dropout.map(|(_, reason)| reason));
                return sender;
            }
            BrokerEvent::Joined { .. } => {
                let state = &mut self.states[sender?];
                (state.has_joined, state.is_zombie) = (true, false);
                return sender;
            }
            BrokerEvent::Appended { first, producer, .. } => {
                self.record.deliveries.has_stale_state |= self.states[sender?].is_zombie
                    && *producer != ProducerKind::Transactional
                    && self.progress.is_internal(&first.topic)
                    && is_changelog(&first.topic);
                return sender;
            }
            BrokerEvent::TransactionExpired { id } => {
                return Some(self.broker.holder(&Lease::Transaction { id: id.into() })?.instance);
            }
            BrokerEvent::Expired { group, member } => {
                let session = Lease::Session { group: group.into(), member: member.into() };
                let client = self.broker.holder(&session)?;
                self.states[client.instance].is_zombie |= client == self.client(client.instance);
                (client, group, SESSION_EXPIRED)
            }
            // Old clients give no reason. Unless they are closing, they leave only after a poll
            // timeout.
            BrokerEvent::Left { group, reason, .. }
                if reason.is_empty() || reason.contains(POLL_TIMEOUT) =>
            {
                self.states[sender?].has_missed_poll |= !reason.is_empty();
                (self.client(sender?), group, reason.as_str())
            }
            _ => return sender,
        };
        if self.is_running(client) && self.now() > self.states[client.instance].disturbed_until {
            self.states[client.instance].dropout = Some((group.clone(), reason.into()));
        }
        Some(client.instance)
    }
}
