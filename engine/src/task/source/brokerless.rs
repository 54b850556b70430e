//! Sources that need no broker for their records: their spout makes them, or they lie in files.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::Lane;
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;

use super::Source;
use crate::checkpoint_store::path_of;
use crate::message::Message;
use crate::message::fetch::{FETCH_WAIT, Fetch, Records};
use crate::message::files::FileBlocks;
use crate::model::files::{FileId, FileRef, Flaw};
use crate::model::ids::Partition;
use crate::model::input_files::InputMedium;
use crate::task::links::Env;
use crate::task::restore::{Read, Reading};
use crate::task::timer_tokens;

/// How far a source has come without a broker.
#[derive(Clone, Debug, Default)]
pub(super) struct Alone {
    /// It has waited for the next record.
    waited: bool,
    /// The file of each partition whose contents are here.
    open: SortedMap<Partition, FileId>,
    /// The file that stores are asked for.
    reading: Option<Box<(Partition, Reading)>>,
}

impl Source {
    /// Takes records at once if some are due, else when the next ones are. Like a broker it says
    /// after a while that there is nothing.
    pub(super) fn read_alone(&mut self, fetch: &Fetch, env: &mut Env) {
        let medium = &env.cluster.medium;
        let &Fetch { task, generation, ref from, limit, lane } = fetch;
        let now = env.cx.elapsed();
        let due = |&(partition, from): &(Partition, u64)| {
            let end = medium.readable(partition, from, now).min(from + u64::from(limit));
            (from < end).then_some((partition, from, end))
        };
        let ranges: Vec<_> = from.iter().filter_map(due).collect();
        if ranges.is_empty() && !self.alone.waited {
            (self.alone.waited, self.resting) = (true, true);
            let after = medium.next(from, now).map_or(FETCH_WAIT, |next| next.min(FETCH_WAIT));
            env.cx.set_timer(lane, after, timer_tokens::poll(task, generation));
            return;
        }
        for &(partition, from, _) in &ranges {
            if !self.open(partition, from, medium, env) {
                return;
            }
        }
        (self.alone.waited, self.fetching) = (false, true);
        let log = medium.log().expect("without a broker somebody has the records").clone();
        let gone = Vec::new();
        let records = Records { task, generation, log, ranges, gone, lane };
        env.cx.post(lane, Message::Records(Arc::new(records)));
    }

    /// Whether the file that has a record is here. If not, it is asked for, or tried again later.
    fn open(
        &mut self,
        partition: Partition,
        from: u64,
        medium: &InputMedium,
        env: &mut Env,
    ) -> bool {
        let Some(files) = medium.files() else { return true };
        let (file, data) = files.file(partition, from);
        if self.alone.open.get(&partition) == Some(&file.id) {
            return true;
        }
        if let InputMedium::StoredFiles(_) = medium {
            self.fetching = true;
            let reading = Reading::begin(self.task, core::slice::from_ref(file), env);
            self.alone.reading = Some(Box::new((partition, reading)));
            return false;
        }
        let is_here = load(file, data, env.lane(self.task), env);
        if is_here {
            self.alone.open.insert(partition, file.id);
        } else {
            self.rest(env);
        }
        is_here
    }

    /// The name node says where the next records lie. A block that is not here is read first, and
    /// then the name node is asked again.
    pub(crate) fn located(&mut self, found: &FileBlocks, env: &mut Env) {
        let open = &self.alone.open;
        let closed = found.blocks.iter().find(|(of, file)| open.get(of) != Some(&file.id));
        if let Some((partition, file)) = closed {
            let reading = Reading::begin(self.task, core::slice::from_ref(file), env);
            self.alone.reading = Some(Box::new((*partition, reading)));
        } else {
            env.cx.post(found.records.lane, Message::Records(Arc::clone(&found.records)));
        }
    }

    /// What stores are asked for now.
    pub(crate) fn reading(&mut self) -> Option<&mut Reading> {
        self.alone.reading.as_mut().map(|reading| &mut reading.1)
    }

    /// A packet of a file came, or the answer that there is none. True if more can be read now.
    pub(crate) fn file_read(
        &mut self,
        id: FileId,
        packets: (u32, u32),
        data: Result<Payload, Flaw>,
        env: &mut Env,
    ) -> bool {
        let Some(reading) = &mut self.alone.reading else { return false };
        let (partition, reading) = &mut **reading;
        let is_whole = match reading.take(id, packets, data, env) {
            Read::More => return false,
            Read::Whole(_) => true,
            Read::Unreadable => false,
        };
        if is_whole {
            self.alone.open.insert(*partition, id);
        } else {
            self.rest(env);
        }
        (self.alone.reading, self.fetching) = (None, false);
        is_whole
    }
}

/// Reads a file from the machine's own disk. False if that fails, or gives something else.
fn load(file: &FileRef, data: &Payload, lane: Lane, env: &mut Env) -> bool {
    let mut found = alloc::vec![0; data.bytes().len()];
    let read = env.cx.blocking_disk(lane).read_at(&path_of(file.id), 0, &mut found);
    read.is_ok() && found == data.bytes()
}
