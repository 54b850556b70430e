//! Finds the user's Java Development Kit.

#![allow(clippy::disallowed_methods, reason = "the JDK is real")]

use std::env;
use std::path::{Path, PathBuf};

use crate::tools;

const MIN_RELEASE: u32 = 17;

#[derive(Debug)]
pub struct Jdk {
    pub home: PathBuf,
    /// For example `17.0.15+6`.
    pub version: String,
}

impl Jdk {
    /// Takes the JDK of `JAVA_HOME`, or else that of `java` on the `PATH`.
    pub fn find() -> Result<Jdk, String> {
        let java = match env::var_os("JAVA_HOME").filter(|home| !home.is_empty()) {
            Some(home) => Path::new(&home).join("bin/java"),
            None => PathBuf::from("java"),
        };
        // Ask the executable for its home, because it may be a version manager's shim.
        tools::run(&java, &["-XshowSettings:properties", "-version"], Path::new(""))
            .and_then(|properties| Jdk::from_properties(&properties))
            .map_err(|why| {
                format!(
                    "{why}; a Java job needs a JDK {MIN_RELEASE} or later: install one, and set \
                     JAVA_HOME to its folder"
                )
            })
    }

    fn from_properties(properties: &str) -> Result<Jdk, String> {
        let property = |name: &str| {
            let mut lines = properties.lines();
            let value = lines.find_map(|line| line.trim().strip_prefix(name)?.strip_prefix(" = "));
            value.map(str::to_string).ok_or_else(|| format!("`java` does not show its `{name}`"))
        };
        let (home, version) = (property("java.home")?, property("java.runtime.version")?);
        let release =
            version.split(['.', '+', '-']).next().and_then(|part| part.parse::<u32>().ok());
        if release.is_none_or(|release| release < MIN_RELEASE) {
            return Err(format!("{home} has Java {version}"));
        }
        let jdk = Jdk { home: PathBuf::from(&home), version };
        if !jdk.tool("javac").is_file() {
            return Err(format!("{home} has a Java runtime without `javac`"));
        }
        Ok(jdk)
    }

    pub fn tool(&self, name: &str) -> PathBuf {
        self.home.join("bin").join(name)
    }
}

#[cfg(test)]
mod tests {
    use super::Jdk;

    #[test]
    fn old_versions_and_bare_runtimes_are_refused() {
        let refusal = |version: &str| {
            let properties = format!("  java.home = jre\n  java.runtime.version = {version}\n");
            Jdk::from_properties(&properties).unwrap_err()
        };
        assert_eq!(refusal("1.8.0_402-b06"), "jre has Java 1.8.0_402-b06");
        assert_eq!(refusal("11.0.22+7"), "jre has Java 11.0.22+7");
        assert_eq!(refusal("25+36-LTS"), "jre has a Java runtime without `javac`");
    }
}
