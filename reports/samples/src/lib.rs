//! Decoders for samples in `avro`, `parquet` and `protobuf`. Each is a feature.
//!
//! A file is untrusted: a damaged one gives an error with its place, and the sizes that it declares
//! are checked before they are allocated. `compression` has the codecs, and `errors` the messages.

use stormglass_inputs::decoding::Decoders;

#[cfg(feature = "avro")]
mod avro;
#[cfg(feature = "avro")]
mod compression;
#[cfg(any(feature = "avro", feature = "protobuf"))]
mod errors;
#[cfg(feature = "parquet")]
mod parquet;
#[cfg(feature = "protobuf")]
mod protobuf;

/// The decoders of this build.
pub const DECODERS: Decoders = Decoders {
    #[cfg(feature = "avro")]
    avro: Some(avro::decode),
    #[cfg(not(feature = "avro"))]
    avro: None,
    #[cfg(feature = "parquet")]
    parquet: Some(parquet::decode),
    #[cfg(not(feature = "parquet"))]
    parquet: None,
    #[cfg(feature = "protobuf")]
    protobuf: Some(protobuf::decoder),
    #[cfg(not(feature = "protobuf"))]
    protobuf: None,
};
