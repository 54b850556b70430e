//! Tests of the digests and sizes of Raft messages.

use alloc::vec;
use alloc::vec::Vec;

use stormglass_sim::hash::Mixer;

use super::super::{EntryBody, ReplicaId};
use super::*;

/// Returns one message of each kind, with every field derived from `n`.
fn kinds(n: u64) -> Vec<MessageKind> {
    let (index, term, flag) = (Index(n), Term(n as u32), n % 2 == 1);
    let membership = Arc::new(Membership::new(vec![ReplicaId(n as u16)], vec![]));
    let data: Arc<[u8]> = Arc::from(&[n as u8; 3][..]);
    let entries = vec![
        Entry { index, term, body: EntryBody::Blank },
        Entry { index, term, body: EntryBody::Command(data.clone()) },
        Entry { index, term, body: EntryBody::Membership(membership.clone()) },
    ];
    vec![
        MessageKind::PreVote { next_term: term, last: index, last_term: term },
        MessageKind::PreVoteReply { next_term: term, granted: flag },
        MessageKind::Vote { last: index, last_term: term, transfer: flag },
        MessageKind::VoteReply { granted: flag },
        MessageKind::Append(AppendRequest { prev: index, prev_term: term, entries, commit: index }),
        MessageKind::AppendReply { matched: index },
        MessageKind::AppendReject { prev: index, hint: index, hint_term: term },
        MessageKind::Heartbeat { round: n, commit: index },
        MessageKind::HeartbeatReply { round: n },
        MessageKind::Chunk(SnapshotChunk {
            index,
            last_term: term,
            membership,
            offset: n,
            total: n,
            data,
        }),
        MessageKind::ChunkReply { index, received: n },
        MessageKind::TimeoutNow,
        MessageKind::Stale,
        MessageKind::EntriesLost { last: index },
    ]
}

fn digest(term: u32, kind: MessageKind) -> u128 {
    let mut mixer = Mixer::new();
    RaftMessage { term: Term(term), kind }.digest(&mut mixer);
    mixer.finish()
}

#[test]
fn digests_tell_messages_apart() {
    let mut all: Vec<u128> = Vec::new();
    for (term, n) in [(1, 1), (1, 2), (2, 1)] {
        all.extend(kinds(n).into_iter().map(|kind| digest(term, kind)));
    }
    // The two kinds without fields have the same digests for both values of `n`.
    let count = all.len();
    all.sort_unstable();
    all.dedup();
    assert_eq!(all.len(), count - 2);
}

#[test]
fn every_entry_of_an_append_is_in_its_digest_and_on_the_wire() {
    let append = |entries: &[Entry]| {
        let (prev, prev_term) = (Index(0), Term(0));
        MessageKind::Append(AppendRequest {
            prev,
            prev_term,
            entries: entries.to_vec(),
            commit: Index(0),
        })
    };
    let MessageKind::Append(AppendRequest { entries, .. }) = kinds(1).swap_remove(4) else {
        panic!("it moved")
    };
    let size = |kind| RaftMessage { term: Term(1), kind }.wire_size();
    for count in 0..entries.len() {
        let (less, more) = (append(&entries[..count]), append(&entries[..=count]));
        assert_ne!(digest(1, less.clone()), digest(1, more.clone()));
        assert_eq!(size(more) - size(less), entries[count].size());
    }
}

#[test]
fn a_part_of_a_snapshot_weighs_its_bytes() {
    let chunk = |bytes: usize| {
        let (index, last_term) = (Index(1), Term(1));
        let (membership, data) = (Arc::new(Membership::default()), Arc::from(vec![0; bytes]));
        let kind = MessageKind::Chunk(SnapshotChunk {
            index,
            last_term,
            membership,
            offset: 0,
            total: 99,
            data,
        });
        RaftMessage { term: Term(1), kind }.wire_size()
    };
    assert_eq!(chunk(99) - chunk(0), 99);
}
