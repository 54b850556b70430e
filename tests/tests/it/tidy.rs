//! Text-based checks of the source tree: layering, module lists and style.
//!
//! Each rule comes with small files that it must reject, which proves that the rule works.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use stormglass_tests::sources::{Source, tree};

pub(crate) mod bans;
pub(crate) mod bug_declarations;
mod build;
mod import_cycles;
mod reference;
mod terms;

/// A rule, its rationale, and example files that violate it.
struct Rule {
    name: &'static str,
    why: &'static str,
    check: fn(&[Source]) -> Vec<String>,
    counterexamples: &'static [&'static [(&'static str, &'static str)]],
}

const RULES: &[Rule] = &[
    Rule {
        name: "layers",
        why: "each layer knows only what stands to its left: sim, engine, scenarios, reports, \
              tests",
        check: layers,
        counterexamples: &[
            &[("sim/Cargo.toml", "[dev-dependencies]\nupper.workspace = true"), UPPER_PACKAGE],
            &[("engine/a/Cargo.toml", "[dependencies]\nupper = { path = \"..\" }"), UPPER_PACKAGE],
            &[("engine/Cargo.toml", "[dev-dependencies.upper]\nworkspace = true"), UPPER_PACKAGE],
            &[("engine/Cargo.toml", "[dependencies]\na = { package = \"upper\" }"), UPPER_PACKAGE],
        ],
    },
    Rule {
        name: "hosts",
        why: "scenario files, checkers and studies know no host; one plugs in through `Host`",
        check: hosts,
        counterexamples: &[
            &[("scenarios/studies/Cargo.toml", "stormglass-jvm.workspace = true"), HOST_PACKAGE],
            &[
                ("scenarios/format/Cargo.toml", "a = { package = \"stormglass-jvm\" }"),
                HOST_PACKAGE,
            ],
            &[("engine/a/Cargo.toml", "[dependencies.stormglass-jvm]"), HOST_PACKAGE],
            &[
                ("scenarios/Cargo.toml", "adapter.workspace = true"),
                ("scenarios/adapters/a/Cargo.toml", "[package]\nname = \"adapter\""),
            ],
        ],
    },
    Rule {
        name: "engine layers",
        why: "a recovery mechanism acts on a task, and a worker drives both",
        check: engine_layers,
        counterexamples: &[
            &[("engine/src/task/a.rs", "use crate::recovery::changelog::ChangelogTask;")],
            &[("engine/src/task.rs", "fn f(_: &crate::worker::Worker) {}")],
            &[("engine/src/task/a.rs", "use crate::{model, recovery};")],
            &[("engine/src/recovery/a/b.rs", "use super::super::super::worker::Worker;")],
        ],
    },
    Rule {
        name: "engine crates",
        why: "jobs and connectors need no runtime, and the runtime knows no connector by name",
        check: engine_crates,
        counterexamples: &[
            &[("engine/src/task/a.rs", "use stormglass_connectors::kafka::KafkaSettings;")],
            &[("engine/cluster/src/a.rs", "fn f(_: stormglass_connectors::hdfs::A) {}")],
            &[("engine/connectors/src/a.rs", "use stormglass_engine::worker::Worker;")],
            &[("engine/sql/plan/src/a.rs", "use stormglass_cluster::cluster::Cluster;")],
            &[("engine/api/src/a.rs", "use stormglass_engine::node::Node;")],
        ],
    },
    Rule {
        name: "vocabulary",
        why: "the engine can be hosted by anyone who implements the vocabulary of nodes",
        check: vocabulary,
        counterexamples: &[
            &[("engine/src/a.rs", "use stormglass_sim::world::World;")],
            &[("engine/src/a/b.rs", "use stormglass_sim::{node::Lane, fault::Fault};")],
            &[("engine/src/a.rs", "use stormglass_sim as sim;")],
            &[("engine/src/a.rs", "fn f(_: &stormglass_sim::net::NetworkSpec) {}")],
        ],
    },
    Rule {
        name: "silent",
        why: "scenarios never prints and never reads the machine's clock or files",
        check: no_io,
        counterexamples: &[
            &[("scenarios/src/a.rs", "fn f() { println!(\"x\") }")],
            &[("scenarios/src/a.rs", "fn f() {\n    std::eprint!(\"x\")\n}")],
            &[("scenarios/src/a.rs", "use std::time::Instant;")],
            &[("scenarios/src/a.rs", "use std::{fs, fmt};")],
            &[("scenarios/src/a.rs", "fn f() { std::env::var(\"HOME\"); }")],
        ],
    },
    Rule {
        name: "threads",
        why: "a world has no threads; campaigns have theirs in one file",
        check: threads,
        counterexamples: &[
            &[("sim/src/a.rs", "fn f() { std::thread::spawn(|| {}); }")],
            &[("engine/src/a.rs", "use std::thread;")],
            &[("scenarios/src/run.rs", "use std::sync::{Arc, mpsc};")],
            &[("scenarios/src/a.rs", "async fn f() {}")],
        ],
    },
    Rule {
        name: "maps",
        why: "a crate's documentation lists all its modules",
        check: modules_documented,
        counterexamples: &[
            &[("sim/src/lib.rs", "//! Has [`a`].\npub mod a;\nmod b;")],
            &[("sim/src/lib.rs", "pub mod a; // `a` is not in the crate's documentation")],
        ],
    },
    Rule {
        name: "paths",
        why: "the map of the code names only files that exist",
        check: mapped_paths,
        counterexamples: &[&[("CONTRIBUTING.md", "see `sim/src/gone.rs`")]],
    },
    Rule {
        name: "typed",
        why: "verdicts, suspicions and effects of faults are data; sentences are made in reports. \
              Names are a `Name`, and what user code said is a `UserText`",
        check: no_text_fields,
        counterexamples: &[
            &[(
                "scenarios/verdict/src/finding.rs",
                "pub struct Violation {\n    sentence: String,\n}",
            )],
            &[("scenarios/verdict/src/finding.rs", "named! {\n    Lost { why: &'static str }\n}")],
            &[(
                "scenarios/src/outcome.rs",
                "pub struct FaultOutcome {\n    why: Option<String>,\n}",
            )],
        ],
    },
    Rule {
        name: "reachable",
        why: "a file that no module declares is compiled by nobody",
        check: reachable,
        counterexamples: &[
            &[("sim/src/lib.rs", "mod a;"), ("sim/src/b.rs", "")],
            &[("sim/src/a.rs", "// mod b;"), ("sim/src/a/b.rs", "")],
            &[("sim/src/a.rs", "mod b;"), ("sim/src/a/b/mod.rs", "")],
        ],
    },
    Rule {
        name: "columns",
        why: "two files fit side by side",
        check: columns,
        counterexamples: &[
            &[("sim/src/a.rs", LONG)],
            &[("README.md", LONG)],
            &[("scenarios/catalog/a.toml", LONG)],
        ],
    },
    Rule {
        name: "entries",
        why: "a reader finds a concept by `ls`",
        check: short_folders,
        counterexamples: &[&FULL_FOLDER],
    },
    Rule {
        name: "rings",
        why: "a part can be read without the rest: few files import each other in a ring",
        check: import_cycles::find_cycles,
        counterexamples: &[
            &[
                ("engine/src/a.rs", "use super::{b::B, c::C};"),
                ("engine/src/b.rs", "fn f() { crate::c::f() }"),
                (
                    "engine/src/c.rs",
                    "mod d;
use d::D;",
                ),
                ("engine/src/c/d.rs", "use crate::a;"),
            ],
            &[
                (
                    "reports/src/a.rs",
                    "use crate::m;
fn f() { m::b::f() }",
                ),
                ("reports/src/m.rs", "pub mod b;"),
                ("reports/src/m/b.rs", "use crate::c::*;"),
                ("reports/src/c.rs", "use crate::d::D;"),
                ("reports/src/d.rs", "use crate::a::A;"),
            ],
        ],
    },
    Rule {
        name: "names",
        why: "a parameter or a local is named for what it holds",
        check: named_bindings,
        counterexamples: &[
            &[("sim/src/a.rs", concat!("fn f() { rows.map(|o", "f| 1); }"))],
            &[("sim/src/a.rs", concat!("fn f() { rows.map(|&i", "t| 1); }"))],
        ],
    },
    Rule {
        name: "terms",
        why: "a reader who knows Flink, Kafka or Jepsen never has to guess a word",
        check: terms::find_private_terms,
        counterexamples: &[
            &[("sim/src/a.rs", concat!("struct RecordFa", "te;"))],
            &[("README.md", concat!("A stand", "-in"))],
            &[("a/A.java", concat!("int MAX_PATI", "ENCE;"))],
            &[(concat!("a/tw", "ins.py"), "")],
        ],
    },
    Rule {
        name: "finished",
        why: "what is in the tree is done, and every test runs",
        check: finished,
        counterexamples: &[
            &[("sim/src/a.rs", concat!("// FIX", "ME: later"))],
            &[("README.md", concat!("XX", "X"))],
            &[("sim/src/a.rs", concat!("fn f() { db", "g!(1); }"))],
            &[("sim/src/a.rs", concat!("fn f() { to", "do!() }"))],
            &[("sim/src/a.rs", concat!("fn f() { unimple", "mented!() }"))],
            &[("sim/src/a.rs", concat!("#[ig", "nore = \"slow: seeds\"]"))],
            &[
                (".ci/common.sh", "--workspace --all-features --run-ignored=only"),
                ("sim/src/a.rs", concat!("#[ig", "nore = \"flaky\"]")),
            ],
            &[("sim/Cargo.toml", "[lib]\ntest = false"), ("sim/src/a.rs", "#[test]\nfn a() {}")],
            &[("sim/Cargo.toml", "[lib]\ndoctest = false"), ("sim/src/a.rs", "/// ```")],
        ],
    },
    Rule {
        name: "tiers",
        why: "the profiles in .config/nextest.toml select the tests of a few seconds by name",
        check: tier_names,
        counterexamples: &[
            &[("sim/src/a.rs", concat!("#[ig", "nore = \"slow: a few seconds\"]\nfn a() {}"))],
            &[("sim/src/a.rs", concat!("#[ig", "nore = \"slow: minutes\"]\nfn medium_a() {}"))],
            &[("sim/src/a.rs", "#[test]\nfn medium_a() {}")],
            &[("sim/src/a.rs", "mod medium_jobs;")],
        ],
    },
    Rule {
        name: "anywhere",
        why: "the tree works wherever it is checked out",
        check: no_local_paths,
        counterexamples: &[
            &[("README.md", concat!("see /wo", "rk/shared"))],
            &[("sim/src/a.rs", concat!("const A: &str = \"/t", "mp/a\";"))],
            &[("sim/src/a.rs", concat!("// in /ho", "me/me"))],
        ],
    },
    Rule {
        name: "lints",
        why: "every crate is under the workspace's lints",
        check: lints,
        counterexamples: &[&[("sim/Cargo.toml", "[package]\nname = \"a\"")]],
    },
];

