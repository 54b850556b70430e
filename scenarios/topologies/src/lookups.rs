//! Word count behind a bolt that batches tuples and acks them manually.
//!
//! `lookup` queries an external system for many words at once. Until then it buffers the words in a
//! field and does not ack them. Some queries fail, and their words are replayed. The size of each
//! batch goes to `sizes` unanchored, because it may be lost.

use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::time::Timer;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::{DEFAULT_STREAM, Declarer};
use stormglass_api::tuple::{MessageId, Tuple};
use stormglass_api::value::Value;
use stormglass_sim::settings::settings;
use stormglass_sim::time::Span;

use super::words::{Count, Words};

const SIZES: &str = "sizes";

/// Lookups in batches.
#[settings]
#[derive(Clone, PartialEq, Debug)]
pub struct Lookups {
    /// Number of words that are looked up at once.
    #[setting(default = 20, draw = "1|3")]
    pub batch: u32,
    /// One in this many lookups fails.
    #[setting(default = 50)]
    pub failing: u32,
    /// Whether tick tuples end a batch instead of timers. The tuple with its size is then anchored
    /// to all its words.
    #[setting(default = false)]
    pub ticks: bool,
}

/// A batch that is not full is looked up after this time, in milliseconds.
const LINGER: i64 = 50;
const TICK: Span = Span::millis(100);

/// Buffers words without acking them, then looks up a whole batch and acks or fails its words.
#[derive(Clone, Debug)]
pub struct WordLookup {
    batch_size: usize,
    fail_one_in: u64,
    has_ticks: bool,
    waiting: Vec<(MessageId, Value)>,
}

impl WordLookup {
    fn look_up(&mut self, cx: &mut dyn BoltContext) {
        let batch = std::mem::take(&mut self.waiting);
        if batch.is_empty() {
            return;
        }
        if cx.random().is_multiple_of(self.fail_one_in) {
            return batch.iter().for_each(|(id, _)| cx.fail(*id));
        }
        let size = [Value::from(batch.len() as i64)];
        if self.has_ticks {
            cx.emit_with_anchors(&Vec::from_iter(batch.iter().map(|(id, _)| *id)), SIZES, &size);
        }
        for (id, word) in &batch {
            cx.emit_anchored(Some(*id), DEFAULT_STREAM, std::slice::from_ref(word));
            cx.ack(*id);
        }
        if !self.has_ticks {
            cx.emit_anchored(None, SIZES, &size);
        }
    }
}

impl Bolt for WordLookup {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word"]).named_stream(SIZES, &["words"]);
        match self.has_ticks {
            true => declarer.ticks(TICK).manual_ack(),
            false => declarer.processing_timers().manual_ack(),
        };
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        self.waiting.push((tuple.id, tuple.values[0].clone()));
        if self.waiting.len() >= self.batch_size {
            self.look_up(cx);
        } else if !self.has_ticks {
            // Convert nanoseconds to milliseconds, and set the timer to the next multiple of
            // `LINGER`.
            let now = cx.stamp() / 1_000_000;
            cx.set_processing_timer((now / LINGER + 1) * LINGER);
        }
        Ok(())
    }
    fn on_tick(&mut self, cx: &mut dyn BoltContext) -> Outcome {
        self.look_up(cx);
        Ok(())
    }
    fn on_timer(&mut self, _: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        self.look_up(cx);
        Ok(())
    }
}

/// `words` -> `lookup` by word -> `count` by word -> `publish`, and the batch sizes to `sizes`.
pub fn topology(settings: &Lookups) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("word-lookup");
    builder.spout("words", Words, 2);
    let batch_size = settings.batch.max(1) as usize;
    let fail_one_in = u64::from(settings.failing.max(1));
    let lookup =
        WordLookup { batch_size, fail_one_in, has_ticks: settings.ticks, waiting: Vec::new() };
    builder.bolt("lookup", lookup, 2).fields("words", &["word"]);
    builder.bolt("count", Count, 4).fields("lookup", &["word"]);
    builder.sink("publish", 2).shuffle("count").key(&["word"]);
    builder.sink("sizes", 1).shuffle_stream("lookup", SIZES);
    builder
}
