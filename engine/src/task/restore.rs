//! What a task reads from the stores: the files of the checkpoint that it starts from, or of its
//! input.
//!
//! Each file is asked of one store after the other, the preferred replica first, until one gives
//! what was written. A store that answers that it has no sound copy is not asked again, and the
//! coordinator is told; one that cannot be reached, or whose disk could not say, is asked when it
//! is back. Only when every store has answered so is the file unreadable: that the bytes are gone
//! is then known, not guessed from a silence.

use alloc::vec::Vec;

use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::ascending;
use stormglass_sim::time::{Instant, Span};

use super::links::Env;
use super::source::state::SourceState;
use crate::checkpoint_store::pipeline::join;
use crate::message::{Get, Message};
use crate::model::checkpoint::Completed;
use crate::model::files::{FileId, FileRef, Flaw, Replicas, checksum};
use crate::model::ids::{Partition, TaskId};
use crate::planted::PlantedBug;
use crate::state::insert_group;
use crate::state::operator::deal;
use crate::state::snapshot::Snapshot;

/// The files of a part, as far as they have come.
#[derive(Clone, Debug)]
pub(crate) struct Reading {
    task: TaskId,
    since: Instant,
    files: Vec<File>,
}

/// One file.
#[derive(Clone, Debug)]
struct File {
    file: FileRef,
    /// Stores in the order in which they are asked.
    order: Vec<u16>,
    /// Who is asked now.
    asked: Option<u16>,
    /// Who has no sound copy.
    flawed: Replicas,
    /// Packets that came from who is asked.
    packets: Vec<Payload>,
    whole: Option<Payload>,
}

/// What a message from a store has made of it.
pub(crate) enum Read {
    /// More is to come.
    More,
    /// All files are here, in order.
    Whole(Vec<Payload>),
    /// A file is not to be had anywhere.
    Unreadable,
}

impl Reading {
    /// Asks for files, for `task`.
    pub(crate) fn begin(task: TaskId, files: &[FileRef], env: &mut Env) -> Self {
        let file = |file: &FileRef| File {
            file: *file,
            order: env.links.stores.readers(file),
            asked: None,
            flawed: Replicas::default(),
            packets: Vec::new(),
            whole: None,
        };
        let files = files.iter().map(file).collect();
        let mut reading = Reading { task, since: env.cx.now(), files };
        reading.ask(env);
        reading
    }

    /// CPU time that these files still need when the last of them has come: a task takes them into
    /// its state while they come.
    pub(crate) fn rest(&self, files: &[Payload], env: &Env) -> Span {
        let Some(rate) = env.cluster.control.replacement.restored else { return Span::ZERO };
        let bytes: u64 = files.iter().map(Payload::size).sum();
        let nanos = u128::from(bytes) * 1_000_000_000 / u128::from(rate.max(1));
        (self.since + Span(nanos as u64)).since(env.cx.now())
    }

    /// Asks for what is asked of nobody.
    pub(crate) fn ask(&mut self, env: &mut Env) {
        let (task, generation) = (self.task, env.generation);
        for file in self.files.iter_mut().filter(|f| f.whole.is_none() && f.asked.is_none()) {
            let stores = &mut env.links.stores;
            let flawed = file.flawed;
            let next = |store: &&u16| !flawed.has(**store) && stores.reachable(**store);
            let Some(&store) = file.order.iter().find(next) else { continue };
            file.asked = Some(store);
            let get = Get { id: file.file.id, print: file.file.print, task, generation };
            stores.get(store, get, env.cx);
        }
    }

    /// A store cannot be reached any more: another one is asked. True if that is taken for the loss
    /// of what it has, which a planted bug does.
    pub(crate) fn store_lost(&mut self, store: u16, env: &mut Env) -> bool {
        for file in self.files.iter_mut().filter(|file| file.asked == Some(store)) {
            file.asked = None;
            file.packets.clear();
        }
        self.ask(env);
        let nobody = |file: &File| file.whole.is_none() && file.asked.is_none();
        self.files.iter().any(nobody) && env.cx.bug(PlantedBug::UnreadableForgotten)
    }

    /// A packet came from who was asked, or the answer that there is none.
    pub(crate) fn take(
        &mut self,
        id: FileId,
        packets: (u32, u32),
        data: Result<Payload, Flaw>,
        env: &mut Env,
    ) -> Read {
        let of_it = |file: &&mut File| file.file.id == id && file.whole.is_none();
        let Some(file) = self.files.iter_mut().find(of_it) else { return Read::More };
        let Some(store) = file.asked else { return Read::More };
        let flaw = match data {
            Ok(data) => file.add(packets, data),
            Err(flaw) => Some(flaw),
        };
        if let Some(flaw) = flaw {
            return self.flawed(id, store, flaw, env);
        }
        let all: Option<Vec<Payload>> = self.files.iter().map(|file| file.whole.clone()).collect();
        all.map_or(Read::More, Read::Whole)
    }

