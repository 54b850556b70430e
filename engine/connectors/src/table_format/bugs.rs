//! Planted bugs of the table sink.

stormglass_api::planted_bugs! {
    LAST_COMMIT_UNCHECKED = "last-commit-unchecked" from "Paimon's `commit` without its filter":
        "a restored table sink commits its files without reading its last checkpoint number from \
         the table",
    LOST_RACE_IGNORED = "lost-race-ignored" from "Iceberg's `CommitFailedException`, swallowed":
        "a table sink does not retry a commit that conflicts with another",
    FILES_MERGED_BACKWARDS = "files-merged-backwards" from "data files without sequence numbers":
        "a table with a key merges the files of a commit from the newest to the oldest",
    DELETES_NOT_MERGED = "deletes-not-merged" from "a reader without Iceberg's equality deletes":
        "a table with a key keeps a row that its sink has deleted",
}
