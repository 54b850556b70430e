//! Planted bugs that make a measurement wrong without affecting the job's results.
//!
//! Each violates an accounting identity (such as "the checkpoint counts add up") instead of an
//! invariant. They are therefore not in the planted bug matrix, and only tests enable them.

stormglass_api::planted_bugs! {
    FREE_SNAPSHOT = "free-snapshot" from "shares-add-up":
        "a snapshot does not block its task",
    SILENT_ABORT = "silent-abort" from "checkpoints-add-up":
        "an aborted checkpoint is not reported",
    DELAY_CUT_SHORT = "delay-cut-short" from "delays-lie-in-recoveries":
        "no output counts as late before the last failure",
    FREE_STATE = "free-state" from "held-state-takes-memory":
        "state takes no memory",
    FREE_RESTORE = "free-restore" from "moved-state-takes-time":
        "state is loaded at once",
    SILENT_LOSS = "silent-loss" from "records-add-up":
        "the effects that a failure loses are not counted",
}
