//! Turns a sample of any format into the records of its topic.

use std::collections::BTreeMap;

use stormglass_api::component::{Record, Spout};
use stormglass_format::problem::Diagnostic;
use stormglass_sim::time::Instant;
use stormglass_sql_plan::{TableCodec, TableConnector, TableDescription};

use super::csv::SampleCsvParser;
use super::dump::{self, DumpFormat};
use super::json::{JsonWriter, from_json};
use super::options::{declares, option};
use super::{COLUMNS_HELP, Sample, SampleFormat};
use crate::decoding::{Decoders, MessageDecoder, SampleValue};
use crate::file::fields::RecordFields;
use crate::file::jsonl::JsonlParser;
use crate::file::whole_record::WholeRecord;
use crate::file::{Batch, ByteLines, FileRecords, InputFile};
use crate::records::tables::TopicTable;

pub(crate) type Batches<'a> = Box<dyn Iterator<Item = Result<Batch, Diagnostic>> + 'a>;

#[derive(Clone, Copy)]
pub(crate) struct SampleReader<'a> {
    pub(crate) sample: Sample<'a>,
    pub(crate) topic: Option<TopicTable<'a>>,
    pub(crate) readers: &'a [&'a dyn Spout],
    pub(crate) named: RecordFields<'a>,
    /// Turns a line of JSON into the record that spouts read.
    pub(crate) read_line: &'a dyn Fn(Record) -> Result<Record, String>,
    pub(crate) partitions: u16,
    pub(crate) may_be_empty: bool,
    /// Whether the values will be encoded with an Avro schema.
    pub(crate) is_for_avro: bool,
    /// Whether rows and lines that would be refused reach the job.
    pub(crate) is_lenient: bool,
    /// Whether the columns that a CSV header lacks are matched by position.
    pub(crate) is_by_position: bool,
    /// Whether the records of a dump keep their headers even if the script does not read them.
    pub(crate) keeps_unread_headers: bool,
}

/// Converts the keys or the values in a dump to the JSON that replaces their format.
struct Transcoder<'a> {
    writer: JsonWriter<'a>,
    is_avro: bool,
    protobuf: Option<Result<MessageDecoder, Diagnostic>>,
}

impl<'a> Transcoder<'a> {
    fn new(reader: SampleReader<'a>, decoders: Decoders, side: &str) -> Self {
        let sample = reader.sample;
        let is_avro = declares(sample.table, side, "avro");
        let mut writer = JsonWriter::new(sample.table, side);
        writer.reads_avro_json = is_avro;
        writer.is_lenient = reader.is_lenient;
        let is_protobuf = declares(sample.table, side, "protobuf");
        let protobuf = is_protobuf.then(|| sample.message_decoder(decoders, side));
        Transcoder { writer, is_avro, protobuf }
    }

    fn convert(&self, bytes: Vec<u8>) -> Result<Vec<u8>, String> {
        const BINARY_AVRO: &str = "this is Avro without its schema; let the consumer decode it: \
            `kcat -J -s value=avro -r REGISTRY`, with `-s avro` also for keys";
        let json = || from_json(str::from_utf8(&bytes).ok()?, 0);
        let row = match &self.protobuf {
            Some(_) if bytes.starts_with(b"{") && json().is_some() => return Ok(bytes),
            Some(Ok(decode)) => decode(&bytes)?,
            Some(Err(Diagnostic { source, message, help, .. })) => {
                return Err(format!("`{source}`: {message}; {}", help.as_deref().unwrap_or("")));
            }
            None if self.is_avro => json().ok_or(match bytes.first() {
                Some(b'{') => "this is not a complete JSON object",
                _ => BINARY_AVRO,
            })?,
            None => return Ok(bytes),
        };
        self.writer.record(&row).map(String::into_bytes)
    }
}

/// The latest offset of each topic and partition in a dump.
#[derive(Default)]
struct Offsets(BTreeMap<(Option<String>, Option<u16>), u64>);

