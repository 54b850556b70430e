//! Parquet files, read row by row without Arrow. `pages` bounds the memory of a row group, and
//! `schema` the depth of a row.

use bytes::Bytes;
use parquet::basic::{ConvertedType, LogicalType, TimeUnit, Type as PhysicalType};
use parquet::data_type::Int96;
use parquet::file::metadata::{ParquetMetaDataOptions, ParquetMetaDataReader};
use parquet::file::reader::RowGroupReader;
use parquet::record::{Field, Row};
use parquet::schema::types::{SchemaDescriptor, Type, TypePtr};
use stormglass_inputs::decoding::{RowConsumer, SampleValue};

use crate::errors::guarded;

mod pages;
mod schema;

/// Passes each row of a file to `consume`, until it returns `false`.
pub(crate) fn decode(file: Vec<u8>, consume: &mut RowConsumer<'_>) -> Result<(), String> {
    // `place` names the part of the file that is being read, for error messages.
    guarded(|place| {
        *place = format!("footer before byte {}", file.len());
        schema::check(&file)?;
        let file = Bytes::from(file);
        let metadata = ParquetMetaDataReader::new().parse_and_finish(&file)?;
        let schema = metadata.file_metadata().schema_descr().root_schema_ptr();
        let stored = SchemaDescriptor::new(with_int96_as_bytes(&schema));
        let options = ParquetMetaDataOptions::new().with_schema(stored.into());
        let reader = ParquetMetaDataReader::new().with_metadata_options(Some(options));
        let metadata = reader.parse_and_finish(&file)?;
        let declared = metadata.file_metadata().num_rows();
        let rows: i128 =
            metadata.row_groups().iter().map(|group| i128::from(group.num_rows())).sum();
        if rows != i128::from(declared) {
            return Err(
                format!("it declares {declared} rows, but its row groups have {rows}").into()
            );
        }
        for (number, group) in (1..).zip(metadata.row_groups()) {
            *place = format!("row group {number}");
            if group.num_rows() == 0 {
                continue;
            }
            for row in pages::RowGroup::read(&file, group)?.get_row_iter(None)? {
                if !consume(convert_row(&row?, &schema)) {
                    return Ok(());
                }
            }
        }
        Ok(())
    })
}

/// Declares the timestamps of the type INT96, which Spark and Hive write, as their 12 bytes. The
/// library would cut them to milliseconds.
fn with_int96_as_bytes(ty: &TypePtr) -> TypePtr {
    let mut ty = Type::clone(ty);
    match &mut ty {
        Type::PrimitiveType {
            physical_type: stored @ PhysicalType::INT96, type_length, ..
        } => {
            *stored = PhysicalType::FIXED_LEN_BYTE_ARRAY;
            *type_length = 12;
        }
        Type::PrimitiveType { .. } => {}
        Type::GroupType { fields, .. } => {
            *fields = fields.iter().map(with_int96_as_bytes).collect()
        }
    }
    ty.into()
}

fn int96_timestamp(bytes: &[u8]) -> SampleValue {
    let words = bytes.as_chunks().0.iter().map(|word| u32::from_le_bytes(*word));
    let time = Int96::from(Vec::from_iter(words));
    // Nanoseconds reach only from 1677 to 2262.
    match time.to_micros().checked_mul(1_000) {
        Some(_) => SampleValue::Timestamp(time.to_nanos(), 9),
        None => SampleValue::Timestamp(time.to_micros(), 6),
    }
}

fn convert_row(row: &Row, ty: &Type) -> SampleValue {
    let fields = row.get_column_iter().zip(ty.get_fields());
    SampleValue::Row(fields.map(|((name, field), ty)| (name.clone(), convert(field, ty))).collect())
}

