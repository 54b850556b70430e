package stormglass.host;

import java.nio.ByteBuffer;
import java.util.function.Consumer;
import org.apache.flink.runtime.io.network.api.writer.ResultPartitionWriter;
import org.apache.flink.runtime.plugable.SerializationDelegate;
import org.apache.flink.streaming.api.connector.sink2.CommittableMessage;
import org.apache.flink.streaming.runtime.io.RecordWriterOutput;
import org.apache.flink.streaming.runtime.partitioner.RescalePartitioner;
import org.apache.flink.streaming.runtime.streamrecord.StreamElement;
import stormglass.host.Chain.Edge;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Texts;

/** The sending ends of a task's channels along one edge, behind Flink's record writer. */
final class Outlet {
    /** No serialized element has this tag. */
    static final byte[] END_OF_DATA = {-1};

    final ResultPartitionWriter partition;
    private final Edge edge;
    private final int[] receivers;
    private final Effects effects;
    private SerializationDelegate<StreamElement> current;
    private Consumer<Object> tap;

    Outlet(Edge edge, Deployment deployment, int keyGroups, Effects effects) {
        this.edge = edge;
        this.effects = effects;
        receivers = edge.receivers(deployment.subtask(), deployment.parallelism());
        partition = Reflection.stub(ResultPartitionWriter.class, (name, given) -> switch (name) {
            case "getNumberOfSubpartitions" -> receivers.length;
            case "getNumTargetKeyGroups" -> keyGroups;
            case "emitRecord" -> send((ByteBuffer) given[0], receivers[(int) given[1]]);
            case "broadcastRecord" -> send((ByteBuffer) given[0], receivers);
            case "broadcastEvent" -> throw Failures.unsupported(
                    "the event " + given[0].getClass().getSimpleName() + " between tasks");
            default -> null;
        });
    }

    /** Connects to the output of an operator; `tap` gets the value of each record. */
    void attach(RecordWriterOutput<?> output, Consumer<Object> tap) {
        this.tap = tap;
        current = Reflection.read(output, "serializationDelegate");
        if (edge.isPointwise()) {
            RescalePartitioner<?> inTurns = new RescalePartitioner<>();
            inTurns.setup(receivers.length);
            Reflection.write(Reflection.read(output, "recordWriter"), "channelSelector", inTurns);
        }
    }

    void end() {
        send(END_OF_DATA, "end of data", Long.MAX_VALUE, receivers);
    }

    private Void send(ByteBuffer withLength, int... subtasks) {
        byte[] bytes = new byte[withLength.remaining() - Integer.BYTES];
        withLength.get(withLength.position() + Integer.BYTES, bytes);
        StreamElement element = current.getInstance();
        Long watermark = null;
        if (element.isRecord()) {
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
            effects.add("sent").put("chain", edge.to()).put("gate", edge.gate())
                    .put("subtask", subtask).put("bytes", bytes).put("text", text)
                    .put("watermark", watermark);
        }
        return null;
    }

    private static String describe(StreamElement element) {
        if (element.isRecord()) {
            Object value = element.asRecord().getValue();
            return value instanceof CommittableMessage ? "committable" : Texts.brief(value);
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
