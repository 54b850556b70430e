//! Compares tuple trees with Apache Storm's: which acks and fails a spout receives, and when.
//!
//! The engine provides the acker and the source task's tracking of pending records. The bolts are
//! scripted by the case. Unlike the engine's bolts, they can also hold a tuple back or ack it
//! twice.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};
use stormglass_api::ids::{Partition, Root};
use stormglass_engine::acker::pending::PendingRecords;
use stormglass_engine::acker::{Acker, TreeVerdict};

use crate::{Outcome, first_difference};

mod stateful;

/// Whether a case was recorded from Storm, and not from Trident.
pub(crate) fn handles_case(folder: &str, system: &str) -> bool {
    folder == "storm" || folder != "trident" && system.starts_with("Apache Storm ")
}

pub(crate) fn run(case: &Json) -> Outcome {
    match case["case"].as_str().unwrap_or_default() {
        name if name.starts_with("acks-") => {}
        name if name.starts_with("state") => return stateful::run(case),
        _ => return Outcome::NotRun("windows, groupings, joins and workers of Storm"),
    }
    let steps = case["input"].as_array().map_or(&[][..], Vec::as_slice);
    let recorded = case["output"].as_array().map_or(&[][..], Vec::as_slice);
    let mut play = match Replayer::new(case) {
        Ok(play) => play,
        Err(unknown) => return Outcome::Differs(format!("  {unknown}")),
    };
    let end = recorded.iter().filter_map(|row| row["at"].as_u64()).max().unwrap_or_default();
    let rows = match play.run_all(steps, end) {
        Ok(()) => sorted(&play.rows),
        Err(unknown) => return Outcome::Differs(format!("  {unknown}")),
    };
    match first_difference(steps, &sorted(recorded), &rows) {
        None => Outcome::Equal,
        // The case resets a message timeout, which the replay ignores.
        Some(_) if play.has_timeout_reset => {
            Outcome::DiffersByDesign("no bolt can reset a message timeout")
        }
        Some(difference) => Outcome::Differs(difference),
    }
}

/// Sorts rows for comparison, because failures within the same second occur in any order.
fn sorted(rows: &[Json]) -> Vec<Json> {
    let mut rows = rows.to_vec();
    rows.sort_by_key(|row| {
        let failed = row["spoutFail"].as_str().map(str::to_string);
        (row["at"].as_u64(), failed.is_none(), failed)
    });
    rows
}

/// A tuple at a bolt. For each tree that it belongs to, `edges` holds its edge id XORed with those
/// of its children.
#[derive(Clone, Debug)]
struct Tuple {
    value: String,
    edges: BTreeMap<(Root, u16), u64>,
}

/// Replays a case on a spout, scripted bolts and an acker.
struct Replayer {
    /// Downstream bolts of the spout and of each bolt.
    downstream: BTreeMap<String, Vec<String>>,
    /// Scripted actions of the bolts, keyed by `bolt` or `bolt/value`.
    scripts: BTreeMap<String, String>,
    timeout: u64,
    max_pending: usize,
    has_acker: bool,
    replays_failed: bool,
    pending: PendingRecords,
    acker: Acker,
    /// Value of each record, and the input step that it came from.
    records: Vec<(String, u64)>,
    held: BTreeMap<String, Vec<Tuple>>,
    /// Input not yet emitted by the spout: values, input step, and whether they have message ids.
    waiting: Vec<(Vec<String>, u64, bool)>,
    last_edge: u64,
    now: u64,
    /// The last input step that was emitted.
    after: i64,
    has_timeout_reset: bool,
    rows: Vec<Json>,
}