#[rustfmt::skip]
const FULL_FOLDER: [(&str, &str); ENTRIES + 1] = [
    ("sim/a.rs", ""), ("sim/b.rs", ""), ("sim/c.rs", ""), ("sim/d.rs", ""), ("sim/e.rs", ""),
    ("sim/f.rs", ""), ("sim/g.rs", ""), ("sim/h.rs", ""), ("sim/i.rs", ""), ("sim/j.rs", ""),
    ("sim/k.rs", ""), ("sim/l.rs", ""), ("sim/m.rs", ""), ("sim/n.rs", ""), ("sim/o.rs", ""),
    ("sim/p.rs", ""), ("sim/q.rs", ""), ("sim/r.rs", ""), ("sim/s.rs", ""), ("sim/t.rs", ""),
    ("sim/u.rs", ""), ("sim/v.rs", ""), ("sim/w.rs", ""), ("sim/x.rs", ""), ("sim/y.rs", ""),
    ("sim/z/a.rs", ""),
];

const UPPER_PACKAGE: (&str, &str) = ("scenarios/a/b/Cargo.toml", "[package]\nname = \"upper\"");

const HOST_PACKAGE: (&str, &str) =
    ("engine/hosts/jvm/Cargo.toml", "[package]\nname = \"stormglass-jvm\"");

