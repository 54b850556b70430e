//! Spouts, bolts and SQL functions that run as subprocesses and speak Storm's multilang protocol.
//!
//! A subprocess is driven in lock step, and its answers are assumed to depend only on the requests
//! that it has received. So a copy of a run can start a new subprocess and replay the requests, and
//! a saved run needs to store only the answers. A second subprocess that answers differently proves
//! that the run is nondeterministic.
//!
//! * [`process`] owns the pipes and the real clock. `unix` makes its system calls, and `reaper`
//!   kills subprocesses that outlive this process. `signal` names the signals. On other systems
//!   `unsupported` refuses to start a subprocess.
//! * `protocol` sends a request and reads its answers. `subprocess` records both as a dialogue.
//! * `pool` holds what runs share: the cached answers of pure programs, and each `fork_server`.
//! * `shell` implements the spout and the bolt, with their `handshake`.
//! * `dialogues` collects the dialogues of a run, and `causes` uses them to explain wrong rows.
//! * `function` calls the functions of a Python file.

mod causes;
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
mod subprocess;
#[cfg(unix)]
mod unix;
#[cfg(not(unix))]
mod unsupported;

pub use causes::AnomalyCause;
pub use dialogues::{SecondRun, SubprocessEvent, SubprocessJournal};
pub use function::PythonFile;
pub use handshake::StormJob;
pub use pool::SubprocessPool;
pub use shell::{ShellBolt, ShellSpec, ShellSpout};
pub use stormglass_external::{Secrets, values};
pub use subprocess::{ExternalProgram, Programs};
