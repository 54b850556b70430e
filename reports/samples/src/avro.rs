//! Decodes Avro container files.
//!
//! The `apache-avro` crate decodes the header and the rows. Blocks are split here, because its
//! reader mistakes an empty block or a truncated count for the end of the file.

use apache_avro::Schema;
use apache_avro::error::Details;
use apache_avro::reader::datum::GenericDatumReader;
use apache_avro::schema::{NamesRef, ResolvedSchema};
use apache_avro::types::Value;
use flate2::read::DeflateDecoder;
use stormglass_inputs::decoding::{MAX_SAMPLE_BYTES, RowConsumer, SampleValue, take_varint};

use crate::compression;
use crate::errors::{Fallible, guarded};

/// Maximum memory of a decoded row.
const MAX_ROW_BYTES: usize = 32 << 20;
/// Length of the sync marker that follows the header and each block.
const MARKER_BYTES: usize = 16;
const CUT: &str = "the file is truncated";

/// Passes each row of the file to `consume`, until that returns false.
pub(crate) fn decode(file: Vec<u8>, consume: &mut RowConsumer<'_>) -> Result<(), String> {
    // The library has one limit per process, which the first call sets.
    apache_avro::util::max_allocation_bytes(MAX_ROW_BYTES);
    // `place` names the part of the file that is being read, for error messages.
    guarded(|place| {
        *place = "header".into();
        let mut rest = file.strip_prefix(b"Obj\x01").ok_or("it does not begin with `Obj`")?;
        let header = Schema::map(Schema::Bytes).build();
        let header = GenericDatumReader::builder(&header)
            .build()?
            .read_value(&mut rest)
            .map_err(describe)?;
        let entry = |name: &str| match &header {
            Value::Map(entries) if let Some(Value::Bytes(bytes)) = entries.get(name) => {
                str::from_utf8(bytes).ok()
            }
            _ => None,
        };
        let schema = Schema::parse_str(entry("avro.schema").ok_or("it has no schema")?)?;
        let resolved = ResolvedSchema::try_from(&schema)?;
        let reader = GenericDatumReader::builder(&schema).build()?;
        let codec = entry("avro.codec").unwrap_or("null");
        let marker = rest.split_off(..MARKER_BYTES).ok_or(CUT)?;
        while !rest.is_empty() {
            *place = format!("block at byte {}", file.len() - rest.len());
            let (count, size) = (take_count(&mut rest)?, take_count(&mut rest)?);
            let block = rest.split_off(..size).ok_or(CUT)?;
            if rest.split_off(..MARKER_BYTES).ok_or(CUT)? != marker {
                return Err("it does not end with the file's marker".into());
            }
            let block = decompress(codec, block)?;
            let mut rows = &block[..];
            for _ in 0..count {
                let row = reader.read_value(&mut rows).map_err(describe)?;
                if !consume(convert(row, &schema, resolved.get_names())?) {
                    return Ok(());
                }
            }
            if !rows.is_empty() {
                return Err(format!("it has more than the {count} rows that it declares").into());
            }
        }
        Ok(())
    })
}

fn describe(error: apache_avro::Error) -> String {
    match error.details() {
        Details::MemoryAllocation { maximum, .. } => {
            format!("a value exceeds the limit of {} MiB", maximum >> 20)
        }
        Details::DecodeRecursionLimit { maximum } => {
            format!("a value exceeds the limit of {maximum} levels")
        }
        _ => error.to_string(),
    }
}

/// Removes a zigzag-encoded count from the front of `bytes`. Odd codes are negative numbers.
fn take_count(bytes: &mut &[u8]) -> Fallible<usize> {
    match take_varint(bytes).ok_or(CUT)? {
        zigzag if zigzag.is_multiple_of(2) => Ok(usize::try_from(zigzag / 2)?),
        _ => Err("it declares a negative size".into()),
    }
}

