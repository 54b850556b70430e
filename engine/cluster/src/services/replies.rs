//! Buffer for a service's replies and the coordinator's commands while their connections are full.
//!
//! A peer waits for each of these messages, so one that does not fit is queued until there is room.
//! The queue is dropped with its connection, because all requests and commands are then repeated.

use alloc::collections::VecDeque;

use stormglass_sim::node::{ConnId, Event, WriteError};
use stormglass_sim::sorted::SortedMap;

use crate::context::Cx;
use crate::message::Message;
use crate::services::bugs;

/// The unsent messages of each connection whose buffer is full.
#[derive(Clone, Debug, Default)]
pub struct Replies(SortedMap<ConnId, VecDeque<Message>>);

impl Replies {
    /// Writes a message, or queues it until the connection has room.
    pub fn write(&mut self, conn: ConnId, message: Message, cx: &mut Cx) {
        if let Some(waiting) = self.0.get_mut(&conn) {
            assert!(!waiting.is_empty(), "a message waits only behind others");
            return waiting.push_back(message);
        }
        if let Err(WriteError::Full(message)) = cx.write(conn, message)
            && !cx.bug(bugs::ANSWER_DROPPED)
        {
            self.0.entry(conn).or_default().push_back(message);
        }
    }

    /// Drops the messages queued for a closed connection.
    pub fn forget(&mut self, conn: ConnId) {
        self.0.remove(&conn);
    }

    /// Handles the events that report a connection as writable or closed.
    #[inline]
    pub fn on_event(&mut self, event: &Event<Message>, cx: &mut Cx) {
        match event {
            Event::Writable { conn } => self.drain(*conn, cx),
            Event::Closed { conn, .. } => self.forget(*conn),
            _ => {}
        }
    }

    fn drain(&mut self, conn: ConnId, cx: &mut Cx) {
        let Some(mut waiting) = self.0.remove(&conn) else { return };
        while let Some(message) = waiting.pop_front() {
            if let Err(WriteError::Full(message)) = cx.write(conn, message) {
                waiting.push_front(message);
                self.0.insert(conn, waiting);
                return;
            }
        }
    }
}