    /// A store has no sound copy, or cannot say.
    fn flawed(&mut self, id: FileId, store: u16, flaw: Flaw, env: &mut Env) -> Read {
        let file = self.files.iter_mut().find(|file| file.file.id == id).expect("it was asked for");
        file.packets.clear();
        file.asked = None;
        if flaw == Flaw::Unknown {
            // Asked again at once it would say the same: another one may know better, and if all
            // are like this one, the next generation asks again.
            file.order.retain(|other| *other != store);
            file.order.push(store);
            let others = file.order.iter().any(|other| {
                *other != store && !file.flawed.has(*other) && env.links.stores.reachable(*other)
            });
            if !others {
                return Read::Unreadable;
            }
        } else {
            file.flawed = file.flawed.with(store);
            if file.file.replicas.has(store) {
                env.tell_coordinator(Message::Flawed { id, store });
            }
        }
        if file.flawed.count() as usize == file.order.len() {
            return Read::Unreadable;
        }
        self.ask(env);
        Read::More
    }

    /// Whether a store that can be reached has been asked for a file that is not here yet.
    pub(crate) fn is_answered(&self) -> bool {
        self.files.iter().any(|file| file.whole.is_none() && file.asked.is_some())
    }

    /// Whether a file is known to be gone: every store has said so.
    pub(crate) fn is_lost(&self) -> bool {
        self.files.iter().any(|file| file.flawed.count() as usize == file.order.len())
    }
}

impl File {
    /// Adds the next packet; the last one shows whether the file is what was written.
    fn add(&mut self, (packet, packets): (u32, u32), data: Payload) -> Option<Flaw> {
        if packet as usize != self.packets.len() {
            // It belongs to an answer that was given up.
            return None;
        }
        self.packets.push(data);
        if self.packets.len() < packets as usize {
            return None;
        }
        let whole = join(&core::mem::take(&mut self.packets));
        if checksum(&whole) != self.file.print {
            return Some(Flaw::Rotten);
        }
        self.whole = Some(whole);
        None
    }
}

/// What of the savepoint that the job started from is a task's now, if that is what it restores: of
/// all tasks of its component there were.
pub(crate) fn share(task: TaskId, of: &Completed, env: &mut Env) -> Option<Snapshot> {
    let cluster = env.cluster;
    let origin = cluster.origin.as_ref()?;
    if origin.completed.checkpoint != of.checkpoint {
        return None;
    }
    let component = cluster.topology.component_of(task);
    let (index, tasks) = (task.0 - component.first_task.0, component.parallelism);
    let groups = cluster.topology.key_groups(index, tasks);
    let (mut mine, mut operators) = (Snapshot::default(), Vec::new());
    let (mut of_source, mut kept) = (SourceState::default(), Vec::new());
    for (of, part) in (0..).zip(origin.parts_of(component.id)) {
        let part = part.inline.as_ref().and_then(Snapshot::decode);
        let part = part.expect("what a job starts from was checked when it was gathered");
        let mut read_here = part.positions;
        read_here.retain(|position| component.reader_of(position.partition()) == Some(index));
        let moved = of != index && !read_here.is_empty();
        if !moved || !env.cx.bug(PlantedBug::RestoredPartitionsLost) {
            mine.positions.extend(read_here);
        }
        if component.inputs.is_empty() {
            let reads = |partition: Partition| component.reader_of(partition) == Some(index);
            let state = SourceState::decode(component, &cluster.recovery, part.operator.as_ref());
            state.share(&mut of_source, reads);
        }
        let kept_here = part.groups.iter().filter(|g| groups.contains(&g.group.0));
        kept_here.for_each(|group| insert_group(&mut kept, group.clone()));
        if mine.states.is_empty() {
            mine.states = part.states;
        }
        // A sink may keep something else there.
        operators.extend(part.operator.filter(|_| !component.operator_cells.is_empty()));
    }
    if !operators.is_empty() {
        let first = mine.states.iter().position(|state| !state.kind.is_keyed());
        let own = &mine.states[first.unwrap_or(mine.states.len())..];
        mine.operator = deal(&operators, own, index, tasks);
        assert!(mine.operator.is_some(), "a part's checksum covers its operator state");
    }
    if component.inputs.is_empty() {
        mine.operator = of_source.encode(component, &cluster.recovery);
    }
    (mine.positions, mine.groups) = (ascending(mine.positions), kept.into());
    Some(mine)
}
