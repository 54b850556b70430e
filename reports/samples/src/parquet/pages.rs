//! Reads the pages of a Parquet row group within a memory budget. The `parquet` crate allocates
//! whatever sizes and counts a page declares, so they are checked here before it decodes the
//! values.

use std::sync::Arc;

use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use parquet::basic::{CompressionCodec, Encoding, Type as PhysicalType};
use parquet::bloom_filter::Sbbf;
use parquet::column::page::{Page, PageMetadata, PageReader};
use parquet::column::reader::ColumnReaderImpl;
use parquet::data_type::{AsBytes, ByteArrayType, DataType, FixedLenByteArrayType, Int32Type};
use parquet::errors::Result;
use parquet::file::metadata::{ColumnChunkMetaData, RowGroupMetaData};
use parquet::file::reader::RowGroupReader;
use parquet::file::serialized_reader::SerializedPageReader;
use parquet::record::Field;
use parquet::record::reader::RowIter;
use parquet::schema::types::{ColumnDescriptor, Type};
use stormglass_inputs::decoding::{MAX_SAMPLE_BYTES, take_varint, too_large};

use crate::compression;
use crate::errors::Fallible;

pub(super) struct RowGroup<'a> {
    metadata: &'a RowGroupMetaData,
    /// The uncompressed pages of each column.
    columns: Vec<Vec<Page>>,
}

impl<'a> RowGroup<'a> {
    pub(super) fn read(file: &Bytes, metadata: &'a RowGroupMetaData) -> Fallible<Self> {
        let (rows, mut budget) = (metadata.num_rows().try_into()?, MAX_SAMPLE_BYTES);
        let columns = metadata.columns().iter().map(|column| {
            read_pages(file, column, rows, &mut budget)
                .map_err(|why| format!("column `{}`: {why}", column.column_path().string()).into())
        });
        Ok(RowGroup { metadata, columns: columns.collect::<Fallible<_>>()? })
    }
}

/// Reads and decompresses the pages of a column. Subtracts the memory that the pages and their
/// decoded values need from `budget`.
fn read_pages(
    file: &Bytes,
    column: &ColumnChunkMetaData,
    rows: usize,
    budget: &mut usize,
) -> Fallible<Vec<Page>> {
    // Declare the column uncompressed, so that the library returns the raw pages and they can be
    // decompressed here with a limit.
    let stored =
        column.clone().into_builder().set_compression_codec(CompressionCodec::UNCOMPRESSED);
    let (mut pages, mut values) = (Vec::new(), 0);
    for page in SerializedPageReader::new(Arc::new(file.clone()), &stored.build()?, rows, None)? {
        let mut page = page?;
        decompress(&mut page, column, *budget)?;
        // All values of a dictionary are in memory at once. So may be those of a list column,
        // because they can all belong to one row.
        let is_resident = page.is_dictionary_page() || column.column_descr().max_rep_level() > 0;
        let per_value = if is_resident { size_of::<Field>() } else { size_of::<i32>() };
        let size = page.buffer().len() + size_of::<Page>() + page.num_values() as usize * per_value;
        *budget = budget.checked_sub(size).ok_or_else(|| too_large("the row group"))?;
        let copied = prefix_bytes(&page, column.column_descr())
            .ok_or("the lengths in a page are corrupt")?;
        *budget = budget.checked_sub(copied).ok_or_else(|| too_large("the row group"))?;
        values += if page.is_data_page() { i64::from(page.num_values()) } else { 0 };
        pages.push(page);
    }
    if column.num_values() != values {
        return Err(format!("it declares {} values, but has {values}", column.num_values()).into());
    }
    let copied = match column.column_type() {
        _ if column.column_descr().max_rep_level() == 0 => 0,
        PhysicalType::BYTE_ARRAY => longest_row::<ByteArrayType>(column, &pages)?,
        PhysicalType::FIXED_LEN_BYTE_ARRAY => longest_row::<FixedLenByteArrayType>(column, &pages)?,
        _ => 0,
    };
    *budget = budget.checked_sub(copied).ok_or_else(|| too_large("a row with its row group"))?;
    Ok(pages)
}

/// Returns the largest number of string bytes in any row. In the pages, strings share a dictionary,
/// but a decoded row copies each one.
fn longest_row<T: DataType>(column: &ColumnChunkMetaData, pages: &[Page]) -> Result<usize> {
    let pages = Box::new(Pages(Vec::from(pages).into_iter()));
    let mut reader = ColumnReaderImpl::<T>::new(column.column_descr_ptr(), pages);
    let mut longest = 0;
    loop {
        let (mut nulls, mut repeats, mut values) = (Vec::new(), Vec::new(), Vec::<T::T>::new());
        if let (0, _, 0) =
            reader.read_records(1, Some(&mut nulls), Some(&mut repeats), &mut values)?
        {
            return Ok(longest);
        }
        longest = usize::max(longest, values.iter().map(|value| value.as_bytes().len()).sum());
    }
}

