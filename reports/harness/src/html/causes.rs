//! Causal chains for the timeline of an HTML report. Each observation's chain is followed back
//! until it reaches an event that is already included.
//!
//! An observation is something that the report shows, such as an election. Each happens within a
//! simulator event, such as a message delivery or a timer, which an earlier event may have caused.

use std::collections::BTreeMap;

use serde::Serialize;
use stormglass_sim::node::NodeId;
use stormglass_sim::world::causality::{CausalKind, CausalLog};

/// Maximum number of events on a page; more would make it slow to open.
const MAX_EVENTS: usize = 60_000;
/// Maximum number of causes followed from one observation.
const MAX_CAUSE_DEPTH: usize = 24;

/// Simulator events in columnar form, ordered by event number.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Events {
    /// Times in microseconds, delta-encoded.
    t: Vec<u64>,
    /// Index of each event's process in the page's list; -1 for none.
    n: Vec<i32>,
    /// Kind of each event, as one letter.
    w: String,
    /// Index of each event's message name in `messages`; -1 if the event is not a message.
    m: Vec<i32>,
    /// Distinct message names.
    messages: Vec<String>,
    /// Index of each event's cause; -1 if there is none, -2 if it is omitted.
    c: Vec<i64>,
    /// Column index by event number.
    #[serde(skip)]
    indices: BTreeMap<u64, usize>,
}

/// Index value for a missing event or cause.
const NONE: i64 = -1;
/// Index value for a cause that is omitted from the page.
const OMITTED: i64 = -2;

impl Events {
    /// Collects the `observed` events, given by number, and their causes.
    pub fn with_causes(
        causal_log: &CausalLog,
        observed: impl Iterator<Item = u64>,
        node_index: impl Fn(NodeId) -> i32,
    ) -> Events {
        // The cause of each included event, both by number.
        let mut included: BTreeMap<u64, Option<u64>> = BTreeMap::new();
        for event in observed {
            include_chain(causal_log, event, &mut included);
        }
        let indices: BTreeMap<u64, usize> =
            (0..).zip(included.keys()).map(|(index, id)| (*id, index)).collect();
        let mut events = Events::default();
        let mut last_t = 0;
        for (&id, cause) in &included {
            let Some(event) = causal_log.get(id) else { continue };
            let t = event.time.nanos() / 1_000;

            events.t.push(t - last_t);
            events.n.push(event.node.map_or(-1, &node_index));
            events.w.push(kind_letter(event.kind));
            let message = causal_log.message(id).map_or(-1, |name| events.intern_message(name));
            events.m.push(message);
            events.c.push(match cause {
                None => NONE,
                Some(cause) => indices.get(cause).map_or(OMITTED, |index| *index as i64),
            });
            last_t = t;
        }
        Events { indices, ..events }
    }

    fn intern_message(&mut self, name: &str) -> i32 {
        let known = self.messages.iter().position(|known| known == name);
        known.unwrap_or_else(|| {
            self.messages.push(name.to_string());
            self.messages.len() - 1
        }) as i32
    }

    /// Returns the index of an event, or -1 if it is not included.
    pub fn index_of(&self, event: u64) -> i64 {
        self.indices.get(&event).map_or(NONE, |index| *index as i64)
    }
}

/// Includes an event and its causes, back to an event that is already included.
fn include_chain(causal_log: &CausalLog, event: u64, included: &mut BTreeMap<u64, Option<u64>>) {
    let mut next = Some(event);
    for _ in 0..MAX_CAUSE_DEPTH {
        let Some(event) = next.filter(|event| !included.contains_key(event)) else { return };
        let Some(recorded) = causal_log.get(event).filter(|_| included.len() < MAX_EVENTS) else {
            return;
        };
        included.insert(event, recorded.cause);
        next = recorded.cause;
    }
}

/// Returns the letter that `timeline.js` uses for a kind of event.
const fn kind_letter(kind: CausalKind) -> char {
    match kind {
        CausalKind::Kernel => 'k',
        CausalKind::Start => 's',
        CausalKind::Message => 'm',
        CausalKind::Connection => 'c',
        CausalKind::Posted => 'p',
        CausalKind::Timer => 't',
        CausalKind::Disk => 'd',
        CausalKind::Exit => 'x',
    }
}
