//! The session of Flink's JobManager: the lease on the leadership that ZooKeeper or Kubernetes
//! gives to one process.
//!
//! Raft elects a new leader within a second, but that leader is only a *standby* until the session
//! of its predecessor has expired. A JobManager that was merely paused or cut off keeps its
//! session. It passes the session on to the new leader, which then continues in its place.

use stormglass_cluster::cluster::control::ControlPlane;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::Message;
use stormglass_cluster::raft::Term;
use stormglass_sim::time::{Instant, Span};

use crate::coordinator::env::MetadataLog;

/// The session as one coordinator holds it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Session {
    /// Time at which the session expires, by this coordinator's clock. In the past if it has none.
    pub(crate) expires_at: Instant,
    /// Term of the leader to which the session is being passed on.
    passed_in: Option<Term>,
}

/// A leader's wait for the end of its predecessor's session.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Standby {
    /// End of a session that was renewed until this leader was elected.
    latest_end: Instant,
    /// End of the session by the last answer that any worker has had.
    reported_end: Option<Instant>,
}

fn timeout(log: &MetadataLog) -> Option<Span> {
    match log.cluster.control.plane {
        ControlPlane::Flink { session_timeout, .. } => Some(session_timeout),
        ControlPlane::Own | ControlPlane::Storm => None,
    }
}

impl Session {
    /// Returns a session that lasts until `expires_at`.
    pub(crate) const fn until(expires_at: Instant) -> Session {
        Session { expires_at, passed_in: None }
    }

    /// Returns the session of a coordinator that acts as the JobManager now.
    pub(crate) fn renewed(log: &MetadataLog, now: Instant) -> Session {
        Session::until(now + timeout(log).unwrap_or_default())
    }

    /// Whether a JobManager with high availability was paused for longer than its session.
    pub(crate) fn is_lost(self, log: &MetadataLog, now: Instant) -> bool {
        let control = &log.cluster.control;
        matches!(control.plane, ControlPlane::Flink { has_standby: true, .. })
            && now > self.expires_at + control.monitor_interval
    }

    /// Returns the wait of a newly elected coordinator, unless it has the session.
    pub(crate) fn standby(self, log: &MetadataLog, now: Instant) -> Option<Standby> {
        let has_job = log.metadata.assignment().is_some() && !log.metadata.is_stopped();
        let has_session = now < self.expires_at && self.passed_in.is_none();
        let timeout = timeout(log).filter(|_| has_job && !has_session)?;
        Some(Standby { latest_end: now + timeout, reported_end: None })
    }

    /// Offers a session that has not expired to the first other leader that this coordinator hears
    /// of. Datagrams can be lost, so each call repeats the offer.
    pub(crate) fn pass_on(&mut self, log: &MetadataLog, cx: &mut Cx) {
        let term = log.replica.term();
        if cx.now() < self.expires_at
            && let Some(leader) = log.replica.leader().filter(|leader| *leader != cx.me())
            && *self.passed_in.get_or_insert(term) == term
        {
            cx.send(leader, Message::SessionAlive { remaining: self.expires_at.since(cx.now()) });
        }
    }
}

impl Standby {
    /// Notes that a worker has had no answer for `silence`. The predecessor has failed between that
    /// answer and the next heartbeat.
    pub(crate) fn on_leader_silent(&mut self, silence: Span, log: &MetadataLog, now: Instant) {
        let timeout =
            timeout(log).unwrap_or_default() + log.cluster.control.heartbeat_interval.scale(1, 2);
        self.reported_end = self.reported_end.max(Some(now + (timeout - silence.min(timeout))));
    }

    pub(crate) fn is_over(self, now: Instant) -> bool {
        now >= self.latest_end || self.reported_end.is_some_and(|end| now >= end)
    }
}
