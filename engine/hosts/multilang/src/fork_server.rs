//! A fork server: a Python interpreter that forks subprocesses, which saves their startup and
//! import time.
//!
//! Python's own `forkserver` works only for a Python parent. Where this one cannot be used, a child
//! starts in the ordinary way, and reports its own errors.

#![allow(clippy::disallowed_types, reason = "a forked child answers as a started one does")]

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde_json::{Value, json};
use stormglass_sim::time::Span;

use crate::process::{ChildProcess, Framing, Parent};

const SOURCE: &str = concat!(include_str!("purity.py"), include_str!("fork_server.py"));
const FRAMING: Framing = Framing { terminator: "\n", max_exchange_megabytes: 1 };

/// What the answers of a program may depend on, according to `purity.py`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Purity {
    /// Anything.
    Impure,
    /// The program's requests, and the order of sets, which the seed decides.
    Seeded,
    /// The program's requests.
    Pure,
    /// The arguments of one call.
    Stateless,
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Splits a command that a server can run into the interpreter with its options, and the rest.
pub(crate) fn split_python(command: &[String]) -> Option<(&[String], &[String])> {
    let version = Path::new(command.first()?).file_name()?.to_str()?.strip_prefix("python")?;
    let options = command[1..].iter().take_while(|word| ["-u", "-B"].contains(&word.as_str()));
    let (interpreter, arguments) = command.split_at(1 + options.count());
    let first = arguments.first()?.as_str();
    let is_known = version.chars().all(|c| c.is_ascii_digit() || c == '.')
        && (!first.starts_with('-') || ["-c", "-m"].contains(&first));
    is_known.then_some((interpreter, arguments))
}

#[derive(Debug)]
pub(crate) struct ForkServer {
    /// `None` after it has failed.
    process: Mutex<Option<ChildProcess>>,
    timeout: Span,
}

impl ForkServer {
    pub(crate) fn start(
        interpreter: &[String],
        env: &BTreeMap<String, String>,
        folder: &Path,
        timeout: Span,
    ) -> Option<Arc<ForkServer>> {
        let command = [interpreter, &["-c".into(), SOURCE.into()]].concat();
        let process = ChildProcess::start(&command, env, folder, FRAMING).ok()?;
        let id = process.id;
        let server = ForkServer { process: Mutex::new(Some(process)), timeout };
        // Use the server only if it sees the same process id as we do. Behind a wrapper script, ids
        // may be those of a container.
        (server.call(&json!(["pid"]))? == id).then(|| Arc::new(server))
    }

    /// Sends a request to `fork_server.py`, and returns its numeric reply. After a pipe error the
    /// process is not put back, so all later calls return `None`.
    fn call(&self, request: &Value) -> Option<u32> {
        let mut slot = lock(&self.process);
        let mut process = slot.take()?;
        process.begin_exchange(self.timeout);
        process.send(&request.to_string());
        let reply: Option<u32> = serde_json::from_slice(process.read_line().ok()?).ok()?;
        *slot = Some(process);
        reply
    }

    pub(crate) fn purity(&self, script: &str) -> Purity {
        match self.call(&json!(["purity", script])) {
            Some(3) => Purity::Stateless,
            Some(2) => Purity::Pure,
            Some(1) => Purity::Seeded,
            _ => Purity::Impure,
        }
    }

    /// Whether a script is a spout that does nothing on an ack.
    pub(crate) fn ignores_acks(&self, script: &str) -> bool {
        self.call(&json!(["ignores_acks", script])) == Some(1)
    }

    /// Forks a child that runs Python with `arguments`. Returns `None` if it must be started in the
    /// ordinary way.
    pub(crate) fn fork(
        self: Arc<Self>,
        arguments: &[String],
        framing: Framing,
        is_pure: bool,
    ) -> Option<ChildProcess> {
        // The libraries of macOS do not survive a fork.
        if !cfg!(target_os = "linux") {
            return None;
        }
        let fork = |pipes: [i32; 3]| self.call(&json!(["fork", arguments, pipes, is_pure]));
        let mut child = ChildProcess::adopt(Box::new(Arc::clone(&self)), fork, framing)?;
        // The warnings of imports belong to the child's log.
        child.errors = lock(&self.process).as_ref()?.errors.clone();
        Some(child)
    }
}

impl Parent for Arc<ForkServer> {
    fn wait(&self, id: u32) -> Option<i32> {
        self.call(&json!(["wait", id])).map(u32::cast_signed)
    }
}

#[cfg(all(test, target_os = "linux"))]
#[allow(clippy::disallowed_methods, reason = "the programs are real files")]
mod tests {
    use super::Purity::{Impure, Pure, Seeded, Stateless};
    use super::*;

    const TIMEOUT: Span = Span::mins(1);

