//! Recognizes passwords and other secrets, and removes them from the text of a script.

use std::ops::Range;

use regex_lite::{Captures, Match, Regex};

/// Matches an option key up to where its value begins, or the start or the end of a list of
/// options. Values are not skipped, so a missing quote hides no key. Comments are searched too.
const MARK: &str = concat!(
    r"(?i)(?P<list>\b(?:WITH|OPTIONS|SET|\w*PROPERTIES)\s*\()|(?P<ttl>\bSTATE_TTL\s*\([^)]*)|",
    r"(?P<end>\)\s*(?:;|\*/|AS\b|CREATE\b|INSERT\b))|(?P<jar>\bJAR\s+)|",
    r#"(?P<set>\bSET\s+)?(?P<quote>['"`?&;])?(?P<key>[\w.$-]+)"#,
    r#"(?:'GAP=[=>]?GAP|['"`]?\s*:?=[=>]?|(?P<typo>'\s*:|'\s))\s*"#,
);
/// White space and comments, in place of `GAP` in a pattern.
const GAP: &str = r"(?:\s|--.*\n|/\*(?:[^*]|\*+[^*/])*\*+/)*";
/// Matches the value after a key: in single quotes, in double quotes, or bare.
const VALUE: &str = r#"^(?:'((?:[^']|'')*)|"([^"]*)|([^\s,)']+))"#;
/// Parts of the names of secrets, in lower case. A space stands for an optional `.`, `_` or `-`.
const SECRET_NAMES: &str = "passw|pwd|passphrase|secret|credential|jaas|user info|token|\
    authorization|connection string|access key|api key|account key|private key|sas key|\
    keystore key|encryption key|signing key|license key|auth key|app key|auth payload|auth params|\
    azure sas|subscription key|functions key|deploy key|ssh key|master key|shared key";
/// Last words of the names of secrets, which are too short to be searched within words.
const SECRET_ENDINGS: &str = "pass pw auth cookie sas";
/// Last words of names that only describe a secret, as in `token.ttl`.
const HARMLESS_ENDINGS: &str = "ttl length size count limit timeout interval ms secs seconds \
    minutes hours days enabled type format mode file path dir provider class field column table \
    topic pattern regex separator delimiter address symbol";
/// Variables of the environment that end in `_KEY`, but name a column.
const COLUMN_KEYS: [&str; 5] =
    ["PARTITION_KEY", "PRIMARY_KEY", "SORT_KEY", "JOIN_KEY", "GROUP_KEY"];
/// A password within an address, a header, JAAS or JSON. `NAME` stands for `SECRET_NAMES`.
const IN_VALUE: &str = concat!(
    r"(?i)://[^/:\s]*:(\S+)@|https?://([^/:\s]+)@|jdbc:oracle:\w+:[^/@\s]+/(\S+)@|",
    r"\b\w+:(\S+)@(?:tcp|unix)\(|",
    r"\b(?:bearer|authorization:\s*\w+)\s+([\w.~+/=-]+)|^basic\s+([\w+/=]{8,})$|",
    r"(?:(?:NAME)(?:or)?d?s?(?:[._-]?key)?|signature|\bsig|\bpass|[?&]key)",
    r#"(?:"\s*:\s*"([^"]+)|\s*=\s*"([^"]+)|=\{([^}]+)|=([^&;\s]+))"#,
);
/// The password in a statement for another database.
const LOGIN: &str = concat!(
    r"(?i)\b(?:(?:CREATE|ALTER)\s+(?:USER|ROLE)|GRANT)\s[^;]*?\s",
    r"(?:PASSWORD|IDENTIFIED(?:\s+WITH\s+\w+)?\s+BY)\s+'([^';]+)'",
);
/// Each match of `IN_VALUE` and `LOGIN` contains one of these, or a part of the name of a secret.
const VALUE_MARKS: [&str; 7] = ["@", "signature", "sig=", "key=", "bearer", "basic ", "identified"];
/// A quoted text, a hint, or a comment, whose text is captured.
const COMMENT: &str = r"'[^']*'|`[^`]*`|/\*\+|--(.*)|/\*((?s:.*?))\*/";
/// A secret's name in a comment, and its value up to the end of the line.
const IN_PROSE: &str = r#"(?i)(?:NAME)[\w.-]*['"`]?(?:[ \t]*[:=]|[ \t]+is\b)[ \t]*(?P<value>.*)"#;

