//! Frames: a head, a message, and a seal that covers both.
//!
//! | bytes | |
//! |---|---|
//! | 4 | length of what follows, big-endian, as in Thrift's framed transport |
//! | 1 | version |
//! | 1 | how the message is compressed |
//! | 4 | life of the sending process, big-endian |
//! | 8 | number of the frame in that life, big-endian |
//! | | the message |
//! | 16 or 8 | the tag of its encryption, or a checksum |
//!
//! The nonce of an encryption consists of the sender's address, its life and the number. None comes
//! twice, because a process that starts again has another life and a running one counts on.

use alloc::vec::Vec;

use chacha20poly1305::{AeadInOut, KeyInit, Tag, XChaCha20Poly1305, XNonce};
use stormglass_sim::hash::checksum;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use super::message;
use super::settings::{Compression, WireFault, WireProtocol, WireSettings};
use crate::message::Message;
use crate::wire::thrift::binary::BinaryProtocol;
use crate::wire::thrift::compact::CompactProtocol;

const VERSION: u8 = 1;
const LENGTH: usize = 4;
const HEAD: usize = LENGTH + 1 + 1 + 4 + 8;
const TAG: usize = 16;
const CHECKSUM: usize = 8;
/// Shorter messages are not compressed: they would get longer.
const SHORT: usize = 100;

/// The number of a frame, unique among all frames of a process.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Number {
    /// Which life of the process sends it.
    pub life: u32,
    /// The frames that this life has sent, this one included.
    pub count: u64,
}

/// CPU time of a step: for each message, and per byte in picoseconds. Measured by
/// `cargo bench -p stormglass-engine --bench wire --profile campaign`.
#[derive(Clone, Copy)]
struct Cost(u64, u64);

const WRITE: Cost = Cost(100, 800);
const READ: Cost = Cost(100, 1_500);
const LZ4: (Cost, Cost) = (Cost(300, 1_500), Cost(100, 400));
/// Those of the C library at level 1, which clusters use.
const ZSTD: (Cost, Cost) = (Cost(8_000, 4_000), Cost(2_000, 2_000));
const ENCRYPTION: Cost = Cost(700, 1_500);

impl Cost {
    const fn of(self, bytes: usize) -> Span {
        Span::nanos(self.0 + self.1 * bytes as u64 / 1_000)
    }
}

fn cipher(key: &[u8; 32]) -> XChaCha20Poly1305 {
    XChaCha20Poly1305::new(key.into())
}

fn nonce(from: NodeId, number: Number) -> XNonce {
    let mut nonce = [0; 24];
    nonce[..8].copy_from_slice(&from.word().to_be_bytes());
    nonce[8..12].copy_from_slice(&number.life.to_be_bytes());
    nonce[12..20].copy_from_slice(&number.count.to_be_bytes());
    nonce.into()
}

/// Writes a message that leaves at an instant of the sender's wall clock. Returns the frame, and
/// the CPU time that it took.
pub fn write(
    message: &Message,
    sent: Instant,
    settings: &WireSettings,
    key: &[u8; 32],
    (from, number): (NodeId, Number),
) -> (Vec<u8>, Span) {
    let mut frame = Vec::with_capacity(HEAD + message::room(message) + TAG);
    frame.resize(HEAD, 0);
    match settings.thrift {
        Some(WireProtocol::Binary) => message::write::<BinaryProtocol>(message, sent, &mut frame),
        _ => message::write::<CompactProtocol>(message, sent, &mut frame),
    }
    let len = frame.len() - HEAD;
    let mut cpu = WRITE.of(len);
    let mut compression = Compression::None;
    if len >= SHORT && settings.compression != Compression::None {
        cpu += compress(settings.compression, &mut frame);
        compression = settings.compression;
    }
    let seal = if settings.encryption { TAG } else { CHECKSUM };
    let length = (frame.len() - LENGTH + seal) as u32;
    frame[..4].copy_from_slice(&length.to_be_bytes());
    frame[4..6].copy_from_slice(&[VERSION, compression as u8]);
    frame[6..10].copy_from_slice(&number.life.to_be_bytes());
    frame[10..HEAD].copy_from_slice(&number.count.to_be_bytes());
    if settings.encryption {
        cpu += ENCRYPTION.of(frame.len());
        let (head, body) = frame.split_at_mut(HEAD);
        let tag = cipher(key).encrypt_inout_detached(&nonce(from, number), head, body.into());
        frame.extend_from_slice(&tag.expect("a message is shorter than 256 GiB"));
    } else {
        frame.extend_from_slice(&checksum(&frame).to_be_bytes());
    }
    (frame, cpu)
}

