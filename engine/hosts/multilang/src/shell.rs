//! Storm's `ShellBolt` and `ShellSpout`: components that pass their work to a subprocess.
//!
//! A *hidden sink* is one that Stormglass adds to collect results, and that subprocesses do not
//! see. A `Root` identifies an input record by its partition and offset.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use serde_json::Map;
use stormglass_api::component::{
    Bolt, BoltContext, Collector, ComponentError, Outcome, Record, Spout, SpoutContext, TaskHost,
};
use stormglass_api::ids::{Partition, Root, TaskId};
use stormglass_api::topology::Topology;
use stormglass_api::topology::stream::{DEFAULT_STREAM, Declarer};
use stormglass_api::tuple::{MessageId, Tuple};
use stormglass_api::value::Value;
use stormglass_external::ACKED_STREAM;
use stormglass_sim::time::Span;

use crate::dialogues::{Fact, SubprocessEvent};
use crate::handshake::StormJob;
use crate::protocol::{Answer, ERROR_PREFIX, Emit, Request, last_lines};
use crate::subprocess::{ExternalProgram, Subprocess};
use crate::values::{from_json, java_class, list_to_json, quoted};

/// Maximum number of new tuples to read ahead while waiting for a spout to replay a failed one.
const LOOK_AHEAD: usize = 5_000;

/// A spout or bolt that runs as a subprocess.
#[derive(Clone, Debug)]
pub struct ShellSpec {
    pub program: Arc<ExternalProgram>,
    pub streams: BTreeMap<String, Vec<String>>,
    pub direct_streams: Vec<String>,
    /// Settings that override those of the job.
    pub conf: Map<String, serde_json::Value>,
    /// Period of a bolt's tick tuples.
    pub tick: Option<Span>,
    /// Number of consecutive empty `next` calls after which a spout is polled only after an ack or
    /// a fail.
    pub idle_calls: u32,
    pub job: Arc<StormJob>,
}

/// An emission with its targets.
#[derive(Clone, Debug)]
struct Routed {
    stream: String,
    values: Arc<Vec<Value>>,
    tasks: Vec<TaskId>,
    /// Whether no target is a part of the user's topology.
    is_result: bool,
}

/// The part that spouts and bolts share.
#[derive(Clone, Debug)]
struct Shell {
    spec: Arc<ShellSpec>,
    subprocess: Subprocess,
    /// See [`StormJob::tasks`]. Empty until the subprocess has started.
    tasks: Vec<Option<TaskId>>,
    /// Set by the first error. The subprocess gets no request after it.
    error: Option<ComponentError>,
    /// Whether the subprocess has answered the last request with Storm's command `error`, and has
    /// emitted nothing.
    has_raised: bool,
}

/// Returns the task's interface to the simulated cluster.
fn host(cx: &mut dyn Collector) -> Result<&mut dyn TaskHost, ComponentError> {
    cx.host().ok_or_else(|| ComponentError("a subprocess runs only in a cluster".into()))
}

fn report(host: &mut dyn TaskHost, fact: Fact) {
    host.report(&SubprocessEvent { task: host.task(), fact });
}

impl Shell {
    fn new(spec: ShellSpec) -> Shell {
        Shell {
            subprocess: Subprocess::new(Arc::clone(&spec.program)),
            spec: Arc::new(spec),
            tasks: Vec::new(),
            error: None,
            has_raised: false,
        }
    }

    fn declare(&self, declarer: &mut Declarer) {
        declarer.external();
        for (name, fields) in &self.spec.streams {
            let fields: Vec<&str> = fields.iter().map(String::as_str).collect();
            match self.spec.direct_streams.contains(name) {
                true => declarer.direct_stream(name, &fields),
                false => declarer.named_stream(name, &fields),
            };
        }
    }

