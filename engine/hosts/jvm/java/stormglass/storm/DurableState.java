package stormglass.storm;

import java.util.*;
import org.apache.storm.state.*;
import org.apache.storm.task.TopologyContext;

/**
 * Replaces Storm's Redis and HBase state providers. As in those, keys and values are serialized
 * with Kryo, only changed keys are written, and a restarted task sees prepared changes until they
 * are rolled back.
 */
public final class DurableState implements StateProvider {
    @Override
    public State newState(String name, Map<String, Object> settings, TopologyContext context) {
        return new Table("/state/" + name + "/", new DefaultStateSerializer<>(settings, context));
    }

    private static final class Table implements KeyValueState<Object, Object> {
        /** The prefix of its keys in the store, and the key of its prepared changes. */
        private final String root;

        private final String preparedKey;
        private final Serializer<Object> serializer;
        /** Changes by their keys in the store. An empty value deletes. */
        private final Map<String, String> changed = new TreeMap<>();

        private final Map<String, String> prepared = new TreeMap<>();

        @SuppressWarnings("unchecked")
        Table(String path, Serializer<Object> serializer) {
            this.serializer = serializer;
            root = path + "entries/";
            preparedKey = path + "prepared";
            String json = Hub.scan(preparedKey).getOrDefault(preparedKey, "{}");
            prepared.putAll((Map<String, String>) Observations.parse(json));
        }

        private String write(Object value) {
            return Hub.encode(serializer.serialize(value));
        }

        private Object read(String text) {
            return text == null || text.isEmpty() ? null : serializer.deserialize(Hub.decode(text));
        }

        @Override
        public void put(Object key, Object value) {
            changed.put(root + write(key), write(value));
        }

        @Override
        public Object get(Object key) {
            String name = root + write(key);
            String text = changed.getOrDefault(name, prepared.get(name));
            return read(text != null ? text : Hub.scan(name).get(name));
        }

        @Override
        public Object get(Object key, Object otherwise) {
            Object value = get(key);
            return value != null ? value : otherwise;
        }

        @Override
        public Object delete(Object key) {
            Object value = get(key);
            changed.put(root + write(key), "");
            return value;
        }

        @Override
        public Iterator<Map.Entry<Object, Object>> iterator() {
            Map<String, String> all = Hub.scan(root);
            all.putAll(prepared);
            all.putAll(changed);
            return all.keySet().stream()
                    .filter(key -> !all.get(key).isEmpty())
                    .map(key -> Map.entry(read(key.substring(root.length())), read(all.get(key))))
                    .iterator();
        }

        @Override
        public void prepareCommit(long txid) {
            prepared.putAll(changed);
            changed.clear();
            Hub.put(Map.of(preparedKey, Observations.json(prepared)));
        }

        @Override
        public void commit(long txid) {
            prepared.put(preparedKey, "");
            Hub.put(prepared);
            prepared.clear();
        }

        @Override
        public void commit() {
            Hub.put(changed);
            changed.clear();
        }

        @Override
        public void rollback() {
            changed.clear();
            prepared.clear();
            Hub.put(Map.of(preparedKey, ""));
        }
    }
}
