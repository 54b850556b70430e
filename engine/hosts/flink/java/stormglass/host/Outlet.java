package stormglass.host;

import java.nio.ByteBuffer;
import java.util.HashMap;
import java.util.Map;
import java.util.function.Consumer;
import org.apache.flink.runtime.io.network.api.writer.ResultPartitionWriter;
import org.apache.flink.runtime.plugable.SerializationDelegate;
import org.apache.flink.streaming.runtime.io.RecordWriterOutput;
import org.apache.flink.streaming.runtime.partitioner.RescalePartitioner;
import org.apache.flink.streaming.runtime.streamrecord.StreamElement;
import stormglass.host.Chain.Edge;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;
import stormglass.sandbox.Texts;

/**
 * The output channels of a task along one edge, underneath Flink's RecordWriter.
 *
 * <p>It replaces the network stack: each serialized element is added to the task's `Effects`, the
 * answer to the current call, and the simulator delivers it.
 */
final class Outlet {
    /** No serialized element has this tag. */
    static final byte[] END_OF_DATA = {-1};

    private static final byte TAG_OF_TICKET = -2;
    /**
     * Records sent between the operators of one sink, by ticket. Such records contain file names,
     * which differ between JVMs and between a run and its shadow run. So they stay here, and the
     * simulator gets a ticket that is derived from the sending call.
     */
    static final Map<ByteBuffer, byte[]> KEPT = new HashMap<>();

    final ResultPartitionWriter partition;
    private final Edge edge;
    private final int[] receivers;
    private final Effects effects;
    /** Holds the element that Flink is writing, in its unserialized form. */
    private SerializationDelegate<StreamElement> current;

    private Consumer<Object> tap;
    private boolean isWithinSink;

    Outlet(Edge edge, Deployment deployment, int keyGroups, Effects effects) {
        this.edge = edge;
        this.effects = effects;
        receivers = edge.receivers(deployment.subtask(), deployment.parallelism());
        partition = Reflection.stub(ResultPartitionWriter.class, (name, given) -> switch (name) {
            case "getNumberOfSubpartitions" -> receivers.length;
            case "getNumTargetKeyGroups" -> keyGroups;
            case "emitRecord" -> send((ByteBuffer) given[0], receivers[(int) given[1]]);
            case "broadcastRecord" -> send((ByteBuffer) given[0], receivers);
            case "broadcastEvent" ->
                throw Failures.unsupported(
                        "the event " + given[0].getClass().getSimpleName() + " between tasks");
            default -> null;
        });
    }

    /** Connects to the output of an operator; `tap` gets the value of each record. */
    void attach(RecordWriterOutput<?> output, Consumer<Object> tap, boolean isWithinSink) {
        this.isWithinSink = isWithinSink;
        this.tap = tap;
        current = Reflection.read(output, "serializationDelegate");
        if (edge.isPointwise()) {
            RescalePartitioner<?> roundRobin = new RescalePartitioner<>();
            roundRobin.setup(receivers.length);
            Reflection.write(
                    Reflection.read(output, "recordWriter"), "channelSelector", roundRobin);
        }
    }

    /**
     * Returns the record of a ticket, or other bytes unchanged. An unknown ticket is registered
     * with null.
     */
    static byte[] redeem(byte[] bytes) {
        return bytes[0] == TAG_OF_TICKET ? KEPT.putIfAbsent(ByteBuffer.wrap(bytes), null) : bytes;
    }

    /** Stores a record in `KEPT`, and returns the ticket to send in its place. */
    private byte[] keep(byte[] record) {
        ByteBuffer ticket = ByteBuffer.allocate(1 + 2 * Long.BYTES)
                .put(TAG_OF_TICKET)
                .putLong(Sandbox.callSeed())
                .putInt(edge.to())
                .putInt(effects.tickets++)
                .flip();
        KEPT.put(ticket, record);
        return ticket.array();
    }

    void end() {
        send(END_OF_DATA, "end of data", Long.MAX_VALUE, receivers);
    }

    /** Sends an element that Flink has serialized with a 4-byte length prefix. */
    private Void send(ByteBuffer withLength, int... subtasks) {
        byte[] bytes = new byte[withLength.remaining() - Integer.BYTES];
        withLength.get(withLength.position() + Integer.BYTES, bytes);
        StreamElement element = current.getInstance();
        Long watermark = null;
        if (element.isRecord() && isWithinSink) {
            return send(keep(bytes), "committable", null, subtasks);
        } else if (element.isRecord()) {
            tap.accept(element.asRecord().getValue());
        } else if (element.isWatermark()) {
            watermark = element.asWatermark().getTimestamp();
        } else if (element.isWatermarkStatus() && element.asWatermarkStatus().isIdle()) {
            watermark = Long.MAX_VALUE;
        }
        return send(bytes, describe(element), watermark, subtasks);
    }

    private Void send(byte[] bytes, String text, Long watermark, int... subtasks) {
        for (int subtask : subtasks) {
            effects.add("sent")
                    .put("chain", edge.to())
                    .put("gate", edge.gate())
                    .put("subtask", subtask)
                    .put("bytes", bytes)
                    .put("text", text)
                    .put("watermark", watermark);
        }
        return null;
    }

    private static String describe(StreamElement element) {
        if (element.isRecord()) {
            return Texts.brief(element.asRecord().getValue());
        }
        if (element.isWatermark()) {
            long time = element.asWatermark().getTimestamp();
            return time == Long.MAX_VALUE ? "final watermark" : "watermark " + time;
        }
        if (element.isWatermarkStatus()) {
            return element.asWatermarkStatus().isIdle() ? "idle" : "active";
        }
        return element.getClass().getSimpleName();
    }
}
