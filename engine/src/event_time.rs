//! Event time: [`progress`] generates the watermarks of sources, and `clock` combines the
//! watermarks that a task receives. The user-facing API is in [`api::time`](crate::api::time).

pub(crate) mod alignment;
#[doc(hidden)]
pub mod bugs;
pub(crate) mod clock;
pub mod progress;
#[cfg(test)]
mod tests;
