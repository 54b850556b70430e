//! Tests that commands either read a corrupt run folder or report a clear error.

use crate::executable::Folder;

/// Corrupts a text at a position derived from `number`: drops or duplicates a part, or inserts a
/// digit.
fn corrupted(text: &str, number: usize) -> String {
    let places: Vec<usize> = text.char_indices().map(|(at, _)| at).collect();
    let at = places[number * 7_919 % places.len()];
    let (before, after) = text.split_at(at);
    match number % 5 {
        0 => before.to_string(),
        1 => format!("{before}{}", after.get(1..).unwrap_or_default()),
        2 => format!("{before}{before}{after}"),
        3 => after.to_string(),
        _ => format!("{before}9{after}"),
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_corrupt_run_folder_is_read_or_refused() {
    let folder = Folder::new("corrupt");
    let small = ["word-count", "--set", "input.words.count=60", "--set", "fault=[]"];
    let campaign = |more: &[&str]| {
        folder.run(&[&["campaign", "--seeds", "0..4", "--no-shrink"][..], &small, more].concat())
    };
    assert_eq!(campaign(&["--out", "run"]).code, Some(0));
    for file in ["run/campaign.json", "run/totals.json"] {
        let whole = folder.read(file);
        for number in 0..15 {
            folder.write(file, &corrupted(&whole, number));
            let merge = folder.shell("rm -rf all; stormglass merge run -o all");
            for output in [merge, campaign(&["--resume", "run"])] {
                let code = output.code.unwrap_or(70);
                assert!([0, 2, 64].contains(&code), "{file} {number}: {code}\n{}", output.err);
            }
            folder.write(file, &whole);
        }
    }
    // Totals that claim more seeds than they have runs are refused.
    let totals = folder.read("run/totals.json");
    folder.write("run/totals.json", &totals.replace("[[0,1,4]]", "[[0,1,4000000000000]]"));
    assert!(campaign(&["--resume", "run"]).err.contains("its runs do not add up"));
}

#[test]
fn a_folder_has_one_writer_at_a_time() {
    use stormglass_harness::campaign::folder::FolderLock;
    let folder = tempfile::tempdir().unwrap();
    let first = FolderLock::acquire(folder.path());
    assert!(first.is_ok() && FolderLock::acquire(folder.path()).is_err());
    drop(first);
    assert!(FolderLock::acquire(folder.path()).is_ok());
}
