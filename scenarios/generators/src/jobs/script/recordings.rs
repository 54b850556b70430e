//! The parts of a generated script whose results are known in advance, from Flink recordings or its
//! documentation.
//!
//! The reference evaluator shares scalar functions and formats with the engine, so only these parts
//! can check them.

use stormglass_sql_functions::FLINK_EXPRESSIONS;

use crate::jobs::draft::Draft;

const TEXTS: [&str; 2] = [include_str!("recorded.txt"), include_str!("documented.txt")];
/// Prefixes of the lines of a recording that hold an input record and an output record.
const READ: &str = "< ";
const WRITTEN: &str = "> ";

/// Number of recorded expressions that one script checks.
const EXPRESSIONS: usize = 30;

/// A stateless job from the table `{source}` to the table `{sink}`, with known input and output.
#[derive(Clone, Copy, Debug)]
pub struct RecordedScript {
    /// Name of the job, from its `##` heading.
    pub name: &'static str,
    text: &'static str,
}

impl RecordedScript {
    /// Iterates over all recorded and documented jobs.
    pub fn all() -> impl Iterator<Item = RecordedScript> {
        let sections = TEXTS.into_iter().flat_map(|text| text.split("\n## ").skip(1));
        let named = sections.filter_map(|section| section.split_once('\n'));
        named.map(|(name, text)| RecordedScript { name, text })
    }

    /// Returns the contents of the [input](Self::input) or the [output](Self::output) of a job.
    pub fn file(file: &str) -> Option<String> {
        let stem = file.strip_prefix("recorded/")?.strip_suffix(".jsonl")?;
        let (name, mark) =
            stem.strip_suffix(".records").map_or((stem, READ), |table| (table, WRITTEN));
        let job = RecordedScript::all().find(|job| job.name == name)?;
        Some(job.text.split_inclusive('\n').filter_map(|line| line.strip_prefix(mark)).collect())
    }

    /// Returns the name of the file with the records that the job reads.
    pub fn input(self) -> String {
        format!("recorded/{}.jsonl", self.name)
    }

    /// Returns the name of the file with the records that the job must write.
    pub fn output(self) -> String {
        format!("recorded/{}.records.jsonl", self.name)
    }

    /// Returns the job's statements with these table names, followed by a `RESET` of its settings.
    pub fn statements(self, source: &str, sink: &str) -> String {
        let lines = self.text.split_inclusive('\n').take_while(|line| !line.starts_with(READ));
        String::from_iter(lines).replace("{source}", source).replace("{sink}", sink) + "RESET;"
    }
}

/// Returns the statements of two recorded jobs, and of the sink `wrong`, which receives a row for
/// each value that differs from the recording, so it must stay empty.
pub(super) fn draw(draft: &mut Draft<'_>) -> Vec<String> {
    let jobs = Vec::from_iter(RecordedScript::all().map(|job| (job.name, 1, job)));
    let mut statements = vec![wrong_values(draft)];
    for (number, half) in (1..).zip(jobs.chunks(jobs.len().div_ceil(2))) {
        let job = draft.weighted("recorded job", half);
        let (source, sink) = (format!("recorded{number}"), format!("written{number}"));
        add_topic(draft, &source, &format!("jsonl.file = '{}'", job.input()));
        draft.set(&format!("expected-rows.{sink}"), format!("'{}'", job.output()));
        statements.push(job.statements(&source, &sink));
    }
    statements
}

/// Adds a topic whose records the spout generates itself, because the job's own medium may drop
/// records.
fn add_topic(draft: &mut Draft<'_>, table: &str, records: &str) {
    let topic = format!("{{ {records}, medium = 'spout', rate = '50/s', partitions = 1 }}");
    draft.set(&format!("topics.{table}"), topic);
    draft.set(&format!("topology.parallelism.{table}"), 1);
}

/// Columns of all types. `shown` has their values as Flink casts them to strings.
const TYPED: &str = "shown STRING, b BOOLEAN, t TINYINT, l BIGINT, f FLOAT, x DOUBLE,
    n DECIMAL(5, 2), s STRING, y BYTES, d DATE, h TIME, p TIMESTAMP(3), z TIMESTAMP_LTZ(3),
    a ARRAY<INT>, r ROW<i INT, j STRING>";

struct TypedFormat {
    name: &'static str,
    last_column: &'static str,
    options: &'static str,
}

const TYPED_FORMATS: &[TypedFormat] = &[
    TypedFormat { name: "json", last_column: "m MAP<STRING, DOUBLE>", options: "" },
    TypedFormat {
        name: "csv",
        last_column: "m AS CAST(NULL AS STRING)",
        options: r", 'csv.field-delimiter' = '|', 'csv.quote-character' = '''',
    'csv.null-literal' = '-', 'csv.array-element-delimiter' = ':', 'csv.escape-character' = '\'",
    },
];

/// Returns the statements that write every mismatch to the sink `wrong`: each expression or typed
/// record whose value differs from Flink's.
fn wrong_values(draft: &mut Draft<'_>) -> String {
    let cases = expression_cases(draft);
    let TypedFormat { name, last_column, options } = draft.pick(TYPED_FORMATS);
    // Each letter is a column of the table `typed`.
    let casts = "btlfxnsydhpzarm".chars().map(|name| format!("CAST({name} AS STRING)"));
    let fields = Vec::from_iter(casts).join(", ");
    add_topic(draft, "typed", &format!("generator = {{ name = 'typed-{name}', limit = 9 }}"));
    draft.set("expected-rows.wrong", "'none'");
    format!(
        "CREATE TABLE typed ({TYPED}, {last_column}) WITH ('connector' = 'kafka',
    'format' = '{name}', '{name}.ignore-parse-errors' = 'true'{options});
CREATE TABLE wrong (what STRING) WITH ('connector' = 'print');
EXECUTE STATEMENT SET BEGIN INSERT INTO wrong SELECT * FROM (SELECT CASE
{cases}    WHEN found IS DISTINCT FROM shown THEN found || ' instead of ' || COALESCE(shown, '')
    END AS what FROM (SELECT shown, SIGN(CHAR_LENGTH(shown)) AS one,
    CONCAT_WS(';', {fields}) AS found FROM typed))
    WHERE what IS NOT NULL; END;"
    )
}

/// Returns a `WHEN` clause for each expression in a random group of recorded expressions. The first
/// expression names the group.
fn expression_cases(draft: &mut Draft<'_>) -> String {
    let has_value = |line: &&str| !line.starts_with('#') && !line.contains("error: ");
    let lines = FLINK_EXPRESSIONS.lines().filter(has_value);
    let recorded = Vec::from_iter(lines.filter_map(|line| line.split_once(" => ")));
    let groups = Vec::from_iter(recorded.chunks(EXPRESSIONS).map(|group| (group[0].0, 1, group)));
    let mut cases = String::new();
    for (number, (expression, value)) in (1..).zip(draft.weighted("expressions from", &groups)) {
        let found = format!("COALESCE(CAST(({}) AS STRING), 'NULL')", unescape(expression));
        let value = value.replace('\'', "''");
        cases += &format!("    WHEN {found} <> '{value}' THEN 'expression {number}'\n");
    }
    cases
}

/// Replaces Unicode literals, which the parser does not support. A scenario cannot contain control
/// characters.
fn unescape(expression: &str) -> String {
    let plain = expression.replace("U&'", "'").replace(r"\2028", "\u{2028}");
    b"\n\x0b\r".iter().fold(plain, |text, code| {
        text.replace(&format!(r"\{code:04X}"), &format!("' || CHR({code}) || '"))
    })
}
