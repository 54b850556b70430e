//! A child as a value: its dialogue so far, and a process that can be started again from it.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use stormglass_sim::hash::fingerprint;
use stormglass_sim::time::Span;

use crate::Secrets;
use crate::fork_server::lock;
use crate::pool::{ChildPool, Interpreter, Invocation, Lease};
use crate::protocol::{Answer, ChildFailure, Connection, Request, Turn, last_lines};

/// Number of requests that a pure child receives at once when it repeats a dialogue.
const TURNS_AHEAD: usize = 256;

/// The source of the answers of children.
#[derive(Clone, Debug, Default)]
pub enum Programs {
    /// No program may start.
    #[default]
    Refused,
    Allowed(ChildPool),
    /// The answers of an earlier run, by a fingerprint of all requests up to theirs.
    Recorded(Arc<BTreeMap<String, String>>),
}

impl Programs {
    /// Allows programs. The runs with copies of this value share a [`ChildPool`].
    pub fn allowed() -> Programs {
        Programs::Allowed(ChildPool::default())
    }

    /// Returns the source for the job that consists of these programs.
    #[must_use]
    pub fn for_job(&self, all: &[ChildProgram]) -> Programs {
        let Programs::Allowed(pool) = self else { return self.clone() };
        Programs::Allowed(pool.for_job(all.iter().map(ChildProgram::invocation).collect()))
    }

    /// Reads the lines of [`ChildJournal::answers`](crate::ChildJournal::answers).
    pub fn recorded(lines: &[String]) -> Programs {
        let pairs = lines.iter().filter_map(|line| line.split_once(' '));
        Programs::Recorded(Arc::new(pairs.map(|(key, json)| (key.into(), json.into())).collect()))
    }
}

/// A program, and the way to start it.
#[derive(Clone, Debug)]
pub struct ChildProgram {
    /// The executable and its arguments.
    pub command: Vec<String>,
    /// Variables in addition to those of this process.
    pub env: BTreeMap<String, String>,
    pub folder: PathBuf,
    /// Limit on the real time of a turn.
    pub timeout: Span,
    pub seed: u64,
    pub programs: Programs,
    /// The values of the stand-ins in the command, the variables and the requests.
    pub secrets: Secrets,
}

/// The variables, the command and the folder.
impl fmt::Display for ChildProgram {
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

impl ChildProgram {
    fn name(&self) -> &str {
        self.command.first().map_or("", String::as_str)
    }

