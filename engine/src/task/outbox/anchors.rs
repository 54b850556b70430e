//! Tuples with several anchors, and tuples whose targets are chosen in advance.
//!
//! A tuple belongs to one tree. With several anchors it starts a tree of its own, whose acker is
//! the emitting task. That task keeps one edge open in the tree of each anchor, and acks or fails
//! all of them when the new tree completes or fails.
//!
//! A `Root` identifies the input record that a tree derives from, and a `Child` a tuple derived
//! from that record. An edge is one delivery of a tuple, as in the acker.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use stormglass_api::grouping::{Route, Router};
use stormglass_api::ids::{Child, Root, StreamId, TaskId, Tree};
use stormglass_api::tuple::Head;
use stormglass_api::value::Value;
use stormglass_cluster::message::acking::Ack;

use super::Outbox;
use crate::acker::edge_id;

/// The trees that a task has started.
#[derive(Clone, Debug, Default)]
pub(super) struct JoinedTrees {
    /// Counts the calls of [`Outbox::link`], so that each new edge gets another id.
    links: u32,
    last_number: u16,
    /// By tree: the XOR of its open edges, and the acks for its anchors.
    open: BTreeMap<(Root, Tree), (u64, Vec<Ack>)>,
}

/// Options of the next emission.
#[derive(Debug, Default)]
pub(crate) struct EmitOptions {
    pub(crate) tasks: Option<Vec<TaskId>>,
    /// Results of [`Outbox::link`], if the tuple has several anchors.
    pub(crate) links: Vec<Ack>,
}

impl Outbox {
    /// Opens an edge in the tree of the unacked input with this `number`, or else in that of the
    /// current input. Returns the ack that closes the edge.
    pub(crate) fn link(&mut self, number: u64, current: Root) -> Ack {
        let (root, tree, edges) = match self.unacked.get_mut(&number) {
            Some(held) => (held.head.root, held.head.tree, &mut held.edges),
            None => (current, self.tree, &mut self.edges),
        };
        self.joined_trees.links = self.joined_trees.links.wrapping_add(1);
        let edge = edge_id(root, tree, Child(self.joined_trees.links), self.task, self.task);
        *edges ^= edge;
        Ack { root, tree, edges: Some(edge) }
    }

    /// Returns the tasks to which the groupings of a stream route these values.
    pub(crate) fn choose_tasks(&mut self, stream: StreamId, values: &[Value]) -> Vec<TaskId> {
        let mut tasks = Vec::new();
        for router in self.routers.iter_mut().filter(|router| router.stream == stream) {
            match router.route(values) {
                Route::One(to, _) | Route::Random(to, _) => tasks.push(to),
                Route::Several(targets) => tasks.extend(targets),
            }
        }
        tasks
    }

    /// Emits a tuple to the tasks in the options, or else by its groupings. With several anchors,
    /// it starts a new tree.
    #[cold]
    pub(crate) fn emit_with(
        &mut self,
        EmitOptions { tasks, links }: EmitOptions,
        stream: StreamId,
        root: Root,
        child: Child,
        values: &[Value],
    ) {
        let previous_tree = (!links.is_empty()).then(|| {
            self.joined_trees.last_number = self.joined_trees.last_number % u16::MAX + 1;
            self.swap_tree((Tree::new(self.task, self.joined_trees.last_number), 0))
        });
        let (arity, tree) = (values.len() as u16, self.tree);
        for to in tasks.unwrap_or_else(|| self.choose_tasks(stream, values)) {
            let leads_there = |router: &Router| router.stream == stream && router.has_target(to);
            if let Some(router_index) = self.routers.iter().position(leads_there) {
                let hash = self.routers[router_index].key_hash(values);
                self.add_for(
                    router_index,
                    to,
                    Head { root, child, hash, stream, arity, tree },
                    values,
                );
            }
        }
        if let Some(previous_tree) = previous_tree {
            let (_, edges) = self.swap_tree(previous_tree);
            self.joined_trees.open.insert((root, tree), (0, links));
            self.on_joined_ack(&Ack { root, tree, edges: Some(edges) });
        }
    }

    /// Handles an ack or a failure in a tree that this task has started.
    pub(crate) fn on_joined_ack(&mut self, ack: &Ack) {
        let Some((open, links)) = self.joined_trees.open.get_mut(&(ack.root, ack.tree)) else {
            return;
        };
        // A failure has no edges. It closes the tree and fails each anchor.
        *open ^= ack.edges.unwrap_or(*open);
        if *open == 0 {
            self.acks
                .extend(links.iter().map(|link| Ack { edges: ack.edges.and(link.edges), ..*link }));
            self.joined_trees.open.remove(&(ack.root, ack.tree));
        }
    }
}
