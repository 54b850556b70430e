//! Protobuf Editions, which the `prost-reflect` crate does not know.
//!
//! With its default features, a message of an edition is decoded like one of proto2. The structs
//! have the few fields of `descriptor.proto` that this needs.

use prost::Message;
use prost_reflect::{DescriptorPool, FieldDescriptor};

use crate::errors::Fallible;

/// The value of `features.field_presence` for the rule of proto3.
const IMPLICIT: i32 = 2;

#[derive(Message)]
struct FileSet {
    #[prost(bytes, repeated, tag = 1)]
    files: Vec<Vec<u8>>,
}

#[derive(Message)]
struct File {
    #[prost(string, tag = 12)]
    syntax: String,
}

/// The options of a field or of a file, which have their features under different tags.
#[derive(Message)]
struct Options {
    #[prost(message, tag = 21)]
    of_field: Option<Features>,
    #[prost(message, tag = 50)]
    of_file: Option<Features>,
}

#[derive(Message)]
struct Features {
    #[prost(int32, optional, tag = 1)]
    field_presence: Option<i32>,
}

/// Decodes a `FileDescriptorSet` of any syntax.
pub(super) fn pool(descriptors: &[u8]) -> Fallible<DescriptorPool> {
    let mut set = FileSet::decode(descriptors)?;
    for file in &mut set.files {
        if File::decode(&file[..])?.syntax == "editions" {
            // The last occurrence of a field counts.
            File { syntax: "proto2".into() }.encode(file)?;
        }
    }
    Ok(DescriptorPool::decode(&set.encode_to_vec()[..])?)
}

/// Whether the features say that an absent field has its default value.
pub(super) fn is_implicit(field: &FieldDescriptor) -> bool {
    let presence = [field.options(), field.parent_file().options()].iter().find_map(|options| {
        let options: Options = options.transcode_to().ok()?;
        options.of_field.or(options.of_file)?.field_presence
    });
    presence == Some(IMPLICIT)
        && field.kind().as_message().is_none()
        && field.containing_oneof().is_none()
}
