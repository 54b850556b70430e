//! Reads a whole sample outside of a run: to measure it, to copy it, or for an application.

use std::collections::BTreeSet;

use stormglass_format::SampleSize;
use stormglass_format::problem::Diagnostic;
use stormglass_sql_plan::{TableDescription, is_hidden};

use super::reader::SampleReader;
use super::{Sample, SampleFormat};
use crate::file::fields::RecordFields;
use crate::file::{Batch, ByteLines, InputFile, Loader, is_csv};

impl Sample<'_> {
    /// Adds the records to `size`. Returns `None` at the first error.
    fn measure(self, size: &mut SampleSize) -> Option<()> {
        let mut file = (self.loader)(self.name).ok()?;
        if let Some(entries) = &file.entries {
            return entries.iter().filter(|entry| !is_hidden(entry)).try_for_each(|entry| {
                Sample { name: &format!("{}/{entry}", self.name), ..self }.measure(size)
            });
        }
        match self.format(&mut file).ok()? {
            SampleFormat::Dump(dump) => {
                let mut lines = ByteLines::new(file.reader);
                while let Some(line) = lines.next_line().ok()? {
                    let Some(parsed) = dump.parse(line, size.records == 0).ok()? else { continue };
                    let partition = parsed.partition_in(self.table).ok()?;
                    size.partitions = size.partitions.max(partition.map(|number| number + 1));
                    size.records += 1;
                }
            }
            _ if self.table.is_some() => size.records += 1,
            format => {
                for batch in SampleReader::new(self).batches(format, file, usize::MAX).ok()? {
                    size.records += batch.ok()?.records.len() as u64;
                }
            }
        }
        Some(())
    }
}

/// Reads a sample for an application, which has no table. `key` names the key column of a CSV file.
/// With `is_for_avro`, the rows of a CSV file become JSON objects, and bytes in the rows of a
/// binary file are in Avro's JSON encoding.
///
/// # Errors
/// If the file cannot be read, or is ambiguous.
pub fn read_sample(
    name: &str,
    key: Option<&str>,
    is_for_avro: bool,
    loader: &Loader<'_>,
) -> Result<(SampleFormat, Vec<Batch>), Diagnostic> {
    let sample = Sample { name, is_csv: is_csv(name), table: None, loader };
    let mut file = loader(name).map_err(|why| Diagnostic::new("", why))?;
    let format = sample.format(&mut file)?;
    let mut reader = SampleReader { is_for_avro, ..SampleReader::new(sample) };
    if format == SampleFormat::Csv {
        reader.named = RecordFields { key, ..reader.named };
    }
    Ok((format, reader.batches(format, file, usize::MAX)?.collect::<Result<_, _>>()?))
}

/// Measures a file, or the visible files below a folder. The first error counts as the last record;
/// it is reported when the input is built.
pub fn measure(name: &str, table: Option<&TableDescription>, loader: &Loader<'_>) -> SampleSize {
    let mut size = SampleSize::default();
    let has_error =
        Sample { name, is_csv: is_csv(name), table, loader }.measure(&mut size).is_none();
    size.records += u64::from(has_error);
    size
}

/// Returns a dump of a topic without the headers of its records, and the names of those. Returns
/// `None` for a sample in any other format.
pub fn split_headers(
    name: &str,
    table: Option<&TableDescription>,
    mut file: InputFile,
) -> Option<(Vec<u8>, BTreeSet<String>)> {
    let no_files: &Loader<'_> = &|_| Err(String::new());
    let sample = Sample { name, is_csv: is_csv(name), table, loader: no_files };
    let SampleFormat::Dump(dump) = sample.format(&mut file).ok()? else { return None };
    let mut lines = ByteLines::new(file.reader);
    let mut kept = Vec::new();
    let mut names = BTreeSet::new();
    while let Some(line) = lines.next_line().ok()? {
        let record = dump.parse(line, false).ok().flatten();
        let headers = record.map_or(Vec::new(), |record| record.headers);
        let reduced = if headers.is_empty() { None } else { dump.without_headers(line) };
        kept.extend_from_slice(reduced.as_deref().unwrap_or(line));
        kept.push(b'\n');
        names.extend(headers.into_iter().map(|(name, _)| name));
    }
    Some((kept, names))
}
