//! The interface of the decoders of binary samples, which `stormglass-samples` implements.

/// Maximum size of a binary sample: of its file, of a part after decompression, and of its records.
pub const MAX_SAMPLE_BYTES: usize = 256 << 20;

/// Returns the error for a part of a sample that exceeds [`MAX_SAMPLE_BYTES`].
pub fn too_large(part: &str) -> String {
    format!("{part} takes more than {} MiB, the limit of a sample", MAX_SAMPLE_BYTES >> 20)
}

/// A value with the type that its file declares.
#[derive(Clone, Debug, PartialEq)]
pub enum SampleValue {
    Null,
    Bool(bool),
    Integer(i128),
    /// A floating-point number, as text.
    Float(String),
    /// The unscaled number in big-endian two's complement, and the scale.
    Decimal(Vec<u8>, i64),
    Text(String),
    Bytes(Vec<u8>),
    /// Number and name of a constant.
    Enum(i32, String),
    /// Days since 1970.
    Date(i64),
    /// Fractions of a second since midnight, and their number of digits: 3, 6 or 9.
    Time(i64, u32),
    /// As `Time`, but since 1970.
    Timestamp(i64, u32),
    List(Vec<SampleValue>),
    Map(Vec<(SampleValue, SampleValue)>),
    Row(Vec<(String, SampleValue)>),
}

impl SampleValue {
    /// Takes an `f32` or an `f64`, with the fewest digits that identify it.
    pub fn float(number: impl std::fmt::Debug) -> SampleValue {
        SampleValue::Float(format!("{number:?}").replace("inf", "Infinity"))
    }

    pub(crate) fn field(&self, name: &str) -> Option<&SampleValue> {
        let SampleValue::Row(fields) = self else { return None };
        fields.iter().find(|(field, _)| field == name).map(|(_, value)| value)
    }
}

/// Receives a row, and returns whether it wants more.
pub type RowConsumer<'a> = dyn FnMut(SampleValue) -> bool + 'a;

/// Decodes one message of Protobuf.
pub type MessageDecoder = Box<dyn Fn(&[u8]) -> Result<SampleValue, String>>;

/// The type of Protobuf messages.
#[derive(Clone, Copy, Debug)]
pub struct MessageType<'a> {
    /// An encoded `FileDescriptorSet`.
    pub descriptors: &'a [u8],
    /// Name of the message, or of its class in Java.
    pub name: Option<&'a str>,
    /// Whether an absent field has its default value. Otherwise it is null.
    pub reads_defaults: bool,
}

/// Decodes the bytes of a file. An error begins with its place.
pub type FileDecoder = fn(Vec<u8>, &mut RowConsumer<'_>) -> Result<(), String>;

/// Creates the decoder for a type.
pub type MessageDecoderFactory = fn(MessageType<'_>) -> Result<MessageDecoder, String>;

/// The decoders that a program has.
#[derive(Clone, Copy, Debug, Default)]
pub struct Decoders {
    pub avro: Option<FileDecoder>,
    pub parquet: Option<FileDecoder>,
    pub protobuf: Option<MessageDecoderFactory>,
}

/// Removes an unsigned LEB128 number from the front. Returns `None` if it does not end.
pub fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    let last = bytes.iter().take(10).position(|byte| *byte < 0x80)?;
    let digits = bytes.split_off(..=last)?.iter().rev();
    Some(digits.fold(0, |number, byte| (number << 7) | u64::from(byte & 0x7f)))
}
