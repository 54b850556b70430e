//! Formatting and parsing of Raft and client messages in dialogues.
//!
//! ```text
//! COORDINATOR sends raft 2 KIND            of term 2; KIND is one of:
//!     would? 3 7 2, would 3, would-not 3   a vote in term 3? the log ends with entry 7 of term 2
//!     vote? 7 2 [transfer], vote, no-vote
//!     append 7 2 6 [blank]                 after entry 7 of term 2; 6 is committed
//!     matched 8, heartbeat 4 6, heard 4    4 is the round, 6 is committed
//!     stale
//! client sends ask 1.2 WHAT                operation 2 of the client's incarnation 1
//!     read 5, set 5 70, add 5 1            register 5
//!     transfer, members 0 1                leadership, who votes
//!     leave supervisor-2, spread 1         commands: the workers to use
//! COORDINATOR sends answer 1.2 [70], elsewhere 1.2 [COORDINATOR]
//! ```

use std::sync::Arc;

use stormglass_cluster::message::{ClientOperation, ClientRequest, Message};
use stormglass_cluster::model::checkpoint::CheckpointKind;
use stormglass_cluster::model::command::Command;
use stormglass_cluster::observation::RegisterOp;
use stormglass_cluster::raft;
use stormglass_cluster::raft::{
    AppendRequest, Entry, EntryBody, Index, MessageKind, RaftPoint, ReplicaId, Term,
};

use super::cluster::address;
use super::message_text::{LineTokens, node, number};

/// Formats an operation number as `incarnation.sequence`.
fn operation(number: u32) -> String {
    format!("{}.{}", number >> 24, number & 0xff_ffff)
}

fn parse_operation(word: &str) -> u32 {
    let (incarnation, count) = word.split_once('.').expect("incarnation.number");
    number(incarnation) << 24 | number(count)
}

/// Formats a Raft or client message. Returns `None` for other messages.
pub(crate) fn format_message(message: &Message) -> Option<String> {
    Some(match message {
        Message::Raft(message) => format!("raft t{} {}", message.term.0, kind(&message.kind)),
        Message::ClientRequest(ask) => format!("ask {} {:?}", operation(ask.number), ask.operation),
        Message::Answer { number, answer: Some(answer) } => {
            format!("answer {} {answer}", operation(*number))
        }
        Message::Answer { number, answer: None } => {
            format!("answer {} refused", operation(*number))
        }
        Message::NotLeader { number, leader } => {
            let leader = leader.map_or("who knows".to_string(), node);
            format!("elsewhere {} {leader}", operation(*number))
        }
        _ => return None,
    })
}

fn kind(kind: &MessageKind) -> String {
    match kind {
        MessageKind::PreVote { next_term: next, last, last_term } => {
            format!("would you vote in t{}? last {}/t{}", next.0, last.0, last_term.0)
        }
        MessageKind::PreVoteReply { next_term: next, granted } => {
            format!("{} vote in t{}", if *granted { "would" } else { "would not" }, next.0)
        }
        MessageKind::Vote { last, last_term, transfer } => {
            let why = if *transfer { ", the leader asked for it" } else { "" };
            format!("vote? last {}/t{}{why}", last.0, last_term.0)
        }
        MessageKind::VoteReply { granted } => (if *granted { "vote" } else { "no vote" }).into(),
        MessageKind::Append(AppendRequest { prev, prev_term, entries, commit }) => {
            let entries: Vec<String> = entries.iter().map(entry).collect();
            let entries = entries.join("; ");
            format!("after {}/t{} [{entries}], commit {}", prev.0, prev_term.0, commit.0)
        }
        MessageKind::AppendReply { matched } => format!("matched {}", matched.0),
        MessageKind::Heartbeat { round, commit } => {
            format!("heartbeat {round}, commit {}", commit.0)
        }
        MessageKind::HeartbeatReply { round } => format!("heard {round}"),
        MessageKind::TimeoutNow => "stand now".into(),
        other => format!("{other:?}"),
    }
}

fn entry(entry: &Entry) -> String {
    let body = match &entry.body {
        EntryBody::Blank => "blank".to_string(),
        EntryBody::Command(bytes) => format!("{} bytes", bytes.len()),
        EntryBody::Membership(membership) => {
            let list = |ids: &[ReplicaId]| {
                ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
            };
            let voters = list(&membership.voters);
            match list(&membership.outgoing) {
                outgoing if outgoing.is_empty() => format!("members {voters}"),
                outgoing => format!("members {voters}, outgoing {outgoing}"),
            }
        }
    };
    format!("{}/t{} {body}", entry.index.0, entry.term.0)
}

