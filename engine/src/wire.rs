//! Messages between workers as bytes: written with Thrift, compressed, encrypted.
//!
//! By default workers hand each other values, and their size on links is an estimate. With
//! `wire.thrift` they send frames: bytes that a program in another language could read, too. Links
//! are charged the size of these bytes, and workers the CPU time that they cost.
//!
//! A frame (`frame`) has a head, a message (`message`) and a seal. What is wrong with a frame is
//! found by its receiver, which refuses it and closes the connection: from then on the sender is
//! cut off, and the job restarts from its last checkpoint, as after any lost connection.

pub mod frame;
pub mod message;
pub mod settings;
#[cfg(test)]
mod tests;
pub mod thrift;
