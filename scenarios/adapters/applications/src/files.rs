//! Follows the text files that an application writes in the folder of its run. Their lines are
//! rows.
//!
//! Files whose names differ only in numbers, such as those of several instances, are one sink.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_instances::folder::{RunFolder, is_log};
use stormglass_services::budget::{Budget, footprint};

use crate::outcome::EFFECTS;
use crate::rows::{Row, from_text};

#[derive(Debug)]
pub(crate) struct Files {
    /// The path of the file whose sink is [`EFFECTS`].
    effects: String,
    pub(crate) sizes: BTreeMap<String, u64>,
    /// The names of the logs and the binary files that have changed, which are no sinks.
    pub(crate) skipped: BTreeSet<String>,
    /// For each file that has changed since the input began, each size and its index in the
    /// history.
    writes: BTreeMap<String, Vec<(u64, usize)>>,
}

impl Files {
    pub(crate) fn new(effects: &str) -> Files {
        let effects = effects.trim_start_matches("./").to_string();
        // It is a sink even if it is written before the input.
        let writes = [(effects.clone(), Vec::new())].into();
        Files { effects, sizes: BTreeMap::new(), skipped: BTreeSet::new(), writes }
    }

    /// Returns the sink of a file: `file/` and its path, with `*` for each word that has a digit.
    pub(crate) fn sink(&self, path: &str) -> String {
        if path == self.effects {
            return EFFECTS.into();
        }
        let mut name = String::from("file/");
        for piece in path.split_inclusive(|letter: char| !letter.is_alphanumeric()) {
            let word = piece.trim_end_matches(|letter: char| !letter.is_alphanumeric());
            name += if word.contains(char::is_numeric) { "*" } else { word };
            name += &piece[word.len()..];
        }
        // A part of a UUID can consist of letters.
        match (name.find('*'), name.rfind('*')) {
            (Some(first), Some(last)) if !name[first..last].contains('/') => {
                format!("{}{}", &name[..first], &name[last..])
            }
            _ => name,
        }
    }

    /// Returns the paths of the files whose size has changed since the last call.
    pub(crate) fn scan(&mut self, folder: &RunFolder) -> Vec<String> {
        let mut sizes = folder.output_files();
        sizes.insert(self.effects.clone(), folder.size(&self.effects));
        let old = std::mem::replace(&mut self.sizes, sizes);
        let changed =
            self.sizes.iter().filter(|(path, size)| old.get(*path).unwrap_or(&0) != *size);
        changed.map(|(path, _)| path.clone()).collect()
    }

    /// Notes that a file has got its present size by the effect with this index in the history.
    /// Returns false for a log, which has no effects.
    pub(crate) fn on_effect(&mut self, path: String, index: usize) -> bool {
        if is_log(&path) && path != self.effects {
            self.skipped.insert(self.sink(&path));
            return false;
        }
        let size = self.sizes[&path];
        self.writes.entry(path).or_default().push((size, index));
        true
    }

    /// Returns the rows of each sink, unless they exceed the budget.
    pub(crate) fn sinks(
        &mut self,
        folder: &RunFolder,
        mut budget: Budget,
    ) -> Result<BTreeMap<String, Vec<Row>>, String> {
        let mut sinks = BTreeMap::<_, Vec<_>>::new();
        for (path, writes) in &self.writes {
            let bytes = folder.read(path);
            if bytes.contains(&0) && *path != self.effects {
                self.skipped.insert(self.sink(path));
                continue;
            }
            budget.charge(footprint(&bytes));
            budget.check()?;
            let (rows, mut end) = (sinks.entry(self.sink(path)).or_default(), 0);
            for line in bytes.split_inclusive(|byte| *byte == b'\n') {
                end += line.len() as u64;
                let write = writes.get(writes.partition_point(|(size, _)| *size < end));
                let value = from_text(String::from_utf8_lossy(line).trim_end_matches(['\r', '\n']));
                rows.push(Row { key: ().into(), value, written: write.map(|(_, index)| *index) });
            }
        }
        Ok(sinks)
    }
}

#[cfg(test)]
mod tests {
    use super::Files;

    #[test]
    fn files_that_differ_in_numbers_are_one_sink() {
        let paths = ["out/part-1.csv", "2026-01-01/a-3f2e-abcd-77.txt", "a-3f2e-abcd-77.txt", "e1"];
        let sinks = paths.map(|path| Files::new("./e1").sink(path));
        assert_eq!(
            sinks,
            ["file/out/part-*.csv", "file/*-*-*/a-*-abcd-*.txt", "file/a-*.txt", "effects"]
        );
    }
}
