//! Tests that kind names are unique, and that no field shadows a common field.

use std::collections::BTreeSet;

use super::{kinds, schema};

#[test]
fn names_differ() {
    let mut names = BTreeSet::new();
    for kind in kinds() {
        assert!(names.insert(kind.name), "twice: {}", kind.name);
        let mut facts = BTreeSet::from(["t", "node", "node_incarnation", "event", "what"]);
        for fact in kind.facts {
            assert!(facts.insert(fact.name), "{}: twice {}", kind.name, fact.name);
        }
    }
    assert!(names.len() > 60, "{}", names.len());
}

#[test]
fn the_schema_defines_all_forms_that_it_refers_to() {
    let schema = schema();
    let text = schema.to_string();
    for reference in text.split("#/$defs/").skip(1) {
        let name = reference.split('"').next().unwrap();
        assert!(schema["$defs"][name].is_object(), "{name} is not defined");
    }
    assert_eq!(schema["oneOf"].as_array().unwrap().len(), kinds().count());
}

#[test]
fn templates_name_facts_of_their_observation() {
    for kind in crate::text::facts::kinds() {
        for placeholder in kind.text.split('{').skip(1) {
            let name = placeholder.split(['}', ':', '|']).next();
            let known = kind.facts.iter().any(|fact| Some(fact.name) == name);
            assert!(known, "{}: {placeholder}", kind.name);
        }
    }
}
