//! Raft dialogues: text files that list the inputs of a few replicas and their expected effects.
//!
//! A file in `raft/dialogues/` begins with a prose description. Each command follows on a line that
//! starts with `> `, and is followed by its effects, one per line:
//!
//! ```text
//! > voters r0 r1 r2             the initial voters
//! > lease 100                   the bound on clock drift, in ppm
//! > limit append 1              byte limit for append, inflight or chunk; before the start
//! > disk r1 t6 vote r2 log 1 4  initial disk: term, vote, and the terms of the entries
//! > start r0 r1 r2              starts replicas from their disks
//! > plant raft-self-ack         enables a planted bug; before the start
//! > timeout r0                  advances time to r0's deadline and ticks r0
//! > wait 50ms, tick r0          advances time; ticks r0
//! > beats r0 5                  five times: `timeout r0`, then `deliver`
//! > net                         lists the messages in flight
//! > deliver                     delivers messages until none is left
//! > deliver r0->r1 [2]          delivers the messages now on that link [the first two]
//! > drop [r0->r1 [2]]           drops them instead
//! > double r0->r1, turn r0->r1  duplicates the first; moves the last to the front
//! > cut r0 [r0->r1], heal       cuts all links of r0 [one link]; heals all links
//! > slow r0, persist r0 [2]     holds r0's writes; completes them [the first two]
//! > propose r0 x y, read r0 7, snapshot r0, transfer r0 r1, crash r0
//! > change r0 r0 r1 [learners r2]
//! > state                       prints a line for each replica
//! > quietly COMMAND             runs a command without listing its effects
//! ```
//!
//! Writes and their completion are listed only for slow disks. Other disks complete at once.

use std::fmt::Write as _;
use std::sync::Arc;

use stormglass_cluster::raft::bugs;
use stormglass_cluster::raft::{
    AppendRequest, Entry, EntryBody, MessageKind, Raft, RaftMessage, RaftOutput, RaftPoint,
    RaftRefusal, RaftWrite, ReplicaId, SnapshotChunk,
};
use stormglass_sim::time::{Instant, Span};

use super::lab::{Lab, LabEvent, disk};

/// Runs a dialogue and returns its text with the actual effects.
pub(crate) fn play(text: &str) -> String {
    let mut lab = Lab::new(&[]);
    let prose = text.find("\n> ").map_or(text.len(), |at| at + 1);
    let mut actual = text[..prose].to_string();
    let commands = text[prose..].lines().filter_map(|line| line.strip_prefix("> "));
    for (at, command) in commands.enumerate() {
        if at > 0 {
            actual.push('\n');
        }
        writeln!(actual, "> {command}").expect("strings take all");
        for line in run_command(&mut lab, command) {
            writeln!(actual, "{line}").expect("strings take all");
        }
    }
    actual
}

fn replica_number(word: &str) -> u16 {
    let digits = word.strip_prefix('r').unwrap_or_else(|| panic!("{word} is no replica"));
    digits.parse().unwrap_or_else(|_| panic!("{word} is no replica"))
}

fn replica_ids(words: &[&str]) -> Vec<ReplicaId> {
    words.iter().map(|word| ReplicaId(replica_number(word))).collect()
}

/// Returns the queue indices of the messages selected by `[r0->r1 [COUNT]]`.
fn select_messages(lab: &Lab, words: &[&str]) -> Vec<usize> {
    let Some((from, to)) = words.first().and_then(|way| way.split_once("->")) else {
        return (0..lab.net.len()).collect();
    };
    let link = (replica_number(from), replica_number(to));
    let limit = words.get(1).map_or(usize::MAX, |count| count.parse().expect("a number"));
    let indices = (0..lab.net.len()).filter(|at| (lab.net[*at].0, lab.net[*at].1) == link);
    indices.take(limit).collect()
}

