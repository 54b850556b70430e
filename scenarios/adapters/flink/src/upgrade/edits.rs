//! The differences between two versions of a script that can be found without running them.
//!
//! Tables and sinks are paired across the versions by name or by storage location. In each pair,
//! the old one comes first.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use stormglass_sql_formats::table::description::{ColumnOrigin, TableDescription};
use stormglass_sql_plan::job::Insert;
use stormglass_sql_plan::{Script, SqlType, TableOption, is_secret_name};
use stormglass_sql_syntax::{Definition, ParsedStatement, Statement};

pub use super::definitions::ScriptVersion;
use super::definitions::{PlanComparison, unguarded_casts};

/// Prefixes of table options that affect only performance or access.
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
    /// Changed options that can affect which records are read or written, or their bytes.
    pub options: Vec<String>,
    /// The other changed options.
    pub tuning: Vec<String>,
    /// The format, if the fields have changed and it needs their schema or their order.
    pub rigid_format: Option<String>,
    /// Whether only the old table hides the rows of a failed attempt.
    pub loses_transactions: bool,
}

#[derive(Clone, Debug, Default)]
pub struct ScriptEdits {
    pub sinks: Vec<SinkPair>,
    pub added_sinks: Vec<(String, Range<usize>)>,
    pub removed_sinks: Vec<String>,
    pub tables: Vec<TableEdit>,
    /// The statements that only the old or only the new script has, and whose effect is not
    /// simulated: jars, classes, and changed catalogs.
    pub statements: [Vec<Range<usize>>; 2],
}

/// Returns the keys of the options that differ.
pub(super) fn changed_options([old_table, new_table]: [&TableDescription; 2]) -> BTreeSet<String> {
    let keys = old_table.options.iter().chain(&new_table.options).map(|option| option.key.as_str());
    let [before, after] = [old_table, new_table].map(|table| names(table, &table.partitioned_by));
    // A masked password has the length of the real one.
    let parts = |value: &str| {
        Vec::from_iter(value.split('*').filter(|part| !part.is_empty()).map(String::from))
    };
    let keys =
        keys.filter(|key| old_table.option(key).map(parts) != new_table.option(key).map(parts));
    keys.chain((before != after).then_some("PARTITIONED BY")).map(String::from).collect()
}

fn names<'a>(table: &'a TableDescription, columns: &[usize]) -> Vec<&'a String> {
    columns.iter().map(|at| &table.columns[*at].name).collect()
}

/// Scores how well a table of the new script matches an old one, if at all. `others` are the tables
/// that the new script has in the same role.
fn likeness<'a>(
    [old_table, new_table]: [&TableDescription; 2],
    mut others: impl Iterator<Item = &'a TableDescription>,
) -> Option<[bool; 3]> {
    let (has_name, has_storage) = (
        old_table.declared_name == new_table.declared_name,
        old_table.storage == new_table.storage,
    );
    let is_kept = |table: &TableDescription| {
        (&table.declared_name, &table.storage) == (&old_table.declared_name, &old_table.storage)
    };
    // An old table that survives unchanged cannot be paired with another one.
    let is_taken = !is_kept(new_table) && others.any(is_kept);
    (!is_taken && (has_name || has_storage)).then_some([
        has_name,
        has_storage,
        old_table.columns == new_table.columns,
    ])
}

/// Returns each source of the new script with the old one of its name, or else of its storage.
pub(super) fn source_pairs([old, new]: [&Script; 2]) -> Vec<[&TableDescription; 2]> {
    let (earlier, later) = (old.sources(), new.sources());
    let pairs = later.iter().copied().filter_map(|new_table| {
        let rank = |old_table: &&TableDescription| {
            Some((
                likeness([old_table, new_table], later.iter().copied())?,
                old_table.options == new_table.options,
                old_table.name == new_table.name,
            ))
        };
        let best = earlier
            .iter()
            .copied()
            .filter(|old_table| rank(old_table).is_some())
            .max_by_key(rank)?;
        Some([best, new_table])
    });
    pairs.collect()
}

/// Infers values for the placeholders in each version's table options, by matching each option
/// against its value in the other version.
pub fn implied_values(scripts: [&Script; 2]) -> [BTreeMap<String, String>; 2] {
    let targets = sink_pairs(scripts)
        .into_iter()
        .filter_map(|[old_writer, new_writer]| Some([old_writer.1?, new_writer.1?]));
    let (placeholder, mut values) =
        (crate::regex(r"\$\{([^}]+)\}"), [BTreeMap::new(), BTreeMap::new()]);
    for tables in source_pairs(scripts).into_iter().chain(targets) {
        for TableOption { key, value: new, .. } in &tables[1].options {
            let Some(old) = tables[0].option(key).filter(|old| old != new) else { continue };
            let (side, template, known) =
                if new.contains("${") { (1, &**new, old) } else { (0, old, &**new) };
            let fixed = Vec::from_iter(placeholder.split(template).map(regex_lite::escape));
            let Some(captures) =
                crate::regex(&format!(r"\A{}\z", fixed.join("(.*)"))).captures(known)
            else {
                continue;
            };
            for (name, value) in
                placeholder.captures_iter(template).zip(captures.iter().skip(1).flatten())
            {
                values[side].entry(name[1].to_string()).or_insert(value.as_str().to_string());
            }
        }
    }
    values
}

