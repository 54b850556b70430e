//! Storm's multilang protocol in lock step: a request is written, and all its answers are read.
//!
//! A spout ends each exchange with `sync`. A bolt has no such message, so each tuple is followed by
//! heartbeats until one is answered only by `sync`. The callbacks of storm.js need more than one
//! heartbeat. A pure program has no callbacks, so one is enough.
//!
//! An *exchange* is one request with all its answers. A program is *pure* if its output depends
//! only on its input. A *message* of a spout is a tuple with an id; the run refers to it by a
//! sequence number, and only the `Connection` knows the spout's own id.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
pub(crate) use stormglass_external::SubprocessFailure;
use stormglass_sim::time::Span;

use crate::Secrets;
use crate::process::MAX_SUBPROCESS_ANSWER;
use crate::process::{ChildProcess, Framing, PipeError};
use crate::values::{quoted, without_constants};

pub(crate) const FRAMING: Framing =
    Framing { terminator: "\nend\n", max_exchange_megabytes: MAX_SUBPROCESS_ANSWER };
const HEARTBEAT: &str = r#"{"comp":null,"tuple":[],"task":-1,"stream":"__heartbeat","id":"0"}"#;
/// Number of lines, and of characters in a line, that an error quotes.
const QUOTED_LINES: usize = 8;
const QUOTED_CHARS: usize = 200;
/// Prefix of the log lines that a subprocess has sent as `error`.
pub(crate) const ERROR_PREFIX: &str = "error: ";

#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) enum Request {
    /// The fields of the first message, without `pidDir`.
    Handshake(String),
    /// A tuple for a bolt. `fields` are `comp`, `stream` and `tuple`; `task` is -1 for a tick.
    Tuple { id: u64, task: i64, fields: String },
    /// Only heartbeats, until the bolt has nothing more to send.
    Settle,
    /// The tasks that receive the last emission.
    Tasks(Vec<i64>),
    /// A command for a spout, with the number of its message.
    Command(&'static str, Option<u64>),
    /// A call of a function.
    Call(String),
}

/// A message of a subprocess that influences the run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Answer {
    Emit(Emit),
    Ack(String),
    Fail(String),
    Broken(SubprocessFailure),
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Emit {
    /// The values as JSON.
    pub(crate) tuple: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) stream: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) anchors: Vec<String>,
    /// Number of a spout's message. The spout's own id stays outside of the run: it may be random.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) id: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) task: Option<i64>,
    /// Whether the exchange continues with [`Request::Tasks`].
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) waits: bool,
    /// The failed message that had the same id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) replays: Option<u64>,
}

/// One request with its answers.
#[derive(Debug)]
pub(crate) struct Exchange {
    pub(crate) request: Request,
    pub(crate) answers: Vec<Answer>,
    /// Logs may hold the real time, so they are neither compared nor recorded in cases.
    pub(crate) logs: Vec<String>,
    /// A spout's own id of the message that the request names.
    message_id: Option<String>,
}

impl Exchange {
    /// Returns an exchange in which no process took part.
    pub(crate) fn new(request: Request, answers: Vec<Answer>) -> Exchange {
        Exchange { request, answers, logs: Vec::new(), message_id: None }
    }

    pub(crate) fn failure(&self) -> Option<&SubprocessFailure> {
        if let Answer::Broken(why) = self.answers.last()? { Some(why) } else { None }
    }

    /// Estimates its bytes in memory.
    pub(crate) fn size(&self) -> usize {
        let request = match &self.request {
            Request::Handshake(text)
            | Request::Tuple { fields: text, .. }
            | Request::Call(text) => Some(text),
            _ => None,
        };
        let tuples = self.answers.iter().filter_map(|answer| match answer {
            Answer::Emit(emit) => Some(&emit.tuple),
            _ => None,
        });
        let texts: usize = tuples.chain(request).chain(&self.logs).map(String::len).sum();
        texts + size_of::<Exchange>() + self.answers.capacity() * size_of::<Answer>()
    }
}