fn run_command(lab: &mut Lab, command: &str) -> Vec<String> {
    let words: Vec<&str> = command.split(' ').collect();
    let (verb, rest) = (words[0], &words[1..]);
    let mut lines = Vec::new();
    match verb {
        "quietly" => {
            run_command(lab, &rest.join(" "));
            return Vec::new();
        }
        "net" => {
            let line = |(from, to, message): &(u16, u16, RaftMessage)| {
                format!("r{from}->r{to} {}", format_message(message))
            };
            lines.extend(lab.net.iter().map(line));
        }
        "state" => lines.extend(lab.replicas.keys().map(|id| state(lab, *id))),
        "deliver" if rest.is_empty() => lab.settle(),
        "deliver" | "drop" => {
            let indices = select_messages(lab, rest);
            for (removed, at) in indices.into_iter().enumerate() {
                if verb == "drop" {
                    lab.net.remove(at - removed);
                } else {
                    lab.deliver(at - removed);
                }
            }
        }
        "double" | "turn" => {
            let indices = select_messages(lab, rest);
            if verb == "double" {
                let again = lab.net[indices[0]].clone();
                lab.net.push(again);
            } else {
                let last = lab.net.remove(*indices.last().expect("something is on that way"));
                lab.net.insert(indices[0], last);
            }
        }
        "voters" | "lease" | "limit" | "disk" | "plant" => prepare(lab, verb, rest),
        "cut" | "heal" => change_links(lab, verb, rest),
        "wait" => lab.now += millis(rest[0]),
        _ => lines.extend(replica_command(lab, verb, rest)),
    }
    let trace = std::mem::take(&mut lab.trace);
    lines.extend(trace.iter().filter_map(|told| format_event(lab, told)));
    lines
}

fn millis(word: &str) -> Span {
    let digits = word.strip_suffix("ms").expect("so many ms");
    Span::millis(digits.parse().expect("a number"))
}

fn prepare(lab: &mut Lab, verb: &str, rest: &[&str]) {
    match verb {
        "voters" => lab.bootstrap.voters = replica_ids(rest),
        "lease" => {
            lab.settings.drift_bound.0 = rest[0].parse().expect("millionths");
            lab.settings.lease = true;
        }
        "limit" => {
            let bytes = rest[1].parse().expect("bytes");
            match rest[0] {
                "append" => lab.settings.append.0 = bytes,
                "inflight" => lab.settings.inflight.0 = bytes,
                "chunk" => lab.settings.chunk.0 = bytes,
                other => panic!("{other} has no limit"),
            }
        }
        "plant" => {
            let bug = bugs::ALL.iter().find(|bug| bug.name() == rest[0]);
            lab.plant(*bug.expect("a planted bug"));
        }
        _ => {
            let log = rest.iter().position(|word| *word == "log").expect("a log");
            let terms: Vec<u32> =
                rest[log + 1..].iter().map(|term| term.parse().expect("a term")).collect();
            let term = rest[1].strip_prefix('t').and_then(|term| term.parse().ok());
            let mut durable = disk(term.expect("a term"), &terms);
            durable.vote = (rest[2] == "vote").then(|| ReplicaId(replica_number(rest[3])));
            lab.format(replica_number(rest[0]), &durable);
        }
    }
}

fn change_links(lab: &mut Lab, verb: &str, rest: &[&str]) {
    match rest.first().map(|word| word.split_once("->")) {
        _ if verb == "heal" => lab.cut.clear(),
        Some(Some((from, to))) => lab.cut.push((replica_number(from), replica_number(to))),
        _ => {
            let first = replica_number(rest[0]);
            let others: Vec<u16> = lab.replicas.keys().copied().filter(|id| *id != first).collect();
            lab.cut.extend(others.iter().flat_map(|other| [(first, *other), (*other, first)]));
        }
    }
}

