//! Generates the guide's reference pages from the declarations in the code, and checks that they
//! are up to date.
//!
//! A page marks each generated part with `<!-- generated: NAME -->` and `<!-- end -->`. The text
//! around these parts is written by hand.

mod commands;
mod limits;
mod markdown;
mod scenario_keys;
mod sql;
mod stubs;

use stormglass::cli::{self, ExitStatus};
use stormglass::prelude::Hosts;
use stormglass_flink_rules::unsimulated::rules::{SETTINGS, TABLE_OPTIONS};
use stormglass_flink_rules::{DefectKind, HazardKind};
use stormglass_format::allowance::OutcomeRule;
use stormglass_format::allowance::{Concern, ConcernScope, WarningClass};
use stormglass_format::scenario::{Actor, EventKind, Metric, Phase, Role};
use stormglass_format::schema::scenario_schema;
use stormglass_scenarios::excuses::EXCUSES;
use stormglass_scenarios::outcome::{Verdict, Why};
use stormglass_tests::sources::{root, tree};
use stormglass_topologies::Registry;
use stormglass_verdict::checks::{CheckKind, Skipped};
use stormglass_verdict::finding::Invariant;

use self::markdown::{code, escaped, table};
use crate::stored;

const START: &str = "<!-- generated: ";
const END: &str = "<!-- end -->";

#[test]
fn the_reference_is_that_of_the_code() {
    let mut differences = String::new();
    for page in tree().iter().filter(|source| source.path.ends_with(".md")) {
        let now = updated(&page.text).unwrap_or_else(|problem| panic!("{}: {problem}", page.path));
        differences.extend(stored::check("reference", &root().join(&page.path), &now).err());
    }
    assert!(differences.is_empty(), "{differences}");
}

#[test]
fn a_wrong_reference_is_noticed() {
    let update = |part: &str, cell: &str| {
        updated(&format!("<!-- generated: {part} -->\n| `{cell}` | |\n<!-- end -->"))
    };
    let hazards = update("hazards", "removed").unwrap();
    assert!(hazards.contains("| `ttl` |") && !hazards.contains("`removed`"), "{hazards}");
    assert!(update("sql-accepted", "DELETE FROM db").is_err());
    assert!(update("sql-refused", "SELECT n FROM t").is_err());
    assert!(update("misspelt", "").is_err());
    assert!(updated("<!-- generated: hazards -->").is_err());
}

/// Returns the page with the current text of each generated part.
fn updated(page: &str) -> Result<String, String> {
    let mut pieces = page.split(START);
    let mut out = pieces.next().unwrap_or_default().to_string();
    for piece in pieces {
        let (name, rest) = piece.split_once(" -->").ok_or("a comment lacks its ` -->`")?;
        let (old, after) =
            rest.split_once(END).ok_or_else(|| format!("the part `{name}` lacks its `{END}`"))?;
        let new = part(name, old, page)?;
        out += &format!("{START}{name} -->\n\n{}\n\n{END}{after}", new.trim());
    }
    Ok(out)
}

/// Generates one part. Those with examples in SQL keep the examples of their `old` text.
fn part(name: &str, old: &str, page: &str) -> Result<String, String> {
    let schema = || scenario_schema(&Registry::default().with_hosts());
    Ok(match name {
        "commands" => commands::page(&cli::definition("stormglass")),
        "exit-codes" => exit_codes(),
        "limits" => limits::page(),
        "verdicts" => glossary("verdict", Verdict::NAMES, Verdict::DOCS)?,
        "invariants" => glossary("invariant", Invariant::NAMES, Invariant::DOCS)?,
        "inconclusive-reasons" => reasons("Why", Why::NAMES)?,
        "excuses" => excuses(),
        "warning-classes" => glossary("class", WarningClass::NAMES, WarningClass::DOCS)?,
        "serious-warnings" => serious_warnings(),
        "checks" => glossary("check", CheckKind::NAMES, CheckKind::DOCS)?,
        "skipped-checks" => reasons("Skipped", Skipped::NAMES)?,
        "hazards" => glossary("hazard", HazardKind::NAMES, HazardKind::DOCS)?,
        "record-outcomes" => glossary("rule", OutcomeRule::NAMES, OutcomeRule::DOCS)?,
        "metrics" => glossary("metric", Metric::NAMES, Metric::DOCS)?,
        "roles" => glossary("role", Role::NAMES, Role::DOCS)?,
        "actors" => glossary("target", Actor::NAMES, Actor::DOCS)?,
        "events" => glossary("event", EventKind::NAMES, EventKind::DOCS)?,
        "phases" => glossary("phase", Phase::NAMES, Phase::DOCS)?,
        "scenario-keys" => scenario_keys::without_faults(schema()),
        "faults" => scenario_keys::faults(&schema()),
        "sql-accepted" => sql::accepted(old)?,
        "sql-refused" => sql::refused(old)?,
        "sql-types" => sql::types(old),
        "sql-functions" => sql::functions(page)?,
        "sql-connectors" => sql::connectors(),
        "sql-connector-options" => sql::options_of_connectors(),
        "sql-stubs" => stubs::recovery(),
        "sql-connector-defects" => stubs::defects(),
        "sql-formats" => sql::formats(),
        "flink-defects" => flink_defects(),
        "sql-limits" => sql_limits(),
        "flink-options" => sql::flink_options(),
        "unsimulated-settings" => sql::unsimulated(SETTINGS),
        "unsimulated-table-options" => sql::unsimulated(TABLE_OPTIONS),
        _ => return Err(format!("no generated part is called `{name}`: see {}", file!())),
    })
}

