//! Ready-made clients that generate load for a service, and record a history for the
//! linearizability check.

use std::rc::Rc;

use stormglass_sim::node::{NodeId, TimerId};
use stormglass_sim::time::Span;

use crate::host::{Handler, Host, UserMessage};
use crate::linearizability::Model;
use crate::linearizability::history::History;
use crate::system::System;

/// The id of an operation, and its reply.
type Answer<S> = (u64, <S as Model>::Reply);

/// Clients that send one call at a time to a random server.
///
/// After a timeout, a client tries the next server. It retries a call that changes the state under
/// the same id, so servers must apply each id once and reply to every retry. A read that times out
/// is replaced by a new operation, but a late reply to it is still checked.
pub struct ModelClients<M, S: Model> {
    /// The initial state.
    pub model: S,
    /// The servers that accept requests; at least one.
    pub servers: Vec<NodeId>,
    /// Makes a call from its id, which is unique in the run, and from a random number.
    pub draw: fn(u64, u64) -> S::Call,
    /// Makes a request from an id and a call.
    pub request: fn(u64, S::Call) -> M,
    /// Extracts the operation id and the reply from a message. Returns `None` for other messages,
    /// which clients ignore.
    pub reply: fn(M) -> Option<Answer<S>>,
}

struct Client<M, S: Model> {
    service: Rc<ModelClients<M, S>>,
    history: History<S>,
    timeout: Span,
    /// Maximum time between two operations.
    pause: Span,
    server: usize,
    /// Id, call and timeout of the operation that waits for its reply.
    open: Option<(u64, S::Call, TimerId)>,
}

impl<M: UserMessage, S: Model> ModelClients<M, S> {
    /// Adds the group `client`, and the settings `clients`, `client-timeout` and `client-pause`.
    /// The two times are scaled to the system's current `duration`.
    ///
    /// # Panics
    /// If `servers` is empty.
    pub fn add_to(self, system: &mut System<M>) {
        assert!(!self.servers.is_empty(), "clients need a server");
        let duration = system.duration;
        let count = system.setting("clients", &[2, 3, 5]);
        let timeout =
            system.setting("client-timeout", &[50, 200, 10].map(|n| duration.scale(1, n)));
        let pause = system.setting("client-pause", &[100, 400].map(|n| duration.scale(1, n)));
        let (history, service) = (system.history(self.model.clone()), Rc::new(self));
        system.clients("client", count, move |host| {
            host.set_timer(Span::ZERO, 0);
            let (service, history) = (service.clone(), history.clone());
            Client { service, history, timeout, pause, server: 0, open: None }
        });
    }
}

impl<M: UserMessage, S: Model> Handler<M> for Client<M, S> {
    fn on_timer(&mut self, _: u64, host: &mut Host<M>) {
        let servers = &self.service.servers;
        // After a timeout try the next server; for a new operation, a random one.
        self.server +=
            if self.open.is_some() { 1 } else { host.below(servers.len() as u64) as usize };
        let (id, call) = match self.open.take() {
            Some((id, call, _)) if !S::is_read(&call) => (id, call),
            _ if !host.has_load() => return,
            _ => {
                let call = (self.service.draw)(self.history.next_id(), host.below(u64::MAX));
                (self.history.invoke(call.clone(), host), call)
            }
        };
        host.send(servers[self.server % servers.len()], (self.service.request)(id, call.clone()));
        self.open = Some((id, call, host.set_timer(self.timeout, 0)));
    }

    fn on_message(&mut self, _: NodeId, message: M, host: &mut Host<M>) {
        let Some((id, reply)) = (self.service.reply)(message) else { return };
        self.history.reply(id, reply, host);
        if let Some((_, _, timeout)) = self.open.take_if(|(open_id, ..)| *open_id == id) {
            host.cancel_timer(timeout);
            let pause = Span(host.below(self.pause.0 + 1));
            host.set_timer(pause, 0);
        }
    }
}
