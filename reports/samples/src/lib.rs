//! Decoders for samples in Avro, Parquet and Protobuf.
