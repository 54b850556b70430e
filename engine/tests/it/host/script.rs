//! Dialogues: text files that list the inputs of a process and its expected effects.
//!
//! A file begins with a prose description. Each command follows on a line that starts with `> `,
//! and is followed by its effects, one per line:
//!
//! ```text
//! > be worker-1 [VARIANT]       host a process (others: coordinator, broker, store, ...)
//! > at sink-system-2            turns to a process that an earlier `be` has named
//! > run 1s NAME NAME            these processes work and exchange datagrams; the others are paused
//! > start                       delivers the start event
//! > open PEER                   a requested connection opens
//! > lose PEER                   the newest connection with a peer is reset
//! > PEER says MESSAGE           a message arrives on a connection (see `message_text`)
//! > PEER sends MESSAGE          a datagram arrives
//! > posts                       delivers self-posted messages until none is left
//! > disk [fails]                completes the oldest disk operation
//! > disks                       completes all disk operations
//! > wait 500ms                  time passes; timers fire
//! > pause 5s                    time passes while the process is paused: timers are late
//! > full PEER, room PEER        a connection's buffer fills up, has room again
//! > exited worker-1 [hungry]    a child process crashed [ran out of memory]
//! > refuse SITE, grant SITE     allocations at a site fail, succeed again
//! > tear FILE N                 the last N bytes of a file are overwritten with zeros
//! > rot FILE N                  flips a bit of byte N
//! > crash                       the process crashes and restarts
//! > quietly COMMAND; COMMAND    runs commands without listing their effects
//! ```
//!
//! A variant is any sequence of:
//!
//! * a number: the credits of a channel
//! * `of 3`: the number of coordinators
//! * `by load`: the load-based scheduler
//! * `restarting 2 after 3s`: a fixed-delay restart strategy
//! * `at-least-once`: barriers without alignment
//! * `overtaking 1s`: unaligned checkpoints after this timeout (at once with `0s`)
//! * `stores 3 replicas 2`
//! * `packets 40`: the packet size in bytes
//! * `compacting 5`: the number of log entries after which the log is compacted
//! * `from 2s`: the start time of a supervisor
//! * `timeout 10s`: the transaction timeout of the sink system
//! * `rewriting 200`: the size in bytes at which the sink system rewrites its log
//! * `idempotent` or `plain`: the sink's delivery mode
//! * `keeping` or `changelog`: recovery by acking, with committed offsets, or from changelogs
//! * `sink-brokers 3`: the number of brokers of `sink-system`
//! * `sinks 2`: the number of sink tasks, which share one partition
//! * `asks WHAT, WHAT`: a client's requests (must come last; see `replicas`)
//!
//! `cargo xtask refresh dialogues` rewrites the files with the actual effects.

use std::fmt::Write as _;
use std::sync::Arc;

use stormglass_api::topology::Delivery;
use stormglass_cluster::cluster::Recovery;
use stormglass_cluster::cluster::control::RestartStrategy;
use stormglass_cluster::cluster::control::Scheduler;
use stormglass_cluster::message::Message;
use stormglass_cluster::message::store::PutPacket;
use stormglass_cluster::model::checkpoint::BarrierMode;
use stormglass_cluster::probes::Site;
use stormglass_sim::node::{CloseReason, Event, Exit, Lane, NodeId};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Size;

use super::Host;
use super::cluster::{self, Variant};
use super::message_text::{LineTokens, node, number, parse};
use super::replicas::parse_asked;

/// State of a running dialogue.
#[derive(Default)]
struct DialogueRunner {
    hosts: Vec<Host>,
    /// Index of the host that takes the commands.
    current: usize,
    offset: u64,
    saved: Vec<Arc<PutPacket>>,
}

