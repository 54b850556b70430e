//! Planted bugs of the PostgreSQL connector.

stormglass_api::planted_bugs! {
    UNDONE_CHANGES_READ = "undone-changes-read" from "a decoder that forgets who has aborted":
        "the changes of a rolled-back transaction are published",
    OLD_KEY_MISSING = "old-key-missing" from "a table without replica identity":
        "an update that changes the key of a row does not report the old key",
    READ_BEFORE_COMMIT = "read-before-commit" from "PostgreSQL's `synchronous_commit = off`":
        "changes can be read before their commit is durable",
    PREPARED_FORGOTTEN = "prepared-forgotten" from "MySQL bug 12161":
        "a database forgets prepared transactions in a crash, and reports their commit as \
         successful",
    PREPARED_COMMITTED_AT_START = "prepared-committed-at-start"
        from "a \"heuristic decision\" of XA":
        "a restarted database commits all prepared transactions, even those of checkpoints that \
         never complete",
    COMMIT_PREPARED_DISCARDS = "commit-prepared-discards" from "PostgreSQL's `COMMIT PREPARED`":
        "a database confirms the commit of a prepared transaction, and rolls it back",
    CONFLICT_IGNORED = "conflict-ignored" from "`ON CONFLICT DO NOTHING`, set by mistake":
        "a database ignores an idempotent sink's update of an existing key",
    OWN_ROWS_CACHED = "own-rows-cached" from "a cache that only its own writes invalidate":
        "a look-up in a shared database misses the writes of other jobs",
    STANDBY_ANSWERS = "standby-answers"
        from "PostgreSQL's `synchronous_commit = on` without `remote_apply`":
        "look-ups in a database are answered by a standby, which is one commit behind",
}
