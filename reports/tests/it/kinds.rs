//! Every command works for every kind of job, and a path gets the right kind.
//!
//! The table rows for jars are with the other tests of their engines.

use std::path::Path;

use self::table::Row;
use crate::campaigns::payments;
use crate::executable::{EXECUTABLE, Folder};
use crate::subprocesses::{self, COUNT, PASS, RELIABLE, assert_says};

mod limits;
mod old_files;
pub(crate) mod table;

fn row<'a>(kind: &'a str, folder: &'a str, job: &'a str, project_file: &'a str) -> Row<'a> {
    Row {
        kind,
        executable: EXECUTABLE,
        folder: Path::new(folder),
        variables: &[],
        job,
        project_file,
        fault: "crash worker-1 at 3s",
        fault_table: "at = '3s'\ncrash = { who = 'worker-1' }",
        allow: "late-rows",
        starts_programs: false,
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_scenario_has_all_commands() {
    let folder = Folder::new("kinds-scenario");
    let input = "input = { rate = '200/s', words = { count = 1000 } }";
    let keys =
        format!("name = 'job'\ntopology.name = 'word-count'\ncheckpoint.interval = '1s'\n{input}");
    folder.write("job.toml", &keys);
    let file = "job = 'job.toml'\nbug = ['restore-one-too-far']";
    row("scenario", &folder.path(""), "job.toml --bug restore-one-too-far", file).check_commands();
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_script_has_all_commands() {
    let folder = Folder::new("kinds-sql");
    let job = "example.sql --bug restore-one-too-far --set checkpoint.interval=1s";
    let file =
        "scripts = ['example.sql']\nbug = ['restore-one-too-far']\nset.checkpoint.interval = '1s'";
    row("sql", &folder.path(""), job, file).check_commands();
}

#[test]
#[ignore = "slow: many child processes"]
fn a_flux_file_has_all_commands() {
    let Some(folder) = subprocesses::job("kinds", RELIABLE, COUNT) else { return };
    let (path, key) = (folder.path(""), "topology.components.work.key");
    let (job, file) = (
        format!("job.yaml --set '{key}=[\"key\"]'"),
        format!("job = 'job.yaml'\nset.{key} = ['key']"),
    );
    let row = Row {
        fault: "crash worker-2 at 8s",
        fault_table: "at = '8s'\ncrash = { who = 'worker-2' }",
        starts_programs: true,
        ..row("flux", &path, &job, &file)
    };
    row.check_commands();
    // A bolt that counts in its memory is wrong after each crash.
    let right = subprocesses::job("kinds-studies", RELIABLE, PASS).unwrap();
    Row { folder: Path::new(&right.path("")), ..row }.check_studies("job.yaml");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_pinned_script_or_scenario_follows_its_fix() {
    let folder = payments("kinds-fix");
    let path = folder.path("");
    // A SQL fix can also remove the operators that shrinking has changed.
    folder.write("wrong.sql", &folder.read("balances.sql"));
    let fix = "grep -v state.ttl wrong.sql > balances.sql";
    for job in ["balances.sql", "balances.sql --input pay=pay.csv --set topics.pay.rate=5/s"] {
        row("sql", &path, job, "").check_fix("cp wrong.sql balances.sql", fix);
    }
    let ttl = r#"topology.flink-options."table.exec.state.ttl" = "2 s""#;
    let keys =
        "topology.script = 'balances.sql'\ntopics.pay = { rate = '5/s', csv.file = 'pay.csv' }\n";
    folder.write("right.toml", keys);
    folder.write("wrong.toml", &format!("{keys}{ttl}"));
    let bug = format!("{fix}; cp wrong.toml job.toml");
    row("scenario", &path, "job.toml", "").check_fix(&bug, "cp right.toml job.toml");
    // The bug is an option in the project file.
    folder.write("right.toml", "job = 'balances.sql'\n");
    folder.write("wrong.toml", &format!("job = 'balances.sql'\nset.{ttl}"));
    let bug = format!("{fix}; cp wrong.toml stormglass.toml");
    row("sql", &path, "", "").check_fix(&bug, "cp right.toml stormglass.toml");
}

#[test]
#[ignore = "slow: many child processes"]
fn a_pinned_flux_file_follows_its_fix() {
    let bolt = "exec(open('bolt.txt').read())";
    let Some(folder) = subprocesses::job("kinds-fix", RELIABLE, bolt) else { return };
    let (path, job) = (folder.path(""), r#"job.yaml --set 'topology.components.work.key=["key"]'"#);
    let row =
        Row { fault: "crash worker-2 at 8s", starts_programs: true, ..row("flux", &path, job, "") };
    let write = |code| format!("echo '{code}' > bolt.txt");
    row.check_fix(&write(COUNT), &write("emit(values[0], 0); ack()"));
}

#[test]
#[ignore = "slow: many or long runs"]
fn scenarios_and_scripts_have_all_studies() {
    let folder = Folder::new("kinds-studies");
    row("scenario", &folder.path(""), "", "").check_studies("word-count");
    row("sql", &folder.path(""), "", "").check_studies("example.sql");
}

#[test]
fn an_option_of_another_kind_is_refused_by_the_name_of_this_one() {
    let folder = Folder::new("kinds-options");
    for (arguments, refusal) in [
        ("run example.sql --instances 3", "`--instances` has no effect on a SQL script"),
        ("campaign word-count --tuples 3", "`--tuples` has no effect on a scenario"),
        ("plot example.sql --instances 3", "`--instances` has no effect on a SQL script"),
        ("run --program true --bug x", "`--bug` has no effect on a Kafka application"),
        ("advise --mtbf 1d --program true", "`advise` does not support a Kafka application"),
        ("run word-count --fault none --fault 'crash worker at 1s'", "`none` cannot be combined"),
        ("run", "no job is named"),
    ] {
        assert_says(&folder.shell(&format!("stormglass {arguments}")), 64, refusal);
    }
}

#[test]
fn an_option_that_a_command_would_ignore_is_refused() {
    let folder = Folder::new("kinds-ignored");
    for (arguments, refusal) in [
        ("import failures flink --measured a.csv --database a.sql", "`--database` has no effect"),
        ("check example.sql --env-filter", "`--env-filter` has no effect on `check`"),
        ("--flink auto list", "`--flink` has no effect on `list`"),
        ("run example.sql --dry-run --html a.html", "`--html` has no effect on a dry run"),
        ("sweep word-count storm --shard 1/2", "`--shard` has no effect on a comparison"),
        ("sweep word-count --vary a=1 --bug x", "`--bug` has no effect on a grid"),
        ("explain example.sql --at 1s", "there is no state to show"),
        ("review sales.sql sales.sql --seeds 3 --pause 2h", "add --savepoint-only"),
        ("review sales.sql sales.sql --savepoint-only --sarif a", "cannot be used with"),
        ("generate schema --out a", "only `man` writes a folder"),
    ] {
        assert_says(&folder.shell(&format!("stormglass {arguments}")), 64, refusal);
    }
    // A project file serves all commands, so such a key only gets a note.
    folder.write("stormglass.toml", "job = 'word-count'\nbug = 'restore-one-too-far'");
    let sweep = folder.shell("stormglass sweep . --seeds 1 --vary checkpoint.interval=1s,2s");
    assert_says(&sweep, 0, "`bug` has no effect on `sweep`");
}

#[test]
#[cfg(feature = "kafka")]
fn the_options_of_a_kafka_application_are_checked() {
    let folder = Folder::new("kinds-kafka");
    let plot = folder.shell("stormglass plot --mtbf 1d --program true");
    assert_says(&plot, 64, "`--mtbf` has no effect on a Kafka application");
    folder.write("stormglass.toml", "program = 'true'");
    assert_says(&folder.shell("stormglass plot"), 64, "need an input");

    folder.write("in.jsonl", "a\n");
    folder.write("stormglass.toml", "program = 'old'\ninput.in = 'in.jsonl'");
    assert_says(&folder.run(&["run", "--program", "new"]), 64, "this file starts `new`");
    folder.write("job.toml", "name = 'job'");
    folder.write("stormglass.toml", "job = 'job.toml'\ninput.in = 'in.jsonl'");
    assert_says(&folder.run(&["run", "--program", "new"]), 2, "`new`, 1 instance");
}

#[test]
fn a_project_file_has_paths_of_its_own_and_yields_to_the_command_line() {
    let folder = Folder::new("kinds-file");
    folder.shell("mkdir shop; ln -s /etc/hosts shop/none");
    folder.write(
        "shop/job.toml",
        "name = 'job'\ntopology.name = 'word-count'\ninput.words.count = 2000\ninput.rate = '1k/s'",
    );
    let plan = |keys: &str, arguments: &str| {
        folder.write("shop/stormglass.toml", &format!("job = 'job.toml'\n{keys}"));
        folder.shell(&format!("stormglass run --dry-run shop {arguments}"))
    };
    let crash = "fault = ['crash worker-3 at 1s']";
    assert_says(&plan(crash, ""), 0, "worker-3 crash");
    assert_says(&plan(crash, "--fault 'crash worker-2 at 1ms'"), 0, "worker-2 crash");
    assert_says(&plan(crash, "--fault none"), 0, "no faults");
    assert_says(&plan("set.name = 'a'", ""), 0, "a with seed 0");
    assert_says(&plan("set.name = 'a'", "--set name=b"), 0, "b with seed 0");
    folder.write("stormglass.toml", "job = '--allow-programs'\nprogram = 'true'");
    assert_says(&folder.run(&["run"]), 64, "`job` must name a job");
    folder.write("stormglass.toml", "scripts = ['example.sql']\nexpectd = {}");
    for command in
        ["campaign word-count .", "review example.sql .", "review . example.sql --savepoint-only"]
    {
        assert_says(&folder.shell(&format!("stormglass {command}")), 64, "unknown key `expectd`");
    }
    for (keys, error) in [
        ("instaces = 3", "unknown key `instaces` help: did you mean `instances`?"),
        ("allow-programs = true", "unknown key `allow-programs`"),
        ("html = 'page.html'", "unknown key `html`"),
        ("instances = 'many'", "shop/stormglass.toml: invalid value 'many'"),
        ("input = 'rows.jsonl'", "`input` must be a table of TABLE=FILE"),
        ("input.orders = '/etc/hosts'", "outside the project's repository"),
        ("set.input.csv.file = '/etc/hosts'", "outside the project's repository"),
        ("input.orders = 'none'", "outside the project's repository"),
        ("input.'a=b' = 'rows.jsonl'", "cannot have the name `a=b`"),
        ("flink-version = 1.20", "needs quotes"),
        ("functions = ['job.toml']", "add --allow-programs"),
        ("flink = 'auto'", "add --allow-programs"),
        ("job", "shop/stormglass.toml:2:"),
    ] {
        assert_says(&plan(keys, ""), 64, error);
    }
}

#[test]
fn a_jar_is_classified_by_the_classes_that_its_main_class_reaches() {
    if std::env::var_os("STORMGLASS_SKIP_NOTHING").is_none() {
        return;
    }
    let folder = Folder::new("kinds-jars");
    folder.shell("mkdir src");
    let sources = [
        ("Environment", "package org.apache.flink.streaming.api; public class Environment {}"),
        ("Tool", "package org.apache.flink.util; public class Tool {}"),
        ("StormSubmitter", "package org.apache.storm; public class StormSubmitter {}"),
        ("Consumer", "package org.apache.kafka.clients; public class Consumer {}"),
        (
            "Main",
            "import org.apache.flink.streaming.api.*; import org.apache.flink.util.*;
            import org.apache.kafka.clients.*; import org.apache.storm.*;
            class Copy { Object a = new Consumer(), b = new Tool(), c = 1e100,
                d = \"org/apache/storm/topology/\"; }
            class Pipeline { Object a = new Environment(); }
            class Setup { Object a = new Consumer(), b = new Pipeline(); }
            class Words { Object a = new Consumer(), b = new StormSubmitter(); }",
        ),
    ];
    for (name, text) in sources {
        folder.write(&format!("src/{name}.java"), text);
    }
    let built = folder.shell(
        "set -e; PATH=${JAVA_HOME:+$JAVA_HOME/bin:}$PATH; javac -d c src/*.java
         mkdir c/docs; touch c/docs/flink-migration.txt; jar cfe app.jar Copy -C c .",
    );
    assert_eq!(built.err, "");
    for (class, noun) in [
        ("", "a Kafka application in a jar"),
        ("--class Words", "a Storm jar"),
        ("--class Setup", "a Flink jar"),
        ("--flink auto", "a Flink jar"),
    ] {
        let option = if noun.contains("Flink") { "--instances 2" } else { "--bug x" };
        assert_says(&folder.shell(&format!("stormglass run app.jar {class} {option}")), 64, noun);
    }
    let refusal = if cfg!(feature = "kafka") { "need an input" } else { "`--features kafka`" };
    assert_says(&folder.shell("stormglass plot app.jar"), 64, refusal);
}
