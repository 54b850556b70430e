//! Generates random SQL queries: a chain of event-time operators, followed by operators that update
//! their results.
//!
//! The operators are SQL templates from `grammar/general.txt`, in which `{x}` and `{y}` stand for
//! the inputs. Each becomes a view that the next one reads.

use super::draft::Draft;
use super::records;
use crate::grammar::{GENERAL, Grammar, GrammarChoices, Production};

#[expect(clippy::disallowed_types, reason = "a constant that takes long to compute")]
static GRAMMAR: std::sync::LazyLock<Grammar<'static>> =
    std::sync::LazyLock::new(|| Grammar::with_dialect(GENERAL));

// Names of the grammar rules for operators.
const TIMED: &str = "timed";
const DROPPING_TIME: &str = "dropping time";
const UPDATING: &str = "updating";

// Properties that the grammar gives to operators.
const TAKES_UPDATES: &str = "takes updates";
const DELAYS_WATERMARK: &str = "delays watermark";
const PATTERN: &str = "pattern";
/// Marks a result that can be much larger than its input, so no operator follows it.
const MULTIPLIES: &str = "multiplies";
/// Marks an operator that makes many rows of each row with a rare value, so it is the only one.
const INFLATES: &str = "inflates";

/// The grammar rules of a query's operators, in order.
type Shape = &'static [&'static str];

/// A shape that is listed twice is twice as likely.
const SHAPES_ON_INSERTS: &[Shape] = &[
    &[TIMED],
    &[TIMED],
    &[TIMED, TIMED],
    &[TIMED, DROPPING_TIME],
    &[TIMED, UPDATING],
    &[DROPPING_TIME],
    &[DROPPING_TIME],
    &[DROPPING_TIME, UPDATING],
    &[UPDATING],
    &[UPDATING, UPDATING],
];

const SHAPES_ON_CHANGES: &[Shape] =
    &[&[TIMED], &[DROPPING_TIME], &[UPDATING], &[UPDATING], &[UPDATING, UPDATING]];

impl GrammarChoices<'static> for Draft<'_> {
    fn alternative(
        &mut self,
        rule: &'static str,
        productions: &[Production<'static>],
    ) -> Production<'static> {
        self.weighted(
            rule,
            &Vec::from_iter(
                productions
                    .iter()
                    .map(|production| (production.name, production.weight, *production)),
            ),
        )
    }

    fn parts(&mut self, text: &str) -> String {
        // The query's shape also determines the inputs of operators that dialects share.
        let text = text.replace("{@timed}", "{x}").replace("{@timed2}", "{y}");
        self.expand(&text.replace("{@any}", "{x}").replace("{@any2}", "{y}"))
    }
}

/// Resolves each `<<a|b>>` in a text, and expands its references to grammar rules.
pub(super) fn fill(draft: &mut Draft<'_>, text: &str) -> String {
    GRAMMAR.fill(text, draft).expect("no rule of the dialect is recursive")
}

/// A declared table `(k, v, ts)`.
#[derive(Clone)]
pub(super) struct QuerySource {
    pub(super) name: String,
    pub(super) has_updates: bool,
}

/// SQL script under construction: chains of views.
#[derive(Default)]
pub(super) struct Script {
    pub(super) statements: Vec<String>,
    sources: Vec<QuerySource>,
    /// Names of the sources that no view reads yet.
    pub(super) unread: Vec<String>,
}

impl Script {
    pub(super) fn add_source(&mut self, source: QuerySource) {
        self.unread.push(source.name.clone());
        self.sources.push(source);
    }

    /// Chooses a source that fits, if possible an unread one. Reading one twice forms a diamond.
    pub(super) fn source(
        &mut self,
        draft: &mut Draft<'_>,
        fits: impl Fn(&QuerySource) -> bool,
    ) -> QuerySource {
        let fitting = Vec::from_iter(self.sources.iter().filter(|source| fits(source)).cloned());
        let unread = fitting.iter().find(|source| self.unread.contains(&source.name));
        let source = unread.unwrap_or_else(|| draft.pick(&fitting)).clone();
        self.unread.retain(|name| *name != source.name);
        source
    }

    /// Declares a view for a query, and returns its name.
    pub(super) fn view(&mut self, query: &str) -> String {
        let name = format!("v{}", self.statements.len());
        self.statements.push(format!("CREATE VIEW {name} AS {query};"));
        name
    }

    /// Draws one or two operators over the sources. Returns the view `(k, v)` of their result.
    pub(super) fn draw_views(&mut self, draft: &mut Draft<'_>) -> String {
        let has_inserts = self.sources.iter().any(|source| !source.has_updates);
        let QuerySource { name: mut last, has_updates } = self.source(draft, |_| true);
        let (dimension, shapes) = match has_updates {
            true => ("clause on changes", SHAPES_ON_CHANGES),
            false => ("clause", SHAPES_ON_INSERTS),
        };
        // The second input of an operator in event time has only inserts.
        let shapes: &[Shape] = if has_inserts { shapes } else { &[&[UPDATING]] };
        let (shape, mut previous) = (*draft.pick(shapes), "");
        for (position, kind) in shape.iter().enumerate() {
            let (is_timed, mut operators) =
                (*kind != UPDATING, GRAMMAR.alternatives(kind).to_vec());
            // Drop the operators that cannot stand here. In particular, most event-time operators
            // accept no updates.
            operators.retain(|operator| match operator.property {
                TAKES_UPDATES => true,
                INFLATES if position > 0 => false,
                PATTERN if previous == DELAYS_WATERMARK => false,
                _ => !(is_timed && has_updates),
            });
            let operator = draft.alternative(dimension, &operators);
            let mut query = fill(draft, operator.text).replace("{x}", &last);
            if query.contains("{y}") {
                let second = self.source(draft, |source| !(is_timed && source.has_updates));
                query = query.replace("{y}", &second.name);
            }
            (last, previous) = (self.view(&query), operator.property);
            if matches!(previous, MULTIPLIES | INFLATES) {
                break;
            }
        }
        last
    }
}

