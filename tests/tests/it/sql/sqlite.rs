//! Differential test of random queries against SQLite.
//!
//! A run's oracle shares the query plan and the functions with the job, so it cannot detect their
//! bugs. Here each seed generates changing tables (`tables`), a query (`queries`) and a cluster
//! with a crash. The table that the cluster publishes must equal SQLite's result over the final
//! rows.
//!
//! `SQL_SEEDS=1000..6000 cargo test -p stormglass-tests --test it sqlite -- --nocapture` tries
//! other seeds. A failure prints a shell script that runs its scenario.

use std::collections::BTreeMap;
use std::sync::Arc;

use rusqlite::Connection;
use rusqlite::types::ValueRef;
use stormglass_api::planted::PlantedBug;
use stormglass_api::value::Value;
use stormglass_format::scenario::Scenario;
use stormglass_inputs::file::InputFile;
use stormglass_scenarios::outcome::Verdict;
use stormglass_scenarios::outcome::rows::RowRecording;
use stormglass_scenarios::run::Setup;
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_tests::runs::range_from_env;
use stormglass_topologies::Registry;

mod queries;
mod tables;

use tables::Table;

/// The mechanisms that give exactly-once, with their settings.
const MECHANISMS: [(&str, &str); 5] = [
    ("checkpoints", "checkpoint.interval = \"300ms\""),
    ("checkpoints", "checkpoint = { interval = \"300ms\", alignment = \"unaligned\" }"),
    ("micro-batches", "checkpoint.interval = \"300ms\""),
    ("changelog", ""),
    ("active-replication", ""),
];

struct TestRng(RandomStream);

impl TestRng {
    fn below(&mut self, bound: usize) -> usize {
        self.0.below(bound as u64) as usize
    }
    fn percent(&mut self, chance: usize) -> bool {
        self.below(100) < chance
    }
    fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())].clone()
    }
}

/// Number of occurrences of each row in a table.
type Counts = BTreeMap<Vec<Value>, i64>;

/// A scenario and the equivalent SQLite query.
struct Case {
    scenario: String,
    /// Texts of the input files by name.
    files: BTreeMap<String, String>,
    /// Script that creates the final tables in SQLite.
    sqlite_setup: String,
    /// The query in SQLite's dialect.
    query: String,
}

impl Case {
    fn new(seed: u64) -> Case {
        let mut rng = TestRng(RandomStream::new(seed, &[]));
        let (query, tables) = queries::query(&mut rng);
        let (recovery, settings) = MECHANISMS[seed as usize % MECHANISMS.len()];
        let mut scenario = format!("name = \"q\"\nrecovery = \"{recovery}\"\n{settings}\n");
        // The first table reads `input`. The others share it or have their own topics.
        let mut topics: BTreeMap<&str, Vec<&Table>> = BTreeMap::new();
        let mut script = String::new();
        for (at, table) in tables.iter().enumerate() {
            let topic = (at > 0 && rng.percent(50)).then_some(table.name.as_str());
            topics.entry(topic.unwrap_or("input")).or_default().push(table);
            script += &table.declaration(topic);
        }
        let mut files = BTreeMap::new();
        for (topic, tables) in topics {
            let key = if topic == "input" { topic.into() } else { format!("topics.{topic}") };
            let (rate, partitions) = (rng.pick(&[8, 15, 40]), 1 + rng.below(4));
            let file = format!("csv = {{ file = \"{topic}.csv\" }}");
            scenario +=
                &format!("{key} = {{ rate = \"{rate}/s\", partitions = {partitions}, {file} }}\n");
            files.insert(format!("{topic}.csv"), tables::file(&tables, &mut rng));
        }
        let victim = rng.pick(&["publish", &tables[0].name]);
        scenario += &format!(
            "topology.name = \"q\"\ntopology.sql = '''\n{script}{}\n'''\n\n\
             [[fault]]\nat = \"30%..80%\"\ncrash = {{ who = \"worker-of:{victim}\" }}\n",
            queries::in_flink(&query),
        );
        let sqlite_setup = tables.iter().map(Table::in_sqlite).collect();
        Case { scenario, files, sqlite_setup, query: queries::in_sqlite(&query) }
    }

    fn expected(&self) -> rusqlite::Result<Counts> {
        let database = Connection::open_in_memory()?;
        database.execute_batch(&self.sqlite_setup)?;
        let mut statement = database.prepare(&self.query)?;
        let width = statement.column_count();
        let (mut rows, mut counts) = (statement.query([])?, Counts::new());
        while let Some(row) = rows.next()? {
            let value = |at| match row.get_ref_unwrap(at) {
                ValueRef::Null => Value::Null,
                ValueRef::Integer(number) => number.into(),
                ValueRef::Real(number) => number.into(),
                ValueRef::Text(text) | ValueRef::Blob(text) => {
                    Value::from(&*String::from_utf8_lossy(text))
                }
            };
            *counts.entry((0..width).map(value).collect()).or_default() += 1;
        }
        Ok(counts)
    }

