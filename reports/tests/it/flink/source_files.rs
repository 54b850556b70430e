//! SQL, settings and releases in source files and in the files of a deployment.

use super::projects::{CLICKS, COUNTS, ROWS, TWO_OF_A, project, shows};
use super::scripts::COUNT;

const PYTHON: &str = r#"
import os
from datetime import timedelta
from pyflink.table import *
from settings import Names

def sink(name, connector="print"):
    ddl = "CREATE TABLE %s (page STRING, n BIGINT, PRIMARY KEY (page) NOT ENFORCED)" % name
    return ddl + " WITH ('connector' = '{kind}')".format(kind=connector)

class Job:
    def __init__(self, source):
        self.env = TableEnvironment.create(EnvironmentSettings.in_streaming_mode())
        self.source = source
        self.env.get_config().set_idle_state_retention(timedelta(hours=2))
        for key, value in {"parallelism.default": "3"}.items():
            self.env.get_config().set(key, value)

    def run(self):
        options = {"connector": "kafka", "topic": os.getenv("TOPIC", "c"), "format": "json"}
        text = ", ".join(f"'{key}' = '{value}'" for key, value in options.items())
        for ddl in [f"CREATE TABLE {self.source} (page STRING) WITH ({text})", sink(Names.SINK)]:
            self.env.execute_sql(ddl)
        table = self.env.sql_query(f"""
            SELECT page, COUNT(*)
            FROM {self.source} GROUP BY page""")
        table.execute_insert(Names.SINK).wait()

def unused(env):
    env.execute_sql("no SQL")

if __name__ == "__main__":
    Job("clicks").run()
"#;
const NAMES: &str = "class Names:\n    SINK = 'cou' 'nts'\n";

const JAVA: &str = r#"
import org.apache.flink.table.api.*;
public class Job {
    private static final String SOURCE = "clicks";
    public static void main(String[] args) {
        StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
        env.enableCheckpointing(3 * 1000L);
        StreamTableEnvironment tables = StreamTableEnvironment.create(env);
        tables.getConfig().set("table.exec.state.ttl", "2 h");
        StringBuilder ddl = new StringBuilder("CREATE TABLE ").append(SOURCE);
        ddl.append(" (page STRING) WITH ('connector' = 'kafka', 'format' = 'json'");
        if (args.length > 1) ddl.append(", 'topic' = '" + args[1] + "'");
        tables.executeSql(ddl + ")");
        tables.executeSql(String.format("CREATE TABLE %s (page STRING, n BIGINT, "
            + "PRIMARY KEY (page) NOT ENFORCED) WITH ('connector' = 'print')", Names.SINK));
        StatementSet set = tables.createStatementSet();
        set.addInsertSql("""
            INSERT INTO %s
            SELECT page, COUNT(*) FROM %s GROUP BY page""".formatted(Names.SINK, SOURCE));
        set.execute();
    }
}
"#;

#[test]
fn python_gives_its_statements_settings_and_lines() {
    let folder = project("python", &[("job.py", PYTHON), ("settings.py", NAMES)]);
    for job in [".", "job.py"] {
        shows(&folder, &format!("run {job} {ROWS}"), 0, &[TWO_OF_A]);
    }
    shows(&folder, "run . -v", 0, &["state.ttl = 7200000", "parallelism.default = 3"]);
    folder.write("job.py", &PYTHON.replace("BY page", "BY pages"));
    shows(&folder, "run .", 64, &["job.py:26:"]);
}

#[test]
fn java_gives_its_statements_settings_and_lines() {
    let names = "class Names { static final String SINK = \"counts\"; }";
    let folder = project("java", &[("src/Job.java", JAVA), ("src/Names.java", names)]);
    shows(&folder, &format!("run . {ROWS}"), 0, &[TWO_OF_A, "condition in src/Job.java:12"]);
    shows(&folder, "run . -v", 0, &["state.ttl = 2 h", "checkpointing.interval = 3000"]);
    folder.write("src/Job.java", &JAVA.replace("BY page", "BY pages"));
    shows(&folder, "run .", 64, &["src/Job.java:19:"]);
}

#[test]
fn sql_that_is_built_in_another_way_is_named_with_its_line() {
    let folder = project("unread", &[("settings.py", NAMES)]);
    for (from, to, line) in [
        ("table.execute_insert", "table.select(page).execute_insert", 27),
        ("execute_sql(ddl)", "execute_sql(render(ddl))", 23),
        ("self.env.execute_sql(ddl)", "retry(self.env.execute_sql, ddl)", 23),
        ("Job(\"clicks\").run()", "retry(Job(\"clicks\").run)", 19),
        ("    Job(\"clicks\").run()", "    Job('a').run() if today() else Job('b').run()", 33),
    ] {
        folder.write("job.py", &PYTHON.replace(from, to));
        shows(&folder, "run .", 2, &[&format!("job.py:{line}"), "--exclude job.py"]);
    }
}

#[test]
fn a_review_names_the_code_that_it_does_not_follow() {
    let old = PYTHON.replace("table.execute_insert", "if is_due(): table.execute_insert");
    let folder = project(
        "code",
        &[("old/job.py", &old), ("old/settings.py", NAMES), ("new/settings.py", NAMES)],
    );
    for (from, to, code, said) in [
        ("import os", "import os  # for variables", 0, "no change"),
        ("import os", "import os, sys", 0, "source files"),
        ("if is_due()", "if not is_due()", 2, "--allow source-files"),
    ] {
        folder.write("new/job.py", &old.replace(from, to));
        shows(&folder, "review old new --seeds 5", code, &[said]);
    }
}

#[test]
fn values_that_grow_without_bound_are_unknown() {
    let python = "from pyflink.table import *\ns = 'x'
for a in [1, 2, 3, 4, 5, 6, 7]:\n  for b in [1, 2, 3, 4, 5, 6]: s = f'{s}{s}'.replace('x', s)
env.execute_sql(s)";
    shows(&project("doubling", &[("job.py", python)]), "run .", 2, &["job.py:5"]);
    let java = JAVA.replace("if (args.length > 1)", "ddl.append(ddl);");
    shows(&project("nesting", &[("Job.java", &java)]), "run .", 64, &["Job.java"]);
}

#[test]
fn a_launcher_gives_its_settings_to_the_scripts() {
    let launcher = "from pyflink.table import *
env = TableEnvironment.create(None)
env.get_config().set('table.exec.state.ttl', '2 min')
for statement in open(argv[1]).read().split(';'):
    env.execute_sql(statement)";
    let job = format!("{CLICKS}{COUNTS}{COUNT}");
    let folder = project("launcher", &[("sql/job.sql", &job), ("bin/start.py", launcher)]);
    shows(&folder, "check . --seeds 40", 1, &["hazard: ttl in counts", "bin/start.py:5"]);
}
