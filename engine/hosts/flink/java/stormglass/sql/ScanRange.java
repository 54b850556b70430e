package stormglass.sql;

import java.io.Serializable;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.regex.Pattern;
import stormglass.connectors.SourceRecord;

/**
 * The offset range of a topic that a table reads. All records count as written after the job
 * started.
 */
record ScanRange(Limit start, Limit end) implements Serializable {
    private static final Pattern OFFSET = Pattern.compile("partition:(\\d+),offset:(\\d+)");

    /** A timestamp or null, and offsets by partition. */
    record Limit(Long timestamp, Map<Integer, Long> offsets) implements Serializable {
        /** Empty if the record's partition has no limit. */
        Optional<Boolean> isReached(SourceRecord record) {
            return timestamp != null
                    ? Optional.of(record.timestamp() >= timestamp)
                    : Optional.ofNullable(offsets.get(record.partition()))
                            .map(offset -> record.offset() >= offset);
        }
    }

    ScanRange(Table table) {
        this(
                limit(table, "scan.startup.", "earliest-offset"),
                limit(table, "scan.bounded.", "unbounded"));
    }

    private static Limit limit(Table table, String prefix, String unlimited) {
        String mode = !table.connector.isKafka()
                ? unlimited
                : table.choice(
                        prefix + "mode",
                        unlimited,
                        "latest-offset",
                        "group-offsets",
                        "timestamp",
                        "specific-offsets");
        Map<Integer, Long> offsets = new HashMap<>();
        if (mode.equals("timestamp")) {
            String millis = table.option(prefix + "timestamp-millis", "");
            table.require(millis.matches("-?\\d+"), "it needs '" + prefix + "timestamp-millis'");
            return new Limit(Long.valueOf(millis), offsets);
        }
        if (mode.equals("specific-offsets")) {
            for (String text : table.option(prefix + mode, "").split(";")) {
                var pair = OFFSET.matcher(text.strip());
                table.require(
                        pair.matches(),
                        "'" + prefix + mode + "' has '" + text
                                + "'; write 'partition:0,offset:42;partition:1,offset:300'");
                offsets.put(Integer.valueOf(pair.group(1)), Long.valueOf(pair.group(2)));
            }
        }
        return new Limit(null, offsets);
    }

    boolean contains(SourceRecord record) {
        return start.isReached(record).orElse(true) && !end.isReached(record).orElse(false);
    }
}
