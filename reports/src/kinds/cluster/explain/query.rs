//! `explain --record` and `--key`: the lineage of records in any run.
//!
//! A *lineage* is the path of records through the job. A `Root` identifies an input record by
//! partition and offset.

use std::collections::BTreeSet;

use stormglass_api::ids::{Partition, Root};
use stormglass_api::topology::Component;
use stormglass_format::problem::Diagnostic;
use stormglass_scenarios::run::Setup;
use stormglass_scenarios::trace::key_text;
use stormglass_sim::settings::suggest;
use stormglass_studies::failure::explain::record_lineage::{self, LineageEvent};

use super::{ExplainArgs, lineage_section};
use crate::command::progress::StatusLine;
use crate::command::result::CommandResult;
use crate::command::to_json;
use crate::summary::Report;
use crate::text::lineage::LineageWriter;
use crate::text::words::{self, plural};

/// Number of keys that an error gives as examples.
const EXAMPLE_KEYS: usize = 5;

/// Repeats the run with tracing of the requested records or key, and reports their lineage in each
/// deployment that handled them.
pub(super) fn answer(mut setup: Setup, args: &ExplainArgs) -> Result<CommandResult, Diagnostic> {
    let records = args.records.iter().map(|text| parse_record(&setup, text));
    setup.focus.records = records.collect::<Result<_, _>>()?;
    setup.focus.keys.extend(args.key.clone());
    let progress = StatusLine::start();
    progress.show("tracing the run");
    let outcome = record_lineage::run_focused(setup.clone());
    drop(progress);
    let report = Report::of_run(&setup, &outcome, "");
    let writers = LineageWriter::by_deployment(&report, args.all);
    let Some(writer) = writers.last() else {
        let problem = Diagnostic::new(&args.scenario, "the job never starts");
        return Err(problem.help("`run` or `replay` says why"));
    };
    if let Some(root) =
        setup.focus.records.iter().find(|root| writer.trace.record(**root).is_none())
    {
        let records =
            plural(writer.trace.log.partitions[usize::from(root.partition().0)].len(), "record");
        let problem = Diagnostic::new(
            "--record",
            format!("there is no record {}", setup.topology.record_name(*root)),
        );
        return Err(problem.help(format!("its partition has {records}; offsets start at 0")));
    }
    let find = |writer: &LineageWriter<'_>| match &args.key {
        Some(_) => writer.finder.of_keys(&setup.focus),
        None => writer.finder.of_records(setup.focus.records.clone()),
    };
    let mut lineages = Vec::from_iter(writers.iter().map(|writer| (writer, find(writer))));
    lineages.retain(|(_, lineage)| {
        lineage.events.iter().any(|event| matches!(event.1, LineageEvent::Entry(_)))
    });
    if let Some(key) = args.key.as_ref()
        && lineages.is_empty()
    {
        let keys = BTreeSet::from_iter(
            writer.trace.steps().filter_map(|(_, step)| key_text(&setup.topology, step)),
        );
        let help = match Vec::from_iter(keys.into_iter().take(EXAMPLE_KEYS)).join("`, `") {
            keys if keys.is_empty() => {
                "no tuple of this run is grouped by a key: use --record".to_string()
            }
            keys => format!("write a key or its first values, such as `{keys}`"),
        };
        return Err(
            Diagnostic::new("--key", format!("no component gets the key `{key}`")).help(help)
        );
    }
    if lineages.is_empty() {
        lineages.push((writer, find(writer)));
    }
    let text = match args.json {
        true => {
            let lines =
                Vec::from_iter(lineages.iter().flat_map(|(writer, lineage)| writer.lines(lineage)));
            to_json(&serde_json::json!({ "verdict": outcome.verdict.name(), "lineage": lines }))
        }
        false => {
            let mut page = report.headline();
            page.extend(lineages.iter().map(|(writer, lineage)| {
                lineage_section(
                    &writer.title(lineage),
                    &writer.lines(lineage),
                    args.all,
                    report.terminal,
                )
            }));
            page.text(report.terminal)
        }
    };
    let mut result = CommandResult::new(text, outcome.verdict);
    if let Some(at) = writers.iter().find_map(|writer| writer.trace.ends_at) {
        result.notes +=
            &format!("note: steps after {} exceed the trace's memory limit\n", words::instant(at));
    }
    Ok(result)
}

/// Returns the spout with this name, or else that of the SQL table with this topic.
fn reader_of<'a>(setup: &'a Setup, name: &str) -> Option<&'a Component> {
    let spout = |name: &str| setup.topology.spouts().find(|spout| spout.name == name);
    spout(name).or_else(|| {
        let mut tables = setup.scenario.origin.script()?.script().sources().into_iter();
        spout(&tables.find(|table| table.option("topic") == Some(name))?.name)
    })
}

/// Parses `TOPIC:PARTITION:OFFSET`, or a record as reports name it: `orders/p0@17`. The topic can
/// be left out if there is only one, and a spout's name stands for its topic.
fn parse_record(setup: &Setup, text: &str) -> Result<Root, Diagnostic> {
    let error = |message: String, help: String| Diagnostic::new("--record", message).help(help);
    let topology = &setup.topology;
    let mut parts = text.rsplitn(3, [':', '/', '@']);
    // A `Root` has 48 bits for the offset.
    let offset =
        parts.next().and_then(|part| part.parse::<u64>().ok()).filter(|offset| *offset < 1 << 48);
    let number = parts.next().and_then(|part| part.trim_start_matches('p').parse::<usize>().ok());
    let partitions = (0..setup.log.partitions.len() as u16).map(Partition);
    let topics =
        BTreeSet::from_iter(partitions.clone().map(|partition| topology.topic_name(partition)));
    let only_topic = topics.first().copied().filter(|_| topics.len() == 1);
    let (Some(topic), Some(number), Some(offset)) = (parts.next().or(only_topic), number, offset)
    else {
        let example = format!("{}:0:17", topology.topic_name(Partition(0)));
        return Err(error(
            format!("`{text}` is not a record"),
            format!("write TOPIC:PARTITION:OFFSET, such as {example}"),
        ));
    };
    let in_topic = match reader_of(setup, topic) {
        Some(spout) => Vec::from_iter(partitions.filter(|id| spout.partitions.contains(&id.0))),
        None => Vec::from_iter(partitions.filter(|id| topology.topic_of(*id).0 == topic)),
    };
    match in_topic.get(number) {
        Some(partition) => Ok(Root::new(*partition, offset)),
        None if in_topic.is_empty() => {
            let names = BTreeSet::from_iter(
                topology.spouts().map(|spout| spout.name.as_str()).chain(topics),
            );
            Err(error(
                format!("the job reads no topic `{topic}`"),
                suggest(topic, names, "topics and sources"),
            ))
        }
        None => Err(error(
            format!("`{topic}` has no partition {number}"),
            format!("it has {}, numbered from 0", plural(in_topic.len() as u64, "partition")),
        )),
    }
}
