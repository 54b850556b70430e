package stormglass.connectors;

import java.util.List;
import java.util.Properties;
import java.util.Set;
import java.util.TreeSet;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.Function;
import org.apache.flink.api.common.io.InputFormat;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.connector.source.Boundedness;
import org.apache.flink.api.connector.source.Source;
import org.apache.flink.api.connector.source.SourceSplit;
import org.apache.flink.core.io.InputSplit;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.streaming.api.graph.StreamNode;
import org.apache.flink.streaming.api.operators.SourceOperatorFactory;
import org.apache.flink.streaming.api.operators.StreamMap;
import org.apache.flink.util.SerializedValue;
import stormglass.sandbox.Failure;
import stormglass.sandbox.Influence;
import stormglass.sandbox.JobCode;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;

/** Replaces one source node with a SourceFeed, the operator to which the simulator passes records. Kafka sources, SQL placeholders and sources named in `--replace` read simulated topics. Any other source is read once at load time, and then replayed (`Tape`) or run again inside its task (`LiveSource`). */
@SuppressWarnings("unchecked")
final class SourceNode {
    private final StreamGraph graph;
    private final StreamNode node;
    private final String name;
    private final List<String> notes;
    private final Object source;
    /** Whether the source starts at the latest offsets, or at automatically committed ones. */
    private boolean hasMovingStart;
    /** Whether the source would never end on a cluster. */
    private boolean isEndless;
    /** Whether the source is replaced by input lines, or is not one of Flink's and is only replayed. */
    private boolean isStub;
    /** Whether a task without a partition holds the watermark back, as in a KafkaSource. */
    private boolean awaitsPartitions;

    SourceNode(StreamGraph graph, StreamNode node, String name, List<String> notes)
            throws Exception {
        this.graph = graph;
        this.node = node;
        this.name = name;
        this.notes = notes;
        source = Reflection.isFlinks(Nodes.connector(node), "ContinuousFileMonitoringFunction")
                ? takeOverFileReader()
                : Nodes.connector(node);
    }

    JobSource replace(Connectors.Spec spec) throws Exception {
        if (source instanceof Stub.Reading own) {
            isEndless = spec.hasRealConnectors();
            return readTopics(List.of(own.table), own.decoder);
        }
        isEndless = source instanceof Source<?, ?, ?> known
                && known.getBoundedness() == Boundedness.CONTINUOUS_UNBOUNDED;
        if (Reflection.isFlinks(source, "KafkaSource")) {
            return kafka();
        }
        if (Reflection.isFlinks(source, "FlinkKafkaConsumerBase")) {
            return legacyKafka();
        }
        isStub = spec.replaced().contains(name);
        return isStub
                ? readTopics(List.of(name), Decoder.Lines.replacing(source, type()))
                : readOnce(spec);
    }

    /**
     * Takes over the reader operator that `readFile` adds after its source of splits. Returns the
     * input format.
     */
    private Object takeOverFileReader() throws Exception {
        StreamNode reader = graph.getTargetVertex(node.getOutEdges().get(0));
        node.setSerializerOut(reader.getTypeSerializerOut());
        reader.setSerializersIn(reader.getTypeSerializerOut());
        Nodes.setOperator(reader, new StreamMap<>(element -> element));
        return Reflection.read(Nodes.connector(node), "format");
    }

    private JobSource kafka() throws Exception {
        awaitsPartitions = true;
        // Kafka's marker for the earliest offset.
        long earliest = -2;
        Object start = Reflection.read(source, "startingOffsetsInitializer");
        if (!Reflection.has(start, "startingOffset")
                || Reflection.<Long>read(start, "startingOffset") != earliest) {
            note("reads from the first record, not from its starting offsets");
            Properties client = Reflection.read(source, "props");
            hasMovingStart = Reflection.isFlinks(start, "LatestOffsetsInitializer")
                    || Reflection.has(start, "startingOffset")
                            && ("latest".equals(client.getProperty("auto.offset.reset"))
                                    || "true".equals(client.getProperty("enable.auto.commit")));
        }
        Object stop = Reflection.read(source, "stoppingOffsetsInitializer");
        if (!Reflection.isFlinks(stop, "NoStoppingOffsetsInitializer")) {
            note("reads to the last record, whatever its stopping offsets are");
            isEndless = false;
        }
        return readTopics(
                topics(Reflection.read(source, "subscriber")),
                new KafkaDecoder(Reflection.read(source, "deserializationSchema")));
    }

    private JobSource legacyKafka() throws Exception {
        isEndless = true;
        String mode = Reflection.<Enum<?>>read(source, "startupMode").name();
        // Without checkpoints, this consumer commits automatically by default.
        hasMovingStart = mode.equals("LATEST") || mode.equals("GROUP_OFFSETS");
        if (!mode.equals("EARLIEST")) {
            note("reads from the first record, not from its starting offsets");
        }
        List<String> topics =
                Reflection.read(Reflection.read(source, "topicsDescriptor"), "fixedTopics");
        return readTopics(
                topics == null ? topicForPattern() : topics,
                new KafkaDecoder(Reflection.read(source, "deserializer")));
    }

