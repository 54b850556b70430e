package org.apache.storm;

import java.util.Map;
import org.apache.storm.generated.KillOptions;
import org.apache.storm.generated.StormTopology;
import stormglass.storm.Nimbus;

/**
 * Replaces Storm's LocalCluster. It submits the topology to the simulated cluster, and `main`
 * cannot stop it.
 */
public class LocalCluster implements AutoCloseable {
    public class LocalTopology extends StormTopology implements AutoCloseable {
        @Override
        public void close() {}
    }

    public LocalTopology submitTopology(
            String name, Map<String, Object> settings, StormTopology topology) {
        Nimbus.submit(name, settings, topology);
        return new LocalTopology();
    }

    public void killTopology(String name) {}

    public void killTopologyWithOpts(String name, KillOptions options) {}

    public void shutdown() {}

    @Override
    public void close() {}
}
