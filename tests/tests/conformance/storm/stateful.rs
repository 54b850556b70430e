//! Stateful bolts against Storm's, whose state lies in memory.
//!
//! The checkpoint spout and the versions of a task's state are the engine's.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value as Json, json};
use stormglass_engine::model::ids::{CheckpointId, TaskId, Txid};
use stormglass_engine::model::state_transaction::{Action, TransactionPhase, TxState};
use stormglass_engine::recovery::stateful_bolts::bolt_commit::versions::Versions;
use stormglass_engine::recovery::stateful_bolts::checkpoint_spout::{
    CheckpointSpout, SpoutDecision,
};
use stormglass_sim::time::{Instant, Span};

use crate::{Outcome, first_difference};

/// What ours does and Storm's state in memory does not: there a bolt that starts anew has an empty
/// state; after a rollback the next ones undo nothing until something is committed; and the second
/// commit of a transaction is an error.
const RULES: [&str; 3] = [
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
    let play = |without: usize| match Play::new(without).all(input) {
        Ok(rows) => first_difference(input, recorded, &rows),
        Err(unknown) => Some(format!("  {unknown}")),
    };
    let Some(difference) = play(0) else { return Outcome::Equal };
    let without = [1, 2, 4, 3, 5, 6, 7].into_iter().find(|without| play(*without).is_none());
    without.map_or(Outcome::Differs(difference), |rules| {
        Outcome::OnPurpose(RULES[rules.trailing_zeros() as usize])
    })
}

type Counts = BTreeMap<String, i64>;

/// A checkpoint spout, and a bolt that counts values.
struct Play<'a> {
    /// A bit for each of our rules that does not apply.
    without: usize,
    spout: CheckpointSpout,
    at: TxState,
    versions: Versions<Counts, &'a str>,
    counts: Counts,
    /// Something was committed; and was rolled back, or prepared, since then.
    committed: bool,
    rolled_back: bool,
    prepared: bool,
    /// Tuples that came before the state was there.
    early: Vec<&'a str>,
    /// Calls of the bolt that throw the next time.
    breaks: BTreeSet<&'a str>,
    step: usize,
    rows: Vec<Json>,
}

/// The name of a transaction: Storm counts from -1, which is none yet.
const fn ours(txid: i64) -> Txid {
    Txid((txid + 1) as u32)
}

impl<'a> Play<'a> {
    fn new(without: usize) -> Self {
        let versions = Versions::restored(Counts::new(), None, TxState::INITIAL);
        Play {
            without,
            spout: CheckpointSpout::new(Instant::ZERO),
            at: TxState::INITIAL,
            versions,
            counts: Counts::new(),
            committed: false,
            rolled_back: false,
            prepared: false,
            early: Vec::new(),
            breaks: BTreeSet::new(),
            step: 0,
            rows: Vec::new(),
        }
    }

