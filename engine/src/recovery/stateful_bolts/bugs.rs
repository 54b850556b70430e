//! Planted bugs of Storm's stateful bolts.

stormglass_api::planted_bugs! {
    ACK_ON_PREPARE = "ack-on-prepare" from "the documentation of Storm's state":
        "a stateful bolt acks its inputs when they are prepared, not when they are committed",
    ROLLBACK_KEEPS_PREPARED = "rollback-keeps-prepared" from "Storm's contract for key-value state":
        "a rollback keeps prepared state",
    ROLLBACK_KEEPS_TXID = "rollback-keeps-txid" from "Storm's BaseStatefulBoltExecutor":
        "after a rollback, a stateful bolt ignores steps of the previous transaction",
    ROLLBACK_ACKS_INPUTS = "rollback-acks-inputs" from "Storm's StatefulBoltExecutor":
        "a rollback acks the inputs that it undoes, instead of failing them",
    PREPARED_BY_ONE = "prepared-by-one" from "a two-phase commit that does not wait for all":
        "a transaction is committed when the first stateful bolt has prepared it",
}
