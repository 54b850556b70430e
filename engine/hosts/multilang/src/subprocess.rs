//! A subprocess that can be cloned: it records its dialogue so far, from which a new process can be
//! brought to the same state.
//!
//! A *dialogue* is a list of exchanges, each one request with its answers. Answers come from a
//! recorded case, from the pool's cache (the *tree*) if the program is deterministic, or else from
//! a real process.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use stormglass_sim::hash::fingerprint;
use stormglass_sim::time::Span;

use crate::Secrets;
use crate::fork_server::lock;
use crate::pool::{Interpreter, Invocation, Lease, SubprocessPool};
use crate::protocol::{Answer, Connection, Exchange, Request, SubprocessFailure, last_lines};

/// Number of requests that a pure subprocess receives at once when it repeats a dialogue.
const EXCHANGES_AHEAD: usize = 256;

/// The source of the answers of subprocesses.
#[derive(Clone, Debug, Default)]
pub enum Programs {
    /// No program may start.
    #[default]
    Refused,
    Allowed(SubprocessPool),
    /// The answers of an earlier run, keyed by a fingerprint of all requests so far.
    Recorded(Arc<BTreeMap<String, String>>),
}

impl Programs {
    /// Allows programs. The runs with copies of this value share a [`SubprocessPool`].
    pub fn allowed() -> Programs {
        Programs::Allowed(SubprocessPool::default())
    }

    /// Returns the source for the job that consists of these programs.
    #[must_use]
    pub fn for_job(&self, programs: &[ExternalProgram]) -> Programs {
        let Programs::Allowed(pool) = self else { return self.clone() };
        Programs::Allowed(pool.for_job(programs.iter().map(ExternalProgram::invocation).collect()))
    }

    /// Reads the lines of [`SubprocessJournal::answers`](crate::SubprocessJournal::answers).
    pub fn recorded(lines: &[String]) -> Programs {
        let pairs = lines.iter().filter_map(|line| line.split_once(' '));
        Programs::Recorded(Arc::new(pairs.map(|(key, json)| (key.into(), json.into())).collect()))
    }
}

/// A program, and the way to start it.
#[derive(Clone, Debug)]
pub struct ExternalProgram {
    /// The executable and its arguments.
    pub command: Vec<String>,
    /// Variables in addition to those of this process.
    pub env: BTreeMap<String, String>,
    pub folder: PathBuf,
    /// Limit on the real time of an exchange.
    pub timeout: Span,
    pub seed: u64,
    pub programs: Programs,
    /// The real values of the secret placeholders in the command, the variables and the requests.
    pub secrets: Secrets,
}

/// The variables, the command and the folder.
impl fmt::Display for ExternalProgram {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let env = self.env.iter().map(|(name, value)| format!("{name}={value}"));
        let shown = |word: String| {
            if word.contains(|c: char| !c.is_ascii_graphic()) { format!("{word:?}") } else { word }
        };
        let words: Vec<String> = env.chain(self.command.clone()).map(shown).collect();
        write!(f, "`{}`", words.join(" "))?;
        match self.folder.components().as_path() {
            folder if folder.as_os_str().is_empty() => Ok(()),
            folder => write!(f, " in {}", folder.display()),
        }
    }
}

impl ExternalProgram {
    fn name(&self) -> &str {
        self.command.first().map_or("", String::as_str)
    }

    fn invocation(&self) -> Invocation {
        let ExternalProgram { command, env, folder, timeout, secrets, .. } = self.clone();
        Invocation { command, env, folder, timeout, secrets }
    }

    fn lease(&self) -> Result<Lease, String> {
        match &self.programs {
            Programs::Allowed(pool) => Ok(pool.lease(self.invocation(), self.seed)),
            _ => Err(format!("`{}` may not be started: add --allow-programs", self.name())),
        }
    }

