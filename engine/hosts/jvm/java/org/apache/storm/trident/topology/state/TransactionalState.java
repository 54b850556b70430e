package org.apache.storm.trident.topology.state;

import java.util.List;
import java.util.Map;
import stormglass.storm.Hub;
import stormglass.storm.Observations;

/** Replaces Trident's ZooKeeper client. Values are serialized as JSON, as in the original. */
public class TransactionalState {
    private final String root;

    private TransactionalState(String id, String part) {
        root = "/transactional/" + id + "/" + part + "/";
    }

    public static TransactionalState newUserState(Map<String, Object> settings, String id) {
        return new TransactionalState(id, "user");
    }

    public static TransactionalState newCoordinatorState(Map<String, Object> settings, String id) {
        return new TransactionalState(id, "coordinator");
    }

    public void setData(String path, Object value) {
        Hub.put(Map.of(root + path, Observations.json(value)));
    }

    public Object getData(String path) {
        return Observations.parse(Hub.scan(root + path).getOrDefault(root + path, "null"));
    }

    public void delete(String path) {
        Hub.put(Map.of(root + path, ""));
    }

    public void mkdir(String path) {
        setData(path, 0);
    }

    public List<String> list(String path) {
        String folder = path.isEmpty() ? root : root + path + "/";
        return Hub.scan(folder).keySet().stream()
                .map(key -> key.substring(folder.length()).split("/")[0])
                .distinct()
                .toList();
    }

    public void close() {}
}
