//! Planted bugs of the PostgreSQL connector.

crate::planted_bugs! {
    UNDONE_CHANGES_READ = "undone-changes-read" from "a decoder that forgets who has aborted":
        "the changes of a transaction that was undone can be read",
    OLD_KEY_MISSING = "old-key-missing" from "a table without replica identity":
        "an update that changes the key of a row does not report the old key",
    READ_BEFORE_COMMIT = "read-before-commit" from "PostgreSQL's `synchronous_commit = off`":
        "changes can be read before their commit is durable",
    CONFLICT_IGNORED = "conflict-ignored" from "`ON CONFLICT DO NOTHING`, set by mistake":
        "a database leaves a row as it is when an idempotent sink writes another one with its key",
    STANDBY_ANSWERS = "standby-answers"
        from "PostgreSQL's `synchronous_commit = on` without `remote_apply`":
        "look-ups in a database are answered by a standby, which is one commit behind",
}
