//! Decompression with a limit on the output size.
//!
//! The codecs of the `parquet` crate have no limit, and both the Avro and Parquet crates would
//! compile Zstandard from C, although the engine already has a Rust implementation.

use std::io::Read;

use ruzstd::decoding::StreamingDecoder;
use stormglass_inputs::decoding::too_large;

use crate::errors::Fallible;

fn check(size: usize, limit: usize) -> Fallible<()> {
    if size > limit { Err(too_large("the uncompressed data").into()) } else { Ok(()) }
}

/// Reads `decoder` to its end. Fails if it yields more than `limit` bytes.
pub(crate) fn inflate(decoder: impl Read, limit: usize) -> Fallible<Vec<u8>> {
    let mut plain = Vec::new();
    decoder.take(limit as u64 + 1).read_to_end(&mut plain)?;
    check(plain.len(), limit).map(|()| plain)
}

pub(crate) fn snappy(bytes: &[u8], limit: usize) -> Fallible<Vec<u8>> {
    check(snap::raw::decompress_len(bytes)?, limit)?;
    Ok(snap::raw::Decoder::new().decompress_vec(bytes)?)
}

/// Decompresses consecutive Zstandard frames. Fails if they yield more than `limit` bytes in total.
pub(crate) fn zstandard(mut bytes: &[u8], limit: usize) -> Fallible<Vec<u8>> {
    const CORRUPT: &str = "its Zstandard frame is corrupt";
    let (mut plain, mut buffer) = (Vec::new(), [0; 1 << 13]);
    while !bytes.is_empty() {
        let mut frame = StreamingDecoder::new(&mut bytes).map_err(|_| CORRUPT)?;
        while let count @ 1.. = ruzstd::io::Read::read(&mut frame, &mut buffer).or(Err(CORRUPT))? {
            check(plain.len() + count, limit)?;
            plain.extend_from_slice(&buffer[..count]);
        }
    }
    Ok(plain)
}

#[cfg(test)]
mod tests {
    use ruzstd::encoding::{CompressionLevel, compress_to_vec};

    use super::*;

    #[test]
    fn each_codec_stops_at_the_limit() {
        let plain = &[7; 100][..];
        let in_snappy = snap::raw::Encoder::new().compress_vec(plain).unwrap();
        let frames = compress_to_vec(&plain[..50], CompressionLevel::Fastest).repeat(2);
        for limit in [99, 100] {
            let all = [inflate(plain, limit), snappy(&in_snappy, limit), zstandard(&frames, limit)];
            for result in all {
                assert_eq!(result.ok().as_deref(), (limit == 100).then_some(plain));
            }
        }
    }
}
