//! Runs all instances of a run in one JVM, in lock step with the simulator.
//!
//! A warm JVM is many times faster than a new one, so it is reused for later runs. The class
//! `stormglass.scheduler.Main` reads the commands.
//!
//! An instance is one simulated process of the user's application. Commands and events are lines of
//! text, with Base64 for strings and bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::{env, path};

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use stormglass_jvm::scheduler::{self, Host};
use stormglass_jvm::tools::word;
use stormglass_multilang::process::{ChildProcess, Framing, MAX_JVM_ANSWER, PipeError};
use stormglass_sim::time::{Instant, Span};

use crate::folder::{LOGS, NO_OUTPUT, RunFolder};
use crate::interface::{InstanceCommand, InstanceEvent, Instances};

const FRAMING: Framing = Framing { terminator: "\n", max_exchange_megabytes: MAX_JVM_ANSWER };
/// Real-time limit for one answer. The JVM's own watchdog fires earlier, and names the stuck
/// thread.
const TIMEOUT: Span = Span::mins(5);
/// Number of runs after which a JVM ends, because killed instances leak native memory.
const MAX_RUNS: u32 = 100;
/// Number of lines of the JVM's own output that an error quotes.
const QUOTED_LINES: usize = 12;
const KAFKA_PORT: u16 = 9092;
/// Added to the number of an endpoint, so that no address in the application names one by chance.
const ENDPOINT_PORTS: u16 = 59_090;

/// The set-up of the embedded database, which takes the place of the servers of JDBC drivers.
#[derive(Clone, Copy, Debug)]
pub struct EmbeddedSetup<'a> {
    /// The SQL that fills it.
    pub schema: &'a str,
    /// Otherwise the driver of PostgreSQL connects to a real server.
    pub replaces_postgres: bool,
}

/// The JVMs of one application.
#[derive(Debug)]
pub struct JvmPool {
    command: Vec<String>,
    /// The first command that each JVM gets.
    greeting: String,
    idle: Mutex<Vec<Jvm>>,
    read_files: Mutex<BTreeSet<String>>,
}

#[derive(Debug)]
struct Jvm {
    process: ChildProcess,
    /// Declared after the process, which is therefore killed before its files are removed.
    folder: RunFolder,
    runs: u32,
}

impl JvmPool {
    /// Creates a pool. `class` overrides the main class of the first jar. The application may write
    /// in `open_folders`, and `options` are those of `java`. Storm processes start through the
    /// Storm adapter.
    ///
    /// # Errors
    /// If there is no JDK, or a file of the class path does not exist.
    pub fn new(
        class_path: &[String],
        class: Option<&str>,
        open_folders: &[String],
        options: &[String],
        is_storm: bool,
        embedded: EmbeddedSetup<'_>,
    ) -> Result<JvmPool, String> {
        let absolute = |path: &String| match path::absolute(path) {
            Ok(absolute) if absolute.exists() => Ok(word(&absolute)),
            _ => Err(format!("{path} does not exist")),
        };
        let all_absolute =
            |paths: &[String]| paths.iter().map(absolute).collect::<Result<Vec<_>, _>>();
        let class_path = all_absolute(class_path)?;
        let Host { mut command, adapter, database } =
            scheduler::prepare(options, is_storm.then(|| class_path.clone()))?;
        command.push(word(&env::current_dir().map_err(|error| error.to_string())?));
        command.extend([class.unwrap_or_default().to_string(), class_path.join(":")]);
        command.push(adapter.unwrap_or_default());
        command.extend(all_absolute(open_folders)?);
        let read_files = Mutex::new(BTreeSet::from([command[0].clone()]));
        let [schema, jars] = [embedded.schema, &database].map(|text| BASE64.encode(text));
        let greeting = format!("database {} {schema} {jars}", u8::from(embedded.replaces_postgres));
        Ok(JvmPool { command, greeting, idle: Mutex::default(), read_files })
    }

