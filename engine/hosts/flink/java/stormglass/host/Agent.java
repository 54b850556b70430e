package stormglass.host;

import java.lang.instrument.Instrumentation;
import stormglass.jvm.Patches;
import stormglass.samples.Uses;
import stormglass.sandbox.Sandbox;
import stormglass.stores.Database;
import stormglass.stores.Lakes;
import stormglass.stores.SchemaRegistry;
import stormglass.stores.StubClient;
import stormglass.stores.StubSocket;

/** The Java agent: installs the sandbox and the embedded stores before the host starts. */
public final class Agent {
    private static final int INITIAL_BUCKETS = 4;

    public static void premain(String arguments, Instrumentation instrumentation) throws Exception {
        Patches patches = new Patches();
        Database.install(patches);
        Lakes.install(patches);
        SchemaRegistry.install(patches);
        StubSocket.install(patches);
        StubClient.install(patches);
        Uses.install(patches);
        // Allows `createLocalEnvironment`, since the host captures its graph too.
        patches.instead(
                "org.apache.flink.streaming.api.environment.StreamExecutionEnvironment",
                "areExplicitEnvironmentsAllowed",
                call -> true);
        // Flink 1.20 would treat each table without a connector as a managed table.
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
