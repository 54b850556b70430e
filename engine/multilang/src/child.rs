//! A child as a value: its dialogue so far, and a process that can be started again from it.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use stormglass_sim::hash::fingerprint;
use stormglass_sim::time::Span;

use crate::process::ChildProcess;
use crate::protocol::{Answer, ChildFailure, Connection, FRAMING, Request, last_lines};
use crate::secrets::Secrets;

/// The source of the answers of children.
#[derive(Clone, Debug, Default)]
pub enum Programs {
    /// No program may start.
    #[default]
    Refused,
    Allowed,
    /// The answers of an earlier run, by a fingerprint of all requests up to theirs.
    Recorded(Arc<BTreeMap<String, String>>),
}

impl Programs {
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
    fn start(&self) -> Result<Connection, String> {
        let name = self.command.first().map_or("", String::as_str);
        if !matches!(self.programs, Programs::Allowed) {
            return Err(format!("`{name}` may not be started: add --allow-programs"));
        }
        let seeds = [("PYTHONHASHSEED", self.seed % (1 << 32)), ("STORMGLASS_SEED", self.seed)];
        let seeds = seeds.map(|(name, seed)| (name.to_string(), seed.to_string()));
        let mut secrets = self.secrets.clone();
        let command = Vec::from_iter(self.command.iter().map(|word| secrets.reveal(word)));
        let own = self.env.iter().map(|(name, value)| (name.clone(), secrets.reveal(value)));
        let env = seeds.into_iter().chain(own).collect();
        match ChildProcess::start(&command, &env, &self.folder, FRAMING) {
            Ok(process) => Ok(Connection::new(process, self.timeout, secrets)),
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

#[derive(Debug)]
pub(crate) struct Turn {
    pub(crate) request: Request,
    pub(crate) answers: Vec<Answer>,
    /// Logs may hold the real time, so they are neither compared nor recorded in cases.
    pub(crate) logs: Vec<String>,
}

impl Turn {
    pub(crate) fn failure(&self) -> Option<&ChildFailure> {
        if let Answer::Broken(why) = self.answers.last()? { Some(why) } else { None }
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
    /// Starts a process, and repeats at least this number of turns with it.
    fn repeat(&self, turns: usize) -> Result<Connection, String> {
        let mut connection = self.program.start()?;
        let is_wanted = |(at, turn): &(usize, &Arc<Turn>)| {
            *at < turns || matches!(turn.request, Request::Tasks(_))
        };
        for (_, turn) in self.turns.iter().enumerate().take_while(is_wanted) {
            let first = &turn.answers;
            let (second, _logs) = connection.exchange(&turn.request);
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
        match self.repeat(turns)?.listen(patience) {
            None => Ok(()),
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

/// A child. Dropping it kills its process, and a copy starts another when it is first asked.
#[derive(Debug)]
pub(crate) struct Child {
    pub(crate) dialogue: Dialogue,
    connection: Option<Connection>,
    /// Key of the last turn, if the answers are recorded.
    key: String,
}

impl Clone for Child {
    fn clone(&self) -> Child {
        Child { dialogue: self.dialogue.clone(), connection: None, key: self.key.clone() }
    }
}

impl Child {
    pub(crate) fn new(program: Arc<ChildProgram>) -> Child {
        Child {
            dialogue: Dialogue { program, turns: Vec::new() },
            connection: None,
            key: String::new(),
        }
    }

    /// Takes a turn. A child that has failed repeats its failure.
    pub(crate) fn ask(&mut self, request: Request) -> Arc<Turn> {
        let (answers, logs) =
            self.exchange(&request).unwrap_or_else(|why| (vec![Answer::Broken(why)], Vec::new()));
        let turn = Arc::new(Turn { request, answers, logs });
        self.dialogue.turns.push(Arc::clone(&turn));
        turn
    }

    fn exchange(&mut self, request: &Request) -> Result<(Vec<Answer>, Vec<String>), ChildFailure> {
        if let Some(why) = self.dialogue.turns.last().and_then(|turn| turn.failure()) {
            return Err(why.clone());
        }
        if let Programs::Recorded(recorded) = &self.dialogue.program.programs {
            self.key = next_key(&self.key, request);
            let answers = recorded.get(&self.key).and_then(|json| serde_json::from_str(json).ok());
            let why = "the run has left the answers that the case records: add --allow-programs";
            return Ok((answers.ok_or_else(|| why.to_string())?, Vec::new()));
        }
        let connection = match &mut self.connection {
            Some(connection) => connection,
            None => self.connection.insert(self.dialogue.repeat(usize::MAX)?),
        };
        Ok(connection.exchange(request))
    }
}
