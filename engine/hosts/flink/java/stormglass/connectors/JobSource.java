package stormglass.connectors;

import java.util.List;

/** A source of the job, as reported to the simulator (`JobSource` in `graph.rs`). */
public record JobSource(
        String name,
        List<String> topics,
        List<String> recorded,
        boolean isTruncated,
        boolean hasMovingStart,
        boolean isEndless,
        boolean isStub,
        boolean awaitsPartitions) {}
