//! Records the operations of clients, and checks them for linearizability at the end of the run.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use crate::host::recorder::Recorder;
use crate::host::{Host, Reporter, UserMessage};
use crate::linearizability::{self, Invocation, Linearizability, Model};
use crate::outcome::{FailureEvidence, LINEARIZABLE, ShownOperation};
use crate::trace::EntryKind;

/// Maximum number of earlier operations, and of concurrent ones, that a failure report shows.
const RELATED: usize = 3;

/// Checks a history, and returns false if that is undecided.
pub(crate) type FinalCheck = Box<dyn FnOnce(&mut Recorder) -> bool>;

/// A handle to the recorded operations on one object. Clones share the history.
#[derive(Clone)]
pub struct History<S: Model>(Rc<RefCell<Operations<S>>>);

struct Operations<S: Model> {
    last_id: u64,
    by_id: BTreeMap<u64, Invocation<S>>,
    /// The times of operations are indices in this list.
    times: Vec<Reporter>,
}

impl<S: Model> History<S> {
    pub(crate) fn new(model: S) -> (Self, FinalCheck) {
        let empty = Operations { last_id: 0, by_id: BTreeMap::new(), times: Vec::new() };
        let log = Rc::new(RefCell::new(empty));
        (History(log.clone()), Box::new(move |recorder| log.borrow().check(&model, recorder)))
    }

    /// Returns the id that the next operation gets. Ids start at 1.
    pub fn next_id(&self) -> u64 {
        self.0.borrow().last_id + 1
    }

    /// Begins an operation, and returns its id. Without a reply it may take effect at any time.
    pub fn invoke<M: UserMessage>(&self, call: S::Call, host: &mut Host<M>) -> u64 {
        let (log, id) = (self.0.clone(), self.next_id());
        log.borrow_mut().last_id = id;
        host.report(move |recorder, reporter| {
            let log = &mut *log.borrow_mut();
            recorder.record(reporter, EntryKind::Invokes, &format!("{call:?} as operation {id}"));
            log.by_id.insert(id, Invocation { call, invoked: log.times.len() as u64, reply: None });
            log.times.push(reporter);
        });
        id
    }

    /// Completes an operation. Only its first reply counts.
    pub fn reply<M: UserMessage>(&self, id: u64, reply: S::Reply, host: &mut Host<M>) {
        let log = self.0.clone();
        host.always("reply-has-a-request", (1..self.next_id()).contains(&id));
        host.report(move |recorder, reporter| {
            let log = &mut *log.borrow_mut();
            if let Some(open) = log.by_id.get_mut(&id).filter(|call| call.reply.is_none()) {
                recorder.on_completion(
                    reporter,
                    &format!("operation {id}, {:?}, with {reply:?}", open.call),
                );
                open.reply = Some((log.times.len() as u64, reply));
                log.times.push(reporter);
            }
        });
    }

    /// Removes an open operation that is known to have failed and can never take effect.
    pub fn cancel<M: UserMessage>(&self, id: u64, host: &mut Host<M>) {
        let log = self.0.clone();
        host.report(move |_, _| {
            log.borrow_mut()
                .by_id
                .extract_if(id..=id, |_, call| call.reply.is_none())
                .for_each(drop)
        });
    }
}

impl<S: Model> Operations<S> {
    /// Checks the history of each key. Returns false if any is undecided.
    fn check(&self, model: &S, recorder: &mut Recorder) -> bool {
        let mut by_key = BTreeMap::<u64, Vec<_>>::new();
        self.by_id
            .values()
            .for_each(|call| by_key.entry(S::key(&call.call)).or_default().push(call.clone()));
        let mut is_decided = true;
        for history in by_key.values() {
            match linearizability::check(model, history) {
                Linearizability::Holds => recorder.check(LINEARIZABLE, Reporter::default(), None),
                Linearizability::Undecided => is_decided = false,
                Linearizability::Violated(index, possible) => {
                    let (reporter, evidence) = self.evidence(history, &history[index], &possible);
                    // The run continued, and may have failed later as a result.
                    recorder.failure.take_if(|later| later.at > reporter.at);
                    recorder.check(LINEARIZABLE, reporter, Some(evidence));
                }
            }
        }
        is_decided
    }

    /// Describes the operation `wrong`, whose reply no order explains. Also returns who received
    /// that reply, and when.
    fn evidence(
        &self,
        history: &[Invocation<S>],
        wrong: &Invocation<S>,
        possible: &[S::Reply],
    ) -> (Reporter, FailureEvidence) {
        let (replied, reply) = wrong.reply.as_ref().expect("only a reply can be wrong");
        let end = |call: &Invocation<S>| call.reply.as_ref().map_or(u64::MAX, |(time, _)| *time);
        let mut others = Vec::from_iter(
            history.iter().filter(|call| call.invoked < *replied && call.invoked != wrong.invoked),
        );
        others.sort_by_key(|call| end(call).min(*replied));
        let latest = || others.iter().rev().copied();
        let writes = || latest().filter(|call| !S::is_read(&call.call));
        // Show the last operation and writes before the wrong one, concurrent writes, and the write
        // that its reply came from.
        let related = latest()
            .filter(|call| end(call) < wrong.invoked)
            .take(1)
            .chain(writes().filter(|call| end(call) < wrong.invoked).take(RELATED - 1))
            .chain(writes().filter(|call| end(call) > wrong.invoked).take(RELATED))
            .chain(writes().find(|call| S::can_show(reply, &call.call)));
        let related = BTreeMap::from_iter(related.map(|call| (call.invoked, self.show(call))));
        let evidence = FailureEvidence::NotLinearizable {
            operation: self.show(wrong),
            possible: possible.iter().map(|reply| format!("{reply:?}")).collect(),
            related: related.into_values().collect(),
        };
        (self.times[*replied as usize], evidence)
    }

    fn show(&self, call: &Invocation<S>) -> ShownOperation {
        let Reporter { at: invoked, process, .. } = self.times[call.invoked as usize];
        let reply = call
            .reply
            .as_ref()
            .map(|(at, reply)| (self.times[*at as usize].at, format!("{reply:?}")));
        ShownOperation { process, invoked, call: format!("{:?}", call.call), reply }
    }
}