/// Runs a command on one replica. Returns the text of its refusal, if any.
fn replica_command(lab: &mut Lab, verb: &str, rest: &[&str]) -> Option<String> {
    if verb == "start" {
        rest.iter().for_each(|id| lab.start(replica_number(id)));
        return None;
    }
    let (id, rest) = (replica_number(rest[0]), &rest[1..]);
    let refused = match verb {
        "timeout" => {
            lab.time_out(id);
            None
        }
        "beats" => {
            for _ in 0..rest[0].parse().expect("a number") {
                lab.time_out(id);
                lab.settle();
            }
            None
        }
        "tick" => {
            lab.call(id, Raft::tick);
            None
        }
        "slow" => {
            lab.replicas.get_mut(&id).expect("it has a seat").slow = true;
            None
        }
        "persist" => {
            let count = rest.first().map_or(usize::MAX, |count| count.parse().expect("a number"));
            lab.persist(id, count);
            None
        }
        "crash" => {
            lab.crash(id);
            None
        }
        "snapshot" => {
            lab.compact(id);
            None
        }
        "propose" => {
            let commands: Vec<Arc<[u8]>> =
                rest.iter().map(|word| Arc::from(word.as_bytes())).collect();
            lab.call(id, |raft, now, out| raft.propose(commands, now, out))?.err()
        }
        "read" => {
            let request = rest[0].parse().expect("a number");
            lab.call(id, |raft, now, out| raft.read(request, now, out))?.err()
        }
        "transfer" => {
            let to = ReplicaId(replica_number(rest[0]));
            lab.call(id, |raft, now, out| raft.transfer(to, now, out))?.err()
        }
        "change" => {
            let mut halves = rest.split(|word| *word == "learners").map(replica_ids);
            let voters = halves.next().unwrap_or_default();
            let learners = halves.next().unwrap_or_default();
            let change = |raft: &mut Raft, now: Instant, out: &mut Vec<RaftOutput>| {
                raft.change_membership(voters, learners, now, out)
            };
            lab.call(id, change)?.err()
        }
        _ => panic!("{verb} is no command"),
    };
    refused.map(|refusal| format!("r{id} refuses: {}", format_refusal(refusal)))
}

fn format_refusal(refusal: RaftRefusal) -> String {
    match refusal {
        RaftRefusal::NotLeader(Some(leader)) => format!("{leader} leads"),
        RaftRefusal::NotLeader(None) => "nobody leads".into(),
        RaftRefusal::Transferring => "leadership is being transferred".into(),
        RaftRefusal::ChangePending => "the membership is not settled".into(),
        RaftRefusal::BadMembership => "no such membership".into(),
    }
}

fn state(lab: &Lab, id: u16) -> String {
    if !lab.is_running(id) {
        return format!("r{id} is down");
    }
    let raft = lab.raft(id);
    let durable = raft.state_to_persist();
    let role = format!("{:?}", raft.role()).to_lowercase();
    let log: Vec<String> = durable.entries.iter().map(|e| e.term.0.to_string()).collect();
    let snapshot = durable.snapshot.map_or(String::new(), |s| format!("[..{}] ", s.index.0));
    let machine = String::from_utf8_lossy(&lab.replicas[&id].state_machine);
    format!(
        "r{id} {role} t{}, log {snapshot}{}, commit {}, applied \"{}\"",
        raft.term().0,
        log.join(" "),
        raft.commit().0,
        machine.trim_end()
    )
}

/// Formats a trace event. Returns `None` for events that dialogues omit.
fn format_event(lab: &Lab, event: &LabEvent) -> Option<String> {
    let (id, output) = match event {
        LabEvent::Received(from, to, message) => {
            return Some(format!("r{from}->r{to} {}", format_message(message)));
        }
        LabEvent::Output(id, output) => (*id, output),
    };
    let slow = lab.replicas[&id].slow;
    let words = match output {
        RaftOutput::Send(..) | RaftOutput::Probe(_) => return None,
        RaftOutput::Persist(..) | RaftOutput::Point(RaftPoint::Persisted { .. }) if !slow => {
            return None;
        }
        RaftOutput::Persist(number, write) => format!("w{} {}", number.0, format_write(write)),
        RaftOutput::Point(point) => format_point(*point),
        RaftOutput::Apply(entry) => format!("applies {}", format_entry(entry)),
        RaftOutput::Restore(snapshot) => format!("restores the snapshot at {}", snapshot.index.0),
        RaftOutput::ReadReady { request, index } => format!("read {request} ready at {}", index.0),
        RaftOutput::ReadLost { request } => format!("read {request} lost"),
        RaftOutput::BugReached(bug) => format!("REACHED {}", bug.name()),
    };
    Some(format!("  r{id} {words}"))
}

