//! Encoding and decoding of Kafka record batches.
//!
//! The decoder keeps only one header per name, so consumers receive the original bytes of a batch,
//! as its producer sent them.

use std::io::Read;
use std::ops::Range;

use anyhow::{Context, Result, ensure};
use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::records::{
    Compression, Record, RecordBatchDecoder, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};
use smol_str::SmolStr;
use stormglass_connectors::kafka::model::log::{ProducedRecords, ProducerBatch};
use stormglass_connectors::kafka::model::record::{
    BatchContent, Marker, StoredBatch, StoredRecord, TopicRecord,
};

use crate::fields::producer;

/// Maximum size of a batch after decompression.
const MAX_BYTES: usize = 8 << 20;
/// Start and length of the header with which Java's library frames Snappy.
const XERIAL_MAGIC: &[u8] = b"\x82SNAPPY\0";
const XERIAL_HEADER: usize = 16;

/// Decodes the batch of a produce request.
pub(crate) fn decode(mut bytes: Bytes, transactional_id: Option<SmolStr>) -> Result<ProducerBatch> {
    let set = RecordBatchDecoder::decode_with_custom_compression(&mut bytes, Some(decompress))?;
    let first = set.records.first().context("the batch is empty")?;
    ensure!(bytes.is_empty() && !first.control, "a producer sends one batch of data");
    ensure!(!first.transactional || transactional_id.is_some(), "the transactional id is missing");
    let records = set.records.iter().map(|record| {
        let headers = record
            .headers
            .iter()
            .map(|(name, value)| (name.to_string(), value.as_deref().unwrap_or_default().to_vec()));
        let plain =
            TopicRecord::new(record.timestamp, record.key.as_deref(), record.value.as_deref());
        TopicRecord { headers: headers.collect(), ..plain }
    });
    Ok(ProducerBatch {
        producer: (first.producer_id >= 0)
            .then(|| (producer(first.producer_id, first.producer_epoch), first.sequence)),
        transaction: transactional_id.filter(|_| first.transactional),
        records: ProducedRecords::Owned(records.collect()),
    })
}

fn decompress(bytes: &mut Bytes, compression: Compression) -> Result<Bytes> {
    let packed = &bytes[..];
    let reader: Box<dyn Read> = match compression {
        Compression::None => return Ok(bytes.clone()),
        Compression::Snappy => return decompress_snappy(packed),
        Compression::Gzip => Box::new(flate2::read::GzDecoder::new(packed)),
        Compression::Lz4 => Box::new(lz4_flex::frame::FrameDecoder::new(packed)),
        Compression::Zstd => Box::new(ruzstd::decoding::StreamingDecoder::new(packed)?),
    };
    let mut plain = Vec::new();
    reader.take(MAX_BYTES as u64 + 1).read_to_end(&mut plain)?;
    ensure!(plain.len() <= MAX_BYTES, "the batch is too large");
    Ok(plain.into())
}

fn decompress_snappy(packed: &[u8]) -> Result<Bytes> {
    let mut plain = Vec::new();
    let mut add = |block: &[u8]| {
        let length = snap::raw::decompress_len(block)?;
        ensure!(plain.len() + length <= MAX_BYTES, "the batch is too large");
        plain.extend(snap::raw::Decoder::new().decompress_vec(block)?);
        Ok(())
    };
    if packed.starts_with(XERIAL_MAGIC) {
        let mut rest = packed.get(XERIAL_HEADER..).unwrap_or_default();
        while let Some((length, tail)) = rest.split_first_chunk() {
            let block;
            let length = u32::from_be_bytes(*length) as usize;
            (block, rest) = tail.split_at_checked(length).context("a block is cut off")?;
            add(block)?;
        }
    } else {
        add(packed)?;
    }
    Ok(plain.into())
}

/// Gives an encoded batch the base offset and the leader epoch of the stored one. The checksum
/// stays valid, because it covers neither.
pub(crate) fn set_position(encoded: &mut [u8], stored: &StoredBatch) {
    const BASE_OFFSET: Range<usize> = 0..8;
    const LEADER_EPOCH: Range<usize> = 12..16;
    encoded[BASE_OFFSET].copy_from_slice(&stored.base_offset.to_be_bytes());
    encoded[LEADER_EPOCH].copy_from_slice(&stored.leader_epoch.to_be_bytes());
}

