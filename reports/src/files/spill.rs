//! Spills the records of a large input to an anonymous temporary file.
//!
//! A run reads this copy, so it does not matter if the user's file changes meanwhile.
//!
//! Records are stored in segments, which are runs of consecutive encoded records. A segment is
//! decoded as a whole, and the most recently loaded segments are cached.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::ops::Range;
use std::sync::{Arc, Mutex, Once, PoisonError};

use stormglass_api::component::Record;
use stormglass_api::log::SegmentStore;
use stormglass_sim::time::Instant;

use crate::stderr::note;

/// Size of the largest file whose records stay in memory.
pub(super) const MAX_RESIDENT_BYTES: u64 = 1_000_000;
/// Number of segments that stay loaded, besides those that a reader still holds.
const CACHED_SEGMENTS: usize = 16;
/// Number of segment loads between two evictions from the cache.
const LOADS_PER_SWEEP: u64 = 8;
/// Writes are multiples of this size, so that the page cache can use a few large blocks.
const WRITE_BYTES: usize = 128 << 10;

#[derive(Debug)]
struct SpillFile(Mutex<Segments>);

#[derive(Debug)]
struct Segments {
    file: File,
    /// Length of the file.
    written: u64,
    /// The bytes that follow those in the file. A segment can have some of both.
    unwritten: Vec<u8>,
    /// By segment: its bytes in the file.
    places: Vec<Range<u64>>,
    /// The cache of decoded segments with their numbers, most recently loaded first.
    loaded: VecDeque<(usize, Arc<Vec<Record>>)>,
    loads: u64,
    buffer: Vec<u8>,
}

/// Returns `None`, with a note, if no temporary file can be created.
pub(super) fn create() -> Option<Arc<dyn SegmentStore>> {
    let file = tempfile::tempfile().inspect_err(note_failure).ok()?;
    let segments = Segments {
        file,
        written: 0,
        unwritten: Vec::new(),
        places: Vec::new(),
        loaded: VecDeque::new(),
        loads: 0,
        buffer: Vec::new(),
    };
    Some(Arc::new(SpillFile(segments.into())))
}

fn note_failure(error: &io::Error) {
    static NOTED: Once = Once::new();
    NOTED.call_once(|| {
        let (folder, why) = (std::env::temp_dir(), super::describe_io_error(error));
        note!("note: cannot write to `{}`: {why}", folder.display());
        note!("note: the input stays in memory; TMPDIR names another folder");
    });
}

impl SegmentStore for SpillFile {
    fn put(&self, parts: &[&[u8]]) -> Option<usize> {
        let Segments { file, written, unwritten, places, .. } = &mut *self.0.lock().ok()?;
        if unwritten.len() >= WRITE_BYTES {
            let blocks = &unwritten[..unwritten.len() / WRITE_BYTES * WRITE_BYTES];
            let done = file.seek(SeekFrom::Start(*written)).and_then(|_| file.write_all(blocks));
            done.inspect_err(note_failure).ok()?;
            *written += blocks.len() as u64;
            unwritten.drain(..blocks.len());
        }
        let start = *written + unwritten.len() as u64;
        parts.iter().for_each(|part| unwritten.extend_from_slice(part));
        places.push(start..*written + unwritten.len() as u64);
        Some(places.len() - 1)
    }

    fn get(&self, segment: usize, arrivals: &[Instant]) -> Arc<Vec<Record>> {
        let Segments { file, written, unwritten, places, loaded, loads, buffer } =
            &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, records)) = loaded.iter().find(|(number, _)| *number == segment) {
            return Arc::clone(records);
        }
        // Evict only on some loads, because reading the reference counts causes cache misses.
        *loads += 1;
        if loads.is_multiple_of(LOADS_PER_SWEEP) {
            let mut age = 0;
            loaded.retain(|(_, records)| {
                age += 1;
                age <= CACHED_SEGMENTS || Arc::strong_count(records) > 1
            });
        }
        // Read the part of the segment that is in the file, then append the rest, which is
        // `unwritten[from..to]`.
        let Range { start, end } = places[segment];
        let [from, to] = [start, end].map(|offset| offset.saturating_sub(*written) as usize);
        buffer.resize((end - start) as usize - (to - from), 0);
        #[cfg(unix)]
        let read = std::os::unix::fs::FileExt::read_exact_at(file, buffer, start);
        #[cfg(not(unix))]
        let read =
            file.seek(SeekFrom::Start(start)).and_then(|_| io::Read::read_exact(file, buffer));
        buffer.extend_from_slice(&unwritten[from..to]);
        let records = read.ok().and_then(|()| Record::decode_all(buffer, arrivals));
        let records = records.expect("the temporary copy of the input is readable");
        loaded.push_front((segment, records.into()));
        Arc::clone(&loaded[0].1)
    }
}

#[cfg(test)]
mod tests {
    use stormglass_api::log::PartitionWriter;

    use super::*;

    #[test]
    fn records_come_back_with_all_their_parts() {
        let record = |n: u64| match n % 4 {
            0 => Record::new(Instant(n), "ä".repeat(n as usize % 40)),
            1 => Record::from_value(Instant(n), None).with_key(&n.to_le_bytes()),
            2 => Record::from_value(Instant(n), Some(&[0xff])).with_timestamp(-1),
            _ => Record::new(Instant(n), "a").with_header("h", b"v"),
        };
        let mut writer = PartitionWriter::new(Some(create().unwrap()));
        (0..10_000).for_each(|n| writer.push(&record(n), Instant(n)));
        let log = writer.finish();
        assert!(log.records().eq((0..10_000).map(record)));
        assert_eq!(log.record(7), Some(record(7)));
    }
}
