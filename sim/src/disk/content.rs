//! Contents of one file, both in the page cache and on the device.
//!
//! The contents on the device are called durable: a sync makes the cached contents durable, and a
//! power loss may destroy the rest. A payload's logical size, which counts for time and space, can
//! exceed the bytes that it really holds.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::Range;

use crate::disk::draws::FileDraws;
use crate::fault::PowerLoss;
use crate::node::DiskError;
use crate::payload::Payload;

/// Unit of atomic writes in bytes. A power loss tears contents at sector boundaries.
pub(crate) const SECTOR: usize = 512;
const PAGE: usize = 4096;

type Page = Arc<[u8; PAGE]>;

#[derive(Clone, Debug)]
pub(crate) enum Content {
    /// A file that is written whole or appended to: a list of payloads, shared with their writers.
    Log { chunks: Arc<Vec<Payload>>, durable: Durable },
    /// A file that is written at offsets.
    Paged(Paged),
}

/// Durable contents of a [`Content::Log`].
#[derive(Clone, Debug)]
pub(crate) enum Durable {
    /// This number of leading chunks.
    Prefix(usize),
    /// Earlier contents, which a write has replaced in the page cache.
    Replaced(Arc<Vec<Payload>>),
}

/// Contents as pages. The last page is padded with zeros.
#[derive(Clone, Debug, Default)]
pub(crate) struct Paged {
    pages: Vec<Page>,
    len: u64,
    durable: Vec<Page>,
    durable_len: u64,
    /// Indexes of the pages that may differ from their durable version.
    dirty: BTreeSet<usize>,
}

fn logical_size(chunks: &[Payload]) -> u64 {
    chunks.iter().map(Payload::size).sum()
}

fn byte_len(chunks: &[Payload]) -> usize {
    chunks.iter().map(|chunk| chunk.bytes().len()).sum()
}

impl Content {
    /// Creates a file that is empty both in the page cache and on the device.
    pub(crate) fn empty() -> Self {
        Content::Log { chunks: Arc::default(), durable: Durable::Prefix(0) }
    }

    /// Logical size in bytes.
    pub(crate) fn size(&self) -> u64 {
        match self {
            Content::Log { chunks, .. } => logical_size(chunks),
            Content::Paged(paged) => paged.len,
        }
    }

    /// Length in bytes; the logical size may exceed it.
    pub(crate) fn len(&self) -> u64 {
        match self {
            Content::Log { chunks, .. } => byte_len(chunks) as u64,
            Content::Paged(paged) => paged.len,
        }
    }

    pub(crate) fn read(&self) -> Payload {
        match self {
            Content::Log { chunks, .. } => Payload::concat(chunks),
            Content::Paged(paged) => Payload::new(flatten(&paged.pages, paged.len)),
        }
    }

    /// Returns the checksum of [`Content::read`].
    pub(crate) fn checksum(&self) -> u64 {
        match self {
            Content::Log { chunks, .. } if chunks.len() == 1 => chunks[0].checksum(),
            _ => self.read().checksum(),
        }
    }

    /// Returns the contents that would remain if all unsynced data were lost.
    pub(crate) fn durable(&self) -> Payload {
        match self {
            Content::Log { chunks, durable: Durable::Prefix(n) } => Payload::concat(&chunks[..*n]),
            Content::Log { durable: Durable::Replaced(old), .. } => Payload::concat(old),
            Content::Paged(paged) => Payload::new(flatten(&paged.durable, paged.durable_len)),
        }
    }

    /// Whether the file has no unsynced writes.
    pub(crate) fn is_clean(&self) -> bool {
        match self {
            Content::Log { chunks, durable } => match durable {
                Durable::Prefix(n) => *n == chunks.len(),
                Durable::Replaced(_) => false,
            },
            Content::Paged(paged) => paged.dirty.is_empty() && paged.len == paged.durable_len,
        }
    }

    /// Whether the cached bytes differ from the durable ones.
    pub(crate) fn differs_from_durable(&self) -> bool {
        !self.is_clean() && self.read().bytes() != self.durable().bytes()
    }

