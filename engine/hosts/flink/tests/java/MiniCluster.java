package stormglass.connectors;

import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.io.Serializable;
import java.lang.reflect.Constructor;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.commons.lang3.ClassUtils;
import org.apache.flink.api.common.JobID;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.connector.source.Boundedness;
import org.apache.flink.api.connector.source.ReaderOutput;
import org.apache.flink.api.connector.source.Source;
import org.apache.flink.api.connector.source.SourceReader;
import org.apache.flink.api.connector.source.SourceReaderContext;
import org.apache.flink.api.connector.source.SourceSplit;
import org.apache.flink.api.connector.source.SplitEnumerator;
import org.apache.flink.api.connector.source.SplitEnumeratorContext;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.io.InputStatus;
import org.apache.flink.core.io.SimpleVersionedSerializer;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.streaming.api.graph.StreamNode;
import org.apache.flink.streaming.api.operators.SourceOperatorFactory;
import org.apache.flink.streaming.api.operators.StreamOperator;
import org.apache.flink.streaming.api.operators.StreamOperatorFactory;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.streaming.runtime.tasks.SourceOperatorStreamTask;
import org.apache.flink.util.ExceptionUtils;
import org.apache.flink.util.InstantiationUtil;
import org.apache.flink.util.Preconditions;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;

/**
 * Runs jars in a real mini cluster, as a reference for the host's rows and for its cost.
 *
 * <pre>
 * java @jvm.options -javaagent:host.jar stormglass.connectors.MiniCluster record &lt; cases |
 *     java @jvm.options stormglass.connectors.MiniCluster run
 * </pre>
 *
 * `tests/flink/speed.py` compiles and starts it. A case is a line of JSON: `spec` (a JobSpec),
 * `topics` (the lines of each, which go round-robin to `partitions` partitions), and optionally
 * `timestamp` (the field of a line that has it), `backend`, `replays_all` (also finite sources are
 * replayed), `pause_ms` (after each replayed record) and `timed_runs` (each with one failure).
 * Its answer has `rows` by sink and `cpu_seconds` by timed run, or `error`.
 * `record` adds what the host reads from the sources. `run` has no guard: real sinks write.
 */
public final class MiniCluster {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final long FIRST_TIMESTAMP = 1_700_000_000_000L;
    private static final int SLOTS = 32;

    private static org.apache.flink.runtime.minicluster.MiniCluster cluster;
    private static volatile MiniCluster current;

    private final JsonNode job;
    private final List<URL> jars = new ArrayList<>();
    private final List<List<SourceRecord>> partitions = new ArrayList<>();
    private final List<JobSink> sinks = new ArrayList<>();
    private final Map<String, List<JobSink.Row>> rows = new TreeMap<>();
    private final AtomicLong taken = new AtomicLong();
    /** Number of the row at which the job fails; 0 in the run that is compared. */
    private volatile long failsAt;

    private StreamGraph graph;

    private MiniCluster(JsonNode job) throws IOException {
        this.job = job;
        for (String jar : strings(job.at("/spec/class_path"))) {
            jars.add(new File(jar).toURI().toURL());
        }
    }

