//! Tests a user-defined source: a mailbox that deletes the records that a checkpoint has covered.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass::connector::*;
use stormglass::prelude::untyped::*;

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
enum Bug {
    Nothing,
    /// The mailbox deletes a record as soon as the task asks for the next one.
    EarlyDeletion,
    /// The mailbox stores a record again when its producer repeats it.
    RepeatsStored,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct MailboxSettings {
    bug: Bug,
}

impl Connector for MailboxSettings {
    fn process(&self, setup: &ServiceSetup<'_>) -> Box<dyn ServiceProcess> {
        let records = match self.bug {
            Bug::RepeatsStored => setup.input.with_duplicates(),
            _ => setup.input.clone(),
        };
        Box::new(Mailbox { starts: vec![0; records.partitions.len()], records })
    }

    fn source(&self, _: &SourceSetup<'_>) -> Result<Box<dyn SourceReader>, String> {
        Ok(Box::new(MailboxReader(self.bug)))
    }
}

/// Deletes the records before these positions.
#[derive(Debug, Encode)]
struct Delete(Vec<Root>);

impl MessageBody for Delete {}

#[derive(Clone, Debug)]
struct Mailbox {
    records: InputLog,
    /// First offset of each partition that is not deleted.
    starts: Vec<u64>,
}

impl ServiceProcess for Mailbox {
    fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        let Event::Received { conn, message: Message::Service(request), .. } = event else {
            return;
        };
        for next in request.body::<Delete>().iter().flat_map(|delete| &delete.0) {
            let start = &mut self.starts[usize::from(next.partition().0)];
            *start = next.offset().max(*start);
        }
        let Some(fetch) = request.body::<Fetch>() else { return };
        let mut reply = Records::reply(fetch, &self.records, Vec::new());
        for &(partition, from) in &fetch.from {
            let at = usize::from(partition.0);
            let to = self.records.partitions[at].end_within(from, fetch.limit.into(), cx.elapsed());
            if from < self.starts[at] {
                reply.trimmed.push((partition, from, self.starts[at]));
            } else if from < to {
                reply.ranges.push((partition, from, to));
            }
        }
        drop(cx.write(conn, Message::service(request.client, reply)));
    }
}

#[derive(Clone, Debug)]
struct MailboxReader(Bug);

impl SourceReader for MailboxReader {
    fn kind(&self) -> SourceKind {
        SourceKind::OrderedQueue
    }

    fn fetch(&mut self, fetch: Fetch, cx: &mut SourceContext) {
        if self.0 == Bug::EarlyDeletion {
            cx.send(Delete(
                fetch.from.iter().map(|&(partition, next)| Root::new(partition, next)).collect(),
            ));
        }
        cx.send(fetch);
    }

    fn on_checkpoint_completed(&mut self, positions: &[Root], cx: &mut SourceContext) {
        cx.send(Delete(positions.to_vec()));
    }
}

fn simulation(bug: &str) -> Simulation {
    let setting = format!("services.mailbox.bug={bug}");
    Simulation::set("tests/it/api/own_source/mailbox.toml", &[&setting])
        .with(Registry::default().with_connector::<MailboxSettings>("mailbox"))
        .cases_into(std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join(bug))
}

#[test]
fn a_correct_source_of_ones_own_passes() {
    let simulation = simulation("Nothing");
    simulation.passes(1..2);
    let run = simulation.run(0);
    assert_eq!((run.rows("publish").len(), run.outcome.effective_faults()), (300, 2));
}

#[test]
fn the_checkers_find_the_bugs_of_a_source() {
    for (bug, invariant) in [("EarlyDeletion", "no-loss"), ("RepeatsStored", "legal-order")] {
        let run = simulation(bug).run(0);
        let mut violated =
            run.outcome.violations().iter().map(|violation| violation.invariant().name());
        assert!(violated.any(|name| name == invariant), "{}", run.page);
    }
}
