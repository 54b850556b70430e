package org.apache.storm;

import stormglass.turns.Adapter;

/** Replaces Storm's class, to refuse it by name. */
public class LocalDRPC {
    public LocalDRPC() {
        throw Adapter.refuse("the topology uses DRPC, which is not simulated");
    }
}