const LONG: &str = "0123456789 0123456789 0123456789 0123456789 0123456789 \
                    0123456789 0123456789 0123456789 0123456789 0123456789";

#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_tree_is_tidy() {
    let tree = tree();
    let mut complaints = String::new();
    for rule in RULES {
        for complaint in (rule.check)(&tree) {
            complaints += &format!("{complaint}\n    ({}: {})\n", rule.name, rule.why);
        }
    }
    assert!(complaints.is_empty(), "\n{complaints}");
}

#[test]
fn every_rule_rejects_its_counterexamples() {
    for rule in RULES {
        for files in rule.counterexamples {
            let to_source = |(path, text): &(&str, &str)| Source::new(path, text);
            let files: Vec<Source> = files.iter().map(to_source).collect();
            assert!(!(rule.check)(&files).is_empty(), "{} lets {files:#?} pass", rule.name);
        }
    }
}

#[test]
fn no_rule_rejects_valid_files() {
    let valid = [
        (
            "sim/src/lib.rs",
            "//! Says println! and stormglass_engine. Has [`a`], `b`.\nmod a;\nmod b;",
        ),
        ("sim/src/a.rs", "mod tests;\n"),
        ("sim/src/b.rs", "const A: &str = \"std::thread::spawn\";"),
        ("sim/src/a/tests.rs", "use std::time::Instant;"),
        ("engine/src/lib.rs", "//! `a`\nmod a;"),
        ("engine/src/a.rs", "use stormglass_sim::node::{Lane, NodeId};\nmod tests;"),
        ("engine/src/a/tests.rs", "use stormglass_sim::world::World;"),
        ("engine/Cargo.toml", "stormglass-sim.workspace = true\n[lints]\nworkspace = true"),
        ("scenarios/src/lib.rs", "//! [`campaign`]\nmod campaign;"),
        ("scenarios/src/campaign.rs", "use stormglass_engine::a;"),
        ("README.md", "| a table | with wide rows |\nhttps://example.invalid/network/tmpfs"),
    ];
    let well: Vec<Source> = valid.iter().map(|(path, text)| Source::new(path, text)).collect();
    for rule in RULES {
        assert_eq!((rule.check)(&well), Vec::<String>::new(), "{}", rule.name);
    }
}

