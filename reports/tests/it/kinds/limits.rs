//! Each limit in the guide has a test just beyond it, in 4 GB of address space. The tests read the
//! values from the page, which is generated from the code.

use super::old_files::installed;
use crate::executable::{CliOutput, Folder};
use crate::subprocesses::{self, RELIABLE, assert_says};

const PAGE: &str = include_str!("../../../guide/reference/limits.md");
const CAP: &str = "ulimit -c 0; ulimit -v 3900000";
/// By default, a JVM alone reserves more than the cap.
const SMALL_CLASS_SPACE: &str = "-XX:CompressedClassSpaceSize=128m";
const MEMORY: &str = "reached its limit of 1.00 GB of memory";

/// Returns the name and the value of each limit on the page.
fn limits() -> impl Iterator<Item = (&'static str, u64)> {
    PAGE.lines().filter_map(|line| {
        let (name, rest) = line.strip_prefix("| `")?.split_once("` | ")?;
        let (value, _) = rest.split_once(' ').unwrap();
        Some((name, value.replace(',', "").parse().unwrap()))
    })
}

fn stated(name: &str) -> u64 {
    limits().find(|(known, _)| *known == name).expect("the page has this limit").1
}

#[test]
fn each_stated_limit_has_a_test() {
    assert!(limits().count() > 20);
    for (name, _) in limits() {
        let call = format!("stated(\"{name}\")");
        assert!(include_str!("limits.rs").contains(&call), "no test calls `{call}`");
    }
}

fn capped(folder: &Folder, arguments: &str) -> CliOutput {
    folder.shell(&format!("{CAP}\nstormglass {arguments}"))
}

fn join(count: u64, separator: &str, item: impl Fn(u64) -> String) -> String {
    Vec::from_iter((0..count).map(item)).join(separator)
}

/// Runs a query without faults over `t`, which has `rows` rows that are a second apart. The query
/// has one column, and can follow other statements.
fn run_sql(folder: &Folder, rows: u64, statements: &str) -> CliOutput {
    let row = |id| {
        let time = format!("2026-01-01 00:{:02}:{:02}", id / 60, id % 60);
        format!(r#"{{"id":{id},"s":"a","ts":"{time}"}}"#)
    };
    folder.write("t.jsonl", &join(rows, "\n", row));
    let (views, query) = statements.rsplit_once(';').unwrap_or(("", statements));
    let script = format!(
        "CREATE TABLE t (id INT, s STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
           WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'json');
         CREATE TABLE o (c STRING) WITH ('connector' = 'blackhole');
         {views};
         INSERT INTO o SELECT CAST(c AS STRING) FROM ({query});"
    );
    folder.write("job.sql", &script);
    capped(folder, "run job.sql --input t=t.jsonl --fault none --verbose")
}

#[test]
fn a_key_beyond_its_limit_is_refused() {
    let folder = Folder::new("limits-keys");
    let refuses = |settings: String, words: String| {
        assert_says(&capped(&folder, &format!("run word-count --set {settings}")), 64, &words);
    };
    let max = stated("workers");
    // The second value does not fit the type of the key.
    for workers in [max + 1, 1_000_000] {
        refuses(format!("cluster.workers={workers}"), format!("1 to {max}"));
    }
    let max = stated("worker-processes");
    let slots = max / 256 + 1;
    refuses(format!("cluster.workers=256 --set cluster.slots={slots}"), format!("at most {max}"));
    let max = stated("service-nodes");
    refuses(
        format!("services.cache.kind=postgres --set services.cache.nodes={}", max + 1),
        format!("at most {max} `nodes`"),
    );
    let max = stated("partitions");
    refuses(format!("input.partitions={}", max + 1), format!("may have {max}"));
    let max = stated("records");
    refuses(format!("scale=1 --set input.words.count={}", max + 1), format!("1 to {max}"));
    let max = stated("vocabulary");
    refuses(format!("input.words.vocabulary={}", max + 1), format!("1 to {max}"));
    let max = stated("days");
    refuses(format!("checkpoint.interval={}d", max + 1), format!("at most \"{max}d\""));
    let max = stated("combinations");
    let alternatives = join(max + 1, ",", |n| format!("{{flow.fetch={}}}", n + 1));
    refuses(
        format!("'draw=[{{name=\"fetch\",one-of=[{alternatives}]}}]'"),
        format!("at most {max} are"),
    );
}

