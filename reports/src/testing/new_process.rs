//! Starts the user's program again, so that a job's code can run in memory that no run has used.
//!
//! Topologies are closures, so only the same program can build them. The new process runs the same
//! test or command until it has built the same registry, which it recognises by counting. It then
//! answers one request, and ends.

use std::cell::{Cell, RefCell};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};
use std::{env, fs, io};

use stormglass_scenarios::run::{NewProcess, memory};
use stormglass_topologies::Registry;

/// The variable with the number of the registry, in a new process.
const REGISTRY: &str = "STORMGLASS_NEW_PROCESS_REGISTRY";
/// The variable with the folder of the request and the reply.
const FOLDER: &str = "STORMGLASS_NEW_PROCESS_FOLDER";

/// The time after which a new process counts as hanging.
const TIME_LIMIT: Duration = Duration::from_mins(2);

thread_local! {
    /// The names of the user's topologies in each registry that this thread has entered.
    static ENTERED: RefCell<Vec<Vec<String>>> = const { RefCell::new(Vec::new()) };
    /// Whether this thread has made a run that a new process cannot skip.
    static HAS_RUN: Cell<bool> = const { Cell::new(false) };
}

/// The way to one registry in a new process.
#[derive(Debug)]
struct Restart {
    /// `None` on a thread without a name, which no arguments select.
    arguments: Option<Vec<OsString>>,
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
    let Some(wanted) = env::var_os(REGISTRY) else {
        // That run would fill the memory of the new process before it gets here.
        let first = first_like(&registry).filter(|first| HAS_RUN.get() && *first < number);
        return with_restart(registry, first.unwrap_or(number), first.is_some());
    };
    if *wanted == *number.to_string() {
        let folder = PathBuf::from(env::var_os(FOLDER).unwrap_or_default());
        std::process::exit(i32::from(answer(&registry, &folder).is_err()));
    }
    registry
}

/// Lets a new process stop at the first registry with the same names. It would draw other cases of
/// a property test, and take long to reach a later one.
pub(crate) fn for_property_test(registry: Registry) -> Registry {
    match first_like(&registry) {
        Some(first) if !is_waiting() => with_restart(registry, first, true),
        _ => registry,
    }
}

/// Notes a run whose result the test needs, so that a new process makes it too.
pub(crate) fn note_run() {
    HAS_RUN.set(true);
}

/// Returns the number of this thread's first registry that has topologies of the same names.
fn first_like(registry: &Registry) -> Option<usize> {
    let names = own_names(registry);
    ENTERED.with_borrow(|entered| entered.iter().position(|other| *other == names))
}

fn own_names(registry: &Registry) -> Vec<String> {
    registry.names().filter(|name| registry.is_own(name)).map(String::from).collect()
}

fn with_restart(registry: Registry, number: usize, may_differ: bool) -> Registry {
    let arguments = match test_name() {
        Some(test) => Some([&test, "--exact", "--include-ignored"].map(OsString::from).into()),
        None => thread::current().name().map(|_| env::args_os().skip(1).collect()),
    };
    let restart = Restart { arguments, registry: number, may_differ, last: Mutex::default() };
    registry.with_host::<Arc<dyn NewProcess>>(Arc::new(restart))
}

/// The test harness names each thread after its test, except when it runs on a single thread.
pub(crate) fn test_name() -> Option<String> {
    thread::current().name().filter(|name| *name != "main").map(String::from)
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
        let no_name = || io::Error::other("the simulation is not built on the thread of its test");
        let mut child = Command::new(env::current_exe()?)
            .args(self.arguments.as_ref().ok_or_else(no_name)?)
            .env(REGISTRY, self.registry.to_string())
            .env(FOLDER, folder.path())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        let deadline = Instant::now() + TIME_LIMIT;
        while child.try_wait()?.is_none() {
            if Instant::now() > deadline {
                child.kill()?;
                child.wait()?;
                return Err(io::Error::other("it hangs, perhaps on a lock that the test holds"));
            }
            thread::sleep(Duration::from_millis(2));
        }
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
