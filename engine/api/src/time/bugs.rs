//! Planted bugs of watermarks.

crate::planted_bugs! {
    WATERMARK_OF_FASTEST = "watermark-of-fastest" from "a maximum instead of a minimum":
        "a bolt with two inputs takes the watermark of the fastest one",
    IDLE_HOLDS_BACK = "idle-holds-back" from "FLINK-18934":
        "an idle input holds event time back",
    DISORDER_IGNORED = "disorder-ignored" from "Flink's AscendingTimestampsWatermarks":
        "a source creates watermarks as if records were in order",
}
