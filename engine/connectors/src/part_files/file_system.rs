//! The file system of a file sink, with the operations that Flink's `RecoverableWriter` needs.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{CheckpointId, Generation, TaskId};
use stormglass_cluster::cluster::deployments::Deployments;
use stormglass_cluster::connector::durable::{ExternalSystem, SystemContext};
use stormglass_cluster::connector::output::SinkRecord;
use stormglass_cluster::connector::sink::{SinkBatch, SinkProgress};
use stormglass_cluster::message::service::MessageBody;

use super::bugs;

/// Name of a part file: its writer, and its number among that writer's files.
pub(super) type PartName = (TaskId, Generation, u32);

/// A part file with its length in records.
#[derive(Clone, Copy, Debug, Encode, Decode)]
pub(super) struct Part {
    pub(super) name: PartName,
    pub(super) records: u32,
    /// Whether the writer may still append to it.
    pub(super) is_open: bool,
}

#[derive(Clone, Debug, Encode, Decode)]
pub(super) enum FileOperation {
    /// Appends to a file, and creates it if necessary.
    Append { name: PartName, batch: SinkBatch },
    /// Asks for a reply when the earlier appends to these files are durable.
    Sync { names: Vec<PartName>, checkpoint: CheckpointId },
    /// Gives files their visible names. Skips files that are already renamed.
    Rename { parts: Vec<Part>, checkpoint: CheckpointId },
    /// Truncates and renames `parts`, and deletes the other hidden files of the task's older
    /// generations.
    Recover { parts: Vec<Part>, task: TaskId, generation: Generation },
}

impl MessageBody for FileOperation {
    fn size(&self) -> u64 {
        24 + if let FileOperation::Append { batch, .. } = self { batch.size() } else { 0 }
    }
}

#[derive(Clone, Debug, Default)]
struct HiddenFile {
    records: Vec<SinkRecord>,
    /// Number of records up to the last sync.
    synced: usize,
}

#[derive(Clone, Debug)]
pub(super) struct FileSystem {
    deployments: Deployments,
    hidden: BTreeMap<PartName, HiddenFile>,
    visible: BTreeMap<PartName, Vec<SinkRecord>>,
}

impl FileSystem {
    pub(super) fn new(deployments: Deployments) -> Self {
        FileSystem { deployments, hidden: BTreeMap::new(), visible: BTreeMap::new() }
    }

    /// Truncates a hidden file to the length of `part`, and renames it.
    fn rename(&mut self, part: Part, cx: &mut SystemContext) {
        let Some(HiddenFile { mut records, .. }) = self.hidden.remove(&part.name) else { return };
        let length = part.records as usize;
        if records.len() > length && !cx.bug(bugs::PART_NOT_TRUNCATED) {
            cx.abort(&records.split_off(length));
        }
        cx.publish(&records);
        assert!(self.visible.insert(part.name, records).is_none(), "a name is used once");
    }
}

impl ExternalSystem for FileSystem {
    type Request = FileOperation;
    type Reply = SinkProgress;

    fn apply(&mut self, request: FileOperation, cx: &mut SystemContext) -> Option<SinkProgress> {
        Some(match request {
            FileOperation::Append { name, batch } => {
                let records: Vec<SinkRecord> = batch.records().collect();
                if !batch.delivery.is_transactional() {
                    cx.publish(&records);
                    self.visible.entry(name).or_default().extend(records);
                } else if self.visible.contains_key(&name) {
                    // The writer is a zombie: a restore has taken over its file, like lease
                    // recovery in HDFS.
                    return None;
                } else {
                    self.hidden.entry(name).or_default().records.extend(records);
                }
                SinkProgress::Accepted(batch.len() as u32)
            }
            FileOperation::Sync { names, checkpoint } => {
                for name in names {
                    let Some(file) = self.hidden.get_mut(&name) else { continue };
                    cx.stage(&file.records[file.synced..]);
                    file.synced = file.records.len();
                }
                SinkProgress::Flushed(checkpoint)
            }
            FileOperation::Rename { parts, checkpoint } => {
                parts.into_iter().for_each(|part| self.rename(part, cx));
                SinkProgress::Committed(checkpoint)
            }
            FileOperation::Recover { parts, task, generation } => {
                parts.into_iter().for_each(|part| self.rename(part, cx));
                self.hidden.retain(|&(writer, written_in, _), file| {
                    let is_abandoned =
                        self.deployments.succeeds((task, generation), (writer, written_in));
                    if is_abandoned {
                        cx.abort(&file.records[..file.synced]);
                    }
                    !is_abandoned
                });
                SinkProgress::Opened
            }
        })
    }

    fn rows(&self) -> Option<Vec<SinkRecord>> {
        Some(self.visible.values().flatten().cloned().collect())
    }
}