    private List<String> topics(Object subscriber) throws Exception {
        if (Reflection.isFlinks(subscriber, "TopicListSubscriber")) {
            return Reflection.read(subscriber, "topics");
        }
        if (!Reflection.isFlinks(subscriber, "PartitionSetSubscriber")) {
            return topicForPattern();
        }
        note("reads all partitions of its topics, not only those that it names");
        Set<String> topics = new TreeSet<>();
        for (Object partition : Reflection.<Set<?>>read(subscriber, "subscribedPartitions")) {
            topics.add(Reflection.read(partition, "topic"));
        }
        return List.copyOf(topics);
    }

    private List<String> topicForPattern() {
        note("lists no topics, so it reads one topic of its own name");
        return List.of(name);
    }

    private JobSource readTopics(List<String> topics, Decoder decoder) throws Exception {
        Nodes.setOperator(node, new SourceFeed(decoder, strategy()));
        boolean isTruncated = false;
        return new JobSource(
                name,
                topics.stream().distinct().toList(),
                List.of(),
                isTruncated,
                hasMovingStart,
                isEndless,
                isStub,
                awaitsPartitions);
    }

    /** Records a copy of the source now, and installs a feed that replays the recording or reruns the source. */
    private JobSource readOnce(Connectors.Spec spec) throws Exception {
        Sandbox.rewind(name.hashCode());
        Object copy = Parts.copy(source, SinglePass::exchange);
        Recording recording = new Recording(type(), spec.maxRecords());
        Recording.End end = recording.run(() -> read(copy, recording));
        if (end == Recording.End.SILENT) {
            note("fell silent after " + recording.entries.size() + " records, and ends there");
        }
        isStub = source.getClass().getClassLoader() != Source.class.getClassLoader();
        boolean isTruncated = end == Recording.End.FULL;
        // A source that hit the record limit counts as endless if it is declared unbounded, or is a
        // SourceFunction from outside Flink.
        isEndless = isTruncated && (isEndless || isStub && source instanceof Function);
        // A source can run inside its task if it ends by itself and is deterministic.
        boolean isLive = isStub
                && copy instanceof Source
                && end == Recording.End.FINISHED
                && !Sandbox.job().mayReachServers()
                && (!JobCode.isUsers(copy.getClass()) || !hasInfluences());
        isStub &= !isLive;
        Decoder decoder = !isLive
                ? new Tape(recording.entries, type())
                : new LiveSource(
                        (Source<Object, SourceSplit, Object>)
                                Parts.copy(source, SinglePass::exchange),
                        recording.entries.size());
        Nodes.setOperator(node, new SourceFeed(decoder, strategy()));
        return new JobSource(
                name,
                List.of(),
                recording.texts,
                isTruncated,
                hasMovingStart,
                isEndless,
                isStub,
                awaitsPartitions);
    }

    /** Whether the source has read the clock or random numbers. Clears the recorded influences. */
    private static boolean hasInfluences() {
        Set<Influence> all = Sandbox.operator().takeInfluences();
        return all.contains(Influence.CLOCK) || all.contains(Influence.RANDOM);
    }

    private void read(Object copy, Recording recording) throws Exception {
        LegacyReading legacy = new LegacyReading(recording, Contexts.ofOnlySubtask(graph, name));
        if (copy instanceof Source) {
            new SourceReading((Source<Object, SourceSplit, Object>) copy, recording)
                    .readWhile(recording::isRunning);
        } else if (copy instanceof InputFormat) {
            legacy.readFormat((InputFormat<Object, InputSplit>) copy, type());
        } else if (Reflection.isFlinks(copy, "InputFormatSourceFunction")) {
            legacy.readFormat(Reflection.read(copy, "format"), type());
        } else if (copy instanceof Function function) {
            legacy.readFunction(function);
        } else {
            throw Sandbox.fail(
                    Failure.Kind.UNSUPPORTED,
                    "the source `" + name + "` is neither a "
                            + "Source nor a SourceFunction: use --replace " + name + " --input "
                            + name
                            + "=FILE");
        }
    }

    private WatermarkStrategy<Object> strategy() throws Exception {
        if (node.getOperatorFactory() instanceof SourceOperatorFactory<?> factory) {
            return Reflection.read(factory, "watermarkStrategy");
        }
        if (Reflection.isFlinks(source, "FlinkKafkaConsumerBase")
                && Reflection.read(source, "watermarkStrategy") instanceof SerializedValue<?> own) {
            return (WatermarkStrategy<Object>) own.deserializeValue(Contexts.loader());
        }
        return WatermarkStrategy.noWatermarks();
    }

    private TypeSerializer<Object> type() {
        return (TypeSerializer<Object>) node.getTypeSerializerOut();
    }

    private void note(String predicate) {
        notes.add("The source `" + name + "` " + predicate + ".");
    }
}
