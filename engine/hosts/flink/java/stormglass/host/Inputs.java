package stormglass.host;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import org.apache.flink.api.java.functions.KeySelector;
import org.apache.flink.core.memory.DataInputDeserializer;
import org.apache.flink.streaming.api.connector.sink2.CommittableMessage;
import org.apache.flink.streaming.api.graph.StreamConfig;
import org.apache.flink.streaming.api.operators.Input;
import org.apache.flink.streaming.api.operators.MultipleInputStreamOperator;
import org.apache.flink.streaming.api.operators.TwoInputStreamOperator;
import org.apache.flink.streaming.api.watermark.Watermark;
import org.apache.flink.streaming.runtime.io.PushingAsyncDataInput.DataOutput;
import org.apache.flink.streaming.runtime.io.RecordProcessorUtils;
import org.apache.flink.streaming.runtime.streamrecord.StreamElement;
import org.apache.flink.streaming.runtime.streamrecord.StreamElementSerializer;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.streaming.runtime.watermarkstatus.StatusWatermarkValve;
import org.apache.flink.streaming.runtime.watermarkstatus.WatermarkStatus;
import org.apache.flink.util.function.ThrowingConsumer;
import stormglass.host.Chain.Edge;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;

/**
 * The input channels of a task, with a StatusWatermarkValve for each input of its head operator.
 *
 * <p>A gate is an incoming edge of the job graph, and has one channel for each upstream subtask
 * that sends to this task. Several gates feed the same operator input after a union.
 */
final class Inputs {
    private record Channel(int gate, int subtask) {}

    private final Task task;
    private final List<HeadInput> inputs = new ArrayList<>();
    /** The channels whose final watermark is held back. */
    private final Set<Channel> drained = new HashSet<>();

    Inputs(Task task, Deployment deployment) {
        this.task = task;
        Map<Integer, List<Channel>> channels = new TreeMap<>();
        for (Edge edge : task.setup.chain().inputs()) {
            for (int sender : edge.senders(deployment.subtask(), deployment.parallelism())) {
                channels.computeIfAbsent(edge.input(), input -> new ArrayList<>())
                        .add(new Channel(edge.gate(), sender));
            }
        }
        channels.forEach((input, own) -> inputs.add(new HeadInput(input, own)));
    }

    boolean haveEnded() {
        return inputs.stream().allMatch(input -> input.open.isEmpty());
    }

    /** Processes one serialized element, or the end-of-data marker, from a channel. */
    void receive(int gate, int subtask, byte[] bytes) throws Exception {
        HeadInput input = inputs.get(task.setup.chain().inputs().get(gate).input());
        Channel channel = new Channel(gate, subtask);
        if (!Arrays.equals(bytes, Outlet.END_OF_DATA)) {
            byte[] own = Outlet.redeem(bytes);
            if (own != null) {
                input.take(channel, input.serializer.deserialize(new DataInputDeserializer(own)));
            }
        } else if (input.open.remove(channel) && input.open.isEmpty()) {
            task.endInput(input.index);
        }
    }

    /** One input of the head operator. */
    private final class HeadInput {
        final int index;
        final List<Channel> channels;
        /** The channels that have not delivered the end of their data yet. */
        final Set<Channel> open;

        final StreamElementSerializer<Object> serializer;
        final StatusWatermarkValve valve;
        final DataOutput<?> afterValve;
        final ThrowingConsumer<StreamRecord<Object>, Exception> processor;
        /**
         * Selects the key of a record. Null unless the input is keyed and the task was rescaled.
         */
        final KeySelector<Object, ?> key;

        @SuppressWarnings("unchecked")
        HeadInput(int index, List<Channel> channels) {
            this.index = index;
            this.channels = channels;
            StreamConfig config = task.getConfiguration();
            ClassLoader loader = task.getUserCodeClassLoader();
            open = new HashSet<>(channels);
            serializer = new StreamElementSerializer<>(config.getTypeSerializerIn(index, loader));
            valve = new StatusWatermarkValve(channels.size());
            key = task.isRescaled() ? config.getStatePartitioner(index, loader) : null;
            Object target = task.head().operator instanceof MultipleInputStreamOperator<?> many
                    ? many.getInputs().get(index)
                    : task.head().operator;
            if (target instanceof Input<?> input) {
                processor = RecordProcessorUtils.getRecordProcessor((Input<Object>) input);
                afterValve = output(input::processWatermark, input::processWatermarkStatus);
                return;
            }
            var two = (TwoInputStreamOperator<Object, Object, ?>) target;
            if (index == 0) {
                processor = RecordProcessorUtils.getRecordProcessor1(two);
                afterValve = output(two::processWatermark1, two::processWatermarkStatus1);
            } else {
                processor = RecordProcessorUtils.getRecordProcessor2(two);
                afterValve = output(two::processWatermark2, two::processWatermarkStatus2);
            }
        }

        void take(Channel channel, StreamElement element) throws Exception {
            if (element.isRecord()) {
                if (accepts(element.asRecord().getValue())) {
                    task.head().process(element.asRecord(), processor);
                }
            } else if (element.isWatermark() && !task.hasEnded()) {
                takeWatermark(channel, element.asWatermark());
            } else if (element.isWatermarkStatus() && !task.hasEnded()) {
                WatermarkStatus status = element.asWatermarkStatus();
                valve.inputWatermarkStatus(status, channels.indexOf(channel), afterValve);
            }
        }

        /**
         * Processes a watermark. A channel that has delivered the final watermark counts as idle
         * until all channels have. Real topics never end, and event time would jump to the end of
         * the simulated one as soon as the other channels are idle (FLINK-38477).
         */
        private void takeWatermark(Channel channel, Watermark watermark) throws Exception {
            int number = channels.indexOf(channel);
            if (watermark.getTimestamp() < Long.MAX_VALUE
                    || !task.setup.job().hasIdleTables
                    || Sandbox.isStepped()) {
                valve.inputWatermark(watermark, number, afterValve);
                return;
            }
            drained.add(channel);
            if (!inputs.stream().allMatch(input -> drained.containsAll(input.channels))) {
                valve.inputWatermarkStatus(WatermarkStatus.IDLE, number, afterValve);
                return;
            }
            for (HeadInput input : inputs) {
                for (int each = 0; each < input.channels.size(); each++) {
                    input.valve.inputWatermarkStatus(
                            WatermarkStatus.ACTIVE, each, input.afterValve);
                    input.valve.inputWatermark(watermark, each, input.afterValve);
                }
            }
        }

        /** Whether to process a record. A rescaled task skips the keys that it does not own. */
        private boolean accepts(Object value) throws Exception {
            if (task.hasEnded()) {
                // A committer passes these on at the last checkpoint, after the end of the data.
                return value instanceof CommittableMessage || task.head().writesTable;
            }
            return key == null || task.ownsKey(key.getKey(value));
        }
    }

    private static DataOutput<?> output(
            ThrowingConsumer<Watermark, Exception> watermarks,
            ThrowingConsumer<WatermarkStatus, Exception> statuses) {
        return Reflection.stub(DataOutput.class, (method, arguments) -> {
            if (arguments[0] instanceof Watermark watermark) {
                watermarks.accept(watermark);
            } else {
                statuses.accept((WatermarkStatus) arguments[0]);
            }
            return null;
        });
    }
}
