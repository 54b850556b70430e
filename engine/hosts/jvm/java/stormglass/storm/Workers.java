package stormglass.storm;

import java.io.IOException;
import java.util.*;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Supplier;
import org.apache.storm.cluster.*;
import org.apache.storm.daemon.Acker;
import org.apache.storm.daemon.supervisor.AdvancedFSOps;
import org.apache.storm.daemon.worker.Worker;
import org.apache.storm.generated.*;
import org.apache.storm.grouping.Load;
import org.apache.storm.messaging.*;
import org.apache.storm.messaging.netty.BackPressureStatus;
import org.apache.storm.metric.SystemBolt;
import org.apache.storm.spout.ISpout;
import org.apache.storm.task.*;
import org.apache.storm.tuple.Tuple;
import org.apache.storm.utils.*;
import stormglass.scheduler.Adapter;

/**
 * Runs Storm's own worker, with stubs in place of its supervisor, Netty and ZooKeeper. The
 * interfaces that the stubs implement have the same abstract methods from Storm 2.2 to 2.8.
 */
public final class Workers {
    private static final int OWN_PORT = 6700;
    /** One port that represents all other workers: the simulator knows which one runs a task. */
    private static final int OTHER_PORT = 6701;
    /** The longest time for which an executor waits for its queue. Only a spout's is finite. */
    static final ThreadLocal<Long> QUEUE_TIMEOUT_MS = ThreadLocal.withInitial(() -> Long.MAX_VALUE);

    static void start() throws Exception {
        Map<String, Object> cluster = Nimbus.clusterSettings();
        AdvancedFSOps files = AdvancedFSOps.make(cluster);
        List<List<Long>> executors = Nimbus.executors(
                ConfigUtils.readSupervisorStormConf(cluster, Nimbus.ID),
                ConfigUtils.readSupervisorTopology(cluster, Nimbus.ID, files));
        List<String> own = List.of(System.getProperty("stormglass.executors").split(","));
        Assignment assignment = new Assignment("");
        for (int i = 0; i < executors.size(); i++) {
            NodeInfo place = own.contains("" + i)
                    ? new NodeInfo("own", Set.of((long) OWN_PORT))
                    : new NodeInfo("other", Set.of((long) OTHER_PORT));
            assignment.put_to_executor_node_port(executors.get(i), place);
            assignment.put_to_node_host(place.get_node(), "localhost");
        }
        Supervisor.Iface supervisor = new SupervisorStub(assignment);
        SupervisorIfaceFactory supervisorClient = () -> supervisor;
        IContext transport = new HubTransport(new Hub());
        int supervisorPort = 0;
        new Worker(
                        cluster,
                        transport,
                        Nimbus.ID,
                        "own",
                        supervisorPort,
                        OWN_PORT,
                        "worker",
                        () -> supervisorClient)
                .start();
    }

    /** Gives the worker its assignment, which never changes. */
    private record SupervisorStub(Assignment assignment) implements Supervisor.Iface {
        @Override
        public Assignment getLocalAssignmentForStorm(String topologyId) {
            return assignment;
        }

        @Override
        public void sendSupervisorAssignments(SupervisorAssignments assignments) {}

        @Override
        public void sendSupervisorWorkerHeartbeat(SupervisorWorkerHeartbeat heartbeat) {}
    }

    /** Replaces Netty. All connections of a worker share its one socket to the hub. */
    private record HubTransport(Hub hub) implements IContext, IConnection {
        @Override
        public IConnection bind(
                String topologyId,
                int port,
                IConnectionCallback callback,
                Supplier<Object> greeting) {
            new Thread(() -> receive(hub, callback), "receiver").start();
            return this;
        }

        @Override
        public IConnection connect(
                String topologyId, String host, int port, AtomicBoolean[] backPressure) {
            return this;
        }

        /** Like Storm's Netty client, it drops tuples while it has no connection. */
        @Override
        public void send(Iterator<TaskMessage> messages) {
            while (messages.hasNext()) {
                TaskMessage message = messages.next();
                hub.offer("to", "" + message.task(), Hub.encode(message.message()));
            }
        }

        @Override
        public int getPort() {
            return OWN_PORT;
        }

        /** Workers exchange neither load metrics nor back pressure. */
        @Override
        public Map<Integer, Load> getLoad(Collection<Integer> tasks) {
            return Map.of();
        }

        @Override
        public void sendLoadMetrics(Map<Integer, Double> loads) {}

        @Override
        public void sendBackPressureStatus(BackPressureStatus status) {}

        @Override
        @SuppressWarnings("deprecation") // Storm requires it, although it is deprecated.
        public void prepare(Map<String, Object> settings) {}

        @Override
        public void close() {}

        @Override
        public void term() {}
    }

    /** Passes the tuples from the hub to the worker, and reconnects after each failure. */
    private static void receive(Hub hub, IConnectionCallback callback) {
        while (true) {
            try {
                hub.send("listen");
                while (true) {
                    String[] line = hub.receive();
                    int task = Integer.parseInt(line[1]);
                    callback.recv(List.of(new TaskMessage(task, Hub.decode(line[2]))));
                }
            } catch (IOException broken) {
                hub.backOff();
            } catch (RuntimeException failure) {
                Observations.threw(failure);
                Runtime.getRuntime().halt(1);
            }
        }
    }

    /** Storm's executors poll their queues each millisecond. Here a new tuple wakes them. */
    static void awaitTuple(Object queue) {
        if (((JCQueue) queue).size() == 0) {
            Adapter.await(queue, QUEUE_TIMEOUT_MS.get());
        }
    }

    /** Returns the spout or bolt that a task runs in place of `component`. */
    static Object traced(Object component) {
        if (component instanceof SystemBolt) {
            return new IdleBolt();
        }
        if (component instanceof Acker) {
            return component;
        }
        return component instanceof IBolt bolt
                ? new TracedBolt(bolt)
                : new TracedSpout((ISpout) component);
    }

    /** Replaces Storm's `SystemBolt`, which reports the metrics of the real JVM. */
    private static final class IdleBolt implements IBolt {
        @Override
        public void prepare(
                Map<String, Object> settings, TopologyContext context, OutputCollector collector) {}

        @Override
        public void execute(Tuple tuple) {}

        @Override
        public void cleanup() {}
    }

    /** Replaces ZooKeeper, which a worker asks only whether its topology is active. */
    public static final class ClusterState implements StateStorageFactory {
        @Override
        public IStateStorage mkStore(
                Map<String, Object> settings,
                Map<String, Object> auth,
                ClusterStateContext context) {
            StormBase base = new StormBase(Nimbus.ID, TopologyStatus.ACTIVE, 1);
            base.set_component_debug(Map.of());
            byte[] activeTopology = Utils.serialize(base);
            // A proxy, because only three of the interface's twenty methods need an answer.
            return Main.proxy(IStateStorage.class, (method, arguments) -> switch (method) {
                case "get_data" -> getData((String) arguments[0], activeTopology);
                case "get_children" -> new ArrayList<String>();
                case "node_exists" -> false;
                default -> null;
            });
        }

        /** Only the node of the topology has data. */
        private static byte[] getData(String path, byte[] activeTopology) {
            return path.startsWith("/storms/") ? activeTopology : null;
        }
    }
}