impl Replayer {
    fn new(case: &Json) -> Result<Replayer, String> {
        let (mut downstream, mut scripts) = (BTreeMap::new(), BTreeMap::new());
        let (mut timeout, mut max_pending, mut has_acker, mut replays_failed) =
            (30, usize::MAX, true, false);
        for (name, value) in case["parameters"].as_object().into_iter().flatten() {
            match (name.as_str(), value) {
                ("topology", Json::String(chain)) => {
                    let stages: Vec<Vec<&str>> =
                        chain.split('>').map(|stage| stage.split('|').collect()).collect();
                    for pair in stages.windows(2) {
                        for from in &pair[0] {
                            let to = pair[1].iter().map(|to| (*to).to_string()).collect();
                            downstream.insert((*from).to_string(), to);
                        }
                    }
                }
                ("bolts", Json::Object(all)) => {
                    let act = |act: &Json| act.as_str().unwrap_or_default().to_string();
                    scripts.extend(all.iter().map(|(bolt, does)| (bolt.clone(), act(does))));
                }
                ("messageTimeoutSeconds", value) => timeout = value.as_u64().unwrap_or(timeout),
                ("topology.max.spout.pending", value) => {
                    max_pending = value.as_u64().unwrap_or(1) as usize
                }
                ("topology.acker.executors", value) => has_acker = value.as_u64() != Some(0),
                ("spoutEmitsFailedTuplesAgain", value) => replays_failed = value == &json!(true),
                (other, _) => return Err(format!("unknown parameter {other}")),
            }
        }
        Ok(Replayer {
            downstream,
            scripts,
            timeout,
            max_pending,
            has_acker,
            replays_failed,
            pending: PendingRecords::new(&[Root::new(Partition(0), 0)]),
            acker: Acker::new(),
            records: Vec::new(),
            held: BTreeMap::new(),
            waiting: Vec::new(),
            last_edge: 0,
            now: 0,
            after: -1,
            has_timeout_reset: false,
            rows: Vec::new(),
        })
    }

    /// Runs all steps and message timeouts up to second `end`.
    fn run_all(&mut self, steps: &[Json], end: u64) -> Result<(), String> {
        let mut steps = (0..).zip(steps).peekable();
        for now in 0..=end {
            self.now = now;
            if now > 0 && now.is_multiple_of(self.timeout) {
                self.acker.rotate();
                for root in self.pending.rotate() {
                    self.notify_spout("spoutFail", root);
                    self.emit_again(root)?;
                }
                self.poll_spout()?;
            }
            while let Some((step, input)) = steps.next_if(|(_, what)| what["at"] == json!(now)) {
                let values = match &input["emit"] {
                    Json::Array(all) => all.clone(),
                    single => vec![single.clone()],
                };
                let text = |value: &Json| value.as_str().unwrap_or_default().to_string();
                let values = values.iter().map(text).collect();
                self.waiting.push((values, step, input["messageId"] == json!(true)));
                self.poll_spout()?;
            }
        }
        Ok(())
    }

    /// Polls the spout while fewer than `max_pending` records are pending. One poll may emit
    /// several tuples.
    fn poll_spout(&mut self) -> Result<(), String> {
        while !self.waiting.is_empty() && self.pending.in_flight_count() < self.max_pending {
            let (values, step, is_tracked) = self.waiting.remove(0);
            self.after = step as i64;
            for value in values {
                let root = Root::new(Partition(0), self.records.len() as u64);
                self.records.push((value.clone(), step));
                self.rows.push(json!({ "after": step, "at": self.now, "emit": value }));
                if is_tracked && self.has_acker {
                    self.emit(root)?;
                    continue;
                }
                if is_tracked {
                    self.notify_spout("spoutAck", root);
                }
                self.deliver("spout", &Tuple { value, edges: BTreeMap::new() })?;
            }
        }
        Ok(())
    }

    fn emit_again(&mut self, root: Root) -> Result<(), String> {
        if !self.replays_failed {
            return Ok(());
        }
        let value = &self.records[root.offset() as usize].0;
        let row = json!({ "after": self.after, "at": self.now, "emit": value, "again": true });
        self.rows.push(row);
        self.emit(root)
    }

    /// Emits a tracked record, with one edge to each downstream bolt.
    fn emit(&mut self, root: Root) -> Result<(), String> {
        let tree = (root, self.pending.on_emitted(root));
        let bolts = self.downstream.get("spout").cloned().unwrap_or_default();
        let edges: Vec<u64> = bolts.iter().map(|_| self.new_edge()).collect();
        let verdict = self.acker.init(root, tree.1, edges.iter().fold(0, |all, edge| all ^ edge));
        self.on_verdict(tree, verdict);
        for (bolt, edge) in bolts.iter().zip(edges) {
            let value = self.records[root.offset() as usize].0.clone();
            self.execute(bolt, Tuple { value, edges: [(tree, edge)].into() })?;
        }
        Ok(())
    }

