//! A two-phase sink to a key-value store, with a simulation of that store.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass::connector::*;
use stormglass::prelude::*;

/// Name of a transaction. The generation separates the restarts of the job.
type Name = (TaskId, Generation, CheckpointId);

#[derive(Clone, Debug, Encode, Decode)]
pub enum Request {
    Prepare { name: Name, records: Vec<SinkRecord> },
    Commit { names: Vec<Name>, checkpoint: CheckpointId },
    Recover { names: Vec<Name>, task: TaskId, generation: Generation },
}

impl MessageBody for Request {}

/// The simulated store. It keeps all versions of the count of each word.
#[derive(Clone, Debug, Default)]
pub struct Store {
    pub prepared: BTreeMap<Name, Vec<SinkRecord>>,
    versions: BTreeMap<String, Vec<SinkRecord>>,
}

impl Store {
    fn commit(&mut self, names: &[Name], cx: &mut SystemContext) {
        // A transaction that is gone was committed before.
        for records in names.iter().filter_map(|name| self.prepared.remove(name)) {
            cx.publish(&records);
            for record in records {
                let (word, _): (String, u64) = record.read().expect("the job counts words");
                self.versions.entry(word).or_default().push(record);
            }
        }
    }
}

impl ExternalSystem for Store {
    type Request = Request;
    type Reply = SinkProgress;

    fn apply(&mut self, request: Request, cx: &mut SystemContext) -> Option<SinkProgress> {
        Some(match request {
            Request::Prepare { name, records } => {
                cx.stage(&records);
                self.prepared.insert(name, records);
                SinkProgress::Flushed(name.2)
            }
            Request::Commit { names, checkpoint } => {
                self.commit(&names, cx);
                SinkProgress::Committed(checkpoint)
            }
            Request::Recover { names, task, generation } => {
                self.commit(&names, cx);
                self.prepared.retain(|name, records| {
                    let is_abandoned = name.0 == task && name.1 < generation;
                    if is_abandoned {
                        cx.abort(records);
                    }
                    !is_abandoned
                });
                SinkProgress::Opened
            }
        })
    }

    fn rows(&self) -> Option<Vec<SinkRecord>> {
        Some(self.versions.values().flatten().cloned().collect())
    }
}

/// The sink. Each task has one writer, which a restart replaces.
#[derive(Clone, Debug, Default)]
pub struct Writer {
    records: Vec<SinkRecord>,
}

impl SinkWriter for Writer {
    fn write(&mut self, batch: &SinkBatch, _: &mut SinkContext) {
        self.records.extend(batch.records());
    }

    fn committer(&mut self) -> Option<&mut dyn SinkCommitter> {
        Some(self)
    }
}

impl SinkCommitter for Writer {
    fn prepare_commit(&mut self, id: CheckpointId, cx: &mut SinkContext) -> Vec<Committable> {
        let name = (cx.id().task, cx.id().generation, id);
        cx.send(Request::Prepare { name, records: std::mem::take(&mut self.records) });
        vec![Committable::new(id, &name)]
    }

    fn snapshot(&self, pending: &[Committable]) -> Vec<Committable> {
        pending.to_vec()
    }

    fn commit(&mut self, checkpoint: CheckpointId, due: &[Committable], cx: &mut SinkContext) {
        let names = due.iter().map(Committable::value).collect();
        cx.send(Request::Commit { names, checkpoint });
    }

    fn recover(&mut self, restored: &[Committable], cx: &mut SinkContext) {
        let names = restored.iter().map(Committable::value).collect();
        let (task, generation) = (cx.id().task, cx.id().generation);
        cx.send(Request::Recover { names, task, generation });
    }
}

/// The settings of a service of the kind "key-value". It has none.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct KeyValue {}

impl Connector for KeyValue {
    fn process(&self, setup: &ServiceSetup<'_>) -> Box<dyn ServiceProcess> {
        DurableService::new(setup, Store::default())
    }

    fn sink(&self, setup: &SinkSetup<'_>) -> Result<Box<dyn SinkWriter>, String> {
        setup.writer(&[Delivery::Transactional], Writer::default())
    }
}

pub fn registry() -> Registry {
    Registry::default().with_connector::<KeyValue>("key-value")
}