#[test]
fn an_option_beyond_its_limit_is_refused() {
    let folder = Folder::new("limits-options");
    let refuses = |arguments: String, words: String| {
        assert_says(&capped(&folder, &arguments), 64, &words);
    };
    let max = stated("jobs");
    refuses(format!("campaign word-count -j {}", max + 1), format!("at most {max} jobs"));
    let max = stated("shards");
    refuses(format!("campaign word-count --shard 1/{}", max + 1), format!("at most {max} shards"));
    let sweep = "sweep word-count --vary checkpoint.interval=1s..1000s:lin";
    let max = stated("range-values");
    refuses(format!("{sweep}{}", max + 1), format!("from 2 to {max}"));
    let max = stated("cells");
    let second_axis = format!("--vary flow.flush=1s..1000s:lin{}", max / 100 + 1);
    refuses(format!("{sweep}100 {second_axis}"), format!("more than {max} cells"));
    let max = stated("grid-runs");
    refuses(format!("{sweep}2 --seeds {}", max / 2 + 1), format!("more than {max} runs"));
}

#[test]
fn a_query_beyond_a_limit_is_refused() {
    let folder = Folder::new("limits-queries");
    let refuses = |statements: String, words: String| {
        assert_says(&run_sql(&folder, 1, &statements), 64, &words);
    };
    let nested = |before: &str, after: &str, depth: u64| {
        let depth = depth as usize;
        format!("SELECT {}id{} AS c FROM t", before.repeat(depth), after.repeat(depth))
    };
    let max = stated("nesting");
    refuses(nested("(", ")", max + 1), format!("more than {max} expressions"));
    let max = stated("chain");
    refuses(nested("", " + 1", max + 1), format!("more than {max} operators are chained"));
    // Each `NULLIF` doubles its operand.
    let max = stated("expression-size");
    refuses(nested("NULLIF(", ", 1)", max.ilog2().into()), format!("more than {max} terms"));
    let max = stated("grouping-sets");
    let keys = join(u64::from(max.ilog2()) + 1, ", ", |n| format!("id + {n}"));
    refuses(
        format!("SELECT COUNT(*) AS c FROM t GROUP BY CUBE ({keys})"),
        format!("more than {max} grouping sets"),
    );
    let max = stated("repeats");
    refuses(
        format!(
            "SELECT c FROM t MATCH_RECOGNIZE (ORDER BY ts MEASURES B.id AS c
             PATTERN (A{{{}}} B) DEFINE B AS B.id > 0)",
            max + 1
        ),
        format!("at most {max}"),
    );
    let views = |count: u64, query: &str| {
        let view =
            |n| format!("CREATE VIEW v{} AS {}", n + 1, query.replace('$', &format!("v{n}")));
        let later = join(count, ";\n", view);
        format!("CREATE VIEW v0 AS SELECT id AS c FROM t; {later}; SELECT c FROM v{count}")
    };
    let max = stated("operators");
    refuses(
        views(max.ilog2().into(), "SELECT c FROM $ UNION ALL SELECT c FROM $"),
        format!("{max} operators"),
    );
    let max = stated("plan-depth");
    refuses(views(max, "SELECT MAX(c) AS c FROM $"), format!("{max} operators in a row"));
}

#[test]
fn a_string_beyond_its_limit_is_an_error_of_the_job() {
    let max = stated("string-length");
    let query = format!("SELECT REPEAT(s, {} + id) AS c FROM t", max + 1);
    let output = run_sql(&Folder::new("limits-string"), 1, &query);
    assert_says(&output, 2, &format!("exceeds the limit of {max}"));
}

#[test]
fn a_sample_beyond_its_limit_is_refused() {
    let folder = Folder::new("limits-sample");
    folder.write(
        "job.sql",
        "CREATE TABLE t (s STRING) WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'json');
         SELECT s FROM t;",
    );
    for (name, start) in [("t.parquet", "PAR1"), ("t.jsonl", "{")] {
        folder.write(name, start);
        let file = std::fs::File::options().write(true).open(folder.path(name)).unwrap();
        file.set_len(stated("sample-bytes") + 1).unwrap();
        let output = capped(&folder, &format!("run job.sql --input t={name}"));
        std::fs::remove_file(folder.path(name)).unwrap();
        assert_says(&output, 64, "the size limit for samples");
    }
}

/// Returns the rows of `t` in windows of `size` that start or grow each second.
fn windows(function: &str, size: &str) -> String {
    format!("TABLE({function}(TABLE t, DESCRIPTOR(ts), INTERVAL '1' SECOND, INTERVAL {size}))")
}

#[test]
#[ignore = "slow: millions of rows"]
fn a_run_with_too_many_events_is_inconclusive() {
    // Each window of each key has a timer, and no output.
    let rows = 200;
    let seconds = stated("run-events") / rows * 2;
    let from = windows("HOP", &format!("'{seconds}' SECOND(6)"));
    let query = format!(
        "SELECT COUNT(*) AS c FROM {from} GROUP BY id, window_start, window_end HAVING COUNT(*) > 1"
    );
    assert_says(&run_sql(&Folder::new("limits-events"), rows, &query), 2, "events while");
}