/// Gives all records of an encoded batch the broker's time. As in Kafka, only its header changes.
pub(crate) fn set_append_time(batch: &mut [u8], time: i64) {
    // The places of fields in the header.
    const CHECKSUM: Range<usize> = 17..21;
    const ATTRIBUTES: usize = 22;
    const MAX_TIMESTAMP: Range<usize> = 35..43;
    const LOG_APPEND_TIME: u8 = 8;
    batch[ATTRIBUTES] |= LOG_APPEND_TIME;
    batch[MAX_TIMESTAMP].copy_from_slice(&time.to_be_bytes());
    let checksum = crc_fast::crc32_iscsi(&batch[CHECKSUM.end..]);
    batch[CHECKSUM].copy_from_slice(&checksum.to_be_bytes());
}

/// Whether two batches have the same keys and values. A client may set new timestamps in a retry.
pub(crate) fn have_equal_records(one: &Bytes, other: &Bytes) -> bool {
    let contents = |bytes: &Bytes| {
        let set = RecordBatchDecoder::decode_with_custom_compression(
            &mut bytes.clone(),
            Some(decompress),
        );
        let records = set.into_iter().flat_map(|set| set.records);
        Vec::from_iter(records.map(|record| (record.key, record.value)))
    };
    contents(one) == contents(other)
}

/// Appends a stored batch, without compression.
pub(crate) fn encode(batch: &StoredBatch, out: &mut BytesMut) {
    let is_control = matches!(batch.content, BatchContent::Control(_));
    let stored = match batch.content {
        BatchContent::Control(Some(marker)) => {
            // A transaction marker. Its key is a 2-byte version and a 2-byte type (1 for commit).
            // Its value is a version and the coordinator's epoch.
            let (key, value) = ([0, 0, 0, u8::from(marker == Marker::Commit)], [0; 6]);
            let record = TopicRecord::new(batch.max_timestamp, Some(&key), Some(&value));
            vec![StoredRecord { offset: batch.base_offset, record }].into()
        }
        _ => batch.records(),
    };
    let base_sequence =
        if batch.producer.is_none() || is_control { -1 } else { batch.base_sequence };
    let records = Vec::from_iter(stored.iter().map(|StoredRecord { offset, record }| Record {
        transactional: batch.is_transactional,
        control: is_control,
        delete_horizon: false,
        partition_leader_epoch: -1,
        producer_id: batch.producer.map_or(-1, |producer| producer.id.cast_signed()),
        producer_epoch: batch.producer.map_or(-1, |producer| producer.epoch),
        timestamp_type: TimestampType::Creation,
        offset: offset.cast_signed(),
        sequence: base_sequence.wrapping_add((offset - batch.base_offset) as i32),
        timestamp: record.timestamp,
        key: None,
        value: None,
        headers: Default::default(),
    }));
    // The library writes the header of the batch. Its records cannot repeat a header's name.
    let write_records = |_: &mut BytesMut, out: &mut BytesMut, _| {
        encode_records(&stored, out);
        Ok(())
    };
    let options = RecordEncodeOptions { version: 2, compression: Compression::None };
    RecordBatchEncoder::encode_with_custom_compression(
        out,
        &records,
        &options,
        Some(write_records),
    )
    .expect("a stored batch is small");
}

/// Appends the records of a batch, as Kafka's `DefaultRecord.writeTo` does.
fn encode_records(records: &[StoredRecord], out: &mut BytesMut) {
    let first_time = records.iter().map(|stored| stored.record.timestamp).min().unwrap_or(0);
    let mut body = BytesMut::new();
    for StoredRecord { offset, record } in records {
        body.put_u8(0); // No attributes.
        put_varint(&mut body, record.timestamp.wrapping_sub(first_time));
        put_varint(&mut body, (offset - records[0].offset).cast_signed());
        put_bytes(&mut body, record.key.as_deref());
        put_bytes(&mut body, record.value.as_deref());
        put_varint(&mut body, record.headers.len() as i64);
        for (name, value) in &record.headers {
            put_bytes(&mut body, Some(name.as_bytes()));
            put_bytes(&mut body, Some(value));
        }
        put_bytes(out, Some(&body));
        body.clear();
    }
}

fn put_bytes(out: &mut BytesMut, bytes: Option<&[u8]>) {
    put_varint(out, bytes.map_or(-1, |bytes| bytes.len() as i64));
    out.put_slice(bytes.unwrap_or_default());
}

/// Appends a number in zigzag encoding, seven bits at a time.
fn put_varint(out: &mut BytesMut, number: i64) {
    let mut rest = ((number << 1) ^ (number >> 63)).cast_unsigned();
    while rest >= 0x80 {
        out.put_u8(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.put_u8(rest as u8);
}