/// Compresses what follows the head.
fn compress(by: Compression, frame: &mut Vec<u8>) -> Span {
    let body = &frame[HEAD..];
    let (compressed, cost) = match by {
        Compression::Zstd => {
            let level = ruzstd::encoding::CompressionLevel::Fastest;
            (ruzstd::encoding::compress_to_vec(body, level), ZSTD.0)
        }
        _ => (lz4_flex::block::compress(body), LZ4.0),
    };
    let (cpu, len) = (cost.of(body.len()), body.len() as u32);
    frame.truncate(HEAD);
    frame.extend_from_slice(&len.to_be_bytes());
    frame.extend_from_slice(&compressed);
    cpu
}

/// The uncompressed message; none if it is no compressed one.
fn decompress(by: Compression, body: &[u8]) -> Option<Vec<u8>> {
    let (len, body) = body.split_first_chunk()?;
    let len = u32::from_be_bytes(*len) as usize;
    // No byte of either format stands for more. What is corrupt must not take all memory.
    if len > body.len().saturating_mul(1 << 15) {
        return None;
    }
    match by {
        Compression::Zstd => {
            let mut message = Vec::with_capacity(len);
            let mut decoder = ruzstd::decoding::FrameDecoder::new();
            decoder.decode_all_to_vec(body, &mut message).ok()?;
            Some(message)
        }
        _ => lz4_flex::block::decompress(body, len).ok(),
    }
}

/// Verifies and reads a frame that a process sent. Returns its number, its message, and the CPU
/// time that it took.
///
/// # Errors
/// What is wrong with it.
pub fn read(
    frame: &[u8],
    settings: &WireSettings,
    key: &[u8; 32],
    from: NodeId,
) -> Result<(Number, Message, Span), WireFault> {
    let length = frame.first_chunk().map(|length| u32::from_be_bytes(*length) as usize);
    let seal = if settings.encryption { TAG } else { CHECKSUM };
    if length != frame.len().checked_sub(LENGTH) || frame.len() < HEAD + seal {
        return Err(WireFault::Truncated);
    }
    if frame[4] != VERSION {
        return Err(WireFault::Version);
    }
    let (sealed, seal) = frame.split_at(frame.len() - seal);
    let (head, body) = sealed.split_at(HEAD);
    let life = u32::from_be_bytes(head[6..10].try_into().expect("4 bytes"));
    let count = u64::from_be_bytes(head[10..].try_into().expect("8 bytes"));
    let number = Number { life, count };
    if !settings.encryption {
        let sound = seal == checksum(sealed).to_be_bytes();
        let read = if sound { opened(head, body, settings) } else { None };
        return read.map(|(message, cpu)| (number, message, cpu)).ok_or(WireFault::Corrupt);
    }
    let (mut body, tag) = (body.to_vec(), Tag::try_from(seal).expect("it has that length"));
    cipher(key)
        .decrypt_inout_detached(&nonce(from, number), head, (&mut body[..]).into(), &tag)
        .map_err(|_| WireFault::Corrupt)?;
    let (message, cpu) = opened(head, &body, settings).ok_or(WireFault::Corrupt)?;
    Ok((number, message, cpu + ENCRYPTION.of(frame.len())))
}

/// The message of a frame behind its head, in plain.
fn opened(head: &[u8], body: &[u8], settings: &WireSettings) -> Option<(Message, Span)> {
    let by = *Compression::ALL.get(usize::from(head[5]))?;
    let (unpacked, mut cpu);
    let body = match by {
        Compression::None => {
            cpu = Span::ZERO;
            body
        }
        _ => {
            unpacked = decompress(by, body)?;
            let cost = if by == Compression::Zstd { ZSTD.1 } else { LZ4.1 };
            cpu = cost.of(unpacked.len());
            &unpacked[..]
        }
    };
    cpu += READ.of(body.len());
    let message = match settings.thrift {
        Some(WireProtocol::Binary) => message::read::<BinaryProtocol>(body),
        _ => message::read::<CompactProtocol>(body),
    };
    Some((message?, cpu))
}
