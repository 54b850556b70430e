//! Spouts, bolts and SQL functions that run as child processes and speak Storm's multilang
//! protocol.
//!
//! A child is driven in lock step, and its answers are taken to be a function of the requests that
//! it has received. So a copy of a run starts a new child and repeats the requests, a case needs
//! only the answers, and a second child that answers differently proves that a run does not repeat.
//!
//! * [`process`] has the pipes and the real clock. `unix` has its system calls, and `reaper` ends
//!   children that outlive this process. `signal` names the signals.
//!   On other systems `unsupported` refuses to start a child.
//! * `protocol` turns a request into answers, and `child` keeps both as a dialogue.
//! * `pool` has the work that runs share: the answers of pure programs, and each `fork_server`.
//! * `shell` has the spout and the bolt, with their `handshake`.
//! * `dialogues` collects the dialogues of a run, and `causes` explains wrong rows from them.
//! * `function` calls functions of a Python file.

mod causes;
mod child;
mod dialogues;
mod fork_server;
mod function;
mod handshake;
mod pool;
pub mod process;
mod protocol;
#[cfg(unix)]
mod reaper;
mod shell;
mod signal;
#[cfg(unix)]
mod unix;
#[cfg(not(unix))]
mod unsupported;

pub use causes::DamageCause;
pub use child::{ChildProgram, Programs};
pub use dialogues::{ChildEvent, ChildJournal, SecondRun};
pub use function::PythonFile;
pub use handshake::StormJob;
pub use pool::ChildPool;
pub use shell::{ShellBolt, ShellSpec, ShellSpout};
pub use stormglass_external::{Secrets, values};
