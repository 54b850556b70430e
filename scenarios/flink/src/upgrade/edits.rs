//! The differences between two versions of a script that need no run.

use std::collections::BTreeSet;
use std::ops::Range;

use stormglass_sql_formats::table::description::{ColumnOrigin, TableDescription};
use stormglass_sql_plan::job::Insert;
use stormglass_sql_plan::{Script, SqlType};
use stormglass_sql_syntax::{Definition, ParsedStatement, Statement};

pub use super::definitions::ScriptVersion;
use super::definitions::{all_pairs, is_same_insert, unguarded_casts};

/// Beginnings of the options of tables that change only speed or access.
const TUNING: [&str; 12] = [
    "sink.buffer-flush.",
    "sink.bulk-flush.",
    "sink.max-retries",
    "sink.parallelism",
    "scan.parallelism",
    "scan.fetch-size",
    "rows-per-second",
    "username",
    "password",
    "properties.sasl.",
    "properties.ssl.",
    "properties.security.",
];

/// A sink in both versions.
#[derive(Clone, Debug)]
pub struct SinkPair {
    pub names: [String; 2],
    /// The place of its insert in the new script.
    pub location: Range<usize>,
    /// Whether any input gives the same final rows in both versions.
    pub has_same_definition: bool,
    /// Whether it reads, also indirectly, a table that an edited or new insert writes.
    pub has_edited_input: bool,
    /// The columns whose text only the new version casts in every row.
    pub new_casts: Vec<String>,
    pub added_columns: Vec<String>,
    pub removed_columns: Vec<String>,
    pub retyped_columns: Vec<(String, [SqlType; 2])>,
    pub has_other_key: bool,
}

/// A table in both versions, with the edits that final rows do not show.
#[derive(Clone, Debug)]
pub struct TableEdit {
    pub name: String,
    pub location: Range<usize>,
    /// Changed options that can bear on which records are read or written, or on their bytes.
    pub options: Vec<String>,
    /// The other changed options.
    pub tuning: Vec<String>,
    /// The format, if the fields have changed and it needs their schema or their order.
    pub rigid_format: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub struct ScriptEdits {
    pub sinks: Vec<SinkPair>,
    pub added_sinks: Vec<(String, Range<usize>)>,
    pub removed_sinks: Vec<String>,
    pub tables: Vec<TableEdit>,
    /// The statements that only the old or only the new script has, and whose effect is not
    /// simulated: jars, classes, catalogs, and the division into jobs.
    pub statements: [Vec<Range<usize>>; 2],
}

/// Returns the keys of the options that differ.
pub(super) fn changed_options([was, is]: [&TableDescription; 2]) -> BTreeSet<String> {
    let keys = was.options.iter().chain(&is.options).map(|option| option.key.as_str());
    let [before, after] = [was, is].map(|table| names(table, &table.partitioned_by));
    let keys = keys.filter(|key| was.option(key) != is.option(key));
    keys.chain((before != after).then_some("PARTITIONED BY")).map(String::from).collect()
}

fn names<'a>(table: &'a TableDescription, columns: &[usize]) -> Vec<&'a String> {
    columns.iter().map(|at| &table.columns[*at].name).collect()
}

/// Returns each source of the new script with the old one of its name, or else of its storage.
pub(super) fn source_pairs([old, new]: [&Script; 2]) -> Vec<[&TableDescription; 2]> {
    let earlier = old.sources();
    let pairs = new.sources().into_iter().filter_map(|is| {
        let named = earlier.iter().find(|was| was.name == is.name);
        Some([*named.or_else(|| earlier.iter().find(|was| was.storage == is.storage))?, is])
    });
    pairs.collect()
}

impl TableEdit {
    fn new(both @ [_, is]: [&TableDescription; 2]) -> TableEdit {
        let is_tuning = |key: &String| TUNING.iter().any(|start| key.starts_with(start));
        let (tuning, mut options): (Vec<_>, Vec<_>) =
            changed_options(both).into_iter().partition(is_tuning);
        if options.is_empty() && both[0].storage != is.storage {
            options.push("database".into());
        }
        let [before, after] = both.map(|table| {
            Vec::from_iter(table.columns.iter().filter(|it| it.origin == ColumnOrigin::Physical))
        });
        let formats = ["format", "value.format", "format.type"].map(|key| is.option(key));
        let rigid = formats.into_iter().flatten().find(|name| !name.ends_with("json"));
        TableEdit {
            name: is.declared_name.clone(),
            location: is.location_of(options.first().map_or("", String::as_str)).clone(),
            rigid_format: rigid.filter(|_| before != after).map(String::from),
            options,
            tuning,
        }
    }
}

/// The first insert into a sink, and its table.
type Writer<'a> = (&'a Insert, Option<&'a TableDescription>);

fn writers(script: &Script) -> Vec<Writer<'_>> {
    let mut seen = BTreeSet::new();
    let first = script.job.inserts.iter().filter(|insert| seen.insert(insert.sink.clone()));
    let target = |insert: &Insert| insert.target.map(|at| &*script.job.tables[at].description);
    first.map(|insert| (insert, target(insert))).collect()
}