    /// Replaces the whole contents in the page cache.
    pub(crate) fn write(&mut self, data: Payload) {
        let old = match self {
            Content::Log { chunks, durable: Durable::Prefix(n) } => {
                let n = *n;
                let mut old = core::mem::take(chunks);
                if old.len() > n {
                    Arc::make_mut(&mut old).truncate(n);
                }
                old
            }
            Content::Log { durable: Durable::Replaced(old), .. } => old.clone(),
            Content::Paged(_) => Arc::new(vec![self.durable()]),
        };
        *self = Content::Log { chunks: Arc::new(vec![data]), durable: Durable::Replaced(old) };
    }

    /// Appends `data` and returns the increase in logical size.
    pub(crate) fn append(&mut self, data: Payload) -> u64 {
        match self {
            Content::Log { chunks, .. } => {
                let size = data.size();
                Arc::make_mut(chunks).push(data);
                size
            }
            Content::Paged(paged) => {
                paged.write_at(paged.len, data.bytes());
                data.bytes().len() as u64
            }
        }
    }

    /// Makes the cached contents durable.
    pub(crate) fn sync(&mut self) {
        match self {
            Content::Log { chunks, durable } => *durable = Durable::Prefix(chunks.len()),
            Content::Paged(paged) => paged.sync(),
        }
    }

    /// Fills `out` from `offset`.
    pub(crate) fn read_at(&self, offset: u64, out: &mut [u8]) -> Result<(), DiskError> {
        let end = offset.checked_add(out.len() as u64).ok_or(DiskError::PastEnd)?;
        if end > self.len() {
            return Err(DiskError::PastEnd);
        }
        match self {
            Content::Paged(paged) => paged.read_at(offset, out),
            Content::Log { chunks, .. } => {
                let (mut skip, mut filled) = (offset as usize, 0);
                for chunk in chunks.iter() {
                    let bytes = chunk.bytes();
                    let from = skip.min(bytes.len());
                    let n = (bytes.len() - from).min(out.len() - filled);
                    out[filled..filled + n].copy_from_slice(&bytes[from..from + n]);
                    skip -= from;
                    filled += n;
                }
            }
        }
        Ok(())
    }

    /// Returns `len` bytes from `offset`, or `None` if the file is too short.
    pub(crate) fn read_range(&self, offset: u64, len: u64) -> Option<Vec<u8>> {
        let mut bytes = vec![0; len as usize];
        self.read_at(offset, &mut bytes).ok().map(|()| bytes)
    }

    /// Writes at `offset`, converting the file to pages if necessary.
    pub(crate) fn write_at(&mut self, offset: u64, data: &[u8]) {
        self.paged().write_at(offset, data);
    }

    /// Flips bit number `bit`, modulo the file's length, in the page cache. Flips it on the device
    /// too if that holds the same byte, and returns whether it did. Returns `None` for an empty
    /// file.
    pub(crate) fn rot(&mut self, bit: u64) -> Option<bool> {
        let bit = bit.checked_rem(8 * self.len())?;
        let (at, mask) = (bit / 8, 1 << (bit % 8));
        let mut cached = [0];
        self.read_at(at, &mut cached).expect("it is inside");
        let rotten = [cached[0] ^ mask];
        Some(match self {
            Content::Log { chunks, durable: Durable::Prefix(n) } => {
                let durable = byte_len(&chunks[..*n]);
                splice(&mut Arc::make_mut(chunks)[..], at, &rotten);
                at < durable as u64
            }
            Content::Log { chunks, durable: Durable::Replaced(old) } => {
                splice(&mut Arc::make_mut(chunks)[..], at, &rotten);
                let durable = Payload::concat(old).bytes().get(at as usize) == Some(&cached[0]);
                durable && splice(&mut Arc::make_mut(old)[..], at, &rotten)
            }
            Content::Paged(paged) => {
                let (page, byte) = (at as usize / PAGE, at as usize % PAGE);
                Arc::make_mut(&mut paged.pages[page])[byte] = rotten[0];
                let durable = at < paged.durable_len && paged.durable[page][byte] == cached[0];
                if durable {
                    Arc::make_mut(&mut paged.durable[page])[byte] = rotten[0];
                }
                durable
            }
        })
    }

