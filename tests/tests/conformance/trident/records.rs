//! An ordinary spout, which receives acks and fails for individual records.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value as Json, json};
use stormglass_engine::acker::pending::PendingRecords;
use stormglass_engine::micro_batches::batch_table::BatchTable;
use stormglass_engine::micro_batches::batches::{BatchCoordinator, BatchStep};
use stormglass_engine::micro_batches::spouts::RecordBatches;
use stormglass_engine::model::ids::{Partition, Root};

use super::columns::{self, Row};
use super::{kind, stored};

/// Number of records that the spout emits for a batch.
const BATCH_SIZE: usize = 2;

/// Runs batches until the last record is acked.
pub(crate) fn replay(case: &Json) -> Result<Vec<Json>, String> {
    let (mut log, kind): (Vec<(Row, usize)>, _) = (Vec::new(), kind(case));
    for (step, input) in case["input"].as_array().into_iter().flatten().enumerate() {
        let rows = input["rows"].as_array().into_iter().flatten();
        log.extend(rows.map(|row| (columns::row(row), step)));
    }
    let fails = case["parameters"]["fails"].as_array().into_iter().flatten();
    let mut fails: BTreeSet<&str> = fails.filter_map(Json::as_str).collect();
    let root = |offset: usize| Root::new(Partition(0), offset as u64);
    let (mut spout, mut pending) = (RecordBatches::default(), PendingRecords::new(&[root(0)]));
    let (mut batches, mut table) = (BatchCoordinator::new(1), BatchTable::new(kind));
    let (mut next, mut after, mut rows) = (0, 0, Vec::new());
    let (mut batch, mut attempts): (Vec<Row>, BTreeMap<Root, u16>) = Default::default();
    while pending.positions() != [(Partition(0), log.len() as u64)] {
        for step in batches.next_steps(|_| true) {
            let row = |root: Root| &log[root.offset() as usize].0;
            match step {
                BatchStep::Emit(attempt) => {
                    for failed in spout.begin(attempt.txid) {
                        rows.push(json!({"after": after, "spoutFail": row(failed)}));
                        pending.on_failed(failed, attempts[&failed]);
                    }
                    batch.clear();
                    for _ in 0..BATCH_SIZE {
                        let retry = pending.replay_queue().next();
                        let new = (next < log.len()).then(|| root(next));
                        let Some(record) = retry.or(new) else { break };
                        next += usize::from(retry.is_none());
                        attempts.insert(record, pending.on_emitted(record));
                        spout.on_emitted(attempt.txid, record);
                        after = log[record.offset() as usize].1;
                        rows.push(json!({"after": after, "spoutEmits": row(record)}));
                        batch.push(row(record).clone());
                    }
                    let fail =
                        batch.iter().find(|(key, n)| fails.remove(format!("{key}={n}").as_str()));
                    if let Some(row) = fail {
                        rows.push(json!({"after": after, "fails": row}));
                        batches.on_step_failed(attempt);
                    } else {
                        batches.on_step_done(attempt);
                    }
                }
                BatchStep::Commit(attempt) => {
                    table.begin(attempt.txid);
                    let mut changed = serde_json::Map::new();
                    for (key, sum) in columns::sums(&batch, None) {
                        let written = table.update(key.clone(), |old| old.unwrap_or(&0) + sum);
                        if written.map_err(|refused| refused.to_string())? {
                            let row = table.row(&key).expect("it was just updated");
                            changed.insert(key, stored(kind, row));
                        }
                    }
                    if !changed.is_empty() {
                        rows.push(json!({"after": after, "stores": changed}));
                    }
                    batches.on_step_done(attempt);
                    for done in spout.on_committed(attempt.txid) {
                        rows.push(json!({"after": after, "spoutAck": row(done)}));
                        pending.on_acked(done, attempts[&done]);
                    }
                }
            }
        }
    }
    Ok(rows)
}
