package org.apache.storm;

import stormglass.scheduler.Adapter;

/** Replaces Storm's LocalDRPC, to reject DRPC with a clear message. */
public class LocalDRPC {
    public LocalDRPC() {
        throw Adapter.refuse("the topology uses DRPC, which is not simulated");
    }
}