/// Marks a consumer that writes to a table with the key `k`.
const UPSERTS: &str = "upserts";

impl Script {
    /// Combines the producers that the job's number selects with each consumer (see
    /// `grammar/general.txt`). Returns the view of each result, and whether its sink needs a key.
    pub(super) fn enumerate_views(&mut self, draft: &mut Draft<'_>) -> Vec<(String, bool)> {
        // The rows of these tables change often, and several keys share a value.
        let changing = ["a", "b"].map(|table| {
            self.view(&format!(
                "SELECT v AS k, CAST(COUNT(*) % 4 AS INT) AS v FROM {table} GROUP BY v"
            ))
        });
        let mut views = self.pair(draft, &["producer", UPDATING], changing, "consumer");
        let events = ["a", "a"].map(String::from);
        views.extend(self.pair(draft, &[TIMED], events, "consumer of time"));
        views
    }

    /// Takes the operator of `rules` that the job's number selects (the producer), and feeds its
    /// rows to each alternative of the rule `consumers`. Returns the same as `enumerate_views`.
    fn pair(
        &mut self,
        draft: &mut Draft<'_>,
        rules: &[&'static str],
        [first, second]: [String; 2],
        consumers: &str,
    ) -> Vec<(String, bool)> {
        let producers = producers(rules);
        let index = (draft.position.number % producers.len() as u64) as usize;
        let producer = draft.alternative("producer", &producers[index..=index]);
        let views = GRAMMAR.alternatives(consumers).iter().map(|consumer| {
            let rows = fill(draft, producer.text).replace("{x}", &first).replace("{y}", &second);
            let query = fill(draft, consumer.text).replace("{r}", &self.view(&rows));
            (self.view(&query), consumer.property == UPSERTS)
        });
        views.collect()
    }
}

fn producers(rules: &[&str]) -> Vec<Production<'static>> {
    let all = rules.iter().flat_map(|rule| GRAMMAR.alternatives(rule));
    all.filter(|producer| producer.property != INFLATES).copied().collect()
}

/// Draws a query over the topics of its scenario.
pub(super) fn draw(draft: &mut Draft<'_>) {
    let mut script = Script::default();
    records::draw_times(draft);
    for (name, topic) in ["a", "b", "c"].into_iter().zip(records::draw(draft)) {
        let formats = [("none", 2), ("csv", 1), ("json", 2), ("debezium-json", 1), ("database", 5)]
            .map(|(name, weight)| (name, weight, name));
        // If `input` were a database, the other topics would be stored in it too.
        let may_be_database = topic != "input" || draft.has(("topics", "one"));
        let mut offered = formats.to_vec();
        offered.retain(|(name, ..)| *name != "database" || may_be_database);
        if draft.has(("topics", "one with two sources")) {
            offered.retain(|(name, ..)| *name == "none");
        }
        let format = draft.weighted("format", &offered);
        let key = records::settings_key(topic);
        if !matches!(format, "none" | "csv") {
            let generator = format.trim_end_matches("-json");
            draft.set(&format!("{key}.generator.name"), format!("'grid-{generator}'"));
        }
        let (id, option) = match format {
            "none" => Default::default(),
            "database" => {
                let service = "{ kind = 'debezium', snapshot-at = '<<0%|30%>>' }";
                draft.set_all(&[
                    &format!("services.{topic}-db = {service}"),
                    &format!("{key}.service = '{topic}-db'"),
                ]);
                ("id INT, ", String::new())
            }
            "csv" => ("", ", 'format' = 'csv', 'csv.null-literal' = ''".to_string()),
            _ => ("", format!(", 'format' = '{format}'")),
        };
        let delay = fill(draft, "{watermark delay}");
        script.statements.push(format!(
            "CREATE TABLE {name} ({id}k INT, v INT, ts TIMESTAMP(3),
    WATERMARK FOR ts AS ts{delay}) WITH ('topic' = '{topic}'{option});"
        ));
        let has_updates = matches!(format, "debezium-json" | "database");
        script.add_source(QuerySource { name: name.into(), has_updates });
    }
    let mut query = format!("SELECT k, v FROM {}", script.draw_views(draft));
    // Every topic needs a reader.
    for table in &script.unread {
        query += &format!("\nUNION ALL SELECT k, MAX(v) FROM {table} GROUP BY k");
    }
    // Few other results have a key, by which an idempotent sink updates its rows.
    if draft.between(0, 3) == 0 {
        query = format!("SELECT k, v, COUNT(*) AS n FROM ({query}) GROUP BY k, v");
    }
    draft.set("topology.name", "'query'");
    draft.set("topology.sql", format!("\"\"\"\n{}\n{query}\n\"\"\"", script.statements.join("\n")));
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_jobs_of_a_thousand_seeds_suffice_for_all_producers() {
        assert!(super::producers(&["producer", super::UPDATING]).len() <= 80);
    }
}
