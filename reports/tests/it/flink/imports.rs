//! Tests of `import flink` against a server with recorded answers, and of `--flink-config`.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use serde_json::{Value, json};

use crate::executable::Folder;

const SECRET: &str = "hunter2";

/// Starts a server, and returns its address. `reply` gets the head of a request, and returns status
/// and body, or nothing to leave the request open.
fn serve(reply: impl Fn(&str) -> Option<(u16, String)> + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        let mut open = Vec::new();
        for mut stream in listener.incoming().flatten() {
            let head: Vec<String> = BufReader::new(&stream)
                .lines()
                .map_while(Result::ok)
                .take_while(|line| !line.is_empty())
                .collect();
            match reply(&head.join("\n")) {
                Some((status, body)) => {
                    _ = write!(stream, "HTTP/1.1 {status} -\r\nConnection: close\r\n\r\n{body}")
                }
                None => open.push(stream),
            }
        }
    });
    address
}

/// Serves a killed job, which has a secret wherever a real one can.
fn cluster() -> String {
    let text = include_str!("../../../../tests/golden/flink-rest/killed-1.20.json");
    let text = text
        .replace("Could not send", SECRET)
        .replace("+- format", SECRET)
        .replace("-> format", &format!("-> format(password={SECRET})"));
    let case: Value = serde_json::from_str(&text).unwrap();
    let mut rest = case["rest"].as_object().unwrap().clone();
    rest["/jobmanager/config"]
        .as_array_mut()
        .unwrap()
        .push(json!({ "key": "shop.url", "value": SECRET }));
    let config = format!("/jobs/{}/config", case["job_id"].as_str().unwrap());
    rest[&config]["execution-config"]["user-config"] = json!({ "name": SECRET });
    rest["/jobs/overview"]["jobs"]
        .as_array_mut()
        .unwrap()
        .push(json!({ "jid": "abcd", "name": "other", "state": "RUNNING" }));
    serve(move |head| {
        let asked = head.strip_prefix("GET ").unwrap().split([' ', '=']).next();
        Some(match rest.iter().find(|(path, _)| path.split('=').next() == asked) {
            _ if !head.contains(&format!("authorization: Bearer {SECRET}")) => (401, String::new()),
            Some((_, reply)) => (200, reply.to_string()),
            None => (404, String::new()),
        })
    })
}

/// Serves the killed job, and returns the arguments with which `import flink` reads it.
pub(crate) fn cluster_arguments() -> String {
    format!("{} -H 'Authorization: Bearer {SECRET}' --job killed --window 30ms", cluster())
}

#[test]
#[ignore = "slow: simulates eight failures"]
fn the_hot_task_is_fitted_to_its_busy_time() {
    let text = include_str!("../../../../tests/golden/flink-rest/healthy.json");
    let mut case: Value = serde_json::from_str(text).unwrap();
    let replies = case["rest"].as_object_mut().unwrap().values_mut();
    for metric in replies.filter_map(Value::as_array_mut).flatten() {
        // All tasks get about as many records, but one of each vertex needs more time for them.
        if metric["id"] == "busyTimeMsPerSecond" && metric["max"].is_number() {
            (metric["sum"], metric["max"]) = (json!(720), json!(600));
        }
    }
    let folder = Folder::new("import-hot");
    folder.write("answers.json", &case.to_string());
    let output = folder.shell("stormglass import flink answers.json -q -o model --json");
    let report: Value = serde_json::from_str(&output.out).unwrap();
    for vertex in report["vertices"].as_array().unwrap() {
        let busiest = vertex["busiest_task"]["simulated"].as_f64().unwrap();
        assert!((0.57..0.63).contains(&busiest), "{vertex}");
    }
    // The source has no keys that could carry the skew.
    let warnings = report["warnings"].to_string();
    assert!(warnings.contains("`orders`") && !warnings.contains("`total`"), "{warnings}");
}

