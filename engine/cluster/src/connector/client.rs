//! The client of a service inside a task.
//!
//! Each client owns its connections. A connection opens with the first message, again after a loss,
//! and closes with the generation. The client decides whether a loss fails the job.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::component::{Sometimes, always};
use stormglass_sim::node::{Lane, NodeId, TimerId};
use stormglass_sim::time::Span;

use crate::cluster::Cluster;
use crate::context::Cx;
use crate::message::Message;
use crate::message::service::{ClientId, Envelope, MessageBody};
use crate::observation::detail::{ClientMessage, Detail};
use crate::services::link::Link;

#[derive(Clone, Copy, Debug)]
pub enum ClientEvent<'a> {
    Reply {
        from: NodeId,
        message: &'a Arc<Envelope>,
    },
    /// A connection was lost or refused. Its unanswered requests may or may not have arrived.
    Disconnected {
        from: NodeId,
    },
    Timer(u8),
}

/// Access of a task to one service.
pub struct ServiceClient<'a, 'b> {
    #[doc(hidden)]
    pub id: ClientId,
    #[doc(hidden)]
    pub nodes: &'a [NodeId],
    #[doc(hidden)]
    pub cx: &'a mut Cx<'b>,
    #[doc(hidden)]
    pub cluster: &'a Arc<Cluster>,
    #[doc(hidden)]
    pub links: &'a mut ClientLinks,
    #[doc(hidden)]
    pub control: &'a mut Option<Link>,
    /// Returns the worker's token for a timer of a client.
    #[doc(hidden)]
    pub timer_token: fn(ClientId, u8) -> u64,
}

/// The connections of a worker's clients in one generation.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct ClientLinks {
    /// A lost connection is removed.
    pub open: Vec<(ClientId, Link)>,
    /// Clients that have failed the job.
    pub failed: Vec<ClientId>,
    /// Processes that did not answer the worker's pings when the generation began.
    pub silent: Vec<NodeId>,
}

impl<'a, 'b> ServiceClient<'a, 'b> {
    pub fn id(&self) -> ClientId {
        self.id
    }

    pub fn nodes(&self) -> &'a [NodeId] {
        self.nodes
    }

    /// Returns the process to try after `failures` others. Each round begins at index `first`, and
    /// has the silent processes last, because a generation can end before their timeout.
    pub fn choose_node(&self, nodes: &[NodeId], first: usize, failures: usize) -> NodeId {
        let round = (first..first + nodes.len()).map(|at| nodes[at % nodes.len()]);
        let silent = round.clone().filter(|node| self.links.silent.contains(node));
        let mut order = round.filter(|node| !self.links.silent.contains(node)).chain(silent);
        order.nth(failures % nodes.len()).expect("a round has each process")
    }

    pub fn cluster(&self) -> &'a Arc<Cluster> {
        self.cluster
    }

    /// The worker's host: clocks, random numbers, planted bugs and observations.
    pub fn host(&mut self) -> &mut Cx<'b> {
        self.cx
    }

    /// Fails the run unless `condition` is true.
    #[track_caller]
    pub fn always(&mut self, name: &'static str, condition: bool) {
        always(name, condition);
    }

    /// Reports whether a situation is reached. A campaign fails unless some seed reaches it.
    pub fn sometimes(&mut self, name: &'static str, condition: bool) {
        self.cx.detail(&Sometimes { name, condition });
    }

    /// Sends a request to the first process of the service, as [`ServiceClient::send_to`] does.
    pub fn send(&mut self, body: impl MessageBody) {
        self.send_to(self.nodes()[0], body);
    }

    /// Sends a request on the connection to `node`. Requests arrive in order, or are lost with the
    /// connection.
    pub fn send_to(&mut self, node: NodeId, body: impl MessageBody) {
        if self.links.failed.contains(&self.id) {
            return;
        }
        let (message, clients) = (self.request(body), &mut self.links.open);
        let known = clients.iter().position(|(id, link)| *id == self.id && link.node == node);
        let at = known.unwrap_or_else(|| {
            clients.push((self.id, Link::connect(node, self.cx)));
            clients.len() - 1
        });
        let (_, link) = &mut clients[at];
        link.send(message, self.cx);
    }

    /// Sends a request that may be lost, duplicated or reordered.
    pub fn send_datagram(&mut self, node: NodeId, body: impl MessageBody) {
        if !self.links.failed.contains(&self.id) {
            let message = self.request(body);
            self.cx.send(node, message);
        }
    }

    fn request(&mut self, body: impl MessageBody) -> Message {
        let envelope = Envelope::new(self.id, Lane(0), body);
        if self.cx.is_traced() && !self.id.is_changelog {
            self.cx.detail(&ClientMessage { envelope: Arc::clone(&envelope), is_request: true });
        }
        Message::Service(envelope)
    }

    /// Closes the connection to `node`. No further event of it arrives.
    pub fn disconnect(&mut self, node: NodeId) {
        self.close(|peer| peer == node);
    }

    pub fn close(&mut self, is_selected: impl Fn(NodeId) -> bool) {
        self.links.open.retain_mut(|(id, link)| {
            let closes = *id == self.id && is_selected(link.node);
            if closes {
                link.close(self.cx);
            }
            !closes
        });
    }

    /// Sets a timer, which fires on the task's thread as [`ClientEvent::Timer`].
    pub fn set_timer(&mut self, after: Span, token: u8) -> TimerId {
        self.cx.set_timer(self.id.lane, after, (self.timer_token)(self.id, token))
    }

    /// Makes the coordinator start a new generation. From now on, the client sends nothing and
    /// receives no event.
    pub fn fail_job(&mut self) {
        if self.links.failed.contains(&self.id) {
            return;
        }
        self.links.failed.push(self.id);
        self.cx.detail(&Detail::TasksDisconnected { generation: self.id.generation });
        self.close(|_| true);
        let (generation, peer) = (self.id.generation, self.nodes()[0]);
        if let Some(control) = self.control {
            control.send(Message::FailureReport { generation, peer, task: None }, self.cx);
        }
    }
}