impl SinkPair {
    fn new(versions: [&ScriptVersion<'_>; 2], writers: [Writer<'_>; 2]) -> SinkPair {
        let [was, is] = writers.map(|(insert, _)| insert);
        let type_in = |insert: &Insert, name: &str| {
            Some(insert.relation.columns.iter().find(|column| column.name == name)?.ty)
        };
        let only_in = |own: &Insert, other: &Insert| {
            let names = own.relation.columns.iter().map(|column| column.name.clone());
            Vec::from_iter(names.filter(|name| type_in(other, name).is_none()))
        };
        let retyped = is.relation.columns.iter().filter_map(|column| {
            let before = type_in(was, &column.name).filter(|ty| *ty != column.ty)?;
            Some((column.name.clone(), [before, column.ty]))
        });
        let keys = writers.map(|(_, table)| table.map(|table| names(table, &table.key)));
        let declared = writers.map(|(_, table)| {
            table.map(|table| Vec::from_iter(table.columns.iter().filter(|it| it.is_written())))
        });
        let inserts = [versions[0].inserts(&was.sink), versions[1].inserts(&is.sink)];
        let [before, after] = inserts.each_ref().map(|all| {
            BTreeSet::from_iter(all.iter().flat_map(|insert| unguarded_casts(&insert.relation)))
        });
        SinkPair {
            has_edited_input: false,
            // A column that is only renamed is no new risk.
            new_casts: (&after - &before)
                .into_iter()
                .filter(|_| after.len() > before.len())
                .collect(),
            names: [was.sink.clone(), is.sink.clone()],
            location: is.location.clone(),
            has_same_definition: keys[0] == keys[1]
                && declared[0] == declared[1]
                && all_pairs([&inserts[0], &inserts[1]], |[was, is]| {
                    is_same_insert(versions, [*was, *is])
                }),
            added_columns: only_in(is, was),
            removed_columns: only_in(was, is),
            retyped_columns: retyped.collect(),
            has_other_key: keys[0] != keys[1],
        }
    }
}

fn is_unsimulated(parsed: &ParsedStatement) -> bool {
    use Statement::{Create, Delimiter, PassedOver};
    match &parsed.statement {
        Ok(PassedOver(words)) => !["SHOW", "HELP", "SET"].contains(words),
        Ok(Create(_, _, Definition::Function(_) | Definition::Catalog(_)) | Delimiter) => true,
        _ => parsed.findings.overwrite.is_some(),
    }
}

impl ScriptEdits {
    fn mark_edited_inputs(&mut self, new: &ScriptVersion<'_>) {
        let storage = |at: usize| &new.script.job.tables[at].description.storage;
        let edited = self.sinks.iter().filter(|pair| !pair.has_same_definition);
        let mut unvisited = Vec::from_iter(edited.map(|pair| pair.names[1].clone()));
        unvisited.extend(self.added_sinks.iter().map(|(sink, _)| sink.clone()));
        while let Some(sink) = unvisited.pop() {
            let Some(written) = new.inserts(&sink)[0].target.map(storage) else { continue };
            for pair in self.sinks.iter_mut().filter(|pair| !pair.has_edited_input) {
                let inserts = new.inserts(&pair.names[1]).into_iter();
                let mut read = inserts.flat_map(|insert| insert.relation.scanned_tables());
                pair.has_edited_input = read.any(|at| storage(at) == written);
                unvisited.extend(pair.has_edited_input.then(|| pair.names[1].clone()));
            }
        }
    }

    pub fn new(versions @ [old, new]: [&ScriptVersion<'_>; 2]) -> ScriptEdits {
        let mut edits = ScriptEdits::default();
        let mut tables = source_pairs([old.script, new.script]);
        let mut earlier = writers(old.script);
        for writer @ (insert, table) in writers(new.script) {
            let is_renamed = |(was, before): &Writer<'_>| {
                new.inserts(&was.sink).is_empty()
                    && before.map(|it| &it.storage) == table.map(|it| &it.storage)
            };
            let named = earlier.iter().position(|(was, _)| was.sink == insert.sink);
            let Some(at) = named.or_else(|| earlier.iter().position(is_renamed)) else {
                edits.added_sinks.push((insert.sink.clone(), insert.location.clone()));
                continue;
            };
            let before = earlier.remove(at);
            tables.extend(before.1.zip(table).map(<[_; 2]>::from));
            edits.sinks.push(SinkPair::new(versions, [before, writer]));
        }
        edits.mark_edited_inputs(new);
        edits.removed_sinks = earlier.iter().map(|(insert, _)| insert.sink.clone()).collect();
        let mut seen = BTreeSet::new();
        tables.retain(|both| seen.insert(both.map(|table| &table.name)));
        edits.tables = tables.into_iter().map(TableEdit::new).collect();
        edits.statements = [[old, new], [new, old]].map(|[own, other]| {
            let exclusive = own.statements.iter().filter(|(parsed, words)| {
                is_unsimulated(parsed) && other.statements.iter().all(|(_, known)| known != words)
            });
            exclusive.map(|(parsed, _)| parsed.location.clone()).collect()
        });
        let mut jobs = Vec::new();
        for SinkPair { names, .. } in &edits.sinks {
            for (was, is) in old.inserts(&names[0]).into_iter().zip(new.inserts(&names[1])) {
                let (before, after) = (old.job_number(was), new.job_number(is));
                if jobs.iter().any(|&(earlier, later)| (earlier == before) != (later == after)) {
                    edits.statements[1].push(is.location.clone());
                }
                jobs.push((before, after));
            }
        }
        edits
    }
}
