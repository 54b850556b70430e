//! Caches that the runs of one command share: fork servers, and the answers of pure programs.
//!
//! Answers are cached only if all programs of a job are pure, since one may read a file that
//! another writes. Otherwise each subprocess is a real process that receives all its requests.
//!
//! A program is *pure* if its answers depend only on its requests and, possibly, the seed (see
//! `Purity`). Its answers are cached in an `ExchangeTree`. A `Launcher` holds the servers and trees
//! for one seed, and a `Lease` is one program's handle on them.

#![allow(clippy::disallowed_types, reason = "a shared answer equals that of a new subprocess")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};
use std::{fmt, io};

use stormglass_sim::time::Span;

use crate::Secrets;
use crate::fork_server::{ForkServer, Purity, lock, split_python};
use crate::process::ChildProcess;
use crate::protocol::{Connection, Exchange, FRAMING, Request};

/// Total size of exchanges at which a tree stops growing.
const MAX_TREE_BYTES: usize = 32_000_000;

/// The way to start a program, without the seed.
#[derive(Clone, PartialEq)]
pub(crate) struct Invocation {
    pub(crate) command: Vec<String>,
    pub(crate) env: BTreeMap<String, String>,
    pub(crate) folder: PathBuf,
    pub(crate) timeout: Span,
    pub(crate) secrets: Secrets,
}

impl Invocation {
    /// Adds the seed's environment variables, and replaces secret placeholders with their values.
    fn revealed(mut self, seed: u64) -> Invocation {
        for text in self.command.iter_mut().chain(self.env.values_mut()) {
            *text = self.secrets.reveal(text);
        }
        for (name, seed) in [("PYTHONHASHSEED", seed % (1 << 32)), ("STORMGLASS_SEED", seed)] {
            self.env.entry(name.into()).or_insert_with(|| seed.to_string());
        }
        self
    }
}

/// Values that are made on first use.
struct Cache<K, V>(Mutex<Vec<(K, Arc<V>)>>);

impl<K, V> Default for Cache<K, V> {
    fn default() -> Self {
        Cache(Mutex::default())
    }
}

impl<K: PartialEq, V> Cache<K, V> {
    fn get(&self, key: K, make: impl FnOnce() -> V) -> Arc<V> {
        let mut entries = lock(&self.0);
        if let Some((_, value)) = entries.iter().find(|(other, _)| *other == key) {
            return Arc::clone(value);
        }
        let value = Arc::new(make());
        entries.push((key, Arc::clone(&value)));
        value
    }

    /// As `get`, and drops the other values that are not in use.
    fn switch_to(&self, key: K, make: impl FnOnce() -> V) -> Arc<V> {
        let value = self.get(key, make);
        lock(&self.0).retain(|(_, other)| Arc::strong_count(other) > 1);
        value
    }
}

/// Starts subprocesses. The files of their programs must not change while the pool exists.
#[derive(Clone, Default)]
pub struct SubprocessPool {
    jobs: Arc<Cache<Vec<Invocation>, Job>>,
    job: Arc<Job>,
}

impl fmt::Debug for SubprocessPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SubprocessPool").finish_non_exhaustive()
    }
}

#[derive(Default)]
struct Job {
    programs: Vec<Invocation>,
    purity: OnceLock<Purity>,
    launchers: Cache<u64, Launcher>,
}

impl Job {
    fn launcher(&self, seed: u64) -> Arc<Launcher> {
        self.launchers.switch_to(seed, || Launcher { seed, ..Launcher::default() })
    }
}

impl SubprocessPool {
    pub(crate) fn for_job(&self, programs: Vec<Invocation>) -> SubprocessPool {
        let job = self.jobs.switch_to(programs.clone(), || Job { programs, ..Job::default() });
        SubprocessPool { jobs: Arc::clone(&self.jobs), job }
    }

    /// Returns a program's handle on the pool. The first call classifies the job by its least pure
    /// program.
    pub(crate) fn lease(&self, program: Invocation, seed: u64) -> Lease {
        let job = &*self.job;
        let purity = *job.purity.get_or_init(|| {
            let launcher = job.launcher(0);
            let purities = job.programs.iter().map(|program| launcher.purity(program));
            purities.min().unwrap_or(Purity::Impure)
        });
        // If the answers do not depend on the seed, all seeds share one launcher.
        let launcher = job.launcher(if purity >= Purity::Pure { 0 } else { seed });
        let tree = (purity != Purity::Impure).then(|| {
            launcher.trees.get(program.clone(), || Mutex::new(launcher.new_tree(&program, purity)))
        });
        Lease { program, launcher, tree }
    }
}

/// Forks of one interpreter have the same memory addresses, on which answers can depend. So a
/// subprocess that checks another is forked from a second interpreter.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Interpreter {
    First,
    Second,
}