fn glossary(noun: &str, names: &[&str], docs: &[&str]) -> Result<String, String> {
    let entries = names.iter().zip(docs);
    match entries.clone().find(|(_, doc)| doc.is_empty()) {
        Some((name, _)) => Err(format!("the {noun} `{name}` needs a documentation comment")),
        None => Ok(table([noun, "meaning"], entries.map(|(name, doc)| [code(name), escaped(doc)]))),
    }
}

/// Lists the variants of a `named!` enum with their doc comments, which must be read from its
/// source.
fn reasons(name: &str, names: &[&str]) -> Result<String, String> {
    let (sources, start) = (tree(), format!("\n    {name}:\n"));
    let found = sources.iter().find_map(|source| source.text.split_once(&start));
    let (_, rest) = found.ok_or_else(|| format!("no source declares `{name}`"))?;
    let (mut docs, mut comment) = (Vec::new(), Vec::new());
    for line in rest.lines().take_while(|line| *line != "}") {
        match line.trim().strip_prefix("/// ") {
            Some(text) => comment.push(text),
            None if comment.is_empty() => {}
            None => docs.push(std::mem::take(&mut comment).join(" ")),
        }
    }
    if docs.len() != names.len() {
        return Err(format!("each variant of `{name}` needs a documentation comment"));
    }
    glossary("reason", names, &Vec::from_iter(docs.iter().map(String::as_str)))
}

fn excuses() -> String {
    let rows = EXCUSES.iter().map(|excuse| {
        let names = Vec::from_iter(excuse.covers.iter().map(|invariant| code(invariant.name())));
        let covers = if excuse.covers == Invariant::ALL { "all".into() } else { names.join(", ") };
        [code(excuse.name), covers, excuse.effect.name().into(), escaped(excuse.rule)]
    });
    table(["excuse", "invariants", "effect", "rule"], rows)
}

fn serious_warnings() -> String {
    let rows = Concern::ALL.iter().zip(Concern::DOCS).map(|(concern, meaning)| {
        let jobs = match concern.scope() {
            ConcernScope::All | ConcernScope::WrittenJobs => "all",
            ConcernScope::FlinkJobs => "scripts and jars",
            ConcernScope::OwnRows => "with your rows",
        };
        [code(concern.name()), concern.class().name().into(), jobs.into(), escaped(meaning)]
    });
    table(["`--allow`", "class", "jobs", "meaning"], rows)
}

fn flink_defects() -> String {
    let row = |kind: &DefectKind| {
        let issue = kind.issue.map_or(String::new(), |issue| format!(" ({issue})"));
        let message = escaped(kind.message) + &issue;
        let releases = match kind.effect {
            stormglass_flink_rules::DefectEffect::OfReplaced(part) => part,
            _ => kind.releases(),
        };
        [code(kind.name), releases.into(), message, escaped(kind.remedy)]
    };
    table(
        ["name", "releases", "defect", "remedy"],
        DefectKind::all().filter(|kind| !kind.is_limit()).map(row),
    )
}

fn sql_limits() -> String {
    let row = |kind: &DefectKind| [code(kind.name), escaped(kind.message), escaped(kind.remedy)];
    table(["name", "limit", "remedy"], DefectKind::all().filter(|kind| kind.is_limit()).map(row))
}

fn exit_codes() -> String {
    let row =
        |exit: &ExitStatus| [exit.code().to_string(), exit.label().into(), escaped(exit.meaning())];
    table(["code", "name", "meaning"], ExitStatus::ALL.iter().map(row))
}