    /// Overwrites durable bytes at `offset` without extending the file. Clean parts of the page
    /// cache change too. Returns whether any byte changed.
    pub(crate) fn overwrite_durable(&mut self, offset: u64, data: &[u8]) -> bool {
        match self {
            Content::Log { chunks, durable: Durable::Prefix(n) } => {
                splice(&mut Arc::make_mut(chunks)[..*n], offset, data)
            }
            Content::Log { durable: Durable::Replaced(old), .. } => {
                splice(&mut Arc::make_mut(old)[..], offset, data)
            }
            Content::Paged(paged) => paged.overwrite_durable(offset, data),
        }
    }

    /// Reverts unsynced bytes in the page cache to the device's contents, or to zeros beyond their
    /// end. The length does not change.
    pub(crate) fn discard_dirty(&mut self) {
        match self {
            Content::Log { chunks, durable: Durable::Prefix(n) } => {
                let chunks = Arc::make_mut(chunks);
                let lost = chunks.split_off(*n);
                let zeros = vec![0; byte_len(&lost)];
                chunks.push(Payload::with_size(zeros, logical_size(&lost)));
            }
            Content::Log { chunks, durable: Durable::Replaced(old) } => {
                let mut bytes = Payload::concat(old).bytes().to_vec();
                bytes.resize(byte_len(chunks), 0);
                *chunks = Arc::new(vec![Payload::with_size(bytes, logical_size(chunks))]);
            }
            Content::Paged(paged) => {
                for &page in &paged.dirty {
                    if let Some(cached) = paged.pages.get_mut(page) {
                        let old = paged.durable.get(page).cloned();
                        *cached = old.unwrap_or_else(|| Arc::new([0; PAGE]));
                    }
                }
                let tail_len = paged.len as usize % PAGE;
                if let Some(last) = paged.pages.last_mut()
                    && tail_len > 0
                {
                    Arc::make_mut(last)[tail_len..].fill(0);
                }
            }
        }
    }

    /// Length of the durable contents in bytes.
    pub(crate) fn durable_len(&self) -> u64 {
        match self {
            Content::Log { chunks, durable: Durable::Prefix(n) } => byte_len(&chunks[..*n]) as u64,
            Content::Log { durable: Durable::Replaced(old), .. } => byte_len(old) as u64,
            Content::Paged(paged) => paged.durable_len,
        }
    }

    /// Truncates the file, or extends it with zeros.
    pub(crate) fn set_len(&mut self, len: u64) {
        self.paged().set_len(len);
    }

    /// Returns the contents as pages, converting a log first if necessary.
    fn paged(&mut self) -> &mut Paged {
        if let Content::Log { .. } = self {
            let (cached, durable) = (self.read(), self.durable());
            let mut paged = Paged::default();
            paged.write_at(0, durable.bytes());
            paged.sync();
            if !self.is_clean() {
                paged.set_len(0);
                paged.write_at(0, cached.bytes());
            }
            *self = Content::Paged(paged);
        }
        match self {
            Content::Paged(paged) => paged,
            Content::Log { .. } => unreachable!("it was just turned into pages"),
        }
    }

    /// Applies a power loss and returns the number of bytes lost.
    ///
    /// Each sector keeps either its new or its old contents (zeros if it had none). The length may
    /// also revert to the old one.
    pub(crate) fn lose_power(&mut self, mode: PowerLoss, draws: FileDraws) -> u64 {
        if self.is_clean() {
            return 0;
        }
        if mode == PowerLoss::Everything {
            self.sync();
            return 0;
        }
        let (new, old) = (self.read(), self.durable());
        let loss = SectorLoss::new(mode, draws, new.bytes(), old.bytes());
        // Start from the old contents, and copy in each changed sector that survives.
        let mut remaining = old.bytes().to_vec();
        remaining.resize(loss.len, 0);
        let (mut lost, mut all_survived) = (0, loss.len == new.bytes().len());
        for sector in &loss.changed {
            let (start, end) = (sector.start, sector.end.min(loss.len));
            let bytes = &new.bytes()[sector.clone()];
            if end > start && loss.survives(start) {
                remaining[start..end].copy_from_slice(&bytes[..end - start]);
                let rest = loss.len.min(start + SECTOR);
                remaining[end..rest].fill(0);
                all_survived &= end == sector.end;
                lost += (sector.end - end) as u64;
                continue;
            }
            all_survived = false;
            lost += bytes.len() as u64;
            if end > start && loss.is_garbage(start) {
                loss.fill_garbage(start, &mut remaining[start..end], bytes);
            }
        }
        if all_survived {
            self.sync();
            return 0;
        }
        let size = old.size().max(remaining.len() as u64);
        let chunks = Arc::new(vec![Payload::with_size(remaining, size)]);
        *self = Content::Log { chunks, durable: Durable::Prefix(1) };
        lost
    }
}

