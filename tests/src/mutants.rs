//! The command `mutants`: mutation testing. It measures how many random changes to the engine the
//! scenario `general` catches, and needs `git`, `sh` and `timeout`.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use serde_json::Value as Json;
use stormglass_sim::hash::fingerprint;
use stormglass_studies::campaign::{self, Next};

use crate::Fallible;
use crate::mutation::{Mutant, exempt_ranges, mutants_of};

/// Draws mutants of the engine, builds them into one copy of the tree, and runs seeds of `general`
/// with each. Review the survivors: each is either harmless or a gap in the tests.
#[derive(clap::Args)]
pub struct MutantsArgs {
    /// Seed of the sample.
    #[arg(required_unless_present = "coverage")]
    sample: Option<u64>,
    /// Instead, print the code coverage of the runs whose result is audited. Needs `llvm-profdata`
    /// and `llvm-cov` for the compiler's LLVM version.
    #[arg(long, conflicts_with = "sample")]
    coverage: bool,
    /// Number of mutants to draw. Those that do not compile are left out.
    #[arg(long, default_value_t = 300)]
    count: usize,
    /// Number of seeds of `general`.
    #[arg(long, default_value_t = 300)]
    seeds: u64,
}

/// Modules of `engine` that are not mutated: checkers, code that neither runs in a cluster nor
/// plans a query, and hosts for external processes, which `general` cannot start.
const EXCLUDED: &[&str] = &[
    "tests",
    "benches",
    "examples",
    "bugs",
    "checker",
    "task_driver/settled",
    "explain",
    "api/src/test_driver",
    "sql/syntax",
    "physical/state_fields",
    "script/secrets",
    "hosts",
    "kafka-wire",
    "hosted",
    "hosted_bolt",
    "user_function",
    "function_calls",
];

/// The areas of the engine. A file belongs to the first area with a pattern that occurs in its
/// path.
const AREAS: &[(&str, &[&str])] = &[
    ("SQL", &["engine/sql/"]),
    ("other operators", &["engine/api/"]),
    ("connectors", &["/connector"]),
    ("recovery", &["recovery", "checkpoint", "snapshot", "store", "state", "micro_batches"]),
    ("runtime", &["engine/"]),
];

fn area(path: &str) -> &'static str {
    let found = AREAS.iter().find(|(_, pieces)| pieces.iter().any(|piece| path.contains(piece)));
    found.expect("the last area has all of the engine").0
}

fn is_in_scope(path: &str) -> bool {
    let module = path.replace(".rs", "/");
    path.starts_with("engine/")
        && path.ends_with(".rs")
        && !EXCLUDED.iter().any(|name| module.contains(&format!("/{name}/")))
}

/// Code that is appended to the crate `sim` to select a mutant. Mutants are numbered from 1, and
/// each reports when it is first reached.
const SWITCH: &str = r#"
#[inline(never)]
pub fn mutant(number: usize) -> bool {
    extern crate std;
    use std::sync::OnceLock;
    static IS_ON: [OnceLock<bool>; COUNT + 1] = [const { OnceLock::new() }; _];
    *IS_ON[number].get_or_init(|| {
        std::eprintln!("reached {number}");
        std::env::var("MUTANT").unwrap().parse() == Ok(number)
    })
}"#;

/// Mutants with their files, by number.
type Sample = BTreeMap<usize, (String, Mutant)>;

/// The files of the repository, and the folder of their copy.
struct Tree {
    files: BTreeMap<String, Vec<u8>>,
    copy: PathBuf,
}

impl Tree {
    fn read(root: &Path) -> Fallible<Tree> {
        let list = ["ls-files", "--cached", "--others", "--exclude-standard"];
        let listed = Command::new("git").args(list).current_dir(root).output()?;
        if !listed.status.success() {
            return Err(format!("`{}` is not a clone of the repository", root.display()).into());
        }
        let read = |path: &str| Some((path.to_string(), fs::read(root.join(path)).ok()?));
        let files = String::from_utf8(listed.stdout)?.lines().filter_map(read).collect();
        Ok(Tree { files, copy: root.join("target/mutants") })
    }

    fn text(&self, path: &str) -> &str {
        str::from_utf8(&self.files[path]).expect("Rust is UTF-8")
    }

