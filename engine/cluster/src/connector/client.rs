//! The network client through which a task's reader, writer or look-up reaches its service.
//!
//! Each client owns its connections. A connection is opened by the first request, reopened by the
//! next request after it was lost, and closed when the generation ends. The connector decides
//! whether a lost connection fails the job.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::component::{Sometimes, always};
use stormglass_sim::node::{Lane, NodeId, TimerId};
use stormglass_sim::sorted::SortedSet;
use stormglass_sim::time::Span;

use crate::cluster::Cluster;
use crate::context::Cx;
use crate::message::Message;
use crate::message::service::{ClientId, Envelope, MessageBody};
use crate::observation::detail::{ClientMessage, Detail};
use crate::services::link::Link;

/// An event that a task delivers to a source reader or a sink writer.
#[derive(Clone, Copy, Debug)]
pub enum ClientEvent<'a> {
    /// A message from the service has arrived.
    Reply {
        /// The process that sent the message.
        from: NodeId,
        /// The message. [`Envelope::body()`] returns its typed contents.
        message: &'a Arc<Envelope>,
    },
    /// A connection was lost or refused. Its unanswered requests may or may not have arrived.
    Disconnected {
        /// The process at the other end of the connection.
        from: NodeId,
    },
    /// A timer has fired. Holds the token that was passed to [`ServiceClient::set_timer`].
    Timer(u8),
}

/// A task's handle for sending requests to one service and for setting timers.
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
    /// The worker's connection to the coordinator.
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
    /// The open connections, each with its client. A lost connection is removed.
    pub open: Vec<(ClientId, Link)>,
    /// Clients that have failed the job.
    pub failed: Vec<ClientId>,
    /// Processes that did not answer the worker's pings when the generation began.
    pub silent: Vec<NodeId>,
    /// Processes that were sent a datagram since the last heartbeat, and have not replied since.
    pub awaited: SortedSet<NodeId>,
}

impl<'a, 'b> ServiceClient<'a, 'b> {
    /// Returns the client's identity, including its task and generation.
    pub fn id(&self) -> ClientId {
        self.id
    }

    /// Returns the addresses of the service's processes.
    pub fn nodes(&self) -> &'a [NodeId] {
        self.nodes
    }

    /// Returns the process to try after `failures` failed attempts, going round robin from index
    /// `first`. Processes that did not answer the worker's pings come last, because a generation
    /// can end before a request to them times out.
    ///
    /// # Panics
    /// If `nodes` is empty.
    pub fn choose_node(&self, nodes: &[NodeId], first: usize, failures: usize) -> NodeId {
        let round = (first..first + nodes.len()).map(|index| nodes[index % nodes.len()]);
        let silent = round.clone().filter(|node| self.links.silent.contains(node));
        let mut order = round.filter(|node| !self.links.silent.contains(node)).chain(silent);
        order.nth(failures % nodes.len()).expect("a round has each process")
    }

    /// Returns the cluster's addresses, topology and settings.
    pub fn cluster(&self) -> &'a Arc<Cluster> {
        self.cluster
    }

    /// Returns the worker's context, for clocks, random numbers, planted bugs and observations.
    pub fn host(&mut self) -> &mut Cx<'b> {
        self.cx
    }

    /// Asserts an invariant of the connector. `name` identifies it in the report.
    ///
    /// # Panics
    /// If `condition` is false. The run then ends as *failed*.
    #[track_caller]
    pub fn always(&mut self, name: &'static str, condition: bool) {
        always(name, condition);
    }

    /// Asserts that `condition` is true at least once in a campaign, which shows that the tests
    /// reach the situation called `name`.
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
        let (message, connections) = (self.request(body), &mut self.links.open);
        let known = connections.iter().position(|(id, link)| *id == self.id && link.node == node);
        let index = known.unwrap_or_else(|| {
            connections.push((self.id, Link::connect(node, self.cx)));
            connections.len() - 1
        });
        let (_, link) = &mut connections[index];
        link.send(message, self.cx);
    }

    /// Sends a request that may be lost, duplicated or reordered.
    pub fn send_datagram(&mut self, node: NodeId, body: impl MessageBody) {
        if !self.links.failed.contains(&self.id) {
            let message = self.request(body);
            self.cx.send(node, message);
            self.links.awaited.insert(node);
        }
    }

    fn request(&mut self, body: impl MessageBody) -> Message {
        let envelope = Envelope::new(self.id, Lane(0), body);
        if self.cx.is_traced() && !self.id.is_changelog {
            self.cx.detail(&ClientMessage { envelope: Arc::clone(&envelope), is_request: true });
        }
        Message::Service(envelope)
    }

    /// Closes the connection to `node`. No further events arrive from it.
    pub fn disconnect(&mut self, node: NodeId) {
        self.close(|peer| peer == node);
    }

    /// Closes this client's connections to all processes for which `is_selected` returns true.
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

    /// Fails the job, so that the coordinator restarts it in a new generation. From then on, the
    /// client sends nothing and receives no events.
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