/// Runs a dialogue and returns its text with the actual effects.
pub(crate) fn play(text: &str) -> String {
    let mut runner = DialogueRunner::default();
    let mut actual = String::new();
    let prose = text.find("\n> ").map_or(text.len(), |at| at + 1);
    actual.push_str(&text[..prose]);
    let commands = text[prose..].lines().filter_map(|line| line.strip_prefix("> "));
    for (at, command) in commands.enumerate() {
        if at > 0 {
            actual.push('\n');
        }
        let effects = runner.run_command(command);
        writeln!(actual, "> {command}").expect("strings take all");
        effects.iter().for_each(|line| writeln!(actual, "{line}").expect("strings take all"));
    }
    actual
}

impl DialogueRunner {
    fn run_command(&mut self, command: &str) -> Vec<String> {
        if let Some(commands) = command.strip_prefix("quietly ") {
            commands.split("; ").for_each(|command| drop(self.run_command(command)));
            return Vec::new();
        }
        let mut words = LineTokens::new(command);
        let first = words.word();
        if first == "be" {
            let name = words.word();
            let image = cluster::image(name, &variant(words));
            self.hosts.retain(|host| host.context.me != cluster::address(name));
            self.current = self.hosts.len();
            self.hosts.push(Host::new(image, cluster::address(name)));
            return Vec::new();
        } else if first == "at" {
            let me = cluster::address(words.word());
            let at = self.hosts.iter().position(|host| host.context.me == me);
            self.current = at.expect("`be` has named the process");
            return Vec::new();
        } else if first == "run" {
            let duration = span(words.word());
            return self.run_together(duration, &Vec::from_iter(words.0.map(cluster::address)));
        }
        let host = self.hosts.get_mut(self.current).expect("a dialogue begins with `be`");
        match first {
            "start" => host.event(Lane(0), Event::Start),
            "posts" => while host.deliver_post() {},
            "disk" => {
                assert!(host.finish_disk(words.accept("fails")), "nothing is asked of the disk");
            }
            "disks" => while host.finish_disk(false) {},
            "wait" => host.wait(span(words.word())),
            "pause" => host.context.now += span(words.word()),
            "crash" => host.crash(),
            "tear" | "rot" => {
                let file = words.word();
                let position = number(words.word()) as usize;
                let bytes = host.context.files.get_mut(file).expect("there is such a file");
                match first {
                    "rot" => bytes[position] ^= 1,
                    _ => bytes.iter_mut().rev().take(position).for_each(|byte| *byte = 0),
                }
            }
            "exited" => {
                let node = cluster::address(words.word());
                let out_of_memory = words.accept("hungry");
                let exit = if out_of_memory { Exit::OutOfMemory } else { Exit::Crashed };
                host.event(Lane(0), Event::Exited { node, exit });
            }
            "refuse" | "grant" => {
                let name = words.word();
                let site = Site::ALL.iter().find(|site| site.name() == name);
                let site = *site.expect("there is such a site");
                host.context.refused_sites.retain(|other| *other != site);
                if first == "refuse" {
                    host.context.refused_sites.push(site);
                }
            }
            "open" | "lose" | "full" | "room" => connection_command(host, first, words.word()),
            name => {
                let peer = cluster::address(name);
                let datagram = words.word() == "sends";
                let message = parse(&mut words, &mut self.offset, &self.saved);
                if datagram {
                    host.event(Lane(0), Event::Datagram { from: peer, message });
                } else {
                    let conn = host.conn_with(peer);
                    host.receive(conn, message);
                }
            }
        }
        for (_, message) in std::mem::take(&mut host.context.written) {
            if let Message::Put(put) = message {
                self.saved.push(put);
            }
        }
        std::mem::take(&mut host.context.lines)
    }