/// Top-level folders from the lowest layer to the highest.
const LAYERS: [&str; 5] = ["sim", "engine", "scenarios", "reports", "tests"];

/// Returns a complaint for each line of a file's code for which `check` returns a message.
fn check_lines(source: &Source, check: impl Fn(&str) -> Option<String>) -> Vec<String> {
    let lines = source.code();
    let found = lines.iter().filter_map(|(number, line)| check(line).map(|what| (number, what)));
    found.map(|(number, what)| format!("{}:{number}: {what}", source.path)).collect()
}

/// Whether a line contains `word` as a whole word.
fn has_word(line: &str, word: &str) -> bool {
    let is_word_char = |letter: char| letter.is_alphanumeric() || letter == '_';
    line.match_indices(word).any(|(at, _)| {
        let before = line[..at].chars().next_back();
        let after = line[at + word.len()..].chars().next();
        !before.is_some_and(is_word_char) && !after.is_some_and(is_word_char)
    })
}

fn package_name(manifest: &Source) -> Option<&str> {
    let name = manifest.text.lines().find_map(|line| line.strip_prefix("name = "));
    name.map(|name| name.trim_matches('"'))
}

/// Reports each dependency for which `is_forbidden(dependent, dependency)` holds. Code can import
/// no package that its manifest does not name.
fn dependencies(tree: &[Source], is_forbidden: impl Fn(&Source, &Source) -> bool) -> Vec<String> {
    let manifests = tree.iter().filter(|source| source.path.ends_with("/Cargo.toml"));
    let mut complaints = Vec::new();
    for upper in manifests.clone() {
        let Some(package) = package_name(upper) else { continue };
        for lower in manifests.clone().filter(|lower| is_forbidden(lower, upper)) {
            for (number, line) in lower.lines() {
                let key = line.split('=').next().unwrap_or_default().trim();
                if key.split(['.', ']']).any(|part| part == package)
                    || line.contains(&format!("package = \"{package}\""))
                {
                    complaints.push(format!("{}:{number}: depends on `{package}`", lower.path));
                }
            }
        }
    }
    complaints
}

