//! Questions for rows, a limited number at a time.
//!
//! A row is in the newest file that says something of its key. Each question goes to the store that
//! has most of the files that come next, and is passed to another one if that has no sound copy, or
//! cannot be reached.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::time::Span;

use crate::api::value::Value;
use crate::message::Message;
use crate::message::lookup::{Found, Looked, Lookup};
use crate::model::files::{FileRef, Flaw, Replicas};
use crate::model::ids::TaskId;
use crate::planted::PlantedBug;
use crate::state::rows::{KeyName, decode_row};
use crate::task::links::Env;
use crate::task::timer_tokens;

/// Who finds no store that can answer asks again after this time.
const PAUSE: Span = Span::millis(100);

/// The questions of a task.
#[derive(Clone, Debug)]
pub(super) struct Questions {
    task: TaskId,
    /// The files of its state, the newest first.
    files: Arc<[FileRef]>,
    asked: BTreeMap<KeyName, Question>,
    /// What waits until others are answered, in order; and the same to be found by name.
    waiting: VecDeque<KeyName>,
    known: BTreeSet<KeyName>,
    /// A timer is set to ask those again that could not say.
    pauses: bool,
    /// Every store has said that it has no sound copy of a file.
    lost: bool,
}

/// A question that was asked.
#[derive(Clone, Debug)]
struct Question {
    files: Arc<[FileRef]>,
    /// The first file that may have the key.
    at: usize,
    /// Who is asked now.
    store: Option<u16>,
    /// Who has no sound copy of that file, and who could not say.
    flawed: Replicas,
    silent: Replicas,
}

impl Questions {
    pub(super) fn new(task: TaskId, files: &[FileRef]) -> Self {
        let files = files.iter().rev().copied().collect();
        Questions {
            task,
            files,
            asked: BTreeMap::new(),
            waiting: VecDeque::new(),
            known: BTreeSet::new(),
            pauses: false,
            lost: false,
        }
    }

    /// Whether these are the files that it reads, the oldest first.
    pub(super) fn reads(&self, files: &[FileRef]) -> bool {
        self.files.iter().rev().map(|file| file.id).eq(files.iter().map(|file| file.id))
    }

    pub(super) fn is_lost(&self) -> bool {
        self.lost
    }

    /// Reads from the task's newest part of a checkpoint from now on.
    pub(super) fn follow(&mut self, newest: Option<&[FileRef]>, env: &mut Env) {
        let Some(newest) = newest.filter(|newest| !self.reads(newest)) else { return };
        if self.files.is_empty() || !env.cx.bug(PlantedBug::OutdatedRowsRead) {
            self.files = newest.iter().rev().copied().collect();
        }
    }

    /// A row is wanted.
    pub(super) fn want(&mut self, name: &KeyName) {
        if !self.asked.contains_key(name) && self.known.insert(name.clone()) {
            self.waiting.push_back(name.clone());
        }
    }

    /// Asks what is asked of nobody, as far as the limit allows.
    pub(super) fn ask(&mut self, env: &mut Env) {
        while self.asked.len() < env.cluster.state.in_flight as usize
            && let Some(name) = self.waiting.pop_front()
        {
            self.known.remove(&name);
            self.asked.insert(name, Question::new(&self.files));
        }
        let mut silent = false;
        for (name, question) in self.asked.iter_mut().filter(|(_, of)| of.store.is_none()) {
            question.send(self.task, name, env);
            silent |= question.store.is_none() && question.silent.count() > 0;
        }
        if silent && !core::mem::replace(&mut self.pauses, true) {
            let again = timer_tokens::poll(self.task, env.generation);
            env.cx.set_timer(env.lane(self.task), PAUSE, again);
        }
    }

    /// Those that could not say are asked again.
    pub(super) fn ask_again(&mut self, env: &mut Env) {
        self.pauses = false;
        self.asked.values_mut().for_each(|question| question.silent = Replicas::default());
        self.ask(env);
    }

    pub(super) fn store_lost(&mut self, store: u16) {
        for question in self.asked.values_mut() {
            question.store.take_if(|asked| *asked == store);
        }
    }

    /// Takes an answer. None if the question is still open; else the row, if the key has one.
    pub(super) fn looked(&mut self, looked: &Looked, env: &mut Env) -> Option<Option<Vec<Value>>> {
        let question = self.asked.get_mut(&looked.name)?;
        let awaited = question.files.get(question.at).map(|file| file.id) == Some(looked.first);
        let store = question.store.filter(|_| awaited)?;
        let row = match &looked.found {
            Found::Row(row) => Some(decode_row(row.bytes()).expect("the file was verified")),
            Found::Gone => None,
            Found::Nothing => {
                question.pass(question.run(store));
                if question.at < question.files.len() {
                    self.ask(env);
                    return None;
                }
                None
            }
            Found::Flawed(id, flaw) => {
                let before = question.files.iter().position(|file| file.id == *id)?;
                question.pass(before - question.at);
                self.flawed(&looked.name, store, *flaw, env);
                return None;
            }
        };
        self.asked.remove(&looked.name);
        self.ask(env);
        Some(row)
    }

    /// A store has no sound copy of a file, or cannot say.
    fn flawed(&mut self, name: &KeyName, store: u16, flaw: Flaw, env: &mut Env) {
        let Some(question) = self.asked.get_mut(name) else { return };
        let file = question.files[question.at];
        question.store = None;
        if flaw == Flaw::Unknown {
            question.silent = question.silent.with(store);
        } else if !self.files.iter().any(|newer| newer.id == file.id) {
            // It was removed, because a newer checkpoint is complete.
            *question = Question::new(&self.files);
        } else {
            question.flawed = question.flawed.with(store);
            if file.replicas.has(store) {
                env.tell_coordinator(Message::Flawed { id: file.id, store });
            }
            self.lost |= question.flawed.count() as usize == env.cluster.stores.len();
        }
        self.ask(env);
    }
}

impl Question {
    fn new(files: &Arc<[FileRef]>) -> Self {
        let (files, none) = (files.clone(), Replicas::default());
        Question { files, at: 0, store: None, flawed: none, silent: none }
    }

    /// The next files say nothing of the key.
    fn pass(&mut self, files: usize) {
        self.at += files;
        self.store = None;
        if files > 0 {
            (self.flawed, self.silent) = (Replicas::default(), Replicas::default());
        }
    }

    /// Number of files from the next one on that a store should have; at least one.
    fn run(&self, store: u16) -> usize {
        let rest = &self.files[self.at..];
        rest.iter().take_while(|file| file.replicas.has(store)).count().max(1)
    }

    /// Asks a store, if one can be reached that may know.
    fn send(&mut self, task: TaskId, name: &KeyName, env: &mut Env) {
        let Some(file) = self.files.get(self.at) else { return };
        let readers = env.links.stores.readers(file);
        let sound = readers.into_iter().filter(|store| !self.flawed.has(*store));
        let usable: Vec<u16> = sound.filter(|store| env.links.stores.reachable(*store)).collect();
        let fresh = usable.into_iter().filter(|store| !self.silent.has(*store));
        let best = fresh.rev().max_by_key(|store| self.run(*store));
        let Some(store) = best else { return };
        let files = &self.files[self.at..][..self.run(store)];
        let files = files.iter().map(|file| (file.id, file.print)).collect();
        self.store = Some(store);
        let lookup = Lookup { task, generation: env.generation, name: name.clone(), files };
        env.links.stores.look_up(store, lookup, env.cx);
    }
}
