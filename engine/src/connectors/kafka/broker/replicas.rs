//! The log on several brokers, after Kafka's replication: each of them has all partitions.
//!
//! A partition has a leader, to which producers publish, and followers. A record is *committed*
//! when all replicas that are in sync have it on disk; only then it can be read, from any of them
//! (KIP-392). A replica that is silent or falls behind is not in sync any more, until it has caught
//! up. If the leader falls silent, a replica that is in sync takes over, and no other.
//!
//! Who leads and who is in sync lies in a register of the coordinators' metadata, as it once lay in
//! ZooKeeper. It changes only from the value that is known, so that nobody can lead beside a newer
//! leader and drop a replica from the set that it has to wait for.
//!
//! Producers number their records and publish again, in the same order, what is not acknowledged.
//! All replicas therefore hold beginnings of one log, and a number says all of what one has.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{DiskError, DiskReply, DiskTicket, Lane, NodeId, TimerId};
use stormglass_sim::time::{Instant, Span};

use crate::clients::pending_request::{Asking, Rang};
use crate::cluster::Cluster;
use crate::message::fetch::{Replicated, ReplicatedRange};
use crate::message::{Ask, Asked, Message};
use crate::model::ids::Partition;
use crate::model::log::{InputLog, PartitionLog};
use crate::names::Probe;
use crate::observation::input::InputEvent;
use crate::observation::{Call, Observation};
use crate::planted::PlantedBug;
use crate::protocol::Cx;
use crate::services::durable_value::{KeptValue, Unknown};

const MAIN: Lane = Lane(0);
/// A replica that answers, but has not had the whole log for this time, is not in sync (Kafka's
/// `replica.lag.time.max.ms`, there 30 s).
const LAG: Span = Span::secs(5);
/// A broker that is silent for this time neither leads nor is in sync (Kafka's
/// `broker.session.timeout.ms`, there 9 s).
const SESSION: Span = Span::secs(3);
/// How often a leader says that it lives.
const BEAT: Span = Span::millis(500);
/// How long a leader gathers records for its followers.
const LINGER: Span = Span::millis(10);
/// The registers of partitions come after those of clients.
const REGISTERS: u16 = 1 << 15;

/// Who leads a partition, and who is in sync: what a register holds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Leadership {
    epoch: u32,
    leader: u16,
    in_sync: u16,
}

impl Leadership {
    /// A register that nobody has written stands for this.
    fn read(word: u64, partition: usize, brokers: usize) -> Self {
        match word {
            0 => {
                let (leader, in_sync) = ((partition % brokers) as u16, (1u16 << brokers) - 1);
                Leadership { epoch: 0, leader, in_sync }
            }
            _ => Leadership {
                epoch: (word >> 32) as u32,
                leader: (word >> 16) as u16,
                in_sync: word as u16,
            },
        }
    }
    fn word(self) -> u64 {
        u64::from(self.epoch) << 32 | u64::from(self.leader) << 16 | u64::from(self.in_sync)
    }
    const fn has(self, broker: usize) -> bool {
        self.in_sync >> broker & 1 == 1
    }
}

/// One partition, as a broker has it.
#[derive(Clone, Debug)]
struct Replica {
    /// What its register held when that was seen last; none until then.
    register: Option<u64>,
    /// Records that it has, and those of them that are on disk.
    has: u64,
    kept: u64,
    /// Records that all replicas in sync keep, as far as it knows.
    committed: u64,
    /// Of a leader: what it kept when it began to lead. All that may have been committed without
    /// its knowledge, so that a replica needs it to be in sync (KAFKA-7128).
    began: u64,
    /// When a follower heard the leader last.
    heard: Instant,
    /// Of a leader: the replicas in sync that it has asked the register for, until the answer. They
    /// may count as in sync at any moment, so it waits for them, too (KIP-497).
    proposed: u16,
    /// Of a leader: the others, by broker.
    others: Vec<Follower>,
}

impl Replica {
    /// A leader takes what producers have published. An earlier one may have had a faster clock.
    fn receive(&mut self, log: &PartitionLog, cx: &Cx) {
        self.has = self.has.max(log.end_at(cx.elapsed()));
    }
}

/// What a leader knows of another broker.
#[derive(Clone, Copy, Debug)]
struct Follower {
    /// Records that it keeps; none until it has said so.
    kept: Option<u64>,
    /// Records that were sent.
    sent: u64,
    /// When it was heard last, and when it kept all that there was.
    heard: Instant,
    complete: Instant,
}

