//! Tests of relative paths.

use super::*;

#[test]
fn a_path_leads_from_a_folder_to_a_file() {
    for (path, folder, expected) in [
        ("job.sql", "regressions", "../job.sql"),
        ("./a/../job.sql", "", "job.sql"),
        ("a/b/job.sql", "a/cases/old", "../../b/job.sql"),
        ("a", "a", "."),
    ] {
        assert_eq!(relative(path.as_ref(), folder.as_ref()), expected);
    }
}
