//! Compares stateful bolts with Storm's, which use in-memory state.
//!
//! The engine provides the checkpoint spout and the versions of a task's state.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value as Json, json};
use stormglass_api::ids::{CheckpointId, TaskId, Txid};
use stormglass_cluster::model::state_transaction::{CheckpointAction, TransactionPhase, TxState};
use stormglass_engine::recovery::stateful_bolts::bolt_commit::versions::StateVersions;
use stormglass_engine::recovery::stateful_bolts::checkpoint_spout::{
    CheckpointSpout, SpoutDecision,
};
use stormglass_sim::time::{Instant, Span};

use crate::{Outcome, first_difference};

/// Intended deviations from Storm's in-memory state. In Storm, a restarted bolt has empty state,
/// rollbacks after the first undo nothing until the next commit, and a second commit of a
/// transaction is an error.
const DEVIATIONS: [&str; 3] = [
    "committed state outlives its worker",
    "each rollback returns to the last commit",
    "a commit can come again",
];
const OUTLIVES: usize = 0;
const ROLLS_BACK: usize = 1;
const COMMITS_AGAIN: usize = 2;

pub(crate) fn run(case: &Json) -> Outcome {
    let input = case["input"].as_array().map_or(&[][..], Vec::as_slice);
    let recorded = case["output"].as_array().map_or(&[][..], Vec::as_slice);
    let play = |disabled_rules: usize| match Replayer::new(disabled_rules).run_all(input) {
        Ok(rows) => first_difference(input, recorded, &rows),
        Err(unknown) => Some(format!("  {unknown}")),
    };
    let Some(difference) = play(0) else { return Outcome::Equal };
    let disabled_rules = [1, 2, 4, 3, 5, 6, 7].into_iter().find(|without| play(*without).is_none());
    disabled_rules.map_or(Outcome::Differs(difference), |rules| {
        Outcome::DiffersByDesign(DEVIATIONS[rules.trailing_zeros() as usize])
    })
}

type Counts = BTreeMap<String, i64>;

/// Replays a case on a checkpoint spout and a bolt that counts values.
struct Replayer<'a> {
    /// Bit mask of the [`DEVIATIONS`] that are switched off.
    disabled_rules: usize,
    spout: CheckpointSpout,
    tx_state: TxState,
    versions: StateVersions<Counts, &'a str>,
    counts: Counts,
    /// Whether a commit has happened. The next two flags record a rollback or a prepare since then.
    committed: bool,
    rolled_back: bool,
    prepared: bool,
    /// Tuples that arrived before the state was initialised.
    early_tuples: Vec<&'a str>,
    /// Bolt methods that throw on their next call.
    failing_calls: BTreeSet<&'a str>,
    step: usize,
    rows: Vec<Json>,
}

/// Converts Storm's transaction id, which starts at -1 for "no transaction yet".
const fn from_storm_txid(txid: i64) -> Txid {
    Txid((txid + 1) as u32)
}

impl<'a> Replayer<'a> {
    fn new(disabled_rules: usize) -> Self {
        let versions = StateVersions::restored(Counts::new(), None, TxState::INITIAL);
        Replayer {
            disabled_rules,
            spout: CheckpointSpout::new(Instant::ZERO),
            tx_state: TxState::INITIAL,
            versions,
            counts: Counts::new(),
            committed: false,
            rolled_back: false,
            prepared: false,
            early_tuples: Vec::new(),
            failing_calls: BTreeSet::new(),
            step: 0,
            rows: Vec::new(),
        }
    }

    fn run_all(mut self, steps: &'a [Json]) -> Result<Vec<Json>, String> {
        // A case that starts no bolt calls the state directly.
        let is_state_only = steps.iter().all(|step| step.get("start").is_none());
        if is_state_only {
            self.versions.initialise();
        }
        for (number, step) in steps.iter().enumerate() {
            self.step = number;
            let text = |name: &str| step[name].as_str();
            if let (Some(key), Some(value)) = (text("put"), step["value"].as_i64()) {
                self.counts.insert(key.to_string(), value);
                self.output(json!({"state": self.counts}));
            } else if let Some(call) = text("call") {
                let txid = from_storm_txid(step["txid"].as_i64().unwrap_or_default());
                let succeeded = match call {
                    "prepareCommit" => self.prepare(txid),
                    "commit" => self.commit(txid).is_some(),
                    "rollback" => {
                        self.roll_back();
                        true
                    }
                    _ => return Err(format!("unknown call `{call}`")),
                };
                let row = json!({"state": self.counts});
                let error = json!({"error": "RuntimeException", "state": self.counts});
                self.output(if succeeded { row } else { error });
            } else if let Some(value) = text("value") {
                match self.versions.is_initialised() {
                    true => self.execute(value),
                    false => self.early_tuples.push(value),
                }
            } else if text("checkpoint").is_some() {
                self.checkpoint()?;
            } else if let Some(call) = text("nextCallThrows") {
                self.failing_calls.insert(call);
            } else if text("start").is_some() {
                self.output(json!({"call": "prepare"}));
            } else if text("restart").is_some() {
                self.restart();
            } else {
                return Err(format!("unknown step {step}"));
            }
        }
        Ok(self.rows)
    }

