//! Tests of operator commands, on a register that migrates to another node on command. Commands
//! must reach the nodes even though the fault budget spares them.

use stormglass_harness::prelude::*;

#[derive(Clone, Debug, Default)]
struct Contents {
    epoch: u64,
    value: u64,
    applied_writes: Vec<u64>,
}

#[derive(Clone, Debug)]
enum Message {
    Request(u64, RegisterAccess),
    Reply(u64, Option<u64>),
    Transfer(Contents),
}

struct Node {
    contents: Contents,
    is_owner: bool,
    successor: Option<NodeId>,
}

impl Handler<Message> for Node {
    fn on_command(&mut self, _: &str, host: &mut Host<Message>) {
        if std::mem::take(&mut self.is_owner) {
            let all = host.group("node");
            self.successor = Some(all[(host.index() + 1) % all.len()]);
            self.contents.epoch += 1;
            host.role("member", false);
            host.set_timer(Span::ZERO, 0);
        }
    }

    fn on_timer(&mut self, _: u64, host: &mut Host<Message>) {
        if let Some(successor) = self.successor {
            host.send(successor, Message::Transfer(self.contents.clone()));
            host.set_timer(Span::millis(100), 0);
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<Message>) {
        match message {
            Message::Transfer(contents) if contents.epoch > self.contents.epoch => {
                *self = Node { contents, is_owner: true, successor: None };
                host.role("member", true);
            }
            // The bug: a former owner still answers reads.
            Message::Request(id, RegisterAccess::Read)
                if self.is_owner || self.successor.is_some() =>
            {
                host.send(from, Message::Reply(id, Some(self.contents.value)));
            }
            Message::Request(id, RegisterAccess::Write(value)) if self.is_owner => {
                if !self.contents.applied_writes.contains(&id) {
                    self.contents.applied_writes.push(id);
                    self.contents.value = value;
                }
                host.send(from, Message::Reply(id, None));
            }
            _ => {}
        }
    }
}

fn describe(system: &mut System<Message>) {
    let servers = system.servers("node", 3, |host| {
        let is_owner = host.index() == 0;
        host.role("member", is_owner);
        Node { contents: Contents::default(), is_owner, successor: None }
    });
    system.budget.spared = vec!["node"];
    system.role("member");
    system.command("member", "replace");
    let reply = |message| match message {
        Message::Reply(id, value) => Some((id, value)),
        _ => None,
    };
    let (model, draw, request) = (Register(0), Register::draw, Message::Request);
    ModelClients { model, servers, draw, request, reply }.add_to(system);
}

#[test]
fn a_command_to_a_spared_group_finds_a_stale_read() {
    let shrunk = Harness::new("members", describe).assert_violates("linearizable", 0..50);
    assert!(shrunk.case.plan().iter().any(|fault| fault.kind == FaultKind::Command));
}
