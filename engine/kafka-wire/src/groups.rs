//! Requests of consumer groups with the classic protocol.
//!
//! Each handler is a method of `Call`, the context of one request, and translates between the wire
//! messages and the broker model.

use std::sync::Arc;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;
use kafka_protocol::messages::leave_group_response::MemberResponse;
use kafka_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponsePartition, OffsetFetchResponseTopic,
};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::StrBytes;
use stormglass_connectors::kafka::model::groups::OffsetAndMetadata;
use stormglass_connectors::kafka::model::membership::{GroupMember, MemberSettings};
use stormglass_connectors::kafka::model::record::TopicPartition;

use crate::events::BrokerEvent;
use crate::fields::{Call, member, name, partition, position, text, topic_name};

/// The first version of `JoinGroup` in which a new member asks for its id first (KIP-394).
const ASKS_FOR_ID: i16 = 4;
/// The first version of `LeaveGroup` with a list of members.
const LISTS_MEMBERS: i16 = 3;
/// `offset.metadata.max.bytes`.
const MAX_METADATA_BYTES: usize = 4096;
/// `group.min.session.timeout.ms` to `group.max.session.timeout.ms`.
const SESSION_TIMEOUTS: std::ops::RangeInclusive<i32> = 6_000..=1_800_000;

fn reason(text: Option<&StrBytes>) -> String {
    text.map(ToString::to_string).unwrap_or_default()
}

