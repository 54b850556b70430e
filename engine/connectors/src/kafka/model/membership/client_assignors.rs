//! The classic group protocol for real Kafka clients, in which the group leader assigns the
//! partitions. The coordinator relays subscriptions and assignments as opaque bytes.

use alloc::sync::Arc;
use alloc::vec::Vec;

use smol_str::{SmolStr, format_smolstr};

use super::{GroupMember, GroupMembers, Member, MemberSettings, Phase};
use crate::kafka::model::error::{TopicError, TopicResult};

/// The name of an assignor, and a member's subscription for it.
pub type MemberProtocol = (SmolStr, Arc<[u8]>);

/// The answer to `JoinGroup`.
#[derive(Clone, Debug)]
pub struct GroupGeneration {
    /// Generation id, which increases with each rebalance.
    pub number: u32,
    /// Name of the assignor that the group has chosen.
    pub protocol: SmolStr,
    /// Member id of the group leader; empty if the assignment is complete, so that no member must
    /// compute one.
    pub leader: SmolStr,
    /// For the leader: the id, the instance id and the subscription of each member.
    pub members: Vec<(SmolStr, Option<SmolStr>, Arc<[u8]>)>,
}

impl Member {
    fn subscription(&self, protocol: &SmolStr) -> Option<&Arc<[u8]>> {
        self.protocols.iter().find(|(name, _)| name == protocol).map(|(_, bytes)| bytes)
    }
}

impl GroupMembers {
    /// Returns the id of each member, and the time after which its session expires.
    pub fn sessions(&self) -> impl Iterator<Item = (&SmolStr, i64)> {
        let end = |member: &Member| member.last_heartbeat_at + member.settings.session_timeout;
        self.members.iter().map(move |(id, member)| (id, end(member)))
    }

    /// Returns a member's `max.poll.interval.ms`.
    pub fn poll_timeout(&self, id: &SmolStr) -> Option<i64> {
        self.members.get(id).map(|member| member.settings.max_poll_interval)
    }

    /// Whether a rebalance waits for this member to join again, or to give up a partition.
    pub fn is_awaited(&self, id: &SmolStr) -> bool {
        self.members.get(id).is_some_and(|member| {
            matches!(self.phase, Phase::Preparing { .. }) && !member.has_joined
                || member.held.keys().any(|partition| !member.target.contains(partition))
        })
    }

    /// Begins all sessions anew, as a coordinator does that has loaded the group.
    pub fn renew_sessions(&mut self, now: i64) {
        self.members.values_mut().for_each(|member| member.last_heartbeat_at = now);
    }

    /// Whether no rebalance is in progress.
    pub fn is_stable(&self) -> bool {
        self.phase == Phase::Stable && (!self.has_consumer_protocol() || self.is_reconciled())
    }

    /// Whether the member exists and has a `group.instance.id`.
    pub fn is_static(&self, id: &SmolStr) -> bool {
        self.members.get(id).is_some_and(|member| member.settings.instance.is_some())
    }

    /// Returns an id that no member has had.
    pub fn new_member_id(&mut self, prefix: &str) -> SmolStr {
        self.ids_assigned += 1;
        format_smolstr!("{prefix}-{}", self.ids_assigned)
    }

    /// Handles `JoinGroup`. `is_new` says that the id has not been used. A new static member
    /// replaces the one with its instance id, in a stable group without a rebalance.
    ///
    /// # Errors
    /// If the member is unknown or fenced, or has no protocol in common with the others.
    pub fn join_with_protocols(
        &mut self,
        sender: &GroupMember,
        is_new: bool,
        settings: MemberSettings,
        protocols: Vec<MemberProtocol>,
        now: i64,
    ) -> TopicResult {
        let replaced = self.holder_of(&sender.instance).filter(|_| is_new);
        // As in Kafka, the sender's own earlier protocols count, too.
        let is_common =
            |name| self.members.values().all(|other| other.subscription(name).is_some());
        if !protocols.iter().any(|(name, _)| is_common(name)) {
            return Err(TopicError::InconsistentGroupProtocol);
        }
        let is_same = !is_new && self.member(sender)?.protocols == protocols;
        let previous = replaced.as_ref().unwrap_or(&sender.id);
        let elected = self.elect_protocol();
        let former = self.members.remove(previous).unwrap_or_default();
        if self.members.is_empty() || self.leader == *previous {
            self.leader = sender.id.clone();
        }
        let member = Member { settings, protocols, last_heartbeat_at: now, ..former };
        self.members.insert(sender.id.clone(), member);
        // No rebalance is needed if a static member returns and the protocol stays, or if a member
        // repeats its join. In a stable group, a join by the leader always causes one.
        let keeps_generation = match self.phase {
            Phase::Stable if replaced.is_some() => elected == self.elect_protocol(),
            Phase::Stable => is_same && self.leader != sender.id,
            Phase::Completing => is_same,
            Phase::Preparing { .. } => false,
        };
        if !keeps_generation {
            self.member_mut(sender)?.has_joined = true;
            self.rebalance(now);
        }
        Ok(())
    }

