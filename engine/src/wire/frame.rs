//! Frames: a header, a message, and a trailer that protects both.
//!
//! | bytes | |
//! |---|---|
//! | 4 | length of what follows, big-endian, as in Thrift's framed transport |
//! | 1 | version |
//! | 1 | how the message is compressed |
//! | 4 | incarnation of the sending process, big-endian |
//! | 8 | number of the frame in that incarnation, big-endian |
//! | | the message |
//! | 16 or 8 | the tag of its encryption, or a checksum |
//!
//! The encryption nonce consists of the sender's address, its incarnation and the frame number. A
//! nonce is never reused, because a restarted process has a new incarnation and a running process
//! only counts up.

use alloc::vec::Vec;

use chacha20poly1305::{AeadInOut, KeyInit, Tag, XChaCha20Poly1305, XNonce};
use stormglass_cluster::cluster::wire::{Compression, WireFault, WireSettings};
use stormglass_cluster::message::Message;
use stormglass_sim::hash::checksum;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use super::message;

const VERSION: u8 = 1;
const LENGTH_BYTES: usize = 4;
const HEADER_BYTES: usize = LENGTH_BYTES + 1 + 1 + 4 + 8;
const TAG_BYTES: usize = 16;
const CHECKSUM_BYTES: usize = 8;
/// Shorter messages are not compressed, because they would grow.
const MIN_COMPRESSED_BYTES: usize = 100;

/// Identifier of a frame, unique across all incarnations of a process.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct FrameId {
    /// Incarnation of the sending process, which increases with each restart.
    pub incarnation: u32,
    /// Number of frames that this incarnation has sent, including this one.
    pub count: u64,
}

/// CPU cost of an encoding step: nanoseconds per message, and picoseconds per byte. The Thrift
/// costs are those of a tuned codec. `cargo bench -p stormglass-engine --bench wire` measures the
/// others.
#[derive(Clone, Copy)]
struct Cost(u64, u64);

const WRITE: Cost = Cost(100, 800);
const READ: Cost = Cost(100, 1_500);
const LZ4_COMPRESS: Cost = Cost(300, 1_500);
const LZ4_DECOMPRESS: Cost = Cost(100, 400);
/// Costs to compress and decompress with the C library at level 1, which real clusters use.
const ZSTD_COMPRESS: Cost = Cost(8_000, 4_000);
const ZSTD_DECOMPRESS: Cost = Cost(2_000, 2_000);
const ENCRYPTION: Cost = Cost(700, 1_500);

impl Cost {
    const fn for_bytes(self, bytes: usize) -> Span {
        let Cost(nanos, picos_per_byte) = self;
        Span::nanos(nanos + picos_per_byte * bytes as u64 / 1_000)
    }
}

fn cipher(key: &[u8; 32]) -> XChaCha20Poly1305 {
    XChaCha20Poly1305::new(key.into())
}

fn nonce(from: NodeId, number: FrameId) -> XNonce {
    let mut nonce = [0; 24];
    nonce[..8].copy_from_slice(&from.word().to_be_bytes());
    nonce[8..12].copy_from_slice(&number.incarnation.to_be_bytes());
    nonce[12..20].copy_from_slice(&number.count.to_be_bytes());
    nonce.into()
}

/// Encodes a message sent at wall-clock time `sent`. Returns the frame and the CPU time to charge.
pub fn write(
    message: &Message,
    sent: Instant,
    settings: &WireSettings,
    key: &[u8; 32],
    from: NodeId,
    number: FrameId,
) -> (Vec<u8>, Span) {
    let mut frame = Vec::with_capacity(HEADER_BYTES + message::size_hint(message) + TAG_BYTES);
    frame.resize(HEADER_BYTES, 0);
    message::write(message, sent, settings.thrift, &mut frame);
    let len = frame.len() - HEADER_BYTES;
    let mut cpu = WRITE.for_bytes(len);
    let mut compression = Compression::None;
    if len >= MIN_COMPRESSED_BYTES && settings.compression != Compression::None {
        cpu += compress(settings.compression, &mut frame);
        compression = settings.compression;
    }
    let trailer_len = if settings.encryption { TAG_BYTES } else { CHECKSUM_BYTES };
    let length = (frame.len() - LENGTH_BYTES + trailer_len) as u32;
    frame[..4].copy_from_slice(&length.to_be_bytes());
    frame[4..6].copy_from_slice(&[VERSION, compression as u8]);
    frame[6..10].copy_from_slice(&number.incarnation.to_be_bytes());
    frame[10..HEADER_BYTES].copy_from_slice(&number.count.to_be_bytes());
    if settings.encryption {
        cpu += ENCRYPTION.for_bytes(frame.len());
        let (head, body) = frame.split_at_mut(HEADER_BYTES);
        let tag = cipher(key).encrypt_inout_detached(&nonce(from, number), head, body.into());
        frame.extend_from_slice(&tag.expect("a message is shorter than 256 GiB"));
    } else {
        frame.extend_from_slice(&checksum(&frame).to_be_bytes());
    }
    (frame, cpu)
}

