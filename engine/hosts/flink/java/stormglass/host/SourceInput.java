package stormglass.host;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import stormglass.connectors.LiveSource;
import stormglass.connectors.SourceFeed;
import stormglass.connectors.SourceRecord;
import stormglass.host.Snapshot.Progress;
import stormglass.sandbox.Sandbox;

/**
 * Feeds records to the head operator of a source chain, and tracks the offsets of its splits.
 *
 * <p>`SourceFeed` is the operator that replaces the job's source. Normally the input ends with the
 * last record of the splits. In a stepped session, records may come in any order, and the simulator
 * ends the input explicitly.
 */
final class SourceInput {
    private final SourceFeed feed;
    private final List<SourceFeed.Split> splits;
    private final Map<Snapshot.Partition, Long> offsets;
    private final boolean isStepped = Sandbox.isStepped();
    private boolean isClosed;

    SourceInput(SourceFeed feed, List<SourceFeed.Split> splits, Progress progress)
            throws Exception {
        this.feed = feed;
        this.splits = splits;
        isClosed = progress.hasEnded;
        offsets = progress.offsets;
        if (progress.hasEnded && !hasEnded()) {
            throw Failures.unsupported("more records for a source that had ended at the savepoint");
        }
        if (feed.decoder instanceof LiveSource live && !splits.isEmpty()) {
            live.restored = progress.position;
        }
        if (!progress.hasEnded) {
            feed.assign(splits.stream().filter(this::hasRecords).toList());
        }
    }

    boolean hasEnded() {
        return isStepped ? isClosed : splits.stream().noneMatch(this::hasRecords);
    }

    /** Ends the input of a stepped session. */
    void close() {
        isClosed = true;
    }

    /** Reads the protocol's SourceRecord. */
    static SourceRecord parse(JsonNode record) throws IOException {
        List<SourceRecord.Header> headers = new ArrayList<>();
        for (JsonNode pair : record.path("headers")) {
            headers.add(
                    new SourceRecord.Header(pair.get(0).asText(), pair.get(1).binaryValue()));
        }
        return new SourceRecord(
                record.get("topic").asText(),
                record.get("partition").asInt(),
                record.get("offset").asLong(),
                record.get("timestamp").asLong(),
                record.path("key").binaryValue(),
                record.path("value").binaryValue(),
                headers);
    }

    /** Takes a record, unless the restored offset is beyond it. */
    void read(SourceRecord record) throws Exception {
        var partition = new Snapshot.Partition(record.topic(), record.partition());
        if (isStepped ? !isClosed : record.offset() >= offsets.getOrDefault(partition, 0L)) {
            feed.read(record);
            offsets.put(partition, record.offset() + 1);
        }
    }

    private boolean hasRecords(SourceFeed.Split split) {
        var partition = new Snapshot.Partition(split.topic(), split.partition());
        return offsets.getOrDefault(partition, 0L) < split.end();
    }
}
