package stormglass.storm;

import java.io.IOException;
import java.util.*;
import org.apache.storm.cluster.*;
import org.apache.storm.daemon.Acker;
import org.apache.storm.daemon.supervisor.AdvancedFSOps;
import org.apache.storm.daemon.worker.Worker;
import org.apache.storm.generated.*;
import org.apache.storm.messaging.*;
import org.apache.storm.metric.SystemBolt;
import org.apache.storm.spout.ISpout;
import org.apache.storm.task.IBolt;
import org.apache.storm.utils.*;
import stormglass.turns.Adapter;

/** Runs Storm's own worker, with the simulator in place of its supervisor and of Netty. */
public final class Workers {
    private static final int OWN_PORT = 6700;
    /** Stands for all other workers: the simulator knows which one has a task. */
    private static final int OTHER_PORT = 6701;
    /** The longest time for which an executor waits for its queue. Only a spout's is finite. */
    static final ThreadLocal<Long> PATIENCE = ThreadLocal.withInitial(() -> Long.MAX_VALUE);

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
        Supervisor.Iface supervisor = Main.proxy(Supervisor.Iface.class, (name, all) -> assignment);
        Hub hub = new Hub();
        IContext network = Main.proxy(IContext.class, (method, given) -> {
            if (method.equals("bind")) {
                new Thread(() -> receive(hub, (IConnectionCallback) given[2]), "receiver").start();
            }
            return connection(hub);
        });
        new Worker(
                        cluster,
                        network,
                        Nimbus.ID,
                        "own",
                        0,
                        OWN_PORT,
                        "worker",
                        () -> () -> supervisor)
                .start();
    }

    /** Like Storm's client of Netty, it drops tuples while it has no connection. */
    private static IConnection connection(Hub hub) {
        return Main.proxy(IConnection.class, (method, given) -> switch (method) {
            case "send" -> {
                for (Iterator<?> all = (Iterator<?>) given[0]; all.hasNext(); ) {
                    TaskMessage next = (TaskMessage) all.next();
                    hub.offer("to", "" + next.task(), Hub.encode(next.message()));
                }
                yield null;
            }
            case "getPort" -> OWN_PORT;
            default -> Map.of();
        });
    }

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
            Adapter.await(queue, PATIENCE.get());
        }
    }

    static Object traced(Object component) {
        if (component instanceof SystemBolt) {
            // It reports on the real JVM.
            return Main.proxy(IBolt.class, (method, given) -> null);
        }
        return component instanceof Acker
                ? component
                : component instanceof IBolt bolt
                        ? new TracedBolt(bolt)
                        : new TracedSpout((ISpout) component);
    }

    /** A worker itself asks ZooKeeper only whether its topology is active. */
    public static final class ClusterState implements StateStorageFactory {
        @Override
        public IStateStorage mkStore(
                Map<String, Object> own, Map<String, Object> auth, ClusterStateContext context) {
            StormBase base = new StormBase(Nimbus.ID, TopologyStatus.ACTIVE, 1);
            base.set_component_debug(Map.of());
            byte[] active = Utils.serialize(base);
            return Main.proxy(IStateStorage.class, (method, given) -> switch (method) {
                case "get_data" -> given[0].toString().startsWith("/storms/") ? active : null;
                case "get_children" -> new ArrayList<>();
                case "node_exists" -> false;
                default -> null;
            });
        }
    }
}
