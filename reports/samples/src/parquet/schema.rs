//! Limits the size and depth of a Parquet schema. The `parquet` crate recurses once per level, even
//! while it parses the footer.

use parquet::file::metadata::ParquetMetaDataReader;
use parquet::schema::types::Type;
use stormglass_inputs::decoding::take_varint;
use stormglass_runner::panics;

use crate::errors::Fallible;

const MAX_FIELDS: usize = 4096;
/// Maximum nesting depth. A list or a map takes two levels.
const MAX_LEVELS: usize = 64;
const STACK_BYTES_PER_LEVEL: usize = 16 << 10;

/// Fails if the schema in the footer of `file` has too many fields or levels.
pub(super) fn check(file: &[u8]) -> Fallible<()> {
    // The library says what is wrong with a file without a footer.
    let Some(footer) = footer(file) else { return Ok(()) };
    let fields = count_fields(footer).ok_or("it does not begin with a version and a schema")?;
    if fields > MAX_FIELDS as u64 {
        return Err(format!("its schema exceeds {MAX_FIELDS} fields: export fewer columns").into());
    }
    // The depth is known only after parsing, so this stack has room for a level for each field.
    let thread = std::thread::Builder::new().stack_size(MAX_FIELDS * STACK_BYTES_PER_LEVEL);
    let parse =
        || ParquetMetaDataReader::decode_schema(footer).map(|schema| levels(schema.root_schema()));
    let parsed = std::thread::scope(|scope| {
        thread
            .spawn_scoped(scope, || panics::catch(parse).ok())
            .map(|handle| handle.join().ok().flatten())
    })?;
    if parsed.ok_or("its schema cannot be decoded")?? > MAX_LEVELS {
        return Err(format!("its schema exceeds {MAX_LEVELS} levels: export flatter rows").into());
    }
    Ok(())
}

/// Returns the file's metadata, which precedes its 4-byte length and the final magic bytes.
fn footer(file: &[u8]) -> Option<&[u8]> {
    let (rest, size) = file.strip_suffix(b"PAR1")?.split_last_chunk()?;
    rest.get(rest.len().checked_sub(u32::from_le_bytes(*size) as usize)?..)
}

/// Returns the number of fields in the schema, without parsing it. In Thrift's compact protocol,
/// the footer begins with the version (field header `0x15`) and the list of schema elements
/// (`0x19`). The first element is the root, which is not counted.
fn count_fields(footer: &[u8]) -> Option<u64> {
    let mut rest = footer.strip_prefix(&[0x15])?;
    take_varint(&mut rest)?;
    let (header, mut rest) = rest.strip_prefix(&[0x19])?.split_first()?;
    // The high four bits are the length of the list, or 15 if the length follows as a varint.
    let length = if header >> 4 == 15 { take_varint(&mut rest)? } else { u64::from(header >> 4) };
    length.checked_sub(1)
}

fn levels(ty: &Type) -> usize {
    let fields = if ty.is_group() { ty.get_fields() } else { &[] };
    fields.iter().map(|field| 1 + levels(field)).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use parquet::file::writer::SerializedFileWriter;
    use parquet::schema::parser::parse_message_type;

    use super::*;

    fn decode(groups: usize, leaves: usize) -> Result<(), String> {
        let leaves = String::from_iter((0..leaves).map(|n| format!("required int32 n{n};")));
        let fields = "required group g {".repeat(groups) + &leaves + &"}".repeat(groups);
        let schema = parse_message_type(&format!("message m {{ {fields} }}")).unwrap();
        let writer = SerializedFileWriter::new(Vec::new(), schema.into(), Default::default());
        crate::parquet::decode(writer.unwrap().into_inner().unwrap(), &mut |_| true)
    }

    #[test]
    fn a_schema_has_limited_levels_and_fields() {
        assert_eq!((decode(MAX_LEVELS - 1, 1), decode(0, MAX_FIELDS)), (Ok(()), Ok(())));
        assert!(decode(MAX_LEVELS, 1).unwrap_err().contains("64 levels"));
        assert!(decode(0, MAX_FIELDS + 1).unwrap_err().contains("4096 fields"));
    }
}