/// All partitions of a broker.
#[derive(Clone, Debug)]
pub(super) struct Replicas {
    cluster: Arc<Cluster>,
    /// Its place among the brokers.
    me: usize,
    all: Vec<Replica>,
    asking: Asking,
    /// The partition that the question is about.
    asked: usize,
    /// Number of records that it keeps, by partition.
    file: KeptValue<Vec<u64>>,
    tick: Option<TimerId>,
}

impl Replicas {
    pub(super) fn new(cluster: &Arc<Cluster>, me: usize) -> Self {
        let (heard, others) = (Instant::ZERO, Vec::new());
        let none = Replica {
            register: None,
            has: 0,
            kept: 0,
            committed: 0,
            began: 0,
            heard,
            proposed: 0,
            others,
        };
        Replicas {
            cluster: Arc::clone(cluster),
            me,
            all: alloc::vec![none; usize::from(cluster.partitions)],
            asking: Asking::new(Arc::clone(cluster)),
            asked: 0,
            file: KeptValue::new("broker/replicas", "broker/replicas.new"),
            tick: None,
        }
    }

    /// How many records of a partition can be read here.
    pub(super) fn readable(&self, partition: Partition) -> u64 {
        let of = &self.all[usize::from(partition.0)];
        of.committed.min(of.kept)
    }

    /// See [`Broker::kept`](super::Broker::kept).
    pub(super) fn kept(&self, partition: Partition) -> Option<u64> {
        self.file.is_ready().then(|| self.all[usize::from(partition.0)].kept)
    }

    /// See [`Broker::in_sync`](super::Broker::in_sync).
    pub(super) fn in_sync(&self) -> impl Iterator<Item = (Partition, u32, NodeId)> {
        self.led().into_iter().flat_map(|at| {
            let leadership = self.leadership(at).expect("it leads");
            let brokers = self.cluster.brokers.iter().enumerate();
            let in_sync = brokers.filter(move |(n, _)| leadership.has(*n));
            in_sync.map(move |(_, broker)| (Partition(at as u16), leadership.epoch, *broker))
        })
    }

    pub(super) fn start(&mut self, cx: &mut Cx) {
        self.file.start(cx);
    }

    fn leadership(&self, at: usize) -> Option<Leadership> {
        let word = self.all[at].register?;
        Some(Leadership::read(word, at, self.cluster.brokers.len()))
    }

    fn leads(&self, at: usize) -> bool {
        self.leadership(at).is_some_and(|of| usize::from(of.leader) == self.me)
    }

    /// The partitions that it leads.
    fn led(&self) -> Vec<usize> {
        (0..self.all.len()).filter(|at| self.leads(*at)).collect()
    }

    /// A timer fired. False if it is somebody else's.
    pub(super) fn rang(&mut self, timer: TimerId, log: &InputLog, cx: &mut Cx) -> bool {
        if self.tick.take_if(|own| *own == timer).is_none() {
            return self.asking.rang(timer, cx) != Rang::Other;
        }
        let mut ends = Vec::new();
        for at in self.led() {
            self.all[at].receive(&log.partitions[at], cx);
            ends.push((Partition(at as u16), self.all[at].has));
        }
        self.write(log, cx);
        self.push(log, cx);
        self.wish(cx);
        let next = log.next_arrival(&ends, cx.elapsed()).unwrap_or(BEAT);
        self.wake((next + LINGER).min(BEAT), cx);
        true
    }

    fn wake(&mut self, after: Span, cx: &mut Cx) {
        if let Some(timer) = self.tick.take() {
            cx.cancel_timer(timer);
        }
        self.tick = Some(cx.set_timer(MAIN, after, u64::MAX));
    }

    /// A leader tells the others what it leads, with the records that are new to them.
    fn push(&mut self, log: &InputLog, cx: &mut Cx) {
        for broker in (0..self.cluster.brokers.len()).filter(|of| *of != self.me) {
            let mut parts = Vec::new();
            for at in self.led() {
                let Replica { register, has, committed, others, .. } = &mut self.all[at];
                let follower = &mut others[broker];
                if cx.now().since(follower.complete) > BEAT * 2 {
                    // What did not arrive is sent again.
                    follower.sent = follower.kept.unwrap_or(*has);
                }
                // Until it has said what it keeps, it gets no records.
                let sent = follower.kept.map_or(*has, |_| follower.sent);
                let (from, to) = (sent.min(*has), *has);
                follower.sent = to;
                let (partition, word) = (Partition(at as u16), register.unwrap_or(0));
                parts.push(ReplicatedRange { partition, word, from, to, committed: *committed });
            }
            self.tell(broker, parts, log, cx);
        }
    }