    public static void main(String[] arguments) throws Exception {
        PrintStream answers = System.out;
        System.setOut(new PrintStream(OutputStream.nullOutputStream()));
        BufferedReader cases = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = cases.readLine()) != null; ) {
            ObjectNode job = (ObjectNode) JSON.readTree(line);
            Object answer;
            try {
                current = new MiniCluster(job);
                answer = arguments[0].equals("record") ? withRecordings(job) : current.run();
            } catch (Exception | LinkageError failure) {
                answer = Map.of("error", ExceptionUtils.stringifyException(failure));
            }
            answers.println(JSON.writeValueAsString(job.has("error") ? job : answer));
        }
        answers.close();
        Runtime.getRuntime().halt(0);
    }

    private static JsonNode withRecordings(ObjectNode job) throws Exception {
        Method run = hostMethod("Load", "run");
        Constructor<?> load = run.getDeclaringClass().getDeclaredConstructor(JsonNode.class);
        load.setAccessible(true);
        int tape = Tape.RECORDINGS.size();
        Connectors connectors;
        try {
            Object loaded = Reflection.invoke(run, load.newInstance(job.get("spec")));
            connectors = Reflection.read(loaded, "connectors");
        } finally {
            Sandbox.leave();
        }
        for (JobSource source : connectors.sources.values()) {
            ObjectNode entry = job.withArray("sources").addObject().put("name", source.name());
            if (source.topics().isEmpty()) {
                entry.put(
                        "is_real",
                        !source.isTruncated() && !job.path("replays_all").asBoolean());
                entry.put("tape", InstantiationUtil.serializeObject(Tape.RECORDINGS.get(tape++)));
            }
        }
        connectors.sinks.forEach(sink -> job.withArray("sinks").add(sink.name()));
        return job;
    }

    private Object run() throws Exception {
        startCluster();
        ClassLoader loader = new URLClassLoader(jars.toArray(URL[]::new));
        callMain(loader);
        List<StreamNode> sources = Nodes.inOrder(graph).stream()
                .filter(node -> node.getInEdges().isEmpty())
                .toList();
        for (int index = 0; index < sources.size(); index++) {
            replay(sources.get(index), job.get("sources").get(index));
        }
        for (SinkNodes sink : SinkNodes.find(graph)) {
            tap(sink);
        }
        execute(loader);
        return Map.of("rows", rows, "cpu_seconds", timedRuns(loader));
    }

    private List<Double> timedRuns(ClassLoader loader) throws Exception {
        int runs = job.path("timed_runs").asInt();
        failsAt = taken.get() / 2 + 1;
        List<Double> seconds = new ArrayList<>();
        while (seconds.size() < runs) {
            taken.set(0);
            seconds.add(execute(loader).toMillis() / 1000.0);
            Preconditions.checkState(taken.get() >= failsAt, "the job has no row to fail at");
        }
        return seconds;
    }

    private static void startCluster() throws Exception {
        if (cluster == null) {
            cluster = new org.apache.flink.runtime.minicluster.MiniCluster(
                    new MiniClusterConfiguration.Builder()
                            .setConfiguration(Configuration.fromMap(Map.of(
                                    "rest.bind-port",
                                    "0",
                                    "rest.bind-address",
                                    "127.0.0.1",
                                    "taskmanager.memory.managed.size",
                                    128 * SLOTS + "m",
                                    "classloader.check-leaked-classloader",
                                    "false")))
                            .setCommonBindAddress("127.0.0.1")
                            .setNumSlotsPerTaskManager(SLOTS)
                            .build());
            cluster.start();
        }
    }

    private void callMain(ClassLoader loader) throws Exception {
        Files.createDirectories(Sandbox.hostFolder());
        Method runMain = hostMethod("GraphCapture", "runMain");
        Object executor = Reflection.stub(runMain.getParameterTypes()[2], (method, arguments) -> {
            graph = (StreamGraph) arguments[0];
            throw new Error("the graph is taken");
        });
        Object outcome = runMain.invoke(null, job.get("spec"), loader, executor);
        Preconditions.checkState(graph != null, outcome);
        Thread.currentThread().setContextClassLoader(loader);
        // The host's settings: no backend and no storage of the job's own.
        hostMethod("Settings", "override").invoke(null, graph);
        graph.getStreamNodes()
                .forEach(node -> node.getOutEdges().forEach(edge -> edge.setBufferTimeout(100)));
        boolean usesRocksDb = job.path("backend").asText().equals("rocksdb");
        graph.getJobConfiguration()
                .addAll(Configuration.fromMap(Map.of(
                        "state.backend.type", usesRocksDb ? "rocksdb" : "hashmap",
                        "restart-strategy.type", "fixed-delay",
                        "restart-strategy.fixed-delay.attempts", "1",
                        "restart-strategy.fixed-delay.delay", "0s")));
        graph.getCheckpointConfig().setCheckpointInterval(1000);
    }

    /** Returns the CPU time from the submission to the end. */
    private Duration execute(ClassLoader loader) throws Exception {
        JobID id = new JobID();
        JobGraph deployed = graph.getJobGraph(loader, id);
        deployed.setClasspaths(jars);
        Duration before = cpuTime();
        cluster.submitJob(deployed).get();
        try {
            cluster.requestJobResult(id).get(60, TimeUnit.SECONDS).toJobExecutionResult(loader);
        } catch (TimeoutException endless) {
            cluster.cancelJob(id).get();
            throw endless;
        }
        return cpuTime().minus(before);
    }

    private static Duration cpuTime() {
        return ProcessHandle.current().info().totalCpuDuration().orElseThrow();
    }

    /** Leaves splits and watermarks to Flink's own SourceOperator. */
    @SuppressWarnings("unchecked")
    private void replay(StreamNode node, JsonNode source) throws Exception {
        if (source.path("is_real").asBoolean()) {
            return;
        }
        String name = source.get("name").asText();
        List<String> topics = new SourceNode(graph, node, name, new ArrayList<>())
                .replace(new Connectors.Spec(0, List.of(name), true))
                .topics();
        SourceFeed feed = (SourceFeed) Nodes.operator(node);
        Decoder decoder = feed.decoder;
        int first = partitions.size();
        if (source.has("tape")) {
            List<Tape.Entry> entries = InstantiationUtil.deserializeObject(
                    source.get("tape").binaryValue(), Contexts.loader());
            decoder = new Tape(entries, (TypeSerializer<Object>) node.getTypeSerializerOut());
            addTopic(name, Collections.nCopies(entries.size(), ""), 1);
        } else {
            for (String topic : topics) {
                List<String> lines = strings(job.get("topics").get(topic));
                addTopic(topic, lines, job.get("partitions").asInt());
            }
        }
        Replay replay = new Replay(decoder, first, partitions.size());
        Nodes.setFactory(node, new SourceOperatorFactory<>(replay, feed.strategy));
        Reflection.write(node, "jobVertexClass", SourceOperatorStreamTask.class);
    }

    private void addTopic(String topic, List<String> lines, int count) throws IOException {
        for (int partition = 0; partition < Math.min(count, lines.size()); partition++) {
            List<SourceRecord> records = new ArrayList<>();
            for (int line = partition; line < lines.size(); line += count) {
                byte[] value = lines.get(line).getBytes(StandardCharsets.UTF_8);
                long timestamp = job.has("timestamp")
                        ? JSON.readTree(value)
                                .path(job.get("timestamp").asText())
                                .asLong()
                        : FIRST_TIMESTAMP + line;
                records.add(new SourceRecord(
                        topic, partition, records.size(), timestamp, null, value, List.of()));
            }
            partitions.add(records);
        }
    }

    private void tap(SinkNodes sink) throws Exception {
        int index = sinks.size();
        String name = job.get("sinks").get(index).asText();
        Connectors.Spec spec = new Connectors.Spec(0, strings(job.at("/spec/replaced")), true);
        sinks.add(sink.replace(index, name, spec));
        rows.put(name, new ArrayList<>());
        Object tapped = new Tap(index, sink.writer().getOperatorFactory()).proxy();
        Nodes.setFactory(sink.writer(), (StreamOperatorFactory<?>) tapped);
    }

    private synchronized void take(int sink, Object operator, StreamRecord<?> record)
            throws Exception {
        if (taken.incrementAndGet() == failsAt) {
            throw new IOException("the planned failure");
        }
        JobSink.Row row = sinks.get(sink).row(operator, record);
        if (row != null && failsAt == 0) {
            rows.get(sinks.get(sink).name()).add(row);
        }
    }

    private static Method hostMethod(String type, String name) throws ClassNotFoundException {
        Method method = Stream.of(Class.forName("stormglass.host." + type).getDeclaredMethods())
                .filter(candidate -> candidate.getName().equals(name))
                .findFirst()
                .orElseThrow();
        method.setAccessible(true);
        return method;
    }

    private static List<String> strings(JsonNode array) {
        return array.isArray() ? List.of(JSON.convertValue(array, String[].class)) : List.of();
    }

    /** A proxy for the factory of a sink's writer, and then for the writer. */
    private record Tap(int sink, Object target) implements InvocationHandler, Serializable {
        Object proxy() {
            return Proxy.newProxyInstance(
                    Contexts.loader(),
                    ClassUtils.getAllInterfaces(target.getClass()).toArray(Class<?>[]::new),
                    this);
        }

        @Override
        public Object invoke(Object proxy, Method method, Object[] arguments) throws Exception {
            if (method.getName().equals("processElement")) {
                current.take(sink, target, (StreamRecord<?>) arguments[0]);
            }
            Object result = Reflection.invoke(method, target, arguments);
            return result instanceof StreamOperator ? new Tap(sink, result).proxy() : result;
        }
    }

    /** The next record of one of `partitions`. */
    private record Position(int partition, int offset) implements SourceSplit {
        SourceRecord record() {
            return current.partitions.get(partition).get(offset);
        }

        @Override
        public String splitId() {
            return Decoder.splitName(record().topic(), record().partition());
        }
    }

    /** Positions as bytes. */
    private record Positions() implements SimpleVersionedSerializer<Position> {
        @Override
        public int getVersion() {
            return 1;
        }

        @Override
        public byte[] serialize(Position at) {
            return ByteBuffer.allocate(8).putInt(at.partition).putInt(at.offset).array();
        }

        @Override
        public Position deserialize(int version, byte[] bytes) {
            ByteBuffer buffer = ByteBuffer.wrap(bytes);
            return new Position(buffer.getInt(), buffer.getInt());
        }
    }

    /** A source of the partitions from `first` to before `end`. */
    @SuppressWarnings("unchecked")
    private record Replay(Decoder decoder, int first, int end)
            implements Source<Object, Position, Position> {
        @Override
        public Boundedness getBoundedness() {
            return Boundedness.BOUNDED;
        }

        @Override
        public Positions getSplitSerializer() {
            return new Positions();
        }

        @Override
        public Positions getEnumeratorCheckpointSerializer() {
            return new Positions();
        }

        @Override
        public SplitEnumerator<Position, Position> createEnumerator(
                SplitEnumeratorContext<Position> context) {
            List<Position> waiting = new ArrayList<>();
            IntStream.range(first, end).forEach(index -> waiting.add(new Position(index, 0)));
            return Reflection.stub(SplitEnumerator.class, (method, arguments) -> {
                switch (method) {
                    case "addSplitsBack" -> waiting.addAll((List<Position>) arguments[0]);
                    case "addReader" -> assign(waiting, (int) arguments[0], context);
                    default -> {}
                }
                return method.equals("snapshotState") ? new Position(0, 0) : null;
            });
        }

        private static void assign(
                List<Position> waiting, int reader, SplitEnumeratorContext<Position> context) {
            List<Position> own = waiting.stream()
                    .filter(at -> at.record().partition() % context.currentParallelism() == reader)
                    .toList();
            waiting.removeAll(own);
            own.forEach(split -> context.assignSplit(split, reader));
            context.signalNoMoreSplits(reader);
        }

        @Override
        public SplitEnumerator<Position, Position> restoreEnumerator(
                SplitEnumeratorContext<Position> context, Position unused) {
            return new Replay(decoder, end, end).createEnumerator(context);
        }

        @Override
        public SourceReader<Object, Position> createReader(SourceReaderContext context)
                throws Exception {
            decoder.open();
            List<Position> splits = new ArrayList<>();
            CompletableFuture<Void> assigned = new CompletableFuture<>();
            return Reflection.stub(SourceReader.class, (method, arguments) -> switch (method) {
                case "addSplits" -> splits.addAll((List<Position>) arguments[0]);
                case "notifyNoMoreSplits" -> assigned.complete(null);
                case "isAvailable" -> assigned;
                case "snapshotState" -> List.copyOf(splits);
                case "pollNext" ->
                    assigned.isDone()
                            ? poll(splits, (ReaderOutput<Object>) arguments[0])
                            : InputStatus.NOTHING_AVAILABLE;
                default -> null;
            });
        }

        private InputStatus poll(List<Position> splits, ReaderOutput<Object> output)
                throws Exception {
            if (splits.isEmpty()) {
                return InputStatus.END_OF_INPUT;
            }
            Position next = splits.remove(0);
            output.createOutputForSplit(next.splitId());
            decoder.decode(next.record(), output);
            boolean isLast =
                    next.offset + 1 == current.partitions.get(next.partition).size();
            if (isLast || decoder.hasOwnSplits()) {
                output.releaseOutputForSplit(next.splitId());
            }
            if (!isLast) {
                splits.add(new Position(next.partition, next.offset + 1));
            }
            TimeUnit.MILLISECONDS.sleep(current.job.path("pause_ms").asLong());
            return InputStatus.MORE_AVAILABLE;
        }
    }
}