/// A message as a subprocess writes it.
#[derive(Deserialize)]
struct Written<'a> {
    command: Option<&'a str>,
    pid: Option<u64>,
    #[serde(borrow)]
    id: Option<&'a RawValue>,
    tuple: Option<&'a RawValue>,
    anchors: Option<&'a RawValue>,
    msg: Option<&'a RawValue>,
    stream: Option<String>,
    task: Option<i64>,
    need_task_ids: Option<bool>,
}

/// Returns the last lines of a text, each cut short.
pub(crate) fn last_lines(text: &str) -> String {
    let lines = text.lines().rev().filter(|line| !line.trim_matches([' ', '^', '~']).is_empty());
    // Node.js stack traces end with frames of its own library.
    let lines = lines.filter(|line| {
        !(line.starts_with("    at ") && line.contains("node:") || line.starts_with("Node.js v"))
    });
    let mut lines: Vec<String> =
        lines.take(QUOTED_LINES).map(|line| line.chars().take(QUOTED_CHARS).collect()).collect();
    lines.reverse();
    lines.join("\n")
}

/// The protocol state of one running subprocess.
#[derive(Debug)]
pub(crate) struct Connection {
    process: ChildProcess,
    timeout: Span,
    secrets: Secrets,
    /// Whether the output of the subprocess is a function of its input, whenever that arrives.
    is_pure: bool,
    /// Number of requests that were sent ahead.
    sent_ahead: usize,
    has_greeted: bool,
    is_bolt: bool,
    /// Whether nothing has arrived since the last heartbeat was sent.
    is_quiet: bool,
    /// Whether the next `sync` is the one that pystorm sends after an error.
    skips_sync: bool,
    /// A spout's ids of its pending messages, as JSON.
    ids: BTreeMap<u64, String>,
    /// The numbers of failed messages, by their ids.
    failed: BTreeMap<String, u64>,
    last_id: u64,
    logs: Vec<String>,
    last_output: String,
}

impl Connection {
    pub(crate) fn new(
        process: ChildProcess,
        timeout: Span,
        secrets: Secrets,
        is_pure: bool,
    ) -> Connection {
        Connection {
            process,
            timeout,
            secrets,
            is_pure,
            sent_ahead: 0,
            has_greeted: false,
            is_bolt: false,
            is_quiet: false,
            skips_sync: false,
            ids: BTreeMap::new(),
            failed: BTreeMap::new(),
            last_id: 0,
            logs: Vec::new(),
            last_output: String::new(),
        }
    }

    /// Sends a pure subprocess the requests of the exchanges that it repeats next.
    pub(crate) fn send_ahead(&mut self, exchanges: &[Arc<Exchange>]) {
        if self.is_pure {
            exchanges
                .iter()
                .for_each(|exchange| self.send(&exchange.request, exchange.message_id.as_deref()));
            self.sent_ahead += exchanges.len();
        }
    }

    /// Sends a request, and reads its answers.
    pub(crate) fn exchange(&mut self, request: Request) -> Exchange {
        let message_id = self.begin_exchange(&request);
        match self.sent_ahead {
            0 => self.send(&request, message_id.as_deref()),
            _ => self.sent_ahead -= 1,
        }
        let mut answers = Vec::new();
        let result = self.receive(&mut answers);
        self.log_errors();
        if let Err(why) = result {
            self.process.kill();
            let why = self.secrets.conceal(&why);
            answers.push(Answer::Broken(SubprocessFailure {
                why,
                last_output: self.last_output.clone(),
            }));
        }
        Exchange { request, answers, logs: std::mem::take(&mut self.logs), message_id }
    }

    /// Returns an unsolicited answer, if one arrives within this time.
    pub(crate) fn listen(&mut self, time: Span) -> Option<Answer> {
        let mut answers = Vec::new();
        self.process.begin_exchange(time);
        while answers.is_empty() && self.read(&mut answers).is_ok() {}
        answers.pop()
    }

