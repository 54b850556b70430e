package stormglass.host;

import java.io.File;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import org.apache.flink.api.common.JobInfoImpl;
import org.apache.flink.api.common.TaskInfoImpl;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.fs.Path;
import org.apache.flink.runtime.accumulators.AccumulatorRegistry;
import org.apache.flink.runtime.checkpoint.InflightDataRescalingDescriptor;
import org.apache.flink.runtime.checkpoint.channel.SequentialChannelStateReader;
import org.apache.flink.runtime.execution.Environment;
import org.apache.flink.runtime.executiongraph.ExecutionAttemptID;
import org.apache.flink.runtime.executiongraph.ExecutionGraphID;
import org.apache.flink.runtime.externalresource.ExternalResourceInfoProvider;
import org.apache.flink.runtime.io.disk.iomanager.IOManager;
import org.apache.flink.runtime.io.disk.iomanager.IOManagerAsync;
import org.apache.flink.runtime.io.network.api.writer.ResultPartitionWriter;
import org.apache.flink.runtime.io.network.partition.consumer.IndexedInputGate;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobgraph.JobType;
import org.apache.flink.runtime.jobgraph.JobVertex;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.jobgraph.tasks.TaskOperatorEventGateway;
import org.apache.flink.runtime.memory.MemoryManager;
import org.apache.flink.runtime.memory.SharedResources;
import org.apache.flink.runtime.metrics.groups.UnregisteredMetricGroups;
import org.apache.flink.runtime.query.KvStateRegistry;
import org.apache.flink.runtime.scheduler.strategy.ExecutionVertexID;
import org.apache.flink.runtime.state.LocalRecoveryConfig;
import org.apache.flink.runtime.state.TaskStateManager;
import org.apache.flink.runtime.taskexecutor.GlobalAggregateManager;
import org.apache.flink.runtime.taskmanager.TaskManagerRuntimeInfo;
import org.apache.flink.shaded.netty4.io.netty.buffer.Unpooled;
import org.apache.flink.util.SimpleUserCodeClassLoader;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;

/** Creates the runtime Environment of a task, which a TaskManager provides in a cluster. */
final class Environments {
    private static final int MANAGED_BYTES = 64 << 20;
    private static final ExecutionGraphID GRAPH_ID =
            ExecutionGraphID.fromByteBuf(Unpooled.copyLong(1, 1));
    private static final File FOLDER = Sandbox.hostFolder().toFile();
    private static final IOManager IO = new IOManagerAsync(FOLDER.getPath());

    private Environments() {}

    /** Starts the I/O manager's threads early, so that they are not mistaken for job threads. */
    static void prepare() {
        IO.getSpillingDirectories();
    }

    static Environment create(Task.Setup setup, List<Outlet> outlets) throws Exception {
        ResultPartitionWriter[] writers = outlets.stream()
                .map(outlet -> outlet.partition)
                .toArray(ResultPartitionWriter[]::new);
        Map<String, Object> parts = new HashMap<>();
        addIdentity(parts, setup);
        addServices(parts, setup);
        // `parts` maps the name of each getter to its result. A setter stores the result of its
        // getter.
        return Reflection.stub(Environment.class, (method, arguments) -> switch (method) {
            case "getAllWriters" -> writers;
            case "getWriter" -> writers[(int) arguments[0]];
            case "failExternally" -> throw Failures.failTask((Throwable) arguments[0]);
            default ->
                method.startsWith("set")
                        ? parts.put("get" + method.substring("set".length()), arguments[0])
                        : parts.get(method);
        });
    }