    /// Returns the protocol that most members prefer among those that all of them have.
    fn elect_protocol(&self) -> Option<SmolStr> {
        let is_common =
            |name: &&SmolStr| self.members.values().all(|other| other.subscription(name).is_some());
        let votes =
            Vec::from_iter(self.members.values().filter_map(|member| {
                member.protocols.iter().map(|(name, _)| name).find(is_common)
            }));
        let count = |name: &&SmolStr| votes.iter().filter(|vote| *vote == name).count();
        votes.iter().copied().max_by_key(count).cloned()
    }

    /// Returns the generation that a member has joined, or `None` while it waits for the others.
    ///
    /// # Errors
    /// If the member is unknown or fenced.
    pub fn joined(&self, sender: &GroupMember) -> TopicResult<Option<GroupGeneration>> {
        if self.member(sender)?.has_joined {
            return Ok(None);
        }
        let protocol = self.elect_protocol().unwrap_or_default();
        let leader = if self.is_stable() { SmolStr::default() } else { self.leader.clone() };
        let members = self.members.iter().filter(|_| leader == sender.id);
        let members = members.filter_map(|(id, member)| {
            let subscription = member.subscription(&protocol)?.clone();
            Some((id.clone(), member.settings.instance.clone(), subscription))
        });
        let members = members.collect();
        Ok(Some(GroupGeneration { number: self.generation, protocol, leader, members }))
    }

    /// Handles `SyncGroup`, in which the leader sends the `assignments` of all members. Returns the
    /// sender's assignment, or `None` while it waits for the leader.
    ///
    /// # Errors
    /// As [`Self::heartbeat_in_generation`].
    pub fn sync_assignments(
        &mut self,
        sender: &GroupMember,
        assignments: &[(SmolStr, Arc<[u8]>)],
        now: i64,
    ) -> TopicResult<Option<Arc<[u8]>>> {
        self.heartbeat_in_generation(sender, now)?;
        if self.phase == Phase::Completing && sender.id == self.leader {
            for (id, member) in self.members.iter_mut() {
                let assigned = assignments.iter().find(|(receiver, _)| receiver == id);
                member.assignment = assigned.map(|(_, bytes)| bytes.clone()).unwrap_or_default();
            }
            self.phase = Phase::Stable;
        }
        let member = self.member(sender)?;
        Ok(self.is_stable().then(|| member.assignment.clone()))
    }

    /// Handles `Heartbeat`.
    ///
    /// # Errors
    /// If the member is unknown or fenced, or its generation is outdated. `RebalanceInProgress` if
    /// it must rejoin.
    pub fn heartbeat_in_generation(&mut self, sender: &GroupMember, now: i64) -> TopicResult {
        self.member(sender)?;
        if sender.generation != self.generation {
            return Err(TopicError::IllegalGeneration);
        }
        self.member_mut(sender)?.last_heartbeat_at = now;
        match self.phase {
            Phase::Preparing { .. } => Err(TopicError::RebalanceInProgress),
            Phase::Stable | Phase::Completing => Ok(()),
        }
    }

    /// Handles `LeaveGroup`, which also removes a static member. Without a member id, the instance
    /// id identifies the member.
    ///
    /// # Errors
    /// If the member is unknown or fenced.
    pub fn remove_member(&mut self, sender: &GroupMember, now: i64) -> TopicResult {
        let holder = self.holder_of(&sender.instance).filter(|_| sender.id.is_empty());
        let id = holder.unwrap_or(sender.id.clone());
        self.member(&GroupMember { id: id.clone(), ..sender.clone() })?;
        self.members.remove(&id);
        self.last_left_at = now;
        self.rebalance(now);
        Ok(())
    }
}