impl Call<'_> {
    /// Returns the offset to commit, or the error code to answer with. A negative offset means no
    /// offset.
    pub(crate) fn offset_to_commit(
        &mut self,
        offset: i64,
        metadata: Option<&StrBytes>,
    ) -> Result<OffsetAndMetadata, i16> {
        let metadata = metadata.map(|text| name(text)).unwrap_or_default();
        if metadata.len() > MAX_METADATA_BYTES {
            return Err(self.refuse(ResponseError::OffsetMetadataTooLarge));
        }
        // Code 0 is success: a negative offset is accepted, but not stored.
        Ok(OffsetAndMetadata { offset: offset.try_into().or(Err(0_i16))?, metadata })
    }

    /// Returns the member that must wait for its generation, or the answer that refuses it.
    pub(crate) fn join(
        &mut self,
        request: &JoinGroupRequest,
    ) -> Result<GroupMember, Box<JoinGroupResponse>> {
        let instance = request.group_instance_id.as_ref();
        let mut sender = member(&request.group_id, &request.member_id, instance, -1);
        let refusal = |code, id: &str| {
            Box::new(JoinGroupResponse::default().with_error_code(code).with_member_id(text(id)))
        };
        if !SESSION_TIMEOUTS.contains(&request.session_timeout_ms) {
            return Err(refusal(self.refuse(ResponseError::InvalidSessionTimeout), ""));
        }
        let members = self.state.topics.members(&sender.group);
        let reserved = &mut self.state.reserved_ids;
        // A member is new if it has no id yet, or returns with the id that was reserved for it.
        let is_new =
            sender.id.is_empty() || reserved.remove(&(sender.group.clone(), sender.id.clone()));
        if sender.id.is_empty() {
            sender.id = members.new_member_id(sender.instance.as_deref().unwrap_or(self.client_id));
            if self.version >= ASKS_FOR_ID && instance.is_none() {
                reserved.insert((sender.group.clone(), sender.id.clone()));
                return Err(refusal(ResponseError::MemberIdRequired.code(), &sender.id));
            }
        }
        let session_timeout = request.session_timeout_ms.into();
        let settings = MemberSettings {
            instance: sender.instance.clone(),
            session_timeout,
            max_poll_interval: match request.rebalance_timeout_ms {
                ..0 => session_timeout,
                timeout => timeout.into(),
            },
            ..MemberSettings::default()
        };
        let protocols = request
            .protocols
            .iter()
            .map(|protocol| (name(&protocol.name), Arc::from(&*protocol.metadata)));
        let result =
            members.join_with_protocols(&sender, is_new, settings, protocols.collect(), self.now);
        if result.is_err() {
            return Err(refusal(self.code(&result), &sender.id));
        }
        self.events.push(BrokerEvent::Joining {
            group: sender.group.to_string(),
            member: sender.id.to_string(),
            reason: reason(request.reason.as_ref()),
        });
        Ok(sender)
    }

    /// Returns `None` while other members have not joined.
    pub(crate) fn joined(&mut self, sender: &GroupMember) -> Option<JoinGroupResponse> {
        let result = self.state.topics.members(&sender.group).joined(sender).transpose()?;
        let response = JoinGroupResponse::default()
            .with_error_code(self.code(&result))
            .with_member_id(text(&sender.id));
        let Ok(generation) = result else { return Some(response) };
        self.events.push(BrokerEvent::Joined {
            group: sender.group.to_string(),
            member: sender.id.to_string(),
            generation: generation.number,
            protocol: generation.protocol.to_string(),
        });
        let members = generation.members.iter().map(|(id, instance, subscription)| {
            JoinGroupResponseMember::default()
                .with_member_id(text(id))
                .with_group_instance_id(instance.as_deref().map(text))
                .with_metadata(Bytes::copy_from_slice(subscription))
        });
        Some(
            response
                .with_generation_id(generation.number.cast_signed())
                .with_protocol_name(Some(text(&generation.protocol)))
                .with_leader(text(&generation.leader))
                .with_members(members.collect()),
        )
    }

    /// Returns `None` while the leader has not sent the assignment.
    pub(crate) fn sync(&mut self, request: &SyncGroupRequest) -> Option<SyncGroupResponse> {
        let instance = request.group_instance_id.as_ref();
        let sender = member(&request.group_id, &request.member_id, instance, request.generation_id);
        let assignments = request
            .assignments
            .iter()
            .map(|assignment| (name(&assignment.member_id), Arc::from(&*assignment.assignment)));
        let members = self.state.topics.members(&sender.group);
        let assignment_result = members
            .sync_assignments(&sender, &Vec::from_iter(assignments), self.now)
            .transpose()?;
        if assignment_result.is_ok() {
            self.events.push(BrokerEvent::Synced { group: sender.group.to_string() });
        }
        Some(
            SyncGroupResponse::default()
                .with_error_code(self.code(&assignment_result))
                .with_protocol_type(request.protocol_type.clone())
                .with_protocol_name(request.protocol_name.clone())
                .with_assignment(Bytes::copy_from_slice(&assignment_result.unwrap_or_default())),
        )
    }

    pub(crate) fn heartbeat(&mut self, request: HeartbeatRequest) -> HeartbeatResponse {
        let instance = request.group_instance_id.as_ref();
        let sender = member(&request.group_id, &request.member_id, instance, request.generation_id);
        let members = self.state.topics.members(&sender.group);
        let result = members.heartbeat_in_generation(&sender, self.now);
        HeartbeatResponse::default().with_error_code(self.code(&result))
    }

    pub(crate) fn leave(&mut self, request: LeaveGroupRequest) -> LeaveGroupResponse {
        if self.version < LISTS_MEMBERS {
            let sender = member(&request.group_id, &request.member_id, None, -1);
            return LeaveGroupResponse::default().with_error_code(self.remove(&sender, None));
        }
        let members = request.members.into_iter().map(|leaver| {
            let instance = leaver.group_instance_id.as_ref();
            let sender = member(&request.group_id, &leaver.member_id, instance, -1);
            MemberResponse::default()
                .with_error_code(self.remove(&sender, leaver.reason.as_ref()))
                .with_member_id(leaver.member_id)
                .with_group_instance_id(leaver.group_instance_id)
        });
        LeaveGroupResponse::default().with_members(members.collect())
    }

    fn remove(&mut self, sender: &GroupMember, why: Option<&StrBytes>) -> i16 {
        let result = self.state.topics.members(&sender.group).remove_member(sender, self.now);
        if result.is_ok() {
            let (group, member) = (sender.group.to_string(), sender.id.to_string());
            self.events.push(BrokerEvent::Left { group, member, reason: reason(why) });
        }
        self.code(&result)
    }

    pub(crate) fn commit_offsets(&mut self, request: OffsetCommitRequest) -> OffsetCommitResponse {
        let (instance, generation) =
            (request.group_instance_id.as_ref(), request.generation_id_or_member_epoch);
        let sender = member(&request.group_id, &request.member_id, instance, generation);
        let topics = request.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|given| {
                let entry = OffsetCommitResponsePartition::default()
                    .with_partition_index(given.partition_index);
                let metadata = given.committed_metadata.as_ref();
                let offset = match self.offset_to_commit(given.committed_offset, metadata) {
                    Ok(offset) => offset,
                    Err(code) => return entry.with_error_code(code),
                };
                let place = partition(&topic.name, given.partition_index);
                let (topics, next) = (&mut self.state.topics, position(&place, offset.offset));
                let known = topics.log(&place).map(drop);
                let result =
                    known.and_then(|()| topics.commit_offset(&sender, &place, offset, self.now));
                if result.is_ok() {
                    let group = sender.group.to_string();
                    self.events.push(BrokerEvent::Committed { group, next, in_transaction: false });
                }
                entry.with_error_code(self.code(&result))
            });
            let partitions = partitions.collect();
            OffsetCommitResponseTopic::default()
                .with_name(topic.name.clone())
                .with_partitions(partitions)
        });
        OffsetCommitResponse::default().with_topics(topics.collect())
    }

    pub(crate) fn fetch_offsets(&mut self, request: OffsetFetchRequest) -> OffsetFetchResponse {
        let group = self.state.topics.group(&name(&request.group_id)).cloned().unwrap_or_default();
        let wanted: Vec<TopicPartition> = match &request.topics {
            Some(topics) => Vec::from_iter(topics.iter().flat_map(|topic| {
                topic.partition_indexes.iter().map(|number| partition(&topic.name, *number))
            })),
            None => group.offsets().map(|(place, _)| place.clone()).collect(),
        };
        let topics = wanted.chunk_by(|previous, next| previous.topic == next.topic).map(|places| {
            let partitions = places.iter().map(|place| {
                let stable =
                    if request.require_stable { group.committed_offset(place) } else { Ok(None) };
                let last = group.last_committed(place).filter(|_| stable.is_ok());
                // Without a committed offset the consumer will reset its position. Remember that,
                // to detect whether it then skips to the end.
                if last.is_none() && stable.is_ok() && self.state.topics.log(place).is_ok() {
                    self.state.group_topics.insert(place.topic.clone());
                    self.state.resets.insert(self.with_client(place), None);
                }
                OffsetFetchResponsePartition::default()
                    .with_partition_index(place.partition.cast_signed())
                    .with_committed_offset(last.as_ref().map_or(-1, |last| last.offset as i64))
                    .with_metadata(Some(text(&last.unwrap_or_default().metadata)))
                    .with_error_code(self.code(&stable))
            });
            let entry = OffsetFetchResponseTopic::default().with_name(topic_name(&places[0].topic));
            entry.with_partitions(partitions.collect())
        });
        OffsetFetchResponse::default().with_topics(topics.collect())
    }
}
