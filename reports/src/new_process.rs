//! Starts the user's program again, so that a job's code can run in memory that no run has used.
//!
//! Topologies are closures, so only the same program can build them. The new process runs the same
//! test or command until it has built the same registry, which it recognises by counting. It then
//! answers one request, and ends.

use std::cell::RefCell;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::{env, fs, io};

use stormglass_scenarios::run::{NewProcess, memory};
use stormglass_topologies::Registry;

/// The variable with the number of the registry, in a new process.
const REGISTRY: &str = "STORMGLASS_NEW_PROCESS_REGISTRY";
/// The variable with the folder of the request and the reply.
const FOLDER: &str = "STORMGLASS_NEW_PROCESS_FOLDER";

thread_local! {
    /// The names of the user's topologies in each registry that this thread has entered.
    static ENTERED: RefCell<Vec<Vec<String>>> = const { RefCell::new(Vec::new()) };
}

/// The way to one registry in a new process.
#[derive(Debug)]
struct Restart {
    arguments: Vec<OsString>,
    /// The number of the registry among those of its thread, from 0.
    registry: usize,
    may_differ: bool,
    /// The last request and its reply. The seeds of a test mostly have the same.
    last: Mutex<Option<(Vec<u8>, Vec<u8>)>>,
}

/// Whether this is a new process that has not reached its registry yet, and need test nothing.
pub(crate) fn is_waiting() -> bool {
    env::var_os(REGISTRY).is_some()
}

/// Lets the runs of a registry start new processes. In the process that was started for this
/// registry, it answers the request instead, and exits.
pub(crate) fn enter(registry: Registry) -> Registry {
    let number = ENTERED.with_borrow_mut(|entered| {
        entered.push(own_names(&registry));
        entered.len() - 1
    });
    let Some(wanted) = env::var_os(REGISTRY) else { return with_restart(registry, number, false) };
    if *wanted == *number.to_string() {
        let folder = PathBuf::from(env::var_os(FOLDER).unwrap_or_default());
        std::process::exit(i32::from(answer(&registry, &folder).is_err()));
    }
    registry
}

/// Lets a new process stop at the first registry with the same names. It would draw other cases of
/// a property test, and take long to reach a later one.
pub(crate) fn for_property_test(registry: Registry) -> Registry {
    let names = own_names(&registry);
    match ENTERED.with_borrow(|entered| entered.iter().position(|other| *other == names)) {
        Some(first) if !is_waiting() => with_restart(registry, first, true),
        _ => registry,
    }
}

fn own_names(registry: &Registry) -> Vec<String> {
    registry.names().filter(|name| registry.is_own(name)).map(String::from).collect()
}

fn with_restart(registry: Registry, number: usize, may_differ: bool) -> Registry {
    let arguments = match test_name() {
        Some(test) => [&test, "--exact", "--include-ignored"].map(OsString::from).into(),
        None => env::args_os().skip(1).collect(),
    };
    let restart = Restart { arguments, registry: number, may_differ, last: Mutex::default() };
    registry.with_host::<Arc<dyn NewProcess>>(Arc::new(restart))
}

/// The test harness names each thread after its test, except when it runs on a single thread.
pub(crate) fn test_name() -> Option<String> {
    std::thread::current().name().filter(|name| *name != "main").map(String::from)
}

fn answer(registry: &Registry, folder: &Path) -> io::Result<()> {
    match memory::serve(registry, &fs::read(folder.join("request"))?) {
        Ok(reply) => fs::write(folder.join("reply"), reply),
        Err(reason) => fs::write(folder.join("error"), reason),
    }
}

impl Restart {
    fn start(&self, request: &[u8]) -> io::Result<Vec<u8>> {
        let folder = tempfile::tempdir()?;
        fs::write(folder.path().join("request"), request)?;
        Command::new(env::current_exe()?)
            .args(&self.arguments)
            .env(REGISTRY, self.registry.to_string())
            .env(FOLDER, folder.path())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status()?;
        fs::read(folder.path().join("reply")).map_err(|_| {
            let error = fs::read_to_string(folder.path().join("error"));
            io::Error::other(error.unwrap_or("it has ended before it built the topology".into()))
        })
    }
}

impl NewProcess for Restart {
    fn execute(&self, request: &[u8]) -> Result<Vec<u8>, String> {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, reply)) = last.as_ref().filter(|(known, _)| known == request) {
            return Ok(reply.clone());
        }
        let reply =
            self.start(request).map_err(|error| format!("a new process has failed: {error}"))?;
        *last = Some((request.to_vec(), reply.clone()));
        Ok(reply)
    }

    fn may_differ(&self) -> bool {
        self.may_differ
    }
}