    /// Starts the subprocess. Returns false if it runs already.
    fn start(&mut self, host: &mut dyn TaskHost) -> Result<bool, ComponentError> {
        if !self.tasks.is_empty() {
            return Ok(false);
        }
        let ShellSpec { job, conf, program, .. } = &*self.spec;
        self.tasks = job.tasks(Topology::of_host(host));
        let conf: serde_json::Value = job.conf.clone().into_iter().chain(conf.clone()).collect();
        let context = job.context(Topology::of_host(host), host.task());
        report(host, Fact::Started(Arc::clone(program)));
        let handshake = Request::Handshake(format!("\"conf\":{conf},\"context\":{context}"));
        self.converse(handshake, host, |_, _, _| Ok(())).map(|()| true)
    }

    /// Returns Storm's number of a task; `None` for a hidden sink.
    fn number_of(&self, task: TaskId) -> Option<i64> {
        Some(self.tasks.iter().position(|other| *other == Some(task))? as i64 + 1)
    }

    /// Sends a request, and passes each answer to `handle`, together with its targets if it is an
    /// emission. Replies with the target tasks whenever the subprocess waits for them.
    fn converse(
        &mut self,
        request: Request,
        host: &mut dyn TaskHost,
        mut handle: impl FnMut(&Answer, Option<Routed>, &mut dyn TaskHost) -> Result<(), String>,
    ) -> Outcome {
        self.error.clone().map_or(Ok(()), Err)?;
        let mut has_error = false;
        let mut has_emitted = false;
        let mut next = Some(request);
        while let Some(request) = next.take() {
            let exchange = self.subprocess.ask(request);
            report(host, Fact::Exchange(Arc::clone(&exchange)));
            has_error |= exchange.logs.iter().any(|text| text.starts_with(ERROR_PREFIX));
            has_emitted |= exchange.answers.iter().any(|answer| matches!(answer, Answer::Emit(_)));
            for answer in &exchange.answers {
                let handled = match answer {
                    Answer::Broken(failure) => {
                        host.report(failure);
                        Err(failure.message())
                    }
                    Answer::Emit(emit) => self.route(emit, host).and_then(|routed| {
                        let numbers = routed.tasks.iter().filter_map(|task| self.number_of(*task));
                        next = emit.waits.then(|| Request::Tasks(numbers.collect()));
                        handle(answer, Some(routed), host)
                    }),
                    Answer::Ack(_) | Answer::Fail(_) => handle(answer, None, host),
                };
                handled.map_err(|why| self.error.insert(ComponentError(why)).clone())?;
            }
        }
        self.has_raised = has_error && !has_emitted;
        Ok(())
    }

    /// Checks an emission as Storm does, and chooses its targets.
    fn route(&self, emit: &Emit, host: &mut dyn TaskHost) -> Result<Routed, String> {
        let ShellSpec { streams, direct_streams, job, .. } = &*self.spec;
        let stream = emit.stream.clone().unwrap_or_else(|| DEFAULT_STREAM.into());
        let wrong = |rule: &str| {
            Err(format!(
                "the subprocess has emitted {} on stream `{stream}`, {rule}",
                last_lines(&emit.tuple)
            ))
        };
        let Some(fields) = streams.get(&stream) else {
            return wrong("which is not declared: add it with its fields to the topology");
        };
        let values = match from_json(&emit.tuple) {
            Some(Value::List(values)) if values.len() == fields.len() => values,
            None => return wrong("but the value is nested too deeply"),
            _ => {
                return wrong(&format!(
                    "which needs a list with one value for each of the fields {fields:?}"
                ));
            }
        };
        let tasks = match (emit.task, direct_streams.contains(&stream)) {
            (None, false) => host.choose_tasks(&stream, &values),
            (None, true) => return wrong("which is direct: name a task"),
            (Some(_), false) => {
                return wrong("which no component reads by a direct grouping: name no task");
            }
            (Some(number), true) => {
                self.defect(
                    host,
                    "Storm 2.6 to 2.8 ends the worker when a subprocess emits directly; 2.5 \
                     delivers the tuple"
                        .into(),
                )?;
                let named = (1..).zip(&self.tasks).find(|(other, _)| *other == number);
                Vec::from_iter(named.and_then(|(_, task)| *task))
            }
        };
        // A tuple that may go to another worker must be serializable, and Kryo knows these classes
        // only if they are registered.
        let registered = job.conf.get("topology.kryo.register");
        let is_result = tasks.iter().all(|task| self.number_of(*task).is_none());
        let remote = values.iter().zip(fields).filter(|_| !is_result && job.workers() > 1);
        for (class, field) in remote.map(|(value, field)| (java_class(value), field)) {
            if ["BigDecimal", "JSONArray", "JSONObject"].contains(&class)
                && registered.is_none_or(|classes| !classes.to_string().contains(class))
                && job.conf.get("topology.fall.back.on.java.serialization") != Some(&true.into())
            {
                self.defect(
                    host,
                    format!(
                        "Storm 2.8 reads `{field}` as a {class}, and ends the worker when it \
                         sends that to another one: name the class in topology.kryo.register, or \
                         emit a string"
                    ),
                )?;
            }
        }
        Ok(Routed { stream, values, tasks, is_result })
    }

