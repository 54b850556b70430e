package stormglass.storm;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.*;
import org.apache.storm.daemon.StormCommon;
import org.apache.storm.generated.*;
import org.apache.storm.utils.*;
import stormglass.scheduler.Adapter;

/** Accepts a topology as Storm's Nimbus does, and stores it where workers expect it. */
public final class Nimbus {
    static final String ID = "topology-1";
    private static final String PROVIDER = "topology.state.provider";
    private static final String REGISTER = "topology.kryo.register";
    private static final String DECORATORS = "topology.kryo.decorators";
    /** A class in the serialized topology, and the reason why it cannot run. */
    private static final String[][] REFUSED = {
        {"storm.drpc.DRPCSpout", "DRPC, which is not simulated"},
        {"storm.task.ShellBolt", "a `ShellBolt`; run Python bolts from a Flux file, without Java"},
        {"storm.spout.ShellSpout", "a `ShellSpout`; run it from a Flux file, without Java"},
        {"storm.testing.FeederSpout", "a `FeederSpout`, which works only in the JVM of `main`"},
    };

    private static boolean hasTopology;

    /** Returns the settings of the cluster. In local mode a worker needs no supervisor. */
    static Map<String, Object> clusterSettings() {
        Map<String, Object> settings = new HashMap<>(Utils.readDefaultConfig());
        settings.put("storm.cluster.mode", "local");
        settings.put("storm.local.hostname", "localhost");
        settings.put("storm.local.dir", Path.of("storm").toAbsolutePath().toString());
        settings.put("storm.cluster.state.store", Workers.ClusterState.class.getName());
        return settings;
    }

    public static void submit(String name, Map<String, Object> given, StormTopology topology) {
        if (hasTopology) {
            throw Adapter.refuse(
                    "`main` submits a second topology, `" + name + "`; only one can run");
        }
        hasTopology = true;
        String code = new String(Utils.thriftSerialize(topology), ISO_8859_1);
        for (String[] refused : REFUSED) {
            if (code.contains(refused[0])) {
                throw Adapter.refuse("the topology uses " + refused[1]);
            }
        }
        // The shared library for JSON would keep the class of the given map.
        if (!Utils.isValidConf(new HashMap<>(given))) {
            throw Adapter.refuse("Storm refuses the settings of the topology: they are not JSON");
        }
        Map<String, Object> settings = clusterSettings();
        settings.put("topology.spout.max.batch.size", Main.setting("batch-size"));
        settings.putAll(given);
        settings.putAll(Utils.readCommandLineOpts());
        settings.put("topology.name", name);
        Object provider = settings.get(PROVIDER);
        boolean isReplaced = ("" + provider).matches("org\\.apache\\.storm\\.(redis|hbase)\\..*");
        settings.put(PROVIDER, isReplaced ? DurableState.class.getName() : provider);
        settings.remove(PROVIDER, null);
        topology = topology.deepCopy();
        try {
            normalize(settings, topology);
            String folder = ConfigUtils.supervisorStormDistRoot(settings, ID);
            Files.createDirectories(Path.of(folder));
            Files.write(
                    Path.of(ConfigUtils.supervisorStormConfPath(folder)),
                    Utils.toCompressedJsonConf(settings));
            Files.write(
                    Path.of(ConfigUtils.supervisorStormCodePath(folder)),
                    Utils.serialize(topology));
            report(settings, topology, isReplaced ? provider : null);
        } catch (InvalidTopologyException invalid) {
            throw Adapter.refuse("Storm refuses the topology: " + invalid.get_msg());
        } catch (IOException failure) {
            throw Adapter.refuse("the topology cannot be stored: " + failure);
        }
    }

    /** Sets the number of tasks of each component, and collects their serializer registrations. */
    private static void normalize(Map<String, Object> settings, StormTopology topology)
            throws InvalidTopologyException {
        settings.put("storm.id", ID);
        settings.put("storm.cluster.mode", "distributed");
        settings.put("topology.workers", Main.setting("workers"));
        settings.putIfAbsent("topology.acker.executors", Main.setting("workers"));
        // These only save time.
        settings.put("topology.debug", false);
        settings.put("topology.backpressure.check.millis", 1_000);
        settings.put("topology.spout.recvq.skips", 0);
        for (Object component : StormCommon.allComponents(topology).values()) {
            Map<String, Object> own = StormCommon.componentConf(component);
            Map<String, Object> all = Utils.merge(settings, own);
            int hint = StormCommon.numStartExecutors(component);
            int tasks = ObjectReader.getInt(all.get("topology.tasks"), hint);
            int most = ObjectReader.getInt(all.get("topology.max.task.parallelism"), tasks);
            own.put("topology.tasks", Math.min(tasks, most));
            StormCommon.getComponentCommon(component).set_json_conf(Observations.json(own));
            for (String key : List.of(REGISTER, DECORATORS)) {
                Set<Object> merged = new LinkedHashSet<>();
                for (Object part : Arrays.asList(settings.get(key), own.get(key))) {
                    merged.addAll(
                            part instanceof Collection<?> list
                                    ? list
                                    : part == null ? List.of() : List.of(part));
                }
                settings.put(key, new ArrayList<>(merged));
            }
        }
    }

    /** Returns the first and the last task of each executor. */
    static List<List<Long>> executors(Map<String, Object> settings, StormTopology topology)
            throws InvalidTopologyException {
        var components = StormCommon.allComponents(StormCommon.systemTopology(settings, topology));
        var tasks = Utils.reverseMap(new TreeMap<>(StormCommon.stormTaskInfo(topology, settings)));
        List<List<Long>> executors = new ArrayList<>();
        for (String name : new TreeSet<>(tasks.keySet())) {
            int count = StormCommon.numStartExecutors(components.get(name));
            for (List<Integer> part : Utils.partitionFixed(count, tasks.get(name))) {
                executors.add(List.of((long) part.get(0), (long) part.get(part.size() - 1)));
            }
        }
        return executors;
    }

    /**
     * Sends the topology's structure to the simulator. `provider` is the state provider that was
     * replaced, or null.
     */
    private static void report(
            Map<String, Object> settings, StormTopology topology, Object provider)
            throws InvalidTopologyException {
        Set<String> windows = new TreeSet<>();
        // The bolts whose data streams no other bolt reads.
        Set<String> lastBolts = new TreeSet<>(topology.get_bolts().keySet());
        topology.get_bolts().forEach((name, bolt) -> {
            if (bolt.get_common().get_json_conf().contains("topology.bolts.window.")) {
                windows.add(name);
            }
            bolt.get_common().get_inputs().keySet().stream()
                    .filter(input -> Observations.isData(input.get_streamId()))
                    .forEach(input -> lastBolts.remove(input.get_componentId()));
        });
        List<String> spouts = topology.get_spouts().keySet().stream().sorted().toList();
        boolean isTrident = spouts.stream().anyMatch(name -> name.startsWith("$mastercoord"));
        Observations.send(
                "submitted",
                List.copyOf(new TreeMap<>(StormCommon.stormTaskInfo(topology, settings)).values()),
                executors(settings, topology),
                spouts,
                List.copyOf(windows),
                List.copyOf(lastBolts),
                ObjectReader.getInt(settings.get("topology.message.timeout.secs")),
                StormCommon.hasAckers(settings),
                isTrident,
                provider);
    }
}