/// Returns the size of the repetition and definition levels of a version 2 page, which precede the
/// values and are never compressed. Returns 0 for other pages.
fn uncompressed_levels(page: &Page) -> usize {
    match *page {
        Page::DataPageV2 { def_levels_byte_len, rep_levels_byte_len, .. } => {
            def_levels_byte_len as usize + rep_levels_byte_len as usize
        }
        _ => 0,
    }
}

fn decompress(page: &mut Page, column: &ColumnChunkMetaData, limit: usize) -> Fallible<()> {
    /// Highest ratio that LZ4 reaches.
    const LZ4_RATIO: usize = 255;
    let start = uncompressed_levels(page);
    let (Page::DataPage { buf, .. }
    | Page::DictionaryPage { buf, .. }
    | Page::DataPageV2 { buf, is_compressed: true, .. }) = page
    else {
        return Ok(());
    };
    let (levels, data) = buf.split_at_checked(start).ok_or("a page ends within its levels")?;
    let plain = match column.compression_codec() {
        _ if data.is_empty() => return Ok(()),
        CompressionCodec::UNCOMPRESSED => return Ok(()),
        CompressionCodec::SNAPPY => compression::snappy(data, limit)?,
        CompressionCodec::GZIP => compression::inflate(MultiGzDecoder::new(data), limit)?,
        CompressionCodec::ZSTD => compression::zstandard(data, limit)?,
        CompressionCodec::LZ4_RAW => {
            let size = usize::try_from(column.uncompressed_size())?.min(data.len() * LZ4_RATIO);
            lz4_flex::block::decompress(data, size.min(limit)).map_err(|why| why.to_string())?
        }
        codec => return Err(format!("its codec is {codec}: use snappy, gzip or zstd").into()),
    };
    *buf = [levels, &plain[..]].concat().into();
    Ok(())
}

/// Returns the bytes that strings in a delta encoding copy from their predecessors, or `None` if
/// the page declares more lengths than values.
fn prefix_bytes(page: &Page, column: &ColumnDescriptor) -> Option<usize> {
    // The number of delta-encoded sequences before the string data: lengths only, or prefix lengths
    // and suffix lengths.
    let sequences = match page.encoding() {
        Encoding::DELTA_LENGTH_BYTE_ARRAY => 1,
        Encoding::DELTA_BYTE_ARRAY => 2,
        _ => return Some(0),
    };
    let mut rest = page.buffer().get(uncompressed_levels(page)..)?;
    // In a version 1 page, skip the levels, each of which is prefixed with its size.
    if let Page::DataPage { rep_level_encoding: repeats, def_level_encoding: nulls, .. } = *page {
        let levels = [(column.max_rep_level(), repeats), (column.max_def_level(), nulls)];
        for (_, encoding) in levels.into_iter().filter(|(level, _)| *level > 0) {
            let (size, tail) = rest.split_first_chunk().filter(|_| encoding == Encoding::RLE)?;
            rest = tail.get(u32::from_le_bytes(*size) as usize..)?;
        }
    }
    let lengths = page.buffer().slice_ref(rest);
    (0..sequences).try_for_each(|_| skip_deltas(&mut rest, page.num_values().into()))?;
    if sequences == 2 { sum_deltas(lengths) } else { Some(0) }
}

/// Sums the delta-encoded lengths at the front of `buf`, by having the library decode them as a
/// column of integers.
fn sum_deltas(buf: Bytes) -> Option<usize> {
    let mut header = &buf[..];
    let [_, _, count] = [(); 3].map(|()| take_varint(&mut header));
    let num_values = u32::try_from(count?).ok()?;
    let page = Page::DataPage {
        buf,
        num_values,
        encoding: Encoding::DELTA_BINARY_PACKED,
        def_level_encoding: Encoding::RLE,
        rep_level_encoding: Encoding::RLE,
        statistics: None,
    };
    let ty = Type::primitive_type_builder("length", PhysicalType::INT32).build().ok()?;
    let column = Arc::new(ColumnDescriptor::new(Arc::new(ty), 0, 0, "length".into()));
    let (pages, mut lengths) = (Box::new(Pages(vec![page].into_iter())), Vec::<i32>::new());
    let mut reader = ColumnReaderImpl::<Int32Type>::new(column, pages);
    reader.read_records(num_values as usize, None, None, &mut lengths).ok()?;
    lengths.into_iter().map(|length| usize::try_from(length).ok()).sum()
}

