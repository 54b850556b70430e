//! Decoders for samples in `avro`, `parquet` and `protobuf`. The last two are features.
//!
//! A file is untrusted: a damaged one gives an error with its place, and the sizes that it declares
//! are checked before they are allocated. `compression` has the codecs.

use stormglass_inputs::decoding::Decoders;

mod avro;
mod compression;
#[cfg(feature = "parquet")]
mod parquet;
#[cfg(feature = "protobuf")]
mod protobuf;

/// The decoders of this build.
pub const DECODERS: Decoders = Decoders {
    avro: Some(avro::decode),
    #[cfg(feature = "parquet")]
    parquet: Some(parquet::decode),
    #[cfg(not(feature = "parquet"))]
    parquet: None,
    #[cfg(feature = "protobuf")]
    protobuf: Some(protobuf::decoder),
    #[cfg(not(feature = "protobuf"))]
    protobuf: None,
};

type Fallible<T> = Result<T, Box<dyn std::error::Error>>;

/// Runs a decoder, which keeps its place in the file up to date. A panic of a library is an error.
fn guarded<T>(decode: impl FnOnce(&mut String) -> Fallible<T>) -> Result<T, String> {
    let mut place = String::new();
    let why = match stormglass_runner::panics::catch(|| decode(&mut place)) {
        Ok(Ok(value)) => return Ok(value),
        Ok(Err(error)) => error.to_string().replace("Parquet error: ", ""),
        Err((message, _)) => format!("it cannot be decoded: {message}"),
    };
    // Some errors of the libraries quote whole values, or go on with advice for programmers.
    let why = why.split(". ").next().unwrap_or_default();
    Err(format!("{place}: {:.200}", why.replace(char::is_control, " ")))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_panic_is_an_error_with_its_place() {
        let result = super::guarded::<()>(|place| {
            *place = "page 2".into();
            panic!("too short")
        });
        assert_eq!(result.unwrap_err(), "page 2: it cannot be decoded: too short");
    }
}