    /// A follower tells a leader what it keeps.
    fn answer(&self, leader: usize, log: &InputLog, cx: &mut Cx) {
        let led = |at: &usize| self.leadership(*at).is_some_and(|of| of.leader == leader as u16);
        let parts = (0..self.all.len()).filter(led).map(|at| {
            let Replica { register, kept, committed, .. } = self.all[at];
            let (partition, word) = (Partition(at as u16), register.unwrap_or(0));
            ReplicatedRange { partition, word, from: kept, to: kept, committed }
        });
        self.tell(leader, parts.collect(), log, cx);
    }

    fn tell(&self, broker: usize, parts: Vec<ReplicatedRange>, log: &InputLog, cx: &mut Cx) {
        if !parts.is_empty() {
            let size = |of: &ReplicatedRange| {
                log.partitions[usize::from(of.partition.0)].size(of.from, of.to)
            };
            let (from, size) = (self.me as u16, parts.iter().map(size).sum());
            let message = Message::Replicated(Arc::new(Replicated { from, size, parts }));
            cx.send(self.cluster.brokers[broker], message);
        }
    }

    /// Another broker says what it leads, or what it keeps.
    pub(super) fn heard(&mut self, replicated: &Replicated, log: &InputLog, cx: &mut Cx) {
        // Until its file is read, it does not know what it keeps. The others repeat what they say.
        if !self.file.is_ready() {
            return;
        }
        let (from, now, mut follows) = (usize::from(replicated.from), cx.now(), false);
        for part in &replicated.parts {
            let at = usize::from(part.partition.0);
            // An earlier life may have known a later epoch, or other replicas in sync, than the
            // sender does. Only the register can tell.
            let Some(known) = self.all[at].register else { continue };
            let epoch = |word: u64| word >> 32;
            if epoch(part.word) < epoch(known) {
                continue;
            }
            if !self.leads(at) || epoch(part.word) > epoch(known) {
                self.adopt(at, part.word, log, cx);
            }
            let leads = self.leads(at);
            let of = &mut self.all[at];
            if leads {
                let follower = &mut of.others[from];
                if follower.kept.is_none() {
                    follower.sent = part.to;
                }
                (follower.kept, follower.heard) = (Some(part.to), now);
                if part.to >= of.kept {
                    follower.complete = now;
                }
            } else {
                follows = true;
                of.heard = now;
                of.committed = of.committed.max(part.committed);
                if part.from <= of.has {
                    of.has = of.has.max(part.to);
                }
            }
        }
        self.commit(cx);
        if follows {
            self.write(log, cx);
            if !self.file.is_writing() {
                self.answer(from, log, cx);
            }
        }
    }

    /// Takes what the register of a partition holds.
    fn adopt(&mut self, at: usize, word: u64, log: &InputLog, cx: &mut Cx) {
        let led = self.leads(at);
        if self.all[at].register == Some(word) {
            return;
        }
        self.all[at].register = Some(word);
        let (leads, now, brokers) = (self.leads(at), cx.now(), self.cluster.brokers.len());
        let of = &mut self.all[at];
        if leads && !led {
            of.receive(&log.partitions[at], cx);
            let follower = Follower { kept: None, sent: of.has, heard: now, complete: now };
            (of.others, of.began) = (alloc::vec![follower; brokers], of.kept);
            let (partition, epoch, end) = (Partition(at as u16), (word >> 32) as u32, of.kept);
            if epoch > 0 {
                cx.probe(Probe::PartitionTakenOver);
                let told = InputEvent::TakenOver { partition, epoch, end };
                cx.observe(Observation::Input(told));
            }
            self.wake(LINGER, cx);
        } else if !leads {
            of.others.clear();
            of.heard = now;
        }
    }

