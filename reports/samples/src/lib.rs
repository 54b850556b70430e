//! Decoders for sample data in `avro`, `parquet` and `protobuf` files. Each is a Cargo feature.
//!
//! Files are untrusted: a corrupt one gives an error that names the position, and declared sizes
//! are checked before memory is allocated. `compression` provides the codecs, and `errors` the
//! error messages.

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