/// Random choices of a power loss for one file.
struct SectorLoss {
    mode: PowerLoss,
    draws: FileDraws,
    /// The sectors of the new contents that differ from the old ones.
    changed: Vec<Range<usize>>,
    /// Offset of the first changed sector that is lost, under [`PowerLoss::Torn`].
    torn_at: usize,
    /// File length after the power loss.
    len: usize,
}

impl SectorLoss {
    /// Finds the changed sectors, and draws the point of a tear and the length that the file is
    /// left with.
    fn new(mode: PowerLoss, draws: FileDraws, new: &[u8], old: &[u8]) -> Self {
        let sectors = (0..new.len()).step_by(SECTOR).map(|at| at..new.len().min(at + SECTOR));
        let changed: Vec<_> =
            sectors.filter(|s| old.get(s.clone()) != Some(&new[s.clone()])).collect();
        let mut loss = SectorLoss { mode, draws, changed, torn_at: 0, len: old.len() };
        match mode {
            PowerLoss::Nothing => {}
            PowerLoss::Torn => {
                let survivors = draws.below(TORN, loss.changed.len() as u64 + 1) as usize;
                let next = loss.changed.get(survivors);
                loss.torn_at = next.map_or(new.len(), |s| s.start);
                let grown = new.len() > old.len();
                if next.is_none() || (!grown && draws.below(LENGTH, 2) == 0) {
                    loss.len = new.len();
                } else if grown {
                    loss.len = old.len().max(loss.torn_at);
                }
            }
            _ if draws.below(LENGTH, 2) == 0 => loss.len = new.len(),
            _ => {}
        }
        loss
    }

    fn survives(&self, sector: usize) -> bool {
        match self.mode {
            PowerLoss::Nothing => false,
            PowerLoss::Torn => sector < self.torn_at,
            _ => self.draws.below(SECTORS + sector as u64, 2) == 0,
        }
    }

    fn is_garbage(&self, sector: usize) -> bool {
        self.mode == PowerLoss::Garbage && self.draws.below(SECTORS + sector as u64 + 1, 2) == 0
    }

    /// Fills a sector with random bytes, from the first to the last byte that was to change.
    fn fill_garbage(&self, sector: usize, remaining: &mut [u8], new: &[u8]) {
        let differs = |at: &usize| remaining[*at] != new[*at];
        let (first, last) =
            ((0..remaining.len()).find(differs), (0..remaining.len()).rfind(differs));
        let (Some(first), Some(last)) = (first, last) else { return };
        for (at, byte) in remaining.iter_mut().enumerate().take(last + 1).skip(first) {
            *byte = self.draws.below(BYTES + (sector + at) as u64, 256) as u8;
        }
    }
}

/// Keys that keep the random choices of a power loss independent of each other. Choices for a
/// sector or a byte add its offset to the key.
const LENGTH: u64 = 1;
const TORN: u64 = 2;
const SECTORS: u64 = 1 << 32;
const BYTES: u64 = 1 << 33;

/// Whether each sector that remains after a power loss holds either the contents that a lying sync
/// claimed to be durable, or newer ones.
pub(crate) fn claim_survived(remaining: &[u8], claimed: &[u8], new: &[u8]) -> bool {
    if remaining.len() < claimed.len() && remaining.len() != new.len() {
        return false;
    }
    let same = |at: usize, end: usize, other: &[u8]| {
        remaining[at..end] == other[at.min(other.len())..end.min(other.len())]
    };
    (0..remaining.len().min(claimed.len())).step_by(SECTOR).all(|at| {
        let end = remaining.len().min(claimed.len()).min(at + SECTOR);
        same(at, end, claimed) || same(at, end, new)
    })
}