/// The servers and the answers of one job and seed.
#[derive(Default)]
struct Launcher {
    seed: u64,
    servers: Cache<(Invocation, Interpreter), Option<Arc<ForkServer>>>,
    trees: Cache<Invocation, Mutex<ExchangeTree>>,
}

impl Launcher {
    /// Returns the server for a revealed program, and the arguments of its interpreter.
    fn server<'a>(
        &self,
        program: &'a Invocation,
        interpreter: Interpreter,
    ) -> Option<(Arc<ForkServer>, &'a [String])> {
        let (command, arguments) = split_python(&program.command)?;
        let key = (Invocation { command: command.to_vec(), ..program.clone() }, interpreter);
        let start = || ForkServer::start(command, &program.env, &program.folder, program.timeout);
        Some((Option::clone(&self.servers.get(key, start))?, arguments))
    }

    fn new_tree(&self, program: &Invocation, purity: Purity) -> ExchangeTree {
        let program = program.clone().revealed(self.seed);
        let server = self.server(&program, Interpreter::First);
        ExchangeTree {
            calls: (purity == Purity::Stateless).then(BTreeMap::new),
            ignores_acks: server
                .is_some_and(|(server, arguments)| server.ignores_acks(&arguments[0])),
            ..ExchangeTree::default()
        }
    }

    fn purity(&self, program: &Invocation) -> Purity {
        self.server(&program.clone().revealed(self.seed), Interpreter::First)
            .map_or(Purity::Impure, |(server, arguments)| server.purity(&arguments[0]))
    }
}

/// The part of a pool that one program uses in one run.
#[derive(Clone)]
pub(crate) struct Lease {
    program: Invocation,
    launcher: Arc<Launcher>,
    /// `None` if the job is impure.
    pub(crate) tree: Option<Arc<Mutex<ExchangeTree>>>,
}

impl fmt::Debug for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lease").finish_non_exhaustive()
    }
}

impl Lease {
    /// Whether a request reaches no code of the program, so that no process needs it.
    pub(crate) fn ignores(&self, request: &Request) -> bool {
        matches!(request, Request::Command("ack", _))
            && self.tree.as_ref().is_some_and(|tree| lock(tree).ignores_acks)
    }

    pub(crate) fn start(&self, interpreter: Interpreter) -> io::Result<Connection> {
        let program = self.program.clone().revealed(self.launcher.seed);
        let is_pure = self.tree.is_some();
        let server = self.launcher.server(&program, interpreter);
        let process = match server
            .and_then(|(server, arguments)| server.fork(arguments, FRAMING, is_pure))
        {
            Some(process) => process,
            None => ChildProcess::start(&program.command, &program.env, &program.folder, FRAMING)?,
        };
        Ok(Connection::new(process, program.timeout, program.secrets, is_pure))
    }
}

/// The dialogues of a pure program, as a prefix tree. Node 0 is the start of a subprocess.
#[derive(Default)]
pub(crate) struct ExchangeTree {
    /// The cached calls of a stateless program, which do not advance the position in the tree.
    calls: Option<BTreeMap<String, Arc<Exchange>>>,
    /// The exchanges that have followed each node, with the nodes after them.
    edges: Vec<Vec<(usize, Arc<Exchange>)>>,
    ignores_acks: bool,
    bytes: usize,
    /// The nodes up to which a second subprocess gave the same answers, each with the time for
    /// which it then stayed silent.
    pub(crate) verified: BTreeSet<(usize, Span)>,
}

impl ExchangeTree {
    /// Whether a request has no effect on later answers.
    pub(crate) fn is_stateless(&self, request: &Request) -> bool {
        self.calls.is_some() && matches!(request, Request::Call(_))
    }

    /// Returns the cached exchange for a request at `node`, and the node after it.
    pub(crate) fn next(&self, node: usize, request: &Request) -> Option<(usize, Arc<Exchange>)> {
        if let (Some(calls), Request::Call(call)) = (&self.calls, request) {
            return Some((node, Arc::clone(calls.get(call)?)));
        }
        self.edges.get(node)?.iter().find(|(_, exchange)| exchange.request == *request).cloned()
    }

    /// Returns the node after an exchange, unless the tree is full or has other answers. A failure
    /// is not kept: it may be a timeout.
    pub(crate) fn insert(&mut self, node: usize, exchange: &Arc<Exchange>) -> Option<usize> {
        if let Some((next, known)) = self.next(node, &exchange.request) {
            return (known.answers == exchange.answers).then_some(next);
        }
        if self.bytes >= MAX_TREE_BYTES || exchange.failure().is_some() {
            return None;
        }
        self.bytes += exchange.size();
        if let (Some(calls), Request::Call(call)) = (&mut self.calls, &exchange.request) {
            calls.insert(call.clone(), Arc::clone(exchange));
            return Some(node);
        }
        let next = self.edges.len().max(1);
        self.edges.resize(next + 1, Vec::new());
        self.edges[node].push((next, Arc::clone(exchange)));
        Some(next)
    }
}
