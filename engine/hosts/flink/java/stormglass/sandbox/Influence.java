package stormglass.sandbox;

/** A cause for which the same records can give another output. */
public enum Influence {
    CLOCK,
    RANDOM,
    SUBTASK,
    ASYNC_CALLS,
    LIST_STATE,
    AFTER_BARRIER,
    MAP_ORDER,
    WATERMARK
}
