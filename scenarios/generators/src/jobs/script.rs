//! Generates Flink SQL scripts: the views of `query` between source and sink tables, with settings
//! and hints.
//!
//! A script allows only the hazards that its features have by Flink's design. It is assembled from
//! fragments, which are weighted alternative pieces of SQL. They are in `settings`, `tables` and
//! `inserts`. `recordings` adds statements whose results are known in advance, and `plan_rules`
//! checks the plan before the run.

use std::collections::BTreeSet;

use self::inserts::{ARRIVALS, CONFLICTS, PLAIN, RESULTS, UNIQUE};
pub(super) use self::plan_rules::check_plan;
pub use self::recordings::RecordedScript;
use self::settings::{DEFINITIONS, SETTINGS};
use self::tables::{CHANGES, KEYED_SINKS, SINKS, SOURCES, TABLES};
use super::draft::{Draft, Weighted};
use super::fragment::{Fragment, Property};
use super::query::{QuerySource, Script, fill};
use super::records;
use super::series::Series;

mod inserts;
mod plan_rules;
mod recordings;
mod settings;
mod tables;

/// The name under which a generated job stores its script in `scripts`.
pub const GENERATED_SCRIPT: &str = "generated-job";

/// The alternatives for one `INSERT`.
struct InsertKind {
    dimension: &'static str,
    queries: &'static [Fragment],
    sinks: &'static [&'static [Fragment]],
}

const OF_A_VIEW: InsertKind = InsertKind { dimension: "result", queries: PLAIN, sinks: &[SINKS] };
const OF_A_RESULT: InsertKind =
    InsertKind { dimension: "result", queries: RESULTS, sinks: &[SINKS, KEYED_SINKS] };
const OF_ARRIVALS: InsertKind =
    InsertKind { dimension: "order of arrival", queries: ARRIVALS, sinks: &[SINKS, KEYED_SINKS] };

const INSERTS: &[InsertKind] = &[
    OF_A_VIEW,
    OF_A_VIEW,
    OF_A_VIEW,
    OF_A_VIEW,
    InsertKind { dimension: "result with a key", queries: UNIQUE, sinks: &[KEYED_SINKS] },
    OF_A_RESULT,
    OF_ARRIVALS,
];

/// Draws a script with two sources, seven queries, and recorded jobs. A tiny script has two
/// queries, or the operator pairs that its number selects.
pub(super) fn draw(draft: &mut Draft<'_>) {
    records::draw_times(draft);
    let mut writer = ScriptWriter { draft, script: Script::default(), drawn: Vec::new() };
    let definitions = writer.text("definitions", DEFINITIONS);
    writer.script.statements.push(definitions);
    let settings =
        Vec::from_iter(SETTINGS.iter().map(|(name, fragments)| writer.text(name, fragments)));
    let kinds = [("events", 1, &[][..]), ("others", 2, SOURCES), ("changes", 4, CHANGES)];
    writer.add_source("a", &kinds[..1]);
    writer.add_source("b", &kinds);
    // Recorded jobs come first, so that the drawn settings do not apply to them.
    if !writer.draft.is_tiny() {
        writer.script.statements.extend(recordings::draw(writer.draft));
    }
    writer.script.statements.extend(settings);
    let mut inserts = match writer.draft.position.series {
        Series::Large => writer.inserts(INSERTS),
        Series::Plans => {
            let views = writer.script.enumerate_views(writer.draft);
            views.iter().map(|(view, has_key)| writer.copy(view, *has_key)).collect()
        }
        _ => writer.inserts(&[OF_A_RESULT, OF_ARRIVALS]),
    };
    // Every topic needs a reader.
    for source in std::mem::take(&mut writer.script.unread) {
        inserts += &writer.copy(&source, false);
    }
    writer.add_tables_of(&inserts);
    writer.script.statements.push(inserts);
    writer.finish();
}