    /// Handles an emission that would crash a real Storm worker.
    fn defect(&self, host: &mut dyn TaskHost, text: String) -> Result<(), String> {
        if self.spec.job.is_strict {
            return Err(text);
        }
        report(host, Fact::Defect(text));
        Ok(())
    }
}

/// A bolt that is a subprocess.
#[derive(Clone, Debug)]
pub struct ShellBolt {
    shell: Shell,
    /// The tuples that the subprocess has neither acked nor failed, with their values if the bolt
    /// has an [`ACKED_STREAM`].
    open: BTreeMap<String, (MessageId, Option<Value>)>,
    last_id: u64,
}

impl ShellBolt {
    pub fn new(spec: ShellSpec) -> ShellBolt {
        ShellBolt { shell: Shell::new(spec), open: BTreeMap::new(), last_id: 0 }
    }

    /// Sends a tuple or a tick to the subprocess. `task` is Storm's number of the sender, or -1 for
    /// a tick.
    fn deliver(
        &mut self,
        component: &str,
        stream: &str,
        task: i64,
        values: &[Value],
        id: MessageId,
        host: &mut dyn TaskHost,
    ) -> Outcome {
        self.last_id += 1;
        let is_result = task > 0 && self.shell.spec.streams.contains_key(ACKED_STREAM);
        let result = is_result.then(|| Value::List(Arc::new(values.to_vec())));
        self.open.insert(self.last_id.to_string(), (id, result));
        let (component, stream, values) = (quoted(component), quoted(stream), list_to_json(values));
        let fields = format!("\"comp\":{component},\"stream\":{stream},\"tuple\":{values}");
        self.converse(Request::Tuple { id: self.last_id, task, fields }, host)
    }

    /// Sends a request, and applies the emissions, acks and fails in its answers.
    fn converse(&mut self, request: Request, host: &mut dyn TaskHost) -> Outcome {
        let open = &mut self.open;
        let not_open = |deed: &str, id: &str| {
            format!(
                "the subprocess has {deed} tuple {id}, which is unknown, or already acked or \
                 failed; ack each tuple once, after its emissions, and not by hand if the library \
                 acks"
            )
        };
        self.shell.converse(request, host, |answer, routed, host| {
            match (answer, routed) {
                (Answer::Emit(emit), Some(Routed { stream, values, tasks, is_result })) => {
                    let anchors = emit.anchors.iter().map(|id| {
                        let (tuple, _) = open.get(id).ok_or_else(|| not_open("anchored to", id))?;
                        Ok::<MessageId, String>(*tuple)
                    });
                    let mut anchors = anchors.collect::<Result<Vec<_>, _>>()?;
                    match anchors.iter().all(|id| *id == MessageId::default()) {
                        // A hidden sink is not part of the user's topology, so tuples to it must
                        // not be lost.
                        true if is_result => anchors.push(host.current()),
                        true => report(host, Fact::Unanchored(Arc::clone(&values))),
                        false => {}
                    }
                    host.emit_to_tasks(tasks, &anchors, &stream, &values);
                }
                (Answer::Ack(id), _) => {
                    let (tuple, result) = open.remove(id).ok_or_else(|| not_open("acked", id))?;
                    if let Some(row) = result {
                        host.emit_anchored(Some(tuple), ACKED_STREAM, &[row]);
                    }
                    host.ack(tuple);
                }
                (Answer::Fail(id), _) => {
                    let (tuple, _) = open.remove(id).ok_or_else(|| not_open("failed", id))?;
                    host.fail(tuple);
                }
                _ => {}
            }
            Ok(())
        })
    }
}