/// Converts a field by its schema, because a `Field` has lost logical types such as nanosecond
/// times.
fn convert(field: &Field, ty: &Type) -> SampleValue {
    use SampleValue as V;
    let digits = |unit: &TimeUnit| match unit {
        TimeUnit::MILLIS => 3,
        TimeUnit::MICROS => 6,
        TimeUnit::NANOS => 9,
    };
    let logical = ty.get_basic_info().logical_type_ref();
    match *field {
        Field::Null => V::Null,
        Field::Bool(flag) => V::Bool(flag),
        Field::Byte(number) => V::Integer(number.into()),
        Field::Short(number) => V::Integer(number.into()),
        Field::Int(number) => V::Integer(number.into()),
        Field::Long(number) => match logical {
            Some(LogicalType::Timestamp(time)) => V::Timestamp(number, digits(&time.unit)),
            Some(LogicalType::Time(time)) => V::Time(number, digits(&time.unit)),
            _ => V::Integer(number.into()),
        },
        Field::UByte(number) => V::Integer(number.into()),
        Field::UShort(number) => V::Integer(number.into()),
        Field::UInt(number) => V::Integer(number.into()),
        Field::ULong(number) => V::Integer(number.into()),
        Field::Float16(number) => V::float(number.to_f32()),
        Field::Float(number) => V::float(number),
        Field::Double(number) => V::float(number),
        Field::Decimal(ref number) => V::Decimal(number.data().into(), number.scale().into()),
        Field::Str(ref text) => V::Text(text.clone()),
        Field::Bytes(ref bytes) if ty.get_physical_type() == PhysicalType::INT96 => {
            int96_timestamp(bytes.data())
        }
        Field::Bytes(ref bytes) => match (logical, apache_avro::Uuid::from_slice(bytes.data())) {
            (Some(LogicalType::Uuid), Ok(id)) => V::Text(id.to_string()),
            _ => V::Bytes(bytes.data().into()),
        },
        Field::Date(days) => V::Date(days.into()),
        Field::TimeMillis(time) => V::Time(time.into(), 3),
        Field::TimeMicros(time) => V::Time(time, 6),
        Field::TimestampMillis(time) => V::Timestamp(time, 3),
        Field::TimestampMicros(time) => V::Timestamp(time, 6),
        Field::Group(ref row) => convert_row(row, ty),
        Field::ListInternal(ref list) => convert_list(list.elements(), ty),
        Field::MapInternal(ref map) => {
            let (types, entries) = (ty.get_fields()[0].get_fields(), map.entries().iter());
            let pairs =
                entries.map(|entry| (convert(&entry.0, &types[0]), convert(&entry.1, &types[1])));
            V::Map(pairs.collect())
        }
    }
}

/// Converts a list, whose element type is nested at a depth that depends on the writer.
///
/// Source: the rules for backward compatibility in Parquet's `LogicalTypes.md`.
fn convert_list(items: &[Field], ty: &Type) -> SampleValue {
    let list = |ty: &Type| SampleValue::List(items.iter().map(|item| convert(item, ty)).collect());
    let is_annotated =
        |ty: &Type| ty.is_group() && ty.get_basic_info().converted_type() != ConvertedType::NONE;
    if !is_annotated(ty) {
        return list(ty);
    }
    let repeated = &*ty.get_fields()[0];
    // In the legacy two-level layout, the repeated field is the element. In the standard
    // three-level layout, it is a group that wraps the element.
    let has_two_levels = repeated.is_primitive()
        || repeated.get_fields().len() > 1
        || !is_annotated(repeated)
            && (repeated.name() == "array" || repeated.name().ends_with("_tuple"));
    match items {
        _ if !has_two_levels => list(&repeated.get_fields()[0]),
        // The library wraps such a list in another one.
        [inner @ Field::ListInternal(_)] => convert(inner, repeated),
        _ => list(repeated),
    }
}

#[cfg(test)]
mod tests {
    use parquet::data_type::Int96Type;
    use parquet::file::writer::SerializedFileWriter;
    use parquet::schema::parser::parse_message_type;

    use super::*;

    #[test]
    fn int96_timestamps_keep_their_digits() {
        const JULIAN_1970: u32 = 2_440_588;
        let schema = parse_message_type("message m { optional int96 at; }").unwrap();
        let mut writer =
            SerializedFileWriter::new(Vec::new(), schema.into(), Default::default()).unwrap();
        let mut group = writer.next_row_group().unwrap();
        let mut column = group.next_column().unwrap().unwrap();
        let times = [0, 1_000_000].map(|day| Int96::from(vec![1_234_567, 0, JULIAN_1970 + day]));
        column.typed::<Int96Type>().write_batch(&times, Some(&[1, 0, 1]), None).unwrap();
        column.close().unwrap();
        group.close().unwrap();
        let mut rows = Vec::new();
        let mut keep = |row| {
            rows.push(row);
            true
        };
        decode(writer.into_inner().unwrap(), &mut keep).unwrap();
        let expected = [
            SampleValue::Timestamp(1_234_567, 9),
            SampleValue::Null,
            SampleValue::Timestamp(86_400_000_000_001_234, 6),
        ];
        assert_eq!(rows, expected.map(|time| SampleValue::Row(vec![("at".into(), time)])));
    }
}
