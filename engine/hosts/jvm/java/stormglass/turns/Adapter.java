package stormglass.turns;

import java.util.function.BiFunction;
import stormglass.jvm.Patches;

/**
 * The link to the package `stormglass.storm`. That is compiled against the user's Storm, and each
 * instance loads it anew together with Storm, so that no static field outlives a worker.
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

    static Object call(String name, Object[] call) {
        Strand me = Turns.current();
        return me == null || me.instance.adapter == null
                ? null
                : me.instance.adapter.apply(name, call);
    }

    /** Sets the hooks of the calling instance. Their results are those of `Patches.instead`. */
    public static void register(BiFunction<String, Object[], Object> hooks) {
        Turns.current().instance.adapter = hooks;
    }

    /** Passes an observation to the simulator, outside of the simulated network. */
    public static void observe(String json) {
        Hooks.caught();
        Events.send("observe", "" + Turns.current().instance.number, Events.encode(json));
    }

    /** Waits until `Hooks.notifyAll` names this object. */
    public static void await(Object awaited, long millis) {
        Turns.block(Turns.current(), awaited, Hooks.nanos(millis));
    }

    /** Ends the run without a verdict. The result is for a `throw`. */
    public static Error refuse(String reason) {
        return Events.fail(reason);
    }
}
