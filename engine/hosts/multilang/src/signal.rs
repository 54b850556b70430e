//! The signals that can be sent to a child process.

/// A signal other than `SIGKILL`.
#[derive(Clone, Copy, Debug)]
pub enum Signal {
    Terminate,
    Stop,
    Continue,
}
