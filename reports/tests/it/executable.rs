//! Helpers that run the binary in a temporary folder.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

/// Path of the built binary.
pub(crate) const EXECUTABLE: &str = env!("CARGO_BIN_EXE_stormglass");

/// Arguments for ten seconds of flights with five faults.
pub(crate) const FLIGHTS: [&str; 10] = [
    "run",
    "flight-delays",
    "--seed",
    "7",
    "--set",
    "input.csv.limit=2000",
    "--set",
    "checkpoint.interval=500ms",
    "--set",
    "fault.4.slow-disk.for=1s",
];
/// Planted bug that every restore triggers.
pub(crate) const BUG: [&str; 2] = ["--bug", "restore-one-too-far"];

/// Returns `FLIGHTS` with `BUG` and the arguments `more`.
pub(crate) fn flights_with_bug<'a>(more: &[&'a str]) -> Vec<&'a str> {
    [&FLIGHTS[..], &BUG, more].concat()
}

/// Temporary working directory of one test.
pub(crate) struct Folder(PathBuf);

/// Exit code and output of the binary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CliOutput {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Folder {
    /// Creates an empty folder. The name must be unique among tests.
    pub(crate) fn new(test: &str) -> Folder {
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(test);
        let _ = std::fs::remove_dir_all(&path);
        std::fs::create_dir_all(&path).unwrap();
        Folder(path)
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        std::fs::write(self.0.join(name), text).unwrap();
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }

    pub(crate) fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.0.join(name)).unwrap()
    }

    /// Runs the binary with some arguments, as `cargo run` would.
    pub(crate) fn run(&self, arguments: &[&str]) -> CliOutput {
        self.capture(Command::new(EXECUTABLE).args(arguments))
    }

    /// Starts the binary with piped output.
    pub(crate) fn spawn_with_output(&self, arguments: &[&str]) -> Child {
        let mut command = Command::new(EXECUTABLE);
        command.args(arguments).current_dir(&self.0).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.spawn().unwrap()
    }

    /// Starts the binary and discards its output.
    pub(crate) fn spawn(&self, arguments: &[&str]) -> Child {
        let mut command = Command::new(EXECUTABLE);
        command.args(arguments).current_dir(&self.0).stdout(Stdio::null()).stderr(Stdio::null());
        command.spawn().unwrap()
    }

    /// Runs a shell line in which `stormglass` and `cargo run --` call the built binary.
    /// The exit code is the binary's, even inside a pipeline.
    pub(crate) fn shell(&self, line: &str) -> CliOutput {
        let line = line.replace("cargo run --", "stormglass");
        let script = format!(
            "stormglass() {{ '{EXECUTABLE}' \"$@\"; echo $? > .exit-code; }}\n\
             echo 0 > .exit-code\n{line}\nexit $(cat .exit-code)"
        );
        self.capture(Command::new("sh").args(["-c", &script]))
    }

    fn capture(&self, command: &mut Command) -> CliOutput {
        command.current_dir(&self.0).env("CARGO_MANIFEST_DIR", &self.0);
        command.env_remove("RUST_BACKTRACE");
        CliOutput::from(command.output().unwrap())
    }
}

impl From<Output> for CliOutput {
    fn from(Output { status, stdout, stderr }: Output) -> CliOutput {
        let text = |bytes| String::from_utf8(bytes).unwrap();
        // Drop the line with the wall-clock time, which depends on the machine.
        let is_clock = |line: &&str| line.starts_with("virtual time ");
        let err = text(stderr).split_inclusive('\n').filter(|line| !is_clock(line)).collect();
        CliOutput { code: status.code(), out: text(stdout), err }
    }
}