/// Skips one `DELTA_BINARY_PACKED` sequence at the front of `bytes`. Returns `None` if it is
/// corrupt or declares more than `limit` numbers.
fn skip_deltas(bytes: &mut &[u8], limit: u64) -> Option<()> {
    let [per_block, miniblocks, count, first] = [(); 4].map(|()| take_varint(bytes));
    let per_miniblock = per_block?.checked_div(miniblocks?)?;
    let mut remaining = first.and(count).filter(|count| *count <= limit)?.saturating_sub(1);
    while remaining > 0 {
        take_varint(bytes)?;
        for width in bytes.split_off(..usize::try_from(miniblocks?).ok()?)? {
            let bits = if remaining > 0 { per_miniblock.checked_mul((*width).into())? } else { 0 };
            *bytes = bytes.get(usize::try_from(bits / 8).ok()?..)?;
            remaining = remaining.saturating_sub(per_miniblock);
        }
    }
    Some(())
}

impl RowGroupReader for RowGroup<'_> {
    fn metadata(&self) -> &RowGroupMetaData {
        self.metadata
    }
    fn num_columns(&self) -> usize {
        self.columns.len()
    }
    fn get_column_page_reader(&self, column: usize) -> Result<Box<dyn PageReader>> {
        Ok(Box::new(Pages(self.columns[column].clone().into_iter())))
    }
    fn get_column_bloom_filter(&self, _: usize) -> Option<&Sbbf> {
        None
    }
    fn get_row_iter(&self, projection: Option<Type>) -> Result<RowIter<'_>> {
        RowIter::from_row_group(projection, self)
    }
}

struct Pages(std::vec::IntoIter<Page>);

impl Iterator for Pages {
    type Item = Result<Page>;

    fn next(&mut self) -> Option<Result<Page>> {
        self.0.next().map(Ok)
    }
}

impl PageReader for Pages {
    fn get_next_page(&mut self) -> Result<Option<Page>> {
        Ok(self.0.next())
    }
    fn peek_next_page(&mut self) -> Result<Option<PageMetadata>> {
        Ok(self.0.as_slice().first().map(|page| PageMetadata {
            num_rows: None,
            num_levels: Some(page.num_values() as usize),
            is_dict: page.is_dictionary_page(),
        }))
    }
    fn skip_next_page(&mut self) -> Result<()> {
        self.get_next_page().map(drop)
    }
}

#[cfg(test)]
mod tests {
    use parquet::file::properties::WriterProperties;
    use parquet::file::writer::SerializedFileWriter;
    use parquet::schema::parser::parse_message_type;

    use super::*;

    #[test]
    fn each_copy_of_a_string_counts() {
        let fits = |has_dictionary: bool, rows: usize, mut budget: usize| {
            let schema = parse_message_type("message m { repeated binary text; }").unwrap();
            let options = WriterProperties::builder().set_dictionary_enabled(has_dictionary);
            let options = Arc::new(options.set_encoding(Encoding::DELTA_BYTE_ARRAY).build());
            let mut writer = SerializedFileWriter::new(Vec::new(), schema.into(), options).unwrap();
            let mut group = writer.next_row_group().unwrap();
            let mut column = group.next_column().unwrap().unwrap();
            let texts = vec![parquet::data_type::ByteArray::from(vec![b'a'; 1000]); 100];
            let repeats = Vec::from_iter((0..100).map(|at| i16::from(at >= rows)));
            let typed = column.typed::<ByteArrayType>();
            typed.write_batch(&texts, Some(&[1; 100]), Some(&repeats)).unwrap();
            column.close().unwrap();
            let group = group.close().unwrap();
            let file = Bytes::from(writer.into_inner().unwrap());
            read_pages(&file, group.column(0), rows, &mut budget).is_ok()
        };
        assert!(fits(true, 100, 20_000));
        assert!(fits(true, 1, 120_000) && !fits(true, 1, 100_000));
        assert!(fits(false, 100, 120_000) && !fits(false, 100, 100_000));
    }

    #[test]
    fn a_page_has_no_more_lengths_than_values() {
        let five_lengths = [0x80, 1, 4, 5, 2, 0, 1, 9, 9, 9, 0, 0, 0, 0, b'a'];
        let mut rest = &five_lengths[..];
        assert_eq!((skip_deltas(&mut rest, 5), rest), (Some(()), &b"a"[..]));
        assert_eq!(skip_deltas(&mut &five_lengths[..], 4), None);
    }

    #[test]
    fn the_pages_of_a_row_group_share_a_budget() {
        let file = Bytes::from_static(include_bytes!("../../tests/files/snappy.parquet"));
        let reader = parquet::file::metadata::ParquetMetaDataReader::new();
        let metadata = reader.parse_and_finish(&file).unwrap();
        let read =
            |budget: &mut usize| read_pages(&file, metadata.row_group(0).column(0), 2, budget);
        let mut budget = 10_000;
        assert!(read(&mut budget).is_ok() && read(&mut (10_000 - budget)).is_ok());
        assert!(read(&mut (9_999 - budget)).is_err());
    }
}