fn layers(tree: &[Source]) -> Vec<String> {
    let layer = |source: &Source| LAYERS.iter().position(|layer| *layer == source.top_folder());
    dependencies(tree, |lower, upper| layer(lower) < layer(upper))
}

/// Reports core packages that depend on a host or an adapter. As no core package does so directly,
/// none does so through another.
fn hosts(tree: &[Source]) -> Vec<String> {
    let is_host = |manifest: &Source| {
        manifest.path.split('/').any(|folder| matches!(folder, "hosts" | "adapters"))
    };
    let is_core = |manifest: &Source| {
        matches!(manifest.top_folder(), "sim" | "engine" | "scenarios") && !is_host(manifest)
    };
    dependencies(tree, |dependent, dependency| is_core(dependent) && is_host(dependency))
}

/// Modules of the engine from the lowest layer to the highest.
const ENGINE_LAYERS: [&str; 3] = ["task", "recovery", "worker"];

fn engine_layers(tree: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for source in tree.iter().filter(|source| source.is_product()) {
        let Some(path) = source.path.strip_prefix("engine/src/") else { continue };
        let top = path.split(['/', '.']).next().unwrap_or_default();
        let Some(layer) = ENGINE_LAYERS.iter().position(|name| *name == top) else { continue };
        let code = stormglass_tests::sources::code(&source.text);
        for path in import_cycles::paths(&code) {
            let module = path.iter().position(|part| part != "crate" && part != "super");
            let Some(module) = module.filter(|at| *at > 0).map(|at| &*path[at]) else { continue };
            if ENGINE_LAYERS[layer + 1..].contains(&module) {
                complaints.push(format!("{}: `{top}` imports `{module}`", source.path));
            }
        }
    }
    complaints
}

fn engine_crates(tree: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for source in tree.iter().filter(|source| source.is_product()) {
        let Some(path) = source.path.strip_prefix("engine/") else { continue };
        let forbidden: &[&str] = match path.split('/').next() {
            Some("src" | "cluster" | "connectors") => {
                &["stormglass_engine", "stormglass_connectors"]
            }
            Some("kafka-wire") => &["stormglass_engine"],
            _ => &["stormglass_engine", "stormglass_connectors", "stormglass_cluster"],
        };
        complaints.extend(check_lines(source, |line| {
            forbidden.iter().find(|name| has_word(line, name)).map(|name| format!("uses `{name}`"))
        }));
    }
    complaints
}

fn vocabulary(tree: &[Source]) -> Vec<String> {
    // `sorted` and `limits` are not part of the node interface, but they hold only plain
    // collections and constants that do not depend on the simulator.
    const VOCABULARY: [&str; 8] =
        ["node", "time", "hash", "payload", "units", "settings", "sorted", "limits"];
    let engine =
        tree.iter().filter(|source| source.top_folder() == "engine" && source.is_product());
    engine
        .flat_map(|source| {
            check_lines(source, |line| {
                line.match_indices("stormglass_sim").find_map(|(at, name)| {
                    let rest = line[at + name.len()..].strip_prefix("::").unwrap_or_default();
                    let end = rest.find(|l: char| !l.is_alphanumeric()).unwrap_or(rest.len());
                    let module = &rest[..end];
                    (!VOCABULARY.contains(&module))
                        .then(|| format!("of sim, the engine imports only {VOCABULARY:?}"))
                })
            })
        })
        .collect()
}

/// Whether a line of code names a module of `std`, alone or in braces.
fn uses_std(line: &str, module: &str) -> bool {
    let braces = line.split_once("std::{").map(|(_, rest)| rest);
    has_word(line, &format!("std::{module}")) || braces.is_some_and(|rest| has_word(rest, module))
}

