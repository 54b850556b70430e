package stormglass.storm;

import java.lang.reflect.Proxy;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import org.apache.storm.trident.state.ValueUpdater;
import org.apache.storm.trident.state.map.MapState;
import org.apache.storm.trident.state.snapshot.Snapshottable;
import org.apache.storm.trident.topology.BatchInfo;
import stormglass.scheduler.Adapter;

/** Traces the updates of Trident's `persistentAggregate`, whatever state backs it. */
final class TracedState {
    /** Latency of a write's response, during which a fault can separate the write from its ack. */
    private static final long ANSWER_MILLIS = 1;

    /**
     * The update of one key by a batch. It is reported before the write, which may never return.
     */
    private static final class Update implements ValueUpdater<Object> {
        final Object owner;
        final Object key;
        final ValueUpdater<Object> updater;
        /** The key's previous value as text. Null until the state calls `update`. */
        String stored;

        @SuppressWarnings("unchecked")
        Update(Object owner, Object key, Object updater) {
            this.owner = owner;
            this.key = key;
            this.updater = (ValueUpdater<Object>) updater;
        }

        @Override
        public Object update(Object value) {
            stored = Observations.text(value);
            return report(updater.update(value));
        }

        Object report(Object result) {
            Observations.send(
                    "updated",
                    Observations.TASK.get(),
                    Observations.text(owner),
                    Observations.text(key),
                    stored,
                    Observations.text(updater.update(null)),
                    Observations.text(result));
            return result;
        }
    }

    static void onFinish(Object batch) {
        Observations.send("finishes", Observations.TASK.get(), ((BatchInfo) batch).batchId.getId());
    }

    /**
     * Wraps a state in a tracing proxy. `owner` is Trident's updater, which calls `multiUpdate` or
     * `update` and nothing else.
     */
    @SuppressWarnings({"unchecked", "rawtypes"})
    static Object of(Object owner, Object state) {
        if (Proxy.isProxyClass(state.getClass())) {
            return state;
        }
        if (!owner.getClass().getSimpleName().startsWith("Map")) {
            return Main.proxy(Snapshottable.class, (method, given) -> {
                Update update = new Update(owner, List.of(), given[0]);
                Object result = ((Snapshottable) state).update(update);
                onWritten(List.of(update), Collections.singletonList(result));
                return result;
            });
        }
        return Main.proxy(MapState.class, (method, given) -> {
            List keys = (List) given[0];
            List<Update> updates = new ArrayList<>();
            for (int i = 0; i < keys.size(); i++) {
                updates.add(new Update(owner, keys.get(i), ((List) given[1]).get(i)));
            }
            List<?> results = ((MapState) state).multiUpdate(keys, updates);
            onWritten(updates, results);
            return results;
        });
    }

    /** Reports the keys for which the state has skipped the batch. */
    private static void onWritten(List<Update> updates, List<?> results) {
        for (int i = 0; i < results.size(); i++) {
            if (updates.get(i).stored == null) {
                updates.get(i).report(results.get(i));
            }
        }
        Observations.send("written");
        Adapter.await(null, ANSWER_MILLIS);
    }
}