impl Bolt for ShellBolt {
    fn declare(&self, declarer: &mut Declarer) {
        self.shell.declare(declarer.manual_ack());
        if let Some(period) = self.shell.spec.tick {
            declarer.ticks(period);
        }
    }

    fn on_start(&mut self, cx: &mut dyn BoltContext) -> Outcome {
        let host = host(cx)?;
        if self.shell.start(host)? { self.converse(Request::Settle, host) } else { Ok(()) }
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        self.on_start(cx)?;
        let host = host(cx)?;
        let component = Topology::of_host(host).component(tuple.source).name.clone();
        let task = self.shell.number_of(host.sender()).expect("a sink emits nothing");
        self.deliver(&component, tuple.stream, task, tuple.values, tuple.id, host)?;
        if self.shell.has_raised
            && !host.is_tracked()
            && self.open.contains_key(&self.last_id.to_string())
        {
            report(host, Fact::Raised { id: self.last_id, root: tuple.root });
        }
        Ok(())
    }

    fn on_tick(&mut self, cx: &mut dyn BoltContext) -> Outcome {
        let seconds = self.shell.spec.tick.unwrap_or_default().as_secs_f64() as i64;
        self.deliver("__system", "__tick", -1, &[seconds.into()], MessageId::default(), host(cx)?)
    }
}

/// A spout that is a subprocess.
///
/// The records of its input topic set the number and the pace of its new tuples, so that all runs
/// take the same tuples. Each record carries at most one tuple, and is acked or failed with it. A
/// failed record is read again, and can then carry the subprocess's replay.
#[derive(Clone, Debug)]
pub struct ShellSpout {
    shell: Shell,
    /// Commands that wait for the next record.
    commands: VecDeque<Request>,
    /// New tuples that wait for a record, with the numbers of their messages and their own.
    fresh: VecDeque<(Routed, Option<u64>, u64)>,
    replays: VecDeque<(Routed, Option<u64>, u64)>,
    /// Number of emissions so far. A tuple and its replays have the number of its first emission.
    emissions: u64,
    /// The message that each pending record carries.
    pending: BTreeMap<Root, Message>,
    /// Failed messages that the subprocess has not emitted again.
    failed: Vec<Message>,
    /// Number of distinct records so far, by partition.
    records: BTreeMap<Partition, u64>,
    /// Number of new tuples that records have carried.
    taken: u64,
    /// Number of calls since the last tuple.
    idle_calls: u32,
}

/// The number of a message, its values, and the number of its tuple.
type Message = (u64, Arc<Vec<Value>>, u64);

impl ShellSpout {
    pub fn new(spec: ShellSpec) -> ShellSpout {
        let (fresh, replays, emissions, pending, failed, records, taken, idle_calls) =
            Default::default();
        let (shell, commands) = (Shell::new(spec), [Request::Command("activate", None)].into());
        ShellSpout {
            shell,
            commands,
            fresh,
            replays,
            emissions,
            pending,
            failed,
            records,
            taken,
            idle_calls,
        }
    }