impl Offsets {
    /// Checks that a run, which counts offsets from 0, reads the records that Flink would. Returns
    /// a message and a remedy.
    fn check(
        &mut self,
        record: &WholeRecord,
        table: Option<&TableDescription>,
    ) -> Result<(), (String, &'static str)> {
        let Some(offset) = record.offset else { return Ok(()) };
        let previous = self.0.insert((record.topic.clone(), record.partition), offset);
        if let Some(previous) =
            previous.filter(|previous| record.partition.is_some() && *previous >= offset)
        {
            let message = format!("offset {offset} follows offset {previous} of its partition");
            return Err((message, "keep each record once, in the order of its partition"));
        }
        let simulated = previous.map_or(0, |previous| previous.saturating_add(1));
        let keys = ["scan.startup.mode", "scan.bounded.mode"].into_iter();
        let mut modes = keys.filter_map(|key| table?.option(key));
        if offset != simulated && modes.any(|mode| mode.eq_ignore_ascii_case("specific-offsets")) {
            let message = format!(
                "the table scans 'specific-offsets', but offset {offset} becomes {simulated} in a \
                 run"
            );
            return Err((
                message,
                "dump only the scanned records, and scan from 'earliest-offset'",
            ));
        }
        Ok(())
    }
}

impl<'a> SampleReader<'a> {
    /// Creates a reader for a job without tables and spouts.
    pub(crate) fn new(sample: Sample<'a>) -> Self {
        SampleReader {
            sample,
            topic: None,
            readers: &[],
            named: RecordFields::default(),
            read_line: &Ok,
            partitions: u16::MAX,
            may_be_empty: true,
            is_for_avro: false,
            is_lenient: false,
            is_by_position: false,
            keeps_unread_headers: false,
        }
    }

