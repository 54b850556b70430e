//! A linearizable register built on TiKV's unmodified `raft` crate, with its log on the simulated
//! disk.

use std::collections::{BTreeMap, BTreeSet};

use protobuf::Message as _;
use raft::prelude::{Entry, HardState};
use raft::storage::MemStorage;
use raft::{Config, RawNode, StateRole};
use stormglass_harness::prelude::*;

const TICK: Span = Span::millis(20);
const ENTRY: u8 = 0;
const HARD_STATE: u8 = 1;

#[derive(Clone, Debug)]
enum Message {
    Raft(raft::prelude::Message),
    Request(u64, RegisterAccess),
    Reply(u64, Option<u64>),
}

struct Server {
    node: RawNode<MemStorage>,
    log: RecordLog,
    peers: Vec<NodeId>,
    forwards_reads: bool,
    value: u64,
    /// The ids of all applied writes.
    written: BTreeSet<u64>,
    writers: BTreeMap<u64, NodeId>,
    /// Pending reads by request context: the client, the read's id, and the read index once the
    /// leader has confirmed it.
    reads: BTreeMap<Vec<u8>, (NodeId, u64, Option<u64>)>,
    read_count: u64,
    election_timeout: usize,
}

impl Server {
    fn start(mut config: Config, forwards_reads: bool, host: &mut Host<Message>) -> Server {
        let (log, records) = RecordLog::open(host.disk(), "log").unwrap();
        let storage = MemStorage::new_with_conf_state((1..=3, []));
        for record in records {
            match record[0] {
                ENTRY => {
                    storage.wl().append(&[Entry::parse_from_bytes(&record[1..]).unwrap()]).unwrap()
                }
                _ => storage.wl().set_hardstate(HardState::parse_from_bytes(&record[1..]).unwrap()),
            }
        }
        config.id = host.index() as u64 + 1;
        let node =
            RawNode::new(&config, storage, &slog::Logger::root(slog::Discard, slog::o!())).unwrap();
        host.set_timer(TICK, 0);
        let (peers, (value, written, writers, reads, read_count)) =
            (host.group("server"), Default::default());
        Server {
            node,
            log,
            peers,
            forwards_reads,
            value,
            written,
            writers,
            reads,
            read_count,
            election_timeout: 20,
        }
    }

    fn send(&self, messages: Vec<raft::prelude::Message>, host: &mut Host<Message>) {
        for message in messages {
            host.send(self.peers[message.to as usize - 1], Message::Raft(message));
        }
    }

    fn save(&mut self, kind: u8, record: &impl protobuf::Message) {
        self.log.append(&[vec![kind], record.write_to_bytes().unwrap()].concat()).unwrap();
    }

    fn apply(&mut self, entries: Vec<Entry>, host: &mut Host<Message>) {
        for entry in entries.iter().filter(|entry| !entry.data.is_empty()) {
            let [id, value] = [0, 1].map(|at| u64::from_le_bytes(entry.data.as_chunks().0[at]));
            if self.written.insert(id) {
                self.value = value;
            }
            if let Some(client) = self.writers.remove(&id) {
                host.send(client, Message::Reply(id, None));
            }
        }
    }

    /// Processes Raft's ready state, in the order that the crate's documentation prescribes.
    fn drive(&mut self, host: &mut Host<Message>) {
        while self.node.has_ready() {
            let mut ready = self.node.ready();
            host.role("leader", self.node.raft.state == StateRole::Leader);
            self.send(ready.take_messages(), host);
            self.apply(ready.take_committed_entries(), host);
            for state in ready.take_read_states() {
                self.reads.entry(state.request_ctx).and_modify(|read| read.2 = Some(state.index));
            }
            ready.entries().iter().for_each(|entry| self.save(ENTRY, entry));
            self.node.store().wl().append(ready.entries()).unwrap();
            if let Some(state) = ready.hs() {
                self.save(HARD_STATE, state);
            }
            if ready.must_sync() {
                self.log.sync().unwrap();
            }
            self.send(ready.take_persisted_messages(), host);
            let mut rest = self.node.advance(ready);
            self.send(rest.take_messages(), host);
            self.apply(rest.take_committed_entries(), host);
            self.node.advance_apply();
        }
        let applied = self.node.raft.raft_log.applied;
        let due = self.reads.extract_if(.., |_, read| read.2.is_some_and(|index| index <= applied));
        due.for_each(|(_, (client, id, _))| {
            host.send(client, Message::Reply(id, Some(self.value)))
        });
    }
}

impl Handler<Message> for Server {
    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<Message>) {
        let may_read = self.forwards_reads || self.node.raft.state == StateRole::Leader;
        match message {
            // A message that Raft rejects counts as lost.
            Message::Raft(message) => _ = self.node.step(message),
            Message::Request(id, RegisterAccess::Write(value)) => {
                self.writers.insert(id, from);
                _ = self.node.propose(Vec::new(), [id, value].map(u64::to_le_bytes).concat());
            }
            Message::Request(id, RegisterAccess::Read) if may_read => {
                // The crate requires a unique context for each read.
                self.read_count += 1;
                let context =
                    format!("{}.{}.{}", self.node.raft.id, host.incarnation(), self.read_count);
                self.reads.insert(context.clone().into(), (from, id, None));
                self.node.read_index(context.into());
            }
            _ => {}
        }
        self.drive(host);
    }

    fn on_timer(&mut self, _: u64, host: &mut Host<Message>) {
        host.set_timer(TICK, 0);
        // The crate draws the election timeout from the thread-local generator, which the seed does
        // not control.
        if self.node.raft.election_elapsed == 0 {
            self.election_timeout = 20 + host.below(20) as usize;
        }
        self.node.raft.set_randomized_election_timeout(self.election_timeout);
        self.node.tick();
        self.drive(host);
    }
}

fn describe(system: &mut System<Message>) {
    let forwards_reads = system.setting("reads", &["leader", "anywhere"]) == "anywhere";
    let config = Config {
        check_quorum: system.setting("check-quorum", &[false, true]),
        pre_vote: system.setting("pre-vote", &[false, true]),
        max_size_per_msg: 1 << 20,
        ..Config::default()
    };
    system.role("leader");
    let clients = ModelClients {
        model: Register(0),
        servers: system
            .servers("server", 3, move |host| Server::start(config.clone(), forwards_reads, host)),
        draw: Register::draw,
        request: Message::Request,
        reply: |message| match message {
            Message::Reply(id, value) => Some((id, value)),
            _ => None,
        },
    };
    clients.add_to(system);
    system.eventually("replicas-agree", |live| {
        let values = BTreeSet::from_iter(live.all::<Server>().iter().map(|server| server.value));
        if values.len() == 1 { Ok(()) } else { Err(format!("the replicas have {values:?}")) }
    });
}

fn main() -> std::process::ExitCode {
    Harness::new("raft", describe).main()
}
