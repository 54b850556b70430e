package stormglass.host;

import java.lang.instrument.Instrumentation;
import stormglass.jvm.Patches;
import stormglass.samples.Uses;
import stormglass.sandbox.Sandbox;
import stormglass.stores.Database;
import stormglass.stores.Lakes;
import stormglass.stores.SchemaRegistry;

/** Installs the sandbox and the stores before the host starts. */
public final class Agent {
    private static final int INITIAL_BUCKETS = 4;

    public static void premain(String arguments, Instrumentation instrumentation) throws Exception {
        Patches patches = new Patches();
        Database.install(patches);
        Lakes.install(patches);
        SchemaRegistry.install(patches);
        Uses.install(patches);
        // The host takes the graph of a local environment, too.
        patches.instead(
                "org.apache.flink.streaming.api.environment.StreamExecutionEnvironment",
                "areExplicitEnvironmentsAllowed",
                call -> true);
        // Flink 1.20 would look for a store of its own for each table without a connector.
        patches.instead(
                "org.apache.flink.table.catalog.ManagedTableListener",
                "isManagedTable",
                call -> false);
        // A snapshot visits each bucket of each key group, and most key groups are empty here.
        patches.before(
                "org.apache.flink.runtime.state.heap.CopyOnWriteStateMap",
                "<init>\\(I",
                call -> call[1] = INITIAL_BUCKETS);
        Sandbox.install(patches, instrumentation);
    }
}
