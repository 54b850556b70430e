//! A register on two servers. The primary answers a write when both have it on their disks.

use std::collections::BTreeMap;

use stormglass_harness::prelude::*;

#[derive(Clone, Debug)]
enum Message {
    Request(u64, RegisterAccess),
    Reply(u64, Option<u64>),
    /// The write at this position of the primary's log.
    Append(usize, Write),
    /// The length of the backup's log.
    Stored(usize),
}

/// The id of an operation, and its value.
type Write = [u64; 2];

/// The writes of a server, in memory and on its disk.
struct Store {
    log: RecordLog,
    writes: Vec<Write>,
    syncs: bool,
}

impl Store {
    fn open(syncs: bool, host: &mut Host<Message>) -> Store {
        let (log, records) = RecordLog::open(host.disk(), "log").unwrap();
        host.note(format_args!("recovers {} writes", records.len()));
        let decode = |bytes: &Vec<u8>| [0, 1].map(|at| u64::from_le_bytes(bytes.as_chunks().0[at]));
        Store { log, writes: records.iter().map(decode).collect(), syncs }
    }

    fn append(&mut self, write: Write) {
        self.writes.push(write);
        self.log.append(write.map(u64::to_le_bytes).as_flattened()).unwrap();
        if self.syncs {
            self.log.sync().unwrap();
        }
    }
}

struct Primary {
    store: Store,
    backup: NodeId,
    /// Number of writes that the backup is known to have.
    stored: usize,
    /// The clients that wait for the backup, by the position of their write.
    waiting: BTreeMap<usize, NodeId>,
}

impl Primary {
    fn replicate(&self, host: &mut Host<Message>) {
        if let Some(write) = self.store.writes.get(self.stored) {
            host.send(self.backup, Message::Append(self.stored, *write));
        }
    }
}

impl Handler<Message> for Primary {
    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<Message>) {
        let writes = &self.store.writes;
        match message {
            Message::Request(id, RegisterAccess::Read) => {
                host.send(
                    from,
                    Message::Reply(id, Some(writes.last().map_or(0, |write| write[1]))),
                );
            }
            Message::Request(id, RegisterAccess::Write(value)) => {
                let known = writes.iter().position(|write| write[0] == id);
                host.sometimes("repeated-write", known.is_some());
                self.waiting.insert(known.unwrap_or(writes.len()), from);
                if known.is_none() {
                    self.store.append([id, value]);
                    self.replicate(host);
                }
            }
            Message::Stored(length) if length > self.stored => {
                self.stored = length;
                self.replicate(host);
            }
            _ => {}
        }
        for (at, client) in self.waiting.extract_if(..self.stored, |_, _| true) {
            host.send(client, Message::Reply(self.store.writes[at][0], None));
        }
    }

    fn on_timer(&mut self, _: u64, host: &mut Host<Message>) {
        self.replicate(host);
        host.set_timer(Span::millis(100), 0);
    }
}

/// The backup.
impl Handler<Message> for Store {
    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<Message>) {
        if let Message::Append(position, write) = message
            && position == self.writes.len()
        {
            self.append(write);
        }
        host.send(from, Message::Stored(self.writes.len()));
    }
}

fn describe(system: &mut System<Message>) {
    let syncs = !system.bug("no-sync");
    let backup = system.server("backup", |host| Store::open(true, host));
    let primary = system.server("primary", move |host| {
        host.set_timer(Span::ZERO, 0);
        Primary { store: Store::open(syncs, host), backup, stored: 0, waiting: BTreeMap::new() }
    });
    let clients = ModelClients {
        model: Register(0),
        servers: vec![primary],
        draw: Register::draw,
        request: Message::Request,
        reply: |message| match message {
            Message::Reply(id, value) => Some((id, value)),
            _ => None,
        },
    };
    clients.add_to(system);
    system.sometimes("repeated-write");
    system.eventually("logs-are-equal", |live| {
        let (own, copy) = (&live.all::<Primary>()[0].store.writes, &live.all::<Store>()[0].writes);
        (own == copy).then_some(()).ok_or(format!("{} and {} writes differ", own.len(), copy.len()))
    });
}

pub fn harness() -> Harness {
    Harness::new("replicas", describe)
}
