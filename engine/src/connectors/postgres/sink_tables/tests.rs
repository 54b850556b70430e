use super::*;
use crate::api::builder::TopologyBuilder;
use crate::api::component::{Outcome, Record, Spout, SpoutContext};
use crate::api::stream::Declarer;
use crate::model::ids::Attempt;

#[derive(Clone, Debug)]
struct Words;

impl Spout for Words {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word"]);
    }
    fn next(&mut self, _: &Record, _: &mut dyn SpoutContext) -> Outcome {
        Ok(())
    }
}

const SINK: TaskId = TaskId(1);

fn database() -> Box<SinkDatabase> {
    let mut builder = TopologyBuilder::new("words");
    builder.spout("words", Words, 1);
    builder.sink("publish", 1).shuffle("words");
    SinkDatabase::new(Arc::new(builder.build().unwrap()))
}

fn id(number: u32) -> TransactionId {
    TransactionId { task: SINK, generation: Generation(1), attempt: Attempt(1), number }
}

fn row(database: &SinkDatabase, word: &str) -> SinkRow {
    let table = database.topology.component_of(SINK).id;
    let (generation, values) = (Generation(1), vec![word.into()]);
    SinkRow { table, key: None, task: SINK, generation, sequence: 0, values }
}

/// Replaying the log after a crash restores the same prepared, invisible transactions.
#[test]
fn what_is_prepared_survives_a_crash() {
    let mut before = database();
    for (number, word) in [(0, "ant"), (1, "bee"), (2, "cat")] {
        let row = row(&before, word);
        before.restore(id(number), &[row]);
    }
    let mut after = database();
    for frame in before.frames() {
        if let Frame::Inserted { id, rows } = frame {
            after.restore(id, &rows);
        }
    }
    assert_eq!(after.visible_rows().count(), 0);
    after.end(id(1), true);
    after.keep_only(&[id(2)]);
    after.end(id(0), true);
    assert_eq!(after.visible_rows().collect::<Vec<_>>(), [row(&after, "bee")]);
    assert_eq!(after.frames().len(), 2, "one is prepared, and one row is there");
}
