//! Planted bugs of the supervisor.

stormglass_api::planted_bugs! {
    SLOT_LEFT_EMPTY = "slot-left-empty" from "STORM-255":
        "a supervisor gives a slot up if its port is still in use when a worker starts",
    OTHER_WORKERS_KILLED = "other-workers-killed" from "`pkill` on a shared machine":
        "the supervisor of a killed topology keeps killing other topologies' workers on its \
         machine",
    ORPHAN_NOT_WATCHED = "orphan-not-watched" from "a supervisor that waits only for its children":
        "with Storm's profile, a worker that a supervisor has adopted is not restarted",
}