    /// Draws mutants that do not overlap, all with the same probability.
    fn draw(&self, seed: u64, count: usize) -> Fallible<Sample> {
        let mut all = Vec::new();
        for path in self.files.keys().filter(|path| is_in_scope(path)) {
            all.extend(
                mutants_of(self.text(path))?.into_iter().map(|mutant| (path.clone(), mutant)),
            );
        }
        eprintln!("drawing {count} of {} mutants", all.len());
        all.sort_by_cached_key(|mutant| fingerprint(format!("{seed} {mutant:?}").as_bytes()));
        let mut drawn = Vec::<(String, Mutant)>::new();
        for (path, mutant) in all {
            let overlaps = |(file, other): &(String, Mutant)| {
                *file == path
                    && other.bytes.start < mutant.bytes.end
                    && mutant.bytes.start < other.bytes.end
            };
            if drawn.len() < count && !drawn.iter().any(overlaps) {
                drawn.push((path, mutant));
            }
        }
        drawn.sort_by_key(|(path, mutant)| (path.clone(), mutant.bytes.start));
        Ok((1..).zip(drawn).collect())
    }

    /// Writes the copy. Unchanged files keep their time, so that Cargo does not build them again.
    fn write(&self, sample: &Sample, count: usize) -> Fallible<()> {
        for (path, bytes) in &self.files {
            let (mut bytes, target) = (bytes.clone(), self.copy.join(path));
            for (number, (_, mutant)) in sample.iter().rev().filter(|(_, entry)| entry.0 == *path) {
                let code = mutant.switched(&format!("stormglass_sim::mutant({number})"));
                bytes.splice(mutant.bytes.clone(), code.into_bytes());
            }
            if path == "sim/src/lib.rs" {
                bytes.extend(SWITCH.replace("COUNT", &count.to_string()).bytes());
            }
            if fs::read(&target).ok().as_ref() != Some(&bytes) {
                target.parent().map(fs::create_dir_all).transpose()?;
                fs::write(target, bytes)?;
            }
        }
        Ok(())
    }

    /// Returns a command of Cargo for the example `verdicts` of the copy, with a target folder.
    fn cargo(&self, command: &str, folder: &str) -> Command {
        let mut cargo = Command::new("cargo");
        cargo
            .arg(command)
            .args("--release --keep-going -p stormglass-scenarios --example verdicts".split(' '));
        cargo.args(["--target-dir", folder, "--message-format", "short", "--color", "never"]);
        // More optimisation would take longer than all runs.
        for setting in ["opt-level=1", "lto='off'", "incremental=true", "codegen-units=64"] {
            cargo.arg(format!("--config=profile.release.{setting}"));
        }
        cargo.current_dir(&self.copy);
        cargo
    }

    /// Prints the share of regions that are executed by runs with an audited result, by folder.
    fn print_coverage(&self, seeds: u64) -> Fallible<()> {
        eprintln!("building with coverage in {}", self.copy.display());
        self.write(&Sample::new(), 0)?;
        execute(self.cargo("build", "covered").env("RUSTFLAGS", "-Cinstrument-coverage"))?;
        eprintln!("running {seeds} seeds");
        let jobs = std::thread::available_parallelism()?;
        let script = format!(
            "set -e; rm -f *.profraw; seq 0 $(({seeds} - 1)) | xargs -P{jobs} -I@ sh -c \
            'LLVM_PROFILE_FILE=@.profraw ./verdicts @ | grep audited$ || rm @.profraw'
            llvm-profdata merge -o merged *.profraw
            llvm-cov export verdicts -instr-profile merged -skip-functions > regions.json"
        );
        let folder = self.copy.join("covered/release/examples");
        execute(Command::new("sh").args(["-c", &script]).current_dir(&folder))?;
        let json: Json = serde_json::from_slice(&fs::read(folder.join("regions.json"))?)?;
        // Regions that did not run and that ran: all, and those that are no diagnostics.
        let mut folders = BTreeMap::<&str, [[u32; 2]; 2]>::new();
        for file in json["data"][0]["files"].as_array().into_iter().flatten() {
            let path =
                file["filename"].as_str().and_then(|name| name.rsplit("target/mutants/").next());
            let Some(path) = path.filter(|path| is_in_scope(path)) else { continue };
            let (text, [planted, diagnostics]) = (self.text(path), exempt_ranges(self.text(path))?);
            let lines = Vec::from_iter(
                [0].into_iter().chain(text.match_indices('\n').map(|newline| newline.0 + 1)),
            );
            let folder = path.split(['/', '.']).skip(1).find(|part| *part != "src").unwrap_or(path);
            type Segment = (usize, usize, u64, bool, bool, bool);
            for (line, column, count, has_count, is_entry, _) in
                serde_json::from_value::<Vec<Segment>>(file["segments"].clone())?
            {
                let has_it = |range: &Range<usize>| range.contains(&(lines[line - 1] + column - 1));
                if has_count && is_entry && !planted.iter().any(has_it) {
                    for name in [folder, "(all)"] {
                        let columns = if diagnostics.iter().any(has_it) { 1 } else { 2 };
                        folders.entry(name).or_default()[..columns]
                            .iter_mut()
                            .for_each(|counts| counts[usize::from(count > 0)] += 1);
                    }
                }
            }
        }
        println!(
            "| folder | regions | executed | without diagnostics |\n| --- | --- | --- | --- |"
        );
        for (folder, columns) in folders {
            let [all, valid] =
                columns.map(|[left, ran]| f64::from(100 * ran) / f64::from(left + ran));
            println!(
                "| {folder} | {} | {all:.1} % | {valid:.1} % |",
                columns[0][0] + columns[0][1]
            );
        }
        Ok(())
    }

