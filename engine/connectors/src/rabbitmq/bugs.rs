//! Planted bugs of the RabbitMQ connector.

stormglass_api::planted_bugs! {
    ACKNOWLEDGED_UP_TO = "acknowledged-up-to" from "AMQP's `multiple`, set by mistake":
        "a queue treats the acknowledgement of one record as that of all earlier records of its \
         reader",
    HELD_RECORDS_DROPPED = "held-records-dropped" from "AMQP's `no-ack`, set by mistake":
        "a queue drops the unacknowledged records of a reader whose connection ends",
    RETURNED_BEHIND_OTHERS = "returned-behind-others" from "a requeue implemented as a publish":
        "a record that is returned to a classic queue waits behind all others",
    ACKNOWLEDGEMENT_FORGOTTEN = "acknowledgement-forgotten" from "an index that is not read":
        "a restarted queue broker delivers records again that were acknowledged",
    CONFIRMED_BEFORE_DURABLE = "confirmed-before-durable" from "a confirmation without `fsync`":
        "a queue confirms what a sink has published before that is durable",
    UNCONFIRMED_FORGOTTEN = "unconfirmed-forgotten" from "ruby-amqp/bunny#406":
        "a sink that has lost the connection to a queue treats all its messages as confirmed",
    MESSAGE_IDS_FORGOTTEN = "message-ids-forgotten" from "Artemis with `persist-id-cache=false`":
        "a deduplicating queue forgets its message ids in a restart",
}