    /// Starts the timeout, and updates the state for a new request. For an `ack` or a `fail`,
    /// returns the spout's own id of the message.
    fn begin_exchange(&mut self, request: &Request) -> Option<String> {
        // A list of tasks continues the previous request, and shares its timeout.
        if !matches!(request, Request::Tasks(_)) {
            self.process.begin_exchange(self.timeout);
        }
        if matches!(request, Request::Tuple { .. } | Request::Settle) {
            (self.is_bolt, self.is_quiet) = (true, false);
        }
        let Request::Command(name, Some(number)) = request else { return None };
        let id = self.ids.remove(number)?;
        if *name == "fail" {
            self.failed.insert(id.clone(), *number);
        }
        Some(id)
    }

    fn send(&mut self, request: &Request, message_id: Option<&str>) {
        let process = &mut self.process;
        match request {
            Request::Tasks(tasks) => process.send(&format!("{tasks:?}")),
            Request::Handshake(fields) => {
                let fields = self.secrets.reveal_json(fields);
                let folder = quoted(&process.pid_dir.to_string_lossy());
                process.send(&format!("{{\"pidDir\":{folder},{fields}}}"));
            }
            Request::Tuple { id, task, fields } => {
                let fields = self.secrets.reveal_json(fields);
                process.send(&format!("{{{fields},\"task\":{task},\"id\":\"{id}\"}}"))
            }
            Request::Command(name, _) => {
                process.send(&format!(
                    "{{\"command\":\"{name}\",\"id\":{}}}",
                    self.secrets.reveal_json(message_id.unwrap_or("\"\""))
                ));
            }
            Request::Call(call) => process.send(call),
            Request::Settle => {}
        }
        if matches!(request, Request::Tuple { .. } | Request::Settle) {
            process.send(HEARTBEAT);
        }
    }

    fn receive(&mut self, answers: &mut Vec<Answer>) -> Result<(), String> {
        while !self.read(answers)? {}
        Ok(())
    }

    fn log(&mut self, text: String) {
        let text = self.secrets.conceal(&text);
        self.last_output = last_lines(&format!("{}\n{text}", self.last_output));
        self.logs.push(text);
    }

    fn log_errors(&mut self) {
        let errors = self.process.take_errors();
        if !errors.is_empty() {
            self.log(errors);
        }
    }

    /// Reads the text up to the next `end`.
    fn read_text(&mut self) -> Result<String, String> {
        let mut text = String::new();
        loop {
            match self.process.read_line() {
                Ok(b"end") => return Ok(self.secrets.conceal_json(text)),
                Ok(line) => text += &String::from_utf8_lossy(line),
                Err(error) => return Err(self.explain(&error, text)),
            }
            if !text.is_empty() && !text.starts_with('{') {
                return Err(printed(&self.secrets.conceal(&text)));
            }
        }
    }

    /// Describes a pipe error, and logs any incomplete output.
    fn explain(&mut self, error: &PipeError, unfinished: String) -> String {
        let unfinished = unfinished + &String::from_utf8_lossy(self.process.unread());
        if !unfinished.is_empty() {
            self.log(last_lines(&self.secrets.conceal(&unfinished)));
        }
        let timeout = self.timeout;
        match error {
            PipeError::Closed => {
                let status = self.process.await_exit();
                let status = status.map_or("unknown status".into(), |status| status.to_string());
                match self.has_greeted {
                    true => {
                        format!(
                            "the subprocess has ended ({status}), which in Storm ends its worker"
                        )
                    }
                    false => format!(
                        "the subprocess has ended before its handshake ({status}); check its \
                         folder and its libraries, and that it calls `run()`"
                    ),
                }
            }
            PipeError::TimedOut => format!(
                "the subprocess has not finished answering within {timeout} of real time; it may \
                 loop, sleep, wait for a server or not flush its output; if it is only slow, raise \
                 `topology.storm.timeout`"
            ),
            PipeError::Flooded => format!(
                "the subprocess has written more than {MAX_SUBPROCESS_ANSWER} MB for one request; \
                 it may emit or log in an endless loop"
            ),
        }
    }

