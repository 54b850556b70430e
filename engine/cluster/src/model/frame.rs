//! Checksummed frames of an append-only file.
//!
//! A frame is a header (magic number, body length, offset in the file, checksum) and a body. The
//! checksum also covers the file's id and the offset, so a frame is valid only where it was
//! written.

use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode, Reader};
use stormglass_sim::hash::Mixer;

const MAGIC: u32 = 0x5347_5246;
/// Header size in bytes: magic number, length, offset, checksum.
const HEADER_SIZE: usize = 4 + 4 + 8 + 8;

/// Writes the frames of one file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct FrameEncoder {
    /// Id of the file, which is mixed into each checksum.
    pub file: u64,
    /// Offset of the next frame.
    pub offset: u64,
}

impl FrameEncoder {
    /// Creates an encoder for a file that already has `bytes` bytes.
    #[must_use]
    pub fn after(bytes: usize) -> Self {
        FrameEncoder { file: 0, offset: bytes as u64 }
    }

    /// Encodes the next frame to append. `capacity` is the expected size of the body in bytes.
    pub fn next_frame(&mut self, capacity: usize, body: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
        let mut out = Vec::with_capacity(HEADER_SIZE + capacity);
        // The length and the checksum are filled in later.
        ((MAGIC, 0u32), (self.offset, 0u64)).put(&mut out);
        body(&mut out);
        let len = u32::try_from(out.len() - HEADER_SIZE).expect("a frame below four gigabytes");
        let sum = checksum(self.file, self.offset, &out[HEADER_SIZE..]);
        out[4..8].copy_from_slice(&len.to_le_bytes());
        out[HEADER_SIZE - 8..HEADER_SIZE].copy_from_slice(&sum.to_le_bytes());
        self.offset += out.len() as u64;
        out
    }
}

fn checksum(file: u64, offset: u64, body: &[u8]) -> u64 {
    let mut mixer = Mixer::new();
    mixer.pair(file, offset);
    mixer.bytes(body);
    mixer.finish64()
}

/// Parses the frame that starts at `start`. Returns the offset that it was written for, which may
/// differ from `start`, its body, and its end. Returns `None` if the frame is incomplete or
/// corrupt.
pub fn read_frame(file: u64, bytes: &[u8], start: usize) -> Option<(u64, &[u8], usize)> {
    let mut reader = Reader(bytes.get(start..)?);
    let ((magic, len), (offset, sum)) = <((u32, u32), (u64, u64))>::take(&mut reader)?;
    let body = reader.take(len as usize)?;
    let is_intact = magic == MAGIC && checksum(file, offset, body) == sum;
    is_intact.then_some((offset, body, start + HEADER_SIZE + len as usize))
}

/// Returns the frame that was written at `start`, if one flipped bit has made it unreadable and it
/// has a body. Tries each bit, so the time is quadratic in the size of the frame.
pub(crate) fn repair_frame(bytes: &[u8], start: usize) -> Option<Vec<u8>> {
    let mut frame = bytes.get(start..)?.to_vec();
    let ((magic, len), (offset, _)) = <((u32, u32), (u64, u64))>::take(&mut Reader(&frame))?;
    let size = HEADER_SIZE.saturating_add(len as usize);
    // If the header is implausible, the flipped bit must be in it. Otherwise it can be anywhere in
    // the frame.
    let header_fits = magic == MAGIC && offset == start as u64 && size <= frame.len();
    let suspect_bytes = if header_fits { size } else { HEADER_SIZE };
    for bit in 0..8 * suspect_bytes {
        frame[bit / 8] ^= 1 << (bit % 8);
        if let Some((offset, body, end)) = read_frame(0, &frame, 0) {
            return (offset == start as u64 && !body.is_empty()).then(|| frame[..end].to_vec());
        }
        frame[bit / 8] ^= 1 << (bit % 8);
    }
    None
}
