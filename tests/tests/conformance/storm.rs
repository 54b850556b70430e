//! Trees of tuples against Apache Storm's: what a spout hears of its records, and when.
//!
//! The books of a source task and its acker are the engine's. The bolts here do what a case says:
//! they can also hold a tuple back, or ack it twice, which the engine's never do.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};
use stormglass_engine::acker::pending::PendingRecords;
use stormglass_engine::acker::{Acker, TreeVerdict};
use stormglass_engine::model::ids::{Partition, Root};

use crate::{Outcome, first_difference};

mod stateful;

/// Whether a case was recorded from Storm, and not from Trident.
pub(crate) fn is_meant(folder: &str, system: &str) -> bool {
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
    let mut play = match Play::new(case) {
        Ok(play) => play,
        Err(unknown) => return Outcome::Differs(format!("  {unknown}")),
    };
    let end = recorded.iter().filter_map(|row| row["at"].as_u64()).max().unwrap_or_default();
    let rows = match play.all(steps, end) {
        Ok(()) => sorted(&play.rows),
        Err(unknown) => return Outcome::Differs(format!("  {unknown}")),
    };
    match first_difference(steps, &sorted(recorded), &rows) {
        None => Outcome::Equal,
        // Without the reset the case would have come out like this.
        Some(_) if play.resets => Outcome::OnPurpose("no bolt can reset a message timeout"),
        Some(difference) => Outcome::Differs(difference),
    }
}

/// What fails in the same second does so in any order.
fn sorted(rows: &[Json]) -> Vec<Json> {
    let mut rows = rows.to_vec();
    rows.sort_by_key(|row| {
        let failed = row["spoutFail"].as_str().map(str::to_string);
        (row["at"].as_u64(), failed.is_none(), failed)
    });
    rows
}

/// A tuple at a bolt: the trees that it belongs to, each with its edge and what was emitted for it.
#[derive(Clone, Debug)]
struct Tuple {
    value: String,
    edges: BTreeMap<(Root, u16), u64>,
}

/// A spout, two bolts at most, and an acker.
struct Play {
    /// The bolts behind each one, and behind the spout (the first entry).
    behind: BTreeMap<String, Vec<String>>,
    /// What bolts do, by name, or by name and value.
    acts: BTreeMap<String, String>,
    timeout: u64,
    most: usize,
    acks: bool,
    again: bool,
    pending: PendingRecords,
    acker: Acker,
    /// The value of each record, and the input step that brought it.
    records: Vec<(String, u64)>,
    held: BTreeMap<String, Vec<Tuple>>,
    /// Values that the spout has not been asked for yet.
    waiting: Vec<(Vec<String>, u64, bool)>,
    edge: u64,
    now: u64,
    /// The last input step that was emitted.
    after: i64,
    resets: bool,
    rows: Vec<Json>,
}

impl Play {
    fn new(case: &Json) -> Result<Play, String> {
        let (mut behind, mut acts) = (BTreeMap::new(), BTreeMap::new());
        let (mut timeout, mut most, mut acks, mut again) = (30, usize::MAX, true, false);
        for (name, value) in case["parameters"].as_object().into_iter().flatten() {
            match (name.as_str(), value) {
                ("topology", Json::String(chain)) => {
                    let stages: Vec<Vec<&str>> =
                        chain.split('>').map(|stage| stage.split('|').collect()).collect();
                    for pair in stages.windows(2) {
                        for from in &pair[0] {
                            let to = pair[1].iter().map(|to| (*to).to_string()).collect();
                            behind.insert((*from).to_string(), to);
                        }
                    }
                }
                ("bolts", Json::Object(all)) => {
                    let act = |act: &Json| act.as_str().unwrap_or_default().to_string();
                    acts.extend(all.iter().map(|(bolt, does)| (bolt.clone(), act(does))));
                }
                ("messageTimeoutSeconds", of) => timeout = of.as_u64().unwrap_or(timeout),
                ("topology.max.spout.pending", of) => most = of.as_u64().unwrap_or(1) as usize,
                ("topology.acker.executors", of) => acks = of.as_u64() != Some(0),
                ("spoutEmitsFailedTuplesAgain", of) => again = of == &json!(true),
                (other, _) => return Err(format!("unknown parameter {other}")),
            }
        }
        Ok(Play {
            behind,
            acts,
            timeout,
            most,
            acks,
            again,
            pending: PendingRecords::new(&[Root::new(Partition(0), 0)]),
            acker: Acker::new(),
            records: Vec::new(),
            held: BTreeMap::new(),
            waiting: Vec::new(),
            edge: 0,
            now: 0,
            after: -1,
            resets: false,
            rows: Vec::new(),
        })
    }