struct ScriptWriter<'d, 'a> {
    draft: &'d mut Draft<'a>,
    script: Script,
    /// The fragments so far. Their properties constrain later draws, and their hazards are allowed.
    drawn: Vec<Fragment>,
}

impl ScriptWriter<'_, '_> {
    /// Draws and records a fragment. A batch script gets none that works only in streaming mode.
    fn fragment(&mut self, dimension: &'static str, fragments: &[Fragment]) -> Fragment {
        let mut fragments = fragments.to_vec();
        fragments.retain(|entry| {
            entry.property != Property::StreamingOnly || !self.has(Property::Batch)
        });
        let fragment = Fragment::draw(self.draft, dimension, &fragments);
        self.drawn.push(fragment);
        fragment
    }

    /// Draws a fragment, and returns its SQL with all random choices resolved.
    fn text(&mut self, dimension: &'static str, fragments: &[Fragment]) -> String {
        let fragment = self.fragment(dimension, fragments);
        fill(self.draft, fragment.sql)
    }

    fn has(&self, property: Property) -> bool {
        self.drawn.iter().any(|fragment| fragment.property == property)
    }

    /// Declares a table `(k, v, ts)`, and draws its records. With a local time zone, its event time
    /// is a `TIMESTAMP_LTZ`.
    fn add_source(&mut self, name: &str, kinds: &[Weighted<&'static [Fragment]>]) {
        let (fragments, key) = (self.draft.weighted("source", kinds), format!("topics.{name}"));
        let time = match self.has(Property::LocalTime) {
            true => "lt AS CAST(ts AS TIMESTAMP_LTZ(3)), WATERMARK FOR lt AS lt{watermark delay}",
            false => "WATERMARK FOR ts AS ts{watermark delay}",
        };
        let columns = if fragments.is_empty() {
            records::draw_topic(self.draft, &key, None);
            if self.draft.weighted("pace", &[("rate", 5, false), ("recorded", 1, true)]) {
                self.draft.set(&format!("{key}.pace"), "'recorded'");
            }
            let options = "'connector' = 'kafka', 'format' = 'csv', 'csv.null-literal' = ''";
            format!("v INT, ts TIMESTAMP(3), {time})\n    WITH ({options}")
        } else {
            let Fragment { sql, generator, property, .. } =
                self.fragment("source table", fragments);
            match generator {
                "" => self.draft.set(&key, GENERATED_ROWS),
                _ if property == Property::SkipsOffsets => self.draft.set(&key, topic(generator)),
                _ => records::draw_topic(self.draft, &key, Some(generator)),
            }
            format!("ts TIMESTAMP(3), {time},\n    {sql}")
        };
        let columns = fill(self.draft, &columns);
        self.script.statements.push(format!("CREATE TABLE {name} (k INT, {columns});"));
        let name = match self.has(Property::LocalTime) {
            true => self.script.view(&format!("SELECT k, v, lt AS ts FROM {name}")),
            false if self.has(Property::UnstableMetadata) => {
                self.script.view(&format!("SELECT k, v, ts FROM {name}"))
            }
            false => name.to_string(),
        };
        self.script.add_source(QuerySource { name, has_updates: fragments == CHANGES });
    }

    fn inserts(&mut self, kinds: &[InsertKind]) -> String {
        let inserts =
            (1..).zip(kinds).map(|(number, kind)| self.insert(&format!("s{number}"), kind));
        Vec::from_iter(inserts).join("\n")
    }

    /// Declares a sink for the rows of a view. Returns the `INSERT`.
    fn copy(&mut self, view: &str, has_key: bool) -> String {
        let sink = self.text("sink table", if has_key { KEYED_SINKS } else { &SINKS[..1] });
        self.script.statements.push(format!("CREATE TABLE of_{view} (k INT, v INT{sink});"));
        let conflict = if has_key { " ON CONFLICT DO DEDUPLICATE" } else { "" };
        format!("\nINSERT INTO of_{view} SELECT k, v, 'x' FROM {view}{conflict};")
    }

    /// Declares a sink and the views of its query. Returns the `INSERT`.
    fn insert(&mut self, name: &str, kind: &InsertKind) -> String {
        let sinks = *self.draft.pick(kind.sinks);
        let (sink, has_key) = (self.fragment("sink table", sinks), sinks == KEYED_SINKS);
        let table = format!("CREATE TABLE {name} (k INT, v <<INT|BIGINT>>{});", sink.sql);
        self.script.statements.push(fill(self.draft, &table));
        let result = self.fragment(kind.dimension, kind.queries);
        let conflict = match has_key && result.property != Property::NoConflictClause {
            true => self.fragment("conflict", CONFLICTS),
            false => Fragment::NONE,
        };
        // Several rows may then have the same sink key, which is a hazard without `ON CONFLICT`.
        if has_key && kind.queries != UNIQUE && conflict.sql.is_empty() {
            self.drawn.push(Fragment { hazard: "sink-key", ..Fragment::NONE });
        }
        let mut query = fill(self.draft, result.sql);
        // `{r}` stands for the input of the query: a source, or a chain of random views.
        if query.contains("{r}") {
            let is_direct = conflict.property == Property::NeedsWatermarks
                || kind.queries != PLAIN && self.draft.between(0, 1) == 0;
            let input = match is_direct {
                true => self.script.source(self.draft, |_| true).name,
                false => self.script.draw_views(self.draft),
            };
            let filter = if has_key { " WHERE k IS NOT NULL" } else { "" };
            let view = self.script.view(&format!("SELECT k, v FROM {input}{filter}"));
            query = query.replace("{r}", &view);
        }
        let parts = [sink.setting, result.setting, "INSERT INTO", name, &query, conflict.sql];
        format!("{};", parts.join(" ").trim())
    }

    /// Declares the auxiliary tables and functions that `inserts` mention, and gives the tables
    /// records.
    fn add_tables_of(&mut self, inserts: &str) {
        for table in TABLES.iter().filter(|table| inserts.contains(table.name)) {
            self.drawn.push(*table);
            self.script.statements.push(fill(self.draft, table.sql));
            let key = format!("topics.{}", table.name);
            match table.generator {
                _ if table.property == Property::Function => {}
                "" => self.draft.set(&key, GENERATED_ROWS),
                generator if self.draft.is_tiny() => {
                    records::draw_topic(self.draft, &key, Some(generator));
                    self.draft.set(&format!("{key}.partitions"), 1);
                    self.draft.job.settings.remove(&format!("{key}.shares"));
                }
                generator => self.draft.set(&key, topic(generator)),
            }
            // A versioned table without deletes keeps each key's history to the end.
            if table.name == "versions" && self.draft.job.seed.is_multiple_of(3) {
                self.draft.add("topology.facts", "'versions: never deleted'");
            }
        }
    }

    /// Stores the script and its allowed hazards in the scenario.
    fn finish(mut self) {
        let mut hazards = BTreeSet::from_iter(self.drawn.iter().map(|fragment| fragment.hazard));
        hazards.remove("");
        // The job tests the built-in engine, which accepts more scripts than Flink does.
        hazards.insert("flink-refusal");
        self.draft.set("allow-hazards", format!("{:?}", Vec::from_iter(hazards)));
        self.draft.set("topology.script", format!("'{GENERATED_SCRIPT}'"));
        self.script.statements.retain(|statement| !statement.is_empty());
        let text = self.script.statements.join("\n").replace('\\', r"\\").replace("\"\"", r#""\""#);
        self.draft.set(&format!("scripts.{GENERATED_SCRIPT}"), format!("\"\"\"\n{text}\n\"\"\""));
    }
}

const GENERATED_ROWS: &str = "{ rate = '12/s', rows.count = 72 }";

fn topic(generator: &str) -> String {
    let generator = format!("generator = {{ name = '{generator}', limit = 60 }}");
    format!("{{ {generator}, rate = '10/s', partitions = 1 }}")
}