    /// Returns the absolute paths of `java`, and of the files outside a run's folder that the
    /// application has read or looked for so far.
    pub fn read_files(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.read_files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Jvm>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Begins a run whose wall clock starts at `epoch`, in milliseconds since 1970.
    ///
    /// # Errors
    /// If no JVM can be started.
    pub fn begin(&self, seed: u64, epoch: i64) -> Result<JvmRun<'_>, String> {
        let start = || {
            let folder = RunFolder::create(true)?;
            let mut process =
                ChildProcess::start(&self.command, &BTreeMap::new(), &folder.root(), FRAMING)?;
            process.send(&self.greeting);
            std::io::Result::Ok(Jvm { process, folder, runs: 0 })
        };
        let idle = self.idle().pop();
        let mut jvm = idle
            .map_or_else(start, Ok)
            .map_err(|error| format!("the JVM cannot be started: {error}"))?;
        jvm.runs += 1;
        jvm.process.send(&format!(
            "begin {} {epoch} {}",
            seed.cast_signed(),
            BASE64.encode([NO_OUTPUT, LOGS].join("|"))
        ));
        Ok(JvmRun {
            pool: self,
            jvm: Some(jvm),
            epoch,
            commands: Vec::new(),
            started: Vec::new(),
            next_wake: Instant::ZERO,
            has_failed: false,
        })
    }
}

/// One run in a JVM.
#[derive(Debug)]
pub struct JvmRun<'a> {
    pool: &'a JvmPool,
    /// `None` only while this value is dropped.
    jvm: Option<Jvm>,
    epoch: i64,
    commands: Vec<String>,
    /// The instances that have not been killed.
    started: Vec<usize>,
    next_wake: Instant,
    has_failed: bool,
}

/// A protocol line from the JVM.
enum Line {
    Event(InstanceEvent),
    /// The JVM's current virtual time, and the time at which it next has work.
    Wait(Instant, Instant),
    Failure(String),
    /// The path of a file that the application has read.
    Read(String),
}

/// Parses a protocol line, which starts with `!`. Returns `None` for any other output.
fn parse(line: &str) -> Option<Line> {
    let bytes = |field: &str| BASE64.decode(field).ok();
    let text = |field: &str| Some(String::from_utf8_lossy(&bytes(field)?).into_owned());
    let event = match Vec::from_iter(line.strip_prefix('!')?.split(' '))[..] {
        ["wait", now, next] => {
            return Some(Line::Wait(Instant(now.parse().ok()?), Instant(next.parse().ok()?)));
        }
        ["fail", reason] => return Some(Line::Failure(text(reason)?)),
        ["read", path] => return Some(Line::Read(text(path)?)),
        ["connect", instance, connection, address] => InstanceEvent::Connected {
            instance: instance.parse().ok()?,
            connection: connection.parse().ok()?,
            address: text(address)?,
        },
        ["data", connection, data] => InstanceEvent::Wrote(connection.parse().ok()?, bytes(data)?),
        ["report", connection, data] => {
            InstanceEvent::Reported(connection.parse().ok()?, bytes(data)?)
        }
        ["close", connection] => InstanceEvent::Closed(connection.parse().ok()?),
        ["exit", instance, status] => {
            InstanceEvent::Exited { instance: instance.parse().ok()?, status: status.parse().ok() }
        }
        ["line", instance, line] => {
            InstanceEvent::Printed { instance: instance.parse().ok()?, line: text(line)? }
        }
        ["observe", instance, json] => {
            InstanceEvent::Observed { instance: instance.parse().ok()?, json: text(json)? }
        }
        ["file", instance, path, fault] => InstanceEvent::WroteFile {
            instance: instance.parse().ok()?,
            path: text(path)?,
            fault: fault.parse().ok(),
        },
        ["refused", topic] => InstanceEvent::RefusedRecord(text(topic)?),
        ["setting", name] => InstanceEvent::TookSetting(text(name)?),
        _ => return None,
    };
    Some(Line::Event(event))
}

