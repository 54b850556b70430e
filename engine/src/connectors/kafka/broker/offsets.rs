//! The group coordinator of the job's sources: one consumer group per component.
//!
//! Sources are assigned their partitions, as in Storm and Flink, so they commit as non-members. A
//! commit is a batch in `__consumer_offsets`. Each broker applies the batches below its high
//! watermark to the model's groups, and the leader of that log then replies. Offsets never
//! decrease, because every record below them is finished.
//!
//! A request for the committed offsets is logged, too, with its generation. So a deposed leader
//! cannot answer it, and no later leader accepts a commit of an older generation.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use smol_str::format_smolstr;
use stormglass_sim::node::ConnId;
use stormglass_sim::sorted::SortedMap;

use super::logs::{BrokerLogs, to_millis};
use crate::connectors::kafka::model::log::{ProducedRecords, ProducerBatch};
use crate::connectors::kafka::model::membership::GroupMember;
use crate::connectors::kafka::model::record::TopicRecord;
use crate::message::Message;
use crate::message::acking::{Offsets, OffsetsRequest};
use crate::model::codec::{Decode, Encode};
use crate::model::ids::{ComponentId, Generation, Partition, Root};
use crate::observation::Observation;
use crate::observation::acking::AckingEvent;
use crate::protocol::Cx;
use crate::services::replies::Replies;

/// Key of a record in `__consumer_offsets`. The value is a number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Encode, Decode)]
enum OffsetsKey {
    Generation,
    Offset(ComponentId, Partition),
}

#[derive(Clone, Debug)]
pub(super) struct GroupCoordinator {
    /// Index of `__consumer_offsets` among the broker's logs.
    pub(super) log: usize,
    /// Offset of the first record that is not applied.
    applied: u64,
    /// Newest generation in the applied records.
    generation: u64,
    /// Requests with the offsets of their batches, in order.
    waiting: VecDeque<(u64, ConnId, Arc<Offsets>)>,
}

fn client(component: ComponentId) -> GroupMember {
    GroupMember { group: format_smolstr!("{component}"), ..GroupMember::default() }
}

fn committed(component: ComponentId, partition: Partition, logs: &BrokerLogs) -> Option<u64> {
    let group = logs.topics.group(&client(component).group)?;
    group.committed_offset(logs.name(usize::from(partition.0))).ok()?
}

impl GroupCoordinator {
    pub(super) const fn new(log: usize) -> Self {
        GroupCoordinator { log, applied: 0, generation: 0, waiting: VecDeque::new() }
    }

    /// Returns the last value of each key in the records from `applied` to `end`.
    fn unapplied(&self, end: u64, logs: &BrokerLogs) -> SortedMap<OffsetsKey, u64> {
        let mut values = SortedMap::new();
        let batches = logs.log(self.log).batches_from(self.applied).flatten();
        for batch in batches.take_while(|batch| batch.last_offset < end) {
            for stored in batch.records().iter() {
                let key = stored.record.key.as_deref().and_then(OffsetsKey::decode);
                let value = stored.record.value.as_deref().and_then(u64::decode);
                values.extend([key.zip(value).expect("only the coordinator writes this log")]);
            }
        }
        values
    }

    /// Returns the newest generation in the log.
    pub(super) fn newest_generation(&self, logs: &BrokerLogs) -> Generation {
        let logged = self.unapplied(u64::MAX, logs).get(&OffsetsKey::Generation).copied();
        Generation(logged.unwrap_or(self.generation) as u32)
    }

    /// Logs a source's request to read or commit its offsets, as the leader.
    pub(super) fn on_request(
        &mut self,
        request: Arc<Offsets>,
        conn: ConnId,
        logs: &mut BrokerLogs,
        cx: &mut Cx,
    ) {
        let (logged, component) = (self.unapplied(u64::MAX, logs), request.component);
        let generation = self.newest_generation(logs).max(request.generation);
        let mut values = Vec::from([(OffsetsKey::Generation, u64::from(generation.0))]);
        for &(partition, offset) in &request.positions {
            let key = OffsetsKey::Offset(component, partition);
            let newest = logged.get(&key).copied().or(committed(component, partition, logs));
            values.extend((newest < Some(offset)).then_some((key, offset)));
        }
        let now = cx.elapsed();
        let records = values.into_iter().map(|(key, value)| {
            TopicRecord::new(to_millis(now), Some(&key.encode()), Some(&value.encode()))
        });
        let records = ProducedRecords::Owned(records.collect());
        let batch = ProducerBatch { producer: None, transaction: None, records };
        self.waiting.push_back((logs.append(self.log, &batch, now), conn, request));
    }

    /// Applies the records below the high watermark. The leader reports the new offsets, and
    /// replies to their requests. After a restart these are all offsets, because the previous
    /// incarnation may have crashed before its report.
    pub(super) fn advance(
        &mut self,
        is_leader: bool,
        logs: &mut BrokerLogs,
        replies: &mut Replies,
        cx: &mut Cx,
    ) {
        if !is_leader {
            self.waiting.drain(..).for_each(|(_, conn, _)| cx.close(conn));
        }
        let end = logs.readable(self.log).end;
        if end == self.applied {
            return;
        }
        for (key, value) in self.unapplied(end, logs) {
            let OffsetsKey::Offset(component, partition) = key else {
                self.generation = value;
                continue;
            };
            let (name, now) =
                (logs.name(usize::from(partition.0)).clone(), to_millis(cx.elapsed()));
            let stored = logs.topics.commit_offset(&client(component), (&name, value), now);
            stored.expect("a group without members accepts any commit");
            if is_leader {
                let next = Root::new(partition, value);
                cx.observe(Observation::Acking(AckingEvent::Kept { component, next }));
            }
        }
        self.applied = end;
        while let Some((_, conn, request)) = self.waiting.pop_front_if(|(at, ..)| *at < end) {
            replies.write(conn, Message::Offsets(Arc::new(reply(&request, logs))), cx);
        }
    }
}

/// Returns the reply to a request. That to a commit lists only the partitions of the commit.
fn reply(request: &Offsets, logs: &BrokerLogs) -> Offsets {
    let position = |partition: Partition| {
        let offset = committed(request.component, partition, logs)?;
        let input = &logs.input().partitions[usize::from(partition.0)];
        match request.request {
            OffsetsRequest::Committed => Some((partition, offset)),
            OffsetsRequest::Commit => {
                request.positions.iter().any(|of| of.0 == partition).then_some((partition, offset))
            }
            OffsetsRequest::Before(window) => Some((partition, input.window_start(offset, window))),
        }
    };
    let partitions = (0..logs.input().partitions.len() as u16).map(Partition);
    Offsets { positions: partitions.filter_map(position).collect(), ..*request }
}
