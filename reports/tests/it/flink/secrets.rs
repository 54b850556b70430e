//! Plants secrets in each kind of input, and searches all that the commands print and write.

use crate::executable::Folder;
use crate::subprocesses::{assert_says, has_python};

/// A part of each planted secret.
const CANARY: &str = "c4n4ry";

const SCRIPT: &str = r#"-- The password is c4n4ry-comment
SET 's3.secret-key' = 'c4n4ry-set';
SET 'table.exec.state.ttl' = '1 h';
CREATE TABLE clicks (page STRING) WITH ('connector' = 'kafka', 'topic' = '${TOPIC}',
    'properties.bootstrap.servers' = 'kafka:9092', 'format' = 'json',
    'properties.ssl.key.password' = '${LOGIN}', 'properties.client.id' = '${FILE_SECRET}',
    'properties.sasl.jaas.config' = 'Plain required user="${TOPIC}" password="c4n4ry-jaas";');
CREATE TABLE root (page STRING, n BIGINT, PRIMARY KEY (page) NOT ENFORCED) WITH (
    'connector' = 'jdbc', 'url' = '${ADDRESS}?apiKey=c4n4ry-query', 'table-name' = 'root',
    'username' = 'root', 'password' = '${DB_PASSWORD}');
INSERT INTO root /*+ OPTIONS('password' = 'c4n4ry-hint') */ SELECT page, COUNT(*) FROM clicks
WHERE page <> '${API_TOKEN}' AND page <> '${OLD_TOKEN:-c4n4ry-default}' GROUP BY page;
"#;
const MANIFEST: &str = "\
apiVersion: flink.apache.org/v1beta1
kind: FlinkDeployment
spec:
  flinkConfiguration:
    execution.checkpointing.interval: 1s
    s3.access-key: c4n4ry-manifest
    s3.secret-key: ${STORE}
    state.checkpoints.dir: s3://me:c4n4ry-folder@bucket/checkpoints
";
const PROJECT: &str = "scripts = ['job.sql']\nconfig = 'job.yaml'\nvars.FILE_SECRET = 'c4n4ry'\n";
const VARIABLES: &str = "--var TOPIC=clicks --var LOGIN=c4n4ry-login --var=STORE=c4n4ry-store \
    --var DB_PASSWORD=root --var ADDRESS=jdbc:postgresql://me:c4n4ry-address@db/shop";

const FLUX: &str = r#"
config:
  topology.workers: 3
  db.password: c4n4ry-"config"
  pin.secret: 4711
  db.url: postgres://me:c4n4ry@db
  header: key ${ENV-API_TOKEN}
spouts:
  - id: numbers
    className: org.apache.storm.flux.wrappers.spouts.FluxShellSpout
    constructorArgs: [[python3, child.py, "n > 300 or emit(n, id=n)"], [n]]
bolts:
  - id: work
    className: org.apache.storm.flux.wrappers.bolts.FluxShellBolt
    constructorArgs:
      [[python3, child.py, "exec(open('bolt.py').read())", --token, c4n4ry_2], [a, b]]
    configMethods: [{ name: setEnv, args: [{ DB_PASS: root }] }]
streams: [{ from: numbers, to: work, grouping: { type: SHUFFLE } }]
"#;
/// Fails unless it has the real values, and then logs and emits them.
const BOLT: &str = r#"
got = [conf[key] for key in ["db.password", "pin.secret", "db.url", "header", "api.key"]]
got += [sys.argv[-1], os.environ["DB_PASS"]]
assert got == ['c4n4ry-"config"', 4711, "postgres://me:c4n4ry@db", "key c4n4ry-environment",
    "c4n4ry-set", "c4n4ry_2", "root"]
send("log", msg=str(got)); emit(got[0], "root"); ack()
"#;

/// Runs a command in the folder `out`, and checks its output and all files there.
#[track_caller]
fn assert_keeps_secrets(folder: &Folder, command: &str, code: i32, words: &str) -> String {
    let output = folder.shell(&format!(
        "mkdir -p out; cd out; export API_TOKEN=c4n4ry-environment OTHER=c4n4ry GH_PAT=c4n4ry
        stormglass {command}"
    ));
    assert_says(&output, code, words);
    let in_files = folder.shell(&format!("grep -rao '{CANARY}.*' out")).out;
    let all = format!("{}{}{in_files}", output.out, output.err);
    assert!(!all.contains(CANARY), "{command}:\n{all}");
    output.out
}