    /// Builds the copy. Removes the mutant nearest to an error from the sample, until none is left.
    fn build(&self, sample: &mut Sample) -> Fallible<()> {
        let count = sample.len();
        loop {
            eprintln!("building {} mutants in {}", sample.len(), self.copy.display());
            self.write(sample, count)?;
            let built = self.cargo("check", "target").output()?;
            if built.status.success() {
                return execute(&mut self.cargo("build", "target"));
            }
            let log = String::from_utf8(built.stderr)?;
            let nearest = |error: &str| {
                let mut place = error.split_once(": error")?.0.split(':');
                let (path, line) = (place.next()?, place.next()?.parse().ok()?);
                let in_file = sample.iter().filter(|(_, entry)| entry.0 == path);
                in_file
                    .min_by_key(|(_, entry)| entry.1.line.abs_diff(line))
                    .map(|(number, _)| *number)
            };
            let refused = Vec::from_iter(log.lines().filter_map(nearest));
            if refused.is_empty() {
                return Err(format!("the copy does not build:\n{log}").into());
            }
            sample.retain(|number, _| !refused.contains(number));
        }
    }

    /// Runs seeds with one mutant, or with none for 0. Time and memory are limited.
    fn run(&self, mutant: usize, seeds: &[u64], limit: Duration) -> std::io::Result<Output> {
        let seconds = limit.as_secs();
        let seeds = Vec::from_iter(seeds.iter().map(u64::to_string)).join(" ");
        let binary = "target/release/examples/verdicts";
        let script =
            format!("ulimit -v 3000000; MUTANT={mutant} timeout {seconds} {binary} {seeds}");
        Command::new("sh").args(["-c", &script]).current_dir(&self.copy).output()
    }
}

fn execute(command: &mut Command) -> Fallible<()> {
    let Output { status, stderr, .. } = command.output()?;
    if status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&stderr).into()) }
}

/// Returns how a run failed, if it did.
fn failure(run: &Output) -> Option<String> {
    let lines = String::from_utf8_lossy(&run.stdout);
    match (run.status.code(), lines.lines().last()) {
        (Some(0), last) => last
            .filter(|line| line.contains(" failed ") || line.contains(" refused "))
            .map(|line| format!("seed {line}")),
        (Some(124), _) => Some("it hangs".into()),
        _ => Some("it panics or aborts outside of a run".into()),
    }
}

const CAUGHT: &str = "caught";
const NOT_REACHED: &str = "not reached";

/// Formats a share with its 95 % confidence interval (Wilson, 1927).
fn share(part: u32, whole: u32) -> String {
    const Z: f64 = 1.96;
    if whole == 0 {
        return "unknown".into();
    }
    let (hits, trials) = (f64::from(part), f64::from(whole));
    let spread = Z * (hits * (trials - hits) / trials + Z * Z / 4.0).sqrt();
    let bound = |offset: f64| 100.0 * (hits + Z * Z / 2.0 + offset).abs() / (trials + Z * Z);
    let (percent, low, high) = (100.0 * hits / trials, bound(-spread), bound(spread));
    format!("{part} of {whole}, {percent:.0} % ({low:.0} to {high:.0})")
}