    /// All steps, and what time brings until the last recorded second.
    fn all(&mut self, steps: &[Json], end: u64) -> Result<(), String> {
        let mut steps = (0..).zip(steps).peekable();
        for now in 0..=end {
            self.now = now;
            if now > 0 && now.is_multiple_of(self.timeout) {
                self.acker.rotate();
                for root in self.pending.rotate() {
                    self.tell("spoutFail", root);
                    self.emit_again(root)?;
                }
                self.ask()?;
            }
            while let Some((step, what)) = steps.next_if(|(_, what)| what["at"] == json!(now)) {
                let values = match &what["emit"] {
                    Json::Array(all) => all.clone(),
                    one => vec![one.clone()],
                };
                let text = |value: &Json| value.as_str().unwrap_or_default().to_string();
                let values = values.iter().map(text).collect();
                self.waiting.push((values, step, what["messageId"] == json!(true)));
                self.ask()?;
            }
        }
        Ok(())
    }

    /// Asks the spout for tuples, as long as few enough are pending. One call may emit several.
    fn ask(&mut self) -> Result<(), String> {
        while !self.waiting.is_empty() && self.pending.under_way() < self.most {
            let (values, step, followed) = self.waiting.remove(0);
            self.after = step as i64;
            for value in values {
                let root = Root::new(Partition(0), self.records.len() as u64);
                self.records.push((value.clone(), step));
                self.rows.push(json!({ "after": step, "at": self.now, "emit": value }));
                if followed && self.acks {
                    self.emit(root)?;
                    continue;
                }
                if followed {
                    self.tell("spoutAck", root);
                }
                self.deliver("spout", &Tuple { value, edges: BTreeMap::new() })?;
            }
        }
        Ok(())
    }

    fn emit_again(&mut self, root: Root) -> Result<(), String> {
        if !self.again {
            return Ok(());
        }
        let value = &self.records[root.offset() as usize].0;
        let row = json!({ "after": self.after, "at": self.now, "emit": value, "again": true });
        self.rows.push(row);
        self.emit(root)
    }

    /// Emits a record whose tree is followed: one edge to each bolt.
    fn emit(&mut self, root: Root) -> Result<(), String> {
        let tree = (root, self.pending.emitted(root));
        let bolts = self.behind.get("spout").cloned().unwrap_or_default();
        let edges: Vec<u64> = bolts.iter().map(|_| self.new_edge()).collect();
        let verdict = self.acker.init(root, tree.1, edges.iter().fold(0, |all, edge| all ^ edge));
        self.judge(tree, verdict);
        for (bolt, edge) in bolts.iter().zip(edges) {
            let value = self.records[root.offset() as usize].0.clone();
            self.execute(bolt, Tuple { value, edges: [(tree, edge)].into() })?;
        }
        Ok(())
    }

    fn new_edge(&mut self) -> u64 {
        // Any numbers that no exclusive or of few others gives.
        self.edge = self.edge.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(0x9e37_79b9);
        self.edge
    }

    fn deliver(&mut self, from: &str, tuple: &Tuple) -> Result<(), String> {
        let bolts = self.behind.get(from).cloned().unwrap_or_default();
        bolts.iter().try_for_each(|bolt| self.execute(bolt, tuple.clone()))
    }

    /// A bolt does what the case says of it, or of it and this value.
    fn execute(&mut self, bolt: &str, mut tuple: Tuple) -> Result<(), String> {
        let of_value = self.acts.get(&format!("{bolt}/{}", tuple.value));
        let does = of_value.or_else(|| self.acts.get(bolt)).cloned().unwrap_or_default();
        for act in does.split(',').filter(|act| !act.is_empty()) {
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
                    released.iter().for_each(|tuple| self.ack(tuple));
                }
                "resetHeld" => self.resets = true,
                other => return Err(format!("unknown act {other}")),
            }
        }
        Ok(())
    }

    /// A new tuple in the trees of others: one edge in each.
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
            self.judge(tree, verdict);
        }
    }

    fn fail(&mut self, tuple: &Tuple) {
        for &tree in tuple.edges.keys() {
            let verdict = self.acker.fail(tree.0, tree.1);
            self.judge(tree, verdict);
        }
    }

    fn judge(&mut self, (root, number): (Root, u16), verdict: Option<TreeVerdict>) {
        match verdict {
            Some(TreeVerdict::Acked) if self.pending.acked(root, number) => {
                self.tell("spoutAck", root)
            }
            Some(TreeVerdict::Failed) if self.pending.failed(root, number) => {
                self.tell("spoutFail", root);
            }
            _ => {}
        }
    }

    fn tell(&mut self, what: &str, root: Root) {
        let value = &self.records[root.offset() as usize].0;
        self.rows.push(json!({ "after": self.after, "at": self.now, what: value }));
    }
}