    /// Returns `None` on a machine without Python.
    fn server(folder: &Path) -> Option<Arc<ForkServer>> {
        let (python, env) = (["python3".to_string()], BTreeMap::new());
        ChildProcess::start(&python, &env, folder, FRAMING).ok()?;
        Some(ForkServer::start(&python, &env, folder, TIMEOUT).unwrap())
    }

    #[test]
    fn the_source_of_a_program_decides_its_purity() {
        let folder = tempfile::tempdir().unwrap();
        let Some(server) = server(folder.path()) else { return };
        std::fs::write(folder.path().join("dice.py"), "import random").unwrap();
        std::fs::write(folder.path().join("tables.py"), "import job\nT = {}").unwrap();
        std::fs::write(folder.path().join("util.py"), "import time as clock").unwrap();
        for (purity, source) in [
            (Stateless, "import re\nR = re.compile('a')\ndef f(x, y=1): return [x]"),
            (Stateless, "@udf(result_type='INT')\ndef f(x): return x.replace('a', 'b')"),
            (Pure, "def f(x, seen=[]): pass"),
            (Pure, "def f(x): global n"),
            (Pure, "def f(x): f.last = x"),
            (Pure, "f = udf(counter())"),
            (Pure, "import tables"),
            (Pure, "from pystorm import Bolt\nfor k in d.items(): open('a').read()"),
            (Pure, "from decimal import getcontext as c\ndef f(x): c().traps[x] = 1"),
            (Pure, "max(a.items(), key=f)"),
            (Seeded, "max(a.keys(), b.keys()) - c"),
            (Seeded, "map(dict.keys, a)"),
            (Seeded, "keys = a.keys"),
            (Seeded, "from collections.abc import KeysView as K"),
            (Seeded, "a = {'x'}"),
            (Seeded, "hash('x')"),
            (Seeded, "a.keys() - b"),
            (Impure, "def f(): import dice"),
            (Impure, "from util import clock\nclock.monotonic()"),
            (Impure, "base.pystorm.TicklessBatchingBolt"),
            (Impure, "import os"),
            (Impure, "import redis"),
            (Impure, "import time\ntime.monotonic()"),
            (Impure, "import time\nt = time"),
            (Impure, "from datetime import datetime\ndatetime.now()"),
            (Impure, "from pystorm import TicklessBatchingBolt"),
            (Impure, "open('a', mode='w')"),
            (Impure, "open('/dev/urandom')"),
            (Impure, "path.write_text('')"),
            (Impure, "path.replace('b')"),
            (Impure, "id(a)"),
            (Impure, "self.pid"),
            (Impure, "__import__('os')"),
            (Impure, "no Python"),
        ] {
            std::fs::write(folder.path().join("job.py"), source).unwrap();
            assert_eq!(server.purity("job.py"), purity, "{source}");
        }
        std::fs::write(folder.path().join("base.py"), "class B:\n def ack(s, n): pass").unwrap();
        for (ignores, source) in [
            (true, "class S(Spout): pass"),
            (false, "class S(Spout): ack = f"),
            (false, "from pystorm import ReliableSpout as Spout"),
            (false, "import base\nclass S(base.B, Spout): pass"),
        ] {
            std::fs::write(folder.path().join("job.py"), source).unwrap();
            assert_eq!(server.ignores_acks("job.py"), ignores, "{source}");
        }
    }

    #[test]
    fn a_forked_child_equals_a_started_one() {
        let folder = tempfile::tempdir().unwrap();
        let Some(server) = server(folder.path()) else { return };
        let source = "import json, os, sys
print(sys.argv, sys.path, __name__, __file__, input(), hasattr(json, 'mark'), end=' ')
print(os.listdir('/proc/self/fd'), os.getpgrp() == os.getpid(), flush=True)
json.mark = 1
exec(sys.argv[1])";
        std::fs::write(folder.path().join("job.py"), source).unwrap();
        let behaviour = |mut child: ChildProcess| {
            child.begin_exchange(TIMEOUT);
            child.send("hello");
            let line = String::from_utf8_lossy(child.read_line().unwrap()).into_owned();
            assert!(child.read_line().is_err());
            (line, child.await_exit(), child.take_errors())
        };
        for line in ["job.py 1/0", "job.py sys.exit(3)", "-m job pass"] {
            let command = Vec::from_iter(format!("python3 {line}").split(' ').map(String::from));
            let started = ChildProcess::start(&command, &BTreeMap::new(), folder.path(), FRAMING);
            let started = behaviour(started.unwrap());
            for is_pure in [false, true] {
                let forked = Arc::clone(&server).fork(&command[1..], FRAMING, is_pure);
                assert_eq!(behaviour(forked.unwrap()), started);
            }
        }
        std::fs::write(folder.path().join("json.py"), "").unwrap();
        assert!(server.fork(&["job.py".into()], FRAMING, false).is_none(), "it has another `json`");
    }
}