    /// Runs the scenario and returns its verdict and the published table.
    fn published(&self, seed: u64, bugs: Vec<PlantedBug>) -> Result<(Verdict, Counts), String> {
        let load = |name: &str| Ok(InputFile::from_text(self.files[name].clone()));
        let setup = Scenario::parse(&self.scenario, "q.toml")
            .and_then(|scenario| Setup::new(&Arc::new(scenario), &Registry::default(), &load, seed))
            .map_err(|problem| format!("refused: {problem}"))?;
        let outcome =
            Setup { bugs, ..setup }.recording(|record| record.rows = RowRecording::All).run();
        // SQLite represents booleans as integers.
        let plain = |value: &Value| match value {
            Value::Bool(is) => i64::from(*is).into(),
            other => other.clone(),
        };
        let rows = outcome.rows_of("publish").expect("rows are recorded").counts().into_iter();
        let rows = rows.map(|(row, times)| (row.values.iter().map(plain).collect(), times));
        Ok((outcome.verdict, rows.collect()))
    }

    /// Compares the published table with SQLite's. Returns the verdict and whether the result has
    /// rows.
    fn compare(&self, seed: u64) -> Result<(Verdict, bool), String> {
        let expected = self.expected().map_err(|error| format!("SQLite refuses it: {error}"))?;
        let (verdict, published) = self.published(seed, Vec::new())?;
        if published != expected {
            let difference = |a: &Counts, b: &Counts| -> Counts {
                let rows = a.iter().filter(|(row, times)| b.get(*row) != Some(times));
                rows.map(|(row, times)| (row.clone(), *times)).collect()
            };
            return Err(format!(
                "the tables differ (verdict: {})\n  published {:?}\n  SQLite    {:?}",
                verdict.name(),
                difference(&published, &expected),
                difference(&expected, &published),
            ));
        }
        match verdict {
            Verdict::Passed | Verdict::Inconclusive => Ok((verdict, !expected.is_empty())),
            _ => Err(format!("the table is right, but the verdict is {}", verdict.name())),
        }
    }

    /// Returns a shell script that runs the scenario.
    fn script(&self, seed: u64) -> String {
        let files = self.files.iter().map(|(name, text)| (name.as_str(), text));
        let files = files.chain([("q.toml", &self.scenario)]);
        let files = files.map(|(name, text)| format!("cat > {name} <<'END'\n{text}END\n"));
        let run = format!("stormglass run ./q.toml --seed {seed} --rows - --final");
        format!("{}{run}\n# In SQLite: {}\n", files.collect::<String>(), self.query)
    }
}

#[test]
#[ignore = "slow: many or long runs"]
fn random_queries_give_the_tables_of_sqlite() {
    let seeds = range_from_env("SQL_SEEDS", 0..200);
    let (mut with_rows, mut inconclusive, mut failed) = (0, 0, Vec::new());
    for seed in seeds.clone() {
        let case = Case::new(seed);
        match case.compare(seed) {
            Ok((verdict, has_rows)) => {
                with_rows += u64::from(has_rows);
                if verdict != Verdict::Passed {
                    inconclusive += 1;
                    println!("# seed {seed}: equal, and {}", verdict.name());
                }
            }
            Err(why) => {
                println!("# seed {seed}: {}\n{}", why.replace('\n', "\n# "), case.script(seed));
                failed.push(seed);
            }
        }
    }
    let all = seeds.end - seeds.start;
    println!(
        "{all} queries: {} failed, {with_rows} with rows, {inconclusive} inconclusive",
        failed.len()
    );
    assert!(failed.is_empty(), "these seeds fail: {failed:?}");
    if all >= 100 {
        assert!(2 * with_rows >= all, "too many results are empty");
        assert!(50 * inconclusive <= all, "too many runs are inconclusive");
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_planted_bugs_give_other_tables_than_sqlite() {
    use stormglass_sql_operators::bugs::{
        LONELY_ROW_KEPT, RANK_FORGETS_OTHERS, RETRACTION_IGNORED,
    };
    for bug in [RETRACTION_IGNORED, LONELY_ROW_KEPT, RANK_FORGETS_OTHERS] {
        let differs = |seed: u64| {
            let case = Case::new(seed);
            let (_, published) = case.published(seed, vec![bug]).expect("it is a valid scenario");
            published != case.expected().expect("it is a valid query")
        };
        assert!((0..400).any(differs), "{bug:?} changes no table");
    }
}