    pub(super) fn codec(self) -> Option<TableCodec<'a>> {
        self.topic?.codec()
    }

    /// Returns the first `limit` records of a file.
    pub(crate) fn batches(
        self,
        format: SampleFormat,
        file: InputFile,
        limit: usize,
    ) -> Result<Batches<'a>, Diagnostic> {
        let name = self.sample.name;
        Ok(match format {
            SampleFormat::Csv => {
                Box::new(FileRecords::new(name, file.reader, SampleCsvParser::new(self)?, limit))
            }
            SampleFormat::Lines(format) => {
                let convert = move |line: Record| {
                    if !self.is_lenient {
                        dump::check_is_value(&line.text, self.sample.table)?;
                    }
                    self.checked((self.read_line)(line)?)
                };
                let ignores_errors = option(self.sample.table, "value", "json.ignore-parse-errors")
                    .is_some_and(|value| value.eq_ignore_ascii_case("true"));
                let parser = JsonlParser {
                    name,
                    format,
                    keeps_invalid: ignores_errors || self.is_lenient,
                    named: self.named,
                    convert,
                    seen: None,
                };
                Box::new(FileRecords::new(name, file.reader, parser, limit))
            }
            SampleFormat::Dump(dump) => {
                if let Some((setting, _)) = self.named.names().first() {
                    let why = format!("`{setting}` names a field, but this file has whole records");
                    return Err(self.sample.error(why, &format!("remove `{setting}`")));
                }
                Box::new(self.of_dump(dump, file).take(limit))
            }
            SampleFormat::Binary(format) => {
                let mut writer = JsonWriter::new(self.sample.table, "value");
                writer.writes_avro_bytes = self.is_for_avro;
                let mut batch = Batch::default();
                self.sample.decode(format, file, limit, &mut |row| {
                    let record = self.checked(self.of_row(&writer, row)?)?;
                    let size = record.text.len();
                    batch.push(record, batch.lines.len() + 1);
                    Ok(size)
                })?;
                Box::new([Ok(batch)].into_iter())
            }
        })
    }

    /// Checks that every spout that reads a record accepts it.
    pub(super) fn check(&self, record: &Record) -> Result<(), String> {
        self.readers.iter().try_for_each(|spout| spout.check_record(record)).map_err(|why| why.0)
    }

    fn checked(&self, record: Record) -> Result<Record, String> {
        self.check(&record).map(|()| record)
    }

    /// Converts a decoded row of a binary file to a record in the format of its table.
    fn of_row(self, writer: &JsonWriter<'_>, row: SampleValue) -> Result<Record, String> {
        let mut named = self.named.names().into_iter();
        if let Some((setting, name)) = named.find(|(_, name)| row.field(name).is_none()) {
            return Err(format!("it has no field `{name}`, which `{setting}` names"));
        }
        let value_of = |name: &str| writer.plain_text(row.field(name)?);
        match self.codec().filter(|_| !writer.is_value(&row)) {
            None => (self.read_line)(self.named.record(writer.record(&row)?, &value_of)?),
            Some(codec) => {
                let record = codec.read_row(Instant::ZERO, &writer.columns_only(&row)?);
                self.named.add_to(record.map_err(|why| why.0)?, &value_of)
            }
        }
    }

    /// Iterates over the records of a dump, checking their topic, partition and offset.
    fn of_dump(
        self,
        dump: DumpFormat,
        file: InputFile,
    ) -> impl Iterator<Item = Result<Batch, Diagnostic>> + 'a {
        let sample = self.sample;
        let transcoders = ["key", "value"].map(|side| Transcoder::new(self, file.decoders, side));
        let (mut lines, mut number, mut first_topic) = (ByteLines::new(file.reader), 0, None);
        let mut offsets = Offsets::default();
        let mut is_first = true;
        // A case leaves out the headers that its job cannot read, and must give the same run.
        let keeps_headers = self.keeps_unread_headers
            || self.topic.is_none_or(|topic| topic.script.reads_headers(topic.table));
        let has_one_topic = sample.table.is_none_or(|table| {
            table.option("topic-pattern").is_none() && !table.place.contains(';')
        });
        let mut next = move || loop {
            number += 1;
            let unreadable = |why: String| Diagnostic::new(sample.name, why);
            let Some(line) = lines.next_line().map_err(unreadable)? else { return Ok(None) };
            let error = |why: String, help: &str| sample.error_in_line(number, line, why, help);
            let parsed = dump.parse(line, is_first).map_err(|why| error(why, dump.help()))?;
            let Some(mut whole) = parsed else { continue };
            if !keeps_headers {
                whole.headers.clear();
            }
            is_first = false;
            if let Some(topic) = whole.topic.as_ref()
                && has_one_topic
                && let first = first_topic.get_or_insert_with(|| topic.clone())
                && *first != *topic
            {
                let message = format!(
                    "this record belongs to topic `{topic}`, but the first one to `{first}`"
                );
                return Err(error(message, "write one file per topic"));
            }
            let partition =
                whole.partition_in(sample.table).map_err(|why| error(why, dump.help()))?;
            if let Some(index) = partition.filter(|index| *index >= self.partitions) {
                let count = self.partitions;
                let message = format!(
                    "partition {index} does not exist: the topic has `partitions = \
                             {count}`"
                );
                return Err(error(message, &format!("set `partitions` to {} or more", index + 1)));
            }
            offsets.check(&whole, sample.table).map_err(|(why, help)| error(why, help))?;
            let record = self.of_line(dump, whole, &transcoders);
            let record = record.map_err(|why| error(why, COLUMNS_HELP))?;
            return Ok(Some(Batch { records: vec![record], lines: vec![number], partition }));
        };
        std::iter::from_fn(move || next().transpose())
    }

    /// Converts a parsed line of a dump to a record. Fails if the table needs a key that the dump
    /// lacks.
    fn of_line(
        self,
        dump: DumpFormat,
        mut whole: WholeRecord,
        [keys, values]: &[Transcoder<'_>; 2],
    ) -> Result<Record, String> {
        if dump == DumpFormat::WholeRecords {
            return self.checked(whole.into_record());
        }
        let key = whole.key.map(|key| keys.convert(key)).transpose();
        whole.key = key.map_err(|why| format!("in its key, {why}"))?;
        whole.value = whole.value.map(|value| values.convert(value)).transpose()?;
        let record = whole.into_record();
        let Some(table) = self.sample.table.filter(|table| table.key_format.is_some()) else {
            return self.checked(record);
        };
        let is_key_in_value = record.value().is_some()
            && table
                .option("value.fields-include")
                .is_none_or(|value| value.eq_ignore_ascii_case("ALL"));
        match (dump.has_keys(), table.connector) {
            (false, _) if !is_key_in_value => {
                Err("the table needs the key: consume with `--property print.key=true`".into())
            }
            (false, TableConnector::UpsertKafka) => self.checked((self.read_line)(record)?),
            _ => self.checked(record),
        }
    }
}