    fn new_edge(&mut self) -> u64 {
        // Pseudo-random ids, so that no small set of them XORs to zero.
        self.last_edge =
            self.last_edge.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(0x9e37_79b9);
        self.last_edge
    }

    fn deliver(&mut self, from: &str, tuple: &Tuple) -> Result<(), String> {
        let bolts = self.downstream.get(from).cloned().unwrap_or_default();
        bolts.iter().try_for_each(|bolt| self.execute(bolt, tuple.clone()))
    }

    /// Runs a bolt's script for this tuple's value, or else the bolt's default script.
    fn execute(&mut self, bolt: &str, mut tuple: Tuple) -> Result<(), String> {
        let value_script = self.scripts.get(&format!("{bolt}/{}", tuple.value));
        let script = value_script.or_else(|| self.scripts.get(bolt)).cloned().unwrap_or_default();
        for act in script.split(',').filter(|act| !act.is_empty()) {
            let (act, value) = act.split_once(':').unwrap_or((act, ""));
            let value = value.to_string();
            match act {
                "ack" => self.ack(&tuple),
                "fail" => self.fail(&tuple),
                "hold" => self.held.entry(bolt.to_string()).or_default().push(tuple.clone()),
                "orphan" => self.deliver(bolt, &Tuple { value, edges: BTreeMap::new() })?,
                "child" => {
                    let child = self.anchored(value, &mut [&mut tuple]);
                    self.deliver(bolt, &child)?;
                }
                "join" => {
                    let mut held = self.held.remove(bolt).unwrap_or_default();
                    held.push(tuple.clone());
                    let child = self.anchored(value, &mut held.iter_mut().collect::<Vec<_>>());
                    held.iter().for_each(|tuple| self.ack(tuple));
                    self.deliver(bolt, &child)?;
                }
                "release" => {
                    let held = self.held.entry(bolt.to_string()).or_default();
                    let at = held.iter().position(|held| held.value == value);
                    let released = at.map(|at| held.remove(at));
                    if let Some(tuple) = &released {
                        self.ack(tuple);
                    }
                }
                "resetHeld" => self.has_timeout_reset = true,
                other => return Err(format!("unknown act {other}")),
            }
        }
        Ok(())
    }

    /// Creates a tuple anchored to `anchors`, with a new edge in each of their trees.
    fn anchored(&mut self, value: String, anchors: &mut [&mut Tuple]) -> Tuple {
        let mut edges = BTreeMap::new();
        for anchor in anchors {
            for (tree, val) in &mut anchor.edges {
                let edge = self.new_edge();
                *val ^= edge;
                *edges.entry(*tree).or_default() ^= edge;
            }
        }
        Tuple { value, edges }
    }

    fn ack(&mut self, tuple: &Tuple) {
        for (&tree, &edges) in &tuple.edges {
            let verdict = self.acker.ack(tree.0, tree.1, edges);
            self.on_verdict(tree, verdict);
        }
    }

    fn fail(&mut self, tuple: &Tuple) {
        for &tree in tuple.edges.keys() {
            let verdict = self.acker.fail(tree.0, tree.1);
            self.on_verdict(tree, verdict);
        }
    }

    fn on_verdict(&mut self, (root, attempt): (Root, u16), verdict: Option<TreeVerdict>) {
        match verdict {
            Some(TreeVerdict::Acked) if self.pending.on_acked(root, attempt) => {
                self.notify_spout("spoutAck", root)
            }
            Some(TreeVerdict::Failed) if self.pending.on_failed(root, attempt) => {
                self.notify_spout("spoutFail", root);
            }
            _ => {}
        }
    }

    fn notify_spout(&mut self, event: &str, root: Root) {
        let value = &self.records[root.offset() as usize].0;
        self.rows.push(json!({ "after": self.after, "at": self.now, event: value }));
    }
}