    private static void addIdentity(Map<String, Object> parts, Task.Setup setup) throws Exception {
        JobGraph graph = setup.job().graph;
        JobVertex vertex = setup.chain().vertex();
        Deployment place = setup.deployment();
        int keyGroups = setup.keyGroups();
        ExecutionAttemptID attempt = new ExecutionAttemptID(
                GRAPH_ID, new ExecutionVertexID(vertex.getID(), place.subtask()), place.attempt());
        parts.put("getJobID", Job.ID);
        parts.put("getJobType", JobType.STREAMING);
        parts.put("getJobInfo", new JobInfoImpl(Job.ID, graph.getName()));
        parts.put("getJobVertexId", vertex.getID());
        parts.put("getExecutionId", attempt);
        parts.put("getAccumulatorRegistry", new AccumulatorRegistry(Job.ID, attempt));
        parts.put(
                "getTaskInfo",
                new TaskInfoImpl(
                        vertex.getName(),
                        keyGroups,
                        place.subtask(),
                        place.subtasks(),
                        place.attempt()));
        parts.put("getJobConfiguration", graph.getJobConfiguration());
        parts.put("getTaskConfiguration", new Configuration(vertex.getConfiguration()));
        parts.put(
                "getExecutionConfig",
                graph.getSerializedExecutionConfig().deserializeValue(setup.loader()));
    }

    private static void addServices(Map<String, Object> parts, Task.Setup setup) {
        parts.put("getUserCodeClassLoader", SimpleUserCodeClassLoader.create(setup.loader()));
        parts.put("getMetricGroup", UnregisteredMetricGroups.createUnregisteredTaskMetricGroup());
        parts.put("getIOManager", IO);
        parts.put(
                "getMemoryManager",
                MemoryManager.create(MANAGED_BYTES, MemoryManager.DEFAULT_PAGE_SIZE));
        parts.put("getSharedResources", new SharedResources());
        parts.put("getAllInputGates", new IndexedInputGate[0]);
        parts.put("getDistributedCacheEntries", cachedFiles(setup.job().graph));
        parts.put(
                "getTaskKvStateRegistry",
                new KvStateRegistry()
                        .createTaskRegistry(Job.ID, setup.chain().vertex().getID()));
        parts.put(
                "getExternalResourceInfoProvider",
                ExternalResourceInfoProvider.NO_EXTERNAL_RESOURCES);
        parts.put(
                "getOperatorCoordinatorEventGateway",
                Reflection.stub(TaskOperatorEventGateway.class, (method, arguments) -> null));
        parts.put(
                "getGlobalAggregateManager",
                Reflection.stub(GlobalAggregateManager.class, (method, arguments) -> {
                    throw Failures.unsupported("the GlobalAggregateManager");
                }));
        parts.put("getTaskManagerInfo", taskManager());
        parts.put("getTaskStateManager", stateManager(setup.restored()));
    }

    private static Map<String, Future<?>> cachedFiles(JobGraph graph) {
        Map<String, Future<?>> files = new HashMap<>();
        graph.getUserArtifacts()
                .forEach((name, file) -> files.put(
                        name, CompletableFuture.completedFuture(new Path(file.filePath))));
        return files;
    }

    private static TaskManagerRuntimeInfo taskManager() {
        Configuration options = new Configuration();
        return Reflection.stub(TaskManagerRuntimeInfo.class, (method, given) -> switch (method) {
            case "getConfiguration" -> options;
            case "getTaskManagerExternalAddress", "getTaskManagerBindAddress" -> "localhost";
            case "getTmpWorkingDirectory" -> FOLDER;
            case "getTmpDirectories" -> new String[] {FOLDER.getPath()};
            default -> null;
        });
    }

    private static TaskStateManager stateManager(Restored restored) {
        return Reflection.stub(TaskStateManager.class, (method, arguments) -> switch (method) {
            case "getRestoreCheckpointId" -> Optional.ofNullable(restored.checkpoint());
            case "prioritizedOperatorState" -> restored.stateOf((OperatorID) arguments[0]);
            case "getSubtaskJobManagerRestoredState" -> Optional.empty();
            case "createLocalRecoveryConfig" -> LocalRecoveryConfig.BACKUP_AND_RECOVERY_DISABLED;
            case "getSequentialChannelStateReader" -> SequentialChannelStateReader.NO_OP;
            case "getInputRescalingDescriptor", "getOutputRescalingDescriptor" ->
                InflightDataRescalingDescriptor.NO_RESCALE;
            default -> null;
        });
    }
}
