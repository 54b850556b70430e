//! Row locks and shared rows, for a service that several jobs use.
//!
//! A request waits while another job holds one of its locks, and so do the later requests of its
//! connection. Nothing detects a deadlock: it ends when a job restarts.
//!
//! Each job has its own process of the service, which is identified by its port. These processes
//! share the locks and rows through `Cx::shared_server`.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::codec::Decode;
use stormglass_sim::hash::fingerprint;
use stormglass_sim::node::{ConnId, Event, Lane, TimerId};
use stormglass_sim::time::{Instant, Span};

use crate::connector::output::SinkRecord;
use crate::context::Cx;
use crate::message::Message;
use crate::message::service::Envelope;
use crate::services::bugs;

const RETRY_INTERVAL: Span = Span::millis(10);

/// Returns the lock of a row, by the fingerprint of its key.
pub fn row_lock(table: &str, key: u64) -> u64 {
    fingerprint(table.as_bytes()) ^ key
}

/// Returns the last write of a key if another job made it. The inner `None` is a deletion.
pub fn foreign_row(table: &str, key: u64, cx: &mut Cx) -> Option<Option<SinkRecord>> {
    let port = cx.me().port;
    let (writer, row) = cx.shared_server()?.rows.get(&row_lock(table, key))?;
    (*writer != port).then(|| Decode::decode(row).expect("`share_rows` has encoded it"))
}

/// Report of the time for which a request has waited for another job so far.
#[derive(Clone, Copy, Debug)]
pub struct LockWait(pub Span);

/// Report of the age of another job's open transaction, which hides committed records.
#[derive(Clone, Copy, Debug)]
pub struct HeldBack(pub Span);

#[derive(Clone, Debug)]
struct WaitingRequest {
    conn: ConnId,
    request: Arc<Envelope>,
    locks: Vec<u64>,
    since: Instant,
}

/// The requests of one job that wait for locks, oldest first.
#[derive(Clone, Debug, Default)]
pub struct LockQueue {
    waiting: Vec<WaitingRequest>,
    timer: Option<TimerId>,
}

impl LockQueue {
    /// Queues a request until no other job holds any of its `locks`.
    pub fn push(&mut self, conn: ConnId, request: Arc<Envelope>, mut locks: Vec<u64>, cx: &mut Cx) {
        if !locks.is_empty() && cx.bug(bugs::LOCKS_IGNORED) {
            locks.clear();
        }
        self.waiting.push(WaitingRequest { conn, request, locks, since: cx.now() });
    }

    /// Drops the requests of a closed connection, and notes when the retry timer has fired. Call it
    /// for each event.
    pub fn on_event(&mut self, event: &Event<Message>) {
        match event {
            Event::Closed { conn, .. } => self.waiting.retain(|waiting| waiting.conn != *conn),
            Event::Timer { timer, .. } if self.timer == Some(*timer) => self.timer = None,
            _ => {}
        }
    }

    /// Removes the requests that may proceed. Call it after each event.
    pub fn take_ready(&mut self, cx: &mut Cx) -> Vec<(ConnId, Arc<Envelope>)> {
        let (port, mut blocked) = (cx.me().port, Vec::new());
        let Some(server) = cx.shared_server() else { return Vec::new() };
        // `blocked` collects the connections with a waiting request, so that their later requests
        // wait too.
        let ready = self.waiting.extract_if(.., |WaitingRequest { conn, locks, .. }| {
            if !blocked.contains(conn) && locks.iter().any(|lock| server.is_locked_for(port, *lock))
            {
                blocked.push(*conn);
            }
            !blocked.contains(conn)
        });
        let ready = ready.map(|ready| (ready.conn, ready.request)).collect();
        if let Some(oldest) = self.waiting.first()
            && self.timer.is_none()
        {
            let waited = cx.now().since(oldest.since);
            cx.detail(&LockWait(waited));
            self.timer = Some(cx.set_timer(Lane(0), RETRY_INTERVAL, 0));
        }
        ready
    }
}

/// Replaces the locks that the job of this process holds.
pub fn hold(locks: Vec<u64>, cx: &mut Cx) {
    let port = cx.me().port;
    let had_locks = cx.shared_server().is_some_and(|server| server.has_locks(port));
    if had_locks && locks.is_empty() && cx.bug(bugs::LAST_LOCKS_KEPT) {
        return;
    }
    if let Some(server) = cx.shared_server() {
        server.set_locks(port, locks);
    }
}
