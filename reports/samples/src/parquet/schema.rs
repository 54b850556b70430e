//! Limits of a schema. The library recurses once for each level, also while it parses the footer.

use parquet::file::metadata::ParquetMetaDataReader;
use parquet::schema::types::Type;
use stormglass_inputs::decoding::take_varint;
use stormglass_runner::panics;

use crate::errors::Fallible;

const MAX_FIELDS: usize = 4096;
/// A list or a map takes two.
const MAX_LEVELS: usize = 64;
const STACK_BYTES_PER_LEVEL: usize = 16 << 10;

pub(super) fn check(file: &[u8]) -> Fallible<()> {
    // The library says what is wrong with a file without a footer.
    let Some(footer) = footer(file) else { return Ok(()) };
    let fields = count_fields(footer).ok_or("it does not begin with a version and a schema")?;
    if fields > MAX_FIELDS as u64 {
        return Err(format!("its schema exceeds {MAX_FIELDS} fields: export fewer columns").into());
    }
    // The depth is known only after parsing, so this stack has room for a level for each field.
    let thread = std::thread::Builder::new().stack_size(MAX_FIELDS * STACK_BYTES_PER_LEVEL);
    let parse = || ParquetMetaDataReader::decode_schema(footer).map(|it| levels(it.root_schema()));
    let parsed = std::thread::scope(|scope| {
        thread.spawn_scoped(scope, || panics::catch(parse).ok()).map(|it| it.join().ok().flatten())
    })?;
    if parsed.ok_or("its schema cannot be decoded")?? > MAX_LEVELS {
        return Err(format!("its schema exceeds {MAX_LEVELS} levels: export flatter rows").into());
    }
    Ok(())
}

fn footer(file: &[u8]) -> Option<&[u8]> {
    let (rest, size) = file.strip_suffix(b"PAR1")?.split_last_chunk()?;
    rest.get(rest.len().checked_sub(u32::from_le_bytes(*size) as usize)?..)
}

/// Reads Thrift's compact protocol: an integer, and then the length of a list that has the root.
fn count_fields(footer: &[u8]) -> Option<u64> {
    let mut rest = footer.strip_prefix(&[0x15])?;
    take_varint(&mut rest)?;
    let (header, mut rest) = rest.strip_prefix(&[0x19])?.split_first()?;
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
