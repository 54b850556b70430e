//! Removes passwords and other secrets from the text of a script.

use regex_lite::{Captures, Match, Regex};

/// A key before its value, or the start or the end of a list of options. Values are not skipped,
/// so a missing quote hides no key. Comments are searched too.
const MARK: &str = concat!(
    r"(?i)(?P<list>\b(?:WITH|OPTIONS|SET|\w*PROPERTIES)\s*\()|(?P<ttl>\bSTATE_TTL\s*\([^)]*)|",
    r"(?P<end>\)\s*(?:;|\*/|AS\b|CREATE\b|INSERT\b))|(?P<jar>\bJAR\s+)|",
    r#"(?P<set>\bSET\s+)?(?P<quote>['"`?&;])?(?P<key>[\w.$-]+)"#,
    r#"(?:['"`]?\s*:?=[=>]?|(?P<typo>'\s*:|'\s))\s*"#,
);
const VALUE: &str = r#"^(?:'((?:[^']|'')*)|"([^"]*)|([^\s,)']+))"#;
/// Parts of the names of secrets, in lower case. A space stands for an optional `.`, `_` or `-`.
const SECRET_NAMES: &str = "passw|pwd|secret|credential|jaas|user info|token|authorization|\
    connection string|access key|api key|account key|private key|sas key|keystore key";
/// A password within an address.
const IN_ADDRESS: &str = concat!(
    r"(?i)://[^/:\s]*:(\S+)@|jdbc:oracle:\w+:[^/@\s]+/(\S+)@|",
    r"(?:password|pwd|secret|token|signature|credential|\bsig)=([^&;\s]+)",
);
/// Each match of `IN_ADDRESS` has one of these, or one of `SECRET_NAMES`.
const ADDRESS_MARKS: [&str; 3] = ["@", "signature=", "sig="];
/// A quoted text, a hint, or a comment, whose text is captured.
const COMMENT: &str = r"'[^']*'|`[^`]*`|/\*\+|--(.*)|/\*((?s:.*?))\*/";
/// The rest of a secret's name in a comment, and its value up to the end of the line.
const IN_PROSE: &str = r#"[\w.-]*['"`]?(?:[ \t]*[:=]|[ \t]+is\b)[ \t]*(?P<value>.*)"#;

/// Returns the group of the alternative that has matched.
fn first_group(captures: Captures<'_>) -> Option<Match<'_>> {
    captures.iter().skip(1).flatten().next()
}

/// Spares most scripts the regular expressions, which take as long as parsing and binding.
fn may_have_secret(text: &str) -> bool {
    let joined = text.to_ascii_lowercase().replace(['.', '_', '-'], "");
    let names = SECRET_NAMES.replace(' ', "");
    names.split('|').chain(ADDRESS_MARKS).any(|mark| joined.contains(mark))
}

/// Replaces the values of secret options and settings by stars, also in comments. Byte offsets stay
/// the same, and so does the job.
pub fn redact_secrets(text: &str) -> String {
    if may_have_secret(text) { hide_secrets(text) } else { text.to_string() }
}

fn hide_secrets(text: &str) -> String {
    let secret_key = format!("(?i)(?:{})", SECRET_NAMES.replace(' ', "[._-]?"));
    let in_prose = format!("{secret_key}{IN_PROSE}");
    let [mark, value, secret_key, in_address, comment, in_prose] =
        [MARK, VALUE, &secret_key, IN_ADDRESS, COMMENT, &in_prose]
            .map(|pattern| Regex::new(pattern).expect("the pattern is valid"));
    let mut bytes = text.as_bytes().to_vec();
    let mut hide = |start: usize, length: usize| {
        let hidden = bytes[start..start + length].iter_mut().filter(|byte| **byte != b'\n');
        hidden.for_each(|byte| *byte = b'*');
    };
    for comment in comment.captures_iter(text).filter_map(first_group) {
        let named = in_prose.captures_iter(comment.as_str()).map(|captures| captures.name("value"));
        let addresses = in_address.captures_iter(comment.as_str()).map(first_group);
        for secret in named.chain(addresses).flatten() {
            hide(comment.start() + secret.start(), secret.len());
        }
    }
    let mut is_in_list = false;
    for groups in mark.captures_iter(text) {
        let part = |name| groups.name(name).map_or("", |group| group.as_str());
        let has = |name| !part(name).is_empty();
        is_in_list = has("list") || is_in_list && !has("end");
        let (key, start) = (part("key"), groups.get(0).map_or(0, |group| group.end()));
        let rest = &text[start..];
        let is_quoted = rest.starts_with(['\'', '"']);
        let is_option = match part("quote") {
            // A parameter of an address.
            "?" | "&" | ";" => false,
            // The `=` is missing.
            quote if has("typo") => quote == "'" && is_quoted && (is_in_list || has("set")),
            "'" | "\"" if is_quoted => true,
            // In `token = 'a'` and `'token' = kind`, a query compares a column with a text.
            _ => is_in_list && has("key") || has("set") || has("jar"),
        };
        // The keys of `fields.*` have names of columns.
        if !is_option || key.starts_with("fields.") {
            continue;
        }
        let range = match has("set") && !is_quoted {
            true => Some(0..rest.find(';').unwrap_or(rest.len())),
            false => value.captures(rest).and_then(first_group).map(|value| value.range()),
        };
        let Some(range) = range else { continue };
        if secret_key.is_match(key) {
            hide(start + range.start, range.len());
        }
        for secret in in_address.captures_iter(&rest[range.clone()]).filter_map(first_group) {
            hide(start + range.start + secret.start(), secret.len());
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