    fn invocation(&self) -> Invocation {
        let ChildProgram { command, env, folder, timeout, secrets, .. } = self.clone();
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

/// All turns of one child.
#[derive(Clone, Debug)]
pub(crate) struct Dialogue {
    pub(crate) program: Arc<ChildProgram>,
    pub(crate) turns: Vec<Arc<Turn>>,
}

impl Dialogue {
    /// Returns those of the first turns that a process takes.
    fn taken_turns(&self, turns: usize, lease: &Lease) -> Vec<Arc<Turn>> {
        self.turns[..turns].iter().filter(|turn| !lease.ignores(&turn.request)).cloned().collect()
    }

    /// Starts a process, and repeats turns with it.
    fn repeat(&self, turns: &[Arc<Turn>], interpreter: Interpreter) -> Result<Connection, String> {
        let mut connection = self.program.start(interpreter)?;
        for (at, turn) in turns.iter().enumerate() {
            if at % TURNS_AHEAD == 0 {
                connection.send_ahead(&turns[at..turns.len().min(at + TURNS_AHEAD)]);
            }
            let (first, second) =
                (&turn.answers, connection.exchange(turn.request.clone()).answers);
            let differs = |at: &usize| match (first.get(*at), second.get(*at)) {
                // The last output may hold the time.
                (Some(Answer::Broken(_)), Some(Answer::Broken(_))) => false,
                (one, other) => one != other,
            };
            if let Some(at) = (0..=first.len()).find(differs) {
                let [first, second] = [first.get(at), second.get(at)].map(describe);
                return Err(format!(
                    "after the same input the child {first} in one run, and {second} in another. \
                     It may use the clock, a timer, a file that it changes, or random numbers; \
                     seed these with the variable STORMGLASS_SEED"
                ));
            }
        }
        Ok(connection)
    }

    /// Checks that a second child gives the same answers in the first turns, and is then silent for
    /// the time of `patience`.
    pub(crate) fn verify(&self, turns: usize, patience: Span) -> Result<(), String> {
        let is_wanted = |(at, turn): &(usize, &Arc<Turn>)| {
            *at < turns || matches!(turn.request, Request::Tasks(_))
        };
        let turns = self.turns.iter().enumerate().take_while(is_wanted).count();
        let lease = self.program.lease()?;
        let turns = self.taken_turns(turns, &lease);
        let shared = lease.tree.as_ref().and_then(|tree| {
            let end = turns.iter().try_fold(0, |node, turn| lock(tree).insert(node, turn))?;
            Some((tree, (end, patience)))
        });
        if shared.is_some_and(|(tree, check)| lock(tree).verified.contains(&check)) {
            return Ok(());
        }
        match self.repeat(&turns, Interpreter::Second)?.listen(patience) {
            None => {
                if let Some((tree, check)) = shared {
                    lock(tree).verified.insert(check);
                }
                Ok(())
            }
            late => Err(format!(
                "the child {} outside of its turn, by a timer or in the background; do that on a \
                 tick",
                describe(late.as_ref())
            )),
        }
    }

    /// Returns the key and the answers of each turn.
    pub(crate) fn recording(&self) -> impl Iterator<Item = (String, String)> {
        self.turns.iter().scan(String::new(), |key, turn| {
            *key = next_key(key, &turn.request);
            Some((key.clone(), to_json(&turn.answers)))
        })
    }
}

/// A child. Its process starts with the first request whose answers are not known, also in a copy.
/// Dropping the child kills it.
#[derive(Debug)]
pub(crate) struct Child {
    pub(crate) dialogue: Dialogue,
    connection: Option<Connection>,
    lease: Option<Lease>,
    /// Position in the tree of the lease, until the dialogue leaves it.
    node: Option<usize>,
    /// Key of the last turn, if the answers are recorded.
    key: String,
}

impl Clone for Child {
    fn clone(&self) -> Child {
        Child {
            dialogue: self.dialogue.clone(),
            connection: None,
            lease: self.lease.clone(),
            node: self.node,
            key: self.key.clone(),
        }
    }
}

impl Child {
    pub(crate) fn new(program: Arc<ChildProgram>) -> Child {
        Child {
            dialogue: Dialogue { program, turns: Vec::new() },
            connection: None,
            lease: None,
            node: Some(0),
            key: String::new(),
        }
    }

    /// Takes a turn. A child that has failed repeats its failure.
    pub(crate) fn ask(&mut self, request: Request) -> Arc<Turn> {
        let turn = self
            .exchange(&request)
            .unwrap_or_else(|why| Arc::new(Turn::new(request, vec![Answer::Broken(why)])));
        self.dialogue.turns.push(Arc::clone(&turn));
        turn
    }

    fn exchange(&mut self, request: &Request) -> Result<Arc<Turn>, ChildFailure> {
        let Dialogue { program, turns } = &self.dialogue;
        if let Some(why) = turns.last().and_then(|turn| turn.failure()) {
            return Err(why.clone());
        }
        if let Programs::Recorded(recorded) = &program.programs {
            self.key = next_key(&self.key, request);
            let answers = recorded.get(&self.key).and_then(|json| serde_json::from_str(json).ok());
            let why = "the run has left the answers that the case records: add --allow-programs";
            return Ok(Arc::new(Turn::new(
                request.clone(),
                answers.ok_or_else(|| why.to_string())?,
            )));
        }
        let lease = match &mut self.lease {
            Some(lease) => lease,
            None => self.lease.insert(program.lease()?),
        };
        if lease.ignores(request) {
            return Ok(Arc::new(Turn::new(request.clone(), Vec::new())));
        }
        let position = lease.tree.as_ref().zip(self.node);
        let is_stateless = position.is_some_and(|(tree, _)| lock(tree).is_stateless(request));
        if (is_stateless || self.connection.is_none())
            && let Some((node, turn)) =
                position.and_then(|(tree, node)| lock(tree).next(node, request))
        {
            self.node = Some(node);
            return Ok(turn);
        }
        // The first turn is the handshake.
        let history = if is_stateless { 1 } else { turns.len() };
        let connection = match &mut self.connection {
            Some(connection) => connection,
            None => {
                let turns = self.dialogue.taken_turns(history, lease);
                self.connection.insert(self.dialogue.repeat(&turns, Interpreter::First)?)
            }
        };
        let turn = Arc::new(connection.exchange(request.clone()));
        self.node = position.and_then(|(tree, node)| lock(tree).insert(node, &turn));
        Ok(turn)
    }
}