    /// Sends a command. An emission is a replay if it answers `fail`, or has the id or the values
    /// of a failed message.
    fn command(&mut self, request: Request, host: &mut dyn TaskHost) -> Outcome {
        let failure = if let Request::Command("fail", number) = request { number } else { None };
        self.shell.converse(request, host, |answer, routed, _| {
            let (Answer::Emit(emit), Some(routed)) = (answer, routed) else { return Ok(()) };
            let replayed_number = emit.replays.or(failure);
            let index = self.failed.iter().position(|(number, values, _)| {
                replayed_number
                    .map_or(*values == routed.values, |replayed_number| replayed_number == *number)
            });
            let replayed_tuple = index.map(|index| self.failed.remove(index).2);
            let is_replay = replayed_tuple.is_some() || failure.is_some();
            let queue = if is_replay { &mut self.replays } else { &mut self.fresh };
            self.emissions += 1;
            queue.push_back((routed, emit.id, replayed_tuple.unwrap_or(self.emissions)));
            self.idle_calls = 0;
            Ok(())
        })
    }

    /// Whether fewer new tuples were taken than there are records.
    fn has_room(&self) -> bool {
        self.taken < self.records.values().sum()
    }

    /// Whether the current record still needs a tuple from a `next` call.
    fn needs_call(&self) -> bool {
        self.replays.is_empty()
            && match self.has_room() {
                true => self.fresh.is_empty(),
                false => !self.failed.is_empty() && self.fresh.len() < LOOK_AHEAD,
            }
    }

    /// Queues an `ack` or `fail` command for the message that a record carries, and returns that
    /// message.
    fn finish(&mut self, root: Root, command: &'static str) -> Option<Message> {
        self.pending
            .remove(&root)
            .inspect(|(id, ..)| self.commands.push_back(Request::Command(command, Some(*id))))
    }
}

impl Spout for ShellSpout {
    fn declare(&self, declarer: &mut Declarer) {
        self.shell.declare(declarer);
    }

    fn next(&mut self, _: &Record, cx: &mut dyn SpoutContext) -> Outcome {
        let host = host(cx)?;
        self.shell.start(host)?;
        let (root, limit) = (host.root(), self.shell.spec.idle_calls.max(1));
        let records = self.records.entry(root.partition()).or_default();
        *records = (*records).max(root.offset() + 1);
        while let Some(request) = self.commands.pop_front() {
            // After a command, even an idle spout gets one more `next` call.
            self.idle_calls = self.idle_calls.min(limit - 1);
            self.command(request, host)?;
        }
        while self.needs_call() && self.idle_calls < limit {
            self.idle_calls += 1;
            self.command(Request::Command("next", None), host)?;
        }
        // The record carries a replay if there is one, and otherwise a new tuple.
        let is_new = self.replays.is_empty() && self.has_room() && !self.fresh.is_empty();
        let next = if is_new { self.fresh.pop_front() } else { self.replays.pop_front() };
        self.taken += u64::from(is_new);
        let unreplayed = self.failed.first().map(|(_, values, _)| Arc::clone(values));
        let tuple = next.as_ref().map(|(.., tuple)| *tuple);
        report(host, Fact::Read { root, tuple, is_new, unreplayed, failed: self.failed.len() });
        let Some((Routed { stream, values, tasks, .. }, id, tuple)) = next else { return Ok(()) };
        self.pending.extend(id.map(|id| (root, (id, Arc::clone(&values), tuple))));
        host.emit_to_tasks(tasks, id.map(|_| host.current()).as_slice(), &stream, &values);
        Ok(())
    }

    fn ack(&mut self, root: Root) {
        self.finish(root, "ack");
    }

    fn fail(&mut self, root: Root) {
        let message = self.finish(root, "fail");
        self.failed.extend(message);
    }

    /// Reuses an acked record, since records go unused while the subprocess waits for an ack.
    fn wants_again(&mut self, root: Root) -> bool {
        (self.has_room() || !self.replays.is_empty()) && self.finish(root, "ack").is_some()
    }

    fn set_active(&mut self, is_active: bool) {
        self.commands
            .push_back(Request::Command(if is_active { "activate" } else { "deactivate" }, None));
    }
}
