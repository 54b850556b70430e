//! Runs the instances of the user's application as real processes, in real time and without a
//! sandbox. Each gets its own loopback ports, which identify its connections.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{env, fs, time};

use stormglass_multilang::process::{ChildProcess, Framing, MAX_PRINTED_LINE, PipeError, Signal};
use stormglass_sim::time::{Instant, Span};

use crate::folder::RunFolder;
use crate::interface::{InstanceCommand, InstanceEvent, Instances, Launch};

const FRAMING: Framing = Framing { terminator: "\n", max_exchange_megabytes: MAX_PRINTED_LINE };
/// Time between two polls of the sockets.
const POLL_INTERVAL: Span = Span::millis(2);
/// Time between two polls of a process's output, and the timeout of each poll.
const OUTPUT_INTERVAL: Span = Span::millis(20);
const OUTPUT_TIME: Span = Span::micros(300);

#[derive(Debug)]
struct Socket {
    stream: TcpStream,
    unsent: Vec<u8>,
}

/// One run of real processes.
#[derive(Debug)]
pub struct ProcessRun {
    children: BTreeMap<usize, ChildProcess>,
    /// By instance and endpoint.
    listeners: Vec<Vec<TcpListener>>,
    sockets: BTreeMap<u64, Socket>,
    accepted: u64,
    events: Vec<InstanceEvent>,
    /// The reason why the run cannot continue.
    failure: Option<String>,
    began: time::Instant,
    epoch: i64,
    next_output: Instant,
    working_folder: PathBuf,
    folder: RunFolder,
}

impl ProcessRun {
    /// Opens `endpoints` listeners for each of the `instances`, and for the first one also at the
    /// fixed `ports`. If the application writes an output file, `own_file`, it works in the folder
    /// of the run, which links to the user's other files.
    ///
    /// # Errors
    /// If a port is taken, or the folder cannot be made.
    pub fn begin(
        instances: usize,
        endpoints: usize,
        ports: &[u16],
        own_file: Option<&str>,
    ) -> Result<ProcessRun, String> {
        let listen = |port: u16| {
            TcpListener::bind((Ipv4Addr::LOCALHOST, port))
                .and_then(|listener| listener.set_nonblocking(true).map(|()| listener))
                .map_err(|error| format!("port {port} of loopback cannot be opened: {error}"))
        };
        let of_instance = |instance| {
            let fixed = if instance == 0 { ports } else { &[] };
            std::iter::repeat_n(0, endpoints).chain(fixed.iter().copied()).map(listen).collect()
        };
        let listeners = (0..instances).map(of_instance).collect::<Result<_, String>>()?;
        let no_folder = |error| format!("the folder of the run cannot be made: {error}");
        let folder = RunFolder::create(false).map_err(no_folder)?;
        let working_folder = match own_file {
            Some(file) => {
                link_users_files(&folder.root(), file).map(|()| folder.root()).map_err(no_folder)?
            }
            None => PathBuf::new(),
        };
        let since_1970 = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        Ok(ProcessRun {
            children: BTreeMap::new(),
            listeners,
            sockets: BTreeMap::new(),
            accepted: 0,
            events: Vec::new(),
            failure: None,
            began: time::Instant::now(),
            epoch: since_1970.as_millis() as i64,
            next_output: Instant::ZERO,
            working_folder,
            folder,
        })
    }

    fn elapsed(&self) -> Instant {
        Instant(self.began.elapsed().as_nanos() as u64)
    }

    fn start(&mut self, instance: usize, launch: Launch) {
        // The outer shell keeps the pipe open until the command has ended, even after `SIGTERM`.
        let line = format!(
            "exec 2>&1; trap : TERM; (trap : TERM; {}\n); exit",
            launch.arguments.join(" ")
        );
        let words = ["/bin/sh".into(), "-c".into(), line];
        let variables = launch.variables.into_iter().collect();
        match ChildProcess::start(&words, &variables, &self.working_folder, FRAMING) {
            Ok(child) => _ = self.children.insert(instance, child),
            Err(error) => {
                self.failure = Some(format!("the application cannot be started: {error}"))
            }
        }
    }

    fn signal(&self, instance: usize, signal: Signal) {
        if let Some(child) = self.children.get(&instance) {
            child.signal(signal);
        }
    }

    fn poll_sockets(&mut self) {
        for (instance, listeners) in self.listeners.iter().enumerate() {
            while let Some((stream, _)) =
                listeners.iter().find_map(|listener| listener.accept().ok())
            {
                let prepared = stream.set_nonblocking(true).and(stream.set_nodelay(true));
                if let Ok(address) = prepared.and(stream.local_addr()) {
                    self.accepted += 1;
                    let (connection, address) = (self.accepted, address.to_string());
                    self.sockets.insert(connection, Socket { stream, unsent: Vec::new() });
                    self.events.push(InstanceEvent::Connected { instance, connection, address });
                }
            }
        }
        self.sockets.retain(|connection, socket| {
            let (bytes, is_open) = socket.transfer();
            if !bytes.is_empty() {
                self.events.push(InstanceEvent::Wrote(*connection, bytes));
            }
            if !is_open {
                self.events.push(InstanceEvent::Closed(*connection));
            }
            is_open
        });
    }

