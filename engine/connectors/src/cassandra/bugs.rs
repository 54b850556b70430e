//! Planted bugs of the Cassandra connector.

stormglass_api::planted_bugs! {
    HINT_COUNTS = "hint-counts" from "Cassandra's consistency level `ANY`, set by mistake":
        "a Cassandra write counts hints towards its consistency level",
    HINT_STAMPED_ANEW = "hint-stamped-anew" from "a hint without its timestamp":
        "a hint is delivered with the time of its delivery, and wins against later writes",
    FIRST_ANSWER_COUNTS = "first-answer-counts" from "a quorum read without a comparison":
        "a Cassandra look-up waits for a quorum, but returns the first reply",
    READ_REPAIR_SKIPPED = "read-repair-skipped" from "Cassandra's `read_repair = NONE`":
        "a look-up does not repair the replicas that lack the row that it has found",
    LAST_TO_ARRIVE_WINS = "last-to-arrive-wins" from "a replica that ignores timestamps":
        "a replica keeps the write that arrives last, not the one with the latest timestamp",
    EMPTY_REPLICA_ANSWERS = "empty-replica-answers" from "Cassandra's `auto_bootstrap = false`":
        "a Cassandra node that lost its disk serves requests before it has fetched the other \
         nodes' rows",
    COUNTER_UNLOCKED = "counter-unlocked" from "a counter without its lock":
        "a Cassandra node increments a counter's durable value while another update is being \
         written",
    FIRST_BALLOT_COUNTS = "first-ballot-counts" from "a proposer that takes any ballot":
        "a conditional write uses the first value that a replica has accepted, not the latest",
    BATCH_IN_PARTS = "batch-in-parts" from "Cassandra's unlogged batches":
        "the rows of a batch are sent to Cassandra one by one",
}