fn no_io(tree: &[Source]) -> Vec<String> {
    let product =
        tree.iter().filter(|source| source.top_folder() == "scenarios" && source.is_product());
    product
        .flat_map(|source| {
            check_lines(source, |line| {
                let prints = ["println!", "eprintln!", "print!", "eprint!"];
                let modules = ["time", "fs", "env", "net", "process", "io"];
                let print = prints.iter().find(|name| has_word(line, name.trim_end_matches('!')));
                let print = print.filter(|name| line.contains(**name));
                let module = modules.iter().find(|module| uses_std(line, module));
                print.or(module).map(|what| format!("scenarios does not use `{what}`"))
            })
        })
        .collect()
}

fn threads(tree: &[Source]) -> Vec<String> {
    const THREADED: [&str; 5] = [
        "sim/runner/src/parallel.rs",
        "sim/runner/src/panics.rs",
        "engine/hosts/flink/src/jvm.rs",
        "engine/hosts/instances/src/processes.rs",
        "engine/hosts/services/src/postgres/server.rs",
    ];
    let simulated = |source: &&Source| {
        matches!(source.top_folder(), "sim" | "engine" | "scenarios")
            && source.is_product()
            && !THREADED.contains(&&*source.path)
    };
    let words = ["thread", "mpsc", "async", "thread_local"];
    let wrong = |line: &str| {
        let used = words.iter().find(|word| has_word(line, word));
        used.map(|word| format!("`{word}` outside of sim/runner/src/parallel.rs"))
    };
    tree.iter().filter(simulated).flat_map(|source| check_lines(source, wrong)).collect()
}

/// Returns the out-of-line modules that a file declares.
fn declared_modules(source: &Source) -> BTreeSet<String> {
    let code = source.code();
    let names = code.iter().filter_map(|(_, line)| {
        let line = line.trim().strip_suffix(';')?;
        let (visibility, name) = line.rsplit_once("mod ")?;
        (visibility.is_empty() || visibility.starts_with("pub")).then(|| name.trim().to_string())
    });
    names.collect()
}

/// Files in which no type may have a plain text field.
const TYPED: [&str; 6] = [
    "scenarios/format/src/budget/proof.rs",
    "scenarios/verdict/src/finding.rs",
    "scenarios/verdict/src/finding/raft.rs",
    "scenarios/verdict/src/pending.rs",
    "scenarios/src/outcome/recovery.rs",
    "scenarios/studies/src/failure/regression.rs",
];
/// Outcome types that may not have a plain text field, in addition to those defined by `named!`.
const TYPED_OUTCOMES: [&str; 3] = ["FaultOutcome", "InconclusiveReason", "Verdict"];

fn no_text_fields(tree: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for source in tree {
        let outcome = source.path == "scenarios/src/outcome.rs";
        if !outcome && !TYPED.contains(&source.path.as_str()) {
            continue;
        }
        let mut inside = false;
        for (number, line) in (1..).zip(source.text.lines()) {
            let words: Vec<&str> = line.split(|c: char| !c.is_alphanumeric()).collect();
            if let Some(head) = line.strip_suffix(" {")
                && !line.starts_with(' ')
            {
                let is_type = words.contains(&"struct") || words.contains(&"enum");
                let chosen = !outcome || TYPED_OUTCOMES.iter().any(|name| head.ends_with(name));
                inside = is_type && chosen || head == "named!";
            } else if line == "}" {
                inside = false;
            } else if inside && !line.trim_start().starts_with("//") {
                let text = ["String", "str", "SmolStr"].iter().any(|text| words.contains(text));
                let place = format!("{}:{number}: {}", source.path, line.trim());
                if text {
                    complaints.push(place);
                }
            }
        }
    }
    complaints
}

fn modules_documented(tree: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for source in tree.iter().filter(|source| source.path.ends_with("/src/lib.rs")) {
        let docs: String = source.text.lines().take_while(|line| line.starts_with("//!")).collect();
        for module in declared_modules(source).into_iter().filter(|module| module != "tests") {
            if !docs.contains(&format!("`{module}`")) {
                complaints.push(format!("{}: its map does not show `{module}`", source.path));
            }
        }
    }
    complaints
}

