use std::sync::Arc;

use super::*;

/// Returns the error for a scenario with this `input.topic`. The scenario `own/again.toml` reads
/// from it, which allows a cycle.
fn topic_error(topic: &str) -> String {
    let text = |topic: &str| {
        format!("name = 'mine'\ntopology.name = 'page-totals'\ninput.topic = {{ {topic} }}")
    };
    let (downstream, again) = (text(topic), text("from = '../mine.toml', sink = 'publish'"));
    let scenario = Arc::new(Scenario::parse(&downstream, "mine.toml").unwrap());
    let loader = |name: &str| match name {
        "own/again.toml" => Ok(InputFile::from_text(again.clone())),
        "own/../mine.toml" => Ok(InputFile::from_text(downstream.clone())),
        name => Err(format!("there is no `{name}`")),
    };
    let setup = Setup::new(&scenario, &Registry::default(), &loader, 1);
    setup.map(|_| ()).unwrap_err().to_string()
}

#[test]
fn a_wrong_topic_is_refused() {
    let topics = [
        "from = 'own/again.toml'",
        "from = 'own/none.toml'",
        "from = 'page-veiws'",
        "from = 'page-views'",
        "from = 'page-views', sink = 'publsh'",
        "from = 'word-count', settings = ['input.rate=x']",
        "from = 'word-count', settings = ['rescaled-from.count=2']",
    ];
    insta::assert_snapshot!(topics.map(self::topic_error).join("\n\n"));
}
