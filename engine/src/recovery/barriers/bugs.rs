//! Planted bugs in barrier-based checkpointing.

stormglass_api::planted_bugs! {
    UNKNOWN_OUTCOME_DELETED = "unknown-outcome-deleted" from "FLINK-22494":
        "the files of a checkpoint are deleted although its completion may have succeeded",
    ACKNOWLEDGED_BY_ANY_ATTEMPT = "acknowledged-by-any-attempt"
        from "an acknowledgement without its attempt":
        "acknowledgements of an older generation count for a checkpoint of a newer one",
    ANY_REASON_COUNTS = "any-reason-counts" from "Flink's CheckpointFailureManager":
        "failed savepoints count towards the tolerated checkpoint failures",
    SAVEPOINT_SUBSUMES = "savepoint-subsumes" from "FLINK-21351":
        "a savepoint replaces the last checkpoint, whose files are deleted while tasks still need \
         them",
    FILE_NAME_REUSED = "file-name-reused" from "FLINK-29095":
        "two attempts write an increment under the same name, and the older file is kept",
    DISCARD_OUTLIVES_RESTART = "discard-outlives-restart" from "FLINK-7268":
        "a checkpoint aborted by a restart releases its files after the restore that uses them",
    STOP_FAILURE_IGNORED = "stop-failure-ignored" from "FLINK-12858":
        "the job is not restarted after a failed stop with savepoint, though its sources have \
         stopped",
    PENDING_BASE_DELETED = "pending-base-deleted" from "FLINK-29913":
        "files of a subsumed checkpoint are deleted although a concurrent checkpoint needs them",
    CLEANED_BEFORE_BATCH = "cleaned-before-batch" from "SPARK-6222":
        "the files of a checkpoint are deleted when the next batch starts, not when it completes",
    CHECKPOINT_NEVER_EXPIRES = "checkpoint-never-expires" from "a timer that is ignored":
        "a checkpoint stays pending after its timeout",
}
