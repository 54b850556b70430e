//! Planted bugs of the building blocks of services.

stormglass_api::planted_bugs! {
    ZOMBIE_ACCEPTED = "zombie-accepted" from "missing fencing":
        "broker, store and receiver accept requests of workers from an older generation",
    ANSWER_DROPPED = "answer-dropped" from "like pulsar#24926":
        "a service drops an answer that does not fit into the connection's buffer",
    BACKLOG_OVERTAKEN = "backlog-overtaken" from "STORM-996":
        "a small message overtakes larger ones that wait for a connection with a full buffer",
}