/// Returns the group of the alternative that has matched.
fn first_group(captures: Captures<'_>) -> Option<Match<'_>> {
    captures.iter().skip(1).flatten().next()
}

/// Whether a text may contain a secret. This cheap test avoids running the regular expressions on
/// most scripts; they take as long as parsing and binding.
pub fn may_have_secret(text: &str) -> bool {
    let joined = text.to_ascii_lowercase().replace(['.', '_', '-'], "");
    let names = SECRET_NAMES.replace(' ', "");
    let mut marks = names.split('|').chain(SECRET_ENDINGS.split(' ')).chain(VALUE_MARKS);
    marks.any(|mark| joined.contains(mark)) || text.contains("_KEY") || text.contains("_PAT")
}

/// Whether an option, a setting or a placeholder with this name holds a secret.
pub fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let words = name.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let words = Vec::from_iter(words);
    let ends_in = |endings: &str| endings.split(' ').any(|ending| words.last() == Some(&ending));
    let harmless = ["tokeniz", "tokenis", "maxtokens"];
    let joined = harmless.iter().fold(words.concat(), |joined, part| joined.replace(part, ""));
    let has_part = SECRET_NAMES.replace(' ', "").split('|').any(|part| joined.contains(part));
    ends_in(SECRET_ENDINGS) || has_part && !ends_in(HARMLESS_ENDINGS)
}

/// Whether a variable of the environment with this name holds a secret.
pub fn is_secret_variable(name: &str) -> bool {
    let is_key = name.ends_with("_KEY") && !COLUMN_KEYS.iter().any(|key| name.ends_with(key));
    is_key || name.ends_with("_PAT") || is_secret_name(name)
}

/// Compiles one of the patterns above, after expanding `NAME` and `GAP`.
fn compile(pattern: &str) -> Regex {
    let pattern = pattern.replace("NAME", &SECRET_NAMES.replace(' ', "[._-]?"));
    Regex::new(&pattern.replace("GAP", GAP)).expect("the pattern is valid")
}

/// Returns the byte ranges of the passwords within a value, such as an address, in order.
pub fn secrets_in_value(value: &str) -> Vec<Range<usize>> {
    if !may_have_secret(value) {
        return Vec::new();
    }
    let pattern = compile(IN_VALUE);
    pattern.captures_iter(value).filter_map(first_group).map(|secret| secret.range()).collect()
}

/// Replaces the values of secret options and settings by asterisks, also in comments. Byte offsets
/// and the resulting job stay the same.
pub fn redact_secrets(text: &str) -> String {
    if may_have_secret(text) { hide_secrets(text) } else { text.to_string() }
}

/// Redacts in three passes: passwords in user statements, secrets in comments, and option values.
fn hide_secrets(text: &str) -> String {
    let [mark, value, in_address, comment, in_prose, login] =
        [MARK, VALUE, IN_VALUE, COMMENT, IN_PROSE, LOGIN].map(compile);
    let mut bytes = text.as_bytes().to_vec();
    let mut hide = |start: usize, length: usize| {
        let hidden = bytes[start..start + length].iter_mut().filter(|byte| **byte != b'\n');
        hidden.for_each(|byte| *byte = b'*');
    };
    for secret in login.captures_iter(text).filter_map(first_group) {
        hide(secret.start(), secret.len());
    }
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
        // Decide from the character before the key whether this really is an option.
        let is_option = match part("quote") {
            // A parameter of an address.
            "?" | "&" | ";" => false,
            // The `=` is missing.
            quote if has("typo") => quote == "'" && is_quoted && (is_in_list || has("set")),
            "'" | "\"" if is_quoted => true,
            // In `token = 'a'` and `'token' = kind`, a query compares a column with a text.
            _ => is_in_list && has("key") || has("set") || has("jar"),
        };
        // The keys of `fields.*` contain column names, which only look like the names of secrets.
        if !is_option || key.starts_with("fields.") {
            continue;
        }
        let range = match has("set") && !is_quoted {
            true => Some(0..rest.find(';').unwrap_or(rest.len())),
            false => value.captures(rest).and_then(first_group).map(|value| value.range()),
        };
        let Some(range) = range else { continue };
        if is_secret_name(key) {
            hide(start + range.start, range.len());
        }
        for secret in in_address.captures_iter(&rest[range.clone()]).filter_map(first_group) {
            hide(start + range.start + secret.start(), secret.len());
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