    /// Runs processes with instant disks and datagrams. Datagrams to other processes are lost.
    /// Returns the effects of the brokers, without disk operations and routine datagrams.
    fn run_together(&mut self, duration: Span, running: &[NodeId]) -> Vec<String> {
        let (mut lines, mut datagrams) = (Vec::new(), Vec::<(NodeId, NodeId, Message)>::new());
        for _ in 0..duration.as_millis() {
            for host in &mut self.hosts {
                let me = host.context.me;
                let arrived = Vec::from_iter(datagrams.extract_if(.., |(_, to, _)| *to == me));
                if !running.contains(&me) {
                    host.context.now += Span::millis(1);
                    continue;
                }
                for (from, _, message) in arrived {
                    host.event(Lane(0), Event::Datagram { from, message });
                }
                host.wait(Span::millis(1));
                while host.finish_disk(false) || host.deliver_post() {}
                datagrams.extend(host.context.sent.drain(..).map(|(to, sent)| (me, to, sent)));
                let is_shown = |line: &String| {
                    let is_routine = line.starts_with("disk") || line.starts_with("send");
                    me != cluster::address("coordinator")
                        && (!is_routine || line.ends_with("snapshot"))
                };
                let effects = host.context.lines.drain(..).filter(is_shown);
                lines.extend(effects.map(|line| format!("{}: {line}", node(me))));
            }
        }
        lines
    }
}

/// Applies a command to the newest connection with a peer.
fn connection_command(host: &mut Host, verb: &str, peer: &str) {
    let peer = cluster::address(peer);
    let conn = host.conn_with(peer);
    match verb {
        "open" => host.event(Lane(0), Event::Opened { conn, peer }),
        "lose" => {
            host.context.closed.insert(conn);
            let reason = CloseReason::Reset;
            host.event(Lane(0), Event::Closed { conn, peer, reason });
        }
        "full" => drop(host.context.full.insert(conn)),
        _ => {
            host.context.full.remove(&conn);
            host.event(Lane(0), Event::Writable { conn });
        }
    }
}

fn variant(mut words: LineTokens<'_>) -> Variant {
    let mut variant = Variant::default();
    while let Some(word) = words.0.next() {
        match word {
            "of" => variant.coordinators = number(words.word()) as usize,
            "by" => {
                assert!(words.accept("load"), "the other scheduler is `load`");
                variant.scheduler = Scheduler::Load;
            }
            "at-least-once" => variant.barriers = BarrierMode::Tracked,
            "overtaking" => {
                variant.barriers = BarrierMode::Unaligned { timeout: span(words.word()) }
            }
            "stores" => {
                let stores = number(words.word()) as usize;
                assert!(words.accept("replicas"), "stores N replicas N");
                variant.stores = (stores, number(words.word()) as u16);
            }
            "packets" => variant.packet = number(words.word()).into(),
            "compacting" => variant.snapshot_after = number(words.word()),
            "timeout" => variant.sink_system.transaction_timeout = span(words.word()),
            "rewriting" => variant.sink_system.rewrite_after = Size(number(words.word()).into()),
            "idempotent" => variant.delivery = Delivery::Idempotent,
            "plain" => variant.delivery = Delivery::Plain,
            "keeping" => variant.recovery = Recovery::Acking(Default::default()),
            "changelog" => variant.recovery = Recovery::Changelog(Default::default()),
            "sink-brokers" => variant.sink_brokers = words.number() as u16,
            "sinks" => variant.sink_tasks = words.number() as u16,
            "overlapping" => variant.max_concurrent = number(words.word()) as u16,
            "restarting" => {
                let attempts = number(words.word());
                assert!(words.accept("after"), "restarting N after TIME");
                let delay = span(words.word());
                variant.restart = Some(RestartStrategy::FixedDelay { attempts, delay });
            }
            "tolerating" => variant.tolerated_failures = Some(number(words.word())),
            "from" => variant.supervisor_starts_at = Instant::ZERO + span(words.word()),
            "asks" => {
                let all = words.0.by_ref().collect::<Vec<_>>().join(" ");
                let asked = |what| parse_asked(&mut LineTokens::new(what));
                variant.script = all.split(", ").map(asked).collect();
            }
            credits => variant.credits = number(credits),
        }
    }
    variant
}

fn span(word: &str) -> Span {
    let (number, scale): (&str, fn(u64) -> Span) = match word.strip_suffix("ms") {
        Some(number) => (number, Span::millis),
        None => (word.strip_suffix('s').expect("ms or s"), Span::secs),
    };
    scale(number.parse().expect("a number"))
}
