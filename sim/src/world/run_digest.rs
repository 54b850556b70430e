//! Hashing of events into the digest of a run.

use crate::hash::Mixer;
use crate::node::{CloseReason, ConnId, DiskError, DiskReply, Event, Exit, Message, NodeId};

fn hash_conn(conn: ConnId, peer: NodeId, mixer: &mut Mixer) {
    mixer.fast_pair(conn.0, peer.word());
}

/// Returns the tag of an event's kind. Part of every digest: never renumber.
#[inline]
pub(crate) fn kind<M>(event: &Event<M>) -> u64 {
    match event {
        Event::Start => 1,
        Event::Datagram { .. } => 2,
        Event::Opened { .. } => 3,
        Event::Accepted { .. } => 4,
        Event::Received { .. } => 5,
        Event::Writable { .. } => 6,
        Event::Closed { .. } => 7,
        Event::Posted { .. } => 8,
        Event::Timer { .. } => 9,
        Event::Disk { .. } => 10,
        Event::Exited { .. } => 11,
    }
}

#[inline(always)]
pub(crate) fn hash_event<M: Message>(event: &Event<M>, mixer: &mut Mixer) {
    match event {
        Event::Start => {}
        Event::Datagram { from, message } => {
            mixer.word(from.word());
            message.digest(mixer);
        }
        Event::Opened { conn, peer } | Event::Accepted { conn, peer } => {
            hash_conn(*conn, *peer, mixer);
        }
        Event::Received { conn, peer, message } => {
            hash_conn(*conn, *peer, mixer);
            message.digest(mixer);
        }
        Event::Writable { conn } => mixer.word(conn.0),
        Event::Closed { conn, peer, reason } => {
            hash_conn(*conn, *peer, mixer);
            mixer.word(match reason {
                CloseReason::Refused => 1,
                CloseReason::Closed => 2,
                CloseReason::Reset => 3,
                CloseReason::TimedOut => 4,
            });
        }
        Event::Posted { message } => message.digest(mixer),
        Event::Timer { timer, token } => mixer.fast_pair(timer.0, *token),
        Event::Disk { ticket, result } => {
            mixer.word(ticket.0);
            hash_disk_result(result, mixer);
        }
        Event::Exited { node, exit } => mixer.pair(
            node.word(),
            match exit {
                Exit::Finished => 1,
                Exit::Crashed => 2,
                Exit::Killed => 3,
                Exit::OutOfMemory => 4,
            },
        ),
    }
}

#[inline(never)]
fn hash_disk_result(result: &Result<DiskReply, DiskError>, mixer: &mut Mixer) {
    match result {
        Ok(DiskReply::Done) => mixer.word(1),
        Ok(DiskReply::Data(data)) => {
            mixer.word(2);
            mixer.pair(data.size(), data.fingerprint());
        }
        Ok(DiskReply::Names(names)) => {
            mixer.pair(3, names.len() as u64);
            names.iter().for_each(|n| mixer.bytes(n.as_bytes()));
        }
        Err(DiskError::NotFound) => mixer.word(4),
        Err(DiskError::Io) => mixer.word(5),
        Err(DiskError::Full) => mixer.word(6),
        Err(DiskError::PastEnd) => mixer.word(7),
    }
}
