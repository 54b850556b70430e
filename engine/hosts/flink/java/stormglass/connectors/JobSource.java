package stormglass.connectors;

import java.util.List;

/** The protocol's JobSource. */
public record JobSource(
        String name,
        List<String> topics,
        List<String> recorded,
        boolean isTruncated,
        boolean hasMovingStart,
        boolean isEndless,
        boolean isStandIn,
        boolean awaitsPartitions) {}