fn format_write(write: &RaftWrite) -> String {
    match write {
        RaftWrite::HardState { term, vote: Some(vote) } => {
            format!("writes t{}, vote {vote}", term.0)
        }
        RaftWrite::HardState { term, vote: None } => format!("writes t{}, no vote", term.0),
        RaftWrite::Entries(entries) => format!("writes {}", format_entries(entries)),
        RaftWrite::Snapshot(snapshot) => format!("writes the snapshot at {}", snapshot.index.0),
    }
}

fn format_point(point: RaftPoint) -> String {
    match point {
        RaftPoint::Recovered { term, last } => format!("recovered t{}, log to {}", term.0, last.0),
        RaftPoint::Campaigned { term } => format!("campaigns in t{}", term.0),
        RaftPoint::VoteGranted { term, to } => format!("votes for {to} in t{}", term.0),
        RaftPoint::Elected { term } => format!("LEADS t{}", term.0),
        RaftPoint::SteppedDown { term } => format!("leads t{} no more", term.0),
        RaftPoint::Appended { index, term, .. } => format!("appends {}/t{}", index.0, term.0),
        RaftPoint::Truncated { from } => format!("cuts its log at {}", from.0),
        RaftPoint::Persisted { last } => format!("has its log durable to {}", last.0),
        RaftPoint::Committed { index, .. } => format!("commits {}", index.0),
        RaftPoint::MembershipChanged { index, voters, joint } => {
            let kind = if joint { "joint membership" } else { "membership" };
            format!("is under the {kind} of {}: {voters} voters", index.0)
        }
        RaftPoint::Compacted { index } => format!("compacts its log to {}", index.0),
        RaftPoint::SnapshotSent { to, index } => format!("sends {to} the snapshot at {}", index.0),
        RaftPoint::SnapshotInstalled { index, term } => {
            format!("installs the snapshot at {}/t{}", index.0, term.0)
        }
        RaftPoint::TransferBegan { to } => format!("transfers leadership to {to}"),
    }
}

fn format_entry(entry: &Entry) -> String {
    let body = match &entry.body {
        EntryBody::Blank => "blank".into(),
        EntryBody::Command(bytes) => format!("\"{}\"", String::from_utf8_lossy(bytes).trim_end()),
        EntryBody::Membership(membership) => {
            let list = |ids: &[ReplicaId]| {
                ids.iter().map(|id| format!(" {id}")).collect::<Vec<_>>().concat()
            };
            let mut words = format!("members{}", list(&membership.voters));
            if membership.is_joint() {
                words += &format!(", outgoing{}", list(&membership.outgoing));
            }
            if !membership.learners.is_empty() {
                words += &format!(", learners{}", list(&membership.learners));
            }
            words
        }
    };
    format!("{}/t{} {body}", entry.index.0, entry.term.0)
}

fn format_entries(entries: &[Entry]) -> String {
    let all: Vec<String> = entries.iter().map(format_entry).collect();
    format!("[{}]", all.join("; "))
}

fn format_message(RaftMessage { term, kind }: &RaftMessage) -> String {
    let words = match kind {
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
            let entries = format_entries(entries);
            format!("after {}/t{} {entries}, commit {}", prev.0, prev_term.0, commit.0)
        }
        MessageKind::AppendReply { matched } => format!("matched {}", matched.0),
        MessageKind::AppendReject { prev, hint, hint_term } => {
            format!("no {} here, perhaps {}/t{}", prev.0, hint.0, hint_term.0)
        }
        MessageKind::Heartbeat { round, commit } => {
            format!("heartbeat {round}, commit {}", commit.0)
        }
        MessageKind::HeartbeatReply { round } => format!("heard {round}"),
        MessageKind::Chunk(SnapshotChunk { index, offset, total, data, .. }) => {
            let end = offset + data.len() as u64;
            format!("snapshot at {}: bytes {offset}..{end} of {total}", index.0)
        }
        MessageKind::ChunkReply { index, received: arrived } => {
            format!("snapshot at {}: {arrived} bytes here", index.0)
        }
        MessageKind::TimeoutNow => "stand now".into(),
        MessageKind::Stale => "your term is over".into(),
        MessageKind::EntriesLost { last } => format!("lost the entries after {}", last.0),
    };
    format!("t{} {words}", term.0)
}
