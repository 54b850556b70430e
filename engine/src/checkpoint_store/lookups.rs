//! Row lookups by key, for remote keyed state.
//!
//! A file is read and verified on its first lookup. Its rows then stay in memory until the file is
//! removed.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::state_backend::file_rows::FileRows;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::Message;
use stormglass_cluster::message::lookup::{Lookup, LookupOutcome, LookupResponse};
use stormglass_cluster::model::files::{FileId, FileReadError};
use stormglass_cluster::services::replies::Replies;
use stormglass_sim::node::{ConnId, Lane};
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;

/// The store's main thread.
const MAIN: Lane = Lane(0);
const LOOKUP_CPU: Span = Span::micros(5);

/// Cache of the files whose rows are looked up.
#[derive(Clone, Debug, Default)]
pub(super) struct Lookups {
    files: SortedMap<FileId, Arc<FileRows>>,
    /// Lookups that wait for a file to be read.
    waiting: SortedMap<FileId, Vec<(ConnId, Arc<Lookup>)>>,
}

impl Lookups {
    /// Evicts the rows of removed files.
    pub(super) fn forget(&mut self, removed: impl Fn(&FileId) -> bool) {
        self.files.retain(|id, _| !removed(id));
    }

    /// Looks up a key in the request's files in order, and replies. If a file is not cached, the
    /// lookup waits for it. Returns the id and checksum of that file if the store must read it.
    #[must_use]
    pub(super) fn look_up(
        &mut self,
        conn: ConnId,
        lookup: Arc<Lookup>,
        replies: &mut Replies,
        cx: &mut Cx,
    ) -> Option<(FileId, u64)> {
        let mut outcome = LookupOutcome::NotFound;
        for &(id, checksum) in &lookup.files {
            let Some(rows) = self.files.get(&id) else {
                let waiting = self.waiting.entry(id).or_default();
                waiting.push((conn, lookup.clone()));
                return (waiting.len() == 1).then_some((id, checksum));
            };
            if let Some(row) = rows.find(&lookup.key) {
                outcome = row.map_or(LookupOutcome::Deleted, |row| LookupOutcome::Row(row.clone()));
                break;
            }
        }
        reply(conn, &lookup, outcome, replies, cx);
        None
    }

    /// Caches a file and returns the lookups that waited for it, or fails them if it is unreadable.
    #[must_use]
    pub(super) fn on_file_read(
        &mut self,
        id: FileId,
        data: Result<Payload, FileReadError>,
        replies: &mut Replies,
        cx: &mut Cx,
    ) -> Vec<(ConnId, Arc<Lookup>)> {
        let mut waiting = self.waiting.remove(&id).unwrap_or_default();
        assert!(!waiting.is_empty(), "a file is read only for a waiting lookup");
        assert!(!self.files.contains_key(&id), "a cached file is not read again");
        match data.and_then(|data| FileRows::parse(&data).ok_or(FileReadError::Rotten)) {
            Ok(rows) => _ = self.files.insert(id, Arc::new(rows)),
            Err(error) => {
                for (conn, lookup) in waiting.drain(..) {
                    reply(conn, &lookup, LookupOutcome::Unreadable(id, error), replies, cx);
                }
            }
        }
        waiting
    }
}

fn reply(conn: ConnId, lookup: &Lookup, result: LookupOutcome, replies: &mut Replies, cx: &mut Cx) {
    cx.spend(MAIN, LOOKUP_CPU);
    let (task, generation, key) = (lookup.task, lookup.generation, lookup.key.clone());
    let reply = LookupResponse { task, generation, key, first_file: lookup.files[0].0, result };
    replies.write(conn, Message::LookupReply(reply.into()), cx);
}
