package stormglass.scheduler;

import java.util.function.BiFunction;
import stormglass.jvm.Patches;

/**
 * The bridge to the Storm adapter, the package `stormglass.storm`. That package is compiled against
 * the user's Storm, and each instance reloads both, so that no static field outlives a worker.
 *
 * <p>An instance is one simulated process of the application, here a Storm worker.
 */
public final class Adapter {
    static final String MAIN_CLASS = "stormglass.storm.Main";
    private static final String STORM = "org.apache.storm.";
    /** A class, and its methods whose calls the adapter receives. */
    private static final String[][] ENTRIES = {
        {"StormSubmitter", "submitTopologyAs"},
        {"validation.ConfigValidation", "getConfigClasses"},
        {"utils.JCQueue", "consumeImpl", "tryPublishInternal", "tryPublishToOverflow"},
        {"serialization.KryoTupleSerializer", "serialize"},
        {"serialization.KryoTupleDeserializer", "deserialize"},
        {"executor.error.ReportErrorAndDie", "uncaughtException"},
        {"daemon.worker.Worker", "doHeartBeat", "doExecutorHeartbeats"},
        {"daemon.worker.LogConfigManager", "getLoggerLevels", "resetLogLevels"},
        {"trident.topology.MasterBatchCoordinator", "isReady"},
        {"trident.planner.SubtopologyBolt", "finishBatch"},
        {"trident.state.map.MapCombinerAggStateUpdater", "updateState"},
        {"trident.state.map.MapReducerAggStateUpdater", "updateState"},
        {"trident.operation.impl.CombinerAggStateUpdater", "updateState"},
        {"trident.operation.impl.ReducerAggStateUpdater", "updateState"},
    };

    private static final String NEW_TUPLE = "<init>\\(Lorg/apache/storm/task/GeneralTopology";
    /** A class, a call in it whose result the adapter may exchange, and a name for that. */
    private static final String[][] RESULTS = {
        {"daemon.Task", "mkTaskObject", "component"},
        {"serialization.KryoTupleSerializer", "toBytes", "bytes"},
        {"serialization.KryoTupleDeserializer", NEW_TUPLE, "tuple"},
        {"executor.spout.SpoutOutputCollectorImpl", NEW_TUPLE, "tuple"},
        {"executor.bolt.BoltOutputCollectorImpl", NEW_TUPLE, "tuple"},
    };

    static void install(Patches patches) {
        for (String[] entry : ENTRIES) {
            for (int i = 1; i < entry.length; i++) {
                String method = entry[i];
                patches.instead(STORM + entry[0], method + "\\(", call -> call(method, call));
            }
        }
        for (String[] use : RESULTS) {
            patches.filter(STORM + use[0], use[1], value -> {
                Object other = call(use[2], new Object[] {value});
                return other == null ? value : other;
            });
        }
    }

    /** Calls the current instance's hook with this name. Returns null if it has no hooks. */
    static Object call(String name, Object[] call) {
        ScheduledThread me = Scheduler.current();
        return me == null || me.instance.adapter == null
                ? null
                : me.instance.adapter.apply(name, call);
    }

    /** Sets the hooks of the calling instance. Their results are those of `Patches.instead`. */
    public static void register(BiFunction<String, Object[], Object> hooks) {
        Scheduler.current().instance.adapter = hooks;
    }

    /** Passes an observation to the simulator, outside of the simulated network. */
    public static void observe(String json) {
        Hooks.caught();
        Events.send("observe", "" + Scheduler.current().instance.number, Events.encode(json));
    }

    /** Waits until `Hooks.notifyAll` names this object. */
    public static void await(Object awaited, long millis) {
        Scheduler.block(Scheduler.current(), awaited, Hooks.nanos(millis));
    }

    /** Ends the run without a verdict. The caller should throw the result. */
    public static Error refuse(String reason) {
        return Events.fail(reason);
    }
}