/// Formats a Raft protocol point.
pub(crate) fn point(point: &RaftPoint) -> String {
    match *point {
        RaftPoint::Recovered { term, last } => format!("recovered t{}, log to {}", term.0, last.0),
        RaftPoint::Campaigned { term } => format!("campaigns in t{}", term.0),
        RaftPoint::VoteGranted { term, to } => format!("votes for {to} in t{}", term.0),
        RaftPoint::Elected { term } => format!("is elected in t{}", term.0),
        RaftPoint::SteppedDown { term } => format!("leads t{} no more", term.0),
        RaftPoint::Appended { index, term, .. } => format!("appends {}/t{}", index.0, term.0),
        RaftPoint::Persisted { last } => format!("has its log durable to {}", last.0),
        RaftPoint::Committed { index, .. } => format!("commits {}", index.0),
        RaftPoint::Truncated { from } => format!("cuts its log at {}", from.0),
        RaftPoint::MembershipChanged { index, voters, joint } => {
            let kind = if joint { "joint membership" } else { "membership" };
            format!("is under the {kind} of {}: {voters} voters", index.0)
        }
        RaftPoint::TransferBegan { to } => format!("transfers leadership to {to}"),
        RaftPoint::Compacted { index } => format!("compacts its log to {}", index.0),
        other => format!("{other:?}"),
    }
}

/// Parses a Raft message.
pub(crate) fn parse_raft(words: &mut LineTokens<'_>) -> Message {
    let term = words.term();
    let kind = match words.word() {
        "would?" => MessageKind::PreVote {
            next_term: words.term(),
            last: words.index(),
            last_term: words.term(),
        },
        "would" => MessageKind::PreVoteReply { next_term: words.term(), granted: true },
        "would-not" => MessageKind::PreVoteReply { next_term: words.term(), granted: false },
        "vote?" => {
            let (last, last_term) = (words.index(), words.term());
            MessageKind::Vote { last, last_term, transfer: words.accept("transfer") }
        }
        "vote" => MessageKind::VoteReply { granted: true },
        "no-vote" => MessageKind::VoteReply { granted: false },
        "append" => {
            let (prev, prev_term, commit) = (words.index(), words.term(), words.index());
            let mut entries = Vec::new();
            while words.accept("blank") {
                let index = Index(prev.0 + 1 + entries.len() as u64);
                entries.push(Entry { index, term, body: EntryBody::Blank });
            }
            MessageKind::Append(AppendRequest { prev, prev_term, entries, commit })
        }
        "matched" => MessageKind::AppendReply { matched: words.index() },
        "heartbeat" => MessageKind::Heartbeat { round: words.index().0, commit: words.index() },
        "heard" => MessageKind::HeartbeatReply { round: words.index().0 },
        "stale" => MessageKind::Stale,
        other => panic!("no replica says `{other}`"),
    };
    Message::Raft(Arc::new(raft::RaftMessage { term, kind }))
}

/// Parses a client request.
pub(crate) fn parse_ask(words: &mut LineTokens<'_>) -> Message {
    let number = parse_operation(words.word());
    Message::ClientRequest(Arc::new(ClientRequest { number, operation: parse_asked(words) }))
}

/// Parses the operation of a client request.
pub(crate) fn parse_asked(words: &mut LineTokens<'_>) -> ClientOperation {
    match words.word() {
        "read" => ClientOperation::Call(words.index().0 as u16, RegisterOp::Read),
        "set" => ClientOperation::Call(words.index().0 as u16, RegisterOp::Set(words.index().0)),
        "add" => ClientOperation::Call(words.index().0 as u16, RegisterOp::Add(words.index().0)),
        "transfer" => ClientOperation::Transfer,
        "savepoint" => ClientOperation::Savepoint(CheckpointKind::Savepoint),
        "stop" => ClientOperation::Savepoint(CheckpointKind::StopWithSavepoint),
        "members" => {
            let voters = words.0.by_ref().map(|id| ReplicaId(number(id) as u16)).collect();
            ClientOperation::Membership { voters, learners: Vec::new() }
        }
        "leave" => ClientOperation::Command(Command::Leave { supervisor: address(words.word()) }),
        "spread" => {
            let workers = Some(words.index().0 as u16);
            ClientOperation::Command(Command::Rebalance { workers, executors: Vec::new() })
        }
        other => panic!("nobody asks `{other}`"),
    }
}

/// Parses a coordinator's reply to a client.
pub(crate) fn parse_answer(words: &mut LineTokens<'_>) -> Message {
    let operation = parse_operation(words.word());
    let answer = words.0.next().map(|value| number(value).into());
    Message::Answer { number: operation, answer }
}

/// Parses a coordinator's redirect of a client to the leader.
pub(crate) fn parse_elsewhere(words: &mut LineTokens<'_>) -> Message {
    let number = parse_operation(words.word());
    Message::NotLeader { number, leader: words.0.next().map(address) }
}

impl LineTokens<'_> {
    fn term(&mut self) -> Term {
        Term(number(self.word()))
    }
    fn index(&mut self) -> Index {
        Index(number(self.word()).into())
    }
}
