//! Parquet files, read row by row without Arrow. `pages` bounds the memory of a row group, and
//! `schema` the depth of a row.

use bytes::Bytes;
use parquet::basic::{ConvertedType, LogicalType, TimeUnit};
use parquet::file::metadata::ParquetMetaDataReader;
use parquet::file::reader::RowGroupReader;
use parquet::record::{Field, Row};
use parquet::schema::types::Type;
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
                if !consume(convert_row(&row?, metadata.file_metadata().schema())) {
                    return Ok(());
                }
            }
        }
        Ok(())
    })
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
