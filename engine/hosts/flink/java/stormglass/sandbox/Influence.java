package stormglass.sandbox;

/** A source of nondeterminism: a reason why the same records can produce different output. */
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