fn decompress(codec: &str, block: &[u8]) -> Fallible<Vec<u8>> {
    match codec {
        "null" => Ok(block.to_vec()),
        "deflate" => compression::inflate(DeflateDecoder::new(block), MAX_SAMPLE_BYTES),
        "zstandard" => compression::zstandard(block, MAX_SAMPLE_BYTES),
        "snappy" => {
            let (data, checksum) = block.split_last_chunk::<4>().ok_or("it has no checksum")?;
            let (plain, mut crc) =
                (compression::snappy(data, MAX_SAMPLE_BYTES)?, flate2::Crc::new());
            crc.update(&plain);
            let is_intact = crc.sum() == u32::from_be_bytes(*checksum);
            if is_intact { Ok(plain) } else { Err("its checksum is wrong".into()) }
        }
        _ => Err(format!("its codec is `{codec}`: use deflate, snappy or zstandard").into()),
    }
}

/// Converts a value. The schema is needed because a decimal value does not carry its scale.
fn convert(value: Value, schema: &Schema, names: &NamesRef<'_>) -> Fallible<SampleValue> {
    use SampleValue as V;
    Ok(match (value, schema) {
        (value, Schema::Ref { name }) => convert(
            value,
            names.get(name).ok_or_else(|| format!("`{name}` is not a type"))?,
            names,
        )?,
        (Value::Union(at, value), Schema::Union(union)) => {
            convert(*value, &union.variants()[at as usize], names)?
        }
        (Value::Record(values), Schema::Record(record)) => {
            let fields = values.into_iter().zip(&record.fields);
            let fields = fields
                .map(|((name, value), field)| Ok((name, convert(value, &field.schema, names)?)));
            V::Row(fields.collect::<Fallible<_>>()?)
        }
        (Value::Array(items), Schema::Array(array)) => {
            let items = items.into_iter().map(|item| convert(item, &array.items, names));
            V::List(items.collect::<Fallible<_>>()?)
        }
        (Value::Map(entries), Schema::Map(map)) => {
            // The library returns map entries in random order.
            let entries = std::collections::BTreeMap::from_iter(entries).into_iter();
            let entries =
                entries.map(|(key, value)| Ok((V::Text(key), convert(value, &map.types, names)?)));
            V::Map(entries.collect::<Fallible<_>>()?)
        }
        (Value::Decimal(number), Schema::Decimal(decimal)) => {
            V::Decimal(number.try_into()?, decimal.scale.try_into()?)
        }
        (value, _) => match value {
            Value::Null => V::Null,
            Value::Boolean(flag) => V::Bool(flag),
            Value::Int(number) => V::Integer(number.into()),
            Value::Long(number) => V::Integer(number.into()),
            Value::Float(number) => V::float(number),
            Value::Double(number) => V::float(number),
            Value::BigDecimal(number) => {
                let (units, scale) = number.into_bigint_and_exponent();
                V::Decimal(units.to_signed_bytes_be(), scale)
            }
            Value::Bytes(bytes) | Value::Fixed(_, bytes) => V::Bytes(bytes),
            Value::Duration(duration) => V::Bytes(<[u8; 12]>::from(duration).into()),
            Value::String(text) | Value::Enum(_, text) => V::Text(text),
            Value::Uuid(id) => V::Text(id.to_string()),
            Value::Date(days) => V::Date(days.into()),
            Value::TimeMillis(time) => V::Time(time.into(), 3),
            Value::TimeMicros(time) => V::Time(time, 6),
            Value::TimestampMillis(at) | Value::LocalTimestampMillis(at) => V::Timestamp(at, 3),
            Value::TimestampMicros(at) | Value::LocalTimestampMicros(at) => V::Timestamp(at, 6),
            Value::TimestampNanos(at) | Value::LocalTimestampNanos(at) => V::Timestamp(at, 9),
            _ => return Err("a value does not fit the file's schema".into()),
        },
    })
}
