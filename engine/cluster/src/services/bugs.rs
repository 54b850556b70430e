//! Planted bugs of the building blocks of services.

stormglass_api::planted_bugs! {
    ZOMBIE_ACCEPTED = "zombie-accepted" from "missing fencing":
        "broker, store and sink system accept requests of workers from an older generation",
    ANSWER_DROPPED = "answer-dropped" from "like pulsar#24926":
        "a service drops an answer that does not fit into the connection's buffer",
    LAST_LOCKS_KEPT = "last-locks-kept" from "a pooled session that keeps its locks":
        "a shared service releases the locks of a job only with that job's next transaction",
    LOCKS_IGNORED = "locks-ignored" from "a dirty write":
        "a shared service writes rows that the transaction of another job has locked",
    BACKLOG_OVERTAKEN = "backlog-overtaken" from "STORM-996":
        "a small message overtakes larger ones that wait for a connection with a full buffer",
}
