//! The work that the runs of a command share: interpreters, and the answers of pure programs.
//!
//! Answers are shared only if all programs of a job are pure: one may read a file that another
//! writes. Every other child is a process of its own, which receives all its requests.

#![allow(clippy::disallowed_types, reason = "a shared answer equals that of a new child")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};
use std::{fmt, io};

use stormglass_sim::time::Span;

use crate::Secrets;
use crate::fork_server::{ForkServer, Purity, lock, split_python};
use crate::process::ChildProcess;
use crate::protocol::{Connection, FRAMING, Request, Turn};

/// Size of the turns of a tree from which it takes no more.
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
    /// Adds the variables of a seed, and puts the values of secrets in place of their stand-ins.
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

/// Starts children. The files of their programs must not change while it lives.
#[derive(Clone, Default)]
pub struct ChildPool {
    jobs: Arc<Cache<Vec<Invocation>, Job>>,
    job: Arc<Job>,
}

impl fmt::Debug for ChildPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ChildPool").finish_non_exhaustive()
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

impl ChildPool {
    pub(crate) fn for_job(&self, programs: Vec<Invocation>) -> ChildPool {
        let job = self.jobs.switch_to(programs.clone(), || Job { programs, ..Job::default() });
        ChildPool { jobs: Arc::clone(&self.jobs), job }
    }

    pub(crate) fn lease(&self, program: Invocation, seed: u64) -> Lease {
        let job = &*self.job;
        let purity = *job.purity.get_or_init(|| {
            let launcher = job.launcher(0);
            let each = job.programs.iter().map(|program| launcher.purity(program));
            each.min().unwrap_or(Purity::Impure)
        });
        let launcher = job.launcher(if purity >= Purity::Pure { 0 } else { seed });
        let tree = (purity != Purity::Impure).then(|| {
            launcher.trees.get(program.clone(), || Mutex::new(launcher.new_tree(&program, purity)))
        });
        Lease { program, launcher, tree }
    }
}

/// Forks have equal addresses, on which answers can depend. So a child that checks another is
/// forked from a second interpreter.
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
    trees: Cache<Invocation, Mutex<TurnTree>>,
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

    fn new_tree(&self, program: &Invocation, purity: Purity) -> TurnTree {
        let program = program.clone().revealed(self.seed);
        let server = self.server(&program, Interpreter::First);
        TurnTree {
            calls: (purity == Purity::Stateless).then(BTreeMap::new),
            ignores_acks: server
                .is_some_and(|(server, arguments)| server.ignores_acks(&arguments[0])),
            ..TurnTree::default()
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
    pub(crate) tree: Option<Arc<Mutex<TurnTree>>>,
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

/// The dialogues of a pure program, as a prefix tree. Node 0 is the start of a child.
#[derive(Default)]
pub(crate) struct TurnTree {
    /// The calls of a stateless program. They stay at their node.
    calls: Option<BTreeMap<String, Arc<Turn>>>,
    /// The turns that have followed each node, with the nodes after them.
    edges: Vec<Vec<(usize, Arc<Turn>)>>,
    ignores_acks: bool,
    bytes: usize,
    /// The nodes up to which a second child has agreed, with the time of its silence.
    pub(crate) verified: BTreeSet<(usize, Span)>,
}

impl TurnTree {
    /// Whether a request has no effect on later answers.
    pub(crate) fn is_stateless(&self, request: &Request) -> bool {
        self.calls.is_some() && matches!(request, Request::Call(_))
    }

    pub(crate) fn next(&self, node: usize, request: &Request) -> Option<(usize, Arc<Turn>)> {
        if let (Some(calls), Request::Call(call)) = (&self.calls, request) {
            return Some((node, Arc::clone(calls.get(call)?)));
        }
        self.edges.get(node)?.iter().find(|(_, turn)| turn.request == *request).cloned()
    }

    /// Returns the node after a turn, unless the tree is full or has other answers. A failure is
    /// not kept: it may be a timeout.
    pub(crate) fn insert(&mut self, node: usize, turn: &Arc<Turn>) -> Option<usize> {
        if let Some((next, known)) = self.next(node, &turn.request) {
            return (known.answers == turn.answers).then_some(next);
        }
        if self.bytes >= MAX_TREE_BYTES || turn.failure().is_some() {
            return None;
        }
        self.bytes += turn.size();
        if let (Some(calls), Request::Call(call)) = (&mut self.calls, &turn.request) {
            calls.insert(call.clone(), Arc::clone(turn));
            return Some(node);
        }
        let next = self.edges.len().max(1);
        self.edges.resize(next + 1, Vec::new());
        self.edges[node].push((next, Arc::clone(turn)));
        Some(next)
    }
}