    fn start(&self, interpreter: Interpreter) -> Result<Connection, String> {
        let name = self.name();
        match self.lease()?.start(interpreter) {
            Ok(connection) => Ok(connection),
            Err(error) if error.kind() == std::io::ErrorKind::Unsupported => Err(format!(
                "`{name}` cannot be started: spouts, bolts and functions in other languages need \
                 Linux or macOS; on Windows, use WSL"
            )),
            Err(error) => Err(format!(
                "`{name}` cannot be started in `{}`: {error}; check the folder and PATH",
                PathBuf::from(".").join(&self.folder).display()
            )),
        }
    }
}

fn to_json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).expect("all keys are strings")
}

/// Returns the key under which the answers to a request are recorded. A call has no history.
fn next_key(previous: &str, request: &Request) -> String {
    let previous = if matches!(request, Request::Call(_)) { "" } else { previous };
    format!("{:016x}", fingerprint(to_json(&(previous, request)).as_bytes()))
}

fn describe(answer: Option<&Answer>) -> String {
    last_lines(&match answer {
        Some(Answer::Emit(emit)) => format!("emits {}", emit.tuple),
        Some(Answer::Ack(id)) => format!("acks tuple {id}"),
        Some(Answer::Fail(id)) => format!("fails tuple {id}"),
        Some(Answer::Broken(why)) => format!("fails ({})", why.message()),
        None => "does nothing".into(),
    })
}

/// All exchanges of one subprocess.
#[derive(Clone, Debug)]
pub(crate) struct Dialogue {
    pub(crate) program: Arc<ExternalProgram>,
    pub(crate) exchanges: Vec<Arc<Exchange>>,
}

impl Dialogue {
    /// Returns those of the first `count` exchanges that must be sent to a process.
    fn taken_exchanges(&self, count: usize, lease: &Lease) -> Vec<Arc<Exchange>> {
        self.exchanges[..count]
            .iter()
            .filter(|exchange| !lease.ignores(&exchange.request))
            .cloned()
            .collect()
    }

    /// Starts a process, and repeats exchanges with it. Fails if it answers differently.
    fn repeat(
        &self,
        exchanges: &[Arc<Exchange>],
        interpreter: Interpreter,
    ) -> Result<Connection, String> {
        let mut connection = self.program.start(interpreter)?;
        for (index, exchange) in exchanges.iter().enumerate() {
            if index % EXCHANGES_AHEAD == 0 {
                connection
                    .send_ahead(&exchanges[index..exchanges.len().min(index + EXCHANGES_AHEAD)]);
            }
            let (first, second) =
                (&exchange.answers, connection.exchange(exchange.request.clone()).answers);
            let differs = |index: &usize| match (first.get(*index), second.get(*index)) {
                // The last output may hold the time.
                (Some(Answer::Broken(_)), Some(Answer::Broken(_))) => false,
                (first_answer, second_answer) => first_answer != second_answer,
            };
            if let Some(index) = (0..=first.len()).find(differs) {
                let [first, second] = [first.get(index), second.get(index)].map(describe);
                return Err(format!(
                    "after the same input the subprocess {first} in one run, and {second} in \
                     another. It may use the clock, a timer, a file that it changes, or random \
                     numbers; seed these with the variable STORMGLASS_SEED"
                ));
            }
        }
        Ok(connection)
    }

    /// Checks that a second subprocess gives the same answers in the first exchanges, and is then
    /// silent for the time `silence`.
    pub(crate) fn verify(&self, limit: usize, silence: Span) -> Result<(), String> {
        let is_wanted = |(index, exchange): &(usize, &Arc<Exchange>)| {
            *index < limit || matches!(exchange.request, Request::Tasks(_))
        };
        let count = self.exchanges.iter().enumerate().take_while(is_wanted).count();
        let lease = self.program.lease()?;
        let exchanges = self.taken_exchanges(count, &lease);
        // If the program's answers are cached, each dialogue needs this check only once.
        let cache_entry = lease.tree.as_ref().and_then(|tree| {
            let end =
                exchanges.iter().try_fold(0, |node, exchange| lock(tree).insert(node, exchange))?;
            Some((tree, (end, silence)))
        });
        if cache_entry.is_some_and(|(tree, check)| lock(tree).verified.contains(&check)) {
            return Ok(());
        }
        match self.repeat(&exchanges, Interpreter::Second)?.listen(silence) {
            None => {
                if let Some((tree, check)) = cache_entry {
                    lock(tree).verified.insert(check);
                }
                Ok(())
            }
            late => Err(format!(
                "the subprocess {} without a request, by a timer or in the background; do that on \
                 a tick",
                describe(late.as_ref())
            )),
        }
    }