    /// Reads one message. Returns whether the subprocess now waits for a request.
    fn read(&mut self, answers: &mut Vec<Answer>) -> Result<bool, String> {
        let written = self.read_text()?;
        let text = without_constants(&written);
        let message: Written<'_> =
            serde_json::from_str(&text).map_err(|error| match error.is_data() {
                true => format!(
                    "the subprocess has sent an invalid message ({error}): {}",
                    last_lines(&written)
                ),
                false => printed(&written),
            })?;
        // The first message must be the handshake's reply, with the process id.
        if !std::mem::replace(&mut self.has_greeted, true) {
            return message.pid.map(|_| true).ok_or_else(|| {
                format!(
                    "the subprocess has sent {} before its handshake; log and emit only after \
                     `run()`",
                    last_lines(&written)
                )
            });
        }
        let wrong =
            |rule: &str| format!("the subprocess has sent {}, but {rule}", last_lines(&written));
        let string = |json: Option<&RawValue>| serde_json::from_str::<String>(json?.get()).ok();
        let id = || string(message.id).ok_or_else(|| wrong("a tuple id must be a string"));
        let was_quiet = std::mem::replace(&mut self.is_quiet, false);
        let skips_sync = std::mem::take(&mut self.skips_sync);
        match message.command.ok_or_else(|| printed(&written))? {
            "sync" if skips_sync => {}
            "sync" if was_quiet || self.is_pure || !self.is_bolt => return Ok(true),
            "sync" => {
                // The bolt has sent something since the last heartbeat, and may have more: ask
                // again.
                self.is_quiet = true;
                self.process.send(HEARTBEAT);
            }
            "emit" => {
                let one_or_many = |json: &RawValue| {
                    serde_json::from_str::<Vec<String>>(json.get())
                        .ok()
                        .or_else(|| Some(vec![string(Some(json))?]))
                };
                let anchors = message
                    .anchors
                    .map_or(Some(Vec::new()), one_or_many)
                    .ok_or_else(|| wrong("a tuple id must be a string"))?;
                let tuple = message.tuple.ok_or_else(|| wrong("`tuple` is needed"))?.get().into();
                let id = message.id.filter(|_| !self.is_bolt).map(|id| {
                    self.last_id += 1;
                    self.ids.insert(self.last_id, id.get().into());
                    self.last_id
                });
                let replays = message.id.and_then(|id| self.failed.remove(id.get()));
                let Written { stream, task, need_task_ids, .. } = message;
                let waits = task.is_none() && need_task_ids != Some(false);
                let emit = Emit { tuple, stream, anchors, id, task, waits, replays };
                answers.push(Answer::Emit(emit));
                return Ok(waits);
            }
            "ack" if self.is_bolt => answers.push(Answer::Ack(id()?)),
            "fail" if self.is_bolt => answers.push(Answer::Fail(id()?)),
            "log" => {
                // A subprocess may log each heartbeat.
                self.is_quiet = was_quiet;
                self.log(string(message.msg).ok_or_else(|| wrong("`msg` must be a string"))?);
            }
            "error" => {
                let text = string(message.msg).unwrap_or_default();
                self.skips_sync = text.starts_with("Python ");
                self.last_output.clear();
                self.log(format!("{ERROR_PREFIX}{text}"));
            }
            "metrics" => return Err(wrong("only Java code can register a metric")),
            _ if self.is_bolt => self.log(format!("ignored: {written}")),
            _ => return Err(wrong("a spout has no such command")),
        }
        Ok(false)
    }
}

/// Returns the error for output that is not a protocol message.
fn printed(text: &str) -> String {
    format!(
        "the subprocess has printed `{}`, but its standard output carries the protocol. A `print` \
         can wait in a buffer for thousands of tuples; use the library's `log`, or standard error",
        last_lines(text)
    )
}