    /// Reads the output of a process. Returns the reason why there is no more.
    fn read_output(
        instance: usize,
        child: &mut ChildProcess,
        events: &mut Vec<InstanceEvent>,
    ) -> PipeError {
        child.begin_exchange(OUTPUT_TIME);
        loop {
            match child.read_line() {
                Ok(line) => {
                    let line = String::from_utf8_lossy(line).into_owned();
                    events.push(InstanceEvent::Printed { instance, line });
                }
                Err(error) => return error,
            }
        }
    }

    fn poll_children(&mut self) {
        self.children.retain(|instance, child| {
            match ProcessRun::read_output(*instance, child, &mut self.events) {
                PipeError::TimedOut => return true,
                PipeError::Closed => {
                    let status = child.await_exit().and_then(|status| status.code());
                    self.events.push(InstanceEvent::Exited { instance: *instance, status });
                }
                PipeError::Flooded => {
                    self.failure = Some(format!(
                        "the application has printed a line of more than {MAX_PRINTED_LINE} MB"
                    ));
                }
            }
            false
        });
    }

    /// Kills an instance. Lines that it has printed are kept, even if they are still in the pipe.
    fn kill(&mut self, instance: usize) {
        if let Some(mut child) = self.children.remove(&instance) {
            child.kill();
            let began = time::Instant::now();
            while let PipeError::TimedOut =
                ProcessRun::read_output(instance, &mut child, &mut self.events)
                && began.elapsed() < Duration::from_secs(1)
            {}
        }
    }
}

impl Socket {
    /// Writes what fits, and returns the bytes that have arrived and whether the socket is open.
    fn transfer(&mut self) -> (Vec<u8>, bool) {
        const MAX_READ: u64 = 1 << 20;
        if !self.unsent.is_empty()
            && let Ok(count) = self.stream.write(&self.unsent)
        {
            self.unsent.drain(..count);
        }
        let mut bytes = Vec::new();
        let is_open = match (&self.stream).take(MAX_READ).read_to_end(&mut bytes) {
            // A successful read that stops below the limit has reached the end of the stream.
            Ok(count) => count as u64 == MAX_READ,
            Err(error) => error.kind() == ErrorKind::WouldBlock,
        };
        (bytes, is_open)
    }
}

/// Links the user's files into `folder`, except the first folder of `own_file`, which is created
/// empty.
fn link_users_files(folder: &Path, own_file: &str) -> io::Result<()> {
    let output_entry = Path::new(own_file).iter().find(|part| *part != ".");
    for entry in fs::read_dir(env::current_dir()?)? {
        let entry = entry?;
        if Some(&*entry.file_name()) != output_entry {
            #[cfg(unix)]
            std::os::unix::fs::symlink(entry.path(), folder.join(entry.file_name()))?;
        }
    }
    folder.join(own_file).parent().map_or(Ok(()), fs::create_dir_all)
}

impl Instances for ProcessRun {
    fn folder(&self) -> &RunFolder {
        &self.folder
    }

    fn port(&self, instance: usize, endpoint: usize) -> u16 {
        self.listeners[instance][endpoint].local_addr().map_or(0, |address| address.port())
    }

    fn epoch(&self) -> i64 {
        self.epoch
    }

    fn execute(&mut self, command: InstanceCommand) {
        match command {
            InstanceCommand::Start(instance, launch) => self.start(instance, launch),
            InstanceCommand::Kill(instance) => self.kill(instance),
            InstanceCommand::Terminate(instance) => self.signal(instance, Signal::Terminate),
            InstanceCommand::Pause(instance) => self.signal(instance, Signal::Stop),
            InstanceCommand::Resume(instance) => self.signal(instance, Signal::Continue),
            InstanceCommand::Deliver(connection, bytes) => {
                if let Some(socket) = self.sockets.get_mut(&connection) {
                    socket.unsent.extend(bytes);
                }
            }
            InstanceCommand::Close(connection) => {
                if let Some(mut closing) = self.sockets.remove(&connection) {
                    _ = closing.transfer();
                }
            }
            InstanceCommand::FailWrite { .. } => {}
        }
    }

    fn next_wake(&self, now: Instant) -> Instant {
        now + POLL_INTERVAL
    }

    fn advance(
        &mut self,
        now: Instant,
        until: Instant,
    ) -> Result<(Instant, Vec<InstanceEvent>), String> {
        if let Some(reason) = self.failure.take() {
            return Err(reason);
        }
        loop {
            self.poll_sockets();
            if self.elapsed() >= self.next_output {
                self.next_output = self.elapsed() + OUTPUT_INTERVAL;
                self.poll_children();
            }
            let elapsed = self.elapsed();
            if elapsed >= until || !self.events.is_empty() {
                return Ok((elapsed.clamp(now, until), std::mem::take(&mut self.events)));
            }
            std::thread::sleep(Duration::from_nanos(until.since(elapsed).min(POLL_INTERVAL).0));
        }
    }
}
