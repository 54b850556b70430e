//! End-to-end test on a lock service with leases and fencing tokens, whose lock holders increment a
//! counter in a store. The default faults must find three common bugs.

use std::collections::BTreeSet;

use stormglass_harness::prelude::*;

const LEASE_NANOS: u64 = 500_000_000;

#[derive(Clone, Debug)]
enum Message {
    Acquire(u64),
    Grant { request: u64, token: u64 },
    Read { token: u64 },
    Value { token: u64, value: u64 },
    Write { token: u64, value: u64 },
    Done { token: u64 },
}

#[derive(Debug)]
struct Got(u64);

#[derive(Debug)]
struct Uses(u64);

#[derive(Debug)]
struct Incremented(u64);

fn word(bytes: &[u8], index: usize) -> u64 {
    u64::from_le_bytes(bytes.as_chunks().0[index])
}

fn clock(wall: bool, host: &mut Host<Message>) -> u64 {
    if wall { host.wall_clock().0 } else { host.now().0 }
}

struct Lock {
    log: RecordLog,
    token: u64,
    until: u64,
    wall: bool,
    early: bool,
}

impl Handler<Message> for Lock {
    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<Message>) {
        let Message::Acquire(request) = message else { return };
        let now = clock(self.wall, host);
        if now < self.until {
            return;
        }
        self.token += 1;
        self.until = now + LEASE_NANOS;
        self.log.append(&self.token.to_le_bytes()).unwrap();
        let grant = Message::Grant { request, token: self.token };
        if self.early {
            host.send(from, grant);
            self.log.sync().unwrap()
        } else {
            self.log.sync().unwrap();
            host.send(from, grant)
        }
    }
}

struct Store {
    log: RecordLog,
    fence: u64,
    value: u64,
    fences: bool,
}

impl Handler<Message> for Store {
    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<Message>) {
        let (Message::Read { token } | Message::Write { token, .. }) = message else { return };
        host.sometimes("stale-token", token < self.fence);
        if self.fences && token < self.fence {
            return;
        }
        self.fence = self.fence.max(token);
        let reply = if let Message::Write { value, .. } = message {
            self.value = value;
            Message::Done { token }
        } else {
            Message::Value { token, value: self.value }
        };
        self.log.append([self.fence, self.value].map(u64::to_le_bytes).as_flattened()).unwrap();
        self.log.sync().unwrap();
        host.send(from, reply);
    }
}

struct Client {
    lock: NodeId,
    store: NodeId,
    request: u64,
    asked: u64,
    token: Option<u64>,
    wrote: Option<u64>,
}

impl Handler<Message> for Client {
    fn on_timer(&mut self, _: u64, host: &mut Host<Message>) {
        let now = clock(false, host);
        if let Some(token) = self.token
            && now < self.asked + LEASE_NANOS
        {
            host.observe(Uses(token));
        } else if host.has_load() {
            self.token = None;
            self.wrote = None;
            self.request += 1;
            self.asked = now;
            host.send(self.lock, Message::Acquire(self.request));
        } else {
            return;
        }
        let pause = 50 + host.below(100);
        host.set_timer(Span::millis(pause), 0);
    }
    fn on_message(&mut self, _: NodeId, message: Message, host: &mut Host<Message>) {
        let valid = clock(false, host) < self.asked + LEASE_NANOS;
        match message {
            Message::Grant { request, token }
                if request == self.request && self.token.is_none() && valid =>
            {
                self.token = Some(token);
                host.observe(Got(token));
                host.observe(Uses(token));
                host.send(self.store, Message::Read { token })
            }
            Message::Value { token, value }
                if self.token == Some(token) && self.wrote.is_none() && valid =>
            {
                self.wrote = Some(value + 1);
                host.send(self.store, Message::Write { token, value: value + 1 })
            }
            Message::Done { token } if self.token == Some(token) => {
                if let Some(value @ 1..) = self.wrote {
                    self.wrote = Some(0);
                    host.observe(Incremented(value));
                    host.complete(value)
                }
            }
            _ => {}
        }
    }
}

fn describe(system: &mut System<Message>) {
    let (fences, wall, early) =
        (!system.bug("no-fence"), system.bug("wall-clock"), system.bug("early-answer"));
    let lock = system.server("lock", move |host| {
        let (log, records) = RecordLog::open(host.disk(), "grants").unwrap();
        Lock {
            log,
            token: records.last().map_or(0, |bytes| word(bytes, 0)),
            until: clock(wall, host) + LEASE_NANOS,
            wall,
            early,
        }
    });
    let store = system.server("store", move |host| {
        let (log, records) = RecordLog::open(host.disk(), "data").unwrap();
        let [fence, value] =
            [0, 1].map(|index| records.last().map_or(0, |bytes| word(bytes, index)));
        Store { log, fence, value, fences }
    });
    system.clients("client", 3, move |host| {
        host.set_timer(Span::ZERO, 0);
        Client { lock, store, request: 0, asked: 0, token: None, wrote: None }
    });
    system.sometimes("stale-token");
    let mut tokens = BTreeSet::new();
    let mut values = tokens.clone();
    let mut top = 0;
    system.monitor("unique-token", move |seen: &Got, _| {
        if tokens.insert(seen.0) { Ok(()) } else { Err(format!("token {} granted twice", seen.0)) }
    });
    system.monitor("no-lost-update", move |seen: &Incremented, _| {
        if values.insert(seen.0) { Ok(()) } else { Err(format!("two increments to {}", seen.0)) }
    });
    system.monitor("one-holder", move |seen: &Uses, _| {
        top = seen.0.max(top);
        if seen.0 == top { Ok(()) } else { Err(format!("lease {} used after {top}", seen.0)) }
    });
}

fn harness() -> Harness {
    Harness::new("locks", describe)
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_right_service_passes() {
    harness().assert_passes(0..500);
}

#[test]
fn each_bug_is_found_shrunk_and_explained() {
    for (bug, check) in [
        ("no-fence", "no-lost-update"),
        ("wall-clock", "one-holder"),
        ("early-answer", "unique-token"),
    ] {
        let failed = harness().bug(bug).assert_violates(check, 0..200);
        assert_eq!(failed.effects.len(), 1);
        insta::assert_snapshot!(
            bug,
            harness()
                .explain(&failed)
                .split_once("\nRequired faults\n  Fault 1 is required")
                .unwrap()
                .0
        );
    }
}
