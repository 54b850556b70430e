//! Detects cycles of files that import each other.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_tests::sources::Source;

/// Maximum number of files in an import cycle.
const MAX_CYCLE_SIZE: usize = 3;

/// Imported modules of each module. Modules are identified by their path within the crate.
type Imports = BTreeMap<Vec<String>, BTreeSet<Vec<String>>>;

/// Reports oversized import cycles in all crates but the tests.
pub(super) fn find_cycles(tree: &[Source]) -> Vec<String> {
    let mut crates: BTreeMap<&str, Vec<&Source>> = BTreeMap::new();
    for source in tree.iter().filter(|source| source.is_product()) {
        let Some((root, _)) = source.path.split_once("/src/") else { continue };
        if source.top_folder() != "tests" {
            crates.entry(root).or_default().push(source);
        }
    }
    let cycles = crates.iter().flat_map(|(root, files)| {
        let imports = imports(root, files);
        let reached: BTreeMap<_, _> =
            imports.keys().map(|from| (from, reachable_from(from, &imports))).collect();
        let mut rings = BTreeSet::new();
        for (from, to) in &reached {
            let back = to.iter().filter(|other| reached[other].contains(*from));
            let cycle: Vec<String> = back.map(|module| module.join("::")).collect();
            if cycle.len() > MAX_CYCLE_SIZE {
                rings.insert(format!("{root}: {}", cycle.join(", ")));
            }
        }
        rings
    });
    cycles.collect()
}

/// Returns all modules that `from` imports, directly or indirectly.
fn reachable_from(from: &[String], imports: &Imports) -> BTreeSet<Vec<String>> {
    let (mut reached, mut next) = (BTreeSet::new(), vec![from.to_vec()]);
    while let Some(module) = next.pop() {
        for to in &imports[&module] {
            if reached.insert(to.clone()) {
                next.push(to.clone());
            }
        }
    }
    reached
}

fn imports(root: &str, files: &[&Source]) -> Imports {
    let module = |source: &Source| -> Vec<String> {
        let path = &source.path[root.len() + "/src/".len()..source.path.len() - ".rs".len()];
        path.split('/').filter(|part| *part != "lib").map(str::to_string).collect()
    };
    let (mut used_paths, mut reexports) = (BTreeMap::new(), BTreeMap::new());
    for source in files {
        let lines: Vec<String> = source.code().into_iter().map(|(_, line)| line).collect();
        // Unit tests at the end of a file are not part of a cycle.
        let lines: Vec<String> = lines.into_iter().take_while(|l| l != "mod tests {").collect();
        let code = lines.join(" ").replace("pub(crate) use ", "pub use ");
        let code = code.replace("::*", "::all").replace("(in super::super)", "");
        let mut parts = code.split("pub use ");
        let mut needed = parts.next().unwrap_or_default().to_string();
        // A re-export does not count as an import.
        for (exports, rest) in parts.filter_map(|part| part.split_once(';')) {
            for path in paths(exports) {
                let name = path.last().cloned().unwrap_or_default();
                reexports.insert((module(source), name), path);
            }
            needed += rest;
        }
        used_paths.insert(module(source), paths(&needed));
    }
    let resolve = |from: &Vec<String>, path: &Vec<String>| {
        let (mut at, mut path) = (from.clone(), path.clone());
        if path.len() < 2 {
            return None;
        }
        for _ in 0..4 {
            let mut parts = path.iter().peekable();
            match path[0].as_str() {
                "crate" => at.clear(),
                "self" => {}
                "super" => drop(at.pop()),
                child => {
                    at.push(child.to_string());
                    if !used_paths.contains_key(&at) {
                        return None;
                    }
                }
            }
            parts.next();
            while let Some(part) = parts.peek() {
                at.push(part.to_string());
                if *part == "super" {
                    at.truncate(at.len() - 2);
                } else if !used_paths.contains_key(&at) {
                    at.pop();
                    break;
                }
                parts.next();
            }
            let next = parts.next().and_then(|name| reexports.get(&(at.clone(), name.clone())));
            match next {
                Some(next) => path = next.clone(),
                None => break,
            }
        }
        Some(at)
    };
    let all = used_paths.iter().map(|(from, paths)| {
        // After `use crate::a;`, the path `a::b` means `crate::a::b`.
        let modules = paths.iter().filter_map(|path| {
            let module = resolve(from, path)?;
            let name = path.iter().rfind(|part| *part != "self")?;
            (module.last() == Some(name)).then_some((name, module))
        });
        let modules: BTreeMap<_, _> = modules.collect();
        let to = paths.iter().filter_map(|path| match modules.get(&path[0]) {
            Some(module) if path.len() > 1 => {
                resolve(from, &[&["crate".to_string()], &module[..], &path[1..]].concat())
            }
            _ => resolve(from, path),
        });
        (from.clone(), to.filter(|to| to != from).collect())
    });
    all.collect()
}

/// Returns all paths in `code`, with `use` trees flattened.
pub(super) fn paths(code: &str) -> Vec<Vec<String>> {
    let (mut found, mut path, mut outer) = (Vec::new(), Vec::<String>::new(), Vec::new());
    let mut rest = code;
    while let Some(first) = rest.chars().next() {
        let word = rest.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(rest.len());
        if word > 0 {
            path.push(rest[..word].to_string());
            rest = &rest[word..];
            if !rest.starts_with("::") {
                found.push(path.clone());
                path = outer.last().cloned().unwrap_or_default();
            }
        } else if let Some(behind) = rest.strip_prefix("::") {
            rest = behind;
            if rest.starts_with('{') {
                outer.push(path.clone());
                rest = &rest[1..];
            }
        } else {
            if first == '}' && outer.pop().is_some() {
                path = outer.last().cloned().unwrap_or_default();
            }
            rest = &rest[first.len_utf8()..];
        }
    }
    found
}
