//! The interface to the decoders for binary sample files (Avro, Parquet, Protobuf), which
//! `stormglass-samples` implements.

use stormglass_sql_functions::decimal;

/// Maximum size of a binary sample. It applies to the file, to each decompressed part, and to the
/// decoded records.
pub const MAX_SAMPLE_BYTES: usize = 256 << 20;

/// Returns the error for a part of a sample that exceeds [`MAX_SAMPLE_BYTES`].
pub fn too_large(part: &str) -> String {
    format!("{part} exceeds {} MiB, the size limit for samples", MAX_SAMPLE_BYTES >> 20)
}

/// A value with the type that its file declares.
#[derive(Clone, Debug, PartialEq)]
pub enum SampleValue {
    /// A missing value.
    Null,
    /// A boolean.
    Bool(bool),
    /// An integer of any width.
    Integer(i128),
    /// A floating-point number, as text.
    Float(String),
    /// The unscaled number in big-endian two's complement, and the scale.
    Decimal(Vec<u8>, i64),
    /// A string.
    Text(String),
    /// A byte string.
    Bytes(Vec<u8>),
    /// An enum constant: its number and its name.
    Enum(i32, String),
    /// Days since 1970.
    Date(i64),
    /// Time since midnight in fractions of a second, and the number of fractional digits: 3, 6 or
    /// 9.
    Time(i64, u32),
    /// As `Time`, but since 1970.
    Timestamp(i64, u32),
    /// An array or a repeated field.
    List(Vec<SampleValue>),
    /// The keys and values of a map.
    Map(Vec<(SampleValue, SampleValue)>),
    /// A record: the names and values of its fields.
    Row(Vec<(String, SampleValue)>),
}

impl SampleValue {
    /// Converts an `f32` or an `f64`, using the shortest text that identifies it.
    pub fn float(number: impl std::fmt::Debug) -> SampleValue {
        SampleValue::Float(format!("{number:?}").replace("inf", "Infinity"))
    }

    pub(crate) fn field(&self, name: &str) -> Option<&SampleValue> {
        let SampleValue::Row(fields) = self else { return None };
        fields.iter().find(|(field, _)| field == name).map(|(_, value)| value)
    }
}

/// The meaning of a string where Avro's JSON encoding has a decimal. The encoding has a character
/// for each byte, but some consumers print the digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DumpedDecimal {
    /// The bytes of the unscaled number.
    Bytes,
    /// The number as people write it.
    Digits,
}

impl DumpedDecimal {
    /// Returns `None` if the text is as likely one as the other.
    pub fn of(text: &str) -> Option<DumpedDecimal> {
        match text.as_bytes() {
            [b'0'..=b'9', b'.', b'0'..=b'9'] => None,
            // Fewer than one in 100,000 values of four bytes spell a number.
            [_, _, _, _, ..] if decimal::parse(text).is_some() => Some(DumpedDecimal::Digits),
            _ => Some(DumpedDecimal::Bytes),
        }
    }
}

/// Receives a row, and returns whether it wants more.
pub type RowConsumer<'a> = dyn FnMut(SampleValue) -> bool + 'a;

/// Decodes one message of Protobuf.
pub type MessageDecoder = Box<dyn Fn(&[u8]) -> Result<SampleValue, String>>;

/// The schema of the Protobuf messages in a sample.
#[derive(Clone, Copy, Debug)]
pub struct MessageType<'a> {
    /// An encoded `FileDescriptorSet`.
    pub descriptors: &'a [u8],
    /// Name of the message, or of its Java class.
    pub name: Option<&'a str>,
    /// Whether an absent field has its default value. Otherwise it is null.
    pub reads_defaults: bool,
}

/// Decodes the bytes of a file. An error message begins with the position in the file.
pub type FileDecoder = fn(Vec<u8>, &mut RowConsumer<'_>) -> Result<(), String>;

/// Creates the decoder for a type.
pub type MessageDecoderFactory = fn(MessageType<'_>) -> Result<MessageDecoder, String>;

/// The decoders that this build includes. `None` means that the format is not compiled in.
#[derive(Clone, Copy, Debug, Default)]
pub struct Decoders {
    /// Decoder for Avro container files.
    pub avro: Option<FileDecoder>,
    /// Decoder for Parquet files.
    pub parquet: Option<FileDecoder>,
    /// Creates decoders for Protobuf messages.
    pub protobuf: Option<MessageDecoderFactory>,
}

/// Removes an unsigned LEB128 number from the front of `bytes`. Returns `None` if it is incomplete.
pub fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    let last = bytes.iter().take(10).position(|byte| *byte < 0x80)?;
    let digits = bytes.split_off(..=last)?.iter().rev();
    Some(digits.fold(0, |number, byte| (number << 7) | u64::from(byte & 0x7f)))
}