/// Overwrites bytes of `chunks` at `offset` without extending them. Returns whether any byte
/// changed.
fn splice(chunks: &mut [Payload], offset: u64, data: &[u8]) -> bool {
    let (mut chunk_start, mut changed) = (0, false);
    for chunk in chunks {
        let len = chunk.bytes().len() as u64;
        let (from, to) =
            (offset.max(chunk_start), (offset + data.len() as u64).min(chunk_start + len));
        if from < to {
            let new = &data[(from - offset) as usize..(to - offset) as usize];
            let range = (from - chunk_start) as usize..(to - chunk_start) as usize;
            if chunk.bytes()[range.clone()] != *new {
                let mut bytes = chunk.bytes().to_vec();
                bytes[range].copy_from_slice(new);
                *chunk = Payload::with_size(bytes, chunk.size());
                changed = true;
            }
        }
        chunk_start += len;
    }
    changed
}

fn flatten(pages: &[Page], len: u64) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(pages.len() * PAGE);
    pages.iter().for_each(|p| bytes.extend_from_slice(&p[..]));
    bytes.truncate(len as usize);
    bytes
}

impl Paged {
    fn write_at(&mut self, offset: u64, data: &[u8]) {
        let end = offset + data.len() as u64;
        if end > self.len {
            self.set_len(end);
        }
        let (mut at, mut rest) = (offset as usize, data);
        while !rest.is_empty() {
            let (page, from) = (at / PAGE, at % PAGE);
            let n = rest.len().min(PAGE - from);
            Arc::make_mut(&mut self.pages[page])[from..from + n].copy_from_slice(&rest[..n]);
            self.dirty.insert(page);
            rest = &rest[n..];
            at += n;
        }
    }

    fn read_at(&self, offset: u64, out: &mut [u8]) {
        let (mut at, mut filled) = (offset as usize, 0);
        while filled < out.len() {
            let (page, from) = (at / PAGE, at % PAGE);
            let n = (out.len() - filled).min(PAGE - from);
            out[filled..filled + n].copy_from_slice(&self.pages[page][from..from + n]);
            filled += n;
            at += n;
        }
    }

    /// See [`Content::overwrite_durable`].
    fn overwrite_durable(&mut self, offset: u64, data: &[u8]) -> bool {
        let end = self.durable_len.min(offset + data.len() as u64);
        let mut changed = false;
        for at in offset..end {
            let (page, byte) = (at as usize / PAGE, at as usize % PAGE);
            let new = data[(at - offset) as usize];
            if self.durable[page][byte] == new {
                continue;
            }
            changed = true;
            Arc::make_mut(&mut self.durable[page])[byte] = new;
            if !self.dirty.contains(&page)
                && let Some(cached) = self.pages.get_mut(page)
            {
                Arc::make_mut(cached)[byte] = new;
            }
        }
        changed
    }

    fn set_len(&mut self, len: u64) {
        let before = self.pages.len();
        let pages = (len as usize).div_ceil(PAGE);
        self.pages.resize_with(pages, || Arc::new([0; PAGE]));
        self.dirty.extend(before..pages);
        if len < self.len && !(len as usize).is_multiple_of(PAGE) {
            let last = pages - 1;
            Arc::make_mut(&mut self.pages[last])[len as usize % PAGE..].fill(0);
            self.dirty.insert(last);
        }
        self.len = len;
    }

    fn sync(&mut self) {
        self.durable.truncate(self.pages.len());
        for &page in &self.dirty {
            let Some(cached) = self.pages.get(page) else { continue };
            if page < self.durable.len() {
                self.durable[page] = cached.clone();
            } else {
                assert!(page == self.durable.len(), "new pages are dirty");
                self.durable.push(cached.clone());
            }
        }
        self.dirty.clear();
        self.durable_len = self.len;
        assert!(self.durable.len() == self.pages.len(), "a synced file is whole");
    }
}
