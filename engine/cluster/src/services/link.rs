//! An outgoing connection that keeps the order of its messages.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use stormglass_sim::node::{ConnId, NodeId, WriteError};

use super::bugs;
use crate::context::Cx;
use crate::message::{Credit, Message};

/// An outgoing connection, with a backlog of messages that did not fit into its buffer.
#[derive(Clone, Debug)]
pub struct Link {
    /// The process at the other end.
    pub node: NodeId,
    /// The current connection; `None` after it was closed or lost.
    pub conn: Option<ConnId>,
    /// Whether the connection is established. The owner of the link sets this.
    pub is_open: bool,
    backlog: VecDeque<Message>,
    /// Credits to piggyback on the next data message.
    pub pending_credits: Vec<Credit>,
}

impl Link {
    /// Starts connecting to `node`. Messages can be sent immediately.
    pub fn connect(node: NodeId, cx: &mut Cx) -> Self {
        let conn = Some(cx.connect(node));
        let (backlog, pending_credits) = (VecDeque::new(), Vec::new());
        Link { node, conn, is_open: false, backlog, pending_credits }
    }

    /// Reconnects after a lost connection, and drops the backlog.
    pub fn reconnect(&mut self, cx: &mut Cx) {
        self.backlog.clear();
        self.is_open = false;
        self.conn = Some(cx.connect(self.node));
    }

    /// Closes the connection. Later messages are dropped until [`Link::reconnect`] is called.
    pub fn close(&mut self, cx: &mut Cx) {
        self.is_open = false;
        if let Some(conn) = self.conn.take() {
            cx.close(conn);
        }
    }

    /// Writes a message, or queues it until the buffer has room. Without a connection the message
    /// is dropped; the sender learns of that from the connection's close event.
    pub fn send(&mut self, message: Message, cx: &mut Cx) {
        let Some(conn) = self.conn else { return };
        if !self.backlog.is_empty() && !cx.bug(bugs::BACKLOG_OVERTAKEN) {
            return self.backlog.push_back(message);
        }
        if let Err(WriteError::Full(message)) = cx.write(conn, message) {
            self.backlog.push_back(message);
        }
    }

    /// Writes the backlog until the buffer is full.
    pub fn drain(&mut self, cx: &mut Cx) {
        let Some(conn) = self.conn else { return };
        while let Some(message) = self.backlog.pop_front() {
            if let Err(WriteError::Full(message)) = cx.write(conn, message) {
                return self.backlog.push_front(message);
            }
        }
    }
}