/// Formats two rates. Reach measures the generator; catch measures the checkers, on the mutants
/// that are reached.
fn reach_and_catch(results: &BTreeMap<&str, u32>) -> String {
    let count = |result: &str| results.get(result).copied().unwrap_or(0);
    let all: u32 = results.values().sum();
    let reached = all - count(NOT_REACHED);
    format!("reach {}; catch {}", share(reached, all), share(count(CAUGHT), reached))
}

/// Runs the command `mutants`.
///
/// # Errors
/// If the tree cannot be copied or built.
pub fn measure(MutantsArgs { sample, count, seeds, .. }: MutantsArgs) -> Fallible<()> {
    let tree = Tree::read(&crate::sources::root())?;
    let Some(sample) = sample else { return tree.print_coverage(seeds) };
    let mut sample = tree.draw(sample, count)?;
    tree.build(&mut sample)?;
    eprintln!("running {seeds} seeds without a mutant");
    let (jobs, mut clean) = (std::thread::available_parallelism()?.get(), Vec::new());
    let start = Instant::now();
    campaign::run(
        &|seed| tree.run(0, &[seed], Duration::from_secs(600)),
        jobs,
        0..seeds,
        &|_| true,
        |run| {
            clean.push(run);
            Next::Continue
        },
    )?;
    for how in clean.iter().filter_map(failure) {
        println!("left out, because it fails without a mutant: {how}");
    }
    let per_seed = start.elapsed() * jobs as u32 / seeds.max(1) as u32;
    let hunt = |number: u64| {
        let mark = format!("reached {number}\n");
        let reaches = |seed: &u64| {
            let run = &clean[*seed as usize];
            failure(run).is_none() && String::from_utf8_lossy(&run.stderr).contains(&mark)
        };
        let reaching = Vec::from_iter((0..seeds).filter(reaches));
        let limit = Duration::from_secs(30) + per_seed * 4 * reaching.len() as u32;
        tree.run(number as usize, &reaching, limit).map(|run| (number as usize, reaching, run))
    };
    let (mut totals, is_built) =
        (BTreeMap::<_, BTreeMap<_, u32>>::new(), |number| sample.contains_key(&(number as usize)));
    campaign::run(&hunt, jobs, 1..count as u64 + 1, &is_built, |(number, reaching, run)| {
        let lines = run.stdout.split_inclusive(|byte| *byte == b'\n').zip(&reaching);
        let changed = lines.filter(|(line, seed)| **line != clean[**seed as usize].stdout).count();
        let (result, detail) = match failure(&run) {
            Some(how) if run.status.success() => (CAUGHT, how),
            Some(how) => ("hung or crashed", how),
            None if reaching.is_empty() => (NOT_REACHED, format!("in {seeds} seeds")),
            None if changed == 0 => ("without effect", format!("in {} runs", reaching.len())),
            None => ("survived", format!("it changes {changed} of {} runs", reaching.len())),
        };
        let (path, Mutant { kind, line, bytes, replacement, .. }) = &sample[&number];
        println!("{result}: {path}:{line}: {kind}: {detail}");
        if result != CAUGHT {
            let flat = |code: &str| Vec::from_iter(code.split_whitespace()).join(" ");
            println!(
                "    - {}\n    + {}",
                flat(&tree.text(path)[bytes.clone()]),
                flat(replacement)
            );
        }
        for area in [area(path), "(all)"] {
            *totals.entry(area).or_default().entry(result).or_default() += 1;
        }
        Next::Continue
    })?;
    for (area, results) in totals {
        let counts = Vec::from_iter(results.iter().map(|(name, count)| format!("{count} {name}")));
        println!("{area}: {} mutants: {}", results.values().sum::<u32>(), counts.join(", "));
        println!("    {}", reach_and_catch(&results));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reach_and_catch_have_their_own_intervals() {
        let results = [(CAUGHT, 45), (NOT_REACHED, 15), ("survived", 23)].into();
        let expected = "reach 68 of 83, 82 % (72 to 89); catch 45 of 68, 66 % (54 to 76)";
        assert_eq!(reach_and_catch(&results), expected);
        let expected = "reach 0 of 4, 0 % (0 to 49); catch unknown";
        assert_eq!(reach_and_catch(&[(NOT_REACHED, 4)].into()), expected);
    }

    #[test]
    fn code_for_other_programs_is_left_out() {
        assert!(is_in_scope("engine/src/task/bolt.rs"));
        assert!(!is_in_scope("engine/hosts/multilang/src/shell.rs"));
        assert!(!is_in_scope("engine/api/src/component/hosted_bolt.rs"));
    }
}