#[test]
#[ignore = "slow: gigabytes of memory"]
fn a_query_that_multiplies_its_input_reaches_the_limit_on_memory() {
    let folder = Folder::new("limits-memory");
    let length = stated("run-memory") / 200;
    let month = windows("HOP", "'30' DAY");
    let list = "UNNEST(SPLIT(REPEAT('a,', 40000 + id), ','))";
    for query in [
        format!("SELECT REPEAT(s, {length}) AS c FROM t"),
        format!("SELECT LISTAGG(REPEAT(s, {length})) AS c FROM t"),
        format!("SELECT CARDINALITY(ARRAY_AGG(REPEAT(s, {length}))) AS c FROM t"),
        format!("SELECT COUNT(*) AS c FROM {month} GROUP BY window_start, window_end"),
        format!("SELECT id AS c FROM {month}"),
        format!("SELECT x AS c FROM t, {list} AS u(x), {list} AS v(y) WHERE x <> y"),
        "SELECT a.id + b.id + d.id + e.id AS c FROM t a, t b, t d, t e".into(),
        "SELECT c FROM t MATCH_RECOGNIZE (ORDER BY ts MEASURES COUNT(A.id) AS c
         AFTER MATCH SKIP TO NEXT ROW PATTERN (A+? B+? D+? E+? F+? G) DEFINE G AS G.id < 0)"
            .into(),
    ] {
        println!("{query}");
        assert_says(&run_sql(&folder, 200, &query), 2, MEMORY);
    }
}

#[test]
#[ignore = "slow: millions of rows"]
fn a_batch_result_beyond_its_limit_is_inconclusive() {
    let folder = Folder::new("limits-batch");
    let max = stated("batch-rows");
    let from = windows("HOP", &format!("'{}' SECOND(6)", max / 200 + 1));
    let query = format!("SELECT id AS c FROM {from} WHERE SECOND(window_start) = id + 60");
    let output = run_sql(&folder, 200, &query);
    assert_says(&output, 2, &format!("more than {max} rows"));
    let max = stated("batch-bytes");
    let texts = format!("SELECT REPEAT(s, {}) AS x FROM t", max / 200 + 1);
    let output = run_sql(&folder, 200, &format!("SELECT CHAR_LENGTH(x) AS c FROM ({texts})"));
    assert_says(&output, 2, &format!("more than {max} bytes"));
}