impl TableEdit {
    fn new(both @ [_, new_table]: [&TableDescription; 2]) -> TableEdit {
        let is_tuning = |key: &String| TUNING.iter().any(|start| key.starts_with(start));
        let (tuning, mut options): (Vec<_>, Vec<_>) =
            changed_options(both).into_iter().partition(is_tuning);
        if options.is_empty() && both[0].storage != new_table.storage {
            options.push("database".into());
        }
        let [before, after] = both.map(|table| {
            Vec::from_iter(
                table.columns.iter().filter(|column| column.origin == ColumnOrigin::Physical),
            )
        });
        let formats = ["format", "value.format", "format.type"].map(|key| new_table.option(key));
        let rigid = formats.into_iter().flatten().find(|name| !name.ends_with("json"));
        TableEdit {
            name: new_table.declared_name.clone(),
            location: new_table.location_of(options.first().map_or("", String::as_str)).clone(),
            rigid_format: rigid.filter(|_| before != after).map(String::from),
            loses_transactions: both[0].is_transactional() && !new_table.is_transactional(),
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

/// Returns the sinks that both versions have. A query without a table is known by its name.
fn sink_pairs([old, new]: [&Script; 2]) -> Vec<[Writer<'_>; 2]> {
    let (mut earlier, later, mut pairs) = (writers(old), writers(new), Vec::new());
    for writer @ (insert, table) in later.iter().copied() {
        let rank = |(old_insert, old_table): &Writer<'_>| match old_table.zip(table) {
            Some(both) => Some((
                likeness(both.into(), later.iter().filter_map(|entry| entry.1))?,
                old_insert.sink == insert.sink,
            )),
            None => (old_insert.sink == insert.sink).then_some(([true; 3], true)),
        };
        let ranks = earlier.iter().map(rank).enumerate().filter(|(_, rank)| rank.is_some());
        pairs.extend(
            ranks.max_by_key(|(_, rank)| *rank).map(|(at, _)| [earlier.remove(at), writer]),
        );
    }
    pairs
}

/// Returns the numbers of the old and the new jobs that write the same sinks, in pairs.
pub fn job_pairs(scripts: [&Script; 2]) -> BTreeSet<[usize; 2]> {
    let mut pairs = BTreeSet::new();
    for writers in sink_pairs(scripts) {
        let [old, new] = [0, 1].map(|side| {
            let inserts = scripts[side].job.inserts.iter();
            inserts
                .filter(move |insert| insert.sink == writers[side].0.sink)
                .map(|insert| insert.job)
        });
        pairs.extend(old.zip(new).map(<[usize; 2]>::from));
    }
    pairs
}

impl SinkPair {
    fn new(
        versions: [&ScriptVersion<'_>; 2],
        writers: [Writer<'_>; 2],
        plans: &mut PlanComparison<'_>,
    ) -> SinkPair {
        let [old_insert, new_insert] = writers.map(|(insert, _)| insert);
        let type_in = |insert: &Insert, name: &str| {
            Some(insert.relation.columns.iter().find(|column| column.name == name)?.ty)
        };
        let only_in = |version: &Insert, other: &Insert| {
            let names = version.relation.columns.iter().map(|column| column.name.clone());
            Vec::from_iter(names.filter(|name| type_in(other, name).is_none()))
        };
        let retyped = new_insert.relation.columns.iter().filter_map(|column| {
            let before = type_in(old_insert, &column.name).filter(|ty| *ty != column.ty)?;
            Some((column.name.clone(), [before, column.ty]))
        });
        let keys = writers.map(|(_, table)| table.map(|table| names(table, &table.key)));
        let declared = writers.map(|(_, table)| {
            table.map(|table| {
                Vec::from_iter(table.columns.iter().filter(|column| column.is_written()))
            })
        });
        let inserts =
            [versions[0].inserts(&old_insert.sink), versions[1].inserts(&new_insert.sink)];
        let [before, after] = inserts.each_ref().map(|sink_inserts| {
            BTreeSet::from_iter(
                sink_inserts.iter().flat_map(|insert| unguarded_casts(&insert.relation)),
            )
        });
        SinkPair {
            has_edited_input: false,
            // A column that is only renamed is no new risk.
            new_casts: (&after - &before)
                .into_iter()
                .filter(|_| after.len() > before.len())
                .collect(),
            names: [old_insert.sink.clone(), new_insert.sink.clone()],
            location: new_insert.location.clone(),
            has_same_definition: keys[0] == keys[1]
                && declared[0] == declared[1]
                && inserts[0].len() == inserts[1].len()
                && inserts[0].iter().zip(&inserts[1]).all(|(old_insert, new_insert)| {
                    plans.is_same_insert(versions, [old_insert, new_insert])
                }),
            added_columns: only_in(new_insert, old_insert),
            removed_columns: only_in(old_insert, new_insert),
            retyped_columns: retyped.collect(),
            has_other_key: keys[0] != keys[1],
        }
    }
}

fn is_unsimulated(parsed: &ParsedStatement) -> bool {
    use Statement::{Create, PassedOver};
    match &parsed.statement {
        Ok(PassedOver(words)) => !["SHOW", "HELP", "SET"].contains(words),
        Ok(Create(_, _, Definition::Function(_))) => true,
        _ => parsed.findings.overwrite.is_some(),
    }
}

/// Returns a catalog with the options that say where it is: those without secrets.
fn catalog(parsed: &ParsedStatement) -> Option<(&str, BTreeMap<&str, &str>)> {
    let Ok(Statement::Create(name, _, Definition::Catalog(options))) = &parsed.statement else {
        return None;
    };
    let public = options.iter().filter(|option| !is_secret_name(&option.key));
    Some((&name.name.name, public.map(|option| (&*option.key, &*option.value)).collect()))
}

/// Whether the old script has a catalog with this name, but none with these options. A placeholder
/// is taken to keep its value.
fn is_moved_catalog(new: &ParsedStatement, old: &ScriptVersion<'_>) -> bool {
    let Some((name, new_options)) = catalog(new) else { return false };
    let is_alike = |old_options: &BTreeMap<&str, &str>| {
        let mut values = old_options
            .keys()
            .chain(new_options.keys())
            .map(|key| [old_options.get(key), new_options.get(key)]);
        values.all(|both| {
            both[0] == both[1] || both.iter().flatten().any(|value| value.contains("${"))
        })
    };
    let earlier = old.statements.iter().filter_map(|(parsed, _)| catalog(parsed));
    let earlier = Vec::from_iter(earlier.filter(|entry| entry.0 == name).map(|entry| entry.1));
    !earlier.is_empty() && !earlier.iter().any(is_alike)
}

impl ScriptEdits {
    /// Marks the sinks that read, directly or through other tables, what an edited or new insert
    /// writes.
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
                if pair.has_edited_input {
                    unvisited.push(pair.names[1].clone());
                }
            }
        }
    }

    pub fn new(versions @ [old, new]: [&ScriptVersion<'_>; 2]) -> ScriptEdits {
        let mut edits = ScriptEdits::default();
        let scripts = [old.script, new.script];
        let mut tables = source_pairs(scripts);
        let mut plans = PlanComparison::new(scripts);
        for both @ [old_writer, new_writer] in sink_pairs(scripts) {
            tables.extend(old_writer.1.zip(new_writer.1).map(<[_; 2]>::from));
            edits.sinks.push(SinkPair::new(versions, both, &mut plans));
        }
        let [removed, added] = [0, 1].map(|side| {
            let mut inserts =
                Vec::from_iter(writers(scripts[side]).into_iter().map(|writer| writer.0));
            inserts.retain(|insert| edits.sinks.iter().all(|pair| pair.names[side] != insert.sink));
            inserts
        });
        edits.added_sinks =
            added.iter().map(|insert| (insert.sink.clone(), insert.location.clone())).collect();
        edits.removed_sinks = removed.iter().map(|insert| insert.sink.clone()).collect();
        edits.mark_edited_inputs(new);
        let mut seen = BTreeSet::new();
        tables.retain(|both| seen.insert(both.map(|table| &table.name)));
        edits.tables = tables.into_iter().map(TableEdit::new).collect();
        edits.statements = [[old, new], [new, old]].map(|[version, other]| {
            let exclusive = version.statements.iter().filter(|(parsed, words)| {
                is_unsimulated(parsed) && other.statements.iter().all(|(_, known)| known != words)
            });
            exclusive.map(|(parsed, _)| parsed.location.clone()).collect()
        });
        let moved = new.statements.iter().filter(|(parsed, _)| is_moved_catalog(parsed, old));
        edits.statements[1].extend(moved.map(|(parsed, _)| parsed.location.clone()));
        edits
    }
}