impl JvmRun<'_> {
    /// Sends the queued commands at `now`, and lets the JVM run up to `until` at most. Returns the
    /// time that it has reached, and its events.
    fn exchange(
        &mut self,
        now: Instant,
        until: Instant,
    ) -> Result<(Instant, Vec<InstanceEvent>), String> {
        let process = &mut self.jvm.as_mut().expect("the run has its JVM").process;
        process.send(&format!("at {}", now.0));
        self.commands.drain(..).for_each(|command| process.send(&command));
        process.send(&format!("run {}", until.0));
        process.begin_exchange(TIMEOUT);
        let (mut events, mut printed) = (Vec::new(), String::new());
        let error = loop {
            let line = match process.read_line() {
                Ok(line) => String::from_utf8_lossy(line),
                Err(error) => break error,
            };
            match parse(&line) {
                Some(Line::Event(event)) => events.push(event),
                Some(Line::Failure(reason)) => return Err(reason),
                Some(Line::Read(path)) => _ = self.pool.read_files().insert(path),
                Some(Line::Wait(at, next)) => {
                    self.next_wake = next;
                    process.take_errors();
                    return Ok((at, events));
                }
                None => printed += &format!("{line}\n"),
            }
        };
        let cause = match error {
            PipeError::Closed => "the JVM has ended".to_string(),
            PipeError::TimedOut => {
                format!("the application's threads have not let the clock advance in {TIMEOUT}")
            }
            PipeError::Flooded => {
                format!("the application has written more than {MAX_JVM_ANSWER} MB at one instant")
            }
        };
        process.await_exit();
        let output = printed + &process.take_errors();
        Err(Vec::from_iter([&*cause].into_iter().chain(output.lines().take(QUOTED_LINES)))
            .join("\n"))
    }
}

impl Instances for JvmRun<'_> {
    fn folder(&self) -> &RunFolder {
        &self.jvm.as_ref().expect("the run has its JVM").folder
    }

    fn port(&self, _: usize, endpoint: usize) -> u16 {
        if endpoint == 0 { KAFKA_PORT } else { ENDPOINT_PORTS + endpoint as u16 }
    }

    fn epoch(&self) -> i64 {
        self.epoch
    }

    fn execute(&mut self, command: InstanceCommand) {
        let line = match command {
            InstanceCommand::Start(instance, launch) => {
                self.started.push(instance);
                let field = |kind: char, text: &str| format!(" {kind}{}", BASE64.encode(text));
                let pair = |kind, (name, value): &(String, String)| {
                    field(kind, &format!("{name}={value}"))
                };
                let mut line =
                    format!("start {instance} {}", BASE64.encode(RunFolder::disk(instance)));
                line.extend(launch.class.iter().map(|class| field('c', class)));
                line.extend(launch.arguments.iter().map(|argument| field('a', argument)));
                line.extend(launch.variables.iter().map(|variable| pair('v', variable)));
                line.extend(launch.settings.iter().map(|setting| pair('s', setting)));
                line.extend(launch.properties.iter().map(|property| pair('p', property)));
                line
            }
            InstanceCommand::Kill(instance) => {
                self.started.retain(|other| *other != instance);
                format!("kill {instance}")
            }
            InstanceCommand::Terminate(instance) => format!("terminate {instance}"),
            InstanceCommand::Pause(instance) => format!("pause {instance}"),
            InstanceCommand::Resume(instance) => format!("resume {instance}"),
            InstanceCommand::Deliver(connection, bytes) => {
                format!("data {connection} {}", BASE64.encode(bytes))
            }
            InstanceCommand::Close(connection) => format!("close {connection}"),
            InstanceCommand::FailWrite { fault, nth, how } => {
                format!("fail-write {fault} {nth} {how}")
            }
        };
        self.commands.push(line);
    }

    fn next_wake(&self, now: Instant) -> Instant {
        if self.commands.is_empty() { self.next_wake.max(now) } else { now }
    }

    fn advance(
        &mut self,
        now: Instant,
        until: Instant,
    ) -> Result<(Instant, Vec<InstanceEvent>), String> {
        if self.next_wake(now) > until {
            return Ok((until, Vec::new()));
        }
        self.exchange(now, until).inspect_err(|_| self.has_failed = true)
    }
}

/// Returns the JVM to the pool, if the run has left nothing behind.
impl Drop for JvmRun<'_> {
    fn drop(&mut self) {
        for instance in self.started.clone() {
            self.execute(InstanceCommand::Kill(instance));
        }
        let is_clean = !self.has_failed && self.exchange(Instant::ZERO, Instant::ZERO).is_ok();
        let jvm = self.jvm.take().filter(|jvm| is_clean && jvm.runs < MAX_RUNS);
        self.pool.idle().extend(jvm.filter(|jvm| jvm.folder.clear().is_ok()));
    }
}
