//! Tests of generated rows, and of which key collisions count as hazards.

use super::projects::{project, shows};

const TABLES: &str = "
CREATE TABLE orders (id INT, shop INT, amount INT, tags ARRAY<INT>, at_ INT);
CREATE TABLE shops (shop INT, size INT);
CREATE TABLE items (item INT PRIMARY KEY NOT ENFORCED, id INT);
CREATE TABLE lines (id INT, line INT, amount INT, PRIMARY KEY (id, line) NOT ENFORCED);
CREATE TABLE o (k INT PRIMARY KEY NOT ENFORCED, v BIGINT);
SET 'table.exec.sink.require-on-conflict' = 'false';
INSERT INTO o SELECT ";

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_collision_is_a_hazard_only_if_the_query_causes_it() {
    let random = "CREATE TABLE g (id INT PRIMARY KEY NOT ENFORCED, v INT)
        WITH ('connector' = 'datagen', 'fields.id.min' = '1', 'fields.id.max' = '9');";
    let folder = project("collisions", &[("job.sql", &format!("{random}{TABLES}* FROM g"))]);
    shows(&folder, "run job.sql", 0, &["assumed g: equal id are"]);
    for (query, is_hazard) in [
        ("id, amount FROM orders", false),
        ("DISTINCT id, amount FROM orders", false),
        ("id, size FROM orders JOIN shops USING (shop)", false),
        ("shop, SUM(amount) FROM orders GROUP BY shop, at_", true),
        ("shop, SUM(amount) FROM orders JOIN shops USING (shop) GROUP BY shop, size", false),
        ("MOD(id, 2), amount FROM orders", true),
        ("line, amount FROM lines", false),
        ("id, item FROM orders JOIN items USING (id)", true),
        ("id, tag FROM orders, UNNEST(tags) AS t(tag)", true),
        ("id, amount FROM orders UNION ALL SELECT id, shop FROM orders", true),
    ] {
        folder.write("job.sql", &format!("{TABLES}{query}"));
        let said = [[": equal ", "copied from a table"], ["sink-key"; 2]];
        for (command, said) in ["run", "check --seeds 30"].iter().zip(said[usize::from(is_hazard)])
        {
            shows(&folder, &format!("{command} job.sql"), is_hazard.into(), &[said]);
        }
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_tie_of_copied_sort_keys_is_a_hazard_only_in_a_sample() {
    let latest = "id, amount FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY id ORDER BY at_ DESC)
        AS n FROM orders) WHERE n = 1";
    let folder = project("ties", &[("job.sql", &format!("{TABLES}{latest}"))]);
    shows(&folder, "check job.sql --seeds 60", 0, &["do not tie in ORDER BY"]);
    shows(&folder, "check job.sql --seeds 60 --try arrival-order", 1, &["arrival-order in o"]);
    folder.write("t.jsonl", "{\"id\":1,\"at_\":5,\"amount\":1}\n{\"id\":1,\"at_\":5,\"amount\":2}");
    shows(&folder, "check job.sql --seeds 60 --input orders=t.jsonl", 1, &["arrival-order in o"]);
}

#[test]
fn the_rows_of_a_run_keep_to_the_facts() {
    let repeats = "shop, COUNT(DISTINCT amount) FROM orders GROUP BY shop";
    let folder = project("facts", &[("job.sql", &format!("{TABLES}{repeats}"))]);
    let most = |options: &str| {
        let rows = folder.shell(&format!("stormglass run job.sql --rows - --final {options}")).out;
        let row = |line| serde_json::from_str::<serde_json::Value>(line).unwrap();
        let counts = Vec::from_iter(rows.lines().map(|line| row(line)["row"]["v"].as_u64()));
        (counts.len(), counts.into_iter().flatten().max().unwrap())
    };
    assert!(most("").1 > 1);
    let (shops, amounts) = most("--fact 'orders: equal shop are equal rows'");
    assert!(shops > 150 && amounts == 1, "{shops} {amounts}");
}

/// The values are those of Flink 1.20.3 and 2.3.0.
#[test]
fn the_variance_of_integers_depends_on_the_operator_and_the_release() {
    let table = "CREATE TABLE t (v INT, pt AS PROCTIME()); SELECT";
    let folder = project("variance", &[("t.jsonl", "{\"v\":6}\n{\"v\":5}\n")]);
    for (window, release, value) in
        [("OVER (ORDER BY pt)", "2.3", 1), ("", "2.3", 0), ("", "1.20", 1)]
    {
        folder.write("job.sql", &format!("{table} STDDEV_SAMP(v) {window} AS x FROM t"));
        let run =
            format!("run job.sql --input t=t.jsonl --flink-version {release} --rows - --final");
        shows(&folder, &run, 0, &[&format!("{{\"x\":{value}}}")]);
    }
}

#[test]
fn generated_rows_of_a_wide_csv_table_can_be_read() {
    let columns = Vec::from_iter((0..60).map(|at| format!("c{at} DOUBLE"))).join(", ");
    let options = "'connector' = 'filesystem', 'path' = '/in', 'format' = 'csv'";
    let job = format!("CREATE TABLE t ({columns}) WITH ({options}); SELECT * FROM t");
    shows(&project("wide", &[("job.sql", &job)]), "run job.sql", 0, &[]);
}

#[test]
fn generated_seconds_with_a_fraction_are_a_time() {
    let job =
        "CREATE TABLE t (s DOUBLE, ts AS TO_TIMESTAMP_LTZ(s * 1000, 3), WATERMARK FOR ts AS ts);
        SELECT COUNT(*) FROM t GROUP BY TUMBLE(ts, INTERVAL '1' MINUTE)";
    shows(&project("seconds", &[("job.sql", job)]), "run job.sql", 0, &[]);
}
