//! Row lookups by key, for remote keyed state.
//!
//! A file is read and verified on its first lookup. Its rows then stay in memory until the file is
//! removed.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::ConnId;
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;

use super::{MAIN, ReadPurpose, Store};
use crate::message::Message;
use crate::message::lookup::{Lookup, LookupOutcome, LookupResponse};
use crate::model::files::{FileId, FileReadError};
use crate::protocol::Cx;
use crate::state::rows::FileRows;

/// CPU time to serve a lookup.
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
}

impl Store {
    /// Looks up a key in the request's files in order, loading them as needed.
    pub(super) fn look_up(&mut self, conn: ConnId, lookup: Arc<Lookup>, cx: &mut Cx) {
        for &(id, checksum) in &lookup.files {
            let Some(rows) = self.lookups.files.get(&id) else {
                let waiting = self.lookups.waiting.entry(id).or_default();
                waiting.push((conn, lookup.clone()));
                if waiting.len() == 1 {
                    self.read(ReadPurpose::Rows(id, checksum), None, cx);
                }
                return;
            };
            if let Some(row) = rows.find(&lookup.key) {
                let found =
                    row.map_or(LookupOutcome::Deleted, |row| LookupOutcome::Row(row.clone()));
                return self.reply_lookup(conn, &lookup, found, cx);
            }
        }
        self.reply_lookup(conn, &lookup, LookupOutcome::NotFound, cx);
    }

    /// Resumes or fails the lookups that waited for a file to be read.
    pub(super) fn on_rows_read(
        &mut self,
        id: FileId,
        data: Result<Payload, FileReadError>,
        cx: &mut Cx,
    ) {
        let waiting = self.lookups.waiting.remove(&id).unwrap_or_default();
        match data.and_then(|data| FileRows::parse(&data).ok_or(FileReadError::Rotten)) {
            Ok(rows) => {
                self.lookups.files.insert(id, Arc::new(rows));
                waiting.into_iter().for_each(|(conn, lookup)| self.look_up(conn, lookup, cx));
            }
            Err(flaw) => {
                let reply_error = |(conn, lookup): (ConnId, Arc<Lookup>)| {
                    self.reply_lookup(conn, &lookup, LookupOutcome::Unreadable(id, flaw), cx);
                };
                waiting.into_iter().for_each(reply_error);
            }
        }
    }

    fn reply_lookup(&mut self, conn: ConnId, lookup: &Lookup, found: LookupOutcome, cx: &mut Cx) {
        cx.spend(MAIN, LOOKUP_CPU);
        let Lookup { task, generation, key: name, files } = lookup;
        let (task, generation, name, first) = (*task, *generation, name.clone(), files[0].0);
        let reply =
            LookupResponse { task, generation, key: name, first_file: first, result: found };
        self.replies.write(conn, Message::LookupReply(reply.into()), cx);
    }
}