#[test]
fn a_job_is_imported_without_its_secrets() {
    let folder = Folder::new("import");
    let import =
        format!("stormglass import flink {}/#/overview -q -o model --window 30ms", cluster());
    assert!(folder.shell(&import).err.contains("HTTP 401"));
    let import = format!("{import} -H 'Authorization: Bearer {SECRET}'");
    assert!(folder.shell(&import).err.contains("2 jobs are running"));
    let output = folder.shell(&format!("{import} --job killed"));
    assert_eq!((output.code, output.err.as_str()), (Some(0), ""));
    let [scenario, failures, answers] = ["scenario.toml", "failures.csv", "answers.json"]
        .map(|name| folder.read(&format!("model/{name}")));
    let shown = format!("{}\n{scenario}\n{failures}", output.out);
    assert!(!shown.contains(SECRET) && !answers.contains(SECRET));
    insta::assert_snapshot!(shown);

    let verbose = folder.shell("stormglass import flink model/answers.json --out again -v").out;
    assert!(verbose.contains("web.tmpdir") && !verbose.contains(SECRET), "{verbose}");
    assert_eq!(folder.read("again/scenario.toml"), scenario);
    let costs = folder
        .shell("stormglass import failures model/scenario.toml --measured model/failures.csv");
    assert!(costs.out.contains("cluster.init-time = \"2"), "{costs:?}");
}

#[test]
fn a_cluster_that_is_slow_gone_or_wrong_is_an_error() {
    let folder = Folder::new("import-refused");
    let always = |status, body: &'static str| serve(move |_| Some((status, body.into())));
    let https_error = if cfg!(feature = "tls") { "the request failed" } else { "--features tls" };
    for (address, expected) in [
        (serve(|_| None) + " --timeout 200ms", "timed out"),
        (format!("http://me:{SECRET}@127.0.0.1:1"), "the request failed"),
        (format!("https://me:{SECRET}@127.0.0.1:1"), https_error),
        ("localhost:8081".into(), "neither a file nor an address"),
        (always(200, "<html>"), "not JSON"),
        (always(200, "[1]"), "not the REST API of Flink"),
        (always(200, r#"{"jobs":[]}"#), "has no job"),
        (always(200, r#"{"jobs":[{"jid":"a","state":"RUNNING"}]}"#), "lack the vertices"),
        (always(302, ""), "HTTP 302"),
        (always(503, ""), "HTTP 503"),
    ] {
        let output =
            folder.shell(&format!("stormglass import flink {address} --out model --window 3ms"));
        assert!(
            output.code == Some(64)
                && output.err.contains(expected)
                && !output.err.contains(SECRET),
            "{output:?}"
        );
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_script_overrides_the_configuration_of_its_cluster() {
    let folder = Folder::new("flink-config");
    folder.write(
        "flink-conf.yaml",
        &format!(
            "parallelism.default: 3\nexecution.checkpointing.interval: 3s\ns3.secret-key: \
             {SECRET}\n"
        ),
    );
    let run = |settings: &str, more: &str| {
        folder.write(
            "job.sql",
            &format!(
                "{settings} CREATE TABLE t (k INT) WITH ('connector' = 'datagen'); \
            SELECT k, COUNT(*) FROM t GROUP BY k;"
            ),
        );
        let output =
            folder.shell(&format!("stormglass run job.sql --flink-config . --json {more}"));
        assert!(
            output.err.contains("s3.secret-key") && !format!("{output:?}").contains(SECRET),
            "{output:?}"
        );
        serde_json::from_str::<Value>(&output.out).unwrap()["digest"].clone()
    };
    let own = "SET 'execution.checkpointing.interval' = '1s';";
    assert_eq!(run("", ""), run("SET 'parallelism.default' = '3';", ""));
    assert_ne!(run("", ""), run(own, ""));
    assert_eq!(run("", ""), run(&format!("{own} RESET;"), ""));
    assert_eq!(run("", ""), run(own, "--set checkpoint.interval=3s"));
}

#[test]
#[ignore = "slow: many or long runs"]
fn a_slow_cluster_is_calibrated() {
    let folder = Folder::new("calibrate-slow");
    folder.write("slow.csv", "ckpt_age_ms,caught_up_ms,rate,svc_per_subtask\n2000,60000,200,200\n");
    let output = folder.shell("stormglass import failures flink --measured slow.csv");
    assert!(output.out.contains("error = \"0."), "{output:?}");
}
