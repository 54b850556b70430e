//! Finds the Flink release, the settings and the SQL in deployment files: Compose files, manifests,
//! Dockerfiles, build files and shell scripts. They have no common syntax, so they are searched
//! line by line.

use stormglass_flink_rules::unsimulated::has_effect;

use super::selection::is_for_flink;
use super::{SqlFile, SqlRole, is_sql, regex};

/// The names of such files.
const FILE_NAME: &str = concat!(
    r"(?i)dockerfile|\A(?:makefile|justfile|pom\.xml|requirements.*\.txt|pyproject.*\.toml)\z|",
    r"\.(?:ya?ml|sh|bash|gradle|kts|sbt|properties|tf|env)\z",
);
/// The tag of an image, the version of a package, or a property of a build.
const RELEASE: &str = concat!(
    r"(?i)(?:flink(?:[._-]?version)?|flink-(?:streaming|table|clients)[\w.-]*?)",
    r#"["']?\s*(?::-?|[=~]?=|>|[_-])\s*["']?v?(1[._](?:9|1\d|20)|2[._]\d)\b"#,
);
/// `key: value` up to the end of the line, or `key=value` up to a blank.
const SETTING: &str = concat!(
    r#"(?:\A|[\s"'=]|-D)([a-z][\w-]*(?:\.[\w-]+)+|restart-strategy)["']?"#,
    r#"(?::\s+["']?([^"'#\\]+)|=(?:"([^"]*)|'([^']*)|([^\s"'\\]+)))"#,
);
const HERE_DOCUMENT: &str = r#"<<-?\s*['"]?(\w+)"#;

/// An option of Flink, with its line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeployedSetting {
    pub key: String,
    pub value: String,
    pub line: usize,
}

#[derive(Clone, Debug, Default)]
pub struct Deployment {
    /// Each release that is named, such as `1.18`, with its line.
    pub releases: Vec<(String, usize)>,
    /// The settings that have an effect.
    pub settings: Vec<DeployedSetting>,
    /// The here-documents with SQL of Flink.
    pub scripts: Vec<SqlFile>,
    /// The first line outside the here-documents that declares a Flink table or passes an insert to
    /// the SQL client. Such SQL is not extracted.
    pub unread_line: Option<usize>,
}

impl Deployment {
    pub fn is_file_name(name: &str) -> bool {
        regex(FILE_NAME).is_match(name)
    }

    pub fn read(text: &str, path: &str) -> Deployment {
        let mut deployment = Deployment::default();
        let connector = regex(r#"'connector\\?'\s*="#);
        if !regex("(?i)flink|sql-client").is_match(text) && !connector.is_match(text) {
            return deployment;
        }
        let [release, setting, here_document] = [RELEASE, SETTING, HERE_DOCUMENT].map(regex);
        let mut lines = (1..).zip(text.lines());
        while let Some((number, line)) = lines.next() {
            if ["#", "//", "<!--"].iter().any(|mark| line.trim_start().starts_with(mark)) {
                continue;
            }
            if let Some(start) = here_document.captures(line) {
                let body = lines.clone().take_while(|(_, line)| line.trim() != &start[1]);
                let body = String::from_iter(body.flat_map(|(_, line)| [line, "\n"]));
                if is_sql(&body) && (is_for_flink(&body) || line.contains("sql-client")) {
                    lines.nth(body.lines().count());
                    let (path, text) = (path.into(), body.replace("\\`", "`"));
                    deployment.scripts.push(SqlFile {
                        path,
                        line: number + 1,
                        text,
                        role: SqlRole::Found,
                    });
                }
            }
            let releases =
                release.captures_iter(line).map(|captures| (captures[1].replace('_', "."), number));
            deployment.releases.extend(releases);
            for captures in setting.captures_iter(line) {
                let value = captures
                    .iter()
                    .skip(2)
                    .flatten()
                    .next()
                    .map_or("", |group| group.as_str().trim());
                let (key, value) = (captures[1].to_string(), value.to_string());
                if has_effect(&key, &value) {
                    deployment.settings.push(DeployedSetting { key, value, line: number });
                }
            }
            let is_piped =
                line.contains("sql-client") && line.to_uppercase().contains("INSERT INTO");
            let has_sql = is_piped || connector.is_match(line);
            deployment.unread_line = deployment.unread_line.or(has_sql.then_some(number));
        }
        deployment
    }
}
