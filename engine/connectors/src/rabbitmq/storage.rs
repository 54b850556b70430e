//! Durable state of the broker: the input records that are done, and the messages of sinks.
//!
//! A message is confirmed when it is durable. It may be published again, because a confirmation can
//! be lost with its connection. A deduplicating queue identifies each message by its tuple, as
//! ActiveMQ Artemis does by `_AMQ_DUPL_ID`.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{Child, ComponentId, Generation, Root, TaskId};
use stormglass_cluster::cluster::deployments::Deployments;
use stormglass_cluster::connector::durable::{ExternalSystem, SystemContext};
use stormglass_cluster::connector::output::OutputId;
use stormglass_cluster::connector::sink::{SinkBatch, SinkProgress};
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::service::MessageBody;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::queue::QueueBrokerEvent;

use super::bugs;

pub(super) mod done_records;

use done_records::DoneRecords;

#[derive(Clone, Debug, Encode, Decode)]
pub(super) enum StorageRequest {
    /// Adds the messages of a sink.
    Publish(SinkBatch),
    /// Removes acknowledged records and dead letters from the input of a spout.
    Remove(ComponentId, Vec<Root>),
}

impl MessageBody for StorageRequest {}

#[derive(Clone, Debug)]
pub(super) struct QueueStorage {
    deployments: Deployments,
    pub(super) done: DoneRecords,
    /// Messages of sinks, in order.
    published: Vec<(TaskId, Generation, Root, Child)>,
    /// Ids of all messages, if duplicates are removed.
    ids: Option<BTreeSet<(ComponentId, Root, Child)>>,
}

impl QueueStorage {
    pub(super) fn new(deployments: Deployments, removes_duplicates: bool) -> Self {
        QueueStorage {
            deployments,
            done: DoneRecords::default(),
            published: Vec::new(),
            ids: removes_duplicates.then(BTreeSet::new),
        }
    }

    fn publish(&mut self, batch: &SinkBatch, cx: &mut SystemContext) {
        for record in batch.records() {
            let OutputId { task, generation, sequence, root, child, fingerprint, .. } = record.id;
            let sink = self.deployments.component_of(task, generation);
            let id = (self.deployments.stable_id(sink), root, child);
            if self.ids.as_mut().is_none_or(|ids| ids.insert(id)) {
                self.published.push((task, generation, root, child));
                cx.publish(&[record]);
            }
            let print = fingerprint;
            let confirmed =
                QueueBrokerEvent::Confirmed { task, generation, sequence, root, child, print };
            cx.observe(Observation::Queue(confirmed));
        }
    }

    /// Reports the whole state after a restart, because the crash may have cut off reports.
    pub(super) fn report_recovered(&self, cx: &mut Cx) {
        self.done.report_new(&DoneRecords::default(), |observation| cx.observe(observation));
        for &(task, generation, root, child) in &self.published {
            cx.observe(Observation::Queue(QueueBrokerEvent::Found {
                task,
                generation,
                root,
                child,
            }));
        }
        let messages = self.published.len() as u64;
        cx.observe(Observation::Queue(QueueBrokerEvent::Recovered { messages }));
    }
}

impl ExternalSystem for QueueStorage {
    type Request = StorageRequest;
    type Reply = SinkProgress;

    fn apply(&mut self, request: StorageRequest, cx: &mut SystemContext) -> Option<SinkProgress> {
        match request {
            StorageRequest::Publish(batch) => {
                self.publish(&batch, cx);
                Some(SinkProgress::Accepted(batch.len() as u32))
            }
            StorageRequest::Remove(component, records) => {
                let before = self.done.clone();
                records.into_iter().for_each(|root| self.done.mark(component, root));
                self.done.report_new(&before, |observation| cx.observe(observation));
                None
            }
        }
    }

    fn on_restart(&mut self, cx: &mut SystemContext) {
        if let Some(ids) = self.ids.as_mut().filter(|ids| !ids.is_empty())
            && cx.bug(bugs::MESSAGE_IDS_FORGOTTEN)
        {
            ids.clear();
        }
    }
}
