//! Input records, modeled on Kafka's, and their encoding in stored segments.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::time::Instant;

use super::record_text::RecordText;
use crate::codec::{Decode, Encode, Reader, Sink};
use crate::component::csv::CsvFields;

/// An input record. As in Kafka, it has a value and optionally a key, a timestamp and headers.
///
/// ```
/// # use stormglass_api::component::Record;
/// # use stormglass_sim::time::Instant;
/// let tombstone = Record::from_value(Instant::ZERO, None).with_key(b"7").with_timestamp(1_000);
/// assert_eq!((tombstone.key(), tombstone.value()), (Some(&b"7"[..]), None));
/// assert_eq!(Record::new(Instant::ZERO, "a,b").value(), Some(&b"a,b"[..]));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Time at which the broker received the record, in virtual time since the start of the run.
    pub arrival: Instant,
    /// The value as text, such as a line of a CSV file. Empty if the value is null or not UTF-8.
    pub text: RecordText,
    /// `None` for most records, which avoids an allocation.
    extras: Option<Arc<RecordExtras>>,
}

/// The parts of a record other than its arrival time and its text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
struct RecordExtras {
    key: Option<Vec<u8>>,
    /// The value, if it is not UTF-8.
    binary: Option<Vec<u8>>,
    is_tombstone: bool,
    timestamp: Option<i64>,
    headers: Vec<(String, Vec<u8>)>,
}

impl Encode for Record {
    fn put(&self, to: &mut impl Sink) {
        self.arrival.put(to);
        to.bytes(self.text.as_bytes());
        self.extras.put(to);
    }
}

impl Decode for Record {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        let record = Record::new(Decode::take(reader)?, str::from_utf8(reader.bytes()?).ok()?);
        Some(Record { extras: Decode::take(reader)?, ..record })
    }
}

/// Encodes records without their arrival times, for [`Record::decode_all`].
#[derive(Debug, Default)]
pub(crate) struct RecordEncoder {
    lengths: Vec<[u8; 4]>,
    texts: Vec<u8>,
    /// The `RecordExtras` of the records that have them, each preceded by the record's index.
    extras: Vec<u8>,
}

impl RecordEncoder {
    #[inline(always)]
    pub(crate) fn push(&mut self, record: &Record) {
        let text = record.text.as_bytes();
        if let Some(extras) = &record.extras {
            self.push_extras(extras);
        }
        self.lengths.push((text.len() as u32).to_le_bytes());
        self.texts.extend_from_slice(text);
    }

    fn push_extras(&mut self, extras: &RecordExtras) {
        (self.lengths.len() as u32).put(&mut self.extras);
        extras.put(&mut self.extras);
    }

    /// Returns the consecutive parts of the encoding: text lengths, texts and extras.
    pub(crate) fn parts(&self) -> [&[u8]; 3] {
        [self.lengths.as_flattened(), &self.texts, &self.extras]
    }

    pub(crate) fn clear(&mut self) {
        self.lengths.clear();
        self.texts.clear();
        self.extras.clear();
    }
}

impl Record {
    /// Creates a record with a text value, and without key, timestamp or headers.
    #[inline]
    pub fn new(arrival: Instant, text: impl Into<RecordText>) -> Record {
        Record { arrival, text: text.into(), extras: None }
    }
    /// Creates a record with an arbitrary binary value, or a tombstone if `value` is `None`.
    pub fn from_value(arrival: Instant, value: Option<&[u8]>) -> Record {
        match value.map(str::from_utf8) {
            Some(Ok(text)) => Record::new(arrival, text),
            _ => Record::new(arrival, "").with_extras(|extras| {
                (extras.binary, extras.is_tombstone) = (value.map(Vec::from), value.is_none());
            }),
        }
    }
    fn with_extras(mut self, change: impl FnOnce(&mut RecordExtras)) -> Record {
        change(Arc::make_mut(self.extras.get_or_insert_default()));
        self
    }
    /// Returns a copy of the record with a different arrival time.
    #[must_use]
    #[inline]
    pub fn arriving_at(&self, arrival: Instant) -> Record {
        Record { arrival, ..self.clone() }
    }
    /// Sets the record key.
    #[must_use]
    pub fn with_key(self, key: &[u8]) -> Record {
        self.with_extras(|extras| extras.key = Some(key.into()))
    }
    /// Sets the producer's timestamp, in milliseconds.
    #[must_use]
    pub fn with_timestamp(self, timestamp: i64) -> Record {
        self.with_extras(|extras| extras.timestamp = Some(timestamp))
    }
    /// Appends a header. A name can occur several times.
    #[must_use]
    pub fn with_header(self, name: &str, value: &[u8]) -> Record {
        self.with_extras(|extras| extras.headers.push((name.into(), value.into())))
    }

    /// Returns the record key, or `None` if the producer set none.
    #[inline]
    pub fn key(&self) -> Option<&[u8]> {
        self.extras.as_ref()?.key.as_deref()
    }
    /// Returns the bytes of the value, or `None` for a tombstone.
    #[inline]
    pub fn value(&self) -> Option<&[u8]> {
        match self.extras.as_deref() {
            Some(RecordExtras { is_tombstone: true, .. }) => None,
            Some(RecordExtras { binary: Some(bytes), .. }) => Some(bytes),
            _ => Some(self.text.as_bytes()),
        }
    }
    /// Returns the producer's timestamp in milliseconds, or else the time of arrival.
    pub fn timestamp(&self) -> i64 {
        self.producer_timestamp().unwrap_or((self.arrival.nanos() / 1_000_000) as i64)
    }
    /// Returns the producer's timestamp in milliseconds, or `None` if it set none.
    #[inline]
    pub fn producer_timestamp(&self) -> Option<i64> {
        self.extras.as_ref()?.timestamp
    }
    /// Returns the headers as name-value pairs, in the order in which they were added.
    #[inline]
    pub fn headers(&self) -> &[(String, Vec<u8>)] {
        self.extras.as_ref().map_or(&[], |extras| &extras.headers)
    }
    /// Size of key, value and headers in bytes.
    #[inline]
    pub fn size(&self) -> u64 {
        let extras =
            self.extras.as_deref().map_or(0, |RecordExtras { key, binary, headers, .. }| {
                let headers = headers.iter().map(|(name, value)| name.len() + value.len());
                key.iter().chain(binary).map(Vec::len).chain(headers).sum()
            });
        (self.text.as_bytes().len() + extras) as u64
    }
    /// Splits the text into comma-separated values.
    pub fn fields(&self) -> CsvFields<'_> {
        CsvFields::new(&self.text)
    }

    /// Decodes the records of a stored segment, one per arrival time. Returns `None` if the bytes
    /// are malformed.
    pub fn decode_all(bytes: &[u8], arrivals: &[Instant]) -> Option<Vec<Record>> {
        let mut reader = Reader(bytes);
        let (lengths, _) = reader.take(4 * arrivals.len())?.as_chunks();
        let lengths = lengths.iter().map(|length| u32::from_le_bytes(*length) as usize);
        let texts = Arc::new(str::from_utf8(reader.take(lengths.clone().sum())?).ok()?.into());
        let mut end = 0;
        let mut records = Vec::from_iter(arrivals.iter().zip(lengths).map(|(arrival, length)| {
            end += length;
            Record::new(*arrival, RecordText::part_of(&texts, end - length..end))
        }));
        while let Some(index) = reader.u32() {
            records.get_mut(index as usize)?.extras = Some(Decode::take(&mut reader)?);
        }
        Some(records)
    }
}
