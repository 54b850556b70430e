//! Removes passwords and other secrets from the text of a script.

use regex_lite::Regex;

use crate::settings::parse_duration;

/// A key and its value, in an option or a `SET`. Comments are searched too.
const ASSIGNMENT: &str = concat!(
    r#"(?i)(?:['"]([\w.$-]+)['"]|\bSET\s+([\w.-]+))\s*=\s*"#,
    r#"(?:'((?:[^']|'')*)'|"([^"]*)"|([^\s;,)]+))"#,
);
const SECRET_KEY: &str = concat!(
    r"(?i)passw|pwd|secret|credential|jaas|user[.-]info|token|authorization|connection-?string|",
    r"(access|api|account|private|sas|keystore)[._-]?key",
);
/// A password within an address.
const IN_ADDRESS: &str = r"(?i)://[^/:@\s]*:([^@\s]+)@|(?:password|pwd|secret|token)=([^&;\s]+)";

/// Replaces the values of secret options and settings by stars. Byte offsets stay the same, and so
/// does the job.
pub fn redact_secrets(text: &str) -> String {
    let [assignment, secret_key, in_address] = [ASSIGNMENT, SECRET_KEY, IN_ADDRESS]
        .map(|pattern| Regex::new(pattern).expect("the pattern is valid"));
    let mut bytes = text.as_bytes().to_vec();
    let mut hide = |start: usize, length: usize| {
        let hidden = bytes[start..start + length].iter_mut().filter(|byte| **byte != b'\n');
        hidden.for_each(|byte| *byte = b'*');
    };
    for found in assignment.captures_iter(text) {
        let mut parts = found.iter().skip(1).flatten();
        let (Some(key), Some(value)) = (parts.next(), parts.next()) else { continue };
        // The keys of `fields.*` and of `STATE_TTL` have names of columns and tables.
        let is_ttl = value.as_str().ends_with(char::is_alphabetic)
            && parse_duration(value.as_str()).is_some();
        // In `'token' = kind`, a query compares a text with a column.
        let is_comparison = found.get(1).is_some() && found.get(5).is_some();
        if key.as_str().starts_with("fields.") || is_ttl || is_comparison {
            continue;
        }
        if secret_key.is_match(key.as_str()) {
            hide(value.start(), value.len());
        }
        for address in in_address.captures_iter(value.as_str()) {
            for secret in address.iter().skip(1).flatten() {
                hide(value.start() + secret.start(), secret.len());
            }
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