    /// What all replicas in sync keep is committed.
    fn commit(&mut self, cx: &mut Cx) {
        for at in self.led() {
            let leadership = self.leadership(at).expect("it leads");
            let of = &self.all[at];
            let others = of.others.iter().enumerate();
            let most = Leadership { in_sync: leadership.in_sync | of.proposed, ..leadership };
            let waits_for = others.filter(|(n, _)| *n != self.me && most.has(*n));
            let all = waits_for.map(|(_, follower)| follower.kept.unwrap_or(0)).min();
            let mut end = of.kept.min(all.unwrap_or(u64::MAX));
            if end < of.kept && cx.bug(PlantedBug::CommittedByLeaderAlone) {
                end = of.kept;
            }
            if end > of.committed {
                self.all[at].committed = end;
                let (partition, epoch) = (Partition(at as u16), leadership.epoch);
                let told = InputEvent::Committed { partition, epoch, end };
                cx.observe(Observation::Input(told));
                self.wake(LINGER, cx);
            }
        }
    }

    /// Asks for the next change of a register that is due, if it has no other question.
    fn wish(&mut self, cx: &mut Cx) {
        if self.asking.is_busy() {
            return;
        }
        let now = cx.now();
        for at in 0..self.all.len() {
            let Some(leadership) = self.leadership(at) else {
                return self.ask(at, Call::Read, cx);
            };
            let of = &self.all[at];
            let mut next = leadership;
            if usize::from(leadership.leader) == self.me {
                for (n, follower) in of.others.iter().enumerate().filter(|(n, _)| *n != self.me) {
                    let behind = now.since(follower.complete);
                    let caught_up =
                        follower.kept.is_some_and(|kept| kept >= of.committed.max(of.began));
                    let lost = now.since(follower.heard) > SESSION || behind > LAG;
                    if leadership.has(n) && lost {
                        cx.probe(Probe::ReplicaOutOfSync);
                        next.in_sync &= !(1 << n);
                    } else if !leadership.has(n) && caught_up && behind <= BEAT * 2 {
                        next.in_sync |= 1 << n;
                    }
                }
            } else if now.since(of.heard) > SESSION
                && (leadership.has(self.me) || cx.bug(PlantedBug::UncleanElection))
            {
                next.epoch += 1;
                next.leader = self.me as u16;
                next.in_sync = next.in_sync & !(1 << leadership.leader) | 1 << self.me;
            }
            if next != leadership {
                let swap = Call::Swap(of.register.unwrap_or(0), next.word());
                self.all[at].proposed = next.in_sync;
                return self.ask(at, swap, cx);
            }
        }
    }

    fn ask(&mut self, at: usize, call: Call, cx: &mut Cx) {
        self.asked = at;
        let what = Asked::Call(REGISTERS | at as u16, call);
        let number = self.asking.next_number(cx);
        self.asking.begin(Ask { number, what }, Instant::FAR, cx);
    }

    /// A coordinator says something: what a register holds now, perhaps.
    pub(super) fn answered(
        &mut self,
        from: NodeId,
        message: &Message,
        log: &InputLog,
        cx: &mut Cx,
    ) {
        if let Some((_, Some(word))) = self.asking.answered(from, message, cx) {
            self.asking.calm(cx);
            self.all[self.asked].proposed = 0;
            let seen = self.all[self.asked].register.unwrap_or(0);
            if word >> 32 >= seen >> 32 {
                self.adopt(self.asked, word, log, cx);
            }
            self.wish(cx);
        }
    }

    /// Keeps what it has, one write after the other.
    fn write(&mut self, log: &InputLog, cx: &mut Cx) {
        let news = self.all.iter().any(|of| of.has > of.kept);
        if self.file.is_writing() || !self.file.is_ready() || !news {
            return;
        }
        let size = self.all.iter().zip(log.partitions.iter());
        let size: u64 = size.map(|(of, log)| log.size(of.kept, of.has)).sum();
        let ends: Vec<u64> = self.all.iter().map(|of| of.has).collect();
        self.file.write_with(ends, size, cx);
    }

    /// A disk operation is done.
    ///
    /// # Errors
    /// If it failed: the process must start again.
    pub(super) fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: Result<&DiskReply, &DiskError>,
        log: &InputLog,
        cx: &mut Cx,
    ) -> Result<(), Unknown> {
        let was_ready = self.file.is_ready();
        let changed = self.file.on_disk(ticket, result, cx)?.is_some();
        for (of, end) in self.all.iter_mut().zip(self.file.get()) {
            (of.has, of.kept) = (of.has.max(*end), *end);
        }
        if !was_ready && self.file.is_ready() {
            self.wish(cx);
            self.wake(BEAT, cx);
        } else if changed {
            self.commit(cx);
            for broker in (0..self.cluster.brokers.len()).filter(|of| *of != self.me) {
                self.answer(broker, log, cx);
            }
            self.write(log, cx);
        }
        Ok(())
    }
}
