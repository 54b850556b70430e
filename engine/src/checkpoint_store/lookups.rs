//! Rows that tasks ask for by key, where keyed state is remote.
//!
//! A file is read and verified when it is asked for first. Its rows are in memory from then on,
//! until the file is removed.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::ConnId;
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;

use super::{MAIN, Reading, Store};
use crate::message::Message;
use crate::message::lookup::{Found, Looked, Lookup};
use crate::model::files::{FileId, Flaw};
use crate::protocol::Cx;
use crate::state::rows::FileRows;

/// CPU time of an answer.
const LOOK: Span = Span::micros(5);

/// Files whose rows are asked for.
#[derive(Clone, Debug, Default)]
pub(super) struct Lookups {
    files: SortedMap<FileId, Arc<FileRows>>,
    /// Questions that wait for a file that is being read.
    waiting: SortedMap<FileId, Vec<(ConnId, Arc<Lookup>)>>,
}

impl Lookups {
    /// Forgets the rows of files that are removed.
    pub(super) fn forget(&mut self, removed: impl Fn(&FileId) -> bool) {
        self.files.retain(|id, _| !removed(id));
    }
}

impl Store {
    /// A task asks for the row of a key.
    pub(super) fn look_up(&mut self, conn: ConnId, lookup: Arc<Lookup>, cx: &mut Cx) {
        for &(id, print) in &lookup.files {
            let Some(rows) = self.lookups.files.get(&id) else {
                let waiting = self.lookups.waiting.entry(id).or_default();
                waiting.push((conn, lookup.clone()));
                if waiting.len() == 1 {
                    self.read(Reading::Rows(id, print), None, cx);
                }
                return;
            };
            if let Some(row) = rows.find(&lookup.name) {
                let found = row.map_or(Found::Gone, |row| Found::Row(row.clone()));
                return self.found(conn, &lookup, found, cx);
            }
        }
        self.found(conn, &lookup, Found::Nothing, cx);
    }

    /// A file was read for its rows, and is sound or not.
    pub(super) fn rows_read(&mut self, id: FileId, data: Result<Payload, Flaw>, cx: &mut Cx) {
        let waiting = self.lookups.waiting.remove(&id).unwrap_or_default();
        match data.and_then(|data| FileRows::of(&data).ok_or(Flaw::Rotten)) {
            Ok(rows) => {
                self.lookups.files.insert(id, Arc::new(rows));
                waiting.into_iter().for_each(|(conn, lookup)| self.look_up(conn, lookup, cx));
            }
            Err(flaw) => {
                let flawed = |(conn, lookup): (ConnId, Arc<Lookup>)| {
                    self.found(conn, &lookup, Found::Flawed(id, flaw), cx);
                };
                waiting.into_iter().for_each(flawed);
            }
        }
    }

    fn found(&mut self, conn: ConnId, lookup: &Lookup, found: Found, cx: &mut Cx) {
        cx.spend(MAIN, LOOK);
        let Lookup { task, generation, name, files } = lookup;
        let (task, generation, name, first) = (*task, *generation, name.clone(), files[0].0);
        let looked = Looked { task, generation, name, first, found };
        self.replies.write(conn, Message::Looked(looked.into()), cx);
    }
}