    fn is_disabled(&self, rule: usize) -> bool {
        self.disabled_rules >> rule & 1 == 1
    }

    fn output(&mut self, fields: Json) {
        let mut row = json!({"after": self.step});
        if let (Json::Object(row), Json::Object(more)) = (&mut row, fields) {
            row.extend(more);
        }
        self.rows.push(row);
    }

    /// Records a call of the bolt, with its state if that is initialised. Returns `false` if the
    /// call throws.
    fn call(&mut self, mut row: Json) -> bool {
        if self.versions.is_initialised() {
            row["state"] = json!(self.counts);
        }
        let name = row["call"].as_str().unwrap_or_default().to_string();
        self.output(row);
        !self.failing_calls.remove(name.as_str())
    }

    /// Counts a value and queues its ack. Fails the value "bad" instead.
    fn execute(&mut self, value: &'a str) {
        let is_good = value != "bad";
        if is_good {
            *self.counts.entry(value.to_string()).or_default() += 1;
            self.versions.on_executed(value);
        }
        self.call(json!({"call": "execute", "value": value}));
        if !is_good {
            self.output(json!({"fail": value}));
        }
    }

    /// Restarts the bolt from the stored state.
    fn restart(&mut self) {
        let decided = self.tx_state.phase == TransactionPhase::Committing;
        self.versions.roll_back(&mut self.counts, decided);
        if self.is_disabled(OUTLIVES) {
            self.counts.clear();
            (self.committed, self.rolled_back) = (false, false);
        }
        self.versions = StateVersions::restored(self.counts.clone(), None, self.tx_state);
        self.early_tuples.clear();
        self.output(json!({"call": "prepare"}));
    }

    fn prepare(&mut self, txid: Txid) -> bool {
        let done = self.versions.prepare(txid, CheckpointId(txid.0), &self.counts);
        self.prepared |= done;
        done
    }

    fn commit(&mut self, txid: Txid) -> Option<Vec<&'a str>> {
        if !self.prepared && self.is_disabled(COMMITS_AGAIN) {
            return None;
        }
        let acked = self.versions.commit(txid)?;
        (self.committed, self.rolled_back, self.prepared) = (true, false, false);
        Some(acked)
    }

    fn roll_back(&mut self) -> Vec<&'a str> {
        let counts = self.counts.clone();
        let (_, failed) = self.versions.roll_back(&mut self.counts, false);
        if self.rolled_back && self.is_disabled(ROLLS_BACK) {
            self.counts = counts;
        }
        (self.rolled_back, self.prepared) = (self.committed, false);
        failed
    }

    /// Sends the checkpoint spout's next message, and acks or fails it.
    fn checkpoint(&mut self) -> Result<(), String> {
        let action = loop {
            match self.spout.decide(self.tx_state, Instant::ZERO, Span::ZERO) {
                SpoutDecision::Emit(action) => break action,
                SpoutDecision::Persist(at, _) => {
                    self.tx_state = at;
                    self.spout.on_persisted();
                }
                other => return Err(format!("the spout sends nothing: {other:?}")),
            }
        };
        let emission = self.spout.emit([TaskId(1)].into_iter().collect());
        let (txid, storm_txid) = (self.tx_state.txid, i64::from(self.tx_state.txid.0) - 1);
        let name = match action {
            CheckpointAction::Prepare => "PREPARE",
            CheckpointAction::Commit => "COMMIT",
            CheckpointAction::Rollback => "ROLLBACK",
            CheckpointAction::InitState => "INITSTATE",
        };
        self.output(json!({"checkpoint": name, "txid": storm_txid}));
        let succeeded = match action {
            CheckpointAction::Prepare => {
                self.versions.is_initialised()
                    && self.call(json!({"call": "prePrepare", "txid": storm_txid}))
                    && self.prepare(txid)
            }
            CheckpointAction::Commit => {
                let acked = self
                    .call(json!({"call": "preCommit", "txid": storm_txid}))
                    .then(|| self.commit(txid))
                    .flatten();
                acked.iter().flatten().for_each(|value| self.output(json!({"ack": value})));
                acked.is_some()
            }
            CheckpointAction::Rollback => {
                let called = self.call(json!({"call": "preRollback"}));
                let failed = if called { self.roll_back() } else { Vec::new() };
                failed.iter().for_each(|value| self.output(json!({"fail": value})));
                called
            }
            CheckpointAction::InitState => {
                if !self.versions.is_initialised() {
                    self.versions.initialise();
                    self.call(json!({"call": "initState"}));
                    std::mem::take(&mut self.early_tuples)
                        .into_iter()
                        .for_each(|v| self.execute(v));
                }
                true
            }
        };
        let answer = if succeeded { "acked" } else { "failed" };
        self.output(json!({"checkpoint": answer, "txid": storm_txid}));
        match succeeded {
            true => self.spout.ack(emission, TaskId(1)),
            false => self.spout.fail(emission),
        };
        Ok(())
    }
}