#[test]
fn nested_generated_arrays_stay_small() {
    let folder = Folder::new("limits-datagen");
    let length = |depth| format!("'fields.a{}.length' = '100'", ".element".repeat(depth as usize));
    let script = format!(
        "CREATE TABLE t (a ARRAY<ARRAY<ARRAY<ARRAY<ARRAY<INT>>>>>)
           WITH ('connector' = 'datagen', 'number-of-rows' = '2', {});
         SELECT CARDINALITY(a) FROM t;",
        join(5, ", ", length)
    );
    folder.write("job.sql", &script);
    assert_says(&capped(&folder, "run job.sql --fault none"), 0, "passed");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_subprocesses_have_limits() {
    let max = stated("subprocess-answer");
    let bolt = format!("emit(0, 'x' * {}); ack()", max * 1_000_000 + 1);
    let Some(folder) = subprocesses::job("limits", RELIABLE, &bolt) else { return };
    let output = capped(&folder, "run job.yaml --fault none");
    assert_says(&output, 2, &format!("more than {max} MB for one request"));
    let max = stated("subprocesses");
    let output = capped(&folder, &format!("run job.yaml --set topology.parallelism.work={max}"));
    assert_says(&output, 64, &format!("at most {max} tasks"));
}

#[test]
#[ignore = "slow: a JVM"]
fn a_flink_operator_that_emits_too_much_is_inconclusive() {
    let Some(flinks) = installed("STORMGLASS_TEST_FLINKS") else { return };
    let folder = Folder::new("limits-flink");
    let max = stated("call-output");
    let source = format!(
        "import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
         import org.apache.flink.util.Collector;
         public class Main {{ public static void main(String[] words) throws Exception {{
             var job = StreamExecutionEnvironment.getExecutionEnvironment().setParallelism(1);
             job.fromSequence(1, 2).flatMap((Long n, Collector<Long> out) -> {{
                 for (long copy = 0; copy <= {max}; copy++) out.collect(copy);
             }}).returns(Long.class).print();
             job.execute(); }} }}"
    );
    folder.write("Main.java", &source);
    let output = folder.shell(&format!(
        "PATH=${{JAVA_HOME:+$JAVA_HOME/bin:}}$PATH
         javac -proc:none -cp '{flinks}/2.3/lib/*' -d c Main.java; jar cfe job.jar Main -C c .
         export JAVA_TOOL_OPTIONS={SMALL_CLASS_SPACE} MALLOC_ARENA_MAX=2
         {CAP}; stormglass run job.jar --flink '{flinks}/2.3' --fault none"
    ));
    assert_says(&output, 2, &format!("more than {max} records"));
}

#[cfg(feature = "kafka")]
mod kafka_applications {
    use super::*;

    /// A folder to work in, and that of Kafka's clients.
    struct Project {
        folder: Folder,
        clients: String,
    }

    /// Returns `None` without the clients.
    fn project(test: &str) -> Option<Project> {
        let clients = installed("STORMGLASS_TEST_KAFKA")?;
        Some(Project { folder: Folder::new(test), clients })
    }

    /// Runs `flood.py` with these arguments, and these options of `run`.
    fn flood(project: &Project, arguments: &str, options: &str) -> CliOutput {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/applications/flood.py");
        println!("flood.py {arguments}");
        project.folder.shell(&format!(
            "{CAP}; export PYTHONPATH='{}/python'
             stormglass run --program \"python3 '{script}' {arguments}\" --fault none {options}",
            project.clients
        ))
    }

    #[test]
    #[ignore = "slow: gigabytes of memory"]
    fn an_endless_application_is_inconclusive() {
        let Some(project) = project("limits-endless") else { return };
        let words = format!("more than {} MB", stated("application-memory") / 1_000_000);
        let table = "CREATE TABLE t AS SELECT generate_series(1, 2000000)";
        for (arguments, options) in [
            ("records", ""),
            ("tiny_records", ""),
            ("compressed_records", ""),
            ("schemas 500000", "--env 'REGISTRY={registry}'"),
            ("topics 100 1000", ""),
            ("requests", "--http stub:80 --env 'STUB={stub:80}'"),
            ("lines", ""),
            ("log", ""),
            ("effects", "--printed effect"),
            ("query 'SELECT generate_series(1, 1e15)'", ""),
            (&format!("query '{table}'"), ""),
        ] {
            assert_says(&flood(&project, arguments, options), 2, &words);
        }
    }

    #[test]
    #[ignore = "slow: real clients"]
    fn topics_and_printed_lines_have_limits() {
        let Some(project) = project("limits-topics") else { return };
        let topics = format!("topics {} 1", stated("topics") + 1);
        assert_says(&flood(&project, &topics, ""), 2, "POLICY_VIOLATION");
        let partitions = format!("topics 1 {}", stated("topic-partitions") + 1);
        assert_says(&flood(&project, &partitions, ""), 2, "INVALID_PARTITIONS");
        let max = stated("printed-line");
        let line = format!("line {}", max * 1_000_000 + 1);
        assert_says(&flood(&project, &line, ""), 2, &format!("a line of more than {max} MB"));
    }

    /// Runs a jar whose `main` has this body.
    fn run_jar(project: &Project, body: &str, jvm_options: &str) -> CliOutput {
        let main = "public static void main(String[] words) throws IOException";
        let source = format!("import java.io.*; public class Main {{ {main} {{ {body} }} }}");
        project.folder.write("Main.java", &source);
        project.folder.shell(
            "PATH=${JAVA_HOME:+$JAVA_HOME/bin:}$PATH; javac -d c Main.java; jar cf app.jar -C c .",
        );
        let jar = format!("app.jar --class Main --class-path '{}/4.4.0'", project.clients);
        project.folder.shell(&format!(
            "export JAVA_TOOL_OPTIONS='{jvm_options} {SMALL_CLASS_SPACE}' MALLOC_ARENA_MAX=2
             {CAP}; stormglass run {jar} --fault none"
        ))
    }

    #[test]
    #[ignore = "slow: a JVM"]
    fn a_jar_that_prints_without_end_is_inconclusive() {
        let Some(project) = project("limits-jar") else { return };
        let body = r#"var out = new FileOutputStream(FileDescriptor.out);
            byte[] line = ("x".repeat(10_000) + '\n').getBytes();
            while (true) out.write(line);"#;
        let output = run_jar(&project, body, "-Xmx256m");
        assert_says(&output, 2, &format!("more than {} MB", stated("jvm-answer")));
    }

    #[test]
    #[ignore = "slow: a JVM"]
    fn a_jar_that_fills_its_heap_is_inconclusive() {
        let Some(project) = project("limits-heap") else { return };
        let body = format!(
            r#"var kept = new byte[{}][];
            for (int at = 0; at < kept.length; at++) kept[at] = new byte[1 << 20];
            System.out.println("all fit: " + kept.length);"#,
            stated("jvm-heap") + 1
        );
        assert_says(&run_jar(&project, &body, ""), 2, "OutOfMemoryError");
    }
}