fn reachable(tree: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for source in tree.iter().filter(|source| source.is_rust()) {
        let Some((package, inner)) = source.path.split_once("/src/") else { continue };
        if matches!(inner, "lib.rs" | "main.rs") {
            continue;
        }
        let inner = inner.strip_suffix(".rs").expect("it is Rust");
        let (parents, name) = match inner.rsplit_once('/') {
            Some((parent, name)) => (vec![format!("{package}/src/{parent}.rs")], name),
            None => {
                (vec![format!("{package}/src/lib.rs"), format!("{package}/src/main.rs")], inner)
            }
        };
        let parent =
            |path: &Source| parents.contains(&path.path) && declared_modules(path).contains(name);
        if !tree.iter().any(parent) {
            complaints.push(format!("{}: not declared in {}", source.path, parents[0]));
        }
    }
    complaints
}

/// Checks the paths in backticks. They start at the root or in the engine's sources.
fn mapped_paths(tree: &[Source]) -> Vec<String> {
    let exists = |path: &str| {
        let paths = tree.iter().flat_map(|source| {
            [Some(source.path.as_str()), source.path.strip_prefix("engine/src/")]
        });
        paths.flatten().any(|known| std::path::Path::new(known).starts_with(path))
    };
    let maps = ["CONTRIBUTING.md", "reports/guide/how-it-works.md"];
    let mut complaints = Vec::new();
    for map in tree.iter().filter(|source| maps.contains(&source.path.as_str())) {
        let quoted = map.text.split('`').skip(1).step_by(2);
        let paths = quoted.filter(|text| text.contains('/') && !text.contains(' '));
        let missing = paths.filter(|path| !exists(path));
        complaints.extend(missing.map(|path| format!("{}: `{path}` does not exist", map.path)));
    }
    complaints
}

const COLUMNS: usize = 100;

fn columns(tree: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for source in tree {
        if source.path.starts_with("tests/fixtures/") {
            continue;
        }
        let markdown = source.path.ends_with(".md");
        let catalog = source.path.ends_with(".toml") && source.path.contains("catalog/");
        if !(source.is_rust() || markdown || catalog || source.path == ".ci/run") {
            continue;
        }
        let mut fenced = false;
        for (number, line) in source.lines() {
            fenced ^= markdown && line.trim_start().starts_with("```");
            let table = markdown && (fenced || line.starts_with("    ") || line.starts_with("|"));
            let width = line.chars().count();
            if width > COLUMNS && !table && !line.contains("://") {
                complaints.push(format!("{}:{number}: {width} columns", source.path));
            }
        }
    }
    complaints
}

/// Maximum number of entries of a folder with code.
const ENTRIES: usize = 25;

fn short_folders(tree: &[Source]) -> Vec<String> {
    let mut folders = BTreeMap::<&Path, BTreeSet<&Path>>::new();
    for source in tree.iter().filter(|source| source.is_rust()) {
        for entry in Path::new(&source.path).ancestors() {
            folders.entry(entry.parent().unwrap_or(entry)).or_default().insert(entry);
        }
    }
    let long = folders.iter().filter(|(_, entries)| entries.len() > ENTRIES);
    long.map(|(folder, entries)| format!("{}: {} entries", folder.display(), entries.len()))
        .collect()
}

fn named_bindings(tree: &[Source]) -> Vec<String> {
    let forms = ["|_|", "|&_|", "|_:", "|_,", ", _|", "|(_,", ", _)|", "let _ ="];
    let vague = ["it", "of"].map(|name| (name, forms.map(|form| form.replace('_', name))));
    let check = |line: &str| {
        let (name, _) =
            vague.iter().find(|(_, forms)| forms.iter().any(|form| line.contains(form)))?;
        Some(format!("`{name}` names nothing"))
    };
    let code = tree.iter().filter(|source| source.path.ends_with(".rs"));
    code.flat_map(|source| check_lines(source, check)).collect()
}

fn finished(tree: &[Source]) -> Vec<String> {
    let words = [
        concat!("FIX", "ME"),
        concat!("XX", "X"),
        concat!("db", "g!("),
        concat!("to", "do!("),
        concat!("unimple", "mented!("),
    ];
    let mut complaints = find_text(tree, &words, "is not finished");
    complaints.extend(ignored_tests(tree));
    complaints.extend(tree.iter().flat_map(|manifest| never_run(manifest, tree)));
    complaints
}

