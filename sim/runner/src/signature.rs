//! Failure signatures: the key by which a campaign groups failed runs, and recognises a known
//! failure in later campaigns.

use std::fmt;

/// A kind of failure. It depends neither on the seed nor on the faults.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Signature {
    /// The violated invariant. For an application, the likely bug if one is known.
    pub invariant: String,
    /// The part of the system that violated it, such as `publish`; empty if there is none. A hazard
    /// or a panic message follows in parentheses: `publish (ttl)`.
    pub component: String,
}

impl Signature {
    /// Returns one line for baseline files and test names, such as `no-duplicate at publish`.
    pub fn id(&self) -> String {
        match self.component.as_str() {
            "" => self.invariant.clone(),
            component => format!("{} at {component}", self.invariant),
        }
    }
}

/// Returns the first line of a panic message without the values that differ between runs. Text in
/// double quotes is removed, and `N` replaces words that have a digit or are in single quotes.
pub fn without_values(message: &str) -> String {
    let line = message.lines().next().unwrap_or_default().replace("\\\"", "");
    let unquoted = line.split('"').step_by(2);
    let is_value = |word: &str| word.starts_with('\'') || word.contains(char::is_numeric);
    let words = unquoted.flat_map(str::split_whitespace);
    let mut words = Vec::from_iter(words.map(|word| if is_value(word) { "N" } else { word }));
    // The length of a list differs too.
    words.dedup();
    words.join(" ")
}

/// Formats a label such as "invariant `one-vote` violated by a coordinator".
impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Signature { invariant, component } = self;
        let violated = format!("invariant `{invariant}` violated");
        f.write_str(&match (invariant.as_str(), component.as_str()) {
            (_, "") => violated,
            ("threshold", _) => format!("threshold of {component} missed"),
            ("hazard", _) => format!("hazard at `{component}`"),
            (_, "cluster") => violated + " by the cluster",
            (_, "worker" | "supervisor" | "coordinator" | "broker" | "store") => {
                format!("{violated} by a {component}")
            }
            // "Check" also fits the name of an application's bug, such as `no-anchor`.
            _ => format!("check `{invariant}` failed at `{component}`"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_message_loses_its_values_and_keeps_its_words() {
        for (message, expected) in [
            ("the len is 3 but the index is 17", "the len is N but the index is N"),
            ("worker-2 has no word \"a b\" in [1, 2, 3]", "N has no word in N"),
            (r#"cannot parse "{\"id\": true}" here"#, "cannot parse here"),
            ("3 words start with 'x'", "N words start with N"),
            ("assertion `left == right` failed\n left: a", "assertion `left == right` failed"),
        ] {
            assert_eq!(without_values(message), expected);
        }
    }
}