    fn all(mut self, steps: &'a [Json]) -> Result<Vec<Json>, String> {
        // Without a bolt, the calls are those of the state alone.
        let alone = steps.iter().all(|step| step.get("start").is_none());
        if alone {
            self.versions.initialise();
        }
        for (number, step) in steps.iter().enumerate() {
            self.step = number;
            let text = |name: &str| step[name].as_str();
            if let (Some(key), Some(value)) = (text("put"), step["value"].as_i64()) {
                self.counts.insert(key.to_string(), value);
                self.show(json!({"state": self.counts}));
            } else if let Some(call) = text("call") {
                let txid = ours(step["txid"].as_i64().unwrap_or_default());
                let done = match call {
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
                self.show(if done { row } else { error });
            } else if let Some(value) = text("value") {
                match self.versions.is_initialised() {
                    true => self.execute(value),
                    false => self.early.push(value),
                }
            } else if text("checkpoint").is_some() {
                self.checkpoint()?;
            } else if let Some(call) = text("nextCallThrows") {
                self.breaks.insert(call);
            } else if text("start").is_some() {
                self.show(json!({"call": "prepare"}));
            } else if text("restart").is_some() {
                self.restart();
            } else {
                return Err(format!("unknown step {step}"));
            }
        }
        Ok(self.rows)
    }

    fn is_without(&self, rule: usize) -> bool {
        self.without >> rule & 1 == 1
    }

    fn show(&mut self, more: Json) {
        let mut row = json!({"after": self.step});
        if let (Json::Object(row), Json::Object(more)) = (&mut row, more) {
            row.extend(more);
        }
        self.rows.push(row);
    }

    /// The bolt is called. It knows its state as soon as that is initialised.
    fn call(&mut self, mut row: Json) -> bool {
        if self.versions.is_initialised() {
            row["state"] = json!(self.counts);
        }
        let name = row["call"].as_str().unwrap_or_default().to_string();
        self.show(row);
        !self.breaks.remove(name.as_str())
    }

    /// A value is counted, and acked; a bad one is failed.
    fn execute(&mut self, value: &'a str) {
        let is_good = value != "bad";
        if is_good {
            *self.counts.entry(value.to_string()).or_default() += 1;
            self.versions.executed(value);
        }
        self.call(json!({"call": "execute", "value": value}));
        if !is_good {
            self.show(json!({"fail": value}));
        }
    }

    /// The bolt starts anew, with what the store has.
    fn restart(&mut self) {
        let decided = self.at.phase == TransactionPhase::Committing;
        self.versions.roll_back(&mut self.counts, decided);
        if self.is_without(OUTLIVES) {
            self.counts.clear();
            (self.committed, self.rolled_back) = (false, false);
        }
        self.versions = Versions::restored(self.counts.clone(), None, self.at);
        self.early.clear();
        self.show(json!({"call": "prepare"}));
    }

    fn prepare(&mut self, txid: Txid) -> bool {
        let done = self.versions.prepare(txid, CheckpointId(txid.0), &self.counts);
        self.prepared |= done;
        done
    }

    fn commit(&mut self, txid: Txid) -> Option<Vec<&'a str>> {
        if !self.prepared && self.is_without(COMMITS_AGAIN) {
            return None;
        }
        let acked = self.versions.commit(txid)?;
        (self.committed, self.rolled_back, self.prepared) = (true, false, false);
        Some(acked)
    }

    fn roll_back(&mut self) -> Vec<&'a str> {
        let counts = self.counts.clone();
        let (_, failed) = self.versions.roll_back(&mut self.counts, false);
        if self.rolled_back && self.is_without(ROLLS_BACK) {
            self.counts = counts;
        }
        (self.rolled_back, self.prepared) = (self.committed, false);
        failed
    }

    /// The next message of the checkpoint spout is sent, and answered.
    fn checkpoint(&mut self) -> Result<(), String> {
        let action = loop {
            match self.spout.decide(self.at, Instant::ZERO, Span::ZERO) {
                SpoutDecision::Emit(action) => break action,
                SpoutDecision::Persist(at, _) => {
                    self.at = at;
                    self.spout.persisted();
                }
                other => return Err(format!("the spout sends nothing: {other:?}")),
            }
        };
        let emission = self.spout.emit([TaskId(1)].into_iter().collect());
        let (txid, shown) = (self.at.txid, i64::from(self.at.txid.0) - 1);
        let name = match action {
            Action::Prepare => "PREPARE",
            Action::Commit => "COMMIT",
            Action::Rollback => "ROLLBACK",
            Action::InitState => "INITSTATE",
        };
        self.show(json!({"checkpoint": name, "txid": shown}));
        let done = match action {
            Action::Prepare => {
                self.versions.is_initialised()
                    && self.call(json!({"call": "prePrepare", "txid": shown}))
                    && self.prepare(txid)
            }
            Action::Commit => {
                let acked = self
                    .call(json!({"call": "preCommit", "txid": shown}))
                    .then(|| self.commit(txid))
                    .flatten();
                acked.iter().flatten().for_each(|value| self.show(json!({"ack": value})));
                acked.is_some()
            }
            Action::Rollback => {
                let called = self.call(json!({"call": "preRollback"}));
                let failed = if called { self.roll_back() } else { Vec::new() };
                failed.iter().for_each(|value| self.show(json!({"fail": value})));
                called
            }
            Action::InitState => {
                if !self.versions.is_initialised() {
                    self.versions.initialise();
                    self.call(json!({"call": "initState"}));
                    std::mem::take(&mut self.early).into_iter().for_each(|v| self.execute(v));
                }
                true
            }
        };
        let answer = if done { "acked" } else { "failed" };
        self.show(json!({"checkpoint": answer, "txid": shown}));
        match done {
            true => self.spout.ack(emission, TaskId(1)),
            false => self.spout.fail(emission),
        };
        Ok(())
    }
}