    /// Returns the key and the answers of each exchange.
    pub(crate) fn recording(&self) -> impl Iterator<Item = (String, String)> {
        self.exchanges.iter().scan(String::new(), |key, exchange| {
            *key = next_key(key, &exchange.request);
            Some((key.clone(), to_json(&exchange.answers)))
        })
    }
}

/// A subprocess. The real process starts lazily, at the first request without cached answers, and
/// so does that of a clone. Dropping the subprocess kills it.
#[derive(Debug)]
pub(crate) struct Subprocess {
    pub(crate) dialogue: Dialogue,
    connection: Option<Connection>,
    lease: Option<Lease>,
    /// Position in the tree of the lease, until the dialogue leaves it.
    node: Option<usize>,
    /// Key of the last exchange, if the answers are recorded.
    key: String,
}

impl Clone for Subprocess {
    fn clone(&self) -> Subprocess {
        Subprocess {
            dialogue: self.dialogue.clone(),
            connection: None,
            lease: self.lease.clone(),
            node: self.node,
            key: self.key.clone(),
        }
    }
}

impl Subprocess {
    pub(crate) fn new(program: Arc<ExternalProgram>) -> Subprocess {
        Subprocess {
            dialogue: Dialogue { program, exchanges: Vec::new() },
            connection: None,
            lease: None,
            node: Some(0),
            key: String::new(),
        }
    }

    /// Sends a request, and returns it with its answers. A subprocess that has failed repeats its
    /// failure.
    pub(crate) fn ask(&mut self, request: Request) -> Arc<Exchange> {
        let exchange = self
            .exchange(&request)
            .unwrap_or_else(|why| Arc::new(Exchange::new(request, vec![Answer::Broken(why)])));
        self.dialogue.exchanges.push(Arc::clone(&exchange));
        exchange
    }

    fn exchange(&mut self, request: &Request) -> Result<Arc<Exchange>, SubprocessFailure> {
        let Dialogue { program, exchanges } = &self.dialogue;
        if let Some(why) = exchanges.last().and_then(|exchange| exchange.failure()) {
            return Err(why.clone());
        }
        if let Programs::Recorded(recorded) = &program.programs {
            self.key = next_key(&self.key, request);
            let answers = recorded.get(&self.key).and_then(|json| serde_json::from_str(json).ok());
            let why = "the run needs answers that the case did not record: add --allow-programs";
            return Ok(Arc::new(Exchange::new(
                request.clone(),
                answers.ok_or_else(|| why.to_string())?,
            )));
        }
        let lease = match &mut self.lease {
            Some(lease) => lease,
            None => self.lease.insert(program.lease()?),
        };
        if lease.ignores(request) {
            return Ok(Arc::new(Exchange::new(request.clone(), Vec::new())));
        }
        let position = lease.tree.as_ref().zip(self.node);
        let is_stateless = position.is_some_and(|(tree, _)| lock(tree).is_stateless(request));
        // Use the cache, unless a real process is running whose state must see the request too.
        if (is_stateless || self.connection.is_none())
            && let Some((node, exchange)) =
                position.and_then(|(tree, node)| lock(tree).next(node, request))
        {
            self.node = Some(node);
            return Ok(exchange);
        }
        // A new process must first repeat the dialogue so far. A stateless one needs only the first
        // exchange, the handshake.
        let history = if is_stateless { 1 } else { exchanges.len() };
        let connection = match &mut self.connection {
            Some(connection) => connection,
            None => {
                let exchanges = self.dialogue.taken_exchanges(history, lease);
                self.connection.insert(self.dialogue.repeat(&exchanges, Interpreter::First)?)
            }
        };
        let exchange = Arc::new(connection.exchange(request.clone()));
        self.node = position.and_then(|(tree, node)| lock(tree).insert(node, &exchange));
        Ok(exchange)
    }
}
