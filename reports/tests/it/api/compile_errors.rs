//! Tests the messages for the `compile_fail` examples of the typed API. Rustdoc only tests that
//! they fail. In each, a comment `// error: TEXT` has words that the compiler must print.

use std::path::Path;
use std::process::Command;

use crate::executable::Folder;

const SOURCES: [&str; 3] = ["typed.rs", "typed/record.rs", "typed/state.rs"];

/// Returns the code of the examples in a source file that must not compile.
fn examples(source: &str) -> Vec<String> {
    let code = |line: &str| line.replacen("/// # ", "", 1).replacen("///", "", 1) + "\n";
    let example = |rest: &str| -> String {
        rest.lines().skip(1).take_while(|line| !line.ends_with("```")).map(code).collect()
    };
    source.split("```compile_fail").skip(1).map(example).collect()
}

#[test]
#[ignore = "slow: it compiles the API once more"]
fn a_wrong_type_is_refused_with_a_readable_error() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let (folder, api) = (Folder::new("compile-errors"), root.join("engine/api"));
    let manifest = format!(
        "package = {{ name = 'wrong', edition = '2024' }}
        bin = [{{ name = 'wrong', path = 'main.rs' }}]
        dependencies.stormglass-api.path = {api:?}
        [workspace]"
    );
    folder.write("Cargo.toml", &manifest);
    folder.write("Cargo.lock", &std::fs::read_to_string(root.join("Cargo.lock")).unwrap());
    for source in SOURCES {
        let text = std::fs::read_to_string(api.join("src/topology").join(source)).unwrap();
        let examples = examples(&text);
        assert!(!examples.is_empty(), "{source}");
        for example in examples {
            let expected = example.lines().find_map(|line| line.split_once("// error: "));
            let (_, expected) = expected.expect("it names its error");
            // Without the comment, which the compiler could quote.
            folder.write("main.rs", &format!("fn main() {{ {} }}", example.replace(expected, "")));
            let mut cargo = Command::new(env!("CARGO"));
            cargo.args(["check", "--offline", "--manifest-path", &folder.path("Cargo.toml")]);
            let printed = String::from_utf8(cargo.output().unwrap().stderr).unwrap();
            assert!(printed.contains(expected), "no `{expected}` in:\n{printed}");
        }
    }
}