/// Reports ignored tests, except slow ones that CI runs.
fn ignored_tests(tree: &[Source]) -> Vec<String> {
    let (ignore, slow) = (concat!("#[ig", "nore"), concat!("#[ig", "nore = \"slow: "));
    let ci = tree.iter().find(|source| source.path == ".ci/common.sh");
    let runs_slow =
        ci.is_some_and(|ci| ci.text.contains("--workspace --all-features --run-ignored=only"));
    let mut complaints = Vec::new();
    for source in tree.iter().filter(|source| source.is_rust()) {
        for (number, line) in source.lines() {
            if line.contains(ignore) && !(runs_slow && line.contains(slow)) {
                complaints.push(format!("{}:{number}: this test never runs", source.path));
            }
        }
    }
    complaints
}

/// Checks that exactly the slow tests of a few seconds have a name that starts with `medium_`.
fn tier_names(tree: &[Source]) -> Vec<String> {
    let attribute = concat!("#[ig", "nore = \"slow: a few seconds\"]");
    let mut complaints = Vec::new();
    for source in tree.iter().filter(|source| source.is_rust()) {
        let mut has_attribute = false;
        for (number, line) in source.lines() {
            let line = line.trim().trim_start_matches("pub(crate) ");
            if line.starts_with("#[") {
                has_attribute |= line == attribute;
                continue;
            }
            let has_prefix = line.starts_with("fn medium_") || line.starts_with("mod medium_");
            if has_prefix != has_attribute {
                let rule =
                    format!("a name starts with `medium_` if and only if it has {attribute}");
                complaints.push(format!("{}:{number}: {rule}", source.path));
            }
            has_attribute = false;
        }
    }
    complaints
}

/// Reports tests in a crate whose manifest disables them.
fn never_run(manifest: &Source, tree: &[Source]) -> Vec<String> {
    let Some(folder) = manifest.path.strip_suffix("Cargo.toml") else { return Vec::new() };
    let of_crate = format!("{folder}src/");
    let switches = [("\ntest = false", "#[test]"), ("\ndoctest = false", "```")];
    let disabled = switches.iter().filter(|(setting, _)| manifest.text.contains(setting));
    let files = tree.iter().filter(|source| source.path.starts_with(&of_crate));
    let never = files.flat_map(|file| {
        let tests = disabled.clone().filter(|(_, test)| file.text.contains(test));
        tests.map(|(setting, _)| format!("{}: no test runs with `{}`", file.path, setting.trim()))
    });
    never.collect()
}

fn no_local_paths(tree: &[Source]) -> Vec<String> {
    let places =
        [concat!("/wo", "rk/"), concat!("/t", "mp"), concat!("/ho", "me/"), concat!("/ro", "ot/")];
    find_text(tree, &places, "names a place on one machine")
}

/// Returns a complaint for each line that contains one of `texts`, unless the text continues a word
/// or a path.
fn find_text(tree: &[Source], texts: &[&str], what: &str) -> Vec<String> {
    let mut complaints = Vec::new();
    for source in tree {
        if source.path.ends_with("Cargo.lock")
            || source.path.ends_with(".csv")
            || source.path.starts_with("tests/fixtures/")
        {
            continue;
        }
        for (number, line) in source.lines() {
            let starts = |at: usize| {
                let before = line[..at].chars().next_back();
                !before.is_some_and(|letter| letter.is_alphanumeric() || "_./".contains(letter))
            };
            let found = |text: &&&str| line.match_indices(**text).any(|(at, _)| starts(at));
            if let Some(text) = texts.iter().find(found) {
                complaints.push(format!("{}:{number}: `{text}` {what}", source.path));
            }
        }
    }
    complaints
}

fn lints(tree: &[Source]) -> Vec<String> {
    let manifests = tree.iter().filter(|source| {
        source.path.ends_with("/Cargo.toml") && source.path.matches('/').count() == 1
    });
    let bare = manifests.filter(|source| !source.text.contains("[lints]\nworkspace = true"));
    bare.map(|source| format!("{}: says nothing of `[lints]`", source.path)).collect()
}
