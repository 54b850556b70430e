//! The signals that a child can be sent.

/// A signal other than `SIGKILL`.
#[derive(Clone, Copy, Debug)]
pub enum Signal {
    Terminate,
    Stop,
    Continue,
}