/// Compresses the bytes after the header, and prefixes them with their original length. Returns the
/// CPU time to charge.
fn compress(codec: Compression, frame: &mut Vec<u8>) -> Span {
    let body = &frame[HEADER_BYTES..];
    let (compressed, cost) = match codec {
        Compression::Zstd => {
            let level = ruzstd::encoding::CompressionLevel::Fastest;
            (ruzstd::encoding::compress_to_vec(body, level), ZSTD_COMPRESS)
        }
        _ => (lz4_flex::block::compress(body), LZ4_COMPRESS),
    };
    let (cpu, len) = (cost.for_bytes(body.len()), body.len() as u32);
    frame.truncate(HEADER_BYTES);
    frame.extend_from_slice(&len.to_be_bytes());
    frame.extend_from_slice(&compressed);
    cpu
}

/// Decompresses a message. Returns `None` if it is malformed.
fn decompress(codec: Compression, body: &[u8]) -> Option<Vec<u8>> {
    let (len, body) = body.split_first_chunk()?;
    let len = u32::from_be_bytes(*len) as usize;
    // Neither format expands by more than a factor of 2^15. A corrupt length must not exhaust
    // memory.
    if len > body.len().saturating_mul(1 << 15) {
        return None;
    }
    match codec {
        Compression::Zstd => {
            let mut message = Vec::with_capacity(len);
            let mut decoder = ruzstd::decoding::FrameDecoder::new();
            decoder.decode_all_to_vec(body, &mut message).ok()?;
            Some(message)
        }
        _ => lz4_flex::block::decompress(body, len).ok(),
    }
}

/// Verifies and decodes a frame from `from`. Returns its id, its message, and the CPU time to
/// charge.
///
/// # Errors
/// If the frame is truncated, has an unknown version, or is corrupt.
pub fn read(
    frame: &[u8],
    settings: &WireSettings,
    key: &[u8; 32],
    from: NodeId,
) -> Result<(FrameId, Message, Span), WireFault> {
    let length = frame.first_chunk().map(|length| u32::from_be_bytes(*length) as usize);
    let trailer_len = if settings.encryption { TAG_BYTES } else { CHECKSUM_BYTES };
    if length != frame.len().checked_sub(LENGTH_BYTES) || frame.len() < HEADER_BYTES + trailer_len {
        return Err(WireFault::Truncated);
    }
    if frame[4] != VERSION {
        return Err(WireFault::Version);
    }
    let (content, trailer) = frame.split_at(frame.len() - trailer_len);
    let (head, body) = content.split_at(HEADER_BYTES);
    let incarnation = u32::from_be_bytes(head[6..10].try_into().expect("4 bytes"));
    let count = u64::from_be_bytes(head[10..].try_into().expect("8 bytes"));
    let number = FrameId { incarnation, count };
    if !settings.encryption {
        let is_intact = trailer == checksum(content).to_be_bytes();
        let read = if is_intact { decode_body(head, body, settings) } else { None };
        return read.map(|(message, cpu)| (number, message, cpu)).ok_or(WireFault::Corrupt);
    }
    let (mut body, tag) = (body.to_vec(), Tag::try_from(trailer).expect("it has that length"));
    cipher(key)
        .decrypt_inout_detached(&nonce(from, number), head, (&mut body[..]).into(), &tag)
        .map_err(|_| WireFault::Corrupt)?;
    let (message, cpu) = decode_body(head, &body, settings).ok_or(WireFault::Corrupt)?;
    Ok((number, message, cpu + ENCRYPTION.for_bytes(frame.len())))
}

/// Decompresses and decodes the plaintext body of a frame.
fn decode_body(head: &[u8], body: &[u8], settings: &WireSettings) -> Option<(Message, Span)> {
    let codec = *Compression::ALL.get(usize::from(head[5]))?;
    let (unpacked, mut cpu);
    let body = match codec {
        Compression::None => {
            cpu = Span::ZERO;
            body
        }
        _ => {
            unpacked = decompress(codec, body)?;
            let cost = if codec == Compression::Zstd { ZSTD_DECOMPRESS } else { LZ4_DECOMPRESS };
            cpu = cost.for_bytes(unpacked.len());
            &unpacked[..]
        }
    };
    cpu += READ.for_bytes(body.len());
    Some((message::read(body, settings.thrift)?, cpu))
}