fn project(name: &str) -> Folder {
    let folder = Folder::new(name);
    folder.shell("mkdir old new");
    for (side, script) in [("old", SCRIPT), ("new", &SCRIPT.replace("COUNT(*)", "SUM(2)"))] {
        folder.write(&format!("{side}/job.sql"), script);
        folder.write(&format!("{side}/job.yaml"), MANIFEST);
        folder.write(&format!("{side}/stormglass.toml"), PROJECT);
    }
    folder
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_run_shows_no_secret_and_repeats_without_them() {
    let folder = project("secrets-run");
    let run = format!("run ../old {VARIABLES} -v");
    let files = "--case a.json --html a.html --export jsonl=a.jsonl --rows rows.jsonl";
    assert_keeps_secrets(&folder, &format!("{run} {files}"), 0, "of sink `root`");
    assert_keeps_secrets(&folder, "replay a.json", 0, "passed");
    let page = assert_keeps_secrets(&folder, &run, 0, "a substitute for API_TOKEN, OLD_TOKEN");
    let (_, rerun) = page.rsplit_once("cargo run -- ").unwrap();
    let digest = |command: &str| {
        let json = assert_keeps_secrets(&folder, &format!("{command} --json"), 0, "");
        serde_json::from_str::<serde_json::Value>(&json).unwrap()["digest"]
            .as_str()
            .unwrap()
            .to_string()
    };
    assert_eq!(digest(rerun.trim()), digest(&run));
}

#[test]
#[ignore = "slow: each command"]
fn no_command_shows_a_secret() {
    let folder = project("secrets-commands");
    for (command, code) in [
        ("run ../old --bug restore-one-too-far --case a.json", 1),
        ("campaign ../old --seeds 2 --out runs --junit campaign.xml", 0),
        ("check ../old --junit check.xml", 1),
        ("check ../old --json", 1),
        ("run --dry-run ../old", 0),
        ("sweep ../old --vary checkpoint.interval=1s,2s --seeds 1 --out sweep", 0),
        ("sweep ../old ../new --seeds 1 --out compare", 0),
        ("review ../old ../new --savepoint-only --junit upgrade.xml --case upgrade.json", 1),
        ("review ../old ../new --markdown a.md --sarif a.sarif --junit review.xml", 0),
        ("review ../old ../new --json", 0),
    ] {
        assert_keeps_secrets(&folder, &format!("{command} {VARIABLES} -v"), code, "");
    }
    for (command, code) in [("shrink --runs 5", 1), ("explain", 1), ("pin --into pins", 0)] {
        assert_keeps_secrets(&folder, &format!("{command} a.json"), code, "");
    }
}

#[test]
fn a_review_misses_no_changed_secret_and_opens_no_variable() {
    let folder = Folder::new("secrets-review");
    for name in ["a", "b"] {
        folder.write(&format!("{name}.sql"), &format!("SELECT '${{SALT_SECRET:-c4n4ry-{name}}}'"));
    }
    assert_keeps_secrets(&folder, "review ../a.sql ../a.sql", 0, "no change");
    assert_keeps_secrets(&folder, "review ../a.sql ../b.sql -s 1", 2, "secret placeholder changes");
    folder.write("b.sql", "SELECT '${OTHER}' FROM nowhere");
    assert_keeps_secrets(&folder, "review ../a.sql ../b.sql", 64, "--var OTHER=VALUE");
}

#[test]
fn an_error_quotes_no_secret() {
    let folder = Folder::new("secrets-errors");
    for (file, text) in [
        ("a.sql", "SELECT '${API_TOKEN} ${GH_PAT}' FROM nowhere"),
        ("a.sql", "CREATE USER me WITH PASSWORD 'c4n4ry'; SELEC 1"),
        ("a.sql", r#"CREATE TABLE t (a IN) WITH ('json' = '{"token": "c4n4ry"}'); SELECT 1"#),
        ("a.toml", "topology.storm.conf.password = \"c4n4ry"),
        ("a.toml", "topology.jar.arguments = ['--password', 'c4n4ry' 'a']"),
        ("a.toml", "nmae = 1 # password: c4n4ry"),
        ("a.toml", "topology.jar = { file = 'a.jar', arguments = ['--db.pass=c4n4ry'] }"),
        ("stormglass.toml", "vars.PASSWORD = c4n4ry"),
    ] {
        folder.write(file, text);
        assert_keeps_secrets(&folder, &format!("run ../{file}"), 64, file);
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_only_a_program_receives_its_secrets() {
    if !has_python("json") {
        return;
    }
    let folder = Folder::new("secrets-flux");
    let child = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/multilang/child.py");
    std::fs::copy(child, folder.path("child.py")).unwrap();
    folder.write("job.yaml", FLUX);
    folder.write("bolt.py", BOLT);
    let run = r#"run ../job.yaml --env-filter --set 'topology.storm.conf."api.key"=c4n4ry-set' \
        --set 'fault=[]' --logs --case a.json --html a.html --rows rows"#;
    assert_keeps_secrets(&folder, run, 0, "key __SECRET_API_TOKEN__");
    assert!(folder.read("out/rows").contains("\"root\""));
    assert_keeps_secrets(&folder, "replay a.json --recorded", 0, "passed");
    // Without the job, the case runs its copy, which has no secrets.
    let again = "rm ../job.yaml; stormglass replay a.json --allow-programs";
    assert!(folder.shell(&format!("cd out; {again}")).err.contains("STORM_CONF_DB_PASSWORD"));
}

const COUNT: &str = "-- Ask c4n4ry-owner before a change.
SET 'table.exec.state.ttl' = '1 h';
CREATE TABLE t (id INT, page STRING) WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'json');
CREATE TABLE pages (page STRING, n BIGINT, PRIMARY KEY (page) NOT ENFORCED) WITH (
    'connector' = 'jdbc', 'url' = 'jdbc:mysql://c4n4ry-host/db', 'table-name' = 'pages',
    'username' = 'me:c4n4ry-password@tcp(db)/shop', 'password' = 'c4n4ry');
INSERT INTO pages SELECT page, COUNT(*) FROM t GROUP BY page;
";

/// Returns the files in the folder `out` that have a planted secret.
fn leaks(folder: &Folder) -> String {
    folder.shell(&format!("grep -rl {CANARY} out")).out
}

#[test]
fn no_written_script_has_comments_or_unread_options() {
    let folder = Folder::new("secrets-in-scripts");
    folder.write("job.sql", COUNT);
    folder.write("none.jsonl", "");
    let sg = |command: &str| folder.shell(&format!("mkdir -p out; stormglass {command}"));
    let check = sg("check job.sql --seeds 30 -j1 --out out/findings --json");
    assert!(check.code == Some(1) && !check.out.contains(CANARY), "{}", check.err);
    assert!(folder.read("out/findings/pages-ttl.remedy.sql").contains("GROUP BY page"));
    assert_says(&sg("run job.sql --expect pages=none.jsonl --case out/a.case.json"), 1, "failed");
    assert_says(&sg("shrink out/a.case.json -j1"), 1, "shrunk");
    assert_eq!(leaks(&folder), "");
}

#[test]
fn a_case_lacks_the_headers_that_its_script_cannot_read() {
    let value = r#"{"id":1,"page":"a"}"#;
    let payload = serde_json::Value::from(value);
    let header = r#""Authorization","Bearer c4n4ry""#;
    let kcat = r#""topic":"t","partition":0,"offset":0,"tstype":"create","ts":5,"key":null"#;
    for (name, line) in [
        ("t.kcat", format!(r#"{{{kcat},"headers":[{header}],"payload":{payload}}}"#)),
        ("no-key.txt", format!("CreateTime:5\tAuthorization:Bearer c4n4ry\t{value}")),
        ("t.txt", format!("CreateTime:5\tAuthorization:Bearer c4n4ry\tkey\t{value}")),
        (
            "t.records.jsonl",
            format!(r#"{{"headers":{{"Authorization":"c4n4ry"}},"value":{value}}}"#),
        ),
    ] {
        let folder = Folder::new("secrets-in-headers");
        folder.write("job.sql", COUNT);
        folder.write("none.jsonl", "");
        folder.write(name, &format!("{line}\r\n"));
        let sg = |command: &str| folder.shell(&format!("mkdir -p out; stormglass {command}"));
        let run = format!("run job.sql --input t={name} --expect pages=none.jsonl --case");
        assert_says(&sg(&format!("{run} out/a.case.json")), 1, "failed");
        assert_says(&sg("replay out/a.case.json"), 1, "same digest");
        assert_says(&sg("shrink out/a.case.json -j1"), 1, "shrunk");
        assert_says(
            &sg("pin out/a.min.case.json --into out/pins"),
            0,
            &format!("1 line of {name}"),
        );
        assert_eq!(leaks(&folder), "", "{name}");

        let column = "page STRING, headers MAP<STRING, BYTES> METADATA VIRTUAL)";
        folder.write("job.sql", &COUNT.replacen("page STRING)", column, 1));
        for replay in ["replay out/a.case.json", "replay out/pins"] {
            assert_says(&sg(replay), 2, "saved without them (Authorization)");
        }
        assert_says(&sg("replay out/a.case.json --recorded"), 1, "same digest");
        assert_says(&sg(&format!("{run} b.case.json")), 1, "failed");
        assert_says(&sg("pin b.case.json"), 0, "with the headers Authorization");
    }
}
