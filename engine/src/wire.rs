//! Serialization of messages between workers: Thrift encoding, compression and encryption.
//!
//! By default workers exchange in-memory values, and their size on a link is estimated. With
//! `wire.thrift` they send frames, which a program in another language could also read. Links are
//! then charged the real size, and workers the CPU time for encoding and decoding.
//!
//! A frame (`frame`) has a header, a message (`message`) and a trailer. The receiver rejects an
//! invalid frame and closes the connection. The job then restarts from its last checkpoint, as
//! after any lost connection.

pub mod frame;
mod message;
#[cfg(test)]
mod tests;
